//! Topics with their partitions and their configuration.

use std::collections::BTreeMap;

use client::{Topic, TopicPartition};
use metadata::config::ConfigSource;
use serde::Serialize;
use utoipa::ToSchema;

use crate::problem::Problem;
use crate::source::{Logs, Source};

/// The response to `GET /v1/topics`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TopicList {
    /// All topics, sorted by name, without their configurations.
    pub topics: Vec<TopicView>,
}

/// A topic.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TopicView {
    /// The topic name.
    pub topic: String,
    /// The topic id.
    pub id: String,
    /// Whether this is an internal topic, such as `__consumer_offsets`.
    pub internal: bool,
    /// The partitions, sorted by number.
    pub partitions: Vec<PartitionView>,
    /// The topic's configuration overrides. Sensitive values are null.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configs: Option<BTreeMap<String, Option<String>>>,
    /// The remaining configuration, inherited from the brokers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub defaults: Option<BTreeMap<String, Option<String>>>,
}

/// A partition. The offsets are null if its leader is not running.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionView {
    /// The partition number.
    pub partition: i32,
    /// The leader's node id, if the partition has a leader.
    pub leader: Option<i32>,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The node ids of the replicas.
    pub replicas: Vec<i32>,
    /// The node ids of the in-sync replicas.
    pub isr: Vec<i32>,
    /// The log start offset.
    pub start: Option<i64>,
    /// The high watermark: consumers read up to here.
    pub end: Option<i64>,
}

/// All topics.
pub async fn list(source: &dyn Source) -> Result<TopicList, Problem> {
    let topics = source.list_topics(None).await?;
    let logs = source.logs(&topics).await;
    Ok(TopicList { topics: topics.into_iter().map(|topic| view(topic, &logs)).collect() })
}

/// A topic without its configuration.
pub async fn find(source: &dyn Source, name: &str) -> Result<TopicView, Problem> {
    let topic = source.find_topic(name).await?;
    let logs = source.logs(std::slice::from_ref(&topic)).await;
    Ok(view(topic, &logs))
}

/// A topic with its configuration.
pub async fn describe(source: &dyn Source, name: &str) -> Result<TopicView, Problem> {
    let topic = find(source, name).await?;

    let (mut configs, mut defaults) = (BTreeMap::new(), BTreeMap::new());
    for config in source.configs(name).await? {
        let list =
            if config.source == ConfigSource::DynamicTopic as i8 { &mut configs } else { &mut defaults };
        list.insert(config.name, config.value.filter(|_| !config.is_sensitive));
    }
    Ok(TopicView { configs: Some(configs), defaults: Some(defaults), ..topic })
}

/// Refuses a partition that a topic with `count` partitions lacks.
pub fn check_partition(topic: &str, count: usize, partition: i32) -> Result<(), Problem> {
    if usize::try_from(partition).is_ok_and(|index| index < count) {
        return Ok(());
    }
    let last = count.saturating_sub(1);
    Err(Problem::not_found(
        "partition",
        format!("{topic} has no partition {partition}; its partitions are 0 to {last}"),
    ))
}

fn view(topic: Topic, logs: &Logs) -> TopicView {
    let partitions = topic.partitions.into_iter().map(|partition| {
        let log = logs.get(&TopicPartition::new(&topic.name, partition.index));
        PartitionView {
            partition: partition.index,
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            replicas: partition.replicas,
            isr: partition.isr,
            start: log.map(|log| log.start),
            end: log.map(|log| log.end),
        }
    });

    TopicView {
        partitions: partitions.collect(),
        topic: topic.name,
        id: protocol::base64_id(topic.id),
        internal: topic.is_internal,
        configs: None,
        defaults: None,
    }
}
