//! What a controller needs if its cluster was reset while clients kept running. Any other cluster uses the defaults.
//!
//! Clients ignore metadata whose leader epoch has gone back, and some never accept a new id for a topic that they know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Barrier, watch};
use uuid::Uuid;

/// How long a candidate waits for the other brokers.
const BROKERS_TIMEOUT: Duration = Duration::from_secs(10);

/// What clients remember from before a reset.
#[derive(Clone, Debug, Default)]
pub struct ResetEpochs {
    /// The leader epoch of new partitions.
    pub leader_epoch: i32,
    /// The ids of the topics that the reset has removed, by name. The next topic with such a name gets the same id. The
    /// code that reset the cluster then removes the entry, so that a later recreation gets a new id.
    pub topic_ids: Arc<Mutex<BTreeMap<String, Uuid>>>,
    /// Set if all brokers start at the same time as this node. The barrier waits for all of them.
    pub together: Option<Arc<Barrier>>,
}

impl ResetEpochs {
    pub(crate) fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topic_ids.lock().get(name).copied()
    }

    /// Waits until all brokers are registered. A controller that is elected earlier would move the leaderships of the
    /// missing ones.
    pub(crate) async fn wait_for_all_brokers(&self, mut own_epoch: watch::Receiver<i64>) {
        let Some(together) = &self.together else { return };
        let registered = async {
            let _ = own_epoch.wait_for(|epoch| *epoch >= 0).await;
            together.wait().await;
        };
        // A broker that does not register in time is treated as down.
        let _ = tokio::time::timeout(BROKERS_TIMEOUT, registered).await;
    }
}
