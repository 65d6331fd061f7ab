//! Converts an image to the records of a snapshot, in Kafka's order.

use protocol::records::{
    BrokerEndpoint, BrokerFeature, ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, ProducerIdsRecord,
    QuotaEntity, Record, RegisterBrokerRecord, TopicRecord, ZkMigrationStateRecord,
};

use crate::image::{BrokerRegistration, MetadataImage};
use protocol::features::{METADATA_VERSION, MetadataVersion};

/// Converts an image to snapshot records. Replaying them reproduces the image, apart from its provenance.
///
/// As in Kafka, fields and records that the finalized `metadata.version` does not support are left out.
pub fn records(image: &MetadataImage) -> Vec<Record> {
    stream(image).collect()
}

/// Yields the same records as [`records`], but creates partition records lazily, so that they are not all in
/// memory at once.
pub fn stream(image: &MetadataImage) -> impl Iterator<Item = Record> {
    let version = image.features.metadata_version();
    before_topics(image, version)
        .into_iter()
        .chain(topics(image, version))
        .chain(after_topics(image, version))
}

fn before_topics(image: &MetadataImage, version: MetadataVersion) -> Vec<Record> {
    let mut out = Vec::new();
    features(image, &mut out);
    out.extend(
        image.cluster.brokers.values().map(|broker| Record::RegisterBroker(register_broker(broker, version))),
    );
    if version.is_controller_registration_supported() {
        let controllers = image.cluster.controllers.values();
        out.extend(controllers.map(|controller| Record::RegisterController(controller.as_ref().clone())));
    }
    out
}

fn after_topics(image: &MetadataImage, version: MetadataVersion) -> Vec<Record> {
    let mut out = Vec::new();
    configs(image, &mut out);
    quotas(image, &mut out);
    if image.next_producer_id > 0 {
        let next_producer_id = image.next_producer_id;
        out.push(Record::ProducerIds(ProducerIdsRecord {
            broker_id: -1,
            broker_epoch: -1,
            next_producer_id,
        }));
    }

    out.extend(image.acls.values().map(|entry| Record::AccessControlEntry(entry.as_ref().clone())));
    if version.is_scram_supported() {
        out.extend(image.scram.values().map(|entry| Record::UserScramCredential(entry.as_ref().clone())));
    }
    if version.is_delegation_token_supported() {
        out.extend(image.tokens.values().map(|token| Record::DelegationToken(token.as_ref().clone())));
    }
    out
}

fn features(image: &MetadataImage, out: &mut Vec<Record>) {
    let level = |name: &str, feature_level: i16| {
        Record::FeatureLevel(FeatureLevelRecord { name: name.to_owned(), feature_level })
    };
    // `metadata.version` comes first, because it determines how the other records are read.
    out.extend(image.features.finalized_metadata_version.map(|version| level(METADATA_VERSION, version.0)));
    out.extend(image.features.levels.iter().map(|(name, value)| level(name, *value)));
    if let Some(zk_migration_state) = image.features.zk_migration_state {
        out.push(Record::ZkMigrationState(ZkMigrationStateRecord { zk_migration_state }));
    }
}

fn topics(image: &MetadataImage, version: MetadataVersion) -> impl Iterator<Item = Record> {
    let version = partition_record_version(version);
    image.topics.iter().flat_map(move |topic| {
        let partitions = topic.partitions.iter();
        let partitions =
            partitions.map(move |(id, state)| Record::Partition(state.to_record(topic.id, *id, version)));
        let topic = Record::Topic(TopicRecord { name: topic.name.to_string(), topic_id: topic.id });
        std::iter::once(topic).chain(partitions)
    })
}

fn configs(image: &MetadataImage, out: &mut Vec<Record>) {
    for (resource, keys) in &image.configs.resources {
        out.extend(keys.iter().map(|(name, value)| {
            Record::Config(ConfigRecord {
                resource_type: resource.kind,
                resource_name: resource.name.clone(),
                name: name.clone(),
                value: Some(value.clone()),
            })
        }));
    }
}

fn quotas(image: &MetadataImage, out: &mut Vec<Record>) {
    for (entity, values) in &image.quotas {
        let parts = entity.parts().iter().map(|(entity_type, entity_name)| QuotaEntity {
            entity_type: entity_type.clone(),
            entity_name: entity_name.clone(),
        });
        let entity: Vec<_> = parts.collect();
        out.extend(values.iter().map(|(key, value)| {
            let entity = entity.clone();
            Record::ClientQuota(ClientQuotaRecord { entity, key: key.clone(), value: *value, remove: false })
        }));
    }
}

/// The version of `PartitionRecord` for this `metadata.version`.
pub fn partition_record_version(version: MetadataVersion) -> i16 {
    if version.is_elr_supported() { 2 } else { i16::from(version.is_directory_assignment_supported()) }
}

/// The record that registers `broker`. Fields that `version` does not support are left out.
pub fn register_broker(broker: &BrokerRegistration, version: MetadataVersion) -> RegisterBrokerRecord {
    let end_points = broker.listeners.iter().map(|listener| BrokerEndpoint {
        name: listener.name.clone(),
        host: listener.host.clone(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    });
    let features = broker.features.iter().map(|feature| BrokerFeature {
        name: feature.name.clone(),
        min_supported_version: feature.min,
        max_supported_version: feature.max,
    });

    RegisterBrokerRecord {
        broker_id: broker.id,
        is_migrating_zk_broker: broker.is_migrating_zk_broker && version.0 >= 8,
        incarnation_id: broker.incarnation_id,
        broker_epoch: broker.epoch,
        end_points: end_points.collect(),
        features: features.collect(),
        rack: broker.rack.clone(),
        fenced: broker.fenced,
        in_controlled_shutdown: broker.in_controlled_shutdown
            && version.is_in_controlled_shutdown_supported(),
        log_dirs: if version.is_directory_assignment_supported() {
            broker.directories.clone()
        } else {
            Vec::new()
        },
        cordoned_log_dirs: broker
            .cordoned_directories
            .clone()
            .filter(|_| version.is_cordoned_log_dirs_supported()),
    }
}
