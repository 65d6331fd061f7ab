//! The request log and the event log of the control API.

use minikafka_tests::dev::Dev;
use minikafka_tests::wire::{batch, name, produce_request};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{ApiVersionsRequest, GroupId, HeartbeatRequest, MetadataRequest, ProduceRequest};
use serde_json::{Value, json};

use crate::rules::{add, create, until, wire};

minikafka_tests::dev_in_both_modes!(
    the_request_log_records_client_requests_and_can_be_filtered,
    each_event_is_logged_once_even_if_the_first_node_is_killed,
);

pub(crate) fn requests(kafka: &Dev, query: &str) -> Vec<Value> {
    kafka.get(&format!("requests?{query}"))["requests"].as_array().unwrap().clone()
}

fn the_request_log_records_client_requests_and_can_be_filtered(mode: &[&str]) {
    let kafka = Dev::three(mode);
    create(&kafka, "orders", 3);
    let since = kafka.get("requests")["next"].as_u64().unwrap();
    let (mut leader, mut follower) = (wire(&kafka, 1), wire(&kafka, 2));
    let mut by_id = produce_request("", 1, batch(&["a secret"]));
    by_id.topic_data[0].topic_id = leader.all_topics().unwrap()["orders"];
    let by_name = produce_request("orders", 1, batch(&["a secret"]));
    let (version, request): (_, ProduceRequest) = if mode.is_empty() { (13, by_id) } else { (9, by_name) };
    leader.call(version, &request).unwrap();
    follower.fetch("orders", 7, 0, 1000).unwrap();
    follower.call(4, &HeartbeatRequest::default().with_group_id(GroupId("billing".into()))).unwrap();

    let all = requests(&kafka, &format!("since={since}"));
    let apis: Vec<_> = all.iter().map(|entry| entry["api"].as_str().unwrap()).collect();
    assert_eq!(apis, ["Metadata", "Produce", "Fetch", "Heartbeat"], "no request of a follower");
    let mut produced = all[1].clone();
    for (field, least) in [("time", 1e12), ("requestBytes", 70.0), ("responseBytes", 30.0), ("tookMs", 0.001)]
    {
        let number = produced.as_object_mut().unwrap().remove(field).unwrap();
        assert!(number.as_f64().unwrap() >= least, "{field}: {number}");
    }
    let wanted = json!({
        "seq": since + 1, "node": 1, "client": "wire", "api": "Produce", "version": version, "state": "answered",
        "topics": [{"topic": "orders", "partitions": [1], "offsets": {"1": 0}}],
        "group": null, "error": null, "rule": null,
    });
    assert_eq!(produced, wanted);
    for (query, at) in [
        ("api=Produce&topic=orders&since=0", 1),
        ("topic=ord*&partition=7", 2),
        ("error=UNKNOWN_TOPIC_OR_PARTITION", 2),
        ("group=billing&client=wi*&node=2", 3),
    ] {
        assert_eq!(requests(&kafka, query), [all[at].clone()], "{query}");
    }
    for (query, status) in
        [("api=Produse", 400), ("error=X", 400), ("rule=1", 400), ("topic=ordrs", 404), ("node=4", 404)]
    {
        assert_eq!(kafka.call("GET", &format!("requests?{query}"), &Value::Null).0, status, "{query}");
    }
}

#[test]
fn the_request_log_is_bounded() {
    let kafka = Dev::start(&[]);
    let mut wire = wire(&kafka, 1);
    for _ in 0..101 {
        let ids = [(); 100].map(|()| wire.send(9, &ProduceRequest::default().with_acks(1)).unwrap());
        ids.into_iter().for_each(|id| _ = wire.receive::<ProduceRequest>(9, id).unwrap());
    }
    let topic = |index| MetadataRequestTopic::default().with_name(Some(name(&format!("{index:0200}"))));
    let many = MetadataRequest::default().with_topics(Some((0..100).map(topic).collect()));
    wire.call(12, &many.with_allow_auto_topic_creation(false)).unwrap();
    wire.call(0, &ApiVersionsRequest::default()).unwrap();
    let log = kafka.get("requests");
    let all = log["requests"].as_array().unwrap();
    assert_eq!((all.len(), &all[0]["seq"], &log["next"]), (10_000, &json!(102), &json!(10_102)));
    assert!(all[9998]["truncated"] == true && all[9998]["topics"].as_array().unwrap().len() <= 10);
    assert!(all[9999]["truncated"].is_null() && all[9999]["topics"] == json!([]));
}

fn each_event_is_logged_once_even_if_the_first_node_is_killed(mode: &[&str]) {
    let kafka = Dev::three(if mode.is_empty() { &["--controllers", "3"] } else { mode });
    let since = kafka.get("events")["next"].as_u64().unwrap();
    create(&kafka, "orders", 3);
    let rule = add(&kafka, json!({"when": {"api": "Produce"}, "then": {"close": true}, "times": 2}));
    for _ in 0..2 {
        assert!(wire(&kafka, 1).produce("orders", 0, batch(&["order"])).is_err());
    }
    kafka.delete(&format!("rules/{rule}"));
    kafka.put("nodes/1", json!({"state": "killed"}));
    let path = format!("events?since={since}");
    until(&kafka, &path, |events| events.to_string().contains("leads orders-0"));
    kafka.put("nodes/1", json!({"state": "running"}));
    create(&kafka, "bills", 3);
    let events = until(&kafka, &path, |events| events.to_string().contains("bills")).to_string();
    for text in [
        "Topic orders was created",
        "Rule r1 was added",
        "Rule r1 fired: Produce of wire at node 1",
        "Rule r1 fired for the last time",
        "Rule r1 was deleted (hits: 2)",
        "Node 1 was killed",
        "leads orders-0",
        "Node 1 is running",
        "Topic bills was created",
    ] {
        assert_eq!(events.matches(text).count(), 1, "{text}: {events}");
    }
    assert!(!events.contains("Topic orders was deleted"), "{events}");
}
