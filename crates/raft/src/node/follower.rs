//! Handles the responses to this node's requests, including the follower's side of Fetch.
//!
//! A follower starts an election without waiting for the fetch timeout only if the leader's process has ended
//! ([`SendError::Refused`]). A lost connection or silence may be caused by the network.

use super::Node;
use super::Role;
use super::connections::Sent;
use super::role::Download;
use crate::effect::{Fault, Peer};
use crate::fetched::check_fetched;
use crate::input::SendError;
use crate::log::Log;
use crate::message::{CurrentLeader, FetchResponse, Response};
use crate::replica::OffsetAndEpoch;
use protocol::ErrorCode;

/// A follower that suspects that its leader is dead starts an election after a random delay. For the first
/// suspicion, the maximum delay is the election timeout divided by this number.
const EARLY_ELECTION_DIVISOR: i64 = 10;
/// Each fetch timeout is extended by a random jitter. The maximum jitter is the election timeout divided by
/// this number.
///
/// Without jitter, all followers of a hung leader would start elections at once and split the vote. They
/// would then wait a full election timeout for the hung leader's vote before they tried again.
const FETCH_JITTER_DIVISOR: i64 = 5;

impl<L: Log> Node<L> {
    pub(super) fn handle_response(
        &mut self,
        id: u64,
        result: Result<Response, SendError>,
    ) -> Result<(), Fault> {
        // Ignore the response if the request has timed out or was sent in an earlier role.
        let Some((peer, sent)) = self.connections.finish(id) else { return Ok(()) };

        let done = match result {
            Ok(response) => self.dispatch_response(peer, sent, response)?,
            Err(SendError::UnsupportedVersion) => match sent {
                Sent::Vote { pre_vote } => self.vote_unsupported(pre_vote)?,
                Sent::KRaftVersions { .. } => self.handle_versions(sent, None)?,
                Sent::UpdateVoter => self.handle_update_voter_response(None),
                _ => false,
            },
            Err(error @ (SendError::Disconnected | SendError::Refused)) => {
                match sent {
                    Sent::Vote { .. } => self.voter_unreachable(peer)?,
                    Sent::KRaftVersions { .. } => self.new_voter_unreachable(sent),
                    _ if error == SendError::Refused => self.leader_refuses_connections(peer, sent),
                    _ => {}
                }
                false
            }
            Err(SendError::TimedOut) => false,
        };

        // After a failure, back off before sending the next request to this peer.
        if !done {
            self.connections.back_off(peer, self.now_ms + self.config.retry_backoff_ms);
            if sent.is_fetch() && self.leader_id().map(Peer::Node) == Some(peer) {
                self.try_other_leader_address();
            }
        }
        Ok(())
    }

    /// Keeps waiting for a response that is still arriving. A follower that receives records from its leader
    /// is in contact with it, however long the transfer takes.
    pub(super) fn handle_receiving(&mut self, id: u64) {
        let deadline = self.now_ms + self.config.request_timeout_ms;
        let Some((peer, sent)) = self.connections.extend(id, deadline) else { return };

        if let Role::Follower(follower) = &mut self.role
            && sent.is_fetch()
            && peer == Peer::Node(follower.leader.id)
        {
            follower.fetch_deadline = follower.fetch_deadline.max(self.now_ms + self.config.fetch_timeout_ms);
        }
    }

    /// Schedules an early election, because the leader's process has ended. A false alarm is harmless,
    /// because the other voters reject the pre-vote while they still hear from the leader.
    fn leader_refuses_connections(&mut self, peer: Peer, sent: Sent) {
        let Role::Follower(follower) = &mut self.role else { return };
        if !sent.is_fetch() || peer != Peer::Node(follower.leader.id) || follower.is_leader_gone {
            return;
        }
        follower.is_leader_gone = true;

        // A random delay keeps two followers from splitting the vote. It doubles with each false alarm.
        let span = (self.config.election_timeout_ms / EARLY_ELECTION_DIVISOR).max(1)
            << self.leader_suspicions.min(8);
        let at = self.now_ms + self.rng.below(span as u64) as i64;
        follower.fetch_deadline = follower.fetch_deadline.min(at);
        self.leader_suspicions += 1;
    }

    /// Dispatches a response. Returns whether the peer may be sent its next request without a backoff.
    fn dispatch_response(&mut self, peer: Peer, sent: Sent, response: Response) -> Result<bool, Fault> {
        match (peer, sent, response) {
            (Peer::Node(id), Sent::Vote { pre_vote }, Response::Vote(response)) => {
                self.handle_vote_response(id, pre_vote, &response)
            }
            (_, Sent::BeginQuorumEpoch, Response::BeginQuorumEpoch(response)) => {
                Ok(self.handle_begin_response(&response))
            }
            (Peer::Node(id), Sent::AddressCheck, Response::BeginQuorumEpoch(response)) => {
                self.handle_address_check(id, &response)
            }
            (Peer::Node(id), Sent::EndQuorumEpoch, Response::EndQuorumEpoch(response)) => {
                Ok(self.handle_end_response(id, &response))
            }
            (_, Sent::Fetch { offset }, Response::Fetch(response)) => {
                self.handle_fetch_response(offset, &response)
            }
            (_, Sent::FetchSnapshot { id, position }, Response::FetchSnapshot(response)) => {
                self.handle_fetch_snapshot_response(id, position, &response)
            }
            (_, Sent::UpdateVoter, Response::UpdateVoter(response)) => {
                Ok(self.handle_update_voter_response(Some(&response)))
            }
            (_, Sent::KRaftVersions { .. }, Response::KRaftVersions { min, max }) => {
                self.handle_versions(sent, Some((min, max)))
            }
            // The response does not match the request. Treat it like a failed connection.
            _ => Ok(false),
        }
    }

    /// Handles the fields that all responses have: the error, the epoch and the leader. Returns `None` if the
    /// caller should process the rest of the response. Otherwise, returns whether the peer may be sent its
    /// next request without a backoff.
    pub(super) fn handle_common(&mut self, error: ErrorCode, leader: &CurrentLeader) -> Option<bool> {
        // The peer is behind, so its response says nothing useful.
        if leader.epoch < self.epoch || error == ErrorCode::UNKNOWN_LEADER_EPOCH {
            return Some(false);
        }

        // If the response moves this node to a new epoch, the rest of it is obsolete.
        let old_epoch = self.epoch;
        let old_leader = self.leader_id();
        self.learn_leader(leader.epoch, leader.id, leader.endpoint.iter().cloned().collect());
        if self.epoch != old_epoch {
            return Some(true);
        }

        // Leave the errors listed here to the caller. After any other error, retry immediately only if the
        // leader has changed.
        match error {
            ErrorCode::NONE | ErrorCode::SNAPSHOT_NOT_FOUND | ErrorCode::POSITION_OUT_OF_RANGE => None,
            ErrorCode::INVALID_VOTER_KEY => None,
            _ => Some(self.leader_id() != old_leader),
        }
    }

    fn handle_fetch_response(&mut self, offset: i64, response: &FetchResponse) -> Result<bool, Fault> {
        if response.top_level_error != ErrorCode::NONE {
            return Ok(false);
        }
        self.check_one_leader(response)?;

        // An observer does not adopt a higher epoch that has no leader. It keeps its epoch and looks for a
        // leader instead. The higher epoch may be known to only one candidate. If that candidate then lost
        // its disk, the observer would be stuck ahead of the whole quorum, because an observer cannot start
        // an election.
        let is_leaderless = response.leader.epoch > self.epoch && response.leader.id.is_none();
        if is_leaderless && !self.is_voter() {
            if let Role::Follower(follower) = &mut self.role {
                follower.fetch_deadline = follower.fetch_deadline.min(self.now_ms);
            }
            return Ok(false);
        }

        if let Some(done) = self.handle_common(response.error, &response.leader) {
            return Ok(done);
        }

        // Only a successful response from the current leader resets the fetch timeout.
        let jitter =
            self.rng.below((self.config.election_timeout_ms / FETCH_JITTER_DIVISOR).max(1) as u64) as i64;
        let deadline = self.now_ms + self.config.fetch_timeout_ms + jitter;
        let Role::Follower(follower) = &mut self.role else { return Ok(false) };
        if response.error != ErrorCode::NONE || response.leader.id != Some(follower.leader.id) {
            return Ok(false);
        }
        follower.fetch_deadline = deadline;
        follower.has_fetched = true;
        follower.is_leader_gone = false;
        self.leader_suspicions = 0;
        self.lost_elections = 0;
        self.newcomers.forget_others();

        // The first Fetch of an epoch may request a batch that this node already has. In that case, compare
        // the batch with the leader's copy instead of appending it.
        self.committed.compared_in = Some(self.epoch);
        if offset != self.log.log_end_offset() {
            self.compare(offset, response)?;
            return Ok(true);
        }

        // The logs have diverged. Truncate, and let the next Fetch check again.
        if let Some(diverging) = response.diverging_epoch {
            return self.truncate_after(diverging);
        }

        // The leader wants this node to replace its log with a snapshot.
        if let Some(id) = response.snapshot_id {
            if id.offset < 0 || id.epoch < 0 {
                return Ok(false);
            }
            self.check_uncommitted(id.offset)?;
            self.log.start_snapshot(id)?;
            if let Role::Follower(follower) = &mut self.role {
                follower.download = Some(Download::new(id));
            }
            return Ok(true);
        }

        // Append the records. If they were corrupted in transit or on the leader's disk, retry after a
        // backoff.
        let epochs = self.epoch_before(offset)..=self.epoch;
        let Ok(length) = check_fetched(&response.records, offset, epochs) else {
            return Ok(false);
        };
        self.append_fetched(&response.records[..length])?;

        // The leader's high watermark may be beyond the records that this node has so far.
        if response.high_watermark >= 0 {
            self.has_caught_up |= self.log.log_end_offset() >= response.high_watermark;
            self.raise_high_watermark(response.high_watermark.min(self.log.log_end_offset()));
        }
        self.end_newcomer_state_if_caught_up(response.high_watermark);
        Ok(true)
    }

    /// Appends records from the leader and makes them durable. The next Fetch then acknowledges them.
    fn append_fetched(&mut self, batches: &[u8]) -> Result<(), Fault> {
        if batches.is_empty() {
            return Ok(());
        }

        self.log.append(batches)?;
        self.log.flush()?;
        self.apply_batches(batches)?;
        Ok(())
    }

    /// Removes the records that the leader does not have. `diverging` is the end of the last epoch that the
    /// two logs may share, according to the leader.
    fn truncate_after(&mut self, diverging: OffsetAndEpoch) -> Result<bool, Fault> {
        let log_start = self.log.log_start_offset();

        // Truncate to the end of the diverging epoch, in this log or in the leader's, whichever is lower. The
        // logs cannot agree beyond that offset.
        let to = match self.log.end_offset_for_epoch(diverging.epoch) {
            Some(local) if local.epoch == diverging.epoch => local.offset.min(diverging.offset),
            Some(local) => local.offset,
            None => log_start,
        };
        self.check_uncommitted(to)?;

        let to = to.max(log_start);
        if to >= self.log.log_end_offset() {
            return Ok(false);
        }

        // Voter changes in the truncated records are reverted too.
        self.log.truncate_to(to)?;
        self.history.truncate_to(to);
        Ok(true)
    }
}
