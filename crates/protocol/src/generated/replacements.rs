//! Replacements for the messages whose newest versions `kafka-protocol` lacks.
//!
//! `cargo xtask codegen` writes this file from the schemas of Apache Kafka 4.4.0 and 3.9.2.

use uuid::Uuid;

use crate::StrBytes;
use crate::upstream::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};

use add_raft_voter_response::AddRaftVoterResponse;
pub mod add_raft_voter_request {
    use super::*;

    replacement! {
        pub struct AddRaftVoterRequest(0..=1, flexible 0..) {
            cluster_id: Option<StrBytes> = Some(Default::default()) => with_cluster_id;
            timeout_ms: i32 => with_timeout_ms;
            voter_id: i32 => with_voter_id;
            voter_directory_id: Uuid => with_voter_directory_id;
            listeners: Vec<Listener> => with_listeners;
            ack_when_committed: bool = true, in 1.. => with_ack_when_committed;
        }

        pub struct Listener {
            name: StrBytes => with_name;
            host: StrBytes => with_host;
            port: u16 => with_port;
        }
    }
    request!(ADD_RAFT_VOTER, AddRaftVoterRequest, AddRaftVoterResponse);
}

pub mod add_raft_voter_response {
    use super::*;

    replacement! {
        pub struct AddRaftVoterResponse(0..=1, flexible 0..) {
            throttle_time_ms: i32 => with_throttle_time_ms;
            error_code: i16 => with_error_code;
            error_message: Option<StrBytes> = Some(Default::default()) => with_error_message;
        }
    }
    response!(ADD_RAFT_VOTER, AddRaftVoterResponse);
}

use api_versions_response::ApiVersionsResponse;
pub mod api_versions_request {
    use super::*;

    replacement! {
        pub struct ApiVersionsRequest(0..=5, flexible 3..) {
            client_software_name: StrBytes, ignorable 3.. => with_client_software_name;
            client_software_version: StrBytes, ignorable 3.. => with_client_software_version;
            cluster_id: Option<StrBytes>, ignorable 5.. => with_cluster_id;
            node_id: i32 = -1, ignorable 5.. => with_node_id;
        }
    }
    request!(API_VERSIONS, ApiVersionsRequest, ApiVersionsResponse);
}

pub mod api_versions_response {
    use super::*;

    replacement! {
        pub struct ApiVersionsResponse(0..=5, flexible 3..) {
            error_code: i16 => with_error_code;
            api_keys: Vec<ApiVersion> => with_api_keys;
            throttle_time_ms: i32, ignorable 1.. => with_throttle_time_ms;
            supported_features: Vec<SupportedFeatureKey>, ignorable 3.., tag 0 => with_supported_features;
            finalized_features_epoch: i64 = -1, ignorable 3.., tag 1 => with_finalized_features_epoch;
            finalized_features: Vec<FinalizedFeatureKey>, ignorable 3.., tag 2 => with_finalized_features;
            zk_migration_ready: bool, ignorable 3.., tag 3 => with_zk_migration_ready;
        }

        pub struct ApiVersion {
            api_key: i16 => with_api_key;
            min_version: i16 => with_min_version;
            max_version: i16 => with_max_version;
        }

        pub struct SupportedFeatureKey {
            name: StrBytes, in 3.. => with_name;
            min_version: i16, in 3.. => with_min_version;
            max_version: i16, in 3.. => with_max_version;
        }

        pub struct FinalizedFeatureKey {
            name: StrBytes, in 3.. => with_name;
            max_version_level: i16, in 3.. => with_max_version_level;
            min_version_level: i16, in 3.. => with_min_version_level;
        }
    }
    response!(API_VERSIONS, ApiVersionsResponse);
}

use broker_heartbeat_response::BrokerHeartbeatResponse;
pub mod broker_heartbeat_request {
    use super::*;

    replacement! {
        pub struct BrokerHeartbeatRequest(0..=2, flexible 0..) {
            broker_id: BrokerId => with_broker_id;
            broker_epoch: i64 = -1 => with_broker_epoch;
            current_metadata_offset: i64 => with_current_metadata_offset;
            want_fence: bool => with_want_fence;
            want_shut_down: bool => with_want_shut_down;
            offline_log_dirs: Vec<Uuid>, ignorable 1.., tag 0 => with_offline_log_dirs;
            cordoned_log_dirs: Option<Vec<Uuid>>, ignorable 2.., tag 1 => with_cordoned_log_dirs;
        }
    }
    request!(BROKER_HEARTBEAT, BrokerHeartbeatRequest, BrokerHeartbeatResponse);
}

pub mod broker_heartbeat_response {
    use super::*;

    replacement! {
        pub struct BrokerHeartbeatResponse(0..=2, flexible 0..) {
            throttle_time_ms: i32 => with_throttle_time_ms;
            error_code: i16 => with_error_code;
            is_caught_up: bool => with_is_caught_up;
            is_fenced: bool = true => with_is_fenced;
            should_shut_down: bool => with_should_shut_down;
        }
    }
    response!(BROKER_HEARTBEAT, BrokerHeartbeatResponse);
}

use delete_groups_response::DeleteGroupsResponse;
pub mod delete_groups_request {
    use super::*;

    replacement! {
        pub struct DeleteGroupsRequest(0..=3, flexible 2..) {
            groups_names: Vec<GroupId> => with_groups_names;
        }
    }
    request!(DELETE_GROUPS, DeleteGroupsRequest, DeleteGroupsResponse);
}

pub mod delete_groups_response {
    use super::*;

    replacement! {
        pub struct DeleteGroupsResponse(0..=3, flexible 2..) {
            throttle_time_ms: i32 => with_throttle_time_ms;
            results: Vec<DeletableGroupResult> => with_results;
        }

        pub struct DeletableGroupResult {
            group_id: GroupId => with_group_id;
            error_code: i16 => with_error_code;
            error_message: Option<StrBytes>, ignorable 3.. => with_error_message;
        }
    }
    response!(DELETE_GROUPS, DeleteGroupsResponse);
}

use describe_log_dirs_response::DescribeLogDirsResponse;
pub mod describe_log_dirs_request {
    use super::*;

    replacement! {
        pub struct DescribeLogDirsRequest(1..=5, flexible 2..) {
            topics: Option<Vec<DescribableLogDirTopic>> = Some(Default::default()) => with_topics;
        }

        pub struct DescribableLogDirTopic {
            topic: TopicName => with_topic;
            partitions: Vec<i32> => with_partitions;
        }
    }
    request!(DESCRIBE_LOG_DIRS, DescribeLogDirsRequest, DescribeLogDirsResponse);
}

pub mod describe_log_dirs_response {
    use super::*;

    replacement! {
        pub struct DescribeLogDirsResponse(1..=5, flexible 2..) {
            throttle_time_ms: i32 => with_throttle_time_ms;
            error_code: i16, ignorable 3.. => with_error_code;
            results: Vec<DescribeLogDirsResult> => with_results;
        }

        pub struct DescribeLogDirsResult {
            error_code: i16 => with_error_code;
            log_dir: StrBytes => with_log_dir;
            topics: Vec<DescribeLogDirsTopic> => with_topics;
            total_bytes: i64 = -1, ignorable 4.. => with_total_bytes;
            usable_bytes: i64 = -1, ignorable 4.. => with_usable_bytes;
            is_cordoned: bool, ignorable 5.. => with_is_cordoned;
        }

        pub struct DescribeLogDirsTopic {
            name: TopicName => with_name;
            partitions: Vec<DescribeLogDirsPartition> => with_partitions;
        }

        pub struct DescribeLogDirsPartition {
            partition_index: i32 => with_partition_index;
            partition_size: i64 => with_partition_size;
            offset_lag: i64 => with_offset_lag;
            is_future_key: bool => with_is_future_key;
        }
    }
    response!(DESCRIBE_LOG_DIRS, DescribeLogDirsResponse);
}

use list_offsets_response::ListOffsetsResponse;
pub mod list_offsets_request {
    use super::*;

    replacement! {
        pub struct ListOffsetsRequest(1..=11, flexible 6..) {
            replica_id: BrokerId => with_replica_id;
            isolation_level: i8, in 2.. => with_isolation_level;
            topics: Vec<ListOffsetsTopic> => with_topics;
            timeout_ms: i32, ignorable 10.. => with_timeout_ms;
        }

        pub struct ListOffsetsTopic {
            name: TopicName => with_name;
            partitions: Vec<ListOffsetsPartition> => with_partitions;
        }

        pub struct ListOffsetsPartition {
            partition_index: i32 => with_partition_index;
            current_leader_epoch: i32 = -1, ignorable 4.. => with_current_leader_epoch;
            timestamp: i64 => with_timestamp;
        }
    }
    request!(LIST_OFFSETS, ListOffsetsRequest, ListOffsetsResponse);
}

pub mod list_offsets_response {
    use super::*;

    replacement! {
        pub struct ListOffsetsResponse(1..=11, flexible 6..) {
            throttle_time_ms: i32, ignorable 2.. => with_throttle_time_ms;
            topics: Vec<ListOffsetsTopicResponse> => with_topics;
        }

        pub struct ListOffsetsTopicResponse {
            name: TopicName => with_name;
            partitions: Vec<ListOffsetsPartitionResponse> => with_partitions;
        }

        pub struct ListOffsetsPartitionResponse {
            partition_index: i32 => with_partition_index;
            error_code: i16 => with_error_code;
            timestamp: i64 = -1 => with_timestamp;
            offset: i64 = -1 => with_offset;
            leader_epoch: i32 = -1, in 4.. => with_leader_epoch;
        }
    }
    response!(LIST_OFFSETS, ListOffsetsResponse);
}

use crate::upstream::OffsetCommitResponse;
pub mod offset_commit_request {
    use super::*;

    replacement! {
        pub struct OffsetCommitRequest(2..=10, flexible 8..) {
            group_id: GroupId => with_group_id;
            generation_id_or_member_epoch: i32 = -1 => with_generation_id_or_member_epoch;
            member_id: StrBytes => with_member_id;
            group_instance_id: Option<StrBytes>, in 7.. => with_group_instance_id;
            retention_time_ms: i64 = -1, ignorable 2..=4 => with_retention_time_ms;
            topics: Vec<OffsetCommitRequestTopic> => with_topics;
        }

        pub struct OffsetCommitRequestTopic {
            name: TopicName, ignorable 0..=9 => with_name;
            topic_id: Uuid, ignorable 10.. => with_topic_id;
            partitions: Vec<OffsetCommitRequestPartition> => with_partitions;
        }

        pub struct OffsetCommitRequestPartition {
            partition_index: i32 => with_partition_index;
            committed_offset: i64 => with_committed_offset;
            committed_leader_epoch: i32 = -1, ignorable 6.. => with_committed_leader_epoch;
            committed_metadata: Option<StrBytes> = Some(Default::default()) => with_committed_metadata;
        }
    }
    request!(OFFSET_COMMIT, OffsetCommitRequest, OffsetCommitResponse);
}

use crate::upstream::OffsetFetchResponse;
pub mod offset_fetch_request {
    use super::*;

    replacement! {
        pub struct OffsetFetchRequest(1..=10, flexible 6..) {
            group_id: GroupId, in 0..=7 => with_group_id;
            topics: Option<Vec<OffsetFetchRequestTopic>> = Some(Default::default()), in 0..=7 => with_topics;
            groups: Vec<OffsetFetchRequestGroup>, in 8.. => with_groups;
            require_stable: bool, in 7.. => with_require_stable;
        }

        pub struct OffsetFetchRequestTopic {
            name: TopicName, in 0..=7 => with_name;
            partition_indexes: Vec<i32>, in 0..=7 => with_partition_indexes;
        }

        pub struct OffsetFetchRequestGroup {
            group_id: GroupId, in 8.. => with_group_id;
            member_id: Option<StrBytes>, ignorable 9.. => with_member_id;
            member_epoch: i32 = -1, ignorable 9.. => with_member_epoch;
            topics: Option<Vec<OffsetFetchRequestTopics>> = Some(Default::default()), in 8.. => with_topics;
        }

        pub struct OffsetFetchRequestTopics {
            name: TopicName, ignorable 8..=9 => with_name;
            topic_id: Uuid, ignorable 10.. => with_topic_id;
            partition_indexes: Vec<i32>, in 8.. => with_partition_indexes;
        }
    }
    request!(OFFSET_FETCH, OffsetFetchRequest, OffsetFetchResponse);
}

use txn_offset_commit_response::TxnOffsetCommitResponse;
pub mod txn_offset_commit_request {
    use super::*;

    replacement! {
        pub struct TxnOffsetCommitRequest(0..=6, flexible 3..) {
            transactional_id: TransactionalId => with_transactional_id;
            group_id: GroupId => with_group_id;
            producer_id: ProducerId => with_producer_id;
            producer_epoch: i16 => with_producer_epoch;
            generation_id: i32 = -1, in 3.. => with_generation_id;
            member_id: StrBytes, in 3.. => with_member_id;
            group_instance_id: Option<StrBytes>, in 3.. => with_group_instance_id;
            topics: Vec<TxnOffsetCommitRequestTopic> => with_topics;
        }

        pub struct TxnOffsetCommitRequestTopic {
            name: TopicName, ignorable 0..=5 => with_name;
            topic_id: Uuid, ignorable 6.. => with_topic_id;
            partitions: Vec<TxnOffsetCommitRequestPartition> => with_partitions;
        }

        pub struct TxnOffsetCommitRequestPartition {
            partition_index: i32 => with_partition_index;
            committed_offset: i64 => with_committed_offset;
            committed_leader_epoch: i32 = -1, ignorable 2.. => with_committed_leader_epoch;
            committed_metadata: Option<StrBytes> = Some(Default::default()) => with_committed_metadata;
        }
    }
    request!(TXN_OFFSET_COMMIT, TxnOffsetCommitRequest, TxnOffsetCommitResponse);
}

pub mod txn_offset_commit_response {
    use super::*;

    replacement! {
        pub struct TxnOffsetCommitResponse(0..=6, flexible 3..) {
            throttle_time_ms: i32 => with_throttle_time_ms;
            topics: Vec<TxnOffsetCommitResponseTopic> => with_topics;
        }

        pub struct TxnOffsetCommitResponseTopic {
            name: TopicName, ignorable 0..=5 => with_name;
            topic_id: Uuid, ignorable 6.. => with_topic_id;
            partitions: Vec<TxnOffsetCommitResponsePartition> => with_partitions;
        }

        pub struct TxnOffsetCommitResponsePartition {
            partition_index: i32 => with_partition_index;
            error_code: i16 => with_error_code;
        }
    }
    response!(TXN_OFFSET_COMMIT, TxnOffsetCommitResponse);
}
