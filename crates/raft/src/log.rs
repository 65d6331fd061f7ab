//! The log interface that a Raft node needs.
//!
//! Every call blocks until it is done. Appended records need not be durable before `flush`. The node flushes
//! within `step`, before it counts or acknowledges appended records, or bases a vote on them. To save
//! flushes, a driver can put several batches into one [`Input::Append`](crate::Input::Append).
//!
//! An implementation may defer the fsync of `flush` to the end of the step, provided that it happens before
//! any effect that depends on it: a request, a response or a new high watermark. Any error stops the node
//! with [`Effect::Fault`](crate::Effect::Fault), so a log is never used after a failed write.

use std::error::Error;

use bytes::Bytes;

use crate::replica::OffsetAndEpoch;

/// A failed operation of the log.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct LogError(#[from] pub Box<dyn Error + Send + Sync>);

impl From<std::io::Error> for LogError {
    fn from(error: std::io::Error) -> LogError {
        LogError(Box::new(error))
    }
}

/// A complete snapshot of this log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The id of the snapshot.
    pub id: OffsetAndEpoch,
    /// The size in bytes.
    pub size: u64,
    /// `LastContainedLogTimestamp` in its header, in ms; `None` if it is unknown.
    pub last_contained_log_timestamp_ms: Option<i64>,
}

/// A part of a snapshot file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// The size of the whole file in bytes.
    pub total_size: u64,
    /// The bytes from the requested position on. Empty at or after the end of the file.
    pub bytes: Bytes,
}

/// The metadata log of one replica, with its snapshots.
pub trait Log {
    /// The first offset in the log.
    fn log_start_offset(&self) -> i64;

    /// The offset after the last record, whether it is flushed or not.
    fn log_end_offset(&self) -> i64;

    /// The epoch of the last record; `None` if the log has no record. The node then uses the epoch of a
    /// snapshot.
    fn last_epoch(&self) -> Option<i32>;

    /// Returns the largest epoch in the log that is at most `epoch`, and its end offset: the start of the
    /// next epoch, or the log end offset. `None` if the log is empty or only has larger epochs.
    fn end_offset_for_epoch(&self, epoch: i32) -> Option<OffsetAndEpoch>;

    /// Appends complete batches. They must continue at the log end offset, and have their epochs and CRCs
    /// set.
    fn append(&mut self, batches: &[u8]) -> Result<(), LogError>;

    /// Makes all appended records durable.
    fn flush(&mut self) -> Result<(), LogError>;

    /// Removes the records at and after `end_offset` durably.
    fn truncate_to(&mut self, end_offset: i64) -> Result<(), LogError>;

    /// Reads complete batches, starting with the one that contains `offset`. Returns up to `max_bytes`, but
    /// at least one batch unless `offset` is the log end.
    fn read(&self, offset: i64, max_bytes: usize) -> Result<Bytes, LogError>;

    /// The size of the log without its snapshots, in bytes.
    fn size(&self) -> u64;

    /// All complete snapshots, in ascending order of their ids.
    fn snapshots(&self) -> Vec<SnapshotInfo>;

    /// Reads up to `max_bytes` of a snapshot, beginning at `position`; `None` if the snapshot does not exist.
    fn read_snapshot(
        &self,
        id: OffsetAndEpoch,
        position: u64,
        max_bytes: usize,
    ) -> Result<Option<SnapshotChunk>, LogError>;

    /// Starts a new partial snapshot file, discarding any previous partial one.
    fn start_snapshot(&mut self, id: OffsetAndEpoch) -> Result<(), LogError>;

    /// Appends bytes to the partial snapshot. `position` is its size so far.
    fn append_snapshot(&mut self, id: OffsetAndEpoch, position: u64, bytes: &[u8]) -> Result<(), LogError>;

    /// Completes the partial snapshot and makes it durable. The snapshot then replaces the log: the log is
    /// empty, and begins and ends at the snapshot's end offset. Older snapshots are removed.
    fn install_snapshot(&mut self, id: OffsetAndEpoch) -> Result<(), LogError>;

    /// Moves the log start to the end of the snapshot `id`, and removes older snapshots and segments. A log
    /// that ends below `id` becomes empty, and begins and ends there.
    fn delete_before(&mut self, id: OffsetAndEpoch) -> Result<(), LogError>;
}
