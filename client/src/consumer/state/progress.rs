//! Knows how far the application has processed each partition, for commits and statistics that can be
//! requested at any moment, from any task.

use std::sync::Arc;
use std::time::Duration;

use super::State;
use crate::consumer::offsets::Offsets;
use crate::consumer::positions::{OffsetAndEpoch, RequestedPartition};
use crate::consumer::statistics::{ConsumerStatistics, PartitionStatistics};
use crate::partition::TopicPartition;

/// The progress of an application whose records count as processed when it asks for more.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The chunk that the application is reading outside the lock.
    lent: Option<RequestedPartition>,
    /// The partitions whose position is ahead of what is known to be processed, with the processed offset.
    behind: Vec<(Arc<TopicPartition>, OffsetAndEpoch)>,
}

/// The counters behind [`ConsumerStatistics`].
#[derive(Debug, Default)]
pub(in crate::consumer) struct Counters {
    pub(in crate::consumer) retries: u64,
    pub(in crate::consumer) throttle_time: Duration,
}

impl Progress {
    /// Records that the application takes a chunk, at this position.
    pub(super) fn lend(&mut self, requested: &RequestedPartition, position: Option<OffsetAndEpoch>) {
        if self.processed(&requested.partition).is_none() {
            self.behind.extend(position.map(|position| (requested.partition.clone(), position)));
        }
        self.lent = Some(requested.clone());
    }

    pub(super) fn all_processed(&mut self) {
        self.behind.clear();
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

    fn processed(&self, partition: &TopicPartition) -> Option<OffsetAndEpoch> {
        self.behind.iter().find(|(other, _)| **other == *partition).map(|(_, at)| *at)
    }
}

impl State {
    /// Records that the application has asked for more records when its chunk was at `offset`. So it has
    /// processed that chunk up to there, and all earlier chunks.
    pub(in crate::consumer) fn processed_up_to(&mut self, offset: i64) {
        self.progress.all_processed();
        if let Some(lent) = self.progress.lent.as_ref().filter(|lent| self.positions.is_current(lent)) {
            self.progress.behind.push((lent.partition.clone(), offset.into()));
        }
    }

    /// The offset to commit when the application asks for a commit, or between two records.
    pub(super) fn committable(&self, partition: &TopicPartition) -> Option<OffsetAndEpoch> {
        let window = self.tracking.as_ref().and_then(|tracking| tracking.window(partition));
        window.and_then(|window| window.start()).or_else(|| self.positions.position_and_epoch(partition))
    }

    /// The offset before which all records are processed, even if the application is in the middle of one.
    fn processed_offset(&self, partition: &TopicPartition) -> Option<OffsetAndEpoch> {
        self.progress.processed(partition).or_else(|| self.committable(partition))
    }

    /// The offsets for a commit from another task.
    pub(in crate::consumer) fn processed_offsets(&self) -> Offsets {
        let offsets = self.assignment().filter_map(|p| Some((p.clone(), self.processed_offset(p)?)));
        self.commits.without_committed(&offsets.collect())
    }

    pub(in crate::consumer) fn statistics(&self) -> ConsumerStatistics {
        let of_partition = |partition: &TopicPartition| {
            let processed_offset = self.processed_offset(partition).map(|at| at.offset);
            let (end_offset, buffered_bytes) = self.positions.fetch_progress(partition);
            let window = self.tracking.as_ref().and_then(|tracking| tracking.window(partition));
            PartitionStatistics {
                processed_offset,
                end_offset,
                lag: end_offset.zip(processed_offset).map(|(end, processed)| (end - processed).max(0)),
                buffered_bytes,
                in_progress: window.map_or(0, |window| window.in_progress()),
            }
        };

        let partitions =
            self.assignment().map(|partition| (partition.clone(), of_partition(partition))).collect();
        let Counters { retries, throttle_time } = self.counters;
        ConsumerStatistics { partitions, retries, throttle_time }
    }
}
