//! DescribeCluster (key 60), versions 0-2, on the controller listener. The response lists the controllers
//! (KIP-919).
//!
//! - v1: endpoint type. A controller accepts only the type "controllers", and answers
//!   MISMATCHED_ENDPOINT_TYPE otherwise.
//! - v2: fenced brokers may be included (KIP-1073); controllers are never fenced.

use bytes::Bytes;
use metadata::authorizer::Access;
use protocol::messages::describe_cluster_response::DescribeClusterBroker;
use protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use protocol::request::RequestHeader;
use protocol::{ErrorCode, StrBytes};

use super::{decode, encode};
use crate::api_error::ApiError;
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) fn handle(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request: DescribeClusterRequest = decode(header, body)?;
    let image = controller.image();
    let version = image.features.finalized_metadata_version;

    let error = match request.endpoint_type {
        // At this metadata version, controllers cannot register, so the list would be empty. Return an error
        // instead, because an empty list makes the client retry until its timeout.
        CONTROLLERS if version.is_some_and(|version| !version.is_controller_registration_supported()) => {
            let message = "Clients can connect to controllers only with metadata.version 3.7-IV0 or later.";
            Some(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message))
        }
        CONTROLLERS => None,
        BROKERS => Some(ApiError::new(
            // Version 0 has no endpoint type field, so it gets a generic error code.
            match header.api_version {
                0 => ErrorCode::INVALID_REQUEST,
                _ => ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            },
            "The request was sent to an endpoint of type CONTROLLER, but we wanted an endpoint of type BROKER",
        )),
        other => {
            let message = format!("Unsupported endpoint type {other}");
            Some(ApiError::new(ErrorCode::UNSUPPORTED_ENDPOINT_TYPE, message))
        }
    };
    if let Some(error) = error {
        let response = DescribeClusterResponse::default()
            .with_error_code(error.code())
            .with_error_message(error.wire_message());
        return encode(header, &response);
    }

    let shared = controller.shared();
    let controllers = image.cluster.controllers.values().filter_map(|controller| {
        let listener = controller.end_points.iter().find(|end| end.name == shared.listener_name)?;
        Some(
            DescribeClusterBroker::default()
                .with_broker_id(BrokerId(controller.controller_id))
                .with_host(StrBytes::from_string(listener.host.clone()))
                .with_port(listener.port.into()),
        )
    });

    let leader = shared.leader.borrow().leader_id.unwrap_or(-1);
    let operations = access.cluster_operations(request.include_cluster_authorized_operations);
    let response = DescribeClusterResponse::default()
        .with_cluster_authorized_operations(operations)
        .with_endpoint_type(CONTROLLERS)
        .with_cluster_id(StrBytes::from_string(shared.cluster_id.clone()))
        .with_controller_id(BrokerId(leader))
        .with_brokers(controllers.collect());
    encode(header, &response)
}
