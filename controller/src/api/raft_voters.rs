//! AddRaftVoter (key 80), RemoveRaftVoter (key 81) and UpdateRaftVoter (key 82), which change the voters of
//! the quorum (KIP-853).
//!
//! - With AddRaftVoter version 1, a controller that adds itself can get the response before the change is
//!   committed (KIP-1186).
//! - As in Apache Kafka, a successful response to AddRaftVoter or RemoveRaftVoter has the error message
//!   `NONE`.

use bytes::Bytes;
use metadata::authorizer::Access;
use metadata::change_log::Author;
use protocol::messages::update_raft_voter_request::{KRaftVersionFeature, Listener};
use protocol::messages::update_raft_voter_response::CurrentLeader;
use protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, BrokerId, RemoveRaftVoterRequest, RemoveRaftVoterResponse,
    UpdateRaftVoterRequest, UpdateRaftVoterResponse,
};
use protocol::request::RequestHeader;
use protocol::{ErrorCode, StrBytes};
use raft::ReplicaKey;
use raft::message::{
    self, AddVoterRequest, RemoveVoterRequest, Request, Response, UpdateVoterRequest, UpdateVoterResponse,
    VoterChangeResponse,
};

use super::raft::{cluster_id, endpoint as raft_endpoint, endpoints, listeners, send_to_raft, text};
use super::{author, decode, encode};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) async fn add(
    controller: &ControllerHandle,
    access: &Access,
    listener: &str,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request: AddRaftVoterRequest = decode(header, body)?;
    let raft_request = AddVoterRequest {
        cluster_id: text(&request.cluster_id),
        timeout_ms: request.timeout_ms,
        voter: ReplicaKey::new(request.voter_id, request.voter_directory_id),
        endpoints: endpoints!(request.listeners),
        ack_when_committed: request.ack_when_committed,
    };
    let outcome = match send_to_raft(controller, listener, Request::AddVoter(raft_request)).await {
        Ok(Response::AddVoter(outcome)) => outcome,
        Ok(_) => ErrorCode::UNKNOWN_SERVER_ERROR.into(),
        Err(code) => code.into(),
    };
    log_change(&author(access, header), &outcome, format!("Added voter {} to the quorum", request.voter_id));

    let response = AddRaftVoterResponse::default()
        .with_error_code(outcome.error.code())
        .with_error_message(error_message(outcome));
    encode(header, &response)
}

pub(super) async fn remove(
    controller: &ControllerHandle,
    access: &Access,
    listener: &str,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request: RemoveRaftVoterRequest = decode(header, body)?;
    let raft_request = RemoveVoterRequest {
        cluster_id: text(&request.cluster_id),
        voter: ReplicaKey::new(request.voter_id, request.voter_directory_id),
    };
    let outcome = match send_to_raft(controller, listener, Request::RemoveVoter(raft_request)).await {
        Ok(Response::RemoveVoter(outcome)) => outcome,
        Ok(_) => ErrorCode::UNKNOWN_SERVER_ERROR.into(),
        Err(code) => code.into(),
    };
    log_change(
        &author(access, header),
        &outcome,
        format!("Removed voter {} from the quorum", request.voter_id),
    );

    let response = RemoveRaftVoterResponse::default()
        .with_error_code(outcome.error.code())
        .with_error_message(error_message(outcome));
    encode(header, &response)
}

fn log_change(author: &Author, outcome: &VoterChangeResponse, change: String) {
    match outcome.error {
        ErrorCode::NONE => author.log([change]),
        ErrorCode::REQUEST_TIMED_OUT => author.log_unconfirmed([change]),
        _ => {}
    }
}

pub(super) async fn update(
    controller: &ControllerHandle,
    listener: &str,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let raft_request = read_update(&decode(header, body)?);
    let response = match send_to_raft(controller, listener, Request::UpdateVoter(raft_request)).await {
        Ok(Response::UpdateVoter(outcome)) => updated(&outcome),
        Ok(_) => UpdateRaftVoterResponse::default().with_error_code(ErrorCode::UNKNOWN_SERVER_ERROR.code()),
        Err(code) => UpdateRaftVoterResponse::default().with_error_code(code.code()),
    };
    encode(header, &response)
}

pub(super) fn read_update(request: &UpdateRaftVoterRequest) -> UpdateVoterRequest {
    UpdateVoterRequest {
        cluster_id: text(&request.cluster_id),
        current_leader_epoch: request.current_leader_epoch,
        voter: ReplicaKey::new(request.voter_id, request.voter_directory_id),
        endpoints: endpoints!(request.listeners),
        min_kraft_version: request.k_raft_version_feature.min_supported_version,
        max_kraft_version: request.k_raft_version_feature.max_supported_version,
    }
}

/// Encodes the UpdateRaftVoter request of this node.
pub(crate) fn update_request(raft_request: &UpdateVoterRequest) -> UpdateRaftVoterRequest {
    let range = KRaftVersionFeature::default()
        .with_min_supported_version(raft_request.min_kraft_version)
        .with_max_supported_version(raft_request.max_kraft_version);
    UpdateRaftVoterRequest::default()
        .with_cluster_id(cluster_id(&raft_request.cluster_id))
        .with_current_leader_epoch(raft_request.current_leader_epoch)
        .with_voter_id(raft_request.voter.id)
        .with_voter_directory_id(raft_request.voter.directory_or_zero())
        .with_listeners(listeners!(Listener, raft_request.endpoints))
        .with_k_raft_version_feature(range)
}

/// Decodes a response to UpdateRaftVoter.
pub(crate) fn read_updated(listener: &str, response: &UpdateRaftVoterResponse) -> UpdateVoterResponse {
    let leader = &response.current_leader;
    let id = Some(leader.leader_id.0).filter(|id| *id >= 0);
    let endpoint = id.filter(|_| !leader.host.is_empty());
    let endpoint = endpoint.and_then(|_| raft_endpoint(listener, &leader.host, leader.port));
    UpdateVoterResponse {
        error: ErrorCode(response.error_code),
        leader: message::CurrentLeader { id, epoch: leader.leader_epoch, endpoint },
    }
}

pub(super) fn updated(response: &UpdateVoterResponse) -> UpdateRaftVoterResponse {
    let mut leader = CurrentLeader::default().with_leader_epoch(response.leader.epoch);
    if let Some((id, endpoint)) = response.leader.id.zip(response.leader.endpoint.as_ref()) {
        leader.leader_id = BrokerId(id);
        leader.host = StrBytes::from_string(endpoint.host.clone());
        leader.port = endpoint.port.into();
    }
    UpdateRaftVoterResponse::default().with_error_code(response.error.code()).with_current_leader(leader)
}

fn error_message(response: VoterChangeResponse) -> Option<StrBytes> {
    let text = |error: ErrorCode| if error.is_error() { error.message() } else { "NONE" };
    Some(
        response
            .message
            .map_or_else(|| StrBytes::from_static_str(text(response.error)), StrBytes::from_string),
    )
}
