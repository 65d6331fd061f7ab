//! A cleaning in progress. It reads segments and writes their cleaned copies without holding the log's lock.

use std::cell::Cell;
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use protocol::batch::{BatchHeader, RawBatch};

use super::filter::{CleanedBatch, LastOfProducer, Rules, Scratch, offset_in_batch};
use super::offset_map::OffsetMap;
use super::transactions::Transactions;
use super::{CleanArgs, CleanError};
use crate::advances::Advances;
use crate::config::LogConfig;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step, is_unknown_format};
use crate::segment::CleanedSegment;
use crate::segment_file::SegmentFile;
use crate::txn_index::AbortedTxn;

/// A sealed segment as it was when the cleaning was prepared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Source {
    pub(crate) base_offset: i64,
    /// Base offset of the segment after it.
    pub(crate) next_base_offset: i64,
    pub(crate) size: u64,
}

/// Everything that a cleaning needs to know about its log.
#[derive(Debug)]
pub(crate) struct CleaningJob {
    pub(crate) dir: Arc<Path>,
    pub(crate) config: LogConfig,
    /// The log's truncation counter when the cleaning was prepared. If the counter changes, the cleaning is stale.
    pub(crate) generation: u64,
    /// All segments from the first one up to the last one that may be cleaned.
    pub(crate) sources: Vec<Source>,
    pub(crate) first_dirty_offset: i64,
    pub(crate) upper_bound: i64,
    pub(crate) aborted: Vec<AbortedTxn>,
    pub(crate) producers: HashMap<i64, LastOfProducer>,
    pub(crate) advances: Advances,
}

/// A cleaning whose offset map has been built.
pub(crate) struct Cleaning<'a> {
    job: CleaningJob,
    args: CleanArgs<'a>,
    map: OffsetMap,
    transactions: Transactions,
    /// The groups of segments that have not been cleaned yet, as index ranges into `job.sources`.
    groups: std::vec::IntoIter<Range<usize>>,
    scratch: Scratch,
}

/// A cleaned segment that has been written to disk, and is ready to replace the segments in `sources`.
#[derive(Debug)]
pub(crate) struct CleanedGroup {
    pub(crate) dir: Arc<Path>,
    pub(crate) generation: u64,
    pub(crate) sources: Vec<Source>,
    pub(crate) size: u64,
    /// The offsets between the cleaned segment's last batch and the start of the next segment.
    pub(crate) gap: Range<i64>,
    pub(crate) has_txn_index: bool,
    /// The offset of the last transaction marker that the cleaning removed.
    pub(crate) last_removed_marker: Option<i64>,
    pub(crate) records_removed: u64,
}

impl CleaningJob {
    /// Builds the offset map from the dirty part of the log, and groups the segments to be cleaned.
    pub(crate) fn start(self, mut args: CleanArgs<'_>) -> Result<Cleaning<'_>, CleanError> {
        let map = self.build_map(&mut args)?;
        let groups = self.groups(map.latest_offset() + 1).into_iter();
        let transactions = Transactions::new(self.aborted.clone());
        let scratch = Scratch::new(args.max_decompressed_bytes);
        Ok(Cleaning { job: self, args, map, transactions, groups, scratch })
    }

    /// Builds the offset map, which maps each key in the dirty part of the log to its last offset.
    ///
    /// If the map fills up, this stops early, possibly in the middle of a batch, and the next cleaning continues from
    /// there. The map has room for at least one key, so every cleaning makes progress.
    fn build_map(&self, args: &mut CleanArgs<'_>) -> Result<OffsetMap, CleanError> {
        let start = self.first_dirty_offset;
        let keys = u64::try_from(self.upper_bound.saturating_sub(start)).unwrap_or(0);
        let mut map = OffsetMap::new(args.memory_bytes, args.load_factor, keys, &args.hash_seed);

        // Count the already cleaned part of the log as covered by the offset map. Expired tombstones in that part are
        // then removed even if there are no dirty records.
        map.set_latest_offset(start - 1);

        let aborted = self.aborted.iter().filter(|txn| txn.last_offset >= start).copied().collect();
        let mut transactions = Transactions::new(aborted);
        let mut scratch = Scratch::new(args.max_decompressed_bytes);
        for source in self.sources.iter().filter(|source| source.next_base_offset > start) {
            let complete = source.walk(&self.dir, args.stop, |header, batch| {
                // Track transactions, because the records of an aborted transaction must stay out of the map. Here it
                // only matters that a marker ends its transaction, so every marker is passed as an abort.
                if header.is_control() {
                    transactions.on_marker(header, Some(true));
                } else if header.last_offset() >= start
                    && !transactions.on_data(header)
                    && !add_keys(&mut map, start, header, batch, &mut scratch)?
                {
                    return Ok(false);
                }

                if header.last_offset() >= start {
                    map.set_latest_offset(header.last_offset());
                }
                Ok(true)
            })?;

            if !complete {
                tracing::debug!(dir = %self.dir.display(), keys = map.len(), "the offset map is full");
                return Ok(map);
            }
            map.set_latest_offset(source.next_base_offset - 1);
        }
        Ok(map)
    }

    /// Divides the segments below the offset `end` into groups of adjacent segments. Each group is small enough to be
    /// merged into one segment.
    fn groups(&self, end: i64) -> Vec<Range<usize>> {
        let sizes = |source: &Source| {
            let index = |kind: FileKind| {
                let path = self.dir.join(kind.name(source.base_offset));
                // A missing index counts as empty. The cleaning writes a new one anyway.
                std::fs::metadata(path).map_or(0, |metadata| metadata.len())
            };
            [source.size, index(FileKind::Index), index(FileKind::TimeIndex)]
        };
        let index_limit = u64::from(self.config.segment_index_bytes);
        let limits = [u64::from(self.config.segment_bytes), index_limit, index_limit];

        // Add each segment to the current group if the merged segment would stay within its limits: the size of the
        // `.log` file, the sizes of both indexes, and the range of relative offsets. Otherwise, start a new group.
        let mut groups: Vec<Range<usize>> = Vec::new();
        let mut used = [0; 3];
        let count = self.sources.partition_point(|source| source.base_offset < end);
        for (at, source) in self.sources[..count].iter().enumerate() {
            let more = sizes(source);
            let fits = (0..3).all(|i| used[i] + more[i] <= limits[i]);
            match groups.last_mut() {
                Some(group) if fits && source.is_in_reach(self.sources[group.start].base_offset) => {
                    group.end = at + 1;
                    (0..3).for_each(|i| used[i] += more[i]);
                }
                _ => {
                    groups.push(at..at + 1);
                    used = more;
                }
            }
        }
        groups
    }
}

/// Adds the keys of a batch to the map, skipping records below the offset `start`. Returns false if the map fills up.
/// The map's latest offset is then the offset of the last record that was added.
fn add_keys(
    map: &mut OffsetMap,
    start: i64,
    header: &BatchHeader,
    batch: &RawBatch<'_>,
    scratch: &mut Scratch,
) -> Result<bool, String> {
    let (mut records, mut next) = (scratch.open(batch)?, Vec::new());

    while map.read_ahead(&mut records, &mut next).map_err(|e| e.to_string())? {
        for (record, key) in &next {
            let offset = offset_in_batch(header, record);
            if offset < start {
                continue;
            }
            if key.is_some_and(|key| !map.put(key, offset)) {
                return Ok(false);
            }
            map.set_latest_offset(offset);
        }
    }
    Ok(true)
}

impl Cleaning<'_> {
    /// Everything below this offset is clean after the cleaning.
    pub(crate) fn end_offset(&self) -> i64 {
        self.map.latest_offset() + 1
    }

    /// The job that this cleaning was started with.
    pub(crate) fn job(&self) -> &CleaningJob {
        &self.job
    }

    /// Cleans the remaining groups in order, and returns the first one whose cleaned segment differs from the original.
    /// Returns `None` when no groups are left.
    pub(crate) fn next_group(&mut self) -> Result<Option<CleanedGroup>, CleanError> {
        while let Some(group) = self.groups.next() {
            let sources = self.job.sources[group].to_vec();
            let base_offset = sources[0].base_offset;
            match self.clean_group(sources) {
                Ok(Some(group)) => return Ok(Some(group)),
                Ok(None) => CleanedSegment::remove(&self.job.dir, base_offset)?,
                Err(e) => {
                    // Report the original error. The next startup removes any files that are left behind.
                    let _ = CleanedSegment::remove(&self.job.dir, base_offset);
                    return Err(e);
                }
            }
        }
        Ok(None)
    }

    /// Writes the cleaned segment for a group. Returns `None` if it would be identical to the original.
    fn clean_group(&mut self, sources: Vec<Source>) -> Result<Option<CleanedGroup>, CleanError> {
        let Cleaning { job, args, map, transactions, scratch, .. } = self;
        let rules = Rules {
            map,
            producers: &job.producers,
            upper_bound: job.upper_bound,
            replicated_offset: args.replicated_offset,
            now_ms: args.now_ms,
            advances: &job.advances,
            delete_retention_ms: job.config.delete_retention_ms.max(0),
        };
        let mut out =
            CleanedSegment::create(&job.dir, sources[0].base_offset, job.config.index_interval_bytes)?;

        // Merging several segments is a change even if no record is removed.
        let mut changed = sources.len() > 1;
        let mut modified = None;
        let mut last_removed_marker = None;
        let mut records_removed = 0;
        for source in &sources {
            let mut failed = None;
            let written = Cell::new(0);
            let stop = |read: usize| (args.stop)(read + written.take());
            source.walk(&job.dir, &stop, |header, batch| {
                let (outcome, txn) = rules.batch(header, batch, transactions, scratch)?;
                changed |= outcome != CleanedBatch::Keep;
                let left = match &outcome {
                    CleanedBatch::Keep => Some((*header, batch.bytes)),
                    CleanedBatch::Rewrite(bytes) => {
                        Some((BatchHeader::parse(bytes).map_err(|e| e.to_string())?, &bytes[..]))
                    }
                    CleanedBatch::Drop => None,
                };

                // Keep track of what was removed.
                let records_left = left.map_or(0, |(header, _)| header.records_count);
                if !header.is_control() {
                    records_removed +=
                        u64::try_from(header.records_count.saturating_sub(records_left)).unwrap_or(0);
                } else if records_left < header.records_count {
                    last_removed_marker = Some(header.last_offset());
                }

                // Write what is left of the batch. An IO error is not returned from this closure, because `walk` would
                // report it as corruption. It is saved in `failed` and returned afterwards.
                written.set(left.map_or(0, |(_, bytes)| bytes.len()));
                let written = left.map_or(Ok(()), |(header, bytes)| out.append(&header, bytes));
                failed = written.and_then(|()| txn.map_or(Ok(()), |txn| out.index_aborted(&txn))).err();
                Ok(failed.is_none())
            })?;
            if let Some(error) = failed {
                return Err(error.into());
            }
            modified = source.modified(&job.dir).or(modified);
        }

        if !changed {
            return Ok(None);
        }

        let size = out.size();
        let gap = out.next_offset()..sources[sources.len() - 1].next_base_offset;
        let has_txn_index = out.finish(modified)?;
        Ok(Some(CleanedGroup {
            dir: job.dir.clone(),
            generation: job.generation,
            sources,
            size,
            gap,
            has_txn_index,
            last_removed_marker,
            records_removed,
        }))
    }
}

impl Source {
    /// Whether all offsets of this segment can be indexed relative to `base_offset`.
    fn is_in_reach(&self, base_offset: i64) -> bool {
        self.size == 0 || self.next_base_offset - 1 - base_offset <= i64::from(i32::MAX)
    }

    fn modified(&self, dir: &Path) -> Option<SystemTime> {
        std::fs::metadata(dir.join(FileKind::Log.name(self.base_offset))).and_then(|m| m.modified()).ok()
    }

    /// Validates each batch of the segment and passes it to `visit`. Stops early if `visit` returns false. Returns true
    /// if all batches were visited.
    fn walk(
        &self,
        dir: &Path,
        stop: &dyn Fn(usize) -> bool,
        mut visit: impl FnMut(&BatchHeader, &RawBatch<'_>) -> Result<bool, String>,
    ) -> Result<bool, CleanError> {
        let path = dir.join(FileKind::Log.name(self.base_offset));
        let file = match SegmentFile::open(&path, self.base_offset, false) {
            Ok(file) => file,
            // The segment was deleted or replaced since the cleaning was prepared.
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Err(CleanError::Stale),
            Err(e) => return Err(StorageError::of("open", path)(e).into()),
        };

        let mut scan = BatchScan::new(&file, 0, self.size, Depth::Checked);
        let mut next_offset = self.base_offset;
        let mut read = 0;
        loop {
            if stop(read) {
                return Err(CleanError::Stopped);
            }

            // Only valid batches may be copied, because a rewrite would give damaged data a fresh CRC.
            let corrupt = |position: u64, reason: String| CleanError::Corrupt {
                base_offset: self.base_offset,
                position,
                reason,
            };
            let step = match scan.step() {
                Err(e) if is_unknown_format(&e) => return Err(corrupt(scan.position(), e.to_string())),
                step => step.map_err(StorageError::of("read", &path))?,
            };
            let position = scan.position();
            let header = match step {
                Step::End => return Ok(true),
                Step::Bad(reason) => return Err(corrupt(position, reason.into())),
                Step::Batch(header) => header,
            };
            if header.base_offset < next_offset || header.last_offset() >= self.next_base_offset {
                return Err(corrupt(position, format!("offset {} is out of order", header.base_offset)));
            }
            next_offset = header.next_offset();

            // Pass the header as it is stored, instead of the one that the scan returned. The two differ for a
            // compressed wrapper message of format 0 or 1, whose offset deltas are relative to the stored header.
            let batch = RawBatch { position: 0, bytes: scan.batch_bytes() };
            read = batch.bytes.len();
            match batch.header().map_err(|e| e.to_string()).and_then(|header| visit(&header, &batch)) {
                Ok(true) => {}
                Ok(false) => return Ok(false),
                Err(reason) => return Err(corrupt(position, reason)),
            }
        }
    }
}

impl CleanedGroup {
    /// The log's directory.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Base offset of the cleaned segment.
    pub(crate) fn base_offset(&self) -> i64 {
        self.sources[0].base_offset
    }

    /// Bytes of the cleaned segment.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// The total size in bytes of the segments that the cleaned segment replaces.
    pub(crate) fn bytes_before(&self) -> u64 {
        self.sources.iter().map(|source| source.size).sum()
    }

    /// Deletes the `.cleaned` files. Files that were already renamed to `.swap` are not affected.
    pub(crate) fn discard(&self) -> Result<(), StorageError> {
        CleanedSegment::remove(&self.dir, self.base_offset())
    }
}
