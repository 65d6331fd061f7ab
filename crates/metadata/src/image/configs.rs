//! The dynamic configurations of all resources.

use imbl::OrdMap;

/// The codes of the resource types in records and requests.
pub mod resource_type {
    /// A topic, given by its name.
    pub const TOPIC: i8 = 2;
    /// A broker, given by its id. The empty name stands for the cluster-wide default.
    pub const BROKER: i8 = 4;
    /// The log levels of a broker. They are never stored.
    pub const BROKER_LOGGER: i8 = 8;
    /// A client metrics subscription (KIP-714).
    pub const CLIENT_METRICS: i8 = 16;
    /// A consumer, share or streams group (KIP-848).
    pub const GROUP: i8 = 32;
}

/// A resource that can have a configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// The type: one of [`resource_type`].
    pub kind: i8,
    /// The name of the resource within its type.
    pub name: String,
}

impl ConfigResource {
    /// The resource of the topic `name`.
    pub fn topic(name: impl Into<String>) -> Self {
        Self { kind: resource_type::TOPIC, name: name.into() }
    }

    /// The resource of broker `id`.
    pub fn broker(id: i32) -> Self {
        Self { kind: resource_type::BROKER, name: id.to_string() }
    }

    /// Returns the resource that holds the cluster-wide broker defaults.
    pub fn cluster_default() -> Self {
        Self { kind: resource_type::BROKER, name: String::new() }
    }
}

/// The dynamic configurations of all resources that have one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConfigsImage {
    /// The keys and values of each resource. A resource without any is not in the map.
    pub resources: OrdMap<ConfigResource, OrdMap<String, String>>,
}

impl ConfigsImage {
    /// The settings of `resource`; empty if there are none.
    pub fn of(&self, resource: &ConfigResource) -> OrdMap<String, String> {
        self.resources.get(resource).cloned().unwrap_or_default()
    }

    /// The value of one key, if `resource` itself sets it.
    pub fn value(&self, resource: &ConfigResource, key: &str) -> Option<&str> {
        self.resources.get(resource)?.get(key).map(String::as_str)
    }

    /// Sets the key; `None` removes it. A resource without keys is removed.
    pub(crate) fn set(&mut self, resource: &ConfigResource, key: &str, value: Option<&str>) {
        let mut keys = self.of(resource);
        match value {
            Some(value) => keys.insert(key.to_owned(), value.to_owned()),
            None => keys.remove(key),
        };
        if keys.is_empty() {
            self.resources.remove(resource);
        } else {
            self.resources.insert(resource.clone(), keys);
        }
    }
}
