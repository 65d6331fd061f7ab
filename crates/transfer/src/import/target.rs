//! Plans the topic of an import. A new one gets the settings of the file, and one that exists keeps its own.

use client::OffsetAt;

use super::Options;
use crate::cluster::if_exists;
use crate::contents::Contents;
use crate::lines::{Description, Line, Lines};
use crate::topics::{self, Outline, Step, Topic};
use crate::{Cluster, Error, Result};

const UNLIMITED: &str = "9223372036854775807";
/// The properties that would change or reject old records, and the values that a new topic has while they are written.
const DEFERRED: [(&str, &str); 4] = [
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.after.max.ms", UNLIMITED),
    ("message.timestamp.difference.max.ms", UNLIMITED),
];
const MIN_ISR: &str = "min.insync.replicas";

pub(super) struct Target {
    /// The steps before and after the records.
    pub(super) before: Vec<Step>,
    pub(super) after: Vec<Step>,
    pub(super) outline: Outline,
    pub(super) has_records: bool,
}

/// The name of the topic to write to.
pub(super) fn name(options: &Options, lines: &mut Lines) -> Result<String> {
    if let Some(topic) = &options.topic {
        return Ok(topic.clone());
    }
    match &lines.next()? {
        Some(Line::Description(description)) if let Description::Topic(topic) = &**description => {
            Ok(topic.name.clone())
        }
        Some(_) => Err(Error::from("it does not name its topic. Pass --topic").at(lines.name())),
        None => Err(Error::from("it is empty").at(lines.name())),
    }
}

impl Target {
    pub(super) async fn plan(
        cluster: &Cluster,
        options: &Options,
        name: &str,
        contents: &Contents,
    ) -> Result<Self> {
        let admin = cluster.client.admin();
        let found = admin.describe_topics(&[name]).await?.into_iter().next();
        let existing = found.map(|(_, found)| if_exists(found)).transpose();
        let existing = existing.map_err(|error| error.at(format_args!("topic {name}")))?.flatten();
        if existing.as_ref().is_some_and(|topic| topic.is_internal) {
            return Err(format!("{name} is an internal topic").into());
        }

        let mut topic = match existing {
            Some(_) => Topic::default(),
            None => like_source(contents, admin.describe_cluster().await?.nodes.len()),
        };
        name.clone_into(&mut topic.name);
        for (key, value) in &options.config {
            match value.is_empty() {
                true => topic.config.remove(key),
                false => topic.config.insert(key.clone(), value.clone()),
            };
        }

        // Validate the final settings, too.
        let plan = async |topic: &Topic| {
            let mut plan = topics::plan(&admin, &[topic]).await?.remove(0)?;
            plan.conflicts.pop().map_or(Ok(plan), Err)
        };
        let mut planned = plan(&topic).await?;
        let after =
            if existing.is_none() { defer(&mut topic, &planned.outline, contents) } else { Vec::new() };
        if !after.is_empty() {
            planned = plan(&topic).await?;
        }

        let offsets = |at| cluster.offsets(name, 0..planned.existing_partitions, at);
        let has_records = offsets(OffsetAt::Earliest).await? != offsets(OffsetAt::Latest).await?;
        if has_records && !options.append {
            return Err(format!(
                "topic {name} already has records. Pass --append to add to them, or --topic for another one"
            )
            .into());
        }
        if planned.outline.sets_timestamps() && contents.has_timestamps() && !options.append {
            let why =
                "would replace the records' timestamps, because it has message.timestamp.type=LogAppendTime";
            return Err(format!(
                "topic {name} {why}. Pass --append to accept that, or --topic for a new one"
            )
            .into());
        }
        Ok(Self { before: planned.steps, after, outline: planned.outline, has_records })
    }

    pub(super) fn steps(&self) -> impl Iterator<Item = String> {
        self.before
            .iter()
            .map(Step::to_string)
            .chain(self.after.iter().map(|step| format!("{step} afterwards")))
    }
}

/// The source's topic, as far as a cluster with this many brokers can have it.
fn like_source(contents: &Contents, brokers: usize) -> Topic {
    let needed = contents.highest_partition.map(|(index, _)| index.saturating_add(1));
    let mut topic = contents.topic.clone().unwrap_or(Topic { partitions: needed, ..Topic::default() });

    let brokers = i16::try_from(brokers).unwrap_or(i16::MAX);
    topic.replicas = topic.replicas.map(|replicas| replicas.min(brokers));
    if let Some(min_isr) =
        topic.config.get_mut(MIN_ISR).filter(|text| text.parse().is_ok_and(|n: i16| n > brokers))
    {
        *min_isr = brokers.to_string();
    }
    topic
}

/// Replaces the properties of a new topic that are in the way. Returns the steps that restore them.
fn defer(topic: &mut Topic, outline: &Outline, contents: &Contents) -> Vec<Step> {
    // A topic keeps the keyless records that it had before it became compacted.
    let policy = (contents.topic.is_some() && contents.has_keyless() && outline.has_policy("compact"))
        .then_some(("cleanup.policy", "delete"));

    let mut steps = Vec::new();
    for (key, meanwhile) in DEFERRED.into_iter().chain(policy) {
        let is_own = topic.config.contains_key(key) || key == "message.timestamp.type";
        if let Some(new) = outline.config.get(key).filter(|value| is_own && *value != meanwhile) {
            topic.config.insert(key.to_owned(), meanwhile.to_owned());
            steps.push(Step::Configure {
                topic: topic.name.clone(),
                key: key.to_owned(),
                old: None,
                new: new.clone(),
            });
        }
    }
    steps
}
