//! Locates the error codes in each type of response.
//!
//! [`Client::call`](crate::Client::call) accepts exactly the request types listed here.

use std::iter::once;

use protocol::Request;
use protocol::messages::*;

/// A request that [`Client::call`](crate::Client::call) can send.
pub trait Ask: Request + Clone {
    /// The highest API version that the client sends by default. Later versions may require additional
    /// fields, such as topic ids.
    const DEFAULT_MAX_VERSION: i16 = Self::VERSIONS.max;

    /// Calls `see` with each error code of a response, including 0.
    fn each_error(response: &Self::Response, see: &mut dyn FnMut(i16));
}

macro_rules! responses {
    ($($request:ty, $(up to $max:expr,)? |$response:ident| $codes:expr;)+) => {
        $(impl Ask for $request {
            $(const DEFAULT_MAX_VERSION: i16 = $max;)?

            fn each_error($response: &Self::Response, see: &mut dyn FnMut(i16)) {
                $codes.for_each(see);
            }
        })+
    };
}

responses! {
    ProduceRequest, up to 12,
        |a| a.responses.iter().flat_map(|t| &t.partition_responses).map(|p| p.error_code);
    FetchRequest,
        |a| once(a.error_code).chain(a.responses.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    ListOffsetsRequest, |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    OffsetCommitRequest, up to 9, |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    OffsetFetchRequest, up to 9, |a| once(a.error_code).chain(a.groups.iter().map(|g| g.error_code));
    TxnOffsetCommitRequest, up to 5, |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    ApiVersionsRequest, |a| once(a.error_code);
    MetadataRequest, |a| once(a.error_code).chain(a.topics.iter().map(|t| t.error_code));
    FindCoordinatorRequest, |a| once(a.error_code).chain(a.coordinators.iter().map(|c| c.error_code));
    JoinGroupRequest, |a| once(a.error_code);
    HeartbeatRequest, |a| once(a.error_code);
    LeaveGroupRequest, |a| once(a.error_code).chain(a.members.iter().map(|m| m.error_code));
    SyncGroupRequest, |a| once(a.error_code);
    DescribeGroupsRequest, |a| a.groups.iter().map(|g| g.error_code);
    ListGroupsRequest, |a| once(a.error_code);
    DeleteGroupsRequest, |a| a.results.iter().map(|r| r.error_code);
    CreateTopicsRequest, |a| a.topics.iter().map(|t| t.error_code);
    DeleteTopicsRequest, |a| a.responses.iter().map(|t| t.error_code);
    DeleteRecordsRequest, |a| a.topics.iter().flat_map(|t| t.partitions.iter().map(|p| p.error_code));
    InitProducerIdRequest, |a| once(a.error_code);
    OffsetForLeaderEpochRequest, |a| a.topics.iter().flat_map(|t| t.partitions.iter().map(|p| p.error_code));
    AddPartitionsToTxnRequest,
        |a| a.results_by_topic_v3_and_below
            .iter()
            .flat_map(|t| &t.results_by_partition)
            .map(|p| p.partition_error_code);
    AddOffsetsToTxnRequest, |a| once(a.error_code);
    EndTxnRequest, |a| once(a.error_code);
    WriteTxnMarkersRequest,
        |a| a.markers.iter().flat_map(|m| &m.topics).flat_map(|t| &t.partitions).map(|p| p.error_code);
    DescribeAclsRequest, |a| once(a.error_code);
    CreateAclsRequest, |a| a.results.iter().map(|r| r.error_code);
    DeleteAclsRequest, |a| a.filter_results.iter().map(|r| r.error_code);
    DescribeConfigsRequest, |a| a.results.iter().map(|r| r.error_code);
    AlterConfigsRequest, |a| a.responses.iter().map(|r| r.error_code);
    AlterReplicaLogDirsRequest, |a| a.results.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    DescribeLogDirsRequest, |a| once(a.error_code).chain(a.results.iter().map(|r| r.error_code));
    CreatePartitionsRequest, |a| a.results.iter().map(|t| t.error_code);
    CreateDelegationTokenRequest, |a| once(a.error_code);
    RenewDelegationTokenRequest, |a| once(a.error_code);
    ExpireDelegationTokenRequest, |a| once(a.error_code);
    DescribeDelegationTokenRequest, |a| once(a.error_code);
    ElectLeadersRequest,
        |a| once(a.error_code)
            .chain(a.replica_election_results.iter().flat_map(|t| &t.partition_result).map(|p| p.error_code));
    IncrementalAlterConfigsRequest, |a| a.responses.iter().map(|r| r.error_code);
    AlterPartitionReassignmentsRequest,
        |a| once(a.error_code).chain(a.responses.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    ListPartitionReassignmentsRequest, |a| once(a.error_code);
    OffsetDeleteRequest,
        |a| once(a.error_code).chain(a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    DescribeClientQuotasRequest, |a| once(a.error_code);
    AlterClientQuotasRequest, |a| a.entries.iter().map(|e| e.error_code);
    DescribeUserScramCredentialsRequest, |a| once(a.error_code).chain(a.results.iter().map(|r| r.error_code));
    AlterUserScramCredentialsRequest, |a| a.results.iter().map(|r| r.error_code);
    DescribeQuorumRequest,
        |a| once(a.error_code).chain(a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code));
    UpdateFeaturesRequest, |a| once(a.error_code).chain(a.results.iter().map(|r| r.error_code));
    DescribeClusterRequest, |a| once(a.error_code);
    DescribeProducersRequest, |a| a.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
    UnregisterBrokerRequest, |a| once(a.error_code);
    UnregisterControllerRequest, |a| once(a.error_code);
    DescribeTransactionsRequest, |a| a.transaction_states.iter().map(|t| t.error_code);
    ListTransactionsRequest, |a| once(a.error_code);
    ConsumerGroupHeartbeatRequest, |a| once(a.error_code);
    ConsumerGroupDescribeRequest, |a| a.groups.iter().map(|g| g.error_code);
    StreamsGroupHeartbeatRequest, up to 0, |a| once(a.error_code);
    StreamsGroupDescribeRequest, |a| a.groups.iter().map(|g| g.error_code);
    ShareGroupHeartbeatRequest, |a| once(a.error_code);
    ShareGroupDescribeRequest, |a| a.groups.iter().map(|g| g.error_code);
    GetTelemetrySubscriptionsRequest, |a| once(a.error_code);
    ListConfigResourcesRequest, |a| once(a.error_code);
    DescribeTopicPartitionsRequest, |a| a.topics.iter().map(|t| t.error_code);
    AddRaftVoterRequest, |a| once(a.error_code);
    RemoveRaftVoterRequest, |a| once(a.error_code);
    DescribeShareGroupOffsetsRequest, |a| a.groups.iter().map(|g| g.error_code);
    AlterShareGroupOffsetsRequest, |a| once(a.error_code);
    DeleteShareGroupOffsetsRequest, |a| once(a.error_code);
}
