//! Finds out which voters of a KRaft quorum are running.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use client::{Admin, QuorumReplica, Result};

use crate::snapshot::Quorum;

/// A node that follows the metadata log fetches at least this often (`controller.quorum.fetch.timeout.ms`).
pub(crate) const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
const QUORUM_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Watches the quorum until every voter has caught up twice more. A voter that has only just stopped looks
/// healthy, and its last fetch may still be waiting in the leader.
pub(super) async fn read_quorum(admin: &Admin, watches: bool) -> Result<Quorum> {
    let mut latest = admin.describe_quorum().await?;
    let (start, deadline) = (leader_time(&latest), Instant::now() + 2 * FETCH_TIMEOUT);

    let mut times: BTreeMap<i32, BTreeSet<i64>> = BTreeMap::new();
    loop {
        for voter in &latest.voters {
            times
                .entry(voter.id)
                .or_default()
                .extend(voter.last_caught_up.filter(|time| Some(*time) > start));
        }
        let is_caught_up = |voter: &&QuorumReplica| match start {
            _ if voter.id == latest.leader => true,
            Some(_) if watches => times[&voter.id].len() >= 2,
            Some(now) => voter.last_caught_up >= Some(now - 2 * FETCH_TIMEOUT.as_millis() as i64),
            // Kafka before 3.3 reports no times.
            None => voter.log_end_offset >= latest.high_watermark,
        };
        let caught_up: Vec<i32> = latest.voters.iter().filter(is_caught_up).map(|voter| voter.id).collect();
        if !watches || caught_up.len() == latest.voters.len() || Instant::now() >= deadline {
            let ids = |nodes: &[QuorumReplica]| nodes.iter().map(|node| node.id).collect();
            return Ok(Quorum {
                leader: latest.leader,
                voters: ids(&latest.voters),
                caught_up,
                observers: ids(&latest.observers),
            });
        }

        tokio::time::sleep(QUORUM_POLL_INTERVAL).await;
        latest = admin.describe_quorum().await?;
    }
}

/// The time of a response on the leader's clock.
pub(crate) fn leader_time(quorum: &client::Quorum) -> Option<i64> {
    quorum.voters.iter().find(|voter| voter.id == quorum.leader)?.last_caught_up
}
