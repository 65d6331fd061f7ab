//! Finds the errors in a command's output that its runs without faults did not have.
//!
//! The tests of one run have different faults. pytest and Rust's harness print a test's output below its
//! name, so a line belongs to the test that they have named last. With other runners, it has no known owner.

use std::collections::HashSet;

/// How Python and Java begin the report of an exception that has ended a thread or a task.
const CRASH_MARKS: [&str; 2] = ["Exception in thread", "Task exception was never retrieved"];
/// The names of the errors are missing on purpose, because the kits' failure reports have them.
const REJECTION_PHRASES: [&str; 8] = [
    "not authorized to access",
    "topic authorization failed",
    "topicauthorizationexception",
    "topicauthorizationfailed",
    "producerfenced",
    "has been fenced",
    "newer producer",
    "old epoch",
];
/// Test runners print source code and stack frames, which mention errors without reporting one.
const CODE_STARTS: [&str; 11] =
    ["at ", "except ", "raise ", "throw ", "catch", "} ", "import ", "from ", "def ", "class ", "> "];
/// Only the beginning of a longer line is read.
const LINE_BYTES: usize = 1000;
/// A shorter message, such as a number, can occur in any text by chance.
const DISTINCT_BYTES: usize = 8;

/// What a line reports. An exception explains more than a log line, which is often just the client's note of
/// the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Exception,
    Logged,
}

struct Line<'a> {
    text: &'a str,
    owner: Option<&'a str>,
}

/// The lines of a run's output that are not in the baseline.
pub(crate) struct NewOutput<'a> {
    lines: Vec<Line<'a>>,
}

/// The lines of the runs without faults.
#[derive(Default)]
pub(crate) struct UsualOutput(HashSet<String>);

impl UsualOutput {
    pub(crate) fn new(outputs: [&str; 2]) -> Self {
        Self(outputs.into_iter().flat_map(lines).map(without_numbers).collect())
    }

    pub(crate) fn subtract_from<'a>(
        &self,
        output: &'a str,
        tests: impl Iterator<Item = &'a str>,
    ) -> NewOutput<'a> {
        let mut tests: Vec<_> = tests.filter_map(|name| Some((title(name)?, name))).collect();
        tests.sort_by_key(|(title, _)| std::cmp::Reverse(title.len()));

        let (mut new, mut owner) = (Vec::new(), None);
        for text in lines(output) {
            owner = tests.iter().find(|(title, _)| text.contains(title)).map(|(_, name)| *name).or(owner);

            // pytest indents the source code that it lists.
            let (is_listing, text) = (owner.is_some() && text.starts_with("    "), text.trim_start());
            let is_code = is_listing || CODE_STARTS.iter().any(|start| text.starts_with(start));
            if !is_code && !self.0.contains(&without_numbers(text)) {
                new.push(Line { text, owner });
            }
        }
        NewOutput { lines: new }
    }
}

impl NewOutput<'_> {
    /// The first error that adds to what `excerpt` shows, and whether the output ties it to `test`.
    pub(crate) fn first_error(&self, test: &str, excerpt: &str, is_alone: bool) -> Option<(&str, bool)> {
        let errors = self.lines.iter().filter_map(|line| Some((line, severity(line.text)?)));
        let is_own = |line: &Line<'_>| is_alone || line.owner == Some(test);

        // Clients log most faults, so a log line of an unknown test says nothing about this one.
        let candidates = errors.filter(|(line, severity)| {
            !repeats(line.text, excerpt)
                && (is_own(line) || line.owner.is_none() && *severity == Severity::Exception)
        });
        let (line, _) = candidates.min_by_key(|(line, severity)| (!is_own(line), *severity))?;
        Some((line.text, is_own(line)))
    }

    /// Whether a thread has crashed, in a part of the output whose test satisfies `is_meant`.
    pub(crate) fn has_crash(&self, is_meant: impl Fn(Option<&str>) -> bool) -> bool {
        self.lines
            .iter()
            .any(|line| is_meant(line.owner) && CRASH_MARKS.iter().any(|mark| line.text.contains(mark)))
    }
}

/// Whether a test's failure message has a client's words for a rejected record or a fenced producer. This can
/// only clear an application: no finding rests on it.
pub(crate) fn mentions_rejection(text: &str) -> bool {
    let text = text.to_lowercase();
    REJECTION_PHRASES.iter().any(|phrase| text.contains(phrase))
}

fn lines(output: &str) -> impl Iterator<Item = &str> {
    output.lines().map(|line| line[..line.floor_char_boundary(LINE_BYTES)].trim_end())
}

/// The last part of a name from pytest or from Rust. The names from Node's runners can have any text behind " > ".
fn title(name: &str) -> Option<&str> {
    let (_, title) = name.rsplit_once("::").filter(|_| !name.contains(" > "))?;
    Some(title).filter(|title| !title.is_empty())
}

/// Whether a line only repeats a test's failure, as runners do in their summaries.
fn repeats(line: &str, excerpt: &str) -> bool {
    let message = last_part(line);
    !message.contains(char::is_alphanumeric)
        || (message.len() >= DISTINCT_BYTES && excerpt.contains(message))
        || excerpt.lines().any(|shown| last_part(shown) == message)
        || excerpt.lines().next().is_some_and(|first| !first.is_empty() && line.contains(first))
}

fn last_part(line: &str) -> &str {
    line.rsplit(": ").next().unwrap_or(line).trim().trim_matches(['\'', '"', '.'])
}

/// Drops each word with a digit, because times, ports and ids differ between runs.
fn without_numbers(line: &str) -> String {
    line.split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
        .collect()
}

fn severity(line: &str) -> Option<Severity> {
    let names_exception =
        ["Exception", "Error"].iter().any(|end| line.ends_with(end) || line.contains(&format!("{end}: ")));
    let is_word =
        |expected: &str| line.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| word == expected);
    if names_exception || line.contains("panic: ") || line.contains("panicked at") {
        Some(Severity::Exception)
    } else {
        (is_word("ERROR")
            || is_word("FATAL")
            || ["error: ", "failed: "].iter().any(|mark| line.contains(mark)))
        .then_some(Severity::Logged)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;

    const OUTPUT: &str = "
        12:01 ERROR no cache at port 4001
        ____ test_bill ____
        except KafkaException as error:
            send(on_error=lambda e: print(f'KafkaError: Not authorized to access {e}'))
        E   AssertionError: timed out
        test_app.py:9: AssertionError
        error: |-
        12:02 ERROR connection lost
        test_app.py::test_bill
        Exception in thread Thread-1 (serve)
        cimpl.KafkaException: Commit failed
        ____ test_bill_twice ____
        12:03 Produce v9 error=TOPIC_AUTHORIZATION_FAILED
        ValueError: twice";
    const TESTS: [&str; 3] =
        ["test_app.py::test_bill", "test_app.py::test_bill_twice", "test_app.py::test_other"];

    static UNINDENTED: LazyLock<String> = LazyLock::new(|| OUTPUT.replace("\n        ", "\n"));

    fn new_output() -> NewOutput<'static> {
        UsualOutput::new(["11:59 ERROR no cache at port 3999", ""])
            .subtract_from(&UNINDENTED, TESTS.into_iter())
    }

    #[test]
    fn the_first_new_exception_of_a_test_is_found_behind_its_own_failure_and_log_lines() {
        let output = new_output();
        let first = |test| output.first_error(test, "AssertionError: timed out", false).map(|(text, _)| text);
        assert_eq!(
            TESTS.map(first),
            [Some("cimpl.KafkaException: Commit failed"), Some("ValueError: twice"), None]
        );
    }

    #[test]
    fn a_crash_belongs_to_the_test_that_was_named_last() {
        assert_eq!(
            TESTS.map(|test| new_output().has_crash(|owner| owner == Some(test))),
            [true, false, false]
        );
    }

    #[test]
    fn the_report_of_a_kit_does_not_show_that_the_application_noticed_a_rejection() {
        assert!(!mentions_rejection("12:03 Produce v9 error=TOPIC_AUTHORIZATION_FAILED"));
        assert!(!mentions_rejection("payment-authorizations is empty"));
        assert!(mentions_rejection("TOPIC_AUTHORIZATION_FAILED: Not authorized to access topics"));
    }

    #[test]
    fn a_short_message_is_not_repeated_by_a_line_that_happens_to_contain_it() {
        assert!(!repeats("KeyError: 7", "timed out after 17 s, with 7 records"));
        assert!(repeats("KeyError: 7", "timed out\nE   KeyError: 7"));
    }
}
