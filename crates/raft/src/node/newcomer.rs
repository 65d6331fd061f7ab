//! Newcomers are voters that do not have the quorum's log, because they are starting for the first time or
//! their disk was replaced.
//!
//! The two cases look the same, but a voter with a new disk has forgotten what it acknowledged, so its vote
//! could elect a leader that lacks committed records. Until a newcomer has fetched all committed records, it
//! therefore takes part in elections as if its log were empty:
//! - It votes for other newcomers. They can win only if a majority of the voters are newcomers, as at the
//!   quorum's first startup.
//! - It votes for a candidate with a log only if it knows of so many newcomers that the remaining voters
//!   cannot form a majority. More disks have then been lost than the quorum can tolerate, and the best
//!   remaining log should win.
//! - It abandons its own election if a voter that may have a log rejects it, so a surviving log beats empty
//!   ones.
//!
//! Invariant: a newcomer's acknowledgement never commits a record. A leader only commits records of its own
//! epoch that are above its high watermark. A replica with such a record has everything that was committed
//! before it, and so has stopped being a newcomer.
//!
//! This only applies to `kraft.version` 0. From level 1 on, voters have directory ids, and a node with a new
//! disk is not a voter. The rule assumes that replacing a disk takes longer than the check quorum timeout
//! (1.5 times the fetch timeout).
//!
//! Apache Kafka has no such rule: an empty static voter can help to elect a controller that lacks committed
//! records, and in a mixed quorum its voters still can. The rule makes no difference at the first startup, or
//! with one or two voters. The newcomer state is stored in `quorum-state`, so it survives a restart.
//!
//! The rule costs availability. While one of three controllers is a newcomer, an election needs both of the
//! others. This normally lasts only until the newcomer has fetched the log. If another controller is down
//! during that time, the quorum waits for it and logs why. If that controller's disk is lost as well, start
//! it with an empty one: the two newcomers then vote for the remaining log.

use std::collections::BTreeSet;

use super::Node;
use super::Role;
use super::role::Election;
use crate::effect::Effect;
use crate::log::Log;
use crate::quorum_state::QuorumState;
use crate::replica::ReplicaKey;

/// A newcomer (a voter without the quorum's log) that has won a majority still waits briefly for the
/// remaining voters. The wait is the election timeout divided by this number.
const STRAGGLER_WAIT_DIVISOR: i64 = 10;

/// What this node knows about newcomers, which are voters that do not have the quorum's log yet.
#[derive(Debug, Default)]
pub(super) struct Newcomers {
    /// Whether this node is a newcomer: a voter that does not have the quorum's log yet.
    pub(super) own: bool,
    /// Other voters that have requested a vote with an empty log since this node last heard from a leader.
    others: BTreeSet<i32>,
    /// Whether this node, as a newcomer, has refused a candidate its vote since it last heard from a leader.
    has_withheld: bool,
}

impl Newcomers {
    /// Forgets the other newcomers, because they can now fetch the log from a leader.
    pub(super) fn forget_others(&mut self) {
        self.others.clear();
        self.has_withheld = false;
    }
}

impl<L: Log> Node<L> {
    /// Whether this node is a voter that does not have the quorum's log yet.
    pub fn is_newcomer(&self) -> bool {
        self.newcomers.own
    }

    /// Whether this node starts as a newcomer: a voter that does not have the quorum's log yet.
    pub(super) fn starts_as_newcomer(&self, state: &QuorumState) -> bool {
        let lacks_log = state.is_newcomer || self.log.log_end_offset() == 0;
        lacks_log && self.kraft_version() == 0 && self.is_voter()
    }

    /// The last epoch and the log end offset that this node reports in elections. A newcomer (a voter that
    /// has not caught up with the quorum's log yet) reports an empty log.
    pub(super) fn log_in_elections(&self) -> (i32, i64) {
        if self.newcomers.own { (0, 0) } else { (self.last_epoch(), self.log.log_end_offset()) }
    }

    /// Whether this node must refuse its vote to `candidate` because this node does not have the quorum's log
    /// yet. `last_offset` is the candidate's log end offset.
    pub(super) fn withholds_vote(&mut self, candidate: &ReplicaKey, last_offset: i64) -> bool {
        if !self.newcomers.own {
            return false;
        }

        // A candidate with an empty log is a newcomer like this node, so this node may vote for it.
        if last_offset == 0 {
            if self.voters().contains(candidate) {
                self.newcomers.others.insert(candidate.id);
            }
            return false;
        }
        self.newcomers.others.remove(&candidate.id);

        // Grant the vote if there are so many newcomers that the voters with a log cannot form a majority on
        // their own.
        if self.newcomers.others.len() + 1 >= self.voters().len().div_ceil(2) {
            return false;
        }

        // Report only the first withheld vote.
        if !std::mem::replace(&mut self.newcomers.has_withheld, true) {
            self.effects.push(Effect::VoteWithheld { candidate_id: candidate.id });
        }
        true
    }

    /// Called after each successful Fetch. Once this node has all committed records, it stops being a
    /// newcomer and takes part in elections normally.
    pub(super) fn end_newcomer_state_if_caught_up(&mut self, high_watermark: i64) {
        if self.newcomers.own
            && self.last_epoch() == self.epoch
            && self.log.log_end_offset() >= high_watermark
        {
            self.newcomers.own = false;
            self.persist();
        }
    }

    /// Called after each vote response, and only affects a newcomer (a voter without the quorum's log). The
    /// newcomer abandons its election if it was rejected by a voter that may have the log.
    pub(super) fn yield_if_opposed(&mut self, voter_id: i32) {
        let at = self.now_ms + (self.config.election_timeout_ms / STRAGGLER_WAIT_DIVISOR).max(1);
        let (Role::Prospective(election) | Role::Candidate(election)) = &mut self.role else { return };
        if !election.is_newcomer {
            return;
        }

        // Only a rejection by a voter that may have a log ends this election. A rejection by another newcomer
        // (a voter without the log) does not, because that node may simply have voted for a third newcomer.
        let has_rejected = election.votes.get(&voter_id) == Some(&Some(false));
        election.is_opposed |= has_rejected && !self.newcomers.others.contains(&voter_id);

        // With a majority, wait only briefly for the voters that have not responded.
        if election.has_majority() {
            election.election_deadline = election.election_deadline.min(at);
        }
    }
}

impl Election {
    /// Whether a newcomer can stop waiting for votes: every voter has responded or is unreachable, and no
    /// voter that may have the quorum's log has rejected this node.
    pub(super) fn is_unopposed(&self) -> bool {
        let is_heard = |(id, vote): (&i32, &Option<bool>)| vote.is_some() || self.unreachable.contains(id);
        !self.is_opposed && self.votes.iter().all(is_heard)
    }
}
