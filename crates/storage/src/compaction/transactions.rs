//! Tracks transactions while the cleaner reads a log, to know which data was aborted and which markers are still needed.
//!
//! Source: Kafka's `CleanedTransactionMetadata`.

use std::collections::{HashMap, HashSet};

use protocol::batch::BatchHeader;

use crate::txn_index::AbortedTxn;

/// The open transactions at the current batch. The walk goes from low to high offsets.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    /// Producers with committed data whose marker has not been reached yet.
    committed: HashSet<i64>,
    /// Aborted transactions that have started, and whether any of their data has been seen.
    aborted: HashMap<i64, (AbortedTxn, bool)>,
    /// Aborted transactions that have not started yet, with the earliest one last.
    upcoming: Vec<AbortedTxn>,
}

/// Whether a marker is still needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marker {
    /// Data of its transaction is still in the log.
    Needed,
    /// Data of its aborted transaction was still in the log, so its transaction index entry must be kept too.
    NeededAborted(AbortedTxn),
    /// No data of its transaction is left. The marker is removed after its delete horizon.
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

    /// Processes a control batch. `aborts` is true for an abort marker, false for a commit marker, and `None` for an
    /// empty batch.
    pub(crate) fn on_marker(&mut self, header: &BatchHeader, aborts: Option<bool>) -> Marker {
        self.begin_up_to(header.last_offset());

        let idle_unless = |needed: bool| if needed { Marker::Needed } else { Marker::Idle };
        match aborts {
            Some(true) => match self.aborted.remove(&header.producer_id) {
                Some((txn, true)) => Marker::NeededAborted(txn),
                // If an aborted transaction has no index entry, its data was treated as committed. The marker must then
                // be kept, or recovery would find an open transaction.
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
