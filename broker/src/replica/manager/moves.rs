//! Moves replicas between the log directories of a node (KIP-113).
//!
//! The replica's log is copied into a separate partition directory (`<topic>-<partition>.<id>-future`). Kafka
//! calls this copy the future log. Once the copy is complete, it replaces the log under the partition's lock.
//!
//! If a restart has interrupted a move, the copy is not opened at startup, but by the task that resumes the
//! move. After a crash, opening the copy checks all of its records, and the startup should not wait for that.
//!
//! Invariants:
//! - The replica keeps using its old log until the copy is complete and synced.
//! - The log is not compacted during a move. Retention and truncation continue, and `FutureLog::reconcile`
//!   applies their effects to the copy.
//! - Locks are taken in this order: `Move::copy`, the new directory's `naming`, and then the partition's
//!   `files`, `syncing` and `state`.
//!
//! Source: Kafka's `Partition.maybeReplaceCurrentWithFutureReplica`,
//! `LogManager.replaceCurrentWithFutureLog`.

use std::collections::BTreeSet;
use std::collections::hash_map::Entry;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use storage::dirs::{Checkpoint, DirError, remove_dir, write_partition_metadata};
use storage::names::marked_dir_name;
use storage::{AppendError, Log, LogConfig, OpenArgs, OpenError, ReadError, StorageError, TopicPartition};
use uuid::Uuid;

use crate::clock;
use crate::replica::dir_state::NameClash;
use crate::replica::followed_leader::divergence_offset;
use crate::replica::manager::load::{ClosedLog, topic_id_of};
use crate::replica::manager::{ReplicaManager, random_uuid};
use crate::replica::partition::DirAssignment;
use crate::replica::partition::{Partition, PartitionState, ReadBound, append_copied};
use crate::replica::stall_detector::StallDetector;

const FUTURE: &str = "future";
/// The number of bytes that are copied at a time.
const PIECE_BYTES: usize = 1 << 20;
/// How long a thread that aborts a move waits for the copying thread.
const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long one attempt to finish a move waits for a running sync of the log.
const SYNC_TIMEOUT: Duration = Duration::from_millis(200);

/// A replica that is moving to another directory.
pub(crate) struct Move {
    pub(crate) partition: Arc<Partition>,
    /// The index of the new directory.
    pub(crate) to: usize,
    /// The future log, which is the copy in the target directory. `None` once the move has ended.
    copy: Mutex<Option<Replacement>>,
    /// The size and the log end offset of the copy, which can be read without the lock.
    size: AtomicU64,
    log_end_offset: AtomicI64,
    /// The copy's log end offset if it is closed and synced, and otherwise -1.
    closed_at: AtomicI64,
    /// Whether the move was aborted. The task that runs it removes the copy.
    is_aborted: AtomicBool,
    /// The copy's log start offset, for the checkpoint of the new directory. It is -1 until the copy is about
    /// to replace the replica's log.
    log_start: AtomicI64,
    /// Whether the new directory may have been reported to the controller.
    pub(crate) was_reported: AtomicBool,
    /// Whether the controller has stored the new directory.
    pub(crate) is_assigned: AtomicBool,
}

/// The copy of the replica's log.
enum Replacement {
    /// An interrupted copy that has not been opened yet.
    Closed(ClosedLog),
    Open(Box<FutureLog>),
}

struct FutureLog {
    log: Log,
    /// The value of `PartitionState::truncations` when the copy was last compared with the replica's log.
    /// `None` before the first comparison.
    compared_at: Option<u64>,
    /// The value of `PartitionState::repairs` when the copy was last compared with the replica's log.
    repairs: u32,
}

/// The progress of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// This many bytes were copied to the future log.
    Copied(usize),
    /// The future log has all records of the replica's log.
    CaughtUp,
    /// The copy has replaced the replica's log, or the move was aborted.
    Over,
}

/// Why a move cannot continue.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MoveError {
    /// The replica's log cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The copy cannot be written.
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Dir(#[from] DirError),
    #[error(transparent)]
    NameClash(NameClash),
    /// The replacement of the replica's log failed halfway.
    #[error("{0}")]
    HalfDone(String),
}

impl Move {
    fn new(partition: Arc<Partition>, to: usize, copy: Replacement) -> Arc<Self> {
        let closed_at = match &copy {
            Replacement::Closed(closed) if closed.args.clean_shutdown => closed.args.recovery_point,
            _ => -1,
        };
        Arc::new(Self {
            partition,
            to,
            copy: Mutex::new(Some(copy)),
            size: AtomicU64::new(0),
            log_end_offset: AtomicI64::new(closed_at.max(0)),
            closed_at: AtomicI64::new(closed_at),
            is_aborted: AtomicBool::new(false),
            log_start: AtomicI64::new(-1),
            was_reported: AtomicBool::new(false),
            is_assigned: AtomicBool::new(false),
        })
    }

    /// The size of the copy in bytes, and its end offset.
    pub(crate) fn size_and_end(&self) -> (u64, i64) {
        (self.size.load(Ordering::Relaxed), self.log_end_offset.load(Ordering::Relaxed))
    }

    /// Whether the move was aborted.
    pub(crate) fn is_aborted(&self) -> bool {
        self.is_aborted.load(Ordering::Acquire)
    }

    /// Copies the next part of the log. This blocks on file operations.
    pub(crate) fn copy_piece(&self, stall_detector: &StallDetector) -> Result<Progress, MoveError> {
        self.open()?;

        let mut copy = self.copy.lock();
        let Some(Replacement::Open(future)) = copy.as_mut() else { return Ok(Progress::Over) };
        let progress = future.copy_piece(&self.partition, self.to, stall_detector);
        self.size.store(future.log.size(), Ordering::Relaxed);
        self.log_end_offset.store(future.log.log_end_offset(), Ordering::Relaxed);
        progress
    }

    /// Opens the copy if it is left from an interrupted move and still closed. The copy's lock is not held
    /// while the log is opened, so that the move can be aborted meanwhile.
    fn open(&self) -> Result<(), MoveError> {
        let closed = match &*self.copy.lock() {
            Some(Replacement::Closed(closed)) => closed.clone(),
            _ => return Ok(()),
        };

        // Opening may modify the copy, so its saved recovery point must not be written to the checkpoint file
        // any more. If the copy is damaged or cannot be opened, start again with an empty one. That loses
        // nothing, because the replica's log still has all records.
        self.closed_at.store(-1, Ordering::Release);
        let config = self.partition.settings().log.clone();
        let log = match Log::open(&closed.path, config.clone(), closed.args) {
            Ok((log, report)) if report.missing_from.is_none() => log,
            opened => {
                let reason = opened.map_or_else(|error| error.to_string(), |_| "it is damaged".to_owned());
                tracing::warn!("restarting the copy of {}: {reason}", closed.path.display());
                remove_dir(&closed.path)?;
                begin_copy(&closed.path, &self.partition, config)?
            }
        };

        // If the move was aborted meanwhile, remove the copy.
        let mut copy = self.copy.lock();
        if copy.is_some() {
            *copy = Some(Replacement::Open(Box::new(FutureLog { log, compared_at: None, repairs: 0 })));
        } else {
            remove_dir(&closed.path)?;
        }
        Ok(())
    }

    /// Syncs and closes the copy, so that the move can resume after the next startup.
    pub(crate) fn close(&self) -> Result<(), StorageError> {
        let mut copy = self.copy.lock();
        if let Some(Replacement::Open(future)) = copy.as_mut() {
            future.log.close()?;
            self.closed_at.store(future.log.log_end_offset(), Ordering::Release);
            *copy = None;
        }
        Ok(())
    }

    /// The future log's entry for a checkpoint file of the target directory, if it has one. It has a recovery
    /// point only after it has been synced and closed.
    pub(crate) fn checkpoint(&self, kind: Checkpoint) -> Option<i64> {
        let offset = match kind {
            Checkpoint::RecoveryPoint => &self.closed_at,
            Checkpoint::LogStart => &self.log_start,
            Checkpoint::HighWatermark | Checkpoint::Cleaner => return None,
        };
        Some(offset.load(Ordering::Acquire)).filter(|offset| *offset >= 0)
    }
}

impl Replacement {
    /// The partition directory of the future log.
    fn path(&self) -> &Path {
        match self {
            Self::Closed(closed) => &closed.path,
            Self::Open(future) => future.log.dir(),
        }
    }
}

impl FutureLog {
    fn copy_piece(
        &mut self,
        partition: &Partition,
        to: usize,
        stall_detector: &StallDetector,
    ) -> Result<Progress, MoveError> {
        // Locate the next records under the partition's lock.
        let (slice, truncations) = {
            // `lock_unless_offline` fails only if the directory has failed, which also ends the move.
            let Ok(mut state) = partition.lock_unless_offline() else { return Ok(Progress::Copied(0)) };
            partition.write_elsewhere(&mut state, to, |state| self.reconcile(partition, state))?;
            if self.log.log_end_offset() >= state.log.log_end_offset() {
                return Ok(Progress::CaughtUp);
            }
            let offset = self.log.log_end_offset();
            (partition.read(&mut state, offset, PIECE_BYTES, ReadBound::LogEnd, true)?, state.truncations)
        };

        // Read the records without the partition's lock. If the log was truncated during the read, they may
        // be invalid, so start over.
        let path = || PathBuf::from(partition.name.to_string());
        let records = slice.read().map_err(|e| ReadError::Io(StorageError::of("read", path())(e)))?;
        if partition.lock_unless_offline().is_ok_and(|state| state.truncations != truncations) {
            return Ok(Progress::Copied(0));
        }

        let _work = stall_detector.work(to);
        append_copied(&mut self.log, &records, clock::now_ms())?;
        Ok(Progress::Copied(records.len()))
    }

    /// Removes records from the copy that the replica's log does not have any more, because that log was
    /// truncated or its log start offset has advanced.
    fn reconcile(&mut self, partition: &Partition, state: &PartitionState) -> Result<(), MoveError> {
        let current = &state.log;

        // If the replica has refetched damaged records since the last comparison, empty the future log and
        // start over. Comparing leader epochs would not reveal which records were refetched.
        if std::mem::replace(&mut self.repairs, state.repairs) != state.repairs {
            self.log
                .truncate_fully_and_start_at(current.log_start_offset())?
                .remove()
                .map_err(removal_error(&self.log))?;
        }

        // After a truncation, find where the logs diverge by comparing leader epochs, as a follower does.
        if self.compared_at != Some(state.truncations) {
            while let Some(latest) = self.log.latest_epoch() {
                let end = self.log.log_end_offset();
                let diverges_at = match current.end_offset_for_epoch(latest) {
                    Some((epoch, epoch_end)) if epoch == latest && epoch_end >= end => break,
                    Some((epoch, epoch_end)) => {
                        divergence_offset(self.log.end_offset_for_epoch(epoch), end, epoch, epoch_end)
                    }
                    None => self.log.log_start_offset(),
                };
                if diverges_at >= end {
                    break;
                }
                self.log
                    .truncate_to(diverges_at.max(self.log.log_start_offset()))?
                    .remove()
                    .map_err(removal_error(&self.log))?;
            }
            self.compared_at = Some(state.truncations);
        }

        // Make the future log end no later, and start no earlier, than the replica's log.
        let start = current.log_start_offset();
        if self.log.log_end_offset() > current.log_end_offset() {
            self.log.truncate_to(current.log_end_offset())?.remove().map_err(removal_error(&self.log))?;
        }
        if self.log.log_end_offset() < start {
            self.log.truncate_fully_and_start_at(start)?.remove().map_err(removal_error(&self.log))?;
        }
        self.log.set_high_watermark(partition.high_watermark());
        self.log.advance_log_start(start);
        Ok(())
    }
}

/// Returns a function that turns a failure to remove this log's files into a `StorageError` with the log's
/// path.
fn removal_error(log: &Log) -> impl FnOnce(std::io::Error) -> StorageError {
    let dir = log.dir().to_path_buf();
    move |error| StorageError::of("remove files of", &dir)(error)
}

/// Creates an empty future log.
fn begin_copy(path: &Path, partition: &Partition, config: Arc<LogConfig>) -> Result<Log, MoveError> {
    let (log, _) = Log::open(path, config, OpenArgs::new_log(clock::now_ms()))?;
    write_partition_metadata(path, partition.topic_id)?;
    Ok(log)
}

impl ReplicaManager {
    /// The move of a replica, if there is one.
    pub(crate) fn move_of(&self, partition: &Partition) -> Option<Arc<Move>> {
        self.moves.lock().get(&(partition.topic_id, partition.name.partition)).cloned()
    }

    /// Records the preferred directory for a replica that this node may get later. The topic need not exist
    /// yet, so the number of entries is limited, and further ones are ignored.
    pub(crate) fn prefer_dir(&self, topic: &str, partition: i32, log_dir: usize) {
        const MAX_ENTRIES: usize = 100_000;
        let mut preferred = self.preferred_dirs.lock();
        if preferred.len() < MAX_ENTRIES {
            preferred.insert(TopicPartition::new(topic, partition), log_dir);
        }
    }

    /// All moves in progress.
    pub(crate) fn moves(&self) -> Vec<Arc<Move>> {
        self.moves.lock().values().cloned().collect()
    }

    /// Starts moving a replica to the directory `to`, which must be online. If the replica is already moving
    /// to some other directory, that move is aborted first. This blocks on file operations.
    pub(crate) fn begin_move(&self, partition: &Arc<Partition>, to: usize) -> Result<(), MoveError> {
        if let Some(ongoing) = self.move_of(partition) {
            if ongoing.to == to {
                return Ok(());
            }
            self.abort_move(&ongoing);
        }

        if partition.log_dir() == to {
            return Ok(());
        }

        // Remove stale checkpoint entries from the target directory first, so that the copy does not inherit
        // their offsets.
        let path = self.dirs[to].dir.path().join(marked_dir_name(&partition.name, random_uuid(), FUTURE));
        let work = self.stall_detector().work(to);
        self.checkpoints.forget(to, &self.dirs[to].dir, &[&partition.name].into())?;
        let log = begin_copy(&path, partition, partition.settings().log.clone())?;
        drop(work);

        self.start_move(
            partition,
            to,
            Replacement::Open(Box::new(FutureLog { log, compared_at: None, repairs: 0 })),
        );
        Ok(())
    }

    fn start_move(&self, partition: &Arc<Partition>, to: usize, copy: Replacement) {
        tracing::info!("{}: moving to {}", partition.name, self.dirs[to].absolute_path());
        let path = copy.path().to_path_buf();
        let started = Move::new(partition.clone(), to, copy);

        match self.moves.lock().entry((partition.topic_id, partition.name.partition)) {
            Entry::Vacant(vacant) => drop(vacant.insert(started.clone())),
            // Another thread has started a move first.
            Entry::Occupied(_) => return self.mark_dir_deleted(&partition.name, to, path, 0),
        }

        // The receiver is dropped only at shutdown. The next start finds the copy.
        let _ = self.task_senders.moves.send(started);
    }

    /// Continues a move that was interrupted by the last stop or crash.
    pub(super) fn resume_move(&self, partition: &Arc<Partition>) {
        let Some(found) = self.future_logs.lock().remove(&partition.name) else { return };
        if topic_id_of(&found) == Some(partition.topic_id) && found.log_dir != partition.log_dir() {
            self.start_move(partition, found.log_dir, Replacement::Closed(found));
        } else {
            self.mark_dir_deleted(&found.name, found.log_dir, found.path, 0);
        }
    }

    /// Removes the future logs that were found at startup but belong to no replica.
    pub(super) fn remove_stray_copies(&self) {
        let strays: Vec<_> = self.future_logs.lock().drain().map(|(_, found)| found).collect();
        strays.into_iter().for_each(|found| self.mark_dir_deleted(&found.name, found.log_dir, found.path, 0));
    }

    /// Aborts a move, and deletes the copy. If the new directory may already have been reported to the
    /// controller, the replica's current directory is reported again.
    pub(crate) fn abort_move(&self, ended: &Move) {
        let partition = &ended.partition;
        ended.is_aborted.store(true, Ordering::Release);

        // Wait for the copy's lock only briefly, because its holder may be hung in the new directory. If the
        // wait times out, the copy stays on disk until the next startup.
        let copy = ended.copy.try_lock_for(ABORT_TIMEOUT).and_then(|mut copy| copy.take());
        self.forget_move(ended);

        if let Some(copy) = copy {
            tracing::info!("{}: stays in {}", partition.name, self.dirs[partition.log_dir()].absolute_path());
            self.mark_dir_deleted(&partition.name, ended.to, copy.path().to_path_buf(), 0);
        }

        if ended.was_reported.swap(false, Ordering::AcqRel)
            && !partition.is_deleted()
            && !partition.is_offline()
        {
            self.assign(partition, self.dirs[partition.log_dir()].id);
        }
    }

    /// Reports the directory of a replica to the controller.
    fn assign(&self, partition: &Partition, dir: Uuid) {
        let assignment =
            DirAssignment { topic_id: partition.topic_id, partition: partition.name.partition, dir };
        // The receiver is dropped only at shutdown, and the next startup reports the directory.
        let _ = self.task_senders.of_replicas.assignments.send(assignment);
    }

    pub(super) fn forget_move(&self, ended: &Move) {
        let mut moves = self.moves.lock();
        let key = (ended.partition.topic_id, ended.partition.name.partition);
        if moves.get(&key).is_some_and(|listed| std::ptr::eq(&**listed, ended)) {
            moves.remove(&key);
        }
    }

    /// Replaces the replica's log with the copy. Returns `Progress::Copied(0)` if that is not possible yet
    /// and must be retried. This blocks on file operations.
    pub(crate) fn finish_move(&self, ending: &Move) -> Result<Progress, MoveError> {
        let partition = &ending.partition;
        let mut copy = ending.copy.lock();
        let Some(Replacement::Open(future)) = copy.as_mut() else { return Ok(Progress::Over) };

        if self.deletions.lock().has_work_in(ending.to) {
            // Retry later. The partition directory of a deleted replica is still waiting to be renamed, and
            // it may have the name that the copy needs.
            return Ok(Progress::Copied(0));
        }

        // Do most of the syncing before taking the partition's lock, which clients wait for.
        future.log.flush(future.log.log_end_offset())?;
        if !self.persist_start_of_copy(ending, &future.log) {
            return Ok(Progress::Copied(0));
        }

        // Take two locks. `naming` keeps other threads from creating a partition directory with this name in
        // the target directory, and `files` keeps compaction from replacing the log's files.
        let naming = self.dirs[ending.to].naming.as_ref().map(Mutex::lock);
        if let Some(clash) = self.dirs[ending.to].name_clash(&partition.name)? {
            return Err(MoveError::NameClash(clash));
        }
        let Some(_files) = partition.files.try_lock() else { return Ok(Progress::Copied(0)) };
        // Do not swap the logs while an fsync of the old log is running. If that fsync hung, it would hold
        // its lock forever, and the log could never be synced in its new directory.
        let Some(_syncing) = partition.syncing.try_lock_for(SYNC_TIMEOUT) else {
            return Ok(Progress::Copied(0));
        };
        let Some(_sealing) = partition.sealing.try_lock_for(SYNC_TIMEOUT) else {
            return Ok(Progress::Copied(0));
        };
        let Ok(mut state) = partition.lock_unless_offline() else { return Ok(Progress::Copied(0)) };
        if partition.is_deleted() || ending.is_aborted() || state.hole().is_some() {
            return Ok(Progress::Copied(0));
        }

        // Copy the last records. Nothing can be appended meanwhile, because the partition is locked.
        let to = ending.to;
        partition.write_elsewhere(&mut state, to, |state| future.reconcile(partition, state))?;
        while future.log.log_end_offset() < state.log.log_end_offset() {
            let offset = future.log.log_end_offset();
            let slice = partition.read(&mut state, offset, PIECE_BYTES, ReadBound::LogEnd, true)?;
            let path = || PathBuf::from(partition.name.to_string());
            let records = slice.read().map_err(|e| ReadError::Io(StorageError::of("read", path())(e)))?;
            let append = |_: &mut PartitionState| append_copied(&mut future.log, &records, clock::now_ms());
            partition.write_elsewhere(&mut state, to, append)?;
        }
        if Some(future.log.log_start_offset()) != ending.checkpoint(Checkpoint::LogStart) {
            // The log start offset has advanced since it was persisted above. Retry, so that the new
            // directory's checkpoint has the current value before the swap.
            return Ok(Progress::Copied(0));
        }

        // Swap the logs.
        let Some(Replacement::Open(future)) = copy.take() else { return Ok(Progress::Over) };
        let from = partition.log_dir();
        let old_path = state.log.dir().to_path_buf();
        let swap_in_copy = |state: &mut PartitionState| self.swap_in_copy(ending, state, future.log);
        let swapped = partition.write_elsewhere(&mut state, to, swap_in_copy);
        drop(naming);
        swapped.map_err(|error| MoveError::HalfDone(error.to_string()))?;
        self.forget_move(ending);

        if partition.is_offline() {
            // The target directory went offline during the swap. Do not delete the replica's old partition
            // directory, because a new topic with the same name may own it by now.
            return Ok(Progress::Over);
        }

        // Delete the old log. Until that is durable, the new log must not change: after a crash, the next
        // startup can choose between the two only if one continues the other ([`super::duplicates`]).
        let delay_ms = state.settings.log.file_delete_delay_ms;
        partition.write_elsewhere(&mut state, from, |_| {
            self.mark_dir_deleted(&partition.name, from, old_path, delay_ms);
            if let Err(error) = self.dirs[from].dir.sync() {
                self.io_failed(from, &error);
            }
        });
        self.dirs[from].remove_replica();
        self.dirs[to].add_replica();
        drop(state);

        self.write_checkpoints();
        partition.waiters.wake_all();
        tracing::info!("{}: moved to {}", partition.name, self.dirs[ending.to].absolute_path());
        Ok(Progress::Over)
    }

    /// Persists the copy's log start offset in the new directory, and returns whether that succeeded. If the
    /// offset were not on disk, a crash just after the copy replaces the log could bring deleted records
    /// back.
    fn persist_start_of_copy(&self, ending: &Move, copy: &Log) -> bool {
        let start = copy.log_start_offset();
        ending.log_start.store(start, Ordering::Release);
        start <= copy.first_segment_base_offset()
            || self.persist_log_starts(&BTreeSet::from([ending.to])).is_empty()
    }

    /// Renames the copy's partition directory to the replica's name, and makes it the replica's log.
    fn swap_in_copy(
        &self,
        ending: &Move,
        state: &mut PartitionState,
        mut future: Log,
    ) -> Result<(), MoveError> {
        let partition = &ending.partition;

        // Copy the latest leader epoch if the copy lacks it. Epochs are copied along with their records, and
        // the latest one may not have any records yet.
        if let Some(last) = state.log.leader_epochs().last()
            && future.latest_epoch().is_none_or(|epoch| epoch < last.epoch)
        {
            future.assign_leader_epoch(last.epoch, last.start_offset)?;
        }

        // The log must be closed and reopened, because the rename changes the paths of its files.
        future.close()?;
        let args = OpenArgs {
            log_start_offset: future.log_start_offset(),
            recovery_point: future.log_end_offset(),
            high_watermark: partition.high_watermark(),
            clean_shutdown: true,
            durable_end: None,
            clean_offset: 0,
            now_ms: clock::now_ms(),
        };
        let path = future.dir().to_path_buf();
        drop(future);

        // Give the copy the replica's regular name, and reopen it there.
        let dir = &self.dirs[ending.to].dir;
        let final_path = dir.partition_path(&partition.name);
        std::fs::rename(&path, &final_path).map_err(StorageError::of("rename", &path))?;

        let mut reopen = || -> Result<(), MoveError> {
            dir.sync()?;
            let (log, _) = Log::open(&final_path, state.settings.log.clone(), args)?;
            Ok(partition.replace_log(state, log)?)
        };
        if let Err(error) = reopen() {
            // The next startup may choose the renamed copy, so the old log must not get any more records.
            partition.set_offline();
            partition.report_lost();
            return Err(error);
        }

        partition.moved_to(ending.to);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;
    use protocol::records::{Record, RemoveTopicRecord};
    use storage::AppendOrigin;
    use storage::names::FileKind;

    use super::super::tests::{apply, manager, topic};
    use super::*;
    use crate::replica::rules::Acks;

    #[test]
    fn topic_deletion_does_not_wait_for_a_hung_log_dir_move() {
        let root = tempfile::tempdir().unwrap();
        let (replicas, _inlets) = manager(root.path());
        let mut image = metadata::image::MetadataImage::empty();
        apply(&replicas, &mut image, &topic(1, 0));
        let topic_id = Uuid::from_u128(1);
        let partition = replicas.by_id(topic_id, 0).unwrap();
        replicas.begin_move(&partition, 1).unwrap();
        let moving = replicas.move_of(&partition).unwrap();
        let _hangs = moving.copy.lock();
        apply(&replicas, &mut image, &[Record::RemoveTopic(RemoveTopicRecord { topic_id })]);
        assert!(partition.is_deleted() && replicas.moves().is_empty());
    }

    /// The log start offset is 3, in the middle of the only batch, so the segment's file name does not record
    /// it.
    #[test]
    fn log_dir_move_persists_the_log_start_offset_before_it_swaps_the_logs() {
        let root = tempfile::tempdir().unwrap();
        let (manager, _inlets) = manager(root.path());
        apply(&manager, &mut metadata::image::MetadataImage::empty(), &topic(1, 0));
        let partition = manager.by_id(Uuid::from_u128(1), 0).unwrap();
        let mut batch = BatchBuilder::new(0);
        for _ in 0..5 {
            batch.push_pair(0, None, Some(b"v"));
        }
        let origin = AppendOrigin::Client;
        partition.append_as_leader(&mut partition.lock(), &mut batch.build(), origin, Acks::All, 0).unwrap();
        partition.lock().log.advance_log_start(3);
        manager.begin_move(&partition, 1).unwrap();
        let moving = manager.move_of(&partition).unwrap();
        while moving.copy_piece(manager.stall_detector()).unwrap() != Progress::CaughtUp {}

        let files = partition.files.lock();
        assert_eq!(manager.finish_move(&moving).unwrap(), Progress::Copied(0), "other code replaces files");
        let log_starts = || manager.dirs[1].dir.read_checkpoint(Checkpoint::LogStart).unwrap();
        assert_eq!(log_starts().get(&partition.name), Some(&3));
        drop(files);
        let syncing = partition.syncing.lock();
        assert_eq!(manager.finish_move(&moving).unwrap(), Progress::Copied(0), "a sync hangs");
        drop(syncing);

        partition.lock().log.advance_log_start(4);
        assert_eq!(manager.finish_move(&moving).unwrap(), Progress::Copied(0), "the log start has changed");
        assert_eq!(moving.copy_piece(manager.stall_detector()).unwrap(), Progress::CaughtUp);
        assert_eq!(manager.finish_move(&moving).unwrap(), Progress::Over);
        assert_eq!(partition.lock().log.log_start_offset(), 4);
    }

    #[test]
    fn replica_goes_offline_if_its_renamed_copy_cannot_be_opened() {
        let root = tempfile::tempdir().unwrap();
        let (manager, mut inlets) = manager(root.path());
        apply(&manager, &mut metadata::image::MetadataImage::empty(), &topic(1, 0));
        let partition = manager.by_id(Uuid::from_u128(1), 0).unwrap();
        manager.begin_move(&partition, 1).unwrap();
        let moving = manager.move_of(&partition).unwrap();

        // Only opening the copy notices this folder, which has the name of a segment.
        let copy = moving.copy.lock().as_ref().unwrap().path().to_owned();
        std::fs::create_dir(copy.join(FileKind::Log.name(7))).unwrap();
        let ended = manager.finish_move(&moving);

        assert!(matches!(ended, Err(MoveError::HalfDone(_))), "{ended:?}");
        assert!(root.path().join("0/t1-0").is_dir() && root.path().join("1/t1-0").is_dir());
        assert!(partition.is_offline());
        assert_eq!(inlets.assignments.try_recv().unwrap().dir, metadata::directory::LOST);
    }

    #[test]
    fn log_start_offsets_are_not_persisted_while_the_checkpoints_are_locked() {
        let root = tempfile::tempdir().unwrap();
        let (manager, _inlets) = manager(root.path());
        let writing = manager.checkpoints.written[0].lock();
        assert_eq!(manager.persist_log_starts(&BTreeSet::from([0, 1])), BTreeSet::from([0]));
        drop(writing);
        assert_eq!(manager.persist_log_starts(&BTreeSet::from([0, 1])), BTreeSet::new());
    }
}
