//! Assertions that can wait, and queries of the request log.

use std::ops::{RangeFrom, RangeInclusive, RangeToInclusive};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::{Pending, Result};
use crate::http::{escaped, span};
use crate::rules::Rule;
use crate::views::Request;

impl Cluster {
    /// Asserts that a condition is true. Checks once, unless you add [`Expect::within`].
    pub fn expect(&self, that: Expectation) -> Expect<'_> {
        Expect { cluster: self, that: vec![that.fields], within: None, stays: None }
    }

    /// Returns the matching entries of the request log, oldest first.
    pub async fn requests(&self, filter: Filter) -> Result<Vec<Request>> {
        let pairs = filter.fields.as_object().into_iter().flatten().map(|(key, value)| {
            format!("{key}={}", value.as_str().map_or_else(|| value.to_string(), escaped))
        });
        let path = format!("requests?{}", pairs.collect::<Vec<_>>().join("&"));
        self.api.field(self.api.get(&path).await?, "requests")
    }
}

/// An assertion. If it fails, its error is [`ErrorKind::Unmet`](crate::ErrorKind::Unmet) and includes the actual values.
#[derive(Debug)]
#[must_use = "nothing is checked without `.await`"]
pub struct Expect<'a> {
    cluster: &'a Cluster,
    that: Vec<Value>,
    within: Option<Duration>,
    stays: Option<Duration>,
}

impl Expect<'_> {
    /// Adds a condition that must be true at the same time.
    pub fn and(mut self, that: Expectation) -> Self {
        self.that.push(that.fields);
        self
    }

    /// Waits up to this duration for the conditions to become true.
    pub fn within(self, time: Duration) -> Self {
        Self { within: Some(time), ..self }
    }

    /// Requires the conditions to remain true for this duration, which catches late duplicates.
    pub fn stays(self, time: Duration) -> Self {
        Self { stays: Some(time), ..self }
    }
}

impl<'a> IntoFuture for Expect<'a> {
    type Output = Result<()>;
    type IntoFuture = Pending<'a, ()>;

    fn into_future(self) -> Self::IntoFuture {
        let body = json!({"that": self.that, "within": self.within.map(span), "stays": self.stays.map(span)});
        let wait = self.within.unwrap_or_default().saturating_add(self.stays.unwrap_or_default());
        Box::pin(async move { self.cluster.api.bytes("POST", "expect", body, wait).await.map(drop) })
    }
}

/// A number or a range: `3`, `1..`, `..=5` or `1..=5`.
#[derive(Clone, Debug)]
pub struct Amount(Value);

impl From<u64> for Amount {
    fn from(number: u64) -> Self {
        Self(json!(number))
    }
}

impl From<RangeFrom<u64>> for Amount {
    fn from(range: RangeFrom<u64>) -> Self {
        Self(json!({"atLeast": range.start}))
    }
}

impl From<RangeToInclusive<u64>> for Amount {
    fn from(range: RangeToInclusive<u64>) -> Self {
        Self(json!({"atMost": range.end}))
    }
}

impl From<RangeInclusive<u64>> for Amount {
    fn from(range: RangeInclusive<u64>) -> Self {
        Self(json!({"atLeast": range.start(), "atMost": range.end()}))
    }
}

/// A subject and its expected values. The cluster rejects conditions that do not apply to the subject.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Cluster::expect`"]
pub struct Expectation {
    fields: Value,
}

/// Starts a condition on a topic's `records`, `start`, `end`, `leader`, `isr` or `survives_rack_loss`.
pub fn topic(name: &str) -> Expectation {
    Expectation { fields: json!({"topic": name}) }
}

/// Starts a condition on a group's `state`, `members`, `reading`, `lag`, `committed`, `reads_own_rack` or
/// `survives_rack_loss`.
pub fn group(id: &str) -> Expectation {
    Expectation { fields: json!({"group": id}) }
}

/// Starts a `reads_own_rack` condition on the consumers with this client id. A trailing `*` matches a prefix. It needs a
/// `topic`.
pub fn client(id: &str) -> Expectation {
    Expectation { fields: json!({"client": id}) }
}

/// Starts a condition on a node's `state`.
pub fn node(id: i32) -> Expectation {
    Expectation { fields: json!({"node": id}) }
}

/// Starts a condition on the transaction `state` of a transactional id.
pub fn transaction(id: &str) -> Expectation {
    Expectation { fields: json!({"transaction": id}) }
}

/// Starts a condition on a rule's `hits`. The rule must not have been deleted.
pub fn rule(rule: &Rule) -> Expectation {
    Expectation { fields: json!({"rule": rule.id()}) }
}

macro_rules! amounts {
    ($($(#[$doc:meta])+ $name:ident;)+) => {
        $($(#[$doc])+
        pub fn $name(mut self, amount: impl Into<Amount>) -> Self {
            self.fields[stringify!($name)] = amount.into().0;
            self
        })+
    };
}

impl Expectation {
    setters! {
        /// Restricts a group or client condition to one topic.
        topic: &str => "topic";
        /// Restricts the condition to one partition.
        partition: i32 => "partition";
        /// Expects this node to be the partition leader.
        leader: i32 => "leader";
        /// Expects exactly these in-sync replicas, in any order.
        isr: &[i32] => "isr";
        /// Expects this state, such as "Stable" for a group, "killed" for a node or "Ongoing" for a transaction.
        state: &str => "state";
        /// Expects that the group's members are fetching their partitions, so that they will receive the next record; or
        /// that they are not.
        reading: bool => "reading";
        /// Expects that each partition is being fetched from a replica in the consumer's rack, which needs `client.rack`;
        /// or that this is not so.
        reads_own_rack: bool => "readsOwnRack";
        /// Expects that, whichever rack is lost, each partition keeps `min.insync.replicas` in-sync replicas and a majority
        /// of the controllers is left; or that this is not so.
        survives_rack_loss: bool => "survivesRackLoss";
    }

    amounts! {
        /// Expects this number of committed records, excluding transaction markers.
        records;
        /// Expects this log start offset.
        start;
        /// Expects this high watermark.
        end;
        /// Expects this number of group members.
        members;
        /// Expects this consumer lag, summed over the selected partitions.
        lag;
        /// Expects this committed offset, summed over the selected partitions.
        committed;
        /// Expects the rule to have fired this many times.
        hits;
    }
}

/// A request log filter. Every field that is set must match, and a trailing `*` matches a prefix.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Cluster::requests`, or count it"]
pub struct Filter {
    fields: Value,
}

/// Returns a filter that matches every entry in the request log.
pub fn requests() -> Filter {
    Filter { fields: json!({}) }
}

impl Filter {
    setters! {
        /// Matches requests of this Kafka API, such as `Produce`.
        api: &str => "api";
        /// Matches requests that include this topic.
        topic: &str => "topic";
        /// Matches requests that include this partition.
        partition: i32 => "partition";
        /// Matches requests that include this group.
        group: &str => "group";
        /// Matches requests with this `client.id`.
        client: &str => "client";
        /// Matches requests sent to this node.
        node: i32 => "node";
        /// Matches requests with this `transactional.id`.
        transactional_id: &str => "transactionalId";
        /// Matches requests by the first error in their response, such as `NOT_ENOUGH_REPLICAS`.
        error: &str => "error";
        /// Matches requests affected by the rule with this id.
        rule: &str => "rule";
        /// Matches requests whose [`Request::seq`] is at least this value.
        since: u64 => "since";
    }

    /// Expects this number of matching requests.
    pub fn count(self, amount: impl Into<Amount>) -> Expectation {
        Expectation { fields: json!({"requests": self.fields, "count": amount.into().0}) }
    }
}
