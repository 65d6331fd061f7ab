//! The Linux backend.

use std::fs::{self, File};
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::{Advice, FallocateFlags, OFlags, fadvise, fallocate, sendfile, syncfs};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

use crate::error::StorageError;

/// Whether [`sync_logs`] is a single system call.
pub(crate) const SYNCS_IN_ONE_CALL: bool = true;

/// Syncs the whole file system of `file` with `syncfs`, which reports write errors since Linux 5.8.
pub(crate) fn sync_logs(dir: &Path, file: &File) -> Result<(), StorageError> {
    syncfs(file).map_err(|e| StorageError::of("sync", dir)(e.into()))
}

/// Whether the byte at `position` exists, and can be read without waiting for the disk. Returns true if the file system
/// does not support this test.
#[inline]
pub(crate) fn is_cached(file: BorrowedFd<'_>, position: u64) -> bool {
    let read = preadv2(file, &mut [IoSliceMut::new(&mut [0])], position, ReadWriteFlags::NOWAIT);
    !matches!(read, Ok(0) | Err(Errno::AGAIN))
}

/// Reads a range of a file into the page cache without copying it, and returns the number of bytes. Unlike
/// `POSIX_FADV_WILLNEED`, this waits for the disk and keeps the kernel's read-ahead going.
pub(crate) fn load(file: BorrowedFd<'_>, mut position: u64, length: usize) -> io::Result<usize> {
    let null = open_device(Path::new("/dev/null"))?;
    Ok(sendfile(null, file, Some(&mut position), length)?)
}

/// Opens a file for reads that bypass the page cache, unless its file system cannot do that.
pub(crate) fn open_uncached(path: &Path) -> io::Result<File> {
    match File::options().read(true).custom_flags(OFlags::DIRECT.bits().cast_signed()).open(path) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => File::open(path),
        opened => opened,
    }
}

/// In a chroot, a device's path may be an ordinary file, which must not receive records.
fn open_device(path: &Path) -> io::Result<File> {
    if !fs::metadata(path)?.file_type().is_char_device() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    File::options().write(true).open(path)
}

/// Reserves disk space without changing the file's size. Does nothing if the file system does not support
/// that.
pub(crate) fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    match fallocate(file, FallocateFlags::KEEP_SIZE, 0, bytes) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        done => Ok(done?),
    }
}

/// Evicts a range of a file from the page cache. The file must have been synced, because dirty pages are not
/// evicted.
pub(crate) fn evict(file: BorrowedFd<'_>, position: u64, length: u64) -> io::Result<()> {
    Ok(fadvise(file, position, NonZeroU64::new(length), Advice::DontNeed)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_file_is_not_taken_for_the_null_device() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(open_device(file.path()).is_err());
        assert!(open_device(Path::new("/dev/null")).is_ok());
    }
}
