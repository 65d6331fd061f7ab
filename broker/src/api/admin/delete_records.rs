//! DeleteRecords (key 21), versions 0-2: advances the log start offset of partitions (KIP-107).

use std::sync::Arc;

use net::tasks::run_blocking;
use protocol::ErrorCode;
use protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use tokio::time::Instant;

use crate::metadata_cache::{MetadataCache, is_internal};
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{Locked, Partition, PartitionState};
use crate::replica::rules::Role;
use crate::replica::stall_wait;
use crate::replica::waiters::{Wait, WaitsFor};

/// In a request, this offset means the high watermark.
const HIGH_WATERMARK: i64 = -1;
/// The low watermark in an error response (`DeleteRecordsResponse.INVALID_LOW_WATERMARK`).
const INVALID_LOW_WATERMARK: i64 = -1;

/// The state of the deletion in one partition of the request.
enum Deletion {
    /// The leader has advanced its log start to this offset, and is waiting for the followers to do the same.
    Begun(Arc<Partition>, i64),
    /// The deletion has ended with this low watermark or error.
    Done(Result<i64, ErrorCode>),
}

/// Deletes records. Responds when every live replica has the new log start offset, or when the request times
/// out.
pub(crate) async fn handle(
    replicas: Arc<ReplicaManager>,
    metadata: Arc<MetadataCache>,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let deadline = Instant::now() + crate::clock::millis(i64::from(request.timeout_ms));

    // Advance the log start offsets in memory. If a disk is stalled, first give it a moment to recover.
    let mut deletions = Vec::new();
    for topic in &request.topics {
        for p in &topic.partitions {
            stall_wait::wait_briefly(&replicas, &topic.name.0, p.partition_index).await;
            let begun = begin(&replicas, &topic.name.0, p.partition_index, p.offset);
            deletions.push(begun.unwrap_or_else(|error| Deletion::Done(Err(error))));
        }
    }

    // Persist the new offsets before responding. Doing so for all partitions at once takes one write per
    // directory.
    let log_dir = |deletion: &Deletion| match deletion {
        Deletion::Begun(partition, _) => Some(partition.log_dir()),
        Deletion::Done(_) => None,
    };
    let log_dirs = deletions.iter().filter_map(log_dir).collect();
    let unpersisted_dirs = run_blocking(|| replicas.persist_log_starts(&log_dirs));
    for deletion in &mut deletions {
        if log_dir(deletion).is_some_and(|at| unpersisted_dirs.contains(&at)) {
            // The offset is not on disk, so a crash could bring the records back. This error makes the client
            // retry.
            *deletion = Deletion::Done(Err(ErrorCode::KAFKA_STORAGE_ERROR));
        }
    }

    // A follower may become the leader, so the deletion is complete only when the followers have applied it
    // too.
    wait_for_replicas(&metadata, &mut deletions, deadline).await;

    // `deletions` is in request order. A deletion that is still waiting has timed out, but is not undone.
    let mut deletions = deletions.into_iter();
    let mut response = DeleteRecordsResponse::default();
    for topic in request.topics {
        let mut result = DeleteRecordsTopicResult::default().with_name(topic.name.clone());
        for (p, deletion) in topic.partitions.iter().zip(&mut deletions) {
            let (error, low_watermark) = match deletion {
                Deletion::Done(Ok(low_watermark)) => (ErrorCode::NONE, low_watermark),
                Deletion::Done(Err(error)) => (error, INVALID_LOW_WATERMARK),
                Deletion::Begun(partition, _) => (
                    ErrorCode::REQUEST_TIMED_OUT,
                    low_watermark(&metadata, &partition).unwrap_or(INVALID_LOW_WATERMARK),
                ),
            };
            result.partitions.push(
                DeleteRecordsPartitionResult::default()
                    .with_partition_index(p.partition_index)
                    .with_error_code(error.code())
                    .with_low_watermark(low_watermark),
            );
        }
        response.topics.push(result);
    }
    response
}

/// Waits until no deletion is in the state `Begun`, or until the deadline.
async fn wait_for_replicas(cache: &MetadataCache, deletions: &mut [Deletion], deadline: Instant) {
    // Register for wake-ups before the first check. Otherwise a follower that advances between the check and
    // the wait would go unnoticed.
    let wait = Wait::for_log_starts();
    let mut metadata = cache.changed();
    let begun = deletions.iter().filter_map(|deletion| match deletion {
        Deletion::Begun(partition, _) => Some(partition.waiters.add(&wait, WaitsFor::LogStarts)),
        Deletion::Done(_) => None,
    });
    let _registrations: Vec<_> = begun.collect();

    loop {
        // A deletion ends when the low watermark reaches its target, or on an error such as a leader change.
        for deletion in deletions.iter_mut() {
            let Deletion::Begun(partition, target) = deletion else { continue };
            match low_watermark(cache, partition) {
                Ok(low) if low < *target => {}
                ended => *deletion = Deletion::Done(ended),
            }
        }
        if deletions.iter().all(|deletion| matches!(deletion, Deletion::Done(_))) {
            return;
        }

        tokio::select! {
            () = wait.woken() => {}
            // The low watermark ignores fenced brokers, so a metadata change can also complete a deletion.
            _ = metadata.changed() => {}
            () = tokio::time::sleep_until(deadline) => return,
        }
    }
}

/// Returns the lowest log start offset among the live replicas of a partition that this broker leads.
fn low_watermark(metadata: &MetadataCache, partition: &Partition) -> Result<i64, ErrorCode> {
    let image = metadata.image();
    let is_alive = |id| image.cluster.broker(id).is_some_and(|broker| !broker.fenced);
    let state = lock(partition)?;
    match &state.role {
        Role::Leader(leadership) => Ok(leadership.low_watermark(state.log.log_start_offset(), is_alive)),
        _ => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
    }
}

/// Removes the records on this broker.
fn begin(replicas: &ReplicaManager, topic: &str, index: i32, requested: i64) -> Result<Deletion, ErrorCode> {
    // The coordinators rebuild their state from the internal topics, so clients must not truncate those.
    if is_internal(topic) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let partition = replicas.by_name(topic, index)?;

    // Hold the lock until the log start has advanced, so that the leadership cannot change in between.
    let mut state = lock(&partition)?;
    let target = target(&state, requested, partition.high_watermark())?;
    state.log.advance_log_start(target);
    drop(state);

    // Followers learn the new offset from a Fetch response, so complete their parked fetches now.
    partition.waiters.complete_follower_fetches();
    Ok(Deletion::Begun(partition, target))
}

fn lock(partition: &Partition) -> Result<Locked<'_>, ErrorCode> {
    if partition.is_offline() {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    partition.lock_unless_hung().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)
}

/// Validates a request to delete the records below `offset`, and returns the new log start offset.
fn target(state: &PartitionState, offset: i64, high_watermark: i64) -> Result<i64, ErrorCode> {
    if !state.is_leader() {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    if state.settings.log.cleanup_compact && !state.settings.log.cleanup_delete {
        return Err(ErrorCode::POLICY_VIOLATION);
    }

    let target = if offset == HIGH_WATERMARK { high_watermark } else { offset };
    if target < 0 || target > high_watermark {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    Ok(target)
}
