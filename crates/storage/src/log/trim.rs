//! Rolls segments, truncates the log, and advances the log start offset.

use super::Log;
use super::api::PendingDeletion;
use super::recent::Recent;
use crate::durable;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::segment::Segment;

impl Log {
    /// Rolls a new segment at the log end, unless the active one is empty. Returns the base offset of the
    /// active segment.
    pub fn roll(&mut self, now_ms: i64) -> Result<i64, StorageError> {
        self.roll_at(self.log_end_offset, now_ms)?;
        Ok(self.active().base_offset())
    }

    /// Rolls a new segment at `base_offset`, which must be at or above the log end offset.
    pub(super) fn roll_at(&mut self, base_offset: i64, now_ms: i64) -> Result<(), StorageError> {
        let active = self.active_mut();
        if active.base_offset() == base_offset && active.size() == 0 {
            return Ok(());
        }

        active.seal()?;
        self.snapshot_producers(base_offset)?;

        // Record any offset gap before the new segment in the manifest. A follower creates such a gap when
        // the leader's log has one.
        self.record_roll(&(self.log_end_offset..base_offset))?;
        self.begin_segment(base_offset, now_ms)
    }

    /// Creates a new segment and makes it the active one.
    fn begin_segment(&mut self, base_offset: i64, now_ms: i64) -> Result<(), StorageError> {
        // Create the new segment first, so that the log is unchanged if this fails.
        let segment = Segment::create(&self.dir, base_offset, &self.config, now_ms)?;
        if self.active().size() == 0 {
            // The active segment is empty, but its base offset does not match the next batch. Replace it with
            // the new segment.
            let empty = std::mem::replace(self.active_mut(), segment);
            for path in empty.mark_deleted()? {
                super::inventory::remove(&path)?;
            }
        } else {
            self.segments.push(segment);
        }

        // If the new segment is now the first segment, the log has no records below it. Raise the log start
        // offset, log end offset and high watermark to its base offset, which is what reopening the log would
        // do.
        let first = self.segments[0].base_offset();
        self.log_start_offset = self.log_start_offset.max(first);
        self.log_end_offset = self.log_end_offset.max(first);
        self.high_watermark = self.high_watermark.max(first);

        self.dir_changes += 1;
        self.opened_sealed.store(true, std::sync::atomic::Ordering::Relaxed);

        // If this is the only segment, drop the leader epochs that start below it. Otherwise, the next
        // startup would conclude from those epochs that segments are missing, and log a warning.
        if self.segments.len() == 1 { self.truncate_epochs_to(first) } else { Ok(()) }
    }

    /// Removes all records at or above `offset`, for a follower whose log has diverged from the leader's. A
    /// batch that contains `offset` is removed entirely. Returns the files of the removed segments.
    pub fn truncate_to(&mut self, offset: i64) -> Result<PendingDeletion, StorageError> {
        if offset >= self.log_end_offset {
            // There are no records to remove, but drop any leader epoch that starts at the log end, as
            // Kafka's `UnifiedLog.truncateTo` does. Such an epoch is left if this replica was the leader but
            // wrote nothing, and the new leader's log may not have it.
            self.truncate_epochs_from(self.log_end_offset)?;
            return Ok(PendingDeletion::default());
        }

        if offset <= self.segments[0].base_offset() {
            return self.truncate_fully_and_start_at(offset);
        }
        self.truncate_suffix(offset).map_err(StorageError::lasting)
    }

    fn truncate_suffix(&mut self, offset: i64) -> Result<PendingDeletion, StorageError> {
        self.generation += 1;
        self.recent = Recent::default();
        self.cancel_swap()?;

        // Delete the segments that lie entirely at or above the offset, newest first.
        let mut pending_deletion = PendingDeletion::default();
        while self.active().base_offset() >= offset && self.segments.len() > 1 {
            if let Some(segment) = self.segments.pop() {
                self.delete_segment(&segment, &mut pending_deletion)?;
            }
        }
        if !pending_deletion.paths.is_empty() {
            // Without this sync, a power loss could bring back a deleted segment and leave a gap in the log.
            durable::sync_dir(&self.dir)?;
        }

        // Truncate the remaining active segment.
        let end = self.active_mut().truncate_to(offset)?;
        self.record_truncation(end)?;
        if let Some(next_offset) = self.active_mut().next_offset()?.filter(|next_offset| *next_offset < end) {
            // The new log end offset lies in an offset gap, so a restart could not derive it from the last
            // batch. Start a new segment at that offset, whose file name preserves it.
            self.record_roll(&(next_offset..end))?;
            self.begin_segment(end, 0)?;
        }

        // Move all offsets, epochs and producer state back to the new end.
        self.dir_changes += 1;
        self.log_end_offset = end;
        self.log_start_offset = self.log_start_offset.min(end);
        self.high_watermark = self.high_watermark.clamp(self.log_start_offset, end);
        self.forget_syncs_from(end);
        self.clean_offset = self.clean_offset.min(end);
        self.debug_check();

        self.truncate_epochs_from(end)?;
        self.truncate_producers()?;
        Ok(pending_deletion)
    }

    /// Empties the log. It then starts and ends at `offset`.
    pub fn truncate_fully_and_start_at(&mut self, offset: i64) -> Result<PendingDeletion, StorageError> {
        self.restart_at(offset.max(0)).map_err(StorageError::lasting)
    }

    fn restart_at(&mut self, offset: i64) -> Result<PendingDeletion, StorageError> {
        self.generation += 1;
        self.recent = Recent::default();
        self.cancel_swap()?;

        // The log must have a segment even after an error, because a flush may already be queued.
        let placeholder = Segment::existing(&self.dir, offset, 0, &self.config, 0);
        let old_segments = std::mem::replace(&mut self.segments, vec![placeholder]);

        // Delete the newest segment first, so that a crash leaves a prefix of the log. Deleting the oldest
        // first would advance the log start offset.
        let mut pending_deletion = PendingDeletion::default();
        for segment in old_segments.into_iter().rev() {
            self.delete_segment(&segment, &mut pending_deletion)?;
        }
        if pending_deletion.log_bytes > 0 {
            // Without this sync, a power loss could bring back old segments beside the new one.
            durable::sync_dir(&self.dir)?;
        }

        // The creation time does not matter, because an empty segment is never rolled by age.
        self.segments[0] = Segment::create(&self.dir, offset, &self.config, 0)?;
        self.dir_changes += 1;

        self.log_start_offset = offset;
        self.log_end_offset = offset;
        self.high_watermark = offset;
        self.forget_syncs_from(offset);
        self.clean_offset = 0;

        self.record_truncation(0)?;
        self.clear_epochs()?;
        self.clear_producers(&mut pending_deletion)?;
        Ok(pending_deletion)
    }

    /// Advances the log start offset, but not beyond the high watermark, and returns whether it changed. This
    /// is used for DeleteRecords, for following the leader's log start offset, and after Raft snapshots. The
    /// next [`Log::apply_retention`] deletes the segments below the new log start offset.
    ///
    /// Nothing is written here, so after a crash the log start offset falls back to the value in
    /// `log-start-offset-checkpoint`. Leader epochs are kept as long as their records are on disk, so that
    /// other replicas can still find the offset where their logs diverge.
    pub fn advance_log_start(&mut self, offset: i64) -> bool {
        let offset = offset.min(self.high_watermark);
        let is_higher = offset > self.log_start_offset;
        if is_higher {
            self.log_start_offset = offset;
            self.debug_check();
        }
        is_higher
    }

    pub(super) fn delete_segment(
        &mut self,
        segment: &Segment,
        pending_deletion: &mut PendingDeletion,
    ) -> Result<(), StorageError> {
        let paths = segment.mark_deleted()?;
        tracing::info!(log = %segment.path(FileKind::Log).display(), bytes = segment.size(), "deleting a segment");
        pending_deletion.log_bytes += segment.size();
        pending_deletion.paths.extend(paths);
        self.forget_txn_index(segment.base_offset());
        Ok(())
    }
}
