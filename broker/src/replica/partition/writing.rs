//! A leader's appends, and the waits of their writers. [`crate::replica::rules`] decides what they wait for.

use std::io;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::batch::BatchHeader;
use storage::{AppendArgs, AppendError, AppendInfo, AppendOrigin, ProducerArgs, StorageError};

use super::{Locked, Partition, PartitionState};
use crate::metrics::Flow;
use crate::replica::acks::{AckEntry, PendingAck};
use crate::replica::rules::{Acks, Awaited, Input};

/// The result of a leader's append.
#[derive(Debug)]
pub(crate) struct Appended {
    pub(crate) info: AppendInfo,
    /// Whether the appender must wake the followers' fetches, because no sync will.
    pub(crate) wakes_followers: bool,
}

impl Partition {
    /// Checks that the partition accepts a client's write, and returns the `acks` that apply to it.
    pub(crate) fn admit(&self, state: &PartitionState, acks: Acks) -> Result<Acks, ErrorCode> {
        if self.is_offline() {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        state.admit(acks, &state.settings, self, net::monotonic_ms())
    }

    /// Checks that the partition accepts a write of the broker itself.
    pub(crate) fn writable(&self, state: &PartitionState) -> Result<(), ErrorCode> {
        if self.is_offline() {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        state.check_write(Acks::All, &state.settings)
    }

    /// Appends validated batches as the leader.
    ///
    /// This does not wake delayed fetches. That must happen after the partition's lock has been released,
    /// normally with `Waiters::wake_after_append`. Produce instead wakes them in `BrokerService::turn_ended`,
    /// once the connection has handled its buffered requests.
    pub(crate) fn append_as_leader(
        &self,
        state: &mut Locked<'_>,
        records: &mut [u8],
        by: impl Into<ProducerArgs>,
        acks: Acks,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        debug_assert!(state.is_leader(), "{}: only a leader appends for clients", self.name);
        let ProducerArgs { origin, guard } = by.into();
        let args = AppendArgs { leader_epoch: state.leader_epoch, now_ms, origin, guard };
        let is_marker = origin != AppendOrigin::Client
            && BatchHeader::parse(records).is_ok_and(|header| header.is_control());

        self.before_write()?;
        state.prepare_append(records, now_ms);
        let write = || state.log.append_as_leader(records, args);
        let info = self.shared.stall_detector.write_inside(self.log_dir(), write)?;

        // Fail the append if the directory went offline while the write was blocked. Another replica may be
        // the leader by now and lack this batch, so the batch must not be acknowledged.
        if self.is_offline() {
            let reason = io::Error::other("the log directory was taken offline during the write");
            return Err(StorageError::of("append to", self.name.to_string())(reason).into());
        }
        if info.duplicate {
            return Ok(Appended { info, wakes_followers: false });
        }

        let has_rolled = info.rolled_at.is_some();
        let effects = self.step(state, Input::Appended { acks, bytes: info.bytes, is_marker, has_rolled });
        if effects.high_watermark.is_some() {
            // Report how many bytes have become readable for waiting consumers. That is the size of this
            // batch only if a client wrote it and there are no followers. Otherwise the number is unknown: a
            // transaction marker, for example, makes earlier records readable too.
            let is_size_known = state.replicas.len() <= 1 && origin == AppendOrigin::Client;
            self.waiters.readable_soon(if is_size_known { info.bytes as i64 } else { i64::MAX });
        }
        self.flush_rolled(info.rolled_at);

        // These counters may be updated only under the partition's lock.
        self.traffic.add_locked(Flow::BytesIn, info.bytes as u64);
        let messages = info.last_offset - info.first_offset + 1;
        self.traffic.add_locked(Flow::MessagesIn, messages.cast_unsigned());
        Ok(Appended { info, wakes_followers: effects.wake_followers })
    }

    /// Makes `ack` wait until the write that ends at `end` is complete. Returns `None` if it is complete already.
    ///
    /// The caller has held the lock since the append, so that no commit or change of the leader is missed.
    pub(crate) fn await_write(
        &self,
        state: &PartitionState,
        acks: Acks,
        end: i64,
        ack: &mut Option<Arc<PendingAck>>,
    ) -> Option<AckEntry> {
        let entry = match state.awaited(acks, end, &state.view())? {
            Awaited::Sync(offset) => self.awaiting_sync.add(offset, false, ack.get_or_insert_default()),
            Awaited::Commit { offset, times_out } => {
                self.awaiting_commit.add(offset, times_out, ack.get_or_insert_default())
            }
        };

        // Check for an offline replica after adding the entry. `set_offline` does not take the partition's
        // lock, so it may have failed all entries just before this one was added.
        if self.is_offline() {
            self.fail_writes(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        Some(entry)
    }
}
