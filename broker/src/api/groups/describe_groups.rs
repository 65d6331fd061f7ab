//! DescribeGroups (key 15), versions 0-6.
//!
//! Changes by version:
//! - v3 adds the authorized operations (KIP-430).
//! - v4 adds the instance ids of static members (KIP-345).
//! - v6 returns GROUP_ID_NOT_FOUND and a message for a group that does not exist (KIP-1043). Earlier versions
//!   only give such a group the state "Dead".

use std::hash::Hash;

use coordinator::group::{self, GroupCoordinator, wire_text};
use protocol::guard::repeats::Repeats;
use protocol::memory::Shortage;
use protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId};
use protocol::{ErrorCode, long_response};

/// The bit set of all operations that apply to a group: READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS and
/// ALTER_CONFIGS.
pub(crate) const ALL_OPERATIONS: i32 = 1 << 3 | 1 << 6 | 1 << 8 | 1 << 10 | 1 << 11;

/// A group's description, or an error code with an optional message.
pub(crate) type Described<G> = Result<G, (ErrorCode, Option<String>)>;

/// Describes each group in a request for consumer, share or streams groups. `is_enabled` is true if that
/// group protocol is enabled.
pub(crate) fn describe_each<Id: Hash + Eq + Clone, G>(
    ids: Vec<Id>,
    is_enabled: bool,
    name: fn(&Id) -> &str,
    describe: impl Fn(&str) -> Described<G>,
) -> impl Iterator<Item = (Id, Described<G>)> {
    let mut repeats = Repeats::new();
    ids.into_iter().map(move |id| {
        let described = match name(&id) {
            _ if !repeats.allow(id.clone()) => Err((ErrorCode::INVALID_REQUEST, None)),
            _ if !is_enabled => Err((ErrorCode::UNSUPPORTED_VERSION, None)),
            "" => Err((ErrorCode::INVALID_GROUP_ID, None)),
            name => describe(name),
        };
        (id, described)
    })
}

/// Describes classic groups.
pub(crate) fn handle(
    groups: &GroupCoordinator,
    version: i16,
    request: DescribeGroupsRequest,
) -> Result<DescribeGroupsResponse, Shortage> {
    let with_operations = version >= 3 && request.include_authorized_operations;
    let mut repeats = Repeats::new();
    let described = request.groups.into_iter().map(|group_id| {
        // Each description can be large, so limit how often the request may repeat a group.
        let result = match repeats.allow(group_id.clone()) {
            true => groups.describe(&group_id),
            false => Err((ErrorCode::INVALID_REQUEST, None)),
        };

        let group = match result {
            Ok(group) => described(version, &group),
            // Before version 6, a missing group is not an error: clients recognize it by the state "Dead".
            Err((ErrorCode::GROUP_ID_NOT_FOUND, message)) => {
                let dead = DescribedGroup::default().with_group_state("Dead".into());
                if version >= 6 {
                    dead.with_error_code(ErrorCode::GROUP_ID_NOT_FOUND.code())
                        .with_error_message(message.as_deref().map(wire_text))
                } else {
                    dead
                }
            }
            Err((error, _)) => DescribedGroup::default().with_error_code(error.code()),
        };
        with_id(group, group_id, with_operations)
    });
    Ok(DescribeGroupsResponse::default().with_groups(long_response::collect(described)?))
}

fn with_id(group: DescribedGroup, group_id: GroupId, with_operations: bool) -> DescribedGroup {
    let known = group.error_code == 0;
    let group = group.with_group_id(group_id);
    if with_operations && known { group.with_authorized_operations(ALL_OPERATIONS) } else { group }
}

fn described(version: i16, group: &group::DescribedGroup) -> DescribedGroup {
    let members = group.members.iter().map(|member| {
        DescribedGroupMember::default()
            .with_member_id(wire_text(&member.member_id))
            .with_group_instance_id(member.instance_id.as_deref().map(wire_text).filter(|_| version >= 4))
            .with_client_id(wire_text(&member.client_id))
            .with_client_host(wire_text(&member.client_host))
            .with_member_metadata(member.metadata.clone())
            .with_member_assignment(member.assignment.clone())
    });
    DescribedGroup::default()
        .with_group_state(group.state.into())
        .with_protocol_type(wire_text(&group.protocol_type))
        .with_protocol_data(wire_text(&group.protocol))
        .with_members(members.collect())
}
