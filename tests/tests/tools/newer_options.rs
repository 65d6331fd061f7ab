//! The options that Apache Kafka 4.2 to 4.4 have added to the tools.

use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::{Node, Target};

/// Runs a tool. Any white space in its output counts as one space.
#[track_caller]
fn prints(line: &str, code: i64, text: &str) {
    let words: Vec<&str> = line.split_whitespace().collect();
    let ran = run_ours(words[0], &words[1..], "k:one\n");
    let printed = ran.text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(ran.code == code && printed.contains(text), "{line}: {ran:?}");
}

fn node() -> Node {
    Node::fresh(Target::Ours, &[("num.partitions", "1"), ("offsets.topic.num.partitions", "1")])
}

#[test]
fn producer_and_consumer_tools_accept_the_options_of_newer_kafka_versions() {
    let node = node();
    let at = format!("--bootstrap-server {}", node.bootstrap());
    let reader = "--reader-property parse.key=true --reader-property key.separator=:";
    prints(&format!("kafka-console-producer {at} --topic lines {reader} --command-property acks=1"), 0, "");
    let keys = "--key-distribution range --record-key-range 2 --warmup-records 1";
    let perf = format!("kafka-producer-perf-test {at} --topic lines --throughput -1 --payload-monotonic");
    prints(&format!("{perf} --num-records 3 {keys}"), 0, "2 steady state records sent");
    let consumer = format!("kafka-console-consumer {at} --topic lines --from-beginning --max-messages 4");
    prints(&format!("{consumer} --formatter-property print.key=true"), 0, "k one 0 0 1 1 0 2");
    prints(&format!("kafka-consumer-perf-test {at} --include li.* --num-records 4"), 0, ", 4, ");
    let latency = format!("kafka-e2e-latency {at} --topic lines --num-records 2 --producer-acks all");
    prints(&format!("{latency} --record-size 9 --record-key-size 3 --num-headers 2"), 0, "Avg latency");
    prints(&format!("kafka-configs {at} --alter --topic lines --delete-config preallocate"), 0, "Completed");
}

#[test]
fn admin_tools_accept_the_options_of_newer_kafka_versions() {
    let node = node();
    let at = format!("--bootstrap-server {}", node.bootstrap());
    prints(
        &format!("kafka-features {at} upgrade --release-version 4.4"),
        0,
        "share.version was upgraded to 2.",
    );
    prints(&format!("kafka-features {at} describe --node-id 1"), 0, "SupportedMaxVersion: 4.4-IV2");
    prints(&format!("kafka-cluster api-versions {at}"), 0, "UnregisterController(94): 0 [usable: 0]");
    prints(&format!("kafka-cluster unregister-controller {at} --id 77"), 1, "ControllerIdNotRegistered");
    prints(&format!("kafka-console-producer {at} --topic lines"), 0, "");
    let reset = format!("kafka-share-groups {at} --reset-offsets --group s");
    prints(&format!("{reset} --topic lines --to-offset 9 --execute"), 0, "NEW-OFFSET s lines 0 1");
    prints(&format!("{reset} --all-topics --to-current --dry-run --export"), 0, "lines,0,1");
    prints(&format!("{reset} --topic lines:5 --to-latest --dry-run"), 1, "\"lines-5\" do not exist");
    prints(&format!("kafka-streams-groups {at} --describe --topology --group none"), 1, "GroupIdNotFound");
}

#[test]
fn help_lists_the_newer_options() {
    prints("kafka-leader-election --help", 1, "--command-config FILE");
    prints("kafka-features describe --help", 0, "--node-id ID");
}
