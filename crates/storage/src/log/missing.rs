//! Remembers across restarts that the log lacks records which other replicas may have.
//!
//! Recovery removes damage from the log. After that, nothing in the log shows the loss, and the node can die again before it
//! has asked the other replicas. So the [manifest](super::manifest) gets the range of the lost offsets before the damage is
//! removed, and keeps it until the replica leads or is in sync.

use std::ops::Range;

use super::Log;
use super::flush::sync_files;
use super::manifest::Entries;
use crate::error::StorageError;
use crate::names::FileKind;

/// The range if records are missing only after the log end, wherever that is by now.
pub(super) const AFTER_THE_END: Range<i64> = Range { start: i64::MAX, end: 0 };

impl Entries {
    /// Extends the missing range so that it covers `lost`.
    pub(super) fn add_missing(&mut self, lost: &Range<i64>) {
        let known = self.missing.take().unwrap_or(AFTER_THE_END);
        self.missing = Some(known.start.min(lost.start)..known.end.max(lost.end));
    }

    /// Notes that the log has no hole from `offset` on.
    pub(super) fn set_whole_from(&mut self, offset: i64) {
        if self.missing.as_ref().is_some_and(|missing| missing.start >= offset) {
            self.missing = Some(AFTER_THE_END);
        }
    }

    /// Notes that the records below `log_start` are deleted, and so cannot be missing.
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

    /// Settles the loss: the log has the records again, or no replica has them.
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

    /// Updates the manifest after the log has become shorter. It has no hole from `whole_from` on.
    pub(super) fn record_truncation(&mut self, whole_from: i64) -> Result<(), StorageError> {
        if self.lacks_records {
            // Otherwise a power loss could bring back a hole that the manifest has forgotten.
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
