//! The file renames that replace old segments with a cleaned segment, known as a swap. The functions return
//! lists of renames instead of performing them, so that a test can simulate a crash after any step.
//!
//! After a crash, the next startup completes or rolls back the swap (see `log/inventory.rs`). If any
//! `.cleaned` file still exists, the old segments are kept. If all of them were renamed to `.swap`, the
//! cleaned segment replaces the old ones.
//!
//! In the last step, the `.log` file is renamed before its indexes. As long as a `.log.swap` file exists,
//! recovery deletes all segment files in its offset range that have regular names, and would delete the new
//! indexes too.

use std::path::{Path, PathBuf};

use crate::names::FileKind;
use crate::segment::CleanedSegment;

/// The source and target of a rename. The source may not exist.
pub(crate) type Rename = (PathBuf, PathBuf);

/// The name of a cleaned file that has not replaced the old files yet.
fn swap_path(dir: &Path, kind: FileKind, base_offset: i64) -> PathBuf {
    dir.join(kind.name(base_offset) + ".swap")
}

/// Renames `.cleaned` files to `.swap`.
pub(crate) fn begin(dir: &Path, base_offset: i64) -> Vec<Rename> {
    let rename = |kind| (CleanedSegment::path(dir, kind, base_offset), swap_path(dir, kind, base_offset));
    FileKind::SEGMENT.map(rename).into()
}

/// Renames the files of the old segments to `.deleted`, including their producer snapshots. The first
/// segment's snapshot is kept, because the cleaned segment has the same base offset.
pub(crate) fn remove_old(dir: &Path, base_offsets: &[i64]) -> Vec<Rename> {
    let mut renames = Vec::new();
    for (at, &base_offset) in base_offsets.iter().enumerate() {
        let snapshot = (at > 0).then_some(FileKind::Snapshot);
        for kind in FileKind::SEGMENT.into_iter().chain(snapshot) {
            let name = kind.name(base_offset);
            renames.push((dir.join(&name), dir.join(name + ".deleted")));
        }
    }
    renames
}

/// Renames `.swap` files to their final names.
pub(crate) fn complete(dir: &Path, base_offset: i64) -> Vec<Rename> {
    let rename = |kind: FileKind| (swap_path(dir, kind, base_offset), dir.join(kind.name(base_offset)));
    FileKind::SEGMENT.map(rename).into()
}

/// The files of a swap that has begun but is not complete.
pub(crate) fn swap_files(dir: &Path, base_offset: i64) -> [PathBuf; 4] {
    FileKind::SEGMENT.map(|kind| swap_path(dir, kind, base_offset))
}
