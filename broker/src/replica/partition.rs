//! One replica of a partition on this node: its log, its role, and the requests that wait for it.
//!
//! One lock protects the log, the role and the epochs, because they change together. It is held briefly, and
//! never across an await. The high watermark and the log end offset can also be read without it.
//!
//! Invariants:
//! - log start <= last stable offset <= high watermark <= log end.
//! - Only a leader appends for clients.
//! - A leader advances its high watermark only while the ISR has at least `min.insync.replicas` members
//!   (KIP-966).
//! - A leader never advances its high watermark past records that are waiting for an fsync ([`syncing`]).
//!
//! Debug builds, which include the simulation, check the order of the offsets after each append, truncation
//! and change of role ([`Partition::debug_check_offsets`]). Offline replicas are not checked, because the
//! failed disk operation may have left their offsets inconsistent.

mod activity;
mod following;
mod injected_faults;
mod isr;
mod lock;
mod reading;
mod recovering;
mod repair;
mod roles;
mod set;
mod syncing;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use net::monotonic_ms;
use parking_lot::{Condvar, Mutex};
use protocol::ErrorCode;
use protocol::batch::BatchHeader;
use smallvec::SmallVec;
use storage::{
    AppendArgs, AppendError, AppendInfo, AppendOrigin, Log, LogSlice, ProducerArgs, ReadError, StorageError,
    TopicPartition,
};
use uuid::Uuid;

use self::activity::{Activity, Membership};
use self::syncing::SyncState;
use crate::config::TopicSettings;
use crate::metadata_cache::MetadataCache;
use crate::metrics::{Flow, Traffic};
use crate::replica::acks::{AckEntry, AckQueue, PendingAck};
use crate::replica::leader::Leadership;
use crate::replica::loss::Loss;
use crate::replica::stall_detector::StallDetector;
use crate::replica::waiters::Waiters;

pub(crate) use following::{LeaderOffsets, Truncation, append_copied};
pub(crate) use isr::{CommittedIsr, IsrProposal};
pub(crate) use lock::{Locked, LockedLog};
pub(crate) use reading::Reader;
pub(crate) use recovering::{Recovery, RecoveryStep};
pub(crate) use repair::Repair;
pub(crate) use roles::Applied;
pub(crate) use set::ReplicaSet;
pub(crate) use syncing::NextSync;

/// The role of this replica.
#[derive(Debug)]
pub(crate) enum Role {
    /// The role is not known yet, or the partition has no leader.
    None,
    Leader(Leadership),
    /// The replica was elected, but does not serve clients until it knows that no other replica has more
    /// records.
    Recovering(Recovery),
    Follower,
}

/// A list of broker ids. Up to four are stored without an allocation.
type Brokers = SmallVec<i32, 4>;

/// The mutable part of a partition.
pub(crate) struct PartitionState {
    pub(crate) log: Log,
    pub(crate) role: Role,
    pub(crate) leader: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) partition_epoch: i32,
    pub(crate) isr: Brokers,
    /// Whether the controller may elect this replica: it is in the ISR or is an eligible leader replica.
    may_be_elected: bool,
    /// Whether a reassignment is adding this replica.
    is_being_added: bool,
    /// Whether a reassignment is still copying the partition to this replica. It is set if the replica is
    /// outside the ISR during a reassignment, and cleared when the replica joins the ISR.
    ///
    /// This differs from `is_being_added` if the reassignment is given a new target before the replica has
    /// caught up. The metadata then lists the replica as an original one instead of one being added, and the
    /// reassignment can complete without it. `is_copy` stays set in that case.
    pub(crate) is_copy: bool,
    pub(crate) replicas: Brokers,
    pub(crate) settings: Arc<TopicSettings>,
    /// The number of truncations so far. Code that reads records without the lock compares this before and
    /// after the read, to detect that the records may have been truncated meanwhile.
    pub(crate) truncations: u64,
    /// The last leader epoch in which this replica, as a follower, confirmed that its log matches the
    /// leader's.
    pub(crate) last_matched_epoch: i32,
    /// The time of the last sync, for `flush.ms`.
    pub(crate) flushed_at_ms: i64,
    sync: SyncState,
    /// The offset up to which the log must be synced because of fetched tombstones or transaction markers
    /// that the cleaner may remove soon ([`syncing`]). It is the end of the last batch that contains any.
    expiring_end: i64,
    /// Whether the first records of each leader epoch must be synced ([`syncing`]).
    syncs_epochs: bool,
    /// The records that the log may have lost. Cleared when the replica leads, or has caught up as a
    /// follower.
    loss: Loss,
    /// Whether this follower has caught up and rejoined the ISR after losing records. The flag is reset when
    /// `loss` is cleared.
    has_rejoined: bool,
    /// How many times the log was truncated to repair a hole, which is a range of missing or damaged records
    /// ([`repair`]).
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
    /// Locked during a sync of the log, so that two syncs never overlap. The kernel would report a failed
    /// write to only one of them, and the other would appear to succeed.
    pub(crate) syncing: Mutex<()>,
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
    acks: Arc<AckQueue>,
    /// The Produce requests with acks=1 and the replica fetchers that are waiting for an fsync. Unlike the
    /// entries of `acks`, they do not wait for replication.
    sync_acks: Arc<AckQueue>,
    /// Ends the wait of a sync for more appends ([`Partition::linger`]).
    enough_appends: Condvar,
    /// The replica's traffic counters, such as bytes in and messages in.
    pub(crate) traffic: Traffic,
    /// Called after each change of the high watermark. Set only for the topics of coordinators.
    on_commit: OnceLock<OnCommit>,
    /// Lets the replica add itself to the set of active replicas and to the sync queue. Set when the node
    /// begins to host the replica.
    membership: OnceLock<Membership>,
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
        let flushed_at_ms = monotonic_ms();

        Self {
            name,
            topic_id,
            log_dir: AtomicUsize::new(log_dir),
            written_dir: AtomicUsize::new(log_dir),
            is_locked_for_syncs: AtomicBool::new(false),
            files: Mutex::new(()),
            syncing: Mutex::new(()),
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
                role: Role::None,
                leader: -1,
                leader_epoch: -1,
                partition_epoch: -1,
                isr: Brokers::new(),
                may_be_elected: false,
                is_being_added: false,
                is_copy: false,
                replicas: Brokers::new(),
                settings,
                truncations: 0,
                last_matched_epoch: -1,
                flushed_at_ms,
                sync: SyncState::default(),
                expiring_end: 0,
                syncs_epochs: false,
                loss,
                has_rejoined: false,
                repairs: 0,
                unreported_commit: None,
                activity: Activity::Used,
            }),
            waiters: Arc::new(Waiters::default()),
            acks: Arc::default(),
            sync_acks: Arc::default(),
            enough_appends: Condvar::new(),
            traffic: Traffic::default(),
            on_commit: OnceLock::new(),
            membership: OnceLock::new(),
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

    /// Takes the replica out of service, because its directory has failed.
    pub(crate) fn set_offline(&self) {
        self.offline.store(true, Ordering::Release);
        self.fail_acks(ErrorCode::KAFKA_STORAGE_ERROR);
        self.waiters.wake_all();
    }

    /// Marks the replica as deleted from this node.
    ///
    /// This also removes the replica's role, but not if its directory is stalled. To be sure that appends
    /// have stopped, the caller must call [`Partition::lose_role`] before it removes the files.
    ///
    /// Delayed requests are not completed here. That happens once the deletion is visible in the metadata
    /// cache ([`Partition::complete_delayed_requests`]).
    pub(crate) fn mark_deleted(&self) {
        self.is_marked_deleted.store(true, Ordering::Release);
        if let Some(mut state) = self.lock_unless_stalled() {
            state.role = Role::None;
        }
    }

    /// Completes all delayed requests of a deleted replica.
    pub(crate) fn complete_delayed_requests(&self) {
        self.fail_acks(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.waiters.wake_all();
    }

    /// Whether the replica was deleted from this node. If so, an IO error on its files is not a disk failure.
    pub(crate) fn is_deleted(&self) -> bool {
        self.is_marked_deleted.load(Ordering::Acquire)
    }

    /// Returns whether to log corruption in the segment with this base offset. Returns false if the previous
    /// call was for the same segment, because clients keep retrying the read and would flood the broker's
    /// log.
    pub(crate) fn is_new_damage(&self, segment: i64) -> bool {
        self.logged_damage.swap(segment, Ordering::Relaxed) != segment
    }

    /// Gives up the role, fails pending acknowledgements, and wakes all delayed requests.
    pub(crate) fn resign(&self) {
        self.lose_role();
        self.fail_acks(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.waiters.wake_all();
    }

    /// Gives up the leader or follower role, which stops appends. Does nothing if the lock's holder is hung
    /// on a failed disk, because nobody can append then anyway.
    pub(crate) fn lose_role(&self) {
        if let Ok(mut state) = self.lock_unless_offline() {
            state.role = Role::None;
        }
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

    /// Appends validated batches as the leader, and advances the high watermark if possible.
    ///
    /// This does not wake delayed fetches. That must happen after the partition's lock has been released,
    /// normally with [`Waiters::appended`]. Produce instead wakes them in `BrokerService::turn_ended`, once
    /// the connection has handled its buffered requests.
    pub(crate) fn append_as_leader(
        &self,
        state: &mut Locked<'_>,
        records: &mut [u8],
        by: impl Into<ProducerArgs>,
        now_ms: i64,
    ) -> Result<AppendInfo, AppendError> {
        debug_assert!(state.is_leader(), "{}: only a leader appends for clients", self.name);
        let ProducerArgs { origin, guard } = by.into();
        let args = AppendArgs { leader_epoch: state.leader_epoch, now_ms, origin, guard };
        let is_marker = origin != AppendOrigin::Client
            && BatchHeader::parse(records).is_ok_and(|header| header.is_control());

        self.before_write()?;
        state.prepare_append(records, now_ms);
        let write = || state.log.append_as_leader(records, args);
        let info = self.shared.stall_detector.write_inside(self.log_dir(), write)?;

        // A duplicate batch from an idempotent producer succeeds without being appended.
        let has_grown = state.log.log_end_offset() > self.log_end_offset();
        if has_grown {
            if let Role::Leader(leadership) = &mut state.role {
                leadership.appended((!is_marker).then_some(info.last_offset + 1));
            }
            self.sync_appended(state);
        }

        // Fail the append if the directory went offline while the write was blocked. Another replica may be
        // the leader by now and lack this batch, so the batch must not be acknowledged.
        if self.is_offline() {
            let reason = io::Error::other("the log directory was taken offline during the write");
            return Err(StorageError::of("append to", self.name.to_string())(reason).into());
        }
        if !has_grown {
            return Ok(info);
        }

        // Publish the new log end offset. If no follower has to acknowledge the batch, it is committed right
        // here.
        self.log_end_offset.store(state.log.log_end_offset(), Ordering::Release);
        if self.advance_high_watermark(state) {
            // Report how many bytes have become readable for waiting consumers. That is the size of this
            // batch only if a client wrote it and there are no followers. Otherwise the number is unknown: a
            // transaction marker, for example, makes earlier records readable too.
            let is_size_known = state.replicas.len() <= 1 && origin == AppendOrigin::Client;
            self.waiters.readable_soon(if is_size_known { info.bytes as i64 } else { i64::MAX });
        }

        // These counters may be updated only under the partition's lock.
        self.traffic.add_locked(Flow::BytesIn, info.bytes as u64);
        let messages = info.last_offset - info.first_offset + 1;
        self.traffic.add_locked(Flow::MessagesIn, messages.cast_unsigned());

        self.debug_check_offsets(state);
        Ok(info)
    }

    /// Makes `ack` wait until the high watermark reaches `offset`, the end of a batch that was just appended.
    /// Returns `None` if the high watermark is there already.
    ///
    /// `_appended` is not used. It only proves that the caller still holds the partition's lock.
    pub(crate) fn await_commit(
        &self,
        _appended: &PartitionState,
        offset: i64,
        ack: &mut Option<Arc<PendingAck>>,
    ) -> Option<AckEntry> {
        (self.high_watermark() < offset).then(|| self.enqueue(&self.acks, offset, ack))
    }

    fn enqueue(&self, queue: &Arc<AckQueue>, offset: i64, ack: &mut Option<Arc<PendingAck>>) -> AckEntry {
        let entry = queue.add(offset, ack.get_or_insert_default());

        // Check for an offline replica after adding the entry. `set_offline` does not take the partition's
        // lock, so it may have failed all entries just before this one was added.
        if self.is_offline() {
            self.fail_acks(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        entry
    }

    /// Advances a leader's high watermark as far as the followers' log end offsets allow. Returns whether it
    /// has moved.
    fn advance_high_watermark(&self, state: &mut PartitionState) -> bool {
        let min_isr = state.min_isr();
        let Role::Leader(leadership) = &state.role else { return false };

        // The high watermark does not advance while the ISR is smaller than `min.insync.replicas`, not even
        // for records written with acks=1 (KIP-966).
        if state.isr.len() < min_isr {
            return false;
        }

        let leader_end = state.log.log_end_offset();
        let replicated = if state.replicas.len() == 1 {
            // Without followers, there is no need to pay for reading the clock.
            leader_end
        } else {
            let now_ms = monotonic_ms();
            let lag_max_ms = state.settings.replica_lag_max_ms;
            let may_join = |id, epoch| self.may_join_isr(id, epoch);
            leadership.compute_high_watermark(&state.isr, leader_end, now_ms, lag_max_ms, may_join)
        };

        // Stop at records that are waiting for an fsync, and never move backwards.
        let committed = replicated.min(state.sync_limit());
        if committed <= self.high_watermark() {
            return false;
        }

        // Complete the waiting acks=all batches now. The `on_commit` callback must wait until the lock is
        // released.
        self.high_watermark.store(committed, Ordering::Release);
        state.log.set_high_watermark(committed);
        self.acks.committed(committed);
        state.unreported_commit = Some(committed);
        true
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

        // Do not mark the replica as active. An idle replica has no uncommitted records, so `try_commit` does
        // not change its offsets.
        self.try_commit(state.without_activating());
    }

    /// Tries to advance the high watermark over records that were appended earlier. If the high watermark
    /// moves, this wakes the delayed fetches.
    fn try_commit(&self, state: &mut PartitionState) {
        // A change of role or of `flush.messages` may have made a sync necessary.
        self.request_sync(state);

        if self.advance_high_watermark(state) {
            self.waiters.readable(i64::MAX);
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

    /// Asserts the invariants of the offsets, in debug builds.
    fn debug_check_offsets(&self, state: &PartitionState) {
        if cfg!(debug_assertions) && !self.is_offline() {
            let offsets @ Offsets { log_start, last_stable, high_watermark, log_end } = self.offsets(state);
            debug_assert!(
                [log_start, last_stable, high_watermark, log_end].is_sorted(),
                "{}: {offsets:?}",
                self.name
            );
            debug_assert_eq!(self.log_end_offset(), log_end, "{}: the copy of the log end", self.name);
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

    /// Finds the records from `offset` on.
    pub(crate) fn read(
        &self,
        state: &PartitionState,
        offset: i64,
        max_bytes: usize,
        bound: ReadBound,
        min_one_batch: bool,
    ) -> Result<LogSlice, ReadError> {
        let offsets = self.offsets(state);
        let slice = state.log.read(offset, max_bytes, offsets.bound(bound), min_one_batch)?;
        if slice.len > 0 {
            self.before_read()?;
        }
        Ok(slice)
    }
}

impl Role {
    pub(crate) fn is_follower(&self) -> bool {
        matches!(self, Self::Follower)
    }
}

impl PartitionState {
    /// The recovery point to write to the checkpoint file.
    pub(crate) fn recovery_point(&self) -> i64 {
        recovery_point(&self.log, self.loss, self.may_be_elected)
    }

    /// `min.insync.replicas`, but not more than the number of replicas.
    pub(crate) fn min_isr(&self) -> usize {
        self.settings.min_insync_replicas().min(self.replicas.len().max(1))
    }

    /// Whether this node leads the partition.
    pub(crate) fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Whether this node leads the partition, or will lead it after its recovery.
    pub(crate) fn is_elected(&self) -> bool {
        matches!(self.role, Role::Leader(_) | Role::Recovering(_))
    }

    /// Checks the leader epoch that a client has sent. An epoch of -1 skips the check (KIP-320).
    pub(crate) fn check_epoch(&self, current_leader_epoch: i32) -> Result<(), ErrorCode> {
        if current_leader_epoch == -1 || current_leader_epoch == self.leader_epoch {
            Ok(())
        } else if current_leader_epoch < self.leader_epoch {
            Err(ErrorCode::FENCED_LEADER_EPOCH)
        } else {
            Err(ErrorCode::UNKNOWN_LEADER_EPOCH)
        }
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

    use super::*;
    use crate::config::{BrokerConfig, SettingsSource};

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

    pub(crate) fn append(partition: &Partition, state: &mut Locked<'_>) -> Result<AppendInfo, AppendError> {
        let mut batch = protocol::batch::BatchBuilder::new(0);
        batch.push_pair(0, None, Some(b"v"));
        partition.append_as_leader(state, &mut batch.build(), AppendOrigin::Client, 0)
    }

    #[test]
    fn sync_acknowledges_only_records_appended_before_it_began() {
        let dir = tempfile::tempdir().unwrap();
        let partition = partition(&dir.path().join("t-0"), 1);
        let produce = || {
            let mut state = partition.lock();
            let end = append(&partition, &mut state).unwrap().last_offset + 1;
            partition.await_sync(&state, end, &mut None).unwrap()
        };
        let early = produce();
        let job = partition.lock().log.prepare_flush(i64::MAX).unwrap().unwrap();
        let late = produce();
        assert_eq!((partition.high_watermark(), early.result()), (0, None));
        partition.lock().log.complete_flush(job, Ok(())).unwrap();
        assert_ne!(partition.end_sync(1, std::time::Duration::ZERO), NextSync::None);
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
