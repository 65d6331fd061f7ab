//! ListConfigResources (key 74), versions 0-1. Version 0 lists only client-metrics subscriptions (KIP-714).
//! Version 1 lists every type of resource (KIP-1142).
//!
//! Groups and subscriptions are listed only if they have dynamic properties. A null or empty list of types
//! means all types.

use std::sync::Arc;

use metadata::config::alter::ResourceType;
use metadata::image::MetadataImage;
use protocol::memory::Shortage;
use protocol::messages::list_config_resources_response::ConfigResource;
use protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use protocol::{ErrorCode, StrBytes, long_response};

use crate::api::Client;

/// The types, in the order of the response.
const TYPES: [ResourceType; 5] = [
    ResourceType::Group,
    ResourceType::ClientMetrics,
    ResourceType::BrokerLogger,
    ResourceType::Broker,
    ResourceType::Topic,
];

/// Lists the resources of the requested types, from this broker's metadata image.
pub(crate) fn handle(
    image: &MetadataImage,
    client: &Client,
    request: &ListConfigResourcesRequest,
) -> Result<ListConfigResourcesResponse, Shortage> {
    // Version 0 has no list of types. In later versions, a single unknown type fails the whole request.
    let is_requested = |kind: &ResourceType| match client.version {
        0 => *kind == ResourceType::ClientMetrics,
        _ => request.resource_types.is_empty() || request.resource_types.contains(&kind.code()),
    };
    if request.resource_types.iter().any(|code| ResourceType::from_code(*code).is_none()) {
        return Ok(
            ListConfigResourcesResponse::default().with_error_code(ErrorCode::UNSUPPORTED_VERSION.code())
        );
    }

    let resources = TYPES.into_iter().filter(is_requested).flat_map(|kind| {
        names(image, client, kind).into_iter().map(move |name| {
            ConfigResource::default()
                .with_resource_name(StrBytes::from_string(name))
                .with_resource_type(kind.code())
        })
    });
    Ok(ListConfigResourcesResponse::default().with_config_resources(long_response::collect(resources)?))
}

/// The names of all existing resources of a type.
fn names(image: &MetadataImage, client: &Client, kind: ResourceType) -> Vec<String> {
    match kind {
        ResourceType::Group | ResourceType::ClientMetrics => {
            let set = image.configs.resources.iter().filter(|(resource, _)| resource.kind == kind.code());
            let mut names: Vec<String> = set.map(|(resource, _)| resource.name.clone()).collect();
            names.sort();
            names
        }
        ResourceType::BrokerLogger | ResourceType::Broker => {
            let reachable = |broker: &&Arc<metadata::image::BrokerRegistration>| {
                !broker.fenced && broker.listener(&client.listener).is_some()
            };
            image.cluster.brokers.values().filter(reachable).map(|broker| broker.id.to_string()).collect()
        }
        ResourceType::Topic => image.topics.iter().map(|topic| topic.name.to_string()).collect(),
    }
}
