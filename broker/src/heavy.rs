//! Requests that cause much work. Only a few run at a time, and not on the threads that serve other requests.
//!
//! The table of APIs ([`crate::api`]) marks these requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use net::MemoryBudget;
use tokio::runtime::{Handle, RuntimeFlavor};

/// The places for heavy requests.
pub(crate) struct Heavy {
    free: AtomicUsize,
    /// Requests that find no free place wait in a queue of this budget.
    memory: Arc<MemoryBudget>,
}

impl Heavy {
    pub(crate) fn new(places: usize, memory: Arc<MemoryBudget>) -> Self {
        Self { free: AtomicUsize::new(places), memory }
    }

    /// Calls `f` while another thread serves the other connections. `None` if there is no free place.
    pub(crate) fn run<T>(&self, f: impl FnOnce() -> T) -> Option<T> {
        self.free.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |free| free.checked_sub(1)).ok()?;
        let _turn = Turn(self);
        Some(aside(f))
    }
}

/// Calls `f`. Another thread takes over the connections of this thread meanwhile.
pub(crate) fn aside<T>(f: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(f),
        _ => f(),
    }
}

struct Turn<'a>(&'a Heavy);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.free.fetch_add(1, Ordering::SeqCst);
        self.0.memory.place_is_free();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_many_at_a_time_as_there_are_places() {
        let heavy = Heavy::new(2, MemoryBudget::new(1000));
        let inner = heavy.run(|| heavy.run(|| heavy.run(|| ()).is_some()));
        assert_eq!(inner, Some(Some(false)));
        assert_eq!(heavy.run(|| 7), Some(7));
    }
}
