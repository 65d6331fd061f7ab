//! Lookups by timestamp. A lookup may have to read the headers of a whole segment. So the lock of the log is held
//! only to find out where to read, and not during the read.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol::batch::{BatchHeader, HEADER_SIZE, MAGIC, RawBatch, RecordStream};
use protocol::compress::{LOG_RATIO, max_decompressed, with_decompressor};

use super::Log;
use super::api::TimestampOffset;
use crate::cold::ColdPart;
use crate::error::{ReadError, StorageError};
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step};
use crate::segment::Segment;
use crate::segment_file::SegmentFile;

/// What a lookup learns from a segment before it reads records.
enum Offer {
    /// The indexes are not in memory. The caller loads them and asks again.
    Cold(ColdPart),
    /// No timestamp is larger than this.
    UpTo(i64),
    Nothing,
}

/// The bytes of a segment to search for a record.
struct SearchRange {
    file: Arc<SegmentFile>,
    path: PathBuf,
    start: u64,
    end: u64,
    /// Records below this offset are skipped.
    first_offset: i64,
    /// Number of truncations of the log. If it has changed, the bytes may have changed too.
    generation: u64,
    /// The folder of the log. Its pointer shows whether another log has replaced this one.
    of: Arc<Path>,
}

/// Finds the first record with a timestamp of at least `timestamp`; `None` if there is none. Decompresses
/// one batch, up to a size limit.
///
/// `lock` gives access to the log and is held for short moments only.
pub fn offset_for_timestamp<G, E>(
    lock: impl Fn() -> Result<G, E>,
    timestamp: i64,
) -> Result<Option<TimestampOffset>, E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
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

/// Finds the record with the largest timestamp (ListOffsets -3); `None` if the log is empty. `lock` gives access to
/// the log and is held for short moments only.
pub fn offset_of_max_timestamp<G, E>(lock: impl Fn() -> Result<G, E>) -> Result<Option<TimestampOffset>, E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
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

/// Returns the largest timestamp in the segment that contains `from`, if it has records, and the base
/// offset of the next segment.
fn largest_timestamp<G, E>(
    lock: &impl Fn() -> Result<G, E>,
    from: i64,
) -> Result<(Option<i64>, Option<i64>), E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
    loop {
        let (offer, after) = lock()?.offer(from)?;
        match offer {
            // The lock is not held here, so the load delays nobody.
            Offer::Cold(cold) => cold.load(),
            Offer::UpTo(largest) => return Ok((Some(largest), after)),
            Offer::Nothing => return Ok((None, after)),
        }
    }
}

/// Searches the segment that contains `from`. With `in_log`, records below the log start are skipped.
fn search<G, E>(
    lock: &impl Fn() -> Result<G, E>,
    from: i64,
    timestamp: i64,
    in_log: bool,
) -> Result<Option<TimestampOffset>, E>
where
    G: Deref<Target = Log>,
    E: From<ReadError>,
{
    loop {
        let place = lock()?.place(from, timestamp, in_log)?;
        let found = place.search(timestamp);
        if found.is_err() && !lock()?.is_as_in(&place) {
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

    /// The first offset and the file of each segment, in order. Version 0 of ListOffsets goes by the times of these files.
    pub fn segment_starts(&self) -> impl DoubleEndedIterator<Item = (i64, PathBuf)> {
        let start = self.log_start_offset;
        self.segments
            .iter()
            .map(move |segment| (segment.base_offset().max(start), segment.path(FileKind::Log)))
    }

    /// What the segment that contains `from` (or the log start, if that is higher) offers to a lookup, and the base
    /// offset of the next segment.
    fn offer(&self, from: i64) -> Result<(Offer, Option<i64>), ReadError> {
        let at = self.segment_index(from.max(self.log_start_offset));
        let segment = &self.segments[at];
        let next = self.segments.get(at + 1).map(Segment::base_offset);
        let offer = match segment.size() {
            0 => Offer::Nothing,
            _ => match segment.cold_indexes() {
                Some(cold) => Offer::Cold(cold),
                None => Offer::UpTo(self.opened(at).largest()?.timestamp),
            },
        };
        Ok((offer, next))
    }

    /// The bytes to search in the segment that contains `from`.
    fn place(&self, from: i64, timestamp: i64, in_log: bool) -> Result<SearchRange, ReadError> {
        let at = self.segment_index(from.max(self.log_start_offset));
        let segment = self.opened(at);
        let first_offset = if in_log { self.log_start_offset } else { segment.base_offset() };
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
            of: self.dir.clone(),
        })
    }

    /// Whether this is still the log of `place`, and it was not truncated since then.
    fn is_as_in(&self, place: &SearchRange) -> bool {
        self.generation == place.generation && Arc::ptr_eq(&self.dir, &place.of)
    }
}

impl SearchRange {
    /// Finds the first record in this range with a timestamp of at least `timestamp`.
    fn search(&self, timestamp: i64) -> Result<Option<TimestampOffset>, ReadError> {
        let failed = || StorageError::of("read", &self.path);
        let corrupt = |position| ReadError::Corrupt { base_offset: self.file.base_offset(), position };
        let mut scan = BatchScan::new(&self.file, self.start, self.end, Depth::Header);
        loop {
            let header = match scan.step().map_err(failed())? {
                Step::Batch(header) => header,
                Step::End => return Ok(None),
                Step::Bad(_) => return Err(corrupt(scan.position())),
            };
            let is_wanted = header.max_timestamp >= timestamp
                && header.last_offset() >= self.first_offset
                && header.records_count > 0;
            if !is_wanted {
                continue;
            }
            let mut bytes = vec![0; (scan.next_position() - scan.position()) as usize];
            let n = self.file.read_at(&mut bytes, scan.position()).map_err(failed())?;
            bytes.truncate(n);
            let first =
                first_record(&header, &bytes, |offset, at| at >= timestamp && offset >= self.first_offset);
            if let Some(found) = first.ok_or_else(|| corrupt(scan.position()))? {
                return Ok(Some(found));
            }
        }
    }
}

/// Finds the first record of a batch whose offset and timestamp are `wanted`. The outer `None` means that
/// the batch cannot be decoded.
fn first_record(
    header: &BatchHeader,
    bytes: &[u8],
    wanted: impl Fn(i64, i64) -> bool,
) -> Option<Option<TimestampOffset>> {
    let if_wanted = |offset_delta: i32, timestamp_delta: i64| {
        let offset = header.base_offset.saturating_add(i64::from(offset_delta));
        let timestamp = header.timestamp_of_delta(timestamp_delta);
        let leader_epoch = header.partition_leader_epoch;
        wanted(offset, timestamp).then_some(TimestampOffset { timestamp, offset, leader_epoch })
    };
    if header.magic < MAGIC {
        let mut scratch = Vec::new();
        let limit = max_decompressed(bytes.len(), LOG_RATIO);
        let records = RawBatch { position: 0, bytes }.open_records(limit, &mut scratch).ok()?;
        return Some(
            records.flatten().find_map(|record| if_wanted(record.offset_delta, record.timestamp_delta)),
        );
    }
    let (codec, body) = (header.codec()?, bytes.get(HEADER_SIZE..)?);
    with_decompressor(|decompressor| {
        let mut pieces = decompressor.pieces(codec, body, max_decompressed(body.len(), LOG_RATIO));
        let mut records = RecordStream::new(&mut pieces);
        for _ in 0..header.records_count {
            let record = records.next_record().ok()?;
            if let Some(found) = if_wanted(record.offset_delta, record.timestamp_delta) {
                return Some(Some(found));
            }
        }
        Some(None)
    })
}
