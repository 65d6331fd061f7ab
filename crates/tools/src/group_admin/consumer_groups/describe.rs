//! `kafka-consumer-groups --describe`: the offsets and the lag of groups, their members, or their state.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use client::{Admin, Committed, GroupDescription, GroupMember, Node, OffsetAt, TopicPartition};
use serde_json::Value;

use crate::args::jopt::Options;
use crate::group_admin::common::assignment;
use crate::group_admin::common::error;
use crate::group_admin::leaders;
use crate::java::exception::Thrown;
use crate::java::hash_order;
use crate::output::listing::{JSON, Listing};
use crate::output::table::{Shown, Table};
use crate::output::{json, screen};

/// Describes these groups.
pub(super) async fn describe(options: &Options, admin: &Admin, groups: &[String]) -> Thrown<()> {
    let ids: Vec<&str> = groups.iter().map(String::as_str).collect();
    let groups: BTreeMap<String, GroupDescription> =
        admin.describe_groups(&ids).await.all()?.into_iter().collect();

    let is_verbose = options.has("verbose");
    let mut listing = Listing::new(options.has(JSON));
    if options.has("members") {
        for group in groups.values() {
            report_state(group);
            listing.table("\n", &members(group, is_verbose), " ");
        }
    } else if options.has("state") {
        let nodes = admin.describe_cluster().await?.nodes;
        for group in groups.values() {
            if !report_state(group) {
                continue;
            }
            let coordinator = nodes.iter().find(|node| node.id == group.coordinator);
            listing.table("\n", &state(group, coordinator, is_verbose), " ");
        }
    } else {
        for group in groups.values() {
            let offsets = Offsets::read(admin, group).await?;
            if report_state(group) && !offsets.rows.is_empty() {
                listing.table("\n", &offsets.table(is_verbose), " ");
            }
        }
    }

    listing.end();
    Ok(())
}

/// Says what is special about the state of a group. Returns whether the group exists.
fn report_state(group: &GroupDescription) -> bool {
    let id = &group.id;
    match group.state.as_str() {
        "Dead" => error(format!("Consumer group '{id}' does not exist.")),
        "Empty" => screen::err(format!("\nConsumer group '{id}' has no active members.")),
        "PreparingRebalance" | "CompletingRebalance" | "Assigning" | "Reconciling" => {
            screen::err(format!("\nWarning: Consumer group '{id}' is rebalancing."));
        }
        _ => {}
    }
    group.state != "Dead"
}

/// How far a group is in its partitions.
struct Offsets<'a> {
    group: &'a GroupDescription,
    rows: Vec<Row<'a>>,
}

struct Row<'a> {
    partition: TopicPartition,
    committed: Option<Committed>,
    end: Option<i64>,
    /// The member that reads the partition.
    member: Option<&'a GroupMember>,
}

impl<'a> Offsets<'a> {
    async fn read(admin: &Admin, group: &'a GroupDescription) -> Thrown<Self> {
        let mut committed = admin.committed(&group.id, None).await?;
        let members = group.members.iter().flat_map(|member| &member.partitions);
        let all: BTreeSet<TopicPartition> = committed.keys().chain(members).cloned().collect();

        let offline = leaders::offline(admin, &all).await?;
        let ends = all.difference(&offline).map(|partition| (partition.clone(), OffsetAt::Latest));
        let ends: BTreeMap<TopicPartition, _> = admin.list_offsets(ends).await.all()?.into_iter().collect();

        let mut members: Vec<&GroupMember> = group.members.iter().collect();
        members.sort_by_key(|member| Reverse(member.partitions.len()));

        let mut rows = Vec::new();
        let mut add = |mut partitions: Vec<(TopicPartition, Option<Committed>)>, member| {
            partitions.sort_by_key(|(partition, _)| partition.partition);
            hash_order::sort(&mut partitions, hash_order::DEFAULT, |(partition, _)| partition.clone());
            rows.extend(partitions.into_iter().map(|(partition, committed)| {
                let end = ends.get(&partition).and_then(|end| end.offset);
                Row { partition, committed, end, member }
            }));
        };

        for member in members {
            let partitions = member.partitions.iter().map(|p| (p.clone(), committed.remove(p)));
            add(partitions.collect(), Some(member));
        }
        add(committed.into_iter().map(|(partition, committed)| (partition, Some(committed))).collect(), None);
        Ok(Self { group, rows })
    }

    fn table(&self, is_verbose: bool) -> Table {
        let rows = || self.rows.iter();
        let offset = |row: &Row| row.committed.as_ref().map(|committed| committed.offset);
        let mut table = Table::default();
        table.column("GROUP", 15, rows().map(|_| &self.group.id));
        table.column("TOPIC", 15, rows().map(|row| &row.partition.topic));
        table.column("PARTITION", 10, rows().map(|row| row.partition.partition));
        if is_verbose {
            let epoch = |row: &Row| row.committed.as_ref().and_then(|committed| committed.leader_epoch);
            table.column("LEADER-EPOCH", 15, rows().map(epoch));
        }
        table.column("CURRENT-OFFSET", 15, rows().map(offset));
        table.column("LOG-END-OFFSET", 15, rows().map(|row| row.end));
        let lag = |row: &Row| offset(row).and_then(|offset| Some(row.end? - offset));
        table.column("LAG", 15, rows().map(lag));
        let of_member = |part: fn(&GroupMember) -> &String| rows().map(move |row| row.member.map(part));
        table.column("CONSUMER-ID", 15, of_member(|member| &member.id));
        table.column("HOST", 15, of_member(|member| &member.host));
        table.column("CLIENT-ID", 0, of_member(|member| &member.client_id));
        table
    }
}

fn members(group: &GroupDescription, is_verbose: bool) -> Table {
    let all = || group.members.iter();
    let mut table = Table::default();
    table.column("GROUP", 15, all().map(|_| &group.id));
    table.column("CONSUMER-ID", 15, all().map(|member| &member.id));
    if all().any(|member| member.instance_id.is_some()) {
        let instance_id = |member: &GroupMember| member.instance_id.clone().unwrap_or_default();
        table.column("GROUP-INSTANCE-ID", 17, all().map(instance_id));
    }
    table.column("HOST", 15, all().map(|member| &member.host));
    table.column("CLIENT-ID", 15, all().map(|member| &member.client_id));
    table.column("#PARTITIONS", 15, all().map(|member| member.partitions.len()));
    if is_verbose {
        table.column("CURRENT-EPOCH", 15, all().map(|member| member.epoch));
        table.column("CURRENT-ASSIGNMENT", 20, all().map(|member| assigned(&member.partitions)));
        table.column("TARGET-EPOCH", 15, all().map(|_| group.target_epoch));
        table.column("TARGET-ASSIGNMENT", 20, all().map(|member| assigned(&member.target)));
        let has = |upgraded: bool| all().any(|member| member.is_upgraded == Some(upgraded));
        if has(true) && has(false) {
            table.column("UPGRADED", 0, all().map(|member| member.is_upgraded));
        }
    }
    table
}

fn assigned(partitions: &[TopicPartition]) -> Shown<Value> {
    let text = if partitions.is_empty() { "-".to_owned() } else { assignment(partitions) };
    Shown(text, json::by_topic(partitions))
}

fn state(group: &GroupDescription, coordinator: Option<&Node>, is_verbose: bool) -> Table {
    let coordinator =
        coordinator.map(|node| Shown(format!("{}:{}  ({})", node.host, node.port, node.id), node.id));
    let assignor = Some(&group.assignor).filter(|assignor| !assignor.is_empty());
    let mut table = Table::default();
    table.column("GROUP", 15, [&group.id]);
    table.column("COORDINATOR (ID)", 25, [coordinator]);
    table.column("ASSIGNMENT-STRATEGY", 20, [assignor]);
    table.column("STATE", 20, [&group.state]);
    if is_verbose {
        table.column("GROUP-EPOCH", 15, [group.epoch]);
        table.column("TARGET-ASSIGNMENT-EPOCH", 25, [group.target_epoch]);
    }
    table.column("#MEMBERS", 0, [group.members.len()]);
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignment_is_sorted_and_grouped_by_topic() {
        let partitions = [("b", 2).into(), ("a", 10).into(), ("a", 9).into()];
        assert_eq!(assignment(&partitions), "a:9,10;b:2");
        assert_eq!(assigned(&[]).0, "-");
    }
}
