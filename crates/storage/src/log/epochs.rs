//! The leader epochs of a log and their file.
//!
//! The file is written when an epoch is assigned, and synced together with the data. If a crash brings an older file
//! back, recovery corrects it with the batch headers that it checks. A file that cannot be read, or that contradicts the
//! last batch of a segment, is rebuilt from the headers of all batches ([`super::epoch_scan`]).
//!
//! An epoch without a batch is not needed to compare logs. But it shows that the log was once complete in this epoch,
//! so it stays in the file until the log changes.
//!
//! If all records of a replica were deleted, the epoch of the last one stays. Without it, an old replica with a longer log
//! would seem to have more.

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

/// The epochs, and whether the file has them.
#[derive(Debug)]
pub(super) struct Epochs {
    pub(super) known: LeaderEpochs,
    /// The content of the file when the log was opened. It may have epochs from the log end on.
    at_open: LeaderEpochs,
    /// The file differs from `known`. It is written before the log grows.
    is_file_behind: bool,
    /// `at_open` was collected from the batches, so it cannot confirm their epochs.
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

    /// Where the first epoch begins.
    pub(super) fn start(&self) -> Option<i64> {
        self.known.earliest().map(|entry| entry.start_offset)
    }

    /// Whether the file has another epoch for the last batch of a segment. It may begin after that batch.
    pub(super) fn contradicts(&self, end: &End) -> bool {
        let known = self.known.epoch_for_offset(end.next_offset - 1);
        end.epoch != NO_EPOCH && (self.start().is_none() || known.is_some_and(|epoch| epoch != end.epoch))
    }

    /// The epochs that the batches have. `has_file` says that they replace a file.
    pub(super) fn rebuilt(scan: &EpochScan, has_file: bool) -> Epochs {
        let mut known = LeaderEpochs::new();
        for run in &scan.runs {
            known.assign(run.epoch, run.offsets.start);
        }
        let is_file_behind = has_file || known.latest().is_some();
        Epochs { at_open: known.clone(), known, is_file_behind, is_rebuilt: true }
    }
}

/// The epoch of a batch that no leader has given one.
const NO_EPOCH: i32 = -1;

/// A batch, and its place in the log.
struct StoredBatch<'a> {
    segment: &'a Segment,
    position: u64,
    header: BatchHeader,
}

impl StoredBatch<'_> {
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
    /// Adapts the epochs to the log that was opened. `found` has the epochs of the batches that recovery checked.
    pub(super) fn restore_epochs(&mut self, found: &[EpochRun]) -> Result<(), StorageError> {
        let kind = self.kind;
        let was_emptied = kind == Kind::Replica && self.log_start_offset == self.log_end_offset;
        let end = self.log_end_offset + i64::from(was_emptied);
        // An epoch below the first segment would make the next open warn again that segments are missing.
        let is_below = self.epochs.start().is_some_and(|start| start < self.first_segment_base_offset());
        let mut must_write = self.epochs.is_file_behind || is_below && kind == Kind::Replica;
        // The next open repeats these two truncations, as long as the log does not grow.
        self.epochs.is_file_behind |= self.epochs.known.truncate_from_end(end);
        self.epochs.known.truncate_from_start(self.log_start_offset);
        for run in found {
            must_write |= self.epochs.known.agree_with(run);
        }
        if must_write { self.write_epochs() } else { Ok(()) }
    }

    /// Drops the epochs above `leader_epoch`, the current one of the partition, unless they show that the metadata is older
    /// than the log. Returns the offset of the first batch whose epoch is damaged.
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

    /// Whether an epoch has a witness besides its first batch: the next batch, or the file if the metadata `is_restored`.
    /// Otherwise the file proves nothing, because an earlier open may have copied a damaged epoch into it.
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

    /// Gives each batch in `offsets` whose epoch is too high the epoch that the checkpoint has for it. This is for a damaged batch
    /// that no replica could replace: followers would refuse it, and consumers would commit its epoch.
    pub(super) fn correct_epochs(&self, offsets: &Range<i64>) -> Result<(), StorageError> {
        let Some(earliest) = self.epochs.known.earliest() else { return Ok(()) };
        let mut offset = offsets.start;
        while offset < offsets.end
            && let Some(batch) = self.first_batch_from(offset)?
            && batch.header.base_offset < offsets.end
        {
            offset = batch.header.next_offset();
            let epoch = self.epoch_for_offset(batch.header.base_offset).unwrap_or(earliest.epoch);
            if batch.header.partition_leader_epoch > epoch {
                batch.write_epoch(epoch)?;
            }
        }
        Ok(())
    }

    /// Notes that the leader of `epoch` begins at `start_offset`: the log end at the moment when it becomes leader.
    pub fn assign_leader_epoch(&mut self, epoch: i32, start_offset: i64) -> Result<(), StorageError> {
        self.note_leader_epoch(epoch, start_offset);
        if self.epochs.is_file_behind { self.write_epochs() } else { Ok(()) }
    }

    /// Like [`Log::assign_leader_epoch`], but the file gets the epoch only before the next record. This is enough for a log
    /// that is never compared with another one.
    pub fn note_leader_epoch(&mut self, epoch: i32, start_offset: i64) {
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

    /// Kafka's end offset of an epoch: the greatest known epoch that is not above `epoch`, and the offset where it
    /// ends. `None` if that is undefined.
    pub fn end_offset_for_epoch(&self, epoch: i32) -> Option<(i32, i64)> {
        self.epochs.known.end_offset_for(epoch, self.log_end_offset)
    }

    /// The leader epochs before the log was opened. They include those without a record, and those whose records are
    /// missing now.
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

    /// Forgets the epochs below `start`. Their records are gone for good, or are in a snapshot.
    pub fn truncate_epochs_to(&mut self, start: i64) -> Result<(), StorageError> {
        if self.epochs.known.truncate_from_start(start) { self.write_epochs() } else { Ok(()) }
    }

    pub(super) fn clear_epochs(&mut self) -> Result<(), StorageError> {
        if self.epochs.known.clear() { self.write_epochs() } else { Ok(()) }
    }

    /// Replaces the file. The next flush syncs it.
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
