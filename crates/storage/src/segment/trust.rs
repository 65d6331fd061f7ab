//! Compares the headers of batches with their neighbours before the batches are first served.
//!
//! Batches that were written or recovered since the log was opened need no check. Of the others, the segment
//! remembers the range that was checked last, so that many readers at the same place cost one check. Records are not
//! read here. The reader of the records checks their checksum, but this checksum does not cover the offset.

use std::ops::Range;

use super::{Found, Segment};
use crate::error::ReadError;
use crate::names::FileKind;
use crate::scan::{Bounds, Walk, WalkEnds};
use crate::segment_file::SegmentFile;

/// A range of bytes whose headers were checked.
#[derive(Debug, Default)]
pub(super) struct Walked {
    bytes: Range<u64>,
    /// The offset after the last batch in the range.
    next_offset: Option<i64>,
}

impl Segment {
    /// The end of the valid batches between `found` and `end`: either `end`, or the position of the first damaged
    /// batch. `limit` is the base offset of the next segment.
    pub(crate) fn plausible_end(&self, found: &Found, end: u64, limit: i64) -> Result<u64, ReadError> {
        let to = end.min(self.trusted_from);
        if found.position >= to {
            return Ok(end);
        }
        let mut walked = self.walked.lock();
        let (mut at, mut next_offset) = (found.position, Some(found.base_offset));
        if walked.bytes.contains(&at) {
            if to <= walked.bytes.end {
                return Ok(end);
            }
            (at, next_offset) = (walked.bytes.end, walked.next_offset);
        } else {
            *walked = Walked { bytes: at..at, next_offset };
        }
        let file = self.file()?;
        let mut walk = self.walk(&file, at, next_offset, limit);
        let failed = || self.failed("read", FileKind::Log);
        while at < to {
            match walk.step().map_err(failed())? {
                Some(batch) if !batch.after_damage => at = batch.end,
                _ => break,
            }
            *walked = Walked { bytes: walked.bytes.start..at, next_offset: walk.next_offset() };
        }
        match at {
            _ if at >= to => Ok(end),
            // The first batch is damaged, so nothing can be served.
            _ if at == found.position => Err(self.corrupt(at)),
            _ => Ok(at),
        }
    }

    /// Begins a walk at the batch at `position`, to the end of the segment. The offset of this batch must be at least
    /// `next_offset` (`None`: unknown).
    pub(crate) fn walk<'a>(
        &self,
        file: &'a SegmentFile,
        position: u64,
        next_offset: Option<i64>,
        limit: i64,
    ) -> Walk<'a> {
        let ends = WalkEnds { size: self.size, trusted_from: self.trusted_from };
        Walk::new(file, position, ends, next_offset, Bounds { base_offset: self.base_offset, limit })
    }
}
