//! The checkpoint files of the log directories, written from the current state of the replicas.
//!
//! Each file is written once after the start, because it may have replicas that no longer exist.
//! After that it is written only if something has changed. So an idle node writes nothing.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use storage::dirs::{Checkpoint, DirError, LogDir};
use storage::{Log, TopicPartition};

use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;

/// How long a thread waits for another thread that writes to the same directory.
const PATIENCE: Duration = Duration::from_secs(1);

/// After a crash, the records below these offsets count as deleted, as checked and as compacted. So a log gets no new records there.
pub(super) const NEVER_TOO_HIGH: [Checkpoint; 3] =
    [Checkpoint::LogStart, Checkpoint::RecoveryPoint, Checkpoint::Cleaner];

type Offsets = HashMap<TopicPartition, i64>;

/// What to do if a directory does not respond now. Even a healthy disk may not respond for about 40 ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stalled {
    /// Do not write its files now. They will be written again soon.
    PassOver,
    /// Wait until the directory responds or has failed. This is the last write of its files.
    WaitFor,
}

/// The last written content of each checkpoint, by directory and kind.
pub(crate) struct Checkpoints {
    pub(super) written: Vec<Mutex<HashMap<&'static str, Offsets>>>,
}

impl Checkpoints {
    /// Creates the state for a number of directories.
    pub(crate) fn new(dirs: usize) -> Self {
        Self { written: std::iter::repeat_with(Mutex::default).take(dirs).collect() }
    }

    /// Removes the offsets that an earlier log of this name has left in the directory `at`.
    pub(super) fn forget(&self, at: usize, dir: &LogDir, name: &TopicPartition) -> Result<(), DirError> {
        let mut written = self.written[at].lock();
        for kind in Checkpoint::ALL {
            // A start takes a file that it cannot read for empty, too.
            if !written.contains_key(kind.file_name())
                && let Some(offsets) = dir.read_checkpoint(kind).ok().filter(|offsets| !offsets.is_empty())
            {
                written.insert(kind.file_name(), offsets);
            }
            if let Some(offsets) =
                written.get_mut(kind.file_name()).filter(|offsets| offsets.contains_key(name))
            {
                let others = offsets.iter().filter(|(other, _)| *other != name);
                dir.write_checkpoint(kind, others.map(|(name, offset)| (name, *offset)))?;
                offsets.remove(name);
            }
        }
        Ok(())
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
        let dir = &replicas.dirs()[at];
        let is_passed_over = stalled == Stalled::PassOver && replicas.pulses().is_stalled(at);
        if dir.is_offline() || is_passed_over {
            return false;
        }
        // The thread that writes there now may hang.
        let Some(mut written) = self.written[at].try_lock_for(PATIENCE) else {
            if stalled == Stalled::WaitFor {
                replicas.dir_failed(at, &"it does not respond");
            }
            return false;
        };
        let here: Vec<_> = replicas.all().into_iter().filter(|p| p.log_dir() == at).collect();
        let offsets = here.iter().map(|p| Some((p.name.clone(), offset(p, kind, stalled)?)));
        let Some(offsets) = offsets.collect::<Option<Vec<_>>>() else { return false };
        let mut offsets: Offsets = offsets.into_iter().filter_map(|(p, offset)| Some((p, offset?))).collect();
        for copy in replicas.moves().into_iter().filter(|copy| copy.to == at) {
            if let Some(offset) = copy.checkpoint(kind) {
                offsets.entry(copy.partition.name.clone()).or_insert(offset);
            }
        }
        for (name, offset) in replicas.unclaimed_offsets(at, kind) {
            offsets.entry(name).or_insert(offset);
        }
        if written.get(kind.file_name()) != Some(&offsets) {
            let _work = replicas.pulses().work(at);
            let entries = offsets.iter().map(|(name, offset)| (name, *offset));
            if let Err(error) = dir.dir.write_checkpoint(kind, entries) {
                replicas.io_failed(at, &error);
                return false;
            }
        }
        if kind == Checkpoint::LogStart {
            here.iter().for_each(|p| p.log_start_written(offsets.get(&p.name).copied()));
        }
        written.insert(kind.file_name(), offsets);
        true
    }
}

/// The offset of a partition for the checkpoint. The inner `None` leaves the
/// partition out. The outer `None` means that its directory does not respond.
fn offset(partition: &Partition, kind: Checkpoint, stalled: Stalled) -> Option<Option<i64>> {
    if kind == Checkpoint::HighWatermark {
        return Some(Some(partition.high_watermark()));
    }
    let state = match stalled {
        Stalled::PassOver => partition.try_enter()?,
        Stalled::WaitFor => partition.enter().ok()?,
    };
    Some(match kind {
        Checkpoint::RecoveryPoint => Some(state.recovery_point()),
        kind => offset_of(&state.log, kind),
    })
}

/// The offset of a log for a checkpoint that depends on the log alone.
pub(super) fn offset_of(log: &Log, kind: Checkpoint) -> Option<i64> {
    let start = log.log_start_offset();
    match kind {
        Checkpoint::HighWatermark | Checkpoint::RecoveryPoint => None,
        // As in Kafka, this is written only if the name of the first segment does not show the log start.
        Checkpoint::LogStart => (start > log.first_segment_base_offset()).then_some(start),
        // This stays when the topic is not compacted any more: it explains the gaps below it.
        Checkpoint::Cleaner => Some(log.clean_offset()).filter(|offset| *offset > 0),
    }
}
