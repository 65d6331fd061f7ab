//! Changes to the voter set (KIP-853). Only one change is in progress at a time, and it adds or removes a
//! single voter.
//!
//! Requests are rejected for the same reasons, in the same order and with the same messages as in Apache
//! Kafka.

use super::Node;
use super::Role;
use super::connections::Sent;
use crate::control;
use crate::effect::{Effect, Fault, Peer};
use crate::log::Log;
use crate::message::{AddVoterRequest, RemoveVoterRequest, Request, Response, VoterChangeResponse};
use crate::replica::Endpoint;
use crate::voters::{Voter, VoterSet};
use protocol::ErrorCode;

/// A new voter must have been caught up with the leader at some point within this period.
const CAUGHT_UP_WITHIN_MS: i64 = 3_600_000;
/// How long a RemoveRaftVoter request waits for its commit.
const REMOVE_TIMEOUT_MS: i64 = 30_000;

/// An AddRaftVoter or RemoveRaftVoter request that is waiting for its response.
#[derive(Debug)]
pub(super) struct PendingChange {
    request_id: u64,
    stage: Stage,
    deadline: i64,
    change: Change,
}

/// The kind of a voter change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Addition,
    Removal,
}

#[derive(Debug)]
enum Stage {
    /// The leader is asking the new voter which levels of `kraft.version` it supports, and gives up at
    /// `response_deadline`. No other change can start in the meantime.
    CheckingVersion { request: AddVoterRequest, response_deadline: i64 },
    /// The voters record is in the log at `offset`, and waits to be committed.
    Committing { offset: i64 },
}

impl PendingChange {
    pub(super) fn deadline(&self) -> i64 {
        match self.stage {
            Stage::CheckingVersion { response_deadline, .. } => self.deadline.min(response_deadline),
            Stage::Committing { .. } => self.deadline,
        }
    }

    /// Whether this change is waiting for the response to `sent`.
    fn is_waiting_for(&self, sent: Sent) -> bool {
        matches!(&self.stage, Stage::CheckingVersion { request, .. } if sent == Sent::KRaftVersions { voter: request.voter })
    }
}

fn timed_out(message: impl Into<String>) -> VoterChangeResponse {
    VoterChangeResponse::because(ErrorCode::REQUEST_TIMED_OUT, message)
}

fn invalid(message: impl Into<String>) -> VoterChangeResponse {
    VoterChangeResponse::because(ErrorCode::INVALID_REQUEST, message)
}

/// The error for a new voter that does not respond. The message is Apache Kafka's, including its grammar.
fn no_response(error: ErrorCode) -> VoterChangeResponse {
    timed_out(format!(
        "Aborted add voter operation for since API_VERSIONS returned an error {}",
        error.name()
    ))
}

impl<L: Log> Node<L> {
    /// Rejects a request for a different cluster id.
    fn check_cluster(&self, cluster_id: Option<&str>) -> Result<(), VoterChangeResponse> {
        match cluster_id.filter(|requested| *requested != self.config.cluster_id) {
            Some(requested) => Err(VoterChangeResponse::because(
                ErrorCode::INCONSISTENT_CLUSTER_ID,
                format!(
                    "The given id \"{requested}\" doesn't match the cluster id \"{}\"",
                    self.config.cluster_id
                ),
            )),
            None => Ok(()),
        }
    }

    pub(super) fn handle_add_voter(&mut self, id: u64, request: AddVoterRequest) -> Result<(), Fault> {
        if let Err(rejection) = self.validate_addition(&request) {
            self.respond_to_change(id, Change::Addition, rejection);
            return Ok(());
        }

        // The next poll sends ApiVersions to the new voter, and `handle_versions` continues from there.
        let deadline = self.now_ms + i64::from(request.timeout_ms.max(0));
        if let Role::Leader(leader) = &mut self.role {
            let stage = Stage::CheckingVersion {
                request,
                response_deadline: self.now_ms + self.config.request_timeout_ms,
            };
            leader.change = Some(PendingChange { request_id: id, stage, deadline, change: Change::Addition });
        }
        Ok(())
    }

    fn validate_addition(&self, request: &AddVoterRequest) -> Result<(), VoterChangeResponse> {
        self.check_cluster(request.cluster_id.as_deref())?;
        self.leader_only(self.epoch)?;

        // The new voter needs a complete key, and an endpoint on the quorum's listener.
        if request.voter.directory_id.is_none() || request.voter.id < 0 {
            return Err(invalid("Add voter request didn't include a valid voter"));
        }
        let listener = &self.config.listener_name;
        if !request.endpoints.iter().any(|endpoint| endpoint.name == *listener) {
            let endpoints = request.endpoints.iter().map(|Endpoint { name, host, port }| {
                format!("ListenerName({name})={host}/<unresolved>:{port}")
            });
            return Err(invalid(format!(
                "Add voter request didn't include the endpoint (Endpoints(endpoints={{{}}})) for the default listener \
                 ListenerName({listener})",
                endpoints.collect::<Vec<_>>().join(", ")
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

    /// Checks that a voter change may start now. Changing one voter at a time guarantees that the old and new
    /// majorities overlap.
    fn may_change_voters(&self, change: Change) -> Result<(), VoterChangeResponse> {
        let Role::Leader(leader) = &self.role else { return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into()) };
        if leader.change.is_some() {
            return Err(timed_out(
                "Request timed out waiting for leader to handle previous voter change request",
            ));
        }

        // Until this leader has committed a record, an uncommitted change by an earlier leader could still
        // take effect.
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

        // The previous change must be committed.
        match self.history.voters_offset().filter(|offset| *offset >= high_watermark) {
            Some(offset) => Err(timed_out(format!(
                "Request timed out waiting for voters to commit the latest voter change at Optional[{offset}] with \
                 HWM {high_watermark}"
            ))),
            None => Ok(()),
        }
    }

    /// Asks the node that is being added which levels of `kraft.version` it supports.
    pub(super) fn send_change_request(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(PendingChange { stage: Stage::CheckingVersion { request, .. }, .. }) = &leader.change else {
            return;
        };

        let peer = Peer::Node(request.voter.id);
        let voter = request.voter;
        let endpoint = request.endpoints.iter().find(|endpoint| endpoint.name == self.config.listener_name);
        if let Some(address) = endpoint.map(|endpoint| endpoint.address())
            && self.connections.is_ready(peer, self.now_ms)
        {
            self.send_to(peer, address, Sent::KRaftVersions { voter }, Request::KRaftVersions);
        }
    }

    /// Fails the addition of a voter that cannot be reached, because it would block all other changes.
    pub(super) fn new_voter_unreachable(&mut self, sent: Sent) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(change) = leader.change.take_if(|change| change.is_waiting_for(sent))
        {
            self.fail_change(change, no_response(ErrorCode::BROKER_NOT_AVAILABLE));
        }
    }

    /// Continues an addition once the new voter has reported its `kraft.version` range. `range` is `None` if
    /// it does not support the request.
    pub(super) fn handle_versions(&mut self, sent: Sent, range: Option<(i16, i16)>) -> Result<bool, Fault> {
        let Role::Leader(leader) = &mut self.role else { return Ok(true) };
        let Some(pending) = leader.change.take_if(|change| change.is_waiting_for(sent)) else {
            return Ok(true);
        };
        let PendingChange { request_id, stage: Stage::CheckingVersion { request, .. }, deadline, .. } =
            pending
        else {
            return Ok(true);
        };

        // The new voter must support the current level, and must not lag so far that it would stall commits.
        let caught_up = leader.replicas.get(&request.voter).is_some_and(|progress| {
            progress.last_caught_up_ms >= 0 && self.now_ms - progress.last_caught_up_ms <= CAUGHT_UP_WITHIN_MS
        });
        let level = self.kraft_version();
        let (min_kraft_version, max_kraft_version) = range.unwrap_or((0, 0));
        let voter = request.voter;
        let rejection = if !(min_kraft_version..=max_kraft_version).contains(&level) {
            Some(invalid(format!(
                "Aborted add voter operation for {voter} since the kraft.version range (min: {min_kraft_version}, max: \
                 {max_kraft_version} doesn't support the finalized version {level}"
            )))
        } else if !caught_up {
            Some(timed_out(format!("Aborted add voter operation for {voter} since it is lagging behind")))
        } else {
            None
        };
        if let Some(rejection) = rejection {
            self.respond_to_change(request_id, Change::Addition, rejection);
            return Ok(true);
        }

        // Append the new voter set. The request chooses whether the response waits for the commit.
        let voter = Voter { key: voter, endpoints: request.endpoints, min_kraft_version, max_kraft_version };
        let voters = self.voters().with(voter);
        let waits = request.ack_when_committed;
        self.append_voters(voters, waits.then_some((request_id, Change::Addition, deadline)))?;
        if !waits {
            self.respond_to_change(request_id, Change::Addition, ErrorCode::NONE.into());
        }
        Ok(true)
    }

    pub(super) fn handle_remove_voter(&mut self, id: u64, request: &RemoveVoterRequest) -> Result<(), Fault> {
        match self.validate_removal(request) {
            Ok(voters) => {
                self.append_voters(voters, Some((id, Change::Removal, self.now_ms + REMOVE_TIMEOUT_MS)))
            }
            Err(rejection) => {
                self.respond_to_change(id, Change::Removal, rejection);
                Ok(())
            }
        }
    }

    /// Validates a removal, and returns the resulting voter set.
    fn validate_removal(&self, request: &RemoveVoterRequest) -> Result<VoterSet, VoterChangeResponse> {
        self.check_cluster(request.cluster_id.as_deref())?;
        self.leader_only(self.epoch)?;
        if request.voter.directory_id.is_none() || request.voter.id < 0 {
            return Err(invalid("Remove voter request didn't include a valid voter"));
        }
        self.may_change_voters(Change::Removal)?;

        // The key must match exactly, and the last voter cannot be removed.
        let entry = self.voters().get(request.voter.id).filter(|voter| voter.key == request.voter);
        if entry.is_none() || self.voters().len() == 1 {
            let message =
                format!("Cannot remove voter {} from the set of voters {}", request.voter, self.voters());
            return Err(VoterChangeResponse::because(ErrorCode::VOTER_NOT_FOUND, message));
        }
        Ok(self.voters().without(request.voter.id))
    }

    /// Replaces a voter's entry in the log. That is allowed only when adding a voter would be allowed.
    pub(super) fn replace_voter(&mut self, voter: Voter) -> Result<ErrorCode, Fault> {
        if let Err(rejection) = self.may_change_voters(Change::Addition) {
            return Ok(rejection.error);
        }
        self.append_voters(self.voters().with(voter), None)?;
        Ok(ErrorCode::NONE)
    }

    /// Appends a new voter set to the log. `pending` is the id, kind and deadline of a request that waits for
    /// the commit.
    fn append_voters(&mut self, voters: VoterSet, pending: Option<(u64, Change, i64)>) -> Result<(), Fault> {
        let offset = self.append_control(&[control::voters(&voters)])?;

        let check_quorum_deadline = self.now_ms + self.check_quorum_ms();
        if let Role::Leader(leader) = &mut self.role {
            // Restart the check quorum timer, which has not been running if this node was the sole voter.
            leader.check_quorum_deadline = check_quorum_deadline;
            if let Some((request_id, change, deadline)) = pending {
                let stage = Stage::Committing { offset };
                leader.change = Some(PendingChange { request_id, stage, deadline, change });
            }
        }
        self.leader_log_grew()
    }

    /// Called after the high watermark has advanced. Responds to a committed change, and resigns if this node
    /// was removed.
    pub(super) fn finish_change(&mut self) -> Result<(), Fault> {
        let own = self.config.replica_key();
        let Role::Leader(leader) = &mut self.role else { return Ok(()) };
        let Some(high_watermark) = leader.high_watermark else { return Ok(()) };

        let done = leader.change.take_if(
            |change| matches!(change.stage, Stage::Committing { offset } if offset < high_watermark),
        );
        if let Some(change) = done {
            self.respond_to_change(change.request_id, change.change, ErrorCode::NONE.into());
        }

        // A leader that removes itself keeps leading until the removal is committed.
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
            let rejection = match change.stage {
                Stage::CheckingVersion { .. } => no_response(ErrorCode::REQUEST_TIMED_OUT),
                Stage::Committing { .. } => ErrorCode::REQUEST_TIMED_OUT.into(),
            };
            self.fail_change(change, rejection);
        }
    }

    pub(super) fn fail_change(&mut self, change: PendingChange, rejection: VoterChangeResponse) {
        self.respond_to_change(change.request_id, change.change, rejection);
    }

    fn respond_to_change(&mut self, id: u64, change: Change, response: VoterChangeResponse) {
        let response = match change {
            Change::Addition => Response::AddVoter(response),
            Change::Removal => Response::RemoveVoter(response),
        };
        self.effects.push(Effect::Reply { id, response });
    }
}
