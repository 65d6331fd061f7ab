//! The `expect` route of the control API, which asserts conditions or waits for them.

use std::thread;
use std::time::{Duration, Instant};

use client::TopicPartition;
use minikafka_tests::dev::Dev;
use minikafka_tests::wire::{Wire, batch, name, produce_request};
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{
    ApiVersionsRequest, ConsumerGroupHeartbeatRequest, GroupId, JoinGroupRequest, MetadataRequest,
};
use serde_json::{Value, json};

use crate::groups::{beat, coordinator};
use crate::rules::add;
use crate::topics::{assert_refused, client, column, transaction};

minikafka_tests::dev_in_both_modes!(an_expect_request_returns_as_soon_as_its_condition_holds);

/// A wait that has missed its news would still succeed with its last look, so it must end before that.
pub(crate) fn wait_for(kafka: &Dev, that: Value) -> Value {
    let began = Instant::now();
    let met = kafka.post("expect", json!({"that": that, "within": "15s"}));
    assert!(began.elapsed() < Duration::from_secs(15), "nothing has woken the wait for {that}");
    met["found"].clone()
}

/// Makes sure that a wait has begun before `change`.
fn wait_across(kafka: &Dev, that: Value, change: impl FnOnce()) {
    let (address, body) = (kafka.address(1), json!({"that": that, "within": "15s"}));
    let began = Instant::now();
    thread::scope(|scope| {
        let wait = scope.spawn(|| minikafka_tests::dev::call(address, "POST", "expect", &body).unwrap());
        assert_eq!(kafka.call("POST", "expect", &json!({"that": that, "within": "30ms"})).0, 409);
        change();
        let (status, answer) = wait.join().unwrap();
        assert!(status == 200 && began.elapsed() < Duration::from_secs(15), "{that}: {answer}");
    });
}

fn an_expect_request_returns_as_soon_as_its_condition_holds(mode: &[&str]) {
    let kafka = Dev::three(mode);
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
fn a_failed_expectation_reports_the_actual_values() {
    let kafka = Dev::start(&[]);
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
            case(json!({"group": "billing", "lag": 0}), 409, "not a known group"),
            case(json!({"topic": "orders"}), 400, "no expected value"),
            case(json!({"topic": "orders", "reading": true}), 400, "that[0].reading"),
            case(json!({"records": 0}), 400, "needs a subject"),
            case(json!({"topic": "orders", "lag": 0}), 400, "that[0].lag"),
            case(json!({"topic": "orders", "records": {}}), 400, "atLeast or atMost"),
            case(json!({"topic": "orders", "records": {"atLeast": 0, "atMots": 0}}), 400, "nearest: atMost"),
            case(json!({"group": "billing", "state": "stabel"}), 400, "nearest: Stable"),
            case(json!({"node": 2, "state": "running"}), 404, "that[0].node"),
            ("POST", "expect", json!({"that": []}), 400, "1 to 100"),
            ("POST", "expect", json!({"that": that, "within": "1h"}), 400, "10 minutes"),
        ],
    );
}

#[test]
fn an_expect_request_can_wait_for_request_counts_and_rule_hits() {
    let kafka = Dev::start(&[]);
    for topic in ["orders", "others"] {
        kafka.put(&format!("topics/{topic}"), json!({"partitions": 1}));
    }
    let filter = json!({"api": "Produce", "topic": "orders"});
    let rule =
        kafka.post("rules", json!({"when": filter, "then": {"error": "NOT_ENOUGH_REPLICAS"}, "times": 3}));
    // The control API is no client.
    kafka.post("topics/orders/records", json!([{}]));
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    wire.produce("others", 0, batch(&["7"])).unwrap();
    wire.all_topics().unwrap();
    let (status, problem) = kafka.call("POST", "expect", &json!({"that": [{"rule": rule["id"], "hits": 3}]}));
    assert_eq!((status, &problem["context"]["requests"]), (409, &json!([])));
    assert_eq!(column(&problem["context"]["nearest"], "api"), ["Metadata", "Produce"]);
    assert!(problem["context"]["events"].to_string().contains("others"));
    let that = json!([
        {"topic": "orders", "records": 2},
        {"requests": filter, "count": 4},
        {"rule": rule["id"], "hits": 3},
    ]);
    wait_across(&kafka, that, || (0..4).for_each(|_| _ = wire.produce("orders", 0, batch(&["7"])).unwrap()));
    wait_across(&kafka, json!([{"requests": {"api": "Metadata"}, "count": 2}]), || {
        _ = wire.all_topics().unwrap()
    });
    let case = |one: Value, status, text| ("POST", "expect", json!({"that": [one]}), status, text);
    assert_refused(
        &kafka,
        &[
            case(json!({"rule": "r9", "hits": 0}), 404, "that[0].rule"),
            case(json!({"requests": {"api": "Prodce"}, "count": 0}), 400, "nearest: Produce"),
            case(
                json!({"requests": {"api": "Fetch", "group": "billing"}, "count": 0}),
                400,
                "contain no group",
            ),
            case(
                json!({"requests": {"api": "EndTxn", "topic": "orders"}, "count": 0}),
                400,
                "contain no topic",
            ),
            case(json!({"requests": {"rule": "r9"}, "count": 0}), 404, "r9 has never existed"),
            case(
                json!({"requests": {"topic": "orders", "partition": 5}, "count": 0}),
                409,
                "has 1 partitions",
            ),
            case(json!({"rule": "r1", "hits": {"atLeast": 3, "atMost": 1}}), 400, "exceed atMost"),
            case(json!({"requests": {"topic": "order"}, "count": 0}), 409, "nearest: orders"),
        ],
    );
}

#[test]
fn an_expectation_with_the_stays_option_fails_as_soon_as_its_condition_turns_false() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let (address, that) = (kafka.address(1), json!([{"topic": "orders", "records": 1}]));
    kafka.post("topics/orders/records", json!([{}]));
    let began = Instant::now();
    kafka.post("expect", json!({"that": that, "stays": "100ms"}));
    assert!(began.elapsed() >= Duration::from_millis(100));
    let body = json!({"that": that, "stays": "15s"});
    thread::scope(|scope| {
        let wait = scope.spawn(|| minikafka_tests::dev::call(address, "POST", "expect", &body).unwrap());
        kafka.post("expect", json!({"that": that, "stays": "100ms"}));
        kafka.post("topics/orders/records", json!([{}]));
        let (status, problem) = wait.join().unwrap();
        assert!(status == 409 && problem.to_string().contains("records is 2"), "{problem}");
    });
    assert!(began.elapsed() < Duration::from_secs(15));
}

#[test]
fn expecting_an_exact_request_count_fails_if_the_request_log_is_incomplete() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    let topic = |topic: String| MetadataRequestTopic::default().with_name(Some(name(&topic)));
    let topics = (0..10).map(|n| format!("{n:x>240}")).chain(["orders".to_owned()]).map(topic).collect();
    let many = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
    wire.call(12, &many).unwrap();
    let none = |filter: Value| json!({"that": [{"requests": filter, "count": 0}]});
    assert_refused(
        &kafka,
        &[("POST", "expect", none(json!({"topic": "orders"})), 409, "than the request log keeps")],
    );
    kafka.post("expect", none(json!({"api": "Produce", "topic": "orders"})));
    for _ in 0..100 {
        for id in [(); 100].map(|()| wire.send(0, &ApiVersionsRequest::default()).unwrap()) {
            wire.receive::<ApiVersionsRequest>(0, id).unwrap();
        }
    }
    assert_refused(&kafka, &[("POST", "expect", none(json!({"api": "Metadata"})), 409, "filter by since")]);
    kafka.post("expect", none(json!({"api": "Metadata", "since": 1_000})));
    kafka.post("expect", json!({"that": [{"requests": {}, "count": {"atLeast": 10_000}}]}));
}

#[tokio::test(flavor = "multi_thread")]
async fn lag_includes_all_records_of_a_partition_without_a_committed_offset() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    kafka.post("topics/orders/records", json!([{}, {}, {}, {}]));
    let mut consumer = client(&kafka, &[("group.id", "billing")]).consumer().unwrap();
    consumer.assign([("orders", 0), ("orders", 1)]);
    consumer.commit_offsets([(("orders", 0), 2)]).await.unwrap();
    let that = json!([
        {"group": "billing", "topic": "orders", "lag": 2, "committed": 2},
        {"group": "billing", "topic": "orders", "partition": 0, "lag": 0},
        {"group": "billing", "topic": "orders", "partition": 1, "lag": 2, "committed": 0},
    ]);
    kafka.post("expect", json!({"that": that}));
    let wrong = json!({"that": [{"group": "billing", "topic": "order", "committed": 0}]});
    assert_refused(&kafka, &[("POST", "expect", wrong, 409, "nearest: orders")]);
}

#[test]
fn lag_includes_the_topics_of_a_member_that_left_without_committing() {
    let kafka = Dev::start(&["--brokers", "2"]);
    for topic in ["orders", "refunds"] {
        kafka.put(&format!("topics/{topic}"), json!({"partitions": 1}));
        kafka.post(&format!("topics/{topic}/records"), json!([{}]));
    }
    kafka.put("groups/consumer/offsets", json!({"offsets": [{"topic": "refunds", "offset": 1}]}));
    kafka.put("groups/consumer", json!({"coordinator": 1}));

    let mut wire = coordinator(&kafka);
    assert_eq!([0, -1].map(|epoch| beat(&mut wire, "consumer", epoch).0), [0, 0]);
    kafka.put("groups/consumer", json!({"coordinator": 2}));
    let behind = json!([{"group": "consumer", "members": 0, "lag": 1}]);
    wait_for(&kafka, behind.clone());

    kafka.post("snapshots", json!({"name": "crashed"}));
    kafka.post("reset", json!({"to": "crashed"}));
    wait_for(&kafka, behind);
}

#[test]
fn a_rule_kept_from_an_exploration_needs_no_topic_and_extends_waits_once_it_has_fired() {
    let kafka = Dev::start(&[]);
    let delay =
        |api| json!({"when": {"api": api, "topic": "orders"}, "then": {"delay": "500ms"}, "times": 1});
    let kept = kafka.post("test/rule", delay("Produce,OffsetCommit"))["id"].take();
    kafka.put("topics/orders", json!({"partitions": 1}));
    let ordinary = add(&kafka, delay("Fetch"));

    let arrival = json!({"that": [{"topic": "orders", "records": 1}], "within": "1ms"});
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    wire.fetch("orders", 0, 0, 1).unwrap();
    wait_for(&kafka, json!([{"rule": ordinary, "hits": 1}]));
    assert_eq!(kafka.call("POST", "expect", &arrival).0, 409);

    wire.send(9, &produce_request("orders", 0, batch(&["7"]))).unwrap();
    wait_for(&kafka, json!([{"rule": kept, "hits": 1}]));
    kafka.post("expect", arrival);
}

/// Either unread records have expired, or the committed offset is past the end of the log.
#[test]
fn a_group_that_missed_records_does_not_count_as_having_zero_lag() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2, "configs": {"retention.ms": "3600000"}}));
    kafka.post("topics/orders/records", json!([{}, {}, {}, {}]));
    let at =
        |partition: i32, offset: i64| json!({"topic": "orders", "partition": partition, "offset": offset});
    let beyond = kafka.put("groups/beyond/offsets", json!({"offsets": [at(0, 3), at(1, 1)]}));
    assert_eq!(column(&beyond["offsets"], "lag"), [-1, 1]);
    assert_eq!(beyond["lag"], Value::Null);
    kafka.put("groups/behind/offsets", json!({"offsets": [at(0, 2), at(1, 1)]}));
    kafka.put("groups/partial/offsets", json!({"offsets": [at(0, 2)]}));
    kafka.put("groups/done/offsets", json!({"offsets": [at(0, 2), at(1, 2)]}));
    kafka.post("clock/advance", json!({"by": "2h"}));
    kafka.post("expect", json!({"that": [{"topic": "orders", "records": 0}, {"group": "done", "lag": 0}]}));
    let case = |group: &str, text| {
        ("POST", "expect", json!({"that": [{"group": group, "topic": "orders", "lag": 0}]}), 409, text)
    };
    assert_refused(
        &kafka,
        &[
            case("beyond", "orders-0: the committed offset 3 is beyond the end offset 2"),
            case("behind", "lag is 1"),
            case("partial", "orders-1: nothing is committed"),
        ],
    );
}

#[test]
fn waiting_for_a_group_to_become_empty_ends_when_its_last_member_expires() {
    let kafka = Dev::start(&["--override", "group.min.session.timeout.ms=100"]);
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
    assert_eq!(kafka.get("groups/g300")["lag"], 1);
    assert!(kafka.get("events?group=g300").to_string().contains("no heartbeat within its session timeout"));
}

#[tokio::test(flavor = "multi_thread")]
async fn markers_and_aborted_records_do_not_count_as_lag() {
    let kafka = Dev::start(&[]);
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
async fn the_record_count_of_a_topic_excludes_deleted_and_compacted_records() {
    let kafka = Dev::start(&["--override", "log.cleaner.backoff.ms=50"]);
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

#[test]
fn all_conditions_of_an_expect_request_must_hold_at_the_same_time() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    for end in (1..20).step_by(2) {
        // The conditions in the middle leave time for the second write.
        let mut that = vec![json!({"topic": "orders", "records": {"atLeast": 0}}); 100];
        (that[0], that[99]) =
            (json!({"topic": "orders", "end": end}), json!({"topic": "orders", "end": end + 1}));
        let (address, body) = (kafka.address(1), json!({"that": that, "within": "20ms"}));
        wire.produce("orders", 0, batch(&["a"])).unwrap();
        thread::scope(|scope| {
            let wait = scope.spawn(|| minikafka_tests::dev::call(address, "POST", "expect", &body).unwrap());
            kafka.post("expect", json!({"that": that[..50]}));
            wire.produce("orders", 0, batch(&["b"])).unwrap();
            assert_eq!(wait.join().unwrap().0, 409);
        });
    }
}

#[test]
fn lag_is_reported_while_a_member_subscribes_to_no_topic() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    kafka.post("topics/orders/records", json!([{"partition": 0}, {"partition": 1}]));
    kafka.put(
        "groups/billing/offsets",
        json!({"offsets": [{"topic": "orders", "partition": 0, "offset": 1}]}),
    );
    // Every regular expression matches nothing until it is resolved.
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId("billing".into()))
        .with_member_id("one".into())
        .with_rebalance_timeout_ms(30_000)
        .with_subscribed_topic_regex(Some("nothing".into()))
        .with_topic_partitions(Some(Vec::new()));
    assert_eq!(coordinator(&kafka).call(1, &join).unwrap().error_code, 0);
    kafka.post("expect", json!({"that": [{"group": "billing", "members": 1, "lag": 1}]}));
}
