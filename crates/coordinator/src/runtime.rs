//! The runtime that the group, transaction and share coordinators share, like Kafka's `CoordinatorRuntime`.
//!
//! A coordinator keeps its state in an internal topic. The leader of each partition of that topic holds the
//! partition's state in memory, as a [`Shard`]. A shard is a pure state machine. The runtime provides the
//! rest: loading, locking, writing and timers. It also parks requests, which means holding them until their
//! response is ready.
//!
//! ```text
//!   API handler ──► Coordinator ──► Shard ──► records ──► log ──► high watermark ──► responses
//!                     ▲    ▲
//!      leadership, load    timers
//! ```
//!
//! An OffsetCommit request takes this path:
//!
//! 1. The API handler calls `GroupCoordinator::commit`. [`Coordinator::partition_for`] maps the group id to a
//!    partition, and `after_commit` creates a [`Token`] that identifies the request.
//! 2. `Coordinator::with_parking` locks the partition's shard. The request fails with NOT_COORDINATOR if this
//!    broker does not lead the partition, and with COORDINATOR_LOAD_IN_PROGRESS while the shard is being
//!    loaded.
//! 3. The group shard's `commit` validates the member, and writes the offsets with [`Cx::append`]. That
//!    builds one batch and passes it to the broker's [`TopicLog::append`].
//! 4. The shard applies the offsets in memory. Unless the batch is already committed, `wait_committed` stores
//!    the token with the batch's end offset, and starts a timer for the commit timeout.
//! 5. `with_parking` parks the request under its token, unlocks the shard, and returns a [`ResponseFuture`]
//!    for the handler to await.
//! 6. When the followers have the batch, the broker calls [`Coordinator::on_high_watermark`]. `catch_up`
//!    locks the shard, or leaves the update to the thread that holds the lock.
//! 7. [`Shard::advance_to`] finds that the write is committed, and adds the response to [`Cx::responses`].
//!    `deliver` unlocks the shard and completes the [`ResponseFuture`].
//!
//! The wait can also end with an error: [`Coordinator::run`] fires the commit timeout, or
//! [`Coordinator::resign`] unloads the shard. The records may still be committed in both cases.
//!
//! Invariants:
//! - The partition's log has every record that the shard has applied, in the same order.
//! - A request that waits for a record succeeds only once the record is below the high watermark. Each shard
//!   decides which requests wait.
//! - Every parked request gets exactly one response, which is NOT_COORDINATOR if leadership is lost.
//! - Reporting a new high watermark or a topic deletion never waits for a shard's lock. Such updates are
//!   queued outside the lock.

mod coordinator;
pub(crate) mod marker;
pub(crate) mod partition;
mod replay;
mod reply;
pub(crate) mod timers;

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use protocol::ErrorCode;
use protocol::wire::DecodeError;
use storage::{ProducerArgs, VerificationGuard};
use uuid::Uuid;

use self::marker::TransactionMarker;

pub use coordinator::Coordinator;
pub use replay::{Load, LoadError};
pub use reply::ResponseFuture;

/// The state machine for one partition of a coordinator's topic. It never blocks or reads the clock.
pub trait Shard: Send + Sized + 'static {
    /// What all shards of a coordinator have in common, such as the settings.
    type Shared: Send + Sync + 'static;
    /// The response to a parked request. The runtime can also create one from an error code, such as
    /// NOT_COORDINATOR.
    type Response: From<ErrorCode> + Send + 'static;

    /// The base sequence that Apache Kafka writes in this coordinator's batches. The batches have no producer
    /// id, so the value has no effect.
    const BASE_SEQUENCE: i32;

    /// Creates the state of an empty partition.
    fn new(shared: &Self::Shared) -> Self;

    /// Applies one record of the log, before [`Shard::loaded`]. An unreadable record returns an error and
    /// changes nothing.
    fn replay(&mut self, record: StoredRecord<'_>) -> Result<(), DecodeError>;

    /// Applies the marker that ends a transaction in this partition.
    fn replay_marker(&mut self, producer_id: i64, commit: bool);

    /// The log has been read up to `end_offset`. The shard is ready for use.
    fn loaded(&mut self, end_offset: i64, high_watermark: i64, cx: &mut Cx<'_, Self::Response>);

    /// Records deleted topics for the next call to [`Shard::drop_deleted_topics`].
    fn record_deleted(&mut self, _topics: &DeletedTopics) {}

    /// Removes the shard's state for deleted topics. The runtime calls this after the load and after each
    /// topic deletion, and calls it again if it fails. After the load, the shard checks all its topics. Later
    /// calls check only the topics passed to [`Shard::record_deleted`].
    fn drop_deleted_topics(&mut self, _cx: &mut Cx<'_, Self::Response>) -> Result<(), ErrorCode> {
        Ok(())
    }

    /// Shrinks the maps that have lost most of their entries.
    fn shrink(&mut self);

    /// Discards the shard because this broker has lost the leadership. Every parked request fails with
    /// `error`.
    fn unload(self, error: ErrorCode, responses: &mut Vec<(Token, Self::Response)>);

    /// When the next timer fires, on the monotonic clock. The result may be too early, but never too late.
    fn next_timer_ms(&mut self) -> Option<i64>;

    /// Applies a new high watermark, and fires the timers that are due. The runtime calls this after each use
    /// of the shard, when the high watermark advances, and when a timer is due.
    fn advance_to(&mut self, high_watermark: i64, cx: &mut Cx<'_, Self::Response>);
}

/// Topics that were deleted together. Their names may have been reused since.
#[derive(Debug, Default)]
pub struct DeletedTopics {
    /// Their names.
    pub names: Vec<Arc<str>>,
    /// Their ids, as far as they are known.
    pub ids: Vec<Uuid>,
}

/// Shrinks a map that is more than three quarters empty. The cost of the copy is amortized over the removals.
pub(crate) fn shrink<K: Eq + Hash, V>(map: &mut HashMap<K, V>) {
    let is_sparse = map.capacity() > 32 && map.len() < map.capacity() / 4;
    if is_sparse {
        map.shrink_to(2 * map.len());
    }
}

/// The context of one call to a shard.
pub struct Cx<'a, R> {
    /// The current time.
    pub now: Now,
    /// The epoch in which this broker leads the partition.
    pub leader_epoch: i32,
    /// The log of the partition.
    pub log: &'a dyn ShardLog,
    /// The responses to parked requests.
    pub responses: &'a mut Vec<(Token, R)>,
}

impl<R> Cx<'_, R> {
    /// Appends records. If it fails, the log has none of them.
    pub fn append(&self, entries: &[Entry]) -> Result<Appended, ErrorCode> {
        self.log.append(self.leader_epoch, entries, self.now)
    }

    /// Appends a prefix of `entries` as one batch, and also returns the number of records appended. After
    /// each MESSAGE_TOO_LARGE, it retries with the first half. Use it only for records that need not be
    /// written atomically.
    pub fn append_prefix(&self, mut entries: &[Entry]) -> Result<(Appended, usize), ErrorCode> {
        loop {
            match self.append(entries) {
                Err(ErrorCode::MESSAGE_TOO_LARGE) if entries.len() > 1 => {
                    entries = &entries[..entries.len() / 2]
                }
                appended => return appended.map(|appended| (appended, entries.len())),
            }
        }
    }
}

/// Writes records for a shard. See [`TopicLog::append`].
pub trait ShardLog {
    /// Appends one batch.
    fn append(&self, leader_epoch: i32, entries: &[Entry], now: Now) -> Result<Appended, ErrorCode>;

    /// Appends one batch of a producer's transaction. Only `__consumer_offsets` can be part of a transaction.
    fn append_transactional(
        &self,
        _leader_epoch: i32,
        _batch: TransactionalBatch<'_>,
        _now: Now,
    ) -> Result<Appended, ErrorCode> {
        Err(ErrorCode::INVALID_TXN_STATE)
    }

    /// Allows the log to delete the records before `offset`, which must be committed.
    fn delete_before(&self, _offset: i64) {}
}

/// A batch of a producer's transaction.
#[derive(Clone, Copy, Debug)]
pub enum TransactionalBatch<'a> {
    /// Records that belong to the transaction.
    Records(TransactionWriter, &'a [Entry]),
    /// The end of the transaction.
    Marker(TransactionMarker),
}

/// The producer of a transaction that has records in a coordinator's topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionWriter {
    /// Its id.
    pub producer_id: i64,
    /// Its epoch.
    pub producer_epoch: i16,
    /// The verification guard, which proves to the log that the transaction is still open. `None` if no
    /// verification is needed.
    pub guard: Option<VerificationGuard>,
}

/// One record to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// `None` is a tombstone: it deletes the key.
    pub value: Option<Bytes>,
}

/// One record of the log.
#[derive(Clone, Copy, Debug)]
pub struct StoredRecord<'a> {
    /// The key.
    pub key: &'a [u8],
    /// `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// The offset in the log.
    pub offset: i64,
    /// Set only for a transactional record.
    pub producer_id: Option<i64>,
}

/// Identifies a parked request, which is one that is waiting for its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Token(pub u64);

/// The current time, on both the monotonic clock and the wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds on a monotonic clock. Timeouts use it.
    pub monotonic_ms: i64,
    /// Milliseconds since 1970. Records carry it.
    pub wall_ms: i64,
}

/// The position of an appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the batch's first record.
    pub base_offset: i64,
    /// The offset after the batch's last record. The response waits until the high watermark reaches it.
    pub end_offset: i64,
    /// The partition's high watermark after the append. A stale value is safe: it only delays the response.
    pub high_watermark: i64,
}

/// The log of the partitions of a coordinator's topic.
///
/// The coordinator calls these methods while it holds the lock of the partition's shard, which keeps the
/// records in order. The methods must therefore not block. When the high watermark advances later, the log
/// reports that with [`Coordinator::on_high_watermark`]. Any thread may call that method, even from inside
/// `append`.
pub trait TopicLog: Send + Sync + 'static {
    /// Appends one batch (offsets from 0, no producer, CRC set) as the leader of `leader_epoch`, with
    /// acks=all.
    ///
    /// Errors are Kafka's codes for the append: NOT_LEADER_OR_FOLLOWER if this broker no longer
    /// leads at that epoch, NOT_ENOUGH_REPLICAS below min.insync.replicas, KAFKA_STORAGE_ERROR,
    /// MESSAGE_TOO_LARGE. After an error, the log has nothing of the batch.
    fn append(&self, partition: i32, leader_epoch: i32, batch: BytesMut) -> Result<Appended, ErrorCode>;

    /// Like [`TopicLog::append`], for transactional records. The broker's implementation returns
    /// INVALID_TXN_STATE if the verification guard in the `ProducerArgs` does not show that the transaction
    /// is open. The default implementation skips this check.
    fn append_guarded(
        &self,
        partition: i32,
        leader_epoch: i32,
        batch: BytesMut,
        _by: ProducerArgs,
    ) -> Result<Appended, ErrorCode> {
        self.append(partition, leader_epoch, batch)
    }

    /// Allows the log to delete a partition's records before `offset`. The deletion need not be durable.
    fn delete_before(&self, _partition: i32, _offset: i64) {}

    /// How long a request should wait for a shard's lock while a slow append holds it. The request waits at
    /// least this long, unless the disk is stalled.
    fn request_wait(&self) -> Duration {
        Duration::ZERO
    }

    /// Whether an append could hang because the disk is unresponsive. The call may block until it can tell a
    /// slow disk from a stalled one.
    fn is_stalled(&self, partition: i32) -> bool;

    /// Whether the partition's log directory has failed. Another broker may then lead it before this one
    /// learns that.
    fn is_offline(&self, _partition: i32) -> bool {
        false
    }
}

/// Maps the error of a failed coordinator write to the error code for the client.
///
/// As in Kafka's `CoordinatorOperationExceptionHelper` and `appendGroupMetadataErrorToResponseError`.
pub fn write_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::NOT_ENOUGH_REPLICAS
        | ErrorCode::REQUEST_TIMED_OUT => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::KAFKA_STORAGE_ERROR => ErrorCode::NOT_COORDINATOR,
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE | ErrorCode::INVALID_FETCH_SIZE => {
            ErrorCode::UNKNOWN_SERVER_ERROR
        }
        other => other,
    }
}
