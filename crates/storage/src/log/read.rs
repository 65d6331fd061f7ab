//! Reads from a log, by translating offsets to file positions.

use std::sync::atomic::Ordering;

use super::Log;
use super::api::{LogSlice, OffsetPosition};
use crate::cold::ColdPart;
use crate::error::{ReadError, StorageError};
use crate::names::FileKind;
use crate::scan::verify;
use crate::segment::{Found, Scrutiny, Segment};

impl Log {
    /// Returns up to `max_bytes` from one segment, starting with the batch that contains `offset`. Only
    /// offsets below `upper_bound` are returned. The caller passes the high watermark, the last stable offset
    /// or the log end offset for it.
    ///
    /// If the first batch is larger than `max_bytes`, it is returned in full when `min_one_batch` is set.
    /// Otherwise, the slice is empty, since a partial first batch is of no use to the reader. The slice is
    /// also empty if `offset` lies between `upper_bound` and the log end offset.
    ///
    /// All whole batches in the slice have been verified. The slice ends before a damaged batch, and a read of
    /// that batch fails.
    pub fn read(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        min_one_batch: bool,
    ) -> Result<LogSlice, ReadError> {
        let (slice, first_offset) =
            self.slice(offset, max_bytes, upper_bound, min_one_batch, Scrutiny::Full)?;
        if slice.len == 0 { Ok(slice) } else { self.verified(slice, first_offset) }
    }

    /// Like [`Log::read`], but does not read the [recent](super::recent) batches of the active segment.
    pub fn read_at_time(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        min_one_batch: bool,
        now_ms: i64,
    ) -> Result<LogSlice, ReadError> {
        let has_records = offset < upper_bound.min(self.log_end_offset);
        if !has_records || offset < self.active().base_offset() {
            return self.read(offset, max_bytes, upper_bound, min_one_batch);
        }

        // Reading from the disk can also load later batches, through the kernel's read-ahead.
        let is_cached = |slice: &LogSlice| {
            ColdPart::of_records(&slice.segment, slice.position..slice.position + slice.len as u64).is_none()
        };
        let recent = self.recent.is_recent(offset, now_ms);
        match recent.then(|| self.slice(offset, max_bytes, upper_bound, min_one_batch, Scrutiny::None)) {
            Some(Ok((slice, _))) if is_cached(&slice) => {
                if !self.recent.may_be_reloaded(offset) {
                    return Ok(slice);
                }
            }
            _ => self.recent.reloading(self.log_end_offset),
        }
        self.read(offset, max_bytes, upper_bound, min_one_batch)
    }

    /// Shortens a slice to its intact batches. `first_offset` is the base offset that its first batch must have.
    fn verified(&self, slice: LogSlice, first_offset: i64) -> Result<LogSlice, ReadError> {
        let at = self.segment_index(slice.segment.base_offset());
        let (file, expected) = (&*slice.segment, self.expected(at));
        let failed = || self.segments[at].failed("read", FileKind::Log);

        let bytes = slice.position..slice.position + slice.len as u64;
        let verdict = verify(file, bytes, first_offset, expected).map_err(failed())?;
        match (verdict.conflict, verdict.end - slice.position) {
            (None, _) => Ok(slice),
            (Some(_), 0) => Err(ReadError::Damaged(verdict.damage(file, expected).map_err(failed())?.0)),
            (Some(_), len) => Ok(LogSlice { len: len as usize, ..slice }),
        }
    }

    /// Locates the bytes for [`Log::read`]. Also returns the base offset of their first batch.
    fn slice(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        min_one_batch: bool,
        scrutiny: Scrutiny,
    ) -> Result<(LogSlice, i64), ReadError> {
        let find = |at, offset| self.opened(at).find(offset, self.segment_end_offset(at), scrutiny);
        self.check_range(offset)?;
        let bound = upper_bound.min(self.log_end_offset);
        if offset >= bound {
            return self.empty_slice(offset);
        }

        // Find the first batch that ends at or after `offset`.
        let mut at = self.segment_index(offset);
        let found = loop {
            match find(at, offset)? {
                Some(found) => break found,
                // Compaction has removed the rest of this segment, so continue with the next segment.
                None if at + 1 < self.segments.len() => at += 1,
                None => return self.empty_slice(offset),
            }
        };
        let segment = &self.segments[at];
        if found.base_offset >= bound {
            return self.empty_slice(offset);
        }

        // Return nothing if even the first batch is too large, unless the caller insists on one batch.
        let first_bytes = (found.end - found.position) as usize;
        if max_bytes < first_bytes && !min_one_batch {
            return self.empty_slice(offset);
        }
        let limit = max_bytes.max(first_bytes);

        // Stop at the end of the segment, or at the bound if that lies within it.
        let end_of_segment = self.segment_end_offset(at);
        let mut end = segment.size();
        let mut upper_offset = end_of_segment;
        if bound < end_of_segment {
            if let Some(bound_at) = find(at, bound)? {
                end = bound_at.position;
            }
            upper_offset = bound;
        }

        let available = end.saturating_sub(found.position);
        let len = if available <= limit as u64 {
            available as usize
        } else {
            // `max_bytes` ends the slice early, so lower `upper_offset` to match. The offset index is sparse,
            // so the new bound may still be higher than necessary.
            if let Some(bound) = segment.offset_bound(found.position + limit as u64) {
                upper_offset = upper_offset.min(bound);
            }
            limit
        };
        Ok((
            LogSlice { segment: segment.file()?, position: found.position, len, upper_offset },
            found.base_offset,
        ))
    }

    fn empty_slice(&self, offset: i64) -> Result<(LogSlice, i64), ReadError> {
        let active = self.active();
        Ok((
            LogSlice { segment: active.file()?, position: active.size(), len: 0, upper_offset: offset },
            offset,
        ))
    }

    fn check_range(&self, offset: i64) -> Result<(), ReadError> {
        let Log { log_start_offset, log_end_offset, .. } = *self;
        if offset < log_start_offset || offset > log_end_offset {
            return Err(ReadError::OutOfRange { offset, log_start_offset, log_end_offset });
        }
        Ok(())
    }

    /// Index of the segment whose range of offsets contains `offset`.
    pub(super) fn segment_index(&self, offset: i64) -> usize {
        // Most reads are near the log end, and need no search.
        if offset >= self.active().base_offset() {
            return self.segments.len() - 1;
        }
        self.segments.partition_point(|segment| segment.base_offset() <= offset).saturating_sub(1)
    }

    /// Calls [`Segment::find`] on the segment at index `at`.
    pub(super) fn find_in(&self, at: usize, offset: i64) -> Result<Option<Found>, ReadError> {
        self.scanned(at).find(offset, self.segment_end_offset(at), Scrutiny::Headers)
    }

    /// Like [`Log::opened`], for a reader that does not ask first whether it will read from the disk.
    pub(super) fn scanned(&self, at: usize) -> &Segment {
        if at + 1 == self.segments.len() {
            self.recent.reloading(self.log_end_offset);
        }
        self.opened(at)
    }

    /// Returns the segment at index `at` for a read. If it is a sealed segment, notes that the next
    /// [`Log::release_idle`] has files to close.
    pub(super) fn opened(&self, at: usize) -> &Segment {
        if at + 1 < self.segments.len() {
            self.opened_sealed.store(true, Ordering::Relaxed);
        }
        &self.segments[at]
    }

    /// The position of the batch that contains `offset`. For the log end offset, this is the end of the
    /// active segment.
    pub fn position_of(&self, offset: i64) -> Result<OffsetPosition, ReadError> {
        self.check_range(offset)?;

        if offset < self.log_end_offset {
            for at in self.segment_index(offset)..self.segments.len() {
                if let Some(found) = self.find_in(at, offset)? {
                    let segment_base_offset = self.segments[at].base_offset();
                    return Ok(OffsetPosition { segment_base_offset, position: found.position });
                }
            }
        }

        let active = self.active();
        Ok(OffsetPosition { segment_base_offset: active.base_offset(), position: active.size() })
    }

    /// The data that a read of `max_bytes` at `offset` would have to load from disk, if any. Callers that
    /// must not block check this before [`Log::read`].
    pub fn cold_part(&self, offset: i64, max_bytes: usize) -> Result<Option<ColdPart>, ReadError> {
        if !(self.log_start_offset..self.log_end_offset).contains(&offset) {
            return Ok(None);
        }

        let cold = self.opened(self.segment_index(offset)).cold_part(offset, max_bytes)?;
        if cold.is_some() && offset >= self.active().base_offset() {
            self.recent.reloading(self.log_end_offset);
        }
        Ok(cold)
    }

    /// Frees the resources that reads have acquired: closes the files of sealed segments, and drops their
    /// indexes from memory. If nothing was appended since the last call, does the same for the active
    /// segment. Meant to be called periodically.
    pub fn release_idle(&mut self) -> Result<(), StorageError> {
        let is_idle = std::mem::replace(&mut self.idle_end, self.log_end_offset) == self.log_end_offset;
        if is_idle { self.release() } else { self.release_sealed() }
    }

    /// Closes the files and frees the indexes of all segments. The next use opens them again.
    pub fn release(&mut self) -> Result<(), StorageError> {
        self.release_sealed()?;

        // Loading the indexes again will read the last batches.
        self.recent.reloading(self.log_end_offset);

        // Write the active segment's final index entries now, before its indexes are freed. A later roll or
        // close would not reload the indexes to write those entries.
        self.active_mut().complete_indexes()?;

        // Keep the `.log` file open if it has unsynced data, so that the next sync reports any write error.
        // Also keep it open with `preallocate`, because sealing the segment only frees the reserved space if
        // the file is open.
        let keeps_file = self.synced_offset < self.log_end_offset || self.config.preallocate;
        if keeps_file { self.active_mut().release_indexes() } else { self.active_mut().release() }
    }

    /// The size of the active segment in bytes. This indicates the cost of [`Log::release`], because the next
    /// append has to reload the segment's indexes.
    pub fn active_segment_size(&self) -> u64 {
        self.active().size()
    }

    fn release_sealed(&mut self) -> Result<(), StorageError> {
        if self.opened_sealed.swap(false, Ordering::Relaxed) {
            let last = self.segments.len() - 1;
            for segment in self.segments[..last].iter_mut().filter(|segment| segment.is_loaded()) {
                segment.release()?;
            }
        }
        Ok(())
    }
}
