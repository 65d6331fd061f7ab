//! A command that fails says so in its exit code, and repeats no password.

use minikafka_tests::kafka_tools::{Ran, run_ours};
use minikafka_tests::node::{Node, Target};

const PASSWORD: &str = "Sesame42";

/// Runs a command line whose words have no spaces. `{broker}` stands for the node's address.
fn run(node: &Node, line: &str) -> Ran {
    let line = line.replace("{broker}", &format!("--bootstrap-server {}", node.bootstrap()));
    let words = Vec::from_iter(line.split(' '));
    run_ours(words[0], &words[1..], "")
}

#[test]
fn failing_command_repeats_no_password() {
    let node = Node::fresh(Target::Ours, &[]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (name, text) in [
        ("joined", "log.cleaner.threads=2 ssl.key.password={}"),
        ("client", "request.timeout.ms=5 ssl.key.password={}"),
        ("protocol", "security.protocol=SASL_SSL sasl.password={}"),
        ("mechanism", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\\\nsasl.password={}"),
        ("store", "security.protocol=SSL\nssl.truststore.location=/a ssl.truststore.password={}"),
        ("zoo.cfg", "dataDir=/dev/null\nclientPort=0 ssl.keyStore.password={}"),
        ("pem", "ssl.keystore.key=-----BEGIN\n{}+/=="),
        ("stack.yaml", "users:\n- name: ann\n  password: !{}"),
    ] {
        std::fs::write(dir.path().join(name), text.replace("{}", PASSWORD)).expect("the file is written");
    }

    for line in [
        "kafka-configs {broker} --alter --user ann --add-config SCRAM-SHA-512=[iterations=100000,password={}]",
        "kafka-configs {broker} --alter --user ann --add-config SCRAM-SHA-512=[pasword={}]",
        "kafka-configs {broker} --alter --user ann --add-config SCRAM-SHA-512=password=a,{}=b",
        "kafka-configs {broker} --alter --broker 1 --add-config ssl.keystore.password={} --json",
        "kafka-configs {broker} --alter --broker 1 --add-config-file {dir}/joined",
        "kafka-configs {broker} --alter --broker 1 --add-config-file {dir}/pem",
        "kafka-topics {broker} --list --command-config {dir}/client",
        "kafka-topics {broker} --list --command-config {dir}/protocol",
        "kafka-topics {broker} --list --command-config {dir}/mechanism",
        "kafka-topics {broker} --list --command-config {dir}/store",
        "kafka-topics {broker} --create --topic t --config retention.ms=1,ssl.key.password={}",
        "kafka-topics --list --bootstrap-server SASL_SSL://ann:{}@localhost:1",
        "kafka-features {broker} describe --sasl.password={}",
        "kafka-producer-perf-test --topic t --num-records 1 --record-size 1 --throughput 1 --producer-props a.password:{}",
        "kafka-delegation-tokens {broker} --command-config /dev/null --renew --renew-time-period 1 --hmac {}",
        "zookeeper-shell localhost:1 addauth digest ann:{}",
        "apply {broker} {dir}/stack.yaml",
        "cluster health --bootstrap-server ann:{}@localhost:1",
        "health ftp://ann:{}@localhost:1",
        "zookeeper {dir}/zoo.cfg",
        "dev --port 0 --metrics http://ann:{}@localhost:1",
        "dev --port 0 --zookeeper ann:{}@localhost:1",
        "dev ssl.key.password={}",
        "storage format -c {dir}/joined -t id --override ssl.key.password {}",
    ] {
        let filled = line.replace("{dir}", &dir.path().to_string_lossy()).replace("{}", PASSWORD);
        let Ran { code, text } = run(&node, &filled);
        assert!(
            code != 0 && !text.is_empty() && !text.to_lowercase().contains(&PASSWORD.to_lowercase()),
            "{line}: {code}: {text}"
        );
    }
}

#[test]
fn tool_fails_if_anything_that_it_is_asked_about_is_missing() {
    let node = Node::fresh(Target::Ours, &[]);
    assert_eq!(run(&node, "kafka-topics {broker} --create --topic orders --partitions 2").code, 0);

    for (selection, missing) in [
        ("--topic orders --partitions 0,9", "orders:9"),
        ("--topic orders,absent", "absent"),
        ("--topic-partitions orders:0,orders:2", "orders:2"),
        ("--topic-partitions orders:0-3", "orders:2"),
        ("--topic-partitions orders,absent:0 --json", "absent"),
    ] {
        let Ran { code, text } = run(&node, &format!("kafka-get-offsets {{broker}} {selection}"));
        assert!(code == 1 && text.contains(&format!("with {missing}\n")), "{selection}: {code}: {text}");
        assert!(text.contains("orders:0:0") || text.contains("\"offset\""), "the rest is printed: {text}");
    }

    for (line, code) in [
        ("kafka-get-offsets {broker} --topic-partitions orders:1-", 0),
        ("kafka-configs {broker} --describe --topic absent", 1),
        ("kafka-configs {broker} --describe --broker 7", 1),
        ("kafka-configs {broker} --describe --group without-configuration", 0),
        ("kafka-leader-election {broker} --election-type preferred --topic orders --partition 9", 1),
        ("kafka-transactions {broker} describe-producers --topic orders --partition 9", 1),
        (
            "kafka-consumer-groups {broker} --reset-offsets --group g --topic orders:0,9 --to-earliest --dry-run",
            1,
        ),
    ] {
        let ran = run(&node, line);
        assert_eq!(ran.code, code, "{line}: {}", ran.text);
    }
}
