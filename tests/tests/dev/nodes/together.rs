//! Control API calls that overlap with a fault or with each other.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread::scope;

use minikafka_tests::dev::{Dev, call};
use minikafka_tests::wire::batch;
use protocol::ErrorCode;
use serde_json::{Value, json};

use super::set;
use crate::leaders::{produce, wire, with_orders};
use crate::links::{controller, create_orders_with_partitions};

minikafka_tests::dev_in_both_modes!(
    a_snapshot_uses_the_current_leaders_log_while_the_former_leader_is_disconnected,
    concurrent_changes_to_one_partition_are_serialized,
);

const ORDERS: &str = "topics/orders/partitions/0";

fn wait_for(kafka: &Dev, subject: Value) {
    kafka.post("expect", json!({"that": [subject], "within": "30s"}));
}

fn assert_conflict((status, problem): (u16, Value), detail: &str) {
    assert!(status == 409 && problem["detail"].as_str().unwrap().contains(detail), "{problem}");
}

fn a_snapshot_uses_the_current_leaders_log_while_the_former_leader_is_disconnected(mode: &[&str]) {
    let kafka = with_orders(mode, &[]);
    // In ZooKeeper mode, node 3 then has heard of more changes than the nodes that have started again.
    (0..12).for_each(|turn| drop(kafka.put(ORDERS, json!({"leader": turn % 3 + 1}))));
    for node in [1, 2] {
        set(&kafka, node, "stopped");
        set(&kafka, node, "running");
    }
    kafka.put(ORDERS, json!({"isr": null, "leader": 3}));
    assert_eq!(produce(&mut wire(&kafka, 3)), (ErrorCode::NONE, 0));
    kafka.put("nodes/3/link", json!({"nodes": "drop"}));
    wait_for(&kafka, json!({"topic": "orders", "partition": 0, "isr": [1, 2]}));
    kafka.put(ORDERS, json!({"leader": 1}));
    assert_eq!(produce(&mut wire(&kafka, 1)), (ErrorCode::NONE, 1));
    kafka.post("snapshots", json!({"name": "cut"}));

    kafka.put("nodes/3/link", json!({"nodes": "up"}));
    kafka.put("topics/everywhere", json!({"partitions": 1, "replicas": 3}));
    assert_eq!(kafka.put(ORDERS, json!({"leader": 3}))["leader"], 3);

    kafka.post("reset", json!({"to": "cut"}));
    assert_eq!(produce(&mut wire(&kafka, 1)), (ErrorCode::NONE, 2));
}

fn concurrent_changes_to_one_partition_are_serialized(mode: &[&str]) {
    let kafka = with_orders(mode, &[]);
    let address = kafka.address(1);
    scope(|threads| {
        for node in 1..=3 {
            threads.spawn(move || {
                let (status, roles) = call(address, "PUT", ORDERS, &json!({"isr": [node]})).unwrap();
                assert_eq!((status, &roles["isr"]), (200, &json!([node])), "{roles}");
                assert!(!roles["keptOut"].as_array().unwrap().contains(&json!(node)), "{roles}");
            });
        }
    });
}

/// A new controller sends UpdateMetadata a round trip before LeaderAndIsr. It runs on one of the two new leaders,
/// so the other is a rack away.
#[test]
fn a_leader_change_returns_only_after_a_new_zookeeper_controller_has_made_the_replica_lead() {
    let kafka = Dev::three(&["--zookeeper", "--racks", "a,b,c", "--rack-delay", "100ms"]);
    let cut = controller(&kafka);
    let (one, other) = (cut % 3 + 1, (cut + 1) % 3 + 1);
    create_orders_with_partitions(&kafka, &[&[cut, one, other], &[cut, other, one]]);

    kafka.put(&format!("nodes/{cut}/link"), json!({"nodes": "drop"}));
    wait_for(&kafka, json!({"topic": "orders", "partition": 0, "leader": one}));
    scope(|threads| {
        for (partition, leader) in [(0, one), (1, other)] {
            let kafka = &kafka;
            threads.spawn(move || {
                kafka.put(&format!("topics/orders/partitions/{partition}"), json!({"leader": leader}));
                let produced = wire(kafka, leader).produce("orders", partition, batch(&["order"]));
                assert_eq!(produced.unwrap(), (ErrorCode::NONE, 0));
            });
        }
    });
}

/// The node waits during startup, because ZooKeeper is down. A cluster reset then starts it again.
#[test]
fn a_node_that_is_waiting_for_zookeeper_can_be_stopped() {
    let kafka = with_orders(&["--zookeeper"], &[]);
    kafka.put("zookeeper", json!({"state": "down"}));
    assert_conflict(kafka.call("PUT", ORDERS, &json!({"leader": 1})), "ZooKeeper is down");
    set(&kafka, 2, "killed");
    let (address, running) = (kafka.address(1), json!({"state": "running"}));
    scope(|threads| {
        let start = threads.spawn(|| call(address, "PUT", "nodes/2", &running).unwrap());
        wait_for(&kafka, json!({"node": 2, "state": "starting"}));
        set(&kafka, 2, "stopped");
        assert_eq!(start.join().unwrap().0, 409);
    });
    assert_conflict(kafka.call("PUT", "nodes/2", &running), "ZooKeeper, which is down");
    assert_eq!(kafka.post("reset", json!({}))["nodes"][1]["state"], "running");
}

#[test]
fn a_topic_can_be_recreated_after_a_frozen_controller_missed_its_deletion() {
    let kafka = with_orders(&["--zookeeper"], &[]);
    let controller = controller(&kafka);
    set(&kafka, controller, "frozen");
    let others: Vec<i64> = (1..=3).filter(|node| *node != controller).collect();
    wait_for(&kafka, json!({"topic": "orders", "partition": 0, "isr": others}));
    let deleted = kafka.delete("topics/orders");
    set(&kafka, controller, "running");
    assert_ne!(kafka.put("topics/orders", json!({"replicas": 3}))["id"], deleted["id"]);
}

#[test]
fn a_disk_fault_can_be_cleared_while_its_node_is_frozen() {
    let kafka = with_orders(&[], &[]);
    kafka.put(ORDERS, json!({"leader": 1}));
    kafka.put("nodes/1/disk", json!({"full": true}));
    assert_eq!(produce(&mut wire(&kafka, 1)).0, ErrorCode::KAFKA_STORAGE_ERROR);
    set(&kafka, 1, "frozen");
    kafka.put("nodes/1/disk", json!({"full": false}));
    set(&kafka, 1, "running");
    kafka.put(ORDERS, json!({"leader": 1}));
    assert_eq!(produce(&mut wire(&kafka, 1)), (ErrorCode::NONE, 0));
}

#[test]
fn freezing_a_node_does_not_freeze_an_open_http_connection() {
    let kafka = Dev::start(&[]);
    kafka.get("cluster");
    let mut early = TcpStream::connect(kafka.address(1)).unwrap();
    set(&kafka, 1, "frozen");
    early.set_read_timeout(Some(minikafka_tests::node::WAIT_TIMEOUT)).unwrap();
    early.write_all(b"GET /v1/nodes/1 HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    early.read_to_string(&mut answer).unwrap();
    assert!(answer.contains(r#""state":"frozen""#), "{answer}");
}
