//! Code shared by the tools for consumer, share and streams groups.

use std::collections::{BTreeMap, BTreeSet};

use client::{Admin, ErrorCode, GroupListing, TopicPartition};

use super::group_type;
use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::table::Table;
use crate::output::{advice, screen};

/// The things that such a tool can do.
pub(super) const ACTIONS: [&str; 5] = ["list", "describe", "delete", "reset-offsets", "delete-offsets"];

/// A tool for one type of groups.
pub(super) struct GroupTool {
    /// The type, as ListGroups names it.
    pub(super) kind: &'static str,
    pub(super) usage: Usage,
    /// The states that such a group can have.
    pub(super) states: &'static [&'static str],
    /// Checks that the options fit together.
    pub(super) check: fn(&Options) -> Result<(), Exit>,
    /// Whether an exception is answered with the usage.
    pub(super) is_misuse: fn(&Exception) -> bool,
}

/// Prints what went wrong. The tool goes on.
pub(super) fn error(message: impl std::fmt::Display) {
    screen::failure(format!("\nError: {message}"));
}

impl GroupTool {
    /// Runs the tool.
    pub(super) async fn run(
        &self,
        arguments: &[String],
        act: impl AsyncFnOnce(&Options) -> Result<(), Exit>,
    ) -> Result<(), Exit> {
        let options = Options::read(self.usage, arguments)?;
        (self.check)(&options)?;
        match act(&options).await {
            Err(Exit::Thrown(exception)) if (self.is_misuse)(&exception) => usage_error(exception.message()),
            Err(Exit::Thrown(exception)) => {
                error(format!(
                    "Executing {} group command failed due to {}",
                    self.kind,
                    exception.outer_message()
                ));
                advice::on(&exception);
                screen::err(exception.trace());
                Err(Exit::Failed)
            }
            other => other,
        }
    }

    /// The groups that `--group` or `--all-groups` means.
    pub(super) async fn chosen(&self, options: &Options, admin: &Admin) -> Thrown<Vec<String>> {
        Ok(match options.has("all-groups") {
            true => self.all(admin).await?.into_iter().map(|group| group.id).collect(),
            false => options.values("group").into_iter().map(str::to_owned).collect(),
        })
    }

    /// All groups of this type.
    pub(super) async fn all(&self, admin: &Admin) -> Thrown<Vec<GroupListing>> {
        Ok(admin.list_groups().await?.into_iter().filter(|group| group.kind == self.kind).collect())
    }

    /// Splits groups into those that can be deleted, and the reasons why the others cannot. `unknown`
    /// describes a missing group.
    pub(super) async fn deletable<'a>(
        &self,
        admin: &Admin,
        groups: &'a [String],
        unknown: &str,
    ) -> Thrown<(Vec<&'a str>, BTreeMap<String, Exception>)> {
        let known = self.all(admin).await?;
        let mut empty = Vec::new();
        let mut failed = BTreeMap::new();
        for group in groups {
            let reason = match known.iter().find(|known| known.id == *group) {
                Some(known) if known.state == "Empty" => {
                    empty.push(group.as_str());
                    continue;
                }
                Some(_) => {
                    let message = format!("{} group '{group}' is not EMPTY.", group_type::name(self.kind));
                    Exception::of_code(ErrorCode::NON_EMPTY_GROUP, Some(&message))
                }
                None => Exception::illegal_argument(format!("Group '{group}' {unknown}.")),
            };
            failed.insert(group.clone(), reason);
        }
        Ok((empty, failed))
    }

    /// Deletes groups, and prints the outcome together with the failures so far. Returns the deleted groups.
    pub(super) async fn delete(
        &self,
        admin: &Admin,
        groups: &[&str],
        mut failed: BTreeMap<String, Exception>,
    ) -> Vec<String> {
        let mut deleted = Vec::new();
        for (group, result) in admin.delete_groups(groups).await {
            match result {
                Ok(()) => deleted.push(group),
                Err(error) => drop(failed.insert(group, error.into())),
            }
        }
        self.print_deletion(&quoted(&deleted), failed.into_iter().collect());
        deleted
    }

    pub(super) fn print_deletion(&self, deleted: &str, failed: Vec<(String, Exception)>) {
        let kind = self.kind;
        if failed.is_empty() {
            return screen::out(format!("Deletion of requested {kind} groups ({deleted}) was successful."));
        }
        error(format!("Deletion of some {kind} groups failed:"));
        for (group, reason) in failed {
            screen::out(format!("* Group '{group}' could not be deleted due to: {reason}"));
        }
        if !deleted.is_empty() {
            let period = if kind == "streams" { "." } else { "" };
            screen::out(format!("\nThese {kind} groups were deleted successfully: {deleted}{period}"));
        }
    }

    /// `--list`.
    pub(super) async fn list(&self, options: &Options, admin: &Admin) -> Thrown<()> {
        let requested = options.text("state")?;
        let find = |name: &str| {
            let state = self.states.iter().copied().find(|state| state.eq_ignore_ascii_case(name.trim()));
            let invalid_list =
                || format!("Invalid state list '{requested}'. Valid states are: {}", self.states.join(", "));
            state.ok_or_else(|| Exception::illegal_argument(invalid_list()))
        };
        let names = requested.split(',').filter(|_| !requested.is_empty());
        let states = names.map(find).collect::<Thrown<Vec<_>>>()?;

        let mut groups = self.all(admin).await?;
        let mut listing = Listing::new(options.has(JSON));
        if !options.has("state") {
            listing.names(groups.iter().map(|group| &group.id));
            listing.end();
            return Ok(());
        }

        groups.retain(|group| states.is_empty() || states.contains(&group.state.as_str()));
        let mut table = Table::default();
        table.column("GROUP", 15, groups.iter().map(|group| &group.id));
        table.column("STATE", 0, groups.iter().map(|group| &group.state));
        listing.table("", &table, " ");
        listing.end();
        Ok(())
    }
}

/// Checks that `--describe` asks for at most one part of the description.
pub(super) fn check_describe(options: &Options) -> Result<(), Exit> {
    let mut parts = vec!["members", "offsets", "state"];
    parts.extend(options.names().find(|name| *name == "topology"));
    if options.has("describe") && options.count(&parts) > 1 {
        let parts = parts.join("], [");
        return usage_error(format!("Option [describe] takes at most one of these options: [{parts}]"));
    }
    if options.has("describe") && options.value("state")?.is_some() {
        return usage_error("Option [describe] does not take a value for [state]");
    }
    Ok(())
}

/// A list such as `'a', 'b'`.
pub(super) fn quoted<'a>(groups: impl IntoIterator<Item = &'a String>) -> String {
    groups.into_iter().map(|group| format!("'{group}'")).collect::<Vec<_>>().join(", ")
}

/// Partitions in short, such as `orders:0,1;payments:2`.
pub(super) fn assignment(partitions: &[TopicPartition]) -> String {
    let mut topics: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for partition in BTreeSet::from_iter(partitions) {
        topics.entry(&partition.topic).or_default().push(partition.partition.to_string());
    }
    let topics = topics.into_iter().map(|(topic, partitions)| format!("{topic}:{}", partitions.join(",")));
    topics.collect::<Vec<_>>().join(";")
}
