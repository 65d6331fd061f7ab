//! Authorization of requests about share groups. ShareFetch authorizes its own requests.

use metadata::authorizer::{Access, Checked, Resource, split_off};
use protocol::acl::Operation;
use protocol::messages::*;

use super::groups::{described_groups, may_join};
use super::{CLUSTER, GROUP, TOPIC, one_permission, whole};
use crate::api::fill::fill;

one_permission! {
    /// Requires Read on the group. The handler checks Read on each topic.
    share_acknowledge(ShareAcknowledgeRequest) -> ShareAcknowledgeResponse:
        Read, |request| Resource::group(request.group_id.as_deref().unwrap_or_default()), GROUP;
}

/// Requires Read on the group, and Describe on every topic that the member names.
pub(crate) fn share_group_heartbeat(
    access: &Access,
    _version: i16,
    request: &mut ShareGroupHeartbeatRequest,
) -> Checked<ShareGroupHeartbeatResponse> {
    let topics = request.subscribed_topic_names.iter().flatten().map(|name| name.as_str());
    match may_join(access, &request.group_id, topics) {
        Ok(()) => Checked::Allowed,
        Err(code) => Checked::Rejected(ShareGroupHeartbeatResponse::default().with_error_code(code)),
    }
}

described_groups! {
    /// Requires Describe on each group, and on all topics that are assigned to its members.
    share_group_describe(ShareGroupDescribeRequest) -> ShareGroupDescribeResponse,
        share_group_describe_response::DescribedGroup,
        |group| group.members.iter().flat_map(|member| &member.assignment.topic_partitions)
            .map(|topic| &topic.topic_name),
        "The group has described topic(s) that the client is not authorized to describe.";
}

/// Requires Describe on each group and on each topic.
pub(crate) fn describe_share_group_offsets(
    access: &Access,
    _version: i16,
    request: &mut DescribeShareGroupOffsetsRequest,
) -> Checked<DescribeShareGroupOffsetsResponse> {
    let may_see = |name: &str| access.may(Operation::Describe, Resource::topic(name));
    let denied = split_off(&mut request.groups, |group| {
        access.may(Operation::Describe, Resource::group(&group.group_id))
    });

    // Remove the unauthorized topics from each remaining group. `None` means that all topics were requested.
    let hidden = request.groups.iter_mut().map(|group| {
        group.topics.as_mut().map(|topics| split_off(topics, |topic| may_see(&topic.topic_name)))
    });
    let hidden: Vec<_> = hidden.collect();

    let access = access.clone();
    Checked::partly(move |response: &mut DescribeShareGroupOffsetsResponse| {
        // Match groups by position, because the request may name a group twice. Unauthorized topics get an
        // error only if the client named them.
        for (group, hidden) in response.groups.iter_mut().zip(hidden) {
            group
                .topics
                .retain(|topic| access.may_also(Operation::Describe, Resource::topic(&topic.topic_name)));
            fill!(group, TOPIC, topics[t in hidden.into_iter().flatten()] {
                topic_name = t.topic_name;
                partitions[p in t.partitions] { partition_index = p; start_offset = -1; code; };
            };);
        }
        fill!(response, GROUP, groups[g in denied] { group_id = g.group_id; code; };);
    })
}

/// Requires Read on the group and on each topic.
pub(crate) fn alter_share_group_offsets(
    access: &Access,
    _version: i16,
    request: &mut AlterShareGroupOffsetsRequest,
) -> Checked<AlterShareGroupOffsetsResponse> {
    if !access.may(Operation::Read, Resource::group(&request.group_id)) {
        return Checked::Rejected(AlterShareGroupOffsetsResponse::default().with_error_code(GROUP));
    }

    let denied = split_off(&mut request.topics, |topic| {
        access.may(Operation::Read, Resource::topic(&topic.topic_name))
    });
    let mut errors = AlterShareGroupOffsetsResponse::default();
    fill!(errors, TOPIC, responses[t in denied] {
        topic_name = t.topic_name;
        partitions[p in t.partitions] { partition_index = p.partition_index; code; };
    };);

    // Skip the handler if no topic is left, because it would still create the group.
    if request.topics.is_empty() {
        return Checked::Rejected(errors);
    }
    Checked::partly(move |response: &mut AlterShareGroupOffsetsResponse| {
        response.responses.extend(errors.responses)
    })
}

/// Requires Delete on the group, and Read on each topic.
pub(crate) fn delete_share_group_offsets(
    access: &Access,
    _version: i16,
    request: &mut DeleteShareGroupOffsetsRequest,
) -> Checked<DeleteShareGroupOffsetsResponse> {
    if !access.may(Operation::Delete, Resource::group(&request.group_id)) {
        return Checked::Rejected(DeleteShareGroupOffsetsResponse::default().with_error_code(GROUP));
    }
    let denied = split_off(&mut request.topics, |topic| {
        access.may(Operation::Read, Resource::topic(&topic.topic_name))
    });
    Checked::partly(move |response: &mut DeleteShareGroupOffsetsResponse| {
        fill!(response, TOPIC, responses[t in denied] { topic_name = t.topic_name; code; };);
    })
}

/// Defines authorization functions for the requests that brokers send to the share coordinator. A denial is
/// reported in each partition.
macro_rules! share_states {
    ($($name:ident($request:ty) -> $response:ty;)+) => {$(
        /// Requires ClusterAction on the cluster.
        pub(crate) fn $name(access: &Access, _version: i16, request: &mut $request) -> Checked<$response> {
            whole(access.may(Operation::ClusterAction, Resource::CLUSTER), || {
                let mut response = <$response>::default();
                fill!(response, CLUSTER, results[t in &request.topics] {
                    topic_id = t.topic_id;
                    partitions[p in &t.partitions] { partition = p.partition; code; };
                };);
                response
            })
        }
    )+};
}

share_states! {
    initialize_state(InitializeShareGroupStateRequest) -> InitializeShareGroupStateResponse;
    read_state(ReadShareGroupStateRequest) -> ReadShareGroupStateResponse;
    write_state(WriteShareGroupStateRequest) -> WriteShareGroupStateResponse;
    delete_state(DeleteShareGroupStateRequest) -> DeleteShareGroupStateResponse;
    read_state_summary(ReadShareGroupStateSummaryRequest) -> ReadShareGroupStateSummaryResponse;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use metadata::authorizer::{Authorizer, Requester};
    use protocol::acl::{PatternType, Permission, ResourceType};
    use protocol::messages::share_groups::describe_share_group_offsets::*;
    use protocol::records::AccessControlEntryRecord;

    use super::*;

    #[test]
    fn unauthorized_topics_are_hidden_even_if_a_request_lists_the_group_twice() {
        let acl = Arc::new(AccessControlEntryRecord {
            resource_type: ResourceType::Group.code(),
            resource_name: "*".to_owned(),
            pattern_type: PatternType::Literal.code(),
            principal: "User:*".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Describe.code(),
            permission_type: Permission::Allow.code(),
            ..AccessControlEntryRecord::default()
        });
        let authorizer = Arc::new(Authorizer::new(Arc::default(), [&acl]));
        let access = Access::new(Some(authorizer), Requester::anonymous([127, 0, 0, 1].into()), 90);
        let mut request = DescribeShareGroupOffsetsRequest::default();
        request.groups.resize_with(2, DescribeShareGroupOffsetsRequestGroup::default);
        let response = describe_share_group_offsets(&access, 0, &mut request).respond_with(|| {
            let topics = vec![DescribeShareGroupOffsetsResponseTopic::default()];
            let group = DescribeShareGroupOffsetsResponseGroup { topics, ..Default::default() };
            DescribeShareGroupOffsetsResponse { throttle_time_ms: 0, groups: vec![group; 2] }
        });
        let told: Vec<_> =
            response.groups.iter().map(|group| (group.error_code, group.topics.len())).collect();
        assert_eq!(told, [(0, 0); 2]);
    }
}
