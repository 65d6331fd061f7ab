//! Makes the controller's records durable.
//!
//! ```text
//!   append ─▶ queued ──flush──▶ durable here ──next──▶ Committed
//! ```
//! Several appends share one flush. The records take effect in the order of the appends.

#[cfg(test)]
mod conformance;
pub mod kraft;
#[cfg(test)]
pub(crate) mod memory;
pub mod zookeeper;

use std::collections::BTreeSet;
use std::future::Future;

use metadata::MetadataImage;
use protocol::records::Record;
use raft::Address;

use crate::event::Event;

/// The leader of the quorum, as far as this node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaderAndEpoch {
    /// The active controller, if known.
    pub leader_id: Option<i32>,
    /// The leader's epoch.
    pub epoch: i32,
    /// The leader's address on the listener of the quorum, if known.
    pub address: Option<Address>,
}

/// The most records that one batch may hold (Kafka's `MAX_RECORDS_PER_USER_OP`).
pub const MAX_RECORDS_PER_BATCH: usize = 10_000;

/// Why records cannot be appended. None of them was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// This node is not the leader.
    #[error("this node is not the active controller")]
    Fenced,
    /// A batch would exceed 8 MiB.
    #[error("the records do not fit into one batch")]
    TooLarge,
    /// The store has written records of its own meanwhile. The first record would get another offset
    /// than its decision expects.
    #[error("the log was appended to concurrently")]
    Overtaken,
    /// A record cannot be encoded at the finalized `metadata.version`.
    #[error("a record has a field that its version does not support")]
    Unrepresentable,
}

/// Committed records, in the order of the log.
#[derive(Clone, Debug, PartialEq)]
pub struct CommittedBatch {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record. A control batch counts too, although `records` is empty.
    pub last_offset: i64,
    /// Epoch in which the records were written.
    pub epoch: i32,
    /// Append time in ms since 1970.
    pub timestamp_ms: i64,
    /// The records; empty for a control batch.
    pub records: Vec<Record>,
}

/// An event that the store reports to the controller's loop.
#[derive(Debug)]
pub enum StoreEvent {
    /// Records of other leaders, or records found in the log at start. They are durable and committed.
    ///
    /// A store that others can write to also reports their records while this node is the active controller. They follow all
    /// records that were appended before, and count when [`StoreEvent::Committed`] has passed them.
    Observed(Vec<CommittedBatch>),
    /// The committed state starts anew with this snapshot.
    Snapshot(Box<MetadataImage>),
    /// Somebody has put a request into the store, and expects no response. Only the active controller gets it.
    Asked(Event),
    /// This node is the active controller now. Everything that is committed was reported before.
    Leading {
        /// Epoch of the Raft leader, which is also the controller epoch.
        epoch: i32,
    },
    /// All appended records below this offset are committed.
    Committed(i64),
    /// Another node told how far it knows the log to be committed. Reported only after
    /// [`KraftQuorum::is_known_to`] was false for some node.
    Heard,
    /// This node is no longer the active controller. Appended records that are not committed may be lost or kept.
    Fenced,
    /// The store has stopped in good order.
    Stopped,
    /// The store cannot continue.
    Failed(String),
}

/// Why `kraft.version` was not raised.
pub type UpgradeError = raft::UpgradeError;

/// A log for the controller's records. Only one node at a time writes to it.
pub trait MetadataStore {
    /// Queues records behind all records that were appended before. Each inner list becomes one atomic batch. If the
    /// first record cannot get `first_offset`, nothing is queued.
    ///
    /// # Errors
    /// Nothing was queued: see [`AppendError`].
    fn append(
        &mut self,
        first_offset: i64,
        batches: &[Vec<Record>],
        metadata_version: i16,
    ) -> Result<(), AppendError>;

    /// Makes the queued records durable.
    fn flush(&mut self);

    /// The next event. The caller may drop the future without loss.
    fn next(&mut self) -> impl Future<Output = StoreEvent>;

    /// Writes a snapshot of a committed image. The log may then delete its records. A store without a log needs none.
    fn write_snapshot(&mut self, _image: &MetadataImage) {}

    /// The names of deleted topics that still have replicas. No topic of these names can be created.
    fn names_in_deletion(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// Offset of the next record. It can grow without an append, because the store writes records of its own. `None` if
    /// this node has lost the leadership, even before the event says so.
    fn end_offset(&self) -> Option<i64>;

    /// Bytes appended or observed so far. The controller uses this to decide when a snapshot is due.
    fn bytes_written(&self) -> u64;

    /// What only a Raft quorum has; `None` for another kind of store.
    fn kraft(&self) -> Option<&dyn KraftQuorum> {
        None
    }

    /// The same, to change it.
    fn kraft_mut(&mut self) -> Option<&mut dyn KraftQuorum> {
        None
    }

    /// Starts an orderly stop, which ends with [`StoreEvent::Stopped`].
    fn shutdown(&mut self);
}

/// The store of KRaft mode knows more than others: its voters, and how far each node is.
pub trait KraftQuorum {
    /// The finalized `kraft.version`, and the ids of the voters.
    fn quorum(&self) -> (i16, Vec<i32>);

    /// Whether `node_id` has told that it knows everything below `offset` to be committed.
    fn is_known_to(&mut self, node_id: i32, offset: i64) -> bool;

    /// Whether this node knows how far the log is committed, and the store has reported all of that.
    fn has_reported_all(&self) -> bool;

    /// When a node last fetched from the log; `i64::MIN` if this is not known.
    fn heard_at(&self, node_id: i32) -> i64;

    /// Raises `kraft.version`, or only checks whether that would succeed. The queue must be empty.
    ///
    /// # Errors
    /// Some voter does not support the level, or the quorum is not ready.
    fn upgrade_kraft_version(&mut self, level: i16, validate_only: bool) -> Result<(), UpgradeError>;
}
