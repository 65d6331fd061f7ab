//! The share coordinator: it keeps the state of share partitions in `__share_group_state`.

use std::sync::Arc;

use protocol::ErrorCode;

use crate::coordinator::{Coordinator, Reply, TopicLog};
use crate::metadata_cache::MetadataCache;

use super::shard::{Answer, ShareStateConfig, ShareStates, StateShard};
use super::{PartitionState, ShareKey, StateRequest};

/// The coordinator of every share partition whose partition of `__share_group_state` this broker leads.
pub(crate) type ShareCoordinator = Coordinator<StateShard>;

impl ShareCoordinator {
    /// Creates a coordinator that leads no partition yet. Its timers need the task [`Coordinator::run`].
    pub(crate) fn new(
        config: ShareStateConfig,
        log: Arc<dyn TopicLog>,
        metadata: Arc<MetadataCache>,
    ) -> Arc<Self> {
        let (partitions, codec) = (config.partitions, config.codec);
        Self::start(Arc::new(ShareStates { config, metadata }), log, partitions, codec)
    }

    /// Handles a request. The response comes when the log has committed what it depends on.
    pub(crate) fn ask(
        &self,
        key: &ShareKey,
        request: &StateRequest,
    ) -> Reply<Result<PartitionState, ErrorCode>> {
        let image = self.shared.metadata.image();
        let topic = image.topics.by_id(key.topic);
        if topic.and_then(|topic| topic.partition(key.partition)).is_none() {
            return Reply::ready(Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        }
        let parked =
            self.parked(&key.coordinator_key(), |shard, token, cx| shard.answer(key, request, token, cx));
        parked.map(|Answer(answer)| answer)
    }
}
