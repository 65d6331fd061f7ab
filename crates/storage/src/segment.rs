//! One segment: a `.log` file and its sparse indexes.
//!
//! Invariants: the first `size` bytes of the file are complete batches with increasing offsets, starting at
//! `base_offset`. Any bytes after them are left over from a failed write and are never read.
//!
//! Files and indexes are opened on first use. An index is validated when it is loaded, and each entry again
//! when it is used. An index that does not match the `.log` file is rebuilt from it.

mod cleaned;
mod cold;
mod lookup;
mod tail;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use protocol::batch::{self, BatchHeader};

pub(crate) use cleaned::CleanedSegment;

use crate::config::LogConfig;
use crate::dirs::VolumeSpace;
use crate::error::{ReadError, StorageError};
use crate::index::{OffsetIndex, TimeEntry, TimeIndex};
use crate::names::{FileKind, FilePath};
use crate::scan::{BatchScan, Depth, Step};
use crate::segment_file::SegmentFile;
use cold::Warm;
use tail::Tail;

pub(crate) use lookup::{Found, Scrutiny};

/// One segment of a log. Reads take `&self` and may run concurrently. Writes take `&mut self`.
#[derive(Debug)]
pub(crate) struct Segment {
    dir: Arc<Path>,
    base_offset: i64,
    size: u64,
    /// When the segment was created or opened. Used for time-based rolling if the records have no timestamps.
    created_ms: i64,
    /// Largest timestamp of the first append, once it is known.
    first_timestamp: Option<i64>,
    /// `index.interval.bytes`.
    interval: u32,
    /// The last write failed, and its partial bytes have not been truncated yet.
    torn: bool,
    /// Disk space beyond the end of the file may be reserved for it (`preallocate`).
    reserved: bool,
    lazy: Mutex<Lazy>,
    tail: Tail,
}

/// The parts of a segment that are opened or loaded on first use.
#[derive(Debug, Default)]
struct Lazy {
    file: Option<Arc<SegmentFile>>,
    indexes: Option<Box<Indexes>>,
    /// The largest timestamp, once it is known. It stays when the indexes are released.
    largest: Option<Largest>,
    /// Whether the segment has been truncated since its indexes were last written in full. If so, the time
    /// index may lack its final entry, which holds the segment's largest timestamp.
    is_cut: bool,
    /// Ranges that were recently found in the page cache, one per reader.
    warm: Vec<Warm>,
}

impl Lazy {
    /// Whether the indexes and the largest timestamp are in memory.
    fn is_loaded(&self) -> bool {
        self.indexes.is_some() && self.largest.is_some()
    }
}

/// The offset index and the time index.
#[derive(Debug)]
struct Indexes {
    offsets: OffsetIndex,
    times: TimeIndex,
    /// The number of bytes since the start of the batch that the last index entry points to.
    bytes_since_entry: u64,
}

/// The largest timestamp in a segment (-1 if there is none), and the last offset of the first batch that has
/// this timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Largest {
    pub(crate) timestamp: i64,
    pub(crate) offset: i64,
}

impl Segment {
    /// Creates an empty segment, overwriting any files with the same names. On error, the files that were
    /// already created are removed, because the next startup would mistake them for a segment of the log.
    pub(crate) fn create(
        dir: &Arc<Path>,
        base_offset: i64,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<Segment, StorageError> {
        let segment = Segment::existing(dir, base_offset, 0, config, now_ms);

        match segment.make_files(config) {
            Ok(lazy) => {
                *segment.lazy.lock() = lazy;
                Ok(segment)
            }
            Err(error) => {
                for kind in [FileKind::Log, FileKind::Index, FileKind::TimeIndex] {
                    // Only the first error is reported.
                    let _ = fs::remove_file(segment.path(kind));
                }
                Err(error)
            }
        }
    }

    fn make_files(&self, config: &LogConfig) -> Result<Lazy, StorageError> {
        let path = self.path(FileKind::Log);
        let base_offset = self.base_offset;
        let file = SegmentFile::open(self.shared_path(FileKind::Log), base_offset, true)
            .map_err(StorageError::of("create", &path))?;
        if file.len().map_err(StorageError::of("stat", &path))? > 0 {
            file.set_len(0).map_err(StorageError::of("truncate", &path))?;
        }

        // Preallocation must not fill the disk, so it may take at most half of the free space.
        let has_room = || {
            VolumeSpace::of(&self.dir).is_none_or(|space| u64::from(config.segment_bytes) <= space.usable / 2)
        };
        if config.preallocate && has_room() {
            file.reserve(config.segment_bytes.into()).map_err(StorageError::of("reserve", &path))?;
        }

        let indexes = Box::new(Indexes::create(|kind| self.shared_path(kind))?);
        let largest = Some(Largest { timestamp: -1, offset: base_offset });
        Ok(Lazy { file: Some(Arc::new(file)), indexes: Some(indexes), largest, ..Lazy::default() })
    }

    /// A segment whose files already exist. None of them is opened yet.
    pub(crate) fn existing(
        dir: &Arc<Path>,
        base_offset: i64,
        size: u64,
        config: &LogConfig,
        now_ms: i64,
    ) -> Segment {
        Segment {
            dir: dir.clone(),
            base_offset,
            size,
            created_ms: now_ms,
            first_timestamp: None,
            interval: config.index_interval_bytes,
            torn: false,
            reserved: config.preallocate,
            lazy: Mutex::default(),
            tail: Tail::default(),
        }
    }

    pub(crate) fn base_offset(&self) -> i64 {
        self.base_offset
    }

    /// Total size of the valid batches, in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// The path of one of the segment's files.
    pub(crate) fn path(&self, kind: FileKind) -> PathBuf {
        self.dir.join(kind.name(self.base_offset))
    }

    /// Like [`Segment::path`], but the result shares the directory's path instead of copying it.
    fn shared_path(&self, kind: FileKind) -> FilePath {
        FilePath::InDir { dir: self.dir.clone(), base_offset: self.base_offset, kind }
    }

    /// The open `.log` file.
    pub(crate) fn file(&self) -> Result<Arc<SegmentFile>, StorageError> {
        self.file_in(&mut self.lazy.lock())
    }

    fn file_in(&self, lazy: &mut Lazy) -> Result<Arc<SegmentFile>, StorageError> {
        // Reuse the existing handle if it still works. The open file cache may have closed the file and be
        // unable to reopen it. In that case, open the file by name below, which reports the actual IO error.
        if let Some(file) = lazy.file.as_ref().filter(|file| file.can_be_opened()) {
            return Ok(file.clone());
        }

        let file = SegmentFile::open(self.shared_path(FileKind::Log), self.base_offset, false);
        let file = Arc::new(file.map_err(self.failed("open", FileKind::Log))?);
        lazy.file = Some(file.clone());
        Ok(file)
    }

    /// Closes the files and releases the indexes. They are opened again when they are needed.
    pub(crate) fn release(&mut self) -> Result<(), StorageError> {
        self.release_indexes()?;
        self.lazy.get_mut().file = None;
        Ok(())
    }

    /// Frees the indexes and the other lookup caches, but keeps the `.log` file open. An unsynced file should
    /// stay open, or a write error could go unnoticed.
    pub(crate) fn release_indexes(&mut self) -> Result<(), StorageError> {
        self.write_indexes()?;
        let lazy = self.lazy.get_mut();
        lazy.indexes = None;
        lazy.warm = Vec::new();
        self.tail = Tail::default();
        Ok(())
    }

    /// Whether files or indexes are open.
    pub(crate) fn is_loaded(&self) -> bool {
        let lazy = self.lazy.lock();
        lazy.file.is_some() || lazy.indexes.is_some()
    }

    /// Whether a new segment must be rolled before an append with this size, last offset and maximum
    /// timestamp.
    pub(crate) fn should_roll(
        &mut self,
        config: &LogConfig,
        bytes: usize,
        last_offset: i64,
        max_timestamp: i64,
        now_ms: i64,
    ) -> Result<bool, StorageError> {
        // Roll if the append would exceed `segment.bytes`, unless the segment is still empty.
        if self.size + bytes as u64 > u64::from(config.segment_bytes) {
            return Ok(self.size > 0);
        }
        if self.size == 0 {
            return Ok(last_offset - self.base_offset > i64::from(i32::MAX));
        }

        // As in Kafka, the age is measured by record timestamps if there are any, and otherwise by the clock.
        let first = self.first_timestamp()?;
        let age = if first >= 0 && max_timestamp >= 0 {
            max_timestamp.saturating_sub(first)
        } else {
            now_ms.saturating_sub(self.created_ms)
        };
        if age > config.segment_ms.saturating_sub(self.jitter(config)) {
            return Ok(true);
        }

        // Index entries store offsets as 32-bit distances from the base offset.
        if last_offset - self.base_offset > i64::from(i32::MAX) {
            return Ok(true);
        }
        self.indexes_full(config.segment_index_bytes)
    }

    /// The amount, up to `segment.jitter.ms`, by which this segment rolls early.
    fn jitter(&self, config: &LogConfig) -> i64 {
        let limit = config.segment_jitter_ms.min(config.segment_ms);
        if limit <= 0 {
            return 0;
        }

        // This crate has no random source, so hash the segment's directory and base offset (FNV-1a).
        let mut hash = 0xcbf2_9ce4_8422_2325_u64;
        for byte in self.dir.as_os_str().as_encoded_bytes().iter().chain(&self.base_offset.to_be_bytes()) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
        (hash % limit as u64) as i64
    }

    /// Largest timestamp of the first batch, -1 if there is none.
    pub(crate) fn first_timestamp(&mut self) -> Result<i64, StorageError> {
        if let Some(timestamp) = self.first_timestamp {
            return Ok(timestamp);
        }

        let timestamp = self.first_header()?.map_or(-1, |header| header.max_timestamp);
        self.first_timestamp = Some(timestamp);
        Ok(timestamp)
    }

    /// Appends complete batches with increasing offsets, and indexes them.
    ///
    /// On error, the segment is unchanged. Any partly written bytes are truncated immediately, or before the
    /// next append.
    pub(crate) fn append(
        &mut self,
        config: &LogConfig,
        records: &[u8],
        max_timestamp: i64,
    ) -> Result<(), StorageError> {
        let file = self.file_in_mut()?;
        self.truncate_failed_write(&file)?;
        self.load_for_append()?;
        self.interval = config.index_interval_bytes;

        if let Err(e) = file.write_at(records, self.size) {
            self.torn = true;
            // If this fails too, the next append retries it before writing.
            let _ = self.truncate_failed_write(&file);
            return Err(StorageError::of("write", self.path(FileKind::Log))(e));
        }

        // The write has succeeded, so index the batches and make them visible.
        if self.size == 0 {
            self.first_timestamp = Some(max_timestamp);
        }
        for batch in batch::batches(records).flatten() {
            if let Ok(header) = batch.header() {
                self.index_batch(&header, self.size + batch.position as u64);
            }
        }
        self.size += records.len() as u64;
        Ok(())
    }

    /// Adds the batch at `position` to the indexes and to the cache of recent batches (`tail`), and updates
    /// the largest timestamp.
    fn index_batch(&mut self, header: &BatchHeader, position: u64) {
        let Segment { base_offset, interval, .. } = *self;
        let lazy = self.lazy.get_mut();
        if let Some(indexes) = &mut lazy.indexes {
            let largest = lazy.largest.get_or_insert(Largest { timestamp: -1, offset: base_offset });
            indexes.record(base_offset, interval, header, position, largest);
        }
        self.tail.push(header.base_offset, header.last_offset(), position);
    }

    /// Truncates the partial bytes of a failed write, if there are any.
    fn truncate_failed_write(&mut self, file: &SegmentFile) -> Result<(), StorageError> {
        if self.torn {
            file.set_len(self.size).map_err(self.failed("truncate", FileKind::Log))?;
            self.torn = false;
        }
        Ok(())
    }

    /// Like [`Segment::file`], but avoids the lock if the file is already open.
    fn file_in_mut(&mut self) -> Result<Arc<SegmentFile>, StorageError> {
        match &self.lazy.get_mut().file {
            Some(file) if file.can_be_opened() => Ok(file.clone()),
            _ => self.file(),
        }
    }

    /// Writes the index entries that exist only in memory.
    pub(crate) fn write_indexes(&mut self) -> Result<(), StorageError> {
        let path = self.path(FileKind::Index);
        match &mut self.lazy.get_mut().indexes {
            Some(indexes) => {
                indexes.offsets.write().and(indexes.times.write()).map_err(StorageError::of("write", path))
            }
            None => Ok(()),
        }
    }

    /// Frees any preallocated space and completes the indexes. Called when the segment is rolled or closed.
    pub(crate) fn seal(&mut self) -> Result<(), StorageError> {
        if self.reserved
            && let Some(file) = &self.lazy.get_mut().file
        {
            file.set_len(self.size).map_err(self.failed("truncate", FileKind::Log))?;
            self.reserved = false;
        }

        self.complete_indexes()
    }

    /// Adds a last time index entry with the segment's largest timestamp, and writes all pending entries of
    /// both indexes.
    pub(crate) fn complete_indexes(&mut self) -> Result<(), StorageError> {
        // After a truncation, load the indexes so that they can be completed below. In all other cases,
        // indexes that are not in memory are already complete on disk.
        if std::mem::take(&mut self.lazy.get_mut().is_cut) {
            self.load_for_append()?;
        }

        let base_offset = self.base_offset;
        let lazy = self.lazy.get_mut();
        if let (Some(indexes), Some(largest)) = (&mut lazy.indexes, lazy.largest) {
            indexes.complete(base_offset, largest)?;
        }
        Ok(())
    }

    /// Removes the batch that contains `offset`, and all later ones. Returns the new log end offset, which is
    /// below `offset` if that was in the middle of a batch.
    pub(crate) fn truncate_to(&mut self, offset: i64) -> Result<i64, StorageError> {
        let found = match self.find(offset, i64::MAX, Scrutiny::Headers) {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(offset),
            Err(ReadError::Io(error)) => return Err(error),
            Err(_) => return self.truncate_before_damage(offset),
        };

        // The batch's own header gives the new end, so it must be intact.
        let is_found = |header: &BatchHeader| {
            found.base_offset
                == if header.magic < batch::MAGIC { header.last_offset() } else { header.base_offset }
        };
        let cut = match BatchScan::new(&*self.file()?, found.position, found.end, Depth::Checked).step() {
            Ok(Step::Batch(header)) if is_found(&header) => header.base_offset.min(offset),
            _ => return self.truncate_before_damage(offset),
        };
        self.cut(found.position, cut)?;
        Ok(cut)
    }

    /// Truncates the segment after the last valid batch below `offset`, and returns the new end offset. Used
    /// if the batch that contains `offset` is corrupt.
    fn truncate_before_damage(&mut self, offset: i64) -> Result<i64, StorageError> {
        let file = self.file()?;
        let mut walk = self.walk(&file, 0, Some(self.base_offset), i64::MAX);
        let mut position = 0;
        let mut end_offset = self.base_offset;
        while let Some(batch) = walk.step().map_err(self.failed("read", FileKind::Log))?
            && batch.header.next_offset() <= offset
        {
            position = batch.end;
            end_offset = batch.header.next_offset();
        }

        self.cut(position, end_offset)?;
        Ok(end_offset)
    }

    /// Truncates the `.log` file at `position`, and removes the index entries from there on. `offset` is the
    /// first offset that is removed.
    pub(crate) fn cut(&mut self, position: u64, offset: i64) -> Result<(), StorageError> {
        let path = self.path(FileKind::Log);
        let file = self.file_in_mut()?;
        file.set_len(position).map_err(StorageError::of("truncate", &path))?;

        self.size = position;
        self.torn = false;
        self.tail.clear();

        // Drop the index entries of the removed batches.
        let base_offset = self.base_offset;
        let lazy = self.lazy.get_mut();
        if let Some(indexes) = &mut lazy.indexes {
            let keep = |relative: u32| i64::from(relative) + base_offset < offset;
            let offsets =
                indexes.offsets.truncate_where(|e| keep(e.relative) && u64::from(e.position) < position);
            let times = indexes.times.truncate_where(|e| keep(e.relative));
            offsets.and(times).map_err(StorageError::of("truncate", path))?;
        }

        // Force a reload, which recomputes the largest timestamp and the bytes since the last index entry.
        lazy.largest = None;
        lazy.is_cut = true;
        lazy.indexes = None;
        if position == 0 {
            self.first_timestamp = None;
        }
        Ok(())
    }

    /// Renames the files to `*.deleted`; returns their new paths.
    pub(crate) fn mark_deleted(&self) -> Result<Vec<PathBuf>, StorageError> {
        let mut paths = Vec::with_capacity(FileKind::SEGMENT.len());
        for kind in FileKind::SEGMENT {
            paths.extend(mark_file_deleted(&self.path(kind))?);
        }
        Ok(paths)
    }
}

/// Renames a file to `<name>.deleted`. Returns the new path; `None` if the file does not exist.
pub(crate) fn mark_file_deleted(path: &Path) -> Result<Option<PathBuf>, StorageError> {
    let mut to = path.as_os_str().to_owned();
    to.push(".deleted");
    let to = PathBuf::from(to);
    match fs::rename(path, &to) {
        Ok(()) => Ok(Some(to)),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(StorageError::of("rename", path)(e)),
    }
}

fn time_entry(base_offset: i64, largest: Largest) -> TimeEntry {
    TimeEntry { timestamp: largest.timestamp, relative: (largest.offset - base_offset) as u32 }
}
