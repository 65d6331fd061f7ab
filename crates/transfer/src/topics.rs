//! Makes a cluster have declared topics. It creates and updates them, but never deletes or shrinks one.

use std::collections::BTreeMap;
use std::fmt;

use client::{Admin, Alteration, ConfigEntry, ErrorCode, NewTopic, Resource};
use operations::words::count;
use serde::{Deserialize, Serialize};

use crate::cluster::if_exists;
use crate::{Error, Result};

/// The source of a property that is set for the topic itself, in DescribeConfigs.
pub(crate) const TOPIC_CONFIG: i8 = 1;

/// A topic as a file declares it. What it omits has the cluster's default, or stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct Topic {
    pub name: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    #[serde(default)]
    pub config: BTreeMap<String, String>,
}

impl Topic {
    fn to_new(&self) -> NewTopic {
        let new = NewTopic::new(&self.name, self.partitions.unwrap_or(-1), self.replicas.unwrap_or(-1));
        NewTopic { configs: self.config.clone(), ..new }
    }
}

/// What a topic will be like after the plan, as far as the cluster tells.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outline {
    pub(crate) partitions: Option<i32>,
    /// The value of each property, including defaults.
    pub(crate) config: BTreeMap<String, String>,
}

impl Outline {
    pub(crate) fn number(&self, key: &str) -> Option<i64> {
        self.config.get(key)?.trim().parse().ok()
    }

    pub(crate) fn has_policy(&self, policy: &str) -> bool {
        self.config.get("cleanup.policy").is_some_and(|policies| policies.contains(policy))
    }

    /// Whether the brokers replace the timestamps of records.
    pub(crate) fn sets_timestamps(&self) -> bool {
        self.config.get("message.timestamp.type").is_some_and(|kind| kind == "LogAppendTime")
    }

    pub(crate) fn max_batch_bytes(&self) -> Option<usize> {
        self.number("max.message.bytes")?.try_into().ok()
    }

    /// A size for batches that the topic takes.
    pub(crate) fn batch_bytes(&self) -> usize {
        self.max_batch_bytes().unwrap_or(usize::MAX).min(256 << 10)
    }
}

/// A change of one topic.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Create(Topic),
    Grow { topic: String, from: i32, to: i32 },
    Configure { topic: String, key: String, old: Option<String>, new: String },
}

impl Step {
    /// Whether the topic may lose records that it keeps now.
    pub(crate) fn can_delete_records(&self) -> bool {
        let Self::Configure { key, old: Some(old), new, .. } = self else { return false };
        let limit = |value: &str| value.trim().parse::<u64>().unwrap_or(u64::MAX);
        match key.as_str() {
            "retention.ms" | "retention.bytes" => limit(new) < limit(old),
            "cleanup.policy" => new.split(',').any(|policy| !old.contains(policy.trim())),
            _ => false,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create(Topic { name, partitions, replicas, config }) => {
                let sizes = [(*partitions, "partition"), (replicas.map(i32::from), "replica")];
                let sizes = sizes
                    .into_iter()
                    .filter_map(|(number, noun)| Some(count(number?.try_into().ok()?, noun)));
                let config = config
                    .iter()
                    .map(|(key, value)| format!("{key}={}", text::secrets::shown_value(key, value)));
                let details = Vec::from_iter(sizes.chain(config));
                let with = if details.is_empty() { "" } else { " with " };
                write!(f, "Create topic {name}{with}{}", details.join(", "))
            }
            Self::Grow { topic, from, to } => write!(f, "Grow topic {topic} from {from} to {to} partitions"),
            Self::Configure { topic, key, old, new } => {
                write!(f, "Set {key}={new} for topic {topic}")?;
                old.iter().try_for_each(|old| write!(f, " (was {old})"))
            }
        }
    }
}

/// What one topic needs.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) steps: Vec<Step>,
    /// The partitions that it has now, or 0 if it is new.
    pub(crate) existing_partitions: i32,
    pub(crate) outline: Outline,
    /// The differences that no step can remove.
    pub(crate) conflicts: Vec<Error>,
    /// Whether a partition has no leader because a broker is down.
    pub(crate) is_offline: bool,
}

/// Plans the changes of a topic that exists.
fn update(declared: &Topic, found: &client::Topic, entries: &[ConfigEntry]) -> Plan {
    let topic = &declared.name;
    let from = i32::try_from(found.partitions.len()).unwrap_or(i32::MAX);
    let to = declared.partitions.unwrap_or(from);
    let mut conflicts = Vec::new();
    if to < from {
        conflicts
            .push(about(topic, format!("it has {from} partitions, and Kafka cannot reduce them to {to}")));
    }

    // A partition that is being moved has additional replicas.
    let replicas = found.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(0);
    if let Some(wanted) = declared.replicas.filter(|wanted| usize::try_from(*wanted) != Ok(replicas)) {
        let remedy = format!("minikafka cluster balance --topic {topic} --replicas {wanted}");
        let replicas = count(replicas, "replica");
        conflicts.push(about(topic, format!("it has {replicas}. To change that, run `{remedy}`")));
    }

    let mut steps = Vec::from_iter((to > from).then(|| Step::Grow { topic: topic.clone(), from, to }));
    for (key, new) in &declared.config {
        let entry = entries.iter().find(|entry| entry.name == *key);
        if !entry.is_some_and(|entry| is_set_to(entry, new)) {
            let old = entry.and_then(|entry| entry.value.clone());
            steps.push(Step::Configure { topic: topic.clone(), key: key.clone(), old, new: new.clone() });
        }
    }

    let known = entries.iter().filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?)));
    let outline =
        Outline { partitions: Some(to.max(from)), config: known.chain(declared.config.clone()).collect() };
    let is_offline =
        found.partitions.iter().any(|partition| partition.leader.is_none() && !partition.offline.is_empty());
    Plan { steps, existing_partitions: from, outline, conflicts, is_offline }
}

/// Brokers report a value in their own spelling, such as `0.5` for `0.50`.
fn is_set_to(entry: &ConfigEntry, value: &str) -> bool {
    let normal = |text: &str| {
        let text = Vec::from_iter(text.split(',').map(str::trim)).join(",").to_ascii_lowercase();
        let integer = text.parse::<i64>().map(|number| number.to_string());
        integer.or_else(|_| text.parse::<f64>().map(|number| number.to_string())).unwrap_or(text)
    };
    entry.source == TOPIC_CONFIG && entry.value.as_deref().map(normal) == Some(normal(value))
}

/// Plans the changes of these topics, and lets the cluster validate them. The results are in the same order.
pub(crate) async fn plan(admin: &Admin, topics: &[&Topic]) -> Result<Vec<Result<Plan>>> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let declared = BTreeMap::from_iter(topics.iter().map(|topic| (&*topic.name, *topic)));
    let mut plans = BTreeMap::new();

    // Find out which ones exist.
    let mut existing = Vec::new();
    let mut missing = Vec::new();
    for (name, found) in admin.describe_topics(&Vec::from_iter(declared.keys().copied())).await? {
        match if_exists(found) {
            Ok(Some(found)) => existing.push(found),
            Ok(None) => missing.extend(declared.get(&*name).map(|topic| topic.to_new())),
            Err(error) => drop(plans.insert(name, Err(error))),
        }
    }

    if !missing.is_empty() {
        for (name, preview) in admin.check_new_topics(&missing).await? {
            let Some(topic) = declared.get(&*name).copied() else { continue };
            let plan = preview.map(|preview| {
                let config = preview.configs.into_iter().chain(topic.config.clone()).collect();
                let outline = Outline { partitions: preview.partitions.or(topic.partitions), config };
                Plan { steps: vec![Step::Create(topic.clone())], outline, ..Plan::default() }
            });
            plans.insert(name, plan.map_err(unless_created_meanwhile));
        }
    }

    let resources = Vec::from_iter(existing.iter().map(|topic| Resource::Topic(topic.name.clone())));
    for (found, (_, entries)) in existing.iter().zip(admin.describe_configs(&resources).await?) {
        let Some(topic) = declared.get(&*found.name) else { continue };
        let entries = match entries {
            // A user who only writes records need not be allowed to read the configuration.
            Err(error)
                if topic.config.is_empty() && error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) =>
            {
                Ok(Vec::new())
            }
            entries => entries.map_err(Error::from),
        };
        plans.insert(found.name.clone(), entries.map(|entries| update(topic, found, &entries)));
    }

    let changes = alterations(plans.values().flatten().flat_map(|plan| &plan.steps));
    for (resource, checked) in admin.check_configs(&changes).await? {
        if let (Resource::Topic(name), Err(error)) = (resource, checked) {
            plans.insert(name, Err(error.into()));
        }
    }

    let unanswered = || Err("the cluster's response does not mention it".into());
    let result = |topic: &&Topic| {
        plans.remove(&topic.name).unwrap_or_else(unanswered).map_err(|e| about(&topic.name, e))
    };
    Ok(topics.iter().map(result).collect())
}

/// Another run may be applying the same file.
fn unless_created_meanwhile(error: client::Error) -> Error {
    if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) { Error::transient(error) } else { error.into() }
}

fn about(topic: &str, error: impl Into<Error>) -> Error {
    error.into().at(format_args!("topic {topic}"))
}

/// The changes of properties. Those of one topic are valid only together.
fn alterations<'a>(steps: impl Iterator<Item = &'a Step>) -> Vec<(Resource, Vec<(String, Alteration)>)> {
    let mut changes: BTreeMap<Resource, Vec<_>> = BTreeMap::new();
    for step in steps {
        if let Step::Configure { topic, key, new, .. } = step {
            changes
                .entry(Resource::Topic(topic.clone()))
                .or_default()
                .push((key.clone(), Alteration::Set(new.clone())));
        }
    }
    changes.into_iter().collect()
}

/// Carries out the steps of any number of topics.
pub(crate) async fn execute(admin: &Admin, steps: &[&Step]) -> Result<()> {
    let new = steps.iter().filter_map(|step| if let Step::Create(topic) = step { Some(topic) } else { None });
    for (name, created) in create_missing(admin, new).await? {
        created.map_err(|error| about(&name, error))?;
    }

    for (resource, changed) in admin.alter_configs(&alterations(steps.iter().copied())).await? {
        if let (Resource::Topic(name), Err(error)) = (resource, changed) {
            return Err(about(&name, error));
        }
    }

    for step in steps {
        if let Step::Grow { topic, to, .. } = step {
            match admin.create_partitions(topic, *to, None).await {
                // Another run has been quicker, which a new plan will show.
                Err(error) if error.code() == Some(ErrorCode::INVALID_PARTITIONS) => {
                    return Err(about(topic, Error::transient(error)));
                }
                grown => grown.map_err(|error| about(topic, error))?,
            }
        }
    }
    Ok(())
}

/// Creates the topics that do not exist, and leaves the others as they are. Returns for each one whether it is new.
///
/// # Errors
///
/// The controller does not respond.
pub async fn create_missing(
    admin: &Admin,
    topics: impl IntoIterator<Item = &Topic>,
) -> Result<Vec<(String, Result<bool>)>> {
    let new = Vec::from_iter(topics.into_iter().map(Topic::to_new));
    if new.is_empty() {
        return Ok(Vec::new());
    }

    let is_new = |created: client::Result<_>| match created {
        Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Ok(false),
        created => Ok(created.map(|_| true)?),
    };
    Ok(admin.create_topics(&new).await?.into_iter().map(|(name, created)| (name, is_new(created))).collect())
}
