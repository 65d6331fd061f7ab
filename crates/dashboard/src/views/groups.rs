//! Groups with their members and their lag.

use std::collections::BTreeSet;

use client::{Topic, TopicPartition};
use serde::Serialize;
use utoipa::ToSchema;

use crate::log::{Log, has_records_from, read_blocking};
use crate::problem::Problem;
use crate::source::{GroupState, GroupStates, Logs, MemberView, Source};

/// The response to `GET /v1/groups`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct GroupList {
    /// The groups whose coordinator is running, sorted by id.
    pub groups: Vec<GroupView>,
}

/// A group.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct GroupView {
    /// The group id.
    pub group: String,
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: String,
    /// The group state, such as `Stable`, `PreparingRebalance` or `Empty`.
    pub state: String,
    /// The coordinator's node id.
    pub coordinator: i32,
    /// The current members.
    pub members: Vec<MemberView>,
    /// One entry for each partition that has a committed offset, or whose topic the members consume or consumed before
    /// leaving.
    pub offsets: Vec<GroupOffset>,
    /// The total lag. Null if any partition's lag is unknown or negative, or if the group has no known partitions.
    pub lag: Option<i64>,
}

/// A group's progress in one partition.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The committed offset, or the start offset of a share group. Null if there is none.
    pub committed: Option<i64>,
    /// The high watermark. Null if the leader is not running.
    pub end: Option<i64>,
    /// `end` minus `committed`, or minus the log start offset if nothing is committed. The lag is 0 if only transaction
    /// markers and aborted records remain, and negative if the commit is beyond the end. It is null if nothing is
    /// committed and all records were deleted.
    pub lag: Option<i64>,
}

/// The groups as the dashboard shows them.
#[derive(Serialize)]
pub(crate) struct ShownGroups {
    groups: Vec<ShownGroup>,
    /// Why there may be others.
    gap: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShownGroup {
    #[serde(flatten)]
    view: GroupView,
    why_unknown: Option<String>,
}

/// The groups whose coordinator responds.
pub async fn list(source: &dyn Source) -> Result<GroupList, Problem> {
    let mut groups = source.group_states().await?.groups;
    groups.retain(|group| group.members.is_some());
    Ok(GroupList { groups: describe(source, groups).await? })
}

/// All groups. As in Kafka's tool, a partition without a committed offset has no lag: its consumer may have
/// started at either end. The control API counts from the start, so that a test waits for the first commit.
pub(crate) async fn for_dashboard(source: &dyn Source) -> Result<ShownGroups, Problem> {
    let GroupStates { mut groups, gap } = source.group_states().await?;
    let reasons = Vec::from_iter(groups.iter_mut().map(|group| group.why_unknown.take()));

    let shown = describe(source, groups).await?.into_iter().zip(reasons).map(|(mut view, why_unknown)| {
        for offset in view.offsets.iter_mut().filter(|offset| offset.committed.is_none()) {
            offset.lag = offset.lag.filter(|_| offset.end == Some(0));
            view.lag = offset.lag.and(view.lag);
        }
        ShownGroup { view, why_unknown }
    });
    Ok(ShownGroups { groups: shown.collect(), gap })
}

/// Adds the lags. The ends are read after the commits, so that a consumer that keeps up never seems to be beyond them.
pub async fn describe(source: &dyn Source, groups: Vec<GroupState>) -> Result<Vec<GroupView>, Problem> {
    let names = groups.iter().flat_map(|group| &consumed_topics(group) | &committed_topics(group));
    let names: BTreeSet<String> = names.cloned().collect();
    let topics = source.list_topics(Some(names)).await?;

    let logs = source.logs(&topics).await;
    let is_remote = logs.values().all(|log| log.reader.is_remote());
    let views = move || groups.into_iter().map(|group| view(group, &topics, &logs)).collect();
    if is_remote { Ok(views()) } else { read_blocking(views).await }
}

fn committed_topics(group: &GroupState) -> BTreeSet<&String> {
    group.committed.iter().flatten().map(|(partition, _)| &partition.topic).collect()
}

/// The topics in which a partition without a committed offset has a lag too.
fn consumed_topics(group: &GroupState) -> BTreeSet<&String> {
    let members = group.members.as_deref().unwrap_or_default();
    let mut topics = BTreeSet::from_iter(
        members.iter().flat_map(|member| member.assignment.keys()).chain(&group.subscribed),
    );
    if group.is_simple {
        return topics;
    }

    // A member with a regular expression has no topics until the coordinator has resolved it.
    if members.is_empty() || topics.is_empty() {
        topics.extend(committed_topics(group));
    }
    topics.extend(&group.former_topics);
    topics
}

fn view(group: GroupState, topics: &[Topic], logs: &Logs) -> GroupView {
    let (consumed, committed) = (consumed_topics(&group), committed_topics(&group));
    let mut offsets = Vec::new();
    for topic in
        topics.iter().filter(|topic| consumed.contains(&topic.name) || committed.contains(&topic.name))
    {
        let all = topic
            .partitions
            .iter()
            .map(|partition| offset(&group, TopicPartition::new(&topic.name, partition.index), logs));
        offsets.extend(all.filter(|offset| offset.committed.is_some() || consumed.contains(&topic.name)));
    }

    GroupView {
        group: group.id,
        kind: group.kind.to_lowercase(),
        state: if group.members.is_some() { group.state } else { "Unknown".to_owned() },
        coordinator: group.coordinator,
        members: group.members.unwrap_or_default(),
        lag: total(offsets.iter().map(|offset| offset.lag.filter(|lag| *lag >= 0))),
        offsets,
    }
}

fn offset(group: &GroupState, name: TopicPartition, logs: &Logs) -> GroupOffset {
    let (log, committed) = (logs.get(&name), group.committed.as_ref().map(|all| all.get(&name).copied()));
    let lag = log.zip(committed).and_then(|(log, committed)| lag_in(log, committed));

    // A share group knows which records after its start offset are acknowledged.
    let lag = lag.map(|lag| group.share_lags.get(&name).copied().filter(|_| lag > 0).unwrap_or(lag));
    GroupOffset {
        topic: name.topic,
        partition: name.partition,
        committed: committed.flatten(),
        end: log.map(|log| log.end),
        lag,
    }
}

/// See [`GroupOffset::lag`]. This reads a local log. For a remote one it is the difference, as in Kafka's tools.
pub fn lag_in(log: &Log, committed: Option<i64>) -> Option<i64> {
    let from = committed.unwrap_or(log.start);
    if log.reader.is_remote() || !(log.start..=log.end).contains(&from) || has_records_from(log, from)? {
        return Some(log.end - from);
    }
    // Without a commit, nothing shows that the group has read the deleted records.
    (committed.is_some() || log.start == 0).then_some(0)
}

/// The sum of some numbers, if there are any and all are known.
pub fn total(numbers: impl Iterator<Item = Option<i64>>) -> Option<i64> {
    numbers.reduce(|sum, number| Some(sum?.saturating_add(number?))).flatten()
}
