//! The request and response structs. There is one of each per Kafka API, for all of its versions.
//!
//! Most come from `kafka-protocol`. The others are plain structs, generated from Apache Kafka's schemas: the
//! APIs of ZooKeeper mode, which it lacks, and some of the coordinators', which share structs with their records.

#[cfg(test)]
mod tests;

pub use self::control_requests::*;
pub use self::share_groups::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, ReadShareGroupStateSummaryRequest,
    ReadShareGroupStateSummaryResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest,
    ShareFetchResponse, WriteShareGroupStateRequest, WriteShareGroupStateResponse,
};
pub use self::streams_groups::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse, StreamsGroupTopologyDescriptionUpdateRequest,
    StreamsGroupTopologyDescriptionUpdateResponse, streams_group_describe, streams_group_heartbeat,
    streams_group_topology_description_update,
};
pub use self::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
pub use self::write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
pub use crate::generated::apis::{control_requests, unregister_controller, write_txn_markers};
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
