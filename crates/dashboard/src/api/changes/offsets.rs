//! Previews and resets the offsets of a group.
//!
//! Invariants: every offset passes through [`new_offset`], so it is within its log. Nothing is committed
//! unless the logs of all partitions can be reached, and a preview still holds.

use std::collections::{BTreeMap, BTreeSet};

use client::{Topic, TopicPartition};
use operations::reset::{Adjustment, NewOffset, new_offset};
use serde::{Deserialize, Serialize};

use crate::log::{Log, read_blocking};
use crate::problem::Problem;
use crate::source::{Change, GroupState, GroupStates, Source};
use crate::views::topics::check_partition;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(in crate::api) struct Reset {
    group: String,
    /// All partitions of these topics are reset.
    #[serde(default)]
    topics: BTreeSet<String>,
    #[serde(default)]
    partitions: Vec<(String, i32)>,
    to: Position,
    /// Return the preview, and commit nothing.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Position {
    Earliest,
    Latest,
    Offset(i64),
    /// Milliseconds since the Unix epoch.
    Time(i64),
    /// What the preview has shown for each entry of `partitions`. It still holds if the logs have only grown.
    Previewed(Vec<Move>),
}

#[derive(Clone, Copy, Deserialize)]
struct Move {
    current: Option<i64>,
    offset: i64,
}

/// The effect of a reset on one partition.
#[derive(Serialize)]
pub(in crate::api) struct Preview {
    topic: String,
    partition: i32,
    current: Option<i64>,
    offset: i64,
    /// See [`distance`].
    distance: Option<i64>,
    /// The lag after the reset.
    lag: i64,
    adjustment: Option<Adjustment>,
}

struct Target {
    name: TopicPartition,
    log: Log,
    new: NewOffset,
}

/// Returns the preview for a dry run.
pub(super) async fn reset(source: &dyn Source, reset: Reset) -> Result<Option<Vec<Preview>>, Problem> {
    check(&reset)?;
    let group = reset.group.clone();
    let is_dry_run = reset.dry_run;
    let previewed = if let Position::Previewed(moves) = &reset.to { moves.clone() } else { Vec::new() };

    // The ends are read after the commits, so that a running consumer never seems to be beyond them.
    let current = current_offsets(source, &group).await?;
    let targets = targets(source, reset).await?;
    if is_dry_run {
        return Ok(Some(targets.into_iter().map(|target| preview(target, &current)).collect()));
    }

    for (Target { name, new, .. }, shown) in targets.iter().zip(previewed) {
        let why = match current.get(name).copied() {
            None if shown.current.is_some() => "the group or its offset no longer exists",
            offset if offset != shown.current => {
                "the group's offset has changed. If it keeps changing, stop the consumers"
            }
            _ if new.offset != shown.offset => "the new offset is no longer in the log",
            _ => continue,
        };
        return Err(Problem::conflict(format!(
            "the preview is outdated, so nothing was changed: for {name}, {why}"
        )));
    }

    let offsets = targets.into_iter().map(|target| (target.name, target.new.offset));
    source.apply(Change::SetOffsets { group, offsets: offsets.collect() }).await.map(|()| None)
}

fn check(Reset { group, topics, partitions, to, .. }: &Reset) -> Result<(), Problem> {
    if group.is_empty() {
        return Err(Problem::invalid("group", "the group id must not be empty"));
    }
    if topics.is_empty() && partitions.is_empty() {
        return Err(Problem::invalid("partitions", "name at least one topic or partition"));
    }

    let why = match to {
        Position::Offset(..0) => "an offset must not be negative",
        Position::Previewed(moves) if moves.iter().any(|one| one.offset < 0) => {
            "an offset must not be negative"
        }
        Position::Previewed(moves) if moves.len() != partitions.len() || !topics.is_empty() => {
            "give one offset for each partition, and no topics"
        }
        Position::Time(..0) => "the time must not be before 1970",
        _ => return Ok(()),
    };
    Err(Problem::invalid("to", why))
}

async fn current_offsets(source: &dyn Source, group: &str) -> Result<BTreeMap<TopicPartition, i64>, Problem> {
    let GroupStates { groups, gap } = source.group_states().await?;
    let why = match groups.into_iter().find(|state| state.id == group) {
        Some(GroupState { committed: Some(offsets), .. }) => return Ok(offsets),
        Some(state) => state.why_unknown,
        // As in `kafka-consumer-groups`, a reset can give a new group its first offsets.
        None if gap.is_none() => return Ok(BTreeMap::new()),
        None => gap,
    };
    let why = why.unwrap_or_else(|| "its coordinator has not returned them".to_owned());
    Err(Problem::conflict(format!("the offsets of group {group:.256} cannot be read: {why}")))
}

async fn targets(source: &dyn Source, reset: Reset) -> Result<Vec<Target>, Problem> {
    let (names, topics) = partitions(source, &reset).await?;
    let mut logs = source.logs(&topics).await;

    // A search by time blocks.
    read_blocking(move || {
        let targets = names.into_iter().enumerate().map(|(at, name)| {
            let log = logs.remove(&name).ok_or_else(|| unavailable(&name))?;
            let wanted = match &reset.to {
                Position::Earliest => Some(log.start),
                Position::Latest => Some(log.end),
                Position::Offset(offset) => Some(*offset),
                Position::Previewed(moves) => Some(moves[at].offset),
                Position::Time(time) => {
                    let found = log.reader.offset_at(*time).ok_or_else(|| unavailable(&name))?;
                    (found < log.end).then_some(found)
                }
            };
            Ok(Target { name, new: new_offset(wanted, log.start, log.end), log })
        });
        targets.collect()
    })
    .await?
}

/// The partitions to reset in the order of the request, and their topics without any other partition.
async fn partitions(
    source: &dyn Source,
    reset: &Reset,
) -> Result<(Vec<TopicPartition>, Vec<Topic>), Problem> {
    let named = reset.partitions.iter().map(|(topic, _)| topic).chain(&reset.topics);
    let listed = source.list_topics(Some(named.clone().cloned().collect())).await?;
    let mut topics = BTreeMap::from_iter(listed.into_iter().map(|topic| (topic.name.clone(), topic)));
    for name in named {
        // A list does not say whether a topic is unknown or forbidden.
        if !topics.contains_key(name) {
            topics.insert(name.clone(), source.find_topic(name).await?);
        }
    }

    let mut names = Vec::new();
    for (topic, index) in &reset.partitions {
        check_partition(topic, topics[topic].partitions.len(), *index)?;
        names.push(TopicPartition::new(topic, *index));
    }
    for topic in &reset.topics {
        names.extend(topics[topic].partitions.iter().map(|one| TopicPartition::new(topic, one.index)));
    }

    let mut distinct = BTreeSet::new();
    if let Some(name) = names.iter().find(|name| !distinct.insert(*name)) {
        return Err(Problem::invalid("partitions", format!("{name} is given twice")));
    }
    for (name, topic) in &mut topics {
        topic.partitions.retain(|one| distinct.contains(&TopicPartition::new(name, one.index)));
    }
    Ok((names, topics.into_values().collect()))
}

fn unavailable(name: &TopicPartition) -> Problem {
    Problem::conflict(format!(
        "{name} is unavailable, so its offsets are unknown; wait for its leader, or reset the other partitions"
    ))
}

fn preview(Target { name, log, new }: Target, current: &BTreeMap<TopicPartition, i64>) -> Preview {
    let current = current.get(&name).copied();
    Preview {
        topic: name.topic,
        partition: name.partition,
        current,
        offset: new.offset,
        distance: distance(current, new.offset, log.start, log.end),
        lag: log.end - new.offset,
        adjustment: new.adjustment,
    }
}

/// How many offsets are skipped, or repeated if it is negative. Without a current offset in the log, that
/// depends on the consumers' `auto.offset.reset`.
fn distance(current: Option<i64>, new: i64, start: i64, end: i64) -> Option<i64> {
    current.filter(|current| (start..=end).contains(current)).map(|current| new - current)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_distance_is_known_only_from_an_offset_within_the_log() {
        let from = |current| distance(current, 30, 10, 60);
        assert_eq!([10, 30, 60].map(Some).map(from), [Some(20), Some(0), Some(-30)]);
        assert_eq!([None, Some(9), Some(61)].map(from), [None; 3]);
    }
}
