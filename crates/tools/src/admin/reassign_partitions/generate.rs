//! `kafka-reassign-partitions --generate`: proposes replicas for topics on other brokers.

use std::collections::BTreeMap;

use client::{Admin, Node, TopicPartition};
use metadata::placement::{BrokerRack, place};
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
    let brokers = with_racks(&nodes, !options.has("disable-rack-aware"))?;

    let mut current = BTreeMap::new();
    let mut proposed = BTreeMap::new();
    let start = usize::from(getrandom::u32().unwrap_or_default() as u16);
    for (name, topic) in admin.describe_topics(&topics).await?.all()? {
        let count = topic.partitions.first().map_or(0, |first| first.replicas.len());
        // Each topic starts where the previous one ended, which evens out small topics too.
        let Some(placed) = place(&brokers, &[], topic.partitions.len(), count, start + proposed.len()) else {
            let message = format!(
                "The target replication factor of {count} cannot be reached because only {} broker(s) are registered.",
                brokers.len()
            );
            return Err(
                Exception::of_code(client::ErrorCode::INVALID_REPLICATION_FACTOR, Some(&message)).unwrapped()
            );
        };
        for (partition, replicas) in topic.partitions.into_iter().zip(placed) {
            let key = TopicPartition::new(&*name, partition.index);
            proposed.insert(key.clone(), replicas);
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

fn with_racks(nodes: &[Node], uses_racks: bool) -> Thrown<Vec<BrokerRack>> {
    let brokers: Vec<BrokerRack> =
        nodes.iter().map(|node| (node.id, node.rack.clone().filter(|_| uses_racks))).collect();
    if brokers.iter().any(|(_, rack)| rack.is_some()) && brokers.iter().any(|(_, rack)| rack.is_none()) {
        return Err(Exception::operation(
            "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment \
             without rack information.",
        ));
    }
    Ok(brokers)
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
    fn rack_aware_assignment_fails_if_only_some_brokers_have_a_rack() {
        let mixed = nodes(&[Some("a"), None]);
        assert!(with_racks(&mixed, true).is_err());
        assert_eq!(with_racks(&mixed, false).unwrap().len(), 2);
    }
}
