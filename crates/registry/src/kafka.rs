//! The registry's topic on any Kafka cluster, reached as a client.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Once;
use std::time::Duration;

use client::{Alteration, Client, NewTopic, Node, OffsetAt, Resource, Target, TopicPartition};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use net::client::{ClientError, Connection};
use protocol::ErrorCode;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{
    DescribeConfigsRequest, FetchRequest, FetchResponse, ProduceRequest, ProduceResponse, TopicName,
};
use uuid::Uuid;

use crate::fencing;
use crate::service::{Fetched, SYNC_CONFIG, Syncs, Topic, TopicDescription, TopicError};

const FETCH_BYTES: i32 = 1024 * 1024;
/// From this version on, Fetch identifies a topic by its id.
const FETCH_WITH_IDS: i16 = 13;
const FETCH_VERSIONS: RangeInclusive<i16> = 4..=FETCH_WITH_IDS;
/// Version 13 identifies the topic by its id, so the write cannot reach another topic with the same name.
const PRODUCE_VERSIONS: RangeInclusive<i16> = 3..=13;
const DESCRIBE_CONFIGS_VERSIONS: RangeInclusive<i16> = 1..=4;
const BROKER_RESOURCE: i8 = 4;
/// How often a topic with too few replicas looks for new brokers.
const REPLICATION_CHECK: Duration = Duration::from_secs(5);

/// A topic and the client that reaches it.
pub(crate) struct KafkaTopic {
    client: Client,
    name: String,
    replicas: i16,
    /// Each kind of warning is logged once, because requests repeat the check.
    unchecked_warning: Once,
    rejection_warning: Once,
    unsynced_warning: Once,
}

impl From<client::Error> for TopicError {
    fn from(error: client::Error) -> Self {
        match error {
            client::Error::Authentication { .. } | client::Error::Tls { .. } => Self::permanent(error),
            // Its code alone can look final, such as BROKER_NOT_AVAILABLE for a broker that is still
            // starting.
            _ if error.is_retriable() => Self::new(error, None),
            _ => Self::new(&error, error.code()),
        }
    }
}

impl From<ClientError> for TopicError {
    fn from(error: ClientError) -> Self {
        Self::new(error, None)
    }
}

impl KafkaTopic {
    /// The topic gets `replicas` replicas, or one on each broker while there are fewer.
    pub(crate) fn new(client: Client, name: &str, replicas: i16) -> Self {
        Self {
            client,
            name: name.to_owned(),
            replicas,
            unchecked_warning: Once::new(),
            rejection_warning: Once::new(),
            unsynced_warning: Once::new(),
        }
    }

    fn fetch_request(&self, version: i16, id: Uuid, offset: i64) -> FetchRequest {
        let partition =
            FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(FETCH_BYTES);
        let topic = FetchTopic::default().with_partitions(vec![partition]);
        FetchRequest::default().with_topics(vec![match version {
            FETCH_WITH_IDS.. => topic.with_topic_id(id),
            _ => topic.with_topic(TopicName(self.name.clone().into())),
        }])
    }

    async fn find(&self) -> Result<Option<client::Topic>, TopicError> {
        match self.client.admin().describe_topics(&[&self.name]).await?.all() {
            Ok(mut found) => Ok(found.pop().map(|(_, topic)| topic)),
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    async fn create_as(&self, topic: NewTopic) -> Result<(), client::Error> {
        match self.client.admin().create_topics(&[topic]).await?.all() {
            Err(error) if error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Err(error),
            _ => Ok(()),
        }
    }

    /// Starts a reassignment if that gives the topic more replicas. Returns whether it has enough. Only brokers
    /// that are not in `offered` get one, so that a replica which an operator removes stays away.
    async fn add_replicas(&self, offered: &mut BTreeSet<i32>) -> Result<bool, TopicError> {
        let Some(partition) = self.find().await?.and_then(|topic| topic.partitions.first().cloned()) else {
            return Ok(false);
        };
        let wanted = usize::from(self.replicas.unsigned_abs());
        if partition.replicas.len() >= wanted {
            return Ok(true);
        }

        let admin = self.client.admin();
        offered.extend(&partition.replicas);
        let mut brokers = admin.describe_cluster().await?.nodes;
        brokers.retain(|node| partition.replicas.contains(&node.id) || !offered.contains(&node.id));
        let replicas = with_more_replicas(&partition.replicas, &brokers, wanted);
        let name = TopicPartition::new(&self.name, 0);
        if replicas != partition.replicas
            && admin.list_reassignments(Some(std::slice::from_ref(&name))).await?.is_empty()
        {
            tracing::info!("Adding replicas to {}: it will be on the brokers {replicas:?}", self.name);
            admin.alter_reassignments(&[(name, Some(replicas))].into()).await?.all()?;
        }
        Ok(false)
    }

    /// Runs before each write, because brokers can differ, and their configs can change.
    async fn check_fencing(&self, broker: i32, connection: &Connection) -> Result<(), TopicError> {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(BROKER_RESOURCE)
            .with_resource_name(broker.to_string().into())
            .with_configuration_keys(Some(fencing::KEYS.map(Into::into).into()));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let (_, response) = connection.request(DESCRIBE_CONFIGS_VERSIONS, |_| request).await?;

        let result = response.results.into_iter().next().unwrap_or_default();
        match ErrorCode(result.error_code) {
            ErrorCode::NONE => {}
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => self.unchecked_warning.call_once(|| {
                tracing::warn!(
                    "Cannot check that producer.id.expiration.ms is more than twice connections.max.idle.ms. \
                     Allow DescribeConfigs on the cluster"
                );
            }),
            code => return Err(TopicError::new(format!("DescribeConfigs: {}", code.message()), None)),
        }

        let config =
            |key: &str| result.configs.iter().find(|entry| *entry.name == *key)?.value.as_ref()?.parse().ok();
        fencing::check(broker, config).map_err(|why| {
            self.rejection_warning.call_once(|| tracing::warn!("Refusing changes, because {why}"));
            TopicError::permanent(why)
        })
    }
}

/// Appends brokers to `current` until there are `wanted`, preferring racks that have no replica.
fn with_more_replicas(current: &[i32], brokers: &[Node], wanted: usize) -> Vec<i32> {
    let mut replicas = current.to_vec();
    while replicas.len() < wanted {
        let (used, free): (Vec<&Node>, Vec<&Node>) =
            brokers.iter().partition(|node| replicas.contains(&node.id));
        let in_rack = |node: &Node| used.iter().filter(|other| other.rack == node.rack).count();
        let Some(next) = free.into_iter().min_by_key(|node| (in_rack(node), node.id)) else { break };
        replicas.push(next.id);
    }
    replicas
}

/// Whether the cluster lets nobody set a config. Managed services decide for themselves when they sync.
fn is_unsupported_config(error: &client::Error) -> bool {
    matches!(error.code(), Some(ErrorCode::POLICY_VIOLATION | ErrorCode::INVALID_CONFIG))
}

impl Topic for KafkaTopic {
    fn name(&self) -> &str {
        &self.name
    }

    fn cluster_id(&self) -> BoxFuture<'_, Result<String, TopicError>> {
        async { Ok(self.client.admin().describe_cluster().await?.cluster_id) }.boxed()
    }

    fn describe(&self) -> BoxFuture<'_, Result<Option<TopicDescription>, TopicError>> {
        let describe = async {
            let (admin, Some(topic)) = (self.client.admin(), self.find().await?) else { return Ok(None) };

            let configs = admin.describe_configs(&[Resource::Topic(self.name.clone())]).await?.all()?;
            let config =
                |key: &str| configs.iter().flat_map(|(_, entries)| entries).find(|entry| entry.name == key);
            let policy = config("cleanup.policy").and_then(|entry| entry.value.clone()).unwrap_or_default();
            let syncs = config(SYNC_CONFIG.0)
                .map_or(Syncs::No, |entry| Syncs::of(entry.value.as_deref(), entry.source));

            let offsets =
                admin.list_offsets([(TopicPartition::new(&self.name, 0), OffsetAt::Earliest)]).await.all()?;
            let start = offsets.first().and_then(|(_, found)| found.offset).unwrap_or(0);
            Ok(Some(TopicDescription::new(topic.id, topic.partitions.len(), policy, start, syncs)))
        };
        describe.boxed()
    }

    fn create(&self) -> BoxFuture<'_, Result<(), TopicError>> {
        let create = async {
            let admin = self.client.admin();
            let brokers = i16::try_from(admin.describe_cluster().await?.nodes.len()).unwrap_or(i16::MAX);
            if brokers < self.replicas {
                tracing::info!(
                    "Creating {} with {brokers} of {} replicas, until more brokers start",
                    self.name,
                    self.replicas
                );
            }

            let topic = NewTopic::new(&self.name, 1, self.replicas.min(brokers).max(1))
                .config("cleanup.policy", "compact");
            let (key, value) = SYNC_CONFIG;
            match self.create_as(topic.clone().config(key, value)).await {
                Err(error) if is_unsupported_config(&error) => Ok(self.create_as(topic).await?),
                created => Ok(created?),
            }
        };
        create.boxed()
    }

    fn replicate(&self) -> BoxFuture<'_, ()> {
        let replicate = async {
            let mut offered = BTreeSet::new();
            loop {
                match self.add_replicas(&mut offered).await {
                    Ok(true) => return,
                    Err(error) if !error.is_retriable() => {
                        return tracing::warn!(
                            "Cannot give {} its {} replicas: {}. Add them with kafka-reassign-partitions",
                            self.name,
                            self.replicas,
                            error.message
                        );
                    }
                    Ok(false) | Err(_) => tokio::time::sleep(REPLICATION_CHECK).await,
                }
            }
        };
        replicate.boxed()
    }

    fn set_sync_config(&self) -> BoxFuture<'_, Result<(), TopicError>> {
        let set = async {
            let (key, value) = SYNC_CONFIG;
            let change = (key.to_owned(), Alteration::Set(value.to_owned()));
            let changes = [(Resource::Topic(self.name.clone()), vec![change])];
            let Err(error) = self.client.admin().alter_configs(&changes).await?.all() else { return Ok(()) };

            if is_unsupported_config(&error) {
                self.unsynced_warning.call_once(|| {
                    tracing::warn!("The cluster does not allow {key}={value} for {}: {error}", self.name);
                });
                Ok(())
            } else if error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) {
                Err(TopicError::permanent(format!(
                    "it lacks {key}={value}, so a power loss could give a schema's id to another schema. Set \
                     that on the topic, or allow AlterConfigs on it"
                )))
            } else {
                Err(error.into())
            }
        };
        set.boxed()
    }

    fn fetch(&self, id: Uuid, offset: i64) -> BoxFuture<'_, Result<Option<Fetched>, TopicError>> {
        let fetch = async move {
            if self.find().await?.is_none_or(|topic| topic.id != id) {
                return Ok(None);
            }

            let request = |version| self.fetch_request(version, id, offset);
            fetched(self.client.call_as(Target::Leader(&self.name, 0), request).await?.body)
        };
        fetch.boxed()
    }

    /// Checks the end of the log and writes on the same connection, without retries. If this process is
    /// paused in between, the broker closes that connection as idle, before it forgets the producer id of a
    /// competing write.
    fn produce(
        &self,
        request: ProduceRequest,
        end: i64,
    ) -> BoxFuture<'_, Result<ProduceResponse, TopicError>> {
        let produce = async move {
            let id = request.topic_data.first().map(|topic| topic.topic_id).unwrap_or_default();
            let leader = self.find().await?.and_then(|topic| topic.partitions.first()?.leader);
            let leader = leader.ok_or_else(|| TopicError::new("it has no leader", None))?;
            let connection = self.client.connection(Target::Node(leader)).await?;
            self.check_fencing(leader, &connection).await?;

            let (_, response) =
                connection.request(FETCH_VERSIONS, |version| self.fetch_request(version, id, end)).await?;
            if fetched(response)?.is_none_or(|fetched| fetched.high_watermark != end) {
                return Err(TopicError::new("another instance has written first", None));
            }

            Ok(connection.request(PRODUCE_VERSIONS, |_| request).await?.1)
        };
        produce.boxed()
    }
}

/// Returns `None` if the log does not have the offset.
fn fetched(response: FetchResponse) -> Result<Option<Fetched>, TopicError> {
    let partition = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let code = ErrorCode(partition.as_ref().map_or(response.error_code, |partition| partition.error_code));

    match (code, partition) {
        (ErrorCode::NONE, Some(partition)) => {
            Ok(Some(Fetched::new(partition.records.unwrap_or_default(), partition.high_watermark)))
        }
        (ErrorCode::OFFSET_OUT_OF_RANGE, _) => Ok(None),
        _ => Err(TopicError::new(code.message(), Some(code))),
    }
}
