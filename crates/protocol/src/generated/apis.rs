//! Plain structs for the APIs that do not use those of `kafka-protocol`.
//!
//! `cargo xtask codegen` writes this file from the schemas of Apache Kafka 4.4.0 and 3.9.2.

use bytes::Bytes;
use uuid::Uuid;

use super::records::{offsets, share_state};

/// The requests between the controller and the brokers in ZooKeeper mode. `inter.broker.protocol.version` selects their version.
pub mod control_requests {
    use super::*;

    message! {
        pub struct LeaderAndIsrRequest(0..=7, flexible 4..) {
            controller_id: i32;
            is_kraft_controller: bool, in 7..;
            controller_epoch: i32;
            /// The epoch of the receiving broker; -1 is not checked.
            broker_epoch: i64 = -1, ignorable 2..;
            /// 0: partitions that are not named stay as they are. 2: they are dropped (only in a migration).
            request_type: i8, ignorable 5..;
            ungrouped_partition_states: Vec<LeaderAndIsrPartitionState>, in 0..=1;
            topic_states: Vec<LeaderAndIsrTopicState>, in 2..;
            live_leaders: Vec<LeaderAndIsrLiveLeader>;
        }

        pub struct LeaderAndIsrPartitionState {
            topic_name: String, ignorable 0..=1;
            partition_index: i32;
            controller_epoch: i32;
            /// The leader; -1 for none.
            leader: i32;
            leader_epoch: i32;
            isr: Vec<i32>;
            partition_epoch: i32;
            replicas: Vec<i32>;
            adding_replicas: Vec<i32>, ignorable 3..;
            removing_replicas: Vec<i32>, ignorable 3..;
            is_new: bool, ignorable 1..;
            /// 0 recovered, 1 recovering after an unclean election (KIP-704).
            leader_recovery_state: i8, ignorable 6..;
        }

        pub struct LeaderAndIsrTopicState {
            topic_name: String, in 2..;
            topic_id: Uuid, ignorable 5..;
            partition_states: Vec<LeaderAndIsrPartitionState>, in 2..;
        }

        pub struct LeaderAndIsrLiveLeader {
            broker_id: i32;
            host_name: String;
            port: i32;
        }

        pub struct LeaderAndIsrResponse(0..=7, flexible 4..) {
            error_code: i16;
            partition_errors: Vec<LeaderAndIsrPartitionError>, in 0..=4;
            topics: Vec<LeaderAndIsrTopicError>, in 5..;
        }

        pub struct LeaderAndIsrPartitionError {
            topic_name: String, ignorable 0..=4;
            partition_index: i32;
            error_code: i16;
        }

        pub struct LeaderAndIsrTopicError {
            topic_id: Uuid, in 5..;
            partition_errors: Vec<LeaderAndIsrPartitionError>, in 5..;
        }

        pub struct StopReplicaRequest(0..=4, flexible 2..) {
            controller_id: i32;
            is_kraft_controller: bool, in 4..;
            controller_epoch: i32;
            /// The epoch of the receiving broker; -1 is not checked.
            broker_epoch: i64 = -1, ignorable 1..;
            delete_partitions: bool, in 0..=2;
            ungrouped_partitions: Vec<StopReplicaPartitionV0>, in 0..=0;
            topics: Vec<StopReplicaTopicV1>, in 1..=2;
            topic_states: Vec<StopReplicaTopicState>, in 3..;
        }

        pub struct StopReplicaPartitionV0 {
            topic_name: String, in 0..=0;
            partition_index: i32, in 0..=0;
        }

        pub struct StopReplicaTopicV1 {
            name: String, in 1..=2;
            partition_indexes: Vec<i32>, in 1..=2;
        }

        pub struct StopReplicaTopicState {
            topic_name: String, in 3..;
            partition_states: Vec<StopReplicaPartitionState>, in 3..;
        }

        pub struct StopReplicaPartitionState {
            partition_index: i32, in 3..;
            /// The leader epoch; -1 is not checked, -2 if the topic is deleted.
            leader_epoch: i32 = -1, in 3..;
            delete_partition: bool, in 3..;
        }

        pub struct StopReplicaResponse(0..=4, flexible 2..) {
            error_code: i16;
            partition_errors: Vec<StopReplicaPartitionError>;
        }

        pub struct StopReplicaPartitionError {
            topic_name: String;
            partition_index: i32;
            error_code: i16;
        }

        /// All live brokers, and the partitions that have changed.
        pub struct UpdateMetadataRequest(0..=8, flexible 6..) {
            controller_id: i32;
            is_kraft_controller: bool, in 8..;
            /// 0: partitions that are not named stay as they are. 2: they are dropped (only in a migration).
            request_type: i8, ignorable 8.., tag 0;
            controller_epoch: i32;
            /// The epoch of the receiving broker; -1 is not checked.
            broker_epoch: i64 = -1, ignorable 5..;
            ungrouped_partition_states: Vec<UpdateMetadataPartitionState>, in 0..=4;
            topic_states: Vec<UpdateMetadataTopicState>, in 5..;
            live_brokers: Vec<UpdateMetadataBroker>;
        }

        pub struct UpdateMetadataPartitionState {
            topic_name: String, ignorable 0..=4;
            partition_index: i32;
            controller_epoch: i32;
            /// The leader; -1 for none, -2 if the topic is deleted.
            leader: i32;
            leader_epoch: i32;
            isr: Vec<i32>;
            zk_version: i32;
            replicas: Vec<i32>;
            offline_replicas: Vec<i32>, ignorable 4..;
        }

        pub struct UpdateMetadataTopicState {
            topic_name: String, in 5..;
            topic_id: Uuid, ignorable 7..;
            partition_states: Vec<UpdateMetadataPartitionState>, in 5..;
        }

        pub struct UpdateMetadataBroker {
            id: i32;
            v0_host: String, ignorable 0..=0;
            v0_port: i32, ignorable 0..=0;
            endpoints: Vec<UpdateMetadataEndpoint>, ignorable 1..;
            rack: Option<String>, ignorable 2..;
        }

        pub struct UpdateMetadataEndpoint {
            port: i32, in 1..;
            host: String, in 1..;
            listener: String, ignorable 3..;
            /// 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
            security_protocol: i16, in 1..;
        }

        pub struct UpdateMetadataResponse(0..=8, flexible 6..) {
            error_code: i16;
        }

        pub struct ControlledShutdownRequest(0..=3, flexible 3..) {
            broker_id: i32;
            broker_epoch: i64 = -1, ignorable 2..;
        }

        /// The partitions that the broker still leads. If there are none, it may stop.
        pub struct ControlledShutdownResponse(0..=3, flexible 3..) {
            error_code: i16;
            remaining_partitions: Vec<ControlledShutdownRemainingPartition>;
        }

        pub struct ControlledShutdownRemainingPartition {
            topic_name: String;
            partition_index: i32;
        }
    }
    request!(LEADER_AND_ISR, LeaderAndIsrRequest, LeaderAndIsrResponse);
    response!(LEADER_AND_ISR, LeaderAndIsrResponse);
    request!(STOP_REPLICA, StopReplicaRequest, StopReplicaResponse);
    response!(STOP_REPLICA, StopReplicaResponse);
    request!(UPDATE_METADATA, UpdateMetadataRequest, UpdateMetadataResponse);
    response!(UPDATE_METADATA, UpdateMetadataResponse);
    request!(CONTROLLED_SHUTDOWN, ControlledShutdownRequest, ControlledShutdownResponse);
    response!(CONTROLLED_SHUTDOWN, ControlledShutdownResponse);
}

/// Version 0 of ListOffsets, which returns a list of offsets for each partition.
pub mod list_offsets_v0 {
    use super::*;

    message! {
        pub struct ListOffsetsRequest(0..=0) {
            replica_id: i32;
            topics: Vec<ListOffsetsTopic>;
        }

        pub struct ListOffsetsTopic {
            name: String;
            partitions: Vec<ListOffsetsPartition>;
        }

        pub struct ListOffsetsPartition {
            partition_index: i32;
            timestamp: i64;
            max_num_offsets: i32 = 1;
        }

        pub struct ListOffsetsResponse(0..=0) {
            topics: Vec<ListOffsetsTopicResponse>;
        }

        pub struct ListOffsetsTopicResponse {
            name: String;
            partitions: Vec<ListOffsetsPartitionResponse>;
        }

        pub struct ListOffsetsPartitionResponse {
            partition_index: i32;
            error_code: i16;
            old_style_offsets: Vec<i64>;
        }
    }
    request!(LIST_OFFSETS, ListOffsetsRequest, ListOffsetsResponse);
    response!(LIST_OFFSETS, ListOffsetsResponse);
}

pub mod write_txn_markers {
    use super::*;

    message! {
        pub struct WriteTxnMarkersRequest(0..=2, flexible 1..) {
            markers: Vec<WritableTxnMarker>;
        }

        pub struct WritableTxnMarker {
            producer_id: i64;
            producer_epoch: i16;
            transaction_result: bool;
            topics: Vec<WritableTxnMarkerTopic>;
            coordinator_epoch: i32;
            /// The `transaction.version` of the transaction. From 2 on, the epoch of the marker is above that of the records.
            transaction_version: i8, ignorable 2..;
        }

        pub struct WritableTxnMarkerTopic {
            name: String;
            partition_indexes: Vec<i32>;
        }

        pub struct WriteTxnMarkersResponse(0..=2, flexible 1..) {
            markers: Vec<WritableTxnMarkerResult>;
        }

        pub struct WritableTxnMarkerResult {
            producer_id: i64;
            topics: Vec<WritableTxnMarkerTopicResult>;
        }

        pub struct WritableTxnMarkerTopicResult {
            name: String;
            partitions: Vec<WritableTxnMarkerPartitionResult>;
        }

        pub struct WritableTxnMarkerPartitionResult {
            partition_index: i32;
            error_code: i16;
        }
    }
    request!(WRITE_TXN_MARKERS, WriteTxnMarkersRequest, WriteTxnMarkersResponse);
    response!(WRITE_TXN_MARKERS, WriteTxnMarkersResponse);
}

pub mod unregister_controller {
    use super::*;

    message! {
        pub struct UnregisterControllerRequest(0..=0, flexible 0..) {
            controller_id: i32;
        }

        pub struct UnregisterControllerResponse(0..=0, flexible 0..) {
            throttle_time_ms: i32;
            error_code: i16;
            error_message: Option<String> = Some(String::new());
        }
    }
    request!(UNREGISTER_CONTROLLER, UnregisterControllerRequest, UnregisterControllerResponse);
    response!(UNREGISTER_CONTROLLER, UnregisterControllerResponse);
}

pub mod share_fetch {
    use super::*;

    message! {
        pub struct ShareFetchRequest(1..=2, flexible 0..) {
            group_id: Option<String>;
            member_id: Option<String>;
            /// 0 opens a session, -1 ends it. Otherwise the epoch rises with each request.
            share_session_epoch: i32;
            max_wait_ms: i32;
            min_bytes: i32;
            max_bytes: i32 = 0x7fffffff;
            max_records: i32;
            batch_size: i32;
            /// 0: the member gets whole batches, and so perhaps more records than `max_records`. 1: it never gets more.
            share_acquire_mode: i8, ignorable 2..;
            /// Whether the request renews locks. Then it asks for no records.
            is_renew_ack: bool, in 2..;
            topics: Vec<FetchTopic>;
            forgotten_topics_data: Vec<ForgottenTopic>;
        }

        pub struct FetchTopic {
            topic_id: Uuid;
            partitions: Vec<FetchPartition>;
        }

        pub struct ForgottenTopic {
            topic_id: Uuid;
            partitions: Vec<i32>;
        }

        pub struct FetchPartition {
            partition_index: i32;
            acknowledgement_batches: Vec<AcknowledgementBatch>;
        }

        pub struct AcknowledgementBatch {
            first_offset: i64;
            last_offset: i64;
            /// One entry for all records, or one for each. 0 gap, 1 accept, 2 release, 3 reject, 4 renew (version 2).
            acknowledge_types: Vec<i8>;
        }

        pub struct ShareFetchResponse(1..=2, flexible 0..) {
            throttle_time_ms: i32;
            error_code: i16;
            error_message: Option<String>;
            acquisition_lock_timeout_ms: i32;
            responses: Vec<ShareFetchableTopicResponse>;
            node_endpoints: Vec<NodeEndpoint>;
        }

        pub struct ShareFetchableTopicResponse {
            topic_id: Uuid;
            partitions: Vec<PartitionData>;
        }

        pub struct NodeEndpoint {
            node_id: i32;
            host: String;
            port: i32;
            rack: Option<String>;
        }

        pub struct PartitionData {
            partition_index: i32;
            error_code: i16;
            error_message: Option<String>;
            acknowledge_error_code: i16;
            acknowledge_error_message: Option<String>;
            current_leader: LeaderIdAndEpoch;
            /// The batches. They may have records that the member has not acquired.
            records: Option<Bytes>;
            acquired_records: Vec<AcquiredRecords>;
        }

        pub struct LeaderIdAndEpoch {
            /// The broker. -1 if it is unknown.
            leader_id: i32;
            leader_epoch: i32;
        }

        pub struct AcquiredRecords {
            first_offset: i64;
            last_offset: i64;
            delivery_count: i16;
        }
    }
    request!(SHARE_FETCH, ShareFetchRequest, ShareFetchResponse);
    response!(SHARE_FETCH, ShareFetchResponse);
}

pub mod share_acknowledge {
    use super::*;
    use super::share_fetch::{AcknowledgementBatch, LeaderIdAndEpoch, NodeEndpoint};

    message! {
        pub struct ShareAcknowledgeRequest(1..=2, flexible 0..) {
            group_id: Option<String>;
            member_id: Option<String>;
            /// -1 ends the session. Otherwise the epoch rises with each request.
            share_session_epoch: i32;
            is_renew_ack: bool, in 2..;
            topics: Vec<AcknowledgeTopic>;
        }

        pub struct AcknowledgeTopic {
            topic_id: Uuid;
            partitions: Vec<AcknowledgePartition>;
        }

        pub struct AcknowledgePartition {
            partition_index: i32;
            acknowledgement_batches: Vec<AcknowledgementBatch>;
        }

        pub struct ShareAcknowledgeResponse(1..=2, flexible 0..) {
            throttle_time_ms: i32;
            error_code: i16;
            error_message: Option<String>;
            acquisition_lock_timeout_ms: i32, ignorable 2..;
            responses: Vec<ShareAcknowledgeTopicResponse>;
            node_endpoints: Vec<NodeEndpoint>;
        }

        pub struct ShareAcknowledgeTopicResponse {
            topic_id: Uuid;
            partitions: Vec<PartitionData>;
        }

        pub struct PartitionData {
            partition_index: i32;
            error_code: i16;
            error_message: Option<String>;
            current_leader: LeaderIdAndEpoch;
        }
    }
    request!(SHARE_ACKNOWLEDGE, ShareAcknowledgeRequest, ShareAcknowledgeResponse);
    response!(SHARE_ACKNOWLEDGE, ShareAcknowledgeResponse);
}

pub mod write_share_group_state {
    use super::*;
    use super::share_state::{StateBatch};

    message! {
        pub struct WriteShareGroupStateRequest(0..=1, flexible 0..) {
            group_id: String;
            topics: Vec<WriteStateData>;
        }

        pub struct WriteStateData {
            topic_id: Uuid;
            partitions: Vec<PartitionData>;
        }

        pub struct PartitionData {
            partition: i32;
            state_epoch: i32;
            leader_epoch: i32;
            /// The group has finished all records before this offset. -1: not changed.
            start_offset: i64;
            /// How many records from the start offset on are finished too. -1 if the sender does not know.
            delivery_complete_count: i32 = -1, ignorable 1..;
            state_batches: Vec<StateBatch>;
        }

        pub struct WriteShareGroupStateResponse(0..=1, flexible 0..) {
            results: Vec<WriteStateResult>;
        }

        pub struct WriteStateResult {
            topic_id: Uuid;
            partitions: Vec<PartitionResult>;
        }

        pub struct PartitionResult {
            partition: i32;
            error_code: i16;
            error_message: Option<String>;
        }
    }
    request!(WRITE_SHARE_GROUP_STATE, WriteShareGroupStateRequest, WriteShareGroupStateResponse);
    response!(WRITE_SHARE_GROUP_STATE, WriteShareGroupStateResponse);
}

pub mod read_share_group_state_summary {
    use super::*;

    message! {
        pub struct ReadShareGroupStateSummaryRequest(0..=1, flexible 0..) {
            group_id: String;
            topics: Vec<ReadStateSummaryData>;
        }

        pub struct ReadStateSummaryData {
            topic_id: Uuid;
            partitions: Vec<PartitionData>;
        }

        pub struct PartitionData {
            partition: i32;
            leader_epoch: i32;
        }

        pub struct ReadShareGroupStateSummaryResponse(0..=1, flexible 0..) {
            results: Vec<ReadStateSummaryResult>;
        }

        pub struct ReadStateSummaryResult {
            topic_id: Uuid;
            partitions: Vec<PartitionResult>;
        }

        pub struct PartitionResult {
            partition: i32;
            error_code: i16;
            error_message: Option<String>;
            state_epoch: i32;
            leader_epoch: i32;
            /// The group has finished all records before this offset. -1 if it has not begun.
            start_offset: i64;
            /// How many records from the start offset on are finished too. -1 if it is unknown.
            delivery_complete_count: i32 = -1, ignorable 1..;
        }
    }
    request!(READ_SHARE_GROUP_STATE_SUMMARY, ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse);
    response!(READ_SHARE_GROUP_STATE_SUMMARY, ReadShareGroupStateSummaryResponse);
}

pub mod describe_share_group_offsets {
    use super::*;

    message! {
        pub struct DescribeShareGroupOffsetsRequest(0..=1, flexible 0..) {
            groups: Vec<DescribeShareGroupOffsetsRequestGroup>;
        }

        pub struct DescribeShareGroupOffsetsRequestGroup {
            group_id: String;
            /// The topics. `None`: all that the group reads.
            topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>>;
        }

        pub struct DescribeShareGroupOffsetsRequestTopic {
            topic_name: String;
            partitions: Vec<i32>;
        }

        pub struct DescribeShareGroupOffsetsResponse(0..=1, flexible 0..) {
            throttle_time_ms: i32;
            groups: Vec<DescribeShareGroupOffsetsResponseGroup>;
        }

        pub struct DescribeShareGroupOffsetsResponseGroup {
            group_id: String;
            topics: Vec<DescribeShareGroupOffsetsResponseTopic>;
            error_code: i16;
            error_message: Option<String>;
        }

        pub struct DescribeShareGroupOffsetsResponseTopic {
            topic_name: String;
            topic_id: Uuid;
            partitions: Vec<DescribeShareGroupOffsetsResponsePartition>;
        }

        pub struct DescribeShareGroupOffsetsResponsePartition {
            partition_index: i32;
            /// The group has finished all records before this offset. -1 if it has not begun.
            start_offset: i64;
            leader_epoch: i32;
            /// How many records the group has not finished. -1 if it is unknown.
            lag: i64 = -1, ignorable 1..;
            error_code: i16;
            error_message: Option<String>;
        }
    }
    request!(DESCRIBE_SHARE_GROUP_OFFSETS, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse);
    response!(DESCRIBE_SHARE_GROUP_OFFSETS, DescribeShareGroupOffsetsResponse);
}

/// A null field has not changed since the last heartbeat.
pub mod streams_group_heartbeat {
    use super::*;
    use super::offsets::{KeyValue, Subtopology, TaskIds, UserEndpoint};

    message! {
        pub struct StreamsGroupHeartbeatRequest(0..=1, flexible 0..) {
            group_id: String;
            /// Generated by the member.
            member_id: String;
            /// The epoch of the member: 0 to join, -1 to leave, -2 if a static member will come back.
            member_epoch: i32;
            endpoint_information_epoch: i32;
            instance_id: Option<String>;
            rack_id: Option<String>;
            /// The time that the member may take to give up tasks. -1: not changed.
            rebalance_timeout_ms: i32 = -1;
            /// The topology of the application. Only members that join send it.
            topology: Option<Topology>;
            active_tasks: Option<Vec<TaskIds>>;
            standby_tasks: Option<Vec<TaskIds>>;
            warmup_tasks: Option<Vec<TaskIds>>;
            /// The process of the member. It may have other members too.
            process_id: Option<String>;
            user_endpoint: Option<UserEndpoint>;
            client_tags: Option<Vec<KeyValue>>;
            task_offsets: Option<Vec<TaskOffset>>;
            task_end_offsets: Option<Vec<TaskOffset>>;
            shutdown_application: bool;
        }

        pub struct Topology {
            epoch: i32;
            subtopologies: Vec<Subtopology>;
        }

        pub struct TaskOffset {
            subtopology_id: String;
            partition: i32;
            offset: i64;
        }

        pub struct StreamsGroupHeartbeatResponse(0..=1, flexible 0..) {
            throttle_time_ms: i32;
            error_code: i16;
            error_message: Option<String>;
            member_id: String;
            member_epoch: i32;
            heartbeat_interval_ms: i32;
            acceptable_recovery_lag: i32, ignorable 0..=0;
            task_offset_interval_ms: i32;
            _: i64 = -1, in 1..;
            status: Option<Vec<Status>> = Some(Vec::new());
            active_tasks: Option<Vec<TaskIds>>;
            standby_tasks: Option<Vec<TaskIds>>;
            warmup_tasks: Option<Vec<TaskIds>>;
            _: bool = false, in 1..;
            endpoint_information_epoch: i32;
            partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>>;
        }

        pub struct Status {
            status_code: i8;
            status_detail: String;
        }

        pub struct EndpointToPartitions {
            user_endpoint: UserEndpoint;
            active_partitions: Vec<NamedPartitions>;
            standby_partitions: Vec<NamedPartitions>;
        }

        pub struct NamedPartitions {
            topic: String;
            partitions: Vec<i32>;
        }
    }
    nullable_struct!(Topology);
    request!(STREAMS_GROUP_HEARTBEAT, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse);
    response!(STREAMS_GROUP_HEARTBEAT, StreamsGroupHeartbeatResponse);
}

pub mod streams_group_topology_description_update {
    use super::*;

    message! {
        pub struct StreamsGroupTopologyDescriptionUpdateRequest(0..=0, flexible 0..) {
            group_id: String;
            member_id: String;
            topology_epoch: i32;
            topology_description: TopologyDescription;
        }

        pub struct TopologyDescription {
            subtopologies: Vec<DescribedGraph>;
            global_stores: Vec<GlobalStore>;
        }

        pub struct DescribedGraph {
            subtopology_id: String;
            nodes: Vec<Node>;
        }

        pub struct GlobalStore {
            source: Node;
            processor: Node;
        }

        pub struct Node {
            name: String;
            /// 1: a source, 2: a processor, 3: a sink.
            node_type: i8;
            source_topics: Vec<String>;
            sink_topic: Option<String>;
            stores: Vec<String>;
            successors: Vec<String>;
        }

        pub struct StreamsGroupTopologyDescriptionUpdateResponse(0..=0, flexible 0..) {
            throttle_time_ms: i32;
            error_code: i16;
            error_message: Option<String>;
        }
    }
    request!(STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE, StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse);
    response!(STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE, StreamsGroupTopologyDescriptionUpdateResponse);
}

pub mod streams_group_describe {
    use super::*;
    use super::offsets::{KeyValue, StreamsTopicInfo, TaskIds, UserEndpoint};
    use super::streams_group_heartbeat::{TaskOffset};
    use super::streams_group_topology_description_update::{TopologyDescription};

    message! {
        pub struct StreamsGroupDescribeRequest(0..=1, flexible 0..) {
            group_ids: Vec<String>;
            include_authorized_operations: bool;
            include_topology_description: bool, in 1..;
        }

        pub struct StreamsGroupDescribeResponse(0..=1, flexible 0..) {
            throttle_time_ms: i32;
            groups: Vec<DescribedGroup>;
        }

        pub struct DescribedGroup {
            error_code: i16;
            error_message: Option<String>;
            group_id: String;
            group_state: String;
            group_epoch: i32;
            assignment_epoch: i32;
            topology: Option<DescribedTopology>;
            members: Vec<Member>;
            /// A bit for each permitted operation; `i32::MIN` if not requested.
            authorized_operations: i32 = -2147483648;
            topology_description: Option<TopologyDescription>, in 1..;
            /// 0 not requested, 1 not stored, 2 error, 3 available.
            topology_description_status: i8, in 1..;
            assignor_name: Option<String>, ignorable 1..;
        }

        pub struct DescribedTopology {
            epoch: i32;
            subtopologies: Option<Vec<DescribedSubtopology>>;
        }

        pub struct Member {
            member_id: String;
            member_epoch: i32;
            instance_id: Option<String>;
            rack_id: Option<String>;
            client_id: String;
            client_host: String;
            topology_epoch: i32;
            process_id: String;
            user_endpoint: Option<UserEndpoint>;
            client_tags: Vec<KeyValue>;
            task_offsets: Vec<TaskOffset>;
            task_end_offsets: Vec<TaskOffset>;
            assignment: Assignment;
            target_assignment: Assignment;
            is_classic: bool;
        }

        pub struct DescribedSubtopology {
            subtopology_id: String;
            source_topics: Vec<String>;
            repartition_sink_topics: Vec<String>;
            state_changelog_topics: Vec<StreamsTopicInfo>;
            repartition_source_topics: Vec<StreamsTopicInfo>;
        }

        pub struct Assignment {
            active_tasks: Vec<TaskIds>;
            standby_tasks: Vec<TaskIds>;
            warmup_tasks: Vec<TaskIds>;
        }
    }
    request!(STREAMS_GROUP_DESCRIBE, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse);
    nullable_struct!(DescribedTopology);
    nullable_struct!(TopologyDescription);
    response!(STREAMS_GROUP_DESCRIBE, StreamsGroupDescribeResponse);
}
