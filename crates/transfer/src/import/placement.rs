//! Chooses the partitioner for records that are added to those of other producers.

use std::collections::BTreeSet;

use client::OffsetAt;

use crate::export::scan::Scan;
use crate::record::{Partitioner, SAMPLED_OFFSETS, SAMPLED_PARTITIONS};
use crate::{Cluster, Report, Result};

/// The partitioner that the newest keys of a topic show, or else the default.
pub(super) async fn recognize(
    cluster: &Cluster,
    topic: &str,
    count: i32,
    report: Report<'_>,
) -> Result<Partitioner> {
    let default = Partitioner::default();

    // A login may write without being allowed to read.
    let found = match newest_keys(cluster, topic, count).await {
        Ok(found) => found,
        Err(error) => {
            report(&format!(
                "Hash keys with {default}, because those of topic {topic} cannot be read: {error}"
            ));
            return Ok(default);
        }
    };

    match Partitioner::fitting(&found, count)[..] {
        [first, ..] if first == default => Ok(default),
        [] => {
            if !found.is_empty() {
                report(&format!(
                    "Hash keys with {default}, although no --partitioner fits those of topic {topic}"
                ));
            }
            Ok(default)
        }
        [only] => {
            report(&format!("Hash keys with {only}, like those of topic {topic}"));
            Ok(only)
        }
        [first, second, ..] => Err(format!(
            "the keys of topic {topic} fit {first} and {second}, but not {default}. Pass --partitioner"
        )
        .into()),
    }
}

/// Each key counts once, because one that repeats says nothing more about the hash.
async fn newest_keys(cluster: &Cluster, topic: &str, count: i32) -> Result<Vec<(Vec<u8>, i32)>> {
    let starts = cluster.offsets(topic, 0..count, OffsetAt::Earliest).await?;
    let ends = cluster.stable_ends(topic, 0..count).await?;
    let ranges = ends.into_iter().filter_map(|(index, end)| {
        let first = (end - SAMPLED_OFFSETS).max(*starts.get(&index)?);
        (first < end).then_some((index, first..end))
    });

    let mut scan = Scan::new(cluster, topic, ranges.take(SAMPLED_PARTITIONS).collect())?;
    let mut found = BTreeSet::new();
    while let Some(records) = scan.next().await? {
        found.extend(
            records.iter().filter_map(|record| Some((record.key.as_deref()?.to_vec(), record.partition))),
        );
    }
    Ok(Vec::from_iter(found))
}
