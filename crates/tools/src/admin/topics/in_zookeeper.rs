//! `kafka-topics --zookeeper`, as in Apache Kafka 2. The tool writes the znodes, and the controller carries
//! the change out later.

use std::collections::BTreeMap;

use metadata::config::alter::validate_topic_name;
use metadata::placement::{self, BrokerRack};
use metadata::zookeeper::znode::{Assignment, BrokerZnode, ConfigZnode, TopicZnode};
use uuid::Uuid;

use super::{COLLISION, assignment, configs, describe, existing, print_names, split};
use crate::args::jopt::Options;
use crate::args::topic_filter::is_internal;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;
use crate::znodes::{Znodes, check_topic_config};

const DELETIONS: &str = "/admin/delete_topics";
/// Its folder would be that of the metadata after a migration to KRaft.
const CLUSTER_METADATA: &str = "__cluster_metadata";
/// More partitions do not fit into a znode.
const MOST_PARTITIONS: usize = 100_000;

fn reject<T>(class: &str, message: impl Into<String>) -> Thrown<T> {
    Err(Exception::new(format!("org.apache.kafka.common.errors.{class}"), message))
}

/// Does what the options ask for.
pub(super) async fn act(options: &Options) -> Thrown<()> {
    let znodes = Znodes::connect(options.text("zookeeper")?, None).await?;
    let all = znodes.children("/brokers/topics").await?;
    if options.has("create") {
        return create(options, &znodes, &all).await;
    }

    let chosen = split(options, all)?;
    if options.has("list") {
        let deleted = znodes.children(DELETIONS).await?;
        print_names(options, &chosen.0, &deleted);
        return Ok(());
    }

    let names = existing(options, chosen)?;
    if options.has("describe") {
        return describe::print_stored(options, &znodes, &names).await;
    }
    for name in &names {
        if options.has("alter") {
            alter(options, &znodes, name).await?
        } else {
            delete(&znodes, name).await?
        }
    }
    Ok(())
}

async fn create(options: &Options, znodes: &Znodes, others: &[String]) -> Thrown<()> {
    let name = options.text("topic")?;
    if name.contains(['.', '_']) {
        screen::out(COLLISION);
    }

    let exists = || match options.has("if-not-exists") {
        true => Ok(()),
        false => reject("TopicExistsException", format!("Topic '{name}' already exists.")),
    };
    if others.iter().any(|other| other == name) {
        return exists();
    }

    if name == CLUSTER_METADATA {
        return reject(
            "InvalidRequestException",
            format!("Creation of internal topic {name} is prohibited."),
        );
    }
    validate_topic_name(name).or_else(|error| reject("InvalidTopicException", error.to_string()))?;
    if let Some(other) = others.iter().find(|other| other.replace('.', "_") == name.replace('.', "_")) {
        return reject(
            "InvalidTopicException",
            format!("Topic '{name}' collides with existing topics: {other}"),
        );
    }

    let keys = configs(options)?;
    check_topic_config(&keys)?;

    let mut replicas = assignment(options)?;
    // A broker may come later, but none can have such an id.
    if let Some(id) = replicas.iter().flatten().find(|id| **id < 0) {
        return reject("InvalidReplicaAssignmentException", format!("{id} is not the id of a broker."));
    }
    if replicas.is_empty() {
        let factor = options.number::<i32>("replication-factor")?.unwrap_or_default();
        let brokers = with_racks(&znodes.brokers().await?, options)?;
        replicas = place_replicas(&brokers, &[], partition_count(options)?, factor)?;
    }

    let mut id = [0; 16];
    getrandom::fill(&mut id).map_err(|error| Exception::runtime(error.to_string()))?;
    // The text of an id must not begin with a dash.
    id[0] &= 0x7f;
    let topic_id: Uuid = uuid::Builder::from_random_bytes(id).into_uuid();

    let topic = TopicZnode {
        topic_id: Some(topic_id),
        partitions: (0..).zip(replicas.into_iter().map(stable_assignment)).collect(),
    };
    let topic = topic.encode();
    let config = ConfigZnode(keys.into_iter().collect()).encode();
    if !znodes
        .create((&TopicZnode::path(name), &topic), &[(&format!("/config/topics/{name}"), &config)])
        .await?
    {
        return exists();
    }

    screen::out(format!("Created topic {name}."));
    Ok(())
}

fn stable_assignment(replicas: Vec<i32>) -> Assignment {
    Assignment { replicas, ..Assignment::default() }
}

fn partition_count(options: &Options) -> Thrown<usize> {
    let count = options.number::<i32>("partitions")?.and_then(|count| usize::try_from(count).ok());
    match count.unwrap_or_default() {
        0 => reject("InvalidPartitionsException", "Number of partitions must be larger than 0."),
        count @ ..=MOST_PARTITIONS => Ok(count),
        _ => reject(
            "InvalidPartitionsException",
            format!("Number of partitions must be at most {MOST_PARTITIONS}."),
        ),
    }
}

/// The brokers with their racks, unless the options disable those.
fn with_racks(brokers: &BTreeMap<i32, BrokerZnode>, options: &Options) -> Thrown<Vec<BrokerRack>> {
    let uses_racks = !options.has("disable-rack-aware");
    let all: Vec<_> =
        brokers.iter().map(|(id, broker)| (*id, broker.rack.clone().filter(|_| uses_racks))).collect();
    if all.iter().any(|(_, rack)| rack.is_some()) && all.iter().any(|(_, rack)| rack.is_none()) {
        return Err(Exception::operation(
            "Not all brokers have a rack. Add --disable-rack-aware to place the replicas without racks.",
        ));
    }
    Ok(all)
}

fn place_replicas(
    brokers: &[BrokerRack],
    existing: &[&[i32]],
    count: usize,
    factor: i32,
) -> Thrown<Vec<Vec<i32>>> {
    let factor = usize::try_from(factor).unwrap_or_default();
    let start = getrandom::u32().unwrap_or_default() as usize;
    let message = match placement::place(brokers, existing, count, factor, start) {
        Some(placed) => return Ok(placed),
        None if factor == 0 => "Replication factor must be larger than 0.".to_owned(),
        None => format!("Replication factor: {factor} larger than available brokers: {}.", brokers.len()),
    };
    reject("InvalidReplicationFactorException", message)
}

async fn alter(options: &Options, znodes: &Znodes, name: &str) -> Thrown<()> {
    if options.has("config") || options.has("delete-config") {
        let deleted: Vec<String> =
            options.values("delete-config").iter().map(|key| key.trim().to_owned()).collect();
        // Unlike kafka-configs, this tool lets a key be deleted that is not set.
        let entity_path = format!("topics/{name}");
        let set = znodes.config(&entity_path).await?.into_iter().map(|(key, _)| key);
        let deleted: Vec<String> = set.filter(|key| deleted.contains(key)).collect();
        znodes.change_config(&entity_path, (&configs(options)?, &deleted), check_topic_config).await?;
        screen::out(format!("Updated config for topic {name}."));
    }

    if !options.has("partitions") {
        return Ok(());
    }
    if is_internal(name) {
        return Err(Exception::illegal_argument(format!(
            "The number of partitions for the internal topic {name} cannot be changed."
        )));
    }

    let count = partition_count(options)?;
    let manual_assignment = assignment(options)?;
    let brokers = with_racks(&znodes.brokers().await?, options)?;
    let grow = |topic: Option<TopicZnode>| {
        let Some(topic) = topic else {
            return reject("UnknownTopicOrPartitionException", format!("Topic {name} no longer exists."));
        };
        grown(topic, count, &manual_assignment, &brokers).map(|topic| Some(topic.encode()))
    };

    znodes.change(&TopicZnode::path(name), TopicZnode::decode, None, grow).await?;
    screen::out("Adding partitions succeeded!");
    Ok(())
}

/// The topic with `count` partitions. `manual_assignment` has the replicas of all of them, or nothing.
fn grown(
    mut topic: TopicZnode,
    count: usize,
    manual_assignment: &[Vec<i32>],
    brokers: &[BrokerRack],
) -> Thrown<TopicZnode> {
    let old = topic.partitions.len();
    if count <= old {
        let message = format!("The topic has {old} partitions, {count} would not be an increase.");
        return reject("InvalidPartitionsException", message);
    }

    let first = topic.partitions.values().next().cloned().unwrap_or_default();
    let factor = first.replicas.len().saturating_sub(first.adding.len());
    let is_broker = |id: &i32| brokers.iter().any(|(known, _)| known == id);
    let new = if manual_assignment.is_empty() {
        let existing: Vec<&[i32]> =
            topic.partitions.values().map(|partition| &partition.replicas[..]).collect();
        place_replicas(brokers, &existing, count - old, i32::try_from(factor).unwrap_or(i32::MAX))?
    } else if manual_assignment.len() == count
        && manual_assignment[old..].iter().all(|ids| ids.len() == factor && ids.iter().all(is_broker))
    {
        manual_assignment[old..].to_vec()
    } else {
        let message =
            format!("The assignment must have {count} partitions, each new one on {factor} live brokers.");
        return reject("InvalidReplicaAssignmentException", message);
    };

    topic.partitions.extend((0..).skip(old).zip(new.into_iter().map(stable_assignment)));
    Ok(topic)
}

async fn delete(znodes: &Znodes, name: &str) -> Thrown<()> {
    if is_internal(name) {
        return Err(Exception::operation(format!(
            "Topic {name} is a kafka internal topic and is not allowed to be marked for deletion."
        )));
    }
    screen::out(match znodes.create((&format!("{DELETIONS}/{name}"), &[]), &[]).await? {
        true => format!(
            "Topic {name} is marked for deletion.\nNote: This will have no impact if delete.topic.enable is not set to true."
        ),
        false => format!("Topic {name} is already marked for deletion."),
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replication_factor_needs_as_many_brokers() {
        assert_eq!(place_replicas(&[(1, None)], &[], 2, 1).unwrap(), [[1], [1]]);
        assert!(
            place_replicas(&[], &[], 1, 1)
                .unwrap_err()
                .message()
                .ends_with("larger than available brokers: 0.")
        );
    }
}
