//! The journal: the newest requests of clients, and those between nodes that a rule has matched.
//!
//! The brokers write it ([`broker::journal`]). This module asks it, and gives its entries their names.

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

/// Conditions on the requests in the journal. All must hold. A name that ends with `*` stands for all that begin so.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct RequestFilter {
    /// Kafka's name of an API, such as `Produce`.
    #[serde(default, deserialize_with = "api_name", skip_serializing_if = "Option::is_none")]
    pub api: Option<String>,
    /// One of its topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// One of its partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// One of its groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Its `client.id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The node that has received it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
    /// Kafka's name of the first error in its response.
    #[serde(default, deserialize_with = "error_name", skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The id of the rule that has matched it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// The lowest `seq`.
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
        let no_rule = || Problem::invalid("rule", "the id of a rule is like r1");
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

/// A part of the journal.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Requests {
    /// In the order of their arrival.
    pub requests: Vec<RequestView>,
    /// The `since` that gives only later requests.
    pub next: u64,
}

/// One request.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestView {
    /// Grows by one with each request.
    pub seq: u64,
    /// Its arrival, in milliseconds since 1970.
    pub time: i64,
    /// The node that has received it.
    pub node: i32,
    /// The node that has sent it, if no client has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<i32>,
    /// Its `client.id`.
    pub client: String,
    /// Kafka's name of its API, or the key of an unknown one.
    pub api: String,
    /// The version of the API.
    pub version: i16,
    /// Its topics.
    pub topics: Vec<RequestedTopic>,
    /// Its first group.
    pub group: Option<String>,
    /// It has more or longer names than the journal keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub truncated: Option<bool>,
    /// What has become of it.
    pub state: RequestState,
    /// Its size.
    pub request_bytes: usize,
    /// The size of its response, if that is on its way to the client.
    pub response_bytes: Option<usize>,
    /// The first error in its response.
    pub error: Option<&'static str>,
    /// The time from its arrival to its end.
    pub took_ms: Option<f64>,
    /// The id of the rule that has matched it.
    pub rule: Option<String>,
}

/// A topic in a request.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RequestedTopic {
    /// Its name, also if the request has its id.
    pub topic: String,
    /// Empty if the request is about the whole topic.
    pub partitions: Vec<i32>,
}

/// What has become of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RequestState {
    /// It is parked, by the broker or by a rule.
    Waiting,
    /// It has got its response.
    Answered,
    /// It was served, and needs no response: a Produce with acks=0.
    Unanswered,
    /// Its connection has ended before the response.
    Closed,
}

pub(super) fn routes() -> Vec<Route> {
    vec![Route::new(
        (Method::GET, "/v1/requests"),
        "The newest 10,000 requests",
        |cluster, filter: RequestFilter| async move { cluster.requests(&filter) },
    )]
}

impl Cluster {
    /// The requests in the journal that match.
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
                format!("the journal has dropped the requests before {first}; give since")
            }
            Some(Gap::Cut(seq)) => {
                format!("request {seq} has more partitions than the journal keeps; give api, client or since")
            }
        };
        Err(Problem::conflict(format!("count is {count} or more, because {why}")))
    }

    /// Refuses a filter with a name that neither the cluster nor the journal knows.
    pub fn check_filter(&self, filter: &RequestFilter) -> Result<(), Problem> {
        let Query { selector: Selector { node, topic, partition, .. }, rule, .. } = filter.query()?;
        if let Some(number) = rule.filter(|number| !self.rules.has_had(*number)) {
            return Err(Problem::not_found("rule", format!("there has been no rule {}", rule_id(number))));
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
                let why = unknown(topic, "no topic", first.topics.iter().map(|topic| topic.name.as_str()));
                Err(Problem::not_found("topic", format!("{why}. With * at its end, it may be created later")))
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
