//! Shows, creates, changes and deletes topics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::route::Route;

/// The answer of `GET /v1/topics`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TopicList {
    /// All topics, by name. Their configurations are left out.
    pub topics: Vec<TopicView>,
}

/// A topic.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TopicView {
    /// Its name.
    pub topic: String,
    /// Its id.
    pub id: String,
    /// Whether it is one of Kafka's own.
    pub internal: bool,
    /// Its partitions, in order.
    pub partitions: Vec<PartitionView>,
    /// The configurations that are set for this topic. A secret is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configs: Option<BTreeMap<String, Option<String>>>,
    /// The other configurations, which it takes from the brokers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub defaults: Option<BTreeMap<String, Option<String>>>,
}

/// A partition. Its offsets are null unless its leader runs.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionView {
    /// Its number.
    pub partition: i32,
    /// Its leader, if it has one.
    pub leader: Option<i32>,
    /// The epoch of its leader.
    pub leader_epoch: i32,
    /// The nodes with a replica.
    pub replicas: Vec<i32>,
    /// The replicas that are in sync.
    pub isr: Vec<i32>,
    /// The log start offset.
    pub start: Option<i64>,
    /// The high watermark: consumers read up to here.
    pub end: Option<i64>,
}

/// How a topic should be. What is left out stays as it is, and a new topic takes it from the brokers' defaults.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TopicWish {
    /// The number of partitions. It can only grow.
    pub partitions: Option<i32>,
    /// The replication factor. It cannot change.
    pub replicas: Option<i16>,
    /// All configurations of the topic: those that are not named go back to their defaults.
    pub configs: Option<BTreeMap<String, String>>,
}

pub(super) fn routes() -> Vec<Route> {
    Vec::new()
}
