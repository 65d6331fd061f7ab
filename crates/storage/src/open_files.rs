//! The `.log` files that are open: a cache with a bound, for the whole process.
//!
//! A [`CachedFile`] stands for one file, open or not. Above the bound, files that were not used lately are closed (the clock
//! algorithm). The next use opens them again. So no number of partitions, segments or slow readers uses up the descriptors.
//!
//! Invariants: a file is never closed during a call. A file that is opened again is the same file, not one that has its name now.
//!
//! A file can be closed before it is synced. Linux still reports a failed write to the next sync, as long as it has the inode in memory.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::error::{Closed, is_shortage};
use crate::names::FilePath;

/// Descriptors belong to the process, so all of its nodes share them.
pub(crate) static OPEN_FILES: OpenFiles = OpenFiles::new(usize::MAX);

/// Sets how many `.log` files the process keeps open.
pub fn limit_open_files(limit: usize) {
    OPEN_FILES.limit.store(limit, Ordering::Relaxed);
}

#[derive(Debug)]
pub(crate) struct OpenFiles {
    limit: AtomicUsize,
    count: AtomicUsize,
    /// Each open file, and some that were dropped since. The first is the next to be looked at.
    clock: Mutex<VecDeque<Weak<CachedFile>>>,
}

impl OpenFiles {
    const fn new(limit: usize) -> Self {
        Self {
            limit: AtomicUsize::new(limit),
            count: AtomicUsize::new(0),
            clock: Mutex::new(VecDeque::new()),
        }
    }

    /// Opens a file for reading and writing.
    pub(crate) fn open(&'static self, path: FilePath, create: bool) -> io::Result<Arc<CachedFile>> {
        let (file, identity) = open(&path.to_path_buf(), create)?;
        let cached = Arc::new(CachedFile {
            cache: self,
            path,
            identity,
            file: RwLock::new(Some(file)),
            is_used: AtomicBool::new(false),
        });
        self.add(&cached);
        Ok(cached)
    }

    /// Counts a file that was opened, and closes others for it.
    fn add(&self, added: &Arc<CachedFile>) {
        let count = self.count.fetch_add(1, Ordering::Relaxed) + 1;
        // In two rounds, each file has lost its mark.
        let rounds = 2 * self.clock.lock().len();
        for _ in 0..rounds {
            if self.count.load(Ordering::Relaxed) <= self.limit.load(Ordering::Relaxed) {
                break;
            }
            let Some(next) = self.clock.lock().pop_front() else { break };
            // Closing can wait for a disk, so the clock is not locked meanwhile.
            if next.upgrade().is_some_and(|file| !file.close_if_unused()) {
                self.clock.lock().push_back(next);
            }
        }
        let mut clock = self.clock.lock();
        if clock.len() > 2 * count {
            clock.retain(|file| file.strong_count() > 0);
        }
        clock.push_back(Arc::downgrade(added));
    }
}

/// The inode, and the time of creation if the file system has it: a new file often gets the inode of a deleted one.
type Identity = (u64, Option<SystemTime>);

fn open(path: &Path, create: bool) -> io::Result<(File, Identity)> {
    let file = File::options().read(true).write(true).create(create).truncate(false).open(path)?;
    let metadata = file.metadata()?;
    Ok((file, (metadata.ino(), metadata.created().ok())))
}

/// One file, which may be closed at the moment.
#[derive(Debug)]
pub(crate) struct CachedFile {
    cache: &'static OpenFiles,
    path: FilePath,
    identity: Identity,
    file: RwLock<Option<File>>,
    /// Whether it was used since the clock passed it.
    is_used: AtomicBool,
}

impl CachedFile {
    /// Calls `f` with the open file. If it cannot be opened again, the error [`is_shortage`].
    pub(crate) fn with<T>(self: &Arc<Self>, f: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        self.is_used.store(true, Ordering::Relaxed);
        let mut open = self.file.read_recursive();
        loop {
            if let Some(file) = &*open {
                return f(file);
            }
            drop(open);
            open = self.open_again()?;
        }
    }

    #[cold]
    fn open_again(self: &Arc<Self>) -> io::Result<RwLockReadGuard<'_, Option<File>>> {
        let same = |path: &Path| match open(path, false) {
            Ok((file, identity)) if identity == self.identity => Ok(file),
            Err(error) if is_shortage(&error) => Err(error),
            // The log knows whether the file should be there, and tells if the disk has failed.
            _ => Err(io::Error::other(Closed)),
        };
        let path = self.path.to_path_buf();
        let file = same(&path).or_else(|error| same(&path.with_added_extension("deleted")).or(Err(error)))?;
        // Whoever has the lock is about to use the open file, or to find it closed.
        let Some(mut place) = self.file.try_write().filter(|place| place.is_none()) else {
            return Ok(self.file.read_recursive());
        };
        *place = Some(file);
        let open = RwLockWriteGuard::downgrade(place);
        self.cache.add(self);
        Ok(open)
    }

    /// Returns whether it has closed the file.
    fn close_if_unused(&self) -> bool {
        if self.is_used.swap(false, Ordering::Relaxed) {
            return false;
        }
        let Some(file) = self.file.try_write().and_then(|mut place| place.take()) else { return false };
        self.cache.count.fetch_sub(1, Ordering::Relaxed);
        drop(file);
        true
    }
}

impl Drop for CachedFile {
    fn drop(&mut self) {
        if self.file.get_mut().is_some() {
            self.cache.count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::FileExt;

    use super::*;

    fn first_byte(file: &Arc<CachedFile>) -> io::Result<u8> {
        let mut byte = [0];
        file.with(|file| file.read_exact_at(&mut byte, 0)).map(|()| byte[0])
    }

    fn files(cache: &'static OpenFiles, dir: &Path, count: u8) -> Vec<Arc<CachedFile>> {
        let make = |n: u8| {
            let path = dir.join(format!("{n}.log"));
            fs::write(&path, [n]).unwrap();
            cache.open(path.into(), false).unwrap()
        };
        (0..count).map(make).collect()
    }

    #[test]
    fn many_threads_use_many_files_with_few_descriptors() {
        static CACHE: OpenFiles = OpenFiles::new(5);
        let temp = tempfile::tempdir().unwrap();
        let files = files(&CACHE, temp.path(), 40);
        std::thread::scope(|scope| {
            for step in [1, 3, 7] {
                let files = &files;
                scope.spawn(move || {
                    for n in (0..2_000).map(|n| n * step % 40) {
                        assert_eq!(usize::from(first_byte(&files[n]).unwrap()), n);
                    }
                });
            }
        });
        let open = files.iter().filter(|file| file.file.read().is_some()).count();
        assert!(open <= 5 + 3, "{open} are open");
        assert_eq!(CACHE.count.load(Ordering::Relaxed), open);
        drop(files);
        assert_eq!(CACHE.count.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn a_closed_file_is_never_taken_for_the_one_that_has_its_name_now() {
        static CACHE: OpenFiles = OpenFiles::new(1);
        let temp = tempfile::tempdir().unwrap();
        let files = files(&CACHE, temp.path(), 3);
        for name in ["0.log", "1.log"] {
            fs::rename(temp.path().join(name), temp.path().join(format!("{name}.deleted"))).unwrap();
            fs::write(temp.path().join(name), [99]).unwrap();
        }
        fs::remove_file(temp.path().join("1.log.deleted")).unwrap();
        assert_eq!(first_byte(&files[0]).unwrap(), 0);
        assert!(is_shortage(&first_byte(&files[1]).unwrap_err()), "the disk has not failed");
    }
}
