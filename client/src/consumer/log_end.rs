//! What a consumer knows about the end of one partition, and how old that knowledge is. No IO.

use std::time::{Duration, Instant};

/// An older end offset counts as unknown.
const MAX_AGE: Duration = Duration::from_secs(5);
/// The age at which the end is looked up, if no fetch is on its way.
const IDLE_LOOKUP_AGE: Duration = Duration::from_millis(250);
/// The age at which the end is looked up although a fetch is waiting at the broker.
const LOOKUP_AGE: Duration = Duration::from_secs(2);
/// How long an open transaction may hold back the last stable offset before each warning.
const BLOCKED_WARNING_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct LogEnd {
    high_watermark: Option<Seen>,
    /// The last stable offset while it is below the high watermark, and since when it has stood still.
    blocked: Option<Seen>,
}

#[derive(Debug, Clone, Copy)]
struct Seen {
    offset: i64,
    at: Instant,
}

impl LogEnd {
    /// The high watermark, if it is recent.
    pub(super) fn offset(&self, now: Instant) -> Option<i64> {
        self.high_watermark.filter(|seen| now < seen.at + MAX_AGE).map(|seen| seen.offset)
    }

    pub(super) fn found(&mut self, high_watermark: i64, now: Instant) {
        if high_watermark >= 0 && self.high_watermark.is_none_or(|seen| seen.at <= now) {
            self.high_watermark = Some(Seen { offset: high_watermark, at: now });
        }
    }

    /// Records that an incremental response has omitted the partition, which means that nothing has changed.
    pub(super) fn confirm(&mut self, now: Instant) {
        self.high_watermark.iter_mut().for_each(|seen| seen.at = now);
    }

    /// Records where an open transaction stops this consumer, if one does.
    pub(super) fn set_blocked(&mut self, offset: Option<i64>, now: Instant) {
        if self.blocked.map(|seen| seen.offset) != offset {
            self.blocked = offset.map(|offset| Seen { offset, at: now });
        }
    }

    /// The offset at which an open transaction has stopped this consumer, if a warning is due.
    pub(super) fn blocked_for_long(&mut self, now: Instant) -> Option<i64> {
        let blocked = self.blocked.as_mut().filter(|seen| now >= seen.at + BLOCKED_WARNING_INTERVAL)?;
        blocked.at = now;
        Some(blocked.offset)
    }

    pub(super) fn needs_lookup(&self, is_being_fetched: bool, now: Instant) -> bool {
        let age = if is_being_fetched { LOOKUP_AGE } else { IDLE_LOOKUP_AGE };
        self.high_watermark.is_none_or(|seen| now >= seen.at + age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_offset_becomes_unknown_unless_it_is_confirmed() {
        let start = Instant::now();
        let mut end = LogEnd::default();
        end.found(7, start);
        assert_eq!([start, start + MAX_AGE].map(|now| end.offset(now)), [Some(7), None]);

        end.confirm(start + MAX_AGE);
        assert_eq!(end.offset(start + MAX_AGE), Some(7));
    }

    #[test]
    fn only_a_last_stable_offset_that_stands_still_causes_a_warning() {
        let start = Instant::now();
        let later = start + BLOCKED_WARNING_INTERVAL;
        for (offset, warning) in [(3, Some(3)), (4, None)] {
            let mut end = LogEnd::default();
            end.set_blocked(Some(3), start);
            end.set_blocked(Some(offset), later);
            assert_eq!([(); 2].map(|()| end.blocked_for_long(later)), [warning, None]);
        }
    }
}
