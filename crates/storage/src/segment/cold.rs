//! Determines whether a read from a segment would miss the page cache and block on the disk.

use std::ops::Range;

use super::{Scrutiny, Segment};
use crate::cold::ColdPart;
use crate::error::ReadError;
use crate::index::{MAX_TRACKED_READERS, OffsetEntry};
use crate::names::FileKind;

/// The minimum number of bytes to check or load, since a reader usually continues sequentially.
const READ_AHEAD_BYTES: u64 = 1 << 20;
/// An estimate of the largest distance, in bytes, between the start of a read and the index entry before it.
const INDEX_SLACK_BYTES: u64 = 64 * 1024;
/// After this many reads, a range is checked again, because it may have been evicted.
const READS_PER_CHECK: u32 = 64;

/// A range of the segment that was recently found in the page cache.
#[derive(Debug)]
pub(super) struct Warm {
    bytes: Range<u64>,
    /// A read of at most `max_bytes` that starts at one of these offsets stays within `bytes`.
    offsets: Range<i64>,
    max_bytes: usize,
    /// How many more reads may assume that the range is cached before the kernel is asked again.
    reads: u32,
}

impl Warm {
    fn covers(&self, offset: i64, max_bytes: usize) -> bool {
        self.reads > 0 && self.offsets.contains(&offset) && max_bytes <= self.max_bytes
    }
}

impl Segment {
    /// Whether an append would make the kernel read the last page of the file from the disk.
    pub(crate) fn is_end_cold(&self) -> bool {
        let last = self.size.saturating_sub(1)..self.size;
        self.file().is_ok_and(|file| ColdPart::of_records(&file, last).is_some())
    }

    /// The index files, if a lookup would have to read them from the disk.
    pub(crate) fn cold_indexes(&self) -> Option<ColdPart> {
        if self.lazy.lock().indexes.is_some() { None } else { self.cold_index_files() }
    }

    fn cold_index_files(&self) -> Option<ColdPart> {
        ColdPart::of_indexes([FileKind::Index, FileKind::TimeIndex].map(|kind| self.path(kind)).into())
    }

    /// The data that a read of `max_bytes` at `offset` would have to load from disk, if any.
    pub(crate) fn cold_part(&self, offset: i64, max_bytes: usize) -> Result<Option<ColdPart>, ReadError> {
        // The most recently written batches are assumed to be in memory.
        if self.tail.reaches_back_to(offset) {
            return Ok(None);
        }

        // A range that was checked recently is assumed to be in memory too.
        let mut lazy = self.lazy.lock();
        if let Some(warm) = lazy.warm.iter_mut().find(|warm| warm.covers(offset, max_bytes)) {
            warm.reads -= 1;
            return Ok(None);
        }

        // The indexes are needed to find the records, so they must be loaded first.
        if lazy.indexes.is_none()
            && let Some(cold) = self.cold_index_files()
        {
            return Ok(Some(cold));
        }
        self.load(&mut lazy)?;

        // Ask the kernel about the bytes that the read would touch, plus some read-ahead.
        let entry = lazy
            .indexes
            .as_mut()
            .and_then(|indexes| self.entry_before(indexes, offset, Scrutiny::Full).ok()?);
        let start = entry.map_or(0, |entry| u64::from(entry.position));
        let needed = max_bytes as u64 + INDEX_SLACK_BYTES;
        let end = self.size.min(start.saturating_add(needed.max(READ_AHEAD_BYTES)));
        let cold = ColdPart::of_records(&self.file_in(&mut lazy)?, start..end);

        if cold.is_none() {
            // Remember that the bytes `start..end` are cached, so that later reads can skip the check. A read
            // may skip it only if it stays within those bytes. So find the first index entry from which a
            // read of this size would pass `end`, and exclude the offsets from that entry on.
            let next = match &mut lazy.indexes {
                Some(indexes) if end < self.size => {
                    let is_inside = |e: &OffsetEntry| u64::from(e.position) + needed <= end;
                    indexes.offsets.ceiling(is_inside).ok().flatten()
                }
                _ => None,
            };
            let end_offset = next.map_or(i64::MAX, |next| i64::from(next.relative) + self.base_offset);

            // Drop the remembered ranges that contain `start`, since this reader has probably moved on from
            // them. If the list is still full, drop the oldest range.
            lazy.warm.retain(|warm| !(warm.bytes.start..=warm.bytes.end).contains(&start));
            if lazy.warm.len() == MAX_TRACKED_READERS {
                lazy.warm.remove(0);
            }
            lazy.warm.push(Warm {
                bytes: start..end,
                offsets: offset..end_offset,
                max_bytes,
                reads: READS_PER_CHECK,
            });
        }
        Ok(cold)
    }
}
