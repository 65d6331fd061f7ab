//! One expectation: its subject (the topic, group, node or other thing that it is about), and the comparison
//! of the expected and actual values.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use crate::cluster::links::rack_checks::{Selection, Verdict};
use crate::cluster::request_log::RequestFilter;
use crate::problem::{Problem, unknown};

const NODE_STATES: &[&str] = &["running", "frozen", "killed", "stopped", "starting", "failed"];
const GROUP_STATES: &[&str] =
    &["Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady"];
const TRANSACTION_STATES: &[&str] =
    &["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"];

/// An exact number or an inclusive range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(untagged, deny_unknown_fields)]
pub enum Amount {
    /// Exactly this number.
    Exactly(u64),
    /// Any number within these bounds.
    Between {
        /// The inclusive lower bound.
        #[serde(rename = "atLeast", skip_serializing_if = "Option::is_none")]
        at_least: Option<u64>,
        /// The inclusive upper bound.
        #[serde(rename = "atMost", skip_serializing_if = "Option::is_none")]
        at_most: Option<u64>,
    },
}

/// The derived code would first copy any value into memory, at many times its size.
impl<'de> Deserialize<'de> for Amount {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AmountVisitor)
    }
}

struct AmountVisitor;

impl<'de> Visitor<'de> for AmountVisitor {
    type Value = Amount;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an integer >= 0, or an object with atLeast or atMost")
    }

    fn visit_u64<E>(self, number: u64) -> Result<Amount, E> {
        Ok(Amount::Exactly(number))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Amount, A::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields, rename_all = "camelCase")]
        struct Bounds {
            at_least: Option<u64>,
            at_most: Option<u64>,
        }

        let Bounds { at_least, at_most } = Bounds::deserialize(MapAccessDeserializer::new(map))?;
        Ok(Amount::Between { at_least, at_most })
    }
}

impl Amount {
    /// Whether the amount is a range without an upper bound.
    pub(super) fn is_open(self) -> bool {
        matches!(self, Self::Between { at_most: None, .. })
    }

    fn has(self, number: i64) -> bool {
        u64::try_from(number).is_ok_and(|number| match self {
            Self::Exactly(expected) => number == expected,
            Self::Between { at_least, at_most } => {
                (at_least.unwrap_or(0)..=at_most.unwrap_or(u64::MAX)).contains(&number)
            }
        })
    }
}

/// A condition. It names one subject, such as a topic or a group, and at least one value to expect of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Expectation {
    /// The topic to check with `records`, `start`, `end`, `leader`, `isr` or `survivesRackLoss`. If `group` or `client` is also set, the condition is about that, and covers only this topic.
    pub topic: Option<String>,
    /// Restricts the condition to one partition of `topic`. If omitted, numbers are summed over all partitions, and
    /// `leader` and `isr` must match in each.
    pub partition: Option<i32>,
    /// The number of records, excluding transaction markers and aborted or open transactions.
    pub records: Option<Amount>,
    /// The log start offset.
    pub start: Option<Amount>,
    /// The high watermark.
    pub end: Option<Amount>,
    /// The leader's node id, or -1 for no leader.
    pub leader: Option<i32>,
    /// The in-sync replicas, in any order.
    pub isr: Option<BTreeSet<i32>>,
    /// The group to check with `state`, `members`, `lag`, `committed`, `reading`, `readsOwnRack` or `survivesRackLoss`.
    pub group: Option<String>,
    /// The number of members.
    pub members: Option<Amount>,
    /// The consumer lag. For a partition without a committed offset, it is measured from the log start offset.
    pub lag: Option<Amount>,
    /// The committed offset. A partition without one counts as 0.
    pub committed: Option<Amount>,
    /// Whether the group is stable, and its members have fetched each partition since it was assigned to them. Such a group cannot miss the next record, even with `auto.offset.reset=latest`.
    pub reading: Option<bool>,
    /// The client id of consumers without a group, to check with `topic` and `readsOwnRack`. A trailing `*` matches a prefix.
    pub client: Option<String>,
    /// Whether each partition is being fetched by a consumer that sets `client.rack`, from a replica in that consumer's rack.
    pub reads_own_rack: Option<bool>,
    /// Whether each partition keeps `min.insync.replicas` in-sync replicas, and leaders can still be elected, whichever rack is lost. For a group, this covers its topics and its partition of `__consumer_offsets`.
    pub survives_rack_loss: Option<bool>,
    /// The node to check with `state`.
    pub node: Option<i32>,
    /// The transactional id to check with `state`.
    pub transaction: Option<String>,
    /// The state of the group, node or transaction, such as `Stable`, `killed` or `CompleteAbort`.
    pub state: Option<String>,
    /// A filter on the request log. `count` checks how many requests match it.
    pub requests: Option<RequestFilter>,
    /// The number of matching requests.
    pub count: Option<Amount>,
    /// The id of the rule to check with `hits`.
    pub rule: Option<String>,
    /// The number of times the rule has fired.
    pub hits: Option<Amount>,
}

#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Topic(&'a str),
    Group(&'a str),
    Client(&'a str),
    Node(i32),
    Transaction(&'a str),
    Requests(&'a RequestFilter),
    Rule(&'a str),
}

impl fmt::Display for Subject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic {name:.256}"),
            Self::Group(id) => write!(f, "group {id:.256}"),
            Self::Client(id) => write!(f, "client {id:.256}"),
            Self::Requests(filter) => write!(f, "requests {:.256}", json!(filter).to_string()),
            Self::Rule(id) => write!(f, "rule {id:.256}"),
            Self::Node(id) => write!(f, "node {id}"),
            Self::Transaction(id) => write!(f, "transaction {id:.256}"),
        }
    }
}

/// The actual values of a subject. `None` means that a value is unknown.
#[derive(Default)]
pub(super) struct Found {
    pub(super) records: Option<i64>,
    pub(super) start: Option<i64>,
    pub(super) end: Option<i64>,
    /// `leaders` and `isrs` have one entry per partition.
    pub(super) leaders: Vec<i32>,
    pub(super) isrs: Vec<Vec<i32>>,
    pub(super) members: Option<i64>,
    pub(super) lag: Option<i64>,
    /// Why the lag is unknown.
    pub(super) unknown_lag: Option<String>,
    /// Why the group is not reading. `None` if it is.
    pub(super) not_reading: Option<String>,
    pub(super) reads_own_rack: Option<Verdict>,
    pub(super) survives_rack_loss: Option<Verdict>,
    pub(super) committed: Option<i64>,
    pub(super) count: Option<i64>,
    pub(super) hits: Option<i64>,
    pub(super) state: Option<String>,
}

impl Found {
    /// Returns the explanation for the actual value of a field, if there is one.
    fn reason(&self, field: &str) -> Option<&str> {
        match field {
            "lag" => self.unknown_lag.as_deref(),
            "reading" => self.not_reading.as_deref(),
            "readsOwnRack" => self.reads_own_rack.as_ref()?.reason(),
            "survivesRackLoss" => self.survives_rack_loss.as_ref()?.reason(),
            _ => None,
        }
    }
}

impl Expectation {
    /// Returns the subject of this expectation. Rejects invalid combinations of fields.
    pub(super) fn subject(&self) -> Result<Subject<'_>, Problem> {
        // For each kind of subject: the fields that identify it, the fields that can be checked, and its
        // valid states. `group` and `client` come first, because their conditions can also have a `topic`.
        let (subject, naming, checks, states): (_, &[&str], &[&str], &[&str]) = match self {
            Self { group: Some(id), .. } => (
                Subject::Group(id),
                &["group", "topic", "partition"],
                &["state", "members", "lag", "committed", "reading", "readsOwnRack", "survivesRackLoss"],
                GROUP_STATES,
            ),
            Self { client: Some(id), .. } => {
                (Subject::Client(id), &["client", "topic", "partition"], &["readsOwnRack"], &[])
            }
            Self { topic: Some(name), .. } => (
                Subject::Topic(name),
                &["topic", "partition"],
                &["records", "start", "end", "leader", "isr", "survivesRackLoss"],
                &[],
            ),
            Self { node: Some(id), .. } => (Subject::Node(*id), &["node"], &["state"], NODE_STATES),
            Self { transaction: Some(id), .. } => {
                (Subject::Transaction(id), &["transaction"], &["state"], TRANSACTION_STATES)
            }
            Self { requests: Some(filter), .. } => {
                (Subject::Requests(filter), &["requests"], &["count"], &[])
            }
            Self { rule: Some(id), .. } => (Subject::Rule(id), &["rule"], &["hits"], &[]),
            _ => {
                return Err(Problem::new(
                    400,
                    "a condition needs a subject: topic, group, client, node, transaction, requests or rule",
                ));
            }
        };

        // Serialize the expectation to find out which fields are set, under their JSON names. Apart from the
        // fields that name the subject, at least one must be set, and each must be valid for this kind of
        // subject.
        let fields = json!(self);
        let set_fields = fields.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        let set_fields: Vec<&str> =
            set_fields.map(|(name, _)| name.as_str()).filter(|name| !naming.contains(name)).collect();
        let supported = format!("a {} condition supports {}", naming[0], checks.join(", "));
        if let Some(unsupported) = set_fields.iter().find(|name| !checks.contains(name)) {
            return Err(Problem::invalid(unsupported, supported));
        }
        if set_fields.is_empty() {
            return Err(Problem::new(400, format!("no expected value was given; {supported}")));
        }

        // Reject a range without bounds, which is always satisfied, and an empty range, which never is.
        if let Some(unbounded) = set_fields.iter().find(|name| fields[name] == json!({})) {
            return Err(Problem::invalid(unbounded, "a range needs atLeast or atMost"));
        }
        let is_empty = |bounds: &Value| {
            bounds["atMost"].as_u64().is_some_and(|most| Some(most) < bounds["atLeast"].as_u64())
        };
        if let Some(empty) = set_fields.iter().find(|name| is_empty(&fields[name])) {
            return Err(Problem::invalid(empty, "atLeast must not exceed atMost"));
        }

        self.check_selection()?;
        match self.state.as_deref().filter(|state| !states.contains(state)) {
            Some(state) => Err(Problem::invalid("state", unknown(state, "not a valid state", states))),
            None => Ok(subject),
        }
    }

    /// Rejects a `topic` or `partition` that is missing or would have no effect.
    fn check_selection(&self) -> Result<(), Problem> {
        if self.partition.is_some() && self.topic.is_none() {
            return Err(Problem::invalid("partition", "partition requires topic"));
        }
        if self.client.is_some() && self.topic.is_none() {
            return Err(Problem::invalid("client", "client requires topic"));
        }

        let uses_topic =
            self.lag.or(self.committed).is_some() || self.reading.is_some() || self.is_about_racks();
        if self.group.is_some() && self.topic.is_some() && !uses_topic {
            let why =
                "with group, topic applies only to lag, committed, reading and the conditions about racks";
            return Err(Problem::invalid("topic", why));
        }
        Ok(())
    }

    pub(super) fn is_about_racks(&self) -> bool {
        self.reads_own_rack.or(self.survives_rack_loss).is_some()
    }

    pub(super) fn selection(&self) -> Selection<'_> {
        Selection { topic: self.topic.as_deref(), partition: self.partition }
    }

    /// Returns the actual value of each field that the expectation sets, and a message for each mismatch.
    pub(super) fn compare(&self, found: &Found) -> (Value, Vec<String>) {
        let (mut values, mut misses) = (Map::new(), Vec::new());
        let mut record_field = |name: &str, expected: Value, value: Value, holds: bool| {
            if !holds {
                let shown = if value.is_null() { "unknown".to_owned() } else { value.to_string() };
                let why = found.reason(name).map(|why| format!(" ({why:.512})")).unwrap_or_default();
                misses.push(format!("{name} is {shown:.256}{why}, expected {:.256}", expected.to_string()));
            }
            values.insert(name.to_owned(), value);
        };

        for (name, expected, number) in [
            ("records", self.records, found.records),
            ("start", self.start, found.start),
            ("end", self.end, found.end),
            ("members", self.members, found.members),
            ("lag", self.lag, found.lag),
            ("committed", self.committed, found.committed),
            ("count", self.count, found.count),
            ("hits", self.hits, found.hits),
        ] {
            if let Some(expected) = expected {
                record_field(
                    name,
                    json!(expected),
                    json!(number),
                    number.is_some_and(|number| expected.has(number)),
                );
            }
        }

        // The leader and the ISR must match in every selected partition.
        if let Some(expected) = self.leader {
            record_field(
                "leader",
                json!(expected),
                one_or_all(&found.leaders),
                found.leaders.iter().all(|id| *id == expected),
            );
        }
        if let Some(expected) = &self.isr {
            let isrs: Vec<BTreeSet<i32>> =
                found.isrs.iter().map(|isr| isr.iter().copied().collect()).collect();
            record_field("isr", json!(expected), one_or_all(&isrs), isrs.iter().all(|isr| isr == expected));
        }

        if let Some(expected) = self.reading {
            let is_reading = found.not_reading.is_none();
            record_field("reading", json!(expected), json!(is_reading), is_reading == expected);
        }
        for (name, expected, verdict) in [
            ("readsOwnRack", self.reads_own_rack, &found.reads_own_rack),
            ("survivesRackLoss", self.survives_rack_loss, &found.survives_rack_loss),
        ] {
            let value = verdict.as_ref().and_then(Verdict::value);
            if expected.is_some() {
                record_field(name, json!(expected), json!(value), value == expected);
            }
        }
        if let Some(expected) = &self.state {
            record_field("state", json!(expected), json!(found.state), found.state == self.state);
        }
        (values.into(), misses)
    }
}

/// Returns a single value if all partitions agree, and otherwise an array with the value of each.
fn one_or_all<T: PartialEq + Serialize>(values: &[T]) -> Value {
    match values.first().filter(|first| values.iter().all(|value| value == *first)) {
        Some(first) => json!(first),
        None => json!(values),
    }
}
