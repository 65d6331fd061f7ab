//! What a connection tells the quotas about its use, and how they close it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::Instant;

/// The state that a connection shares with the quotas.
pub(crate) struct Activity {
    opened: Instant,
    /// Counted from `opened`.
    last_active_ms: AtomicU64,
    /// Whether the connection waits for its next request.
    is_idle: AtomicBool,
    task: OnceLock<AbortHandle>,
}

impl Activity {
    /// A connection counts as idle until its first request, so that one which never authenticates can be
    /// replaced too.
    pub(super) fn new(opened: Instant) -> Self {
        Self { opened, last_active_ms: 0.into(), is_idle: true.into(), task: OnceLock::new() }
    }

    /// Stores the task that serves the connection.
    pub(crate) fn served_by(&self, task: AbortHandle) {
        let _ = self.task.set(task);
    }

    pub(super) fn set(&self, last_active: Instant, is_idle: bool) {
        self.last_active_ms
            .store(last_active.duration_since(self.opened).as_millis() as u64, Ordering::Relaxed);
        self.is_idle.store(is_idle, Ordering::Relaxed);
    }

    pub(super) fn last_active(&self) -> Instant {
        self.opened + Duration::from_millis(self.last_active_ms.load(Ordering::Relaxed))
    }

    /// Whether the connection's task has started, and has not finished.
    pub(super) fn is_served(&self) -> bool {
        self.task.get().is_some_and(|task| !task.is_finished())
    }

    pub(super) fn is_idle_for(&self, pause: Duration, now: Instant) -> bool {
        self.is_idle.load(Ordering::Relaxed)
            && now.duration_since(self.last_active()) >= pause
            && self.is_served()
    }

    pub(super) fn close(&self) {
        self.task.get().inspect(|task| task.abort());
    }
}
