//! Tracks how much older a log's records are than their timestamps say, after a test has advanced the clock.
//!
//! Only the records that existed at the time of a clock advance become older. Producers choose their own
//! timestamps, so timestamps cannot tell which records those are. They are identified by offset instead,
//! which is also the same on all replicas.

use super::Log;
use crate::advances::Advances;

/// Says how much the records below `end_offset` have aged because a test has advanced the clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgeMark {
    /// The leader epoch of the record just before `end_offset`. After a truncation, a later leader may write
    /// new records at the same offsets. The epoch keeps this note from applying to those new records.
    pub epoch: i32,
    /// The note applies to the records below this offset.
    pub end_offset: i64,
    /// How much older the records are than their timestamps say.
    pub older_by_ms: i64,
}

/// How much the data of one log has aged because a test has advanced the clock.
#[derive(Clone, Debug, Default)]
pub struct LogAges {
    /// When the clock was advanced, and by how much. This gives the age of anything that the broker stamped
    /// with its own clock, such as a delete horizon.
    pub advances: Advances,
    /// How much each range of records has aged, sorted by leader epoch and offset. Earlier records have been
    /// through more clock advances, so `older_by_ms` decreases along the list.
    pub marks: Vec<AgeMark>,
    /// For each time that the log has lain in a snapshot file, its end offset and for how many milliseconds.
    pub pauses: Vec<(i64, i64)>,
}

impl LogAges {
    /// How much the record at `offset` has aged through clock advances. `end_of` returns the end offset of a
    /// leader epoch.
    fn older_by(&self, offset: i64, end_of: impl Fn(i32) -> Option<i64>) -> i64 {
        let is_before = |mark: &AgeMark| {
            mark.end_offset <= offset || end_of(mark.epoch).is_some_and(|end_offset| end_offset <= offset)
        };
        let mark = self.marks.get(self.marks.partition_point(is_before));
        let pauses = self.pauses.iter().filter(|(end_offset, _)| offset < *end_offset);
        pauses
            .fold(mark.map_or(0, |mark| mark.older_by_ms), |ms, (_, paused_ms)| ms.saturating_sub(*paused_ms))
    }
}

impl Log {
    /// Sets the clock advances that retention, `segment.ms`, compaction and producer expiration take into
    /// account.
    pub fn set_ages(&mut self, ages: LogAges) {
        self.ages = Some(Box::new(ages));
    }

    /// How much the record at `offset` has aged through clock advances.
    pub(super) fn older_by(&self, offset: i64) -> i64 {
        let Some(ages) = &self.ages else { return 0 };

        // Treat the latest epoch as having no end offset, because this replica may still fetch more records
        // of that epoch.
        let has_ended = |epoch| self.latest_epoch().is_some_and(|latest| epoch < latest);
        ages.older_by(offset, |epoch| Some(self.end_offset_for_epoch(epoch).filter(|_| has_ended(epoch))?.1))
    }

    /// How much the last record of the segment at index `at` has aged through clock advances.
    pub(super) fn segment_older_by(&self, at: usize) -> i64 {
        self.older_by(self.segment_end_offset(at) - 1)
    }

    /// Removes the producers that have been idle for `producer.id.expiration.ms`, and returns their number.
    pub fn expire_producers(&mut self, now_ms: i64) -> usize {
        let before = self.producers.states.len();
        self.producers.states.remove_expired(now_ms);

        // Also remove the producers that have expired only because a test advanced the clock.
        if let Some(ages) = &self.ages {
            let mut aged = self.producers.states.producers();
            aged.retain(|(_, entry)| {
                // Find out how much the producer has aged through clock advances. Its append time alone may
                // understate that, because a follower or recovery applies a batch later than the leader did.
                // So also look up the age of the producer's last batch by offset, and use the larger value.
                //
                // Skip the lookup by offset if the producer has a transaction marker. The marker may be newer
                // than the last batch, and its offset is not tracked.
                let last = entry.batches().last().filter(|_| entry.coordinator_epoch < 0);
                let by_offset = last.map_or(0, |batch| self.older_by(batch.last_offset));
                let older_by = ages.advances.older_by(entry.appended_ms).max(by_offset);
                self.producers.states.has_expired(entry, now_ms.saturating_add(older_by))
            });
            aged.iter().for_each(|(producer_id, _)| self.producers.states.forget(*producer_id));
        }

        before - self.producers.states.len()
    }
}
