//! Verifies the segments of a replica on the disk, and tells its [rules](crate::replica::rules) of any damage.

use std::ops::Range;

use protocol::ErrorCode;
use storage::{ReadError, SegmentCheck, TopicPartition};

use super::ReplicaManager;
use crate::replica::partition::Partition;

/// How much of a segment one step of a check reads.
const PIECE_BYTES: u64 = 1 << 20;

impl ReplicaManager {
    /// Begins to check the segment that contains `offset`. `None` if it cannot be opened. This blocks.
    pub(crate) fn begin_check(&self, partition: &Partition, offset: i64) -> Option<SegmentCheck> {
        let _work = self.stall_detector().work(partition.log_dir());
        let check = partition.lock_unless_offline().ok()?.log.begin_check(offset);
        check.map_err(|error| self.read_failed(partition, &error.into())).ok()
    }

    /// Checks the next piece of a segment, and returns its size. `None` if the check has ended. This blocks.
    pub(crate) fn continue_check(&self, partition: &Partition, check: &mut SegmentCheck) -> Option<u64> {
        if check.is_done() || partition.is_deleted() {
            return None;
        }

        let work = self.stall_detector().work(partition.log_dir());
        let progress = check.step(PIECE_BYTES);
        drop(work);

        // A truncation looks like damage.
        let mut state =
            partition.lock_unless_offline().ok().filter(|state| state.log.is_unchanged_for(check))?;
        let progress =
            progress.inspect_err(|error| tracing::warn!("The check of a log has failed: {error}")).ok()?;
        if let Some(offsets) = progress.damage {
            partition.report_damage(&mut state, &ReadError::Damaged(offsets));
        }
        Some(progress.bytes)
    }

    /// Checks the whole segment that contains `offset`, because a reader could not interpret it. Returns the error
    /// code for that reader if the replica is damaged. This blocks.
    pub(crate) fn check_suspect(&self, partition: &Partition, offset: i64) -> Option<ErrorCode> {
        if partition.is_new_damage(offset) {
            let mut check = self.begin_check(partition, offset)?;
            while self.continue_check(partition, &mut check).is_some() {}
        }

        let state = partition.lock_unless_offline().ok()?;
        state.damaged_offsets().next().map(|offsets| state.error_for_damage(&offsets))
    }

    /// The damaged offsets of each replica in a log directory.
    pub(crate) fn damage_in(&self, log_dir: usize) -> Vec<(TopicPartition, Range<i64>)> {
        let mut found = Vec::new();
        for partition in self.all().iter().filter(|partition| partition.log_dir() == log_dir) {
            let Some(state) = partition.lock_unless_stalled() else { continue };
            found.extend(state.damaged_offsets().map(|offsets| (partition.name.clone(), offsets)));
        }

        found.sort_by(|a, b| (&a.0, a.1.start).cmp(&(&b.0, b.1.start)));
        found
    }
}
