//! Keys of topics, with the broker keys that apply if a topic does not set them.

use super::super::def::{Check, ConfigDef, boolean, double, hours, int, list, long, minutes, same, string};
use super::super::field::{CleanupPolicy, CompressionType, TimestampType, keys};
use super::{CLEANUP_POLICIES, COMPRESSION_TYPES, TIMESTAMP_TYPES};

keys! {
/// The effective configuration of one topic.
pub struct TopicConfig;

const KEYS = [
    list("cleanup.policy").or("delete").list_of(CLEANUP_POLICIES)
        .does("How old records are removed: delete applies the retention time and size, and compact \
               keeps the latest record for each key.")
        .falls_back_to(&[same("log.cleanup.policy")])
        => cleanup_policy: CleanupPolicy,
    int("compression.gzip.level").or("-1").check(Check::GzipLevel)
        .does("Level used when the broker compresses with gzip: 1 to 9, or -1 for zlib's default.")
        .falls_back_to(&[same("compression.gzip.level")])
        => compression_gzip_level: i32,
    int("compression.lz4.level").or("9").between(1, 17)
        .does("Level used when the broker compresses with lz4.")
        .falls_back_to(&[same("compression.lz4.level")])
        => compression_lz4_level: i32,
    string("compression.type").or("producer").one_of(COMPRESSION_TYPES)
        .does("Codec for stored batches. The value producer keeps the producer's codec; any other makes \
               the broker recompress.")
        .falls_back_to(&[same("compression.type")])
        => compression_type: CompressionType,
    int("compression.zstd.level").or("3").between(-131_072, 22)
        .does("Level used when the broker compresses with zstd.")
        .falls_back_to(&[same("compression.zstd.level")])
        => compression_zstd_level: i32,
    long("delete.retention.ms").or("86400000").at_least(0)
        .does("How long a compacted topic keeps tombstones.")
        .falls_back_to(&[same("log.cleaner.delete.retention.ms")])
        => delete_retention_ms: i64,
    boolean("errors.deadletterqueue.group.enable").newer().or("false")
        .does("Whether share groups can use this topic as their dead-letter topic.")
        => is_dead_letter_queue: bool,
    long("file.delete.delay.ms").or("60000").at_least(0)
        .does("How long the files of a deleted segment stay on disk.")
        .falls_back_to(&[same("log.segment.delete.delay.ms")])
        => file_delete_delay_ms: i64,
    long("flush.messages").or("1").at_least(1)
        .does("Number of records after which the log is synced to disk. Writes with acks=all and acks=1 wait for \
               the sync. Kafka's default is 9223372036854775807.")
        .falls_back_to(&[same("log.flush.interval.messages")])
        => flush_messages: i64,
    long("flush.ms").or("9223372036854775807").at_least(0)
        .does("Time after which new records are flushed to disk with fsync.")
        .falls_back_to(&[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")])
        => flush_ms: i64,
    list("follower.replication.throttled.replicas").or("").check(Check::ThrottledReplicas)
        .does("Replicas that are throttled on the follower side, as partition:broker, or * for all.")
        => follower_replication_throttled_replicas: Vec<String>,
    int("index.interval.bytes").or("4096").at_least(0)
        .does("Bytes of log between entries in the offset index.")
        .falls_back_to(&[same("log.index.interval.bytes")])
        => index_interval_bytes: i32,
    int("internal.segment.bytes").internal()
        .does("Like segment.bytes, but without its lower limit. For tests.")
        => internal_segment_bytes: Option<i32>,
    list("leader.replication.throttled.replicas").or("").check(Check::ThrottledReplicas)
        .does("Replicas that are throttled on the leader side, as partition:broker, or * for all.")
        => leader_replication_throttled_replicas: Vec<String>,
    long("local.retention.bytes").or("-2").at_least(-2).falls_back_to(&[same("log.local.retention.bytes")]),
    long("local.retention.ms").or("-2").at_least(-2).falls_back_to(&[same("log.local.retention.ms")]),
    long("max.compaction.lag.ms").or("9223372036854775807").at_least(1)
        .does("Maximum time before a record becomes eligible for compaction.")
        .falls_back_to(&[same("log.cleaner.max.compaction.lag.ms")])
        => max_compaction_lag_ms: i64,
    int("max.decompressed.message.bytes").newer().or("2147483639").between(1, 2_147_483_639)
        .falls_back_to(&[same("max.decompressed.message.bytes")])
        .does("Maximum decompressed size of a record in a compressed batch.")
        => max_decompressed_message_bytes: Option<i32>,
    int("max.message.bytes").or("1048588").at_least(0)
        .does("Maximum size of a record batch.")
        .falls_back_to(&[same("message.max.bytes")])
        => max_message_bytes: i32,
    long("message.timestamp.after.max.ms").or("3600000").at_least(0)
        .does("How far a record's timestamp can be ahead of the broker's clock.")
        .falls_back_to(&[same("log.message.timestamp.after.max.ms")])
        => message_timestamp_after_max_ms: i64,
    long("message.timestamp.before.max.ms").or("9223372036854775807").at_least(0)
        .does("How far a record's timestamp can be behind the broker's clock.")
        .falls_back_to(&[same("log.message.timestamp.before.max.ms")])
        => message_timestamp_before_max_ms: i64,
    string("message.timestamp.type").or("CreateTime").one_of(TIMESTAMP_TYPES)
        .does("Whether record timestamps are set by the producer (CreateTime) or by the broker \
               (LogAppendTime).")
        .falls_back_to(&[same("log.message.timestamp.type")])
        => message_timestamp_type: TimestampType,
    double("min.cleanable.dirty.ratio").or("0.5").between(0, 1)
        .does("Fraction of a log that must be uncompacted before the cleaner compacts it.")
        .falls_back_to(&[same("log.cleaner.min.cleanable.ratio")])
        => min_cleanable_dirty_ratio: f64,
    long("min.compaction.lag.ms").or("0").at_least(0)
        .does("Minimum time before a record can be compacted.")
        .falls_back_to(&[same("log.cleaner.min.compaction.lag.ms")])
        => min_compaction_lag_ms: i64,
    int("min.insync.replicas").or("1").at_least(1)
        .does("Minimum ISR size for writes with acks=all to be accepted.")
        .falls_back_to(&[same("min.insync.replicas")])
        => min_insync_replicas: i32,
    boolean("preallocate").or("false")
        .falls_back_to(&[same("log.preallocate")])
        .does("Whether disk space is preallocated for each new segment.")
        => preallocate: bool,
    long("remote.copy.lag.bytes").newer().or("-1").at_least(-1)
        .falls_back_to(&[same("log.remote.copy.lag.bytes")]),
    long("remote.copy.lag.ms").newer().or("0").at_least(-1).falls_back_to(&[same("log.remote.copy.lag.ms")]),
    boolean("remote.log.copy.disable").or("false"),
    boolean("remote.log.delete.on.disable").or("false"),
    boolean("remote.storage.enable").or("false"),
    long("retention.bytes").or("-1")
        .does("Partition size above which the oldest segments are deleted. -1 means no limit.")
        .falls_back_to(&[same("log.retention.bytes")])
        => retention_bytes: i64,
    long("retention.ms").or("604800000").at_least(-1)
        .does("How long records are kept. -1 means no limit.")
        .falls_back_to(&[same("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")])
        => retention_ms: i64,
    int("segment.bytes").or("1073741824").at_least(1_048_576)
        .does("Size at which the log rolls a new segment. Retention deletes whole segments.")
        .falls_back_to(&[same("log.segment.bytes")])
        => segment_bytes: i32,
    int("segment.index.bytes").or("10485760").at_least(4)
        .does("Maximum size of an index file.")
        .falls_back_to(&[same("log.index.size.max.bytes")])
        => segment_index_bytes: i32,
    long("segment.jitter.ms").or("0").at_least(0)
        .does("Maximum random time subtracted from segment.ms, so that segments do not all roll at once.")
        .falls_back_to(&[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")])
        => segment_jitter_ms: i64,
    long("segment.ms").or("604800000").at_least(1)
        .does("Age at which the log rolls a new segment.")
        .falls_back_to(&[same("log.roll.ms"), hours("log.roll.hours")])
        => segment_ms: i64,
    boolean("unclean.leader.election.enable").or("false")
        .does("Whether a replica outside the ISR can become leader as a last resort. This restores \
               availability but can lose records.")
        .falls_back_to(&[same("unclean.leader.election.enable")]),
];
}

impl TopicConfig {
    /// Returns the age at which the log rolls a new segment. This is `segment.ms`, capped at
    /// `max.compaction.lag.ms` for a compacted topic.
    pub fn max_segment_ms(&self) -> i64 {
        if self.cleanup_policy.compact && self.max_compaction_lag_ms > 0 {
            self.segment_ms.min(self.max_compaction_lag_ms)
        } else {
            self.segment_ms
        }
    }
}
