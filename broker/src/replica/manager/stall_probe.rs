//! Keeps the applier, the thread that applies metadata changes, from blocking on a hung log directory.
//!
//! A disk can hang while it is idle, and the applier may be the first thread to block on it. All later
//! metadata changes would then wait, including the failover of replicas on other disks. So if there are
//! several directories, a separate thread first probes each directory that a change affects, with a small
//! write.
//!
//! As long as a probe has not returned, the applier skips that directory: its replicas keep their roles, and
//! new logs are created elsewhere. To catch up on the skipped changes, the applier periodically applies the
//! whole metadata again, until the directory responds or goes offline ([`ReplicaManager::needs_retry`]).
//!
//! A disk can also hang after the probe. So the applier registers each of its file operations as a
//! [`FileOperation`], for example when it changes a replica's role, creates logs, or renames a partition
//! directory. If such an operation makes no progress, a new thread replaces the applier.
//!
//! The new thread skips the directory until the hung operation returns, so that changes are not applied out
//! of order. Until then, the names of the partition directories that the hung operation may create or rename
//! are reserved: no log with such a name is created in any directory.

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

use crate::replica::manager::{ApplyAttempt, ReplicaManager};

/// How long a metadata change waits for a directory to respond. Only the first change after a disk has hung
/// is delayed, because later ones skip the directory.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// Receives the result of a probe.
type ProbeResult = Receiver<Result<(), StorageError>>;

/// A file operation that the applier, the thread that applies metadata, is running in a log directory. It is
/// tracked so that a hang can be detected.
struct FileOperation {
    log_dir: usize,
    attempt: u64,
    /// When the operation began, or last made progress.
    since: Instant,
    /// The partitions whose logs the operation creates or deletes.
    names: Vec<TopicPartition>,
    /// A channel that is disconnected when the operation returns.
    end: ProbeResult,
}

/// A guard that the applier holds during a file operation, so that a hang can be detected. Dropping it
/// unregisters the operation's [`FileOperation`].
pub(super) struct FileOperationGuard<'a> {
    manager: &'a ReplicaManager,
    attempt: u64,
    _end: Sender<Result<(), StorageError>>,
}

impl FileOperationGuard<'_> {
    /// Records progress, which restarts the operation's timeout.
    pub(super) fn record_progress(&self) {
        if let Some(operation) = self
            .manager
            .stall_probe
            .lock()
            .operation
            .as_mut()
            .filter(|operation| operation.attempt == self.attempt)
        {
            operation.since = Instant::now();
        }
    }
}

impl Drop for FileOperationGuard<'_> {
    fn drop(&mut self) {
        self.manager.stall_probe.lock().operation.take_if(|operation| operation.attempt == self.attempt);
    }
}

/// The directories that do not respond, and the work that waits for them.
#[derive(Default)]
pub(super) struct StallProbe {
    /// The directories that metadata changes skip, each with a channel that signals when its hung probe or
    /// file operation returns.
    dirs: Vec<(usize, ProbeResult)>,
    operation: Option<FileOperation>,
    /// The replicas, by topic id and partition number, whose latest metadata has not been applied because
    /// their log directory did not respond.
    replicas: HashSet<(Uuid, i32)>,
    /// The partitions whose directories a hung file operation may still create or rename. The value is the
    /// index of the log directory in which that operation hangs.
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
    /// Whether metadata changes must skip this directory, because a probe or a file operation in it has not
    /// returned.
    pub(super) fn is_skipped(&self, log_dir: usize) -> bool {
        self.stall_probe.lock().has_dir(log_dir)
    }

    /// Whether work on this directory must be postponed, because the directory does not respond but may still
    /// recover. Returns false for an offline directory.
    pub(super) fn must_wait_for(&self, log_dir: usize) -> bool {
        self.is_skipped(log_dir) && !self.dirs[log_dir].is_offline()
    }

    /// Whether a hung thread may still create or rename a partition directory with this name.
    pub(super) fn is_reserved(&self, name: &TopicPartition) -> bool {
        self.stall_probe.lock().reserved.contains_key(name)
    }

    /// Tests with a small write whether the log directories that these changes affect still respond.
    /// Directories that do not respond in time are skipped when the changes are applied.
    pub(super) fn probe_dirs(&self, changes: &LocalChanges) {
        if self.dirs.len() < 2 {
            return;
        }

        // Collect the directories of the changed replicas. `None` stands for a replica that has no log yet.
        let dir_of = |local: &LocalPartition| self.hosted(local).map(|partition| partition.log_dir());
        let used: BTreeSet<_> = changes.leads.iter().chain(&changes.follows).map(dir_of).collect();
        // Creating or deleting a log needs an fsync of the log directory. If the changes include either, the
        // probe also does an fsync.
        let syncs = used.contains(&None) || !changes.deletes.is_empty();

        // Keep skipping the directories whose earlier probes have still not returned.
        let mut pending = std::mem::take(&mut self.stall_probe.lock().dirs);
        pending.retain(|(at, probe)| !self.has_ended(*at, probe, Duration::ZERO));

        // Probe the other affected directories in parallel, with one deadline for all of them.
        let is_new = |at: &usize| pending.iter().all(|(skipped, _)| skipped != at);
        let affected = (0..self.dirs.len()).filter(|at| syncs || used.contains(&Some(*at))).filter(is_new);
        let mut begun: Vec<_> = affected.filter_map(|at| Some((at, self.start_probe(at, syncs)?))).collect();
        let deadline = Instant::now() + PROBE_TIMEOUT;
        begun.retain(|(at, probe)| {
            !self.has_ended(*at, probe, deadline.saturating_duration_since(Instant::now()))
        });
        begun.iter().for_each(|(at, _)| self.log_skipped_dir(*at));
        pending.append(&mut begun);

        // A hung operation reserves the names of the partition directories that it may create or rename.
        // Release these names if its log directory has recovered or gone offline.
        let mut stall_probe = self.stall_probe.lock();
        let waits =
            |at: usize| pending.iter().any(|(skipped, _)| *skipped == at) && !self.dirs[at].is_offline();
        stall_probe.reserved.retain(|_, at| waits(*at));
        stall_probe.dirs = pending;
    }

    /// Registers a file operation that the applier is about to run in a directory, so that a hang can be
    /// detected. `names` are the partitions whose directories it may create or rename. Returns `None` on a
    /// node with a single log directory, where hangs are not tracked.
    pub(super) fn begin_file_operation<'a>(
        &self,
        log_dir: usize,
        names: impl IntoIterator<Item = &'a TopicPartition>,
        attempt: &ApplyAttempt<'_>,
    ) -> Option<FileOperationGuard<'_>> {
        if self.dirs.len() < 2 {
            return None;
        }

        let (sender, end) = mpsc::channel();
        let names = names.into_iter().cloned().collect();
        self.stall_probe.lock().operation =
            Some(FileOperation { log_dir, attempt: attempt.number, since: Instant::now(), names, end });
        Some(FileOperationGuard { manager: self, attempt: attempt.number, _end: sender })
    }

    /// Completes when the applier is hung, and must be replaced by a new thread.
    ///
    /// Awaiting this can revoke the current thread's [`ApplyAttempt`]. So only the task that starts the
    /// replacement may await it.
    pub(crate) fn applier_hangs(&self) -> impl Future<Output = ()> + '_ {
        let offline_dir_hangs = self.hangs();
        async move {
            tokio::select! {
                () = offline_dir_hangs => {}
                () = self.is_operation_hung() => {}
            }
        }
    }

    /// Completes when a file operation of the applier has made no progress for [`PROBE_TIMEOUT`]. Before
    /// completing, it revokes the applier's permission to apply metadata (its [`ApplyAttempt`]), and makes
    /// later metadata changes skip the hung directory.
    async fn is_operation_hung(&self) {
        loop {
            tokio::time::sleep(PROBE_TIMEOUT / 4).await;

            let mut stall_probe = self.stall_probe.lock();
            let current = self.latest_attempt.load(Ordering::Acquire);
            let hangs = |operation: &mut FileOperation| {
                operation.attempt == current && operation.since.elapsed() >= PROBE_TIMEOUT
            };
            if let Some(FileOperation { log_dir, names, end, .. }) = stall_probe.operation.take_if(hangs) {
                // Revoke the hung thread's permission to apply metadata while `stall_probe` is locked. That
                // thread takes the same lock when its operation returns, so it is sure to see that it has
                // been replaced.
                self.begin_attempt();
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

    /// Starts a thread that probes the directory. Returns `None` if no thread can be started, and the
    /// directory is then used without a probe.
    fn start_probe(&self, log_dir: usize, syncs: bool) -> Option<ProbeResult> {
        let stall_detector = self.shared.stall_detector.clone();
        let path = self.dirs[log_dir].dir.path().to_owned();
        let (done, result) = mpsc::channel();

        let work = move || {
            // Register the probe with the stall detector, which takes the directory offline if the probe
            // hangs for long.
            let _work = stall_detector.work(log_dir);
            let touched = touch(&path, syncs);

            // Hold the probe's result back while the directory is stalled. On receiving it, the thread that
            // applies metadata would use the directory, and could block on a partition lock that a hung
            // thread holds.
            while stall_detector.hangs(log_dir, PROBE_TIMEOUT) {}
            let _ = done.send(touched);
        };

        std::thread::Builder::new().spawn(work).ok().map(|_| result)
    }

    /// Waits up to `within` for a probe or a file operation, and returns whether it has ended. Reports an IO
    /// error of the probe.
    fn has_ended(&self, log_dir: usize, probe: &ProbeResult, within: Duration) -> bool {
        let result = probe.recv_timeout(within);
        if let Ok(Err(error)) = &result {
            self.io_failed(log_dir, error);
        }
        !matches!(result, Err(RecvTimeoutError::Timeout))
    }
}

/// Probes a directory with the smallest possible write, an update of its timestamps, and with an fsync if
/// `syncs` is set.
///
/// Only a failed fsync is returned as an error, because the kernel reports that failure just once. Any other
/// error will occur again when the metadata change is applied.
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
