//! CreatePartitions.

use std::collections::BTreeSet;

use metadata::snapshot::partition_record_version;
use protocol::ErrorCode;
use protocol::messages::create_partitions_request::CreatePartitionsTopic;
use protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use protocol::records::Record;

use super::{View, placement, topic_names, topics};
use crate::api_error::{ApiError, code_and_message};
use crate::entropy::Entropy;
use crate::event::Decision;

/// A coordinator finds a group or transactional id by its hash and the number of partitions.
const COORDINATOR_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

pub(super) fn create(view: View<'_>, entropy: &mut Entropy, request: &CreatePartitionsRequest) -> Decision {
    // A topic that is listed more than once gets a single error.
    let mut seen = BTreeSet::new();
    let repeated = request.topics.iter().filter(|topic| !seen.insert(topic.name.as_str()));
    let duplicates: BTreeSet<&str> = repeated.map(|topic| topic.name.as_str()).collect();

    let mut response = CreatePartitionsResponse::default();
    let mut records = Vec::new();
    for name in &duplicates {
        let error = ApiError::new(ErrorCode::INVALID_REQUEST, "Duplicate topic name.");
        response.results.push(
            CreatePartitionsTopicResult::default()
                .with_name(topics::topic_name(name))
                .with_error_code(error.code())
                .with_error_message(error.wire_message()),
        );
    }

    let distinct = request.topics.iter().filter(|topic| !duplicates.contains(topic.name.as_str()));
    let size = check_size(view, distinct.clone());
    for topic in distinct {
        let result = size.clone().and_then(|()| grow(view, entropy, topic));
        let (code, message) = code_and_message(&result);
        response.results.push(
            CreatePartitionsTopicResult::default()
                .with_name(topic.name.clone())
                .with_error_code(code)
                .with_error_message(message),
        );
        records.extend(result.into_iter().flatten());
    }

    if request.validate_only {
        records.clear();
    }
    Decision::atomic(records, response)
}

/// Rejects the whole request if it adds more partitions than one atomic write can hold. Adding only some of
/// them is not an option, because partitions cannot be removed again.
fn check_size<'a>(
    view: View<'_>,
    topics: impl Iterator<Item = &'a CreatePartitionsTopic>,
) -> Result<(), ApiError> {
    let additional = topics.filter_map(|topic| {
        let current = view.image.topics.by_name(&topic.name)?.partitions.len();
        usize::try_from(topic.count).ok()?.checked_sub(current)
    });
    if additional.fold(0, usize::saturating_add) > view.rules.atomic_records {
        let message = "Excessively large number of additional partitions per request.";
        return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    Ok(())
}

/// The requested number of partitions, if a topic with `current` partitions can grow to it.
fn new_count(request: &CreatePartitionsTopic, current: usize) -> Result<usize, ApiError> {
    let name = request.name.as_str();
    let requested = usize::try_from(request.count).unwrap_or(0);
    let reject = |message: String| Err(ApiError::new(ErrorCode::INVALID_PARTITIONS, message));
    if requested == current {
        return reject(format!("Topic already has {current} partition(s)."));
    }
    if requested < current {
        return reject(format!(
            "The topic {name} currently has {current} partition(s); {} would not be an increase.",
            request.count
        ));
    }
    if !topic_names::fits_directory(name, requested) {
        return reject(format!("With {requested} partitions, the topic's name is too long for a directory."));
    }
    Ok(requested)
}

fn grow(
    view: View<'_>,
    entropy: &mut Entropy,
    request: &CreatePartitionsTopic,
) -> Result<Vec<Record>, ApiError> {
    let name = request.name.as_str();
    let unknown = || ApiError { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message: None };
    let topic = view.image.topics.by_name(name).ok_or_else(unknown)?;

    let current = topic.partitions.len();
    let requested = new_count(request, current)?;

    if COORDINATOR_TOPICS.contains(&name) {
        let message =
            format!("Partitions cannot be added to {name}, because its coordinator would lose its state.");
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }

    if !view.rules.grows_during_reassignment && topic.partitions.values().any(|one| one.is_reassigning()) {
        let message = format!("Partitions cannot be added to {name} while it is being reassigned.");
        return Err(ApiError::new(ErrorCode::REASSIGNMENT_IN_PROGRESS, message));
    }

    // The new partitions get the replication factor of the first existing one.
    let additional = requested - current;
    let factor = topic.partitions.values().next().map_or(0, |partition| partition.replicas.len());
    let placements = match &request.assignments {
        Some(assignments) => {
            if assignments.len() != additional {
                let message = format!(
                    "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
                    assignments.len()
                );
                return Err(ApiError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
            }

            let mut placements = Vec::with_capacity(additional);
            for assignment in assignments {
                let replicas: Vec<i32> = assignment.broker_ids.iter().map(|id| id.0).collect();
                topics::validate_assignment(view, (&replicas, &[]), Some(factor), false)?;
                placements.push(replicas);
            }
            placements
        }
        None => {
            let existing: Vec<&[i32]> =
                topic.partitions.values().map(|partition| &partition.replicas[..]).collect();
            placement::place(view, entropy, &existing, additional, factor as i16)?
        }
    };

    let version = partition_record_version(view.image.features.metadata_version());
    let mut records = Vec::with_capacity(additional);
    for (replicas, index) in placements.into_iter().zip(current as i32..) {
        let inactive = || match &request.assignments {
            Some(_) => topics::all_fenced(index),
            None => ApiError::new(
                ErrorCode::INVALID_REPLICATION_FACTOR,
                format!(
                    "Unable to replicate the partition {factor} time(s): All brokers are currently fenced or in \
                     controlled shutdown."
                ),
            ),
        };
        let partition = topics::new_partition(view, replicas).ok_or_else(inactive)?;
        records.push(Record::Partition(partition.to_record(topic.id, index, version)));
    }
    Ok(records)
}
