//! The state of each role. The leader's state is in [`super::leader`].

use std::collections::{BTreeMap, BTreeSet};

use crate::replica::{Endpoint, OffsetAndEpoch, ReplicaKey};
use crate::snapshot::SnapshotCheck;

#[derive(Debug)]
pub(super) struct Unattached {
    /// Set if the leader is known but its endpoint is not. After a resignation, this may be the node's own
    /// id.
    pub(super) leader_id: Option<i32>,
    pub(super) election_deadline: i64,
}

/// The election state of a prospective node (pre-vote, before the epoch is incremented) or a candidate.
#[derive(Debug)]
pub(super) struct Election {
    /// For a prospective node, the leader of the current epoch. The node follows it again if the pre-vote
    /// fails. The endpoints are empty if they are unknown, or if this node was the leader.
    pub(super) leader: Option<LeaderAddress>,
    /// Each voter's response so far. The set of voters is fixed when the election starts.
    pub(super) votes: BTreeMap<i32, Option<bool>>,
    /// Voters whose connection was refused or lost. They are still retried.
    pub(super) unreachable: BTreeSet<i32>,
    pub(super) election_deadline: i64,
    /// Whether this node is a [newcomer](super::newcomer): a voter that does not have the quorum's log yet. A
    /// newcomer loses the election as soon as one voter that may have the log rejects it.
    pub(super) is_newcomer: bool,
    /// Whether this node is a newcomer and was rejected by a voter that may have the quorum's log. The
    /// election is then lost.
    pub(super) is_opposed: bool,
}

impl Election {
    pub(super) fn has_majority(&self) -> bool {
        let granted = self.votes.values().filter(|vote| **vote == Some(true)).count();
        granted > self.votes.len() / 2
    }

    pub(super) fn has_won(&self) -> bool {
        self.has_majority() && (!self.is_newcomer || self.is_unopposed())
    }

    /// Whether a majority is out of reach, even if all outstanding votes are granted.
    pub(super) fn has_lost(&self) -> bool {
        if self.is_opposed {
            return true;
        }

        // Count unreachable voters as lost votes only after some voter has rejected this node. Until then,
        // assume that they are still starting up.
        let rejected = self.votes.values().filter(|vote| **vote == Some(false)).count();
        let is_absent = |(id, vote): &(&i32, &Option<bool>)| vote.is_none() && self.unreachable.contains(id);
        let absent = if rejected > 0 { self.votes.iter().filter(is_absent).count() } else { 0 };

        self.votes.len() - rejected - absent <= self.votes.len() / 2
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct LeaderAddress {
    pub(super) id: i32,
    pub(super) endpoints: Vec<Endpoint>,
}

#[derive(Debug)]
pub(super) struct Follower {
    pub(super) leader: LeaderAddress,
    pub(super) fetch_deadline: i64,
    /// Whether a Fetch from this leader has succeeded. After that, pre-votes are rejected until the leader
    /// resigns, times out or is gone.
    pub(super) has_fetched: bool,
    /// Whether the leader's address has refused a connection since the last successful Fetch.
    pub(super) is_leader_gone: bool,
    pub(super) download: Option<Download>,
    /// When to send UpdateRaftVoter, if this node's entry in the voter set is outdated.
    pub(super) update_voter_deadline: i64,
    /// At `kraft.version` 0, whether this leader has received this node's UpdateRaftVoter.
    pub(super) has_sent_update: bool,
}

/// A snapshot that is being fetched.
#[derive(Debug)]
pub(super) struct Download {
    pub(super) id: OffsetAndEpoch,
    pub(super) position: u64,
    pub(super) check: SnapshotCheck,
}

impl Download {
    pub(super) fn new(id: OffsetAndEpoch) -> Self {
        Download { id, position: 0, check: SnapshotCheck::default() }
    }
}

#[derive(Debug)]
pub(super) struct Resigned {
    /// Voters that have not acknowledged EndQuorumEpoch yet.
    pub(super) unacknowledged: BTreeSet<i32>,
    /// The preferred successors, best first.
    pub(super) preferred: Vec<ReplicaKey>,
    pub(super) election_deadline: i64,
}
