//! The life of `/admin/reassign_partitions`. This module does no IO.
//!
//! Tools take the absence of this znode to mean that the data has moved. So, as in Apache Kafka 3.9, it lists
//! a partition until that partition's reassignment is complete, cancelled or replaced, and is deleted with
//! its last partition.

use metadata::MetadataImage;
use metadata::zookeeper::znode::{ReassignPartitionsZnode, TopicPartition, ZnodeError};
use metadata::zookeeper::{Op, Znode};
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};

use super::admin_znodes::topic_name;
use crate::event::Event;

/// What the znode holds once all queued writes are done.
#[derive(Default)]
pub(super) struct ReassignmentPlan {
    /// Its content and version, if it exists.
    stored: Option<(ReassignPartitionsZnode, i32)>,
    /// The end offset of the image with which it was last compared.
    compared_at: Option<i64>,
}

impl ReassignmentPlan {
    /// Takes in a read of the znode. Returns the event for the controller's loop, unless the plan is already
    /// known.
    pub(super) fn read(&mut self, znode: Option<&Znode>) -> Result<Option<Event>, ZnodeError> {
        let known = std::mem::take(self).stored;
        let Some(znode) = znode else { return Ok(None) };
        let plan = ReassignPartitionsZnode::decode(&znode.data)?;

        let is_new = known.is_none_or(|known| (&known.0, known.1) != (&plan, znode.version));
        let event = is_new.then(|| Event::ReassignmentPlanned(request(&plan)));
        self.stored = Some((plan, znode.version));
        Ok(event)
    }

    /// The write that removes the partitions which are not moving to their targets. `image` has the loop's
    /// decision on the plan.
    pub(super) fn prune(&mut self, image: &MetadataImage) -> Option<Op> {
        if self.compared_at.replace(image.next_offset()) == Some(image.next_offset()) {
            return None;
        }

        let (mut plan, version) = self.stored.take()?;
        let (path, listed) = (ReassignPartitionsZnode::PATH.to_owned(), plan.0.len());
        plan.0.retain(|(partition, target)| is_moving_to(image, partition, target));
        if plan.0.is_empty() {
            return Some(Op::Delete { path, version: Some(version) });
        }

        let write =
            (plan.0.len() < listed).then(|| Op::Set { path, data: plan.encode(), version: Some(version) });
        self.stored = Some((plan, version + i32::from(write.is_some())));
        write
    }
}

fn is_moving_to(
    image: &MetadataImage,
    TopicPartition { topic, partition }: &TopicPartition,
    target: &[i32],
) -> bool {
    let state = image.topics.by_name(topic).and_then(|topic| topic.partition(*partition));
    state.is_some_and(|state| {
        let staying = state.replicas.iter().filter(|id| !state.removing_replicas.contains(id));
        state.is_reassigning() && staying.eq(target)
    })
}

fn request(plan: &ReassignPartitionsZnode) -> AlterPartitionReassignmentsRequest {
    let topics = plan.0.iter().map(|(TopicPartition { topic, partition }, replicas)| {
        let replicas = replicas.iter().copied().map(BrokerId).collect();
        let partition =
            ReassignablePartition::default().with_partition_index(*partition).with_replicas(Some(replicas));
        ReassignableTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition])
    });
    AlterPartitionReassignmentsRequest::default().with_topics(topics.collect())
}
