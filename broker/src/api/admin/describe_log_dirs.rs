//! DescribeLogDirs (key 35), versions 1-5: v3 top-level error, v4 volume sizes (KIP-827).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use protocol::features::MetadataVersion;
use protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use protocol::{ErrorCode, StrBytes};

use crate::blocking::blocking;
use crate::replica::manager::moves::Move;
use crate::replica::manager::{DirState, ReplicaManager};
use crate::replica::partition::Partition;
use crate::replica::stall_detector::HUNG_AFTER;
use crate::replica::stall_wait;

/// Returns the sizes of partitions, by directory. A directory is only reported as cordoned if the metadata version lets the
/// controller know of that.
pub(crate) async fn handle(
    replicas: Arc<ReplicaManager>,
    metadata_version: MetadataVersion,
    version: i16,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let wanted: Option<HashMap<String, HashSet<i32>>> = request.topics.map(|topics| {
        topics.into_iter().map(|t| (t.topic.0.to_string(), t.partitions.into_iter().collect())).collect()
    });
    let is_wanted = |p: &Partition| match &wanted {
        None => true,
        Some(topics) => topics.get(&*p.name.topic).is_some_and(|ids| ids.contains(&p.name.partition)),
    };
    if replicas.has_unopened() {
        let replicas = replicas.clone();
        blocking(move || replicas.open_unopened(|| true)).await;
    }
    // Read once for all directories, so that every partition is listed in exactly one directory.
    let partitions: Vec<_> = replicas.all().into_iter().map(|p| (p.log_dir(), p)).collect();
    let moves = replicas.moves();
    let mut results = Vec::new();
    for (at, dir) in replicas.dirs().iter().enumerate() {
        let described = loop {
            stall_wait::wait_briefly_for_dir(&replicas, at).await;
            let coming = moves.iter().filter(|m| m.to == at && is_wanted(&m.partition));
            let here = partitions.iter().filter(|(home, p)| *home == at && is_wanted(p)).map(|(_, p)| p);
            let described = describe(dir, here, coming, version);
            // The disk may have become slow after the wait. The request
            // then waits again, until the disk counts as hanging.
            if described.is_some()
                || dir.is_offline()
                || replicas.stall_detector().stalled_for(at) >= HUNG_AFTER
            {
                break described;
            }
        };
        results.push(described.unwrap_or_else(|| offline(dir.absolute_path())));
    }
    results.extend(replicas.unreadable_dirs.iter().cloned().map(offline));
    for result in &mut results {
        result.is_cordoned &= metadata_version.is_cordoned_log_dirs_supported();
    }
    DescribeLogDirsResponse::default().with_results(results)
}

fn offline(path: String) -> DescribeLogDirsResult {
    DescribeLogDirsResult::default()
        .with_error_code(ErrorCode::KAFKA_STORAGE_ERROR.code())
        .with_log_dir(StrBytes::from_string(path))
}

/// Describes the content of a directory. `None` if the directory has failed or does not respond.
fn describe<'a>(
    dir: &DirState,
    partitions: impl Iterator<Item = &'a Arc<Partition>>,
    coming: impl Iterator<Item = &'a Arc<Move>>,
    version: i16,
) -> Option<DescribeLogDirsResult> {
    let mut result =
        DescribeLogDirsResult::default().with_log_dir(StrBytes::from_string(dir.absolute_path()));
    result.is_cordoned = dir.is_cordoned();
    if dir.is_offline() {
        return None;
    }
    let mut topics: HashMap<Arc<str>, Vec<DescribeLogDirsPartition>> = HashMap::new();
    for partition in partitions {
        let size = partition.enter_soon()?.log.size();
        topics.entry(partition.name.topic.clone()).or_default().push(
            DescribeLogDirsPartition::default()
                .with_partition_index(partition.name.partition)
                .with_partition_size(i64::try_from(size).unwrap_or(i64::MAX)),
        );
    }
    for moving in coming {
        let (size, end) = moving.size_and_end();
        let log_end = moving.partition.log_end_offset();
        topics.entry(moving.partition.name.topic.clone()).or_default().push(
            DescribeLogDirsPartition::default()
                .with_partition_index(moving.partition.name.partition)
                .with_partition_size(i64::try_from(size).unwrap_or(i64::MAX))
                .with_offset_lag((log_end - end).max(0))
                .with_is_future_key(true),
        );
    }
    let result = result.with_topics(
        topics
            .into_iter()
            .map(|(name, partitions)| {
                DescribeLogDirsTopic::default()
                    .with_name(TopicName(StrBytes::from_string(name.to_string())))
                    .with_partitions(partitions)
            })
            .collect(),
    );
    Some(match dir.volume_bytes() {
        Some((total, usable)) if version >= 4 => result.with_total_bytes(total).with_usable_bytes(usable),
        _ => result,
    })
}
