//! The logs that a broker leads, for readers on other threads.

use std::sync::{Arc, Weak};
use std::time::Duration;

use protocol::batch::BatchHeader;
use storage::log::offset_for_timestamp;
use storage::txn_index::AbortedTxn;
use storage::{LogSlice, ReadError};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::hooks::changes::ChangeListener;
use crate::replica::partition::{LockedLog, Partition, ReadBound, Role};
use crate::server::BrokerService;

/// How long a new leader gets to learn what is committed. Until then its high watermark may be below the last leader's.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_millis(200);

/// The log of a leader. It keeps nothing of the broker alive.
#[derive(Clone)]
pub struct LedLog {
    partition: Weak<Partition>,
    /// The log start offset.
    pub start: i64,
    /// The high watermark.
    pub end: i64,
}

/// Batches of a log, and what has become of their transactions.
pub struct LogPiece {
    /// At least one whole batch, unless the log has no more.
    pub slice: LogSlice,
    /// Records below this offset are deleted, though their batch may be there.
    pub log_start: i64,
    aborted: Vec<AbortedTxn>,
    /// The producer and the first offset of each open transaction.
    open: Vec<(i64, i64)>,
}

impl LogPiece {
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

/// The log is gone, or its disk fails or hangs.
struct Unreadable;

impl From<ReadError> for Unreadable {
    fn from(_: ReadError) -> Self {
        Self
    }
}

impl LedLog {
    /// Finds the batches from the one with `offset` on. `None` if the log cannot be read. It may wait for the disk.
    pub fn read(&self, offset: i64, max_bytes: usize) -> Option<LogPiece> {
        let partition = self.partition.upgrade()?;
        let state = partition.try_enter()?;
        let log_start = state.log.log_start_offset();
        let offset = offset.max(log_start);
        let slice = partition.read(&state, offset, max_bytes, ReadBound::HighWatermark, true).ok()?;
        let aborted = state.log.aborted_transactions(offset, slice.upper_offset).ok()?;
        let producers = state.log.producers();
        let all = producers.first_undecided_offset().map(|_| producers.producers()).unwrap_or_default();
        let open =
            all.into_iter().filter_map(|(id, entry)| Some((id, entry.current_txn_first_offset?))).collect();
        Some(LogPiece { slice, log_start, aborted, open })
    }

    /// The offset of the first record from this time on, or the end. `None` if the log cannot be read.
    pub fn offset_at(&self, timestamp: i64) -> Option<i64> {
        let partition = self.partition.upgrade()?;
        let found =
            offset_for_timestamp(|| partition.try_enter().map(LockedLog).ok_or(Unreadable), timestamp);
        Some(found.ok()?.map_or(self.end, |found| found.offset))
    }
}

impl BrokerService {
    /// For each partition its log, if this broker leads it and its disk responds.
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

async fn led_log(partition: &Arc<Partition>, deadline: Instant) -> Option<LedLog> {
    let read_offsets = || {
        let state = partition.try_enter()?;
        let Role::Leader(leadership) = &state.role else { return None };
        let offsets = partition.offsets(&state);
        let (start, end) = (offsets.log_start, offsets.high_watermark);
        Some((
            LedLog { partition: Arc::downgrade(partition), start, end },
            end >= leadership.epoch_start_offset,
        ))
    };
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
