//! Keeps the old segments while a follower fetches its records again.
//!
//! The segments move to a subfolder, and the log continues as after a truncation. They are deleted only when the new ones are
//! synced. If the leader or this node fails before that, they move back. The name of the subfolder changes in one step, so a
//! crash at any moment leaves one of these:
//!
//! | subfolder | meaning | the next open |
//! |---|---|---|
//! | `replaced.moving` | the old segments are on their way out or back | moves them back |
//! | `replaced` | the log has new segments in their place | moves the old ones back, unless the new ones reach as far |
//! | `replaced.done` | the new segments are synced | removes the old ones |
//!
//! Old segments that may have records which the new ones lack stay, as `replaced.<number>.quarantined`.
//!
//! Apache Kafka ignores the subfolder, and finds a shorter log.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use super::Log;
use super::api::{DoomedFiles, OpenArgs};
use super::clean::rename_all;
use super::error::OpenError;
use super::flush::sync_files;
use super::inventory::{list, logs_named, next_offset_of, remove};
use crate::dirs::remove_dir;
use crate::durable;
use crate::error::StorageError;
use crate::leader_epochs::LEADER_EPOCH_FILE;
use crate::names::FileKind;

const MOVING: &str = "replaced.moving";
const REPLACED: &str = "replaced";
const DONE: &str = "replaced.done";

impl Log {
    /// Sets aside the segments from the one with `offset` on. The log then ends at or below `offset`.
    pub fn begin_replacement(&mut self, offset: i64) -> Result<DoomedFiles, StorageError> {
        self.cancel_swap()?;
        self.close()?;
        self.set_aside(offset).map_err(StorageError::lasting)
    }

    fn set_aside(&mut self, offset: i64) -> Result<DoomedFiles, StorageError> {
        let base_offset = self.segments[self.segment_index(offset)].base_offset();
        let log_end = self.log_end_offset;
        self.manifest().update(|entries| entries.synced_to = log_end)?;
        let moving = self.dir.join(MOVING);
        fs::create_dir(&moving).map_err(StorageError::of("create", &moving))?;
        durable::replace(&moving.join(LEADER_EPOCH_FILE), self.epochs.known.encode().as_bytes())?;
        move_files(&files_from(&self.dir, base_offset)?, &self.dir, &moving)?;
        rename_folder(&self.dir, MOVING, REPLACED)?;
        self.is_replacing = true;
        if base_offset <= self.log_start_offset {
            return self.truncate_fully_and_start_at(offset.min(self.log_start_offset));
        }
        let doomed = self.cut_off(base_offset)?;
        // The segment before stays as it is, so that the old ones fit after it again.
        self.roll(self.appended_ms)?;
        Ok(doomed)
    }

    /// Syncs the new records. Returns the old segments for removal, if all their records were replaced.
    pub fn finish_replacement(&mut self, is_all_replaced: bool) -> Result<DoomedFiles, StorageError> {
        self.flush(i64::MAX)?;
        retire(&self.dir, is_all_replaced).map_err(StorageError::lasting)?;
        self.is_replacing = false;
        self.listed_to = 0;
        self.record_truncation(0).map_err(StorageError::lasting)?;
        Ok(DoomedFiles { paths: vec![self.dir.join(DONE)], log_bytes: 0 })
    }

    /// Keeps the segments with the records from `offset` on in a subfolder, before the log is truncated there.
    pub fn quarantine_from(&mut self, offset: i64) -> Result<(), StorageError> {
        if offset >= self.log_end_offset {
            return Ok(());
        }
        let folder = self.dir.join(quarantine_name(&self.dir));
        durable::create_dir_all(&folder).map_err(StorageError::of("create", &folder))?;
        for (at, segment) in self.segments[self.segment_index(offset)..].iter().enumerate() {
            let (from, to) =
                (segment.path(FileKind::Log), folder.join(FileKind::Log.name(segment.base_offset())));
            // The truncation changes only the first file, and removes the others.
            if at == 0 || fs::hard_link(&from, &to).is_err() {
                fs::copy(&from, &to).map_err(StorageError::of("copy", &from))?;
            }
            sync_files(&[to])?;
        }
        tracing::warn!("The records from offset {offset} on are kept in {}", folder.display());
        durable::sync_dir(&folder)
    }

    /// Removes the new records, and brings the old segments back.
    pub fn cancel_replacement(&mut self) -> Result<(), StorageError> {
        let args =
            OpenArgs { log_start_offset: self.log_start_offset, ..OpenArgs::new_log(self.appended_ms) };
        let reopened = Self::open_with(&self.dir, self.config.clone(), args, self.manifest.clone());
        let (mut log, _) = reopened.map_err(|error| match error {
            OpenError::Io(error) => error.lasting(),
            other => StorageError::of("open", &*self.dir)(std::io::Error::other(other)),
        })?;
        log.generation = self.generation + 1;
        log.ages = self.ages.take();
        *self = log;
        Ok(())
    }
}

/// Whether a folder with these entries has a replacement that did not end.
pub(super) fn is_interrupted(names: &[OsString]) -> bool {
    names.iter().any(|name| name == MOVING || name == REPLACED || name == DONE)
}

/// Ends an interrupted replacement before the log is opened.
pub(super) fn recover(dir: &Path, args: &mut OpenArgs) -> Result<(), StorageError> {
    let [moving, replaced, done] = [MOVING, REPLACED, DONE].map(|name| dir.join(name));
    if done.exists() {
        remove_dir(&done)?;
    }
    if replaced.exists() {
        let (old, new) = (logs_named(&list(&replaced)?, ""), logs_named(&list(dir)?, ""));
        let end = |dir: &Path, base_offset: Option<&i64>| {
            base_offset.map_or(Ok(0), |base| next_offset_of(&dir.join(FileKind::Log.name(*base)), *base))
        };
        let old_end = end(&replaced, old.last())?;
        let is_complete = end(dir, new.last())? >= old_end;
        let Some(&old_start) = old.first().filter(|_| !is_complete) else {
            retire(dir, args.recovery_point >= old_end)?;
            return remove_dir(&done);
        };
        tracing::warn!(log = %dir.display(), "the records were not all fetched again, so the old segments are restored");
        // A checkpoint has no log start that the name of the first segment shows.
        args.log_start_offset = args.log_start_offset.max(new.first().copied().unwrap_or(0));
        let before = new.range(..old_start).next_back();
        let overlaps = end(dir, before)? > old_start;
        let from = before.copied().filter(|_| overlaps).unwrap_or(old_start);
        files_from(dir, from)?.iter().try_for_each(|name| remove(&dir.join(name)))?;
        durable::sync_dir(dir)?;
        rename_folder(dir, REPLACED, MOVING)?;
    }
    if moving.exists() {
        move_files(&list(&moving)?, &moving, dir)?;
        remove_dir(&moving)?;
    }
    Ok(())
}

/// Renames the folder of the old segments, so that they never come back.
fn retire(dir: &Path, is_all_replaced: bool) -> Result<(), StorageError> {
    if is_all_replaced {
        remove_dir(&dir.join(DONE))?;
        return rename_folder(dir, REPLACED, DONE);
    }
    let kept = quarantine_name(dir);
    tracing::warn!(
        "Some records may not have been refetched, so the old segments are kept in {}",
        dir.join(&kept).display()
    );
    rename_folder(dir, REPLACED, &kept)
}

/// An unused name for a subfolder that only an administrator removes.
fn quarantine_name(dir: &Path) -> String {
    let mut names = (1..u32::MAX).map(|number| format!("{REPLACED}.{number}.quarantined"));
    names.find(|name| !dir.join(name).exists()).unwrap_or_default()
}

/// The files of the segments from `base_offset` on, last first. The producer snapshot at that offset describes earlier records.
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

fn rename_folder(dir: &Path, from: &str, to: &str) -> Result<(), StorageError> {
    fs::rename(dir.join(from), dir.join(to)).map_err(StorageError::of("rename", dir.join(from)))?;
    durable::sync_dir(dir)
}
