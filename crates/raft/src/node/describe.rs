//! The data for the response to DescribeQuorum (key 55).

use super::Node;
use super::Role;
use crate::log::Log;
use crate::replica::ReplicaKey;

/// The state of the quorum, as its leader knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumDescription {
    /// The leader, which is this node.
    pub leader_id: i32,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// The high watermark, -1 if it is unknown.
    pub high_watermark: i64,
    /// The current voters.
    pub voters: Vec<ReplicaDescription>,
    /// Other replicas that have fetched recently.
    pub observers: Vec<ReplicaDescription>,
}

/// The progress of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaDescription {
    /// The replica.
    pub key: ReplicaKey,
    /// The replica's log end offset, or -1 if it is unknown.
    pub log_end_offset: i64,
    /// The time of the replica's last Fetch, in ms, or -1 if it has not fetched in this epoch.
    pub last_fetch_timestamp_ms: i64,
    /// When the replica was last fully caught up, in ms, or -1 if it has not been in this epoch.
    pub last_caught_up_timestamp_ms: i64,
}

impl<L: Log> Node<L> {
    /// The high watermark that a replica reported in its last Fetch, or `i64::MAX` if its Fetch version lacks
    /// the field. `None` if it has not fetched in this epoch, or if this node is not the leader.
    pub fn high_watermark_known_to(&self, id: i32) -> Option<i64> {
        let Role::Leader(leader) = &self.role else { return None };
        let known = leader.replicas.iter().filter(|(key, _)| key.id == id);
        known.map(|(_, progress)| progress.high_watermark).max()
    }

    /// The state of the quorum; `None` if this node is not the leader.
    pub fn describe_quorum(&self) -> Option<QuorumDescription> {
        let Role::Leader(leader) = &self.role else { return None };
        let own = self.config.replica_key();

        let describe = |key: ReplicaKey| match leader.replicas.get(&key) {
            // The leader does not fetch, and is always caught up.
            _ if key.id == own.id => ReplicaDescription {
                key,
                log_end_offset: self.log.log_end_offset(),
                last_fetch_timestamp_ms: self.now_ms,
                last_caught_up_timestamp_ms: self.now_ms,
            },
            Some(progress) => ReplicaDescription {
                key,
                log_end_offset: progress.end_offset,
                last_fetch_timestamp_ms: progress.last_fetch_ms,
                last_caught_up_timestamp_ms: progress.last_caught_up_ms,
            },
            None => ReplicaDescription {
                key,
                log_end_offset: -1,
                last_fetch_timestamp_ms: -1,
                last_caught_up_timestamp_ms: -1,
            },
        };

        let observers = leader.replicas.keys().filter(|key| !self.voters().contains(key));
        Some(QuorumDescription {
            leader_id: own.id,
            leader_epoch: self.epoch,
            high_watermark: leader.high_watermark.unwrap_or(-1),
            voters: self.voters().iter().map(|voter| describe(voter.key)).collect(),
            observers: observers.map(|key| describe(*key)).collect(),
        })
    }
}
