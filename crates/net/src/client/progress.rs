//! Lets the timeout of a request count from the last byte received, so that a large response on a slow link
//! finishes instead of being requested again and again, or from the end of a throttle time (KIP-219).

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// What postpones the timeouts of a connection.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// When bytes last arrived. `None` if the timeouts do not depend on that.
    received_at: Option<watch::Sender<Instant>>,
    /// The end of the latest throttle time.
    throttled_until: Arc<Mutex<Option<Instant>>>,
}

impl Progress {
    pub(super) fn new(is_tracked: bool) -> Self {
        Self {
            received_at: is_tracked.then(|| watch::Sender::new(Instant::now())),
            throttled_until: Arc::default(),
        }
    }

    /// Records that the peer reads no requests for this long.
    pub(super) fn throttle(&self, time: Duration) {
        let mut until = self.throttled_until.lock();
        *until = (*until).max(Some(Instant::now() + time));
    }

    /// The end of the latest throttle time, which may be in the past.
    pub(super) fn throttled_until(&self) -> Option<Instant> {
        *self.throttled_until.lock()
    }

    /// Records that bytes have arrived.
    pub(super) fn record(&self) {
        if let Some(received_at) = &self.received_at {
            received_at.send_replace(Instant::now());
        }
    }

    /// Completes when the next bytes arrive.
    pub(super) async fn next(&self) {
        match &self.received_at {
            // This cannot fail, because `self` keeps the sender alive.
            Some(received_at) => _ = received_at.subscribe().changed().await,
            None => std::future::pending().await,
        }
    }

    /// How much of `timeout` is left, counted from the last byte received or the end of the throttle time.
    pub(super) fn time_left(&self, timeout: Duration) -> Duration {
        let received_at = self.received_at.as_ref().map(|received_at| *received_at.borrow());
        let (Some(start), now) = (received_at.max(self.throttled_until()), Instant::now()) else {
            return Duration::ZERO;
        };
        timeout
            .saturating_add(start.saturating_duration_since(now))
            .saturating_sub(now.saturating_duration_since(start))
    }

    /// Waits for `response`. Returns `None` once `timeout` has passed since both this call and the last byte.
    pub(super) async fn within<T>(&self, timeout: Duration, response: impl Future<Output = T>) -> Option<T> {
        let mut response = pin!(response);
        let mut left = timeout;
        loop {
            if let Ok(response) = tokio::time::timeout(left, &mut response).await {
                return Some(response);
            }

            left = self.time_left(timeout);
            if left.is_zero() {
                return None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timeout_counts_from_the_end_of_a_throttle_time() {
        let (progress, start) = (Progress::new(false), Instant::now());
        progress.throttle(Duration::from_secs(25));
        assert_eq!(progress.within(Duration::from_secs(10), std::future::pending::<()>()).await, None);
        assert_eq!(start.elapsed().as_secs(), 35);
    }

    /// The second at which a request with a timeout of 10 s fails, if bytes arrive every 8 s until second 24.
    async fn fails_at(is_tracked: bool) -> u64 {
        let (progress, start) = (Progress::new(is_tracked), Instant::now());
        let response = async {
            for _ in 0..3 {
                tokio::time::sleep(Duration::from_secs(8)).await;
                progress.record();
            }
            std::future::pending::<()>().await;
        };

        assert_eq!(progress.within(Duration::from_secs(10), response).await, None);
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_counts_from_the_last_byte_only_if_progress_is_tracked() {
        assert_eq!(fails_at(true).await, 34);
        assert_eq!(fails_at(false).await, 10);
    }
}
