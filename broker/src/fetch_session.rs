//! Incremental fetch sessions (KIP-227). The broker remembers which partitions a client is fetching, so
//! requests and responses need to list only the partitions that have changed.
//!
//! Invariants:
//! - A session's epoch is the epoch of its next incremental request.
//!   It runs from 1 to `i32::MAX`, and then starts at 1 again.
//! - A session uses either topic ids or topic names, never both.
//! - A partition that has returned records moves to the end of the read order, so that no partition is
//!   starved when responses reach their size limit.
//! - A partition is either *due*, which means that the next request must read it, or *idle*, which means that
//!   requests skip it at no cost. An idle partition becomes due again when a request lists it, when it
//!   changes, or when the session's [`SessionReader`] changes.

mod eviction;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};

use metadata::authorizer::AccessId;
use net::LogPause;
use parking_lot::{Mutex, MutexGuard};
use protocol::{ErrorCode, StrBytes};
use tokio::time::{Instant, Sleep};
use uuid::Uuid;

use self::eviction::{Candidate, EVICT_AFTER_MS, Priority};
use crate::replica::waiters::{IdlePartitions, IdleRegistration, Wait};
use crate::wire::{PartitionKey, TopicKey};

/// The session id of a request without a session.
pub(crate) const NO_SESSION: i32 = 0;
/// The epoch of a full fetch that opens a session if there is room: `FetchMetadata.INITIAL_EPOCH`.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full fetch that closes its session, or uses none: `FetchMetadata.FINAL_EPOCH`.
pub(crate) const FINAL_EPOCH: i32 = -1;

/// The data for one partition in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionRequest {
    pub(crate) key: PartitionKey,
    /// The leader epoch that the client knows for the partition, or -1 if it knows none.
    pub(crate) current_leader_epoch: i32,
    pub(crate) fetch_offset: i64,
    /// The leader epoch of the last batch that the client has fetched, or -1 if it is unknown.
    pub(crate) last_fetched_epoch: i32,
    pub(crate) log_start_offset: i64,
    pub(crate) max_bytes: i32,
}

struct CachedPartition {
    request: PartitionRequest,
    /// The topic's name, if the request identifies it by id. It is kept after the topic is deleted.
    topic_name: Option<StrBytes>,
    order: u64,
    /// The high watermark and the log start offset that were last sent to the client. If this is `None`, the
    /// next response must include the partition.
    sent_offsets: Option<(i64, i64)>,
    /// `Some` while the partition is idle, so that requests skip it. `None` if the next request must read it.
    idle: Option<IdleRegistration>,
}

impl CachedPartition {
    /// Marks the partition as due. Returns whether it was idle before.
    fn make_due(&mut self, due: &mut BTreeMap<u64, PartitionKey>) -> bool {
        self.idle.take().is_some() && due.insert(self.order, self.request.key.clone()).is_none()
    }

    fn has_changed(&self, found: FoundInPartition) -> bool {
        found.is_noteworthy || self.sent_offsets != Some((found.high_watermark, found.log_start))
    }
}

/// The parts of a partition's fetch result that the session tracks.
#[derive(Clone, Copy)]
pub(crate) struct FoundInPartition {
    pub(crate) high_watermark: i64,
    pub(crate) log_start: i64,
    pub(crate) has_records: bool,
    /// Whether there are records, an error, a diverging epoch or a preferred replica.
    pub(crate) is_noteworthy: bool,
    /// Whether the result has an error or a diverging epoch. If so, the session does not record the high
    /// watermark and the log start offset as sent. A follower ignores the high watermark of such a result,
    /// and after a diverging epoch it must first truncate its log.
    pub(crate) invalidates_offsets: bool,
}

/// A partition that was omitted from a response because nothing had changed. It is a candidate for becoming
/// idle.
pub(crate) struct UnchangedPartition {
    pub(crate) request: PartitionRequest,
    /// The high watermark and the log start that the client knows.
    pub(crate) sent_offsets: (i64, i64),
}

/// The properties of the client that affect its fetch results. If any of them changes, even unchanged
/// partitions must be read again.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct SessionReader {
    /// The broker id and the broker epoch of a follower. `None` for a consumer.
    pub(crate) follower: Option<(i32, i64)>,
    pub(crate) version: i16,
    pub(crate) isolation_level: i8,
    pub(crate) rack: Option<StrBytes>,
    pub(crate) access: Option<AccessId>,
    /// For a consumer that may read from followers, the leaders that this broker has lost. No partition notifies
    /// its waiters of that loss.
    pub(crate) lost_leaders: BTreeSet<i32>,
    /// For a consumer, whether this broker has lost contact with the controller.
    pub(crate) has_lost_controller: bool,
}

/// The fetch session of one client.
pub(crate) struct FetchSession {
    state: Mutex<SessionState>,
    pub(crate) idle: Arc<IdlePartitions>,
    /// The time of the session's last fetch, in milliseconds. A follower's fetches do not read its idle
    /// partitions. For those partitions, the leader uses this time to check that the follower is still
    /// fetching.
    pub(crate) last_fetch_ms: Arc<AtomicI64>,
}

impl FetchSession {
    pub(crate) fn lock(&self) -> MutexGuard<'_, SessionState> {
        self.state.lock()
    }
}

/// The state that a session keeps between requests.
pub(crate) struct SessionState {
    epoch: i32,
    uses_ids: bool,
    /// Whether some partitions may have a topic id that has not been resolved to a name yet.
    has_unnamed: bool,
    reader: SessionReader,
    partitions: HashMap<PartitionKey, CachedPartition>,
    /// The partitions that are not idle, keyed by their position in the read order.
    due: BTreeMap<u64, PartitionKey>,
    next_order: u64,
    /// The handle for waking the session's parked request. The next request in the session uses it to
    /// complete the parked one. A follower sends its next request early if it has a partition that must be
    /// fetched without delay.
    parked: Option<Arc<Wait>>,
    /// The timer of the previous wait, kept for reuse. Resetting a timer to a later time is cheap, whereas
    /// creating one wakes the runtime's timer thread.
    pub(crate) timer: Option<Pin<Box<Sleep>>>,
    /// The number of partitions in all sessions of the broker. All sessions share this counter.
    total: Arc<AtomicUsize>,
}

impl Drop for SessionState {
    fn drop(&mut self) {
        self.total.fetch_sub(self.partitions.len(), Ordering::Relaxed);
    }
}

impl SessionState {
    fn upsert(&mut self, request: PartitionRequest) {
        match self.partitions.get_mut(&request.key) {
            Some(cached) => {
                // When its epochs change, a follower discards the offsets from earlier responses, so they
                // must be sent again.
                let epochs = |of: &PartitionRequest| (of.current_leader_epoch, of.last_fetched_epoch);
                if epochs(&cached.request) != epochs(&request) {
                    cached.sent_offsets = None;
                }
                cached.request = request;
                cached.make_due(&mut self.due);
            }
            None => {
                let order = self.next_order;
                self.next_order += 1;
                self.due.insert(order, request.key.clone());
                self.total.fetch_add(1, Ordering::Relaxed);
                let key = request.key.clone();
                self.has_unnamed = self.uses_ids;
                let cached =
                    CachedPartition { request, topic_name: None, order, sent_offsets: None, idle: None };
                self.partitions.insert(key, cached);
            }
        }
    }

    /// All partitions of the session, in arbitrary order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &PartitionKey> {
        self.partitions.keys()
    }

    /// The client's latest request for each partition, in arbitrary order.
    pub(crate) fn requested(&self) -> impl Iterator<Item = &PartitionRequest> {
        self.partitions.values().map(|cached| &cached.request)
    }

    /// Stores the handle that wakes a request which is about to be parked. Returns the session's reusable
    /// timer, if it has one.
    pub(crate) fn park(&mut self, wait: &Arc<Wait>) -> Option<Pin<Box<Sleep>>> {
        self.parked = Some(wait.clone());
        self.timer.take()
    }

    fn remove(&mut self, key: &PartitionKey) {
        if let Some(cached) = self.partitions.remove(key) {
            self.due.remove(&cached.order);
            self.total.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// The partitions that a request must read, in order. `changed` lists the idle partitions that have
    /// changed.
    fn due_for(&mut self, reader: SessionReader, changed: &[PartitionKey]) -> Vec<PartitionRequest> {
        if reader != self.reader {
            self.reader = reader;
            self.partitions.values_mut().for_each(|cached| _ = cached.make_due(&mut self.due));
        }
        changed.iter().for_each(|key| _ = self.make_due(key));
        self.due.values().filter_map(|key| self.partitions.get(key)).map(|c| c.request.clone()).collect()
    }

    /// Marks a partition as due, and returns the client's request for it. Returns `None` if it was not idle.
    fn make_due(&mut self, key: &PartitionKey) -> Option<&PartitionRequest> {
        let cached = self.partitions.get_mut(key)?;
        cached.make_due(&mut self.due).then_some(&cached.request)
    }

    /// The client's latest request for an unchanged partition, and the offsets that were last sent for it.
    /// `None` if the client does not know the partition's current offsets.
    pub(crate) fn quiet(&self, key: &PartitionKey) -> Option<UnchangedPartition> {
        let cached = self.partitions.get(key)?;
        Some(UnchangedPartition { request: cached.request.clone(), sent_offsets: cached.sent_offsets? })
    }

    /// Whether an incremental response would include the partition.
    pub(crate) fn has_changed(&self, key: &PartitionKey, found: FoundInPartition) -> bool {
        self.partitions.get(key).is_none_or(|cached| cached.has_changed(found))
    }

    /// Like [`SessionState::include`], but also adds the partition to `quiet` if the response omits it.
    pub(crate) fn keep(
        &mut self,
        key: &PartitionKey,
        found: FoundInPartition,
        quiet: &mut Vec<UnchangedPartition>,
    ) -> bool {
        let has_changed = self.include(key, found);
        if !has_changed {
            quiet.extend(self.quiet(key));
        }
        has_changed
    }

    /// Returns whether an incremental response must include the partition, and records its offsets as sent.
    pub(crate) fn include(&mut self, key: &PartitionKey, found: FoundInPartition) -> bool {
        let next_order = self.next_order;
        let Some(cached) = self.partitions.get_mut(key) else { return true };
        let offsets = (found.high_watermark, found.log_start);
        let is_included = cached.has_changed(found);

        // After an error, the next successful response must include the partition.
        cached.sent_offsets = if found.invalidates_offsets { None } else { Some(offsets) };
        if is_included {
            // A partition with changes must not be idle. A later request in the session may have completed
            // before this one, and marked it as idle.
            cached.make_due(&mut self.due);
        }

        // Move the partition to the end of the read order, so that the other partitions are not starved.
        if found.has_records {
            self.due.remove(&cached.order);
            cached.order = next_order;
            self.due.insert(next_order, key.clone());
            self.next_order += 1;
        }
        is_included
    }
}

/// The partitions that a fetch request reads, and the form of its response.
pub(crate) struct FetchContext {
    /// The partitions to read, in order. The session's idle partitions are not included.
    pub(crate) partitions: Vec<PartitionRequest>,
    /// The session id for the response. 0 means no session.
    pub(crate) session_id: i32,
    /// The session to update with the response. `None` for a fetch without a session.
    pub(crate) session: Option<Arc<FetchSession>>,
    /// Whether the response has only partitions with changes.
    pub(crate) incremental: bool,
    /// Whether the session has idle partitions.
    pub(crate) has_idle: bool,
    /// The epoch that this request has advanced the session to. If the session has another epoch by now, a
    /// later request has arrived.
    epoch: i32,
}

impl FetchContext {
    /// Locks the session. Returns `None` if a later request has arrived, because only the latest request may
    /// change which partitions are idle.
    fn lock_if_last(&self) -> Option<MutexGuard<'_, SessionState>> {
        Some(self.session.as_ref()?.lock()).filter(|state| state.epoch == self.epoch)
    }

    /// Resolves and stores the topic names of the partitions that are new in the session. Unknown topic ids
    /// are looked up again in the next request.
    pub(crate) fn name_topics(&self, name_of: impl Fn(Uuid) -> Option<StrBytes>) {
        let Some(mut state) = self.lock_if_last().filter(|state| state.has_unnamed) else { return };
        let mut has_unnamed = false;
        for PartitionRequest { key, .. } in &self.partitions {
            if let (TopicKey::Id(id), Some(cached)) = (&key.0, state.partitions.get_mut(key))
                && cached.topic_name.is_none()
            {
                cached.topic_name = name_of(*id);
                has_unnamed |= cached.topic_name.is_none();
            }
        }
        state.has_unnamed = has_unnamed;
    }

    /// The name that the session has stored for the topic id of a partition.
    pub(crate) fn topic_name(&self, key: &PartitionKey) -> Option<StrBytes> {
        self.session.as_ref()?.lock().partitions.get(key)?.topic_name.clone()
    }

    /// Adds the session's idle partitions that have changed to this fetch, and arranges for the next change
    /// to wake `wait`.
    pub(crate) fn add_changed(&mut self, wait: &Arc<Wait>) {
        let Some(session) = self.session.as_ref().filter(|_| self.has_idle) else { return };
        let mut state = session.lock();
        if state.epoch == self.epoch {
            for key in session.idle.take_changed(Some(wait)) {
                self.partitions.extend(state.make_due(&key).cloned());
            }
        }
    }

    /// Marks partitions as idle, so that later requests skip them.
    pub(crate) fn set_idle(&self, registrations: Vec<(&PartitionKey, IdleRegistration)>) {
        let Some(mut state) = self.lock_if_last() else { return };
        let state = &mut *state;
        for (key, registration) in registrations {
            if let Some(cached) = state.partitions.get_mut(key) {
                state.due.remove(&cached.order);
                cached.idle = Some(registration);
            }
        }
    }
}

/// All fetch sessions of a broker.
pub(crate) struct FetchSessions {
    slots: usize,
    /// The limit for the partitions in all sessions together. `total` is their current number.
    max_partitions: usize,
    total: Arc<AtomicUsize>,
    /// The number of sessions that were evicted to make room for new ones.
    evictions: AtomicU64,
    /// The number of sessions that were not created because the cache was full.
    rejections: AtomicU64,
    rejection_warnings: LogPause,
    cache: Mutex<HashMap<i32, Arc<FetchSession>>>,
}

/// The part of a fetch request that concerns its session.
pub(crate) struct SessionRequest {
    pub(crate) id: i32,
    pub(crate) epoch: i32,
    /// Whether the request identifies topics by id, which it does from Fetch version 13.
    pub(crate) uses_ids: bool,
    pub(crate) reader: SessionReader,
    pub(crate) partitions: Vec<PartitionRequest>,
    pub(crate) forgotten: Vec<PartitionKey>,
}

impl SessionRequest {
    /// Turns a request that would open a session into a full fetch without a session.
    pub(crate) fn make_sessionless(&mut self) {
        if self.epoch == INITIAL_EPOCH {
            self.epoch = FINAL_EPOCH;
        }
    }
}

impl FetchSessions {
    /// `slots` is `max.incremental.fetch.session.cache.slots`. Unlike Kafka, this cache also limits the total
    /// number of partitions, and evicts sessions to stay within `max_partitions`.
    pub(crate) fn new(slots: usize, max_partitions: usize) -> Self {
        let (total, evictions, rejections, rejection_warnings, cache) = Default::default();
        Self { slots, max_partitions, total, evictions, rejections, rejection_warnings, cache }
    }

    /// The number of sessions, and the number of partitions in all of them.
    pub(crate) fn size(&self) -> (usize, usize) {
        // Copy the list of sessions first. Every fetch needs the cache's lock, so it must not be held while
        // waiting for the lock of a session.
        let sessions: Vec<_> = self.cache.lock().values().cloned().collect();
        (sessions.len(), sessions.iter().map(|session| session.lock().partitions.len()).sum())
    }

    /// The number of sessions that were evicted for new ones since the start.
    pub(crate) fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Relaxed)
    }

    /// The number of sessions that were not created because the cache was full, since the start.
    pub(crate) fn rejections(&self) -> u64 {
        self.rejections.load(Ordering::Relaxed)
    }

    /// Removes the sessions that have been unused for longer than both `connections.max.idle.ms` and
    /// [`EVICT_AFTER_MS`].
    pub(crate) fn expire(&self, connections_max_idle_ms: i64, now_ms: i64) {
        let oldest_ms = now_ms.saturating_sub(connections_max_idle_ms.max(EVICT_AFTER_MS));
        let is_expired = |_: &i32, session: &mut Arc<FetchSession>| {
            session.last_fetch_ms.load(Ordering::Relaxed) < oldest_ms
        };

        // Every fetch needs the cache's lock, so drop the sessions only after it has been released.
        let expired: Vec<_> = self.cache.lock().extract_if(is_expired).collect();
        drop(expired);
    }

    /// Finds, opens or closes the session of a request.
    pub(crate) fn resolve(&self, request: SessionRequest, now_ms: i64) -> Result<FetchContext, ErrorCode> {
        // A full fetch closes the client's previous session. With the initial epoch, it also opens a new one.
        if request.epoch == INITIAL_EPOCH || request.epoch == FINAL_EPOCH {
            if request.id != NO_SESSION {
                self.cache.lock().remove(&request.id);
            }
            if request.epoch == FINAL_EPOCH {
                return Ok(sessionless(request.partitions));
            }
            return Ok(self.open(request, now_ms));
        }

        // An incremental fetch must match an existing session.
        if request.id == NO_SESSION {
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }
        let session = self.find(request.id).ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
        let mut locked = session.lock();
        if locked.epoch != request.epoch {
            return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        if locked.uses_ids != request.uses_ids {
            return Err(ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
        }

        // Close the session if the partitions that this request adds would exceed the limit for all sessions
        // together. The first check is a shortcut: if all of the request's partitions fit, the added ones do
        // too.
        let is_new = |partition: &&PartitionRequest| !locked.partitions.contains_key(&partition.key);
        if !self.has_room(request.partitions.len())
            && !self.has_room(request.partitions.iter().filter(is_new).count())
        {
            // This error makes the client start over with a full fetch.
            drop(locked);
            self.cache.lock().remove(&request.id);
            return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        }

        // This request supersedes any earlier one that is still parked.
        session.last_fetch_ms.store(now_ms, Ordering::Relaxed);
        if let Some(parked) = locked.parked.take() {
            parked.end();
        }

        // Apply the request's changes to the session.
        for partition in request.partitions {
            locked.upsert(partition);
        }
        for key in &request.forgotten {
            locked.remove(key);
        }
        if locked.partitions.is_empty() {
            // The session is empty, so close it. Unlock it first to avoid a deadlock with eviction, which
            // locks sessions while it holds the cache's lock.
            drop(locked);
            self.cache.lock().remove(&request.id);
            return Ok(sessionless(Vec::new()));
        }

        // Advance the epoch, and collect the partitions that this request must read.
        locked.epoch = if locked.epoch == i32::MAX { 1 } else { locked.epoch + 1 };
        let partitions = locked.due_for(request.reader, &session.idle.take_changed(None));
        let (has_idle, epoch) = (partitions.len() < locked.partitions.len(), locked.epoch);
        drop(locked);
        let (session_id, session) = (request.id, Some(session));
        Ok(FetchContext { partitions, session_id, session, incremental: true, has_idle, epoch })
    }

    /// The session with this id.
    pub(crate) fn find(&self, id: i32) -> Option<Arc<FetchSession>> {
        self.cache.lock().get(&id).cloned()
    }

    /// Ends a session.
    pub(crate) fn close(&self, id: i32) {
        self.cache.lock().remove(&id);
    }

    fn has_room(&self, partitions: usize) -> bool {
        self.total.load(Ordering::Relaxed).saturating_add(partitions) <= self.max_partitions
    }

    /// Makes room for a new session, by evicting others if necessary. Returns false if that is not possible.
    fn make_room(&self, cache: &mut HashMap<i32, Arc<FetchSession>>, new: Priority, now_ms: i64) -> bool {
        if cache.len() < self.slots && self.has_room(new.partitions) {
            return true;
        }

        let candidates = cache.iter().map(|(id, session)| {
            let state = session.lock();
            let worth =
                Priority { is_follower: state.reader.follower.is_some(), partitions: state.partitions.len() };
            Candidate { id: *id, worth, idle_ms: now_ms - session.last_fetch_ms.load(Ordering::Relaxed) }
        });
        let lacking =
            (self.total.load(Ordering::Relaxed) + new.partitions).saturating_sub(self.max_partitions);
        let Some(evicted) = eviction::choose(candidates.collect(), new, lacking) else { return false };

        self.evictions.fetch_add(evicted.len() as u64, Ordering::Relaxed);
        evicted.iter().for_each(|id| drop(cache.remove(id)));
        true
    }

    #[cold]
    fn report_rejection(&self, partitions: usize) {
        self.rejections.fetch_add(1, Ordering::Relaxed);
        if self.slots > 0 && self.rejection_warnings.is_over(Instant::now()) {
            tracing::warn!(
                "A client gets no fetch session for {partitions} partitions, so its fetches cost more. The cache holds {} \
                 sessions (max.incremental.fetch.session.cache.slots), and the node's memory allows {} partitions in them",
                self.slots,
                self.max_partitions
            );
        }
    }

    /// Opens a session. If the cache has no room for it, the request is served without a session.
    fn open(&self, request: SessionRequest, now_ms: i64) -> FetchContext {
        let worth =
            Priority { is_follower: request.reader.follower.is_some(), partitions: request.partitions.len() };
        let mut cache = self.cache.lock();
        if !self.make_room(&mut cache, worth, now_ms) {
            drop(cache);
            self.report_rejection(worth.partitions);
            return sessionless(request.partitions);
        }

        let id = loop {
            let id = random_id();
            if !cache.contains_key(&id) {
                break id;
            }
        };

        let mut state = SessionState {
            epoch: 1,
            uses_ids: request.uses_ids,
            has_unnamed: false,
            reader: request.reader,
            partitions: HashMap::new(),
            due: BTreeMap::new(),
            next_order: 0,
            parked: None,
            timer: None,
            total: self.total.clone(),
        };
        for partition in &request.partitions {
            state.upsert(partition.clone());
        }

        let (state, last_fetch_ms) = (Mutex::new(state), Arc::new(AtomicI64::new(now_ms)));
        let session = Arc::new(FetchSession { state, idle: Arc::default(), last_fetch_ms });
        cache.insert(id, session.clone());
        FetchContext { session_id: id, session: Some(session), epoch: 1, ..sessionless(request.partitions) }
    }
}

fn sessionless(partitions: Vec<PartitionRequest>) -> FetchContext {
    let (session_id, epoch) = (NO_SESSION, FINAL_EPOCH);
    FetchContext { partitions, session_id, session: None, incremental: false, has_idle: false, epoch }
}

/// A positive id that a client cannot guess.
fn random_id() -> i32 {
    let random = getrandom::u32().expect("the system has a random source");
    (random & 0x7fff_ffff).max(1) as i32
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::replica::waiters::{Waiters, WaitsFor};

    fn partition(index: i32) -> PartitionRequest {
        PartitionRequest {
            key: (TopicKey::Id(Uuid::from_u128(7)), index),
            current_leader_epoch: -1,
            fetch_offset: 0,
            last_fetched_epoch: -1,
            log_start_offset: -1,
            max_bytes: 1024,
        }
    }

    fn nothing_new(high_watermark: i64) -> FoundInPartition {
        FoundInPartition {
            high_watermark,
            log_start: 0,
            has_records: false,
            is_noteworthy: false,
            invalidates_offsets: false,
        }
    }

    fn request(id: i32, epoch: i32, partitions: Vec<PartitionRequest>) -> SessionRequest {
        let reader = SessionReader::default();
        SessionRequest { id, epoch, uses_ids: true, reader, partitions, forgotten: vec![] }
    }

    #[test]
    fn session_epochs_must_be_consecutive() {
        let sessions = FetchSessions::new(10, 100);
        let opened = sessions.resolve(request(0, 0, vec![partition(0)]), 0).ok().unwrap();
        let id = opened.session_id;
        assert!(id > 0 && !opened.incremental);
        let next = sessions.resolve(request(id, 1, vec![partition(1)]), 0).ok().unwrap();
        assert!(next.incremental);
        assert_eq!(next.partitions.len(), 2);
        assert_eq!(
            sessions.resolve(request(id, 1, vec![]), 0).err(),
            Some(ErrorCode::INVALID_FETCH_SESSION_EPOCH)
        );
        assert_eq!(
            sessions.resolve(request(id + 1, 1, vec![]), 0).err(),
            Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)
        );
        assert_eq!(
            sessions.resolve(request(0, 5, vec![]), 0).err(),
            Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)
        );
        let closed = sessions.resolve(request(id, -1, vec![]), 0).ok().unwrap();
        assert_eq!(closed.session_id, 0);
        assert_eq!(
            sessions.resolve(request(id, 2, vec![]), 0).err(),
            Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)
        );
    }

    /// Also checks that a response omits unchanged partitions.
    #[test]
    fn partition_that_returned_records_moves_to_the_end_of_the_session() {
        let sessions = FetchSessions::new(10, 100);
        let opened = sessions.resolve(request(0, 0, vec![partition(0), partition(1)]), 0).ok().unwrap();
        let session = opened.session.unwrap();
        let include = |index, found| session.lock().include(&partition(index).key, found);
        assert!(include(0, FoundInPartition { has_records: true, is_noteworthy: true, ..nothing_new(5) }));
        assert!(include(1, nothing_new(5)));
        let next = sessions.resolve(request(opened.session_id, 1, vec![]), 0).ok().unwrap();
        let order: Vec<_> = next.partitions.iter().map(|p| p.key.1).collect();
        assert_eq!(order, [1, 0]);
        assert!(!include(1, nothing_new(5)));
        assert!(include(1, nothing_new(6)));
    }

    #[test]
    fn high_watermark_is_resent_after_a_diverging_epoch_or_a_leader_epoch_change() {
        let sessions = FetchSessions::new(10, 100);
        let opened = sessions.resolve(request(0, 0, vec![partition(0)]), 0).ok().unwrap();
        let session = opened.session.unwrap();
        let key = &partition(0).key;
        let include = |invalidates_offsets| {
            session.lock().include(
                key,
                FoundInPartition {
                    is_noteworthy: invalidates_offsets,
                    invalidates_offsets,
                    ..nothing_new(5)
                },
            )
        };
        assert!(include(true), "a diverging epoch");
        assert!(include(false), "the follower ignored the offsets in that response");
        assert!(!include(false));
        let moved = PartitionRequest { fetch_offset: 5, ..partition(0) };
        sessions.resolve(request(opened.session_id, 1, vec![moved.clone()]), 0).ok().unwrap();
        assert!(!include(false));
        let later = PartitionRequest { current_leader_epoch: 3, ..moved };
        sessions.resolve(request(opened.session_id, 2, vec![later]), 0).ok().unwrap();
        assert!(include(false));
    }

    #[test]
    fn new_fetch_in_a_session_completes_the_waiting_fetch() {
        let sessions = FetchSessions::new(10, 100);
        let opened = sessions.resolve(request(0, 0, vec![partition(0)]), 0).ok().unwrap();
        let wait = Wait::for_bytes(1);
        opened.session.unwrap().lock().park(&wait);
        assert!(sessions.resolve(request(opened.session_id, 5, vec![]), 0).is_err());
        assert!(!wait.is_ended(), "a request with a wrong epoch does not end the wait");
        assert!(sessions.resolve(request(opened.session_id, 1, vec![partition(1)]), 0).is_ok());
        assert!(wait.is_ended());
    }

    /// It is also read again if a request lists it, or if a different kind of reader uses the session.
    #[test]
    fn idle_partition_is_read_again_after_it_changes() {
        let sessions = FetchSessions::new(10, 100);
        let opened = sessions.resolve(request(0, 0, (0..4).map(partition).collect()), 0).ok().unwrap();
        let waiters: Vec<Arc<Waiters>> = (0..4).map(|_| Arc::default()).collect();
        let set_idle = |fetch: &FetchContext| {
            let idle = &fetch.session.as_ref().unwrap().idle;
            let keys = fetch.partitions.iter().map(|partition| &partition.key);
            let place =
                |key: &PartitionKey| waiters[key.1 as usize].add_idle(idle, key.clone(), WaitsFor::Commits);
            fetch.set_idle(keys.map(|key| (key, place(key))).collect());
        };
        let visited = |fetch: &FetchContext| fetch.partitions.iter().map(|p| p.key.1).collect::<Vec<_>>();
        let next = |epoch, named| sessions.resolve(request(opened.session_id, epoch, named), 0).ok().unwrap();
        set_idle(&opened);
        waiters[2].readable(1);
        let (mut first, wait) = (next(1, vec![partition(1)]), Wait::for_bytes(0));
        waiters[0].readable(1);
        first.add_changed(&wait);
        assert_eq!(visited(&first), [1, 2, 0]);

        let second = next(2, vec![]);
        waiters[3].readable(1);
        first.add_changed(&wait);
        set_idle(&first);
        assert_eq!(visited(&first), [1, 2, 0], "the second request has taken over");
        let third = next(3, vec![]);
        assert_eq!((visited(&second), visited(&third)), (vec![0, 1, 2], vec![0, 1, 2, 3]));

        set_idle(&third);
        assert_eq!(visited(&next(4, vec![])), [0; 0]);
        let reader = SessionReader { isolation_level: 1, ..SessionReader::default() };
        let other = sessions.resolve(SessionRequest { reader, ..request(opened.session_id, 5, vec![]) }, 0);
        assert_eq!(visited(&other.ok().unwrap()), [0, 1, 2, 3]);
    }

    #[test]
    fn full_session_cache_refuses_new_sessions_until_an_eviction_is_possible() {
        let sessions = FetchSessions::new(1, 100);
        assert_ne!(sessions.resolve(request(0, 0, vec![partition(0)]), 0).ok().unwrap().session_id, 0);
        assert_eq!(sessions.resolve(request(0, 0, vec![partition(0)]), 0).ok().unwrap().session_id, 0);
        assert_ne!(sessions.resolve(request(0, 0, vec![partition(0)]), 200_000).ok().unwrap().session_id, 0);
    }

    #[test]
    fn total_number_of_partitions_in_sessions_is_limited() {
        let sessions = FetchSessions::new(10, 3);
        let open = |n| sessions.resolve(request(0, 0, (0..n).map(partition).collect()), 0).ok().unwrap();
        assert_eq!(open(4).session_id, 0);
        let first = open(2).session_id;
        assert_eq!(open(2).session_id, 0);
        let added = sessions.resolve(request(first, 1, vec![partition(2), partition(3)]), 0);
        assert_eq!(added.err(), Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND));
        let full = open(3).session_id;
        let known = sessions.resolve(request(full, 1, vec![partition(0), partition(1)]), 0);
        assert!(known.is_ok(), "a session can always fetch its own partitions");
        drop(known);
        drop(sessions.resolve(request(full, -1, vec![]), 0));
        assert_ne!(open(3).session_id, 0, "the partitions of the closed session do not count any more");
    }

    #[test]
    fn sessions_of_vanished_clients_are_evicted_for_their_partitions_or_expire() {
        let sessions = FetchSessions::new(10, 1);
        let opens =
            |now_ms| sessions.resolve(request(0, 0, vec![partition(0)]), now_ms).unwrap().session_id != 0;
        assert_eq!([0, 100_000, 200_000].map(opens), [true, false, true]);
        assert_eq!((sessions.rejections(), sessions.evictions()), (1, 1));

        sessions.expire(600_000, 800_000);
        assert_eq!(sessions.size(), (1, 1));
        sessions.expire(600_000, 800_001);
        assert_eq!(sessions.size(), (0, 0));
    }
}
