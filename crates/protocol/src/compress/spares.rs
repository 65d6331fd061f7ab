//! Keeps contexts and buffers for reuse.
//!
//! They are not thread-local, because blocking work passes through hundreds of threads, and each would keep
//! megabytes.

use std::sync::{Mutex, PoisonError};

/// Values that are not in use. There are never more of them than were in use at the same time.
#[derive(Debug, Default)]
pub(super) struct Spares<T>(Mutex<Vec<T>>);

impl<T> Spares<T> {
    /// Starts without values.
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Takes the value that was used last.
    pub(super) fn take(&self) -> Option<T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).pop()
    }

    /// Keeps a value for the next use.
    pub(super) fn put(&self, value: T) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(value);
    }
}
