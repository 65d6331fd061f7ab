//! Consumers with auto-commit keep running across resets, and never commit their old positions into the next test.
//!
//! `MINIKAFKA_RESETS` sets the number of resets.

use minikafka_tests::clients::CLIENTS;
use minikafka_tests::clients::program::{Event, Program};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::WAIT_TIMEOUT;
use serde_json::json;

use crate::expect::wait_for;

/// Produces records that get these partitions and offsets, and expects the consumer to receive exactly them.
fn pass(kafka: &Dev, consumer: &mut Program, records: &[(i32, i64)]) {
    kafka
        .post("topics/orders/records", records.iter().map(|record| json!({"partition": record.0})).collect());
    let mut received = Vec::new();
    while received.len() < records.len() {
        if let Event::Record { partition, offset, .. } = consumer.event(2 * WAIT_TIMEOUT).unwrap() {
            // A consumer without truncation detection may reread the snapshot's records before its heartbeat fails.
            if records.iter().any(|new| new.0 == partition && new.1 <= offset) {
                received.push((partition, offset));
            }
        }
    }
    received.sort_unstable();
    assert_eq!(received, records);
}

fn leaks_no_commit(client: &str) {
    let command = (CLIENTS.iter().find(|known| known.name == client).unwrap().command)();
    let kafka = Dev::three(&[]);
    kafka.put("topics/orders", json!({"partitions": 3}));
    let mut consumer = Program::start(command, kafka.address(1));
    let member =
        json!({"member": "m", "group": "billing", "topic": "orders", "autoCommit": true, "heartbeatMs": 50});
    consumer.call("join", member).unwrap();
    pass(&kafka, &mut consumer, &[(0, 0), (0, 1), (1, 0)]);
    let of_snapshot = [(0, 2), (1, 1), (2, 0)]
        .map(|(index, offset)| json!({"group": "billing", "topic": "orders", "partition": index, "committed": offset}));
    wait_for(&kafka, json!(of_snapshot));
    kafka.post("snapshots", json!({"name": "warm"}));
    for _ in 0..std::env::var("MINIKAFKA_RESETS").map_or(5, |resets| resets.parse().unwrap()) {
        pass(&kafka, &mut consumer, &[(0, 2), (1, 1), (1, 2), (2, 0)]);
        kafka.post("reset", json!({"to": "warm"}));
        // The consumers commit every 50 ms.
        kafka.post("expect", json!({"that": of_snapshot, "stays": "70ms"}));
    }
}

#[test]
#[ignore = "needs Python"]
fn aiokafka_commits_no_stale_offset_after_a_cluster_reset() {
    leaks_no_commit("aiokafka");
}

#[test]
#[ignore = "needs Python"]
fn kafka_python_commits_no_stale_offset_after_a_cluster_reset() {
    leaks_no_commit("kafka-python");
}

#[test]
#[ignore = "needs Node.js"]
fn kafkajs_commits_no_stale_offset_after_a_cluster_reset() {
    leaks_no_commit("kafkajs");
}

#[test]
#[ignore = "needs Python"]
fn librdkafka_commits_no_stale_offset_after_a_cluster_reset() {
    leaks_no_commit("confluent-kafka");
}

#[test]
#[ignore = "needs Java"]
fn java_commits_no_stale_offset_after_a_cluster_reset() {
    leaks_no_commit("java");
}
