//! Keeps the positions in step with the transactions that commit them.

use std::collections::BTreeMap;

use super::{Processing, State};
use crate::consumer::offsets::{Offsets, with_epochs};
use crate::consumer::positions::SeekTarget;
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

impl State {
    /// The positions that are ahead of what is committed or has been sent in a transaction.
    pub(in crate::consumer) fn unsent_positions(&self) -> BTreeMap<TopicPartition, i64> {
        let ahead = self.assignment().filter_map(|partition| {
            let committed = self.uncommitted.start(partition).unwrap_or(0);
            self.position(partition)
                .filter(|position| *position > committed)
                .map(|at| (partition.clone(), at))
        });
        ahead.collect()
    }

    /// Fails if a transaction with these offsets may contain records of an assignment that has ended, or would
    /// pass over the input of an aborted one. Returns the offsets with their topic ids.
    pub(in crate::consumer) fn check_transaction(
        &mut self,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<Offsets> {
        let lost =
            offsets.keys().find(|partition| self.is_expelled() && self.positions.is_assigned(partition));
        let outdated = self.uncommitted.reject(offsets, |partition| self.positions.position(partition));
        if let Some(partition) = outdated.or(lost.cloned()) {
            return Err(Error::NotAssigned(partition));
        }

        if offsets.keys().any(|partition| self.uncommitted.is_rewound(partition)) {
            return Err(Error::Transaction(
                "an abort has rewound the consumer, so its records must be received again",
            ));
        }
        Ok(with_epochs(offsets.clone(), |partition| self.positions.position_and_epoch(partition)))
    }

    /// Records that the coordinator has added these offsets to a transaction.
    pub(in crate::consumer) fn sent_in_transaction(&mut self, offsets: &BTreeMap<TopicPartition, i64>) {
        self.uncommitted.require_offsets();
        for (partition, next) in offsets {
            if let Some(first) = self.uncommitted.start(partition).or(self.position(partition)) {
                self.uncommitted.enter_transaction(partition, first);
            }
            self.uncommitted.committed(partition, *next, self.positions.is_assigned(partition));
        }
    }

    /// The same for offsets whose credentials name no consumer. One without a group has no credentials to give, so
    /// it takes the offsets of its partitions for its own.
    pub(in crate::consumer) fn sent_without_consumer(&mut self, offsets: &BTreeMap<TopicPartition, i64>) {
        let mut own = offsets.clone();
        own.retain(|partition, _| self.positions.is_assigned(partition));
        if self.client.config().group_id.is_empty() && !own.is_empty() {
            self.sent_in_transaction(&own);
        }
    }

    pub(in crate::consumer) fn transaction_committed(&mut self) {
        self.uncommitted.end_transaction();

        // The application must return its chunk before it takes another record, to show where the commit ends.
        if self.client.config().group_id.is_empty() {
            self.uncommitted.committed_without_offsets();
            self.wake();
        }
    }

    /// Goes back to the first record that each partition has returned. This is for an abort that the consumer
    /// learns of late, when auto-commit may have passed its input.
    pub(in crate::consumer) fn rewind_to_first_record(&mut self) {
        for partition in self.positions.assignment() {
            if let Some(first) =
                self.uncommitted.first_returned(partition).or(self.positions.position(partition))
            {
                self.uncommitted.enter_transaction(partition, first);
            }
        }
        self.transaction_aborted(false);
    }

    /// Goes back to the first record of each partition that is not committed. If a commit of the transaction
    /// was sent, only the coordinator knows where that is.
    pub(in crate::consumer) fn transaction_aborted(&mut self, may_be_committed: bool) {
        let sent = self.uncommitted.end_transaction();
        // An application that marks its records gets the others again anyway.
        let Processing::InOrder { progress, .. } = &self.processing else { return };
        // The position does not show how far the application has read the chunk that it holds.
        let lent = progress.lent().cloned();

        for partition in Vec::from_iter(self.assignment().cloned()) {
            let Some(position) = self.positions.position_and_epoch(&partition) else { continue };
            let first = sent
                .get(&partition)
                .copied()
                .or(self.uncommitted.start(&partition))
                .unwrap_or(position.offset);
            if first >= position.offset && lent.as_ref() != Some(&partition) {
                continue;
            }

            if may_be_committed && sent.contains_key(&partition) {
                self.move_to(&partition, SeekTarget::Committed);
                self.uncommitted.rewind_unless_committed(&partition, first);
            } else {
                self.move_to(&partition, SeekTarget::Earlier(position.with_offset(first)));
            }
            self.uncommitted.rewound(partition);
        }
        self.wake();
    }
}
