//! Repairs the metadata log after a power loss, or after it was copied from a running node. This runs only if
//! the log fails to open. The "synced end" is the offset up to which the log was synced, according to its
//! checkpoint file.
//!
//! - If an old segment is invalid or missing, but the newest snapshot covers it, all segments that the
//!   snapshot covers are removed. Retention may have deleted a segment while the directory was being copied.
//! - If a batch at or above the synced end is invalid or missing, the log is truncated there, even if valid
//!   batches follow. Unsynced pages and segments reach the disk in any order.
//! - The last segment may end below the synced end, because it may have been copied before the checkpoint
//!   file was. But it must then end with a complete batch. An incomplete batch is not accepted, because it
//!   looks the same as a synced batch with a corrupt length.
//! - As in Kafka, a log without any segment starts at its newest snapshot. If there is no snapshot either, it
//!   starts empty.
//!
//! Removed bytes are kept in `.quarantined` files. Any other damage counts as corruption: the repair fails,
//! and no file is changed.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use raft::QuorumState;
use storage::durable;
use storage::names::{FileKind, quarantine_path};

use super::{OpenError, read_quorum_state};

/// Returns the log end offset after the repair, or `None` if the log is corrupt.
pub(super) fn repair(dir: &Path, snapshot_end: i64, synced_end: i64) -> Result<Option<i64>, OpenError> {
    let path = |base_offset: i64| dir.join(FileKind::Log.name(base_offset));
    let segments = base_offsets(dir)?;
    if segments.is_empty() {
        return Ok(Some(0));
    }

    // Start at the segment where the snapshot ends, and scan forward to the first invalid batch or gap.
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

    // If the valid batches end below the offset that was synced, records are missing. That is tolerated only
    // if the log is not empty and has no invalid bytes, so that its last segment ends with a complete batch.
    // Anything else is corruption.
    let rest = &bytes[valid_bytes..];
    let later = &segments[last + 1..];
    if end < synced_end && (end == 0 || !later.is_empty() || !rest.is_empty()) {
        return Ok(None);
    }

    // Remove everything after the valid part.
    if !rest.is_empty() {
        // Keep a copy of the invalid bytes, and report that records may have been lost. The storage layer
        // removes an ordinary torn write by itself, so this is some other damage. The bytes may even be
        // committed records: the stored offset up to which the log was synced can be too low after a power
        // loss, or after Apache Kafka has used the directory.
        let segment = path(segments[last]);
        let copy = quarantine_path(&segment, valid_bytes as u64);
        let cause = format!(
            "is truncated at offset {end}, where it is invalid. The rest is kept in {}",
            copy.display()
        );
        report_lost_records(dir, &cause)?;
        durable::replace(&copy, rest)?;
        let file = File::options().write(true).open(segment)?;
        file.set_len(valid_bytes as u64)?;
        durable::sync_all(&file, dir)?;
    }
    quarantine(dir, later, "follow an incomplete write")?;

    // Check the old segments, whose records are all covered by the snapshot. If any of them is damaged,
    // remove all of them.
    for pair in segments[..=first].windows(2) {
        let bytes = fs::read(path(pair[0]))?;
        if valid_prefix(&bytes, pair[0]) != (bytes.len(), pair[1]) {
            quarantine(dir, &segments[..first], "are damaged or incomplete, and are covered by a snapshot")?;
            break;
        }
    }
    Ok(Some(end))
}

/// Logs that the metadata log may have lost records that this node has acknowledged. Also sets the flag
/// `is_newcomer` in `quorum-state`.
///
/// With its shorter log, this node could vote for a candidate that lacks those records. The flag makes it
/// vote as cautiously as a node with an empty disk, until it has caught up. Only a static quorum has this
/// protection, because the `quorum-state` file of a dynamic quorum cannot store the flag.
pub(super) fn report_lost_records(dir: &Path, cause: &str) -> Result<(), OpenError> {
    tracing::error!(
        "The metadata log in {} {cause}. The missing records are fetched from the quorum's leader. They are lost if this is \
         the only controller, or if a leader without them is elected first",
        dir.display()
    );

    // If there is no `quorum-state` file yet, create one. Setting `current_voters` selects the file format of
    // a static quorum, the only format that can store `is_newcomer`.
    let unknown = || QuorumState { current_voters: Some(Vec::new()), ..QuorumState::default() };
    let state = QuorumState { is_newcomer: true, ..read_quorum_state(dir)?.unwrap_or_else(unknown) };
    Ok(durable::replace(&dir.join(raft::quorum_state::FILE_NAME), state.encode().as_bytes())?)
}

/// Removes whole segments from the log by renaming them.
fn quarantine(dir: &Path, base_offsets: &[i64], reason: &str) -> Result<(), OpenError> {
    if base_offsets.is_empty() {
        return Ok(());
    }
    tracing::warn!(log = %dir.display(), ?base_offsets, "Renaming segments to *.quarantined, because they {reason}");
    for base_offset in base_offsets {
        let path = dir.join(FileKind::Log.name(*base_offset));
        fs::rename(&path, quarantine_path(&path, 0))?;
    }
    Ok(durable::sync_dir(dir)?)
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
    let mut size = 0;
    let mut end = base_offset;
    for batch in raft::batch::batches(bytes).map_while(Result::ok) {
        if batch.base_offset() != end {
            break;
        }
        size += batch.bytes().len();
        end = batch.next_offset();
    }
    (size, end)
}
