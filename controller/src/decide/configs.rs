//! AlterConfigs and IncrementalAlterConfigs, and the configuration values that decisions depend on.
//!
//! [`metadata::config`] validates the values. This module adds the checks that depend on the cluster's state,
//! such as whether the topic exists. The changes to one resource succeed or fail together.
//!
//! A change to `min.insync.replicas` also clears the eligible leader replicas (ELR) of the affected
//! partitions (KIP-966).

use std::collections::{BTreeMap, BTreeSet};

use metadata::config::alter::{self, Alteration, Change, Operation, ResourceType};
use metadata::config::{ConfigError, Kind, Layers, Overrides, describe};
use metadata::image::{ConfigResource, resource_type};
use protocol::features::{ELR_VERSION, SHARE_VERSION};
use protocol::messages::alter_configs_request::AlterConfigsResource as LegacyResource;
use protocol::messages::alter_configs_response::AlterConfigsResourceResponse as LegacyResult;
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::create_topics_response::CreatableTopicConfigs;
use protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use protocol::records::{ClearElrRecord, ConfigRecord, Record};
use protocol::{ErrorCode, StrBytes};

use super::View;
use crate::api_error::{ApiError, code_and_message};
use crate::event::{Decision, Response};

/// Changing this configuration key clears the eligible leader replicas of the affected partitions.
pub(super) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Converts a validation error into the error for the response.
pub(super) fn to_api_error(error: ConfigError) -> ApiError {
    ApiError::new(ErrorCode(error.code()), error.to_string())
}

/// Calls `f` with this node's broker configuration, from which topics inherit their defaults. Its layers are
/// the dynamic values for this node, the dynamic cluster-wide values, and the static values.
pub(super) fn with_layers<T>(view: View<'_>, f: impl FnOnce(&Layers<'_>) -> T) -> T {
    let resources = &view.image.configs.resources;
    let broker = resources.get(&ConfigResource::broker(view.rules.node_id));
    let cluster = resources.get(&ConfigResource::cluster_default());
    f(&Layers { broker: &broker, cluster: &cluster, fixed: &view.rules.fixed })
}

/// Whether eligible leader replicas (ELR) are enabled.
pub(super) fn elr_enabled(view: View<'_>) -> bool {
    let features = &view.image.features;
    features.metadata_version().is_elr_supported() && features.level(ELR_VERSION) > 0
}

/// This node's static `min.insync.replicas`, which becomes the cluster default when ELR is enabled.
///
/// A dedicated controller whose file lacks the key has none. A stored 1 would override the brokers' files, and
/// could not be told from an operator's choice.
pub(super) fn default_min_insync_replicas(view: View<'_>) -> Option<String> {
    let file = &view.rules.fixed;
    let is_dedicated = file.original("process.roles").is_some_and(|roles| !roles.contains("broker"));
    if is_dedicated && file.original(MIN_INSYNC_REPLICAS).is_none() {
        return None;
    }
    file.value(MIN_INSYNC_REPLICAS).map(|value| value.to_string())
}

pub(super) fn alter_incrementally(view: View<'_>, request: &IncrementalAlterConfigsRequest) -> Decision {
    let duplicates =
        duplicates(request.resources.iter().map(|r| (r.resource_type, r.resource_name.as_str())));

    let mut records = Vec::new();
    let mut response = IncrementalAlterConfigsResponse::default();
    for resource in &request.resources {
        let key = (resource.resource_type, resource.resource_name.as_str());
        let result = if duplicates.contains(&key) { Err(duplicate()) } else { incremental(view, resource) };
        let (code, message) = code_and_message(&result);
        records.extend(result.into_iter().flatten());
        response.responses.push(
            AlterConfigsResourceResponse::default()
                .with_error_code(code)
                .with_error_message(message)
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone()),
        );
    }

    finish(view, request.validate_only, records, response.into())
}

pub(super) fn alter(view: View<'_>, request: &AlterConfigsRequest) -> Decision {
    let duplicates =
        duplicates(request.resources.iter().map(|r| (r.resource_type, r.resource_name.as_str())));

    let mut records = Vec::new();
    let mut response = AlterConfigsResponse::default();
    for resource in &request.resources {
        let key = (resource.resource_type, resource.resource_name.as_str());
        let result = if duplicates.contains(&key) { Err(duplicate()) } else { replace(view, resource) };
        let (code, message) = code_and_message(&result);
        records.extend(result.into_iter().flatten());
        response.responses.push(
            LegacyResult::default()
                .with_error_code(code)
                .with_error_message(message)
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name.clone()),
        );
    }

    finish(view, request.validate_only, records, response.into())
}

fn duplicate() -> ApiError {
    ApiError::new(ErrorCode::INVALID_REQUEST, "Each resource must appear at most once.")
}

fn finish(view: View<'_>, validate_only: bool, mut records: Vec<Record>, reply: Response) -> Decision {
    if validate_only {
        records.clear();
    }
    records.extend(clear_elr_records(view, &records));
    Decision { records, atomic: true, response: Some(reply), ..Decision::default() }
}

/// Clears the ELRs that a change of `min.insync.replicas` invalidates.
fn clear_elr_records(view: View<'_>, records: &[Record]) -> Vec<Record> {
    if !elr_enabled(view) {
        return Vec::new();
    }

    let cleared = records.iter().filter_map(|record| match record {
        Record::Config(config) if config.name == MIN_INSYNC_REPLICAS => {
            let of_topic = config.resource_type == resource_type::TOPIC;
            // An empty topic name clears the ELRs of all topics.
            let topic_name = if of_topic { config.resource_name.clone() } else { String::new() };
            Some(Record::ClearElr(ClearElrRecord { topic_name }))
        }
        _ => None,
    });
    cleared.collect()
}

/// The resources that a request names more than once.
fn duplicates<'a>(keys: impl Iterator<Item = (i8, &'a str)>) -> BTreeSet<(i8, &'a str)> {
    let mut seen = BTreeSet::new();
    keys.filter(|key| !seen.insert(*key)).collect()
}

fn resource_kind(code: i8) -> Result<ResourceType, ApiError> {
    let unknown = || ApiError::new(ErrorCode::UNSUPPORTED_VERSION, format!("Unknown resource type {code}."));
    ResourceType::from_code(code).ok_or_else(unknown)
}

/// The records of one resource of an IncrementalAlterConfigs request.
fn incremental(view: View<'_>, request: &AlterConfigsResource) -> Result<Vec<Record>, ApiError> {
    let kind = resource_kind(request.resource_type)?;
    let mut alterations = Vec::with_capacity(request.configs.len());
    for config in &request.configs {
        let code = config.config_operation;
        let operation = Operation::from_code(code).ok_or_else(|| {
            ApiError::new(ErrorCode::INVALID_REQUEST, format!("Unknown operations type {code}"))
        })?;
        alterations.push(Alteration { name: &config.name, operation, value: config.value.as_deref() });
    }
    alter::check_form(&alterations).map_err(to_api_error)?;

    let resource = ConfigResource { kind: request.resource_type, name: request.resource_name.to_string() };
    let current = view.image.configs.of(&resource);
    let changes = alter::incremental(kind, &current, &alterations).map_err(to_api_error)?;
    check_and_write(view, kind, &resource, &current, changes)
}

/// The records of one resource of an AlterConfigs request.
fn replace(view: View<'_>, request: &LegacyResource) -> Result<Vec<Record>, ApiError> {
    let kind = resource_kind(request.resource_type)?;
    let alterations = request.configs.iter().map(|config| Alteration {
        name: &config.name,
        operation: Operation::Set,
        value: config.value.as_deref(),
    });
    let alterations: Vec<_> = alterations.collect();
    alter::check_form(&alterations).map_err(to_api_error)?;

    let requested: Vec<(&str, &str)> =
        alterations.iter().filter_map(|alteration| Some((alteration.name, alteration.value?))).collect();
    let resource = ConfigResource { kind: request.resource_type, name: request.resource_name.to_string() };
    let current = view.image.configs.of(&resource);
    let changes = alter::legacy(kind, &current, &requested);
    check_and_write(view, kind, &resource, &current, changes)
}

/// Validates the resource's configuration as it would be after `changes`, and returns the records for those
/// changes. The values are validated first. Only then does this check that the topic or broker exists.
fn check_and_write(
    view: View<'_>,
    kind: ResourceType,
    resource: &ConfigResource,
    current: &dyn Overrides,
    changes: Vec<Change>,
) -> Result<Vec<Record>, ApiError> {
    if view.rules.has_features {
        changes.iter().filter_map(|change| change.value.as_deref()).try_for_each(check_length)?;
    }

    // Validate the new values together with the unchanged ones.
    let mut all = alter::merged(current, &changes);
    if kind == ResourceType::Topic {
        // Skip stored keys that this release does not know, unless the request changes them. Another Kafka
        // version may have written such a key, and it must not block changes to other keys.
        all.retain(|key, value| view.rules.fixed.topic_key(key).is_some() || current.get(key) != Some(value));
    }
    let name = resource.name.as_str();
    with_layers(view, |layers| {
        alter::validate(kind, name, &all, layers)?;
        // For a change to this node's own broker configuration or to the cluster-wide defaults, also run the
        // broker's validation. A broker does that before it forwards a request, but this request may have
        // come directly to the controller.
        let own = name.is_empty() || name == view.rules.node_id.to_string();
        match kind {
            ResourceType::Broker if own => alter::broker_change(view.rules.node_id, name, &all, layers),
            _ => Ok(()),
        }
    })
    .map_err(to_api_error)?;

    // These checks depend on the state of the cluster.
    match kind {
        ResourceType::Topic if view.image.topics.by_name(name).is_none() => {
            let message = format!("The topic '{name}' does not exist.");
            return Err(ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
        }
        ResourceType::Broker if !view.rules.keeps_passwords && sets_password(view, &changes) => {
            let message = "Passwords cannot be encrypted in this mode. Set them in the properties file.";
            return Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
        }
        ResourceType::Broker => check_broker(view, name, &changes)?,
        ResourceType::Group
            if view.image.features.level(SHARE_VERSION) < 2 && changes.iter().any(sets_dead_letter_topic) =>
        {
            let message = "Dead-letter queues need share.version 2. Run: kafka-features upgrade --feature share.version=2";
            return Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
        }
        _ => {}
    }

    Ok(changes.into_iter().map(|change| config_record(resource, change.name, change.value)).collect())
}

/// Rejects a value that is too long for a ConfigRecord. APPEND operations can build such a value from short
/// parts.
fn check_length(value: &str) -> Result<(), ApiError> {
    if i16::try_from(value.len()).is_ok() {
        return Ok(());
    }
    let message = format!("A configuration value may have at most {} bytes, not {}.", i16::MAX, value.len());
    Err(ApiError::new(ErrorCode::INVALID_CONFIG, message))
}

/// Whether the change sets a dead-letter topic. The caller rejects that below `share.version` 2. Apache Kafka
/// accepts it there, but then silently drops the dead-letter records.
fn sets_dead_letter_topic(change: &Change) -> bool {
    change.name == "errors.deadletterqueue.topic.name"
        && change.value.as_ref().is_some_and(|name| !name.trim().is_empty())
}

fn sets_password(view: View<'_>, changes: &[Change]) -> bool {
    let layers = Layers::of(&view.rules.fixed);
    let mut set = changes.iter().filter(|change| change.value.is_some());
    set.any(|change| layers.definition(&change.name).is_some_and(|key| key.kind == Kind::Password))
}

fn check_broker(view: View<'_>, name: &str, changes: &[Change]) -> Result<(), ApiError> {
    // The node must be a known broker, controller or voter.
    if let Ok(id) = name.parse::<i32>()
        && view.image.cluster.broker(id).is_none()
        && !view.image.cluster.controllers.contains_key(&id)
        && !view.rules.quorum.contains(&id)
    {
        let message = format!("No node with id {id} found.");
        return Err(ApiError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message));
    }

    let invalid = |message: &str| Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
    let cordons = changes.iter().any(|change| change.name == "cordoned.log.dirs" && change.value.is_some());
    let can_cordon =
        view.rules.has_features && view.image.features.metadata_version().is_cordoned_log_dirs_supported();
    if cordons && !can_cordon {
        return invalid(
            "The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= 4.3-IV0",
        );
    }

    // With eligible leader replicas (ELR), the leaders and the controller must use the same
    // `min.insync.replicas`. So it may not be set for a single broker, and its cluster-wide value may not be
    // removed.
    let min_isr = changes.iter().find(|change| change.name == MIN_INSYNC_REPLICAS);
    let Some(min_isr) = min_isr.filter(|_| elr_enabled(view)) else { return Ok(()) };
    if !name.is_empty() {
        return invalid("Broker-level min.insync.replicas cannot be altered while ELR is enabled.");
    }
    if min_isr.value.is_none() {
        return invalid("Cluster-level min.insync.replicas cannot be removed while ELR is enabled.");
    }
    Ok(())
}

/// The records that configure the new topic `name`.
pub(super) fn new_topic_records(
    view: View<'_>,
    name: &str,
    values: &BTreeMap<String, String>,
) -> Result<Vec<Record>, ApiError> {
    let resource = ConfigResource::topic(name);
    with_layers(view, |layers| alter::validate_topic(values, layers)).map_err(to_api_error)?;
    let records =
        values.iter().map(|(key, value)| config_record(&resource, key.clone(), Some(value.clone())));
    Ok(records.collect())
}

/// The configuration of a new topic for the response to CreateTopics, sorted by key.
pub(super) fn describe_new_topic(view: View<'_>, topic: &CreatableTopic) -> Vec<CreatableTopicConfigs> {
    let overrides = topic
        .configs
        .iter()
        .filter_map(|config| config.value.as_ref().map(|value| (config.name.as_str(), value.as_str())));
    let overrides: BTreeMap<&str, &str> = overrides.collect();
    let entries = with_layers(view, |layers| describe::topic(&overrides, layers, None));

    let configs = entries.into_iter().map(|entry| {
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_string(entry.name))
            .with_value(entry.value.map(StrBytes::from_string))
            .with_read_only(entry.read_only)
            .with_config_source(entry.source.code())
            .with_is_sensitive(entry.is_sensitive)
    });
    configs.collect()
}

fn config_record(resource: &ConfigResource, name: String, value: Option<String>) -> Record {
    Record::Config(ConfigRecord {
        resource_type: resource.kind,
        resource_name: resource.name.clone(),
        name,
        value,
    })
}
