//! Authorizes describing and altering configs. Broker and client metrics configs require cluster permissions.

use protocol::acl::Operation;
use protocol::messages::describe_configs_response::DescribeConfigsResult;
use protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use protocol::{ErrorCode, StrBytes};

use super::{Access, Checked, Resource};
use crate::config::alter::ResourceType;

impl Access {
    /// Returns the authorization error if the client may not perform `operation` on this resource's
    /// configuration. Returns `None` if the operation is allowed or the resource type is unknown.
    pub fn config_error(&self, operation: Operation, kind: i8, name: &str) -> Option<ErrorCode> {
        let (resource, code) = match ResourceType::from_code(kind)? {
            ResourceType::Topic => (Resource::topic(name), ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            ResourceType::Group => (Resource::group(name), ErrorCode::GROUP_AUTHORIZATION_FAILED),
            ResourceType::Broker | ResourceType::BrokerLogger | ResourceType::ClientMetrics => {
                (Resource::CLUSTER, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
            }
        };
        (!self.may(operation, resource)).then_some(code)
    }

    /// Authorizes each resource of a DescribeConfigs request.
    pub fn describe_configs(&self, request: &mut DescribeConfigsRequest) -> Checked<DescribeConfigsResponse> {
        let mut denied = Vec::new();
        request.resources.retain(|resource| {
            let (kind, name) = (resource.resource_type, &resource.resource_name);
            let error = self.config_error(Operation::DescribeConfigs, kind, name);
            denied.extend(error.map(|code| {
                DescribeConfigsResult::default()
                    .with_resource_type(kind)
                    .with_resource_name(name.clone())
                    .with_error_code(code.code())
                    .with_error_message(Some(StrBytes::from_static_str(code.message())))
            }));
            error.is_none()
        });
        Checked::partly(move |response: &mut DescribeConfigsResponse| response.results.extend(denied))
    }
}
