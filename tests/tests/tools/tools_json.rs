//! With `--json`, every tool that lists or describes prints one JSON document, and nothing else on standard output.

use std::process::Command;

use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;
use serde_json::Value;

/// Commands with the number of entries that they have at least. The bootstrap address is added.
const COMMANDS: &[(&str, &str, usize)] = &[
    ("kafka-topics", "--create --topic orders --partitions 2 --config retention.ms=5000", 0),
    ("kafka-consumer-groups", "--group g --topic orders --reset-offsets --to-earliest --execute", 0),
    ("kafka-client-metrics", "--alter --name m --interval 1000", 0),
    ("kafka-configs", "--alter --user ann --add-config producer_byte_rate=1000", 0),
    ("kafka-broker-api-versions", "--json", 1),
    ("kafka-client-metrics", "--list --json", 1),
    ("kafka-client-metrics", "--describe --json", 1),
    ("kafka-cluster", "cluster-id --json", 1),
    ("kafka-cluster", "list-endpoints --json", 1),
    ("kafka-configs", "--describe --topic orders --json", 1),
    ("kafka-configs", "--describe --entity-type users --json", 1),
    ("kafka-consumer-groups", "--list --json", 1),
    ("kafka-consumer-groups", "--list --state --json", 1),
    ("kafka-consumer-groups", "--describe --group g --json", 2),
    ("kafka-consumer-groups", "--describe --group g --members --json", 0),
    ("kafka-consumer-groups", "--group g --topic orders --reset-offsets --to-latest --dry-run --json", 2),
    ("kafka-features", "describe --json", 1),
    ("kafka-get-offsets", "--json", 2),
    ("kafka-groups", "--list --json", 1),
    ("kafka-log-dirs", "--describe --json", 2),
    ("kafka-metadata-quorum", "describe --status --json", 1),
    ("kafka-metadata-quorum", "describe --replication --json", 1),
    ("kafka-reassign-partitions", "--list --json", 0),
    ("kafka-share-groups", "--list --json", 0),
    ("kafka-streams-groups", "--list --json", 0),
    ("kafka-topics", "--list --json", 1),
    ("kafka-topics", "--describe --json", 1),
    ("kafka-topics", "--describe --under-replicated-partitions --json", 0),
    ("kafka-transactions", "list --json", 0),
];

#[test]
fn json_option_prints_valid_json() {
    let node = Node::fresh(Target::Ours, &[]);
    for (tool, words, least) in COMMANDS {
        let (bootstrap, mut all) = (node.bootstrap(), words.split(' ').collect::<Vec<_>>());
        // Apache Kafka's tool takes it only after the name of the command.
        let at = usize::from(*tool == "kafka-cluster");
        all.splice(at..at, ["--bootstrap-server", &bootstrap]);
        let ran = Command::new(setup::minikafka()).arg(tool).args(all).output().expect("the tool runs");
        let text = String::from_utf8_lossy(&ran.stdout);
        if words.ends_with("--json") {
            let json: Value = serde_json::from_str(&text)
                .unwrap_or_else(|error| panic!("{tool} {words}: {error}\n{text}{ran:?}"));
            let count =
                json.as_array().map_or_else(|| json.as_object().map_or(0, serde_json::Map::len), Vec::len);
            assert!(!text.contains(r#""rack":"null""#), "{tool} {words}: null is no text: {text}");
            assert!(count >= *least, "{tool} {words} has {count} entries: {text}");
        } else {
            assert!(ran.status.success(), "{tool} {words}: {ran:?}");
        }
    }
}

#[test]
fn json_error_is_the_exception_and_not_an_earlier_progress_report() {
    let node = Node::fresh(Target::Ours, &[]);
    let mut command = Command::new(setup::minikafka());
    command.args(["kafka-delegation-tokens", "--bootstrap-server", &node.bootstrap()]);
    let ran = command.args(["--describe", "--command-config", "/dev/null", "--json"]).output().unwrap();

    let json: Value = serde_json::from_slice(&ran.stdout).unwrap_or_else(|error| panic!("{error}: {ran:?}"));
    assert!(json["error"].as_str().is_some_and(|error| error.contains("not allowed on PLAINTEXT")), "{json}");
    assert!(String::from_utf8_lossy(&ran.stderr).starts_with("Calling describe token operation"), "{ran:?}");
}

#[test]
fn json_option_reports_failures_as_json() {
    let node = Node::fresh(Target::Ours, &[]);
    for (tool, words) in [
        ("kafka-topics", "--describe --topic nothing"),
        ("kafka-consumer-groups", "--describe --group nothing"),
        ("kafka-share-groups", "--describe --group nothing"),
        ("kafka-streams-groups", "--describe --group nothing"),
        ("kafka-get-offsets", "--topic nothing"),
    ] {
        let mut command = Command::new(setup::minikafka());
        command.args([tool, "--bootstrap-server", &node.bootstrap(), "--json"]).args(words.split(' '));
        let ran = command.output().expect("the tool runs");
        let json: Value =
            serde_json::from_slice(&ran.stdout).unwrap_or_else(|error| panic!("{error}: {ran:?}"));
        assert!(json["error"].as_str().is_some_and(|error| !error.is_empty()), "{tool}: {json}");
        assert_eq!(ran.status.code(), Some(1), "{tool}");
    }
}
