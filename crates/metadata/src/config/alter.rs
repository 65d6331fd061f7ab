//! Validates AlterConfigs and IncrementalAlterConfigs requests, and computes the resulting config changes.
//!
//! Before a broker forwards a request that changes its own config, it calls `broker_change` (like Kafka's
//! `ConfigAdminManager`). The controller calls `incremental` or `legacy`, and then `validate` (like Kafka's
//! `ConfigurationControlManager`).

use std::collections::{BTreeMap, BTreeSet};

use super::def::{ConfigDef, Effect, Scope};
use super::keys::{broker_key, client_metrics_key, dynamic_only_key, group_key, topic_key};
use super::layers::{Layers, Overrides, listener_base};
use super::node::NodeConfig;
use super::share::ShareStart;
use super::value::{Value, parse, parse_dynamic};
use super::{ConfigError, StaticConfig};

/// The type of a resource that has a configuration (`ConfigResource.Type`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ResourceType {
    /// A topic: code 2.
    Topic,
    /// A broker, given by its id. An empty name means all brokers. Code 4.
    Broker,
    /// The log levels of a broker. They are never stored. Code 8.
    BrokerLogger,
    /// A client-metrics subscription: code 16.
    ClientMetrics,
    /// A group: code 32.
    Group,
}

impl ResourceType {
    /// The type with this code.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            8 => Some(Self::BrokerLogger),
            16 => Some(Self::ClientMetrics),
            32 => Some(Self::Group),
            _ => None,
        }
    }

    /// Whether this resource type can be configured only in KRaft mode.
    pub(super) const fn needs_kraft(self) -> bool {
        matches!(self, Self::ClientMetrics | Self::Group)
    }

    /// Returns the type's name as it appears in Kafka's error messages.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Topic => "TOPIC",
            Self::Broker => "BROKER",
            Self::BrokerLogger => "BROKER_LOGGER",
            Self::ClientMetrics => "CLIENT_METRICS",
            Self::Group => "GROUP",
        }
    }

    /// The code in requests and records.
    pub const fn code(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Broker => 4,
            Self::BrokerLogger => 8,
            Self::ClientMetrics => 16,
            Self::Group => 32,
        }
    }

    fn key(self, name: &str) -> Option<&'static ConfigDef> {
        match self {
            Self::Topic => topic_key(name),
            Self::Broker => broker_key(name).or_else(|| dynamic_only_key(name)),
            Self::BrokerLogger => None,
            Self::ClientMetrics => client_metrics_key(name),
            Self::Group => group_key(name),
        }
    }
}

/// An operation of IncrementalAlterConfigs (`AlterConfigOp.OpType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Set the value. Code 0.
    Set,
    /// Remove the value, so that the default applies again. Code 1.
    Delete,
    /// Append the given items to a list, skipping any that are already present. Code 2.
    Append,
    /// Remove the given items from a list. Code 3.
    Subtract,
}

impl Operation {
    /// The operation with this code.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(Self::Set),
            1 => Some(Self::Delete),
            2 => Some(Self::Append),
            3 => Some(Self::Subtract),
            _ => None,
        }
    }
}

/// One requested change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alteration<'a> {
    /// The key.
    pub name: &'a str,
    /// The operation.
    pub operation: Operation,
    /// The operand; `None` only for `Delete`.
    pub value: Option<&'a str>,
}

/// A change that will be written as a ConfigRecord. The value `None` removes the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub name: String,
    /// The new value.
    pub value: Option<String>,
}

/// Checks that the alterations of one resource are well formed, without looking up any key: each key may
/// occur only once, and only a `Delete` may have a null value.
///
/// # Errors
///
/// INVALID_REQUEST.
pub fn check_form(alterations: &[Alteration<'_>]) -> Result<(), ConfigError> {
    let mut seen = BTreeSet::new();
    if !alterations.iter().all(|alteration| seen.insert(alteration.name)) {
        return Err(ConfigError::Request("Error due to duplicate config keys".to_owned()));
    }

    let nulls: Vec<&str> = alterations
        .iter()
        .filter(|alteration| alteration.operation != Operation::Delete && alteration.value.is_none())
        .map(|alteration| alteration.name)
        .collect();
    if nulls.is_empty() {
        return Ok(());
    }
    Err(ConfigError::Request(format!("Null value not supported for : {}", nulls.join(", "))))
}

/// Converts incremental alterations to changes.
///
/// An alteration that leaves the value as it is produces no change, except for broker resources: even a
/// record with an unchanged value makes the broker reload the setting (KAFKA-14136).
///
/// # Errors
///
/// Append or subtract was requested for a key that is not a list.
pub fn incremental(
    resource: ResourceType,
    current: &dyn Overrides,
    alterations: &[Alteration<'_>],
) -> Result<Vec<Change>, ConfigError> {
    let mut changes = Vec::new();
    for alteration in alterations {
        let name = alteration.name;
        let before = current.get(name);
        let operand = alteration.value.unwrap_or_default();
        let value = match alteration.operation {
            Operation::Set => Some(operand.to_owned()),
            Operation::Delete => None,
            Operation::Append | Operation::Subtract => {
                let verb = if alteration.operation == Operation::Append { "APPEND" } else { "SUBTRACT" };
                let key = resource.key(name).filter(|key| key.is_list()).ok_or_else(|| {
                    ConfigError::Invalid(format!("Can't {verb} to key {name} because its type is not LIST."))
                })?;
                Some(alter_list(before.or(key.default).unwrap_or_default(), alteration.operation, operand))
            }
        };

        if before != value.as_deref() || resource == ResourceType::Broker {
            changes.push(Change { name: name.to_owned(), value });
        }
    }
    Ok(changes)
}

fn alter_list(before: &str, operation: Operation, operand: &str) -> String {
    let mut items: Vec<&str> = before.split(',').filter(|item| !item.is_empty()).collect();
    for item in operand.split(',') {
        let at = items.iter().position(|known| *known == item);
        match (operation, at) {
            (Operation::Append, None) => items.push(item),
            (Operation::Subtract, Some(at)) => drop(items.remove(at)),
            _ => {}
        }
    }
    items.join(",")
}

/// Converts a legacy AlterConfigs request to changes. The request replaces the whole configuration, so keys
/// that are not in `requested` are removed.
pub fn legacy(resource: ResourceType, current: &dyn Overrides, requested: &[(&str, &str)]) -> Vec<Change> {
    let mut changes: Vec<Change> = requested
        .iter()
        .filter(|(name, value)| current.get(name) != Some(value) || resource == ResourceType::Broker)
        .map(|(name, value)| Change { name: (*name).to_owned(), value: Some((*value).to_owned()) })
        .collect();
    current.each(&mut |name, _| {
        if !requested.iter().any(|(requested_name, _)| *requested_name == name) {
            changes.push(Change { name: name.to_owned(), value: None });
        }
    });
    changes
}

/// Returns a copy of `current` with `changes` applied.
pub fn merged(current: &dyn Overrides, changes: &[Change]) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    current.each(&mut |name, value| drop(all.insert(name.to_owned(), value.to_owned())));
    for change in changes {
        match &change.value {
            Some(value) => drop(all.insert(change.name.clone(), value.clone())),
            None => drop(all.remove(&change.name)),
        }
    }
    all
}

/// Validates the complete configuration that a resource will have after a change, like Kafka's
/// `ControllerConfigurationValidator`. The controller calls this.
///
/// The caller checks whether the resource exists. `layers` is the controller's own configuration, which
/// provides the values that a topic or group does not set.
///
/// # Errors
///
/// Returns the first validation error.
pub fn validate(
    resource: ResourceType,
    name: &str,
    all: &BTreeMap<String, String>,
    layers: &Layers<'_>,
) -> Result<(), ConfigError> {
    if layers.fixed.is_zookeeper_mode() && resource.needs_kraft() {
        return Err(ConfigError::Request(format!(
            "AlterConfigs is only supported for topics and brokers, but resource type is {}",
            resource.name()
        )));
    }

    match resource {
        ResourceType::Topic if name.is_empty() => {
            Err(ConfigError::Request("Default topic resources are not allowed.".to_owned()))
        }
        ResourceType::Topic => {
            validate_topic_name(name)?;
            validate_topic(all, layers)
        }
        ResourceType::Broker => validate_broker_name(name),
        ResourceType::ClientMetrics => validate_client_metrics(name, all),
        ResourceType::Group if name.is_empty() => {
            Err(ConfigError::Request("Default group resources are not allowed.".to_owned()))
        }
        ResourceType::Group => validate_group(all, layers),
        ResourceType::BrokerLogger => {
            Err(ConfigError::Request("Unknown resource type BROKER_LOGGER".to_owned()))
        }
    }
}

/// Checks the name of a topic, like Kafka's `Topic.validate`.
///
/// # Errors
///
/// INVALID_TOPIC_EXCEPTION with the reason.
pub fn validate_topic_name(name: &str) -> Result<(), ConfigError> {
    let reject = |why: String| Err(ConfigError::Topic(format!("Topic name is invalid: {why}")));
    if name.is_empty() {
        return reject("the empty string is not allowed".to_owned());
    }
    if name == "." || name == ".." {
        return reject(format!("'{name}' is not allowed"));
    }
    if name.len() > 249 {
        return reject(format!("the length of '{name}' is longer than the max allowed length 249"));
    }
    if !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b)) {
        return reject(format!(
            "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
        ));
    }
    Ok(())
}

/// Checks the configuration of a topic, whether it exists or will be created (`LogConfig.validate`).
///
/// # Errors
///
/// An unknown name, a wrong value, or two values that contradict each other.
pub fn validate_topic(all: &BTreeMap<String, String>, layers: &Layers<'_>) -> Result<(), ConfigError> {
    if let Some(name) = all.keys().find(|name| layers.fixed.topic_key(name).is_none()) {
        return Err(ConfigError::Invalid(format!("Unknown topic config name: {name}")));
    }
    for key in layers.fixed.topic_keys() {
        if let Some(text) = all.get(key.name) {
            parse(key, text)?;
        }
    }

    let value = |name: &str| layers.topic_value(all, name);
    if let (Some(Value::Integer(min)), Some(Value::Integer(max))) =
        (value("min.compaction.lag.ms"), value("max.compaction.lag.ms"))
        && min > max
    {
        return Err(ConfigError::Invalid(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        )));
    }

    if value("remote.storage.enable") == Some(Value::Boolean(true)) {
        return Err(ConfigError::Invalid(
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote \
             log storage."
                .to_owned(),
        ));
    }
    Ok(())
}

fn validate_broker_name(name: &str) -> Result<(), ConfigError> {
    if name.is_empty() {
        return Ok(());
    }
    match name.parse::<i32>() {
        Err(_) => Err(ConfigError::Request("Unable to parse broker name as a base 10 number.".to_owned())),
        Ok(id) if id < 0 => Err(ConfigError::Request("Invalid negative broker ID.".to_owned())),
        Ok(_) => Ok(()),
    }
}

fn validate_client_metrics(name: &str, all: &BTreeMap<String, String>) -> Result<(), ConfigError> {
    const MATCHES: [&str; 6] = [
        "client_instance_id",
        "client_id",
        "client_software_name",
        "client_software_version",
        "client_source_address",
        "client_source_port",
    ];

    if name.is_empty() {
        return Err(ConfigError::Request("Subscription name can't be empty".to_owned()));
    }

    for (name, text) in all {
        let key = client_metrics_key(name)
            .ok_or_else(|| ConfigError::Request(format!("Unknown client metrics configuration: {name}")))?;
        match (name.as_str(), parse(key, text)?) {
            ("interval.ms", Value::Integer(ms)) if !(100..=3_600_000).contains(&ms) => {
                return Err(ConfigError::Request(format!(
                    "Invalid value {ms} for interval.ms, interval must be between 100 and 3600000 (1 hour)"
                )));
            }
            ("match", Value::List(patterns)) => {
                let known = |pattern: &String| {
                    pattern.split_once('=').is_some_and(|(param, _)| MATCHES.contains(&param.trim()))
                };
                if let Some(pattern) = patterns.iter().find(|pattern| !known(pattern)) {
                    return Err(ConfigError::Invalid(format!("Illegal client matching pattern: {pattern}")));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn validate_group(all: &BTreeMap<String, String>, layers: &Layers<'_>) -> Result<(), ConfigError> {
    for (name, text) in all {
        let key = group_key(name)
            .ok_or_else(|| ConfigError::Invalid(format!("Unknown group config name: {name}")))?;
        parse(key, text)?;
        if name == "share.auto.offset.reset" && ShareStart::parse(text).is_none() {
            return Err(ConfigError::Invalid(format!(
                "Invalid value {text} for configuration {name}: Invalid value `{text}` for configuration {name}. The \
                 value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."
            )));
        }
    }

    let group_value = |name: &str| group_key(name).and_then(|key| layers.resource_value(all, key));
    all.keys().try_for_each(|name| check_range(name, group_value(name), layers))?;

    for kind in ["consumer", "share", "streams"] {
        let heartbeat = format!("{kind}.heartbeat.interval.ms");
        let session = format!("{kind}.session.timeout.ms");
        if (all.contains_key(&heartbeat) || all.contains_key(&session))
            && !less(&group_value(&heartbeat), &group_value(&session))
        {
            return Err(ConfigError::Invalid(format!("{session} must be greater than {heartbeat}")));
        }
    }

    let queue = all.get("errors.deadletterqueue.topic.name").map_or("", |name| name.trim());
    let reason = if queue.starts_with("__") {
        "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'".to_owned()
    } else if !queue.is_empty() && validate_topic_name(queue).is_err() {
        format!("errors.deadletterqueue.topic.name: '{queue}' is not a valid topic name")
    } else if let Some(name) = all.get("streams.assignor.name").filter(|name| name.trim() != STREAMS_ASSIGNOR)
    {
        format!(
            "streams.assignor.name '{name}' is not a registered task assignor. Registered assignors are: [{STREAMS_ASSIGNOR}]."
        )
    } else {
        return Ok(());
    };
    Err(ConfigError::Invalid(reason))
}

/// The only assignor that streams groups support.
pub const STREAMS_ASSIGNOR: &str = "sticky";

/// Checks a group config against the broker's limits, if any. For example, `consumer.session.timeout.ms` is
/// limited by `group.consumer.min.session.timeout.ms` and `group.consumer.max.session.timeout.ms`.
fn check_range(name: &str, value: Option<Value>, layers: &Layers<'_>) -> Result<(), ConfigError> {
    let (kind, stem) = name.split_once('.').unwrap_or_default();
    let limit = |end: &str| layers.value(&format!("group.{kind}.{end}.{}", stem.trim_start_matches("num.")));
    let (min, max) = (limit("min"), limit("max"));
    match (&min, &max) {
        (Some(low), Some(high)) if less(&value, &min) || less(&max, &value) => {
            Err(ConfigError::Invalid(format!("{name} must be in the range {low} to {high} inclusive.")))
        }
        (None, Some(high)) if less(&max, &value) => {
            Err(ConfigError::Invalid(format!("{name} must be less than or equal to {high}")))
        }
        _ => Ok(()),
    }
}

fn less(a: &Option<Value>, b: &Option<Value>) -> bool {
    matches!((a, b), (Some(Value::Integer(a)), Some(Value::Integer(b))) if a < b)
}

/// Validates a change to this broker's configuration, or to the cluster-wide default if `name` is empty.
/// `all` holds the resource's dynamic values after the change. `layers` is the current configuration.
///
/// # Errors
///
/// INVALID_REQUEST. This is the code for every broker config that cannot be applied.
pub fn broker_change(
    node_id: i32,
    name: &str,
    all: &BTreeMap<String, String>,
    layers: &Layers<'_>,
) -> Result<(), ConfigError> {
    let per_broker = !name.is_empty();
    if per_broker {
        let id: i32 = name
            .parse()
            .map_err(|_| ConfigError::Request(format!("Node id must be an integer, but it is: {name}")))?;
        if id != node_id {
            return Err(ConfigError::Request(format!(
                "Unexpected broker id, expected {node_id}, but received {name}"
            )));
        }
    }

    // A stored value of one of minikafka's own properties is ignored, and must not block other changes.
    let current = if per_broker { layers.broker } else { layers.cluster };
    let is_own = |name: &str| layers.fixed.key(name).is_some_and(|key| key.is_own);
    let mut all = all.clone();
    all.retain(|name, value| !is_own(name) || current.get(name) != Some(value.as_str()));
    let all = &all;

    check_dynamic(all, per_broker, layers.fixed).map_err(ConfigError::as_request)?;
    check_threads(name, all, layers)?;
    check_effect(all, current, layers)?;

    // The whole configuration must stay valid with this change.
    let mut properties: BTreeMap<String, String> =
        layers.fixed.originals().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let mut put = |name: &str, value: &str| {
        properties.extend((!is_own(name)).then(|| (name.to_owned(), value.to_owned())));
    };
    if per_broker {
        layers.cluster.each(&mut put);
        all.each(&mut put);
    } else {
        all.each(&mut put);
        layers.broker.each(&mut put);
    }
    StaticConfig::new(properties).and_then(NodeConfig::new).map(drop).map_err(ConfigError::as_request)
}

/// Validates changes to thread counts. A new count must be between half and double the current count
/// (`DynamicThreadPool`, `LogCleaner.validateReconfiguration`).
fn check_threads(name: &str, all: &BTreeMap<String, String>, layers: &Layers<'_>) -> Result<(), ConfigError> {
    const POOLS: [&str; 5] = [
        "num.io.threads",
        "num.network.threads",
        "num.replica.fetchers",
        "num.recovery.threads.per.data.dir",
        "background.threads",
    ];
    const CLEANER: &str = "log.cleaner.threads";

    let changed = match name {
        "" => Layers { cluster: all, ..*layers },
        _ => Layers { broker: all, ..*layers },
    };
    for key in POOLS.into_iter().chain([CLEANER]) {
        let (Some(Value::Integer(now)), Some(Value::Integer(new))) = (layers.value(key), changed.value(key))
        else {
            continue;
        };

        let cleaner = key == CLEANER;
        let why = if new < 1 && cleaner {
            "Log cleaner threads should be at least 1".to_owned()
        } else if new < now / 2 && cleaner {
            format!("Log cleaner threads cannot be reduced to less than half the current value {now}")
        } else if new < now / 2 {
            format!("value should be at least half the current value {now}")
        } else if new > now.saturating_mul(2) && cleaner {
            format!("Log cleaner threads cannot be increased to more than double the current value {now}")
        } else if new > now.saturating_mul(2) {
            format!("value should not be greater than double the current value {now}")
        } else {
            continue;
        };

        let of_pool = format!("Dynamic thread count update validation failed for {key}={new}, ");
        return Err(dynamic_update_error(&format!("{}{why}", if cleaner { "" } else { &of_pool })));
    }
    Ok(())
}

/// Kafka's error for a dynamic update that a broker component rejects.
fn dynamic_update_error(why: &str) -> ConfigError {
    ConfigError::Request(format!(
        "Invalid value org.apache.kafka.common.config.ConfigException: {why} for configuration Invalid dynamic \
         configuration"
    ))
}

/// Rejects a new value that is invalid, needs a restart, or enables an unsupported feature. Unchanged values
/// are not checked.
fn check_effect(
    all: &BTreeMap<String, String>,
    current: &dyn Overrides,
    layers: &Layers<'_>,
) -> Result<(), ConfigError> {
    for (name, value) in all.iter().filter(|(name, value)| current.get(name) != Some(value)) {
        let Some(key) = layers.definition(name) else { continue };
        parse_dynamic(key, value).map_err(|why| dynamic_update_error(&why.to_string()))?;

        let why = match key.effect {
            // An empty list is accepted because it requires no Java class to be loaded.
            Effect::Lacking(_) if name == "metric.reporters" && value.trim().is_empty() => continue,
            Effect::Lacking(why) if parse(key, value).ok() != Layers::of(layers.fixed).value(key.name) => why,
            Effect::ActsAtStart(_) if parse(key, value).ok() != Layers::of(layers.fixed).value(name) => {
                "it is read only at startup, so change it in the node's properties and restart the node"
            }
            Effect::Acts(_) | Effect::ActsAtStart(_) | Effect::Idle(_) | Effect::Lacking(_) => continue,
        };
        return Err(ConfigError::Request(format!("Changing {name} has no effect here: {why}.")));
    }
    Ok(())
}

/// The listener keys that can be set cluster-wide (`DynamicBrokerConfig.ClusterLevelListenerConfigs`).
const LISTENER_KEYS_OF_ALL_BROKERS: [&str; 3] =
    ["max.connections", "max.connection.creation.rate", "num.network.threads"];

/// Checks that the keys can be changed at run time, like Kafka's `DynamicBrokerConfig.validateConfigs`.
///
/// # Errors
///
/// Fails if a key is read-only, lacks a required listener prefix, is a per-broker key that is set
/// cluster-wide, or has an invalid value.
pub fn check_dynamic(
    all: &BTreeMap<String, String>,
    per_broker: bool,
    fixed: &StaticConfig,
) -> Result<(), ConfigError> {
    let reject = |why: &str, set: &str, pick: &dyn Fn(&str) -> bool| {
        let names: Vec<&str> = all.keys().map(String::as_str).filter(|name| pick(name)).collect();
        if names.is_empty() {
            return Ok(());
        }
        let names = names.join(", ");
        // Apache Kafka 3.9 formats the names as a Scala set.
        let set = if fixed.is_zookeeper_mode() { format!("{set}({names})") } else { format!("[{names}]") };
        Err(ConfigError::Invalid(format!("{why}: {set}")))
    };

    let scope = |name: &str| fixed.key(name).map(|key| key.scope);
    reject("Cannot update these configs dynamically", "Set", &|name| scope(name) == Some(Scope::ReadOnly))?;
    reject(
        "These security configs can be dynamically updated only per-listener using the listener prefix",
        "HashSet",
        &|name| scope(name) == Some(Scope::PerListener),
    )?;

    for (name, text) in all {
        let base = listener_base(name).unwrap_or(name);
        if let Some(key) = fixed.key(base).or_else(|| dynamic_only_key(base)) {
            parse(key, text)?;
        }
    }

    if per_broker {
        return Ok(());
    }
    reject(
        "Cannot update these configs at default cluster level, broker id must be specified",
        "Set",
        &|name| match listener_base(name) {
            Some(base) => !LISTENER_KEYS_OF_ALL_BROKERS.contains(&base),
            None => scope(name) == Some(Scope::PerBroker),
        },
    )
}
