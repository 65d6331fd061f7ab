//! StreamsGroupHeartbeat: a member joins, stays or leaves.
//!
//! Most heartbeats change nothing, and only extend the session.

use std::collections::HashMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{
    OffsetsRecord, StreamsGroupMemberMetadataValue, StreamsGroupTopologyValue, StreamsTopicInfo,
};
use protocol::messages::streams_group_heartbeat::Status;
use protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::assignor::{self, Candidate, Work};
use super::reconcile::Target;
use super::topology::{Configured, configure, required_topics, sorted};
use super::{AssignmentInputs, Change, Current, Member, Role, SoftState, StreamsGroup, Tasks, View};
use crate::group::ClientContext;
use crate::group::consumer::hash_of_topics;
use crate::group::modern::{MemberTimer, ModernGroup, Reconciliation, Rejected, TimerUpdate, When};

/// The first group epoch. As in Apache Kafka, epoch 1 is skipped, because members get it while they wait for
/// the first assignment.
const FIRST_EPOCH: i32 = 2;
/// Status codes of a heartbeat response. The codes for problems with topics are in the `topology` module.
const STALE_TOPOLOGY: i8 = 0;
const SHUTDOWN_APPLICATION: i8 = 4;
const ASSIGNMENT_DELAYED: i8 = 5;

/// The response to a heartbeat, and the topics that the application needs.
#[derive(Clone, Debug, PartialEq)]
pub struct Heartbeat {
    /// The response.
    pub response: StreamsGroupHeartbeatResponse,
    /// The internal topics that must be created.
    pub missing: Vec<StreamsTopicInfo>,
    /// The metadata of the member that sent the heartbeat. `None` if the member has left.
    pub member: Option<Arc<StreamsGroupMemberMetadataValue>>,
}

/// The result of checking the topology's topics.
struct TopicCheck {
    configured: Arc<Configured>,
    inputs: AssignmentInputs,
    checked_at: i64,
}

impl StreamsGroup {
    /// Handles a heartbeat that the caller has validated. If the group does not exist yet, `self` is a new
    /// group and the member epoch is 0.
    pub(crate) fn heartbeat(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        client: ClientContext<'_>,
        view: &View<'_>,
    ) -> Result<Change<Heartbeat>, Rejected> {
        if request.member_epoch < 0 {
            return self.leave(request);
        }

        let Some(old_id) = self.replaced_member(request)? else {
            return self.update_group_and_member(request, client, view);
        };

        // A static member has restarted. Apply its replacement to a copy of the group, and handle the
        // heartbeat there.
        let mut group = self.clone();
        let mut records = self.replacement(old_id, &request.member_id);
        for record in &records {
            group.apply(record.clone());
        }

        let mut change = group.update_group_and_member(request, client, view)?;
        records.append(&mut change.records);
        let gone = timer_update(old_id, MemberTimer::Session, When::Never);
        change.timer_updates.insert(0, gone);
        Ok(Change { records, ..change })
    }

    /// Bumps the group epoch, computes a target assignment and reconciles the sender, each only if needed.
    fn update_group_and_member(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        client: ClientContext<'_>,
        view: &View<'_>,
    ) -> Result<Change<Heartbeat>, Rejected> {
        let id = request.member_id.as_str();
        let new = Member::default();
        let owned = Tasks::owned(request);
        let member = self.sender(request, view)?.unwrap_or(&new);
        member.check_epoch(request.member_epoch, owned.as_ref())?;

        let mut records = Vec::new();
        let metadata = member.updated_metadata(request, client);
        let is_new = !self.members.contains_key(id);
        if is_new || metadata != member.metadata {
            records.push(self.member_record(id, Some(&metadata)));
        }

        let topology = self.agree_on_topology(request, &mut records)?;
        let TopicCheck { configured, inputs, checked_at } = self.check_topics(&topology, view)?;
        if let Some(owned) = &owned {
            configured.check_tasks(owned)?;
        }

        // Bump the group epoch if the members, the topics or the configuration have changed.
        let mut epoch = self.epoch;
        if is_new || member.needs_rebalance_for(&metadata) || inputs != self.inputs {
            epoch = (epoch + 1).max(FIRST_EPOCH);
            records.push(self.epoch_record(epoch, inputs));
        }
        let updated =
            Member { metadata, current: member.current.clone(), offsets: member.offsets.updated(request)? };

        // Compute a new target assignment, unless the initial delay or the assignment interval holds it back.
        let initial_delay_end_ms = self.initial_delay_end(view);
        let in_initial_delay = epoch > self.assignment_epoch && view.now.monotonic_ms < initial_delay_end_ms;
        let may_assign = self.may_assign(view);
        let assigns = epoch > self.assignment_epoch && !in_initial_delay && may_assign;
        let assigned = assigns.then(|| self.assign(epoch, (id, &updated), &configured, view, &mut records));

        // Move the member towards its target, which is empty during the initial delay.
        let empty = Tasks::default();
        let tasks = assigned.as_ref().or_else(|| self.targets.get(id)).unwrap_or(&empty);
        let target = if in_initial_delay {
            Target { epoch: self.assignment_epoch.max(1), tasks: &empty }
        } else {
            Target { epoch: if assigns { epoch } else { self.assignment_epoch }, tasks }
        };
        let current =
            self.step((id, &updated.metadata.process_id), &member.current, &target, owned.as_ref())?;
        if current != member.current {
            records.push(self.current_record(id, Some(&current)));
        }

        let has_new_tasks = request.member_epoch == 0 || current.assigned != member.current.assigned;
        // Send the tasks if they have changed, or if the member reports different ones, because an earlier
        // response may have been lost. Apache Kafka does not resend them in that case, so no member runs
        // those tasks.
        let sends_assignment = has_new_tasks || owned.is_some_and(|owned| owned != current.assigned);

        let changed_endpoint = updated.has_endpoint_changed(member, has_new_tasks);
        let soft = SoftState {
            checked_at,
            configured: Some(configured.clone()),
            endpoint_epoch: self.soft.endpoint_epoch + i32::from(changed_endpoint),
            shutdown_by: self.shutdown_by(request),
            initial_delay_end_ms,
            assigned_ms: assigns.then_some(view.now.monotonic_ms).or(self.soft.assigned_ms),
            reported: (request.task_offsets.is_some() || request.task_end_offsets.is_some())
                .then(|| (id.into(), updated.offsets.clone())),
        };

        let now = Member { current, ..updated };
        let timer_updates = now.timer_updates(id, &member.current, view);

        let mut response = self.response((id, &now), sends_assignment, &soft, view);
        let delay = (epoch > self.assignment_epoch && !assigns).then(|| delay_status(in_initial_delay));
        response.status = Some(status(&now, &topology, &configured, &soft, delay));
        if soft.endpoint_epoch != request.endpoint_information_epoch {
            response.partitions_by_user_endpoint = Some(self.endpoints((id, &now), &topology, view));
        }
        let outcome = Heartbeat { response, missing: configured.missing.clone(), member: Some(now.metadata) };
        Ok(Change { records, timer_updates, soft, response: outcome })
    }

    fn may_assign(&self, view: &View<'_>) -> bool {
        view.may_assign(self.soft.assigned_ms, view.settings.assignment_interval_ms, self.members.len())
    }

    fn response(
        &self,
        (id, member): (&str, &Member),
        sends_assignment: bool,
        soft: &SoftState,
        view: &View<'_>,
    ) -> StreamsGroupHeartbeatResponse {
        let tasks = |role| sends_assignment.then(|| member.current.assigned.to_ids(role));
        StreamsGroupHeartbeatResponse {
            member_id: id.to_owned(),
            member_epoch: member.current.epoch,
            heartbeat_interval_ms: view.settings.heartbeat_interval_ms,
            task_offset_interval_ms: view.settings.task_offset_interval_ms,
            active_tasks: tasks(Role::Active),
            standby_tasks: tasks(Role::Standby),
            warmup_tasks: tasks(Role::Warmup),
            endpoint_information_epoch: soft.endpoint_epoch,
            ..StreamsGroupHeartbeatResponse::default()
        }
    }

    /// Returns the group's topology, which is the one that its first member sent. A later member must send
    /// either the same topology, or one with an older topology epoch.
    fn agree_on_topology(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        records: &mut Vec<OffsetsRecord>,
    ) -> Result<Arc<StreamsGroupTopologyValue>, Rejected> {
        let sent = request.topology.as_ref().map(|topology| {
            sorted(StreamsGroupTopologyValue {
                epoch: topology.epoch,
                subtopologies: topology.subtopologies.clone(),
            })
        });
        match (&self.topology, sent) {
            (Some(known), None) => Ok(known.clone()),
            (Some(known), Some(sent)) if known.epoch > sent.epoch || **known == sent => Ok(known.clone()),
            (Some(known), Some(sent)) if known.epoch == sent.epoch => {
                let message = "The topology differs from the group's, although it has the same epoch.";
                Err(Rejected::new(ErrorCode::STREAMS_INVALID_TOPOLOGY_EPOCH, message))
            }
            (Some(_), Some(_)) => {
                Err(Rejected::new(ErrorCode::INVALID_REQUEST, "Topology updates are not supported yet."))
            }
            (None, Some(sent)) => {
                records.push(self.topology_record(&sent));
                Ok(Arc::new(sent))
            }
            (None, None) => Err(Rejected::new(ErrorCode::INVALID_REQUEST, "The group has no topology.")),
        }
    }

    /// Checks the topology's topics if they may have changed.
    fn check_topics(
        &self,
        topology: &StreamsGroupTopologyValue,
        view: &View<'_>,
    ) -> Result<TopicCheck, Rejected> {
        let standby_replicas = Some(view.settings.standby_replicas);
        // While a topic is missing or has the wrong partition count, check again after every metadata change.
        let has_problem =
            self.soft.configured.as_ref().is_some_and(|configured| configured.problem.is_some());
        let newest = if has_problem { view.metadata.provenance.last_offset } else { view.topics_changed };
        if let Some(configured) = &self.soft.configured
            && self.soft.checked_at >= newest
        {
            let inputs = AssignmentInputs { standby_replicas, ..self.inputs };
            return Ok(TopicCheck {
                configured: configured.clone(),
                inputs,
                checked_at: self.soft.checked_at,
            });
        }

        let configured = Arc::new(configure(topology, &view.metadata.topics)?);
        let inputs = AssignmentInputs {
            metadata_hash: hash_of_topics(required_topics(topology), view.metadata),
            validated_epoch: if configured.problem.is_none() { topology.epoch } else { -1 },
            standby_replicas,
        };
        Ok(TopicCheck { configured, inputs, checked_at: view.metadata.provenance.last_offset })
    }

    /// Computes the target assignment, adds records for the targets that change, and returns the sender's
    /// target.
    fn assign(
        &self,
        epoch: i32,
        sender: (&str, &Member),
        configured: &Configured,
        view: &View<'_>,
        records: &mut Vec<OffsetsRecord>,
    ) -> Tasks {
        let others = self.members.iter().filter(|(id, _)| ***id != *sender.0);
        let members = others.map(|(id, member)| (&**id, member)).chain([sender]);
        let candidates = members.map(|(id, member)| Candidate {
            id,
            process: &member.metadata.process_id,
            before: &member.current.assigned,
            restored: &member.offsets.restored,
        });
        let mut candidates: Vec<_> = candidates.collect();

        // No task is assigned until all topics exist.
        let parts = configured.subtopologies.iter().filter(|_| configured.problem.is_none());
        let work = parts.map(|(subtopology, part)| Work {
            subtopology,
            tasks: part.tasks,
            has_state: !part.changelogs.is_empty(),
        });
        let work: Vec<_> = work.collect();

        let assigned = assignor::assign(&mut candidates, &work, view.settings.standby_replicas);

        let mut all: HashMap<&str, Tasks> = HashMap::with_capacity(assigned.len());
        for (candidate, tasks) in candidates.iter().zip(assigned) {
            if self.targets.get(candidate.id) != Some(&tasks) {
                records.push(self.target_record(candidate.id, Some(&tasks)));
            }
            all.insert(candidate.id, tasks);
        }
        records.push(self.assignment_record(epoch));
        all.remove(sender.0).unwrap_or_default()
    }

    /// When the initial rebalance delay ends. The delay starts when an empty group gets its first member. It
    /// lets more members join before the first assignment, so that tasks do not move with each of them.
    fn initial_delay_end(&self, view: &View<'_>) -> i64 {
        if self.members.is_empty() {
            view.now.monotonic_ms + i64::from(view.settings.initial_delay_ms)
        } else {
            self.soft.initial_delay_end_ms
        }
    }

    /// Looks up the member that sent a heartbeat. Returns `None` for a new member, or an error if the group
    /// is too full to admit it.
    fn sender(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        view: &View<'_>,
    ) -> Result<Option<&Member>, Rejected> {
        if request.member_epoch != 0 {
            return self.known(&request.member_id, request.instance_id.as_deref()).map(Some);
        }
        let (member, max) = (self.members.get(request.member_id.as_str()), view.settings.max_size);
        if member.is_some() || self.members.len() < max {
            return Ok(member);
        }
        let message = format!("The streams group has reached its maximum capacity of {max} members.");
        Err(Rejected::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
    }

    /// The first member that has requested a shutdown of the application.
    pub(super) fn shutdown_by(&self, request: &StreamsGroupHeartbeatRequest) -> Option<Arc<str>> {
        let by = self.soft.shutdown_by.clone();
        by.or_else(|| request.shutdown_application.then(|| request.member_id.as_str().into()))
    }
}

impl Member {
    /// Whether the endpoint information for interactive queries has changed: the member's endpoint differs
    /// from that in `before`, or the member has an endpoint and new tasks.
    fn has_endpoint_changed(&self, before: &Member, has_new_tasks: bool) -> bool {
        let endpoint = &self.metadata.user_endpoint;
        (has_new_tasks && endpoint.is_some()) || *endpoint != before.metadata.user_endpoint
    }

    /// The timer updates after a heartbeat. The session timer is always restarted. If the assignment differs
    /// from `before`, the rebalance timer is started or stopped, depending on whether the member must revoke
    /// tasks.
    fn timer_updates(&self, id: &str, before: &Current, view: &View<'_>) -> Vec<TimerUpdate> {
        let session = timer_update(id, MemberTimer::Session, When::In(view.settings.session_timeout_ms));
        if self.current == *before {
            return vec![session];
        }

        let limit = match self.current.progress {
            Reconciliation::Unrevoked => When::In(self.metadata.rebalance_timeout_ms),
            _ => When::Never,
        };
        vec![session, timer_update(id, MemberTimer::Rebalance, limit)]
    }

    /// Checks the member epoch of a heartbeat, and returns FENCED_MEMBER_EPOCH if it is wrong. Two epochs are
    /// accepted besides the current one:
    /// - The previous epoch, if the member owns only tasks that are still assigned to it. It may have missed
    ///   the last response.
    /// - Epoch 0, with which a fenced member rejoins.
    fn check_epoch(&self, epoch: i32, owned: Option<&Tasks>) -> Result<(), Rejected> {
        let current = &self.current;
        let has_missed_response = epoch == current.previous_epoch
            && epoch < current.epoch
            && owned.is_some_and(|owned| owned.is_subset_of(&current.assigned));
        if epoch == 0 || epoch == current.epoch || has_missed_response {
            return Ok(());
        }

        let relation = if epoch > current.epoch { "greater" } else { "smaller" };
        let message = format!(
            "The streams group member has a {relation} member epoch ({epoch}) than the one known by the group coordinator \
             ({}). The member must abandon all its partitions and rejoin.",
            current.epoch
        );
        Err(Rejected::new(ErrorCode::FENCED_MEMBER_EPOCH, message))
    }
}

pub(super) fn timer_update(member_id: &str, timer: MemberTimer, when: When) -> TimerUpdate {
    TimerUpdate { member: member_id.into(), timer, when }
}

/// The status that explains why the next assignment is delayed.
fn delay_status(in_initial_delay: bool) -> Status {
    let detail = if in_initial_delay {
        "The group waits for more members before it assigns tasks."
    } else {
        "The group waits for the end of its assignment interval before it assigns tasks."
    };
    Status { status_code: ASSIGNMENT_DELAYED, status_detail: detail.to_owned() }
}

/// The status list of a heartbeat response.
fn status(
    member: &Member,
    topology: &StreamsGroupTopologyValue,
    configured: &Configured,
    soft: &SoftState,
    delay: Option<Status>,
) -> Vec<Status> {
    let status = |status_code, status_detail| Status { status_code, status_detail };
    let own = member.metadata.topology_epoch;
    let current = topology.epoch;
    let stale = (own < current).then(|| {
        let detail =
            format!("The member's topology epoch {own} is behind the group's topology epoch {current}.");
        status(STALE_TOPOLOGY, detail)
    });
    let problem = configured.problem.as_ref().map(|problem| status(problem.status, problem.detail.clone()));
    let shutdown = soft.shutdown_by.as_ref().map(|by| {
        let detail = format!(
            "Streams group member {by} encountered a fatal error and requested a shutdown for the entire application."
        );
        status(SHUTDOWN_APPLICATION, detail)
    });
    [stale, delay, problem, shutdown].into_iter().flatten().collect()
}
