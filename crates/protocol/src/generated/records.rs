//! The records of the metadata log and the internal topics, control records and principals.
//!
//! `cargo xtask codegen` writes this file from the schemas of Apache Kafka 4.4.0 and 3.9.2.

use bytes::Bytes;
use uuid::Uuid;

pub(crate) mod metadata {
    use super::*;

    message! {
        /// Drops all records of the current metadata transaction (KIP-868).
        pub struct AbortTransactionRecord(0..=0, flexible 0..) {
            reason: Option<String>, tag 0;
        }

        pub struct AccessControlEntryRecord(0..=0, flexible 0..) {
            id: Uuid;
            /// 2 topic, 3 group, 4 cluster, 5 transactional id, 6 delegation token, 7 user.
            resource_type: i8;
            resource_name: String;
            /// 3 literal, 4 prefixed.
            pattern_type: i8;
            /// The principal that the ACL applies to, as `Type:name`.
            principal: String;
            /// The host that the principal connects from; `*` for any host.
            host: String;
            /// 2 all, 3 read, 4 write, 5 create, 6 delete, 7 alter, 8 describe, and so on.
            operation: i8;
            /// 2 deny, 3 allow.
            permission_type: i8;
        }

        /// Begins a metadata transaction: the records up to its end are applied together, or not at all (KIP-868).
        pub struct BeginTransactionRecord(0..=0, flexible 0..) {
            name: Option<String>, tag 0;
        }

        /// Changes the registration of a broker. Fields with their default value change nothing.
        pub struct BrokerRegistrationChangeRecord(0..=3, flexible 0..) {
            broker_id: i32;
            broker_epoch: i64;
            /// 1: fence the broker. -1: unfence it. 0: no change.
            fenced: i8, tag 0;
            /// 1: the broker begins a controlled shutdown. 0: no change.
            in_controlled_shutdown: i8, in 1.., tag 1;
            /// The online log directories. An empty list is no change.
            log_dirs: Vec<Uuid>, in 2.., tag 2;
            /// The directories that get no new replicas. Null is no change.
            cordoned_log_dirs: Option<Vec<Uuid>>, in 3.., tag 3;
        }

        /// Removes the eligible leader replicas of one topic or of all topics (KIP-966).
        pub struct ClearElrRecord(0..=0, flexible 0..) {
            /// The name of the topic; empty for all topics.
            topic_name: String;
        }

        pub struct ClientQuotaRecord(0..=0, flexible 0..) {
            entity: Vec<QuotaEntity>;
            key: String;
            value: f64;
            remove: bool;
        }

        pub struct QuotaEntity {
            /// `user`, `client-id` or `ip`.
            entity_type: String;
            /// The name; null for the default entity of this type.
            entity_name: Option<String>;
        }

        pub struct ConfigRecord(0..=0, flexible 0..) {
            /// 2 topic, 4 broker, 16 client metrics, 32 group.
            resource_type: i8;
            /// The name of the resource; empty for the default of all brokers.
            resource_name: String;
            name: String;
            /// The value; null deletes it.
            value: Option<String>;
        }

        pub struct DelegationTokenRecord(0..=0, flexible 0..) {
            /// The principal that owns the token, as `Type:name`.
            owner: String;
            requester: String;
            renewers: Vec<String>;
            issue_timestamp: i64;
            max_timestamp: i64;
            expiration_timestamp: i64;
            token_id: String;
        }

        /// Applies all records of the current metadata transaction (KIP-868).
        pub struct EndTransactionRecord(0..=0, flexible 0..) {}

        pub struct FeatureLevelRecord(0..=0, flexible 0..) {
            name: String;
            /// The level; 0 removes the feature.
            feature_level: i16;
        }

        /// Fences a broker. Only written below metadata.version 3.3-IV2.
        pub struct FenceBrokerRecord(0..=0, flexible 0..) {
            id: i32;
            epoch: i64;
        }

        /// Changes nothing. It only moves the end of the log, which shows that the active controller is alive.
        pub struct NoOpRecord(0..=0, flexible 0..) {}

        /// Changes the state of a partition. Fields with their default value change nothing.
        pub struct PartitionChangeRecord(0..=2, flexible 0..) {
            partition_id: i32 = -1;
            topic_id: Uuid;
            isr: Option<Vec<i32>>, tag 0;
            /// -1 for none, -2 for no change. If it is the current leader, the leader epoch still rises.
            leader: i32 = -2, tag 1;
            replicas: Option<Vec<i32>>, tag 2;
            removing_replicas: Option<Vec<i32>>, tag 3;
            adding_replicas: Option<Vec<i32>>, tag 4;
            /// 0 recovered, 1 recovering, -1 unchanged.
            leader_recovery_state: i8 = -1, tag 5;
            /// The new log directories, in the order of the replicas (KIP-858).
            directories: Option<Vec<Uuid>>, in 1.., tag 8;
            /// The new eligible leader replicas (KIP-966).
            eligible_leader_replicas: Option<Vec<i32>>, in 2.., tag 6;
            last_known_elr: Option<Vec<i32>>, in 2.., tag 7;
        }

        /// The whole state of a partition. Written when the partition is created, and in snapshots.
        pub struct PartitionRecord(0..=2, flexible 0..) {
            partition_id: i32 = -1;
            topic_id: Uuid;
            /// The brokers that have a replica. The preferred leader comes first.
            replicas: Vec<i32>;
            isr: Vec<i32>;
            removing_replicas: Vec<i32>;
            adding_replicas: Vec<i32>;
            /// The broker that leads the partition, -1 for none.
            leader: i32 = -1;
            /// 0 recovered, 1 recovering after an unclean election (KIP-704).
            leader_recovery_state: i8, tag 0;
            leader_epoch: i32 = -1;
            partition_epoch: i32 = -1;
            /// The log directory of each replica, in the order of `replicas` (KIP-858).
            directories: Vec<Uuid>, in 1..;
            /// Replicas outside of the ISR that still have all committed records (KIP-966).
            eligible_leader_replicas: Option<Vec<i32>>, in 2.., tag 1;
            /// The last known leader. Set if no replica is eligible any more.
            last_known_elr: Option<Vec<i32>>, in 2.., tag 2;
        }

        pub struct ProducerIdsRecord(0..=0, flexible 0..) {
            broker_id: i32;
            broker_epoch: i64 = -1;
            next_producer_id: i64;
        }

        /// Registers a new incarnation of a broker. It is fenced until it has caught up.
        pub struct RegisterBrokerRecord(0..=4, flexible 0..) {
            broker_id: i32;
            /// Whether the broker still runs on ZooKeeper and will migrate (KIP-866).
            is_migrating_zk_broker: bool, in 2..;
            incarnation_id: Uuid;
            /// The broker's epoch: the offset of this record in the metadata log.
            broker_epoch: i64;
            end_points: Vec<BrokerEndpoint>;
            features: Vec<BrokerFeature>;
            rack: Option<String>;
            fenced: bool = true;
            in_controlled_shutdown: bool, in 1..;
            /// The ids of its online log directories, in ascending order (KIP-858).
            log_dirs: Vec<Uuid>, in 3.., tag 0;
            /// The directories that get no new replicas (KIP-1066). Null until the broker has reported them.
            cordoned_log_dirs: Option<Vec<Uuid>>, in 4.., tag 1;
        }

        pub struct BrokerEndpoint {
            name: String;
            host: String;
            port: u16;
            /// 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
            security_protocol: i16;
        }

        pub struct BrokerFeature {
            name: String;
            min_supported_version: i16;
            max_supported_version: i16;
        }

        /// Registers a controller with the active controller (KIP-919).
        pub struct RegisterControllerRecord(0..=0, flexible 0..) {
            controller_id: i32;
            incarnation_id: Uuid;
            zk_migration_ready: bool;
            end_points: Vec<ControllerEndpoint>;
            features: Vec<ControllerFeature>;
        }

        pub struct ControllerEndpoint {
            name: String;
            host: String;
            port: u16;
            /// 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
            security_protocol: i16;
        }

        pub struct ControllerFeature {
            name: String;
            min_supported_version: i16;
            max_supported_version: i16;
        }

        pub struct RemoveAccessControlEntryRecord(0..=0, flexible 0..) {
            id: Uuid;
        }

        pub struct RemoveDelegationTokenRecord(0..=0, flexible 0..) {
            token_id: String;
        }

        pub struct RemoveTopicRecord(0..=0, flexible 0..) {
            topic_id: Uuid;
        }

        pub struct RemoveUserScramCredentialRecord(0..=0, flexible 0..) {
            name: String;
            /// 1 SCRAM-SHA-256, 2 SCRAM-SHA-512.
            mechanism: i8;
        }

        /// Creates a topic. The records of its partitions follow.
        pub struct TopicRecord(0..=0, flexible 0..) {
            name: String;
            /// The topic's id. An id is never used twice.
            topic_id: Uuid;
        }

        /// Unfences a broker. Only written below metadata.version 3.3-IV2.
        pub struct UnfenceBrokerRecord(0..=0, flexible 0..) {
            id: i32;
            epoch: i64;
        }

        pub struct UnregisterBrokerRecord(0..=0, flexible 0..) {
            broker_id: i32;
            broker_epoch: i64;
        }

        pub struct UnregisterControllerRecord(0..=0, flexible 0..) {
            controller_id: i32;
        }

        pub struct UserScramCredentialRecord(0..=0, flexible 0..) {
            name: String;
            /// 1 SCRAM-SHA-256, 2 SCRAM-SHA-512.
            mechanism: i8;
            salt: Bytes;
            stored_key: Bytes;
            server_key: Bytes;
            iterations: i32;
        }

        /// The state of the migration from ZooKeeper (KIP-866).
        pub struct ZkMigrationStateRecord(0..=0, flexible 0..) {
            /// 0 none, 2 pre-migration, 1 migration, 3 post-migration.
            zk_migration_state: i8;
        }
    }
}

pub(crate) mod control {
    use super::*;

    message! {
        /// The end of a transaction. Every partition of the transaction gets one.
        pub struct EndTxnMarker(0..=0) {
            coordinator_epoch: i32;
        }

        /// The first record that a new leader writes into the metadata log.
        pub struct LeaderChange(0..=1, flexible 0..) {
            leader_id: i32;
            voters: Vec<LeaderChangeVoter>;
            granting_voters: Vec<LeaderChangeVoter>;
        }

        pub struct LeaderChangeVoter {
            voter_id: i32;
            /// The id of its metadata directory. Apache Kafka 4.1 writes version 0, which does not have this field.
            voter_directory_id: Uuid, ignorable 1..;
        }

        /// The first record of a snapshot.
        pub struct SnapshotHeader(0..=0, flexible 0..) {
            last_contained_log_timestamp: i64;
        }

        /// The last record of a snapshot. A snapshot without it is incomplete.
        pub struct SnapshotFooter(0..=0, flexible 0..) {}

        /// The level of kraft.version: 1 allows voters to change (KIP-853).
        pub struct KRaftVersion(0..=0, flexible 0..) {
            kraft_version: i16;
        }

        /// The set of voters from this record on (KIP-853).
        pub struct KRaftVoters(0..=0, flexible 0..) {
            voters: Vec<KRaftVoter>;
        }

        pub struct KRaftVoter {
            voter_id: i32;
            voter_directory_id: Uuid;
            endpoints: Vec<KRaftVoterEndpoint>;
            kraft_version_feature: KRaftVersionFeature;
        }

        pub struct KRaftVoterEndpoint {
            name: String;
            host: String;
            port: u16;
        }

        pub struct KRaftVersionFeature {
            min_supported_version: i16;
            max_supported_version: i16;
        }
    }
}

pub(crate) mod principal {
    use super::*;

    message! {
        /// An authenticated identity, such as `User:alice`.
        pub struct Principal(0..=0, flexible 0..) {
            kind: String = "User".to_owned();
            name: String = "ANONYMOUS".to_owned();
            token_authenticated: bool;
        }
    }
}

pub(crate) mod offsets {
    use super::*;

    message! {
        pub struct ConsumerGroupCurrentMemberAssignmentKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct ConsumerGroupCurrentMemberAssignmentValue(0..=0, flexible 0..) {
            member_epoch: i32;
            previous_member_epoch: i32;
            /// 0: stable. 1: the member must give up partitions. 2: it waits for partitions that other members still have.
            state: i8;
            assigned_partitions: Vec<TopicPartitions>;
            partitions_pending_revocation: Vec<TopicPartitions>;
        }

        pub struct TopicPartitions {
            topic_id: Uuid;
            partitions: Vec<i32>;
            /// Only in a current assignment: the epoch of the member when it got each partition (KIP-1251).
            assignment_epochs: Option<Vec<i32>>, tag 0;
        }

        pub struct ConsumerGroupMemberMetadataKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct ConsumerGroupMemberMetadataValue(0..=0, flexible 0..) {
            instance_id: Option<String>;
            rack_id: Option<String>;
            client_id: String;
            /// The address of the client, such as `/10.0.0.1`.
            client_host: String;
            subscribed_topic_names: Vec<String>;
            subscribed_topic_regex: Option<String>;
            rebalance_timeout_ms: i32 = -1;
            server_assignor: Option<String>;
            classic_member_metadata: Option<ClassicMemberMetadata>, tag 0;
        }

        pub struct ClassicMemberMetadata {
            session_timeout_ms: i32;
            supported_protocols: Vec<ClassicProtocol>;
        }

        pub struct ClassicProtocol {
            name: String;
            metadata: Bytes;
        }

        pub struct ConsumerGroupMetadataKey(0..=0) {
            group_id: String;
        }

        pub struct ConsumerGroupMetadataValue(0..=0, flexible 0..) {
            epoch: i32;
            /// A hash of the metadata of all subscribed topics; 0 if it was not computed.
            metadata_hash: i64, tag 0;
        }

        pub struct ConsumerGroupPartitionMetadataKey(0..=0) {
            group_id: String;
        }

        /// The metadata of the subscribed topics, as the group last saw it. Apache Kafka 4.1 does not write this record.
        pub struct ConsumerGroupPartitionMetadataValue(0..=0, flexible 0..) {
            topics: Vec<TopicMetadata>;
        }

        pub struct TopicMetadata {
            topic_id: Uuid;
            topic_name: String;
            num_partitions: i32;
            partition_metadata: Vec<PartitionRacks>;
        }

        pub struct PartitionRacks {
            partition: i32;
            racks: Vec<String>;
        }

        pub struct ConsumerGroupRegularExpressionKey(0..=0) {
            group_id: String;
            /// The expression, in RE2 syntax.
            regular_expression: String;
        }

        pub struct ConsumerGroupRegularExpressionValue(0..=0, flexible 0..) {
            topics: Vec<String>;
            version: i64;
            timestamp: i64;
        }

        pub struct ConsumerGroupTargetAssignmentMemberKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct ConsumerGroupTargetAssignmentMemberValue(0..=0, flexible 0..) {
            topic_partitions: Vec<TopicPartitions>;
        }

        pub struct ConsumerGroupTargetAssignmentMetadataKey(0..=0) {
            group_id: String;
        }

        pub struct ConsumerGroupTargetAssignmentMetadataValue(0..=0, flexible 0..) {
            assignment_epoch: i32;
        }

        pub struct GroupMetadataKey(0..=0) {
            group: String;
        }

        pub struct GroupMetadataValue(0..=4, flexible 4..) {
            /// `consumer` for consumers, `connect` for Connect workers, empty if there is none.
            protocol_type: String;
            generation: i32;
            /// The protocol that the group has chosen. For consumers this is the assignor.
            protocol: Option<String>;
            leader: Option<String>;
            current_state_timestamp: i64 = -1, ignorable 2..;
            members: Vec<GroupMember>;
        }

        pub struct GroupMember {
            member_id: String;
            /// The id of a static member (KIP-345).
            group_instance_id: Option<String>, ignorable 3..;
            client_id: String;
            /// The address of the client, such as `/10.0.0.1`.
            client_host: String;
            rebalance_timeout: i32 = -1, ignorable 1..;
            session_timeout: i32;
            subscription: Bytes;
            assignment: Bytes;
        }

        pub struct OffsetCommitKey(0..=0) {
            group: String;
            topic: String;
            partition: i32;
        }

        pub struct OffsetCommitValue(0..=4, flexible 4..) {
            offset: i64;
            /// The leader epoch in which the last consumed record was written, or -1 if unknown.
            leader_epoch: i32 = -1, ignorable 3..;
            metadata: String;
            commit_timestamp: i64;
            /// Time when the offset expires, in ms; -1 if the broker's settings decide.
            expire_timestamp: i64 = -1, ignorable 1..=1;
            /// The id of the topic, if the client sent it (KIP-848).
            topic_id: Uuid, ignorable 4.., tag 0;
        }

        pub struct ShareGroupCurrentMemberAssignmentKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct ShareGroupCurrentMemberAssignmentValue(0..=0, flexible 0..) {
            member_epoch: i32;
            /// The epoch before the current one. Needed if the response with the new epoch was lost.
            previous_member_epoch: i32;
            state: i8;
            assigned_partitions: Vec<TopicPartitions>;
        }

        pub struct ShareGroupMemberMetadataKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct ShareGroupMemberMetadataValue(0..=0, flexible 0..) {
            rack_id: Option<String>;
            client_id: String;
            client_host: String;
            subscribed_topic_names: Vec<String>;
        }

        pub struct ShareGroupMetadataKey(0..=0) {
            group_id: String;
        }

        pub struct ShareGroupMetadataValue(0..=0, flexible 0..) {
            epoch: i32;
            /// A hash of the metadata of all subscribed topics; 0 if it was not computed.
            metadata_hash: i64;
        }

        pub struct ShareGroupStatePartitionMetadataKey(0..=0) {
            group_id: String;
        }

        /// The partitions for which the share coordinator keeps state.
        pub struct ShareGroupStatePartitionMetadataValue(0..=0, flexible 0..) {
            initializing_topics: Vec<TopicPartitionsInfo>;
            initialized_topics: Vec<TopicPartitionsInfo>;
            deleting_topics: Vec<TopicInfo>;
        }

        pub struct TopicPartitionsInfo {
            topic_id: Uuid;
            topic_name: String;
            partitions: Vec<i32>;
        }

        pub struct TopicInfo {
            topic_id: Uuid;
            topic_name: String;
        }

        pub struct ShareGroupTargetAssignmentMemberKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct ShareGroupTargetAssignmentMemberValue(0..=0, flexible 0..) {
            topic_partitions: Vec<TopicPartitions>;
        }

        pub struct ShareGroupTargetAssignmentMetadataKey(0..=0) {
            group_id: String;
        }

        pub struct ShareGroupTargetAssignmentMetadataValue(0..=0, flexible 0..) {
            assignment_epoch: i32;
        }

        pub struct StreamsGroupCurrentMemberAssignmentKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct StreamsGroupCurrentMemberAssignmentValue(0..=0, flexible 0..) {
            member_epoch: i32;
            /// The epoch before the current one. Needed if the response with the new epoch was lost.
            previous_member_epoch: i32;
            state: i8;
            active_tasks: Vec<AssignedTaskIds>;
            standby_tasks: Vec<AssignedTaskIds>;
            warmup_tasks: Vec<AssignedTaskIds>;
            active_tasks_pending_revocation: Vec<AssignedTaskIds>;
            standby_tasks_pending_revocation: Vec<AssignedTaskIds>;
            warmup_tasks_pending_revocation: Vec<AssignedTaskIds>;
        }

        pub struct AssignedTaskIds {
            subtopology_id: String;
            partitions: Vec<i32>;
            assignment_epochs: Option<Vec<i32>>, tag 0;
        }

        pub struct StreamsGroupMemberMetadataKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct StreamsGroupMemberMetadataValue(0..=0, flexible 0..) {
            instance_id: Option<String>;
            rack_id: Option<String>;
            client_id: String;
            client_host: String;
            rebalance_timeout_ms: i32 = -1;
            topology_epoch: i32;
            process_id: String;
            user_endpoint: Option<UserEndpoint>;
            client_tags: Vec<KeyValue>;
        }

        pub struct UserEndpoint {
            host: String;
            port: u16;
        }

        pub struct KeyValue {
            key: String;
            value: String;
        }

        pub struct StreamsGroupMetadataKey(0..=0) {
            group_id: String;
        }

        pub struct StreamsGroupMetadataValue(0..=0, flexible 0..) {
            epoch: i32;
            metadata_hash: i64;
            /// The epoch of the topology whose topics exist and have the right number of partitions; -1 if they do not.
            validated_topology_epoch: i32 = -1, tag 0;
            last_assignment_configs: Option<Vec<KeyValue>>, tag 1;
        }

        pub struct StreamsGroupTargetAssignmentMemberKey(0..=0) {
            group_id: String;
            member_id: String;
        }

        pub struct StreamsGroupTargetAssignmentMemberValue(0..=0, flexible 0..) {
            active_tasks: Vec<TaskIds>;
            standby_tasks: Vec<TaskIds>;
            warmup_tasks: Vec<TaskIds>;
        }

        pub struct TaskIds {
            subtopology_id: String;
            partitions: Vec<i32>;
        }

        pub struct StreamsGroupTargetAssignmentMetadataKey(0..=0) {
            group_id: String;
        }

        pub struct StreamsGroupTargetAssignmentMetadataValue(0..=0, flexible 0..) {
            assignment_epoch: i32;
        }

        pub struct StreamsGroupTopologyKey(0..=0) {
            group_id: String;
        }

        pub struct StreamsGroupTopologyValue(0..=0, flexible 0..) {
            epoch: i32;
            subtopologies: Vec<Subtopology>;
        }

        pub struct Subtopology {
            subtopology_id: String;
            source_topics: Vec<String>;
            source_topic_regex: Vec<String>;
            state_changelog_topics: Vec<StreamsTopicInfo>;
            repartition_sink_topics: Vec<String>;
            repartition_source_topics: Vec<StreamsTopicInfo>;
            copartition_groups: Vec<CopartitionGroup>;
        }

        pub struct StreamsTopicInfo {
            name: String;
            /// Its number of partitions; 0 if other topics decide it.
            partitions: i32;
            /// Its replication factor; 0 for the broker's default.
            replication_factor: i16;
            topic_configs: Vec<KeyValue>;
        }

        /// Topics with the same number of partitions, given by their indexes in the lists of the subtopology.
        pub struct CopartitionGroup {
            source_topics: Vec<i16>;
            source_topic_regex: Vec<i16>;
            repartition_source_topics: Vec<i16>;
        }
    }
    nullable_struct!(UserEndpoint);
}

pub(crate) mod transactions {
    use super::*;

    message! {
        pub struct TransactionLogKey(0..=0) {
            transactional_id: String;
        }

        pub struct TransactionLogValue(0..=1, flexible 1..) {
            producer_id: i64;
            previous_producer_id: i64 = -1, ignorable 1.., tag 0;
            next_producer_id: i64 = -1, ignorable 1.., tag 1;
            producer_epoch: i16;
            /// Only for two-phase commits.
            next_producer_epoch: i16 = -1, ignorable 1.., tag 3;
            transaction_timeout_ms: i32;
            transaction_status: i8;
            /// The partitions of the transaction. Null if there was none since the producer began.
            transaction_partitions: Option<Vec<TransactionPartitions>>;
            last_update_timestamp: i64;
            /// Time when the transaction began, in ms, or -1.
            start_timestamp: i64;
            /// 2 if the client's epoch increases with every transaction.
            client_transaction_version: i16, ignorable 1.., tag 2;
        }

        pub struct TransactionPartitions {
            topic: String;
            partition_ids: Vec<i32>;
        }
    }
}

pub(crate) mod share_state {
    use super::*;

    message! {
        /// The key of both kinds of records: a share group and a partition.
        pub struct SharePartitionKey(0..=0) {
            group_id: String;
            topic_id: Uuid;
            partition: i32;
        }

        pub struct ShareSnapshotValue(0..=0, flexible 0..) {
            snapshot_epoch: i32;
            state_epoch: i32;
            leader_epoch: i32;
            start_offset: i64;
            /// How many records from the start offset on are finished. -1 if a broker before Kafka 4.2 has written the state.
            delivery_complete_count: i32 = -1, tag 0;
            create_timestamp: i64;
            write_timestamp: i64;
            state_batches: Vec<StateBatch>;
        }

        pub struct StateBatch {
            first_offset: i64;
            last_offset: i64;
            /// 0 available, 2 acknowledged, 4 archived.
            delivery_state: i8;
            delivery_count: i16;
        }

        pub struct ShareUpdateValue(0..=0, flexible 0..) {
            snapshot_epoch: i32;
            leader_epoch: i32;
            /// The new start offset, or -1.
            start_offset: i64;
            /// How many records from the start offset on are finished. -1 if the writer does not know.
            delivery_complete_count: i32 = -1, tag 0;
            state_batches: Vec<StateBatch>;
        }
    }
}
