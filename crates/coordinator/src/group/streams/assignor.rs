//! The `sticky` assignor: it decides which member gets which tasks.
//!
//! A member keeps its tasks as long as the load stays balanced. A stateful task goes to a member with a copy
//! of its state, if there is one. For the same input, the result equals that of Apache Kafka 4.4, so no task
//! moves when an Apache Kafka broker takes over the group. This requires reproducing the iteration order of
//! Kafka's hash maps and heaps.
//!
//! Invariants: every task gets one active member. A process has each task at most once.

mod heap;
mod load;
#[cfg(test)]
mod tests;

use protocol::java;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use self::heap::Heap;
use self::load::{Process, Quota};
use super::task_offsets::OffsetSums;
use super::{Role, TaskId, Tasks};

/// A member that takes part in an assignment.
#[derive(Clone, Debug)]
pub(super) struct Candidate<'a> {
    pub(super) id: &'a str,
    pub(super) process: &'a str,
    /// The member's current tasks. Target tasks that it is still waiting for do not count, because it has no
    /// state for them.
    pub(super) before: &'a Tasks,
    /// The tasks for which the member reports state on its disk, and how far each is restored.
    pub(super) restored: &'a OffsetSums,
}

/// The tasks of one subtopology.
#[derive(Clone, Copy, Debug)]
pub(super) struct Work<'a> {
    pub(super) subtopology: &'a Arc<str>,
    pub(super) tasks: i32,
    /// Whether the tasks are stateful, and so can have standby replicas.
    pub(super) has_state: bool,
}

/// An assignment in progress.
struct Assignment<'a> {
    members: &'a [Candidate<'a>],
    tasks: Vec<Tasks>,
    processes: Vec<Process>,
    /// The process of each member.
    process_of: Vec<usize>,
    /// The member that runs each task now.
    active_before: HashMap<TaskId, usize>,
    /// For each task, the members that have a copy of its state. Members that run it as a standby come first.
    /// Otherwise the member with the more recent state comes first.
    standby_before: HashMap<TaskId, Vec<usize>>,
    /// The per-member quotas for active tasks and for all tasks.
    active: Quota,
    total: Quota,
}

/// Computes a target assignment. This reorders `members`, and the result lists each member's tasks in that
/// new order. `work` must be sorted by subtopology.
pub(super) fn assign(members: &mut [Candidate<'_>], work: &[Work<'_>], standby_replicas: i32) -> Vec<Tasks> {
    if members.is_empty() {
        return Vec::new();
    }
    java::sort(members, java::grown_to(members.len()), |member| java::string_hash(member.id));

    let all = |has_state: bool| -> Vec<TaskId> {
        let work = work.iter().filter(|work| work.has_state || !has_state);
        work.flat_map(|work| (0..work.tasks).map(|partition| (work.subtopology.clone(), partition))).collect()
    };
    let tasks = all(false);
    let stateful = all(true);

    let mut assignment = Assignment::new(members, (tasks.len(), stateful.len()), standby_replicas);
    assignment.assign_active(tasks);
    if standby_replicas > 0 {
        assignment.assign_standby(stateful, standby_replicas);
    }
    assignment.tasks
}

impl<'a> Assignment<'a> {
    fn new(members: &'a [Candidate<'a>], (tasks, stateful): (usize, usize), standby_replicas: i32) -> Self {
        let standby = i64::from(standby_replicas) * stateful as i64;
        let (processes, process_of) = load::processes(members);

        // Index the previous owners of each task. A member that reports local state for a task counts as a
        // standby.
        let mut active_before = HashMap::new();
        let mut standby_before: HashMap<TaskId, Vec<usize>> = HashMap::new();
        for (at, Candidate { before, restored, .. }) in members.iter().enumerate() {
            active_before.extend(before.of(Role::Active).iter().map(|task| (task.clone(), at)));
            let standby = before.of(Role::Standby);
            for task in standby.iter().chain(restored.keys().filter(|task| !standby.contains(task))) {
                standby_before.entry(task.clone()).or_default().push(at);
            }
        }
        for (task, holders) in &mut standby_before {
            holders.sort_by_key(|at| {
                let Candidate { before, restored, .. } = &members[*at];
                Reverse((before.of(Role::Standby).contains(task), restored.get(task).copied().unwrap_or(0)))
            });
        }

        Self {
            members,
            tasks: vec![Tasks::default(); members.len()],
            processes,
            process_of,
            active_before,
            standby_before,
            active: Quota::new(tasks as i64, members.len()),
            total: Quota::new(tasks as i64 + standby, members.len()),
        }
    }

    fn give(&mut self, member: usize, task: TaskId, role: Role) {
        let count = self.processes[self.process_of[member]].give(member, &task);
        self.record_assignment(member, task, role, count);
    }

    /// Records that a member got a task, and now has `count` tasks.
    fn record_assignment(&mut self, member: usize, task: TaskId, role: Role, count: i64) {
        self.tasks[member].of_mut(role).insert(task);
        if role == Role::Active {
            self.active.update(count);
        }
        self.total.update(count);
    }

    fn count(&self, member: usize) -> i64 {
        self.processes[self.process_of[member]].count(member)
    }

    fn assign_active(&mut self, mut tasks: Vec<TaskId>) {
        tasks.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));

        // First, leave each task with its previous owner, if that member is below its quota.
        tasks.retain(|task| {
            let owner = self.active_before.get(task).copied();
            !self.try_give_active(owner, task)
        });

        // Next, prefer a member that has a copy of the task's state.
        tasks.retain(|task| {
            let standby = self.least_loaded_standby(task, false);
            !self.try_give_active(standby, task)
        });

        // Give the rest to the least loaded processes.
        tasks.sort();
        let mut heap = self.by_load();
        for task in tasks {
            let Some((_, process)) = heap.pop() else { return };
            let (member, count) = self.processes[process].give_to_least(&task);
            self.record_assignment(member, task, Role::Active, count);
            heap.push(self.processes[process].load(), process);
        }
    }

    /// Gives an active task to `member`, if there is one and it is below its quota. Returns whether it did.
    fn try_give_active(&mut self, member: Option<usize>, task: &TaskId) -> bool {
        let Some(member) = member else { return false };
        if self.count(member) >= self.active.each {
            return false;
        }

        self.give(member, task.clone(), Role::Active);
        true
    }

    fn assign_standby(&mut self, mut tasks: Vec<TaskId>, replicas: i32) {
        tasks.sort_by(|a, b| (b.1, &b.0).cmp(&(a.1, &a.0)));

        // First, place the replicas on members that had the task before.
        let mut remaining = Vec::new();
        for task in tasks {
            let left = (0..replicas).find(|_| !self.give_standby_to_previous_owner(&task));
            remaining.extend(left.map(|done| (task, replicas - done)));
        }

        // Give the remaining replicas to the least loaded processes.
        remaining.sort_by(|a, b| b.0.cmp(&a.0));
        let mut heap = self.by_load();
        for (task, replicas) in remaining {
            if (0..replicas).any(|_| !self.give_standby_to_least(&task, &mut heap)) {
                tracing::debug!(
                    target: "minikafka_broker::group::streams::assignor",
                    subtopology = &*task.0,
                    partition = task.1,
                    "too few processes for all standby tasks"
                );
            }
        }
    }

    /// Gives a standby task to a member that had the task before. Returns false if no such member can take
    /// it.
    fn give_standby_to_previous_owner(&mut self, task: &TaskId) -> bool {
        let has_room = |this: &Self, member: &usize| this.count(*member) < this.total.each;
        let active = self.active_before.get(task).copied();
        let active = active.filter(|member| !self.processes[self.process_of[*member]].has(task));
        let active = active.filter(|member| has_room(self, member));
        let before =
            active.or_else(|| self.least_loaded_standby(task, true).filter(|member| has_room(self, member)));
        let Some(member) = before else { return false };

        self.give(member, task.clone(), Role::Standby);
        true
    }

    /// Gives a standby task to the process with the least load that does not have the task.
    fn give_standby_to_least(&mut self, task: &TaskId, heap: &mut Heap<f64, usize>) -> bool {
        let mut passed = Vec::new();
        let mut is_assigned = false;
        while let Some((_, process)) = heap.pop() {
            passed.push(process);
            if !self.processes[process].has(task) {
                let (member, count) = self.processes[process].give_to_least(task);
                self.record_assignment(member, task.clone(), Role::Standby, count);
                is_assigned = true;
                break;
            }
        }

        for process in passed.into_iter().rev() {
            heap.push(self.processes[process].load(), process);
        }
        is_assigned
    }

    /// The least loaded member that has a copy of the task's state. With `is_new`, members are skipped if
    /// their process has already been given the task.
    fn least_loaded_standby(&self, task: &TaskId, is_new: bool) -> Option<usize> {
        let mut best: Option<(usize, f64, i64)> = None;
        for member in self.standby_before.get(task).into_iter().flatten() {
            let process = &self.processes[self.process_of[*member]];
            if is_new && process.has(task) {
                continue;
            }
            let load = process.load();
            let count = process.count(*member);
            if best.is_none_or(|(_, least, fewest)| load < least && count < fewest) {
                best = Some((*member, load, count));
            }
        }
        best.map(|(member, ..)| member)
    }

    /// A heap of the processes, ordered by load. They are inserted in the iteration order of Kafka's hash
    /// map, so that ties are broken as in Kafka.
    fn by_load(&self) -> Heap<f64, usize> {
        let mut order: Vec<usize> = (0..self.processes.len()).collect();
        let buckets = java::made_for(self.members.len(), order.len());
        java::sort(&mut order, buckets, |at| java::string_hash(self.processes[*at].id()));
        let mut heap = Heap::default();
        order.into_iter().for_each(|process| heap.push(self.processes[process].load(), process));
        heap
    }
}
