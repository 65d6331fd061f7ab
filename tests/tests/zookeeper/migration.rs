//! `minikafka migrate` moves a cluster from ZooKeeper mode to KRaft mode with all its data and metadata.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use bytes::Bytes;
use minikafka_tests::cluster::{Cluster, Quorum, Role};
use minikafka_tests::kafka_tools::Tools;
use minikafka_tests::load::Committer;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{CLUSTER_ID, Node, Target, WAIT_TIMEOUT};
use minikafka_tests::setup;
use minikafka_tests::wait::{until_accepted, wait_for};
use minikafka_tests::wire::{Wire, batch, name};
use minikafka_tests::zookeeper::ZooKeeper;
use minikafka_tests::zookeeper::broker::ZooKeeperBroker;
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use protocol::messages::{
    CreateTopicsRequest, GroupId, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

use crate::changes::set_config;

const CONFIGS: &str = "kafka.admin.ConfigCommand";
const CONSUMER: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";
const TOPICS: usize = 100;
const GROUPS: usize = 10;

/// Everything that a client can see of a cluster, and that must be the same in both modes.
#[derive(Debug, PartialEq)]
struct View {
    topics: BTreeMap<String, Uuid>,
    /// The batches of each partition.
    records: BTreeMap<(String, i32), Bytes>,
    /// The committed offset of each group.
    offsets: BTreeMap<String, i64>,
    /// What `kafka-configs --describe` prints.
    configs: Vec<String>,
}

fn topic(n: usize) -> String {
    format!("topic-{n:03}")
}

fn group(n: usize) -> GroupId {
    GroupId(StrBytes::from_string(format!("group-{n}")))
}

impl View {
    fn of(address: &str, tools: &mut Tools) -> View {
        let mut wire = Wire::connect(address).expect("the broker listens");
        let topics = wire.all_topics().expect("an answer to Metadata");
        let partitions = (0..TOPICS).flat_map(|n| [(topic(n), 0), (topic(n), 1)]);
        let records = partitions.map(|(topic, partition)| {
            let (error, _, records) = wire.fetch(&topic, partition, 0, 1 << 20).expect("an answer to Fetch");
            assert_eq!(error, ErrorCode::NONE, "{topic}-{partition}");
            ((topic, partition), records)
        });
        let records = records.collect();
        let offsets = (0..GROUPS).map(|n| (format!("group-{n}"), committed(&mut wire, n))).collect();
        let mut configs = Vec::new();
        for entity in ["topics", "users", "clients", "brokers"] {
            let words = ["--bootstrap-server", address, "--describe", "--entity-type", entity];
            configs.extend(tools.must(CONFIGS, &words, "").lines().map(str::to_owned));
        }
        configs.sort();
        View { topics, records, offsets, configs }
    }
}

fn committed(wire: &mut Wire, n: usize) -> i64 {
    let request = OffsetFetchRequest::default()
        .with_groups(vec![OffsetFetchRequestGroup::default().with_group_id(group(n)).with_topics(None)]);
    let answer = until_accepted("OffsetFetch", || {
        let answer = wire.call(8, &request).expect("an answer to OffsetFetch");
        (ErrorCode(answer.groups[0].error_code), answer)
    });
    answer.groups[0].topics[0].partitions[0].committed_offset
}

/// Creates topics with records, and groups with committed offsets.
fn fill(address: &str) {
    let mut wire = Wire::connect(address).expect("the broker listens");
    // Apache Kafka hears of its own registration soon after it is ready.
    wait_for("the broker is listed", || {
        !wire.call(12, &MetadataRequest::default()).expect("an answer to Metadata").brokers.is_empty()
    });
    let topics = (0..TOPICS).map(|n| {
        CreatableTopic::default().with_name(name(&topic(n))).with_num_partitions(2).with_replication_factor(1)
    });
    let request = CreateTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(60_000);
    let answer = wire.call(7, &request).expect("an answer to CreateTopics");
    assert!(answer.topics.iter().all(|topic| topic.error_code == 0), "{answer:?}");
    for n in 0..TOPICS {
        for partition in 0..2 {
            for part in 0..2 {
                let values = [format!("{n} {partition} {part}"), "x".repeat(n)];
                let (error, offset) =
                    wire.produce(&topic(n), partition, batch(&values)).expect("an answer to Produce");
                assert_eq!((error, offset), (ErrorCode::NONE, 2 * part), "{n}");
            }
        }
    }
    Committer::find_coordinator(&mut wire);
    for n in 0..GROUPS {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(1)
            .with_committed_offset(n as i64 % 4);
        let topic =
            OffsetCommitRequestTopic::default().with_name(name(&topic(n))).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default()
            .with_group_id(group(n))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        until_accepted("OffsetCommit", || {
            let answer = wire.call(8, &request).expect("an answer to OffsetCommit");
            (ErrorCode(answer.topics[0].partitions[0].error_code), ())
        });
    }
}

fn configure(address: &str, tools: &mut Tools) {
    for words in [
        "--add-config retention.ms=-1,segment.bytes=1048576 --entity-type topics --entity-name topic-007",
        "--add-config SCRAM-SHA-256=[iterations=4096,password=secret] --entity-type users --entity-name ann",
        "--add-config producer_byte_rate=5000000 --entity-type clients --entity-name fast",
        "--add-config consumer_byte_rate=6000000 --entity-type users --entity-default",
        "--add-config log.cleaner.threads=2 --entity-type brokers --entity-name 1",
        "--add-config message.max.bytes=1000000 --entity-type brokers --entity-default",
    ] {
        let mut all = vec!["--bootstrap-server", address, "--alter"];
        all.extend(words.split(' '));
        tools.must(CONFIGS, &all, "");
    }
}

/// What the Java consumer reads as a member of a group, from the group's offset on.
fn consume(address: &str, tools: &mut Tools, count: usize, more: &[&str]) -> Vec<String> {
    let count = count.to_string();
    let mut words = vec!["--bootstrap-server", address, "--topic", "read", "--group", "reader"];
    words.extend(["--max-messages", &count, "--timeout-ms", "30000"]);
    words.extend(more);
    let text = tools.must(CONSUMER, &words, "");
    text.lines().filter(|line| line.starts_with("record ")).map(str::to_owned).collect()
}

/// Runs `minikafka migrate` for a node. `before` is put in front of the command.
fn migrate(before: &[&str], server: &ZooKeeper, config: &str, options: &[&str]) -> Output {
    let mut words: Vec<String> = before.iter().map(ToString::to_string).collect();
    words.push(setup::minikafka().display().to_string());
    let zookeeper = format!("{}/kafka", server.address());
    words.extend(["migrate", "--zookeeper", &zookeeper, "--config", config].map(str::to_owned));
    words.extend(options.iter().map(ToString::to_string));
    Command::new(&words[0]).args(&words[1..]).output().expect("the command starts")
}

#[track_caller]
fn must_migrate(server: &ZooKeeper, config: &str, options: &[&str]) {
    let ended = migrate(&[], server, config, options);
    let text = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "migrate {options:?}: {text}");
}

/// Kills the command before each of its changes of a file, one after the other, until it comes to its end. What it leaves
/// can be taken back, or completed.
fn survive_kills(server: &ZooKeeper, node: &Node, dirs: &[PathBuf]) {
    let properties = |dir: &PathBuf| {
        let text = fs::read_to_string(dir.join("meta.properties")).expect("the directory has an owner");
        let mut lines: Vec<_> = text.lines().filter(|l| !l.starts_with('#')).map(str::to_owned).collect();
        lines.sort();
        lines
    };
    let before: Vec<_> = dirs.iter().map(properties).collect();
    Need::Strace.require();
    let mut kills = 0;
    loop {
        let inject = format!("inject=?rename,?renameat,?renameat2:signal=KILL:when={}", kills + 1);
        let strace =
            ["strace", "-f", "-o", "/dev/null", "-e", "trace=?rename,?renameat,?renameat2", "-e", &inject];
        let ended = migrate(&strace, server, &node.config(), &["--standalone"]);
        if ended.status.success() {
            break;
        }
        assert_eq!(ended.status.code(), None, "{}", String::from_utf8_lossy(&ended.stderr));
        kills += 1;
        if kills % 2 == 0 {
            must_migrate(server, &node.config(), &["--undo"]);
            assert_eq!(dirs.iter().map(properties).collect::<Vec<_>>(), before, "after kill {kills}");
        }
    }
    assert!(kills >= 5, "a snapshot, and two files in each directory: {kills}");
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn migrating_an_apache_kafka_broker_keeps_topics_records_offsets_and_configs() {
    let server = ZooKeeper::start();
    let mut node = Node::prepared(Target::Ours, &[]);
    let dirs = [node.data(), node.data().with_file_name("more")];
    let log_dirs = dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(",");
    node.set("log.dirs", Some(&log_dirs));
    let old = Path::new(&node.config()).with_file_name("zookeeper.properties");
    let address = node.bootstrap();
    let properties = format!(
        "broker.id=1\nlisteners=PLAINTEXT://{address}\nlog.dirs={log_dirs}\nzookeeper.connect={}/kafka\n\
         offsets.topic.replication.factor=1\noffsets.topic.num.partitions=4\nlog.retention.ms=-1\n\
         group.initial.rebalance.delay.ms=0\n",
        server.address()
    );
    fs::write(&old, properties).expect("the properties can be written");

    let broker = ZooKeeperBroker::start(&old);
    let mut tools = Tools::start();
    fill(&address);
    configure(&address, &mut tools);
    let mut wire = Wire::connect(&address).expect("the broker listens");
    assert_eq!(wire.create_topic("read", 1).expect("an answer"), ErrorCode::NONE);
    let values: Vec<String> = (0..100).map(|n| format!("record {n}")).collect();
    assert_eq!(wire.produce("read", 0, batch(&values)).expect("an answer"), (ErrorCode::NONE, 0));
    assert_eq!(consume(&address, &mut tools, 30, &["--from-beginning"]), values[..30]);
    let refused = migrate(&[], &server, &node.config(), &["--standalone"]);
    assert!(!refused.status.success(), "the broker runs");
    broker.stop();

    survive_kills(&server, &node, &dirs);
    must_migrate(&server, &node.config(), &["--undo"]);
    let broker = ZooKeeperBroker::start(&old);
    assert_eq!(consume(&address, &mut tools, 30, &[]), values[30..60]);
    let before = View::of(&address, &mut tools);
    broker.stop();

    must_migrate(&server, &node.config(), &["--standalone"]);
    drop(server);
    node.start();
    let after = View::of(&address, &mut tools);
    assert_eq!(after.topics, before.topics);
    assert_eq!(after.offsets, before.offsets);
    assert_eq!(after.configs, before.configs);
    assert!(after == before, "the records are others");
    assert_eq!(consume(&address, &mut tools, 40, &[]), values[60..]);
    node.stop();
}

/// Three nodes of minikafka that are brokers in ZooKeeper mode first, and then a quorum.
#[test]
fn three_brokers_migrate_to_a_kraft_quorum() {
    let server = ZooKeeper::start();
    let extra = [("offsets.topic.replication.factor", "3")];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Quorum::Static, &extra);
    let configs: Vec<String> = cluster.nodes.iter().map(Node::config).collect();
    let kraft: Vec<String> =
        configs.iter().map(|config| fs::read_to_string(config).expect("the properties")).collect();
    for node in &cluster.nodes {
        let listener = format!("PLAINTEXT://{}", node.bootstrap());
        for key in ["process.roles", "controller.quorum.voters", "controller.listener.names"] {
            node.set(key, None);
        }
        node.set("listeners", Some(&listener));
        node.set("advertised.listeners", Some(&listener));
        node.set("zookeeper.connect", Some(&format!("{}/kafka", server.address())));
    }
    for node in &mut cluster.nodes {
        let from = node.spawn();
        let ready = |line: &str| line.contains("Bootstrap address").then_some(());
        node.output().wait(from, WAIT_TIMEOUT, ready).expect("the broker starts");
    }
    cluster.create_assigned(1, "t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    for n in 0..30 {
        assert_eq!(cluster.produce("t", n % 3, &n.to_string()), i64::from(n / 3));
    }
    cluster.nodes.iter_mut().for_each(Node::stop);

    configs.iter().zip(&kraft).for_each(|(config, text)| fs::write(config, text).expect("the properties"));
    configs.iter().for_each(|config| must_migrate(&server, config, &[]));
    let snapshots: Vec<Vec<u8>> = cluster.nodes.iter().map(|node| snapshot(&node.data())).collect();
    assert!(snapshots.iter().all(|bytes| *bytes == snapshots[0]), "all controllers begin with the same");
    let started: Vec<usize> = cluster.nodes[..2].iter_mut().map(Node::spawn).collect();
    cluster.nodes.iter().zip(started).for_each(|(node, from)| node.wait_ready(from));
    let refused = migrate(&[], &server, &configs[2], &["--undo"]);
    let text = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && text.contains("started in KRaft mode"), "{text}");
    drop(server);
    cluster.start_all();
    for n in 30..60 {
        assert_eq!(cluster.produce("t", n % 3, &n.to_string()), i64::from(n / 3));
    }
    for partition in 0..3 {
        cluster.wait_partition(1, "t", partition, |view| view.isr.len() == 3);
        cluster.wait_identical(&[1, 2, 3], "t", partition);
    }
    cluster.nodes.iter_mut().for_each(Node::stop);
}

#[test]
fn a_segment_size_below_the_kraft_minimum_is_raised_and_reported() {
    let server = ZooKeeper::start();
    let mut node = Node::prepared(Target::Ours, &[]);
    let mut znodes = server.znodes("");
    for folder in ["", "/cluster", "/brokers", "/brokers/ids", "/brokers/topics", "/config", "/config/topics"]
    {
        znodes.create(&format!("/kafka{folder}"), "");
    }
    znodes.create("/kafka/cluster/id", &format!(r#"{{"version":"1","id":"{CLUSTER_ID}"}}"#));
    znodes.create("/kafka/brokers/topics/t", r#"{"version":1,"partitions":{"0":[2]}}"#);
    znodes.create("/kafka/config/topics/t", r#"{"version":1,"config":{"segment.bytes":"10000"}}"#);
    let ended = migrate(&[], &server, &node.config(), &["--standalone"]);
    let said = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    assert!(said.contains("segment.bytes of topic t is raised from 10000 to 1048576"), "{said}");
    assert!(said.contains("timestamps in the future are still accepted"), "{said}");
    node.start();
    let mut wire = Wire::connect(&node.bootstrap()).expect("the broker listens");
    assert_eq!(set_config(&mut wire, "t", "retention.ms", "5000"), ErrorCode::NONE);
}

/// The only file of the metadata log before the first start.
fn snapshot(data: &Path) -> Vec<u8> {
    let mut files = fs::read_dir(data.join("__cluster_metadata-0")).expect("a metadata log").flatten();
    let file = files.next().expect("a snapshot");
    assert!(files.next().is_none());
    fs::read(file.path()).expect("the snapshot can be read")
}
