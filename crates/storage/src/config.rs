//! The configuration of one log: the topic properties that storage uses.

/// The configuration of one log, named after Kafka's topic properties.
///
/// A limit of -1 means "no limit" where Kafka says so (`retention_ms`, `retention_bytes`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogConfig {
    /// `segment.bytes`: a segment is rolled before it would grow beyond this.
    pub segment_bytes: u32,
    /// `segment.ms`: a non-empty segment older than this is rolled by the next append.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: each segment is rolled earlier than `segment.ms` by a pseudo-random time of up to
    /// this much.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: the size limit of an offset index or time index. The segment is rolled when
    /// either is full.
    pub segment_index_bytes: u32,
    /// `preallocate`: a new segment reserves `segment_bytes` of disk space up front.
    pub preallocate: bool,
    /// `index.interval.bytes`: an index entry is added once more than this many bytes were appended since the
    /// previous entry.
    pub index_interval_bytes: u32,
    /// `max.message.bytes`: limit of one batch, checked by validation.
    pub max_message_bytes: u32,
    /// `retention.ms`, -1 for no limit.
    pub retention_ms: i64,
    /// `retention.bytes`, -1 for no limit.
    pub retention_bytes: i64,
    /// `cleanup.policy` contains `delete`.
    pub cleanup_delete: bool,
    /// `cleanup.policy` contains `compact`.
    pub cleanup_compact: bool,
    /// The topic's configuration is not known for certain, so neither retention nor compaction may delete
    /// records.
    pub is_cleanup_suspended: bool,
    /// `file.delete.delay.ms`: the caller removes [`crate::log::PendingDeletion`] after this time.
    pub file_delete_delay_ms: i64,
    /// `flush.messages`: the caller flushes the log when it has this many unflushed records.
    pub flush_messages: i64,
    /// `flush.ms`: the caller flushes the log when its oldest unflushed record is older than this.
    pub flush_ms: i64,
    /// `producer.id.expiration.ms`: a producer that is idle for this time and has no open transaction is
    /// forgotten.
    pub producer_id_expiration_ms: i64,
    /// `delete.retention.ms`: how long compaction keeps tombstones.
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: i64,
    /// `min.cleanable.dirty.ratio` in thousandths.
    pub min_cleanable_dirty_permille: u32,
}

impl Default for LogConfig {
    /// Kafka 4.1's defaults of the topic configurations.
    fn default() -> Self {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            preallocate: false,
            index_interval_bytes: 4096,
            max_message_bytes: 1_048_588,
            retention_ms: 7 * 24 * 3_600_000,
            retention_bytes: -1,
            cleanup_delete: true,
            cleanup_compact: false,
            is_cleanup_suspended: false,
            file_delete_delay_ms: 60_000,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            producer_id_expiration_ms: 86_400_000,
            delete_retention_ms: 86_400_000,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            min_cleanable_dirty_permille: 500,
        }
    }
}
