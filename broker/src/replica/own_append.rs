//! Appends a batch that the broker has built itself, such as a transaction marker or a dead-letter record, as
//! a Produce request with acks=all would.

use std::sync::Arc;

use protocol::ErrorCode;
use storage::ProducerArgs;

use crate::replica::acks::{AckEntry, PendingAck};
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::rules::Acks;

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
    partition.writable(&state)?;

    let appended = partition.append_as_leader(&mut state, batch, by, Acks::All, now_ms);
    let end = appended.as_ref().ok().map(|appended| appended.info.last_offset + 1);
    let entry = end.and_then(|end| partition.await_write(&state, Acks::All, end, ack));
    drop(state);

    // Wake the waiting fetches only after releasing the partition's lock, because they need it to read.
    let appended = appended.map_err(|error| replicas.append_failed(partition, &error))?;
    partition.waiters.wake_after_append(appended.wakes_followers);
    Ok(entry)
}
