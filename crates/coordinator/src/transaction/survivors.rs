//! Lets transactional producers outlive a reset of a `dev` cluster.
//!
//! A reset restores an earlier copy of `__transaction_state`, as it does for every other topic. A running
//! producer has a later epoch than the restored one, and would be fenced. The latest state of each
//! transactional id is therefore also kept here, outside the log. When a producer uses the id again, the
//! coordinator restores that state (`revive`). Until then, clients see only the state from the restored log.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::state::{State, Transaction, TransactionVersion};

/// The maximum number of transactional ids in each map of [`Ids`]. A full map is cleared. The ids of active
/// producers are added again with their next transaction.
const IDS_MAX: usize = 100_000;

/// The latest state of each transactional id, shared by the brokers of a cluster.
#[derive(Default)]
pub struct Survivors(Mutex<Ids>);

#[derive(Default)]
struct Ids {
    /// The states written since the last reset. The next reset moves them to `former`.
    current: HashMap<Arc<str>, Transaction>,
    /// The states from before the last reset. A coordinator restores one when a producer uses its id again.
    former: HashMap<Arc<str>, Transaction>,
}

impl Survivors {
    /// Records a state that a coordinator has written. A reset would discard the records of an open
    /// transaction, so such a transaction is recorded as aborted, and its producer as fenced.
    pub(super) fn written(&self, id: &Arc<str>, next: &Transaction, cluster: TransactionVersion) {
        let ended = match next.state {
            State::Ongoing => next.fenced(cluster, next.updated_ms).complete(next.updated_ms),
            state if state.is_ending() => next.complete(next.updated_ms),
            _ => next.clone(),
        };

        let current = &mut self.0.lock().current;
        if current.len() >= IDS_MAX {
            current.clear();
        }
        current.insert(id.clone(), ended);
    }

    /// Records that a coordinator has deleted a transactional id. If the id was used since the last reset,
    /// its state from before that reset is dropped, so that it cannot be restored.
    pub(super) fn deleted(&self, id: &str) {
        let mut ids = self.0.lock();
        if ids.current.contains_key(id) {
            ids.former.remove(id);
        }
    }

    /// The state that a transactional id had before the last reset. Returns `None` if there is none, or if
    /// the coordinator's own state, `known`, is newer or has a transaction in progress.
    pub(super) fn newer_than(&self, id: &str, known: Option<&Transaction>) -> Option<Transaction> {
        let is_newer =
            |last: &&Transaction| known.is_none_or(|known| known.is_unused_for(0, last.updated_ms));
        self.0.lock().former.get(id).filter(is_newer).cloned()
    }

    /// Expires the transactional ids that have not been used since the last reset, so that they cannot be
    /// restored. Their states are kept, and become available again after the next reset.
    pub(crate) fn expire(&self) {
        let ids = &mut *self.0.lock();
        for (id, last) in ids.former.drain() {
            ids.current.entry(id).or_insert(last);
        }
    }

    /// Makes the latest states available for restoring after a cluster reset. All nodes must be down.
    pub fn reset(&self) {
        let ids = &mut *self.0.lock();
        if ids.former.len() >= IDS_MAX {
            ids.former.clear();
        }
        ids.former.extend(ids.current.drain());
    }
}
