//! Sets replication throttles, and clears them when all reassignments are complete.

use std::collections::{BTreeMap, BTreeSet};

use client::{Admin, Alteration, Reassignment, Resource, TopicPartition};

use super::assignment::Assignment;
use crate::java::exception::Thrown;
use crate::java::hash_order;
use crate::java::numbers::id_list;
use crate::output::screen;

/// The limits of a broker in bytes per second.
const OF_BROKER: [&str; 3] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];
/// The replicas of a topic for which the limits hold.
const OF_TOPIC: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Only a running broker can change its configuration, and a stopped one needs no limit.
async fn live_brokers(admin: &Admin) -> Thrown<BTreeSet<i32>> {
    Ok(admin.describe_cluster().await?.nodes.iter().map(|node| node.id).collect())
}

/// Removes all limits from all live brokers and from these topics.
pub(super) async fn clear(admin: &Admin, assignment: &Assignment) -> Thrown<()> {
    let mut brokers = Vec::from_iter(live_brokers(admin).await?);
    hash_order::sort(&mut brokers, hash_order::DEFAULT, |id| *id);
    let ending = |count: usize| if count == 1 { "" } else { "s" };
    screen::out(format!(
        "Clearing broker-level throttles on broker{} {}",
        ending(brokers.len()),
        id_list(&brokers)
    ));
    let deleted = |keys: &[&str]| keys.iter().map(|key| ((*key).to_owned(), Alteration::Delete)).collect();
    let changes = brokers.iter().map(|id| (Resource::Broker(Some(*id)), deleted(&OF_BROKER)));
    admin.alter_configs(&changes.collect::<Vec<_>>()).await?.all()?;
    let mut topics: Vec<&str> = assignment.topics().into_iter().collect();
    hash_order::sort(&mut topics, hash_order::DEFAULT, |topic| *topic);
    screen::out(format!(
        "Clearing topic-level throttles on topic{} {}",
        ending(topics.len()),
        topics.join(",")
    ));
    let changes = topics.iter().map(|topic| (Resource::Topic((*topic).to_owned()), deleted(&OF_TOPIC)));
    admin.alter_configs(&changes.collect::<Vec<_>>()).await?.all()?;
    Ok(())
}

/// The brokers that a partition moves from, and those that it moves to.
#[derive(Debug, PartialEq, Eq)]
struct Traffic {
    from: BTreeSet<i32>,
    to: BTreeSet<i32>,
}

/// The traffic of the moves that are in progress, and of the new ones.
fn traffic(
    moving: &BTreeMap<TopicPartition, Reassignment>,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    targets: &[(TopicPartition, Vec<i32>)],
) -> BTreeMap<TopicPartition, Traffic> {
    let in_progress = moving.iter().map(|(partition, change)| {
        let to: BTreeSet<i32> = change.adding.iter().copied().collect();
        let from = change.replicas.iter().copied().filter(|id| !to.contains(id)).collect();
        (partition.clone(), Traffic { from, to })
    });
    let mut traffic: BTreeMap<TopicPartition, Traffic> = in_progress.collect();
    for (partition, replicas) in targets {
        let from = match traffic.remove(partition) {
            Some(Traffic { from, .. }) => from,
            None => current.get(partition).into_iter().flatten().copied().collect(),
        };
        let to = replicas.iter().copied().filter(|id| !from.contains(id)).collect();
        traffic.insert(partition.clone(), Traffic { from, to });
    }
    traffic
}

/// Limits the traffic between brokers.
pub(super) async fn limit_moves(
    admin: &Admin,
    moving: &BTreeMap<TopicPartition, Reassignment>,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    targets: &[(TopicPartition, Vec<i32>)],
    rate: i64,
) -> Thrown<()> {
    let traffic = traffic(moving, current, targets);

    let mut topics: BTreeMap<&str, [BTreeSet<String>; 2]> = BTreeMap::new();
    for (TopicPartition { topic, partition }, Traffic { from, to }) in &traffic {
        let ends = topics.entry(topic).or_default();
        for (end, brokers) in ends.iter_mut().zip([from, to]) {
            end.extend(brokers.iter().map(|id| format!("{partition}:{id}")));
        }
    }

    let changes = topics.into_iter().map(|(topic, ends)| {
        let values = ends.map(|end| Alteration::Set(end.into_iter().collect::<Vec<_>>().join(",")));
        let keys = OF_TOPIC.map(str::to_owned);
        (Resource::Topic(topic.to_owned()), keys.into_iter().zip(values).collect())
    });
    admin.alter_configs(&changes.collect::<Vec<_>>()).await?.all()?;

    let brokers = traffic.values().flat_map(|Traffic { from, to }| from.union(to).copied()).collect();
    set(admin, brokers, &OF_BROKER[..2], rate).await?;
    screen::out(format!("The inter-broker throttle limit was set to {rate} B/s"));
    Ok(())
}

/// Limits the traffic between the log directories of these brokers.
pub(super) async fn limit_dirs(admin: &Admin, brokers: BTreeSet<i32>, rate: i64) -> Thrown<()> {
    set(admin, brokers, &OF_BROKER[2..], rate).await?;
    screen::out(format!("The replica-alter-dir throttle limit was set to {rate} B/s"));
    Ok(())
}

async fn set(admin: &Admin, brokers: BTreeSet<i32>, keys: &[&str], rate: i64) -> Thrown<()> {
    let changes = (&brokers & &live_brokers(admin).await?).into_iter().map(|id| {
        let values = keys.iter().map(|key| ((*key).to_owned(), Alteration::Set(rate.to_string())));
        (Resource::Broker(Some(id)), values.collect())
    });
    admin.alter_configs(&changes.collect::<Vec<_>>()).await?.all()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttles_account_for_a_reassignment_in_progress() {
        let partition = TopicPartition::new("orders", 0);
        let traffic = |moving| {
            let current = BTreeMap::from([(partition.clone(), vec![1, 2, 3])]);
            traffic(&moving, &current, &[(partition.clone(), vec![2, 4])]).remove(&partition)
        };
        let expected = |from: &[i32], to: &[i32]| {
            Some(Traffic { from: from.iter().copied().collect(), to: to.iter().copied().collect() })
        };
        assert_eq!(traffic(BTreeMap::new()), expected(&[1, 2, 3], &[4]));
        let change = Reassignment::new(vec![1, 2, 3], vec![3], vec![1]);
        assert_eq!(traffic(BTreeMap::from([(partition.clone(), change)])), expected(&[1, 2], &[4]));
    }
}
