//! The work that follows every step: firing expired timers, and sending the requests that are due.

use super::Node;
use super::Role;
use super::connections::Sent;
use crate::effect::{Effect, Fault, Peer};
use crate::log::Log;
use crate::message::{FetchRequest, FetchSnapshotRequest, Request};
use crate::replica::{Address, Endpoint, ReplicaKey};

impl<L: Log> Node<L> {
    /// Does everything that is due at `now_ms`.
    pub(super) fn poll(&mut self) -> Result<(), Fault> {
        let was_fetching = self.connections.is_fetching();
        self.connections.expire(self.now_ms, self.config.retry_backoff_ms);
        if was_fetching && !self.connections.is_fetching() {
            self.try_other_leader_address();
        }
        self.run_timers()?;

        if self.clean_deadline <= self.now_ms {
            self.clean_deadline = self.now_ms + self.config.clean_interval_ms;
            self.clean_log()?;
            self.forget_silent_observers();
        }

        // Send last, because the timers may have changed the role.
        self.send_due();
        self.finish_shutdown();
        Ok(())
    }

    fn run_timers(&mut self) -> Result<(), Fault> {
        let now = self.now_ms;
        let may_run = self.is_voter() && !self.stopping;

        match &self.role {
            // A node that is not a voter must not run an election.
            Role::Prospective(_) | Role::Candidate(_) if !self.is_voter() => {
                self.become_unattached(self.epoch, None);
            }

            // Without a responsive leader, start a pre-vote.
            Role::Unattached(state) if may_run && state.election_deadline <= now => self.start_pre_vote()?,
            Role::Follower(state) if may_run && state.fetch_deadline <= now => self.start_pre_vote()?,

            // The pre-vote is lost or has timed out. A node can time out with a majority only if it is a
            // newcomer (a voter without the quorum's log), because a newcomer also waits for the remaining
            // voters. It now stops waiting for them.
            Role::Prospective(state) if state.has_lost() => self.give_up_pre_vote(),
            Role::Prospective(state) if state.election_deadline <= now => {
                if state.has_majority() {
                    self.become_candidate()?;
                    self.win_if_possible()?;
                } else {
                    self.give_up_pre_vote();
                }
            }

            // The election has timed out. A candidate can time out with a majority only if it is a newcomer
            // (a voter without the quorum's log), because a newcomer also waits for the remaining voters. It
            // now stops waiting for them.
            Role::Candidate(state) if may_run && state.election_deadline <= now => {
                if state.has_majority() && !state.has_lost() {
                    self.become_leader()?;
                } else {
                    self.start_pre_vote()?;
                }
            }

            // This node has resigned, and no new leader has appeared within the election timeout.
            Role::Resigned(state) if state.election_deadline <= now && !self.stopping => {
                if self.is_voter() {
                    self.start_pre_vote()?;
                } else {
                    self.become_unattached(self.epoch + 1, None);
                }
            }

            // Check quorum: a leader that has not heard from a majority steps down.
            Role::Leader(_) if self.has_lost_quorum() => self.become_resigned(),
            Role::Leader(_) => self.run_leader_timers()?,
            _ => {}
        }
        Ok(())
    }

    /// Starts a pre-vote, which a sole voter wins immediately.
    fn start_pre_vote(&mut self) -> Result<(), Fault> {
        self.become_prospective();
        self.win_if_possible()
    }

    fn run_leader_timers(&mut self) -> Result<(), Fault> {
        self.expire_change();
        self.complete_delayed_fetches()?;

        // Resend BeginQuorumEpoch periodically, for voters that missed it or have restarted.
        let own = self.config.node_id;
        let voters = self.history.voters();
        if let Role::Leader(leader) = &mut self.role
            && leader.begin_deadline <= self.now_ms
        {
            leader.begin_deadline = self.now_ms + self.config.fetch_timeout_ms / 2;
            leader.begin_pending = voters.ids().filter(|id| *id != own).collect();
        }
        Ok(())
    }

    /// When the next timer of the current role expires, or `i64::MAX` if there is none.
    pub(super) fn role_deadline(&self) -> i64 {
        let deadline = match &self.role {
            Role::Unattached(state) => state.election_deadline,
            Role::Prospective(state) | Role::Candidate(state) => state.election_deadline,
            Role::Follower(state) => state.fetch_deadline.min(self.update_voter_deadline(state)),
            Role::Resigned(state) => state.election_deadline,
            Role::Leader(leader) => {
                let waiting = leader.waiting.iter().map(|fetch| fetch.deadline).min().unwrap_or(i64::MAX);
                let change = leader.change.as_ref().map_or(i64::MAX, |change| change.deadline());
                let alone = self.voters().is_only(&self.config.replica_key());
                let quorum = leader.check_quorum_deadline.min(leader.begin_deadline);
                waiting.min(change).min(if alone { i64::MAX } else { quorum })
            }
        };

        // Everything that was due has been done. A deadline that is still in the past is waiting for some
        // other event, and must not cause a busy loop.
        if deadline <= self.now_ms { i64::MAX } else { deadline }
    }

    fn send_due(&mut self) {
        match &self.role {
            Role::Unattached(_) => self.fetch_from_any(),
            Role::Prospective(_) | Role::Candidate(_) => self.send_votes(),
            Role::Leader(_) => {
                // This comes first, because the next request would wait for a voter's old address.
                self.send_address_checks();
                self.send_begin_quorum_epoch();
                self.send_change_request();
            }
            Role::Follower(_) => self.send_as_follower(),
            Role::Resigned(_) => self.send_end_quorum_epoch(),
        }
    }

    fn send_as_follower(&mut self) {
        let Role::Follower(state) = &self.role else { return };
        let leader = Peer::Node(state.leader.id);

        let is_late = state.fetch_deadline <= self.now_ms;
        if state.download.is_none() && (is_late || self.connections.is_backing_off(leader, self.now_ms)) {
            // The leader is not responding. Another node may know of a new one.
            self.fetch_from_any();
        }

        // Send this before the Fetch, because only one request per peer can be in flight.
        self.send_update_voter();
        self.fetch_from(leader);
    }

    /// Fetches from `peer`, unless another fetch is in flight.
    fn fetch_from(&mut self, peer: Peer) {
        if self.connections.is_fetching() || !self.connections.is_ready(peer, self.now_ms) {
            return;
        }

        let cluster_id = Some(self.config.cluster_id.clone());
        let replica = self.config.replica_key();
        let max_bytes = i32::try_from(self.config.fetch_max_bytes).unwrap_or(i32::MAX);

        // Continue a snapshot download before fetching any records.
        if let Role::Follower(state) = &self.role
            && let Some(download) = &state.download
        {
            let request = FetchSnapshotRequest {
                cluster_id,
                replica,
                max_bytes: max_bytes.min(self.config.snapshot_request_bytes),
                current_leader_epoch: self.epoch,
                snapshot_id: download.id,
                position: download.position as i64,
            };
            let sent = Sent::FetchSnapshot { id: download.id, position: download.position };
            self.send(peer, sent, Request::FetchSnapshot(request));
            return;
        }

        let mut request = FetchRequest {
            cluster_id,
            replica,
            max_wait_ms: i32::try_from(self.config.fetch_max_wait_ms).unwrap_or(i32::MAX),
            max_bytes: max_bytes.min(self.config.fetch_request_bytes),
            current_leader_epoch: self.epoch,
            fetch_offset: self.log.log_end_offset(),
            last_fetched_epoch: self.last_epoch(),
            high_watermark: self.high_watermark.unwrap_or(-1),
        };

        // The first Fetch of an epoch only reads one batch, to compare the two logs. See the `committed`
        // module.
        if let Some(offset) = self.offset_to_compare() {
            request.replica = ReplicaKey { id: -1, directory_id: None };
            request.max_wait_ms = 0;
            request.max_bytes = self.config.fetch_request_bytes.min(1);
            request.fetch_offset = offset;
            request.last_fetched_epoch = self.epoch;
        }

        self.send(peer, Sent::Fetch { offset: request.fetch_offset }, Request::Fetch(request));
    }

    /// Fetches from a random bootstrap server or voter, whose response says who the leader is.
    fn fetch_from_any(&mut self) {
        if self.connections.is_fetching() {
            return;
        }

        // Include the known leader if it is not a bootstrap server. Otherwise, an observer could keep asking
        // who the leader is and never fetch from it.
        let servers = self.bootstrap_addresses();
        let leader = self.leader_id().filter(|_| matches!(self.role, Role::Follower(_))).map(Peer::Node);
        let leader =
            leader.filter(|peer| self.address_of(*peer).is_some_and(|address| !servers.contains(&address)));

        let ready: Vec<Peer> = (0..servers.len())
            .map(Peer::Bootstrap)
            .chain(leader)
            .filter(|peer| self.connections.is_ready(*peer, self.now_ms))
            .collect();
        if !ready.is_empty() {
            let choice = self.rng.below(ready.len() as u64) as usize;
            self.fetch_from(ready[choice]);
        }
    }

    /// Sends a request if the peer is ready and its address is known. Returns whether it was sent.
    pub(super) fn send(&mut self, to: Peer, sent: Sent, request: Request) -> bool {
        if !self.connections.is_ready(to, self.now_ms) {
            return false;
        }
        let Some(address) = self.address_of(to) else { return false };
        self.send_to(to, address, sent, request);
        true
    }

    pub(super) fn send_to(&mut self, to: Peer, address: Address, sent: Sent, request: Request) {
        let id = self.connections.start(to, sent, self.now_ms + self.config.request_timeout_ms);
        self.effects.push(Effect::Send { id, to, address, request });
    }

    fn address_of(&self, peer: Peer) -> Option<Address> {
        match peer {
            Peer::Bootstrap(index) => self.bootstrap_addresses().into_iter().nth(index),
            Peer::Node(id) => {
                // Prefer the endpoints that came with the leader's id, since the voter set may be outdated.
                let advertised =
                    if self.leader_id() == Some(id) { self.role.leader_endpoints() } else { &[] };
                let known = self.voters().get(id).map_or(&[][..], |voter| &voter.endpoints);
                let mut endpoints = advertised.iter().chain(known);
                let endpoint = endpoints.find(|endpoint| endpoint.name == self.config.listener_name)?;
                Some(endpoint.address())
            }
        }
    }

    /// The addresses to ask for the leader: the configured bootstrap servers, and the voters that this node
    /// knows. The configuration alone is not enough, because the quorum may have changed since it was written.
    /// Excludes this node.
    fn bootstrap_addresses(&self) -> Vec<Address> {
        let address_in = |endpoints: &[Endpoint]| {
            endpoints
                .iter()
                .find(|endpoint| endpoint.name == self.config.listener_name)
                .map(Endpoint::address)
        };
        let own = address_in(&self.config.listeners);
        let voters = self.voters().iter().filter_map(|voter| address_in(&voter.endpoints));

        let mut addresses = Vec::new();
        for address in self.config.bootstrap_servers.iter().cloned().chain(voters) {
            if Some(&address) != own.as_ref() && !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses
    }

    pub(super) fn shut_down(&mut self) {
        self.stopping = true;

        // A leader resigns first, so that the other voters need not wait for a timeout.
        let alone = self.voters().is_only(&self.config.replica_key());
        if matches!(self.role, Role::Leader(_)) && !alone {
            self.become_resigned();
        } else {
            self.fail_delayed_requests();
        }
    }

    /// Completes a requested shutdown, once all voters have acknowledged any resignation.
    fn finish_shutdown(&mut self) {
        let is_leaving = matches!(&self.role, Role::Resigned(state) if !state.unacknowledged.is_empty());
        if self.stopping && !is_leaving {
            self.stopped = true;
            self.effects.push(Effect::ShutdownComplete);
        }
    }
}
