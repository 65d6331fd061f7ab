//! What differs between operating systems: locks, syncs of many files, and the page cache.
//!
//! There is a Linux backend and a portable backend, with the same interface. The Cargo feature `portable`
//! selects the portable backend on Linux, so that it can be tested there.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use self::linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub(crate) use self::portable::*;

use std::fs::File;
use std::path::Path;

use rustix::fs::{FlockOperation, fcntl_lock, flock};
use rustix::io::Errno;

use crate::error::StorageError;

/// Opens the lock file of a log directory, or creates it.
fn open_lock_file(path: &Path) -> Result<File, StorageError> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path);
    file.map_err(StorageError::of("open", path))
}

/// Takes an exclusive `flock` lock, which is held until `file` is closed. It excludes other processes as well
/// as other threads of this process. Returns false if the lock is already held.
fn try_lock(file: &File, path: &Path) -> Result<bool, StorageError> {
    match flock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(e) => Err(StorageError::of("lock", path)(e.into())),
    }
}

/// Takes a POSIX record lock, as Java's `FileChannel.tryLock` does, so that Apache Kafka and minikafka cannot
/// use the same directory at once. Returns false if the lock is already held.
///
/// A process loses a record lock as soon as it closes any descriptor of the file. So minikafka processes rely
/// on [`try_lock`] to exclude each other.
fn try_lock_as_java(file: &File, path: &Path) -> Result<bool, StorageError> {
    match fcntl_lock(file, FlockOperation::NonBlockingLockExclusive) {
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
        let (dir, lock_file) = (temp.path(), temp.path().join(".lock"));
        fs::create_dir(dir.join("a-0")).unwrap();
        for file in [".DS_Store", "notes-1", "a-0/.DS_Store", "a-0/00000000000000000000.log"] {
            fs::write(dir.join(file), "x").unwrap();
        }
        let lock = DirLock::take(dir, &lock_file).unwrap().unwrap();
        assert!(DirLock::take(dir, &lock_file).unwrap().is_none());
        lock.sync_logs(dir).unwrap();
        assert!(DirLock::take(dir, &lock_file).unwrap().is_none());
    }
}
