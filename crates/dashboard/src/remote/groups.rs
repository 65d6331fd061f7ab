//! Reads groups with Kafka's requests. Each kind of group has its own.

use client::{Admin, Each, ErrorCode, GroupListing, GroupMember, Result};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};

use crate::problem::Problem;
use crate::source::{GroupState, GroupStates, MemberView};

const CONCURRENT_GROUPS: usize = 64;

pub(super) async fn read_all(admin: &Admin) -> Result<GroupStates> {
    let (listings, gap) = list(admin).await?;
    let groups = stream::iter(listings).map(|listing| read(admin, listing));
    Ok(GroupStates { groups: groups.buffered(CONCURRENT_GROUPS).collect().await, gap })
}

/// Whether the group has start offsets in place of committed ones.
pub(super) async fn is_share_group(admin: &Admin, id: &str) -> Result<bool> {
    Ok(list(admin).await?.0.iter().any(|group| group.id == id && group.kind.eq_ignore_ascii_case("share")))
}

/// The groups of the brokers that respond, and why there may be others.
async fn list(admin: &Admin) -> Result<(Vec<GroupListing>, Option<String>)> {
    let brokers = admin.describe_cluster().await?.nodes;
    let requests = join_all(brokers.iter().map(|broker| admin.list_groups_of(broker.id)));
    let (mut responses, lacks_coordinator) = tokio::join!(requests, lacks_coordinator(admin));

    let silent = brokers.iter().zip(&responses).find(|(_, response)| response.is_err());
    let gap = match silent {
        Some((broker, _)) => Some(format!("broker {} does not list its groups", broker.id)),
        None => lacks_coordinator.then(|| "a group coordinator is down".to_owned()),
    };
    if responses.iter().any(Result::is_ok) {
        responses.retain(Result::is_ok);
    }

    let mut listings = responses.into_iter().collect::<Result<Vec<_>>>()?.concat();
    listings.sort_unstable();
    listings.dedup_by(|a, b| a.id == b.id);
    Ok((listings, gap))
}

/// No broker lists the groups of a partition of the offsets topic that has no leader.
async fn lacks_coordinator(admin: &Admin) -> bool {
    let described =
        admin.describe_topics(&["__consumer_offsets"]).await.and_then(Each::all).unwrap_or_default();
    described.iter().flat_map(|(_, topic)| &topic.partitions).any(|partition| partition.leader.is_none())
}

/// What cannot be read stays unknown. A user may be allowed to list a group, but not to describe it.
async fn read(admin: &Admin, GroupListing { id, protocol, state, kind, .. }: GroupListing) -> GroupState {
    let mut group = GroupState { id, state, kind, is_simple: protocol.is_empty(), ..GroupState::default() };
    let read = async {
        read_members(admin, &mut group).await?;
        read_offsets(admin, &mut group).await
    };

    let why_unknown = read.await.err().map(|error| match error.code() {
        Some(ErrorCode::GROUP_AUTHORIZATION_FAILED) => {
            "this login lacks the DESCRIBE permission on the group".to_owned()
        }
        _ => Problem::from(error).detail,
    });
    GroupState { why_unknown, ..group }
}

async fn read_members(admin: &Admin, group: &mut GroupState) -> Result<()> {
    let described = match &*group.kind.to_lowercase() {
        "streams" => return read_streams_members(admin, group).await,
        "share" => admin.describe_share_groups(&[&group.id]).await,
        _ => admin.describe_groups(&[&group.id]).await,
    };
    let Some((_, described)) = described.all()?.pop() else { return Ok(()) };

    (group.coordinator, group.state) = (described.coordinator, described.state);
    group.members = Some(described.members.into_iter().map(member).collect());
    Ok(())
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

async fn read_streams_members(admin: &Admin, group: &mut GroupState) -> Result<()> {
    let Some((_, described)) = admin.describe_streams_groups(&[&group.id]).await.all()?.pop() else {
        return Ok(());
    };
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
    Ok(())
}

async fn read_offsets(admin: &Admin, group: &mut GroupState) -> Result<()> {
    if !group.kind.eq_ignore_ascii_case("share") {
        let committed = admin.committed(&group.id, None).await?;
        group.committed =
            Some(committed.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect());
        return Ok(());
    }

    let starts = admin.share_starts(&group.id).await?;
    group.share_lags = starts
        .iter()
        .filter_map(|(partition, start)| Some((partition.clone(), start.as_ref()?.lag?)))
        .collect();
    group.committed =
        Some(starts.into_iter().filter_map(|(partition, start)| Some((partition, start?.offset))).collect());
    Ok(())
}
