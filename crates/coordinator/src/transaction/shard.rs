//! The transactional ids of one partition of `__transaction_state`.
//!
//! A new state is written first. It takes effect when the log has committed it; until then, all other requests for this id
//! get CONCURRENT_TRANSACTIONS. So nobody acts on a state that can still be lost, and the markers of a transaction
//! never contradict its record.
//!
//! When a transaction is decided, the shard gives an [`Order`] for its markers. After a load, it gives one for every
//! transaction that was decided before. [`TransactionShard::finish`] is the response to an order.
//!
//! Invariants:
//! - One write at a time for each id.
//! - A transaction that is decided has an order, or one is due when the log has committed what was loaded.

mod clock_advances;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use planted::Bug;
use protocol::ErrorCode;
use protocol::batch::NO_SEQUENCE;
use protocol::internal_topics::transactions::{decode_key, decode_value};
use protocol::wire::DecodeError;

use crate::runtime::{self, Shard, StoredRecord, Token, shrink, write_error};

use super::state::{End, Init, Next, Outcome, Partitions, Producer, State, Transaction, TransactionVersion};
use super::{Adding, Order, Transactions, records};

/// The response to a parked request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request has taken effect. This is the producer from now on.
    Done(Producer),
    /// The request must be repeated with a new producer id.
    NeedsProducerId,
    /// The request has failed.
    Refused(ErrorCode),
}

impl From<ErrorCode> for Answer {
    fn from(error: ErrorCode) -> Self {
        Self::Refused(error)
    }
}

pub(super) type Cx<'a> = runtime::Cx<'a, Answer>;

/// A write that the log has not committed yet.
struct Write {
    change: Change,
    /// The request that waits for it, and its response.
    answer: Option<(Token, Answer)>,
    /// After this time, the request gets an error. The write continues.
    deadline_ms: i64,
}

enum Change {
    To(Arc<str>, Box<Transaction>),
    Delete(Vec<Arc<str>>),
}

/// A request for the next transaction of an id. It waits until the log has the end of the last one.
struct Held {
    token: Token,
    producer: Producer,
    version: TransactionVersion,
    partitions: Partitions,
    /// After this time, the client must ask again.
    deadline_ms: i64,
}

/// How long a request is held. Clients would wait for at least 20 ms before they ask again.
const MAX_REQUEST_HOLD_MS: i64 = 100;
/// The largest number of tombstones in one batch.
const TOMBSTONES_PER_BATCH: usize = 1_000;

/// The transactional ids of one partition. See the module's documentation.
pub struct TransactionShard {
    common: Arc<Transactions>,
    transactions: HashMap<Arc<str>, Transaction>,
    /// The ids whose transaction is open. Only these can be late.
    open: BTreeSet<Arc<str>>,
    /// The number of the order for each transaction that is ending.
    orders: HashMap<Arc<str>, u64>,
    held: HashMap<Arc<str>, Vec<Held>>,
    /// When requests of an id may have to be answered.
    hold_ends: VecDeque<(i64, Arc<str>)>,
    /// By the offset that commits them.
    writes: BTreeMap<i64, Write>,
    /// The requests that wait for writes up to this offset already have an error.
    revoking: i64,
    high_watermark: i64,
    /// The end of the log when it was read. Until the high watermark reaches it, the ids are not available.
    loaded_end: Option<i64>,
    /// The next search for transactions that are open for too long. None is open otherwise.
    next_abort_ms: Option<i64>,
    /// The next search for unused ids. There is none otherwise.
    next_expiry_ms: Option<i64>,
}

impl Shard for TransactionShard {
    type Shared = Arc<Transactions>;
    type Response = Answer;
    const BASE_SEQUENCE: i32 = NO_SEQUENCE;

    fn new(common: &Arc<Transactions>) -> Self {
        Self {
            common: common.clone(),
            transactions: HashMap::new(),
            open: BTreeSet::new(),
            orders: HashMap::new(),
            held: HashMap::new(),
            hold_ends: VecDeque::new(),
            writes: BTreeMap::new(),
            revoking: -1,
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
                if let Some(note) = self.common.on_loaded_id.get() {
                    note(transaction.producer.id);
                }
                self.transactions.insert(id.into(), transaction);
            }
            None => drop(self.transactions.remove(id.as_str())),
        }
        Ok(())
    }

    /// Nobody writes to this topic in a transaction.
    fn replay_marker(&mut self, _producer_id: i64, _commit: bool) {}

    fn loaded(&mut self, end_offset: i64, high_watermark: i64, _cx: &mut Cx<'_>) {
        self.high_watermark = high_watermark;
        self.loaded_end = Some(end_offset);
    }

    fn shrink(&mut self) -> bool {
        shrink(&mut self.transactions)
    }

    fn unload(self, error: ErrorCode, responses: &mut Vec<(Token, Answer)>) {
        let waiting = self.writes.into_values().filter_map(|write| write.answer);
        let held = self.held.into_values().flatten().map(|held| held.token);
        responses.extend(waiting.map(|(token, _)| token).chain(held).map(|token| (token, error.into())));
    }

    fn next_timer_ms(&mut self) -> Option<i64> {
        let late = self.writes.range(self.revoking + 1..).next().map(|(_, write)| write.deadline_ms);
        let hold_end = self.hold_ends.front().map(|(at, _)| *at);
        [late, hold_end, self.next_abort_ms, self.next_expiry_ms].into_iter().flatten().min()
    }

    fn settle(&mut self, high_watermark: i64, cx: &mut Cx<'_>) {
        self.high_watermark = self.high_watermark.max(high_watermark);
        if self.loaded_end.is_some_and(|end| end <= self.high_watermark) {
            self.loaded_end = None;
            self.resume(cx);
            // The last coordinator may have missed an advance.
            if self.advances().older_by(i64::MIN) > 0 {
                self.end_aged(cx);
            }
        }
        if self.next_abort_ms.is_some_and(|at| at <= cx.now.ticks_ms) {
            self.next_abort_ms = None;
            self.abort_late(cx);
        }
        if self.next_expiry_ms.is_some_and(|at| at <= cx.now.ticks_ms) {
            self.next_expiry_ms = None;
            self.delete_unused(cx);
        }
        while let Some(first) = self.writes.first_entry()
            && *first.key() <= self.high_watermark
        {
            let write = first.remove();
            self.committed(write, cx);
        }
        self.give_up(cx);
        while let Some((_, id)) = self.hold_ends.pop_front_if(|(at, _)| *at <= cx.now.ticks_ms) {
            self.release(&id, cx);
        }
    }
}

/// The requests. The response to a token comes through the context, now or later.
impl TransactionShard {
    /// InitProducerId.
    pub(super) fn init(&mut self, id: &str, request: Init, token: Token, cx: &mut Cx<'_>) {
        if let Err(error) = self.check_loaded() {
            return cx.responses.push((token, error.into()));
        }
        self.revive(id, cx.now.wall_ms);
        let new = match (self.transactions.get(id), request.fresh_id) {
            (Some(_), _) => None,
            (None, Some(fresh_id)) => Some(Transaction::new(fresh_id)),
            (None, None) => return cx.responses.push((token, Answer::NeedsProducerId)),
        };
        let Some(current) = self.transactions.get(id).or(new.as_ref()) else { return };
        let next = current.init(request, self.common.version(), cx.now.wall_ms);
        let Some(next) = written(next, token, cx) else { return };
        let answer = match next.state {
            // The open transaction is aborted first, and the client asks again.
            State::PrepareAbort => ErrorCode::CONCURRENT_TRANSACTIONS.into(),
            _ => Answer::Done(next.producer),
        };
        if let Some(new) = new {
            self.transactions.insert(id.into(), new);
        }
        self.write(id, next, Some((token, answer)), cx);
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
        let deadline_ms = cx.now.ticks_ms + if may_wait { MAX_REQUEST_HOLD_MS } else { 0 };
        let request = Held { token, producer, version, partitions: partitions.clone(), deadline_ms };
        if let Some(id) = self.add_or_hold(id, request, cx) {
            self.hold_ends.push_back((deadline_ms, id));
        }
    }

    /// Returns the id if the request is held.
    fn add_or_hold(&mut self, id: &str, request: Held, cx: &mut Cx<'_>) -> Option<Arc<str>> {
        let Held { token, producer, version, ref partitions, deadline_ms } = request;
        self.revive(id, cx.now.wall_ms);
        self.take_back(id, producer, cx.now.wall_ms);
        let known = self.known(id);
        let next = known.and_then(|current| current.add(producer, partitions, version, cx.now.wall_ms));
        if next == Err(ErrorCode::CONCURRENT_TRANSACTIONS)
            && deadline_ms > cx.now.ticks_ms
            && let Some((id, _)) = self.transactions.get_key_value(id)
        {
            self.held.entry(id.clone()).or_default().push(request);
            return Some(id.clone());
        }
        self.answer(id, producer, next, token, cx);
        None
    }

    /// EndTxn.
    pub(super) fn end(&mut self, id: &str, request: End, token: Token, cx: &mut Cx<'_>) {
        self.revive(id, cx.now.wall_ms);
        self.take_back(id, request.producer, cx.now.wall_ms);
        let known = self.known(id);
        let producer = known.map_or(request.producer, |current| current.producer);
        let next = known.and_then(|current| current.end(request, cx.now.wall_ms));
        self.answer(id, producer, next, token, cx);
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

    /// All partitions of an order have their markers. Completes the transaction.
    ///
    /// An error means that the record cannot be written now. If the order is outdated, nothing happens.
    pub(super) fn finish(&mut self, order: &Order, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let Some(current) = self.transactions.get(&order.id).filter(|_| self.is_wanted(order)) else {
            return Ok(());
        };
        let next = current.complete(cx.now.wall_ms);
        self.append(&order.id.clone(), Box::new(next), None, cx)
    }

    /// Whether the markers of an order are still missing.
    pub(super) fn is_wanted(&self, order: &Order) -> bool {
        let is_newest = self.orders.get(&order.id) == Some(&order.number);
        (is_newest || planted::is(Bug::StaleOrderFinishes))
            && self.transactions.get(&order.id).is_some_and(|current| !current.is_changing)
    }

    fn check_loaded(&self) -> Result<(), ErrorCode> {
        if self.loaded_end.is_some() { Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) } else { Ok(()) }
    }

    fn answer(
        &mut self,
        id: &str,
        current: Producer,
        next: Result<Next, ErrorCode>,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        if next == Ok(Next::Done) {
            return cx.responses.push((token, Answer::Done(current)));
        }
        let Some(next) = written(next, token, cx) else { return };
        let answer = Answer::Done(next.next_producer());
        self.write(id, next, Some((token, answer)), cx);
    }
}

/// What must be written. Everything else is answered at once.
fn written(next: Result<Next, ErrorCode>, token: Token, cx: &mut Cx<'_>) -> Option<Box<Transaction>> {
    let answer = match next {
        Ok(Next::Write(next)) => return Some(next),
        Ok(Next::NeedsProducerId) => Answer::NeedsProducerId,
        // Only `add` and `end` have this result, and they handle it before.
        Ok(Next::Done) => ErrorCode::UNKNOWN_SERVER_ERROR.into(),
        Err(error) => error.into(),
    };
    cx.responses.push((token, answer));
    None
}

/// Writes, and what follows from them.
impl TransactionShard {
    fn write(&mut self, id: &str, next: Box<Transaction>, answer: Option<(Token, Answer)>, cx: &mut Cx<'_>) {
        let id: Arc<str> = match self.transactions.get_key_value(id) {
            Some((id, _)) => id.clone(),
            None => return,
        };
        if let Err(error) = self.append(&id, next, answer, cx) {
            // An id that has never had a state is forgotten.
            if self.transactions.get(&id).is_some_and(|current| current.producer.epoch < 0) {
                self.transactions.remove(&id);
            }
            cx.responses.extend(answer.map(|(token, _)| (token, write_error(error).into())));
        }
    }

    fn append(
        &mut self,
        id: &Arc<str>,
        next: Box<Transaction>,
        answer: Option<(Token, Answer)>,
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let appended = cx.append(&[records::entry(id, &next, self.common.version())?])?;
        if let Some(survivors) = self.common.survivors.get() {
            survivors.written(id, &next, self.common.version());
        }
        if let Some(current) = self.transactions.get_mut(id) {
            current.is_changing = true;
        }
        let (told, answer) =
            if planted::is(Bug::DecisionToldEarly) { (answer, None) } else { (None, answer) };
        cx.responses.extend(told);
        self.wait(appended, Change::To(id.clone(), next), answer, cx);
        Ok(())
    }

    fn wait(
        &mut self,
        appended: runtime::Appended,
        change: Change,
        answer: Option<(Token, Answer)>,
        cx: &Cx<'_>,
    ) {
        self.high_watermark = self.high_watermark.max(appended.high_watermark);
        let deadline_ms = cx.now.ticks_ms + self.common.config.write_timeout_ms;
        self.writes.insert(appended.end_offset, Write { change, answer, deadline_ms });
    }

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
                self.arm(&id, next.state, cx);
                self.transactions.insert(id.clone(), *next);
                self.order_markers(&id, cx);
                self.release(&id, cx);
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
        cx.responses.extend(write.answer);
    }

    /// Tries the held requests of an id again.
    fn release(&mut self, id: &Arc<str>, cx: &mut Cx<'_>) {
        for held in self.held.remove(id).into_iter().flatten() {
            self.add_or_hold(id, held, cx);
        }
    }

    /// The requests whose writes take too long get an error.
    fn give_up(&mut self, cx: &mut Cx<'_>) {
        for (offset, write) in self.writes.range_mut(self.revoking + 1..) {
            if write.deadline_ms > cx.now.ticks_ms {
                return;
            }
            self.revoking = *offset;
            let late = write.answer.take();
            cx.responses
                .extend(late.map(|(token, _)| (token, write_error(ErrorCode::REQUEST_TIMED_OUT).into())));
        }
    }

    /// Continues what the previous coordinator has begun.
    fn resume(&mut self, cx: &Cx<'_>) {
        let ids: Vec<_> = self.transactions.iter().map(|(id, current)| (id.clone(), current.state)).collect();
        for (id, state) in ids {
            self.arm(&id, state, cx);
            self.order_markers(&id, cx);
        }
    }

    /// Orders the markers of a transaction that is ending.
    fn order_markers(&mut self, id: &Arc<str>, cx: &Cx<'_>) {
        self.orders.remove(id);
        let Some(current) = self.transactions.get(id).filter(|current| current.state.is_ending()) else {
            return;
        };
        let number = self.common.order_number();
        self.orders.insert(id.clone(), number);
        self.common.order(Order {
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
    fn arm(&mut self, id: &Arc<str>, state: State, cx: &Cx<'_>) {
        let config = &self.common.config;
        if state == State::Ongoing {
            self.next_abort_ms.get_or_insert(cx.now.ticks_ms + config.abort_interval_ms);
            self.open.insert(id.clone());
        } else {
            self.open.remove(id);
        }
        self.next_expiry_ms.get_or_insert(cx.now.ticks_ms + config.expiry_interval_ms);
    }

    /// Returns the ids whose transactions are being aborted.
    fn abort_late(&mut self, cx: &mut Cx<'_>) -> Vec<Arc<str>> {
        let (cluster, advances) = (self.common.version(), self.advances());
        let (mut late, mut aborted) = (Vec::new(), Vec::new());
        for (id, transaction) in self.open.iter().filter_map(|id| self.transactions.get_key_value(id)) {
            if transaction.is_late(cx.now.wall_ms.saturating_add(advances.older_by(transaction.started_ms))) {
                late.push((id.clone(), transaction.fenced(cluster, cx.now.wall_ms)));
            }
        }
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
            self.next_abort_ms = Some(cx.now.ticks_ms + self.common.config.abort_interval_ms);
        }
        aborted
    }

    /// Returns the ids that are being deleted.
    fn delete_unused(&mut self, cx: &mut Cx<'_>) -> Vec<Arc<str>> {
        let (limit_ms, now_ms) = (self.common.config.id_expiration_ms, cx.now.wall_ms);
        let advances = self.advances();
        let is_unused = |(_, known): &(_, &Transaction)| {
            known.is_unused_for(limit_ms, now_ms.saturating_add(advances.older_by(known.updated_ms)))
        };
        let unused: Vec<_> = self.transactions.iter().filter(is_unused).map(|(id, _)| id.clone()).collect();
        let (mut left, mut most) = (&unused[..], TOMBSTONES_PER_BATCH);
        while !left.is_empty() {
            let entries: Result<Vec<_>, _> =
                left.iter().take(most).map(|id| records::tombstone(id)).collect();
            match entries.and_then(|entries| cx.append_first(&entries)) {
                Ok((appended, count)) => {
                    let (ids, rest) = left.split_at(count);
                    (left, most) = (rest, count);
                    tracing::info!(
                        target: "minikafka_broker::transaction::shard",
                        ids = ids.len(), "deleted unused transactional ids"
                    );
                    for id in ids {
                        self.note_expired(id, now_ms);
                        if let Some(current) = self.transactions.get_mut(id) {
                            current.is_changing = true;
                        }
                    }
                    self.wait(appended, Change::Delete(ids.to_vec()), None, cx);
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
            self.next_expiry_ms = Some(cx.now.ticks_ms + self.common.config.expiry_interval_ms);
        }
        unused[..unused.len() - left.len()].to_vec()
    }
}
