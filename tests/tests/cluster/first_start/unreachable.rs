//! A node logs a warning with the address of each peer that it cannot reach.

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{LOOPBACK, Node, Target, WAIT_TIMEOUT};

fn is_named(node: &Node, peer: &str, port: u16) {
    let words = format!("{peer} at {LOOPBACK}:{port} cannot be reached");
    let names = |line: &str| (line.contains(" WARN ") && line.contains(&words)).then_some(());
    node.output().wait(0, WAIT_TIMEOUT, names).expect(&words);
    assert_eq!(node.output().text(0).matches(&words).count(), 1);
}

#[test]
fn an_unreachable_voter_or_partition_leader_is_logged_once() {
    let closed = free_port();
    let roles = [Role::Combined, Role::Combined, Role::Controller];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, Mode::KRAFT, &[]);
    cluster.node(1).set("advertised.listeners", Some(&format!("PLAINTEXT://{LOOPBACK}:{closed}")));
    cluster.format();
    // The third voter never starts.
    let from = [1, 2].map(|id| cluster.node_mut(id).spawn());
    [1, 2].into_iter().zip(from).for_each(|(id, from)| cluster.node(id).wait_ready(from));
    cluster.create_assigned(2, "t", &[&[1, 2]]);
    is_named(cluster.node(2), "broker 1,", closed);
    is_named(cluster.node(cluster.controller()), "of the quorum", cluster.node(3).controller_port());
}

/// The controller accepts connections but never responds.
#[test]
fn an_unresponsive_controller_is_logged_once() {
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Controller, Role::Broker], Mode::KRAFT, &[]);
    cluster.format();
    cluster.node_mut(1).start();
    cluster.node(1).freeze();
    let from = cluster.node_mut(2).spawn();
    is_named(cluster.node(2), "of the quorum", cluster.node(1).controller_port());
    cluster.node(1).thaw();
    cluster.node(2).wait_ready(from);
    assert!(cluster.node(2).output().text(0).contains("is reachable again"));
}
