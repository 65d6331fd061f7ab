//! The log's side of [compaction](crate::compaction): it reports the cleanable range, and swaps in the
//! cleaned segments.

use std::fs;
use std::io;
use std::ops::DerefMut;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use super::Log;
use super::api::PendingDeletion;
use super::inventory::remove;
use crate::compaction::swap::{self, Rename};
use crate::compaction::{
    CleanArgs, CleanError, Cleanable, Cleaned, CleanedGroup, CleaningJob, LastOfProducer, Source,
};
use crate::durable;
use crate::error::{ReadError, StorageError};
use crate::names::FileKind;
use crate::producer_state::ProducerStates;
use crate::segment::Segment;

/// Compacts a log. The `lock` callback locks the log and returns the guard, which is only held briefly each
/// time.
///
/// Whenever a group of segments has been replaced, its old files are passed to `on_replaced`. The caller must
/// flush the range to be cleaned before calling this.
pub fn clean<G: DerefMut<Target = Log>>(
    lock: impl Fn() -> G,
    cleanable: &Cleanable,
    args: CleanArgs<'_>,
    mut on_replaced: impl FnMut(PendingDeletion),
) -> Result<Cleaned, CleanError> {
    let job = lock().prepare_cleaning(cleanable)?;
    let (manifest, known) = {
        let mut log = lock();
        (log.manifest(), log.tombstones_from)
    };
    manifest.update(|entries| _ = entries.tombstones_from.get_or_insert(known))?;
    let mut cleaning = job.start(args)?;
    let (mut bytes_before, mut bytes_after, mut records_removed) = (0, 0, 0);

    while let Some(group) = cleaning.next_group()? {
        // Cleaning may leave an offset gap between this segment and the next. Record the gap in the manifest
        // before the swap begins, or recovery would mistake it for lost records.
        let begun = remove_outdated_snapshots(&lock, &group).and_then(|()| {
            manifest.update(|entries| {
                entries.add_gap(&group.gap);
                entries.tombstones_from = entries.tombstones_from.max(Some(group.tombstones_from));
            })?;
            lock().begin_swap(&group)
        });
        if let Err(e) = begun {
            // Report the original error. The next startup removes any files that are left behind.
            let _ = group.discard();
            return Err(e);
        }

        // Sync the directory, so that the `.swap` names are durable before the old files are renamed to
        // `.deleted`.
        durable::sync_dir(group.dir())?;
        bytes_before += group.bytes_before();
        bytes_after += group.size();
        records_removed += group.records_removed;

        let replaced = lock().complete_swap(&group)?;
        durable::sync_dir(group.dir())?;
        on_replaced(replaced);
    }

    // Record the new segment sizes in the manifest.
    let upper_bound = cleaning.job().upper_bound;
    let listing = lock().listing(upper_bound);
    listing.map_or(Ok(()), |listing| listing.write(upper_bound))?;

    let skipped_offset = cleaning.skipped_offset();
    let end_offset = lock().complete_cleaning(cleaning.job(), cleaning.end_offset(), skipped_offset);
    Ok(Cleaned { end_offset, bytes_before, bytes_after, records_removed, skipped_offset })
}

/// Deletes the producer snapshots that the cleaning of `group` may make invalid. These are the snapshots that
/// contain an open transaction, up to the offset of the last marker that the cleaning removed.
///
/// If recovery started from such a snapshot, it might never find the transaction's marker, and the
/// transaction would stay open forever. Without the snapshot, recovery starts at an earlier offset, and finds
/// neither the transaction's records nor its marker.
fn remove_outdated_snapshots<G: DerefMut<Target = Log>>(
    lock: impl Fn() -> G,
    group: &CleanedGroup,
) -> Result<(), CleanError> {
    let Some(marker) = group.last_removed_marker else { return Ok(()) };

    // Read the snapshots without holding the lock.
    let offsets = lock().snapshots_up_to(marker);
    let mut outdated = Vec::new();
    for offset in offsets {
        let path = group.dir().join(FileKind::Snapshot.name(offset));
        let bytes = match fs::read(&path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
            read => read.map_err(StorageError::of("read", path))?,
        };
        let mut producers = ProducerStates::new(offset, i64::MAX);
        if producers.load_snapshot(&bytes, offset, 0).is_err() || producers.first_undecided_offset().is_some()
        {
            outdated.push(offset);
        }
    }
    if outdated.is_empty() {
        return Ok(());
    }

    // Delete the snapshots only if the group's segments are still in the log and unchanged.
    let mut log = lock();
    log.index_range_of(group)?;
    outdated.into_iter().try_for_each(|offset| log.remove_snapshot(offset))?;
    drop(log);

    // Sync the deletions. Otherwise, a power loss could bring back a snapshot that needs a removed marker.
    Ok(durable::sync_dir(group.dir())?)
}

impl Log {
    /// The offset below which the log is known to be compacted. It stays before a skipped batch, so that the
    /// next process applies the later keys to that batch before it lets their tombstones expire.
    pub fn clean_offset(&self) -> i64 {
        self.clean_offset.min(self.skipped_from)
    }

    /// The log has every tombstone and transaction marker from this offset on. Earlier ones may have expired, and
    /// the records that they delete are gone too.
    pub fn tombstones_from(&self) -> i64 {
        self.tombstones_from
    }

    /// Takes over [`Log::tombstones_from`] of the log that this one copies, and syncs it if it differs.
    pub fn set_tombstones_from(&mut self, offset: i64) -> Result<(), StorageError> {
        if offset != self.tombstones_from {
            self.manifest().update(|entries| entries.tombstones_from = Some(offset))?;
            self.tombstones_from = offset;
        }
        Ok(())
    }

    /// Sets the offset where the next cleaning begins.
    pub fn set_clean_offset(&mut self, offset: i64) {
        self.clean_offset = offset;
    }

    /// Returns the range of the log that can be compacted. Reads little or nothing from disk.
    ///
    /// Returns `None` if `cleanup.policy` does not contain `compact`. Also returns `None` while the log has
    /// lost records, because compaction would hide that loss.
    pub fn cleanable(&mut self, now_ms: i64) -> Result<Option<Cleanable>, StorageError> {
        if !self.config.cleanup_compact || self.config.is_cleanup_suspended || self.lacks_records {
            return Ok(None);
        }

        // Resume where the last cleaning ended, unless that offset is outside the log.
        let in_log = self.log_start_offset..=self.log_end_offset;
        let first_dirty_offset =
            if in_log.contains(&self.clean_offset) { self.clean_offset } else { self.log_start_offset };
        let active = self.segments.len() - 1;
        let first_dirty = self.segment_index(first_dirty_offset).min(active);

        // The cleanable range ends before the segment that contains the last stable offset. It ends earlier
        // if a segment has records younger than `min.compaction.lag.ms`.
        let mut end = self.segment_index(self.last_stable_offset()).max(first_dirty);
        if self.config.min_compaction_lag_ms > 0 {
            let young = now_ms.saturating_sub(self.config.min_compaction_lag_ms);
            for at in first_dirty..end {
                let segment = &self.segments[at];
                let largest = segment.largest().map_err(|e| segment.as_storage_error(e))?.timestamp;
                if largest.saturating_sub(self.segment_older_by(at)) > young {
                    end = at;
                    break;
                }
            }
            self.opened_sealed.store(true, Ordering::Relaxed);
        }

        let bytes = |segments: &[Segment]| segments.iter().map(Segment::size).sum();
        let clean = self.segments.partition_point(|segment| segment.base_offset() < first_dirty_offset);
        Ok(Some(Cleanable {
            first_dirty_offset,
            first_uncleanable_offset: self.segments[end].base_offset(),
            clean_bytes: bytes(&self.segments[..clean]),
            cleanable_bytes: bytes(&self.segments[first_dirty..end]),
            overdue_ms: self.overdue_ms(first_dirty, end, now_ms)?,
            min_dirty_permille: self.config.min_cleanable_dirty_permille,
        }))
    }

    /// How far (ms) the oldest segment in `self.segments[from..to]` is past `max.compaction.lag.ms`. Returns
    /// 0 if no segment is overdue.
    fn overdue_ms(&mut self, from: usize, to: usize, now_ms: i64) -> Result<i64, StorageError> {
        let limit = self.config.max_compaction_lag_ms.max(0);
        let mut overdue = 0;
        if limit < i64::MAX {
            for at in from..to {
                let first = self.segments[at].first_timestamp()?;
                if first > 0 {
                    let first = first.saturating_sub(self.older_by(self.segments[at].base_offset()));
                    overdue = overdue.max(now_ms.saturating_sub(limit).saturating_sub(first));
                }
            }
            self.opened_sealed.store(true, Ordering::Relaxed);
        }
        Ok(overdue)
    }

    /// Collects everything that the cleaner needs, so that it can work without the log's lock.
    pub(crate) fn prepare_cleaning(&self, cleanable: &Cleanable) -> Result<CleaningJob, CleanError> {
        let upper_bound = cleanable.first_uncleanable_offset;
        let pairs = self.segments.iter().zip(self.segments.iter().skip(1));
        let below = pairs.take_while(|(segment, _)| segment.base_offset() < upper_bound);
        let sources: Vec<Source> = below
            .map(|(segment, next)| Source {
                base_offset: segment.base_offset(),
                next_base_offset: next.base_offset(),
                size: segment.size(),
            })
            .collect();
        let Some(first) = sources.first() else { return Err(CleanError::Stale) };

        // The cleaner removes aborted records, but must preserve the last batch of each active producer.
        let aborted = self.aborted_transactions(first.base_offset, upper_bound).map_err(|e| match e {
            ReadError::Io(e) => CleanError::Io(e),
            other => {
                CleanError::Corrupt { base_offset: first.base_offset, position: 0, reason: other.to_string() }
            }
        })?;
        let producers = self.producers().producers().into_iter().map(|(id, entry)| {
            let last_data_offset = entry.batches().last().map(|batch| batch.last_offset);
            let last_data_offset = last_data_offset.filter(|offset| *offset >= 0);
            (id, LastOfProducer { last_data_offset, producer_epoch: entry.producer_epoch })
        });

        Ok(CleaningJob {
            dir: self.dir.clone(),
            config: self.config().clone(),
            generation: self.generation,
            sources,
            log_start_offset: self.log_start_offset,
            first_dirty_offset: cleanable.first_dirty_offset,
            upper_bound,
            aborted,
            producers: producers.collect(),
            advances: self.ages.as_ref().map(|ages| ages.advances.clone()).unwrap_or_default(),
        })
    }

    /// Finds the segments of `group` in `self.segments`, and returns their index range. Fails with
    /// [`CleanError::Stale`] if they have changed since the cleaning was prepared.
    fn index_range_of(&self, group: &CleanedGroup) -> Result<std::ops::Range<usize>, CleanError> {
        let start = self.segments.partition_point(|segment| segment.base_offset() < group.base_offset());
        let end = start + group.sources.len();

        // The log must not have been truncated, and the active segment must still come after the group.
        if self.generation != group.generation || self.segments.len() <= end {
            return Err(CleanError::Stale);
        }

        let unchanged = self.segments[start..end].iter().zip(&group.sources).all(|(segment, source)| {
            segment.base_offset() == source.base_offset && segment.size() == source.size
        });
        if unchanged { Ok(start..end) } else { Err(CleanError::Stale) }
    }

    /// Starts a swap by renaming the cleaned files to `.swap`. The caller then syncs the directory and calls
    /// [`Log::complete_swap`]. If the process crashes after that sync, recovery completes the swap.
    pub(crate) fn begin_swap(&mut self, group: &CleanedGroup) -> Result<(), CleanError> {
        self.index_range_of(group)?;
        self.swapping = group.base_offset();
        self.tombstones_from = self.tombstones_from.max(group.tombstones_from);
        let renamed = rename_all(&swap::begin(&group.dir, group.base_offset()))?;

        // Fail unless the cleaned `.log` file was renamed. If the log's directory has been renamed in the
        // meantime, the file was not found, and the old segments must be kept.
        let [log, ..] = swap::swap_files(&group.dir, group.base_offset());
        if renamed.first() == Some(&log) { Ok(()) } else { Err(CleanError::Stale) }
    }

    /// Replaces the old segments with the cleaned one, and returns the old files. The caller must sync the
    /// directory before removing them.
    pub(crate) fn complete_swap(&mut self, group: &CleanedGroup) -> Result<PendingDeletion, CleanError> {
        if self.swapping != group.base_offset() {
            return Err(CleanError::Stale);
        }
        let range = match self.index_range_of(group) {
            Ok(range) => range,
            Err(e) => {
                self.cancel_swap()?;
                return Err(e);
            }
        };

        // Swap the files on disk.
        let base_offsets: Vec<i64> = group.sources.iter().map(|source| source.base_offset).collect();
        let mut pending_deletion = PendingDeletion { paths: Vec::new(), log_bytes: group.bytes_before() };
        pending_deletion.paths = rename_all(&swap::remove_old(&self.dir, &base_offsets))?;

        // The removals must be durable first, or a power loss could leave old segments that overlap the
        // cleaned one. A single old segment has the same name as the cleaned one, so it cannot survive beside
        // it. A failed sync is reported only at the end, because the segments in memory must match the files.
        let synced = if base_offsets.len() > 1 { durable::sync_dir(&self.dir) } else { Ok(()) };
        rename_all(&swap::complete(&self.dir, group.base_offset()))?;
        self.swapping = -1;
        self.dir_changes += 1;

        // Swap the segments in memory.
        let cleaned = Segment::existing(&self.dir, group.base_offset(), group.size(), &self.config, 0);
        self.segments.splice(range, [cleaned]);
        self.replace_producer_files(&base_offsets, group.has_txn_index);
        synced?;
        Ok(pending_deletion)
    }

    /// Cancels the swap that is in progress, if any, and removes its `.swap` files. Called when a truncation
    /// or retention changes the segments.
    pub(super) fn cancel_swap(&mut self) -> Result<(), StorageError> {
        if let base_offset @ 0.. = std::mem::replace(&mut self.swapping, -1) {
            swap::swap_files(&self.dir, base_offset).iter().try_for_each(remove)?;
        }
        Ok(())
    }

    /// Records where the next cleaning begins, unless the log was truncated in the meantime. Returns that
    /// offset.
    ///
    /// If a batch that was skipped before could be read now, everything from there on is dirty again, because
    /// the offset map lacked the keys that earlier cleanings had passed.
    pub(crate) fn complete_cleaning(
        &mut self,
        job: &CleaningJob,
        end_offset: i64,
        skipped: Option<i64>,
    ) -> i64 {
        if self.generation != job.generation {
            return end_offset;
        }

        let skipped_from =
            skipped.map_or(i64::MAX, |offset| self.segments[self.segment_index(offset)].base_offset());
        let before = std::mem::replace(&mut self.skipped_from, skipped_from);
        let has_become_readable = before < job.first_dirty_offset && before < skipped_from;
        self.clean_offset = if has_become_readable { before.min(end_offset) } else { end_offset };
        self.clean_offset
    }
}

/// Renames the files that exist, and returns their new paths.
pub(crate) fn rename_all(renames: &[Rename]) -> Result<Vec<PathBuf>, StorageError> {
    let mut renamed = Vec::with_capacity(renames.len());
    for (from, to) in renames {
        match fs::rename(from, to) {
            Ok(()) => renamed.push(to.clone()),
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) => return Err(StorageError::of("rename", from)(e)),
        }
    }
    Ok(renamed)
}
