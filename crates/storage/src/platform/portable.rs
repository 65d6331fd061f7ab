//! The portable backend, for macOS and other Unix systems.
//!
//! On macOS `fsync` only hands data to the drive. `F_FULLFSYNC` also empties the drive's cache, with everything that was
//! handed over before. `File::sync_all` and `File::sync_data` are `F_FULLFSYNC` there, and `rustix::fs::fsync` is not.

use std::fs::{self, DirEntry, File};
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;

use super::{open_lock_file, try_lock, try_lock_as_java};
use crate::error::StorageError;
use crate::names::PartitionDir;

/// The lock of a log directory. It is released when this is dropped.
#[derive(Debug)]
pub(crate) struct DirLock {
    /// Is closed first. Otherwise its end could release the record lock of the next owner in this process.
    lock_file: File,
    _dir: File,
}

impl DirLock {
    pub(crate) const SYNCS_IN_ONE_CALL: bool = false;

    /// `None` if somebody has the lock. On macOS and the BSDs, the two kinds of lock on one file exclude each other, even in
    /// one process. So only Java's lock is on the file, and the other one is on the directory.
    pub(crate) fn take(dir: &Path, lock_file: &Path) -> Result<Option<Self>, StorageError> {
        let opened = File::open(dir).map_err(StorageError::of("open", dir))?;
        if !try_lock(&opened, dir)? {
            return Ok(None);
        }
        let file = open_lock_file(lock_file)?;
        Ok(try_lock_as_java(&file, lock_file)?.then_some(Self { lock_file: file, _dir: opened }))
    }

    /// Hands the files of each replica to the drive, and then empties the drive's cache once. That is the slow part.
    pub(crate) fn sync_logs(&self, dir: &Path) -> Result<(), StorageError> {
        for folder in list(dir)? {
            let kind = folder.file_name().to_str().and_then(PartitionDir::parse);
            if matches!(kind, Some(PartitionDir::Current(_))) && folder.path().is_dir() {
                list(&folder.path())?.iter().try_for_each(|file| hand_over(&file.path()))?;
                hand_over(&folder.path())?;
            }
        }
        hand_over(dir)?;
        self.lock_file.sync_all().map_err(StorageError::of("sync", dir))
    }
}

fn list(dir: &Path) -> Result<Vec<DirEntry>, StorageError> {
    fs::read_dir(dir).and_then(Iterator::collect).map_err(StorageError::of("list", dir))
}

/// Hands a file or folder to the drive, unless it was deleted meanwhile.
fn hand_over(path: &Path) -> Result<(), StorageError> {
    match File::open(path) {
        Ok(file) => rustix::fs::fsync(file).map_err(|e| StorageError::of("sync", path)(e.into())),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(StorageError::of("open", path)(e)),
    }
}

/// There is no cheap way to ask the page cache. So every disk is taken for a fast one.
pub(crate) fn is_cached(_file: BorrowedFd<'_>, _position: u64) -> bool {
    true
}

/// Reserves nothing. `posix_fallocate` would change the size of the file, which says where the records end.
pub(crate) fn reserve(_file: &File, _bytes: u64) -> io::Result<()> {
    Ok(())
}

/// There is no portable way to take a file out of the page cache.
pub(crate) fn evict(_file: BorrowedFd<'_>, _position: u64, _length: u64) -> io::Result<()> {
    Ok(())
}
