//! DescribeCluster (key 60), versions 0-2. Version 1 adds the endpoint type (KIP-919), and version 2 can list
//! fenced brokers.

use protocol::messages::describe_cluster_response::DescribeClusterBroker;
use protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use protocol::{ErrorCode, StrBytes};

use crate::api::Client;
use crate::metadata_cache::MetadataCache;

/// The values of `endpoint_type`.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Lists the brokers that have an address for the listener on which the request arrived.
pub(crate) fn handle(
    metadata: &MetadataCache,
    client: &Client,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    // A broker listener describes only brokers. Separate error codes let the client distinguish an unknown
    // endpoint type from a connection to the wrong kind of node.
    if client.version >= 1 && !matches!(request.endpoint_type, BROKERS | CONTROLLERS) {
        return DescribeClusterResponse::default()
            .with_error_code(ErrorCode::UNSUPPORTED_ENDPOINT_TYPE.code())
            .with_error_message(Some(StrBytes::from_string(format!(
                "Unsupported endpoint type {}",
                request.endpoint_type
            ))));
    }
    if client.version >= 1 && request.endpoint_type != BROKERS {
        return DescribeClusterResponse::default()
            .with_error_code(ErrorCode::MISMATCHED_ENDPOINT_TYPE.code())
            .with_error_message(Some(StrBytes::from_static_str(
                "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
            )));
    }

    // Omit brokers that the client cannot use: those without this listener, and fenced ones unless requested.
    let image = metadata.image();
    let brokers = image
        .cluster
        .brokers
        .values()
        .filter(|broker| !broker.fenced || request.include_fenced_brokers)
        .filter_map(|broker| {
            let (host, port) = client.address_of(broker)?;
            Some(
                DescribeClusterBroker::default()
                    .with_broker_id(BrokerId(broker.id))
                    .with_host(StrBytes::from_string(host))
                    .with_port(port)
                    .with_rack(broker.rack.clone().map(StrBytes::from_string))
                    .with_is_fenced(broker.fenced),
            )
        })
        .collect();

    DescribeClusterResponse::default()
        .with_endpoint_type(BROKERS)
        .with_cluster_id(StrBytes::from_string(metadata.cluster_id.clone()))
        .with_controller_id(BrokerId(metadata.controller_id(&image)))
        .with_brokers(brokers)
        .with_cluster_authorized_operations(
            client.access.cluster_operations(request.include_cluster_authorized_operations),
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describe_cluster_on_a_broker_rejects_other_endpoint_types() {
        let metadata = MetadataCache::new(1, "cluster", "PLAINTEXT");
        let ask = |kind| DescribeClusterRequest::default().with_endpoint_type(kind);
        let response = |kind| handle(&metadata, &Client::of_version(2), &ask(kind));
        assert_eq!((response(BROKERS).error_code, response(BROKERS).cluster_id.as_str()), (0, "cluster"));
        assert_eq!(response(CONTROLLERS).error_code, ErrorCode::MISMATCHED_ENDPOINT_TYPE.code());
        assert_eq!(response(3).error_code, ErrorCode::UNSUPPORTED_ENDPOINT_TYPE.code());
    }
}
