//! The interface to the metadata store, which makes the controller's records durable in the Raft log or in
//! ZooKeeper.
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
    /// The leader's address on the controller listener, if known.
    pub address: Option<Address>,
}

/// The most records that one batch may hold (Kafka's `MAX_RECORDS_PER_USER_OP`).
pub const MAX_RECORDS_PER_BATCH: usize = 10_000;

/// The reason why an append failed. A failed append writes none of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// This node is not the leader.
    #[error("this node is not the active controller")]
    Fenced,
    /// A batch would exceed 8 MiB.
    #[error("the records do not fit into one batch")]
    TooLarge,
    /// The store has written its own records in the meantime, so the first record would not get the offset
    /// that the decision expects.
    #[error("the log was appended to concurrently")]
    Overtaken,
    /// A record cannot be encoded at the finalized `metadata.version`.
    #[error("a record has a field that its version does not support")]
    Unrepresentable,
    /// The ACL of a znode forbids the write, or the write would replace data that cannot be read.
    #[error(
        "The metadata store does not let the controller make this change. The controller's log names the znode"
    )]
    Denied,
}

/// Committed records, in the order of the log.
#[derive(Clone, Debug, PartialEq)]
pub struct CommittedBatch {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record. For a control batch, this covers the control records, which are not in
    /// `records`.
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
    /// Committed records that another leader wrote, or that were in the log at startup.
    ///
    /// In ZooKeeper mode, the active controller gets this event too, for the changes that tools and brokers
    /// write to ZooKeeper. Their records come after all records that the controller has appended so far. The
    /// controller must not publish them until [`StoreEvent::Committed`] covers their offsets.
    Observed(Vec<CommittedBatch>),
    /// This snapshot replaces the committed state.
    Snapshot(Box<MetadataImage>),
    /// An event that arrived through the store, such as a request in a znode under `/admin`. It needs no
    /// response, and only the active controller gets it.
    Requested(Event),
    /// This node has become the active controller. All committed records have already been reported.
    Leading {
        /// Epoch of the Raft leader, which is also the controller epoch.
        epoch: i32,
    },
    /// All appended records below this offset are committed.
    Committed(i64),
    /// Another node has fetched the metadata log, and may know a higher high watermark now. This is reported
    /// only after [`KraftQuorum::is_known_to`] has returned false, so that the loop can check again.
    Heard,
    /// This node is no longer the active controller. Appended records that are not committed may be lost or
    /// kept.
    Fenced,
    /// The store has shut down gracefully.
    Stopped,
    /// The store cannot continue.
    Failed(String),
}

/// Why `kraft.version` was not raised.
pub type UpgradeError = raft::UpgradeError;

/// A log for the controller's records. Only one node at a time writes to it.
pub trait MetadataStore {
    /// Queues records after all earlier appends. Each element of `batches` becomes one atomic batch. The
    /// append fails if its first record would not get the offset `first_offset`.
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

    /// Waits for the next event. This is cancellation safe.
    fn next(&mut self) -> impl Future<Output = StoreEvent>;

    /// Writes a snapshot of a committed image, after which the log may delete older records. A store without
    /// a log ignores this.
    fn write_snapshot(&mut self, _image: &MetadataImage) {}

    /// The names of deleted topics that still have replicas. These names cannot be reused yet.
    fn names_in_deletion(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// The names of topics whose stored metadata cannot be read. A new topic with such a name would overwrite
    /// it.
    fn unreadable_topics(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// The offset that the next record will get. It can grow without an append, because the store writes its
    /// own records too.
    ///
    /// Returns `None` as soon as this node has lost leadership, even before [`StoreEvent::Fenced`] is
    /// reported.
    fn end_offset(&self) -> Option<i64>;

    /// Bytes appended or observed so far. The controller uses this to decide when a snapshot is due.
    fn bytes_written(&self) -> u64;

    /// Access to the Raft quorum; `None` if the store has none.
    fn kraft(&self) -> Option<&dyn KraftQuorum> {
        None
    }

    /// Mutable access to the Raft quorum.
    fn kraft_mut(&mut self) -> Option<&mut dyn KraftQuorum> {
        None
    }

    /// Starts a graceful shutdown, which ends with [`StoreEvent::Stopped`].
    fn shutdown(&mut self);
}

/// What only the KRaft store provides: the voters, and the progress of each node.
pub trait KraftQuorum {
    /// The finalized `kraft.version`, and the ids of the voters.
    fn quorum(&self) -> (i16, Vec<i32>);

    /// Whether `node_id` has reported a high watermark of at least `offset`.
    fn is_known_to(&mut self, node_id: i32, offset: i64) -> bool;

    /// Whether the high watermark is known, and the store has reported all records below it.
    fn has_reported_all(&self) -> bool;

    /// Raises `kraft.version`, or with `validate_only` checks whether that would succeed. The caller must
    /// flush all appended records first.
    ///
    /// # Errors
    /// Some voter does not support the level, or the quorum is not ready.
    fn upgrade_kraft_version(&mut self, level: i16, validate_only: bool) -> Result<(), UpgradeError>;
}
