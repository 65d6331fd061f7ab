//! A rule affects everything that it matches, and nothing else.

use protocol::ErrorCode;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{FetchRequest, GroupId, MetadataRequest, OffsetCommitRequest};
use serde_json::json;

use super::{
    add, batch, committed, create, name, produce_request, send, until, wait_for_hits, wire, with_orders,
};
use crate::expect::wait_for;
use crate::groups::coordinator;

#[test]
fn a_metadata_error_for_one_topic_does_not_affect_other_topics() {
    let kafka = with_orders(&[], 1);
    let when = json!({"api": "Metadata", "topic": "orders"});
    let topic = |topic| MetadataRequestTopic::default().with_name(Some(name(topic)));
    let (failed, served) = ((ErrorCode::LEADER_NOT_AVAILABLE, 0), (ErrorCode::NONE, 1));
    for at in ["arrival", "answer"] {
        add(&kafka, json!({"when": when, "then": {"error": "LEADER_NOT_AVAILABLE"}, "at": at}));
        for version in [0, 9, 13] {
            // The other topic is created by the first request.
            for (topics, wanted) in
                [(&["new", "orders"][..], &[served, failed][..]), (&["orders"], &[failed])]
            {
                let request =
                    MetadataRequest::default().with_topics(Some(topics.iter().copied().map(topic).collect()));
                let topics = wire(&kafka, 1).call(version, &request).unwrap().topics;
                let got: Vec<_> =
                    topics.iter().map(|t| (ErrorCode(t.error_code), t.partitions.len())).collect();
                assert_eq!(got, wanted, "version {version} at {at}");
            }
        }
        kafka.delete("rules");
    }
}

#[test]
fn an_error_injected_for_one_partition_does_not_affect_others_in_the_response() {
    let kafka = with_orders(&[], 1);
    create(&kafka, "bills", 1);
    let mut wire = coordinator(&kafka);
    let ids = wire.all_topics().unwrap();
    let when = json!({"topic": "orders", "partition": 0});
    add(&kafka, json!({"when": when, "then": {"error": "REQUEST_TIMED_OUT"}, "at": "answer"}));
    for (version, offset) in [(3, 0), (9, 1), (13, 2)] {
        let mut both = produce_request("orders", 0, batch(&["order"]));
        both.topic_data.extend(produce_request("bills", 0, batch(&["bill"])).topic_data);
        for topic in both.topic_data.iter_mut().filter(|_| version >= 13) {
            topic.topic_id = ids[std::mem::take(&mut topic.name).as_str()];
        }
        let topics = wire.call(version, &both).unwrap().responses;
        let partitions = topics.iter().flat_map(|topic| &topic.partition_responses);
        let got: Vec<_> = partitions.map(|p| (ErrorCode(p.error_code), p.base_offset)).collect();
        assert_eq!(got, [(ErrorCode::REQUEST_TIMED_OUT, -1), (ErrorCode::NONE, offset)], "version {version}");
    }
    let partition =
        |index| OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(1);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(name("orders"))
        .with_partitions(vec![partition(0), partition(1)]);
    let commit =
        OffsetCommitRequest::default().with_group_id(GroupId("billing".into())).with_topics(vec![topic]);
    let partitions = wire.call(8, &commit).unwrap().topics.remove(0).partitions;
    let got: Vec<_> = partitions.iter().map(|p| ErrorCode(p.error_code)).collect();
    assert_eq!(got, [ErrorCode::REQUEST_TIMED_OUT, ErrorCode::NONE]);
    wait_for(&kafka, json!([{"topic": "orders", "records": 3}, {"group": "billing", "committed": 2}]));
}

#[test]
fn replacing_a_rule_applies_the_new_rule_to_a_waiting_fetch() {
    let kafka = with_orders(&[], 1);
    let partition = FetchPartition::default().with_partition_max_bytes(1000);
    let topic = FetchTopic::default().with_topic(name("orders")).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_max_wait_ms(600_000).with_min_bytes(1).with_topics(vec![topic]);
    add(&kafka, json!({"when": {"api": "Fetch"}, "then": {"delay": "1ms"}, "at": "answer"}));
    let mut consumer = wire(&kafka, 1);
    let id = consumer.send(12, &fetch).unwrap();
    until(&kafka, "requests?api=Fetch", |found| found["requests"][0]["state"] == "waiting");
    kafka.delete("rules");
    add(&kafka, json!({"when": {"api": "Fetch"}, "then": {"hold": true}}));
    kafka.post("topics/orders/records", json!([{}]));
    assert_eq!(
        consumer.receive::<FetchRequest>(12, id).unwrap().responses[0].partitions[0].high_watermark,
        0
    );
}

#[test]
fn the_serve_abandoned_option_executes_a_held_request_after_its_client_disconnects() {
    let kafka = with_orders(&[], 1);
    let rule =
        json!({"when": {"api": "Produce"}, "then": {"hold": true}, "times": 1, "serveAbandoned": true});
    let rule = add(&kafka, rule);
    let mut first = wire(&kafka, 1);
    send(&mut first, -1);
    wait_for_hits(&kafka, &rule, 1);
    drop(first);
    assert_eq!(wire(&kafka, 1).produce("orders", 0, batch(&["retry"])).unwrap(), (ErrorCode::NONE, 0));
    assert_eq!(committed(&kafka, "orders"), 1);
    kafka.delete("rules");
    wait_for(&kafka, json!([{"topic": "orders", "records": 2}]));
}
