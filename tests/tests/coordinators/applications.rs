//! Runs unmodified transactional applications of other projects, and a program that copies records with each client
//! library. The application and the brokers are killed with -9 repeatedly. In the end, every record must have been
//! copied exactly once.
//!
//! These tests take minutes. `cargo xtask applications` downloads the applications and runs them.

use minikafka_tests::clients::behaviour::ClientTest;
use minikafka_tests::clients::program::Program;
use minikafka_tests::clients::{CLIENTS, Client, MORE_CLIENTS};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::exactly_once::applications::{
    AIOKAFKA, CONNECT, FLINK, FRANZ_GO, JAVA, KAFKAJS, NEW_JAVA, QUIX, SARAMA, SPRING, STREAMS, STREAMS_GROUP,
};
use minikafka_tests::exactly_once::{
    Application, Extent, Nodes, Run, copies_exactly_once, counts_exactly_once,
};
use minikafka_tests::node::Target;

async fn copies_without_group(copier: Application, nodes: Nodes, extent: Extent) {
    let mut run = Run::start(copier, nodes, extent).await;
    run.disturb().await;
    run.finish_without_group().await;
    run.assert_copied_once().await;
}

/// Each row is a short test on one node, and a test on three nodes with this extent.
macro_rules! applications {
    ($($name:ident: $application:ident $test:ident, $extent:ident;)+) => {$(
        mod $name {
            use super::*;

            #[tokio::test]
            #[ignore = "run by `cargo xtask applications`"]
            async fn processes_records_exactly_once_on_one_node() {
                $test($application, Nodes::one(), Extent::SHORT).await;
            }

            #[tokio::test]
            #[ignore = "run by `cargo xtask applications`"]
            async fn processes_records_exactly_once_on_three_nodes() {
                $test($application, Nodes::three(Mode::KRAFT), Extent::$extent).await;
            }
        }
    )+};
}

applications! {
    streams: STREAMS counts_exactly_once, LONG;
    streams_group: STREAMS_GROUP counts_exactly_once, LONG;
    connect: CONNECT copies_without_group, LONG;
    flink: FLINK copies_exactly_once, LONG;
    spring: SPRING copies_exactly_once, LONG;
    quix: QUIX copies_exactly_once, LONG;
    java: JAVA copies_exactly_once, LONG;
    new_java: NEW_JAVA copies_exactly_once, SHORT;
    franz_go: FRANZ_GO copies_exactly_once, LONG;
    sarama: SARAMA copies_exactly_once, SHORT;
    aiokafka: AIOKAFKA copies_exactly_once, SHORT;
    kafkajs: KAFKAJS copies_exactly_once, SHORT;
}

/// Runs the same step of all clients in parallel. Returns what went wrong.
fn side_by_side(tests: &mut [ClientTest], step: fn(&mut ClientTest) -> Result<(), String>) -> Vec<String> {
    let run = |test: &mut ClientTest| step(test).err().map(|why| format!("{}: {why}", test.name()));
    std::thread::scope(|scope| {
        let running: Vec<_> = tests.iter_mut().map(|test| scope.spawn(move || run(test))).collect();
        running.into_iter().filter_map(|test| test.join().expect("a test returns its result")).collect()
    })
}

/// The behaviour test of these clients, with groups that grow and shrink. In the middle, each node is killed.
fn groups_grow_and_shrink(clients: &[Client], nodes: usize) {
    let replicas = nodes.to_string();
    let settings = [
        ("offsets.topic.replication.factor", &*replicas),
        ("transaction.state.log.replication.factor", &replicas),
        ("group.consumer.min.heartbeat.interval.ms", "300"),
        ("group.consumer.heartbeat.interval.ms", "300"),
    ];
    let roles = vec![Role::Combined; nodes];
    let mut cluster = Cluster::start(Target::from_env(), &roles, Mode::KRAFT, &settings);
    let bootstrap = cluster.node(1).bootstrap();
    let start = |c: &Client| ClientTest::new(c.name, c.traits, Program::start((c.command)(), &bootstrap));
    let mut tests: Vec<ClientTest> = clients.iter().map(start).collect();
    let mut failed = side_by_side(&mut tests, ClientTest::before_restart);
    for id in cluster.brokers() {
        cluster.node_mut(id).kill();
        cluster.node_mut(id).start();
    }
    failed.extend(side_by_side(&mut tests, ClientTest::after_restart));
    assert!(failed.is_empty(), "{failed:#?}");
}

/// `clients.rs` runs the same test on one node.
#[test]
#[ignore = "run by `cargo xtask applications`"]
fn groups_of_every_client_rebalance_on_three_nodes() {
    groups_grow_and_shrink(CLIENTS, 3);
}

#[test]
#[ignore = "run by `cargo xtask applications`"]
fn groups_of_additional_clients_rebalance_on_one_node() {
    groups_grow_and_shrink(MORE_CLIENTS, 1);
}

#[test]
#[ignore = "run by `cargo xtask applications`"]
fn groups_of_additional_clients_rebalance_on_three_nodes() {
    groups_grow_and_shrink(MORE_CLIENTS, 3);
}
