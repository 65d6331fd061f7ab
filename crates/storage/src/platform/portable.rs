//! The portable backend, for macOS and other Unix systems.
//!
//! On macOS, `fsync` only sends data to the drive, which may keep it in a volatile cache. `F_FULLFSYNC` also
//! flushes that cache, including the data of all earlier `fsync` calls. `File::sync_all` and
//! `File::sync_data` use `F_FULLFSYNC` on macOS, while `rustix::fs::fsync` is the plain `fsync`.

use std::fs::{self, DirEntry, File};
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;

use crate::error::StorageError;
use crate::names::PartitionDir;

/// Whether [`sync_logs`] is a single system call.
pub(crate) const SYNCS_IN_ONE_CALL: bool = false;

/// Syncs the files of all replicas. Each file is sent to the drive with a plain `fsync`. Flushing the drive's
/// cache is the slow part, so that is done only once, with `file`, which is any open file in `dir`.
pub(crate) fn sync_logs(dir: &Path, file: &File) -> Result<(), StorageError> {
    for folder in list(dir)? {
        let kind = folder.file_name().to_str().and_then(PartitionDir::parse);
        if matches!(kind, Some(PartitionDir::Current(_))) && folder.path().is_dir() {
            list(&folder.path())?.iter().try_for_each(|file| hand_over(&file.path()))?;
            hand_over(&folder.path())?;
        }
    }
    hand_over(dir)?;
    file.sync_all().map_err(StorageError::of("sync", dir))
}

fn list(dir: &Path) -> Result<Vec<DirEntry>, StorageError> {
    fs::read_dir(dir).and_then(Iterator::collect).map_err(StorageError::of("list", dir))
}

/// Sends a file or directory to the drive with a plain `fsync`. Does nothing if it has been deleted in the
/// meantime.
fn hand_over(path: &Path) -> Result<(), StorageError> {
    match File::open(path) {
        Ok(file) => rustix::fs::fsync(file).map_err(|e| StorageError::of("sync", path)(e.into())),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(StorageError::of("open", path)(e)),
    }
}

/// Always returns true, because there is no cheap and portable way to query the page cache. All reads are
/// therefore assumed to be fast.
pub(crate) fn is_cached(_file: BorrowedFd<'_>, _position: u64) -> bool {
    true
}

/// Always fails, because there is no portable way to fill the page cache without copying the data.
pub(crate) fn load(_file: BorrowedFd<'_>, _position: u64, _length: usize) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Opens a file for ordinary reads, because there is no portable way to bypass the page cache.
pub(crate) fn open_uncached(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Does nothing. `posix_fallocate` would increase the file's size, but the size must show where the records
/// end.
pub(crate) fn reserve(_file: &File, _bytes: u64) -> io::Result<()> {
    Ok(())
}

/// Does nothing, because there is no portable way to evict a file from the page cache.
pub(crate) fn evict(_file: BorrowedFd<'_>, _position: u64, _length: u64) -> io::Result<()> {
    Ok(())
}
