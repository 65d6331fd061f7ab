//! `kafka-streams-groups --describe`: the lag of applications, their members, or their state.

use std::collections::{BTreeMap, BTreeSet};

use client::{Admin, OffsetAt, StreamsGroupDescription, StreamsGroupMember, StreamsTasks, TopicPartition};

use crate::args::jopt::Options;
use crate::java::exception::Thrown;
use crate::output::listing::{JSON, Listing};
use crate::output::table::{Shown, Table};

/// Describes these groups, in their order.
pub(super) async fn describe(options: &Options, admin: &Admin, groups: &[String]) -> Thrown<()> {
    let is_verbose = options.has("verbose");
    let mut listing = Listing::new(options.has(JSON));

    for id in groups {
        for (_, group) in admin.describe_streams_groups(&[id]).await.all()? {
            let table = if options.has("members") {
                (!group.members.is_empty()).then(|| members(&group, is_verbose))
            } else if options.has("state") {
                let nodes = admin.describe_cluster().await?.nodes;
                let node = nodes.iter().find(|node| node.id == group.coordinator);
                let coordinator =
                    node.map(|node| Shown(format!("{}:{} ({})", node.host, node.port, node.id), node.id));
                Some(state(&group, coordinator, is_verbose))
            } else if group.members.is_empty() {
                None
            } else {
                Some(offsets(admin, &group, is_verbose).await?)
            };

            if let Some(table) = table {
                if group.state == "Empty" {
                    let group = &group.id;
                    listing.remark(format!("\nError: Streams group '{group}' has no active members."));
                }
                listing.table("", &table, " ");
            }
        }
    }

    listing.end();
    Ok(())
}

fn members(group: &StreamsGroupDescription, is_verbose: bool) -> Table {
    let all = || group.members.iter();
    let mut table = Table::default();
    table.column("GROUP", 15, all().map(|_| &group.id));
    if is_verbose {
        table.column("TARGET-ASSIGNMENT-EPOCH", 25, all().map(|_| group.target_epoch));
        // Kafka leaves out the space after this column.
        table.column("TOPOLOGY-EPOCH", 14, all().map(|_| group.topology_epoch));
    }
    table.column("MEMBER", 15, all().map(|member| &member.id));
    if is_verbose {
        let protocol = |member: &StreamsGroupMember| if member.is_classic { "classic" } else { "streams" };
        table.column("MEMBER-PROTOCOL", 15, all().map(protocol));
        table.column("MEMBER-EPOCH", 15, all().map(|member| member.epoch));
    }
    table.column("PROCESS", 15, all().map(|member| &member.process_id));
    table.column("CLIENT-ID", 15, all().map(|member| &member.client_id));
    let assignment = |member: &StreamsGroupMember| {
        let target = if is_verbose { tasks(&member.target, "TARGET-") } else { String::new() };
        tasks(&member.tasks, "") + &target
    };
    table.column("ASSIGNMENTS", 0, all().map(assignment));
    table
}

/// Tasks in short, such as `ACTIVE: 0:[1,2]; STANDBY: 1:[0]; `.
fn tasks(tasks: &StreamsTasks, prefix: &str) -> String {
    let mut text = String::new();
    for (role, tasks) in [("ACTIVE", &tasks.active), ("STANDBY", &tasks.standby), ("WARMUP", &tasks.warmup)] {
        if !tasks.is_empty() {
            text.push_str(&format!("{prefix}{role}: "));
        }
        for (subtopology, partitions) in tasks {
            let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
            text.push_str(&format!("{subtopology}:[{}]; ", partitions.join(",")));
        }
    }
    text
}

fn state(group: &StreamsGroupDescription, coordinator: Option<Shown<i32>>, is_verbose: bool) -> Table {
    let mut table = Table::default();
    table.column("GROUP", 15, [&group.id]);
    table.column("COORDINATOR (ID)", 25, [coordinator]);
    table.column("STATE", 25, [&group.state]);
    if is_verbose {
        table.column("GROUP-EPOCH", 15, [group.epoch]);
        table.column("TARGET-ASSIGNMENT-EPOCH", 25, [group.target_epoch]);
    }
    table.column("#MEMBERS", 0, [group.members.len()]);
    table
}

/// The partitions that the members read.
fn partitions(group: &StreamsGroupDescription) -> BTreeSet<TopicPartition> {
    let mut all = BTreeSet::new();
    for (subtopology, partitions) in group.members.iter().flat_map(|member| &member.tasks.active) {
        let parts = group.subtopologies.iter().filter(|part| part.id == *subtopology);
        for topic in parts.flat_map(|part| part.sources.iter().chain(&part.repartition_sources)) {
            all.extend(partitions.iter().map(|partition| TopicPartition::new(&**topic, *partition)));
        }
    }
    all
}

async fn offsets(admin: &Admin, group: &StreamsGroupDescription, is_verbose: bool) -> Thrown<Table> {
    let partitions = partitions(group);
    let mut found: Vec<BTreeMap<TopicPartition, i64>> = Vec::new();
    for at in [OffsetAt::Earliest, OffsetAt::Latest] {
        let queries = partitions.iter().map(|partition| (partition.clone(), at));
        let offsets = admin.list_offsets(queries).await.all()?.into_iter();
        found.push(offsets.filter_map(|(partition, found)| Some((partition, found.offset?))).collect());
    }

    let committed = admin.committed(&group.id, None).await?;
    let rows = || partitions.iter();
    let offset = |partition: &TopicPartition| committed.get(partition).map(|committed| committed.offset);
    let end = |partition: &TopicPartition| found[1].get(partition).copied().unwrap_or_default();
    let start = |partition: &TopicPartition| found[0].get(partition).copied().unwrap_or_default();
    let lag = |partition| end(partition) - offset(partition).unwrap_or_else(|| start(partition));

    let mut table = Table::default();
    table.column("GROUP", 15, rows().map(|_| &group.id));
    table.column("TOPIC", 15, rows().map(|partition| &partition.topic));
    table.column("PARTITION", 10, rows().map(|partition| partition.partition));
    if is_verbose {
        let epoch = |partition| committed.get(partition).and_then(|committed| committed.leader_epoch);
        table.column("CURRENT-OFFSET", 15, rows().map(offset));
        table.column("LEADER-EPOCH", 15, rows().map(epoch));
        table.column("LOG-END-OFFSET", 15, rows().map(end));
    }
    table.column("OFFSET-LAG", 0, rows().map(lag));
    Ok(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_are_grouped_by_role_and_subtopology() {
        let active = vec![("0".to_owned(), vec![1, 2]), ("1".to_owned(), vec![0])];
        let all = {
            let mut tasks = StreamsTasks::default();
            tasks.active = active;
            tasks.standby = vec![("1".to_owned(), vec![3])];
            tasks
        };
        assert_eq!(tasks(&all, ""), "ACTIVE: 0:[1,2]; 1:[0]; STANDBY: 1:[3]; ");
        assert_eq!(tasks(&StreamsTasks::default(), "TARGET-"), "");
    }
}
