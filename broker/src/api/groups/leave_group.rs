//! LeaveGroup (key 13), versions 0-5.
//!
//! From version 3, a request can remove several members, and can identify a static member by its instance id
//! alone (KIP-345). Version 5 adds the reason for leaving, which is not stored.

use coordinator::ResponseFuture;
use coordinator::group::classic::{LeaveRequest, LeaveResult};
use coordinator::group::{ClientContext, GroupCoordinator, wire_text};
use protocol::ErrorCode;
use protocol::messages::leave_group_response::MemberResponse;
use protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};

/// Removes members from their group.
pub(crate) fn handle(
    groups: &GroupCoordinator,
    version: i16,
    _client: ClientContext<'_>,
    request: LeaveGroupRequest,
) -> ResponseFuture<LeaveGroupResponse> {
    let failed = |error: ErrorCode| LeaveGroupResponse::default().with_error_code(error.code());
    if request.group_id.is_empty() {
        return ResponseFuture::ready(failed(ErrorCode::INVALID_GROUP_ID));
    }

    // Before version 3, a request has a single member. Treat that as a list of one.
    let leaving = if version < 3 {
        vec![LeaveRequest { member_id: request.member_id.as_str().into(), instance_id: None }]
    } else {
        let members = request.members.iter().map(|member| LeaveRequest {
            member_id: member.member_id.as_str().into(),
            instance_id: member.group_instance_id.as_ref().map(|id| id.as_str().into()),
        });
        members.collect()
    };

    // Remove the members. Before version 3, the response has only a top-level error code, which is the
    // member's result.
    let reason = request.members.iter().find_map(|member| member.reason.as_deref());
    ResponseFuture::ready(match groups.leave(&request.group_id, leaving, reason) {
        Err(error) => failed(error),
        Ok(results) if version < 3 => failed(results.first().map_or(ErrorCode::NONE, |result| result.error)),
        Ok(results) => LeaveGroupResponse::default().with_members(results.iter().map(member).collect()),
    })
}

fn member(result: &LeaveResult) -> MemberResponse {
    MemberResponse::default()
        .with_member_id(wire_text(&result.member_id))
        .with_group_instance_id(result.instance_id.as_deref().map(wire_text))
        .with_error_code(result.error.code())
}
