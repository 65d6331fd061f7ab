//! Heartbeat (key 12), versions 0-4. Version 3 adds static members (KIP-345).

use coordinator::ResponseFuture;
use coordinator::group::{ClientContext, GroupCoordinator};
use protocol::ErrorCode;
use protocol::messages::{HeartbeatRequest, HeartbeatResponse};

/// Extends a member's session. During a rebalance, the error code makes the member rejoin.
pub(crate) fn handle(
    groups: &GroupCoordinator,
    _version: i16,
    client: ClientContext<'_>,
    request: HeartbeatRequest,
) -> ResponseFuture<HeartbeatResponse> {
    let error = if request.group_id.is_empty() {
        ErrorCode::INVALID_GROUP_ID
    } else {
        groups.record_connection(&request.group_id, &request.member_id, Some(client.peer));
        let instance_id = request.group_instance_id.as_ref().map(|id| id.as_str());
        groups.heartbeat(&request.group_id, &request.member_id, instance_id, request.generation_id)
    };
    ResponseFuture::ready(HeartbeatResponse::default().with_error_code(error.code()))
}
