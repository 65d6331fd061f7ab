//! Finds gaps between two segments without reading the records, and decides what a gap means.
//!
//! A segment normally ends where the next one begins. The [manifest](super::manifest) lists each exception before the
//! exception exists. So any other gap is a hole. Without a manifest, another program may have compacted the log.

use std::ops::Range;

use super::api::OpenArgs;
use super::manifest::Entries;
use crate::error::StorageError;
use crate::index::OffsetIndex;
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step};
use crate::segment::Segment;

/// The end of a segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct End {
    /// The offset after its last batch.
    pub(super) next_offset: i64,
    /// The leader epoch of that batch. Negative if there is none.
    pub(super) epoch: i32,
}

/// The meaning of a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Nothing is lost.
    Expected,
    /// The end of the segment never reached the disk. The log ends here.
    LostWrite,
    /// The oldest segments were emptied, which is a way to free disk space.
    Emptied,
    /// Records that were on the disk are gone.
    Hole,
}

/// Offsets between two segments that neither of them has.
pub(super) struct Gap {
    pub(super) offsets: Range<i64>,
    /// The log has no batch before the gap.
    pub(super) is_at_start: bool,
    /// Leftover files show that a cleaner has worked on the segment before the gap, so that segment was synced.
    pub(super) is_cleaned: bool,
}

/// Decides what a gap means. `manifest` is the file that the open has found.
pub(super) fn judge(gap: &Gap, manifest: Option<&Entries>, synced_to: i64) -> Verdict {
    let is_synced = gap.offsets.end <= synced_to;
    match manifest {
        Some(manifest) if manifest.has_gap(&gap.offsets) => Verdict::Expected,
        None if is_synced => Verdict::Expected,
        Some(_) if is_synced && gap.is_at_start => Verdict::Emptied,
        Some(_) if gap.offsets.start >= synced_to && !gap.is_cleaned => Verdict::LostWrite,
        _ => Verdict::Hole,
    }
}

/// The offset below which no write can be lost. The checkpoint of the recovery point may be a minute old, so the manifest and the
/// cleaner, which works on synced segments, often know more.
pub(super) fn synced_to(manifest: Option<&Entries>, args: &OpenArgs) -> i64 {
    if args.clean_shutdown {
        return i64::MAX;
    }
    args.recovery_point.max(args.clean_offset).max(manifest.map_or(0, |manifest| manifest.synced_to))
}

/// Finds the end of a segment. `None` if its last bytes are no whole batches. Without a usable index, all headers are read.
pub(super) fn end_of(segment: &Segment) -> Result<Option<End>, StorageError> {
    if segment.size() == 0 {
        return Ok(Some(End { next_offset: segment.base_offset(), epoch: -1 }));
    }
    let entry = OffsetIndex::last_on_disk(&segment.path(FileKind::Index));
    let entry = entry.map_err(segment.failed("read", FileKind::Index))?.flatten();
    if let Some(position) = entry.map(|entry| u64::from(entry.position)).filter(|at| *at < segment.size())
        && let Some(end) = end_from(segment, position)?
    {
        return Ok(Some(end));
    }
    end_from(segment, 0)
}

fn end_from(segment: &Segment, position: u64) -> Result<Option<End>, StorageError> {
    let file = segment.file()?;
    let mut scan = BatchScan::new(&file, position, segment.size(), Depth::Header);
    let mut end = End { next_offset: segment.base_offset(), epoch: -1 };
    loop {
        match scan.step().map_err(segment.failed("read", FileKind::Log))? {
            Step::Batch(header) if header.base_offset >= end.next_offset => {
                end = End { next_offset: header.next_offset(), epoch: header.partition_leader_epoch };
            }
            Step::End => return Ok(Some(end)),
            _ => return Ok(None),
        }
    }
}
