//! The request log: the latest 10,000 client requests, including any inter-broker requests that matched a rule.
//!
//! The brokers write it ([`broker::journal`]), and this module queries and formats it. An entry keeps about 250
//! partitions, and is marked as truncated if the request had more.

mod when;

use std::collections::{BTreeMap, BTreeSet};

use broker::journal::{Ending, Entry, Gap, Query};
use broker::refusals::{self, Subject};
use broker::selector::Selector;
use hyper::Method;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::{IntoParams, ToSchema};

pub use self::when::When;
pub(super) use self::when::error_code;
use super::Cluster;
use super::route::Route;
use crate::problem::{Problem, unknown};

/// A request log filter. Every field that is set must match, and a trailing `*` matches a prefix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct RequestFilter {
    /// Matches requests of this Kafka API, such as `Produce`.
    #[serde(default, deserialize_with = "api_name", skip_serializing_if = "Option::is_none")]
    pub api: Option<String>,
    /// Matches requests that include this topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Matches requests that include this partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// Matches requests that include this group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Matches requests with this `client.id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Matches requests sent to this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
    /// Matches requests by the first error in their response, such as `NOT_ENOUGH_REPLICAS`.
    #[serde(default, deserialize_with = "error_name", skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Matches requests affected by the rule with this id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// Matches entries whose `seq` is at least this value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
}

fn api_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let name = Option::<String>::deserialize(deserializer)?;
    name.as_deref().map(when::api_keys).transpose().map_err(D::Error::custom)?;
    Ok(name)
}

fn error_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let name = Option::<String>::deserialize(deserializer)?;
    name.as_deref().map(error_code).transpose().map_err(D::Error::custom)?;
    Ok(name)
}

impl RequestFilter {
    fn query(&self) -> Result<Query, Problem> {
        let Self { api, topic, partition, group, client, node, error, rule, since } = self.clone();
        let no_rule = || Problem::invalid("rule", "expected a rule id such as r1");
        Ok(Query {
            selector: When { api, topic, partition, group, client, node }.selector()?,
            since: since.unwrap_or(0),
            error: error
                .as_deref()
                .map(error_code)
                .transpose()
                .map_err(|why| Problem::invalid("error", why))?,
            rule: rule.map(|id| rule_number(&id).ok_or_else(no_rule)).transpose()?,
        })
    }
}

/// The journal knows rules by their numbers.
pub(super) fn rule_id(number: u64) -> String {
    format!("r{number}")
}

fn rule_number(id: &str) -> Option<u64> {
    id.strip_prefix('r')?.parse().ok()
}

/// The matching entries of the request log.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Requests {
    /// The requests, in order of arrival.
    pub requests: Vec<RequestView>,
    /// Pass this value as `since` to get only newer entries.
    pub next: u64,
}

/// An entry in the request log.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestView {
    /// The sequence number, which increases by one per request.
    pub seq: u64,
    /// The arrival time in milliseconds since the Unix epoch.
    pub time: i64,
    /// The node that received the request.
    pub node: i32,
    /// The sending node, for an inter-broker request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<i32>,
    /// The sender's `client.id`.
    pub client: String,
    /// The Kafka API name, or the numeric key of an unknown API.
    pub api: String,
    /// The version of the API.
    pub version: i16,
    /// The topics named in the request.
    pub topics: Vec<RequestedTopic>,
    /// The first group named in the request.
    pub group: Option<String>,
    /// True if the request had more or longer names than an entry can store (about 250 partitions).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub truncated: Option<bool>,
    /// The outcome of the request so far.
    pub state: RequestState,
    /// The request size in bytes.
    pub request_bytes: usize,
    /// The response size in bytes, if a response was sent.
    pub response_bytes: Option<usize>,
    /// The first error in the response.
    pub error: Option<&'static str>,
    /// The time from arrival to completion, in milliseconds.
    pub took_ms: Option<f64>,
    /// The id of the rule that matched the request.
    pub rule: Option<String>,
}

/// A topic in a request.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RequestedTopic {
    /// The topic name, even if the request used the topic id.
    pub topic: String,
    /// The partition numbers. Empty if the request applies to the whole topic.
    pub partitions: Vec<i32>,
}

/// The outcome of a request: still `waiting`, `answered`, `unanswered` (a Produce with acks=0), or its connection was
/// `closed` before the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RequestState {
    /// The request is waiting in the broker or is blocked by a rule.
    Waiting,
    /// The response was sent.
    Answered,
    /// The request was processed and needs no response: a Produce with acks=0.
    Unanswered,
    /// The connection closed before the response was sent.
    Closed,
}

pub(super) fn routes() -> Vec<Route> {
    vec![Route::new(
        (Method::GET, "/v1/requests"),
        "Query the request log, which keeps the latest 10,000 requests",
        |cluster, filter: RequestFilter| async move { cluster.requests(&filter) },
    )]
}

impl Cluster {
    /// Returns the matching entries of the request log, oldest first.
    pub fn requests(&self, filter: &RequestFilter) -> Result<Requests, Problem> {
        self.check_filter(filter)?;
        let (entries, next) = self.journal.find(&filter.query()?);
        Ok(Requests { requests: entries.iter().map(|entry| self.request_view(entry)).collect(), next })
    }

    /// The number of requests that match. If the journal may lack some, it is refused, unless a lower bound is enough.
    pub fn count_requests(&self, filter: &RequestFilter, is_bound_enough: bool) -> Result<u64, Problem> {
        self.check_filter(filter)?;
        let (count, gap) = self.journal.count(&filter.query()?);
        let why = match gap.filter(|_| !is_bound_enough) {
            None => return Ok(count as u64),
            Some(Gap::Dropped(first)) => {
                format!("the request log has dropped the requests before {first}; filter by since")
            }
            Some(Gap::Cut(seq)) => {
                format!(
                    "request {seq} has more partitions than the request log keeps; filter by api, client or since"
                )
            }
        };
        Err(Problem::conflict(format!("count is {count} or more, because {why}")))
    }

    /// Refuses a filter with a name that neither the cluster nor the journal knows.
    pub fn check_filter(&self, filter: &RequestFilter) -> Result<(), Problem> {
        let Query { selector: Selector { node, topic, partition, .. }, rule, .. } = filter.query()?;
        if let Some(number) = rule.filter(|number| !self.rules.has_had(*number)) {
            return Err(Problem::not_found("rule", format!("rule {} has never existed", rule_id(number))));
        }
        node.map(|node| self.slot(node)).transpose()?;
        let of_topic =
            Query { selector: Selector { topic, partition, ..Selector::default() }, ..Query::default() };
        match &filter.topic {
            Some(topic) if self.journal.count(&of_topic).0 == 0 => self.check_topic_pattern(topic, partition),
            _ => Ok(()),
        }
    }

    /// Empties the journal. `seq` goes on.
    pub fn reset_journal(&self) {
        self.journal.clear();
        self.changed.notify_waiters();
    }

    /// Refuses a topic or partition that no running broker knows. A prefix may stand for topics to come.
    pub(super) fn check_topic_pattern(&self, topic: &str, partition: Option<i32>) -> Result<(), Problem> {
        let images: Vec<_> = self.brokers().map(|(_, broker)| broker.image()).collect();
        let Some(first) = images.first().filter(|_| !topic.ends_with('*')) else { return Ok(()) };
        let known = images.iter().filter_map(|image| image.topics.by_name(topic));
        match (known.map(|topic| topic.partitions.len()).max(), partition) {
            (None, _) => {
                let why =
                    unknown(topic, "not a known topic", first.topics.iter().map(|topic| topic.name.as_str()));
                Err(Problem::not_found(
                    "topic",
                    format!("{why}. Append * to match a topic that does not exist yet"),
                ))
            }
            (Some(count), Some(partition)) if partition as usize >= count => {
                Err(Problem::not_found("partition", format!("{topic} has {count} partitions")))
            }
            _ => Ok(()),
        }
    }

    fn request_view(&self, entry: &Entry) -> RequestView {
        let (mut topics, mut group) = (BTreeMap::<String, BTreeSet<i32>>::new(), None);
        entry.subjects(&mut |subject| match subject {
            Subject::Group(name) => _ = group.get_or_insert_with(|| name.to_owned()),
            Subject::Topic(name) => _ = topics.entry(name.to_owned()).or_default(),
            Subject::Partition(name, index) => _ = topics.get_mut(name).map(|known| known.insert(index)),
        });
        let requested =
            |(topic, partitions)| RequestedTopic { topic, partitions: Vec::from_iter(partitions) };
        RequestView {
            seq: entry.seq,
            time: self.journal.wall_ms(entry.arrived),
            node: entry.node,
            from: entry.from,
            client: entry.client().to_owned(),
            api: refusals::api_name(entry.api).map_or_else(|| entry.api.to_string(), str::to_owned),
            version: entry.version,
            topics: topics.into_iter().map(requested).collect(),
            group,
            truncated: entry.is_cut().then_some(true),
            state: match entry.ending {
                None => RequestState::Waiting,
                Some(Ending { response_bytes: None, .. }) => RequestState::Closed,
                Some(Ending { response_bytes: Some(0), .. }) => RequestState::Unanswered,
                Some(_) => RequestState::Answered,
            },
            request_bytes: entry.request_bytes,
            // Like that of the request, without the size field.
            response_bytes: entry.ending.and_then(|ending| ending.response_bytes?.checked_sub(4)),
            error: entry.ending.filter(|ending| ending.error.is_error()).map(|ending| ending.error.name()),
            took_ms: entry.ending.map(|ending| ending.took.as_micros() as f64 / 1e3),
            rule: entry.rule.map(rule_id),
        }
    }
}
