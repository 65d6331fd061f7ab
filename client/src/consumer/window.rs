//! Tracks which records of one partition the application has received, and which of them it has processed.
//! No IO.
//!
//! ```text
//!   committed   │ in progress │ processed │ dropped │ processed │   not delivered yet
//!               ▲ the offset to commit                          ▲ the position
//! ```
//! Invariant: the first entry is not processed. So everything before it can be committed, and nothing after.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use super::positions::OffsetAndEpoch;
use crate::records::Received;

#[derive(Debug, Default)]
pub(super) struct Window {
    /// The number of the first entry. Records are numbered because offsets can repeat after a seek.
    first: u64,
    entries: VecDeque<Entry>,
    /// How many records the application holds.
    in_progress: usize,
    /// The records that the application has dropped without processing them, by number.
    dropped: BTreeMap<u64, Received>,
    /// Nothing is delivered before this time, so that a failing record causes no busy loop.
    pub(super) not_before: Option<Instant>,
}

#[derive(Debug)]
struct Entry {
    /// The partition's position before this record.
    before: OffsetAndEpoch,
    is_processed: bool,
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

    /// Adds a record that is being delivered for the first time, and returns its number.
    pub(super) fn deliver(&mut self, before: OffsetAndEpoch) -> u64 {
        self.entries.push_back(Entry { before, is_processed: false });
        self.in_progress += 1;
        self.first + self.entries.len() as u64 - 1
    }

    /// Takes the oldest dropped record for another delivery.
    pub(super) fn redeliver(&mut self) -> Option<(u64, Received)> {
        self.dropped.pop_first().inspect(|_| self.in_progress += 1)
    }

    pub(super) fn processed(&mut self, number: u64) {
        let Some(entry) = self.entry(number) else { return };
        entry.is_processed = true;
        self.in_progress -= 1;

        while self.entries.pop_front_if(|entry| entry.is_processed).is_some() {
            self.first += 1;
        }
    }

    pub(super) fn dropped(&mut self, number: u64, record: Received, retry_at: Instant) {
        if self.entry(number).is_some() {
            self.in_progress -= 1;
            self.dropped.insert(number, record);
            self.not_before = Some(retry_at);
        }
    }

    fn entry(&mut self, number: u64) -> Option<&mut Entry> {
        self.entries.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn offset_to_commit_is_that_of_the_oldest_unprocessed_record(
            steps in prop::collection::vec((0..4, any::<prop::sample::Index>()), 0..200)
        ) {
            let mut window = Window::default();
            let (mut next, mut held, mut unprocessed) = (0, Vec::new(), Vec::new());
            for (step, choice) in steps {
                match step {
                    0 => {
                        held.push((window.deliver(next.into()), next));
                        unprocessed.push(next);
                        next += 1;
                    }
                    1 => held.extend(window.redeliver().map(|(number, record)| (number, record.offset))),
                    _ if held.is_empty() => {}
                    2 => {
                        let (number, offset) = held.swap_remove(choice.index(held.len()));
                        window.processed(number);
                        unprocessed.retain(|other| *other != offset);
                    }
                    _ => {
                        let (number, offset) = held.swap_remove(choice.index(held.len()));
                        window.dropped(number, Received::new("orders", 0, offset), Instant::now());
                    }
                }

                prop_assert_eq!(window.start().map(|at| at.offset), unprocessed.first().copied());
                prop_assert_eq!(window.in_progress(), held.len());
            }
        }
    }
}
