//! Makes what this broker's properties file says hold for the requests that it sends to the controller.
//!
//! A dedicated controller often has a file without any setting for topics. Apache Kafka then creates topics
//! with one replica and allows their deletion, whatever the brokers' files say.

use metadata::MetadataImage;
use metadata::config::StaticConfig;
use metadata::image::ConfigResource;
use protocol::ErrorCode;
use protocol::features::ELR_VERSION;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse};

use crate::config::BrokerSettings;

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
/// In a new topic's number of partitions or replicas, this selects the default.
pub(crate) const DEFAULT: i16 = -1;

/// Fills in what a new topic leaves to the defaults, as far as the file sets them.
pub(crate) fn complete_topic(
    topic: &mut CreatableTopic,
    settings: &BrokerSettings,
    file: &StaticConfig,
    image: &MetadataImage,
) {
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

    let has_minimum = topic.configs.iter().any(|config| config.name.as_str() == MIN_INSYNC_REPLICAS);
    if let Some(minimum) = overruled_minimum(file, image).filter(|_| !has_minimum) {
        let config = CreatableTopicConfig::default().with_name(MIN_INSYNC_REPLICAS.into());
        topic.configs.push(config.with_value(Some(minimum.to_string().into())));
    }
}

/// The file's `min.insync.replicas`, if the cluster's dynamic default is lower. With eligible leader replicas,
/// the first controller stores that default unasked, so it need not be the operator's choice.
fn overruled_minimum(file: &StaticConfig, image: &MetadataImage) -> Option<i32> {
    let own: i32 = file.original(MIN_INSYNC_REPLICAS)?.trim().parse().ok()?;
    let stored = image.configs.value(&ConfigResource::cluster_default(), MIN_INSYNC_REPLICAS)?;
    (image.features.level(ELR_VERSION) > 0 && stored.trim().parse::<i32>().ok()? < own).then_some(own)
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
