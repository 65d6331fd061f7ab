//! One replica of a partition on this node: its log, its role, and the requests that wait for it.
//!
//! This is the shell around the replica's [rules](super::rules). It has the lock, the log and the queues, and
//! [`effects`] carries out what the rules decide.
//!
//! One lock protects the log and the rules' state, because they change together. It is held briefly, and never
//! across an await. The high watermark and the log end offset can also be read without it.
//!
//! Invariant: log start <= last stable offset <= high watermark <= log end. Debug builds, which include the
//! simulation, check that after each input. Offline replicas are not checked, because the failed disk operation
//! may have left their offsets inconsistent.

mod activity;
mod effects;
mod following;
mod injected_faults;
mod lock;
mod reading;
mod repair;
mod roles;
mod set;
mod syncing;
mod writing;

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use net::monotonic_ms;
use parking_lot::{Condvar, Mutex};
use protocol::ErrorCode;
use storage::{Log, LogSlice, ReadError, StorageError, TopicPartition};
use uuid::Uuid;

use self::activity::{Activity, TaskHandles};
use crate::clock;
use crate::config::TopicSettings;
use crate::metadata_cache::MetadataCache;
use crate::metrics::Traffic;
use crate::replica::acks::AckQueue;
use crate::replica::loss::Loss;
use crate::replica::rules::{Contact, Input, LogView, Replica};
use crate::replica::stall_detector::StallDetector;
use crate::replica::waiters::Waiters;

pub(crate) use activity::ReplicaSenders;
pub(crate) use effects::{DirAssignment, IsrProposal};
pub(crate) use following::{LeaderOffsets, Truncation, append_copied};
pub(crate) use lock::{Locked, LockedLog};
pub(crate) use reading::Reader;
pub(crate) use repair::Repair;
pub(crate) use roles::RecoveryStep;
pub(crate) use set::ReplicaSet;
pub(crate) use syncing::{FlushRequest, SyncFailures};
pub(crate) use writing::Appended;

/// The mutable part of a partition. It gives read access to the fields of [`Replica`].
pub(crate) struct PartitionState {
    pub(crate) log: Log,
    replica: Replica,
    pub(crate) settings: Arc<TopicSettings>,
    /// The number of truncations so far. Code that reads records without the lock compares this before and
    /// after the read, to detect that the records may have been truncated meanwhile.
    pub(crate) truncations: u64,
    /// The last leader epoch in which this replica, as a follower, confirmed that its log matches the
    /// leader's.
    pub(crate) last_matched_epoch: i32,
    /// The time of the last sync, for `flush.ms`.
    pub(crate) flushed_at_ms: i64,
    /// How many times the log was emptied, or was truncated to repair a hole ([`repair`]).
    pub(crate) repairs: u32,
    /// A new high watermark to pass to the [`Partition::on_commit`] callback once the lock is released.
    unreported_commit: Option<i64>,
    activity: Activity,
}

/// A log that was found on disk and has not been matched to a partition in the metadata yet.
pub(crate) struct FoundLog {
    pub(crate) topic_id: Option<Uuid>,
    pub(crate) log_dir: usize,
    pub(crate) log: Log,
    /// The high watermark in the checkpoint.
    pub(crate) high_watermark: i64,
    pub(crate) loss: Loss,
}

/// The state that all replicas on a node share.
#[derive(Clone)]
pub(crate) struct NodeShared {
    pub(crate) node_id: i32,
    pub(crate) metadata: Arc<MetadataCache>,
    pub(crate) contact: Arc<ArcSwap<Contact>>,
    /// Tracks which log directories are stalled.
    pub(crate) stall_detector: Arc<StallDetector>,
    /// The total size in bytes of the backups that log repairs have made before truncating, since startup.
    pub(crate) quarantined_bytes: Arc<AtomicU64>,
}

/// One replica of a partition.
pub(crate) struct Partition {
    /// The topic and the partition number.
    pub(crate) name: TopicPartition,
    /// The id of the topic.
    pub(crate) topic_id: Uuid,
    /// The index of the log directory that has the replica.
    log_dir: AtomicUsize,
    /// The index of the log directory in which the holder of the partition's lock writes. It differs from
    /// `log_dir` only while the replica moves between directories. See [`Partition::write_elsewhere`].
    written_dir: AtomicUsize,
    /// Whether the holder of the partition's lock may be waiting for a sync ([`Locked::expect_syncs`]).
    is_locked_for_syncs: AtomicBool,
    /// Locked while files of the log are replaced, by compaction or by a move to another directory.
    pub(crate) files: Mutex<()>,
    /// Locked during a sync of the log's records, so that two syncs never overlap. The kernel would report a failed
    /// write to only one of them, and the other would appear to succeed.
    pub(crate) syncing: Mutex<()>,
    /// The same for the indexes of finished segments, for which no writer waits.
    pub(crate) sealing: Mutex<()>,
    shared: NodeShared,
    state: Mutex<PartitionState>,
    /// A copy of the settings in `state`, which can be read without the lock.
    settings: ArcSwap<TopicSettings>,
    high_watermark: AtomicI64,
    log_end_offset: AtomicI64,
    /// On a follower, the leader's high watermark minus this log's end offset, in records. Only the metrics
    /// read it.
    lag: AtomicI64,
    /// The log start offset in the directory's checkpoint file. -1 if the file has none, or is not written
    /// yet.
    log_start_in_checkpoint: AtomicI64,
    /// See [`Partition::unwritten_truncations`].
    unwritten_truncations: AtomicUsize,
    offline: AtomicBool,
    is_marked_deleted: AtomicBool,
    /// The base offset of the last segment whose corruption was logged. -1 if there was none.
    logged_damage: AtomicI64,
    pub(crate) waiters: Arc<Waiters>,
    /// The writes that wait for the high watermark.
    awaiting_commit: Arc<AckQueue>,
    /// The writes and the replica fetchers that wait only for a sync.
    awaiting_sync: Arc<AckQueue>,
    /// Ends the wait of a sync for more appends ([`Partition::linger`]).
    enough_appends: Condvar,
    /// The replica's traffic counters, such as bytes in and messages in.
    pub(crate) traffic: Traffic,
    /// Called after each change of the high watermark. Set only for the topics of coordinators.
    on_commit: OnceLock<OnCommit>,
    /// Set when the node begins to host the replica.
    handles: OnceLock<TaskHandles>,
}

type OnCommit = Box<dyn Fn(i64) + Send + Sync>;

/// A consistent snapshot of a partition's offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offsets {
    pub(crate) log_start: i64,
    pub(crate) last_stable: i64,
    pub(crate) high_watermark: i64,
    pub(crate) log_end: i64,
}

/// The end of the range that a reader may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadBound {
    HighWatermark,
    LastStableOffset,
    LogEnd,
}

impl Partition {
    /// Creates a replica whose log was just opened or created.
    pub(crate) fn new(
        name: TopicPartition,
        topic_id: Uuid,
        found: FoundLog,
        shared: NodeShared,
        settings: Arc<TopicSettings>,
    ) -> Self {
        let FoundLog { log_dir, log, high_watermark, loss, .. } = found;

        // The checkpoint is written only periodically, so its high watermark may be outside the log.
        let high_watermark = high_watermark.clamp(log.log_start_offset(), log.log_end_offset());
        let replica = Replica::new(shared.node_id, high_watermark, loss);

        Self {
            name,
            topic_id,
            log_dir: AtomicUsize::new(log_dir),
            written_dir: AtomicUsize::new(log_dir),
            is_locked_for_syncs: AtomicBool::new(false),
            files: Mutex::new(()),
            syncing: Mutex::new(()),
            sealing: Mutex::new(()),
            shared,
            settings: ArcSwap::new(settings.clone()),
            high_watermark: AtomicI64::new(high_watermark),
            log_end_offset: AtomicI64::new(log.log_end_offset()),
            lag: AtomicI64::new(0),
            log_start_in_checkpoint: AtomicI64::new(-1),
            unwritten_truncations: AtomicUsize::new(0),
            offline: AtomicBool::new(false),
            is_marked_deleted: AtomicBool::new(false),
            logged_damage: AtomicI64::new(-1),
            state: Mutex::new(PartitionState {
                log,
                replica,
                settings,
                truncations: 0,
                last_matched_epoch: -1,
                flushed_at_ms: monotonic_ms(),
                repairs: 0,
                unreported_commit: None,
                activity: Activity::Used,
            }),
            waiters: Arc::new(Waiters::default()),
            awaiting_commit: Arc::default(),
            awaiting_sync: Arc::default(),
            enough_appends: Condvar::new(),
            traffic: Traffic::default(),
            on_commit: OnceLock::new(),
            handles: OnceLock::new(),
        }
    }

    /// The index of the log directory that has the replica.
    pub(crate) fn log_dir(&self) -> usize {
        self.log_dir.load(Ordering::Acquire)
    }

    /// Records that the log has moved to another directory.
    pub(crate) fn moved_to(&self, log_dir: usize) {
        self.log_dir.store(log_dir, Ordering::Release);
    }

    /// Replaces the log with its copy in another log directory. The copy takes over the log's producer state
    /// and high watermark.
    pub(crate) fn replace_log(&self, state: &mut PartitionState, mut copy: Log) -> Result<(), StorageError> {
        copy.take_producers(&mut state.log)?;
        copy.set_high_watermark(self.high_watermark());
        state.log = copy;
        Ok(())
    }

    /// All records below this offset are committed.
    pub(crate) fn high_watermark(&self) -> i64 {
        self.high_watermark.load(Ordering::Acquire)
    }

    /// The offset of the next record.
    pub(crate) fn log_end_offset(&self) -> i64 {
        self.log_end_offset.load(Ordering::Acquire)
    }

    /// Sets a function that is called with every new high watermark. It must not block.
    pub(crate) fn on_commit(&self, on_commit: impl Fn(i64) + Send + Sync + 'static) {
        // A partition always has the same coordinator, so a second callback would be the same, and is
        // ignored.
        let _ = self.on_commit.set(Box::new(on_commit));
    }

    /// Whether the replica was deleted from this node. If so, an IO error on its files is not a disk failure.
    pub(crate) fn is_deleted(&self) -> bool {
        self.is_marked_deleted.load(Ordering::Acquire)
    }

    /// Returns whether to log or examine a failed read at this offset. Returns false if the previous call was for
    /// the same offset, because clients keep retrying the read.
    pub(crate) fn is_new_damage(&self, segment: i64) -> bool {
        self.logged_damage.swap(segment, Ordering::Relaxed) != segment
    }

    /// Whether the replica's log directory has failed.
    pub(crate) fn is_offline(&self) -> bool {
        self.offline.load(Ordering::Acquire)
    }

    /// The current settings of the topic.
    pub(crate) fn settings(&self) -> Arc<TopicSettings> {
        self.settings.load_full()
    }

    /// Stores new topic settings and applies them to the log. If the directory is stalled, they are applied
    /// when it recovers.
    pub(crate) fn set_settings(&self, settings: &Arc<TopicSettings>) {
        self.settings.store(settings.clone());
        self.commit();
    }

    /// Applies the latest topic settings, and tries to advance the high watermark. A change of the live
    /// brokers or of `min.insync.replicas` may have made that possible.
    ///
    /// Does nothing if the directory is stalled, so it must be called again when the directory recovers.
    pub(crate) fn commit(&self) {
        let Some(mut state) = self.lock_unless_stalled() else { return };

        let settings = self.settings();
        if !Arc::ptr_eq(&settings, &state.settings) {
            state.log.set_config(settings.log.clone());
            state.settings = settings;
        }

        // Do not mark the replica as active. An idle replica has no uncommitted records, so its offsets stay.
        self.step(state.without_activating(), Input::Changed);
    }

    /// Proposes an ISR without the followers that lag.
    pub(crate) fn check_lag(&self) {
        if let Some(mut state) = self.lock_unless_stalled().filter(|_| !self.is_offline()) {
            self.step(state.without_activating(), Input::LagCheck);
        }
    }

    /// Returns a consistent snapshot of the partition's offsets.
    pub(crate) fn offsets(&self, state: &PartitionState) -> Offsets {
        let high_watermark = self.high_watermark();
        Offsets {
            log_start: state.log.log_start_offset(),
            last_stable: state.log.first_unstable_offset().map_or(high_watermark, |o| o.min(high_watermark)),
            high_watermark,
            log_end: state.log.log_end_offset(),
        }
    }

    /// Records the log start offset that the directory's checkpoint file now has for this replica, if any.
    pub(crate) fn log_start_written(&self, offset: Option<i64>) {
        self.log_start_in_checkpoint.store(offset.unwrap_or(-1), Ordering::Release);
    }

    /// The number of truncations that the checkpoint files do not reflect yet. A truncation counts only if it
    /// moved the log end below the previous log start offset or recovery point.
    pub(crate) fn unwritten_truncations(&self) -> usize {
        self.unwritten_truncations.load(Ordering::Acquire)
    }

    /// Records that the checkpoints were written. `count` is what [`Partition::unwritten_truncations`]
    /// returned beforehand.
    pub(crate) fn truncations_written(&self, count: usize) {
        // Reset the count only if no truncation has happened meanwhile. Otherwise the checkpoints must be
        // written again.
        let _ = self.unwritten_truncations.compare_exchange(count, 0, Ordering::AcqRel, Ordering::Acquire);
    }

    /// The log start offset that a restart would find on disk. It may be below the current log start offset,
    /// and a crash would then bring back the records in between. So a follower reports this offset to its
    /// leader, and not the current one.
    pub(crate) fn log_start_on_disk(&self, state: &PartitionState) -> i64 {
        let in_checkpoint = self.log_start_in_checkpoint.load(Ordering::Acquire);
        // Even without a checkpoint entry, the log cannot start below the base offset in the first segment's
        // file name.
        let on_disk = in_checkpoint.max(state.log.first_segment_base_offset());
        on_disk.min(state.log.log_start_offset())
    }

    /// Finds the records from `offset` on. The rules learn of any damage.
    pub(crate) fn read(
        &self,
        state: &mut PartitionState,
        offset: i64,
        max_bytes: usize,
        bound: ReadBound,
        min_one_batch: bool,
    ) -> Result<LogSlice, ReadError> {
        let bound = self.offsets(state).bound(bound);
        let slice = state.log.read_at_time(offset, max_bytes, bound, min_one_batch, clock::now_ms());
        let slice = slice.inspect_err(|error| _ = self.report_damage(state, error))?;
        if slice.len > 0 {
            self.before_read()?;
        }
        Ok(slice)
    }

    /// Tells the rules if a read has found damage, and returns the error code for the reader then.
    pub(crate) fn report_damage(&self, state: &mut PartitionState, error: &ReadError) -> Option<ErrorCode> {
        let ReadError::Damaged(offsets) = error else { return None };
        self.step(state, Input::Damaged(offsets.clone()));
        Some(state.error_for_damage(offsets))
    }
}

impl Deref for PartitionState {
    type Target = Replica;

    fn deref(&self) -> &Replica {
        &self.replica
    }
}

impl PartitionState {
    /// The recovery point to write to the checkpoint file.
    pub(crate) fn recovery_point(&self) -> i64 {
        recovery_point(&self.log, self.loss, self.may_be_elected)
    }

    /// See [`Replica::required_isr`].
    pub(crate) fn min_isr(&self) -> usize {
        self.required_isr(&self.settings)
    }

    /// See [`Replica::must_sync`].
    pub(crate) fn needs_sync(&self) -> bool {
        self.must_sync(&self.view())
    }

    /// The log, as the rules see it.
    pub(crate) fn view(&self) -> LogView<'_> {
        effects::view(&self.log, &self.settings)
    }
}

/// The recovery point to write to the checkpoint file for a log.
///
/// This is normally the log's own recovery point. But if the log is fully synced, has lost records at its
/// end, and its replica could still be elected, the result is deliberately the log end offset plus one. The
/// next startup then finds the log shorter than its recovery point, concludes that records are missing, and
/// reports an unclean shutdown. That keeps the controller from electing the replica before it has caught up.
pub(crate) fn recovery_point(log: &Log, loss: Loss, may_be_elected: bool) -> i64 {
    let on_disk = log.recovery_point();
    let must_report = loss == Loss::Tail && may_be_elected && on_disk == log.log_end_offset();
    on_disk + i64::from(must_report)
}

impl Offsets {
    /// The offset at which a reader must stop.
    pub(crate) fn bound(&self, bound: ReadBound) -> i64 {
        match bound {
            ReadBound::HighWatermark => self.high_watermark,
            ReadBound::LastStableOffset => self.last_stable,
            ReadBound::LogEnd => self.log_end,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use metadata::partition::PartitionRegistration;
    use storage::{AppendError, AppendOrigin};

    use super::*;
    use crate::config::{BrokerConfig, SettingsSource};
    use crate::replica::rules::{Acks, Applied};

    /// The settings of node 1. It does not sync, because these tests run no sync task.
    pub(crate) fn settings_source() -> SettingsSource {
        let no_syncs = ("log.flush.interval.messages", "9223372036854775807");
        let properties = [("node.id", "1"), ("process.roles", "broker"), no_syncs];
        let properties = properties.map(|(k, v)| (k.to_owned(), v.to_owned())).into_iter().collect();
        let config = BrokerConfig {
            waits_for_auto_created_topics: true,
            capacity: crate::limits::connections::Capacity::default(),
            memory: net::MemoryBudget::new(1 << 20),
            node_id: 1,
            cluster_id: String::new(),
            incarnation_id: Uuid::nil(),
            rack: None,
            listeners: Vec::new(),
            inter_broker_listener: String::new(),
            authorizer: None,
            to_brokers: Default::default(),
            stores: Vec::new(),
            source_tls: None,
            log_dirs: Default::default(),
            properties: Arc::new(metadata::config::StaticConfig::new(properties).unwrap()),
        };
        SettingsSource::new(&config)
    }

    /// A partition with node 1 as its leader and only replica.
    pub(crate) fn partition(dir: &std::path::Path, flush_messages: i64) -> Partition {
        let mut settings = settings_source().default_topic();
        Arc::make_mut(&mut settings.log).flush_messages = flush_messages;
        let args = storage::OpenArgs::new_log(0);
        let (log, _) = Log::open(dir, settings.log.clone(), args).unwrap();
        let name = TopicPartition::new("t", 0);
        let metadata = Arc::new(MetadataCache::new(1, "", ""));
        let found = FoundLog { topic_id: None, log_dir: 0, log, high_watermark: 0, loss: Loss::None };
        let shared = NodeShared {
            node_id: 1,
            metadata,
            contact: Arc::default(),
            stall_detector: Arc::new(StallDetector::new(2)),
            quarantined_bytes: Arc::default(),
        };
        let partition = Partition::new(name, Uuid::from_u128(1), found, shared, Arc::new(settings));
        let registration = PartitionRegistration {
            replicas: vec![1],
            isr: vec![1],
            leader: 1,
            leader_epoch: 0,
            partition_epoch: 0,
            ..PartitionRegistration::default()
        };
        assert_eq!(partition.apply(&registration).unwrap(), Applied::Leads);
        partition
    }

    pub(crate) fn append(partition: &Partition, state: &mut Locked<'_>) -> Result<Appended, AppendError> {
        let mut batch = protocol::batch::BatchBuilder::new(0);
        batch.push_pair(0, None, Some(b"v"));
        partition.append_as_leader(state, &mut batch.build(), AppendOrigin::Client, Acks::All, 0)
    }

    #[test]
    fn sync_acknowledges_only_records_appended_before_it_began() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), 1);
        let produce = || {
            let mut state = partition.lock();
            let end = append(&partition, &mut state).unwrap().info.last_offset + 1;
            partition.await_write(&state, Acks::Leader, end, &mut None).unwrap()
        };
        let early = produce();
        let job = partition.lock().log.prepare_flush(i64::MAX).unwrap().unwrap();
        let late = produce();
        assert_eq!((partition.high_watermark(), early.result()), (0, None));
        partition.lock().log.complete_flush(job, Ok(())).unwrap();
        partition.notify(Input::Synced(std::time::Duration::ZERO));
        assert_eq!((partition.high_watermark(), early.result()), (1, Some(ErrorCode::NONE)));
        partition.resign();
        assert_eq!(late.result(), Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    }

    /// The callback may make a coordinator append to the same partition, which would deadlock under the lock.
    #[test]
    fn commit_callback_runs_without_the_partition_lock() {
        let dir = tempfile::tempdir().unwrap();
        let partition = Arc::new(partition(&dir.path().join("t-0"), i64::MAX));
        let appends = Arc::downgrade(&partition);
        partition.on_commit(move |high_watermark| {
            let partition = appends.upgrade().unwrap();
            assert!(!partition.state.is_locked());
            if high_watermark < 3 {
                append(&partition, &mut partition.lock()).unwrap();
            }
        });
        append(&partition, &mut partition.lock()).unwrap();
        assert_eq!(partition.high_watermark(), 3);
    }

    #[test]
    fn append_that_finishes_after_its_directory_went_offline_is_not_acknowledged() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), i64::MAX);
        let mut state = partition.lock();
        append(&partition, &mut state).unwrap();
        partition.set_offline();
        let error = append(&partition, &mut state).unwrap_err();
        assert_eq!(error.code(), ErrorCode::KAFKA_STORAGE_ERROR);
        assert_eq!(partition.high_watermark(), 1);
    }
}
