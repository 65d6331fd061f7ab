//! Apache Kafka's fixes for reassignments and quorums, listed in `tests/compat/upstream/controller.md`.

use minikafka_tests::cluster::{Cluster, Quorum, Role, metadata};
use minikafka_tests::node::{LOOPBACK, Target};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest};

/// The scenarios share a cluster in which broker 3 is down, and controller 4 is an observer.
#[test]
fn reassignment_and_quorum_scenarios_behave_as_in_kafka_4_4() {
    let roles = [Role::Combined, Role::Broker, Role::Broker, Role::Controller];
    let mut cluster = Cluster::start(Target::from_env(), &roles, Quorum::Dynamic(1), &[]);
    cluster.create_assigned(1, "probe", &[&[1, 3]]);
    cluster.node_mut(3).stop();
    cluster.wait_partition(1, "probe", 0, |view| view.isr == [1]);
    a_reassignment_does_not_wait_for_a_replica_that_stays(&cluster);
    a_smaller_replica_set_must_be_in_sync(&cluster);
    the_replication_factor_of_a_moving_partition_is_that_of_its_target(&cluster);
    a_controller_outside_the_voters_can_be_configured(&cluster);
}

fn reassign(cluster: &Cluster, topic: &str, replicas: &[i32], may_change_factor: bool) -> ErrorCode {
    let partition = ReassignablePartition::default()
        .with_replicas(Some(replicas.iter().copied().map(BrokerId).collect()));
    let topic = ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default()
        .with_topics(vec![topic])
        .with_allow_replication_factor_change(may_change_factor);
    ErrorCode(cluster.wire(1).call(1, &request).expect("a response").responses[0].partitions[0].error_code)
}

fn a_reassignment_does_not_wait_for_a_replica_that_stays(cluster: &Cluster) {
    for (topic, target) in [("replaced", &[2, 3][..]), ("grown", &[1, 2, 3])] {
        cluster.create_assigned(1, topic, &[&[1, 3]]);
        assert_eq!(cluster.produce(topic, 0, "before"), 0);
        assert_eq!(reassign(cluster, topic, target, true), ErrorCode::NONE);
        wait_for("the end of the reassignment", || !is_moving(cluster, topic));
        wait_for("the new replicas", || {
            let response = metadata(&mut cluster.wire(1), topic).expect("a response");
            response.topics[0].partitions[0].replica_nodes == target
        });
        assert_eq!(cluster.produce(topic, 0, "after"), 1);
    }
    let log = cluster.node(2).output().text(0);
    assert!(!log.contains("without the missing records"), "the new leader waited for broker 3:\n{log}");
}

fn is_moving(cluster: &Cluster, topic: &str) -> bool {
    let request = ListPartitionReassignmentsRequest::default().with_topics(None);
    let response = cluster.wire(1).call(0, &request).expect("a response");
    assert_eq!(response.error_code, 0);
    response.topics.iter().any(|moving| moving.name == name(topic))
}

fn a_smaller_replica_set_must_be_in_sync(cluster: &Cluster) {
    cluster.create_assigned(1, "shrunk", &[&[1, 2, 3]]);
    assert_eq!(reassign(cluster, "shrunk", &[1, 3], true), ErrorCode::NONE);
    assert!(is_moving(cluster, "shrunk"));
}

fn the_replication_factor_of_a_moving_partition_is_that_of_its_target(cluster: &Cluster) {
    cluster.create_assigned(1, "guarded", &[&[1]]);
    assert_eq!(reassign(cluster, "guarded", &[1, 3], false), ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(reassign(cluster, "guarded", &[1, 3], true), ErrorCode::NONE);
    assert_eq!(reassign(cluster, "guarded", &[2], false), ErrorCode::INVALID_REPLICATION_FACTOR);
    assert_eq!(reassign(cluster, "guarded", &[1, 2], false), ErrorCode::NONE);
}

fn a_controller_outside_the_voters_can_be_configured(cluster: &Cluster) {
    let address = format!("{LOOPBACK}:{}", cluster.node(1).controller_port());
    let mut controller = Wire::connect(&address).expect("the controller listens");
    let mut configure = |node| controller.set_config((4, node), "max.connections", Some("1000"));
    wait_for("the configuration of controller 4", || configure("4") == ErrorCode::NONE);
    assert_eq!(configure("5"), ErrorCode::BROKER_ID_NOT_REGISTERED);
}
