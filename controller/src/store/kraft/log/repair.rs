//! Repairs what a power loss, or a copy of a running node, leaves of the metadata log. It runs only if the log fails to open.
//!
//! - Segments that the newest snapshot covers are deleted. Retention may have removed some of them during a copy.
//! - At or above the synced end, the log is truncated at the first batch that is invalid or missing. Unsynced pages and segments
//!   reach the disk in any order, so valid batches may follow it.
//! - Below the synced end, the last segment may end after a complete batch, because it was copied before the synced end was.
//!   An incomplete batch is refused there: a complete one with a corrupt length can look the same.
//!
//! Anything else is corruption, and no file is changed.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use storage::durable;
use storage::names::FileKind;

/// Returns the log end offset after the repair, or `None` if the log is corrupt.
pub(super) fn repair(dir: &Path, snapshot_end: i64, synced_end: i64) -> io::Result<Option<i64>> {
    let path = |base_offset: i64| dir.join(FileKind::Log.name(base_offset));
    let segments = base_offsets(dir)?;
    let Some(first) = segments.iter().rposition(|base_offset| *base_offset <= snapshot_end) else {
        return Ok(None);
    };
    let mut last = first;
    let (bytes, valid_bytes, end) = loop {
        let bytes = fs::read(path(segments[last]))?;
        let (valid_bytes, end) = valid_prefix(&bytes, segments[last]);
        if valid_bytes < bytes.len() || segments.get(last + 1) != Some(&end) {
            break (bytes, valid_bytes, end);
        }
        last += 1;
    };
    let (rest, later) = (&bytes[valid_bytes..], &segments[last + 1..]);
    if end < synced_end {
        if end == 0 || !later.is_empty() || !rest.is_empty() {
            return Ok(None);
        }
    } else if !rest.is_empty() || !later.is_empty() {
        let (bytes, later_segments) = (rest.len(), later.len());
        tracing::warn!(
            offset = end,
            bytes,
            later_segments,
            "Truncating unsynced writes at the end of the metadata log"
        );
        later.iter().rev().try_for_each(|base_offset| fs::remove_file(path(*base_offset)))?;
        let file = File::options().write(true).open(path(segments[last]))?;
        file.set_len(valid_bytes as u64)?;
        durable::sync_all(&file, dir)?;
    }
    segments[..first].iter().try_for_each(|base_offset| fs::remove_file(path(*base_offset)))?;
    Ok(Some(end))
}

/// The base offsets of the segments, in ascending order.
fn base_offsets(dir: &Path) -> io::Result<Vec<i64>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        if let Some((FileKind::Log, base_offset)) = FileKind::parse(&entry?.file_name().to_string_lossy()) {
            found.push(base_offset);
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// The size and the end offset of the valid, consecutive batches at the start of a segment.
fn valid_prefix(bytes: &[u8], base_offset: i64) -> (usize, i64) {
    let (mut size, mut end) = (0, base_offset);
    for batch in raft::batch::batches(bytes).map_while(Result::ok) {
        if batch.base_offset() != end {
            break;
        }
        (size, end) = (size + batch.bytes().len(), batch.next_offset());
    }
    (size, end)
}
