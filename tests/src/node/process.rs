//! What Linux knows about a process: memory, processor time, system calls.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::needs::{Need, OPEN_FILES};
use crate::node::output::Output;

/// A command whose process dies with the thread that starts it, so that an aborted test leaves nothing behind. That takes
/// `setpriv` from util-linux. Without it, the process only ends with a test that unwinds.
pub fn dying_with_the_test(program: impl AsRef<OsStr>) -> Command {
    static HAS_SETPRIV: LazyLock<bool> = LazyLock::new(|| {
        let probe = Command::new("setpriv").args(["--pdeathsig", "KILL", "true"]).output();
        probe.is_ok_and(|output| output.status.success())
    });
    if !*HAS_SETPRIV {
        return Command::new(program);
    }

    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    command
}

/// The path of something that Linux says about a process.
pub fn proc_path(pid: u32, name: &str) -> String {
    Need::Linux.require();
    format!("/proc/{pid}/{name}")
}

/// The resident memory, in KiB.
pub fn resident_kib(pid: u32) -> u64 {
    status_kib(pid, ["VmRSS:"])[0]
}

/// The resident memory without files, in KiB. The size of the program's code depends on the build, not on the clients.
pub fn data_kib(pid: u32) -> u64 {
    let [all, files] = status_kib(pid, ["VmRSS:", "RssFile:"]);
    all - files
}

fn status_kib<const N: usize>(pid: u32, fields: [&str; N]) -> [u64; N] {
    let text = fs::read_to_string(proc_path(pid, "status")).expect("the process lives");
    fields.map(|field| {
        let value =
            text.lines().find_map(|line| line.strip_prefix(field)).expect("every process has the field");
        value.split_whitespace().next().and_then(|n| n.parse().ok()).expect("a number of KiB")
    })
}

/// The processor time of all threads so far.
pub fn processor_time(pid: u32) -> Duration {
    let tasks = fs::read_dir(proc_path(pid, "task")).expect("the process lives");
    let nanos = |task: fs::DirEntry| -> u64 {
        let text = fs::read_to_string(task.path().join("schedstat")).unwrap_or_default();
        text.split_whitespace().next().and_then(|n| n.parse().ok()).unwrap_or(0)
    };
    Duration::from_nanos(tasks.flatten().map(nanos).sum())
}

/// The part of the processor time that was not spent in the kernel, in steps of 10 ms.
pub fn user_time(pid: u32) -> Duration {
    let text = fs::read_to_string(proc_path(pid, "stat")).expect("the process lives");
    // The name before these fields may contain spaces.
    let ticks = text.rsplit_once(") ").and_then(|(_, fields)| fields.split(' ').nth(11)?.parse::<u64>().ok());
    Duration::from_millis(10 * ticks.expect("the field utime"))
}

/// A system call in the output of strace.
#[derive(Clone, Debug)]
pub struct Call {
    /// The id of the thread.
    pub thread: u32,
    /// The name of the call.
    pub name: String,
    /// The arguments and the result.
    pub line: String,
}

/// An strace that records all threads of a process.
pub struct Strace {
    child: Child,
    stderr: Output,
    file: tempfile::NamedTempFile,
}

impl Strace {
    /// Attaches strace. Returns when it records system calls.
    pub fn attach(pid: u32) -> Strace {
        Need::Strace.require();
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        let mut child = Command::new("strace")
            .args(["-f", "-s", "16", "-o"])
            .arg(file.path())
            .args(["-p", &pid.to_string()])
            .stdin(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("strace starts");
        let stderr = Output::default();
        stderr.follow(child.stderr.take().expect("stderr is piped"));
        let attached = stderr.wait(0, Duration::from_secs(20), |l| l.contains("attached").then_some(()));
        attached.expect("strace attaches");
        Strace { child, stderr, file }
    }

    /// Detaches strace and returns the calls. A call that was interrupted by another thread's call counts once.
    pub fn finish(mut self) -> Vec<Call> {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, rustix::process::Signal::INT).expect("strace lives");
        assert!(self.stderr.wait_end(Duration::from_secs(20)), "strace ends");
        let _ = self.child.wait();
        let text = fs::read_to_string(self.file.path()).expect("strace wrote its file");
        text.lines().filter_map(parse).collect()
    }
}

fn parse(line: &str) -> Option<Call> {
    let (thread, rest) = line.split_once(' ')?;
    let rest = rest.trim_start();
    let name = rest.split('(').next()?;
    // Only lines with a name before a parenthesis are calls. Signals, exits and the second half of an
    // interrupted call are not.
    let named = !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
    named.then(|| Call { thread: thread.parse().unwrap_or(0), name: name.to_owned(), line: rest.to_owned() })
}

/// How often each call was made.
pub fn tally(calls: &[Call]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for call in calls {
        *counts.entry(call.name.as_str()).or_default() += 1;
    }
    counts
}

/// Waits until the process has used almost no processor time for `quiet`. Gives up after `limit`.
pub fn wait_idle(pid: u32, quiet: Duration, limit: Duration) {
    let deadline = Instant::now() + limit;
    let mut before = processor_time(pid);
    while Instant::now() < deadline {
        std::thread::sleep(quiet);
        let now = processor_time(pid);
        // The time of a thread is removed when the thread ends. So a smaller sum does not mean that
        // the process is idle.
        if now.checked_sub(before).is_some_and(|used| used < quiet / 500) {
            return;
        }
        before = now;
    }
}

/// The largest [`data_kib`] since the start or since [`reset_peak`].
pub fn peak_kib(pid: u32) -> u64 {
    let [peak, files] = status_kib(pid, ["VmHWM:", "RssFile:"]);
    peak.saturating_sub(files)
}

/// Resets the peak to the current memory.
pub fn reset_peak(pid: u32) {
    fs::write(proc_path(pid, "clear_refs"), "5").expect("the peak of a child can be reset");
}

/// Raises the limit of open files for this process as far as the system allows.
pub fn raise_open_files() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    Need::OpenFiles.require();
    let maximum = getrlimit(Resource::Nofile).maximum;
    // macOS has no hard limit, and refuses a soft limit without end.
    let current = maximum.or(Some(OPEN_FILES));
    setrlimit(Resource::Nofile, Rlimit { current, maximum }).expect("the limit can be raised");
}
