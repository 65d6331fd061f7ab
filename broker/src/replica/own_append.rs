//! Appends a batch that the broker has built itself, such as a transaction marker or a dead-letter record, as
//! a Produce request with acks=all would.

use std::sync::Arc;

use protocol::ErrorCode;
use storage::ProducerArgs;

use crate::replica::acks::{AckEntry, PendingAck};
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{Partition, PartitionState};

/// Appends a validated batch. Returns a handle from which the batch's result can be read once `ack` has
/// completed, or `None` if the batch is committed already.
pub(crate) fn append_for_all(
    replicas: &Arc<ReplicaManager>,
    partition: &Arc<Partition>,
    batch: &mut [u8],
    by: impl Into<ProducerArgs>,
    now_ms: i64,
    ack: &mut Option<Arc<PendingAck>>,
) -> Result<Option<AckEntry>, ErrorCode> {
    let mut state = partition.lock_unless_hung().ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
    writable(partition, &state, -1)?;

    // Register for the acknowledgement under the same lock as the append, so that no commit or leader change
    // is missed.
    let appended = partition.append_as_leader(&mut state, batch, by, now_ms);
    let entry = match &appended {
        Ok(info) => partition.await_commit(&state, info.last_offset + 1, ack),
        Err(_) => None,
    };
    let wakes_followers = state.must_wake_followers();
    drop(state);

    // Wake the waiting fetches only after releasing the partition's lock, because they need it to read.
    let info = appended.map_err(|error| replicas.append_failed(partition, &error))?;
    partition.waiters.wake_after_append(wakes_followers);
    if let Some(rolled_at) = info.rolled_at {
        replicas.flush_later(partition, rolled_at);
    }
    Ok(entry)
}

/// Checks that the partition accepts writes with these `acks`. Kafka does this before it validates the
/// records.
pub(crate) fn writable(partition: &Partition, state: &PartitionState, acks: i16) -> Result<(), ErrorCode> {
    if partition.is_offline() {
        Err(ErrorCode::KAFKA_STORAGE_ERROR)
    } else if !state.is_leader() {
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
    } else if acks == -1 && state.isr.len() < state.min_isr() {
        Err(ErrorCode::NOT_ENOUGH_REPLICAS)
    } else {
        Ok(())
    }
}
