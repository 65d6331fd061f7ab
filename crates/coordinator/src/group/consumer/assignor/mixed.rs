//! The uniform assignor for members that subscribe to different topics.
//!
//! A member keeps its partitions of the topics that it still subscribes to. Unassigned partitions go to the
//! least loaded members, where a member's load is its number of partitions. Then, topic by topic, partitions
//! move from the most to the least loaded members until the balance stops improving.
//!
//! Invariant: a partition moves from one member to another only if the first has at least two more partitions
//! than the second.

use std::collections::{HashMap, VecDeque};

use uuid::Uuid;

use super::{Candidate, PartitionCounts, Partitions};

/// The maximum number of balancing passes over all topics, as in Kafka.
const MAX_BALANCE_ROUNDS: usize = 16;

struct Topic {
    id: Uuid,
    /// The indexes of the members that subscribe to the topic.
    subscribers: Vec<usize>,
    /// For each partition, the index of the member that it is assigned to.
    owners: Vec<Option<usize>>,
}

/// See [`super::assign`].
pub(super) fn assign(members: &[Candidate<'_>], counts: &PartitionCounts) -> Vec<Partitions> {
    let mut topics = topics(members, counts);

    // The number of partitions of each member.
    let mut loads: Vec<i64> = vec![0; members.len()];
    for owner in topics.iter().flat_map(|topic| topic.owners.iter().flatten()) {
        loads[*owner] += 1;
    }

    // Give each unassigned partition to the least loaded subscriber.
    for topic in &mut topics {
        let mut receivers = Receivers::new(by_load(&topic.subscribers, &loads), &loads);
        for free in topic.owners.iter_mut().filter(|owner| owner.is_none()) {
            let member = receivers.next(&loads);
            loads[member] += 1;
            *free = Some(member);
        }
    }

    balance(&mut topics, &mut loads);

    let mut assigned = vec![Partitions::default(); members.len()];
    for topic in &topics {
        for (partition, owner) in (0..).zip(&topic.owners) {
            if let Some(owner) = owner {
                assigned[*owner].insert(topic.id, partition);
            }
        }
    }
    assigned
}

/// Collects the subscribed topics, with the previous owner of each partition. The topics with the most
/// partitions per subscriber come first.
fn topics(members: &[Candidate<'_>], counts: &PartitionCounts) -> Vec<Topic> {
    let mut subscribers: HashMap<Uuid, Vec<usize>> = HashMap::new();
    for (index, member) in members.iter().enumerate() {
        for topic in member.topics.iter() {
            subscribers.entry(*topic).or_default().push(index);
        }
    }
    let topic = |(id, subscribers): (Uuid, Vec<usize>)| {
        let count = counts.get(&id).and_then(|count| usize::try_from(*count).ok()).unwrap_or(0);
        let mut owners = vec![None; count];
        for index in &subscribers {
            for partition in members[*index].before.of_topic(id) {
                if let Some(owner) = usize::try_from(partition).ok().and_then(|at| owners.get_mut(at)) {
                    *owner = Some(*index);
                }
            }
        }
        Topic { id, subscribers, owners }
    };

    let mut topics: Vec<Topic> = subscribers.into_iter().map(topic).collect();
    // Break ties by topic id as Java does, which compares the two halves of a UUID as signed numbers.
    let id = |topic: &Topic| {
        let (high, low) = topic.id.as_u64_pair();
        (high.cast_signed(), low.cast_signed())
    };
    topics.sort_by(|a, b| {
        // Compare the number of partitions per subscriber, in descending order. Cross-multiplying avoids a
        // division.
        let quotients = (b.owners.len() * a.subscribers.len()).cmp(&(a.owners.len() * b.subscribers.len()));
        quotients.then(a.subscribers.len().cmp(&b.subscribers.len())).then(id(a).cmp(&id(b)))
    });
    topics
}

/// Balances the topics in turn, until a full pass moves nothing.
fn balance(topics: &mut [Topic], loads: &mut [i64]) {
    let mut shared: Vec<&mut Topic> = topics.iter_mut().filter(|topic| topic.subscribers.len() > 1).collect();
    let mut last_changed = None;
    for _ in 0..MAX_BALANCE_ROUNDS {
        for (index, topic) in shared.iter_mut().enumerate() {
            if last_changed == Some(index) {
                return;
            }
            if balance_topic(topic, loads) || last_changed.is_none() {
                last_changed = Some(index);
            }
        }
    }
}

/// Moves partitions of one topic from its most loaded to its least loaded subscribers. Returns whether any
/// partition moved.
fn balance_topic(topic: &mut Topic, loads: &mut [i64]) -> bool {
    let sorted = by_load(&topic.subscribers, loads);
    let load_at = |entry: Option<&usize>| entry.map_or(0, |member| loads[*member]);
    if load_at(sorted.last()) - load_at(sorted.first()) <= 1 {
        return false;
    }

    let mut owned: HashMap<usize, Vec<usize>> = HashMap::new();
    for (partition, owner) in topic.owners.iter().enumerate() {
        owned.entry(owner.unwrap_or_default()).or_default().push(partition);
    }

    // Move one partition at a time from the most to the least loaded member, until they differ by at most
    // one.
    let mut receivers = Receivers::new(sorted.clone(), loads);
    let mut givers = Givers::new(sorted, loads);
    let mut has_moved = false;
    while let Some((from, partition)) = givers.next(loads, &mut owned) {
        let to = receivers.next(loads);
        if givers.level - receivers.level <= 1 {
            break;
        }
        topic.owners[partition] = Some(to);
        loads[from] -= 1;
        loads[to] += 1;
        has_moved = true;
    }
    has_moved
}

fn by_load(members: &[usize], loads: &[i64]) -> Vec<usize> {
    let mut sorted = members.to_vec();
    sorted.sort_by_key(|member| (loads[*member], *member));
    sorted
}

/// Chooses the members that receive partitions. It cycles through the least loaded members. When their load
/// has risen to that of another member, that member joins the rotation.
struct Receivers {
    sorted: Vec<usize>,
    /// The number of members in the rotation.
    active: usize,
    next: usize,
    /// The load of each member in the rotation at the start of the current round.
    level: i64,
}

impl Receivers {
    fn new(sorted: Vec<usize>, loads: &[i64]) -> Self {
        let level = sorted.first().map_or(0, |member| loads[*member]) - 1;
        Self { sorted, active: 0, next: 0, level }
    }

    fn next(&mut self, loads: &[i64]) -> usize {
        if self.next == self.active {
            self.level += 1;
            let others = self.sorted[self.active..].iter();
            self.active += others.take_while(|member| loads[**member] == self.level).count();
            self.next = 0;
        }
        self.next += 1;
        self.sorted[self.next - 1]
    }
}

/// Chooses the members that give up partitions. It cycles through the most loaded members, and skips those
/// that have no partition of the topic.
struct Givers {
    /// The members that are not in the rotation yet.
    others: Vec<usize>,
    giving: VecDeque<usize>,
    next: usize,
    level: i64,
}

impl Givers {
    fn new(sorted: Vec<usize>, loads: &[i64]) -> Self {
        let level = sorted.last().map_or(0, |member| loads[*member]) + 1;
        Self { others: sorted, giving: VecDeque::new(), next: 0, level }
    }

    /// Returns the next member, and the partition that it gives up: its highest-numbered partition of the
    /// topic.
    fn next(&mut self, loads: &[i64], owned: &mut HashMap<usize, Vec<usize>>) -> Option<(usize, usize)> {
        loop {
            if self.next == self.giving.len() {
                self.level = match self.others.last() {
                    Some(member) if self.giving.is_empty() => loads[*member],
                    _ => self.level - 1,
                };
                while let Some(member) = self.others.pop_if(|member| loads[*member] == self.level) {
                    self.giving.push_back(member);
                }
                self.next = 0;
            }

            let member = *self.giving.get(self.next)?;
            if let Some(partition) = owned.get_mut(&member).and_then(Vec::pop) {
                self.next += 1;
                return Some((member, partition));
            }
            // The member has no partition of this topic left, so remove it from the rotation. The member at
            // the front takes its position.
            self.giving.swap_remove_front(self.next);
        }
    }
}
