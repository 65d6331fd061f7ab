//! Elections: requesting, granting and counting votes and pre-votes.

use super::Node;
use super::Role;
use crate::effect::{Fault, Peer};
use crate::log::Log;
use crate::message::{Request, VoteRequest, VoteResponse};
use crate::replica::ReplicaKey;
use protocol::ErrorCode;

use super::connections::Sent;

/// Maximum backoff after the first lost election.
const LOST_BACKOFF_MS: i64 = 100;

impl<L: Log> Node<L> {
    pub(super) fn handle_vote(&mut self, listener: &str, request: &VoteRequest) -> VoteResponse {
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return VoteResponse {
                top_level_error: ErrorCode::INCONSISTENT_CLUSTER_ID,
                error: ErrorCode::NONE,
                leader: self.current_leader(listener),
                vote_granted: false,
            };
        }

        let (error, vote_granted) = match self.decide_vote(request) {
            Ok(granted) => (ErrorCode::NONE, granted),
            Err(error) => (error, false),
        };
        let leader = self.current_leader(listener);
        VoteResponse { top_level_error: ErrorCode::NONE, error, leader, vote_granted }
    }

    /// Decides whether to grant a vote or pre-vote, and records a granted vote.
    fn decide_vote(&mut self, request: &VoteRequest) -> Result<bool, ErrorCode> {
        // A candidate has incremented its epoch, so its last record must be from an earlier one. In a
        // pre-vote, the epochs may be equal.
        let impossible_epoch = if request.pre_vote {
            request.last_epoch > request.epoch
        } else {
            request.last_epoch >= request.epoch
        };
        if request.last_offset < 0 || request.last_epoch < 0 || request.epoch == i32::MAX || impossible_epoch
        {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if request.epoch < self.epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        if request.candidate.id < 0 {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // Adopt a higher epoch even if the vote is rejected below.
        if request.epoch > self.epoch {
            self.become_unattached(request.epoch, None);
        }
        if request.voter.is_some_and(|voter| !self.is_own_key(&voter)) {
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }

        // Raft's election restriction: the candidate's log must be at least as up to date as ours.
        let is_up_to_date = (request.last_epoch, request.last_offset) >= self.log_in_elections()
            && !self.withholds_vote(&request.candidate, request.last_offset);

        // A pre-vote is not binding, so it is not recorded.
        if request.pre_vote {
            return Ok(is_up_to_date && self.would_vote());
        }

        let granted = self.may_vote_for(&request.candidate, is_up_to_date);
        if granted && self.voted.is_none() {
            self.vote_for(request.candidate);
        }
        Ok(granted)
    }

    /// Whether this node may give `candidate` a real vote, as opposed to a pre-vote. A node votes at most
    /// once per epoch, and not at all if it knows the epoch's leader. A candidate that already has the vote
    /// gets it again.
    fn may_vote_for(&self, candidate: &ReplicaKey, is_up_to_date: bool) -> bool {
        if !matches!(self.role, Role::Unattached(_) | Role::Prospective(_)) || self.leader_id().is_some() {
            return false;
        }

        match self.voted {
            // A vote restored from version 0 of `quorum-state` has no directory id.
            Some(voted) => {
                voted.id == candidate.id
                    && (voted.directory_id.is_none() || voted.directory_id == candidate.directory_id)
            }
            None => is_up_to_date,
        }
    }

    /// Whether a pre-vote can be granted, which requires that this node has no responsive leader.
    fn would_vote(&self) -> bool {
        match &self.role {
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) | Role::Resigned(_) => true,
            // A follower grants the pre-vote if it has never heard from its leader, or has lost contact. The
            // fetch timeout is checked here for observers: they remain followers after the timeout, and may
            // have become voters without knowing it yet.
            Role::Follower(state) => {
                !state.has_fetched || state.is_leader_gone || state.fetch_deadline <= self.now_ms
            }
            Role::Leader(_) => false,
        }
    }

    /// Whether a key in a request refers to this replica. A key without a directory id matches any directory.
    pub(super) fn is_own_key(&self, key: &ReplicaKey) -> bool {
        let own = self.config.replica_key();
        key.id == own.id && (key.directory_id.is_none() || key.directory_id == own.directory_id)
    }

    /// Counts a vote. Returns whether the peer may be sent its next request without a backoff.
    pub(super) fn handle_vote_response(
        &mut self,
        voter_id: i32,
        pre_vote: bool,
        response: &VoteResponse,
    ) -> Result<bool, Fault> {
        if response.top_level_error == ErrorCode::UNSUPPORTED_VERSION {
            return self.vote_unsupported(pre_vote);
        }
        if response.top_level_error != ErrorCode::NONE {
            return Ok(false);
        }
        if let Some(done) = self.handle_common(response.error, &response.leader) {
            return Ok(done);
        }

        // Ignore a response that belongs to a different phase of the election.
        let election = match &mut self.role {
            Role::Prospective(election) if pre_vote => election,
            Role::Candidate(election) if !pre_vote => election,
            _ => return Ok(true),
        };

        let had_lost = election.has_lost();
        if let Some(vote) = election.votes.get_mut(&voter_id) {
            // A granted vote cannot be withdrawn.
            *vote = Some(response.vote_granted || *vote == Some(true));
        }

        self.yield_if_opposed(voter_id);
        self.win_if_possible()?;
        if !had_lost {
            self.back_off_if_lost();
        }
        Ok(true)
    }

    /// Records that the connection to a voter was refused or lost, which may decide the election.
    pub(super) fn voter_unreachable(&mut self, peer: Peer) -> Result<(), Fault> {
        let (Role::Prospective(election) | Role::Candidate(election)) = &mut self.role else { return Ok(()) };
        let Peer::Node(id) = peer else { return Ok(()) };

        let had_lost = election.has_lost();
        election.unreachable.insert(id);
        self.win_if_possible()?;
        if !had_lost {
            self.back_off_if_lost();
        }
        Ok(())
    }

    /// If a candidate cannot win, schedules the next attempt after a random backoff instead of waiting for
    /// the election timeout. The backoff doubles with each consecutive loss.
    fn back_off_if_lost(&mut self) {
        let Role::Candidate(election) = &mut self.role else { return };
        if !election.has_lost() {
            return;
        }

        let span = (LOST_BACKOFF_MS << self.lost_elections.min(8)).min(self.config.election_backoff_max_ms);
        let at = self.now_ms + 1 + self.rng.below(span.max(1) as u64) as i64;
        election.election_deadline = election.election_deadline.min(at);
        self.lost_elections += 1;
    }

    /// Voters older than Kafka 4.0 do not support pre-votes, so this skips the pre-vote and starts the
    /// election.
    pub(super) fn vote_unsupported(&mut self, pre_vote: bool) -> Result<bool, Fault> {
        if pre_vote && matches!(self.role, Role::Prospective(_)) {
            self.become_candidate()?;
            self.win_if_possible()?;
        }
        Ok(true)
    }

    /// Advances from Prospective to Candidate, and from Candidate to Leader, if there are enough votes.
    pub(super) fn win_if_possible(&mut self) -> Result<(), Fault> {
        if matches!(&self.role, Role::Prospective(election) if election.has_won()) {
            self.become_candidate()?;
        }
        if matches!(&self.role, Role::Candidate(election) if election.has_won()) {
            self.become_leader()?;
        }
        Ok(())
    }

    /// Requests votes from the voters that have not responded yet.
    pub(super) fn send_votes(&mut self) {
        let (election, pre_vote) = match &self.role {
            Role::Prospective(election) => (election, true),
            Role::Candidate(election) => (election, false),
            _ => return,
        };

        let (last_epoch, last_offset) = self.log_in_elections();
        let unanswered: Vec<i32> =
            election.votes.iter().filter(|(_, vote)| vote.is_none()).map(|(id, _)| *id).collect();

        for id in unanswered {
            let request = Request::Vote(VoteRequest {
                cluster_id: Some(self.config.cluster_id.clone()),
                voter: self.voters().get(id).map(|voter| voter.key),
                epoch: self.epoch,
                candidate: self.config.replica_key(),
                last_epoch,
                last_offset,
                pre_vote,
            });
            self.send(Peer::Node(id), Sent::Vote { pre_vote }, request);
        }
    }
}
