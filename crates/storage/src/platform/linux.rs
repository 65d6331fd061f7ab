//! The Linux backend.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::path::Path;

use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate, syncfs};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

use super::{open_lock_file, try_lock, try_lock_as_java};
use crate::error::StorageError;

/// The lock of a log directory. It is released when this is dropped.
#[derive(Debug)]
pub(crate) struct DirLock(File);

impl DirLock {
    pub(crate) const SYNCS_IN_ONE_CALL: bool = true;

    /// `None` if somebody has the lock. Linux keeps the two kinds of lock apart, so one file takes both.
    pub(crate) fn take(_dir: &Path, lock_file: &Path) -> Result<Option<Self>, StorageError> {
        let file = open_lock_file(lock_file)?;
        Ok((try_lock(&file, lock_file)? && try_lock_as_java(&file, lock_file)?).then_some(Self(file)))
    }

    /// Syncs the whole file system. Since version 5.8 Linux reports write errors here.
    pub(crate) fn sync_logs(&self, dir: &Path) -> Result<(), StorageError> {
        syncfs(&self.0).map_err(|e| StorageError::of("sync", dir)(e.into()))
    }
}

/// Whether a byte can be read without a wait for the disk. True if the file system cannot tell.
#[inline]
pub(crate) fn is_cached(file: BorrowedFd<'_>, position: u64) -> bool {
    let read = preadv2(file, &mut [IoSliceMut::new(&mut [0])], position, ReadWriteFlags::NOWAIT);
    !matches!(read, Err(Errno::AGAIN))
}

/// Reserves disk space without a change of the file's size, if the file system can.
pub(crate) fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    match fallocate(file, FallocateFlags::KEEP_SIZE, 0, bytes) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        done => Ok(done?),
    }
}

/// Takes a part of a synced file out of the page cache.
pub(crate) fn evict(file: BorrowedFd<'_>, position: u64, length: u64) -> io::Result<()> {
    Ok(fadvise(file, position, NonZeroU64::new(length), Advice::DontNeed)?)
}
