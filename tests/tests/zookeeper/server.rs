//! Programs that need ZooKeeper run on `minikafka zookeeper`: Apache Kafka 3.9 and kazoo.

use std::fs;
use std::process::Command;

use minikafka_tests::clients::behaviour::{ClientTest, Traits};
use minikafka_tests::clients::program::Program;
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::java;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::setup;
use minikafka_tests::zookeeper::ZooKeeper;
use minikafka_tests::zookeeper::broker::{KAFKA, ZooKeeperBroker};
use tempfile::TempDir;

#[test]
#[ignore = "needs Python"]
fn kazoo_and_its_recipes_work_with_the_built_in_server() {
    let server = ZooKeeper::start();
    let ended = Command::new(setup::fetched("python/bin/python"))
        .arg(setup::client("python/zookeeper.py"))
        .arg(server.address())
        .output()
        .expect("python runs");
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn apache_kafka_keeps_its_session_and_records_when_the_built_in_zookeeper_restarts() {
    let dir = TempDir::new().expect("a directory");
    let mut server = ZooKeeper::start();
    let (port, config) = (free_port(), dir.path().join("server.properties"));
    let properties = format!(
        "broker.id=0\nlisteners=PLAINTEXT://127.0.0.1:{port}\nlog.dirs={}\nzookeeper.connect={}/kafka\n\
         offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\nlog.retention.ms=-1\n",
        dir.path().join("data").display(),
        server.address()
    );
    fs::write(&config, properties).expect("the properties can be written");
    let broker = ZooKeeperBroker::start(&config);
    let words = java(KAFKA);
    let mut client = Command::new(&words[0]);
    client.args(&words[1..]).arg("Client");
    let program = Program::start(client, &format!("127.0.0.1:{port}"));
    let traits = Traits { codecs: &["none"], groups: false, ..Traits::ALL };
    let mut test = ClientTest::new("java-3.9", traits, program);
    test.before_restart().unwrap();
    // The broker keeps its session, and its ephemeral nodes are still there.
    let from = broker.output.len();
    server.kill_and_start();
    broker.wait(from, "Session establishment complete");
    assert!(!broker.output.text(from).contains("Session expired"), "{}", broker.output.text(from));
    broker.stop();
    let broker = ZooKeeperBroker::start(&config);
    test.after_restart().unwrap();
    broker.stop();
}

#[test]
fn tools_ignore_spaces_in_the_list_of_servers() {
    let server = ZooKeeper::start();
    let list = format!("127.0.0.1:{}, {} ", free_port(), server.address());
    let text = run_ours("zookeeper-shell", &[&list, "ls", "/"], "").text;
    assert!(text.contains("[zookeeper]"), "{text}");
}
