//! Authorization of requests about groups.

use metadata::authorizer::{Access, Checked, Resource, split_off};
use protocol::acl::Operation;
use protocol::messages::*;
use protocol::{ErrorCode, StrBytes};

use super::{CLUSTER, GROUP, TOPIC, TRANSACTIONAL_ID, one_permission, whole};
use crate::api::fill::fill;

one_permission! {
    /// Requires Read on the group.
    heartbeat(HeartbeatRequest) -> HeartbeatResponse: Read, |request| Resource::group(&request.group_id), GROUP;
    /// Requires Read on the group.
    leave_group(LeaveGroupRequest) -> LeaveGroupResponse: Read, |request| Resource::group(&request.group_id), GROUP;
    /// Requires Read on the group.
    sync_group(SyncGroupRequest) -> SyncGroupResponse: Read, |request| Resource::group(&request.group_id), GROUP;
}

/// Requires Read on the group.
pub(crate) fn join_group(
    access: &Access,
    version: i16,
    request: &mut JoinGroupRequest,
) -> Checked<JoinGroupResponse> {
    whole(access.may(Operation::Read, Resource::group(&request.group_id)), || {
        // Before version 7, the name of the protocol cannot be null.
        let protocol = (version < 7).then(StrBytes::default);
        JoinGroupResponse::default()
            .with_error_code(GROUP)
            .with_generation_id(-1)
            .with_protocol_name(protocol)
    })
}

/// Requires Read on the group and on each topic.
pub(crate) fn offset_commit(
    access: &Access,
    _version: i16,
    request: &mut OffsetCommitRequest,
) -> Checked<OffsetCommitResponse> {
    // The response has no top-level error code, so a denial for the group is reported in every partition.
    let is_member = access.may(Operation::Read, Resource::group(&request.group_id));
    let code = if is_member { TOPIC } else { GROUP };
    let denied = split_off(&mut request.topics, |topic| {
        is_member && access.may_each(Operation::Read, Resource::topic(&topic.name), topic.partitions.len())
    });
    Checked::partly(move |response: &mut OffsetCommitResponse| {
        fill!(response, code, topics[t in denied] {
            name = t.name;
            partitions[p in t.partitions] { partition_index = p.partition_index; code; };
        };);
    })
}

/// Requires Delete on the group, and Read on each topic.
pub(crate) fn offset_delete(
    access: &Access,
    _version: i16,
    request: &mut OffsetDeleteRequest,
) -> Checked<OffsetDeleteResponse> {
    if !access.may(Operation::Delete, Resource::group(&request.group_id)) {
        return Checked::Rejected(OffsetDeleteResponse::default().with_error_code(GROUP));
    }
    let denied = split_off(&mut request.topics, |topic| {
        access.may_each(Operation::Read, Resource::topic(&topic.name), topic.partitions.len())
    });
    Checked::partly(move |response: &mut OffsetDeleteResponse| {
        fill!(response, TOPIC, topics[t in denied] {
            name = t.name;
            partitions[p in t.partitions] { partition_index = p.partition_index; code; };
        };);
    })
}

/// Requires Delete on each group.
pub(crate) fn delete_groups(
    access: &Access,
    _version: i16,
    request: &mut DeleteGroupsRequest,
) -> Checked<DeleteGroupsResponse> {
    let denied =
        split_off(&mut request.groups_names, |id| access.may(Operation::Delete, Resource::group(id)));
    Checked::partly(move |response: &mut DeleteGroupsResponse| {
        fill!(response, GROUP, results[id in denied] { group_id = id; code; };);
    })
}

/// Requires Describe on each group.
pub(crate) fn describe_groups(
    access: &Access,
    _version: i16,
    request: &mut DescribeGroupsRequest,
) -> Checked<DescribeGroupsResponse> {
    let denied = split_off(&mut request.groups, |id| access.may(Operation::Describe, Resource::group(id)));
    let access = access.clone();
    Checked::partly(move |response: &mut DescribeGroupsResponse| {
        // If the client requested the authorized operations, the handler has listed every possible operation.
        // Replace that list with the operations that the ACLs allow.
        for group in response.groups.iter_mut().filter(|group| group.authorized_operations != i32::MIN) {
            group.authorized_operations = access.operations(Resource::group(&group.group_id));
        }
        fill!(response, GROUP, groups[id in denied] { group_id = id; code; };);
    })
}

/// A client with Describe on the cluster sees all groups. Any other client sees only the groups on which it
/// has Describe.
pub(crate) fn list_groups(
    access: &Access,
    _version: i16,
    _request: &mut ListGroupsRequest,
) -> Checked<ListGroupsResponse> {
    if access.may_also(Operation::Describe, Resource::CLUSTER) {
        return Checked::Allowed;
    }
    let access = access.clone();
    Checked::partly(move |response: &mut ListGroupsResponse| {
        response
            .groups
            .retain(|group| access.may_also(Operation::Describe, Resource::group(&group.group_id)));
    })
}

/// Checks whether a client may be a member of a group that reads these topics. It needs Read on the group,
/// and Describe on every topic. If any of these permissions is missing, the whole request fails.
pub(super) fn may_join<'a>(
    access: &Access,
    group_id: &str,
    mut topics: impl Iterator<Item = &'a str>,
) -> Result<(), i16> {
    if !access.may(Operation::Read, Resource::group(group_id)) {
        return Err(GROUP);
    }
    if topics.any(|name| !access.may(Operation::Describe, Resource::topic(name))) {
        return Err(TOPIC);
    }
    Ok(())
}

/// Requires Read on the group, and Describe on every topic that the member names.
pub(crate) fn consumer_group_heartbeat(
    access: &Access,
    _version: i16,
    request: &mut ConsumerGroupHeartbeatRequest,
) -> Checked<ConsumerGroupHeartbeatResponse> {
    let topics = request.subscribed_topic_names.iter().flatten().map(|name| name.as_str());
    match may_join(access, &request.group_id, topics) {
        Ok(()) => Checked::Allowed,
        Err(code) => Checked::Rejected(ConsumerGroupHeartbeatResponse::default().with_error_code(code)),
    }
}

/// Defines the authorization function of an API that describes consumer, share or streams groups. `$topics`
/// lists the topics that a group uses, and `$hidden` is the error message if the client may not describe one
/// of them.
macro_rules! described_groups {
    ($(#[$doc:meta])* $name:ident($request:ty) -> $response:ty, $described:ty,
        |$group:ident| $topics:expr, $hidden:literal;) => {
        $(#[$doc])*
        pub(crate) fn $name(access: &Access, _version: i16, request: &mut $request) -> Checked<$response> {
            let denied = metadata::authorizer::split_off(&mut request.group_ids, |id| {
                access.may(Operation::Describe, Resource::group(id))
            });

            // A group's topics are known only after the handler has run, so check them in the response.
            let access = access.clone();
            Checked::partly(move |response: &mut $response| {
                for $group in &mut response.groups {
                    // The description would reveal the name of an unauthorized topic, so replace it with an
                    // error.
                    let is_hidden =
                        $topics.any(|name| !access.may(Operation::Describe, Resource::topic(name)));
                    if is_hidden {
                        let (group_id, operations) = ($group.group_id.clone(), $group.authorized_operations);
                        *$group = <$described>::default();
                        ($group.group_id, $group.authorized_operations) = (group_id, operations);
                        ($group.error_code, $group.error_message) = (TOPIC, Some($hidden.to_owned().into()));
                    }

                    // If the client requested the authorized operations, the handler has listed every
                    // possible operation. Replace that list with the operations that the ACLs allow.
                    if $group.authorized_operations != i32::MIN {
                        $group.authorized_operations = access.operations(Resource::group(&$group.group_id));
                    }
                }
                fill!(response, GROUP, groups[id in denied] { group_id = id; code; };);
            })
        }
    };
}
pub(super) use described_groups;

described_groups! {
    /// Requires Describe on each group, and on all topics that are assigned to its members.
    consumer_group_describe(ConsumerGroupDescribeRequest) -> ConsumerGroupDescribeResponse,
        consumer_group_describe_response::DescribedGroup,
        |group| group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment])
            .flat_map(|assignment| &assignment.topic_partitions).map(|topic| &topic.topic_name),
        "The group has described topic(s) that the client is not authorized to describe.";
}

/// The key types of FindCoordinator.
const OF_GROUP: i8 = 0;
const OF_TRANSACTION: i8 = 1;

/// Requires Describe on each group or transactional id. Finding a share coordinator requires ClusterAction.
pub(crate) fn find_coordinator(
    access: &Access,
    version: i16,
    request: &mut FindCoordinatorRequest,
) -> Checked<FindCoordinatorResponse> {
    // The key type determines both the permission and the error code.
    let (code, kind) = match request.key_type {
        OF_GROUP => (GROUP, ErrorCode::GROUP_AUTHORIZATION_FAILED),
        OF_TRANSACTION => (TRANSACTIONAL_ID, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        _ => (CLUSTER, ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
    };
    let key_type = request.key_type;
    let may = |key: &StrBytes| match key_type {
        OF_GROUP => access.may(Operation::Describe, Resource::group(key)),
        OF_TRANSACTION => access.may(Operation::Describe, Resource::transactional_id(key)),
        // The share key type does not exist before version 6. Let the handler reject such a request.
        _ => version < 6 || access.may(Operation::ClusterAction, Resource::CLUSTER),
    };
    let message = Some(StrBytes::from_static_str(kind.message()));

    // Before version 4, a request has a single key.
    if version < 4 {
        return whole(may(&request.key), || {
            let message = message.filter(|_| version >= 1);
            let no_node = FindCoordinatorResponse::default().with_node_id(BrokerId(-1)).with_port(-1);
            no_node.with_error_code(code).with_error_message(message)
        });
    }

    // Later versions have a list of keys, each with its own result. Skip the handler if no key is authorized.
    let denied = split_off(&mut request.coordinator_keys, may).into_iter().map(move |key| {
        let no_node = find_coordinator_response::Coordinator::default()
            .with_key(key)
            .with_node_id(BrokerId(-1))
            .with_port(-1);
        no_node.with_error_code(code).with_error_message(message.clone())
    });
    if request.coordinator_keys.is_empty() {
        return Checked::Rejected(FindCoordinatorResponse::default().with_coordinators(denied.collect()));
    }
    Checked::partly(move |response: &mut FindCoordinatorResponse| response.coordinators.extend(denied))
}
