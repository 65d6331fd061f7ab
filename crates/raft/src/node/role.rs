//! The data of each state of a node, except for the leader's.

use std::collections::{BTreeMap, BTreeSet};

use crate::replica::{Endpoint, OffsetAndEpoch, ReplicaKey};
use crate::snapshot::SnapshotCheck;

#[derive(Debug)]
pub(super) struct Unattached {
    /// The leader, if its endpoint is unknown. This can be this node itself after it has resigned.
    pub(super) leader_id: Option<i32>,
    pub(super) election_deadline: i64,
}

/// A prospective node (before the epoch is raised) or a candidate (after that).
#[derive(Debug)]
pub(super) struct Nominee {
    /// Only for a prospective node: the leader of the epoch. The node goes back to it if the other voters still
    /// follow it. It has no endpoints if they are unknown, or if it is this node itself.
    pub(super) leader: Option<LeaderAddress>,
    /// The voters at the start of the election, with their responses.
    pub(super) ballots: BTreeMap<i32, Option<bool>>,
    /// Voters that have refused or lost the connection, even if they will be asked again.
    pub(super) unreachable: BTreeSet<i32>,
    pub(super) election_deadline: i64,
    /// Whether this node has no log and gives way to any voter that has one.
    pub(super) is_newcomer: bool,
    /// Whether a voter that may have a log has refused this newcomer.
    pub(super) is_opposed: bool,
}

impl Nominee {
    pub(super) fn has_majority(&self) -> bool {
        let granted = self.ballots.values().filter(|ballot| **ballot == Some(true)).count();
        granted > self.ballots.len() / 2
    }

    pub(super) fn has_won(&self) -> bool {
        self.has_majority() && (!self.is_newcomer || self.is_unopposed())
    }

    /// Whether the node cannot win any more with the responses that are missing. Once a voter has refused, unreachable
    /// voters do not count. Before that they count, because they may just be starting.
    pub(super) fn has_lost(&self) -> bool {
        let refused = self.ballots.values().filter(|ballot| **ballot == Some(false)).count();
        if self.is_opposed {
            return true;
        }
        let absent = |(id, ballot): &(&i32, &Option<bool>)| ballot.is_none() && self.unreachable.contains(id);
        let absent = if refused > 0 { self.ballots.iter().filter(absent).count() } else { 0 };
        self.ballots.len() - refused - absent <= self.ballots.len() / 2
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
    /// Whether this leader has answered a Fetch. After that, pre-votes are refused.
    pub(super) has_fetched: bool,
    /// Number of connections to this leader that were lost or refused in a row.
    pub(super) lost: u32,
    pub(super) download: Option<Download>,
    /// The time when this node sends its listeners to the leader, if they differ from the voter set.
    pub(super) update_voter_deadline: i64,
    /// At kraft.version 0: whether this node has sent its data to this leader.
    pub(super) has_told: bool,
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
    pub(super) unacknowledged: BTreeSet<i32>,
    pub(super) preferred: Vec<ReplicaKey>,
    pub(super) election_deadline: i64,
}
