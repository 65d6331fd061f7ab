//! Tracks which returned records are not committed yet, and which assignment they came from. No IO.
//!
//! Offsets are plain numbers, so the coordinator cannot tell that a member is committing a record of an
//! earlier assignment with its new generation. Another member may have processed that record in between.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::partition::TopicPartition;

#[derive(Debug, Default)]
pub(super) struct Uncommitted {
    /// The uncommitted records of the present assignments. An empty range remembers the committed offset.
    current: BTreeMap<TopicPartition, Range<i64>>,
    /// The group's committed offset at the start of each present assignment.
    starts: BTreeMap<TopicPartition, i64>,
    /// Rewinds that wait for that offset.
    rewinds: BTreeMap<TopicPartition, i64>,
    earlier: BTreeMap<TopicPartition, Earlier>,
    /// The first record that each present assignment has returned.
    first_returned: BTreeMap<TopicPartition, i64>,
    /// Where `current` began before the open transaction took its offsets.
    in_transaction: BTreeMap<TopicPartition, i64>,
    /// The partitions that an abort has rewound since the application last asked for records.
    rewound: BTreeSet<TopicPartition>,
    coverage: Coverage,
}

/// Which returned records the committed transactions cover, besides those whose offsets they had.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Coverage {
    /// None since the application last asked for records.
    #[default]
    Nothing,
    /// All of them, once the application asks for more. Until then, it may keep some for its next transaction.
    All,
    /// None ever, because the application sends offsets.
    OnlyOffsets,
}

/// The uncommitted records of a partition's earlier assignments.
#[derive(Debug)]
struct Earlier {
    /// Never empty.
    offsets: Range<i64>,
    stage: Stage,
    /// The partition's offset in the latest transaction that was refused.
    rejected: Option<i64>,
    /// The value of `rejected` when the application last asked for records.
    acknowledged: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The partition is being revoked, and its records can still be committed.
    Revoking,
    Ended,
    /// The application has been refused or has sought back, so it has given the records up once it receives
    /// again.
    Dismissed,
    /// The records no longer block transactions, but their offsets still cannot be committed.
    GivenUp,
}

impl Earlier {
    fn blocks_transactions(&self) -> bool {
        matches!(self.stage, Stage::Ended | Stage::Dismissed)
    }
}

impl Uncommitted {
    /// Records the committed offset that a new assignment has found. Returns the offset of a rewind that has
    /// waited for it.
    pub(super) fn found(&mut self, partition: &TopicPartition, committed: Option<i64>) -> Option<i64> {
        if let Some(committed) = committed {
            self.starts.insert(partition.clone(), committed);
            self.current.insert(partition.clone(), committed..committed);
        }

        let rewind = self.rewinds.remove(partition).filter(|offset| Some(*offset) > committed)?;
        self.current.insert(partition.clone(), rewind..rewind);
        Some(rewind)
    }

    /// The offset from which on nothing of the present assignment is committed, if that is known.
    pub(super) fn start(&self, partition: &TopicPartition) -> Option<i64> {
        self.current.get(partition).map(|open| open.start)
    }

    /// The same, but only if a record has been returned from there on.
    pub(super) fn first_record(&self, partition: &TopicPartition) -> Option<i64> {
        self.current.get(partition).filter(|open| !open.is_empty()).map(|open| open.start)
    }

    /// Forgets the present assignment of all other partitions.
    pub(super) fn retain(&mut self, is_assigned: impl Fn(&TopicPartition) -> bool) {
        self.current.retain(|partition, _| is_assigned(partition));
        self.first_returned.retain(|partition, _| is_assigned(partition));
        self.in_transaction.retain(|partition, _| is_assigned(partition));
    }

    pub(super) fn forget_earlier(&mut self) {
        self.earlier.clear();
    }

    /// Records that a transaction has taken the partition's records from `first` on.
    pub(super) fn enter_transaction(&mut self, partition: &TopicPartition, first: i64) {
        self.in_transaction.entry(partition.clone()).or_insert(first);
    }

    pub(super) fn first_returned(&self, partition: &TopicPartition) -> Option<i64> {
        self.first_returned.get(partition).copied()
    }

    /// Returns where the input of the transaction began.
    pub(super) fn end_transaction(&mut self) -> BTreeMap<TopicPartition, i64> {
        if self.coverage == Coverage::All {
            self.coverage = Coverage::Nothing;
        }
        std::mem::take(&mut self.in_transaction)
    }

    /// Records that the application sends offsets, so that a commit covers no other records.
    pub(super) fn require_offsets(&mut self) {
        self.coverage = Coverage::OnlyOffsets;
    }

    /// Records a commit for a consumer that has no group to store offsets in.
    pub(super) fn committed_without_offsets(&mut self) {
        if self.coverage == Coverage::Nothing {
            self.coverage = Coverage::All;
        }
    }

    /// Makes [`Uncommitted::found`] return this offset, unless the group has committed a later one.
    pub(super) fn rewind_unless_committed(&mut self, partition: &TopicPartition, offset: i64) {
        self.rewinds.insert(partition.clone(), offset);
    }

    /// Records that an abort has taken back the records that the application holds.
    pub(super) fn rewound(&mut self, partition: TopicPartition) {
        self.rewound.insert(partition);
    }

    pub(super) fn is_rewound(&self, partition: &TopicPartition) -> bool {
        self.rewound.contains(partition)
    }

    pub(super) fn returned(&mut self, partition: &TopicPartition, offsets: Range<i64>) {
        if !self.first_returned.contains_key(partition) {
            self.first_returned.insert(partition.clone(), offsets.start);
        }

        match self.current.get_mut(partition) {
            Some(open) => open.end = offsets.end,
            None => drop(self.current.insert(partition.clone(), offsets)),
        }
    }

    /// Records that the offsets below `next` were committed, or added to a transaction.
    pub(super) fn committed(&mut self, partition: &TopicPartition, next: i64, is_assigned: bool) {
        if is_assigned {
            let open = self.current.entry(partition.clone()).or_insert(next..next);
            open.start = open.start.max(next);
        }
        if let Some(Earlier { offsets, .. }) = self.earlier.get_mut(partition) {
            offsets.start = offsets.start.max(next);
            if offsets.is_empty() {
                self.earlier.remove(partition);
            }
        }
    }

    /// Records that the position has moved to `offset`, or to one that is not known yet.
    pub(super) fn moved(&mut self, partition: &TopicPartition, offset: Option<i64>) {
        self.rewinds.remove(partition);
        self.rewound.remove(partition);
        match self.current.get_mut(partition).zip(offset) {
            Some((open, offset)) if open.is_empty() => *open = offset..offset,
            Some((open, offset)) => *open = open.start.min(offset)..open.end.min(offset),
            None => drop(self.current.remove(partition)),
        }
    }

    /// Records that a partition is being revoked, or is lost. [`Uncommitted::released`] must follow.
    pub(super) fn releasing(&mut self, partition: &TopicPartition, is_lost: bool) {
        self.starts.remove(partition);
        self.first_returned.remove(partition);
        self.in_transaction.remove(partition);
        self.rewinds.remove(partition);
        let Some(open) = self.current.remove(partition).filter(|open| !open.is_empty()) else { return };

        let (offsets, stage) = match self.earlier.remove(partition) {
            Some(Earlier { offsets: old, stage: Stage::Ended, .. }) => {
                (old.start.min(open.start)..old.end.max(open.end), Stage::Ended)
            }
            _ => (open, if is_lost { Stage::Ended } else { Stage::Revoking }),
        };
        self.earlier
            .insert(partition.clone(), Earlier { offsets, stage, rejected: None, acknowledged: None });
    }

    pub(super) fn released(&mut self, partition: &TopicPartition) {
        if let Some(earlier) =
            self.earlier.get_mut(partition).filter(|earlier| earlier.stage == Stage::Revoking)
        {
            earlier.stage = Stage::Ended;
        }
    }

    /// Whether the application may still hold records of an earlier assignment.
    pub(super) fn has_earlier(&self) -> bool {
        self.earlier.values().any(|earlier| earlier.stage != Stage::GivenUp)
    }

    /// Whether `next` follows a record that only an ended assignment has returned.
    pub(super) fn is_outdated(&self, partition: &TopicPartition, next: i64) -> bool {
        let follows = |range: &Range<i64>| range.start < next && next <= range.end;
        let earlier = self.earlier.get(partition).filter(|earlier| earlier.stage != Stage::Revoking);
        earlier.is_some_and(|earlier| follows(&earlier.offsets))
            && !self.current.get(partition).is_some_and(follows)
    }

    /// Returns a partition because of which a transaction with these offsets must be refused.
    ///
    /// The offsets do not show all that a transaction contains, so any record that has not been given up is a
    /// reason.
    pub(super) fn reject(
        &mut self,
        offsets: &BTreeMap<TopicPartition, i64>,
        position: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> Option<TopicPartition> {
        let is_reason = |(partition, earlier): &(&TopicPartition, &Earlier)| {
            // An application that commits its positions repeats an offset until the partition has new
            // records.
            let is_excused = |next| earlier.acknowledged == Some(next) && position(partition) == Some(next);
            let is_void = |next: &i64| self.is_outdated(partition, *next) && !is_excused(*next);
            earlier.blocks_transactions() || offsets.get(partition).is_some_and(is_void)
        };
        let reason = self.earlier.iter().find(is_reason)?.0.clone();

        for (partition, earlier) in &mut self.earlier {
            earlier.rejected = offsets.get(partition).copied();
            if earlier.stage == Stage::Ended {
                earlier.stage = Stage::Dismissed;
            }
        }
        Some(reason)
    }

    /// Where a transactional application's seek to `offset` must go. A seek to a record of an ended
    /// assignment does not go behind what the group has committed since. `None` if that is not known yet: see
    /// [`Uncommitted::found`].
    pub(super) fn rewind(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        is_looking_up: bool,
    ) -> Option<i64> {
        // An abort has ordered the same rewind already, and knows better whether it is needed.
        if is_looking_up && self.rewinds.get(partition).is_some_and(|first| *first <= offset) {
            return None;
        }

        let earlier = self.earlier.get_mut(partition).filter(|earlier| earlier.stage != Stage::GivenUp);
        let Some(earlier) = earlier.filter(|earlier| earlier.offsets.contains(&offset)) else {
            return Some(offset);
        };
        earlier.stage = Stage::Dismissed;

        if is_looking_up {
            self.rewinds.insert(partition.clone(), offset);
            return None;
        }
        Some(self.starts.get(partition).map_or(offset, |start| offset.max(*start)))
    }

    /// Records that the application asks for more records.
    pub(super) fn receives(&mut self) {
        if self.coverage == Coverage::All {
            self.coverage = Coverage::Nothing;
            self.current.clear();
        }

        self.rewound.clear();
        for earlier in self.earlier.values_mut() {
            earlier.acknowledged = earlier.rejected;
            if earlier.stage == Stage::Dismissed {
                earlier.stage = Stage::GivenUp;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name() -> TopicPartition {
        TopicPartition::new("orders", 0)
    }

    /// The offsets 0 to 9 were returned, and those below 3 committed, before the partition was lost.
    fn after_a_loss() -> Uncommitted {
        let mut uncommitted = Uncommitted::default();
        uncommitted.committed(&name(), 3, true);
        uncommitted.returned(&name(), 0..10);
        uncommitted.releasing(&name(), true);
        uncommitted
    }

    fn is_rejected(uncommitted: &mut Uncommitted) -> bool {
        uncommitted.reject(&[(name(), 10)].into(), |_| Some(10)).is_some()
    }

    #[test]
    fn offset_of_an_ended_assignment_is_outdated_until_the_new_one_returns_that_record() {
        let mut uncommitted = after_a_loss();
        assert_eq!(
            [3, 4, 10, 11].map(|next| uncommitted.is_outdated(&name(), next)),
            [false, true, true, false]
        );

        uncommitted.returned(&name(), 3..6);
        assert_eq!([6, 7].map(|next| uncommitted.is_outdated(&name(), next)), [false, true]);
    }

    #[test]
    fn transactions_are_refused_until_the_application_receives_after_a_refusal() {
        let mut uncommitted = after_a_loss();
        uncommitted.receives();
        uncommitted.returned(&name(), 3..10);
        assert!(is_rejected(&mut uncommitted) && is_rejected(&mut uncommitted));

        uncommitted.receives();
        assert!(!is_rejected(&mut uncommitted));
    }

    #[test]
    fn records_can_be_committed_while_their_partition_is_being_revoked() {
        for (next, is_left) in [(10, false), (9, true)] {
            let mut uncommitted = Uncommitted::default();
            uncommitted.returned(&name(), 0..10);
            uncommitted.releasing(&name(), false);
            assert!(!is_rejected(&mut uncommitted));

            uncommitted.committed(&name(), next, false);
            uncommitted.released(&name());
            assert_eq!(is_rejected(&mut uncommitted), is_left);
        }
    }

    #[test]
    fn transaction_that_leaves_out_the_lost_partition_is_refused_too() {
        let other = [(TopicPartition::new("orders", 1), 5)].into();
        assert_eq!(after_a_loss().reject(&other, |_| None), Some(name()));
    }

    #[test]
    fn offset_of_a_record_that_was_given_up_stays_void() {
        let mut uncommitted = after_a_loss();
        uncommitted.found(&name(), Some(10));
        assert!(uncommitted.reject(&[(name(), 6)].into(), |_| Some(10)).is_some());
        uncommitted.receives();

        // This may be a second batch of the old assignment, or the position after another member's commit.
        assert!(is_rejected(&mut uncommitted) && is_rejected(&mut uncommitted));
        uncommitted.receives();
        assert!(!is_rejected(&mut uncommitted));
        assert!(uncommitted.reject(&[(name(), 6)].into(), |_| Some(10)).is_some());
    }

    #[test]
    fn rewinding_does_not_go_behind_the_committed_offset_of_the_new_assignment() {
        let mut uncommitted = after_a_loss();
        uncommitted.found(&name(), Some(5));
        assert_eq!([3, 7, 0].map(|offset| uncommitted.rewind(&name(), offset, false)), [5, 7, 0].map(Some));
    }

    #[test]
    fn rewinding_waits_for_the_committed_offset_and_is_honored_if_there_is_none() {
        for (committed, sought) in [(Some(5), None), (None, Some(3))] {
            let mut uncommitted = after_a_loss();
            assert_eq!(uncommitted.rewind(&name(), 3, true), None);
            assert_eq!(uncommitted.found(&name(), committed), sought);
        }
    }
}
