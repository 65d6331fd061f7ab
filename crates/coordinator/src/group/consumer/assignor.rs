//! The server-side assignors, which compute a group's target assignment.
//!
//! For the same input, they produce the same assignment as Apache Kafka 4.4, so no partition moves when an
//! Apache Kafka broker takes over the group. Kafka's results depend on the iteration order of its hash maps,
//! which [`java::sort`] reproduces.
//!
//! Invariant: every partition of a subscribed topic is assigned to exactly one member that subscribes to the
//! topic, and nothing else is assigned.

mod mixed;
mod range;
mod uniform;

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::rc::Rc;

use protocol::java;
use uuid::Uuid;

use super::partitions::Partitions;

/// A server-side assignor. The names are the same as in Apache Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// All members get the same number of partitions. Few partitions move.
    Uniform,
    /// Each topic is divided into ranges, so that partitions with the same number in different topics go to
    /// the same member.
    Range,
}

impl Assignor {
    /// All assignors. The first is the default.
    pub const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    /// The name in requests and in `group.consumer.assignors`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Looks up an assignor by its name, or by the name of its Java class in Apache Kafka.
    pub fn by_name(name: &str) -> Option<Self> {
        let class = name.strip_prefix("org.apache.kafka.coordinator.group.assignor.");
        let name = class.and_then(|class| class.strip_suffix("Assignor")).unwrap_or(name);
        Self::ALL.into_iter().find(|assignor| assignor.name().eq_ignore_ascii_case(name))
    }
}

/// Whether all members subscribe to the same topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SubscriptionType {
    Homogeneous,
    Heterogeneous,
}

/// A member that takes part in an assignment.
#[derive(Clone, Debug)]
pub(super) struct Candidate<'a> {
    pub(super) id: &'a str,
    pub(super) instance_id: Option<&'a str>,
    /// The subscribed topics that exist.
    pub(super) topics: Rc<[Uuid]>,
    /// The member's previous target assignment.
    pub(super) before: &'a Partitions,
}

/// The number of partitions of each subscribed topic.
pub(super) type PartitionCounts = HashMap<Uuid, i32>;

/// Computes a target assignment. This reorders `members`, and the result lists each member's partitions in
/// that new order.
pub(super) fn assign(
    assignor: Assignor,
    subscribed: SubscriptionType,
    members: &mut [Candidate<'_>],
    counts: &PartitionCounts,
) -> Vec<Partitions> {
    if assignor == Assignor::Range {
        return range::assign(members, counts);
    }

    java::sort(members, java::grown_to(members.len()), |member| java::string_hash(member.id));
    match subscribed {
        SubscriptionType::Homogeneous => uniform::assign(members, counts),
        SubscriptionType::Heterogeneous => mixed::assign(members, counts),
    }
}
