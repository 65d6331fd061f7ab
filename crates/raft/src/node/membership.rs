//! Changes of the voter set (KIP-853). There is one change at a time, and each differs by one
//! voter from the committed set.
//!
//! Requests are refused for the same reasons, in the same order and with the same texts as in Apache Kafka.

use super::Node;
use super::Role;
use super::connections::Sent;
use super::role::Follower;
use crate::control;
use crate::effect::{Effect, Fault, Peer};
use crate::log::Log;
use crate::message::{
    AddVoterRequest, RemoveVoterRequest, Request, Response, UpdateVoterRequest, UpdateVoterResponse,
    VoterChangeResponse,
};
use crate::replica::Endpoint;
use crate::voters::{Voter, VoterSet};
use protocol::ErrorCode;

/// A new voter must have caught up with the leader within this time.
const CAUGHT_UP_WITHIN_MS: i64 = 3_600_000;
/// Time limit for the response to a removal.
const REMOVE_TIMEOUT_MS: i64 = 30_000;

/// An addition or a removal that has no response yet.
#[derive(Debug)]
pub(super) struct PendingChange {
    request_id: u64,
    stage: Stage,
    deadline: i64,
    change: Change,
}

/// The kind of the request that waits for a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Addition,
    Removal,
}

#[derive(Debug)]
enum Stage {
    /// The leader has asked the new voter which levels of kraft.version it supports. The voter must answer until
    /// `answer_by`. No other change can begin before that.
    Asking { request: AddVoterRequest, answer_by: i64 },
    /// The record is in the log.
    Committing { offset: i64 },
}

impl PendingChange {
    pub(super) fn deadline(&self) -> i64 {
        match self.stage {
            Stage::Asking { answer_by, .. } => self.deadline.min(answer_by),
            Stage::Committing { .. } => self.deadline,
        }
    }

    /// Whether the change waits for the response to this request.
    fn asks(&self, sent: Sent) -> bool {
        matches!(&self.stage, Stage::Asking { request, .. } if sent == Sent::KRaftVersions { voter: request.voter })
    }
}

fn timed_out(message: impl Into<String>) -> VoterChangeResponse {
    VoterChangeResponse::because(ErrorCode::REQUEST_TIMED_OUT, message)
}

fn invalid(message: impl Into<String>) -> VoterChangeResponse {
    VoterChangeResponse::because(ErrorCode::INVALID_REQUEST, message)
}

/// The error if the new voter does not answer. The text is Apache Kafka's.
fn no_answer(error: ErrorCode) -> VoterChangeResponse {
    timed_out(format!(
        "Aborted add voter operation for since API_VERSIONS returned an error {}",
        error.name()
    ))
}

impl<L: Log> Node<L> {
    /// Refuses a request with the id of another cluster.
    fn check_cluster(&self, cluster_id: Option<&str>) -> Result<(), VoterChangeResponse> {
        match cluster_id.filter(|given| *given != self.config.cluster_id) {
            Some(given) => Err(VoterChangeResponse::because(
                ErrorCode::INCONSISTENT_CLUSTER_ID,
                format!(
                    "The given id \"{given}\" doesn't match the cluster id \"{}\"",
                    self.config.cluster_id
                ),
            )),
            None => Ok(()),
        }
    }

    pub(super) fn handle_add_voter(&mut self, id: u64, request: AddVoterRequest) -> Result<(), Fault> {
        if let Err(refusal) = self.judge_addition(&request) {
            self.reply_change(id, Change::Addition, refusal);
            return Ok(());
        }
        let deadline = self.now_ms + i64::from(request.timeout_ms.max(0));
        if let Role::Leader(leader) = &mut self.role {
            let stage = Stage::Asking { request, answer_by: self.now_ms + self.config.request_timeout_ms };
            leader.change = Some(PendingChange { request_id: id, stage, deadline, change: Change::Addition });
        }
        Ok(())
    }

    fn judge_addition(&self, request: &AddVoterRequest) -> Result<(), VoterChangeResponse> {
        self.check_cluster(request.cluster_id.as_deref())?;
        self.leader_only(self.epoch)?;
        if request.voter.directory_id.is_none() || request.voter.id < 0 {
            return Err(invalid("Add voter request didn't include a valid voter"));
        }
        let listener = &self.config.listener_name;
        if !request.endpoints.iter().any(|endpoint| endpoint.name == *listener) {
            let given = request.endpoints.iter().map(|Endpoint { name, host, port }| {
                format!("ListenerName({name})={host}/<unresolved>:{port}")
            });
            return Err(invalid(format!(
                "Add voter request didn't include the endpoint (Endpoints(endpoints={{{}}})) for the default listener \
                 ListenerName({listener})",
                given.collect::<Vec<_>>().join(", ")
            )));
        }
        self.may_change_voters(Change::Addition)?;
        if self.voters().get(request.voter.id).is_some() {
            let message = format!(
                "The voter id for {} is already part of the set of voters {}.",
                request.voter,
                self.voters()
            );
            return Err(VoterChangeResponse::because(ErrorCode::DUPLICATE_VOTER, message));
        }
        Ok(())
    }

    /// Allows only one change at a time, and only on a leader that knows which records are committed.
    fn may_change_voters(&self, change: Change) -> Result<(), VoterChangeResponse> {
        let Role::Leader(leader) = &self.role else { return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into()) };
        if leader.change.is_some() {
            return Err(timed_out(
                "Request timed out waiting for leader to handle previous voter change request",
            ));
        }
        let Some(high_watermark) = leader.high_watermark else {
            return Err(timed_out(
                "Request timed out waiting for leader to establish HWM and fence previous voter changes",
            ));
        };
        let level = self.kraft_version();
        if level < 1 {
            let doing = if change == Change::Addition { "adding" } else { "removing" };
            let message =
                format!("Cluster doesn't support {doing} voter because the kraft.version feature is {level}");
            return Err(VoterChangeResponse::because(ErrorCode::UNSUPPORTED_VERSION, message));
        }
        match self.history.voters_offset().filter(|offset| *offset >= high_watermark) {
            Some(offset) => Err(timed_out(format!(
                "Request timed out waiting for voters to commit the latest voter change at Optional[{offset}] with \
                 HWM {high_watermark}"
            ))),
            None => Ok(()),
        }
    }

    /// Asks the node that should become a voter which levels it supports.
    pub(super) fn send_change_request(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(PendingChange { stage: Stage::Asking { request, .. }, .. }) = &leader.change else { return };
        let peer = Peer::Node(request.voter.id);
        let voter = request.voter;
        let endpoint = request.endpoints.iter().find(|endpoint| endpoint.name == self.config.listener_name);
        if let Some(address) = endpoint.map(|endpoint| endpoint.address())
            && self.connections.is_ready(peer, self.now_ms)
        {
            self.send_to(peer, address, Sent::KRaftVersions { voter }, Request::KRaftVersions);
        }
    }

    /// The new voter cannot be reached. This ends its addition, because it would block all other changes.
    pub(super) fn new_voter_unreachable(&mut self, sent: Sent) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(change) = leader.change.take_if(|change| change.asks(sent))
        {
            self.fail_change(change, no_answer(ErrorCode::BROKER_NOT_AVAILABLE));
        }
    }

    /// Handles the new voter's supported levels; `None` if it does not know the request.
    pub(super) fn handle_versions(&mut self, sent: Sent, range: Option<(i16, i16)>) -> Result<bool, Fault> {
        let Role::Leader(leader) = &mut self.role else { return Ok(true) };
        let is_asked = |change: &mut PendingChange| change.asks(sent);
        let Some(pending) = leader.change.take_if(is_asked) else { return Ok(true) };
        let PendingChange { request_id, stage: Stage::Asking { request, .. }, deadline, .. } = pending else {
            return Ok(true);
        };
        let caught_up = leader.replicas.get(&request.voter).is_some_and(|progress| {
            progress.last_caught_up_ms >= 0 && self.now_ms - progress.last_caught_up_ms <= CAUGHT_UP_WITHIN_MS
        });
        let level = self.kraft_version();
        let (min_kraft_version, max_kraft_version) = range.unwrap_or((0, 0));
        let voter = request.voter;
        let refusal = if !(min_kraft_version..=max_kraft_version).contains(&level) {
            Some(invalid(format!(
                "Aborted add voter operation for {voter} since the kraft.version range (min: {min_kraft_version}, max: \
                 {max_kraft_version} doesn't support the finalized version {level}"
            )))
        } else if !caught_up {
            Some(timed_out(format!("Aborted add voter operation for {voter} since it is lagging behind")))
        } else {
            None
        };
        if let Some(refusal) = refusal {
            self.reply_change(request_id, Change::Addition, refusal);
            return Ok(true);
        }
        let voter = Voter { key: voter, endpoints: request.endpoints, min_kraft_version, max_kraft_version };
        let voters = self.voters().with(voter);
        let waits = request.ack_when_committed;
        self.append_voters(voters, waits.then_some((request_id, Change::Addition, deadline)))?;
        if !waits {
            self.reply_change(request_id, Change::Addition, ErrorCode::NONE.into());
        }
        Ok(true)
    }

    pub(super) fn handle_remove_voter(&mut self, id: u64, request: &RemoveVoterRequest) -> Result<(), Fault> {
        match self.judge_removal(request) {
            Ok(voters) => {
                self.append_voters(voters, Some((id, Change::Removal, self.now_ms + REMOVE_TIMEOUT_MS)))
            }
            Err(refusal) => {
                self.reply_change(id, Change::Removal, refusal);
                Ok(())
            }
        }
    }

    fn judge_removal(&self, request: &RemoveVoterRequest) -> Result<VoterSet, VoterChangeResponse> {
        self.check_cluster(request.cluster_id.as_deref())?;
        self.leader_only(self.epoch)?;
        if request.voter.directory_id.is_none() || request.voter.id < 0 {
            return Err(invalid("Remove voter request didn't include a valid voter"));
        }
        self.may_change_voters(Change::Removal)?;
        let entry = self.voters().get(request.voter.id).filter(|voter| voter.key == request.voter);
        if entry.is_none() || self.voters().len() == 1 {
            let message =
                format!("Cannot remove voter {} from the set of voters {}", request.voter, self.voters());
            return Err(VoterChangeResponse::because(ErrorCode::VOTER_NOT_FOUND, message));
        }
        Ok(self.voters().without(request.voter.id))
    }

    pub(super) fn handle_update_voter(
        &mut self,
        id: u64,
        listener: &str,
        request: UpdateVoterRequest,
    ) -> Result<(), Fault> {
        let error = match self.judge_update(request) {
            Ok(Some(voter)) if self.kraft_version() == 0 => {
                self.note_told(voter);
                ErrorCode::NONE
            }
            Ok(Some(voter)) => {
                self.append_voters(self.voters().with(voter), None)?;
                ErrorCode::NONE
            }
            Ok(None) => ErrorCode::NONE,
            Err(error) => error,
        };
        let leader = self.current_leader(listener);
        let response = Response::UpdateVoter(UpdateVoterResponse { error, leader });
        self.effects.push(Effect::Reply { id, response });
        Ok(())
    }

    /// The new entry of the voter; `None` if nothing has changed.
    fn judge_update(&self, request: UpdateVoterRequest) -> Result<Option<Voter>, ErrorCode> {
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
        if *entry == updated {
            return Ok(None);
        }
        if level > 0 {
            self.may_change_voters(Change::Addition).map_err(|refusal| refusal.error)?;
        }
        Ok(Some(updated))
    }

    /// Appends a new voter set to the log. `pending` is the request that waits for its commit:
    /// request id, kind, deadline.
    fn append_voters(&mut self, voters: VoterSet, pending: Option<(u64, Change, i64)>) -> Result<(), Fault> {
        let offset = self.append_control(&[control::voters(&voters)])?;
        let check_quorum_deadline = self.now_ms + self.check_quorum_ms();
        if let Role::Leader(leader) = &mut self.role {
            // A sole voter did not have to hear from other voters until now.
            leader.check_quorum_deadline = check_quorum_deadline;
            if let Some((request_id, change, deadline)) = pending {
                let stage = Stage::Committing { offset };
                leader.change = Some(PendingChange { request_id, stage, deadline, change });
            }
        }
        self.leader_log_grew()
    }

    /// Called after the high watermark has risen. Answers a committed change, and resigns if this node was removed.
    pub(super) fn finish_change(&mut self) -> Result<(), Fault> {
        let own = self.config.replica_key();
        let Role::Leader(leader) = &mut self.role else { return Ok(()) };
        let Some(high_watermark) = leader.high_watermark else { return Ok(()) };
        let done = leader.change.take_if(
            |change| matches!(change.stage, Stage::Committing { offset } if offset < high_watermark),
        );
        if let Some(change) = done {
            self.reply_change(change.request_id, change.change, ErrorCode::NONE.into());
        }
        let committed = self.history.voters_offset().is_some_and(|offset| offset < high_watermark);
        if committed && !self.voters().contains(&own) {
            self.become_resigned();
        }
        Ok(())
    }

    pub(super) fn expire_change(&mut self) {
        let now = self.now_ms;
        if let Role::Leader(leader) = &mut self.role
            && let Some(change) = leader.change.take_if(|change| change.deadline() <= now)
        {
            let refusal = match change.stage {
                Stage::Asking { .. } => no_answer(ErrorCode::REQUEST_TIMED_OUT),
                Stage::Committing { .. } => ErrorCode::REQUEST_TIMED_OUT.into(),
            };
            self.fail_change(change, refusal);
        }
    }

    pub(super) fn fail_change(&mut self, change: PendingChange, refusal: VoterChangeResponse) {
        self.reply_change(change.request_id, change.change, refusal);
    }

    fn reply_change(&mut self, id: u64, change: Change, response: VoterChangeResponse) {
        let response = match change {
            Change::Addition => Response::AddVoter(response),
            Change::Removal => Response::RemoveVoter(response),
        };
        self.effects.push(Effect::Reply { id, response });
    }

    /// The time when this voter must send its data to the leader. Never, if its entry in the voter set is correct. At
    /// level 0 there are no voter records, so it sends its data once in each epoch.
    pub(super) fn update_voter_deadline(&self, follower: &Follower) -> i64 {
        let own = self.config.replica_key();
        let differs = match self.kraft_version() {
            // A newcomer must first get the log. Otherwise its new directory could become a
            // permanent voter with the new level.
            0 => !follower.has_told && !self.is_newcomer(),
            _ => self.voters().get(own.id).is_some_and(|voter| *voter != self.own_voter()),
        };
        let is_outdated = differs && self.is_voter();
        if is_outdated { follower.update_voter_deadline } else { i64::MAX }
    }

    /// Handles the response to UpdateRaftVoter. After a final one the leader knows this voter, or
    /// does not support the request.
    pub(super) fn handle_update_voter_response(&mut self, response: Option<&UpdateVoterResponse>) -> bool {
        let common = response.and_then(|response| self.handle_common(response.error, &response.leader));
        let is_final = response.is_none_or(|response| {
            matches!(response.error, ErrorCode::NONE | ErrorCode::UNSUPPORTED_VERSION)
        });
        if let Role::Follower(follower) = &mut self.role {
            follower.has_told |= is_final;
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
        let next = self.now_ms + 3 * self.config.fetch_timeout_ms;
        if let Role::Follower(follower) = &mut self.role {
            follower.update_voter_deadline = next;
        }
    }
}
