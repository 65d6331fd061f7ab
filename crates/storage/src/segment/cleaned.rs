//! A segment that compaction is writing. Its files are named `*.cleaned`, and it is not part of the log until
//! it is swapped in.

use std::fs::{self, File};
use std::io;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use protocol::batch::BatchHeader;

use super::{Indexes, Largest};
use crate::durable;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::txn_index::{AbortedTxn, TransactionIndex, TxnIndexError};

/// Size of the write buffer.
const WRITE_CHUNK: usize = 256 * 1024;
/// The file is synced each time this many bytes have been written. This keeps each sync short, so a sync that
/// takes long indicates a hanging disk.
const SYNC_CHUNK: u64 = 64 << 20;

/// A cleaned segment that is being written.
#[derive(Debug)]
pub(crate) struct CleanedSegment {
    dir: Arc<Path>,
    base_offset: i64,
    out: BufWriter<File>,
    size: u64,
    /// The offset after the last batch.
    next_offset: i64,
    /// Number of bytes that have been synced.
    synced: u64,
    interval: u32,
    indexes: Indexes,
    largest: Largest,
    txns: TransactionIndex,
}

impl CleanedSegment {
    /// The path of one of the files.
    pub(crate) fn path(dir: &Path, kind: FileKind, base_offset: i64) -> PathBuf {
        dir.join(kind.name(base_offset) + ".cleaned")
    }

    /// Creates the files; `interval` is `index.interval.bytes`.
    pub(crate) fn create(
        dir: &Arc<Path>,
        base_offset: i64,
        interval: u32,
    ) -> Result<CleanedSegment, StorageError> {
        Self::remove(dir, base_offset)?;
        let path = |kind| Self::path(dir, kind, base_offset);
        let file = crate::durable::create(path(FileKind::Log))
            .map_err(StorageError::of("create", path(FileKind::Log)))?;
        Ok(CleanedSegment {
            dir: dir.clone(),
            base_offset,
            out: BufWriter::with_capacity(WRITE_CHUNK, file),
            size: 0,
            next_offset: base_offset,
            synced: 0,
            interval,
            indexes: Indexes::create(|kind| path(kind).into())?,
            largest: Largest { timestamp: -1, offset: base_offset },
            txns: TransactionIndex::open(path(FileKind::TxnIndex)).map_err(as_storage_error)?,
        })
    }

    /// Removes the files of an earlier attempt.
    pub(crate) fn remove(dir: &Path, base_offset: i64) -> Result<(), StorageError> {
        for kind in FileKind::SEGMENT {
            let path = Self::path(dir, kind, base_offset);
            match fs::remove_file(&path) {
                Err(e) if e.kind() != io::ErrorKind::NotFound => {
                    return Err(StorageError::of("remove", path)(e));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Number of bytes appended so far.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// The offset after the last batch.
    pub(crate) fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Appends a batch. Its offsets must be above those of the batches before it.
    pub(crate) fn append(&mut self, header: &BatchHeader, bytes: &[u8]) -> Result<(), StorageError> {
        let path = || Self::path(&self.dir, FileKind::Log, self.base_offset);
        self.out.write_all(bytes).map_err(|error| StorageError::of("write", path())(error))?;
        self.appended(header)
    }

    /// Appends a batch that need not fit in memory. `read` fills a chunk with the batch's bytes from a
    /// position on.
    pub(crate) fn append_in_chunks(
        &mut self,
        header: &BatchHeader,
        read: impl Fn(usize, &mut [u8]) -> io::Result<()>,
    ) -> Result<(), StorageError> {
        let mut buffer = vec![0; header.size().min(WRITE_CHUNK)];
        for at in (0..header.size()).step_by(WRITE_CHUNK) {
            let chunk = &mut buffer[..WRITE_CHUNK.min(header.size() - at)];
            let copied = read(at, chunk).and_then(|()| self.out.write_all(chunk));
            copied.map_err(StorageError::of(
                "copy to",
                Self::path(&self.dir, FileKind::Log, self.base_offset),
            ))?;
        }
        self.appended(header)
    }

    /// Indexes a batch that has been written.
    fn appended(&mut self, header: &BatchHeader) -> Result<(), StorageError> {
        let path = || Self::path(&self.dir, FileKind::Log, self.base_offset);
        self.indexes.record(self.base_offset, self.interval, header, self.size, &mut self.largest);
        self.size += header.size() as u64;
        self.next_offset = header.next_offset();

        if self.size - self.synced >= SYNC_CHUNK {
            let synced = self.out.flush().and_then(|()| durable::sync_data(self.out.get_ref(), &self.dir));
            synced.map_err(StorageError::of("sync", path()))?;
            self.synced = self.size;
        }
        Ok(())
    }

    /// Adds an aborted transaction to the index. Its marker must already have been appended.
    pub(crate) fn index_aborted(&mut self, txn: &AbortedTxn) -> Result<(), StorageError> {
        self.txns.append(txn)
    }

    /// Completes and syncs the files. Returns whether the segment has a transaction index.
    ///
    /// The modification time of the `.log` file is set to `modified`, because retention uses that time for
    /// segments without timestamps.
    pub(crate) fn finish(mut self, modified: Option<SystemTime>) -> Result<bool, StorageError> {
        let path = |kind| Self::path(&self.dir, kind, self.base_offset);
        self.indexes.complete(self.base_offset, self.largest)?;
        self.txns.flush()?;
        for kind in [FileKind::Index, FileKind::TimeIndex] {
            let synced = File::open(path(kind)).and_then(|file| durable::sync_all(&file, &self.dir));
            synced.map_err(StorageError::of("sync", path(kind)))?;
        }

        // Flush the buffer before setting the modification time, because a later write would change that time
        // again.
        self.out.flush().map_err(StorageError::of("write", path(FileKind::Log)))?;
        let file = self.out.get_ref();
        if let Some(modified) = modified {
            file.set_modified(modified).map_err(StorageError::of("touch", path(FileKind::Log)))?;
        }
        durable::sync_all(file, &self.dir).map_err(StorageError::of("sync", path(FileKind::Log)))?;
        Ok(self.txns.exists())
    }
}

fn as_storage_error(error: TxnIndexError) -> StorageError {
    match error {
        TxnIndexError::Io(e) => e,
        TxnIndexError::Corrupt { path, reason } => {
            StorageError::of("read", path)(io::Error::new(io::ErrorKind::InvalidData, reason))
        }
    }
}
