//! Makes the configurations of topics and brokers valid in KRaft mode.
//!
//! A key or value that KRaft mode does not support would block all later changes to the configuration, and
//! make Apache Kafka 4 fail at startup.

use std::collections::BTreeMap;

use protocol::records::ConfigRecord;

use crate::config::{
    Check, ConfigDef, Layers, StaticConfig, cleanup, parse, topic_key, zookeeper_keys, zookeeper_topic_keys,
};
use crate::image::{ConfigResource, MetadataImage, resource_type};
use crate::zookeeper::Tree;

/// The broker property that limits how far a timestamp may be in the future.
pub const TIMESTAMP_LIMIT: &str = "log.message.timestamp.after.max.ms";

/// The records that change the configs, and a report for the operator. See [`super::Migrated`].
#[derive(Default)]
pub(super) struct Converted {
    pub(super) records: Vec<ConfigRecord>,
    pub(super) retired: BTreeMap<String, usize>,
    pub(super) adapted: Vec<String>,
}

pub(super) fn convert(image: &MetadataImage, tree: &Tree) -> Converted {
    let (mut converted, kraft) = (Converted::default(), StaticConfig::default());
    for (resource, keys) in &image.configs.resources {
        let is_topic = resource.kind == resource_type::TOPIC;
        let key_of =
            |name: &str| if is_topic { topic_key(name) } else { Layers::of(&kraft).definition(name) };
        for (name, value) in keys {
            if !is_topic && name == "advertised.listeners" {
                converted.set(resource, name, None);
                converted.adapted.push(format!(
                    "{name}={value} of broker {} is dropped, because KRaft mode reads it only from the properties file.",
                    resource.name
                ));
            } else if let Some(key) = key_of(name) {
                converted.adapt(resource, key, name, value);
            // Unknown broker properties are kept, because they may belong to a plugin.
            } else if is_topic || zookeeper_keys().any(|key| key.name == name) {
                for successor in successors(is_topic, name).filter(|name| !keys.contains_key(*name)) {
                    converted.set(resource, successor, Some(value.clone()));
                    key_of(successor)
                        .into_iter()
                        .for_each(|key| converted.adapt(resource, key, successor, value));
                }
                converted.set(resource, name, None);
                *converted.retired.entry(name.clone()).or_default() += 1;
            }
        }
    }

    // In ZooKeeper mode, brokers keep all records of a topic whose config znode is missing. Disable cleanup
    // for such a topic, because the default settings could delete its records after the migration.
    for topic in image.topics.iter().map(|topic| topic.name.as_str()) {
        let path = format!("/config/topics/{topic}");
        if tree.get(&path).is_none() && tree.get(&format!("/admin/delete_topics/{topic}")).is_none() {
            converted.set(&ConfigResource::topic(topic), "cleanup.policy", Some(String::new()));
            converted.adapted.push(format!(
                "cleanup.policy of topic {topic} is set to \"\", which keeps all records, because {path} is missing."
            ));

            // The image already has this value, as a substitute for the missing znode.
            converted.adapted.push(format!(
                "unclean.leader.election.enable of topic {topic} is set to false, because {path} is missing."
            ));
        }
    }

    // ZooKeeper mode takes any timestamp by default, and KRaft mode only those of the next hour.
    let all_brokers = ConfigResource::cluster_default();
    let has_limit = |record: &ConfigRecord| record.resource_name.is_empty() && record.name == TIMESTAMP_LIMIT;
    if image.configs.value(&all_brokers, TIMESTAMP_LIMIT).is_none()
        && !converted.records.iter().any(has_limit)
    {
        converted.set(&all_brokers, TIMESTAMP_LIMIT, Some(i64::MAX.to_string()));
        converted.adapted.push(format!(
            "{TIMESTAMP_LIMIT} of all brokers is set to {}, so that timestamps in the future are still accepted.",
            i64::MAX
        ));
    }
    converted
}

/// Returns the properties that replace the ZooKeeper-only property `retired` and inherit its value.
///
/// Only the definitions of topic properties record such replacements. A broker property is therefore mapped
/// to its topic-level equivalent first, and the replacements are mapped back to their broker-level names.
fn successors(is_topic: bool, retired: &str) -> impl Iterator<Item = &'static str> {
    let name =
        move |key: &ConfigDef| if is_topic { Some(key.name) } else { Some(key.fallbacks.first()?.name) };
    let of_topic = zookeeper_topic_keys().find(|key| name(key) == Some(retired)).map(|key| key.name);
    zookeeper_topic_keys()
        .filter(move |key| of_topic.is_some() && key.predecessor == of_topic)
        .filter_map(name)
}

impl Converted {
    /// Fixes a value that KRaft mode rejects. Normally the value is dropped, so that the default applies.
    /// There are two exceptions. If the default could delete records, the property gets a value that keeps
    /// them all. Otherwise, a number below the minimum is raised to the minimum, which is closer to the
    /// operator's intent.
    fn adapt(&mut self, resource: &ConfigResource, key: &ConfigDef, name: &str, value: &str) {
        let Err(error) = parse(key, value) else { return };
        let owner = match (resource.kind, resource.name.as_str()) {
            (resource_type::TOPIC, topic) => format!("topic {topic}"),
            (_, "") => "all brokers".to_owned(),
            (_, id) => format!("broker {id}"),
        };

        let (new, fate) =
            match (cleanup::value_that_keeps_records(name), key.check, value.trim().parse::<i64>()) {
                (Some(safe), ..) => {
                    (Some(safe.to_owned()), format!("set to {safe:?}, which keeps all records: {error}"))
                }
                (None, Check::AtLeast(least), Ok(old)) if old < least => (
                    Some(least.to_string()),
                    format!("raised from {old} to {least}, the minimum that KRaft mode allows"),
                ),
                _ => (None, format!("dropped, because KRaft mode does not allow it: {error}")),
            };

        self.set(resource, name, new);
        self.adapted.push(format!("{name} of {owner} is {fate}."));
    }

    fn set(&mut self, resource: &ConfigResource, name: &str, value: Option<String>) {
        let (resource_type, resource_name) = (resource.kind, resource.name.clone());
        self.records.push(ConfigRecord { resource_type, resource_name, name: name.to_owned(), value });
    }
}
