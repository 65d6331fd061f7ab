//! Killing, freezing and stopping nodes, the lifetime of the `dev` process, and access to the control API.

mod together;

use std::net::TcpStream;
use std::time::Duration;

use minikafka_tests::dev::{Dev, call};
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::wire::http::exchange;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;
use protocol::messages::ApiVersionsRequest;
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    records_survive_killing_and_stopping_nodes,
    a_frozen_node_ignores_kafka_requests_but_serves_the_control_api,
    the_control_api_stays_reachable_after_the_last_node_is_killed,
);

fn set(kafka: &Dev, node: i64, state: &str) {
    assert_eq!(kafka.put(&format!("nodes/{node}"), json!({"state": state}))["state"], state);
}

fn wire(kafka: &Dev, node: i64) -> Wire {
    Wire::connect(kafka.address(node)).expect("it listens")
}

fn records_survive_killing_and_stopping_nodes(mode: &[&str]) {
    let kafka = Dev::three(mode);
    wire(&kafka, 1).create_by_metadata("orders");
    for (offset, state) in (0..).zip(["killed", "stopped", "killed"]) {
        let node = offset % 2 + 2;
        let mut before = wire(&kafka, node);
        set(&kafka, node, state);
        assert!(before.all_topics().is_err(), "its connections have ended");
        assert!(TcpStream::connect(kafka.address(node)).is_err(), "its port is closed");
        let (_, leader, _) = wire(&kafka, 1).partition("orders", 0).unwrap();
        assert_ne!(i64::from(leader), node);
        let produced = wire(&kafka, leader.into()).produce("orders", 0, batch(&["order"]));
        assert_eq!(produced.unwrap(), (ErrorCode::NONE, offset));
        set(&kafka, node, "running");
        assert!(wire(&kafka, node).all_topics().unwrap().contains_key("orders"));
    }
}

fn a_frozen_node_ignores_kafka_requests_but_serves_the_control_api(mode: &[&str]) {
    let kafka = Dev::three(mode);
    let mut before = wire(&kafka, 2);
    before.all_topics().unwrap();
    let steer =
        |state| call(kafka.address(2), "PUT", "nodes/2", &json!({"state": state})).expect("an answer").0;
    assert_eq!(steer("frozen"), 200);
    let mut waiting = [before, wire(&kafka, 2)]
        .map(|mut wire| (wire.send(0, &ApiVersionsRequest::default()).unwrap(), wire));
    for (_, wire) in &mut waiting {
        assert!(!wire.is_answered(Duration::from_millis(100)).unwrap());
    }
    assert_eq!(steer("running"), 200);
    for (id, wire) in &mut waiting {
        assert_eq!(wire.receive::<ApiVersionsRequest>(0, *id).unwrap().error_code, 0);
    }
    set(&kafka, 2, "frozen");
    set(&kafka, 2, "killed");
    set(&kafka, 2, "running");
}

fn the_control_api_stays_reachable_after_the_last_node_is_killed(mode: &[&str]) {
    let kafka = Dev::start(mode);
    assert_eq!(wire(&kafka, 1).create_topic("orders", 1).unwrap(), ErrorCode::NONE);
    wire(&kafka, 1).produce("orders", 0, batch(&["before"])).unwrap();
    set(&kafka, 1, "killed");
    assert!(wire(&kafka, 1).all_topics().is_err());
    assert_eq!(kafka.get("cluster")["controller"], Value::Null);
    set(&kafka, 1, "running");
    assert_eq!(wire(&kafka, 1).produce("orders", 0, batch(&["after"])).unwrap(), (ErrorCode::NONE, 1));
}

#[test]
fn a_new_controller_is_elected_when_the_active_one_is_killed() {
    let kafka = Dev::three(&["--controllers", "3", "--racks", "a,b"]);
    let cluster = kafka.get("cluster");
    assert_eq!([0, 1, 2].map(|at| cluster["nodes"][at]["rack"].clone()), ["a", "b", "a"]);
    let active = cluster["controller"].as_i64().unwrap();
    set(&kafka, active, "killed");
    assert_ne!(kafka.get("cluster")["controller"].as_i64().unwrap(), active);
    set(&kafka, active, "running");
    assert_eq!(wire(&kafka, active).create_topic("orders", 1).unwrap(), ErrorCode::NONE);
}

#[test]
fn the_cluster_exits_when_its_standard_input_closes() {
    let mut kafka = Dev::three(&[]);
    set(&kafka, 2, "frozen");
    drop(kafka.child.stdin.take());
    assert!(kafka.output.wait_end(WAIT_TIMEOUT));
    assert!(kafka.child.wait().unwrap().success());
}

#[test]
fn invalid_node_requests_are_rejected_with_a_reason() {
    let kafka = Dev::start(&[]);
    for (method, path, body, status, detail) in [
        ("PUT", "nodes/1", json!({"state": "frozn"}), 400, "nearest: frozen"),
        ("PUT", "nodes/1", json!({"state": "starting"}), 400, "state must be"),
        ("PUT", "nodes/7", json!({"state": "killed"}), 404, "the nodes are [1]"),
        ("GET", "nodes/1?x=1", Value::Null, 400, "x is not a valid field"),
        ("GET", "clustr", Value::Null, 404, "nearest: /v1/cluster"),
        ("DELETE", "cluster", Value::Null, 405, "GET"),
    ] {
        let (got, problem) = kafka.call(method, path, &body);
        assert!(got == status && problem["detail"].as_str().unwrap().contains(detail), "{path}: {problem}");
    }
    assert!(kafka.get("openapi.json")["paths"]["/v1/nodes/{node}"]["put"].is_object());
}

/// Requests from a foreign origin or host are rejected. With an authorizer, the API is off by default.
#[test]
fn the_control_api_rejects_untrusted_requests() {
    let order = |kafka: &Dev, headers: &str| {
        let request = format!(
            "PUT /v1/nodes/1 HTTP/1.1\r\nConnection: close\r\n{headers}\r\n\r\n{{\"state\":\"running\"}}"
        );
        exchange(kafka.address(1), request.as_bytes()).map(|answer| answer.status).ok()
    };
    let good = "Host: localhost\r\nContent-Type: application/json\r\nContent-Length: 19";
    let kafka = Dev::start(&[]);
    for (headers, status) in [
        (format!("{good}\r\nOrigin: http://localhost"), 200),
        (format!("{good}\r\nOrigin: http://a.example"), 403),
        (format!("{good}\r\nOrigin: null"), 403),
        (good.replace("localhost", "a.example"), 403),
        (good.replace("application/json", "text/plain"), 415),
        (good.replace("19", "5000000"), 413),
    ] {
        assert_eq!(order(&kafka, &headers), Some(status), "{headers}");
    }
    let acls = [
        "--override",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "--override",
        "super.users=User:ANONYMOUS",
    ];
    assert_eq!(order(&Dev::start(&["--steer", "off"]), good), Some(403));
    assert_eq!(order(&Dev::start(&acls), good), Some(403));
    assert_eq!(order(&Dev::start(&[&acls[..], &["--steer", "loopback"]].concat()), good), Some(200));
}
