//! Topics, and the roles of their replicas.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::{Pending, Result};
use crate::http::escaped;
use crate::views::{PartitionInfo, TopicInfo};

impl Cluster {
    /// Creates a topic or changes it, when the result is awaited.
    pub fn topic(&self, name: &str) -> TopicChange<'_> {
        TopicChange { cluster: self, path: format!("topics/{}", escaped(name)), fields: json!({}) }
    }

    /// Deletes a topic.
    pub async fn delete_topic(&self, name: &str) -> Result<()> {
        self.api.order("DELETE", &format!("topics/{}", escaped(name)), Value::Null).await
    }

    /// A partition of a topic.
    pub fn partition(&self, topic: &str, partition: i32) -> Partition<'_> {
        Partition { cluster: self, path: format!("topics/{}/partitions/{partition}", escaped(topic)) }
    }
}

/// How a topic should be. What is left out stays as it is, or has the cluster's default.
#[derive(Debug)]
#[must_use = "no topic is made without `.await`"]
pub struct TopicChange<'a> {
    cluster: &'a Cluster,
    path: String,
    fields: Value,
}

impl TopicChange<'_> {
    setters! {
        /// The number of partitions.
        partitions: i32 => "partitions";
        /// The replicas of each partition.
        replicas: i32 => "replicas";
    }

    /// Sets a key of the topic, such as `retention.ms`.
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

/// Steers a partition.
#[derive(Debug)]
pub struct Partition<'a> {
    cluster: &'a Cluster,
    path: String,
}

impl Partition<'_> {
    /// Its leader, replicas and offsets, as they are now.
    pub async fn info(&self) -> Result<PartitionInfo> {
        self.cluster.api.get(&self.path).await
    }

    /// Makes this node its leader.
    pub async fn move_leader(&self, to: i32) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"leader": to})).await
    }

    /// Keeps all other replicas out of the ISR.
    pub async fn shrink_isr(&self, to: &[i32]) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"isr": to})).await
    }

    /// Lets the replicas that were kept out return.
    pub async fn restore_isr(&self) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"isr": null})).await
    }
}
