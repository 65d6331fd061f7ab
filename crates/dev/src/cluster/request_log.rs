//! The request log, which keeps the latest 10,000 requests. It records all client requests, but inter-broker
//! requests only if they matched a rule.
//!
//! The brokers write it ([`broker::request_log`]), and this module queries and formats it. An entry keeps about
//! 250 partitions, and is marked as truncated if the request had more.

mod when;

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::injection;
use broker::request_log::{Ending, Entry, Gap, Query, RequestLog};
use broker::selector::Selector;
use hyper::Method;
use protocol::ErrorCode;
use protocol::response_parts::Part;
use protocol::versions::ApiKey;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::{IntoParams, ToSchema};

pub use self::when::When;
pub(super) use self::when::{error_code, narrow_apis};
use super::Cluster;
use super::route::Route;
use crate::problem::{Problem, unknown};

/// On a SASL listener, these requests are handled during authentication and never reach the broker.
const LOGIN: [i16; 2] = [ApiKey::SASL_HANDSHAKE, ApiKey::SASL_AUTHENTICATE];

/// A request log filter. Every field that is set must match, and a trailing `*` matches a prefix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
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
    /// Matches requests that include this `transactional.id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// Matches requests with this `client.id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Matches requests sent to this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<i32>,
    /// Matches requests whose response has this error, such as `NOT_ENOUGH_REPLICAS`. If the filter names a topic, partition or group, the error must apply to it.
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
        let Self { api, topic, partition, group, transactional_id, client, node, error, rule, since } =
            self.clone();
        let no_rule = || Problem::invalid("rule", "expected a rule id such as r1");
        Ok(Query {
            selector: When { api, topic, partition, group, transactional_id, key: None, client, node }
                .selector()?,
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

/// Converts a rule's number, which the request log stores, to its id in the API, such as `r1`.
pub(super) fn rule_id(number: u64) -> String {
    format!("r{number}")
}

fn rule_number(id: &str) -> Option<u64> {
    id.strip_prefix('r')?.parse().ok()
}

/// The matching entries of the request log.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct Requests {
    /// The requests, in order of arrival.
    #[schema(value_type = Vec<RequestView>)]
    requests: Found,
    /// Up to 1,000 older requests that got an error or lost their connection, in order of arrival.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    earlier_failures: Vec<RequestView>,
    /// Pass this value as `since` to get only newer entries.
    next: u64,
}

/// The matching log entries. They are converted to [`RequestView`]s one at a time during serialization, because a view takes several times as much memory as an entry.
struct Found {
    request_log: Arc<RequestLog>,
    query: Query,
    entries: Vec<Entry>,
}

impl Serialize for Found {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(
            self.entries.iter().map(|entry| RequestView::new(&self.request_log, entry, &self.query)),
        )
    }
}

/// An entry in the request log. `group`, `transactionalId`, `error` and `rule` refer only to the parts of the request that match the filter.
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
    /// The first transactional id named in the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// True if the entry is incomplete, because the request had too many partitions (more than about 250) or names that were too long to store.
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
    /// The first error message in the response to a Produce request, such as why a record is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_message: Option<String>,
    /// The time from arrival to completion, in milliseconds.
    pub took_ms: Option<f64>,
    /// The id of the rule that fired for the request.
    pub rule: Option<String>,
}

/// A topic in a request.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct RequestedTopic {
    /// The topic name, even if the request used the topic id.
    pub topic: String,
    /// The partition numbers. Empty if the request applies to the whole topic.
    pub partitions: Vec<i32>,
    /// The offset for each partition. Depending on the API, it is the produced, fetched, committed or listed offset, or the offset up to which records were deleted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, i64>)]
    pub offsets: BTreeMap<i32, i64>,
    /// The first error for this topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<&'static str>,
    /// The error of each partition that failed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, String>)]
    pub errors: BTreeMap<i32, &'static str>,
}

/// The outcome of a request: `waiting`, `answered`, `unanswered` (a Produce with acks=0), or `closed` (the connection
/// closed before the response).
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
    fn requests(&self, filter: &RequestFilter) -> Result<Requests, Problem> {
        self.check_filter(filter)?;
        let query = filter.query()?;
        let (entries, next) = self.request_log.find(&query);

        // An entry that was evicted between the two reads must not be listed twice.
        let oldest = entries.first().map_or(next, |entry| entry.seq);
        let failures = self.request_log.earlier_failures(&query);
        let failures = failures.iter().filter(|entry| entry.seq < oldest);
        let earlier_failures =
            failures.map(|entry| RequestView::new(&self.request_log, entry, &query)).collect();

        let requests = Found { request_log: self.request_log.clone(), query, entries };
        Ok(Requests { requests, earlier_failures, next })
    }

    /// Returns two lists of up to `limit` requests. The first has the latest requests that match `filter`. The second has the near misses: the requests that do not match `filter`, but meet the most `conditions`.
    pub(super) fn requests_near(
        &self,
        filter: &RequestFilter,
        conditions: &[RequestFilter],
        limit: usize,
    ) -> [Vec<RequestView>; 2] {
        let (Ok(query), all) = (filter.query(), Query::default()) else { return Default::default() };
        let conditions: Vec<Query> =
            conditions.iter().filter_map(|condition| condition.query().ok()).collect();
        let (entries, _) = self.request_log.find(&all);
        let (matching, mut others): (Vec<_>, Vec<_>) =
            entries.iter().partition(|entry| entry.matches(&query));
        others.sort_by_cached_key(|entry| {
            conditions.iter().filter(|condition| entry.matches(condition)).count()
        });
        [(matching, query), (others, all)].map(|(entries, query)| {
            let last = &entries[entries.len().saturating_sub(limit)..];
            last.iter().map(|entry| RequestView::new(&self.request_log, entry, &query)).collect()
        })
    }

    /// Returns the number of matching requests. If the request log may have lost some of them, the count is only a lower bound, and the call fails unless `is_bound_enough` is true.
    pub fn count_requests(&self, filter: &RequestFilter, is_bound_enough: bool) -> Result<u64, Problem> {
        self.check_filter(filter)?;
        let (count, gap) = self.request_log.count(&filter.query()?);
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

    /// Rejects a filter that names an unknown rule, node, topic or partition, or that can match only SASL authentication requests.
    pub fn check_filter(&self, filter: &RequestFilter) -> Result<(), Problem> {
        let Query { selector, rule, .. } = filter.query()?;
        if let Some(number) = rule.filter(|number| !self.rules.has_had(*number)) {
            return Err(Problem::not_found("rule", format!("rule {} has never existed", rule_id(number))));
        }
        self.check_visible(&selector)?;

        // A deleted topic is accepted as long as the request log has requests for it.
        let Selector { topic, partition, .. } = selector;
        let of_topic =
            Query { selector: Selector { topic, partition, ..Selector::default() }, ..Query::default() };
        match &filter.topic {
            Some(topic) => self.check_topic_pattern(topic, partition).or_else(|unknown| {
                if self.request_log.count(&of_topic).0 > 0 { Ok(()) } else { Err(unknown) }
            }),
            None => Ok(()),
        }
    }

    /// Rejects a selector that could never match: one that names an unknown node, or that selects only SASL authentication requests, which never reach the rules or the request log.
    pub(super) fn check_visible(&self, selector: &Selector) -> Result<(), Problem> {
        selector.node.map(|node| self.slot(node)).transpose()?;
        let apis = selector.apis.as_deref();
        if self.setup.has_only_sasl && apis.is_some_and(|apis| apis.iter().all(|api| LOGIN.contains(api))) {
            return Err(Problem::invalid(
                "api",
                "filters and rules cannot match SASL authentication requests",
            ));
        }
        Ok(())
    }

    /// Empties the request log. Sequence numbers are not reused.
    pub fn reset_request_log(&self) {
        self.request_log.clear();
        self.changed.notify_waiters();
    }

    /// Rejects a topic or partition that no running broker knows. A pattern that ends in `*` is always accepted, because it may match future topics.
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
}

impl RequestView {
    pub(super) fn new(request_log: &RequestLog, entry: &Entry, query: &Query) -> Self {
        let selector = &query.selector;
        // Show all topics of the request, even those that the filter does not select. Omit only the parts for
        // other groups or transactional ids.
        let owners = Selector { topic: None, partition: None, ..selector.clone() };
        let (mut topics, mut group, mut transaction) = (BTreeMap::new(), None, None);
        for Part { scope, error, offset, .. } in entry.parts().filter(|part| owners.overlaps(&part.scope)) {
            (group, transaction) = (group.or(scope.group), transaction.or(scope.transaction));
            let Some(name) = scope.topic else { continue };
            let topic = topics
                .entry(name)
                .or_insert_with(|| RequestedTopic { topic: name.to_owned(), ..RequestedTopic::default() });
            let error = error.is_error().then(|| error.name());
            topic.error = topic.error.or(error);
            if let Some(index) = scope.partition
                && let Err(at) = topic.partitions.binary_search(&index)
            {
                topic.partitions.insert(at, index);
                topic.offsets.extend(offset.map(|offset| (index, offset)));
                topic.errors.extend(error.map(|error| (index, error)));
            }
        }

        Self {
            seq: entry.seq,
            time: request_log.wall_ms(entry.arrived),
            node: entry.node,
            from: entry.from,
            client: entry.client().to_owned(),
            api: injection::api_name(entry.api).map_or_else(|| entry.api.to_string(), str::to_owned),
            version: entry.version,
            topics: topics.into_values().collect(),
            group: group.map(str::to_owned),
            transactional_id: transaction.map(str::to_owned),
            truncated: entry.is_cut().then_some(true),
            state: match entry.ending {
                None => RequestState::Waiting,
                Some(Ending { response_bytes: None, .. }) => RequestState::Closed,
                Some(Ending { response_bytes: Some(0), .. }) => RequestState::Unanswered,
                Some(_) => RequestState::Answered,
            },
            request_bytes: entry.request_bytes,
            // Exclude the frame's 4-byte length prefix, as `request_bytes` does.
            response_bytes: entry.ending.and_then(|ending| ending.response_bytes?.checked_sub(4)),
            error: query.error.or_else(|| entry.error(selector)).map(ErrorCode::name),
            error_message: entry.error_message().map(str::to_owned),
            took_ms: entry.ending.map(|ending| ending.took.as_micros() as f64 / 1e3),
            rule: entry.rule(selector).map(rule_id),
        }
    }
}
