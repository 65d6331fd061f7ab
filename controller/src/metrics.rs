//! The metrics of the controller's threads.
//!
//! Only the controller's threads write the metrics. They are read one by one, so the values in a
//! [`ControllerSnapshot`] can come from slightly different moments.

pub(crate) mod zookeeper_session;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use metadata::MetadataDelta;
use metadata::partition::LeaderRecoveryState;
use net::client::{MessageCounts, Traffic};
use parking_lot::Mutex;
use raft::{Node, RoleName};
use tokio::time::Instant;

use self::zookeeper_session::{SessionHealth, SessionSnapshot};

/// The counters of one controller.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    is_active: AtomicBool,
    activations: AtomicU64,
    raft: Mutex<Option<RaftSnapshot>>,
    pub(crate) raft_traffic: Arc<Traffic>,
    appended_records: AtomicU64,
    fetched_records: AtomicU64,
    session: Option<Arc<SessionHealth>>,
    pub(crate) elections: Times,
    pub(crate) commits: Times,
    pub(crate) processing: Times,
    expired_sessions: AtomicU64,
    unclean_elections: AtomicU64,
    snapshot_offset: AtomicI64,
}

/// Count, sum and maximum of a duration.
#[derive(Debug, Default)]
pub(crate) struct Times {
    count: AtomicU64,
    sum_ns: AtomicU64,
    max_ns: AtomicU64,
}

/// The values of [`Times`] at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimesSnapshot {
    /// Number of measured durations.
    pub count: u64,
    /// The sum of the measured durations.
    pub sum: Duration,
    /// The longest measured duration.
    pub max: Duration,
}

/// The most recently published state of the Raft node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RaftSnapshot {
    /// The role in the quorum, with Kafka's name.
    pub role: &'static str,
    /// The leader, if known.
    pub leader_id: Option<i32>,
    /// The candidate that this node voted for in this epoch.
    pub voted_id: Option<i32>,
    /// The epoch.
    pub epoch: i32,
    /// Offset below which records are committed; 0 if it is not known yet.
    pub high_watermark: i64,
    /// Whether the log has reached a leader's high watermark since this node started.
    pub has_caught_up: bool,
    /// First offset of the log.
    pub log_start: i64,
    /// Offset that the next record gets.
    pub log_end: i64,
    /// Epoch of the last record.
    pub log_end_epoch: i32,
}

/// All metrics of the controller at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ControllerSnapshot {
    /// Whether this node is the active controller.
    pub is_active: bool,
    /// How often this node became the active controller.
    pub activations: u64,
    /// The state of the Raft node. `None` in ZooKeeper mode.
    pub raft: Option<RaftSnapshot>,
    /// The requests of the Raft node to its peers.
    pub raft_requests: MessageCounts,
    /// The responses to them.
    pub raft_responses: MessageCounts,
    /// The number of metadata records that this node has appended as the leader.
    pub appended_records: u64,
    /// The number of metadata records that this node has fetched.
    pub fetched_records: u64,
    /// The session of this broker with ZooKeeper. `None` in KRaft mode.
    pub session: Option<SessionSnapshot>,
    /// Time without a leader, for every election that this node saw.
    pub elections: TimesSnapshot,
    /// Time from the append of records to their commit.
    pub commits: TimesSnapshot,
    /// Time to handle an event in the controller's loop.
    pub processing: TimesSnapshot,
    /// The number of brokers that were fenced because their session expired.
    pub expired_sessions: u64,
    /// The number of elections of a leader that may lack committed records.
    pub unclean_elections: u64,
    /// End offset of the newest snapshot that this process wrote or loaded; 0 if there is none.
    pub snapshot_offset: i64,
}

impl Times {
    /// Adds one measured duration.
    pub(crate) fn add(&self, time: Duration) {
        let ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.count.fetch_add(1, Ordering::Relaxed);
        self.sum_ns.fetch_add(ns, Ordering::Relaxed);
        self.max_ns.fetch_max(ns, Ordering::Relaxed);
    }

    fn snapshot(&self) -> TimesSnapshot {
        let ns = |value: &AtomicU64| Duration::from_nanos(value.load(Ordering::Relaxed));
        TimesSnapshot {
            count: self.count.load(Ordering::Relaxed),
            sum: ns(&self.sum_ns),
            max: ns(&self.max_ns),
        }
    }
}

impl RaftSnapshot {
    /// The state of a Raft node.
    pub(crate) fn of<L: raft::Log>(node: &Node<L>) -> Self {
        Self {
            role: role_name(node.role()),
            leader_id: node.leader_id(),
            voted_id: node.voted_id(),
            epoch: node.epoch(),
            high_watermark: node.high_watermark().unwrap_or(0),
            has_caught_up: node.has_caught_up(),
            log_start: node.log().log_start_offset(),
            log_end: node.log().log_end_offset(),
            log_end_epoch: node.log().last_epoch().unwrap_or(0),
        }
    }
}

/// The names of Kafka's `raft-metrics`.
fn role_name(role: RoleName) -> &'static str {
    match role {
        RoleName::Unattached => "unattached",
        RoleName::Prospective => "prospective",
        RoleName::Candidate => "candidate",
        RoleName::Leader => "leader",
        RoleName::Follower => "follower",
        RoleName::Resigned => "resigned",
    }
}

impl Metrics {
    /// The metrics of a node in ZooKeeper mode.
    pub(crate) fn with_session(session: Arc<SessionHealth>) -> Self {
        Self { session: Some(session), ..Self::default() }
    }

    /// Records that this node has become the active controller, or has stepped down.
    pub(crate) fn set_active(&self, is_active: bool) {
        if !self.is_active.swap(is_active, Ordering::Relaxed) && is_active {
            self.activations.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Replaces the state of the Raft node, and counts the records that its log has gained.
    pub(crate) fn set_raft(&self, raft: RaftSnapshot) {
        let Some(before) = self.raft.lock().replace(raft) else { return };

        // Records that a snapshot has replaced were never fetched.
        let gained = u64::try_from(raft.log_end - before.log_end.max(raft.log_start)).unwrap_or(0);
        let is_leader = raft.role == role_name(RoleName::Leader);
        let records = if is_leader { &self.appended_records } else { &self.fetched_records };
        records.fetch_add(gained, Ordering::Relaxed);
    }

    /// Counts a broker that was fenced because its session expired.
    pub(crate) fn session_expired(&self) {
        self.expired_sessions.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts the unclean elections in a committed delta.
    pub(crate) fn committed(&self, delta: &MetadataDelta) {
        self.unclean_elections.fetch_add(unclean_elections(delta), Ordering::Relaxed);
    }

    /// Records the end offset of a snapshot that was written or loaded.
    pub(crate) fn set_snapshot_offset(&self, end_offset: i64) {
        self.snapshot_offset.store(end_offset, Ordering::Relaxed);
    }

    /// All metrics at this moment.
    pub(crate) fn snapshot(&self) -> ControllerSnapshot {
        ControllerSnapshot {
            is_active: self.is_active.load(Ordering::Relaxed),
            activations: self.activations.load(Ordering::Relaxed),
            raft: *self.raft.lock(),
            raft_requests: self.raft_traffic.requests(),
            raft_responses: self.raft_traffic.responses(),
            appended_records: self.appended_records.load(Ordering::Relaxed),
            fetched_records: self.fetched_records.load(Ordering::Relaxed),
            session: self.session.as_ref().map(|session| session.at(Instant::now())),
            elections: self.elections.snapshot(),
            commits: self.commits.snapshot(),
            processing: self.processing.snapshot(),
            expired_sessions: self.expired_sessions.load(Ordering::Relaxed),
            unclean_elections: self.unclean_elections.load(Ordering::Relaxed),
            snapshot_offset: self.snapshot_offset.load(Ordering::Relaxed),
        }
    }
}

/// Counts the unclean elections in a delta: the partitions whose new leader was in neither the ISR nor the
/// ELR.
///
/// At the end of a reassignment, a replica can join the ISR and become the leader in the same change. That
/// election is clean. It is not counted, because the new leader is not in the recovering state.
fn unclean_elections(delta: &MetadataDelta) -> u64 {
    let changed = delta.changes.partitions.iter().flat_map(|(topic, partitions)| {
        let before = delta.before().topics.by_id(*topic);
        let after = delta.after().topics.by_id(*topic);
        partitions
            .iter()
            .filter_map(move |at| Some((before?.partitions.get(at)?, after?.partitions.get(at)?)))
    });
    let unclean = changed.filter(|(before, after)| {
        before.leader_epoch != after.leader_epoch
            && after.leader_recovery_state == LeaderRecoveryState::Recovering
            && after.leader().is_some_and(|leader| !before.may_elect(leader))
    });
    unclean.count() as u64
}

#[cfg(test)]
mod tests {
    use metadata::MetadataImage;
    use protocol::records::{PartitionChangeRecord, PartitionRecord, TopicRecord};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn unclean_election_metric_counts_only_recovering_leaders_from_outside_the_isr() {
        let topic_id = Uuid::from_u128(7);
        let topic = TopicRecord { name: "t".to_owned(), topic_id };
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id,
            replicas: vec![1, 2, 3],
            isr: vec![1, 2],
            leader: 1,
            ..PartitionRecord::default()
        };
        let mut created = MetadataDelta::new(MetadataImage::empty());
        created.replay_all(&[topic.into(), partition.into()]).unwrap();
        assert_eq!(unclean_elections(&created), 0, "the first leader");
        for (leader, leader_recovery_state, expected) in [(2, -1, 0), (3, 1, 1), (3, -1, 0), (-1, -1, 0)] {
            let mut changed = MetadataDelta::new(created.after().clone());
            let isr = Some(vec![leader.max(1)]);
            let change = PartitionChangeRecord {
                partition_id: 0,
                topic_id,
                isr,
                leader,
                leader_recovery_state,
                ..PartitionChangeRecord::default()
            };
            changed.replay_all(&[change.into()]).unwrap();
            assert_eq!(unclean_elections(&changed), expected, "leader {leader}");
        }
    }
}
