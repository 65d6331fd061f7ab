//! `kafka-consumer-groups`: lists, describes and deletes groups of consumers, and changes their offsets.

pub(crate) mod delete_offsets;
mod describe;
mod plan;
pub(crate) mod reset;

use client::{Admin, GroupListing, TopicPartition};
use regex::Regex;

use self::reset::{Kind, Movable};
use super::common::{GroupTool, check_describe, error, quoted};
use crate::args::jopt::{Exit, Options, Usage, parts, usage_error};
use crate::args::option::{Arity, Opt, Values};
use crate::connect;
use crate::group_admin::group_options;
use crate::group_admin::group_type;
use crate::java::exception::{Exception, Thrown};
use crate::java::hash_order;
use crate::output::listing::{JSON, Listing};
use crate::output::screen;
use crate::output::table::Table;

pub(crate) const USAGE: Usage = Usage {
    about: "Inspects and deletes consumer groups, and changes their committed offsets. Choose one of \
            --list, --describe, --delete, --reset-offsets, --delete-offsets and --validate-regex.",
    options: &[
        Opt::flag("list", "Print the IDs of the groups."),
        Opt::flag(
            "describe",
            "Print the offsets and the lag of groups, or what --members or --state selects.",
        ),
        Opt::flag("delete", "Delete groups that have no members, with their offsets."),
        Opt::flag(
            "reset-offsets",
            "Move the offsets of groups that have no members. Without --execute, this is a dry run.",
        ),
        Opt::flag("delete-offsets", "Delete the offsets of one group for --topic."),
        Opt::text(
            "validate-regex",
            "REGEX",
            "Check the syntax of a subscription pattern. This needs no broker.",
        ),
        Opt::text("group", "ID", "A group. Can be repeated.").values(Values::Groups),
        Opt::flag("all-groups", "Every consumer group, instead of --group."),
        Opt::text(
            "topic",
            "NAME[:N,...]",
            "A topic, or some of its partitions, such as orders:0,1. Can be repeated.",
        )
        .values(Values::Topics),
        Opt::flag("all-topics", "With --reset-offsets: every partition for which the group has an offset."),
        group_options::OFFSETS,
        group_options::MEMBERS,
        group_options::STATE.arity(Arity::ZeroOrOne),
        Opt::text(
            "type",
            "TYPE,...",
            "With --list: show each group's type, and filter by classic or consumer if given.",
        )
        .arity(Arity::ZeroOrOne),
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
        Opt::BOOTSTRAP_SERVER,
        Opt::COMMAND_CONFIG,
        group_options::TIMEOUT.default("30000"),
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-consumer-groups --bootstrap-server localhost:9092 --describe --group billing",
        "kafka-consumer-groups --bootstrap-server localhost:9092 --reset-offsets --group billing \
         --topic orders --to-earliest --execute",
    ],
};

const DRY_RUN: &str = "WARN: No action will be performed as the --execute option is missing. In a future major release, the \
                       default behavior of this command will be to prompt the user before executing the reset rather than \
                       doing a dry run. You should add the --dry-run option explicitly if you are scripting this command \
                       and want to keep the current default behavior without prompting.";

const TOOL: GroupTool = GroupTool {
    kind: "consumer",
    usage: USAGE,
    states: &[
        "PreparingRebalance",
        "CompletingRebalance",
        "Stable",
        "Dead",
        "Empty",
        "Assigning",
        "Reconciling",
    ],
    check,
    is_misuse: |exception| exception.is("IllegalArgumentException"),
    // Apache Kafka's tool ends without an error too.
};

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    TOOL.run(arguments, act).await
}

/// The things that the tool can do.
const ACTIONS: [&str; 6] =
    ["list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"];

/// Checks that the options fit together.
fn check(options: &Options) -> Result<(), Exit> {
    options.only_with(&["members", "offsets", "verbose"], &["describe"])?;
    options.only_with(&["state"], &["describe", "list"])?;
    options.only_with(&["type"], &["list"])?;
    if !options.has("validate-regex") {
        options.require(&["bootstrap-server"])?;
    }

    let has_group = options.has("group") || options.has("all-groups");
    for action in ["describe", "delete", "reset-offsets"] {
        if action == "reset-offsets" && options.has(action) {
            check_reset(options)?;
        }
        if options.has(action) && !has_group {
            return usage_error(format!(
                "Option [{action}] takes one of these options: [all-groups], [group]"
            ));
        }
    }
    check_describe(options)?;

    if options.has("delete") && options.has("topic") {
        let message = "The consumer does not support topic-specific offset deletion from a consumer group.";
        return usage_error(message);
    }
    if options.has("delete-offsets") && !(options.has("group") && options.has("topic")) {
        return usage_error("Option [delete-offsets] takes the following options: [topic], [group]");
    }

    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("topic", &["describe", "list"])?;
    if options.count(&ACTIONS) != 1 {
        let actions = ACTIONS.map(|action| format!("--{action}")).join(", ");
        return usage_error(format!("Command must include exactly one action: {actions}"));
    }
    Ok(())
}

fn check_reset(options: &Options) -> Result<(), Exit> {
    if options.has("dry-run") && options.has("execute") {
        let message = "Option [reset-offsets] only accepts one of [execute] and [dry-run]";
        return usage_error(message);
    }
    if !options.has("dry-run") && !options.has("execute") {
        screen::err(DRY_RUN);
    }
    options.exclusive(&reset::SCENARIOS)
}

async fn act(options: &Options) -> Result<(), Exit> {
    if let Some(expression) = options.value("validate-regex")? {
        validate(expression);
        return Ok(());
    }

    let admin = connect::to_groups(options)?;
    if options.has("list") {
        return Ok(list(options, &admin).await?);
    }

    let groups = if options.has("all-groups") {
        consumer_groups(&admin).await?.into_iter().map(|group| group.id).collect()
    } else {
        options.values("group").into_iter().map(str::to_owned).collect::<Vec<_>>()
    };

    if options.has("describe") {
        describe::describe(options, &admin, &groups).await?;
    } else if options.has("delete") {
        delete(&admin, &groups).await;
    } else if options.has("reset-offsets") {
        reset::reset(options, &admin, movable(&admin, &groups).await?, Kind::Consumer).await?;
    } else {
        delete_offsets::delete_offsets(&admin, options.text("group")?, &options.values("topic")).await?;
    }
    Ok(())
}

/// The groups with their states.
async fn movable(admin: &Admin, groups: &[String]) -> Thrown<Vec<Movable>> {
    let ids: Vec<&str> = groups.iter().map(String::as_str).collect();
    let described = admin.describe_groups(&ids).await.into_iter();
    described.map(|(id, group)| Movable::new(id, group.map(|group| group.state), None)).collect()
}

/// What can be wrong with an expression: in the words of our library, and of the one that Apache Kafka uses.
const REASONS: [(&str, &str); 3] = [
    ("unclosed group", "missing closing )"),
    ("unopened group", "unexpected )"),
    ("unclosed character class", "missing closing ]"),
];

/// Says whether consumers can subscribe to an expression.
fn validate(expression: &str) {
    screen::out(match Regex::new(expression) {
        Ok(_) => format!("The regular expression `{expression}` is valid."),
        Err(error) => {
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            let reason =
                REASONS.iter().find(|(ours, _)| *ours == reason).map_or(reason, |(_, theirs)| *theirs);
            format!("The regular expression `{expression}` is invalid: {reason}.")
        }
    });
}

/// The groups whose members are consumers, or that only have offsets.
async fn consumer_groups(admin: &Admin) -> Thrown<Vec<GroupListing>> {
    let groups = admin.list_groups().await?.into_iter();
    Ok(groups.filter(|group| matches!(group.protocol.as_str(), "" | "consumer")).collect())
}

async fn list(options: &Options, admin: &Admin) -> Thrown<()> {
    let with_type = options.has("type");
    let with_state = options.has("state");
    let kinds = chosen(options, "type", "types", &group_type::OF_CONSUMERS)?;
    let states = chosen(options, "state", "state", TOOL.states)?;
    let is_selected = |filter: &[&str], value: &str| filter.is_empty() || filter.contains(&value);

    let mut groups = consumer_groups(admin).await?;
    groups.retain(|group| {
        is_selected(&kinds, group_type::name(&group.kind)) && is_selected(&states, state_name(&group.state))
    });

    let mut listing = Listing::new(options.has(JSON));
    if !with_type && !with_state {
        listing.names(groups.iter().map(|group| &group.id));
        listing.end();
        return Ok(());
    }

    let mut table = Table::default();
    let longest = groups.iter().map(|group| group.id.len()).max().unwrap_or_default();
    table.column("GROUP", longest.max(15) + 10, groups.iter().map(|group| &group.id));
    if with_type {
        table.column("TYPE", 20, groups.iter().map(|group| group_type::name(&group.kind)));
    }
    if with_state {
        table.column("STATE", 20, groups.iter().map(|group| state_name(&group.state)));
    }

    listing.table("", &table, " ");
    listing.end();
    Ok(())
}

fn state_name(state: &str) -> &str {
    if state.is_empty() { "Unknown" } else { state }
}

/// Reads `--type classic,consumer` or `--state stable`. Without a value, everything is wanted.
fn chosen(options: &Options, option: &str, what: &str, valid: &[&'static str]) -> Thrown<Vec<&'static str>> {
    let Some(list) = options.value(option)?.filter(|list| !list.is_empty()) else { return Ok(Vec::new()) };
    let find = |name: &str| {
        let known = valid.iter().find(|valid| valid.eq_ignore_ascii_case(name.trim())).copied();
        let plural = format!("{option}s");
        known.ok_or_else(|| {
            let valid = valid.join(", ");
            let message = format!("Invalid {what} list '{list}'. Valid {plural} are: {valid}");
            Exception::illegal_argument(message)
        })
    };
    parts(list).map(find).collect()
}

async fn delete(admin: &Admin, groups: &[String]) {
    let ids: Vec<&str> = groups.iter().map(String::as_str).collect();
    let mut results: Vec<_> = admin.delete_groups(&ids).await.into_iter().collect();
    hash_order::sort(&mut results, hash_order::DEFAULT, |(group, _)| group.clone());
    let deleted = quoted(results.iter().filter(|(_, result)| result.is_ok()).map(|(group, _)| group));
    let failed = results.into_iter().filter_map(|(group, result)| Some((group, result.err()?.into())));
    TOOL.print_deletion(&deleted, failed.collect());
}

/// Reads `--topic orders:0,1`. `None`: all partitions of the topic are meant.
fn partitions_of(topic: &str) -> Thrown<Option<Vec<TopicPartition>>> {
    let Some((name, partitions)) = topic.split_once(':') else { return Ok(None) };
    if partitions.is_empty() || partitions.contains(':') {
        let message = format!("Invalid topic arg '{topic}', expected topic name and partitions");
        return Err(Exception::illegal_argument(message));
    }
    let partition = |index: &str| {
        let invalid = || format!("Invalid partition '{index}' specified in topic arg '{topic}''");
        let index = index.parse().map_err(|_| Exception::illegal_argument(invalid()))?;
        Ok(TopicPartition::new(name, index))
    };
    parts(partitions).map(partition).collect::<Thrown<_>>().map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_argument_can_list_partitions() {
        assert_eq!(partitions_of("orders").unwrap(), None);
        assert_eq!(
            partitions_of("orders:0,2").unwrap(),
            Some(vec![("orders", 0).into(), ("orders", 2).into()])
        );
        assert!(partitions_of("orders:").is_err() && partitions_of("orders:x").is_err());
    }
}
