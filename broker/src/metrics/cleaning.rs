//! The metrics of the log cleaner.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The counters of the log cleaner's workers.
#[derive(Debug, Default)]
pub(crate) struct Cleaning(Mutex<CleaningCounts>);

/// The work of the log cleaner since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct CleaningCounts {
    /// The number of completed cleanings. A log that is cleaned repeatedly is counted each time.
    pub logs: u64,
    /// The end of the last cleaning.
    pub last_end: Option<Instant>,
    /// The duration of the longest cleaning.
    pub longest: Duration,
    /// The size in bytes of the log range that was cleaned last, before and after the cleaning.
    pub last_bytes: (u64, u64),
    /// The number of partitions that are excluded from cleaning until a restart, because their records are
    /// invalid.
    pub uncleanable: usize,
}

impl Cleaning {
    pub(crate) fn counts(&self) -> CleaningCounts {
        *self.0.lock()
    }

    /// Records a completed cleaning. `bytes` is the size before and after.
    pub(crate) fn cleaned(&self, began: Instant, bytes: (u64, u64)) {
        let mut counts = self.0.lock();
        counts.logs += 1;
        counts.last_end = Some(Instant::now());
        counts.longest = counts.longest.max(began.elapsed());
        counts.last_bytes = bytes;
    }

    /// Counts a partition as uncleanable.
    pub(crate) fn gave_up(&self) {
        self.0.lock().uncleanable += 1;
    }
}
