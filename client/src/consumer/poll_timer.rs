//! Records when the application last polled, for `max.poll.interval.ms`.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

/// When the application last polled. Every record changes it, so it needs no lock.
#[derive(Debug)]
pub(super) struct PollTimer {
    start: Instant,
    /// A poll after a gap of this length wakes the membership, which may have left the group and must rejoin.
    idle_threshold_ms: u64,
    last_poll_ms: AtomicU64,
    is_polling: AtomicBool,
    pub(super) polling_resumed: Notify,
}

impl PollTimer {
    pub(super) fn new(max_poll_interval: Duration) -> Self {
        Self {
            start: Instant::now(),
            idle_threshold_ms: max_poll_interval.as_millis() as u64 / 2,
            last_poll_ms: AtomicU64::new(0),
            is_polling: AtomicBool::new(false),
            polling_resumed: Notify::new(),
        }
    }

    /// Records a poll by the application.
    pub(super) fn record_poll(&self, now: Instant) {
        let now_ms = now.saturating_duration_since(self.start).as_millis() as u64;
        let before = self.last_poll_ms.load(Ordering::Relaxed);
        self.last_poll_ms.store(now_ms, Ordering::Relaxed);
        if now_ms >= before + self.idle_threshold_ms {
            self.polling_resumed.notify_one();
        }
    }

    /// Records that the application starts or stops waiting for records.
    fn wait(&self, is_polling: bool) {
        self.record_poll(Instant::now());
        self.is_polling.store(is_polling, Ordering::Relaxed);
    }

    pub(super) fn last_poll(&self, now: Instant) -> Instant {
        if self.is_polling.load(Ordering::Relaxed) {
            return now;
        }
        self.start + Duration::from_millis(self.last_poll_ms.load(Ordering::Relaxed))
    }
}

/// While this guard exists, the application is waiting for records, so `max.poll.interval.ms` cannot expire.
pub(super) struct Waiting<'a>(&'a PollTimer);

impl<'a> Waiting<'a> {
    pub(super) fn new(poll_timer: &'a PollTimer) -> Self {
        poll_timer.wait(true);
        Self(poll_timer)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.wait(false);
    }
}
