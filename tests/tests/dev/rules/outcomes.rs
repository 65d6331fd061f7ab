//! Rules and the request log treat each topic, partition and group of a request according to its own result.

use minikafka_tests::wire::Wire;
use protocol::ErrorCode;
use protocol::batch::BatchBuilder;
use protocol::compress::Codec;
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::*;
use serde_json::{Value, json};

use super::{add, batch, committed, create, hits, name, produce, produce_request, until, wire, with_orders};
use crate::groups::coordinator;
use crate::request_log::requests;
use crate::topics::transaction;

fn produce_to(partitions: &[(&str, i32)]) -> ProduceRequest {
    let topics =
        partitions.iter().flat_map(|(topic, index)| produce_request(topic, *index, batch(&["x"])).topic_data);
    produce_request("", 0, batch(&["x"])).with_topic_data(topics.collect())
}

fn errors(wire: &mut Wire, request: &ProduceRequest) -> Vec<ErrorCode> {
    let topics = wire.call(9, request).unwrap().responses;
    topics.iter().flat_map(|topic| &topic.partition_responses).map(|p| ErrorCode(p.error_code)).collect()
}

fn fetch(partition: i32, offset: i64) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_partition(partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1000);
    FetchRequest::default()
        .with_topics(vec![FetchTopic::default().with_topic(name("orders")).with_partitions(vec![partition])])
}

#[test]
fn close_and_error_rules_on_responses_ignore_rejected_produce_requests() {
    let kafka = with_orders(&[], 2);
    for then in [json!({"close": true}), json!({"error": "REQUEST_TIMED_OUT"})] {
        let when = json!({"api": "Produce", "topic": "orders"});
        let rule = add(&kafka, json!({"when": when, "then": then, "at": "answer", "after": 1, "times": 1}));
        let (mut leader, mut follower) = (wire(&kafka, 1), wire(&kafka, 2));
        assert_eq!(produce(&mut follower, "orders").0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert_eq!(produce(&mut leader, "orders").0, ErrorCode::NONE);
        assert_eq!(produce(&mut follower, "orders").0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert_eq!(hits(&kafka, &rule), 0, "{then}");
        // The failure of another topic does not matter.
        let response = leader.call(9, &produce_to(&[("unknown", 0), ("orders", 0)]));
        assert_eq!((response.is_err(), hits(&kafka, &rule)), (then["close"] == true, 1), "{then}");
        let hit = requests(&kafka, &format!("rule={rule}&topic=orders"));
        assert_eq!((hit.len(), &hit[0]["error"]), (1, &then["error"]));
        assert_eq!(hit[0]["topics"][0]["offsets"]["0"], committed(&kafka, "orders") - 1);
    }
}

/// `close` fires on a partly failed write. `delay` and `throttle` fire even if all partitions failed, but `hold` does
/// not.
#[test]
fn the_action_of_a_rule_determines_whether_it_fires_on_a_failed_write() {
    let kafka = with_orders(&[], 1);
    for (then, partitions, wanted) in [
        (json!({"close": true}), [0, 7], 1),
        (json!({"delay": "1ms"}), [7, 8], 1),
        (json!({"throttle": "1ms"}), [7, 8], 1),
        (json!({"hold": true}), [7, 8], 0),
    ] {
        add(&kafka, json!({"when": {"api": "Produce"}, "then": then, "at": "answer"}));
        let response = wire(&kafka, 1).call(9, &produce_to(&partitions.map(|index| ("orders", index))));
        assert_eq!(response.is_err(), then["close"] == true, "{then}");
        assert_eq!(kafka.delete("rules")["rules"][0]["hits"], wanted, "{then}");
    }
}

#[test]
fn a_rule_matches_record_keys_in_compressed_batches_of_any_size() {
    let kafka = with_orders(&[], 1);
    for (key, error) in [("other", "CORRUPT_MESSAGE"), ("last", "REQUEST_TIMED_OUT")] {
        add(&kafka, json!({"when": {"key": key}, "then": {"error": error}}));
    }
    for size in [10, 200_000, 3_000_000] {
        let (mut batch, value) = (BatchBuilder::new(0).codec(Codec::Zstd, None), vec![0; size]);
        batch.push_pair(1, None, Some(&value)).push_pair(1, Some(b"last"), None);
        let request = produce_request("orders", 0, batch.build().freeze());
        assert_eq!(errors(&mut wire(&kafka, 1), &request), [ErrorCode::REQUEST_TIMED_OUT], "{size}");
    }
}

#[test]
fn a_one_time_response_rule_fires_on_the_request_that_completes_first() {
    let kafka = with_orders(&[], 1);
    add(&kafka, json!({"when": {"api": "Fetch"}, "then": {"close": true}, "at": "answer", "times": 1}));
    let mut waiting = wire(&kafka, 1);
    let id = waiting.send(12, &fetch(0, 0).with_max_wait_ms(600_000).with_min_bytes(1)).unwrap();
    until(&kafka, "requests?api=Fetch", |found| found["requests"][0]["state"] == "waiting");
    assert!(wire(&kafka, 1).call(12, &fetch(1, 0)).is_err());
    produce(&mut wire(&kafka, 1), "orders");
    waiting.receive::<FetchRequest>(12, id).unwrap();
}

#[test]
fn the_request_log_attributes_each_error_to_its_topic_and_partition() {
    let kafka = with_orders(&[], 1);
    create(&kafka, "bills", 1);
    let when = json!({"api": "Produce", "topic": "orders", "partition": 1});
    add(&kafka, json!({"when": when, "then": {"error": "NOT_ENOUGH_REPLICAS"}}));
    let mut wire = wire(&kafka, 1);
    wire.call(9, &produce_to(&[("unknown", 0), ("orders", 0), ("orders", 1), ("bills", 0)])).unwrap();
    let topic = |topic| {
        CreatableTopic::default().with_name(name(topic)).with_num_partitions(1).with_replication_factor(1)
    };
    wire.call(7, &CreateTopicsRequest::default().with_topics(vec![topic("orders"), topic("new")])).unwrap();
    let resource = |(kind, name): (i8, &'static str)| {
        DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(name.into())
    };
    let resources = [(32, "unknown"), (2, "unknown"), (2, "bills")].map(resource);
    wire.call(4, &DescribeConfigsRequest::default().with_resources(resources.into())).unwrap();
    let mut both = fetch(0, 9);
    both.topics.extend(fetch(1, 0).topics);
    wire.call(12, &both).unwrap();
    for (query, count) in [
        ("error=NOT_ENOUGH_REPLICAS", 1),
        ("error=NOT_ENOUGH_REPLICAS&topic=orders", 1),
        ("error=NOT_ENOUGH_REPLICAS&topic=orders&partition=0", 0),
        ("error=UNKNOWN_TOPIC_OR_PARTITION&topic=unknown", 2),
        ("error=UNKNOWN_TOPIC_OR_PARTITION&topic=bills", 0),
        ("error=UNKNOWN_TOPIC_OR_PARTITION&group=unknown", 0),
        ("error=TOPIC_ALREADY_EXISTS&topic=orders", 1),
        ("error=TOPIC_ALREADY_EXISTS&topic=new", 0),
        ("error=OFFSET_OUT_OF_RANGE&partition=0", 1),
        ("error=OFFSET_OUT_OF_RANGE&partition=1", 0),
        ("rule=r1&topic=orders", 1),
        ("rule=r1&topic=bills", 0),
    ] {
        assert_eq!(requests(&kafka, query).len(), count, "{query}");
    }
    let entry = requests(&kafka, "api=Produce&topic=bills").remove(0);
    assert!(entry["error"].is_null() && entry["rule"].is_null(), "{entry}");
    let orders = json!({
        "topic": "orders", "partitions": [0, 1], "offsets": {"0": 0},
        "error": "NOT_ENOUGH_REPLICAS", "errors": {"1": "NOT_ENOUGH_REPLICAS"},
    });
    assert_eq!(entry["topics"][1], orders);
}

#[test]
fn the_request_log_attributes_offsets_and_errors_to_the_right_group() {
    let kafka = with_orders(&[], 1);
    let mut wire = coordinator(&kafka);
    let offsets = |query| -> Value {
        requests(&kafka, query).iter().map(|entry| entry["topics"][0]["offsets"]["0"].clone()).collect()
    };
    wire.produce("orders", 0, batch(&["a", "b"])).unwrap();
    wire.send(9, &produce_to(&[("orders", 0)]).with_acks(0)).unwrap();
    let session = wire.call(12, &fetch(0, 1).with_session_epoch(0)).unwrap().session_id;
    for (epoch, request) in [(1, fetch(0, 3)), (2, FetchRequest::default())] {
        wire.call(12, &request.with_session_id(session).with_session_epoch(epoch)).unwrap();
    }
    wire.log_start("orders", 0).unwrap();
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(2);
    let topic =
        OffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
    let [idle, billing] = ["idle", "billing"].map(|id| GroupId(id.into()));
    wire.call(8, &OffsetCommitRequest::default().with_group_id(billing.clone()).with_topics(vec![topic]))
        .unwrap();
    let groups = [(&idle, "other"), (&billing, "orders")].map(|(id, topic)| {
        let topic =
            OffsetFetchRequestTopics::default().with_name(name(topic)).with_partition_indexes(vec![0]);
        OffsetFetchRequestGroup::default().with_group_id(id.clone()).with_topics(Some(vec![topic]))
    });
    wire.call(8, &OffsetFetchRequest::default().with_groups(groups.into())).unwrap();
    assert_eq!(offsets("api=Produce"), json!([0, 2]));
    assert_eq!(offsets("api=Fetch"), json!([1, 3, 3]));
    assert_eq!(offsets("api=ListOffsets"), json!([0]));
    assert_eq!(offsets("group=billing"), json!([2, 2]));
    assert_eq!(offsets("group=idle"), json!([null]));
    assert_eq!(offsets("group=idle&topic=orders"), json!([]));

    wire.call(2, &DeleteGroupsRequest::default().with_groups_names(vec![idle, billing])).unwrap();
    for (group, error) in [("idle", json!("GROUP_ID_NOT_FOUND")), ("billing", Value::Null)] {
        let entry = requests(&kafka, &format!("api=DeleteGroups&group={group}")).remove(0);
        assert!(entry["group"] == group && entry["error"] == error, "{entry}");
    }
}

/// This holds for every compression codec.
#[test]
fn a_rule_that_matches_a_record_key_fails_only_that_records_partition() {
    let kafka = with_orders(&[], 1);
    let mut wire = wire(&kafka, 1);
    for (key, at, written) in [("order-7", "arrival", 0), ("order-7*", "answer", 10)] {
        add(&kafka, json!({"when": {"key": key}, "then": {"error": "REQUEST_TIMED_OUT"}, "at": at}));
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            let keyed = |partition, key: &[u8]| {
                let mut batch = BatchBuilder::new(0).codec(codec, None);
                batch.push_pair(1, None, Some(b"order-7")).push_pair(1, Some(key), None);
                produce_request("orders", partition, batch.build().freeze())
            };
            let mut request = keyed(1, b"order-8");
            assert_eq!(errors(&mut wire, &request), [ErrorCode::NONE]);
            request.topic_data.extend(keyed(0, b"order-7").topic_data);
            assert_eq!(
                errors(&mut wire, &request),
                [ErrorCode::NONE, ErrorCode::REQUEST_TIMED_OUT],
                "{codec:?}"
            );
        }
        assert_eq!(kafka.delete("rules")["rules"][0]["hits"], 5);
        assert_eq!(committed(&kafka, "orders"), written);
    }
    assert_eq!(kafka.call("GET", "requests?key=order-7", &Value::Null).0, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transactional_id_filter_matches_only_the_requests_of_that_producer() {
    let kafka = with_orders(&[], 1);
    add(
        &kafka,
        json!({"when": {"api": "EndTxn", "transactionalId": "tx-2"}, "then": {"error": "PRODUCER_FENCED"}}),
    );
    transaction(&kafka, "tx-1", &["7"]).await.commit().await.unwrap();
    transaction(&kafka, "tx-2", &["8"]).await.commit().await.unwrap_err();
    let logged = requests(&kafka, "transactionalId=tx-2");
    assert!(logged.iter().all(|entry| entry["transactionalId"] == "tx-2"));
    for api in ["FindCoordinator", "InitProducerId", "Produce", "EndTxn"] {
        assert!(logged.iter().any(|entry| entry["api"] == api), "{api}: {logged:?}");
    }
}
