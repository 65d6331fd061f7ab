//! The Produce form writes what the topic's other producers would write.

use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::KeyHash;
use minikafka_tests::browser::Browser;
use minikafka_tests::cluster::{Cluster, Quorum, Role};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::Target;
use minikafka_tests::node::dashboard::Dashboard;
use minikafka_tests::schema_registry::{Standalone, call, get};
use minikafka_tests::setup;
use serde_json::{Value, json};

use super::open;

const PROTO: &str = "syntax = 'proto3'; package shop; message Customer { string name = 1; } \
    message Order { int32 count = 1; message Line { string sku = 1; } }";

fn register(registry: &str, subject: &str, format: &str, schema: &str) {
    let body = json!({"schemaType": format, "schema": schema});
    let (status, response) = call(registry, &format!("POST /subjects/{subject}/versions"), &body).unwrap();
    assert_eq!(status, 200, "{response}");
}

/// A record whose unions each have two branches that look alike.
fn movement_schema() -> String {
    let kind = |name| json!({"type": "record", "name": name, "fields": [{"name": "amount", "type": "int"}]});
    let fields = json!([
        {"name": "kind", "type": [kind("Deposit"), kind("Withdrawal")]},
        {"name": "rate", "type": ["float", "double"]},
        {"name": "note", "type": ["string", "bytes"]},
    ]);
    json!({"type": "record", "name": "Movement", "fields": fields}).to_string()
}

/// A withdrawal of 5, the double 0.5 and the byte 0xff, with schema 1.
const MOVEMENT: &[u8] = b"\0\0\0\0\x01\x02\x0a\x02\0\0\0\0\0\0\xe0\x3f\x02\x02\xff";

fn open_form(kafka: &Dev, topic: &str) -> Browser {
    let browser = open(kafka, 1, topic);
    browser.click("#produce");
    browser.wait_until("document.querySelector('#record-dialog').open");
    browser
}

fn submit_value(browser: &Browser, text: &str) {
    browser.run(&format!("document.querySelector('#new-value').value = {}", json!(text)));
    browser.click("#record-dialog [type=submit]");
}

fn stored(kafka: &Dev, topic: &str) -> Vec<Value> {
    kafka.get(&format!("topics/{topic}/records"))["records"].as_array().unwrap().clone()
}

#[test]
#[ignore = "needs Chromium"]
fn shown_value_of_a_union_is_produced_in_the_same_branch_and_version() {
    let kafka = Dev::start(&[]);
    register(kafka.schema_registry_url(), "bank-value", "AVRO", &movement_schema());
    register(kafka.schema_registry_url(), "bank-value", "AVRO", &movement_schema().replace("int", "long"));
    kafka.put("topics/bank", json!({}));
    kafka.post("topics/bank/records", json!([{"valueBase64": STANDARD.encode(MOVEMENT)}]));

    let browser = open_form(&kafka, "bank");
    browser.wait_for("Withdrawal");
    let shown = browser.run("return document.querySelector('.record .value').innerText");
    browser.type_into("#new-headers", "trace= a ");
    submit_value(&browser, shown.as_str().unwrap());
    browser.wait_for("Produced to partition 0 at offset 1.");

    let records = stored(&kafka, "bank");
    assert_eq!(records[1]["valueBase64"], STANDARD.encode(MOVEMENT));
    assert_eq!(records[1]["headers"], json!([{"key": "trace", "value": " a "}]));
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn form_takes_the_protobuf_message_from_the_records_and_offers_the_others() {
    let kafka = Dev::start(&[]);
    register(kafka.schema_registry_url(), "orders-value", "PROTOBUF", PROTO);
    kafka.put("topics/orders", json!({}));
    kafka.post("topics/orders/records", json!([{"value": {"count": 3}, "valueMessage": "shop.Order"}]));

    let browser = open_form(&kafka, "orders");
    browser.wait_until("document.querySelector('#new-value').value.includes('count')");
    submit_value(&browser, r#"{"count": 3}"#);
    browser.wait_for("at offset 1.");

    browser.click("#produce");
    browser.click("#record-dialog[open] #new-value-message [value='shop.Order.Line']");
    submit_value(&browser, r#"{"sku": "a"}"#);
    browser.wait_for("at offset 2.");

    let records = stored(&kafka, "orders");
    assert_eq!(records[1]["value"], records[0]["value"]);
    assert_eq!(records[2]["value"], "\0\0\0\0\x01\x04\x02\0\x0a\x01a");
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn form_says_in_plain_words_why_it_rejects_a_record() {
    let kafka = Dev::start(&[]);
    register(kafka.schema_registry_url(), "ids-value", "AVRO", r#"{"type":"string","logicalType":"uuid"}"#);
    kafka.put("topics/ids", json!({"configs": {"cleanup.policy": "compact"}}));

    let browser = open_form(&kafka, "ids");
    for (value, reason) in [
        (r#""nope""#, r#"expected uuid, but found "nope""#),
        (r#"{"a": 1"#, "the JSON ends too early"),
        ("{'a': 1}", "this is not JSON. Check the quotes and commas near line 1, column 2"),
        (r#""123e4567-e89b-12d3-a456-426614174000""#, "ids is compacted, so each record needs a key"),
    ] {
        submit_value(&browser, value);
        browser.wait_for(reason);
    }
    assert_eq!(stored(&kafka, "ids"), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Chromium"]
fn tombstone_goes_to_the_partition_that_librdkafka_chose_for_its_key() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/users", json!({"partitions": 6}));
    let partition = |key: &str| KeyHash::Crc32.partition(key.as_bytes(), 6).unwrap();
    let keys = Vec::from_iter((0..12).map(|number| format!("user-{number}")));
    let records = keys.iter().map(|key| json!({"key": key, "value": "here", "partition": partition(key)}));
    kafka.post("topics/users/records", records.collect());
    let key = keys.iter().find(|key| partition(key) != client::partition_for_key(key.as_bytes(), 6)).unwrap();

    let browser = open_form(&kafka, "users");
    browser.wait_for("it fits 12 of 12 recent keys");
    browser.type_into("#new-key", key);
    browser.click("#new-value-form [value=null]");
    browser.click("#record-dialog [type=submit]");
    browser.wait_for(&format!("Produced to partition {} at offset", partition(key)));
    assert_eq!(browser.complaints(), [Value::Null; 0]);
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn java_reads_what_the_dashboard_produces_to_apache_kafka() {
    let cluster = Cluster::start(Target::Apache, &[Role::Combined], Quorum::Static, &[]);
    let bootstrap = cluster.node(1).bootstrap();
    let registry = Standalone::spawn(&bootstrap, &[("kafkastore.topic.replication.factor", "1")]);
    let registry_url = registry.url();
    register(&registry_url, "movement", "AVRO", &movement_schema());
    register(&registry_url, "order", "PROTOBUF", PROTO);
    cluster.create_assigned(1, "mixed", &[&[1]]);

    let dashboard = Dashboard::start(&bootstrap, &["--schema-registry", &registry_url]);
    let produce = |value: Value| {
        let record = json!({"topic": "mixed", "key": {"text": "k"}, "value": value, "headers": []});
        let (status, written) =
            call(&dashboard.url, "POST /page/api/changes", &json!({"produce": record})).unwrap();
        assert_eq!(status, 200, "{written}");
        written
    };
    let first = produce(json!({"base64": STANDARD.encode(MOVEMENT)}));
    assert_eq!(first, json!({"partition": 0, "offset": 0}));

    let page = get(&dashboard.url, "/page/api/records?topic=mixed");
    let shown = &page["page"]["records"][0]["shown"]["value"]["text"];
    produce(json!({"json": {"schema": {"subject": "movement"}, "text": shown}}));
    for (message, text) in [("shop.Order", r#"{"count": 3}"#), ("shop.Order.Line", r#"{"sku": "a"}"#)] {
        produce(json!({"json": {"schema": {"subject": "order", "message": message}, "text": text}}));
    }

    let mut java = Command::new("java");
    java.args(["-cp", &setup::class_path("serdes"), "Deserialize", &bootstrap, &registry_url, "mixed"]);
    let output = java.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let movement = r#"{"kind":{"Withdrawal":{"amount":5}},"rate":{"double":0.5},"note":{"bytes":"ÿ"}}"#;
    let expected = [movement, movement, "shop.Order count: 3", r#"shop.Order.Line sku: "a""#];
    assert_eq!(Vec::from_iter(String::from_utf8(output.stdout).unwrap().lines()), expected);
}

#[test]
#[ignore = "needs Chromium"]
fn form_follows_binary_keys_and_a_guid_in_a_header() {
    let kafka = Dev::start(&[]);
    let registry = kafka.schema_registry_url();
    register(registry, "counts-value", "AVRO", r#""int""#);
    register(registry, "counts-value", "AVRO", r#""long""#);
    let (_, first) = call(registry, "GET /schemas/ids/1", &Value::Null).unwrap();
    let guid = u128::from_str_radix(&first["guid"].as_str().unwrap().replace('-', ""), 16).unwrap();
    let header = STANDARD.encode([&[1], &guid.to_be_bytes()[..]].concat());
    let headers = json!([{"key": "__value_schema_id", "valueBase64": header}]);
    kafka.put("topics/counts", json!({"partitions": 1}));
    kafka.post(
        "topics/counts/records",
        json!([{"keyBase64": "//4B", "valueBase64": "Bg==", "headers": headers}]),
    );

    let browser = open_form(&kafka, "counts");
    browser.type_into("#new-key", "ff fe 01");
    submit_value(&browser, "3");
    browser.wait_for("Produced to partition 0 at offset 1");

    let records = stored(&kafka, "counts");
    for field in ["keyBase64", "value", "valueBase64", "headers"] {
        assert_eq!(records[0][field], records[1][field], "{field}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn form_guesses_neither_an_unreadable_schema_nor_a_partitioner() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    let is_tied = |key: &String| {
        [KeyHash::Murmur2, KeyHash::Crc32].map(|hash| hash.partition(key.as_bytes(), 2)) == [Some(0); 2]
    };
    let key = (0..100).map(|number| format!("user-{number}")).find(is_tied).unwrap();
    kafka.post("topics/orders/records", json!([{"key": key, "valueBase64": "AAAAAAcG", "partition": 0}]));

    let browser = open_form(&kafka, "orders");
    browser.wait_for("Several partitioners fit 1 of 1 recent key");
    submit_value(&browser, "3");
    browser.wait_for("Choose what the value is");
    assert_eq!(stored(&kafka, "orders").len(), 1);
}
