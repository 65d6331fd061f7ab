//! The state of the cluster as JSON.

use std::collections::{BTreeMap, HashMap};

use client::{Client, Node, Received, Topic, TopicPartition};
use serde::Serialize;

use super::reader::Reader;
use crate::remote::Remote;
use crate::source::{GroupState, Source};
use crate::timeline::Event;

/// Records are only counted in this many offsets. They must be read for that, since markers and gaps take
/// offsets too.
const MAX_COUNTED_OFFSETS: i64 = 10_000;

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
    /// `None`: not counted.
    records: Option<usize>,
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
    /// `None`: not known.
    members: Option<Vec<MemberView>>,
    offsets: Vec<OffsetView>,
    /// `None`: not known.
    lag: Option<i64>,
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
pub(crate) async fn look(remote: &Remote, events: Vec<Event>) -> client::Result<ClusterView> {
    let admin = &remote.admin;
    let (cluster, topics, groups) =
        tokio::join!(admin.describe_cluster(), admin.list_topics(), remote.group_states());
    let (cluster, topics) = (cluster?, topics?);

    // The ends are read after the commits, so that a consumer that keeps up never seems to be beyond them.
    let logs = remote.logs(&topics).await;
    let (starts, ends): (Offsets, Offsets) =
        logs.into_iter().map(|(name, log)| ((name.clone(), log.start), (name, log.end))).unzip();
    // While a coordinator moves, the rest is still worth a look.
    let groups = groups.into_iter().flatten().map(|group| group_view(group, &ends)).collect();

    let broker = |node: &Node, is_fenced| BrokerView {
        id: node.id,
        address: format!("{}:{}", node.host, node.port),
        rack: node.rack.clone(),
        is_fenced,
    };
    let mut brokers: Vec<BrokerView> = cluster.nodes.iter().map(|node| broker(node, false)).collect();
    brokers.extend(cluster.fenced.iter().map(|node| broker(node, true)));
    brokers.sort_by_key(|broker| broker.id);
    let mut topics: Vec<_> = topics.into_iter().map(|topic| topic_view(topic, &starts, &ends)).collect();
    // A client may be allowed to describe a topic, but not to read it.
    let _ = count_records(admin.client(), &mut topics).await;
    Ok(ClusterView {
        cluster_id: cluster.cluster_id,
        controller: cluster.controller,
        brokers,
        topics,
        groups,
        events,
    })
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
    let (id, partitions) = (topic.id.to_string(), partitions.collect());
    TopicView { partitions, is_internal: topic.is_internal, name: topic.name, id, records: None }
}

/// Counts the records of users' topics, as far as [`MAX_COUNTED_OFFSETS`] allows.
async fn count_records(client: &Client, topics: &mut [TopicView]) -> client::Result<()> {
    let (mut ranges_to_count, mut left) = (BTreeMap::new(), MAX_COUNTED_OFFSETS);
    for topic in topics.iter().filter(|topic| !topic.is_internal) {
        let range =
            |p: &PartitionView| Some((TopicPartition::new(&topic.name, p.partition), p.start?..p.end?));
        let Some(ranges) = topic.partitions.iter().map(range).collect::<Option<Vec<_>>>() else { continue };
        let offsets =
            ranges.iter().map(|(_, range)| (range.end - range.start).max(0)).fold(0, i64::saturating_add);
        if offsets <= left {
            left -= offsets;
            ranges_to_count.extend(ranges);
        }
    }
    let (mut reader, mut counts) = (Reader::new(client, ranges_to_count)?, HashMap::new());
    let mut count = |record: Received| *counts.entry(record.topic).or_insert(0) += 1;
    reader.read(|records| records.into_iter().for_each(&mut count)).await?;
    for topic in topics {
        let is_read =
            topic.partitions.iter().all(|p| reader.has_read(&TopicPartition::new(&topic.name, p.partition)));
        topic.records = is_read.then(|| counts.get(topic.name.as_str()).copied().unwrap_or(0));
    }
    Ok(())
}

fn group_view(group: GroupState, ends: &Offsets) -> GroupView {
    let member = |member: crate::source::MemberView| MemberView {
        partitions: member.assignment.values().map(Vec::len).sum(),
        client_id: member.client,
        host: member.host,
    };
    let (members, committed) =
        (group.members.map(|members| members.into_iter().map(member).collect()), group.committed);

    let lag = committed.as_ref().and_then(|committed| lag(committed, ends));
    let offsets = committed.unwrap_or_default().into_iter().map(|(partition, offset)| OffsetView {
        lag: behind(ends, &partition, offset),
        topic: partition.topic,
        partition: partition.partition,
        offset,
    });
    GroupView {
        kind: group.kind,
        state: group.state,
        members,
        lag,
        offsets: offsets.collect(),
        group: group.id,
    }
}

/// Negative if the group has committed beyond the end.
fn behind(ends: &Offsets, partition: &TopicPartition, offset: i64) -> Option<i64> {
    ends.get(partition).map(|end| end.saturating_sub(offset))
}

/// The lag in all partitions. If that of one is unknown or negative, any sum would be too small.
fn lag(committed: &Offsets, ends: &Offsets) -> Option<i64> {
    let mut committed = committed.iter();
    committed.try_fold(0_i64, |sum, (partition, offset)| {
        Some(sum.saturating_add(behind(ends, partition, *offset).filter(|lag| *lag >= 0)?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(all: &[i64]) -> Offsets {
        (0..)
            .zip(all)
            .map(|(partition, offset)| (TopicPartition::new("orders", partition), *offset))
            .collect()
    }

    #[test]
    fn lag_is_unknown_if_an_end_offset_is_missing_or_below_the_committed_offset() {
        assert_eq!(lag(&offsets(&[2, 9]), &offsets(&[10, 9])), Some(8));
        assert_eq!(lag(&offsets(&[2, 9]), &offsets(&[10, 7])), None);
        assert_eq!(lag(&offsets(&[10, 2]), &offsets(&[10])), None);
    }
}
