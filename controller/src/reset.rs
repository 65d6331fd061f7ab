//! The state that a controller needs after a cluster reset. A reset replaces the cluster's metadata while
//! clients keep running. A cluster that was never reset uses the default values.
//!
//! Clients remember metadata from before the reset. They ignore a partition whose leader epoch has decreased,
//! and some never accept a new id for a topic that they know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Barrier, watch};
use uuid::Uuid;

/// In ZooKeeper mode, how long a node waits for all brokers to register before it joins the controller
/// election.
const BROKERS_TIMEOUT: Duration = Duration::from_secs(10);

/// The leader epoch and the topic ids that clients may remember from before a cluster reset.
#[derive(Clone, Debug, Default)]
pub struct ResetEpochs {
    /// The lowest leader epoch for new partitions, so that clients never see an epoch decrease.
    pub leader_epoch: i32,
    /// The ids of the topics that the reset has removed, by topic name. When such a topic is created again,
    /// it gets its old id back.
    ///
    /// An entry is meant to be used only once. The code that reset the cluster removes the entry after the
    /// topic has been recreated.
    pub topic_ids: Arc<Mutex<BTreeMap<String, Uuid>>>,
    /// Set if all brokers start at the same time as this node. In ZooKeeper mode, each node waits at this
    /// barrier once its broker has registered.
    pub together: Option<Arc<Barrier>>,
}

impl ResetEpochs {
    pub(crate) fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topic_ids.lock().get(name).copied()
    }

    /// If all brokers are starting together, waits until all of them have registered. A controller that was
    /// elected earlier would treat the missing brokers as down, and elect other leaders for their partitions.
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
