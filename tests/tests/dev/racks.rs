//! Racks: the distance between them, the traffic across them, and the conditions about them.

use std::time::{Duration, Instant};

use client::Client;
use minikafka_tests::dev::Dev;
use minikafka_tests::node::ports::free_ports;
use minikafka_tests::scrape::Scrape;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::messages::FetchRequest;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::{ErrorCode, StrBytes};
use serde_json::{Value, json};

use crate::links::{create_orders, wire};

minikafka_tests::dev_in_both_modes!(
    write_with_acks_all_takes_a_round_trip_between_racks_and_pipelined_writes_overlap,
    topic_that_survives_the_loss_of_a_rack_takes_writes_while_the_rack_is_cut_off,
);

const RACKS: [&str; 2] = ["--racks", "a,b,c"];

/// Fetches `orders-0` from the start, and returns the size of the records.
fn fetch(wire: &mut Wire, rack: &str) -> usize {
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(name("orders")).with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_max_wait_ms(10_000)
        .with_min_bytes(1)
        .with_rack_id(StrBytes::from_string(rack.to_owned()))
        .with_topics(vec![topic]);
    wire.call(12, &request).unwrap().responses[0].partitions[0]
        .records
        .as_ref()
        .map_or(0, |bytes| bytes.len())
}

fn duration_of<T>(work: impl FnOnce() -> T) -> Duration {
    let began = Instant::now();
    work();
    began.elapsed()
}

fn expect_soon(kafka: &Dev, condition: Value) {
    kafka.post("expect", json!({"that": [condition], "within": "30s"}));
}

/// Returns why a condition does not hold now.
fn unmet(kafka: &Dev, condition: Value) -> String {
    let (status, problem) = kafka.call("POST", "expect", &json!({"that": [condition]}));
    assert_eq!(status, 409, "{problem}");
    problem["detail"].as_str().unwrap().to_owned()
}

fn write_with_acks_all_takes_a_round_trip_between_racks_and_pipelined_writes_overlap(mode: &[&str]) {
    let kafka = Dev::three(&[mode, &RACKS, &["--rack-delay", "200ms"]].concat());
    create_orders(&kafka, &[1, 2, 3]);
    let mut leader = wire(&kafka, 1);
    assert_eq!(leader.produce("orders", 0, batch(&["first"])).unwrap(), (ErrorCode::NONE, 0));

    let began = Instant::now();
    let ids = [(); 50].map(|()| leader.send(9, &produce_request("orders", 0, batch(&["order"]))).unwrap());
    assert_eq!(leader.produced(ids[0]).unwrap(), (ErrorCode::NONE, 1));
    assert!(began.elapsed() >= Duration::from_millis(400));

    // One round trip for each write would take this long.
    expect_soon(&kafka, json!({"topic": "orders", "end": 51, "leader": 1, "isr": [1, 2, 3]}));
    assert!(began.elapsed() < Duration::from_millis(400) * 50);
}

#[test]
fn distance_applies_to_the_open_connection_of_a_placed_client_until_a_reset() {
    let kafka = Dev::three(&RACKS);
    let mut open = wire(&kafka, 1);
    open.all_topics().unwrap();

    let link = kafka.put("racks/b/links/a", json!({"delay": "40ms"}));
    assert_eq!(link, json!({"between": ["b", "a"], "delay": "40ms", "bytesPerSecond": 0}));
    kafka.put("racks/b", json!({"clients": ["wi*"]}));
    for wire in [&mut open, &mut wire(&kafka, 1)] {
        assert!(duration_of(|| wire.all_topics().unwrap()) >= Duration::from_millis(80));
    }

    kafka.post("reset", json!({}));
    open.all_topics().expect("the connection stays open");
    let racks = kafka.get("racks");
    assert_eq!((&racks["links"][0]["delay"], &racks["racks"][1]["clients"]), (&json!("0s"), &json!([])));

    kafka.put("racks/a/links/c", json!({"delay": "40ms"}));
    kafka.put("racks/c", json!({"clients": ["wire"]}));
    assert!(duration_of(|| open.all_topics().unwrap()) >= Duration::from_millis(80));
}

#[test]
fn client_rack_places_a_consumer_and_the_rate_limits_its_fetch() {
    let kafka = Dev::three(&RACKS);
    create_orders(&kafka, &[1]);
    wire(&kafka, 1).produce("orders", 0, batch(&[vec![7; 50_000]])).unwrap();

    kafka.put("racks/a/links/b", json!({"delay": "25ms", "bytesPerSecond": 250_000}));
    let took = duration_of(|| assert!(fetch(&mut wire(&kafka, 1), "b") > 50_000));
    assert!(took >= Duration::from_millis(250), "{took:?}");
}

#[test]
fn metrics_and_traffic_count_the_bytes_that_were_sent_by_rack() {
    let metrics = format!("127.0.0.1:{}", free_ports::<1>()[0]);
    let kafka = Dev::three(&[&RACKS[..], &["--metrics", &format!("http://{metrics}")]].concat());
    create_orders(&kafka, &[1, 2]);
    wire(&kafka, 1).produce("orders", 0, batch(&["order"])).unwrap();

    let bytes = fetch(&mut wire(&kafka, 1), "a");
    assert_eq!(fetch(&mut wire(&kafka, 1), "b"), 0, "it is sent to the follower");
    for rack in ["", "c", "invented", "also-invented"] {
        assert_eq!(fetch(&mut wire(&kafka, 1), rack), bytes);
    }

    let scrape = Scrape::of(&metrics);
    for (reader, locality, rack, fetches) in [
        ("follower", "cross_rack", "b", 1),
        ("consumer", "same_rack", "a", 1),
        ("consumer", "cross_rack", "b", 0),
        ("consumer", "cross_rack", "c", 1),
        ("consumer", "cross_rack", "", 2),
        ("consumer", "unknown", "", 1),
    ] {
        let labels = [("reader", reader), ("locality", locality), ("rack", rack)];
        let counted = scrape.value("minikafka_rack_bytes_out_total", &labels);
        assert_eq!(counted as usize, fetches * bytes, "{labels:?}");
    }
    assert_eq!(scrape.sum("minikafka_rack_bytes_out_total") as usize, 6 * bytes);

    let traffic = &kafka.get("racks")["traffic"];
    assert_eq!(traffic[0], json!({"reader": "consumer", "from": "a", "to": null, "bytes": bytes}));
    assert_eq!(traffic[5], json!({"reader": "follower", "from": "a", "to": "b", "bytes": bytes}));
}

#[test]
fn group_reads_its_own_rack_only_with_client_rack_and_a_replica_there() {
    let kafka = Dev::three(&RACKS);
    create_orders(&kafka, &[1, 2]);
    let runtime = tokio::runtime::Runtime::new().unwrap();

    for (group, rack, why_not) in [
        ("near", Some("b"), None),
        ("forgetful", None, Some("does not set client.rack")),
        ("far", Some("c"), Some("in rack c reads orders-0 from node 1 in rack a")),
    ] {
        let mut client =
            Client::builder().bootstrap_servers(kafka.bootstrap()).client_id(group).group_id(group);
        if let Some(rack) = rack {
            client = client.client_rack(rack);
        }
        runtime.spawn(async move {
            let mut consumer = client.build().unwrap().consumer().unwrap();
            consumer.subscribe(["orders"]).unwrap();
            while consumer.recv().await.is_ok() {}
        });

        expect_soon(&kafka, json!({"group": group, "readsOwnRack": why_not.is_none()}));
        expect_soon(&kafka, json!({"client": group, "topic": "orders", "readsOwnRack": why_not.is_none()}));
        if let Some(why) = why_not {
            let detail = unmet(&kafka, json!({"group": group, "readsOwnRack": true}));
            assert!(detail.contains(why), "{detail}");
        }
    }

    for expected in [true, false] {
        let detail = unmet(&kafka, json!({"client": "absent", "topic": "orders", "readsOwnRack": expected}));
        assert!(detail.contains("readsOwnRack is unknown"), "{detail}");
    }
}

fn topic_that_survives_the_loss_of_a_rack_takes_writes_while_the_rack_is_cut_off(mode: &[&str]) {
    let quorum: &[&str] = if mode.is_empty() { &["--controllers", "3"] } else { &[] };
    let kafka = Dev::three(&[mode, quorum, &RACKS, &["--rack-delay", "20ms"]].concat());
    create_orders(&kafka, &[2, 3]);
    kafka.put("topics/local", json!({"partitions": 1, "replicas": 1}));

    expect_soon(&kafka, json!({"topic": "orders", "survivesRackLoss": true}));
    let detail = unmet(&kafka, json!({"topic": "local", "survivesRackLoss": true}));
    assert!(detail.contains("local-0 has 0 in-sync replicas outside rack"), "{detail}");

    let rack = kafka.put("racks/b", json!({"link": "refuse"}));
    assert_eq!(rack, json!({"name": "b", "nodes": [2], "link": "refuse", "clients": []}));
    assert!(wire(&kafka, 2).all_topics().is_err());
    expect_soon(&kafka, json!({"topic": "orders", "leader": 3}));
    assert_eq!(kafka.post("topics/orders/records", json!([{"value": "order"}]))["records"][0]["offset"], 0);
    expect_soon(&kafka, json!({"topic": "orders", "survivesRackLoss": false}));

    kafka.put("racks/b", json!({"link": "up"}));
    expect_soon(&kafka, json!({"topic": "orders", "survivesRackLoss": true}));
}

#[test]
fn nothing_survives_the_loss_of_the_rack_with_the_only_controller() {
    let kafka = Dev::three(&RACKS);
    create_orders(&kafka, &[1, 2, 3]);

    let detail = unmet(&kafka, json!({"topic": "orders", "survivesRackLoss": true}));
    assert!(detail.contains("--controllers 3"), "{detail}");
    let rack = kafka.put("racks/a", json!({"link": "drop"}));
    assert!(rack["warning"].as_str().unwrap().contains("--controllers 3"), "{rack}");
}

#[test]
fn quorum_that_has_lost_a_controller_does_not_survive_the_loss_of_another_rack() {
    let kafka = Dev::start(&[&RACKS[..], &["--brokers", "5", "--controllers", "3"]].concat());
    create_orders(&kafka, &[3, 4, 5]);
    expect_soon(&kafka, json!({"topic": "orders", "survivesRackLoss": true}));

    kafka.put("nodes/2", json!({"state": "killed"}));
    let detail = unmet(&kafka, json!({"topic": "orders", "survivesRackLoss": true}));
    assert!(detail.contains("already down"), "{detail}");
}

#[test]
fn invalid_requests_about_racks_name_their_cause() {
    let (with_racks, without) = (Dev::three(&RACKS), Dev::start(&[]));
    let condition = |condition: Value| json!({"that": [condition]});

    for (kafka, method, path, body, status, cause) in [
        (&with_racks, "PUT", "racks/d", json!({"link": "drop"}), 404, "not the rack of any broker"),
        (&with_racks, "PUT", "racks/a/links/a", json!({}), 400, "itself"),
        (&with_racks, "PUT", "racks/a/links/b", json!({"delay": "2s"}), 400, "500ms"),
        (&with_racks, "PUT", "racks/a/links/b", json!({"bytesPerSecond": 5}), 400, "at least 10000"),
        (
            &with_racks,
            "POST",
            "expect",
            condition(json!({"client": "app", "readsOwnRack": true})),
            400,
            "topic",
        ),
        (&without, "PUT", "racks/a", json!({"link": "drop"}), 404, "--racks"),
        (
            &without,
            "POST",
            "expect",
            condition(json!({"group": "app", "readsOwnRack": false})),
            400,
            "--racks",
        ),
    ] {
        let (found, problem) = kafka.call(method, path, &body);
        assert!(found == status && problem["detail"].as_str().unwrap().contains(cause), "{path}: {problem}");
    }
}
