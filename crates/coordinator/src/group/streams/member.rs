//! A member of a streams group: its metadata and its current tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::internal_topics::offsets::{
    AssignedTaskIds, StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
};
use protocol::messages::StreamsGroupHeartbeatRequest;

use super::tasks::by_subtopology;
use super::{Role, TaskId, TaskOffsets, Tasks};
use crate::group::ClientContext;
use crate::group::modern::Reconciliation;

/// A member of a streams group.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Member {
    /// The member's metadata, in the form of its record.
    pub(super) metadata: Arc<StreamsGroupMemberMetadataValue>,
    pub(super) current: Current,
    pub(super) offsets: TaskOffsets,
}

/// A member's current assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Current {
    pub(super) progress: Reconciliation,
    /// The member epoch.
    pub(super) epoch: i32,
    /// The previous member epoch, which the member still sends if it missed the last response.
    pub(super) previous_epoch: i32,
    pub(super) assigned: Tasks,
    /// The tasks pending revocation. No other member may get them yet.
    pub(super) revoking: Tasks,
    /// The epoch in which the member got each of its active tasks.
    pub(super) assigned_since: BTreeMap<TaskId, i32>,
}

impl Default for Member {
    fn default() -> Self {
        let metadata = StreamsGroupMemberMetadataValue { topology_epoch: -1, ..Default::default() };
        Self { metadata: Arc::new(metadata), current: Current::default(), offsets: TaskOffsets::default() }
    }
}

impl Member {
    /// Whether this new metadata requires a rebalance. For a dynamic member, any change does. A static member
    /// can restart on another host without causing a rebalance.
    pub(super) fn needs_rebalance_for(&self, new: &StreamsGroupMemberMetadataValue) -> bool {
        let old = &*self.metadata;
        if new.instance_id.is_none() {
            return new != old;
        }
        new.topology_epoch != old.topology_epoch
            || new.rack_id != old.rack_id
            || new.client_tags != old.client_tags
            || new.process_id != old.process_id
    }

    /// Merges the request into the member's metadata. A field that is null in the request keeps its previous
    /// value.
    pub(super) fn updated_metadata(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        client: ClientContext<'_>,
    ) -> Arc<StreamsGroupMemberMetadataValue> {
        // Most heartbeats carry no metadata, and need no copy.
        let known = &self.metadata;
        let is_same_instance = request.instance_id.is_none() || request.instance_id == known.instance_id;
        let has_no_updates = is_same_instance
            && request.rack_id.is_none()
            && request.rebalance_timeout_ms == -1
            && request.topology.is_none()
            && request.process_id.is_none()
            && request.user_endpoint.is_none()
            && request.client_tags.is_none();
        let client_host = client.host();
        if has_no_updates && known.client_id == client.client_id && known.client_host == client_host {
            return known.clone();
        }

        let mut new = StreamsGroupMemberMetadataValue::clone(known);
        new.client_id = client.client_id.to_owned();
        new.client_host = client_host;
        new.instance_id = request.instance_id.clone().or(new.instance_id);
        // A null rack or endpoint keeps the previous one, except in a join. A member that joins without one
        // must not inherit it from before its restart.
        new.rack_id = request.rack_id.clone().or(new.rack_id.filter(|_| request.member_epoch != 0));
        new.user_endpoint =
            request.user_endpoint.clone().or(new.user_endpoint.filter(|_| request.member_epoch != 0));
        if let Some(process_id) = &request.process_id {
            new.process_id.clone_from(process_id);
        }
        if request.rebalance_timeout_ms != -1 {
            new.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if let Some(topology) = &request.topology {
            new.topology_epoch = topology.epoch;
        }
        if let Some(tags) = &request.client_tags {
            new.client_tags.clone_from(tags);
            new.client_tags.sort_by(|a, b| a.key.cmp(&b.key));
        }

        if new == **known { known.clone() } else { Arc::new(new) }
    }
}

impl Current {
    /// Whether the member owns this task, even if it is pending revocation.
    pub(super) fn holds(&self, role: Role, task: &TaskId) -> bool {
        self.assigned.of(role).contains(task) || self.revoking.of(role).contains(task)
    }

    /// The tasks that the member owns, including those pending revocation.
    pub(super) fn held(&self) -> Tasks {
        let mut held = self.assigned.clone();
        for role in Role::ALL {
            held.of_mut(role).extend(self.revoking.of(role).iter().cloned());
        }
        held
    }

    pub(super) fn from_record(value: &StreamsGroupCurrentMemberAssignmentValue) -> Self {
        let mut current = Self {
            progress: Reconciliation::from_code(value.state, 1),
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            ..Self::default()
        };

        let assigned = [&value.active_tasks, &value.standby_tasks, &value.warmup_tasks];
        let revoking = [
            &value.active_tasks_pending_revocation,
            &value.standby_tasks_pending_revocation,
            &value.warmup_tasks_pending_revocation,
        ];
        for (tasks, ids) in [(&mut current.assigned, assigned), (&mut current.revoking, revoking)] {
            for (role, ids) in Role::ALL.into_iter().zip(ids) {
                for task in ids {
                    let subtopology: Arc<str> = task.subtopology_id.as_str().into();
                    for (at, partition) in task.partitions.iter().enumerate() {
                        let id = (subtopology.clone(), *partition);
                        if role == Role::Active {
                            let epochs = task.assignment_epochs.as_deref().unwrap_or_default();
                            current
                                .assigned_since
                                .insert(id.clone(), epochs.get(at).copied().unwrap_or(value.member_epoch));
                        }
                        tasks.of_mut(role).insert(id);
                    }
                }
            }
        }
        current
    }

    pub(super) fn to_record(&self) -> StreamsGroupCurrentMemberAssignmentValue {
        StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.progress.code(1),
            active_tasks: self.active_ids(self.assigned.of(Role::Active)),
            standby_tasks: plain_ids(self.assigned.of(Role::Standby)),
            warmup_tasks: plain_ids(self.assigned.of(Role::Warmup)),
            active_tasks_pending_revocation: self.active_ids(self.revoking.of(Role::Active)),
            standby_tasks_pending_revocation: plain_ids(self.revoking.of(Role::Standby)),
            warmup_tasks_pending_revocation: plain_ids(self.revoking.of(Role::Warmup)),
        }
    }

    /// Active tasks with the epochs in which the member got them.
    fn active_ids(&self, tasks: &BTreeSet<TaskId>) -> Vec<AssignedTaskIds> {
        let mut ids = plain_ids(tasks);
        let mut epochs =
            tasks.iter().map(|task| self.assigned_since.get(task).copied().unwrap_or(self.epoch));
        for task in &mut ids {
            task.assignment_epochs = Some(epochs.by_ref().take(task.partitions.len()).collect());
        }
        ids
    }
}

fn plain_ids(tasks: &BTreeSet<TaskId>) -> Vec<AssignedTaskIds> {
    let ids = by_subtopology(tasks).into_iter().map(|(id, partitions)| AssignedTaskIds {
        subtopology_id: id.to_string(),
        partitions,
        assignment_epochs: None,
    });
    ids.collect()
}
