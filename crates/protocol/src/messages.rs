//! The request and response structs. There is one of each per Kafka API, for all of its versions.
//!
//! Most come from `kafka-protocol`. The APIs and versions that it lacks are generated from Apache Kafka's
//! schemas.

#[cfg(test)]
mod tests;

pub use self::control_requests::*;
pub use self::share_groups::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, ReadShareGroupStateSummaryRequest,
    ReadShareGroupStateSummaryResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest,
    ShareFetchResponse, WriteShareGroupStateRequest, WriteShareGroupStateResponse,
};
pub use self::streams_groups::*;
pub use self::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
pub use self::write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
pub use crate::generated::apis::{control_requests, unregister_controller, write_txn_markers};
pub use crate::generated::replacements::add_raft_voter_request::{self, AddRaftVoterRequest};
pub use crate::generated::replacements::add_raft_voter_response::{self, AddRaftVoterResponse};
pub use crate::generated::replacements::api_versions_request::{self, ApiVersionsRequest};
pub use crate::generated::replacements::api_versions_response::{self, ApiVersionsResponse};
pub use crate::generated::replacements::broker_heartbeat_request::{self, BrokerHeartbeatRequest};
pub use crate::generated::replacements::broker_heartbeat_response::{self, BrokerHeartbeatResponse};
pub use crate::generated::replacements::delete_groups_request::{self, DeleteGroupsRequest};
pub use crate::generated::replacements::delete_groups_response::{self, DeleteGroupsResponse};
pub use crate::generated::replacements::describe_log_dirs_request::{self, DescribeLogDirsRequest};
pub use crate::generated::replacements::describe_log_dirs_response::{self, DescribeLogDirsResponse};
pub use crate::generated::replacements::list_offsets_request::{self, ListOffsetsRequest};
pub use crate::generated::replacements::list_offsets_response::{self, ListOffsetsResponse};
pub use crate::generated::replacements::offset_commit_request::{self, OffsetCommitRequest};
pub use crate::generated::replacements::offset_fetch_request::{self, OffsetFetchRequest};
pub use crate::generated::replacements::txn_offset_commit_request::{self, TxnOffsetCommitRequest};
pub use crate::generated::replacements::txn_offset_commit_response::{self, TxnOffsetCommitResponse};
pub use kafka_protocol::messages::*;

/// The share group APIs that gained a version in Kafka 4.2 (KIP-1206, KIP-1222 and KIP-1226).
pub mod share_groups {
    pub use self::describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
    };
    pub use self::read_share_group_state_summary::{
        ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
    };
    pub use self::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
    pub use self::share_fetch::{
        AcknowledgementBatch, LeaderIdAndEpoch, NodeEndpoint, ShareFetchRequest, ShareFetchResponse,
    };
    pub use self::write_share_group_state::{WriteShareGroupStateRequest, WriteShareGroupStateResponse};
    pub use crate::generated::apis::{
        describe_share_group_offsets, read_share_group_state_summary, share_acknowledge, share_fetch,
        write_share_group_state,
    };
}

/// The streams group APIs (KIP-1071). They share some structs with the records in
/// [`crate::internal_topics::offsets`].
pub mod streams_groups {
    pub use self::streams_group_describe::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
    pub use self::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
    pub use self::streams_group_topology_description_update::{
        StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
    };
    pub use crate::generated::apis::{
        streams_group_describe, streams_group_heartbeat, streams_group_topology_description_update,
    };
}
