//! Lists the files in a replica's directory, and cleans them up before the log is opened.
//!
//! The steps are in the same order as in Kafka. First, files of an unfinished deletion or compaction are
//! removed. Then, a compaction that reached the `.swap` stage is completed. Finally, indexes without a
//! segment are removed.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::error::OpenError;
use crate::durable;
use crate::error::StorageError;
use crate::names::{FileKind, MANIFEST_FILE};
use crate::scan::{BatchScan, Depth, Step};
use crate::segment::mark_file_deleted;
use crate::segment_file::SegmentFile;

/// The files in a replica's directory.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// Base offset and size of the `.log` files.
    pub(super) logs: BTreeMap<i64, u64>,
    /// Offsets of the `.snapshot` files, in order.
    pub(super) snapshots: Vec<i64>,
    /// Base offset and size of the `.txnindex` files.
    pub(super) txn_indexes: BTreeMap<i64, u64>,
    /// Base offsets of the segments with records but without an offset index.
    pub(super) without_index: BTreeSet<i64>,
    /// Base offset of the last segment for which compaction left temporary files behind.
    pub(super) cleaned_to: Option<i64>,
    /// Number of files that were removed.
    pub(super) removed: usize,
}

impl Inventory {
    /// Completes interrupted operations, removes orphaned files, and lists what remains. `names` are the
    /// entries of `dir`.
    pub(super) fn take(dir: &Path, mut names: Vec<OsString>) -> Result<Inventory, OpenError> {
        let mut inventory = Inventory::default();
        names.retain(|name| name != MANIFEST_FILE);

        // Complete any interrupted operations first. That removes their temporary files, so note beforehand
        // which segments the cleaner was working on.
        if names.iter().any(is_unfinished) {
            let replaced = &logs_named(&names, ".deleted") & &logs_named(&names, "");
            let cleaned = [replaced, logs_named(&names, ".cleaned"), logs_named(&names, ".swap")];
            inventory.cleaned_to = cleaned.into_iter().flatten().max();
            inventory.removed = finish(dir, &names)?;
            names = list(dir)?;
        }

        let files: Vec<_> = names.iter().filter_map(|name| file_of(name.to_str()?)).collect();
        let of = |kind| files.iter().filter(move |file| file.0 == kind).map(|file| file.1);
        let [logs, indexed, with_txn_index] = [FileKind::Log, FileKind::Index, FileKind::TxnIndex]
            .map(|kind| of(kind).collect::<BTreeSet<_>>());
        let stat = |kind: FileKind, offset| {
            let path = dir.join(kind.name(offset));
            fs::metadata(&path).map_err(StorageError::of("stat", path))
        };

        // Collect the segments and the sizes of their files.
        for &offset in &logs {
            let log = stat(FileKind::Log, offset)?;
            if !log.is_file() {
                let path = dir.join(FileKind::Log.name(offset));
                return Err(OpenError::NotALog { path, reason: "not a file".into() });
            }
            inventory.logs.insert(offset, log.len());
            if with_txn_index.contains(&offset) {
                inventory.txn_indexes.insert(offset, stat(FileKind::TxnIndex, offset)?.len());
            }
            if log.len() > 0 && !indexed.contains(&offset) {
                inventory.without_index.insert(offset);
            }
        }

        inventory.snapshots = of(FileKind::Snapshot).collect();
        inventory.snapshots.sort_unstable();

        // Remove indexes whose `.log` file is gone.
        for &(kind, offset) in
            files.iter().filter(|(kind, at)| *kind != FileKind::Snapshot && !logs.contains(at))
        {
            remove(&dir.join(kind.name(offset)))?;
            inventory.removed += 1;
        }
        Ok(inventory)
    }
}

/// The base offsets of the files named `<offset>.log<suffix>`.
pub(super) fn logs_named(names: &[OsString], suffix: &str) -> BTreeSet<i64> {
    let files = names.iter().filter_map(|name| FileKind::parse(name.to_str()?.strip_suffix(suffix)?));
    files.filter(|(kind, _)| *kind == FileKind::Log).map(|(_, offset)| offset).collect()
}

/// Parses a file name into its kind and offset. Returns `None` for an index or snapshot unless the offset in
/// its name has exactly twenty digits. A `.log` file is accepted with any number of digits.
fn file_of(name: &str) -> Option<(FileKind, i64)> {
    FileKind::parse(name).filter(|&(kind, offset)| kind == FileKind::Log || kind.name(offset) == name)
}

pub(super) fn list(dir: &Path) -> Result<Vec<OsString>, StorageError> {
    let entries = fs::read_dir(dir).map_err(StorageError::of("list", dir))?;
    entries.map(|entry| Ok(entry.map_err(StorageError::of("list", dir))?.file_name())).collect()
}

fn is_unfinished(name: &OsString) -> bool {
    let name = name.to_string_lossy();
    [".deleted", ".cleaned", ".swap", ".log.tmp"].iter().any(|suffix| name.ends_with(suffix))
}

/// Completes or rolls back an interrupted deletion or compaction. Returns the number of removed files.
fn finish(dir: &Path, names: &[OsString]) -> Result<usize, StorageError> {
    // A killed process may have renamed files without syncing the directory. A power loss could undo those
    // renames, but keep the removals below that rely on them.
    durable::sync_dir(dir)?;

    let offset_of = |name: &str, suffix: &str| FileKind::parse(name.strip_suffix(suffix)?);
    let mut smallest_cleaned = i64::MAX;
    let mut swaps = Vec::new();
    let mut leftovers = Vec::new();
    for name in names {
        let name = name.to_string_lossy();
        if let Some((_, offset)) = offset_of(&name, ".cleaned") {
            smallest_cleaned = smallest_cleaned.min(offset);
        }
        if name.ends_with(".deleted") || name.ends_with(".cleaned") || name.ends_with(".log.tmp") {
            leftovers.push(dir.join(&*name));
        } else if let Some((kind, offset)) = offset_of(&name, ".swap") {
            swaps.push((kind, offset, dir.join(&*name)));
        }
    }

    // Find the `.swap` files that must be discarded. Compaction renames its output from `.cleaned` to
    // `.swap`, starting with the highest segment. If a `.cleaned` file remains, that renaming was
    // interrupted, and the `.swap` files at or above its offset are incomplete.
    let (dropped, mut swaps): (Vec<_>, Vec<_>) =
        swaps.into_iter().partition(|(_, offset, _)| *offset >= smallest_cleaned);
    let mut removed = dropped.len() + leftovers.len();
    if !dropped.is_empty() {
        // Remove the `.swap` files before the `.cleaned` files. If a crash left only the `.swap` files, the
        // next startup would mistake them for a complete swap.
        dropped.iter().try_for_each(|(_, _, path)| remove(path))?;
        durable::sync_dir(dir)?;
    }
    leftovers.iter().try_for_each(remove)?;

    // The remaining swaps are complete. Delete the old segments that each of them replaces.
    for (_, offset, path) in swaps.iter().filter(|(kind, ..)| *kind == FileKind::Log) {
        let next_offset = next_offset_of(path, *offset)?;
        for name in names {
            if let Some((kind, base)) = name.to_str().and_then(FileKind::parse)
                && kind != FileKind::Snapshot
                && (*offset..next_offset.max(*offset + 1)).contains(&base)
                && let Some(renamed) = mark_file_deleted(&dir.join(name))?
            {
                remove(&renamed)?;
                removed += 1;
            }
        }
    }

    // Only the `.swap` name says that the old segments are replaced, so their deletion must be durable first.
    if !swaps.is_empty() {
        durable::sync_dir(dir)?;
    }

    // Give the `.swap` files their final names, starting with the `.log` file. In the opposite order, a crash
    // could leave renamed indexes next to a `.log.swap` file. The next startup would mistake them for the old
    // segment's indexes, and delete them.
    swaps.sort_unstable_by_key(|(kind, ..)| *kind != FileKind::Log);
    for (kind, offset, path) in swaps {
        fs::rename(&path, dir.join(kind.name(offset))).map_err(StorageError::of("rename", &path))?;
    }
    Ok(removed)
}

/// The offset after the last batch of a `.log` file. Reads all headers.
pub(super) fn next_offset_of(path: &Path, base_offset: i64) -> Result<i64, StorageError> {
    let read = || -> io::Result<i64> {
        let file = SegmentFile::open(path, base_offset, false)?;
        let mut next = base_offset;
        let mut scan = BatchScan::new(&file, 0, file.len()?, Depth::Header);
        while let Step::Batch(header) = scan.step()? {
            next = header.next_offset();
        }
        Ok(next)
    };
    read().map_err(StorageError::of("read", path))
}

/// Removes a file, and succeeds if it does not exist.
pub(super) fn remove(path: &PathBuf) -> Result<(), StorageError> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(StorageError::of("remove", path)(e)),
        _ => Ok(()),
    }
}
