//! `kafka-streams-application-reset`: takes a Kafka Streams application back to the beginning, or to another
//! place.
//!
//! The group of the application gets new offsets for its input topics, and the topics that the application
//! has created for itself are deleted. They are known by their names.

use std::collections::BTreeMap;

use client::{Admin, Committed, Each, ErrorCode, GroupMember, OffsetAt, TopicPartition};
use jiff::Timestamp;

use crate::args::jopt::{Exit, Options, Usage};
use crate::args::option::{Arity, Opt, Rewrite, Values};
use crate::group_admin::consumer_groups::reset::{ago, date_time};
use crate::group_admin::group_options;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::output::{advice, screen};
use crate::{connect, files};

pub(crate) const USAGE: Usage = Usage {
    about: "Prepares a stopped Kafka Streams application to process its input again. It moves the \
            offsets of the input topics, by default to the beginning, and permanently deletes the \
            application's changelog and repartition topics. Try --dry-run first. Output topics and \
            local state directories are not touched, so delete the local state of every instance \
            yourself.",
    options: &[
        Opt::text("application-id", "ID", "The application.id of the application, which is also its group.")
            .required_by_parser(),
        Opt::text("input-topics", "NAME,...", "The topics whose offsets are moved.").values(Values::Topics),
        Opt::text(
            "intermediate-topics",
            "NAME,...",
            "Deprecated. Topics that the application both writes and reads, whose offsets move to the end.",
        ),
        Opt::text(
            "internal-topics",
            "NAME,...",
            "Delete only these of the internal topics that --dry-run lists.",
        ),
        Opt::flag("dry-run", "Print the new offsets and the topics to delete, without changing them."),
        Opt::flag(
            "force",
            "Remove remaining members from the group instead of failing, even with --dry-run.",
        ),
        group_options::TO_EARLIEST,
        group_options::TO_LATEST,
        group_options::TO_OFFSET,
        group_options::SHIFT_BY,
        group_options::TO_DATETIME,
        group_options::BY_DURATION,
        group_options::FROM_FILE,
        Opt::BOOTSTRAP_SERVER.default("localhost:9092"),
        Opt::COMMAND_CONFIG.newer_name_of("config-file"),
        Opt::text("config-file", "FILE", "The name of --command-config before Kafka 4.2."),
        Opt::HELP,
        Opt::VERSION,
        Opt::rewritten("bootstrap-servers", Arity::One, Rewrite::Option("bootstrap-server")),
        Opt::rewritten("execute", Arity::Zero, Rewrite::Nothing),
        Opt::rewritten("zookeeper", Arity::Zero, Rewrite::Nothing),
    ],
    examples: &["kafka-streams-application-reset --bootstrap-server localhost:9092 --application-id \
                 wordcount --input-topics orders --dry-run"],
};

/// The options of which at most one says where the application goes.
const RESET_TARGETS: [&str; 7] =
    ["to-offset", "to-datetime", "by-duration", "to-earliest", "to-latest", "from-file", "shift-by"];
/// How the names of topics end that applications create for themselves.
const INTERNAL: [&str; 4] =
    ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
/// Parts of such names, with a number after them and `-topic` at the end.
const NUMBERED: [&str; 2] =
    ["-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-", "-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-"];

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments).map_err(Exit::with_usage)?;
    options.exclusive(&RESET_TARGETS)?;
    let report = |exception: Exception| {
        let trace = exception.trace();
        screen::err(format!("ERROR: {}", trace.lines().next().unwrap_or_default()));
        advice::on(&exception);
        screen::err(trace);
    };
    reset(&options).await.map_err(|exit| exit.reported(report))
}

async fn reset(options: &Options) -> Result<(), Exit> {
    let group = options.text("application-id")?;
    let properties = connect::properties(options.value("config-file")?)?;
    let servers = options.value("bootstrap-server")?.unwrap_or("localhost:9092");
    let admin = connect::with_addresses(properties, Some(servers), None)?;
    dismiss(&admin, group, options.has("force")).await?;
    let known = admin.list_topics().await?;
    let known: Vec<&str> =
        known.iter().filter(|topic| !topic.is_internal).map(|topic| &*topic.name).collect();
    if options.has("dry-run") {
        screen::out(
            "----Dry run displays the actions which will be performed when running Streams Reset Tool----",
        );
    }
    let found = move_group(options, &admin, &known).await?;
    delete_internal(options, &admin, &known).await?;
    if found { Ok(()) } else { Err(Exit::Failed) }
}

/// Makes sure that the group has no members.
async fn dismiss(admin: &Admin, group: &str, is_forced: bool) -> Thrown<()> {
    let described = match admin.describe_groups(&[group]).await.all() {
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => Vec::new(),
        described => described?,
    };
    let members: Vec<GroupMember> = described.into_iter().flat_map(|(_, group)| group.members).collect();
    if members.is_empty() {
        return Ok(());
    }
    if !is_forced {
        let members = members.iter().map(|member| &*member.id).collect::<Vec<_>>().join(", ");
        return Err(Exception::new(
            "java.lang.IllegalStateException",
            format!(
                "Consumer group '{group}' is still active and has following members: [{members}]. Make sure to stop all \
                 running application instances before running the reset tool. You can use option '--force' to remove active \
                 members from the group."
            ),
        ));
    }
    screen::out(format!("Force deleting all active members in the group: {group}"));
    check_removed(admin.remove_members(group, &members).await?)
}

/// A member that has left by itself in the meantime is as good as a removed one.
fn check_removed(results: Each<String, ()>) -> Thrown<()> {
    let mut errors = results.into_iter().filter_map(|(_, result)| result.err());
    errors
        .find(|error| error.code() != Some(ErrorCode::UNKNOWN_MEMBER_ID))
        .map_or(Ok(()), |error| Err(error.into()))
}

/// Gives the group new offsets. Returns whether all topics exist.
async fn move_group(options: &Options, admin: &Admin, known: &[&str]) -> Thrown<bool> {
    let input = options.listed("input-topics");
    if options.has("intermediate-topics") {
        screen::out("WARN: `--intermediate-topics` is deprecated and will be removed in a future release");
    }
    let intermediate = options.listed("intermediate-topics");

    if input.is_empty() && intermediate.is_empty() {
        screen::out("No input or intermediate topics specified. Skipping seek.");
        return Ok(true);
    }

    if !input.is_empty() {
        screen::out(format!("Reset-offsets for input topics [{}]", input.join(", ")));
    }
    if !intermediate.is_empty() {
        screen::out(format!("Seek-to-end for intermediate topics [{}]", intermediate.join(", ")));
    }

    let mut all_exist = true;
    for (topics, what, label) in [(&input, "input", "Topic: "), (&intermediate, "intermediate", "Topic:")] {
        let missing: Vec<&&str> = topics.iter().filter(|topic| !known.contains(*topic)).collect();
        if !missing.is_empty() {
            all_exist = false;
            screen::out(format!("Following {what} topics are not found, skipping them"));
            for topic in missing {
                screen::out(format!("{label}{topic}"));
                advice::did_you_mean(topic, known.iter().copied());
            }
        }
    }

    let exists = |topic: &&&str| known.contains(*topic);
    let (input, intermediate) = (partitions(admin, input.iter().filter(exists)).await?, {
        let only = intermediate.iter().filter(exists).filter(|topic| !input.contains(topic));
        partitions(admin, only).await?
    });
    if input.is_empty() && intermediate.is_empty() {
        return Ok(all_exist);
    }

    let group = options.text("application-id")?;
    let mut offsets: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    if !input.is_empty() {
        screen::out(format!("Following input topics offsets will be reset to (for consumer group {group})"));
        offsets = target_offsets(options, admin, &input).await?;
        for (partition, offset) in input.iter().filter_map(|partition| offsets.get_key_value(partition)) {
            let TopicPartition { topic, partition: index } = partition;
            screen::out(format!("Topic: {topic} Partition: {index} Offset: {offset}"));
        }
    }

    if !intermediate.is_empty() {
        screen::out(format!(
            "Following intermediate topics offsets will be reset to end (for consumer group {group})"
        ));
        intermediate.iter().for_each(|partition| screen::out(format!("Topic: {}", partition.topic)));
        offsets.extend(found(admin, &intermediate, OffsetAt::Latest).await?);
    }

    if !options.has("dry-run") {
        let offsets = offsets.into_iter().map(|(partition, offset)| (partition, Committed::from(offset)));
        admin.alter_offsets(group, &offsets.collect()).await.and_then(Each::all)?;
    }
    screen::out("Done.");
    Ok(all_exist)
}

/// All partitions of these topics, in the order of a Java set.
async fn partitions<'a>(
    admin: &Admin,
    topics: impl Iterator<Item = &'a &'a str>,
) -> Thrown<Vec<TopicPartition>> {
    let topics: Vec<&str> = topics.copied().collect();
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let described = admin.describe_topics(&topics).await?.all()?;
    let all = described.iter().flat_map(|(name, topic)| {
        topic.partitions.iter().map(|partition| TopicPartition::new(name.clone(), partition.index))
    });
    let mut all: Vec<TopicPartition> = all.collect();
    hash_order::sort(&mut all, hash_order::DEFAULT, TopicPartition::clone);
    Ok(all)
}

type Offsets = BTreeMap<TopicPartition, i64>;

/// The offsets of partitions at a place. `None` of them is left out.
async fn found(admin: &Admin, partitions: &[TopicPartition], at: OffsetAt) -> Thrown<Offsets> {
    let found = admin.list_offsets(partitions.iter().map(|partition| (partition.clone(), at))).await.all()?;
    Ok(found.into_iter().filter_map(|(partition, found)| Some((partition, found.offset?))).collect())
}

/// Where the options take the input topics.
async fn target_offsets(options: &Options, admin: &Admin, input: &[TopicPartition]) -> Thrown<Offsets> {
    let time = match (options.value("to-datetime")?, options.value("by-duration")?) {
        (Some(time), _) => Some(date_time(time)?),
        (None, Some(duration)) => Some(ago(Timestamp::now(), duration)?),
        (None, None) => None,
    };

    if let Some(time) = time {
        let mut offsets = found(admin, input, OffsetAt::Time(time.as_millisecond())).await?;
        let ends = found(admin, input, OffsetAt::Latest).await?;
        for partition in input.iter().filter(|partition| !offsets.contains_key(partition)).collect::<Vec<_>>()
        {
            let TopicPartition { topic, partition: index } = partition;
            screen::out(format!(
                "Partition {index} from topic {topic} is empty, without a committed record. Falling back to latest known \
                 offset."
            ));
            offsets.insert(partition.clone(), ends.get(partition).copied().unwrap_or_default());
        }
        return Ok(offsets);
    }

    let targets: Offsets = if let Some(offset) = options.number::<i64>("to-offset")? {
        input.iter().map(|partition| (partition.clone(), offset)).collect()
    } else if let Some(count) = options.number::<i64>("shift-by")? {
        let group = options.text("application-id")?;
        let committed = admin.committed(group, Some(input)).await?;
        // Without an offset, a consumer begins at the end.
        let ends = found(admin, input, OffsetAt::Latest).await?;
        let position =
            |partition| committed.get(partition).map_or_else(|| ends[partition], |found| found.offset);
        input.iter().map(|partition| (partition.clone(), position(partition).saturating_add(count))).collect()
    } else if let Some(path) = options.value("from-file")? {
        let plan = plan(&files::text(path)?, path, options.text("application-id")?)?;
        check_plan(&plan, input)?;
        plan
    } else {
        let at = if options.has("to-latest") { OffsetAt::Latest } else { OffsetAt::Earliest };
        return found(admin, input, at).await;
    };

    let starts = found(admin, input, OffsetAt::Earliest).await?;
    let ends = found(admin, input, OffsetAt::Latest).await?;
    let targets = targets.into_iter().filter_map(|(partition, offset)| {
        let start = *starts.get(&partition)?;
        let end = *ends.get(&partition)?;
        Some((partition, limited(offset, start, end)))
    });
    Ok(targets.collect())
}

/// The nearest offset that the partition has.
fn limited(offset: i64, start: i64, end: i64) -> i64 {
    if offset >= end {
        screen::out(format!(
            "New offset ({offset}) is higher than latest offset. Value will be set to {end}"
        ));
        end
    } else if offset <= start {
        screen::out(format!(
            "New offset ({offset}) is lower than earliest offset. Value will be set to {start}"
        ));
        start
    } else {
        offset
    }
}

/// Reads lines such as `orders,0,120`.
fn plan(text: &str, path: &str, group: &str) -> Thrown<Offsets> {
    let invalid = |message: &str| Exception::new("java.text.ParseException", message);
    if text.is_empty() {
        return Err(invalid("Error parsing reset plan CSV file. It is empty,"));
    }
    let mut plan = files::offsets::read(text, path, Some(group)).map_err(|why| {
        invalid(&format!("Reset plan CSV file is not following the format `TOPIC,PARTITION,OFFSET`. {why}"))
    })?;
    Ok(plan.remove(group).unwrap_or_default())
}

/// Refuses a plan for other partitions than those of the input. The state of the application is deleted next,
/// and a partition that keeps its offset would not bring its part back.
fn check_plan(plan: &Offsets, input: &[TopicPartition]) -> Thrown<()> {
    if let Some(missing) = input.iter().find(|partition| !plan.contains_key(*partition)) {
        return Err(Exception::illegal_argument(format!("The reset plan has no offset for {missing}")));
    }
    match plan.keys().find(|partition| !input.contains(*partition)) {
        Some(other) => {
            Err(Exception::illegal_argument(format!("{other} is not a partition of an input topic")))
        }
        None => Ok(()),
    }
}

/// Deletes the topics that the application has created for itself.
async fn delete_internal(options: &Options, admin: &Admin, known: &[&str]) -> Thrown<()> {
    let prefix = format!("{}-", options.text("application-id")?);
    let named = [options.listed("input-topics"), options.listed("intermediate-topics")].concat();
    let is_own = |topic: &&str| !named.contains(topic) && topic.starts_with(&prefix) && is_internal(topic);
    let mut inferred: Vec<&str> = known.iter().copied().filter(is_own).collect();
    inferred.sort_unstable();

    let specified = options.listed("internal-topics");
    let (what, chosen) = if specified.is_empty() {
        ("inferred", inferred)
    } else if specified.iter().all(|topic| inferred.contains(topic)) {
        ("specified", specified)
    } else {
        return Err(Exception::illegal_argument(
            "Invalid topic specified in the --internal-topics option. Ensure that the topics specified are all internal \
             topics. Do a dry run without the --internal-topics option to see the list of all internal topics that can be \
             deleted.",
        ));
    };

    screen::out(format!("Deleting {what} internal topics [{}]", chosen.join(", ")));
    if !options.has("dry-run") && !chosen.is_empty() {
        let mut is_done = true;
        for (topic, result) in admin.delete_topics(&chosen).await? {
            if let Err(error) = result {
                is_done = false;
                screen::err(format!("ERROR: deleting topic {topic}"));
                screen::err(Exception::from(error).trace());
            }
        }
        if !is_done {
            let message = "Encountered an error deleting one or more topics";
            return Err(Exception::runtime(message));
        }
    }

    screen::out("Done.");
    Ok(())
}

/// Whether a name looks like that of a topic which an application creates for itself.
pub(super) fn is_internal(topic: &str) -> bool {
    let is_numbered = |part: &str| {
        let number = topic.strip_suffix("-topic").and_then(|rest| rest.rsplit_once(part));
        number.is_some_and(|(before, number)| {
            !before.is_empty() && !number.is_empty() && number.bytes().all(|digit| digit.is_ascii_digit())
        })
    };
    INTERNAL.iter().any(|end| topic.ends_with(end)) || NUMBERED.into_iter().any(is_numbered)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_a_member_that_already_left_succeeds() {
        let failed = |code| (String::new(), Err(client::Error::Missing { what: String::new(), code }));
        assert!(check_removed(Each::from_iter([failed(ErrorCode::UNKNOWN_MEMBER_ID)])).is_ok());
        assert!(check_removed(Each::from_iter([failed(ErrorCode::FENCED_INSTANCE_ID)])).is_err());
    }

    #[test]
    fn internal_topics_are_recognized_by_their_suffix() {
        for topic in ["app-counts-changelog", "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000007-topic"] {
            assert!(is_internal(topic), "{topic}");
        }
        assert!(!is_internal("app-orders") && !is_internal("a-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-x-topic"));
    }

    /// An offset outside the partition's range is also clamped to that range.
    #[test]
    fn reset_plan_requires_an_offset_in_every_row() {
        let plan = |text: &str| plan(text, "file", "app");
        assert_eq!(plan("a,0,7\na,1,8\n").unwrap().len(), 2);
        assert!(plan("a,0").is_err() && plan("").is_err());
        assert_eq!((limited(5, 2, 9), limited(1, 2, 9), limited(12, 2, 9)), (5, 2, 9));
    }

    #[test]
    fn plan_must_cover_exactly_the_input_partitions() {
        let input = [TopicPartition::new("a", 0), TopicPartition::new("a", 1)];
        let fits = |text: &str| check_plan(&plan(text, "file", "app").unwrap(), &input).is_ok();
        assert!(fits("a,0,7\na,1,8"));
        assert!(!fits("a,0,7") && !fits("a,0,7\na,1,8\nb,0,1"));
    }
}
