//! Waits until the partitions have working leaders again after a node has gone down or come back.
//!
//! A newly elected leader may not be working yet. After an unclean election, it first compares its log with
//! those of the other replicas, and may pass the leadership to one of them. The leader of a coordinator's
//! partition must first load that partition.

use std::time::Duration;

use metadata::MetadataImage;
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::cluster::changes::Changes;
use crate::cluster::node_state::NodeState;
use crate::cluster::slot::Slot;
use crate::problem::Problem;

/// How long a failover may take if nothing obstructs it.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for a failover if the test has injected other faults that may prevent it.
const OBSTRUCTED_TIMEOUT: Duration = Duration::from_secs(7);

impl Cluster {
    /// Waits for the failover that started at `began`. If other faults prevent the failover, this returns a
    /// warning instead of an error, because the test may have intended that.
    pub(super) async fn wait_for_failover(&self, began: Instant) -> Result<Option<String>, Problem> {
        let mut changes = Changes::within(self, FAILOVER_TIMEOUT);
        while self.brokers().next().is_some() && !self.has_failed_over() {
            let waited = began.elapsed();
            if !self.may_have_controller() {
                return Ok(Some("no leaders can be elected without a controller".to_owned()));
            }
            if waited >= OBSTRUCTED_TIMEOUT && self.may_obstruct_failover() {
                return Ok(Some("the failover is incomplete, probably because of another fault".to_owned()));
            }
            if waited >= FAILOVER_TIMEOUT {
                return Err(Problem::conflict(format!(
                    "the node's state has changed, but the new leaders do not accept writes after {FAILOVER_TIMEOUT:?}. Check the server log"
                )));
            }
            changes.next_or_unreported().await;
        }
        Ok(None)
    }

    fn has_failed_over(&self) -> bool {
        let Some(decided) = self.image_now() else { return false };
        let brokers: Vec<_> = self.brokers().filter(|(slot, _)| self.is_unhindered(slot)).collect();
        let mut down = self.slots.iter().filter(|slot| slot.state().is_down());
        let all_agree = || brokers.iter().all(|(_, broker)| has_same_leaders(&decided, &broker.image()));
        down.all(|slot| reflects(&decided, slot.id(), false))
            && brokers.iter().all(|(slot, _)| reflects(&decided, slot.id(), true))
            && all_agree()
            && brokers.iter().all(|(_, broker)| broker.serves_all_it_leads())
            // Compare the leaders again. During the previous check, a leadership may have moved to a broker
            // that had already passed it.
            && all_agree()
    }

    fn may_obstruct_failover(&self) -> bool {
        let is_impaired = |slot: &Slot| {
            matches!(slot.state(), NodeState::Frozen | NodeState::Starting)
                || slot.faults.may_end_node()
                || self.slots.iter().any(|other| !self.links.are_up(slot.id(), other.id()))
        };
        self.slots.iter().any(|slot| is_impaired(slot)) || self.rules().rules.iter().any(|rule| rule.between)
    }
}

/// Whether the metadata shows `node` as up (if `is_up`) or down (otherwise), and the resulting leader
/// elections have happened. The elections need their own check, because in ZooKeeper mode they can come in a
/// later metadata change.
pub(super) fn reflects(image: &MetadataImage, node: i32, is_up: bool) -> bool {
    let mut partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
    broker::is_in_metadata(image, node) == is_up
        && !partitions.any(|partition| match is_up {
            true => partition.leader < 0 && partition.isr.contains(&node),
            false => partition.leader == node,
        })
}

/// Whether the partitions that exist in both images have the same leaders.
fn has_same_leaders(one: &MetadataImage, other: &MetadataImage) -> bool {
    one.topics.iter().all(|topic| {
        topic.partitions.iter().all(|(index, partition)| {
            other.topics.partition(topic.id, *index).is_none_or(|same| same.leader == partition.leader)
        })
    })
}
