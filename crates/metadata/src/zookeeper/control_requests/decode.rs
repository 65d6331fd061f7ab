//! Converts the control requests that a broker receives to metadata records and partition states.
//!
//! UpdateMetadata changes the broker's image. LeaderAndIsr and StopReplica only affect the broker's replicas.
//! The caller must already have checked the controller epoch and the broker epoch.

use std::collections::BTreeSet;

use protocol::messages::{
    LeaderAndIsrPartitionState, UpdateMetadataBroker, UpdateMetadataPartitionState, UpdateMetadataRequest,
    UpdateMetadataTopicState,
};
use protocol::records::{
    BrokerEndpoint, PartitionRecord, Record, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord,
    UnregisterBrokerRecord,
};
use uuid::Uuid;

use super::{DELETED, FULL, UNKNOWN_BROKER_EPOCH};
use crate::directory;
use crate::image::MetadataImage;
use crate::partition::{LeaderRecoveryState, PartitionRegistration};

/// Converts an UpdateMetadata request to the records that update the image of `broker`.
pub fn update_metadata(image: &MetadataImage, broker: i32, request: &UpdateMetadataRequest) -> Vec<Record> {
    let mut records = brokers(image, broker, request);
    let is_live = |id: i32| request.live_brokers.iter().any(|broker| broker.id == id);

    if request.request_type == FULL {
        // Remove the topics that a full update omits. The broker may have missed their deletion, or their
        // znodes may be missing or unreadable.
        let named: BTreeSet<&str> =
            request.topic_states.iter().map(|topic| topic.topic_name.as_str()).collect();
        let gone = image.topics.iter().filter(|topic| !named.contains(topic.name.as_str()));
        records.extend(gone.map(|topic| remove(topic.id)));
    }

    for topic in &request.topic_states {
        if is_deletion(topic) {
            // Compare the topic ids, because the image may already contain a newer topic with the same name.
            let known = image.topics.by_name(&topic.topic_name);
            let known = known.filter(|known| topic.topic_id.is_nil() || topic.topic_id == known.id);
            records.extend(known.map(|known| remove(known.id)));
            continue;
        }

        let topic_id = ensure_topic(image, &topic.topic_name, topic.topic_id, &mut records);
        let states = topic.partition_states.iter().filter_map(|state| {
            let old = image.topics.partition(topic_id, state.partition_index);
            let new = client_view(state, &is_live);
            changed(old, new, topic_id, state.partition_index)
        });
        records.extend(states);
    }
    records
}

/// Returns whether the controller announces that this topic is deleted.
pub fn is_deletion(topic: &UpdateMetadataTopicState) -> bool {
    topic.partition_states.iter().any(|state| state.leader == DELETED)
}

/// Returns the records that replace the list of live brokers. The request carries the broker epoch only for
/// the receiving broker, `me`.
fn brokers(image: &MetadataImage, me: i32, request: &UpdateMetadataRequest) -> Vec<Record> {
    let live = &request.live_brokers;
    let epoch = |id: i32| if id == me { request.broker_epoch } else { UNKNOWN_BROKER_EPOCH };

    let known = image.cluster.brokers.values();
    let gone = known.filter(|known| !live.iter().any(|broker| broker.id == known.id));
    let gone =
        gone.map(|known| UnregisterBrokerRecord { broker_id: known.id, broker_epoch: known.epoch }.into());

    let is_known = |broker: &&UpdateMetadataBroker| {
        let Some(known) = image.cluster.broker(broker.id) else { return false };
        let same_listeners = known.listeners.len() == broker.endpoints.len()
            && known.listeners.iter().zip(&broker.endpoints).all(|(old, new)| {
                (old.name.as_str(), old.host.as_str(), i32::from(old.port), old.security_protocol)
                    == (new.listener.as_str(), new.host.as_str(), new.port, new.security_protocol)
            });
        same_listeners && known.rack == broker.rack && known.epoch == epoch(broker.id)
    };

    let new = live.iter().filter(|broker| !is_known(broker));
    let new = new.map(|broker| Record::from(register(broker, epoch(broker.id))));
    gone.chain(new).collect()
}

fn register(broker: &UpdateMetadataBroker, broker_epoch: i64) -> RegisterBrokerRecord {
    let end_points = broker.endpoints.iter().map(|end| BrokerEndpoint {
        name: end.listener.clone(),
        host: end.host.clone(),
        port: u16::try_from(end.port).unwrap_or_default(),
        security_protocol: end.security_protocol,
    });
    RegisterBrokerRecord {
        broker_id: broker.id,
        broker_epoch,
        end_points: end_points.collect(),
        rack: broker.rack.clone(),
        fenced: false,
        ..RegisterBrokerRecord::default()
    }
}

fn remove(topic_id: Uuid) -> Record {
    RemoveTopicRecord { topic_id }.into()
}

/// Returns the id that the image uses for the topic. If the topic is new, appends the records that remove any
/// older topic with the same name and create the new one.
fn ensure_topic(image: &MetadataImage, name: &str, topic_id: Uuid, records: &mut Vec<Record>) -> Uuid {
    // The image needs an id even if a controller before Kafka 2.8 sends none.
    let topic_id = if topic_id.is_nil() { Uuid::new_v5(&topic_id, name.as_bytes()) } else { topic_id };
    let known = image.topics.by_name(name);
    if known.is_none_or(|known| known.id != topic_id) {
        // Avoid removing the old topic twice, since the same request may also announce its deletion.
        records.extend(known.map(|known| remove(known.id)).filter(|remove| !records.contains(remove)));
        records.push(TopicRecord { name: name.to_owned(), topic_id }.into());
    }
    topic_id
}

/// Returns the record for the new partition state, or `None` if the state is stale or unchanged.
fn changed(
    old: Option<&PartitionRegistration>,
    new: PartitionRegistration,
    topic_id: Uuid,
    partition: i32,
) -> Option<Record> {
    // Accept a lower partition epoch if the old state was unreadable (leader epoch -1), because recreating
    // the state znode restarts the partition epoch at 0.
    let is_new = old.is_none_or(|old| {
        (new.partition_epoch >= old.partition_epoch || old.leader_epoch < 0) && new != *old
    });
    let record: PartitionRecord = new.to_record(topic_id, partition, 1);
    is_new.then(|| record.into())
}

/// Returns the partition state that the broker reports to clients.
fn client_view(
    state: &UpdateMetadataPartitionState,
    is_live: &impl Fn(i32) -> bool,
) -> PartitionRegistration {
    // An offline replica on a live broker means that the replica's log directory has failed.
    let directory = |id: &i32| match state.offline_replicas.contains(id) && is_live(*id) {
        true => directory::LOST,
        false => directory::MIGRATING,
    };
    PartitionRegistration {
        directories: state.replicas.iter().map(directory).collect(),
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.zk_version,
        ..PartitionRegistration::default()
    }
}

/// Converts a partition state from a LeaderAndIsr request. The result has no log directories, because
/// ZooKeeper does not store them.
pub fn role(state: &LeaderAndIsrPartitionState) -> PartitionRegistration {
    PartitionRegistration {
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        adding_replicas: state.adding_replicas.clone(),
        removing_replicas: state.removing_replicas.clone(),
        leader: state.leader,
        leader_recovery_state: LeaderRecoveryState::from_code(state.leader_recovery_state)
            .unwrap_or_default(),
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        ..PartitionRegistration::default()
    }
}
