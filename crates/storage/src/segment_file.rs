//! The `.log` file of a segment.
//!
//! Reads and writes use raw system calls, which avoids the C library's overhead for thread cancellation.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use protocol::memory::{Claim, READ_BYTES};
use rustix::io::{pread, pwrite, retry_on_intr};

use crate::names::FilePath;
use crate::open_files::{CachedFile, OPEN_FILES};
use crate::platform;

/// The `.log` file of a segment. The log shares it with responses that are still being sent.
///
/// The file stays readable after the segment is renamed or deleted, unless the open file cache has closed it
/// in the meantime. After a truncation, a read may return fewer bytes.
#[derive(Debug)]
pub struct SegmentFile {
    base_offset: i64,
    file: Handle,
}

#[derive(Debug)]
enum Handle {
    Shared(Arc<CachedFile>),
    /// Reads bypass the page cache, so their buffers and positions must be aligned to [`BLOCK_BYTES`].
    Uncached(File),
}

const BLOCK_BYTES: usize = 4096;

impl SegmentFile {
    /// Opens a file for reading and writing. Creates it if `create` is set.
    pub(crate) fn open(path: impl Into<FilePath>, base_offset: i64, create: bool) -> io::Result<Self> {
        Ok(SegmentFile { base_offset, file: Handle::Shared(OPEN_FILES.open(path.into(), create)?) })
    }

    /// Opens a file for reads that go to the disk.
    pub(crate) fn open_uncached(path: &Path, base_offset: i64) -> io::Result<Self> {
        Ok(SegmentFile { base_offset, file: Handle::Uncached(platform::open_uncached(path)?) })
    }

    /// The first offset that the segment may hold: the number in its name.
    pub fn base_offset(&self) -> i64 {
        self.base_offset
    }

    /// Calls `f` with the open file, for example to pass it to `sendfile`.
    pub fn with_file<T>(&self, f: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        match &self.file {
            Handle::Shared(file) => file.with(f),
            Handle::Uncached(file) => f(file),
        }
    }

    pub(crate) fn can_be_opened(&self) -> bool {
        self.with_file(|_| Ok(())).is_ok()
    }

    /// Reads `len` bytes into a new buffer, or fewer at the end of the file. Fails with a
    /// [shortage](crate::is_shortage) if they do not fit in memory.
    pub(crate) fn read_bytes(&self, position: u64, len: usize) -> io::Result<Bytes> {
        let mut claim = Claim::new();
        let read = || {
            let mut bytes = vec![0; len];
            let filled = self.read_at(&mut bytes, position)?;
            bytes.truncate(filled);
            io::Result::Ok(bytes)
        };

        let bytes = claim.allocate(len, read)??;
        Ok(claim.attach(bytes))
    }

    /// Reads at `position`. Returns fewer bytes than the buffer holds only at the end of the file.
    pub fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        if let Handle::Uncached(file) = &self.file {
            return read_aligned(file, buffer, position);
        }

        let mut done = 0;
        while done < buffer.len() {
            let at = position + done as u64;
            let end = buffer.len().min(done + READ_BYTES);
            match self.with_file(|file| Ok(retry_on_intr(|| pread(file, &mut buffer[done..end], at))?))? {
                0 => break,
                n => done += n,
            }
        }
        Ok(done)
    }

    /// Writes all bytes at `position`. On error, some of them may have been written.
    pub(crate) fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let mut done = 0;
        while done < bytes.len() {
            let at = position + done as u64;
            match self.with_file(|file| Ok(retry_on_intr(|| pwrite(file, &bytes[done..], at))?))? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                n => done += n,
            }
        }
        Ok(())
    }

    /// Size of the file in bytes.
    pub(crate) fn len(&self) -> io::Result<u64> {
        Ok(self.with_file(File::metadata)?.len())
    }

    /// Sets the size of the file.
    pub(crate) fn set_len(&self, len: u64) -> io::Result<()> {
        self.with_file(|file| file.set_len(len))
    }

    /// Reserves `bytes` of disk space for the file. The size of the file does not change. Does nothing if the
    /// file system does not support it.
    pub(crate) fn reserve(&self, bytes: u64) -> io::Result<()> {
        self.with_file(|file| platform::reserve(file, bytes))
    }
}

#[cold]
fn read_aligned(file: &File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    let skipped = position as usize % BLOCK_BYTES;
    let len = (skipped + buffer.len()).next_multiple_of(BLOCK_BYTES);
    let mut memory = vec![0; len + BLOCK_BYTES];
    let start = memory.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    let blocks = &mut memory[start..start + len];

    let filled = retry_on_intr(|| pread(file, &mut *blocks, position - skipped as u64))?;
    let found = blocks.get(skipped..filled.min(skipped + buffer.len())).unwrap_or_default();
    buffer[..found.len()].copy_from_slice(found);
    Ok(found.len())
}
