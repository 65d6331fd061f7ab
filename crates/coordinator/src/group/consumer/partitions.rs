//! A set of partitions, grouped by topic id.
//!
//! Invariant: every topic in the set has at least one partition.

use std::collections::{BTreeMap, BTreeSet};

use protocol::internal_topics::offsets::TopicPartitions;
use uuid::Uuid;

/// A set of partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions(BTreeMap<Uuid, BTreeSet<i32>>);

impl Partitions {
    /// Whether the set has no partition.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the set has this partition.
    pub fn contains(&self, topic: Uuid, partition: i32) -> bool {
        self.0.get(&topic).is_some_and(|partitions| partitions.contains(&partition))
    }

    /// Adds a partition.
    pub fn insert(&mut self, topic: Uuid, partition: i32) {
        self.0.entry(topic).or_default().insert(partition);
    }

    /// The topics with their partitions.
    pub fn topics(&self) -> impl Iterator<Item = (Uuid, &BTreeSet<i32>)> {
        self.0.iter().map(|(topic, partitions)| (*topic, partitions))
    }

    /// The partitions of one topic.
    pub fn of_topic(&self, topic: Uuid) -> impl Iterator<Item = i32> {
        self.0.get(&topic).into_iter().flatten().copied()
    }

    /// All partitions, as pairs of topic id and partition number.
    pub fn iter(&self) -> impl Iterator<Item = (Uuid, i32)> {
        self.topics()
            .flat_map(|(topic, partitions)| partitions.iter().map(move |partition| (topic, *partition)))
    }

    /// Whether the sets have a partition in common.
    pub(super) fn intersects(&self, other: &Self) -> bool {
        self.iter().any(|(topic, partition)| other.contains(topic, partition))
    }

    /// Whether `other` has all partitions of this set.
    pub(super) fn is_subset_of(&self, other: &Self) -> bool {
        self.iter().all(|(topic, partition)| other.contains(topic, partition))
    }

    /// Splits the set into the partitions that `predicate` accepts, and the others.
    pub fn split(&self, predicate: impl Fn(Uuid, i32) -> bool) -> (Self, Self) {
        let (yes, no): (Vec<_>, Vec<_>) =
            self.iter().partition(|(topic, partition)| predicate(*topic, *partition));
        (yes.into_iter().collect(), no.into_iter().collect())
    }

    pub(crate) fn from_record(topics: &[TopicPartitions]) -> Self {
        topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic_id, *partition)))
            .collect()
    }

    pub(crate) fn to_record(&self) -> Vec<TopicPartitions> {
        let topics = self.topics().map(|(topic_id, partitions)| TopicPartitions {
            topic_id,
            partitions: partitions.iter().copied().collect(),
            assignment_epochs: None,
        });
        topics.collect()
    }
}

impl FromIterator<(Uuid, i32)> for Partitions {
    fn from_iter<I: IntoIterator<Item = (Uuid, i32)>>(partitions: I) -> Self {
        let mut all = Self::default();
        all.extend(partitions);
        all
    }
}

impl Extend<(Uuid, i32)> for Partitions {
    fn extend<I: IntoIterator<Item = (Uuid, i32)>>(&mut self, partitions: I) {
        for (topic, partition) in partitions {
            self.insert(topic, partition);
        }
    }
}
