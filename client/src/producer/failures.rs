//! Keeps the errors of failed batches until the application has seen them.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use net::LogPause;
use parking_lot::Mutex;

use crate::error::{Error, Result};

/// The error of a batch.
#[derive(Debug)]
pub(super) struct Failure {
    error: Error,
    /// The number of records whose `Delivery` has not returned the error.
    unseen: AtomicI32,
}

impl Failure {
    /// The error for one record's `Delivery`.
    pub(super) fn see(&self) -> Error {
        self.unseen.fetch_sub(1, Ordering::Relaxed);
        self.error.clone()
    }

    /// Fails unless all deliveries have returned the error.
    pub(super) fn unseen(&self) -> Result<()> {
        if self.is_unseen() { Err(self.error.clone()) } else { Ok(()) }
    }

    fn is_unseen(&self) -> bool {
        self.unseen.load(Ordering::Relaxed) > 0
    }
}

/// The failures of one producer since its last flush, oldest first.
#[derive(Debug, Default)]
pub(super) struct Failures {
    all: Mutex<Vec<Arc<Failure>>>,
    warnings: LogPause,
}

impl Failures {
    /// Records that these many records have failed.
    pub(super) fn add(&self, error: Error, records: i32) -> Arc<Failure> {
        // The records of an aborted transaction are meant to fail.
        if !matches!(error, Error::Transaction(_)) && self.warnings.is_over(tokio::time::Instant::now()) {
            tracing::warn!("a batch could not be written: {error}");
        }

        let failure = Arc::new(Failure { error, unseen: AtomicI32::new(records) });
        let mut all = self.all.lock();
        all.retain(|earlier| earlier.is_unseen());

        // A failure without a `Delivery` stays unseen, so no later one can become the first.
        if all.iter().all(|earlier| Arc::strong_count(earlier) > 1) {
            all.push(failure.clone());
        }
        failure
    }

    /// Forgets all failures, and returns the first that the application has not seen.
    pub(super) fn take_first(&self) -> Result<()> {
        let all = std::mem::take(&mut *self.all.lock());
        all.iter().try_for_each(|failure| failure.unseen())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_failure_with_a_record_whose_error_was_not_seen_is_returned_once() {
        let failures = Failures::default();
        for (name, records) in [("seen", 1), ("partly seen", 2), ("later", 2), ("last", 2)] {
            failures.add(Error::Transaction(name), records).see();
        }

        assert_eq!(failures.all.lock().len(), 1, "the list does not grow");
        assert_eq!(failures.take_first().unwrap_err().to_string(), "partly seen");
        assert!(failures.take_first().is_ok());
    }
}
