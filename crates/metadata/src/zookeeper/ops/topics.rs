//! Writes topics, replica assignments and partition states.

use std::collections::BTreeSet;

use super::Ops;
use crate::delta::MetadataDelta;
use crate::image::{ConfigResource, TopicImage};
use crate::partition::PartitionRegistration;
use crate::zookeeper::op::Op;
use crate::zookeeper::znode::{Assignment, ConfigEntity, PartitionStateZnode, TopicZnode};

impl TopicZnode {
    /// Builds the znode's content from the topic's id and replica assignments.
    fn of(topic: &TopicImage) -> Self {
        let assignment = |partition: &PartitionRegistration| Assignment {
            replicas: partition.replicas.clone(),
            adding: partition.adding_replicas.clone(),
            removing: partition.removing_replicas.clone(),
        };
        let partitions = topic.partitions.iter().map(|(id, partition)| (*id, assignment(partition)));
        Self { topic_id: Some(topic.id), partitions: partitions.collect() }
    }
}

/// Returns whether the partition has a state znode.
fn has_state(partition: &PartitionRegistration) -> bool {
    partition.partition_epoch >= 0
}

/// Deletes the znodes of a topic, the deepest ones first.
pub(super) fn delete(topic: &TopicImage, ops: &mut Ops<'_>) {
    let path = TopicZnode::path(&topic.name);
    for (id, partition) in &topic.partitions {
        if has_state(partition) {
            ops.delete(PartitionStateZnode::path(&topic.name, *id));
        }
        // Delete the parent znode even if there is no state znode, because a controller that crashed during
        // the deletion may have left the parent behind.
        ops.delete(format!("{path}/partitions/{id}"));
    }
    ops.delete(format!("{path}/partitions"));
    ops.delete(path);
    let config = ConfigEntity::Resource(ConfigResource::topic(topic.name.as_str()));
    config.path().into_iter().for_each(|path| ops.delete(path));
    ops.delete(format!("/admin/delete_topics/{}", topic.name));
}

/// Writes the assignments and partition states of topics that are new or have changed partitions.
pub(super) fn write(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let changed = delta.changes.partitions.keys().chain(&delta.changes.topics_created);
    let changed: BTreeSet<_> = changed.collect();
    for id in changed {
        let Some(topic) = delta.after().topics.by_id(*id) else { continue };
        let old = delta.before().topics.by_id(*id).map(AsRef::as_ref);
        let assignment = TopicZnode::of(topic);
        let has_changed = old.is_none_or(|old| TopicZnode::of(old) != assignment);
        let write = |ops: &mut Ops<'_>| {
            if has_changed {
                ops.put(TopicZnode::path(&topic.name), assignment.encode(), old.is_some());
            }
        };

        // Order the writes so that a state znode never lists a replica that is missing from the assignment.
        let is_narrower = old.is_some_and(|old| is_narrower(old, topic));
        if !is_narrower {
            write(ops);
        }
        states(delta, topic, old, ops);
        if is_narrower {
            write(ops);
        }
    }
}

/// Returns whether any partition's new assignment drops a replica that was in its old ISR.
fn is_narrower(old: &TopicImage, new: &TopicImage) -> bool {
    old.partitions.iter().any(|(id, old)| {
        let replicas = new.partition(*id).map(|new| &new.replicas);
        replicas.is_some_and(|replicas| old.isr.iter().any(|member| !replicas.contains(member)))
    })
}

/// Writes the changed partition states of a topic.
///
/// The znode version must equal the partition epoch, so a state whose epoch has risen by three is written
/// three times.
fn states(delta: &MetadataDelta, topic: &TopicImage, old: Option<&TopicImage>, ops: &mut Ops<'_>) {
    let parent = format!("{}/partitions", TopicZnode::path(&topic.name));
    let mut has_parent = old.is_some_and(|old| old.partitions.values().any(|partition| has_state(partition)));
    for id in delta.changes.partitions.get(&topic.id).into_iter().flatten() {
        let Some(partition) = topic.partition(*id) else { continue };
        let path = PartitionStateZnode::path(&topic.name, *id);
        let state = PartitionStateZnode {
            controller_epoch: ops.writer.controller_epoch,
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            isr: partition.isr.clone(),
            leader_recovery_state: partition.leader_recovery_state,
        };
        let data = state.encode();

        let mut version = old.and_then(|old| old.partition(*id)).map_or(-1, |old| old.partition_epoch);
        if version < 0 && has_state(partition) {
            if !has_parent {
                ops.create_parent(parent.as_str());
                has_parent = true;
            }
            ops.create_parent(format!("{parent}/{id}"));
            ops.create(path.clone(), data.clone());
            version = 0;
        }

        let expected = version..partition.partition_epoch;
        ops.list.extend(expected.map(|version| Op::Set {
            path: path.clone(),
            data: data.clone(),
            version: Some(version),
        }));
    }
}
