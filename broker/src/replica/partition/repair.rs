//! A follower whose log has a hole, or may lack a tombstone or a transaction marker, fetches its records again.
//!
//! Invariants:
//! - The log does not change before the leader has responded. Until then the follower reports the start of the hole as its
//!   log end, so that nobody takes its log for complete.
//! - The old records are deleted only when the new ones are synced. They come back if the leader changes before that.
//! - They never come back in place of records that the replica may have acknowledged as a member of the ISR.
//! - A replica that is elected before its repair leads with the records after its hole.
//!
//! A compacted log is always replaced as a whole: what the leader has removed may delete or abort any earlier record. For the
//! same reason, it is replaced if the leader has compacted records that this replica did not have at its start. A replica
//! cannot tell whether it was only away, or was restored from a backup.

use metadata::directory;
use metadata::partition::PartitionRegistration;
use storage::{DoomedFiles, StorageError};

use super::{Partition, PartitionState};
use crate::replica::log::{Loss, ReplicaLog};

/// The state of a replica before its old records were set aside.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replaced {
    loss: Loss,
    high_watermark: i64,
    /// The log end that the leader has heard.
    fetch_offset: i64,
    log_end: i64,
    /// The first offset of the leader's epoch.
    epoch_start: i64,
    /// From the last response with records.
    leader_high_watermark: Option<i64>,
    /// The leader has a hole too.
    has_skipped: bool,
}

impl<L: ReplicaLog> PartitionState<L> {
    /// The first offset that is missing or doubtful, if the log has records after it.
    pub(crate) fn hole(&self) -> Option<i64> {
        let (Loss::From(from) | Loss::Suspected(from)) = self.loss else { return None };
        Some(from)
            .filter(|from| *from < self.log.log_end_offset() && !planted::is(planted::Bug::TailAfterDamage))
    }

    /// Whether records of the log will be replaced, or are being replaced.
    pub(crate) fn is_under_repair(&self) -> bool {
        self.hole().is_some() || self.replaced.is_some()
    }

    /// Whether the new records reach as far as the old ones, or must stay because the leader may count on them. The leader adds
    /// a replica to the ISR once it has reached the high watermark and the start of the epoch. The replica learns of that later.
    pub(crate) fn is_replacement_complete(&self) -> bool {
        let Some(old) = self.replaced.as_deref() else { return false };
        let log_end = self.log.log_end_offset();
        let may_join = old.leader_high_watermark.is_some_and(|at| log_end >= at.max(old.epoch_start));
        log_end >= if self.has_rejoined || may_join { old.fetch_offset } else { old.log_end }
    }

    /// Looks at `records` of the leader before they are appended.
    pub(super) fn note_refetched(&mut self, records: &[u8], leader_high_watermark: i64) {
        let Some(old) = &mut self.replaced else { return };
        old.leader_high_watermark = Some(leader_high_watermark);
        if !self.settings.log.cleanup_compact {
            old.has_skipped |= !has_every_offset(records, self.log.log_end_offset());
        }
    }

    /// Whether the leader may have removed a tombstone or a marker from these `records` that this log needs.
    pub(crate) fn has_missed_compaction(&self, records: &[u8]) -> bool {
        self.may_be_outdated
            && self.settings.log.cleanup_compact
            && self.log.log_start_offset() < self.log.log_end_offset()
            && !has_every_offset(records, self.log.log_end_offset())
    }

    /// The leader's log starts at `offset`, so a hole below it needs no repair. Returns whether that is all that was wrong.
    pub(crate) fn accept_hole_below(&mut self, offset: i64) -> bool {
        let is_accepted = !self.has_rejoined && self.log.lacks_only_below(offset);
        if is_accepted {
            self.loss = Loss::Outstanding;
        }
        is_accepted
    }

    /// A follower gets what is missing after its log end like any other records.
    pub(super) fn await_lost_end(&mut self) {
        if matches!(self.loss, Loss::From(_) | Loss::Suspected(_)) && self.hole().is_none() {
            self.loss = Loss::Outstanding;
        }
    }

    /// Syncs the new records, and returns the old ones for removal.
    pub(crate) fn finish_replacement(&mut self) -> Result<DoomedFiles, StorageError> {
        let log_end = self.log.log_end_offset();
        let is_all_replaced =
            self.replaced.as_ref().is_some_and(|old| log_end >= old.log_end && !old.has_skipped);
        let doomed = self.log.finish_replacement(is_all_replaced)?;
        self.replaced = None;
        self.settle_loss()?;
        Ok(doomed)
    }

    /// Nothing is missing once the leader has taken this replica into the ISR, and its log is repaired.
    pub(super) fn settle_loss(&mut self) -> Result<(), StorageError> {
        if self.has_rejoined && !self.is_under_repair() {
            self.log.forget_missing()?;
            self.loss = Loss::None;
            self.has_rejoined = false;
        }
        Ok(())
    }
}

/// Whether the batches have a record at each offset from `next_offset` on.
fn has_every_offset(records: &[u8], mut next_offset: i64) -> bool {
    let mut headers = protocol::batch::batches(records).flatten().flat_map(|batch| batch.exact_header());
    headers.all(|header| {
        next_offset = next_offset.saturating_add(header.records_count.into());
        next_offset >= header.next_offset()
    })
}

impl<L: ReplicaLog> Partition<L> {
    /// Sets aside the records that must be fetched again. The leader has just responded.
    pub(super) fn begin_replacement(
        &self,
        state: &mut PartitionState<L>,
        epoch_start: i64,
    ) -> Result<DoomedFiles, StorageError> {
        let log_end = state.log.log_end_offset();
        let fetch_offset = state.hole().unwrap_or(log_end);
        let is_whole = state.settings.log.cleanup_compact;
        let from = if is_whole { fetch_offset.min(state.log.log_start_offset()) } else { fetch_offset };
        tracing::warn!("{}: refetching the records from offset {from}", self.name);
        let old = Replaced {
            loss: state.loss,
            high_watermark: self.high_watermark(),
            fetch_offset,
            log_end,
            epoch_start,
            leader_high_watermark: None,
            has_skipped: false,
        };
        let doomed = state.log.begin_replacement(from)?;
        state.replaced = Some(Box::new(old));
        state.replacements += 1;
        state.loss = Loss::Outstanding;
        state.may_be_outdated = false;
        Ok(doomed)
    }

    /// Ends a replacement now: with the new records if they are complete, and otherwise with the old ones.
    pub(crate) fn end_replacement(&self, state: &mut PartitionState<L>) -> Result<(), StorageError> {
        let Some(old) = state.replaced.as_deref().copied() else { return Ok(()) };
        if state.is_replacement_complete() {
            return state
                .finish_replacement()?
                .remove()
                .map_err(StorageError::of("remove files of", state.log.dir()));
        }
        state.log.cancel_replacement()?;
        state.replaced = None;
        state.truncations += 1;
        state.loss = old.loss;
        state.may_be_outdated = true;
        self.publish_offsets(state, old.high_watermark);
        Ok(())
    }

    /// Whether the controller may elect this replica, although the leader has records that this replica
    /// lacks. This can happen if the leadership changed in a different way than this replica had requested.
    pub(crate) fn is_trusted_too_much(&self, registration: &PartitionRegistration) -> bool {
        let me = self.home.node_id;
        let lacks_records = |state: &PartitionState<L>| {
            state.loss == Loss::Outstanding || state.role.is_follower() && state.hole().is_some()
        };
        registration.may_elect(me)
            && registration.leader != me
            && registration.directory(me) != Some(directory::LOST)
            && self.enter().is_ok_and(|state| lacks_records(&state) && !state.has_rejoined)
    }
}
