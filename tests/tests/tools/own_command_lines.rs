//! The tools of the binary `minikafka` must print what Apache Kafka's tools print. The only differences are those that
//! `tests/compat/README.md` explains, in the table for all tools and in the one for these.
//!
//! With `MINIKAFKA_TEST_TARGET=apache`, the tools talk to Apache Kafka.

use minikafka_tests::compare::command_lines::{Differences, Line, RECORDINGS, Whose};
use minikafka_tests::compare::differences::Wanted;
use minikafka_tests::node::Target;

/// Apache Kafka's tools exit with 0 after many of these messages, and ours with 1. A console consumer's timeout is no
/// failure.
fn reports_a_failure(lines: &[String]) -> bool {
    let messages = [
        "Error: ",
        " error: ",
        "Error processing message",
        "Ignoring unknown file",
        "o such file or directory",
        "The topic 'absent' doesn't exist",
        "The topic 'secret' doesn't exist",
        "The broker '7' doesn't exist",
        "The broker-logger '7' doesn't exist",
    ];
    let has = |text: &str| lines.iter().any(|line| line.contains(text));
    messages.into_iter().any(has) && !has("TimeoutException")
}

#[test]
fn our_tools_print_the_same_as_apache_tools() {
    let target = Target::from_env();
    let mut wanted = [
        Wanted::below("## Intended differences of commands", target),
        Wanted::below("## Intended differences of minikafka's own tools", Target::Ours),
    ];
    let mut unwanted = 0;
    for recording in RECORDINGS {
        let (mut script, answered) = recording.run(target, Whose::Ours);
        for line in &mut script.0 {
            if let Line::Command(_, expected) = line
                && expected.code == 0
                && reports_a_failure(&expected.lines)
            {
                expected.code = 1;
            }
        }
        unwanted += Differences::print(&script, &answered, &mut wanted).unwanted;
    }
    wanted[1].assert_met();
    assert_eq!(unwanted, 0, "every difference has a reason in tests/compat/README.md");
}
