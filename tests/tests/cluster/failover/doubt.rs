//! A leader that hears no controller may have been replaced. `broker/tests/replication/doubt.txt` has the rules.

#![allow(clippy::unwrap_used, reason = "a test")]

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::Target;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{batch, produce_request};
use protocol::ErrorCode;

minikafka_tests::in_both_modes!(
    leader_without_a_controller_serves_only_while_its_follower_fetches,
    clean_stop_hands_over_to_the_follower_with_all_records
);

fn write_with_acks_1(cluster: &Cluster, timeout_ms: i32) -> ErrorCode {
    let mut wire = cluster.wire(2);
    let request = produce_request("t", 0, batch(&["value"])).with_acks(1).with_timeout_ms(timeout_ms);
    let id = wire.send(9, &request).unwrap();
    wire.produced(id).unwrap().0
}

fn leader_without_a_controller_serves_only_while_its_follower_fetches(mode: Mode) {
    let timeouts = [
        ("broker.heartbeat.interval.ms", "500"),
        ("broker.session.timeout.ms", "6000"),
        ("zookeeper.session.timeout.ms", "6000"),
    ];
    let mut cluster =
        Cluster::start(Target::Ours, &[Role::Controller, Role::Broker, Role::Broker], mode, &timeouts);
    cluster.create_assigned(2, "t", &[&[2, 3]]);
    cluster.produce("t", 0, "a");

    if cluster.has_zookeeper() {
        cluster.zookeeper().kill_all();
    } else {
        cluster.node_mut(1).kill();
    }
    cluster.node(3).freeze();
    let mut consumer = cluster.wire(2);
    wait_for("the leader sends its consumer away", || consumer.fetch("t", 0, 1, 1 << 20).is_err());
    assert_eq!(write_with_acks_1(&cluster, 60_000), ErrorCode::NOT_LEADER_OR_FOLLOWER);

    // A new connection can still read to the end.
    let (error, high_watermark, _) = cluster.wire(2).fetch("t", 0, 1, 1 << 20).unwrap();
    assert_eq!((error, high_watermark), (ErrorCode::NONE, 1));

    cluster.node(3).thaw();
    wait_for("the leader serves again", || write_with_acks_1(&cluster, 60_000) == ErrorCode::NONE);
    assert_eq!(cluster.log_bytes(3, "t", 0), cluster.log_bytes(2, "t", 0));

    cluster.node(3).freeze();
    assert_ne!(write_with_acks_1(&cluster, 100), ErrorCode::NONE);
}

fn clean_stop_hands_over_to_the_follower_with_all_records(mode: Mode) {
    let roles = [Role::Controller, Role::Broker, Role::Broker, Role::Broker];
    let timeouts = [("broker.session.timeout.ms", "30000"), ("zookeeper.session.timeout.ms", "30000")];
    let mut cluster = Cluster::start(Target::Ours, &roles, mode, &timeouts);
    let late = if cluster.controller() == 3 { 4 } else { 3 };
    let complete = 7 - late;
    cluster.create_assigned(2, "t", &[&[2, late, complete]]);
    cluster.produce("t", 0, "a");

    cluster.node(late).freeze();
    assert_eq!(write_with_acks_1(&cluster, 60_000), ErrorCode::NONE);
    cluster.node_mut(2).stop();

    cluster.wait_partition(complete, "t", 0, |view| view.leader == Some(complete) && view.isr.len() == 1);
    cluster.node(late).thaw();
    assert_eq!(cluster.log_bytes(complete, "t", 0), cluster.log_bytes(2, "t", 0));
}
