//! A cleaning in progress. It reads segments and writes their cleaned copies without holding the log's lock.

use std::cell::Cell;
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use protocol::batch::{BatchHeader, clear_delete_horizon};

use super::filter::{CleanedBatch, LastOfProducer, Progress, Rules};
use super::offset_map::OffsetMap;
use super::records::{BatchRecords, Unreadable};
use super::source::{Source, Stored};
use super::transactions::Transactions;
use super::{CleanArgs, CleanError};
use crate::advances::Advances;
use crate::config::LogConfig;
use crate::error::StorageError;
use crate::names::FileKind;
use crate::segment::CleanedSegment;
use crate::txn_index::AbortedTxn;

/// Everything that a cleaning needs to know about its log.
#[derive(Debug)]
pub(crate) struct CleaningJob {
    pub(crate) dir: Arc<Path>,
    pub(crate) config: LogConfig,
    /// The log's truncation counter when the cleaning was prepared. If the counter changes, the cleaning is
    /// stale.
    pub(crate) generation: u64,
    /// All segments from the first one up to the last one that may be cleaned.
    pub(crate) sources: Vec<Source>,
    pub(crate) log_start_offset: i64,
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
    progress: Progress,
    /// The groups of segments that have not been cleaned yet, as index ranges into `job.sources`.
    groups: std::vec::IntoIter<Range<usize>>,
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
    /// The offset after the last batch that has lost an expired tombstone or marker, or 0.
    pub(crate) tombstones_from: i64,
    pub(crate) records_removed: u64,
}

impl CleaningJob {
    /// Builds the offset map from the dirty part of the log, and groups the segments to be cleaned.
    pub(crate) fn start(self, args: CleanArgs<'_>) -> Result<Cleaning<'_>, CleanError> {
        let transactions = Transactions::new(self.aborted.clone());
        let mut progress =
            Progress { transactions, skipped_offset: None, unmapped_offset: None, scratch: Vec::new() };

        let map = self.build_map(&args, &mut progress)?;
        let groups = self.groups(map.latest_offset() + 1).into_iter();
        Ok(Cleaning { job: self, args, map, progress, groups })
    }

    /// Builds the offset map, which maps each key in the dirty part of the log to its last offset.
    ///
    /// If the map fills up, this stops early, possibly in the middle of a batch, and the next cleaning
    /// continues from there. The map has room for at least one key, so every cleaning makes progress.
    fn build_map(&self, args: &CleanArgs<'_>, progress: &mut Progress) -> Result<OffsetMap, CleanError> {
        let start = self.first_dirty_offset;
        let keys = u64::try_from(self.upper_bound.saturating_sub(start)).unwrap_or(0);
        let mut map = OffsetMap::new(args.memory_bytes, args.load_factor, keys, &args.hash_seed);

        // Count the already cleaned part of the log as covered by the offset map. Expired tombstones in that
        // part are then removed even if there are no dirty records.
        map.set_latest_offset(start - 1);

        let aborted = self.aborted.iter().filter(|txn| txn.last_offset >= start).copied().collect();
        let mut transactions = Transactions::new(aborted);
        for source in self.sources.iter().filter(|source| source.next_base_offset > start) {
            let complete = source.walk(&self.dir, args.stop, |header, batch| {
                // Track transactions, because the records of an aborted transaction must stay out of the map.
                // Here it only matters that a marker ends its transaction, so every marker is passed as an
                // abort.
                if header.is_control() {
                    transactions.on_marker(header, Some(true));
                } else if header.last_offset() >= start && !transactions.on_data(header) {
                    let records = batch
                        .loaded()
                        .ok_or(Unreadable::TooLarge)
                        .and_then(|batch| BatchRecords::open(header, batch, &mut progress.scratch));
                    match records.and_then(|records| add_keys(&mut map, start, &records)) {
                        Ok(true) => {}
                        Ok(false) => return Ok(false),
                        Err(Unreadable::TooLarge) => progress.skip(header),
                        Err(Unreadable::Corrupt(reason)) => return Err(reason),
                    }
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

    /// Divides the segments below the offset `end` into groups of adjacent segments. Each group is small
    /// enough to be merged into one segment.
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

        // Add each segment to the current group if the merged segment would stay within its limits: the size
        // of the `.log` file, the sizes of both indexes, and the range of relative offsets. Otherwise, start
        // a new group.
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

/// Adds the keys of a batch to the map, skipping records below the offset `start`. Returns false if the map
/// fills up. The map's latest offset is then the offset of the last record that was added.
fn add_keys(map: &mut OffsetMap, start: i64, records: &BatchRecords<'_>) -> Result<bool, Unreadable> {
    records.visit(map, |map, record| {
        if record.offset < start {
            return true;
        }

        let has_room = record.key.is_none_or(|key| map.put(key, record.offset));
        if has_room {
            map.set_latest_offset(record.offset);
        }
        has_room
    })
}

/// Writes what is left of a batch. `header` is the header of what is left.
fn write(
    out: &mut CleanedSegment,
    header: &BatchHeader,
    batch: &Stored<'_>,
    outcome: &CleanedBatch,
) -> Result<(), StorageError> {
    match (outcome, batch.loaded()) {
        (CleanedBatch::Drop, _) => Ok(()),
        (CleanedBatch::Rewrite(bytes), _) => out.append(header, bytes),
        (CleanedBatch::Keep, Some(batch)) => out.append(header, batch.bytes),
        (CleanedBatch::Keep | CleanedBatch::ClearHorizon, _) => out.append_in_chunks(header, |at, chunk| {
            batch.read(at, chunk)?;
            if let (0, CleanedBatch::ClearHorizon, Some(first)) = (at, outcome, chunk.first_chunk_mut()) {
                clear_delete_horizon(first, header.size());
            }
            Ok(())
        }),
    }
}

impl Cleaning<'_> {
    /// Everything below this offset is clean once all groups have been cleaned.
    pub(crate) fn end_offset(&self) -> i64 {
        self.progress.unmapped_offset.unwrap_or(self.map.latest_offset() + 1)
    }

    /// See [`super::Cleaned::skipped_offset`].
    pub(crate) fn skipped_offset(&self) -> Option<i64> {
        self.progress.skipped_offset
    }

    /// The job that this cleaning was started with.
    pub(crate) fn job(&self) -> &CleaningJob {
        &self.job
    }

    /// Cleans the remaining groups in order, and returns the first one whose cleaned segment differs from the
    /// original. Returns `None` when no groups are left.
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
        let Cleaning { job, args, map, progress, .. } = self;
        let rules = Rules {
            map,
            producers: &job.producers,
            cleaned_before: job.log_start_offset..job.first_dirty_offset,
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
        let mut tombstones_from = 0;
        let mut records_removed = 0;
        for source in &sources {
            let mut failed = None;
            let written = Cell::new(0);
            let stop = |read: usize| (args.stop)(read + written.take());
            source.walk(&job.dir, &stop, |header, batch| {
                let (outcome, txn) = rules.batch(header, batch.loaded(), progress)?;
                changed |= outcome != CleanedBatch::Keep;
                let left = match &outcome {
                    CleanedBatch::Keep | CleanedBatch::ClearHorizon => Some(*header),
                    CleanedBatch::Rewrite(bytes) => {
                        Some(BatchHeader::parse(bytes).map_err(|e| e.to_string())?)
                    }
                    CleanedBatch::Drop => None,
                };

                // Keep track of what was removed.
                let records_left = left.map_or(0, |left| left.records_count);
                if records_left < header.records_count && rules.is_expired(header) {
                    tombstones_from = header.next_offset();
                }
                if !header.is_control() {
                    records_removed +=
                        u64::try_from(header.records_count.saturating_sub(records_left)).unwrap_or(0);
                } else if records_left < header.records_count {
                    last_removed_marker = Some(header.last_offset());
                }

                // Write what is left of the batch. An IO error is not returned from this closure, because
                // `walk` would report it as corruption. It is saved in `failed` and returned afterwards.
                written.set(left.map_or(0, |left| left.size()));
                let written = left.map_or(Ok(()), |left| write(&mut out, &left, batch, &outcome));
                failed = written.and_then(|()| txn.map_or(Ok(()), |txn| out.index_aborted(&txn))).err();
                Ok(failed.is_none())
            })?;
            if let Some(error) = failed {
                // A source ends early only if the log has been truncated.
                let is_stale = error.source.kind() == io::ErrorKind::UnexpectedEof;
                return Err(if is_stale { CleanError::Stale } else { error.into() });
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
            tombstones_from,
            records_removed,
        }))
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
