//! Describes how a metadata change affects one broker: the partitions that the broker must now lead or
//! follow, and the replicas that it must delete.

use std::sync::Arc;

use protocol::StrBytes;
use uuid::Uuid;

use crate::partition::PartitionRegistration;

/// A partition with its new state.
#[derive(Clone, Debug, PartialEq)]
pub struct LocalPartition {
    /// Topic name.
    pub topic: StrBytes,
    /// Topic id.
    pub topic_id: Uuid,
    /// Partition id.
    pub partition: i32,
    /// The state after the delta.
    pub state: Arc<PartitionRegistration>,
    /// The state before the delta, if the partition existed.
    pub before: Option<Arc<PartitionRegistration>>,
    /// Whether the partition is known to have been created while this broker was running. The broker then
    /// never had a log for it.
    pub is_created: bool,
}

/// A replica that the broker must delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DroppedReplica {
    /// Topic name.
    pub topic: StrBytes,
    /// Topic id.
    pub topic_id: Uuid,
    /// Partition id.
    pub partition: i32,
}

/// The changes for the replicas of one broker (Kafka's `LocalReplicaChanges`).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LocalChanges {
    /// Replicas to delete: their topic was deleted, or they moved to other brokers.
    pub deletes: Vec<DroppedReplica>,
    /// Changed partitions that the broker leads.
    pub leads: Vec<LocalPartition>,
    /// Changed partitions for which the broker is a follower, including partitions that have no leader.
    pub follows: Vec<LocalPartition>,
}
