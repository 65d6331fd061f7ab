//! The periodic check that makes a standstill visible: as an error, a warning or a lag.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{Effect, Job, Processing, State};
use crate::admin::FoundOffset;
use crate::consumer::statistics::{ConsumerStatistics, PartitionStatistics};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(in crate::consumer) struct Checks {
    pub(super) next_at: Instant,
    /// Whether the application has a handle, and so may ask for the lag.
    pub(in crate::consumer) wants_lag: bool,
    pub(super) is_finding_ends: bool,
    /// The counters of [`ConsumerStatistics`].
    pub(super) retries: u64,
    pub(in crate::consumer) throttle_time: Duration,
}

impl Checks {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            next_at: now + CHECK_INTERVAL,
            wants_lag: false,
            is_finding_ends: false,
            retries: 0,
            throttle_time: Duration::ZERO,
        }
    }
}

impl State {
    pub(super) fn check_if_due(&mut self, now: Instant) {
        if now < self.checks.next_at {
            return;
        }
        self.checks.next_at = now + CHECK_INTERVAL;

        if self.subscription.is_none() {
            self.commits.refresh(now);
        }

        if let Processing::Marked(tracking) = &mut self.processing {
            let limit = self.client.config().max_poll_interval;
            for error in tracking.overdue(&self.positions, limit, now, &mut self.effects) {
                self.report(None, error);
            }
        }

        for (partition, offset) in self.positions.blocked_for_long(now) {
            tracing::warn!(
                "{partition}: an open transaction holds back the records from offset {offset} on. \
                 kafka-transactions find-hanging can tell whether it will ever end"
            );
        }

        if !self.member.has_ended {
            self.compare_followers(now);
        }

        // Fetch responses keep the ends up to date, but a paused or slow partition is not fetched.
        if self.checks.wants_lag && !self.checks.is_finding_ends && !self.member.has_ended {
            let partitions = self.positions.with_old_ends(now);
            self.checks.is_finding_ends = !partitions.is_empty();
            self.effects.extend(self.checks.is_finding_ends.then(|| Effect::Run(Job::FindEnds(partitions))));
        }
    }

    /// Applies the high watermarks from a lookup that began at `asked_at`. A failure leaves the lag unknown.
    pub(in crate::consumer) fn ends_found(
        &mut self,
        found: BTreeMap<TopicPartition, Result<FoundOffset>>,
        asked_at: Instant,
    ) {
        self.checks.is_finding_ends = false;
        for (partition, found) in found {
            if let Ok(FoundOffset { offset: Some(offset), .. }) = found
                && let Some(end) = self.positions.end_mut(&partition)
            {
                end.found(offset, asked_at);
            }
        }
    }

    /// Records that the member leaves its group because the application has not asked for a record in time.
    /// Without auto-commit, the application learns of that when its commit fails.
    pub(in crate::consumer) fn poll_timed_out(&mut self) {
        let config = self.client.config();
        let Processing::InOrder { progress, .. } = &self.processing else { return };

        if let Some((partition, offset)) =
            progress.oldest().filter(|_| self.has_auto_commit() && !config.is_like_java)
        {
            let limit = config.max_poll_interval;
            self.report(None, Error::Stuck { partition: partition.clone(), offset, limit });
        }
    }

    pub(in crate::consumer) fn statistics(&self, now: Instant) -> ConsumerStatistics {
        let of_partition = |partition: &TopicPartition| {
            let processed_offset = self.processed_offset(partition).map(|at| at.offset);
            let (end_offset, buffered_bytes) = self.positions.fetch_progress(partition, now);
            let lag = end_offset.zip(processed_offset).map(|(end, processed)| (end - processed).max(0));
            let in_progress = match &self.processing {
                Processing::InOrder { .. } => 0,
                Processing::Marked(tracking) => tracking.window(partition).map_or(0, |all| all.in_progress()),
            };

            // Another member may be working on the partitions of an expelled one.
            let lag = lag.filter(|_| !self.is_expelled());
            PartitionStatistics { processed_offset, end_offset, lag, buffered_bytes, in_progress }
        };

        let partitions = self.assignment().map(|partition| (partition.clone(), of_partition(partition)));
        let Checks { retries, throttle_time, .. } = self.checks;
        ConsumerStatistics { partitions: partitions.collect(), retries, throttle_time }
    }
}
