//! AlterPartitionReassignments and ListPartitionReassignments (KIP-455).
//!
//! The controller adds the new replicas to the partition, and they copy the log as followers. The
//! reassignment completes with the AlterPartition request that adds the last new replica to the ISR. If the
//! reassignment lowers the replication factor, it also waits until all other remaining replicas are in sync.

use metadata::image::TopicImage;
use metadata::partition::PartitionRegistration;
use protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use protocol::records::Record;
use protocol::{ErrorCode, StrBytes};

use super::partition_change::PartitionChange;
use super::topic_rules::TopicRules;
use super::{View, topics};
use crate::api_error::{ApiError, code_and_message};
use crate::event::Decision;

pub(super) fn alter(view: View<'_>, request: &AlterPartitionReassignmentsRequest) -> Decision {
    let mut records = Vec::new();
    // As in Kafka, the top-level error message is null, except that it is an empty string if the request has
    // no topics.
    let message = request.topics.is_empty().then(StrBytes::default);
    let mut response = AlterPartitionReassignmentsResponse::default().with_error_message(message);

    for topic in &request.topics {
        let mut results = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let allowed =
                Allowed { factor_change: request.allow_replication_factor_change, absent_brokers: false };
            let result = alter_one(view, &topic.name, partition, allowed);
            let (code, message) = code_and_message(&result);
            records.extend(result.ok().flatten());
            results.push(
                ReassignablePartitionResponse::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code)
                    .with_error_message(message),
            );
        }
        response.responses.push(
            ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(results),
        );
    }

    let allow = request.allow_replication_factor_change;
    Decision::atomic(records, response.with_allow_replication_factor_change(allow))
}

/// A plan in ZooKeeper may name a broker that is down, and then waits for it. Nobody gets a response, so
/// errors are logged.
pub(super) fn follow_plan(view: View<'_>, plan: &AlterPartitionReassignmentsRequest) -> Decision {
    let mut records = Vec::new();
    for topic in &plan.topics {
        for partition in &topic.partitions {
            match alter_one(
                view,
                &topic.name,
                partition,
                Allowed { factor_change: true, absent_brokers: true },
            ) {
                Ok(record) => records.extend(record),
                Err(error) => tracing::warn!(
                    "Dropping {}-{} from the reassignment plan: {}",
                    topic.name.as_str(),
                    partition.partition_index,
                    error.message.as_deref().unwrap_or_default()
                ),
            }
        }
    }
    Decision { records, ..Decision::default() }
}

#[derive(Clone, Copy)]
struct Allowed {
    factor_change: bool,
    /// Whether a broker without a registration may get a new replica.
    absent_brokers: bool,
}

fn alter_one(
    view: View<'_>,
    name: &str,
    request: &ReassignablePartition,
    allowed: Allowed,
) -> Result<Option<Record>, ApiError> {
    let unknown = |message: String| ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message);
    let topics = &view.image.topics;
    let topic =
        topics.by_name(name).ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
    let id = request.partition_index;
    let partition =
        topic.partition(id).ok_or_else(|| unknown(format!("Unable to find partition {name}:{id}.")))?;

    match &request.replicas {
        None => cancel(view, topic, id, partition),
        Some(target) => {
            let target: Vec<i32> = target.iter().map(|id| id.0).collect();
            change(view, topic, id, partition, &target, allowed)
        }
    }
}

/// Starts a reassignment to the `target` replicas, or redirects the one in progress.
fn change(
    view: View<'_>,
    topic: &TopicImage,
    id: i32,
    partition: &PartitionRegistration,
    target: &[i32],
    allowed: Allowed,
) -> Result<Option<Record>, ApiError> {
    topics::validate_assignment(
        view,
        (target, &partition.replicas),
        None,
        view.rules.replicas_on_absent_brokers,
    )?;
    // Check that all brokers that get a new replica are registered. An existing replica may stay on an
    // unregistered broker.
    let new = without(target, &without(&partition.replicas, &partition.adding_replicas));
    if !new.is_empty() {
        topics::validate_assignment(view, (&new, &[]), None, allowed.absent_brokers)?;
    }

    // If a reassignment is already in progress, the current replication factor is the size of its target
    // replica set (KIP-860).
    let factor = without(&partition.replicas, &partition.removing_replicas).len();
    if !allowed.factor_change && factor != target.len() {
        let message = format!("The replication factor is changed from {factor} to {}", target.len());
        return Err(ApiError::new(ErrorCode::INVALID_REPLICATION_FACTOR, message));
    }

    // Until the reassignment completes, the partition has both the target replicas and the ones being
    // removed.
    let mut change = PartitionChange::new(view, &TopicRules::of(view, topic), id, partition);
    if view.rules.new_targets_replace_old_ones {
        replace_target(&mut change, partition, target);
    } else {
        extend_target(&mut change, partition, target);
    }
    Ok(change.build())
}

/// Reassigns from the original replicas, so that a cancellation restores them. Replicas that only the
/// previous target added are dropped at once, unless no other replica is in sync.
fn replace_target(change: &mut PartitionChange<'_>, partition: &PartitionRegistration, target: &[i32]) {
    let mut abandoned = without(&partition.adding_replicas, target);
    if without(&partition.isr, &abandoned).is_empty() {
        abandoned.clear();
    }

    let original = without(&partition.replicas, &partition.adding_replicas);
    change.isr = without(&partition.isr, &abandoned);
    change.removing = difference(&without(&partition.replicas, &abandoned), target);
    change.replicas = [target, &change.removing].concat();
    change.adding = difference(&change.replicas, &original);
}

/// Reassigns from the current replicas, which include those that the previous target added.
fn extend_target(change: &mut PartitionChange<'_>, partition: &PartitionRegistration, target: &[i32]) {
    let removing = difference(&partition.replicas, target);
    let adding = difference(target, &partition.replicas);

    change.replicas = [target, &removing].concat();
    if !removing.is_empty() {
        change.removing = removing;
    }
    if !adding.is_empty() {
        change.adding = adding;
    }
}

/// Cancels a reassignment by removing the replicas that it added.
fn cancel(
    view: View<'_>,
    topic: &TopicImage,
    id: i32,
    partition: &PartitionRegistration,
) -> Result<Option<Record>, ApiError> {
    if !partition.is_reassigning() {
        return Err(ApiError { code: ErrorCode::NO_REASSIGNMENT_IN_PROGRESS, message: None });
    }

    let reject = |message: String| Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    let replicas = without(&partition.replicas, &partition.adding_replicas);
    let mut isr = without(&partition.isr, &partition.adding_replicas);
    let rules = TopicRules::of(view, topic);

    // If only the added replicas are in sync, going back to the original ones needs an unclean election.
    if isr.is_empty() {
        let Some(first) = replicas.first() else {
            return reject("Invalid replica assignment: addingReplicas contains all replicas.".to_owned());
        };
        if !rules.values.is_unclean_allowed {
            return reject(format!(
                "Unable to revert partition assignment for {}:{id} because it would require an unclean leader election.",
                topic.name
            ));
        }
        isr.push(*first);
    }

    let mut change = PartitionChange::new(view, &rules, id, partition);
    change.election = rules.election();
    change.isr = isr;
    change.replicas = replicas;
    change.removing.clear();
    change.adding.clear();
    Ok(change.build())
}

fn without(list: &[i32], unwanted: &[i32]) -> Vec<i32> {
    list.iter().copied().filter(|id| !unwanted.contains(id)).collect()
}

/// Members of `a` that `b` lacks, sorted.
fn difference(a: &[i32], b: &[i32]) -> Vec<i32> {
    let mut difference = without(a, b);
    difference.sort_unstable();
    difference
}

pub(super) fn list(view: View<'_>, request: &ListPartitionReassignmentsRequest) -> Decision {
    let mut response = ListPartitionReassignmentsResponse::default().with_error_message(None);
    match &request.topics {
        None => {
            let topics = view.image.topics.iter();
            response
                .topics
                .extend(topics.filter_map(|topic| ongoing(topic, topic.partitions.keys().copied())));
        }
        Some(topics) => {
            let known = topics.iter().filter_map(|requested| {
                let topic = view.image.topics.by_name(&requested.name)?;
                ongoing(topic, requested.partition_indexes.iter().copied())
            });
            response.topics.extend(known);
        }
    }
    Decision::response(response)
}

fn ongoing(topic: &TopicImage, partitions: impl Iterator<Item = i32>) -> Option<OngoingTopicReassignment> {
    let ids = |list: &[i32]| list.iter().map(|id| BrokerId(*id)).collect();
    let partitions = partitions.filter_map(|id| {
        let state = topic.partition(id).filter(|state| state.is_reassigning())?;
        Some(
            OngoingPartitionReassignment::default()
                .with_partition_index(id)
                .with_replicas(ids(&state.replicas))
                .with_adding_replicas(ids(&state.adding_replicas))
                .with_removing_replicas(ids(&state.removing_replicas)),
        )
    });
    let partitions: Vec<_> = partitions.collect();
    if partitions.is_empty() {
        return None;
    }

    let name = topics::topic_name(&topic.name);
    Some(OngoingTopicReassignment::default().with_name(name).with_partitions(partitions))
}
