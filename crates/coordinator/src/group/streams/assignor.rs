//! The `sticky` assignor: it decides which member gets which tasks.
//!
//! A member keeps its tasks, as long as all members have about the same number. A task with a state goes to a member that has a
//! copy of the state, if there is one. For the same input, the result is that of Apache Kafka 4.4. So nothing moves when a broker
//! of Apache Kafka takes over the group. Kafka goes through hash maps and heaps, and so does this code.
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
    /// The tasks that the member has now. It has no state yet for those that it is still waiting for.
    pub(super) before: &'a Tasks,
    /// The state that it reports on its disk.
    pub(super) restored: &'a OffsetSums,
}

/// The tasks of one subtopology.
#[derive(Clone, Copy, Debug)]
pub(super) struct Work<'a> {
    pub(super) subtopology: &'a Arc<str>,
    pub(super) tasks: i32,
    /// Whether the tasks have a state, which can have copies.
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
    /// The members with a copy of its state: standbys first, and then the most recent state first.
    standby_before: HashMap<TaskId, Vec<usize>>,
    /// What each member may get of all active tasks, and of all tasks.
    active: Quota,
    total: Quota,
}

/// Computes an assignment. Sorts the members, and returns the tasks of each in the new order. `work` is sorted by subtopology.
pub(super) fn assign(members: &mut [Candidate<'_>], work: &[Work<'_>], standby_replicas: i32) -> Vec<Tasks> {
    if members.is_empty() {
        return Vec::new();
    }
    java::sort(members, java::grown_to(members.len()), |member| java::string_hash(member.id));
    let all = |has_state: bool| -> Vec<TaskId> {
        let work = work.iter().filter(|work| work.has_state || !has_state);
        work.flat_map(|work| (0..work.tasks).map(|partition| (work.subtopology.clone(), partition))).collect()
    };
    let (tasks, stateful) = (all(false), all(true));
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
        self.took(member, task, role, count);
    }

    /// A member has got a task, and has `count` tasks now.
    fn took(&mut self, member: usize, task: TaskId, role: Role, count: i64) {
        self.tasks[member].of_mut(role).insert(task);
        if role == Role::Active {
            self.active.took(count);
        }
        self.total.took(count);
    }

    fn count(&self, member: usize) -> i64 {
        self.processes[self.process_of[member]].count(member)
    }

    fn assign_active(&mut self, mut tasks: Vec<TaskId>) {
        tasks.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
        // Those who had the task before.
        tasks.retain(|task| {
            let before = self.active_before.get(task).copied();
            let before = before.filter(|member| self.count(*member) < self.active.each);
            before.inspect(|member| self.give(*member, task.clone(), Role::Active)).is_none()
        });
        // Those who have its state.
        tasks.retain(|task| {
            let before = self.least_loaded_standby(task, false);
            let before = before.filter(|member| self.count(*member) < self.active.each);
            before.inspect(|member| self.give(*member, task.clone(), Role::Active)).is_none()
        });
        // Those who have least.
        tasks.sort();
        let mut heap = self.by_load();
        for task in tasks {
            let Some((_, process)) = heap.pop() else { return };
            let (member, count) = self.processes[process].give_to_least(&task);
            self.took(member, task, Role::Active, count);
            heap.push(self.processes[process].load(), process);
        }
    }

    fn assign_standby(&mut self, mut tasks: Vec<TaskId>, replicas: i32) {
        tasks.sort_by(|a, b| (b.1, &b.0).cmp(&(a.1, &a.0)));
        let mut open = Vec::new();
        for task in tasks {
            let left = (0..replicas).find(|_| !self.give_standby_back(&task));
            open.extend(left.map(|done| (task, replicas - done)));
        }
        open.sort_by(|a, b| b.0.cmp(&a.0));
        let mut heap = self.by_load();
        for (task, replicas) in open {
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

    /// Gives a standby task to somebody who had the task before. Returns whether there was somebody.
    fn give_standby_back(&mut self, task: &TaskId) -> bool {
        let has_room = |this: &Self, member: &usize| this.count(*member) < this.total.each;
        let active = self.active_before.get(task).copied();
        let active = active.filter(|member| !self.processes[self.process_of[*member]].has(task));
        let active = active.filter(|member| has_room(self, member));
        let before =
            active.or_else(|| self.least_loaded_standby(task, true).filter(|member| has_room(self, member)));
        before.inspect(|member| self.give(*member, task.clone(), Role::Standby)).is_some()
    }

    /// Gives a standby task to the process with the least load that does not have the task.
    fn give_standby_to_least(&mut self, task: &TaskId, heap: &mut Heap<f64, usize>) -> bool {
        let mut passed = Vec::new();
        let mut is_given = false;
        while let Some((_, process)) = heap.pop() {
            passed.push(process);
            if !self.processes[process].has(task) {
                let (member, count) = self.processes[process].give_to_least(task);
                self.took(member, task.clone(), Role::Standby, count);
                is_given = true;
                break;
            }
        }
        for process in passed.into_iter().rev() {
            heap.push(self.processes[process].load(), process);
        }
        is_given
    }

    /// The member with the least load that had a copy of the state. With `is_new`, its process must not have the task yet.
    fn least_loaded_standby(&self, task: &TaskId, is_new: bool) -> Option<usize> {
        let mut best: Option<(usize, f64, i64)> = None;
        for member in self.standby_before.get(task).into_iter().flatten() {
            let process = &self.processes[self.process_of[*member]];
            if is_new && process.has(task) {
                continue;
            }
            let (load, count) = (process.load(), process.count(*member));
            if best.is_none_or(|(_, least, fewest)| load < least && count < fewest) {
                best = Some((*member, load, count));
            }
        }
        best.map(|(member, ..)| member)
    }

    fn by_load(&self) -> Heap<f64, usize> {
        let mut order: Vec<usize> = (0..self.processes.len()).collect();
        let buckets = java::made_for(self.members.len(), order.len());
        java::sort(&mut order, buckets, |at| java::string_hash(self.processes[*at].id()));
        let mut heap = Heap::default();
        order.into_iter().for_each(|process| heap.push(self.processes[process].load(), process));
        heap
    }
}
