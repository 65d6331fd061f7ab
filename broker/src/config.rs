//! The configuration of a broker: values that are fixed at startup, and settings that can change at run time.
//!
//! `metadata::config` defines the properties, their defaults and their precedence. The broker computes typed
//! values once for each configuration change, never for each request.

pub(crate) mod advertised;
pub(crate) mod certificates;

use std::sync::Arc;

use coordinator::group::{Assignor, ConsumerSettings, GroupConfig, ShareSettings, StreamsSettings};
use coordinator::share::ShareStateConfig;
use coordinator::transaction::TransactionConfig;
pub(crate) use metadata::config::BrokerConfig as BrokerSettings;
use metadata::config::authorizer::AuthorizerSettings;
use metadata::config::response::{build, results};
use metadata::config::{ConfigError, Layers, NoOverrides, Overrides, StaticConfig, TopicConfig};
use metadata::image::{ConfigResource, MetadataImage};
use net::client::ClientSecurity;
use net::{MemoryBudget, Protection};
use protocol::batch::TimestampType;
use protocol::compress::Codec;
use protocol::messages::describe_configs_response::DescribeConfigsResult;
use protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use storage::validate::{CompressionType, DEFAULT_MAX_DECOMPRESSED_BYTES, ValidateArgs};
use storage::{AppendOrigin, LogConfig, TopicPartition};
use uuid::Uuid;

use self::certificates::{ListenerStores, SourceTls};
use crate::limits::connections::Capacity;
pub use metadata::config::ReservedSpace;

/// A listener of the broker.
#[derive(Clone, Debug)]
pub struct ListenerConfig {
    /// The name, in upper case.
    pub name: String,
    /// The host to bind. Empty means all addresses.
    pub host: String,
    /// The port to bind. 0 means any free port. After the bind, this is the real port.
    pub port: u16,
    /// The advertised host and port. Port 0 means the bound port. `None` if this listener is not advertised.
    pub advertised: Option<(String, u16)>,
    /// Whether to advertise the address that the client connected to, instead of `advertised`
    /// ([`crate::connection_state::address`]).
    pub advertises_reached: bool,
    /// PLAINTEXT 0, SSL 1, SASL_PLAINTEXT 2, SASL_SSL 3.
    pub security_protocol: i16,
    /// The listener's TLS and SASL settings.
    pub protection: Protection,
}

/// The configuration that a broker starts with.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// `node.id`.
    pub node_id: i32,
    /// The cluster id from meta.properties.
    pub cluster_id: String,
    /// The random id of this process.
    pub incarnation_id: Uuid,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The listeners for clients.
    pub listeners: Vec<ListenerConfig>,
    /// The name of the listener for connections between brokers.
    pub inter_broker_listener: String,
    /// The authorizer's settings. If `None`, all requests are allowed.
    pub authorizer: Option<AuthorizerSettings>,
    /// The security settings for connections to other brokers.
    pub to_brokers: ClientSecurity,
    /// The node's keystores and truststores, which can be reloaded at run time.
    pub stores: Vec<ListenerStores>,
    /// The certificates for the connections to the metadata source, unless they belong to a listener.
    pub source_tls: Option<SourceTls>,
    /// The static properties that the node was started with.
    pub properties: Arc<StaticConfig>,
    /// The limits of the machine.
    pub capacity: Capacity,
    /// The memory for requests in flight. The other roles of the node share it.
    pub memory: Arc<MemoryBudget>,
    /// The log directory options that Kafka's properties do not cover.
    pub log_dirs: LogDirOptions,
    /// `auto.create.topics.wait.enable`: whether a request that auto-creates a topic waits until the topic is
    /// ready. Under `dev`, the cluster-wide value overrides it.
    pub waits_for_auto_created_topics: bool,
}

/// Details of the log directories that a broker needs at startup. The opened directories themselves are
/// passed to the broker separately.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct LogDirOptions {
    /// The absolute paths of the `log.dirs` that could not be opened. They are treated as offline.
    pub unreadable: Vec<String>,
    /// `log.dir.reserved.space`.
    pub reserved_space: ReservedSpace,
}

/// The identity that this broker uses for requests to other brokers.
#[derive(Clone)]
pub(crate) struct PeerIdentity {
    pub(crate) node_id: i32,
    /// The security settings for connections to other brokers.
    pub(crate) security: ClientSecurity,
}

impl BrokerConfig {
    /// The identity that this broker uses for requests to other brokers.
    pub(crate) fn peer_identity(&self) -> PeerIdentity {
        PeerIdentity { node_id: self.node_id, security: self.to_brokers.clone() }
    }

    /// The names of the listeners.
    pub(crate) fn listener_names(&self) -> Vec<String> {
        self.listeners.iter().map(|listener| listener.name.clone()).collect()
    }
}

/// The throttled replicas of a topic (`leader.replication.throttled.replicas`
/// and `follower.replication.throttled.replicas`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ThrottledReplicas {
    /// No replica is throttled.
    #[default]
    None,
    /// All replicas are throttled (`*`).
    All,
    /// The throttled replicas, as pairs of partition index and broker id.
    Some(Vec<(i32, i32)>),
}

impl ThrottledReplicas {
    /// Parses the items of the property's value.
    pub(crate) fn parse(items: &[String]) -> Self {
        if items.iter().any(|item| item == "*") {
            return Self::All;
        }
        let replica = |item: &String| {
            let (partition, broker) = item.split_once(':')?;
            Some((partition.parse().ok()?, broker.parse().ok()?))
        };
        match items.iter().filter_map(replica).collect::<Vec<_>>() {
            replicas if replicas.is_empty() => Self::None,
            replicas => Self::Some(replicas),
        }
    }

    /// Whether the replica of `partition` on `broker` is throttled.
    pub(crate) fn has(&self, partition: i32, broker: i32) -> bool {
        match self {
            Self::None => false,
            Self::All => true,
            Self::Some(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}

/// The settings of one topic.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TopicSettings {
    pub(crate) topic: TopicConfig,
    /// The settings for the log.
    pub(crate) log: Arc<LogConfig>,
    /// `replica.lag.time.max.ms`: a follower that lags longer leaves the ISR.
    pub(crate) replica_lag_max_ms: i64,
    /// The replicas whose replication traffic is throttled while they are leaders.
    pub(crate) leader_throttled: ThrottledReplicas,
    /// The replicas whose replication traffic is throttled while they are followers.
    pub(crate) follower_throttled: ThrottledReplicas,
}

/// Computes settings from the metadata image and the properties of the node.
pub(crate) struct SettingsSource {
    pub(crate) node_id: i32,
    pub(crate) properties: Arc<StaticConfig>,
}

impl SettingsSource {
    pub(crate) fn new(config: &BrokerConfig) -> Self {
        Self { node_id: config.node_id, properties: config.properties.clone() }
    }

    /// Calls `f` with the broker's configuration layers: per-broker, cluster-wide and static.
    pub(crate) fn with_layers<T>(&self, image: &MetadataImage, f: impl FnOnce(&Layers<'_>) -> T) -> T {
        let broker = image.configs.of(&ConfigResource::broker(self.node_id));
        let cluster = image.configs.of(&ConfigResource::cluster_default());
        f(&Layers { broker: &broker, cluster: &cluster, fixed: &self.properties })
    }

    /// The broker's settings.
    pub(crate) fn broker(&self, image: &MetadataImage) -> BrokerSettings {
        self.with_layers(image, BrokerSettings::of)
    }

    /// The settings of a topic.
    pub(crate) fn topic(&self, image: &MetadataImage, topic: &str) -> Arc<TopicSettings> {
        let own = ConfigResource::topic(topic);
        let overrides = image.configs.of(&own);
        let mut settings = self.with_layers(image, |layers| TopicSettings::new(&overrides, layers));

        // Suspend retention and compaction if their settings are uncertain. That is the case if the metadata
        // lacks the topic, broker or cluster-wide configuration, or if one of those has an invalid retention
        // or compaction value. Falling back to defaults could delete records that should be kept.
        let is_unknown =
            |layer| image.gaps.configs.contains(layer) || self.validate_cleanup(image, layer).is_err();
        let layers = [own, ConfigResource::broker(self.node_id), ConfigResource::cluster_default()];
        Arc::make_mut(&mut settings.log).is_cleanup_suspended = layers.iter().any(is_unknown);
        Arc::new(settings)
    }

    /// Validates the stored values of a resource that affect retention or compaction.
    pub(crate) fn validate_cleanup(
        &self,
        image: &MetadataImage,
        resource: &ConfigResource,
    ) -> Result<(), ConfigError> {
        self.properties.validate_cleanup(resource.kind, &image.configs.of(resource))
    }

    /// Handles a DescribeConfigs request.
    pub(crate) fn describe(
        &self,
        image: &MetadataImage,
        request: &DescribeConfigsRequest,
    ) -> DescribeConfigsResponse {
        build(image, self.node_id, &self.properties, net::logging::levels::describe, request)
    }

    /// The results of [`Self::describe`], one at a time.
    pub(crate) fn describe_each(
        &self,
        image: &MetadataImage,
        request: &DescribeConfigsRequest,
    ) -> impl ExactSizeIterator<Item = DescribeConfigsResult> {
        results(image, self.node_id, &self.properties, net::logging::levels::describe, request)
    }

    /// The settings of a topic without overrides. They come from the static properties only.
    pub(crate) fn default_topic(&self) -> TopicSettings {
        TopicSettings::new(&NoOverrides, &Layers::of(&self.properties))
    }

    /// Says whether this broker syncs the topics that do not set `flush.messages`, for the log at startup.
    pub(crate) fn describe_syncs(&self, image: &MetadataImage) -> String {
        let defaults = self.with_layers(image, |layers| TopicConfig::of(&NoOverrides, layers));
        match defaults.flush_messages {
            1 => "Writes are synced to disk before they are acknowledged (log.flush.interval.messages=1)"
                .to_owned(),
            records => format!(
                "Writes are acknowledged before they are synced to disk, so a power loss can lose them \
                 (log.flush.interval.messages={records})"
            ),
        }
    }
}

impl TopicSettings {
    fn new(overrides: &dyn Overrides, layers: &Layers<'_>) -> Self {
        let topic = TopicConfig::of(overrides, layers);
        let broker = BrokerSettings::of(layers);
        Self {
            log: Arc::new(log_config(&topic, &broker)),
            replica_lag_max_ms: broker.replica_lag_time_max_ms,
            leader_throttled: ThrottledReplicas::parse(&topic.leader_replication_throttled_replicas),
            follower_throttled: ThrottledReplicas::parse(&topic.follower_replication_throttled_replicas),
            topic,
        }
    }

    /// The arguments for validating batches that clients produce.
    pub(crate) fn validate_args<'a>(&self, name: &'a TopicPartition, now_ms: i64) -> ValidateArgs<'a> {
        ValidateArgs {
            topic_partition: name,
            origin: AppendOrigin::Client,
            now_ms,
            max_message_bytes: self.log.max_message_bytes,
            compression: self.compression(),
            compacted: self.log.cleanup_compact,
            timestamp_type: match self.topic.message_timestamp_type {
                metadata::config::TimestampType::CreateTime => TimestampType::CreateTime,
                metadata::config::TimestampType::LogAppendTime => TimestampType::LogAppendTime,
            },
            timestamp_before_max_ms: self.topic.message_timestamp_before_max_ms,
            timestamp_after_max_ms: self.topic.message_timestamp_after_max_ms,
            max_decompressed_bytes: DEFAULT_MAX_DECOMPRESSED_BYTES,
            max_decompressed_record_bytes: self
                .topic
                .max_decompressed_message_bytes
                .map_or(usize::MAX, |bytes| bytes.unsigned_abs() as usize),
        }
    }

    fn compression(&self) -> CompressionType {
        let codec = |codec, level| CompressionType::Codec { codec, level };
        match self.topic.compression_type {
            metadata::config::CompressionType::Producer => CompressionType::Producer,
            metadata::config::CompressionType::Uncompressed => codec(Codec::None, None),
            metadata::config::CompressionType::Gzip => {
                codec(Codec::Gzip, Some(self.topic.compression_gzip_level))
            }
            metadata::config::CompressionType::Snappy => codec(Codec::Snappy, None),
            metadata::config::CompressionType::Lz4 => {
                codec(Codec::Lz4, Some(self.topic.compression_lz4_level))
            }
            metadata::config::CompressionType::Zstd => {
                codec(Codec::Zstd, Some(self.topic.compression_zstd_level))
            }
        }
    }

    /// `min.insync.replicas`.
    pub(crate) fn min_insync_replicas(&self) -> usize {
        usize::try_from(self.topic.min_insync_replicas).unwrap_or(1)
    }
}

/// Converts a size. The property's validation ensures that it is not negative.
fn bytes(value: i32) -> u32 {
    u32::try_from(value).unwrap_or(0)
}

fn log_config(topic: &TopicConfig, broker: &BrokerSettings) -> LogConfig {
    LogConfig {
        segment_bytes: bytes(topic.internal_segment_bytes.unwrap_or(topic.segment_bytes)),
        segment_ms: topic.max_segment_ms(),
        segment_jitter_ms: topic.segment_jitter_ms,
        segment_index_bytes: bytes(topic.segment_index_bytes),
        preallocate: topic.preallocate,
        index_interval_bytes: bytes(topic.index_interval_bytes),
        max_message_bytes: bytes(topic.max_message_bytes),
        retention_ms: topic.retention_ms,
        retention_bytes: topic.retention_bytes,
        cleanup_delete: topic.cleanup_policy.delete,
        cleanup_compact: topic.cleanup_policy.compact,
        is_cleanup_suspended: false,
        file_delete_delay_ms: topic.file_delete_delay_ms,
        flush_messages: topic.flush_messages,
        flush_ms: topic.flush_ms,
        producer_id_expiration_ms: i64::from(broker.producer_id_expiration_ms),
        delete_retention_ms: topic.delete_retention_ms,
        min_compaction_lag_ms: topic.min_compaction_lag_ms,
        max_compaction_lag_ms: topic.max_compaction_lag_ms,
        min_cleanable_dirty_permille: (topic.min_cleanable_dirty_ratio * 1000.0) as u32,
    }
}

/// Returns the codec with this id. The property's validation ensures that the id is valid.
pub(crate) fn codec(id: i32) -> Codec {
    u8::try_from(id).ok().and_then(Codec::from_id).unwrap_or_default()
}

/// The settings for the share coordinator.
pub(crate) fn share_state_config(broker: &BrokerSettings) -> ShareStateConfig {
    ShareStateConfig {
        updates_per_snapshot: broker.share_coordinator_snapshot_update_records_per_snapshot,
        write_timeout_ms: broker.share_coordinator_write_timeout_ms.into(),
        partitions: broker.share_coordinator_state_topic_num_partitions,
        codec: codec(broker.share_coordinator_state_topic_compression_codec),
    }
}

/// The settings for the group coordinator. `member_bytes` is the memory for the members of all groups.
pub(crate) fn group_config(broker: &BrokerSettings, member_bytes: usize) -> GroupConfig {
    let count = |n: i32| usize::try_from(n).unwrap_or(0);
    let named = broker.group_consumer_assignors.iter().filter_map(|name| Assignor::by_name(name));
    let assignors: Vec<Assignor> = named.collect();
    let policy = broker.group_consumer_migration_policy.to_ascii_lowercase();

    // The assignment intervals are left at 0 here. They can change at run time, so the metadata applier sets
    // them.
    let consumer = ConsumerSettings {
        assignment_interval_ms: 0,
        max_size: count(broker.group_consumer_max_size),
        assignor: assignors.first().copied().unwrap_or(Assignor::Uniform),
        session_timeout_ms: broker.group_consumer_session_timeout_ms,
        heartbeat_interval_ms: broker.group_consumer_heartbeat_interval_ms,
        pattern_refresh_ms: broker.group_consumer_regex_refresh_interval_ms,
        may_upgrade: ["bidirectional", "upgrade"].contains(&&*policy),
        may_downgrade: ["bidirectional", "downgrade"].contains(&&*policy),
        classic_max_size: count(broker.group_max_size),
    };

    let share = ShareSettings {
        assignment_interval_ms: 0,
        max_size: count(broker.group_share_max_size),
        session_timeout_ms: broker.group_share_session_timeout_ms,
        heartbeat_interval_ms: broker.group_share_heartbeat_interval_ms,
    };

    let streams = StreamsSettings {
        assignment_interval_ms: 0,
        max_size: count(broker.group_streams_max_size),
        session_timeout_ms: broker.group_streams_session_timeout_ms,
        heartbeat_interval_ms: broker.group_streams_heartbeat_interval_ms,
        standby_replicas: broker.group_streams_num_standby_replicas,
        initial_delay_ms: broker.group_streams_initial_rebalance_delay_ms,
        ..GroupConfig::default().streams
    };

    let has_protocol =
        |name: &str| broker.group_coordinator_rebalance_protocols.iter().any(|other| other == name);
    GroupConfig {
        consumer,
        share,
        streams,
        has_consumer_protocol: has_protocol("consumer"),
        has_streams_protocol: has_protocol("streams"),
        assignors,
        min_session_timeout_ms: broker.group_min_session_timeout_ms,
        max_session_timeout_ms: broker.group_max_session_timeout_ms,
        initial_rebalance_delay_ms: broker.group_initial_rebalance_delay_ms,
        max_size: count(broker.group_max_size),
        offset_metadata_max: count(broker.offset_metadata_max_bytes),
        commit_timeout_ms: i64::from(broker.offsets_commit_timeout_ms),
        offsets_retention_ms: i64::from(broker.offsets_retention_minutes) * 60_000,
        retention_check_interval_ms: broker.offsets_retention_check_interval_ms,
        offsets_partitions: broker.offsets_topic_num_partitions,
        offsets_codec: codec(broker.offsets_topic_compression_codec),
        member_bytes,
    }
}

/// The settings for the transaction coordinator.
pub(crate) fn transaction_config(broker: &BrokerSettings) -> TransactionConfig {
    TransactionConfig {
        max_timeout_ms: broker.transaction_max_timeout_ms,
        abort_interval_ms: broker.transaction_abort_timed_out_transaction_cleanup_interval_ms.into(),
        expiry_interval_ms: broker.transaction_remove_expired_transaction_cleanup_interval_ms.into(),
        id_expiration_ms: broker.transactional_id_expiration_ms.into(),
        write_timeout_ms: broker.request_timeout_ms.into(),
        partitions: broker.transaction_state_log_num_partitions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttled_replicas_are_a_list_or_a_wildcard() {
        let parse = |items: &[&str]| {
            ThrottledReplicas::parse(&items.iter().map(|i| (*i).to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(parse(&[]), ThrottledReplicas::None);
        assert!(parse(&["*"]).has(7, 1));
        let some = parse(&["0:1", "2:3"]);
        assert!(some.has(0, 1) && some.has(2, 3) && !some.has(0, 3) && !some.has(1, 1));
    }

    #[test]
    fn invalid_retention_in_any_layer_of_a_topic_suspends_its_cleanup() {
        let source = SettingsSource { node_id: 1, properties: Arc::default() };
        for (resource, key, is_suspended) in [
            (ConfigResource::topic("t"), "retention.ms", true),
            (ConfigResource::broker(1), "log.retention.ms", true),
            (ConfigResource::cluster_default(), "log.retention.ms", true),
            (ConfigResource::topic("other"), "retention.ms", false),
            (ConfigResource::broker(2), "log.retention.ms", false),
        ] {
            let mut image = MetadataImage::empty();
            image.configs.resources.entry(resource).or_default().insert(key.to_owned(), "forever".to_owned());
            assert_eq!(source.topic(&image, "t").log.is_cleanup_suspended, is_suspended);
        }
    }
}
