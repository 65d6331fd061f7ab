//! Finds the even assignment that needs the fewest copies, as a flow of replicas:
//!
//! ```text
//!   partition ─▶ its replicas in one rack ─▶ a topic's replicas on one broker ─▶ broker ─▶ sink
//!          rack rule              a new replica costs 1               fair share       fair share
//! ```
//!
//! The fractional shares form a valid flow, so there is always a whole-numbered one within the rounded
//! shares.

use std::collections::BTreeMap;

use super::flow::{Network, Node};
use super::shares::{self, RackShare, rounded};

/// Even leaders cannot always be reached by reordering. The totals matter most, then each topic, then few
/// changes.
const UNEVEN_TOPIC_PENALTY: i32 = 1 << 8;
const UNEVEN_TOTAL_PENALTY: i32 = 1 << 16;

/// The replicas of a partition, which this module changes.
pub(super) struct Placement {
    pub(super) replicas: Vec<i32>,
    /// The wanted number of replicas.
    pub(super) factor: usize,
}

/// A node that collects replicas or leaders on one broker.
struct Tally {
    node: Node,
    present: usize,
    share: f64,
}

fn tallies(network: &mut Network, brokers: &[i32]) -> Vec<Tally> {
    brokers.iter().map(|_| Tally { node: network.node(0), present: 0, share: 0.0 }).collect()
}

/// Connects a topic's tally to the broker's, and limits it to its share.
fn add_to_total(network: &mut Network, tally: &Tally, total: &mut Tally) {
    network.edge(tally.node, total.node, rounded(tally.share), tally.present);
    total.present += tally.present;
    total.share += tally.share;
}

/// Moves the replicas onto the brokers of `racks`. If there is a choice, earlier partitions move, to earlier
/// brokers.
pub(super) fn spread_replicas(racks: &[Vec<i32>], topics: &mut [Vec<Placement>]) -> Option<()> {
    let brokers = racks.concat();
    let sizes: Vec<usize> = racks.iter().map(Vec::len).collect();
    let mut shares: BTreeMap<usize, Vec<RackShare>> = BTreeMap::new();

    let mut network = Network::default();
    let mut totals = tallies(&mut network, &brokers);
    let mut choices = Vec::new();
    for topic in topics.iter() {
        let mut of_topic = tallies(&mut network, &brokers);
        for Placement { replicas, factor } in topic {
            let partition = network.node(*factor as i32);
            let shares = shares.entry(*factor).or_insert_with(|| shares::of_racks(&sizes, *factor));
            let mut of_topic = of_topic.iter_mut();
            for (rack, share) in racks.iter().zip(shares) {
                let in_rack = network.node(0);
                let present = rack.iter().filter(|id| replicas.contains(id)).count();
                network.edge(partition, in_rack, share.replicas.clone(), present);

                for (id, tally) in rack.iter().zip(&mut of_topic) {
                    choices.push(network.choice(in_rack, tally.node, replicas.contains(id)));
                    tally.present += usize::from(replicas.contains(id));
                    tally.share += share.per_broker;
                }
            }
        }
        of_topic.iter().zip(&mut totals).for_each(|(tally, total)| add_to_total(&mut network, tally, total));
    }

    let sink = network.node(-topics.iter().flatten().map(|partition| partition.factor as i32).sum::<i32>());
    for total in &totals {
        network.edge(total.node, sink, rounded(total.share), total.present);
    }
    network.solve()?;

    let mut choices = choices.into_iter();
    for partition in topics.iter_mut().flatten() {
        let chosen = brokers.iter().zip(&mut choices).filter(|(_, edge)| network.is_chosen(*edge));
        partition.replicas = replaced(&partition.replicas, &chosen.map(|(id, _)| *id).collect::<Vec<_>>());
    }
    Some(())
}

/// Orders the `chosen` replicas so that new ones take the positions of those that leave.
fn replaced(old: &[i32], chosen: &[i32]) -> Vec<i32> {
    let mut added = chosen.iter().copied().filter(|id| !old.contains(id));
    let mut replicas: Vec<i32> =
        old.iter().filter_map(|id| if chosen.contains(id) { Some(*id) } else { added.next() }).collect();
    replicas.extend(added);
    replicas
}

/// Reorders the replicas, which are all on `brokers`, so that each is the preferred leader of as many
/// partitions.
pub(super) fn spread_leaders(brokers: &[i32], topics: &mut [Vec<Placement>]) -> Option<()> {
    let positions: BTreeMap<i32, usize> = brokers.iter().copied().zip(0..).collect();
    let mut network = Network::default();
    let mut totals = tallies(&mut network, brokers);
    let mut choices = Vec::new();
    for topic in topics.iter() {
        let mut of_topic: BTreeMap<usize, Tally> = BTreeMap::new();
        let share = topic.len() as f64 / brokers.len() as f64;
        for placement in topic {
            let partition = network.node(1);
            for (rank, id) in placement.replicas.iter().enumerate() {
                let tally = of_topic.entry(positions[id]).or_insert_with(|| Tally {
                    node: network.node(0),
                    present: 0,
                    share,
                });
                choices.push(network.choice(partition, tally.node, rank == 0));
                tally.present += usize::from(rank == 0);
            }
        }
        for (position, tally) in of_topic {
            add_to_total(&mut network, &tally, &mut totals[position]);
            network.allow_deviation(tally.node, totals[position].node, UNEVEN_TOPIC_PENALTY);
        }
    }

    let partitions: usize = topics.iter().map(Vec::len).sum();
    let sink = network.node(-(partitions as i32));
    for total in &totals {
        network.edge(total.node, sink, rounded(partitions as f64 / brokers.len() as f64), total.present);
        network.allow_deviation(total.node, sink, UNEVEN_TOTAL_PENALTY);
    }
    network.solve()?;

    let mut choices = choices.as_slice();
    for Placement { replicas, .. } in topics.iter_mut().flatten() {
        let leader = choices.split_off(..replicas.len())?.iter().position(|edge| network.is_chosen(*edge))?;
        replicas[..=leader].rotate_right(1);
    }
    Some(())
}
