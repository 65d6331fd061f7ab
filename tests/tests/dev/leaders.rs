//! Leaders and coordinators that move, and replicas that are kept out of the ISR.
//!
//! `MINIKAFKA_MOVES` sets the number of moves.

use minikafka_tests::dev::Dev;
use minikafka_tests::wire::{Wire, batch, name};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::{
    FindCoordinatorRequest, GroupId, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use protocol::{ErrorCode, StrBytes};
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    a_new_leader_accepts_writes_as_soon_as_the_leader_change_returns,
    produce_fails_below_min_isr_until_the_isr_is_restored,
    a_replica_removed_from_the_isr_through_the_control_api_stops_replicating,
    a_new_group_coordinator_serves_committed_offsets_as_soon_as_the_move_returns,
    an_unclean_election_loses_the_records_that_the_new_leader_lacks,
    uncleanly_elected_leaders_accept_writes_as_soon_as_a_kill_or_stop_returns,
);

const ORDERS: &str = "topics/orders/partitions/0";

/// Three brokers with the topic `orders`.
pub(crate) fn with_orders(mode: &[&str], words: &[&str]) -> Dev {
    let kafka = Dev::three(&[mode, words].concat());
    wire(&kafka, 1).create_by_metadata("orders");
    kafka
}

pub(crate) fn wire(kafka: &Dev, node: i64) -> Wire {
    Wire::connect(kafka.address(node)).expect("it listens")
}

pub(crate) fn produce(wire: &mut Wire) -> (ErrorCode, i64) {
    wire.produce("orders", 0, batch(&["order"])).unwrap()
}

/// The leader, the replicas and the sorted ISR of `orders`, as this broker tells them.
fn roles(wire: &mut Wire) -> Value {
    let answer = wire.call(12, &MetadataRequest::default().with_topics(None)).unwrap();
    let partition =
        &answer.topics.iter().find(|topic| topic.name == Some(name("orders"))).unwrap().partitions[0];
    let [replicas, mut isr] = [&partition.replica_nodes, &partition.isr_nodes]
        .map(|ids| ids.iter().map(|id| id.0).collect::<Vec<_>>());
    isr.sort_unstable();
    json!({"leader": partition.leader_id.0, "replicas": replicas, "isr": isr})
}

fn assert_isr(kafka: &Dev, isr: &[i32]) {
    (1..=3).for_each(|node| assert_eq!(roles(&mut wire(kafka, node))["isr"], json!(isr), "node {node}"));
}

fn assert_refused(kafka: &Dev, path: &str, body: Value, status: u16, detail: &str) {
    let (got, problem) = kafka.call("PUT", path, &body);
    assert!(got == status && problem["detail"].as_str().unwrap().contains(detail), "{body}: {problem}");
}

fn a_new_leader_accepts_writes_as_soon_as_the_leader_change_returns(mode: &[&str]) {
    let moves: i64 = std::env::var("MINIKAFKA_MOVES").map_or(50, |moves| moves.parse().unwrap());
    let kafka = with_orders(mode, &[]);
    let mut wires = [1, 2, 3].map(|node| wire(&kafka, node));
    let replicas = roles(&mut wires[0])["replicas"].clone();
    for (offset, at) in (0..moves).zip([0, 1, 2, 0, 2, 1].into_iter().cycle()) {
        let leader = at + 1;
        assert_eq!(kafka.put(ORDERS, json!({"leader": leader}))["leader"], leader);
        assert_eq!(produce(&mut wires[at]), (ErrorCode::NONE, offset));
        let other = &mut wires[(at + 1) % 3];
        assert_eq!(produce(other).0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        let told = roles(other);
        assert_eq!((&told["leader"], &told["replicas"]), (&json!(leader), &replicas));
    }
}

fn produce_fails_below_min_isr_until_the_isr_is_restored(mode: &[&str]) {
    let kafka = with_orders(mode, &["--override", "min.insync.replicas=2"]);
    let mut first = wire(&kafka, 1);
    kafka.put(ORDERS, json!({"leader": 2}));
    let shrunk = kafka.put(ORDERS, json!({"isr": [1]}));
    assert_eq!((&shrunk["leader"], &shrunk["keptOut"].as_array().unwrap().len()), (&json!(1), &2));
    assert_isr(&kafka, &[1]);
    assert_eq!(produce(&mut first).0, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_refused(&kafka, ORDERS, json!({"leader": 3}), 409, r#"{"isr":null}"#);
    assert_eq!(kafka.put(ORDERS, json!({"leader": 1}))["isr"], json!([1]), "absent is not null");
    kafka.put(ORDERS, json!({"isr": [3, 1]}));
    assert_isr(&kafka, &[1, 3]);
    assert_eq!(produce(&mut first), (ErrorCode::NONE, 0));
    assert_eq!(kafka.put(ORDERS, json!({"isr": null, "leader": 2}))["keptOut"], json!([]));
    assert_isr(&kafka, &[1, 2, 3]);
    assert_eq!(produce(&mut wire(&kafka, 2)), (ErrorCode::NONE, 1));
}

fn a_replica_removed_from_the_isr_through_the_control_api_stops_replicating(mode: &[&str]) {
    // No commit may wait until the replica counts as lagging.
    let kafka = with_orders(mode, &["--override", "replica.lag.time.max.ms=600000"]);
    let mut first = wire(&kafka, 1);
    kafka.put(ORDERS, json!({"leader": 1}));
    assert_eq!(produce(&mut first), (ErrorCode::NONE, 0));
    kafka.put(ORDERS, json!({"isr": [1, 2]}));
    assert_eq!(produce(&mut first), (ErrorCode::NONE, 1));
    kafka.put("nodes/3", json!({"state": "killed"}));
    assert_refused(&kafka, ORDERS, json!({"leader": 3}), 409, "Start it first");
    kafka.put("nodes/3", json!({"state": "running"}));
    (2..20).for_each(|offset| assert_eq!(produce(&mut first), (ErrorCode::NONE, offset)));
    assert_isr(&kafka, &[1, 2]);
    // A follower answers an offset beyond its log with an error.
    let mut third = wire(&kafka, 3);
    assert_eq!(third.fetch("orders", 0, 2, 1000).unwrap().0, ErrorCode::OFFSET_OUT_OF_RANGE);
    kafka.put(ORDERS, json!({"isr": [3]}));
    assert_eq!(produce(&mut third), (ErrorCode::NONE, 20));
}

fn an_unclean_election_loses_the_records_that_the_new_leader_lacks(mode: &[&str]) {
    let kafka = with_orders(mode, &["--override", "replica.lag.time.max.ms=600000"]);
    let write = |value: &str| kafka.post("topics/orders/records", json!([{"value": value}]));
    kafka.put(ORDERS, json!({"leader": 2}));
    write("kept");
    let unclean = json!({"leader": 3, "unclean": true});
    assert_refused(&kafka, ORDERS, unclean.clone(), 409, "would be clean");
    kafka.put(ORDERS, json!({"isr": [2]}));
    write("lost");
    let elected = kafka.put(ORDERS, unclean.clone());
    assert_eq!((&elected["isr"], &elected["keptOut"]), (&json!([2, 3]), &json!([1])));
    assert_eq!(produce(&mut wire(&kafka, 3)), (ErrorCode::NONE, 1));
    assert_eq!(kafka.put(ORDERS, unclean), elected, "PUT is idempotent");
    kafka.put(ORDERS, json!({"isr": [2]}));
    assert_eq!(kafka.get("topics/orders/records")["records"][1]["value"], "order", "node 2 has truncated");
    kafka.put("nodes/2", json!({"state": "killed"}));
    assert_eq!(kafka.get(ORDERS)["leader"], Value::Null);
    kafka.put(ORDERS, json!({"leader": 1, "unclean": true, "isr": null}));
    assert_eq!(produce(&mut wire(&kafka, 1)), (ErrorCode::NONE, 1));
}

fn uncleanly_elected_leaders_accept_writes_as_soon_as_a_kill_or_stop_returns(mode: &[&str]) {
    for state in ["killed", "stopped"] {
        let kafka = Dev::three(mode);
        let configs = json!({"unclean.leader.election.enable": "true"});
        kafka.put("topics/orders", json!({"partitions": 10, "configs": configs}));
        for partition in 0..10 {
            kafka.put(&format!("topics/orders/partitions/{partition}"), json!({"isr": [2]}));
        }
        assert_eq!(kafka.put("nodes/2", json!({"state": state}))["warning"], Value::Null);
        kafka.post("topics/orders/records", json!(vec![json!({}); 10]));
    }
}

#[test]
fn killing_a_stopped_node_or_the_last_controller_returns_a_warning() {
    let kafka = with_orders(&[], &[]);
    kafka.put("nodes/3", json!({"state": "stopped"}));
    for (node, warning) in [("nodes/3", "already ended"), ("nodes/1", "without a controller")] {
        let response = kafka.put(node, json!({"state": "killed"}));
        assert!(response["warning"].as_str().unwrap().contains(warning), "{response}");
    }
}

fn a_new_group_coordinator_serves_committed_offsets_as_soon_as_the_move_returns(mode: &[&str]) {
    let kafka = with_orders(mode, &["--override", "offsets.topic.num.partitions=2"]);
    let id = |group| GroupId(StrBytes::from_static_str(group));
    let commit = |node, group, offset| {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic =
            OffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default().with_group_id(id(group)).with_topics(vec![topic]);
        ErrorCode(wire(&kafka, node).call(7, &request).unwrap().topics[0].partitions[0].error_code)
    };
    // The groups a and c are in one partition, and b is in the other.
    for group in ["a", "b", "c"] {
        assert_eq!(kafka.put(&format!("groups/{group}"), json!({"coordinator": 1}))["movedAlong"], json!([]));
        assert_eq!(commit(1, group, 0), ErrorCode::NONE);
    }
    for (offset, node) in (0..).zip([3, 2, 1, 2]) {
        let moved = kafka.put("groups/a", json!({"coordinator": node}));
        assert_eq!(moved, json!({"coordinator": node, "partition": 1, "movedAlong": ["c"]}));
        let topic =
            OffsetFetchRequestTopic::default().with_name(name("orders")).with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default().with_group_id(id("a")).with_topics(Some(vec![topic]));
        let fetched = wire(&kafka, node).call(7, &request).unwrap();
        assert_eq!((fetched.error_code, fetched.topics[0].partitions[0].committed_offset), (0, offset));
        assert_eq!(commit(node, "a", offset + 1), ErrorCode::NONE);
        assert_eq!(commit(node % 3 + 1, "a", 0), ErrorCode::NOT_COORDINATOR);
        let found =
            wire(&kafka, node % 3 + 1).call(3, &FindCoordinatorRequest::default().with_key(id("a").0));
        assert_eq!(i64::from(found.unwrap().node_id.0), node);
    }
}

#[test]
fn impossible_leader_and_isr_changes_are_rejected_with_a_reason() {
    let kafka = with_orders(&[], &[]);
    wire(&kafka, 1).create_topic("single", 1).unwrap();
    let other = wire(&kafka, 1).partition("single", 0).unwrap().1 % 3 + 1;
    for (path, body, status, detail) in [
        ("topics/order/partitions/0", json!({"leader": 1}), 404, "nearest: orders"),
        ("topics/orders/partitions/-1", json!({"leader": 1}), 404, "partitions 0 to 0"),
        ("topics/single/partitions/0", json!({"leader": other}), 409, "has no replica"),
        (ORDERS, json!({"leader": 7}), 404, "the nodes are [1, 2, 3]"),
        (ORDERS, json!({"isr": [1, 7]}), 404, "no node 7"),
        (ORDERS, json!({"isr": []}), 400, "at least one"),
        (ORDERS, json!({"isr": [1, 1]}), 400, "twice"),
        (ORDERS, json!({"isr": [1], "leader": 2}), 400, "listed in isr"),
        (ORDERS, json!({"unclean": true}), 400, "needs a leader"),
        ("groups/g", json!({"coordinator": 7}), 404, "no node 7"),
        ("groups/g", json!({}), 400, "coordinator"),
    ] {
        assert_refused(&kafka, path, body, status, detail);
    }
    assert_isr(&kafka, &[1, 2, 3]);
    kafka.put("nodes/1", json!({"state": "killed"}));
    assert_refused(&kafka, ORDERS, json!({"leader": 2}), 409, "needs an active controller");
}
