//! AlterPartition: a leader proposes a new ISR.
//!
//! minikafka has a second use for this request, which Apache Kafka rejects. After the metadata was restored
//! from a backup, a broker's log may have a higher leader epoch than the metadata. The broker reports that
//! leader epoch in a request with partition epoch -1, a value that no leader ever sends. The controller then
//! raises the partition's leader epoch above the reported one.
//!
//! Each restore also has its own range of producer ids ([`metadata::restore`]). A report advances the next
//! producer id to that range, even if the reported partition does not exist. Repeating a report has no
//! effect.
//!
//! A leader that is short of disk space uses [`HANDOVER_PARTITION_EPOCH`] to ask for an ordinary election
//! within the ISR.

use metadata::partition::{
    HANDOVER_PARTITION_EPOCH, LeaderRecoveryState, NO_LEADER, NO_LEADER_CHANGE, PartitionRegistration,
};
use metadata::restore::Restore;
use metadata::snapshot::partition_record_version;
use protocol::ErrorCode;
use protocol::messages::alter_partition_request::{BrokerState, PartitionData};
use protocol::messages::alter_partition_response::{PartitionData as PartitionResult, TopicData};
use protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};
use protocol::records::{ProducerIdsRecord, Record};

use super::View;
use super::partition_change::PartitionChange;
use super::topic_rules::{Election, Resolver, TopicRules};
use crate::event::Decision;

pub(super) fn alter(view: View<'_>, version: i16, request: &AlterPartitionRequest) -> Decision {
    let broker = request.broker_id.0;
    if let Err(error) = view.broker_with_epoch(broker, request.broker_epoch) {
        return Decision::response(AlterPartitionResponse::default().with_error_code(error.code()));
    }

    let mut records = Vec::from_iter(skip_producer_ids(view, request));
    let mut response = AlterPartitionResponse::default();
    let resolver = Resolver::new(view);
    for topic in &request.topics {
        let image = view.image.topics.by_id(topic.topic_id);
        let rules = image.map(|image| resolver.rules(image));
        let partitions = topic.partitions.iter().map(|partition| {
            let result = match &rules {
                None => Err(ErrorCode::UNKNOWN_TOPIC_ID),
                Some(rules) => alter_one(view, broker, version, rules, partition, &mut records),
            };
            let index = partition.partition_index;
            result
                .unwrap_or_else(|code| PartitionResult::default().with_error_code(code.code()))
                .with_partition_index(index)
        });
        let partitions = partitions.collect();
        response.topics.push(TopicData::default().with_topic_id(topic.topic_id).with_partitions(partitions));
    }

    Decision::write(records, response)
}

/// After the metadata was restored from a backup, returns a record that advances the next producer id, so
/// that no id is allocated twice.
///
/// Each restore has its own range of leader epochs, and its own range of producer ids. A broker reports the
/// leader epochs in its logs with partition epoch -1, and the highest of these epochs shows which restore
/// applies. Returns `None` if the request has no such report, or if the next producer id has already reached
/// that restore's range.
fn skip_producer_ids(view: View<'_>, request: &AlterPartitionRequest) -> Option<Record> {
    let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    let reports =
        partitions.filter(|partition| partition.partition_epoch == -1 && partition.leader_epoch < i32::MAX);
    let next_producer_id =
        Restore::of_epoch(reports.map(|report| report.leader_epoch).max()?).first_producer_id();

    let record = ProducerIdsRecord {
        broker_id: request.broker_id.0,
        broker_epoch: request.broker_epoch,
        next_producer_id,
    };
    (next_producer_id > view.image.next_producer_id).then_some(Record::ProducerIds(record))
}

fn alter_one(
    view: View<'_>,
    broker: i32,
    version: i16,
    rules: &TopicRules<'_>,
    request: &PartitionData,
    records: &mut Vec<Record>,
) -> Result<PartitionResult, ErrorCode> {
    let id = request.partition_index;
    let partition = rules.topic.partition(id).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;

    // A request with partition epoch -1 does not change the ISR. A broker sends it to report that its log has
    // a higher leader epoch than the metadata, which happens after the metadata was restored from a backup.
    if request.partition_epoch == -1 && request.leader_epoch > partition.leader_epoch {
        let after = exceed_reported_epoch(view, broker, partition, request.leader_epoch)
            .ok_or(ErrorCode::INVALID_REQUEST)?;
        let version = partition_record_version(view.image.features.metadata_version());
        // A PartitionChangeRecord can raise the leader epoch only by one, so write the whole partition.
        records.push(Record::Partition(after.to_record(rules.topic.id, id, version)));
        return Ok(state_of(&after));
    }

    let isr = proposed_isr(version, request);
    if request.partition_epoch == HANDOVER_PARTITION_EPOCH {
        if (broker, request.leader_epoch) != (partition.leader, partition.leader_epoch) {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        records.push(hand_over(view, rules, id, partition, &isr).ok_or(ErrorCode::INELIGIBLE_REPLICA)?);
        return Err(ErrorCode::NEW_LEADER_ELECTED);
    }

    if !view.rules.leaders_see_every_change && is_repeated(broker, partition, request, &isr) {
        return Ok(state_of(partition));
    }
    let recovery = validate(view, broker, partition, request, &isr)?;

    let mut change = PartitionChange::new(view, rules, id, partition);
    change.is_proposal = true;
    change.election = rules.election();
    change.isr = isr.iter().map(|state| state.broker_id.0).collect();
    change.recovery = recovery;

    let mut after = partition.clone();
    if let Some(record) = change.build() {
        if let Record::PartitionChange(change) = &record {
            after = partition.merge(change).map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?;
            if change.leader != NO_LEADER_CHANGE && change.leader != broker {
                // The new ISR completed a reassignment that moves the leadership. The record is written even
                // though the old leader gets an error.
                records.push(record);
                return Err(ErrorCode::NEW_LEADER_ELECTED);
            }
        }
        records.push(record);
    }
    Ok(state_of(&after))
}

/// Elects the first of `successors`, in assignment order, that can be elected cleanly. The old leader leaves
/// the ISR, so that a preferred election cannot bring it back without the records that it has no room for.
fn hand_over(
    view: View<'_>,
    rules: &TopicRules<'_>,
    id: i32,
    partition: &PartitionRegistration,
    successors: &[BrokerState],
) -> Option<Record> {
    let is_offered = |replica: &&i32| {
        partition.isr.contains(replica) && successors.iter().any(|state| state.broker_id.0 == **replica)
    };
    partition.replicas.iter().filter(is_offered).find_map(|successor| {
        let mut change = PartitionChange::new(view, rules, id, partition);
        change.election = Election::Chosen(*successor);
        change.isr.retain(|member| *member != partition.leader);
        change
            .build()
            .filter(|record| matches!(record, Record::PartitionChange(change) if change.leader == *successor))
    })
}

/// Returns the partition's new state after `broker` has reported a leader epoch that is higher than the one
/// in the metadata. The new state has a leader epoch above `reported`.
///
/// The metadata was restored from a backup, so its ISR does not show which replicas have the newest records.
/// `broker` is therefore elected as in an unclean election. If another replica turns out to have more
/// records, `broker` hands the leadership over to that replica.
fn exceed_reported_epoch(
    view: View<'_>,
    broker: i32,
    partition: &PartitionRegistration,
    reported: i32,
) -> Option<PartitionRegistration> {
    let registration = view.image.cluster.broker(broker).filter(|_| partition.replicas.contains(&broker))?;
    let is_online = partition.directory(broker).is_none_or(|dir| registration.has_online_directory(dir));
    Some(PartitionRegistration {
        leader: if registration.is_active() && is_online { broker } else { NO_LEADER },
        leader_epoch: reported.checked_add(1)?,
        partition_epoch: partition.partition_epoch.checked_add(1)?,
        leader_recovery_state: LeaderRecoveryState::Recovering,
        isr: vec![broker],
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        ..partition.clone()
    })
}

fn state_of(partition: &PartitionRegistration) -> PartitionResult {
    PartitionResult::default()
        .with_leader_id(BrokerId(partition.leader))
        .with_isr(partition.isr.iter().map(|id| BrokerId(*id)).collect())
        .with_leader_recovery_state(partition.leader_recovery_state.code())
        .with_leader_epoch(partition.leader_epoch)
        .with_partition_epoch(partition.partition_epoch)
}

/// Whether the request repeats a change that is already written, possibly with an outdated partition epoch.
///
/// A leader sends such a request if the response to its first attempt was lost. The repetition must succeed,
/// because in ZooKeeper mode only the response tells the leader the new partition epoch (Kafka's
/// `LeaderAndIsr.equalsAllowStalePartitionEpoch`).
fn is_repeated(
    broker: i32,
    partition: &PartitionRegistration,
    request: &PartitionData,
    isr: &[BrokerState],
) -> bool {
    broker == partition.leader
        && request.leader_epoch == partition.leader_epoch
        && request.partition_epoch <= partition.partition_epoch
        && request.leader_recovery_state == partition.leader_recovery_state.code()
        && isr.iter().map(|state| &state.broker_id.0).eq(&partition.isr)
}

/// The proposed ISR, with the broker epoch of each member. Requests before version 3 have no broker epochs,
/// so these are set to -1.
fn proposed_isr(version: i16, request: &PartitionData) -> Vec<BrokerState> {
    if version >= 3 {
        return request.new_isr_with_epochs.clone();
    }
    let states =
        request.new_isr.iter().map(|id| BrokerState::default().with_broker_id(*id).with_broker_epoch(-1));
    states.collect()
}

/// Validates a proposed ISR, and returns the requested leader recovery state.
fn validate(
    view: View<'_>,
    broker: i32,
    partition: &PartitionRegistration,
    request: &PartitionData,
    isr: &[BrokerState],
) -> Result<LeaderRecoveryState, ErrorCode> {
    if request.leader_epoch > partition.leader_epoch || request.partition_epoch > partition.partition_epoch {
        // The leader has seen newer metadata than this node, so another controller must be active.
        return Err(ErrorCode::NOT_CONTROLLER);
    }

    // Only the current leader may change the ISR, and only starting from the current partition state.
    if request.leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FENCED_LEADER_EPOCH);
    }
    if broker != partition.leader {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if request.partition_epoch < partition.partition_epoch {
        return Err(ErrorCode::INVALID_UPDATE_VERSION);
    }

    // The ISR must be a set of replicas that includes the leader.
    let mut ids: Vec<i32> = isr.iter().map(|state| state.broker_id.0).collect();
    let count = ids.len();
    ids.sort_unstable();
    ids.dedup();
    let is_subset = ids.iter().all(|id| partition.replicas.contains(id));
    if ids.is_empty() || ids.len() != count || !is_subset || !ids.contains(&partition.leader) {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    // A recovering leader must be alone in the ISR, and a recovered leader cannot go back to recovering.
    let recovery = LeaderRecoveryState::from_code(request.leader_recovery_state);
    let recovery = recovery.ok_or(ErrorCode::INVALID_REQUEST)?;
    let recovering = recovery == LeaderRecoveryState::Recovering;
    if recovering && (count > 1 || partition.leader_recovery_state == LeaderRecoveryState::Recovered) {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    // Every member of the new ISR must be active, and the leader must know its current broker epoch. An older
    // epoch means that the broker has restarted since the leader saw it in sync, so it may have lost records.
    let is_eligible = |state: &BrokerState| {
        let registration = view.image.cluster.broker(state.broker_id.0);
        registration.is_some_and(|known| {
            let is_current_epoch = state.broker_epoch == -1 || state.broker_epoch == known.epoch;
            known.is_active() && is_current_epoch
        })
    };
    if !isr.iter().all(is_eligible) {
        return Err(ErrorCode::INELIGIBLE_REPLICA);
    }
    Ok(recovery)
}
