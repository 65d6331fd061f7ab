//! Walks over the batch headers of a segment, checks them against each other, and skips damaged batches.
//!
//! A batch's CRC covers neither its length nor its base offset, so corruption of these fields is detected
//! from the neighbouring batches. After a corrupted length, the following bytes do not parse as a batch, and
//! the walk searches for the next valid batch. A corrupted base offset is out of order with the previous or
//! the next batch.
//!
//! So the walk returns a batch only after looking at the batch after it. If the two conflict, it uses the CRC
//! and the offset gaps to decide which of them is damaged.

use std::io;

use protocol::batch::BatchHeader;

use super::search::{Bounds, Search, good_at};
use super::{BatchScan, Depth, Step};
use crate::segment_file::SegmentFile;

/// A batch whose header is consistent with its neighbours. Its records have not been read.
#[derive(Debug, Clone)]
pub(crate) struct Plausible {
    pub(crate) header: BatchHeader,
    pub(crate) position: u64,
    /// Position after its last byte.
    pub(crate) end: u64,
    /// Whether the walk skipped damaged bytes immediately before this batch.
    pub(crate) after_damage: bool,
}

/// A walk over the headers of a segment.
#[derive(Debug)]
pub(crate) struct Walk<'a> {
    file: &'a SegmentFile,
    scan: BatchScan<'a>,
    search: Search<'a>,
    bounds: Bounds,
    size: u64,
    is_trusted: bool,
    /// The offset after the last returned batch; `None` if it is unknown.
    next_offset: Option<i64>,
    damaged: bool,
}

impl<'a> Walk<'a> {
    /// Starts a walk over the batch headers at the file position `position`. `next_offset`, if given, is the
    /// lowest base offset that the first batch may have.
    pub(crate) fn new(
        file: &'a SegmentFile,
        position: u64,
        size: u64,
        next_offset: Option<i64>,
        bounds: Bounds,
    ) -> Walk<'a> {
        let scan = BatchScan::new(file, position, size, Depth::Header);
        let search = Search::new(file, size, bounds);
        Walk { file, scan, search, bounds, size, is_trusted: false, next_offset, damaged: false }
    }

    /// A trusted walk does not compare a batch with the following one.
    pub(crate) fn trusted(self, is_trusted: bool) -> Self {
        Self { is_trusted, ..self }
    }

    /// The next batch; `None` at the end.
    pub(crate) fn step(&mut self) -> io::Result<Option<Plausible>> {
        loop {
            let step = self.scan.step()?;
            let position = self.scan.position();
            let end = self.scan.next_position();

            match step {
                Step::End => return Ok(None),
                Step::Batch(header) if self.fits(&header)? => {
                    // `fits` may have read ahead, so go back to the end of this batch.
                    self.scan.seek(end);
                    self.next_offset = Some(header.next_offset());
                    let after_damage = std::mem::take(&mut self.damaged);
                    return Ok(Some(Plausible { header, position, end, after_damage }));
                }
                Step::Batch(_) | Step::Bad(_) => {
                    // Skip to the next valid batch, or to the end.
                    self.damaged = true;
                    let next_offset = self.next_offset.unwrap_or(self.bounds.base_offset);
                    let found = self.search.next_good(position + 1, next_offset)?;
                    self.scan.seek(found.map_or(self.size, |(position, _)| position));
                }
            }
        }
    }

    /// Whether there is damage after the last returned batch. Only valid at the end of the walk.
    pub(crate) fn ended_damaged(&self) -> bool {
        self.damaged
    }

    /// Whether a header is consistent with the previous and the next batch.
    fn fits(&mut self, header: &BatchHeader) -> io::Result<bool> {
        let next_offset = self.next_offset.unwrap_or(header.base_offset);
        if header.base_offset < next_offset || !self.bounds.hold(header) {
            return Ok(false);
        }

        let position = self.scan.position();
        if self.is_trusted {
            return Ok(true);
        }

        // Look at the next batch. If it follows in order, this one is fine.
        let following = match self.scan.step()? {
            Step::End => return Ok(true),
            Step::Batch(following) if following.base_offset >= header.next_offset() => return Ok(true),
            Step::Batch(following) => Some(following.base_offset),
            Step::Bad(_) => None,
        };

        // Either this batch or the next one is damaged. If there is an offset gap before this batch and the
        // next batch starts inside that gap, this batch's base offset is corrupted. Otherwise, accept this
        // batch if its CRC is valid, which shows that its length is correct.
        let fills_gap =
            following.is_some_and(|following| following >= next_offset && header.base_offset > next_offset);
        Ok(!fills_gap && good_at(self.file, position, self.size)?)
    }
}
