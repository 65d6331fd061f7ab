//! OffsetForLeaderEpoch (key 23), versions 2-4. Returns the end offset of a leader epoch (KIP-101, KIP-320).

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

use crate::replica::manager::ReplicaManager;
use crate::replica::stall_wait;

/// Looks up each partition. If its log has no end offset for the requested epoch, the result's epoch and
/// offset are -1.
pub(crate) async fn handle(
    replicas: Arc<ReplicaManager>,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    // Give stalled log directories a moment to recover, so that a disk that is merely slow causes no error.
    for topic in &request.topics {
        for p in &topic.partitions {
            stall_wait::wait_briefly(&replicas, &topic.topic.0, p.partition).await;
        }
    }

    let topics = request
        .topics
        .iter()
        .map(|topic| {
            let partitions = topic
                .partitions
                .iter()
                .map(|p| {
                    let result = EpochEndOffset::default().with_partition(p.partition);
                    match find(&replicas, &topic.topic.0, p) {
                        Ok((epoch, end)) => result.with_leader_epoch(epoch).with_end_offset(end),
                        Err(error) => result.with_error_code(error.code()),
                    }
                })
                .collect();
            OffsetForLeaderTopicResult::default().with_topic(topic.topic.clone()).with_partitions(partitions)
        })
        .collect();
    OffsetForLeaderEpochResponse::default().with_topics(topics)
}

fn find(
    replicas: &ReplicaManager,
    topic: &str,
    request: &OffsetForLeaderPartition,
) -> Result<(i32, i64), ErrorCode> {
    let partition = replicas.by_name(topic, request.partition)?;
    if partition.is_offline() {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    let state = partition.lock_unless_hung().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
    state.check_epoch(request.current_leader_epoch)?;
    if !state.is_leader() {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    Ok(state.log.end_offset_for_epoch(request.leader_epoch).unwrap_or((-1, -1)))
}
