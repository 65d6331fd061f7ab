//! Authorization of requests about the cluster.

use metadata::acls;
use metadata::authorizer::{Access, Checked, Resource};
use protocol::acl::Operation;
use protocol::messages::*;

use super::{CLUSTER, one_permission, whole};
use crate::api::fill::fill;

one_permission! {
    /// Requires DescribeConfigs on the cluster.
    describe_client_quotas(DescribeClientQuotasRequest) -> DescribeClientQuotasResponse:
        DescribeConfigs, |_request| Resource::CLUSTER, CLUSTER;
    /// Requires DescribeConfigs on the cluster.
    list_config_resources(ListConfigResourcesRequest) -> ListConfigResourcesResponse:
        DescribeConfigs, |_request| Resource::CLUSTER, CLUSTER;
    /// Requires ClusterAction on the cluster.
    leader_and_isr(LeaderAndIsrRequest) -> LeaderAndIsrResponse:
        ClusterAction, |_request| Resource::CLUSTER, CLUSTER;
    /// Requires ClusterAction on the cluster.
    stop_replica(StopReplicaRequest) -> StopReplicaResponse:
        ClusterAction, |_request| Resource::CLUSTER, CLUSTER;
    /// Requires ClusterAction on the cluster.
    update_metadata(UpdateMetadataRequest) -> UpdateMetadataResponse:
        ClusterAction, |_request| Resource::CLUSTER, CLUSTER;
}

/// Requires Describe on the cluster.
pub(crate) fn describe_acls(
    access: &Access,
    _version: i16,
    _request: &mut DescribeAclsRequest,
) -> Checked<DescribeAclsResponse> {
    whole(access.may(Operation::Describe, Resource::CLUSTER), acls::may_not_describe)
}

/// Requires Describe on the cluster. Before version 3, the response has no top-level error code, so a denied
/// request gets an empty response.
pub(crate) fn describe_log_dirs(
    access: &Access,
    version: i16,
    _request: &mut DescribeLogDirsRequest,
) -> Checked<DescribeLogDirsResponse> {
    let code = if version >= 3 { CLUSTER } else { 0 };
    whole(access.may(Operation::Describe, Resource::CLUSTER), || {
        DescribeLogDirsResponse::default().with_error_code(code)
    })
}

/// Requires Describe on the cluster.
pub(crate) fn describe_user_scram_credentials(
    access: &Access,
    _version: i16,
    request: &mut DescribeUserScramCredentialsRequest,
) -> Checked<DescribeUserScramCredentialsResponse> {
    whole(access.may(Operation::Describe, Resource::CLUSTER), || {
        let mut response = DescribeUserScramCredentialsResponse::default();
        fill!(response, CLUSTER, code; results[u in request.users.iter().flatten()] { user = u.name.clone(); code; };);
        response
    })
}

/// Requires Alter on the cluster.
pub(crate) fn alter_replica_log_dirs(
    access: &Access,
    _version: i16,
    request: &mut AlterReplicaLogDirsRequest,
) -> Checked<AlterReplicaLogDirsResponse> {
    whole(access.may(Operation::Alter, Resource::CLUSTER), || {
        let mut response = AlterReplicaLogDirsResponse::default();
        fill!(response, CLUSTER, results[t in request.dirs.iter().flat_map(|dir| &dir.topics)] {
            topic_name = t.name.clone();
            partitions[p in &t.partitions] { partition_index = *p; code; };
        };);
        response
    })
}
