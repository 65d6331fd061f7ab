//! The memory budgets for HTTP bodies, and the minimum transfer rate that a client must keep up while others
//! wait for memory.
//!
//! Invariants: small requests and responses never wait. Requests cannot deadlock, because each takes from the
//! budgets in the order of the fields of [`Memory`], and never waits for a budget while it holds a lease on
//! the same budget.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Sleep, sleep};

/// A body of up to this size is not counted against a budget. The connection limit bounds the total of such
/// bodies.
const UNCOUNTED_BYTES: usize = 64 * 1024;
/// How often the progress of a transfer is checked.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// The bytes that a client must transfer in each `PROGRESS_INTERVAL` while other requests wait for memory.
const MIN_PROGRESS_BYTES: usize = 512 * 1024;
/// How long a transfer may make no progress at all.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The budgets of a pool of connections.
pub(super) struct Memory {
    /// Request bodies, as received.
    pub(super) received: Budget,
    /// Request bodies in parsed form, while they are processed.
    pub(super) parsed: Budget,
    /// Responses that are not yet sent.
    pub(super) responses: Budget,
}

impl Memory {
    pub(super) fn new(bytes: u32) -> Self {
        let [received, parsed, responses] = [bytes / 6, bytes / 2, bytes / 3].map(Budget::new);
        Self { received, parsed, responses }
    }
}

/// A memory budget, granted in order of arrival. A request for more than the whole budget gets the whole
/// budget.
pub(super) struct Budget {
    limit: u32,
    free: Arc<Semaphore>,
    waiting: AtomicUsize,
}

/// A reservation in a budget, which is released on drop.
#[derive(Default)]
pub(super) struct Lease(Option<OwnedSemaphorePermit>);

struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Budget {
    fn new(limit: u32) -> Self {
        Self { limit, free: Arc::new(Semaphore::new(limit as usize)), waiting: AtomicUsize::new(0) }
    }

    fn cost(&self, bytes: usize) -> Option<u32> {
        (bytes > UNCOUNTED_BYTES).then(|| bytes.min(self.limit as usize) as u32)
    }

    /// Waits until `bytes` are free.
    pub(super) async fn take(&self, bytes: usize) -> Lease {
        let Some(cost) = self.cost(bytes) else { return Lease(None) };
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        Lease(self.free.clone().acquire_many_owned(cost).await.ok())
    }

    /// Exchanges `lease` for a lease of `bytes` bytes. Returns `None`, and releases `lease`, if that would
    /// have to wait.
    pub(super) fn try_resize(&self, lease: Lease, bytes: usize) -> Option<Lease> {
        let Some(cost) = self.cost(bytes) else { return Some(Lease(None)) };
        let part = lease.0.and_then(|mut permit| permit.split(cost as usize));
        Some(Lease(Some(part.or_else(|| self.free.clone().try_acquire_many_owned(cost).ok())?)))
    }

    /// Whether a request is waiting for this budget.
    pub(super) fn is_contended(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Completes when the holder should give up `lease`, because another request is waiting for this budget.
    /// This is checked after each `PROGRESS_INTERVAL`. Never completes for an empty lease.
    pub(super) async fn reclaim(&self, lease: &Lease) {
        while lease.0.is_some() {
            sleep(PROGRESS_INTERVAL).await;
            if self.is_contended() {
                return;
            }
        }
        std::future::pending().await
    }
}

impl Lease {
    /// Ties the lease to `bytes`, so that it ends when they have been sent or dropped.
    pub(super) fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Leased { bytes, _lease: self })
    }
}

struct Leased {
    bytes: Bytes,
    _lease: Lease,
}

impl AsRef<[u8]> for Leased {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The progress of one request body or response.
#[derive(Default)]
pub(super) struct Pace {
    /// The bytes transferred in the current `PROGRESS_INTERVAL`.
    pub(super) bytes: usize,
    stalled: Duration,
    period: Option<Pin<Box<Sleep>>>,
}

impl Pace {
    /// Returns `Ready` once the client is too slow. Call this while the transfer is blocked.
    pub(super) fn poll_timeout(&mut self, cx: &mut Context<'_>, is_contended: bool) -> Poll<()> {
        loop {
            let period = self.period.get_or_insert_with(|| {
                self.bytes = 0;
                Box::pin(sleep(PROGRESS_INTERVAL))
            });
            ready!(period.as_mut().poll(cx));
            self.period = None;
            if self.end_period(is_contended) {
                return Poll::Ready(());
            }
        }
    }

    /// Returns whether the client is too slow.
    fn end_period(&mut self, is_contended: bool) -> bool {
        self.stalled = if self.bytes == 0 { self.stalled + PROGRESS_INTERVAL } else { Duration::ZERO };
        self.stalled >= STALL_TIMEOUT || is_contended && self.bytes < MIN_PROGRESS_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_client_times_out_early_only_if_others_wait_for_memory() {
        let periods = |bytes, is_contended| {
            let mut pace = Pace { bytes, ..Pace::default() };
            (1..100).find(|_| pace.end_period(is_contended))
        };
        assert_eq!([periods(0, false), periods(1, false)], [Some(15), None]);
        assert_eq!([periods(1, true), periods(MIN_PROGRESS_BYTES, true)], [Some(1), None]);
    }

    #[test]
    fn oversized_response_holds_the_whole_memory_budget_until_it_is_dropped() {
        let budget = Budget::new(1 << 20);
        let take = |bytes| budget.try_resize(Lease::default(), bytes);
        let response = take(5 << 20).unwrap().attach(Bytes::from_static(b"x"));
        assert!(take(UNCOUNTED_BYTES).is_some() && take(UNCOUNTED_BYTES + 1).is_none());
        drop(response);
        assert!(take(1 << 20).is_some());
    }
}
