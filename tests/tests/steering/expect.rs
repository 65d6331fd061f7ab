//! Assertions and waits.

use std::thread;
use std::time::{Duration, Instant};

use client::TopicPartition;
use minikafka_tests::steered::Steered;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::{GroupId, JoinGroupRequest};
use serde_json::{Value, json};

use crate::groups::coordinator;
use crate::topics::{assert_refused, client, column, transaction};

minikafka_tests::steered_in_both_modes!(a_wait_ends_with_the_change);

/// A wait that has missed its news would still succeed with its last look, so it must end before that.
pub(crate) fn wait_for(kafka: &Steered, that: Value) -> Value {
    let began = Instant::now();
    let met = kafka.post("expect", json!({"that": that, "within": "15s"}));
    assert!(began.elapsed() < Duration::from_secs(15), "nothing has woken the wait for {that}");
    met["found"].clone()
}

/// Makes sure that a wait has begun before `change`.
fn wait_across(kafka: &Steered, that: Value, change: impl FnOnce()) {
    let (address, body) = (kafka.address(1), json!({"that": that, "within": "15s"}));
    let began = Instant::now();
    thread::scope(|scope| {
        let wait = scope.spawn(|| minikafka_tests::steered::call(address, "POST", "expect", &body).unwrap());
        assert_eq!(kafka.call("POST", "expect", &json!({"that": that, "within": "30ms"})).0, 409);
        change();
        let (status, answer) = wait.join().unwrap();
        assert!(status == 200 && began.elapsed() < Duration::from_secs(15), "{that}: {answer}");
    });
}

fn a_wait_ends_with_the_change(mode: &[&str]) {
    let kafka = Steered::three(mode);
    wait_across(&kafka, json!([{"topic": "orders", "records": 0, "isr": [3, 2, 1]}]), || {
        kafka.put("topics/orders", json!({"partitions": 3, "replicas": 3}));
    });
    wait_across(&kafka, json!([{"topic": "orders", "records": {"atLeast": 3}}]), || {
        kafka.post("topics/orders/records", json!([{}, {}, {}, {}]));
    });
    wait_across(&kafka, json!([{"node": 3, "state": "killed"}, {"topic": "orders", "isr": [1, 2]}]), || {
        kafka.put("nodes/3", json!({"state": "killed"}));
    });
    let leader = kafka.get("topics/orders/partitions/0")["leader"].clone();
    let that = json!([{"topic": "orders", "records": 4}, {"topic": "orders", "partition": 0, "leader": leader, "end": 2}]);
    let found = json!([{"records": 4}, {"leader": leader, "end": 2}]);
    assert_eq!(kafka.post("expect", json!({"that": that}))["found"], found);
}

#[test]
fn a_failure_says_what_was_found() {
    let kafka = Steered::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let that = json!([{"node": 1, "state": "running"}, {"topic": "orders", "records": 1, "leader": 1}]);
    let (status, problem) = kafka.call("POST", "expect", &json!({"that": that}));
    assert_eq!((status, &problem["detail"]), (409, &json!("topic orders: records is 0, expected 1")));
    assert_eq!(problem["context"]["found"], json!([{"state": "running"}, {"records": 0, "leader": 1}]));
    assert_eq!(problem["context"]["failed"], json!([1]));
    let case = |one: Value, status, text| ("POST", "expect", json!({"that": [one]}), status, text);
    assert_refused(
        &kafka,
        &[
            case(json!({"topic": "order", "records": 0}), 409, "nearest: orders"),
            case(json!({"group": "billing", "lag": 0}), 409, "no group"),
            case(json!({"topic": "orders"}), 400, "expects nothing"),
            case(json!({"records": 0}), 400, "needs a subject"),
            case(json!({"topic": "orders", "lag": 0}), 400, "that[0].lag"),
            case(json!({"topic": "orders", "records": {}}), 400, "atLeast or atMost"),
            case(
                json!({"topic": "orders", "records": {"atLeast": 0, "atMots": 0}}),
                400,
                "atLeast or atMost",
            ),
            case(json!({"group": "billing", "state": "stabel"}), 400, "nearest: Stable"),
            case(json!({"node": 2, "state": "running"}), 404, "that[0].node"),
            ("POST", "expect", json!({"that": []}), 400, "1 to 100"),
            ("POST", "expect", json!({"that": that, "within": "1h"}), 400, "10 minutes"),
        ],
    );
}

#[test]
fn a_wait_ends_with_a_session_that_ends_by_itself() {
    let kafka = Steered::start(&["--override", "group.min.session.timeout.ms=100"]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    kafka.post("topics/orders/records", json!([{}]));
    let subscription = b"\0\0\0\0\0\x01\0\x06orders\xff\xff\xff\xff".as_slice();
    let join = |session_ms| {
        JoinGroupRequest::default()
            .with_group_id(GroupId(format!("g{session_ms}").into()))
            .with_session_timeout_ms(session_ms)
            .with_rebalance_timeout_ms(60_000)
            .with_protocol_type("consumer".into())
            .with_protocols(vec![
                JoinGroupRequestProtocol::default()
                    .with_name("range".into())
                    .with_metadata(subscription.into()),
            ])
    };
    let mut wire = coordinator(&kafka);
    assert_eq!(wire.call(1, &join(60_000)).unwrap().error_code, 0);
    // The member has no assignment and no offset yet.
    kafka.post(
        "expect",
        json!({"that": [{"group": "g60000", "state": "CompletingRebalance", "members": 1, "lag": 1}]}),
    );
    assert_eq!(wire.call(1, &join(300)).unwrap().error_code, 0);
    wait_for(&kafka, json!([{"group": "g300", "members": 0, "state": "Empty"}]));
    assert_eq!(kafka.get("groups/g300")["lag"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn markers_and_aborted_records_are_no_lag() {
    let kafka = Steered::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    transaction(&kafka, "tx", &["a"]).await.commit().await.unwrap();
    let open = transaction(&kafka, "tx", &["b"]).await;
    let mut consumer = client(&kafka, &[("group.id", "billing")]).consumer().unwrap();
    consumer.assign([("orders", 0)]);
    consumer.commit_offsets([(("orders", 0), 1)]).await.unwrap();
    kafka
        .post("expect", json!({"that": [{"group": "billing", "topic": "orders", "lag": 2, "committed": 1}]}));
    open.abort().await.unwrap();
    wait_for(&kafka, json!([{"group": "billing", "lag": 0}, {"topic": "orders", "records": 1, "end": 4}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_and_compacted_records_do_not_count() {
    let kafka = Steered::start(&["--override", "log.cleaner.backoff.ms=50"]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    kafka.post("topics/orders/records", json!(["a", "b", "c"].map(|value| json!({"value": value}))));
    let admin = client(&kafka, &[]).admin();
    admin.delete_records([(TopicPartition::new("orders", 0), 2)]).await.all().unwrap();
    kafka.post("expect", json!({"that": [{"topic": "orders", "records": 1, "start": 2}]}));
    assert_eq!(column(&kafka.get("topics/orders/records")["records"], "value"), ["c"]);

    let configs =
        json!({"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"});
    kafka.put("topics/prices", json!({"partitions": 1, "configs": configs}));
    let at = |timestamp: i64, key| json!({"key": key, "value": "1", "timestamp": timestamp});
    kafka.post("topics/prices/records", json!(["a", "b", "a", "a", "b"].map(|key| at(1_000, key))));
    // Its time ends the first segment.
    kafka.post("topics/prices/records", json!([at(9_000, "c")]));
    wait_for(&kafka, json!([{"topic": "prices", "records": 3, "end": 6}]));
    assert_eq!(column(&kafka.get("topics/prices/records")["records"], "offset"), [3, 4, 5]);
    assert_refused(&kafka, &[("POST", "topics/prices/records", json!([{}]), 400, "INVALID_RECORD")]);
}
