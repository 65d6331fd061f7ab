//! Repairs a hole in a follower's log, which is a range of missing or damaged records with intact ones after
//! it. The follower truncates its log at the hole, and fetches the rest again.
//!
//! Invariants:
//! - The log is not modified until a live leader has responded. Until then, the follower fetches from the
//!   start of the hole instead of its log end, so that the leader does not mistake its log for a complete
//!   one.
//! - If the follower is back in the ISR, the repair keeps the records before the hole, because the follower's
//!   fetches have acknowledged them. It removes them only if the leader has deleted them too.
//! - A replica that is elected before the repair keeps the records after its hole.

use metadata::directory;
use metadata::partition::PartitionRegistration;
use protocol::batch::batches;
use storage::StorageError;

use super::{LeaderOffsets, Partition, PartitionState, Truncation};
use crate::replica::loss::Loss;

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
    /// The first offset that is missing or damaged, if the log has records after it.
    pub(crate) fn hole(&self) -> Option<i64> {
        match self.loss {
            Loss::Hole(offset) => Some(offset),
            _ => None,
        }
    }

    /// Records whether a reassignment is adding this replica.
    ///
    /// A leader keeps tombstones and transaction markers only for its assigned replicas. If a compacted log has
    /// records when this broker learns that it is being added, it may be from before the replica was moved
    /// away, and may have missed some for good. So all of it counts as a hole.
    pub(super) fn set_being_added(&mut self, is_being_added: bool) {
        let is_news = is_being_added && !self.is_being_added;
        let start = self.log.log_start_offset();
        if is_news
            && !self.may_be_elected
            && self.settings.log.cleanup_compact
            && start < self.log.log_end_offset()
        {
            self.loss = Loss::Hole(start);
        }
        self.is_being_added = is_being_added;
    }

    /// Decides how the follower on broker `me` repairs the hole that starts at offset `hole`. `records` is
    /// what the leader has returned for a fetch at that offset.
    pub(crate) fn choose_repair(&self, me: i32, hole: i64, leader: LeaderOffsets, records: &[u8]) -> Repair {
        // Wait if this follower is in the ISR only because it has not been removed since it lost the records.
        // The controller could elect it at any moment, and it must not become the leader with a truncated
        // log.
        if self.isr.contains(&me) && !self.has_rejoined {
            return Repair::Wait;
        }

        // See `set_being_added`.
        let is_compacted = self.settings.log.cleanup_compact;
        if is_compacted && hole <= self.log.log_start_offset() && self.is_being_added {
            return Repair::Truncate(Truncation::FullyAndStartAt(leader.log_start));
        }

        // Keep the log as it is if the leader is missing the same records, because refetching would not
        // restore them.
        let first_batch = batches(records).flatten().next().and_then(|batch| batch.exact_header().ok());
        let leader_has_from = match first_batch {
            Some(first) if !is_compacted => first.base_offset,
            _ => leader.log_start,
        };
        if self.log.lacks_only_below(leader_has_from) {
            return Repair::Accept;
        }

        // In a compacted log, the hole may have contained a tombstone or a transaction marker for an earlier
        // record. If the leader's cleaner has removed that tombstone or marker since, the follower would
        // never receive it, and would keep the earlier record forever. So the follower must refetch the whole
        // log.
        //
        // In two cases the follower keeps the records before the hole anyway, because the leader may rely on
        // it to have them:
        // - The hole is at or above the leader's high watermark, where the cleaner has removed nothing.
        // - The follower has already rejoined the ISR.
        let may_be_cleaned = is_compacted && hole < leader.high_watermark && !self.has_rejoined;
        if may_be_cleaned || hole < leader.log_start {
            return Repair::Truncate(Truncation::FullyAndStartAt(leader.log_start));
        }
        Repair::Truncate(Truncation::To(hole))
    }

    /// Marks the log as complete again, if the replica has rejoined the ISR and the log has no hole.
    pub(super) fn clear_loss_if_rejoined(&mut self) -> Result<(), StorageError> {
        if self.has_rejoined && self.hole().is_none() {
            self.log.forget_missing()?;
            self.loss = Loss::None;
            self.has_rejoined = false;
        }
        Ok(())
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
                state.loss = Loss::Tail;
                state.clear_loss_if_rejoined()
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
