//! StreamsGroupHeartbeat: a member joins, stays or leaves.
//!
//! Invariant: most heartbeats change nothing, and only extend the session.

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
use crate::group::modern::{Alarm, MemberTimer, ModernGroup, Reconciliation, Refused, When};

/// As in Apache Kafka, which needs epoch 1 for members that wait for the first assignment.
const FIRST_EPOCH: i32 = 2;
/// The numbers of a status that does not come from the topics.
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
    /// What the group knows of the sender. `None` if it has left.
    pub member: Option<Arc<StreamsGroupMemberMetadataValue>>,
}

/// The topics of the topology, after a look at them.
struct TopicCheck {
    configured: Arc<Configured>,
    basis: AssignmentInputs,
    checked_at: i64,
}

impl StreamsGroup {
    /// A heartbeat. The request has the form that its epoch asks for. If the group
    /// does not exist yet, `self` is a new one, and the request has the epoch 0.
    pub(crate) fn heartbeat(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        client: ClientContext<'_>,
        view: &View<'_>,
    ) -> Result<Change<Heartbeat>, Refused> {
        if request.member_epoch < 0 {
            return self.leave(request);
        }
        let Some(old_id) = self.replaced_member(request)? else { return self.follow(request, client, view) };
        let mut group = self.clone();
        let mut records = self.replacement(old_id, &request.member_id);
        for record in &records {
            group.apply(record.clone());
        }
        let mut change = group.follow(request, client, view)?;
        records.append(&mut change.records);
        let gone = alarm(old_id, MemberTimer::Session, When::Never);
        change.alarms.insert(0, gone);
        Ok(Change { records, ..change })
    }

    /// Brings the group and the member forward.
    fn follow(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        client: ClientContext<'_>,
        view: &View<'_>,
    ) -> Result<Change<Heartbeat>, Refused> {
        let id = request.member_id.as_str();
        let (new, owned) = (Member::default(), Tasks::owned(request));
        let member = self.sender(request, view)?.unwrap_or(&new);
        member.check_epoch(request.member_epoch, owned.as_ref())?;
        let mut records = Vec::new();
        let metadata = member.told(request, client);
        let is_new = !self.members.contains_key(id);
        if is_new || metadata != member.metadata {
            records.push(self.member_record(id, Some(&metadata)));
        }
        let topology = self.agree_on_topology(request, &mut records)?;
        let TopicCheck { configured, basis, checked_at } = self.look(&topology, view)?;
        if let Some(owned) = &owned {
            configured.check_tasks(owned)?;
        }
        let mut epoch = self.epoch;
        if is_new || member.needs_rebalance_for(&metadata) || basis != self.basis {
            epoch = (epoch + 1).max(FIRST_EPOCH);
            records.push(self.epoch_record(epoch, basis));
        }
        let told =
            Member { metadata, current: member.current.clone(), offsets: member.offsets.updated(request)? };
        let gathers_until_ms = self.gathers_until(view);
        let gathers = epoch > self.assignment_epoch && view.now.ticks_ms < gathers_until_ms;
        let may_assign = view.may_assign(self.soft.assigned_ms, view.settings.assignment_interval_ms);
        let assigns = epoch > self.assignment_epoch && !gathers && may_assign;
        let assigned = assigns.then(|| self.assign(epoch, (id, &told), &configured, view, &mut records));
        let nothing = Tasks::default();
        let tasks = assigned.as_ref().or_else(|| self.targets.get(id)).unwrap_or(&nothing);
        let target = if gathers {
            Target { epoch: self.assignment_epoch.max(1), tasks: &nothing }
        } else {
            Target { epoch: if assigns { epoch } else { self.assignment_epoch }, tasks }
        };
        let current = self.step((id, &told.metadata.process_id), &member.current, &target, owned.as_ref())?;
        if current != member.current {
            records.push(self.current_record(id, Some(&current)));
        }
        let has_moved = request.member_epoch == 0 || current.assigned != member.current.assigned;
        // The response with these tasks may have been lost. Apache Kafka never repeats it, and then nobody runs them.
        let sends_assignment = has_moved || owned.is_some_and(|owned| owned != current.assigned);
        let endpoint = &told.metadata.user_endpoint;
        let changed_endpoint = has_moved && endpoint.is_some() || *endpoint != member.metadata.user_endpoint;
        let soft = SoftState {
            checked_at,
            configured: Some(configured.clone()),
            endpoint_epoch: self.soft.endpoint_epoch + i32::from(changed_endpoint),
            shutdown_by: self.shutdown_by(request),
            gathers_until_ms,
            assigned_ms: assigns.then_some(view.now.ticks_ms).or(self.soft.assigned_ms),
            reported: (request.task_offsets.is_some() || request.task_end_offsets.is_some())
                .then(|| (id.into(), told.offsets.clone())),
        };
        let now = Member { current, ..told };
        let alarms = now.alarms(id, &member.current, view);
        let mut response = self.response((id, &now), sends_assignment, &soft, view);
        let delay = (epoch > self.assignment_epoch && !assigns).then(|| delay_status(gathers));
        response.status = Some(status(&now, &topology, &configured, &soft, delay));
        if soft.endpoint_epoch != request.endpoint_information_epoch {
            response.partitions_by_user_endpoint = Some(self.endpoints((id, &now), &topology, view));
        }
        let answer = Heartbeat { response, missing: configured.missing.clone(), member: Some(now.metadata) };
        Ok(Change { records, alarms, soft, answer })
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

    /// The first member brings the topology of the group. Others must have the same, or an older one.
    fn agree_on_topology(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        records: &mut Vec<OffsetsRecord>,
    ) -> Result<Arc<StreamsGroupTopologyValue>, Refused> {
        let told = request.topology.as_ref().map(|topology| {
            sorted(StreamsGroupTopologyValue {
                epoch: topology.epoch,
                subtopologies: topology.subtopologies.clone(),
            })
        });
        match (&self.topology, told) {
            (Some(known), None) => Ok(known.clone()),
            (Some(known), Some(told)) if known.epoch > told.epoch || **known == told => Ok(known.clone()),
            (Some(_), Some(_)) => {
                Err(Refused::new(ErrorCode::INVALID_REQUEST, "Topology updates are not supported yet."))
            }
            (None, Some(told)) => {
                records.push(self.topology_record(&told));
                Ok(Arc::new(told))
            }
            (None, None) => Err(Refused::new(ErrorCode::INVALID_REQUEST, "The group has no topology.")),
        }
    }

    /// Looks at the topics, if there may be news.
    fn look(&self, topology: &StreamsGroupTopologyValue, view: &View<'_>) -> Result<TopicCheck, Refused> {
        let standby_replicas = Some(view.settings.standby_replicas);
        // A group that waits for topics looks at each new image.
        let waits = self.soft.configured.as_ref().is_some_and(|configured| configured.problem.is_some());
        let newest = if waits { view.metadata.provenance.last_offset } else { view.topics_changed };
        if let Some(configured) = &self.soft.configured
            && self.soft.checked_at >= newest
        {
            let basis = AssignmentInputs { standby_replicas, ..self.basis };
            return Ok(TopicCheck {
                configured: configured.clone(),
                basis,
                checked_at: self.soft.checked_at,
            });
        }
        let configured = Arc::new(configure(topology, &view.metadata.topics)?);
        let basis = AssignmentInputs {
            metadata_hash: hash_of_topics(required_topics(topology), view.metadata),
            validated_epoch: if configured.problem.is_none() { topology.epoch } else { -1 },
            standby_replicas,
        };
        Ok(TopicCheck { configured, basis, checked_at: view.metadata.provenance.last_offset })
    }

    /// Assigns the tasks anew. Adds the records of what changes, and returns the tasks of the sender.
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
        // Nobody gets a task before all topics exist.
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

    /// The first member of an empty group waits for others, so that the tasks do not move with each new member.
    fn gathers_until(&self, view: &View<'_>) -> i64 {
        if self.members.is_empty() {
            view.now.ticks_ms + i64::from(view.settings.initial_delay_ms)
        } else {
            self.soft.gathers_until_ms
        }
    }

    /// The member that has sent a heartbeat. `None` if it is new, and the group has room for it.
    fn sender(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        view: &View<'_>,
    ) -> Result<Option<&Member>, Refused> {
        if request.member_epoch != 0 {
            return self.known(&request.member_id, request.instance_id.as_deref()).map(Some);
        }
        let (member, max) = (self.members.get(request.member_id.as_str()), view.settings.max_size);
        if member.is_some() || self.members.len() < max {
            return Ok(member);
        }
        let message = format!("The streams group has reached its maximum capacity of {max} members.");
        Err(Refused::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
    }

    /// The member that wants all members to stop. The first one counts.
    pub(super) fn shutdown_by(&self, request: &StreamsGroupHeartbeatRequest) -> Option<Arc<str>> {
        let by = self.soft.shutdown_by.clone();
        by.or_else(|| request.shutdown_application.then(|| request.member_id.as_str().into()))
    }
}

impl Member {
    /// The time for the next heartbeat, and the time to give up tasks. `before` is what the member had before.
    fn alarms(&self, id: &str, before: &Current, view: &View<'_>) -> Vec<Alarm> {
        let session = alarm(id, MemberTimer::Session, When::In(view.settings.session_timeout_ms));
        let limit = match self.current.progress {
            Reconciliation::Unrevoked => When::In(self.metadata.rebalance_timeout_ms),
            _ => When::Never,
        };
        let rebalance = (self.current != *before).then(|| alarm(id, MemberTimer::Rebalance, limit));
        [Some(session), rebalance].into_iter().flatten().collect()
    }

    /// Refuses a member that does not have the epoch that the coordinator gave it. A member that has not got the last response may
    /// still have the epoch before. A member that was refused joins again, with epoch 0.
    fn check_epoch(&self, epoch: i32, owned: Option<&Tasks>) -> Result<(), Refused> {
        let current = &self.current;
        let has_missed_one = epoch == current.previous_epoch
            && epoch < current.epoch
            && owned.is_some_and(|owned| owned.is_within(&current.assigned));
        if epoch == 0 || epoch == current.epoch || has_missed_one {
            return Ok(());
        }
        let relation = if epoch > current.epoch { "greater" } else { "smaller" };
        let message = format!(
            "The streams group member has a {relation} member epoch ({epoch}) than the one known by the group coordinator \
             ({}). The member must abandon all its partitions and rejoin.",
            current.epoch
        );
        Err(Refused::new(ErrorCode::FENCED_MEMBER_EPOCH, message))
    }
}

pub(super) fn alarm(member_id: &str, timer: MemberTimer, when: When) -> Alarm {
    Alarm { member: member_id.into(), timer, when }
}

/// Why the next assignment is not computed yet.
fn delay_status(gathers: bool) -> Status {
    let detail = if gathers {
        "The group waits for more members before it assigns tasks."
    } else {
        "The group waits for the end of its assignment interval before it assigns tasks."
    };
    Status { status_code: ASSIGNMENT_DELAYED, status_detail: detail.to_owned() }
}

/// What the member must know beside its tasks.
fn status(
    member: &Member,
    topology: &StreamsGroupTopologyValue,
    configured: &Configured,
    soft: &SoftState,
    delay: Option<Status>,
) -> Vec<Status> {
    let status = |status_code, status_detail| Status { status_code, status_detail };
    let (own, current) = (member.metadata.topology_epoch, topology.epoch);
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
