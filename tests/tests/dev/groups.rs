//! The control API for groups of all types, for expiring their members, and for fencing producers.

mod reading;

use client::Record;
use minikafka_tests::dev::Dev;
use minikafka_tests::wait::{in_time, until_value};
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::internal_topics::offsets::Subtopology;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::streams_group_heartbeat::Topology;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest,
    ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest,
};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::expect::wait_for;
use crate::topics::{assert_refused, client, column, transaction};

minikafka_tests::dev_in_both_modes!(
    an_expired_member_rejoins_and_rereads_uncommitted_records,
    the_control_api_can_set_offsets_trigger_a_rebalance_and_delete_a_group,
    a_producer_fenced_through_the_control_api_cannot_commit
);

/// A connection to the only broker, which coordinates groups.
pub(crate) fn coordinator(kafka: &Dev) -> Wire {
    let mut wire = Wire::connect(kafka.address(1)).unwrap();
    let find = || wire.call(1, &FindCoordinatorRequest::default().with_key("any".into())).unwrap().error_code;
    until_value("there is a coordinator", find, |error| *error == 0);
    wire
}

fn an_expired_member_rejoins_and_rereads_uncommitted_records(mode: &[&str]) {
    let kafka = Dev::three(mode);
    kafka.put("topics/orders", json!({"partitions": 2}));
    kafka.post("topics/orders/records", json!([{}, {}, {}]));
    let settings = [
        ("group.id", "billing"),
        ("client.id", "app-1-a"),
        ("group.protocol", "classic"),
        ("auto.offset.reset", "earliest"),
        ("enable.auto.commit", "false"),
        ("heartbeat.interval.ms", "50"),
    ];
    Runtime::new().unwrap().block_on(async {
        let mut consumer = client(&kafka, &settings).consumer().unwrap();
        consumer.subscribe(["orders"]).unwrap();
        for _ in 0..3 {
            in_time("a record", consumer.recv()).await.unwrap();
        }
        let group = kafka.get("groups/billing");
        assert_eq!(
            [&group["kind"], &group["state"], &group["lag"]],
            [&json!("classic"), &json!("Stable"), &json!(3)]
        );
        assert_eq!(group["members"][0]["assignment"], json!({"orders": [0, 1]}));
        assert_eq!(kafka.get("groups"), json!({"groups": [group]}));
        consumer.commit_offsets([(("orders", 0), 2)]).await.unwrap();
        assert_eq!(column(&kafka.get("groups/billing")["offsets"], "lag"), [0, 1]);
        assert_refused(
            &kafka,
            &[
                ("POST", "groups/billing/expire", json!({"member": "app-1"}), 404, "nearest: app-1-a"),
                ("POST", "groups/biling/expire", json!({}), 404, "nearest: billing"),
            ],
        );
        let expired = kafka.post("groups/billing/expire", json!({"member": "app-1*"}));
        assert_eq!(expired["expired"], json!([group["members"][0]["member"]]));
        assert_eq!(
            in_time("a record", consumer.recv()).await.unwrap().partition,
            1,
            "what was not committed comes again"
        );
        consumer.commit().await.unwrap();
        let after = kafka.get("groups/billing");
        assert_ne!(after["members"][0]["member"], group["members"][0]["member"]);
        assert_eq!(after["lag"], 0);
        kafka.put(&format!("nodes/{}", after["coordinator"]), json!({"state": "frozen"}));
        assert_refused(&kafka, &[("GET", "groups/billing", Value::Null, 409, "is not running")]);
    });
}

fn event_kinds(kafka: &Dev, group: &str) -> Vec<Value> {
    column(&kafka.get(&format!("events?group={group}"))["events"], "kind")
}

fn the_control_api_can_set_offsets_trigger_a_rebalance_and_delete_a_group(mode: &[&str]) {
    let kafka = Dev::three(mode);
    kafka.put("topics/orders", json!({"partitions": 1}));
    kafka.post("topics/orders/records", json!([{}, {}, {}]));
    let (path, to) = ("groups/billing/offsets", |offset: Value| json!({"topic": "orders", "offset": offset}));
    assert_eq!(kafka.put(path, json!({"offsets": [to(json!(2))]}))["lag"], 1);
    let wrong = |offsets: Value, status, text| ("PUT", path, json!({"offsets": offsets}), status, text);
    assert_refused(
        &kafka,
        &[
            wrong(json!([]), 400, "at least one"),
            wrong(json!([to(json!(-1))]), 400, "offsets[0].offset"),
            wrong(json!([to(json!("end"))]), 400, "end is not a valid value"),
            wrong(json!([to(json!(0)), to(json!(1))]), 400, "orders-0 is given twice"),
            wrong(json!([to(json!(0)), {"topic": "order", "offset": 0}]), 404, "offsets[1].topic"),
            wrong(json!([{"topic": "orders", "partition": 1, "offset": 0}]), 404, "no partition 1"),
            ("POST", "groups/billing/rebalance", json!({}), 409, "no members"),
        ],
    );
    let settings = [
        ("group.id", "billing"),
        ("group.protocol", "classic"),
        ("enable.auto.commit", "false"),
        ("heartbeat.interval.ms", "50"),
        ("partition.assignment.strategy", "range"),
    ];
    Runtime::new().unwrap().block_on(async {
        let mut consumer = client(&kafka, &settings).consumer().unwrap();
        consumer.subscribe(["orders"]).unwrap();
        assert_eq!(in_time("a record", consumer.recv()).await.unwrap().offset, 2);
        assert_refused(
            &kafka,
            &[
                wrong(json!([to(json!(0))]), 409, "removeMembers"),
                ("DELETE", "groups/billing", Value::Null, 409, "has members"),
            ],
        );
        kafka.post("groups/billing/rebalance", Value::Null);
        assert_eq!(
            in_time("a record", consumer.recv()).await.unwrap().offset,
            2,
            "what was not committed comes again"
        );
        kafka.put(path, json!({"offsets": [to(json!("earliest"))], "removeMembers": true}));
        assert_eq!(in_time("a record", consumer.recv()).await.unwrap().offset, 0);
        consumer.close().await.unwrap();
    });
    assert_eq!(kafka.put(path, json!({"offsets": [to(json!("latest"))]}))["offsets"][0]["committed"], 3);
    assert_eq!(kafka.delete("groups/billing")["group"], "billing");
    assert_refused(&kafka, &[("DELETE", "groups/billing", Value::Null, 404, "not a known group")]);
    let mut kinds = event_kinds(&kafka, "billing");
    // The member may rejoin before the call that set the offsets returns.
    kinds.retain(|kind| kind != "offsets");
    assert_eq!(kinds, ["joined", "rebalance", "rebalance", "left", "joined", "rebalance", "left", "deleted"]);
}

fn a_producer_fenced_through_the_control_api_cannot_commit(mode: &[&str]) {
    let kafka = Dev::three(mode);
    kafka.put("topics/orders", json!({"partitions": 1, "replicas": 3}));
    let fence = json!({"transactionalId": "tx-1"});
    assert_refused(&kafka, &[("POST", "producers/fence", fence.clone(), 404, "not a transactional id")]);
    Runtime::new().unwrap().block_on(async {
        let producer = transaction(&kafka, "tx-1", &["7"]).await;
        kafka.post("expect", json!({"that": [{"transaction": "tx-1", "state": "Ongoing"}]}));
        assert!(kafka.post("producers/fence", fence)["producerEpoch"].as_i64().unwrap() > 0);
        assert_eq!(kafka.get("topics/orders/records")["records"][0]["transaction"], "aborted");
        let error = producer.commit().await.unwrap_err().to_string().to_lowercase();
        assert!(error.contains("a newer producer"), "{error}");
        assert!(producer.send(Record::to("orders").value("8")).await.is_err());
        transaction(&kafka, "tx-1", &["9"]).await.commit().await.unwrap();
    });
    wait_for(
        &kafka,
        json!([{"transaction": "tx-1", "state": "CompleteCommit"}, {"topic": "orders", "records": 1}]),
    );
}

/// Sends a heartbeat of the member `one` to the group that has the name of its kind. Returns the error and the epoch.
pub(crate) fn beat(wire: &mut Wire, kind: &'static str, epoch: i32) -> (i16, i32) {
    let topics = (epoch == 0).then(|| vec![name("orders")]);
    if kind == "consumer" {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(kind.into()))
            .with_member_id("one".into())
            .with_member_epoch(epoch)
            .with_rebalance_timeout_ms(30_000)
            .with_topic_partitions((epoch == 0).then(Vec::new))
            .with_subscribed_topic_names(topics);
        return wire.call(1, &request).map(|answer| (answer.error_code, answer.member_epoch)).unwrap();
    }
    if kind == "share" {
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(kind.into()))
            .with_member_id("one".into())
            .with_member_epoch(epoch)
            .with_subscribed_topic_names(topics);
        return wire.call(1, &request).map(|answer| (answer.error_code, answer.member_epoch)).unwrap();
    }
    let part = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["orders".into()],
        ..Subtopology::default()
    };
    let none = (epoch == 0).then(Vec::new);
    let request = StreamsGroupHeartbeatRequest {
        group_id: kind.into(),
        member_id: "one".into(),
        member_epoch: epoch,
        rebalance_timeout_ms: 30_000,
        topology: (epoch == 0).then(|| Topology { epoch: 0, subtopologies: vec![part] }),
        process_id: Some("process".into()),
        active_tasks: none.clone(),
        standby_tasks: none.clone(),
        warmup_tasks: none,
        ..StreamsGroupHeartbeatRequest::default()
    };
    wire.call(0, &request).map(|answer| (answer.error_code, answer.member_epoch)).unwrap()
}

#[test]
fn consumer_share_and_streams_groups_can_be_described_and_expired() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 2}));
    kafka.post("topics/orders/records", json!([{}, {}, {}]));
    let mut wire = coordinator(&kafka);
    for kind in ["consumer", "share", "streams"] {
        let (path, mut epoch) = (format!("groups/{kind}"), 0);
        let describe = || {
            let answer = beat(&mut wire, kind, epoch);
            assert_eq!(answer.0, 0, "{kind}: {answer:?}");
            epoch = answer.1;
            kafka.get(&path)
        };
        let group = until_value(&format!("the {kind} member has both partitions"), describe, |group| {
            group["members"][0]["assignment"] == json!({"orders": [0, 1]})
        });
        assert_eq!((&group["kind"], &group["lag"]), (&json!(kind), &json!(3)));
        kafka.post(&format!("{path}/rebalance"), json!({}));
        let before = epoch;
        let heartbeat = || beat(&mut wire, kind, before).1;
        epoch =
            until_value(&format!("the {kind} member has a new epoch"), heartbeat, |epoch| *epoch != before);
        assert!(epoch > before, "{kind}");
        assert_eq!(kafka.post(&format!("{path}/expire"), json!({})), json!({"expired": ["one"]}));
        assert_eq!(kafka.get(&path)["state"], "Empty");
        assert_eq!(beat(&mut wire, kind, epoch).0, ErrorCode::UNKNOWN_MEMBER_ID.code());
        let offsets = json!({"offsets": [{"topic": "orders", "offset": 1}]});
        assert_eq!(column(&kafka.put(&format!("{path}/offsets"), offsets)["offsets"], "committed"), [1, 1]);
        let mut kinds = event_kinds(&kafka, kind);
        kinds.dedup();
        assert_eq!(kinds, ["joined", "rebalance", "left", "offsets"], "{kind}");
    }
    assert_eq!(column(&kafka.get("groups")["groups"], "group"), ["consumer", "share", "streams"]);
    for kind in ["consumer", "share", "streams"] {
        kafka.delete(&format!("groups/{kind}"));
    }
    assert_eq!(kafka.get("groups")["groups"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledgements_reduce_the_lag_of_a_share_group() {
    let beats = ["group.share.min.heartbeat.interval.ms=50", "group.share.heartbeat.interval.ms=50"];
    let kafka = Dev::start(&["--override", beats[0], "--override", beats[1]]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let mut consumer = client(&kafka, &[("group.id", "workers")]).share_consumer(["orders"]).unwrap();
    let received =
        tokio::spawn(async move { (in_time("a record", consumer.recv()).await.unwrap(), consumer) });
    wait_for(&kafka, json!([{"group": "workers", "reading": true}]));
    kafka.post("expect", json!({"that": [{"group": "workers", "committed": 0}]}));
    kafka.post("topics/orders/records", json!([{"value": "7"}]));
    let (record, mut consumer) = received.await.unwrap();
    assert_eq!(kafka.get("groups/workers")["lag"], 1);
    consumer.acknowledge(&record, client::Acknowledge::Accept);
    consumer.close().await.unwrap();
    wait_for(&kafka, json!([{"group": "workers", "lag": 0, "committed": 1}]));
}

/// aiokafka forgets its member id when it is removed, and then commits its old positions without one.
#[test]
fn a_removed_member_cannot_overwrite_offsets_set_through_the_control_api() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/orders", json!({"partitions": 1}));
    let mut wire = coordinator(&kafka);
    assert_eq!(beat(&mut wire, "consumer", 0).0, 0);
    let offsets = json!([{"topic": "orders", "offset": 0}]);
    kafka.put("groups/consumer/offsets", json!({"offsets": offsets, "removeMembers": true}));
    let partitions = vec![OffsetCommitRequestPartition::default().with_committed_offset(7)];
    let topic = OffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(partitions);
    let commit = OffsetCommitRequest::default().with_group_id(GroupId("consumer".into()));
    let response = wire.call(8, &commit.with_topics(vec![topic])).unwrap();
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::UNKNOWN_MEMBER_ID.code());
    assert_eq!(kafka.get("groups/consumer")["offsets"][0]["committed"], 0);
}
