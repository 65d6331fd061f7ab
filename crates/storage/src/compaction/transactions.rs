//! Tracks transactions while the cleaner reads a log, to know which data was aborted and which markers are
//! still needed.
//!
//! Source: Kafka's `CleanedTransactionMetadata`.

use std::collections::{HashMap, HashSet};

use protocol::batch::BatchHeader;

use crate::txn_index::AbortedTxn;

/// The transactions that are open at the batch that the cleaner is reading. Batches must be passed in offset
/// order.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    /// The producers whose committed records the cleaner has read, but whose commit marker it has not reached
    /// yet.
    committed: HashSet<i64>,
    /// The aborted transactions that are open at the current batch, by producer id. The boolean says whether
    /// any records of the transaction have been seen.
    aborted: HashMap<i64, (AbortedTxn, bool)>,
    /// Aborted transactions that have not started yet, with the earliest one last.
    upcoming: Vec<AbortedTxn>,
}

/// Whether a transaction marker must stay in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marker {
    /// Records of the marker's transaction are still in the log, so the marker is kept.
    Needed,
    /// The marker is an abort marker, and this cleaning has found records of its transaction. The marker is
    /// kept, and so is its entry in the transaction index, which this variant holds.
    NeededAborted(AbortedTxn),
    /// No records of the marker's transaction are left. The marker is removed after its delete horizon.
    Idle,
}

impl Transactions {
    /// Starts tracking. `aborted` must include all aborted transactions in the range to be read.
    pub(crate) fn new(mut aborted: Vec<AbortedTxn>) -> Self {
        aborted.sort_unstable_by_key(|txn| std::cmp::Reverse(txn.first_offset));
        Transactions { upcoming: aborted, ..Transactions::default() }
    }

    /// Processes a data batch. Returns true if it belongs to an aborted transaction.
    pub(crate) fn on_data(&mut self, header: &BatchHeader) -> bool {
        self.begin_up_to(header.last_offset());
        if !header.is_transactional() {
            return false;
        }

        match self.aborted.get_mut(&header.producer_id) {
            Some((_, has_data)) => {
                *has_data = true;
                true
            }
            None => {
                self.committed.insert(header.producer_id);
                false
            }
        }
    }

    /// Processes a control batch. `aborts` is true for an abort marker, false for a commit marker, and `None`
    /// for an empty batch.
    pub(crate) fn on_marker(&mut self, header: &BatchHeader, aborts: Option<bool>) -> Marker {
        self.begin_up_to(header.last_offset());

        let idle_unless = |needed: bool| if needed { Marker::Needed } else { Marker::Idle };
        match aborts {
            Some(true) => match self.aborted.remove(&header.producer_id) {
                Some((txn, true)) => Marker::NeededAborted(txn),
                // An aborted transaction may be absent from the transaction index, in which case its records
                // were treated as committed and stay in the log. Keep the marker in that case, or recovery
                // would find a transaction that never ends.
                _ => idle_unless(self.committed.remove(&header.producer_id)),
            },
            Some(false) => idle_unless(self.committed.remove(&header.producer_id)),
            None => Marker::Idle,
        }
    }

    fn begin_up_to(&mut self, offset: i64) {
        while let Some(txn) = self.upcoming.pop_if(|txn| txn.first_offset <= offset) {
            self.aborted.entry(txn.producer_id).or_insert((txn, false));
        }
    }
}
