//! What is closed although the user has not asked for it.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use minikafka_tests::cluster::{Cluster, Mode, Role, create_topic};
use minikafka_tests::faults::network::Network;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::Wire;
use protocol::ErrorCode;
use protocol::messages::DescribeQuorumRequest;

/// A server, which is killed when this is dropped.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn command(dir: &Path, line: &str) -> Command {
    let mut command = dying_with_the_test(setup::minikafka());
    command.args(line.split_whitespace()).current_dir(dir).env("TMPDIR", dir).stdin(Stdio::null());
    command
}

/// Starts a server, and waits until both loopback addresses accept connections at its port.
fn serve(dir: &Path, line: &str, port: u16) -> Server {
    let server = Server(command(dir, line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    wait_for(line, || ["127.0.0.1", "::1"].iter().all(|host| TcpStream::connect((*host, port)).is_ok()));
    server
}

/// The ports of node 1 that another machine can connect to.
fn open_ports(network: &Network) -> Vec<u16> {
    let host = Network::address(1);
    network.enter();
    let ports = (1..=u16::MAX).filter(|port| TcpStream::connect((&*host, *port)).is_ok()).collect();
    network.enter_node(1);
    ports
}

#[test]
#[ignore = "needs root"]
fn no_server_responds_to_another_machine_unless_it_is_told_to() {
    let (Some(network), dir) = (Network::new(1), tempfile::tempdir().unwrap()) else { return };
    let dir = dir.path();
    network.enter_node(1);

    let without_files = [
        serve(dir, "dev", 9092),
        serve(dir, "zookeeper", 2181),
        serve(dir, "dashboard", 8080),
        serve(dir, "schema-registry --override kafkastore.bootstrap.servers=localhost:9092", 8081),
    ];
    assert_eq!(open_ports(&network), [0; 0]);
    drop(without_files);

    let files = [
        ("zoo.cfg", "clientPort=2181"),
        (
            "broker.properties",
            "zookeeper.connect=localhost:2181\nlog.dirs=records\noffsets.topic.replication.factor=1",
        ),
        ("registry.properties", "kafkastore.bootstrap.servers=localhost:9092"),
    ];
    files.iter().for_each(|(name, text)| fs::write(dir.join(name), text).unwrap());
    let without_addresses = [
        serve(dir, "zookeeper zoo.cfg", 2181),
        serve(dir, "start broker.properties", 9092),
        serve(dir, "schema-registry registry.properties", 8081),
        serve(dir, "dev --port 9093 --override advertised.listeners=PLAINTEXT://localhost:9093", 9093),
    ];
    assert_eq!(open_ports(&network), [0; 0]);
    drop(without_addresses);

    assert!(command(dir, "layout . --zookeeper").output().unwrap().status.success());
    let from_layout = [
        serve(dir, "zookeeper config/zookeeper.properties --override dataDir=znodes", 2181),
        serve(dir, "start config/server.properties --override log.dirs=logs", 9092),
    ];
    assert_eq!(open_ports(&network), [0; 0]);
    drop(from_layout);

    let _told = serve(dir, "dev --override advertised.listeners=PLAINTEXT://10.77.0.1:9092", 9092);
    assert_eq!(open_ports(&network), [9092]);
}

#[test]
fn dashboard_lends_its_login_to_other_machines_only_with_a_password() {
    let dir = tempfile::tempdir().unwrap();
    let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
                 sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"b\";";
    fs::write(dir.path().join("login"), login).unwrap();

    let line = "dashboard --host 0.0.0.0 --port 0 --command-config login";
    let output = command(dir.path(), line).output().unwrap();
    let log = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!output.status.success() && log.contains("--password-file"), "{log}");
}

#[test]
fn broker_denies_what_its_controller_would_allow_without_an_authorizer() {
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Controller, Role::Broker], Mode::KRAFT, &[]);
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    cluster.node(2).set("authorizer.class.name", Some(authorizer));
    cluster.format();
    cluster.start_all();

    let mut wire = cluster.wire(2);
    assert_eq!(create_topic(&mut wire, "t", 1, 1).unwrap(), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let quorum = wire.call(0, &DescribeQuorumRequest::default()).unwrap();
    assert_eq!(ErrorCode(quorum.error_code), ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
}

#[test]
fn other_users_have_no_rights_to_partitions_and_metadata() {
    let node = Node::fresh(Target::Ours, &[]);
    let mut wire = Wire::connect(&node.bootstrap()).unwrap();
    assert_eq!(create_topic(&mut wire, "t", 1, 1).unwrap(), ErrorCode::NONE);
    wait_for("the partition's directory", || node.data().join("t-0").exists());

    for name in ["t-0", "__cluster_metadata-0", "bootstrap.checkpoint"] {
        assert_eq!(fs::metadata(node.data().join(name)).unwrap().permissions().mode() & 0o007, 0, "{name}");
    }
}

#[test]
fn broker_does_not_use_a_zookeeper_that_ignores_its_login() {
    let mut cluster = Cluster::prepared(&[Target::Ours], &[Role::Combined], Mode::ZOOKEEPER, &[]);
    let login = r#"org.apache.zookeeper.server.auth.DigestLoginModule required username="a" password="b";"#;
    cluster.node(1).set("zookeeper.sasl.jaas.config", Some(login));
    cluster.node(1).set("zookeeper.connection.timeout.ms", Some("5000"));

    let (code, output) = cluster.node_mut(1).try_start().unwrap_err();
    assert!(code == Some(1) && output.contains("has ignored the SASL login of user a"), "{output}");
}
