//! `kafka-topics --describe`: what the cluster says about topics, and how it is printed.

use std::collections::BTreeMap;

use client::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use client::messages::describe_topic_partitions_response::DescribeTopicPartitionsResponsePartition;
use client::messages::{BrokerId, DescribeTopicPartitionsRequest};
use client::{Admin, ConfigEntry, Reassignment, Resource, Target, TopicPartition};
use metadata::zookeeper::znode::{PartitionStateZnode, TopicZnode};
use protocol::base64_id;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::topic_name;
use crate::args::jopt::Options;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::java::numbers::id_list;
use crate::output::listing::{JSON, Listing};
use crate::znodes::Znodes;

/// A topic as the tool describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Described {
    name: String,
    id: Uuid,
    partitions: Vec<Partition>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Partition {
    index: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    /// The replicas that may lead without being in sync. `None`: the broker did not say.
    elr: Option<Vec<i32>>,
    last_known_elr: Option<Vec<i32>>,
}

/// The value of a key that every topic has.
const MIN_ISR: &str = "min.insync.replicas";

/// Describes the topic with this id.
pub(super) async fn by_id(admin: &Admin, id: Uuid, must_exist: bool) -> Thrown<Vec<Described>> {
    let topics = admin.list_topics().await?.into_iter().filter(|topic| topic.id == id);
    let topics: Vec<Described> = topics.map(from_metadata).collect();
    if topics.is_empty() && must_exist {
        let message = format!("TopicId '{}' does not exist as expected", base64_id(id));
        return Err(Exception::illegal_argument(message));
    }
    Ok(topics)
}

/// Describes these topics, with at most `page_size` partitions in one answer.
pub(super) async fn by_name(admin: &Admin, names: &[String], page_size: i32) -> Thrown<Vec<Described>> {
    let mut topics: BTreeMap<String, Described> = BTreeMap::new();
    let mut request = DescribeTopicPartitionsRequest::default()
        .with_topics(names.iter().map(|name| TopicRequest::default().with_name(topic_name(name))).collect())
        .with_response_partition_limit(page_size);

    while !request.topics.is_empty() {
        let response = match admin.call(Target::Any, &request).await {
            Ok(response) => response,
            // Brokers before Kafka 3.8 do not know this request.
            Err(error) if error.code().is_none() && !error.is_retriable() => {
                return from_old_brokers(admin, names).await;
            }
            Err(error) => return Err(error.into()),
        };

        for topic in response.topics {
            Exception::check(topic.error_code, None)?;
            let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
            let id = topic.topic_id;
            let described = topics.entry(name).or_insert_with_key(|name| Described {
                name: name.clone(),
                id,
                partitions: Vec::new(),
            });
            described.partitions.extend(topic.partitions.iter().map(partition));
        }

        let Some(next) = response.next_cursor else { break };
        request.topics.retain(|topic| topic.name >= next.topic_name);
        let cursor = Cursor::default().with_topic_name(next.topic_name);
        request.cursor = Some(cursor.with_partition_index(next.partition_index));
    }

    Ok(in_order(topics.into_values().collect()))
}

async fn from_old_brokers(admin: &Admin, names: &[String]) -> Thrown<Vec<Described>> {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let topics = admin.describe_topics(&names).await?.all()?;
    Ok(in_order(topics.into_iter().map(|(_, topic)| from_metadata(topic)).collect()))
}

fn in_order(mut topics: Vec<Described>) -> Vec<Described> {
    for topic in &mut topics {
        topic.partitions.sort_unstable_by_key(|partition| partition.index);
    }
    let count = topics.len();
    hash_order::sort(&mut topics, count, |topic| topic.name.clone());
    topics
}

fn partition(found: &DescribeTopicPartitionsResponsePartition) -> Partition {
    let ids = |brokers: &Vec<BrokerId>| brokers.iter().map(|broker| broker.0).collect::<Vec<i32>>();
    Partition {
        index: found.partition_index,
        leader: Some(found.leader_id.0).filter(|leader| *leader >= 0),
        replicas: ids(&found.replica_nodes),
        isr: ids(&found.isr_nodes),
        elr: Some(found.eligible_leader_replicas.as_ref().map(ids).unwrap_or_default()),
        last_known_elr: Some(found.last_known_elr.as_ref().map(ids).unwrap_or_default()),
    }
}

fn from_metadata(topic: client::Topic) -> Described {
    let partitions = topic.partitions.into_iter().map(|partition| Partition {
        index: partition.index,
        leader: partition.leader,
        replicas: partition.replicas,
        isr: partition.isr,
        elr: None,
        last_known_elr: None,
    });
    Described { name: topic.name, id: topic.id, partitions: partitions.collect() }
}

/// Prints these topics, or what the options choose of them.
pub(super) async fn print(options: &Options, admin: &Admin, topics: &[Described]) -> Thrown<()> {
    let resources: Vec<Resource> = topics.iter().map(|topic| Resource::Topic(topic.name.clone())).collect();
    let all = |topic: &Described| {
        let name = topic.name.clone();
        topic.partitions.iter().map(move |p| TopicPartition::new(name.clone(), p.index)).collect::<Vec<_>>()
    };
    let partitions: Vec<TopicPartition> = topics.iter().flat_map(all).collect();

    if topics.is_empty() {
        Listing::new(options.has(JSON)).end();
        return Ok(());
    }

    let (configs, cluster, moves) = tokio::join!(
        admin.describe_configs(&resources),
        admin.describe_cluster(),
        admin.list_reassignments(Some(&partitions)),
    );
    let shown = Shown {
        selection: Selection::from_options(options),
        live: cluster?.nodes.iter().map(|node| node.id).collect(),
        moves: known_moves(moves)?,
        with_elr: true,
    };

    let mut all: Vec<_> = topics.iter().zip(configs?.all()?.into_iter().map(|(_, config)| config)).collect();
    for (_, config) in &mut all {
        hash_order::sort(config, hash_order::DEFAULT, |entry| entry.name.clone());
    }
    shown.print(options, &all);
    Ok(())
}

/// Prints what ZooKeeper has of these topics.
pub(super) async fn print_stored(options: &Options, znodes: &Znodes, names: &[String]) -> Thrown<()> {
    const OF_TOPIC: i8 = 1;
    let live = znodes.brokers().await?.into_keys().collect();
    let mut shown =
        Shown { selection: Selection::from_options(options), live, moves: BTreeMap::new(), with_elr: false };

    let mut topics = Vec::new();
    let mut configs = Vec::new();
    for name in names {
        let Some(topic) = znodes.read(&TopicZnode::path(name), TopicZnode::decode).await? else { continue };

        let mut partitions = Vec::new();
        for (index, assigned) in topic.partitions {
            let state =
                znodes.read(&PartitionStateZnode::path(name, index), PartitionStateZnode::decode).await?;
            let leader = state.as_ref().map(|state| state.leader).filter(|leader| *leader >= 0);
            let replicas = assigned.replicas;
            let isr = state.map(|state| state.isr).unwrap_or_default();
            if !assigned.adding.is_empty() || !assigned.removing.is_empty() {
                let moved = Reassignment::new(replicas.clone(), assigned.adding, assigned.removing);
                shown.moves.insert(TopicPartition::new(name.clone(), index), moved);
            }
            partitions.push(Partition { index, leader, replicas, isr, elr: None, last_known_elr: None });
        }
        topics.push(Described { name: name.clone(), id: topic.topic_id.unwrap_or_default(), partitions });

        let entries = znodes.config(&format!("topics/{name}")).await?.into_iter().map(|(name, value)| {
            let mut entry = ConfigEntry::default();
            entry.name = name;
            entry.value = Some(value);
            entry.source = OF_TOPIC;
            entry
        });
        configs.push(entries.collect());
    }

    shown.print(options, &topics.iter().zip(configs).collect::<Vec<_>>());
    Ok(())
}

/// The moves are a detail. Who may only see topics, or has brokers that cannot tell them, gets the
/// description without.
fn known_moves(
    moves: client::Result<BTreeMap<TopicPartition, Reassignment>>,
) -> Thrown<BTreeMap<TopicPartition, Reassignment>> {
    match moves.map_err(Exception::from) {
        Err(error)
            if error.is("ClusterAuthorizationException") || error.is("UnsupportedVersionException") =>
        {
            Ok(BTreeMap::new())
        }
        moves => moves,
    }
}

/// The parts of the description that the options ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Selection {
    All,
    /// Only the first line of each topic that has a configuration of its own.
    Overrides,
    /// Only partitions of which one of these is true.
    Partitions {
        under_replicated: bool,
        unavailable: bool,
        under_min_isr: bool,
        at_min_isr: bool,
    },
}

impl Selection {
    fn from_options(options: &Options) -> Self {
        if options.has("topics-with-overrides") {
            return Selection::Overrides;
        }
        if !super::REPORTS.iter().any(|report| options.has(report)) {
            return Selection::All;
        }
        Selection::Partitions {
            under_replicated: options.has("under-replicated-partitions"),
            unavailable: options.has("unavailable-partitions"),
            under_min_isr: options.has("under-min-isr-partitions"),
            at_min_isr: options.has("at-min-isr-partitions"),
        }
    }
}

/// What is shown, and what the lines depend on besides the topic itself.
struct Shown {
    selection: Selection,
    live: Vec<i32>,
    moves: BTreeMap<TopicPartition, Reassignment>,
    /// Scripts for Apache Kafka 2 expect that a line ends with the ISR.
    with_elr: bool,
}

impl Shown {
    fn print(&self, options: &Options, all: &[(&Described, Vec<ConfigEntry>)]) {
        let mut listing = Listing::new(options.has(JSON));
        listing.all(
            || all.iter().map(|(topic, config)| self.topic(topic, config)).collect(),
            || all.iter().filter_map(|(topic, config)| self.value(topic, config)).collect(),
        );
        listing.end();
    }

    fn topic(&self, topic: &Described, config: &[ConfigEntry]) -> String {
        let mut text = String::new();
        if self.has_topic_line(config)
            && let Some(first) = topic.partitions.first()
        {
            let factor = replication_factor(first, self.moved(topic, first));
            text.push_str(&topic_line(topic, factor, config));
        }
        for (partition, moved) in self.partitions(topic, config) {
            text.push_str(&partition_line(&topic.name, partition, moved, self.with_elr));
        }
        text
    }

    /// The same as an object. `None`: the options leave the whole topic out.
    fn value(&self, topic: &Described, config: &[ConfigEntry]) -> Option<Value> {
        let partitions = self.partitions(topic, config).map(|(partition, moved)| {
            json!({
                "partition": partition.index,
                "leader": partition.leader,
                "replicas": partition.replicas,
                "isr": partition.isr,
                "elr": partition.elr,
                "lastKnownElr": partition.last_known_elr,
                "addingReplicas": moved.map_or(&[][..], |moved| &moved.adding),
                "removingReplicas": moved.map_or(&[][..], |moved| &moved.removing),
            })
        });
        let partitions: Vec<Value> = partitions.collect();

        let configs = config.iter().filter(|entry| is_set(entry));
        let configs: Map<String, Value> =
            configs.map(|entry| (entry.name.clone(), entry.value.clone().into())).collect();

        let first = topic.partitions.first()?;
        (self.has_topic_line(config) || !partitions.is_empty()).then(|| {
            json!({
                "topic": topic.name,
                "topicId": (!topic.id.is_nil()).then_some(base64_id(topic.id)),
                "partitionCount": topic.partitions.len(),
                "replicationFactor": replication_factor(first, self.moved(topic, first)),
                "configs": configs,
                "partitions": partitions,
            })
        })
    }

    /// Whether the options ask for the topic itself, and not only for some partitions.
    fn has_topic_line(&self, config: &[ConfigEntry]) -> bool {
        self.selection == Selection::All
            || self.selection == Selection::Overrides && config.iter().any(is_set)
    }

    /// The partitions that the options ask for, with their moves.
    fn partitions<'a>(
        &'a self,
        topic: &'a Described,
        config: &[ConfigEntry],
    ) -> impl Iterator<Item = (&'a Partition, Option<&'a Reassignment>)> {
        let min_isr = config.iter().find(|entry| entry.name == MIN_ISR);
        let min_isr = min_isr.and_then(|entry| entry.value.as_deref()?.parse().ok()).unwrap_or(1);
        let all = topic.partitions.iter().map(|partition| (partition, self.moved(topic, partition)));
        all.filter(move |(partition, moved)| self.is_selected(partition, *moved, min_isr))
    }

    fn moved(&self, topic: &Described, partition: &Partition) -> Option<&Reassignment> {
        self.moves.get(&TopicPartition::new(topic.name.clone(), partition.index))
    }

    fn is_selected(&self, partition: &Partition, moved: Option<&Reassignment>, min_isr: usize) -> bool {
        let in_sync = partition.isr.len();
        match self.selection {
            Selection::All => true,
            Selection::Overrides => false,
            Selection::Partitions { under_replicated, unavailable, under_min_isr, at_min_isr } => {
                (under_replicated && replication_factor(partition, moved) > in_sync)
                    || (unavailable && partition.leader.is_none_or(|leader| !self.live.contains(&leader)))
                    || (under_min_isr && (partition.leader.is_none() || in_sync < min_isr))
                    || (at_min_isr && in_sync == min_isr)
            }
        }
    }
}

/// Whether a value is not Kafka's own default.
fn is_set(entry: &ConfigEntry) -> bool {
    const DEFAULT: i8 = 5;
    entry.source != DEFAULT
}

/// The number of replicas that a partition has, without those that a move adds.
fn replication_factor(partition: &Partition, moved: Option<&Reassignment>) -> usize {
    let is_changing = |moved: &&Reassignment| {
        partition.replicas.iter().any(|id| moved.adding.contains(id) || moved.removing.contains(id))
    };
    let moved = moved.filter(is_changing);
    moved.map_or(partition.replicas.len(), |moved| moved.replicas.len().saturating_sub(moved.adding.len()))
}

fn topic_line(topic: &Described, replication_factor: usize, config: &[ConfigEntry]) -> String {
    let value = |entry: &ConfigEntry| entry.value.clone().unwrap_or_else(|| "null".to_owned());
    let set = config.iter().filter(|entry| is_set(entry));
    let configs: Vec<String> = set.map(|entry| format!("{}={}", entry.name, value(entry))).collect();
    let id = if topic.id.is_nil() { String::new() } else { format!("\tTopicId: {}", base64_id(topic.id)) };
    format!(
        "Topic: {}{id}\tPartitionCount: {}\tReplicationFactor: {replication_factor}\tConfigs: {}\n",
        topic.name,
        topic.partitions.len(),
        configs.join(",")
    )
}

fn partition_line(
    topic: &str,
    partition: &Partition,
    moved: Option<&Reassignment>,
    with_elr: bool,
) -> String {
    let known = |ids: &Option<Vec<i32>>| ids.as_deref().map_or_else(|| "N/A".to_owned(), id_list);
    let leader = partition.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());

    let moving = moved.map(|moved| {
        format!(
            "\tAdding Replicas: {}\tRemoving Replicas: {}",
            id_list(&moved.adding),
            id_list(&moved.removing)
        )
    });
    let elr = with_elr.then(|| {
        format!("\tElr: {}\tLastKnownElr: {}", known(&partition.elr), known(&partition.last_known_elr))
    });

    format!(
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}{}{}\n",
        partition.index,
        id_list(&partition.replicas),
        id_list(&partition.isr),
        moving.unwrap_or_default(),
        elr.unwrap_or_default(),
    )
}

#[cfg(test)]
mod tests {
    use client::ErrorCode;

    use super::*;

    fn partition(replicas: &[i32], isr: &[i32]) -> Partition {
        let (replicas, isr) = (replicas.to_vec(), isr.to_vec());
        Partition { index: 0, leader: Some(1), replicas, isr, elr: Some(Vec::new()), last_known_elr: None }
    }

    #[test]
    fn reassigning_partition_shows_adding_and_removing_replicas() {
        let moved = Reassignment::new(vec![1, 2, 3], vec![3], vec![2]);
        let partition = partition(&[1, 2, 3], &[1]);
        assert_eq!(replication_factor(&partition, Some(&moved)), 2);
        assert_eq!(
            partition_line("orders", &partition, Some(&moved), true),
            "\tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1\tAdding Replicas: 3\tRemoving Replicas: \
             2\tElr: \tLastKnownElr: N/A\n"
        );
    }

    #[test]
    fn describe_tolerates_a_cluster_authorization_failure() {
        let moves = |code| known_moves(Err(client::Error::Missing { code, what: "no".into() }));
        assert!(moves(ErrorCode::CLUSTER_AUTHORIZATION_FAILED).unwrap().is_empty());
        assert!(moves(ErrorCode::UNKNOWN_SERVER_ERROR).is_err());
    }
}
