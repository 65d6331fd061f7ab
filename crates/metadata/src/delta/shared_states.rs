//! Lets partitions with equal states share one. Most do: they have the same replicas, and have seen the same failures.

use std::collections::HashSet;
use std::sync::Arc;

use foldhash::fast::RandomState;

use crate::partition::PartitionRegistration;

/// The most states that a delta remembers.
const SHARED_MAX: usize = 4_096;

/// The states that a delta has made lately.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedStates(HashSet<Arc<PartitionRegistration>, RandomState>);

impl SharedStates {
    /// An equal state that is known, or else this one.
    pub(crate) fn share(&mut self, state: PartitionRegistration) -> Arc<PartitionRegistration> {
        if let Some(known) = self.0.get(&state) {
            return Arc::clone(known);
        }
        if self.0.len() == SHARED_MAX {
            self.0.clear();
        }
        let state = Arc::new(state);
        self.0.insert(Arc::clone(&state));
        state
    }
}
