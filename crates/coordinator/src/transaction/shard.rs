//! The transactional ids of one partition of `__transaction_state`.
//!
//! A state change is written first, and takes effect only once the log has committed it. Nothing therefore
//! acts on a state that could still be lost, and a transaction's markers never contradict its record. While
//! the write is uncommitted, other requests to change that id get CONCURRENT_TRANSACTIONS, although `add` may
//! first hold its request back briefly. Requests that only read, such as `verify`, see the previous state.
//!
//! Once a commit or abort is decided, the shard issues [`PendingMarkers`] to the broker's marker sender.
//! After a load, it issues them again for every transaction that is decided but not complete.
//! [`TransactionShard::finish`] completes a transaction when its markers are written.
//!
//! The calls of `revive` and `restore_expired_id` matter only under `minikafka dev`. They bring back an id
//! after a cluster reset and after a clock advance, respectively, and do nothing in any other cluster.
//!
//! Invariants:
//! - Each id has at most one uncommitted write.
//! - Markers have been issued for every transaction in PrepareCommit or PrepareAbort. After a load, they are
//!   issued as soon as the whole loaded log is below the high watermark.

mod clock_advances;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::batch::NO_SEQUENCE;
use protocol::internal_topics::transactions::{decode_key, decode_value};
use protocol::wire::DecodeError;

use crate::runtime::{self, Shard, StoredRecord, Token, shrink, write_error};

use super::state::{End, Init, Next, Outcome, Partitions, Producer, State, Transaction, TransactionVersion};
use super::{Adding, PendingMarkers, Transactions, records};

/// The response to a request that may have to wait for a write to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionResponse {
    /// The request succeeded. The client must use this producer id and epoch from now on.
    Done(Producer),
    /// The caller must allocate a new producer id and retry with it.
    NeedsProducerId,
    /// The request has failed.
    Rejected(ErrorCode),
}

impl From<ErrorCode> for TransactionResponse {
    fn from(error: ErrorCode) -> Self {
        Self::Rejected(error)
    }
}

pub(super) type Cx<'a> = runtime::Cx<'a, TransactionResponse>;

/// A write that the log has not committed yet.
struct Write {
    change: Change,
    /// The request that waits for this write, and the response to send once the write is committed.
    response: Option<(Token, TransactionResponse)>,
    /// When the request times out. The write itself stays pending.
    deadline_ms: i64,
}

enum Change {
    To(Arc<str>, Box<Transaction>),
    Delete(Vec<Arc<str>>),
}

/// A request to add partitions that is held back while its transactional id is busy, typically until the
/// previous transaction has completed.
struct Held {
    token: Token,
    producer: Producer,
    version: TransactionVersion,
    partitions: Partitions,
    /// When the request fails with CONCURRENT_TRANSACTIONS.
    deadline_ms: i64,
}

/// How long a request to add partitions may wait for the previous transaction to complete. Failing it at once
/// would cost the client a retry backoff of at least 20 ms.
const MAX_REQUEST_HOLD_MS: i64 = 100;
/// The largest number of tombstones in one batch.
const TOMBSTONES_PER_BATCH: usize = 1_000;

/// The transactional ids of one partition. See the module's documentation.
pub struct TransactionShard {
    common: Arc<Transactions>,
    transactions: HashMap<Arc<str>, Transaction>,
    /// The ids with an ongoing transaction. Only these can exceed their transaction timeout.
    open: BTreeSet<Arc<str>>,
    /// For each transaction in PrepareCommit or PrepareAbort, the [`PendingMarkers::number`] of the markers
    /// that were issued last.
    pending_markers: HashMap<Arc<str>, u64>,
    held: HashMap<Arc<str>, Vec<Held>>,
    /// The deadlines of the held requests, earliest first.
    hold_deadlines: VecDeque<(i64, Arc<str>)>,
    /// The uncommitted writes, by end offset. A write is committed once the high watermark reaches its key.
    writes: BTreeMap<i64, Write>,
    /// The end offset of the last write whose request has timed out. Writes up to this offset need no timer.
    timed_out_up_to: i64,
    high_watermark: i64,
    /// The log end offset at the time of the load. Requests fail with COORDINATOR_LOAD_IN_PROGRESS until the
    /// high watermark reaches this offset, which resets the field to `None`.
    loaded_end: Option<i64>,
    /// When to look for timed-out transactions next. `None` if no transaction is open.
    next_abort_ms: Option<i64>,
    /// When to look for expired ids next. `None` if there are no ids.
    next_expiry_ms: Option<i64>,
}

impl Shard for TransactionShard {
    type Shared = Arc<Transactions>;
    type Response = TransactionResponse;
    const BASE_SEQUENCE: i32 = NO_SEQUENCE;

    fn new(common: &Arc<Transactions>) -> Self {
        Self {
            common: common.clone(),
            transactions: HashMap::new(),
            open: BTreeSet::new(),
            pending_markers: HashMap::new(),
            held: HashMap::new(),
            hold_deadlines: VecDeque::new(),
            writes: BTreeMap::new(),
            timed_out_up_to: -1,
            high_watermark: 0,
            loaded_end: None,
            next_abort_ms: None,
            next_expiry_ms: None,
        }
    }

    fn replay(&mut self, record: StoredRecord<'_>) -> Result<(), DecodeError> {
        let Some(id) = decode_key(record.key)? else { return Ok(()) };
        match record.value.map(decode_value).transpose()?.and_then(records::read) {
            Some(transaction) => {
                if let Some(on_loaded_id) = self.common.on_loaded_id.get() {
                    on_loaded_id(transaction.producer.id);
                }
                self.transactions.insert(id.into(), transaction);
            }
            None => drop(self.transactions.remove(id.as_str())),
        }
        Ok(())
    }

    /// This topic has no transactional records.
    fn replay_marker(&mut self, _producer_id: i64, _commit: bool) {}

    fn loaded(&mut self, end_offset: i64, high_watermark: i64, _cx: &mut Cx<'_>) {
        self.high_watermark = high_watermark;
        self.loaded_end = Some(end_offset);
    }

    fn shrink(&mut self) {
        shrink(&mut self.transactions);
    }

    fn unload(self, error: ErrorCode, responses: &mut Vec<(Token, TransactionResponse)>) {
        let waiting = self.writes.into_values().filter_map(|write| write.response);
        let held = self.held.into_values().flatten().map(|held| held.token);
        responses.extend(waiting.map(|(token, _)| token).chain(held).map(|token| (token, error.into())));
    }

    fn next_timer_ms(&mut self) -> Option<i64> {
        let write_deadline =
            self.writes.range(self.timed_out_up_to + 1..).next().map(|(_, write)| write.deadline_ms);
        let hold_deadline = self.hold_deadlines.front().map(|(at, _)| *at);
        [write_deadline, hold_deadline, self.next_abort_ms, self.next_expiry_ms].into_iter().flatten().min()
    }

    fn advance_to(&mut self, high_watermark: i64, cx: &mut Cx<'_>) {
        self.high_watermark = self.high_watermark.max(high_watermark);

        // Act on the loaded state only once it is committed.
        if self.loaded_end.is_some_and(|end| end <= self.high_watermark) {
            self.loaded_end = None;
            self.resume(cx);

            // If `minikafka dev` has advanced its clock, expire the transactions and ids that became too old.
            // The previous coordinator may have missed the advance.
            if self.advances().total_ms() > 0 {
                self.end_aged(cx);
            }
        }

        if self.next_abort_ms.is_some_and(|at| at <= cx.now.monotonic_ms) {
            self.next_abort_ms = None;
            self.abort_timed_out(cx);
        }
        if self.next_expiry_ms.is_some_and(|at| at <= cx.now.monotonic_ms) {
            self.next_expiry_ms = None;
            self.delete_expired(cx);
        }

        // Apply the writes that are now committed, in log order.
        while let Some(first) = self.writes.first_entry()
            && *first.key() <= self.high_watermark
        {
            let write = first.remove();
            self.committed(write, cx);
        }

        self.time_out_writes(cx);
        while let Some((_, id)) = self.hold_deadlines.pop_front_if(|(at, _)| *at <= cx.now.monotonic_ms) {
            self.retry_held(&id, cx);
        }
    }
}

/// Request handling. A [`Token`] identifies a request, and its response is added to `cx.responses`, now or
/// later.
impl TransactionShard {
    /// InitProducerId.
    pub(super) fn init(&mut self, id: &str, request: Init, token: Token, cx: &mut Cx<'_>) {
        if let Err(error) = self.check_loaded() {
            return cx.responses.push((token, error.into()));
        }

        // Only after a reset of a `dev` cluster: restore the state that the id had before the reset.
        self.revive(id, cx.now.wall_ms);

        // A new transactional id needs a producer id, which the caller allocates.
        let new = match (self.transactions.get(id), request.fresh_id) {
            (Some(_), _) => None,
            (None, Some(fresh_id)) => Some(Transaction::new(fresh_id)),
            (None, None) => return cx.responses.push((token, TransactionResponse::NeedsProducerId)),
        };
        let Some(current) = self.transactions.get(id).or(new.as_ref()) else { return };

        let next = current.init(request, self.common.version(), cx.now.wall_ms);
        let Some(next) = state_to_write(next, token, cx) else { return };
        let response = match next.state {
            // The previous producer's open transaction must be aborted first, so tell the client to retry.
            State::PrepareAbort => ErrorCode::CONCURRENT_TRANSACTIONS.into(),
            _ => TransactionResponse::Done(next.producer),
        };

        if let Some(new) = new {
            self.transactions.insert(id.into(), new);
        }
        self.write(id, next, Some((token, response)), cx);
    }

    /// AddPartitionsToTxn and AddOffsetsToTxn.
    pub(super) fn add(
        &mut self,
        id: &str,
        Adding { producer, version, may_wait }: Adding,
        partitions: &Partitions,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        let deadline_ms = cx.now.monotonic_ms + if may_wait { MAX_REQUEST_HOLD_MS } else { 0 };
        let request = Held { token, producer, version, partitions: partitions.clone(), deadline_ms };
        if let Some(id) = self.add_or_hold(id, request, cx) {
            self.hold_deadlines.push_back((deadline_ms, id));
        }
    }

    /// Adds the partitions to the transaction. If the transactional id is busy with a write or with ending a
    /// transaction, the request is held until its deadline instead. In that case, the id is returned.
    fn add_or_hold(&mut self, id: &str, request: Held, cx: &mut Cx<'_>) -> Option<Arc<str>> {
        let Held { token, producer, version, ref partitions, deadline_ms } = request;

        self.revive(id, cx.now.wall_ms);
        self.restore_expired_id(id, producer, cx.now.wall_ms);
        let known = self.known(id);
        let next = known.and_then(|current| current.add(producer, partitions, version, cx.now.wall_ms));

        if next == Err(ErrorCode::CONCURRENT_TRANSACTIONS)
            && deadline_ms > cx.now.monotonic_ms
            && let Some((id, _)) = self.transactions.get_key_value(id)
        {
            self.held.entry(id.clone()).or_default().push(request);
            return Some(id.clone());
        }

        self.write_or_respond(id, producer, next, token, cx);
        None
    }

    /// EndTxn.
    pub(super) fn end(&mut self, id: &str, request: End, token: Token, cx: &mut Cx<'_>) {
        self.revive(id, cx.now.wall_ms);
        self.restore_expired_id(id, request.producer, cx.now.wall_ms);

        let known = self.known(id);
        let producer = known.map_or(request.producer, |current| current.producer);
        let next = known.and_then(|current| current.end(request, cx.now.wall_ms));

        // With transactions v2, partition leaders open the transaction. They may have done so at a successor
        // that this coordinator has not heard of. The error is fatal, so send it only once a write of the
        // unchanged state has been committed, which proves that there is no successor.
        if next == Err(ErrorCode::INVALID_TXN_STATE)
            && request.version >= TransactionVersion::V2
            && request.outcome == Outcome::Commit
            && let Ok(unchanged) = known.cloned()
        {
            return self.write(
                id,
                Box::new(unchanged),
                Some((token, ErrorCode::INVALID_TXN_STATE.into())),
                cx,
            );
        }
        self.write_or_respond(id, producer, next, token, cx);
    }

    /// The state of an id.
    pub(super) fn known(&self, id: &str) -> Result<&Transaction, ErrorCode> {
        self.check_loaded()?;
        self.transactions.get(id).ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)
    }

    /// All ids with their states.
    pub(super) fn all(&self) -> Result<impl Iterator<Item = (&Arc<str>, &Transaction)>, ErrorCode> {
        self.check_loaded()?;
        Ok(self.transactions.iter())
    }

    /// Completes a transaction whose markers have all been written.
    ///
    /// An error means that the completion record cannot be written now. Nothing happens unless `is_current`
    /// accepts the markers.
    pub(super) fn finish(&mut self, markers: &PendingMarkers, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let Some(current) = self.transactions.get(&markers.id).filter(|_| self.is_current(markers)) else {
            return Ok(());
        };
        let next = current.complete(cx.now.wall_ms);
        self.append(&markers.id.clone(), Box::new(next), None, cx)
    }

    /// Whether these are the latest markers issued for their transactional id, and the transaction's
    /// completion record has not been appended yet.
    pub(super) fn is_current(&self, markers: &PendingMarkers) -> bool {
        let is_newest = self.pending_markers.get(&markers.id) == Some(&markers.number);
        is_newest && self.transactions.get(&markers.id).is_some_and(|current| !current.is_changing)
    }

    fn check_loaded(&self) -> Result<(), ErrorCode> {
        if self.loaded_end.is_some() { Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) } else { Ok(()) }
    }

    /// Writes the next state, and responds once it is committed. If the request failed or changes nothing,
    /// responds at once.
    fn write_or_respond(
        &mut self,
        id: &str,
        current: Producer,
        next: Result<Next, ErrorCode>,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        if next == Ok(Next::Done) {
            return cx.responses.push((token, TransactionResponse::Done(current)));
        }

        let Some(next) = state_to_write(next, token, cx) else { return };
        let response = TransactionResponse::Done(next.next_producer());
        self.write(id, next, Some((token, response)), cx);
    }
}

/// Returns the next state if there is one to write. Otherwise responds to the request at once.
fn state_to_write(next: Result<Next, ErrorCode>, token: Token, cx: &mut Cx<'_>) -> Option<Box<Transaction>> {
    let response = match next {
        Ok(Next::Write(next)) => return Some(next),
        Ok(Next::NeedsProducerId) => TransactionResponse::NeedsProducerId,
        // This cannot happen. Only `add` and `end` produce `Next::Done`, and `write_or_respond` handles it
        // before calling this function.
        Ok(Next::Done) => ErrorCode::UNKNOWN_SERVER_ERROR.into(),
        Err(error) => error.into(),
    };
    cx.responses.push((token, response));
    None
}

/// Writing state changes, and applying them once they are committed.
impl TransactionShard {
    /// Like `append`, but if the write fails, the error is sent as the response to the waiting request.
    fn write(
        &mut self,
        id: &str,
        next: Box<Transaction>,
        response: Option<(Token, TransactionResponse)>,
        cx: &mut Cx<'_>,
    ) {
        let id: Arc<str> = match self.transactions.get_key_value(id) {
            Some((id, _)) => id.clone(),
            None => return,
        };

        if let Err(error) = self.append(&id, next, response, cx) {
            // Forget a new id whose first write has failed. Only such an id still has the epoch -1.
            if self.transactions.get(&id).is_some_and(|current| current.producer.epoch < 0) {
                self.transactions.remove(&id);
            }
            cx.responses.extend(response.map(|(token, _)| (token, write_error(error).into())));
        }
    }

    /// Appends the next state of a transactional id. Until the record is committed, the id accepts no further
    /// changes.
    fn append(
        &mut self,
        id: &Arc<str>,
        next: Box<Transaction>,
        response: Option<(Token, TransactionResponse)>,
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let appended = cx.append(&[records::entry(id, &next, self.common.version())?])?;

        if let Some(survivors) = self.common.survivors.get() {
            survivors.written(id, &next, self.common.version());
        }
        if let Some(current) = self.transactions.get_mut(id) {
            current.is_changing = true;
        }

        self.await_commit(appended, Change::To(id.clone(), next), response, cx);
        Ok(())
    }

    fn await_commit(
        &mut self,
        appended: runtime::Appended,
        change: Change,
        response: Option<(Token, TransactionResponse)>,
        cx: &Cx<'_>,
    ) {
        self.high_watermark = self.high_watermark.max(appended.high_watermark);
        let deadline_ms = cx.now.monotonic_ms + self.common.config.write_timeout_ms;
        self.writes.insert(appended.end_offset, Write { change, response, deadline_ms });
    }

    /// Applies a committed write, and responds to its request.
    fn committed(&mut self, write: Write, cx: &mut Cx<'_>) {
        match write.change {
            Change::To(id, next) => {
                tracing::debug!(
                    target: "minikafka_broker::transaction::shard",
                    id = &*id,
                    state = next.state.name(),
                    epoch = next.producer.epoch,
                    "transaction"
                );

                self.arm_timers(&id, next.state, cx);
                self.transactions.insert(id.clone(), *next);
                self.request_markers(&id, cx);
                self.retry_held(&id, cx);
            }
            Change::Delete(ids) => {
                for id in &ids {
                    self.transactions.remove(id);
                    if let Some(survivors) = self.common.survivors.get() {
                        survivors.deleted(id);
                    }
                }
            }
        }

        cx.responses.extend(write.response);
    }

    /// Tries the held requests of an id again.
    fn retry_held(&mut self, id: &Arc<str>, cx: &mut Cx<'_>) {
        for held in self.held.remove(id).into_iter().flatten() {
            self.add_or_hold(id, held, cx);
        }
    }

    /// Fails the requests whose writes have timed out. The writes stay pending, since they may still commit.
    fn time_out_writes(&mut self, cx: &mut Cx<'_>) {
        for (offset, write) in self.writes.range_mut(self.timed_out_up_to + 1..) {
            if write.deadline_ms > cx.now.monotonic_ms {
                return;
            }

            self.timed_out_up_to = *offset;
            let late = write.response.take();
            cx.responses
                .extend(late.map(|(token, _)| (token, write_error(ErrorCode::REQUEST_TIMED_OUT).into())));
        }
    }

    /// Takes over from the previous coordinator: starts the timers, and issues the markers of all decided
    /// transactions again.
    fn resume(&mut self, cx: &Cx<'_>) {
        let ids: Vec<_> = self.transactions.iter().map(|(id, current)| (id.clone(), current.state)).collect();
        for (id, state) in ids {
            self.arm_timers(&id, state, cx);
            self.request_markers(&id, cx);
        }
    }

    /// Issues a transaction's markers to the marker sender, if it is in PrepareCommit or PrepareAbort.
    fn request_markers(&mut self, id: &Arc<str>, cx: &Cx<'_>) {
        self.pending_markers.remove(id);
        let Some(current) = self.transactions.get(id).filter(|current| current.state.is_ending()) else {
            return;
        };

        let number = self.common.next_markers_number();
        self.pending_markers.insert(id.clone(), number);
        self.common.queue_markers(PendingMarkers {
            id: id.clone(),
            producer: current.producer,
            outcome: if current.state == State::PrepareCommit { Outcome::Commit } else { Outcome::Abort },
            version: current.version,
            coordinator_epoch: cx.leader_epoch,
            number,
            partitions: current.partitions.clone(),
        });
    }

    /// Starts the timers that an id in this state needs.
    fn arm_timers(&mut self, id: &Arc<str>, state: State, cx: &Cx<'_>) {
        let config = &self.common.config;
        if state == State::Ongoing {
            self.next_abort_ms.get_or_insert(cx.now.monotonic_ms + config.abort_interval_ms);
            self.open.insert(id.clone());
        } else {
            self.open.remove(id);
        }
        self.next_expiry_ms.get_or_insert(cx.now.monotonic_ms + config.expiry_interval_ms);
    }

    /// Aborts the transactions that have exceeded their timeout, and returns their ids.
    fn abort_timed_out(&mut self, cx: &mut Cx<'_>) -> Vec<Arc<str>> {
        let cluster = self.common.version();
        let advances = self.advances();
        let mut late = Vec::new();
        for (id, transaction) in self.open.iter().filter_map(|id| self.transactions.get_key_value(id)) {
            if transaction
                .has_timed_out(cx.now.wall_ms.saturating_add(advances.older_by(transaction.started_ms)))
            {
                late.push((id.clone(), transaction.fenced(cluster, cx.now.wall_ms)));
            }
        }

        // Write each abort. Its bumped epoch fences the producer. If a write fails, the next periodic check
        // tries again.
        let mut aborted = Vec::new();
        for (id, next) in late {
            tracing::info!(
                target: "minikafka_broker::transaction::shard",
                id = &*id,
                timeout_ms = next.timeout_ms,
                "a transaction has timed out and is aborted"
            );
            match self.append(&id, Box::new(next), None, cx) {
                Ok(()) => aborted.push(id),
                Err(error) => {
                    tracing::warn!(
                        target: "minikafka_broker::transaction::shard",
                        id = &*id, error = error.name(), "cannot abort a transaction now"
                    )
                }
            }
        }

        if !self.open.is_empty() {
            self.next_abort_ms = Some(cx.now.monotonic_ms + self.common.config.abort_interval_ms);
        }
        aborted
    }

    /// Writes tombstones for the ids that have been unused for too long, and returns those ids.
    fn delete_expired(&mut self, cx: &mut Cx<'_>) -> Vec<Arc<str>> {
        let limit_ms = self.common.config.id_expiration_ms;
        let now_ms = cx.now.wall_ms;
        let advances = self.advances();
        let is_expired = |(_, known): &(_, &Transaction)| {
            known.is_unused_for(limit_ms, now_ms.saturating_add(advances.older_by(known.updated_ms)))
        };
        let unused: Vec<_> = self.transactions.iter().filter(is_expired).map(|(id, _)| id.clone()).collect();

        // If a batch is too large for the log, only part of it is appended. The following batches then use
        // that smaller size.
        let mut left = &unused[..];
        let mut batch_size = TOMBSTONES_PER_BATCH;
        while !left.is_empty() {
            let entries: Result<Vec<_>, _> =
                left.iter().take(batch_size).map(|id| records::tombstone(id)).collect();
            match entries.and_then(|entries| cx.append_prefix(&entries)) {
                Ok((appended, count)) => {
                    let (ids, rest) = left.split_at(count);
                    left = rest;
                    batch_size = count;
                    tracing::info!(
                        target: "minikafka_broker::transaction::shard",
                        ids = ids.len(), "deleted unused transactional ids"
                    );

                    for id in ids {
                        self.record_expired(id, now_ms);
                        if let Some(current) = self.transactions.get_mut(id) {
                            current.is_changing = true;
                        }
                    }
                    self.await_commit(appended, Change::Delete(ids.to_vec()), None, cx);
                }
                Err(error) => {
                    tracing::warn!(
                        target: "minikafka_broker::transaction::shard",
                        error = error.name(), "cannot delete unused transactional ids"
                    );
                    break;
                }
            }
        }

        if !self.transactions.is_empty() {
            self.next_expiry_ms = Some(cx.now.monotonic_ms + self.common.config.expiry_interval_ms);
        }
        unused[..unused.len() - left.len()].to_vec()
    }
}
