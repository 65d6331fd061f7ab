//! Finds the parts of a log that are "cold": they are not in the page cache, so reading them blocks on the
//! disk.
//!
//! A thread that serves many clients must not block. Before it reads, it calls [`crate::Log::cold_part`]. If
//! the data is cold, another thread loads it into the page cache without holding the log's lock.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;

use crate::platform;
use crate::segment_file::SegmentFile;

/// The distance between the bytes that are tested to find out whether a range is in the page cache.
///
/// Each test costs a system call. A sample is enough, because the kernel evicts long-unused data in larger
/// pieces than this.
const SAMPLE_INTERVAL_BYTES: u64 = 512 * 1024;
/// The smallest size of a page.
const PAGE_BYTES: u64 = 4096;
/// The size of each read with which [`ColdPart::load`] loads records.
const CHUNK_BYTES: usize = 256 * 1024;

/// A part of a log that has to be read from the disk.
#[derive(Debug)]
pub struct ColdPart(Part);

#[derive(Debug)]
enum Part {
    Records(Arc<SegmentFile>, Range<u64>),
    /// The paths of a segment's index files. They are small, so they are loaded in full.
    Indexes(Vec<PathBuf>),
}

impl ColdPart {
    /// Returns the range `bytes` of a segment as a part to load from disk, or `None` if it is in the page
    /// cache.
    pub(crate) fn of_records(file: &Arc<SegmentFile>, bytes: Range<u64>) -> Option<Self> {
        let is_cold = file.with_file(|file| Ok(!is_in_memory(file, bytes.clone()))).unwrap_or(false);
        is_cold.then(|| Self(Part::Records(file.clone(), bytes)))
    }

    /// Returns the index files at `paths` as a part to load from disk, or `None` if they are all in the page
    /// cache.
    pub(crate) fn of_indexes(paths: Vec<PathBuf>) -> Option<Self> {
        let is_cold = |path: &PathBuf| {
            let Ok(file) = File::open(path) else { return false };
            let len = file.metadata().map_or(0, |metadata| metadata.len());
            !is_in_memory(&file, 0..len)
        };
        paths.iter().any(is_cold).then_some(Self(Part::Indexes(paths)))
    }

    /// Reads this part from the disk, so that it is in the page cache afterwards. Errors are ignored here,
    /// because the actual read that follows reports them.
    pub fn load(&self) {
        self.load_in_pieces(|| ());
    }

    /// Like [`ColdPart::load`], but calls `begin` before each read, so that the caller can detect a hanging
    /// disk. Each read is small, so the calls keep coming as long as the disk is merely slow.
    pub fn load_in_pieces(&self, mut begin: impl FnMut()) {
        match &self.0 {
            Part::Records(file, bytes) => {
                let mut at = bytes.start;
                while at < bytes.end {
                    begin();
                    let read_len = (CHUNK_BYTES as u64).min(bytes.end - at) as usize;

                    // An ordinary read costs several times as much, but needs no further file descriptor.
                    let loaded = file.with_file(|file| platform::load(file.as_fd(), at, read_len));
                    match loaded.or_else(|_| file.read_at(&mut vec![0; read_len], at)) {
                        Ok(n) if n > 0 => at += n as u64,
                        _ => return,
                    }
                }
            }
            Part::Indexes(paths) => paths.iter().for_each(|path| {
                begin();
                drop(std::fs::read(path));
            }),
        }
    }
}

/// Whether a range of a file is in the page cache, judged by testing a sample of its bytes. Returns true if
/// the file system does not support this test, so reads from such a file system are assumed to be fast.
fn is_in_memory(file: &impl AsFd, bytes: Range<u64>) -> bool {
    if bytes.is_empty() {
        return true;
    }

    let last = Some(bytes.end - 1).filter(|last| last / PAGE_BYTES > bytes.start / PAGE_BYTES);
    let mut samples = (bytes.start..bytes.end).step_by(SAMPLE_INTERVAL_BYTES as usize).chain(last);
    samples.all(|at| platform::is_cached(file.as_fd(), at))
}

// The portable backend cannot tell what is in memory.
#[cfg(test)]
#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod tests {
    use std::io::IoSliceMut;

    use rustix::io::{ReadWriteFlags, preadv2};

    use super::*;

    const SIZE: u64 = 4 << 20;

    /// Whether the file system of a cached file can evict it, and then refuse a read that would wait. Nothing
    /// is ever cold on tmpfs or overlayfs, for example.
    fn can_be_cold(file: &File) -> bool {
        const TMPFS: rustix::fs::FsWord = 0x0102_1994;
        let read = preadv2(file, &mut [IoSliceMut::new(&mut [0])], 0, ReadWriteFlags::NOWAIT);
        read.is_ok() && rustix::fs::fstatfs(file).unwrap().f_type != TMPFS
    }

    /// Asking starts a read-ahead, which sometimes finishes before the kernel replies. So this tries a few
    /// times.
    fn after_eviction(file: &File, find_cold_part: impl Fn() -> Option<ColdPart>) -> Option<ColdPart> {
        (0..20).find_map(|_| {
            platform::evict(file.as_fd(), 0, SIZE).unwrap();
            find_cold_part()
        })
    }

    #[test]
    fn evicted_file_is_reported_as_not_in_the_page_cache_until_it_is_loaded() {
        // The usual temporary directory is often in memory.
        let temp = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let path = temp.path().join("0.log");
        std::fs::write(&path, vec![7; SIZE as usize]).unwrap();
        let file = File::open(&path).unwrap();
        file.sync_data().unwrap();
        let can_be_cold = can_be_cold(&file);

        let segment = Arc::new(SegmentFile::open(&path, 0, false).unwrap());
        let records = || ColdPart::of_records(&segment, 0..SIZE);
        let indexes = || ColdPart::of_indexes(vec![path.clone(), temp.path().join("missing")]);

        for find_cold_part in [&records as &dyn Fn() -> Option<ColdPart>, &indexes] {
            let cold = after_eviction(&file, find_cold_part);
            assert_eq!(cold.is_some(), can_be_cold);

            cold.iter().for_each(ColdPart::load);
            assert!(find_cold_part().is_none());
        }
    }
}
