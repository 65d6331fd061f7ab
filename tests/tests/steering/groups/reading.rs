//! A group that is reading gets the next record, even if its consumers start at the end of the log.

use std::process::{Child, Stdio};

use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::setup;
use minikafka_tests::steered::Steered;
use serde_json::json;

use crate::expect::wait_for;
use crate::topics::assert_refused;

/// A librdkafka consumer of `orders` that commits each record. All have the default client id.
struct Consumer(Child);

impl Consumer {
    fn start(kafka: &Steered, group: &str, protocol: &str) -> Self {
        let mut python = dying_with_the_test(setup::fetched("python/bin/python"));
        python.arg(setup::client("python/resident.py")).args([kafka.bootstrap(), "auto.offset.reset=latest"]);
        python.args([format!("group.id={group}"), format!("group.protocol={protocol}")]);
        Self(python.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

fn misses_no_record(protocol: &str) {
    let kafka = Steered::three(&[]);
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
fn a_classic_group_misses_no_record() {
    misses_no_record("classic");
}

#[test]
fn a_consumer_group_misses_no_record() {
    misses_no_record("consumer");
}
