//! `kafka-share-groups`: lists, describes and deletes share groups (KIP-932), and changes their offsets.

use std::collections::BTreeMap;

use client::{Admin, ErrorCode, GroupDescription};

use super::common::{ACTIONS, GroupTool, assignment, check_describe, error};
use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::{Arity, Opt, Values};
use crate::connect;
use crate::group_admin::consumer_groups::reset::{self, Kind, Movable};
use crate::group_admin::group_options;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::table::{Shown, Table};
use crate::output::{json, screen};

pub(crate) const USAGE: Usage = Usage {
    about: "Inspects and deletes share groups, and changes their start offsets. Choose one of --list, \
            --describe, --delete, --reset-offsets and --delete-offsets.",
    options: &[
        Opt::flag("list", "Print the IDs of the share groups."),
        Opt::flag(
            "describe",
            "Print the start offsets and the lag of groups, or what --members or --state selects.",
        ),
        Opt::flag("delete", "Delete groups that have no members."),
        Opt::flag(
            "reset-offsets",
            "Move the start offsets of one group that has no members. Needs --dry-run or --execute.",
        ),
        Opt::flag("delete-offsets", "Delete the start offsets of one group for --topic."),
        Opt::text("group", "ID", "A share group.").values(Values::Groups),
        Opt::flag("all-groups", "With --describe or --delete: every share group."),
        Opt::text(
            "topic",
            "NAME[:N,...]",
            "A topic. --reset-offsets also accepts some of its partitions, such as orders:0,1. Can be \
             repeated.",
        )
        .values(Values::Topics),
        Opt::flag(
            "all-topics",
            "With --reset-offsets: every partition for which the group has a start offset.",
        ),
        group_options::OFFSETS,
        group_options::MEMBERS,
        group_options::STATE.arity(Arity::ZeroOrOne),
        group_options::VERBOSE,
        group_options::TO_EARLIEST,
        group_options::TO_LATEST,
        group_options::TO_CURRENT.newer(),
        group_options::TO_OFFSET.newer(),
        group_options::TO_DATETIME,
        group_options::FROM_FILE.newer(),
        group_options::DRY_RUN,
        group_options::EXECUTE,
        group_options::EXPORT.newer(),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG,
        group_options::TIMEOUT.default("30000"),
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-share-groups --bootstrap-server localhost:9092 --describe --group workers --members",
        "kafka-share-groups --bootstrap-server localhost:9092 --reset-offsets --group workers \
         --topic orders --to-earliest --execute",
    ],
};

const TOOL: GroupTool = GroupTool {
    kind: "share",
    usage: USAGE,
    states: &["Dead", "Stable", "Empty"],
    check,
    is_misuse: |exception| exception.is("IllegalArgumentException"),
    // Apache Kafka's tool ends without an error too.
};

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    TOOL.run(arguments, act).await
}

/// Checks that the options fit together.
fn check(options: &Options) -> Result<(), Exit> {
    options.only_with(&["members", "offsets", "verbose"], &["describe"])?;
    options.only_with(&["state"], &["describe", "list"])?;
    options.require(&["bootstrap-server"])?;

    let has_group = options.has("group") || options.has("all-groups");
    if options.has("describe") && !has_group {
        return usage_error("Option [describe] takes one of these options: [all-groups], [group]");
    }
    check_describe(options)?;

    if options.has("delete") {
        if !has_group {
            return usage_error("Option [delete] takes the options [group] or [all-groups]");
        }
        if options.has("group") && options.has("all-groups") {
            return usage_error("Option [delete] takes either [group] or [all-groups], not both.");
        }
        if options.has("topic") {
            return usage_error("Option [delete] does not take the option: [topic]");
        }
    }

    if options.has("delete-offsets") && !(options.has("group") && options.has("topic")) {
        return usage_error("Option [delete-offsets] takes the following options: [topic], [group]");
    }
    if options.has("reset-offsets") {
        check_reset(options)?;
    }

    options.exclude("group", &["all-groups", "list"])?;
    options.exclude("topic", &["describe", "list"])?;
    if options.count(&ACTIONS) != 1 {
        let actions = ACTIONS.map(|action| format!("--{action}")).join(", ");
        return usage_error(format!("Command must include exactly one action: {actions}."));
    }
    Ok(())
}

fn check_reset(options: &Options) -> Result<(), Exit> {
    const SCOPES: &[&str] = &["all-topics", "from-file", "topic"];
    const RESET_TARGETS: &[&str] =
        &["from-file", "to-current", "to-datetime", "to-earliest", "to-latest", "to-offset"];
    let reject = |what: &str| usage_error(format!("Option [reset-offsets] {what}"));
    match (options.has("execute"), options.has("dry-run")) {
        (true, true) => return reject("only accepts one of [execute] and [dry-run]"),
        (false, false) => return reject("takes the option: [execute] or [dry-run]"),
        _ if !options.has("group") => return reject("takes the option: [group]"),
        _ => {}
    }
    for names in [SCOPES, RESET_TARGETS] {
        // Apache Kafka's tool names the later one first.
        let present: Vec<&str> = names.iter().rev().copied().filter(|name| options.has(name)).collect();
        match present.split_first() {
            Some((first, others)) => options.exclude(first, others)?,
            None => return reject(&format!("takes one of these options: [{}]", names.join("], ["))),
        }
    }
    Ok(())
}

async fn act(options: &Options) -> Result<(), Exit> {
    let admin = connect::to_groups(options)?;
    if options.has("list") {
        return Ok(TOOL.list(options, &admin).await?);
    }
    if options.has("reset-offsets") {
        let id = options.text("group")?;
        let described = admin.describe_share_groups(&[id]).await.into_iter();
        let movable = described.map(|(id, group)| Movable::new(id, group.map(|group| group.state), None));
        return reset::reset(options, &admin, movable.collect::<Thrown<_>>()?, Kind::Share).await;
    }
    let groups = TOOL.chosen(options, &admin).await?;
    if options.has("describe") {
        describe(options, &admin, &groups).await?;
    } else if options.has("delete") {
        let (empty, failed) = TOOL.deletable(&admin, &groups, "is not a share group").await?;
        TOOL.delete(&admin, &empty, failed).await;
    } else {
        delete_offsets(&admin, options.text("group")?, &options.values("topic")).await?;
    }
    Ok(())
}

async fn describe(options: &Options, admin: &Admin, groups: &[String]) -> Thrown<()> {
    let ids: Vec<&str> = groups.iter().map(String::as_str).collect();
    let groups: BTreeMap<String, GroupDescription> =
        admin.describe_share_groups(&ids).await.all()?.into_iter().collect();

    let is_verbose = options.has("verbose");
    let mut listing = Listing::new(options.has(JSON));
    if options.has("members") {
        for group in groups.values() {
            if has_rows(group, group.members.len()) {
                listing.table("\n", &members(group, is_verbose), " ");
            }
        }
    } else if options.has("state") {
        let nodes = admin.describe_cluster().await?.nodes;
        for group in groups.values() {
            has_rows(group, 1);
            let node = nodes.iter().find(|node| node.id == group.coordinator);
            let coordinator =
                node.map(|node| Shown(format!("{}:{}  ({})", node.host, node.port, node.id), node.id));
            listing.table("\n", &state(group, coordinator, is_verbose), " ");
        }
    } else {
        for group in groups.values() {
            let starts = admin.share_starts(&group.id).await?;
            let rows = || starts.iter();

            let mut table = Table::default();
            table.column("GROUP", 15, rows().map(|_| &group.id));
            table.column("TOPIC", 15, rows().map(|(partition, _)| &partition.topic));
            table.column("PARTITION", 10, rows().map(|(partition, _)| partition.partition));
            if is_verbose {
                let epoch = rows().map(|(_, start)| start.map(|start| start.leader_epoch));
                table.column("LEADER-EPOCH", 13, epoch);
            }
            let offset = rows().map(|(_, start)| start.map(|start| start.offset));
            table.column("START-OFFSET", 13, offset);
            table.column("LAG", 0, rows().map(|(_, start)| start.and_then(|start| start.lag)));
            listing.table("\n", &table, " ");
        }
    }

    listing.end();
    Ok(())
}

/// Says what is special about the state of a group. Returns whether there is a table to print.
fn has_rows(group: &GroupDescription, rows: usize) -> bool {
    match group.state.as_str() {
        "Dead" => error(format!("Share group '{}' does not exist.", group.id)),
        "Empty" => screen::err(format!("\nShare group '{}' has no active members.", group.id)),
        _ => {}
    }
    group.state != "Dead" && rows > 0
}

fn members(group: &GroupDescription, is_verbose: bool) -> Table {
    let mut all: Vec<_> = group.members.iter().collect();
    all.sort_by(|a, b| a.id.cmp(&b.id));
    let all = || all.iter();
    let mut table = Table::default();
    table.column("GROUP", 15, all().map(|_| &group.id));
    table.column("CONSUMER-ID", 15, all().map(|member| &member.id));
    table.column("HOST", 15, all().map(|member| &member.host));
    table.column("CLIENT-ID", 15, all().map(|member| &member.client_id));
    table.column("#PARTITIONS", 12, all().map(|member| member.partitions.len()));
    if is_verbose {
        table.column("MEMBER-EPOCH", 13, all().map(|member| member.epoch));
    }
    table.column(
        "ASSIGNMENT",
        0,
        all().map(|member| Shown(assignment(&member.partitions), json::by_topic(&member.partitions))),
    );
    table
}

fn state(group: &GroupDescription, coordinator: Option<Shown<i32>>, is_verbose: bool) -> Table {
    let mut table = Table::default();
    table.column("GROUP", 15, [&group.id]);
    table.column("COORDINATOR (ID)", 25, [coordinator]);
    table.column("STATE", 15, [&group.state]);
    if is_verbose {
        table.column("GROUP-EPOCH", 12, [group.epoch]);
        table.column("ASSIGNMENT-EPOCH", 17, [group.target_epoch]);
    }
    table.column("#MEMBERS", 0, [group.members.len()]);
    table
}

async fn delete_offsets(admin: &Admin, group: &str, topics: &[&str]) -> Thrown<()> {
    let results: Vec<(String, client::Result<()>)> = match admin.delete_share_starts(group, topics).await {
        Ok(each) => each.into_iter().collect(),
        Err(failed) => {
            match failed.code() {
                Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                _ => error(Exception::from(failed.clone()).message()),
            }
            topics.iter().map(|topic| ((*topic).to_owned(), Err(failed.clone()))).collect()
        }
    };
    if results.iter().any(|(_, result)| result.is_err()) {
        screen::mark_failed();
    }
    let status = |result: &client::Result<()>| match result {
        Ok(()) => "Successful".to_owned(),
        Err(error) => format!("Error: {}", Exception::from(error.clone()).message()),
    };
    let mut table = Table::default();
    table.column("TOPIC", 15, results.iter().map(|(topic, _)| topic));
    table.column("STATUS", 0, results.iter().map(|(_, result)| status(result)));
    screen::out_text(&format!("\n{}", table.lines(" ")));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignment_is_grouped_by_topic() {
        let partitions = [("a", 9).into(), ("a", 10).into(), ("b", 2).into()];
        assert_eq!(assignment(&partitions), "a:9,10;b:2");
    }
}
