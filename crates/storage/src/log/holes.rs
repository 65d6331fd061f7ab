//! Finds gaps between segments without reading their records, and classifies them.
//!
//! A segment normally ends at the offset where the next segment begins. Compaction can leave a legitimate
//! gap, and so can a follower that copies a gap from its leader. Each such gap is recorded in the
//! [manifest](super::manifest) before it is created, so any other gap means that records were lost. If the
//! log has no manifest, a gap may also have been left by Apache Kafka's log cleaner.

use std::ops::Range;

use super::api::OpenArgs;
use super::manifest::Entries;
use crate::error::StorageError;
use crate::index::OffsetIndex;
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step, good_at};
use crate::segment::Segment;

/// The end of a segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct End {
    /// The offset after its last batch.
    pub(super) next_offset: i64,
    /// The leader epoch of the segment's last batch. Negative if the segment is empty or the batch has no
    /// epoch.
    pub(super) epoch: i32,
}

/// The cause of a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GapKind {
    /// The gap is legitimate, and no records were lost.
    Expected,
    /// The last writes to the segment before the gap never reached the disk. The log is truncated at the gap.
    LostWrite,
    /// Records were lost from the middle of the log.
    Hole,
}

/// A range of offsets between two segments that neither of them contains.
pub(super) struct Gap {
    pub(super) offsets: Range<i64>,
    /// Whether leftover temporary files show that the cleaner had worked on the segment before the gap. The
    /// cleaner only works on synced segments, so such a gap cannot come from a write that never reached the
    /// disk.
    pub(super) is_cleaned: bool,
}

/// Determines the cause of a gap. `manifest` is the manifest that was on disk when the log was opened, if
/// any. All writes below the offset `synced_to` are known to have reached the disk.
pub(super) fn classify(gap: &Gap, manifest: Option<&Entries>, synced_to: i64) -> GapKind {
    let is_synced = gap.offsets.end <= synced_to;
    match manifest {
        Some(manifest) if manifest.has_gap(&gap.offsets) => GapKind::Expected,
        None if is_synced => GapKind::Expected,
        Some(_) if gap.offsets.start >= synced_to && !gap.is_cleaned => GapKind::LostWrite,
        _ => GapKind::Hole,
    }
}

/// The offset below which all writes are known to have been synced.
///
/// After a crash, this is the highest of three offsets: the checkpointed recovery point, the synced offset in
/// the manifest, and the offset up to which the log was compacted. The recovery point alone may be a minute
/// old. The compacted offset counts because the cleaner only works on synced segments.
pub(super) fn synced_to(manifest: Option<&Entries>, args: &OpenArgs) -> i64 {
    if args.clean_shutdown {
        return i64::MAX;
    }
    args.recovery_point.max(args.clean_offset).max(manifest.map_or(0, |manifest| manifest.synced_to))
}

/// Finds the end of a segment, or returns `None` if it does not end with a complete batch. If it ends
/// elsewhere than at `expected_end`, that batch must be intact too.
pub(super) fn end_of(segment: &Segment, expected_end: Option<i64>) -> Result<Option<End>, StorageError> {
    if segment.size() == 0 {
        return Ok(Some(End { next_offset: segment.base_offset(), epoch: -1 }));
    }

    // Start at the last index entry, so that only a few headers are read.
    let entry = OffsetIndex::last_on_disk(&segment.path(FileKind::Index));
    let entry = entry.map_err(segment.failed("read", FileKind::Index))?.flatten();
    if let Some(position) = entry.map(|entry| u64::from(entry.position)).filter(|at| *at < segment.size())
        && let Some(end) = end_from(segment, position, expected_end)?
    {
        return Ok(Some(end));
    }

    // There is no usable index entry, so read all headers.
    end_from(segment, 0, expected_end)
}

/// Reads the batch headers from `position` to the end. Returns `None` if one is invalid or out of order.
fn end_from(
    segment: &Segment,
    mut position: u64,
    expected_end: Option<i64>,
) -> Result<Option<End>, StorageError> {
    let file = segment.file()?;
    let mut scan = BatchScan::new(&file, position, segment.size(), Depth::Header);
    let mut end = End { next_offset: segment.base_offset(), epoch: -1 };
    loop {
        match scan.step().map_err(segment.failed("read", FileKind::Log))? {
            Step::Batch(header) if header.base_offset >= end.next_offset => {
                end = End { next_offset: header.next_offset(), epoch: header.partition_leader_epoch };
                position = scan.position();
            }
            Step::End if expected_end.is_none_or(|expected| expected == end.next_offset) => {
                return Ok(Some(end));
            }
            Step::End => {
                let is_intact = good_at(&file, position, segment.size());
                return Ok(is_intact.map_err(segment.failed("read", FileKind::Log))?.then_some(end));
            }
            _ => return Ok(None),
        }
    }
}
