//! Handles the responses to this node's requests. Also the follower's side of Fetch.
//!
//! A follower starts an election soon after its connection to the leader closes, without waiting for the fetch timeout.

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

/// After this many lost or refused connections in a row, a follower believes that its leader is dead.
pub(super) const LOST_MAX: u32 = 2;
/// Upper bound for the first delay before such an election: the election timeout divided by this.
const ALARM_PART: i64 = 10;
/// Followers of a silent leader give up at different times, up to the election timeout divided by this apart.
/// Otherwise all would stand at the same time, and none would win. They would notice this only after the election
/// timeout, because the silent leader does not answer.
const APART_PART: i64 = 5;

impl<L: Log> Node<L> {
    pub(super) fn handle_response(
        &mut self,
        id: u64,
        result: Result<Response, SendError>,
    ) -> Result<(), Fault> {
        let Some((peer, sent)) = self.connections.finish(id) else { return Ok(()) };
        let done = match result {
            Ok(response) => self.handle_answer(peer, sent, response)?,
            Err(SendError::UnsupportedVersion) => match sent {
                Sent::Vote { pre_vote } => self.vote_unsupported(pre_vote)?,
                Sent::KRaftVersions { .. } => self.handle_versions(sent, None)?,
                Sent::UpdateVoter => self.handle_update_voter_response(None),
                _ => false,
            },
            Err(SendError::Disconnected) => {
                match sent {
                    Sent::Vote { .. } => self.voter_unreachable(peer)?,
                    Sent::KRaftVersions { .. } => self.new_voter_unreachable(sent),
                    _ => self.leader_unreachable(peer, sent),
                }
                false
            }
            Err(SendError::TimedOut) => false,
        };
        if !done {
            self.connections.back_off(peer, self.now_ms + self.config.retry_backoff_ms);
        }
        Ok(())
    }

    /// A process that ends closes its connections and accepts no new ones. This is a hint to look for a new leader
    /// before the fetch timeout. It is safe if the hint is wrong: the other voters refuse the pre-vote while they
    /// hear from the leader. Each false alarm makes the next delay longer.
    fn leader_unreachable(&mut self, peer: Peer, sent: Sent) {
        let Role::Follower(follower) = &mut self.role else { return };
        let is_fetch = matches!(sent, Sent::Fetch { .. } | Sent::FetchSnapshot { .. });
        if !is_fetch || peer != Peer::Node(follower.leader.id) {
            return;
        }
        follower.lost += 1;
        if follower.lost != LOST_MAX {
            return;
        }
        // The delay is random, so that two followers do not stand against each other.
        let span = (self.config.election_timeout_ms / ALARM_PART).max(1) << self.alarms.min(8);
        let at = self.now_ms + self.rng.below(span as u64) as i64;
        follower.fetch_deadline = follower.fetch_deadline.min(at);
        self.alarms += 1;
    }

    /// Handles a response. Returns whether the peer may get the next request at once.
    fn handle_answer(&mut self, peer: Peer, sent: Sent, response: Response) -> Result<bool, Fault> {
        match (peer, sent, response) {
            (Peer::Node(id), Sent::Vote { pre_vote }, Response::Vote(response)) => {
                self.handle_vote_response(id, pre_vote, &response)
            }
            (_, Sent::BeginQuorumEpoch, Response::BeginQuorumEpoch(response)) => {
                Ok(self.handle_begin_response(&response))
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

    /// Handles the part that all responses have: the error, the epoch and the leader. `None` if the
    /// caller must handle the rest.
    pub(super) fn handle_common(&mut self, error: ErrorCode, leader: &CurrentLeader) -> Option<bool> {
        if leader.epoch < self.epoch || error == ErrorCode::UNKNOWN_LEADER_EPOCH {
            return Some(false);
        }
        let before = (self.epoch, self.leader_id());
        self.learn_leader(leader.epoch, leader.id, leader.endpoint.iter().cloned().collect());
        let changed = before != (self.epoch, self.leader_id());
        if before.0 != self.epoch {
            return Some(true);
        }
        match error {
            ErrorCode::NONE | ErrorCode::SNAPSHOT_NOT_FOUND | ErrorCode::POSITION_OUT_OF_RANGE => None,
            ErrorCode::INVALID_VOTER_KEY => None,
            _ => Some(changed),
        }
    }

    fn handle_fetch_response(&mut self, offset: i64, response: &FetchResponse) -> Result<bool, Fault> {
        if response.top_level_error != ErrorCode::NONE {
            return Ok(false);
        }
        self.check_one_leader(response)?;
        // Only one candidate may know an epoch without a leader. If it loses its disk, an observer with that epoch would be
        // ahead of the quorum, and could start no election. So an observer keeps its epoch, and looks for a leader.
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
        let apart = self.rng.below((self.config.election_timeout_ms / APART_PART).max(1) as u64) as i64;
        let deadline = self.now_ms + self.config.fetch_timeout_ms + apart;
        let Role::Follower(follower) = &mut self.role else { return Ok(false) };
        if response.error != ErrorCode::NONE || response.leader.id != Some(follower.leader.id) {
            return Ok(false);
        }
        follower.fetch_deadline = deadline;
        follower.has_fetched = true;
        follower.lost = 0;
        self.alarms = 0;
        self.lost_elections = 0;
        self.newcomers.forget_others();
        self.committed.compared_in = Some(self.epoch);
        if offset != self.log.log_end_offset() {
            self.compare(offset, response)?;
            return Ok(true);
        }
        if let Some(diverging) = response.diverging_epoch {
            return self.truncate_after(diverging);
        }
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
        let epochs = self.epoch_before(offset)..=self.epoch;
        let Ok(length) = check_fetched(&response.records, offset, epochs) else {
            // The records were damaged on their way or on the leader's disk. Ask again after a pause.
            return Ok(false);
        };
        self.append_fetched(&response.records[..length])?;
        if response.high_watermark >= 0 {
            self.raise_high_watermark(response.high_watermark.min(self.log.log_end_offset()));
        }
        self.settle_if_complete(response.high_watermark);
        Ok(true)
    }

    /// Appends records from the leader and makes them durable. The next Fetch then acknowledges them.
    fn append_fetched(&mut self, batches: &[u8]) -> Result<(), Fault> {
        if batches.is_empty() {
            return Ok(());
        }
        self.log.append(batches)?;
        self.log.flush()?;
        self.follow_records(batches)?;
        Ok(())
    }

    /// Removes records that the leader does not have. `diverging` is the end of the last
    /// common epoch in the leader's log.
    fn truncate_after(&mut self, diverging: OffsetAndEpoch) -> Result<bool, Fault> {
        let log_start = self.log.log_start_offset();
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
        self.log.truncate_to(to)?;
        self.history.truncate_to(to);
        Ok(true)
    }
}
