//! The log of one partition replica: a sequence of segments, of which only the last (active) one is appended
//! to.
//!
//! ```text
//!   log start                 high watermark        log end
//!      │  000.log  │  420.log  │      │  900.log (active)  │
//!      └──────── consumers read ──────┘── followers read ──┘
//! ```
//!
//! A produced batch takes this path from the append to a consumer:
//!
//! 1. The broker validates the batch and passes it to [`Log::append_as_leader`], which writes the next
//!    offsets and the leader epoch into its header.
//! 2. The producer state's `prepare` checks the producer's epoch and sequence number. If the batch is a
//!    retry, the append ends here and returns the original offsets.
//! 3. `assign_leader_epoch` records the start of a new leader epoch, before any record of that epoch is
//!    written.
//! 4. `write` rolls a new segment if `must_roll` requires one. It then calls `Segment::append`, which writes
//!    and indexes the batch, and advances the log end offset. Only after that does `commit_producers` update
//!    the producer state.
//! 5. Followers fetch the batch with [`Log::read`], bounded by the log end offset. They store it unchanged
//!    with [`Log::append_as_follower`].
//! 6. Once the in-sync replicas have the batch, the broker calls [`Log::set_high_watermark`].
//! 7. A consumer's [`Log::read`] is bounded by the high watermark or the last stable offset. `segment_index`
//!    selects the segment, and `Segment::find` locates the batch in it. The result is a [`LogSlice`]: a range
//!    of the segment file, which the broker can send without copying it.
//!
//! All IO is blocking. As in Kafka, an append does not sync its records. A later flush does
//! ([`Log::prepare_flush`]), and then advances the recovery point.
//!
//! Invariants:
//!
//! - The base offsets of the segments increase.
//! - log start offset <= high watermark <= log end offset.
//! - A read returns only batches that it has verified ([`crate::scan`]), or that were just written and have not
//!   left the page cache ([`recent`]).
//! - After a failed write, the file is truncated to its last valid batch, at the latest before the next
//!   append.
//! - If a flush fails to sync, the log rejects appends until it is reopened, because the kernel may have
//!   discarded data that never reached the disk.

mod aborted;
mod ages;
mod api;
mod append;
mod check;
mod clean;
mod epoch_scan;
mod epochs;
mod error;
mod flush;
mod holes;
mod inventory;
mod manifest;
mod missing;
mod offset_set;
mod open;
mod overlaps;
mod producers;
mod quarantine;
mod read;
mod recent;
mod recovery;
mod replaced;
mod retention;
mod time;
mod trim;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

pub use ages::{AgeMark, LogAges};
pub use api::{
    AppendArgs, AppendInfo, LogSlice, OffsetPosition, OpenArgs, PendingDeletion, Quarantined, RecoveryReport,
    TimestampOffset,
};
pub use check::{Progress, SegmentCheck};
pub use clean::clean;
#[cfg(test)]
pub(crate) use clean::rename_all;
pub use error::{AppendError, OpenError};
pub use flush::FlushJob;
pub use retention::ExpiredSegments;
pub use time::{offset_for_timestamp, offset_of_max_timestamp};

use crate::config::LogConfig;
use crate::segment::Segment;

/// One replica's log.
#[derive(Debug)]
pub struct Log {
    dir: Arc<Path>,
    kind: api::Kind,
    /// Shared by all logs of a topic.
    config: Arc<LogConfig>,
    /// Sorted by base offset, and never empty. The last one is the active segment.
    segments: Vec<Segment>,
    log_start_offset: i64,
    high_watermark: i64,
    log_end_offset: i64,
    /// The records below this offset are synced.
    synced_offset: i64,
    /// The number of bytes that were appended after the last flush began.
    unflushed_bytes: u64,
    /// The segments that end at or below this offset are synced with their indexes and producer snapshots.
    sealed_to: i64,
    /// The log end offset at the time the indexes of the active segment were last synced. -1 if they may be
    /// unsynced.
    indexes_synced_at: i64,
    epochs: epochs::Epochs,
    producers: producers::Producers,
    /// The error of a failed sync. While it is set, appends are rejected.
    poisoned: Option<Box<str>>,
    /// Counts the changes to the log's directory, such as created or replaced files.
    dir_changes: u64,
    /// The value of `dir_changes` when the directory was last synced. If it is lower than `dir_changes`, the
    /// next flush syncs the directory.
    dir_synced: u64,
    /// Whether the log's directory may be newly created. If so, the next flush also syncs the parent
    /// directory.
    unsynced_parent: bool,
    /// Whether the log has lost records and has not recovered from that loss yet. See [`missing`].
    lacks_records: bool,
    manifest: Option<Arc<manifest::Manifest>>,
    /// The segments below this offset have been recorded in the [`manifest`] file, with their sizes.
    listed_to: i64,
    /// Whether a valid manifest existed when the log was opened.
    had_manifest: bool,
    /// Whether the last retention check stopped at a segment with a timestamp in the future. Used to warn
    /// only once.
    is_retention_blocked: bool,
    /// Incremented by each truncation. Flushes, cleanings and searches run without the log's lock, and
    /// compare this value afterwards to detect that the log was truncated in the meantime.
    generation: u64,
    /// The log is compacted below this offset.
    clean_offset: i64,
    /// The base offset of the segment with the first batch that the last cleaning has skipped. `i64::MAX` if
    /// there is none.
    skipped_from: i64,
    /// See [`Log::tombstones_from`].
    tombstones_from: i64,
    /// Time of the last append, or of the opening of the log.
    appended_ms: i64,
    recent: recent::Recent,
    /// The base offset of the cleaned segment that compaction is currently swapping into the log. -1 if there
    /// is none.
    swapping: i64,
    /// Whether a read has opened a sealed segment since the last [`Log::release_idle`].
    opened_sealed: AtomicBool,
    /// The log end offset at the last call of [`Log::release_idle`]. If it is the same at the next call, the
    /// log is idle.
    idle_end: i64,
    /// How much the log's data has aged because a test has advanced the clock. `None` if that has not
    /// happened.
    ages: Option<Box<LogAges>>,
}

impl Log {
    /// The directory of the log.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The configuration of the log.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces the configuration. It takes effect with the next operation.
    pub fn set_config(&mut self, config: impl Into<Arc<LogConfig>>) {
        let config = config.into();
        self.producers.states.set_expiration_ms(config.producer_id_expiration_ms);
        self.config = config;
    }

    /// The first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.log_start_offset
    }

    /// Base offset of the first segment. The log start offset may be higher, for example after DeleteRecords.
    pub fn first_segment_base_offset(&self) -> i64 {
        self.segments[0].base_offset()
    }

    /// Base offset of the active segment.
    pub fn active_segment_base_offset(&self) -> i64 {
        self.segments[self.segments.len() - 1].base_offset()
    }

    /// The offset that the next appended record will get.
    pub fn log_end_offset(&self) -> i64 {
        self.log_end_offset
    }

    /// The high watermark, as last set by the broker. All records below it are committed.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Sets the high watermark, clamped to the bounds of the log, and returns the new value. The broker
    /// computes the high watermark. The log needs it for retention and for the last stable offset.
    pub fn set_high_watermark(&mut self, offset: i64) -> i64 {
        self.high_watermark = offset.clamp(self.log_start_offset, self.log_end_offset);
        self.producers.states.on_high_watermark(self.high_watermark);
        self.high_watermark
    }

    /// The upper bound of a read_committed fetch: the first unstable offset or the high
    /// watermark, whichever is lower.
    pub fn last_stable_offset(&self) -> i64 {
        self.first_unstable_offset().map_or(self.high_watermark, |first| first.min(self.high_watermark))
    }

    /// The offset below which all records are synced.
    pub fn synced_offset(&self) -> i64 {
        self.synced_offset
    }

    /// Total size of all `.log` files, in bytes.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(Segment::size).sum()
    }

    /// Number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// The base offset of the segment after the one at index `at`, or `i64::MAX` for the active segment.
    fn offset_limit(&self, at: usize) -> i64 {
        self.segments.get(at + 1).map_or(i64::MAX, Segment::base_offset)
    }

    /// The exclusive end of the offset range of the segment at index `at`. This is the base offset of the
    /// next segment, or the log end offset for the active segment.
    fn segment_end_offset(&self, at: usize) -> i64 {
        self.segments.get(at + 1).map_or(self.log_end_offset, Segment::base_offset)
    }

    /// Asserts the invariants of the offsets and segments, in debug builds.
    fn debug_check(&self) {
        let offsets = [self.log_start_offset, self.high_watermark, self.log_end_offset];
        debug_assert!(offsets.is_sorted(), "log start, high watermark and log end: {offsets:?}");
        debug_assert!(self.synced_offset <= self.log_end_offset, "only existing records can be synced");
        debug_assert!(self.segments.is_sorted_by(|a, b| a.base_offset() < b.base_offset()));
    }

    fn active(&self) -> &Segment {
        self.segments.last().expect("a log has a segment from open to close")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment from open to close")
    }
}
