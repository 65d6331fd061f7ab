//! Keeps account of what has become of each record, in memory that grows only with the partitions and the failures.

use std::collections::BTreeMap;
use std::fmt::Write;

use operations::words::count;

use crate::lines::Group;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// At this offset.
    Written(i64),
    Rejected,
    /// The leader may have appended the record.
    Unknown,
}

/// Consecutive records of a partition with the same kind of outcome.
struct Run {
    records: usize,
    lines: [u64; 2],
    outcomes: [Outcome; 2],
}

#[derive(Default)]
struct Partition {
    runs: Vec<Run>,
    /// The source's committed offsets that no record has reached yet, highest first, each with its group's index.
    unreached: Vec<(i64, usize)>,
    /// The target's offset for the others, by the group's index.
    positions: BTreeMap<usize, i64>,
}

pub(super) struct Ledger {
    partitions: BTreeMap<i32, Partition>,
    last_line: u64,
}

impl Ledger {
    pub(super) fn new(groups: &[Group]) -> Self {
        let mut partitions: BTreeMap<i32, Partition> = BTreeMap::new();
        for (index, group) in groups.iter().enumerate() {
            for (partition, offset) in &group.offsets {
                partitions.entry(*partition).or_default().unreached.push((*offset, index));
            }
        }
        partitions.values_mut().for_each(|partition| partition.unreached.sort_unstable_by(|a, b| b.cmp(a)));
        Self { partitions, last_line: 0 }
    }

    /// Notes the next record of the file. `source_offset` is where it was exported from.
    pub(super) fn note(&mut self, line: u64, partition: i32, source_offset: Option<i64>, outcome: Outcome) {
        self.last_line = line;
        let Partition { runs, unreached, positions } = self.partitions.entry(partition).or_default();
        match runs.last_mut() {
            Some(run) if std::mem::discriminant(&run.outcomes[0]) == std::mem::discriminant(&outcome) => {
                run.records += 1;
                run.lines[1] = line;
                run.outcomes[1] = outcome;
            }
            _ => runs.push(Run { records: 1, lines: [line; 2], outcomes: [outcome; 2] }),
        }

        if let (Some(source), Outcome::Written(target)) = (source_offset, outcome) {
            while let Some((_, group)) = unreached.pop_if(|(committed, _)| *committed <= source) {
                positions.insert(group, target);
            }
        }
    }

    /// The offset at which a group goes on, unless the partition got no record.
    pub(super) fn position_of(&self, group: usize, partition: i32) -> Option<i64> {
        let Partition { runs, positions, .. } = self.partitions.get(&partition)?;
        let Outcome::Written(last) = runs.last()?.outcomes[1] else { return None };
        Some(positions.get(&group).copied().unwrap_or(last + 1))
    }

    /// Says exactly what was written of a file with `total` records.
    pub(super) fn account(&self, total: u64) -> String {
        let runs = || {
            self.partitions
                .iter()
                .flat_map(|(index, partition)| partition.runs.iter().map(move |run| (index, run)))
        };
        let written = runs()
            .filter(|(_, run)| matches!(run.outcomes[0], Outcome::Written(_)))
            .map(|(_, run)| run.records);
        let mut text =
            format!("{} of {} were written.", written.sum::<usize>(), count(total as usize, "record"));

        for (index, Run { records, lines: [first, last], outcomes }) in runs() {
            let fate = match outcomes {
                [Outcome::Written(from), Outcome::Written(to)] => {
                    format!("written at offsets {from} to {to}")
                }
                [Outcome::Rejected, _] => "not written".to_owned(),
                _ => "not acknowledged, and may have been written".to_owned(),
            };
            let _ = write!(
                text,
                "\n  Partition {index}, its {} in lines {first} to {last}: {fate}",
                count(*records, "record")
            );
        }
        if runs().map(|(_, run)| run.records as u64).sum::<u64>() < total {
            let _ = write!(text, "\n  After line {}: not sent", self.last_line);
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_goes_on_at_the_first_record_that_it_had_not_consumed() {
        let group = |offset| Group {
            name: String::new(),
            offsets: [(0, offset), (1, 0)].into(),
            metadata: BTreeMap::new(),
        };
        let mut ledger = Ledger::new(&[0, 11, 14, 15, 99].map(group));
        for (target, source) in (5..).zip([10, 13, 14]) {
            ledger.note(1, 0, Some(source), Outcome::Written(target));
        }

        assert_eq!([0, 1, 2, 3, 4].map(|group| ledger.position_of(group, 0).unwrap()), [5, 6, 7, 8, 8]);
        assert_eq!(ledger.position_of(0, 1), None);
    }

    #[test]
    fn account_has_the_outcome_of_every_line() {
        let mut ledger = Ledger::new(&[]);
        ledger.note(2, 0, None, Outcome::Written(0));
        ledger.note(3, 1, None, Outcome::Unknown);
        ledger.note(4, 0, None, Outcome::Written(1));
        ledger.note(5, 0, None, Outcome::Rejected);

        let expected = "2 of 9 records were written.
  Partition 0, its 2 records in lines 2 to 4: written at offsets 0 to 1
  Partition 0, its 1 record in lines 5 to 5: not written
  Partition 1, its 1 record in lines 3 to 3: not acknowledged, and may have been written
  After line 5: not sent";
        assert_eq!(ledger.account(9), expected);
    }
}
