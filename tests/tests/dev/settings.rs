//! The settings that make `dev` more lenient than Apache Kafka.

use minikafka_tests::dev::Dev;
use protocol::messages::FindCoordinatorRequest;
use protocol::{ErrorCode, StrBytes};
use serde_json::{Value, json};

use crate::leaders::{wire, with_orders};

minikafka_tests::dev_in_both_modes!(
    auto_creation_returns_kafkas_retriable_errors_if_waiting_for_topics_is_disabled,
    a_frozen_leader_is_replaced_unless_wait_for_slow_nodes_is_set,
);

fn settings(slow_nodes: bool, topics: bool) -> Value {
    json!({"waitForSlowNodes": slow_nodes, "waitForAutoCreatedTopics": topics})
}

fn auto_creation_returns_kafkas_retriable_errors_if_waiting_for_topics_is_disabled(mode: &[&str]) {
    let kafka = Dev::three(&[mode, &["--wait-for-auto-created-topics", "false"]].concat());
    let error =
        if mode.is_empty() { ErrorCode::UNKNOWN_TOPIC_OR_PARTITION } else { ErrorCode::LEADER_NOT_AVAILABLE };
    for node in 1..=3 {
        let (mut client, topic) = (wire(&kafka, node), format!("topic-{node}"));
        assert_eq!(client.metadata(&topic).unwrap(), [error]);
        client.create_by_metadata(&topic);
    }
    let mut client = wire(&kafka, 1);
    assert_eq!(client.metadata("a b").unwrap(), [ErrorCode::INVALID_TOPIC_EXCEPTION]);
    let find = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("billing"));
    assert_eq!(ErrorCode(client.call(3, &find).unwrap().error_code), ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(kafka.put("settings", json!({"waitForAutoCreatedTopics": true})), settings(true, true));
    assert_eq!(client.metadata("ready").unwrap(), [ErrorCode::NONE; 2]);
}

fn a_frozen_leader_is_replaced_unless_wait_for_slow_nodes_is_set(mode: &[&str]) {
    let kafka = with_orders(mode, &["--override", "broker.session.timeout.ms=3000"]);
    let controller = kafka.get("cluster")["controller"].as_i64().unwrap();
    let slow = controller % 3 + 1;
    kafka.put("topics/orders/partitions/0", json!({"leader": slow, "isr": [slow, controller]}));
    assert_eq!(kafka.get("settings"), settings(true, true));
    kafka.put(&format!("nodes/{slow}"), json!({"state": "frozen"}));
    assert_eq!(kafka.get("settings"), settings(false, true));
    kafka.put("settings", json!({"waitForSlowNodes": true}));
    let is_led_by = |node| json!([{"topic": "orders", "partition": 0, "leader": node}]);
    kafka.post("expect", json!({"that": is_led_by(slow), "stays": "4s"}));
    kafka.put("settings", json!({"waitForSlowNodes": false}));
    kafka.post("expect", json!({"that": is_led_by(controller), "within": "30s"}));
}

#[test]
fn a_cluster_reset_restores_the_settings_saved_in_the_snapshot() {
    let kafka = Dev::three(&["--wait-for-auto-created-topics", "false"]);
    kafka.put("settings", settings(false, true));
    kafka.post("snapshots", json!({"name": "changed"}));
    kafka.put("nodes/2", json!({"state": "killed"}));
    kafka.post("reset", json!({}));
    assert_eq!(kafka.get("settings"), settings(true, false));
    assert_eq!(wire(&kafka, 2).metadata("orders").unwrap(), [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    kafka.post("reset", json!({"to": "changed"}));
    assert_eq!(kafka.get("settings"), settings(false, true));
}
