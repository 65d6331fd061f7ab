//! Opens directories that Apache Kafka wrote. minikafka must show the same data as Apache Kafka, also after a kill.
//!
//! The test `clients` does the reverse at its end: Apache Kafka opens a directory of minikafka, and its dump tool reads
//! every file. That directory has the records of all clients.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use minikafka_tests::clients::behaviour::{ClientTest, Traits};
use minikafka_tests::clients::program::Program;
use minikafka_tests::kafka_tools::Tools;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::verify::observe;
use minikafka_tests::wire::Wire;
use minikafka_tests::{clients, setup};
use protocol::messages::{ApiVersionsRequest, DescribeUserScramCredentialsRequest};

/// Unpacks a directory of Apache Kafka. Returns a node that uses it.
fn recorded(target: Target, name: &str, dir: &Path) -> Node {
    let archive = setup::root().join("tests/testdata").join(format!("{name}.tar.gz"));
    let status = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(dir).status().expect("tar runs");
    assert!(status.success());
    // A static quorum with small indexes wrote these directories, and their records have old timestamps.
    let node = Node::at(target, dir, &[]);
    node.set("controller.quorum.bootstrap.servers", None);
    node.set("controller.quorum.voters", Some(&format!("1@127.0.0.1:{}", node.controller_port())));
    node.set("log.index.size.max.bytes", Some("4096"));
    // Nothing may change in the background, because both programs must see the same data.
    node.set("log.cleaner.enable", Some("false"));
    node.set("producer.id.expiration.ms", Some("2147483647"));
    node.set("transaction.abort.timed.out.transaction.cleanup.interval.ms", Some("2147483647"));
    node
}

/// The groups without members in the output of `kafka-consumer-groups`, including those of KIP-848.
fn described_groups(tools: &mut Tools, node: &Node) -> Vec<String> {
    let class = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
    let server = node.bootstrap();
    let mut lines = Vec::new();
    for what in ["--offsets", "--members", "--state"] {
        let words = ["--bootstrap-server", &server, "--describe", "--all-groups", what];
        let text = tools.must(class, &words, "").replace(&server, "server");
        let name = |line: &'_ str| {
            let rest = line.strip_prefix("Consumer group '")?;
            Some(rest.strip_suffix("' has no active members.")?.to_owned())
        };
        let empty: Vec<String> = text.lines().filter_map(name).collect();
        let of_empty = |line: &&str| empty.iter().any(|group| line.split_whitespace().any(|w| w == *group));
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        lines.extend(text.lines().filter(|line| name(line).is_some()).map(words));
        lines.extend(text.lines().filter(of_empty).map(words));
    }
    lines
}

fn same_view(name: &str) {
    let (theirs, ours) = (TempDir::new().expect("a directory"), TempDir::new().expect("a directory"));
    let mut tools = Tools::start();
    let mut apache = recorded(Target::Apache, name, theirs.path()).started();
    let expected = observe::everything(&mut tools, &apache.bootstrap());
    let groups = described_groups(&mut tools, &apache);
    apache.stop();
    let mut node = recorded(Target::from_env(), name, ours.path()).started();
    let found = observe::everything(&mut tools, &node.bootstrap());
    assert_eq!(observe::difference(&expected, &found), None, "Apache Kafka and we");
    // Apache Kafka still waits for a member that minikafka does not know, because minikafka does
    // not accept its heartbeats.
    let here = described_groups(&mut tools, &node);
    let missing: Vec<&String> = groups.iter().filter(|line| !here.contains(line)).collect();
    assert!(missing.is_empty(), "{missing:?} of the groups of either protocol are not in {here:?}");
    node.restart();
    let found = observe::everything(&mut tools, &node.bootstrap());
    assert_eq!(observe::difference(&expected, &found), None, "Apache Kafka and we after a restart");
    node.stop();
    let ours = node.data();
    assert!(!tools.dump_directory(&ours).is_empty());
}

#[test]
#[ignore = "needs Java"]
fn minikafka_serves_the_same_data_as_apache_kafka_from_a_cleanly_stopped_directory() {
    same_view("4.1.2-kraft-clean");
}

#[test]
#[ignore = "needs Java"]
fn minikafka_serves_the_same_data_as_apache_kafka_from_a_killed_brokers_directory() {
    same_view("4.1.2-kraft-killed");
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn a_data_directory_can_be_used_by_kafka_4_1_then_minikafka_then_kafka_again() {
    goes_on_in_ours(minikafka_tests::setup::KAFKA);
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn a_data_directory_can_be_used_by_kafka_4_4_then_minikafka_then_kafka_again() {
    goes_on_in_ours(minikafka_tests::setup::NEW_KAFKA);
}

fn goes_on_in_ours(version: &'static str) {
    let java = clients::CLIENTS.iter().find(|c| c.name == "java").expect("the Java client");
    let mut node = Node::as_recorded(Target::Apache, version, &[]);
    let mut session =
        ClientTest::new("java", Traits::ALL, Program::start((java.command)(), &node.bootstrap()));
    session.before_restart().expect("a step of the client");
    session.leave_first_member().expect("a step of the client");
    let mut tools = Tools::start();
    let expected = observe::everything(&mut tools, &node.bootstrap());
    node.switch(Target::from_env());
    let found = observe::everything(&mut tools, &node.bootstrap());
    assert_eq!(observe::difference(&expected, &found), None, "Apache Kafka and we");
    session.go_on(Program::start((java.command)(), &node.bootstrap())).expect("a step of the client");
    node.switch(Target::Apache);
    session.go_on(Program::start((java.command)(), &node.bootstrap())).expect("a step of the client");
}

/// Pairs of a name and a number.
type Numbers<N> = Vec<(String, N)>;

/// The feature levels of a node, and its SCRAM users with their iterations.
fn levels_and_users(node: &Node) -> (Numbers<i16>, Numbers<i32>) {
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    let request = ApiVersionsRequest::default()
        .with_client_software_name("tests".into())
        .with_client_software_version("1".into());
    let versions = wire.call(3, &request).expect("an answer to ApiVersions");
    let levels = versions.finalized_features.iter().map(|f| (f.name.to_string(), f.max_version_level));
    let mut levels: Vec<_> = levels.collect();
    levels.sort();
    let users = wire.call(0, &DescribeUserScramCredentialsRequest::default().with_users(None));
    let users = users.expect("an answer to DescribeUserScramCredentials").results;
    let users = users.iter().map(|user| (user.user.to_string(), user.credential_infos[0].iterations));
    (levels, users.collect())
}

/// Since 4.4, `kafka-storage format` writes no `bootstrap.checkpoint` (KIP-1170).
#[test]
#[ignore = "needs Apache Kafka as a node"]
fn a_directory_formatted_by_kafka_4_4_keeps_its_features_and_scram_users() {
    let dirs = [(); 3].map(|()| TempDir::new().expect("a directory"));
    let name = "format-4.4.0-release-4.1-scram";
    let apache = recorded(Target::Apache, name, dirs[0].path()).started();
    let (levels, users) = levels_and_users(&apache);
    assert!(levels.contains(&("transaction.version".to_owned(), 1)), "{levels:?}");
    assert_eq!(users, [("ann".to_owned(), 4096)]);
    let mut node = recorded(Target::from_env(), name, dirs[1].path()).started();
    assert_eq!(levels_and_users(&node), (levels.clone(), users.clone()));
    node.restart();
    assert_eq!(levels_and_users(&node), (levels, users));

    let node = recorded(Target::from_env(), "format-4.4.0-static", dirs[2].path()).started();
    assert!(levels_and_users(&node).0.contains(&("metadata.version".to_owned(), 33)));
}
