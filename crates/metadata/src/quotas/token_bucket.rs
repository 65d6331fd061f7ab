//! Rate-limits controller mutations like Kafka's `TokenBucket` (KIP-599). The bucket's capacity is the quota
//! for one full window. A mutation may overdraw the bucket, in which case the next one is throttled.

use protocol::throttle::rate::{Window, round};

/// The remaining quota of one client. Times are milliseconds on a monotonic clock.
#[derive(Debug)]
pub struct TokenBucket {
    tokens: f64,
    filled_ms: u64,
    capacity: f64,
    /// The length of the window.
    seconds: f64,
}

impl TokenBucket {
    /// A full bucket.
    pub fn new(window: Window, limit: f64, now_ms: u64) -> Self {
        let seconds = window.whole_ms() as f64 / 1000.0;
        let capacity = limit * seconds;
        Self { tokens: capacity, filled_ms: now_ms, capacity, seconds }
    }

    /// Refills the bucket and returns the throttle time, or 0 if the client may proceed.
    pub fn throttle_ms(&mut self, now_ms: u64, limit: f64) -> u64 {
        self.capacity = limit * self.seconds;
        let passed_ms = now_ms.saturating_sub(self.filled_ms);
        self.tokens = (self.tokens + limit * passed_ms as f64 / 1000.0).min(self.capacity);
        self.filled_ms = self.filled_ms.max(now_ms);
        if self.tokens < 0.0 { round(-self.tokens / limit * 1000.0) } else { 0 }
    }

    /// Removes `tokens` from the bucket. A negative amount refunds tokens, up to the capacity.
    pub fn take(&mut self, tokens: f64) {
        self.tokens = (self.tokens - tokens).min(self.capacity);
    }

    /// Whether the bucket is full.
    pub fn is_full(&self) -> bool {
        self.tokens >= self.capacity
    }
}
