//! AssignReplicasToDirs: a broker reports which log directory holds each replica (KIP-858).
//!
//! In ZooKeeper mode, a broker does not report directories, but only which of its replicas are offline. The
//! controller assigns those replicas to the special directory `LOST` until the broker reports them online
//! again.

use metadata::directory::{LOST, MIGRATING};
use metadata::image::BrokerRegistration;
use metadata::partition::PartitionRegistration;
use protocol::ErrorCode;
use protocol::messages::assign_replicas_to_dirs_request::TopicData;
use protocol::messages::assign_replicas_to_dirs_response as response_types;
use protocol::messages::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};
use protocol::records::Record;
use uuid::Uuid;

use super::View;
use super::partition_change::{PartitionChange, Transition};
use super::topic_rules::TopicRules;
use crate::event::Decision;

pub(super) fn assign(view: View<'_>, request: &AssignReplicasToDirsRequest) -> Decision {
    let reject = |code: ErrorCode| {
        Decision::response(AssignReplicasToDirsResponse::default().with_error_code(code.code()))
    };
    if !view.image.features.metadata_version().is_directory_assignment_supported() {
        return reject(ErrorCode::UNSUPPORTED_VERSION);
    }
    let registration = match view.broker_with_epoch(request.broker_id.0, request.broker_epoch) {
        Ok(registration) => registration,
        Err(error) => return reject(error.code),
    };

    let mut records = Vec::new();
    let mut response = AssignReplicasToDirsResponse::default();
    for directory in &request.directories {
        let mut result = response_types::DirectoryData::default().with_id(directory.id);
        for topic in &directory.topics {
            result.topics.push(assign_topic(view, registration, directory.id, topic, &mut records));
        }
        response.directories.push(result);
    }
    Decision::write(records, response)
}

/// Records which replicas of a broker are offline or online again, and elects new leaders where needed.
pub(super) fn report(
    view: View<'_>,
    (broker, epoch): (i32, i64),
    offline: &[(Uuid, i32)],
    online: &[(Uuid, i32)],
) -> Decision {
    if view.broker_with_epoch(broker, epoch).is_err() {
        return Decision::default();
    }

    let change = |(topic, id): &(Uuid, i32), directory: Uuid| {
        let rules = TopicRules::of(view, view.image.topics.by_id(*topic)?);
        let partition = rules.topic.partition(*id)?;
        if !partition.replicas.contains(&broker) || partition.directory(broker) == Some(directory) {
            return None;
        }

        let mut change = PartitionChange::new(view, &rules, *id, partition).with_directory(broker, directory);
        if directory == LOST {
            change = change.with_transition(Transition { leaving: Some(broker), ..Transition::default() });
        }
        change.election = rules.election();
        change.build()
    };

    let gone = offline.iter().filter_map(|replica| change(replica, LOST));
    let back = online.iter().filter_map(|replica| change(replica, MIGRATING));
    Decision { records: gone.chain(back).collect(), ..Decision::default() }
}

fn assign_topic(
    view: View<'_>,
    registration: &BrokerRegistration,
    directory: Uuid,
    request: &TopicData,
    records: &mut Vec<Record>,
) -> response_types::TopicData {
    let broker = registration.id;
    let online = registration.has_online_directory(directory);
    let rules = view.image.topics.by_id(request.topic_id).map(|topic| TopicRules::of(view, topic));

    let mut assign_one = |id: i32| -> ErrorCode {
        let Some(rules) = &rules else { return ErrorCode::UNKNOWN_TOPIC_ID };
        let Some(partition) = rules.topic.partition(id) else { return ErrorCode::UNKNOWN_TOPIC_OR_PARTITION };
        if !partition.replicas.contains(&broker) {
            return ErrorCode::NOT_LEADER_OR_FOLLOWER;
        }

        let mut change = PartitionChange::new(view, rules, id, partition).with_directory(broker, directory);
        if directory == LOST {
            // The broker reports that this replica has lost committed records.
            change = change.with_transition(Transition { unclean: Some(broker), ..Transition::default() });
            change.election = rules.election();
        } else if !online {
            // The directory has failed, so the replica cannot lead or stay in sync.
            change = change.with_transition(Transition { leaving: Some(broker), ..Transition::default() });
            change.election = rules.election();
        } else if is_recreated_empty(partition, registration) {
            change = change.with_transition(Transition { unclean: Some(broker), ..Transition::default() });
        }
        records.extend(change.build());
        ErrorCode::NONE
    };

    let partitions = request.partitions.iter().map(|partition| {
        let index = partition.partition_index;
        let code = assign_one(index);
        response_types::PartitionData::default().with_partition_index(index).with_error_code(code.code())
    });
    let partitions = partitions.collect();
    response_types::TopicData::default().with_topic_id(request.topic_id).with_partitions(partitions)
}

/// Whether the broker is recreating its replica as an empty log in another directory. That is the case if the
/// replica's previous directory is no longer online, and the ISR consists of other brokers.
///
/// Such a replica must not become the leader until it has fetched the committed records from the ISR.
fn is_recreated_empty(partition: &PartitionRegistration, registration: &BrokerRegistration) -> bool {
    let is_gone = |directory| !registration.has_online_directory(directory);
    let others_lead = !partition.isr.is_empty() && !partition.isr.contains(&registration.id);
    others_lead && partition.directory(registration.id).is_some_and(is_gone)
}
