//! The control API for topics and records: creating topics, and writing and reading their records.

use std::collections::BTreeSet;

use client::{Client, Producer, Record};
use minikafka_tests::dev::Dev;
use minikafka_tests::wait::in_time;
use minikafka_tests::wire::Wire;
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::compress::Codec;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

minikafka_tests::dev_in_both_modes!(
    the_control_api_creates_alters_and_deletes_a_topic,
    a_client_reads_the_records_that_the_control_api_wrote,
    the_control_api_returns_partial_results_while_nodes_are_down,
    the_control_api_bypasses_acls,
);

pub(crate) fn client(kafka: &Dev, settings: &[(&str, &str)]) -> Client {
    let builder = Client::builder().bootstrap_servers(kafka.bootstrap());
    settings.iter().fold(builder, |builder, (key, value)| builder.set(key, value).unwrap()).build().unwrap()
}

/// Begins a transaction with these values in `orders`, and leaves it open.
pub(crate) async fn transaction(kafka: &Dev, id: &str, values: &[&str]) -> Producer {
    let producer = client(kafka, &[("transactional.id", id)]).producer().unwrap();
    producer.init_transactions().await.unwrap();
    producer.begin().unwrap();
    for value in values {
        producer.send(Record::to("orders").value(*value)).await.unwrap().await.unwrap();
    }
    producer
}

pub(crate) fn assert_refused(kafka: &Dev, cases: &[(&str, &str, Value, u16, &str)]) {
    for (method, path, body, status, text) in cases {
        let (got, problem) = kafka.call(method, path, body);
        assert!(
            got == *status && problem.to_string().contains(text),
            "{method} {path} {body:.300}: {problem}"
        );
    }
}

pub(crate) fn column(rows: &Value, field: &str) -> Vec<Value> {
    rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

fn look(kafka: &Dev, query: &str) -> Value {
    kafka.get(&format!("topics/orders/records?{query}"))
}

fn values(kafka: &Dev, query: &str) -> Vec<Value> {
    column(&look(kafka, query)["records"], "value")
}

/// All records, oldest first, by a walk from the newest ones back or from the oldest ones forward.
fn walk(kafka: &Dev, query: &str, is_forward: bool) -> Vec<Value> {
    let (mut all, mut place) = (Vec::new(), if is_forward { "offset=0" } else { "" }.to_owned());
    loop {
        let page = look(kafka, &format!("{query}&{place}"));
        let at = if is_forward { all.len() } else { 0 };
        all.splice(at..at, page["records"].as_array().unwrap().clone());
        place = match page["older"].as_str() {
            _ if is_forward && page["hasNewer"] == true => {
                format!("after={}", page["newer"].as_str().unwrap())
            }
            Some(older) if !is_forward => format!("before={older}"),
            _ => return all,
        };
    }
}

fn the_control_api_creates_alters_and_deletes_a_topic(mode: &[&str]) {
    let kafka = Dev::three(mode);
    let wish = json!({"partitions": 2, "replicas": 2, "configs": {"retention.ms": "86400000"}});
    let created = kafka.put("topics/orders", wish.clone());
    assert_eq!(created["configs"], wish["configs"]);
    assert_eq!(created["defaults"]["cleanup.policy"], "delete");
    assert_eq!(column(&created["partitions"], "end"), [0, 0]);
    assert_eq!(kafka.put("topics/orders", wish), created);
    let changed =
        kafka.put("topics/orders", json!({"partitions": 3, "configs": {"max.message.bytes": "1000"}}));
    assert_eq!(
        (&changed["id"], &changed["configs"]),
        (&created["id"], &json!({"max.message.bytes": "1000"}))
    );
    assert_eq!(kafka.put("topics/orders", json!({})), changed);
    assert_eq!(kafka.get("topics")["topics"][0]["partitions"], changed["partitions"]);
    for node in 1..=3 {
        let (error, leader, _) = Wire::connect(kafka.address(node)).unwrap().partition("orders", 2).unwrap();
        assert_eq!(
            (error, json!(leader)),
            (ErrorCode::NONE, kafka.get("topics/orders/partitions/2")["leader"].clone())
        );
    }
    kafka.post("topics/orders/records", json!(vec![json!({"value": "x".repeat(400)}); 30]));
    let too_large = [0, 1, 2].map(|partition| json!({"partition": partition, "value": "x".repeat(1000)}));
    for record in too_large {
        assert_refused(
            &kafka,
            &[("POST", "topics/orders/records", json!([record]), 400, "MESSAGE_TOO_LARGE")],
        );
    }
    assert_refused(
        &kafka,
        &[
            ("PUT", "topics/orders", json!({"partitions": 1}), 409, "cannot be reduced"),
            ("PUT", "topics/orders", json!({"replicas": 3}), 409, "has 2 replicas"),
            (
                "PUT",
                "topics/orders",
                json!({"configs": {"retention.mss": "1"}}),
                400,
                "nearest: retention.ms",
            ),
            ("PUT", "topics/orders", json!({"configs": {"retention.ms": "x"}}), 400, "INVALID_CONFIG"),
            ("PUT", "topics/other", json!({"replicas": 4}), 409, "INVALID_REPLICATION_FACTOR"),
            ("PUT", "topics/other", json!({"partitions": 0}), 400, "between 1 and 1000"),
            ("PUT", "topics/a%20b", json!({}), 400, "INVALID_TOPIC"),
            ("PUT", "topics/__consumer_offsets", json!({}), 400, "internal topic"),
            ("GET", "topics/order", Value::Null, 404, "nearest: orders"),
            ("GET", "topics/orders/partitions/3", Value::Null, 404, "0 to 2"),
        ],
    );
    kafka.delete("topics/orders");
    for node in 1..=3 {
        assert!(Wire::connect(kafka.address(node)).unwrap().all_topics().unwrap().is_empty());
    }
    let again = kafka.put("topics/orders", json!({"partitions": 1}));
    assert_eq!((&again["configs"], &again["partitions"][0]["end"]), (&json!({}), &json!(0)));
}

fn a_client_reads_the_records_that_the_control_api_wrote(mode: &[&str]) {
    let kafka = Dev::three(mode);
    kafka.put("topics/orders", json!({"partitions": 12, "replicas": 3}));
    let headers = json!([{"key": "a", "value": "b"}, {"key": "c", "value": null, "valueBase64": "/w=="}]);
    let records = json!([
        {"key": "order-1", "value": "12 €", "headers": headers, "timestamp": 1_700_000_000_000_i64},
        {"keyBase64": "/wA=", "value": null, "partition": 10},
    ]);
    let places = kafka.post("topics/orders/records", records)["records"].clone();
    assert_eq!(places, json!([{"partition": 10, "offset": 0}, {"partition": 10, "offset": 1}]));
    Runtime::new().unwrap().block_on(async {
        let mut consumer = client(&kafka, &[]).consumer().unwrap();
        consumer.assign([("orders", 10)]);
        consumer.seek(("orders", 10), 0).unwrap();
        let (first, second) = (
            in_time("a record", consumer.recv()).await.unwrap(),
            in_time("a record", consumer.recv()).await.unwrap(),
        );
        assert_eq!((first.value.as_deref(), first.timestamp), (Some("12 €".as_bytes()), 1_700_000_000_000));
        assert_eq!(first.headers().last().unwrap().value, Some(&[0xff][..]));
        assert_eq!((second.key.as_deref(), second.value.as_deref()), (Some(&[0xff, 0][..]), None));
    });
    let shown = look(&kafka, "")["records"].clone();
    assert_eq!((&shown[0]["value"], &shown[0]["headers"]), (&json!("12 €"), &headers));
    assert_eq!((&shown[1]["key"], &shown[1]["keyBase64"]), (&Value::Null, &json!("/wA=")));
    let cut = look(&kafka, "maxBytes=4")["records"][0].clone();
    assert_eq!([&cut["value"], &cut["valueBytes"], &cut["cut"]], [&json!("12 "), &json!(6), &json!(true)]);
    let path = "topics/orders/records";
    assert_refused(
        &kafka,
        &[
            ("POST", path, json!([{}, {"partition": 12}]), 404, "[1].partition"),
            ("POST", path, json!([{"valueBase64": "!"}]), 400, "[0].valueBase64"),
            ("POST", path, json!([{"key": "a", "keyBase64": "YQ=="}]), 400, "not both"),
            ("POST", path, json!(vec![json!({}); 100_001]), 400, "at most 100000"),
            ("GET", "topics/orders/records?before=x", Value::Null, 400, "invalid cursor"),
            ("GET", "topics/orders/records?offset=1&time=1", Value::Null, 400, "only one"),
            ("GET", "topics/orders/records?limit=0", Value::Null, 400, "between 1 and 1000"),
        ],
    );
    assert_eq!(values(&kafka, "").len(), 2, "a refused request writes nothing");
}

fn the_control_api_returns_partial_results_while_nodes_are_down(mode: &[&str]) {
    let kafka = Dev::three(mode);
    let leaders =
        column(&kafka.put("topics/orders", json!({"partitions": 3, "replicas": 1}))["partitions"], "leader");
    kafka.post("topics/orders/records", json!([{}, {}, {}]));
    kafka.put("nodes/3", json!({"state": "killed"}));
    kafka.put("nodes/2", json!({"state": "frozen"}));
    let ends: Vec<Value> = leaders.iter().map(|leader| json!((leader == 1).then_some(1))).collect();
    assert_eq!(column(&kafka.get("topics/orders")["partitions"], "end"), ends);
    let page = look(&kafka, "");
    assert_eq!([&page["records"], &page["unavailable"]].map(|all| all.as_array().unwrap().len()), [1, 2]);
    let (status, problem) = kafka.call("POST", "topics/orders/records", &json!([{}, {}, {}]));
    let written = problem["context"]["records"].as_array().unwrap().iter().filter(|place| !place.is_null());
    assert_eq!((status, written.count()), (409, 1));
    kafka.put("nodes/1", json!({"state": "frozen"}));
    assert_eq!(
        column(&kafka.get("topics")["topics"][0]["partitions"], "end"),
        [Value::Null, Value::Null, Value::Null]
    );
    assert_eq!(kafka.get("groups"), json!({"groups": []}));
}

fn the_control_api_bypasses_acls(mode: &[&str]) {
    let authorizer = match mode {
        [] => "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        _ => "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
    };
    let everyone = "allow.everyone.if.no.acl.found=true";
    let kafka = Dev::start(
        &[mode, &["--steer", "loopback", "--override", authorizer, "--override", everyone]].concat(),
    );
    let only_alice = protocol::messages::create_acls_request::AclCreation::default()
        .with_resource_type(2)
        .with_resource_name("*".into())
        .with_resource_pattern_type(3)
        .with_principal("User:alice".into())
        .with_host("*".into())
        .with_operation(2)
        .with_permission_type(3);
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    let request = protocol::messages::CreateAclsRequest::default().with_creations(vec![only_alice]);
    assert_eq!(wire.call(2, &request).unwrap().results[0].error_code, 0);
    kafka.put("topics/orders", json!({}));
    kafka.put("topics/orders", json!({"partitions": 2, "configs": {"retention.ms": "-1"}}));
    let refused = wire.produce("orders", 0, minikafka_tests::wire::batch(&["6"])).unwrap().0;
    assert_eq!(refused, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    kafka.post("topics/orders/records", json!([{"value": "7"}]));
    assert_eq!(values(&kafka, ""), ["7"]);
    kafka.delete("topics/orders");
}

#[test]
fn paging_returns_each_record_once_across_partitions() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 12}));
    let record = |n: i64| {
        let (partition, time) = (if n < 40 { n % 3 } else { 7 }, 1_700_000_000_000 + n);
        json!({"value": format!("v{n}"), "partition": partition, "timestamp": time, "headers": [{"key": format!("h{}", n % 10)}]})
    };
    for some in (0..50).map(record).collect::<Vec<_>>().chunks(7) {
        kafka.post("topics/orders/records", json!(some));
    }
    let named = |numbers: &[i64]| numbers.iter().map(|n| json!(format!("v{n}"))).collect::<Vec<_>>();
    assert_eq!(values(&kafka, "limit=10"), named(&Vec::from_iter(40..50)));
    for is_forward in [false, true] {
        let walked = |query| column(&json!(walk(&kafka, query, is_forward)), "value");
        assert_eq!(walked("limit=3"), named(&Vec::from_iter(0..50)));
        assert_eq!(walked("limit=2&search=h4"), named(&[4, 14, 24, 34, 44]));
        assert_eq!(walked("limit=4&partition=1"), named(&Vec::from_iter((1..40).step_by(3))));
    }
    assert_eq!(values(&kafka, "time=1700000000038&limit=3"), named(&[38, 39, 40]));
    assert_eq!(values(&kafka, "partition=7&offset=8"), named(&[48, 49]));
    let newer = format!("after={}", look(&kafka, "limit=1")["newer"].as_str().unwrap());
    assert!(values(&kafka, &newer).is_empty());
    kafka.post("topics/orders/records", json!([record(3)]));
    assert_eq!(values(&kafka, &newer), ["v3"]);
}

#[test]
fn a_search_in_a_large_topic_stops_early_and_can_be_continued() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let (mut wire, large) = (Wire::connect(kafka.address(1)).unwrap(), vec![b'x'; 8 << 20]);
    for key in 0..10 {
        let mut batch = BatchBuilder::new(0).codec(Codec::Lz4, None);
        batch.push_pair(0, Some(format!("key{key}").as_bytes()), Some(&large));
        assert_eq!(wire.produce("orders", 0, batch.build().freeze()).unwrap().0, ErrorCode::NONE);
    }
    let page = look(&kafka, "search=key0");
    assert_eq!((&page["records"], &page["stoppedEarly"]), (&json!([]), &json!(true)));
    let found = walk(&kafka, "search=key0", false);
    assert_eq!(BTreeSet::from_iter(found.iter().map(|record| record["offset"].as_i64())), [Some(0)].into());
    assert_eq!((found[0]["value"].as_str().unwrap().len(), &found[0]["cut"]), (16_384, &json!(true)));
}

/// Transaction markers are not listed.
#[tokio::test(flavor = "multi_thread")]
async fn listed_records_include_their_transaction_state() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let _open = transaction(&kafka, "open", &["a"]).await;
    transaction(&kafka, "aborted", &["b", "c"]).await.abort().await.unwrap();
    transaction(&kafka, "aborted", &["d"]).await.commit().await.unwrap();
    kafka.post("expect", json!({"that": [{"topic": "orders", "end": 6}], "within": "30s"}));
    kafka.post("topics/orders/records", json!([{"value": "e"}]));
    let all = json!(walk(&kafka, "limit=2", false));
    assert_eq!(column(&all, "value"), ["a", "b", "c", "d", "e"]);
    assert_eq!(json!(column(&all, "transaction")), json!(["open", "aborted", "aborted", "committed", null]));
    kafka.post("expect", json!({"that": [{"topic": "orders", "records": 2}]}));
}

#[test]
fn a_partly_failed_write_through_the_control_api_reports_the_outcome_of_each_record() {
    let kafka = Dev::three(&[]);
    let configs = json!({"max.message.bytes": "200", "message.timestamp.type": "LogAppendTime"});
    kafka.put("topics/orders", json!({"partitions": 3, "configs": configs}));
    kafka.put("topics/orders/partitions/0", json!({"isr": [2]}));
    kafka.put("topics/orders/partitions/1", json!({"leader": 2}));
    kafka.put("topics/orders/partitions/2", json!({"leader": 1}));
    // Node 1 is the controller, so it stays in the ISR.
    kafka.put("nodes/1", json!({"state": "frozen"}));
    // Each record needs a batch of its own.
    let records = [(0, 100), (0, 300), (1, 100), (1, 100), (2, 100)].map(
        |(partition, bytes)| json!({"partition": partition, "value": "x".repeat(bytes), "timestamp": 5}),
    );
    let context = &kafka.call("POST", "topics/orders/records", &json!(records)).1["context"];
    assert_eq!(context["outcomes"], json!(["written", "notWritten", "unknown", "notWritten", "notWritten"]));
    kafka.put("nodes/1", json!({"state": "running"}));
    kafka.post("expect", json!({"that": [{"topic": "orders", "records": 2}], "within": "30s"}));
    let stored = &kafka.get("topics/orders/records?partition=0")["records"][0];
    assert_eq!(
        context["records"][0],
        json!({"partition": 0, "offset": 0, "logAppendTime": stored["timestamp"]})
    );
}
