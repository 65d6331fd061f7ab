//! The options of Apache Kafka 2 and 3 that scripts still have.

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::kafka_tools::{Ran, run_ours};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::until_value;
use minikafka_tests::zookeeper::ZooKeeper;

fn run(line: &str) -> Ran {
    let words: Vec<&str> = line.split_whitespace().collect();
    run_ours(words[0], &words[1..], "one\n")
}

#[track_caller]
fn prints(line: &str, code: i64, text: &str) {
    let ran = run(line);
    assert!(ran.code == code && ran.text.contains(text), "{line}: {ran:?}");
}

/// Brokers hear of a change in ZooKeeper a moment later.
#[track_caller]
fn soon(line: &str, is_so: impl Fn(&Ran) -> bool) {
    until_value(line, || run(line), is_so);
}

/// The value of a key in the file of the first node.
fn property(cluster: &Cluster, key: &str) -> String {
    let text = std::fs::read_to_string(cluster.node(1).config()).expect("the node has a file");
    let value = text.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    value.expect("the key is set").to_owned()
}

#[test]
fn renamed_options_and_classes_work() {
    let node = Node::fresh(Target::Ours, &[("num.partitions", "1"), ("offsets.topic.num.partitions", "1")]);
    let at = node.bootstrap();
    prints(&format!("kafka-console-producer --broker-list {at} --topic lines"), 0, "");
    let consumer =
        format!("kafka-console-consumer --bootstrap-server {at} --from-beginning --timeout-ms 20000");
    prints(&format!("{consumer} --whitelist li.* --group g --max-messages 1"), 0, "one\n");
    let shell = format!(
        "kafka-run-class kafka.tools.GetOffsetShell --broker-list {at} --topic lines --time -1 --offsets 1"
    );
    prints(&shell, 0, "lines:0:1\n");
    prints("kafka-run-class kafka.tools.JmxTool", 1, "kafka.tools.JmxTool");
    let end = run(&format!("kafka-get-offsets --broker-list {at} --topic __consumer_offsets")).text;
    let count = end.trim().rsplit(':').next().expect("an offset");
    let formatter = "kafka.coordinator.group.GroupMetadataManager$OffsetsMessageFormatter";
    let offsets =
        format!("{consumer} --topic __consumer_offsets --max-messages {count} --formatter {formatter}");
    prints(&offsets, 0, "[g,lines,0]::OffsetAndMetadata(offset=1, leaderEpoch=Optional");
}

#[test]
fn kafka_topics_manages_topics_with_the_zookeeper_option() {
    let cluster = Cluster::start(Target::Ours, &[Role::Broker], Mode::ZOOKEEPER, &[]);
    let zookeeper = format!("--zookeeper {}", property(&cluster, "zookeeper.connect"));
    let topics = format!("kafka-topics {zookeeper}");
    let described = format!("kafka-topics --bootstrap-server {} --describe", cluster.node(1).bootstrap());
    let create = format!("{topics} --create --topic a --partitions 2 --replication-factor");
    prints(&format!("{create} 2"), 1, "Replication factor: 2 larger than available brokers: 1.");
    prints(&format!("{create} 1 --config retention.ms=long"), 1, "Invalid value long");
    prints(&format!("{create} 1 --config retention.ms=7000"), 0, "Created topic a.\n");
    prints(&format!("{create} 1"), 1, "Topic 'a' already exists.");
    prints(&format!("{create} 1 --if-not-exists"), 0, "");
    soon(&described, |ran| {
        ran.text.contains("retention.ms=7000") && ran.text.contains("Partition: 1\tLeader: 1")
    });

    prints(&format!("{topics} --alter --topic a --partitions 2"), 1, "would not be an increase");
    prints(
        &format!(
            "{topics} --alter --topic a --partitions 3 --config segment.ms=8000 --delete-config retention.ms"
        ),
        0,
        "",
    );
    prints(
        &format!("kafka-configs {zookeeper} --alter --topic a --add-config flush.ms=9000"),
        0,
        "topic 'a'",
    );
    soon(&described, |ran| {
        ["segment.ms=8000", "flush.ms=9000", "Partition: 2\tLeader: 1"]
            .iter()
            .all(|part| ran.text.contains(part))
            && !ran.text.contains("retention.ms=7000")
    });
    prints(&format!("{topics} --describe"), 0, "Partition: 2\tLeader: 1\tReplicas: 1\tIsr: 1\n");
    assert_eq!(run(&format!("{topics} --list")).text, "a\n");
    prints(&format!("kafka-reassign-partitions {zookeeper} --list"), 0, "No partition reassignments");
    prints(&format!("kafka-preferred-replica-election {zookeeper}"), 0, "");

    prints(&format!("{topics} --delete --topic a"), 0, "Topic a is marked for deletion.");
    soon(&format!("{topics} --list"), |ran| ran.text == "\n");
}

#[test]
fn invalid_broker_configs_are_not_written_to_zookeeper() {
    let cluster = Cluster::prepared(&[Target::Ours], &[Role::Broker], Mode::ZOOKEEPER, &[]);
    let zookeeper = format!("--zookeeper {}", property(&cluster, "zookeeper.connect"));
    let alter = format!("kafka-configs {zookeeper} --alter --entity-type brokers");
    for key in ["log.dirs=other", "log.retention.hours=1"] {
        prints(&format!("{alter} --entity-name 1 --add-config {key}"), 1, "Cannot update these configs");
    }
    prints(
        &format!("{alter} --entity-default --add-config listeners=A://:1"),
        1,
        "broker id must be specified",
    );
    for key in ["log.retention.ms=9000", "leader.replication.throttled.rate=1000"] {
        prints(&format!("{alter} --entity-name 1 --add-config {key}"), 0, "Completed");
    }
    let create = format!("kafka-topics {zookeeper} --create --topic");
    prints(&format!("{create} __cluster_metadata --replica-assignment 1"), 1, "is prohibited");
    prints(&format!("{create} a --replica-assignment 1:-1"), 1, "-1 is not the id of a broker");
}

#[test]
fn scram_users_and_acls_can_be_created_before_any_broker_starts() {
    let login = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    let mut cluster = Cluster::prepared(&[Target::Ours], &[Role::Broker], Mode::ZOOKEEPER, &[]);
    let (address, at) = (property(&cluster, "zookeeper.connect"), cluster.node(1).bootstrap());
    for (key, value) in [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-256"),
        (
            "listener.name.plaintext.scram-sha-256.sasl.jaas.config",
            &format!("{login} username=node password=n;"),
        ),
        ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"),
        ("super.users", "User:node"),
    ] {
        cluster.node(1).set(key, Some(value));
    }
    let user = |name: &str, password: &str| {
        let line =
            format!("kafka-configs --zookeeper {address} --alter --entity-type users --entity-name {name}");
        prints(
            &format!("{line} --add-config SCRAM-SHA-256=[password={password}]"),
            0,
            &format!("user-principal '{name}'."),
        );
    };
    user("node", "n");
    user("ann@home", "first");
    let acls = format!("kafka-acls --authorizer-properties zookeeper.connect={address}");
    let right =
        "--allow-principal User:ann@home --operation Describe --topic a --resource-pattern-type prefixed";
    prints(&format!("{acls} --add {right}"), 0, "Adding ACLs");
    prints(&format!("{acls} --list --topic ab --resource-pattern-type match"), 0, "User:ann@home");
    prints(
        &format!("kafka-topics --zookeeper {address} --create --topic ab --replica-assignment 1"),
        0,
        "Created",
    );
    cluster.format();
    cluster.start_all();

    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let list_with = |password: &str| {
        let keys = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config";
        let text = format!("{keys}={login} username=\"ann@home\" password=\"{password}\";\n");
        std::fs::write(file.path(), text).expect("the file can be written");
        format!("kafka-topics --bootstrap-server {at} --list --command-config {}", file.path().display())
    };
    soon(&list_with("first"), |ran| ran.text == "ab\n");
    user("ann@home", "second");
    soon(&list_with("second"), |ran| ran.text == "ab\n");
    prints(&format!("{acls} --remove --force {right}"), 0, "");
    soon(&list_with("second"), |ran| ran.text == "\n");
}

#[test]
fn configurations_in_zookeeper_are_checked_and_described() {
    let zookeeper = ZooKeeper::start();
    let configs = format!("kafka-configs --zookeeper {}/new/root", zookeeper.address());
    prints(&format!("{configs} --alter --user u --client-defaults --add-config producer_byte_rate=5"), 0, "");
    prints(&format!("{configs} --alter --user v --add-config consumer_byte_rate=6"), 0, "");
    let of_users = run(&format!("{configs} --describe --entity-type users")).text;
    assert_eq!(of_users, "Configs for user-principal 'v' are consumer_byte_rate=6\n");
    let of_both = run(&format!("{configs} --describe --entity-type users --entity-type clients")).text;
    assert_eq!(of_both, "Configs for user-principal 'u', default client-id are producer_byte_rate=5\n");
    for (words, why) in [
        ("--user v --add-config producer_byte_rate=fast", "Invalid value fast"),
        ("--user v --add-config retention.ms=1", "retention.ms"),
        ("--user v --delete-config producer_byte_rate", "Invalid config(s): producer_byte_rate"),
        ("--topic absent --add-config retention.ms=1", "does not exist"),
        ("--broker 1 --add-config listener.name.a.ssl.key.password=x", "is a secret"),
        ("--user v --add-config producer_byte_rate=1 --zk-tls-config-file /no/such/file", "/no/such/file"),
    ] {
        prints(&format!("{configs} --alter {words}"), 1, why);
    }
}
