//! Links that are cut: to clients, between nodes, and in one direction.

use std::time::Duration;

use minikafka_tests::dev::{Dev, call};
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{ApiVersionsRequest, BrokerId, CreateTopicsRequest, MetadataRequest};
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    dropping_client_traffic_stalls_clients_but_not_replication,
    refusing_client_traffic_closes_both_existing_and_new_connections,
    a_node_isolated_from_the_other_nodes_loses_partition_leadership,
    dropping_traffic_in_either_direction_between_two_nodes_stalls_replication,
);

/// How long a test listens to make sure of a silence.
const SILENCE: Duration = Duration::from_millis(150);
/// No replica leaves an ISR during a test.
const PATIENT: [&str; 2] = ["--override", "replica.lag.time.max.ms=60000"];

pub(crate) fn wire(kafka: &Dev, node: i64) -> Wire {
    Wire::connect(kafka.address(node)).expect("it listens")
}

/// Creates `orders` with one partition. The first replica leads it.
pub(crate) fn create_orders(kafka: &Dev, replicas: &[i64]) {
    create_orders_with_partitions(kafka, &[replicas]);
}

pub(crate) fn create_orders_with_partitions(kafka: &Dev, partitions: &[&[i64]]) {
    let assignments = partitions.iter().zip(0..).map(|(replicas, index)| {
        let ids = replicas.iter().map(|id| BrokerId(*id as i32)).collect();
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(ids)
    });
    let topic = CreatableTopic::default()
        .with_name(name("orders"))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect());
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    assert_eq!(wire(kafka, controller(kafka)).call(7, &request).unwrap().topics[0].error_code, 0);
}

pub(crate) fn controller(kafka: &Dev) -> i64 {
    kafka.get("cluster")["controller"].as_i64().expect("a controller")
}

/// The two nodes without the controller.
pub(crate) fn others(kafka: &Dev) -> [i64; 2] {
    let controller = controller(kafka);
    [controller % 3 + 1, (controller + 1) % 3 + 1]
}

/// The leader of `orders` and the size of its ISR, as a node tells them.
pub(crate) fn leader_and_isr(kafka: &Dev, node: i64) -> (i64, usize) {
    let topic = MetadataRequestTopic::default().with_name(Some(name("orders")));
    let answer =
        wire(kafka, node).call(12, &MetadataRequest::default().with_topics(Some(vec![topic]))).unwrap();
    let partition = &answer.topics[0].partitions[0];
    (partition.leader_id.0.into(), partition.isr_nodes.len())
}

fn link(kafka: &Dev, node: i64, change: Value) -> Value {
    let answer = call(kafka.address(node), "PUT", &format!("nodes/{node}/link"), &change);
    let (status, link) = answer.expect("a node is steered at its own port");
    assert_eq!(status, 200, "{link}");
    link
}

fn send_order(wire: &mut Wire) -> i32 {
    wire.send(9, &produce_request("orders", 0, batch(&["order"]))).unwrap()
}

fn dropping_client_traffic_stalls_clients_but_not_replication(mode: &[&str]) {
    let kafka = Dev::three(&[mode, &PATIENT].concat());
    create_orders(&kafka, &[2, 1, 3]);
    let (mut before, mut leaving) = (wire(&kafka, 2), wire(&kafka, 2));
    assert_eq!(before.produce("orders", 0, batch(&["first"])).unwrap(), (ErrorCode::NONE, 0));
    leaving.all_topics().unwrap();
    let cut = json!({"clients": "drop", "nodes": "up", "to": {}});
    assert_eq!(link(&kafka, 2, json!({"clients": "drop"})), cut);
    assert_eq!(kafka.get("nodes/2/link"), cut);
    for mut gives_up in [leaving, wire(&kafka, 2)] {
        send_order(&mut gives_up);
    }
    let mut waiting = [before, wire(&kafka, 2)].map(|mut wire| (send_order(&mut wire), wire));
    for (_, wire) in &mut waiting {
        assert!(!wire.is_answered(SILENCE).unwrap());
    }
    link(&kafka, 2, json!({"clients": "up"}));
    let mut produced = waiting.map(|(id, mut wire)| wire.produced(id).unwrap().1);
    produced.sort_unstable();
    assert_eq!(produced, [1, 2], "the records of clients that have given up are lost");

    // Followers of a leader without clients go on, also on new connections.
    link(&kafka, 2, json!({"clients": "refuse"}));
    kafka.put("nodes/3", json!({"state": "stopped"}));
    kafka.put("nodes/3", json!({"state": "running"}));
    wait_for("node 3 is back in the ISR", || leader_and_isr(&kafka, 1) == (2, 3));
}

fn refusing_client_traffic_closes_both_existing_and_new_connections(mode: &[&str]) {
    let kafka = Dev::start(mode);
    let mut before = wire(&kafka, 1);
    before.all_topics().unwrap();
    link(&kafka, 1, json!({"clients": "refuse"}));
    assert!(before.is_answered(WAIT_TIMEOUT).is_err(), "an idle connection ends");
    assert!(wire(&kafka, 1).call(0, &ApiVersionsRequest::default()).is_err());
    link(&kafka, 1, json!({"clients": "up"}));
    wire(&kafka, 1).all_topics().unwrap();
}

fn a_node_isolated_from_the_other_nodes_loses_partition_leadership(mode: &[&str]) {
    let kafka = Dev::three(&[mode, &["--override", "zookeeper.session.timeout.ms=1000"]].concat());
    let (witness, [first, second]) = (controller(&kafka), others(&kafka));
    create_orders(&kafka, &[first, second]);
    for (offset, (state, cut, heir)) in (0..).zip([("drop", first, second), ("refuse", second, first)]) {
        link(&kafka, cut, json!({"nodes": state}));
        wait_for("the other node leads", || leader_and_isr(&kafka, heir) == (heir, 1));
        assert_eq!(leader_and_isr(&kafka, cut).0, cut, "it has heard nothing, and serves its clients");
        let produced = wire(&kafka, heir).produce("orders", 0, batch(&["order"]));
        assert_eq!(produced.unwrap(), (ErrorCode::NONE, offset));
        link(&kafka, cut, json!({"nodes": "up"}));
        wait_for("it is back", || [witness, cut].map(|node| leader_and_isr(&kafka, node)) == [(heir, 2); 2]);
    }
}

/// A follower receives a record in a fetch response, and acknowledges it with its next fetch request.
fn dropping_traffic_in_either_direction_between_two_nodes_stalls_replication(mode: &[&str]) {
    let kafka = Dev::three(&[mode, &PATIENT].concat());
    let [leader, follower] = others(&kafka);
    create_orders(&kafka, &[leader, follower]);
    let mut producer = wire(&kafka, leader);
    producer.produce("orders", 0, batch(&["first"])).unwrap();
    for (offset, (from, to)) in (1..).zip([(leader, follower), (follower, leader)]) {
        let cut = link(&kafka, from, json!({"to": {to.to_string(): "drop"}}));
        assert_eq!(cut["to"], json!({to.to_string(): "drop"}));
        let id = send_order(&mut producer);
        assert!(!producer.is_answered(SILENCE).unwrap());
        // The response that is pending is held too.
        link(&kafka, leader, json!({"clients": "drop"}));
        assert_eq!(link(&kafka, from, json!({"to": {to.to_string(): "up"}}))["to"], json!({}));
        assert!(!producer.is_answered(SILENCE).unwrap());
        link(&kafka, leader, json!({"clients": "up"}));
        assert_eq!(producer.produced(id).unwrap(), (ErrorCode::NONE, offset));
    }
}

#[test]
fn the_other_voters_replace_a_controller_that_is_cut_off() {
    let kafka = Dev::three(&["--controllers", "3"]);
    let (old, [other, _]) = (controller(&kafka), others(&kafka));
    link(&kafka, old, json!({"nodes": "drop"}));
    wait_for("another controller", || {
        kafka.get("cluster")["controller"].as_i64().is_some_and(|new| new != old)
    });
    link(&kafka, old, json!({"nodes": "up"}));
    wire(&kafka, other).create_by_metadata("orders");
    wait_for("the old one follows", || wire(&kafka, old).all_topics().unwrap().contains_key("orders"));
}

#[test]
fn an_invalid_link_request_is_rejected_and_changes_nothing() {
    let kafka = Dev::start(&[]);
    for (path, body, status, field) in [
        ("nodes/1/link", json!({"clients": "dorp"}), 400, "clients"),
        ("nodes/1/link", json!({"clients": "drop", "to": {"1": "drop"}}), 400, "to.1"),
        ("nodes/1/link", json!({"clients": "drop", "to": {"7": "drop"}}), 404, "to.7"),
        ("nodes/1/link", json!({"to": {"x": "drop"}}), 400, "to"),
        ("nodes/7/link", json!({}), 404, "node"),
    ] {
        let (got, problem) = kafka.call("PUT", path, &body);
        assert!(got == status && problem["field"].as_str().unwrap().starts_with(field), "{body}: {problem}");
    }
    assert_eq!(kafka.get("nodes/1/link"), json!({"clients": "up", "nodes": "up", "to": {}}));
}
