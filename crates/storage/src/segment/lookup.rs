//! Looks up batches in a segment, and loads, validates and rebuilds the indexes that this needs.

use std::io;
use std::sync::Arc;

use protocol::batch::BatchHeader;

use super::{Indexes, Largest, Lazy, Segment, time_entry};
use crate::error::{ReadError, StorageError};
use crate::index::{OffsetEntry, OffsetIndex, TimeEntry, TimeIndex};
use crate::names::{FileKind, FilePath};
use crate::scan::{BatchScan, Bounds, Depth, Plausible, Step, Walk, good_at};
use crate::segment_file::SegmentFile;

/// A batch in a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Found {
    /// Position of its first byte.
    pub(crate) position: u64,
    /// Position after its last byte.
    pub(crate) end: u64,
    /// The batch's first offset. For a compressed wrapper message of format 0 or 1, the header only gives the
    /// last offset, and that is stored here instead.
    pub(crate) base_offset: i64,
}

/// How much a lookup checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scrutiny {
    /// The batches were just written, and have not been read from the disk.
    None,
    /// Each header must fit between its neighbours.
    Headers,
    /// An offset in a gap also needs an intact batch before the gap, because damage can shorten a batch's range.
    Full,
}

impl Indexes {
    /// Creates empty indexes with empty files.
    pub(super) fn create(path: impl Fn(FileKind) -> FilePath) -> Result<Indexes, StorageError> {
        let failed = || StorageError::of("create", path(FileKind::Index).to_path_buf());
        Ok(Indexes {
            offsets: OffsetIndex::create(path(FileKind::Index)).map_err(failed())?,
            times: TimeIndex::create(path(FileKind::TimeIndex)).map_err(failed())?,
            bytes_since_entry: 0,
        })
    }

    /// Indexes the next batch, which begins at `position`.
    ///
    /// An entry that cannot be written now stays in memory, and a later flush reports the error.
    pub(super) fn record(
        &mut self,
        segment_base: i64,
        interval: u32,
        header: &BatchHeader,
        position: u64,
        largest: &mut Largest,
    ) {
        let last_offset = header.last_offset();
        if header.max_timestamp > largest.timestamp {
            *largest = Largest { timestamp: header.max_timestamp, offset: last_offset };
        }

        // The indexes are sparse, with one entry per `index.interval.bytes`.
        if self.bytes_since_entry > u64::from(interval) {
            let entry =
                OffsetEntry { relative: (last_offset - segment_base) as u32, position: position as u32 };
            let written = self.offsets.push(entry).and(self.times.push(time_entry(segment_base, *largest)));
            if let Err(e) = written {
                tracing::warn!(path = %self.offsets.path().display(), error = %e, "cannot write index entries yet");
            }
            self.bytes_since_entry = 0;
        }
        self.bytes_since_entry += header.size() as u64;
    }

    /// Adds a last time index entry for `largest`, the segment's largest timestamp. Then writes the entries
    /// that exist only in memory.
    pub(super) fn complete(&mut self, segment_base: i64, largest: Largest) -> Result<(), StorageError> {
        let done = self.times.push(time_entry(segment_base, largest)).and(self.offsets.write());
        done.and(self.times.write()).map_err(|e| StorageError::of("write", self.offsets.path())(e))
    }
}

impl Segment {
    /// Finds the first batch whose last offset is at least `offset`; `None` if there is none. `limit` is the
    /// base offset of the next segment.
    pub(crate) fn find(
        &self,
        offset: i64,
        limit: i64,
        scrutiny: Scrutiny,
    ) -> Result<Option<Found>, ReadError> {
        // Most reads are near the end of the segment, and need no index.
        if let Some((position, base_offset, end)) = self.tail.find(offset) {
            return Ok(Some(Found { position, end: end.unwrap_or(self.size), base_offset }));
        }

        // Search from the index. If an entry turns out to be wrong, rebuild the index and try once more.
        let mut lazy = self.lazy.lock();
        self.load(&mut lazy)?;
        match self.find_from_index(&mut lazy, offset, limit, scrutiny)? {
            Some(found) => Ok(found),
            None => {
                self.rebuild(&mut lazy, "an entry does not match the log")?;
                self.find_from_index(&mut lazy, offset, limit, scrutiny)?
                    .ok_or(ReadError::Damaged(offset..offset + 1))
            }
        }
    }

    /// Implements [`Segment::find`] with the offset index. Returns `None` if the index entry does not match
    /// the log. Returns `Some(None)` if the segment has no batch at or after `offset`.
    ///
    /// Fails if the batch that contains `offset` is damaged. Batches after a damaged one can still be found.
    fn find_from_index(
        &self,
        lazy: &mut Lazy,
        offset: i64,
        limit: i64,
        scrutiny: Scrutiny,
    ) -> Result<Option<Option<Found>>, ReadError> {
        let file = self.file_in(lazy)?;
        let entry =
            lazy.indexes.as_mut().map_or(Ok(None), |indexes| self.entry_before(indexes, offset, scrutiny));
        let Ok(entry) = entry else { return Ok(None) };

        // Walk forward from the index entry, or from the start of the segment.
        let start = entry.map_or(0, |e| u64::from(e.position));
        let begin = if entry.is_some() { None } else { Some(self.base_offset) };
        let mut walk = self.walk(&file, start, begin, limit).trusted(scrutiny == Scrutiny::None);
        let failed = || self.failed("read", FileKind::Log);
        let mut previous: Option<Plausible> = None;
        let next = loop {
            let step = walk.step().map_err(failed())?;

            // The first batch of the walk must be the one that the index entry points to.
            let is_mismatch = |batch: &Plausible| {
                batch.position != start || entry.is_some_and(|e| !self.entry_fits(e, &batch.header))
            };
            if previous.is_none() && entry.is_some() && step.as_ref().is_none_or(is_mismatch) {
                return Ok(None);
            }

            match step {
                Some(batch) if batch.header.last_offset() < offset => previous = Some(batch),
                next => break next,
            }
        };

        // If no batch contains the offset, it may have been in damaged bytes.
        let gap_end = next.as_ref().map_or(limit, |batch| batch.header.base_offset);
        if offset < gap_end {
            if next.as_ref().map_or(walk.ended_damaged(), |batch| batch.after_damage) {
                let gap_start = previous.map_or(self.base_offset, |batch| batch.header.next_offset());
                return Err(ReadError::Damaged(gap_start..gap_end));
            }
            if let Some(before) = previous.filter(|_| scrutiny == Scrutiny::Full)
                && !good_at(&file, before.position, before.end).map_err(failed())?
            {
                return Err(ReadError::Damaged(before.header.base_offset..gap_end));
            }
        }

        let found =
            |batch: Plausible| Found { position: batch.position, end: batch.end, base_offset: gap_end };
        Ok(Some(next.map(found)))
    }

    /// Starts a walk from the batch at `position` to the end of the segment. That batch's offset must be at
    /// least `next_offset`, if given.
    pub(crate) fn walk<'a>(
        &self,
        file: &'a SegmentFile,
        position: u64,
        next_offset: Option<i64>,
        limit: i64,
    ) -> Walk<'a> {
        Walk::new(file, position, self.size, next_offset, Bounds { base_offset: self.base_offset, limit })
    }

    /// The index entry at which a search for `offset` starts. This is the last entry at or below `offset`, or the
    /// one before it if headers are checked. The search then also passes the preceding batch, and can detect a
    /// base offset that is out of order.
    pub(super) fn entry_before(
        &self,
        indexes: &mut Indexes,
        offset: i64,
        scrutiny: Scrutiny,
    ) -> io::Result<Option<OffsetEntry>> {
        match indexes.offsets.floor(|e| i64::from(e.relative) + self.base_offset <= offset)? {
            Some(last) if scrutiny != Scrutiny::None => indexes.offsets.floor(|e| e.relative < last.relative),
            last => Ok(last),
        }
    }

    /// Whether `header` is consistent with the offset index entry that points to it.
    ///
    /// The entry's offset may lie beyond this batch. When several batches are appended together, their index
    /// entry has the position of the first batch but the last offset of the whole append.
    fn entry_fits(&self, entry: OffsetEntry, header: &BatchHeader) -> bool {
        let offset = i64::from(entry.relative) + self.base_offset;
        header.base_offset >= self.base_offset && header.last_offset() <= offset
    }

    /// The largest timestamp of the segment, if it is known without reading a file.
    pub(crate) fn known_largest(&self) -> Option<i64> {
        self.lazy.lock().largest.map(|largest| largest.timestamp)
    }

    /// Largest timestamp of the segment.
    pub(crate) fn largest(&self) -> Result<Largest, ReadError> {
        let mut lazy = self.lazy.lock();
        if let Some(largest) = lazy.largest {
            return Ok(largest);
        }

        self.load(&mut lazy)?;
        Ok(lazy.largest.unwrap_or(Largest { timestamp: -1, offset: self.base_offset }))
    }

    /// Returns an upper bound for the offsets of all batches that begin before `position`, or `None` if the
    /// offset index cannot provide one.
    pub(crate) fn offset_bound(&self, position: u64) -> Option<i64> {
        let mut lazy = self.lazy.lock();
        let entry = lazy.indexes.as_mut()?.offsets.ceiling(|e| u64::from(e.position) < position).ok()??;
        Some(i64::from(entry.relative) + self.base_offset)
    }

    /// The position from which to search for the first record with a timestamp of at least `timestamp`.
    pub(crate) fn time_floor(&self, timestamp: i64) -> Result<u64, ReadError> {
        let mut lazy = self.lazy.lock();
        self.load(&mut lazy)?;
        let floor = |lazy: &mut Lazy| match &mut lazy.indexes {
            Some(indexes) => indexes.times.floor(|e| e.timestamp < timestamp),
            None => Ok(None),
        };

        // Check the closest time index entry against the log before trusting it.
        let file = self.file_in(&mut lazy)?;
        let fits = match (floor(&mut lazy), &mut lazy.indexes) {
            (Ok(Some(entry)), Some(indexes)) => self.time_entry_fits(&file, indexes, entry),
            (Ok(_), _) => return Ok(0),
            (Err(_), _) => false,
        };
        if !fits {
            self.rebuild(&mut lazy, "a time entry does not match the log")?;
        }

        // The time index gives an offset, which the offset index translates to a position.
        let entry = floor(&mut lazy).map_err(self.failed("read", FileKind::TimeIndex))?;
        let Some(entry) = entry else { return Ok(0) };
        let offset = i64::from(entry.relative) + self.base_offset;
        let found = self.find_from_index(&mut lazy, offset, i64::MAX, Scrutiny::Headers)?;
        Ok(found.flatten().map_or(0, |found| found.position))
    }

    /// The header of the first batch.
    pub(crate) fn first_header(&self) -> Result<Option<BatchHeader>, StorageError> {
        let file = self.file()?;
        let mut scan = BatchScan::new(&file, 0, self.size, Depth::Header);
        match scan.step().map_err(self.failed("read", FileKind::Log))? {
            Step::Batch(header) => Ok(Some(header)),
            _ => Ok(None),
        }
    }

    /// Loads the indexes and determines the largest timestamp, unless that has been done. Rebuilds invalid
    /// indexes.
    pub(super) fn load(&self, lazy: &mut Lazy) -> Result<(), ReadError> {
        if lazy.is_loaded() {
            return Ok(());
        }

        let file = self.file_in(lazy)?;
        let failed = || self.failed("read", FileKind::Index);
        let offsets = OffsetIndex::load(self.shared_path(FileKind::Index)).map_err(failed())?;
        let times = TimeIndex::load(self.shared_path(FileKind::TimeIndex)).map_err(failed())?;
        let (Some(offsets), Some(times)) = (offsets, times) else {
            return self.rebuild(lazy, "missing or not increasing");
        };

        let mut indexes = Indexes { offsets, times, bytes_since_entry: 0 };
        match self.check(&file, &mut indexes)? {
            Some(largest) => {
                lazy.indexes = Some(Box::new(indexes));
                lazy.largest = Some(largest);
                Ok(())
            }
            None => self.rebuild(lazy, "does not match the log"),
        }
    }

    /// Checks the last entry of each index against the log. Returns the largest timestamp, or `None` if an
    /// entry does not match.
    fn check(&self, file: &Arc<SegmentFile>, indexes: &mut Indexes) -> Result<Option<Largest>, ReadError> {
        let mut largest = Largest { timestamp: -1, offset: self.base_offset };
        if let Some(&entry) = indexes.times.last() {
            if !self.time_entry_fits(file, indexes, entry) {
                return Ok(None);
            }
            largest =
                Largest { timestamp: entry.timestamp, offset: i64::from(entry.relative) + self.base_offset };
        }

        let entry = indexes.offsets.last().copied();
        let start = entry.map_or(0, |e| u64::from(e.position));
        if entry.is_some() && start >= self.size {
            return Ok(None);
        }
        indexes.bytes_since_entry = self.size - start;

        // The batches after the last index entry may have larger timestamps.
        let mut scan = BatchScan::new(file, start, self.size, Depth::Header);
        loop {
            match scan.step().map_err(self.failed("read", FileKind::Log))? {
                Step::Batch(header) => {
                    if scan.position() == start && entry.is_some_and(|e| !self.entry_fits(e, &header)) {
                        return Ok(None);
                    }
                    if header.max_timestamp > largest.timestamp {
                        largest = Largest { timestamp: header.max_timestamp, offset: header.last_offset() };
                    }
                }
                Step::End => return Ok(Some(largest)),
                Step::Bad(_) => return Ok(None),
            }
        }
    }

    /// Whether a time index entry matches the log: the batch that contains the entry's offset must have the
    /// entry's timestamp as its max timestamp.
    fn time_entry_fits(&self, file: &SegmentFile, indexes: &mut Indexes, entry: TimeEntry) -> bool {
        let offset = i64::from(entry.relative) + self.base_offset;
        let Ok(floor) = indexes.offsets.floor(|e| e.relative <= entry.relative) else { return false };
        let start = floor.map_or(0, |e| u64::from(e.position));

        let mut scan = BatchScan::new(file, start, self.size, Depth::Header);
        while let Ok(Step::Batch(header)) = scan.step() {
            if header.last_offset() >= offset {
                return header.base_offset <= offset && header.max_timestamp == entry.timestamp;
            }
        }
        false
    }

    /// Rebuilds both indexes from the intact batches. The log may be what is damaged, and a wrong timestamp would
    /// mislead retention.
    fn rebuild(&self, lazy: &mut Lazy, why: &'static str) -> Result<(), ReadError> {
        tracing::warn!(index = %self.path(FileKind::Index).display(), why, "rebuilding the indexes of a segment");
        Ok(self.write_new_indexes(lazy, Scrutiny::Full)?)
    }

    /// Writes the indexes of a sealed segment that has no offset index, and closes its files.
    pub(crate) fn write_missing_indexes(&mut self) -> Result<(), StorageError> {
        if self.path(FileKind::Index).exists() {
            return Ok(());
        }

        let mut lazy = std::mem::take(self.lazy.get_mut());
        let result = self.write_new_indexes(&mut lazy, Scrutiny::Headers);
        *self.lazy.get_mut() = lazy;
        result?;
        self.release()
    }

    fn write_new_indexes(&self, lazy: &mut Lazy, scrutiny: Scrutiny) -> Result<(), StorageError> {
        let file = self.file_in(lazy)?;
        let mut indexes = Indexes::create(|kind| self.shared_path(kind))?;
        let mut largest = Largest { timestamp: -1, offset: self.base_offset };

        let mut walk = self.walk(&file, 0, Some(self.base_offset), i64::MAX);
        let failed = || self.failed("read", FileKind::Log);
        while let Some(batch) = walk.step().map_err(failed())? {
            if scrutiny != Scrutiny::Full || good_at(&file, batch.position, batch.end).map_err(failed())? {
                indexes.record(self.base_offset, self.interval, &batch.header, batch.position, &mut largest);
            }
        }

        indexes.complete(self.base_offset, largest)?;
        lazy.indexes = Some(Box::new(indexes));
        lazy.largest = Some(largest);
        Ok(())
    }

    /// Finds the offset after the last batch, by reading the headers from the last index entry to the end.
    ///
    /// Returns `None` if the file or its index does not look like the result of a clean shutdown, and so
    /// needs recovery. Fails if one of those batches has a format that this version cannot read.
    pub(crate) fn next_offset(&mut self) -> Result<Option<i64>, StorageError> {
        let index_path = self.path(FileKind::Index);
        let entry = OffsetIndex::last_on_disk(&index_path).map_err(StorageError::of("read", &index_path))?;
        let Some(entry) = entry else { return Ok(None) };
        let start = entry.map_or(0, |e| u64::from(e.position));
        if entry.is_some() && start >= self.size {
            return Ok(None);
        }

        let file = self.file()?;
        let mut next_offset = self.base_offset;
        let mut scan = BatchScan::new(&file, start, self.size, Depth::Header);
        loop {
            let step = scan.step().map_err(self.failed("read", FileKind::Log))?;

            // The header alone cannot tell an unknown format from damage, so read suspicious batches in full.
            let may_be_unknown = match &step {
                Step::Batch(header) => header.is_control() || header.codec().is_none(),
                Step::Bad(_) => true,
                Step::End => false,
            };
            if may_be_unknown {
                scan.check_last().map_err(self.failed("read", FileKind::Log))?;
            }

            match step {
                Step::Batch(header) => {
                    let is_mismatch =
                        scan.position() == start && entry.is_some_and(|e| !self.entry_fits(e, &header));
                    if is_mismatch || header.base_offset < next_offset {
                        return Ok(None);
                    }
                    next_offset = header.next_offset();
                }
                Step::End => return Ok(Some(next_offset)),
                Step::Bad(_) => return Ok(None),
            }
        }
    }

    /// Truncates the file to the segment's size and rebuilds the indexes.
    pub(crate) fn recover(&mut self) -> Result<(), StorageError> {
        let file = self.file()?;
        let path = self.path(FileKind::Log);
        if file.len().map_err(StorageError::of("stat", &path))? > self.size {
            file.set_len(self.size).map_err(StorageError::of("truncate", &path))?;
        }

        let mut lazy = std::mem::take(self.lazy.get_mut());
        let result = self.write_new_indexes(&mut lazy, Scrutiny::Headers);
        *self.lazy.get_mut() = lazy;
        result
    }

    /// Loads the indexes, which an append needs.
    pub(super) fn load_for_append(&mut self) -> Result<(), StorageError> {
        // This runs for every append, so return early in the common case, before `lazy` is moved out and back
        // below.
        if self.lazy.get_mut().is_loaded() {
            return Ok(());
        }

        let mut lazy = std::mem::take(self.lazy.get_mut());
        let result = self.load(&mut lazy);
        *self.lazy.get_mut() = lazy;
        result.map_err(|e| self.as_storage_error(e))
    }

    /// Whether an index has reached `segment.index.bytes`, so that a new segment must be rolled.
    pub(super) fn indexes_full(&mut self, segment_index_bytes: u32) -> Result<bool, StorageError> {
        self.load_for_append()?;

        // An offset index entry takes 8 bytes, and a time index entry 12. The time index must keep room for
        // one more entry, which is added when the segment is sealed.
        let bytes = segment_index_bytes as usize;
        Ok(self.lazy.get_mut().indexes.as_ref().is_some_and(|indexes| {
            indexes.offsets.len() >= bytes / 8 || indexes.times.len() + 1 >= bytes / 12
        }))
    }

    /// Like [`StorageError::of`], for a file of this segment. The path is built only if there is an error,
    /// because building it takes longer than reading a batch header during a scan.
    pub(crate) fn failed(
        &self,
        action: &'static str,
        kind: FileKind,
    ) -> impl FnOnce(io::Error) -> StorageError {
        move |error| StorageError::of(action, self.path(kind))(error)
    }

    pub(crate) fn as_storage_error(&self, error: ReadError) -> StorageError {
        match error {
            ReadError::Io(e) => e,
            other => StorageError::of("read", self.path(FileKind::Log))(io::Error::new(
                io::ErrorKind::InvalidData,
                other.to_string(),
            )),
        }
    }
}
