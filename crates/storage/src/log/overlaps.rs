//! Recovers the records of a segment that overlaps later segments.
//!
//! Compaction merges several segments into one, which keeps the name of the first. A backup taken from a
//! running node may therefore contain the merged segment together with some, but not all, of the old segments
//! that it replaced.
//!
//! Recovery cuts each segment off where the next segment begins, which would lose the batches that exist only
//! in the merged segment. So those batches are first copied to new segments. This module never removes
//! anything, because an apparent overlap may also be caused by a corrupted offset.

use std::fs;
use std::io;
use std::ops::Range;

use super::holes;
use super::inventory::Inventory;
use super::quarantine::write_ranges;
use crate::durable;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step};
use crate::segment::Segment;
use crate::segment_file::SegmentFile;

/// Looks for offset gaps between `segments`. If an earlier segment extends into a gap, its batches in that
/// range are copied to a new segment, which is added to `inventory`.
pub(super) fn fill_gaps(segments: &mut [Segment], inventory: &mut Inventory) -> Result<(), StorageError> {
    // The highest end offset so far, and the index of the segment that has it.
    let mut furthest = (i64::MIN, 0);

    for at in 0..segments.len().saturating_sub(1) {
        let end = holes::end_of(&segments[at], None);
        segments[at].release()?;
        // An unreadable segment is skipped here. Recovery will report it.
        let Ok(Some(end)) = end else { continue };

        let gap = end.next_offset..segments[at + 1].base_offset();
        if !gap.is_empty() && furthest.0 > gap.start {
            fill(&gap, &segments[furthest.1], inventory)?;
        }
        furthest = furthest.max((end.next_offset, at));
    }
    Ok(())
}

/// Fills an offset gap between two segments. Copies the batches in `gap` from `merged`, an earlier segment
/// that extends into the gap, to a new segment.
fn fill(gap: &Range<i64>, merged: &Segment, inventory: &mut Inventory) -> Result<(), StorageError> {
    let file = merged.file()?;
    let bytes = batches_in(gap, &file, merged.size()).map_err(merged.failed("read", FileKind::Log))?;
    let Some(bytes) = bytes else { return Ok(()) };

    let source = merged.path(FileKind::Log);
    let path = source.with_file_name(FileKind::Log.name(gap.start));
    tracing::warn!("Rebuilding {} from {}, which overlaps later segments", path.display(), source.display());
    inventory.logs.insert(gap.start, bytes.end - bytes.start);
    inventory.without_index.insert(gap.start);

    // Write under a temporary name, so that a crash cannot leave a partial segment.
    let temporary = path.with_added_extension("tmp");
    write_ranges(&temporary, &file, &[bytes])?;
    fs::rename(&temporary, &path).map_err(StorageError::of("rename", &temporary))?;
    path.parent().map_or(Ok(()), durable::sync_dir)
}

/// The byte range of the first consecutive batches that lie within `offsets`.
fn batches_in(offsets: &Range<i64>, file: &SegmentFile, size: u64) -> io::Result<Option<Range<u64>>> {
    let mut scan = BatchScan::new(file, 0, size, Depth::Header);
    let mut bytes = None;
    while let Step::Batch(header) = scan.step()? {
        if header.base_offset >= offsets.start && header.next_offset() <= offsets.end {
            bytes.get_or_insert(scan.position()..size).end = scan.next_position();
        } else if bytes.is_some() {
            break;
        }
    }
    Ok(bytes)
}
