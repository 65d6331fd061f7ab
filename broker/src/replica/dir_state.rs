//! One log directory of a running node: its lock, its id, its checkpoints, and whether it is online.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use storage::dirs::{Checkpoint, DirError, LogDir, VolumeSpace, ignores_case};
use storage::{OpenArgs, StorageError, TopicPartition};
use tokio::sync::Semaphore;
use uuid::Uuid;

use crate::blocking::blocking;
use crate::config::ReservedSpace;
use crate::replica::reserve::Reserve;

/// The maximum number of threads that run [`DirState::read_blocking`] at once, for each log directory.
const READ_THREADS: usize = 4;

/// One log directory of a running node. The node holds the directory's lock file.
pub(crate) struct DirState {
    pub(crate) dir: LogDir,
    /// `directory.id` of its meta.properties.
    pub(crate) id: Uuid,
    pub(crate) reserve: Reserve,
    offline: AtomicBool,
    /// Whether the directory is listed in `cordoned.log.dirs`.
    cordoned: AtomicBool,
    /// The number of replicas in the directory.
    replicas: AtomicUsize,
    /// Limits the threads that read data from the disk.
    readers: Arc<Semaphore>,
    /// A lock that exists only on a case-insensitive file system. It is held from the check in
    /// [`DirState::name_clash`] until the replica's partition directory has been created or renamed, so that
    /// no other thread can take the name in between.
    pub(crate) naming: Option<Mutex<()>>,
}

/// A replica's directory cannot be created, because its name differs only in case from that of another topic.
#[derive(Debug, thiserror::Error)]
#[error(
    "its directory would be {0}, which belongs to another topic: this file system is case-insensitive. \
     Delete one of the two topics, or put `log.dirs` on a case-sensitive volume"
)]
pub(crate) struct NameClash(PathBuf);

/// The state of a directory's logs at the last stop of the node.
pub(crate) struct LastState {
    /// The broker epoch at the clean shutdown. `None` after a crash.
    pub(crate) clean_shutdown: Option<i64>,
    log_starts: HashMap<TopicPartition, i64>,
    recovery_points: HashMap<TopicPartition, i64>,
    high_watermarks: HashMap<TopicPartition, i64>,
    clean_offsets: HashMap<TopicPartition, i64>,
}

impl DirState {
    pub(crate) fn new(dir: LogDir, id: Uuid) -> Self {
        Self {
            naming: ignores_case(dir.path()).then(Mutex::default),
            dir,
            id,
            reserve: Reserve::new(ReservedSpace::Off),
            offline: AtomicBool::new(false),
            cordoned: AtomicBool::new(false),
            replicas: AtomicUsize::new(0),
            readers: Arc::new(Semaphore::new(READ_THREADS)),
        }
    }

    /// Enables `log.dir.reserved.space`. Also measures the free space right away, so that the setting is
    /// enforced from the first append on. This blocks.
    pub(crate) fn with_reserve(mut self, setting: ReservedSpace) -> Self {
        self.reserve = Reserve::new(setting);
        self.update_reserve();
        self
    }

    /// Measures the free space of the volume, if `log.dir.reserved.space` is enabled. This blocks.
    pub(crate) fn update_reserve(&self) -> Option<VolumeSpace> {
        if !self.reserve.is_enabled() {
            return None;
        }

        let space = VolumeSpace::of(self.dir.path());
        self.reserve.update(space);
        space
    }

    /// Whether a replica that is being copied to this directory may write `bytes` more bytes. This blocks.
    pub(crate) fn admits_copy(&self, bytes: usize) -> bool {
        VolumeSpace::of(self.dir.path()).is_none_or(|space| self.reserve.admits_copy(space, bytes))
    }

    /// Whether the directory is cordoned, which means that new replicas should be placed elsewhere
    /// (KIP-1066).
    pub(crate) fn is_cordoned(&self) -> bool {
        self.cordoned.load(Ordering::Relaxed)
    }

    /// Applies `cordoned.log.dirs`. Returns whether this directory's state has changed.
    pub(crate) fn cordon(&self, cordoned: &[String]) -> bool {
        let is_named = cordoned.iter().any(|name| name == "*" || Path::new(name) == self.dir.path());
        self.cordoned.swap(is_named, Ordering::Relaxed) != is_named
    }

    /// Runs `read` on a blocking thread. Only a few reads run at a time, so that clients with large reads
    /// cannot take all threads and CPUs. If the disk hangs, this never returns.
    pub(crate) async fn read_blocking<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let permit = self.readers.clone().acquire_owned().await;
        blocking(move || {
            let _permit = permit;
            read()
        })
        .await
    }

    /// Checks whether another topic's directory has the same name except for case. The caller holds
    /// [`DirState::naming`].
    pub(crate) fn name_clash(&self, name: &TopicPartition) -> Result<Option<NameClash>, StorageError> {
        if self.naming.is_none() {
            return Ok(None);
        }
        Ok(self.dir.namesake(name)?.map(|other| NameClash(self.dir.path().join(other))))
    }

    /// Whether an IO error has taken the directory out of service.
    pub(crate) fn is_offline(&self) -> bool {
        self.offline.load(Ordering::Acquire)
    }

    /// Takes the directory out of service. Returns true only for the first call.
    pub(crate) fn set_offline(&self) -> bool {
        !self.offline.swap(true, Ordering::AcqRel)
    }

    /// The number of replicas in the directory.
    pub(crate) fn replicas(&self) -> usize {
        self.replicas.load(Ordering::Relaxed)
    }

    pub(crate) fn add_replica(&self) {
        self.replicas.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn remove_replica(&self) {
        let less = |n: usize| Some(n.saturating_sub(1));
        let _ = self.replicas.try_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }

    /// The absolute path, as in the response to DescribeLogDirs.
    pub(crate) fn absolute_path(&self) -> String {
        let path = std::path::absolute(self.dir.path()).unwrap_or_else(|_| PathBuf::from(self.dir.path()));
        path.to_string_lossy().into_owned()
    }

    /// The total and the usable bytes of the volume. `None` if the system does not report them.
    pub(crate) fn volume_bytes(&self) -> Option<(i64, i64)> {
        let space = VolumeSpace::of(self.dir.path())?;
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        Some((signed(space.total), signed(space.usable)))
    }

    /// Reads the checkpoint files and the clean shutdown marker. The marker is not removed here, but only
    /// just before a log is modified.
    ///
    /// If a checkpoint file is unreadable, it is treated as empty and the shutdown is treated as unclean.
    /// Recovery then rebuilds the offsets from the logs.
    pub(crate) fn last_state(&self) -> Result<LastState, DirError> {
        let mut clean_shutdown = self.dir.clean_shutdown()?.map(|mark| mark.broker_epoch);

        let mut read = |kind| {
            self.dir.read_checkpoint(kind).unwrap_or_else(|e| {
                tracing::warn!("{e}; it is rebuilt from the logs");
                clean_shutdown = None;
                HashMap::new()
            })
        };
        let log_starts = read(Checkpoint::LogStart);
        let recovery_points = read(Checkpoint::RecoveryPoint);
        let high_watermarks = read(Checkpoint::HighWatermark);

        // Losing this checkpoint only makes compaction start over, so the shutdown still counts as clean.
        let clean_offsets = self.dir.read_checkpoint(Checkpoint::Cleaner).unwrap_or_else(|e| {
            tracing::warn!("{e}; a new one is created");
            HashMap::new()
        });

        Ok(LastState { clean_shutdown, log_starts, recovery_points, high_watermarks, clean_offsets })
    }
}

impl LastState {
    /// The partitions whose logs have ever had records, as shown by a checkpointed recovery point above 0.
    pub(crate) fn with_records(&self) -> impl Iterator<Item = &TopicPartition> {
        let all = self.recovery_points.iter().filter(|(_, offset)| **offset > 0);
        all.map(|(name, _)| name)
    }

    /// The arguments for opening a future log, which is the copy of a replica that is moving to this
    /// directory. The checkpoint has a recovery point for the copy only if the copy was closed cleanly. The
    /// copy gets its other offsets from the replica when the move resumes.
    pub(crate) fn copy_args(&self, partition: &TopicPartition, now_ms: i64) -> OpenArgs {
        let recovery_point = self.recovery_points.get(partition).copied();
        OpenArgs {
            clean_shutdown: self.clean_shutdown.is_some() && recovery_point.is_some(),
            recovery_point: recovery_point.unwrap_or(0),
            ..OpenArgs::new_log(now_ms)
        }
    }

    /// The arguments to open a log in this directory.
    pub(crate) fn open_args(&self, partition: &TopicPartition, now_ms: i64) -> OpenArgs {
        let of = |map: &HashMap<TopicPartition, i64>| map.get(partition).copied().unwrap_or(0);
        OpenArgs {
            log_start_offset: of(&self.log_starts),
            recovery_point: of(&self.recovery_points),
            high_watermark: of(&self.high_watermarks),
            clean_shutdown: self.clean_shutdown.is_some(),
            durable_end: None,
            clean_offset: of(&self.clean_offsets),
            now_ms,
        }
    }
}
