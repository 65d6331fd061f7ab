//! Topics and partitions.

use std::ops::Deref;
use std::sync::Arc;

use foldhash::fast::FixedState;
use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{GenericHashMap, OrdMap};
use protocol::StrBytes;
use uuid::Uuid;

use super::counts::PartitionCounts;
use super::partitions::Partitions;
use crate::partition::PartitionRegistration;

/// One topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicImage {
    /// The topic name, which is cloned without copying its bytes.
    pub name: StrBytes,
    /// The id. It is never used again for another topic.
    pub id: Uuid,
    /// The partitions by their ids, which have no gaps.
    pub partitions: Partitions,
}

impl TopicImage {
    /// The partition with this id.
    pub fn partition(&self, id: i32) -> Option<&PartitionRegistration> {
        self.partitions.get(&id).map(AsRef::as_ref)
    }
}

/// All topics, by name and by id.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TopicsImage {
    by_name: OrdMap<StrBytes, Arc<TopicImage>>,
    /// The topics by id. Clients cannot choose topic ids, so a fast hash with a fixed seed is safe.
    by_id: GenericHashMap<Uuid, Arc<TopicImage>, FixedState, DefaultSharedPtr>,
    counts: Arc<PartitionCounts>,
}

/// A topic whose partitions are being changed.
pub(crate) struct ChangingTopic<'a> {
    topic: TopicImage,
    counts: &'a mut PartitionCounts,
    /// Pending updates to `counts`. Each entry is a state and the net change in the number of partitions with
    /// that state. Most partitions share a few states, so batching saves most of the counting.
    uncounted: Vec<(Arc<PartitionRegistration>, isize)>,
}

/// The maximum number of states with pending updates.
const UNCOUNTED_MAX: usize = 16;

impl ChangingTopic<'_> {
    /// Adds or replaces a partition.
    pub(crate) fn set(&mut self, id: i32, state: Arc<PartitionRegistration>) {
        self.adjust_count(&state, 1);
        if let Some(old) = self.topic.partitions.insert(id, state) {
            self.adjust_count(&old, -1);
        }
    }

    fn adjust_count(&mut self, state: &Arc<PartitionRegistration>, times: isize) {
        if let Some((_, sum)) = self.uncounted.iter_mut().find(|(known, _)| Arc::ptr_eq(known, state)) {
            *sum += times;
        } else if self.uncounted.len() < UNCOUNTED_MAX {
            self.uncounted.push((Arc::clone(state), times));
        } else {
            self.counts.add(state, times);
        }
    }
}

impl Deref for ChangingTopic<'_> {
    type Target = TopicImage;

    fn deref(&self) -> &TopicImage {
        &self.topic
    }
}

impl TopicsImage {
    /// The topic with this name.
    pub fn by_name(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.by_name.get(name.as_bytes())
    }

    /// The topic with this id.
    pub fn by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.by_id.get(&id)
    }

    /// The partition `partition` of the topic with this id.
    pub fn partition(&self, id: Uuid, partition: i32) -> Option<&PartitionRegistration> {
        self.by_id(id)?.partition(partition)
    }

    /// All topics, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.values()
    }

    /// Iterates over the topics in name order, starting at `from` (inclusive).
    pub fn iter_from(&self, from: &str) -> impl Iterator<Item = &Arc<TopicImage>> {
        let from = StrBytes::from_string(from.to_owned());
        self.by_name.range(from..).map(|(_, topic)| topic)
    }

    /// Number of topics.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there are no topics.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns the partition counts across all topics.
    pub fn counts(&self) -> &PartitionCounts {
        &self.counts
    }

    /// Adds a topic whose name and id are new.
    pub(crate) fn add(&mut self, topic: TopicImage) {
        self.count(&topic, 1);
        self.put(topic);
    }

    /// Calls `change` to modify the partitions of the topic with this id, and updates the counts. Returns
    /// `None` if there is no such topic.
    pub(crate) fn change<T>(
        &mut self,
        id: Uuid,
        change: impl FnOnce(&mut ChangingTopic<'_>) -> T,
    ) -> Option<T> {
        let topic = TopicImage::clone(self.by_id(id)?);
        let mut changing =
            ChangingTopic { topic, counts: Arc::make_mut(&mut self.counts), uncounted: Vec::new() };
        let result = change(&mut changing);
        let ChangingTopic { topic, counts, uncounted } = changing;
        uncounted.iter().for_each(|(state, times)| counts.add(state, *times));
        self.put(topic);
        Some(result)
    }

    fn count(&mut self, topic: &TopicImage, times: isize) {
        topic.partitions.values().for_each(|state| Arc::make_mut(&mut self.counts).add(state, times));
    }

    fn put(&mut self, topic: TopicImage) {
        let topic = Arc::new(topic);
        self.by_name.insert(topic.name.clone(), Arc::clone(&topic));
        self.by_id.insert(topic.id, topic);
    }

    /// Removes the topic with this id.
    pub(crate) fn remove(&mut self, id: Uuid) -> Option<Arc<TopicImage>> {
        let topic = self.by_id.remove(&id)?;
        self.count(&topic, -1);
        // Keep the entry in `by_name` if a newer topic has reused the name.
        if self.by_name.get(topic.name.as_bytes()).is_some_and(|named| named.id == id) {
            self.by_name.remove(topic.name.as_bytes());
        }
        Some(topic)
    }
}
