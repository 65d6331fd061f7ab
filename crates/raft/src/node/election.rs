//! Votes and pre-votes: requests for them, decisions about them, and the count.

use super::Node;
use super::Role;
use super::follower::LOST_MAX;
use crate::effect::{Fault, Peer};
use crate::log::Log;
use crate::message::{Request, VoteRequest, VoteResponse};
use crate::replica::ReplicaKey;
use protocol::ErrorCode;

use super::connections::Sent;

/// Upper bound for the pause after the first lost election.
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
        let (error, vote_granted) = match self.judge_vote(request) {
            Ok(granted) => (ErrorCode::NONE, granted),
            Err(error) => (error, false),
        };
        let leader = self.current_leader(listener);
        VoteResponse { top_level_error: ErrorCode::NONE, error, leader, vote_granted }
    }

    fn judge_vote(&mut self, request: &VoteRequest) -> Result<bool, ErrorCode> {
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
        if request.epoch > self.epoch {
            self.become_unattached(request.epoch, None);
        }
        if request.voter.is_some_and(|voter| !self.is_own_key(&voter)) {
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }
        let is_up_to_date = (request.last_epoch, request.last_offset) >= self.log_in_elections()
            && !self.withholds_vote(&request.candidate, request.last_offset);
        let is_up_to_date = is_up_to_date || planted::is(planted::Bug::VoteWithoutLogCheck);
        if request.pre_vote {
            return Ok(is_up_to_date && self.would_vote());
        }
        let granted = self.may_vote_for(&request.candidate, is_up_to_date);
        if granted && self.voted.is_none() {
            self.vote_for(request.candidate);
        }
        Ok(granted)
    }

    /// Whether a binding vote can be given. There is one vote per epoch, and none once a leader is known. A repeated
    /// request gets the same response.
    fn may_vote_for(&self, candidate: &ReplicaKey, is_up_to_date: bool) -> bool {
        if !matches!(self.role, Role::Unattached(_) | Role::Prospective(_)) || self.leader_id().is_some() {
            return false;
        }
        match self.voted {
            // A `quorum-state` file of version 0 has only the id.
            Some(voted) => {
                voted.id == candidate.id
                    && (voted.directory_id.is_none() || voted.directory_id == candidate.directory_id)
            }
            None => is_up_to_date,
        }
    }

    /// Whether a pre-vote can be given: this node has no leader that responds.
    fn would_vote(&self) -> bool {
        match &self.role {
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) | Role::Resigned(_) => true,
            // An observer stays a follower even if its leader is gone. It may be a voter without knowing it.
            Role::Follower(state) => {
                !state.has_fetched || state.lost >= LOST_MAX || state.fetch_deadline <= self.now_ms
            }
            Role::Leader(_) => false,
        }
    }

    /// Whether a key in a request means this replica. A zero directory id is accepted.
    pub(super) fn is_own_key(&self, key: &ReplicaKey) -> bool {
        let own = self.config.replica_key();
        key.id == own.id && (key.directory_id.is_none() || key.directory_id == own.directory_id)
    }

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
        let nominee = match &mut self.role {
            Role::Prospective(nominee) if pre_vote => nominee,
            Role::Candidate(nominee) if !pre_vote => nominee,
            _ => return Ok(true),
        };
        let had_lost = nominee.has_lost();
        if let Some(ballot) = nominee.ballots.get_mut(&voter_id) {
            // A granted vote cannot be withdrawn.
            *ballot = Some(response.vote_granted || *ballot == Some(true));
        }
        self.give_way(voter_id);
        self.win_if_possible()?;
        if !had_lost {
            self.back_off_if_lost();
        }
        Ok(true)
    }

    /// Notes that a voter has refused or lost the connection.
    pub(super) fn voter_unreachable(&mut self, peer: Peer) -> Result<(), Fault> {
        let (Role::Prospective(nominee) | Role::Candidate(nominee)) = &mut self.role else { return Ok(()) };
        let Peer::Node(id) = peer else { return Ok(()) };
        let had_lost = nominee.has_lost();
        nominee.unreachable.insert(id);
        self.win_if_possible()?;
        if !had_lost {
            self.back_off_if_lost();
        }
        Ok(())
    }

    /// If a candidate can no longer win, it stands again before its timeout, after a random pause. The pause grows
    /// with the number of lost elections in a row.
    fn back_off_if_lost(&mut self) {
        let Role::Candidate(nominee) = &mut self.role else { return };
        if !nominee.has_lost() {
            return;
        }
        let span = (LOST_BACKOFF_MS << self.lost_elections.min(8)).min(self.config.election_backoff_max_ms);
        let at = self.now_ms + 1 + self.rng.below(span.max(1) as u64) as i64;
        nominee.election_deadline = nominee.election_deadline.min(at);
        self.lost_elections += 1;
    }

    /// A voter older than 4.0 does not know pre-votes. So this node stands for election without them.
    pub(super) fn vote_unsupported(&mut self, pre_vote: bool) -> Result<bool, Fault> {
        if pre_vote && matches!(self.role, Role::Prospective(_)) {
            self.become_candidate()?;
            self.win_if_possible()?;
        }
        Ok(true)
    }

    /// Changes the state if there are enough votes: from Prospective to Candidate, or from Candidate to Leader.
    pub(super) fn win_if_possible(&mut self) -> Result<(), Fault> {
        if matches!(&self.role, Role::Prospective(nominee) if nominee.has_won()) {
            self.become_candidate()?;
        }
        if matches!(&self.role, Role::Candidate(nominee) if nominee.has_won()) {
            self.become_leader()?;
        }
        Ok(())
    }

    /// Requests votes from the voters that have not answered yet.
    pub(super) fn send_votes(&mut self) {
        let (nominee, pre_vote) = match &self.role {
            Role::Prospective(nominee) => (nominee, true),
            Role::Candidate(nominee) => (nominee, false),
            _ => return,
        };
        let (last_epoch, last_offset) = self.log_in_elections();
        let unanswered: Vec<i32> =
            nominee.ballots.iter().filter(|(_, ballot)| ballot.is_none()).map(|(id, _)| *id).collect();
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
