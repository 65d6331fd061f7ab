//! The start offset of each leader epoch, and the format of `leader-epoch-checkpoint`. This module does no
//! IO.
//!
//! Invariants: epochs and start offsets both increase from entry to entry, and neither is negative.
//!
//! When [`LeaderEpochs::assign`] reports a change, the caller must write the checkpoint file before it
//! appends records in the new epoch. After entries are truncated, the write may be deferred, because the next
//! startup can repeat the truncation.
//!
//! Source: Kafka's `LeaderEpochFileCache`, `LeaderEpochCheckpointFile`; KIP-101, KIP-279.

use std::fmt::Write;
use std::ops::Range;

/// Name of the file in a partition's directory.
pub const LEADER_EPOCH_FILE: &str = "leader-epoch-checkpoint";

/// An epoch and the offset of its first record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEntry {
    /// The leader epoch.
    pub epoch: i32,
    /// The log end offset at the time this epoch's leader took over.
    pub start_offset: i64,
}

/// Consecutive batches with the same leader epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EpochRun {
    pub(crate) epoch: i32,
    pub(crate) offsets: Range<i64>,
}

/// What is wrong with a checkpoint file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EpochFileError {
    /// The version is not 0, the only one that exists.
    #[error("unrecognized version of the checkpoint file: {0:?}")]
    Version(String),
    /// A line that is not an epoch and an offset.
    #[error("malformed line in the checkpoint file: {0:?}")]
    Line(String),
    /// The number of entries differs from the number in the second line.
    #[error("expected {expected} entries in the checkpoint file, but found {found}")]
    Count {
        /// The number in the second line.
        expected: usize,
        /// The number of entries that the file actually has.
        found: usize,
    },
}

/// The epochs of one log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderEpochs {
    entries: Vec<EpochEntry>,
}

impl LeaderEpochs {
    /// The epochs of a log that has none yet.
    pub const fn new() -> Self {
        LeaderEpochs { entries: Vec::new() }
    }

    /// Parses the content of the file. If two entries conflict, the later one wins.
    pub fn parse(text: &str) -> Result<LeaderEpochs, EpochFileError> {
        let mut lines = text.lines();
        let version = lines.next().unwrap_or_default();
        if version.trim() != "0" {
            return Err(EpochFileError::Version(version.to_owned()));
        }
        let count = lines.next().unwrap_or_default();
        let expected: usize = count.trim().parse().map_err(|_| EpochFileError::Line(count.to_owned()))?;

        let mut epochs = LeaderEpochs::new();
        let mut found = 0;
        for line in lines {
            let entry = parse_line(line).ok_or_else(|| EpochFileError::Line(line.to_owned()))?;
            epochs.assign(entry.epoch, entry.start_offset);
            found += 1;
        }
        if found == expected { Ok(epochs) } else { Err(EpochFileError::Count { expected, found }) }
    }

    /// The file's content.
    pub fn encode(&self) -> String {
        let mut text = format!("0\n{}\n", self.entries.len());
        for entry in &self.entries {
            writeln!(text, "{} {}", entry.epoch, entry.start_offset).expect("a string takes any text");
        }
        text
    }

    /// Records that `epoch` starts at `start_offset`, and drops conflicting entries. Returns false if nothing
    /// changed, because the epoch is already the latest one or an argument is negative.
    pub fn assign(&mut self, epoch: i32, start_offset: i64) -> bool {
        let known =
            self.latest().is_some_and(|last| last.epoch == epoch && last.start_offset <= start_offset);
        if known || epoch < 0 || start_offset < 0 {
            return false;
        }

        while self.latest().is_some_and(|last| last.epoch >= epoch || last.start_offset >= start_offset) {
            self.entries.pop();
        }

        // Grow by one entry only, since most logs have few epochs and a node may have very many logs.
        self.entries.reserve_exact(1);
        self.entries.push(EpochEntry { epoch, start_offset });
        true
    }

    /// Corrects the entries so that they agree with `run`, a sequence of batches with the same leader epoch
    /// that was read from the log. Returns whether anything changed.
    ///
    /// A correction also drops all later entries. To restore them, the caller must pass every run up to the
    /// log end, in order.
    pub(crate) fn agree_with(&mut self, run: &EpochRun) -> bool {
        // If a higher epoch is recorded as starting within this run, that entry is stale. Drop it and all
        // later entries.
        let later = self.entries.iter().find(|entry| entry.epoch > run.epoch).map(|entry| entry.start_offset);
        let was_stale =
            later.is_some_and(|start| run.offsets.contains(&start) && self.truncate_from_end(start));

        // Add an entry for the run's epoch if the existing entries give its first offset a lower epoch, or no
        // epoch at all.
        let known = self.epoch_for_offset(run.offsets.start).or(self.earliest().map(|entry| entry.epoch));
        let was_missing = known < Some(run.epoch) && self.assign(run.epoch, run.offsets.start);

        was_stale || was_missing
    }

    /// Returns the greatest known epoch that is not above `epoch`, and the offset where it ends;
    /// `None` if that is undefined.
    ///
    /// The latest epoch ends at `log_end_offset`. An epoch older than all known ones ends where
    /// the first known one starts.
    pub fn end_offset_for(&self, epoch: i32, log_end_offset: i64) -> Option<(i32, i64)> {
        if epoch == -1 {
            return None;
        }
        if self.latest().is_some_and(|last| last.epoch == epoch) {
            return Some((epoch, log_end_offset));
        }

        // An epoch ends where the next higher one starts.
        let above = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let end = self.entries.get(above)?.start_offset;
        let floor = above.checked_sub(1).map_or(epoch, |at| self.entries[at].epoch);
        Some((floor, end))
    }

    /// Forgets epochs that begin at or after `end_offset`. Returns true if that changed anything.
    pub fn truncate_from_end(&mut self, end_offset: i64) -> bool {
        let before = self.entries.len();
        if end_offset >= 0 {
            self.entries.truncate(self.entries.partition_point(|entry| entry.start_offset < end_offset));
        }
        self.entries.len() != before
    }

    /// Forgets the epochs that end at or before `start_offset`, and moves the start of the epoch that
    /// contains `start_offset` up to that offset. Returns true if anything changed.
    pub fn truncate_from_start(&mut self, start_offset: i64) -> bool {
        let above = self.entries.partition_point(|entry| entry.start_offset <= start_offset);
        let Some(first) = above.checked_sub(1) else {
            return false;
        };

        let changed = first > 0 || self.entries[0].start_offset != start_offset;
        self.entries.drain(..first);
        self.entries[0].start_offset = start_offset;
        changed
    }

    /// Forgets all epochs. Returns true if there were any.
    pub fn clear(&mut self) -> bool {
        let changed = !self.entries.is_empty();
        self.entries.clear();
        changed
    }

    /// The latest epoch.
    pub fn latest(&self) -> Option<EpochEntry> {
        self.entries.last().copied()
    }

    /// The earliest epoch.
    pub fn earliest(&self) -> Option<EpochEntry> {
        self.entries.first().copied()
    }

    /// The epoch of the record at `offset`, or of the next record if `offset` is the log end;
    /// `None` below the first epoch.
    pub fn epoch_for_offset(&self, offset: i64) -> Option<i32> {
        let above = self.entries.partition_point(|entry| entry.start_offset <= offset);
        above.checked_sub(1).map(|at| self.entries[at].epoch)
    }

    /// All epochs, oldest first.
    pub fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }
}

fn parse_line(line: &str) -> Option<EpochEntry> {
    let mut fields = line.split_whitespace();
    let epoch = fields.next()?.parse().ok()?;
    let start_offset = fields.next()?.parse().ok()?;
    (fields.next().is_none() && epoch >= 0 && start_offset >= 0).then_some(EpochEntry { epoch, start_offset })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(entries: &[(i32, i64)]) -> LeaderEpochs {
        let entries =
            entries.iter().map(|&(epoch, start_offset)| EpochEntry { epoch, start_offset }).collect();
        LeaderEpochs { entries }
    }

    #[test]
    fn checkpoint_uses_kafkas_text_format() {
        assert_eq!(LeaderEpochs::parse("0\n1\n0 0\n"), Ok(of(&[(0, 0)])));
        assert_eq!(of(&[(0, 0), (3, 17)]).encode(), "0\n2\n0 0\n3 17\n");
        assert_eq!(LeaderEpochs::new().encode(), "0\n0\n");
        assert_eq!(LeaderEpochs::parse("0\n0\n"), Ok(LeaderEpochs::new()));
        assert_eq!(LeaderEpochs::parse("0\n2\n1 5\n0 9\n"), Ok(of(&[(0, 9)])));
        for text in ["", "1\n0\n", "0\n", "0\n2\n0 0\n", "0\n1\n0\n", "0\n1\n-1 0\n"] {
            assert!(LeaderEpochs::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn assigning_an_epoch_drops_the_entries_that_conflict_with_it() {
        let mut epochs = LeaderEpochs::new();
        assert!(epochs.assign(0, 0));
        assert!(!epochs.assign(0, 10));
        assert!(epochs.assign(2, 10));
        assert!(epochs.assign(3, 10));
        assert_eq!(epochs, of(&[(0, 0), (3, 10)]));
        assert!(epochs.assign(3, 8));
        assert_eq!(epochs, of(&[(0, 0), (3, 8)]));
        assert!(epochs.assign(1, 20));
        assert_eq!(epochs, of(&[(0, 0), (1, 20)]));
        assert!(!epochs.assign(-1, 30) && !epochs.assign(5, -1));
    }

    #[test]
    fn epoch_ends_where_the_next_one_starts() {
        let epochs = of(&[(2, 5), (4, 11), (7, 20)]);
        assert_eq!(epochs.end_offset_for(7, 30), Some((7, 30)));
        assert_eq!(epochs.end_offset_for(8, 30), None);
        assert_eq!(epochs.end_offset_for(4, 30), Some((4, 20)));
        assert_eq!(epochs.end_offset_for(5, 30), Some((4, 20)));
        assert_eq!(epochs.end_offset_for(3, 30), Some((2, 11)));
        assert_eq!(epochs.end_offset_for(1, 30), Some((1, 5)));
        assert_eq!(epochs.end_offset_for(-1, 30), None);
        assert_eq!(LeaderEpochs::new().end_offset_for(0, 30), None);
        assert_eq!([4, 5, 12, 25].map(|o| epochs.epoch_for_offset(o)), [None, Some(2), Some(4), Some(7)]);
    }

    #[test]
    fn truncation_at_either_end_drops_the_epochs_outside_the_log() {
        let all = of(&[(2, 5), (4, 11), (7, 20)]);
        let from_end = |offset| {
            let mut epochs = all.clone();
            epochs.truncate_from_end(offset).then_some(epochs)
        };
        assert_eq!(from_end(21), None);
        assert_eq!(from_end(20), Some(of(&[(2, 5), (4, 11)])));
        assert_eq!(from_end(0), Some(of(&[])));
        let from_start = |offset| {
            let mut epochs = all.clone();
            epochs.truncate_from_start(offset).then_some(epochs)
        };
        assert_eq!(from_start(4), None);
        assert_eq!(from_start(5), None);
        assert_eq!(from_start(6), Some(of(&[(2, 6), (4, 11), (7, 20)])));
        assert_eq!(from_start(12), Some(of(&[(4, 12), (7, 20)])));
        assert_eq!(from_start(40), Some(of(&[(7, 40)])));
    }
}
