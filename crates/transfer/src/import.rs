//! `minikafka import`: writes the records of a file to a topic, with the settings, schemas and offsets that it has.
//!
//! The file is read twice: first to check it, and then to write it.

mod ledger;
mod placement;
mod target;
mod write;

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use client::{Admin, Committed, ErrorCode, OffsetAt, TopicPartition};
use operations::words::count;
use tokio_util::sync::CancellationToken;

use self::ledger::Ledger;
use self::target::Target;
use crate::contents::Contents;
use crate::lines::{Group, Lines};
use crate::record::{Encoder, PARTS, Partitioner, Texts};
use crate::schemas::{Origin, Registration};
use crate::topics::{self, Step};
use crate::{Cluster, Error, Report, Result};

/// The options of the command.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// A file with one record in JSON on each line, such as an export; - reads standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The topic to write to; default: the one that the file was exported from
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Set a property of the topic; an empty value leaves out the file's; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_property)]
    config: Vec<(String, String)>,
    /// Write to the topic even if it already has records
    #[arg(long)]
    append: bool,
    /// How to hash the keys of records that name no partition; default: like the topic's records, or murmur2
    #[arg(long, value_name = "HASH")]
    partitioner: Option<Partitioner>,
    /// Leave out the offsets of groups that the file has
    #[arg(long)]
    no_groups: bool,
    /// Check the file and print the plan, but change nothing
    #[arg(long)]
    dry_run: bool,
}

fn parse_property(text: &str) -> std::result::Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE, such as retention.ms=-1")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Checks the file, reports the plan, and carries it out. Once `on_writing` has been called, cancelling its token
/// ends the import after the records that are under way.
///
/// # Errors
///
/// The file cannot be imported, and nothing has changed. Or the import has failed, and the message says what was written.
pub async fn run(
    cluster: &Cluster,
    options: &Options,
    report: Report<'_>,
    on_writing: impl FnOnce() -> CancellationToken,
) -> Result<()> {
    let admin = cluster.client.admin();
    let mut lines = Lines::open(&options.file)?;
    let topic = target::name(options, &mut lines)?;

    // Check the file and plan everything.
    let mut encoder = Encoder::new(&topic, cluster.known_schemas().await?, Texts::Encoded);
    encoder.ids = encoder.ids.filter(|_| !cluster.ignores_schemas());
    let mut contents = Contents::read(&mut lines, &mut encoder).await?;
    if contents.records == 0 && contents.topic.is_none() {
        return Err(Error::from("it has no records").at(lines.name()));
    }
    contents.groups.retain(|_| !options.no_groups);
    let target = Target::plan(cluster, options, &topic, &contents).await?;
    let codec = contents.check(&mut lines, &mut encoder, &target.outline).await?;
    let mut schemas = plan_schemas(cluster, &mut contents, &topic, &lines).await?;
    check_groups(&admin, &contents.groups, &target).await?;
    let partitioner = match (options.partitioner, target.outline.partitions) {
        (None, Some(count @ 2..)) if target.has_records && contents.needs_partitioner => {
            placement::recognize(cluster, &topic, count, report).await?
        }
        (chosen, _) => chosen.unwrap_or_default(),
    };

    schemas.steps().chain(target.steps()).for_each(|step| report(&step));
    let how = if encoder.has_encoded.contains(&true) { ", encoded with its schemas" } else { "" };
    report(&format!("Write {} to topic {topic}{how}", count(contents.records as usize, "record")));
    contents.groups.iter().for_each(|group| report(&format!("Set the offsets of group {}", group.name)));
    if options.dry_run {
        return Ok(());
    }

    let prepare = async {
        if schemas.steps().next().is_some() {
            schemas.execute(cluster.schemas()?).await?;
        }
        topics::execute(&admin, &Vec::from_iter(&target.before)).await
    };
    prepare.await.map_err(|error| error.at("no record was written"))?;
    encoder.ids = encoder.ids.and(Some(schemas.ids()));

    let mut ledger = Ledger::new(&contents.groups);
    let job = write::Job {
        topic: &topic,
        outline: &target.outline,
        codec,
        partitioner,
        largest: contents.largest,
        stop: on_writing(),
    };
    let written = write::run(cluster, job, &mut lines, &mut encoder, &mut ledger).await;

    // The settings apply to whatever the topic has by now.
    let configured = topics::execute(&admin, &Vec::from_iter(&target.after)).await;
    let unset = || Vec::from_iter(target.after.iter().map(Step::to_string)).join("\n");
    let configured = configured.map_err(|error| format!("{error}\nThis is left to do:\n{}", unset()));
    if let Err(error) = written {
        let rest = configured.err().map(|why| format!("\n{why}")).unwrap_or_default();
        let groups = if contents.groups.is_empty() { "" } else { "\nNo group's offsets were set" };
        return Err(format!("{error}\n{}{groups}{rest}", ledger.account(contents.records)).into());
    }

    let finish = async {
        configured.map_err(Error::from).and(commit(cluster, &topic, &contents.groups, &ledger).await)
    };
    finish.await.map_err(|error| error.at("all records were written, but a later step has failed"))?;
    report(&format!("Imported {}", count(contents.records as usize, "record")));
    Ok(())
}

/// Plans the schemas that a file carries. The subjects of its topic become those of `topic`.
pub(crate) async fn plan_schemas(
    cluster: &Cluster,
    contents: &mut Contents,
    topic: &str,
    lines: &Lines,
) -> Result<Registration> {
    let mut schemas = std::mem::take(&mut contents.schemas);
    if schemas.is_empty() || cluster.ignores_schemas() {
        return Ok(Registration::default());
    }

    let source = contents.topic.as_ref().map_or(topic, |source| &source.name);
    let rename = |subject: &mut String| {
        if let Some(part) = PARTS.iter().find(|part| *subject == format!("{source}-{part}")) {
            *subject = format!("{topic}-{part}");
        }
    };
    for schema in &mut schemas {
        rename(&mut schema.subject);
        schema.references.iter_mut().for_each(|reference| rename(&mut reference.subject));
    }
    Registration::plan(cluster.schemas()?, schemas, Origin::Export)
        .await
        .map_err(|(_, why)| Error::from(why).at(lines.name()))
}

async fn check_groups(admin: &Admin, groups: &[Group], target: &Target) -> Result<()> {
    if !groups.is_empty() && target.has_records {
        return Err(
            "the file's group offsets would skip the records that the topic has. Pass --no-groups".into()
        );
    }

    for group in groups {
        let count = target.outline.partitions.unwrap_or(i32::MAX);
        if let Some(index) = group.offsets.keys().find(|index| !(0..count).contains(*index)) {
            return Err(format!(
                "group {} has an offset for partition {index}, which the topic lacks",
                group.name
            )
            .into());
        }
    }
    for (name, described) in
        admin.describe_groups(&Vec::from_iter(groups.iter().map(|group| &*group.name))).await
    {
        match described {
            Ok(group) if group.members.is_empty() => {}
            Ok(_) => {
                return Err(format!(
                    "group {name} has members. Stop them so that its offsets can be set, or pass --no-groups"
                )
                .into());
            }
            Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {}
            Err(error) => return Err(Error::from(error).at(format_args!("group {name}"))),
        }
    }
    Ok(())
}

/// Sets each group to the first record that it had not consumed, or to the end if the file has no such record.
async fn commit(cluster: &Cluster, topic: &str, groups: &[Group], ledger: &Ledger) -> Result<()> {
    for (index, group) in groups.iter().enumerate() {
        let starts = cluster.offsets(topic, group.offsets.keys().copied(), OffsetAt::Earliest).await?;
        let mut offsets = BTreeMap::new();
        for (partition, start) in starts {
            let metadata = group.metadata.get(&partition).cloned().unwrap_or_default();
            let offset = ledger.position_of(index, partition).unwrap_or(start);
            offsets.insert(TopicPartition::new(topic, partition), Committed { metadata, ..offset.into() });
        }

        let committed = async { cluster.client.admin().alter_offsets(&group.name, &offsets).await?.all() };
        committed.await.map_err(|error| Error::from(error).at(format_args!("group {}", group.name)))?;
    }
    Ok(())
}
