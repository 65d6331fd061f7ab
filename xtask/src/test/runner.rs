//! Runs each test in its own process, several at a time, from all test programs together.
//!
//! `cargo test` runs one program after another with a fixed number of threads, and it cannot skip a test that has started.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::load::{self, Load};
use super::programs::Test;
use crate::needs::{Need, SKIPPED, UNMET};
use crate::shell::Shell;

/// The tests of this program measure a node, so no other test runs beside them.
const ALONE: &str = "tests/limits";
/// A test that takes longer hangs.
const TEST_TIMEOUT: Duration = Duration::from_secs(600);
/// Most tests wait for their nodes, so a machine with room runs more of them than it has processors.
const MORE_THAN_PROCESSORS: usize = 8;
const POLL_INTERVAL: Duration = Duration::from_millis(4);
/// The exit code of a Rust program that has unwound, and of libtest after a failure.
const UNWOUND: i32 = 101;

/// How a test has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Passed,
    Failed,
    Skipped(Need),
}

/// What the tests run against.
pub(super) struct Environment {
    /// The path of the server.
    pub(super) node: String,
    /// The path of the server with the feature `portable`, if it was built.
    pub(super) portable_node: Option<String>,
    pub(super) unmet: Vec<Need>,
}

/// Runs the tests, and prints a line for each. Returns the outcomes in the order of the tests. `beside` starts other work, once
/// the tests that need the machine for themselves have ended.
pub(super) fn run(
    shell: &Shell,
    tests: &[Test],
    environment: &Environment,
    beside: impl FnOnce(),
) -> Vec<Outcome> {
    let mut beside = Some(beside);
    let mut outcomes = vec![Outcome::Failed; tests.len()];
    let (alone, together): (Vec<usize>, Vec<usize>) =
        (0..tests.len()).partition(|at| tests[*at].program.name == ALONE);
    for (queue, (least, most)) in [(alone, (1, 1)), (together, at_a_time())] {
        let (mut queue, mut load) = (queue.into_iter(), Load::new());
        let mut running: Vec<(usize, Running)> = Vec::new();
        while queue.len() > 0 || !running.is_empty() {
            let has_room = load.has_room() && running.len() < most;
            if (running.len() < least || has_room)
                && let Some(at) = queue.next()
            {
                match Running::start(&tests[at], environment, shell.log_file(&format!("test-{at}"))) {
                    Ok(test) => running.push((at, test)),
                    Err(why) => println!("FAILED to start  {}: {why}", tests[at]),
                }
                continue;
            }
            thread::sleep(POLL_INTERVAL);
            running.retain_mut(|(at, test)| {
                let Some(code) = test.exit_code().transpose() else { return true };
                outcomes[*at] = test.report(&tests[*at], code);
                false
            });
        }
        if let Some(start) = beside.take() {
            start();
        }
    }
    outcomes
}

/// The least and the most tests that run together. `MINIKAFKA_TEST_THREADS` sets a fixed number.
fn at_a_time() -> (usize, usize) {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    match std::env::var("MINIKAFKA_TEST_THREADS").ok().and_then(|number| number.parse().ok()) {
        Some(number @ 1..) => (number, number),
        _ if load::is_for(processors) => (processors, processors + MORE_THAN_PROCESSORS),
        _ => (processors + 1, processors + 1),
    }
}

/// The process of a test.
struct Running {
    child: Child,
    started: Instant,
    /// A file, because a pipe would stay open with a process that the test leaves behind.
    output: PathBuf,
}

impl Running {
    fn start(test: &Test, environment: &Environment, output: PathBuf) -> io::Result<Self> {
        let portable_node = environment.portable_node.as_ref().filter(|_| test.is_portable);
        let unmet: Vec<&str> = environment.unmet.iter().map(|need| need.name()).collect();

        let mut command = Command::new(&test.program.executable);
        command.args([&test.name, "--exact", "--nocapture"]).current_dir(&test.program.dir);
        command.env("MINIKAFKA_BIN", portable_node.unwrap_or(&environment.node)).env(UNMET, unmet.join(","));
        // Only then may the test use more than Rust, so a missing mark fails here as it does in `cargo test`.
        if test.needs.is_some() {
            command.arg("--ignored");
        }

        let file = File::create(&output)?;
        let child = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?;
        Ok(Self { child, started: Instant::now(), output })
    }

    /// `None` while the test runs.
    fn exit_code(&mut self) -> io::Result<Option<i32>> {
        if let Some(status) = self.child.try_wait()? {
            return status
                .code()
                .map(Some)
                .ok_or_else(|| io::Error::other(format!("the test ended with {status}")));
        }
        if self.started.elapsed() > TEST_TIMEOUT {
            self.child.kill()?;
            self.child.wait()?;
            return Err(io::Error::other(format!("the test did not end within {TEST_TIMEOUT:?}")));
        }
        Ok(None)
    }

    /// Prints how the test has ended, and its output after a failure.
    fn report(&self, test: &Test, code: io::Result<i32>) -> Outcome {
        let seconds = self.started.elapsed().as_secs_f64();
        let text = String::from_utf8_lossy(&fs::read(&self.output).unwrap_or_default()).into_owned();
        // The next run writes over a file that stays.
        let _ = fs::remove_file(&self.output);
        let outcome = outcome(code.as_ref().ok().copied(), &text);
        let why = code.err().map(|why| why.to_string()).unwrap_or_default();
        match outcome {
            Outcome::Passed => println!("ok       {seconds:6.1} s  {test}"),
            Outcome::Skipped(need) => println!("skipped  {seconds:6.1} s  {test}: needs {}", need.name()),
            Outcome::Failed => println!("FAILED   {seconds:6.1} s  {test}\n{text}{why}"),
        }
        outcome
    }
}

/// A missing need unwinds without a panic. So a panic before it is a failure. A later one is from a thread that joins.
fn outcome(code: Option<i32>, output: &str) -> Outcome {
    let (before, after) = output.split_once(SKIPPED).unwrap_or_default();
    let named = after.lines().next();
    match (code, Need::ALL.iter().find(|need| Some(need.name()) == named)) {
        (Some(0), _) => Outcome::Passed,
        (Some(UNWOUND), Some(need)) if !before.contains("panicked at") => Outcome::Skipped(*need),
        _ => Outcome::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_test_is_not_reported_as_skipped_because_a_prerequisite_is_missing() {
        let needs_java = format!("running 1 test\n{SKIPPED}Java\n");
        assert_eq!(outcome(Some(UNWOUND), &needs_java), Outcome::Skipped(Need::Java));
        let panicked = format!("thread 'main' panicked at a.rs:1:1\n{needs_java}");
        assert_eq!(outcome(Some(UNWOUND), &panicked), Outcome::Failed);
        assert_eq!(outcome(Some(1), &needs_java), Outcome::Failed);
        assert_eq!(outcome(None, &needs_java), Outcome::Failed);
        assert_eq!(outcome(Some(UNWOUND), &format!("{SKIPPED}Cobol\n")), Outcome::Failed);
        assert_eq!(outcome(Some(0), ""), Outcome::Passed);
    }
}
