//! Finds gaps between two segments without reading the records, and decides what a gap means.
//!
//! A segment normally ends where the next one begins. The [manifest](super::manifest) lists each exception before the
//! exception exists. So any other gap is a hole. Without a manifest, another program may have compacted the log.

use std::ops::Range;

use super::api::OpenArgs;
use super::manifest::Entries;
use crate::error::StorageError;
use crate::index::{OffsetIndex, TimeIndex};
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

/// What the files of a log say about a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trace {
    None,
    /// An index of the segment before the gap has an offset in it.
    Indexed,
    /// The gap has indexes without a `.log` file.
    Orphan,
    /// Leftover files show that a cleaner has been at the segment before the gap.
    Cleaning,
}

/// The meaning of a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Nothing is lost.
    Expected,
    /// The end of the segment never reached the disk. The log ends here.
    LostWrite,
    /// Records that were on the disk are gone.
    Hole,
    /// The same, unless a compaction that the manifest does not show has removed them.
    SuspectedHole,
}

/// Decides what a gap means. `manifest` is the file that the open has found.
pub(super) fn judge(gap: &Range<i64>, trace: Trace, manifest: Option<&Entries>, args: &OpenArgs) -> Verdict {
    let synced_to = synced_to(manifest, args);
    match manifest {
        Some(manifest) if manifest.has_gap(gap) => Verdict::Expected,
        _ if trace == Trace::Orphan => Verdict::Hole,
        Some(_) if gap.start >= synced_to && trace != Trace::Cleaning => Verdict::LostWrite,
        _ if trace == Trace::Indexed => Verdict::Hole,
        None if gap.end <= synced_to => Verdict::Expected,
        _ => Verdict::SuspectedHole,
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

/// Whether the last entry of an index has an offset in the gap after the segment. Compaction writes new indexes, so the
/// segment was cut.
pub(super) fn is_indexed(segment: &Segment, gap: &Range<i64>) -> Result<bool, StorageError> {
    let offset = OffsetIndex::last_on_disk(&segment.path(FileKind::Index));
    let offset = offset.map_err(segment.failed("read", FileKind::Index))?.flatten();
    let time = TimeIndex::last_on_disk(&segment.path(FileKind::TimeIndex));
    let time = time.map_err(segment.failed("read", FileKind::TimeIndex))?.flatten();
    // An index that Apache Kafka has not cut to its size ends with zeros.
    let offset = offset.filter(|entry| entry.position > 0).map(|entry| entry.relative);
    let time = time.filter(|entry| entry.timestamp > 0).map(|entry| entry.relative);
    let mut known = offset.into_iter().chain(time);
    Ok(known.any(|relative| gap.contains(&segment.base_offset().saturating_add(relative.into()))))
}
