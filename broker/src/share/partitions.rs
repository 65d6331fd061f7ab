//! The share partitions that this broker leads, for all groups.
//!
//! A share partition is loaded from the share coordinator at the first fetch. It is unloaded when this broker
//! loses the leadership, or when the group's last session ends. Acknowledgements are persisted by separate
//! tasks, which continue if the member disconnects.
//!
//! The leader is not notified when an administrator alters a group's offsets or deletes the group. Both
//! operations require an empty group, but a session can outlive its member and keep the share partition
//! loaded, with stale state. The leader therefore checks its state against the share coordinator whenever
//! fetching resumes after an idle period.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use coordinator::Timers;
use coordinator::share::{PartitionState, ShareKey, StateRequest};
use dashmap::DashMap;
use metadata::config::{Overrides, ShareGroupConfig, ShareStart, Value};
use metadata::image::{ConfigResource, MetadataImage, resource_type};
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::features::SHARE_VERSION;
use protocol::internal_topics::share_state::StateBatch;
use storage::log::offset_for_timestamp;
use tokio::sync::{Notify, OnceCell, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::config::SettingsSource;
use crate::metadata_cache::MetadataCache;
use crate::metrics::{Acknowledged, SharePartitionSnapshot, ShareSnapshot};
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{LockedLog, Partition};
use crate::replica::waiters::Waiters;

use super::in_flight::{ARCHIVING, AcquireLimit, InFlight, Limits, Lock, Write};
use super::sessions::{Member, PAUSE_BEFORE_RECHECK, ShareSessions, TopicPartition};
use super::{
    AcknowledgeError, Acknowledgement, AcquiredRange, DeadLetterQueues, FetchedBatch, Outcome, Persister,
};

/// The maximum time that a group's share partitions stay loaded after its last session ends, to finish
/// writing dead-letter records.
const ARCHIVING_TIMEOUT: Duration = Duration::from_secs(30);
/// The initial and the maximum backoff for retrying a dead-letter write.
const ARCHIVING_BACKOFF: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(2));

/// The state of one topic partition for one share group.
pub(crate) struct SharePartition {
    key: ShareKey,
    /// The state epoch and the leader epoch.
    epochs: (i32, i32),
    /// The in-flight records, or `None` once the share partition has been unloaded.
    records: Mutex<Option<InFlight>>,
    /// When a fetch last began or ended.
    used_ms: AtomicI64,
    /// The metadata offset at which the group's [`Limits`] were last read.
    limits_of: AtomicI64,
    /// Held while dead-letter records are written.
    archiving: tokio::sync::Mutex<()>,
    /// Fetches that wait for records to become available.
    pub(crate) waiters: Arc<Waiters>,
}

/// A member's request to acquire records.
#[derive(Clone, Debug)]
pub(crate) struct AcquireRequest {
    pub(crate) member: Arc<str>,
    pub(crate) portion: AcquireLimit,
    /// The duration of the acquisition lock.
    pub(crate) lock_ms: i32,
}

/// The share partitions that this broker leads, for all groups.
pub(crate) struct SharePartitions {
    dead_letter_queues: DeadLetterQueues,
    persister: Persister,
    replicas: Arc<ReplicaManager>,
    metadata: Arc<MetadataCache>,
    settings: Arc<SettingsSource>,
    pub(crate) sessions: ShareSessions,
    /// Receives the member and the session number of each session whose connection has closed. Only
    /// [`SharePartitions::run`] uses this receiver.
    abandoned: tokio::sync::Mutex<mpsc::UnboundedReceiver<(Member, u64)>>,
    /// The loaded share partitions of each group, by group id. A group's entry is removed when its last
    /// partition is unloaded.
    open: DashMap<Arc<str>, GroupPartitions>,
    started: Instant,
    /// The total time by which the control API has moved the clock for acquisition locks forward.
    advanced_ms: AtomicI64,
    /// When the next lock of each share partition expires.
    timers: Mutex<Timers<ShareKey>>,
    timer_changed: Notify,
    acknowledged: Acknowledged,
}

/// The broker components and settings that the share partitions depend on.
pub(crate) struct Dependencies {
    pub(crate) persister: Persister,
    pub(crate) dead_letter_queues: DeadLetterQueues,
    pub(crate) replicas: Arc<ReplicaManager>,
    pub(crate) metadata: Arc<MetadataCache>,
    pub(crate) settings: Arc<SettingsSource>,
    /// `group.share.max.share.sessions`.
    pub(crate) max_sessions: usize,
}

impl SharePartition {
    /// Returns whether the share partition was unloaded, for example because this broker lost the leadership
    /// or the persisted state was replaced.
    pub(crate) fn is_unloaded(&self) -> bool {
        self.records.lock().is_none()
    }

    /// Returns the next offset that can be acquired, or `None` if no record is available within the in-flight
    /// limit.
    pub(crate) fn next_offset(&self) -> Result<Option<i64>, ErrorCode> {
        let records = self.records.lock();
        Ok(records.as_ref().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?.next_offset())
    }
}

impl SharePartitions {
    pub(crate) fn new(dependencies: Dependencies) -> Arc<Self> {
        let Dependencies { persister, dead_letter_queues, replicas, metadata, settings, max_sessions } =
            dependencies;
        let (sessions, abandoned) = ShareSessions::new(max_sessions);
        Arc::new(Self {
            dead_letter_queues,
            persister,
            replicas,
            metadata,
            settings,
            sessions,
            abandoned: tokio::sync::Mutex::new(abandoned),
            open: DashMap::new(),
            started: Instant::now(),
            advanced_ms: AtomicI64::new(0),
            timers: Mutex::new(Timers::default()),
            timer_changed: Notify::new(),
            acknowledged: Acknowledged::default(),
        })
    }

    /// Returns the client for the share coordinators.
    pub(crate) fn persister(&self) -> &Persister {
        &self.persister
    }

    /// Returns a group's configuration. Its overrides are clamped to the broker's minimum and maximum values,
    /// which may have changed since the overrides were set.
    pub(crate) fn group_config(&self, image: &MetadataImage, group: &str) -> ShareGroupConfig {
        let own = image.configs.of(&ConfigResource { kind: resource_type::GROUP, name: group.to_owned() });
        self.settings.with_layers(image, |layers| {
            let mut config = ShareGroupConfig::of(&own, layers);
            for (key, value) in [
                ("share.record.lock.duration.ms", &mut config.record_lock_ms),
                ("share.delivery.count.limit", &mut config.delivery_count_limit),
                ("share.partition.max.record.locks", &mut config.max_record_locks),
            ] {
                let bound = |prefix| match layers.value(&key.replacen("share", prefix, 1))? {
                    Value::Integer(bound) => i32::try_from(bound).ok(),
                    _ => None,
                };
                if Overrides::get(&own, key).is_some()
                    && let (Some(min), Some(max)) = (bound("group.share.min"), bound("group.share.max"))
                {
                    *value = (*value).max(min).min(max);
                }
            }
            config
        })
    }

    fn limits(&self, image: &MetadataImage, group: &str) -> Limits {
        let config = self.group_config(image, group);
        Limits {
            records: config.max_record_locks.into(),
            deliveries: i16::try_from(config.delivery_count_limit).unwrap_or(i16::MAX),
            has_dead_letter_queue: config.dead_letter_queue.is_some()
                && image.features.level(SHARE_VERSION) >= 2,
        }
    }

    /// Refreshes the limits of a share partition if the metadata has changed.
    fn refresh_limits(&self, partition: &SharePartition) {
        let image = self.metadata.image();
        let offset = image.provenance.last_offset;
        if partition.limits_of.load(Ordering::Acquire) < offset {
            let limits = self.limits(&image, &partition.key.group);
            if let Some(in_flight) = &mut *partition.records.lock()
                && partition.limits_of.fetch_max(offset, Ordering::Release) < offset
            {
                in_flight.set_limits(limits);
            }
        }
    }

    /// Releases records when their acquisition locks expire or their member disconnects. Runs until `cancel`
    /// is cancelled.
    pub(crate) async fn run(self: Arc<Self>, cancel: CancellationToken) {
        let mut abandoned = self.abandoned.lock().await;
        loop {
            let next_ms = self.timers.lock().next_ms();
            let next_expiry = async {
                match next_ms {
                    Some(at) => tokio::time::sleep(clock::millis(at - self.now_ms())).await,
                    None => std::future::pending().await,
                }
            };

            tokio::select! {
                () = cancel.cancelled() => return,
                () = self.timer_changed.notified() => {}
                Some((member, number)) = abandoned.recv() => self.end_session(&member, Some(number)),
                () = next_expiry => self.expire(),
            }
        }
    }

    fn now_ms(&self) -> i64 {
        let elapsed_ms = i64::try_from(self.started.elapsed().as_millis()).unwrap_or(i64::MAX);
        elapsed_ms.saturating_add(self.advanced_ms.load(Ordering::Relaxed))
    }

    /// Advances the clock for acquisition locks, and releases the records whose locks have expired.
    /// `advanced_ms` is the total of all advances so far.
    pub(crate) fn age_locks(self: &Arc<Self>, advanced_ms: i64) {
        self.advanced_ms.fetch_max(advanced_ms, Ordering::Relaxed);
        self.expire();
        self.timer_changed.notify_one();
    }

    fn expire(self: &Arc<Self>) {
        let now_ms = self.now_ms();
        loop {
            let due = self.timers.lock().pop_due(now_ms);
            let Some(key) = due else { return };
            let Some(partition) = self.get(&key) else { continue };

            let mut records = partition.records.lock();
            let Some(in_flight) = &mut *records else { continue };
            let write = in_flight.expire(now_ms);
            self.arm(&partition, in_flight);
            drop(records);

            if let Some(write) = write {
                partition.waiters.wake_all();
                self.archive_later(&partition, &write.batches);
                // If this write fails, the next leader delivers the records once more.
                self.persist_later(partition, write);
            }
        }
    }

    /// Sets the timer for the next lock expiry.
    fn arm(&self, partition: &SharePartition, records: &InFlight) {
        let Some(at) = records.next_expiry_ms() else { return };
        let mut timers = self.timers.lock();
        let is_first = timers.next_ms().is_none_or(|next| at < next);
        timers.set(partition.key.clone(), at);
        drop(timers);
        if is_first {
            self.timer_changed.notify_one();
        }
    }

    /// Returns the share partition if it is already loaded.
    pub(crate) fn get(&self, key: &ShareKey) -> Option<Arc<SharePartition>> {
        let partition = self.open.get(&key.group)?.get(&(key.topic, key.partition))?.get()?.clone();
        self.refresh_limits(&partition);
        Some(partition)
    }

    /// Returns the share partition, loading it first if necessary.
    pub(crate) async fn load(self: &Arc<Self>, key: &ShareKey) -> Result<Arc<SharePartition>, ErrorCode> {
        // Concurrent fetches share one cell, so that the state is loaded only once.
        let topic_partition = (key.topic, key.partition);
        let cell =
            self.open.entry(key.group.clone()).or_default().entry(topic_partition).or_default().clone();
        let loaded = cell.get_or_try_init(|| self.initialize(key)).await.cloned();

        // Remove the empty cell after a failure, so that failed loads do not accumulate in the map.
        if loaded.is_err() {
            self.open.remove_if_mut(&key.group, |_, open| {
                if open.get(&topic_partition).is_some_and(|cell| !cell.initialized()) {
                    open.remove(&topic_partition);
                }
                open.is_empty()
            });
        }
        loaded.inspect(|partition| self.refresh_limits(partition))
    }

    /// Builds a share partition from the state that the share coordinator has persisted.
    async fn initialize(self: &Arc<Self>, key: &ShareKey) -> Result<Arc<SharePartition>, ErrorCode> {
        let partition = self.replicas.by_id(key.topic, key.partition)?;
        let leader_epoch = leader_epoch(&partition)?;

        // Reading the state also fences earlier leaders.
        let read = StateRequest::Read { leader_epoch };
        let state = self.persister.send(key, &read).await;
        if matches!(state, Err(ErrorCode::FENCED_LEADER_EPOCH))
            && let Ok(stored) = self.persister.send(key, &StateRequest::Summary).await
        {
            // FENCED_LEADER_EPOCH usually means that there is a newer leader. But after the metadata is
            // restored from a backup, the partition's leader epoch may stay below the one that the share
            // coordinator has stored. So request that the controller raise the partition's epoch above the
            // stored one.
            //
            // The summary does not report the stored epoch if the group's offsets were reset. But this leader
            // was fenced, so the stored epoch is at least its own epoch plus one.
            let fencing = stored.leader_epoch.max(leader_epoch.saturating_add(1));
            self.replicas.raise_epoch_above(partition.clone(), fencing);
        }
        let state = state.map_err(client_error)?;

        // A start offset of -1 means that no leader has chosen one for this group yet.
        let epochs = (state.state_epoch, leader_epoch);
        let start = match state.start_offset {
            -1 => self.choose_start(key, &partition, epochs).await?,
            known => known,
        };

        let in_flight = InFlight::new(&state, start, self.limits(&self.metadata.image(), &key.group));
        let partition = Arc::new(SharePartition {
            key: key.clone(),
            epochs,
            records: Mutex::new(Some(in_flight)),
            used_ms: AtomicI64::new(self.now_ms()),
            limits_of: AtomicI64::new(-1),
            archiving: tokio::sync::Mutex::default(),
            waiters: Arc::default(),
        });

        // Resume any dead-letter writes that were unfinished when the partition was last loaded.
        self.archive_later(&partition, &state.batches);
        Ok(partition)
    }

    /// Updates the time of last use when a fetch begins or ends. Returns whether the partition was idle for
    /// so long that its state must be checked against the share coordinator.
    pub(crate) fn record_use(&self, partition: &SharePartition) -> bool {
        let now_ms = self.now_ms();
        now_ms - partition.used_ms.swap(now_ms, Ordering::Relaxed) >= PAUSE_BEFORE_RECHECK.as_millis() as i64
    }

    /// Unloads a share partition if the share coordinator has replaced its state, or has seen a newer leader.
    pub(crate) async fn confirm(self: Arc<Self>, partition: Arc<SharePartition>) {
        let Ok(state) = self.persister.send(&partition.key, &StateRequest::Summary).await else { return };
        let (state_epoch, leader_epoch) = partition.epochs;
        // A different state epoch shows that the state was replaced. But a group that was deleted and
        // recreated can have the same state epoch as before, so also check for a missing start offset.
        let is_replaced =
            state.state_epoch != state_epoch || state.start_offset < 0 || state.leader_epoch > leader_epoch;
        if is_replaced {
            self.unload(&partition);
        }
    }

    /// Chooses the start offset of a new group (`share.auto.offset.reset`), and persists it so that the next
    /// leader does not choose again.
    async fn choose_start(
        &self,
        key: &ShareKey,
        partition: &Arc<Partition>,
        epochs: (i32, i32),
    ) -> Result<i64, ErrorCode> {
        let start = match self.group_config(&self.metadata.image(), &key.group).start {
            ShareStart::Latest => partition.high_watermark(),
            ShareStart::Earliest => log_start(partition)?,
            ShareStart::Ago(ms) => {
                let (searched, since_ms) = (partition.clone(), clock::now_ms().saturating_sub(ms));
                let end = partition.high_watermark();
                let search = move || {
                    let lock = || searched.lock_unless_offline().map(LockedLog).map_err(|_| SearchFailed);
                    offset_for_timestamp(lock, since_ms)
                };
                let found = self.replicas.read_blocking(partition.log_dir(), search).await;
                let found = found.ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
                let found = found.map_err(|SearchFailed| ErrorCode::KAFKA_STORAGE_ERROR)?;
                found.map_or(end, |found| found.offset.min(end))
            }
        };

        let write = StateRequest::Write { epochs, start_offset: start, finished: 0, batches: Vec::new() };
        self.persister.send(key, &write).await.map_err(client_error)?;
        Ok(start)
    }

    /// Acquires records for a member. `batches` were read from the log, starting at offset `from`.
    pub(crate) fn acquire(
        self: &Arc<Self>,
        partition: &Arc<SharePartition>,
        from: i64,
        batches: &[FetchedBatch],
        acquisition: &AcquireRequest,
    ) -> Vec<AcquiredRange> {
        let lock = self.lock(&acquisition.member, acquisition.lock_ms);
        let mut records = partition.records.lock();
        let Some(in_flight) = &mut *records else { return Vec::new() };

        let start = in_flight.start();
        let acquired = in_flight.acquire(from, batches, &lock, acquisition.portion);
        self.arm(partition, in_flight);

        if acquired.is_empty() && in_flight.start() > start {
            // The fetch found only transaction markers and aborted records. They are never acknowledged, so
            // persist the new start offset now.
            self.persist_later(partition.clone(), in_flight.progress());
        }
        acquired
    }

    /// Applies a new log start offset. Returns whether that changed the next offset to fetch.
    pub(crate) fn log_starts_at(self: &Arc<Self>, partition: &Arc<SharePartition>, offset: i64) -> bool {
        let mut records = partition.records.lock();
        let Some(in_flight) = &mut *records else { return false };
        let (start, next) = (in_flight.start(), in_flight.next_offset());
        in_flight.log_starts_at(offset);
        if in_flight.start() > start {
            // Persist the new start offset now. Nobody acknowledges deleted records, so they would otherwise
            // count as lag.
            self.persist_later(partition.clone(), in_flight.progress());
        }
        in_flight.next_offset() != next
    }

    fn lock(&self, member: &Arc<str>, lock_ms: i32) -> Lock {
        Lock { member: member.clone(), until_ms: self.now_ms() + i64::from(lock_ms) }
    }

    /// Applies a member's acknowledgements. Renewed locks last for `lock_ms`. The write to the share
    /// coordinator starts immediately, and the returned future yields the result of that write.
    pub(crate) fn acknowledge(
        self: &Arc<Self>,
        key: &ShareKey,
        member: &Arc<str>,
        lock_ms: i32,
        acks: &[Acknowledgement],
    ) -> impl Future<Output = Result<(), AcknowledgeError>> + Send + use<> {
        let lock = self.lock(member, lock_ms);
        let missing = match self.metadata.image().topics.by_id(key.topic) {
            Some(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            None => ErrorCode::UNKNOWN_TOPIC_ID,
        };

        let begun = self.get(key).ok_or(missing.into()).and_then(|partition| {
            let renews = acks.iter().any(|ack| ack.outcomes.contains(&Outcome::Renewed));
            if renews && !self.group_config(&self.metadata.image(), &key.group).may_renew {
                let message = Some("Renewing acquisition locks is not enabled for the group.");
                return Err(AcknowledgeError { code: ErrorCode::INVALID_RECORD_STATE, message });
            }

            // Mark the records as persisting while `records` is locked. Unlock it before the write to the
            // coordinator, so that other members are not blocked.
            let mut records = partition.records.lock();
            let in_flight = records.as_mut().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
            let write = in_flight.acknowledge(&lock, acks)?;
            self.arm(&partition, in_flight);
            drop(records);

            self.count(acks);
            Ok(self.persist_and_complete(partition, write))
        });
        async move { Ok(begun?.await.unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR))?) }
    }

    fn count(&self, acks: &[Acknowledgement]) {
        for ack in acks {
            for outcome in &ack.outcomes {
                let records = if ack.outcomes.len() == 1 { ack.last - ack.first + 1 } else { 1 };
                let counted = if *outcome == Outcome::Gap { Outcome::Rejected } else { *outcome };
                self.acknowledged.0[counted as usize].fetch_add(records.cast_unsigned(), Ordering::Relaxed);
            }
        }
    }

    /// Returns a snapshot of the sessions and in-flight records, for metrics.
    pub(crate) fn snapshot(&self) -> ShareSnapshot {
        let image = self.metadata.image();
        let cells: Vec<_> =
            self.open.iter().flat_map(|group| Vec::from_iter(group.values().cloned())).collect();
        let open = cells.iter().filter_map(|cell| {
            let partition = cell.get()?;
            let (records, ranges) = partition.records.lock().as_ref()?.size();
            let ShareKey { group, topic, partition } = partition.key.clone();
            let topic = image.topics.by_id(topic)?.name.to_string();
            Some(SharePartitionSnapshot { group, topic, partition, records, ranges })
        });
        let mut partitions: Vec<_> = open.collect();
        partitions.sort_unstable();
        let acknowledged = self.acknowledged.counts();
        ShareSnapshot { sessions: self.sessions.size(), acknowledged, partitions }
    }

    /// Ends a member's session, and releases its records. If `number` is given, the session is ended only if
    /// it has that number. This keeps the closing of an old connection from ending the member's newer
    /// session.
    pub(crate) fn end_session(self: &Arc<Self>, member: &Member, number: Option<u64>) {
        // Release the member's records in each partition of its session.
        let mut writes = Vec::new();
        for (topic, partition) in self.sessions.end(member, number) {
            let key = ShareKey { group: member.group.clone(), topic, partition };
            let Some(partition) = self.get(&key) else { continue };
            let write = partition.records.lock().as_mut().map(|records| records.release(&member.id));
            if let Some(write) = write.filter(|write| !write.batches.is_empty()) {
                writes.push(self.persist_and_complete(partition, write));
            }
        }

        let (this, group) = (self.clone(), member.group.clone());
        net::tasks::spawn(async move {
            for write in writes {
                // If a write fails, its records are delivered again later.
                let _ = write.await;
            }

            // Finish the dead-letter writes for all of the group's partitions, not only this session's,
            // because all of them may be unloaded below.
            let partitions: Vec<_> = match this.open.get(&group) {
                Some(open) => open.values().filter_map(|cell| cell.get().cloned()).collect(),
                None => Vec::new(),
            };

            // Records that are not archived before the timeout are handled when the partition is next loaded.
            let archived = async {
                for partition in partitions {
                    this.archive(&partition).await;
                }
            };
            let _ = tokio::time::timeout(ARCHIVING_TIMEOUT, archived).await;

            // If the group has no sessions left, unload its partitions. An administrator can change the
            // offsets of an empty group without this leader being notified, so loaded state could become
            // stale.
            this.sessions.if_unused(&group, || this.forget_of(&group, |_| true));
        });
    }

    /// Spawns a task that persists `write`, and then applies it or rolls it back.
    fn persist_and_complete(
        self: &Arc<Self>,
        partition: Arc<SharePartition>,
        write: Write,
    ) -> tokio::task::JoinHandle<Result<(), ErrorCode>> {
        let this = self.clone();
        net::tasks::spawn(async move {
            // A request that only renews locks has no state change to persist.
            let written =
                if write.batches.is_empty() { Ok(()) } else { this.persist(&partition, &write).await };

            let mut records = partition.records.lock();
            if let Some(in_flight) = &mut *records {
                let has_news = in_flight.complete_write(&write, written.is_ok());
                this.arm(&partition, in_flight);
                drop(records);
                if has_news {
                    partition.waiters.wake_all();
                }
                this.archive_later(&partition, &write.batches);
            }
            written
        })
    }

    /// Starts writing dead-letter records, if any of these batches is in the archiving state.
    fn archive_later(self: &Arc<Self>, partition: &Arc<SharePartition>, batches: &[StateBatch]) {
        if batches.iter().any(|batch| batch.delivery_state == ARCHIVING) {
            let (this, partition) = (self.clone(), partition.clone());
            net::tasks::spawn(async move { this.archive(&partition).await });
        }
    }

    /// Writes dead-letter records until none is left or the share partition is unloaded. Any that remain are
    /// written when the share partition is next loaded.
    async fn archive(&self, partition: &SharePartition) {
        let _guard = partition.archiving.lock().await;
        let (mut pause, mut has_warned) = (ARCHIVING_BACKOFF.0, false);
        loop {
            let Some(letters) = partition.records.lock().as_ref().and_then(InFlight::dead_letters) else {
                return;
            };

            let config = self.group_config(&self.metadata.image(), &partition.key.group);
            let last = match self.dead_letter_queues.write(&partition.key, &config, letters).await {
                Ok(last) => last,
                Err(error) => {
                    // Warn once, and only when the backoff has reached its maximum.
                    if pause == ARCHIVING_BACKOFF.1 && !std::mem::replace(&mut has_warned, true) {
                        let group = &partition.key.group;
                        tracing::warn!(
                            "Records of the share group {group} are waiting to be written to its \
                             dead-letter queue: {error}"
                        );
                    }
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(ARCHIVING_BACKOFF.1);
                    continue;
                }
            };

            // Archiving can advance the start offset, which makes room for waiting fetches.
            let write =
                partition.records.lock().as_mut().map(|records| records.archived(letters.first, last));
            partition.waiters.wake_all();
            if let Some(write) = write {
                // If this fails, the next leader writes the dead-letter records again.
                let _ = self.persist(partition, &write).await;
            }
        }
    }

    /// Persists, in the background, a change that has already taken effect in memory.
    fn persist_later(self: &Arc<Self>, partition: Arc<SharePartition>, write: Write) {
        let this = self.clone();
        net::tasks::spawn(async move { this.persist(&partition, &write).await });
    }

    /// Writes a state change to the share coordinator.
    async fn persist(&self, partition: &SharePartition, write: &Write) -> Result<(), ErrorCode> {
        let request = StateRequest::Write {
            epochs: partition.epochs,
            start_offset: write.start_offset,
            finished: write.finished,
            batches: write.batches.clone(),
        };
        let written = self.persister.send(&partition.key, &request).await.map_err(client_error);

        if let Err(error) = written {
            tracing::debug!(
                group = &*partition.key.group,
                error = error.name(),
                "cannot write a share state"
            );
            if error == ErrorCode::NOT_LEADER_OR_FOLLOWER {
                // There is a newer leader, or the state was replaced. The next fetch reloads the share
                // partition.
                self.unload(partition);
            }
        }
        written.map(|_: PartitionState| ())
    }

    /// Unloads the partitions whose leadership this broker has lost.
    pub(crate) fn resign(&self, lost: &HashSet<TopicPartition>) {
        if !lost.is_empty() && !self.open.is_empty() {
            self.open.retain(|_, open| forget_in(open, |partition| lost.contains(partition)));
        }
    }

    /// Unloads this share partition. Does nothing if a newer instance has been loaded for the same key.
    fn unload(&self, partition: &SharePartition) {
        if self.get(&partition.key).is_some_and(|known| std::ptr::eq(&*known, partition)) {
            self.forget(&partition.key);
        }
    }

    fn forget(&self, key: &ShareKey) {
        self.forget_of(&key.group, |partition| *partition == (key.topic, key.partition));
    }

    fn forget_of(&self, group: &str, is_selected: impl Fn(&TopicPartition) -> bool) {
        self.open.remove_if_mut(group, |_, open| !forget_in(open, is_selected));
    }
}

/// The share partitions of one group, loaded or being loaded.
type GroupPartitions = HashMap<TopicPartition, Arc<OnceCell<Arc<SharePartition>>>>;

/// Unloads the matching partitions of a group. Returns whether the group still has any partitions.
fn forget_in(open: &mut GroupPartitions, is_selected: impl Fn(&TopicPartition) -> bool) -> bool {
    for (_, cell) in open.extract_if(|partition, _| is_selected(partition)) {
        if let Some(partition) = cell.get() {
            partition.records.lock().take();
            partition.waiters.wake_all();
        }
    }
    !open.is_empty()
}

/// An offset lookup by timestamp failed.
struct SearchFailed;

impl From<storage::ReadError> for SearchFailed {
    fn from(error: storage::ReadError) -> Self {
        tracing::warn!("cannot look up a share group's start offset by timestamp: {error}");
        Self
    }
}

fn leader_epoch(partition: &Partition) -> Result<i32, ErrorCode> {
    let state = partition.lock_unless_hung().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
    if state.is_leader() { Ok(state.leader_epoch) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
}

/// Returns the log start offset of a partition.
pub(crate) fn log_start(partition: &Partition) -> Result<i64, ErrorCode> {
    let state = partition.lock_unless_hung().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
    Ok(partition.offsets(&state).log_start)
}

/// Maps an error from the share coordinator to the error that the member gets.
fn client_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::NETWORK_EXCEPTION => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::FENCED_STATE_EPOCH => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => error,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fenced_state_epoch_is_reported_as_not_leader() {
        assert_eq!(client_error(ErrorCode::FENCED_STATE_EPOCH), ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert_eq!(client_error(ErrorCode::INVALID_REQUEST), ErrorCode::UNKNOWN_SERVER_ERROR);
    }
}
