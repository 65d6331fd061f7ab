//! The renames that replace old segments by a cleaned one, as a list, so that a test can stop at any step.
//!
//! After a crash the next open completes or cancels the swap ([`crate::log`], its inventory). While there is a
//! `.cleaned` file, the old files count. Once all files are `.swap`, the new ones count. The `.log` file gets its
//! final name first: before that, recovery takes every file with a final name in its range for an old file.

use std::path::{Path, PathBuf};

use crate::names::FileKind;
use crate::segment::CleanedSegment;

/// One rename: from, to. The file may be missing.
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

/// Renames the old files to `.deleted`, together with the producer snapshots of segments that no longer exist.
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
