//! The leader epochs of a log, and their checkpoint file.
//!
//! The checkpoint is written when an epoch is assigned, but it is only synced by the next flush. A crash may
//! therefore bring back an older version of the file. Recovery corrects that version from the batch headers
//! that it reads. If the checkpoint is unreadable, or contradicts the last batch of a segment, it is rebuilt
//! from all batch headers ([`super::epoch_scan`]).
//!
//! An epoch in which no batch was written is not needed to find where two logs diverge. However, it shows
//! that this replica had the complete log during that epoch. So it stays in the checkpoint until the log
//! changes.
//!
//! When all records of a replica have been deleted, the epoch of the last deleted record is kept. Otherwise,
//! an outdated replica with a longer log would appear to be ahead of this one.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;

use protocol::batch::{BatchHeader, HEADER_SIZE, patch_leader_epoch};

use super::Log;
use super::api::Kind;
use super::epoch_scan::EpochScan;
use super::flush::sync_files;
use super::holes::End;
use crate::error::{ReadError, StorageError};
use crate::leader_epochs::{EpochEntry, EpochRun, LEADER_EPOCH_FILE, LeaderEpochs};
use crate::names::FileKind;
use crate::segment::Segment;

/// The leader epoch cache, and the state of its checkpoint file.
#[derive(Debug)]
pub(super) struct Epochs {
    pub(super) known: LeaderEpochs,
    /// The checkpoint's content when the log was opened. It may include epochs that start at or beyond the
    /// log end.
    at_open: LeaderEpochs,
    /// Whether the checkpoint file differs from `known`. If so, it must be written before the next append.
    is_file_behind: bool,
    /// Whether `at_open` was rebuilt from the batch headers instead of being read from the checkpoint file.
    /// If so, it cannot be used to verify the epochs in those headers.
    is_rebuilt: bool,
}

impl Epochs {
    /// Reads the file; `None` if it is missing or cannot be parsed.
    pub(super) fn load(dir: &Path) -> Result<Option<Epochs>, StorageError> {
        let path = dir.join(LEADER_EPOCH_FILE);
        let known = match fs::read(&path) {
            Ok(bytes) => match std::str::from_utf8(&bytes).map(LeaderEpochs::parse) {
                Ok(Ok(known)) => known,
                _ => {
                    tracing::warn!(path = %path.display(), "the leader epoch checkpoint cannot be read, rebuilding it");
                    return Ok(None);
                }
            },
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(StorageError::of("read", path)(e)),
        };
        Ok(Some(Epochs { at_open: known.clone(), known, is_file_behind: false, is_rebuilt: false }))
    }

    /// The start offset of the earliest epoch.
    pub(super) fn start(&self) -> Option<i64> {
        self.known.earliest().map(|entry| entry.start_offset)
    }

    /// Whether the checkpoint has a different leader epoch for a segment's last batch than the batch's own
    /// header. `end` describes that batch.
    ///
    /// An empty checkpoint contradicts any batch that has an epoch. A checkpoint that starts after the batch
    /// does not.
    pub(super) fn contradicts(&self, end: &End) -> bool {
        let known = self.known.epoch_for_offset(end.next_offset - 1);
        end.epoch != NO_EPOCH && (self.start().is_none() || known.is_some_and(|epoch| epoch != end.epoch))
    }

    /// Builds the epochs from a scan of the batches. `has_file` is true if they replace an existing
    /// checkpoint.
    pub(super) fn rebuilt(scan: &EpochScan, has_file: bool) -> Epochs {
        let mut known = LeaderEpochs::new();
        for run in &scan.runs {
            known.assign(run.epoch, run.offsets.start);
        }
        let is_file_behind = has_file || known.latest().is_some();
        Epochs { at_open: known.clone(), known, is_file_behind, is_rebuilt: true }
    }
}

/// The leader epoch field of a batch that has no epoch.
const NO_EPOCH: i32 = -1;

/// A batch header, and its position in the log.
struct StoredBatch<'a> {
    segment: &'a Segment,
    position: u64,
    header: BatchHeader,
}

impl StoredBatch<'_> {
    /// Overwrites the batch's leader epoch on disk. The CRC does not cover this field.
    fn write_epoch(&self, epoch: i32) -> Result<(), StorageError> {
        let file = self.segment.file()?;
        let mut header = [0; HEADER_SIZE];
        file.read_at(&mut header, self.position).map_err(self.segment.failed("read", FileKind::Log))?;
        patch_leader_epoch(&mut header, epoch);
        file.write_at(&header, self.position).map_err(self.segment.failed("write", FileKind::Log))?;
        sync_files(&[self.segment.path(FileKind::Log)])
    }
}

impl Log {
    /// Brings the leader epochs in line with the log after it was opened. `found` lists the epochs of the
    /// batches that recovery read.
    pub(super) fn restore_epochs(&mut self, found: &[EpochRun]) -> Result<(), StorageError> {
        let kind = self.kind;

        // Epochs that start at or after `end` are dropped below. An empty replica must keep the epoch at its
        // log end, so add one to `end` in that case. Without that epoch, an outdated replica that still has
        // records would appear to be ahead of this one.
        let was_emptied = kind == Kind::Replica && self.log_start_offset == self.log_end_offset;
        let end = self.log_end_offset + i64::from(was_emptied);

        // Rewrite the checkpoint if its first epoch starts below the first segment. Such an epoch causes a
        // warning about missing segments, which every startup would otherwise repeat.
        let is_below = self.epochs.start().is_some_and(|start| start < self.first_segment_base_offset());
        let mut must_write = self.epochs.is_file_behind || is_below && kind == Kind::Replica;

        // Drop the epochs outside the log's offset range. This does not have to be written to the file yet:
        // as long as nothing is appended, the next startup would drop the same epochs again.
        self.epochs.is_file_behind |= self.epochs.known.truncate_from_end(end);
        self.epochs.known.truncate_from_start(self.log_start_offset);

        for run in found {
            must_write |= self.epochs.known.agree_with(run);
        }
        if must_write { self.write_epochs() } else { Ok(()) }
    }

    /// Checks the log's epochs against `leader_epoch`, the partition's current epoch in the cluster metadata.
    /// `is_restored` says whether that metadata was restored from a backup.
    ///
    /// A higher epoch in the log means either that the metadata is older than the log, or that the epoch is
    /// corrupted. If other data in the log confirms the epoch, nothing changes. Otherwise, the epochs are
    /// rebuilt from the batch headers, leaving out those above `leader_epoch`.
    ///
    /// Returns the offset of the first batch with a corrupted epoch, if there is one.
    pub fn check_epochs(
        &mut self,
        leader_epoch: i32,
        is_restored: bool,
    ) -> Result<Option<i64>, StorageError> {
        let Some(&later) = self.leader_epochs().iter().find(|entry| entry.epoch > leader_epoch) else {
            return Ok(None);
        };
        if self.is_confirmed(later, is_restored)? {
            return Ok(None);
        }

        tracing::error!(
            log = %self.dir.display(), offset = later.start_offset, epoch = later.epoch,
            "ignoring a leader epoch that was never assigned to a leader"
        );
        let scan = EpochScan::of(&mut self.segments, leader_epoch)?;
        let damaged = scan.damaged.clone().filter(|damaged| damaged.end > self.log_start_offset);
        if let Some(damaged) = &damaged {
            self.remember_missing(damaged)?;
        }

        self.epochs = Epochs::rebuilt(&scan, true);
        self.write_epochs()?;
        Ok(damaged.map(|damaged| damaged.start))
    }

    /// Whether the epoch in `entry` was really used by a leader, as opposed to being a corrupted value.
    ///
    /// Normally, the first two batches from the entry's start offset must both have at least that epoch.
    /// Corruption is unlikely to affect both.
    ///
    /// If the metadata was restored from a backup (`is_restored`), the checkpoint file can take the place of
    /// the second batch. The file is not relied on otherwise, because an earlier recovery may have copied a
    /// corrupted epoch into it.
    fn is_confirmed(&self, entry: EpochEntry, is_restored: bool) -> Result<bool, StorageError> {
        let has_epoch = |batch: &StoredBatch<'_>| batch.header.partition_leader_epoch >= entry.epoch;
        let Some(first) = self.first_batch_from(entry.start_offset)?.filter(has_epoch) else {
            return Ok(false);
        };

        let in_file = self.epochs.at_open.epoch_for_offset(entry.start_offset);
        if is_restored && !self.epochs.is_rebuilt && in_file == Some(entry.epoch) {
            return Ok(true);
        }
        Ok(self.first_batch_from(first.header.next_offset())?.as_ref().is_some_and(has_epoch))
    }

    /// The first readable batch that ends above `offset`.
    fn first_batch_from(&self, offset: i64) -> Result<Option<StoredBatch<'_>>, StorageError> {
        for at in self.segment_index(offset)..self.segments.len() {
            let found = match self.find_in(at, offset) {
                Ok(Some(found)) => found,
                Err(ReadError::Io(error)) => return Err(error),
                Ok(None) | Err(_) => continue,
            };

            let segment = &self.segments[at];
            let header = segment.file()?.header_at(found.position, found.end);
            let header = header.map_err(segment.failed("read", FileKind::Log))?;
            return Ok(header.map(|header| StoredBatch { segment, position: found.position, header }));
        }
        Ok(None)
    }

    /// Repairs corrupted leader epochs in the batches within `offsets`. If a batch has another epoch than
    /// the checkpoint gives for its offset, the batch's epoch is overwritten on disk with the one from the
    /// checkpoint.
    ///
    /// This is the last resort, for a batch that could not be fetched again from another replica. Without the
    /// repair, followers would reject the batch, and consumers would commit offsets with the corrupted epoch.
    pub(super) fn correct_epochs(&self, offsets: &Range<i64>) -> Result<(), StorageError> {
        let Some(earliest) = self.epochs.known.earliest() else { return Ok(()) };
        let mut offset = offsets.start;
        while offset < offsets.end
            && let Some(batch) = self.first_batch_from(offset)?
            && batch.header.base_offset < offsets.end
        {
            offset = batch.header.next_offset();
            let stored = batch.header.partition_leader_epoch;
            let epoch = self.epoch_for_offset(batch.header.base_offset).unwrap_or(earliest.epoch.min(stored));
            if stored != epoch && stored != NO_EPOCH {
                batch.write_epoch(epoch)?;
            }
        }
        Ok(())
    }

    /// Records that `epoch` starts at `start_offset`, which is the log end offset at the time its leader was
    /// elected.
    pub fn assign_leader_epoch(&mut self, epoch: i32, start_offset: i64) -> Result<(), StorageError> {
        self.record_leader_epoch(epoch, start_offset);
        if self.epochs.is_file_behind { self.write_epochs() } else { Ok(()) }
    }

    /// Like [`Log::assign_leader_epoch`], but defers writing the checkpoint until the next append. This is
    /// enough for a log that is never compared with another replica.
    pub fn record_leader_epoch(&mut self, epoch: i32, start_offset: i64) {
        if self.latest_epoch() != Some(epoch) && self.epochs.known.assign(epoch, start_offset) {
            self.epochs.is_file_behind = true;
        }
    }

    /// The latest leader epoch that wrote to the log or was assigned.
    pub fn latest_epoch(&self) -> Option<i32> {
        self.epochs.known.latest().map(|latest| latest.epoch)
    }

    /// The leader epochs, oldest first.
    pub fn leader_epochs(&self) -> &[EpochEntry] {
        self.epochs.known.entries()
    }

    /// The leader epoch of the record at `offset`, or of the next record at the log end;
    /// `None` below the first epoch.
    pub fn epoch_for_offset(&self, offset: i64) -> Option<i32> {
        self.epochs.known.epoch_for_offset(offset)
    }

    /// Returns the largest known epoch at or below `epoch`, and its end offset, as in an OffsetForLeaderEpoch
    /// response. Returns `None` where that response would have an undefined epoch.
    pub fn end_offset_for_epoch(&self, epoch: i32) -> Option<(i32, i64)> {
        self.epochs.known.end_offset_for(epoch, self.log_end_offset)
    }

    /// The leader epochs that the checkpoint contained when the log was opened. They include epochs in which
    /// nothing was written, and epochs whose records have been lost.
    pub fn epochs_before_open(&self) -> &LeaderEpochs {
        &self.epochs.at_open
    }

    pub(super) fn truncate_epochs_from(&mut self, end: i64) -> Result<(), StorageError> {
        if self.epochs.known.truncate_from_end(end) || self.epochs.is_file_behind {
            self.write_epochs()
        } else {
            Ok(())
        }
    }

    /// Drops the epochs below `start`, whose records have been deleted or are covered by a snapshot.
    pub fn truncate_epochs_to(&mut self, start: i64) -> Result<(), StorageError> {
        if self.epochs.known.truncate_from_start(start) { self.write_epochs() } else { Ok(()) }
    }

    pub(super) fn clear_epochs(&mut self) -> Result<(), StorageError> {
        if self.epochs.known.clear() { self.write_epochs() } else { Ok(()) }
    }

    /// Replaces the checkpoint file. The next flush syncs it.
    fn write_epochs(&mut self) -> Result<(), StorageError> {
        self.dir_changes += 1;
        self.epochs.is_file_behind = true;

        let path = self.dir.join(LEADER_EPOCH_FILE);
        let temporary = path.with_extension("tmp");
        fs::write(&temporary, self.epochs.known.encode()).map_err(StorageError::of("write", &temporary))?;
        fs::rename(&temporary, &path).map_err(StorageError::of("rename", temporary))?;

        self.epochs.is_file_behind = false;
        Ok(())
    }
}
