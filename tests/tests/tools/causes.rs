//! When a tool cannot reach what it needs, its message names the cause.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::kafka_tools::{Ran, run_ours};
use minikafka_tests::node::{Node, Target};
use minikafka_tests::setup;
use minikafka_tests::zookeeper::{Ensemble, ZooKeeper};

/// Starts a server that sends this response to any request, and returns its address.
fn server(response: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound").to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 1024]).and_then(|_| stream.write_all(response.as_bytes()));
        }
    });
    address
}

/// The first line that a console consumer prints to standard error.
fn first_warning(address: &str, options: &[&str]) -> String {
    let mut command = Command::new(setup::minikafka());
    command.args([
        "kafka-console-consumer",
        "--topic",
        "t",
        "--timeout-ms",
        "30000",
        "--bootstrap-server",
        address,
    ]);
    let mut tool = command.args(options).stderr(Stdio::piped()).spawn().expect("the tool starts");
    let line = BufReader::new(tool.stderr.take().expect("it is piped")).lines().next();
    tool.kill().and_then(|()| tool.wait()).expect("the tool ends");
    line.and_then(Result::ok).unwrap_or_default()
}

#[test]
fn connection_warning_identifies_the_kind_of_server() {
    let zookeeper = ZooKeeper::start_at("127.0.0.1", Ensemble::BuiltIn);
    let node = Node::fresh(Target::Ours, &[("advertised.listeners", &format!("PLAINTEXT://{}", server("")))]);
    let cases = [
        (server("HTTP/1.1 400 Bad Request\r\n\r\n"), "an HTTP server"),
        (server("-ERR unknown command\r\n"), "another kind of server"),
        (server(""), "Check the address"),
        (zookeeper.address(), "a ZooKeeper server"),
        (node.bootstrap(), "advertised.listeners"),
    ];
    std::thread::scope(|scope| {
        for (address, cause) in cases {
            scope.spawn(move || {
                let warning = first_warning(&address, &[]);
                assert!(warning.contains(cause), "{cause}: {warning}");
            });
        }
    });
}

/// The address is a controller's listener, there is no active controller, or the connection is refused.
#[test]
fn a_tool_error_explains_why_the_cluster_could_not_be_reached() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Controller, Role::Broker], Mode::KRAFT, &[]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "default.api.timeout.ms=3000").unwrap();
    let create = |at: &str| {
        let line =
            format!("--create --topic t --bootstrap-server {at} --command-config {}", file.path().display());
        run_ours("kafka-topics", &line.split(' ').collect::<Vec<_>>(), "").text
    };
    let controller = format!("127.0.0.1:{}", cluster.node(1).controller_port());
    let text = create(&controller);
    assert!(text.contains("is a controller's listener"), "{text}");
    cluster.node_mut(1).kill();
    let text = create(&cluster.node(2).bootstrap());
    assert!(text.contains("CreateTopics, which needs the active controller"), "{text}");
    let text = create(&controller);
    assert!(text.contains(&format!(": timed out after 3000 ms: {controller}: Connection refused")), "{text}");
}

#[test]
fn a_consumer_says_that_its_partition_is_missing_or_offline() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], Mode::KRAFT, &[]);
    cluster.create_assigned(1, "t", &[&[2]]);
    cluster.node_mut(2).stop();
    cluster.wait_partition(1, "t", 0, |partition| partition.leader.is_none());
    for (partition, cause) in [("0", "t-0 has no leader"), ("7", "t-7 does not exist")] {
        let warning = first_warning(&cluster.node(1).bootstrap(), &["--partition", partition]);
        assert!(warning.contains(cause), "{warning}");
    }
}

#[test]
fn tools_are_listed_and_described_by_the_built_in_help() {
    let help = run_ours("--help", &[], "").text;
    for (tool, option) in
        [("kafka-topics", "--partitions"), ("zookeeper-shell", "deleteall"), ("kafka-storage", "format")]
    {
        let usage = run_ours("help", &[tool], "");
        assert!(help.contains(tool) && usage.code == 0 && usage.text.contains(option), "{tool}: {usage:?}");
    }
}

#[test]
fn dev_suggests_the_port_option_when_the_port_is_taken() {
    let address = server("");
    let (host, port) = address.split_once(':').unwrap();
    let ran = run_ours("dev", &["--host", host, "--port", port], "");
    assert!(ran.code == 1 && ran.text.contains("--port"), "{ran:?}");
}

fn produce(node: &Node, topic: &str, options: &[&str]) -> Ran {
    let address = node.bootstrap();
    let arguments = [&["--bootstrap-server", &address, "--topic", topic], options].concat();
    run_ours("kafka-console-producer", &arguments, "a\n")
}

#[test]
fn a_producer_says_at_once_that_its_topic_cannot_be_created() {
    let node = Node::fresh(Target::Ours, &[("auto.create.topics.enable", "false")]);
    let ran = produce(&node, "a b", &[]);
    assert!(ran.code == 1 && ran.text.contains("Invalid topics") && !ran.text.contains("60000"), "{ran:?}");

    // Another container may be about to create it.
    let ran = produce(&node, "t", &["--max-block-ms", "5000"]);
    assert!(
        ran.code == 1 && ran.text.contains("not been created: auto.create.topics.enable is false"),
        "{ran:?}"
    );
}

#[test]
fn a_producer_says_that_its_topic_needs_more_brokers() {
    let node = Node::fresh(Target::Ours, &[("default.replication.factor", "3")]);
    let ran = produce(&node, "t", &["--max-block-ms", "5000"]);
    assert!(ran.code == 1 && ran.text.contains("replication factor of 3"), "{ran:?}");
}
