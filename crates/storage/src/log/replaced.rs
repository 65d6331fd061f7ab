//! Cleans up the `replaced*` subdirectories that an older release (data format 4) may have left. In that
//! release, a follower moved its old segments there while it fetched their records again. This version does
//! not create these subdirectories.
//!
//! | Subdirectory | Meaning | Action when the log is opened |
//! |---|---|---|
//! | `replaced.moving` | The old segments were being moved out or back | Move them back |
//! | `replaced` | New segments have taken their place | Move the old ones back, unless the new ones have caught up |
//! | `replaced.done` | The new segments are synced | Delete the old ones |
//!
//! Old segments that may contain records missing from the new ones are kept in
//! `replaced.<number>.quarantined`.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use super::api::OpenArgs;
use super::clean::rename_all;
use super::inventory::{list, logs_named, next_offset_of, remove};
use super::quarantine;
use crate::dirs::remove_dir;
use crate::durable;
use crate::error::StorageError;
use crate::names::FileKind;

const MOVING: &str = "replaced.moving";
const REPLACED: &str = "replaced";
const DONE: &str = "replaced.done";

/// Whether the directory listing `names` has a `replaced*` subdirectory. An older release left one behind if
/// it stopped while a follower was fetching its records again.
pub(super) fn is_interrupted(names: &[OsString]) -> bool {
    names.iter().any(|name| name == MOVING || name == REPLACED || name == DONE)
}

/// Cleans up after an older release that stopped while a follower was fetching its records again. The old
/// segments, which it had moved to a subdirectory, are either restored or given up. Runs before the log is
/// opened.
pub(super) fn recover(dir: &Path, args: &mut OpenArgs) -> Result<(), StorageError> {
    let [moving, replaced, done] = [MOVING, REPLACED, DONE].map(|name| dir.join(name));
    if done.exists() {
        remove_dir(&done)?;
    }

    if replaced.exists() {
        let old = logs_named(&list(&replaced)?, "");
        let new = logs_named(&list(dir)?, "");
        let end = |dir: &Path, base_offset: Option<&i64>| {
            base_offset.map_or(Ok(0), |base| next_offset_of(&dir.join(FileKind::Log.name(*base)), *base))
        };

        // Restore the old segments only if the newly fetched segments do not yet reach the old log end
        // offset.
        let old_end = end(&replaced, old.last())?;
        let is_complete = end(dir, new.last())? >= old_end;
        let Some(&old_start) = old.first().filter(|_| !is_complete) else {
            retire(dir, args.recovery_point >= old_end)?;
            return remove_dir(&done);
        };

        tracing::warn!(log = %dir.display(), "the records were not all fetched again, so the old segments are restored");
        // Make sure that restoring the old segments does not lower the log start offset. The checkpoint may
        // not prevent that, because it has no entry for a log that starts at its first segment.
        args.log_start_offset = args.log_start_offset.max(new.first().copied().unwrap_or(0));

        // Delete the new segments that overlap the old ones, then start moving the old ones back.
        let before = new.range(..old_start).next_back();
        let overlaps = end(dir, before)? > old_start;
        let from = before.copied().filter(|_| overlaps).unwrap_or(old_start);
        files_from(dir, from)?.iter().try_for_each(|name| remove(&dir.join(name)))?;
        durable::sync_dir(dir)?;
        rename_subdir(dir, REPLACED, MOVING)?;
    }

    if moving.exists() {
        move_files(&list(&moving)?, &moving, dir)?;
        remove_dir(&moving)?;
    }
    Ok(())
}

/// Renames the `replaced` subdirectory, which holds a follower's old segments, so that no later startup
/// restores them.
///
/// If `is_all_replaced` is set, their records have all been fetched again and synced, and the new name marks
/// the subdirectory for deletion. Otherwise, it is kept under a `*.quarantined` name.
fn retire(dir: &Path, is_all_replaced: bool) -> Result<(), StorageError> {
    if is_all_replaced {
        remove_dir(&dir.join(DONE))?;
        return rename_subdir(dir, REPLACED, DONE);
    }

    let quarantine_name = quarantine::unused_dir_name(dir);
    tracing::warn!(
        "Some records may not have been refetched, so the old segments are kept in {}",
        dir.join(&quarantine_name).display()
    );
    rename_subdir(dir, REPLACED, &quarantine_name)
}

/// The files of the segments from `base_offset` on, newest first. The producer snapshot at exactly that
/// offset is excluded, because it describes earlier records.
fn files_from(dir: &Path, base_offset: i64) -> Result<Vec<OsString>, StorageError> {
    let mut names = list(dir)?;
    names.retain(|name| match name.to_str().and_then(FileKind::parse) {
        Some((FileKind::Snapshot, offset)) => offset > base_offset,
        file => file.is_some_and(|(_, offset)| offset >= base_offset),
    });
    names.sort_unstable_by(|a, b| b.cmp(a));
    Ok(names)
}

fn move_files(names: &[OsString], from: &Path, to: &Path) -> Result<(), StorageError> {
    let renames: Vec<(PathBuf, PathBuf)> =
        names.iter().map(|name| (from.join(name), to.join(name))).collect();
    rename_all(&renames)?;
    durable::sync_dir(to)?;
    durable::sync_dir(from)
}

fn rename_subdir(dir: &Path, from: &str, to: &str) -> Result<(), StorageError> {
    fs::rename(dir.join(from), dir.join(to)).map_err(StorageError::of("rename", dir.join(from)))?;
    durable::sync_dir(dir)
}
