//! The `simple` assignor of share groups: it decides which members read which partitions.
//!
//! It follows the rules of KIP-932. Apache Kafka may choose other members for a partition, which is harmless
//! because share groups have no revocation.
//!
//! Invariants, for members that subscribe to at least one assignable partition:
//! - Partitions are balanced in pools. If all members have the same subscription, all partitions form one
//!   pool. Otherwise each topic is its own pool. Within a pool, every partition is assigned to the same
//!   number of members, and the members' partition counts differ by at most one.
//! - A member keeps its partitions as far as this balance allows.
//! - Every member has a partition. No member has a partition of a topic that it does not subscribe to.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::Partitions;

/// A member that takes part in an assignment.
#[derive(Clone, Debug)]
pub(super) struct Candidate<'a> {
    pub(super) id: &'a str,
    /// The subscribed topics that exist.
    pub(super) topics: BTreeSet<Uuid>,
    /// The member's previous target assignment.
    pub(super) before: Option<&'a Partitions>,
}

/// Computes an assignment: the partitions of each member, in the order of `members`.
pub(super) fn assign(members: &[Candidate<'_>], assignable: &Partitions) -> Vec<Partitions> {
    let is_homogeneous = members.windows(2).all(|pair| pair[0].topics == pair[1].topics);
    let is_subscribed = |topic: &Uuid| members.iter().any(|member| member.topics.contains(topic));
    let topics: Vec<Uuid> = assignable.topics().map(|(topic, _)| topic).filter(is_subscribed).collect();

    // Balance each pool on its own. Within a pool, partitions are identified by their index.
    let mut assigned = vec![Partitions::default(); members.len()];
    for topics in topics.chunk_by(|_, _| is_homogeneous) {
        let in_pool = |partitions: &Partitions| -> Vec<(Uuid, i32)> {
            topics.iter().flat_map(|topic| partitions.of_topic(*topic).map(|index| (*topic, index))).collect()
        };
        let pool = in_pool(assignable);
        let subscribers = (0..members.len()).filter(|at| members[*at].topics.contains(&topics[0]));
        let before = subscribers.clone().map(|at| {
            let before = members[at].before.map(in_pool).unwrap_or_default();
            before.iter().filter_map(|partition| pool.binary_search(partition).ok()).collect()
        });

        for (at, own) in subscribers.zip(balance(pool.len(), before.collect())) {
            assigned[at].extend(own.into_iter().map(|partition| pool[partition]));
        }
    }
    assigned
}

/// Distributes the partitions `0..count` among the members, and returns the partitions of each. `before`
/// lists each member's previous partitions. There must be at least one member.
fn balance(count: usize, mut before: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    let members = before.len();

    // `sharing` is the number of members per partition. It is just high enough that every member gets at
    // least one partition.
    let sharing = members.div_ceil(count.max(1));
    // Each member gets `quota` partitions, and `extras` members get one more.
    let quota = sharing * count / members;
    let extras = sharing * count % members;

    // Let members keep their previous partitions, in two passes. In the first, each member keeps up to
    // `quota` partitions. In the second, at most `extras` members keep one more.
    let mut vacancies = vec![sharing; count];
    let mut assigned = vec![Vec::new(); members];
    for (limit, mut budget) in [(quota, usize::MAX), (quota + 1, extras)] {
        for (own, before) in assigned.iter_mut().zip(&mut before) {
            while own.len() < limit
                && budget > 0
                && let Some(partition) = before.pop()
            {
                if vacancies[partition] > 0 {
                    vacancies[partition] -= 1;
                    budget -= 1;
                    own.push(partition);
                }
            }
        }
    }

    // Fill up the members that are below the quota.
    let mut vacant = (0..count).flat_map(|partition| std::iter::repeat_n(partition, vacancies[partition]));
    // This cannot give a member the same partition twice. A partition has several vacancies only if members
    // outnumber partitions, and then the quota is 1.
    for own in &mut assigned {
        own.extend(vacant.by_ref().take(quota.saturating_sub(own.len())));
    }

    // Give each remaining vacancy to a member that has exactly `quota` partitions, and does not have this
    // one.
    for partition in vacant {
        if let Some(own) = assigned.iter_mut().find(|own| own.len() == quota && !own.contains(&partition)) {
            own.push(partition);
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn topic(number: u8) -> Uuid {
        Uuid::from_bytes([number + 1; 16])
    }

    proptest! {
        #[test]
        fn assignment_is_balanced_and_does_not_change_when_recomputed(
            count in 1_usize..12,
            before in prop::collection::vec(prop::collection::btree_set(0_usize..12, 0..5), 1..30),
        ) {
            let sets = |all: &[Vec<usize>]| Vec::from_iter(all.iter().cloned().map(BTreeSet::from_iter));
            let assigned = balance(count, before.iter().map(|own| own.range(..count).copied().collect()).collect());
            for partition in 0..count {
                let readers = assigned.iter().filter(|own| own.contains(&partition));
                prop_assert_eq!(readers.count(), before.len().div_ceil(count));
            }
            let fewest = assigned.iter().map(Vec::len).min().unwrap();
            prop_assert!(assigned.iter().all(|own| own.len() <= fewest + 1));
            prop_assert_eq!(sets(&balance(count, assigned.clone())), sets(&assigned));
        }

        #[test]
        fn every_subscriber_gets_a_partition_and_every_subscribed_partition_is_assigned(
            sizes in prop::collection::vec(0_i32..6, 1..4),
            subscriptions in prop::collection::vec(prop::collection::btree_set(0_u8..4, 0..4), 0..8),
        ) {
            let assignable: Partitions = sizes
                .iter()
                .enumerate()
                .flat_map(|(at, size)| (0..*size).map(move |partition| (topic(at as u8), partition)))
                .collect();
            let ids: Vec<String> = (0..subscriptions.len()).map(|at| format!("member-{at}")).collect();
            let candidates = |before: &[Partitions]| -> Vec<Partitions> {
                let members: Vec<_> = ids
                    .iter()
                    .enumerate()
                    .map(|(at, id)| Candidate {
                        id,
                        topics: subscriptions[at].iter().map(|number| topic(*number)).collect(),
                        before: before.get(at),
                    })
                    .collect();
                assign(&members, &assignable)
            };
            let first = candidates(&[]);
            for assigned in [&first, &candidates(&first)] {
                for (at, partitions) in assigned.iter().enumerate() {
                    let own = |topic_id: Uuid| subscriptions[at].iter().any(|number| topic(*number) == topic_id);
                    prop_assert!(partitions.iter().all(|(id, partition)| own(id) && assignable.contains(id, partition)));
                    let is_idle = partitions.is_empty();
                    prop_assert_eq!(is_idle, !assignable.iter().any(|(id, _)| own(id)));
                }
                for (id, partition) in assignable.iter() {
                    let is_subscribed = subscriptions.iter().flatten().any(|number| topic(*number) == id);
                    let is_read = assigned.iter().any(|partitions| partitions.contains(id, partition));
                    prop_assert_eq!(is_subscribed, is_read);
                }
            }
        }
    }

    #[test]
    fn members_with_the_same_topics_get_equal_partition_counts() {
        let assignable: Partitions = (0..12).map(|partition| (topic(0), partition)).collect();
        let ids = ["a", "b", "c", "d"];
        let members = ids.map(|id| Candidate { id, topics: BTreeSet::from([topic(0)]), before: None });
        let assigned = assign(&members, &assignable);
        assert!(assigned.iter().all(|partitions| partitions.iter().count() == 3), "{assigned:?}");
    }
}
