//! Authorization of requests about topics.

use metadata::authorizer::{Access, Checked, Resource, split_off};
use protocol::acl::Operation;
use protocol::messages::*;

use super::TOPIC;
use crate::api::fill::fill;

/// Requires Describe on each topic. Only a client with ClusterAction may ask as a replica, which also sees
/// uncommitted records. Any other is treated as a consumer.
pub(crate) fn list_offsets(
    access: &Access,
    _version: i16,
    request: &mut ListOffsetsRequest,
) -> Checked<ListOffsetsResponse> {
    const CONSUMER: BrokerId = BrokerId(-1);
    if request.replica_id != CONSUMER && access.may_also(Operation::ClusterAction, Resource::CLUSTER) {
        return Checked::Allowed;
    }
    request.replica_id = CONSUMER;

    let denied = split_off(&mut request.topics, |topic| {
        access.may_each(Operation::Describe, Resource::topic(&topic.name), topic.partitions.len())
    });
    Checked::partly(move |response: &mut ListOffsetsResponse| {
        fill!(response, TOPIC, topics[t in denied] {
            name = t.name;
            partitions[p in t.partitions] { partition_index = p.partition_index; code; };
        };);
    })
}

/// Requires Delete on each topic.
pub(crate) fn delete_records(
    access: &Access,
    _version: i16,
    request: &mut DeleteRecordsRequest,
) -> Checked<DeleteRecordsResponse> {
    let denied = split_off(&mut request.topics, |topic| {
        access.may_each(Operation::Delete, Resource::topic(&topic.name), topic.partitions.len())
    });
    Checked::partly(move |response: &mut DeleteRecordsResponse| {
        fill!(response, TOPIC, topics[t in denied] {
            name = t.name;
            partitions[p in t.partitions] { partition_index = p.partition_index; low_watermark = -1; code; };
        };);
    })
}

/// Requires ClusterAction on the cluster (for followers), or Describe on each topic (for consumers).
pub(crate) fn offset_for_leader_epoch(
    access: &Access,
    _version: i16,
    request: &mut OffsetForLeaderEpochRequest,
) -> Checked<OffsetForLeaderEpochResponse> {
    if access.may_also(Operation::ClusterAction, Resource::CLUSTER) {
        return Checked::Allowed;
    }
    let denied = split_off(&mut request.topics, |topic| {
        access.may_each(Operation::Describe, Resource::topic(&topic.topic), topic.partitions.len())
    });
    Checked::partly(move |response: &mut OffsetForLeaderEpochResponse| {
        fill!(response, TOPIC, topics[t in denied] {
            topic = t.topic;
            partitions[p in t.partitions] { partition = p.partition; code; };
        };);
    })
}

/// Requires Read on each topic.
pub(crate) fn describe_producers(
    access: &Access,
    _version: i16,
    request: &mut DescribeProducersRequest,
) -> Checked<DescribeProducersResponse> {
    let denied = split_off(&mut request.topics, |topic| {
        access.may_each(Operation::Read, Resource::topic(&topic.name), topic.partition_indexes.len())
    });
    Checked::partly(move |response: &mut DescribeProducersResponse| {
        fill!(response, TOPIC, topics[t in denied] {
            name = t.name;
            partitions[p in t.partition_indexes] { partition_index = p; code; };
        };);
    })
}

/// Requires DescribeConfigs on each topic or group, and on the cluster for other resources.
pub(crate) fn describe_configs(
    access: &Access,
    _version: i16,
    request: &mut DescribeConfigsRequest,
) -> Checked<DescribeConfigsResponse> {
    access.describe_configs(request)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use metadata::authorizer::{Authorizer, Requester};

    use super::*;

    #[test]
    fn list_offsets_as_a_replica_needs_cluster_action() {
        let replica_id = |access: Access| {
            let mut request = ListOffsetsRequest::default().with_replica_id(BrokerId(2));
            list_offsets(&access, 1, &mut request).respond_with(ListOffsetsResponse::default);
            request.replica_id.0
        };
        let no_acls = Arc::new(Authorizer::new(Arc::default(), []));
        assert_eq!(
            replica_id(Access::new(Some(no_acls), Requester::anonymous([127, 0, 0, 1].into()), 2)),
            -1
        );
        assert_eq!(replica_id(Access::unlimited(2)), 2);
    }
}
