//! Log compaction keeps the last record of every key, at its original offset.
//!
//! A cleaning is one run of compaction on one log, and has two passes. The first pass reads the dirty (not
//! yet compacted) part of the log, and builds the offset map, which holds the last offset of each key. The
//! second pass copies the log up to the last offset that the map covers, leaving out superseded records. It
//! merges each group of adjacent segments into one cleaned segment, which then replaces the group. Only the
//! steps marked `lock` hold the log's lock:
//!
//! ```text
//!   lock    list the segments                                 Log::prepare_cleaning
//!           build the map; per group, write 0.log.cleaned     Cleaning
//!   lock    delete snapshots that need a removed marker       Log::remove_snapshot
//!   lock    .cleaned -> .swap                                 Log::begin_swap
//!           sync the directory
//!   lock    old files -> .deleted, sync, .swap -> final names Log::complete_swap
//! ```
//!
//! Invariants:
//!
//! - After a crash, each group is either entirely old or entirely cleaned.
//! - A segment is replaced only if it has not changed since it was read.
//! - A batch is rewritten only if its CRC is valid.
//! - A tombstone expires only after all older records of its key are gone, even if a batch had to be skipped.
//! - A reader that has an old file open can keep using it. Old files are deleted after
//!   `file.delete.delay.ms`.
//! - Once a transaction's marker has been removed, no producer snapshot lists that transaction as open.
//!
//! Source: Kafka's `LogCleaner`, `Cleaner`; KIP-534.

mod filter;
mod job;
mod offset_map;
mod records;
mod select;
mod source;
pub(crate) mod swap;
#[cfg(test)]
mod tests;
mod transactions;

use std::hash::RandomState;

pub(crate) use filter::LastOfProducer;
pub(crate) use job::{CleanedGroup, CleaningJob};
pub use offset_map::{KeyHash, OffsetMap};
pub use select::{Cleanable, dirtiest};
pub(crate) use source::Source;

use crate::error::StorageError;

/// The arguments of a cleaning.
pub struct CleanArgs<'a> {
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// Every assigned replica has the records below this offset. Tombstones and transaction markers at or
    /// above it are kept regardless of their age.
    pub replicated_offset: i64,
    /// `log.cleaner.dedupe.buffer.size`: the maximum size of the offset map.
    pub memory_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`: how full the offset map may get.
    pub load_factor: f64,
    /// The random seed of the offset map's hash function.
    pub hash_seed: RandomState,
    /// A callback that the cleaner calls between batches, with the number of bytes read and written since the
    /// last call. The callback may block to throttle the cleaner. If it returns true, the cleaning ends with
    /// [`CleanError::Stopped`].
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
    /// The offset of the first batch that was too large to be cleaned. No tombstone from there on has
    /// expired.
    pub skipped_offset: Option<i64>,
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
        /// The base offset of the segment.
        base_offset: i64,
        /// The byte position of the damage in the segment's `.log` file.
        position: u64,
        /// What is wrong.
        reason: String,
    },
    /// The log was truncated, or segments were deleted, during the cleaning. The caller may start a new
    /// cleaning.
    #[error("the log was truncated or lost segments during the cleaning")]
    Stale,
    /// [`CleanArgs::stop`] returned true.
    #[error("stopped")]
    Stopped,
}
