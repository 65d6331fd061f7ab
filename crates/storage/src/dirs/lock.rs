//! The lock of a log directory, which consists of two locks:
//!
//! | Lock | Keeps out |
//! |---|---|
//! | `flock` on the directory | Other processes and threads on this machine, and systemd's cleaner of old files in /tmp |
//! | A POSIX record lock on `.lock` | Apache Kafka, which takes the same lock, and other machines that mount the directory |
//!
//! The two are on different files, because on NFS, SMB, 9p and macOS they would conflict with each other on
//! one file, even within one process.

use std::fs::File;
use std::path::Path;

use rustix::fs::{FlockOperation, fcntl_lock, flock};
use rustix::io::Errno;

use crate::error::StorageError;

/// The file with the record lock.
pub(super) const FILE: &str = ".lock";

/// The lock of a log directory. It is released when this is dropped.
#[derive(Debug)]
pub(super) struct DirLock {
    /// Holds the record lock. A process loses that lock when it closes any descriptor of the file, so only
    /// the holder of the `flock` may open the file. For the same reason, this field is dropped first.
    pub(super) file: File,
    _dir: File,
}

impl DirLock {
    /// Locks a log directory, or returns `None` if it is already locked.
    pub(super) fn take(path: &Path) -> Result<Option<Self>, StorageError> {
        let dir = File::open(path).map_err(StorageError::of("open", path))?;
        if !is_taken(flock(&dir, FlockOperation::NonBlockingLockExclusive), path)? {
            return Ok(None);
        }

        let path = path.join(FILE);
        let file = File::options().read(true).write(true).create(true).truncate(false).open(&path);
        let file = file.map_err(StorageError::of("open", &path))?;
        let is_taken = is_taken(fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive), &path)?;
        Ok(is_taken.then_some(Self { file, _dir: dir }))
    }
}

/// Whether an attempt to lock `path` has succeeded. False if someone else holds the lock.
fn is_taken(attempt: rustix::io::Result<()>, path: &Path) -> Result<bool, StorageError> {
    match attempt {
        Ok(()) => Ok(true),
        Err(Errno::ACCESS | Errno::AGAIN) => Ok(false),
        Err(e) => Err(StorageError::of("lock", path)(e.into())),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn syncing_all_logs_does_not_release_the_directory_lock() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        fs::create_dir(dir.join("a-0")).unwrap();
        for file in [".DS_Store", "notes-1", "a-0/.DS_Store", "a-0/00000000000000000000.log"] {
            fs::write(dir.join(file), "x").unwrap();
        }
        let lock = DirLock::take(dir).unwrap().unwrap();
        assert!(DirLock::take(dir).unwrap().is_none());
        crate::platform::sync_logs(dir, &lock.file).unwrap();
        assert!(DirLock::take(dir).unwrap().is_none());
    }

    /// The cleaner of /tmp skips a directory with an `flock`. On NFS, one on the file would conflict with the record lock.
    #[test]
    #[cfg(target_os = "linux")]
    fn flock_is_on_the_directory_and_not_on_the_lock_file() {
        let dir = tempfile::tempdir().unwrap();
        let _lock = DirLock::take(dir.path()).unwrap().unwrap();

        assert!(File::open(dir.path()).unwrap().try_lock().is_err());
        assert!(File::open(dir.path().join(FILE)).unwrap().try_lock().is_ok());
    }
}
