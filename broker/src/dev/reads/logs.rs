//! Lets other threads read the logs that a broker leads.

use std::sync::{Arc, Weak};
use std::time::Duration;

use protocol::batch::BatchHeader;
use storage::log::offset_for_timestamp;
use storage::txn_index::AbortedTxn;
use storage::{LogSlice, ReadError};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::dev_hooks::changes::ChangeListener;
use crate::replica::partition::{LockedLog, Partition, ReadBound};
use crate::replica::rules::Role;
use crate::server::BrokerService;

/// How long to wait for a new leader to learn which records are committed. Until then, its high watermark may
/// be lower than the previous leader's.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_millis(200);

/// A handle for reading a leader's log. It does not keep the broker or the partition alive.
#[derive(Clone)]
pub struct LedLog {
    partition: Weak<Partition>,
    /// The log start offset.
    pub start: i64,
    /// The high watermark.
    pub end: i64,
}

/// Consecutive batches of a log, with the status of their transactions.
pub struct LogPiece {
    /// At least one complete batch, unless no committed records are left to read.
    pub slice: LogSlice,
    /// The log start offset. Records below it are deleted, even if their batch is part of `slice`.
    pub log_start: i64,
    aborted: Vec<AbortedTxn>,
    /// The producer id and the first offset of each open transaction.
    open: Vec<(i64, i64)>,
}

impl LogPiece {
    /// The offset at which the partition's oldest open transaction begins.
    pub fn first_open_offset(&self) -> Option<i64> {
        self.open.iter().map(|(_, first)| *first).min()
    }

    /// Whether a transactional batch of this piece is aborted.
    pub fn is_aborted(&self, batch: &BatchHeader) -> bool {
        self.aborted.iter().any(|aborted| {
            aborted.producer_id == batch.producer_id
                && (aborted.first_offset..aborted.last_offset).contains(&batch.last_offset())
        })
    }

    /// Whether the transaction of a transactional batch has no marker yet.
    pub fn is_open(&self, batch: &BatchHeader) -> bool {
        self.open
            .iter()
            .any(|(producer, first)| *producer == batch.producer_id && *first <= batch.last_offset())
    }
}

/// The log cannot be read, because it was removed or its disk has failed or stalled.
struct Unreadable;

impl From<ReadError> for Unreadable {
    fn from(_: ReadError) -> Self {
        Self
    }
}

impl LedLog {
    /// Reads committed batches, starting with the one that contains `offset`. `None` if the log cannot be
    /// read. This may block on the disk.
    pub fn read(&self, offset: i64, max_bytes: usize) -> Option<LogPiece> {
        let partition = self.partition.upgrade()?;
        let mut state = partition.lock_unless_stalled()?;
        let log_start = state.log.log_start_offset();
        let offset = offset.max(log_start);
        let slice = partition.read(&mut state, offset, max_bytes, ReadBound::HighWatermark, true).ok()?;

        // Collect the aborted and open transactions under the same lock, so that they are consistent with the
        // slice. If no transaction is open, there is no need to list the producers.
        let aborted = state.log.aborted_transactions(offset, slice.upper_offset).ok()?;
        let producers = state.log.producers();
        let all = producers.first_undecided_offset().map(|_| producers.producers()).unwrap_or_default();
        let open =
            all.into_iter().filter_map(|(id, entry)| Some((id, entry.current_txn_first_offset?))).collect();
        Some(LogPiece { slice, log_start, aborted, open })
    }

    /// The offset of the first record at or after `timestamp`, or [`Self::end`] if there is none. `None` if
    /// the log cannot be read.
    pub fn offset_at(&self, timestamp: i64) -> Option<i64> {
        let partition = self.partition.upgrade()?;
        let found = offset_for_timestamp(
            || partition.lock_unless_stalled().map(LockedLog).ok_or(Unreadable),
            timestamp,
        );
        Some(found.ok()?.map_or(self.end, |found| found.offset))
    }
}

impl BrokerService {
    /// Returns a handle for the log of each partition. An element is `None` unless this broker leads the
    /// partition and its disk responds.
    pub async fn led_logs(&self, partitions: &[(Uuid, i32)]) -> Vec<Option<LedLog>> {
        let deadline = Instant::now() + NEW_LEADER_TIMEOUT;
        let mut logs = Vec::with_capacity(partitions.len());
        for (topic, index) in partitions {
            logs.push(match self.ctx.replicas.by_id(*topic, *index) {
                Ok(partition) if !partition.is_offline() => led_log(&partition, deadline).await,
                _ => None,
            });
        }
        logs
    }
}

/// Returns a handle for a leader's log. If the leader is new, waits until its high watermark is reliable, or
/// until `deadline`.
async fn led_log(partition: &Arc<Partition>, deadline: Instant) -> Option<LedLog> {
    // Returns the handle, and whether its high watermark is reliable. That is the case once the high
    // watermark has reached the first offset of the leader's epoch.
    let read_offsets = || {
        let state = partition.lock_unless_stalled()?;
        let Role::Leader(leadership) = &state.role else { return None };
        let offsets = partition.offsets(&state);
        let (start, end) = (offsets.log_start, offsets.high_watermark);
        Some((
            LedLog { partition: Arc::downgrade(partition), start, end },
            end >= leadership.epoch_start_offset,
        ))
    };

    // Most leaders are not new, so subscribe to changes only after the first check has failed. From then on,
    // listen before each check, so that no change is missed.
    let mut listener: Option<ChangeListener> = None;
    loop {
        let coming = listener.as_ref().map(ChangeListener::coming);
        let (log, knows_high_watermark) = read_offsets()?;
        if knows_high_watermark || Instant::now() >= deadline {
            return Some(log);
        }
        match coming {
            Some(coming) => drop(timeout_at(deadline, coming).await),
            None => listener = Some(ChangeListener::subscribe()),
        }
    }
}
