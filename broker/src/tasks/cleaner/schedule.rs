//! Decides which log the cleaner takes next. The code is pure: the time is an argument.
//!
//! Invariant: no log can starve the others. Every log that is due is cleaned once before any is cleaned
//! again, and a log whose cleaning has failed is retried only after a backoff.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use storage::compaction::{Cleanable, dirtiest};
use uuid::Uuid;

/// The topic id and the partition number.
pub(super) type LogId = (Uuid, i32);

/// The backoff after a failure doubles up to this limit. Retries can be expensive: a failed cleaning may have
/// read the whole log, or filled the disk.
const MAX_RETRY_BACKOFF: Duration = Duration::from_secs(300);

/// The scheduling state of the compacted logs.
#[derive(Default)]
pub(super) struct Schedule {
    /// Logs that are being cleaned.
    busy: HashSet<LogId>,
    /// Logs that were taken in this round. In a round, each log that is due is cleaned once.
    taken: HashSet<LogId>,
    failing: HashMap<LogId, Failures>,
    /// Logs with records that cannot be parsed. As in Kafka, the cleaner does not try them again before a restart.
    uncleanable: HashSet<LogId>,
}

/// The consecutive failures to clean one log.
struct Failures {
    count: u32,
    retry_at: Instant,
}

impl Schedule {
    /// Takes the dirtiest log that is due and has not been taken in this round. The caller must call
    /// [`Schedule::release`] afterwards.
    pub(super) fn take<T>(
        &mut self,
        mut logs: Vec<(LogId, T, Cleanable)>,
        now: Instant,
    ) -> Option<(T, Cleanable)> {
        // Forget the failures of logs that are not due. Skip logs that are backing off, being cleaned or
        // corrupt.
        logs.retain(|(_, _, cleanable)| cleanable.is_due());
        self.failing.retain(|failing, _| logs.iter().any(|(id, ..)| id == failing));
        logs.retain(|(id, ..)| self.is_available(*id, now));

        // Start a new round once every remaining log has been taken in this one.
        if logs.iter().all(|(id, ..)| self.taken.contains(id)) {
            self.taken.clear();
        }

        let waiting = logs.into_iter().filter(|(id, ..)| !self.taken.contains(id));
        let ((id, log), cleanable) = dirtiest(waiting.map(|(id, log, cleanable)| ((id, log), cleanable)))?;
        self.busy.insert(id);
        self.taken.insert(id);
        Some((log, cleanable))
    }

    /// Like [`Schedule::take`] for one log that is due, but never starts a new round.
    pub(super) fn take_also(&mut self, id: LogId, now: Instant) -> bool {
        self.is_available(id, now) && self.taken.insert(id) && self.busy.insert(id)
    }

    fn is_available(&self, id: LogId, now: Instant) -> bool {
        let pauses = self.failing.get(&id).is_some_and(|failures| now < failures.retry_at);
        !pauses && !self.busy.contains(&id) && !self.uncleanable.contains(&id)
    }

    /// Releases a log that [`Schedule::take`] has returned.
    pub(super) fn release(&mut self, id: LogId) {
        self.busy.remove(&id);
    }

    /// Resets a log's backoff after a successful cleaning.
    pub(super) fn succeeded(&mut self, id: LogId) {
        self.failing.remove(&id);
    }

    /// Records a failed cleaning. Returns the pause before the next attempt, which starts at `backoff` and
    /// doubles with each failure.
    pub(super) fn failed(&mut self, id: LogId, backoff: Duration, now: Instant) -> Duration {
        let before = self.failing.get(&id).map_or(0, |failures| failures.count);
        let pause = backoff.saturating_mul(2_u32.saturating_pow(before)).min(MAX_RETRY_BACKOFF);
        self.failing.insert(id, Failures { count: before.saturating_add(1), retry_at: now + pause });
        pause
    }

    /// Excludes a log from cleaning until the next restart.
    pub(super) fn give_up(&mut self, id: LogId) {
        self.uncleanable.insert(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn id(partition: i32) -> LogId {
        (Uuid::nil(), partition)
    }

    /// Takes one of the partitions 1 to `count`, which are always due. The first one is the dirtiest.
    fn next(turns: &mut Schedule, count: i32, now: Instant) -> Option<i32> {
        let cleanable = |partition: i32| Cleanable {
            first_dirty_offset: 0,
            first_uncleanable_offset: 10,
            clean_bytes: partition.unsigned_abs().into(),
            cleanable_bytes: 100,
            overdue_ms: 0,
            min_dirty_permille: 500,
        };
        let (taken, _) = turns.take((1..=count).map(|n| (id(n), n, cleanable(n))).collect(), now)?;
        turns.release(id(taken));
        Some(taken)
    }

    #[test]
    fn dirtiest_log_does_not_starve_the_others() {
        let (mut turns, now) = (Schedule::default(), Instant::now());
        let taken: Vec<_> = (0..7).filter_map(|_| next(&mut turns, 3, now)).collect();
        assert_eq!(taken, [1, 2, 3, 1, 2, 3, 1]);
    }

    #[test]
    fn failing_log_is_retried_with_exponential_backoff() {
        let (mut turns, now) = (Schedule::default(), Instant::now());
        assert_eq!(turns.failed(id(1), SECOND, now), SECOND);
        assert_eq!([(); 2].map(|()| next(&mut turns, 2, now)), [Some(2); 2]);
        assert_eq!(next(&mut turns, 1, now), None);
        assert_eq!(next(&mut turns, 1, now + SECOND), Some(1));
        assert_eq!(turns.failed(id(1), SECOND, now), 2 * SECOND);
        assert_eq!((0..40).map(|_| turns.failed(id(1), SECOND, now)).max(), Some(MAX_RETRY_BACKOFF));
        turns.succeeded(id(1));
        assert_eq!(next(&mut turns, 1, now), Some(1));
        turns.give_up(id(1));
        assert_eq!(next(&mut turns, 1, now + MAX_RETRY_BACKOFF), None);
    }
}
