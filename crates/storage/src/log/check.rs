//! Verifies whole segments, piece by piece and without the log's lock.
//!
//! The reads bypass the page cache. They test what the disk really holds, and evict nothing that clients need.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

use super::Log;
use super::api::Kind;
use crate::error::StorageError;
use crate::leader_epochs::LeaderEpochs;
use crate::names::FileKind;
use crate::scan::{Bounds, Expected, verify};
use crate::segment_file::SegmentFile;

/// The epochs of the metadata log are not synced, so they prove nothing.
static NO_EPOCHS: LeaderEpochs = LeaderEpochs::new();

/// The check of one segment, as it was when the check began.
#[derive(Debug)]
pub struct SegmentCheck {
    file: SegmentFile,
    size: u64,
    bounds: Bounds,
    epochs: LeaderEpochs,
    dir: Arc<Path>,
    generation: u64,
    position: u64,
    next_offset: i64,
}

/// The result of checking one piece.
#[derive(Debug, PartialEq, Eq)]
pub struct Progress {
    /// How many bytes the check has passed.
    pub bytes: u64,
    /// The damaged offsets. They count only if [`Log::is_unchanged_for`] is true afterwards.
    pub damage: Option<Range<i64>>,
}

impl Log {
    pub(super) fn expected(&self, at: usize) -> Expected<'_> {
        let segment = &self.segments[at];
        Expected {
            size: segment.size(),
            bounds: Bounds { base_offset: segment.base_offset(), limit: self.segment_end_offset(at) },
            epochs: if self.kind == Kind::Replica { &self.epochs.known } else { &NO_EPOCHS },
        }
    }

    /// Begins to check the segment that contains `offset`, or the first one if the log starts later.
    pub fn begin_check(&self, offset: i64) -> Result<SegmentCheck, StorageError> {
        let at = self.segment_index(offset.max(self.log_start_offset));
        let Expected { size, bounds, epochs } = self.expected(at);

        let segment = &self.segments[at];
        let file = SegmentFile::open_uncached(&segment.path(FileKind::Log), bounds.base_offset);
        Ok(SegmentCheck {
            file: file.map_err(segment.failed("open", FileKind::Log))?,
            size,
            bounds,
            epochs: epochs.clone(),
            dir: self.dir.clone(),
            generation: self.generation,
            position: 0,
            next_offset: bounds.base_offset,
        })
    }

    /// Corrects the damage that is left after a full validation, which can only be leader epochs.
    pub(super) fn correct_all_epochs(&self) -> Result<(), StorageError> {
        for segment in &self.segments {
            let mut check = self.begin_check(segment.base_offset())?;
            while !check.is_done() {
                check.step(segment.size())?.damage.map_or(Ok(()), |offsets| self.correct_epochs(&offsets))?;
            }
        }
        Ok(())
    }

    /// Whether the check was begun on this log, and the log has not been truncated since.
    pub fn is_unchanged_for(&self, check: &SegmentCheck) -> bool {
        self.generation == check.generation && Arc::ptr_eq(&self.dir, &check.dir)
    }
}

impl SegmentCheck {
    /// The offsets of the segment.
    pub fn offsets(&self) -> Range<i64> {
        self.bounds.base_offset..self.bounds.limit
    }

    /// Whether the whole segment has been checked.
    pub fn is_done(&self) -> bool {
        self.position >= self.size
    }

    /// Checks about `max_bytes` more, and goes on after any damage.
    pub fn step(&mut self, max_bytes: u64) -> Result<Progress, StorageError> {
        let start = self.position;
        let damage = match self.verify(max_bytes) {
            // The disk has lost a sector. The rest of the directory may be fine.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => {
                self.position = self.size;
                Some(self.next_offset..self.bounds.limit)
            }
            result => result.map_err(StorageError::of(
                "read",
                self.dir.join(FileKind::Log.name(self.bounds.base_offset)),
            ))?,
        };
        Ok(Progress { bytes: self.position - start, damage })
    }

    fn verify(&mut self, max_bytes: u64) -> io::Result<Option<Range<i64>>> {
        let expected = Expected { size: self.size, bounds: self.bounds, epochs: &self.epochs };
        let bytes = self.position..self.size.min(self.position + max_bytes);
        let verdict = verify(&self.file, bytes, self.next_offset, expected)?;
        if verdict.conflict.is_none() {
            (self.position, self.next_offset) = (verdict.end, verdict.next_offset);
            return Ok(None);
        }

        let (offsets, next_position) = verdict.damage(&self.file, expected)?;
        (self.position, self.next_offset) = (next_position, offsets.end);
        Ok(Some(offsets))
    }
}
