//! The replicas of this node. They are found by topic name or id, and follow the metadata.
//!
//! Only the metadata applier adds and removes replicas ([`ReplicaManager::apply`]). All other code only looks them up,
//! which may open a log that the start has left closed ([`unopened`]). If an IO operation in a directory fails, the directory goes offline with all its replicas. The other
//! directories still work. An operation that fails because its replica was deleted does not affect the directory.
//!
//! Invariant: if the log directory of an in-sync replica is missing,
//! the broker never creates a new, empty log for the replica.

pub(crate) mod checkpoints;
mod held_back;
pub(crate) mod load;
pub(crate) mod moves;
mod new_logs;
mod replaceable;
mod settings;
mod unavailable;
mod unclaimed;
mod unopened;

use std::collections::{BTreeSet, HashMap};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use dashmap::DashMap;
use metadata::delta::MetadataDelta;
use metadata::directory;
use metadata::image::resource_type;
use metadata::local::{DroppedReplica, LocalPartition};
use metadata::partition::PartitionRegistration;
use net::Clock;
use parking_lot::{Mutex, RwLock};
use protocol::ErrorCode;
use storage::dirs::{Checkpoint, write_partition_metadata};
use storage::{AppendError, ReadError, StorageError, TopicPartition, is_shortage};
use tokio::sync::{mpsc, watch};
use uuid::Uuid;

use self::checkpoints::{Checkpoints, Stalled};
use self::held_back::HeldBack;
use self::load::{ClosedLog, Loaded};
use self::moves::Move;
use self::settings::SettingsOfTopics;
use self::unavailable::Unavailable;
use self::unopened::Unopened;
use crate::clock::millis;
use crate::config::{SettingsSource, TopicSettings};
use crate::metadata_cache::MetadataCache;
use crate::metrics::Traffic;
pub(crate) use crate::replica::dir_state::DirState;
use crate::replica::dir_state::NameClash;
use crate::replica::follow::FollowOrder;
use crate::replica::partition::{Applied, FoundLog, Home, IsrProposal, Partition, ReplicaSet};
use crate::replica::pulse::Pulses;
use crate::wire::TopicKey;

/// The largest number of flushes that wait for the background task.
/// Further flushes are dropped, because a later flush covers their data.
const FLUSH_QUEUE: usize = 1024;
/// How long threads may hang in a directory that was given up, before other threads take over their work.
const LEFT_ALONE: Duration = Duration::from_secs(3);
/// The suffixes for the folders of deleted replicas, and of logs that no topic in the metadata owns.
pub(super) const DELETE: &str = "delete";
pub(super) const STRAY: &str = "stray";

/// The replicas of one topic on this node, by partition number. `None` for a partition without a replica on this node.
struct HostedTopic {
    id: Uuid,
    /// All replicas share the memory of the name.
    name: Arc<str>,
    partitions: RwLock<Vec<Option<Arc<Partition>>>>,
    /// The number of replicas. It changes only while `partitions` is locked.
    count: AtomicUsize,
}

/// This node has begun or stopped to lead a partition. The coordinators must know this.
pub(crate) struct LeadershipChange {
    pub(crate) partition: Arc<Partition>,
    pub(crate) leads: bool,
    /// Whether the replica was deleted from this node.
    pub(crate) is_deleted: bool,
}

/// A request to sync a segment after the log has begun a new one.
pub(crate) struct FlushRequest {
    pub(crate) partition: Arc<Partition>,
    pub(crate) up_to: i64,
}

/// The log directory of a replica, for a report to the controller.
pub(crate) struct DirAssignment {
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
    pub(crate) dir: Uuid,
}

/// The channels from the manager to the background tasks.
pub(crate) struct Outlets {
    /// The folders of deleted replicas, with the `file.delete.delay.ms` of their topic.
    pub(crate) removed: mpsc::UnboundedSender<(PathBuf, i64)>,
    pub(crate) assignments: mpsc::UnboundedSender<DirAssignment>,
    /// At most [`FLUSH_QUEUE`] requests. A later flush covers the data of dropped requests.
    pub(crate) flushes: mpsc::Sender<FlushRequest>,
    /// At most one proposal for each led partition.
    pub(crate) isr_proposals: mpsc::UnboundedSender<IsrProposal>,
    /// Leaders that must first learn the log ends of their followers.
    pub(crate) recoveries: mpsc::UnboundedSender<Arc<Partition>>,
    /// The leaders that the replicas follow.
    pub(crate) follow_orders: mpsc::UnboundedSender<FollowOrder>,
    /// Replicas that move to another directory.
    pub(crate) moves: mpsc::UnboundedSender<Arc<Move>>,
}

/// The receiving ends of [`Outlets`].
pub(crate) struct Inlets {
    pub(crate) removed: mpsc::UnboundedReceiver<(PathBuf, i64)>,
    pub(crate) assignments: mpsc::UnboundedReceiver<DirAssignment>,
    pub(crate) flushes: mpsc::Receiver<FlushRequest>,
    pub(crate) isr_proposals: mpsc::UnboundedReceiver<IsrProposal>,
    pub(crate) recoveries: mpsc::UnboundedReceiver<Arc<Partition>>,
    pub(crate) follow_orders: mpsc::UnboundedReceiver<FollowOrder>,
    pub(crate) moves: mpsc::UnboundedReceiver<Arc<Move>>,
}

/// The channels between the manager and the background tasks.
pub(crate) fn channels() -> (Outlets, Inlets) {
    let (removed, removed_in) = mpsc::unbounded_channel();
    let (assignments, assignments_in) = mpsc::unbounded_channel();
    let (flushes, flushes_in) = mpsc::channel(FLUSH_QUEUE);
    let (isr_proposals, proposals_in) = mpsc::unbounded_channel();
    let (recoveries, recoveries_in) = mpsc::unbounded_channel();
    let (follow_orders, orders_in) = mpsc::unbounded_channel();
    let (moves, moves_in) = mpsc::unbounded_channel();
    let inlets = Inlets {
        removed: removed_in,
        assignments: assignments_in,
        flushes: flushes_in,
        isr_proposals: proposals_in,
        recoveries: recoveries_in,
        follow_orders: orders_in,
        moves: moves_in,
    };
    (Outlets { removed, assignments, flushes, isr_proposals, recoveries, follow_orders, moves }, inlets)
}

/// All replicas of the node.
pub(crate) struct ReplicaManager {
    pub(super) node_id: i32,
    pub(super) dirs: Vec<DirState>,
    /// The keys are names and ids of existing topics. So clients cannot choose keys that collide for long.
    by_name: DashMap<Arc<str>, Arc<HostedTopic>, foldhash::fast::RandomState>,
    by_id: DashMap<Uuid, Arc<HostedTopic>, foldhash::fast::RandomState>,
    pub(super) found: Mutex<HashMap<TopicPartition, Vec<FoundLog>>>,
    /// Damaged logs that no metadata has claimed yet.
    pub(super) damaged: Mutex<HashMap<TopicPartition, Vec<ClosedLog>>>,
    unopened: Unopened,
    /// The replicas that are not idle.
    active: Arc<ReplicaSet<Partition>>,
    /// The replicas whose `cleanup.policy` has `compact`.
    pub(crate) compacted: ReplicaSet<Partition>,
    /// The replicas with `flush.ms`.
    pub(crate) flushed_by_time: ReplicaSet<Partition>,
    unavailable: Mutex<Unavailable>,
    held_back: Mutex<HeldBack>,
    /// Directories from which replicas were deleted. The deletion is not synced yet.
    deleted_in: Mutex<BTreeSet<usize>>,
    home: Home,
    pub(super) settings: Arc<SettingsSource>,
    checkpoints: Checkpoints,
    pub(super) outlets: Outlets,
    /// Copies that were found on the disk. They belong to interrupted moves between directories.
    pub(super) copies: Mutex<HashMap<TopicPartition, ClosedLog>>,
    /// Replicas that are moving to another directory.
    pub(super) moves: Mutex<HashMap<(Uuid, i32), Arc<Move>>>,
    /// The chosen directories for replicas that are not on this node yet.
    pub(super) preferred_dirs: Mutex<HashMap<TopicPartition, usize>>,
    /// The traffic of replicas that are no longer on this node, and requests for partitions that are not on this node.
    pub(crate) elsewhere: Traffic,
    /// The number of directories that have failed.
    dir_failures: watch::Sender<usize>,
    /// Whether the log already has an error about too many open files or too little memory.
    is_shortage_told: AtomicBool,
    /// The number of the current turn. See [`ReplicaManager::begin_turn`].
    turn: AtomicU64,
    /// Changes of leadership that are not reported yet.
    changes: Mutex<Vec<LeadershipChange>>,
}

/// The right to apply metadata. It ends when another thread takes over because this one hangs.
pub(crate) struct Turn<'a> {
    current: &'a AtomicU64,
    mine: u64,
}

impl Turn<'_> {
    pub(crate) fn is_over(&self) -> bool {
        self.current.load(Ordering::Acquire) != self.mine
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
        outlets: Outlets,
    ) -> Self {
        let checkpoints = Checkpoints::new(dirs.len());
        let home = Home {
            node_id,
            metadata,
            pulses: Arc::new(Pulses::new(dirs.len())),
            clock: Clock::System(net::steady_ms),
        };
        Self {
            node_id,
            dirs,
            by_name: DashMap::default(),
            by_id: DashMap::default(),
            found: Mutex::new(loaded.logs),
            damaged: Mutex::new(loaded.damaged),
            copies: Mutex::new(loaded.copies),
            moves: Mutex::default(),
            preferred_dirs: Mutex::default(),
            unopened: Unopened::new(loaded.unopened),
            active: Arc::default(),
            compacted: ReplicaSet::default(),
            flushed_by_time: ReplicaSet::default(),
            unavailable: Mutex::default(),
            held_back: Mutex::default(),
            deleted_in: Mutex::default(),
            home,
            settings,
            checkpoints,
            turn: AtomicU64::new(0),
            changes: Mutex::default(),
            outlets,
            elsewhere: Traffic::default(),
            dir_failures: watch::Sender::new(0),
            is_shortage_told: AtomicBool::new(false),
        }
    }

    /// The log directories, in the order of the configuration.
    pub(crate) fn dirs(&self) -> &[DirState] {
        &self.dirs
    }

    /// Shows whether the log directories respond.
    pub(crate) fn pulses(&self) -> &Pulses {
        &self.home.pulses
    }

    /// A stalled directory responds again. Wakes all requests that wait for its replicas.
    pub(crate) fn dir_recovered(&self, log_dir: usize) {
        self.home.pulses.changed();
        for partition in self.all().iter().filter(|p| p.log_dir() == log_dir) {
            partition.commit();
            partition.waiters.wake_all();
        }
    }

    /// Wakes all requests that wait for replicas in other directories.
    pub(crate) fn wake_others(&self, log_dir: usize) {
        self.all().iter().filter(|p| p.log_dir() != log_dir).for_each(|p| p.waiters.wake_all());
    }

    /// Runs `read` on one of the threads for reads from the disk.
    /// `None` if the directory fails or is given up before `read` ends.
    pub(crate) async fn read_aside<T: Send + 'static>(
        &self,
        log_dir: usize,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let dir = &self.dirs[log_dir];
        tokio::select! {
            found = dir.read_aside(read) => Some(found),
            () = self.pulses().wait_until(|| dir.is_offline()) => None,
        }
    }

    /// How long a replica may lag, according to the properties file.
    pub(crate) fn lag_max(&self) -> Duration {
        millis(self.settings.default_topic().replica_lag_max_ms)
    }

    /// Begins a turn to apply metadata. The previous turn ends.
    pub(crate) fn begin_turn(&self) -> Turn<'_> {
        Turn { current: &self.turn, mine: self.turn.fetch_add(1, Ordering::AcqRel) + 1 }
    }

    /// Gives up a directory that hangs. The last directory is kept if there is no other live broker.
    pub(crate) fn give_up_dir(&self, log_dir: usize, after: Duration) {
        let image = self.home.metadata.image();
        let is_last = (0..self.dirs.len()).all(|at| at == log_dir || self.dirs[at].is_offline());
        if !is_last || MetadataCache::alive(&image).any(|broker| broker.id != self.node_id) {
            self.dir_failed(log_dir, &format!("it has not responded for {} s", after.as_secs()));
        }
    }

    /// The replicas that were used lately, or have work left. Periodic tasks visit only these.
    pub(crate) fn active(&self) -> Vec<Arc<Partition>> {
        let mut active = self.active.members();
        active.retain(|partition| !partition.is_deleted());
        active
    }

    /// Makes the replicas idle that nobody has used since the last call or longer, and that have no work left.
    pub(crate) fn find_idle(&self) {
        for partition in self.active().iter().filter(|partition| !partition.is_offline()) {
            if let Some(Err(error)) =
                self.checkpoints.if_at_rest(partition, |state| partition.become_idle(state))
            {
                self.storage_failed(partition, &error);
            }
        }
    }

    /// The number of replicas on this node, whether their logs are open or not.
    pub(crate) fn count(&self) -> usize {
        self.unopened.len() + self.dirs.iter().map(DirState::replicas).sum::<usize>()
    }

    /// All replicas of this node whose logs are open.
    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        let mut all = Vec::new();
        for topic in &self.by_id {
            all.extend(topic.partitions.read().iter().flatten().cloned());
        }
        all
    }

    /// The replica of a partition. If this node does not have it, returns Kafka's error code for the reason.
    pub(crate) fn by_name(&self, topic: &str, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        let hosted = self.by_name.get(topic).and_then(|hosted| hosted.partition(partition));
        hosted.map(Ok).unwrap_or_else(|| match self.home.metadata.image().topics.by_name(topic) {
            Some(t) if t.partition(partition).is_some() => self.first_use(t, partition),
            _ => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        })
    }

    /// The replica of a partition, by topic id. If this node does
    /// not have it, returns Kafka's error code for the reason.
    pub(crate) fn by_id(&self, topic: Uuid, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        let hosted = self.by_id.get(&topic).and_then(|hosted| hosted.partition(partition));
        hosted.map(Ok).unwrap_or_else(|| match self.home.metadata.image().topics.by_id(topic) {
            Some(t) if t.partition(partition).is_some() => self.first_use(t, partition),
            Some(_) => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            None => Err(ErrorCode::UNKNOWN_TOPIC_ID),
        })
    }

    /// The error code for an existing partition without a usable replica on this node.
    fn why_not_hosted(&self, topic: Uuid, partition: i32) -> ErrorCode {
        match self.unavailable.lock().contains(topic, partition) {
            true => ErrorCode::KAFKA_STORAGE_ERROR,
            false => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        }
    }

    /// The replica of a partition in a fetch request, by topic name or id.
    pub(crate) fn find(&self, topic: &TopicKey, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        match topic {
            TopicKey::Name(name) => self.by_name(name, partition),
            TopicKey::Id(id) => self.by_id(*id, partition),
        }
    }

    /// Updates the replicas to match the metadata. This blocks on file operations.
    ///
    /// Returns all changes of leadership that are not reported yet. An earlier turn may have
    /// found some of them, and then ended. This method may be called again with the same delta.
    pub(crate) fn apply(&self, delta: &MetadataDelta, turn: &Turn<'_>) -> Vec<LeadershipChange> {
        let mut local = delta.local_changes(self.node_id);
        self.leave_out_unopened(&mut local, delta);
        self.touch_dirs(&local);
        self.drop_replicas(&local.deletes, turn);
        let mut settings = SettingsOfTopics::new(&self.settings, delta.after());
        let is_new = |mine: &&LocalPartition| self.hosted(mine).is_none();
        let new: Vec<_> = local.leads.iter().chain(&local.follows).filter(is_new).collect();
        new.iter().for_each(|mine| self.displace(mine));
        self.open_damaged(&new);
        self.make_logs(&new, &mut settings);
        for mine in local.leads.iter().chain(&local.follows) {
            if turn.is_over() {
                return Vec::new();
            }
            self.held_back.lock().remove_replica(mine.topic_id, mine.partition);
            let _visit = self.begin_visit(mine, turn);
            match self.apply_partition(mine, &mut settings) {
                Err(ReplicaError::HeldBack) => {
                    self.held_back.lock().add_replica(mine.topic_id, mine.partition)
                }
                Ok(change) => {
                    self.unavailable.lock().remove(mine.topic_id, mine.partition);
                    // After a visit that hung, a later turn may have deleted the replica.
                    let mut changes = self.changes.lock();
                    changes.extend(change.filter(|change| !change.partition.is_deleted()));
                }
                Err(error) => {
                    // After a failure of a directory or a shortage of files or memory, the log already has a message.
                    if !matches!(error, ReplicaError::Storage(_)) && !is_shortage(&error) {
                        tracing::error!("{}-{}: {error}", mine.topic, mine.partition);
                    }
                    self.unavailable.lock().insert(mine.topic_id, mine.partition, &error);
                }
            }
        }
        if turn.is_over() {
            return Vec::new();
        }
        if !delta.changes.configs.is_empty() {
            self.reconfigure(delta);
        }
        std::mem::take(&mut *self.changes.lock())
    }

    fn drop_replicas(&self, dropped: &[DroppedReplica], turn: &Turn<'_>) {
        if dropped.is_empty() && self.deleted_in.lock().is_empty() {
            return;
        }
        for dropped in dropped {
            if turn.is_over() {
                return;
            }
            let partition = TopicPartition::new(&dropped.topic, dropped.partition);
            self.unavailable.lock().remove(dropped.topic_id, dropped.partition);
            self.held_back.lock().remove_replica(dropped.topic_id, dropped.partition);
            self.drop_replica(dropped.topic_id, &partition);
        }
        self.unavailable.lock().folders_have_gone();
        // The other directories are left alone, because one of them may hang.
        let log_dirs = self.deleted_in.lock().clone();
        for at in log_dirs.into_iter().filter(|at| !self.is_held_back(*at)) {
            self.sync_deletions(at);
            self.deleted_in.lock().remove(&at);
        }
    }

    /// Makes it durable that replicas were deleted from a directory.
    fn sync_deletions(&self, log_dir: usize) {
        if self.dirs[log_dir].is_offline() {
            return;
        }
        let _work = self.pulses().work(log_dir);
        if let Err(error) = self.dirs[log_dir].dir.sync() {
            self.io_failed(log_dir, &error);
        }
    }

    /// Whether the applier must stay out of a directory.
    fn is_held_back(&self, log_dir: usize) -> bool {
        self.held_back.lock().has_dir(log_dir)
    }

    fn hosted(&self, mine: &LocalPartition) -> Option<Arc<Partition>> {
        self.by_id.get(&mine.topic_id).and_then(|topic| topic.partition(mine.partition))
    }

    fn hosted_as(&self, name: &TopicPartition) -> Option<Arc<Partition>> {
        self.by_name.get(&*name.topic).and_then(|topic| topic.partition(name.partition))
    }

    /// Puts a replica into the sets that its settings call for, or takes a deleted one out.
    fn sort_in(&self, partition: &Arc<Partition>) {
        let (replica, settings, is_here) =
            (Arc::downgrade(partition), partition.settings(), !partition.is_deleted());
        self.compacted.set(&replica, is_here && settings.log.cleanup_compact);
        self.flushed_by_time.set(&replica, is_here && settings.log.flush_ms < i64::MAX);
    }

    /// Passes the new settings to every log whose settings may have changed.
    fn reconfigure(&self, delta: &MetadataDelta) {
        let changed = &delta.changes.configs;
        let all = changed.iter().any(|resource| resource.kind == resource_type::BROKER);
        let topics: Vec<_> = if all {
            self.by_id.iter().map(|topic| topic.value().clone()).collect()
        } else {
            let named = changed.iter().filter(|resource| resource.kind == resource_type::TOPIC);
            named.filter_map(|resource| Some(self.by_name.get(&*resource.name)?.value().clone())).collect()
        };
        let mut settings = SettingsOfTopics::new(&self.settings, delta.after());
        for topic in topics {
            let partitions = topic.partitions.read().clone();
            for partition in partitions.iter().flatten() {
                partition.set_settings(&settings.of(&topic.name));
                self.sort_in(partition);
            }
        }
    }

    fn apply_partition(
        &self,
        mine: &LocalPartition,
        settings: &mut SettingsOfTopics,
    ) -> Result<Option<LeadershipChange>, ReplicaError> {
        let partition = match self.hosted(mine) {
            Some(partition) => partition,
            None => self.host(self.new_replica(mine, settings.of(&mine.topic))?),
        };
        self.report_dir(mine, &partition);
        if self.is_held_back(partition.log_dir()) {
            if !partition.is_offline() {
                return Err(ReplicaError::HeldBack);
            }
            // The directory is given up. So the replica is out of service, whichever broker leads.
            partition.resign();
            return Ok(Some(LeadershipChange { partition, leads: false, is_deleted: false }));
        }
        let applied = match partition.apply(&mine.state) {
            Ok(applied) => applied,
            Err(error) => {
                self.storage_failed(&partition, &error);
                return Err(error.into());
            }
        };
        self.follow(&partition, applied, &mine.state);
        if partition.is_trusted_too_much(&mine.state) {
            self.report_lost(&partition);
        }
        Ok(match applied {
            Applied::Unchanged | Applied::Follows => None,
            Applied::Leads => Some(LeadershipChange { partition, leads: true, is_deleted: false }),
            Applied::Resigned => Some(LeadershipChange { partition, leads: false, is_deleted: false }),
            Applied::Recovers => {
                // The receiver is gone only while the node stops.
                let _ = self.outlets.recoveries.send(partition.clone());
                Some(LeadershipChange { partition, leads: false, is_deleted: false })
            }
        })
    }

    /// Tells the fetchers to follow the new leader, or to stop.
    fn follow(&self, partition: &Arc<Partition>, applied: Applied, state: &PartitionRegistration) {
        let Some(leader) = applied.whom_to_follow(state) else { return };
        // The receiver is gone only while the node stops.
        let _ = self.outlets.follow_orders.send(FollowOrder { partition: partition.clone(), leader });
    }

    /// Reports the directory of the replica to the controller, if the controller has another one (KIP-858).
    fn report_dir(&self, mine: &LocalPartition, partition: &Partition) {
        // During a move, the task that moves the replica reports the new directory.
        if self.move_of(partition).is_some() || self.is_locked_out(partition) {
            return;
        }
        let dir = self.dirs[partition.log_dir()].id;
        if mine.state.directory(self.node_id).is_some_and(|assigned| assigned != dir) {
            let (topic_id, partition) = (mine.topic_id, mine.partition);
            // The receiver is gone only while the node stops. The next start reports the directory.
            let _ = self.outlets.assignments.send(DirAssignment { topic_id, partition, dir });
        }
    }

    /// Whether the replica is out of service although its directory works: its move hung in another directory.
    fn is_locked_out(&self, partition: &Partition) -> bool {
        partition.is_offline() && !self.dirs[partition.log_dir()].is_offline()
    }

    /// Reports a replica that lacks records as lost. The controller then gives the leadership
    /// to another replica. After that, this broker reports the real directory again.
    pub(crate) fn report_lost(&self, partition: &Partition) {
        let (topic_id, partition) = (partition.topic_id, partition.name.partition);
        // The receiver is gone only while the node stops.
        let _ = self.outlets.assignments.send(DirAssignment { topic_id, partition, dir: directory::LOST });
    }

    /// Opens the log that was found on the disk, or creates a new one.
    fn new_replica(
        &self,
        mine: &LocalPartition,
        settings: Arc<TopicSettings>,
    ) -> Result<Partition, ReplicaError> {
        let topic =
            self.by_id.get(&mine.topic_id).map_or_else(|| (*mine.topic).into(), |topic| topic.name.clone());
        let name = TopicPartition { topic, partition: mine.partition };
        let found = match self.claim(mine, &name) {
            Some(mut found) => {
                found.log.set_config(settings.log.clone());
                found.check(&name, &mine.state)?;
                if found.topic_id.is_none() {
                    write_partition_metadata(found.log.dir(), mine.topic_id)?;
                }
                found
            }
            None => self.create_log(mine, &name, &settings)?,
        };
        Ok(Partition::new(name, mine.topic_id, found, self.home.clone(), settings))
    }

    /// Lets requests and background tasks find a replica.
    fn host(&self, partition: Partition) -> Arc<Partition> {
        let partition = Arc::new(partition);
        partition.begin_in(&self.active);
        self.sort_in(&partition);
        self.insert(&partition);
        if self.dirs[partition.log_dir()].is_offline() {
            // The directory failed after the log was opened, and before the replica was inserted.
            partition.set_offline();
        }
        self.resume_move(&partition);
        partition
    }

    /// The log that was found at the start. If there are several logs, this
    /// is the one in the assigned directory, and the others are strays.
    fn claim(&self, mine: &LocalPartition, name: &TopicPartition) -> Option<FoundLog> {
        let mut found = self.found.lock().remove(name)?;
        let assigned = mine.state.directory(self.node_id);
        found.sort_by_key(|log| (assigned != Some(self.dirs[log.log_dir].id), log.topic_id.is_none()));
        let at = found.iter().position(|log| log.topic_id.is_none_or(|id| id == mine.topic_id));
        let claimed = at.map(|at| found.remove(at));
        found.into_iter().for_each(|log| self.mark_stray(name, log.log_dir, log.log.dir()));
        claimed
    }

    fn insert(&self, partition: &Arc<Partition>) {
        let (id, name) = (partition.topic_id, partition.name.topic.clone());
        let new =
            || Arc::new(HostedTopic { id, name, partitions: RwLock::default(), count: AtomicUsize::new(0) });
        let topic = self.by_id.entry(partition.topic_id).or_insert_with(new).value().clone();
        let at = usize::try_from(partition.name.partition).expect("partition numbers are not negative");
        let mut partitions = topic.partitions.write();
        if partitions.len() <= at {
            partitions.resize(at + 1, None);
        }
        if partitions[at].replace(partition.clone()).is_none() {
            topic.count.fetch_add(1, Ordering::Relaxed);
        }
        drop(partitions);
        self.dirs[partition.log_dir()].add_replica();
        self.by_name.insert(partition.name.topic.clone(), topic);
    }

    fn remove(&self, topic_id: Uuid, name: &TopicPartition) -> Option<Arc<Partition>> {
        let topic = self.by_id.get(&topic_id).map(|entry| entry.value().clone())?;
        let mut partitions = topic.partitions.write();
        let partition = partitions.get_mut(usize::try_from(name.partition).ok()?)?.take()?;
        let is_empty = topic.count.fetch_sub(1, Ordering::Relaxed) == 1;
        drop(partitions);
        self.sort_in(&partition);
        self.checkpoints.begin_anew();
        self.dirs[partition.log_dir()].remove_replica();
        if is_empty {
            self.by_id.remove(&topic_id);
            // There may already be a new topic with the same name.
            self.by_name.remove_if(&*name.topic, |_, hosted| hosted.id == topic_id);
        }
        Some(partition)
    }

    /// Makes a stray of the replica of an earlier topic with this name. Nobody has told this broker of its deletion.
    fn displace(&self, mine: &LocalPartition) {
        let earlier = self.by_name.get(&*mine.topic).map(|topic| topic.value().clone());
        let Some(earlier) = earlier.filter(|topic| topic.id != mine.topic_id) else { return };
        let partitions = earlier.partitions.read().clone();
        for old in partitions.into_iter().flatten() {
            if self.retire(old.topic_id, &old.name).is_some_and(|old| !old.is_offline()) {
                let at = old.log_dir();
                let _work = self.pulses().work(at);
                self.mark_stray(&old.name, at, &self.dirs[at].dir.partition_path(&old.name));
            }
        }
    }

    /// Takes a replica out of service for good. Its files stay.
    fn retire(&self, topic_id: Uuid, name: &TopicPartition) -> Option<Arc<Partition>> {
        let ongoing = self.moves.lock().get(&(topic_id, name.partition)).cloned();
        if let Some(ongoing) = ongoing {
            // The task that moves the replica removes the copy. This thread must not wait for the other directory.
            self.forget_move(&ongoing);
        }
        let hosted = self.by_id.get(&topic_id).and_then(|topic| topic.partition(name.partition));
        // From now on, no move can change the directory.
        if let Some(partition) = hosted {
            partition.mark_deleted();
        }
        let partition = self.remove(topic_id, name)?;
        self.changes.lock().push(LeadershipChange {
            partition: partition.clone(),
            leads: false,
            is_deleted: true,
        });
        let order = FollowOrder { partition: partition.clone(), leader: None };
        // The receiver is gone only while the node stops.
        let _ = self.outlets.follow_orders.send(order);
        self.elsewhere.take_over(partition.traffic.counts());
        Some(partition)
    }

    fn drop_replica(&self, topic_id: Uuid, name: &TopicPartition) {
        let Some(partition) = self.retire(topic_id, name) else {
            return self.delete_unclaimed(topic_id, name);
        };
        if !partition.is_offline() {
            let dir = &self.dirs[partition.log_dir()].dir;
            let delay_ms = partition.settings().log.file_delete_delay_ms;
            if self.is_held_back(partition.log_dir()) {
                return self.held_back.lock().add_folder(name, partition.log_dir(), delay_ms);
            }
            let _work = self.pulses().work(partition.log_dir());
            self.deleted_in.lock().insert(partition.log_dir());
            match dir.mark_dir(&dir.partition_path(name), name, random_uuid(), DELETE) {
                // The receiver is gone only while the node stops. The next start removes the folder.
                Ok(path) => drop(self.outlets.removed.send((path, delay_ms))),
                Err(error) => drop(self.io_failed(partition.log_dir(), &error)),
            }
        }
    }

    /// Renames the logs that no topic in the metadata owns. They are not
    /// served any more, but they stay on the disk for an administrator.
    pub(crate) fn mark_strays(&self) {
        self.remove_stray_copies();
        let found: Vec<_> = self.found.lock().drain().collect();
        for (name, logs) in found {
            logs.iter().for_each(|log| self.mark_stray(&name, log.log_dir, log.log.dir()));
        }
        let damaged: Vec<_> = self.damaged.lock().drain().flat_map(|(_, logs)| logs).collect();
        damaged.iter().for_each(|log| self.mark_stray(&log.name, log.log_dir, &log.path));
        self.unavailable.lock().folders_have_gone();
    }

    fn mark_stray(&self, name: &TopicPartition, log_dir: usize, path: &Path) {
        tracing::warn!(
            "Found stray log dir {}: the topic is gone, has another id, or is in another directory",
            path.display()
        );
        if let Err(error) = self.dirs[log_dir].dir.mark_dir(path, name, random_uuid(), STRAY) {
            self.io_failed(log_dir, &error);
        }
    }

    /// Writes one kind of checkpoint in every directory that works.
    pub(crate) fn write_checkpoint(&self, kind: Checkpoint) {
        for at in 0..self.dirs.len() {
            self.checkpoints.write(self, at, kind, Stalled::PassOver);
        }
    }

    /// Writes the log starts of these directories to the disk. This must happen before
    /// anyone learns that the records are deleted. Otherwise the records could come back
    /// after a crash. There is one write per directory, even if many logs have a new start.
    /// Returns the directories that do not have the log starts, because they are slow or have failed.
    pub(crate) fn keep_log_starts(&self, log_dirs: &BTreeSet<usize>) -> BTreeSet<usize> {
        log_dirs.iter().copied().filter(|at| !self.keep_log_starts_in(*at)).collect()
    }

    /// After a truncation, the other checkpoints are written too.
    fn keep_log_starts_in(&self, at: usize) -> bool {
        let here = self.active().into_iter().filter(|partition| partition.log_dir() == at);
        let counted = here.map(|partition| (partition.unwritten_truncations(), partition));
        let truncated: Vec<_> = counted.filter(|(count, _)| *count > 0).collect();
        let kinds =
            if truncated.is_empty() { &[Checkpoint::LogStart][..] } else { &checkpoints::NEVER_TOO_HIGH };
        let is_kept = kinds.iter().all(|kind| self.checkpoints.write(self, at, *kind, Stalled::PassOver));
        if is_kept {
            truncated.iter().for_each(|(count, partition)| partition.truncations_written(*count));
        }
        is_kept
    }

    /// Writes all checkpoints, after a replica has moved to another directory.
    pub(crate) fn write_checkpoints(&self) {
        self.checkpoints.begin_anew();
        for kind in Checkpoint::ALL {
            self.write_checkpoint(kind);
        }
    }

    /// Writes all checkpoints for the last time. After this, every directory that is not offline has all of them.
    pub(crate) fn write_last_checkpoints(&self) {
        self.checkpoints.begin_anew();
        for kind in Checkpoint::ALL {
            for at in 0..self.dirs.len() {
                self.checkpoints.write(self, at, kind, Stalled::WaitFor);
            }
        }
    }

    /// Tells the background task to remove a file or folder after `delay_ms`.
    pub(crate) fn remove_later(&self, path: PathBuf, delay_ms: i64) {
        // The receiver is gone only while the node stops. The next start removes the path.
        let _ = self.outlets.removed.send((path, delay_ms));
    }

    /// Asks the background task to sync everything below `up_to`. The request is dropped if too many are waiting.
    pub(crate) fn flush_later(&self, partition: &Arc<Partition>, up_to: i64) {
        let _ = self.outlets.flushes.try_send(FlushRequest { partition: partition.clone(), up_to });
    }

    /// Sends a new ISR to the controller.
    pub(crate) fn propose_isr(&self, proposal: IsrProposal) {
        // The receiver is gone only while the node stops. The next leader sends its own proposals.
        let _ = self.outlets.isr_proposals.send(proposal);
    }

    /// An operation on the partition's files has failed. If the directory is the cause, it
    /// goes offline. Returns the error code for the response, which makes clients try again.
    pub(crate) fn storage_failed(&self, partition: &Partition, error: &(dyn Error + 'static)) -> ErrorCode {
        self.storage_failed_in(partition.log_dir(), partition, error)
    }

    /// Like [`ReplicaManager::storage_failed`], for an operation that took long: the replica may have
    /// moved to another directory since. If the replica was deleted, the missing files are no error.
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

    /// An operation on files of a directory has failed. The directory goes offline, unless there
    /// were too many open files or too little memory: then the operation may succeed later, and
    /// other directories have the same problem. Returns whether the directory is offline.
    pub(crate) fn io_failed(&self, log_dir: usize, error: &(dyn Error + 'static)) -> bool {
        if !is_shortage(error) {
            self.dir_failed(log_dir, &error);
        } else if !self.is_shortage_told.swap(true, Ordering::Relaxed) {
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
                // A thread that hangs in the failed directory keeps the lock. Another replica must lead.
                self.report_lost(partition);
            }
        }
        self.dir_failures.send_modify(|failures| *failures += 1);
        self.home.pulses.changed();
    }

    /// Completes some time after a directory that hangs was given up. If work on files began before this
    /// call and has not ended by then, it hangs in this directory, and another thread must take over.
    /// Completes much sooner if the applier hangs in the change of a replica's role ([`held_back`]).
    pub(crate) fn hangs(&self) -> impl Future<Output = ()> + '_ {
        let mut failures = self.dir_failures();
        async move {
            let hangs = |at: usize| self.dirs[at].is_offline() && self.pulses().hangs_for(at) >= LEFT_ALONE;
            loop {
                tokio::select! {
                    // The sender lives as long as `self`.
                    _ = failures.changed() => {}
                    () = self.visit_hangs() => return,
                }
                tokio::time::sleep(LEFT_ALONE).await;
                if (0..self.dirs.len()).any(hangs) {
                    return;
                }
            }
        }
    }

    /// Reports when a directory fails.
    pub(crate) fn dir_failures(&self) -> watch::Receiver<usize> {
        self.dir_failures.subscribe()
    }

    /// Whether new logs are missing that may be created if the metadata is applied again. The reason
    /// is a shortage of open files or memory, a folder that has gone, or other brokers that have started since.
    /// This is also true while changes wait for a directory that does not respond.
    pub(crate) fn lacks_logs(&self) -> bool {
        let is_worth_a_retry = self.unavailable.lock().is_worth_a_retry();
        let is_behind = self.held_back.lock().has_work();
        is_worth_a_retry || is_behind || self.has_replaceable()
    }

    /// The number of replicas that should be on this node but could not be opened.
    pub(crate) fn unavailable(&self) -> usize {
        self.unavailable.lock().len()
    }

    /// The ids of the directories that have failed.
    pub(crate) fn offline_dirs(&self) -> Vec<Uuid> {
        self.dirs.iter().filter(|dir| dir.is_offline()).map(|dir| dir.id).collect()
    }

    /// Kafka's error code for a failed append. An IO error is handled as in [`ReplicaManager::storage_failed`].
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
            ReadError::Corrupt { base_offset, .. } => {
                if partition.is_new_damage(*base_offset) {
                    tracing::error!("{}: {error}; the damaged records are not served", partition.name);
                }
                ErrorCode::CORRUPT_MESSAGE
            }
            ReadError::Io(error) => self.storage_failed(partition, error),
        }
    }
}

impl HostedTopic {
    fn partition(&self, index: i32) -> Option<Arc<Partition>> {
        self.partitions.read().get(usize::try_from(index).ok()?)?.clone()
    }
}

/// Why a replica could not be created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplicaError {
    #[error("no log directory is online")]
    NoDirectory,
    #[error("its log directory does not respond")]
    HeldBack,
    #[error(
        "its log directory {0} is offline or missing. This replica may be the only one with all records, so it gets no new \
         log: restore the directory. If the disk is lost and the partition has other replicas, start them all. With \
         `min.insync.replicas` from 2 on, the replica with the most records then leads. Otherwise run \
         `kafka-leader-election --election-type unclean` for the same result. Delete the topic only if there is no other \
         replica"
    )]
    DirectoryMissing(String),
    #[error(transparent)]
    NameClash(NameClash),
    #[error(transparent)]
    Dir(#[from] storage::dirs::DirError),
    #[error(transparent)]
    Open(#[from] storage::OpenError),
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A random id for a renamed folder.
pub(super) fn random_uuid() -> Uuid {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the system has a random source");
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_of_cost;
