//! DescribeLogDirs (key 35), versions 1-5. Version 3 adds a top-level error code, and version 4 adds the
//! sizes of the volumes (KIP-827).
//!
//! `minikafka cluster` also requests [optional fields](protocol::diagnosis) that are specific to minikafka.

mod diagnosis;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use protocol::diagnosis::Depth;
use protocol::features::MetadataVersion;
use protocol::memory::Shortage;
use protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use protocol::{ErrorCode, StrBytes};
use storage::TopicPartition;

use self::diagnosis::DiagnosisFields;
use crate::blocking::blocking;
use crate::context::Context;
use crate::replica::manager::moves::Move;
use crate::replica::manager::{DirState, ReplicaManager, UnclaimedLog};
use crate::replica::partition::Partition;
use crate::replica::stall_wait;

/// The entry of a replica is a small fraction of the replica's own memory, so only the encoded response is claimed.
pub(crate) fn handle(
    ctx: &Context,
    version: i16,
    request: DescribeLogDirsRequest,
) -> impl Future<Output = Result<DescribeLogDirsResponse, Shortage>> + use<> {
    let metadata_version = ctx.metadata.image().features.metadata_version();
    let (replicas, depth) = (ctx.replicas.clone(), Depth::of(&request));
    let additions = depth.map(|depth| DiagnosisFields::new(ctx, depth));

    async move {
        let mut response = describe_all(replicas, metadata_version, version, request).await;
        if let Some(additions) = additions {
            additions.write(&mut response).await;
        }
        Ok(response)
    }
}

/// Returns the sizes of partitions, by directory.
async fn describe_all(
    replicas: Arc<ReplicaManager>,
    metadata_version: MetadataVersion,
    version: i16,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    // A null topic list means all partitions.
    let requested: Option<HashMap<String, HashSet<i32>>> = request.topics.map(|topics| {
        topics.into_iter().map(|t| (t.topic.0.to_string(), t.partitions.into_iter().collect())).collect()
    });
    let is_requested = |name: &TopicPartition| match &requested {
        None => true,
        Some(topics) => topics.get(&*name.topic).is_some_and(|ids| ids.contains(&name.partition)),
    };

    // The size comes from the open log, so first open the logs that are still unopened.
    if replicas.has_unopened() {
        let replicas = replicas.clone();
        blocking(move || replicas.open_unopened(|| true)).await;
    }

    // Look up each partition's directory once, before the loop. Otherwise a partition whose move completes
    // meanwhile could be listed in both directories, or in neither.
    let partitions: Vec<_> = replicas.all().into_iter().map(|p| (p.log_dir(), p)).collect();
    let (moves, unclaimed) = (replicas.moves(), replicas.unclaimed());

    // Describe each directory. A directory that has failed or hangs is reported as offline.
    let mut results = Vec::new();
    for (dir_index, dir) in replicas.dirs().iter().enumerate() {
        let described = loop {
            stall_wait::wait_briefly_for_dir(&replicas, dir_index).await;
            let incoming = moves.iter().filter(|m| m.to == dir_index && is_requested(&m.partition.name));
            let here = partitions
                .iter()
                .filter(|(home, p)| *home == dir_index && is_requested(&p.name))
                .map(|(_, p)| p);
            let unclaimed =
                unclaimed.iter().filter(|log| log.log_dir == dir_index && is_requested(&log.name));
            let described = describe(dir, here, incoming, unclaimed, version);

            // `describe` returns `None` if the disk has stalled since the wait above. In that case retry,
            // until the directory is offline or has been stalled for `HUNG_AFTER`.
            if described.is_some() || dir.is_offline() || replicas.is_unresponsive(dir_index) {
                break described;
            }
        };
        results.push(described.unwrap_or_else(|| offline(dir.absolute_path())));
    }

    // Configured directories that could not be opened at startup are offline too.
    results.extend(replicas.unreadable_dirs.iter().cloned().map(offline));

    // Report a directory as cordoned only if the metadata version lets the controller know about cordons.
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
    incoming: impl Iterator<Item = &'a Arc<Move>>,
    unclaimed: impl Iterator<Item = &'a UnclaimedLog>,
    version: i16,
) -> Option<DescribeLogDirsResult> {
    let mut result =
        DescribeLogDirsResult::default().with_log_dir(StrBytes::from_string(dir.absolute_path()));
    result.is_cordoned = dir.is_cordoned();
    if dir.is_offline() {
        return None;
    }

    // List the replicas. If a replica's lock is not available in time, give up on the whole directory.
    let mut topics: HashMap<Arc<str>, Vec<DescribeLogDirsPartition>> = HashMap::new();
    for partition in partitions {
        let size = partition.lock_unless_hung()?.log.size();
        topics.entry(partition.name.topic.clone()).or_default().push(
            DescribeLogDirsPartition::default()
                .with_partition_index(partition.name.partition)
                .with_partition_size(i64::try_from(size).unwrap_or(i64::MAX)),
        );
    }

    // As in Kafka, also list logs that are on disk although the metadata does not assign them to this broker.
    for log in unclaimed {
        topics.entry(log.name.topic.clone()).or_default().push(
            DescribeLogDirsPartition::default()
                .with_partition_index(log.name.partition)
                .with_partition_size(i64::try_from(log.size).unwrap_or(i64::MAX)),
        );
    }

    // A replica that is moving to this directory is listed as a future replica. Its lag shows the progress.
    for moving in incoming {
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
