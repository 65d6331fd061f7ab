//! Where the replicas of one topic are stored, and how large each is.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use serde::Serialize;

use crate::problem::Problem;
use crate::source::{LogDirs, Source};

/// A replica on a disk.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReplicaView {
    pub(super) topic: String,
    partition: i32,
    broker: i32,
    dir: String,
    bytes: i64,
    /// Whether it is a copy that will replace the one in another directory.
    is_future: bool,
}

/// The replicas that a broker has reported. They include those of topics that this login may not see.
pub(super) fn in_dirs(broker: i32, dirs: &LogDirs) -> impl Iterator<Item = ReplicaView> {
    dirs.values().flatten().flat_map(move |dir| {
        dir.replicas.iter().map(move |replica| ReplicaView {
            topic: replica.partition.topic.clone(),
            partition: replica.partition.partition,
            broker,
            dir: dir.path.clone(),
            bytes: replica.size,
            is_future: replica.is_future,
        })
    })
}

/// A replica is left out if its broker does not report it.
pub(crate) async fn of_topic(source: &dyn Source, name: &str) -> Result<Vec<ReplicaView>, Problem> {
    let topic = source.find_topic(name).await?;
    let brokers = BTreeSet::from_iter(topic.partitions.iter().flat_map(|partition| &partition.replicas));
    let responses =
        join_all(brokers.into_iter().map(async |id| Some((*id, source.log_dirs(*id).await.ok()?)))).await;

    let replicas = responses.iter().flatten().flat_map(|(id, dirs)| in_dirs(*id, dirs));
    Ok(replicas.filter(|replica| replica.topic == name).collect())
}
