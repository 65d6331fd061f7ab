//! Handles disk errors and hung log directories. A failed directory goes offline with all its replicas, and
//! the other directories keep working. An operation that fails because its replica was deleted does not take
//! the directory offline.

use std::error::Error;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::ErrorCode;
use storage::{AppendError, ReadError, StorageError, is_shortage};
use tokio::sync::watch;
use uuid::Uuid;

use super::ReplicaManager;
use crate::metadata_cache::MetadataCache;
use crate::replica::partition::{Partition, SyncFailures};
use crate::replica::stall_detector::HUNG_AFTER;

/// How long a thread may hang in an offline directory before another thread takes over its work.
const TAKEOVER_DELAY: Duration = Duration::from_secs(3);
/// The shortest hang that takes a directory offline, even if `replica.lag.time.max.ms` is shorter.
const MIN_HANG_TIMEOUT: Duration = Duration::from_secs(10);

impl SyncFailures for ReplicaManager {
    fn sync_failed(&self, log_dir: usize, partition: &Partition, error: &StorageError) -> ErrorCode {
        self.storage_failed_in(log_dir, partition, error)
    }
}

impl ReplicaManager {
    /// How long a directory may hang before it counts as failed.
    pub(crate) fn hang_timeout(&self) -> Duration {
        self.lag_max().max(MIN_HANG_TIMEOUT)
    }

    /// Whether a directory is reported as unresponsive: it has been stalled for seconds, or one of its syncs
    /// has reached the timeout.
    pub(crate) fn is_unresponsive(&self, log_dir: usize) -> bool {
        let stall_detector = self.stall_detector();
        stall_detector.stalled_for(log_dir) >= HUNG_AFTER
            || stall_detector.hangs_for(log_dir) >= self.hang_timeout()
    }

    /// Called when a stalled directory responds again. Wakes all requests that wait for its replicas.
    pub(crate) fn dir_recovered(&self, log_dir: usize) {
        self.shared.stall_detector.changed();

        // Any replica may have been locked during a sync.
        let is_any = log_dir == self.stall_detector().locked_syncs();
        for partition in self.all().iter().filter(|p| is_any || p.log_dir() == log_dir) {
            partition.commit();
            partition.waiters.wake_all();
        }
    }

    /// Wakes all requests that wait for a replica outside `log_dir`. Called when `log_dir` stalls, because a
    /// thread that is blocked there may have been about to wake these requests.
    pub(crate) fn wake_others(&self, log_dir: usize) {
        self.all().iter().filter(|p| p.log_dir() != log_dir).for_each(|p| p.waiters.wake_all());
    }

    /// Runs `read` on one of the threads for disk reads. `None` if the directory goes offline before `read`
    /// returns.
    pub(crate) async fn read_blocking<T: Send + 'static>(
        &self,
        log_dir: usize,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let dir = &self.dirs[log_dir];
        tokio::select! {
            found = dir.read_blocking(read) => Some(found),
            () = self.stall_detector().wait_until(|| dir.is_offline()) => None,
        }
    }

    /// Takes a hung directory offline. The exception is the last online directory, which stays online if no
    /// other broker is alive to take over its partitions.
    pub(crate) fn fail_hung_dir(&self, log_dir: usize, after: Duration) {
        let image = self.shared.metadata.image();
        let is_last = (0..self.dirs.len()).all(|at| at == log_dir || self.dirs[at].is_offline());
        if !is_last || MetadataCache::alive(&image).any(|broker| broker.id != self.node_id) {
            self.dir_failed(log_dir, &format!("it has not responded for {} s", after.as_secs()));
        }
    }

    /// Handles a failed operation on the partition's files. If the disk is the cause, the directory goes
    /// offline. Returns a retriable error code for the response.
    pub(crate) fn storage_failed(&self, partition: &Partition, error: &(dyn Error + 'static)) -> ErrorCode {
        self.storage_failed_in(partition.log_dir(), partition, error)
    }

    /// Like [`ReplicaManager::storage_failed`], but the caller names the directory. This is for long
    /// operations, during which the replica may move to another directory.
    ///
    /// If the replica was deleted, the error is not treated as a disk failure, because its files are expected
    /// to be missing.
    pub(crate) fn storage_failed_in(
        &self,
        log_dir: usize,
        partition: &Partition,
        error: &(dyn Error + 'static),
    ) -> ErrorCode {
        if partition.is_deleted() {
            return ErrorCode::NOT_LEADER_OR_FOLLOWER;
        }

        if !partition.is_offline() {
            self.io_failed(log_dir, error);
        }
        ErrorCode::KAFKA_STORAGE_ERROR
    }

    /// Handles a failed file operation in a directory, and returns whether the directory is offline.
    ///
    /// A shortage of file descriptors or memory does not take the directory offline. The operation may
    /// succeed later, and the shortage affects the other directories just as much.
    pub(crate) fn io_failed(&self, log_dir: usize, error: &(dyn Error + 'static)) -> bool {
        if !is_shortage(error) {
            self.dir_failed(log_dir, &error);
        } else if !storage::is_memory_shortage(error)
            && !self.is_shortage_logged.swap(true, Ordering::Relaxed)
        {
            tracing::error!(
                "{error}; the disk is fine, but there are too many open files or too little memory: raise the limit for open \
                 files (`ulimit -n`, `LimitNOFILE` of systemd), or give the process more memory"
            );
        }
        self.dirs[log_dir].is_offline()
    }

    /// Takes a directory out of service, and logs one line with the reason.
    pub(crate) fn dir_failed(&self, log_dir: usize, error: &dyn std::fmt::Display) {
        let dir = &self.dirs[log_dir];
        if !dir.set_offline() {
            return;
        }

        let hint = "its partitions are offline until the node is restarted with a working disk";
        tracing::error!("Stopping serving logs in dir {}: {error}; {hint}", dir.absolute_path());

        for partition in self.all().iter().filter(|p| p.log_dir() == log_dir || p.written_dir() == log_dir) {
            partition.set_offline();
            if partition.log_dir() != log_dir {
                // This replica is in a healthy directory, but was being moved to the failed directory. The
                // thread that is hung there holds the replica's lock, so the replica is unusable. Report it
                // to the controller as lost, so that another replica is elected.
                partition.report_lost();
            }
        }

        // Notify the heartbeat, which reports the failure, and wake the requests that are waiting for this
        // directory.
        self.dir_failures.send_modify(|failures| *failures += 1);
        self.shared.stall_detector.changed();
    }

    /// Completes if a directory is still hung [`TAKEOVER_DELAY`] after it has gone offline. The threads that
    /// are blocked in it may never return, so other threads must take over their work.
    pub(crate) fn hangs(&self) -> impl Future<Output = ()> + '_ {
        let mut failures = self.dir_failures();
        async move {
            let hangs = |at: usize| {
                self.dirs[at].is_offline() && self.stall_detector().hangs_for(at) >= TAKEOVER_DELAY
            };
            loop {
                // The sender lives as long as `self`.
                let _ = failures.changed().await;
                tokio::time::sleep(TAKEOVER_DELAY).await;
                if (0..self.dirs.len()).any(hangs) {
                    return;
                }
            }
        }
    }

    /// Subscribes to the number of failed directories.
    pub(crate) fn dir_failures(&self) -> watch::Receiver<usize> {
        self.dir_failures.subscribe()
    }

    /// Whether one of `log.dirs` has failed, or could not be opened at startup.
    pub(super) fn has_offline_dir(&self) -> bool {
        !self.unreadable_dirs.is_empty() || self.dirs.iter().any(|dir| dir.is_offline())
    }

    /// The ids of the directories that have failed.
    pub(crate) fn offline_dirs(&self) -> Vec<Uuid> {
        self.dirs.iter().filter(|dir| dir.is_offline()).map(|dir| dir.id).collect()
    }

    /// Kafka's error code for a failed append. An IO error is handled as in
    /// [`ReplicaManager::storage_failed`].
    pub(crate) fn append_failed(&self, partition: &Partition, error: &AppendError) -> ErrorCode {
        match error {
            AppendError::Io(_) | AppendError::Poisoned(_) => self.storage_failed(partition, error),
            _ => error.code(),
        }
    }

    /// Kafka's error code for a failed read. An IO error is handled as in [`ReplicaManager::storage_failed`].
    pub(crate) fn read_failed(&self, partition: &Partition, error: &ReadError) -> ErrorCode {
        match error {
            ReadError::OutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
            ReadError::Damaged(_) | ReadError::Corrupt { .. } => ErrorCode::CORRUPT_MESSAGE,
            ReadError::Io(error) => {
                // If a segment is missing but its partition directory exists, the disk works and the file has
                // been deleted by hand. So the log directory stays online.
                let has_dir = || error.path.parent().is_some_and(Path::is_dir);
                let Some(base_offset) = error.missing_segment().filter(|_| has_dir()) else {
                    return self.storage_failed(partition, error);
                };

                if partition.is_new_damage(base_offset) {
                    tracing::error!(
                        "{}: {error}; put the file back, delete its records with kafka-delete-records, or restart the broker",
                        partition.name
                    );
                }
                ErrorCode::KAFKA_STORAGE_ERROR
            }
        }
    }
}
