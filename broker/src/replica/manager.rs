//! Manages the replicas on this node: looks them up by topic name or id ([`hosted`]), and keeps them in line
//! with the metadata ([`apply`]).
//!
//! Only the applier, the thread that applies metadata changes, adds and removes replicas
//! ([`ReplicaManager::apply`]). All other code only looks them up, although a lookup may open a log that was
//! left closed at startup ([`unopened`]).
//!
//! Invariant: if the log directory that the metadata assigns to a replica is offline or missing, the replica
//! does not get a new, empty log, except in two cases:
//! - The metadata shows that another replica leads, possibly after an unclean election, or has all committed
//!   records ([`load::may_get_new_log`]).
//! - The controller can elect only this replica, but so many other replicas are alive that one of them must
//!   have all committed records ([`replaceable`]).

mod apply;
pub(crate) mod checkpoints;
mod checks;
mod deletions;
mod duplicates;
mod failures;
mod hosted;
pub(crate) mod load;
pub(crate) mod moves;
mod new_logs;
mod older_metadata;
mod replaceable;
mod settings;
mod stall_probe;
mod stray_folders;
mod strays;
mod task_channels;
mod unavailable;
mod unclaimed;
mod unopened;

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dashmap::DashMap;
use parking_lot::Mutex;
use storage::{StorageError, TopicPartition};
use tokio::sync::watch;
use uuid::Uuid;

use self::checkpoints::Checkpoints;
use self::deletions::Deletions;
use self::hosted::HostedTopic;
use self::load::{ClosedLog, Loaded};
use self::moves::Move;
use self::older_metadata::Announcement;
use self::settings::SettingsOfTopics;
use self::stall_probe::StallProbe;
use self::stray_folders::Strays;
pub(crate) use self::task_channels::{Removal, TaskReceivers, TaskSenders, channels};
use self::unavailable::Unavailable;
pub(crate) use self::unclaimed::UnclaimedLog;
use self::unopened::Unopened;
use crate::clock::advances::Ages;
use crate::clock::millis;
use crate::config::SettingsSource;
use crate::metadata_cache::MetadataCache;
use crate::metrics::Traffic;
pub(crate) use crate::replica::dir_state::DirState;
use crate::replica::dir_state::NameClash;
use crate::replica::followed_leader::FollowRequest;
use crate::replica::leader_contacts::LeaderContacts;
use crate::replica::overtaking::RejectedBatches;
use crate::replica::partition::{FoundLog, NodeShared, Partition, ReplicaSet};
use crate::replica::reserve::Reserve;
use crate::replica::rules::Contact;
use crate::replica::stale_markers::MarkerConnections;
use crate::replica::stall_detector::StallDetector;

/// The suffix that marks the partition directory of a deleted replica.
pub(super) const DELETE: &str = "delete";
/// The suffix that marks the partition directory of a log that the metadata does not assign to this broker.
pub(super) const STRAY: &str = "stray";

/// This node has started or stopped leading a partition. The coordinators load or unload their state in
/// response.
pub(crate) struct LeadershipChange {
    pub(crate) partition: Arc<Partition>,
    pub(crate) leads: bool,
    /// Whether the replica was deleted from this node.
    pub(crate) is_deleted: bool,
}

/// All replicas of the node.
pub(crate) struct ReplicaManager {
    pub(super) node_id: i32,
    pub(super) dirs: Vec<DirState>,
    /// See [`crate::config::LogDirOptions::unreadable`].
    pub(crate) unreadable_dirs: Vec<String>,
    /// The hosted topics by name. A fast hash is safe here: the keys are existing topics, so clients cannot
    /// flood the map with colliding keys.
    by_name: DashMap<Arc<str>, Arc<HostedTopic>, foldhash::fast::RandomState>,
    /// The hosted topics by id. The fixed seed makes the iteration order repeatable, which the simulation
    /// needs. It is safe because the keys are random ids that no client chooses.
    by_id: DashMap<Uuid, Arc<HostedTopic>, foldhash::fast::FixedState>,
    /// The logs that were found on disk and have not been matched to a replica in the metadata yet. These are
    /// called unclaimed logs.
    pub(super) unclaimed_logs: Mutex<HashMap<TopicPartition, Vec<FoundLog>>>,
    /// Whether any log, when it was opened at startup, had lost records that had already been synced to disk.
    pub(crate) has_lost_records: bool,
    /// Whether the log directories had a log or the marker of a clean shutdown at startup.
    pub(crate) has_run_before: bool,
    unopened: Unopened,
    strays: Mutex<Strays>,
    /// The directories of deleted replicas that the last run has left, until their removal is scheduled.
    deleted_dirs: Mutex<Vec<std::path::PathBuf>>,
    pub(crate) leader_contacts: LeaderContacts,
    pub(crate) marker_connections: MarkerConnections,
    /// The replicas that are not idle.
    active: Arc<ReplicaSet<Partition>>,
    /// The replicas whose `cleanup.policy` includes `compact`.
    pub(crate) compacted: ReplicaSet<Partition>,
    /// The replicas with `flush.ms`.
    pub(crate) flushed_by_time: ReplicaSet<Partition>,
    /// Tracks how much each log's records have aged because a test has advanced the clock. Set only in a
    /// `dev` cluster.
    pub(crate) ages: OnceLock<Arc<Ages>>,
    unavailable: Mutex<Unavailable>,
    stall_probe: Mutex<StallProbe>,
    deletions: Mutex<Deletions>,
    shared: NodeShared,
    pub(super) settings: Arc<SettingsSource>,
    checkpoints: Checkpoints,
    pub(super) task_senders: TaskSenders,
    /// The future logs that were found on disk at startup. Each is the partial copy from an interrupted move
    /// between directories.
    pub(super) future_logs: Mutex<HashMap<TopicPartition, ClosedLog>>,
    /// The replicas that are moving to another log directory, by topic id and partition number.
    pub(super) moves: Mutex<HashMap<(Uuid, i32), Arc<Move>>>,
    /// The index of the log directory that AlterReplicaLogDirs has requested, for each partition whose
    /// replica is not on this node yet.
    pub(super) preferred_dirs: Mutex<HashMap<TopicPartition, usize>>,
    /// The traffic of replicas that have been removed, and of requests for partitions that are not on this
    /// node.
    pub(crate) elsewhere: Traffic,
    pub(crate) rejected_batches: RejectedBatches,
    /// Whether the administrator has announced that the metadata is from a backup.
    pub(crate) is_metadata_restored: bool,
    announcement: Option<Announcement>,
    /// The blocks of producer ids that appear in the logs found at startup. Each block is represented by its
    /// last id.
    used_producer_ids: watch::Sender<BTreeSet<i64>>,
    /// The number of directories that have failed.
    dir_failures: watch::Sender<usize>,
    /// Whether the error about too many open files or too little memory has been logged.
    is_shortage_logged: AtomicBool,
    /// The number of the most recent [`ApplyAttempt`]. Only the thread that holds that attempt may apply
    /// metadata.
    latest_attempt: AtomicU64,
    /// The leadership changes that [`ReplicaManager::apply`] has not returned to its caller yet.
    changes: Mutex<Vec<LeadershipChange>>,
}

/// A thread's permission to apply metadata. Only the most recently issued permission is valid. If the
/// applying thread hangs on a disk, a new thread replaces it and gets a new permission. When the old thread
/// resumes, it sees that its permission has been revoked, and stops.
pub(crate) struct ApplyAttempt<'a> {
    current: &'a AtomicU64,
    number: u64,
}

impl ApplyAttempt<'_> {
    pub(crate) fn is_superseded(&self) -> bool {
        self.current.load(Ordering::Acquire) != self.number
    }
}

impl ReplicaManager {
    /// Creates the manager for these directories and the logs that were found in them.
    pub(crate) fn new(
        node_id: i32,
        dirs: Vec<DirState>,
        loaded: Loaded,
        metadata: Arc<MetadataCache>,
        settings: Arc<SettingsSource>,
        task_senders: TaskSenders,
    ) -> Self {
        let checkpoints = Checkpoints::new(dirs.len());
        let deletions = Mutex::new(Deletions::new(dirs.len()));
        let announcement = Announcement::read(&dirs, &loaded);
        let shared = NodeShared {
            node_id,
            metadata,
            contact: Arc::default(),
            stall_detector: Arc::new(StallDetector::new(dirs.len())),
            quarantined_bytes: Arc::default(),
        };
        Self {
            node_id,
            is_metadata_restored: announcement.is_some(),
            announcement,
            dirs,
            unreadable_dirs: Vec::new(),
            by_name: DashMap::default(),
            by_id: DashMap::default(),
            has_run_before: loaded.clean_epoch.is_some() || !loaded.logs.is_empty(),
            unclaimed_logs: Mutex::new(loaded.logs),
            has_lost_records: loaded.has_lost,
            future_logs: Mutex::new(loaded.copies),
            strays: Mutex::new(loaded.strays),
            deleted_dirs: Mutex::new(loaded.deleted),
            leader_contacts: LeaderContacts::default(),
            marker_connections: MarkerConnections::default(),
            moves: Mutex::default(),
            preferred_dirs: Mutex::default(),
            unopened: Unopened::new(loaded.unopened),
            active: Arc::default(),
            compacted: ReplicaSet::default(),
            flushed_by_time: ReplicaSet::default(),
            ages: OnceLock::new(),
            unavailable: Mutex::default(),
            stall_probe: Mutex::default(),
            deletions,
            shared,
            settings,
            checkpoints,
            latest_attempt: AtomicU64::new(0),
            changes: Mutex::default(),
            task_senders,
            elsewhere: Traffic::default(),
            rejected_batches: RejectedBatches::default(),
            used_producer_ids: watch::Sender::default(),
            dir_failures: watch::Sender::new(0),
            is_shortage_logged: AtomicBool::new(false),
        }
    }

    /// The log directories, in the order of the configuration.
    pub(crate) fn dirs(&self) -> &[DirState] {
        &self.dirs
    }

    /// The reserved space of the replica's log directory.
    pub(crate) fn reserve_of(&self, partition: &Partition) -> &Reserve {
        &self.dirs[partition.log_dir()].reserve
    }

    /// Changes what the leaders know about this broker's contact with the controller.
    pub(crate) fn update_contact(&self, change: impl Fn(Contact) -> Contact) {
        self.shared.contact.rcu(|contact| change(**contact));
    }

    /// Whether this broker has not heard from a controller for a long time.
    pub(crate) fn has_lost_contact(&self) -> bool {
        self.shared.contact.load().is_lost(net::monotonic_ms())
    }

    /// The detector that tracks which log directories are stalled.
    pub(crate) fn stall_detector(&self) -> &StallDetector {
        &self.shared.stall_detector
    }

    /// `replica.lag.time.max.ms` from the static configuration.
    pub(crate) fn lag_max(&self) -> Duration {
        millis(self.settings.default_topic().replica_lag_max_ms)
    }

    /// Gives the caller the permission to apply metadata, and revokes that of the previous thread.
    pub(crate) fn begin_attempt(&self) -> ApplyAttempt<'_> {
        ApplyAttempt {
            current: &self.latest_attempt,
            number: self.latest_attempt.fetch_add(1, Ordering::AcqRel) + 1,
        }
    }

    /// Makes a follower's fetcher retry at once, instead of finishing its backoff.
    pub(crate) fn follow_at_once(&self, partition: &Arc<Partition>) {
        // Send while holding the partition's lock. Otherwise this message could reach the fetchers after the
        // message for a later leader, and override it.
        if let Some(state) = partition.lock_unless_stalled().filter(|state| state.role.is_follower()) {
            let leader = Some((state.leader, state.leader_epoch));
            // The receiver is dropped only at shutdown.
            let _ = self
                .task_senders
                .follow_requests
                .send(FollowRequest { partition: partition.clone(), leader });
        }
    }

    /// The number of replicas that should be on this node but could not be opened.
    pub(crate) fn unavailable(&self) -> usize {
        self.unavailable.lock().len()
    }
}

/// Why a replica could not be created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplicaError {
    #[error("no log directory is online")]
    NoDirectory,
    #[error("its log directory does not respond")]
    DirectoryStalled,
    #[error(
        "its log directory {0} is offline or missing. This replica may be the only one with all records, so it gets no new \
         log: restore the directory. If the disk is lost and the partition has other replicas, start them all. With \
         `min.insync.replicas` from 2 on, the replica with the most records then leads. Otherwise run \
         `kafka-leader-election --election-type unclean` for this partition. If no replica is left, that command brings \
         the partition back empty"
    )]
    DirectoryMissing(String),
    #[error(
        "this replica stays offline with its log directory. Repair or replace the disk, or remove the directory from \
         `log.dirs`, and restart the broker"
    )]
    DirectoryOffline,
    #[error(transparent)]
    NameClash(NameClash),
    #[error(transparent)]
    Dir(#[from] storage::dirs::DirError),
    #[error(transparent)]
    Open(#[from] storage::OpenError),
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A random id for the name of a deleted, stray or future partition directory.
pub(super) fn random_uuid() -> Uuid {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the system has a random source");
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_of_cost;
#[cfg(test)]
mod tests_of_damage;
