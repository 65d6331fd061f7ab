//! Assertions that can wait, and questions to the journal.

use std::ops::{RangeFrom, RangeInclusive, RangeToInclusive};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::{Pending, Result};
use crate::http::{escaped, span};
use crate::rules::Rule;
use crate::views::Request;

impl Cluster {
    /// Asserts that something holds: now, or [`Expect::within`] a time.
    pub fn expect(&self, that: Expectation) -> Expect<'_> {
        Expect { cluster: self, that: vec![that.fields], within: None, stays: None }
    }

    /// The requests in the journal that match, the oldest first.
    pub async fn requests(&self, filter: Filter) -> Result<Vec<Request>> {
        let pairs = filter.fields.as_object().into_iter().flatten().map(|(key, value)| {
            format!("{key}={}", value.as_str().map_or_else(|| value.to_string(), escaped))
        });
        let path = format!("requests?{}", pairs.collect::<Vec<_>>().join("&"));
        self.api.field(self.api.get(&path).await?, "requests")
    }
}

/// An assertion. If it fails, its error is [`ErrorKind::Unmet`](crate::ErrorKind::Unmet), and says what was found.
#[derive(Debug)]
#[must_use = "nothing is checked without `.await`"]
pub struct Expect<'a> {
    cluster: &'a Cluster,
    that: Vec<Value>,
    within: Option<Duration>,
    stays: Option<Duration>,
}

impl Expect<'_> {
    /// This must hold at the same moment.
    pub fn and(mut self, that: Expectation) -> Self {
        self.that.push(that.fields);
        self
    }

    /// Waits for at most so long.
    pub fn within(self, time: Duration) -> Self {
        Self { within: Some(time), ..self }
    }

    /// Once it holds, it must go on holding for so long. That finds work that is done twice.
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

/// A subject, and how it should be. The cluster refuses a condition that the subject cannot have.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Cluster::expect`"]
pub struct Expectation {
    fields: Value,
}

/// A topic. It has `records`, `start`, `end`, `leader` and `isr`.
pub fn topic(name: &str) -> Expectation {
    Expectation { fields: json!({"topic": name}) }
}

/// A group. It has `state`, `members`, `lag` and `committed`.
pub fn group(id: &str) -> Expectation {
    Expectation { fields: json!({"group": id}) }
}

/// A node. It has a `state`.
pub fn node(id: i32) -> Expectation {
    Expectation { fields: json!({"node": id}) }
}

/// The transaction of a transactional id. It has a `state`.
pub fn transaction(id: &str) -> Expectation {
    Expectation { fields: json!({"transaction": id}) }
}

/// A rule that is in force. It has `hits`.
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
        /// Looks only at this topic of a group.
        topic: &str => "topic";
        /// Looks only at this partition.
        partition: i32 => "partition";
        /// The node that leads.
        leader: i32 => "leader";
        /// The replicas in sync, in any order.
        isr: &[i32] => "isr";
        /// Such as `killed` for a node, `Stable` for a group, or `Ongoing` for a transaction.
        state: &str => "state";
    }

    amounts! {
        /// The committed records, without markers.
        records;
        /// The first offset of the log.
        start;
        /// The offset behind the log.
        end;
        /// The members of the group.
        members;
        /// How far the group's commits are behind.
        lag;
        /// The sum of the group's committed offsets.
        committed;
        /// How often the rule has fired.
        hits;
    }
}

/// Conditions on the requests in the journal. A name that ends with `*` stands for all that begin so.
#[derive(Clone, Debug)]
#[must_use = "pass it to `Cluster::requests`, or count it"]
pub struct Filter {
    fields: Value,
}

/// All requests in the journal.
pub fn requests() -> Filter {
    Filter { fields: json!({}) }
}

impl Filter {
    setters! {
        /// Only those of this API.
        api: &str => "api";
        /// Only those with this topic.
        topic: &str => "topic";
        /// Only those with this partition.
        partition: i32 => "partition";
        /// Only those with this group.
        group: &str => "group";
        /// Only those with this `client.id`.
        client: &str => "client";
        /// Only those to this node.
        node: i32 => "node";
        /// Only those that got this error.
        error: &str => "error";
        /// Only those that the rule with this id has matched.
        rule: &str => "rule";
        /// Only those from this [`Request::seq`] on.
        since: u64 => "since";
    }

    /// Expects so many of them.
    pub fn count(self, amount: impl Into<Amount>) -> Expectation {
        Expectation { fields: json!({"requests": self.fields, "count": amount.into().0}) }
    }
}
