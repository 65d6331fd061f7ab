//! Knows how far the application has processed each partition, for commits and statistics that can be
//! requested at any moment, from any task.

use std::sync::Arc;

use super::{Processing, State};
use crate::consumer::offsets::Offsets;
use crate::consumer::positions::{OffsetAndEpoch, RequestedPartition};
use crate::partition::TopicPartition;

/// The progress of an application whose records count as processed when it asks for more.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The chunk that the application is reading outside the lock.
    lent: Option<RequestedPartition>,
    /// The partitions whose position is ahead of what is known to be processed, with the processed offset.
    behind: Vec<(Arc<TopicPartition>, OffsetAndEpoch)>,
}

impl Progress {
    /// Records that the application takes a chunk, at this position.
    pub(super) fn lend(&mut self, requested: &RequestedPartition, position: Option<OffsetAndEpoch>) {
        if self.processed(&requested.partition).is_none() {
            self.behind.extend(position.map(|position| (requested.partition.clone(), position)));
        }
        self.lent = Some(requested.clone());
    }

    pub(super) fn take_back(&mut self) {
        self.lent = None;
    }

    /// The partition whose chunk the application holds.
    pub(super) fn lent(&self) -> Option<&TopicPartition> {
        self.lent.as_ref().map(|requested| &*requested.partition)
    }

    /// The first record of the application's last call.
    pub(super) fn oldest(&self) -> Option<(&TopicPartition, i64)> {
        self.behind.first().map(|(partition, at)| (&**partition, at.offset))
    }

    /// Records a commit. What the application commits itself is processed, so no handle may go behind it.
    pub(super) fn committed(&mut self, offsets: &Offsets) {
        for (partition, processed) in &mut self.behind {
            if let Some(committed) = offsets.get(partition).filter(|at| at.offset > processed.offset) {
                *processed = *committed;
            }
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&TopicPartition) -> bool) {
        self.behind.retain(|(partition, _)| keep(partition));
    }

    pub(super) fn processed(&self, partition: &TopicPartition) -> Option<OffsetAndEpoch> {
        self.behind.iter().find(|(other, _)| **other == *partition).map(|(_, at)| *at)
    }
}

impl State {
    /// Records that the application has asked for more records when its chunk was at `offset`. So it has
    /// processed that chunk up to there, and all earlier chunks.
    pub(in crate::consumer) fn processed_up_to(&mut self, offset: i64) {
        let Processing::InOrder { progress, .. } = &mut self.processing else { return };
        progress.behind.clear();
        if let Some(lent) = progress.lent.as_ref().filter(|lent| self.positions.is_current(lent)) {
            let position = self.positions.position_and_epoch(&lent.partition);
            progress
                .behind
                .extend(position.map(|position| (lent.partition.clone(), position.with_offset(offset))));
        }
    }

    /// Records that the application has processed all that it has received, unless it marks its records.
    pub(super) fn all_processed(&mut self) {
        if let Some(progress) = self.progress() {
            progress.behind.clear();
        }
    }

    /// The offset before which all records are processed, even if the application is in the middle of one.
    pub(super) fn processed_offset(&self, partition: &TopicPartition) -> Option<OffsetAndEpoch> {
        self.processing.first_unprocessed(partition).or_else(|| self.positions.position_and_epoch(partition))
    }

    /// The processed offsets that have not been committed yet.
    pub(in crate::consumer) fn processed_offsets(&self) -> Offsets {
        let offsets = self.assignment().filter_map(|p| Some((p.clone(), self.processed_offset(p)?)));
        self.commits.without_committed(&offsets.collect())
    }
}
