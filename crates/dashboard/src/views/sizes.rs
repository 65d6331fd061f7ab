//! The size of each topic on disk. It is that of the leaders' logs, so it does not change while a follower is
//! down or catches up.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use client::{Topic, TopicPartition};
use futures_util::future::join_all;
use serde::Serialize;

use crate::problem::Problem;
use crate::source::Source;

#[derive(Serialize)]
pub(crate) struct Sizes {
    /// A topic is omitted if the size of one of its partitions is unknown.
    bytes: BTreeMap<String, i64>,
    /// Why a leader has not reported its logs.
    error: Option<String>,
}

/// The size of each log, by broker and partition.
type LogSizes = HashMap<(i32, TopicPartition), i64>;

pub(crate) async fn measure_all(source: &dyn Source) -> Result<Sizes, Problem> {
    let topics = source.list_topics(None).await?;
    let leaders: BTreeSet<i32> =
        topics.iter().flat_map(|topic| &topic.partitions).filter_map(|partition| partition.leader).collect();
    let responses = join_all(leaders.iter().map(|id| source.log_dirs(*id))).await;

    let (mut logs, mut error) = (LogSizes::new(), None);
    for (id, response) in leaders.into_iter().zip(responses) {
        match response {
            Err(problem) => error = Some(problem.detail),
            Ok(dirs) => {
                let replicas = dirs.into_values().flatten().flat_map(|dir| dir.replicas);
                let current = replicas.filter(|replica| !replica.is_future);
                logs.extend(current.map(|replica| ((id, replica.partition), replica.size)));
            }
        }
    }

    // Brokers also report the logs of topics that this login may not see, so go by the list of topics.
    let bytes = topics.iter().filter_map(|topic| Some((topic.name.clone(), size(topic, &logs)?)));
    Ok(Sizes { bytes: bytes.collect(), error })
}

fn size(topic: &Topic, logs: &LogSizes) -> Option<i64> {
    topic.partitions.iter().try_fold(0_i64, |sum, partition| {
        let log = logs.get(&(partition.leader?, TopicPartition::new(&topic.name, partition.index)))?;
        Some(sum.saturating_add(*log))
    })
}
