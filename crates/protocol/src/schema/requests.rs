//! The fields of every request, and of the messages that are embedded in requests.
//!
//! `cargo xtask codegen` writes this file from the schemas of Apache Kafka 4.4.0 and 3.9.2.

use super::field::*;

pub(crate) const PRODUCE: &[Field] = &[
    string("TransactionalId").since(3).or(NULL), int16("Acks"), int32("TimeoutMs"),
    structs("TopicData", &[
        string("Name").only(0, 12), uuid("TopicId").since(13),
        structs("PartitionData", &[int32("Index"), bytes("Records")]),
    ]),
];
pub(crate) const FETCH: &[Field] = &[
    string("ClusterId").since(12).tag(0), int32("ReplicaId").only(0, 14).or(-1),
    object("ReplicaState", &[
        int32("ReplicaId").since(15).or(-1), int64("ReplicaEpoch").since(15).or(-1),
    ]).since(15).tag(1),
    int32("MaxWaitMs"), int32("MinBytes"), int32("MaxBytes").since(3).or(0x7fffffff), int8("IsolationLevel").since(4),
    int32("SessionId").since(7), int32("SessionEpoch").since(7).or(-1),
    structs("Topics", &[
        string("Topic").only(0, 12), uuid("TopicId").since(13),
        structs("Partitions", &[
            int32("Partition"), int32("CurrentLeaderEpoch").since(9).or(-1), int64("FetchOffset"),
            int32("LastFetchedEpoch").since(12).or(-1), int64("LogStartOffset").since(5).or(-1),
            int32("PartitionMaxBytes"), uuid("ReplicaDirectoryId").since(17).tag(0),
            int64("HighWatermark").since(18).tag(1),
        ]),
    ]),
    structs("ForgottenTopicsData", &[
        string("Topic").only(7, 12), uuid("TopicId").since(13), list("Partitions", &INT32).since(7),
    ]).since(7),
    string("RackId").since(11),
];
pub(crate) const LIST_OFFSETS: &[Field] = &[
    int32("ReplicaId"), int8("IsolationLevel").since(2),
    structs("Topics", &[
        string("Name"),
        structs("Partitions", &[
            int32("PartitionIndex"), int32("CurrentLeaderEpoch").since(4).or(-1), int64("Timestamp"),
            int32("MaxNumOffsets").only(0, 0).removed().or(1),
        ]),
    ]),
    int32("TimeoutMs").since(10),
];
pub(crate) const METADATA: &[Field] = &[
    structs("Topics", &[uuid("TopicId").since(10), string("Name")]), bool("AllowAutoTopicCreation").since(4).or(1),
    bool("IncludeClusterAuthorizedOperations").only(8, 10), bool("IncludeTopicAuthorizedOperations").since(8),
];
pub(crate) const LEADER_AND_ISR: &[Field] = &[
    int32("ControllerId"), bool("isKRaftController").since(7), int32("ControllerEpoch"),
    int64("BrokerEpoch").since(2).or(-1), int8("Type").since(5),
    structs("UngroupedPartitionStates", &[
        string("TopicName").only(0, 1), int32("PartitionIndex"), int32("ControllerEpoch"), int32("Leader"),
        int32("LeaderEpoch"), list("Isr", &INT32), int32("PartitionEpoch"), list("Replicas", &INT32),
        list("AddingReplicas", &INT32).since(3), list("RemovingReplicas", &INT32).since(3), bool("IsNew").since(1),
        int8("LeaderRecoveryState").since(6),
    ]).only(0, 1),
    structs("TopicStates", &[
        string("TopicName").since(2), uuid("TopicId").since(5),
        structs("PartitionStates", &[
            string("TopicName").only(0, 1), int32("PartitionIndex"), int32("ControllerEpoch"), int32("Leader"),
            int32("LeaderEpoch"), list("Isr", &INT32), int32("PartitionEpoch"), list("Replicas", &INT32),
            list("AddingReplicas", &INT32).since(3), list("RemovingReplicas", &INT32).since(3), bool("IsNew").since(1),
            int8("LeaderRecoveryState").since(6),
        ]).since(2),
    ]).since(2),
    structs("LiveLeaders", &[int32("BrokerId"), string("HostName"), int32("Port")]),
];
pub(crate) const STOP_REPLICA: &[Field] = &[
    int32("ControllerId"), bool("isKRaftController").since(4), int32("ControllerEpoch"),
    int64("BrokerEpoch").since(1).or(-1), bool("DeletePartitions").only(0, 2),
    structs("UngroupedPartitions", &[
        string("TopicName").only(0, 0), int32("PartitionIndex").only(0, 0),
    ]).only(0, 0),
    structs("Topics", &[
        string("Name").only(1, 2), list("PartitionIndexes", &INT32).only(1, 2),
    ]).only(1, 2),
    structs("TopicStates", &[
        string("TopicName").since(3),
        structs("PartitionStates", &[
            int32("PartitionIndex").since(3), int32("LeaderEpoch").since(3).or(-1), bool("DeletePartition").since(3),
        ]).since(3),
    ]).since(3),
];
pub(crate) const UPDATE_METADATA: &[Field] = &[
    int32("ControllerId"), bool("isKRaftController").since(8), int8("Type").since(8).tag(0), int32("ControllerEpoch"),
    int64("BrokerEpoch").since(5).or(-1),
    structs("UngroupedPartitionStates", &[
        string("TopicName").only(0, 4), int32("PartitionIndex"), int32("ControllerEpoch"), int32("Leader"),
        int32("LeaderEpoch"), list("Isr", &INT32), int32("ZkVersion"), list("Replicas", &INT32),
        list("OfflineReplicas", &INT32).since(4),
    ]).only(0, 4),
    structs("TopicStates", &[
        string("TopicName").since(5), uuid("TopicId").since(7),
        structs("PartitionStates", &[
            string("TopicName").only(0, 4), int32("PartitionIndex"), int32("ControllerEpoch"), int32("Leader"),
            int32("LeaderEpoch"), list("Isr", &INT32), int32("ZkVersion"), list("Replicas", &INT32),
            list("OfflineReplicas", &INT32).since(4),
        ]).since(5),
    ]).since(5),
    structs("LiveBrokers", &[
        int32("Id"), string("V0Host").only(0, 0), int32("V0Port").only(0, 0),
        structs("Endpoints", &[
            int32("Port").since(1), string("Host").since(1), string("Listener").since(3),
            int16("SecurityProtocol").since(1),
        ]).since(1),
        string("Rack").since(2),
    ]),
];
pub(crate) const CONTROLLED_SHUTDOWN: &[Field] = &[int32("BrokerId"), int64("BrokerEpoch").since(2).or(-1)];
pub(crate) const OFFSET_COMMIT: &[Field] = &[
    string("GroupId"), int32("GenerationIdOrMemberEpoch").since(1).or(-1), string("MemberId").since(1),
    string("GroupInstanceId").since(7).or(NULL), int64("RetentionTimeMs").only(2, 4).or(-1),
    structs("Topics", &[
        string("Name").only(0, 9), uuid("TopicId").since(10),
        structs("Partitions", &[
            int32("PartitionIndex"), int64("CommittedOffset"), int32("CommittedLeaderEpoch").since(6).or(-1),
            int64("CommitTimestamp").only(1, 1).removed().or(-1), string("CommittedMetadata"),
        ]),
    ]),
];
pub(crate) const OFFSET_FETCH: &[Field] = &[
    string("GroupId").only(0, 7),
    structs("Topics", &[
        string("Name").only(0, 7), list("PartitionIndexes", &INT32).only(0, 7),
    ]).only(0, 7),
    structs("Groups", &[
        string("GroupId").since(8), string("MemberId").since(9).or(NULL), int32("MemberEpoch").since(9).or(-1),
        structs("Topics", &[
            string("Name").only(8, 9), uuid("TopicId").since(10), list("PartitionIndexes", &INT32).since(8),
        ]).since(8),
    ]).since(8),
    bool("RequireStable").since(7),
];
pub(crate) const FIND_COORDINATOR: &[Field] = &[
    string("Key").only(0, 3), int8("KeyType").since(1), list("CoordinatorKeys", &STRING).since(4),
];
pub(crate) const JOIN_GROUP: &[Field] = &[
    string("GroupId"), int32("SessionTimeoutMs"), int32("RebalanceTimeoutMs").since(1).or(-1), string("MemberId"),
    string("GroupInstanceId").since(5).or(NULL), string("ProtocolType"),
    structs("Protocols", &[string("Name"), bytes("Metadata")]), string("Reason").since(8).or(NULL),
];
pub(crate) const HEARTBEAT: &[Field] = &[
    string("GroupId"), int32("GenerationId"), string("MemberId"), string("GroupInstanceId").since(3).or(NULL),
];
pub(crate) const LEAVE_GROUP: &[Field] = &[
    string("GroupId"), string("MemberId").only(0, 2),
    structs("Members", &[
        string("MemberId").since(3), string("GroupInstanceId").since(3).or(NULL), string("Reason").since(5).or(NULL),
    ]).since(3),
];
pub(crate) const SYNC_GROUP: &[Field] = &[
    string("GroupId"), int32("GenerationId"), string("MemberId"), string("GroupInstanceId").since(3).or(NULL),
    string("ProtocolType").since(5).or(NULL), string("ProtocolName").since(5).or(NULL),
    structs("Assignments", &[string("MemberId"), bytes("Assignment")]),
];
pub(crate) const DESCRIBE_GROUPS: &[Field] = &[
    list("Groups", &STRING), bool("IncludeAuthorizedOperations").since(3),
];
pub(crate) const LIST_GROUPS: &[Field] = &[
    list("StatesFilter", &STRING).since(4), list("TypesFilter", &STRING).since(5),
];
pub(crate) const SASL_HANDSHAKE: &[Field] = &[string("Mechanism")];
pub(crate) const API_VERSIONS: &[Field] = &[
    string("ClientSoftwareName").since(3), string("ClientSoftwareVersion").since(3),
    string("ClusterId").since(5).or(NULL), int32("NodeId").since(5).or(-1),
];
pub(crate) const CREATE_TOPICS: &[Field] = &[
    structs("Topics", &[
        string("Name"), int32("NumPartitions"), int16("ReplicationFactor"),
        structs("Assignments", &[int32("PartitionIndex"), list("BrokerIds", &INT32)]),
        structs("Configs", &[string("Name"), string("Value")]),
    ]),
    int32("timeoutMs").or(60000), bool("validateOnly").since(1),
];
pub(crate) const DELETE_TOPICS: &[Field] = &[
    structs("Topics", &[string("Name").since(6).or(NULL), uuid("TopicId").since(6)]).since(6),
    list("TopicNames", &STRING).only(0, 5), int32("TimeoutMs"),
];
pub(crate) const DELETE_RECORDS: &[Field] = &[
    structs("Topics", &[
        string("Name"), structs("Partitions", &[int32("PartitionIndex"), int64("Offset")]),
    ]),
    int32("TimeoutMs"),
];
pub(crate) const INIT_PRODUCER_ID: &[Field] = &[
    string("TransactionalId"), int32("TransactionTimeoutMs"), int64("ProducerId").since(3).or(-1),
    int16("ProducerEpoch").since(3).or(-1), bool("Enable2Pc").since(6), bool("KeepPreparedTxn").since(6),
];
pub(crate) const OFFSET_FOR_LEADER_EPOCH: &[Field] = &[
    int32("ReplicaId").since(3).or(-2),
    structs("Topics", &[
        string("Topic"),
        structs("Partitions", &[
            int32("Partition"), int32("CurrentLeaderEpoch").since(2).or(-1), int32("LeaderEpoch"),
        ]),
    ]),
];
pub(crate) const ADD_PARTITIONS_TO_TXN: &[Field] = &[
    structs("Transactions", &[
        string("TransactionalId").since(4), int64("ProducerId").since(4), int16("ProducerEpoch").since(4),
        bool("VerifyOnly").since(4), structs("Topics", &[string("Name"), list("Partitions", &INT32)]).since(4),
    ]).since(4),
    string("V3AndBelowTransactionalId").only(0, 3), int64("V3AndBelowProducerId").only(0, 3),
    int16("V3AndBelowProducerEpoch").only(0, 3),
    structs("V3AndBelowTopics", &[string("Name"), list("Partitions", &INT32)]).only(0, 3),
];
pub(crate) const ADD_OFFSETS_TO_TXN: &[Field] = &[
    string("TransactionalId"), int64("ProducerId"), int16("ProducerEpoch"), string("GroupId"),
];
pub(crate) const END_TXN: &[Field] = &[
    string("TransactionalId"), int64("ProducerId"), int16("ProducerEpoch"), bool("Committed"),
];
pub(crate) const WRITE_TXN_MARKERS: &[Field] = &[
    structs("Markers", &[
        int64("ProducerId"), int16("ProducerEpoch"), bool("TransactionResult"),
        structs("Topics", &[string("Name"), list("PartitionIndexes", &INT32)]), int32("CoordinatorEpoch"),
        int8("TransactionVersion").since(2),
    ]),
];
pub(crate) const TXN_OFFSET_COMMIT: &[Field] = &[
    string("TransactionalId"), string("GroupId"), int64("ProducerId"), int16("ProducerEpoch"),
    int32("GenerationIdOrMemberEpoch").since(3).or(-1), string("MemberId").since(3),
    string("GroupInstanceId").since(3).or(NULL),
    structs("Topics", &[
        string("Name").only(0, 5), uuid("TopicId").since(6),
        structs("Partitions", &[
            int32("PartitionIndex"), int64("CommittedOffset"), int32("CommittedLeaderEpoch").since(2).or(-1),
            string("CommittedMetadata"),
        ]),
    ]),
];
pub(crate) const DESCRIBE_ACLS: &[Field] = &[
    int8("ResourceTypeFilter"), string("ResourceNameFilter"), int8("PatternTypeFilter").since(1).or(3),
    string("PrincipalFilter"), string("HostFilter"), int8("Operation"), int8("PermissionType"),
];
pub(crate) const CREATE_ACLS: &[Field] = &[
    structs("Creations", &[
        int8("ResourceType"), string("ResourceName"), int8("ResourcePatternType").since(1).or(3), string("Principal"),
        string("Host"), int8("Operation"), int8("PermissionType"),
    ]),
];
pub(crate) const DELETE_ACLS: &[Field] = &[
    structs("Filters", &[
        int8("ResourceTypeFilter"), string("ResourceNameFilter"), int8("PatternTypeFilter").since(1).or(3),
        string("PrincipalFilter"), string("HostFilter"), int8("Operation"), int8("PermissionType"),
    ]),
];
pub(crate) const DESCRIBE_CONFIGS: &[Field] = &[
    structs("Resources", &[
        int8("ResourceType"), string("ResourceName"), list("ConfigurationKeys", &STRING),
    ]),
    bool("IncludeSynonyms").since(1), bool("IncludeDocumentation").since(3),
];
pub(crate) const ALTER_CONFIGS: &[Field] = &[
    structs("Resources", &[
        int8("ResourceType"), string("ResourceName"), structs("Configs", &[string("Name"), string("Value")]),
    ]),
    bool("ValidateOnly"),
];
pub(crate) const ALTER_REPLICA_LOG_DIRS: &[Field] = &[
    structs("Dirs", &[
        string("Path"), structs("Topics", &[string("Name"), list("Partitions", &INT32)]),
    ]),
];
pub(crate) const DESCRIBE_LOG_DIRS: &[Field] = &[
    structs("Topics", &[string("Topic"), list("Partitions", &INT32)]),
];
pub(crate) const SASL_AUTHENTICATE: &[Field] = &[bytes("AuthBytes")];
pub(crate) const CREATE_PARTITIONS: &[Field] = &[
    structs("Topics", &[
        string("Name"), int32("Count"), structs("Assignments", &[list("BrokerIds", &INT32)]),
    ]),
    int32("TimeoutMs"), bool("ValidateOnly"),
];
pub(crate) const CREATE_DELEGATION_TOKEN: &[Field] = &[
    string("OwnerPrincipalType").since(3), string("OwnerPrincipalName").since(3),
    structs("Renewers", &[string("PrincipalType"), string("PrincipalName")]), int64("MaxLifetimeMs"),
];
pub(crate) const RENEW_DELEGATION_TOKEN: &[Field] = &[bytes("Hmac"), int64("RenewPeriodMs")];
pub(crate) const EXPIRE_DELEGATION_TOKEN: &[Field] = &[bytes("Hmac"), int64("ExpiryTimePeriodMs")];
pub(crate) const DESCRIBE_DELEGATION_TOKEN: &[Field] = &[
    structs("Owners", &[string("PrincipalType"), string("PrincipalName")]),
];
pub(crate) const DELETE_GROUPS: &[Field] = &[list("GroupsNames", &STRING)];
pub(crate) const ELECT_LEADERS: &[Field] = &[
    int8("ElectionType").since(1), structs("TopicPartitions", &[string("Topic"), list("Partitions", &INT32)]),
    int32("TimeoutMs").or(60000),
];
pub(crate) const INCREMENTAL_ALTER_CONFIGS: &[Field] = &[
    structs("Resources", &[
        int8("ResourceType"), string("ResourceName"),
        structs("Configs", &[string("Name"), int8("ConfigOperation"), string("Value")]),
    ]),
    bool("ValidateOnly"),
];
pub(crate) const ALTER_PARTITION_REASSIGNMENTS: &[Field] = &[
    int32("TimeoutMs").or(60000), bool("AllowReplicationFactorChange").since(1).or(1),
    structs("Topics", &[
        string("Name"), structs("Partitions", &[int32("PartitionIndex"), list("Replicas", &INT32).or(NULL)]),
    ]),
];
pub(crate) const LIST_PARTITION_REASSIGNMENTS: &[Field] = &[
    int32("TimeoutMs").or(60000), structs("Topics", &[string("Name"), list("PartitionIndexes", &INT32)]).or(NULL),
];
pub(crate) const OFFSET_DELETE: &[Field] = &[
    string("GroupId"),
    structs("Topics", &[
        string("Name"), structs("Partitions", &[int32("PartitionIndex")]),
    ]),
];
pub(crate) const DESCRIBE_CLIENT_QUOTAS: &[Field] = &[
    structs("Components", &[string("EntityType"), int8("MatchType"), string("Match")]), bool("Strict"),
];
pub(crate) const ALTER_CLIENT_QUOTAS: &[Field] = &[
    structs("Entries", &[
        structs("Entity", &[string("EntityType"), string("EntityName")]),
        structs("Ops", &[string("Key"), float64("Value"), bool("Remove")]),
    ]),
    bool("ValidateOnly"),
];
pub(crate) const DESCRIBE_USER_SCRAM_CREDENTIALS: &[Field] = &[structs("Users", &[string("Name")])];
pub(crate) const ALTER_USER_SCRAM_CREDENTIALS: &[Field] = &[
    structs("Deletions", &[string("Name"), int8("Mechanism")]),
    structs("Upsertions", &[
        string("Name"), int8("Mechanism"), int32("Iterations"), bytes("Salt"), bytes("SaltedPassword"),
    ]),
];
pub(crate) const VOTE: &[Field] = &[
    string("ClusterId").or(NULL), int32("VoterId").since(1).or(-1),
    structs("Topics", &[
        string("TopicName"),
        structs("Partitions", &[
            int32("PartitionIndex"), int32("ReplicaEpoch"), int32("ReplicaId"), uuid("ReplicaDirectoryId").since(1),
            uuid("VoterDirectoryId").since(1), int32("LastOffsetEpoch"), int64("LastOffset"), bool("PreVote").since(2),
        ]),
    ]),
];
pub(crate) const BEGIN_QUORUM_EPOCH: &[Field] = &[
    string("ClusterId").or(NULL), int32("VoterId").since(1).or(-1),
    structs("Topics", &[
        string("TopicName"),
        structs("Partitions", &[
            int32("PartitionIndex"), uuid("VoterDirectoryId").since(1), int32("LeaderId"), int32("LeaderEpoch"),
        ]),
    ]),
    structs("LeaderEndpoints", &[
        string("Name").since(1), string("Host").since(1), uint16("Port").since(1),
    ]).since(1),
];
pub(crate) const END_QUORUM_EPOCH: &[Field] = &[
    string("ClusterId").or(NULL),
    structs("Topics", &[
        string("TopicName"),
        structs("Partitions", &[
            int32("PartitionIndex"), int32("LeaderId"), int32("LeaderEpoch"),
            list("PreferredSuccessors", &INT32).only(0, 0),
            structs("PreferredCandidates", &[
                int32("CandidateId").since(1), uuid("CandidateDirectoryId").since(1),
            ]).since(1),
        ]),
    ]),
    structs("LeaderEndpoints", &[
        string("Name").since(1), string("Host").since(1), uint16("Port").since(1),
    ]).since(1),
];
pub(crate) const DESCRIBE_QUORUM: &[Field] = &[
    structs("Topics", &[
        string("TopicName"), structs("Partitions", &[int32("PartitionIndex")]),
    ]),
];
pub(crate) const ALTER_PARTITION: &[Field] = &[
    int32("BrokerId"), int64("BrokerEpoch").or(-1),
    structs("Topics", &[
        string("TopicName").only(0, 1).removed(), uuid("TopicId").since(2),
        structs("Partitions", &[
            int32("PartitionIndex"), int32("LeaderEpoch"), list("NewIsr", &INT32).only(0, 2),
            structs("NewIsrWithEpochs", &[
                int32("BrokerId").since(3), int64("BrokerEpoch").since(3).or(-1),
            ]).since(3),
            int8("LeaderRecoveryState").since(1), int32("PartitionEpoch"),
        ]),
    ]),
];
pub(crate) const UPDATE_FEATURES: &[Field] = &[
    int32("timeoutMs").or(60000),
    structs("FeatureUpdates", &[
        string("Feature"), int16("MaxVersionLevel"), bool("AllowDowngrade").only(0, 0),
        int8("UpgradeType").since(1).or(1),
    ]),
    bool("ValidateOnly").since(1),
];
pub(crate) const ENVELOPE: &[Field] = &[
    bytes("RequestData"), bytes("RequestPrincipal"), bytes("ClientHostAddress"),
];
pub(crate) const FETCH_SNAPSHOT: &[Field] = &[
    string("ClusterId").tag(0), int32("ReplicaId").or(-1), int32("MaxBytes").or(0x7fffffff),
    structs("Topics", &[
        string("Name"),
        structs("Partitions", &[
            int32("Partition"), int32("CurrentLeaderEpoch"),
            object("SnapshotId", &[int64("EndOffset"), int32("Epoch")]), int64("Position"),
            uuid("ReplicaDirectoryId").since(1).tag(0),
        ]),
    ]),
];
pub(crate) const DESCRIBE_CLUSTER: &[Field] = &[
    bool("IncludeClusterAuthorizedOperations"), int8("EndpointType").since(1).or(1),
    bool("IncludeFencedBrokers").since(2),
];
pub(crate) const DESCRIBE_PRODUCERS: &[Field] = &[
    structs("Topics", &[string("Name"), list("PartitionIndexes", &INT32)]),
];
pub(crate) const BROKER_REGISTRATION: &[Field] = &[
    int32("BrokerId"), string("ClusterId"), uuid("IncarnationId"),
    structs("Listeners", &[
        string("Name"), string("Host"), uint16("Port"), int16("SecurityProtocol"),
    ]),
    structs("Features", &[
        string("Name"), int16("MinSupportedVersion"), int16("MaxSupportedVersion"),
    ]),
    string("Rack"), bool("IsMigratingZkBroker").since(1), list("LogDirs", &UUID).since(2),
    int64("PreviousBrokerEpoch").since(3).or(-1),
];
pub(crate) const BROKER_HEARTBEAT: &[Field] = &[
    int32("BrokerId"), int64("BrokerEpoch").or(-1), int64("CurrentMetadataOffset"), bool("WantFence"),
    bool("WantShutDown"), list("OfflineLogDirs", &UUID).since(1).tag(0), list("CordonedLogDirs", &UUID).since(2).tag(1),
];
pub(crate) const UNREGISTER_BROKER: &[Field] = &[int32("BrokerId")];
pub(crate) const DESCRIBE_TRANSACTIONS: &[Field] = &[list("TransactionalIds", &STRING)];
pub(crate) const LIST_TRANSACTIONS: &[Field] = &[
    list("StateFilters", &STRING), list("ProducerIdFilters", &INT64), int64("DurationFilter").since(1).or(-1),
    string("TransactionalIdPattern").since(2).or(NULL),
];
pub(crate) const ALLOCATE_PRODUCER_IDS: &[Field] = &[int32("BrokerId"), int64("BrokerEpoch").or(-1)];
pub(crate) const CONSUMER_GROUP_HEARTBEAT: &[Field] = &[
    string("GroupId"), string("MemberId"), int32("MemberEpoch"), string("InstanceId").or(NULL),
    string("RackId").or(NULL), int32("RebalanceTimeoutMs").or(-1), list("SubscribedTopicNames", &STRING).or(NULL),
    string("SubscribedTopicRegex").since(1).or(NULL), string("ServerAssignor").or(NULL),
    structs("TopicPartitions", &[uuid("TopicId"), list("Partitions", &INT32)]).or(NULL),
];
pub(crate) const CONSUMER_GROUP_DESCRIBE: &[Field] = &[
    list("GroupIds", &STRING), bool("IncludeAuthorizedOperations"),
];
pub(crate) const CONTROLLER_REGISTRATION: &[Field] = &[
    int32("ControllerId"), uuid("IncarnationId"), bool("ZkMigrationReady"),
    structs("Listeners", &[
        string("Name"), string("Host"), uint16("Port"), int16("SecurityProtocol"),
    ]),
    structs("Features", &[
        string("Name"), int16("MinSupportedVersion"), int16("MaxSupportedVersion"),
    ]),
];
pub(crate) const GET_TELEMETRY_SUBSCRIPTIONS: &[Field] = &[uuid("ClientInstanceId")];
pub(crate) const PUSH_TELEMETRY: &[Field] = &[
    uuid("ClientInstanceId"), int32("SubscriptionId"), bool("Terminating"), int8("CompressionType"), bytes("Metrics"),
];
pub(crate) const ASSIGN_REPLICAS_TO_DIRS: &[Field] = &[
    int32("BrokerId"), int64("BrokerEpoch").or(-1),
    structs("Directories", &[
        uuid("Id"),
        structs("Topics", &[
            uuid("TopicId"), structs("Partitions", &[int32("PartitionIndex")]),
        ]),
    ]),
];
pub(crate) const LIST_CONFIG_RESOURCES: &[Field] = &[list("ResourceTypes", &INT8).since(1)];
pub(crate) const DESCRIBE_TOPIC_PARTITIONS: &[Field] = &[
    structs("Topics", &[string("Name")]), int32("ResponsePartitionLimit").or(2000),
    nullable_object("Cursor", &[string("TopicName"), int32("PartitionIndex")]).or(NULL),
];
pub(crate) const SHARE_GROUP_HEARTBEAT: &[Field] = &[
    string("GroupId"), string("MemberId"), int32("MemberEpoch"), string("RackId").or(NULL),
    list("SubscribedTopicNames", &STRING).or(NULL),
];
pub(crate) const SHARE_GROUP_DESCRIBE: &[Field] = &[
    list("GroupIds", &STRING), bool("IncludeAuthorizedOperations"),
];
pub(crate) const SHARE_FETCH: &[Field] = &[
    string("GroupId").or(NULL), string("MemberId"), int32("ShareSessionEpoch"), int32("MaxWaitMs"), int32("MinBytes"),
    int32("MaxBytes").or(0x7fffffff), int32("MaxRecords").since(1), int32("BatchSize").since(1),
    int8("ShareAcquireMode").since(2), bool("IsRenewAck").since(2),
    structs("Topics", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("PartitionIndex"), int32("PartitionMaxBytes").only(0, 0),
            structs("AcknowledgementBatches", &[
                int64("FirstOffset"), int64("LastOffset"), list("AcknowledgeTypes", &INT8),
            ]),
        ]),
    ]),
    structs("ForgottenTopicsData", &[uuid("TopicId"), list("Partitions", &INT32)]),
];
pub(crate) const SHARE_ACKNOWLEDGE: &[Field] = &[
    string("GroupId").or(NULL), string("MemberId"), int32("ShareSessionEpoch"), bool("IsRenewAck").since(2),
    structs("Topics", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("PartitionIndex"),
            structs("AcknowledgementBatches", &[
                int64("FirstOffset"), int64("LastOffset"), list("AcknowledgeTypes", &INT8),
            ]),
        ]),
    ]),
];
pub(crate) const ADD_RAFT_VOTER: &[Field] = &[
    string("ClusterId"), int32("TimeoutMs"), int32("VoterId"), uuid("VoterDirectoryId"),
    structs("Listeners", &[string("Name"), string("Host"), uint16("Port")]), bool("AckWhenCommitted").since(1).or(1),
];
pub(crate) const REMOVE_RAFT_VOTER: &[Field] = &[
    string("ClusterId"), int32("VoterId"), uuid("VoterDirectoryId"),
];
pub(crate) const UPDATE_RAFT_VOTER: &[Field] = &[
    string("ClusterId"), int32("CurrentLeaderEpoch"), int32("VoterId"), uuid("VoterDirectoryId"),
    structs("Listeners", &[string("Name"), string("Host"), uint16("Port")]),
    object("KRaftVersionFeature", &[int16("MinSupportedVersion"), int16("MaxSupportedVersion")]),
];
pub(crate) const INITIALIZE_SHARE_GROUP_STATE: &[Field] = &[
    string("GroupId"),
    structs("Topics", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("Partition"), int32("StateEpoch"), int64("StartOffset"),
        ]),
    ]),
];
pub(crate) const READ_SHARE_GROUP_STATE: &[Field] = &[
    string("GroupId"),
    structs("Topics", &[
        uuid("TopicId"), structs("Partitions", &[int32("Partition"), int32("LeaderEpoch")]),
    ]),
];
pub(crate) const WRITE_SHARE_GROUP_STATE: &[Field] = &[
    string("GroupId"),
    structs("Topics", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("Partition"), int32("StateEpoch"), int32("LeaderEpoch"), int64("StartOffset"),
            int32("DeliveryCompleteCount").since(1).or(-1),
            structs("StateBatches", &[
                int64("FirstOffset"), int64("LastOffset"), int8("DeliveryState"), int16("DeliveryCount"),
            ]),
        ]),
    ]),
];
pub(crate) const DELETE_SHARE_GROUP_STATE: &[Field] = &[
    string("GroupId"),
    structs("Topics", &[
        uuid("TopicId"), structs("Partitions", &[int32("Partition")]),
    ]),
];
pub(crate) const READ_SHARE_GROUP_STATE_SUMMARY: &[Field] = &[
    string("GroupId"),
    structs("Topics", &[
        uuid("TopicId"), structs("Partitions", &[int32("Partition"), int32("LeaderEpoch")]),
    ]),
];
pub(crate) const STREAMS_GROUP_HEARTBEAT: &[Field] = &[
    string("GroupId"), string("MemberId"), int32("MemberEpoch"), int32("EndpointInformationEpoch"),
    string("InstanceId").or(NULL), string("RackId").or(NULL), int32("RebalanceTimeoutMs").or(-1),
    nullable_object("Topology", &[
        int32("Epoch"),
        structs("Subtopologies", &[
            string("SubtopologyId"), list("SourceTopics", &STRING), list("SourceTopicRegex", &STRING),
            structs("StateChangelogTopics", &[
                string("Name"), int32("Partitions"), int16("ReplicationFactor"),
                structs("TopicConfigs", &[string("Key"), string("Value")]),
            ]),
            list("RepartitionSinkTopics", &STRING),
            structs("RepartitionSourceTopics", &[
                string("Name"), int32("Partitions"), int16("ReplicationFactor"),
                structs("TopicConfigs", &[string("Key"), string("Value")]),
            ]),
            structs("CopartitionGroups", &[
                list("SourceTopics", &INT16), list("SourceTopicRegex", &INT16), list("RepartitionSourceTopics", &INT16),
            ]),
        ]),
    ]).or(NULL),
    structs("ActiveTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]).or(NULL),
    structs("StandbyTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]).or(NULL),
    structs("WarmupTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]).or(NULL),
    string("ProcessId").or(NULL), nullable_object("UserEndpoint", &[string("Host"), uint16("Port")]).or(NULL),
    structs("ClientTags", &[string("Key"), string("Value")]).or(NULL),
    structs("TaskOffsets", &[string("SubtopologyId"), int32("Partition"), int64("Offset")]).or(NULL),
    structs("TaskEndOffsets", &[string("SubtopologyId"), int32("Partition"), int64("Offset")]).or(NULL),
    bool("ShutdownApplication"),
];
pub(crate) const STREAMS_GROUP_DESCRIBE: &[Field] = &[
    list("GroupIds", &STRING), bool("IncludeAuthorizedOperations"), bool("IncludeTopologyDescription").since(1),
];
pub(crate) const DESCRIBE_SHARE_GROUP_OFFSETS: &[Field] = &[
    structs("Groups", &[
        string("GroupId"), structs("Topics", &[string("TopicName"), list("Partitions", &INT32)]),
    ]),
];
pub(crate) const ALTER_SHARE_GROUP_OFFSETS: &[Field] = &[
    string("GroupId"),
    structs("Topics", &[
        string("TopicName"), structs("Partitions", &[int32("PartitionIndex"), int64("StartOffset")]),
    ]),
];
pub(crate) const DELETE_SHARE_GROUP_OFFSETS: &[Field] = &[string("GroupId"), structs("Topics", &[string("TopicName")])];
pub(crate) const STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE: &[Field] = &[
    string("GroupId"), string("MemberId"), int32("TopologyEpoch"),
    object("TopologyDescription", &[
        structs("Subtopologies", &[
            string("SubtopologyId"),
            structs("Nodes", &[
                string("Name"), int8("NodeType"), list("SourceTopics", &STRING), string("SinkTopic").or(NULL),
                list("Stores", &STRING), list("Successors", &STRING),
            ]),
        ]),
        structs("GlobalStores", &[
            object("Source", &[
                string("Name"), int8("NodeType"), list("SourceTopics", &STRING), string("SinkTopic").or(NULL),
                list("Stores", &STRING), list("Successors", &STRING),
            ]),
            object("Processor", &[
                string("Name"), int8("NodeType"), list("SourceTopics", &STRING), string("SinkTopic").or(NULL),
                list("Stores", &STRING), list("Successors", &STRING),
            ]),
        ]),
    ]),
];
pub(crate) const UNREGISTER_CONTROLLER: &[Field] = &[int32("ControllerId")];
pub(crate) const CONSUMER_PROTOCOL_SUBSCRIPTION: &[Field] = &[
    list("Topics", &STRING), bytes("UserData").or(NULL),
    structs("OwnedPartitions", &[
        string("Topic").since(1), list("Partitions", &INT32).since(1),
    ]).since(1),
    int32("GenerationId").since(2).or(-1), string("RackId").since(3).or(NULL),
];
pub(crate) const CONSUMER_PROTOCOL_ASSIGNMENT: &[Field] = &[
    structs("AssignedPartitions", &[string("Topic"), list("Partitions", &INT32)]), bytes("UserData").or(NULL),
];
