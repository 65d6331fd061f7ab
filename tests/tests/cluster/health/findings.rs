//! The findings about common mistakes, and about brokers that disagree.

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::faults::relay::Relay;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{LOOPBACK, Target};
use minikafka_tests::wait::until;
use serde_json::Value;

use super::{command, expect, has, servers};

minikafka_tests::in_both_modes!(
    an_unreachable_advertised_address_is_named,
    too_few_brokers_for_the_offsets_topic_is_a_problem,
    only_a_cluster_with_share_groups_needs_brokers_for_their_topic
);

fn messages(result: &Value) -> Vec<&str> {
    result["findings"]
        .as_array()
        .unwrap()
        .iter()
        .map(|finding| finding["message"].as_str().unwrap())
        .collect()
}

fn an_unreachable_advertised_address_is_named(mode: Mode) {
    let mut cluster = Cluster::prepared(&[Target::Ours], &[Role::Combined], mode, &[]);
    let (node, wrong) = (cluster.node(1), format!("{LOOPBACK}:{}", free_port()));
    let (inner, controller) = (format!("INNER://{LOOPBACK}:{}", free_port()), node.controller_port());
    let controller =
        if mode == Mode::KRAFT { format!(",CONTROLLER://{LOOPBACK}:{controller}") } else { String::new() };
    node.set("listeners", Some(&format!("PLAINTEXT://{},{inner}{controller}", node.bootstrap())));
    node.set("advertised.listeners", Some(&format!("PLAINTEXT://{wrong},{inner}")));
    node.set(
        "listener.security.protocol.map",
        Some("PLAINTEXT:PLAINTEXT,INNER:PLAINTEXT,CONTROLLER:PLAINTEXT"),
    );
    node.set("inter.broker.listener.name", Some("INNER"));
    cluster.format();
    cluster.start_all();

    let result = expect(1, &cluster, "health");

    let [message] = messages(&result)[..] else { panic!("{result}") };
    assert!(
        message.contains(&format!("advertises {wrong}")) && message.contains("advertised.listeners"),
        "{message}"
    );
}

fn too_few_brokers_for_the_offsets_topic_is_a_problem(mode: Mode) {
    let extra = [("offsets.topic.replication.factor", "3")];
    let cluster = Cluster::start(Target::from_env(), &[Role::Combined], mode, &extra);

    let result = expect(1, &cluster, "health");

    assert!(messages(&result)[0].contains("offsets.topic.replication.factor=3 with 1 broker"), "{result}");
}

fn only_a_cluster_with_share_groups_needs_brokers_for_their_topic(mode: Mode) {
    let extra = [("share.coordinator.state.topic.replication.factor", "3")];
    let cluster = Cluster::start(Target::from_env(), &[Role::Combined], mode, &extra);

    let result = expect(0, &cluster, "health");

    let is_named = messages(&result).iter().any(|message| message.contains("__share_group_state"));
    assert_eq!(is_named, mode == Mode::KRAFT, "{result}");
}

#[test]
fn a_broker_that_has_lost_zookeeper_allows_no_yes_except_to_its_own_stop() {
    let extra = [("min.insync.replicas", "2"), ("broker.session.timeout.ms", "4000")];
    let mut cluster = Cluster::prepared(&[Target::Ours; 4], &[Role::Combined; 4], Mode::ZOOKEEPER, &extra);
    let relay = Relay::start(&cluster.zookeeper().address());
    let connect = format!("{}{}", relay.address(), minikafka_tests::cluster::CHROOT);
    cluster.node(1).set("zookeeper.connect", Some(&connect));
    cluster.node_mut(2).start();
    cluster.start_all();
    cluster.create_assigned(2, "t", &[&[2, 3, 1]]);
    expect(0, &cluster, "health --wait 1m");

    relay.cut();
    assert!(has(&expect(2, &cluster, "health --without 4"), "cut-off"));
    cluster.wait_partition(2, "t", 0, |view| view.isr == [2, 3]);

    let result = expect(2, &cluster, "health --without 4");
    assert!(messages(&result)[0].contains("1 (about broker 1, t-0)"), "{result}");
    expect(1, &cluster, "health --without 3");
    expect(0, &cluster, "health --without 1");
    expect(2, &cluster, "drain 4 --execute");
}

#[test]
fn a_broker_with_records_of_a_damaged_topic_is_neither_healthy_nor_empty() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined; 2], Mode::ZOOKEEPER, &[]);
    cluster.create_assigned(1, "orders", &[&[2]]);
    cluster.produce("orders", 0, "the only copy");
    (1..=2).for_each(|id| cluster.node_mut(id).stop());
    cluster.znodes().put("/brokers/topics/orders", "{");
    cluster.start_all();

    until("the finding", || has(&expect(1, &cluster, "health"), "unknown-data").then_some(()));
    let error = &expect(2, &cluster, "drain 2 --execute")["error"];
    assert!(
        error.as_str().unwrap().starts_with("Broker 2 is not empty. It has records of orders-0"),
        "{error}"
    );
}

#[test]
fn the_leftover_of_a_deleted_topic_is_only_a_warning() {
    let mut cluster = Cluster::start(Target::from_env(), &[Role::Combined; 2], Mode::ZOOKEEPER, &[]);
    cluster.create_assigned(1, "old", &[&[2, 1]]);
    cluster.produce("old", 0, "left behind");
    cluster.node_mut(2).stop();
    expect(0, &cluster, "health --without 2 --wait 1m");
    expect(0, &cluster, "balance --topic old --replicas 1 --execute");
    cluster.admin(1).delete_topic("old").unwrap();
    until("the deletion", || cluster.znodes().get("/config/topics/old").is_none().then_some(()));
    cluster.node_mut(2).start();

    assert!(has(&expect(0, &cluster, "health --wait 1m"), "stray-data"));
}

#[test]
fn brokers_that_advertise_one_address_to_each_other_allow_no_stop() {
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    let ports = [free_port(), free_port(), free_port()];
    for (node, port) in cluster.nodes.iter().zip(ports) {
        let (client, controller) = (node.bootstrap(), node.controller_port());
        let listeners =
            format!("PLAINTEXT://{client},INNER://{LOOPBACK}:{port},CONTROLLER://{LOOPBACK}:{controller}");
        node.set("listeners", Some(&listeners));
        node.set(
            "advertised.listeners",
            Some(&format!("PLAINTEXT://{client},INNER://{LOOPBACK}:{}", ports[0])),
        );
        node.set(
            "listener.security.protocol.map",
            Some("PLAINTEXT:PLAINTEXT,INNER:PLAINTEXT,CONTROLLER:PLAINTEXT"),
        );
        node.set("inter.broker.listener.name", Some("INNER"));
    }
    cluster.format();
    cluster.start_all();

    assert!(has(&expect(2, &cluster, "health --without 1"), "cut-off"));
}

#[test]
fn bootstrap_addresses_of_different_clusters_are_named() {
    let clusters =
        [Mode::KRAFT, Mode::ZOOKEEPER].map(|mode| Cluster::start(Target::Ours, &[Role::Combined], mode, &[]));

    let output = command(&clusters.each_ref().map(servers).join(","), "health").output().unwrap();

    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stdout).contains("belong to different clusters"), "{output:?}");
}
