//! The client's configuration properties, with their types and defaults, in one table.
//!
//! Each property has a method on [`ClientBuilder`], and most have a field in [`Config`]. Properties can also
//! be set by name, as in a properties file. An unknown property, or a value that would have no effect, is an
//! error. The Java properties that this client lacks are in `java_keys.rs`.

pub(crate) mod error;
mod file;
pub(crate) mod java_keys;
mod librdkafka_keys;
pub(crate) mod security;
pub(crate) mod token;

use std::time::Duration;

use protocol::compress::Codec;

pub use self::error::ConfigError;
use self::java_keys::DeferredErrors;
use self::java_keys::Scope;
use self::security::SecurityConfig;
use crate::assignor::{Assignor, Strategies};
use crate::partitioner::{KeyHash, Partitioner};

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
    /// Sets a property by its name in the Java client, such as `request.timeout.ms`, or by one of
    /// [librdkafka's names](crate#coming-from-librdkafka).
    ///
    /// # Errors
    ///
    /// The property is unknown, or the value is invalid.
    pub fn set(mut self, key: &str, value: &str) -> Result<Self, ConfigError> {
        self.config.set(key, value)?;
        Ok(self)
    }

    /// Chooses how the default partitioner hashes keys. The default is the Java client's hash.
    #[must_use]
    pub fn key_hash(mut self, hash: KeyHash) -> Self {
        self.config.key_hash = hash;
        self
    }

    /// Uses this provider for the TLS connections to brokers. The default is aws-lc, or without the cargo
    /// feature `aws-lc` the provider that the application has installed for its process.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn crypto_provider(mut self, provider: std::sync::Arc<rustls::crypto::CryptoProvider>) -> Self {
        self.config.security.supplied.crypto_provider = Some(provider);
        self
    }
}

/// A type that can be parsed from the value of a property.
///
/// ```
/// use minikafka_client::{Acks, FromText};
///
/// assert_eq!(Acks::from_text("-1"), Ok(Acks::All));
/// ```
pub trait FromText: Sized {
    /// Parses the value. The error describes the expected format.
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
                text.parse().map_err(|_| "an integer within the property's range is expected".to_owned())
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
        match text.to_ascii_lowercase().as_str() {
            "all" | "-1" => Ok(Acks::All),
            "1" => Ok(Acks::Leader),
            "0" => Ok(Acks::None),
            _ => Err("all, 1 or 0 is expected".to_owned()),
        }
    }
}

/// When a broker acknowledges a write (`acks`).
///
/// ```
/// use minikafka_client::{Acks, Client};
///
/// // Idempotence requires acks=all.
/// let builder = Client::builder().acks(Acks::Leader).enable_idempotence(false);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Acks {
    /// When all in-sync replicas have the records.
    #[default]
    All = -1,
    /// When the leader has the records.
    Leader = 1,
    /// Never, so records can be lost without an error.
    None = 0,
}

impl FromText for Partitioner {
    fn from_text(text: &str) -> Result<Self, String> {
        match text.rsplit('.').next() {
            Some("" | "DefaultPartitioner") => Ok(Partitioner::Default),
            Some("RoundRobinPartitioner") => Ok(Partitioner::RoundRobin),
            _ => {
                Err("only RoundRobinPartitioner can be set by name; set other partitioners in code"
                    .to_owned())
            }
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
            _ => Err("range, roundrobin, sticky or cooperative-sticky is expected".to_owned()),
        });
        named.collect::<Result<_, _>>().map(Strategies)
    }
}

/// The rebalance protocol of a consumer group (`group.protocol`).
///
/// ```
/// use minikafka_client::{Client, GroupProtocol};
///
/// let builder = Client::builder().group_id("billing").group_protocol(GroupProtocol::Consumer);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum GroupProtocol {
    /// The group leader assigns partitions, with a strategy that all members support.
    #[default]
    Classic,
    /// The coordinator assigns partitions incrementally (KIP-848). Requires Kafka 4.0 or later.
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
/// let builder = Client::builder().group_id("billing").auto_offset_reset(OffsetReset::Latest);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OffsetReset {
    /// At the first record.
    #[default]
    Earliest,
    /// At the end. That offset is committed first, so the group skips no record after it. A partition that is
    /// created later also starts at its end, once a member gets it.
    Latest,
    /// The consumer returns an error.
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

/// Which transactional records a consumer receives (`isolation.level`).
///
/// ```
/// use minikafka_client::{Client, IsolationLevel};
///
/// let builder = Client::builder().group_id("billing").isolation_level(IsolationLevel::ReadUncommitted);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IsolationLevel {
    /// All records, including those of open and aborted transactions.
    ReadUncommitted = 0,
    /// Non-transactional records, and those of committed transactions.
    #[default]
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

/// How many records a share consumer acquires at a time (`share.acquire.mode`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AcquireMode {
    /// Whole batches, with about `max.poll.records` records.
    BatchOptimized = 0,
    /// Only as many as the application will start soon.
    #[default]
    RecordLimit = 1,
}

impl FromText for AcquireMode {
    fn from_text(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "batch_optimized" => Ok(AcquireMode::BatchOptimized),
            "record_limit" => Ok(AcquireMode::RecordLimit),
            _ => Err("batch_optimized or record_limit is expected".to_owned()),
        }
    }
}

fn read<T: FromText>(key: &'static str, value: &str) -> Result<T, ConfigError> {
    T::from_text(value.trim()).map_err(|reason| ConfigError::value(key, value, reason))
}

macro_rules! keys {
    ($($scope:ident $key:literal, $name:ident: $type:ty = $default:expr, $about:literal;)+) => {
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
        #[non_exhaustive]
        pub struct Config {
            $(#[doc = concat!("`", $key, "`: ", $about)] pub $name: $type,)+
            /// The `security.protocol`, `sasl.*` and `ssl.*` properties. Set them with [`Config::set`].
            pub security: SecurityConfig,
            /// How the default partitioner hashes keys.
            pub key_hash: KeyHash,
            /// The errors that [`Config::set_all`] has deferred, except those about TLS.
            pub(crate) deferred_errors: DeferredErrors,
            /// Set by [`Config::like_java`].
            pub(crate) is_like_java: bool,
            /// The addresses to use instead of the advertised ones, by node id. See [`Client::inside_node`](crate::Client::inside_node).
            pub(crate) local_addresses: std::collections::BTreeMap<i32, (String, u16)>,
        }

        impl Default for Config {
            fn default() -> Self {
                Self {
                    $($name: $default,)+
                    security: SecurityConfig::default(),
                    key_hash: KeyHash::default(),
                    deferred_errors: DeferredErrors::default(),
                    is_like_java: false,
                    local_addresses: Default::default(),
                }
            }
        }

        impl Config {
            /// The name and description of each property, except those in [`Config::SECURITY_KEYS`].
            ///
            /// ```
            /// for (key, about) in minikafka_client::Config::KEYS {
            ///     println!("{key}: {about}");
            /// }
            /// ```
            pub const KEYS: &[(&str, &str)] = &[$(($key, $about)),+];
            /// The name and description of each TLS and SASL property.
            pub const SECURITY_KEYS: &[(&str, &str)] = security::KEYS;

            /// Sets a property by its name in the Java client or [in librdkafka](crate#coming-from-librdkafka).
            ///
            /// # Errors
            ///
            /// The property is unknown, or the value is invalid.
            pub fn set(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
                librdkafka_keys::set(self, key, value).unwrap_or_else(|| self.set_java(key, value))
            }

            fn set_java(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
                match key {
                    $($key => self.$name = read($key, value)?,)+
                    _ if self.security.set(key, value) => {}
                    _ => return java_keys::check(key, value),
                }
                Ok(())
            }

            /// The kind of client that uses a property, or `None` if the property has no field.
            fn scope_of(key: &str) -> Option<Scope> {
                match key {
                    $($key => Some(Scope::$scope),)+
                    _ => None,
                }
            }
        }

        impl ClientBuilder {
            $(
                #[doc = concat!("`", $key, "`: ", $about, "\n\nDefault: `", stringify!($default), "`.")]
                #[must_use]
                pub fn $name(mut self, value: impl Into<$type>) -> Self {
                    self.config.$name = value.into();
                    self
                }
            )+
        }
    };
}

/// The default of `retries`, as in Java.
const UNLIMITED_RETRIES: u32 = i32::MAX as u32;

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

keys! {
    Client "bootstrap.servers", bootstrap_servers: String = String::new(),
        "comma-separated host:port addresses of brokers, used to discover the cluster.";
    Client "bootstrap.controllers", bootstrap_controllers: String = String::new(),
        "controller addresses, for an admin client that connects to controllers instead of brokers.";
    Client "client.id", client_id: String = "minikafka-client".to_owned(),
        "the name of this client in the logs and quotas of the brokers.";
    Client "request.timeout.ms", request_timeout: Duration = ms(30_000),
        "how long to wait for the response to one request.";
    Client "default.api.timeout.ms", default_api_timeout: Duration = ms(60_000),
        "the timeout for a call, including all retries.";
    Client "retry.backoff.ms", retry_backoff: Duration = ms(100),
        "the initial backoff before a retry. It doubles with each attempt.";
    Client "retry.backoff.max.ms", retry_backoff_max: Duration = ms(1_000),
        "the maximum backoff between retries.";
    Client "socket.connection.setup.timeout.ms", socket_connection_setup_timeout: Duration = ms(10_000),
        "the timeout for each step of opening a connection, such as the TCP handshake or a SASL request.";
    Client "metadata.max.age.ms", metadata_max_age: Duration = ms(300_000),
        "the age at which the client refreshes its metadata.";
    Client "reconnect.backoff.ms", reconnect_backoff: Duration = ms(50),
        "the initial backoff before reconnecting to a node. It doubles with each attempt.";
    Client "reconnect.backoff.max.ms", reconnect_backoff_max: Duration = ms(1_000),
        "the maximum backoff before reconnecting to a node.";

    Producer "acks", acks: Acks = Acks::All,
        "whether a producer waits for all in-sync replicas (`all`), only the leader (1), or no acknowledgement (0).";
    Producer "enable.idempotence", enable_idempotence: bool = true,
        "whether brokers deduplicate retried records. Requires `acks=all` and `retries`.";
    Producer "compression.type", compression_type: Codec = Codec::None,
        "how a producer compresses batches: none, gzip, snappy, lz4 or zstd.";
    Producer "compression.gzip.level", compression_gzip_level: i32 = -1,
        "the gzip compression level: 1 to 9, or -1 for its default.";
    Producer "compression.zstd.level", compression_zstd_level: i32 = 3,
        "the zstd compression level: -131072 to 22.";
    Producer "linger.ms", linger: Duration = ms(5),
        "how long a batch waits for more records.";
    Producer "batch.size", batch_size: usize = 16_384,
        "the size at which a batch is full, before compression.";
    Producer "buffer.memory", buffer_memory: usize = 32 * 1024 * 1024,
        "the size of the producer's buffer. When it is full, sends wait.";
    Producer "max.block.ms", max_block: Duration = ms(60_000),
        "how long a send waits for buffer space or topic metadata.";
    Producer "delivery.timeout.ms", delivery_timeout: Duration = ms(120_000),
        "the maximum time until a send succeeds or fails.";
    Producer "max.request.size", max_request_size: usize = 1024 * 1024,
        "the maximum size of a record, and of a request with several batches.";
    Producer "max.in.flight.requests.per.connection", max_in_flight_requests_per_connection: usize = 5,
        "the maximum number of unacknowledged produce requests per node.";
    Producer "transactional.id", transactional_id: String = String::new(),
        "the ID of a transactional producer. A newer producer with the same ID fences it.";
    Producer "transaction.timeout.ms", transaction_timeout: Duration = ms(60_000),
        "how long a transaction can stay open before the coordinator aborts it.";
    Producer "partitioner.class", partitioner: Partitioner = Partitioner::Default,
        "how a partition is chosen for a record that does not specify one.";

    Consumer "group.id", group_id: String = String::new(),
        "the group of a consumer. Its members share the partitions and the committed offsets.";
    Consumer "group.instance.id", group_instance_id: String = String::new(),
        "the ID of a static member, which can restart briefly without causing a rebalance.";
    Consumer "group.protocol", group_protocol: GroupProtocol = GroupProtocol::Classic,
        "who assigns partitions: one of the members (`classic`), or the coordinator (`consumer`).";
    Consumer "group.remote.assignor", group_remote_assignor: String = String::new(),
        "the server-side assignor, such as `uniform` or `range`. Only with `group.protocol=consumer`.";
    Consumer "partition.assignment.strategy", partition_assignment_strategy: Strategies =
        Strategies(vec![Assignor::CooperativeSticky]),
        "the client-side assignors: range, roundrobin, sticky, cooperative-sticky.";
    Consumer "session.timeout.ms", session_timeout: Duration = ms(45_000),
        "the time without a heartbeat after which a member is removed from its group.";
    Consumer "heartbeat.interval.ms", heartbeat_interval: Duration = ms(3_000),
        "the time between two heartbeats.";
    Consumer "max.poll.interval.ms", max_poll_interval: Duration = ms(300_000),
        "the maximum time for processing a record, and between polls.";
    Consumer "enable.auto.commit", enable_auto_commit: bool = true,
        "whether the consumer automatically commits the offsets of processed records.";
    Consumer "auto.commit.interval.ms", auto_commit_interval: Duration = ms(5_000),
        "the time between two automatic commits.";
    Consumer "auto.offset.reset", auto_offset_reset: OffsetReset = OffsetReset::Earliest,
        "where a consumer begins without a committed offset: earliest, latest or none.";
    Consumer "isolation.level", isolation_level: IsolationLevel = IsolationLevel::ReadCommitted,
        "whether a consumer receives records from open and aborted transactions.";
    Consumer "client.rack", client_rack: String = String::new(),
        "the client's rack, which lets a consumer fetch from a nearby replica.";
    Consumer "fetch.min.bytes", fetch_min_bytes: i32 = 1,
        "the minimum number of bytes that a broker waits for before it responds to a fetch.";
    Consumer "fetch.max.wait.ms", fetch_max_wait: Duration = ms(500),
        "how long a broker waits for `fetch.min.bytes` before it responds anyway.";
    Consumer "fetch.max.bytes", fetch_max_bytes: i32 = 50 * 1024 * 1024,
        "the maximum size of a fetch response, and of the records in progress.";
    Consumer "max.partition.fetch.bytes", max_partition_fetch_bytes: i32 = 1024 * 1024,
        "the maximum number of bytes per partition in a fetch response.";
    Consumer "max.poll.records", max_poll_records: usize = 500,
        "the maximum number of records that one `poll` returns, or that are in progress.";
    Consumer "share.acquire.mode", share_acquire_mode: AcquireMode = AcquireMode::RecordLimit,
        "whether a share consumer acquires only what it will start soon (`record_limit`), or whole batches.";
    Consumer "check.crcs", check_crcs: bool = true,
        "whether a consumer verifies the checksums of batches.";
    Consumer "allow.auto.create.topics", allow_auto_create_topics: bool = false,
        "whether the brokers may create a topic that a consumer names. In Java, the default is true.";
    Consumer "exclude.internal.topics", exclude_internal_topics: bool = true,
        "whether pattern subscriptions exclude internal topics. Only with `group.protocol=classic`.";
    Producer "retries", retries: u32 = UNLIMITED_RETRIES,
        "how many times to retry a batch, or an admin request that got no response. By default, only the timeout limits this.";
    Producer "partitioner.ignore.keys", partitioner_ignore_keys: bool = false,
        "whether the default partitioner ignores record keys.";
}

impl Config {
    /// The Java client's defaults, for Kafka's console tools. Its consumers also follow `auto.offset.reset` when
    /// their offset is out of range, report no gap or poll timeout, auto-commit despite a `transactional.id`, and
    /// commit all returned records when they close. This method is intended only for minikafka's own crates.
    #[doc(hidden)]
    pub fn like_java() -> Self {
        Self {
            auto_offset_reset: OffsetReset::Latest,
            isolation_level: IsolationLevel::ReadUncommitted,
            partition_assignment_strategy: Strategies(vec![Assignor::Range, Assignor::CooperativeSticky]),
            share_acquire_mode: AcquireMode::BatchOptimized,
            allow_auto_create_topics: true,
            is_like_java: true,
            ..Self::default()
        }
    }

    /// Replaces the TLS and SASL properties, and leaves all others unchanged.
    ///
    /// ```
    /// use minikafka_client::Config;
    ///
    /// let mut shared = Config::default();
    /// shared.set("security.protocol", "SSL")?;
    ///
    /// let mut config = Config::default();
    /// config.set("retries", "0")?;
    /// config.set_security(shared.security.clone()); // `retries` is still 0.
    /// # Ok::<(), minikafka_client::ConfigError>(())
    /// ```
    pub fn set_security(&mut self, security: SecurityConfig) {
        self.security = security;
    }

    /// Applies a properties file, which may be shared with other programs, including Java clients. Returns a
    /// warning for each unknown or ignored property. Like Java, it does not know librdkafka's names.
    ///
    /// The error for an invalid value is deferred until the value is needed.
    /// [`Client::producer`](crate::Client::producer) reports producer properties,
    /// [`Client::consumer`](crate::Client::consumer) consumer properties, and
    /// [`Client::new`](crate::Client::new) all others.
    ///
    /// ```
    /// let mut config = minikafka_client::Config::default();
    /// let left_out = config.set_all([("linger.ms", "20"), ("schema.registry.url", "http://registry")]);
    /// assert_eq!(left_out[0].to_string(), "unknown configuration key schema.registry.url");
    /// ```
    pub fn set_all<'a>(&mut self, pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<ConfigError> {
        let pairs: Vec<(&str, &str)> = pairs.into_iter().collect();
        let mut left_out = Vec::new();
        for (key, value) in &pairs {
            let Err(error) = self.set_java(key, value) else { continue };
            match Self::scope_of(key) {
                Some(scope) => self.deferred_errors.add(scope, error),
                None => left_out.extend(self.deferred_errors.sort_out(key, value, error)),
            }
        }
        // An error about an `ssl.*` property must be copied along with the properties that caused it.
        self.deferred_errors.move_scope(Scope::Tls, &mut self.security.deferred_errors);

        let own = || Self::KEYS.iter().chain(Self::SECURITY_KEYS);
        left_out.extend(java_keys::placeholders(&pairs, |key| own().any(|(own, _)| *own == key)));
        let mut ignore = |key, value: &str, reason: &str| {
            left_out.push(ConfigError::value(key, value, reason));
        };

        let key = "enable.idempotence";
        if self.enable_idempotence && self.acks != Acks::All && pairs.iter().any(|(name, _)| *name == key) {
            ignore(key, "true", "requires acks=all, so a retry can write a record twice");
        }
        if self.retries == 0 && !self.transactional_id.is_empty() {
            self.retries = UNLIMITED_RETRIES;
            ignore("retries", "0", "a transactional producer requires retries");
        }

        left_out
    }

    /// All property names that [`Config::set_all`] recognizes, including those that only Java implements.
    ///
    /// ```
    /// assert!(minikafka_client::Config::names().any(|key| key == "interceptor.classes"));
    /// ```
    pub fn names() -> impl Iterator<Item = &'static str> {
        Self::KEYS.iter().chain(Self::SECURITY_KEYS).map(|(key, _)| *key).chain(java_keys::names())
    }

    /// Returns the first deferred error that affects every connection.
    pub(crate) fn check_connections(&self) -> Result<(), ConfigError> {
        let protocol = self.security.protocol();
        self.deferred_errors.check(Scope::Client)?;
        if protocol.ends_with("SSL") { self.security.deferred_errors.check(Scope::Tls) } else { Ok(()) }
    }

    /// Rejects properties that have no effect with the chosen `group.protocol`.
    pub(crate) fn check_group(&self) -> Result<(), ConfigError> {
        let default = if self.is_like_java { Config::like_java() } else { Config::default() };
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
            GroupProtocol::Classic => "requires group.protocol=consumer",
            GroupProtocol::Consumer => "with group.protocol=consumer, this is configured on the brokers",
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

/// Parses a comma-separated list of `host:port`. IPv6 addresses are in square brackets.
pub(crate) fn addresses(key: &'static str, list: &str) -> Result<Vec<(String, u16)>, ConfigError> {
    let wrong = |value: &str, reason: &str| ConfigError::value(key, value, reason);

    // A login would become a part of the host's name, which every connection error shows.
    if let Some((_, address)) = list.rsplit_once('@') {
        let reason = "an address cannot have a login. Use sasl.jaas.config";
        return Err(wrong(&format!("{}@{address}", text::secrets::HIDDEN), reason));
    }

    let mut found = Vec::new();
    for entry in list.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        // `dev` prints its address as a URL too.
        let entry = entry.split_once("://").map_or(entry, |(_, address)| address).trim_end_matches('/');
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
    fn bootstrap_servers_are_split_into_hosts_and_ports() {
        let found = addresses("bootstrap.servers", "http://a:1/, PLAINTEXT://b:2,[::1]:3").unwrap();
        assert_eq!(found, [("a".to_owned(), 1), ("b".to_owned(), 2), ("::1".to_owned(), 3)]);
        for wrong in ["", "a", "a:b", "a:70000", "ann:b@a:1"] {
            assert!(addresses("bootstrap.servers", wrong).is_err(), "{wrong}");
        }
    }

    /// `testdata/java-keys.txt` lists the producer, consumer and admin properties of Kafka 3.9.2 and 4.4.0.
    #[test]
    fn every_java_client_property_is_listed_exactly_once() {
        for key in include_str!("../testdata/java-keys.txt").lines() {
            assert_eq!(Config::names().filter(|known| *known == key).count(), 1, "{key}");
        }
    }

    fn of_file(pairs: &[(&str, &str)]) -> (Config, Vec<String>) {
        let mut config = Config::default();
        let left_out = config.set_all(pairs.iter().copied());
        (config, left_out.iter().map(ToString::to_string).collect())
    }

    /// The same holds for an invalid consumer property and producers.
    #[test]
    fn invalid_producer_property_in_a_file_does_not_affect_consumers() {
        let scopes = [Scope::Client, Scope::Producer, Scope::Consumer];
        for (pairs, rejected) in [
            (&[("interceptor.classes", "")][..], [false; 3]),
            (&[("linger.ms", "many")], [false, true, false]),
            (&[("auto.offset.reset", "smallest")], [false, false, true]),
            (&[("request.timeout.ms", "soon")], [true, false, false]),
            (&[("acks", "1"), ("key.serializer", "a.Mine"), ("config.providers", "file")], [false; 3]),
        ] {
            let (config, left_out) = of_file(pairs);
            assert_eq!(
                scopes.map(|scope| config.deferred_errors.check(scope).is_err()),
                rejected,
                "{pairs:?}"
            );
            assert_eq!(left_out, [""; 0]);
        }
    }

    #[test]
    fn custom_ssl_engine_factory_is_rejected_only_if_tls_is_used() {
        let key = "ssl.engine.factory.class";
        let check =
            |protocol| of_file(&[("security.protocol", protocol), (key, "a.Mine")]).0.check_connections();
        assert_eq!(check("SASL_PLAINTEXT"), Ok(()));
        assert!(check("sasl_ssl").unwrap_err().to_string().starts_with(key));
    }

    #[test]
    fn assigning_the_security_properties_changes_no_other() {
        let (mut config, _) = of_file(&[
            ("retries", "0"),
            ("partitioner.ignore.keys", "true"),
            ("allow.auto.create.topics", "true"),
            ("exclude.internal.topics", "false"),
            ("linger.ms", "many"),
        ]);
        let (other, _) = of_file(&[("security.protocol", "SSL"), ("retries", "7"), ("check.crcs", "maybe")]);

        config.security = other.security;

        assert_eq!(config.security.protocol(), "SSL");
        assert_eq!(config.retries, 0);
        assert!(config.partitioner_ignore_keys);
        assert!(config.allow_auto_create_topics);
        assert!(!config.exclude_internal_topics);
        assert!(config.deferred_errors.check(Scope::Producer).is_err());
        assert_eq!(config.deferred_errors.check(Scope::Consumer), Ok(()));
    }

    #[test]
    fn set_security_replaces_deferred_tls_errors() {
        let tls = ("security.protocol", "SSL");
        let mut config = Config::default();

        config.set_security(of_file(&[tls, ("ssl.engine.factory.class", "a.Mine")]).0.security);
        assert!(config.check_connections().is_err());

        config.set_security(of_file(&[tls]).0.security);
        assert_eq!(config.check_connections(), Ok(()));
    }

    #[test]
    fn an_unsupported_setting_in_a_file_causes_a_warning() {
        for pairs in [
            &[("interceptor.classes", "a.Mine")][..],
            &[("send.buffer.bytes", "1"), ("metrics.num.samples", "2")],
            &[("retries", "0"), ("transactional.id", "a")],
            &[("enable.idempotence", "true"), ("acks", "1")],
            &[("config.providers", "env, file"), ("group.id", "${file:a:b}")],
            &[("sasl.login.class", "a.Mine"), ("security.protocol", "SASL_SSL")],
        ] {
            let (config, warnings) = of_file(pairs);
            assert!(warnings.len() == 1 && warnings[0].starts_with(pairs[0].0), "{warnings:?}");
            assert_eq!(config.check_connections().and(config.deferred_errors.check(Scope::Producer)), Ok(()));
        }
    }

    #[test]
    fn unsupported_invalid_and_conflicting_properties_are_rejected() {
        let mut config = Config::default();
        for key in ["interceptor.classes", "key.serializer"] {
            assert_eq!(config.set(key, "Mine"), Err(ConfigError::UnknownKey(key.to_owned())));
        }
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
