//! The state of the cluster as JSON.

use std::collections::{BTreeMap, HashMap};

use client::{
    Admin, Client, Each, GroupDescription, GroupListing, Node, OffsetAt, Received, Topic, TopicPartition,
};
use futures_util::future::join_all;
use serde::Serialize;

use crate::reader::Reader;
use crate::timeline::Event;

/// Members and lag are only read for this many groups, so that a look at a large cluster stays cheap.
const MAX_GROUPS: usize = 200;
/// Ends of partitions are only read for this many partitions.
const MAX_PARTITIONS: usize = 10_000;
/// Records are only counted in this many offsets. They must be read for that, since markers and gaps take offsets too.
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
pub(crate) async fn look(client: Client, events: Vec<Event>) -> client::Result<ClusterView> {
    let admin = client.admin();
    let (cluster, topics, groups) =
        futures_util::join!(admin.describe_cluster(), admin.list_topics(), admin.list_groups());
    let (cluster, topics) = (cluster?, topics?);
    // While a coordinator moves, the rest is still worth a look.
    let mut looks = Vec::new();
    for (at, group) in groups.unwrap_or_default().into_iter().enumerate() {
        looks.push(read_group(&admin, group, at < MAX_GROUPS));
    }
    let groups = join_all(looks).await;
    // The ends are read after the commits, so that a consumer that keeps up never seems to be beyond them.
    let (starts, ends) = futures_util::join!(
        offsets(&admin, &topics, OffsetAt::Earliest),
        offsets(&admin, &topics, OffsetAt::Latest)
    );
    let groups = groups.into_iter().map(|group| group_view(group, &ends)).collect();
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
    let _ = count_records(&client, &mut topics).await;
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
    let places: Vec<_> = led.take(MAX_PARTITIONS).map(|partition| (partition, at)).collect();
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
    let (id, partitions) = (topic.id.to_string(), partitions.collect());
    TopicView { partitions, is_internal: topic.is_internal, name: topic.name, id, records: None }
}

/// Counts the records of users' topics, as far as [`MAX_COUNTED_OFFSETS`] allows.
async fn count_records(client: &Client, topics: &mut [TopicView]) -> client::Result<()> {
    let (mut wanted, mut left) = (BTreeMap::new(), MAX_COUNTED_OFFSETS);
    for topic in topics.iter().filter(|topic| !topic.is_internal) {
        let range =
            |p: &PartitionView| Some((TopicPartition::new(&topic.name, p.partition), p.start?..p.end?));
        let Some(ranges) = topic.partitions.iter().map(range).collect::<Option<Vec<_>>>() else { continue };
        let offsets =
            ranges.iter().map(|(_, range)| (range.end - range.start).max(0)).fold(0, i64::saturating_add);
        if offsets <= left {
            left -= offsets;
            wanted.extend(ranges);
        }
    }
    let (mut reader, mut counts) = (Reader::new(client, wanted)?, HashMap::new());
    let mut count = |record: Received| *counts.entry(record.topic).or_insert(0) += 1;
    reader.read(|records| records.into_iter().for_each(&mut count)).await?;
    for topic in topics {
        let is_read =
            topic.partitions.iter().all(|p| reader.has_read(&TopicPartition::new(&topic.name, p.partition)));
        topic.records = is_read.then(|| counts.get(topic.name.as_str()).copied().unwrap_or(0));
    }
    Ok(())
}

/// A group with its members and offsets, as far as they are known.
type Group = (GroupListing, Option<Vec<MemberView>>, Option<Offsets>);

async fn read_group(admin: &Admin, group: GroupListing, is_read: bool) -> Group {
    let (members, places) = match is_read {
        true => futures_util::join!(members(admin, &group), places(admin, &group)),
        false => (None, None),
    };
    (group, members, places)
}

fn group_view((group, members, places): Group, ends: &Offsets) -> GroupView {
    let lag = places.as_ref().and_then(|places| lag(places, ends));
    let offsets = places.unwrap_or_default().into_iter().map(|(partition, offset)| OffsetView {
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

/// Each kind of group has its own request.
async fn members(admin: &Admin, group: &GroupListing) -> Option<Vec<MemberView>> {
    let id = [group.id.as_str()];
    if group.kind.eq_ignore_ascii_case("share") {
        return members_of(admin.describe_share_groups(&id).await);
    }
    if !group.kind.eq_ignore_ascii_case("streams") {
        return members_of(admin.describe_groups(&id).await);
    }
    let (_, described) = admin.describe_streams_groups(&id).await.all().ok()?.pop()?;
    let members = described.members.into_iter().map(|member| MemberView {
        partitions: member.tasks.active.iter().map(|(_, partitions)| partitions.len()).sum(),
        client_id: member.client_id,
        host: String::new(),
    });
    Some(members.collect())
}

fn members_of(described: Each<String, GroupDescription>) -> Option<Vec<MemberView>> {
    let (_, described) = described.all().ok()?.pop()?;
    let members = described.members.into_iter().map(|member| MemberView {
        host: member.host.trim_start_matches('/').to_owned(),
        partitions: member.partitions.len(),
        client_id: member.client_id,
    });
    Some(members.collect())
}

/// How far a group is. A share group commits no offsets: it is done with everything before its starts.
async fn places(admin: &Admin, group: &GroupListing) -> Option<Offsets> {
    if group.kind.eq_ignore_ascii_case("share") {
        let starts = admin.share_starts(&group.id).await.ok()?;
        return Some(
            starts.into_iter().filter_map(|(partition, start)| Some((partition, start?.offset))).collect(),
        );
    }
    let committed = admin.committed(&group.id, None).await.ok()?;
    Some(committed.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect())
}

/// Negative if the group has committed beyond the end.
fn behind(ends: &Offsets, partition: &TopicPartition, offset: i64) -> Option<i64> {
    ends.get(partition).map(|end| end.saturating_sub(offset))
}

/// The lag in all partitions. If that of one is unknown or negative, any sum would be too small.
fn lag(places: &Offsets, ends: &Offsets) -> Option<i64> {
    let mut places = places.iter();
    places.try_fold(0_i64, |sum, (partition, offset)| {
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
