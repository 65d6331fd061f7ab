//! minikafka's responses must equal Apache Kafka's, except for the differences that `tests/compat/README.md` explains.
//!
//! With `MINIKAFKA_TEST_TARGET=apache`, the test runs against Apache Kafka and allows no difference. Add
//! `MINIKAFKA_RECORD=1` to record the expected responses instead.

use std::collections::HashMap;
use std::path::PathBuf;

use minikafka_tests::compare::PROMPT_ASSIGNMENTS;
use minikafka_tests::compare::differences::Wanted;
use minikafka_tests::compare::parity::{self, ParityAnswer};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;

#[test]
fn responses_match_apache_kafka() {
    let target = Target::from_env();
    // By default, Apache Kafka assigns partitions on another thread, and may respond before that.
    let settings = [
        ("group.min.session.timeout.ms", "10"),
        ("group.consumer.assignor.offload.enable", "false"),
        ("group.share.assignor.offload.enable", "false"),
    ];
    let mut node = Node::as_recorded(target, setup::NEW_KAFKA, &[&settings, PROMPT_ASSIGNMENTS].concat());
    let answers = parity::answers(&node);
    node.stop();
    if std::env::var_os("MINIKAFKA_RECORD").is_some() {
        assert_eq!(target, Target::Apache, "only Apache Kafka's answers are worth recording");
        write(&recorded(), &answers);
        println!("{} answers recorded", answers.len());
        return;
    }
    if let Some(path) = std::env::var_os("MINIKAFKA_ANSWERS") {
        write(&PathBuf::from(path), &answers);
    }
    let mut wanted = Wanted::below("## Intended differences", target);
    let expected: HashMap<String, String> = read().into_iter().map(|a| (a.label, a.text)).collect();
    let mut different = 0;
    for answer in &answers {
        let is = expected.get(&answer.label).map(String::as_str).unwrap_or("not recorded");
        if with_our_sync_default(is) != with_our_sync_default(&answer.text) && !wanted.covers(&answer.label) {
            different += 1;
            let (kafka, ours) = parted(is, &answer.text);
            println!("{}\n  Apache Kafka: {kafka}\n  this node:    {ours}", answer.label);
        }
    }
    println!("{different} of {} answers differ where it is not wanted", answers.len());
    wanted.assert_met();
    assert_eq!(answers.len(), expected.len(), "as many answers as recorded");
    assert_eq!(different, 0, "every difference has a reason in tests/compat/README.md");
}

/// Replaces Kafka's default of `flush.messages` and of `log.flush.interval.messages`.
fn with_our_sync_default(response: &str) -> String {
    response.replace(r#"messages", value: Some("9223372036854775807")"#, r#"messages", value: Some("1")"#)
}

/// The parts of two texts that differ, with a little common text around them.
fn parted<'a>(a: &'a str, b: &'a str) -> (String, String) {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let start = a.iter().zip(&b).take_while(|(a, b)| a == b).count();
    let rest = a.len().min(b.len()) - start;
    let end = a.iter().rev().zip(b.iter().rev()).take(rest).take_while(|(a, b)| a == b).count();
    let cut = |text: &[char]| -> String {
        text[start.saturating_sub(60)..(text.len() - end + 20).min(text.len())].iter().take(400).collect()
    };
    (cut(&a), cut(&b))
}

fn recorded() -> PathBuf {
    setup::root().join("tests/testdata/answers-4.4.0.txt")
}

fn write(path: &PathBuf, answers: &[ParityAnswer]) {
    let lines: String = answers.iter().map(|a| format!("{}\t{}\n", a.label, a.text)).collect();
    std::fs::write(path, lines).expect("the answers can be written");
}

fn read() -> Vec<ParityAnswer> {
    let text = std::fs::read_to_string(recorded()).expect("the answers are recorded");
    let answer =
        |(label, text): (&str, &str)| ParityAnswer { label: label.to_owned(), text: text.to_owned() };
    text.lines().filter_map(|line| line.split_once('\t')).map(answer).collect()
}
