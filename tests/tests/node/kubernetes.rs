//! The features that the Helm chart relies on, tested without Kubernetes.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::Path;
use std::process::Command;

use client::Client;
use minikafka_tests::certificates::{Authority, shown};
use minikafka_tests::cluster::{Cluster, Mode, Quorum, Role};
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::scrape::get;
use minikafka_tests::wait::{until_ok, wait_for};
use minikafka_tests::wire::{Wire, batch, produce_request};
use minikafka_tests::{in_both_modes, setup};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{FetchRequest, MetadataRequest};

in_both_modes!(
    the_caught_up_probe_passes_only_when_the_broker_is_back_in_the_isr,
    leader_hints_use_the_listener_that_the_client_connected_to
);

/// Returns the command's output, as an error if it fails.
fn run(dir: &Path, line: &str) -> Result<String, String> {
    let output = Command::new(setup::minikafka()).args(line.split(' ')).current_dir(dir).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

fn wait_for_status(address: &str, path: &str, status: u16) {
    until_ok(&format!("{path} returns {status}"), || match get(address, path) {
        Ok(response) if response.status == status => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

fn the_caught_up_probe_passes_only_when_the_broker_is_back_in_the_isr(mode: Mode) {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], mode, &[]);
    let configs = format!("kafka-configs --bootstrap-server {} --alter", cluster.node(1).bootstrap());
    let alter = |change: &str| run(Path::new("."), &format!("{configs} {change}")).unwrap();
    cluster.create_assigned(1, "t", &[&[1, 2]]);
    cluster.node_mut(2).stop();
    alter("--topic t --add-config leader.replication.throttled.replicas=*");
    alter("--broker 1 --add-config leader.replication.throttled.rate=1");
    for _ in 0..6 {
        cluster.produce("t", 0, &"x".repeat(600_000));
    }
    let address = format!("127.0.0.1:{}", free_port());
    cluster.node(2).set("metrics.listener", Some(&format!("http://{address}")));
    cluster.node_mut(2).start();
    wait_for_status(&address, "/health/ready", 200);
    let behind = get(&address, "/health/ready?caught-up").unwrap();
    assert!(behind.status == 503 && behind.body.contains("not in sync yet: 1"), "{behind:?}");

    alter("--topic t --delete-config leader.replication.throttled.replicas");
    wait_for_status(&address, "/health/ready?caught-up", 200);
    assert_eq!(cluster.log_bytes(2, "t", 0).len(), cluster.log_bytes(1, "t", 0).len());
}

#[test]
fn the_peers_probe_fails_on_a_node_that_would_reject_the_other_nodes() {
    for role in [Role::Combined, Role::Controller] {
        let mut cluster = Cluster::start(Target::Ours, &[role; 3], Mode::KRAFT, &[]);
        let (node, address) = (cluster.node_mut(3), format!("127.0.0.1:{}", free_port()));
        node.set("metrics.listener", Some(&format!("http://{address}")));
        node.set("authorizer.class.name", Some("org.apache.kafka.metadata.authorizer.StandardAuthorizer"));
        node.set("super.users", Some("User:somebody"));
        node.restart();

        wait_for_status(&address, "/health/ready?caught-up", 200);
        wait_for("the node notices", || {
            let response = get(&address, "/health/ready?caught-up&peers").unwrap();
            assert_eq!(response.status, 503, "{response:?}");
            response.body.contains("its own controller listener") && response.body.contains("ClusterAction")
        });

        node.set("super.users", Some("User:ANONYMOUS"));
        node.restart();
        wait_for_status(&address, "/health/ready?caught-up&peers", 200);
    }
}

fn leader_hints_use_the_listener_that_the_client_connected_to(mode: Mode) {
    let protocols =
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OUT:PLAINTEXT");
    let roles = [Role::Combined, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::from_env(); 2], &roles, mode, &[protocols]);
    let ports = [free_port(), free_port()];
    for (node, port) in [cluster.node(1), cluster.node(2)].into_iter().zip(ports) {
        let properties = fs::read_to_string(node.config()).unwrap();
        fs::write(
            node.config(),
            properties.replace("listeners=", &format!("listeners=OUT://127.0.0.1:{port},")),
        )
        .unwrap();
    }
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[2]]);
    cluster.wait_partition(1, "t", 0, |_| true);
    let mut wire = Wire::connect(&format!("127.0.0.1:{}", ports[0])).unwrap();
    let produced = wire.call(10, &produce_request("t", 0, batch(&["x"]))).unwrap();
    let topic = FetchTopic::default().with_topic_id(wire.all_topics().unwrap()["t"]);
    let topic = topic.with_partitions(vec![FetchPartition::default()]);
    let fetched = wire.call(16, &FetchRequest::default().with_topics(vec![topic])).unwrap();
    assert_eq!([produced.node_endpoints[0].port, fetched.node_endpoints[0].port], [i32::from(ports[1]); 2]);
}

#[test]
fn metadata_still_lists_one_broker_when_all_brokers_are_fenced() {
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Controller, Role::Broker], Quorum::Static, &[]);
    // The session expires between two heartbeats.
    for (id, interval, timeout) in [(1, "100", "1000"), (2, "4000", "9000")] {
        cluster.node(id).set("broker.heartbeat.interval.ms", Some(interval));
        cluster.node(id).set("broker.session.timeout.ms", Some(timeout));
    }
    cluster.format();
    cluster.start_all();
    let mut wire = cluster.wire(2);
    wait_for("the broker is fenced", || {
        let response = wire.call(12, &MetadataRequest::default()).unwrap();
        assert_eq!(response.brokers.len(), 1);
        // Only an unfenced broker is named as the controller.
        response.controller_id.0 == -1
    });
}

async fn is_trusted(port: u16, authority: &Authority) -> bool {
    let truststore = shown(&authority.certificate());
    let settings = [
        ("security.protocol", "SSL"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &truststore),
    ];
    let builder = Client::builder().bootstrap_servers(format!("localhost:{port}"));
    let builder = settings.iter().try_fold(builder, |builder, (key, value)| builder.set(key, value));
    builder.unwrap().build().unwrap().admin().list_topics().await.is_ok()
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn a_renewed_certificate_is_loaded_and_survives_a_configuration_change() {
    let (old, new, port) = (Authority::new(), Authority::new(), free_port());
    let (mounted, renewed) = (old.issue("broker"), new.issue("broker"));
    let truststore = mounted.key.with_file_name("trusted.pem");
    fs::copy(old.certificate(), &truststore).unwrap();
    let placeholder = |path: &Path| format!("${{dir:/:{}}}", path.display());
    let node = Node::prepared(Target::Ours, &[]);
    let advertised = format!("PLAINTEXT://{},SSL://localhost:{port}", node.bootstrap());
    for (key, value) in [
        ("advertised.listeners", advertised.as_str()),
        ("listeners", &format!("{advertised},CONTROLLER://127.0.0.1:{}", node.controller_port())),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL,SSL:SSL"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &shown(&truststore)),
        ("config.providers", "dir"),
        ("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider"),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", &placeholder(&mounted.key)),
        ("ssl.keystore.certificate.chain", &placeholder(&mounted.certificate)),
        ("certificate.reload.interval.ms", "50"),
    ] {
        node.set(key, Some(value));
    }
    node.format();
    let node = node.started();
    let logged = |from, text: &str| {
        node.output().wait(from, WAIT_TIMEOUT, |line| line.contains(text).then_some(())).expect(text);
    };

    // The other nodes would refuse a certificate of the new CA, so it is trusted first.
    let authorities = [&old, &new].map(|authority| fs::read(authority.certificate()).unwrap());
    fs::write(&truststore, authorities.concat()).unwrap();
    logged(0, "SSL: reloaded the keystore");

    let from = node.output().len();
    fs::copy(&renewed.key, &mounted.key).unwrap();
    logged(from, "old certificate stays in use");
    assert!(is_trusted(port, &old).await);

    let from = node.output().len();
    fs::copy(&renewed.certificate, &mounted.certificate).unwrap();
    logged(from, "SSL: reloaded the keystore");
    assert!(is_trusted(port, &new).await);

    let (from, change) = (node.output().len(), "--alter --broker 1 --add-config max.connections=500");
    run(Path::new("."), &format!("kafka-configs --bootstrap-server {} {change}", node.bootstrap())).unwrap();
    logged(from, "SSL: reloaded the keystore");
    assert!(is_trusted(port, &new).await && !is_trusted(port, &old).await);
}

/// The test also checks that a broker that still has replicas is detected.
#[test]
fn kubernetes_jobs_provision_topics_and_users() {
    let acls = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let (node, dir) = (Node::fresh(Target::Ours, &acls), tempfile::tempdir().unwrap());
    let (dir, bootstrap) = (dir.path(), node.bootstrap());
    let write = |name: &str, text: &str| fs::write(dir.join(name), text).unwrap();
    let provision = || run(dir, "container provision client --brokers 1 --topics topics --users users");
    let describe =
        |tool: &str| run(dir, &format!("{tool} --bootstrap-server {bootstrap} --describe")).unwrap();
    write("client", &format!("bootstrap.servers={bootstrap}"));
    write("topics", r#"[{"name": "orders", "partitions": 2, "config": {"retention.ms": "7"}}]"#);
    fs::create_dir_all(dir.join("users/..data")).unwrap();
    assert!(provision().unwrap_err().contains("has no users"));
    write("users/alice", "secret\n");
    assert!(provision().unwrap_err().contains("line break"));
    write("users/alice", "secret");
    provision().unwrap();
    let topic = describe("kafka-topics");
    assert!(topic.contains("PartitionCount: 2") && topic.contains("retention.ms=7"), "{topic}");

    fs::rename(dir.join("users/alice"), dir.join("users/bob")).unwrap();
    assert_eq!(provision().unwrap(), "Set the password of user bob.\nDeleted user alice.\n");
    let users = describe("kafka-configs --entity-type users");
    assert!(users.contains("bob") && !users.contains("alice"), "{users}");
    write("topics", r#"[{"name": "wide", "replicas": 2}]"#);
    assert!(provision().unwrap_err().contains("Cannot create topic wide"));

    let hide = "--add --allow-principal User:bob --topic orders";
    run(dir, &format!("kafka-acls --bootstrap-server {bootstrap} {hide}")).unwrap();
    assert_eq!(describe("kafka-topics"), "");
    run(dir, "container check-drained client --brokers 2").unwrap();
    assert!(
        run(dir, "container check-drained client --brokers 1").unwrap_err().contains("replicas of orders")
    );
}
