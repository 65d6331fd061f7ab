//! Finds indexes of aborted transactions that are missing or cut, and builds them again.
//!
//! In Kafka only a segment with aborted transactions has such an index, and nothing says how long it is. So a lost one looks
//! like none, and aborted records would count as committed. Three rules show the loss without a read of the records:
//!
//! - In a log that has had transactions, each segment has an index. It may be empty.
//! - The producer snapshots show that a log has had transactions, even after their producers have expired.
//! - An index is not newer than its segment: a roll and a close give it the time of the `.log` file.
//!
//! A log of Apache Kafka does not keep these rules. If it has transactions, its headers are read once.

use std::fs::{self, File};
use std::io;

use super::Log;
use super::inventory::TxnIndexes;
use crate::durable;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::segment::Segment;

impl Log {
    /// Finds the producers when the log is opened. The files about them are trusted up to `trusted_to`.
    pub(super) fn open_producers(
        &mut self,
        trusted_to: i64,
        found: &TxnIndexes,
        now_ms: i64,
    ) -> Result<(), StorageError> {
        let trusted = |base_offset: Option<i64>| base_offset.filter(|from| *from < trusted_to);
        let (doubtful, absent) = (trusted(found.first_doubtful), trusted(found.first_absent));
        let is_restored = doubtful.is_none();
        if is_restored {
            self.restore_producers(trusted_to, now_ms)?;
        }
        let absent = absent.filter(|_| !is_restored || self.producers.has_had_transactions());
        if let Some(from) = doubtful.into_iter().chain(absent).min() {
            self.rebuild_txn_indexes(from, trusted_to, now_ms)?;
            // The newest snapshot knows more than the batches: the producers whose records are deleted.
            self.restore_producers(trusted_to, now_ms)?;
            self.complete_txn_indexes()?;
        } else if self.producers.has_had_transactions() {
            self.producers.completed_to = trusted_to.min(found.first_absent.unwrap_or(i64::MAX));
        }
        self.remove_stray_snapshots()
    }

    /// Builds the indexes from the segment at `from` on. Those below `trusted_to` should have been whole.
    fn rebuild_txn_indexes(&mut self, from: i64, trusted_to: i64, now_ms: i64) -> Result<(), StorageError> {
        let size = |segment: &Segment| fs::metadata(segment.path(FileKind::TxnIndex)).map_or(0, |m| m.len());
        let first = self.segment_index(from);
        let sizes: Vec<u64> = self.segments[first..].iter().map(size).collect();
        self.restore_producers(from, now_ms)?;
        let mut has_written = false;
        for (segment, before) in self.segments[first..].iter().zip(sizes) {
            let (path, after) = (segment.path(FileKind::TxnIndex), size(segment));
            if after > before && segment.base_offset() < trusted_to {
                tracing::warn!(index = %path.display(), "the index of aborted transactions was missing or cut, and is rebuilt");
            }
            if after > 0 {
                // No later flush comes to these segments.
                File::open(&path)
                    .and_then(|file| durable::sync_all(&file, &path))
                    .map_err(StorageError::of("sync", &path))?;
                has_written = true;
            }
        }
        if has_written {
            durable::sync_dir(&self.dir)?;
        }
        // A missing offset index is a sign for this work, so it goes last.
        self.segments[first..].iter_mut().try_for_each(Segment::write_missing_indexes)?;
        let active = self.segments.len() - 1;
        self.segments[..active].iter_mut().try_for_each(Segment::release)
    }

    /// Gives each segment an index that is not newer than the segment, if the log has had transactions.
    pub(super) fn complete_txn_indexes(&mut self) -> Result<(), StorageError> {
        if self.producers.has_had_transactions() {
            self.segments[self.segment_index(self.producers.completed_to)..].iter().try_for_each(complete)?;
            self.producers.completed_to = self.active().base_offset();
        }
        Ok(())
    }

    /// Does the same for a segment that compaction has written. After an error the next start reads its headers.
    pub(super) fn complete_txn_index(&self, base_offset: i64) {
        if self.producers.has_had_transactions()
            && let Err(error) = complete(&self.segments[self.segment_index(base_offset)])
        {
            tracing::warn!("{error}");
        }
    }
}

fn complete(segment: &Segment) -> Result<(), StorageError> {
    let complete = || -> io::Result<()> {
        let written = fs::metadata(segment.path(FileKind::Log))?.modified()?;
        let index = File::options().append(true).create(true).open(segment.path(FileKind::TxnIndex))?;
        match index.set_modified(written) {
            // Only the owner of a file may set its time. Each start then reads the headers of this segment.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            done => done,
        }
    };
    if segment.size() == 0 { Ok(()) } else { complete().map_err(segment.failed("touch", FileKind::TxnIndex)) }
}
