//! Keys of logs: directories, segments, retention, flushing, compaction, compression, tiered storage.
//!
//! Names, types and defaults are those of Apache Kafka 4.4. Keys are sorted by name.

use super::super::def::{Check, ConfigDef, boolean, double, int, list, long, string};
use super::{CLEANUP_POLICIES, COMPRESSION_TYPES, THREADS, TIERED_STORAGE, TIMESTAMP_TYPES};

pub(super) const KEYS: &[ConfigDef] = &[
    int("compression.gzip.level")
        .or("-1")
        .check(Check::GzipLevel)
        .cluster_wide()
        .does("Default for the topic property compression.gzip.level."),
    int("compression.lz4.level")
        .or("9")
        .between(1, 17)
        .cluster_wide()
        .does("Default for the topic property compression.lz4.level."),
    string("compression.type")
        .or("producer")
        .one_of(COMPRESSION_TYPES)
        .cluster_wide()
        .does("Default for the topic property compression.type."),
    int("compression.zstd.level")
        .or("3")
        .between(-131_072, 22)
        .cluster_wide()
        .does("Default for the topic property compression.zstd.level."),
    list("cordoned.log.dirs").newer().or("").per_broker().does("Log directories in which no new replicas are placed, or * for all of them."),
    boolean("follower.fetch.last.tiered.offset.enable").newer().or("false").cluster_wide().idle(TIERED_STORAGE),
    long("log.cleaner.backoff.ms")
        .or("15000")
        .at_least(0)
        .cluster_wide()
        .does("How long the log cleaner sleeps when no log needs compaction."),
    long("log.cleaner.dedupe.buffer.size")
        .or("134217728")
        .cluster_wide()
        .does("Memory for deduplicating keys during compaction, shared by all cleaner threads."),
    long("log.cleaner.delete.retention.ms")
        .or("86400000")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property delete.retention.ms."),
    boolean("log.cleaner.enable").or("true").does("Whether the log cleaner runs. Without it, no topic is compacted."),
    double("log.cleaner.io.buffer.load.factor")
        .or("0.9")
        .cluster_wide()
        .does("How full the deduplication buffer can get. A higher value fits more keys but is slower."),
    int("log.cleaner.io.buffer.size")
        .or("524288")
        .at_least(0)
        .cluster_wide()
        .idle("the buffers for compaction grow as needed"),
    double("log.cleaner.io.max.bytes.per.second")
        .or("1.7976931348623157E308")
        .cluster_wide()
        .does("Limit on the log cleaner's combined read and write rate, across all logs."),
    long("log.cleaner.max.compaction.lag.ms")
        .or("9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .does("Default for the topic property max.compaction.lag.ms."),
    double("log.cleaner.min.cleanable.ratio")
        .or("0.5")
        .between(0, 1)
        .cluster_wide()
        .does("Default for the topic property min.cleanable.dirty.ratio."),
    long("log.cleaner.min.compaction.lag.ms")
        .or("0")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property min.compaction.lag.ms."),
    int("log.cleaner.threads")
        .or("1")
        .at_least(0)
        .cluster_wide()
        .does("Number of logs that can be compacted in parallel."),
    list("log.cleanup.policy")
        .or("delete")
        .list_of(CLEANUP_POLICIES)
        .cluster_wide()
        .does("Default for the topic property cleanup.policy."),
    string("log.dir").shown_as_list().or("/tmp/kafka-logs").does("Directory for partition data, used if log.dirs is not set."),
    long("log.dir.failure.timeout.ms").or("30000"),
    string("log.dirs").shown_as_list().does("Comma-separated directories for partition data."),
    long("log.flush.interval.messages")
        .or("9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .does("Default for the topic property flush.messages."),
    long("log.flush.interval.ms").cluster_wide().does("Default for the topic property flush.ms."),
    int("log.flush.offset.checkpoint.interval.ms").or("60000").at_least(0).does(
        "How often log recovery points are checkpointed. They shorten recovery after a crash.",
    ),
    long("log.flush.scheduler.interval.ms")
        .or("9223372036854775807")
        .does("Default for the topic property flush.ms if log.flush.interval.ms is not set."),
    int("log.flush.start.offset.checkpoint.interval.ms")
        .or("60000")
        .at_least(0)
        .does("How often log start offsets are checkpointed."),
    int("log.index.interval.bytes")
        .or("4096")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property index.interval.bytes."),
    int("log.index.size.max.bytes")
        .or("10485760")
        .at_least(4)
        .cluster_wide()
        .does("Default for the topic property segment.index.bytes."),
    long("log.initial.task.delay.ms")
        .or("30000")
        .at_least(0)
        .does("Delay between startup and the first retention check.")
        .internal(),
    long("log.local.retention.bytes").or("-2").at_least(-2).cluster_wide().idle(TIERED_STORAGE),
    long("log.local.retention.ms").or("-2").at_least(-2).cluster_wide().idle(TIERED_STORAGE),
    long("log.message.timestamp.after.max.ms")
        .or("3600000")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property message.timestamp.after.max.ms."),
    long("log.message.timestamp.before.max.ms")
        .or("9223372036854775807")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property message.timestamp.before.max.ms."),
    string("log.message.timestamp.type")
        .or("CreateTime")
        .one_of(TIMESTAMP_TYPES)
        .cluster_wide()
        .does("Default for the topic property message.timestamp.type."),
    boolean("log.preallocate")
        .or("false")
        .cluster_wide()
        .does("Default for the topic property preallocate."),
    long("log.remote.copy.lag.bytes").newer().or("-1").at_least(-1).cluster_wide().idle(TIERED_STORAGE),
    long("log.remote.copy.lag.ms").newer().or("0").at_least(-1).cluster_wide().idle(TIERED_STORAGE),
    long("log.retention.bytes")
        .or("-1")
        .cluster_wide()
        .does("Default for the topic property retention.bytes."),
    long("log.retention.check.interval.ms")
        .or("300000")
        .at_least(1)
        .does("How often the broker looks for segments that exceed the retention time or size."),
    int("log.retention.hours").or("168").does(
        "Default for the topic property retention.ms, in hours. log.retention.ms and log.retention.minutes override it.",
    ),
    int("log.retention.minutes")
        .does("Default for the topic property retention.ms, in minutes. log.retention.ms overrides it."),
    long("log.retention.ms").cluster_wide().does("Default for the topic property retention.ms."),
    int("log.roll.hours")
        .or("168")
        .at_least(1)
        .does("Default for the topic property segment.ms, in hours. log.roll.ms overrides it."),
    int("log.roll.jitter.hours").or("0").at_least(0).does(
        "Default for the topic property segment.jitter.ms, in hours. log.roll.jitter.ms overrides it.",
    ),
    long("log.roll.jitter.ms").cluster_wide().does("Default for the topic property segment.jitter.ms."),
    long("log.roll.ms").cluster_wide().does("Default for the topic property segment.ms."),
    int("log.segment.bytes")
        .or("1073741824")
        .at_least(1_048_576)
        .cluster_wide()
        .does("Default for the topic property segment.bytes."),
    long("log.segment.delete.delay.ms")
        .or("60000")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property file.delete.delay.ms."),
    int("max.decompressed.message.bytes").newer().or("2147483639").between(1, 2_147_483_639).cluster_wide().does("Default for the topic property max.decompressed.message.bytes."),
    int("message.max.bytes")
        .or("1048588")
        .at_least(0)
        .cluster_wide()
        .does("Default for the topic property max.message.bytes."),
    int("num.recovery.threads.per.data.dir").or("2").at_least(1).cluster_wide().idle(THREADS),
    int("num.replica.alter.log.dirs.threads"),
    int("remote.fetch.max.wait.ms").or("500").at_least(1).cluster_wide().idle(TIERED_STORAGE),
    long("remote.list.offsets.request.timeout.ms")
        .or("30000")
        .at_least(1)
        .cluster_wide()
        .idle(TIERED_STORAGE),
    long("remote.log.index.file.cache.total.size.bytes")
        .or("1073741824")
        .at_least(1)
        .cluster_wide()
        .idle(TIERED_STORAGE),
    int("remote.log.manager.copier.thread.pool.size")
        .or("10")
        .at_least(1)
        .cluster_wide()
        .idle(TIERED_STORAGE),
    long("remote.log.manager.copy.max.bytes.per.second")
        .or("9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .idle(TIERED_STORAGE),
    int("remote.log.manager.copy.quota.window.num").or("11").at_least(1),
    int("remote.log.manager.copy.quota.window.size.seconds").or("1").at_least(1),
    int("remote.log.manager.expiration.thread.pool.size")
        .or("10")
        .at_least(1)
        .cluster_wide()
        .idle(TIERED_STORAGE),
    long("remote.log.manager.fetch.max.bytes.per.second")
        .or("9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .idle(TIERED_STORAGE),
    int("remote.log.manager.fetch.quota.window.num").or("11").at_least(1),
    int("remote.log.manager.fetch.quota.window.size.seconds").or("1").at_least(1),
    int("remote.log.manager.follower.thread.pool.size").newer().or("2").at_least(1).cluster_wide().idle(TIERED_STORAGE),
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
];
