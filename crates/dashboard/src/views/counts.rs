//! Counts the records of all topics. Offsets are no count: transaction markers take some, and compaction
//! leaves gaps.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use client::TopicPartition;
use serde::Serialize;
use utoipa::ToSchema;

use crate::log::{Log, RecordFate, read_blocking, walk};
use crate::problem::Problem;
use crate::source::Source;

/// How much of the logs one request reads.
const WORK_BYTES: usize = 32 * 1024 * 1024;
/// A remote log counts as this many bytes, and each of its bytes as several.
const REMOTE_LOG_BYTES: usize = 256 * 1024;
const REMOTE_WEIGHT: usize = 16;

/// The response to `GET /v1/record-counts`.
#[derive(Serialize, ToSchema)]
pub struct RecordCounts {
    /// The number of committed records, by topic. The smallest topics are counted first, up to 32 MiB in total. The others
    /// are omitted, as are those with an unavailable partition.
    records: BTreeMap<String, i64>,
}

/// Counts as many topics as the limit allows.
pub async fn count_all(source: &dyn Source) -> Result<RecordCounts, Problem> {
    let topics = source.list_topics(None).await?;
    let mut logs = source.logs(&topics).await;

    let mut available = Vec::new();
    for topic in topics {
        let own = topic
            .partitions
            .iter()
            .map(|partition| logs.remove(&TopicPartition::new(&topic.name, partition.index)));
        available.extend(own.collect::<Option<Vec<_>>>().map(|logs| (topic.name, logs)));
    }
    available.sort_by_key(|(_, logs)| logs.iter().map(|log| log.end - log.start).sum::<i64>());

    read_blocking(move || {
        let mut left = WORK_BYTES;
        let mut total = |logs: Vec<Log>| logs.iter().map(|log| count(log, &mut left)).sum::<Option<i64>>();
        RecordCounts {
            records: available.into_iter().filter_map(|(name, logs)| Some((name, total(logs)?))).collect(),
        }
    })
    .await
}

/// `None` if the log has more than `left` bytes, or cannot be read.
fn count(log: &Log, left: &mut usize) -> Option<i64> {
    let (fixed, weight) = if log.reader.is_remote() && log.start < log.end {
        (REMOTE_LOG_BYTES, REMOTE_WEIGHT)
    } else {
        (0, 1)
    };
    *left = left.checked_sub(fixed)?;

    let mut count = 0;
    walk(log, log.start..log.end, |batch| {
        *left = left.saturating_sub(weight * batch.header.size());
        if matches!(batch.fate, None | Some(RecordFate::Committed)) {
            count += batch.count_from(log.start)?;
        }
        (*left > 0).then_some(ControlFlow::Continue(()))
    })?;
    Some(count)
}
