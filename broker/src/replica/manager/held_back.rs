//! Keeps the thread that applies the metadata out of a log directory that hangs.
//!
//! A disk can hang while nobody uses it. The applier would be the first to enter it, and all later changes would wait, also
//! the fail-over of replicas on other disks. So if there are several directories, another thread first touches each one that a
//! change concerns. While that thread does not come back, the replicas there keep their old roles, and new logs go elsewhere.
//! The whole metadata is applied again until the directory responds or is given up ([`ReplicaManager::lacks_logs`]).

use std::collections::{BTreeSet, HashSet};
use std::fs::File;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use metadata::local::{LocalChanges, LocalPartition};
use rustix::fs::{Timespec, Timestamps, UTIME_NOW, futimens};
use storage::{StorageError, TopicPartition};
use uuid::Uuid;

use crate::replica::manager::ReplicaManager;

/// How long a change of the metadata waits for a directory. Only the first change after the disk began to hang waits.
const PATIENCE: Duration = Duration::from_millis(500);

/// The result of a touch.
type Touch = Receiver<Result<(), StorageError>>;

/// The directories that do not respond, and the work that waits for them.
#[derive(Default)]
pub(super) struct HeldBack {
    /// The directories, each with the touch that has not ended.
    dirs: Vec<(usize, Touch)>,
    /// Replicas whose newest state is not applied.
    replicas: HashSet<(Uuid, i32)>,
    /// Folders of deleted replicas, with their directory and their `file.delete.delay.ms`.
    folders: Vec<(TopicPartition, usize, i64)>,
}

impl HeldBack {
    pub(super) fn has_dir(&self, log_dir: usize) -> bool {
        self.dirs.iter().any(|(at, _)| *at == log_dir)
    }

    pub(super) fn has_work(&self) -> bool {
        !self.replicas.is_empty() || !self.folders.is_empty()
    }

    pub(super) fn add_replica(&mut self, topic: Uuid, partition: i32) {
        self.replicas.insert((topic, partition));
    }

    pub(super) fn remove_replica(&mut self, topic: Uuid, partition: i32) {
        self.replicas.remove(&(topic, partition));
    }

    pub(super) fn add_folder(&mut self, name: &TopicPartition, log_dir: usize, delay_ms: i64) {
        self.folders.push((name.clone(), log_dir, delay_ms));
    }
}

impl ReplicaManager {
    /// Finds out which directories the applier must stay out of for these changes. Deletes the folders that have waited for
    /// the others.
    pub(super) fn touch_dirs(&self, changes: &LocalChanges) {
        if self.dirs.len() < 2 {
            return;
        }
        let dir_of = |mine: &LocalPartition| self.hosted(mine).map(|partition| partition.log_dir());
        let used: BTreeSet<_> = changes.leads.iter().chain(&changes.follows).map(dir_of).collect();
        // A change that creates or deletes logs also syncs their directories.
        let syncs = used.contains(&None) || !changes.deletes.is_empty();
        let mut touches = std::mem::take(&mut self.held_back.lock().dirs);
        touches.retain(|(at, touch)| !self.has_ended(*at, touch, Duration::ZERO));
        let is_new = |at: &usize| touches.iter().all(|(held, _)| held != at);
        let wanted = (0..self.dirs.len()).filter(|at| syncs || used.contains(&Some(*at))).filter(is_new);
        let mut begun: Vec<_> = wanted.filter_map(|at| Some((at, self.begin_touch(at, syncs)?))).collect();
        let deadline = Instant::now() + PATIENCE;
        begun.retain(|(at, touch)| {
            !self.has_ended(*at, touch, deadline.saturating_duration_since(Instant::now()))
        });
        for (at, _) in &begun {
            let path = self.dirs[*at].absolute_path();
            tracing::warn!("{path} does not respond: changes of its partitions wait, and the others go on");
        }
        touches.append(&mut begun);
        let mut held_back = self.held_back.lock();
        held_back.dirs = touches;
        let waits = |at: usize| held_back.has_dir(at) && !self.dirs[at].is_offline();
        let (waiting, due): (Vec<_>, Vec<_>) =
            held_back.folders.iter().cloned().partition(|(_, at, _)| waits(*at));
        held_back.folders = waiting;
        drop(held_back);
        for (name, at, delay_ms) in due {
            let _work = self.pulses().work(at);
            self.doom_folder(&name, at, self.dirs[at].dir.partition_path(&name), delay_ms);
            self.deleted_in.lock().insert(at);
        }
    }

    /// `None` if no thread can be started. The applier then enters the directory itself.
    fn begin_touch(&self, log_dir: usize, syncs: bool) -> Option<Touch> {
        let (pulses, path) = (self.home.pulses.clone(), self.dirs[log_dir].dir.path().to_owned());
        let (done, result) = mpsc::channel();
        let work = move || {
            // This gives the directory up if it hangs for long.
            let _work = pulses.work(log_dir);
            let touched = touch(&path, syncs);
            // A thread that hangs inside has the lock of a partition.
            while pulses.hangs(log_dir, PATIENCE) {}
            let _ = done.send(touched);
        };
        std::thread::Builder::new().spawn(work).ok().map(|_| result)
    }

    fn has_ended(&self, log_dir: usize, touch: &Touch, within: Duration) -> bool {
        let result = touch.recv_timeout(within);
        if let Ok(Err(error)) = &result {
            self.io_failed(log_dir, error);
        }
        !matches!(result, Err(RecvTimeoutError::Timeout))
    }
}

/// The smallest write to a directory. Only a failed sync is an error, because the kernel reports that only once. The change
/// itself finds all others.
fn touch(path: &Path, syncs: bool) -> Result<(), StorageError> {
    let Ok(dir) = File::open(path) else { return Ok(()) };
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    let _ = futimens(&dir, &Timestamps { last_access: now, last_modification: now });
    if syncs { dir.sync_all().map_err(StorageError::of("sync", path)) } else { Ok(()) }
}
