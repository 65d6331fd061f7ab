//! The state of the cluster as JSON.

use std::collections::BTreeMap;

use client::{Admin, Client, GroupListing, Node, OffsetAt, Topic, TopicPartition};
use futures_util::future::join_all;
use serde::Serialize;

use crate::timeline::Event;

/// Lag is only computed for this many groups, so that a look at a large cluster stays cheap.
const GROUPS: usize = 100;
/// Ends of partitions are only read for this many partitions.
const PARTITIONS: usize = 2_000;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterView {
    cluster_id: String,
    controller: Option<i32>,
    brokers: Vec<BrokerView>,
    topics: Vec<TopicView>,
    groups: Vec<GroupView>,
    events: Vec<Event>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct BrokerView {
    id: i32,
    address: String,
    rack: Option<String>,
    is_fenced: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicView {
    name: String,
    /// Tells a topic from an earlier one with its name.
    id: String,
    is_internal: bool,
    partitions: Vec<PartitionView>,
}

#[derive(Serialize)]
struct PartitionView {
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    start: Option<i64>,
    end: Option<i64>,
}

#[derive(Serialize)]
struct GroupView {
    group: String,
    kind: String,
    state: String,
    members: Vec<MemberView>,
    offsets: Vec<OffsetView>,
    lag: i64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberView {
    client_id: String,
    host: String,
    partitions: usize,
}

#[derive(Serialize)]
struct OffsetView {
    topic: String,
    partition: i32,
    offset: i64,
    lag: Option<i64>,
}

type Offsets = BTreeMap<TopicPartition, i64>;

/// Asks the cluster for everything that the page shows.
pub(crate) async fn look(client: Client, events: Vec<Event>) -> client::Result<ClusterView> {
    let admin = client.admin();
    let (cluster, topics, groups) =
        futures_util::join!(admin.describe_cluster(), admin.list_topics(), admin.list_groups());
    let (cluster, topics) = (cluster?, topics?);
    let (starts, ends) = futures_util::join!(
        offsets(&admin, &topics, OffsetAt::Earliest),
        offsets(&admin, &topics, OffsetAt::Latest)
    );
    // While a coordinator moves, the rest is still worth a look.
    let mut looks = Vec::new();
    for group in groups.unwrap_or_default().into_iter().take(GROUPS) {
        looks.push(group_view(&admin, group, &ends));
    }
    let groups = join_all(looks).await;
    let broker = |node: &Node, is_fenced| BrokerView {
        id: node.id,
        address: format!("{}:{}", node.host, node.port),
        rack: node.rack.clone(),
        is_fenced,
    };
    let mut brokers: Vec<BrokerView> = cluster.nodes.iter().map(|node| broker(node, false)).collect();
    brokers.extend(cluster.fenced.iter().map(|node| broker(node, true)));
    brokers.sort_by_key(|broker| broker.id);
    let topics = topics.into_iter().map(|topic| topic_view(topic, &starts, &ends)).collect();
    Ok(ClusterView {
        cluster_id: cluster.cluster_id,
        controller: cluster.controller,
        brokers,
        topics,
        groups,
        events,
    })
}

/// An offset of each partition that has a leader.
async fn offsets(admin: &Admin, topics: &[Topic], at: OffsetAt) -> Offsets {
    let led = topics.iter().flat_map(|topic| {
        let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
        led.map(|partition| TopicPartition::new(&topic.name, partition.index))
    });
    let places: Vec<_> = led.take(PARTITIONS).map(|partition| (partition, at)).collect();
    let found = admin.list_offsets(places).await;
    found
        .iter()
        .filter_map(|(partition, found)| Some((partition.clone(), found.as_ref().ok()?.offset?)))
        .collect()
}

fn topic_view(topic: Topic, starts: &Offsets, ends: &Offsets) -> TopicView {
    let partitions = topic.partitions.into_iter().map(|partition| {
        let name = TopicPartition::new(&topic.name, partition.index);
        PartitionView {
            partition: partition.index,
            leader: partition.leader,
            replicas: partition.replicas,
            isr: partition.isr,
            start: starts.get(&name).copied(),
            end: ends.get(&name).copied(),
        }
    });
    let id = topic.id.to_string();
    TopicView { partitions: partitions.collect(), is_internal: topic.is_internal, name: topic.name, id }
}

async fn group_view(admin: &Admin, group: GroupListing, ends: &Offsets) -> GroupView {
    let id = [group.id.as_str()];
    let (described, committed) =
        futures_util::join!(admin.describe_groups(&id), admin.committed(&group.id, None));
    let members =
        described.iter().filter_map(|(_, group)| group.as_ref().ok()).flat_map(|group| &group.members);
    let members = members.map(|member| MemberView {
        client_id: member.client_id.clone(),
        host: member.host.trim_start_matches('/').to_owned(),
        partitions: member.partitions.len(),
    });
    let offsets = committed.unwrap_or_default().into_iter().map(|(partition, committed)| OffsetView {
        lag: ends.get(&partition).map(|end| (end - committed.offset).max(0)),
        topic: partition.topic,
        partition: partition.partition,
        offset: committed.offset,
    });
    let offsets: Vec<OffsetView> = offsets.collect();
    GroupView {
        kind: group.kind,
        state: group.state,
        members: members.collect(),
        lag: offsets.iter().filter_map(|offset| offset.lag).sum(),
        offsets,
        group: group.id,
    }
}
