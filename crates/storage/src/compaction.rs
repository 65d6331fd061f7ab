//! Log compaction: keeps the last record of every key, with its offset and in its place.
//!
//! A cleaning has two steps. First it reads the dirty part of the log into a map from key to last offset. Then it
//! copies the log up to the end of that map, without the records that the map replaces. It does this group by group,
//! where a group is a few neighbouring segments, and swaps each copy in:
//!
//! ```text
//!   lock    snapshot of the segments                          Log::prepare_cleaning
//!           map; then per group: 0.log.cleaned, synced        Cleaning
//!   lock    remove snapshots that need a removed marker       Log::remove_snapshot
//!   lock    .cleaned -> .swap                                 Log::begin_swap
//!           sync of the folder
//!   lock    old files -> .deleted, .swap -> final names       Log::complete_swap
//! ```
//!
//! Invariants: after a crash each group is complete, either as it was or cleaned. A segment is replaced only if it
//! still has the bytes that were read. A batch is rewritten only if its checksum is right. A reader that has an old
//! file open can go on reading; the file is deleted after `file.delete.delay.ms`. No producer snapshot has an
//! open transaction whose marker is gone.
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
    /// Now, milliseconds since 1970.
    pub now_ms: i64,
    /// Every assigned replica has the records below this offset. Tombstones and transaction markers from here on stay,
    /// however old they are.
    pub replicated_offset: i64,
    /// `log.cleaner.dedupe.buffer.size`: bytes that the map may take.
    pub memory_bytes: u64,
    /// `log.cleaner.io.buffer.load.factor`: how much of the map may be in use.
    pub load_factor: f64,
    /// Keys of the hash, random.
    pub hashers: [RandomState; 2],
    /// The cleaning calls this between batches, with the number of bytes that it has read and written
    /// since the last call. The function may block, to limit the rate. If it returns true, the cleaning
    /// ends with [`CleanError::Stopped`].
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
    /// The number of records that were removed, without transaction markers.
    pub records_removed: u64,
}

/// Why a cleaning ended early. The log is complete in any case.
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
        /// Byte in its `.log` file.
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
