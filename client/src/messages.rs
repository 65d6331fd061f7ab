//! The request and response structs for [`Client::call`](crate::Client::call).

pub use protocol::messages::*;
// The broker uses its own structs for the following messages. Export the `kafka-protocol` structs instead,
// because applications may also use that crate directly.
pub use protocol::upstream::{
    AddRaftVoterRequest, AddRaftVoterResponse, ApiVersionsRequest, ApiVersionsResponse,
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    DescribeLogDirsRequest, DescribeLogDirsResponse, ListOffsetsRequest, ListOffsetsResponse,
    OffsetCommitRequest, OffsetFetchRequest, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
    add_raft_voter_request, add_raft_voter_response, api_versions_request, api_versions_response,
    broker_heartbeat_request, broker_heartbeat_response, delete_groups_request, delete_groups_response,
    describe_log_dirs_request, describe_log_dirs_response, list_offsets_request, list_offsets_response,
    offset_commit_request, offset_fetch_request, txn_offset_commit_request, txn_offset_commit_response,
};
