//! `--reset-offsets` of the tools for consumer, streams and share groups: moves groups without members to
//! other offsets.

use std::collections::{BTreeMap, BTreeSet};

use client::{Admin, Committed, Each, ErrorCode, FoundOffset, OffsetAt, TopicPartition};
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};
use operations::reset::new_offset;

use super::{error, partitions_of, plan};
use crate::args::jopt::{Exit, Options, usage_error};
use crate::files;
use crate::group_admin::leaders;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::output::listing::{JSON, Listing};
use crate::output::screen;
use crate::output::table::Table;

/// The options of which exactly one says where the groups move to.
pub(crate) const SCENARIOS: [&str; 8] = [
    "to-offset",
    "to-current",
    "to-datetime",
    "from-file",
    "by-duration",
    "to-earliest",
    "to-latest",
    "shift-by",
];

/// New offsets in the order in which they are printed.
type Offsets = Vec<(TopicPartition, i64)>;

/// A group that may move.
pub(crate) struct Movable {
    id: String,
    state: String,
    /// The only topics whose offsets may change. `None`: all topics.
    topics: Option<BTreeSet<String>>,
}

impl Movable {
    /// `state` is the state that the coordinator tells, or its error.
    pub(crate) fn new(
        id: String,
        state: client::Result<String>,
        topics: Option<BTreeSet<String>>,
    ) -> Thrown<Self> {
        let state = match state {
            Ok(state) => state,
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => "Dead".to_owned(),
            Err(error) => return Err(error.into()),
        };
        Ok(Self { id, state, topics })
    }
}

/// The kind of the groups that move.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Consumer,
    Streams,
    /// Such a group has start offsets in the place of committed ones.
    Share,
}

impl Kind {
    /// The names of the options for all topics, and for one.
    fn scope(self) -> (&'static str, &'static str) {
        if self == Kind::Streams { ("all-input-topics", "input-topic") } else { ("all-topics", "topic") }
    }
}

/// Moves these groups, and prints where to.
pub(crate) async fn reset(
    options: &Options,
    admin: &Admin,
    groups: Vec<Movable>,
    kind: Kind,
) -> Result<(), Exit> {
    // With `--all-groups`, the form of a plan must not depend on how many groups there are today.
    let only = options.value("group").ok().flatten();
    let reset = Reset { admin, kind, topics: Topics::read(options, kind)?, to: To::read(options, only)? };
    if let To::Plan(plan) = &reset.to {
        let named: Vec<&str> = groups.iter().map(|group| &*group.id).collect();
        for (written, meant) in files::offsets::misspelled(plan, &named) {
            files::warn(format!(
                "The rows for the group {written:?} do not apply to the group {meant:?}. Check the spelling"
            ));
        }
    }
    let mut moved: Vec<(String, Offsets)> = Vec::new();
    for Movable { id: group, state, topics } in groups {
        // With all groups, the plan says which ones are meant.
        if options.has("all-groups") && matches!(&reset.to, To::Plan(plan) if !plan.contains_key(&group)) {
            screen::remark(format!("\nError: No reset plan for group {group} found"));
            moved.push((group, Offsets::new()));
            continue;
        }

        let mut offsets = Offsets::new();
        if matches!(state.as_str(), "Empty" | "Dead") {
            offsets = reset.offsets(&group, topics.as_ref()).await?;
            if offsets.is_empty() && state == "Dead" {
                screen::mark_failed();
                screen::warn(format!("The group '{group}' does not exist, so nothing was reset"));
            }
            if options.has("execute") {
                reset.store(&group, &offsets).await?;
            }
        } else if kind == Kind::Share {
            return Err(Exit::Terse(format!("Share group '{group}' is not empty.")));
        } else {
            error(format!(
                "Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}."
            ));
        }
        moved.push((group, offsets));
    }
    hash_order::sort(&mut moved, hash_order::DEFAULT, |(group, _)| group.clone());
    if options.has("export") {
        screen::out(plan::write(&moved, only));
        return Ok(());
    }
    let rows = || moved.iter().flat_map(|(group, offsets)| offsets.iter().map(move |(p, o)| (group, p, o)));
    let mut table = Table::default();
    let (names, last) = if kind == Kind::Share { (15, 0) } else { (30, 15) };
    table.column("GROUP", names, rows().map(|(group, ..)| group));
    table.column("TOPIC", names, rows().map(|(_, partition, _)| &partition.topic));
    table.column("PARTITION", 10, rows().map(|(_, partition, _)| partition.partition));
    table.column("NEW-OFFSET", last, rows().map(|(.., offset)| offset));
    let mut listing = Listing::new(options.has(JSON));
    if kind == Kind::Share && rows().next().is_none() {
        listing.remark("");
    } else {
        listing.table("\n", &table, " ");
    }
    listing.end();
    Ok(())
}

/// The partitions that are meant.
enum Topics {
    /// All for which a group has an offset.
    Committed,
    /// Whole topics, and single partitions.
    Named(Vec<String>, Vec<TopicPartition>),
    /// Those in the plan.
    Planned,
}

impl Topics {
    fn read(options: &Options, kind: Kind) -> Result<Self, Exit> {
        let (all, one) = kind.scope();
        if options.has(all) {
            return Ok(Topics::Committed);
        }
        let mut whole = Vec::new();
        let mut single = Vec::new();
        for topic in options.values(one) {
            match partitions_of(topic)? {
                Some(partitions) => single.extend(partitions),
                None => whole.push(topic.to_owned()),
            }
        }
        if !whole.is_empty() || !single.is_empty() {
            return Ok(Topics::Named(whole, single));
        }
        if options.has("from-file") {
            return Ok(Topics::Planned);
        }
        usage_error(format!("One of the reset scopes should be defined: --{all}, --{one}."))
    }
}

/// Where the groups move to.
enum To {
    Offset(i64),
    /// So many records forwards, or backwards.
    Shift(i64),
    Found(OffsetAt),
    /// Where they are. Partitions without an offset get their end.
    Current,
    Plan(plan::Plan),
}

impl To {
    fn read(options: &Options, only: Option<&str>) -> Result<Self, Exit> {
        if let Some(offset) = options.number("to-offset")? {
            return Ok(To::Offset(offset));
        }
        if options.accepts("shift-by")
            && let Some(count) = options.number("shift-by")?
        {
            return Ok(To::Shift(count));
        }
        if let Some(time) = options.value("to-datetime")? {
            return Ok(To::Found(OffsetAt::Time(date_time(time)?.as_millisecond())));
        }
        if options.accepts("by-duration")
            && let Some(duration) = options.value("by-duration")?
        {
            let time = ago(Timestamp::now(), duration)?;
            return Ok(To::Found(OffsetAt::Time(time.as_millisecond())));
        }
        if let Some(path) = options.value("from-file")? {
            let text = files::text(path).map_err(Exception::unexpected)?;
            return Ok(To::Plan(plan::read(&text, path, only)?));
        }

        if options.has("to-earliest") {
            Ok(To::Found(OffsetAt::Earliest))
        } else if options.has("to-latest") {
            Ok(To::Found(OffsetAt::Latest))
        } else if options.has("to-current") {
            Ok(To::Current)
        } else {
            let scenarios = SCENARIOS.map(|name| format!("[{name}]")).join(", ");
            let message = "Option '[reset-offsets]' requires one of the following scenarios";
            usage_error(format!("{message}: [{scenarios}]"))
        }
    }
}

/// Reads `2026-01-31T12:00:00.000`, which can have an offset from UTC.
pub(crate) fn date_time(text: &str) -> Thrown<Timestamp> {
    let unparsable = |message: String| Exception::new("java.text.ParseException", message).unexpected();
    let Some((_, time)) = text.split_once('T') else {
        let message = "Error parsing timestamp. It does not contain a 'T' according to ISO8601 format";
        return Err(unparsable(message.to_owned()));
    };
    let zone = if time.contains(['+', '-', 'Z']) { "" } else { "Z" };
    format!("{text}{zone}").parse().map_err(|_| unparsable(format!("Unparseable date: \"{text}\"")))
}

/// The time before so long, such as `P1DT2H`.
pub(crate) fn ago(now: Timestamp, duration: &str) -> Thrown<Timestamp> {
    let span =
        duration.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let time = span.and_then(|duration: SignedDuration| now.checked_sub(duration));
    time.map_err(|_| {
        let message = format!("Text '{duration}' cannot be parsed to a Duration");
        Exception::new("java.time.format.DateTimeParseException", message)
    })
}

struct Reset<'a> {
    admin: &'a Admin,
    kind: Kind,
    topics: Topics,
    to: To,
}

impl Reset<'_> {
    /// The new offsets of a group.
    async fn offsets(&self, group: &str, topics: Option<&BTreeSet<String>>) -> Thrown<Offsets> {
        let mut partitions = self.partitions(group).await?;
        if let Some(topics) = topics {
            let named = partitions.len();
            partitions.retain(|partition| topics.contains(&partition.topic));
            if named > partitions.len() && matches!(self.topics, Topics::Named(..)) {
                error(format!("One or more topics are not part of the group '{group}'."));
                return Ok(Offsets::new());
            }
        }

        if self.kind == Kind::Share {
            self.check_existence(&partitions).await?;
        }

        match &self.to {
            To::Offset(offset) => self.limited(partitions.into_iter().map(|p| (p, *offset)).collect()).await,
            To::Shift(count) => {
                let current = self.current(group).await?;
                let shifted = partitions.into_iter().map(|partition| match current.get(&partition).copied().flatten() {
                    Some(offset) => Ok((partition, offset.saturating_add(*count))),
                    None => Err(Exception::illegal_argument(format!(
                        "Cannot shift offset for partition {partition} since there is no current committed offset"
                    ))),
                });
                self.limited(shifted.collect::<Thrown<_>>()?).await
            }
            To::Found(at) => self.found(partitions, *at).await,
            To::Current => {
                let current = self.current(group).await?;
                let offset = |partition: &TopicPartition| current.get(partition).copied().flatten();
                let (known, unknown) = partitions.into_iter().partition(|p| offset(p).is_some());
                let mut offsets: Offsets = self.found(unknown, OffsetAt::Latest).await?;
                let known: Vec<TopicPartition> = known;
                offsets.extend(known.into_iter().filter_map(|p| offset(&p).map(|offset| (p, offset))));
                Ok(in_order(offsets))
            }
            To::Plan(plan) => match plan.get(group) {
                Some(plan) => self.limited(plan.clone().into_iter().collect()).await,
                None => {
                    error(format!("No reset plan for group {group} found"));
                    Ok(Offsets::new())
                }
            },
        }
    }

    /// The partitions that a group reads, and where it is. A share group can have a partition without an
    /// offset.
    async fn current(&self, group: &str) -> Thrown<BTreeMap<TopicPartition, Option<i64>>> {
        Ok(if self.kind == Kind::Share {
            let starts = self.admin.share_starts(group).await?.into_iter();
            starts.map(|(partition, start)| (partition, start.map(|start| start.offset))).collect()
        } else {
            let committed = self.admin.committed(group, None).await?.into_iter();
            committed.map(|(partition, committed)| (partition, Some(committed.offset))).collect()
        })
    }

    /// A question about the offsets of a partition that does not exist would only time out.
    async fn check_existence(&self, partitions: &[TopicPartition]) -> Thrown<()> {
        let names: BTreeSet<&str> = partitions.iter().map(|partition| &*partition.topic).collect();
        let found = self.admin.describe_topics(&Vec::from_iter(names)).await?.into_iter();
        let counts: BTreeMap<String, usize> =
            found.filter_map(|(name, topic)| Some((name, topic.ok()?.partitions.len()))).collect();
        let exists = |p: &TopicPartition| {
            usize::try_from(p.partition)
                .is_ok_and(|at| counts.get(&*p.topic).is_some_and(|count| at < *count))
        };
        let missing: Vec<String> =
            partitions.iter().filter(|p| !exists(p)).map(ToString::to_string).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let message = format!("The partitions \"{}\" do not exist", missing.join(","));
        Err(Exception::of_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(&message)).unwrapped())
    }

    async fn store(&self, group: &str, offsets: &Offsets) -> Thrown<()> {
        if self.kind != Kind::Share {
            let committed = offsets.iter().map(|(p, offset)| (p.clone(), Committed::from(*offset)));
            self.admin.alter_offsets(group, &committed.collect()).await.and_then(Each::all)?;
        } else if !offsets.is_empty() {
            let done = self.admin.alter_share_starts(group, &offsets.iter().cloned().collect()).await;
            done.and_then(Each::all).map_err(|error| Exception::from(error).unwrapped())?;
        }
        Ok(())
    }

    async fn partitions(&self, group: &str) -> Thrown<Vec<TopicPartition>> {
        let mut partitions = match &self.topics {
            Topics::Committed => self.current(group).await?.into_keys().collect(),
            Topics::Planned => Vec::new(),
            Topics::Named(topics, single) => {
                let names: Vec<&str> = topics.iter().map(String::as_str).collect();
                let mut partitions = single.clone();
                if !names.is_empty() {
                    let found = self.admin.describe_topics(&names).await?.all();
                    for (name, topic) in found.map_err(|error| Exception::from(error).unwrapped())? {
                        partitions
                            .extend(topic.partitions.iter().map(|p| TopicPartition::new(&*name, p.index)));
                    }
                }
                partitions
            }
        };
        hash_order::sort(&mut partitions, hash_order::DEFAULT, TopicPartition::clone);
        Ok(partitions)
    }

    async fn list_offsets_at(
        &self,
        partitions: &[TopicPartition],
        at: OffsetAt,
    ) -> Thrown<BTreeMap<TopicPartition, FoundOffset>> {
        let offline = leaders::offline(self.admin, &partitions.iter().cloned().collect()).await?;
        if !offline.is_empty() {
            let names: Vec<String> = offline.iter().map(ToString::to_string).collect();
            let message = format!("The partitions \"{}\" have no leader", names.join(","));
            return Err(Exception::of_code(ErrorCode::LEADER_NOT_AVAILABLE, Some(&message)).unwrapped());
        }
        let queries = partitions.iter().map(|partition| (partition.clone(), at));
        Ok(self.admin.list_offsets(queries).await.all()?.into_iter().collect())
    }

    /// The offsets of a place. A partition gets its end if there is no such place.
    async fn found(&self, partitions: Vec<TopicPartition>, at: OffsetAt) -> Thrown<Offsets> {
        let found = self.list_offsets_at(&partitions, at).await?;
        let offset = |found: &BTreeMap<TopicPartition, FoundOffset>, p: &TopicPartition| found.get(p)?.offset;
        let missing: Vec<TopicPartition> =
            partitions.iter().filter(|partition| offset(&found, partition).is_none()).cloned().collect();
        for TopicPartition { topic, partition } in &missing {
            screen::remark(format!(
                "\nWarn: Partition {partition} from topic {topic} is empty. Falling back to latest known offset."
            ));
        }
        let ends = if missing.is_empty() {
            BTreeMap::new()
        } else {
            self.list_offsets_at(&missing, OffsetAt::Latest).await?
        };
        let offsets = partitions.into_iter().map(|partition| {
            // An offset that the leader has found is within the log, so its bounds were not asked for.
            let wanted = offset(&found, &partition);
            let end = offset(&ends, &partition).or(wanted).unwrap_or_default();
            (partition, new_offset(wanted, i64::MIN, end).offset)
        });
        Ok(offsets.collect())
    }

    /// Moves offsets that do not exist to the first or the last one that does.
    async fn limited(&self, offsets: Offsets) -> Thrown<Offsets> {
        let partitions: Vec<TopicPartition> =
            offsets.iter().map(|(partition, _)| partition.clone()).collect();
        let starts = self.list_offsets_at(&partitions, OffsetAt::Earliest).await?;
        let ends = self.list_offsets_at(&partitions, OffsetAt::Latest).await?;
        let limited = offsets.into_iter().map(|(partition, offset)| {
            let start = starts.get(&partition).and_then(|found| found.offset).unwrap_or(i64::MIN);
            let end = ends.get(&partition).and_then(|found| found.offset).unwrap_or(i64::MAX);
            (partition, new_offset(Some(offset), start, end).offset)
        });
        Ok(in_order(limited.collect()))
    }
}

fn in_order(mut offsets: Offsets) -> Offsets {
    hash_order::sort(&mut offsets, hash_order::DEFAULT, |(partition, _)| partition.clone());
    offsets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datetime_without_a_zone_is_utc() {
        let time = |text: &str| date_time(text).map(Timestamp::as_millisecond).map_err(|e| e.message());
        assert_eq!(time("1970-01-02T00:00:00.000"), Ok(86_400_000));
        assert_eq!(time("1970-01-02T00:00:00.000+02:00"), Ok(79_200_000));
        assert_eq!(time("1970-01-02T00:00:00.000Z"), Ok(86_400_000));
        assert!(time("yesterday").unwrap_err().contains("does not contain a 'T'"));
        assert!(time("xT00").is_err());
    }

    #[test]
    fn a_duration_counts_back_from_now() {
        let now = Timestamp::from_second(200_000).unwrap();
        let before = |text: &str| ago(now, text).map(Timestamp::as_second).map_err(|e| e.message());
        assert_eq!(before("P1DT1H"), Ok(200_000 - 90_000));
        assert_eq!(before("P0D"), Ok(200_000));
        assert_eq!(before("soon").unwrap_err(), "Text 'soon' cannot be parsed to a Duration");
    }
}
