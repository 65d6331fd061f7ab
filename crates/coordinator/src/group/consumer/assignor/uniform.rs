//! The uniform assignor for members that all subscribe to the same topics.
//!
//! Invariant: the members' partition counts differ by at most one. To move few partitions, each member keeps
//! its current ones up to its quota.

use std::collections::HashSet;

use protocol::java;
use uuid::Uuid;

use super::{Candidate, PartitionCounts, Partitions};

/// The number of partitions that each member may have.
struct Quotas {
    minimum: usize,
    /// The number of members that may still get one partition above the minimum.
    extras: usize,
}

/// See [`super::assign`].
pub(super) fn assign(members: &[Candidate<'_>], counts: &PartitionCounts) -> Vec<Partitions> {
    let Some(first) = members.first().filter(|member| !member.topics.is_empty()) else {
        return vec![Partitions::default(); members.len()];
    };

    // Visit the topics in the iteration order of Kafka's hash set, so that the result matches Kafka's.
    let mut topics = first.topics.to_vec();
    let buckets = java::copied(topics.len());
    java::sort(&mut topics, buckets, |topic| java::uuid_hash(*topic));

    // Start with the partitions that had no owner.
    let taken: HashSet<(Uuid, i32)> = members.iter().flat_map(|member| member.before.iter()).collect();
    let mut free: Vec<(Uuid, i32)> = Vec::new();
    let mut total = 0;
    for topic in &topics {
        let count = counts.get(topic).copied().unwrap_or(0);
        free.extend(
            (0..count).map(|partition| (*topic, partition)).filter(|partition| !taken.contains(partition)),
        );
        total += usize::try_from(count).unwrap_or(0);
    }

    // Each member keeps its partitions up to its quota, and frees the rest.
    let mut quotas = Quotas { minimum: total / members.len(), extras: total % members.len() };
    let topics: HashSet<Uuid> = topics.into_iter().collect();
    let mut retained: Vec<(Partitions, usize)> = Vec::with_capacity(members.len());
    for (index, member) in members.iter().enumerate() {
        retained.push(keep(member.before, &topics, members.len() - index, &mut quotas, &mut free));
    }

    // Fill up the members that are below their quota.
    let mut free = free.into_iter();
    let fill = |(mut partitions, missing): (Partitions, usize)| {
        partitions.extend(free.by_ref().take(missing));
        partitions
    };
    retained.into_iter().map(fill).collect()
}

/// Decides which of its previous partitions a member keeps. Returns those partitions, and how many more the
/// member needs to reach its quota. Partitions beyond its quota are added to `free`.
fn keep(
    before: &Partitions,
    topics: &HashSet<Uuid>,
    members_left: usize,
    quotas: &mut Quotas,
    free: &mut Vec<(Uuid, i32)>,
) -> (Partitions, usize) {
    let mut retained = Partitions::default();
    let mut missing = quotas.minimum + usize::from(quotas.extras > 0);

    let mut old: Vec<_> = before.topics().filter(|(topic, _)| topics.contains(topic)).collect();
    // Visit the topics in the iteration order of Kafka's hash map. That order depends on the size of the map,
    // which also holds the topics that the member has unsubscribed from.
    let buckets = java::grown_to(before.topics().count());
    java::sort(&mut old, buckets, |(topic, _)| java::uuid_hash(*topic));
    for (topic, partitions) in old {
        let mut partitions: Vec<i32> = partitions.iter().copied().collect();
        let buckets = java::copied(partitions.len());
        java::sort(&mut partitions, buckets, |partition| *partition);
        let surplus = partitions.split_off(missing.min(partitions.len()));
        missing -= partitions.len();
        retained.extend(partitions.into_iter().map(|partition| (topic, partition)));
        free.extend(surplus.into_iter().map(|partition| (topic, partition)));
    }

    // If the partitions do not divide evenly, some members get one more than the minimum. This member is one
    // of them if it has already kept that many, or if the extra partitions would otherwise be left over.
    let takes_extra = quotas.extras > 0 && (missing == 0 || members_left <= quotas.extras);
    if quotas.extras > 0 && !takes_extra {
        missing -= 1;
    }
    quotas.extras -= usize::from(takes_extra);
    (retained, missing)
}
