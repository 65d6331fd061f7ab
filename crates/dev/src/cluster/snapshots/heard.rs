//! The highest epochs and the topic ids that clients may have seen, across all resets.
//!
//! Invariant: a node records each metadata change here before clients can see it, so no client knows a higher
//! epoch than the one recorded here.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::reads::TRANSACTIONS_TOPIC;
use controller::ResetEpochs;
use metadata::{MetadataDelta, MetadataImage};
use parking_lot::Mutex;
use tokio::sync::Barrier;
use uuid::Uuid;

/// The maximum number of topic names whose ids are remembered. When it is reached, all are forgotten.
const NAMES_MAX: usize = 100_000;

/// The highest epochs, metadata offset and producer id so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Highest {
    pub(super) leader_epoch: i32,
    /// This and the next two fields are used only in KRaft mode. The metadata offset matters because broker
    /// epochs are metadata offsets in that mode.
    pub(super) metadata_offset: i64,
    pub(super) controller_epoch: i32,
    pub(super) next_producer_id: i64,
}

#[derive(Default)]
struct State {
    highest: Highest,
    /// The latest id of each topic name.
    topic_ids: BTreeMap<String, Uuid>,
    /// The metadata after the latest change to `__transaction_state`.
    transactions: MetadataImage,
    reset_epochs: ResetEpochs,
}

#[derive(Default)]
pub(in crate::cluster) struct SeenEpochs(Mutex<State>);

impl SeenEpochs {
    pub(in crate::cluster) fn record(&self, delta: &MetadataDelta) {
        let (image, state) = (delta.after(), &mut *self.0.lock());
        let highest = &mut state.highest;
        highest.metadata_offset = highest.metadata_offset.max(image.next_offset());
        highest.controller_epoch = highest.controller_epoch.max(image.provenance.last_epoch);
        highest.next_producer_id = highest.next_producer_id.max(image.next_producer_id);

        for (id, changed) in &delta.changes.partitions {
            let Some(topic) = image.topics.by_id(*id) else { continue };
            let epochs = changed.iter().filter_map(|index| Some(topic.partition(*index)?.leader_epoch));
            highest.leader_epoch = epochs.fold(highest.leader_epoch, i32::max);
            if topic.name.as_str() == TRANSACTIONS_TOPIC {
                state.transactions = image.clone();
            }
        }

        // Remember the ids of new topics. When a topic that a reset has removed is created again, it gets its
        // old id from `reset_epochs`. That may happen only once, so remove the entry there.
        for topic in delta.changes.topics_created.iter().filter_map(|id| image.topics.by_id(*id)) {
            if state.topic_ids.len() >= NAMES_MAX {
                state.topic_ids.clear();
            }
            state.topic_ids.insert(topic.name.to_string(), topic.id);
            state.reset_epochs.topic_ids.lock().remove(topic.name.as_str());
        }
    }

    /// Bumps the leader epoch, and returns the epochs, metadata offset and producer id with which the cluster
    /// restarts from `image`. All nodes must be down, and must then start together.
    pub(super) fn bump_epochs(&self, image: &MetadataImage, nodes: usize) -> Highest {
        self.record(&MetadataDelta::between(MetadataImage::empty(), image.clone()));
        let mut state = self.0.lock();
        let leader_epoch = state.highest.leader_epoch.saturating_add(1);
        state.highest.leader_epoch = leader_epoch;
        let topic_ids = Arc::new(Mutex::new(state.topic_ids.clone()));
        state.reset_epochs =
            ResetEpochs { leader_epoch, topic_ids, together: Some(Arc::new(Barrier::new(nodes))) };
        state.highest
    }

    /// Records that all nodes have started, so that a node that restarts alone later does not wait for the
    /// others.
    pub(super) fn all_started(&self) {
        self.0.lock().reset_epochs.together = None;
    }

    /// Returns metadata that has the current state of `__transaction_state`, if the cluster has that topic.
    pub(super) fn transactions(&self) -> MetadataImage {
        self.0.lock().transactions.clone()
    }

    pub(in crate::cluster) fn reset_epochs(&self) -> ResetEpochs {
        self.0.lock().reset_epochs.clone()
    }
}
