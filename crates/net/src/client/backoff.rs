//! Exponential backoff between retries.

use std::time::Duration;

/// Computes the backoff between attempts to reach a peer (`reconnect.backoff.ms`,
/// `reconnect.backoff.max.ms`). Each consecutive failure doubles the backoff. A jitter of up to 20 % keeps
/// nodes from all reconnecting at the same moment.
#[derive(Clone, Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    /// Creates a backoff that starts at `min`.
    pub fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, failures: 0 }
    }

    /// Resets the backoff to its minimum.
    pub fn reset(&mut self) {
        self.failures = 0;
    }

    /// Records a failure, and returns the backoff before the next attempt. `random` determines the jitter.
    pub fn pause(&mut self, random: u32) -> Duration {
        self.pause_without_jitter().mul_f64(0.8 + 0.4 * f64::from(random) / f64::from(u32::MAX))
    }

    /// Like [`Self::pause`], without jitter.
    pub fn pause_without_jitter(&mut self) -> Duration {
        let doubled = self.min.saturating_mul(1 << self.failures.min(20)).min(self.max);
        self.failures = self.failures.saturating_add(1);
        doubled
    }

    /// Returns the maximum backoff, before jitter is applied.
    pub fn max(&self) -> Duration {
        self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_its_maximum() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
        let pauses: Vec<_> = (0..99).map(|_| backoff.pause_without_jitter().as_millis()).collect();
        assert_eq!([1, 2, 3, 9, 99].map(|failures| pauses[failures - 1]), [100, 200, 400, 1000, 1000]);
    }
}
