//! The last step of a reset: members that have joined again get to their positions.
//!
//! A member that has its partitions must still ask for their offsets, and it may wait out the errors of the reset first. A record
//! that is written meanwhile is late, and with `auto.offset.reset=latest` it is missed. A fetch shows that all this is over.

use std::collections::BTreeSet;
use std::time::Duration;

use broker::journal::{Entry, Query};
use broker::refusals::Subject;
use broker::selector::Selector;
use protocol::versions::ApiKey;
use tokio::time::{Instant, sleep};

use crate::cluster::nodes::pause_after;
use crate::cluster::{Cluster, MemberView};

/// How long members may take. One that has paused a partition never fetches it.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between two looks, and so between two fetches of a member that still lacks a partition.
const LOOK_PAUSE: Duration = Duration::from_millis(5);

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
                _ = async { tokio::join!(sleep(LOOK_PAUSE), pause_after(began)) } => {}
            }
            self.journal.hurry(&fetches, &nodes, &[]);
        }
    }

    /// Waits until each member of these groups has fetched each of its partitions without an error.
    pub(super) async fn wait_for_fetches(&self, groups: &BTreeSet<String>) {
        let deadline = Instant::now() + FETCH_TIMEOUT;
        let nodes: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
        let selector = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
        // Earlier fetches were those of the former members.
        let (_, since) = self.journal.find(&Query { since: u64::MAX, ..Query::default() });
        let query = Query { selector, since, ..Query::default() };
        for group in groups {
            while Instant::now() < deadline && !self.is_fetching(group, &query).await {
                // A client adds a partition to its fetch only when the one before has ended.
                self.journal.hurry(&query.selector, &nodes, &[]);
                sleep(LOOK_PAUSE).await;
            }
        }
    }

    async fn is_fetching(&self, group: &str, fetches: &Query) -> bool {
        let Ok(group) = self.group(group).await else { return false };
        let (fetches, _) = self.journal.find(fetches);
        // The broker keeps the positions of a share group.
        let is_fetching = |member| group.kind == "share" || has_fetched(member, &fetches);
        group.state == "Stable" && group.members.iter().all(is_fetching)
    }
}

fn has_fetched(member: &MemberView, fetches: &[Entry]) -> bool {
    let mut missing: BTreeSet<(String, i32)> = (member.assignment.iter())
        .flat_map(|(topic, partitions)| partitions.iter().map(|index| (topic.clone(), *index)))
        .collect();
    let has_failed = |fetch: &Entry| fetch.ending.is_some_and(|ending| ending.error.is_error());
    for fetch in fetches.iter().filter(|fetch| fetch.client() == member.client && !has_failed(fetch)) {
        // The journal does not keep all partitions of so large a fetch.
        if fetch.is_cut() {
            return true;
        }
        fetch.subjects(&mut |subject| {
            if let Subject::Partition(topic, index) = subject {
                missing.remove(&(topic.to_owned(), index));
            }
        });
    }
    missing.is_empty()
}
