//! The leader epochs of a log and their file.
//!
//! The file is written when an epoch is assigned, and synced together with the data. If a crash brings an older file
//! back, recovery corrects it with the batch headers that it checks. A file that cannot be read, or that contradicts the
//! last batch of a segment, is rebuilt from the headers of all batches. No checksum covers the epoch of a batch, so one
//! batch alone is not believed against its neighbours.
//!
//! An epoch without a batch is not needed to compare logs. But it shows that the log was once complete in this epoch,
//! so it stays in the file until the log changes.
//!
//! If all records of a replica were deleted, the epoch of the last one stays. Without it, an old replica with a longer log
//! would seem to have more.

use std::fs;
use std::io;
use std::path::Path;

use super::Log;
use super::api::Kind;
use super::holes::End;
use super::recovery::write_epoch;
use crate::error::{ReadError, StorageError};
use crate::leader_epochs::{EpochEntry, EpochRun, LEADER_EPOCH_FILE, LeaderEpochs};
use crate::names::FileKind;
use crate::scan::{BatchScan, Depth, Step};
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

    /// Collects the epochs from the headers of all batches. `old` is what the file had. Also returns the first batch whose
    /// epoch is wrong or may be.
    pub(super) fn rebuild(
        segments: &[Segment],
        old: Option<&Epochs>,
        kind: Kind,
    ) -> Result<(Epochs, Option<i64>), StorageError> {
        let (mut known, mut doubtful) = (LeaderEpochs::new(), None);
        let mut take = |batch: Stamped<'_>, next: Option<i32>| {
            let Stamped { segment, position, base_offset, mut epoch } = batch;
            let before = known.latest().map(|latest| latest.epoch);
            let in_file = old.and_then(|old| old.known.epoch_for_offset(base_offset));
            if kind == Kind::Replica && ![before, next, in_file].contains(&Some(epoch)) {
                let fitting = fitting_epoch(before.unwrap_or(0), epoch, next);
                if fitting != epoch || in_file.is_some() {
                    doubtful.get_or_insert(base_offset);
                }
                if fitting != epoch {
                    epoch = fitting;
                    write_epoch(&*segment.file()?, position, epoch)
                        .map_err(segment.failed("write", FileKind::Log))?;
                }
            }
            known.assign(epoch, base_offset);
            Ok::<(), StorageError>(())
        };
        let mut last = None;
        for segment in segments {
            let file = segment.file()?;
            let mut scan = BatchScan::new(&file, 0, segment.size(), Depth::Header);
            let failed = || segment.failed("read", FileKind::Log);
            while let Step::Batch(header) = scan.step().map_err(failed())? {
                let (base_offset, epoch) = (header.base_offset, header.partition_leader_epoch);
                let batch = Stamped { segment, position: scan.position(), base_offset, epoch };
                if epoch != NO_EPOCH
                    && let Some(previous) = last.replace(batch)
                {
                    take(previous, Some(epoch))?;
                }
            }
        }
        last.map_or(Ok(()), |last| take(last, None))?;
        let is_file_behind = known.latest().is_some() || old.is_some();
        Ok((Epochs { at_open: known.clone(), known, is_file_behind, is_rebuilt: true }, doubtful))
    }
}

/// The epoch of a batch that no leader has given one.
const NO_EPOCH: i32 = -1;

/// A batch with a leader epoch.
#[derive(Clone, Copy)]
struct Stamped<'a> {
    segment: &'a Segment,
    position: u64,
    base_offset: i64,
    epoch: i32,
}

/// The epoch that a batch can have between its neighbours. If these contradict each other, the next one is wrong.
fn fitting_epoch(before: i32, epoch: i32, next: Option<i32>) -> i32 {
    epoch.clamp(before, next.filter(|next| *next >= before).unwrap_or(i32::MAX))
}

impl Log {
    /// Adapts the epochs to the log that was opened. `found` has the epochs of the batches that recovery checked.
    pub(super) fn restore_epochs(&mut self, found: &[EpochRun]) -> Result<(), StorageError> {
        let kind = self.kind;
        let was_emptied = kind == Kind::Replica && self.log_start_offset == self.log_end_offset;
        let end = self.log_end_offset + i64::from(was_emptied);
        // An epoch below the first segment would tell the next open that a segment is missing.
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

    /// Looks for epochs above `leader_epoch`, the current one of the partition. No leader would accept a follower that
    /// has one. Returns the offset from which on the log should be fetched again.
    ///
    /// If only the last batch has such an epoch, it is damaged, and gets the epoch of the batch before. An epoch that a
    /// second batch confirms is real, and stays: the metadata is older than the log. The file confirms an epoch only if the
    /// metadata `is_restored`, because an earlier open may have copied the damaged epoch into it.
    pub fn check_epochs(
        &mut self,
        leader_epoch: i32,
        is_restored: bool,
    ) -> Result<Option<i64>, StorageError> {
        let entries = self.epochs.known.entries();
        let possible = entries.partition_point(|entry| entry.epoch <= leader_epoch);
        let Some(&EpochEntry { epoch, start_offset }) = entries.get(possible) else { return Ok(None) };
        let before = entries[..possible].last().map_or(0, |entry| entry.epoch);
        let has_batch = start_offset < self.log_end_offset;
        if has_batch {
            if is_restored
                && !self.epochs.is_rebuilt
                && self.epochs.at_open.epoch_for_offset(start_offset) == Some(epoch)
            {
                return Ok(None);
            }
            let at = self.segment_index(start_offset);
            let found = match self.find_in(at, start_offset) {
                Err(ReadError::Io(error)) => return Err(error),
                found => found.ok().flatten(),
            };
            let rest: u64 = self.segments[at..].iter().map(Segment::size).sum();
            let Some(last) = found.filter(|found| found.end == rest) else { return Ok(None) };
            self.remember_missing(start_offset)?;
            let segment = &self.segments[at];
            write_epoch(&*segment.file()?, last.position, before)
                .map_err(segment.failed("write", FileKind::Log))?;
        }
        let dir = self.dir.display();
        tracing::error!(log = %dir, offset = start_offset, epoch, "the log contains a leader epoch that was never assigned to a leader");
        self.epochs.at_open.truncate_from_end(start_offset);
        self.epochs.known.truncate_from_end(start_offset);
        if has_batch {
            self.epochs.known.assign(before, start_offset);
        }
        self.write_epochs()?;
        Ok(has_batch.then_some(start_offset))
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
