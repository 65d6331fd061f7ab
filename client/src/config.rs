//! The configuration: Kafka's keys, their types and their defaults, in one table.
//!
//! Each key is a field of [`Config`] and a method of [`ClientBuilder`]. It can also be set by
//! its name and a text, as in a properties file. An unknown key, and a value that would have no effect, are errors.

use std::time::Duration;

use protocol::compress::Codec;

use crate::assignor::{Assignor, Strategies};
use crate::partitioner::Partitioner;
use crate::security::{self, SecurityConfig};

/// Collects the configuration of a [`Client`](crate::Client).
///
/// ```
/// # use std::time::Duration;
/// # use minikafka_client::Client;
/// let builder = Client::builder().linger(Duration::from_millis(20)).set("batch.size", "100000")?;
/// # Ok::<(), minikafka_client::ConfigError>(())
/// ```
#[derive(Debug, Clone, Default)]
pub struct ClientBuilder {
    pub(crate) config: Config,
}

impl ClientBuilder {
    /// Sets a key by its name in Kafka, such as `request.timeout.ms`.
    ///
    /// [`ClientBuilder`] and [`Config`] have examples.
    ///
    /// # Errors
    ///
    /// The key is unknown, or does not take this value.
    pub fn set(mut self, key: &str, value: &str) -> Result<Self, ConfigError> {
        self.config.set(key, value)?;
        Ok(self)
    }
}

/// Why a configuration cannot be used.
///
/// ```
/// let error = minikafka_client::Client::builder().set("linger.ms", "soon").unwrap_err();
/// assert_eq!(error.to_string(), "linger.ms=soon: a number of milliseconds is expected");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// This library does not have the key.
    #[error("unknown configuration key {0}")]
    UnknownKey(String),
    /// The value does not fit the key.
    #[error("{key}={value}: {reason}")]
    Value {
        /// The key.
        key: &'static str,
        /// The value that was given.
        value: String,
        /// What the key needs.
        reason: String,
    },
    /// A subscription has a pattern that is no regular expression.
    #[error("the pattern {text} is not valid: {reason}")]
    Pattern {
        /// The pattern.
        text: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The keys about security do not fit together, or a file that they name cannot be used.
    #[error("{0}")]
    Security(String),
}

/// A type that a text in a configuration can become.
///
/// ```
/// use minikafka_client::{Acks, FromText};
///
/// assert_eq!(Acks::from_text("-1"), Ok(Acks::All));
/// ```
pub trait FromText: Sized {
    /// Reads the text. The error says what is expected.
    fn from_text(text: &str) -> Result<Self, String>;
}

impl FromText for String {
    fn from_text(text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }
}

impl FromText for Duration {
    fn from_text(text: &str) -> Result<Self, String> {
        text.parse().map(Duration::from_millis).map_err(|_| "a number of milliseconds is expected".to_owned())
    }
}

impl FromText for bool {
    fn from_text(text: &str) -> Result<Self, String> {
        text.to_ascii_lowercase().parse().map_err(|_| "true or false is expected".to_owned())
    }
}

macro_rules! numbers {
    ($($number:ty),+) => {
        $(impl FromText for $number {
            fn from_text(text: &str) -> Result<Self, String> {
                text.parse().map_err(|_| "a whole number in the key's range is expected".to_owned())
            }
        })+
    };
}

numbers!(usize, u32, i32);

impl FromText for Codec {
    fn from_text(text: &str) -> Result<Self, String> {
        Codec::from_name(text).ok_or_else(|| "none, gzip, snappy, lz4 or zstd is expected".to_owned())
    }
}

impl FromText for Acks {
    fn from_text(text: &str) -> Result<Self, String> {
        match text {
            "all" | "-1" => Ok(Acks::All),
            "1" => Ok(Acks::Leader),
            "0" => Ok(Acks::None),
            _ => Err("all, 1 or 0 is expected".to_owned()),
        }
    }
}

/// When a broker answers (`acks`).
///
/// ```
/// use minikafka_client::{Acks, Client};
///
/// // Idempotence needs all replicas.
/// let builder = Client::builder().acks(Acks::Leader).enable_idempotence(false);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Acks {
    /// When all replicas that are in sync have the records.
    #[default]
    All = -1,
    /// When the leader has the records.
    Leader = 1,
    /// Never. Nobody hears of records that were lost.
    None = 0,
}

impl FromText for Partitioner {
    fn from_text(text: &str) -> Result<Self, String> {
        match text.rsplit('.').next() {
            Some("") => Ok(Partitioner::Default),
            Some("RoundRobinPartitioner") => Ok(Partitioner::RoundRobin),
            _ => Err("only RoundRobinPartitioner can be named; others are set in the program".to_owned()),
        }
    }
}

impl FromText for Strategies {
    fn from_text(text: &str) -> Result<Self, String> {
        let named = text.split(',').map(|name| match name.trim().rsplit('.').next() {
            Some("range" | "RangeAssignor") => Ok(Assignor::Range),
            Some("roundrobin" | "RoundRobinAssignor") => Ok(Assignor::RoundRobin),
            Some("sticky" | "StickyAssignor") => Ok(Assignor::Sticky),
            Some("cooperative-sticky" | "CooperativeStickyAssignor") => Ok(Assignor::CooperativeSticky),
            _ => Err("range, roundrobin, sticky and cooperative-sticky are possible".to_owned()),
        });
        named.collect::<Result<_, _>>().map(Strategies)
    }
}

/// Who shares the partitions out among the members of a group (`group.protocol`).
///
/// ```
/// use minikafka_client::{Client, GroupProtocol};
///
/// let builder = Client::builder().group_id("billing").group_protocol(GroupProtocol::Consumer);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum GroupProtocol {
    /// One of the members, with a strategy that all of them know.
    #[default]
    Classic,
    /// The coordinator (KIP-848). A change stops only the members that it is about. It needs Kafka 4.0 or later.
    Consumer,
}

impl FromText for GroupProtocol {
    fn from_text(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "classic" => Ok(GroupProtocol::Classic),
            "consumer" => Ok(GroupProtocol::Consumer),
            _ => Err("classic or consumer is expected".to_owned()),
        }
    }
}

/// Where a consumer begins without a committed offset (`auto.offset.reset`).
///
/// ```
/// use minikafka_client::{Client, OffsetReset};
///
/// let builder = Client::builder().group_id("billing").auto_offset_reset(OffsetReset::Earliest);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OffsetReset {
    /// At the first record.
    Earliest,
    /// At the end.
    #[default]
    Latest,
    /// Nowhere: it is an error.
    None,
}

impl FromText for OffsetReset {
    fn from_text(text: &str) -> Result<Self, String> {
        match text {
            "earliest" => Ok(OffsetReset::Earliest),
            "latest" => Ok(OffsetReset::Latest),
            "none" => Ok(OffsetReset::None),
            _ => Err("earliest, latest or none is expected".to_owned()),
        }
    }
}

/// Which records of transactions a consumer gets (`isolation.level`).
///
/// ```
/// use minikafka_client::{Client, IsolationLevel};
///
/// let builder = Client::builder().group_id("billing").isolation_level(IsolationLevel::ReadCommitted);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IsolationLevel {
    /// All records.
    #[default]
    ReadUncommitted = 0,
    /// Only those of committed transactions.
    ReadCommitted = 1,
}

impl FromText for IsolationLevel {
    fn from_text(text: &str) -> Result<Self, String> {
        match text {
            "read_uncommitted" => Ok(IsolationLevel::ReadUncommitted),
            "read_committed" => Ok(IsolationLevel::ReadCommitted),
            _ => Err("read_uncommitted or read_committed is expected".to_owned()),
        }
    }
}

macro_rules! keys {
    ($($key:literal, $name:ident: $type:ty = $default:expr, $about:literal;)+) => {
        /// The configuration of a [`Client`](crate::Client).
        ///
        /// ```
        /// # use std::time::Duration;
        /// # use minikafka_client::{Config, ConfigError};
        /// let mut config = Config::default();
        /// config.set("request.timeout.ms", "5000")?;
        /// assert_eq!(config.request_timeout, Duration::from_secs(5));
        /// assert!(matches!(config.set("linger", "5"), Err(ConfigError::UnknownKey(_))));
        /// # Ok::<(), ConfigError>(())
        /// ```
        #[derive(Debug, Clone)]
        pub struct Config {
            $(#[doc = concat!("`", $key, "`: ", $about)] pub $name: $type,)+
            /// `security.protocol`, `sasl.*` and `ssl.*`: they are set by name.
            pub security: SecurityConfig,
        }

        impl Default for Config {
            fn default() -> Self {
                Self { $($name: $default,)+ security: SecurityConfig::default() }
            }
        }

        impl Config {
            /// The keys that are not about security, with a sentence about each.
            ///
            /// ```
            /// for (key, about) in minikafka_client::Config::KEYS {
            ///     println!("{key}: {about}");
            /// }
            /// ```
            pub const KEYS: &[(&str, &str)] = &[$(($key, $about)),+];
            /// The keys about security, with a sentence about each.
            ///
            /// [`Config::KEYS`] has an example.
            pub const SECURITY_KEYS: &[(&str, &str)] = security::KEYS;

            /// Sets a key by its name in Kafka.
            ///
            /// [`ClientBuilder`] and [`Config`] have examples.
            ///
            /// # Errors
            ///
            /// The key is unknown, or does not take this value.
            pub fn set(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
                match key {
                    $($key => {
                        let read = <$type>::from_text(value.trim());
                        self.$name = read.map_err(|reason| {
                            ConfigError::Value { key: $key, value: value.to_owned(), reason }
                        })?;
                    })+
                    _ if self.security.set(key, value) => {}
                    _ => return Err(ConfigError::UnknownKey(key.to_owned())),
                }
                Ok(())
            }
        }

        impl ClientBuilder {
            $(
                #[doc = concat!("`", $key, "`: ", $about, "\n\n[`ClientBuilder`] has an example.")]
                #[must_use]
                pub fn $name(mut self, value: impl Into<$type>) -> Self {
                    self.config.$name = value.into();
                    self
                }
            )+
        }
    };
}

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

keys! {
    "bootstrap.servers", bootstrap_servers: String = String::new(),
        "addresses of some brokers, as host:port with commas between them.";
    "bootstrap.controllers", bootstrap_controllers: String = String::new(),
        "addresses of some controllers, for an administrator who talks to them instead of brokers.";
    "client.id", client_id: String = "minikafka-client".to_owned(),
        "the name of this client in the logs and quotas of the brokers.";
    "request.timeout.ms", request_timeout: Duration = ms(30_000),
        "the longest wait for the answer to one request.";
    "default.api.timeout.ms", default_api_timeout: Duration = ms(60_000),
        "the longest time of a call, with all its attempts.";
    "retry.backoff.ms", retry_backoff: Duration = ms(100),
        "the pause before the second attempt. It doubles with each further one.";
    "retry.backoff.max.ms", retry_backoff_max: Duration = ms(1_000),
        "the longest pause between two attempts.";
    "socket.connection.setup.timeout.ms", socket_connection_setup_timeout: Duration = ms(10_000),
        "the longest time to open a connection.";
    "metadata.max.age.ms", metadata_max_age: Duration = ms(300_000),
        "the age at which the client asks again where partitions are.";
    "reconnect.backoff.ms", reconnect_backoff: Duration = ms(50),
        "the pause before the next attempt to connect to a node. It doubles with each further one.";
    "reconnect.backoff.max.ms", reconnect_backoff_max: Duration = ms(1_000),
        "the longest pause between two attempts to connect to a node.";

    "acks", acks: Acks = Acks::All,
        "a producer waits for all replicas in sync (`all`), for the leader (1), or for nobody (0).";
    "enable.idempotence", enable_idempotence: bool = true,
        "whether a record is written once, even if it is sent twice. Only with `acks=all`.";
    "compression.type", compression_type: Codec = Codec::None,
        "how a producer compresses batches: none, gzip, snappy, lz4 or zstd.";
    "compression.gzip.level", compression_gzip_level: i32 = -1,
        "the level of gzip: 1 to 9, or -1 for its default.";
    "compression.zstd.level", compression_zstd_level: i32 = 3,
        "the level of zstd: -131072 to 22.";
    "linger.ms", linger: Duration = ms(5),
        "how long a batch waits for more records.";
    "batch.size", batch_size: usize = 16_384,
        "the size at which a batch is full, before compression.";
    "buffer.memory", buffer_memory: usize = 32 * 1024 * 1024,
        "bytes of records that a producer holds. More records wait.";
    "max.block.ms", max_block: Duration = ms(60_000),
        "how long a record waits for memory, or for its topic.";
    "delivery.timeout.ms", delivery_timeout: Duration = ms(120_000),
        "the longest time until a record has a result.";
    "max.request.size", max_request_size: usize = 1024 * 1024,
        "the size of the largest record, and of the largest request with several batches.";
    "max.in.flight.requests.per.connection", max_in_flight_requests_per_connection: usize = 5,
        "requests of a producer to one node that may wait for their answers.";
    "transactional.id", transactional_id: String = String::new(),
        "the name of a producer that writes transactions. A later producer with the same name replaces it.";
    "transaction.timeout.ms", transaction_timeout: Duration = ms(60_000),
        "the coordinator aborts a transaction that is open for longer.";
    "partitioner.class", partitioner: Partitioner = Partitioner::Default,
        "how a partition is chosen for a record that names none.";

    "group.id", group_id: String = String::new(),
        "the group of a consumer. Its members share the partitions and the committed offsets.";
    "group.instance.id", group_instance_id: String = String::new(),
        "a fixed name of the member. With one, a short restart causes no rebalance.";
    "group.protocol", group_protocol: GroupProtocol = GroupProtocol::Classic,
        "who shares the partitions out: one of the members (`classic`), or the coordinator (`consumer`).";
    "group.remote.assignor", group_remote_assignor: String = String::new(),
        "the strategy of the coordinator, such as `uniform` or `range`. Only with `group.protocol=consumer`.";
    "partition.assignment.strategy", partition_assignment_strategy: Strategies =
        Strategies(vec![Assignor::Range, Assignor::CooperativeSticky]),
        "how a group shares partitions: range, roundrobin, sticky, cooperative-sticky.";
    "session.timeout.ms", session_timeout: Duration = ms(45_000),
        "a member without a heartbeat for so long is dead.";
    "heartbeat.interval.ms", heartbeat_interval: Duration = ms(3_000),
        "the time between two heartbeats.";
    "max.poll.interval.ms", max_poll_interval: Duration = ms(300_000),
        "a consumer that does not ask for records for so long leaves its group.";
    "enable.auto.commit", enable_auto_commit: bool = true,
        "whether the consumer commits the offsets of what it has handed out.";
    "auto.commit.interval.ms", auto_commit_interval: Duration = ms(5_000),
        "the time between two automatic commits.";
    "auto.offset.reset", auto_offset_reset: OffsetReset = OffsetReset::Latest,
        "where a consumer begins without a committed offset: earliest, latest or none.";
    "isolation.level", isolation_level: IsolationLevel = IsolationLevel::ReadUncommitted,
        "whether a consumer gets records of transactions that are not committed.";
    "client.rack", client_rack: String = String::new(),
        "where this client stands. A consumer then reads from a replica that is near.";
    "fetch.min.bytes", fetch_min_bytes: i32 = 1,
        "a broker answers a fetch when it has so many bytes.";
    "fetch.max.wait.ms", fetch_max_wait: Duration = ms(500),
        "a broker answers a fetch after this time, even with fewer bytes.";
    "fetch.max.bytes", fetch_max_bytes: i32 = 50 * 1024 * 1024,
        "the size of the largest answer to a fetch.";
    "max.partition.fetch.bytes", max_partition_fetch_bytes: i32 = 1024 * 1024,
        "the size of the largest part of one partition in an answer.";
    "max.poll.records", max_poll_records: usize = 500,
        "the most records that one `poll` returns.";
    "check.crcs", check_crcs: bool = true,
        "whether a consumer compares the checksums of batches.";
}

impl Config {
    /// Finds keys about groups that would have no effect.
    pub(crate) fn check_group(&self) -> Result<(), ConfigError> {
        let default = Config::default();
        let wrong = match self.group_protocol {
            GroupProtocol::Classic if !self.group_remote_assignor.is_empty() => {
                Some(("group.remote.assignor", self.group_remote_assignor.clone()))
            }
            GroupProtocol::Classic => None,
            GroupProtocol::Consumer if self.session_timeout != default.session_timeout => {
                Some(("session.timeout.ms", self.session_timeout.as_millis().to_string()))
            }
            GroupProtocol::Consumer if self.heartbeat_interval != default.heartbeat_interval => {
                Some(("heartbeat.interval.ms", self.heartbeat_interval.as_millis().to_string()))
            }
            GroupProtocol::Consumer
                if self.partition_assignment_strategy != default.partition_assignment_strategy =>
            {
                let names: Vec<&str> =
                    self.partition_assignment_strategy.0.iter().map(|a| a.name()).collect();
                Some(("partition.assignment.strategy", names.join(",")))
            }
            GroupProtocol::Consumer => None,
        };
        let reason = match self.group_protocol {
            GroupProtocol::Classic => "only group.protocol=consumer uses it",
            GroupProtocol::Consumer => "with group.protocol=consumer, the brokers decide it",
        };
        wrong.map_or(Ok(()), |(key, value)| Err(ConfigError::Value { key, value, reason: reason.to_owned() }))
    }

    /// The level of `compression.type`; `None` for the codec's default.
    pub(crate) fn compression_level(&self) -> Option<i32> {
        match self.compression_type {
            Codec::Gzip => Some(self.compression_gzip_level).filter(|level| *level >= 0),
            Codec::Zstd => Some(self.compression_zstd_level),
            _ => None,
        }
    }
}

/// Splits a list of `host:port`. An IPv6 address stands in square brackets.
pub(crate) fn addresses(key: &'static str, list: &str) -> Result<Vec<(String, u16)>, ConfigError> {
    let wrong = |value: &str, reason: &str| ConfigError::Value {
        key,
        value: value.to_owned(),
        reason: reason.to_owned(),
    };
    let mut found = Vec::new();
    for entry in list.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let entry = entry.split_once("://").map_or(entry, |(_, address)| address);
        let (host, port) = entry.rsplit_once(':').ok_or_else(|| wrong(entry, "host:port is expected"))?;
        let port = port.parse().map_err(|_| wrong(entry, "the port is not a number up to 65535"))?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        found.push((if host.is_empty() { "localhost" } else { host }.to_owned(), port));
    }
    if found.is_empty() { Err(wrong(list, "at least one host:port is needed")) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_split() {
        let found = addresses("bootstrap.servers", "a:1, PLAINTEXT://b:2,[::1]:3").unwrap();
        assert_eq!(found, [("a".to_owned(), 1), ("b".to_owned(), 2), ("::1".to_owned(), 3)]);
        for wrong in ["", "a", "a:b", "a:70000"] {
            assert!(addresses("bootstrap.servers", wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn what_has_no_effect_is_refused() {
        let mut config = Config::default();
        let unknown = config.set("interceptor.classes", "Mine").unwrap_err();
        assert_eq!(unknown.to_string(), "unknown configuration key interceptor.classes");
        assert!(config.set("request.timeout.ms", "-1").is_err());
        config.set("security.protocol", "SASL_SSH").unwrap();
        assert!(config.security.read().is_err());
        config.set("group.remote.assignor", "range").unwrap();
        assert!(config.check_group().is_err());
        config.set("group.protocol", "consumer").unwrap();
        assert_eq!(config.check_group(), Ok(()));
        config.set("session.timeout.ms", "6000").unwrap();
        assert!(config.check_group().is_err());
    }
}
