//! Tracks for which partitions of a share group the share coordinator has a state.
//!
//! The group coordinator logs its intent before it asks the share coordinator to initialize or delete a
//! state, so that a new group coordinator can finish the operation.

use std::collections::BTreeSet;

use protocol::internal_topics::offsets::{
    ShareGroupStatePartitionMetadataValue, TopicInfo, TopicPartitionsInfo,
};
use uuid::Uuid;

use super::{Change, Partitions, ShareGroup, SoftState, View};
use crate::group::modern::ModernGroup;

/// A group's partitions, by the status of their share state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StatePartitions {
    /// The partitions that the share coordinator was asked to initialize.
    initializing: Partitions,
    /// The partitions whose state is initialized. Only these can be assigned.
    initialized: Partitions,
    /// The share coordinator was asked to delete the states of these topics.
    deleting: BTreeSet<Uuid>,
}

impl StatePartitions {
    pub(crate) fn initialized(&self) -> &Partitions {
        &self.initialized
    }

    /// The partitions of these topics that the share coordinator must be asked to initialize. `is_waiting`
    /// means that an earlier request has not timed out yet, so the partitions in that request are left out.
    pub(super) fn missing(&self, topics: &BTreeSet<&str>, is_waiting: bool, view: &View<'_>) -> Partitions {
        let topics = topics.iter().filter_map(|name| view.metadata.topics.by_name(name));
        let all = topics.flat_map(|topic| topic.partitions.keys().map(|partition| (topic.id, *partition)));
        let is_missing = |(topic, partition): &(Uuid, i32)| {
            let is_coming = is_waiting && self.initializing.contains(*topic, *partition);
            !is_coming && !self.initialized.contains(*topic, *partition)
        };
        all.filter(is_missing).collect()
    }

    /// Selects the partitions in `missing` that were added to a topic after the group started using it. A
    /// topic's original partitions do not count as added, even when their initialization is retried.
    pub(super) fn added(&self, missing: &Partitions) -> Partitions {
        let has = |partitions: &Partitions, topic| partitions.of_topic(topic).next().is_some();
        let is_added = |topic, partition| {
            has(&self.initialized, topic)
                || (has(&self.initializing, topic) && !self.initializing.contains(topic, partition))
        };
        missing.split(is_added).0
    }

    /// Marks these partitions as initializing.
    pub(super) fn begin(&self, partitions: &Partitions, view: &View<'_>) -> Self {
        let mut next = self.of_existing_topics(view);
        next.initializing.extend(partitions.iter());
        next.deleting.retain(|topic| next.initializing.of_topic(*topic).next().is_none());
        next
    }

    /// A copy without the deleted topics. The share coordinator deletes their states on its own.
    fn of_existing_topics(&self, view: &View<'_>) -> Self {
        let exists = |topic: Uuid| view.metadata.topics.by_id(topic).is_some();
        Self {
            initializing: self.initializing.split(|topic, _| exists(topic)).0,
            initialized: self.initialized.split(|topic, _| exists(topic)).0,
            deleting: self.deleting.iter().copied().filter(|topic| exists(*topic)).collect(),
        }
    }

    pub(super) fn from_record(value: ShareGroupStatePartitionMetadataValue) -> Self {
        let partitions = |topics: Vec<TopicPartitionsInfo>| {
            let one =
                |topic: TopicPartitionsInfo| topic.partitions.into_iter().map(move |p| (topic.topic_id, p));
            topics.into_iter().flat_map(one).collect()
        };
        Self {
            initializing: partitions(value.initializing_topics),
            initialized: partitions(value.initialized_topics),
            deleting: value.deleting_topics.into_iter().map(|topic| topic.topic_id).collect(),
        }
    }

    pub(super) fn to_record(&self, view: &View<'_>) -> ShareGroupStatePartitionMetadataValue {
        // Apache Kafka writes this placeholder for a topic that it cannot find.
        let name = |id| view.metadata.topics.by_id(id).map_or("<UNKNOWN>".to_owned(), |t| t.name.to_string());
        let topics = |partitions: &Partitions| {
            let one = |(topic_id, partitions): (Uuid, &BTreeSet<i32>)| TopicPartitionsInfo {
                topic_id,
                topic_name: name(topic_id),
                partitions: partitions.iter().copied().collect(),
            };
            partitions.topics().map(one).collect()
        };
        let deleting = self.deleting.iter().map(|id| TopicInfo { topic_id: *id, topic_name: name(*id) });
        ShareGroupStatePartitionMetadataValue {
            initializing_topics: topics(&self.initializing),
            initialized_topics: topics(&self.initialized),
            deleting_topics: deleting.collect(),
        }
    }
}

/// The records that the group writes before and after a request to the share coordinator.
impl ShareGroup {
    /// Records the result of asking the share coordinator to initialize these partitions. `is_done` is true
    /// if it succeeded.
    pub(crate) fn initialized(&self, partitions: &Partitions, is_done: bool, view: &View<'_>) -> Change<()> {
        let mut next = self.states.of_existing_topics(view);
        next.initializing =
            next.initializing.split(|topic, partition| !partitions.contains(topic, partition)).0;
        if is_done {
            next.initialized
                .extend(partitions.iter().filter(|(id, _)| view.metadata.topics.by_id(*id).is_some()));
        }

        // The next heartbeat assigns the new partitions, or retries the initialization.
        self.with_states(&next, view, ())
    }

    /// Records that the start offsets of these partitions are about to be altered, and returns the new group
    /// epoch, which fences delayed requests for the old offsets. The group must be empty.
    pub(crate) fn alter_offsets(&self, partitions: &Partitions, view: &View<'_>) -> Change<i32> {
        let mut change = self.with_states(&self.states.begin(partitions, view), view, self.epoch + 1);
        change.records.insert(0, self.next_epoch_record());
        change
    }

    /// Records that the share state of `topics` is about to be deleted, or that of all topics if it is
    /// `None`. Returns the partitions whose state the share coordinator must delete.
    pub(crate) fn delete_states(
        &self,
        topics: Option<&BTreeSet<Uuid>>,
        view: &View<'_>,
    ) -> Change<Partitions> {
        let mut next = self.states.of_existing_topics(view);
        let stays = |topic: Uuid, _| topics.is_some_and(|topics| !topics.contains(&topic));
        let (initialized, mut to_delete) = next.initialized.split(stays);
        let (initializing, begun) = next.initializing.split(stays);
        next.initialized = initialized;
        next.initializing = initializing;
        to_delete.extend(begun.iter());

        // Include the topics of an earlier deletion that may have been interrupted.
        let interrupted = next.deleting.iter().filter(|topic| !stays(**topic, 0));
        let interrupted = interrupted.filter_map(|topic| view.metadata.topics.by_id(*topic));
        to_delete.extend(
            interrupted.flat_map(|topic| topic.partitions.keys().map(|partition| (topic.id, *partition))),
        );

        next.deleting.extend(to_delete.topics().map(|(topic, _)| topic));
        self.with_states(&next, view, to_delete)
    }

    /// Records that the state of these topics has been deleted.
    pub(crate) fn states_deleted(&self, topics: &BTreeSet<Uuid>, view: &View<'_>) -> Change<()> {
        let mut next = self.states.of_existing_topics(view);
        next.deleting.retain(|topic| !topics.contains(topic));
        self.with_states(&next, view, ())
    }

    fn with_states<T>(&self, next: &StatePartitions, view: &View<'_>, response: T) -> Change<T> {
        let records = Vec::from_iter((*next != self.states).then(|| self.states_record(next, view)));

        // Make the next heartbeat check the topics again.
        let soft = SoftState { checked_at: None, init_requested_ms: None, ..self.soft };
        Change { records, timer_updates: Vec::new(), soft, response }
    }
}
