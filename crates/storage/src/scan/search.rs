//! Finds the next valid batch after damaged bytes.

use std::io;

use protocol::batch::{self, BatchHeader};

use super::{BatchScan, Depth, SECTOR_BYTES, Step, has_offsets, is_unknown_format};
use crate::segment_file::SegmentFile;

/// Bytes that are searched in one step.
const SEARCH_CHUNK: usize = 1 << 20;
/// Limits the cost of a search. It may read this many times the segment's size to verify the CRCs of
/// candidate batches.
const MAX_READ_FACTOR: u64 = 16;

/// The offsets that a segment may hold.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    /// The segment's base offset, which is an inclusive lower bound.
    pub(crate) base_offset: i64,
    /// The next segment's base offset, which is an exclusive upper bound. `i64::MAX` for the last segment.
    pub(crate) limit: i64,
}

impl Bounds {
    /// Whether all offsets of a batch may be in the segment.
    pub(crate) fn hold(self, header: &BatchHeader) -> bool {
        has_offsets(header)
            && header.base_offset >= self.base_offset
            && header.last_offset() < self.limit
            && header.last_offset() - self.base_offset <= i64::from(i32::MAX)
    }
}

/// Searches one segment for valid batches after damaged bytes.
///
/// Record data may happen to look like the header of a large batch. Ruling out such a candidate means reading
/// its whole claimed length to verify the CRC. To bound this cost, the total size of the verified candidates
/// is limited to [`MAX_READ_FACTOR`] times the segment's size. Once that budget is spent, the search gives
/// up.
#[derive(Debug)]
pub(crate) struct Search<'a> {
    file: &'a SegmentFile,
    /// Position where the segment ends.
    end: u64,
    bounds: Bounds,
    /// The remaining budget for verifying candidates, in bytes.
    left: u64,
}

impl<'a> Search<'a> {
    /// A search in the first `end` bytes of a segment.
    pub(crate) fn new(file: &'a SegmentFile, end: u64, bounds: Bounds) -> Self {
        Search { file, end, bounds, left: end.saturating_mul(MAX_READ_FACTOR) }
    }

    /// Searches byte by byte from position `from` for a batch with a valid CRC and an offset of at least
    /// `next_offset`. Returns its position and base offset.
    pub(crate) fn next_good(&mut self, from: u64, next_offset: i64) -> io::Result<Option<(u64, i64)>> {
        let mut chunk = vec![0; SEARCH_CHUNK.min(self.end.saturating_sub(from) as usize)];
        let mut at = from;
        while self.end.saturating_sub(at) >= batch::MIN_SIZE as u64 {
            let read_len = (chunk.len() as u64).min(self.end - at) as usize;
            let filled = self.file.read_at(&mut chunk[..read_len], at)?;

            // Only try the positions that have `needed` bytes left in the chunk. The next chunk starts at the
            // first untried position, so a header that crosses the boundary is found there. In the last
            // chunk, fewer bytes are needed, because a message of format 0 or 1 may be shorter than a batch
            // header.
            let needed = if filled < SEARCH_CHUNK { batch::MIN_SIZE } else { batch::HEADER_SIZE };
            if filled < needed {
                return Ok(None);
            }

            for start in 0..=filled - needed {
                // The magic (byte 16) and the length (bytes 8 to 12) cheaply rule out most positions,
                // including runs of zeros.
                if chunk[start + 16] > 2 || chunk[start + 8..start + 12] == [0; 4] {
                    continue;
                }

                let Ok(header) = BatchHeader::parse(&chunk[start..filled]) else { continue };
                let position = at + start as u64;
                let size = header.size();
                let fits = size as u64 <= self.end - position;
                if !fits || header.base_offset < next_offset || !self.bounds.hold(&header) {
                    continue;
                }

                // The header is plausible, so spend part of the budget on verifying the CRC.
                let Some(left) = self.left.checked_sub(size as u64) else {
                    tracing::warn!(position, "giving up the search for the next good batch");
                    return Ok(None);
                };
                self.left = left;
                if let Some(base_offset) = self.base_offset_if_good(position, &header)?
                    && base_offset >= next_offset
                    && !self.begins_in_zeros(from, position)?
                {
                    return Ok(Some((position, base_offset)));
                }
            }
            at += (filled - needed + 1) as u64;
        }
        Ok(None)
    }

    fn base_offset_if_good(&self, position: u64, header: &BatchHeader) -> io::Result<Option<i64>> {
        match BatchScan::new(self.file, position, position + header.size() as u64, Depth::Checked).step() {
            Ok(Step::Batch(exact)) => Ok(Some(exact.base_offset)),
            // The batch is intact, and whoever reads it next reports its format.
            Err(error) if is_unknown_format(&error) => Ok(Some(header.base_offset)),
            step => step.map(|_| None),
        }
    }

    /// Whether zeros in the damage after `from` may have overwritten the base offset of the batch at
    /// `position`. That would lower the offset, and the CRC would still match. The zeros must reach the end
    /// of either the sector or the base offset, because the high bytes of every base offset are zeros.
    fn begins_in_zeros(&self, from: u64, position: u64) -> io::Result<bool> {
        let sector_start = position - position % SECTOR_BYTES;
        let start = from.max(sector_start);
        let end = (position + size_of::<i64>() as u64).min(sector_start + SECTOR_BYTES);

        let mut sector = [0; SECTOR_BYTES as usize];
        let filled = self.file.read_at(&mut sector[..(end - start) as usize], start)?;
        Ok(sector[..filled].iter().all(|byte| *byte == 0))
    }
}

/// Whether a batch with a valid CRC begins at `position`.
pub(crate) fn good_at(file: &SegmentFile, position: u64, end: u64) -> io::Result<bool> {
    match BatchScan::new(file, position, end, Depth::Checked).step() {
        Err(error) if is_unknown_format(&error) => Ok(true),
        step => Ok(matches!(step?, Step::Batch(_))),
    }
}

#[cfg(test)]
mod tests {
    use protocol::batch::{BatchBuilder, patch_base_offset};

    use super::*;

    /// The segment has many false headers that claim large batches, and then one real batch.
    #[test]
    fn search_for_the_next_valid_batch_gives_up_when_its_read_budget_is_spent() {
        let temp = tempfile::tempdir().unwrap();
        let mut builder = BatchBuilder::new(0);
        builder.push_pair(0, None, Some(b"value"));
        let mut good = builder.build();
        patch_base_offset(&mut good, 7);
        let mut lure = [0; batch::HEADER_SIZE];
        lure[16] = 2;
        let lures = 500;
        let size = lures * lure.len() + good.len();
        let mut bytes = Vec::new();
        for n in 0..lures {
            let rest = size - n * lure.len() - batch::LENGTH_OVERHEAD;
            lure[8..12].copy_from_slice(&(rest as u32).to_be_bytes());
            bytes.extend_from_slice(&lure);
        }
        bytes.extend_from_slice(&good);
        let path = temp.path().join("0.log");
        std::fs::write(&path, &bytes).unwrap();
        let file = SegmentFile::open(&path, 0, false).unwrap();
        let mut search = Search::new(&file, size as u64, Bounds { base_offset: 0, limit: i64::MAX });
        assert_eq!(search.next_good(1, 0).unwrap(), None, "too dear");
        search.left = u64::MAX;
        assert_eq!(search.next_good(1, 0).unwrap(), Some(((lures * lure.len()) as u64, 7)));
    }

    #[test]
    fn scan_and_search_end_if_the_file_is_truncated_under_them() {
        let temp = tempfile::tempdir().unwrap();
        let mut builder = BatchBuilder::new(0);
        builder.push_pair(0, None, Some(&[1; 100]));
        let (batch, path) = (builder.build(), temp.path().join("0.log"));
        std::fs::write(&path, &batch[..batch.len() - 1]).unwrap();
        let (file, size) = (SegmentFile::open(&path, 0, false).unwrap(), batch.len() as u64);

        assert!(!good_at(&file, 0, size).unwrap());
        let mut search = Search::new(&file, 2 * size, Bounds { base_offset: 0, limit: i64::MAX });
        assert_eq!([0, size].map(|from| search.next_good(from, 0).unwrap()), [None, None]);
    }
}
