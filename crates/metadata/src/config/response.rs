//! The response of a broker or a controller to DescribeConfigs (key 32), versions 1 to 4. Version 1 adds
//! synonyms (KIP-226), version 3 adds documentation and types (KIP-569).
//!
//! - A node describes its own config and the cluster-wide default. A request for another node gets
//!   INVALID_REQUEST.
//! - If the list of keys is missing or empty, the request is for all keys.
//! - The structs of a topic's result take several times its encoded size, so nodes [`encode`] one result at a time.

use protocol::guard::repeats::Repeats;
use protocol::long_response::{self, ResponseError};
use protocol::memory::Claim;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use protocol::wire::FieldWriter;
use protocol::{ErrorCode, StrBytes};

use super::alter::{ResourceType, validate_topic_name};
use super::describe::{self, ConfigEntry};
use super::{ConfigError, ConfigSource, ConfigSynonym, Kind, Layers, StaticConfig};
use crate::image::{ConfigResource, MetadataImage};

const FIRST_FLEXIBLE_VERSION: i16 = 4;

/// Builds the whole response from [`results`].
pub fn build(
    image: &MetadataImage,
    node_id: i32,
    fixed: &StaticConfig,
    levels: fn() -> Vec<(String, String)>,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    DescribeConfigsResponse::default().with_results(results(image, node_id, fixed, levels, request).collect())
}

/// Appends a response with `results`, followed by the results in `denied`.
pub fn encode(
    mut results: impl ExactSizeIterator<Item = DescribeConfigsResult>,
    denied: &DescribeConfigsResponse,
    version: i16,
    out: &mut Vec<u8>,
) -> Result<(), ResponseError> {
    let is_flexible = version >= FIRST_FLEXIBLE_VERSION;
    let mut head = FieldWriter::new(out, is_flexible);
    head.i32(denied.throttle_time_ms);
    head.array(results.len() + denied.results.len());

    let mut claim = Claim::new();
    results.try_for_each(|result| long_response::encode(&result, version, out, &mut claim))?;
    denied.results.iter().try_for_each(|result| long_response::encode(result, version, out, &mut claim))?;

    FieldWriter::new(out, is_flexible).no_tags();
    Ok(())
}

/// Describes the requested resources for node `node_id`. `fixed` is the node's static configuration, and
/// `image` is the current metadata. `levels` returns the name and level of each logger.
pub fn results(
    image: &MetadataImage,
    node_id: i32,
    fixed: &StaticConfig,
    levels: fn() -> Vec<(String, String)>,
    request: &DescribeConfigsRequest,
) -> impl ExactSizeIterator<Item = DescribeConfigsResult> {
    let mut repeats = Repeats::new();
    request.resources.iter().map(move |resource| {
        let described = match repeats.allow((resource.resource_type, resource.resource_name.as_str())) {
            true => entries(image, node_id, fixed, levels, resource),
            false => Err((
                ErrorCode::INVALID_REQUEST.code(),
                "The request names this resource too many times.".to_owned(),
            )),
        };

        let result = match described {
            Ok(entries) => DescribeConfigsResult::default()
                .with_configs(entries.into_iter().map(|entry| to_wire(entry, request)).collect()),
            Err((code, message)) => DescribeConfigsResult::default()
                .with_error_code(code)
                .with_error_message(Some(StrBytes::from_string(message))),
        };
        result.with_resource_type(resource.resource_type).with_resource_name(resource.resource_name.clone())
    })
}

fn entries(
    image: &MetadataImage,
    node_id: i32,
    fixed: &StaticConfig,
    levels: fn() -> Vec<(String, String)>,
    resource: &DescribeConfigsResource,
) -> Result<Vec<ConfigEntry>, (i16, String)> {
    let name = resource.resource_name.as_str();
    let resources = &image.configs.resources;
    let broker = resources.get(&ConfigResource::broker(node_id));
    let cluster = resources.get(&ConfigResource::cluster_default());
    let layers = Layers { broker: &broker, cluster: &cluster, fixed };

    let keys: Option<Vec<&str>> =
        resource.configuration_keys.as_ref().map(|keys| keys.iter().map(StrBytes::as_str).collect());
    let only = keys.as_deref();
    let overrides = resources.get(&ConfigResource { kind: resource.resource_type, name: name.to_owned() });

    let invalid = |message: String| Err((ErrorCode::INVALID_REQUEST.code(), message));
    match ResourceType::from_code(resource.resource_type) {
        Some(ResourceType::Topic) => {
            validate_topic_name(name).map_err(|e: ConfigError| (e.code(), e.to_string()))?;
            if image.topics.by_name(name).is_none() {
                // Kafka's message is empty in this case.
                return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.code(), String::new()));
            }
            Ok(describe::topic(&overrides, &layers, only))
        }
        Some(ResourceType::Broker) if name.is_empty() => Ok(describe::cluster_default(&layers, only)),
        Some(ResourceType::Broker) if is_node(name, node_id)? => Ok(describe::broker(&layers, only)),
        Some(ResourceType::Broker) => {
            invalid(format!("Unexpected broker id, expected {node_id} or empty string, but received {name}"))
        }
        Some(ResourceType::BrokerLogger) if name.is_empty() => {
            invalid("Broker id must not be empty".to_owned())
        }
        Some(ResourceType::BrokerLogger) if is_node(name, node_id)? => Ok(loggers(levels(), only)),
        Some(ResourceType::BrokerLogger) => {
            invalid(format!("Unexpected broker id, expected {node_id} but received {name}"))
        }
        Some(kind) if kind.needs_kraft() && fixed.is_zookeeper_mode() => {
            invalid(format!("Config type {} is only supported on KRaft clusters", kind.name()))
        }
        Some(ResourceType::ClientMetrics) if name.is_empty() => {
            invalid("Client metrics subscription name must not be empty".to_owned())
        }
        Some(ResourceType::ClientMetrics) => Ok(describe::client_metrics(&overrides, &layers, only)),
        Some(ResourceType::Group) if name.is_empty() => invalid("Group name must not be empty".to_owned()),
        Some(ResourceType::Group) => Ok(describe::group(&overrides, &layers, only)),
        None => invalid(ErrorCode::INVALID_REQUEST.message().to_owned()),
    }
}

fn is_node(name: &str, node_id: i32) -> Result<bool, (i16, String)> {
    name.parse::<i32>().map(|id| id == node_id).map_err(|_| {
        let message = format!("Broker id must be an integer, but it is: {name}");
        (ErrorCode::INVALID_REQUEST.code(), message)
    })
}

fn loggers(levels: Vec<(String, String)>, only: Option<&[&str]>) -> Vec<ConfigEntry> {
    let entry = |(name, level)| ConfigEntry {
        name,
        value: Some(level),
        read_only: false,
        source: ConfigSource::DynamicLogger,
        is_sensitive: false,
        kind: None,
        synonyms: Vec::new(),
        documentation: None,
    };
    levels.into_iter().filter(|(name, _)| describe::is_requested(name, only)).map(entry).collect()
}

fn to_wire(entry: ConfigEntry, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
    let synonym = |synonym: ConfigSynonym| {
        DescribeConfigsSynonym::default()
            .with_name(StrBytes::from_string(synonym.name))
            .with_value(synonym.value.map(StrBytes::from_string))
            .with_source(synonym.source.code())
    };

    let documented = request.include_documentation;
    let synonyms = if request.include_synonyms { entry.synonyms } else { Vec::new() };
    DescribeConfigsResourceResult::default()
        .with_name(StrBytes::from_string(entry.name))
        .with_value(entry.value.map(StrBytes::from_string))
        .with_read_only(entry.read_only)
        .with_config_source(entry.source.code())
        .with_is_sensitive(entry.is_sensitive)
        .with_synonyms(synonyms.into_iter().map(synonym).collect())
        .with_config_type(entry.kind.map_or(0, Kind::code))
        .with_documentation(entry.documentation.filter(|_| documented).map(StrBytes::from_static_str))
}

#[cfg(test)]
mod tests {
    use protocol::Encodable;

    use super::*;

    #[test]
    fn response_that_is_encoded_in_pieces_equals_the_whole() {
        let broker = DescribeConfigsResource::default().with_resource_type(4).with_resource_name("1".into());
        let request = DescribeConfigsRequest::default().with_resources(vec![broker; 2]);
        let denied = DescribeConfigsResponse::default().with_results(vec![
            DescribeConfigsResult::default()
                .with_error_code(29);
            200
        ]);
        let (image, fixed) = (MetadataImage::default(), StaticConfig::default());

        let mut whole = build(&image, 1, &fixed, Vec::new, &request);
        whole.results.extend(denied.results.clone());
        for version in 1..=4 {
            let (mut expected, mut pieces) = (Vec::new(), Vec::new());
            whole.encode(&mut expected, version).unwrap();
            encode(results(&image, 1, &fixed, Vec::new, &request), &denied, version, &mut pieces).unwrap();
            assert_eq!(pieces, expected);
        }
    }

    #[test]
    fn zookeeper_mode_rejects_group_and_client_metrics_resources() {
        let properties = [("zookeeper.connect".to_owned(), "a:1".to_owned())];
        let zookeeper = StaticConfig::new(properties.into()).unwrap();
        let resource = |kind| {
            let name = StrBytes::from_static_str("x");
            DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(name)
        };
        let request = DescribeConfigsRequest::default().with_resources(vec![resource(16), resource(32)]);
        for (fixed, code) in [(StaticConfig::default(), 0), (zookeeper, 42)] {
            let response = build(&MetadataImage::default(), 1, &fixed, Vec::new, &request);
            assert!(response.results.iter().all(|result| result.error_code == code), "{response:?}");
        }
    }

    #[test]
    fn describe_configs_returns_a_separate_result_for_each_resource() {
        let text = |text: &str| StrBytes::from_string(text.to_owned());
        let resource = |kind: i8, name: &str| {
            DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(text(name))
        };
        let request = DescribeConfigsRequest::default().with_resources(vec![
            resource(2, "no-such-topic"),
            resource(2, "bad name"),
            resource(4, "2"),
            resource(4, "").with_configuration_keys(Some(Vec::new())),
            resource(4, "1").with_configuration_keys(Some(vec![text("num.partitions")])),
            resource(8, "1"),
            resource(3, "x"),
        ]);
        let response = build(&MetadataImage::default(), 1, &StaticConfig::default(), Vec::new, &request);
        let codes: Vec<i16> = response.results.iter().map(|result| result.error_code).collect();
        assert_eq!(codes, [3, 17, 42, 0, 0, 0, 42]);
        let message = response.results[2].error_message.as_ref().unwrap();
        assert_eq!(message.as_str(), "Unexpected broker id, expected 1 or empty string, but received 2");
        let [entry] = response.results[4].configs.as_slice() else { panic!("one key was asked for") };
        assert_eq!((entry.value.as_deref(), entry.config_source, entry.config_type), (Some("1"), 5, 3));
        assert!(entry.read_only && entry.synonyms.is_empty() && entry.documentation.is_none());
        let with_docs = request.with_include_documentation(true);
        let response =
            super::build(&MetadataImage::default(), 1, &StaticConfig::default(), Vec::new, &with_docs);
        let documentation = response.results[4].configs[0].documentation.as_ref().unwrap();
        assert_eq!(documentation.as_str(), "Default number of partitions for new topics.");
    }
}
