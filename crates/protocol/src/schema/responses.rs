//! The fields of every response.
//!
//! `cargo xtask codegen` writes this file from the schemas of Apache Kafka 4.4.0 and 3.9.2.

use super::field::*;

pub(crate) const PRODUCE: &[Field] = &[
    structs("Responses", &[
        string("Name").only(0, 12), uuid("TopicId").since(13),
        structs("PartitionResponses", &[
            int32("Index"), int16("ErrorCode"), int64("BaseOffset"), int64("LogAppendTimeMs").since(2).or(-1),
            int64("LogStartOffset").since(5).or(-1),
            structs("RecordErrors", &[
                int32("BatchIndex").since(8), string("BatchIndexErrorMessage").since(8).or(NULL),
            ]).since(8),
            string("ErrorMessage").since(8).or(NULL),
            object("CurrentLeader", &[
                int32("LeaderId").since(10).or(-1), int32("LeaderEpoch").since(10).or(-1),
            ]).since(10).tag(0),
        ]),
    ]),
    int32("ThrottleTimeMs").since(1),
    structs("NodeEndpoints", &[
        int32("NodeId").since(10), string("Host").since(10), int32("Port").since(10), string("Rack").since(10).or(NULL),
    ]).since(10).tag(0),
];
pub(crate) const FETCH: &[Field] = &[
    int32("ThrottleTimeMs").since(1), int16("ErrorCode").since(7), int32("SessionId").since(7),
    structs("Responses", &[
        string("Topic").only(0, 12), uuid("TopicId").since(13),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), int64("HighWatermark"),
            int64("LastStableOffset").since(4).or(-1), int64("LogStartOffset").since(5).or(-1),
            object("DivergingEpoch", &[
                int32("Epoch").since(12).or(-1), int64("EndOffset").since(12).or(-1),
            ]).since(12).tag(0),
            object("CurrentLeader", &[
                int32("LeaderId").since(12).or(-1), int32("LeaderEpoch").since(12).or(-1),
            ]).since(12).tag(1),
            object("SnapshotId", &[int64("EndOffset").or(-1), int32("Epoch").or(-1)]).since(12).tag(2),
            structs("AbortedTransactions", &[int64("ProducerId").since(4), int64("FirstOffset").since(4)]).since(4),
            int32("PreferredReadReplica").since(11).or(-1), bytes("Records"),
        ]),
    ]),
    structs("NodeEndpoints", &[
        int32("NodeId").since(16), string("Host").since(16), int32("Port").since(16), string("Rack").since(16).or(NULL),
    ]).since(16).tag(0),
];
pub(crate) const LIST_OFFSETS: &[Field] = &[
    int32("ThrottleTimeMs").since(2),
    structs("Topics", &[
        string("Name"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), list("OldStyleOffsets", &INT64).only(0, 0).removed(),
            int64("Timestamp").since(1).or(-1), int64("Offset").since(1).or(-1), int32("LeaderEpoch").since(4).or(-1),
        ]),
    ]),
];
pub(crate) const METADATA: &[Field] = &[
    int32("ThrottleTimeMs").since(3),
    structs("Brokers", &[
        int32("NodeId"), string("Host"), int32("Port"), string("Rack").since(1).or(NULL),
    ]),
    string("ClusterId").since(2).or(NULL), int32("ControllerId").since(1).or(-1),
    structs("Topics", &[
        int16("ErrorCode"), string("Name"), uuid("TopicId").since(10), bool("IsInternal").since(1),
        structs("Partitions", &[
            int16("ErrorCode"), int32("PartitionIndex"), int32("LeaderId"), int32("LeaderEpoch").since(7).or(-1),
            list("ReplicaNodes", &INT32), list("IsrNodes", &INT32), list("OfflineReplicas", &INT32).since(5),
        ]),
        int32("TopicAuthorizedOperations").since(8).or(-2147483648),
    ]),
    int32("ClusterAuthorizedOperations").only(8, 10).or(-2147483648), int16("ErrorCode").since(13),
];
pub(crate) const LEADER_AND_ISR: &[Field] = &[
    int16("ErrorCode"),
    structs("PartitionErrors", &[
        string("TopicName").only(0, 4), int32("PartitionIndex"), int16("ErrorCode"),
    ]).only(0, 4),
    structs("Topics", &[
        uuid("TopicId").since(5),
        structs("PartitionErrors", &[
            string("TopicName").only(0, 4), int32("PartitionIndex"), int16("ErrorCode"),
        ]).since(5),
    ]).since(5),
];
pub(crate) const STOP_REPLICA: &[Field] = &[
    int16("ErrorCode"),
    structs("PartitionErrors", &[
        string("TopicName"), int32("PartitionIndex"), int16("ErrorCode"),
    ]),
];
pub(crate) const UPDATE_METADATA: &[Field] = &[int16("ErrorCode")];
pub(crate) const CONTROLLED_SHUTDOWN: &[Field] = &[
    int16("ErrorCode"), structs("RemainingPartitions", &[string("TopicName"), int32("PartitionIndex")]),
];
pub(crate) const OFFSET_COMMIT: &[Field] = &[
    int32("ThrottleTimeMs").since(3),
    structs("Topics", &[
        string("Name").only(0, 9), uuid("TopicId").since(10),
        structs("Partitions", &[int32("PartitionIndex"), int16("ErrorCode")]),
    ]),
];
pub(crate) const OFFSET_FETCH: &[Field] = &[
    int32("ThrottleTimeMs").since(3),
    structs("Topics", &[
        string("Name").only(0, 7),
        structs("Partitions", &[
            int32("PartitionIndex").only(0, 7), int64("CommittedOffset").only(0, 7),
            int32("CommittedLeaderEpoch").only(5, 7).or(-1), string("Metadata").only(0, 7),
            int16("ErrorCode").only(0, 7),
        ]).only(0, 7),
    ]).only(0, 7),
    int16("ErrorCode").only(2, 7),
    structs("Groups", &[
        string("GroupId").since(8),
        structs("Topics", &[
            string("Name").only(8, 9), uuid("TopicId").since(10),
            structs("Partitions", &[
                int32("PartitionIndex").since(8), int64("CommittedOffset").since(8),
                int32("CommittedLeaderEpoch").since(8).or(-1), string("Metadata").since(8), int16("ErrorCode").since(8),
            ]).since(8),
        ]).since(8),
        int16("ErrorCode").since(8),
    ]).since(8),
];
pub(crate) const FIND_COORDINATOR: &[Field] = &[
    int32("ThrottleTimeMs").since(1), int16("ErrorCode").only(0, 3), string("ErrorMessage").only(1, 3),
    int32("NodeId").only(0, 3), string("Host").only(0, 3), int32("Port").only(0, 3),
    structs("Coordinators", &[
        string("Key").since(4), int32("NodeId").since(4), string("Host").since(4), int32("Port").since(4),
        int16("ErrorCode").since(4), string("ErrorMessage").since(4),
    ]).since(4),
];
pub(crate) const JOIN_GROUP: &[Field] = &[
    int32("ThrottleTimeMs").since(2), int16("ErrorCode"), int32("GenerationId").or(-1),
    string("ProtocolType").since(7).or(NULL), string("ProtocolName"), string("Leader"), bool("SkipAssignment").since(9),
    string("MemberId"),
    structs("Members", &[
        string("MemberId"), string("GroupInstanceId").since(5).or(NULL), bytes("Metadata"),
    ]),
];
pub(crate) const HEARTBEAT: &[Field] = &[int32("ThrottleTimeMs").since(1), int16("ErrorCode")];
pub(crate) const LEAVE_GROUP: &[Field] = &[
    int32("ThrottleTimeMs").since(1), int16("ErrorCode"),
    structs("Members", &[
        string("MemberId").since(3), string("GroupInstanceId").since(3), int16("ErrorCode").since(3),
    ]).since(3),
];
pub(crate) const SYNC_GROUP: &[Field] = &[
    int32("ThrottleTimeMs").since(1), int16("ErrorCode"), string("ProtocolType").since(5).or(NULL),
    string("ProtocolName").since(5).or(NULL), bytes("Assignment"),
];
pub(crate) const DESCRIBE_GROUPS: &[Field] = &[
    int32("ThrottleTimeMs").since(1),
    structs("Groups", &[
        int16("ErrorCode"), string("ErrorMessage").since(6).or(NULL), string("GroupId"), string("GroupState"),
        string("ProtocolType"), string("ProtocolData"),
        structs("Members", &[
            string("MemberId"), string("GroupInstanceId").since(4).or(NULL), string("ClientId"), string("ClientHost"),
            bytes("MemberMetadata"), bytes("MemberAssignment"),
        ]),
        int32("AuthorizedOperations").since(3).or(-2147483648),
    ]),
];
pub(crate) const LIST_GROUPS: &[Field] = &[
    int32("ThrottleTimeMs").since(1), int16("ErrorCode"),
    structs("Groups", &[
        string("GroupId"), string("ProtocolType"), string("GroupState").since(4), string("GroupType").since(5),
    ]),
];
pub(crate) const SASL_HANDSHAKE: &[Field] = &[int16("ErrorCode"), list("Mechanisms", &STRING)];
pub(crate) const API_VERSIONS: &[Field] = &[
    int16("ErrorCode"), structs("ApiKeys", &[int16("ApiKey"), int16("MinVersion"), int16("MaxVersion")]),
    int32("ThrottleTimeMs").since(1),
    structs("SupportedFeatures", &[
        string("Name").since(3), int16("MinVersion").since(3), int16("MaxVersion").since(3),
    ]).since(3).tag(0),
    int64("FinalizedFeaturesEpoch").since(3).tag(1),
    structs("FinalizedFeatures", &[
        string("Name").since(3), int16("MaxVersionLevel").since(3), int16("MinVersionLevel").since(3),
    ]).since(3).tag(2),
    bool("ZkMigrationReady").since(3).tag(3),
];
pub(crate) const CREATE_TOPICS: &[Field] = &[
    int32("ThrottleTimeMs").since(2),
    structs("Topics", &[
        string("Name"), uuid("TopicId").since(7), int16("ErrorCode"), string("ErrorMessage").since(1),
        int16("TopicConfigErrorCode").since(5).tag(0), int32("NumPartitions").since(5).or(-1),
        int16("ReplicationFactor").since(5).or(-1),
        structs("Configs", &[
            string("Name").since(5), string("Value").since(5), bool("ReadOnly").since(5),
            int8("ConfigSource").since(5).or(-1), bool("IsSensitive").since(5),
        ]).since(5),
    ]),
];
pub(crate) const DELETE_TOPICS: &[Field] = &[
    int32("ThrottleTimeMs").since(1),
    structs("Responses", &[
        string("Name"), uuid("TopicId").since(6), int16("ErrorCode"), string("ErrorMessage").since(5).or(NULL),
    ]),
];
pub(crate) const DELETE_RECORDS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Topics", &[
        string("Name"),
        structs("Partitions", &[
            int32("PartitionIndex"), int64("LowWatermark"), int16("ErrorCode"),
        ]),
    ]),
];
pub(crate) const INIT_PRODUCER_ID: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), int64("ProducerId").or(-1), int16("ProducerEpoch"),
    int64("OngoingTxnProducerId").since(6).or(-1), int16("OngoingTxnProducerEpoch").since(6).or(-1),
];
pub(crate) const OFFSET_FOR_LEADER_EPOCH: &[Field] = &[
    int32("ThrottleTimeMs").since(2),
    structs("Topics", &[
        string("Topic"),
        structs("Partitions", &[
            int16("ErrorCode"), int32("Partition"), int32("LeaderEpoch").since(1).or(-1), int64("EndOffset").or(-1),
        ]),
    ]),
];
pub(crate) const ADD_PARTITIONS_TO_TXN: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode").since(4),
    structs("ResultsByTransaction", &[
        string("TransactionalId").since(4),
        structs("TopicResults", &[
            string("Name"), structs("ResultsByPartition", &[int32("PartitionIndex"), int16("PartitionErrorCode")]),
        ]).since(4),
    ]).since(4),
    structs("ResultsByTopicV3AndBelow", &[
        string("Name"), structs("ResultsByPartition", &[int32("PartitionIndex"), int16("PartitionErrorCode")]),
    ]).only(0, 3),
];
pub(crate) const ADD_OFFSETS_TO_TXN: &[Field] = &[int32("ThrottleTimeMs"), int16("ErrorCode")];
pub(crate) const END_TXN: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), int64("ProducerId").since(5).or(-1),
    int16("ProducerEpoch").since(5).or(-1),
];
pub(crate) const WRITE_TXN_MARKERS: &[Field] = &[
    structs("Markers", &[
        int64("ProducerId"),
        structs("Topics", &[
            string("Name"), structs("Partitions", &[int32("PartitionIndex"), int16("ErrorCode")]),
        ]),
    ]),
];
pub(crate) const TXN_OFFSET_COMMIT: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Topics", &[
        string("Name").only(0, 5), uuid("TopicId").since(6),
        structs("Partitions", &[int32("PartitionIndex"), int16("ErrorCode")]),
    ]),
];
pub(crate) const DESCRIBE_ACLS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
    structs("Resources", &[
        int8("ResourceType"), string("ResourceName"), int8("PatternType").since(1).or(3),
        structs("Acls", &[
            string("Principal"), string("Host"), int8("Operation"), int8("PermissionType"),
        ]),
    ]),
];
pub(crate) const CREATE_ACLS: &[Field] = &[
    int32("ThrottleTimeMs"), structs("Results", &[int16("ErrorCode"), string("ErrorMessage")]),
];
pub(crate) const DELETE_ACLS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("FilterResults", &[
        int16("ErrorCode"), string("ErrorMessage"),
        structs("MatchingAcls", &[
            int16("ErrorCode"), string("ErrorMessage"), int8("ResourceType"), string("ResourceName"),
            int8("PatternType").since(1).or(3), string("Principal"), string("Host"), int8("Operation"),
            int8("PermissionType"),
        ]),
    ]),
];
pub(crate) const DESCRIBE_CONFIGS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Results", &[
        int16("ErrorCode"), string("ErrorMessage"), int8("ResourceType"), string("ResourceName"),
        structs("Configs", &[
            string("Name"), string("Value"), bool("ReadOnly"), bool("IsDefault").only(0, 0).removed(),
            int8("ConfigSource").since(1).or(-1), bool("IsSensitive"),
            structs("Synonyms", &[
                string("Name").since(1), string("Value").since(1), int8("Source").since(1),
            ]).since(1),
            int8("ConfigType").since(3), string("Documentation").since(3),
        ]),
    ]),
];
pub(crate) const ALTER_CONFIGS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Responses", &[
        int16("ErrorCode"), string("ErrorMessage"), int8("ResourceType"), string("ResourceName"),
    ]),
];
pub(crate) const ALTER_REPLICA_LOG_DIRS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Results", &[
        string("TopicName"), structs("Partitions", &[int32("PartitionIndex"), int16("ErrorCode")]),
    ]),
];
pub(crate) const DESCRIBE_LOG_DIRS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode").since(3),
    structs("Results", &[
        int16("ErrorCode"), string("LogDir"),
        structs("Topics", &[
            string("Name"),
            structs("Partitions", &[
                int32("PartitionIndex"), int64("PartitionSize"), int64("OffsetLag"), bool("IsFutureKey"),
            ]),
        ]),
        int64("TotalBytes").since(4).or(-1), int64("UsableBytes").since(4).or(-1), bool("IsCordoned").since(5),
    ]),
];
pub(crate) const SASL_AUTHENTICATE: &[Field] = &[
    int16("ErrorCode"), string("ErrorMessage"), bytes("AuthBytes"), int64("SessionLifetimeMs").since(1),
];
pub(crate) const CREATE_PARTITIONS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Results", &[
        string("Name"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
    ]),
];
pub(crate) const CREATE_DELEGATION_TOKEN: &[Field] = &[
    int16("ErrorCode"), string("PrincipalType"), string("PrincipalName"),
    string("TokenRequesterPrincipalType").since(3), string("TokenRequesterPrincipalName").since(3),
    int64("IssueTimestampMs"), int64("ExpiryTimestampMs"), int64("MaxTimestampMs"), string("TokenId"), bytes("Hmac"),
    int32("ThrottleTimeMs"),
];
pub(crate) const RENEW_DELEGATION_TOKEN: &[Field] = &[
    int16("ErrorCode"), int64("ExpiryTimestampMs"), int32("ThrottleTimeMs"),
];
pub(crate) const EXPIRE_DELEGATION_TOKEN: &[Field] = &[
    int16("ErrorCode"), int64("ExpiryTimestampMs"), int32("ThrottleTimeMs"),
];
pub(crate) const DESCRIBE_DELEGATION_TOKEN: &[Field] = &[
    int16("ErrorCode"),
    structs("Tokens", &[
        string("PrincipalType"), string("PrincipalName"), string("TokenRequesterPrincipalType").since(3),
        string("TokenRequesterPrincipalName").since(3), int64("IssueTimestamp"), int64("ExpiryTimestamp"),
        int64("MaxTimestamp"), string("TokenId"), bytes("Hmac"),
        structs("Renewers", &[string("PrincipalType"), string("PrincipalName")]),
    ]),
    int32("ThrottleTimeMs"),
];
pub(crate) const DELETE_GROUPS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Results", &[
        string("GroupId"), int16("ErrorCode"), string("ErrorMessage").since(3).or(NULL),
    ]),
];
pub(crate) const ELECT_LEADERS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode").since(1),
    structs("ReplicaElectionResults", &[
        string("Topic"),
        structs("PartitionResult", &[
            int32("PartitionId"), int16("ErrorCode"), string("ErrorMessage"),
        ]),
    ]),
];
pub(crate) const INCREMENTAL_ALTER_CONFIGS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Responses", &[
        int16("ErrorCode"), string("ErrorMessage"), int8("ResourceType"), string("ResourceName"),
    ]),
];
pub(crate) const ALTER_PARTITION_REASSIGNMENTS: &[Field] = &[
    int32("ThrottleTimeMs"), bool("AllowReplicationFactorChange").since(1).or(1), int16("ErrorCode"),
    string("ErrorMessage"),
    structs("Responses", &[
        string("Name"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), string("ErrorMessage"),
        ]),
    ]),
];
pub(crate) const LIST_PARTITION_REASSIGNMENTS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
    structs("Topics", &[
        string("Name"),
        structs("Partitions", &[
            int32("PartitionIndex"), list("Replicas", &INT32), list("AddingReplicas", &INT32),
            list("RemovingReplicas", &INT32),
        ]),
    ]),
];
pub(crate) const OFFSET_DELETE: &[Field] = &[
    int16("ErrorCode"), int32("ThrottleTimeMs"),
    structs("Topics", &[
        string("Name"), structs("Partitions", &[int32("PartitionIndex"), int16("ErrorCode")]),
    ]),
];
pub(crate) const DESCRIBE_CLIENT_QUOTAS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
    structs("Entries", &[
        structs("Entity", &[string("EntityType"), string("EntityName")]),
        structs("Values", &[string("Key"), float64("Value")]),
    ]),
];
pub(crate) const ALTER_CLIENT_QUOTAS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Entries", &[
        int16("ErrorCode"), string("ErrorMessage"), structs("Entity", &[string("EntityType"), string("EntityName")]),
    ]),
];
pub(crate) const DESCRIBE_USER_SCRAM_CREDENTIALS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
    structs("Results", &[
        string("User"), int16("ErrorCode"), string("ErrorMessage"),
        structs("CredentialInfos", &[int8("Mechanism"), int32("Iterations")]),
    ]),
];
pub(crate) const ALTER_USER_SCRAM_CREDENTIALS: &[Field] = &[
    int32("ThrottleTimeMs"), structs("Results", &[string("User"), int16("ErrorCode"), string("ErrorMessage")]),
];
pub(crate) const VOTE: &[Field] = &[
    int16("ErrorCode"),
    structs("Topics", &[
        string("TopicName"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), int32("LeaderId"), int32("LeaderEpoch"), bool("VoteGranted"),
        ]),
    ]),
    structs("NodeEndpoints", &[
        int32("NodeId").since(1), string("Host").since(1), uint16("Port").since(1),
    ]).since(1).tag(0),
];
pub(crate) const BEGIN_QUORUM_EPOCH: &[Field] = &[
    int16("ErrorCode"),
    structs("Topics", &[
        string("TopicName"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), int32("LeaderId"), int32("LeaderEpoch"),
        ]),
    ]),
    structs("NodeEndpoints", &[
        int32("NodeId").since(1), string("Host").since(1), uint16("Port").since(1),
    ]).since(1).tag(0),
];
pub(crate) const END_QUORUM_EPOCH: &[Field] = &[
    int16("ErrorCode"),
    structs("Topics", &[
        string("TopicName"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), int32("LeaderId"), int32("LeaderEpoch"),
        ]),
    ]),
    structs("NodeEndpoints", &[
        int32("NodeId").since(1), string("Host").since(1), uint16("Port").since(1),
    ]).since(1).tag(0),
];
pub(crate) const DESCRIBE_QUORUM: &[Field] = &[
    int16("ErrorCode"), string("ErrorMessage").since(2),
    structs("Topics", &[
        string("TopicName"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), string("ErrorMessage").since(2), int32("LeaderId"),
            int32("LeaderEpoch"), int64("HighWatermark"),
            structs("CurrentVoters", &[
                int32("ReplicaId"), uuid("ReplicaDirectoryId").since(2), int64("LogEndOffset"),
                int64("LastFetchTimestamp").since(1).or(-1), int64("LastCaughtUpTimestamp").since(1).or(-1),
            ]),
            structs("Observers", &[
                int32("ReplicaId"), uuid("ReplicaDirectoryId").since(2), int64("LogEndOffset"),
                int64("LastFetchTimestamp").since(1).or(-1), int64("LastCaughtUpTimestamp").since(1).or(-1),
            ]),
        ]),
    ]),
    structs("Nodes", &[
        int32("NodeId").since(2),
        structs("Listeners", &[
            string("Name").since(2), string("Host").since(2), uint16("Port").since(2),
        ]).since(2),
    ]).since(2),
];
pub(crate) const ALTER_PARTITION: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"),
    structs("Topics", &[
        string("TopicName").only(0, 1).removed(), uuid("TopicId").since(2),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), int32("LeaderId"), int32("LeaderEpoch"), list("Isr", &INT32),
            int8("LeaderRecoveryState").since(1), int32("PartitionEpoch"),
        ]),
    ]),
];
pub(crate) const UPDATE_FEATURES: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
    structs("Results", &[
        string("Feature"), int16("ErrorCode"), string("ErrorMessage"),
    ]).only(0, 1),
];
pub(crate) const ENVELOPE: &[Field] = &[bytes("ResponseData").or(NULL), int16("ErrorCode")];
pub(crate) const FETCH_SNAPSHOT: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"),
    structs("Topics", &[
        string("Name"),
        structs("Partitions", &[
            int32("Index"), int16("ErrorCode"), object("SnapshotId", &[int64("EndOffset"), int32("Epoch")]),
            object("CurrentLeader", &[int32("LeaderId"), int32("LeaderEpoch")]).tag(0), int64("Size"),
            int64("Position"), bytes("UnalignedRecords"),
        ]),
    ]),
    structs("NodeEndpoints", &[
        int32("NodeId").since(1), string("Host").since(1), uint16("Port").since(1),
    ]).since(1).tag(0),
];
pub(crate) const DESCRIBE_CLUSTER: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL), int8("EndpointType").since(1).or(1),
    string("ClusterId"), int32("ControllerId").or(-1),
    structs("Brokers", &[
        int32("BrokerId"), string("Host"), int32("Port"), string("Rack").or(NULL), bool("IsFenced").since(2),
    ]),
    int32("ClusterAuthorizedOperations").or(-2147483648),
];
pub(crate) const DESCRIBE_PRODUCERS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Topics", &[
        string("Name"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
            structs("ActiveProducers", &[
                int64("ProducerId"), int32("ProducerEpoch"), int32("LastSequence").or(-1),
                int64("LastTimestamp").or(-1), int32("CoordinatorEpoch"), int64("CurrentTxnStartOffset").or(-1),
            ]),
        ]),
    ]),
];
pub(crate) const BROKER_REGISTRATION: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), int64("BrokerEpoch").or(-1),
];
pub(crate) const BROKER_HEARTBEAT: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), bool("IsCaughtUp"), bool("IsFenced").or(1), bool("ShouldShutDown"),
];
pub(crate) const UNREGISTER_BROKER: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
];
pub(crate) const DESCRIBE_TRANSACTIONS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("TransactionStates", &[
        int16("ErrorCode"), string("TransactionalId"), string("TransactionState"), int32("TransactionTimeoutMs"),
        int64("TransactionStartTimeMs"), int64("ProducerId"), int16("ProducerEpoch"),
        structs("Topics", &[string("Topic"), list("Partitions", &INT32)]),
    ]),
];
pub(crate) const LIST_TRANSACTIONS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), list("UnknownStateFilters", &STRING),
    structs("TransactionStates", &[
        string("TransactionalId"), int64("ProducerId"), string("TransactionState"),
    ]),
];
pub(crate) const ALLOCATE_PRODUCER_IDS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), int64("ProducerIdStart"), int32("ProducerIdLen"),
];
pub(crate) const CONSUMER_GROUP_HEARTBEAT: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL), string("MemberId").or(NULL),
    int32("MemberEpoch"), int32("HeartbeatIntervalMs"),
    nullable_object("Assignment", &[
        structs("TopicPartitions", &[uuid("TopicId"), list("Partitions", &INT32)]),
    ]).or(NULL),
];
pub(crate) const CONSUMER_GROUP_DESCRIBE: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Groups", &[
        int16("ErrorCode"), string("ErrorMessage").or(NULL), string("GroupId"), string("GroupState"),
        int32("GroupEpoch"), int32("AssignmentEpoch"), string("AssignorName"),
        structs("Members", &[
            string("MemberId"), string("InstanceId").or(NULL), string("RackId").or(NULL), int32("MemberEpoch"),
            string("ClientId"), string("ClientHost"), list("SubscribedTopicNames", &STRING),
            string("SubscribedTopicRegex").or(NULL),
            object("Assignment", &[
                structs("TopicPartitions", &[
                    uuid("TopicId"), string("TopicName"), list("Partitions", &INT32),
                ]),
            ]),
            object("TargetAssignment", &[
                structs("TopicPartitions", &[
                    uuid("TopicId"), string("TopicName"), list("Partitions", &INT32),
                ]),
            ]),
            int8("MemberType").since(1).or(-1),
        ]),
        int32("AuthorizedOperations").or(-2147483648),
    ]),
];
pub(crate) const CONTROLLER_REGISTRATION: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
];
pub(crate) const GET_TELEMETRY_SUBSCRIPTIONS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), uuid("ClientInstanceId"), int32("SubscriptionId"),
    list("AcceptedCompressionTypes", &INT8), int32("PushIntervalMs"), int32("TelemetryMaxBytes"),
    bool("DeltaTemporality"), list("RequestedMetrics", &STRING),
];
pub(crate) const PUSH_TELEMETRY: &[Field] = &[int32("ThrottleTimeMs"), int16("ErrorCode")];
pub(crate) const ASSIGN_REPLICAS_TO_DIRS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"),
    structs("Directories", &[
        uuid("Id"),
        structs("Topics", &[
            uuid("TopicId"), structs("Partitions", &[int32("PartitionIndex"), int16("ErrorCode")]),
        ]),
    ]),
];
pub(crate) const LIST_CONFIG_RESOURCES: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"),
    structs("ConfigResources", &[string("ResourceName"), int8("ResourceType").since(1).or(16)]),
];
pub(crate) const DESCRIBE_TOPIC_PARTITIONS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Topics", &[
        int16("ErrorCode"), string("Name"), uuid("TopicId"), bool("IsInternal"),
        structs("Partitions", &[
            int16("ErrorCode"), int32("PartitionIndex"), int32("LeaderId"), int32("LeaderEpoch").or(-1),
            list("ReplicaNodes", &INT32), list("IsrNodes", &INT32), list("EligibleLeaderReplicas", &INT32).or(NULL),
            list("LastKnownElr", &INT32).or(NULL), list("OfflineReplicas", &INT32),
        ]),
        int32("TopicAuthorizedOperations").or(-2147483648),
    ]),
    nullable_object("NextCursor", &[string("TopicName"), int32("PartitionIndex")]).or(NULL),
];
pub(crate) const SHARE_GROUP_HEARTBEAT: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL), string("MemberId").or(NULL),
    int32("MemberEpoch"), int32("HeartbeatIntervalMs"),
    nullable_object("Assignment", &[
        structs("TopicPartitions", &[uuid("TopicId"), list("Partitions", &INT32)]),
    ]).or(NULL),
];
pub(crate) const SHARE_GROUP_DESCRIBE: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Groups", &[
        int16("ErrorCode"), string("ErrorMessage").or(NULL), string("GroupId"), string("GroupState"),
        int32("GroupEpoch"), int32("AssignmentEpoch"), string("AssignorName"),
        structs("Members", &[
            string("MemberId"), string("RackId").or(NULL), int32("MemberEpoch"), string("ClientId"),
            string("ClientHost"), list("SubscribedTopicNames", &STRING),
            object("Assignment", &[
                structs("TopicPartitions", &[
                    uuid("TopicId"), string("TopicName"), list("Partitions", &INT32),
                ]),
            ]),
        ]),
        int32("AuthorizedOperations").or(-2147483648),
    ]),
];
pub(crate) const SHARE_FETCH: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
    int32("AcquisitionLockTimeoutMs").since(1),
    structs("Responses", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), string("ErrorMessage").or(NULL), int16("AcknowledgeErrorCode"),
            string("AcknowledgeErrorMessage").or(NULL),
            object("CurrentLeader", &[int32("LeaderId"), int32("LeaderEpoch")]), bytes("Records"),
            structs("AcquiredRecords", &[
                int64("FirstOffset"), int64("LastOffset"), int16("DeliveryCount"),
            ]),
        ]),
    ]),
    structs("NodeEndpoints", &[
        int32("NodeId"), string("Host"), int32("Port"), string("Rack").or(NULL),
    ]),
];
pub(crate) const SHARE_ACKNOWLEDGE: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
    int32("AcquisitionLockTimeoutMs").since(2),
    structs("Responses", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
            object("CurrentLeader", &[int32("LeaderId"), int32("LeaderEpoch")]),
        ]),
    ]),
    structs("NodeEndpoints", &[
        int32("NodeId"), string("Host"), int32("Port"), string("Rack").or(NULL),
    ]),
];
pub(crate) const ADD_RAFT_VOTER: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
];
pub(crate) const REMOVE_RAFT_VOTER: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
];
pub(crate) const UPDATE_RAFT_VOTER: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"),
    object("CurrentLeader", &[
        int32("LeaderId").or(-1), int32("LeaderEpoch").or(-1), string("Host"), int32("Port"),
    ]).tag(0),
];
pub(crate) const INITIALIZE_SHARE_GROUP_STATE: &[Field] = &[
    structs("Results", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("Partition"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
        ]),
    ]),
];
pub(crate) const READ_SHARE_GROUP_STATE: &[Field] = &[
    structs("Results", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("Partition"), int16("ErrorCode"), string("ErrorMessage").or(NULL), int32("StateEpoch"),
            int64("StartOffset"),
            structs("StateBatches", &[
                int64("FirstOffset"), int64("LastOffset"), int8("DeliveryState"), int16("DeliveryCount"),
            ]),
        ]),
    ]),
];
pub(crate) const WRITE_SHARE_GROUP_STATE: &[Field] = &[
    structs("Results", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("Partition"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
        ]),
    ]),
];
pub(crate) const DELETE_SHARE_GROUP_STATE: &[Field] = &[
    structs("Results", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("Partition"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
        ]),
    ]),
];
pub(crate) const READ_SHARE_GROUP_STATE_SUMMARY: &[Field] = &[
    structs("Results", &[
        uuid("TopicId"),
        structs("Partitions", &[
            int32("Partition"), int16("ErrorCode"), string("ErrorMessage").or(NULL), int32("StateEpoch"),
            int32("LeaderEpoch"), int64("StartOffset"), int32("DeliveryCompleteCount").since(1).or(-1),
        ]),
    ]),
];
pub(crate) const STREAMS_GROUP_HEARTBEAT: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL), string("MemberId"),
    int32("MemberEpoch"), int32("HeartbeatIntervalMs"), int32("AcceptableRecoveryLagLegacy").only(0, 0),
    int32("TaskOffsetIntervalMs"), int64("AcceptableRecoveryLag").since(1).or(-1),
    structs("Status", &[int8("StatusCode"), string("StatusDetail")]),
    structs("ActiveTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]).or(NULL),
    structs("StandbyTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]).or(NULL),
    structs("WarmupTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]).or(NULL),
    bool("TopologyDescriptionRequired").since(1), int32("EndpointInformationEpoch"),
    structs("PartitionsByUserEndpoint", &[
        object("UserEndpoint", &[string("Host"), uint16("Port")]),
        structs("ActivePartitions", &[string("Topic"), list("Partitions", &INT32)]),
        structs("StandbyPartitions", &[string("Topic"), list("Partitions", &INT32)]),
    ]).or(NULL),
];
pub(crate) const STREAMS_GROUP_DESCRIBE: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Groups", &[
        int16("ErrorCode"), string("ErrorMessage").or(NULL), string("GroupId"), string("GroupState"),
        int32("GroupEpoch"), int32("AssignmentEpoch"),
        nullable_object("Topology", &[
            int32("Epoch"),
            structs("Subtopologies", &[
                string("SubtopologyId"), list("SourceTopics", &STRING), list("RepartitionSinkTopics", &STRING),
                structs("StateChangelogTopics", &[
                    string("Name"), int32("Partitions"), int16("ReplicationFactor"),
                    structs("TopicConfigs", &[string("Key"), string("Value")]),
                ]),
                structs("RepartitionSourceTopics", &[
                    string("Name"), int32("Partitions"), int16("ReplicationFactor"),
                    structs("TopicConfigs", &[string("Key"), string("Value")]),
                ]),
            ]).or(NULL),
        ]).or(NULL),
        structs("Members", &[
            string("MemberId"), int32("MemberEpoch"), string("InstanceId").or(NULL), string("RackId").or(NULL),
            string("ClientId"), string("ClientHost"), int32("TopologyEpoch"), string("ProcessId"),
            nullable_object("UserEndpoint", &[string("Host"), uint16("Port")]).or(NULL),
            structs("ClientTags", &[string("Key"), string("Value")]),
            structs("TaskOffsets", &[string("SubtopologyId"), int32("Partition"), int64("Offset")]),
            structs("TaskEndOffsets", &[string("SubtopologyId"), int32("Partition"), int64("Offset")]),
            object("Assignment", &[
                structs("ActiveTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]),
                structs("StandbyTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]),
                structs("WarmupTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]),
            ]),
            object("TargetAssignment", &[
                structs("ActiveTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]),
                structs("StandbyTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]),
                structs("WarmupTasks", &[string("SubtopologyId"), list("Partitions", &INT32)]),
            ]),
            bool("IsClassic"),
        ]),
        int32("AuthorizedOperations").or(-2147483648),
        nullable_object("TopologyDescription", &[
            structs("Subtopologies", &[
                string("SubtopologyId").since(1),
                structs("Nodes", &[
                    string("Name").since(1), int8("NodeType").since(1), list("SourceTopics", &STRING).since(1),
                    string("SinkTopic").since(1).or(NULL), list("Stores", &STRING).since(1),
                    list("Successors", &STRING).since(1),
                ]).since(1),
            ]).since(1),
            structs("GlobalStores", &[
                object("Source", &[
                    string("Name").since(1), int8("NodeType").since(1), list("SourceTopics", &STRING).since(1),
                    string("SinkTopic").since(1).or(NULL), list("Stores", &STRING).since(1),
                    list("Successors", &STRING).since(1),
                ]).since(1),
                object("Processor", &[
                    string("Name").since(1), int8("NodeType").since(1), list("SourceTopics", &STRING).since(1),
                    string("SinkTopic").since(1).or(NULL), list("Stores", &STRING).since(1),
                    list("Successors", &STRING).since(1),
                ]).since(1),
            ]).since(1),
        ]).since(1).or(NULL),
        int8("TopologyDescriptionStatus").since(1), string("AssignorName").since(1).or(NULL),
    ]),
];
pub(crate) const DESCRIBE_SHARE_GROUP_OFFSETS: &[Field] = &[
    int32("ThrottleTimeMs"),
    structs("Groups", &[
        string("GroupId"),
        structs("Topics", &[
            string("TopicName"), uuid("TopicId"),
            structs("Partitions", &[
                int32("PartitionIndex"), int64("StartOffset"), int32("LeaderEpoch"), int64("Lag").since(1).or(-1),
                int16("ErrorCode"), string("ErrorMessage").or(NULL),
            ]),
        ]),
        int16("ErrorCode"), string("ErrorMessage").or(NULL),
    ]),
];
pub(crate) const ALTER_SHARE_GROUP_OFFSETS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
    structs("Responses", &[
        string("TopicName"), uuid("TopicId"),
        structs("Partitions", &[
            int32("PartitionIndex"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
        ]),
    ]),
];
pub(crate) const DELETE_SHARE_GROUP_OFFSETS: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
    structs("Responses", &[
        string("TopicName"), uuid("TopicId"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
    ]),
];
pub(crate) const STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage").or(NULL),
];
pub(crate) const UNREGISTER_CONTROLLER: &[Field] = &[
    int32("ThrottleTimeMs"), int16("ErrorCode"), string("ErrorMessage"),
];
