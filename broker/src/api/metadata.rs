//! Metadata (key 3), versions 0-13.
//!
//! - In v0, an empty list of topics means all topics. From v1, an empty list means no topics, and null means
//!   all.
//! - If a topic does not exist and may be auto-created, this broker creates it, and responds once the topic
//!   is ready for use. Apache Kafka instead responds immediately with UNKNOWN_TOPIC_OR_PARTITION, or with
//!   LEADER_NOT_AVAILABLE in ZooKeeper mode. This broker can be configured to do the same ([`net::dev::Waits`]).
//! - The response has the advertised addresses of the listener that received the request.
//! - v0 has no field for offline replicas, so it omits unreachable replicas and reports
//!   REPLICA_NOT_AVAILABLE.
//! - A client without the Describe permission cannot find out whether a topic exists. Auto-creating a topic
//!   also requires the Create permission.
//!
//! Changes by version:
//! - v4 adds `allow_auto_topic_creation`.
//! - v8 adds the authorized operations. Those for the cluster exist only up to v10.
//! - v10 adds topic ids, and v12 can look up topics by id.
//! - v13 adds a top-level error code.

use std::collections::BTreeSet;
use std::sync::Arc;

use metadata::authorizer::{Access, Resource, split_off};
use metadata::image::{MetadataImage, TopicImage};
use metadata::partition::PartitionRegistration;
use protocol::acl::Operation;
use protocol::long_response::List;
use protocol::memory::Shortage;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

use crate::api::Client;
use crate::cluster::auto_topics::{self, AutoTopics};
use crate::metadata_cache::{MetadataCache, is_internal};

/// The value of an authorized operations field if the client did not request it.
pub(crate) const NO_AUTHORIZED_OPERATIONS: i32 = i32::MIN;
/// The memory of the lists of replicas in a partition's entry.
const REPLICA_LISTS_BYTES: usize = 64;

/// Describes the brokers and the requested topics.
pub(crate) async fn handle(
    metadata: Arc<MetadataCache>,
    auto_topics: Arc<AutoTopics>,
    client: Client,
    request: MetadataRequest,
) -> Result<MetadataResponse, Shortage> {
    if let 10 | 11 = client.version
        && let Some(topics) = &request.topics
        && topics.iter().any(|topic| topic.name.is_none() || !topic.topic_id.is_nil())
    {
        return Ok(lookup_by_id_error(topics));
    }

    let mut requested = Requested::of(&request, client.version);
    let mut forbidden = Vec::new();
    let (mut image, mut missing_error) = (metadata.image(), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    if let Requested::Topics(topics) = &mut requested {
        // Authorize before auto-creation, so that a client cannot create a topic that it may not describe.
        if client.access.is_limited() {
            forbidden = split_off(topics, |topic| may_see(&client.access, &image, topic));
        }

        // Auto-create the missing topics. This needs Create on either the cluster or the topic.
        if request.allow_auto_topic_creation && auto_topics.are_enabled() {
            let is_missing =
                |t: &RequestedTopic| t.name.as_ref().is_some_and(|name| image.topics.by_name(name).is_none());
            if topics.iter().any(is_missing) && !client.access.may_also(Operation::Create, Resource::CLUSTER)
            {
                let may_create = |t: &RequestedTopic| may(&client.access, Operation::Create, t.name.as_ref());
                forbidden.extend(split_off(topics, |topic| !is_missing(topic) || may_create(topic)));
            }

            // `create_for_request` returns false if it is configured not to wait for the new topics. In that
            // case keep the old metadata image, even if the topics exist by now. The client then gets the
            // error for a missing topic, as it would from Kafka.
            let missing = topics.iter().filter(|t| is_missing(t)).filter_map(|t| t.name.as_ref());
            let missing: Vec<_> = missing.map(ToString::to_string).collect();
            if !missing.is_empty() {
                if auto_topics.create_for_request(client.requester(), &missing).await {
                    image = metadata.image();
                } else if metadata.is_zookeeper_mode() {
                    missing_error = ErrorCode::LEADER_NOT_AVAILABLE;
                }
            }
        }
    }

    let mut response = MetadataResponse::default()
        .with_brokers(brokers(&image, &client, metadata.node_id))
        .with_cluster_id(Some(StrBytes::from_string(metadata.cluster_id.clone())))
        .with_controller_id(BrokerId(metadata.controller_id(&image)))
        .with_cluster_authorized_operations(
            client.access.cluster_operations(request.include_cluster_authorized_operations),
        );

    // Omit unauthorized topics silently if the client requested all topics. If it named them, they get an
    // authorization error.
    let describe = Describe { image: &image, client: &client, request: &request, missing_error };
    response.topics = match requested {
        Requested::All => {
            let may_describe = |topic: &&Arc<TopicImage>| {
                client.access.may_also(Operation::Describe, Resource::topic(&topic.name))
            };
            collect(image.topics.iter().filter(may_describe).map(|topic| describe.topic(topic)))?
        }
        Requested::Topics(topics) => collect(topics.iter().map(|topic| describe.requested(topic)))?,
    };
    response.topics.extend(forbidden.into_iter().map(|topic| {
        MetadataResponseTopic::default()
            .with_error_code(ErrorCode::TOPIC_AUTHORIZATION_FAILED.code())
            .with_name(topic.name.map(TopicName))
            .with_topic_id(topic.id)
    }));
    Ok(response)
}

fn collect(
    topics: impl Iterator<Item = Result<MetadataResponseTopic, Shortage>>,
) -> Result<Vec<MetadataResponseTopic>, Shortage> {
    let mut list = List::with_capacity(topics.size_hint().0);
    for topic in topics {
        let topic = topic?;
        let bytes = topic.partitions.len() * (size_of::<MetadataResponsePartition>() + REPLICA_LISTS_BYTES);
        list.push(topic, bytes)?;
    }
    Ok(list.into_vec())
}

/// Whether the client may describe this topic. An unknown topic id passes, so the client gets
/// UNKNOWN_TOPIC_ID.
fn may_see(access: &Access, image: &MetadataImage, requested: &RequestedTopic) -> bool {
    let name = requested.name.as_ref().or_else(|| image.topics.by_id(requested.id).map(|topic| &topic.name));
    may(access, Operation::Describe, name)
}

fn may(access: &Access, operation: Operation, name: Option<&StrBytes>) -> bool {
    name.is_none_or(|name| access.may(operation, Resource::topic(name)))
}

/// The error response to a lookup by id in versions 10 and 11, which have a topic id field but do not support
/// such lookups.
fn lookup_by_id_error(topics: &[MetadataRequestTopic]) -> MetadataResponse {
    let topic = |topic: &MetadataRequestTopic| {
        MetadataResponseTopic::default()
            .with_error_code(ErrorCode::INVALID_REQUEST.code())
            .with_name(Some(topic.name.clone().unwrap_or_default()))
            .with_topic_id(topic.topic_id)
    };
    MetadataResponse::default()
        .with_controller_id(BrokerId(-1))
        .with_topics(topics.iter().map(topic).collect())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RequestedTopic {
    name: Option<StrBytes>,
    id: Uuid,
}

enum Requested {
    All,
    Topics(Vec<RequestedTopic>),
}

impl Requested {
    fn of(request: &MetadataRequest, version: i16) -> Self {
        match &request.topics {
            None => Self::All,
            Some(topics) if topics.is_empty() && version == 0 => Self::All,
            // If any topic is given by id, the topics that are given by name are ignored.
            Some(topics) if topics.iter().any(|t| !t.topic_id.is_nil()) => Self::Topics(
                topics
                    .iter()
                    .filter(|t| !t.topic_id.is_nil())
                    .map(|t| RequestedTopic { name: None, id: t.topic_id })
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect(),
            ),
            // Each topic is described once, even if the request names it a million times.
            Some(topics) => Self::Topics(
                topics
                    .iter()
                    .map(|t| RequestedTopic { name: t.name.as_ref().map(|n| n.0.clone()), id: t.topic_id })
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect(),
            ),
        }
    }
}

/// Lists the unfenced brokers. If all brokers are fenced, for example because they are shutting down
/// together, this broker lists itself. An empty list would make librdkafka forget every address and never
/// reconnect.
fn brokers(image: &MetadataImage, client: &Client, own_id: i32) -> Vec<MetadataResponseBroker> {
    let are_all_fenced = MetadataCache::alive(image).next().is_none();
    MetadataCache::alive(image)
        .chain(image.cluster.brokers.get(&own_id).filter(|_| are_all_fenced))
        .filter_map(|broker| {
            let (host, port) = client.address_of(broker)?;
            Some(
                MetadataResponseBroker::default()
                    .with_node_id(BrokerId(broker.id))
                    .with_host(StrBytes::from_string(host))
                    .with_port(port)
                    .with_rack(broker.rack.clone().map(StrBytes::from_string)),
            )
        })
        .collect()
}

struct Describe<'a> {
    image: &'a MetadataImage,
    client: &'a Client,
    request: &'a MetadataRequest,
    /// The error for a topic whose name is valid but that is not in the image.
    missing_error: ErrorCode,
}

impl Describe<'_> {
    fn requested(&self, requested: &RequestedTopic) -> Result<MetadataResponseTopic, Shortage> {
        let found = match &requested.name {
            Some(name) => self.image.topics.by_name(name),
            None => self.image.topics.by_id(requested.id),
        };
        match (found, &requested.name) {
            (Some(topic), _) => self.topic(topic),
            (None, Some(name)) => {
                let error = if auto_topics::is_valid_name(name) {
                    self.missing_error
                } else {
                    ErrorCode::INVALID_TOPIC_EXCEPTION
                };
                Ok(self.missing(error, requested))
            }
            (None, None) => Ok(self.missing(ErrorCode::UNKNOWN_TOPIC_ID, requested)),
        }
    }

    fn missing(&self, error: ErrorCode, requested: &RequestedTopic) -> MetadataResponseTopic {
        MetadataResponseTopic::default()
            .with_error_code(error.code())
            .with_name(match &requested.name {
                Some(name) => Some(TopicName(name.clone())),
                // Before version 12, the name cannot be null.
                None => (self.client.version < 12).then(TopicName::default),
            })
            .with_topic_id(requested.id)
            .with_is_internal(requested.name.as_deref().is_some_and(is_internal))
            .with_topic_authorized_operations(self.operations(requested.name.as_deref()))
    }

    fn operations(&self, topic: Option<&str>) -> i32 {
        let topic = topic.filter(|_| self.request.include_topic_authorized_operations);
        topic.map_or(NO_AUTHORIZED_OPERATIONS, |name| self.client.access.operations(Resource::topic(name)))
    }

    fn topic(&self, topic: &TopicImage) -> Result<MetadataResponseTopic, Shortage> {
        let mut partitions = List::with_capacity(topic.partitions.len());
        for (id, partition) in topic.partitions.iter() {
            partitions.push(self.partition(*id, partition), REPLICA_LISTS_BYTES)?;
        }

        Ok(MetadataResponseTopic::default()
            .with_name(Some(TopicName(topic.name.clone())))
            .with_topic_id(topic.id)
            .with_is_internal(is_internal(&topic.name))
            .with_partitions(partitions.into_vec())
            .with_topic_authorized_operations(self.operations(Some(&topic.name))))
    }

    fn partition(&self, id: i32, p: &PartitionRegistration) -> MetadataResponsePartition {
        let leader = self.image.cluster.broker(p.leader).filter(|broker| !broker.fenced);
        let (replicas, isr) = (self.visible_replicas(&p.replicas), self.visible_replicas(&p.isr));
        let is_complete = replicas.len() == p.replicas.len() && isr.len() == p.isr.len();

        // A leader that lacks the client's listener is unreachable for this client. Versions before 6 get a
        // more general error for that.
        let error = match leader {
            None => ErrorCode::LEADER_NOT_AVAILABLE,
            Some(leader) if leader.listener(&self.client.listener).is_none() => {
                if self.client.version >= 6 {
                    ErrorCode::LISTENER_NOT_FOUND
                } else {
                    ErrorCode::LEADER_NOT_AVAILABLE
                }
            }
            Some(_) if !is_complete => ErrorCode::REPLICA_NOT_AVAILABLE,
            Some(_) => ErrorCode::NONE,
        };

        let has_leader = matches!(error, ErrorCode::NONE | ErrorCode::REPLICA_NOT_AVAILABLE);
        MetadataResponsePartition::default()
            .with_error_code(error.code())
            .with_partition_index(id)
            .with_leader_id(BrokerId(if has_leader { p.leader } else { -1 }))
            .with_leader_epoch(p.leader_epoch)
            .with_replica_nodes(replicas)
            .with_isr_nodes(isr)
            .with_offline_replicas(self.image.cluster.offline_replicas(p).into_iter().map(BrokerId).collect())
    }

    /// The replicas to list in the response. Version 0 omits the unreachable ones.
    fn visible_replicas(&self, replicas: &[i32]) -> Vec<BrokerId> {
        let is_reachable = |id: &&i32| {
            let broker = self.image.cluster.broker(**id).filter(|broker| !broker.fenced);
            broker.is_some_and(|broker| broker.listener(&self.client.listener).is_some())
        };
        replicas
            .iter()
            .filter(|id| self.client.version > 0 || is_reachable(id))
            .copied()
            .map(BrokerId)
            .collect()
    }
}
