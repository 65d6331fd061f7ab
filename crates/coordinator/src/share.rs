//! The share coordinator: it keeps the state of share partitions in `__share_group_state`.

mod ranges;
mod shard;

use std::sync::Arc;

use protocol::internal_topics::share_state::StateBatch;
use protocol::{ErrorCode, base64_id};
use uuid::Uuid;

use crate::runtime::{Coordinator, ResponseFuture, TopicLog};

pub use self::ranges::Ranges;
pub use self::shard::ShareStateConfig;
use self::shard::{ShareStates, StateResponse, StateShard};

/// The share coordinator's view of the topics.
pub trait ShareTopics: Send + Sync {
    /// Whether a partition exists.
    fn has_partition(&self, topic: Uuid, partition: i32) -> bool;

    /// Whether a topic that once existed has been deleted.
    fn is_topic_deleted(&self, topic: Uuid) -> bool;
}

/// The coordinator of every share partition whose partition of `__share_group_state` this broker leads.
pub type ShareCoordinator = Coordinator<StateShard>;

impl ShareCoordinator {
    /// Creates a coordinator that leads no partition yet. Its timers need the task [`Coordinator::run`].
    pub fn new(
        config: ShareStateConfig,
        log: Arc<dyn TopicLog>,
        metadata: Arc<dyn ShareTopics>,
    ) -> Arc<Self> {
        let partitions = config.partitions;
        let codec = config.codec;
        Self::start(Arc::new(ShareStates { config, metadata }), log, partitions, codec)
    }

    /// Handles a request for one share partition. The response is sent once the records that it depends on
    /// are committed.
    pub fn handle(
        &self,
        key: &ShareKey,
        request: &StateRequest,
    ) -> ResponseFuture<Result<PartitionState, ErrorCode>> {
        if !self.shared.metadata.has_partition(key.topic, key.partition) {
            return ResponseFuture::ready(Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        }
        let parked =
            self.parked(&key.coordinator_key(), |shard, token, cx| shard.handle(key, request, token, cx));
        parked.map(|StateResponse(response)| response)
    }
}

/// A share partition: one partition as consumed by one share group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ShareKey {
    /// The group id.
    pub group: Arc<str>,
    /// The topic id.
    pub topic: Uuid,
    /// The partition.
    pub partition: i32,
}

impl ShareKey {
    /// The key that FindCoordinator uses for this share partition.
    pub fn coordinator_key(&self) -> String {
        format!("{}:{}:{}", self.group, base64_id(self.topic), self.partition)
    }

    /// Whether a name has the form of [`ShareKey::coordinator_key`]. The group id may contain colons.
    pub fn is_coordinator_key(text: &str) -> bool {
        let parts: Vec<&str> = text.rsplitn(3, ':').collect();
        matches!(parts[..], [partition, topic, group] if !group.trim().is_empty()
            && protocol::parse_base64_id(topic).is_some()
            && partition.parse::<i32>().is_ok())
    }
}

/// A request to the share coordinator for one share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateRequest {
    /// Initializes the state.
    Initialize {
        /// The epoch of the new state.
        state_epoch: i32,
        /// The start offset, or -1 to let the partition leader choose it.
        start_offset: i64,
    },
    /// Reads the state for a partition leader, and fences earlier leaders.
    Read {
        /// The leader epoch of the partition leader that sends the request.
        leader_epoch: i32,
    },
    /// Writes changes to the delivery state.
    Write {
        /// The state epoch and the leader epoch.
        epochs: (i32, i32),
        /// See [`PartitionState::start_offset`].
        start_offset: i64,
        /// See [`PartitionState::finished`]. -1 if the sender does not know.
        finished: i32,
        /// The ranges of records whose delivery state has changed.
        batches: Vec<StateBatch>,
    },
    /// Deletes the state.
    Delete,
    /// Returns the state without fencing any leader.
    Summary,
}

/// The delivery state of a share partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionState {
    /// The group epoch at which the state was initialized.
    pub state_epoch: i32,
    /// The epoch of the last leader that has used the state.
    pub leader_epoch: i32,
    /// The share-partition start offset: all earlier records are acknowledged or archived. -1 if the
    /// partition leader has yet to choose it.
    pub start_offset: i64,
    /// The number of acknowledged or archived records at or after the start offset. -1 if there is no start
    /// offset yet.
    pub finished: i32,
    /// The delivery state of the records from the start offset on.
    pub batches: Vec<StateBatch>,
}
