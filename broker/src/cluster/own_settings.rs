//! Makes what this broker's properties file says hold for the requests that it sends to the controller.
//!
//! A dedicated controller often has a file without any setting for topics. Apache Kafka then creates topics
//! with one replica and allows their deletion, whatever the brokers' files say. With eligible leader
//! replicas, it also stores its own `min.insync.replicas` as the cluster's default. Our controller leaves that to
//! the first broker whose file has a value.

use std::path::{Path, PathBuf};

use metadata::MetadataImage;
use metadata::config::StaticConfig;
use metadata::image::{ConfigResource, resource_type};
use protocol::ErrorCode;
use protocol::features::ELR_VERSION;
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, IncrementalAlterConfigsRequest};

use super::controller_channel::{ControllerChannel, Origin, send};
use crate::config::BrokerSettings;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
/// The file in each log directory with the `min.insync.replicas` that this broker has last started with.
const APPLIED_FILE: &str = "applied-min-insync-replicas";
/// In a new topic's number of partitions or replicas, this selects the default.
pub(crate) const DEFAULT: i16 = -1;

/// Fills in what a new topic leaves to the defaults, as far as the file sets them.
pub(crate) fn complete_topic(topic: &mut CreatableTopic, settings: &BrokerSettings, file: &StaticConfig) {
    let applies = |key, requested: i32| {
        requested == i32::from(DEFAULT) && topic.assignments.is_empty() && !file.leaves_to_controller(key)
    };
    let sets_partitions = applies("num.partitions", topic.num_partitions);
    let sets_replicas = applies("default.replication.factor", topic.replication_factor.into());

    if sets_partitions {
        topic.num_partitions = settings.num_partitions;
    }
    if sets_replicas {
        topic.replication_factor = i16::try_from(settings.default_replication_factor).unwrap_or(i16::MAX);
    }
}

/// Makes the file's `min.insync.replicas` the cluster's default if there is none, or if the operator has raised
/// it in the file of a broker that has run before. An unchanged file, or that of a new broker, never replaces a
/// stored value, which may be the operator's later choice.
pub(crate) async fn store_minimum_isr(
    controller: &dyn ControllerChannel,
    file: &StaticConfig,
    image: &MetadataImage,
    log_dirs: &[&Path],
    has_run_before: bool,
) -> Result<(), String> {
    let number = |text: &str| text.trim().parse::<i32>().ok();
    let own = file.original(MIN_INSYNC_REPLICAS).and_then(number);
    let Some(own) = own.filter(|own| *own > 1 && image.features.level(ELR_VERSION) > 0) else {
        return Ok(());
    };

    // A new disk lacks the file, which is no sign of an edit.
    let mut outdated = Vec::from_iter(log_dirs.iter().map(|dir| dir.join(APPLIED_FILE)));
    outdated.retain(|file| !std::fs::read_to_string(file).is_ok_and(|text| number(&text) == Some(own)));
    let is_edited = has_run_before && outdated.len() == log_dirs.len();
    match image.configs.value(&ConfigResource::cluster_default(), MIN_INSYNC_REPLICAS).and_then(number) {
        Some(stored) if stored >= own => {}
        Some(stored) if !is_edited => tracing::warn!(
            "The cluster's default {MIN_INSYNC_REPLICAS}={stored} overrides the {own} in this broker's file. To \
             raise it, run: kafka-configs --alter --entity-type brokers --entity-default --add-config \
             {MIN_INSYNC_REPLICAS}={own}"
        ),
        _ => {
            set_default(controller, own).await?;
            tracing::info!("Stored this broker's {MIN_INSYNC_REPLICAS}={own} as the cluster's default");
        }
    }

    let write = |file: &PathBuf| storage::durable::replace(file, own.to_string().as_bytes());
    net::tasks::run_blocking(|| outdated.iter().try_for_each(write)).map_err(|error| error.to_string())
}

async fn set_default(controller: &dyn ControllerChannel, minimum: i32) -> Result<(), String> {
    let config = AlterableConfig::default()
        .with_name(MIN_INSYNC_REPLICAS.into())
        .with_value(Some(minimum.to_string().into()));
    let cluster =
        AlterConfigsResource::default().with_resource_type(resource_type::BROKER).with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![cluster]);

    let sent = send(controller, Origin::Broker, 1, "min-insync-replicas", &request).await;
    let (response, _) = sent.map_err(|error| error.to_string())?;
    match response.responses.iter().find(|result| result.error_code != 0) {
        Some(failed) => Err(ErrorCode(failed.error_code).name().to_owned()),
        None => Ok(()),
    }
}

/// The response that a controller would give, if this broker has `delete.topic.enable=false`.
pub(crate) fn refuse_deletion(
    request: &DeleteTopicsRequest,
    version: i16,
    file: &StaticConfig,
) -> Option<DeleteTopicsResponse> {
    if file.value("delete.topic.enable")?.to_string() != "false" {
        return None;
    }

    let code = if version < 3 { ErrorCode::INVALID_REQUEST } else { ErrorCode::TOPIC_DELETION_DISABLED };
    let refused = DeletableTopicResult::default()
        .with_error_code(code.code())
        .with_error_message(Some("Topic deletion is disabled.".into()));
    let by_name = request.topic_names.iter().map(|name| refused.clone().with_name(Some(name.clone())));
    let by_name_or_id = request
        .topics
        .iter()
        .map(|topic| refused.clone().with_name(topic.name.clone()).with_topic_id(topic.topic_id));
    Some(DeleteTopicsResponse::default().with_responses(by_name.chain(by_name_or_id).collect()))
}
