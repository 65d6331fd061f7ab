//! The state machine of one transactional id.
//!
//! ```text
//!            add partitions             end                    markers written
//!   Empty ──────────────────► Ongoing ──────► PrepareCommit ─────────────────► CompleteCommit
//!     ▲                          ▲       or   PrepareAbort                     CompleteAbort
//!     │                          └──────────────── add partitions ─────────────────┤
//!     └─────────────────────────────────────────── init ───────────────────────────┘
//! ```
//!
//! In the state Ongoing, an init or the transaction timeout also leads to PrepareAbort, with a higher epoch.
//!
//! The methods do not modify the state. They return the next one, which takes effect once the log has
//! committed it.
//!
//! With transactions v2 (KIP-890), every commit or abort bumps the producer epoch, so a delayed message from
//! one transaction can never become part of the next. The client gets its new epoch in the EndTxn response.
//!
//! Invariants:
//! - Clients only get epochs up to 32766, which leaves one more epoch for fencing a producer.
//! - A decision is final: PrepareCommit becomes CompleteCommit, and PrepareAbort becomes CompleteAbort.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::ErrorCode;

/// The highest epoch that a client can get.
const LAST_EPOCH: i16 = i16::MAX - 1;
/// The value that stands for a missing producer id, epoch or timestamp.
pub(crate) const NONE: i8 = -1;

/// The state of a transaction. The discriminants are Kafka's status codes in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The producer is initialized and has not started a transaction yet.
    Empty = 0,
    /// A transaction is open.
    Ongoing = 1,
    /// The decision to commit is made, and the markers are being written.
    PrepareCommit = 2,
    /// The decision to abort is made, and the markers are being written.
    PrepareAbort = 3,
    /// All partitions have the marker for the commit.
    CompleteCommit = 4,
    /// All partitions have the marker for the abort.
    CompleteAbort = 5,
    /// The id is being deleted. No record has this state.
    Dead = 6,
    /// Apache Kafka uses this state in memory while it fences a producer. No record has this state.
    PrepareEpochFence = 7,
}

impl State {
    const ALL: [(State, &str); 8] = [
        (State::Empty, "Empty"),
        (State::Ongoing, "Ongoing"),
        (State::PrepareCommit, "PrepareCommit"),
        (State::PrepareAbort, "PrepareAbort"),
        (State::CompleteCommit, "CompleteCommit"),
        (State::CompleteAbort, "CompleteAbort"),
        (State::Dead, "Dead"),
        (State::PrepareEpochFence, "PrepareEpochFence"),
    ];

    /// The name of the state in DescribeTransactions and ListTransactions.
    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// The state with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known)| *known == name).map(|(state, _)| *state)
    }

    /// The state with this number in a record.
    pub(crate) fn numbered(number: i8) -> Option<Self> {
        let (state, _) = Self::ALL.get(usize::try_from(number).ok()?)?;
        (!matches!(state, State::Dead | State::PrepareEpochFence)).then_some(*state)
    }

    /// Whether the outcome is decided but the markers are not all written.
    pub(crate) fn is_ending(self) -> bool {
        matches!(self, State::PrepareCommit | State::PrepareAbort)
    }
}

/// A producer id with its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Producer {
    /// The producer id.
    pub id: i64,
    /// The epoch.
    pub epoch: i16,
}

/// The partitions of a transaction, by topic.
pub type Partitions = BTreeMap<Arc<str>, BTreeSet<i32>>;

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The transaction's records become visible to `read_committed` consumers.
    Commit,
    /// `read_committed` consumers skip the transaction's records.
    Abort,
}

/// The version of transactions that a client or the cluster uses (`transaction.version`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionVersion(pub i16);

impl TransactionVersion {
    /// Versions 0 and 1. They differ only in the format of the records.
    pub const V1: Self = Self(0);
    /// Version 2 (KIP-890), in which every commit or abort bumps the producer epoch.
    pub const V2: Self = Self(2);

    fn bumps_epochs(self) -> bool {
        self >= Self::V2
    }
}

/// InitProducerId.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Init {
    /// The timeout of the producer's transactions.
    pub timeout_ms: i32,
    /// The client's current producer id and epoch, if it is recovering from an error (KIP-360).
    pub expected: Option<Producer>,
    /// A newly allocated producer id. Set when the request is retried after
    /// `TransactionResponse::NeedsProducerId`.
    pub fresh_id: Option<i64>,
}

/// EndTxn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The producer as the client knows it.
    pub producer: Producer,
    /// Commit or abort.
    pub outcome: Outcome,
    /// The transaction version that the client uses.
    pub version: TransactionVersion,
    /// A newly allocated producer id. Set when the request is retried after
    /// `TransactionResponse::NeedsProducerId`.
    pub fresh_id: Option<i64>,
}

/// The result of a valid request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Nothing changes, because the request has already taken effect.
    Done,
    /// This state must be written.
    Write(Box<Transaction>),
    /// The producer's epochs are exhausted. The caller must allocate a new producer id and retry.
    NeedsProducerId,
}

/// The state of one transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The producer id and epoch. While a v2 transaction is ending, this is the bumped epoch that its markers
    /// carry.
    pub producer: Producer,
    /// The epoch before the last bump. A client that lost the response to the bump may retry with this epoch.
    pub(crate) last_epoch: i16,
    /// The previous producer id, if it was replaced because its epochs were exhausted. Otherwise -1.
    pub(crate) previous_id: i64,
    /// If this transaction has used up the producer's last epoch, the producer id to switch to when it
    /// completes. Otherwise -1.
    pub(crate) next_id: i64,
    /// The timeout of a transaction.
    pub timeout_ms: i32,
    /// The state.
    pub state: State,
    /// The partitions in the transaction. While it is ending, these are the ones that get markers.
    pub partitions: Partitions,
    /// When the transaction began, by the wall clock, or -1.
    pub started_ms: i64,
    /// When the state last changed, by the wall clock.
    pub(crate) updated_ms: i64,
    /// The transaction version that the client used last.
    pub version: TransactionVersion,
    /// Whether a write of the next state is waiting to be committed.
    pub(crate) is_changing: bool,
}

impl Transaction {
    /// The state of an id that nobody has used before.
    pub(crate) fn new(producer_id: i64) -> Self {
        Self {
            producer: Producer { id: producer_id, epoch: NONE.into() },
            last_epoch: NONE.into(),
            previous_id: NONE.into(),
            next_id: NONE.into(),
            timeout_ms: 0,
            state: State::Empty,
            partitions: Partitions::new(),
            started_ms: NONE.into(),
            updated_ms: NONE.into(),
            version: TransactionVersion::V1,
            is_changing: false,
        }
    }

    /// Handles an InitProducerId, which bumps the epoch for a producer that is starting or recovering from an
    /// error. If a transaction is open, the next state aborts it instead. The client then gets
    /// CONCURRENT_TRANSACTIONS, and retries.
    pub(crate) fn init(
        &self,
        request: Init,
        cluster: TransactionVersion,
        now_ms: i64,
    ) -> Result<Next, ErrorCode> {
        if self.is_changing {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        // A client that is recovering from an error must send the current producer id. The previous producer
        // id is accepted too if the client had reached its last epoch, because it may have missed the
        // response that gave it the new id.
        let is_new = self.producer.epoch == i16::from(NONE);
        let is_known = |expected: Producer| {
            is_new
                || expected.id == self.producer.id
                || (expected.id == self.previous_id && expected.epoch >= LAST_EPOCH)
        };
        if !request.expected.is_none_or(is_known) {
            return Err(ErrorCode::PRODUCER_FENCED);
        }

        match self.state {
            State::Empty | State::CompleteCommit | State::CompleteAbort => {}
            State::Ongoing => return Ok(Next::Write(Box::new(self.fenced(cluster, now_ms)))),
            _ => return Err(ErrorCode::CONCURRENT_TRANSACTIONS),
        }

        let expected_epoch = request.expected.map(|expected| expected.epoch);
        let current = self.producer.epoch;
        let mut next = Self {
            timeout_ms: request.timeout_ms,
            state: State::Empty,
            partitions: Partitions::new(),
            started_ms: NONE.into(),
            updated_ms: now_ms,
            ..self.clone()
        };

        // Switch to a new producer id when the epochs are exhausted.
        //
        // The epoch after `LAST_EPOCH` is reserved for fencing, and no client may get it. If the coordinator
        // has fenced the producer with that epoch, a client that recovers with `LAST_EPOCH` therefore gets a
        // new producer id too.
        let is_exhausted =
            |epoch: i16| epoch == current || (current > LAST_EPOCH && epoch == self.last_epoch);
        if current >= LAST_EPOCH && expected_epoch.is_none_or(is_exhausted) {
            let Some(fresh_id) = request.fresh_id else { return Ok(Next::NeedsProducerId) };
            next.previous_id = self.producer.id;
            next.producer = Producer { id: fresh_id, epoch: 0 };
            next.last_epoch = expected_epoch.unwrap_or(NONE.into());
            return Ok(Next::Write(Box::new(next)));
        }

        // Otherwise bump the epoch, which fences older instances of the producer.
        match expected_epoch {
            None => (next.producer.epoch, next.last_epoch) = (current + 1, NONE.into()),
            Some(epoch) if is_new || epoch == current => {
                (next.producer.epoch, next.last_epoch) = (current + 1, current);
            }
            // The client is retrying after a lost response, and no other producer has taken over since.
            Some(epoch) if epoch == self.last_epoch => {}
            Some(_) => return Err(ErrorCode::PRODUCER_FENCED),
        }
        Ok(Next::Write(Box::new(next)))
    }

    /// Adds partitions to the transaction, or begins one with them.
    pub(crate) fn add(
        &self,
        producer: Producer,
        partitions: &Partitions,
        version: TransactionVersion,
        now_ms: i64,
    ) -> Result<Next, ErrorCode> {
        self.check(producer)?;
        if self.is_changing || self.state.is_ending() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        // A request that adds nothing new needs no write.
        let is_open = self.state == State::Ongoing;
        if is_open
            && partitions.iter().all(|(topic, indexes)| indexes.iter().all(|one| self.has(topic, *one)))
        {
            return Ok(Next::Done);
        }

        let mut next = Self { state: State::Ongoing, updated_ms: now_ms, version, ..self.clone() };
        if !is_open {
            next.started_ms = now_ms;
        }

        for (topic, added) in partitions {
            next.partitions.entry(topic.clone()).or_default().extend(added);
        }
        Ok(Next::Write(Box::new(next)))
    }

    /// Whether the producer may write to partitions of this transaction.
    pub(crate) fn verify(&self, producer: Producer) -> Result<(), ErrorCode> {
        self.check(producer)?;
        if self.state.is_ending() { Err(ErrorCode::CONCURRENT_TRANSACTIONS) } else { Ok(()) }
    }

    /// Whether the transaction has this partition.
    pub fn has(&self, topic: &str, partition: i32) -> bool {
        self.partitions.get(topic).is_some_and(|partitions| partitions.contains(&partition))
    }

    fn check(&self, producer: Producer) -> Result<(), ErrorCode> {
        if self.next_id != i64::from(NONE) && producer == self.next_producer() {
            // The client is already using its next producer id, which becomes valid only when the current
            // transaction has completed. Tell it to retry.
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }
        if producer.id != self.producer.id {
            return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        }
        if producer.epoch != self.producer.epoch { Err(ErrorCode::PRODUCER_FENCED) } else { Ok(()) }
    }

    /// Commits or aborts the transaction.
    pub(crate) fn end(&self, request: End, now_ms: i64) -> Result<Next, ErrorCode> {
        if request.version.bumps_epochs() {
            self.end_v2(request, now_ms)
        } else {
            self.end_v1(request, now_ms)
        }
    }

    fn end_v1(&self, request: End, now_ms: i64) -> Result<Next, ErrorCode> {
        self.check(request.producer)?;
        if self.is_changing {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        // A retry with the same outcome succeeds once the transaction has completed.
        match (self.state, request.outcome) {
            (State::Ongoing, outcome) => {
                let next =
                    Self { next_id: NONE.into(), version: request.version, ..self.decided(outcome, now_ms) };
                Ok(Next::Write(Box::new(next)))
            }
            (State::CompleteCommit, Outcome::Commit) | (State::CompleteAbort, Outcome::Abort) => {
                Ok(Next::Done)
            }
            (State::PrepareCommit, Outcome::Commit) | (State::PrepareAbort, Outcome::Abort) => {
                Err(ErrorCode::CONCURRENT_TRANSACTIONS)
            }
            _ => Err(ErrorCode::INVALID_TXN_STATE),
        }
    }

    /// Handles an EndTxn with transactions v2. The epoch in the request shows whether it is a retry of the
    /// previous EndTxn, or ends a new transaction.
    fn end_v2(&self, request: End, now_ms: i64) -> Result<Next, ErrorCode> {
        let Producer { id, epoch } = request.producer;

        // The client is already using its next producer id, which becomes valid only when the current
        // transaction has completed. Tell it to retry.
        if self.next_id != i64::from(NONE) && request.producer == self.next_producer() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        // Detect a retry. The first attempt bumped the epoch, so a retry carries the current epoch minus one.
        // If that bump exhausted the epochs, a retry carries the previous producer id and its last epoch.
        let is_retry_after_new_id = self.previous_id == id && epoch == LAST_EPOCH && self.producer.epoch == 0;
        // If a client on v1 has ended the last transaction, that bumped nothing, and the sender is its
        // predecessor.
        let is_one_behind = i32::from(self.producer.epoch) == i32::from(epoch) + 1;
        let is_retry = is_retry_after_new_id || is_one_behind && self.version.bumps_epochs();
        if id != self.producer.id && !is_retry_after_new_id {
            return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        }

        // While the previous transaction is still ending, tell the client to retry. The client may already be
        // aborting its next transaction, which the coordinator has not seen yet. This check therefore comes
        // before the epoch check, which could wrongly fence such a client.
        if self.is_changing || self.state.is_ending() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }

        let is_current = epoch == self.producer.epoch;
        let is_valid = match self.state {
            State::CompleteCommit | State::CompleteAbort => is_retry || is_current,
            _ => is_current,
        };
        if !is_valid {
            return Err(ErrorCode::PRODUCER_FENCED);
        }

        match (self.state, request.outcome) {
            (State::Ongoing, _) => {}
            // The coordinator has aborted the transaction itself, using the highest epoch, which is reserved
            // for fencing. No client may get that epoch, so the client needs a new producer id.
            (State::CompleteAbort, Outcome::Abort) if is_retry && self.producer.epoch > LAST_EPOCH => {
                let Some(fresh_id) = request.fresh_id else { return Ok(Next::NeedsProducerId) };
                let producer = Producer { id: fresh_id, epoch: 0 };
                let next = Self { producer, previous_id: id, updated_ms: now_ms, ..self.clone() };
                return Ok(Next::Write(Box::new(next)));
            }
            (State::CompleteCommit, Outcome::Commit) | (State::CompleteAbort, Outcome::Abort) if is_retry => {
                return Ok(Next::Done);
            }
            // The coordinator has aborted the transaction at its timeout, and bumped the epoch. Kafka Streams
            // recovers from this error, but not from INVALID_TXN_STATE.
            (State::CompleteAbort, Outcome::Commit) if is_retry => return Err(ErrorCode::PRODUCER_FENCED),
            // Allow an abort although no transaction is open. The client cannot know whether any request of
            // its transaction has reached the coordinator.
            (State::Empty | State::CompleteCommit | State::CompleteAbort, Outcome::Abort) if !is_retry => {}
            _ => return Err(ErrorCode::INVALID_TXN_STATE),
        }

        // The markers carry the bumped epoch. If that exhausts the epochs, the next transaction needs a new
        // producer id.
        let next_id = match request.fresh_id {
            _ if self.producer.epoch < LAST_EPOCH => NONE.into(),
            Some(fresh_id) => fresh_id,
            None => return Ok(Next::NeedsProducerId),
        };
        let next = Self { next_id, version: request.version, ..self.decided(request.outcome, now_ms) };
        Ok(Next::Write(Box::new(next.with_next_epoch())))
    }

    /// Whether the transaction has been open for longer than its timeout.
    pub(crate) fn has_timed_out(&self, now_ms: i64) -> bool {
        self.state == State::Ongoing
            && !self.is_changing
            && self.started_ms.saturating_add(i64::from(self.timeout_ms)) < now_ms
    }

    /// Whether the id has been idle for at least `ms`.
    pub(crate) fn is_unused_for(&self, ms: i64, now_ms: i64) -> bool {
        matches!(self.state, State::Empty | State::CompleteCommit | State::CompleteAbort)
            && !self.is_changing
            && self.updated_ms.saturating_add(ms) <= now_ms
    }

    /// The state that aborts the open transaction and fences its producer by bumping the epoch.
    pub(crate) fn fenced(&self, cluster: TransactionVersion, now_ms: i64) -> Self {
        let next = Self { next_id: NONE.into(), version: cluster, ..self.decided(Outcome::Abort, now_ms) };
        let next = next.with_next_epoch();

        // Only with transactions v2 may the fenced producer recover with its previous epoch.
        let last_epoch = if cluster.bumps_epochs() { next.last_epoch } else { NONE.into() };
        Self { last_epoch, ..next }
    }

    /// The state after all markers have been written.
    pub(crate) fn complete(&self, now_ms: i64) -> Self {
        let state =
            if self.state == State::PrepareCommit { State::CompleteCommit } else { State::CompleteAbort };
        let mut next = Self { state, updated_ms: now_ms, partitions: Partitions::new(), ..self.clone() };

        // Switch to the next producer id, if the epochs were exhausted.
        next.producer = self.next_producer();
        if next.producer.id != self.producer.id {
            next.previous_id = self.producer.id;
        }
        next.next_id = NONE.into();

        next
    }

    /// The producer id and epoch for the next transaction. The client gets them in the EndTxn response.
    pub(crate) fn next_producer(&self) -> Producer {
        if self.next_id == i64::from(NONE) { self.producer } else { Producer { id: self.next_id, epoch: 0 } }
    }

    /// The PrepareCommit or PrepareAbort state for `outcome`.
    fn decided(&self, outcome: Outcome, now_ms: i64) -> Self {
        let state = match outcome {
            Outcome::Commit => State::PrepareCommit,
            Outcome::Abort => State::PrepareAbort,
        };
        let started_ms = if self.state == State::Ongoing { self.started_ms } else { now_ms };
        Self { state, started_ms, updated_ms: now_ms, ..self.clone() }
    }

    fn with_next_epoch(self) -> Self {
        let Producer { id, epoch } = self.producer;
        Self { producer: Producer { id, epoch: epoch.saturating_add(1) }, last_epoch: epoch, ..self }
    }
}
