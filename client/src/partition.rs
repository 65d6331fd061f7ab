//! [`TopicPartition`], and helpers that group partitions by topic.

use std::collections::BTreeMap;
use std::fmt;

/// A partition of a topic.
///
/// ```
/// use minikafka_client::TopicPartition;
///
/// // Most calls also take the pair.
/// assert_eq!(TopicPartition::from(("orders", 0)), TopicPartition::new("orders", 0));
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    /// The name of the topic.
    pub topic: String,
    /// The index of the partition.
    pub partition: i32,
}

impl TopicPartition {
    /// Identifies a partition by its topic and index.
    pub fn new(topic: impl Into<String>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

impl<T: Into<String>> From<(T, i32)> for TopicPartition {
    fn from((topic, partition): (T, i32)) -> Self {
        Self::new(topic, partition)
    }
}

impl From<&TopicPartition> for TopicPartition {
    fn from(partition: &TopicPartition) -> Self {
        partition.clone()
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Groups consecutive partitions of the same topic, which is the layout that most requests use.
pub(crate) fn by_topic<'a, T>(
    partitions: impl IntoIterator<Item = (&'a TopicPartition, T)>,
) -> Vec<(&'a str, Vec<(i32, T)>)> {
    let mut topics: Vec<(&str, Vec<(i32, T)>)> = Vec::new();
    for (TopicPartition { topic, partition }, value) in partitions {
        match topics.last_mut() {
            Some((last, partitions)) if last == topic => partitions.push((*partition, value)),
            _ => topics.push((topic, vec![(*partition, value)])),
        }
    }
    topics
}

/// Sorts these partitions and groups their indexes by topic.
pub(crate) fn indexes(partitions: &[TopicPartition]) -> Vec<(&str, Vec<i32>)> {
    let sorted: BTreeMap<&TopicPartition, ()> = partitions.iter().map(|partition| (partition, ())).collect();
    let topics = by_topic(sorted).into_iter();
    topics
        .map(|(topic, partitions)| (topic, partitions.into_iter().map(|(index, ())| index).collect()))
        .collect()
}
