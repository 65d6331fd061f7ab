//! Transitions between roles. A transition that must survive a restart first emits the effect that writes
//! `quorum-state`.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use super::Role;
use super::role::{Election, Follower, LeaderAddress, Resigned, Unattached};
use crate::effect::{Effect, Fault};
use crate::log::Log;
use crate::quorum_state::QuorumState;
use crate::replica::{Endpoint, ReplicaKey};

/// In a quorum's first election, the voters start one after another. The interval between two voters is the
/// election timeout divided by this number.
const FIRST_ELECTION_DIVISOR: i64 = 10;

impl<L: Log> Node<L> {
    /// Restores the epoch, vote and role after a restart, from `quorum-state` and the log.
    pub(super) fn restore(&mut self, state: QuorumState) -> Result<(), Fault> {
        let last_epoch = self.last_epoch();
        let own = self.config.replica_key();
        self.newcomers.own = self.starts_as_newcomer(&state);

        // If the log has a later epoch than `quorum-state`, the stored leader and vote are obsolete.
        let state = if state.leader_epoch < last_epoch {
            QuorumState { leader_epoch: last_epoch, ..QuorumState::default() }
        } else {
            state
        };
        self.epoch = state.leader_epoch;
        self.voted = state.voted;

        let voted_self = state
            .voted
            .is_some_and(|voted| voted.id == own.id && voted.directory_id.is_none_or(|_| voted == own));
        let election_deadline = if self.is_voter() { self.first_election_deadline() } else { i64::MAX };
        let unattached = |leader_id| Role::Unattached(Unattached { leader_id, election_deadline });

        // A sole voter does not need to wait for anyone.
        if self.is_voter() && self.voters().is_only(&own) {
            self.role = unattached(None);
            self.become_candidate()?;
            return self.win_if_possible();
        }

        // A former leader comes back as resigned, a candidate resumes its election, and any other node
        // follows the last known leader.
        if state.leader_id == Some(own.id) {
            // Resign even if this node is not a voter any more, so that it can never vote in an epoch that it
            // led.
            self.role = unattached(None);
            self.resign(Vec::new());
        } else if voted_self && state.leader_id.is_none() && self.is_voter() {
            self.role = Role::Candidate(self.new_election(None));
        } else {
            self.role = unattached(state.leader_id);
            self.follow_if_reachable(state.leader_id);
        }

        self.persist();
        self.announce_leader();
        Ok(())
    }

    fn follow_if_reachable(&mut self, leader_id: Option<i32>) {
        let Some(id) = leader_id.filter(|id| *id != self.config.node_id) else { return };
        let endpoints = self.voters().get(id).map(|voter| voter.endpoints.clone()).unwrap_or_default();
        if !endpoints.is_empty() {
            self.become_follower(self.epoch, id, endpoints);
        }
    }

    /// Becomes unattached, after learning of a higher epoch without a reachable leader, or after losing a
    /// pre-vote.
    pub(super) fn become_unattached(&mut self, epoch: i32, leader_id: Option<i32>) {
        assert!(epoch >= self.epoch, "epoch {epoch} after {}", self.epoch);

        // Keep a running election timer, so that repeated epoch bumps cannot postpone this node's election
        // forever.
        let election_deadline = match &self.role {
            _ if !self.is_voter() => i64::MAX,
            Role::Unattached(state) if state.election_deadline != i64::MAX => state.election_deadline,
            Role::Candidate(state) => state.election_deadline,
            Role::Prospective(state) if !state.has_lost() => state.election_deadline,
            Role::Resigned(state) => state.election_deadline,
            _ => self.random_election_deadline(),
        };

        // If the timer has already expired, restart it. Otherwise the same election would start again
        // immediately.
        let election_deadline = if election_deadline <= self.now_ms {
            self.random_election_deadline()
        } else {
            election_deadline
        };

        self.enter_epoch(epoch);
        self.set_role(Role::Unattached(Unattached { leader_id, election_deadline }));
    }

    /// Becomes a follower of a leader whose endpoints are known.
    pub(super) fn become_follower(&mut self, epoch: i32, leader_id: i32, endpoints: Vec<Endpoint>) {
        assert!(epoch >= self.epoch, "epoch {epoch} after {}", self.epoch);
        assert_ne!(leader_id, self.config.node_id, "a node does not follow itself");

        self.enter_epoch(epoch);
        self.set_role(Role::Follower(Follower {
            leader: LeaderAddress { id: leader_id, endpoints },
            fetch_deadline: self.now_ms + self.config.fetch_timeout_ms,
            has_fetched: false,
            is_leader_gone: false,
            download: None,
            update_voter_deadline: self.now_ms,
            has_sent_update: false,
        }));
    }

    /// Becomes prospective, to request pre-votes in the current epoch. This transition is not persisted.
    pub(super) fn become_prospective(&mut self) {
        if self.connections.is_fetching() {
            self.try_other_leader_address();
        }

        // Remember the leader of the current epoch, even if it was this node. A node must not grant a vote in
        // an epoch that already has a leader.
        let leader =
            self.leader_id().map(|id| LeaderAddress { id, endpoints: self.role.leader_endpoints().to_vec() });
        let election = self.new_election(leader);

        self.connections.reset();
        self.role = Role::Prospective(election);
        self.announce_leader();
    }

    /// Returns to following the previous leader, or to being unattached, after a failed pre-vote.
    pub(super) fn give_up_pre_vote(&mut self) {
        let leader = match &self.role {
            Role::Prospective(state) => state.leader.clone(),
            _ => None,
        };
        match leader {
            Some(leader) if !leader.endpoints.is_empty() => {
                self.become_follower(self.epoch, leader.id, leader.endpoints);
            }
            Some(leader) => self.become_unattached(self.epoch, Some(leader.id)),
            None => self.become_unattached(self.epoch, None),
        }
    }

    /// Increments the epoch and starts an election, voting for itself.
    pub(super) fn become_candidate(&mut self) -> Result<(), Fault> {
        self.enter_epoch(self.epoch.checked_add(1).ok_or(Fault::NoEpochLeft)?);
        self.voted = Some(self.config.replica_key());
        let election = self.new_election(None);
        self.set_role(Role::Candidate(election));
        Ok(())
    }

    /// Resigns the leadership. This transition is not persisted.
    pub(super) fn become_resigned(&mut self) {
        let preferred = match &self.role {
            Role::Leader(leader) => leader.voters_by_progress(self.voters(), self.config.node_id),
            _ => Vec::new(),
        };
        self.fail_delayed_requests();
        self.resign(preferred);
    }

    fn resign(&mut self, preferred: Vec<ReplicaKey>) {
        let own = self.config.node_id;
        let unacknowledged: BTreeSet<i32> = self.voters().ids().filter(|id| *id != own).collect();
        let election_deadline = self.random_election_deadline();

        self.connections.reset();
        self.role = Role::Resigned(Resigned { unacknowledged, preferred, election_deadline });
        self.announce_leader();
    }

    /// Grants this epoch's vote to a candidate, and restarts the election timer.
    pub(super) fn vote_for(&mut self, candidate: ReplicaKey) {
        self.voted = Some(candidate);

        let deadline = self.random_election_deadline();
        match &mut self.role {
            Role::Unattached(state) => state.election_deadline = deadline,
            Role::Prospective(state) => state.election_deadline = deadline,
            _ => {}
        }

        self.persist();
    }

    /// In a static quorum, `controller.quorum.voters` says where this node reaches a voter, as it does for
    /// elections and for Kafka's brokers. Copies of a sample file often advertise the same address for every
    /// controller. The advertised address stays as the second choice, because the list is outdated if a
    /// controller has moved.
    fn with_static_endpoint(&self, id: i32, mut advertised: Vec<Endpoint>) -> Vec<Endpoint> {
        let voter = self.voters().get(id).filter(|_| self.kraft_version() == 0);
        for listed in voter.into_iter().flat_map(|voter| &voter.endpoints).filter(|listed| listed.port != 0) {
            advertised.retain(|endpoint| endpoint != listed);
            advertised.insert(0, listed.clone());
        }
        advertised
    }

    /// Called when a Fetch has failed. Switches to the leader's other address, unless the current one has
    /// worked.
    pub(super) fn try_other_leader_address(&mut self) {
        let Role::Follower(Follower { leader, has_fetched: false, .. }) = &mut self.role else { return };
        let first = leader.endpoints.iter().position(|endpoint| endpoint.name == self.config.listener_name);
        if let Some(first) = first {
            leader.endpoints[first..].rotate_left(1);
        }
    }

    /// Acts on the epoch and leader that a request or response reports.
    pub(super) fn learn_leader(&mut self, epoch: i32, leader_id: Option<i32>, endpoints: Vec<Endpoint>) {
        // Ignore the maximum epoch, because no election could follow it.
        if epoch == i32::MAX {
            return;
        }

        // After a restart with an empty disk, a node may be told about its own former leadership. It cannot
        // follow itself.
        let leader_id = leader_id.filter(|id| *id != self.config.node_id);
        let endpoints = match leader_id {
            Some(id) if endpoints.is_empty() => {
                self.voters().get(id).map(|voter| voter.endpoints.clone()).unwrap_or_default()
            }
            Some(id) => self.with_static_endpoint(id, endpoints),
            None => endpoints,
        };

        // An epoch has only one leader, so ignore a message that names a different one.
        if epoch == self.epoch && self.leader_id().is_some_and(|known| leader_id != Some(known)) {
            return;
        }

        // Follow the leader if its endpoints are known. Otherwise, just remember the epoch and the leader's
        // id.
        match leader_id {
            Some(id) if epoch > self.epoch || (epoch == self.epoch && self.lacks_leader()) => {
                if !endpoints.is_empty() {
                    self.become_follower(epoch, id, endpoints);
                } else if epoch > self.epoch || self.leader_id().is_none() {
                    self.become_unattached(epoch, Some(id));
                }
            }
            None if epoch > self.epoch => self.become_unattached(epoch, None),
            _ => {}
        }
    }

    /// Whether this node is still looking for a reachable leader in the current epoch.
    fn lacks_leader(&self) -> bool {
        match &self.role {
            Role::Unattached(_) | Role::Candidate(_) => true,
            Role::Prospective(state) => {
                state.leader.as_ref().is_none_or(|leader| leader.endpoints.is_empty())
            }
            Role::Leader(_) | Role::Follower(_) | Role::Resigned(_) => false,
        }
    }

    /// Switches to `role`, abandons the requests of the previous role, and persists the new state.
    pub(super) fn set_role(&mut self, role: Role) {
        self.fail_delayed_requests();
        self.connections.reset();
        self.role = role;
        self.persist();
        self.announce_leader();
    }

    fn enter_epoch(&mut self, epoch: i32) {
        if epoch > self.epoch {
            self.fail_delayed_requests();
            self.epoch = epoch;
            self.voted = None;
        }
    }

    fn new_election(&mut self, leader: Option<LeaderAddress>) -> Election {
        let own = self.config.node_id;
        let votes: BTreeMap<i32, Option<bool>> =
            self.voters().ids().map(|id| (id, (id == own).then_some(true))).collect();
        Election {
            leader,
            votes,
            unreachable: BTreeSet::new(),
            election_deadline: self.random_election_deadline(),
            is_newcomer: self.newcomers.own,
            is_opposed: false,
        }
    }

    /// When to start the first election after startup.
    fn first_election_deadline(&mut self) -> i64 {
        if self.epoch > 0 || self.log.log_end_offset() > 0 {
            return self.random_election_deadline();
        }

        // A new quorum has no leader to wait for. The voter with the lowest id starts an election
        // immediately. The other voters follow at short intervals, to avoid a split vote.
        let own = self.config.node_id;
        let before = self.voters().ids().take_while(|id| *id != own).count() as i64;
        self.now_ms + before * self.config.election_timeout_ms / FIRST_ELECTION_DIVISOR
    }

    /// A random time between one and two election timeouts from now.
    pub(super) fn random_election_deadline(&mut self) -> i64 {
        let timeout = self.config.election_timeout_ms;
        self.now_ms + timeout + self.rng.below(timeout.max(0) as u64) as i64
    }

    /// Emits the effect that writes `quorum-state`, if the state has changed since the last write.
    pub(super) fn persist(&mut self) {
        let static_format = self.history.kraft_version() == 0;
        let leader_id = self.leader_id();

        // A leader's vote for itself is not stored. Version 0 of the file has no directory ids.
        let voted = self.voted.filter(|_| leader_id != Some(self.config.node_id));
        let state = QuorumState {
            leader_id,
            leader_epoch: self.epoch,
            voted: voted
                .map(|key| if static_format { ReplicaKey { directory_id: None, ..key } } else { key }),
            current_voters: static_format.then(|| self.voters().ids().collect()),
            is_newcomer: static_format && self.newcomers.own,
        };

        let same = self.persisted.as_ref().is_some_and(|known| {
            (known.leader_id, known.leader_epoch, known.voted, known.is_newcomer)
                == (state.leader_id, state.leader_epoch, state.voted, state.is_newcomer)
        });
        if !same {
            self.persisted = Some(state.clone());
            self.effects.push(Effect::PersistQuorumState(state));
        }
    }

    /// Reports the leader and the epoch to the state machine, if they have changed.
    pub(super) fn announce_leader(&mut self) {
        // A leader that has resigned is still the leader of the epoch, but is not reported as such.
        let leads = matches!(self.role, Role::Leader(_));
        let leader_id = self.leader_id().filter(|id| leads || *id != self.config.node_id);

        if self.announced_leader != (leader_id, self.epoch) {
            self.announced_leader = (leader_id, self.epoch);
            self.effects.push(Effect::LeaderChanged { leader_id, epoch: self.epoch });
        }
    }
}
