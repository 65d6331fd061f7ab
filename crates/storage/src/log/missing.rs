//! Remembers across restarts that the log has lost records which other replicas may still have.
//!
//! Once recovery has removed the damage, nothing in the log shows the loss, and the node may crash again before it has
//! contacted the other replicas. So the lost range is written to the [manifest](super::manifest) before the damage is
//! removed. It stays there until the replica becomes the leader or is back in sync.

use std::ops::Range;

use super::Log;
use super::flush::sync_files;
use super::manifest::Entries;
use crate::error::StorageError;
use crate::names::FileKind;

/// An empty range, which means that records are missing only beyond the current log end.
pub(super) const AFTER_THE_END: Range<i64> = Range { start: i64::MAX, end: 0 };

impl Entries {
    /// Extends the missing range so that it covers `lost`.
    pub(super) fn add_missing(&mut self, lost: &Range<i64>) {
        let known = self.missing.take().unwrap_or(AFTER_THE_END);
        self.missing = Some(known.start.min(lost.start)..known.end.max(lost.end));
    }

    /// Records that no records are missing between `offset` and the log end.
    pub(super) fn set_whole_from(&mut self, offset: i64) {
        if self.missing.as_ref().is_some_and(|missing| missing.start >= offset) {
            self.missing = Some(AFTER_THE_END);
        }
    }

    /// Trims the missing range to `log_start`, because the records below it are deleted anyway.
    pub(super) fn set_log_start(&mut self, log_start: i64) {
        if let Some(missing) = &mut self.missing {
            let rest = missing.start.max(log_start)..missing.end;
            *missing = if rest.is_empty() { AFTER_THE_END } else { rest };
        }
    }
}

impl Log {
    /// Remembers that records are missing after the log end, until [`Log::forget_missing`].
    pub fn remember_lost_tail(&mut self) -> Result<(), StorageError> {
        self.remember_missing(&AFTER_THE_END)
    }

    pub(super) fn remember_missing(&mut self, lost: &Range<i64>) -> Result<(), StorageError> {
        self.lacks_records = true;
        self.manifest().update(|entries| entries.add_missing(lost))
    }

    /// Whether records are missing inside the log, but only below `offset`.
    pub fn lacks_only_below(&self, offset: i64) -> bool {
        let missing = self.manifest.as_ref().and_then(|file| file.get(|entries| entries.missing.clone()));
        missing.is_some_and(|missing| !missing.is_empty() && missing.end <= offset)
    }

    /// Clears the loss, because the log has the records again or no replica has them.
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

    /// Updates the manifest after a truncation. No records are missing between `whole_from` and the log end.
    pub(super) fn record_truncation(&mut self, whole_from: i64) -> Result<(), StorageError> {
        if self.lacks_records {
            // Sync the truncation first, or a power loss could bring back a hole that the manifest has forgotten.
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
