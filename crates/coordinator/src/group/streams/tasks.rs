//! The active, standby and warm-up tasks of a member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::internal_topics::offsets::{StreamsGroupTargetAssignmentMemberValue, TaskIds};
use protocol::messages::StreamsGroupHeartbeatRequest;

/// A subtopology, and the partition of its topics that the task reads.
pub(super) type TaskId = (Arc<str>, i32);

/// What a member does with a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The member processes the task's records.
    Active,
    /// The member keeps a copy of the task's state, so that it can take over quickly.
    Standby,
    /// The member restores the task's state in preparation for running it. No assignor of Apache Kafka 4.4
    /// uses this role.
    Warmup,
}

impl Role {
    pub(super) const ALL: [Self; 3] = [Self::Active, Self::Standby, Self::Warmup];
}

/// A set of tasks for each role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tasks([BTreeSet<TaskId>; 3]);

impl Tasks {
    pub(super) fn of(&self, role: Role) -> &BTreeSet<TaskId> {
        &self.0[role as usize]
    }

    pub(super) fn of_mut(&mut self, role: Role) -> &mut BTreeSet<TaskId> {
        &mut self.0[role as usize]
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(BTreeSet::is_empty)
    }

    /// The tasks of all roles.
    pub(super) fn iter(&self) -> impl Iterator<Item = &TaskId> {
        self.0.iter().flatten()
    }

    /// Whether the sets have a task in common, in the same role.
    pub(super) fn intersects(&self, other: &Self) -> bool {
        Role::ALL.into_iter().any(|role| !self.of(role).is_disjoint(other.of(role)))
    }

    /// Whether `other` has all tasks of this set, in the same roles.
    pub(super) fn is_subset_of(&self, other: &Self) -> bool {
        Role::ALL.into_iter().all(|role| self.of(role).is_subset(other.of(role)))
    }

    /// The tasks that a member reports as owned. `None` if the request omits them.
    pub(super) fn owned(request: &StreamsGroupHeartbeatRequest) -> Option<Self> {
        let reported = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
        let [Some(active), Some(standby), Some(warmup)] = reported.map(Option::as_deref) else { return None };
        Some(Self([active, standby, warmup].map(from_ids)))
    }

    pub(super) fn from_target(value: &StreamsGroupTargetAssignmentMemberValue) -> Self {
        Self([&value.active_tasks, &value.standby_tasks, &value.warmup_tasks].map(|ids| from_ids(ids)))
    }

    /// The tasks of one role, in the format of requests and records.
    pub(super) fn to_ids(&self, role: Role) -> Vec<TaskIds> {
        let ids = by_subtopology(self.of(role)).into_iter();
        ids.map(|(id, partitions)| TaskIds { subtopology_id: id.to_string(), partitions }).collect()
    }
}

/// The partitions of each subtopology.
pub(super) fn by_subtopology(tasks: &BTreeSet<TaskId>) -> BTreeMap<&Arc<str>, Vec<i32>> {
    let mut all: BTreeMap<&Arc<str>, Vec<i32>> = BTreeMap::new();
    for (subtopology, partition) in tasks {
        all.entry(subtopology).or_default().push(*partition);
    }
    all
}

fn from_ids(ids: &[TaskIds]) -> BTreeSet<TaskId> {
    let tasks = ids.iter().flat_map(|task| {
        let subtopology: Arc<str> = task.subtopology_id.as_str().into();
        task.partitions.iter().map(move |partition| (subtopology.clone(), *partition))
    });
    tasks.collect()
}
