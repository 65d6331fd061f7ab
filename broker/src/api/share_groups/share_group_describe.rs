//! ShareGroupDescribe (key 77), version 1 (KIP-932).

use coordinator::group::wire_text;
use protocol::long_response;
use protocol::memory::Shortage;
use protocol::messages::share_group_describe_response::DescribedGroup;
use protocol::messages::{GroupId, ShareGroupDescribeRequest, ShareGroupDescribeResponse};

use super::share_group_heartbeat;
use crate::api::groups::describe_groups::{ALL_OPERATIONS, describe_each};
use crate::context::Context;

/// Describes share groups.
pub(crate) fn handle(
    broker: &Context,
    request: ShareGroupDescribeRequest,
) -> Result<ShareGroupDescribeResponse, Shortage> {
    let is_enabled = share_group_heartbeat::is_enabled(broker);
    let operations = if request.include_authorized_operations { ALL_OPERATIONS } else { i32::MIN };
    let described = describe_each(
        request.group_ids,
        is_enabled,
        |id: &GroupId| id.as_str(),
        |id| broker.groups.describe_share(id),
    );

    // Each group has its own error code. Authorization later narrows `operations` to those that the ACLs
    // allow.
    let described = described.map(|(group_id, described)| {
        let described = match described {
            Ok(group) => group.with_authorized_operations(operations),
            Err((error, message)) => DescribedGroup::default()
                .with_error_code(error.code())
                .with_error_message(message.as_deref().map(wire_text)),
        };
        described.with_group_id(group_id)
    });
    Ok(ShareGroupDescribeResponse::default().with_groups(long_response::collect(described)?))
}
