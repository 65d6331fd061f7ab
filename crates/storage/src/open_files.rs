//! A process-wide, bounded cache of open `.log` files.
//!
//! A [`CachedFile`] represents one file, whether or not it is currently open. When the limit is exceeded,
//! files that have not been used recently are closed (the clock algorithm), and are reopened on their next
//! use. So no number of partitions, segments or slow readers can exhaust the file descriptors.
//!
//! Invariants: a file is never closed while it is in use. Reopening always yields the same file, and never a
//! new one that has taken its name.
//!
//! A file may be closed before it is synced. Linux still reports a failed write to the next sync, as long as
//! the inode is in memory.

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

/// The descriptor limit applies to the process, so all nodes in it share one cache.
pub(crate) static OPEN_FILES: OpenFiles = OpenFiles::new(usize::MAX);

/// Sets how many `.log` files the process keeps open.
pub fn limit_open_files(limit: usize) {
    OPEN_FILES.limit.store(limit, Ordering::Relaxed);
}

#[derive(Debug)]
pub(crate) struct OpenFiles {
    limit: AtomicUsize,
    count: AtomicUsize,
    /// The queue of the clock algorithm: all open files, in the order in which they are considered for
    /// closing. It may also hold dead references to files that have been dropped.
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

    /// Registers a newly opened file, and closes others if that exceeds the limit.
    fn add(&self, added: &Arc<CachedFile>) {
        let count = self.count.fetch_add(1, Ordering::Relaxed) + 1;

        // Go through the queue at most twice. The first pass clears the `is_used` flag of each file, so the
        // second pass can close it.
        let rounds = 2 * self.clock.lock().len();
        for _ in 0..rounds {
            if self.count.load(Ordering::Relaxed) <= self.limit.load(Ordering::Relaxed) {
                break;
            }
            let Some(next) = self.clock.lock().pop_front() else { break };

            // Closing can block on the disk, so the queue is not locked during it.
            if next.upgrade().is_some_and(|file| !file.close_if_unused()) {
                self.clock.lock().push_back(next);
            }
        }

        // Occasionally purge the entries of dropped files.
        let mut clock = self.clock.lock();
        if clock.len() > 2 * count {
            clock.retain(|file| file.strong_count() > 0);
        }
        clock.push_back(Arc::downgrade(added));
    }
}

/// Identifies a file by its inode number and, if available, its creation time. The inode number alone is not
/// enough, because a new file often reuses the inode of a deleted one.
type Identity = (u64, Option<SystemTime>);

fn open(path: &Path, create: bool) -> io::Result<(File, Identity)> {
    let file = crate::durable::options().read(true).create(create).truncate(false).open(path)?;
    let metadata = file.metadata()?;
    Ok((file, (metadata.ino(), metadata.created().ok())))
}

/// One file, which may be closed at the moment.
#[derive(Debug)]
pub(crate) struct CachedFile {
    cache: &'static OpenFiles,
    path: FilePath,
    identity: Identity,
    /// Writers only try the lock and never wait for it, so a reader may take it twice.
    file: RwLock<Option<File>>,
    /// Whether the file has been used since it was last considered for closing.
    is_used: AtomicBool,
}

impl CachedFile {
    /// Calls `f` with the open file, reopening it if necessary. If reopening fails, [`is_shortage`] is true
    /// for the error.
    pub(crate) fn with<T>(self: &Arc<Self>, f: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        self.is_used.store(true, Ordering::Relaxed);
        let mut open = self.file.read();
        loop {
            if let Some(file) = &*open {
                return f(file);
            }
            drop(open);
            open = self.reopen()?;
        }
    }

    #[cold]
    fn reopen(self: &Arc<Self>) -> io::Result<RwLockReadGuard<'_, Option<File>>> {
        let same = |path: &Path| match open(path, false) {
            Ok((file, identity)) if identity == self.identity => Ok(file),
            Err(error) if is_shortage(&error) => Err(error),
            // The file is gone, was replaced or cannot be opened. Return `Closed`, which does not count as a
            // disk failure, because the segment may simply have been deleted. If the file should still exist,
            // the log reports the real error.
            _ => Err(io::Error::other(Closed)),
        };

        // Try the original name, and then the name with `.deleted`, since the segment may have been renamed
        // for deletion.
        let path = self.path.to_path_buf();
        let file = same(&path).or_else(|error| same(&path.with_added_extension("deleted")).or(Err(error)))?;

        // If another thread holds the lock or has already reopened the file, let the caller check again.
        let Some(mut slot) = self.file.try_write().filter(|slot| slot.is_none()) else {
            return Ok(self.file.read());
        };
        *slot = Some(file);
        let open = RwLockWriteGuard::downgrade(slot);
        self.cache.add(self);
        Ok(open)
    }

    /// Closes the file unless it was used recently or is in use. Returns true if it was closed.
    fn close_if_unused(&self) -> bool {
        if self.is_used.swap(false, Ordering::Relaxed) {
            return false;
        }

        let Some(file) = self.file.try_write().and_then(|mut slot| slot.take()) else { return false };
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
    fn open_files_stay_near_the_limit_under_concurrent_use() {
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
    fn reopening_never_returns_a_new_file_with_the_same_name() {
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
