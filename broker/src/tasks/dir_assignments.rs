//! Reports the log directory of a replica to the controller, if the controller does not know it
//! (KIP-858). A broker with several directories chooses the directory for a new replica itself. The
//! controller must know the choice, so that it takes the right partitions offline when a directory fails.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use protocol::messages::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BrokerId};
use uuid::Uuid;

use crate::cluster::request_queue::Queued;
use crate::replica::partition::DirAssignment;

impl Queued for DirAssignment {
    type Request = AssignReplicasToDirsRequest;
    const VERSION: i16 = 0;
    /// Kafka's `AssignReplicasToDirsRequest.MAX_ASSIGNMENTS_PER_REQUEST`.
    const MAX_PER_REQUEST: usize = 2250;
    const RETRY_MIN_MS: i64 = 100;
    const RETRY_MAX_MS: i64 = 10_000;

    fn handle_response(batch: &mut Vec<Self>, response: &AssignReplicasToDirsResponse) -> Result<(), String> {
        match ErrorCode(response.error_code) {
            // A cluster with an old metadata version does not store directories.
            ErrorCode::NONE | ErrorCode::UNSUPPORTED_VERSION => batch.clear(),
            code => return Err(code.name().to_owned()),
        }
        Ok(())
    }

    fn log_retry(count: usize, pause_ms: i64, why: &str) {
        // Warn only once the backoff has reached its maximum, so that a controller failover causes no
        // warning.
        if pause_ms == Self::RETRY_MAX_MS {
            tracing::warn!("cannot report the directories of {count} replicas, trying again: {why}");
        }
    }

    fn request(node_id: i32, epoch: i64, batch: &[Self]) -> AssignReplicasToDirsRequest {
        let mut by_dir: BTreeMap<Uuid, BTreeMap<Uuid, Vec<PartitionData>>> = BTreeMap::new();
        for assignment in batch {
            let partitions =
                by_dir.entry(assignment.dir).or_default().entry(assignment.topic_id).or_default();
            partitions.push(PartitionData::default().with_partition_index(assignment.partition));
        }

        let topics = |topics: BTreeMap<Uuid, Vec<PartitionData>>| {
            let topic = |(id, partitions)| TopicData::default().with_topic_id(id).with_partitions(partitions);
            topics.into_iter().map(topic).collect()
        };
        let directory = |(id, found)| DirectoryData::default().with_id(id).with_topics(topics(found));
        AssignReplicasToDirsRequest::default()
            .with_broker_id(BrokerId(node_id))
            .with_broker_epoch(epoch)
            .with_directories(by_dir.into_iter().map(directory).collect())
    }
}
