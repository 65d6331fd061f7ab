//! Clusters whose broker ids do not start at 1.

use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use protocol::ErrorCode;
use serde_json::{Value, json};

use crate::leaders::{produce, wire, with_orders};
use crate::snapshots::{download, refusal};

minikafka_tests::dev_in_both_modes!(
    a_broker_with_id_0_supports_failover_and_snapshots,
    broker_ids_are_kept_when_dev_restarts_on_the_same_data_directory,
);

fn of_nodes(kafka: &Dev, field: &str) -> Value {
    kafka.get("cluster")["nodes"].as_array().unwrap().iter().map(|node| node[field].clone()).collect()
}

fn expect(kafka: &Dev, field: &str, value: Value) {
    kafka.post(
        "expect",
        json!({"that": [{"topic": "orders", "partition": 0, field: value}], "within": "30s"}),
    );
}

fn stop(mut kafka: Dev) {
    drop(kafka.child.stdin.take());
    assert!(kafka.child.wait().unwrap().success());
}

fn a_broker_with_id_0_supports_failover_and_snapshots(mode: &[&str]) {
    let mode = if mode.is_empty() { &["--controllers", "3"] } else { mode };
    let kafka = with_orders(mode, &["--first-broker-id", "0", "--racks", "a,b"]);
    assert_eq!(
        (of_nodes(&kafka, "id"), of_nodes(&kafka, "rack")),
        (json!([0, 1, 2]), json!(["a", "b", "a"]))
    );
    kafka.put("topics/orders/partitions/0", json!({"leader": 0}));
    assert_eq!(produce(&mut wire(&kafka, 0)), (ErrorCode::NONE, 0));
    kafka.post("snapshots", json!({"name": "warm"}));
    assert_eq!(produce(&mut wire(&kafka, 0)), (ErrorCode::NONE, 1));
    kafka.put("nodes/0", json!({"state": "killed"}));
    expect(&kafka, "isr", json!([1, 2]));
    kafka.post("reset", json!({"to": "warm"}));
    expect(&kafka, "isr", json!([0, 1, 2]));
    expect(&kafka, "records", json!(1));

    let archive = tempfile::NamedTempFile::new().unwrap();
    let file = archive.path().to_str().unwrap();
    std::fs::write(file, download(&kafka, "snapshots/warm.tar")).unwrap();
    let copy = Dev::start(&["--from", file]);
    assert_eq!(of_nodes(&copy, "id"), json!([0, 1, 2]));
    expect(&copy, "records", json!(1));
    assert!(refusal(&["--from", file, "--first-broker-id", "1"]).contains("first broker has id 0"));
}

/// Creates a cluster with three brokers and one record, and stops it.
fn write_data(words: &[&str]) {
    let kafka = Dev::three(words);
    kafka.put("topics/orders", json!({}));
    kafka.post("topics/orders/records", json!([{"value": "7"}]));
    stop(kafka);
}

fn broker_ids_are_kept_when_dev_restarts_on_the_same_data_directory(mode: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let words = [mode, &["--data", dir.path().to_str().unwrap()]].concat();
    let with = |option, value| [&words[..], &[option, value]].concat();
    // In ZooKeeper mode, Kafka reserves the ids above 1000 by default.
    write_data(&with("--first-broker-id", "1000"));
    assert!(refusal(&with("--first-broker-id", "0")).contains("first broker has id 1000"));
    let kafka = Dev::start(&with("--brokers", "4"));
    assert_eq!(of_nodes(&kafka, "id"), json!([1000, 1001, 1002, 1003]));
    expect(&kafka, "records", json!(1));
}

#[test]
fn broker_zero_becomes_the_sole_controller_when_three_voters_are_reduced_to_one() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    write_data(&["--data", data, "--controllers", "3", "--first-broker-id", "0"]);
    let kafka = Dev::start(&["--data", data, "--controllers", "1"]);
    assert_eq!(kafka.get("cluster")["controller"], 0);
    expect(&kafka, "records", json!(1));
}

#[test]
fn three_voters_that_were_reduced_to_one_are_not_restored() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    write_data(&["--data", data, "--controllers", "3"]);
    stop(Dev::start(&["--data", data, "--controllers", "1"]));

    assert!(refusal(&["--data", data, "--controllers", "3"]).contains("from a cluster with one controller"));
    expect(&Dev::start(&["--data", data]), "records", json!(1));
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_shows_and_controls_broker_zero() {
    let kafka = Dev::start(&["--first-broker-id", "0"]);
    kafka.put("topics/orders", json!({}));
    let browser = Browser::open(&format!("http://{}/#orders", kafka.address(0)), (1200, 900));
    browser.wait_until("document.querySelectorAll(\".node[data-key='0'] .leader\").length == 1");
    browser.wait_for("controller");
    assert!(!browser.text().contains("no leader"));
    browser.click("[aria-label='Cut off node 0'][aria-disabled=false]");
    browser.wait_for("Cut off from clients and nodes");
}
