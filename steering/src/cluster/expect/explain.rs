//! The requests and events that may explain why an expectation has failed.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::expectation::Subject;
use crate::cluster::Cluster;
use crate::cluster::journal::RequestFilter;

/// How many of each are shown.
const SHOWN: usize = 10;

fn last<T>(all: &[T]) -> &[T] {
    &all[all.len().saturating_sub(SHOWN)..]
}

impl Cluster {
    /// The last requests about a subject, those that come nearest without being about it, and the last events.
    pub(super) fn explain(&self, subject: Subject<'_>) -> Value {
        let conditions = match subject {
            Subject::Topic(topic) => json!({"topic": topic}),
            Subject::Group(group) => json!({"group": group}),
            Subject::Node(node) => json!({"node": node}),
            Subject::Transaction(_) => json!({"api": "EndTxn"}),
            Subject::Requests(filter) => json!(filter),
            Subject::Rule(id) => self.rule(id).map_or_else(|_| json!({}), |rule| json!(rule.when)),
        };
        let matching = |conditions: Value| {
            let filter: Option<RequestFilter> = serde_json::from_value(conditions).ok();
            filter
                .and_then(|filter| self.requests(&filter).ok())
                .map(|found| found.requests)
                .unwrap_or_default()
        };
        let (mut all, each) = (matching(json!({})), conditions.as_object().cloned().unwrap_or_default());
        let mut met: BTreeMap<u64, usize> = BTreeMap::new();
        for request in each.iter().flat_map(|(name, value)| matching(json!({name: value}))) {
            *met.entry(request.seq).or_default() += 1;
        }
        let requests = matching(conditions);
        all.retain(|request| requests.binary_search_by_key(&request.seq, |known| known.seq).is_err());
        all.sort_by_key(|request| met.get(&request.seq));
        json!({"requests": last(&requests), "nearest": last(&all), "events": last(&self.events(0).events)})
    }
}
