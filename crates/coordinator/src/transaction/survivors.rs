//! Lets transactional producers outlive a reset of a `dev` cluster.
//!
//! A reset restores `__transaction_state` like any other topic, but a running producer has moved on to a later epoch and would
//! be fenced. So the latest state of each id is also kept here, where no client sees it until a producer uses the id again.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::state::{State, Transaction, TransactionVersion};

/// The maximum size of each map. A full map is cleared, and active producers are added back by their next
/// transaction.
const IDS_MAX: usize = 100_000;

/// The latest state of each transactional id, shared by the brokers of a cluster.
#[derive(Default)]
pub struct Survivors(Mutex<Ids>);

#[derive(Default)]
struct Ids {
    /// The states that the next reset carries over.
    current: HashMap<Arc<str>, Transaction>,
    /// The states that the last reset has carried over.
    former: HashMap<Arc<str>, Transaction>,
}

impl Survivors {
    /// Records a state that a coordinator has written. An open transaction is recorded as aborted, with its
    /// producer fenced, because a reset discards its records.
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

    /// Records that a coordinator has deleted an id. If the id was used since the last reset, its older state
    /// must not come back.
    pub(super) fn deleted(&self, id: &str) {
        let mut ids = self.0.lock();
        if ids.current.contains_key(id) {
            ids.former.remove(id);
        }
    }

    /// The state of an id at the last reset, unless the coordinator knows a newer one.
    pub(super) fn newer_than(&self, id: &str, known: Option<&Transaction>) -> Option<Transaction> {
        let is_newer =
            |last: &&Transaction| known.is_none_or(|known| known.is_unused_for(0, last.updated_ms));
        self.0.lock().former.get(id).filter(is_newer).cloned()
    }

    /// Expires the ids that have not been used since the last reset. The next reset brings them back.
    pub(crate) fn expire(&self) {
        let ids = &mut *self.0.lock();
        for (id, last) in ids.former.drain() {
            ids.current.entry(id).or_insert(last);
        }
    }

    /// Carries the current states over a reset. All nodes must be down.
    pub fn reset(&self) {
        let ids = &mut *self.0.lock();
        if ids.former.len() >= IDS_MAX {
            ids.former.clear();
        }
        ids.former.extend(ids.current.drain());
    }
}
