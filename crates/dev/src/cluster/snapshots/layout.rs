//! Writes the nodes' log directories from a snapshot, as if after a clean shutdown.
//!
//! The metadata contains no broker registrations, so that starting a node does not change any partition. Each
//! partition has its leader from the snapshot, all replicas in sync, and a leader epoch above all earlier
//! ones.
//!
//! A snapshot has no directory for an empty log. Each partition therefore gets partition epoch 0, like a new
//! partition, so that a replica without a directory is not considered to have lost records.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::{fs, io};

use broker::reads::TRANSACTIONS_TOPIC;
use metadata::image::{ConfigResource, TopicImage};
use metadata::partition::NO_LEADER;
use metadata::snapshot::partition_record_version;
use metadata::zookeeper::znode::{
    ConfigEntity, ControllerEpochZnode, PartitionStateZnode, ProducerIdBlockZnode, TopicZnode,
};
use metadata::{MetadataDelta, MetadataImage, PartitionRegistration};
use protocol::records::{ConfigRecord, Record, TopicRecord};
use storage::TopicPartition;
use storage::dirs::{CLUSTER_METADATA_DIR, Checkpoint, CleanShutdown, MetaProperties};
use uuid::Uuid;
use zookeeper::Znodes;

use super::heard::Highest;
use super::saved_log::SavedLog;
use super::snapshot::Snapshot;

/// Returns the contents of a checkpoint file for these logs.
pub(super) fn checkpoint<'a>(
    kind: Checkpoint,
    logs: impl Iterator<Item = (&'a TopicPartition, &'a SavedLog)>,
) -> String {
    let (mut count, mut lines) = (0, String::new());
    for (name, log) in logs.filter(|(_, log)| log.offset(kind) > 0) {
        let _ = writeln!(lines, "{} {} {}", name.topic, name.partition, log.offset(kind));
        count += 1;
    }
    format!("0\n{count}\n{lines}")
}

impl Snapshot {
    /// Adds an empty `__transaction_state` if that topic was created after the snapshot. A running producer
    /// does not look up its coordinator again, so nothing else would recreate the topic.
    ///
    /// `last` is the latest metadata image before the reset. `now` has the current znodes in ZooKeeper mode.
    pub(super) fn keep_transactions_topic(
        &mut self,
        last: &MetadataImage,
        now: Option<&Znodes>,
    ) -> io::Result<()> {
        let is_missing = self.image.topics.by_name(TRANSACTIONS_TOPIC).is_none();
        let Some(topic) = last.topics.by_name(TRANSACTIONS_TOPIC).filter(|_| is_missing) else {
            return Ok(());
        };
        self.image = with_topic(&self.image, topic, last)?;
        if let Some((znodes, now)) = self.znodes.as_mut().zip(now) {
            let config = ConfigEntity::Resource(ConfigResource::topic(TRANSACTIONS_TOPIC)).path();
            for path in [TopicZnode::path(TRANSACTIONS_TOPIC)].into_iter().chain(config) {
                znodes.take_from(now, &path);
            }
        }
        Ok(())
    }

    /// Prepares the snapshot's `znodes` for a restore. The controller epoch and the producer id block must
    /// never decrease, so they are copied from the current znodes, `now`. Each partition gets its state for
    /// after the reset.
    pub(super) fn renew_znodes(&self, mut znodes: Znodes, now: &Znodes, highest: Highest) -> Znodes {
        for counter in [ControllerEpochZnode::PATH, ProducerIdBlockZnode::PATH] {
            znodes.take_from(now, counter);
        }

        // The restored directories have no ids.
        for node in &self.manifest.nodes {
            znodes.renew(&format!("{}/{node}", controller::DIRECTORIES_PATH), Default::default());
        }

        for topic in self.image.topics.iter() {
            for (index, partition) in &topic.partitions {
                let PartitionRegistration { leader, leader_epoch, isr, leader_recovery_state, .. } =
                    self.renewed(partition, highest);
                let state = PartitionStateZnode {
                    controller_epoch: 0,
                    leader,
                    leader_epoch,
                    isr,
                    leader_recovery_state,
                };
                znodes.renew(&PartitionStateZnode::path(&topic.name, *index), state.encode());
            }
        }
        znodes
    }

    /// Returns the name and the contents of the KRaft snapshot file from which the metadata log continues.
    pub(super) fn metadata_file(&self, highest: Highest) -> io::Result<(String, Vec<u8>)> {
        // Drop the broker registrations, and keep the highest producer id, so that no id is issued twice.
        let version = self.image.features.metadata_version();
        let (cluster, next_producer_id) = (Default::default(), highest.next_producer_id);
        let image = MetadataImage { cluster, next_producer_id, ..self.image.clone() };
        let mut records = metadata::snapshot::records(&image);
        for record in &mut records {
            if let Record::Partition(old) = record
                && let Some(partition) = image.topics.partition(old.topic_id, old.partition_id)
            {
                let renewed = self.renewed(partition, highest);
                *old = renewed.to_record(old.topic_id, old.partition_id, partition_record_version(version));
            }
        }

        // Continue from the highest offset and epoch so far, so that broker and controller epochs do not
        // decrease.
        let after = (highest.metadata_offset, highest.controller_epoch);
        controller::kraft::format::encode_snapshot(&records, version, after, net::wall_ms())
    }

    /// Replaces the contents of a node's directory. In KRaft mode, `metadata` is the result of
    /// [`Self::metadata_file`].
    pub(super) fn write_node(
        &self,
        node: i32,
        dir: &Path,
        metadata: Option<&(String, Vec<u8>)>,
    ) -> io::Result<()> {
        storage::dirs::remove_dir(dir).map_err(io::Error::other)?;
        storage::durable::create_dir(dir)?;

        // Write only the logs of which this node has a replica.
        let is_here = |(name, _): &(&TopicPartition, &SavedLog)| {
            let partition =
                self.image.topics.by_name(&name.topic).and_then(|topic| topic.partition(name.partition));
            partition.is_some_and(|partition| partition.replicas.contains(&node))
        };
        for (name, log) in self.logs.iter().filter(is_here) {
            log.write(&dir.join(name.to_string()))?;
        }
        for kind in Checkpoint::ALL {
            fs::write(dir.join(kind.file_name()), checkpoint(kind, self.logs.iter().filter(is_here)))?;
        }

        // Only KRaft mode has a metadata log. It also uses version 1 of `meta.properties`, with a directory
        // id.
        if let Some((name, bytes)) = metadata {
            storage::durable::create_dir(&dir.join(CLUSTER_METADATA_DIR))?;
            fs::write(dir.join(CLUSTER_METADATA_DIR).join(name), bytes)?;
        }
        let properties = MetaProperties {
            version: metadata.is_some().into(),
            cluster_id: Some(self.manifest.cluster_id.clone()),
            node_id: Some(node),
            directory_id: metadata.map(|_| self.directory_id(node)),
            other: BTreeMap::new(),
        };
        fs::write(dir.join("meta.properties"), properties.to_text())?;

        // The clean shutdown marker skips log recovery. An empty file is a valid marker.
        fs::write(dir.join(CleanShutdown::FILE_NAME), "")
    }

    fn directory_id(&self, node: i32) -> Uuid {
        Uuid::new_v5(&Uuid::NAMESPACE_OID, format!("{}/{node}", self.manifest.cluster_id).as_bytes())
    }

    /// Returns the state of a partition after a reset.
    fn renewed(&self, old: &PartitionRegistration, highest: Highest) -> PartitionRegistration {
        // Replicas that a reassignment is still adding stay out of the ISR. A reassignment is completed by
        // the leader's request to add the last of them to the ISR, so it would not complete if they were
        // already there.
        let is_in_sync = |id: &i32| old.isr.contains(id) || !old.adding_replicas.contains(id);
        let isr: Vec<i32> = old
            .replicas
            .iter()
            .copied()
            .filter(|id| self.manifest.nodes.contains(id) && is_in_sync(id))
            .collect();
        let leader = isr.iter().find(|id| **id == old.leader).or(isr.first());
        PartitionRegistration {
            replicas: old.replicas.clone(),
            directories: old.replicas.iter().map(|id| self.directory_id(*id)).collect(),
            removing_replicas: old.removing_replicas.clone(),
            adding_replicas: old.adding_replicas.clone(),
            leader: leader.copied().unwrap_or(NO_LEADER),
            leader_epoch: highest.leader_epoch,
            isr,
            ..PartitionRegistration::default()
        }
    }
}

/// Returns `image` with `__transaction_state` added, as configured in `from`. Its leaders are cleared, so
/// that the preferred replicas lead.
fn with_topic(image: &MetadataImage, topic: &TopicImage, from: &MetadataImage) -> io::Result<MetadataImage> {
    let mut records = vec![Record::Topic(TopicRecord { name: topic.name.to_string(), topic_id: topic.id })];
    records.extend(topic.partitions.iter().map(|(index, partition)| {
        let partition =
            PartitionRegistration { leader: NO_LEADER, ..PartitionRegistration::clone(partition) };
        Record::Partition(partition.to_record(topic.id, *index, 0))
    }));
    let resource = ConfigResource::topic(TRANSACTIONS_TOPIC);
    records.extend(from.configs.resources.get(&resource).into_iter().flatten().map(|(name, value)| {
        let (resource_name, name, value) = (resource.name.clone(), name.clone(), Some(value.clone()));
        Record::Config(ConfigRecord { resource_type: resource.kind, resource_name, name, value })
    }));
    let mut delta = MetadataDelta::new(image.clone());
    delta.replay_all(&records).map_err(io::Error::other)?;
    Ok(delta.after().clone())
}
