//! FetchSnapshot (key 59), versions 0-1: fetches a chunk of a metadata snapshot (KIP-630).
//!
//! - v1: directory id and the leader's endpoint (KIP-853).

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot as AskedPartition, SnapshotId as AskedId, TopicSnapshot as AskedTopic,
};
use protocol::messages::fetch_snapshot_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use protocol::messages::{BrokerId, FetchSnapshotRequest, FetchSnapshotResponse};
use protocol::request::RequestHeader;
use raft::message::{self, Request, Response};
use raft::{OffsetAndEpoch, ReplicaKey};

use super::raft::{
    cluster_id, current_leader, leader_id, node_endpoints, only_partition, send_to_raft, text, topic_name,
};
use super::{decode, encode};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) async fn handle(
    controller: &ControllerHandle,
    listener: &str,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let version = header.api_version;
    let reject =
        |code: ErrorCode| encode(header, &FetchSnapshotResponse::default().with_error_code(code.code()));
    let Some(raft_request) = read_request(&decode(header, body)?) else {
        return reject(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    };
    match send_to_raft(controller, listener, Request::FetchSnapshot(raft_request)).await {
        Ok(Response::FetchSnapshot(chunk)) => encode(header, &response(version, &chunk)),
        Ok(_) => reject(ErrorCode::UNKNOWN_SERVER_ERROR),
        Err(code) => reject(code),
    }
}

pub(super) fn read_request(request: &FetchSnapshotRequest) -> Option<message::FetchSnapshotRequest> {
    let partition = only_partition!(request, name, partition)?;
    Some(message::FetchSnapshotRequest {
        cluster_id: text(&request.cluster_id),
        replica: ReplicaKey::new(request.replica_id.0, partition.replica_directory_id),
        max_bytes: request.max_bytes,
        current_leader_epoch: partition.current_leader_epoch,
        snapshot_id: OffsetAndEpoch {
            offset: partition.snapshot_id.end_offset,
            epoch: partition.snapshot_id.epoch,
        },
        position: partition.position,
    })
}

pub(super) fn response(version: i16, chunk: &message::FetchSnapshotResponse) -> FetchSnapshotResponse {
    if chunk.top_level_error.is_error() {
        return FetchSnapshotResponse::default().with_error_code(chunk.top_level_error.code());
    }
    let id =
        SnapshotId::default().with_end_offset(chunk.snapshot_id.offset).with_epoch(chunk.snapshot_id.epoch);
    let leader = LeaderIdAndEpoch::default()
        .with_leader_id(leader_id(&chunk.leader))
        .with_leader_epoch(chunk.leader.epoch);
    let partition = PartitionSnapshot::default()
        .with_error_code(chunk.error.code())
        .with_snapshot_id(id)
        .with_current_leader(leader)
        .with_size(chunk.size)
        .with_position(chunk.position)
        .with_unaligned_records(chunk.bytes.clone());
    let topic = TopicSnapshot::default().with_name(topic_name()).with_partitions(vec![partition]);
    FetchSnapshotResponse::default().with_topics(vec![topic]).with_node_endpoints(node_endpoints!(
        NodeEndpoint,
        &chunk.leader,
        1,
        version
    ))
}

/// Converts a request from the local Raft node to its wire format.
pub(crate) fn request(version: i16, raft_request: &message::FetchSnapshotRequest) -> FetchSnapshotRequest {
    let id = AskedId::default()
        .with_end_offset(raft_request.snapshot_id.offset)
        .with_epoch(raft_request.snapshot_id.epoch);
    let mut partition = AskedPartition::default()
        .with_current_leader_epoch(raft_request.current_leader_epoch)
        .with_snapshot_id(id)
        .with_position(raft_request.position);
    if version >= 1 {
        partition.replica_directory_id = raft_request.replica.directory_or_zero();
    }
    let topic = AskedTopic::default().with_name(topic_name()).with_partitions(vec![partition]);
    FetchSnapshotRequest::default()
        .with_cluster_id(cluster_id(&raft_request.cluster_id))
        .with_replica_id(BrokerId(raft_request.replica.id))
        .with_max_bytes(raft_request.max_bytes)
        .with_topics(vec![topic])
}

/// Decodes a response; `None` if it is not about the metadata partition.
pub(crate) fn read_response(
    listener: &str,
    response: &FetchSnapshotResponse,
) -> Option<message::FetchSnapshotResponse> {
    let top_level_error = ErrorCode(response.error_code);
    let mut chunk = message::FetchSnapshotResponse {
        top_level_error,
        error: ErrorCode::NONE,
        leader: message::CurrentLeader::default(),
        snapshot_id: OffsetAndEpoch { offset: -1, epoch: -1 },
        size: -1,
        position: -1,
        bytes: Bytes::new(),
    };
    if top_level_error.is_error() {
        return Some(chunk);
    }

    let partition = only_partition!(response, name, index)?;
    let leader = &partition.current_leader;
    let id = &partition.snapshot_id;
    chunk.error = ErrorCode(partition.error_code);
    chunk.leader = current_leader!(listener, leader.leader_id, leader.leader_epoch, response.node_endpoints);
    chunk.snapshot_id = OffsetAndEpoch { offset: id.end_offset, epoch: id.epoch };
    chunk.size = partition.size;
    chunk.position = partition.position;
    chunk.bytes = partition.unaligned_records.clone();
    Some(chunk)
}
