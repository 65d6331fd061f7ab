//! Writes topic and broker configs, client quotas and SCRAM credentials.
//!
//! Each change is followed by a notification, which makes all brokers reread the config.

use std::collections::BTreeSet;

use super::{Ops, changed};
use crate::delta::MetadataDelta;
use crate::image::{ConfigResource, MetadataImage, QuotaEntity, resource_type};
use crate::zookeeper::client_config;
use crate::zookeeper::znode::{ConfigChange, ConfigEntity, ConfigZnode};

/// Writes topic and broker configs. A new topic always gets a config znode, even if its config is empty. No
/// change notification is written for a new topic.
pub(super) fn resources(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let (before, after) = (delta.before(), delta.after());
    let created = delta.changes.topics_created.iter().filter_map(|id| after.topics.by_id(*id));
    let created: BTreeSet<_> = created.map(|topic| ConfigResource::topic(topic.name.as_str())).collect();

    for resource in delta.changes.configs.union(&created) {
        let is_created = created.contains(resource);
        let keys = after.configs.of(resource);
        let is_topic = resource.kind == resource_type::TOPIC;
        if is_topic && after.topics.by_name(&resource.name).is_none() {
            continue;
        }

        // Write a per-broker config even if no value has changed, because the update makes the broker reload
        // its keystores.
        let is_reload = !is_topic && !resource.name.is_empty() && !keys.is_empty();
        if !is_created && !is_reload && keys == before.configs.of(resource) {
            continue;
        }

        let entity = ConfigEntity::Resource(resource.clone());
        let Some(entity_path) = entity.entity_path() else { continue };
        let exists = !is_created && (is_topic || before.configs.resources.contains_key(resource));
        let data = ConfigZnode(keys.into_iter().collect()).encode();
        ops.put(format!("/config/{entity_path}"), data, exists);
        if !is_created {
            ops.notify(ConfigChange::PATH, ConfigChange { entity_path }.encode());
        }
    }
}

/// Writes the changed client quotas and SCRAM credentials, followed by their change notifications.
pub(super) fn clients(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let (before, after) = (delta.before(), delta.after());
    let of = client_config::of;
    let changed =
        changed_entities(before, after).into_iter().filter(|entity| of(before, entity) != of(after, entity));
    let (with_user, without_user): (Vec<_>, Vec<_>) = changed.partition(|entity| user_of(entity).is_some());

    for entity in &without_user {
        put_or_delete(before, after, entity, ops);
    }

    let users: BTreeSet<_> = with_user.iter().filter_map(user_of).collect();
    for user in users {
        let clients =
            with_user.iter().filter(|entity| user_of(entity) == Some(user) && entity.parts().len() > 1);
        write_user(before, after, user, &clients.collect::<Vec<_>>(), ops);
    }
}

fn notify(entity: &QuotaEntity, ops: &mut Ops<'_>) {
    if let Some(entity_path) = ConfigEntity::Client(entity.clone()).entity_path() {
        ops.notify(ConfigChange::PATH, ConfigChange { entity_path }.encode());
    }
}

/// Returns the entities whose quotas or credentials differ.
fn changed_entities(before: &MetadataImage, after: &MetadataImage) -> BTreeSet<QuotaEntity> {
    let users = changed(&before.scram, &after.scram).map(|((_, user), _)| client_config::user(Some(user)));
    changed(&before.quotas, &after.quotas).map(|(entity, _)| entity.clone()).chain(users).collect()
}

/// Returns the user part of a quota entity, if it has one. `Some(None)` is the default user.
fn user_of(entity: &QuotaEntity) -> Option<Option<&str>> {
    entity.parts().iter().find(|(kind, _)| kind == "user").map(|(_, name)| name.as_deref())
}

fn put_or_delete(before: &MetadataImage, after: &MetadataImage, entity: &QuotaEntity, ops: &mut Ops<'_>) {
    let Some(path) = ConfigEntity::Client(entity.clone()).path() else { return };
    let config = client_config::of(after, entity);
    if config.0.is_empty() {
        ops.delete(path);
    } else {
        ops.put(path, config.encode(), !client_config::of(before, entity).0.is_empty());
    }
    notify(entity, ops);
}

/// Writes the config of a user and of its changed (user, client id) entities. `/config/users/U` is kept as
/// long as the user or any client id below it has a quota or credential.
fn write_user(
    before: &MetadataImage,
    after: &MetadataImage,
    user: Option<&str>,
    clients: &[&QuotaEntity],
    ops: &mut Ops<'_>,
) {
    let entity = client_config::user(user);
    let Some(path) = ConfigEntity::Client(entity.clone()).path() else { return };
    let has_clients = |image: &MetadataImage| {
        image.quotas.keys().any(|entity| entity.parts().len() > 1 && user_of(entity) == Some(user))
    };
    let (had_clients, has_clients) = (has_clients(before), has_clients(after));
    let (old, new) = (client_config::of(before, &entity), client_config::of(after, &entity));
    let (existed, remains) = (had_clients || !old.0.is_empty(), has_clients || !new.0.is_empty());

    // Parent znodes are created before their children, and deleted after them.
    if remains && !existed && new.0.is_empty() {
        ops.create_parent(path.as_str());
    } else if remains && old != new {
        ops.put(path.clone(), new.encode(), existed);
        notify(&entity, ops);
    }
    if has_clients && !had_clients {
        ops.create_parent(format!("{path}/clients"));
    }
    clients.iter().for_each(|client| put_or_delete(before, after, client, ops));

    if had_clients && !has_clients {
        ops.delete(format!("{path}/clients"));
    }
    if existed && !remains {
        ops.delete(path);
        if old != new {
            notify(&entity, ops);
        }
    }
}
