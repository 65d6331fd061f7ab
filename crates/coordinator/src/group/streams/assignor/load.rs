//! The task counts and quotas of processes and their members.

use protocol::java;
use std::collections::{HashMap, HashSet};

use super::heap::Heap;
use super::{Candidate, TaskId};

/// A process with its members. Each member is a thread.
#[derive(Debug)]
pub(super) struct Process {
    id: String,
    /// The index and task count of each member, in the iteration order of Kafka's hash map.
    members: Vec<(usize, i64)>,
    /// A heap of the members, ordered by task count. As in Kafka, it is discarded whenever a task is given to
    /// a specific member, and rebuilt when it is next needed.
    by_count: Option<Heap<i64, usize>>,
    tasks: HashSet<TaskId>,
    /// The number of tasks given to the process. Unlike in `tasks`, a task that was given twice counts twice.
    count: i64,
}

/// The number of tasks that each member should get for an even distribution. Whenever a member reaches the
/// quota, it is recomputed from the remaining tasks and members.
#[derive(Debug)]
pub(super) struct Quota {
    tasks: i64,
    members: i64,
    pub(super) each: i64,
}

/// Groups the members by process. Also returns the index of each member's process.
pub(super) fn processes(members: &[Candidate<'_>]) -> (Vec<Process>, Vec<usize>) {
    let mut processes: Vec<Process> = Vec::new();
    let mut known: HashMap<&str, usize> = HashMap::new();
    let mut process_of = Vec::with_capacity(members.len());
    for (at, member) in members.iter().enumerate() {
        let process = *known.entry(member.process).or_insert(processes.len());
        if process == processes.len() {
            processes.push(Process {
                id: member.process.to_owned(),
                members: Vec::new(),
                by_count: None,
                tasks: HashSet::new(),
                count: 0,
            });
        }
        processes[process].members.push((at, 0));
        process_of.push(process);
    }

    for process in &mut processes {
        let buckets = java::grown_to(process.members.len());
        java::sort(&mut process.members, buckets, |(at, _)| java::string_hash(members[*at].id));
    }
    (processes, process_of)
}

impl Process {
    pub(super) fn id(&self) -> &str {
        &self.id
    }

    pub(super) fn has(&self, task: &TaskId) -> bool {
        self.tasks.contains(task)
    }

    /// The average number of tasks per member.
    #[expect(clippy::cast_precision_loss, reason = "the numbers are small")]
    pub(super) fn load(&self) -> f64 {
        self.count as f64 / self.members.len() as f64
    }

    /// The number of tasks of a member.
    pub(super) fn count(&self, member: usize) -> i64 {
        self.members.iter().find(|(at, _)| *at == member).map_or(0, |(_, count)| *count)
    }

    /// Gives a task to a member, and returns the member's new task count.
    pub(super) fn give(&mut self, member: usize, task: &TaskId) -> i64 {
        self.by_count = None;
        self.add(member, task)
    }

    /// Gives a task to the member with the fewest tasks. Returns that member and its new task count.
    pub(super) fn give_to_least(&mut self, task: &TaskId) -> (usize, i64) {
        let mut heap = self.by_count.take().unwrap_or_else(|| {
            let mut heap = Heap::default();
            self.members.iter().for_each(|(member, count)| heap.push(*count, *member));
            heap
        });

        // A process has at least one member.
        let member = heap.pop().map_or(0, |(_, member)| member);
        let count = self.add(member, task);
        heap.push(count, member);
        self.by_count = Some(heap);
        (member, count)
    }

    fn add(&mut self, member: usize, task: &TaskId) -> i64 {
        self.tasks.insert(task.clone());
        self.count += 1;
        let Some((_, count)) = self.members.iter_mut().find(|(at, _)| *at == member) else { return 0 };
        *count += 1;
        *count
    }
}

impl Quota {
    pub(super) fn new(tasks: i64, members: usize) -> Self {
        let mut quota = Self { tasks, members: members as i64, each: 0 };
        quota.divide();
        quota
    }

    fn divide(&mut self) {
        self.each = match self.members {
            0 => 0,
            members => self.tasks / members + i64::from(self.tasks % members > 0),
        };
    }

    /// Updates the quota after a member's task count has risen to `count`.
    pub(super) fn update(&mut self, count: i64) {
        if count == self.each {
            self.members -= 1;
            self.tasks -= count;
            self.divide();
        }
    }
}
