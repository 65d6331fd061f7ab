//! How much older the records of a log are than their timestamps say. Only a test makes them older.
//!
//! A producer chooses its timestamps, so they cannot tell which records were there when the test advanced the clock. Offsets
//! can, and they are the same on all replicas.

use super::Log;
use crate::advances::Advances;

/// The records below an offset are older than they seem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgeNote {
    /// The last leader epoch of these records. A later leader may have put new ones at their offsets.
    pub epoch: i32,
    /// The offset after them.
    pub end_offset: i64,
    /// By how much.
    pub older_by_ms: i64,
}

/// What makes the content of a log older.
#[derive(Clone, Debug, Default)]
pub struct LogAges {
    /// For the times that the broker has taken.
    pub advances: Advances,
    /// For records, in the order of epochs and offsets. Each note has a lower age than the one before.
    pub notes: Vec<AgeNote>,
}

impl LogAges {
    /// How much older than it seems the record at `offset` is. `end_of` finds where a leader epoch ends.
    fn older_by(&self, offset: i64, end_of: impl Fn(i32) -> Option<i64>) -> i64 {
        let is_before = |note: &AgeNote| {
            note.end_offset <= offset || end_of(note.epoch).is_some_and(|end_offset| end_offset <= offset)
        };
        self.notes.get(self.notes.partition_point(is_before)).map_or(0, |note| note.older_by_ms)
    }
}

impl Log {
    /// Makes records and producers older, for retention, `segment.ms` and compaction.
    pub fn set_ages(&mut self, ages: LogAges) {
        self.ages = Some(Box::new(ages));
    }

    /// How much older than its timestamp says the record at `offset` is.
    pub(super) fn older_by(&self, offset: i64) -> i64 {
        let Some(ages) = &self.ages else { return 0 };
        // The last epoch has not ended, though this replica may lack its next records.
        let has_ended = |epoch| self.latest_epoch().is_some_and(|latest| epoch < latest);
        ages.older_by(offset, |epoch| Some(self.end_offset_for_epoch(epoch).filter(|_| has_ended(epoch))?.1))
    }

    /// The same for the last record of a segment.
    pub(super) fn segment_older_by(&self, at: usize) -> i64 {
        self.older_by(self.segments.get(at + 1).map_or(self.log_end_offset, |next| next.base_offset()) - 1)
    }

    /// Forgets idle producers (`producer.id.expiration.ms`), and returns their number.
    pub fn expire_producers(&mut self, now_ms: i64) -> usize {
        let before = self.producers.states.len();
        self.producers.states.remove_expired(now_ms);
        if let Some(ages) = &self.ages {
            let mut aged = self.producers.states.producers();
            aged.retain(|(_, entry)| {
                // A recovery or a follower may have appended the batch much later than the leader. A marker has no offset here.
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
