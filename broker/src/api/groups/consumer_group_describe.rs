//! ConsumerGroupDescribe (key 69), versions 0-1 (KIP-848). Version 1 adds the type of each member.
//!
//! A classic group gets an error, which makes clients fall back to DescribeGroups.

use coordinator::group::wire_text;
use protocol::long_response;
use protocol::memory::Shortage;
use protocol::messages::consumer_group_describe_response::DescribedGroup;
use protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId};

use super::consumer_group_heartbeat;
use super::describe_groups::{ALL_OPERATIONS, describe_each};
use crate::context::Context;

/// Describes groups that use the consumer protocol (KIP-848).
pub(crate) fn handle(
    broker: &Context,
    version: i16,
    request: ConsumerGroupDescribeRequest,
) -> Result<ConsumerGroupDescribeResponse, Shortage> {
    let is_enabled = consumer_group_heartbeat::is_enabled(broker);
    let operations = if request.include_authorized_operations { ALL_OPERATIONS } else { i32::MIN };
    let described = describe_each(
        request.group_ids,
        is_enabled,
        |id: &GroupId| id.as_str(),
        |id| broker.groups.describe_consumer(id),
    );

    // Each group has its own error code. Authorization later narrows `operations` to those that the ACLs
    // allow.
    let described = described.map(|(group_id, described)| {
        let mut described = match described {
            Ok(group) => group.with_authorized_operations(operations),
            Err((error, message)) => DescribedGroup::default()
                .with_error_code(error.code())
                .with_error_message(message.as_deref().map(wire_text)),
        };
        // Version 0 has no member type, so the field must keep its default value.
        if version == 0 {
            described.members.iter_mut().for_each(|member| member.member_type = -1);
        }
        described.with_group_id(group_id)
    });
    Ok(ConsumerGroupDescribeResponse::default().with_groups(long_response::collect(described)?))
}
