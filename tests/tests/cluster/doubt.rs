//! A leader that hears no controller may have been replaced. `broker/tests/replication/doubt.txt` has the rules.

#![allow(clippy::unwrap_used, reason = "a test")]

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::node::Target;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{batch, produce_request};
use protocol::ErrorCode;

minikafka_tests::in_both_modes!(leader_without_a_controller_serves_only_while_its_follower_fetches);

fn write_with_acks_1(cluster: &Cluster, timeout_ms: i32) -> ErrorCode {
    let mut wire = cluster.wire(2);
    let request = produce_request("t", 0, batch(&["value"])).with_acks(1).with_timeout_ms(timeout_ms);
    let id = wire.send(9, &request).unwrap();
    wire.produced(id).unwrap().0
}

/// The error of a fetch at the high watermark.
fn read_at_the_end(cluster: &Cluster) -> ErrorCode {
    let (error, high_watermark, _) = cluster.wire(2).fetch("t", 0, 0, 1 << 20).unwrap();
    if error.is_error() { error } else { cluster.wire(2).fetch("t", 0, high_watermark, 1 << 20).unwrap().0 }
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
    wait_for("the leader sends its consumers away", || {
        read_at_the_end(&cluster) == ErrorCode::NOT_LEADER_OR_FOLLOWER
    });
    assert_eq!(write_with_acks_1(&cluster, 60_000), ErrorCode::NOT_LEADER_OR_FOLLOWER);

    cluster.node(3).thaw();
    wait_for("the leader serves again", || write_with_acks_1(&cluster, 60_000) == ErrorCode::NONE);
    assert_eq!(cluster.log_bytes(3, "t", 0), cluster.log_bytes(2, "t", 0));

    cluster.node(3).freeze();
    assert_ne!(write_with_acks_1(&cluster, 100), ErrorCode::NONE);
}
