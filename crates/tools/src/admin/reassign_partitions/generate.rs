//! `kafka-reassign-partitions --generate`: proposes replicas for topics on other brokers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use client::{Admin, Node, TopicPartition};
use serde::Deserialize;

use super::assignment::{repeated, to_json};
use super::moves;
use crate::args::jopt::{Options, parts};
use crate::java::exception::{Exception, Thrown};
use crate::output::{json, screen};

/// The file that `--topics-to-move-json-file` names.
#[derive(Deserialize)]
struct ToMove {
    #[serde(default)]
    topics: Vec<TopicToMove>,
}

#[derive(Deserialize)]
struct TopicToMove {
    topic: String,
}

/// Prints the current replicas and a proposal.
pub(super) async fn generate(options: &Options, admin: &Admin) -> Thrown<()> {
    let brokers =
        parts(options.text("broker-list")?).map(|id| id.parse().map_err(|_| Exception::number_format(id)));
    let brokers: Vec<i32> = brokers.collect::<Thrown<_>>()?;
    let twice = repeated(&brokers);
    if !twice.is_empty() {
        return Err(Exception::command_failed(format!("Broker list contains duplicate entries: [{twice}]")));
    }
    let file: ToMove = json::file(options.text("topics-to-move-json-file")?)?;
    let topics: Vec<&str> = file.topics.iter().map(|topic| topic.topic.as_str()).collect();
    let twice = repeated(&topics);
    if !twice.is_empty() {
        let message = format!("List of topics to reassign contains duplicate entries: [{twice}]");
        return Err(Exception::command_failed(message));
    }
    let mut nodes = admin.describe_cluster().await?.nodes;
    nodes.retain(|node| brokers.contains(&node.id));
    let ring = ring(&nodes, !options.has("disable-rack-aware"))?;
    let (mut current, mut proposed) = (BTreeMap::new(), BTreeMap::new());
    for (name, topic) in admin.describe_topics(&topics).await?.all()? {
        let count = topic.partitions.first().map_or(0, |first| first.replicas.len());
        if count > ring.len() {
            let message = format!(
                "The target replication factor of {count} cannot be reached because only {} broker(s) are registered.",
                ring.len()
            );
            return Err(
                Exception::of_code(client::ErrorCode::INVALID_REPLICATION_FACTOR, Some(&message)).unwrapped()
            );
        }
        let start = getrandom::u32().unwrap_or_default() as usize;
        for (at, partition) in topic.partitions.into_iter().enumerate() {
            let key = TopicPartition::new(&*name, partition.index);
            proposed.insert(key.clone(), replicas(&ring, start, at, count));
            current.insert(key, partition.replicas);
        }
    }
    let dirs = moves::current_dirs(admin, &current).await?;
    screen::out(format!("Current partition replica assignment\n{}\n", to_json(&current, &dirs)));
    screen::out(format!(
        "Proposed partition reassignment configuration\n{}",
        to_json(&proposed, &BTreeMap::new())
    ));
    Ok(())
}

/// A broker and its rack.
type BrokerRack = (i32, Option<String>);

/// The brokers in an order in which neighbours stand in different racks, as far as possible.
fn ring(nodes: &[Node], with_racks: bool) -> Thrown<Vec<BrokerRack>> {
    let mut racks: BTreeMap<Option<String>, VecDeque<i32>> = BTreeMap::new();
    for node in nodes {
        racks.entry(node.rack.clone().filter(|_| with_racks)).or_default().push_back(node.id);
    }
    if racks.len() > 1 && racks.contains_key(&None) {
        return Err(Exception::operation(
            "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment \
             without rack information.",
        ));
    }
    let mut ring = Vec::with_capacity(nodes.len());
    while ring.len() < nodes.len() {
        ring.extend(racks.iter_mut().filter_map(|(rack, ids)| Some((ids.pop_front()?, rack.clone()))));
    }
    Ok(ring)
}

/// The replicas of a partition. Leaders go around the ring. The others follow at a distance that grows with each round,
/// and stand in racks of their own while there are any.
fn replicas(ring: &[BrokerRack], start: usize, partition: usize, count: usize) -> Vec<i32> {
    let others = ring.len().saturating_sub(1).max(1);
    let leader = (start % ring.len().max(1)) + partition;
    let distance = partition / ring.len().max(1);
    let followers = (0..ring.len().saturating_sub(1)).map(|at| leader + 1 + (distance + at) % others);
    let mut open: Vec<&BrokerRack> =
        std::iter::once(leader).chain(followers).map(|at| &ring[at % ring.len()]).collect();
    let (mut replicas, mut racks) = (Vec::with_capacity(count), BTreeSet::new());
    while replicas.len() < count && !open.is_empty() {
        let next = open.iter().position(|(_, rack)| !racks.contains(rack)).unwrap_or_else(|| {
            racks.clear();
            0
        });
        let (id, rack) = open.remove(next);
        racks.insert(rack);
        replicas.push(*id);
    }
    replicas
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(racks: &[Option<&str>]) -> Vec<Node> {
        let node = |(id, rack): (i32, &Option<&str>)| Node {
            id,
            host: "localhost".to_owned(),
            port: 9092,
            rack: rack.map(str::to_owned),
        };
        (1..).zip(racks).map(node).collect()
    }

    #[test]
    fn replicas_spread_over_brokers_and_racks() {
        let ring = ring(&nodes(&[Some("a"), Some("a"), Some("b"), Some("b")]), true).unwrap();
        let all: Vec<Vec<i32>> = (0..8).map(|partition| replicas(&ring, 3, partition, 2)).collect();
        for replicas in &all {
            assert!(replicas[0] != replicas[1] && (replicas[0] <= 2) != (replicas[1] <= 2), "{replicas:?}");
        }
        for id in 1..=4 {
            assert_eq!(all.iter().filter(|replicas| replicas[0] == id).count(), 2, "leaders of {all:?}");
        }
        let three = replicas(&ring, 0, 0, 3);
        assert_eq!(three.iter().collect::<BTreeSet<_>>().len(), 3);
    }

    #[test]
    fn rack_aware_assignment_fails_if_only_some_brokers_have_a_rack() {
        let mixed = nodes(&[Some("a"), None]);
        assert!(ring(&mixed, true).is_err());
        assert_eq!(ring(&mixed, false).unwrap().len(), 2);
    }
}
