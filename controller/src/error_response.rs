//! Error responses for requests that get no decision, for example because this controller is not the active
//! one.

use std::collections::BTreeSet;

use metadata::tokens::TokenRequest as _;
use protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use protocol::messages::alter_configs_response::AlterConfigsResourceResponse as LegacyResult;
use protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use protocol::messages::create_acls_response::AclCreationResult;
use protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use protocol::messages::{
    AllocateProducerIdsResponse, AlterClientQuotasRequest, AlterClientQuotasResponse, AlterConfigsResponse,
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, AlterPartitionResponse,
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AssignReplicasToDirsResponse,
    BrokerHeartbeatResponse, BrokerRegistrationResponse, ControllerRegistrationResponse, CreateAclsResponse,
    CreatePartitionsResponse, CreateTopicsResponse, DeleteAclsResponse, DeleteTopicsResponse,
    ElectLeadersRequest, ElectLeadersResponse, IncrementalAlterConfigsResponse,
    ListPartitionReassignmentsResponse, UnregisterBrokerResponse, UnregisterControllerResponse,
    UpdateFeaturesResponse,
};

use crate::api_error::ApiError;
use crate::event::{Request, Response, SteerPartitionResponse};

/// Builds a response to `request` with `error` in every field that can hold one.
pub(crate) fn reject(version: i16, request: &Request, error: &ApiError) -> Response {
    let code = error.code();
    let message = error.wire_message();
    match request {
        Request::CreateTopics(request) => {
            let results = request.topics.iter().map(|topic| {
                CreatableTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
                    .with_configs(Some(Vec::new()))
            });
            CreateTopicsResponse::default().with_topics(results.collect()).into()
        }
        Request::DeleteTopics(request) => {
            let results = request.topics.iter().map(|topic| {
                DeletableTopicResult::default().with_name(topic.name.clone()).with_topic_id(topic.topic_id)
            });
            let named = request
                .topic_names
                .iter()
                .map(|name| DeletableTopicResult::default().with_name(Some(name.clone())));
            let results = results.chain(named);
            let results =
                results.map(|result| result.with_error_code(code).with_error_message(message.clone()));
            DeleteTopicsResponse::default().with_responses(results.collect()).into()
        }
        Request::CreatePartitions(request) => {
            let results = request.topics.iter().map(|topic| {
                CreatePartitionsTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            CreatePartitionsResponse::default().with_results(results.collect()).into()
        }
        Request::AlterConfigs(request) => {
            let results = request.resources.iter().map(|resource| {
                LegacyResult::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            AlterConfigsResponse::default().with_responses(results.collect()).into()
        }
        Request::IncrementalAlterConfigs(request) => {
            let results = request.resources.iter().map(|resource| {
                AlterConfigsResourceResponse::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            });
            IncrementalAlterConfigsResponse::default().with_responses(results.collect()).into()
        }
        Request::ElectLeaders(request) => reject_elections(version, request, error).into(),
        Request::AlterClientQuotas(request) => reject_quotas(request, error).into(),
        Request::AlterUserScramCredentials(request) => reject_credentials(request, error).into(),
        Request::CreateAcls(request) => {
            let failure = AclCreationResult::default().with_error_code(code).with_error_message(message);
            let results = vec![failure; request.creations.len()];
            CreateAclsResponse::default().with_results(results).into()
        }
        Request::DeleteAcls(request) => {
            let failure = DeleteAclsFilterResult::default().with_error_code(code).with_error_message(message);
            let results = vec![failure; request.filters.len()];
            DeleteAclsResponse::default().with_filter_results(results).into()
        }
        Request::CreateDelegationToken(attributed) => {
            attributed.request.rejection(version, &attributed.by, error.code).into()
        }
        Request::RenewDelegationToken(attributed) => {
            attributed.request.rejection(version, &attributed.by, error.code).into()
        }
        Request::ExpireDelegationToken(attributed) => {
            attributed.request.rejection(version, &attributed.by, error.code).into()
        }
        other => reject_at_top_level(version, other, error),
    }
}

/// The response to ElectLeaders: the error at top level (not in version 0), and for each named partition.
pub(crate) fn reject_elections(
    version: i16,
    request: &ElectLeadersRequest,
    error: &ApiError,
) -> ElectLeadersResponse {
    let topics = request.topic_partitions.iter().flatten().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            PartitionResult::default()
                .with_partition_id(*partition)
                .with_error_code(error.code())
                .with_error_message(error.wire_message())
        });
        ReplicaElectionResult::default()
            .with_topic(topic.topic.clone())
            .with_partition_result(partitions.collect())
    });
    ElectLeadersResponse::default()
        .with_error_code(if version >= 1 { error.code() } else { 0 })
        .with_replica_election_results(topics.collect())
}

fn reject_quotas(request: &AlterClientQuotasRequest, error: &ApiError) -> AlterClientQuotasResponse {
    let entries = request.entries.iter().map(|entry| {
        let parts = entry.entity.iter().map(|part| {
            EntityData::default()
                .with_entity_type(part.entity_type.clone())
                .with_entity_name(part.entity_name.clone())
        });
        EntryData::default()
            .with_error_code(error.code())
            .with_error_message(error.wire_message())
            .with_entity(parts.collect())
    });
    AlterClientQuotasResponse::default().with_entries(entries.collect())
}

fn reject_credentials(
    request: &AlterUserScramCredentialsRequest,
    error: &ApiError,
) -> AlterUserScramCredentialsResponse {
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    let users: BTreeSet<_> = deleted.chain(request.upsertions.iter().map(|one| &one.name)).collect();
    let results = users.into_iter().map(|user| {
        AlterUserScramCredentialsResult::default()
            .with_user(user.clone())
            .with_error_code(error.code())
            .with_error_message(error.wire_message())
    });
    AlterUserScramCredentialsResponse::default().with_results(results.collect())
}

fn reject_reassignments(
    request: &AlterPartitionReassignmentsRequest,
    error: &ApiError,
) -> AlterPartitionReassignmentsResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            ReassignablePartitionResponse::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(error.code())
                .with_error_message(error.wire_message())
        });
        ReassignableTopicResponse::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    AlterPartitionReassignmentsResponse::default()
        .with_error_code(error.code())
        .with_error_message(error.wire_message())
        .with_responses(topics.collect())
}

/// The responses that have an error at top level.
fn reject_at_top_level(version: i16, request: &Request, error: &ApiError) -> Response {
    let code = error.code();
    let message = error.wire_message();
    match request {
        Request::BrokerRegistration(_) => {
            BrokerRegistrationResponse::default().with_error_code(code).with_broker_epoch(-1).into()
        }
        Request::BrokerHeartbeat(_) => BrokerHeartbeatResponse::default().with_error_code(code).into(),
        Request::UnregisterBroker(_) => {
            UnregisterBrokerResponse::default().with_error_code(code).with_error_message(message).into()
        }
        Request::UnregisterController(_) => {
            let error_message = message.map(|message| message.to_string());
            UnregisterControllerResponse { error_code: code, error_message, ..Default::default() }.into()
        }
        Request::AllocateProducerIds(_) => {
            AllocateProducerIdsResponse::default().with_error_code(code).into()
        }
        Request::UpdateFeatures(_) => {
            UpdateFeaturesResponse::default().with_error_code(code).with_error_message(message).into()
        }
        Request::ControllerRegistration(_) => {
            ControllerRegistrationResponse::default().with_error_code(code).with_error_message(message).into()
        }
        Request::AlterPartition(_) => AlterPartitionResponse::default().with_error_code(code).into(),
        Request::AlterPartitionReassignments(request) => reject_reassignments(request, error).into(),
        Request::ListPartitionReassignments(_) => ListPartitionReassignmentsResponse::default()
            .with_error_code(code)
            .with_error_message(message)
            .into(),
        Request::AssignReplicasToDirs(_) => {
            AssignReplicasToDirsResponse::default().with_error_code(code).into()
        }
        Request::SteerPartition(_) => SteerPartitionResponse(Err(error.clone())).into(),
        Request::CreateTopics(_)
        | Request::DeleteTopics(_)
        | Request::CreatePartitions(_)
        | Request::AlterConfigs(_)
        | Request::IncrementalAlterConfigs(_)
        | Request::ElectLeaders(_)
        | Request::AlterClientQuotas(_)
        | Request::AlterUserScramCredentials(_)
        | Request::CreateAcls(_)
        | Request::DeleteAcls(_)
        | Request::CreateDelegationToken(_)
        | Request::RenewDelegationToken(_)
        | Request::ExpireDelegationToken(_) => reject(version, request, error),
    }
}
