//! A child process in a process group of its own. Dropping it ends the process and its descendants.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{
    Pid, Signal, WaitOptions, kill_process, kill_process_group, test_kill_process_group, waitpid,
};

use super::platform::children;

pub(super) const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How much of the end of the output is kept.
const OUTPUT_BYTES: usize = 4 * 1024 * 1024;
/// How long processes get to exit at each stage.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

type Output = Arc<Mutex<VecDeque<u8>>>;

pub(super) struct Process {
    child: Child,
    output: Output,
    /// The children that this process had before, which are not descendants of `child`.
    unrelated: Vec<Pid>,
}

impl Process {
    pub(super) fn spawn(mut command: Command) -> io::Result<Self> {
        let ((mut reader, writer), unrelated) = (io::pipe()?, children());
        let child = command.stdout(writer.try_clone()?).stderr(writer).process_group(0).spawn();
        let child = child.map_err(|error| {
            let tip = match error.kind() {
                io::ErrorKind::NotFound => {
                    ". Check its spelling and PATH. For a line of shell code, use: -- sh -c '...'"
                }
                _ => "",
            };
            io::Error::other(format!("cannot run {}: {error}{tip}", command.get_program().display()))
        })?;
        let process = Self { child, output: Output::default(), unrelated };
        let output = process.output.clone();
        thread::Builder::new().spawn(move || {
            let mut buffer = [0; 8192];
            while let Ok(count @ 1..) = reader.read(&mut buffer) {
                let mut output = output.lock();
                output.extend(&buffer[..count]);
                let excess = output.len().saturating_sub(OUTPUT_BYTES);
                output.drain(..excess);
            }
        })?;
        Ok(process)
    }

    pub(super) fn status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    pub(super) fn has_exited(&mut self) -> bool {
        !matches!(self.status(), Ok(None))
    }

    pub(super) fn output(&self) -> String {
        text(&self.output)
    }

    /// Closes the standard input, ends the process unless it exits within `timeout`, and returns its output.
    pub(super) fn finish(mut self, timeout: Duration) -> String {
        drop(self.child.stdin.take());
        wait_until(timeout, || self.has_exited());
        let output = self.output.clone();
        drop(self);
        // The reader drops its reference at the end of the pipe.
        wait_until(EXIT_TIMEOUT, || Arc::strong_count(&output) == 1);
        text(&output)
    }

    /// Reaps the adopted descendants that have exited, and returns those that it found, whether running or
    /// not.
    pub(super) fn reap(&self, signal: Option<Signal>) -> Vec<Pid> {
        let mut adopted = children();
        adopted.retain(|pid| *pid != Pid::from_child(&self.child) && !self.unrelated.contains(pid));
        for pid in &adopted {
            if let (Ok(None), Some(signal)) = (waitpid(Some(*pid), WaitOptions::NOHANG), signal) {
                let _ = kill_process(*pid, signal);
            }
        }
        adopted
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let group = Pid::from_child(&self.child);
        for signal in [Signal::TERM, Signal::KILL] {
            let _ = kill_process_group(group, signal);
            let has_ended = || {
                self.reap(None);
                self.has_exited() && test_kill_process_group(group).is_err()
            };
            if wait_until(EXIT_TIMEOUT, has_ended) {
                break;
            }
        }
        // The kits' clusters are outside the group. They delete their data and exit when their test process
        // is gone.
        for signal in [None, Some(Signal::TERM), Some(Signal::KILL)] {
            if wait_until(EXIT_TIMEOUT, || self.reap(signal).is_empty()) {
                break;
            }
        }
    }
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(output.lock().make_contiguous()).into_owned()
}

/// Returns whether the condition became true in time.
pub(super) fn wait_until(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !condition() {
        if began.elapsed() >= timeout {
            return false;
        }
        thread::sleep(EXIT_POLL_INTERVAL);
    }
    true
}
