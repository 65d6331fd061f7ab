//! Interns partition states. Most partitions have the same state as others, because they have the same
//! replicas and have seen the same failures.

use std::collections::HashSet;
use std::sync::Arc;

use foldhash::fast::RandomState;

use crate::partition::PartitionRegistration;

/// The maximum number of interned states. A full set is cleared before another state is added.
const SHARED_MAX: usize = 4_096;

/// The partition states that a delta created recently, kept for reuse by other partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedStates(HashSet<Arc<PartitionRegistration>, RandomState>);

impl SharedStates {
    /// Returns the interned copy of `state`, adding it if it is new.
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
