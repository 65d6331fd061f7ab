//! Verifies stored batches before anybody uses them.
//!
//! The CRC covers a batch from its attributes on. The other fields need witnesses:
//!
//! | Field | is right if |
//! |---|---|
//! | length, magic | the CRC matches |
//! | base offset | the batch continues the previous one. After a gap, the next batch must follow in order |
//! | leader epoch | the leader epoch checkpoint or a neighbouring batch has the same |

use std::io;
use std::ops::Range;

use protocol::batch::BatchHeader;

use super::{BatchScan, Bounds, Depth, Search, Step};
use crate::leader_epochs::LeaderEpochs;
use crate::segment_file::SegmentFile;

/// What the log knows about a segment without reading it.
#[derive(Clone, Copy)]
pub(crate) struct Expected<'a> {
    pub(crate) size: u64,
    pub(crate) bounds: Bounds,
    pub(crate) epochs: &'a LeaderEpochs,
}

/// How far the batches are intact.
#[derive(Debug)]
pub(crate) struct Verdict {
    /// The position after the last intact batch.
    pub(crate) end: u64,
    /// The offset after that batch.
    pub(crate) next_offset: i64,
    /// The position of the first batch that is invalid, or that contradicts the one before it.
    pub(crate) conflict: Option<u64>,
}

impl Verdict {
    /// The offsets that the damage at `conflict` may affect, and the position of the next intact batch.
    pub(crate) fn damage(&self, file: &SegmentFile, expected: Expected<'_>) -> io::Result<(Range<i64>, u64)> {
        let mut search = Search::new(file, expected.size, expected.bounds);
        let found = search.next_good(self.conflict.unwrap_or(self.end) + 1, self.next_offset + 1)?;
        let (position, end_offset) = found.unwrap_or((expected.size, expected.bounds.limit));
        Ok((self.next_offset..end_offset.max(self.next_offset + 1), position))
    }
}

/// Verifies the batches that lie entirely in `bytes`, and at least the first. `next_offset` is the offset after the
/// batch before them.
pub(crate) fn verify(
    file: &SegmentFile,
    bytes: Range<u64>,
    next_offset: i64,
    expected: Expected<'_>,
) -> io::Result<Verdict> {
    let header_at = |position| file.header_at(position, expected.size);
    let first_end = header_at(bytes.start)?.map_or(bytes.end, |first| bytes.start + first.size() as u64);
    let mut scan = BatchScan::new(file, bytes.start, bytes.end.max(first_end), Depth::Checksum);

    let mut verdict = Verdict { end: bytes.start, next_offset, conflict: None };
    let mut previous: Option<BatchHeader> = None;
    loop {
        let (step, position) = (scan.step()?, scan.position());
        let lowest = previous.map_or(next_offset, |previous| previous.next_offset());
        let fits = |header: &BatchHeader| header.base_offset >= lowest && expected.bounds.hold(header);

        let Step::Batch(header) = step else {
            // The batch at which the range ends needs only a header, as the witness for the batch before it.
            let is_beyond = |next: &BatchHeader| position + next.size() as u64 > bytes.end.max(first_end);
            let has_ended = position == expected.size
                || header_at(position)?.is_some_and(|next| fits(&next) && is_beyond(&next));
            return Ok(match has_ended {
                true => Verdict { end: position, next_offset: lowest, conflict: None },
                false => Verdict { conflict: Some(position), ..verdict },
            });
        };
        if !fits(&header) {
            return Ok(Verdict { conflict: Some(position), ..verdict });
        }
        verdict = Verdict { end: position, next_offset: lowest, conflict: None };

        let epoch = header.partition_leader_epoch;
        let has_epoch = |other: BatchHeader| other.partition_leader_epoch == epoch;
        let is_epoch_right = previous.is_some_and(has_epoch)
            || epoch == -1
            || expected.epochs.epoch_for_offset(header.base_offset).is_none_or(|known| known == epoch)
            || header_at(scan.next_position())?.is_some_and(has_epoch);
        if !is_epoch_right {
            return Ok(Verdict { conflict: Some(position), ..verdict });
        }

        if header.base_offset == lowest {
            verdict =
                Verdict { end: scan.next_position(), next_offset: header.next_offset(), conflict: None };
        }
        previous = Some(header);
    }
}
