//! Retention: deletes the expired segments, and those below the log start offset.
//!
//! A power loss can keep any of the unsynced changes of a directory. An older segment could then come back
//! without the later ones, or no segment could be left to tell the log end offset. So segments are deleted
//! one at a time, oldest first, each after a sync of the directory. The log start offset advances with each, so
//! a crash does not move it back. The syncs need no lock on the log:
//!
//! 1. [`Log::find_expired`] decides which segments go.
//! 2. [`ExpiredSegments::sync`] syncs the directory.
//! 3. [`Log::delete_expired`] renames the files of the oldest. While more are left, step 2 comes again.

use std::path::Path;
use std::sync::Arc;

use super::Log;
use super::api::{Kind, PendingDeletion};
use crate::durable;
use crate::error::StorageError;
use crate::names::FileKind;

/// A timestamp up to this far in the future is ordinary clock skew, and does not deserve a warning.
const CLOCK_SKEW_MS: i64 = 60_000;

/// The oldest segments of a log, which retention deletes.
#[derive(Debug)]
pub struct ExpiredSegments {
    dir: Arc<Path>,
    /// The log's truncation counter. After a truncation, the segments may be others.
    generation: u64,
    /// The base offset of the first segment that stays.
    end: i64,
    /// Whether the order of the deletions must survive a power loss.
    needs_sync: bool,
}

impl ExpiredSegments {
    /// Makes the earlier deletions and the following segment durable.
    pub fn sync(&self) -> Result<(), StorageError> {
        if self.needs_sync { durable::sync_dir(&self.dir) } else { Ok(()) }
    }
}

impl Log {
    /// All steps of retention in one call. The files are only renamed, and the caller removes them after
    /// `file.delete.delay.ms`.
    pub fn apply_retention(&mut self, now_ms: i64) -> Result<PendingDeletion, StorageError> {
        let mut pending_deletion = PendingDeletion::default();
        if let Some(expired) = self.find_expired(now_ms)? {
            expired.sync()?;
            while self.delete_expired(&expired, &mut pending_deletion)? {
                expired.sync()?;
            }
        }
        Ok(pending_deletion)
    }

    /// Finds the segments below the log start offset. If `cleanup.policy` contains `delete`, also finds those
    /// that exceed `retention.ms` or `retention.bytes` and lie below the high watermark. If that includes the
    /// active segment, a new one is rolled.
    pub fn find_expired(&mut self, now_ms: i64) -> Result<Option<ExpiredSegments>, StorageError> {
        let mut count = self.segment_index(self.log_start_offset);
        if self.config.cleanup_delete && !self.config.is_cleanup_suspended {
            count = count.max(self.count_expired_by_time(now_ms)?).max(self.count_expired_by_size()?);
        }
        if count == 0 {
            return Ok(None);
        }

        if count == self.segments.len() {
            self.roll_at(self.log_end_offset, now_ms)?;
        }
        Ok(Some(ExpiredSegments {
            dir: self.dir.clone(),
            generation: self.generation,
            end: self.segments[count].base_offset(),
            // The metadata log needs no order, because a snapshot replaces its deleted segments.
            needs_sync: self.kind == Kind::Replica && durable::is_persistent(&self.dir),
        }))
    }

    /// Renames the files of the oldest segment, or of all if they need no sync, and adds them to
    /// `pending_deletion`. Returns whether more are left. Does nothing if the log was truncated or replaced
    /// after [`Log::find_expired`].
    pub fn delete_expired(
        &mut self,
        expired: &ExpiredSegments,
        pending_deletion: &mut PendingDeletion,
    ) -> Result<bool, StorageError> {
        if expired.generation != self.generation || !Arc::ptr_eq(&expired.dir, &self.dir) {
            return Ok(false);
        }

        let left = self.segment_index(expired.end);
        let count = if expired.needs_sync { left.min(1) } else { left };
        let first = self.segments[count].base_offset();

        self.cancel_swap()?;
        self.dir_changes += 1;
        self.advance_log_start(first);
        for segment in self.segments.drain(..count).collect::<Vec<_>>() {
            self.delete_segment(&segment, pending_deletion)?;
        }

        self.truncate_epochs_to(first)?;
        self.trim_producers(pending_deletion)?;
        Ok(count < left)
    }

    /// The number of leading segments that are older than `retention.ms`. A negative limit disables it.
    fn count_expired_by_time(&mut self, now_ms: i64) -> Result<usize, StorageError> {
        let limit = self.config.retention_ms;
        if limit < 0 {
            return Ok(0);
        }

        self.deletable(|log, at| {
            let age = now_ms.saturating_sub(log.retention_time(at)?);
            let age = age.saturating_add(log.segment_older_by(at));
            log.warn_of_future_timestamp(at, age);
            Ok(age > limit)
        })
    }

    /// The number of leading segments without which the log is still at least as large as `retention.bytes`.
    fn count_expired_by_size(&mut self) -> Result<usize, StorageError> {
        let Ok(limit) = u64::try_from(self.config.retention_bytes) else { return Ok(0) };

        let mut size = self.size();
        self.deletable(|log, at| {
            let segment = log.segments[at].size();
            let fits = size.saturating_sub(segment) >= limit && size > limit;
            size -= segment;
            Ok(fits)
        })
    }

    /// Logs a warning, once, if the segment at index `at` has a timestamp in the future. Time-based retention
    /// stops at such a segment, so all later segments are retained too.
    fn warn_of_future_timestamp(&mut self, at: usize, age_ms: i64) {
        let is_blocked = age_ms < -CLOCK_SKEW_MS;
        if is_blocked && !self.is_retention_blocked {
            tracing::warn!(
                log = %self.segments[at].path(FileKind::Log).display(),
                ahead_ms = age_ms.unsigned_abs(),
                "a future timestamp blocks time-based retention of this segment and all later ones"
            );
        }
        self.is_retention_blocked = is_blocked;
    }

    /// Counts the leading segments that lie entirely below the high watermark and satisfy `should_delete`.
    fn deletable(
        &mut self,
        mut should_delete: impl FnMut(&mut Log, usize) -> Result<bool, StorageError>,
    ) -> Result<usize, StorageError> {
        for at in 0..self.segments.len() {
            let end = self.segment_end_offset(at);
            let empty_active = at + 1 == self.segments.len() && self.segments[at].size() == 0;
            if end > self.high_watermark || empty_active || !should_delete(self, at)? {
                return Ok(at);
            }
        }
        Ok(self.segments.len())
    }

    /// The timestamp from which retention measures the age of the segment at index `at`. If that segment's
    /// file was deleted externally, the timestamp of the following segment is used, so that both expire
    /// together.
    fn retention_time(&self, mut at: usize) -> Result<i64, StorageError> {
        loop {
            match self.segment_time(at) {
                Err(error) if error.missing_segment().is_some() && at + 1 < self.segments.len() => at += 1,
                time => return time,
            }
        }
    }

    /// The largest timestamp in a segment, or the modification time of its file if it has no timestamps.
    fn segment_time(&self, at: usize) -> Result<i64, StorageError> {
        let segment = &self.segments[at];
        let largest = segment.largest().map_err(|e| segment.as_storage_error(e))?;
        if largest.timestamp >= 0 {
            return Ok(largest.timestamp);
        }

        let path = segment.path(FileKind::Log);
        let modified =
            std::fs::metadata(&path).and_then(|m| m.modified()).map_err(StorageError::of("stat", path))?;
        let since = modified.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Ok(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }
}
