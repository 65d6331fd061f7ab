//! Faults of the built-in ZooKeeper server: outages and expired sessions.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use minikafka_tests::dev::Dev;
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::batch;
use protocol::ErrorCode;
use serde_json::{Value, json};

use crate::links::{controller, create_orders, leader_and_isr, others, wire};

const LONG_SESSIONS: [&str; 3] = ["--zookeeper", "--override", "zookeeper.session.timeout.ms=60000"];

#[test]
fn data_and_sessions_survive_a_zookeeper_outage() {
    let kafka = Dev::three(&["--zookeeper", "--override", "zookeeper.session.timeout.ms=1500"]);
    create_orders(&kafka, &[2, 3]);
    let address = kafka.get("zookeeper")["address"].as_str().unwrap().to_owned();
    for _ in 0..2 {
        assert_eq!(kafka.put("zookeeper", json!({"state": "down"}))["state"], "down");
    }
    assert!(TcpStream::connect(&address).is_err());
    let (began, mut leader) = (Instant::now(), wire(&kafka, 2));
    wait_for("a session's time has passed", || {
        assert_eq!(leader.produce("orders", 0, batch(&["order"])).unwrap().0, ErrorCode::NONE);
        began.elapsed() > Duration::from_millis(1700)
    });
    assert_eq!(kafka.put("zookeeper", json!({"state": "up"})), json!({"state": "up", "address": address}));
    wire(&kafka, 1).create_by_metadata("later");
    assert_eq!(leader_and_isr(&kafka, 1), (2, 2));
    assert!(!kafka.output.text(0).contains("Expiring session"), "{}", kafka.output.tail());
}

#[test]
fn a_node_whose_zookeeper_session_expires_loses_leadership_and_registers_again() {
    let kafka = Dev::three(&LONG_SESSIONS);
    let [first, second] = others(&kafka);
    create_orders(&kafka, &[first, second]);
    // While it is frozen, it cannot register again.
    kafka.put(&format!("nodes/{first}"), json!({"state": "frozen"}));
    kafka.post("zookeeper/expire", json!({"node": first}));
    assert_eq!(leader_and_isr(&kafka, second), (second, 1));
    kafka.put(&format!("nodes/{first}"), json!({"state": "running"}));
    wait_for("it is back", || leader_and_isr(&kafka, first) == (second, 2));

    let (old, from) = (controller(&kafka), kafka.output.len());
    kafka.put("zookeeper", json!({"state": "down"}));
    kafka.post("zookeeper/expire", json!({"node": old}));
    kafka.put("zookeeper", json!({"state": "up"}));
    for news in ["Becoming the active controller", &format!("broker {old} in ZooKeeper was gone")] {
        kafka.output.wait(from, WAIT_TIMEOUT, |line| line.contains(news).then_some(())).expect(news);
    }
}

#[test]
fn a_killed_node_restarts_without_waiting_for_its_old_session() {
    let kafka = Dev::three(&LONG_SESSIONS);
    let (began, path) = (Instant::now(), format!("nodes/{}", controller(&kafka)));
    kafka.put(&path, json!({"state": "killed"}));
    kafka.put(&path, json!({"state": "running"}));
    assert!(began.elapsed() < Duration::from_secs(30));
    assert!(!kafka.output.text(0).contains("Waiting for its session to expire"));
}

#[test]
fn a_frozen_node_loses_partition_leadership_within_seconds() {
    let kafka = Dev::three(&["--zookeeper"]);
    let [first, second] = others(&kafka);
    create_orders(&kafka, &[first, second]);
    let began = Instant::now();
    kafka.put(&format!("nodes/{first}"), json!({"state": "frozen"}));
    wait_for("the other node leads", || leader_and_isr(&kafka, second) == (second, 1));
    assert!(began.elapsed() < Duration::from_secs(12), "Kafka's own session lasts 18 s");
}

#[test]
fn the_zookeeper_routes_require_the_built_in_server() {
    let kafka = Dev::start(&[]);
    for (method, path, body) in [
        ("GET", "zookeeper", Value::Null),
        ("PUT", "zookeeper", json!({"state": "down"})),
        ("POST", "zookeeper/expire", json!({"node": 1})),
    ] {
        let (status, problem) = kafka.call(method, path, &body);
        assert!(status == 409 && problem["detail"].as_str().unwrap().contains("--zookeeper"), "{problem}");
    }
    assert_eq!(Dev::start(&["--zookeeper"]).call("POST", "zookeeper/expire", &json!({"node": 2})).0, 404);
}
