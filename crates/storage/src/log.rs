//! The log of one partition replica: a sequence of segments. Only the last one is written.
//!
//!   log start                 high watermark        log end
//!      │  000.log  │  420.log  │      │  900.log (active)  │
//!      └──────── consumers read ──────┘── followers read ──┘
//!
//! Invariants: base offsets increase; log start <= high watermark <= log end; a read returns only bytes that were
//! appended here or passed a check.
//! IO: blocking. An append syncs no records, as in Kafka.
//! Errors: after a failed write the file is cut back to its last good end. After a failed sync the log takes no
//! writes until it is opened again: the page cache may have dropped data that counts as written.

mod aborted;
mod ages;
mod api;
mod append;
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
mod recovery;
mod replaced;
mod time;
mod trim;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

pub use ages::{AgeNote, LogAges};
pub use api::{
    AppendArgs, AppendInfo, DoomedFiles, LogSlice, OffsetPosition, OpenArgs, Quarantined, RecoveryReport,
    TimestampOffset,
};
pub use clean::clean;
#[cfg(test)]
pub(crate) use clean::rename_all;
pub use error::{AppendError, OpenError};
pub use flush::FlushJob;
pub use time::{offset_for_timestamp, offset_of_max_timestamp};

use crate::config::LogConfig;
use crate::segment::Segment;

/// One replica's log.
#[derive(Debug)]
pub struct Log {
    dir: Arc<Path>,
    kind: api::Kind,
    /// The logs of a topic share it.
    config: Arc<LogConfig>,
    /// By base offset. Never empty; the last one is the active segment.
    segments: Vec<Segment>,
    log_start_offset: i64,
    high_watermark: i64,
    log_end_offset: i64,
    /// Everything below this offset is synced.
    recovery_point: i64,
    /// A flush has begun for everything below this offset.
    flushing_to: i64,
    /// The log end at which the indexes of the active segment were last synced, or -1.
    indexes_synced_at: i64,
    epochs: epochs::Epochs,
    producers: producers::Producers,
    /// The error of a failed sync. The log takes no appends after it.
    poisoned: Option<Box<str>>,
    /// Number of files that were created or replaced in the folder, and how many of them are durable.
    dir_changes: u64,
    dir_synced: u64,
    /// The folder itself is new, and its parent is not synced yet.
    unsynced_parent: bool,
    /// Records are missing, and the loss is not settled.
    lacks_records: bool,
    manifest: Option<Arc<manifest::Manifest>>,
    /// The manifest describes the segments below this offset.
    listed_to: i64,
    /// The open has found a manifest.
    had_manifest: bool,
    /// The last retention check stopped at a timestamp in the future.
    is_retention_blocked: bool,
    /// Number of truncations.
    generation: u64,
    /// The log is compacted below this offset.
    clean_offset: i64,
    /// Time of the last append, or of the opening of the log.
    appended_ms: i64,
    /// Base offset of the cleaned segment that is being swapped in.
    swapping: Option<i64>,
    /// Whether a read has opened a sealed segment since the last [`Log::release_idle`].
    opened_sealed: AtomicBool,
    /// The log end at the last [`Log::release_idle`].
    idle_end: i64,
    /// `None` unless a test has advanced the clock.
    ages: Option<Box<LogAges>>,
}

impl Log {
    /// The folder of the log.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The settings of the log.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Changes the settings. They apply from the next operation on.
    pub fn set_config(&mut self, config: impl Into<Arc<LogConfig>>) {
        let config = config.into();
        self.producers.states.set_expiration_ms(config.producer_id_expiration_ms);
        self.config = config;
    }

    /// The first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.log_start_offset
    }

    /// Base offset of the first segment: where the log starts if only its files count.
    pub fn first_segment_base_offset(&self) -> i64 {
        self.segments[0].base_offset()
    }

    /// Base offset of the active segment.
    pub fn active_segment_base_offset(&self) -> i64 {
        self.segments[self.segments.len() - 1].base_offset()
    }

    /// The offset that the next record gets.
    pub fn log_end_offset(&self) -> i64 {
        self.log_end_offset
    }

    /// The high watermark that was set last. Everything below it is replicated.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Sets the high watermark and returns it. A value outside of the log is moved to the nearest end of the log. The
    /// broker decides where the high watermark is; the log needs it for retention and for the last stable offset.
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

    /// The recovery point: everything below it is synced.
    pub fn recovery_point(&self) -> i64 {
        self.recovery_point
    }

    /// Bytes of all `.log` files.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(Segment::size).sum()
    }

    /// Number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    fn active(&self) -> &Segment {
        self.segments.last().expect("a log has a segment from open to close")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has a segment from open to close")
    }
}
