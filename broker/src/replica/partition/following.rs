//! The follower role: appending the leader's records, and truncating records that the leader does not have.
//!
//! Invariants:
//! - The log start offset follows the leader's, but never passes the high watermark.
//! - If a new leader's log starts above this replica's high watermark, the records in between cannot be
//!   compared with the leader's. They are not served to consumers, and their producer state is discarded.

use std::sync::atomic::Ordering;

use metadata::restore::Restore;
use storage::{AppendError, AppendInfo, Log, PendingDeletion, StorageError};

use super::{Partition, PartitionState};
use crate::metrics::Flow;
use crate::replica::loss::Loss;
use crate::replica::rules::{Input, expiring_end};

/// The leader's offsets in a fetch response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderOffsets {
    pub(crate) high_watermark: i64,
    pub(crate) log_start: i64,
}

/// How the follower's log is truncated to match the leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Truncation {
    To(i64),
    FullyAndStartAt(i64),
}

/// Appends records that were copied from another replica.
///
/// DeleteRecords can move the log start offset into the middle of a batch, so the first copied batch may
/// begin below the start of an empty log. As in Kafka, the log is then restarted at the batch's base offset.
pub(crate) fn append_copied(log: &mut Log, records: &[u8], now_ms: i64) -> Result<AppendInfo, AppendError> {
    match log.append_as_follower(records, now_ms) {
        Err(AppendError::OffsetOrder { expected, found })
            if found < expected && log.log_start_offset() == log.log_end_offset() =>
        {
            let deleted_files = log.truncate_fully_and_start_at(found)?;
            deleted_files.remove().map_err(StorageError::of("remove files of", log.dir()))?;
            log.append_as_follower(records, now_ms)
        }
        appended => appended,
    }
}

impl Partition {
    /// Appends the leader's records unchanged, and follows its high watermark and log start.
    ///
    /// `records` may be empty. The leader's high watermark and log start offset are capped at the end of this
    /// log.
    pub(crate) fn append_as_follower(
        &self,
        state: &mut PartitionState,
        records: &[u8],
        leader: LeaderOffsets,
        now_ms: i64,
    ) -> Result<(), AppendError> {
        let is_new_leader = state.last_matched_epoch != state.leader_epoch;
        let has_unverified_records = is_new_leader && leader.log_start > self.high_watermark();
        state.last_matched_epoch = state.leader_epoch;

        // Log recovery may have cut a damaged tail off this log and kept it in a separate file. Delete that
        // file if the leader has records beyond this log's end, because the follower now refetches them.
        let log_end = state.log.log_end_offset();
        let leader_has_more = !records.is_empty() || leader.high_watermark > log_end;
        if is_new_leader && state.loss == Loss::Tail && leader_has_more {
            self.shared
                .stall_detector
                .write_inside(self.log_dir(), || state.log.remove_quarantined_tail())?;
        }

        // If the leader has deleted all the records that this log has, its first batch may still start below
        // this log's end. Such an overlapping batch cannot be appended, so empty the log first.
        let first = || protocol::batch::batches(records).next()?.ok()?.exact_header().ok();
        if leader.log_start >= log_end && first().is_some_and(|first| first.base_offset < log_end) {
            let deleted_files = self.truncate(state, Truncation::FullyAndStartAt(log_end))?;
            deleted_files.remove().map_err(StorageError::of("remove files of", state.log.dir()))?;
        }

        // Append the records. If they need a sync, the fetcher does not acknowledge them to the leader until
        // the sync has finished.
        if !records.is_empty() {
            self.before_write()?;
            state.log.set_leader_high_watermark(leader.high_watermark);
            let write = || append_copied(&mut state.log, records, now_ms);
            let info = self.shared.stall_detector.write_inside(self.log_dir(), write)?;
            self.flush_rolled(info.rolled_at);

            // This counter may be updated only under the partition's lock.
            self.traffic.add_locked(Flow::ReplicationBytesIn, records.len() as u64);
        }

        let lag = leader.high_watermark.saturating_sub(state.log.log_end_offset());
        self.lag.store(lag.max(0), Ordering::Relaxed);

        let expiring_end =
            state.settings.log.cleanup_compact.then(|| expiring_end(records, now_ms)).flatten();
        self.step(state, Input::Copied { leader_high_watermark: leader.high_watermark, expiring_end });

        // Pass the high watermark to the log even if it has not changed. `append_copied` may have restarted
        // an empty log at a lower offset, which also lowers the high watermark that the log stores.
        state.log.set_high_watermark(self.high_watermark());

        // Adopt the leader's log start offset, but not beyond this replica's high watermark. Later fetches
        // advance it further.
        if state.log.advance_log_start(leader.log_start.min(self.high_watermark())) {
            self.waiters.wake_all();
        }

        // If a new leader's log starts above this replica's previous high watermark, the records in between
        // were never compared with the leader's, and may never have been committed. So discard the producer
        // state below the log start offset. Otherwise, if this replica became the leader, it would treat a
        // producer's retry of such a record as a duplicate.
        if has_unverified_records {
            let forget = || state.log.forget_producers_below_start();
            self.shared.stall_detector.write_inside(self.log_dir(), forget)?;
        }
        Ok(())
    }

    /// How many committed records the replica was missing at its last fetch. 0 if it is not a follower.
    pub(crate) fn lag(&self, state: &PartitionState) -> i64 {
        if state.role.is_follower() { self.lag.load(Ordering::Relaxed) } else { 0 }
    }

    /// Removes records that the leader does not have. Returns the files of removed segments.
    pub(crate) fn truncate(
        &self,
        state: &mut PartitionState,
        truncation: Truncation,
    ) -> Result<PendingDeletion, StorageError> {
        state.truncations += 1;
        self.logged_damage.store(-1, Ordering::Relaxed);
        let checkpointed = state.log.log_start_offset().max(state.log.synced_offset());

        let deleted_files = match truncation {
            Truncation::To(offset) => {
                let written_in = state.log.latest_epoch().map(Restore::of_epoch);
                if written_in.is_some_and(|restore| restore < Restore::of_epoch(state.leader_epoch)) {
                    // These records were written before the metadata was restored from a backup, and this
                    // replica was absent during the restore. It may have the only copy of them, so save them
                    // before truncating.
                    state.log.quarantine_from(offset)?;
                }
                state.log.truncate_to(offset)?
            }
            Truncation::FullyAndStartAt(offset) => state.log.truncate_fully_and_start_at(offset)?,
        };

        // The checkpoint files may now have offsets beyond the log end. The fetcher appends nothing until
        // they are rewritten.
        if state.log.log_end_offset() < checkpointed {
            self.unwritten_truncations.fetch_add(1, Ordering::AcqRel);
        }

        let had_hole = state.hole().is_some();
        let is_full = matches!(truncation, Truncation::FullyAndStartAt(_));
        self.step_with_files(state, Input::Truncated { is_full })?;
        state.repairs += u32::from(is_full || had_hole && state.hole().is_none());
        Ok(deleted_files)
    }
}

#[cfg(test)]
mod tests {
    use metadata::partition::PartitionRegistration;
    use storage::AppendOrigin;

    use super::super::tests::partition;
    use super::*;
    use crate::replica::rules::Acks;

    /// `leader` becomes the leader of the partition with replicas 1 and 2.
    fn lead(partition: &Partition, leader: i32, leader_epoch: i32) {
        let registration = PartitionRegistration {
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader,
            leader_epoch,
            partition_epoch: leader_epoch,
            ..PartitionRegistration::default()
        };
        partition.apply(&registration).unwrap();
    }

    /// Appends the first batch of an idempotent producer. Returns whether it was a duplicate, and its offset.
    fn produce(partition: &Partition, producer_id: i64) -> (bool, i64) {
        let mut batch = protocol::batch::BatchBuilder::new(0).producer(producer_id, 0, 0);
        batch.push_pair(0, None, Some(b"v"));
        let mut state = partition.lock();
        let origin = AppendOrigin::Client;
        let info =
            partition.append_as_leader(&mut state, &mut batch.build(), origin, Acks::All, 0).unwrap().info;
        (info.duplicate, info.first_offset)
    }

    /// The new leader has a different record at offset 1, and deletes it before this replica can detect the
    /// divergence.
    #[test]
    fn batch_below_a_new_leaders_log_start_is_not_treated_as_a_duplicate() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        assert_eq!(produce(&partition, 7), (false, 0));
        lead(&partition, 1, 1);
        assert_eq!([8, 9].map(|id| produce(&partition, id)), [(false, 1), (false, 2)]);
        assert_eq!(partition.high_watermark(), 1);
        lead(&partition, 2, 2);
        let leader = LeaderOffsets { high_watermark: 3, log_start: 2 };
        partition.append_as_follower(&mut partition.lock(), &[], leader, 0).unwrap();
        assert_eq!(partition.lock().log.log_start_offset(), 2);
        lead(&partition, 1, 3);
        assert_eq!(produce(&partition, 9), (true, 2), "above the log start, both logs are the same");
        assert_eq!(produce(&partition, 8), (false, 3));
    }

    /// The replica was already following this leader before the deletion, so the deleted records are known to
    /// match the leader's.
    #[test]
    fn follower_keeps_producer_state_when_its_current_leader_deletes_records() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        lead(&partition, 1, 1);
        assert_eq!(produce(&partition, 7), (false, 0));
        lead(&partition, 2, 2);
        for log_start in [0, 1] {
            let leader = LeaderOffsets { high_watermark: log_start, log_start };
            partition.append_as_follower(&mut partition.lock(), &[], leader, 0).unwrap();
        }
        lead(&partition, 1, 3);
        assert_eq!(produce(&partition, 7), (true, 0));
    }

    /// The leader's log starts at offset 4, in the middle of a batch with the offsets 2 to 5. The follower
    /// has different records at the offsets 2 and 3.
    #[test]
    fn follower_truncates_fully_if_the_leaders_first_batch_overlaps_its_log() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        lead(&partition, 1, 1);
        (0..4).for_each(|id| assert_eq!(produce(&partition, id), (false, id)));
        lead(&partition, 2, 2);
        let mut batch = protocol::batch::BatchBuilder::new(2);
        for _ in 2..6 {
            batch.push_pair(0, None, Some(b"v"));
        }
        let mut state = partition.lock();
        let leader = LeaderOffsets { high_watermark: 6, log_start: 4 };
        partition.append_as_follower(&mut state, &batch.build(), leader, 0).unwrap();
        assert_eq!((state.log.log_start_offset(), state.log.log_end_offset()), (4, 6));
    }

    /// The leader's ISR is smaller than `min.insync.replicas`, so the high watermark cannot move until this
    /// follower joins the ISR. To join, the follower must first reach the leader's log start offset.
    #[test]
    fn follower_adopts_a_mid_batch_log_start_even_if_the_high_watermark_is_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        lead(&partition, 2, 1);
        let mut batch = protocol::batch::BatchBuilder::new(0);
        for _ in 0..3 {
            batch.push_pair(0, None, Some(b"v"));
        }
        let mut state = partition.lock();
        partition.truncate(&mut state, Truncation::FullyAndStartAt(2)).unwrap().remove().unwrap();
        let leader = LeaderOffsets { high_watermark: 2, log_start: 2 };
        partition.append_as_follower(&mut state, &batch.build(), leader, 0).unwrap();
        assert_eq!((state.log.log_start_offset(), state.log.log_end_offset()), (2, 3));
    }

    /// The leader has deleted the first nine records of a batch. The follower receives the whole batch, so
    /// its segment starts below the log start offset.
    #[test]
    fn mid_batch_log_start_is_durable_only_after_the_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        lead(&partition, 2, 1);
        let mut batch = protocol::batch::BatchBuilder::new(0);
        for _ in 0..10 {
            batch.push_pair(0, None, Some(b"v"));
        }
        let mut state = partition.lock();
        partition.truncate(&mut state, Truncation::FullyAndStartAt(9)).unwrap().remove().unwrap();
        assert_eq!(partition.log_start_on_disk(&state), 9, "the name of the segment shows it");
        let leader = LeaderOffsets { high_watermark: 10, log_start: 9 };
        partition.append_as_follower(&mut state, &batch.build(), leader, 0).unwrap();
        assert_eq!((state.log.log_start_offset(), partition.log_start_on_disk(&state)), (9, 0));
        partition.log_start_written(Some(9));
        assert_eq!(partition.log_start_on_disk(&state), 9);
    }
}
