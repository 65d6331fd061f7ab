//! The transaction coordinator: transactional ids, and the transactions of their producers.
//!
//! It serves the partitions of `__transaction_state` that this broker leads. Its records are those of Apache
//! Kafka.
//!
//! ```text
//!   api/*.rs ──► coordinator (on the runtime of all coordinators)             async: does the IO and waits
//!                    │
//!                  shard (the ids of one partition: writes, timeouts)        ┐ pure: time is an argument
//!                   ├── state (the rules for one id)                         │
//!                   └── records (written, and replayed at start)             ┘
//!                    │
//!             PendingMarkers ──► markers (one batch for each broker) ──► WriteTxnMarkers
//! ```
//!
//! Every change to a transactional id takes the same path. A method of [`Transaction`] computes the next
//! state, and the shard's `append` writes it. Once the record is committed, the shard's `committed` applies
//! the state and responds. One transaction consists of these changes:
//!
//! 1. InitProducerId calls `TransactionCoordinator::init`. For a new transactional id, the handler first has
//!    to allocate a producer id ([`TransactionResponse::NeedsProducerId`]). `Transaction::init` bumps the
//!    producer epoch, which fences older instances of the producer. The state is Empty.
//! 2. `TransactionCoordinator::add` adds each partition before the producer writes to it, and the state
//!    becomes Ongoing. The producer requests this with AddPartitionsToTxn. With transaction version 2, the
//!    partition's leader requests it instead. The records themselves never pass through the coordinator.
//! 3. EndTxn calls `TransactionCoordinator::end`, which writes the decision: PrepareCommit or PrepareAbort.
//!    If the transaction times out first, `abort_timed_out` writes PrepareAbort.
//! 4. Once the decision is committed, `request_markers` sends [`PendingMarkers`] to the broker's marker
//!    sender task. The client gets its response now, without waiting for the markers.
//! 5. The task passes them to [`markers::Markers::add`], which groups the partitions by leader. It sends
//!    WriteTxnMarkers to each leader, and retries until every partition has its marker.
//! 6. The task calls `TransactionCoordinator::finish`, which writes CompleteCommit or CompleteAbort. The
//!    producer's next transaction can begin once that record is committed.
//!
//! Invariants:
//! - An id has at most one uncommitted write. Other changes to it get CONCURRENT_TRANSACTIONS in the
//!   meantime, though a request to add partitions may first be held back briefly.
//! - Markers are sent only for a committed decision.
//! - Every committed decision gets its markers. If the coordinator fails before step 6, its successor finds
//!   the decision in the log and sends the markers again (`resume`).

pub mod markers;
mod records;
mod shard;
pub mod state;
mod survivors;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicI16, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use protocol::ErrorCode;
use protocol::compress::Codec;
use tokio::sync::mpsc;

use crate::dev::DevClock;
use crate::runtime::{Coordinator, ResponseFuture, TopicLog};

pub use shard::TransactionResponse;
use shard::TransactionShard;
use state::{End, Init, Outcome, Partitions, Producer, Transaction, TransactionVersion};
pub use survivors::Survivors;

/// The coordinator of every transactional id whose partition of `__transaction_state` this broker leads.
pub type TransactionCoordinator = Coordinator<TransactionShard>;

/// The broker's settings for transactions. The defaults are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`: the longest timeout that a client may choose.
    pub max_timeout_ms: i32,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`: how often to look for timed-out
    /// transactions.
    pub abort_interval_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`: how often to look for expired ids.
    pub expiry_interval_ms: i64,
    /// `transactional.id.expiration.ms`: an id that nobody uses for this time is deleted.
    pub id_expiration_ms: i64,
    /// `request.timeout.ms`: how long a request waits for its record to be committed before it fails.
    pub write_timeout_ms: i64,
    /// `transaction.state.log.num.partitions`. Used only until the topic exists.
    pub partitions: i32,
}

/// The state that all shards of the transaction coordinator share.
pub struct Transactions {
    config: TransactionConfig,
    /// The finalized level of `transaction.version`.
    version: AtomicI16,
    markers_counter: AtomicU64,
    pending_markers: mpsc::UnboundedSender<PendingMarkers>,
    /// The clock that the control API can advance. Set only under `minikafka dev`.
    dev_clock: OnceLock<Arc<dyn DevClock>>,
    /// The states of transactional ids that are kept across a cluster reset. Set only under `minikafka dev`.
    survivors: OnceLock<Arc<Survivors>>,
    /// Called with the producer id of each loaded record. Set only after the metadata was restored from a
    /// backup.
    on_loaded_id: OnceLock<Box<dyn Fn(i64) + Send + Sync>>,
}

impl Transactions {
    fn version(&self) -> TransactionVersion {
        TransactionVersion(self.version.load(Ordering::Relaxed))
    }

    fn next_markers_number(&self) -> u64 {
        self.markers_counter.fetch_add(1, Ordering::Relaxed)
    }

    fn queue_markers(&self, markers: PendingMarkers) {
        // Sending fails only while the broker is shutting down. The markers are not lost, because the next
        // coordinator finds the decision in the log and issues them again.
        let _ = self.pending_markers.send(markers);
    }
}

/// An instruction to write the markers of a transaction whose commit or abort has been decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingMarkers {
    /// The transactional id.
    pub id: Arc<str>,
    /// The producer in the markers.
    pub producer: Producer,
    /// The decision.
    pub outcome: Outcome,
    /// The transaction version that the transaction was ended with.
    pub version: TransactionVersion,
    /// The leader epoch of the coordinator. A partition that has seen a higher one rejects the marker.
    pub coordinator_epoch: i32,
    /// A number that is unique to this instruction. If a coordinator loses the partition and later regains
    /// it, it issues the markers again with a new number, which distinguishes them from the outdated ones.
    pub number: u64,
    /// The partitions that need a marker.
    pub partitions: Partitions,
}

/// Selects transactions for ListTransactions. `None` selects all.
#[derive(Debug, Default)]
pub struct Filter {
    /// Only transactions in these states.
    pub states: Option<Vec<state::State>>,
    /// Only transactions of these producers.
    pub producer_ids: Option<Vec<i64>>,
    /// Only transactions that began before this time.
    pub began_before_ms: Option<i64>,
}

impl Filter {
    fn matches(&self, transaction: &Transaction, advances: &storage::Advances) -> bool {
        // When `minikafka dev` advances its clock, the transaction counts as having started that much
        // earlier.
        let started_ms = transaction.started_ms.saturating_sub(advances.older_by(transaction.started_ms));
        self.states.as_ref().is_none_or(|states| states.contains(&transaction.state))
            && self.producer_ids.as_ref().is_none_or(|ids| ids.contains(&transaction.producer.id))
            && self.began_before_ms.is_none_or(|limit| started_ms < limit)
    }
}

/// The sender of a request to add partitions to a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Adding {
    /// The producer.
    pub producer: Producer,
    /// The transaction version that the client uses.
    pub version: TransactionVersion,
    /// Whether the request may wait for the producer's previous transaction to complete, instead of failing
    /// with CONCURRENT_TRANSACTIONS.
    ///
    /// Waiting is unsafe if the request comes from a partition leader that is an Apache Kafka broker. On such
    /// a broker, the marker of the previous transaction invalidates the verification in progress, so the
    /// leader would reject the producer's records after the wait.
    pub may_wait: bool,
}

impl TransactionCoordinator {
    /// Creates a coordinator that leads no partition yet. Also returns the channel that delivers the markers
    /// to be written. The caller must run [`Coordinator::run`], which drives the timers.
    pub fn new(
        config: TransactionConfig,
        log: Arc<dyn TopicLog>,
    ) -> (Arc<Self>, mpsc::UnboundedReceiver<PendingMarkers>) {
        let (pending_markers, receiver) = mpsc::unbounded_channel();
        let partitions = config.partitions;
        let common = Transactions {
            config,
            version: AtomicI16::new(0),
            markers_counter: AtomicU64::new(0),
            pending_markers,
            dev_clock: OnceLock::new(),
            survivors: OnceLock::new(),
            on_loaded_id: OnceLock::new(),
        };
        (Self::start(Arc::new(common), log, partitions, Codec::None), receiver)
    }

    /// Passes the producer id of each record that is loaded to `callback`.
    pub fn on_loaded_id(&self, callback: impl Fn(i64) + Send + Sync + 'static) {
        self.shared.on_loaded_id.get_or_init(|| Box::new(callback));
    }

    /// Sets the finalized level of `transaction.version`.
    pub fn set_version(&self, level: i16) {
        self.shared.version.store(level, Ordering::Relaxed);
    }

    /// `transaction.max.timeout.ms`.
    pub fn max_timeout_ms(&self) -> i32 {
        self.shared.config.max_timeout_ms
    }

    /// InitProducerId with a transactional id.
    pub fn init(&self, id: &str, request: Init) -> ResponseFuture<TransactionResponse> {
        self.parked(id, |shard, token, cx| shard.init(id, request, token, cx))
    }

    /// Adds partitions to the transaction of a producer.
    pub fn add(&self, id: &str, by: Adding, partitions: &Partitions) -> ResponseFuture<ErrorCode> {
        let added = self.parked(id, |shard, token, cx| shard.add(id, by, partitions, token, cx));
        added.map(|response| match response {
            TransactionResponse::Done(_) => ErrorCode::NONE,
            TransactionResponse::Rejected(error) => error,
            TransactionResponse::NeedsProducerId => ErrorCode::UNKNOWN_SERVER_ERROR,
        })
    }

    /// Verifies that a producer may write now, and returns its transaction.
    pub fn verify(&self, id: &str, producer: Producer) -> Result<Transaction, ErrorCode> {
        self.with_id(id, |shard, _| {
            shard.known(id).and_then(|current| current.verify(producer).map(|()| current.clone()))
        })?
    }

    /// EndTxn.
    pub fn end(&self, id: &str, request: End) -> ResponseFuture<TransactionResponse> {
        self.parked(id, |shard, token, cx| shard.end(id, request, token, cx))
    }

    /// The state of a transactional id. `None` if the id is unknown.
    pub fn describe(&self, id: &str) -> Result<Option<Transaction>, ErrorCode> {
        match self.with_id(id, |shard, _| shard.known(id).cloned())? {
            Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING) => Ok(None),
            other => other.map(Some),
        }
    }

    /// The selected transactional ids of this broker, with their producer ids and states.
    pub fn list(&self, filter: &Filter) -> Result<Vec<(Arc<str>, i64, state::State)>, ErrorCode> {
        let advances = self.shared.dev_clock.get().map(|dev_clock| dev_clock.advances()).unwrap_or_default();
        let mut found = self.list_all(|shard| {
            let selected = shard.all()?.filter(|(_, transaction)| filter.matches(transaction, &advances));
            Ok(selected.map(|(id, known)| (id.clone(), known.producer.id, known.state)).collect())
        })?;
        found.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Ok(found)
    }

    /// Prepares `markers` to be sent again. Returns false if they can be dropped, because they are outdated
    /// or the shard has moved.
    ///
    /// This sets their coordinator epoch to the current one. The epoch can rise while the shard stays loaded,
    /// and another broker may have been the coordinator in between. Partitions that got a marker from that
    /// broker would reject the old epoch forever.
    pub fn renew(&self, markers: &mut PendingMarkers) -> bool {
        match self.with_id(&markers.id, |shard, cx| (shard.is_current(markers), cx.leader_epoch)) {
            Ok((is_current, leader_epoch)) => {
                markers.coordinator_epoch = leader_epoch;
                is_current
            }
            // If the shard is only temporarily unavailable, keep the markers. If they were dropped, nothing
            // would issue them again until the shard is next loaded.
            Err(error) => !has_moved(error),
        }
    }

    /// Completes a transaction once all its markers are written. The caller must retry after an error.
    pub fn finish(&self, markers: &PendingMarkers) -> Result<(), ErrorCode> {
        match self.with_id(&markers.id, |shard, cx| shard.finish(markers, cx)) {
            Ok(finished) => finished,
            Err(error) if has_moved(error) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// Whether this error means that the shard is being loaded again, on this broker or another one. That load
/// issues all missing markers again. Any other error means that the shard is only temporarily unavailable.
fn has_moved(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
}
