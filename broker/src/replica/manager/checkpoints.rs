//! Writes the checkpoint files of the log directories from the current state of the replicas.
//!
//! Each file is written once after startup, because it may list replicas that have been deleted. After that
//! it is written only if an offset has changed, so an idle node writes nothing.
//!
//! A write normally collects offsets only from the active replicas, because those of idle replicas do not
//! change. It collects them from all replicas in three cases: on the first write, after a replica has left a
//! directory, and while the directory has future logs or logs that belong to no replica.
//!
//! A deleted replica's offsets may stay in a file until the file is next written. [`Checkpoints::forget`]
//! removes them before a new log is created for a partition with the same name.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use storage::dirs::{Checkpoint, DirError, LogDir};
use storage::{Log, TopicPartition};

use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{Partition, PartitionState};

/// How long a thread waits for another thread that writes to the same directory.
const WRITE_LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// The checkpoints that must be rewritten after a truncation, before the log gets new records. If they kept
/// their higher offsets, a restart after a crash would treat the new records as deleted, as already
/// recovered, or as already compacted.
pub(super) const NEVER_TOO_HIGH: [Checkpoint; 3] =
    [Checkpoint::LogStart, Checkpoint::RecoveryPoint, Checkpoint::Cleaner];

type Offsets = HashMap<TopicPartition, i64>;

/// How a checkpoint write handles a stalled log directory. A stall is not necessarily a failure, because a
/// healthy disk can be slow for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stalled {
    /// Skip the stalled directory. The next periodic write will cover it.
    Skip,
    /// Wait until the directory responds or goes offline. This is for the final write at shutdown.
    WaitFor,
}

/// The in-memory state of the checkpoint files, by log directory index and then by kind of checkpoint.
pub(crate) struct Checkpoints {
    pub(super) written: Vec<Mutex<[File; Checkpoint::ALL.len()]>>,
    /// Incremented whenever a log leaves a log directory. The next write of each file then collects the
    /// offsets of all replicas, including the idle ones.
    generation: AtomicU64,
}

/// One checkpoint of one directory.
#[derive(Default)]
pub(super) struct File {
    /// The content of the file on disk. `None` until the file has been read or written.
    offsets: Option<Offsets>,
    /// The changes to `offsets` that are not written yet: the new offset of each partition, or `None` to
    /// remove its entry from the file.
    changes: HashMap<TopicPartition, Option<i64>>,
    /// The value of `Checkpoints::generation` when the offsets were last collected from all replicas. Until
    /// the generation changes, the cached offsets of idle replicas stay correct, so a write collects offsets
    /// only from active replicas.
    complete_in: Option<u64>,
    /// Whether this process has written the whole file.
    is_written: bool,
}

impl File {
    fn on_disk(&self, name: &TopicPartition) -> Option<i64> {
        self.offsets.as_ref()?.get(name).copied()
    }

    /// Records a replica's current offset. If it differs from the offset on disk, it becomes a pending change
    /// for the next write.
    fn record_offset(&mut self, kind: Checkpoint, partition: &Partition, offset: Option<i64>) {
        if self.on_disk(&partition.name) != offset {
            self.changes.insert(partition.name.clone(), offset);
            return;
        }

        self.changes.remove(&partition.name);
        if kind == Checkpoint::LogStart {
            partition.log_start_written(offset);
        }
    }
}

impl Checkpoints {
    /// Creates the checkpoint state for `dirs` log directories.
    pub(crate) fn new(dirs: usize) -> Self {
        let written = std::iter::repeat_with(Mutex::default).take(dirs).collect();
        Self { written, generation: AtomicU64::new(0) }
    }

    /// Makes the next write of each file collect the offsets of all replicas, including the idle ones. Called
    /// when a log has left its directory.
    pub(super) fn invalidate(&self) {
        self.generation.fetch_add(1, Ordering::AcqRel);
    }

    /// Removes the checkpoint entries for these partitions in directory `at`, so that new logs with the same
    /// names do not inherit the offsets of deleted logs. Writes each file at most once.
    pub(super) fn forget(
        &self,
        at: usize,
        dir: &LogDir,
        names: &HashSet<&TopicPartition>,
    ) -> Result<(), DirError> {
        let mut files = self.written[at].lock();
        for kind in Checkpoint::ALL {
            let file = &mut files[kind as usize];
            names.iter().for_each(|name| _ = file.changes.remove(name));

            // An unreadable file is treated as empty, as it is at startup.
            let offsets = file.offsets.get_or_insert_with(|| dir.read_checkpoint(kind).unwrap_or_default());
            if names.iter().any(|name| offsets.get(name).is_some_and(|offset| *offset != 0)) {
                let others = offsets.iter().filter(|(other, _)| !names.contains(other));
                dir.write_checkpoint(kind, others.map(|(name, offset)| (name, *offset)))?;
                offsets.retain(|other, _| !names.contains(other));
            }
        }
        Ok(())
    }

    /// Checks whether the replica may become idle. If so, this caches the replica's offsets, because
    /// checkpoint writes normally skip idle replicas. It then calls `make_idle` under the partition's lock.
    ///
    /// Returns `None` if the replica must stay active. It also returns `None` rather than wait for a lock,
    /// because the lock's holder may be hung on a disk.
    pub(super) fn if_may_become_idle<T>(
        &self,
        partition: &Partition,
        make_idle: impl FnOnce(&mut PartitionState) -> T,
    ) -> Option<T> {
        let at = partition.log_dir();
        // Lock the checkpoint files before the partition, in the same order as when checkpoints are written.
        let mut files = self.written[at].try_lock()?;
        let mut state = partition.lock_unless_stalled()?;
        let state = state.without_activating();
        if partition.is_deleted() || partition.log_dir() != at || !partition.may_become_idle(state) {
            return None;
        }

        for kind in Checkpoint::ALL {
            let file = &mut files[kind as usize];
            if file.complete_in.is_some() {
                file.record_offset(kind, partition, offset_in(partition, state, kind));
            }
        }
        drop(files);
        Some(make_idle(state))
    }

    /// Writes one kind of checkpoint in a directory, unless the directory has failed. An IO error is
    /// handled as in [`ReplicaManager::io_failed`]. Returns whether the disk has the current offsets.
    pub(crate) fn write(
        &self,
        replicas: &ReplicaManager,
        at: usize,
        kind: Checkpoint,
        stalled: Stalled,
    ) -> bool {
        let is_skipped = stalled == Stalled::Skip && replicas.stall_detector().is_stalled(at);
        if replicas.dirs()[at].is_offline() || is_skipped {
            return false;
        }

        // Wait only for a limited time, because the thread that holds this lock may be hung on the disk.
        let Some(mut files) = self.written[at].try_lock_for(WRITE_LOCK_TIMEOUT) else {
            if stalled == Stalled::WaitFor {
                replicas.dir_failed(at, &"it does not respond");
            }
            return false;
        };

        // Collecting offsets from the active replicas is enough if the cached offsets of all other logs are
        // still valid.
        let file = &mut files[kind as usize];
        let writer = Writer { replicas, at, kind, stalled };
        let generation = self.generation.load(Ordering::Acquire);
        let has_copies = replicas.moves().iter().any(|copy| copy.to == at);
        let written = if file.complete_in == Some(generation) && !has_copies {
            writer.write_changes(file)
        } else {
            writer.write_all(file, generation)
        };
        written.is_some()
    }
}

impl ReplicaManager {
    /// Writes one kind of checkpoint in every online directory.
    pub(crate) fn write_checkpoint(&self, kind: Checkpoint) {
        for at in 0..self.dirs.len() {
            self.checkpoints.write(self, at, kind, Stalled::Skip);
        }
    }

    /// Persists the log start offsets in these directories, with one write per directory. This must happen
    /// before a deletion of records is acknowledged, because a crash could otherwise bring them back.
    ///
    /// Returns the directories that could not be written, because they are stalled or offline.
    pub(crate) fn persist_log_starts(&self, log_dirs: &BTreeSet<usize>) -> BTreeSet<usize> {
        log_dirs.iter().copied().filter(|at| !self.persist_log_starts_in(*at)).collect()
    }

    /// Persists the log start offsets in one directory, and returns whether that succeeded. If a log there
    /// was truncated below its checkpointed offsets, this also rewrites the recovery point and cleaner
    /// checkpoints ([`NEVER_TOO_HIGH`]).
    fn persist_log_starts_in(&self, at: usize) -> bool {
        let here = self.active().into_iter().filter(|partition| partition.log_dir() == at);
        let counted = here.map(|partition| (partition.unwritten_truncations(), partition));
        let truncated: Vec<_> = counted.filter(|(count, _)| *count > 0).collect();
        let kinds = if truncated.is_empty() { &[Checkpoint::LogStart][..] } else { &NEVER_TOO_HIGH };

        let is_persisted = kinds.iter().all(|kind| self.checkpoints.write(self, at, *kind, Stalled::Skip));
        if is_persisted {
            truncated.iter().for_each(|(count, partition)| partition.truncations_written(*count));
        }
        is_persisted
    }

    /// Writes all checkpoints, after a replica has moved to another directory.
    pub(crate) fn write_checkpoints(&self) {
        self.checkpoints.invalidate();
        for kind in Checkpoint::ALL {
            self.write_checkpoint(kind);
        }
    }

    /// Writes all checkpoint files at shutdown. Waits for stalled directories, so that afterwards the files
    /// are current in every directory that is not offline.
    pub(crate) fn write_last_checkpoints(&self) {
        self.checkpoints.invalidate();
        for kind in Checkpoint::ALL {
            for at in 0..self.dirs.len() {
                self.checkpoints.write(self, at, kind, Stalled::WaitFor);
            }
        }
    }
}

/// One write of a checkpoint. Its methods return `None` if the directory has failed or does not respond.
struct Writer<'a> {
    replicas: &'a ReplicaManager,
    at: usize,
    kind: Checkpoint,
    stalled: Stalled,
}

impl Writer<'_> {
    /// Rewrites the file if the offset of an active replica has changed.
    fn write_changes(&self, file: &mut File) -> Option<()> {
        for partition in self.replicas.active().iter().filter(|p| p.log_dir() == self.at) {
            file.record_offset(self.kind, partition, self.offset(partition)?);
        }

        if file.changes.is_empty() {
            return Some(());
        }

        let offsets = file.offsets.get_or_insert_default();
        let unchanged = offsets.iter().filter(|(name, _)| !file.changes.contains_key(*name));
        let changed = file.changes.iter().filter_map(|(name, offset)| Some((name, offset.as_ref()?)));
        self.replace(unchanged.chain(changed))?;

        // Merge the changes into the cached offsets only now that the write has succeeded.
        for (name, offset) in std::mem::take(&mut file.changes) {
            if self.kind == Checkpoint::LogStart
                && let Some(partition) = self.replicas.hosted_as(&name).filter(|p| p.log_dir() == self.at)
            {
                partition.log_start_written(offset);
            }
            match offset {
                Some(offset) => offsets.insert(name, offset),
                None => offsets.remove(&name),
            };
        }
        Some(())
    }

    /// Collects the offsets of all logs in the directory, and rewrites the file if they differ from it.
    fn write_all(&self, file: &mut File, generation: u64) -> Option<()> {
        let Self { replicas, at, kind, .. } = *self;

        // Collect the unopened logs before the open replicas. In this order, a log that is opened in between
        // appears in at least one of the two lists.
        let mut offsets: Offsets = replicas.unopened_offsets(kind, WRITE_LOCK_TIMEOUT)?;

        let here: Vec<_> = replicas.all().into_iter().filter(|p| p.log_dir() == at).collect();
        for partition in &here {
            match self.offset(partition)? {
                Some(offset) => offsets.insert(partition.name.clone(), offset),
                None => offsets.remove(&partition.name),
            };
        }

        // Add the future logs of moving replicas, and the logs that no replica has claimed. Changes to their
        // offsets are not tracked, so as long as there are any, every write must collect all offsets again.
        let copies = replicas.moves().into_iter().filter(|copy| copy.to == at);
        let copies = copies.filter_map(|copy| Some((copy.partition.name.clone(), copy.checkpoint(kind)?)));
        let others: Vec<_> = copies.chain(replicas.unclaimed_offsets(at, kind)).collect();
        let complete_in = others.is_empty().then_some(generation);
        for (name, offset) in others {
            offsets.entry(name).or_insert(offset);
        }

        // Always write the file the first time, because it may list replicas that have been deleted.
        if !file.is_written || file.offsets.as_ref() != Some(&offsets) {
            self.replace(offsets.iter())?;
        }
        if kind == Checkpoint::LogStart {
            here.iter().for_each(|p| p.log_start_written(offsets.get(&p.name).copied()));
        }

        *file = File { offsets: Some(offsets), changes: HashMap::new(), complete_in, is_written: true };
        Some(())
    }

    fn replace<'a>(&self, entries: impl Iterator<Item = (&'a TopicPartition, &'a i64)>) -> Option<()> {
        let _work = self.replicas.stall_detector().work(self.at);
        let dir = &self.replicas.dirs()[self.at].dir;
        let written = dir.write_checkpoint(self.kind, entries.map(|(name, offset)| (name, *offset)));
        written.map_err(|error| self.replicas.io_failed(self.at, &error)).ok()
    }

    /// The replica's offset to write to this checkpoint file. Returns `Some(None)` if the replica needs no
    /// entry, and `None` if the replica's directory does not respond.
    fn offset(&self, partition: &Partition) -> Option<Option<i64>> {
        if self.kind == Checkpoint::HighWatermark {
            return Some(Some(partition.high_watermark()));
        }
        let state = match self.stalled {
            Stalled::Skip => partition.lock_unless_stalled()?,
            Stalled::WaitFor => partition.lock_unless_offline().ok()?,
        };
        Some(offset_in(partition, &state, self.kind))
    }
}

fn offset_in(partition: &Partition, state: &PartitionState, kind: Checkpoint) -> Option<i64> {
    match kind {
        Checkpoint::HighWatermark => Some(partition.high_watermark()),
        Checkpoint::RecoveryPoint => Some(state.recovery_point()),
        kind => offset_of(&state.log, kind),
    }
}

/// The log's entry in the log start offset checkpoint or the cleaner checkpoint, if it needs one. Returns
/// `None` for the other kinds, whose offsets depend on the replica's state and not only on its log.
pub(super) fn offset_of(log: &Log, kind: Checkpoint) -> Option<i64> {
    let start = log.log_start_offset();
    match kind {
        Checkpoint::HighWatermark | Checkpoint::RecoveryPoint => None,
        // As in Kafka, the log start offset needs an entry only if it is above the base offset of the first
        // segment. Otherwise the segment's file name already records it.
        Checkpoint::LogStart => (start > log.first_segment_base_offset()).then_some(start),
        // Write the cleaner's offset even if compaction has been turned off. Recovery needs it to know that
        // gaps below this offset come from compaction.
        Checkpoint::Cleaner => Some(log.clean_offset()).filter(|offset| *offset > 0),
    }
}
