//! The keys of brokers and controllers, except those for security.
//!
//! Names, types and defaults are those of Apache Kafka 4.4. Within each area, keys are sorted by name.

use super::super::def::{Check, ConfigDef, boolean, class, double, int, list, long, short, string};
use super::super::field::keys;
use super::super::reserved_space::ReservedSpace;
use super::{
    BUFFERS, CLASSES, CLEANUP_POLICIES, COMPRESSION_TYPES, THREADS, TIERED_STORAGE, TIMESTAMP_TYPES,
};

/// The keys with another default on a node whose data does not outlive its process.
pub(super) const WITH_TEMPORARY_DATA: &[ConfigDef] = &[
    boolean("feature.accept.outdated.upgrades").own().or("true").does(OUTDATED_UPGRADES),
    long("log.flush.interval.messages")
        .or("9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .does("Default for the topic property flush.messages."),
];

const OUTDATED_UPGRADES: &str = "Whether a request to upgrade to metadata.version 4.1 or share.version 1 succeeds without \
                                 effect if the level is already higher. Apache Kafka rejects it. Enabled in dev without --data.";

keys! {
/// The effective configuration of a broker or controller. Addresses, voters and directories are in `NodeConfig`.
pub struct BrokerConfig;

const KEYS = [
    // Keys that only minikafka has.
    boolean("advertise.reached.address").own().or("false")
        .does("Whether a listener without an advertised host advertises the address that the client connected to, \
               instead of the host name. Enabled in the container image.")
        => advertise_reached_address: bool,
    boolean("auto.create.topics.wait.enable").own().or("true")
        .does("Whether a request that auto-creates a topic gets its response when the topic is ready. If false, the first \
               response has a retriable error, as in Apache Kafka.")
        => auto_create_topics_wait_enable: bool,
    long("certificate.reload.interval.ms").own().or("5000").at_least(0)
        .does("How often to check the keystore and truststore files, including those read by config providers, \
               and reload them if they have changed. Disabled if 0.")
        => certificate_reload_interval_ms: i64,
    boolean("feature.accept.outdated.upgrades").own().or("false").does(OUTDATED_UPGRADES)
        => feature_accept_outdated_upgrades: bool,
    long("log.check.bytes.per.second").own().or("8388608").at_least(1024)
        .does("How fast the background check for damaged records reads each log directory.")
        => log_check_bytes_per_second: i64,
    long("log.check.interval.ms").own().or("604800000").at_least(0)
        .does("How often the background check for damaged records reads all logs. Disabled if 0.")
        => log_check_interval_ms: i64,
    string("log.dir.reserved.space").own().or("0").check(Check::ReservedSpace)
        .does("The free space to reserve in each log directory, in bytes or as a percentage of the volume, such as 5%. \
               Below it, only internal topics take records, and producers get a retriable error. Disabled if 0.")
        => log_dir_reserved_space: ReservedSpace,
    long("memory.limit.bytes").own().at_least(32 << 20)
        .does("The memory that the process may use, which all brokers of dev share. If unset, it is the container's limit, or else \
               the machine's memory.")
        => memory_limit_bytes: Option<i64>,
    string("metrics.listener").own()
        .does("Comma-separated addresses that serve /metrics and /health: http://host:port or unix:/path. Disabled if unset.")
        => metrics_listener: Option<String>,
    boolean("recreate.lost.partitions").own().or("false")
        .does("In ZooKeeper mode, whether a broker starts although it has lost the disk with the only in-sync replica of a \
               partition. The partition continues with the records of its other replicas, or empty. Set it for one start.")
        => recreate_lost_partitions: bool,

    // Keys of the process itself: roles, quorum, metadata log, listeners, and limits for the network and for
    // requests.
    string("advertised.listeners").shown_as_list()
        .does("Addresses that clients and other nodes use to connect, one per listener. Defaults to \
               listeners."),
    int("background.threads").or("10").at_least(1).cluster_wide().idle(THREADS),
    int("broker.heartbeat.interval.ms").or("2000")
        .does("How often the broker sends a heartbeat to the controller.")
        => broker_heartbeat_interval_ms: i32,
    int("broker.id").or("-1").does("Older name for node.id."),
    string("broker.rack")
        .does("The broker's rack. Replicas are spread across racks, and consumers can fetch from their \
               own rack.")
        => broker_rack: Option<String>,
    int("broker.session.timeout.ms").or("9000")
        .does("How long the controller waits for a heartbeat before it fences the broker and elects new \
               leaders.")
        => broker_session_timeout_ms: i32,
    list("config.providers").newer().or("").cluster_wide()
        .does_at_start("Config providers that resolve placeholders such as ${env:NAME}."),
    long("connections.max.idle.ms").or("600000")
        .does("How long a connection can be idle before it is closed. A negative value disables the limit.")
        => connections_max_idle_ms: i64,
    boolean("controlled.shutdown.enable").or("true")
        .does("Whether a stopping broker hands over leadership before it closes its connections. If \
               false, a KRaft broker does so just afterwards.")
        => controlled_shutdown_enable: bool,
    string("controller.listener.names").shown_as_list()
        .does("Names of the controller's listeners. Brokers connect to the first one."),
    int("controller.quorum.append.linger.ms").or("25").at_least(0),
    boolean("controller.quorum.auto.join.enable").newer().or("false")
        .does("Whether a controller automatically joins a dynamic quorum as a voter.")
        => quorum_auto_join_enable: bool,
    list("controller.quorum.bootstrap.servers").or("").check(Check::BootstrapServers)
        .does("Controllers used to discover the quorum, as host:port."),
    int("controller.quorum.election.backoff.max.ms").or("1000").at_least(0)
        .does("Maximum backoff before a new controller election.")
        => quorum_election_backoff_max_ms: i32,
    int("controller.quorum.election.timeout.ms").or("1000").at_least(0)
        .does("How long a candidate waits for votes before it starts a new election.")
        => quorum_election_timeout_ms: i32,
    int("controller.quorum.fetch.max.bytes").newer().or("1048576").at_least(1)
        .does("Maximum size of the metadata records that a node requests in one fetch. The response has \
               at least one batch.")
        => quorum_fetch_max_bytes: i32,
    int("controller.quorum.fetch.snapshot.max.bytes").newer().or("1048576").at_least(1)
        .does("Maximum size of the part of a metadata snapshot that a node requests at once.")
        => quorum_fetch_snapshot_max_bytes: i32,
    int("controller.quorum.fetch.timeout.ms").or("2000").at_least(0)
        .does("How long a node waits for a fetch response from the active controller before it looks for \
               a new leader.")
        => quorum_fetch_timeout_ms: i32,
    int("controller.quorum.request.timeout.ms").or("2000").at_least(0)
        .does("Timeout for Raft requests to a controller, counted from the last byte received.")
        => quorum_request_timeout_ms: i32,
    int("controller.quorum.retry.backoff.ms").or("20").at_least(0)
        .does("Backoff before a failed request between controllers is retried.")
        => quorum_retry_backoff_ms: i32,
    list("controller.quorum.voters").or("").check(Check::Voters)
        .does("Voters of a static quorum, as id@host:port."),
    int("controller.socket.timeout.ms").or("30000")
        .does("Timeout for requests between the controller and brokers in ZooKeeper mode."),
    string("early.start.listeners").shown_as_list(),
    int("initial.broker.registration.timeout.ms").or("60000")
        .does("How long a starting broker tries to register with the controller before it exits.")
        => initial_broker_registration_timeout_ms: i32,
    string("inter.broker.listener.name").does("Listener used for connections between brokers."),
    string("listener.security.protocol.map")
        .or("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT").per_broker()
        .does_at_start("Security protocol of each listener, as NAME:PROTOCOL."),
    string("listeners").shown_as_list().or("PLAINTEXT://:9092").per_broker()
        .does_at_start("Addresses to listen on, as NAME://host:port. Omit the host to listen on all \
               interfaces."),
    int("max.connection.creation.rate").or("2147483647").at_least(0).at_least_while_running(1).cluster_wide()
        .does("Maximum number of new connections per second. Additional connections are delayed.")
        => max_connection_creation_rate: i32,
    int("max.connections").or("2147483647").at_least(0).at_least_while_running(1).cluster_wide()
        .does("Maximum number of connections, across all listeners.")
        => max_connections: i32,
    int("max.connections.per.ip").or("2147483647").at_least(0).cluster_wide()
        .does("Maximum number of connections from one IP address.")
        => max_connections_per_ip: i32,
    string("max.connections.per.ip.overrides").or("").check(Check::PerIpOverrides).cluster_wide()
        .does("Per-host overrides of max.connections.per.ip, as host:count.")
        => max_connections_per_ip_overrides: String,
    int("max.incremental.fetch.session.cache.slots").or("1000").at_least(0)
        .does("Maximum number of incremental fetch sessions, which let clients omit unchanged partitions \
               from a fetch.")
        => max_incremental_fetch_session_cache_slots: i32,
    int("max.request.partition.size.limit").or("2000").at_least(1)
        .does("Maximum number of partitions in a DescribeTopicPartitions response.")
        => max_request_partition_size_limit: i32,
    string("metadata.log.dir")
        .does("Directory for the metadata log. Defaults to the first entry of log.dirs."),
    long("metadata.log.max.record.bytes.between.snapshots").or("20971520").at_least(1)
        .does("Bytes of new metadata records that trigger a snapshot.")
        => metadata_log_max_record_bytes_between_snapshots: i64,
    long("metadata.log.max.snapshot.interval.ms").or("3600000").at_least(0)
        .does("Maximum time between snapshots if there is new metadata; 0 disables time-based snapshots.")
        => metadata_log_max_snapshot_interval_ms: i64,
    int("metadata.log.segment.bytes").or("1073741824").at_least(8_388_608)
        .does("Size at which the metadata log rolls a new segment.")
        => metadata_log_segment_bytes: i32,
    long("metadata.log.segment.ms").or("604800000")
        .does("Age at which the metadata log rolls a new segment.")
        => metadata_log_segment_ms: i64,
    int("metadata.max.idle.interval.ms").or("500").at_least(0)
        .does("How often an idle controller writes a no-op record. It writes none unless this is set explicitly, \
               to more than 0.")
        => metadata_max_idle_interval_ms: i32,
    long("metadata.max.retention.bytes").or("104857600")
        .does("Combined size of metadata segments and snapshots above which the oldest are deleted.")
        => metadata_max_retention_bytes: i64,
    long("metadata.max.retention.ms").or("604800000")
        .does("How long metadata segments and snapshots are kept.")
        => metadata_max_retention_ms: i64,
    int("node.id").at_least(0).does("The node's ID, which must be unique in the cluster."),
    int("num.io.threads").or("8").at_least(1).cluster_wide().idle(THREADS),
    int("num.network.threads").or("3").at_least(1).cluster_wide().idle(THREADS),
    list("process.roles").list_of(&["broker", "controller"])
        .does("The node's roles in KRaft mode: broker, controller, or both."),
    long("queued.max.request.bytes").or("-1")
        .does("Memory limit for in-flight requests. -1 means a quarter of the memory available to the \
               process.")
        => queued_max_request_bytes: i64,
    int("queued.max.requests").or("500").at_least(1),
    int("request.timeout.ms").or("30000").does("Timeout for the broker's requests to the controller.")
        => request_timeout_ms: i32,
    long("socket.connection.setup.timeout.max.ms").or("30000")
        .does("Limit for socket.connection.setup.timeout.ms, which doubles each time that it expires.")
        => socket_connection_setup_timeout_max_ms: i64,
    long("socket.connection.setup.timeout.ms").or("10000")
        .does("Timeout for each step of opening a connection to another node: TCP, TLS and SASL.")
        => socket_connection_setup_timeout_ms: i64,
    int("socket.listen.backlog.size").or("50").at_least(1),
    int("socket.receive.buffer.bytes").or("102400"),
    int("socket.request.max.bytes").or("104857600").at_least(1)
        .does("Maximum size of a request.")
        => socket_request_max_bytes: i32,
    int("socket.send.buffer.bytes").or("102400"),
    boolean("unstable.api.versions.enable").or("false").internal(),
    boolean("unstable.feature.versions.enable").or("false").internal(),

    // Keys of logs: directories, segments, retention, flushing, compaction, compression, tiered storage.
    int("compression.gzip.level").or("-1").check(Check::GzipLevel).cluster_wide()
        .does("Default for the topic property compression.gzip.level."),
    int("compression.lz4.level").or("9").between(1, 17).cluster_wide()
        .does("Default for the topic property compression.lz4.level."),
    string("compression.type").or("producer").one_of(COMPRESSION_TYPES).cluster_wide()
        .does("Default for the topic property compression.type."),
    int("compression.zstd.level").or("3").between(-131_072, 22).cluster_wide()
        .does("Default for the topic property compression.zstd.level."),
    list("cordoned.log.dirs").newer().or("").per_broker()
        .does("Log directories in which no new replicas are placed, or * for all of them.")
        => cordoned_log_dirs: Vec<String>,
    boolean("follower.fetch.last.tiered.offset.enable").newer().or("false").cluster_wide()
        .idle(TIERED_STORAGE),
    long("log.cleaner.backoff.ms").or("15000").at_least(0).cluster_wide()
        .does("How long the log cleaner sleeps when no log needs compaction.")
        => log_cleaner_backoff_ms: i64,
    long("log.cleaner.dedupe.buffer.size").or("134217728").cluster_wide()
        .does("Memory for deduplicating keys during compaction, shared by all cleaner threads. The default is \
               lower if the node has little memory.")
        => log_cleaner_dedupe_buffer_size: i64,
    long("log.cleaner.delete.retention.ms").or("86400000").at_least(0).cluster_wide()
        .does("Default for the topic property delete.retention.ms."),
    boolean("log.cleaner.enable").or("true")
        .does("Whether the log cleaner runs. Without it, no topic is compacted.")
        => log_cleaner_enable: bool,
    double("log.cleaner.io.buffer.load.factor").or("0.9").cluster_wide()
        .does("How full the deduplication buffer can get. A higher value fits more keys but is slower.")
        => log_cleaner_io_buffer_load_factor: f64,
    int("log.cleaner.io.buffer.size").or("524288").at_least(0).cluster_wide()
        .idle("the buffers for compaction grow as needed"),
    double("log.cleaner.io.max.bytes.per.second").or("1.7976931348623157E308").cluster_wide()
        .does("Limit on the log cleaner's combined read and write rate, across all logs.")
        => log_cleaner_io_max_bytes_per_second: f64,
    long("log.cleaner.max.compaction.lag.ms").or("9223372036854775807").at_least(1).cluster_wide()
        .does("Default for the topic property max.compaction.lag.ms."),
    double("log.cleaner.min.cleanable.ratio").or("0.5").between(0, 1).cluster_wide()
        .does("Default for the topic property min.cleanable.dirty.ratio."),
    long("log.cleaner.min.compaction.lag.ms").or("0").at_least(0).cluster_wide()
        .does("Default for the topic property min.compaction.lag.ms."),
    int("log.cleaner.threads").or("1").at_least(0).cluster_wide()
        .does("Number of logs that can be compacted in parallel.")
        => log_cleaner_threads: i32,
    list("log.cleanup.policy").or("delete").list_of(CLEANUP_POLICIES).cluster_wide()
        .does("Default for the topic property cleanup.policy."),
    string("log.dir").shown_as_list().or("/tmp/kafka-logs")
        .does("Directory for partition data, used if log.dirs is not set. Outside of the container images, the default \
               is ${kafka.home}/data/kafka-logs."),
    long("log.dir.failure.timeout.ms").or("30000"),
    string("log.dirs").shown_as_list().does("Comma-separated directories for partition data."),
    long("log.flush.interval.messages").or("1").at_least(1).cluster_wide()
        .does("Default for the topic property flush.messages. Kafka's default is 9223372036854775807."),
    long("log.flush.interval.ms").cluster_wide().does("Default for the topic property flush.ms."),
    int("log.flush.offset.checkpoint.interval.ms").or("60000").at_least(0)
        .does("Longest time between checkpoints of the recovery points, which shorten recovery after a \
               crash. They are also checkpointed with the high watermarks.")
        => log_flush_offset_checkpoint_interval_ms: i32,
    long("log.flush.scheduler.interval.ms").or("9223372036854775807")
        .does("Default for the topic property flush.ms if log.flush.interval.ms is not set."),
    int("log.flush.start.offset.checkpoint.interval.ms").or("60000").at_least(0)
        .does("How often log start offsets are checkpointed.")
        => log_flush_start_offset_checkpoint_interval_ms: i32,
    int("log.index.interval.bytes").or("4096").at_least(0).cluster_wide()
        .does("Default for the topic property index.interval.bytes."),
    int("log.index.size.max.bytes").or("10485760").at_least(4).cluster_wide()
        .does("Default for the topic property segment.index.bytes."),
    long("log.initial.task.delay.ms").or("30000").at_least(0).internal()
        .does("Delay between startup and the first retention check.")
        => log_initial_task_delay_ms: i64,
    long("log.local.retention.bytes").or("-2").at_least(-2).cluster_wide().idle(TIERED_STORAGE),
    long("log.local.retention.ms").or("-2").at_least(-2).cluster_wide().idle(TIERED_STORAGE),
    long("log.message.timestamp.after.max.ms").or("3600000").at_least(0).cluster_wide()
        .does("Default for the topic property message.timestamp.after.max.ms."),
    long("log.message.timestamp.before.max.ms").or("9223372036854775807").at_least(0).cluster_wide()
        .does("Default for the topic property message.timestamp.before.max.ms."),
    string("log.message.timestamp.type").or("CreateTime").one_of(TIMESTAMP_TYPES).cluster_wide()
        .does("Default for the topic property message.timestamp.type."),
    boolean("log.preallocate").or("false").cluster_wide().does("Default for the topic property preallocate."),
    long("log.remote.copy.lag.bytes").newer().or("-1").at_least(-1).cluster_wide().idle(TIERED_STORAGE),
    long("log.remote.copy.lag.ms").newer().or("0").at_least(-1).cluster_wide().idle(TIERED_STORAGE),
    long("log.retention.bytes").or("-1").cluster_wide()
        .does("Default for the topic property retention.bytes."),
    long("log.retention.check.interval.ms").or("300000").at_least(1)
        .does("How often the broker looks for segments that exceed the retention time or size.")
        => log_retention_check_interval_ms: i64,
    int("log.retention.hours").or("168")
        .does("Default for the topic property retention.ms, in hours. log.retention.ms and \
               log.retention.minutes override it."),
    int("log.retention.minutes")
        .does("Default for the topic property retention.ms, in minutes. log.retention.ms overrides it."),
    long("log.retention.ms").cluster_wide().does("Default for the topic property retention.ms."),
    int("log.roll.hours").or("168").at_least(1)
        .does("Default for the topic property segment.ms, in hours. log.roll.ms overrides it."),
    int("log.roll.jitter.hours").or("0").at_least(0)
        .does("Default for the topic property segment.jitter.ms, in hours. log.roll.jitter.ms overrides it."),
    long("log.roll.jitter.ms").cluster_wide().does("Default for the topic property segment.jitter.ms."),
    long("log.roll.ms").cluster_wide().does("Default for the topic property segment.ms."),
    int("log.segment.bytes").or("1073741824").at_least(1_048_576).cluster_wide()
        .does("Default for the topic property segment.bytes."),
    long("log.segment.delete.delay.ms").or("60000").at_least(0).cluster_wide()
        .does("Default for the topic property file.delete.delay.ms."),
    int("max.decompressed.message.bytes").newer().or("2147483639").between(1, 2_147_483_639).cluster_wide()
        .does("Default for the topic property max.decompressed.message.bytes."),
    int("message.max.bytes").or("1048588").at_least(0).cluster_wide()
        .does("Default for the topic property max.message.bytes."),
    int("num.recovery.threads.per.data.dir").or("2").at_least(1).cluster_wide().idle(THREADS),
    int("num.replica.alter.log.dirs.threads"),
    int("remote.fetch.max.wait.ms").or("500").at_least(1).cluster_wide().idle(TIERED_STORAGE),
    long("remote.list.offsets.request.timeout.ms").or("30000").at_least(1).cluster_wide()
        .idle(TIERED_STORAGE),
    long("remote.log.index.file.cache.total.size.bytes").or("1073741824").at_least(1).cluster_wide()
        .idle(TIERED_STORAGE),
    int("remote.log.manager.copier.thread.pool.size").or("10").at_least(1).cluster_wide()
        .idle(TIERED_STORAGE),
    long("remote.log.manager.copy.max.bytes.per.second").or("9223372036854775807").at_least(1).cluster_wide()
        .idle(TIERED_STORAGE),
    int("remote.log.manager.copy.quota.window.num").or("11").at_least(1),
    int("remote.log.manager.copy.quota.window.size.seconds").or("1").at_least(1),
    int("remote.log.manager.expiration.thread.pool.size").or("10").at_least(1).cluster_wide()
        .idle(TIERED_STORAGE),
    long("remote.log.manager.fetch.max.bytes.per.second").or("9223372036854775807").at_least(1)
        .cluster_wide().idle(TIERED_STORAGE),
    int("remote.log.manager.fetch.quota.window.num").or("11").at_least(1),
    int("remote.log.manager.fetch.quota.window.size.seconds").or("1").at_least(1),
    int("remote.log.manager.follower.thread.pool.size").newer().or("2").at_least(1).cluster_wide()
        .idle(TIERED_STORAGE),
    long("remote.log.manager.task.interval.ms").or("30000").at_least(1),
    int("remote.log.manager.thread.pool.size").or("2").at_least(1),
    int("remote.log.metadata.custom.metadata.max.bytes").or("128").at_least(0),
    string("remote.log.metadata.manager.class.name")
        .or("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager")
        .check(Check::NonEmpty),
    string("remote.log.metadata.manager.class.path"),
    string("remote.log.metadata.manager.impl.prefix").or("rlmm.config.").check(Check::NonEmpty),
    string("remote.log.metadata.manager.listener.name").check(Check::NonEmpty),
    int("remote.log.reader.max.pending.tasks").or("100").at_least(1),
    int("remote.log.reader.threads").or("10").at_least(1).cluster_wide().idle(TIERED_STORAGE),
    string("remote.log.storage.manager.class.name").check(Check::NonEmpty),
    string("remote.log.storage.manager.class.path"),
    string("remote.log.storage.manager.impl.prefix").or("rsm.config.").check(Check::NonEmpty),
    boolean("remote.log.storage.system.enable").or("false"),

    // Keys of replication, topic defaults, quotas and metrics.
    class("alter.config.policy.class.name"),
    int("alter.log.dirs.replication.quota.window.num").or("11").at_least(1)
        .does("Number of samples used to measure the rate of moves between log directories.")
        => alter_log_dirs_replication_quota_window_num: i32,
    int("alter.log.dirs.replication.quota.window.size.seconds").or("1").at_least(1)
        .does("Duration of each sample for moves between log directories.")
        => alter_log_dirs_replication_quota_window_size_seconds: i32,
    boolean("auto.create.topics.enable").or("true")
        .does("Whether a missing topic is created when a client requests its metadata.")
        => auto_create_topics_enable: bool,
    boolean("auto.leader.rebalance.enable").or("true")
        .does("Whether leadership moves back to the preferred replica once it is in sync again.")
        => auto_leader_rebalance_enable: bool,
    class("client.quota.callback.class"),
    int("controller.quota.window.num").or("11").at_least(1)
        .does("Number of samples used for the controller_mutation_rate quota.")
        => controller_quota_window_num: i32,
    int("controller.quota.window.size.seconds").or("1").at_least(1)
        .does("Duration of each sample for the controller_mutation_rate quota.")
        => controller_quota_window_size_seconds: i32,
    class("create.topic.policy.class.name"),
    int("default.replication.factor").or("1").does("Default replication factor for new topics.")
        => default_replication_factor: i32,
    int("delete.records.purgatory.purge.interval.requests").or("1"),
    boolean("delete.topic.enable").or("true").does("Whether topics can be deleted.")
        => delete_topic_enable: bool,
    int("fetch.max.bytes").or("57671680").at_least(1024)
        .does("Maximum size of a fetch response, even if the client requests more.")
        => fetch_max_bytes: i32,
    int("fetch.purgatory.purge.interval.requests").or("1000"),
    int("kafka.metrics.polling.interval.secs").or("10").at_least(1),
    list("kafka.metrics.reporters").or(""),
    long("leader.imbalance.check.interval.seconds").or("300").at_least(1)
        .does("How often the controller looks for partitions that are not led by their preferred replica.")
        => leader_imbalance_check_interval_seconds: i64,
    list("metric.reporters").or("org.apache.kafka.common.metrics.JmxReporter").cluster_wide().lacks(CLASSES),
    int("metrics.num.samples").or("2").at_least(1),
    string("metrics.recording.level").or("INFO"),
    long("metrics.sample.window.ms").or("30000").at_least(1),
    int("min.insync.replicas").or("1").at_least(1).cluster_wide()
        .does("Default for the topic property min.insync.replicas."),
    int("num.partitions").or("1").at_least(1).does("Default number of partitions for new topics.")
        => num_partitions: i32,
    int("num.replica.fetchers").or("1").cluster_wide()
        .idle("a broker uses one connection per leader and log directory"),
    int("producer.purgatory.purge.interval.requests").or("1000"),
    int("quota.window.num").or("11").at_least(1)
        .does("Number of samples used for client quotas and connection rates.")
        => quota_window_num: i32,
    int("quota.window.size.seconds").or("1").at_least(1)
        .does("Duration of each sample for client quotas and connection rates.")
        => quota_window_size_seconds: i32,
    int("replica.fetch.backoff.ms").or("1000").at_least(0)
        .does("How long a follower waits before it retries a failed fetch.")
        => replica_fetch_backoff_ms: i32,
    int("replica.fetch.max.bytes").or("1048576").at_least(0)
        .does("Maximum bytes per partition in a follower's fetch. If unset, a follower that is behind on a long link asks for more.")
        => replica_fetch_max_bytes: i32,
    int("replica.fetch.min.bytes").or("1").does("Minimum bytes that a follower's fetch waits for.")
        => replica_fetch_min_bytes: i32,
    int("replica.fetch.response.max.bytes").or("10485760").at_least(0)
        .does("Maximum bytes in a follower's fetch, across all partitions. The default is lower if the node \
               has little memory.")
        => replica_fetch_response_max_bytes: i32,
    int("replica.fetch.wait.max.ms").or("500").does("How long a follower's fetch waits for new records.")
        => replica_fetch_wait_max_ms: i32,
    long("replica.high.watermark.checkpoint.interval.ms").or("5000")
        .does("How often high watermarks are checkpointed.")
        => replica_high_watermark_checkpoint_interval_ms: i64,
    long("replica.lag.time.max.ms").or("30000")
        .does("How long a follower can lag behind the leader before it is removed from the ISR.")
        => replica_lag_time_max_ms: i64,
    string("replica.selector.class")
        .does("Selects the replica that consumers fetch from: the leader by default, or one in their \
               rack with Kafka's RackAwareReplicaSelector.")
        => replica_selector_class: Option<String>,
    int("replica.socket.receive.buffer.bytes").or("65536"),
    int("replica.socket.timeout.ms").or("30000")
        .does("Timeout for a follower's fetch requests, counted from the last byte received.")
        => replica_socket_timeout_ms: i32,
    int("replication.quota.window.num").or("11").at_least(1)
        .does("Number of samples used for replication throttling.")
        => replication_quota_window_num: i32,
    int("replication.quota.window.size.seconds").or("1").at_least(1)
        .does("Duration of each sample for replication throttling.")
        => replication_quota_window_size_seconds: i32,
    int("telemetry.max.bytes").or("1048576").at_least(1),
    boolean("unclean.leader.election.enable").or("false").cluster_wide()
        .does("Default for the topic property unclean.leader.election.enable."),

    // Keys of the group, offset, transaction and share coordinators.
    int("add.partitions.to.txn.retry.backoff.max.ms").or("100").at_least(0)
        .does("How long the broker waits for a producer's previous transaction to complete before it \
               tells the client to retry.")
        => add_partitions_to_txn_retry_backoff_max_ms: i32,
    int("add.partitions.to.txn.retry.backoff.ms").or("20").at_least(1)
        .does("Backoff between attempts to add a partition while the previous transaction is completing.")
        => add_partitions_to_txn_retry_backoff_ms: i32,
    boolean("errors.deadletterqueue.auto.create.topics.enable").newer().or("false").cluster_wide()
        .does("Whether a share group's dead-letter topic is created automatically.")
        => creates_dead_letter_queues: bool,
    string("errors.deadletterqueue.topic.name.prefix").newer().or("dlq.").cluster_wide()
        .does("Required prefix for the names of dead-letter topics.")
        => dead_letter_queue_prefix: String,
    int("group.consumer.assignment.interval.ms").newer().or("0").at_least(0).cluster_wide()
        .does("Minimum time between assignment updates in a consumer group. Apache Kafka's default of 1000 is the minimum from 100 members on.")
        => group_consumer_assignment_interval_ms: i32,
    list("group.consumer.assignors").or("uniform,range")
        .does("Server-side assignors available to consumer groups. The first is the default.")
        => group_consumer_assignors: Vec<String>,
    int("group.consumer.heartbeat.interval.ms").or("5000").at_least(1)
        .does("Heartbeat interval for members of a group that uses the consumer protocol.")
        => group_consumer_heartbeat_interval_ms: i32,
    int("group.consumer.max.assignment.interval.ms").newer().or("15000").at_least(0)
        .does("Upper limit for a group's consumer.assignment.interval.ms."),
    int("group.consumer.max.heartbeat.interval.ms").or("15000").at_least(1)
        .does("Upper limit for a group's consumer.heartbeat.interval.ms."),
    int("group.consumer.max.session.timeout.ms").or("60000").at_least(1)
        .does("Upper limit for a group's consumer.session.timeout.ms."),
    int("group.consumer.max.size").or("2147483647").at_least(1)
        .does("Maximum number of members in a group that uses the consumer protocol.")
        => group_consumer_max_size: i32,
    string("group.consumer.migration.policy").or("bidirectional")
        .one_of_any_case(&["disabled", "downgrade", "upgrade", "bidirectional"])
        .does("Whether a non-empty group can be upgraded from the classic protocol to the consumer \
               protocol, and downgraded again.")
        => group_consumer_migration_policy: String,
    int("group.consumer.min.assignment.interval.ms").newer().or("0").at_least(0)
        .does("Lower limit for a group's consumer.assignment.interval.ms."),
    int("group.consumer.min.heartbeat.interval.ms").or("5000").at_least(1)
        .does("Lower limit for a group's consumer.heartbeat.interval.ms."),
    int("group.consumer.min.session.timeout.ms").or("45000").at_least(1)
        .does("Lower limit for a group's consumer.session.timeout.ms."),
    int("group.consumer.regex.refresh.interval.ms").or("600000").at_least(10_000).internal()
        .does("How often regular expression subscriptions are matched against the topics again.")
        => group_consumer_regex_refresh_interval_ms: i32,
    int("group.consumer.session.timeout.ms").or("45000").at_least(1)
        .does("Time without a heartbeat after which a member is removed from a group that uses the \
               consumer protocol.")
        => group_consumer_session_timeout_ms: i32,
    int("group.coordinator.append.linger.ms").or("-1").at_least(-1),
    int("group.coordinator.background.threads").newer().or("2").at_least(1),
    int("group.coordinator.cached.buffer.max.bytes").newer().or("1048588").at_least(524_288).cluster_wide()
        .idle(BUFFERS),
    list("group.coordinator.rebalance.protocols").or("classic,consumer,streams")
        .list_of(&["classic", "consumer", "share", "streams", "unknown"])
        .does("Enabled rebalance protocols. The classic protocol cannot be disabled.")
        => group_coordinator_rebalance_protocols: Vec<String>,
    int("group.coordinator.threads").or("4").at_least(1),
    int("group.initial.rebalance.delay.ms").or("3000")
        .does("How long an empty classic group waits for more members before its first rebalance.")
        => group_initial_rebalance_delay_ms: i32,
    int("group.max.session.timeout.ms").or("1800000")
        .does("Maximum session timeout that a member of a classic group can request.")
        => group_max_session_timeout_ms: i32,
    int("group.max.size").or("2147483647").at_least(1).does("Maximum number of members in a classic group.")
        => group_max_size: i32,
    int("group.min.session.timeout.ms").or("6000")
        .does("Minimum session timeout that a member of a classic group can request.")
        => group_min_session_timeout_ms: i32,
    int("group.share.assignment.interval.ms").newer().or("0").at_least(0).cluster_wide()
        .does("Minimum time between assignment updates in a share group. Apache Kafka's default of 1000 is the minimum from 100 members on.")
        => group_share_assignment_interval_ms: i32,
    list("group.share.assignors").or("simple"),
    int("group.share.delivery.count.limit").or("5").between(2, 10)
        .does("How many times a record can be delivered before it is archived."),
    int("group.share.heartbeat.interval.ms").or("5000").at_least(1)
        .does("Heartbeat interval for members of a share group.")
        => group_share_heartbeat_interval_ms: i32,
    int("group.share.max.assignment.interval.ms").newer().or("15000").at_least(0)
        .does("Upper limit for a group's share.assignment.interval.ms."),
    int("group.share.max.delivery.count.limit").newer().or("10").between(5, 25)
        .does("Upper limit for a group's share.delivery.count.limit."),
    int("group.share.max.heartbeat.interval.ms").or("15000").at_least(1)
        .does("Upper limit for a group's share.heartbeat.interval.ms."),
    int("group.share.max.partition.max.record.locks").newer().or("4000").between(2000, 10_000)
        .does("Upper limit for a group's share.partition.max.record.locks."),
    int("group.share.max.record.lock.duration.ms").or("60000").between(30_000, 3_600_000)
        .does("Upper limit for a group's share.record.lock.duration.ms."),
    int("group.share.max.session.timeout.ms").or("60000").at_least(1)
        .does("Upper limit for a group's share.session.timeout.ms."),
    int("group.share.max.share.sessions").or("2000").at_least(1)
        .does("Maximum number of share sessions on this broker. Each member that fetches from it uses one.")
        => group_share_max_share_sessions: i32,
    int("group.share.max.size").or("200").between(1, 1000)
        .does("Maximum number of members in a share group.")
        => group_share_max_size: i32,
    int("group.share.min.assignment.interval.ms").newer().or("0").at_least(0)
        .does("Lower limit for a group's share.assignment.interval.ms."),
    int("group.share.min.delivery.count.limit").newer().or("2").between(2, 5)
        .does("Lower limit for a group's share.delivery.count.limit."),
    int("group.share.min.heartbeat.interval.ms").or("5000").at_least(1)
        .does("Lower limit for a group's share.heartbeat.interval.ms."),
    int("group.share.min.partition.max.record.locks").newer().or("100").between(100, 2000)
        .does("Lower limit for a group's share.partition.max.record.locks."),
    int("group.share.min.record.lock.duration.ms").or("15000").between(1000, 30_000)
        .does("Lower limit for a group's share.record.lock.duration.ms."),
    int("group.share.min.session.timeout.ms").or("45000").at_least(1)
        .does("Lower limit for a group's share.session.timeout.ms."),
    int("group.share.partition.max.record.locks").or("2000").between(100, 10_000)
        .does("Maximum number of in-flight records per partition in a share group."),
    int("group.share.record.lock.duration.ms").or("30000").between(1000, 3_600_000)
        .does("How long a member has to acknowledge a record before it is delivered again.")
        => group_share_record_lock_duration_ms: i32,
    int("group.share.session.timeout.ms").or("45000").at_least(1)
        .does("Time without a heartbeat after which a member is removed from a share group.")
        => group_share_session_timeout_ms: i32,
    int("group.streams.assignment.interval.ms").newer().or("0").at_least(0).cluster_wide()
        .does("Minimum time between assignment updates in a streams group. Apache Kafka's default of 1000 is the minimum from 100 members on.")
        => group_streams_assignment_interval_ms: i32,
    list("group.streams.assignors").newer().or("sticky"),
    int("group.streams.heartbeat.interval.ms").or("5000").at_least(1)
        .does("Heartbeat interval for members of a streams group.")
        => group_streams_heartbeat_interval_ms: i32,
    int("group.streams.initial.rebalance.delay.ms").or("3000").at_least(0).newer()
        .does("How long an empty streams group waits for more members before its first assignment.")
        => group_streams_initial_rebalance_delay_ms: i32,
    int("group.streams.max.assignment.interval.ms").newer().or("15000").at_least(0)
        .does("Upper limit for a group's streams.assignment.interval.ms."),
    int("group.streams.max.heartbeat.interval.ms").or("15000").at_least(1)
        .does("Upper limit for a group's streams.heartbeat.interval.ms."),
    int("group.streams.max.session.timeout.ms").or("60000").at_least(1)
        .does("Upper limit for a group's streams.session.timeout.ms."),
    int("group.streams.max.size").or("2147483647").at_least(1)
        .does("Maximum number of members in a streams group.")
        => group_streams_max_size: i32,
    int("group.streams.max.standby.replicas").or("2").at_least(0)
        .does("Upper limit for a group's streams.num.standby.replicas."),
    int("group.streams.min.assignment.interval.ms").newer().or("0").at_least(0)
        .does("Lower limit for a group's streams.assignment.interval.ms."),
    int("group.streams.min.heartbeat.interval.ms").or("5000").at_least(1)
        .does("Lower limit for a group's streams.heartbeat.interval.ms."),
    int("group.streams.min.session.timeout.ms").or("45000").at_least(1)
        .does("Lower limit for a group's streams.session.timeout.ms."),
    int("group.streams.num.standby.replicas").or("0").at_least(0)
        .does("Number of standby replicas for each stateful task of a streams group.")
        => group_streams_num_standby_replicas: i32,
    list("group.streams.rack.aware.assignment.tags").newer().or("")
        .does("Client tags that members of a streams group should set. Missing tags are reported to the \
               member."),
    int("group.streams.session.timeout.ms").or("45000").at_least(1)
        .does("Time without a heartbeat after which a member is removed from a streams group.")
        => group_streams_session_timeout_ms: i32,
    class("group.streams.topology.description.plugin.class").newer(),
    int("offset.metadata.max.bytes").or("4096")
        .does("Maximum size of the metadata string in an offset commit.")
        => offset_metadata_max_bytes: i32,
    int("offsets.commit.timeout.ms").or("5000").at_least(1)
        .does("How long an offset commit waits to be replicated.")
        => offsets_commit_timeout_ms: i32,
    int("offsets.load.buffer.size").or("5242880").at_least(1),
    long("offsets.retention.check.interval.ms").or("600000").at_least(1)
        .does("How often the broker checks for expired offsets.")
        => offsets_retention_check_interval_ms: i64,
    int("offsets.retention.minutes").or("10080").at_least(1)
        .does("How long committed offsets are kept after their group becomes empty.")
        => offsets_retention_minutes: i32,
    int("offsets.topic.compression.codec").or("0").between(0, 4)
        .does("Compression codec for __consumer_offsets: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.")
        => offsets_topic_compression_codec: i32,
    int("offsets.topic.num.partitions").or("50").at_least(1)
        .does("Partition count used when __consumer_offsets is created.")
        => offsets_topic_num_partitions: i32,
    short("offsets.topic.replication.factor").or("3").at_least(1)
        .does("Replication factor used when __consumer_offsets is created.")
        => offsets_topic_replication_factor: i16,
    int("offsets.topic.segment.bytes").or("104857600").at_least(1)
        .does("Segment size used when __consumer_offsets is created.")
        => offsets_topic_segment_bytes: i32,
    int("producer.id.expiration.check.interval.ms").or("600000").at_least(1).internal()
        .does("How often the broker checks for expired producer IDs.")
        => producer_id_expiration_check_interval_ms: i32,
    int("producer.id.expiration.ms").or("86400000").at_least(1).cluster_wide()
        .does("How long a partition keeps the state of an idle idempotent producer.")
        => producer_id_expiration_ms: i32,
    int("share.coordinator.append.linger.ms").or("-1").at_least(-1),
    int("share.coordinator.cached.buffer.max.bytes").newer().or("1048588").at_least(524_288).cluster_wide()
        .idle(BUFFERS),
    int("share.coordinator.load.buffer.size").or("5242880").at_least(1),
    int("share.coordinator.snapshot.update.records.per.snapshot").or("500").at_least(0)
        .does("Number of update records written between snapshots of a share partition's state.")
        => share_coordinator_snapshot_update_records_per_snapshot: i32,
    int("share.coordinator.state.topic.compression.codec").or("0")
        .does("Compression codec for __share_group_state: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.")
        => share_coordinator_state_topic_compression_codec: i32,
    short("share.coordinator.state.topic.min.isr").or("2").at_least(1)
        .does("Minimum ISR size used when __share_group_state is created.")
        => share_coordinator_state_topic_min_isr: i16,
    int("share.coordinator.state.topic.num.partitions").or("50").at_least(1)
        .does("Partition count used when __share_group_state is created.")
        => share_coordinator_state_topic_num_partitions: i32,
    short("share.coordinator.state.topic.replication.factor").or("3").at_least(1)
        .does("Replication factor used when __share_group_state is created.")
        => share_coordinator_state_topic_replication_factor: i16,
    int("share.coordinator.state.topic.segment.bytes").or("104857600").at_least(1)
        .does("Segment size used when __share_group_state is created.")
        => share_coordinator_state_topic_segment_bytes: i32,
    int("share.coordinator.threads").or("1").at_least(1),
    int("share.coordinator.write.timeout.ms").or("5000").at_least(1)
        .does("How long a write to __share_group_state waits to be replicated.")
        => share_coordinator_write_timeout_ms: i32,
    int("share.fetch.purgatory.purge.interval.requests").or("1000"),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms").or("10000").at_least(1)
        .does("How often the coordinator aborts transactions that have timed out.")
        => transaction_abort_timed_out_transaction_cleanup_interval_ms: i32,
    int("transaction.max.timeout.ms").or("900000").at_least(1)
        .does("Maximum transaction.timeout.ms that a producer can request.")
        => transaction_max_timeout_ms: i32,
    boolean("transaction.partition.verification.enable").or("true").cluster_wide()
        .does("Whether a leader verifies with the coordinator that a partition was added to the \
               transaction before appending to it.")
        => transaction_partition_verification_enable: bool,
    int("transaction.remove.expired.transaction.cleanup.interval.ms").or("3600000").at_least(1)
        .does("How often the coordinator removes expired transactional IDs.")
        => transaction_remove_expired_transaction_cleanup_interval_ms: i32,
    int("transaction.state.log.load.buffer.size").or("5242880").at_least(1),
    int("transaction.state.log.min.isr").or("2").at_least(1)
        .does("Minimum ISR size used when __transaction_state is created.")
        => transaction_state_log_min_isr: i32,
    int("transaction.state.log.num.partitions").or("50").at_least(1)
        .does("Partition count used when __transaction_state is created.")
        => transaction_state_log_num_partitions: i32,
    short("transaction.state.log.replication.factor").or("3").at_least(1)
        .does("Replication factor used when __transaction_state is created.")
        => transaction_state_log_replication_factor: i16,
    int("transaction.state.log.segment.bytes").or("104857600").at_least(1)
        .does("Segment size used when __transaction_state is created.")
        => transaction_state_log_segment_bytes: i32,
    boolean("transaction.two.phase.commit.enable").or("false"),
    int("transactional.id.expiration.ms").or("604800000").at_least(1)
        .does("How long an unused transactional ID is kept.")
        => transactional_id_expiration_ms: i32,
];

/// Keys that can only be set dynamically (`QuotaConfig.brokerQuotaConfigs`).
const DYNAMIC_ONLY = [
    long("leader.replication.throttled.rate").or("9223372036854775807").at_least(0).cluster_wide()
        .does("Maximum bytes per second that the broker sends for throttled replicas. Can only be set \
               dynamically.")
        => leader_replication_throttled_rate: i64,
    long("follower.replication.throttled.rate").or("9223372036854775807").at_least(0).cluster_wide()
        .does("Maximum bytes per second that the broker fetches for throttled replicas. Can only be set \
               dynamically.")
        => follower_replication_throttled_rate: i64,
    long("replica.alter.log.dirs.io.max.bytes.per.second").or("9223372036854775807").at_least(0)
        .cluster_wide()
        .does("Maximum bytes per second copied between log directories. Can only be set dynamically.")
        => replica_alter_log_dirs_io_max_bytes_per_second: i64,
];
}
