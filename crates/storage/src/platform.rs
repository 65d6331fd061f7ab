//! What differs between operating systems: locks, syncs of many files, and the page cache.
//!
//! Both backends have the same items. The feature `portable` selects the portable backend on Linux, so that tests run it there.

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

/// Takes a lock that lasts until `file` is closed, and that also keeps out the other threads of this process. Returns false
/// if somebody has it.
fn try_lock(file: &File, path: &Path) -> Result<bool, StorageError> {
    match flock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(e) => Err(StorageError::of("lock", path)(e.into())),
    }
}

/// Takes the lock that Java's `FileChannel.tryLock` takes (a POSIX record lock), so that Apache Kafka and this
/// process keep each other out. The process loses this lock when it closes any other descriptor of the file. Between
/// two minikafka processes [`try_lock`] is therefore the lock that counts.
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
    fn a_directory_has_one_owner_before_and_after_a_sync_of_all_logs() {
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
