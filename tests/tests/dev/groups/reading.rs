//! The `reading` condition: once it holds, a group receives the next record, even if its consumers start at the end of
//! the log.

use std::process::{Child, Stdio};

use minikafka_tests::dev::Dev;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::setup;
use serde_json::json;

use crate::expect::wait_for;
use crate::topics::assert_refused;

/// A librdkafka consumer of `orders` that commits each record. All have the default client id.
struct Consumer(Child);

impl Consumer {
    fn start(kafka: &Dev, group: &str, protocol: &str) -> Self {
        Self::with_slow_callback(kafka, group, protocol, "0")
    }

    fn with_slow_callback(kafka: &Dev, group: &str, protocol: &str, seconds: &str) -> Self {
        let mut python = dying_with_the_test(setup::fetched("python/bin/python"));
        python.arg(setup::client("python/resident.py")).args([kafka.bootstrap(), "auto.offset.reset=latest"]);
        python.args([format!("group.id={group}"), format!("group.protocol={protocol}")]);
        python.env("ASSIGN_SECONDS", seconds);
        python.args((protocol == "classic").then_some("heartbeat.interval.ms=50"));
        Self(python.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

fn misses_no_record(protocol: &str) {
    let kafka = Dev::three(&[]);
    kafka.put("topics/orders", json!({"partitions": 3}));
    kafka.put("topics/others", json!({"partitions": 1}));
    let produce = || {
        kafka.post(
            "topics/orders/records",
            json!([0, 1, 2].map(|index| json!({"partition": index, "value": "7"}))),
        )
    };
    let _first = Consumer::start(&kafka, "first", protocol);
    wait_for(&kafka, json!([{"group": "first", "reading": true}]));
    produce();
    wait_for(&kafka, json!([{"group": "first", "committed": 3}]));

    // Neither the fetches of the first group nor a fetch that is out of range give the second group a position.
    kafka.put("groups/second/offsets", json!({"offsets": [{"topic": "orders", "offset": 100}]}));
    kafka.post("rules", json!({"when": {"api": "ListOffsets"}, "then": {"hold": true}}));
    let _second = Consumer::start(&kafka, "second", protocol);
    wait_for(&kafka, json!([{"group": "second", "state": "Stable"}, {"rule": "r1", "hits": {"atLeast": 3}}]));
    produce();
    wait_for(&kafka, json!([{"group": "first", "committed": 6}]));
    let case = |group: &str, topic: &str, text| {
        ("POST", "expect", json!({"that": [{"group": group, "topic": topic, "reading": true}]}), 409, text)
    };
    assert_refused(
        &kafka,
        &[
            case("second", "orders", "2 groups read orders-0"),
            case("first", "others", "others-0 is not assigned"),
        ],
    );
    kafka.post("expect", json!({"that": [{"group": "second", "reading": false}], "stays": "100ms"}));
    kafka.delete("rules/r1");
    wait_for(&kafka, json!([{"group": "second", "reading": true}]));
    produce();
    wait_for(&kafka, json!([{"group": "second", "committed": 9}]));
}

#[test]
#[ignore = "needs Python"]
fn a_classic_group_consumes_all_records_produced_after_it_is_reported_as_reading() {
    misses_no_record("classic");
}

#[test]
#[ignore = "needs Python"]
fn a_kip_848_group_consumes_all_records_produced_after_it_is_reported_as_reading() {
    misses_no_record("consumer");
}

#[test]
#[ignore = "needs Python"]
fn a_cluster_reset_waits_for_every_group_to_resume_even_if_they_share_a_client_id() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    kafka.post("snapshots", json!({"name": "empty"}));
    let _fast = Consumer::start(&kafka, "fast", "classic");
    let _slow = Consumer::with_slow_callback(&kafka, "slow", "classic", "0.3");
    wait_for(&kafka, json!([{"group": "fast", "reading": true}, {"group": "slow", "reading": true}]));
    kafka.post("reset", json!({"to": "empty"}));
    kafka.post("topics/orders/records", json!([{"value": "7"}]));
    wait_for(&kafka, json!([{"group": "fast", "committed": 1}, {"group": "slow", "committed": 1}]));
}

#[test]
#[ignore = "needs Python"]
fn a_group_is_not_reported_as_reading_during_an_offset_reset() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let _consumer = Consumer::start(&kafka, "billing", "classic");
    wait_for(&kafka, json!([{"group": "billing", "reading": true}]));
    kafka.post("rules", json!({"when": {"api": "ListOffsets"}, "then": {"hold": true}}));
    kafka.post("rules", json!({"when": {"api": "Fetch", "topic": "orders"}, "then": {"error": "OFFSET_OUT_OF_RANGE"}, "times": 1}));
    wait_for(&kafka, json!([{"rule": "r1", "hits": 1}, {"group": "billing", "reading": false}]));
    kafka.delete("rules/r1");
    wait_for(&kafka, json!([{"group": "billing", "reading": true}]));
}

#[test]
#[ignore = "needs Python"]
fn a_cluster_reset_returns_only_after_a_kip_848_member_is_fetching_again() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    kafka.post("snapshots", json!({"name": "empty"}));
    let _member = Consumer::start(&kafka, "billing", "consumer");
    wait_for(&kafka, json!([{"group": "billing", "reading": true}]));
    kafka.post("reset", json!({"to": "empty"}));
    kafka.post("expect", json!({"that": [{"group": "billing", "reading": true}]}));
}
