//! A log directory (an entry of `log.dirs`). It contains a lock file, `meta.properties`, the checkpoint files
//! that all its logs share, and one subdirectory for each replica.
//!
//! Invariants: the lock is taken before anything else in the directory is opened or written, and is held
//! until the [`LogDir`] is dropped. So a second process that is started on the same directory cannot damage
//! it. Small files are always replaced atomically ([`crate::durable`]).
//!
//! Each file is protected against a power loss in one of two ways. Either the file and its directory are
//! synced before anything depends on the file, or the file can be rebuilt:
//!
//! | file | synced | if it is missing, empty or zero-filled |
//! |---|---|---|
//! | the directory and its parents | when they are created | |
//! | `bootstrap.checkpoint`, then `meta.properties` | when they are written | without the latter, the directory is not formatted |
//! | a directory's id in ZooKeeper mode, a deleted replica's delay | when they are written | the broker checks for lost replicas, or uses its default delay |
//! | the state of the log check | at each write | a new pass begins |
//! | offset checkpoints | at each write | rebuilt from the logs |
//! | `.kafka_cleanshutdown` | after all logs; its removal before the first write | without it, the logs are recovered |
//! | `partition.metadata` | before the first record | written again |
//! | metadata log: segments, snapshots, `quorum-state` | before any message that depends on them | |
//! | metadata log: indexes and leader epochs | not needed | rebuilt from the batches |
//! | metadata log: synced end | when it is created or lowered | written again |

mod check_state;
mod clean_shutdown;
mod delete_delay;
mod lock;
mod meta_properties;
mod offset_checkpoint;
mod own_id;
mod partition_metadata;
mod versions;

use std::collections::HashMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use uuid::Uuid;

use self::lock::DirLock;
use crate::durable;
use crate::error::StorageError;
use crate::names::{PartitionDir, TopicPartition, marked_dir_name};
use crate::platform;

pub use check_state::CheckState;
pub use clean_shutdown::CleanShutdown;
pub use delete_delay::{read_delete_delay, write_delete_delay};
pub use meta_properties::{MetaProperties, MetaPropertiesError};
pub use partition_metadata::{read_partition_metadata, remove_partition_metadata, write_partition_metadata};
pub use versions::{UNKNOWN_REMEDY, check_versions};

/// The subdirectory of the metadata log, which is not a topic partition.
pub const CLUSTER_METADATA_DIR: &str = "__cluster_metadata-0";

/// Why a log directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirError {
    /// IO error: the directory is offline.
    #[error(transparent)]
    Io(#[from] StorageError),
    /// Another process, or this one, has locked the directory.
    #[error(
        "Failed to acquire lock on file .lock in {0}. A Kafka instance in another process or thread is using this directory."
    )]
    Locked(PathBuf),
    /// The content of a file in the directory is malformed.
    #[error("{path}: {reason}")]
    Malformed {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

/// The text files that hold one offset for each log of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checkpoint {
    /// `recovery-point-offset-checkpoint`: everything below the offset is on the disk.
    RecoveryPoint,
    /// `replication-offset-checkpoint`: high watermarks.
    HighWatermark,
    /// `log-start-offset-checkpoint`: log start offsets. A log is only listed if its start offset is above
    /// the base offset of its first segment.
    LogStart,
    /// `cleaner-offset-checkpoint`: the offset where the next compaction begins.
    Cleaner,
}

impl Checkpoint {
    /// All checkpoints, in the order in which they are written at shutdown.
    pub const ALL: [Checkpoint; 4] =
        [Checkpoint::RecoveryPoint, Checkpoint::LogStart, Checkpoint::HighWatermark, Checkpoint::Cleaner];

    /// The file's name.
    pub fn file_name(self) -> &'static str {
        match self {
            Checkpoint::RecoveryPoint => "recovery-point-offset-checkpoint",
            Checkpoint::HighWatermark => "replication-offset-checkpoint",
            Checkpoint::LogStart => "log-start-offset-checkpoint",
            Checkpoint::Cleaner => "cleaner-offset-checkpoint",
        }
    }
}

/// A log directory that this process has locked.
#[derive(Debug)]
pub struct LogDir {
    path: PathBuf,
    lock: DirLock,
}

impl LogDir {
    /// Creates the directory if it is missing, and locks it. Reads and writes nothing else.
    pub fn open(path: &Path) -> Result<LogDir, DirError> {
        durable::create_dir_all(path).map_err(StorageError::of("create", path))?;
        let lock = DirLock::take(path)?;
        Ok(LogDir {
            path: path.to_path_buf(),
            lock: lock.ok_or_else(|| DirError::Locked(path.to_path_buf()))?,
        })
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads `meta.properties`; `None` if the directory is not formatted.
    pub fn meta_properties(&self) -> Result<Option<MetaProperties>, DirError> {
        MetaProperties::read(&self.path)
    }

    /// Replaces `meta.properties`.
    pub fn write_meta_properties(&self, properties: &MetaProperties) -> Result<(), DirError> {
        Ok(durable::replace(&self.path.join(meta_properties::FILE), properties.to_text().as_bytes())?)
    }

    /// Reads the clean shutdown marker, if there is one.
    pub fn clean_shutdown(&self) -> Result<Option<CleanShutdown>, DirError> {
        clean_shutdown::read(&self.path)
    }

    /// Durably removes the clean shutdown marker. The caller does this before the first change to any log.
    pub fn remove_clean_shutdown(&self) -> Result<(), DirError> {
        clean_shutdown::remove(&self.path)
    }

    /// Writes the clean shutdown marker. The caller does this last, after flushing all logs and writing all
    /// checkpoints.
    pub fn write_clean_shutdown(&self, broker_epoch: i64) -> Result<(), DirError> {
        clean_shutdown::write(&self.path, broker_epoch)
    }

    /// Reads a checkpoint file; empty if it is missing.
    ///
    /// After [`DirError::Malformed`] the node can still start: a full scan of the logs finds all these
    /// offsets again.
    pub fn read_checkpoint(&self, kind: Checkpoint) -> Result<HashMap<TopicPartition, i64>, DirError> {
        let path = self.path.join(kind.file_name());

        // Apache Kafka leaves the cleaner checkpoint empty until the first compaction, so treat that as
        // having no entries. Any other empty checkpoint may have lost its content, and is reported as
        // malformed below.
        if kind == Checkpoint::Cleaner && fs::metadata(&path).is_ok_and(|file| file.len() == 0) {
            return Ok(HashMap::new());
        }

        offset_checkpoint::read(&path)
    }

    /// Replaces a checkpoint file.
    pub fn write_checkpoint<'a>(
        &self,
        kind: Checkpoint,
        entries: impl IntoIterator<Item = (&'a TopicPartition, i64)>,
    ) -> Result<(), DirError> {
        let text = offset_checkpoint::encode(entries);
        Ok(durable::replace(&self.path.join(kind.file_name()), text.as_bytes())?)
    }

    /// Lists the replicas' directories in no particular order, excluding the metadata log.
    ///
    /// As in Kafka, a directory with an unrecognized name is an error. Plain files and hidden directories are
    /// skipped.
    pub fn partition_dirs(&self) -> Result<Vec<(PathBuf, PartitionDir)>, DirError> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(StorageError::of("list", &self.path))? {
            let entry = entry.map_err(StorageError::of("list", &self.path))?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_ignored = name.starts_with('.')
                || ["lost+found", "remote-log-index-cache", CLUSTER_METADATA_DIR].contains(&&*name);
            if is_ignored {
                continue;
            }

            // As in Kafka, a replica's directory may be a symbolic link.
            let kind = entry.file_type().map_err(StorageError::of("stat", entry.path()))?;
            let parsed = PartitionDir::parse(&name);
            let is_linked = kind.is_symlink() && parsed.is_some() && entry.path().is_dir();
            if !kind.is_dir() && !is_linked {
                continue;
            }

            match parsed {
                Some(dir) => found.push((entry.path(), dir)),
                None => {
                    return Err(DirError::Malformed {
                        path: entry.path(),
                        reason: "the directory name is not in the form topic-partition or \
                             topic-partition.uniqueId-delete; log directories must hold nothing but Kafka's \
                             own directories"
                            .into(),
                    });
                }
            }
        }
        Ok(found)
    }

    /// The path of a replica's directory, which need not exist.
    pub fn partition_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    /// Detects a name collision on a case-insensitive file system (see [`ignores_case`]).
    ///
    /// There, the path for `partition` may lead to the directory of another topic whose name differs only in
    /// letter case. If so, returns the name of that other directory.
    pub fn namesake(&self, partition: &TopicPartition) -> Result<Option<String>, StorageError> {
        let dir_name = partition.to_string();
        if !self.path.join(&dir_name).exists() {
            return Ok(None);
        }

        // List the directory, because that is the only way to see the letter case with which a name was
        // created.
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(StorageError::of("list", &self.path))?;
        let dirs = entries.iter().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        let names = dirs.filter_map(|entry| entry.file_name().into_string().ok());
        let mut alike: Vec<_> = names.filter(|name| name.eq_ignore_ascii_case(&dir_name)).collect();
        Ok(if alike.contains(&dir_name) { None } else { alike.pop() })
    }

    /// Renames a replica's directory to `<topic>-<partition>.<id>-<mark>`, and returns the new path. `id`
    /// must be unique. `mark` is `delete` for a deleted replica, `stray` for a stray one, or `future` for one
    /// that is being moved.
    ///
    /// The new name is durable after [`LogDir::sync`]. The caller later removes a deleted directory with
    /// [`remove_dir`].
    pub fn mark_dir(
        &self,
        dir: &Path,
        partition: &TopicPartition,
        id: Uuid,
        mark: &str,
    ) -> Result<PathBuf, DirError> {
        let to = self.path.join(marked_dir_name(partition, id, mark));
        fs::rename(dir, &to).map_err(StorageError::of("rename", dir))?;
        Ok(to)
    }

    /// Copies a replica's entry from `log-start-offset-checkpoint` to a file in the replica's own directory,
    /// `dir`. This preserves the log start offset of a stray replica, which is about to be dropped from the
    /// shared checkpoint.
    pub fn save_log_start(&self, dir: &Path, partition: &TopicPartition) -> Result<(), DirError> {
        let log_starts = self.read_checkpoint(Checkpoint::LogStart).unwrap_or_default();
        let Some(&offset) = log_starts.get(partition) else { return Ok(()) };
        let text = offset_checkpoint::encode([(partition, offset)]);
        Ok(durable::replace(&dir.join(Checkpoint::LogStart.file_name()), text.as_bytes())?)
    }

    /// Returns and removes the offset that [`LogDir::save_log_start`] left in a replica's directory.
    pub fn take_log_start(dir: &Path, partition: &TopicPartition) -> Result<Option<i64>, DirError> {
        let path = dir.join(Checkpoint::LogStart.file_name());
        let Some(offset) = offset_checkpoint::read(&path).unwrap_or_default().remove(partition) else {
            return Ok(None);
        };
        fs::remove_file(&path).map_err(StorageError::of("remove", path))?;
        Ok(Some(offset))
    }

    /// Syncs the logs of all replicas at once. At shutdown, this is faster than syncing each file.
    pub fn sync_filesystem(&self) -> Result<(), DirError> {
        if durable::is_persistent(&self.path) {
            Ok(platform::sync_logs(&self.path, &self.lock.file)?)
        } else {
            Ok(())
        }
    }

    /// Whether [`LogDir::sync_filesystem`] is a single system call, regardless of the number of logs.
    pub const SYNCS_IN_ONE_CALL: bool = platform::SYNCS_IN_ONE_CALL;

    /// Like [`write_partition_metadata`] for many replicas. Syncs the whole file system instead of each file.
    pub fn write_topic_ids(&self, dirs: &[(PathBuf, Uuid)]) -> Result<(), DirError> {
        partition_metadata::write_many(dirs, || self.sync_filesystem())
    }

    /// Makes the creation, renaming and removal of subdirectories durable.
    pub fn sync(&self) -> Result<(), DirError> {
        Ok(durable::sync_dir(&self.path)?)
    }
}

/// The size of a volume, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VolumeSpace {
    /// The capacity.
    pub total: u64,
    /// The free space available to an unprivileged process.
    pub usable: u64,
}

impl VolumeSpace {
    /// Measures the volume that contains `path`. `None` if its file system reports no size.
    pub fn of(path: &Path) -> Option<Self> {
        let stat = rustix::fs::statvfs(path).ok().filter(|stat| stat.f_blocks > 0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Some(Self { total: bytes(stat.f_blocks), usable: bytes(stat.f_bavail) })
    }
}

/// Whether a log directory is on a case-insensitive file system, as is usual on macOS. The test looks for the
/// lock file under an upper-case name, so it only works if the directory has been locked at least once.
pub fn ignores_case(dir: &Path) -> bool {
    dir.join(lock::FILE.to_ascii_uppercase()).exists()
}

/// Removes a directory recursively, and succeeds if it does not exist.
pub fn remove_dir(path: &Path) -> Result<(), StorageError> {
    match fs::remove_dir_all(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(StorageError::of("remove", path)(e)),
        _ => Ok(()),
    }
}
