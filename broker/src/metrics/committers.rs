//! Tells a consumer that assigns its own partitions from a tool that resets offsets.
//!
//! Both send the same OffsetCommit request, but only a consumer keeps sending it. The change log leaves out
//! the progress of such a consumer.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;

use parking_lot::Mutex;

/// A connection counts as a consumer's after this many commits in a row for one group.
const REGULAR_AFTER: u32 = 3;
/// A longer pause ends a row of commits.
const PAUSE_MS: i64 = 60_000;
/// With more rows than this, all are forgotten. That only causes further lines.
const ROWS_MAX: usize = 20_000;

/// The recent commits from outside of groups.
#[derive(Default)]
pub(crate) struct Committers {
    hasher: RandomState,
    /// The key is a hash of the connection and the group, whose id can be long.
    rows: Mutex<HashMap<u64, Row>>,
}

#[derive(Default)]
struct Row {
    commits: u32,
    last_ms: i64,
}

impl Committers {
    /// Counts a commit, and returns whether its connection commits regularly for the group.
    pub(crate) fn is_regular(&self, peer: SocketAddr, group: &str, now_ms: i64) -> bool {
        let key = self.hasher.hash_one((peer, group));
        let mut rows = self.rows.lock();
        if rows.len() >= ROWS_MAX {
            rows.clear();
        }

        let row = rows.entry(key).or_default();
        let earlier = if now_ms - row.last_ms > PAUSE_MS { 0 } else { row.commits };
        *row = Row { commits: earlier.saturating_add(1), last_ms: now_ms };
        earlier >= REGULAR_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connection_that_keeps_committing_for_a_group_is_regular() {
        let committers = Committers::default();
        let commit = |port, group, at_ms| committers.is_regular(([127, 0, 0, 1], port).into(), group, at_ms);

        let every_five_seconds = [0, 5_000, 10_000, 15_000, 20_000].map(|at_ms| commit(1, "g", at_ms));
        assert_eq!(every_five_seconds, [false, false, false, true, true]);
        assert!(!commit(2, "g", 20_000), "another connection");
        assert!(!commit(1, "h", 20_000), "another group");
        assert!(!commit(1, "g", 20_001 + PAUSE_MS), "after a pause");
    }
}
