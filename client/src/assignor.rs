//! The partition assignors of the classic consumer protocol.
//!
//! The group leader runs a strategy that every member supports. Names and results match Apache Kafka's, so
//! that other clients can be in the same group.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::iter::successors;

use crate::partition::TopicPartition;

/// A strategy of `partition.assignment.strategy`.
///
/// ```
/// use minikafka_client::{Assignor, Client, Strategies};
///
/// let calm = Strategies(vec![Assignor::CooperativeSticky]);
/// let builder = Client::builder().group_id("billing").partition_assignment_strategy(calm);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Assignor {
    /// Gives each member a contiguous range of each topic's partitions.
    Range,
    /// Assigns the partitions of all topics to the subscribed members in turn.
    RoundRobin,
    /// Balances the assignment while moving as few partitions as it can.
    Sticky,
    /// Like [`Assignor::Sticky`], but members keep consuming during a rebalance.
    CooperativeSticky,
}

impl Assignor {
    /// All strategies.
    pub const ALL: [Assignor; 4] =
        [Assignor::Range, Assignor::RoundRobin, Assignor::Sticky, Assignor::CooperativeSticky];

    /// The protocol name in JoinGroup requests.
    ///
    /// ```
    /// assert_eq!(minikafka_client::Assignor::CooperativeSticky.name(), "cooperative-sticky");
    /// ```
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
            Assignor::Sticky => "sticky",
            Assignor::CooperativeSticky => "cooperative-sticky",
        }
    }
}

/// The strategies that a member offers, the preferred one first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Strategies(pub Vec<Assignor>);

/// A member's subscription, as the group leader sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) id: String,
    /// `group.instance.id`. Members are sorted by it, so that a restart does not change the assignment.
    pub(crate) instance: Option<String>,
    pub(crate) topics: BTreeSet<String>,
    /// The partitions that the member owned before this rebalance.
    pub(crate) owned: Vec<TopicPartition>,
    /// The generation in which `owned` was assigned.
    pub(crate) generation: i32,
}

/// The partitions of each member, by its id.
pub(crate) type Assignment = BTreeMap<String, BTreeSet<TopicPartition>>;

/// Computes the assignment. `counts` has the partition count of each existing topic.
pub(crate) fn assign(assignor: Assignor, members: &[Member], counts: &BTreeMap<String, i32>) -> Assignment {
    let mut members: Vec<&Member> = members.iter().collect();
    members.sort_by_key(|member| (member.instance.is_none(), &member.instance, &member.id));
    let mut assignment: Assignment =
        members.iter().map(|member| (member.id.clone(), BTreeSet::new())).collect();

    match assignor {
        Assignor::Range => range(&members, counts, &mut assignment),
        Assignor::RoundRobin => round_robin(&members, counts, &mut assignment),
        Assignor::Sticky => sticky(&members, counts, &mut assignment),
        Assignor::CooperativeSticky => {
            sticky(&members, counts, &mut assignment);
            // The current owner must revoke a partition first. The next rebalance reassigns it.
            let owners = owners(&members);
            for (id, partitions) in &mut assignment {
                partitions.retain(|partition| owners.get(partition).is_none_or(|owner| owner.id == *id));
            }
        }
    }
    assignment
}

fn give(assignment: &mut Assignment, member: &Member, partition: TopicPartition) {
    assignment.entry(member.id.clone()).or_default().insert(partition);
}

fn range(members: &[&Member], counts: &BTreeMap<String, i32>, assignment: &mut Assignment) {
    for (topic, count) in counts {
        let readers: Vec<&Member> = members.iter().copied().filter(|m| m.topics.contains(topic)).collect();
        let mut partitions = 0..*count;
        for (at, reader) in readers.iter().enumerate() {
            let left = readers.len() - at;
            let share = partitions.len().div_ceil(left);
            for partition in partitions.by_ref().take(share) {
                give(assignment, reader, TopicPartition::new(topic, partition));
            }
        }
    }
}

fn all(counts: &BTreeMap<String, i32>) -> impl Iterator<Item = TopicPartition> {
    counts.iter().flat_map(|(topic, count)| (0..*count).map(move |index| TopicPartition::new(topic, index)))
}

fn round_robin(members: &[&Member], counts: &BTreeMap<String, i32>, assignment: &mut Assignment) {
    let mut rotation = members.iter().cycle();
    for partition in all(counts) {
        let reader =
            rotation.by_ref().take(members.len()).find(|member| member.topics.contains(&partition.topic));
        if let Some(reader) = reader {
            give(assignment, reader, partition);
        }
    }
}

/// Leaves owned partitions in place, gives the rest to the least loaded members, and then balances.
fn sticky(members: &[&Member], counts: &BTreeMap<String, i32>, assignment: &mut Assignment) {
    let owners = owners(members);
    let mut free = Vec::new();
    for partition in all(counts) {
        match owners.get(&partition) {
            Some(owner) => give(assignment, owner, partition),
            None => free.push(partition),
        }
    }

    for partition in free {
        let readers = members.iter().filter(|member| member.topics.contains(&partition.topic));
        if let Some(least) = readers.min_by_key(|member| assignment[&member.id].len()) {
            give(assignment, least, partition);
        }
    }

    // Move unowned partitions first, because that interrupts no consumer and may be enough.
    balance(members, assignment, |partition| !owners.contains_key(partition));
    balance(members, assignment, |_| true);
}

/// Returns the current owner of each partition. If two members claim the same partition, the member with the
/// higher generation wins.
fn owners<'a>(members: &[&'a Member]) -> HashMap<&'a TopicPartition, &'a Member> {
    let mut owners: HashMap<&TopicPartition, &Member> = HashMap::new();
    for member in members {
        for partition in &member.owned {
            let is_newer = owners.get(partition).is_none_or(|other| other.generation < member.generation);
            if is_newer && member.topics.contains(&partition.topic) {
                owners.insert(partition, member);
            }
        }
    }
    owners
}

/// A partition that one member gives to another.
struct Move<'a> {
    partition: TopicPartition,
    from: &'a Member,
    to: &'a Member,
}

/// Balances the assignment as far as possible, moving only the partitions that `may_move` allows.
///
/// The result must be optimal, so that the second round of a cooperative rebalance revokes nothing. Reaching
/// the optimum can require a chain of moves, in which a member receives one partition and gives up another.
fn balance(members: &[&Member], assignment: &mut Assignment, may_move: impl Fn(&TopicPartition) -> bool) {
    // The loop terminates, because each chain reduces the load difference between its first and last member,
    // and leaves the load of all other members unchanged.
    while let Some(chain) = fairer(members, assignment, &may_move) {
        for Move { partition, from, to } in chain {
            assignment.entry(from.id.clone()).or_default().remove(&partition);
            give(assignment, to, partition);
        }
    }
}

/// Finds a shortest chain of moves from a member to one that has at least two fewer partitions.
fn fairer<'a>(
    members: &[&'a Member],
    assignment: &Assignment,
    may_move: impl Fn(&TopicPartition) -> bool,
) -> Option<Vec<Move<'a>>> {
    let load = |member: &Member| assignment[&member.id].len();
    let mut emptiest = members.to_vec();
    emptiest.sort_by_key(|member| load(member));

    // The searches share these sets. They run from the most to the least loaded member, so a path that was a
    // dead end in one search is also a dead end in the later ones.
    let (mut seen_members, mut seen_topics) = (HashSet::new(), HashSet::new());
    for &giver in emptiest.iter().rev() {
        let mut reached_by = HashMap::new();
        let mut next = VecDeque::from_iter(seen_members.insert(&giver.id).then_some(giver));
        while let Some(from) = next.pop_front() {
            let movable = assignment[&from.id].iter().rev().filter(|partition| may_move(partition));
            // One partition per topic is enough, because all its partitions have the same subscribers.
            for partition in movable.filter(|partition| seen_topics.insert(&partition.topic)) {
                let readers = emptiest.iter().filter(|member| member.topics.contains(&partition.topic));
                for &to in readers.filter(|member| seen_members.insert(&member.id)) {
                    let last = Move { partition: partition.clone(), from, to };
                    if load(to) + 1 < load(giver) {
                        return Some(
                            successors(Some(last), |step| reached_by.remove(&step.from.id)).collect(),
                        );
                    }
                    reached_by.insert(&to.id, last);
                    next.push_back(to);
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn member(id: &str, topics: &[&str]) -> Member {
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        Member { id: id.to_owned(), topics, ..Member::default() }
    }

    fn counts(counts: &[(&str, i32)]) -> BTreeMap<String, i32> {
        counts.iter().map(|(topic, count)| ((*topic).to_owned(), *count)).collect()
    }

    fn names(assignment: &Assignment, id: &str) -> String {
        assignment[id].iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn range_and_round_robin_match_the_java_client() {
        let members = [member("c1", &["t1", "t2"]), member("c0", &["t1", "t2"])];
        let counts = counts(&[("t1", 3), ("t2", 3)]);
        let range = assign(Assignor::Range, &members, &counts);
        assert_eq!(
            (names(&range, "c0").as_str(), names(&range, "c1").as_str()),
            ("t1-0 t1-1 t2-0 t2-1", "t1-2 t2-2")
        );
        let round = assign(Assignor::RoundRobin, &members, &counts);
        assert_eq!(
            (names(&round, "c0").as_str(), names(&round, "c1").as_str()),
            ("t1-0 t1-2 t2-1", "t1-1 t2-0 t2-2")
        );
    }

    #[test]
    fn cooperative_assignor_moves_partitions_in_two_rebalances() {
        let counts = counts(&[("t", 4)]);
        let mut old = member("a", &["t"]);
        old.owned = (0..4).map(|index| TopicPartition::new("t", index)).collect();
        let first = assign(Assignor::CooperativeSticky, &[old.clone(), member("b", &["t"])], &counts);
        assert_eq!((first["a"].len(), first["b"].len()), (2, 0), "two partitions are free after this step");
        old.owned = first["a"].iter().cloned().collect();
        let second = assign(Assignor::CooperativeSticky, &[old, member("b", &["t"])], &counts);
        assert_eq!((&second["a"], second["b"].len()), (&first["a"], 2));
    }

    #[test]
    fn second_cooperative_rebalance_revokes_nothing_when_subscriptions_differ() {
        let counts = counts(&[("t0", 4), ("t1", 4), ("t2", 1)]);
        let mut members = [
            member("a", &["t0", "t1"]),
            member("b", &["t0", "t1", "t2"]),
            member("c", &["t1", "t2"]),
            member("d", &["t1"]),
        ];
        members[1].owned =
            [("t1", 1), ("t2", 0), ("t1", 0)].map(|(topic, index)| TopicPartition::new(topic, index)).into();
        let first = assign(Assignor::CooperativeSticky, &members, &counts);
        for member in &mut members {
            member.owned = first[&member.id].iter().cloned().collect();
        }
        let second = assign(Assignor::CooperativeSticky, &members, &counts);
        assert!(first.iter().all(|(id, retained)| retained.is_subset(&second[id])), "{first:?} {second:?}");
        assert_eq!(second.values().flatten().count(), 9);
    }

    proptest! {
        #[test]
        fn each_partition_has_one_owner_and_sticky_assignments_are_balanced(
            subscriptions in proptest::collection::vec(1u8..8, 1..6),
            sizes in proptest::collection::vec(0..7i32, 3),
            owned in proptest::collection::vec((0..6usize, 0..3usize, 0..7i32), 0..20),
        ) {
            let topics = ["t0", "t1", "t2"];
            let counts = counts(&[("t0", sizes[0]), ("t1", sizes[1]), ("t2", sizes[2])]);
            let mut members: Vec<Member> = subscriptions.iter().enumerate().map(|(at, bits)| {
                let topics: Vec<&str> = (0..3).filter(|t| bits & (1 << t) != 0).map(|t| topics[t]).collect();
                member(&format!("m{at}"), &topics)
            }).collect();
            for (at, topic, index) in owned {
                if let Some(member) = members.get_mut(at) {
                    member.owned.push(TopicPartition::new(topics[topic], index));
                }
            }
            for assignor in Assignor::ALL {
                let mut assignment = assign(assignor, &members, &counts);
                if assignor == Assignor::CooperativeSticky {
                    // The second rebalance, after all members have revoked their partitions.
                    for member in &mut members {
                        let assigned = &assignment[&member.id];
                        member.owned = assigned.iter().cloned().collect();
                    }
                    assignment = assign(assignor, &members, &counts);
                    for (id, partitions) in &assignment {
                        for partition in partitions {
                            let others = members.iter().filter(|m| m.topics.contains(&partition.topic));
                            for other in others {
                                prop_assert!(assignment[&other.id].len() + 1 >= partitions.len(), "{id} {assignment:?}");
                            }
                        }
                    }
                }
                let mut all_assigned: Vec<&TopicPartition> = assignment.values().flatten().collect();
                all_assigned.sort_unstable();
                let is_subscribed = |partition: &TopicPartition| members.iter().any(|m| m.topics.contains(&partition.topic));
                let expected: Vec<TopicPartition> = all(&counts).filter(is_subscribed).collect();
                prop_assert_eq!(all_assigned, expected.iter().collect::<Vec<_>>());
                for member in &members {
                    prop_assert!(assignment[&member.id].iter().all(|p| member.topics.contains(&p.topic)));
                }
            }
        }
    }
}
