//! Limits expensive requests. Only a few run at a time, and they do not block the threads that serve other
//! requests.
//!
//! The API table ([`crate::api`]) marks these requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use net::RequestOutcome;
use net::tasks::run_blocking;
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

/// A fixed number of slots, each of which lets one expensive request run.
///
/// When a slot is freed, all waiting requests compete for it. The slot is not reserved for one particular
/// request, because that request's connection may be blocked by a slow peer, and the slot would then sit
/// unused.
pub(crate) struct Heavy {
    free: AtomicUsize,
    freed: Arc<Notify>,
}

impl Heavy {
    pub(crate) fn new(slots: usize) -> Self {
        Self { free: AtomicUsize::new(slots), freed: Arc::default() }
    }

    /// Runs `handler` in a slot. Meanwhile, another thread takes over serving the other connections. If no
    /// slot is free, the request waits for one.
    pub(crate) fn run(&self, handler: impl FnOnce() -> RequestOutcome) -> RequestOutcome {
        match self.take() {
            Ok(_slot) => run_blocking(handler),
            Err(freed) => RequestOutcome::Early(Box::pin(freed)),
        }
    }

    /// Like [`Heavy::run`], for a request that is already parked.
    pub(crate) async fn run_with_permit<T>(&self, work: impl FnOnce() -> T) -> T {
        loop {
            match self.take() {
                Ok(_slot) => return run_blocking(work),
                Err(freed) => freed.await,
            }
        }
    }

    /// Takes a slot, or returns a future that completes when one is freed.
    pub(crate) fn take(&self) -> Result<Permit<'_>, OwnedNotified> {
        // Create the future before checking the slots, so that it also sees a slot that is freed in between.
        let freed = self.freed.clone().notified_owned();
        let taken = self.free.try_update(Ordering::SeqCst, Ordering::SeqCst, |free| free.checked_sub(1));
        taken.map(|_| Permit(self)).map_err(|_| freed)
    }
}

/// A taken slot. It is freed on drop.
pub(crate) struct Permit<'a>(&'a Heavy);

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.free.fetch_add(1, Ordering::SeqCst);
        self.0.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn expensive_requests_wait_while_the_concurrency_limit_is_reached() {
        let (heavy, mut third) = (Heavy::new(2), None);
        heavy.run(|| {
            heavy.run(|| {
                third = Some(heavy.run(|| RequestOutcome::Responded));
                RequestOutcome::Responded
            })
        });
        let Some(RequestOutcome::Early(mut wait)) = third else { panic!("there was a third place") };
        assert!(wait.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready());
        assert!(matches!(heavy.run(|| RequestOutcome::Responded), RequestOutcome::Responded));
    }
}
