//! Builds the control requests that propagate a metadata change to the brokers.
//!
//! The order of the requests matters. A follower must know the leader's address before it can fetch, so
//! changes to the live brokers are sent first. A leader must learn its role before clients are directed to
//! it, so in an incremental update LeaderAndIsr precedes the UpdateMetadata that carries the partition
//! states.
//!
//! A broker ignores LeaderAndIsr for a leader epoch that it already knows, so none is sent if only the ISR
//! changes. The leader learns the new ISR from the AlterPartition response.

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::messages::{
    LeaderAndIsrLiveLeader, LeaderAndIsrPartitionState, LeaderAndIsrRequest, LeaderAndIsrTopicState,
    StopReplicaPartitionState, StopReplicaRequest, StopReplicaTopicState, UpdateMetadataBroker,
    UpdateMetadataEndpoint, UpdateMetadataPartitionState, UpdateMetadataRequest, UpdateMetadataTopicState,
};

use super::{DELETED, FULL};
use crate::delta::MetadataDelta;
use crate::image::{BrokerRegistration, MetadataImage, TopicImage};
use crate::partition::PartitionRegistration;

/// The controller that sends the requests.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    /// The id of the controller.
    pub controller_id: i32,
    /// The epoch of the controller.
    pub controller_epoch: i32,
    /// The name of the inter-broker listener (`inter.broker.listener.name`).
    pub listener: &'a str,
}

/// A control request.
#[derive(Clone, Debug, PartialEq)]
pub enum ControlRequest {
    /// Updates the live brokers and the partition states that the broker reports to clients.
    UpdateMetadata(UpdateMetadataRequest),
    /// Makes the broker's replicas leaders or followers.
    LeaderAndIsr(LeaderAndIsrRequest),
    /// Stops and deletes replicas on the broker.
    StopReplica(StopReplicaRequest),
}

/// A topic with some of its partitions.
type Partitions<'a> = (&'a TopicImage, Vec<(i32, &'a Arc<PartitionRegistration>)>);

/// Returns the requests that propagate `delta` to `broker`, in order. A broker that registered in this delta
/// gets the full state. The topics in `in_deletion` are announced to such a broker as deleted, because it may
/// still have them.
pub fn plan(
    delta: &MetadataDelta,
    sender: Sender<'_>,
    broker: i32,
    in_deletion: &[Arc<TopicImage>],
) -> Vec<ControlRequest> {
    let (before, after) = (delta.before(), delta.after());
    let Some(receiver) = after.cluster.broker(broker) else { return Vec::new() };
    let builder = RequestBuilder { sender, receiver, before, after };

    let known = before.cluster.broker(broker);
    let is_registered = known.is_some_and(|known| known.epoch == receiver.epoch);
    let mut requests = match is_registered {
        true => builder.changes(delta),
        // The controller cannot tell which replicas are new on this broker, so it marks none as new.
        // Otherwise the broker could create an empty log instead of reporting a failed log directory.
        false => RequestBuilder { before: after, ..builder }.everything(in_deletion),
    };
    requests.extend(builder.stop_replica(delta).map(ControlRequest::StopReplica));
    requests
}

/// Builds requests like [`plan`], but sends the whole image and announces only the topics in `deleted` as
/// deleted. Use this when topics have vanished from the image without being deleted: [`plan`] would announce
/// their deletion, and the broker would drop their committed offsets.
pub fn plan_as_full_update(
    delta: &MetadataDelta,
    sender: Sender<'_>,
    broker: i32,
    deleted: &[Arc<TopicImage>],
) -> Vec<ControlRequest> {
    let Some(receiver) = delta.after().cluster.broker(broker) else { return Vec::new() };
    let builder = RequestBuilder { sender, receiver, before: delta.before(), after: delta.after() };

    let mut requests = builder.everything(deleted);
    requests.extend(builder.stop_replica(delta).map(ControlRequest::StopReplica));
    requests
}

/// Returns the requests that send the whole image to `broker`. A new controller sends them to every broker.
pub fn everything(image: &MetadataImage, sender: Sender<'_>, broker: i32) -> Vec<ControlRequest> {
    let receiver = image.cluster.broker(broker);
    let builder = receiver.map(|receiver| RequestBuilder { sender, receiver, before: image, after: image });
    builder.map(|builder| builder.everything(&[])).unwrap_or_default()
}

/// Builds the StopReplica request that deletes the replicas of the deleted `topics` on `broker`. Returns
/// `None` if the broker has no such replicas or is not registered.
pub fn delete_replicas(
    image: &MetadataImage,
    sender: Sender<'_>,
    broker: i32,
    topics: &[Arc<TopicImage>],
) -> Option<StopReplicaRequest> {
    let receiver = image.cluster.broker(broker)?;
    let state = |(id, partition): (&i32, &Arc<PartitionRegistration>)| {
        partition.replicas.contains(&broker).then_some(StopReplicaPartitionState {
            partition_index: *id,
            leader_epoch: DELETED,
            delete_partition: true,
        })
    };

    let topic_states: Vec<_> = topics
        .iter()
        .map(|topic| StopReplicaTopicState {
            topic_name: topic.name.to_string(),
            partition_states: topic.partitions.iter().filter_map(state).collect(),
        })
        .filter(|topic| !topic.partition_states.is_empty())
        .collect();
    (!topic_states.is_empty()).then(|| stop_replica(sender, receiver, topic_states))
}

fn stop_replica(
    sender: Sender<'_>,
    receiver: &BrokerRegistration,
    topic_states: Vec<StopReplicaTopicState>,
) -> StopReplicaRequest {
    StopReplicaRequest {
        controller_id: sender.controller_id,
        controller_epoch: sender.controller_epoch,
        broker_epoch: receiver.epoch,
        topic_states,
        ..StopReplicaRequest::default()
    }
}

/// Builds the requests for one broker.
struct RequestBuilder<'a> {
    sender: Sender<'a>,
    receiver: &'a BrokerRegistration,
    before: &'a MetadataImage,
    after: &'a MetadataImage,
}

impl<'a> RequestBuilder<'a> {
    fn everything(&self, in_deletion: &[Arc<TopicImage>]) -> Vec<ControlRequest> {
        let all: Vec<Partitions<'_>> =
            self.after.topics.iter().map(|topic| initialized_partitions(topic, |_| true)).collect();
        let mut partitions: Vec<_> = in_deletion.iter().map(|topic| self.deleted(topic)).collect();
        partitions.extend(self.metadata_of(&all));
        let metadata = UpdateMetadataRequest { request_type: FULL, ..self.update_metadata(partitions) };
        let metadata = ControlRequest::UpdateMetadata(metadata);
        let roles = self.leader_and_isr(&all, |_, _| true);
        std::iter::once(metadata).chain(roles.map(ControlRequest::LeaderAndIsr)).collect()
    }

    fn changes(&self, delta: &'a MetadataDelta) -> Vec<ControlRequest> {
        let changed: Vec<Partitions<'_>> = delta
            .changes
            .partitions
            .iter()
            .filter_map(|(id, partitions)| {
                let topic = self.after.topics.by_id(*id)?;
                Some(initialized_partitions(topic, |partition| partitions.contains(&partition)))
            })
            .collect();

        let roles = self.leader_and_isr(&changed, |topic, (id, partition)| {
            let old = self.before.topics.partition(topic.id, id);
            old.is_none_or(|old| {
                old.leader_epoch != partition.leader_epoch || !old.replicas.contains(&self.receiver.id)
            })
        });

        let mut partitions: Vec<_> =
            delta.changes.topics_deleted.values().map(|deleted| self.deleted(&deleted.0)).collect();
        partitions.extend(self.metadata_of(&changed));

        let brokers_changed = live(self.before) != live(self.after);
        let mut requests = Vec::new();
        if brokers_changed && (roles.is_some() || partitions.is_empty()) {
            requests.push(ControlRequest::UpdateMetadata(self.update_metadata(Vec::new())));
        }
        requests.extend(roles.map(ControlRequest::LeaderAndIsr));
        if !partitions.is_empty() {
            requests.push(ControlRequest::UpdateMetadata(self.update_metadata(partitions)));
        }
        requests
    }

    fn update_metadata(&self, topic_states: Vec<UpdateMetadataTopicState>) -> UpdateMetadataRequest {
        UpdateMetadataRequest {
            controller_id: self.sender.controller_id,
            controller_epoch: self.sender.controller_epoch,
            broker_epoch: self.receiver.epoch,
            topic_states,
            live_brokers: live(self.after),
            ..UpdateMetadataRequest::default()
        }
    }

    fn metadata_of(&self, topics: &[Partitions<'_>]) -> Vec<UpdateMetadataTopicState> {
        let state = |(id, partition): &(i32, &Arc<PartitionRegistration>)| UpdateMetadataPartitionState {
            partition_index: *id,
            controller_epoch: self.sender.controller_epoch,
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            isr: partition.isr.clone(),
            zk_version: partition.partition_epoch,
            replicas: partition.replicas.clone(),
            offline_replicas: self.after.cluster.offline_replicas(partition),
            ..UpdateMetadataPartitionState::default()
        };

        let named = topics.iter().filter(|(_, partitions)| !partitions.is_empty());
        let states = named.map(|(topic, partitions)| UpdateMetadataTopicState {
            topic_name: topic.name.to_string(),
            topic_id: topic.id,
            partition_states: partitions.iter().map(state).collect(),
        });
        states.collect()
    }

    /// Builds the UpdateMetadata entry that makes the broker remove a deleted topic from its image.
    fn deleted(&self, topic: &TopicImage) -> UpdateMetadataTopicState {
        let states = topic.partitions.iter().map(|(id, partition)| UpdateMetadataPartitionState {
            partition_index: *id,
            controller_epoch: self.sender.controller_epoch,
            leader: DELETED,
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            ..UpdateMetadataPartitionState::default()
        });
        UpdateMetadataTopicState {
            topic_name: topic.name.to_string(),
            topic_id: topic.id,
            partition_states: states.collect(),
        }
    }

    /// Builds a LeaderAndIsr request for the partitions in `topics` that the receiver hosts and `is_sent`
    /// selects. Returns `None` if there are no such partitions.
    fn leader_and_isr(
        &self,
        topics: &[Partitions<'_>],
        is_sent: impl Fn(&TopicImage, (i32, &PartitionRegistration)) -> bool,
    ) -> Option<LeaderAndIsrRequest> {
        let mut leaders = BTreeSet::new();
        let mut topic_states = Vec::new();
        for (topic, partitions) in topics {
            let hosted = partitions.iter().filter(|(id, partition)| {
                // Skip partitions whose state znode is unreadable (leader epoch -1), because they have no
                // leader or followers.
                partition.leader_epoch >= 0
                    && partition.replicas.contains(&self.receiver.id)
                    && is_sent(topic, (*id, partition))
            });
            let states: Vec<_> = hosted
                .map(|(id, partition)| {
                    leaders.insert(partition.leader);
                    self.role(topic, *id, partition)
                })
                .collect();
            if !states.is_empty() {
                topic_states.push(LeaderAndIsrTopicState {
                    topic_name: topic.name.to_string(),
                    topic_id: topic.id,
                    partition_states: states,
                });
            }
        }

        let addresses = leaders.into_iter().filter_map(|id| {
            let listener = self.after.cluster.broker(id)?.listener(self.sender.listener)?;
            Some(LeaderAndIsrLiveLeader {
                broker_id: id,
                host_name: listener.host.clone(),
                port: listener.port.into(),
            })
        });

        (!topic_states.is_empty()).then(|| LeaderAndIsrRequest {
            controller_id: self.sender.controller_id,
            controller_epoch: self.sender.controller_epoch,
            broker_epoch: self.receiver.epoch,
            topic_states,
            live_leaders: addresses.collect(),
            ..LeaderAndIsrRequest::default()
        })
    }

    fn role(
        &self,
        topic: &TopicImage,
        id: i32,
        partition: &PartitionRegistration,
    ) -> LeaderAndIsrPartitionState {
        let old = self.before.topics.partition(topic.id, id).filter(|old| old.partition_epoch >= 0);
        LeaderAndIsrPartitionState {
            partition_index: id,
            controller_epoch: self.sender.controller_epoch,
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            isr: partition.isr.clone(),
            partition_epoch: partition.partition_epoch,
            replicas: partition.replicas.clone(),
            adding_replicas: partition.adding_replicas.clone(),
            removing_replicas: partition.removing_replicas.clone(),
            is_new: old.is_none_or(|old| !old.replicas.contains(&self.receiver.id)),
            leader_recovery_state: partition.leader_recovery_state.code(),
            ..LeaderAndIsrPartitionState::default()
        }
    }

    /// Builds the StopReplica request for replicas that were reassigned away from the receiver.
    /// [`delete_replicas`] handles deleted topics.
    fn stop_replica(&self, delta: &MetadataDelta) -> Option<StopReplicaRequest> {
        let mut topic_states: Vec<StopReplicaTopicState> = Vec::new();
        for replica in delta.local_changes(self.receiver.id).deletes {
            let Some(moved) = self.after.topics.partition(replica.topic_id, replica.partition) else {
                continue;
            };
            let state = StopReplicaPartitionState {
                partition_index: replica.partition,
                leader_epoch: moved.leader_epoch,
                delete_partition: true,
            };

            match topic_states.last_mut().filter(|topic| topic.topic_name == replica.topic.as_str()) {
                Some(topic) => topic.partition_states.push(state),
                None => topic_states.push(StopReplicaTopicState {
                    topic_name: replica.topic.to_string(),
                    partition_states: vec![state],
                }),
            }
        }

        (!topic_states.is_empty()).then(|| stop_replica(self.sender, self.receiver, topic_states))
    }
}

/// Returns the partitions that `is_named` selects and that have a state znode. A partition without a state
/// znode has never had a leader, and is not sent to brokers.
fn initialized_partitions(topic: &TopicImage, is_named: impl Fn(i32) -> bool) -> Partitions<'_> {
    let partitions = topic.partitions.iter().map(|(id, partition)| (*id, partition));
    let initialized = partitions.filter(|(id, partition)| partition.partition_epoch >= 0 && is_named(*id));
    (topic, initialized.collect())
}

/// Returns all live brokers. Brokers in controlled shutdown are included, because they still serve clients.
fn live(image: &MetadataImage) -> Vec<UpdateMetadataBroker> {
    let live = image.cluster.brokers.values().filter(|broker| !broker.fenced);
    let endpoints = |broker: &BrokerRegistration| {
        let endpoints = broker.listeners.iter().map(|listener| UpdateMetadataEndpoint {
            port: listener.port.into(),
            host: listener.host.clone(),
            listener: listener.name.clone(),
            security_protocol: listener.security_protocol,
        });
        endpoints.collect()
    };

    let brokers = live.map(|broker| UpdateMetadataBroker {
        id: broker.id,
        endpoints: endpoints(broker),
        rack: broker.rack.clone(),
        ..UpdateMetadataBroker::default()
    });
    brokers.collect()
}
