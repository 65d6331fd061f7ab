//! Creates, changes and deletes topics by sending ordinary Kafka requests to the node of the active
//! controller.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use metadata::MetadataImage;
use metadata::config::{topic_key, topic_keys};
use metadata::image::{ConfigResource, TopicImage, resource_type};
use protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::create_partitions_request::CreatePartitionsTopic;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, TopicName,
};
use protocol::{Encodable, ErrorCode, Request, StrBytes};
use serde::Deserialize;
use utoipa::ToSchema;

use super::asking::WRITE_TIMEOUT;
use crate::cluster::Cluster;
use crate::problem::{Problem, unknown};

/// The maximum number of partitions for a topic that is created or grown through the control API.
const PARTITIONS_MAX: i32 = 1_000;
/// The maximum length of a topic property's value, in bytes. A longer value does not fit into its metadata record.
const VALUE_BYTES: usize = i16::MAX as usize;
/// How long a change waits for a controller election, and then for the brokers to apply the change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(3);
const TIMEOUT_MS: i32 = WRITE_TIMEOUT.as_millis() as i32;

/// Topic settings. Omitted settings use the broker defaults for a new topic, and are left unchanged for an existing one.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TopicWish {
    /// The number of partitions, at most 1,000. It can only grow.
    pub partitions: Option<i32>,
    /// The replication factor. It cannot be changed for an existing topic.
    pub replicas: Option<i16>,
    /// The complete set of configuration overrides. Properties that are not listed revert to their defaults.
    pub configs: Option<BTreeMap<String, String>>,
}

impl TopicWish {
    fn check(&self) -> Result<(), Problem> {
        if self.partitions.is_some_and(|count| !(1..=PARTITIONS_MAX).contains(&count)) {
            return Err(Problem::invalid(
                "partitions",
                format!("partitions must be between 1 and {PARTITIONS_MAX}"),
            ));
        }
        if self.replicas.is_some_and(|count| count < 1) {
            return Err(Problem::invalid("replicas", "replicas must be at least 1"));
        }
        for (key, value) in self.configs.iter().flatten() {
            if topic_key(key).is_none() {
                let known = topic_keys().map(|key| key.name);
                return Err(Problem::invalid("configs", unknown(key, "not a topic property", known)));
            }
            if value.len() > VALUE_BYTES {
                return Err(Problem::invalid("configs", format!("{key} exceeds {VALUE_BYTES} bytes")));
            }
        }
        Ok(())
    }

    fn check_change(&self, topic: &TopicImage) -> Result<(), Problem> {
        let partitions = topic.partitions.len();
        // After a reassignment, the partitions can have different numbers of replicas.
        let mut counts = topic.partitions.iter().map(|(index, partition)| (index, partition.replicas.len()));
        let other =
            self.replicas.and_then(|requested| counts.find(|(_, count)| *count != requested as usize));
        let (field, why) = if self.partitions.is_some_and(|requested| (requested as usize) < partitions) {
            ("partitions", format!("the topic has {partitions} partitions, which cannot be reduced"))
        } else if let Some((index, replicas)) = other {
            ("replicas", format!("partition {index} has {replicas} replicas, which this call cannot change"))
        } else {
            return Ok(());
        };
        Err(Problem { status: 409, ..Problem::invalid(field, format!("{why}; delete the topic first")) })
    }

    fn has_configs(&self, image: &MetadataImage, topic: &str) -> bool {
        let set = image.configs.of(&ConfigResource::topic(topic));
        // Creating a topic trims the values, so compare them trimmed.
        let plain =
            |(key, value): (&String, &String)| (key.clone(), value.trim_matches(|c| c <= ' ').to_owned());
        self.configs.as_ref().is_none_or(|requested| requested.iter().map(plain).eq(set.iter().map(plain)))
    }

    fn has_partitions(&self, image: &MetadataImage, topic: &str) -> bool {
        let requested = self.partitions.unwrap_or(1) as usize;
        image.topics.by_name(topic).is_some_and(|topic| topic.partitions.len() >= requested)
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Rejects an internal topic. Groups and transactions would lose their state if its number of partitions changed.
fn reject_internal(topic: &str) -> Result<(), Problem> {
    if broker::reads::is_internal(topic) {
        return Err(Problem::invalid(
            "topic",
            "internal topics are managed by the brokers; only their configs can be changed",
        ));
    }
    Ok(())
}

/// Converts a Kafka error code to a problem. Returns `Ok` for NONE.
pub(in crate::cluster) fn check_code(code: i16, message: Option<&StrBytes>) -> Result<(), Problem> {
    let error = ErrorCode(code);
    let reason: String = message.map_or(error.message(), StrBytes::as_str).chars().take(500).collect();
    let detail = format!("{}: {reason}", error.name());
    Err(match error {
        ErrorCode::NONE => return Ok(()),
        ErrorCode::INVALID_TOPIC_EXCEPTION => Problem::invalid("topic", detail),
        ErrorCode::INVALID_CONFIG => Problem::invalid("configs", detail),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Problem::not_found("topic", detail),
        ErrorCode::MESSAGE_TOO_LARGE
        | ErrorCode::RECORD_LIST_TOO_LARGE
        | ErrorCode::INVALID_RECORD
        | ErrorCode::INVALID_TIMESTAMP => Problem::new(400, detail),
        ErrorCode::REQUEST_TIMED_OUT | ErrorCode::COORDINATOR_NOT_AVAILABLE => {
            Problem::conflict(format!("{detail} {}", dashboard::source::UNCONFIRMED))
        }
        _ => Problem::conflict(detail),
    })
}

impl Cluster {
    pub(in crate::cluster) async fn create_or_update_topic(
        &self,
        name: &str,
        spec: &TopicWish,
    ) -> Result<(), Problem> {
        spec.check()?;
        let is_there = self.newest_metadata()?.topics.by_name(name).is_some();
        if !is_there || spec.partitions.is_some() {
            reject_internal(name)?;
        }

        // If another caller has just created the topic, update it instead.
        if is_there || !self.create_after_deletion(name, spec).await? {
            self.wait_for_metadata(|image| image.topics.by_name(name).is_some()).await;
            self.change_topic(name, spec).await?;
        }
        self.wait_for_metadata(|image| spec.has_partitions(image, name) && spec.has_configs(image, name))
            .await;
        Ok(())
    }

    /// Creates a topic, and leaves an existing one as it is.
    pub(in crate::cluster) async fn create_unless_exists(
        &self,
        name: &str,
        spec: &TopicWish,
    ) -> Result<(), Problem> {
        self.create_after_deletion(name, spec).await?;
        self.wait_for_metadata(|image| image.topics.by_name(name).is_some()).await;
        Ok(())
    }

    /// Like [`Cluster::create_topic`], but first waits if a topic with this name is still being deleted. In ZooKeeper
    /// mode, the name stays in use until every broker that hosted the topic has confirmed the deletion.
    async fn create_after_deletion(&self, name: &str, spec: &TopicWish) -> Result<bool, Problem> {
        let deadline = tokio::time::Instant::now() + CHANGE_TIMEOUT;
        while !self.create_topic(name, spec).await? {
            if !self.setup.has_zookeeper || self.newest_metadata()?.topics.by_name(name).is_some() {
                return Ok(false);
            }
            if tokio::time::Instant::now() >= deadline {
                return Err(Problem::conflict(
                    "the topic is still being deleted. Start and reconnect all nodes that hosted it",
                ));
            }
            // The end of a deletion is not reported, so poll.
            tokio::time::sleep(CHANGE_TIMEOUT / 100).await;
        }
        Ok(true)
    }

    /// Creates a topic. Returns false if it already exists.
    async fn create_topic(&self, name: &str, spec: &TopicWish) -> Result<bool, Problem> {
        let configs = spec.configs.iter().flatten();
        let configs = configs.map(|(key, value)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        });
        let topic = CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_num_partitions(spec.partitions.unwrap_or(-1))
            .with_replication_factor(spec.replicas.unwrap_or(-1))
            .with_configs(configs.collect());
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let results = self.change_metadata(7, request).await?.topics;
        if results.iter().any(|result| result.error_code == ErrorCode::TOPIC_ALREADY_EXISTS.code()) {
            return Ok(false);
        }
        results.iter().try_for_each(|result| check_code(result.error_code, result.error_message.as_ref()))?;
        Ok(true)
    }

    async fn change_topic(&self, name: &str, spec: &TopicWish) -> Result<(), Problem> {
        let image = self.newest_metadata()?;
        let topic =
            image.topics.by_name(name).ok_or_else(|| Problem::conflict("the topic is being deleted"))?;
        spec.check_change(topic)?;

        // AlterConfigs replaces all overrides, so properties that are not listed revert to their defaults.
        if !spec.has_configs(&image, name) {
            let configs = spec.configs.iter().flatten();
            let configs = configs.map(|(key, value)| {
                AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)))
            });
            let resource = AlterConfigsResource::default()
                .with_resource_type(resource_type::TOPIC)
                .with_resource_name(text(name))
                .with_configs(configs.collect());
            let request = AlterConfigsRequest::default().with_resources(vec![resource]);
            for result in self.change_metadata(2, request).await?.responses {
                check_code(result.error_code, result.error_message.as_ref())?;
            }
        }

        if let Some(count) = spec.partitions.filter(|_| !spec.has_partitions(&image, name)) {
            let topic = CreatePartitionsTopic::default()
                .with_name(TopicName(text(name)))
                .with_count(count)
                .with_assignments(None);
            let request =
                CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
            for result in self.change_metadata(3, request).await?.results {
                check_code(result.error_code, result.error_message.as_ref())?;
            }
        }
        Ok(())
    }

    pub(super) async fn remove_topic(&self, topic: &TopicImage) -> Result<(), Problem> {
        reject_internal(&topic.name)?;
        let names = vec![TopicName(topic.name.clone())];
        let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(TIMEOUT_MS);
        for result in self.change_metadata(5, request).await?.responses {
            check_code(result.error_code, result.error_message.as_ref())?;
        }
        self.wait_for_metadata(|image| image.topics.by_id(topic.id).is_none()).await;
        Ok(())
    }

    /// Sends a request to the node of the active controller. The request is handled in-process and is not forwarded
    /// between nodes, so authentication and ACLs do not apply.
    async fn change_metadata<Q>(&self, version: i16, request: Q) -> Result<Q::Response, Problem>
    where
        Q: Request + Encodable + Send + 'static,
        Q::Response: Send,
    {
        self.wait_until(CHANGE_TIMEOUT, || self.controller().is_some()).await;
        let missing = || Problem::conflict("no controller is active; start its node or ZooKeeper");
        self.request_at(self.controller().ok_or_else(missing)?.id(), version, request).await
    }

    /// Waits until the metadata of the running brokers satisfies `is_expected`. A timeout is not an error, because a disconnected broker never catches up.
    async fn wait_for_metadata(&self, is_expected: impl Fn(&MetadataImage) -> bool + Copy) {
        let applied = join_all(self.brokers().map(|(_, broker)| broker.wait_for_image(is_expected)));
        let _ = tokio::time::timeout(CHANGE_TIMEOUT, applied).await;
    }
}
