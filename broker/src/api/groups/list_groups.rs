//! ListGroups (key 16), versions 0-5.
//!
//! Version 4 adds each group's state, and a filter by state (KIP-518). Version 5 adds each group's type, and
//! a filter by type (KIP-848).

use coordinator::group::{self, GroupCoordinator, wire_text};
use protocol::memory::Shortage;
use protocol::messages::list_groups_response::ListedGroup;
use protocol::messages::{GroupId, ListGroupsRequest, ListGroupsResponse};
use protocol::{StrBytes, long_response};

/// Lists the groups that this broker coordinates.
pub(crate) fn handle(
    groups: &GroupCoordinator,
    version: i16,
    request: &ListGroupsRequest,
) -> Result<ListGroupsResponse, Shortage> {
    let listed = match groups.list() {
        Ok(listed) => listed,
        Err(error) => return Ok(ListGroupsResponse::default().with_error_code(error.code())),
    };

    // A group must pass both filters. Its state and type are set only in the versions that have those fields.
    let matches_filters = |group: &&group::ListedGroup| {
        passes(&request.states_filter, group.state) && passes(&request.types_filter, group.group_type)
    };
    let groups = listed.iter().filter(matches_filters).map(|group| {
        let listed = ListedGroup::default()
            .with_group_id(GroupId(wire_text(&group.group_id)))
            .with_protocol_type(wire_text(&group.protocol_type));
        let listed = if version >= 4 { listed.with_group_state(group.state.into()) } else { listed };
        if version >= 5 { listed.with_group_type(group.group_type.into()) } else { listed }
    });
    Ok(ListGroupsResponse::default().with_groups(long_response::collect(groups)?))
}

/// An empty filter accepts every value. Case does not matter.
fn passes(filter: &[StrBytes], value: &str) -> bool {
    filter.is_empty() || filter.iter().any(|name| name.trim().eq_ignore_ascii_case(value))
}
