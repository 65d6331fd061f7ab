//! AlterConfigs (key 33), versions 0-2, and IncrementalAlterConfigs (key 44), versions 0-1 (KIP-339): the
//! validation that the broker does before it forwards the request to the controller.
//!
//! - This broker authorizes a change to a broker resource before validating it, because validation opens
//!   files, and its errors reveal details of this node. All other resources are authorized only by the
//!   controller, which has the most recent ACLs.
//! - If a request names a resource twice, both entries fail. A resource also fails if it names a property
//!   twice, or sets a property to null.
//! - A change to a broker's configuration must be valid for this broker. A request for another broker's id
//!   is rejected.
//! - A new keystore must work with its listener. This module opens no files, so it leaves that check to the
//!   caller ([`Validation::CheckKeystores`]).
//! - Rejected resources are not forwarded. The response merges their errors with the controller's results.

use std::collections::{BTreeMap, HashMap};

use metadata::authorizer::Access;
use metadata::change_log::Author;
use metadata::config::alter::{self, Alteration, Operation, ResourceType};
use metadata::config::{ConfigError, Layers, Overrides, StaticConfig};
use metadata::image::{ConfigResource, MetadataImage};
use protocol::messages::{AlterConfigsRequest, IncrementalAlterConfigsRequest};
use protocol::{ErrorCode, acl};

/// The result of this broker's validation of one resource.
#[derive(Debug)]
pub(crate) enum Validation {
    /// Forward the resource to the controller.
    Forward,
    /// Forward the resource if the listeners can use the keystores and truststores that these properties
    /// specify. `named` lists those that the request sets.
    CheckKeystores { properties: BTreeMap<String, String>, named: Vec<String> },
    /// The resource is a broker logger, and this broker has already applied the change. Logger levels are not
    /// persisted, so the controller is not involved.
    Done,
    /// The resource is rejected with this error code and message.
    Rejected(i16, String),
}

/// One entry per resource, in request order: this broker's error code and message, or `None` if the resource
/// is forwarded.
pub(crate) type Screened = Vec<Option<(i16, String)>>;

/// The context in which this broker validates a request.
#[derive(Clone, Copy)]
pub(crate) struct ValidationContext<'a> {
    pub(crate) node_id: i32,
    /// The broker's static configuration.
    pub(crate) fixed: &'a StaticConfig,
    /// The client's permissions.
    pub(crate) access: &'a Access,
    pub(crate) client_id: &'a str,
}

/// Validates each resource of an IncrementalAlterConfigs request.
pub(crate) fn screen_incremental(
    image: &MetadataImage,
    broker: ValidationContext<'_>,
    request: &IncrementalAlterConfigsRequest,
) -> Vec<Validation> {
    let resources: Vec<(i8, &str)> =
        request.resources.iter().map(|r| (r.resource_type, r.resource_name.as_str())).collect();
    screen(broker.access, &resources, |i| {
        // Decode the operations, and check the rules that apply to every resource type.
        let resource = &request.resources[i];
        let mut alterations = Vec::with_capacity(resource.configs.len());
        for config in &resource.configs {
            alterations.push(Alteration {
                name: &config.name,
                operation: Operation::from_code(config.config_operation).ok_or_else(|| {
                    ConfigError::Request(format!("Unknown operations type {}", config.config_operation))
                })?,
                value: config.value.as_deref(),
            });
        }
        alter::check_form(&alterations)?;

        // Logger levels exist only in this process, so change them here instead of forwarding them.
        if resource.resource_type == ResourceType::BrokerLogger.code() {
            let announce = |changes| Author::of(broker.access, broker.client_id).log_levels(changes);
            let altered =
                net::logging::levels::alter(broker.node_id, resource, request.validate_only, announce);
            return Ok(altered.map_or_else(
                |(code, message)| Validation::Rejected(code.code(), message),
                |()| Validation::Done,
            ));
        }

        // The request has only the changes. For a broker resource, apply them to the current properties, and
        // validate the result.
        check_resource(image, broker, resources[i], &alterations, |current| {
            let changes = alter::incremental(ResourceType::Broker, current, &alterations)?;
            Ok(alter::merged(current, &changes))
        })
    })
}

/// Validates each resource of an AlterConfigs request.
pub(crate) fn screen_legacy(
    image: &MetadataImage,
    broker: ValidationContext<'_>,
    request: &AlterConfigsRequest,
) -> Vec<Validation> {
    let resources: Vec<(i8, &str)> =
        request.resources.iter().map(|r| (r.resource_type, r.resource_name.as_str())).collect();
    screen(broker.access, &resources, |i| {
        // Express the properties as Set operations, so that the checks of the incremental API apply.
        let set = |config: &'_ protocol::messages::alter_configs_request::AlterableConfig| {
            (config.name.to_string(), config.value.as_ref().map(|value| value.to_string()))
        };
        let properties: Vec<(String, Option<String>)> =
            request.resources[i].configs.iter().map(set).collect();
        let alterations: Vec<Alteration<'_>> = properties
            .iter()
            .map(|(name, value)| Alteration { name, operation: Operation::Set, value: value.as_deref() })
            .collect();
        alter::check_form(&alterations)?;

        // This API replaces all properties of a resource, so the current ones are ignored.
        check_resource(image, broker, resources[i], &alterations, |_| {
            Ok(properties.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect())
        })
    })
}

/// Runs the checks that AlterConfigs and IncrementalAlterConfigs share, and then calls `check` with the index
/// of each resource that passed.
fn screen(
    access: &Access,
    resources: &[(i8, &str)],
    check: impl Fn(usize) -> Result<Validation, ConfigError>,
) -> Vec<Validation> {
    let mut counts = HashMap::new();
    resources.iter().for_each(|resource| *counts.entry(resource).or_insert(0) += 1);

    let screen_one = |i: usize| {
        // Authorize first, so that an unauthorized client learns nothing about this node from validation
        // errors.
        let (kind, name) = resources[i];
        if matches!(ResourceType::from_code(kind), Some(ResourceType::Broker | ResourceType::BrokerLogger))
            && let Some(error) = access.config_error(acl::Operation::AlterConfigs, kind, name)
        {
            return Ok(Validation::Rejected(error.code(), error.message().to_owned()));
        }

        // Two entries for one resource could contradict each other, so neither is applied.
        if counts[&resources[i]] > 1 {
            return Err(ConfigError::Request("Each resource must appear at most once.".to_owned()));
        }
        check(i)
    };

    (0..resources.len())
        .map(|i| screen_one(i).unwrap_or_else(|e| Validation::Rejected(e.code(), e.to_string())))
        .collect()
}

/// Validates one resource. For a broker resource, `new_properties` computes its new dynamic properties from
/// the current ones.
fn check_resource(
    image: &MetadataImage,
    ValidationContext { node_id, fixed, .. }: ValidationContext<'_>,
    (code, name): (i8, &str),
    alterations: &[Alteration<'_>],
    new_properties: impl FnOnce(&dyn Overrides) -> Result<BTreeMap<String, String>, ConfigError>,
) -> Result<Validation, ConfigError> {
    match ResourceType::from_code(code) {
        Some(ResourceType::Topic | ResourceType::ClientMetrics | ResourceType::Group) => {
            Ok(Validation::Forward)
        }
        Some(ResourceType::Broker) => {
            // Validate the new properties together with the cluster-wide defaults and the static
            // configuration.
            let resources = &image.configs.resources;
            let broker = resources.get(&ConfigResource::broker(node_id));
            let cluster = resources.get(&ConfigResource::cluster_default());
            let layers = Layers { broker: &broker, cluster: &cluster, fixed };
            let current = image.configs.of(&ConfigResource { kind: code, name: name.to_owned() });
            let new_properties = new_properties(&current)?;
            alter::broker_change(node_id, name, &new_properties, &layers)?;

            // An empty name means the cluster-wide defaults. Keystores cannot be set there, so no files need
            // checking.
            if name.is_empty() {
                return Ok(Validation::Forward);
            }
            let named = alterations.iter().map(|alteration| alteration.name.to_owned()).collect();
            Ok(Validation::CheckKeystores { properties: new_properties, named })
        }
        Some(ResourceType::BrokerLogger) | None => {
            Err(ConfigError::Request(format!("Unknown resource type {code}")))
        }
    }
}

/// Merges this broker's results with the controller's, in request order. `decided` maps a resource's type and
/// name to the controller's error code and message. A forwarded resource that is missing from `decided` gets
/// UNKNOWN_SERVER_ERROR.
pub(crate) fn reassemble(
    resources: &[(i8, String)],
    screened: Screened,
    mut decided: BTreeMap<(i8, String), (i16, Option<String>)>,
) -> Vec<(i16, Option<String>)> {
    let result_of = |(resource, local_result): (&(i8, String), Option<(i16, String)>)| match local_result {
        Some((code, message)) => (code, (code != 0).then_some(message)),
        None => decided.remove(resource).unwrap_or((ErrorCode::UNKNOWN_SERVER_ERROR.code(), None)),
    };
    resources.iter().zip(screened).map(result_of).collect()
}

#[cfg(test)]
mod tests {
    use protocol::StrBytes;
    use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

    use super::*;

    /// The type and the name of a resource, and the key, operation and value of each of its changes.
    type Resource<'a> = (i8, &'a str, &'a [(&'a str, i8, Option<&'a str>)]);

    fn request(resources: &[Resource<'_>]) -> IncrementalAlterConfigsRequest {
        let text = |text: &str| StrBytes::from_string(text.to_owned());
        let config = |(name, operation, value): &(&str, i8, Option<&str>)| {
            AlterableConfig::default()
                .with_name(text(name))
                .with_config_operation(*operation)
                .with_value(value.map(text))
        };
        let resource = |(kind, name, configs): &Resource<'_>| {
            AlterConfigsResource::default()
                .with_resource_type(*kind)
                .with_resource_name(text(name))
                .with_configs(configs.iter().map(config).collect())
        };
        IncrementalAlterConfigsRequest::default().with_resources(resources.iter().map(resource).collect())
    }

    #[test]
    fn only_valid_config_changes_are_forwarded_to_the_controller() {
        let properties = [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("controller.quorum.voters", "1@localhost:9093"),
        ];
        let own = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let fixed = StaticConfig::new(properties.into_iter().map(own).collect()).unwrap();
        let broker =
            ValidationContext { node_id: 1, fixed: &fixed, access: &Access::unlimited(44), client_id: "" };
        let image = MetadataImage::default();
        let request = request(&[
            (2, "t", &[("retention.ms", 0, Some("1"))]),
            (2, "u", &[("retention.ms", 0, None)]),
            (2, "v", &[("retention.ms", 9, Some("1"))]),
            (4, "2", &[("message.max.bytes", 0, Some("1"))]),
            (4, "1", &[("message.max.bytes", 0, Some("many"))]),
            (4, "1", &[("message.max.bytes", 0, Some("1"))]),
            (4, "", &[("message.max.bytes", 0, Some("1"))]),
            (99, "", &[]),
        ]);
        let refusal = |validation| match validation {
            Validation::Rejected(code, message) => Some((code, message)),
            Validation::Forward | Validation::Done | Validation::CheckKeystores { .. } => None,
        };
        let screened: Screened =
            screen_incremental(&image, broker, &request).into_iter().map(refusal).collect();
        let messages: Vec<Option<&str>> =
            screened.iter().map(|refused| refused.as_ref().map(|(_, message)| message.as_str())).collect();
        assert_eq!(
            messages,
            [
                None,
                Some("Null value not supported for : retention.ms"),
                Some("Unknown operations type 9"),
                Some("Unexpected broker id, expected 1, but received 2"),
                Some("Each resource must appear at most once."),
                Some("Each resource must appear at most once."),
                None,
                Some("Unknown resource type 99"),
            ]
        );
        let resources: Vec<(i8, String)> =
            request.resources.iter().map(|r| (r.resource_type, r.resource_name.to_string())).collect();
        let decided = BTreeMap::from([((2, "t".to_owned()), (0, None))]);
        let codes: Vec<i16> =
            reassemble(&resources, screened, decided).into_iter().map(|(code, _)| code).collect();
        assert_eq!(codes, [0, 42, 42, 42, 42, 42, -1, 42]);
    }
}
