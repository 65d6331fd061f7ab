//! Keeps the applier, the thread that applies metadata changes, from blocking on a hung log directory.
//!
//! A disk can hang while it is idle. The applier would be the first to block on it, and all later changes would wait,
//! including the fail-over of replicas on other disks. So if there are several directories, a separate thread first probes
//! each one that a change affects. While a probe has not returned, the applier skips that directory: its replicas keep
//! their roles, and new logs go elsewhere. The whole metadata is applied again until the directory responds or goes offline
//! ([`ReplicaManager::needs_retry`]).
//!
//! A disk can also hang after the probe. So the applier registers each operation in a directory as a [`Visit`]: changing a
//! role, creating logs, or renaming a folder. If one makes no progress, a new thread replaces the applier. It skips the
//! directory until the old thread's operation returns, so no later change overtakes that. Until then the folder names of
//! the operation are reserved: no directory gets a log with such a name.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::File;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use metadata::local::{LocalChanges, LocalPartition};
use rustix::fs::{Timespec, Timestamps, UTIME_NOW, futimens};
use storage::{StorageError, TopicPartition};
use uuid::Uuid;

use crate::replica::manager::{ReplicaManager, Turn};

/// How long a metadata change waits for a directory. Only the first change after the disk has hung pays for
/// this.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// Receives the result of a probe.
type ProbeResult = Receiver<Result<(), StorageError>>;

/// An operation of the applier in a directory.
struct Visit {
    log_dir: usize,
    turn: u64,
    /// When it began, or last made progress.
    since: Instant,
    /// The logs that it creates or deletes.
    names: Vec<TopicPartition>,
    /// Disconnected when the visit ends.
    end: ProbeResult,
}

/// Ends a [`Visit`] when it is dropped.
pub(super) struct Visiting<'a> {
    manager: &'a ReplicaManager,
    turn: u64,
    _end: Sender<Result<(), StorageError>>,
}

impl Visiting<'_> {
    /// Records progress, which restarts the operation's timeout.
    pub(super) fn record_progress(&self) {
        if let Some(visit) =
            self.manager.stall_probe.lock().visit.as_mut().filter(|visit| visit.turn == self.turn)
        {
            visit.since = Instant::now();
        }
    }
}

impl Drop for Visiting<'_> {
    fn drop(&mut self) {
        self.manager.stall_probe.lock().visit.take_if(|visit| visit.turn == self.turn);
    }
}

/// The directories that do not respond, and the work that waits for them.
#[derive(Default)]
pub(super) struct StallProbe {
    /// The skipped directories, each with the probe or operation that has not returned.
    dirs: Vec<(usize, ProbeResult)>,
    visit: Option<Visit>,
    /// Replicas whose newest state is not applied.
    replicas: HashSet<(Uuid, i32)>,
    /// The folder names of hung operations, each with its directory.
    reserved: HashMap<TopicPartition, usize>,
}

impl StallProbe {
    pub(super) fn has_dir(&self, log_dir: usize) -> bool {
        self.dirs.iter().any(|(at, _)| *at == log_dir)
    }

    pub(super) fn has_work(&self) -> bool {
        !self.replicas.is_empty()
    }

    pub(super) fn add_replica(&mut self, topic: Uuid, partition: i32) {
        self.replicas.insert((topic, partition));
    }

    pub(super) fn remove_replica(&mut self, topic: Uuid, partition: i32) {
        self.replicas.remove(&(topic, partition));
    }
}

impl ReplicaManager {
    /// Whether the applier must skip a directory.
    pub(super) fn is_skipped(&self, log_dir: usize) -> bool {
        self.stall_probe.lock().has_dir(log_dir)
    }

    /// Whether a directory is skipped but not offline, so that it may still recover.
    pub(super) fn must_wait_for(&self, log_dir: usize) -> bool {
        self.is_skipped(log_dir) && !self.dirs[log_dir].is_offline()
    }

    /// Whether a hung thread may still create or rename a folder with this name.
    pub(super) fn is_reserved(&self, name: &TopicPartition) -> bool {
        self.stall_probe.lock().reserved.contains_key(name)
    }

    /// Probes the directories that these changes affect, and updates the list of those to skip.
    pub(super) fn probe_dirs(&self, changes: &LocalChanges) {
        if self.dirs.len() < 2 {
            return;
        }

        // `None` stands for a replica that needs a new log.
        let dir_of = |mine: &LocalPartition| self.hosted(mine).map(|partition| partition.log_dir());
        let used: BTreeSet<_> = changes.leads.iter().chain(&changes.follows).map(dir_of).collect();
        // A change that creates or deletes logs also syncs their directories.
        let syncs = used.contains(&None) || !changes.deletes.is_empty();

        // Keep skipping the directories whose earlier probes have still not returned.
        let mut pending = std::mem::take(&mut self.stall_probe.lock().dirs);
        pending.retain(|(at, probe)| !self.has_ended(*at, probe, Duration::ZERO));

        // Probe the other affected directories in parallel, with one deadline for all of them.
        let is_new = |at: &usize| pending.iter().all(|(skipped, _)| skipped != at);
        let wanted = (0..self.dirs.len()).filter(|at| syncs || used.contains(&Some(*at))).filter(is_new);
        let mut begun: Vec<_> = wanted.filter_map(|at| Some((at, self.begin_touch(at, syncs)?))).collect();
        let deadline = Instant::now() + PROBE_TIMEOUT;
        begun.retain(|(at, probe)| {
            !self.has_ended(*at, probe, deadline.saturating_duration_since(Instant::now()))
        });
        begun.iter().for_each(|(at, _)| self.log_skipped_dir(*at));
        pending.append(&mut begun);

        // Release the folder names of directories that have recovered or gone offline.
        let mut stall_probe = self.stall_probe.lock();
        let waits =
            |at: usize| pending.iter().any(|(skipped, _)| *skipped == at) && !self.dirs[at].is_offline();
        stall_probe.reserved.retain(|_, at| waits(*at));
        stall_probe.dirs = pending;
    }

    /// Registers an operation of the applier in a directory. It may create or rename the folders with these names.
    pub(super) fn begin_visit<'a>(
        &self,
        log_dir: usize,
        names: impl IntoIterator<Item = &'a TopicPartition>,
        turn: &Turn<'_>,
    ) -> Option<Visiting<'_>> {
        if self.dirs.len() < 2 {
            return None;
        }

        let (sender, end) = mpsc::channel();
        let names = names.into_iter().cloned().collect();
        self.stall_probe.lock().visit =
            Some(Visit { log_dir, turn: turn.mine, since: Instant::now(), names, end });
        Some(Visiting { manager: self, turn: turn.mine, _end: sender })
    }

    /// Completes when a new thread must replace the applier. Only the task that starts that thread may await this, because
    /// it can fence the current applier.
    pub(crate) fn applier_hangs(&self) -> impl Future<Output = ()> + '_ {
        let is_given_up = self.hangs();
        async move {
            tokio::select! {
                () = is_given_up => {}
                () = self.visit_hangs() => {}
            }
        }
    }

    /// Completes when an operation has timed out. By then the current applier is fenced, and the directory is skipped.
    async fn visit_hangs(&self) {
        loop {
            tokio::time::sleep(PROBE_TIMEOUT / 4).await;

            let mut stall_probe = self.stall_probe.lock();
            let current = self.turn.load(Ordering::Acquire);
            let hangs = |visit: &mut Visit| visit.turn == current && visit.since.elapsed() >= PROBE_TIMEOUT;
            if let Some(Visit { log_dir, names, end, .. }) = stall_probe.visit.take_if(hangs) {
                // Under the lock, so that the old thread sees that it is fenced when its operation returns.
                self.begin_turn();
                stall_probe.dirs.push((log_dir, end));
                stall_probe.reserved.extend(names.into_iter().map(|name| (name, log_dir)));
                drop(stall_probe);
                self.log_skipped_dir(log_dir);
                return;
            }
        }
    }

    fn log_skipped_dir(&self, log_dir: usize) {
        let path = self.dirs[log_dir].absolute_path();
        tracing::warn!(
            "{path} does not respond: changes to its partitions are deferred, and other directories are \
             unaffected"
        );
    }

    /// Starts a probe. Returns `None` if no thread can be started, in which case the directory is used
    /// unprobed.
    fn begin_touch(&self, log_dir: usize, syncs: bool) -> Option<ProbeResult> {
        let stall_detector = self.home.stall_detector.clone();
        let path = self.dirs[log_dir].dir.path().to_owned();
        let (done, result) = mpsc::channel();

        let work = move || {
            // Registering the probe gets the directory taken offline if it hangs for long.
            let _work = stall_detector.work(log_dir);
            let touched = touch(&path, syncs);

            // Also wait out a stall: the hung thread holds a partition lock that the applier may need.
            while stall_detector.hangs(log_dir, PROBE_TIMEOUT) {}
            let _ = done.send(touched);
        };

        std::thread::Builder::new().spawn(work).ok().map(|_| result)
    }

    fn has_ended(&self, log_dir: usize, touch: &ProbeResult, within: Duration) -> bool {
        let result = touch.recv_timeout(within);
        if let Ok(Err(error)) = &result {
            self.io_failed(log_dir, error);
        }
        !matches!(result, Err(RecvTimeoutError::Timeout))
    }
}

/// The probe: the smallest possible write to a directory. Only a failed fsync is reported, because the kernel
/// reports that just once. Any other error will occur again when the change is applied.
fn touch(path: &Path, syncs: bool) -> Result<(), StorageError> {
    let Ok(dir) = File::open(path) else { return Ok(()) };
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    let _ = futimens(&dir, &Timestamps { last_access: now, last_modification: now });
    if syncs {
        storage::durable::sync_all(&dir, path).map_err(StorageError::of("sync", path))
    } else {
        Ok(())
    }
}
