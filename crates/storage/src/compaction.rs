//! Log compaction keeps the last record of every key, at its original offset.
//!
//! A cleaning has two passes. The first reads the dirty part of the log into a map from key to last offset. The second
//! copies the log up to the end of that map, leaving out superseded records. It copies one group of adjacent segments at
//! a time, and swaps each copy in. Only the steps marked `lock` hold the log's lock:
//!
//! ```text
//!   lock    list the segments                                 Log::prepare_cleaning
//!           build the map; per group, write 0.log.cleaned     Cleaning
//!   lock    delete snapshots that need a removed marker       Log::remove_snapshot
//!   lock    .cleaned -> .swap                                 Log::begin_swap
//!           sync the directory
//!   lock    old files -> .deleted, .swap -> final names       Log::complete_swap
//! ```
//!
//! Invariants: after a crash, each group is either entirely old or entirely cleaned. A segment is replaced only if it
//! has not changed since it was read. A batch is rewritten only if its CRC is valid. A reader can keep using an old
//! file that it has open, which is deleted after `file.delete.delay.ms`. No producer snapshot has an open transaction
//! whose marker has been removed.
//!
//! Source: Kafka's `LogCleaner`, `Cleaner`; KIP-534.

mod filter;
mod job;
mod offset_map;
mod select;
pub(crate) mod swap;
#[cfg(test)]
mod tests;
mod transactions;

use std::hash::RandomState;

pub(crate) use filter::LastOfProducer;
pub(crate) use job::{CleanedGroup, CleaningJob, Source};
pub use offset_map::OffsetMap;
pub use select::{Cleanable, dirtiest};

use crate::error::StorageError;

/// The arguments of a cleaning.
pub struct CleanArgs<'a> {
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// Every assigned replica has the records below this offset. Tombstones and transaction markers at or above it are
    /// kept regardless of their age.
    pub replicated_offset: i64,
    /// `log.cleaner.dedupe.buffer.size`: the maximum size of the offset map.
    pub memory_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`: how full the offset map may get.
    pub load_factor: f64,
    /// Randomly seeded hashers for the offset map.
    pub hashers: [RandomState; 2],
    /// Called between batches with the number of bytes read and written since the last call. It may block to throttle
    /// the cleaner. If it returns true, the cleaning ends with [`CleanError::Stopped`].
    pub stop: &'a dyn Fn(usize) -> bool,
}

/// The result of a cleaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cleaned {
    /// Everything below this offset was cleaned.
    pub end_offset: i64,
    /// Bytes of the segments that were replaced.
    pub bytes_before: u64,
    /// Bytes of the cleaned segments.
    pub bytes_after: u64,
    /// Number of removed records, not counting transaction markers.
    pub records_removed: u64,
}

/// Why a cleaning ended early. The log remains consistent in every case.
#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    /// IO error. The caller takes the directory offline, unless the disk is only full.
    #[error(transparent)]
    Io(#[from] StorageError),
    /// A segment is damaged. Another attempt would fail too.
    #[error("segment {base_offset} cannot be cleaned, at position {position}: {reason}")]
    Corrupt {
        /// The segment.
        base_offset: i64,
        /// Byte position in its `.log` file.
        position: u64,
        /// What is wrong.
        reason: String,
    },
    /// The log was truncated or lost segments during the cleaning. The caller may begin again.
    #[error("the log was truncated or lost segments during the cleaning")]
    Stale,
    /// [`CleanArgs::stop`] returned true.
    #[error("stopped")]
    Stopped,
}
