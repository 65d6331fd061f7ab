//! Reads: finds the file position of an offset.

use std::sync::atomic::Ordering;

use super::Log;
use super::api::{LogSlice, OffsetPosition};
use crate::cold::ColdPart;
use crate::error::{ReadError, StorageError};
use crate::segment::{Found, Segment};

impl Log {
    /// Finds the batches from the one with `offset` on. The result is at most `max_bytes` of one segment, and below
    /// `upper_bound`: an exclusive offset, namely the high watermark, the last stable offset or the log end.
    ///
    /// With `min_one_batch` the first batch is returned whole even if it is larger than `max_bytes`. Without it, the
    /// slice is empty if the first batch does not fit, since a reader cannot use a part of a batch. The slice is also
    /// empty if `offset` is at or above the bound but not above the log end.
    pub fn read(
        &self,
        offset: i64,
        max_bytes: usize,
        upper_bound: i64,
        min_one_batch: bool,
    ) -> Result<LogSlice, ReadError> {
        self.check_range(offset)?;
        let bound = upper_bound.min(self.log_end_offset);
        if offset >= bound {
            return self.empty_slice(offset);
        }
        let mut at = self.segment_index(offset);
        let found = loop {
            match self.find_in(at, offset)? {
                Some(found) => break found,
                // Compaction removed the rest of the segment.
                None if at + 1 < self.segments.len() => at += 1,
                None => return self.empty_slice(offset),
            }
        };
        let segment = &self.segments[at];
        if found.base_offset >= bound {
            return self.empty_slice(offset);
        }
        let first_bytes = (found.end - found.position) as usize;
        if max_bytes < first_bytes && !min_one_batch {
            return self.empty_slice(offset);
        }
        let end_of_segment = self.segments.get(at + 1).map_or(self.log_end_offset, Segment::base_offset);
        let limit = max_bytes.max(first_bytes);
        let mut end = segment.size();
        let mut upper_offset = end_of_segment;
        if bound < end_of_segment {
            if let Some(bound_at) = self.find_in(at, bound)? {
                end = bound_at.position;
            }
            upper_offset = bound;
        }
        let limit_of_segment = self.segments.get(at + 1).map_or(i64::MAX, Segment::base_offset);
        let wanted = end.min(found.position.saturating_add(limit as u64));
        let good_end = segment.plausible_end(&found, wanted, limit_of_segment)?;
        if good_end < wanted {
            let len = (good_end - found.position) as usize;
            return Ok(LogSlice { segment: segment.file()?, position: found.position, len, upper_offset });
        }
        if limit as u64 >= end.saturating_sub(found.position) {
            let len = end.saturating_sub(found.position) as usize;
            return Ok(LogSlice { segment: segment.file()?, position: found.position, len, upper_offset });
        }
        if let Some(bound) = segment.offset_bound(found.position + limit as u64) {
            upper_offset = upper_offset.min(bound);
        }
        Ok(LogSlice { segment: segment.file()?, position: found.position, len: limit, upper_offset })
    }

    fn empty_slice(&self, offset: i64) -> Result<LogSlice, ReadError> {
        let active = self.active();
        Ok(LogSlice { segment: active.file()?, position: active.size(), len: 0, upper_offset: offset })
    }

    fn check_range(&self, offset: i64) -> Result<(), ReadError> {
        let (log_start_offset, log_end_offset) = (self.log_start_offset, self.log_end_offset);
        if offset < log_start_offset || offset > log_end_offset {
            return Err(ReadError::OutOfRange { offset, log_start_offset, log_end_offset });
        }
        Ok(())
    }

    /// Index of the segment whose range of offsets contains `offset`.
    pub(super) fn segment_index(&self, offset: i64) -> usize {
        if offset >= self.active().base_offset() {
            return self.segments.len() - 1;
        }
        self.segments.partition_point(|segment| segment.base_offset() <= offset).saturating_sub(1)
    }

    /// Calls [`Segment::find`], and notes that a sealed segment was opened.
    pub(super) fn find_in(&self, at: usize, offset: i64) -> Result<Option<Found>, ReadError> {
        let limit = self.segments.get(at + 1).map_or(i64::MAX, Segment::base_offset);
        self.opened(at).find(offset, limit)
    }

    /// The segment at `at`. Notes that a sealed segment is opened.
    pub(super) fn opened(&self, at: usize) -> &Segment {
        if at + 1 < self.segments.len() {
            self.opened_sealed.store(true, Ordering::Relaxed);
        }
        &self.segments[at]
    }

    /// The position of the batch with `offset`. For the log end this is the end of the active segment.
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

    /// The part that a read of `max_bytes` from `offset` on would have to read from the disk. A caller that must not
    /// wait asks this before [`Log::read`].
    pub fn cold_part(&self, offset: i64, max_bytes: usize) -> Result<Option<ColdPart>, ReadError> {
        if !(self.log_start_offset..self.log_end_offset).contains(&offset) {
            return Ok(None);
        }
        self.opened(self.segment_index(offset)).cold_part(offset, max_bytes)
    }

    /// Closes the files and indexes of sealed segments that reads have opened. Does all of [`Log::release`] if nothing was
    /// appended since the last call. The caller does this from time to time.
    pub fn release_idle(&mut self) -> Result<(), StorageError> {
        let is_idle = std::mem::replace(&mut self.idle_end, self.log_end_offset) == self.log_end_offset;
        if is_idle { self.release() } else { self.release_sealed() }
    }

    /// Closes the files and frees the indexes of all segments. The next use opens them again.
    pub fn release(&mut self) -> Result<(), StorageError> {
        self.release_sealed()?;
        // The next roll or close may come without the indexes.
        self.active_mut().complete_indexes()?;
        // A close needs the file to give reserved space back.
        let keeps_file = self.recovery_point < self.log_end_offset || self.config.preallocate;
        if keeps_file { self.active_mut().release_indexes() } else { self.active_mut().release() }
    }

    /// Bytes of the active segment. After [`Log::release`], the next append reads its indexes again.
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
