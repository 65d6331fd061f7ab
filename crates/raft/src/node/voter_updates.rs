//! Both sides of UpdateRaftVoter (KIP-853), with which a voter tells the leader its listeners and supported
//! versions.
//!
//! The leader stores a follower's new address only after the follower has responded there (KAFKA-20661).
//! Elections use the stored addresses, and only a leader can change them, so wrong ones can prevent their own
//! correction. As in Kafka, a new leader stores its own address unchecked.

use std::collections::btree_map::Entry;

use super::Node;
use super::Role;
use super::connections::Sent;
use super::role::Follower;
use crate::effect::{Effect, Fault, Peer};
use crate::log::Log;
use crate::message::{QuorumEpochResponse, Request, Response, UpdateVoterRequest, UpdateVoterResponse};
use crate::replica::{Address, Endpoint, ReplicaKey};
use crate::voters::Voter;
use protocol::ErrorCode;

/// A voter's new entry, whose address is not confirmed yet.
#[derive(Debug)]
pub(super) struct MovedVoter {
    voter: Voter,
    /// Whether the check was sent. If it fails, the voter's next UpdateRaftVoter request causes another one.
    is_sent: bool,
}

impl<L: Log> Node<L> {
    pub(super) fn handle_update_voter(
        &mut self,
        id: u64,
        listener: &str,
        request: UpdateVoterRequest,
    ) -> Result<(), Fault> {
        let error = match self.validate_update(request) {
            // At level 0 there are no voter records, so the leader only keeps the entry in memory for a later
            // upgrade.
            Ok(Some(voter)) if self.kraft_version() == 0 => {
                self.record_reported_voter(voter);
                ErrorCode::NONE
            }
            Ok(Some(voter)) if self.has_moved(&voter) => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.moved_voters.insert(voter.key.id, MovedVoter { voter, is_sent: false });
                }
                // The voter cannot fetch while it waits for this response. It asks again if its entry stays
                // outdated.
                ErrorCode::REQUEST_TIMED_OUT
            }
            Ok(Some(voter)) => self.replace_voter(voter)?,
            Ok(None) => ErrorCode::NONE,
            Err(error) => error,
        };

        let leader = self.current_leader(listener);
        let response = Response::UpdateVoter(UpdateVoterResponse { error, leader });
        self.effects.push(Effect::Reply { id, response });
        Ok(())
    }

    /// Validates an UpdateRaftVoter request. Returns the voter's new entry, or `None` if nothing has changed.
    fn validate_update(&self, request: UpdateVoterRequest) -> Result<Option<Voter>, ErrorCode> {
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return Err(ErrorCode::INCONSISTENT_CLUSTER_ID);
        }
        self.leader_only(request.current_leader_epoch)?;

        let listens = request.endpoints.iter().any(|endpoint| endpoint.name == self.config.listener_name);
        if request.voter.directory_id.is_none() || !listens {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let entry = self.voters().get(request.voter.id).filter(|voter| voter.is(&request.voter));
        let entry = entry.ok_or(ErrorCode::VOTER_NOT_FOUND)?;
        let level = self.kraft_version();
        if !(request.min_kraft_version..=request.max_kraft_version).contains(&level) {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        let updated = Voter {
            key: request.voter,
            endpoints: request.endpoints,
            min_kraft_version: request.min_kraft_version,
            max_kraft_version: request.max_kraft_version,
        };
        Ok((*entry != updated).then_some(updated))
    }

    /// The address at which the quorum reaches a voter.
    fn quorum_address(&self, voter: &Voter) -> Option<Address> {
        let endpoint = voter.endpoints.iter().find(|endpoint| endpoint.name == self.config.listener_name);
        endpoint.map(Endpoint::address)
    }

    fn has_moved(&self, voter: &Voter) -> bool {
        let stored = self.voters().get(voter.key.id).and_then(|stored| self.quorum_address(stored));
        stored != self.quorum_address(voter)
    }

    /// Sends BeginQuorumEpoch to each new address. That request names the voter, so another node at the
    /// address, such as this one at `localhost`, rejects it.
    pub(super) fn send_address_checks(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let due = leader.moved_voters.values().filter(|moved| !moved.is_sent);
        let due: Vec<(ReplicaKey, Address)> = due
            .filter(|moved| self.connections.is_ready(Peer::Node(moved.voter.key.id), self.now_ms))
            .filter_map(|moved| Some((moved.voter.key, self.quorum_address(&moved.voter)?)))
            .collect();

        for (key, address) in due {
            self.send_to(Peer::Node(key.id), address, Sent::AddressCheck, self.begin_request(Some(key)));
            if let Role::Leader(leader) = &mut self.role {
                leader.moved_voters.entry(key.id).and_modify(|moved| moved.is_sent = true);
            }
        }
    }

    /// Stores a voter's new entry if the voter itself has responded at the new address.
    pub(super) fn handle_address_check(
        &mut self,
        voter_id: i32,
        response: &QuorumEpochResponse,
    ) -> Result<bool, Fault> {
        let Role::Leader(leader) = &mut self.role else { return Ok(true) };
        if response.top_level_error != ErrorCode::NONE || response.error != ErrorCode::NONE {
            return Ok(false);
        }

        // An entry that is not asked yet has replaced the one that this response is about.
        if let Entry::Occupied(moved) = leader.moved_voters.entry(voter_id)
            && moved.get().is_sent
        {
            let voter = moved.remove().voter;
            if self.voters().contains(&voter.key) {
                self.replace_voter(voter)?;
            }
        }
        Ok(true)
    }

    /// When this voter must send UpdateRaftVoter to the leader, or `i64::MAX` if its entry is up to date. At
    /// level 0 there are no voter records, so it sends the request once per epoch.
    pub(super) fn update_voter_deadline(&self, follower: &Follower) -> i64 {
        let own = self.config.replica_key();
        let differs = match self.kraft_version() {
            // A newcomer (a voter without the quorum's log) sends no update until it has caught up.
            // Otherwise, an upgrade could record its empty directory in the voter set.
            0 => !follower.has_sent_update && !self.is_newcomer(),
            _ => self.voters().get(own.id).is_some_and(|voter| *voter != self.own_voter()),
        };
        let is_outdated = differs && self.is_voter();
        if is_outdated { follower.update_voter_deadline } else { i64::MAX }
    }

    /// Handles the response to UpdateRaftVoter, which is `None` if the leader does not support the request.
    pub(super) fn handle_update_voter_response(&mut self, response: Option<&UpdateVoterResponse>) -> bool {
        let common = response.and_then(|response| self.handle_common(response.error, &response.leader));

        // Stop retrying once the leader has accepted the update, or if the leader does not support
        // UpdateRaftVoter.
        let is_final = response.is_none_or(|response| {
            matches!(response.error, ErrorCode::NONE | ErrorCode::UNSUPPORTED_VERSION)
        });
        if let Role::Follower(follower) = &mut self.role {
            follower.has_sent_update |= is_final;
        }
        common.unwrap_or(true)
    }

    pub(super) fn send_update_voter(&mut self) {
        let Role::Follower(follower) = &self.role else { return };
        let leader = Peer::Node(follower.leader.id);
        if self.update_voter_deadline(follower) > self.now_ms
            || !self.connections.is_ready(leader, self.now_ms)
        {
            return;
        }

        let own = self.own_voter();
        let request = Request::UpdateVoter(UpdateVoterRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            current_leader_epoch: self.epoch,
            voter: own.key,
            endpoints: own.endpoints,
            min_kraft_version: own.min_kraft_version,
            max_kraft_version: own.max_kraft_version,
        });
        self.send(leader, Sent::UpdateVoter, request);

        // Schedule another UpdateRaftVoter request. It is sent only if this node's entry in the voter set is
        // still outdated by then.
        let next = self.now_ms + 3 * self.config.fetch_timeout_ms;
        if let Role::Follower(follower) = &mut self.role {
            follower.update_voter_deadline = next;
        }
    }
}
