//! Records how far the control API has advanced the clock of a `dev` cluster. All brokers of the cluster
//! share this state, and it survives their restarts.
//!
//! An advance changes no clock and no stored timestamp. Instead, everything that exists at that moment is
//! treated as older:
//! - A timestamp that a broker has assigned, such as that of an offset commit, is treated as older if it is
//!   from before the advance.
//! - Record timestamps are chosen by producers, so they do not show which records existed at the advance.
//!   Instead, each replica records its log end offset, and the records below that offset are treated as
//!   older. A log that is closed during the advance does this when it is next opened.
//!
//! The time for which a snapshot has lain in a file is subtracted in the same two ways.
//!
//! Invariant: a replica records its log end offset before it appends any record that was sent after the
//! advance.

use std::collections::BTreeMap;
use std::time::Instant;

use coordinator::dev::{DevClock, ExpiredId};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use storage::Advances;
use storage::log::{AgeMark, LogAges};
use uuid::Uuid;

/// The clock advances of a cluster, and their effects on logs, transactional ids, tokens and sessions.
#[derive(Default)]
pub(crate) struct Ages {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    saved: SavedAges,
    /// A copy of `saved.advances` that all logs can share.
    advances: Advances,
    /// Whether a producer that is still running loses its transactional id when a clock advance expires the
    /// id.
    expires_producers: bool,
    holds_sessions: bool,
    released: Option<Instant>,
}

/// The clock advances and their effects on a cluster's stored data. This state must be saved and restored
/// together with the cluster's files.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedAges {
    /// The clock advances, oldest first. Each is a pair of the time of the advance and the sum of that
    /// advance and all later ones, both in milliseconds. See [`Advances`].
    advances: Vec<(i64, i64)>,
    /// The log end offsets that each partition had when the clock was advanced. The outer key is the topic
    /// id, and the inner key is the partition index.
    logs: BTreeMap<u128, BTreeMap<i32, EndOffsetsAtAdvances>>,
    /// Maps each transactional id that has expired only because of a clock advance to its last producer.
    expired_ids: BTreeMap<String, ExpiredId>,
    /// Maps the id of a delegation token to the milliseconds by which its lifetime has been shortened so far.
    tokens: BTreeMap<String, i64>,
    /// The times during which this data has lain in a snapshot file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pauses: Vec<Pause>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Pause {
    from_ms: i64,
    for_ms: i64,
    /// The log end offsets, by topic id and partition index.
    ends: BTreeMap<u128, BTreeMap<i32, i64>>,
}

impl SavedAges {
    /// Keeps the data that existed at `from_ms` from aging until `until_ms`. `log_ends` says which records existed.
    pub fn pause(&mut self, from_ms: i64, until_ms: i64, log_ends: impl Iterator<Item = ((Uuid, i32), i64)>) {
        let mut ends: BTreeMap<u128, BTreeMap<i32, i64>> = BTreeMap::new();
        for ((topic_id, index), end) in log_ends {
            ends.entry(topic_id.as_u128()).or_default().insert(index, end);
        }
        self.pauses.push(Pause { from_ms, for_ms: until_ms.saturating_sub(from_ms).max(0), ends });
    }

    fn shared_advances(&self) -> Advances {
        let pauses = self.pauses.iter().map(|pause| (pause.from_ms, pause.for_ms));
        Advances { steps: self.advances[..].into(), pauses: pauses.collect() }
    }
}

/// The log end offsets that the replicas of a partition had at clock advances.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct EndOffsetsAtAdvances {
    /// Maps a node id to the total clock advance, in milliseconds, that the node's replica has accounted for.
    /// A replica accounts for all advances so far each time it records its log end offset.
    noted_at: BTreeMap<i32, i64>,
    /// The recorded log ends, each as `((leader epoch, log end offset), before_ms)`.
    ///
    /// The clock had already been advanced by `before_ms` when the records below that offset were written.
    /// They are therefore treated as older by the current total advance minus `before_ms`. The list is sorted
    /// by log end, which also sorts it by `before_ms`.
    ends: Vec<((i32, i64), i64)>,
}

impl EndOffsetsAtAdvances {
    /// Records `end`, the leader epoch and log end offset of the replica on `node`. `advanced_ms` is the
    /// total clock advance so far. If the total has grown since the previous call for this node, all records
    /// below `end` become older by the difference.
    fn record_end(&mut self, node: i32, end: Option<(i32, i64)>, advanced_ms: i64) {
        let before_ms = self.noted_at.insert(node, advanced_ms).unwrap_or(0);
        let Some(end) = end.filter(|_| before_ms < advanced_ms) else { return };

        // Keep the list minimal. An entry is redundant if another entry covers at least the same records and
        // ages them at least as much.
        if !self.ends.iter().any(|known| known.0 >= end && known.1 <= before_ms) {
            self.ends.retain(|known| known.0 > end || known.1 < before_ms);
            self.ends.insert(self.ends.partition_point(|known| known.0 < end), (end, before_ms));
        }
    }

    fn ages(&self, advanced_ms: i64) -> Vec<AgeMark> {
        let mark = |&((epoch, end_offset), before_ms): &((i32, i64), i64)| AgeMark {
            epoch,
            end_offset,
            older_by_ms: advanced_ms.saturating_sub(before_ms),
        };
        self.ends.iter().map(mark).collect()
    }
}

impl Ages {
    /// Records a clock advance of `by_ms`, made at the time `at_ms`. Everything that existed at that time is
    /// then treated as `by_ms` older.
    pub(crate) fn advance(&self, at_ms: i64, by_ms: i64) {
        let state = &mut *self.state.lock();
        let advances = &mut state.saved.advances;
        advances.push((advances.last().map_or(at_ms, |(last_ms, _)| at_ms.max(*last_ms)), 0));
        advances.iter_mut().for_each(|(_, sum_ms)| *sum_ms = sum_ms.saturating_add(by_ms));
        state.advances = state.saved.shared_advances();
    }

    /// Records a replica's last leader epoch and log end offset. `end` is `None` for an empty log. Returns
    /// the ages of its records, or `None` if their timestamps tell it.
    pub(crate) fn of_log(&self, log: (Uuid, i32), node: i32, end: Option<(i32, i64)>) -> Option<LogAges> {
        let state = &mut *self.state.lock();
        let advanced_ms = state.advances.total_ms();
        let pauses = state.saved.pauses.iter();
        let pauses =
            pauses.filter_map(|pause| Some((*pause.ends.get(&log.0.as_u128())?.get(&log.1)?, pause.for_ms)));
        let pauses: Vec<_> = pauses.collect();
        if state.saved.advances.is_empty() && pauses.is_empty() {
            return None;
        }

        let marks = state.saved.logs.entry(log.0.as_u128()).or_default().entry(log.1).or_default();
        marks.record_end(node, end, advanced_ms);
        Some(LogAges { advances: state.advances.clone(), marks: marks.ages(advanced_ms), pauses })
    }

    pub(crate) fn expire_producers(&self, expires: bool) {
        let mut state = self.state.lock();
        state.expires_producers = expires;
        if expires {
            state.saved.expired_ids.clear();
        }
    }

    /// By how much a delegation token's lifetime has already been shortened, in milliseconds.
    pub(crate) fn token_shortened_ms(&self, id: &str) -> i64 {
        self.state.lock().saved.tokens.get(id).copied().unwrap_or(0)
    }

    pub(crate) fn token_shortened(&self, id: &str, by_ms: i64) {
        self.state.lock().saved.tokens.insert(id.to_owned(), by_ms);
    }

    pub(crate) fn hold_sessions(&self, holds: bool) {
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.holds_sessions, holds) && !holds {
            state.released = Some(Instant::now());
        }
    }

    pub(crate) fn saved(&self) -> SavedAges {
        self.state.lock().saved.clone()
    }

    /// Restores the clock advances of a snapshot. If group sessions were being kept from expiring
    /// ([`Self::hold_sessions`]), they can expire again.
    pub(crate) fn restore(&self, saved: SavedAges) {
        let advances = saved.shared_advances();
        *self.state.lock() = State { saved, advances, ..State::default() };
    }
}

impl DevClock for Ages {
    fn advances(&self) -> Advances {
        self.state.lock().advances.clone()
    }

    fn id_expired(&self, id: &str, last: Option<ExpiredId>) {
        let state = &mut *self.state.lock();
        let ids = &mut state.saved.expired_ids;
        match last.filter(|_| !state.expires_producers) {
            Some(last) => ids.insert(id.to_owned(), last),
            None => ids.remove(id),
        };
    }

    fn expires_producers(&self) -> bool {
        self.state.lock().expires_producers
    }

    fn expired_id(&self, id: &str) -> Option<ExpiredId> {
        self.state.lock().saved.expired_ids.get(id).copied()
    }

    fn holds_sessions(&self) -> bool {
        self.state.lock().holds_sessions
    }

    fn spared_ms(&self, grace_ms: i64) -> Option<i64> {
        let state = self.state.lock();
        let passed_ms = if state.holds_sessions { 0 } else { state.released?.elapsed().as_millis() };
        Some(grace_ms - i64::try_from(passed_ms).ok()?).filter(|left_ms| *left_ms > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_makes_only_what_was_stored_before_it_younger() {
        let mut saved = SavedAges::default();
        saved.pause(100, 900, [((Uuid::nil(), 0), 5)].into_iter());
        let ages = Ages::default();
        ages.restore(saved);
        ages.advance(1000, 30);

        assert_eq!([100, 950, 1001].map(|at| ages.advances().older_by(at)), [-770, 30, 0]);
        assert_eq!(ages.advances().total_ms(), 30);
        assert_eq!(ages.of_log((Uuid::nil(), 0), 1, Some((0, 9))).unwrap().pauses, [(5, 800)]);
    }

    #[test]
    fn advancing_the_clock_does_not_age_timestamps_taken_afterwards() {
        let ages = Ages::default();
        ages.advance(100, 4);
        ages.advance(200, 3);
        assert_eq!([0, 100, 101, 200, 201].map(|at| ages.advances().older_by(at)), [7, 7, 3, 3, 0]);
    }

    /// The aged range ends at the highest log end offset that any replica had.
    #[test]
    fn advancing_the_clock_ages_the_same_offsets_on_every_replica() {
        let ages = Ages::default();
        let mark = |node, end| -> Vec<_> {
            let marks = ages.of_log((Uuid::nil(), 0), node, Some((0, end))).unwrap().marks;
            marks.iter().map(|mark| (mark.end_offset, mark.older_by_ms)).collect()
        };
        ages.advance(100, 4);
        assert_eq!(mark(2, 5), [(5, 4)]);
        assert_eq!(mark(1, 10), [(10, 4)], "the leader has had more");
        assert_eq!(mark(1, 15), [(10, 4)], "these records are new");
        ages.advance(200, 3);
        assert_eq!(mark(1, 20), [(10, 7), (20, 3)]);
        assert_eq!(mark(3, 8), [(10, 7), (20, 3)], "it was down in both advances");
    }
}
