//! Newcomers: voters that do not have the quorum's log. They start for the first time, or their disk was replaced.
//!
//! Both cases look the same, but a voter with a new disk has forgotten what it acknowledged. Its vote could elect a
//! leader that lacks committed records. So in elections a newcomer behaves like a voter without a log, whatever it
//! has fetched, until it has all committed records:
//! - It votes for other newcomers. They can win only if most voters are newcomers, which is the
//!   first start of the quorum.
//! - It votes for a candidate with a log only if it knows so many newcomers that the other voters are no majority.
//!   Then more disks were lost than a quorum survives, and the best log that is left may lead.
//! - It stands for election only while no voter refuses. So a single remaining log wins over empty ones.
//!
//! Invariant: the acknowledgement of a newcomer commits nothing. A leader commits only records above its high
//! watermark and of its own epoch. A replica with such a record has everything that was committed when the record
//! came, so it is no newcomer any more.
//!
//! This is for `kraft.version` 0. From level 1 on the voters have directory ids, and a node with a new disk is no
//! voter. The rule assumes that the replacement of a disk takes longer than a leader can lead without a majority
//! (1.5 times the fetch timeout).
//!
//! Apache Kafka has no such rule: an empty static voter can help to elect a controller that lacks committed records,
//! and in a mixed quorum its voters still can. The rule makes no difference at the first startup, or with one or two
//! voters. The newcomer state is stored in `quorum-state`, so it survives a restart.
//!
//! The rule costs availability. While one of three controllers is a newcomer, an election needs both of the others.
//! This normally lasts only until the newcomer has fetched the log. If another controller is down during that time, the
//! quorum waits for it and logs why. If that controller's disk is lost as well, start it with an empty one: the two
//! newcomers then vote for the remaining log.

use std::collections::BTreeSet;

use super::Node;
use super::Role;
use super::role::Nominee;
use crate::effect::Effect;
use crate::log::Log;
use crate::quorum_state::QuorumState;
use crate::replica::ReplicaKey;

/// A newcomer waits for silent voters for the election timeout divided by this.
const SILENCE_PART: i64 = 10;

/// The newcomers that a node knows.
#[derive(Debug, Default)]
pub(super) struct Newcomers {
    /// Whether this node is a newcomer.
    pub(super) own: bool,
    /// Other voters that have shown to be newcomers since the last response of a leader.
    others: BTreeSet<i32>,
    /// Whether this node has withheld a vote since the last response of a leader.
    has_withheld: bool,
}

impl Newcomers {
    /// Forgets the other newcomers, because there is a leader that gives them the log.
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

    /// Whether this node starts as a newcomer.
    pub(super) fn starts_as_newcomer(&self, state: &QuorumState) -> bool {
        let lacks_log = state.is_newcomer || self.log.log_end_offset() == 0;
        lacks_log && self.kraft_version() == 0 && self.is_voter()
    }

    /// Epoch and end of the log as they count in elections.
    pub(super) fn log_in_elections(&self) -> (i32, i64) {
        if self.newcomers.own { (0, 0) } else { (self.last_epoch(), self.log.log_end_offset()) }
    }

    /// Whether this newcomer must not vote for the candidate. `last_offset` is the candidate's log end.
    pub(super) fn withholds_vote(&mut self, candidate: &ReplicaKey, last_offset: i64) -> bool {
        if !self.newcomers.own {
            return false;
        }
        if planted::is(planted::Bug::NewcomerVotes) {
            return false;
        }
        if last_offset == 0 {
            if self.voters().contains(candidate) {
                self.newcomers.others.insert(candidate.id);
            }
            return false;
        }
        self.newcomers.others.remove(&candidate.id);
        // With this node there are so many newcomers that the other voters are no majority.
        if self.newcomers.others.len() + 1 >= self.voters().len().div_ceil(2) {
            return false;
        }
        if !std::mem::replace(&mut self.newcomers.has_withheld, true) {
            self.effects.push(Effect::VoteWithheld { candidate_id: candidate.id });
        }
        true
    }

    /// Called after a response of the leader. Ends the newcomer state if this node has all committed records.
    pub(super) fn settle_if_complete(&mut self, high_watermark: i64) {
        if self.newcomers.own
            && self.last_epoch() == self.epoch
            && self.log.log_end_offset() >= high_watermark
        {
            self.newcomers.own = false;
            self.persist();
        }
    }

    /// Called after the response of a voter. A newcomer gives up if that voter refused and may have a log. If it has
    /// enough votes, it waits a moment for silent voters.
    pub(super) fn give_way(&mut self, voter_id: i32) {
        let at = self.now_ms + (self.config.election_timeout_ms / SILENCE_PART).max(1);
        let (Role::Prospective(nominee) | Role::Candidate(nominee)) = &mut self.role else { return };
        if !nominee.is_newcomer {
            return;
        }
        // Another newcomer may have refused only because it has just voted for a third one.
        let has_refused = nominee.ballots.get(&voter_id) == Some(&Some(false));
        nominee.is_opposed |= has_refused && !self.newcomers.others.contains(&voter_id);
        if nominee.has_majority() {
            nominee.election_deadline = nominee.election_deadline.min(at);
        }
    }
}

impl Nominee {
    /// Whether every voter has answered or cannot be reached, and no voter that may have a log has refused.
    pub(super) fn is_unopposed(&self) -> bool {
        let is_heard =
            |(id, ballot): (&i32, &Option<bool>)| ballot.is_some() || self.unreachable.contains(id);
        !self.is_opposed && self.ballots.iter().all(is_heard)
    }
}
