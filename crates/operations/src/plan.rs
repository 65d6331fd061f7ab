//! Plans the moves that make a cluster even, or explains why there are none. The result depends only on the
//! arguments.

mod assign;
mod flow;
mod shares;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use client::TopicPartition;
use serde::Serialize;

use self::assign::Placement;
use crate::snapshot::{CORDONED_DIRS, Snapshot};
use crate::space::{self, Allotment, Shortage};
use crate::words::{count, list};

/// What the user has asked for.
#[derive(Clone, Debug, Default)]
pub struct Goal {
    /// The brokers to empty.
    pub drained: BTreeSet<i32>,
    /// The topics that may change. Empty means all.
    pub topics: BTreeSet<String>,
    /// Their new replication factor.
    pub replicas: Option<usize>,
    /// Without `replicas`, the replication factor to which smaller ones are raised.
    pub min_replicas: usize,
    /// Whether to plan as if no broker had a rack.
    pub ignores_racks: bool,
    /// Whether a drain may leave a partition in fewer racks.
    pub allows_rack_loss: bool,
    /// Whether to put cordoned brokers back into use.
    pub uncordons: bool,
    /// Whether the user has said that no two log directories share a disk.
    pub has_separate_disks: bool,
}

impl Goal {
    pub(crate) fn includes(&self, topic: &str) -> bool {
        self.topics.is_empty() || self.topics.contains(topic)
    }
}

/// The changes that reach a goal.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Plan {
    /// Each broker's load before and after.
    pub brokers: Vec<BrokerLoad>,
    /// The moves, in the order in which they should start.
    pub moves: Vec<Move>,
    /// Explanations of results that may be surprising.
    pub notes: Vec<String>,
}

/// A change of one partition's replicas, or only of their order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The present replicas.
    pub from: Vec<i32>,
    /// The new replicas.
    pub to: Vec<i32>,
    /// The size of one replica.
    pub bytes: u64,
    /// The directory for the new replica on each broker that has several disks.
    #[serde(skip)]
    pub log_dirs: BTreeMap<i32, String>,
}

impl Move {
    pub(crate) fn name(&self) -> TopicPartition {
        TopicPartition::new(&self.topic, self.partition)
    }

    /// The brokers that have to copy the partition.
    pub fn added(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    pub(crate) fn copies(&self) -> bool {
        self.added().next().is_some()
    }

    pub(crate) fn copied_bytes(&self) -> u64 {
        self.bytes * self.added().count() as u64
    }
}

/// How a plan changes a broker.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct BrokerLoad {
    pub id: i32,
    pub rack: Option<String>,
    pub before: Load,
    pub after: Load,
    /// What moves may add to its disks now, if that is known.
    pub room_bytes: Option<u64>,
}

/// What a broker holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Load {
    /// The number of replicas.
    pub replicas: usize,
    /// The partitions of which it is the preferred leader.
    pub leaders: usize,
    /// The size of the replicas.
    pub bytes: u64,
}

/// Why a goal cannot be reached.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Rejection {
    #[error("Topic {0} does not exist")]
    UnknownTopic(String),
    #[error("Broker {0} is not part of the cluster: it is not registered, and has no replicas")]
    UnknownBroker(i32),
    #[error(
        "Broker {0} has replicas, but is down or does not respond. Start it, or include it in `cluster drain`"
    )]
    BrokerDown(i32),
    #[error(
        "Broker {0} has replicas, but is cordoned. Include it in `cluster drain`, or use `cluster balance --uncordon`"
    )]
    Cordoned(i32),
    #[error("Broker {0} has no rack, but others have one. Set its broker.rack, or add --disable-rack-aware")]
    MissingRack(i32),
    #[error("Topic {topic} needs {}, but only {} could hold them. Add a broker, or lower that with `cluster balance --replicas`", count(*.factor, "replica"), count(*.brokers, "broker"))]
    TooFewBrokers { topic: String, factor: usize, brokers: usize },
    #[error(
        "Topic {topic} would have fewer replicas than its min.insync.replicas of {min_isr}. Lower that first"
    )]
    BelowMinIsr { topic: String, min_isr: usize },
    #[error(
        "Topic {topic} has fewer replicas than its min.insync.replicas, so it would reject writes while it is copied. Lower that to {factor} first"
    )]
    BlockedWhileCopied { topic: String, factor: usize },
    #[error(
        "The rack of broker {0} is unknown, so its partitions may end up in fewer racks. Accept that with --allow-rack-loss"
    )]
    UnknownRack(i32),
    #[error("{0} is offline, so it cannot be copied. Start one of its in-sync replicas, or delete the topic")]
    Offline(TopicPartition),
    #[error(
        "{0} would be in fewer racks. Add a broker to the drained rack, or accept that with --allow-rack-loss"
    )]
    RackLoss(TopicPartition),
    #[error("{0}")]
    NoSpace(Shortage),
    #[error("No even assignment was found. Please report this as a bug")]
    Unsolved,
}

/// Plans the fewest copies that reach the goal, starting from the end of the running reassignments.
///
/// # Errors
///
/// The goal cannot be reached, or not safely.
pub fn plan(snapshot: &Snapshot, goal: &Goal) -> Result<Plan, Rejection> {
    if let Some(unknown) = goal.topics.iter().find(|name| !snapshot.topics.contains_key(*name)) {
        return Err(Rejection::UnknownTopic(unknown.clone()));
    }
    let mut topics = unchanged_partitions(snapshot);
    let before = loads(topics.iter().flatten());

    // A drain has reached its goal once its brokers are empty, even if the others are uneven.
    let mut notes = Vec::new();
    if goal.drained.is_empty() || goal.drained.iter().any(|id| before.contains_key(id)) {
        let mut selected: Vec<&mut Vec<Move>> =
            topics.iter_mut().filter(|topic| goal.includes(&topic[0].topic)).collect();
        // A partition that shrinks can simply drop its replica on a dead broker.
        let holders = selected
            .iter()
            .flat_map(|topic| topic.iter())
            .filter(|partition| goal.replicas.is_none_or(|factor| factor >= partition.from.len()))
            .flat_map(|partition| partition.from.clone())
            .collect();
        let racks = usable_racks(snapshot, goal, &holders, &before, &mut notes)?;
        assign(snapshot, goal, &racks, &mut selected)?;
        notes.extend(explain_racks(snapshot, &racks, &selected));
    }

    let after = loads(topics.iter().flatten());
    let disks = space::disks(&snapshot.brokers, goal.has_separate_disks);
    let brokers = snapshot.brokers.iter().map(|(id, broker)| {
        let [before, after] = [&before, &after].map(|loads| loads.get(id).copied().unwrap_or_default());
        let room_bytes = space::of_broker(&disks, *id).map(|space| space.room);
        BrokerLoad { id: *id, rack: broker.rack.clone(), before, after, room_bytes }
    });
    let brokers = brokers.collect();

    // Partitions on a dead broker are short of a replica, so they come first.
    let mut moves: Vec<Move> =
        topics.into_iter().flatten().filter(|partition| partition.from != partition.to).collect();
    moves.sort_by_cached_key(|step| (step.from.iter().all(|id| snapshot.is_live(*id)), step.copied_bytes()));
    check_moves(snapshot, goal, &moves)?;
    allot_space(snapshot, Allotment::new(disks), &mut moves).map_err(Rejection::NoSpace)?;
    Ok(Plan { brokers, moves, notes })
}

/// A move that changes nothing for each partition, by topic. Small ones come first, because they should move
/// first.
fn unchanged_partitions(snapshot: &Snapshot) -> Vec<Vec<Move>> {
    let mut topics: BTreeMap<String, Vec<Move>> = BTreeMap::new();
    for (name, _, partition) in snapshot.partitions() {
        let from: Vec<i32> = match snapshot.moving.get(&name) {
            Some(moving) => {
                moving.replicas.iter().copied().filter(|id| !moving.removing.contains(id)).collect()
            }
            None => partition.replicas.clone(),
        };
        let unchanged = Move {
            topic: name.topic.clone(),
            partition: name.partition,
            to: from.clone(),
            from,
            bytes: partition.bytes,
            log_dirs: BTreeMap::new(),
        };
        topics.entry(name.topic).or_default().push(unchanged);
    }

    let mut topics: Vec<Vec<Move>> = topics.into_values().collect();
    topics.iter_mut().for_each(|topic| topic.sort_by_key(|partition| partition.bytes));
    topics.sort_by_key(|topic| topic[topic.len() / 2].bytes);
    topics
}

/// The load of each broker after these moves.
fn loads<'a>(partitions: impl Iterator<Item = &'a Move>) -> BTreeMap<i32, Load> {
    let mut loads: BTreeMap<i32, Load> = BTreeMap::new();
    for partition in partitions {
        for (rank, id) in partition.to.iter().enumerate() {
            let load = loads.entry(*id).or_default();
            load.replicas += 1;
            load.leaders += usize::from(rank == 0);
            load.bytes += partition.bytes;
        }
    }
    loads
}

/// The brokers that can hold replicas, by rack, with the emptiest first. `holders` have replicas that may
/// move.
fn usable_racks(
    snapshot: &Snapshot,
    goal: &Goal,
    holders: &BTreeSet<i32>,
    loads: &BTreeMap<i32, Load>,
    notes: &mut Vec<String>,
) -> Result<Vec<Vec<i32>>, Rejection> {
    let mut racks: BTreeMap<Option<&String>, Vec<i32>> = BTreeMap::new();
    for (&id, broker) in snapshot.brokers.iter().filter(|(id, _)| !goal.drained.contains(id)) {
        let is_uncordoned = goal.uncordons && broker.overrides.contains(CORDONED_DIRS);
        let (rejection, reason) = if !snapshot.is_live(id) {
            (Rejection::BrokerDown(id), "it is down")
        } else if broker.is_cordoned && !is_uncordoned {
            (Rejection::Cordoned(id), "it is cordoned. `cluster balance --uncordon` puts it back into use")
        } else {
            racks.entry(broker.rack.as_ref().filter(|_| !goal.ignores_racks)).or_default().push(id);
            continue;
        };

        if holders.contains(&id) {
            return Err(rejection);
        }
        notes.push(format!("Broker {id} gets no replicas, because {reason}."));
    }

    if let Some(without_rack) = racks.get(&None).filter(|_| racks.len() > 1) {
        return Err(Rejection::MissingRack(without_rack[0]));
    }

    let replicas = |id: &i32| loads.get(id).map_or(0, |load| load.replicas);
    let mut racks: Vec<Vec<i32>> = racks.into_values().collect();
    racks.iter_mut().for_each(|rack| rack.sort_by_key(replicas));
    racks.sort_by_key(|rack| replicas(&rack[0]));
    Ok(racks)
}

/// Sets the target of each partition.
fn assign(
    snapshot: &Snapshot,
    goal: &Goal,
    racks: &[Vec<i32>],
    topics: &mut [&mut Vec<Move>],
) -> Result<(), Rejection> {
    let brokers = racks.concat();
    let placement = |Move { topic, from, .. }: &Move| {
        let factor = goal.replicas.unwrap_or(from.len().max(goal.min_replicas));
        let min_isr = snapshot.topics[topic].min_isr;
        if factor > brokers.len() {
            return Err(Rejection::TooFewBrokers { topic: topic.clone(), factor, brokers: brokers.len() });
        }
        if factor < from.len().min(min_isr) {
            return Err(Rejection::BelowMinIsr { topic: topic.clone(), min_isr });
        }
        Ok(Placement { replicas: from.clone(), factor })
    };
    let mut placements: Vec<Vec<Placement>> =
        topics.iter().map(|topic| topic.iter().map(placement).collect()).collect::<Result<_, _>>()?;

    assign::spread_replicas(racks, &mut placements).ok_or(Rejection::Unsolved)?;
    assign::spread_leaders(&brokers, &mut placements).ok_or(Rejection::Unsolved)?;

    for (partition, placement) in
        topics.iter_mut().flat_map(|topic| topic.iter_mut()).zip(placements.into_iter().flatten())
    {
        partition.to = placement.replicas;
    }
    Ok(())
}

/// Explains why the brokers of small racks hold more than the others, if they do.
fn explain_racks(snapshot: &Snapshot, racks: &[Vec<i32>], topics: &[&mut Vec<Move>]) -> Option<String> {
    let loads = loads(topics.iter().flat_map(|topic| topic.iter()));
    let replicas = |id: &i32| loads.get(id).map_or(0, |load| load.replicas);
    let fewest = racks.iter().flatten().map(replicas).min()?;

    let crowded = racks.iter().filter(|rack| rack.iter().any(|id| replicas(id) > fewest + 1));
    let names: BTreeSet<&String> =
        crowded.filter_map(|rack| snapshot.brokers[&rack[0]].rack.as_ref()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "Each partition is spread over the racks, so the brokers of small racks hold more replicas. To even that \
             out, add brokers to: {}.",
            list(names)
        )
    })
}

fn check_moves(snapshot: &Snapshot, goal: &Goal, moves: &[Move]) -> Result<(), Rejection> {
    let may_lose_racks = goal.allows_rack_loss || goal.ignores_racks || goal.drained.is_empty();
    for step in moves {
        if snapshot.topics[&step.topic].partitions[&step.partition].leader.is_none() {
            return Err(Rejection::Offline(step.name()));
        }
        if !may_lose_racks && snapshot.rack_count(&step.to) < snapshot.rack_count(&step.from) {
            let unknown = step.from.iter().find(|id| snapshot.brokers[id].rack.is_none());
            return Err(
                unknown.map_or_else(|| Rejection::RackLoss(step.name()), |id| Rejection::UnknownRack(*id))
            );
        }
        // A leader requires no more in-sync replicas than the partition has, and the new replica raises that
        // number.
        if step.copied_bytes() > 0 && step.from.len() < snapshot.topics[&step.topic].min_isr {
            return Err(Rejection::BlockedWhileCopied { topic: step.topic.clone(), factor: step.from.len() });
        }
    }
    Ok(())
}

/// Finds a disk for each copy. Replicas that leave a broker are deleted only later, so they make no room.
fn allot_space(
    snapshot: &Snapshot,
    mut allotment: Allotment<'_>,
    moves: &mut [Move],
) -> Result<(), Shortage> {
    // A running copy that does not fit is cancelled once the command follows it.
    for (name, _, partition) in snapshot.partitions() {
        for id in snapshot.moving.get(&name).iter().flat_map(|moving| &moving.adding) {
            let _ = allotment.take(*id, &name, partition.bytes, None);
        }
    }

    // The largest replicas have the least choice.
    let mut moves: Vec<&mut Move> = moves.iter_mut().collect();
    moves.sort_by_key(|step| std::cmp::Reverse(step.bytes));
    for step in moves {
        for id in Vec::from_iter(step.added()) {
            let dir = allotment.take(id, &step.name(), step.bytes, None)?;
            step.log_dirs.extend(dir.map(|dir| (id, dir.to_owned())));
        }
    }
    Ok(())
}
