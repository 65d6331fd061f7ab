//! `kafka-streams-groups`: lists, describes and deletes streams groups (KIP-1071), and changes their offsets.
//!
//! Options and output are those of Apache Kafka 4.2. The tool of 4.1 always describes the first group.

mod delete;
mod describe;
mod topology;

use std::collections::BTreeSet;

use client::{Admin, StreamsGroupDescription};

use super::common::{ACTIONS, GroupTool, check_describe, error};
use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::{Arity, Opt, Values};
use crate::connect;
use crate::group_admin::consumer_groups::delete_offsets::delete_offsets;
use crate::group_admin::consumer_groups::reset::{self, Kind, Movable, SCENARIOS};
use crate::group_admin::group_options;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};

pub(crate) const USAGE: Usage = Usage {
    about: "Inspects and deletes streams groups (KIP-1071), and changes their committed offsets. \
            Choose one of --list, --describe, --delete, --reset-offsets and --delete-offsets.",
    options: &[
        Opt::flag("list", "Print the IDs of the streams groups."),
        Opt::flag("describe", "Print the lag of groups, or what --members, --state or --topology selects."),
        Opt::flag("delete", "Delete groups that have no members."),
        Opt::flag(
            "reset-offsets",
            "Move the offsets of groups that have no members. Needs --dry-run or --execute.",
        ),
        Opt::flag("delete-offsets", "Delete the offsets of one group for its input topics."),
        Opt::text("group", "ID", "A streams group.").values(Values::Groups),
        Opt::flag("all-groups", "Every streams group, instead of --group."),
        Opt::text(
            "input-topic",
            "NAME[:N,...]",
            "An input topic, or some of its partitions, such as orders:0,1. Can be repeated.",
        )
        .values(Values::Topics),
        Opt::flag("all-input-topics", "Every input topic of the group, instead of --input-topic."),
        group_options::OFFSETS,
        group_options::MEMBERS,
        group_options::STATE.arity(Arity::ZeroOrOne),
        Opt::flag(
            "topology",
            "With --describe: print the application's topology. This fails against minikafka brokers, \
             which do not store it.",
        )
        .newer(),
        group_options::VERBOSE,
        group_options::TO_EARLIEST,
        group_options::TO_LATEST,
        group_options::TO_CURRENT,
        group_options::TO_OFFSET,
        group_options::SHIFT_BY,
        group_options::TO_DATETIME,
        group_options::BY_DURATION,
        group_options::FROM_FILE,
        group_options::DRY_RUN,
        group_options::EXECUTE,
        group_options::EXPORT,
        Opt::text(
            "delete-internal-topic",
            "NAME",
            "With --reset-offsets --execute: also delete this topic. Can be repeated.",
        ),
        Opt::flag(
            "delete-all-internal-topics",
            "With --delete or --reset-offsets --execute: also delete the group's changelog and \
             repartition topics.",
        ),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        group_options::TIMEOUT.default("30000"),
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-streams-groups --bootstrap-server localhost:9092 --list --state",
        "kafka-streams-groups --bootstrap-server localhost:9092 --reset-offsets --group wordcount \
         --input-topic orders --to-earliest --dry-run",
    ],
};

const TOOL: GroupTool = GroupTool {
    kind: "streams",
    usage: USAGE,
    states: &["Dead", "Stable", "Empty", "NotReady", "Assigning", "Reconciling"],
    check,
    is_misuse: Exception::is_about_arguments,
};

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    TOOL.run(arguments, act).await
}

/// Checks that the options fit together.
fn check(options: &Options) -> Result<(), Exit> {
    options.only_with(&["members", "offsets", "topology", "verbose"], &["describe"])?;
    options.only_with(&["state"], &["describe", "list"])?;
    options.require(&["bootstrap-server"])?;

    let has_group = options.has("group") || options.has("all-groups");
    let has_topic = options.has("input-topic") || options.has("all-input-topics");
    for action in ["describe", "delete", "reset-offsets"] {
        if options.has(action) && !has_group {
            return usage_error(format!(
                "Option [{action}] takes one of these options: [all-groups], [group]"
            ));
        }
    }
    check_describe(options)?;

    if options.has("delete") && has_topic {
        return usage_error(
            "Kafka Streams does not support topic-specific offset deletion from a streams group.",
        );
    }
    if options.has("delete-offsets") {
        if !has_topic || !options.has("group") {
            let topics = "[all-input-topics], [input-topic]";
            return usage_error(format!(
                "Option [delete-offsets] takes the [group] and one of these options: {topics}"
            ));
        }
        let groups = options.values("group");
        if groups.len() > 1 {
            let found = groups.join(", ");
            return usage_error(format!(
                "Option [delete-offsets] supports only one [group] at a time, but found: [{found}]"
            ));
        }
    }

    check_reset(options)?;
    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("input-topic", &["describe", "list"])?;
    if options.count(&ACTIONS) != 1 {
        return usage_error(
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets.",
        );
    }
    Ok(())
}

fn check_reset(options: &Options) -> Result<(), Exit> {
    let resets = options.has("reset-offsets");
    let executes = options.has("execute");
    if resets && options.has("dry-run") == executes {
        return usage_error(match executes {
            true => "Option [reset-offsets] only accepts one of [execute] and [dry-run]",
            false => "Option [reset-offsets] takes the option: [execute] or [dry-run]",
        });
    }
    if !resets && (executes || options.has("dry-run")) {
        return usage_error("Only Option [reset-offsets] accepts [execute] or [dry-run]");
    }

    options.exclusive(&SCENARIOS)?;
    if options.has("delete-all-internal-topics") && !options.has("delete") && !(resets && executes) {
        return usage_error(match resets {
            true => "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
            false => {
                "Option [delete-all-internal-topics] takes one of these options: [delete], [reset-offsets]"
            }
        });
    }
    if options.has("delete-internal-topic") && !(resets && executes) {
        return usage_error("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.");
    }
    Ok(())
}

async fn act(options: &Options) -> Result<(), Exit> {
    let admin = connect::to_groups(options)?;
    if options.has("list") {
        return Ok(TOOL.list(options, &admin).await?);
    }
    let groups = TOOL.chosen(options, &admin).await?;
    if options.has("topology") {
        if !topology::describe(admin.client(), &groups, Listing::new(options.has(JSON))).await? {
            return Err(Exit::Failed);
        }
    } else if options.has("describe") {
        describe::describe(options, &admin, &groups).await?;
    } else if options.has("delete") {
        delete::delete(options, &admin, &groups).await?;
    } else if options.has("reset-offsets") {
        reset_offsets(options, &admin, &groups).await?;
    } else {
        forget_offsets(options, &admin, &groups[0]).await?;
    }
    Ok(())
}

/// The topics that an application reads, without its own.
fn input_topics(group: &StreamsGroupDescription) -> BTreeSet<String> {
    group.subtopologies.iter().flat_map(|part| &part.sources).cloned().collect()
}

async fn reset_offsets(options: &Options, admin: &Admin, groups: &[String]) -> Result<(), Exit> {
    let ids: Vec<&str> = groups.iter().map(String::as_str).collect();
    let mut movable = Vec::new();
    let mut internal = Vec::new();
    for (id, group) in admin.describe_streams_groups(&ids).await {
        if let Ok(group) = &group
            && group.state == "Empty"
            && options.has("delete-all-internal-topics")
        {
            internal.extend(delete::internal_topics(group));
        }
        let topics = group.as_ref().ok().map(input_topics);
        movable.push(Movable::new(id, group.map(|group| group.state), topics)?);
    }
    internal.extend(options.values("delete-internal-topic").into_iter().map(str::to_owned));
    reset::reset(options, admin, movable, Kind::Streams).await?;
    if !internal.is_empty()
        && let Err(failed) = delete::delete_topics(admin, &internal).await
    {
        error(format!("Deleting internal topics failed due to {}", failed.message()));
    }
    Ok(())
}

async fn forget_offsets(options: &Options, admin: &Admin, group: &str) -> Thrown<()> {
    if !options.has("all-input-topics") {
        return delete_offsets(admin, group, &options.values("input-topic")).await;
    }
    let described = admin.describe_streams_groups(&[group]).await.all()?;
    let topics: BTreeSet<String> = described.iter().flat_map(|(_, group)| input_topics(group)).collect();
    let committed = admin.committed(group, None).await?.into_keys();
    let partitions = committed.filter(|partition| topics.contains(&partition.topic));
    let partitions: Vec<String> =
        partitions.map(|partition| format!("{}:{}", partition.topic, partition.partition)).collect();
    delete_offsets(admin, group, &partitions.iter().map(String::as_str).collect::<Vec<_>>()).await
}
