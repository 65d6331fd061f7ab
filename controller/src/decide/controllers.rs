//! ControllerRegistration records a controller's listeners and supported features (KIP-919).
//! UnregisterController removes the registration (KIP-1312).

use protocol::ErrorCode;
use protocol::messages::{
    ControllerRegistrationRequest, ControllerRegistrationResponse, UnregisterControllerRequest,
    UnregisterControllerResponse,
};
use protocol::records::{
    ControllerEndpoint, ControllerFeature, Record, RegisterControllerRecord, UnregisterControllerRecord,
};

use super::View;
use crate::api_error::ApiError;
use crate::event::Decision;

pub(super) fn register(view: View<'_>, request: &ControllerRegistrationRequest) -> Decision {
    let response = ControllerRegistrationResponse::default();
    if !view.image.features.metadata_version().is_controller_registration_supported() {
        let message = "The current MetadataVersion is too old to support controller registrations.";
        let error = ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message);
        let response = response.with_error_code(error.code()).with_error_message(error.wire_message());
        return Decision::response(response);
    }

    let end_points = request.listeners.iter().map(|listener| ControllerEndpoint {
        name: listener.name.to_string(),
        host: listener.host.to_string(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    });
    let features = request.features.iter().map(|feature| ControllerFeature {
        name: feature.name.to_string(),
        min_supported_version: feature.min_supported_version,
        max_supported_version: feature.max_supported_version,
    });

    let record = RegisterControllerRecord {
        controller_id: request.controller_id,
        incarnation_id: request.incarnation_id,
        zk_migration_ready: request.zk_migration_ready,
        end_points: end_points.collect(),
        features: features.collect(),
    };
    Decision::atomic(vec![Record::RegisterController(record)], response)
}

pub(super) fn unregister(view: View<'_>, request: &UnregisterControllerRequest) -> Decision {
    let controller_id = request.controller_id;
    let (code, message) = if controller_id == view.rules.node_id {
        (ErrorCode::INVALID_REQUEST, "Controller cannot unregister itself while it is active.".to_owned())
    } else if view.rules.quorum.contains(&controller_id) {
        // Without its registration, a feature upgrade could pass a voter that does not support it
        // (KAFKA-20865).
        let message =
            format!("Cannot unregister controller {controller_id} because it is part of the voter set.");
        (ErrorCode::INVALID_REQUEST, message)
    } else if !view.image.features.metadata_version().is_controller_unregistration_supported() {
        let message = "The current MetadataVersion is too old to support controller unregistration.";
        (ErrorCode::UNSUPPORTED_VERSION, message.to_owned())
    } else if !view.image.cluster.controllers.contains_key(&controller_id) {
        (
            ErrorCode::CONTROLLER_ID_NOT_REGISTERED,
            format!("Controller ID {controller_id} is not currently registered."),
        )
    } else {
        let record = UnregisterControllerRecord { controller_id };
        return Decision::atomic(vec![record.into()], UnregisterControllerResponse::default());
    };

    Decision::response(UnregisterControllerResponse {
        error_code: code.code(),
        error_message: Some(message),
        ..Default::default()
    })
}
