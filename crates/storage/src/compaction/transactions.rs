//! Follows the transactions during a walk over a log: which data was aborted, and which markers are still needed.
//!
//! Source: Kafka's `CleanedTransactionMetadata`.

use std::collections::{HashMap, HashSet};

use protocol::batch::BatchHeader;

use crate::txn_index::AbortedTxn;

/// The open transactions at the current batch. The walk goes from low to high offsets.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    /// Producers with data that the walk has passed, but whose commit marker comes later.
    committed: HashSet<i64>,
    /// Aborted transactions that have begun, and whether the walk has passed any of their data.
    aborted: HashMap<i64, (AbortedTxn, bool)>,
    /// Aborted transactions that have not begun yet. The earliest one comes last.
    coming: Vec<AbortedTxn>,
}

/// Whether a marker is still needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marker {
    /// Data of its transaction is still in the log.
    Needed,
    /// Data of its transaction is still in the log, and the transaction was aborted. So
    /// its index entry must stay too.
    NeededAborted(AbortedTxn),
    /// No data of its transaction is left. The marker is removed after its delete horizon.
    Idle,
}

impl Transactions {
    /// Begins a walk. `aborted` has all aborted transactions that it can meet.
    pub(crate) fn new(mut aborted: Vec<AbortedTxn>) -> Self {
        aborted.sort_unstable_by_key(|txn| std::cmp::Reverse(txn.first_offset));
        Transactions { coming: aborted, ..Transactions::default() }
    }

    /// Passes a data batch. Returns true if the batch belongs to an aborted transaction.
    pub(crate) fn on_data(&mut self, header: &BatchHeader) -> bool {
        self.begin_up_to(header.last_offset());
        if !header.is_transactional() {
            return false;
        }
        match self.aborted.get_mut(&header.producer_id) {
            Some((_, met)) => {
                *met = true;
                true
            }
            None => {
                self.committed.insert(header.producer_id);
                false
            }
        }
    }

    /// Passes a control batch. `aborts` tells whether its marker aborts the transaction;
    /// `None` if the batch is empty.
    pub(crate) fn on_marker(&mut self, header: &BatchHeader, aborts: Option<bool>) -> Marker {
        self.begin_up_to(header.last_offset());
        let idle_unless = |needed: bool| if needed { Marker::Needed } else { Marker::Idle };
        match aborts {
            Some(true) => match self.aborted.remove(&header.producer_id) {
                Some((txn, true)) => Marker::NeededAborted(txn),
                // This aborted transaction has no index entry, so its data counts as committed. The marker must stay,
                // or a recovery would find an open transaction.
                _ => idle_unless(self.committed.remove(&header.producer_id)),
            },
            Some(false) => idle_unless(self.committed.remove(&header.producer_id)),
            None => Marker::Idle,
        }
    }

    fn begin_up_to(&mut self, offset: i64) {
        while let Some(txn) = self.coming.pop_if(|txn| txn.first_offset <= offset) {
            self.aborted.entry(txn.producer_id).or_insert((txn, false));
        }
    }
}
