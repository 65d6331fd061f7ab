//! Decides which log to clean, and how much of it.
//!
//! Source: Kafka's `LogCleanerManager`, `LogToClean`.

/// The part of a log that can be cleaned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cleanable {
    /// The log was already cleaned below this offset.
    pub first_dirty_offset: i64,
    /// The base offset of the first segment that cannot be cleaned. That is the active segment, the segment
    /// with the last stable offset, or a segment with records younger than `min.compaction.lag.ms`, whichever
    /// comes first.
    pub first_uncleanable_offset: i64,
    /// Bytes of the segments that begin below the first dirty offset.
    pub clean_bytes: u64,
    /// The size in bytes of the segments from `first_dirty_offset` up to `first_uncleanable_offset`.
    pub cleanable_bytes: u64,
    /// The time (ms) by which the oldest dirty record has exceeded `max.compaction.lag.ms`; 0 if it has not.
    pub overdue_ms: i64,
    /// `min.cleanable.dirty.ratio` in thousandths.
    pub min_dirty_permille: u32,
}

impl Cleanable {
    /// The dirty fraction of the log, from 0 to 1.
    pub fn dirty_ratio(&self) -> f64 {
        match self.clean_bytes.saturating_add(self.cleanable_bytes) {
            0 => 0.0,
            total => self.cleanable_bytes as f64 / total as f64,
        }
    }

    /// Whether the log should be cleaned now.
    pub fn is_due(&self) -> bool {
        let overdue = self.overdue_ms > 0 && self.cleanable_bytes > 0;
        overdue || self.dirty_ratio() > f64::from(self.min_dirty_permille) / 1000.0
    }
}

/// Of the logs that are due for cleaning, returns the one with the highest dirty ratio.
pub fn dirtiest<T>(logs: impl IntoIterator<Item = (T, Cleanable)>) -> Option<(T, Cleanable)> {
    let due = logs.into_iter().filter(|(_, cleanable)| cleanable.is_due());
    due.max_by(|(_, a), (_, b)| a.dirty_ratio().total_cmp(&b.dirty_ratio()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cleanable(clean_bytes: u64, cleanable_bytes: u64, overdue_ms: i64) -> Cleanable {
        Cleanable {
            first_dirty_offset: 0,
            first_uncleanable_offset: 10,
            clean_bytes,
            cleanable_bytes,
            overdue_ms,
            min_dirty_permille: 500,
        }
    }

    #[test]
    fn cleaner_selects_the_eligible_log_with_the_highest_dirty_ratio() {
        assert!(!cleanable(0, 0, 0).is_due());
        assert!(!cleanable(0, 0, 9).is_due(), "nothing to clean");
        assert!(!cleanable(50, 50, 0).is_due(), "not above the ratio");
        assert!(cleanable(49, 51, 0).is_due());
        assert!(cleanable(99, 1, 1).is_due());
        let logs = [("a", cleanable(40, 60, 0)), ("b", cleanable(10, 90, 0)), ("c", cleanable(99, 1, 1))];
        assert_eq!(dirtiest(logs).map(|(name, _)| name), Some("b"));
        assert_eq!(dirtiest([("a", cleanable(60, 40, 0))]), None);
    }
}
