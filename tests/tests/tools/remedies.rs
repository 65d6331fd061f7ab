//! Where a cluster cannot work as it is set up, a message names the cause and the remedy.

use std::process::{Command, Stdio};
use std::time::Duration;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::name;
use protocol::messages::DeleteRecordsRequest;
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

fn logs(node: &Node, parts: &[&str]) -> Result<(), String> {
    let has_all = |line: &str| parts.iter().all(|part| line.contains(part)).then_some(());
    node.output().wait(0, Duration::from_secs(30), has_all).map(drop)
}

#[test]
fn unformatted_directory_error_suggests_storage_format() {
    let mut node = Node::prepared(Target::Ours, &[]);
    node.spawn();
    logs(&node, &[&node.data().display().to_string(), "minikafka storage format"]).unwrap();
}

#[test]
fn warning_names_the_replication_factor_that_blocks_an_internal_topic() {
    let node = Node::fresh(Target::Ours, &[("offsets.topic.replication.factor", "3")]);
    let mut consumer = Command::new(setup::minikafka());
    consumer.args(["kafka-console-consumer", "--topic", "t", "--bootstrap-server", &node.bootstrap()]);
    let mut consumer = consumer.stderr(Stdio::null()).spawn().expect("the tool starts");
    let logged = logs(&node, &["WARN", "offsets.topic.replication.factor=3", "Start 3 brokers"]);
    consumer.kill().and_then(|()| consumer.wait()).expect("the tool ends");
    logged.unwrap();
}

#[test]
fn node_without_a_quorum_logs_the_missing_voters() {
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    cluster.format_node(1);
    cluster.node_mut(1).spawn();
    let second = format!("2@127.0.0.1:{}", cluster.node(2).controller_port());
    logs(cluster.node(1), &["2 of its 3 voters must run", &second]).unwrap();
}

#[test]
fn share_consumer_error_explains_how_to_enable_share_groups() {
    let node = Node::as_recorded(Target::Ours, minikafka_tests::setup::KAFKA, &[]);
    let at = node.bootstrap();
    let ran = run_ours(
        "kafka-console-share-consumer",
        &["--bootstrap-server", &at, "--topic", "t", "--timeout-ms", "20000"],
        "",
    );
    assert!(ran.text.contains("upgrade --feature share.version=1"), "{ran:?}");
    logs(&node, &["WARN", "upgrade --feature share.version=1"]).unwrap();
}

#[test]
fn anonymous_nodes_that_are_refused_are_told_to_authenticate() {
    let keys = [("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")];
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Controller, Role::Broker], Mode::KRAFT, &keys);
    cluster.format();
    for id in [1, 2] {
        cluster.node_mut(id).spawn();
    }
    for id in [1, 2] {
        logs(cluster.node(id), &["make the nodes authenticate"]).unwrap();
    }
}

#[test]
fn a_follower_needs_no_describe_permission_to_find_the_log_start() {
    let keys = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], Mode::KRAFT, &keys);
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    cluster.node_mut(2).stop();
    cluster.produce("t", 0, "missed");

    // A follower that is below the leader's log start needs ListOffsets, which requires Describe of a consumer.
    let partitions = vec![DeleteRecordsPartition::default().with_offset(1)];
    let topic = DeleteRecordsTopic::default().with_name(name("t")).with_partitions(partitions);
    let mut leader = cluster.wire(1);
    leader.call(2, &DeleteRecordsRequest::default().with_topics(vec![topic])).unwrap();
    wait_for("the record is deleted", || leader.log_start("t", 0).ok() == Some(1));
    let at = cluster.node(1).bootstrap();
    let deny = ["--bootstrap-server", &at, "--add", "--deny-principal", "User:ANONYMOUS", "--topic", "t"];
    let ran = run_ours("kafka-acls", &deny, "");
    assert_eq!(ran.code, 0, "{ran:?}");
    wait_for("the ACL applies", || leader.log_start("t", 0).is_err());

    cluster.node_mut(2).start();
    logs(cluster.node(2), &["t-0", "out of the leader's range 1 to 1"]).unwrap();
}
