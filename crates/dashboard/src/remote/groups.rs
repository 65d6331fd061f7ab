//! Reads groups with Kafka's requests. Each kind of group has its own.

use client::{Admin, GroupListing, GroupMember, Result};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};

use crate::source::{GroupState, MemberView};

const CONCURRENT_GROUPS: usize = 64;

pub(super) async fn read_all(admin: &Admin) -> Result<Vec<GroupState>> {
    let groups = stream::iter(list(admin).await?).map(|listing| read(admin, listing));
    Ok(groups.buffered(CONCURRENT_GROUPS).collect().await)
}

/// Whether the group has start offsets in place of committed ones.
pub(super) async fn is_share_group(admin: &Admin, id: &str) -> Result<bool> {
    Ok(list(admin).await?.iter().any(|group| group.id == id && group.kind.eq_ignore_ascii_case("share")))
}

/// The groups of the brokers that respond. The page says that others may be missing while a broker is down.
async fn list(admin: &Admin) -> Result<Vec<GroupListing>> {
    let brokers = admin.describe_cluster().await?.nodes;
    let mut responses = join_all(brokers.iter().map(|broker| admin.list_groups_of(broker.id))).await;
    if responses.iter().any(Result::is_ok) {
        responses.retain(Result::is_ok);
    }

    let mut listings = responses.into_iter().collect::<Result<Vec<_>>>()?.concat();
    listings.sort_unstable();
    listings.dedup_by(|a, b| a.id == b.id);
    Ok(listings)
}

/// What cannot be read stays unknown. A user may be allowed to list a group, but not to describe it.
async fn read(admin: &Admin, GroupListing { id, protocol, state, kind, .. }: GroupListing) -> GroupState {
    let mut group = GroupState { id, state, kind, is_simple: protocol.is_empty(), ..GroupState::default() };
    if read_members(admin, &mut group).await.is_some() {
        read_offsets(admin, &mut group).await;
    }
    group
}

async fn read_members(admin: &Admin, group: &mut GroupState) -> Option<()> {
    let described = match &*group.kind.to_lowercase() {
        "streams" => return read_streams_members(admin, group).await,
        "share" => admin.describe_share_groups(&[&group.id]).await,
        _ => admin.describe_groups(&[&group.id]).await,
    };
    let (_, described) = described.all().ok()?.pop()?;

    (group.coordinator, group.state) = (described.coordinator, described.state);
    group.members = Some(described.members.into_iter().map(member).collect());
    Some(())
}

fn member(GroupMember { id, instance_id, client_id, host, partitions, .. }: GroupMember) -> MemberView {
    let host = host.trim_start_matches('/').to_owned();
    let mut view =
        MemberView { member: id, client: client_id, instance: instance_id, host, ..MemberView::default() };
    for partition in partitions {
        view.assignment.entry(partition.topic).or_default().push(partition.partition);
    }
    view
}

async fn read_streams_members(admin: &Admin, group: &mut GroupState) -> Option<()> {
    let (_, described) = admin.describe_streams_groups(&[&group.id]).await.all().ok()?.pop()?;
    let members = described.members.into_iter().map(|member| {
        let mut view = MemberView { member: member.id, client: member.client_id, ..MemberView::default() };
        for (id, partitions) in member.tasks.active {
            let own = described.subtopologies.iter().filter(|subtopology| subtopology.id == id);
            let topics = own.flat_map(|own| own.sources.iter().chain(&own.repartition_sources));
            view.assignment.extend(topics.map(|topic| (topic.clone(), partitions.clone())));
        }
        view
    });

    (group.coordinator, group.members) = (described.coordinator, Some(members.collect()));
    Some(())
}

async fn read_offsets(admin: &Admin, group: &mut GroupState) -> Option<()> {
    if !group.kind.eq_ignore_ascii_case("share") {
        let committed = admin.committed(&group.id, None).await.ok()?;
        group.committed =
            Some(committed.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect());
        return Some(());
    }

    let starts = admin.share_starts(&group.id).await.ok()?;
    group.share_lags = starts
        .iter()
        .filter_map(|(partition, start)| Some((partition.clone(), start.as_ref()?.lag?)))
        .collect();
    group.committed =
        Some(starts.into_iter().filter_map(|(partition, start)| Some((partition, start?.offset))).collect());
    Some(())
}
