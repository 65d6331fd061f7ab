//! SyncGroup (key 14), versions 0-5.
//!
//! The request is parked until the leader's assignment is written.
//!
//! Version 3 adds static members (KIP-345). Version 5 adds the protocol type and name (KIP-559).

use std::sync::Arc;

use bytes::Bytes;
use coordinator::ResponseFuture;
use coordinator::group::classic::{SyncRequest, SyncResponse};
use coordinator::group::{ClientContext, GroupCoordinator, wire_text};
use protocol::messages::{SyncGroupRequest, SyncGroupResponse};
use protocol::{ErrorCode, StrBytes};

/// Stores the leader's assignment, and returns each member's part to that member.
pub(crate) fn handle(
    groups: &GroupCoordinator,
    version: i16,
    client: ClientContext<'_>,
    request: SyncGroupRequest,
) -> ResponseFuture<SyncGroupResponse> {
    // From version 5, a member must name its protocol, so that the group can check that it agrees (KIP-559).
    if version >= 5 && (request.protocol_type.is_none() || request.protocol_name.is_none()) {
        return ResponseFuture::ready(response(
            version,
            &SyncResponse::error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        ));
    }
    if request.group_id.is_empty() {
        return ResponseFuture::ready(response(version, &SyncResponse::error(ErrorCode::INVALID_GROUP_ID)));
    }

    // Only the leader sends assignments. Copy them, so that the group does not keep the request's buffer
    // alive.
    let text = |text: &Option<StrBytes>| text.as_ref().map(|text| Arc::from(text.as_str()));
    let assignments = request.assignments.iter();
    let assignments =
        assignments.map(|of| (of.member_id.as_str().into(), Bytes::copy_from_slice(&of.assignment)));
    let sync = SyncRequest {
        member_id: request.member_id.as_str().into(),
        instance_id: text(&request.group_instance_id),
        generation: request.generation_id,
        protocol_type: text(&request.protocol_type),
        protocol: text(&request.protocol_name),
        assignments: assignments.collect(),
    };
    groups.sync(&request.group_id, client, sync).map(move |reply| response(version, &reply))
}

fn response(version: i16, reply: &SyncResponse) -> SyncGroupResponse {
    let text = |text: &Option<Arc<str>>| text.as_deref().map(wire_text).filter(|_| version >= 5);
    SyncGroupResponse::default()
        .with_error_code(reply.error.code())
        .with_protocol_type(text(&reply.protocol_type))
        .with_protocol_name(text(&reply.protocol))
        .with_assignment(reply.assignment.clone())
}
