//! Tells a consumer that assigns its own partitions from a tool that resets offsets.
//!
//! Both send the same OffsetCommit request, but only a consumer keeps sending it for the same partition. The
//! change log leaves out the progress of such a consumer.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;

use parking_lot::Mutex;

/// A longer pause ends a row of commits.
const PAUSE_MS: i64 = 10 * 60 * 1_000;
/// With more rows than this, all are forgotten. That only causes further lines.
const ROWS_MAX: usize = 100_000;

/// The recent commits from outside of groups.
#[derive(Default)]
pub(crate) struct Committers {
    hasher: RandomState,
    /// The key is a hash of the connection, the group and the partition, whose names can be long.
    rows: Mutex<HashMap<u64, Row>>,
}

#[derive(Default)]
struct Row {
    commits: u32,
    last_ms: i64,
}

impl Committers {
    /// Counts a commit, and returns how many in a row its connection has made for this group and partition.
    pub(crate) fn count(&self, peer: SocketAddr, group: &str, partition: (&str, i32), now_ms: i64) -> u32 {
        let key = self.hasher.hash_one((peer, group, partition));
        let mut rows = self.rows.lock();
        if rows.len() >= ROWS_MAX {
            rows.clear();
        }

        let row = rows.entry(key).or_default();
        let earlier = if now_ms - row.last_ms > PAUSE_MS { 0 } else { row.commits };
        *row = Row { commits: earlier.saturating_add(1), last_ms: now_ms };
        row.commits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_commits_of_one_connection_for_one_group_and_partition() {
        let committers = Committers::default();
        let commit = |port, group, index, at_ms| {
            committers.count(([127, 0, 0, 1], port).into(), group, ("t", index), at_ms)
        };

        assert_eq!([0, 5_000, 10_000].map(|at_ms| commit(1, "g", 0, at_ms)), [1, 2, 3]);
        assert_eq!(commit(2, "g", 0, 10_000), 1, "another connection");
        assert_eq!(commit(1, "h", 0, 10_000), 1, "another group");
        assert_eq!(commit(1, "g", 1, 10_000), 1, "another partition");
        assert_eq!(commit(1, "g", 0, 10_001 + PAUSE_MS), 1, "after a pause");
    }
}
