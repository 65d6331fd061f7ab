//! The rule that removes the sender of a request from its group.

use minikafka_tests::wait::in_time;
use protocol::ErrorCode;
use serde_json::json;

use super::{add, hits, with_orders};
use crate::expect::wait_for;
use crate::groups::{beat, coordinator};
use crate::request_log::requests;
use crate::topics::client;

#[tokio::test(flavor = "multi_thread")]
async fn a_member_removed_by_a_rule_before_its_offset_commit_consumes_the_record_again() {
    let kafka = with_orders(&[], 3);
    kafka.post("topics/orders/records", json!([{}]));
    let rule =
        add(&kafka, json!({"when": {"api": "OffsetCommit"}, "then": {"removeMember": true}, "times": 1}));
    let settings = [
        ("group.id", "billing"),
        ("group.protocol", "classic"),
        ("auto.offset.reset", "earliest"),
        ("enable.auto.commit", "false"),
        ("heartbeat.interval.ms", "50"),
    ];
    let mut consumer = client(&kafka, &settings).consumer().unwrap();
    consumer.subscribe(["orders"]).unwrap();
    in_time("a record", consumer.recv()).await.unwrap();
    consumer.commit().await.unwrap_err();
    assert_eq!(requests(&kafka, &format!("rule={rule}"))[0]["error"], "UNKNOWN_MEMBER_ID");
    assert_eq!(in_time("a record", consumer.recv()).await.unwrap().offset, 0);
    consumer.commit().await.unwrap();
}

#[test]
fn a_rule_can_remove_members_of_consumer_share_and_streams_groups() {
    let kafka = with_orders(&[], 1);
    let (mut wire, unknown) = (coordinator(&kafka), ErrorCode::UNKNOWN_MEMBER_ID.code());
    for kind in ["consumer", "share", "streams"] {
        for (at, error) in [("arrival", unknown), ("answer", 0)] {
            let rule = add(
                &kafka,
                json!({"when": {"group": kind}, "then": {"removeMember": true}, "at": at, "times": 1}),
            );
            assert_ne!(beat(&mut wire, kind, 1).0, 0);
            let (joined, epoch) = beat(&mut wire, kind, 0);
            assert_eq!((joined, hits(&kafka, &rule)), (0, 0), "only a member uses the rule up");
            assert_eq!((beat(&mut wire, kind, epoch).0, hits(&kafka, &rule)), (error, 1), "{kind} at {at}");
            assert_eq!(kafka.get(&format!("groups/{kind}"))["state"], "Empty");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_can_remove_a_share_group_member_whose_coordinator_is_another_broker() {
    let beats = ["group.share.min.heartbeat.interval.ms=50", "group.share.heartbeat.interval.ms=50"];
    let kafka = with_orders(&["--override", beats[0], "--override", beats[1]], 3);
    let mut consumer = client(&kafka, &[("group.id", "workers")]).share_consumer(["orders"]).unwrap();
    let received = tokio::spawn(async move { in_time("a record", consumer.recv()).await.unwrap() });
    let fetches = json!({"api": "ShareFetch", "partition": 1});
    wait_for(&kafka, json!([{"requests": fetches, "count": {"atLeast": 2}}]));
    kafka.put("groups/workers", json!({"coordinator": 2}));
    add(
        &kafka,
        json!({"when": {"api": "ShareFetch", "node": 1}, "then": {"removeMember": true}, "times": 1}),
    );
    let fenced = json!({"api": "ShareGroupHeartbeat", "error": "UNKNOWN_MEMBER_ID"});
    wait_for(&kafka, json!([{"rule": "r1", "hits": 1}, {"requests": fenced, "count": {"atLeast": 1}}]));
    kafka.post("topics/orders/records", json!([{"partition": 1}]));
    received.await.unwrap();
    assert!(requests(&kafka, "api=ShareFetch").iter().any(|entry| entry["topics"][0]["offsets"]["1"] == 0));
}
