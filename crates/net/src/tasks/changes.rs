//! Wakes the waiting calls of the control API when a log, the metadata or a coordinator may have changed.
//!
//! All brokers of a process share the notification, so a wait survives their restarts. Without a waiter,
//! notifying costs one atomic load.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;
use tokio::sync::futures::Notified;

static READERS: AtomicUsize = AtomicUsize::new(0);
static NEWS: Notify = Notify::const_new();

/// Wakes the waiters. Call this after the change, or while holding the lock on the changed state.
#[inline]
pub fn notify() {
    if READERS.load(Ordering::SeqCst) > 0 {
        NEWS.notify_waiters();
    }
}

/// A subscription. Brokers send change notifications only while at least one exists.
pub struct ChangeListener(());

impl ChangeListener {
    /// Subscribes to change notifications.
    pub fn subscribe() -> Self {
        READERS.fetch_add(1, Ordering::SeqCst);
        Self(())
    }

    /// Returns a future that completes on the first change after this call, even if that change happens
    /// before the future is first polled.
    pub fn coming(&self) -> Notified<'static> {
        NEWS.notified()
    }
}

impl Drop for ChangeListener {
    fn drop(&mut self) {
        READERS.fetch_sub(1, Ordering::SeqCst);
    }
}
