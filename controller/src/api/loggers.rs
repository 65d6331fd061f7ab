//! IncrementalAlterConfigs for this controller's loggers. Log levels are not stored, so the controller need
//! not be active.

use metadata::authorizer::Access;
use metadata::change_log::Author;
use metadata::config::alter::ResourceType;
use protocol::acl::Operation;
use protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use protocol::{ErrorCode, StrBytes};

/// Changes the log levels if the request has only logger resources, and returns `None` for any other request.
/// Clients send logger changes in a separate request, directly to the node whose loggers they change.
pub(super) fn alter(
    node_id: i32,
    access: &Access,
    client_id: &str,
    request: &IncrementalAlterConfigsRequest,
) -> Option<IncrementalAlterConfigsResponse> {
    let kind = ResourceType::BrokerLogger.code();
    if request.resources.is_empty() || request.resources.iter().any(|resource| resource.resource_type != kind)
    {
        return None;
    }

    let announce = |changes| Author::of(access, client_id).log_levels(changes);
    let results = request.resources.iter().map(|resource| {
        let rejection = match access.config_error(Operation::AlterConfigs, kind, &resource.resource_name) {
            Some(error) => Some((error, error.message().to_owned())),
            None => net::logging::levels::alter(node_id, resource, request.validate_only, announce).err(),
        };
        let (code, message) = rejection.unzip();
        AlterConfigsResourceResponse::default()
            .with_resource_type(kind)
            .with_resource_name(resource.resource_name.clone())
            .with_error_code(code.unwrap_or(ErrorCode::NONE).code())
            .with_error_message(message.map(StrBytes::from_string))
    });
    Some(IncrementalAlterConfigsResponse::default().with_responses(results.collect()))
}
