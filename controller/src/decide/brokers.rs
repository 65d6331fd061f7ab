//! BrokerRegistration and UnregisterBroker.

use std::collections::BTreeSet;

use metadata::directory;
use metadata::partition::PartitionRegistration;
use protocol::features::{KRAFT_VERSION, METADATA_VERSION};
use protocol::messages::broker_registration_request::Feature;
use protocol::messages::{
    BrokerRegistrationRequest, BrokerRegistrationResponse, UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use protocol::records::{
    BrokerEndpoint, BrokerFeature, PartitionChangeRecord, Record, RegisterBrokerRecord,
    UnregisterBrokerRecord,
};
use protocol::{ErrorCode, StrBytes};
use uuid::Uuid;

use super::View;
use super::partition_change::{PartitionChange, Transition};
use super::steps::{Changes, leader_and_isr_updates};
use super::topic_rules::TopicRules;
use crate::api_error::{ApiError, code_and_message};
use crate::event::{Decision, Event};
use crate::liveness::LivenessUpdate;

pub(super) fn register(view: View<'_>, version: i16, request: &BrokerRegistrationRequest) -> Decision {
    match registration_records(view, request) {
        Ok(Registration::CleanupStep(records)) => {
            Decision::step(records, Event::Request { version, request: request.clone().into() })
        }
        Ok(Registration::Complete(records, broker_epoch)) => {
            let broker = request.broker_id.0;
            let registered = view.image.cluster.broker(broker);
            let same_process = registered.is_some_and(|old| old.incarnation_id == request.incarnation_id);
            // A retry from the same process keeps its session. A new process gets a fresh one.
            let update = match registered {
                Some(old) if same_process => {
                    LivenessUpdate::Touch { broker, fenced: old.fenced, metadata_offset: -1 }
                }
                _ => LivenessUpdate::Register(broker),
            };

            let response = BrokerRegistrationResponse::default().with_broker_epoch(broker_epoch);
            Decision { liveness: vec![update], ..Decision::atomic(records, response) }
        }
        Err(error) => Decision::response(
            BrokerRegistrationResponse::default().with_error_code(error.code()).with_broker_epoch(-1),
        ),
    }
}

/// Removes a restarted broker from the ISR of these partitions, as if it had registered after an unclean
/// shutdown.
pub(super) fn restarted(view: View<'_>, broker: i32, replicas: &[(Uuid, i32)]) -> Decision {
    let change = |(topic, id): &(Uuid, i32)| {
        let rules = TopicRules::of(view, view.image.topics.by_id(*topic)?);
        let partition = rules.topic.partition(*id)?;
        let transition = Transition { unclean: Some(broker), ..Transition::default() };
        let mut change = PartitionChange::new(view, &rules, *id, partition).with_transition(transition);
        change.election = rules.election();
        change.build()
    };
    Decision { records: replicas.iter().filter_map(change).collect(), ..Decision::default() }
}

/// Bumps the leader epochs of the partitions in a LeaderAndIsr request that a broker has rejected. The
/// controller then sends those partitions again, with the new epochs. A plain retry would not work: the
/// broker may have recorded the old epochs before it failed, and ignores epochs that it already knows.
pub(super) fn renew_roles(view: View<'_>, (broker, epoch): (i32, i64), replicas: &[(Uuid, i32)]) -> Decision {
    if view.broker_with_epoch(broker, epoch).is_err() {
        return Decision::default();
    }

    let renewed = |(topic_id, partition_id): &(Uuid, i32)| {
        let partition = view.image.topics.partition(*topic_id, *partition_id)?;
        partition.replicas.contains(&broker).then(|| {
            Record::PartitionChange(PartitionChangeRecord {
                topic_id: *topic_id,
                partition_id: *partition_id,
                // Setting the leader, even to the current one, bumps the leader epoch.
                leader: partition.leader,
                ..PartitionChangeRecord::default()
            })
        })
    };
    Decision { records: replicas.iter().filter_map(renewed).collect(), ..Decision::default() }
}

/// The outcome of a valid registration request.
enum Registration {
    /// Records that remove the broker's previous process from some of its partitions. There are too many
    /// partitions to change at once, so the controller appends these records, and then handles the same
    /// request again.
    CleanupStep(Vec<Record>),
    /// The records that complete the registration, and the broker epoch. The records remove the previous
    /// process from its remaining partitions, and end with the RegisterBrokerRecord.
    Complete(Vec<Record>, i64),
}

fn registration_records(
    view: View<'_>,
    request: &BrokerRegistrationRequest,
) -> Result<Registration, ApiError> {
    let broker = request.broker_id.0;
    if request.cluster_id.as_str() != view.rules.cluster_id {
        let message = format!(
            "Expected cluster ID {}, but got cluster ID {}",
            view.rules.cluster_id, request.cluster_id
        );
        return Err(ApiError::new(ErrorCode::INCONSISTENT_CLUSTER_ID, message));
    }

    // Reject the registration if another process with this broker id is unfenced and still has a session. The
    // broker in the controller's own process is never rejected for this reason. It holds the lock on the log
    // directories, which proves that the previous process is gone.
    let existing = view.image.cluster.broker(broker);
    let same_process = existing.is_some_and(|old| old.incarnation_id == request.incarnation_id);
    let alive = existing.is_some_and(|old| !old.fenced)
        && view.liveness.has_session(broker, view.now_ms, view.rules.session_timeout_ms);
    let is_local = view.rules.local_incarnation == Some(request.incarnation_id);
    if alive && !same_process && !is_local {
        let message = "Another broker is registered with that broker id.";
        return Err(ApiError::new(ErrorCode::DUPLICATE_BROKER_REGISTRATION, message));
    }

    if request.is_migrating_zk_broker {
        let message = "Controller does not support registering ZK brokers.";
        return Err(ApiError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message));
    }
    let has_directories = view.image.features.metadata_version().is_directory_assignment_supported();
    if has_directories {
        check_directories(view, request)?;
    }

    let mut record = RegisterBrokerRecord {
        broker_id: broker,
        incarnation_id: request.incarnation_id,
        broker_epoch: view.image.next_offset(),
        end_points: request.listeners.iter().map(end_point).collect(),
        features: supported_features(view, request)?,
        rack: request.rack.as_ref().map(StrBytes::to_string),
        fenced: true,
        in_controlled_shutdown: false,
        log_dirs: if has_directories { request.log_dirs.clone() } else { Vec::new() },
        cordoned_log_dirs: None,
        ..RegisterBrokerRecord::default()
    };

    // If the same process is retrying its registration, keep its state and its broker epoch.
    //
    // If this is a new process, first remove the previous process from its partitions. The previous process
    // shut down cleanly if its broker epoch matches the request's `previous_broker_epoch`.
    let mut records = Vec::new();
    match existing {
        Some(old) if same_process => {
            record.fenced = old.fenced;
            record.in_controlled_shutdown = old.in_controlled_shutdown;
            record.broker_epoch = old.epoch;
        }
        Some(old) => {
            let changes = shutdown_changes(view, broker, old.epoch == request.previous_broker_epoch);
            if !changes.is_last {
                return Ok(Registration::CleanupStep(changes.records));
            }
            records = changes.records;
        }
        None => {}
    }

    // A new broker epoch is the offset of the registration record, which follows the cleanup records.
    if !same_process {
        record.broker_epoch += records.len() as i64;
    }
    let epoch = record.broker_epoch;
    records.push(Record::RegisterBroker(record));
    Ok(Registration::Complete(records, epoch))
}

/// The partition changes that remove a broker's previous process from the ISRs and move its leaderships.
/// `clean` is whether that process shut down cleanly.
fn shutdown_changes(view: View<'_>, broker: i32, clean: bool) -> Changes {
    let in_isr = |partition: &PartitionRegistration| partition.isr.contains(&broker);
    if clean || !view.image.features.metadata_version().is_elr_supported() {
        let transition = Transition { leaving: Some(broker), ..Transition::default() };
        return leader_and_isr_updates(view, transition, in_isr);
    }

    // After an unclean shutdown, the broker may have lost committed records, so it leaves the ELR too.
    let transition = Transition { unclean: Some(broker), ..Transition::default() };
    leader_and_isr_updates(view, transition, |partition| in_isr(partition) || partition.elr.contains(&broker))
}

fn end_point(listener: &protocol::messages::broker_registration_request::Listener) -> BrokerEndpoint {
    BrokerEndpoint {
        name: listener.name.to_string(),
        host: listener.host.to_string(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    }
}

fn check_directories(view: View<'_>, request: &BrokerRegistrationRequest) -> Result<(), ApiError> {
    let reject = |message: String| Err(ApiError::new(ErrorCode::INVALID_REGISTRATION, message));
    if request.log_dirs.is_empty() {
        return reject("No directories specified in request".to_owned());
    }
    if request.log_dirs.iter().any(|id| directory::is_reserved(*id)) {
        return reject("Reserved directory ID in request".to_owned());
    }
    let mut seen = BTreeSet::new();
    if !request.log_dirs.iter().all(|id| seen.insert(*id)) {
        return reject("Duplicate directory ID in request".to_owned());
    }

    // A directory id must be unique in the whole cluster.
    for other in view.image.cluster.brokers.values().filter(|other| other.id != request.broker_id.0) {
        if let Some(taken) = other.directories.iter().find(|id| seen.contains(id)) {
            let id = protocol::base64_id(*taken);
            return reject(format!("Broker {} is already registered with directory {id}", other.id));
        }
    }
    Ok(())
}

/// The feature ranges that the broker supports. Fails if a range excludes the cluster's finalized level.
fn supported_features(
    view: View<'_>,
    request: &BrokerRegistrationRequest,
) -> Result<Vec<BrokerFeature>, ApiError> {
    let mut features = Vec::with_capacity(request.features.len());
    for feature in &request.features {
        check_feature(view, request.broker_id.0, feature)?;
        features.push(broker_feature(feature));
    }

    // A broker that does not list `metadata.version` supports only level 1.
    let is_listed = |name: &str| request.features.iter().any(|feature| feature.name.as_str() == name);
    if !is_listed(METADATA_VERSION) {
        let oldest = Feature::default()
            .with_name(StrBytes::from_static_str(METADATA_VERSION))
            .with_min_supported_version(1)
            .with_max_supported_version(1);
        check_feature(view, request.broker_id.0, &oldest)?;
        features.push(broker_feature(&oldest));
    }

    // Any other feature that the broker does not list must be disabled in the cluster.
    for (name, _) in view.image.features.finalized() {
        if name != METADATA_VERSION && !is_listed(&name) {
            let off = Feature::default().with_name(StrBytes::from_string(name));
            check_feature(view, request.broker_id.0, &off)?;
        }
    }
    Ok(features)
}

fn broker_feature(feature: &Feature) -> BrokerFeature {
    BrokerFeature {
        name: feature.name.to_string(),
        min_supported_version: feature.min_supported_version,
        max_supported_version: feature.max_supported_version,
    }
}

fn check_feature(view: View<'_>, broker: i32, feature: &Feature) -> Result<(), ApiError> {
    let name = feature.name.as_str();
    // `kraft.version` is finalized in the Raft layer, not in the image.
    let level =
        if name == KRAFT_VERSION { view.rules.kraft_version } else { view.image.features.level(name) };
    let min = feature.min_supported_version;
    let max = feature.max_supported_version;
    let is_disabled = level == 0 && min > 0 && name != METADATA_VERSION;
    if (min..=max).contains(&level) || is_disabled {
        return Ok(());
    }

    let message = format!(
        "Unable to register because the broker does not support finalized version {level} of {name}. The broker \
         wants a version between {min} and {max}, inclusive."
    );
    tracing::warn!(broker, "{message}");
    Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message))
}

pub(super) fn unregister(view: View<'_>, version: i16, request: &UnregisterBrokerRequest) -> Decision {
    let broker = request.broker_id.0;
    let Some(registration) = view.image.cluster.broker(broker) else {
        let message = format!("Broker ID {broker} is not currently registered");
        let error = Err::<(), _>(ApiError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message));
        let (code, message) = code_and_message(&error);
        let response = UnregisterBrokerResponse::default().with_error_code(code).with_error_message(message);
        return Decision::response(response);
    };

    // Move the broker's leaderships and remove it from the ISRs first, which may take several steps.
    let transition = Transition { leaving: Some(broker), ..Transition::default() };
    let Changes { mut records, is_last } =
        leader_and_isr_updates(view, transition, |partition| partition.may_elect(broker));
    if !is_last {
        return Decision::step(records, Event::Request { version, request: request.clone().into() });
    }

    let broker_epoch = registration.epoch;
    records.push(Record::UnregisterBroker(UnregisterBrokerRecord { broker_id: broker, broker_epoch }));
    Decision::write(records, UnregisterBrokerResponse::default())
}
