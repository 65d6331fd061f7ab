//! Remembers across restarts that the log has lost records which other replicas may still have.
//!
//! Once recovery has removed damaged data, the segments show no sign that records were lost. The node may
//! crash again before it has contacted the other replicas. So the lost offset range is written to the
//! [manifest](super::manifest) before the damaged data is removed. The range stays there until the replica
//! becomes the leader or is back in sync.

use std::ops::Range;

use super::Log;
use super::flush::sync_files;
use super::manifest::Entries;
use crate::error::StorageError;
use crate::names::FileKind;

/// A special value for the manifest's range of missing offsets. It says that the log may have lost records
/// after its current end, but none before.
///
/// Its start is the highest offset and its end is the lowest. So merging it with a real range, by taking the
/// lower start and the higher end, leaves the real range unchanged.
pub(super) const AFTER_THE_END: Range<i64> = Range { start: i64::MAX, end: 0 };

impl Entries {
    /// Records that the offsets in `lost` were lost. The manifest holds a single range of missing offsets,
    /// which is widened to cover them.
    pub(super) fn add_missing(&mut self, lost: &Range<i64>) {
        let known = self.missing.take().unwrap_or(AFTER_THE_END);
        self.missing = Some(known.start.min(lost.start)..known.end.max(lost.end));
    }

    /// Records that no records are missing between `offset` and the log end. If the recorded range of missing
    /// offsets starts at or above `offset`, it is replaced by [`AFTER_THE_END`].
    pub(super) fn set_whole_from(&mut self, offset: i64) {
        if self.missing.as_ref().is_some_and(|missing| missing.start >= offset) {
            self.missing = Some(AFTER_THE_END);
        }
    }

    /// Removes the offsets below `log_start` from the missing range, because those records have been deleted
    /// anyway.
    pub(super) fn set_log_start(&mut self, log_start: i64) {
        if let Some(missing) = &mut self.missing {
            let rest = missing.start.max(log_start)..missing.end;
            *missing = if rest.is_empty() { AFTER_THE_END } else { rest };
        }
    }
}

impl Log {
    /// Records in the manifest that the log has lost records after its current end. Every startup reports
    /// this until [`Log::forget_missing`] is called.
    pub fn remember_lost_tail(&mut self) -> Result<(), StorageError> {
        self.remember_missing(&AFTER_THE_END)
    }

    pub(super) fn remember_missing(&mut self, lost: &Range<i64>) -> Result<(), StorageError> {
        self.lacks_records = true;
        self.manifest().update(|entries| entries.add_missing(lost))
    }

    /// Whether records were lost from the middle of the log, and all the lost offsets are below `offset`.
    pub fn lacks_only_below(&self, offset: i64) -> bool {
        let missing = self.manifest.as_ref().and_then(|file| file.get(|entries| entries.missing.clone()));
        missing.is_some_and(|missing| !missing.is_empty() && missing.end <= offset)
    }

    /// Removes the missing range from the manifest, so that the log counts as complete again. Call this once
    /// the records have been fetched again, or when no replica has them. Corrupted leader epochs in that
    /// range are repaired first.
    pub fn forget_missing(&mut self) -> Result<(), StorageError> {
        if self.lacks_records {
            if let Some(missing) = self.manifest().get(|entries| entries.missing.clone()) {
                self.correct_epochs(&missing)?;
            }
            self.manifest().update(|entries| entries.missing = None)?;
            self.lacks_records = false;
        }
        Ok(())
    }

    /// Updates the manifest after a truncation. The caller guarantees that no records are missing between the
    /// offset `whole_from` and the log end.
    pub(super) fn record_truncation(&mut self, whole_from: i64) -> Result<(), StorageError> {
        if self.lacks_records {
            // Sync the truncated file before updating the manifest. If the truncation cut off a range of lost
            // records, the update forgets that range. A power loss could otherwise undo the truncation, and
            // bring back a gap that the manifest does not list.
            sync_files(&[self.active().path(FileKind::Log)])?;
        }

        let active_base = self.active().base_offset();
        self.listed_to = self.listed_to.min(active_base);

        let Some(manifest) = &self.manifest else { return Ok(()) };
        manifest.update_if_written(|entries| {
            entries.forget_after(active_base);
            entries.set_whole_from(whole_from);
        })
    }
}
