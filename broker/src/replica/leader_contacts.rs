//! When this broker last heard from each leader that it follows.
//!
//! A follower that is cut off does not learn that it has left the ISR. Its consumers would wait there for
//! records that never come, so it sends them back to the leader.

use std::collections::BTreeSet;

use dashmap::DashMap;

/// The time of each leader's last fetch response, on the monotonic clock.
#[derive(Default)]
pub(crate) struct LeaderContacts(DashMap<i32, i64>);

impl LeaderContacts {
    pub(crate) fn record(&self, leader: i32, now_ms: i64) {
        self.0.insert(leader, now_ms);
    }

    /// Whether the leader has been silent for longer than `limit_ms`.
    pub(crate) fn is_lost(&self, leader: i32, limit_ms: i64, now_ms: i64) -> bool {
        self.0.get(&leader).is_some_and(|at_ms| now_ms - *at_ms > limit_ms)
    }

    /// All leaders that have been silent for longer than `limit_ms`.
    pub(crate) fn lost(&self, limit_ms: i64, now_ms: i64) -> BTreeSet<i32> {
        self.0
            .iter()
            .filter(|contact| now_ms - *contact.value() > limit_ms)
            .map(|contact| *contact.key())
            .collect()
    }
}
