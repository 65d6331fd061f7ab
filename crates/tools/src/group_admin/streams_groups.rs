//! `kafka-streams-groups`: lists, describes and deletes streams groups (KIP-1071), and changes their offsets.
//!
//! Options and output are those of Apache Kafka 4.2. The tool of 4.1 always describes the first group.

mod delete;
mod describe;
mod topology;

use std::collections::BTreeSet;

use client::{Admin, StreamsGroupDescription};

use super::common::{ACTIONS, GroupTool, check_describe, error};
use crate::args::jopt::{Exit, Options, usage_error};
use crate::args::newer_options;
use crate::args::usage::Usage;
use crate::connect;
use crate::group_admin::consumer_groups::delete_offsets::delete_offsets;
use crate::group_admin::consumer_groups::reset::{self, Kind, Movable, SCENARIOS};
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};

pub(crate) const USAGE: Usage = Usage::with_json(include_str!("../../usage/kafka-streams-groups.txt"))
    .with_newer(newer_options::STREAMS_GROUPS);
const TOOL: GroupTool = GroupTool {
    kind: "streams",
    usage: USAGE,
    states: &["Dead", "Stable", "Empty", "NotReady", "Assigning", "Reconciling"],
    check,
    is_misuse: Exception::is_about_arguments,
    failure_code: 1,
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
    let (resets, executes) = (options.has("reset-offsets"), options.has("execute"));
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
