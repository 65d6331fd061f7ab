//! Converts a change in ZooKeeper to the records that bring the image up to date.
//!
//! A watch reports only that a znode or its list of children has changed. The caller rereads the znode, and
//! this module compares the result with the image.

mod topics;

use std::collections::BTreeSet;

use protocol::records::{
    ConfigRecord, FeatureLevelRecord, ProducerIdsRecord, Record, RegisterBrokerRecord,
    RemoveAccessControlEntryRecord, RemoveDelegationTokenRecord, RemoveTopicRecord, UnregisterBrokerRecord,
};
use uuid::Uuid;

use super::client_config;
use super::tree::Znode;
use super::znode::{
    AclChange, AclsZnode, BrokerZnode, ConfigChange, ConfigEntity, ConfigZnode, DelegationTokenZnode,
    FeatureZnode, PartitionStateZnode, PartitionsZnode, ProducerIdBlockZnode, ResourcePattern, ZnodeError,
    ZnodeKind,
};
use crate::image::{BrokerRegistration, ConfigResource, MetadataImage, resource_type};
use crate::snapshot;
use protocol::features::MetadataVersion;

/// The result of comparing a znode with the image.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Difference {
    /// The records to replay.
    pub records: Vec<Record>,
    /// The paths to read and pass to [`data`] after the records are replayed.
    pub read: Vec<String>,
}

impl From<Vec<Record>> for Difference {
    fn from(records: Vec<Record>) -> Self {
        Self { records, read: Vec::new() }
    }
}

/// Compares the znode at `path` with the image. `znode` is `None` if the znode does not exist.
///
/// Requests to the controller, such as `/admin/reassign_partitions`, are not metadata and produce no records.
pub fn data(
    image: &MetadataImage,
    path: &str,
    znode: Option<&Znode>,
    new_topic_id: &mut dyn FnMut(&str) -> Uuid,
) -> Result<Difference, ZnodeError> {
    let data = znode.map(|znode| znode.data.as_ref()).unwrap_or_default();
    let records = match ZnodeKind::of(path) {
        // Kafka may create these znodes without data but never clears them later, so a cleared znode is
        // damaged.
        ZnodeKind::Acls(_) | ZnodeKind::ProducerIdBlock if znode.is_some_and(was_emptied) => {
            return Err(ZnodeError::new("data", "the znode is empty"));
        }
        ZnodeKind::Broker(id) => {
            let old = image.cluster.broker(id);
            // A different czxid means that a new process has registered with this broker id. Unregister the
            // old broker first, so that its partitions fail over, and then read the znode again.
            if let (Some(old), Some(znode)) = (old, znode)
                && old.epoch != znode.czxid
            {
                return Ok(Difference { records: vec![unregister(old)], read: vec![path.to_owned()] });
            }
            broker(image, id, znode)?
        }
        ZnodeKind::Topic(name) => {
            let records = topics::topic(image, &name, znode, new_topic_id)?;
            let is_new = records.iter().any(|record| matches!(record, Record::Topic(_)));
            let config = ConfigEntity::Resource(ConfigResource::topic(name)).path();
            return Ok(Difference { records, read: config.filter(|_| is_new).into_iter().collect() });
        }
        ZnodeKind::PartitionState(topic, partition) => {
            topics::partition_state(image, &topic, partition, znode)?
        }
        ZnodeKind::Config(ConfigEntity::Resource(resource)) => {
            // Ignore the config of an unknown topic, because the config znode is written before the topic is
            // created and removed after the topic is deleted.
            let is_topic = resource.kind == resource_type::TOPIC;
            if is_topic && image.topics.by_name(&resource.name).is_none() {
                return Ok(Difference::default());
            }
            config(image, &resource, &resource_config(&resource, znode)?)
        }
        ZnodeKind::Config(ConfigEntity::Client(entity)) => {
            client_config::diff(image, &entity, &ConfigZnode::decode(data)?)
        }
        ZnodeKind::Acls(pattern) => acls(image, &pattern, &AclsZnode::decode(data)?),
        ZnodeKind::DelegationToken(id) => token(image, id, znode)?,
        ZnodeKind::ProducerIdBlock => producer_ids(image, data)?,
        ZnodeKind::Feature => features(image, data)?,
        ZnodeKind::ConfigChange if znode.is_some() => {
            let path = format!("/config/{}", ConfigChange::decode(data)?.entity_path);
            return Ok(Difference { read: vec![path], ..Difference::default() });
        }
        ZnodeKind::AclChange if znode.is_some() => {
            let read = AclChange::decode(path, data)?.0.path().into_iter().collect();
            return Ok(Difference { read, ..Difference::default() });
        }
        ZnodeKind::DelegationTokenChange if znode.is_some() => {
            let read = vec![DelegationTokenZnode::path(&String::from_utf8_lossy(data))];
            return Ok(Difference { read, ..Difference::default() });
        }
        ZnodeKind::IsrChange if znode.is_some() => {
            let changed = PartitionsZnode::decode(data)?.0.into_iter();
            let read = changed.map(|changed| PartitionStateZnode::path(&changed.topic, changed.partition));
            return Ok(Difference { read: read.collect(), ..Difference::default() });
        }
        ZnodeKind::Controller
        | ZnodeKind::ControllerEpoch
        | ZnodeKind::ClusterId
        | ZnodeKind::ConfigChange
        | ZnodeKind::DeleteTopic(_)
        | ZnodeKind::ReassignPartitions
        | ZnodeKind::PreferredElection
        | ZnodeKind::IsrChange
        | ZnodeKind::LogDirEvent
        | ZnodeKind::AclChange
        | ZnodeKind::DelegationTokenChange
        | ZnodeKind::Other => Vec::new(),
    };
    Ok(records.into())
}

/// Compares `names`, the children of the znode at `parent`, with the image.
///
/// The caller is asked to reread every broker registration, because a broker that has restarted has the same
/// znode name but a new epoch.
pub fn children(image: &MetadataImage, parent: &str, names: &[&str]) -> Difference {
    let known: BTreeSet<&str> = names.iter().copied().collect();
    let mut difference = Difference::default();
    let mut read: Vec<&str> = known.iter().copied().collect();

    match parent {
        "/brokers/ids" => {
            let gone =
                image.cluster.brokers.values().filter(|broker| !known.contains(&*broker.id.to_string()));
            difference.records.extend(gone.map(|broker| unregister(broker)));
        }
        "/brokers/topics" => {
            let gone = image.topics.iter().filter(|topic| !known.contains(topic.name.as_str()));
            let removed = gone.map(|topic| RemoveTopicRecord { topic_id: topic.id }.into());
            difference.records.extend(removed);
            read.retain(|name| image.topics.by_name(name).is_none());
        }
        _ => {}
    }

    difference.read.extend(read.into_iter().map(|name| format!("{parent}/{name}")));
    difference
}

fn was_emptied(znode: &Znode) -> bool {
    znode.data.is_empty() && znode.version > 0
}

/// Decodes the config of a topic or broker. A missing znode yields an empty config.
pub fn resource_config(resource: &ConfigResource, znode: Option<&Znode>) -> Result<ConfigZnode, ZnodeError> {
    let is_unused =
        |znode: &Znode| resource.kind != resource_type::TOPIC && znode.data.is_empty() && !was_emptied(znode);
    match znode {
        Some(znode) if !is_unused(znode) => ConfigZnode::decode_complete(&znode.data),
        _ => Ok(ConfigZnode::default()),
    }
}

fn unregister(broker: &BrokerRegistration) -> Record {
    UnregisterBrokerRecord { broker_id: broker.id, broker_epoch: broker.epoch }.into()
}

fn broker(image: &MetadataImage, id: i32, znode: Option<&Znode>) -> Result<Vec<Record>, ZnodeError> {
    let old = image.cluster.broker(id);
    let Some(znode) = znode else { return Ok(old.map(unregister).into_iter().collect()) };

    let BrokerZnode { listeners, mut features, rack, .. } = BrokerZnode::decode(&znode.data)?;
    features.sort_by(|a, b| a.name.cmp(&b.name));
    let new = BrokerRegistration {
        id,
        epoch: znode.czxid,
        incarnation_id: Uuid::nil(),
        listeners,
        features,
        rack,
        fenced: false,
        // Preserve the controlled shutdown flag if the same process has only updated its registration, for
        // example to change its listeners.
        in_controlled_shutdown: old.is_some_and(|old| old.epoch == znode.czxid && old.in_controlled_shutdown),
        is_migrating_zk_broker: false,
        directories: Vec::new(),
        cordoned_directories: None,
    };

    Ok(match old {
        Some(old) if *old == new => Vec::new(),
        _ => vec![register(&new)],
    })
}

fn register(broker: &BrokerRegistration) -> Record {
    let in_controlled_shutdown = broker.in_controlled_shutdown;
    let record = snapshot::register_broker(broker, MetadataVersion(1));
    RegisterBrokerRecord { in_controlled_shutdown, ..record }.into()
}

/// Returns the records that replace the config of `resource` with `new`.
pub fn config(image: &MetadataImage, resource: &ConfigResource, new: &ConfigZnode) -> Vec<Record> {
    let record = |name: &str, value: Option<&str>| {
        Record::Config(ConfigRecord {
            resource_type: resource.kind,
            resource_name: resource.name.clone(),
            name: name.to_owned(),
            value: value.map(ToOwned::to_owned),
        })
    };

    let old = image.configs.of(resource);
    let is_gone = |key: &&String| !new.0.iter().any(|(name, _)| name == *key);
    let gone = old.keys().filter(is_gone).map(|key| record(key, None));
    let set = new.0.iter().filter(|(key, value)| old.get(key) != Some(value));
    gone.chain(set.map(|(key, value)| record(key, Some(value)))).collect()
}

pub(super) fn acls(image: &MetadataImage, pattern: &ResourcePattern, new: &AclsZnode) -> Vec<Record> {
    let new: Vec<_> = new.0.iter().map(|entry| entry.to_record(pattern)).collect();
    let ids: BTreeSet<Uuid> = new.iter().map(|new| new.id).collect();
    let gone = pattern.acls_in(image).filter(|old| !ids.contains(&old.id));
    let mut records: Vec<Record> =
        gone.map(|old| RemoveAccessControlEntryRecord { id: old.id }.into()).collect();
    records.extend(new.into_iter().filter(|new| !image.acls.contains_key(&new.id)).map(Record::from));
    records
}

pub(super) fn token(
    image: &MetadataImage,
    token_id: String,
    znode: Option<&Znode>,
) -> Result<Vec<Record>, ZnodeError> {
    let old = image.tokens.get(&token_id);
    let Some(znode) = znode else {
        let removed = old.map(|_| RemoveDelegationTokenRecord { token_id }.into());
        return Ok(removed.into_iter().collect());
    };
    let DelegationTokenZnode(new) = DelegationTokenZnode::decode(&znode.data)?;
    Ok(if old.is_some_and(|old| **old == new) { Vec::new() } else { vec![new.into()] })
}

fn producer_ids(image: &MetadataImage, data: &[u8]) -> Result<Vec<Record>, ZnodeError> {
    if data.is_empty() {
        return Ok(Vec::new());
    }
    let block = ProducerIdBlockZnode::decode(data)?;
    let next_producer_id = block.last.saturating_add(1);
    if next_producer_id == image.next_producer_id {
        return Ok(Vec::new());
    }
    Ok(vec![ProducerIdsRecord { broker_id: block.broker_id, broker_epoch: -1, next_producer_id }.into()])
}

fn features(image: &MetadataImage, data: &[u8]) -> Result<Vec<Record>, ZnodeError> {
    let new = if data.is_empty() { FeatureZnode::default() } else { FeatureZnode::decode(data)? };
    let new = if new.enabled { new.levels } else { Default::default() };
    let old = &image.features.levels;
    let gone = old.keys().filter(|name| !new.contains_key(*name)).map(|name| (name, 0));
    let set =
        new.iter().filter(|(name, level)| old.get(*name) != Some(level)).map(|(name, level)| (name, *level));
    let record =
        |(name, feature_level): (&String, i16)| FeatureLevelRecord { name: name.clone(), feature_level };
    Ok(gone.chain(set).map(record).map(Record::from).collect())
}
