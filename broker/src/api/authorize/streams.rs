//! Authorization of requests about streams groups. The handler of StreamsGroupHeartbeat authorizes the
//! creation of the internal topics.

use metadata::authorizer::{Access, Checked, Resource};
use protocol::acl::Operation;
use protocol::messages::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use protocol::messages::streams_group_heartbeat::Topology;
use protocol::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

use super::groups::{described_groups, may_join};
use super::{GROUP, TOPIC};
use crate::api::fill::fill;

/// Requires Read on the group, and Describe on every topic of the topology. If any permission is missing, the
/// whole request fails.
pub(crate) fn streams_group_heartbeat(
    access: &Access,
    _version: i16,
    request: &mut StreamsGroupHeartbeatRequest,
) -> Checked<StreamsGroupHeartbeatResponse> {
    let topics = request.topology.iter().flat_map(topics_of);
    match may_join(access, &request.group_id, topics) {
        Ok(()) => Checked::Allowed,
        Err(error_code) => {
            Checked::Rejected(StreamsGroupHeartbeatResponse { error_code, ..Default::default() })
        }
    }
}

/// Requires Read on the group.
pub(crate) fn streams_group_topology_description_update(
    access: &Access,
    _version: i16,
    request: &mut StreamsGroupTopologyDescriptionUpdateRequest,
) -> Checked<StreamsGroupTopologyDescriptionUpdateResponse> {
    super::whole(access.may(Operation::Read, Resource::group(&request.group_id)), || {
        StreamsGroupTopologyDescriptionUpdateResponse { error_code: GROUP, ..Default::default() }
    })
}

/// All topics that a topology names.
pub(crate) fn topics_of(topology: &Topology) -> impl Iterator<Item = &str> {
    topology.subtopologies.iter().flat_map(|part| {
        let internal = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
        let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
        named.chain(internal.map(|topic| &topic.name)).map(String::as_str)
    })
}

described_groups! {
    /// Requires Describe on each group, and on all topics of its topology.
    streams_group_describe(StreamsGroupDescribeRequest) -> StreamsGroupDescribeResponse, DescribedGroup,
        |group| group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten()).flat_map(|part| {
            let internal = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
            let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
            named.chain(internal.map(|topic| &topic.name))
        }),
        "The described group uses topics that the client is not authorized to describe.";
}
