//! Combines the logs of a run's clusters and the command's exit into an outcome for each test.
//!
//! Tests with equal names count as one, so the order of parallel workers does not matter.

use std::collections::BTreeMap;

use dev::exchange::{Entry, Event, Observation, WHOLE_COMMAND};

use crate::baseline::COMMITS;

const EXCERPT_LINES: usize = 12;
const OVERLAPPED: &str = "another test uses its cluster at the same time";

/// One run of the command.
pub(crate) struct Run {
    pub(crate) tests: BTreeMap<String, Outcome>,
    /// How the command failed, such as "hung", or `None` if it exited with 0.
    pub(crate) failure: Option<String>,
    /// The end of its standard output and standard error.
    pub(crate) output: String,
}

/// What happened to one test in one run.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The language of its kit, once it has begun.
    pub(crate) kit: Option<String>,
    pub(crate) observations: Vec<Observation>,
    /// The client that the fault hit.
    pub(crate) fired: Option<String>,
    /// The message of a failed test.
    pub(crate) failure: Option<String>,
    /// How often it began without ending.
    pub(crate) unfinished: usize,
    pub(crate) has_caught_up: bool,
    /// Whether it went on after the fault to look at that fault's topic.
    pub(crate) has_checked: bool,
    /// Whether its cluster was started apart from it.
    pub(crate) is_shared: bool,
    /// Why it cannot be explored.
    pub(crate) obstacle: Option<&'static str>,
    /// The last earlier test on the same cluster whose fault fired. That fault may have broken a shared
    /// application.
    pub(crate) follows: Option<String>,
}

impl Outcome {
    pub(crate) fn has_passed(&self) -> bool {
        self.failure.is_none() && self.unfinished == 0
    }

    pub(crate) fn has_requests(&self) -> bool {
        self.observations.iter().any(|seen| !seen.requests.is_empty())
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Began(kit) => (self.kit, self.unfinished) = (Some(kit), self.unfinished + 1),
            Event::Fired(client) => self.fired = Some(client),
            Event::Checked => self.has_checked = true,
            Event::Shared => self.is_shared = true,
            Event::OwnFault => self.obstacle = Some("it injects faults itself"),
            Event::Overlapped => self.obstacle = Some(OVERLAPPED),
            Event::Observed(observation) => self.observations.push(observation),
            Event::CaughtUp => self.has_caught_up = true,
            Event::Passed => self.unfinished = self.unfinished.saturating_sub(1),
            Event::Failed(message) => {
                self.failure = self.failure.take().filter(|known| !known.is_empty()).or(Some(message));
                self.unfinished = self.unfinished.saturating_sub(1);
            }
        }
    }
}

impl Run {
    pub(crate) fn new(logs: Vec<Vec<Entry>>, failure: Option<String>, output: String) -> Self {
        let mut tests = BTreeMap::<String, Outcome>::new();
        for mut log in logs {
            if log.iter().any(|(name, _)| name != WHOLE_COMMAND) {
                log.retain(|(name, _)| name != WHOLE_COMMAND);
            }
            let mut last_hit = None;
            for (name, event) in log {
                let test = tests.entry(name.clone()).or_default();
                match event {
                    Event::Began(_) => test.follows = last_hit.clone().filter(|other| *other != name),
                    Event::Fired(_) => last_hit = Some(name),
                    _ => {}
                }
                test.apply(event);
            }
        }
        // A kit also logs the late failure of a test that its cluster has treated as part of the whole
        // command.
        tests.retain(|_, test| test.kit.is_some() || test.obstacle.is_some());

        let has_named_tests = tests.len() > 1;
        if let Some(whole) = tests.get_mut(WHOLE_COMMAND) {
            (whole.failure, whole.unfinished) = (failure.as_ref().map(|_| String::new()), 0);
            if has_named_tests {
                whole.obstacle =
                    Some("some clusters are not tied to a test; explore their tests with a separate command");
            }
        }
        for (name, test) in tests.iter_mut().filter(|(_, test)| test.kit.as_deref() == Some("rust")) {
            test.failure = rust_failure(name, &output).or(test.failure.take());
        }
        Self { tests, failure, output }
    }

    /// The lines that best explain why a test failed.
    pub(crate) fn excerpt(&self, name: &str) -> String {
        let message =
            self.tests.get(name).and_then(|test| test.failure.as_deref()).filter(|text| !text.is_empty());
        match message.or_else(|| go_failure(name, &self.output)).or_else(|| first_failure(&self.output)) {
            Some(text) => shortened(text.trim().lines().take(EXCERPT_LINES)),
            None => last_lines(&self.output),
        }
    }

    pub(crate) fn has_hung(&self) -> bool {
        self.failure.as_ref().is_some_and(|how| how.starts_with("hung"))
    }

    /// Whether it has failed only because of tests that have passed in another of these runs.
    pub(crate) fn has_only_flaky_failures(&self, runs: &[Self]) -> bool {
        let mut failed = self.tests.iter().filter(|(_, test)| !test.has_passed()).peekable();
        failed.peek().is_some()
            && failed
                .all(|(name, _)| runs.iter().any(|run| run.tests.get(name).is_some_and(Outcome::has_passed)))
    }

    /// Whether a test uses the cluster as a Kafka client, or has failed before that could show.
    pub(crate) fn may_use_cluster(&self, name: &str) -> bool {
        let Some(test) = self.tests.get(name) else { return false };

        // On a shared cluster, the consumers of other tests may poll meanwhile.
        let mut requests = test.observations.iter().flat_map(|seen| &seen.requests);
        let has_requests = requests
            .any(|request| !test.is_shared || request.api == "Produce" || COMMITS.contains(&&*request.api));
        has_requests || test.obstacle.is_some() || !test.has_passed() && self.failure.is_some()
    }

    pub(crate) fn has_shared_tests(&self) -> bool {
        self.tests.values().any(|test| test.is_shared)
    }

    /// Whether the tests that share a cluster overlap, or leave all work to their setup.
    pub(crate) fn needs_whole_command(&self) -> bool {
        self.tests.values().any(|test| test.is_shared && test.obstacle == Some(OVERLAPPED))
            || self.has_shared_tests() && !self.tests.values().any(Outcome::has_requests)
    }

    /// Why there is nothing to explore after this run without faults.
    pub(crate) fn why_no_baseline(&self) -> Option<String> {
        match &self.failure {
            Some(how) if !self.tests.values().any(|test| test.has_passed() && test.has_requests()) => {
                Some(format!("the command {how} without faults"))
            }
            _ if self.tests.values().any(Outcome::has_requests) => None,
            _ => Some(
                "the command never talked to a cluster. Use a test kit, or pass --cluster and connect to \
                 KAFKA_BOOTSTRAP_SERVERS. If your test runner caches results, turn that off"
                    .to_owned(),
            ),
        }
    }
}

pub(crate) fn last_lines(output: &str) -> String {
    let lines = output.trim_end().lines();
    shortened(lines.clone().skip(lines.count().saturating_sub(EXCERPT_LINES)))
}

fn shortened<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    lines.map(|line| format!("{line:.300}")).collect::<Vec<_>>().join("\n")
}

/// The output from Go's first failure or panic on, because it may end with a long dump of goroutines.
fn first_failure(output: &str) -> Option<&str> {
    let starts = ["--- FAIL: ", "panic: "].into_iter().flat_map(|mark| output.match_indices(mark));
    let at = starts.map(|(at, _)| at).filter(|at| *at == 0 || output[..*at].ends_with('\n')).min()?;
    Some(&output[at..])
}

/// The Go kit cannot see the messages of a test, but `go test` prints them.
fn go_failure<'a>(name: &str, output: &'a str) -> Option<&'a str> {
    let (_package, test) = name.split_once('.')?;
    let result = output.find(&format!("--- FAIL: {test} ("))?;

    // With -v, the messages come before the result.
    let start = output[..result].rfind(&format!("=== RUN   {test}\n")).unwrap_or(result);
    let section = &output[start..];
    let messages = section.split_inclusive('\n').skip(1).take_while(|line| line.starts_with(' '));

    // The kit's report follows the test's own messages.
    let own: usize = messages.take_while(|line| !line.contains(" minikafka at http")).map(str::len).sum();
    (own > 0).then_some(&section[..section.find('\n')? + 1 + own])
}

/// The Rust kit cannot see an error that a test returns, but the test harness prints it.
fn rust_failure(name: &str, output: &str) -> Option<String> {
    let (_program, test) = name.split_once("::")?;
    let (_, failures) = output.split_once("\nfailures:\n")?;
    let (_, section) = failures.split_once(&format!("---- {test} stdout ----\n"))?;
    Some(
        section
            .lines()
            .take_while(|line| !line.starts_with("---- ") && *line != "failures:")
            .collect::<Vec<_>>()
            .join("\n"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(name: &str, end: Event) -> Vec<Entry> {
        vec![(name.to_owned(), Event::Began("rust".to_owned())), (name.to_owned(), end)]
    }

    #[test]
    fn tests_with_the_same_name_pass_only_if_all_of_them_pass() {
        for other in [Event::Failed(String::new()), Event::Fired(String::new())] {
            assert!(
                !Run::new(vec![log("t", other), log("t", Event::Passed)], None, String::new()).tests["t"]
                    .has_passed()
            );
        }
    }

    #[test]
    fn a_rust_test_that_returns_an_error_has_failed() {
        let output = "\nfailures:\n\n---- m::a stdout ----\nError: Timeout\nfailures:\n".to_owned();
        let run =
            Run::new(vec![log("shop::m::a", Event::Passed), log("shop::m::b", Event::Passed)], None, output);
        assert_eq!(run.tests["shop::m::a"].failure.as_deref(), Some("Error: Timeout"));
        assert!(run.tests["shop::m::b"].has_passed());
    }

    #[test]
    fn a_test_that_never_began_does_not_keep_the_whole_command_from_being_explored() {
        let late = vec![("t".to_owned(), Event::Failed(String::new()))];
        let run = Run::new(vec![log(WHOLE_COMMAND, Event::CaughtUp), late], None, String::new());
        assert_eq!((run.tests.len(), run.tests[WHOLE_COMMAND].obstacle), (1, None));
    }

    #[test]
    fn the_excerpt_of_a_go_test_has_only_its_own_messages() {
        let (message, rest) = ("    a_test.go:9: lag is 3\n", "    start.go:1: minikafka at http://x\n");
        for start in ["--- FAIL: TestA (1s)\n", "=== RUN   TestA\n"] {
            let output =
                format!("=== RUN   TestB\n{start}{message}{rest}--- FAIL: TestA (1s)\n=== RUN   TestC\n");
            assert_eq!(go_failure("shop.TestA", &output), Some(&*format!("{start}{message}")));
        }
    }
}
