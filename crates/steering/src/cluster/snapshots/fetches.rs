//! The last step of a reset: waits until the group members have rejoined and are fetching.
//!
//! A member that has its partitions must still ask for their offsets, and it may wait out the errors of the reset first. A record
//! that is written meanwhile is late, and with `auto.offset.reset=latest` it is missed. A fetch shows that all this is over.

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
/// How long members may then take. One that has paused a partition never fetches it.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

impl Cluster {
    /// Waits until the members have joined again, and returns their groups. Parked fetches end early meanwhile, because kafkajs
    /// sends heartbeats and joins only between two fetches.
    pub(super) async fn wait_for_members(&self) -> BTreeSet<String> {
        let began = Instant::now();
        let nodes: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
        let fetches = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
        loop {
            tokio::select! {
                groups = self.snapshots.members.wait_for_return() => return groups,
                () = sleep(fetch_interval(began)) => {}
            }
            self.journal.hurry(&fetches, &nodes, &[]);
        }
    }

    /// Waits until these groups are reading.
    pub(super) async fn wait_for_fetches(&self, groups: &BTreeSet<String>) {
        let began = Instant::now();
        let mut assigned = began;
        let nodes: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
        let selector = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
        for group in groups {
            loop {
                match self.reading(group, None, None).await {
                    // A member whose join has got NOT_COORDINATOR may try again only with its next heartbeat.
                    Ok(Reading::Assigning(_)) | Err(Problem { status: 404, .. })
                        if began.elapsed() < ASSIGN_TIMEOUT =>
                    {
                        assigned = Instant::now()
                    }
                    Ok(Reading::No(_)) | Err(_) if assigned.elapsed() < FETCH_TIMEOUT => {}
                    _ => break,
                }
                // A client adds a partition to its fetch only when the one before has ended.
                self.journal.hurry(&selector, &nodes, &[]);
                sleep(fetch_interval(began)).await;
            }
        }
    }
}

/// How long a fetch stays parked before it is ended early. The client fetches again at once, so this limits its request rate.
fn fetch_interval(began: Instant) -> Duration {
    (began.elapsed() / 8).clamp(Duration::from_millis(5), Duration::from_millis(200))
}
