//! Authorizes each resource of a request. Unauthorized ones are removed from the request, and get an error in
//! the response.

use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use metadata::MetadataImage;
use metadata::authorizer::{Access, Checked, Resource, split_off};
use net::LogPause;
use protocol::acl::Operation;
use protocol::messages::alter_configs_response::AlterConfigsResourceResponse as LegacyResult;
use protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, CreatePartitionsRequest, CreatePartitionsResponse,
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, TopicName,
};
use protocol::{ErrorCode, Principal, StrBytes};
use tokio::time::Instant;
use uuid::Uuid;

use crate::api_error::ApiError;

const TOPIC_AUTHORIZATION_FAILED: i16 = ErrorCode::TOPIC_AUTHORIZATION_FAILED.code();
/// The first version of CreateTopics whose response includes the configuration of the new topics.
const WITH_SETTINGS: i16 = 5;

/// The advice for nodes that are refused as `User:ANONYMOUS`. Making that a super user would let everyone in.
pub(crate) const AUTHENTICATE_NODES: &str = "make the nodes authenticate on this listener, with SASL or with \
    ssl.client.auth=required, and add the user that they then have to super.users";

/// The context for authorizing a request.
pub(crate) struct Check<'a> {
    pub(crate) access: &'a Access,
    pub(crate) image: &'a MetadataImage,
    pub(crate) version: i16,
    pub(crate) cluster_right_deletes_topics: bool,
}

/// Whether the sender may perform `operation` on the cluster.
///
/// A denied ClusterAction is also logged, with the sender's principal. Only the cluster's own nodes need that
/// permission, so a denial is probably a configuration error, and the error response does not name the
/// principal.
pub(super) fn may_with_cluster(access: &Access, operation: Operation) -> bool {
    static WARNED: LazyLock<LogPause> = LazyLock::new(LogPause::default);
    let may = access.may(operation, Resource::CLUSTER);
    if !may
        && operation == Operation::ClusterAction
        && let Some(sender) = access.requester()
        && WARNED.is_over(Instant::now())
    {
        let (user, host) = (sender.principal.to_string(), sender.host);
        let remedy = match *sender.principal == Principal::anonymous() {
            true => AUTHENTICATE_NODES,
            false => "add this user to super.users on every node",
        };
        tracing::warn!(
            "{user:?} at {host} is refused, because it lacks the ClusterAction permission. If that is a \
             node of this cluster, {remedy}"
        );
    }
    may
}

/// Requires the Create permission on the cluster or on the topic. The response includes a new topic's
/// configuration only if the sender also has the DescribeConfigs permission on that topic.
pub(super) fn create_topics(
    check: &Check<'_>,
    request: &mut CreateTopicsRequest,
) -> Checked<CreateTopicsResponse> {
    let access = check.access;
    let forbidden = match access.may_also(Operation::Create, Resource::CLUSTER) {
        true => Vec::new(),
        false => split_off(&mut request.topics, |t| access.may(Operation::Create, Resource::topic(&t.name))),
    };

    let sees = |name: &TopicName| access.may_also(Operation::DescribeConfigs, Resource::topic(name));
    let names = request.topics.iter().map(|topic| &topic.name);
    let hidden: HashSet<TopicName> = match check.version >= WITH_SETTINGS {
        true => names.filter(|name| !sees(name)).cloned().collect(),
        false => HashSet::new(),
    };

    Checked::partly(move |response: &mut CreateTopicsResponse| {
        for topic in response.topics.iter_mut().filter(|t| t.error_code == 0 && hidden.contains(&t.name)) {
            topic.topic_config_error_code = TOPIC_AUTHORIZATION_FAILED;
            (topic.num_partitions, topic.replication_factor, topic.configs) = (-1, -1, Some(Vec::new()));
        }
        response.topics.extend(forbidden.into_iter().map(|topic| {
            CreatableTopicResult::default()
                .with_name(topic.name)
                .with_error_code(TOPIC_AUTHORIZATION_FAILED)
                .with_error_message(Some(StrBytes::from_static_str("Authorization failed.")))
                .with_configs(Some(Vec::new()))
        }));
    })
}

/// Requires the Delete permission on the topic. Delete on the cluster is enough too if
/// `cluster_right_deletes_topics` is set. If the sender lacks the Describe permission on a topic, the
/// response does not reveal whether that topic exists.
pub(super) fn delete_topics(
    check: &Check<'_>,
    request: &mut DeleteTopicsRequest,
) -> Checked<DeleteTopicsResponse> {
    let access = check.access;
    if check.cluster_right_deletes_topics && access.may_also(Operation::Delete, Resource::CLUSTER) {
        return Checked::Allowed;
    }

    let mut known = BTreeMap::new();
    let mut rights = |name: &str| {
        *known.entry(name.to_owned()).or_insert_with(|| {
            let may = |operation| access.may(operation, Resource::topic(name));
            (may(Operation::Describe), may(Operation::Delete))
        })
    };

    let mut denied = Vec::new();
    let mut deny = |name: Option<TopicName>, id: Uuid, is_described: bool| {
        let is_missing = name.as_ref().is_some_and(|name| check.image.topics.by_name(name).is_none());
        let error = ApiError::of(match is_described && is_missing {
            true => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            false => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        });
        denied.push(
            DeletableTopicResult::default()
                .with_name(name)
                .with_topic_id(id)
                .with_error_code(error.code())
                .with_error_message(error.wire_message()),
        );
    };

    request.topic_names.retain(|name| {
        let (is_described, is_allowed) = rights(name);
        if !(is_described && is_allowed) {
            deny(Some(name.clone()), Uuid::nil(), is_described);
        }
        is_described && is_allowed
    });

    request.topics.retain(|topic| {
        let found = check.image.topics.by_id(topic.topic_id);
        let (is_described, is_allowed) = match (&topic.name, found) {
            (Some(name), _) => rights(name),
            (None, Some(found)) => rights(&found.name),
            // No topic has this id, so there is nothing to hide. Keep the entry, and let the controller
            // report the unknown id.
            (None, None) => (true, true),
        };
        if !(is_described && is_allowed) {
            let found = found.filter(|_| is_described).map(|found| topic_name(&found.name));
            deny(topic.name.clone().or(found), topic.topic_id, is_described);
        }
        is_described && is_allowed
    });

    Checked::partly(move |response: &mut DeleteTopicsResponse| {
        // Sort the results, so that their order does not reveal which topics exist.
        response.responses.extend(denied);
        response.responses.sort_by(|a, b| (&a.name, a.topic_id).cmp(&(&b.name, b.topic_id)));
    })
}

fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

/// Requires Alter on each topic.
pub(super) fn create_partitions(
    check: &Check<'_>,
    request: &mut CreatePartitionsRequest,
) -> Checked<CreatePartitionsResponse> {
    let may = |name: &TopicName| check.access.may(Operation::Alter, Resource::topic(name));
    let forbidden = split_off(&mut request.topics, |topic| may(&topic.name));
    Checked::partly(move |response: &mut CreatePartitionsResponse| {
        response.results.extend(forbidden.into_iter().map(|topic| {
            CreatePartitionsTopicResult::default()
                .with_name(topic.name)
                .with_error_code(TOPIC_AUTHORIZATION_FAILED)
        }));
    })
}

/// Requires AlterConfigs on each resource.
pub(super) fn alter_configs(
    check: &Check<'_>,
    request: &mut AlterConfigsRequest,
) -> Checked<AlterConfigsResponse> {
    let mut denied = Vec::new();
    request.resources.retain(|resource| {
        let (kind, name) = (resource.resource_type, &resource.resource_name);
        let error = check.access.config_error(Operation::AlterConfigs, kind, name);
        denied.extend(error.map(|code| {
            LegacyResult::default()
                .with_resource_type(kind)
                .with_resource_name(name.clone())
                .with_error_code(code.code())
                .with_error_message(Some(StrBytes::from_static_str(code.message())))
        }));
        error.is_none()
    });
    Checked::partly(move |response: &mut AlterConfigsResponse| response.responses.extend(denied))
}

/// Requires AlterConfigs on each resource.
pub(super) fn incremental_alter_configs(
    check: &Check<'_>,
    request: &mut IncrementalAlterConfigsRequest,
) -> Checked<IncrementalAlterConfigsResponse> {
    let mut denied = Vec::new();
    request.resources.retain(|resource| {
        let (kind, name) = (resource.resource_type, &resource.resource_name);
        let error = check.access.config_error(Operation::AlterConfigs, kind, name);
        denied.extend(error.map(|code| {
            AlterConfigsResourceResponse::default()
                .with_resource_type(kind)
                .with_resource_name(name.clone())
                .with_error_code(code.code())
                .with_error_message(Some(StrBytes::from_static_str(code.message())))
        }));
        error.is_none()
    });
    Checked::partly(move |response: &mut IncrementalAlterConfigsResponse| response.responses.extend(denied))
}
