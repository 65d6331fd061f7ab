//! Rules: errors, delays, holds, closed connections and throttling.

mod causes;
mod every_api;
mod members;
mod outcomes;
mod precision;

use std::time::{Duration, Instant};

use client::{Client, Record};
use minikafka_tests::dev::Dev;
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::ErrorCode;
use protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{BrokerId, CreateTopicsRequest, FetchRequest, MetadataRequest};
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    every_fault_can_be_injected_into_every_api,
    the_first_matching_error_rule_applies_and_each_rule_counts_its_hits,
    a_rule_on_a_produce_response_fires_only_after_the_record_is_replicated,
    a_lost_produce_response_duplicates_the_record_only_without_idempotence,
);

/// Long enough for a response that must not come.
const SILENCE: Duration = Duration::from_millis(50);

pub(crate) fn wire(kafka: &Dev, node: i64) -> Wire {
    Wire::connect(kafka.address(node)).expect("it listens")
}

/// Creates a topic of two partitions with these replicas. Node 1 leads both.
pub(crate) fn create(kafka: &Dev, topic: &str, replicas: i32) {
    let partition = |index| {
        let brokers = (1..=replicas).map(BrokerId).collect();
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(brokers)
    };
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(vec![partition(0), partition(1)]);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let controller = until(kafka, "cluster", |cluster| cluster["controller"].is_i64())["controller"].as_i64();
    assert_eq!(wire(kafka, controller.unwrap()).call(7, &request).unwrap().topics[0].error_code, 0);
}

/// Asks until the answer is as wanted.
pub(crate) fn until(kafka: &Dev, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    until_value(path, || kafka.get(path), is_wanted)
}

/// Returns the id.
pub(crate) fn add(kafka: &Dev, rule: Value) -> String {
    kafka.post("rules", rule)["id"].as_str().unwrap().to_owned()
}

fn hits(kafka: &Dev, rule: &str) -> usize {
    kafka.get(&format!("rules/{rule}"))["hits"].as_u64().unwrap() as usize
}

fn wait_for_hits(kafka: &Dev, rule: &str, hits: usize) {
    until(kafka, &format!("rules/{rule}"), |rule| rule["hits"] == hits);
}

fn produce(wire: &mut Wire, topic: &str) -> (ErrorCode, i64) {
    wire.produce(topic, 0, batch(&["order"])).unwrap()
}

fn send(wire: &mut Wire, acks: i16) -> i32 {
    wire.send(9, &produce_request("orders", 0, batch(&["order"])).with_acks(acks)).unwrap()
}

/// The high watermark.
fn committed(kafka: &Dev, topic: &str) -> i64 {
    wire(kafka, 1).fetch(topic, 0, 0, 1).unwrap().1
}

fn with_orders(mode: &[&str], brokers: i32) -> Dev {
    let kafka = Dev::start(&[&["--brokers", &brokers.to_string()], mode].concat());
    create(&kafka, "orders", brokers);
    kafka
}

fn every_fault_can_be_injected_into_every_api(mode: &[&str]) {
    every_api::answers_each_fault(mode);
}

fn the_first_matching_error_rule_applies_and_each_rule_counts_its_hits(mode: &[&str]) {
    let kafka = with_orders(mode, 1);
    create(&kafka, "bills", 1);
    let when = json!({"api": "Produce", "topic": "orders", "client": "wi*", "node": 1});
    let first =
        add(&kafka, json!({"when": when, "then": {"error": "NOT_ENOUGH_REPLICAS"}, "after": 1, "times": 2}));
    let second = add(
        &kafka,
        json!({"when": when, "then": {"error": "REQUEST_TIMED_OUT"}, "after": 1, "times": 1, "at": "answer"}),
    );
    let mut wire = wire(&kafka, 1);
    assert_eq!(produce(&mut wire, "bills"), (ErrorCode::NONE, 0));
    let (few, late) = ((ErrorCode::NOT_ENOUGH_REPLICAS, -1), (ErrorCode::REQUEST_TIMED_OUT, -1));
    for wanted in [(ErrorCode::NONE, 0), few, few, late, (ErrorCode::NONE, 2)] {
        assert_eq!(produce(&mut wire, "orders"), wanted);
    }
    assert_eq!((hits(&kafka, &first), hits(&kafka, &second)), (2, 1));

    add(
        &kafka,
        json!({"when": {"topic": "orders", "partition": 1}, "then": {"error": "KAFKA_STORAGE_ERROR"}}),
    );
    let mut both = produce_request("orders", 0, batch(&["order"]));
    let partitions = &mut both.topic_data[0].partition_data;
    partitions.push(partitions[0].clone().with_index(1));
    let answered = wire.call(9, &both).unwrap().responses.remove(0).partition_responses;
    let results: Vec<_> = answered.iter().map(|p| (ErrorCode(p.error_code), p.base_offset)).collect();
    assert_eq!(results, [(ErrorCode::NONE, 3), (ErrorCode::KAFKA_STORAGE_ERROR, -1)]);
}

fn a_rule_on_a_produce_response_fires_only_after_the_record_is_replicated(mode: &[&str]) {
    let kafka = with_orders(mode, 3);
    let mut wire = wire(&kafka, 1);
    produce(&mut wire, "orders");
    let followers =
        add(&kafka, json!({"when": {"api": "Fetch", "node": 1}, "then": {"hold": true}, "between": true}));
    let lost = add(&kafka, json!({"when": {"api": "Produce"}, "then": {"close": true}, "at": "answer"}));
    let id = send(&mut wire, -1);
    until(&kafka, "requests?api=Produce", |found| found["requests"][1]["state"] == "waiting");
    let held = until(&kafka, &format!("requests?rule={followers}"), |found| found["requests"][0].is_object());
    assert!(held["requests"][0]["from"].as_i64().unwrap() > 1, "{held}");
    assert!(!wire.is_answered(SILENCE).unwrap());
    assert_eq!((hits(&kafka, &lost), committed(&kafka, "orders")), (0, 1));
    kafka.delete(&format!("rules/{followers}"));
    assert!(wire.produced(id).is_err());
    assert_eq!((hits(&kafka, &lost), committed(&kafka, "orders")), (1, 2));
}

/// `MINIKAFKA_LOST_RESPONSES` sets the number of rounds.
fn a_lost_produce_response_duplicates_the_record_only_without_idempotence(mode: &[&str]) {
    let rounds = std::env::var("MINIKAFKA_LOST_RESPONSES").map_or(20, |rounds| rounds.parse().unwrap());
    let kafka = Dev::three(mode);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    for (topic, is_idempotent, copies) in [("once", true, 1), ("twice", false, 2)] {
        create(&kafka, topic, 3);
        let client = Client::builder().set("bootstrap.servers", kafka.bootstrap()).unwrap();
        let client = client.enable_idempotence(is_idempotent).linger(Duration::ZERO);
        let pause = Duration::from_millis(1);
        let producer =
            client.retry_backoff(pause).reconnect_backoff(pause).build().unwrap().producer().unwrap();
        for round in 1..=rounds {
            let when = json!({"api": "Produce", "topic": topic});
            let rule =
                add(&kafka, json!({"when": when, "then": {"close": true}, "at": "answer", "times": 1}));
            let record = Record::to(topic).partition(0).value("order");
            runtime.block_on(async { producer.send(record).await.unwrap().await.unwrap() });
            assert_eq!(kafka.delete(&format!("rules/{rule}"))["hits"], 1);
            assert_eq!(committed(&kafka, topic), round * copies);
        }
    }
}

/// The held request counts as one hit of the rule.
#[test]
fn holding_a_request_with_a_rule_preserves_request_order() {
    let kafka = with_orders(&[], 1);
    let mut wire = wire(&kafka, 1);
    for (at, before, meanwhile) in [("arrival", 0, 0), ("answer", 3, 4)] {
        let rule =
            add(&kafka, json!({"when": {"api": "Produce"}, "then": {"hold": true}, "at": at, "times": 1}));
        let ids = [(); 3].map(|()| send(&mut wire, -1));
        wait_for_hits(&kafka, &rule, 1);
        assert!(!wire.is_answered(SILENCE).unwrap());
        assert_eq!(committed(&kafka, "orders"), meanwhile);
        assert_eq!(kafka.delete(&format!("rules/{rule}"))["hits"], 1);
        assert_eq!(ids.map(|id| wire.produced(id).unwrap().1), [before, before + 1, before + 2]);
    }
    assert_eq!(kafka.get("requests?api=Produce")["requests"].as_array().unwrap().len(), 6);
}

/// A delayed produce request with acks=0 is still executed.
#[test]
fn a_request_delayed_by_a_rule_is_dropped_when_its_client_disconnects() {
    let kafka = with_orders(&[], 1);
    for (acks, at, then, state, records) in [
        (-1, "arrival", json!({"hold": true}), "closed", 0),
        (-1, "arrival", json!({"delay": "1h"}), "closed", 0),
        (-1, "answer", json!({"hold": true}), "closed", 1),
        (0, "arrival", json!({"delay": "50ms"}), "unanswered", 2),
        (0, "arrival", json!({"close": true}), "closed", 2),
        (0, "answer", json!({"close": true}), "closed", 3),
        (0, "answer", json!({"error": "NOT_ENOUGH_REPLICAS"}), "closed", 4),
    ] {
        let rule = add(&kafka, json!({"when": {"api": "Produce"}, "then": then, "at": at}));
        let mut wire = wire(&kafka, 1);
        send(&mut wire, acks);
        wait_for_hits(&kafka, &rule, 1);
        drop(wire);
        until(&kafka, &format!("requests?rule={rule}"), |found| found["requests"][0]["state"] == state);
        kafka.delete("rules");
        assert_eq!(committed(&kafka, "orders"), records, "acks={acks}: {then} at {at}");
    }
}

#[test]
fn a_fetch_that_was_already_waiting_does_not_bypass_a_new_fault_rule() {
    let kafka = with_orders(&[], 1);
    let partition = FetchPartition::default().with_partition_max_bytes(1000);
    let topic = FetchTopic::default().with_topic(name("orders")).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_max_wait_ms(600_000).with_min_bytes(1).with_session_epoch(0);
    let mut consumer = wire(&kafka, 1);
    let id = consumer.send(12, &fetch.clone().with_topics(vec![topic])).unwrap();
    until(&kafka, "requests?api=Fetch", |found| found["requests"][0]["state"] == "waiting");
    add(
        &kafka,
        json!({"when": {"api": "Fetch", "topic": "orders"}, "then": {"error": "KAFKA_STORAGE_ERROR"}}),
    );
    produce(&mut wire(&kafka, 1), "orders");
    let before = consumer.receive::<FetchRequest>(12, id).unwrap();
    assert_eq!(before.responses[0].partitions[0].high_watermark, 0);
    // Only its session has the topic.
    let next = consumer.call(12, &fetch.with_session_id(before.session_id).with_session_epoch(1)).unwrap();
    assert_eq!(ErrorCode(next.responses[0].partitions[0].error_code), ErrorCode::KAFKA_STORAGE_ERROR);
}

#[test]
fn a_throttle_rule_sets_throttle_time_ms_and_delays_the_next_request() {
    let kafka = Dev::start(&[]);
    let mut wire = wire(&kafka, 1);
    let rule = add(&kafka, json!({"when": {"api": "Metadata"}, "then": {"throttle": "1h"}, "times": 1}));
    assert_eq!(wire.call(12, &MetadataRequest::default()).unwrap().throttle_time_ms, 3_600_000);
    let id = wire.send(12, &MetadataRequest::default()).unwrap();
    assert!(!wire.is_answered(SILENCE).unwrap());
    kafka.delete(&format!("rules/{rule}"));
    assert_eq!(wire.receive::<MetadataRequest>(12, id).unwrap().throttle_time_ms, 0);

    add(&kafka, json!({"then": {"throttle": "100ms"}, "times": 1}));
    let began = Instant::now();
    let told = [(); 2].map(|()| wire.call(12, &MetadataRequest::default()).unwrap().throttle_time_ms);
    assert!(told == [100, 0] && began.elapsed().as_millis() >= 100, "{told:?}");
}

#[test]
fn invalid_rules_are_rejected_with_the_field_and_a_reason() {
    let kafka = with_orders(&[], 1);
    let when = |when: Value| json!({"when": when, "then": {"close": true}});
    for (rule, status, field, detail) in [
        (
            json!({"then": {"error": "NOT_LEADR_OR_FOLLOWER"}}),
            400,
            "then.error",
            "nearest: NOT_LEADER_OR_FOLLOWER",
        ),
        (json!({"then": {"error": "NONE"}}), 400, "then.error", "not a Kafka error"),
        (json!({"then": {"close": true, "hold": true}}), 400, "then", "exactly one"),
        (json!({"then": {"close": false}}), 400, "then", "exactly one"),
        (json!({"then": {"throttle": "30d"}}), 400, "then.throttle", "24 days"),
        (json!({"then": {"close": true}, "times": 0}), 400, "times", "at least 1"),
        (when(json!({"api": "produce"})), 400, "when.api", "nearest: Produce"),
        (when(json!({"api": "Fetch", "group": "billing"})), 400, "when.group", "contain no group"),
        (when(json!({"api": "Heartbeat", "topic": "orders"})), 400, "when.topic", "contain no topic"),
        (when(json!({"api": "EndTxn", "group": "billing"})), 400, "when.group", "contain no group"),
        (when(json!({"api": "Metadata", "partition": 0})), 400, "when.partition", "contain no partition"),
        (when(json!({"api": "Fetch", "key": "7"})), 400, "when.key", "contain no key"),
        (when(json!({"key": "7", "group": "billing"})), 400, "when.group", "contain no group"),
        (when(json!({"api": "Fetch", "transactionalId": "tx"})), 400, "when.transactionalId", "contain no"),
        (
            json!({"when": {"api": "Fetch"}, "then": {"removeMember": true}}),
            400,
            "then.removeMember",
            "no group member",
        ),
        (when(json!({"client": "*app"})), 400, "when.client", "only at the end"),
        (json!({"then": {"close": true}, "serveAbandoned": true}), 400, "serveAbandoned", "delay or hold"),
        (json!({"then": {"delay": 500}}), 400, "then.delay", "250ms"),
        (when(json!({"client": "x".repeat(256)})), 400, "when.client", "exceed 255"),
        (when(json!({"topic": "ordrs"})), 404, "when.topic", "nearest: orders"),
        (when(json!({"topic": "orders", "partition": 2})), 404, "when.partition", "has 2 partitions"),
        (when(json!({"node": 7})), 404, "when.node", "the nodes are [1]"),
    ] {
        let (got, problem) = kafka.call("POST", "rules", &rule);
        let is_named = problem["field"] == field && problem["detail"].as_str().unwrap().contains(detail);
        assert!(got == status && is_named, "{rule}: {problem}");
    }
    assert_eq!(kafka.call("DELETE", "rules/r1", &Value::Null).0, 404);
    add(&kafka, when(json!({"topic": "later*"})));
    add(&kafka, when(json!({"api": "CreateTopics", "topic": "later"})));
    assert_eq!(kafka.get("rules")["rules"][1]["id"], "r2");
}
