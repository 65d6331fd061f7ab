//! The highest epochs and the topic ids that clients may have seen, across all resets.
//!
//! Invariant: a node records each change here before clients can see it, so no client knows a higher epoch.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::reads::TRANSACTIONS_TOPIC;
use controller::ResetEpochs;
use metadata::{MetadataDelta, MetadataImage};
use parking_lot::Mutex;
use tokio::sync::Barrier;
use uuid::Uuid;

/// The most names whose ids are remembered. Beyond it, the cluster begins to remember anew.
const NAMES_MAX: usize = 100_000;

/// The highest numbers so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Highest {
    pub(super) leader_epoch: i32,
    /// These three count only in KRaft mode. The epoch of a broker is an offset.
    pub(super) metadata_offset: i64,
    pub(super) controller_epoch: i32,
    pub(super) next_producer_id: i64,
}

#[derive(Default)]
struct State {
    highest: Highest,
    /// The last id of each name.
    topic_ids: BTreeMap<String, Uuid>,
    /// The metadata after the last change of the topic of the transactional ids.
    transactions: MetadataImage,
    reset_epochs: ResetEpochs,
}

#[derive(Default)]
pub(in crate::cluster) struct Heard(Mutex<State>);

impl Heard {
    pub(in crate::cluster) fn note(&self, delta: &MetadataDelta) {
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
        for topic in delta.changes.topics_created.iter().filter_map(|id| image.topics.by_id(*id)) {
            if state.topic_ids.len() >= NAMES_MAX {
                state.topic_ids.clear();
            }
            state.topic_ids.insert(topic.name.to_string(), topic.id);
            state.reset_epochs.topic_ids.lock().remove(topic.name.as_str());
        }
    }

    /// Returns the numbers with which the cluster goes on from `image`. All nodes are down, and will start together.
    pub(super) fn rise_above(&self, image: &MetadataImage, nodes: usize) -> Highest {
        self.note(&MetadataDelta::between(MetadataImage::empty(), image.clone()));
        let mut state = self.0.lock();
        let leader_epoch = state.highest.leader_epoch.saturating_add(1);
        state.highest.leader_epoch = leader_epoch;
        let topic_ids = Arc::new(Mutex::new(state.topic_ids.clone()));
        state.reset_epochs =
            ResetEpochs { leader_epoch, topic_ids, together: Some(Arc::new(Barrier::new(nodes))) };
        state.highest
    }

    /// From now on, nodes start one by one again.
    pub(super) fn all_started(&self) {
        self.0.lock().reset_epochs.together = None;
    }

    /// Metadata with the topic of the transactional ids as it is now, if the cluster has it.
    pub(super) fn transactions(&self) -> MetadataImage {
        self.0.lock().transactions.clone()
    }

    pub(in crate::cluster) fn reset_epochs(&self) -> ResetEpochs {
        self.0.lock().reset_epochs.clone()
    }
}
