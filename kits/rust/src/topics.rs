//! Topics, and the roles of their replicas.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::{Pending, Result};
use crate::http::escaped;
use crate::views::{PartitionInfo, TopicInfo};

impl Cluster {
    /// Returns a builder that creates or updates the topic when awaited.
    pub fn topic(&self, name: &str) -> TopicChange<'_> {
        TopicChange { cluster: self, path: format!("topics/{}", escaped(name)), fields: json!({}) }
    }

    /// Deletes a topic.
    pub async fn delete_topic(&self, name: &str) -> Result<()> {
        self.api.order("DELETE", &format!("topics/{}", escaped(name)), Value::Null).await
    }

    /// Rolls the active segments of a compacted topic, compacts it, and returns the number of removed records.
    pub async fn compact(&self, topic: &str) -> Result<u64> {
        let path = format!("topics/{}/compact", escaped(topic));
        self.api.field(self.api.call("POST", &path, Value::Null).await?, "recordsRemoved")
    }

    /// A partition of a topic.
    pub fn partition(&self, topic: &str, partition: i32) -> Partition<'_> {
        Partition { cluster: self, path: format!("topics/{}/partitions/{partition}", escaped(topic)) }
    }
}

/// Topic settings. Omitted settings use the broker defaults for a new topic, and are left unchanged for an existing one.
#[derive(Debug)]
#[must_use = "the topic is not created or updated without `.await`"]
pub struct TopicChange<'a> {
    cluster: &'a Cluster,
    path: String,
    fields: Value,
}

impl TopicChange<'_> {
    setters! {
        /// The number of partitions.
        partitions: i32 => "partitions";
        /// The replication factor.
        replicas: i32 => "replicas";
    }

    /// Sets a topic property, such as `retention.ms`.
    pub fn config(mut self, key: &str, value: impl ToString) -> Self {
        self.fields["configs"][key] = json!(value.to_string());
        self
    }
}

impl<'a> IntoFuture for TopicChange<'a> {
    type Output = Result<TopicInfo>;
    type IntoFuture = Pending<'a, TopicInfo>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.cluster.api.call("PUT", &self.path, self.fields).await })
    }
}

/// A handle for inspecting a partition and changing its leader or ISR.
#[derive(Debug)]
pub struct Partition<'a> {
    cluster: &'a Cluster,
    path: String,
}

impl Partition<'_> {
    /// Returns the partition's current leader, replicas and offsets.
    pub async fn info(&self) -> Result<PartitionInfo> {
        self.cluster.api.get(&self.path).await
    }

    /// Moves the partition's leadership to this node.
    pub async fn move_leader(&self, to: i32) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"leader": to})).await
    }

    /// Makes a replica outside the ISR the leader. The records that it lacks are lost.
    pub async fn elect_unclean_leader(&self, node: i32) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"leader": node, "unclean": true})).await
    }

    /// Restricts the ISR to these nodes until `restore_isr`.
    pub async fn shrink_isr(&self, to: &[i32]) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"isr": to})).await
    }

    /// Lets the replicas removed by `shrink_isr` rejoin the ISR.
    pub async fn restore_isr(&self) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"isr": null})).await
    }
}
