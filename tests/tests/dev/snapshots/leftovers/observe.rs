//! What the routes of the control API, `expect` and a Kafka client can see of a cluster.
//!
//! Leader epochs are left out, because a reset raises them on purpose.

use std::collections::BTreeMap;

use minikafka_tests::dev::Dev;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::*;
use serde_json::{Value, json};

use super::operations::{AGES, text};
use crate::snapshots::wire;
use crate::topics::column;

pub(super) fn observe(kafka: &Dev, kinds: &[&str]) -> BTreeMap<String, String> {
    let mut paths = ["cluster", "settings", "clock", "rules", "snapshots", "zookeeper", "topics", "groups"]
        .map(String::from)
        .to_vec();
    paths.extend((1..=3).flat_map(|node| ["link", "disk"].map(|part| format!("nodes/{node}/{part}"))));
    for topic in column(&kafka.get("topics")["topics"], "topic").iter().filter_map(Value::as_str) {
        paths.extend([format!("topics/{topic}"), format!("topics/{topic}/records")]);
    }
    let mut seen = BTreeMap::new();
    for path in paths {
        let (status, mut body) = kafka.call("GET", &path, &Value::Null);
        assert!(status == 200 || path == "zookeeper", "{path}: {body}");
        normalize(&mut body);
        seen.insert(format!("GET {path}"), body.to_string());
    }
    for id in AGES {
        let states = ["Empty", "Ongoing", "CompleteCommit", "CompleteAbort"];
        let statuses = states.map(|state| {
            kafka.call("POST", "expect", &json!({"that": [{"transaction": id, "state": state}]})).0
        });
        seen.insert(format!("expect transaction {id}"), format!("{statuses:?}"));
    }
    for node in 1..=3 {
        for (at, response) in ask_broker(kafka, node, kinds).into_iter().enumerate() {
            seen.insert(format!("response {at} of node {node}"), response);
        }
    }
    seen
}

fn normalize(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(normalize),
        Value::Object(fields) => {
            // Any eligible node may win the controller election.
            fields.retain(|name, _| !["leaderEpoch", "controller"].contains(&name.as_str()));
            fields.values_mut().for_each(normalize);
        }
        _ => {}
    }
}

fn ask_broker(kafka: &Dev, node: i32, kinds: &[&str]) -> Vec<String> {
    let (mut wire, mut responses) = (wire(kafka, node), Vec::new());
    macro_rules! ask {
        ($version:expr, $request:expr) => {
            responses.push(format!("{:?}", wire.call($version, &$request).unwrap()))
        };
    }
    let configs = |kind, name: &str| {
        let resource =
            DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
        DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(None)])
    };
    let ids = AGES.map(|id| TransactionalId(text(id))).to_vec();
    ask!(0, DescribeTransactionsRequest::default().with_transactional_ids(ids));
    ask!(0, ListTransactionsRequest::default());
    ask!(4, configs(4, ""));
    for (kind, group) in kinds.iter().flat_map(|kind| AGES.map(|age| (*kind, format!("{age}-{kind}")))) {
        let ids = vec![GroupId(text(&group))];
        ask!(
            7,
            OffsetFetchRequest::default()
                .with_group_id(ids[0].clone())
                .with_topics(None)
                .with_require_stable(true)
        );
        ask!(4, configs(32, &group));
        match kind {
            "classic" => ask!(5, DescribeGroupsRequest::default().with_groups(ids)),
            "consumer" => ask!(0, ConsumerGroupDescribeRequest::default().with_group_ids(ids)),
            "share" => ask!(1, ShareGroupDescribeRequest::default().with_group_ids(ids)),
            _ => ask!(0, StreamsGroupDescribeRequest { group_ids: vec![group], ..Default::default() }),
        }
    }
    responses
}
