//! Shows, creates, changes and deletes topics.

pub(super) mod asking;
mod change;

use dashboard::views::topics;
pub use dashboard::views::topics::{PartitionView, TopicList, TopicView};
use hyper::Method;
use serde::Deserialize;
use utoipa::IntoParams;

use self::asking::topic_in;
pub use self::change::TopicWish;
pub(super) use self::change::check_code;
use super::Cluster;
use super::route::{NoParameters, Route};
use crate::problem::Problem;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct TopicInPath {
    /// The name of the topic.
    pub(super) topic: String,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct PartitionInPath {
    /// The name of the topic.
    pub(super) topic: String,
    /// The partition number.
    pub(super) partition: i32,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new((Method::GET, "/v1/topics"), "List topics", |cluster, _: NoParameters| async move {
            cluster.topics().await
        }),
        Route::new(
            (Method::GET, "/v1/topics/{topic}"),
            "Get a topic and its configuration",
            |cluster, path: TopicInPath| async move { cluster.topic(&path.topic).await },
        ),
        Route::with_body(
            (Method::PUT, "/v1/topics/{topic}"),
            "Create or update a topic",
            |cluster, path: TopicInPath, spec: TopicWish| async move {
                cluster.set_topic(&path.topic, &spec).await
            },
        ),
        Route::new(
            (Method::DELETE, "/v1/topics/{topic}"),
            "Delete a topic",
            |cluster, path: TopicInPath| async move { cluster.delete_topic(&path.topic).await },
        ),
        Route::new(
            (Method::GET, "/v1/topics/{topic}/partitions/{partition}"),
            "Get a partition",
            |cluster, path: PartitionInPath| async move { cluster.partition(&path.topic, path.partition).await },
        ),
    ]
}

impl Cluster {
    /// Returns all topics.
    pub async fn topics(&self) -> Result<TopicList, Problem> {
        topics::list(self).await
    }

    /// Returns a topic with its configuration.
    pub async fn topic(&self, name: &str) -> Result<TopicView, Problem> {
        topics::describe(self, name).await
    }

    /// Returns one partition of a topic.
    pub async fn partition(&self, topic: &str, partition: i32) -> Result<PartitionView, Problem> {
        let mut partitions = topics::find(self, topic).await?.partitions;
        topics::check_partition(topic, partitions.len(), partition)?;
        Ok(partitions.swap_remove(partition as usize))
    }

    /// Creates a topic, or updates an existing one to match `spec`.
    pub async fn set_topic(&self, name: &str, spec: &TopicWish) -> Result<TopicView, Problem> {
        self.create_or_update_topic(name, spec).await?;
        self.topic(name).await
    }

    /// Deletes a topic, and returns its state before the deletion.
    pub async fn delete_topic(&self, name: &str) -> Result<TopicView, Problem> {
        let topic = topic_in(&*self.newest_metadata()?, name)?;
        let before = topics::find(self, name).await?;
        self.observe_before_deletion().await;
        self.remove_topic(&topic).await?;
        Ok(before)
    }
}
