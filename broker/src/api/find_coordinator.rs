//! FindCoordinator (key 10), versions 0-6. Version 1 adds the key type, version 4 allows several keys in one
//! request, and version 6 adds share groups.
//!
//! The first request for a key type creates that coordinator's internal topic. The response is delayed until
//! the topic is ready, so that the client does not have to retry. [`net::dev::Waits`] can disable this delay.

use std::sync::Arc;

use coordinator::partition_for;
use coordinator::share::ShareKey;
use metadata::image::MetadataImage;
use protocol::messages::find_coordinator_response::Coordinator;
use protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use protocol::{ErrorCode, StrBytes};

use crate::api::Client;
use crate::cluster::auto_topics::AutoTopics;
use crate::metadata_cache::{
    GROUP_METADATA_TOPIC, MetadataCache, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC,
};

/// The key types: groups, transactional ids, and partitions of share groups.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

struct Found {
    error: ErrorCode,
    node: Option<(i32, String, i32)>,
}

/// Returns the coordinator of each key.
pub(crate) async fn handle(
    metadata: Arc<MetadataCache>,
    auto_topics: Arc<AutoTopics>,
    client: Client,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    let keys = if client.version >= 4 { request.coordinator_keys.clone() } else { vec![request.key.clone()] };
    let topic = match request.key_type {
        GROUP => Ok(GROUP_METADATA_TOPIC),
        TRANSACTION => Ok(TRANSACTION_STATE_TOPIC),
        SHARE if client.version >= 6 => Ok(SHARE_STATE_TOPIC),
        _ => Err(ErrorCode::INVALID_REQUEST),
    };

    // Create the internal topic on first use. If `create_for_request` waited until the topic was created,
    // reload the image to see it.
    let mut image = metadata.image();
    if let Ok(topic) = topic
        && image.topics.by_name(topic).is_none()
        && auto_topics.create_for_request(None, &[topic.to_owned()]).await
    {
        image = metadata.image();
    }

    let find = |key: &StrBytes| match topic {
        Ok(SHARE_STATE_TOPIC) if !ShareKey::is_coordinator_key(key) => {
            Found { error: ErrorCode::INVALID_REQUEST, node: None }
        }
        Ok(topic) => leader(&image, &client, topic, key),
        Err(error) => Found { error, node: None },
    };

    // Before version 4, the request has a single key, and the result goes in the top-level fields.
    if client.version < 4 {
        let found = find(&request.key);
        let (id, host, port) = found.node.unwrap_or((-1, String::new(), -1));
        let response = FindCoordinatorResponse::default()
            .with_error_code(found.error.code())
            .with_node_id(BrokerId(id))
            .with_host(StrBytes::from_string(host))
            .with_port(port);
        return if client.version >= 1 {
            // On success, versions 1 to 3 have the error message "NONE". Later versions have an empty
            // message.
            let none = || Some(StrBytes::from_static_str("NONE"));
            response.with_error_message(if found.error == ErrorCode::NONE {
                none()
            } else {
                message(found.error)
            })
        } else {
            response
        };
    }

    // For share partition keys, the error message is always empty. Kafka also leaves it empty for a malformed
    // key.
    let is_share = request.key_type == SHARE;
    let coordinators = keys.iter().map(|key| coordinator(key, find(key), is_share)).collect();
    FindCoordinatorResponse::default().with_coordinators(coordinators)
}

/// The error codes of a response: the top-level code before version 4, and one code for each key from then
/// on.
pub(crate) fn error_codes(response: &FindCoordinatorResponse) -> impl Iterator<Item = i16> {
    let top_level = response.coordinators.is_empty().then_some(response.error_code);
    top_level.into_iter().chain(response.coordinators.iter().map(|coordinator| coordinator.error_code))
}

fn coordinator(key: &StrBytes, found: Found, is_share: bool) -> Coordinator {
    let (id, host, port) = found.node.unwrap_or((-1, String::new(), -1));
    Coordinator::default()
        .with_key(key.clone())
        .with_error_code(found.error.code())
        .with_error_message(if is_share { Some(StrBytes::default()) } else { message(found.error) })
        .with_node_id(BrokerId(id))
        .with_host(StrBytes::from_string(host))
        .with_port(port)
}

fn message(error: ErrorCode) -> Option<StrBytes> {
    Some(match error {
        ErrorCode::NONE => StrBytes::default(),
        error => StrBytes::from_static_str(error.message()),
    })
}

/// Finds the coordinator of `key`, which is the leader of the internal topic's partition that the key maps
/// to.
fn leader(image: &MetadataImage, client: &Client, topic: &str, key: &str) -> Found {
    let missing = Found { error: ErrorCode::COORDINATOR_NOT_AVAILABLE, node: None };
    let Some(topic) = image.topics.by_name(topic) else { return missing };
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let Some(partition) = topic.partition(partition_for(key, count)) else { return missing };
    let Some(leader) = image.cluster.broker(partition.leader).filter(|b| !b.fenced) else { return missing };
    let Some((host, port)) = client.address_of(leader) else { return missing };
    Found { error: ErrorCode::NONE, node: Some((leader.id, host, port)) }
}
