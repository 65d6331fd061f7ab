//! Applies metadata records to a delta. The meaning of every record type is defined here.

mod partitions;

use std::iter;
use std::sync::Arc;

use protocol::StrBytes;
use protocol::records::{
    BrokerRegistrationChangeRecord, ClearElrRecord, ClientQuotaRecord, FeatureLevelRecord,
    PartitionChangeRecord, Record, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord,
};
use uuid::Uuid;

pub(crate) use self::partitions::topic_of;
use crate::delta::{DeletedTopic, MetadataDelta};
use crate::image::{
    BrokerRegistration, ConfigResource, Endpoint, FeatureRange, Partitions, QuotaEntity, TopicImage,
};
use crate::partition::PartitionError;
use protocol::features::{KRAFT_VERSION, METADATA_VERSION, MetadataVersion};

/// The record contradicts the image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// A topic with this name or id exists already.
    #[error("topic {0} with the id {1} already exists")]
    DuplicateTopic(String, Uuid),
    /// There is no topic with this id.
    #[error("no topic has the id {0}")]
    UnknownTopic(Uuid),
    /// The topic has no such partition.
    #[error("topic {0} has no partition {1}")]
    UnknownPartition(Uuid, i32),
    /// The broker is not registered.
    #[error("broker {0} is not registered")]
    UnknownBroker(i32),
    /// The record's broker epoch does not match the broker's current registration.
    #[error("broker {id} is registered with epoch {registered}, the record is about {found}")]
    BrokerEpoch {
        /// The id of the broker.
        id: i32,
        /// The epoch in the image.
        registered: i64,
        /// The epoch in the record.
        found: i64,
    },
    /// A `BrokerRegistrationChangeRecord` has an undefined value in `fenced` or `in_controlled_shutdown`.
    #[error("broker {0}: unknown change value {1}")]
    UnknownChange(i32, i8),
    /// The record does not describe a valid partition.
    #[error("partition {1} of topic {0}: {2}")]
    Partition(Uuid, i32, PartitionError),
    /// The entry that the record removes does not exist.
    #[error("nothing to remove: {0}")]
    NothingToRemove(String),
}

impl MetadataDelta {
    /// Applies several records. Stops at the first error, without advancing the iterator any further.
    ///
    /// # Errors
    /// A record contradicts the image. No controller writes such a log.
    pub fn replay_all<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a Record>,
    ) -> Result<(), ReplayError> {
        let mut records = records.into_iter().peekable();
        while let Some(record) = records.next() {
            let Some(topic) = topic_of(record) else {
                self.replay(record)?;
                continue;
            };
            let neighbours = iter::from_fn(|| records.next_if(|next| topic_of(next) == Some(topic)));
            self.replay_partitions(topic, iter::once(record).chain(neighbours))?;
        }
        Ok(())
    }

    /// Applies one record.
    ///
    /// Transaction records change nothing here: [`crate::loader::Loader`] handles them.
    ///
    /// # Errors
    /// The record contradicts the image. The delta is then unchanged.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn replay(&mut self, record: &Record) -> Result<(), ReplayError> {
        match record {
            Record::RegisterBroker(record) => self.register_broker(record),
            Record::UnregisterBroker(record) => {
                self.checked_broker(record.broker_id, record.broker_epoch)?;
                self.after.cluster.brokers.remove(&record.broker_id);
                self.changes.brokers.insert(record.broker_id);
            }
            Record::Topic(record) => self.create_topic(record)?,
            Record::Partition(new) => self.replay_partitions(new.topic_id, iter::once(record))?,
            Record::Config(record) => {
                let resource =
                    ConfigResource { kind: record.resource_type, name: record.resource_name.clone() };
                self.after.configs.set(&resource, &record.name, record.value.as_deref());
                self.changes.configs.insert(resource);
            }
            Record::PartitionChange(change) => self.replay_partitions(change.topic_id, iter::once(record))?,
            Record::FenceBroker(record) => {
                self.change_broker(record.id, record.epoch, |broker| broker.fenced = true)?
            }
            Record::UnfenceBroker(record) => {
                self.change_broker(record.id, record.epoch, |broker| broker.fenced = false)?
            }
            Record::RemoveTopic(record) => self.remove_topic(record)?,
            Record::DelegationToken(record) => {
                self.after.tokens.insert(record.token_id.clone(), Arc::new(record.clone()));
                self.changes.tokens = true;
            }
            Record::UserScramCredential(record) => {
                let key = (record.mechanism, record.name.clone());
                self.after.scram.insert(key, Arc::new(record.clone()));
                self.changes.scram = true;
            }
            Record::FeatureLevel(record) => self.set_feature(record),
            Record::ClientQuota(record) => self.set_quota(record),
            Record::ProducerIds(record) => {
                self.after.next_producer_id = record.next_producer_id;
                self.changes.producer_ids = true;
            }
            Record::BrokerRegistrationChange(record) => self.change_registration(record)?,
            Record::AccessControlEntry(record) => {
                self.after.acls.insert(record.id, Arc::new(record.clone()));
                self.changes.acls = true;
            }
            Record::RemoveAccessControlEntry(record) => {
                let removed = self.after.acls.remove(&record.id);
                removed.ok_or_else(|| ReplayError::NothingToRemove(format!("ACL {}", record.id)))?;
                self.changes.acls = true;
            }
            Record::NoOp(_) => {}
            Record::ZkMigrationState(record) => {
                self.after.features.zk_migration_state = Some(record.zk_migration_state);
                self.changes.features = true;
            }
            Record::RemoveUserScramCredential(record) => {
                let removed = self.after.scram.remove(&(record.mechanism, record.name.clone()));
                removed.ok_or_else(|| ReplayError::NothingToRemove(format!("SCRAM of {}", record.name)))?;
                self.changes.scram = true;
            }
            Record::BeginTransaction(_) | Record::EndTransaction(_) | Record::AbortTransaction(_) => {}
            Record::RemoveDelegationToken(record) => {
                let removed = self.after.tokens.remove(&record.token_id);
                removed.ok_or_else(|| ReplayError::NothingToRemove(format!("token {}", record.token_id)))?;
                self.changes.tokens = true;
            }
            Record::RegisterController(record) => {
                let mut controller = record.clone();
                controller.features.sort_by(|a, b| a.name.cmp(&b.name));
                self.after.cluster.controllers.insert(record.controller_id, Arc::new(controller));
                self.changes.controllers.insert(record.controller_id);
            }
            Record::UnregisterController(record) => {
                self.after.cluster.controllers.remove(&record.controller_id);
                self.changes.controllers.insert(record.controller_id);
            }
            Record::ClearElr(record) => self.clear_elr(record)?,
        }
        Ok(())
    }

    fn register_broker(&mut self, record: &RegisterBrokerRecord) {
        let listeners = record.end_points.iter().map(|end| Endpoint {
            name: end.name.clone(),
            host: end.host.clone(),
            port: end.port,
            security_protocol: end.security_protocol,
        });
        let features = record.features.iter().map(|feature| FeatureRange {
            name: feature.name.clone(),
            min: feature.min_supported_version,
            max: feature.max_supported_version,
        });

        // Kafka stores features in a map without an order. They are sorted here, so that equal
        // registrations compare as equal.
        let mut features: Vec<_> = features.collect();
        features.sort_by(|a, b| a.name.cmp(&b.name));

        let registration = BrokerRegistration {
            id: record.broker_id,
            epoch: record.broker_epoch,
            incarnation_id: record.incarnation_id,
            listeners: listeners.collect(),
            features,
            rack: record.rack.clone(),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            is_migrating_zk_broker: record.is_migrating_zk_broker,
            directories: sorted(&record.log_dirs),
            cordoned_directories: record.cordoned_log_dirs.as_deref().map(sorted),
        };

        self.after.cluster.brokers.insert(record.broker_id, Arc::new(registration));
        self.changes.brokers.insert(record.broker_id);
    }

    fn checked_broker(&self, id: i32, epoch: i64) -> Result<&BrokerRegistration, ReplayError> {
        let broker = self.after.cluster.broker(id).ok_or(ReplayError::UnknownBroker(id))?;
        if broker.epoch != epoch {
            return Err(ReplayError::BrokerEpoch { id, registered: broker.epoch, found: epoch });
        }
        Ok(broker)
    }

    fn change_broker(
        &mut self,
        id: i32,
        epoch: i64,
        change: impl FnOnce(&mut BrokerRegistration),
    ) -> Result<(), ReplayError> {
        let mut broker = self.checked_broker(id, epoch)?.clone();
        change(&mut broker);
        self.after.cluster.brokers.insert(id, Arc::new(broker));
        self.changes.brokers.insert(id);
        Ok(())
    }

    fn change_registration(&mut self, record: &BrokerRegistrationChangeRecord) -> Result<(), ReplayError> {
        let id = record.broker_id;
        let fenced = match record.fenced {
            0 => None,
            1 => Some(true),
            -1 => Some(false),
            other => return Err(ReplayError::UnknownChange(id, other)),
        };
        let starts_shutdown = match record.in_controlled_shutdown {
            0 => false,
            1 => true,
            other => return Err(ReplayError::UnknownChange(id, other)),
        };

        self.change_broker(id, record.broker_epoch, |broker| {
            broker.fenced = fenced.unwrap_or(broker.fenced);
            broker.in_controlled_shutdown |= starts_shutdown;
            if !record.log_dirs.is_empty() {
                broker.directories = sorted(&record.log_dirs);
            }
            if let Some(cordoned) = &record.cordoned_log_dirs {
                broker.cordoned_directories = Some(sorted(cordoned));
            }
        })
    }

    fn create_topic(&mut self, record: &TopicRecord) -> Result<(), ReplayError> {
        let topics = &self.after.topics;
        if topics.by_name(&record.name).is_some() || topics.by_id(record.topic_id).is_some() {
            return Err(ReplayError::DuplicateTopic(record.name.clone(), record.topic_id));
        }
        let name = StrBytes::from_string(record.name.clone());
        self.after.topics.add(TopicImage { name, id: record.topic_id, partitions: Partitions::default() });
        self.changes.topics_created.insert(record.topic_id);
        Ok(())
    }

    fn remove_topic(&mut self, record: &RemoveTopicRecord) -> Result<(), ReplayError> {
        let id = record.topic_id;
        let topic = self.after.topics.remove(id).ok_or(ReplayError::UnknownTopic(id))?;
        let resource = ConfigResource::topic(topic.name.as_str());
        if self.after.configs.resources.remove(&resource).is_some() {
            self.changes.configs.insert(resource);
        }

        self.changes.partitions.remove(&id);
        self.changes.topics_created.remove(&id);
        // A topic that was created and deleted within this delta is not reported at all.
        if let Some(old) = self.before().topics.by_id(id).cloned() {
            self.changes.topics_deleted.insert(id, DeletedTopic(old));
        }
        Ok(())
    }

    fn clear_elr(&mut self, record: &ClearElrRecord) -> Result<(), ReplayError> {
        let topics: Vec<_> = match record.topic_name.as_str() {
            "" => self.after.topics.iter().cloned().collect(),
            name => self.after.topics.by_name(name).cloned().into_iter().collect(),
        };

        for topic in topics {
            let mut changes = Vec::new();
            for (id, partition) in &topic.partitions {
                if partition.elr.is_empty() && partition.last_known_elr.is_empty() {
                    continue;
                }
                let change = PartitionChangeRecord {
                    partition_id: *id,
                    topic_id: topic.id,
                    eligible_leader_replicas: Some(Vec::new()),
                    last_known_elr: Some(Vec::new()),
                    ..PartitionChangeRecord::default()
                };
                changes.push(Record::PartitionChange(change));
            }

            self.replay_all(&changes)?;
        }
        Ok(())
    }

    fn set_feature(&mut self, record: &FeatureLevelRecord) {
        let features = &mut self.after.features;
        match record.name.as_str() {
            // `kraft.version` is set by control records, so a `FeatureLevelRecord` for it is ignored.
            KRAFT_VERSION => return,
            METADATA_VERSION => {
                features.finalized_metadata_version = Some(MetadataVersion(record.feature_level))
            }
            name if record.feature_level == 0 => drop(features.levels.remove(name)),
            name => drop(features.levels.insert(name.to_owned(), record.feature_level)),
        }
        self.changes.features = true;
    }

    fn set_quota(&mut self, record: &ClientQuotaRecord) {
        let parts = record.entity.iter().map(|part| (part.entity_type.clone(), part.entity_name.clone()));
        let entity = QuotaEntity::new(parts.collect());
        let mut values = self.after.quotas.get(&entity).cloned().unwrap_or_default();
        if record.remove {
            values.remove(&record.key);
        } else {
            values.insert(record.key.clone(), record.value);
        }

        if values.is_empty() {
            self.after.quotas.remove(&entity);
        } else {
            self.after.quotas.insert(entity, values);
        }
        self.changes.quotas = true;
    }
}

fn sorted(directories: &[Uuid]) -> Vec<Uuid> {
    let mut directories = directories.to_vec();
    directories.sort();
    directories
}
