//! The control requests of ZooKeeper mode: UpdateMetadata (key 6), LeaderAndIsr (key 4) and StopReplica (key
//! 5).
//!
//! - The controller sends one request at a time, and retries it until it gets a response. This broker
//!   responds only after it has applied the request, so the controller knows which metadata each broker has.
//! - KAFKA_STORAGE_ERROR for a partition notifies the controller that the partition's log directory has
//!   failed.
//! - If a whole LeaderAndIsr request is rejected, the response repeats the error for every partition.

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::{
    LeaderAndIsrPartitionError, LeaderAndIsrRequest, LeaderAndIsrResponse, LeaderAndIsrTopicError,
    StopReplicaRequest, StopReplicaResponse, UpdateMetadataRequest, UpdateMetadataResponse,
};
use storage::TopicPartition;

use crate::context::Context;
use crate::metadata_cache::MetadataCache;
use crate::metadata_source::zookeeper::{Arrival, LogState, ZkMetadata};
use crate::replica::manager::ReplicaManager;

/// The parts of the broker that apply a control request.
pub(crate) struct ControlContext {
    zk_metadata: ZkMetadata,
    metadata: Arc<MetadataCache>,
    replicas: Arc<ReplicaManager>,
    arrival: Arrival,
}

impl ControlContext {
    /// Returns `None` in KRaft mode.
    pub(super) fn of(ctx: &Context, connection_number: u64) -> Option<Self> {
        Some(Self {
            zk_metadata: ctx.zk_metadata.clone()?,
            metadata: ctx.metadata.clone(),
            replicas: ctx.replicas.clone(),
            arrival: Arrival { own_epoch: ctx.lifecycle.newest_epoch(), connection_number },
        })
    }
}

pub(crate) async fn update_metadata(
    broker: ControlContext,
    request: UpdateMetadataRequest,
) -> UpdateMetadataResponse {
    broker
        .zk_metadata
        .read_configs(request.topic_states.iter().map(|topic| (topic.topic_name.as_str(), topic.topic_id)))
        .await;

    let result = broker.zk_metadata.update_metadata(broker.arrival, &request);
    if let Ok(offset) = result {
        broker.metadata.wait_until_applied(offset).await;
    }
    UpdateMetadataResponse { error_code: result.err().unwrap_or(ErrorCode::NONE).code() }
}

pub(crate) async fn leader_and_isr(
    broker: ControlContext,
    request: LeaderAndIsrRequest,
) -> LeaderAndIsrResponse {
    let ControlContext { zk_metadata, metadata, replicas, arrival } = broker;

    // Read the configurations of new topics first, because applying the request creates their logs, which
    // need those configurations.
    zk_metadata.begun().await;
    zk_metadata
        .read_configs(request.topic_states.iter().map(|topic| (topic.topic_name.as_str(), topic.topic_id)))
        .await;

    // Turn the request into a metadata change, and wait until the replicas have taken their new roles.
    let logs = |topic_id, replica: &_| replicas.log_state(topic_id, replica);
    let (offset, mut response) = match zk_metadata.leader_and_isr(arrival, &request, &logs) {
        Ok(accepted) => accepted,
        Err(code) => return error_response(&request, code),
    };
    metadata.wait_until_applied(offset).await;

    // Report KAFKA_STORAGE_ERROR for each replica that has no usable log. Whether a log is usable is known
    // only after the change has been applied.
    for (topic, results) in request.topic_states.iter().zip(&mut response.topics) {
        if logs(topic.topic_id, &TopicPartition::new(&topic.topic_name, 0)) == LogState::OpenWithLostId {
            tracing::error!(
                "Topic {} has a new id, because its znode was rewritten without topic_id. Its records are kept. \
                 Restart this broker to serve them again",
                topic.topic_name
            );
        }
        for result in results.partition_errors.iter_mut().filter(|result| result.error_code == 0) {
            let replica = TopicPartition::new(&topic.topic_name, result.partition_index);
            if logs(topic.topic_id, &replica) != LogState::Usable {
                result.error_code = ErrorCode::KAFKA_STORAGE_ERROR.code();
            }
        }
    }
    response
}

pub(crate) async fn stop_replica(broker: ControlContext, request: StopReplicaRequest) -> StopReplicaResponse {
    let ControlContext { zk_metadata, metadata, replicas, arrival } = broker;
    zk_metadata.begun().await;
    let logs = |topic_id, replica: &_| replicas.log_state(topic_id, replica);
    match zk_metadata.stop_replica(arrival, &request, &logs) {
        Ok((offset, response)) => {
            metadata.wait_until_applied(offset).await;
            response
        }
        Err(code) => StopReplicaResponse { error_code: code.code(), ..StopReplicaResponse::default() },
    }
}

fn error_response(request: &LeaderAndIsrRequest, code: ErrorCode) -> LeaderAndIsrResponse {
    let error_code = code.code();
    let error = |partition_index| LeaderAndIsrPartitionError {
        partition_index,
        error_code,
        ..LeaderAndIsrPartitionError::default()
    };
    let topics = request.topic_states.iter().map(|topic| LeaderAndIsrTopicError {
        topic_id: topic.topic_id,
        partition_errors: topic.partition_states.iter().map(|state| error(state.partition_index)).collect(),
    });
    LeaderAndIsrResponse { error_code, topics: topics.collect(), ..LeaderAndIsrResponse::default() }
}
