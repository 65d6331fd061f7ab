//! A follower whose log has a hole truncates the log there, and fetches the rest again.
//!
//! Invariants:
//! - The log is not modified until a live leader has responded. Meanwhile the follower reports the start of
//!   the hole as its log end offset, so that its log is not mistaken for a complete one.
//! - The follower never truncates records that it has acknowledged in order to rejoin the ISR.
//! - A replica that is elected before the repair keeps the records after its hole.

use metadata::directory;
use metadata::partition::PartitionRegistration;
use protocol::batch::batches;
use storage::StorageError;

use super::{LeaderOffsets, Partition, PartitionState, Truncation};
use crate::replica::log::{Loss, ReplicaLog};

/// What a follower does about the hole in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repair {
    /// The replica must leave the ISR first.
    Wait,
    /// The leader does not have the missing records either, so the log stays as it is.
    Accept,
    Truncate(Truncation),
}

impl<L: ReplicaLog> PartitionState<L> {
    /// The first offset that is missing or damaged, if the log has records after it.
    pub(crate) fn hole(&self) -> Option<i64> {
        match self.loss {
            Loss::Hole(offset) if !planted::is(planted::Bug::TailAfterDamage) => Some(offset),
            _ => None,
        }
    }

    /// Chooses the repair on broker `me`. `records` are the leader's response to a fetch at `hole`.
    pub(crate) fn choose_repair(&self, me: i32, hole: i64, leader: LeaderOffsets, records: &[u8]) -> Repair {
        // The replica is still in the ISR from before its loss, so it could be elected with a truncated log.
        if self.isr.contains(&me) && !self.has_rejoined {
            return Repair::Wait;
        }

        // Truncating gains nothing if the leader's records start after the hole.
        let is_compacted = self.settings.log.cleanup_compact;
        let first_batch = batches(records).flatten().next().and_then(|batch| batch.exact_header().ok());
        let leader_has_from = match first_batch {
            Some(first) if !is_compacted => first.base_offset,
            _ => leader.log_start,
        };
        if self.log.lacks_only_below(leader_has_from) {
            return Repair::Accept;
        }

        // The hole may have contained a tombstone or a marker for an earlier record, which the leader's
        // cleaner has removed since. Only refetching the whole log is safe then. The cleaner stays below the
        // high watermark, and a follower that has reached the high watermark may be joining the ISR, so that
        // follower keeps its records before the hole.
        let may_be_cleaned = is_compacted && hole < leader.high_watermark && !self.has_rejoined;
        if may_be_cleaned || hole < leader.log_start {
            return Repair::Truncate(Truncation::FullyAndStartAt(leader.log_start));
        }
        Repair::Truncate(Truncation::To(hole))
    }

    /// Clears the loss once the replica has rejoined the ISR and its log has no hole.
    pub(super) fn clear_loss_if_rejoined(&mut self) -> Result<(), StorageError> {
        if self.has_rejoined && self.hole().is_none() {
            self.log.forget_missing()?;
            self.loss = Loss::None;
            self.has_rejoined = false;
        }
        Ok(())
    }
}

impl<L: ReplicaLog> Partition<L> {
    /// Carries out a repair. The truncated segments are deleted at once, because the new ones may need their space.
    pub(crate) fn repair(&self, state: &mut PartitionState<L>, repair: Repair) -> Result<(), StorageError> {
        match repair {
            Repair::Wait => Ok(()),
            Repair::Accept => {
                tracing::warn!("{}: keeping the log, because the leader lacks the same records", self.name);
                state.loss = Loss::Tail;
                state.clear_loss_if_rejoined()
            }
            Repair::Truncate(truncation) => {
                self.keep_possible_last_copy(state, truncation)?;
                let doomed = self.truncate(state, truncation)?;
                tracing::warn!("{}: refetching the records from offset {}", self.name, self.log_end_offset());

                let remove = || doomed.remove().map_err(StorageError::of("remove files of", state.log.dir()));
                self.home.stall_detector.write_inside(self.log_dir(), remove)
            }
        }
    }

    /// Quarantines the records that are about to be truncated, unless a third replica is in the ISR. A leader
    /// that is alone in the ISR may have lost some of them too, which its response does not show.
    fn keep_possible_last_copy(
        &self,
        state: &mut PartitionState<L>,
        truncation: Truncation,
    ) -> Result<(), StorageError> {
        if state.isr.iter().any(|id| *id != state.leader && *id != self.home.node_id) {
            return Ok(());
        }

        let (Truncation::To(offset) | Truncation::FullyAndStartAt(offset)) = truncation;
        let keep = || state.log.quarantine_if_small(offset, &self.home.quarantined_bytes);
        self.home.stall_detector.write_inside(self.log_dir(), keep)
    }

    /// Whether the controller may elect this follower although it has lost records. This can happen if the
    /// leadership moved by some other means than the handover that this replica requested.
    pub(crate) fn is_electable_despite_loss(&self, registration: &PartitionRegistration) -> bool {
        let me = self.home.node_id;
        let is_electable = registration.may_elect(me)
            && registration.leader != me
            && registration.directory(me) != Some(directory::LOST);
        if !is_electable {
            return false;
        }

        self.enter()
            .is_ok_and(|state| state.role.is_follower() && state.loss.is_known() && !state.has_rejoined)
    }
}
