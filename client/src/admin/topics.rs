//! Topics and their partitions.

use std::collections::BTreeMap;

use protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::delete_topics_request::DeleteTopicState;
use protocol::messages::{BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};
use uuid::Uuid;

use super::{Admin, Each};
use crate::client::{about, accepted, timeout_ms};
use crate::error::Result;
use crate::metadata::{Topic, topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// A topic to create with [`Admin::create_topics`].
///
/// ```
/// use minikafka_client::NewTopic;
///
/// let small = NewTopic::new("orders", 1, 1);
/// let placed = NewTopic { assignment: [(0, vec![2, 3])].into(), ..NewTopic::new("payments", -1, -1) };
/// assert_eq!((small.partitions, placed.assignment.len()), (1, 1));
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    /// The name.
    pub name: String,
    /// The number of partitions; -1 for the default of the brokers.
    pub partitions: i32,
    /// The number of replicas of each partition; -1 for the default of the brokers.
    pub replication_factor: i16,
    /// A manual replica assignment, by partition. If set, `partitions` and `replication_factor` must be -1.
    pub assignment: BTreeMap<i32, Vec<i32>>,
    /// Its configuration.
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    /// A topic with the default configuration and automatic replica assignment.
    pub fn new(name: impl Into<String>, partitions: i32, replication_factor: i16) -> Self {
        let (assignment, configs) = (BTreeMap::new(), BTreeMap::new());
        Self { name: name.into(), partitions, replication_factor, assignment, configs }
    }

    /// Sets a topic configuration property.
    ///
    /// ```
    /// # use minikafka_client::NewTopic;
    /// let topic = NewTopic::new("orders", 3, 1).config("cleanup.policy", "compact");
    /// ```
    #[must_use]
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.insert(key.into(), value.into());
        self
    }

    fn to_message(&self) -> CreatableTopic {
        let assignments = self.assignment.iter().map(|(partition, brokers)| {
            CreatableReplicaAssignment::default()
                .with_partition_index(*partition)
                .with_broker_ids(ids(brokers))
        });
        let configs = self.configs.iter().map(|(key, value)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        });
        CreatableTopic::default()
            .with_name(topic_name(&self.name))
            .with_num_partitions(self.partitions)
            .with_replication_factor(self.replication_factor)
            .with_assignments(assignments.collect())
            .with_configs(configs.collect())
    }
}

/// What a new topic would be like, with the cluster's defaults. Brokers before Kafka 2.4 do not say, and neither
/// do others to a user who may not describe the topic's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicPreview {
    /// The number of partitions.
    pub partitions: Option<i32>,
    /// The value of each property.
    pub configs: BTreeMap<String, String>,
}

/// Converts broker ids for a request.
pub(super) fn ids(brokers: &[i32]) -> Vec<BrokerId> {
    brokers.iter().copied().map(BrokerId).collect()
}

impl Admin {
    /// Lists all topics, with their partitions.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for topic in admin.list_topics().await? {
    ///     println!("{} has {} partitions", topic.name, topic.partitions.len());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// No broker responds in time.
    pub async fn list_topics(&self) -> Result<Vec<Topic>> {
        let response = self.client.call_as(Target::Any, |version| about(version, None)).await?;
        accepted("Metadata", &response.node, response.body.error_code, None)?;
        let mut topics: Vec<Topic> = response.body.topics.iter().map(topic).collect();
        topics.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(topics)
    }

    /// Describes these topics, bypassing the metadata cache.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let topics = admin.describe_topics(&["orders"]).await?.all()?;
    /// println!("{:?}", topics[0].1.partitions[0].leader);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// No broker responds in time.
    pub async fn describe_topics(&self, names: &[&str]) -> Result<Each<String, Topic>> {
        let response = self.client.call_as(Target::Any, |version| about(version, Some(names))).await?;
        let each = response.body.topics.iter().map(|found| {
            let result = accepted("Metadata", &response.node, found.error_code, None);
            let topic = topic(found);
            (topic.name.clone(), result.map(|()| topic))
        });
        Ok(each.collect())
    }

    /// Creates topics. Returns their ids.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::NewTopic;
    ///
    /// let orders = NewTopic::new("orders", 3, 1).config("retention.ms", "86400000");
    /// admin.create_topics(&[orders]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller does not respond in time.
    pub async fn create_topics(&self, topics: &[NewTopic]) -> Result<Each<String, Uuid>> {
        self.request_topics(topics, false, |created| created.topic_id).await
    }

    /// Checks whether these topics could be created, without creating them.
    ///
    /// # Errors
    ///
    /// Fails like [`Admin::create_topics`].
    pub async fn check_new_topics(&self, topics: &[NewTopic]) -> Result<Each<String, TopicPreview>> {
        let preview = |checked: &CreatableTopicResult| {
            let configs = checked.configs.iter().flatten();
            let configs = configs.filter_map(|c| Some((c.name.to_string(), c.value.as_ref()?.to_string())));
            TopicPreview {
                partitions: Some(checked.num_partitions).filter(|n| *n > 0),
                configs: configs.collect(),
            }
        };
        self.request_topics(topics, true, preview).await
    }

    async fn request_topics<T>(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
        read: impl Fn(&CreatableTopicResult) -> T,
    ) -> Result<Each<String, T>> {
        let request = CreateTopicsRequest::default()
            .with_topics(topics.iter().map(NewTopic::to_message).collect())
            .with_validate_only(validate_only)
            .with_timeout_ms(timeout_ms(self.client.config().request_timeout));
        let response = self.client.send(Target::Controller, &request).await?;
        let each = response.body.topics.into_iter().map(|t| {
            let result = accepted("CreateTopics", &response.node, t.error_code, t.error_message.as_deref());
            (t.name.to_string(), result.map(|()| read(&t)))
        });
        Ok(each.collect())
    }

    /// Deletes topics with all their records.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.delete_topics(&["orders"]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller does not respond in time.
    pub async fn delete_topics(&self, names: &[&str]) -> Result<Each<String, ()>> {
        let timeout = timeout_ms(self.client.config().request_timeout);
        let request = |version| {
            let request = DeleteTopicsRequest::default().with_timeout_ms(timeout);
            let state = |name: &&str| DeleteTopicState::default().with_name(Some(topic_name(name)));
            if version < 6 {
                request.with_topic_names(names.iter().map(|name| topic_name(name)).collect())
            } else {
                request.with_topics(names.iter().map(state).collect())
            }
        };

        let response = self.client.call_as(Target::Controller, request).await?;
        let each = response.body.responses.into_iter().map(|t| {
            let result = accepted("DeleteTopics", &response.node, t.error_code, t.error_message.as_deref());
            (t.name.map(|name| name.to_string()).unwrap_or_default(), result)
        });
        Ok(each.collect())
    }

    /// Increases a topic's partition count to `count`. `assignment` optionally lists the replicas of each new
    /// partition.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.create_partitions("orders", 12, None).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller rejects the request, or does not respond in time.
    pub async fn create_partitions(
        &self,
        topic: &str,
        count: i32,
        assignment: Option<&[Vec<i32>]>,
    ) -> Result<()> {
        let brokers =
            |brokers: &Vec<i32>| CreatePartitionsAssignment::default().with_broker_ids(ids(brokers));
        let topic = CreatePartitionsTopic::default()
            .with_name(topic_name(topic))
            .with_count(count)
            .with_assignments(assignment.map(|new| new.iter().map(brokers).collect()));
        let request = CreatePartitionsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(timeout_ms(self.client.config().request_timeout));

        let response = self.client.send(Target::Controller, &request).await?;
        response.body.results.iter().try_for_each(|t| {
            accepted("CreatePartitions", &response.node, t.error_code, t.error_message.as_deref())
        })
    }
}
