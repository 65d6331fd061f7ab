//! Lookups by timestamp. A lookup may have to read a whole segment, so the log's lock is held
//! only to find out where to read, and not during the read.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::batch::{
    BatchHeader, HEADER_SIZE, MAGIC, OpenRecordsError, RawBatch, RecordStream, RecordStreamError,
};
use protocol::compress::{LOG_RATIO, max_decompressed, with_decompressor};
use protocol::memory::Shortage;

use super::Log;
use super::api::TimestampOffset;
use crate::cold::ColdPart;
use crate::error::{ReadError, StorageError};
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step};
use crate::segment::Segment;
use crate::segment_file::SegmentFile;

/// What a segment's indexes say about its largest timestamp.
enum MaxTimestamp {
    /// The indexes are not in memory. The caller loads them and asks again.
    Cold(ColdPart),
    Known(i64),
    /// The segment has no records.
    Empty,
}

/// The bytes of a segment to search for a record.
struct SearchRange {
    file: Arc<SegmentFile>,
    path: PathBuf,
    start: u64,
    end: u64,
    /// Records below this offset are skipped.
    first_offset: i64,
    /// The log's truncation counter when the search began. If the counter changes, the bytes being searched
    /// may have been overwritten.
    generation: u64,
    /// The directory of the log being searched. If the replica moves to another log directory during the
    /// search, its log is replaced, and comparing this pointer detects that.
    dir: Arc<Path>,
}

/// Finds the first record with a timestamp of at least `timestamp`; `None` if there is none. Decompresses one
/// batch, up to a size limit.
///
/// The `lock` callback locks the log and returns the guard. The log stays unlocked while the batches are
/// read.
pub fn offset_for_timestamp<G, E>(
    lock: impl Fn() -> Result<G, E>,
    timestamp: i64,
) -> Result<Option<TimestampOffset>, E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
    // Visit the segments by offset and not by index, because the list may change while the lock is released.
    let mut next = Some(i64::MIN);
    while let Some(from) = next {
        let (largest, after) = largest_timestamp(&lock, from)?;
        if largest.is_some_and(|largest| largest >= timestamp)
            && let Some(found) = search(&lock, from, timestamp, true)?
        {
            return Ok(Some(found));
        }
        next = after;
    }
    Ok(None)
}

/// Finds the record with the largest timestamp (ListOffsets -3), or returns `None` if the log is empty.
///
/// The `lock` callback locks the log and returns the guard. The log stays unlocked while the batches are
/// read.
pub fn offset_of_max_timestamp<G, E>(lock: impl Fn() -> Result<G, E>) -> Result<Option<TimestampOffset>, E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
    // Find the first segment with the largest timestamp, then search only that one.
    let mut best: Option<(i64, i64)> = None;
    let mut next = Some(i64::MIN);
    while let Some(from) = next {
        let (largest, after) = largest_timestamp(&lock, from)?;
        if let Some(largest) = largest
            && best.is_none_or(|(timestamp, _)| timestamp < largest)
        {
            best = Some((largest, from));
        }
        next = after;
    }

    match best {
        Some((timestamp, from)) => search(&lock, from, timestamp, false),
        None => Ok(None),
    }
}

/// Returns two values for the segment that contains the offset `from`: its largest timestamp (`None` if it is
/// empty), and the base offset of the next segment (`None` if it is the last).
fn largest_timestamp<G, E>(
    lock: &impl Fn() -> Result<G, E>,
    from: i64,
) -> Result<(Option<i64>, Option<i64>), E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
    loop {
        let (max_timestamp, after) = lock()?.max_timestamp_at(from)?;
        match max_timestamp {
            // Load the indexes into the page cache and try again. The log's lock is not held here, so this
            // blocks no other thread.
            MaxTimestamp::Cold(cold) => cold.load(),
            MaxTimestamp::Known(largest) => return Ok((Some(largest), after)),
            MaxTimestamp::Empty => return Ok((None, after)),
        }
    }
}

/// Searches the segment that contains `from`. With `skip_below_start`, records below the log start are
/// skipped.
fn search<G, E>(
    lock: &impl Fn() -> Result<G, E>,
    from: i64,
    timestamp: i64,
    skip_below_start: bool,
) -> Result<Option<TimestampOffset>, E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
    // Load the indexes into the page cache while the log is unlocked.
    let cold =
        lock().map(|log| log.segments[log.segment_index(from.max(log.log_start_offset))].cold_indexes())?;
    if let Some(cold) = cold {
        cold.load();
    }

    loop {
        let range = lock()?.search_range(from, timestamp, skip_below_start)?;
        let found = range.search(timestamp);
        if found.is_err() && !lock()?.is_unchanged_since(&range) {
            // The log was truncated or replaced during the search, so the bytes have changed. Search again.
            continue;
        }
        return found.map_err(E::from);
    }
}

impl Log {
    /// [`offset_for_timestamp`] for a caller that holds the lock of the log.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampOffset>, ReadError> {
        offset_for_timestamp(|| Ok::<_, ReadError>(self), timestamp)
    }

    /// [`offset_of_max_timestamp`] for a caller that holds the lock of the log.
    pub fn offset_of_max_timestamp(&self) -> Result<Option<TimestampOffset>, ReadError> {
        offset_of_max_timestamp(|| Ok::<_, ReadError>(self))
    }

    /// The age of the newest timestamp in the last segment that has records. `None` if it is unknown.
    pub fn newest_age_ms(&self, now_ms: i64) -> Option<i64> {
        let at = self.segments.iter().rposition(|segment| segment.size() > 0)?;
        let timestamp = self.opened(at).largest().ok()?.timestamp;
        Some(now_ms.saturating_add(self.segment_older_by(at)).saturating_sub(timestamp))
    }

    /// The first offset and the file of each segment, in order. ListOffsets v0 uses the modification times of
    /// these files.
    pub fn segment_starts(&self) -> impl DoubleEndedIterator<Item = (i64, PathBuf)> {
        let start = self.log_start_offset;
        self.segments
            .iter()
            .map(move |segment| (segment.base_offset().max(start), segment.path(FileKind::Log)))
    }

    /// Returns the largest timestamp of the segment that contains the offset `from`, and the base offset of
    /// the next segment. If `from` is below the log start offset, the log start offset is used instead.
    fn max_timestamp_at(&self, from: i64) -> Result<(MaxTimestamp, Option<i64>), ReadError> {
        let at = self.segment_index(from.max(self.log_start_offset));
        let segment = &self.segments[at];
        let next = self.segments.get(at + 1).map(Segment::base_offset);

        let max_timestamp = if segment.size() == 0 {
            MaxTimestamp::Empty
        } else if let Some(largest) = segment.known_largest() {
            MaxTimestamp::Known(largest)
        } else if let Some(cold) = segment.cold_indexes() {
            MaxTimestamp::Cold(cold)
        } else {
            MaxTimestamp::Known(self.opened(at).largest()?.timestamp)
        };
        Ok((max_timestamp, next))
    }

    /// Determines which bytes a lookup by timestamp has to read in the segment that contains the offset
    /// `from`.
    fn search_range(
        &self,
        from: i64,
        timestamp: i64,
        skip_below_start: bool,
    ) -> Result<SearchRange, ReadError> {
        let at = self.segment_index(from.max(self.log_start_offset));
        let segment = self.scanned(at);
        let first_offset = if skip_below_start { self.log_start_offset } else { segment.base_offset() };

        // Start where the time index points, but not before the first wanted offset.
        let mut start = segment.time_floor(timestamp)?;
        if first_offset > segment.base_offset() {
            let first = self.find_in(at, first_offset)?;
            start = start.max(first.map_or(segment.size(), |first| first.position));
        }

        Ok(SearchRange {
            file: segment.file()?,
            path: segment.path(FileKind::Log),
            start,
            end: segment.size(),
            first_offset,
            generation: self.generation,
            dir: self.dir.clone(),
        })
    }

    /// Whether `range` was taken from this log, and the log has not been truncated since.
    fn is_unchanged_since(&self, range: &SearchRange) -> bool {
        self.generation == range.generation && Arc::ptr_eq(&self.dir, &range.dir)
    }
}

impl SearchRange {
    /// Finds the first record in this range with a timestamp of at least `timestamp`.
    fn search(&self, timestamp: i64) -> Result<Option<TimestampOffset>, ReadError> {
        let failed = || StorageError::of("read", &self.path);
        let corrupt = |position| ReadError::Corrupt { base_offset: self.file.base_offset(), position };

        let mut scan = BatchScan::new(&self.file, self.start, self.end, Depth::Checksum);
        loop {
            let header = match scan.step().map_err(failed())? {
                Step::Batch(header) => header,
                Step::End => return Ok(None),
                Step::Bad(_) => return Err(corrupt(scan.position())),
            };

            // The header is enough to skip most batches.
            let is_candidate = header.max_timestamp >= timestamp
                && header.last_offset() >= self.first_offset
                && header.records_count > 0;
            if !is_candidate {
                continue;
            }

            let bytes = self.file.read_bytes(scan.position(), header.size()).map_err(failed())?;
            match first_record(&header, &bytes, |offset, at| at >= timestamp && offset >= self.first_offset) {
                Ok(None) => {}
                Ok(found) => return Ok(found),
                Err(Some(shortage)) => return Err(failed()(shortage.into()).into()),
                Err(None) => return Err(corrupt(scan.position())),
            }
        }
    }
}

/// Finds the first record of a batch whose offset and timestamp satisfy `predicate`. The error is `None` if the
/// batch cannot be decoded.
fn first_record(
    header: &BatchHeader,
    bytes: &[u8],
    predicate: impl Fn(i64, i64) -> bool,
) -> Result<Option<TimestampOffset>, Option<Shortage>> {
    let if_matching = |offset_delta: i32, timestamp_delta: i64| {
        let offset = header.base_offset.saturating_add(i64::from(offset_delta));
        let timestamp = header.timestamp_of_delta(timestamp_delta);
        let leader_epoch = header.partition_leader_epoch;
        predicate(offset, timestamp).then_some(TimestampOffset { timestamp, offset, leader_epoch })
    };

    // Message formats 0 and 1 are decompressed as a whole.
    if header.magic < MAGIC {
        let mut scratch = Vec::new();
        let limit = max_decompressed(bytes.len(), LOG_RATIO);
        let records =
            RawBatch { position: 0, bytes }.open_records(limit, &mut scratch).map_err(
                |error| match error {
                    OpenRecordsError::Decompress(error) => error.shortage(),
                    OpenRecordsError::Batch(_) => None,
                },
            )?;
        return Ok(records
            .flatten()
            .find_map(|record| if_matching(record.offset_delta, record.timestamp_delta)));
    }

    // The current format is streamed, so decompression stops at the first match.
    let (codec, body) = header.codec().zip(bytes.get(HEADER_SIZE..)).ok_or(None)?;
    with_decompressor(|decompressor| {
        let mut pieces = decompressor.pieces(codec, body, max_decompressed(body.len(), LOG_RATIO));
        let mut records = RecordStream::new(&mut pieces);
        for _ in 0..header.records_count {
            let record = records.next_record().map_err(|error| match error {
                RecordStreamError::Decompress(error) => error.shortage(),
                RecordStreamError::Record(_) => None,
            })?;
            if let Some(found) = if_matching(record.offset_delta, record.timestamp_delta) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    })
}
