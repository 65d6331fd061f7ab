//! Tracks which records of one partition the application has received, and which of them it has processed.
//! No IO.
//!
//! ```text
//!   committed   │ in progress │ processed │ dropped │ processed │   not delivered yet
//!               ▲ the offset to commit                          ▲ the position
//! ```
//! Invariant: the first entry is not processed. So everything before it can be committed, and nothing after.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use super::positions::OffsetAndEpoch;
use crate::records::Received;

#[derive(Debug, Default)]
pub(super) struct Window {
    /// The number of the first entry. Records are numbered because offsets can repeat after a seek.
    first: u64,
    entries: VecDeque<Entry>,
    /// How many records the application holds, including those from before a seek.
    in_progress: usize,
    /// The records that the application has dropped without processing them, by number.
    dropped: BTreeMap<u64, Received>,
    /// The entries that are not processed.
    load: Load,
    /// Nothing is delivered before this time, so that a failing record causes no busy loop.
    pub(super) not_before: Option<Instant>,
}

#[derive(Debug)]
struct Entry {
    /// The partition's position before this record.
    before: OffsetAndEpoch,
    offset: i64,
    bytes: usize,
    attempts: u32,
    /// When it was first delivered, or last reported as stuck.
    since: Instant,
    is_processed: bool,
}

/// One delivery of a record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    pub(super) number: u64,
    /// 1 for the first delivery.
    pub(super) count: u32,
}

/// An amount of unprocessed records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) records: usize,
    pub(super) bytes: usize,
}

impl Load {
    pub(super) fn add(&mut self, other: Load) {
        self.records += other.records;
        self.bytes += other.bytes;
    }

    pub(super) fn subtract(&mut self, other: Load) {
        self.records -= other.records;
        self.bytes -= other.bytes;
    }

    /// One of so many equal parts. It is never empty.
    pub(super) fn divided(self, parts: usize) -> Load {
        let part = |whole: usize| (whole / parts.max(1)).max(1);
        Load { records: part(self.records), bytes: part(self.bytes) }
    }

    pub(super) fn is_below(self, limit: Load) -> bool {
        self.records < limit.records && self.bytes < limit.bytes
    }
}

impl Window {
    /// The offset to commit. `None` if all delivered records are processed.
    pub(super) fn start(&self) -> Option<OffsetAndEpoch> {
        self.entries.front().map(|entry| entry.before)
    }

    /// The number of records that would be repeated after a crash, if [`Window::start`] were committed.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn in_progress(&self) -> usize {
        self.in_progress
    }

    pub(super) fn load(&self) -> Load {
        self.load
    }

    /// Adds a record that is being delivered for the first time.
    pub(super) fn deliver(&mut self, before: OffsetAndEpoch, record: &Received, now: Instant) -> Attempt {
        let number = self.first + self.entries.len() as u64;
        let bytes = record.size();

        let entry =
            Entry { before, offset: record.offset, bytes, attempts: 1, since: now, is_processed: false };
        self.entries.push_back(entry);
        self.in_progress += 1;
        self.load.add(Load { records: 1, bytes });
        Attempt { number, count: 1 }
    }

    /// Takes the oldest dropped record for another delivery.
    pub(super) fn redeliver(&mut self) -> Option<(Attempt, Received)> {
        let (number, record) = self.dropped.pop_first()?;
        self.in_progress += 1;

        let entry = self.entry(number)?;
        entry.attempts = entry.attempts.saturating_add(1);
        Some((Attempt { number, count: entry.attempts }, record))
    }

    pub(super) fn processed(&mut self, number: u64) {
        self.in_progress -= 1;
        let Some(entry) = self.entry(number) else { return };
        entry.is_processed = true;
        let bytes = entry.bytes;
        self.load.subtract(Load { records: 1, bytes });

        while self.entries.pop_front_if(|entry| entry.is_processed).is_some() {
            self.first += 1;
        }
    }

    /// Keeps a record for another delivery. Returns false if a seek has made that unnecessary.
    pub(super) fn dropped(&mut self, number: u64, record: Received, retry_at: Instant) -> bool {
        self.in_progress -= 1;
        if self.entry(number).is_none() {
            return false;
        }

        self.dropped.insert(number, record);
        self.not_before = self.not_before.max(Some(retry_at));
        true
    }

    /// Forgets all delivered records, because the position has moved.
    pub(super) fn clear(&mut self) {
        let first = self.first + self.entries.len() as u64;
        *self = Window { first, in_progress: self.in_progress, ..Window::default() };
    }

    /// The offset of the oldest record, once in each `limit` for which it stays unprocessed. While the
    /// partition is paused, a dropped record cannot be tried again, so that time does not count.
    pub(super) fn stuck(&mut self, limit: Duration, is_paused: bool, now: Instant) -> Option<i64> {
        let oldest = self.entries.front_mut()?;
        if is_paused && self.dropped.contains_key(&self.first) {
            oldest.since = now;
        }
        if now.saturating_duration_since(oldest.since) < limit {
            return None;
        }

        oldest.since = now;
        Some(oldest.offset)
    }

    fn entry(&mut self, number: u64) -> Option<&mut Entry> {
        self.entries.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn record(offset: i64) -> Received {
        Received::new("orders", 0, offset).with_value("12 EUR")
    }

    proptest! {
        #[test]
        fn offset_to_commit_is_that_of_the_oldest_unprocessed_record_since_the_last_seek(
            steps in prop::collection::vec((0..41, any::<prop::sample::Index>()), 0..200)
        ) {
            let mut window = Window::default();
            let (mut next, mut held, mut unprocessed) = (0, Vec::new(), Vec::new());
            for (step, choice) in steps {
                match step / 10 {
                    0 => {
                        held.push((window.deliver(next.into(), &record(next), Instant::now()), next));
                        unprocessed.push(next);
                        next += 1;
                    }
                    1 => held.extend(window.redeliver().map(|(attempt, record)| (attempt, record.offset))),
                    4 => {
                        window.clear();
                        unprocessed.clear();
                    }
                    _ if held.is_empty() => {}
                    2 => {
                        let (attempt, offset) = held.swap_remove(choice.index(held.len()));
                        window.processed(attempt.number);
                        unprocessed.retain(|other| *other != offset);
                    }
                    _ => {
                        let (attempt, offset) = held.swap_remove(choice.index(held.len()));
                        let is_kept = window.dropped(attempt.number, record(offset), Instant::now());
                        prop_assert_eq!(is_kept, unprocessed.contains(&offset));
                    }
                }

                prop_assert_eq!(window.start().map(|at| at.offset), unprocessed.first().copied());
                prop_assert_eq!(window.in_progress(), held.len());
                prop_assert_eq!(window.load(), Load { records: unprocessed.len(), bytes: 6 * unprocessed.len() });
            }
        }
    }

    #[test]
    fn failing_record_is_stuck_once_in_each_interval_unless_its_partition_is_paused() {
        let start = Instant::now();
        let mut window = Window::default();
        let attempt = window.deliver(7.into(), &record(7), start);
        window.dropped(attempt.number, record(7), start);

        let checks = [(9, false), (10, false), (19, false), (25, true), (34, false), (35, false)];
        let stuck = checks.map(|(seconds, is_paused)| {
            window.stuck(Duration::from_secs(10), is_paused, start + Duration::from_secs(seconds))
        });
        assert_eq!(stuck, [None, Some(7), None, None, None, Some(7)]);
    }
}
