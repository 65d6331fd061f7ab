//! Assigns replicas for a topic's new partitions, balancing that topic's load across the brokers. Used by the
//! controller in ZooKeeper mode, and by the tools that choose replicas themselves.
//!
//! The guarantees that every placement must meet are stated and tested in
//! `controller/src/decide/placement.rs`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A broker's id and rack.
pub type BrokerRack = (i32, Option<String>);

#[derive(Default)]
struct Candidate {
    id: i32,
    rack: usize,
    leaders: usize,
    replicas: usize,
    /// The number of new partitions that this broker leads and whose followers are not chosen yet.
    open: usize,
    /// For each other broker, counts the partitions that have this broker as the leader and the other broker
    /// as the second replica, which is next in line for leadership.
    successors: BTreeMap<i32, usize>,
}

/// Assigns replicas to `count` new partitions of a topic, listing each partition's preferred leader first.
/// `existing` holds the topic's current assignments. `start` breaks ties, and should differ between topics.
/// Returns `None` unless the replication factor `factor` is between 1 and the number of brokers.
pub fn place(
    brokers: &[BrokerRack],
    existing: &[&[i32]],
    count: usize,
    factor: usize,
    start: usize,
) -> Option<Vec<Vec<i32>>> {
    if !(1..=brokers.len()).contains(&factor) {
        return None;
    }

    let mut ring = ring(brokers);
    let first_leader = existing.first().and_then(|replicas| replicas.first());
    let start = ring.iter().position(|broker| Some(&broker.id) == first_leader).unwrap_or(start % ring.len());
    ring.rotate_left(start);
    for broker in &mut ring {
        broker.replicas = existing.iter().filter(|replicas| replicas.contains(&broker.id)).count();
        for replicas in existing.iter().filter(|replicas| replicas.first() == Some(&broker.id)) {
            broker.leaders += 1;
            replicas.get(1).into_iter().for_each(|id| *broker.successors.entry(*id).or_default() += 1);
        }
    }

    // Choose all leaders first, so that follower placement can even out the replica counts.
    let mut leaders = Vec::with_capacity(count);
    for _ in 0..count {
        let (position, leader) =
            ring.iter_mut().enumerate().min_by_key(|(_, broker)| (broker.leaders, broker.replicas))?;
        leader.leaders += 1;
        leader.replicas += 1;
        leader.open += 1;
        leaders.push(position);
    }
    leaders.into_iter().map(|leader| with_followers(&mut ring, leader, factor)).collect()
}

/// Orders the brokers so that their racks alternate.
fn ring(brokers: &[BrokerRack]) -> Vec<Candidate> {
    let mut racks: BTreeMap<&Option<String>, Vec<i32>> = BTreeMap::new();
    brokers.iter().for_each(|(id, rack)| racks.entry(rack).or_default().push(*id));

    let mut ring = BTreeMap::new();
    for (rack, mut ids) in racks.into_values().enumerate() {
        ids.sort_unstable();
        ring.extend(
            ids.into_iter()
                .enumerate()
                .map(|(round, id)| ((round, rack), Candidate { id, rack, ..Candidate::default() })),
        );
    }
    ring.into_values().collect()
}

fn with_followers(ring: &mut [Candidate], leader: usize, factor: usize) -> Option<Vec<i32>> {
    let mut successors = std::mem::take(&mut ring[leader].successors);
    let mut chosen = vec![leader];
    while chosen.len() < factor {
        let others = (leader..ring.len()).chain(0..leader).filter(|position| !chosen.contains(position));
        let follower = others.min_by_key(|position| {
            let Candidate { id, rack, replicas, open, .. } = &ring[*position];
            let in_rack = chosen.iter().filter(|other| ring[**other].rack == *rack).count();
            // Prefer a broker that leads many of the remaining partitions. It cannot also be a follower of
            // those partitions, so it has fewer chances left to be chosen.
            (in_rack, *replicas, Reverse(*open), successors.get(id))
        })?;
        ring[follower].replicas += 1;
        chosen.push(follower);
    }

    // Order the followers so that this leader's partitions fail over to different brokers.
    let mut replicas: Vec<i32> = chosen.into_iter().map(|position| ring[position].id).collect();
    replicas[1..].sort_by_key(|id| successors.get(id).copied());
    replicas.get(1).into_iter().for_each(|id| *successors.entry(*id).or_default() += 1);
    ring[leader].successors = successors;
    ring[leader].open -= 1;
    Some(replicas)
}
