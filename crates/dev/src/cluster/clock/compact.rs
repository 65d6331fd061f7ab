//! Compacts a topic on request, without waiting until its active segments roll or its dirty ratio is high
//! enough.

use std::time::Duration;

use hyper::Method;
use serde::Serialize;
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::cluster::route::Route;
use crate::cluster::topics::TopicInPath;
use crate::cluster::topics::asking::{WRITE_TIMEOUT, topic_in};
use crate::problem::Problem;

/// How long to wait for a follower to learn the high watermark. The wait is limited because its leader may be unreachable.
const HIGH_WATERMARK_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of compacting a topic.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Compacted {
    /// The number of records removed. A record counts once, however many replicas it had.
    pub records_removed: u64,
}

pub(super) fn route() -> Route {
    Route::new(
        (Method::POST, "/v1/topics/{topic}/compact"),
        "Roll a topic's active segments and compact it",
        |cluster, path: TopicInPath| async move { cluster.compact(&path.topic).await },
    )
}

impl Cluster {
    /// Rolls and compacts every running in-sync replica of a topic.
    pub async fn compact(&self, name: &str) -> Result<Compacted, Problem> {
        let topic = topic_in(&*self.newest_metadata()?, name)?;
        let logs = self.logs_of(std::slice::from_ref(&topic)).await;

        // List all replicas first, so that nothing is compacted if a partition has no running leader.
        let is_running = |node: &i32| self.slot(*node).is_ok_and(|slot| slot.running().is_some());
        let mut replicas = Vec::new();
        for (&index, partition) in topic.partitions.iter() {
            let no_leader = || {
                Problem::conflict(format!("{name}-{index} has no running leader; start one of its replicas"))
            };
            let end = logs.get(&(topic.id, index)).ok_or_else(no_leader)?.end;
            // The leader comes first, because the followers learn the high watermark from it.
            let followers =
                partition.isr.iter().copied().filter(|node| *node != partition.leader && is_running(node));
            replicas.extend([partition.leader].into_iter().chain(followers).map(|node| (node, index, end)));
        }

        // Let each replica catch up with the leader's high watermark before it compacts, so that all compact
        // the same records.
        let mut records_removed = 0;
        for (node, index, end) in replicas {
            let key = (topic.id, index);
            let knows_end = || {
                self.brokers()
                    .all(|(slot, broker)| slot.id() != node || broker.high_watermark(key) >= Some(end))
            };
            self.wait_until(HIGH_WATERMARK_TIMEOUT, knows_end).await;
            let removed = self.run_on_node(node, WRITE_TIMEOUT, |broker| broker.compact(key)).await?;
            records_removed += removed.map_err(|why| {
                Problem::conflict(format!("node {node} cannot compact {name}-{index}: {why}"))
            })?;
        }
        Ok(Compacted { records_removed })
    }
}
