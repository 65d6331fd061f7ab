//! Checks batch headers against their neighbours before the batches are first served.
//!
//! Consumers verify the CRC of each batch, so the records are not read here. However, the CRC does not cover
//! the base offset, so only the broker can notice that an offset is corrupted.
//!
//! Batches that were written or recovered since the log was opened need no check. For older batches, the
//! segment remembers the range that it checked last, so that many readers at the same position cost only one
//! check.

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
    /// Checks the batch headers from the batch `found` up to the file position `end`, to find out how much
    /// may be served. Returns the position of the first damaged batch, or `end` if there is none. `limit` is
    /// the base offset of the next segment.
    pub(crate) fn plausible_end(&self, found: &Found, end: u64, limit: i64) -> Result<u64, ReadError> {
        let to = end.min(self.trusted_from);
        if found.position >= to {
            return Ok(end);
        }

        // Continue after the range that has already been checked, or start a new range.
        let mut walked = self.walked.lock();
        let mut at = found.position;
        let mut next_offset = Some(found.base_offset);
        if walked.bytes.contains(&at) {
            if to <= walked.bytes.end {
                return Ok(end);
            }
            at = walked.bytes.end;
            next_offset = walked.next_offset;
        } else {
            *walked = Walked { bytes: at..at, next_offset };
        }

        // Walk the headers up to the first damage.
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

        if at >= to {
            return Ok(end);
        }

        // If the very first batch is damaged, there is nothing to serve.
        if at == found.position {
            return Err(self.corrupt(at));
        }
        Ok(at)
    }

    /// Starts a walk from the batch at `position` to the end of the segment. That batch's offset must be at
    /// least `next_offset`, if given.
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

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;

    use super::*;
    use crate::config::LogConfig;

    /// An empty response would make the consumer wait at this offset without an error.
    #[test]
    fn batch_that_is_damaged_after_its_lookup_is_reported_as_corrupt() {
        let temp = tempfile::tempdir().unwrap();
        let mut builder = BatchBuilder::new(0);
        builder.push_pair(0, None, Some(b"value"));
        let (batch, path) = (builder.build(), temp.path().join(FileKind::Log.name(0)));
        std::fs::write(&path, &batch).unwrap();
        let segment = Segment::existing(&temp.path().into(), 0, batch.len() as u64, &LogConfig::default(), 0);
        let found = segment.find(0, i64::MAX).unwrap().unwrap();

        std::fs::write(&path, vec![0; batch.len()]).unwrap();

        assert!(matches!(
            segment.plausible_end(&found, segment.size(), i64::MAX),
            Err(ReadError::Corrupt { .. })
        ));
    }
}
