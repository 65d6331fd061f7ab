//! The requests and events that may explain why an expectation has failed.

use serde_json::{Value, json};

use super::expectation::Subject;
use crate::cluster::Cluster;
use crate::cluster::journal::RequestFilter;

/// How many of each are shown.
const MAX_SHOWN: usize = 10;

fn last<T>(all: &[T]) -> &[T] {
    &all[all.len().saturating_sub(MAX_SHOWN)..]
}

impl Cluster {
    /// The last requests about a subject, those that come nearest without being about it, and the last events.
    pub(super) fn explain(&self, subject: Subject<'_>) -> Value {
        let conditions = match subject {
            Subject::Topic(topic) => json!({"topic": topic}),
            Subject::Group(group) => json!({"group": group}),
            Subject::Node(node) => json!({"node": node}),
            Subject::Transaction(id) => json!({"transactionalId": id}),
            Subject::Requests(filter) => json!(filter),
            Subject::Rule(id) => self.rule(id).map_or_else(|_| json!({}), |rule| json!(rule.when)),
        };
        let mut conditions = conditions.as_object().cloned().unwrap_or_default();
        // The request log has no keys, so show the requests that could have had the key.
        if conditions.remove("key").is_some() {
            conditions.insert("api".to_owned(), json!("Produce"));
        }
        let filter = |conditions| serde_json::from_value::<RequestFilter>(conditions).unwrap_or_default();
        let each: Vec<_> = conditions.iter().map(|(name, value)| filter(json!({name: value}))).collect();
        let [requests, nearest] = self.requests_near(&filter(conditions.into()), &each, MAX_SHOWN);
        json!({"requests": requests, "nearest": nearest, "events": last(&self.events(0).events)})
    }
}
