//! The requests and events that may explain why an expectation has failed.

use serde_json::{Value, json};

use super::expectation::Subject;
use crate::cluster::Cluster;
use crate::cluster::request_log::RequestFilter;

/// The maximum length of each list of requests or events.
const MAX_SHOWN: usize = 10;

fn last<T>(all: &[T]) -> &[T] {
    &all[all.len().saturating_sub(MAX_SHOWN)..]
}

impl Cluster {
    /// Returns three lists: the latest requests that match the subject (`requests`), the requests that most
    /// nearly match it (`nearest`), and the latest events (`events`).
    pub(super) fn explain(&self, subject: Subject<'_>) -> Value {
        let conditions = match subject {
            Subject::Topic(topic) => json!({"topic": topic}),
            Subject::Group(group) => json!({"group": group}),
            Subject::Client(id) => json!({"client": id}),
            Subject::Node(node) => json!({"node": node}),
            Subject::Transaction(id) => json!({"transactionalId": id}),
            Subject::Requests(filter) => json!(filter),
            Subject::Rule(id) => self.rule(id).map_or_else(|_| json!({}), |rule| json!(rule.when)),
        };
        let mut conditions = conditions.as_object().cloned().unwrap_or_default();
        // The request log does not store record keys, so show all Produce requests that meet the other
        // conditions.
        if conditions.remove("key").is_some() {
            conditions.insert("api".to_owned(), json!("Produce"));
        }

        // Each condition also becomes a filter of its own, so that the other requests can be ranked by how
        // many they meet.
        let filter = |conditions| serde_json::from_value::<RequestFilter>(conditions).unwrap_or_default();
        let each: Vec<_> = conditions.iter().map(|(name, value)| filter(json!({name: value}))).collect();
        let [requests, nearest] = self.requests_near(&filter(conditions.into()), &each, MAX_SHOWN);
        json!({"requests": requests, "nearest": nearest, "events": last(&self.events(0).events)})
    }
}
