//! Throttles for replication: a limit in bytes per second for replicas that are being moved (KIP-73,
//! KIP-113).
//!
//! A topic's configuration lists the throttled replicas, and the broker's configuration sets the rate.
//! Replicas in the ISR are never throttled.
//!
//! Both sides enforce the throttle: above the rate, the leader returns no records and the follower stops
//! requesting them. Responses are not shortened, so a throttled replica gets no records at all until the rate
//! has dropped.
//!
//! The code is pure: the time is an argument. Source: Kafka's `ReplicationQuotaManager`, `SimpleRate`.

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::config::BrokerSettings;

/// The three throttles of a broker.
pub(crate) struct Throttles {
    /// Throttles the bytes that this broker sends to throttled followers.
    pub(crate) leader: Throttle,
    /// Throttles the bytes that throttled replicas on this broker fetch.
    pub(crate) follower: Throttle,
    /// Throttles the bytes that are copied between log directories.
    pub(crate) log_dirs: Throttle,
}

impl Throttles {
    pub(crate) fn new(settings: &BrokerSettings) -> Self {
        let throttle = |num: i32, seconds: i32| Throttle::new(num, i64::from(seconds) * 1000);
        let replication = || {
            throttle(settings.replication_quota_window_num, settings.replication_quota_window_size_seconds)
        };
        Self {
            leader: replication(),
            follower: replication(),
            log_dirs: throttle(
                settings.alter_log_dirs_replication_quota_window_num,
                settings.alter_log_dirs_replication_quota_window_size_seconds,
            ),
        }
    }
}

/// Measures a byte rate over a sliding window of samples.
pub(crate) struct Throttle {
    samples_max: usize,
    sample_ms: i64,
    samples: Mutex<VecDeque<Sample>>,
}

struct Sample {
    began_ms: i64,
    bytes: u64,
}

impl Throttle {
    fn new(samples_max: i32, sample_ms: i64) -> Self {
        let samples_max = usize::try_from(samples_max).unwrap_or(1).max(1);
        Self { samples_max, sample_ms: sample_ms.max(1), samples: Mutex::default() }
    }

    /// Counts bytes for throttled replicas.
    pub(crate) fn record(&self, bytes: usize, now_ms: i64) {
        let mut samples = self.samples.lock();
        self.forget_old(&mut samples, now_ms);

        match samples.back_mut() {
            Some(sample) if now_ms - sample.began_ms < self.sample_ms => sample.bytes += bytes as u64,
            _ => {
                if samples.len() == self.samples_max {
                    samples.pop_front();
                }
                samples.push_back(Sample { began_ms: now_ms, bytes: bytes as u64 });
            }
        }
    }

    /// Whether the recent rate is above `bytes_per_second`.
    pub(crate) fn is_exceeded(&self, bytes_per_second: i64, now_ms: i64) -> bool {
        if bytes_per_second == i64::MAX {
            return false;
        }

        let mut samples = self.samples.lock();
        self.forget_old(&mut samples, now_ms);
        let Some(oldest) = samples.front() else { return false };

        // Assume that at least one sample period has passed, so that a first burst does not look like an
        // extreme rate.
        let elapsed_ms = (now_ms - oldest.began_ms).max(self.sample_ms);
        let bytes: u64 = samples.iter().map(|sample| sample.bytes).sum();
        u128::from(bytes) * 1000
            > bytes_per_second.max(0).unsigned_abs() as u128 * elapsed_ms.unsigned_abs() as u128
    }

    fn forget_old(&self, samples: &mut VecDeque<Sample>, now_ms: i64) {
        let window_ms = self.sample_ms * self.samples_max as i64;
        // If the clock is set back, old samples must not stay forever.
        let is_old = |sample: &Sample| now_ms - sample.began_ms >= window_ms || sample.began_ms > now_ms;
        while samples.front().is_some_and(is_old) {
            samples.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_measured_over_a_sliding_window() {
        let throttle = Throttle::new(3, 1000);
        assert!(!throttle.is_exceeded(0, 5000), "no bytes were counted");
        throttle.record(1500, 5000);
        assert!(throttle.is_exceeded(1000, 5000) && !throttle.is_exceeded(1500, 5000));
        assert!(!throttle.is_exceeded(i64::MAX, 5000));
        assert!(throttle.is_exceeded(1000, 6499) && !throttle.is_exceeded(1000, 6500), "1500 bytes in 1.5 s");
        throttle.record(3000, 6500);
        assert!(throttle.is_exceeded(1500, 7999), "4500 bytes in less than 3 s");
        assert!(
            throttle.is_exceeded(1999, 8000) && !throttle.is_exceeded(2000, 8000),
            "the first sample is too old"
        );
        assert!(
            throttle.is_exceeded(1000, 9499) && !throttle.is_exceeded(0, 9500),
            "both samples are too old"
        );
    }

    #[test]
    fn setting_the_clock_back_does_not_throttle_replicas() {
        let throttle = Throttle::new(11, 1000);
        throttle.record(1 << 30, 1_000_000);
        assert!(!throttle.is_exceeded(1, 500_000));
    }
}
