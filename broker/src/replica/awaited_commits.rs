//! Tracks this node's follower replicas on which a consumer is waiting for records to be committed (KIP-392).
//! The replica fetchers request the high watermarks of these partitions from their leaders.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use crate::replica::partition::{Partition, PartitionState};

/// Partitions by topic id and partition number.
pub(crate) type Partitions = BTreeMap<(Uuid, i32), Arc<Partition>>;

/// The partitions that are waiting for a new high watermark, by the id of their leader.
#[derive(Default)]
pub(crate) struct AwaitedCommits(Mutex<HashMap<i32, Arc<OfLeader>>>);

#[derive(Default)]
struct OfLeader {
    partitions: Mutex<Partitions>,
    added: Notify,
}

impl AwaitedCommits {
    /// Records that a consumer has nothing to read from this replica. Does nothing unless the replica is a
    /// follower with uncommitted records.
    pub(crate) fn record_consumer(&self, partition: &Arc<Partition>, state: &PartitionState) {
        if !state.role.is_follower() || state.log.log_end_offset() <= partition.high_watermark() {
            return;
        }

        let awaited = self.of_leader(state.leader);
        awaited.partitions.lock().insert((partition.topic_id, partition.name.partition), partition.clone());
        awaited.added.notify_one();
    }

    /// Like [`AwaitedCommits::record_consumer`], but called after the replica has changed. Does nothing
    /// unless a consumer is waiting.
    pub(crate) fn record_change(&self, partition: &Arc<Partition>, state: &PartitionState) {
        if partition.waiters.has_consumers() {
            self.record_consumer(partition, state);
        }
    }

    /// Waits until a partition is added for this leader, and then removes and returns all of the leader's
    /// partitions. The result may be empty. This is cancellation safe.
    pub(crate) async fn take(&self, leader: i32) -> Partitions {
        let awaited = self.of_leader(leader);
        awaited.added.notified().await;
        std::mem::take(&mut awaited.partitions.lock())
    }

    fn of_leader(&self, leader: i32) -> Arc<OfLeader> {
        self.0.lock().entry(leader).or_default().clone()
    }
}
