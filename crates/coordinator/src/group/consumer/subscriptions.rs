//! The topics that the members of a group subscribe to, by name or with a pattern.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::image::{MetadataImage, TopicImage};
use twox_hash::XxHash3_64;

use super::ConsumerGroup;
use super::assignor::SubscriptionType;
use super::member::MemberMetadata;
use super::pattern::Matches;

/// Counts the subscriptions to one topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Subscribers {
    /// The number of members that name the topic.
    by_name: usize,
    /// The number of patterns that the topic matches.
    by_pattern: usize,
}

/// All subscriptions of a group.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Subscriptions<'a> {
    topics: BTreeMap<&'a str, Subscribers>,
    /// The number of members with each pattern.
    patterns: BTreeMap<&'a str, usize>,
    members: usize,
}

impl<'a> Subscriptions<'a> {
    /// The subscriptions of these members. `matches` has the topics for each pattern.
    pub(super) fn new(
        members: impl IntoIterator<Item = &'a MemberMetadata>,
        matches: &'a BTreeMap<Arc<str>, Matches>,
    ) -> Self {
        Self::default().with(members, matches)
    }

    /// The subscriptions that `group` will have once the members in `removed` are removed and `added` is
    /// added. To be fast in large groups, this adjusts the group's existing counts instead of iterating over
    /// all members.
    pub(super) fn of(
        group: &'a ConsumerGroup,
        removed: impl IntoIterator<Item = &'a Arc<str>>,
        added: Option<&'a MemberMetadata>,
        matches: &'a BTreeMap<Arc<str>, Matches>,
    ) -> Self {
        let topics = group
            .topics
            .iter()
            .map(|(topic, by_name)| (&**topic, Subscribers { by_name: *by_name, by_pattern: 0 }));
        let patterns = group.patterns.iter().map(|(pattern, users)| (&**pattern, *users));
        let mut all =
            Self { topics: topics.collect(), patterns: patterns.collect(), members: group.members.len() };

        for member in removed.into_iter().filter_map(|id| group.members.get(id)) {
            all.members -= 1;
            for topic in &member.metadata.topics {
                all.topics.entry(topic).and_modify(|topic| topic.by_name -= 1);
            }
            if let Some(pattern) = member.metadata.pattern() {
                all.patterns.entry(pattern).and_modify(|users| *users -= 1);
            }
        }
        all.topics.retain(|_, topic| topic.by_name > 0);
        all.patterns.retain(|_, users| *users > 0);

        all.with(added, matches)
    }

    /// Adds the subscriptions of these members, and then the topics that match each pattern in use.
    fn with(
        mut self,
        members: impl IntoIterator<Item = &'a MemberMetadata>,
        matches: &'a BTreeMap<Arc<str>, Matches>,
    ) -> Self {
        for member in members {
            self.members += 1;
            for topic in &member.topics {
                self.topics.entry(topic).or_default().by_name += 1;
            }
            if let Some(pattern) = member.pattern() {
                *self.patterns.entry(pattern).or_default() += 1;
            }
        }

        let used = matches.iter().filter(|(pattern, _)| self.patterns.contains_key(&***pattern));
        for topic in used.flat_map(|(_, matches)| &matches.topics) {
            self.topics.entry(topic).or_default().by_pattern += 1;
        }
        self
    }

    pub(super) fn has_pattern(&self, pattern: &str) -> bool {
        self.patterns.contains_key(pattern)
    }

    /// Whether all members subscribe to the same topics.
    pub(super) fn kind(&self) -> SubscriptionType {
        let mut topics = self.topics.values();
        let is_homogeneous = match self.patterns.values().next() {
            None => topics.all(|topic| topic.by_name == self.members),
            Some(members) => {
                *members == self.members
                    && topics.all(|topic| *topic == Subscribers { by_name: 0, by_pattern: 1 })
            }
        };
        if is_homogeneous { SubscriptionType::Homogeneous } else { SubscriptionType::Heterogeneous }
    }

    /// The number of partitions of all subscribed topics.
    pub(super) fn partitions(&self, image: &MetadataImage) -> usize {
        let topics = self.topics.keys().filter_map(|name| image.topics.by_name(name));
        topics.map(|topic| topic.partitions.len()).sum()
    }

    /// A hash of the topic metadata that an assignment depends on.
    pub(super) fn hash(&self, image: &MetadataImage) -> i64 {
        hash_of_topics(self.topics.keys().copied(), image)
    }
}

/// Hashes the metadata of these topics in the same way as Apache Kafka. The names must be sorted. Returns 0
/// if none of the topics exists.
pub(crate) fn hash_of_topics<'a>(names: impl IntoIterator<Item = &'a str>, image: &MetadataImage) -> i64 {
    let mut hasher = XxHash3_64::with_seed(0);
    let mut is_empty = true;
    for topic in names.into_iter().filter_map(|name| image.topics.by_name(name)) {
        std::hash::Hasher::write(&mut hasher, &topic_hash(topic, image).to_le_bytes());
        is_empty = false;
    }
    if is_empty { 0 } else { std::hash::Hasher::finish(&hasher).cast_signed() }
}

/// The hash of a topic: its id, its name, and the racks of the replicas of each partition.
fn topic_hash(topic: &TopicImage, image: &MetadataImage) -> u64 {
    let mut bytes = vec![0];
    let (high, low) = topic.id.as_u64_pair();
    bytes.extend(high.to_le_bytes());
    bytes.extend(low.to_le_bytes());
    put_text(&topic.name, &mut bytes);
    put_size(topic.partitions.len(), &mut bytes);

    for (index, partition) in topic.partitions.values().enumerate() {
        put_size(index, &mut bytes);
        let brokers = partition.replicas.iter().filter_map(|id| image.cluster.broker(*id));
        let mut racks: Vec<&str> = brokers.filter_map(|broker| broker.rack.as_deref()).collect();
        racks.sort_unstable();
        for rack in racks {
            put_size(rack.encode_utf16().count(), &mut bytes);
            put_text(rack, &mut bytes);
        }
    }
    XxHash3_64::oneshot(&bytes)
}

/// Appends a string as Kafka's hasher does: its UTF-16 units, followed by their count.
fn put_text(text: &str, out: &mut Vec<u8>) {
    out.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    put_size(text.encode_utf16().count(), out);
}

fn put_size(size: usize, out: &mut Vec<u8>) {
    out.extend(u32::try_from(size).unwrap_or(u32::MAX).to_le_bytes());
}
