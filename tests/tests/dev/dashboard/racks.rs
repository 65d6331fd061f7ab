//! The dashboard's view of the racks of `dev`.

mod faults;

use bytes::BytesMut;
use minikafka_tests::browser::Browser;
use minikafka_tests::dev::Dev;
use minikafka_tests::wire::{Wire, name};
use protocol::messages::FetchRequest;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::request::RequestHeader;
use protocol::{Encodable, Request};
use serde_json::{Value, json};

use super::open;

/// Fetches partition 0 of `orders` from its start. The connection keeps the consumer connected.
fn fetch(kafka: &Dev, node: i64, client: &str, client_rack: &'static str) -> Wire {
    let mut wire = Wire::connect(kafka.address(node)).unwrap();
    fetch_on(&mut wire, client, client_rack, &[0]);
    wire
}

fn fetch_on(wire: &mut Wire, client: &str, client_rack: &'static str, partitions: &[i32]) {
    let partition =
        |index: &i32| FetchPartition::default().with_partition(*index).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(name("orders"))
        .with_partitions(partitions.iter().map(partition).collect());
    // A follower holds the request until it has learned the high watermark.
    let request = FetchRequest::default()
        .with_max_wait_ms(10_000)
        .with_min_bytes(1)
        .with_rack_id(client_rack.into())
        .with_topics(vec![topic]);

    let mut frame = BytesMut::new();
    RequestHeader::put(FetchRequest::KEY, 12, 1, Some(client), &mut frame);
    request.encode(&mut frame, 12).unwrap();
    wire.exchange(&frame).unwrap();
}

/// Waits until an element that matches the selector shows all these texts.
fn wait_in(browser: &Browser, selector: &str, texts: &[&str]) {
    let (selector, texts) = (json!(selector), json!(texts));
    browser.wait_until(&format!(
        "[...document.querySelectorAll({selector})].some(one => {texts}.every(text => one.innerText.includes(text)))"
    ));
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_shows_which_consumers_read_across_racks() {
    let kafka = Dev::three(&["--racks", "a,b,c"]);
    let topic = kafka.put("topics/orders", json!({"partitions": 1, "replicas": 3}));
    kafka.post("topics/orders/records", json!([{"value": "an order"}]));
    let leader = topic["partitions"][0]["leader"].as_i64().unwrap();
    let follower = leader % 3 + 1;
    let rack = ["a", "b", "c"][follower as usize - 1];
    kafka.put(&format!("racks/{rack}"), json!({"clients": ["<b>far*"]}));
    let browser = open(&kafka, 1, "/racks");
    browser.wait_for("No consumer in a rack has read yet.");

    let _far = fetch(&kafka, leader, "<b>far</b>", "");
    wait_in(&browser, ".readers > li", &["<b>far</b>", "other rack", "leader of 1", "It has no client.rack"]);
    wait_in(&browser, "[data-key=share]", &["100% in total"]);

    // All read the same batch, and the consumer without a rack counts neither way.
    let _unplaced = fetch(&kafka, leader, "unplaced", "");
    let _near = fetch(&kafka, follower, "near", rack);
    wait_in(&browser, ".readers > li", &["unplaced", "no rack"]);
    wait_in(&browser, ".readers > li", &["near", "own rack", "follower of 1"]);
    wait_in(&browser, "[data-key=share]", &["50% in total"]);
    browser.wait_until("document.querySelectorAll('.matrix.follower .across').length == 2");

    let _lost = fetch(&kafka, leader, "lost", "<i>z</i>");
    browser.wait_for("No broker is in the rack of client.rack=<i>z</i>.");
    wait_in(&browser, ".matrix.consumer", &["to other racks", "to no rack"]);
    browser.type_into("#consumer-filter", "near");
    browser.wait_until("document.querySelectorAll('.readers > li').length == 1");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_shows_the_links_of_racks_and_cuts_a_rack_off() {
    let kafka = Dev::three(&["--racks", "a,b,c", "--rack-delay", "5ms"]);
    kafka.put("racks/a/links/c", json!({"delay": "10ms", "bytesPerSecond": 1 << 20}));
    let browser = open(&kafka, 1, "");
    browser.click("#views [href$=racks]");
    wait_in(&browser, ".rack[data-key=a]", &["Node 1", "running", "controller"]);
    for text in ["5 ms", "10 ms · max 1.0 MiB/s"] {
        browser.wait_for(text);
    }

    browser.click("[aria-label='Cut off rack c']");
    wait_in(&browser, ".rack.cut", &["Rack c", "Its brokers are cut off"]);
    wait_in(&browser, ".node.cut", &["Node 3", "Its rack is cut off"]);
    assert_eq!(browser.run("return document.querySelectorAll('.wire.cut').length"), 2);
    assert_eq!(kafka.get("racks")["racks"][2]["link"], "drop");

    browser.click("[aria-label='Reconnect rack c']");
    browser.wait_until("!document.querySelector('.cut')");
    assert_eq!(kafka.get("racks")["racks"][2]["link"], "up");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn the_dashboard_neither_shows_nor_requests_racks_if_there_are_none() {
    let kafka = Dev::start(&[]);
    let browser = open(&kafka, 1, "/racks");
    browser.wait_for("1 of 1 broker running");

    assert!(!browser.text().contains("Racks"));
    let requested =
        "return performance.getEntriesByType('resource').some(one => one.name.endsWith('/v1/racks'))";
    assert_eq!(browser.run(requested), false);
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}
