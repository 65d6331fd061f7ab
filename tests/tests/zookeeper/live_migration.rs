//! The migration to KRaft without downtime, as `docs/operations.md` describes it. Apache Kafka 3.9 copies the metadata, and
//! minikafka runs before and after that. Meanwhile a Java client logs in with SCRAM, and copies records in transactions.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::time::Duration;

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::exactly_once::applications::JAVA;
use minikafka_tests::exactly_once::{Extent, Nodes, Run};
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{CLUSTER_ID, Node, Target};
use minikafka_tests::setup;
use minikafka_tests::wait::{wait_for, within};
use minikafka_tests::wire::Wire;
use protocol::ErrorCode;
use tempfile::TempDir;

const MIGRATION: &str = "zookeeper.metadata.migration.enable";
const AUTHORIZER: &str = "authorizer.class.name";
const ZOOKEEPER_AUTHORIZER: &str = "kafka.security.authorizer.AclAuthorizer";
const KRAFT_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const PROTOCOLS: &str = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,APPS:SASL_PLAINTEXT";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
/// The time for Kafka's controller to copy the metadata.
const COPY_TIMEOUT: Duration = Duration::from_secs(120);

fn tool(cluster: &Cluster, line: &str) -> String {
    let line = format!("{line} --bootstrap-server {}", cluster.node(1).bootstrap());
    let words = Vec::from_iter(line.split(' '));
    let ran = run_ours(words[0], &words[1..], "");
    assert_eq!(ran.code, 0, "{line}: {}", ran.text);
    ran.text
}

/// Three minikafka brokers in ZooKeeper mode with two log directories each, and the properties of their application.
fn start_brokers() -> (Cluster, Vec<(&'static str, String)>) {
    let extra = [
        ("offsets.topic.replication.factor", "3"),
        ("transaction.state.log.replication.factor", "3"),
        ("transaction.state.log.min.isr", "2"),
        ("min.insync.replicas", "2"),
        ("listener.security.protocol.map", PROTOCOLS),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        ("listener.name.apps.scram-sha-256.sasl.jaas.config", &format!("{SCRAM};")),
        (AUTHORIZER, ZOOKEEPER_AUTHORIZER),
        ("super.users", "User:ANONYMOUS"),
    ];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::ZOOKEEPER, &extra);
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    for (node, address) in cluster.nodes.iter().zip(&addresses) {
        node.set("listeners", Some(&format!("PLAINTEXT://{},APPS://{address}", node.bootstrap())));
        node.set("log.dirs", Some(&format!("{0},{0}2", node.data().display())));
    }

    // The controllers are formatted with the tests' usual cluster id.
    let mut znodes = cluster.znodes();
    znodes.create("", "");
    znodes.create("/cluster", "");
    znodes.create("/cluster/id", &format!(r#"{{"version":"1","id":"{CLUSTER_ID}"}}"#));
    cluster.start_all();

    tool(&cluster, "kafka-configs --alter --user app --add-config SCRAM-SHA-256=[password=secret]");
    let resources = "--topic source --topic target --group java --transactional-id java";
    tool(&cluster, &format!("kafka-acls --add --allow-principal User:app --operation All {resources}"));

    let properties = vec![
        ("bootstrap.servers", addresses.join(",")),
        ("security.protocol", "SASL_PLAINTEXT".to_owned()),
        ("sasl.mechanism", "SCRAM-SHA-256".to_owned()),
        ("sasl.jaas.config", format!("{SCRAM} username=\"app\" password=\"secret\";")),
    ];
    (cluster, properties)
}

/// Three controllers of Apache Kafka 3.9 that are ready to migrate, and their `controller.quorum.voters`.
fn start_controllers(dir: &TempDir, zookeeper: &str) -> (Vec<Node>, String) {
    let members = [11, 12, 13].map(|id| (id, free_port()));
    let voters = members.map(|(id, port)| format!("{id}@127.0.0.1:{port}")).join(",");
    let prepare = |(id, port): (i32, u16)| {
        let dir = dir.path().join(id.to_string());
        let text = format!(
            "process.roles=controller\nnode.id={id}\ncontroller.quorum.voters={voters}\nlog.dirs={}\n\
             listeners=CONTROLLER://127.0.0.1:{port}\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map={PROTOCOLS}\ninter.broker.listener.name=PLAINTEXT\n\
             {AUTHORIZER}={KRAFT_AUTHORIZER}\nsuper.users=User:ANONYMOUS\nzookeeper.connect={zookeeper}\n{MIGRATION}=true\n",
            dir.join("data").display()
        );
        let mut node = Node::member(Target::Apache, &dir, &text, port, port);
        node.set_apache_version(setup::KAFKA_WITH_ZOOKEEPER);
        node.format_as(&[]);
        node
    };

    let mut controllers = Vec::from(members.map(prepare));
    let started = Vec::from_iter(controllers.iter_mut().map(Node::spawn));
    controllers.iter().zip(started).for_each(|(node, from)| node.wait_ready(from));
    (controllers, voters)
}

/// Restarts a broker as Apache Kafka in migration mode.
fn to_migration_mode(broker: &mut Node, zookeeper: &str, voters: &str) {
    for (key, value) in [
        ("process.roles", None),
        ("zookeeper.connect", Some(zookeeper)),
        (MIGRATION, Some("true")),
        ("controller.quorum.voters", Some(voters)),
        ("controller.listener.names", Some("CONTROLLER")),
        (AUTHORIZER, Some(ZOOKEEPER_AUTHORIZER)),
    ] {
        broker.set(key, value);
    }
    broker.switch(Target::Apache);
}

/// Restarts a broker as minikafka in KRaft mode.
fn to_kraft_mode(broker: &mut Node) {
    for (key, value) in [
        ("process.roles", Some("broker")),
        ("zookeeper.connect", None),
        (MIGRATION, None),
        (AUTHORIZER, Some(KRAFT_AUTHORIZER)),
    ] {
        broker.set(key, value);
    }
    broker.switch(Target::Ours);
}

/// Waits until the metadata is copied. On a busy machine, the registration of one of Kafka's controllers can time out,
/// and Kafka never repeats it. Only a restart helps then.
fn wait_for_copy(cluster: &Cluster, controllers: &mut [Node]) {
    let mut znodes = cluster.znodes();
    let mut checked = vec![0; controllers.len()];
    within(COPY_TIMEOUT).until_ok("the metadata is copied", || {
        if znodes.json("/migration").is_some_and(|state| state["kraft_metadata_offset"].as_i64() >= Some(0)) {
            return Ok(());
        }
        for (node, from) in controllers.iter_mut().zip(&mut checked) {
            let timed_out = |line: &str| {
                line.contains("RegistrationResponseHandler: channel manager timed out").then_some(())
            };
            if node.output().wait(*from, Duration::from_millis(100), timed_out).is_ok() {
                *from = node.output().len();
                node.restart();
            }
        }
        Err(controllers[0].output().tail())
    });
}

fn create_topic(cluster: &Cluster, topic: &str) {
    let mut wire = Wire::connect(&cluster.node(1).bootstrap()).unwrap();
    wait_for("the topic is created", || {
        [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&wire.create_topic(topic, 1).unwrap())
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka as a node"]
async fn live_migration_keeps_transactions_offsets_acls_and_users() {
    let (mut cluster, properties) = start_brokers();
    let zookeeper = format!("{}/kafka", cluster.zookeeper().address());
    let (acls, mut znodes, dir) =
        (tool(&cluster, "kafka-acls --list"), cluster.znodes(), TempDir::new().unwrap());
    let mut run = Run::start_with(JAVA, Nodes::Three(cluster), Extent::SHORT, &properties).await;
    let writer = run.start_writer().await;

    let (mut controllers, voters) = start_controllers(&dir, &zookeeper);
    for id in 1..=3 {
        to_migration_mode(run.cluster().node_mut(id), &zookeeper, &voters);
        run.wait_for_progress().await;
    }
    wait_for_copy(run.cluster(), &mut controllers);

    for id in 1..=3 {
        to_kraft_mode(run.cluster().node_mut(id));
        run.wait_for_progress().await;
    }
    create_topic(run.cluster(), "during");
    znodes.wait("/brokers/topics/during", |znode| znode.map(drop));

    // The first step of a rollback: Apache Kafka takes a directory back, with the groups that minikafka has coordinated.
    to_migration_mode(run.cluster().node_mut(1), &zookeeper, &voters);
    run.wait_for_progress().await;
    to_kraft_mode(run.cluster().node_mut(1));
    run.wait_for_progress().await;

    for target in [Target::Apache, Target::Ours] {
        for controller in &mut controllers {
            controller.set(MIGRATION, None);
            controller.set("zookeeper.connect", None);
            controller.switch(target);
            run.wait_for_progress().await;
        }
    }
    create_topic(run.cluster(), "after");
    assert_eq!(znodes.get("/brokers/topics/after"), None);

    run.stop_writer(writer).await;
    run.finish().await;
    run.assert_copied_once().await;

    let sorted = |text: String| std::collections::BTreeSet::from_iter(text.lines().map(str::to_owned));
    assert_eq!(sorted(tool(run.cluster(), "kafka-acls --list")), sorted(acls));
}
