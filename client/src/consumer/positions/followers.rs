//! When a consumer reads from a follower (KIP-392), and when it returns to the leader. No IO.
//!
//! A leader sends consumers to any in-sync follower of their rack, and does not know whether that follower can
//! serve them. So the consumer judges the follower itself.

use std::time::{Duration, Instant};

use crate::retry::doubled;

/// How often a follower's high watermark is compared with the leader's.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(3);
/// How long a follower may take to reach a high watermark that the leader has reported.
const MAX_LAG: Duration = Duration::from_secs(2);
/// How long no new follower is used after one has failed. It doubles while the failures go on.
const MIN_AVOIDANCE: Duration = Duration::from_secs(2);
const MAX_AVOIDANCE: Duration = Duration::from_secs(60);

/// The preferred read replica of one partition.
#[derive(Debug)]
pub(in crate::consumer) struct Follower {
    pub(super) id: i32,
    /// When the leader must choose again.
    pub(super) expires_at: Instant,
    high_watermark: i64,
    /// When to ask for the leader's high watermark. `None` while that request is in flight.
    compare_at: Option<Instant>,
    goal: Option<Goal>,
}

/// A high watermark of the leader, and when the follower must have reached it.
#[derive(Debug, Clone, Copy)]
struct Goal {
    offset: i64,
    due_at: Instant,
    /// Whether a response has arrived after `due_at`. Only the next one was surely requested after that time.
    is_overdue: bool,
}

impl Follower {
    /// `high_watermark` is the leader's. It holds until the follower reports its own, because a fetch session
    /// that already has the partition omits it while it is unchanged.
    pub(in crate::consumer) fn new(id: i32, high_watermark: i64, now: Instant, lease: Duration) -> Self {
        Self {
            id,
            expires_at: now + lease,
            high_watermark,
            compare_at: Some(now + COMPARISON_INTERVAL),
            goal: None,
        }
    }

    /// Whether to ask for the leader's high watermark now. [`Follower::compared`] must follow.
    pub(super) fn starts_comparison(&mut self, now: Instant) -> bool {
        self.compare_at.take_if(|at| *at <= now).is_some()
    }

    /// Records the leader's high watermark, which is `None` if the lookup has failed.
    pub(in crate::consumer) fn compared(&mut self, leader_end: Option<i64>, now: Instant) {
        self.compare_at = Some(now + COMPARISON_INTERVAL);
        self.goal =
            self.goal.or(leader_end.map(|offset| Goal { offset, due_at: now + MAX_LAG, is_overdue: false }));
    }

    /// Records a response, whose `high_watermark` is `None` if it is unchanged. Returns whether the follower
    /// lags, so that the leader has records for which the consumer would wait here.
    pub(in crate::consumer) fn responded(&mut self, high_watermark: Option<i64>, now: Instant) -> bool {
        self.high_watermark = high_watermark.unwrap_or(self.high_watermark);
        self.goal.take_if(|goal| goal.offset <= self.high_watermark);
        self.goal.as_mut().is_some_and(|goal| std::mem::replace(&mut goal.is_overdue, goal.due_at <= now))
    }

    /// Records a throttled response. It has no partitions, so it says nothing about a lag.
    pub(super) fn throttled(&mut self) {
        self.goal.iter_mut().for_each(|goal| goal.is_overdue = false);
    }
}

/// The time after a follower's failure in which fetches omit `client.rack`. With the rack, the leader would
/// respond with the same follower instead of records.
///
/// The rack belongs to a whole request, so all partitions share this time. Those with a follower keep it.
#[derive(Debug, Default)]
pub(super) struct Avoidance {
    until: Option<Instant>,
    failures: u32,
}

impl Avoidance {
    pub(super) fn is_active(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| now < until)
    }

    pub(super) fn follower_failed(&mut self, now: Instant) {
        // One broker fails for many partitions at once.
        if self.is_active(now) {
            return;
        }

        let is_repeated = self.until.is_some_and(|until| now < until + MAX_AVOIDANCE);
        self.failures = if is_repeated { self.failures.saturating_add(1) } else { 1 };
        self.until = Some(now + doubled(MIN_AVOIDANCE, MAX_AVOIDANCE, self.failures));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_lags_only_if_it_misses_the_leaders_high_watermark_for_long() {
        let start = Instant::now();
        for (reached, lags) in [(Some(10), false), (Some(9), true), (None, true)] {
            let mut follower = Follower::new(2, 0, start, Duration::from_secs(300));
            follower.compared(Some(10), start);
            assert!(!follower.responded(Some(5), start));

            // A later comparison does not extend the time.
            follower.compared(Some(20), start + MAX_LAG);
            assert!(!follower.responded(None, start + MAX_LAG), "a slow response has an old high watermark");
            assert_eq!(follower.responded(reached, start + MAX_LAG), lags);
        }
    }

    #[test]
    fn omitted_partition_is_no_lag_if_it_is_idle_or_the_response_is_throttled() {
        let start = Instant::now();
        for (leader_end, is_throttled) in [(10, false), (20, true)] {
            let mut follower = Follower::new(2, 10, start, Duration::from_secs(300));
            follower.compared(Some(leader_end), start);

            for _ in 0..3 {
                if is_throttled {
                    follower.throttled();
                }
                assert!(!follower.responded(None, start + MAX_LAG));
            }
        }
    }

    #[test]
    fn avoidance_doubles_while_the_failures_go_on() {
        let mut avoidance = Avoidance::default();
        let mut now = Instant::now();
        let mut fail_after = |pause: u64| {
            let failed_at = now + Duration::from_secs(pause);
            avoidance.follower_failed(failed_at);
            avoidance.follower_failed(failed_at);
            now = avoidance.until.unwrap();
            (now - failed_at).as_secs()
        };
        assert_eq!([0, 3, 3, 3, 3, 3, 3, 60].map(&mut fail_after), [2, 4, 8, 16, 32, 60, 60, 2]);
    }
}
