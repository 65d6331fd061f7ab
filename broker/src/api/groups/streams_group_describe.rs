//! StreamsGroupDescribe (key 89), versions 0-1 (KIP-1071). v1 adds the assignor's name and the topology
//! description. This broker never stores such a description.

use metadata::config::alter::STREAMS_ASSIGNOR;
use protocol::long_response;
use protocol::memory::Shortage;
use protocol::messages::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};

use super::describe_groups::{ALL_OPERATIONS, describe_each};
use super::streams_group_heartbeat;
use crate::context::Context;

/// Describes streams groups.
pub(crate) fn handle(
    broker: &Context,
    request: StreamsGroupDescribeRequest,
) -> Result<StreamsGroupDescribeResponse, Shortage> {
    let is_enabled = streams_group_heartbeat::is_enabled(broker);
    let operations = if request.include_authorized_operations { ALL_OPERATIONS } else { i32::MIN };
    let described = describe_each(
        request.group_ids,
        is_enabled,
        |id: &String| id.as_str(),
        |id| broker.groups.describe_streams(id),
    );

    // Each group has its own error code. Authorization later narrows `operations` to those that the ACLs
    // allow.
    let described = described.map(|(group_id, described)| match described {
        Ok(group) => DescribedGroup {
            group_id,
            authorized_operations: operations,
            topology_description_status: request.include_topology_description.into(),
            assignor_name: Some(STREAMS_ASSIGNOR.to_owned()),
            ..group
        },
        Err((error, error_message)) => {
            DescribedGroup { group_id, error_code: error.code(), error_message, ..Default::default() }
        }
    });

    // Only a whole response of this API knows its size, so each group is collected as one.
    let response = |groups| StreamsGroupDescribeResponse { groups, ..Default::default() };
    let parts = long_response::collect(described.map(|group| response(vec![group])))?;
    Ok(response(parts.into_iter().flat_map(|part| part.groups).collect()))
}
