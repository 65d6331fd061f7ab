//! Which schemas become Rust structs, in which modules, and where the structs deviate from the schemas.

/// A generated module.
#[derive(Clone, Copy)]
pub(super) struct Module<'a> {
    pub(super) name: &'a str,
    /// Schema names. A name that starts with `kafka-` stands for all schemas in that jar.
    pub(super) schemas: &'a [&'a str],
    /// Uses the schemas of the last release with ZooKeeper mode.
    pub(super) is_from_zookeeper_release: bool,
    pub(super) max_version: i16,
    /// Modules, and the structs to reuse from each instead of defining them again.
    pub(super) imports: &'a [(&'a str, &'a [&'a str])],
    /// Changes to a `Struct`, a `Schema/Struct` or a `Struct.Field`, by Kafka's names. `*` matches any struct.
    pub(super) changes: &'a [(&'a str, Change)],
}

/// A deviation from a schema.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Change {
    Rename(&'static str),
    /// The field has this Rust expression as its default.
    DefaultTo(&'static str),
    /// Versions without the field drop its value instead of failing.
    Ignorable,
    /// The struct lacks the field. It is skipped when read, and written with its default.
    Omit,
    /// The schema or field is not generated at all.
    Exclude,
}

use Change::{DefaultTo, Exclude, Ignorable, Omit, Rename};

const fn module<'a>(name: &'a str, schemas: &'a [&'a str]) -> Module<'a> {
    Module {
        name,
        schemas,
        is_from_zookeeper_release: false,
        max_version: i16::MAX,
        imports: &[],
        changes: &[],
    }
}

/// Everything that is not a request or a response.
pub(super) const RECORDS: &[Module<'_>] = &[
    Module { changes: &[("EntityData", Rename("QuotaEntity"))], ..module("metadata", &["kafka-metadata"]) },
    Module {
        changes: &[
            // `ControlRecord` reads and writes the version.
            ("*.Version", Exclude),
            ("LeaderChangeMessage", Rename("LeaderChange")),
            ("LeaderChangeMessage/Voter", Rename("LeaderChangeVoter")),
            ("Voter.VoterDirectoryId", Ignorable),
            ("SnapshotHeaderRecord", Rename("SnapshotHeader")),
            ("SnapshotFooterRecord", Rename("SnapshotFooter")),
            ("KRaftVersionRecord", Rename("KRaftVersion")),
            ("VotersRecord", Rename("KRaftVoters")),
            ("VotersRecord/Voter", Rename("KRaftVoter")),
            ("Endpoint", Rename("KRaftVoterEndpoint")),
        ],
        ..module(
            "control",
            &[
                "EndTxnMarker",
                "LeaderChangeMessage",
                "SnapshotHeaderRecord",
                "SnapshotFooterRecord",
                "KRaftVersionRecord",
                "VotersRecord",
            ],
        )
    },
    Module {
        changes: &[
            ("DefaultPrincipalData", Rename("Principal")),
            ("*.Type", Rename("kind")),
            ("*.Type", DefaultTo("\"User\".to_owned()")),
            ("*.Name", DefaultTo("\"ANONYMOUS\".to_owned()")),
        ],
        ..module("principal", &["DefaultPrincipalData"])
    },
    Module {
        changes: &[
            // These are version 0 of `OffsetCommitKey` and `OffsetCommitValue`.
            ("LegacyOffsetCommitKey", Exclude),
            ("LegacyOffsetCommitValue", Exclude),
            ("MemberMetadata", Rename("GroupMember")),
            ("PartitionMetadata", Rename("PartitionRacks")),
            ("TopicPartition", Rename("TopicPartitions")),
            ("LastAssignmentConfig", Rename("KeyValue")),
            ("TopicConfig", Rename("KeyValue")),
            ("Endpoint", Rename("UserEndpoint")),
            ("StreamsGroupCurrentMemberAssignmentValue/TaskIds", Rename("AssignedTaskIds")),
            ("StreamsGroupTopologyValue/TopicInfo", Rename("StreamsTopicInfo")),
            // The coordinator does not keep these.
            ("*.AssignmentTimestamp", Omit),
            ("*.StoredDescriptionTopologyEpoch", Omit),
            ("*.FailedDescriptionTopologyEpoch", Omit),
        ],
        ..module("offsets", &["kafka-group-coordinator"])
    },
    Module {
        changes: &[
            ("PartitionsSchema", Rename("TransactionPartitions")),
            ("*.TransactionLastUpdateTimestampMs", Rename("last_update_timestamp")),
            ("*.TransactionStartTimestampMs", Rename("start_timestamp")),
            ("*.PreviousProducerId", Ignorable),
            ("*.NextProducerId", Ignorable),
            ("*.NextProducerEpoch", Ignorable),
            ("*.ClientTransactionVersion", Ignorable),
        ],
        ..module("transactions", &["kafka-transaction-coordinator"])
    },
    Module {
        changes: &[
            ("ShareSnapshotKey", Rename("SharePartitionKey")),
            ("ShareUpdateKey", Rename("SharePartitionKey")),
        ],
        ..module("share_state", &["kafka-share-coordinator"])
    },
];

/// The APIs that have plain structs.
pub(super) const APIS: &[Module<'_>] = &[
    Module {
        is_from_zookeeper_release: true,
        changes: &[
            ("RemainingPartition", Rename("ControlledShutdownRemainingPartition")),
            ("*.Type", Rename("request_type")),
            ("*.Type", Ignorable),
            ("*.LeaderRecoveryState", Ignorable),
        ],
        ..module(
            "control_requests",
            &[
                "LeaderAndIsrRequest",
                "LeaderAndIsrResponse",
                "StopReplicaRequest",
                "StopReplicaResponse",
                "UpdateMetadataRequest",
                "UpdateMetadataResponse",
                "ControlledShutdownRequest",
                "ControlledShutdownResponse",
            ],
        )
    },
    Module {
        is_from_zookeeper_release: true,
        max_version: 0,
        ..module("list_offsets_v0", &["ListOffsetsRequest", "ListOffsetsResponse"])
    },
    module("write_txn_markers", &["WriteTxnMarkersRequest", "WriteTxnMarkersResponse"]),
    Module {
        changes: &[("*.ErrorMessage", DefaultTo("Some(String::new())"))],
        ..module("unregister_controller", &["UnregisterControllerRequest", "UnregisterControllerResponse"])
    },
    module("share_fetch", &["ShareFetchRequest", "ShareFetchResponse"]),
    Module {
        imports: &[("share_fetch", &["AcknowledgementBatch", "LeaderIdAndEpoch", "NodeEndpoint"])],
        ..module("share_acknowledge", &["ShareAcknowledgeRequest", "ShareAcknowledgeResponse"])
    },
    Module {
        imports: &[("share_state", &["StateBatch"])],
        ..module("write_share_group_state", &["WriteShareGroupStateRequest", "WriteShareGroupStateResponse"])
    },
    module(
        "read_share_group_state_summary",
        &["ReadShareGroupStateSummaryRequest", "ReadShareGroupStateSummaryResponse"],
    ),
    module(
        "describe_share_group_offsets",
        &["DescribeShareGroupOffsetsRequest", "DescribeShareGroupOffsetsResponse"],
    ),
    Module {
        imports: &[("offsets", &["KeyValue", "Subtopology", "TaskIds", "UserEndpoint"])],
        changes: &[
            ("TopicInfo", Rename("StreamsTopicInfo")),
            ("Endpoint", Rename("UserEndpoint")),
            ("TopicPartition", Rename("NamedPartitions")),
            ("*.Status", DefaultTo("Some(Vec::new())")),
            ("*.AcceptableRecoveryLagLegacy", Rename("acceptable_recovery_lag")),
            ("*.AcceptableRecoveryLagLegacy", Ignorable),
            ("*.AcceptableRecoveryLag", Omit),
            ("*.TopologyDescriptionRequired", Omit),
        ],
        ..module(
            "streams_group_heartbeat",
            &["StreamsGroupHeartbeatRequest", "StreamsGroupHeartbeatResponse"],
        )
    },
    Module {
        changes: &[
            ("TopologyDescriptionSubtopology", Rename("DescribedGraph")),
            ("TopologyDescriptionNode", Rename("Node")),
            ("TopologyDescriptionGlobalStore", Rename("GlobalStore")),
        ],
        ..module(
            "streams_group_topology_description_update",
            &[
                "StreamsGroupTopologyDescriptionUpdateRequest",
                "StreamsGroupTopologyDescriptionUpdateResponse",
            ],
        )
    },
    Module {
        imports: &[
            ("offsets", &["KeyValue", "StreamsTopicInfo", "TaskIds", "UserEndpoint"]),
            ("streams_group_heartbeat", &["TaskOffset"]),
            ("streams_group_topology_description_update", &["TopologyDescription"]),
        ],
        changes: &[
            ("Topology", Rename("DescribedTopology")),
            ("Subtopology", Rename("DescribedSubtopology")),
            ("TopicInfo", Rename("StreamsTopicInfo")),
            ("Endpoint", Rename("UserEndpoint")),
        ],
        ..module("streams_group_describe", &["StreamsGroupDescribeRequest", "StreamsGroupDescribeResponse"])
    },
];
