//! Configurations of topics, brokers and other resources.

use std::collections::HashMap;

use protocol::ErrorCode;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
};

use super::{Admin, Each};
use crate::client::accepted;
use crate::error::{Error, Result};
use crate::target::Target;
use crate::text::text;

/// A resource that has a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Resource {
    /// A topic.
    Topic(String),
    /// A broker; `None` stands for the defaults of all brokers.
    Broker(Option<i32>),
    /// The log levels of a broker.
    BrokerLogger(i32),
    /// A subscription for client metrics.
    ClientMetrics(String),
    /// A group.
    Group(String),
}

impl Resource {
    /// Converts a resource type and name from a response. Returns `None` for an unknown type, or for a broker
    /// logger whose name is not a broker id.
    fn from_message(kind: i8, name: &str) -> Option<Self> {
        match kind {
            2 => Some(Resource::Topic(name.to_owned())),
            4 => Some(Resource::Broker(name.parse().ok())),
            8 => name.parse().ok().map(Resource::BrokerLogger),
            16 => Some(Resource::ClientMetrics(name.to_owned())),
            32 => Some(Resource::Group(name.to_owned())),
            _ => None,
        }
    }

    /// The resource type and name on the wire.
    fn in_message(&self) -> (i8, String) {
        match self {
            Resource::Topic(name) => (2, name.clone()),
            Resource::Broker(id) => (4, id.map(|id| id.to_string()).unwrap_or_default()),
            Resource::BrokerLogger(id) => (8, id.to_string()),
            Resource::ClientMetrics(name) => (16, name.clone()),
            Resource::Group(name) => (32, name.clone()),
        }
    }

    /// Returns the node to query for this resource. A broker's configuration and log levels must be read from
    /// that broker, because no other node knows them.
    fn target(&self) -> Target<'static> {
        match self {
            Resource::Broker(Some(id)) | Resource::BrokerLogger(id) => Target::Node(*id),
            _ => Target::Any,
        }
    }

    /// Returns the node to send a configuration change to. Brokers forward changes to the active controller,
    /// but controllers do not. A client that connects to controllers therefore sends every change to the
    /// active controller, except for changes to a node's log levels.
    fn changer(&self, to_controllers: bool) -> Target<'static> {
        if to_controllers && !matches!(self, Resource::BrokerLogger(_)) {
            Target::Controller
        } else {
            self.target()
        }
    }
}

/// A configuration property and its value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigEntry {
    /// The key.
    pub name: String,
    /// The value; `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// Where the value comes from: 1 topic, 2 broker, 3 all brokers, 4 properties file, 5 Kafka's default,
    /// 6 log level, 7 client metrics, 8 group.
    pub source: i8,
    /// Whether the value cannot be changed while the broker runs.
    pub is_read_only: bool,
    /// Whether the value is secret.
    pub is_sensitive: bool,
    /// The name, value and source of each synonym, in order of precedence.
    pub synonyms: Vec<(String, Option<String>, i8)>,
}

/// A change to one property, for [`Admin::alter_configs`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Alteration {
    /// Sets the value.
    Set(String),
    /// Removes the value, so that the default applies.
    Delete,
    /// Adds elements to a list.
    Append(String),
    /// Removes elements from a list.
    Subtract(String),
}

impl Alteration {
    fn in_message(&self) -> (i8, Option<&str>) {
        match self {
            Alteration::Set(value) => (0, Some(value)),
            Alteration::Delete => (1, None),
            Alteration::Append(value) => (2, Some(value)),
            Alteration::Subtract(value) => (3, Some(value)),
        }
    }
}

/// The maximum number of resources in one DescribeConfigs request. Each adds kilobytes to the response.
const RESOURCES_PER_REQUEST: usize = 1000;

impl Admin {
    /// Lists the resources that have a configuration. Before Kafka 4.1, lists only client metrics
    /// subscriptions.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let resources = admin.list_config_resources().await?;
    /// println!("{:?}", admin.describe_configs(&resources).await?.all()?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The broker rejects the request, or does not respond in time.
    pub async fn list_config_resources(&self) -> Result<Vec<Resource>> {
        let response = self.client.call_checked(Target::Any, &ListConfigResourcesRequest::default()).await?;
        let all = response.config_resources.iter();
        Ok(all
            .filter_map(|found| Resource::from_message(found.resource_type, &found.resource_name))
            .collect())
    }

    /// Returns all configuration properties of these resources.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::Resource;
    ///
    /// let orders = Resource::Topic("orders".to_owned());
    /// for (_, entries) in admin.describe_configs(&[orders]).await?.all()? {
    ///     println!("{entries:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// A required broker does not respond in time.
    pub async fn describe_configs(&self, resources: &[Resource]) -> Result<Each<Resource, Vec<ConfigEntry>>> {
        let mut each = Vec::new();
        let mut requests = Vec::new();
        for some in resources.chunks(RESOURCES_PER_REQUEST) {
            requests.extend(by_target(some.iter().map(|resource| (resource, ())), Resource::target));
        }

        for (target, resources) in requests {
            let requested = resources.iter().map(|(resource, ())| {
                let (kind, name) = resource.in_message();
                DescribeConfigsResource::default()
                    .with_resource_type(kind)
                    .with_resource_name(text(&name))
                    .with_configuration_keys(None)
            });
            let request = DescribeConfigsRequest::default()
                .with_resources(requested.collect())
                .with_include_synonyms(true);
            let response = self.client.send(target, &request).await?;

            // Results are not in the order of the request: unauthorized resources come last.
            let results = response.body.results.iter();
            let results = results
                .map(|found| ((found.resource_type, found.resource_name.to_string()), found))
                .collect();
            for (resource, ()) in resources {
                let entries = result_for(resource, &results).and_then(|found| {
                    let message = found.error_message.as_deref();
                    accepted("DescribeConfigs", &response.node, found.error_code, message)?;
                    Ok(found.configs.iter().map(entry).collect())
                });
                each.push((resource.clone(), entries));
            }
        }
        Ok(each.into_iter().collect())
    }

    /// Changes the given properties, and leaves the others unchanged (IncrementalAlterConfigs).
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::{Alteration, Resource};
    ///
    /// let day = ("retention.ms".to_owned(), Alteration::Set("86400000".to_owned()));
    /// admin.alter_configs(&[(Resource::Topic("orders".to_owned()), vec![day])]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// A required broker does not respond in time.
    pub async fn alter_configs(
        &self,
        changes: &[(Resource, Vec<(String, Alteration)>)],
    ) -> Result<Each<Resource, ()>> {
        self.request_changes(changes, false).await
    }

    /// Checks whether these changes would be accepted, without making them.
    ///
    /// # Errors
    ///
    /// Fails like [`Admin::alter_configs`].
    pub async fn check_configs(
        &self,
        changes: &[(Resource, Vec<(String, Alteration)>)],
    ) -> Result<Each<Resource, ()>> {
        self.request_changes(changes, true).await
    }

    async fn request_changes(
        &self,
        changes: &[(Resource, Vec<(String, Alteration)>)],
        validate_only: bool,
    ) -> Result<Each<Resource, ()>> {
        let mut each = Vec::new();
        let to_controllers = !self.client.config().bootstrap_controllers.is_empty();
        let changes = changes.iter().map(|(resource, changes)| (resource, changes));

        for (target, resources) in by_target(changes, |resource| resource.changer(to_controllers)) {
            let changed = resources.iter().map(|(resource, changes)| {
                let (kind, name) = resource.in_message();
                AlterConfigsResource::default()
                    .with_resource_type(kind)
                    .with_resource_name(text(&name))
                    .with_configs(changes.iter().map(alterable).collect())
            });
            let request = IncrementalAlterConfigsRequest::default()
                .with_resources(changed.collect())
                .with_validate_only(validate_only);
            let response = self.client.send(target, &request).await?;

            let results = response.body.responses.iter();
            let results = results
                .map(|found| ((found.resource_type, found.resource_name.to_string()), found))
                .collect();
            for (resource, changes) in resources {
                let result = result_for(resource, &results).and_then(|found| {
                    let message = found.error_message.as_deref().map(|text| without_secrets(text, changes));
                    accepted("IncrementalAlterConfigs", &response.node, found.error_code, message.as_deref())
                });
                each.push((resource.clone(), result));
            }
        }
        Ok(each.into_iter().collect())
    }
}

type Targeted<'a, T> = Vec<(Target<'static>, Vec<(&'a Resource, T)>)>;

/// Groups resources by the node that must be asked.
fn by_target<'a, T>(
    resources: impl Iterator<Item = (&'a Resource, T)>,
    target_of: impl Fn(&Resource) -> Target<'static>,
) -> Targeted<'a, T> {
    let mut targets: Targeted<'a, T> = Vec::new();
    for (resource, value) in resources {
        match targets.iter_mut().find(|(target, _)| *target == target_of(resource)) {
            Some((_, resources)) => resources.push((resource, value)),
            None => targets.push((target_of(resource), vec![(resource, value)])),
        }
    }
    targets
}

/// Looks up a resource's result by its type and name.
fn result_for<'a, T>(resource: &Resource, results: &HashMap<(i8, String), &'a T>) -> Result<&'a T> {
    results.get(&resource.in_message()).copied().ok_or_else(|| {
        Error::missing(
            ErrorCode::UNKNOWN_SERVER_ERROR,
            format!("the response has no result for {resource:?}"),
        )
    })
}

/// A broker's error can quote the value that it has rejected, or a token of a JAAS entry.
fn without_secrets(message: &str, changes: &[(String, Alteration)]) -> String {
    let mut secrets = ::text::secrets::Secrets::default();
    for (key, change) in changes {
        let (_, value) = change.in_message();
        secrets.add_property(key, value.unwrap_or_default());
    }
    secrets.hide(message)
}

fn alterable((name, change): &(String, Alteration)) -> AlterableConfig {
    let (operation, value) = change.in_message();
    AlterableConfig::default()
        .with_name(text(name))
        .with_config_operation(operation)
        .with_value(value.map(text))
}

fn entry(found: &DescribeConfigsResourceResult) -> ConfigEntry {
    let value = |value: &Option<protocol::StrBytes>| value.as_ref().map(ToString::to_string);
    let synonyms = found.synonyms.iter().map(|s| (s.name.to_string(), value(&s.value), s.source));
    ConfigEntry {
        name: found.name.to_string(),
        value: value(&found.value),
        source: found.config_source,
        is_read_only: found.read_only,
        is_sensitive: found.is_sensitive,
        synonyms: synonyms.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_changes_go_to_the_active_controller_when_bootstrapped_from_controllers() {
        let broker = Resource::Broker(Some(3));
        assert_eq!((broker.changer(false), broker.changer(true)), (Target::Node(3), Target::Controller));
        assert_eq!(Resource::Topic("orders".to_owned()).changer(true), Target::Controller);
        assert_eq!(Resource::BrokerLogger(3).changer(true), Target::Node(3));
    }
}
