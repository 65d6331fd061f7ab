//! The last step of a reset: waits until the group members have rejoined and are fetching.
//!
//! A member that has its assignment must still look up its start offsets, and it may first back off because
//! of errors that it got during the reset. A record that is produced in the meantime is delivered late, or
//! missed with `auto.offset.reset=latest`. A Fetch request proves that the member is past these steps.

use std::collections::BTreeSet;
use std::time::Duration;

use broker::selector::Selector;
use protocol::versions::ApiKey;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::cluster::groups::Reading;
use crate::problem::Problem;

/// How long a coordinator may take to assign all partitions: three heartbeats at the default interval.
const ASSIGN_TIMEOUT: Duration = Duration::from_secs(16);
/// How long members may take to fetch after the assignment. The timeout is short because it always expires if
/// a consumer has paused a partition, which it then never fetches.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

impl Cluster {
    /// Waits until the members have rejoined, and returns their groups. Parked fetches are completed early in
    /// the meantime, because kafkajs sends heartbeats and joins only between two fetches.
    pub(super) async fn wait_for_members(&self) -> BTreeSet<String> {
        let began = Instant::now();
        let nodes: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
        let fetches = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
        loop {
            tokio::select! {
                groups = self.snapshots.members.wait_for_return() => return groups,
                () = sleep(fetch_interval(began)) => {}
            }
            self.request_log.complete_parked_fetches(&fetches, &nodes, &[]);
        }
    }

    /// Waits until the members of these groups are fetching their partitions, or until the timeouts expire.
    pub(super) async fn wait_for_fetches(&self, groups: &BTreeSet<String>) {
        let began = Instant::now();
        let mut assigned = began;
        let nodes: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
        let selector = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
        for group in groups {
            loop {
                match self.reading(group, None, None).await {
                    // The group may not exist yet, because a member whose join got NOT_COORDINATOR may retry
                    // only with its next heartbeat.
                    Ok(Reading::Assigning(_)) | Err(Problem { status: 404, .. })
                        if began.elapsed() < ASSIGN_TIMEOUT =>
                    {
                        assigned = Instant::now()
                    }
                    Ok(Reading::No(_)) | Err(_) if assigned.elapsed() < FETCH_TIMEOUT => {}
                    _ => break,
                }
                // Complete the parked fetches. A client cannot start on a newly assigned partition until its
                // current fetch has returned.
                self.request_log.complete_parked_fetches(&selector, &nodes, &[]);
                sleep(fetch_interval(began)).await;
            }
        }
    }
}

/// Returns how long to wait before completing the parked fetches again. A client sends its next fetch at
/// once, so the interval grows over time to limit the request rate.
fn fetch_interval(began: Instant) -> Duration {
    (began.elapsed() / 8).clamp(Duration::from_millis(5), Duration::from_millis(200))
}
