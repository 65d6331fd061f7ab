//! Read-only queries of a streams group, for StreamsGroupDescribe, ListGroups and interactive queries.

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{StreamsGroupTopologyValue, StreamsTopicInfo, Subtopology};
use protocol::messages::streams_group_describe::DescribedGroup;
use protocol::messages::streams_group_describe::{
    Assignment, DescribedSubtopology, DescribedTopology, Member as DescribedMember,
};
use protocol::messages::streams_group_heartbeat::{EndpointToPartitions, NamedPartitions};

use super::task_offsets::to_list;
use super::tasks::by_subtopology;
use super::topology::{Configured, ConfiguredSubtopology, sources};
use super::{Member, Role, Settings, StreamsGroup, Tasks, View};
use crate::group::modern::{MemberTimer, Reconciliation, Rejected, TimerUpdate, When};

impl StreamsGroup {
    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether all topics of the topology exist with the right partition counts. After a load, the topics are
    /// not checked until the first heartbeat. Until then, this uses the result of the last check, which the
    /// group's record stores.
    fn is_ready(&self) -> bool {
        match &self.soft.configured {
            Some(configured) => configured.problem.is_none(),
            None => {
                self.topology.as_ref().is_some_and(|topology| topology.epoch == self.inputs.validated_epoch)
            }
        }
    }

    /// The name of the state.
    pub(crate) fn state(&self) -> &'static str {
        let is_ready = self.is_ready();
        let is_done = |member: &Member| {
            member.current.progress == Reconciliation::Stable && member.current.epoch == self.assignment_epoch
        };
        if self.is_empty() {
            "Empty"
        } else if !is_ready {
            "NotReady"
        } else if self.epoch > self.assignment_epoch {
            "Assigning"
        } else if self.members.values().all(is_done) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// The timers to start after the group is loaded from the log. Each member has one session timeout to
    /// send a heartbeat.
    pub(crate) fn loaded(&self, settings: &Settings) -> Vec<TimerUpdate> {
        let mut timer_updates = Vec::with_capacity(self.members.len());
        for (id, member) in &self.members {
            let timer_update = |timer, ms| TimerUpdate { member: id.clone(), timer, when: When::In(ms) };
            timer_updates.push(timer_update(MemberTimer::Session, settings.session_timeout_ms));
            if member.current.progress == Reconciliation::Unrevoked {
                timer_updates
                    .push(timer_update(MemberTimer::Rebalance, member.metadata.rebalance_timeout_ms));
            }
        }
        timer_updates
    }

    /// The group for StreamsGroupDescribe.
    pub(crate) fn describe(&self) -> DescribedGroup {
        let ready = self.soft.configured.as_ref().filter(|configured| configured.problem.is_none());
        let topology = self.topology.as_ref().map(|topology| {
            let parts = topology.subtopologies.iter().map(|part| {
                let configured =
                    ready.and_then(|ready| ready.subtopologies.get(part.subtopology_id.as_str()));
                describe_part(part, configured)
            });
            DescribedTopology { epoch: topology.epoch, subtopologies: Some(parts.collect()) }
        });

        let nothing = Tasks::default();
        let members = self.members.iter();
        let members =
            members.map(|(id, member)| member.describe(id, self.targets.get(id).unwrap_or(&nothing)));

        DescribedGroup {
            group_id: self.id.to_string(),
            group_state: self.state().to_owned(),
            group_epoch: self.epoch,
            assignment_epoch: self.assignment_epoch,
            topology,
            members: members.collect(),
            ..DescribedGroup::default()
        }
    }

    /// Lists each member's endpoint for interactive queries, with the partitions that its tasks read. For the
    /// member that sent the current heartbeat, `sender` is used instead of the stored state, which is not
    /// updated yet.
    pub(super) fn endpoints(
        &self,
        sender: (&str, &Member),
        topology: &StreamsGroupTopologyValue,
        view: &View<'_>,
    ) -> Vec<EndpointToPartitions> {
        let others = self.members.iter().filter(|(id, _)| ***id != *sender.0).map(|(_, member)| member);
        let endpoints = others.chain([sender.1]).filter_map(|member| {
            let partitions = |role| partitions_of(&member.current.assigned, role, topology, view);
            Some(EndpointToPartitions {
                user_endpoint: member.metadata.user_endpoint.clone()?,
                active_partitions: partitions(Role::Active),
                standby_partitions: partitions(Role::Standby),
            })
        });
        endpoints.collect()
    }
}

/// The partitions that tasks read.
fn partitions_of(
    tasks: &Tasks,
    role: Role,
    topology: &StreamsGroupTopologyValue,
    view: &View<'_>,
) -> Vec<NamedPartitions> {
    let mut all = Vec::new();
    for (id, numbers) in by_subtopology(tasks.of(role)) {
        let part = topology.subtopologies.iter().find(|part| part.subtopology_id == **id);
        for topic in part.into_iter().flat_map(sources).filter_map(|name| view.metadata.topics.by_name(name))
        {
            // A topic may have fewer partitions than the subtopology has tasks.
            let own = numbers.iter().copied().filter(|partition| topic.partitions.contains_key(partition));
            all.push(NamedPartitions { topic: topic.name.to_string(), partitions: own.collect() });
        }
    }
    all.retain(|topic| !topic.partitions.is_empty());
    all
}

impl Member {
    fn describe(&self, id: &str, target: &Tasks) -> DescribedMember {
        let metadata = &self.metadata;
        DescribedMember {
            member_id: id.to_owned(),
            member_epoch: self.current.epoch,
            instance_id: metadata.instance_id.clone(),
            rack_id: metadata.rack_id.clone(),
            client_id: metadata.client_id.clone(),
            client_host: metadata.client_host.clone(),
            topology_epoch: metadata.topology_epoch,
            process_id: metadata.process_id.clone(),
            user_endpoint: metadata.user_endpoint.clone(),
            client_tags: metadata.client_tags.clone(),
            task_offsets: to_list(&self.offsets.restored),
            task_end_offsets: to_list(&self.offsets.end),
            assignment: assignment(&self.current.held()),
            target_assignment: assignment(target),
            ..DescribedMember::default()
        }
    }
}

impl Configured {
    /// Refuses tasks that the topology does not have.
    pub(super) fn check_tasks(&self, tasks: &Tasks) -> Result<(), Rejected> {
        if self.problem.is_some() {
            return Ok(());
        }

        for (subtopology, partition) in tasks.iter() {
            let reject = |message: String| Err(Rejected::new(ErrorCode::INVALID_REQUEST, message));
            match self.subtopologies.get(subtopology) {
                None => return reject(format!("Subtopology {subtopology} does not exist in the topology.")),
                Some(part) if !(0..part.tasks).contains(partition) => {
                    return reject(format!(
                        "Task {partition} for subtopology {subtopology} is invalid. Number of tasks for this subtopology: {}",
                        part.tasks
                    ));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

fn assignment(tasks: &Tasks) -> Assignment {
    Assignment {
        active_tasks: tasks.to_ids(Role::Active),
        standby_tasks: tasks.to_ids(Role::Standby),
        warmup_tasks: tasks.to_ids(Role::Warmup),
    }
}

/// Describes a subtopology. If `configured` is given, the internal topics are reported with their planned
/// partition counts.
fn describe_part(part: &Subtopology, configured: Option<&ConfiguredSubtopology>) -> DescribedSubtopology {
    let topics = |topics: &[StreamsTopicInfo]| sorted(topics.to_vec(), |topic| topic.name.clone());
    let (changelogs, repartition_sources) = match configured {
        Some(configured) => (topics(&configured.changelogs), topics(&configured.repartition_sources)),
        None => (part.state_changelog_topics.clone(), part.repartition_source_topics.clone()),
    };
    DescribedSubtopology {
        subtopology_id: part.subtopology_id.clone(),
        source_topics: sorted(part.source_topics.clone(), String::clone),
        repartition_sink_topics: sorted(part.repartition_sink_topics.clone(), String::clone),
        state_changelog_topics: changelogs,
        repartition_source_topics: repartition_sources,
    }
}

fn sorted<T>(mut all: Vec<T>, by: impl FnMut(&T) -> String) -> Vec<T> {
    all.sort_by_cached_key(by);
    all
}
