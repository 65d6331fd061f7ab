//! The configuration keys of Kafka 4.4 (3.9 in ZooKeeper mode), and the IO-free logic that resolves and
//! validates their values.
//!
//! A key takes its value from the first of these layers that sets it. Each layer's source is in parentheses.
//!
//! ```text
//!   topic override ─▶ dynamic broker ─▶ dynamic default ─▶ properties file ─▶ default
//!   (ConfigRecord)    (ConfigRecord)    (ConfigRecord)     (`StaticConfig`)    (`ConfigDef`)
//! ```
//!
//! - `def`, `keys`: the tables of keys. `value`: converts text to values and back, with Kafka's messages.
//! - `layers`: decides which layer wins, and lists the synonyms for DescribeConfigs.
//! - `describe`, `response`: the entries of a DescribeConfigs response, and the whole response. `alter`:
//!   the rules of AlterConfigs.
//! - `field`: turns the rows of `keys` into the typed fields of [`BrokerConfig`] and [`TopicConfig`].
//! - `share`: the settings of share groups as typed fields.
//! - `listeners`, `quorum`, `connections`: listener addresses, quorum voters, and per-IP connection limits.
//! - `node`: the startup checks that involve several keys. `zookeeper`: the same for ZooKeeper mode.
//!
//! Invariants: in a `StaticConfig`, the value of every known key has the right type and has passed
//! validation. Another release may have stored a dynamic value that is invalid here. Such a value is treated
//! as unset, never as an error. If the invalid value controls retention or compaction, that cleanup is
//! suspended (see `cleanup`).

pub mod alter;
pub mod authorizer;
pub mod cleanup;
pub mod connections;
mod def;
pub mod describe;
mod field;
mod keys;
mod layers;
pub mod listener_keys;
pub mod listeners;
pub mod node;
pub mod quorum;
mod reserved_space;
pub mod response;
mod share;
mod text;
mod value;
pub mod zookeeper;

#[cfg(test)]
mod mode_tests;
#[cfg(test)]
mod tests;

pub use def::{Check, ConfigDef, Effect, Fallback, Kind, Scope};
pub use field::{CleanupPolicy, CompressionType, TimestampType};
pub use keys::{
    BrokerConfig, TopicConfig, broker_key, broker_keys, changed_zookeeper_keys, client_metrics_key,
    client_metrics_keys, dynamic_only_key, dynamic_only_keys, group_key, group_keys, topic_key, topic_keys,
    zookeeper_keys, zookeeper_topic_keys,
};
pub(crate) use layers::definition;
pub use layers::{ConfigSource, ConfigSynonym, Layers, NoOverrides, Overrides, StaticConfig};
pub use reserved_space::ReservedSpace;
pub use share::{ShareGroupConfig, ShareStart};
pub use value::{Value, parse, parse_dynamic};

/// Why a configuration value, or a set of them, is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A value is wrong by itself, or in combination with another one. The error code is INVALID_CONFIG.
    #[error("{0}")]
    Invalid(String),
    /// The request itself is invalid. The error code is INVALID_REQUEST.
    #[error("{0}")]
    Request(String),
    /// The name of the topic is invalid. The error code is INVALID_TOPIC_EXCEPTION.
    #[error("{0}")]
    Topic(String),
}

impl ConfigError {
    /// Kafka's error code: 40, 42 or 17.
    pub fn code(&self) -> i16 {
        match self {
            Self::Invalid(_) => 40,
            Self::Request(_) => 42,
            Self::Topic(_) => 17,
        }
    }

    /// Converts an INVALID_CONFIG error to INVALID_REQUEST with the same message, because that is the code a
    /// broker returns for an invalid broker config (KAFKA-13609).
    #[must_use]
    pub fn as_request(self) -> Self {
        match self {
            Self::Invalid(message) => Self::Request(message),
            other => other,
        }
    }

    fn invalid_value(name: &str, value: &str, why: &str) -> Self {
        let mut secrets = ::text::secrets::Secrets::default();
        secrets.add_property(name, value);
        let (value, why) = (secrets.hide(value), secrets.hide(why));
        Self::Invalid(format!("Invalid value {value} for configuration {name}: {why}"))
    }
}

fn require(holds: bool, message: impl FnOnce() -> String) -> Result<(), ConfigError> {
    if holds { Ok(()) } else { Err(ConfigError::Invalid(message())) }
}
