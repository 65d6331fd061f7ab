//! The entries of a broker's response to DescribeConfigs (`ConfigHelper`).
//!
//! Entries are sorted by name. `only` is the request's list of keys; `None` or an empty list means all keys.

use super::def::{ConfigDef, Kind};
use super::keys::{client_metrics_keys, dynamic_only_key, group_keys, zookeeper_topic_keys};
use super::layers::{ConfigSource, ConfigSynonym, Layers, Overrides};
use super::value::Value;

/// One configuration entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The name of the key.
    pub name: String,
    /// The effective value; `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// Whether the key cannot be changed at run time.
    pub read_only: bool,
    /// The layer that the value comes from.
    pub source: ConfigSource,
    /// Whether the value is sensitive, and therefore hidden.
    pub is_sensitive: bool,
    /// The type; `None` (code 0) for an unknown key.
    pub kind: Option<Kind>,
    /// All layers that set the key. The one with the highest priority comes first.
    pub synonyms: Vec<ConfigSynonym>,
    /// The documentation; `None` for an unknown key.
    pub documentation: Option<&'static str>,
}

impl ConfigEntry {
    fn new(name: &str, key: Option<&ConfigDef>, value: Option<String>, synonyms: Vec<ConfigSynonym>) -> Self {
        let kind = key.map(|key| key.kind);
        let is_sensitive = kind.is_none_or(|kind| kind == Kind::Password);
        Self {
            name: name.to_owned(),
            value: value.filter(|_| !is_sensitive),
            read_only: false,
            source: synonyms.first().map_or(ConfigSource::Default, |synonym| synonym.source),
            is_sensitive,
            kind,
            synonyms,
            documentation: key.map(ConfigDef::documentation),
        }
    }
}

/// Returns the config entries of a topic with these `overrides`. Internal keys are listed only if they are
/// set.
pub fn topic(overrides: &dyn Overrides, layers: &Layers<'_>, only: Option<&[&str]>) -> Vec<ConfigEntry> {
    let mut entries = Vec::new();
    let is_shown = |key: &&ConfigDef| !key.internal || overrides.get(key.name).is_some();
    let keys = layers.fixed.topic_keys().iter().copied();
    for key in keys.filter(|key| is_requested(key.name, only)).filter(is_shown) {
        let value = layers.resource_value(overrides, key).map(|value| value.to_string());
        let mut synonyms = key.fallbacks.first().map_or_else(Vec::new, |first| layers.synonyms(first.name));
        if overrides.get(key.name).is_some() {
            synonyms.insert(0, own_synonym(key, value.clone(), ConfigSource::DynamicTopic));
        }
        entries.push(ConfigEntry::new(key.name, Some(key), value, synonyms));
    }
    append_unknown(&mut entries, overrides, only, |name| layers.fixed.topic_key(name).is_some());

    // The metadata log of a Kafka 3 controller can have keys that Kafka 4 has removed. They stay in the log
    // for Kafka 3 brokers, but are not listed (KAFKA-19851).
    entries.retain(|entry| entry.kind.is_some() || zookeeper_topic_keys().all(|key| key.name != entry.name));
    entries
}

/// The config entries of this broker.
pub fn broker(layers: &Layers<'_>, only: Option<&[&str]>) -> Vec<ConfigEntry> {
    let is_listed = |key: &ConfigDef| !(key.internal || key.newer && layers.fixed.is_zookeeper_mode());
    let mut entries: Vec<ConfigEntry> = layers
        .fixed
        .keys()
        .filter(|key| is_listed(key) && is_requested(key.name, only))
        .map(|key| {
            let value = layers.value(key.name).map(|value| value.to_string());
            broker_entry(key.name, value, layers, layers.synonyms(key.name))
        })
        .collect();

    // Add the properties that are set but were not listed above, such as unknown, internal and
    // listener-prefixed keys.
    let mut others: Vec<(String, String)> = Vec::new();
    let mut collect = |name: &str, value: &str| {
        let listed = layers.fixed.key(name).is_some_and(is_listed);
        if !listed
            && may_be_shown(name, value)
            && is_requested(name, only)
            && !others.iter().any(|(other, _)| other == name)
        {
            others.push((name.to_owned(), value.to_owned()));
        }
    };
    layers.broker.each(&mut collect);
    layers.cluster.each(&mut collect);
    layers.fixed.originals().for_each(|(name, value)| collect(name, value));

    entries.extend(others.into_iter().map(|(name, value)| {
        let synonyms = layers.synonyms(&name);
        broker_entry(&name, Some(value), layers, synonyms)
    }));
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// Returns the cluster-wide dynamic defaults, which clients request as the broker resource with an empty
/// name.
pub fn cluster_default(layers: &Layers<'_>, only: Option<&[&str]>) -> Vec<ConfigEntry> {
    let mut entries = Vec::new();
    layers.cluster.each(&mut |name, value| {
        if may_be_shown(name, value) && is_requested(name, only) {
            let mut synonyms = layers.synonyms(name);
            synonyms.retain(|synonym| synonym.source == ConfigSource::DynamicDefault);
            entries.push(broker_entry(name, Some(value.to_owned()), layers, synonyms));
        }
    });
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// Returns the config entries of a consumer, share or streams group with these `overrides`.
pub fn group(overrides: &dyn Overrides, layers: &Layers<'_>, only: Option<&[&str]>) -> Vec<ConfigEntry> {
    resource_entries(group_keys(), overrides, layers, only, |key, value| {
        let mut synonyms = match key.fallbacks.first() {
            Some(fallback) => layers.synonyms(fallback.name),
            None => vec![own_synonym(key, key.default.map(str::to_owned), ConfigSource::Default)],
        };
        if overrides.get(key.name).is_some() {
            synonyms.insert(0, own_synonym(key, value, ConfigSource::Group));
        }
        synonyms
    })
}

/// Returns the config entries of a client-metrics subscription with these `overrides`.
pub fn client_metrics(
    overrides: &dyn Overrides,
    layers: &Layers<'_>,
    only: Option<&[&str]>,
) -> Vec<ConfigEntry> {
    resource_entries(client_metrics_keys(), overrides, layers, only, |key, value| {
        let set = overrides.get(key.name).is_some();
        if set { vec![own_synonym(key, value, ConfigSource::ClientMetrics)] } else { Vec::new() }
    })
}

fn resource_entries(
    keys: impl Iterator<Item = &'static ConfigDef>,
    overrides: &dyn Overrides,
    layers: &Layers<'_>,
    only: Option<&[&str]>,
    synonyms: impl Fn(&ConfigDef, Option<String>) -> Vec<ConfigSynonym>,
) -> Vec<ConfigEntry> {
    let is_shown = |key: &ConfigDef| !key.internal || overrides.get(key.name).is_some();
    keys.filter(|key| is_requested(key.name, only) && is_shown(key))
        .map(|key| {
            let value = layers.resource_value(overrides, key).as_ref().map(Value::to_string);
            ConfigEntry::new(key.name, Some(key), value.clone(), synonyms(key, value))
        })
        .collect()
}

fn broker_entry(
    name: &str,
    value: Option<String>,
    layers: &Layers<'_>,
    synonyms: Vec<ConfigSynonym>,
) -> ConfigEntry {
    // Kafka 3.9 reports the replication throttles as read-only, although they can be changed.
    let is_throttle = dynamic_only_key(name).is_some() && !layers.fixed.is_zookeeper_mode();
    let read_only = !is_throttle && !layers.fixed.key(name).is_some_and(ConfigDef::is_dynamic);
    let key = layers.definition(name);
    let entry = ConfigEntry::new(name, key, value, synonyms);
    let is_list = key.is_some_and(|key| key.is_shown_as_list) && !layers.fixed.is_zookeeper_mode();
    ConfigEntry { read_only, kind: if is_list { Some(Kind::List) } else { entry.kind }, ..entry }
}

fn own_synonym(key: &ConfigDef, value: Option<String>, source: ConfigSource) -> ConfigSynonym {
    ConfigSynonym { name: key.name.to_owned(), value: value.filter(|_| !key.is_sensitive()), source }
}

/// Adds an entry for each unknown key that another release has stored. These entries have no value.
fn append_unknown(
    entries: &mut Vec<ConfigEntry>,
    overrides: &dyn Overrides,
    only: Option<&[&str]>,
    known: impl Fn(&str) -> bool,
) {
    overrides.each(&mut |name, _| {
        if !known(name) && is_requested(name, only) {
            let synonym =
                ConfigSynonym { name: name.to_owned(), value: None, source: ConfigSource::DynamicTopic };
            entries.push(ConfigEntry::new(name, None, None, vec![synonym]));
        }
    });
    entries.sort_by(|a, b| a.name.cmp(&b.name));
}

/// Returns whether a property name is safe to show, rather than a fragment of a secret.
///
/// If a multi-line private key lacks its trailing backslashes, each line is parsed as a property name without
/// a dot. Such a name is therefore shown only if it is a lowercase word and has a value. In practice only the
/// key's last line can be all lowercase, and that line has no value other than Base64 padding. A name that
/// contains a quote is a fragment of a JAAS config, and is hidden too.
pub fn may_be_shown(name: &str, value: &str) -> bool {
    let is_word = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_' || byte == b'-');
    (name.contains('.') && !name.contains('"')) || (is_word && !matches!(value.trim(), "" | "="))
}

pub(super) fn is_requested(name: &str, only: Option<&[&str]>) -> bool {
    only.is_none_or(|names| names.is_empty() || names.contains(&name))
}
