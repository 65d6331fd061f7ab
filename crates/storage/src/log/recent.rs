//! Tracks which batches a read may return without verifying them.
//!
//! These are the batches of about the last minute, as long as they stay in the page cache. The kernel does not tell
//! whether a cached page has been evicted and read again. So the trust in all written batches ends whenever the log
//! reads from the disk, and the time limit covers other programs that read its files.

use std::sync::atomic::{AtomicI64, Ordering};

/// The longest time for which a batch counts as recent. The shortest is half of it.
const RECENT_MS: i64 = 60_000;

/// The log ended at `offset` just before an append at the time `at_ms`.
#[derive(Clone, Copy, Debug)]
struct Mark {
    offset: i64,
    at_ms: i64,
}

impl Mark {
    const NONE: Self = Self { offset: i64::MAX, at_ms: i64::MIN };

    fn is_within(self, limit_ms: i64, now_ms: i64) -> bool {
        now_ms.abs_diff(self.at_ms) <= limit_ms.cast_unsigned()
    }
}

#[derive(Debug)]
pub(super) struct Recent {
    /// The older mark comes first.
    marks: [Mark; 2],
    /// The batches below this offset may have been read from the disk.
    reloaded_to: AtomicI64,
}

impl Default for Recent {
    fn default() -> Self {
        Self { marks: [Mark::NONE; 2], reloaded_to: AtomicI64::new(0) }
    }
}

impl Recent {
    /// Records an append to a log that ends at `log_end`.
    pub(super) fn appending(&mut self, log_end: i64, now_ms: i64) {
        let [_, newer] = self.marks;
        if !newer.is_within(RECENT_MS / 2, now_ms) {
            self.marks = [newer, Mark { offset: log_end, at_ms: now_ms }];
        }
    }

    /// Records that the log may have read from the disk, while it ends at `log_end`.
    pub(super) fn reloading(&self, log_end: i64) {
        self.reloaded_to.store(log_end, Ordering::Relaxed);
    }

    pub(super) fn is_recent(&self, offset: i64, now_ms: i64) -> bool {
        self.marks.iter().any(|mark| mark.offset <= offset && mark.is_within(RECENT_MS, now_ms))
    }

    pub(super) fn may_be_reloaded(&self, offset: i64) -> bool {
        offset < self.reloaded_to.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_is_recent_for_half_a_minute_at_least_and_for_a_minute_at_most() {
        let mut recent = Recent::default();
        assert!(!recent.is_recent(0, 0));

        for second in 0..200 {
            recent.appending(second, second * 1000);
            let is_recent = |age: i64| recent.is_recent(second - age, second * 1000);
            assert!((0..=second.min(29)).all(is_recent) && !is_recent(61), "second {second}");
        }
        assert!(!recent.is_recent(199, 260_000));
    }
}
