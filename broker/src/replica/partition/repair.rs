//! Repairs a hole in a follower's log, which is a range of missing or damaged records with intact ones after
//! it. The follower truncates its log at the hole, and fetches the rest again.
//!
//! Invariants:
//! - The log is not modified until a live leader has responded. Until then, the follower fetches from the
//!   start of the hole instead of its log end, so that the leader does not mistake its log for a complete
//!   one.
//! - The repair keeps the records before the hole, unless the leader has deleted them too.
//! - A replica that is elected before the repair keeps the records after its hole.

use metadata::directory;
use metadata::partition::PartitionRegistration;
use protocol::batch::batches;
use storage::StorageError;

use super::{LeaderOffsets, Partition, PartitionState, Truncation};
use crate::replica::rules::Input;

/// The action that a follower takes on a hole in its log, which is a range of missing or damaged records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repair {
    /// Do nothing yet, because the replica must leave the ISR before it truncates its log.
    Wait,
    /// The leader does not have the missing records either, so the log stays as it is.
    Accept,
    Truncate(Truncation),
}

impl PartitionState {
    /// Decides how the follower on broker `me` repairs the hole that starts at offset `hole`. `records` is
    /// what the leader has returned for a fetch at that offset.
    pub(crate) fn choose_repair(&self, me: i32, hole: i64, leader: LeaderOffsets, records: &[u8]) -> Repair {
        // Wait if this follower is in the ISR only because it has not been removed since it lost the records.
        // The controller could elect it at any moment, and it must not become the leader with a truncated
        // log.
        if self.isr.contains(&me) && !self.has_rejoined {
            return Repair::Wait;
        }

        // Keep the log as it is if the leader is missing the same records, because refetching would not
        // restore them.
        let first_batch = batches(records).flatten().next().and_then(|batch| batch.exact_header().ok());
        let leader_has_from = match first_batch {
            Some(first) if !self.settings.log.cleanup_compact => first.base_offset,
            _ => leader.log_start,
        };
        if self.log.lacks_only_below(leader_has_from) {
            return Repair::Accept;
        }

        if hole < leader.log_start {
            return Repair::Truncate(Truncation::FullyAndStartAt(leader.log_start));
        }
        Repair::Truncate(Truncation::To(hole))
    }
}

impl Partition {
    /// Carries out a repair. The truncated segments are deleted at once, because the refetched records may
    /// need their disk space.
    pub(crate) fn repair(&self, state: &mut PartitionState, repair: Repair) -> Result<(), StorageError> {
        match repair {
            Repair::Wait => Ok(()),
            Repair::Accept => {
                tracing::warn!("{}: keeping the log, because the leader lacks the same records", self.name);
                self.step_with_files(state, Input::HoleAccepted).map(drop)
            }
            Repair::Truncate(truncation) => {
                self.quarantine_possible_last_copy(state, truncation)?;
                let deleted_files = self.truncate(state, truncation)?;
                tracing::warn!("{}: refetching the records from offset {}", self.name, self.log_end_offset());

                let remove =
                    || deleted_files.remove().map_err(StorageError::of("remove files of", state.log.dir()));
                self.shared.stall_detector.write_inside(self.log_dir(), remove)
            }
        }
    }

    /// Begins a new copy of a compacted log, whose leader has these offsets.
    pub(crate) fn start_again(
        &self,
        state: &mut PartitionState,
        log_start: i64,
        tombstones_from: i64,
    ) -> Result<(), StorageError> {
        if state.log.log_start_offset() < state.log.log_end_offset() {
            tracing::warn!(
                "{}: the leader may have removed tombstones that this replica has not seen",
                self.name
            );
            self.repair(state, Repair::Truncate(Truncation::FullyAndStartAt(log_start)))?;
        }
        self.shared
            .stall_detector
            .write_inside(self.log_dir(), || state.log.set_tombstones_from(tombstones_from))
    }

    /// Saves a backup of the records that a repair is about to truncate, in case no other replica has them.
    ///
    /// The follower expects to fetch these records again from the leader, but it cannot tell from a fetch
    /// response whether the leader has lost some of them too. So the backup is skipped only if a third
    /// replica is in the ISR, or if the backup would take too much disk space.
    fn quarantine_possible_last_copy(
        &self,
        state: &mut PartitionState,
        truncation: Truncation,
    ) -> Result<(), StorageError> {
        if state.isr.iter().any(|id| *id != state.leader && *id != self.shared.node_id) {
            return Ok(());
        }

        let (Truncation::To(offset) | Truncation::FullyAndStartAt(offset)) = truncation;
        let quarantine = || state.log.quarantine_if_small(offset, &self.shared.quarantined_bytes);
        self.shared.stall_detector.write_inside(self.log_dir(), quarantine)
    }

    /// Whether this follower has lost records, but the controller may still elect it. Normally a replica with
    /// a loss leaves the ISR when it hands over the leadership. It can remain electable if the leadership
    /// moved away for some other reason first.
    pub(crate) fn is_electable_despite_loss(&self, registration: &PartitionRegistration) -> bool {
        let me = self.shared.node_id;
        let is_electable = registration.may_elect(me)
            && registration.leader != me
            && registration.directory(me) != Some(directory::LOST);
        if !is_electable {
            return false;
        }

        self.lock_unless_offline()
            .is_ok_and(|state| state.role.is_follower() && state.loss.is_known() && !state.has_rejoined)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol::batch::BatchBuilder;

    use super::super::tests::{partition, settings_source};
    use super::*;
    use crate::replica::loss::Loss;
    use crate::replica::rules::Replica;

    fn registration(replicas: &[i32], isr: &[i32], leader_epoch: i32) -> PartitionRegistration {
        PartitionRegistration {
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            leader: 2,
            leader_epoch,
            partition_epoch: leader_epoch,
            ..PartitionRegistration::default()
        }
    }

    /// A compacted log with five records that has lost everything from `lost_from` on, and follows broker 2.
    fn following_after_loss(dir: &std::path::Path, lost_from: i64) -> Partition {
        let partition = partition(&dir.join("t-0"), i64::MAX);
        let mut settings = settings_source().default_topic();
        Arc::make_mut(&mut settings.log).cleanup_compact = true;
        partition.set_settings(&Arc::new(settings));
        let mut state = partition.lock();
        for offset in 0..5 {
            let mut batch = BatchBuilder::new(offset).leader_epoch(0);
            batch.push_pair(0, Some(b"key"), Some(b"value"));
            state.log.append_as_follower(&batch.build(), 0).unwrap();
        }
        state.replica = Replica::new(1, 0, Loss::Hole(lost_from));
        drop(state);
        partition.apply(&registration(&[2, 1], &[2], 1)).unwrap();
        partition
    }

    fn repair_at_3(partition: &Partition, high_watermark: i64) -> Repair {
        partition.lock().choose_repair(1, 3, LeaderOffsets { high_watermark, log_start: 0 }, &[])
    }

    #[test]
    fn follower_that_has_rejoined_the_isr_is_complete_after_it_has_truncated_at_its_hole() {
        let dir = tempfile::tempdir().unwrap();
        let partition = following_after_loss(dir.path(), 3);
        assert_eq!(repair_at_3(&partition, 4), Repair::Truncate(Truncation::To(3)));

        partition.apply(&registration(&[2, 1], &[2, 1], 2)).unwrap();
        assert_eq!(partition.lock().log.log_end_offset(), 5, "the leader has not responded");
        let repair = repair_at_3(&partition, 4);
        partition.repair(&mut partition.lock(), repair).unwrap();
        assert_eq!((partition.log_end_offset(), partition.lock().loss), (3, Loss::None));
    }

    #[test]
    fn follower_with_a_damaged_log_does_not_truncate_until_it_has_left_the_isr() {
        let dir = tempfile::tempdir().unwrap();
        let partition = following_after_loss(dir.path(), 3);
        partition.lock().replica.isr.push(1);
        assert_eq!(repair_at_3(&partition, 5), Repair::Wait);

        partition.repair(&mut partition.lock(), Repair::Wait).unwrap();
        assert_eq!(partition.lock().log.log_end_offset(), 5);
    }
}
