//! The shards of one coordinator: locks, timers, parked requests, and the leadership of the partitions.
//!
//! A request takes effect during the method call, and the returned [`ResponseFuture`] only waits for the
//! response. The requests of one connection therefore take effect in order, and dropping a reply cancels
//! nothing.
//!
//! Each shard has one mutex. It is held for a whole request or timer, including the append, but never across
//! an await.
//!
//! The time of each shard's next timer is called its alarm. A single task ([`Coordinator::run`]) sleeps until
//! the earliest alarm of all shards.
//!
//! Locks are taken in this order: the shard, the partition's log (inside [`TopicLog::append`]), and the set
//! of alarms.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dashmap::DashMap;
use metadata::delta::MetadataDelta;
use net::tasks::{changes, lock};
use parking_lot::{Mutex, MutexGuard};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, NO_SEQUENCE};
use protocol::compress::Codec;
use storage::{AppendOrigin, ProducerArgs};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::partition::partition_for;
use super::{
    Appended, Cx, DeletedTopics, Entry, Load, Now, ResponseFuture, Shard, ShardLog, Token, TopicLog,
    TransactionalBatch,
};

/// How long a request waits for a shard's lock. It gives up earlier if the disk is stalled, and waits longer
/// if [`TopicLog::request_wait`] is longer.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before a retry, either when a shard's timers could not fire because its lock was unavailable, or
/// when removing the state of deleted topics has failed.
const RETRY_BACKOFF_MS: i64 = 1_000;
/// The longest time between two checks of [`Coordinator::in_each_shard`].
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A coordinator. It has a shard for each partition of its internal topic that this broker leads.
pub struct Coordinator<S: Shard> {
    pub(crate) shared: S::Shared,
    log: Arc<dyn TopicLog>,
    codec: Codec,
    shards: DashMap<i32, Arc<Cell<S>>>,
    partitions: AtomicI32,
    next_token: AtomicU64,
    started: Instant,
    /// Each shard's alarm: the time of its next timer on the monotonic clock, and its partition.
    deadlines: Mutex<BTreeSet<(i64, i32)>>,
    deadline_changed: Notify,
}

/// The slot of one partition: its shard behind a lock, and the updates that are queued outside the lock.
pub(crate) struct Cell<S: Shard> {
    partition: i32,
    /// The newest known high watermark. The shard may not have processed it yet.
    high_watermark: AtomicI64,
    /// The high watermark that the shard has processed.
    applied_watermark: AtomicI64,
    /// Whether the shard has yet to process a topic deletion.
    has_deleted_topics: AtomicBool,
    /// The topic deletions that the shard has yet to process. A deletion is added here before
    /// `has_deleted_topics` is set.
    deleted_topics: Mutex<Vec<Arc<DeletedTopics>>>,
    inner: Mutex<Inner<S>>,
}

struct Inner<S: Shard> {
    state: CellState<S>,
    /// The parked requests.
    waiting: HashMap<Token, oneshot::Sender<S::Response>>,
    /// The time of this shard's entry in `Coordinator::deadlines`, if it has one.
    shard_deadline: Option<i64>,
    /// When to retry a failed removal of deleted topics.
    retry_drop_at: Option<i64>,
}

enum CellState<S: Shard> {
    Loading {
        epoch: i32,
        /// The unique number of the load in progress. The result of any other load is discarded.
        load: u64,
    },
    Active {
        epoch: i32,
        shard: Box<S>,
    },
    /// This broker does not lead the partition. It can become the leader again only in an epoch after this
    /// one.
    Resigned {
        epoch: i32,
    },
}

impl<S: Shard> CellState<S> {
    fn epoch(&self) -> i32 {
        match self {
            CellState::Loading { epoch, .. }
            | CellState::Resigned { epoch }
            | CellState::Active { epoch, .. } => *epoch,
        }
    }

    fn is_waiting_for(&self, by: &Load<S>) -> bool {
        matches!(self, CellState::Loading { load, .. } if *load == by.number)
    }
}

/// The log of one partition of the coordinator's topic.
struct PartitionLog<'a> {
    log: &'a dyn TopicLog,
    partition: i32,
    codec: Codec,
    base_sequence: i32,
}

impl ShardLog for PartitionLog<'_> {
    fn append(&self, leader_epoch: i32, entries: &[Entry], now: Now) -> Result<Appended, ErrorCode> {
        // As in Kafka: record offsets in the batch begin at 0, and there is no producer id.
        let mut batch = BatchBuilder::new(0).producer(-1, -1, self.base_sequence).codec(self.codec, None);
        for entry in entries {
            batch.push_pair(now.wall_ms, Some(&entry.key), entry.value.as_deref());
        }
        self.log.append(self.partition, leader_epoch, batch.build())
    }

    fn append_transactional(
        &self,
        leader_epoch: i32,
        batch: TransactionalBatch<'_>,
        now: Now,
    ) -> Result<Appended, ErrorCode> {
        let (writer, entries) = match batch {
            TransactionalBatch::Marker(marker) => {
                let by = marker.origin().into();
                return self.log.append_guarded(self.partition, leader_epoch, marker.batch(now.wall_ms), by);
            }
            TransactionalBatch::Records(writer, entries) => (writer, entries),
        };

        let mut batch = BatchBuilder::new(0)
            .producer(writer.producer_id, writer.producer_epoch, NO_SEQUENCE)
            .transactional(true)
            .codec(self.codec, None);
        for entry in entries {
            batch.push_pair(now.wall_ms, Some(&entry.key), entry.value.as_deref());
        }

        let by = ProducerArgs { origin: AppendOrigin::Coordinator, guard: writer.guard };
        self.log.append_guarded(self.partition, leader_epoch, batch.build(), by)
    }

    fn delete_before(&self, offset: i64) {
        self.log.delete_before(self.partition, offset);
    }
}

impl<S: Shard> Coordinator<S> {
    /// Creates a coordinator that leads no partition yet. Its timers need the task [`Coordinator::run`].
    /// `partitions` is the partition count to assume until the topic exists. Records are compressed with
    /// `codec`.
    pub(crate) fn start(
        shared: S::Shared,
        log: Arc<dyn TopicLog>,
        partitions: i32,
        codec: Codec,
    ) -> Arc<Self> {
        Arc::new(Self {
            shared,
            log,
            codec,
            shards: DashMap::new(),
            partitions: AtomicI32::new(partitions),
            next_token: AtomicU64::new(0),
            started: Instant::now(),
            deadlines: Mutex::new(BTreeSet::new()),
            deadline_changed: Notify::new(),
        })
    }

    /// Sets the number of partitions of the coordinator's topic, once the topic exists.
    pub fn set_partitions(&self, count: i32) {
        self.partitions.store(count.max(1), Ordering::Relaxed);
    }

    /// The partition that owns a group id or a transactional id.
    pub fn partition_for(&self, id: &str) -> i32 {
        partition_for(id, self.partitions.load(Ordering::Relaxed))
    }

    /// Fires the timers of all shards until `shutdown`.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        loop {
            let next = self.deadlines.lock().first().map(|(at, _)| *at);
            // Sleep until the exact time of the alarm. If the task woke even slightly earlier, it would have
            // to sleep a second time.
            let wake = next.map(|at| self.started + Duration::from_millis(at.max(0).cast_unsigned()));

            tokio::select! {
                biased;
                () = shutdown.cancelled() => return,
                () = self.deadline_changed.notified() => {}
                () = sleep_until(wake) => self.fire_due_timers().await,
            }
        }
    }

    /// Fires the timers of each shard whose alarm is due.
    async fn fire_due_timers(&self) {
        let now = self.now().monotonic_ms;
        loop {
            // Release the lock on the alarms before locking the shard, which comes first in the lock order.
            let partition = {
                let mut deadlines = self.deadlines.lock();
                match deadlines.first() {
                    Some((at, _)) if *at <= now => deadlines.pop_first().map(|(_, partition)| partition),
                    _ => None,
                }
            };
            let Some(partition) = partition else { return };

            if let Some(cell) = self.cell(partition) {
                let Ok(mut inner) = cell.lock(&*self.log) else {
                    // The shard's lock is unavailable, perhaps because of a slow disk. Go on with the other
                    // shards, and retry this one later.
                    self.deadlines.lock().insert((now + RETRY_BACKOFF_MS, partition));
                    continue;
                };

                inner.shard_deadline = None;
                let responses = self.apply_pending(&cell, &mut inner);
                self.release(&cell, inner, responses);
                changes::notify();
            }

            // Yield, so that the requests that just got their responses can run. Their tasks are queued on
            // this thread.
            tokio::task::yield_now().await;
        }
    }

    fn now(&self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now {
            monotonic_ms: i64::try_from(self.started.elapsed().as_millis()).unwrap_or(i64::MAX),
            wall_ms: i64::try_from(wall.as_millis()).unwrap_or(i64::MAX),
        }
    }

    fn partition_log(&self, partition: i32) -> PartitionLog<'_> {
        PartitionLog { log: &*self.log, partition, codec: self.codec, base_sequence: S::BASE_SEQUENCE }
    }

    pub(crate) fn cell(&self, partition: i32) -> Option<Arc<Cell<S>>> {
        self.shards.get(&partition).map(|cell| cell.value().clone())
    }

    /// The partitions that this broker leads or has led.
    pub(crate) fn known_partitions(&self) -> Vec<i32> {
        self.shards.iter().map(|cell| *cell.key()).collect()
    }

    pub(crate) fn token(&self) -> Token {
        Token(self.next_token.fetch_add(1, Ordering::Relaxed))
    }
}

/// Leadership changes and other updates from the broker.
impl<S: Shard> Coordinator<S> {
    /// Starts loading a partition that this broker leads as of `leader_epoch`. Returns `None` if there is
    /// nothing to load, because the partition is already loading or loaded, or because the epoch is stale.
    ///
    /// Until [`Coordinator::finish_load`], requests get COORDINATOR_LOAD_IN_PROGRESS. The load may take long.
    pub fn begin_load(&self, partition: i32, leader_epoch: i32) -> Option<Load<S>> {
        let cell =
            self.shards.entry(partition).or_insert_with(|| Arc::new(Cell::new(partition))).value().clone();
        let mut inner = cell.inner.lock();

        match &mut inner.state {
            CellState::Active { epoch, .. } | CellState::Loading { epoch, .. } => {
                // This broker has not resigned since it began loading the partition, so nothing needs to be
                // reloaded. Only update the epoch.
                *epoch = leader_epoch.max(*epoch);
                self.release(&cell, inner, Vec::new());
                return None;
            }
            CellState::Resigned { epoch } if *epoch >= leader_epoch => return None,
            CellState::Resigned { .. } => {}
        }

        // Give the load a unique number, so that `finish_load` can tell whether a newer load has replaced it.
        let number = self.token().0;
        inner.state = CellState::Loading { epoch: leader_epoch, load: number };
        cell.high_watermark.store(0, Ordering::SeqCst);
        cell.applied_watermark.store(0, Ordering::SeqCst);
        Some(Load::new(number, partition, S::new(&self.shared)))
    }

    /// Whether the result of a load is still needed. This broker may have lost the leadership since the load
    /// began.
    pub fn is_current(&self, load: &Load<S>) -> bool {
        let Some(cell) = self.cell(load.partition) else { return false };

        let is_needed = cell.inner.lock().state.is_waiting_for(load);
        self.catch_up(&cell);
        is_needed
    }

    /// Abandons a load because the log cannot be read. Requests get NOT_COORDINATOR.
    pub fn give_up(&self, load: &Load<S>) {
        let Some(cell) = self.cell(load.partition) else { return };
        let mut inner = cell.inner.lock();
        if inner.state.is_waiting_for(load) {
            inner.state = CellState::Resigned { epoch: inner.state.epoch() };
        }
        self.release(&cell, inner, Vec::new());
    }

    /// Makes a shard available once its whole log has been read. The load is discarded if this broker has
    /// lost the leadership in the meantime.
    pub fn finish_load(&self, load: Load<S>, high_watermark: i64) {
        let Some(cell) = self.cell(load.partition) else { return };
        let mut inner = cell.inner.lock();
        if !inner.state.is_waiting_for(&load) {
            return self.release(&cell, inner, Vec::new());
        }

        let epoch = inner.state.epoch();
        let Load { partition, mut shard, end_offset, .. } = load;
        cell.high_watermark.fetch_max(high_watermark, Ordering::SeqCst);

        let mut responses = Vec::new();
        let log = self.partition_log(partition);
        let mut cx = Cx { now: self.now(), leader_epoch: epoch, log: &log, responses: &mut responses };
        shard.loaded(end_offset, high_watermark, &mut cx);

        // Make the shard check for deleted topics. A topic may have been deleted while the partition had no
        // coordinator.
        cell.has_deleted_topics.store(true, Ordering::SeqCst);

        inner.state = CellState::Active { epoch, shard: Box::new(shard) };
        responses.append(&mut self.apply_pending(&cell, &mut inner));
        self.release(&cell, inner, responses);
        changes::notify();
    }

    /// Unloads a partition that this broker has stopped leading. Parked requests and later ones fail with
    /// NOT_COORDINATOR.
    ///
    /// `leader_epoch` is normally the epoch of the new leader. If this broker's log has failed or could not
    /// be loaded, it is this broker's own epoch. It is `None` if the partition was deleted.
    pub fn resign(&self, partition: i32, leader_epoch: Option<i32>) {
        let Some(cell) = self.cell(partition) else { return };
        let Ok(mut inner) = cell.lock(&*self.log) else {
            // The thread that holds the shard's lock is stuck. Replace the partition's cell with an empty
            // one, so that requests get NOT_COORDINATOR. The stuck thread keeps the old cell.
            self.shards.insert(partition, Arc::new(Cell::new(partition)));
            return;
        };

        // Ignore the call if this broker already knows a newer leader epoch.
        if leader_epoch.is_some_and(|epoch| inner.state.epoch() > epoch) {
            return self.release(&cell, inner, Vec::new());
        }

        let epoch = leader_epoch.unwrap_or(-1);
        let state = std::mem::replace(&mut inner.state, CellState::Resigned { epoch });

        let mut responses = Vec::new();
        if let CellState::Active { shard, .. } = state {
            shard.unload(ErrorCode::NOT_COORDINATOR, &mut responses);
        }
        debug_assert!(
            inner.waiting.keys().all(|parked| responses.iter().any(|(token, _)| token == parked)),
            "every parked request gets a response"
        );
        self.release(&cell, inner, responses);
    }

    /// The high watermark of a partition has advanced. Any thread may call this
    /// method, also from inside [`TopicLog::append`]. It never waits for a lock.
    pub fn on_high_watermark(&self, partition: i32, high_watermark: i64) {
        if let Some(cell) = self.cell(partition) {
            cell.high_watermark.fetch_max(high_watermark, Ordering::SeqCst);
            self.catch_up(&cell);
        }
    }

    /// Topics were deleted. Each shard drops them as soon as its lock is free. This method never waits for a
    /// lock.
    pub fn topics_deleted(&self, delta: &MetadataDelta) {
        let deleted = delta.changes.topics_deleted.iter();
        let (ids, names) = deleted.map(|(id, topic)| (*id, Arc::from(topic.0.name.as_str()))).unzip();
        self.drop_topics(DeletedTopics { names, ids });
    }

    /// Passes deleted topics to every shard.
    pub(crate) fn drop_topics(&self, topics: DeletedTopics) {
        let topics = Arc::new(topics);
        for cell in self.known_partitions().into_iter().filter_map(|partition| self.cell(partition)) {
            cell.deleted_topics.lock().push(topics.clone());
            cell.has_deleted_topics.store(true, Ordering::SeqCst);
            self.catch_up(&cell);
        }
    }
}

/// The result of a call to a shard, and the later response if the request is parked.
type MaybeParked<T, R> = (T, Option<ResponseFuture<R>>);

/// Access to the shards.
impl<S: Shard> Coordinator<S> {
    /// Runs `call` on the shard that owns `id`.
    pub(crate) fn with_id<T>(
        &self,
        id: &str,
        call: impl FnOnce(&mut S, &mut Cx<'_, S::Response>) -> T,
    ) -> Result<T, ErrorCode> {
        self.with(self.partition_for(id), call)
    }

    /// Runs `call` on a shard.
    pub(crate) fn with<T>(
        &self,
        partition: i32,
        call: impl FnOnce(&mut S, &mut Cx<'_, S::Response>) -> T,
    ) -> Result<T, ErrorCode> {
        Ok(self.with_parking(partition, |shard, cx| (call(shard, cx), None))?.0)
    }

    /// Concatenates what `list` finds in each shard. Fails while a shard is loading or busy.
    pub(crate) fn list_all<T>(
        &self,
        list: impl Fn(&S) -> Result<Vec<T>, ErrorCode>,
    ) -> Result<Vec<T>, ErrorCode> {
        let mut all = Vec::new();
        for partition in self.known_partitions() {
            match self.with(partition, |shard, _| list(shard)).flatten() {
                // Skip the partitions that this broker does not lead any more.
                Err(ErrorCode::NOT_COORDINATOR) => {}
                listed => all.extend(listed?),
            }
        }
        Ok(all)
    }

    /// Runs `call` on a shard. `call` parks the request by returning a token, and this method then also
    /// returns a [`ResponseFuture`] for the eventual response.
    pub(crate) fn with_parking<T>(
        &self,
        partition: i32,
        call: impl FnOnce(&mut S, &mut Cx<'_, S::Response>) -> (T, Option<Token>),
    ) -> Result<MaybeParked<T, S::Response>, ErrorCode> {
        let cell = &*self.cell(partition).ok_or(ErrorCode::NOT_COORDINATOR)?;
        let mut inner = cell.lock(&*self.log)?;
        let (leader_epoch, shard) = match &mut inner.state {
            CellState::Active { .. } if self.log.is_offline(partition) => {
                return Err(ErrorCode::NOT_COORDINATOR);
            }
            CellState::Active { epoch, shard } => (*epoch, shard),
            CellState::Loading { .. } => return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            CellState::Resigned { .. } => return Err(ErrorCode::NOT_COORDINATOR),
        };

        let mut responses = Vec::new();
        let log = self.partition_log(cell.partition);
        let (result, parked) =
            call(shard, &mut Cx { now: self.now(), leader_epoch, log: &log, responses: &mut responses });

        // Register the parked request before delivering responses, because `call` may already have produced
        // the response to it.
        let receiver = parked.map(|token| {
            let (sender, receiver) = oneshot::channel();
            let previous = inner.waiting.insert(token, sender);
            debug_assert!(previous.is_none(), "each parked request needs its own token");
            changes::notify();
            receiver
        });

        responses.append(&mut self.apply_pending(cell, &mut inner));
        self.release(cell, inner, responses);
        Ok((result, receiver.map(receive)))
    }

    /// Runs `call` on the shard that owns `id`, and parks the request until the shard responds to the token.
    pub(crate) fn parked(
        &self,
        id: &str,
        call: impl FnOnce(&mut S, Token, &mut Cx<'_, S::Response>),
    ) -> ResponseFuture<S::Response> {
        let token = self.token();
        self.with_parking(self.partition_for(id), |shard, cx| (call(shard, token, cx), Some(token)))
            .and_then(|((), reply)| reply.ok_or(ErrorCode::NOT_COORDINATOR))
            .unwrap_or_else(|error| ResponseFuture::ready(error.into()))
    }

    /// Starts some work in every shard, and waits until it is done everywhere.
    ///
    /// `begin` starts the work, and is retried until it returns `Some`. Its result is then passed to
    /// `is_done` until that returns true. A shard that moves to another broker is skipped, because the new
    /// coordinator does the work after loading it.
    pub(crate) async fn in_each_shard<T>(
        &self,
        begin: impl Fn(&mut S, &mut Cx<'_, S::Response>) -> Option<T>,
        is_done: impl Fn(&S, &T) -> bool,
    ) -> Vec<T> {
        let mut pending: Vec<_> =
            self.known_partitions().into_iter().map(|partition| (partition, None)).collect();
        let mut done = Vec::new();
        let changes = changes::ChangeListener::subscribe();

        loop {
            // Listen before checking, so that a change during the check is not missed.
            let changed = changes.coming();
            pending.retain_mut(|(partition, begun)| {
                let finished = self.with(*partition, |shard, cx| {
                    *begun = begun.take().or_else(|| begin(shard, cx));
                    begun.as_ref().is_some_and(|begun| is_done(shard, begun))
                });
                let is_over = matches!(finished, Ok(true) | Err(ErrorCode::NOT_COORDINATOR));
                done.extend(begun.take_if(|_| is_over));
                !is_over
            });

            if pending.is_empty() {
                return done;
            }
            if pending.iter().all(|(_, begun)| begun.is_some()) {
                // Wait for a change. A commit wakes the listener, but a loss of leadership does not, so also
                // check again after a timeout.
                let _ = tokio::time::timeout(RECHECK_INTERVAL, changed).await;
            } else {
                // `begin` has not succeeded in some shard yet. Sleep for the full interval before retrying,
                // because each failed attempt may log a warning.
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
    }

    /// Whether this broker leads a partition and has loaded it.
    pub fn is_loaded(&self, partition: i32) -> bool {
        self.with(partition, |_, _| ()).is_ok()
    }

    /// Applies pending updates, fires due timers, and sets the next alarm.
    fn apply_pending(&self, cell: &Cell<S>, inner: &mut Inner<S>) -> Vec<(Token, S::Response)> {
        let mut responses = Vec::new();
        let CellState::Active { epoch, shard } = &mut inner.state else { return responses };
        let high_watermark = cell.high_watermark.load(Ordering::SeqCst);
        let log = self.partition_log(cell.partition);
        let mut cx = Cx { now: self.now(), leader_epoch: *epoch, log: &log, responses: &mut responses };

        // Drop the state of deleted topics, and retry later if that fails. Of several failures in a row, only
        // the first is logged.
        let is_retry_due = inner.retry_drop_at.is_some_and(|at| at <= cx.now.monotonic_ms);
        if cell.has_deleted_topics.swap(false, Ordering::SeqCst) || is_retry_due {
            let deleted = std::mem::take(&mut *cell.deleted_topics.lock());
            deleted.iter().for_each(|topics| shard.record_deleted(topics));

            let failed = shard.drop_deleted_topics(&mut cx).err();
            if let Some(error) = failed.filter(|_| inner.retry_drop_at.is_none()) {
                let partition = cell.partition;
                let error = error.name();
                tracing::warn!(
                    target: "minikafka_broker::coordinator::runtime",
                    partition,
                    error,
                    "a coordinator cannot apply topic changes to its state yet, retrying"
                );
            }
            inner.retry_drop_at = failed.map(|_| cx.now.monotonic_ms + RETRY_BACKOFF_MS);
        }

        shard.advance_to(high_watermark, &mut cx);
        cell.applied_watermark.store(high_watermark, Ordering::SeqCst);
        shard.shrink();

        // Move the shard's alarm only if its next timer is now earlier. An alarm that fires too early is
        // harmless, and costs only one extra check.
        if let Some(next) = shard.next_timer_ms().into_iter().chain(inner.retry_drop_at).min()
            && inner.shard_deadline.is_none_or(|at| next < at)
        {
            let mut deadlines = self.deadlines.lock();
            if let Some(before) = inner.shard_deadline.replace(next) {
                deadlines.remove(&(before, cell.partition));
            }
            deadlines.insert((next, cell.partition));
            let is_first = deadlines.first() == Some(&(next, cell.partition));
            drop(deadlines);

            // The timer task sleeps until the earliest alarm of all shards, so wake it only if this alarm is
            // now the earliest.
            if is_first {
                self.deadline_changed.notify_one();
            }
        }
        responses
    }

    /// Unlocks the shard and sends the responses. Then it applies
    /// the updates that arrived while the shard was locked.
    fn release(&self, cell: &Cell<S>, inner: MutexGuard<'_, Inner<S>>, responses: Vec<(Token, S::Response)>) {
        deliver(inner, responses);
        self.catch_up(cell);
    }

    /// Applies pending updates. If another thread holds the lock, this method returns
    /// at once: that thread checks for updates again after it unlocks the shard.
    fn catch_up(&self, cell: &Cell<S>) {
        while cell.high_watermark.load(Ordering::SeqCst) > cell.applied_watermark.load(Ordering::SeqCst)
            || cell.has_deleted_topics.load(Ordering::SeqCst)
        {
            let Some(mut inner) = cell.inner.try_lock() else { return };
            if !matches!(inner.state, CellState::Active { .. }) {
                // The shard is not loaded, so discard the queued deletions. A shard checks all its topics
                // after it is loaded anyway.
                cell.deleted_topics.lock().clear();
                return;
            }

            let responses = self.apply_pending(cell, &mut inner);
            deliver(inner, responses);
            changes::notify();
        }
    }
}

impl<S: Shard> Cell<S> {
    /// Locks the shard, or fails with COORDINATOR_NOT_AVAILABLE. The wait has a time limit, because the
    /// thread that holds the lock may be stuck in an append to `log`.
    fn lock(&self, log: &dyn TopicLog) -> Result<MutexGuard<'_, Inner<S>>, ErrorCode> {
        let wait = || {
            let began = Instant::now();
            let longest = LOCK_TIMEOUT.max(log.request_wait());
            let may_wait = || began.elapsed() < longest && !log.is_stalled(self.partition);
            lock::late(&self.inner, may_wait)
        };

        // First wait only briefly. A longer wait goes through `run_blocking`, so that it does not hold up
        // other async tasks.
        let inner = lock::soon(&self.inner).or_else(|| net::tasks::run_blocking(wait));
        inner.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    fn new(partition: i32) -> Self {
        Self {
            partition,
            high_watermark: AtomicI64::new(0),
            applied_watermark: AtomicI64::new(0),
            has_deleted_topics: AtomicBool::new(false),
            deleted_topics: Mutex::default(),
            inner: Mutex::new(Inner {
                state: CellState::Resigned { epoch: -1 },
                waiting: HashMap::new(),
                shard_deadline: None,
                retry_drop_at: None,
            }),
        }
    }

    /// The number of parked requests.
    #[cfg(test)]
    pub(crate) fn parked(&self) -> usize {
        self.inner.lock().waiting.len()
    }
}

async fn sleep_until(wake: Option<Instant>) {
    match wake {
        Some(wake) => tokio::time::sleep_until(wake).await,
        None => std::future::pending().await,
    }
}

/// Unlocks a shard and sends the responses.
fn deliver<S: Shard>(mut inner: MutexGuard<'_, Inner<S>>, responses: Vec<(Token, S::Response)>) {
    let mut ready = Vec::new();
    for (token, response) in responses {
        ready.extend(inner.waiting.remove(&token).map(|sender| (sender, response)));
    }

    drop(inner);
    for (sender, response) in ready {
        // The receiver is gone if the request's connection has closed.
        let _ = sender.send(response);
    }
}

/// Turns a receiver into a [`ResponseFuture`], without allocating if the response has already arrived.
fn receive<R: From<ErrorCode> + Send + 'static>(mut receiver: oneshot::Receiver<R>) -> ResponseFuture<R> {
    // If the sender was dropped without a response, the partition's whole cell was dropped, so respond with
    // NOT_COORDINATOR.
    let gone = || ErrorCode::NOT_COORDINATOR.into();
    match receiver.try_recv() {
        Ok(response) => ResponseFuture::ready(response),
        Err(oneshot::error::TryRecvError::Closed) => ResponseFuture::ready(gone()),
        Err(oneshot::error::TryRecvError::Empty) => {
            ResponseFuture::Later(Box::pin(async move { receiver.await.unwrap_or_else(|_| gone()) }))
        }
    }
}
