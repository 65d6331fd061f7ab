//! Flushing and closing a log.
//!
//! A sync takes milliseconds, so it runs without the log's lock: [`Log::prepare_flush`] collects the files,
//! [`FlushJob::run`] syncs them, and [`Log::complete_flush`] advances the synced offset.
//!
//! Writers wait only for their records. So a flush can also be done in two parts, which may run at the same time
//! because they sync different files: [`Log::prepare_sync`] for the records, and [`Log::prepare_seal`] for the
//! indexes of finished segments.
//!
//! After a failed sync, the log rejects all appends, because the kernel may have dropped the dirty pages and
//! would report the next sync as successful. Running out of file descriptors before a sync is harmless, and
//! the next flush simply tries again.
//!
//! Invariant: if a segment ends at or below the recovery point, all its files and their directory entries are
//! synced. The indexes of later segments may be unsynced, because recovery rebuilds them. So after a roll, the
//! recovery point stays inside the old segment until a flush has synced that segment's indexes. A
//! checkpoint from before the roll may still name the segment's end, so recovery also consults the manifest.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Log;
use super::manifest::Listing;
use crate::durable;
use crate::error::{StorageError, is_shortage};
use crate::leader_epochs::LEADER_EPOCH_FILE;
use crate::names::FileKind;
use crate::segment::Segment;
use crate::segment_file::SegmentFile;

/// The files to sync for one flush. The job runs without the log's lock ([`Log::prepare_flush`]).
#[derive(Debug)]
pub struct FlushJob {
    /// The directory of the log being flushed. If the replica moves to another log directory while the job
    /// runs, its log is replaced, and comparing this pointer detects that.
    dir: Arc<Path>,
    up_to: i64,
    bytes: u64,
    /// The log's truncation counter when the job was created. If the log is truncated later, the job does not
    /// advance the synced offset.
    generation: u64,
    /// The log's count of directory changes when the job was created.
    dir_changes: u64,
    logs: Vec<Arc<SegmentFile>>,
    /// Indexes and producer snapshots of sealed segments. A file that was deleted in the meantime is skipped.
    others: Vec<PathBuf>,
    dirs: Vec<PathBuf>,
    /// The job seals the segments below this offset.
    sealed_to: i64,
    listing: Option<Listing>,
}

/// The most segments in one part of a flush, so that a backlog shrinks in steps, and a shutdown can interrupt it.
const MAX_SEGMENTS_PER_PART: usize = 8;

const INDEXES: [FileKind; 3] = [FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex];

/// Syncs the files, skipping those that do not exist.
pub(super) fn sync_files(paths: &[PathBuf]) -> Result<(), StorageError> {
    paths.iter().try_for_each(|path| match std::fs::File::open(path) {
        Ok(file) => durable::sync_data(&file, path).map_err(|e| StorageError::of("sync", path)(e).lasting()),
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(StorageError::of("open", path)(e)),
    })
}

impl FlushJob {
    /// The number of bytes that were appended since the previous flush began.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Syncs the files, then records the synced segments in the manifest.
    pub fn run(&self) -> Result<(), StorageError> {
        self.run_with_progress(|| ())
    }

    /// Like [`FlushJob::run`], but calls `on_progress` after each file, so that the caller can tell a slow
    /// disk from one that hangs.
    pub fn run_with_progress(&self, on_progress: impl Fn()) -> Result<(), StorageError> {
        if durable::is_persistent(&self.dir) {
            self.sync(&on_progress)?;
        }
        self.listing.as_ref().map_or(Ok(()), |listing| listing.write(self.sealed_to))
    }

    fn sync(&self, on_progress: &dyn Fn()) -> Result<(), StorageError> {
        for file in &self.logs {
            let path = || self.dir.join(FileKind::Log.name(file.base_offset()));
            let opened = file.with_file(|file| Ok(file.sync_data()));
            let synced = opened.map_err(|e| StorageError::of("open", path())(e))?;
            synced.map_err(|e| StorageError::of("sync", path())(e).lasting())?;
            on_progress();
        }

        for path in &self.others {
            sync_files(std::slice::from_ref(path))?;
            on_progress();
        }
        for dir in &self.dirs {
            durable::sync_dir(dir)?;
            on_progress();
        }
        Ok(())
    }
}

impl Log {
    /// The recovery point: a restart after a crash may trust all files of the segments that end at or below
    /// it, and all records below it.
    pub fn recovery_point(&self) -> i64 {
        if self.sealed_to >= self.active().base_offset() {
            return self.synced_offset;
        }

        let first_unsynced = self.first_segment_from(self.sealed_to);
        self.synced_offset.min(self.offset_limit(first_unsynced) - 1)
    }

    /// Collects the files that must be synced to make everything below `up_to` durable, or returns `None` if
    /// it already is. The caller runs the job without the log's lock, then passes it to
    /// [`Log::complete_flush`].
    pub fn prepare_flush(&mut self, up_to: i64) -> Result<Option<FlushJob>, StorageError> {
        let recovery_point = self.recovery_point();
        let Some(mut job) = self.job_for_records(recovery_point..up_to)? else { return Ok(None) };

        let last = self.segment_index(job.up_to);
        job.sealed_to = self.segments[last].base_offset();
        if last > 0 && job.sealed_to > self.listed_to {
            job.listing = self.listing(job.sealed_to);
        }

        // Only sealed segments need durable indexes. After a crash, the active segment is recovered anyway.
        let first = self.first_segment_from(recovery_point);
        let active = self.segments.len() - 1;
        for at in first..active.min(first + job.logs.len()) {
            self.segments[at].write_indexes()?;
            job.others.extend(INDEXES.map(|kind| self.segments[at].path(kind)));
            job.others.push(self.segments[at + 1].path(FileKind::Snapshot));
        }
        Ok(Some(job))
    }

    /// Like [`Log::prepare_flush`], but only for the records, and for a limited number of segments.
    pub fn prepare_sync(&mut self, up_to: i64) -> Result<Option<FlushJob>, StorageError> {
        self.job_for_records(self.synced_offset..up_to.min(self.end_of_part(self.synced_offset)))
    }

    /// Like [`Log::prepare_flush`], for a limited number of finished segments whose records are synced.
    pub fn prepare_seal(&mut self) -> Result<Option<FlushJob>, StorageError> {
        let synced_segment = self.segments[self.first_segment_from(self.synced_offset)].base_offset();
        let finished_to = synced_segment.min(self.synced_offset);
        self.prepare_flush(finished_to.min(self.end_of_part(self.recovery_point())))
    }

    /// The number of finished segments whose records or indexes are not synced.
    pub fn unsealed_segments(&self) -> usize {
        self.segments.len() - 1 - self.first_segment_from(self.recovery_point())
    }

    fn first_segment_from(&self, offset: i64) -> usize {
        self.segment_index(offset.max(self.first_segment_base_offset()))
    }

    fn end_of_part(&self, from: i64) -> i64 {
        let next = self.segments.get(self.first_segment_from(from) + MAX_SEGMENTS_PER_PART);
        next.map_or(i64::MAX, Segment::base_offset)
    }

    /// A job that makes the records with these offsets durable. `None` if there are none.
    fn job_for_records(&mut self, offsets: Range<i64>) -> Result<Option<FlushJob>, StorageError> {
        let up_to = offsets.end.min(self.log_end_offset);
        if up_to <= offsets.start {
            return Ok(None);
        }

        let first = self.first_segment_from(offsets.start);
        let end = self.segments.partition_point(|segment| segment.base_offset() < up_to).max(first + 1);
        let logs =
            self.segments[first..end].iter_mut().map(|segment| segment.file()).collect::<Result<_, _>>()?;
        let mut job = FlushJob {
            dir: self.dir.clone(),
            up_to,
            bytes: if up_to > self.synced_offset { std::mem::take(&mut self.unflushed_bytes) } else { 0 },
            generation: self.generation,
            dir_changes: self.dir_changes,
            logs,
            others: Vec::new(),
            dirs: Vec::new(),
            sealed_to: 0,
            listing: None,
        };

        // A new file is only durable once its directory is synced, and a new directory once its parent is.
        if self.dir_changes > self.dir_synced {
            job.others.push(self.dir.join(LEADER_EPOCH_FILE));
            job.dirs.push(self.dir.to_path_buf());
        }
        if self.unsynced_parent
            && let Some(parent) = self.dir.parent()
        {
            job.dirs.push(parent.to_path_buf());
        }
        Ok(Some(job))
    }

    /// Advances the synced offset after a successful flush. After a failed sync, the log rejects further
    /// writes.
    ///
    /// Does nothing if the job belongs to another log. This happens if the replica was moved to another log
    /// directory while the job ran.
    pub fn complete_flush(
        &mut self,
        job: FlushJob,
        result: Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        if !Arc::ptr_eq(&job.dir, &self.dir) {
            return Ok(());
        }

        // A shortage of resources, such as file descriptors, loses no data, so the next flush can retry.
        if let Err(e) = result {
            if !is_shortage(&e) {
                self.poisoned = Some(e.to_string().into());
            }
            return Err(e);
        }

        self.dir_synced = self.dir_synced.max(job.dir_changes);

        // After a truncation, the offsets below `up_to` may hold records that this job did not sync.
        if job.generation == self.generation {
            self.synced_offset = self.synced_offset.max(job.up_to);
            self.sealed_to = self.sealed_to.max(job.sealed_to);
            self.unsynced_parent &= job.dirs.len() < 2;
            self.listed_to = self.listed_to.max(job.sealed_to);
        }
        Ok(())
    }

    /// [`Log::prepare_flush`], [`FlushJob::run`] and [`Log::complete_flush`] in one call.
    pub fn flush(&mut self, up_to: i64) -> Result<(), StorageError> {
        if let Some(job) = self.prepare_flush(up_to)? {
            let result = job.run();
            self.complete_flush(job, result)?;
        }
        Ok(())
    }

    /// The error of the failed sync that made the log reject appends, if any.
    pub fn poisoned(&self) -> Option<&str> {
        self.poisoned.as_deref()
    }

    /// Prepares the log for a clean shutdown. Writes a producer snapshot and completes the indexes, so that
    /// the next startup has almost nothing to read. These files are not synced here. Only the manifest is
    /// synced, if it has changed.
    ///
    /// To shut down many logs cleanly, call [`Log::seal`] on each, then
    /// [`crate::dirs::LogDir::sync_filesystem`] once, then [`Log::set_flushed`] on each. Finally, write the
    /// checkpoints and the clean shutdown marker.
    pub fn seal(&mut self) -> Result<(), StorageError> {
        if let Some(reason) = &self.poisoned {
            let reason = std::io::Error::other(reason.to_string());
            return Err(StorageError::of("close", &*self.dir)(reason));
        }

        self.snapshot_producers(self.log_end_offset)?;
        self.segments.iter_mut().try_for_each(Segment::seal)?;

        // A log with one segment and no aborted transactions does not need a manifest.
        let has_entries = self.segments.len() > 1 || !self.producers.txn_indexes.all().is_empty();
        if (has_entries || self.manifest.is_some())
            && let Some(listing) = self.listing(i64::MAX)
        {
            listing.write(self.recovery_point().min(self.active().base_offset()))?;
        }
        Ok(())
    }

    /// Records that the caller has synced everything appended so far.
    pub fn set_flushed(&mut self) {
        self.synced_offset = self.log_end_offset;
        self.sealed_to = self.active().base_offset();
        self.indexes_synced_at = self.log_end_offset;
        self.dir_synced = self.dir_changes;
        self.unsynced_parent = false;
    }

    /// Called after a truncation to `end`, because new records will reuse the offsets from there on.
    pub(super) fn forget_syncs_from(&mut self, end: i64) {
        self.synced_offset = self.synced_offset.min(end);
        self.sealed_to = self.sealed_to.min(self.active().base_offset());
        self.indexes_synced_at = -1;
    }

    /// Seals the log, and syncs every file that the next startup trusts after a clean shutdown.
    pub fn close(&mut self) -> Result<(), StorageError> {
        self.seal()?;
        self.flush(i64::MAX)?;
        self.sync_active_indexes()
    }

    /// Whether [`Log::close`] has something to sync.
    pub fn has_unsynced_files(&self) -> bool {
        self.recovery_point() < self.log_end_offset || self.has_unsynced_indexes()
    }

    fn has_unsynced_indexes(&self) -> bool {
        self.indexes_synced_at != self.log_end_offset && self.active().size() > 0
    }

    /// Syncs the files that an ordinary flush skips: the indexes of the active segment, and the producer
    /// snapshot at the log end.
    fn sync_active_indexes(&mut self) -> Result<(), StorageError> {
        if self.has_unsynced_indexes() {
            // Sync the `.log` file too, in case it was just truncated to the recovery point. An ordinary
            // flush would skip the file, because it has no unsynced records.
            sync_files(&FileKind::SEGMENT.map(|kind| self.active().path(kind)))?;
            sync_files(&[self.dir.join(FileKind::Snapshot.name(self.log_end_offset))])?;
            durable::sync_dir(&self.dir)?;
            self.indexes_synced_at = self.log_end_offset;
        }
        Ok(())
    }
}
