//! The uniform assignor for members that all subscribe to the same topics.
//!
//! Invariant: the members differ by at most one partition. Among the assignments of which this is true, the result
//! moves few partitions: a member keeps what it has up to its share.

use std::collections::HashSet;

use protocol::java;
use uuid::Uuid;

use super::{Candidate, PartitionCounts, Partitions};

/// How many partitions the members may have.
struct Shares {
    least: usize,
    /// The number of members that still get one partition more than the least.
    larger: usize,
}

/// See [`super::assign`].
pub(super) fn assign(members: &[Candidate<'_>], counts: &PartitionCounts) -> Vec<Partitions> {
    let Some(first) = members.first().filter(|member| !member.topics.is_empty()) else {
        return vec![Partitions::default(); members.len()];
    };
    let mut topics = first.topics.to_vec();
    let buckets = java::copied(topics.len());
    java::sort(&mut topics, buckets, |topic| java::uuid_hash(*topic));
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
    let mut shares = Shares { least: total / members.len(), larger: total % members.len() };
    let topics: HashSet<Uuid> = topics.into_iter().collect();
    let mut kept: Vec<(Partitions, usize)> = Vec::with_capacity(members.len());
    for (index, member) in members.iter().enumerate() {
        kept.push(keep(member.before, &topics, members.len() - index, &mut shares, &mut free));
    }
    let mut free = free.into_iter();
    let fill = |(mut partitions, missing): (Partitions, usize)| {
        partitions.extend(free.by_ref().take(missing));
        partitions
    };
    kept.into_iter().map(fill).collect()
}

/// What a member keeps, and how many partitions it lacks. The partitions above its share become free.
fn keep(
    before: &Partitions,
    topics: &HashSet<Uuid>,
    members_left: usize,
    shares: &mut Shares,
    free: &mut Vec<(Uuid, i32)>,
) -> (Partitions, usize) {
    let mut kept = Partitions::default();
    let mut missing = shares.least + usize::from(shares.larger > 0);
    let mut old: Vec<_> = before.topics().filter(|(topic, _)| topics.contains(topic)).collect();
    // The number of buckets depends on all topics that the member had.
    let buckets = java::grown_to(before.topics().count());
    java::sort(&mut old, buckets, |(topic, _)| java::uuid_hash(*topic));
    for (topic, partitions) in old {
        let mut partitions: Vec<i32> = partitions.iter().copied().collect();
        let buckets = java::copied(partitions.len());
        java::sort(&mut partitions, buckets, |partition| *partition);
        let surplus = partitions.split_off(missing.min(partitions.len()));
        missing -= partitions.len();
        kept.extend(partitions.into_iter().map(|partition| (topic, partition)));
        free.extend(surplus.into_iter().map(|partition| (topic, partition)));
    }
    let takes_larger = shares.larger > 0 && (missing == 0 || members_left <= shares.larger);
    if shares.larger > 0 && !takes_larger {
        missing -= 1;
    }
    shares.larger -= usize::from(takes_larger);
    (kept, missing)
}
