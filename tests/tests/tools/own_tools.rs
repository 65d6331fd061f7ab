//! What the tools of the binary `minikafka` do with pipes, signals and other things that a script of commands cannot show.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use minikafka_tests::kafka_tools::{Ran, run_ours};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;
use rustix::process::{Pid, Signal, kill_process};

fn run(node: &Node, tool: &str, words: &str, input: &str) -> Ran {
    let line = format!("--bootstrap-server {} {words}", node.bootstrap());
    run_ours(tool, &line.split_whitespace().collect::<Vec<_>>(), input)
}

fn command(node: &Node, tool: &str, words: &str) -> Command {
    let mut command = Command::new(setup::minikafka());
    command.arg(tool).arg("--bootstrap-server").arg(node.bootstrap()).args(words.split_whitespace());
    command
}

/// A node whose topic `lines` has these records.
fn node_with(lines: &str) -> Node {
    let node = Node::fresh(Target::Ours, &[]);
    assert_eq!(run(&node, "kafka-topics", "--create --topic lines --partitions 1", "").code, 0);
    assert_eq!(run(&node, "kafka-console-producer", "--topic lines", lines).code, 0);
    node
}

#[test]
fn consumer_prints_earlier_records_before_a_deserialization_error() {
    let node = node_with("1234\nx\n");
    let words = "--topic lines --from-beginning --value-deserializer IntegerDeserializer";
    let ran = run(&node, "kafka-console-consumer", words, "");
    assert!(ran.code == 1 && ran.text.starts_with("825373492\n"), "{ran:?}");
}

#[test]
fn consumer_does_not_commit_records_that_it_could_not_print() {
    let node = node_with("first\nsecond\n");
    let words = "--topic lines --from-beginning --group readers --max-messages 2 --timeout-ms 20000";
    let (reader, writer) = std::io::pipe().expect("a pipe can be made");
    drop(reader);
    command(&node, "kafka-console-consumer", words).stdout(writer).status().expect("the tool runs");
    let ran = run(&node, "kafka-console-consumer", words, "");
    assert!(ran.text.starts_with("first\nsecond\n"), "{ran:?}");
}

#[test]
fn consumer_rewinds_auto_committed_records_that_it_could_not_print() {
    let node = node_with(&format!("first\n{}", "x\n".repeat(20_000)));
    run(
        &node,
        "kafka-consumer-groups",
        "--reset-offsets --group readers --topic lines --to-offset 0 --execute",
        "",
    );
    let words = "--topic lines --group readers --timeout-ms 20000";
    let (reader, writer) = std::io::pipe().expect("a pipe can be made");
    drop(reader);
    let often = format!("{words} --consumer-property auto.commit.interval.ms=1");
    command(&node, "kafka-console-consumer", &often).stdout(writer).status().expect("the tool runs");
    let ran = run(&node, "kafka-console-consumer", &format!("{words} --max-messages 1"), "");
    assert!(ran.text.starts_with("first\n"), "{ran:?}");
}

#[test]
fn producer_flushes_pending_lines_on_a_signal() {
    let node = node_with("");
    // Of two batches, the first is sent because the second begins. The second waits for a minute.
    let mut producer = command(&node, "kafka-console-producer", "--topic lines --timeout 60000");
    let mut producer = producer.stdin(Stdio::piped()).spawn().expect("the tool starts");
    let mut input = producer.stdin.take().expect("stdin is piped");
    let line = "x".repeat(10_000);
    input.write_all(format!("{line}\n{line}\n").as_bytes()).expect("the tool reads");
    run(&node, "kafka-console-consumer", "--topic lines --partition 0 --offset 0 --max-messages 1", "");
    kill_process(Pid::from_child(&producer), Signal::TERM).expect("the tool can be signalled");
    assert_eq!(producer.wait().expect("the tool ends").code(), Some(143));
    assert_eq!(run(&node, "kafka-get-offsets", "--topic lines", "").text, "lines:0:2\n");
}

#[test]
fn delete_offsets_rejects_multiple_groups() {
    let node = node_with("");
    let ran = run(&node, "kafka-consumer-groups", "--delete-offsets --group a --group b --topic lines", "");
    assert!(ran.code == 1 && ran.text.contains("Found multiple arguments for option group"), "{ran:?}");
}

#[test]
fn include_pattern_picks_up_topics_created_later() {
    let node = node_with("early\n");
    // Without a group, the tool commits nothing, and begins again after each rebalance.
    let words = "--include l{1,2}ines.* --group readers --from-beginning --max-messages 2 --timeout-ms 20000 \
                 --consumer-property metadata.max.age.ms=100";
    let mut consumer = command(&node, "kafka-console-consumer", words);
    let mut consumer = consumer.stdout(Stdio::piped()).spawn().expect("the tool starts");
    let output = BufReader::new(consumer.stdout.take().expect("stdout is piped"));
    let mut lines = output.lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("early"));
    run(&node, "kafka-console-producer", "--topic lines-too", "late\n");
    assert_eq!(lines.next().as_deref(), Some("late"));
    consumer.wait().expect("the tool ends");
}

#[test]
fn verifiable_producer_limits_unreported_records() {
    let node = node_with("");
    // Nobody reads the output for now.
    let mut producer = command(&node, "kafka-verifiable-producer", "--topic lines");
    let mut producer = producer.stdout(Stdio::piped()).spawn().expect("the tool starts");
    let words = "--topic lines --partition 0 --offset 0 --max-messages 1";
    run(&node, "kafka-console-consumer", words, "");
    kill_process(Pid::from_child(&producer), Signal::TERM).expect("the tool can be signalled");
    let output = BufReader::new(producer.stdout.take().expect("stdout is piped"));
    assert!(output.lines().take(50_000).count() < 50_000);
    assert_eq!(producer.wait().expect("the tool ends").code(), Some(143));
}

#[test]
fn kafka_topics_alter_continues_after_one_topic_fails() {
    let node = node_with("");
    run(&node, "kafka-topics", "--create --topic large --partitions 3", "");
    assert_eq!(run(&node, "kafka-topics", "--alter --topic l.* --partitions 2", "").code, 1);
    // The controller answers this, and it knows of the change at once.
    let again = run(&node, "kafka-topics", "--alter --topic lines --partitions 2", "");
    assert!(again.text.contains("already has 2 partition"), "{again:?}");
    assert_eq!(run(&node, "kafka-topics", "--describe --topic-id wrong!", "").code, 1);
}
