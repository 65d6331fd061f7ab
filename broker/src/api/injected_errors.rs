//! Builds each API's response to an error that a fault injection rule has injected.
//!
//! Each row of the API table refers to the constant in this module that is named after its API key, so a
//! missing constant is a compile error.
//!
//! The error code goes in the fields that Apache Kafka uses when a whole request fails (`getErrorResponse`).
//! Metadata and Fetch use other fields, because clients would discard Kafka's form of those two responses
//! without looking at the error.

use std::collections::{BTreeSet, HashMap};

use ::metadata::authorizer::{Checked, Completion, split_off};
use net::{Outbox, RequestOutcome};
use protocol::messages::*;
use protocol::{ErrorCode, StrBytes};

use super::call::Call;
use super::fill::{fill, push_default};
use super::{api_versions, metadata};
use crate::connection_state::{InjectedError, WHOLE_TOPIC};
use crate::wire::TopicKey;

/// A function that responds to a request with an error. `None` if the API's handler applies the
/// [`InjectedError`] itself.
pub(super) type ErrorResponder = Option<fn(Call, ErrorCode, &mut Outbox) -> RequestOutcome>;

/// Defines an [`ErrorResponder`] constant for each row. A row has the API key, the request type, patterns
/// that bind the request and its version, and the entries for `fill!`.
macro_rules! error_responses {
    ($($key:ident: $request:ident($request_name:pat, $version:pat) { $($entries:tt)* })+) => {$(
        pub(super) const $key: ErrorResponder = Some(|call, code, out| {
            call.respond_with_error::<$request>(code, out, |$request_name, $version, response, code| {
                fill!(response, code, $($entries)*);
            })
        });
    )+};
}

pub(super) const PRODUCE: ErrorResponder = None;
pub(super) const FETCH: ErrorResponder = None;

/// The Metadata response with an injected error. Every topic gets the error, but the brokers are still
/// listed. No topic is auto-created.
pub(super) const METADATA: ErrorResponder = Some(|call, code, out| {
    call.check(|_, _, _| Checked::Allowed)
        .long_deferred(
            |b, client, request: MetadataRequest| {
                let has_code = client.version >= 13;
                let request = request.with_allow_auto_topic_creation(false);
                let response = metadata::handle(b.metadata.clone(), b.auto_topics.clone(), client, request);
                async move {
                    let mut response = response.await?;
                    for topic in &mut response.topics {
                        (topic.error_code, topic.partitions) = (code.code(), Vec::new());
                    }
                    if has_code && (response.topics.is_empty() || code == ErrorCode::REBOOTSTRAP_REQUIRED) {
                        response.error_code = code.code();
                    }
                    Ok(response)
                }
            },
            |a, found| a.topics.iter().map(|t| t.error_code).chain([a.error_code]).for_each(found),
            out,
        )
        .without_retry()
});

pub(super) const API_VERSIONS: ErrorResponder = Some(|call, code, out| {
    if code == ErrorCode::UNSUPPORTED_VERSION {
        // Clients parse an ApiVersions response with UNSUPPORTED_VERSION as version 0, so encode it that way.
        api_versions::unsupported(call.listener(), call.correlation_id(), out);
        return RequestOutcome::Responded;
    }
    call.respond_with_error::<ApiVersionsRequest>(code, out, |_, _, response, code| {
        response.error_code = code.code()
    })
});

// Topics and their partitions.
error_responses! {
    LIST_OFFSETS: ListOffsetsRequest(r, _) {
        topics[t in r.topics] {
            name = t.name; partitions[p in t.partitions] { partition_index = p.partition_index; code; };
        };
    }
    CREATE_TOPICS: CreateTopicsRequest(r, _) { topics[t in r.topics] { name = t.name; error; }; }
    DELETE_TOPICS: DeleteTopicsRequest(r, _) {
        responses[t in r.topics] { name = t.name; topic_id = t.topic_id; error; };
        responses[name in r.topic_names] { name = Some(name); error; };
    }
    CREATE_PARTITIONS: CreatePartitionsRequest(r, _) { results[t in r.topics] { name = t.name; error; }; }
    DELETE_RECORDS: DeleteRecordsRequest(r, _) {
        topics[t in r.topics] {
            name = t.name;
            partitions[p in t.partitions] { partition_index = p.partition_index; low_watermark = -1; code; };
        };
    }
    OFFSET_FOR_LEADER_EPOCH: OffsetForLeaderEpochRequest(r, _) {
        topics[t in r.topics] { topic = t.topic; partitions[p in t.partitions] { partition = p.partition; code; }; };
    }
    DESCRIBE_TOPIC_PARTITIONS: DescribeTopicPartitionsRequest(r, _) {
        topics[t in r.topics] { name = Some(t.name); code; };
    }
    DESCRIBE_PRODUCERS: DescribeProducersRequest(r, _) {
        topics[t in r.topics] { name = t.name; partitions[p in t.partition_indexes] { partition_index = p; error; }; };
    }
    ELECT_LEADERS: ElectLeadersRequest(r, version) {
        if (version >= 1) { code; };
        replica_election_results[t in r.topic_partitions.unwrap_or_default()] {
            topic = t.topic; partition_result[p in t.partitions] { partition_id = p; error; };
        };
    }
    ALTER_PARTITION_REASSIGNMENTS: AlterPartitionReassignmentsRequest(r, _) {
        error;
        responses[t in r.topics] {
            name = t.name; partitions[p in t.partitions] { partition_index = p.partition_index; error; };
        };
    }
    LIST_PARTITION_REASSIGNMENTS: ListPartitionReassignmentsRequest(_, _) { error; }
    ALTER_REPLICA_LOG_DIRS: AlterReplicaLogDirsRequest(r, _) {
        results[t in r.dirs.into_iter().flat_map(|dir| dir.topics)] {
            topic_name = t.name; partitions[p in t.partitions] { partition_index = p; code; };
        };
    }
    DESCRIBE_LOG_DIRS: DescribeLogDirsRequest(_, version) {
        if (version >= 3) { code; };
        // Before version 3 there is no top-level error code, so add a directory entry to carry the error.
        if (version < 3) { results[() in [()]] { code; }; };
    }
}

// Groups and their offsets.
error_responses! {
    FIND_COORDINATOR: FindCoordinatorRequest(r, version) {
        if (version < 4) { node_id = BrokerId(-1); port = -1; error; };
        coordinators[key in r.coordinator_keys] { key = key; node_id = BrokerId(-1); port = -1; error; };
    }
    OFFSET_COMMIT: OffsetCommitRequest(r, _) {
        topics[t in r.topics] {
            topic_id = t.topic_id;
            name = t.name; partitions[p in t.partitions] { partition_index = p.partition_index; code; };
        };
    }
    OFFSET_FETCH: OffsetFetchRequest(r, version) {
        if (version < 2) {
            topics[t in r.topics.unwrap_or_default()] {
                name = t.name;
                partitions[p in t.partition_indexes] { partition_index = p; committed_offset = -1; code; };
            };
        };
        if ((2..8).contains(&version)) { code; };
        groups[g in r.groups] { group_id = g.group_id; code; };
    }
    OFFSET_DELETE: OffsetDeleteRequest(_, _) { code; }
    JOIN_GROUP: JoinGroupRequest(_, version) { code; if (version >= 7) { protocol_name = None; }; }
    HEARTBEAT: HeartbeatRequest(_, _) { code; }
    LEAVE_GROUP: LeaveGroupRequest(_, _) { code; }
    SYNC_GROUP: SyncGroupRequest(_, _) { code; }
    LIST_GROUPS: ListGroupsRequest(_, _) { code; }
    DESCRIBE_GROUPS: DescribeGroupsRequest(r, _) { groups[id in r.groups] { group_id = id; code; }; }
    DELETE_GROUPS: DeleteGroupsRequest(r, _) { results[id in r.groups_names] { group_id = id; code; }; }
    CONSUMER_GROUP_HEARTBEAT: ConsumerGroupHeartbeatRequest(_, _) { error; }
    CONSUMER_GROUP_DESCRIBE: ConsumerGroupDescribeRequest(r, _) { groups[id in r.group_ids] { group_id = id; error; }; }
    STREAMS_GROUP_HEARTBEAT: StreamsGroupHeartbeatRequest(_, _) { error; }
    STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE: StreamsGroupTopologyDescriptionUpdateRequest(_, _) { error; }
    STREAMS_GROUP_DESCRIBE: StreamsGroupDescribeRequest(r, _) { groups[id in r.group_ids] { group_id = id; error; }; }
}

/// Defines the rows for the share coordinator's APIs, whose responses all have the same fields.
macro_rules! share_state_rows {
    ($($key:ident: $request:ident,)+) => {
        error_responses! {$(
            $key: $request(r, _) {
                results[t in r.topics] {
                    topic_id = t.topic_id; partitions[p in t.partitions] { partition = p.partition; error; };
                };
            }
        )+}
    };
}

share_state_rows! {
    INITIALIZE_SHARE_GROUP_STATE: InitializeShareGroupStateRequest,
    READ_SHARE_GROUP_STATE: ReadShareGroupStateRequest,
    WRITE_SHARE_GROUP_STATE: WriteShareGroupStateRequest,
    DELETE_SHARE_GROUP_STATE: DeleteShareGroupStateRequest,
    READ_SHARE_GROUP_STATE_SUMMARY: ReadShareGroupStateSummaryRequest,
}

// Share groups.
error_responses! {
    SHARE_GROUP_HEARTBEAT: ShareGroupHeartbeatRequest(_, _) { error; }
    SHARE_GROUP_DESCRIBE: ShareGroupDescribeRequest(r, _) { groups[id in r.group_ids] { group_id = id; error; }; }
    SHARE_FETCH: ShareFetchRequest(_, _) { error; }
    SHARE_ACKNOWLEDGE: ShareAcknowledgeRequest(_, _) { error; }
    DESCRIBE_SHARE_GROUP_OFFSETS: DescribeShareGroupOffsetsRequest(r, _) {
        groups[g in r.groups] { group_id = g.group_id; error; };
    }
    ALTER_SHARE_GROUP_OFFSETS: AlterShareGroupOffsetsRequest(_, _) { error; }
    DELETE_SHARE_GROUP_OFFSETS: DeleteShareGroupOffsetsRequest(_, _) { error; }
}

// Producers and transactions.
error_responses! {
    INIT_PRODUCER_ID: InitProducerIdRequest(_, _) { producer_epoch = -1; code; }
    ADD_PARTITIONS_TO_TXN: AddPartitionsToTxnRequest(r, version) {
        if (version >= 4) { code; };
        results_by_topic_v3_and_below[t in r.v3_and_below_topics] {
            name = t.name;
            results_by_partition[p in t.partitions] { partition_index = p; code in partition_error_code; };
        };
    }
    ADD_OFFSETS_TO_TXN: AddOffsetsToTxnRequest(_, _) { code; }
    END_TXN: EndTxnRequest(_, _) { code; }
    WRITE_TXN_MARKERS: WriteTxnMarkersRequest(r, _) {
        markers[m in r.markers] {
            producer_id = m.producer_id;
            topics[t in m.topics] { name = t.name; partitions[p in t.partition_indexes] { partition_index = p; code; }; };
        };
    }
    TXN_OFFSET_COMMIT: TxnOffsetCommitRequest(r, _) {
        topics[t in r.topics] {
            topic_id = t.topic_id;
            name = t.name; partitions[p in t.partitions] { partition_index = p.partition_index; code; };
        };
    }
    DESCRIBE_TRANSACTIONS: DescribeTransactionsRequest(r, _) {
        transaction_states[id in r.transactional_ids] { transactional_id = id; code; };
    }
    LIST_TRANSACTIONS: ListTransactionsRequest(_, _) { code; }
}

// Authentication, permissions and quotas.
error_responses! {
    SASL_HANDSHAKE: SaslHandshakeRequest(_, _) { code; }
    SASL_AUTHENTICATE: SaslAuthenticateRequest(_, _) { error; }
    DESCRIBE_ACLS: DescribeAclsRequest(_, _) { error; }
    CREATE_ACLS: CreateAclsRequest(r, _) { results[_ in r.creations] { error; }; }
    DELETE_ACLS: DeleteAclsRequest(r, _) { filter_results[_ in r.filters] { error; }; }
    CREATE_DELEGATION_TOKEN: CreateDelegationTokenRequest(_, _) { code; }
    RENEW_DELEGATION_TOKEN: RenewDelegationTokenRequest(_, _) { code; }
    EXPIRE_DELEGATION_TOKEN: ExpireDelegationTokenRequest(_, _) { code; }
    DESCRIBE_DELEGATION_TOKEN: DescribeDelegationTokenRequest(_, _) { code; }
    DESCRIBE_USER_SCRAM_CREDENTIALS: DescribeUserScramCredentialsRequest(r, _) {
        error; results[u in r.users.unwrap_or_default()] { user = u.name; error; };
    }
    ALTER_USER_SCRAM_CREDENTIALS: AlterUserScramCredentialsRequest(r, _) {
        results[name in users(r)] { user = name; error; };
    }
    DESCRIBE_CLIENT_QUOTAS: DescribeClientQuotasRequest(_, _) { entries = None; error; }
    ALTER_CLIENT_QUOTAS: AlterClientQuotasRequest(r, _) {
        entries[e in r.entries] {
            entity[part in e.entity] { entity_type = part.entity_type; entity_name = part.entity_name; }; error;
        };
    }
}

/// The distinct users whose credentials a request changes.
fn users(request: AlterUserScramCredentialsRequest) -> BTreeSet<StrBytes> {
    let deleted = request.deletions.into_iter().map(|deletion| deletion.name);
    deleted.chain(request.upsertions.into_iter().map(|upsertion| upsertion.name)).collect()
}

// The cluster and its configuration.
error_responses! {
    DESCRIBE_CONFIGS: DescribeConfigsRequest(r, _) {
        results[c in r.resources] { resource_type = c.resource_type; resource_name = c.resource_name; error; };
    }
    ALTER_CONFIGS: AlterConfigsRequest(r, _) {
        responses[c in r.resources] { resource_type = c.resource_type; resource_name = c.resource_name; error; };
    }
    INCREMENTAL_ALTER_CONFIGS: IncrementalAlterConfigsRequest(r, _) {
        responses[c in r.resources] { resource_type = c.resource_type; resource_name = c.resource_name; error; };
    }
    LIST_CONFIG_RESOURCES: ListConfigResourcesRequest(_, _) { code; }
    DESCRIBE_CLUSTER: DescribeClusterRequest(_, _) { error; }
    DESCRIBE_QUORUM: DescribeQuorumRequest(_, _) { error; }
    UPDATE_FEATURES: UpdateFeaturesRequest(_, _) { error; }
    UNREGISTER_BROKER: UnregisterBrokerRequest(_, _) { error; }
    UNREGISTER_CONTROLLER: UnregisterControllerRequest(_, _) { error; }
    ADD_RAFT_VOTER: AddRaftVoterRequest(_, _) { error; }
    REMOVE_RAFT_VOTER: RemoveRaftVoterRequest(_, _) { error; }
}

// Requests between nodes in ZooKeeper mode.
error_responses! {
    LEADER_AND_ISR: LeaderAndIsrRequest(r, _) {
        code;
        topics[t in r.topic_states] {
            topic_id = t.topic_id;
            partition_errors[p in t.partition_states] { partition_index = p.partition_index; code; };
        };
    }
    // Set only the top-level error. Each partition error would repeat its topic's name, which could make the
    // response much larger than the request.
    STOP_REPLICA: StopReplicaRequest(_, _) { code; }
    UPDATE_METADATA: UpdateMetadataRequest(_, _) { code; }
    CONTROLLED_SHUTDOWN: ControlledShutdownRequest(_, _) { code; }
    ALTER_PARTITION: AlterPartitionRequest(_, _) { code; }
    ALLOCATE_PRODUCER_IDS: AllocateProducerIdsRequest(_, _) { code; }
}

/// Removes the topics with an injected error from a request. Returns a function that adds their errors to the
/// response.
pub(super) fn metadata_topics(
    injected_error: &InjectedError,
    request: &mut MetadataRequest,
) -> Completion<MetadataResponse> {
    let (code, topics) = (injected_error.code, request.topics.get_or_insert_default());
    let failed = split_off(topics, |topic| {
        let key = match topic.name.as_ref().filter(|_| topic.topic_id.is_nil()) {
            Some(name) => TopicKey::Name(name.as_str().into()),
            None => TopicKey::Id(topic.topic_id),
        };
        !injected_error.affects(&key, WHOLE_TOPIC)
    });

    let is_none_left = topics.is_empty();
    Box::new(move |response| {
        // If every topic was removed from the request, the handler got an empty list, which in version 0
        // means all topics. The client did not request those topics, so drop them from the response.
        if is_none_left {
            response.topics.clear();
        }
        fill!(response, code, topics[t in failed] { name = t.name; topic_id = t.topic_id; code; };);
    })
}

macro_rules! partial_failures {
    ($($name:ident($request:ty) -> $response:ty;)+) => {$(
        /// Removes the partitions with an injected error from a request. Returns a function that adds their
        /// errors to the response.
        pub(super) fn $name(injected_error: &InjectedError, request: &mut $request) -> Completion<$response> {
            let (code, mut failed_topics) = (injected_error.code, Vec::new());
            request.topics.retain_mut(|topic| {
                let key = TopicKey::Name(topic.name.as_str().into());
                let failed = split_off(&mut topic.partitions, |p| !injected_error.affects(&key, p.partition_index));
                failed_topics.extend((!failed.is_empty()).then(|| (topic.name.clone(), failed)));
                !topic.partitions.is_empty()
            });

            Box::new(move |response| {
                // Add the errors to the topic's existing entry, because some clients keep only one entry per
                // topic.
                let indexes: HashMap<_, usize> = response.topics.iter().map(|topic| topic.name.clone()).zip(0..).collect();
                for (name, failed) in failed_topics {
                    let topic = match indexes.get(&name) {
                        Some(at) => &mut response.topics[*at],
                        None => push_default(&mut response.topics),
                    };
                    fill!(topic, code, name = name; partitions[p in failed] { partition_index = p.partition_index; code; };);
                }
            })
        }
    )+};
}

partial_failures! {
    list_offsets(ListOffsetsRequest) -> ListOffsetsResponse;
    offset_commit(OffsetCommitRequest) -> OffsetCommitResponse;
}
