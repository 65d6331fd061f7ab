//! Injected disk faults (full, slow or failing), and recovery after they are cleared.

use std::time::{Duration, Instant};

use minikafka_tests::dev::Dev;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{batch, produce_request};
use protocol::ErrorCode;
use serde_json::{Value, json};

use crate::leaders::{produce, wire, with_orders};

minikafka_tests::dev_in_both_modes!(
    other_brokers_take_over_from_a_broker_with_a_full_disk,
    a_failing_disk_prevents_a_restart_until_the_fault_is_cleared,
    a_slow_disk_delays_writes_but_not_a_kill_or_stop,
);

const ORDERS: &str = "topics/orders/partitions/0";

fn other_brokers_take_over_from_a_broker_with_a_full_disk(mode: &[&str]) {
    let kafka = with_orders(mode, &[]);
    for (offset, node) in [(0, 2), (2, 1)] {
        let disk = format!("nodes/{node}/disk");
        kafka.put(ORDERS, json!({"leader": node}));
        let mut full = wire(&kafka, node);
        assert_eq!(produce(&mut full), (ErrorCode::NONE, offset));
        kafka.put(&disk, json!({"full": true}));
        assert!(!full.fetch("orders", 0, offset, 1000).unwrap().2.is_empty(), "it can be read");
        assert_eq!(produce(&mut full).0, ErrorCode::KAFKA_STORAGE_ERROR);

        let leader = || i64::from(wire(&kafka, 3).partition("orders", 0).unwrap().1);
        wait_for("another leader", || ![node, -1].contains(&leader()));
        let is_only_controller = node == 1 && mode.is_empty();
        let state = if is_only_controller { "running" } else { "failed" };
        wait_for(state, || kafka.get(&format!("nodes/{node}"))["state"] == state);
        kafka.put(ORDERS, json!({"leader": 3}));
        assert_eq!(produce(&mut wire(&kafka, 3)), (ErrorCode::NONE, offset + 1));

        kafka.put(&disk, json!({"full": false}));
        assert_eq!(kafka.put(ORDERS, json!({"isr": null, "leader": node}))["isr"], json!([1, 2, 3]));
        let (error, high_watermark, _) = wire(&kafka, node).fetch("orders", 0, 0, 1000).unwrap();
        assert_eq!((error, high_watermark), (ErrorCode::NONE, offset + 2));
    }
}

fn a_failing_disk_prevents_a_restart_until_the_fault_is_cleared(mode: &[&str]) {
    let kafka = Dev::start(mode);
    let mut only = wire(&kafka, 1);
    only.create_by_metadata("orders");
    assert_eq!(produce(&mut only), (ErrorCode::NONE, 0));
    kafka.put("nodes/1/disk", json!({"failing": true}));
    assert_eq!(only.fetch("orders", 0, 0, 1000).unwrap().0, ErrorCode::KAFKA_STORAGE_ERROR);
    wait_for("failed", || kafka.get("nodes/1")["state"] == "failed");
    let (status, problem) = kafka.call("PUT", "nodes/1", &json!({"state": "running"}));
    assert!(status == 409 && problem.to_string().contains("all log dirs have failed"), "{problem}");
    assert_eq!(kafka.get("nodes/1/disk"), json!({"full": false, "failing": true, "latency": "0s"}));
    kafka.put("nodes/1/disk", json!({"failing": false}));
    assert_eq!(produce(&mut wire(&kafka, 1)), (ErrorCode::NONE, 1));
    assert_eq!(kafka.call("GET", "nodes/2/disk", &Value::Null).0, 404);
}

fn a_slow_disk_delays_writes_but_not_a_kill_or_stop(mode: &[&str]) {
    let kafka = Dev::start(mode);
    wire(&kafka, 1).create_by_metadata("orders");
    kafka.put("nodes/1/disk", json!({"latency": "200ms"}));
    let began = Instant::now();
    assert_eq!(produce(&mut wire(&kafka, 1)), (ErrorCode::NONE, 0));
    assert!(began.elapsed() >= Duration::from_millis(200));

    let hanging = || {
        let mut wire = wire(&kafka, 1);
        let id = wire.send(9, &produce_request("orders", 0, batch(&["slow"]))).unwrap();
        assert!(!wire.is_answered(Duration::from_millis(100)).unwrap(), "{:?}", wire.produced(id));
        (wire, id)
    };
    kafka.put("nodes/1/disk", json!({"latency": "1h"}));
    for state in ["killed", "stopped"] {
        let _waits = hanging();
        kafka.put("nodes/1", json!({"state": state}));
        kafka.put("nodes/1", json!({"state": "running"}));
    }
    let (mut waits, id) = hanging();
    kafka.put("nodes/1/disk", json!({"latency": "0s"}));
    assert_eq!(waits.produced(id).unwrap().0, ErrorCode::NONE);
}
