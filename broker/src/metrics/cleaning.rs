//! The metrics of the log cleaner.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The counters of the log cleaner's workers.
#[derive(Debug, Default)]
pub(crate) struct Cleaning(Mutex<CleaningCounts>);

/// The work of the log cleaner since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct CleaningCounts {
    /// Logs that were cleaned. A log counts each time.
    pub logs: u64,
    /// The end of the last cleaning.
    pub last_end: Option<Instant>,
    /// The longest time for one log.
    pub longest: Duration,
    /// The sizes of the cleaned part of the last log, before and after.
    pub last_bytes: (u64, u64),
    /// Partitions that are not cleaned before a restart, because their files are damaged.
    pub uncleanable: usize,
}

impl Cleaning {
    pub(crate) fn counts(&self) -> CleaningCounts {
        *self.0.lock()
    }

    /// A log was cleaned. `bytes` are its sizes before and after.
    pub(crate) fn cleaned(&self, began: Instant, bytes: (u64, u64)) {
        let mut counts = self.0.lock();
        counts.logs += 1;
        counts.last_end = Some(Instant::now());
        counts.longest = counts.longest.max(began.elapsed());
        counts.last_bytes = bytes;
    }

    /// A partition cannot be cleaned any more.
    pub(crate) fn gave_up(&self) {
        self.0.lock().uncleanable += 1;
    }
}
