//! Says in sentences what a delta has changed. The work follows the size of the change, and not of the image.

use std::fmt;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use protocol::acl::{Operation, PatternType, Permission, ResourceType};
use protocol::base64_id;
use protocol::records::AccessControlEntryRecord;
use protocol::scram::ScramMechanism;

use super::{Quoted, partition};
use crate::config::{self, ConfigDef};
use crate::image::{ConfigResource, MetadataImage, QuotaEntity, TopicImage, resource_type};
use crate::{MetadataDelta, PartitionRegistration};

/// The changes of what administrators define: topics, replicas, configurations, quotas, users, ACLs, tokens
/// and features.
pub fn definitions(delta: &MetadataDelta) -> Vec<String> {
    let mut changes = Vec::new();
    for describe in [topics, replicas, configs, quotas, credentials, acls, tokens, features] {
        describe(delta, &mut changes);
    }
    changes
}

/// The changes of leaders.
pub fn leaders(delta: &MetadataDelta) -> Vec<String> {
    let broker =
        |state: &PartitionRegistration| state.leader().map_or("none".to_owned(), |id| id.to_string());
    let moved = changed_partitions(delta).filter(|(_, _, old, new)| old.leader != new.leader);
    let sentences = moved.map(|(topic, index, old, new)| {
        let unclean =
            if new.leader().is_none_or(|id| old.may_elect(id)) { "" } else { ", which was not in sync" };
        let partition = partition(&topic.name, index);
        format!("Changed the leader of {partition} from {} to {}{unclean}", broker(old), broker(new))
    });
    sentences.collect()
}

/// The brokers and controllers that were unregistered.
pub fn departures(delta: &MetadataDelta) -> Vec<String> {
    let after = &delta.after().cluster;
    let brokers = delta.changes.brokers.iter().filter(|id| !after.brokers.contains_key(*id));
    let controllers = delta.changes.controllers.iter().filter(|id| !after.controllers.contains_key(*id));

    let brokers = brokers.map(|id| format!("Unregistered broker {id}"));
    brokers.chain(controllers.map(|id| format!("Unregistered controller {id}"))).collect()
}

fn topics(delta: &MetadataDelta, changes: &mut Vec<String>) {
    for topic in delta.changes.topics_deleted.values() {
        changes.push(format!("Deleted {}", whole_topic(delta.before(), &topic.0)));
    }

    for id in delta.changes.partitions.keys() {
        let Some(new) = delta.after().topics.by_id(*id) else { continue };
        match delta.before().topics.by_id(*id) {
            None => changes.push(format!("Created {}", whole_topic(delta.after(), new))),
            Some(old) if old.partitions.len() != new.partitions.len() => changes.push(format!(
                "Changed the partitions of topic {} from {} to {}",
                Quoted(&new.name),
                old.partitions.len(),
                new.partitions.len()
            )),
            Some(_) => {}
        }
    }
}

/// A topic with all that is needed to create it again.
fn whole_topic(image: &MetadataImage, topic: &TopicImage) -> String {
    let partitions = topic.partitions.len();
    let replicas = topic.partition(0).map_or(0, |first| target(first).len());

    let resource = ConfigResource::topic(topic.name.as_str());
    let mut configs = String::new();
    for (key, value) in &image.configs.of(&resource) {
        configs += &format!(", {} {}", Quoted(key), config_value(&resource, key, Some(value)));
    }

    let id = base64_id(topic.id);
    format!("topic {} (id {id}, partitions {partitions}, replicas {replicas}{configs})", Quoted(&topic.name))
}

/// Each partition that existed before the delta and has changed, with its old and its new state.
fn changed_partitions(
    delta: &MetadataDelta,
) -> impl Iterator<Item = (&TopicImage, i32, &PartitionRegistration, &PartitionRegistration)> {
    let all =
        delta.changes.partitions.iter().flat_map(|(id, indexes)| indexes.iter().map(|index| (*id, *index)));
    all.filter_map(|(id, index)| {
        let old = delta.before().topics.partition(id, index)?;
        let topic = delta.after().topics.by_id(id)?;
        Some((&**topic, index, old, topic.partition(index)?))
    })
}

/// The replicas that a partition has once its reassignment is complete.
fn target(state: &PartitionRegistration) -> Vec<i32> {
    state.replicas.iter().copied().filter(|id| !state.removing_replicas.contains(id)).collect()
}

fn replicas(delta: &MetadataDelta, changes: &mut Vec<String>) {
    for (topic, index, old, new) in changed_partitions(delta) {
        let from = target(old);
        let to = target(new);
        if from != to {
            changes.push(format!("Reassigned {} from {from:?} to {to:?}", partition(&topic.name, index)));
        }
    }
}

fn configs(delta: &MetadataDelta, changes: &mut Vec<String>) {
    for resource in &delta.changes.configs {
        // The configuration of a new or deleted topic is in the sentence about that topic.
        let id = |image: &MetadataImage| image.topics.by_name(&resource.name).map(|topic| topic.id);
        if resource.kind == resource_type::TOPIC && id(delta.before()) != id(delta.after()) {
            continue;
        }

        let old = delta.before().configs.of(resource);
        let new = delta.after().configs.of(resource);
        let owner = config_owner(resource);
        if old == new && new.keys().any(|key| key.ends_with("store.location")) {
            changes.push(format!("Set the configuration of {owner} again, which reloads its certificates"));
        }
        for (key, from, to) in differences(&old, &new) {
            let from = config_value(resource, key, from);
            let to = config_value(resource, key, to);
            changes.push(format!("Changed {} of {owner} from {from} to {to}", Quoted(key)));
        }
    }
}

fn config_owner(resource: &ConfigResource) -> String {
    let name = Quoted(&resource.name);
    match resource.kind {
        resource_type::TOPIC => format!("topic {name}"),
        resource_type::BROKER if resource.name.is_empty() => "all brokers".to_owned(),
        resource_type::BROKER => format!("broker {name}"),
        resource_type::GROUP => format!("group {name}"),
        resource_type::CLIENT_METRICS => format!("client metrics subscription {name}"),
        other => format!("resource {name} of type {other}"),
    }
}

/// As in DescribeConfigs, the value of an unknown key is hidden too, because it may be a password.
fn config_value(resource: &ConfigResource, key: &str, value: Option<&String>) -> String {
    let definition = match resource.kind {
        resource_type::TOPIC => {
            config::topic_key(key).or_else(|| config::zookeeper_topic_keys().find(|known| known.name == key))
        }
        resource_type::BROKER => config::definition(key),
        resource_type::GROUP => config::group_key(key),
        resource_type::CLIENT_METRICS => config::client_metrics_key(key),
        _ => None,
    };
    match value {
        None => "the default".to_owned(),
        Some(_) if definition.is_none_or(ConfigDef::is_sensitive) => "[hidden]".to_owned(),
        // The value is not cut, because the difference may be at its end.
        Some(value) => format!("{value:?}"),
    }
}

fn quotas(delta: &MetadataDelta, changes: &mut Vec<String>) {
    let none = OrdMap::new();
    let limit = |value: Option<&f64>| value.map_or("none".to_owned(), f64::to_string);
    for (entity, old, new) in differences(&delta.before().quotas, &delta.after().quotas) {
        let owner = quota_owner(entity);
        for (key, from, to) in differences(old.unwrap_or(&none), new.unwrap_or(&none)) {
            changes.push(format!(
                "Changed quota {} of {owner} from {} to {}",
                Quoted(key),
                limit(from),
                limit(to)
            ));
        }
    }
}

fn quota_owner(entity: &QuotaEntity) -> String {
    let parts = entity.parts().iter().rev().map(|(kind, name)| match name {
        Some(name) => format!("{kind} {}", Quoted(name)),
        None => format!("the default {kind}"),
    });
    Vec::from_iter(parts).join(" with ")
}

fn credentials(delta: &MetadataDelta, changes: &mut Vec<String>) {
    for ((mechanism, user), old, new) in differences(&delta.before().scram, &delta.after().scram) {
        let verb = match (old, new) {
            (None, _) => "Created",
            (_, None) => "Deleted",
            _ => "Replaced",
        };
        let mechanism = ScramMechanism::from_code(*mechanism).map_or("SCRAM", ScramMechanism::name);
        changes.push(format!("{verb} the {mechanism} credential of user {}", Quoted(user)));
    }
}

fn acls(delta: &MetadataDelta, changes: &mut Vec<String>) {
    for (_, old, new) in differences(&delta.before().acls, &delta.after().acls) {
        changes.extend(old.map(|acl| format!("Deleted {}", Acl(acl))));
        changes.extend(new.map(|acl| format!("Created {}", Acl(acl))));
    }
}

/// Shows an access control entry.
#[derive(Clone, Copy, Debug)]
pub struct Acl<'a>(pub &'a AccessControlEntryRecord);

impl fmt::Display for Acl<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNKNOWN: &str = "UNKNOWN";
        let Self(acl) = self;
        write!(
            f,
            "the ACL {} {} from host {} to {} on {} {} {}",
            Permission::from_code(acl.permission_type).map_or(UNKNOWN, Permission::constant),
            Quoted(&acl.principal),
            Quoted(&acl.host),
            Operation::from_code(acl.operation).map_or(UNKNOWN, Operation::constant),
            PatternType::from_code(acl.pattern_type).map_or(UNKNOWN, PatternType::constant),
            ResourceType::from_code(acl.resource_type).map_or(UNKNOWN, ResourceType::constant),
            Quoted(&acl.resource_name),
        )
    }
}

fn tokens(delta: &MetadataDelta, changes: &mut Vec<String>) {
    for (id, old, new) in differences(&delta.before().tokens, &delta.after().tokens) {
        let Some(known) = new.or(old) else { continue };
        let token = format!("delegation token {} of {}", Quoted(id), Quoted(&known.owner));
        let expiry = known.expiration_timestamp;
        changes.push(match (old, new) {
            (None, _) => format!("Created {token}, which expires at {expiry}"),
            (_, None) => format!("Deleted {token}"),
            (Some(old), _) => {
                format!("Changed the expiry of {token} from {} to {expiry}", old.expiration_timestamp)
            }
        });
    }
}

fn features(delta: &MetadataDelta, changes: &mut Vec<String>) {
    let levels = |image: &MetadataImage| OrdMap::<String, i16>::from_iter(image.features.finalized());
    let old = levels(delta.before());
    let new = levels(delta.after());
    for (name, from, to) in differences(&old, &new) {
        changes.push(format!(
            "Changed feature {} from {} to {}",
            Quoted(name),
            from.unwrap_or(&0),
            to.unwrap_or(&0)
        ));
    }
}

/// Each key whose value differs, with its old and its new value. Parts that the maps share are skipped.
fn differences<'a, K: Ord, V: PartialEq>(
    old: &'a OrdMap<K, V>,
    new: &'a OrdMap<K, V>,
) -> impl Iterator<Item = (&'a K, Option<&'a V>, Option<&'a V>)> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(key, new) => (key, None, Some(new)),
        DiffItem::Update { old: (key, old), new: (_, new) } => (key, Some(old), Some(new)),
        DiffItem::Remove(key, old) => (key, Some(old), None),
    })
}
