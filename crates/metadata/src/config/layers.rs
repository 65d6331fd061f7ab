//! Resolves a key's effective value from the dynamic and static configuration layers, and lists the key's
//! synonyms for DescribeConfigs in order of precedence.
//!
//! A dynamic value hides all static synonyms of its key. For example, if `log.retention.ms` is set for the
//! cluster, `log.retention.hours` in the properties file has no effect (`DynamicBrokerConfig.overrideProps`).

use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, Hash};

use super::ConfigError;
use super::def::{ConfigDef, Scope};
use super::keys::{
    BrokerConfig, TopicConfig, broker_key, broker_key_of, broker_keys, dynamic_only_key,
    key_with_temporary_data, topic_keys_of, zookeeper_key, zookeeper_keys,
};
use super::text::trim;
use super::value::{Value, parse, parse_dynamic};

/// Keys that Kafka's broker does not define: authorizer and login module options, and minikafka's ZooKeeper
/// extensions.
const PASSED_ON: [&str; 7] = [
    "super.users",
    "allow.everyone.if.no.acl.found",
    "sasl.oauthbearer.header.urlencode",
    // The following keys do not exist in Apache Kafka. They carry values from the environment variables of
    // Bitnami's container image, so that secrets need not be written to a file.
    "zookeeper.protocol",
    "zookeeper.sasl.jaas.config",
    "zookeeper.ssl.keystore.certificate.chain",
    "zookeeper.ssl.keystore.key",
];

/// The names and values that are set for one resource.
pub trait Overrides {
    /// Returns the value of the key with exactly this name.
    fn get(&self, name: &str) -> Option<&str>;
    /// Calls `f` with each name and value.
    fn each(&self, f: &mut dyn FnMut(&str, &str));
}

/// A resource without any settings.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoOverrides;

impl Overrides for NoOverrides {
    fn get(&self, _name: &str) -> Option<&str> {
        None
    }

    fn each(&self, _f: &mut dyn FnMut(&str, &str)) {}
}

impl<K: Borrow<str> + Ord, V: AsRef<str>> Overrides for BTreeMap<K, V> {
    fn get(&self, name: &str) -> Option<&str> {
        BTreeMap::get(self, name).map(AsRef::as_ref)
    }

    fn each(&self, f: &mut dyn FnMut(&str, &str)) {
        self.iter().for_each(|(name, value)| f(name.borrow(), value.as_ref()));
    }
}

impl<K: Borrow<str> + Eq + Hash, V: AsRef<str>, S: BuildHasher> Overrides for HashMap<K, V, S> {
    fn get(&self, name: &str) -> Option<&str> {
        HashMap::get(self, name).map(AsRef::as_ref)
    }

    fn each(&self, f: &mut dyn FnMut(&str, &str)) {
        self.iter().for_each(|(name, value)| f(name.borrow(), value.as_ref()));
    }
}

impl<K: Borrow<str> + Ord + Clone, V: AsRef<str> + Clone> Overrides for imbl::OrdMap<K, V> {
    fn get(&self, name: &str) -> Option<&str> {
        imbl::OrdMap::get(self, name).map(AsRef::as_ref)
    }

    fn each(&self, f: &mut dyn FnMut(&str, &str)) {
        self.iter().for_each(|(name, value)| f(name.borrow(), value.as_ref()));
    }
}

impl<K: Borrow<str> + Eq + Hash + Clone, V: AsRef<str> + Clone> Overrides for imbl::HashMap<K, V> {
    fn get(&self, name: &str) -> Option<&str> {
        imbl::HashMap::get(self, name).map(AsRef::as_ref)
    }

    fn each(&self, f: &mut dyn FnMut(&str, &str)) {
        self.iter().for_each(|(name, value)| f(name.borrow(), value.as_ref()));
    }
}

impl<T: Overrides> Overrides for Option<T> {
    fn get(&self, name: &str) -> Option<&str> {
        self.as_ref().and_then(|inner| inner.get(name))
    }

    fn each(&self, f: &mut dyn FnMut(&str, &str)) {
        if let Some(inner) = self {
            inner.each(f);
        }
    }
}

impl<T: Overrides + ?Sized> Overrides for &T {
    fn get(&self, name: &str) -> Option<&str> {
        (**self).get(name)
    }

    fn each(&self, f: &mut dyn FnMut(&str, &str)) {
        (**self).each(f);
    }
}

/// The key that selects ZooKeeper mode, unless `process.roles` is set.
const ZOOKEEPER_CONNECT: &str = "zookeeper.connect";

/// The properties that a node was started with. The value of every known key is valid.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StaticConfig {
    properties: BTreeMap<String, String>,
    is_zookeeper_mode: bool,
    is_data_temporary: bool,
}

impl StaticConfig {
    /// Creates the configuration, validating each value independently of the others. If only one of
    /// `broker.id` and `node.id` is set, its value is copied to the other.
    ///
    /// # Errors
    ///
    /// Reports the first key, in name order, whose value has the wrong type or fails validation.
    pub fn new(properties: BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut config =
            Self { is_zookeeper_mode: is_zookeeper_mode(&properties), is_data_temporary: false, properties };
        for (name, value) in &config.properties {
            if let Some(key) = config.key(name) {
                parse(key, value)?;
            }
        }

        let properties = &mut config.properties;
        for (present, missing) in [("broker.id", "node.id"), ("node.id", "broker.id")] {
            if let (Some(id), false) = (properties.get(present).cloned(), properties.contains_key(missing)) {
                properties.insert(missing.to_owned(), id);
            }
        }
        Ok(config)
    }

    /// Whether a node with these properties runs in ZooKeeper mode. If both modes are configured, KRaft wins.
    pub fn is_zookeeper_mode(&self) -> bool {
        self.is_zookeeper_mode
    }

    /// Selects the defaults for a node whose data does not outlive its process, and so needs no syncs.
    pub fn set_data_temporary(&mut self) {
        self.is_data_temporary = true;
    }

    /// Returns whether this node defers to the controller's value of `name`, a default for new topics. A node
    /// defers in KRaft mode, unless its own properties set the key (KIP-1211).
    pub fn leaves_to_controller(&self, name: &str) -> bool {
        !self.is_zookeeper_mode && self.original(name).is_none()
    }

    /// The broker keys that apply in this node's mode, ordered by area.
    pub fn keys(&self) -> impl Iterator<Item = &'static ConfigDef> {
        let more = self.is_zookeeper_mode.then(zookeeper_keys);
        broker_keys().chain(more.into_iter().flatten()).filter_map(|key| self.key(key.name))
    }

    /// The broker key with exactly this name, if it applies in this node's mode.
    pub fn key(&self, name: &str) -> Option<&'static ConfigDef> {
        let changed = self.is_data_temporary.then(|| key_with_temporary_data(name)).flatten();
        changed.or_else(|| broker_key_of(self.is_zookeeper_mode, name))
    }

    /// The topic keys that apply in this node's mode, sorted by name.
    pub fn topic_keys(&self) -> &'static [&'static ConfigDef] {
        topic_keys_of(self.is_zookeeper_mode)
    }

    /// The topic key with exactly this name, if it applies in this node's mode.
    pub fn topic_key(&self, name: &str) -> Option<&'static ConfigDef> {
        let keys = self.topic_keys();
        keys.binary_search_by_key(&name, |key| key.name).ok().map(|at| keys[at])
    }

    /// Returns the unparsed value of the property with exactly this name.
    pub fn original(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// Returns all properties with their unparsed values, sorted by name.
    pub fn originals(&self) -> impl Iterator<Item = (&str, &str)> {
        self.properties.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the names of unrecognized properties. They are stored and reported, but have no effect.
    pub fn unknown(&self) -> impl Iterator<Item = &str> {
        let is_known = |name: &&str| {
            let base = listener_base(name).filter(|base| base.starts_with("sasl.")).unwrap_or(name);
            definition(name).or_else(|| zookeeper_key(name)).is_some() || PASSED_ON.contains(&base)
        };
        self.properties.keys().map(String::as_str).filter(move |name| !is_known(name))
    }

    /// Returns the known keys that are set but have no effect, either at all or in this node's mode.
    /// `zookeeper.connect` is left out because it gets a separate warning.
    pub fn unused(&self) -> impl Iterator<Item = &str> {
        let is_used = |name: &&str| match self.key(name) {
            Some(key) => key.is_honoured(),
            None => zookeeper_key(name).is_none() || *name == ZOOKEEPER_CONNECT,
        };
        self.properties.keys().map(String::as_str).filter(move |name| !is_used(name))
    }

    /// The value or the default of a key; `None` if the name is unknown, or if the key has neither.
    pub fn value(&self, name: &str) -> Option<Value> {
        Layers::of(self).value(name)
    }

    /// The value of a key as text.
    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.value(name).map(|value| value.to_string())
    }

    /// The value of a list key.
    pub(super) fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Some(Value::List(items)) => items,
            _ => Vec::new(),
        }
    }

    /// The value of an integer key; -1 if it has none.
    pub(super) fn integer(&self, name: &str) -> i64 {
        match self.value(name) {
            Some(Value::Integer(number)) => number,
            _ => -1,
        }
    }

    /// The value of a boolean key.
    pub(super) fn is_true(&self, name: &str) -> bool {
        self.value(name) == Some(Value::Boolean(true))
    }
}

/// The layer that a value comes from (`ConfigSource`), with its code in the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigSource {
    /// Set for the topic.
    DynamicTopic = 1,
    /// Set for this broker.
    DynamicBroker = 2,
    /// Set for all brokers.
    DynamicDefault = 3,
    /// Set in the properties file.
    Static = 4,
    /// The default of the key, because no layer sets it.
    Default = 5,
    /// The level of a logger.
    DynamicLogger = 6,
    /// Set for a client-metrics subscription.
    ClientMetrics = 7,
    /// Set for the group.
    Group = 8,
}

impl ConfigSource {
    /// The code in DescribeConfigs.
    pub const fn code(self) -> i8 {
        self as i8
    }
}

/// One entry in a list of synonyms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The key that was set.
    pub name: String,
    /// The unparsed value; `None` if it is sensitive.
    pub value: Option<String>,
    /// The layer that the value comes from.
    pub source: ConfigSource,
}

/// The three layers of a broker's configuration.
#[derive(Clone, Copy)]
pub struct Layers<'a> {
    /// Dynamic values for this broker.
    pub broker: &'a dyn Overrides,
    /// Dynamic values for all brokers: the resource with the empty name.
    pub cluster: &'a dyn Overrides,
    /// The properties file.
    pub fixed: &'a StaticConfig,
}

impl<'a> Layers<'a> {
    /// Creates layers that hold only the static configuration, with no dynamic overrides.
    pub fn of(fixed: &'a StaticConfig) -> Self {
        Self { broker: &NoOverrides, cluster: &NoOverrides, fixed }
    }

    /// Returns whether dynamic values of this key are ignored. Such a value can exist even for a read-only
    /// key, because a tool or Apache Kafka may have stored it in ZooKeeper.
    fn is_read_only(&self, name: &str) -> bool {
        self.fixed.key(name).is_some_and(|key| key.scope == Scope::ReadOnly)
            && broker_synonyms(name).is_empty()
    }

    /// The per-broker and cluster-wide layers for a key. Both are empty if the key is read-only.
    fn dynamic(&self, name: &str) -> [&'a dyn Overrides; 2] {
        if self.is_read_only(name) {
            return [&NoOverrides; 2];
        }
        [self.broker, self.cluster]
    }

    /// Whether any layer sets exactly this key.
    pub fn is_set(&self, name: &str) -> bool {
        self.fixed.original(name).is_some()
            || self.dynamic(name).iter().any(|layer| layer.get(name).is_some())
    }

    /// The effective value of a broker key.
    pub fn value(&self, name: &str) -> Option<Value> {
        let key = self.fixed.key(name).or_else(|| dynamic_only_key(name))?;
        let synonyms = broker_synonyms(name);
        for layer in self.dynamic(name) {
            if let Some(value) = layer.get(name).and_then(|text| parse_dynamic(key, text).ok()) {
                return Some(value);
            }
            // A valid dynamic synonym hides this key's values in all lower layers.
            let is_valid = |synonym: &str| {
                let stored = self.fixed.key(synonym).zip(layer.get(synonym));
                stored.is_some_and(|(key, text)| parse_dynamic(key, text).is_ok())
            };
            if synonyms.iter().any(|synonym| is_valid(synonym)) {
                return default_of(key);
            }
        }

        match self.fixed.original(name) {
            Some(text) => parse(key, text).ok(),
            None => default_of(key),
        }
    }

    /// Returns a listener's value for an integer key. A value set with the listener's prefix
    /// (`ListenerName.configPrefix`) takes precedence over the unprefixed value.
    pub fn listener_integer(&self, listener: &str, name: &str) -> i64 {
        let prefixed = format!("listener.name.{}.{name}", listener.to_lowercase());
        let own = broker_key(name).and_then(|key| {
            let dynamic = [self.broker, self.cluster].into_iter().filter_map(|layer| layer.get(&prefixed));
            let fixed = || parse(key, self.fixed.original(&prefixed)?).ok();
            dynamic.filter_map(|text| parse_dynamic(key, text).ok()).next().or_else(fixed)
        });
        match own.or_else(|| self.value(name)) {
            Some(Value::Integer(number)) => number,
            _ => 0,
        }
    }

    /// Returns a message for each dynamic value that is ignored because it is invalid or its key is
    /// read-only.
    pub fn ignored(&self) -> Vec<String> {
        let mut ignored = Vec::new();
        for layer in [self.broker, self.cluster] {
            layer.each(&mut |name, text| {
                if let Some(Err(error)) = self.definition(name).map(|key| parse_dynamic(key, text)) {
                    ignored.push(format!("{name}: {error}"));
                } else if self.is_read_only(name) {
                    ignored.push(format!("{name}: it can only be set in the properties file"));
                }
            });
        }
        ignored
    }

    /// The effective value of a topic or group key. `overrides` has the resource's own settings.
    pub fn resource_value(&self, overrides: &dyn Overrides, key: &ConfigDef) -> Option<Value> {
        let own = overrides.get(key.name).and_then(|text| parse(key, text).ok());
        own.or_else(|| self.fallback(key)).or_else(|| default_of(key))
    }

    /// The effective value of a topic key, given the topic's `overrides`.
    pub fn topic_value(&self, overrides: &dyn Overrides, name: &str) -> Option<Value> {
        let key = self.fixed.topic_key(name)?;
        let value = self.resource_value(overrides, key);
        match key.predecessor {
            Some(predecessor) if value == default_of(key) => self.topic_value(overrides, predecessor),
            _ => value,
        }
    }

    /// Returns the broker-level default for a topic or group key, converted to the unit of `key`.
    fn fallback(&self, key: &ConfigDef) -> Option<Value> {
        key.fallbacks.iter().find_map(|fallback| {
            self.value(fallback.name).map(|value| match value {
                // In the broker's configuration, any negative retention time means no limit.
                Value::Integer(n) if n < 0 && key.name == "retention.ms" => Value::Integer(-1),
                Value::Integer(n) => Value::Integer(n.saturating_mul(fallback.factor)),
                other => other,
            })
        })
    }

    /// Looks up the definition of a broker key for this node's mode. `name` may have a listener prefix.
    pub fn definition(&self, name: &str) -> Option<&'static ConfigDef> {
        self.fixed.key(name).or_else(|| definition(name))
    }

    /// Lists the layers that set a broker key or one of its synonyms (`ConfigHelper.configSynonyms`). The one
    /// with the highest priority comes first.
    pub fn synonyms(&self, name: &str) -> Vec<ConfigSynonym> {
        let secret = self.definition(name).is_none_or(ConfigDef::is_sensitive);
        let names: Vec<&str> = match listener_base(name) {
            Some(base) => vec![name, base],
            None if broker_synonyms(name).is_empty() => vec![name],
            None => broker_synonyms(name).to_vec(),
        };

        let mut found = Vec::new();
        let mut add = |name: &str, value: Option<&str>, source| {
            if let Some(value) = value {
                let value = (!secret).then(|| value.to_owned());
                found.push(ConfigSynonym { name: name.to_owned(), value, source });
            }
        };

        let [broker, cluster] = self.dynamic(name);
        names.iter().for_each(|name| add(name, broker.get(name), ConfigSource::DynamicBroker));
        names.iter().for_each(|name| add(name, cluster.get(name), ConfigSource::DynamicDefault));
        names.iter().for_each(|name| add(name, self.fixed.original(name), ConfigSource::Static));
        names.iter().for_each(|name| {
            add(name, self.fixed.key(name).and_then(|key| key.default), ConfigSource::Default);
        });

        let first = found.iter().position(|synonym| synonym.name == name).unwrap_or(found.len());
        found.split_off(first)
    }
}

fn is_zookeeper_mode(properties: &BTreeMap<String, String>) -> bool {
    let has_roles = properties.get("process.roles").is_some_and(|roles| !trim(roles).is_empty());
    !has_roles && properties.contains_key(ZOOKEEPER_CONNECT)
}

fn default_of(key: &ConfigDef) -> Option<Value> {
    key.default.and_then(|text| parse(key, text).ok())
}

/// Returns a broker key and its synonyms in order of precedence, or an empty list if it has no synonyms
/// (`DynamicBrokerConfig.brokerConfigSynonyms`).
fn broker_synonyms(name: &str) -> &'static [&'static str] {
    match name {
        "log.roll.ms" | "log.roll.hours" => &["log.roll.ms", "log.roll.hours"],
        "log.roll.jitter.ms" | "log.roll.jitter.hours" => &["log.roll.jitter.ms", "log.roll.jitter.hours"],
        "log.flush.interval.ms" => &["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
        "log.retention.ms" | "log.retention.minutes" | "log.retention.hours" => {
            &["log.retention.ms", "log.retention.minutes", "log.retention.hours"]
        }
        _ => &[],
    }
}

/// Keys that can be set per SASL mechanism, with the prefix `listener.name.<listener>.<mechanism>.`.
const PER_MECHANISM: [&str; 5] = [
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
    "connections.max.reauth.ms",
];

/// Strips the listener prefix, and any SASL mechanism, from a name such as
/// `listener.name.internal.ssl.keystore.location`. Returns `None` if there is no listener prefix.
pub(super) fn listener_base(name: &str) -> Option<&str> {
    let (_, base) = name.strip_prefix("listener.name.")?.split_once('.')?;
    // For OAUTHBEARER, every `sasl.` key can have the mechanism prefix.
    let base = base.strip_prefix("oauthbearer.").filter(|key| key.starts_with("sasl.")).unwrap_or(base);
    Some(PER_MECHANISM.into_iter().find(|key| base.ends_with(key)).unwrap_or(base))
}

/// Looks up the KRaft mode definition of a broker key. `name` may have a listener prefix.
pub(crate) fn definition(name: &str) -> Option<&'static ConfigDef> {
    let exact = broker_key(name).or_else(|| dynamic_only_key(name));
    exact.or_else(|| broker_key(listener_base(name)?))
}

impl TopicConfig {
    /// Resolves the effective configuration of a topic from its `overrides` and the broker's defaults.
    pub fn of(overrides: &dyn Overrides, layers: &Layers<'_>) -> Self {
        Self::read(|name| layers.topic_value(overrides, name))
    }
}

impl BrokerConfig {
    /// The effective configuration of a broker or controller.
    pub fn of(layers: &Layers<'_>) -> Self {
        Self::read(|name| layers.value(name))
    }
}
