//! AlterReplicaLogDirs (key 34), versions 1-2 (KIP-113). Version 2 only switches to the flexible encoding.
//!
//! - If the replica is already in the directory, there is nothing to do.
//! - If the replica is in another directory, it moves in the background
//!   (`log_dir_moves.rs`). DescribeLogDirs shows the progress.
//! - If this broker does not have the replica yet, it records the directory, and uses it when it creates the
//!   replica. The response is then REPLICA_NOT_AVAILABLE, as Kafka's clients expect.

use protocol::ErrorCode;
use protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};

use net::tasks::run_blocking;

use crate::replica::manager::ReplicaManager;

/// The maximum length of a directory name on Linux. A replica's directory is named `<topic>-<partition>`,
/// followed by `.<32 digits>-future` during a move.
const MAX_DIR_NAME: usize = 255;
const FUTURE_SUFFIX: usize = 1 + 32 + "-future".len();

/// Returns a result for each partition, in the order of the request.
pub(crate) fn handle(
    replicas: &ReplicaManager,
    request: &AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    let mut results: Vec<AlterReplicaLogDirTopicResult> = Vec::new();
    for dir in &request.dirs {
        for topic in &dir.topics {
            // Starting a move creates files, which must not block the other tasks of this worker.
            let partitions = topic.partitions.iter().map(|partition| {
                let result = run_blocking(|| assign_dir(replicas, &dir.path, &topic.name, *partition));
                AlterReplicaLogDirPartitionResult::default()
                    .with_partition_index(*partition)
                    .with_error_code(result.err().unwrap_or(ErrorCode::NONE).code())
            });
            let partitions: Vec<_> = partitions.collect();

            // The request is grouped by directory, but the response by topic, so merge a topic's results.
            match results.iter_mut().find(|result| result.topic_name == topic.name) {
                Some(result) => result.partitions.extend(partitions),
                None => results.push(
                    AlterReplicaLogDirTopicResult::default()
                        .with_topic_name(topic.name.clone())
                        .with_partitions(partitions),
                ),
            }
        }
    }
    AlterReplicaLogDirsResponse::default().with_results(results)
}

/// Starts moving a replica to the log directory `path`. If this broker does not have the replica yet, records
/// that it should be created there.
fn assign_dir(replicas: &ReplicaManager, path: &str, topic: &str, partition: i32) -> Result<(), ErrorCode> {
    // A move copies the replica to a directory whose name has a suffix. If that name is too long, creating
    // the directory would fail, and the I/O error would take the whole log directory offline.
    if topic.len() + 1 + partition.to_string().len() + FUTURE_SUFFIX > MAX_DIR_NAME {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }

    // The destination must be online. A cordoned directory accepts no new replicas, but keeps those it has.
    let dirs = replicas.dirs();
    let dir_index =
        dirs.iter().position(|dir| dir.absolute_path() == path).ok_or(ErrorCode::LOG_DIR_NOT_FOUND)?;
    if dirs[dir_index].is_offline() {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    let is_there = replicas.by_name(topic, partition).is_ok_and(|hosted| hosted.log_dir() == dir_index);
    if dirs[dir_index].is_cordoned() && !is_there {
        return Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    }

    let hosted = replicas.by_name(topic, partition).map_err(|code| {
        // The replica may be created later, and should then go to this directory.
        replicas.prefer_dir(topic, partition, dir_index);
        match code {
            // Clients of this API expect REPLICA_NOT_AVAILABLE if the replica is not on this broker.
            ErrorCode::NOT_LEADER_OR_FOLLOWER => ErrorCode::REPLICA_NOT_AVAILABLE,
            _ => code,
        }
    })?;
    if hosted.is_offline() {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }

    // The data is copied in the background. This call only creates the empty copy, so an I/O error here is a
    // failure of the destination directory.
    match replicas.begin_move(&hosted, dir_index) {
        Ok(()) => Ok(()),
        Err(error) => {
            replicas.io_failed(dir_index, &error);
            Err(ErrorCode::KAFKA_STORAGE_ERROR)
        }
    }
}
