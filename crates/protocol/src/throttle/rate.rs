//! Measures a rate like Kafka's `Rate`. It decides the throttle times of all quotas for clients.
//!
//! The rate is an average over all samples but one. So a client that was idle may use the allowance of that
//! time at once.

/// The time that a rate is an average of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    samples: u64,
    sample_ms: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self::new(11, 1)
    }
}

impl Window {
    /// The values of `quota.window.num` and `quota.window.size.seconds`.
    pub fn new(samples: i32, sample_seconds: i32) -> Self {
        let positive = |number: i32| u64::from(number.max(1).unsigned_abs());
        Self { samples: positive(samples), sample_ms: positive(sample_seconds) * 1000 }
    }

    /// The length of one sample.
    pub fn sample_ms(self) -> u64 {
        self.sample_ms
    }

    /// The length of all samples.
    pub fn whole_ms(self) -> u64 {
        self.samples.saturating_mul(self.sample_ms)
    }

    /// The shortest time that a rate is an average of.
    pub fn shortest_ms(self) -> u64 {
        self.whole_ms() - self.sample_ms
    }
}

/// Java's `Math.round` of a time in ms.
pub fn round(ms: f64) -> u64 {
    (ms + 0.5).floor().max(0.0) as u64
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    began_ms: u64,
    last_ms: u64,
    sum: f64,
}

/// A rate for one allowance. Times are milliseconds of any steady clock.
#[derive(Debug)]
pub struct Rate {
    window: Window,
    samples: Vec<Sample>,
    current: usize,
}

impl Rate {
    /// Nothing is counted yet.
    pub fn new(window: Window) -> Self {
        Self { window, samples: Vec::new(), current: 0 }
    }

    /// Counts a value. Returns how long the client must wait, so that its rate comes down to `limit` for each
    /// second.
    pub fn record(&mut self, now_ms: u64, value: f64, limit: f64) -> u64 {
        let sample = self.sample(now_ms);
        sample.sum += value;
        sample.last_ms = now_ms;
        for sample in &mut self.samples {
            if now_ms.saturating_sub(sample.last_ms) >= self.window.whole_ms() {
                *sample = Sample { began_ms: now_ms, last_ms: now_ms, sum: 0.0 };
            }
        }
        let total: f64 = self.samples.iter().map(|sample| sample.sum).sum();
        let began_ms = self.samples.iter().map(|sample| sample.began_ms).min().unwrap_or(now_ms);
        let elapsed_ms = now_ms.saturating_sub(began_ms);
        let missing_ms =
            self.window.shortest_ms().saturating_sub(elapsed_ms - elapsed_ms % self.window.sample_ms);
        let window_ms = elapsed_ms.saturating_add(missing_ms).max(1) as f64;
        let rate = total / (window_ms / 1000.0);
        if rate > limit { round((rate - limit) / limit * window_ms) } else { 0 }
    }

    /// Takes a value back that was counted just now.
    pub fn take_back(&mut self, value: f64) {
        if let Some(sample) = self.samples.get_mut(self.current) {
            sample.sum -= value;
        }
    }

    /// Whether all values are so old that they do not count any more.
    pub fn is_idle(&self, now_ms: u64) -> bool {
        self.samples.iter().all(|sample| now_ms.saturating_sub(sample.last_ms) >= self.window.whole_ms())
    }

    /// The current sample. If the newest one is full, the next one begins.
    fn sample(&mut self, now_ms: u64) -> &mut Sample {
        let new = Sample { began_ms: now_ms, last_ms: now_ms, sum: 0.0 };
        if self.samples.is_empty() {
            self.samples.push(new);
        } else if now_ms.saturating_sub(self.samples[self.current].began_ms) >= self.window.sample_ms {
            // Kafka keeps one sample more than it counts.
            self.current = (self.current + 1) % (self.window.samples as usize + 1);
            match self.samples.get_mut(self.current) {
                Some(oldest) => *oldest = new,
                None => self.samples.push(new),
            }
        }
        &mut self.samples[self.current]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The burst may use the quota of the whole window minus one sample.
    #[test]
    fn initial_burst_within_the_quota_window_is_not_throttled() {
        for (window, at_once) in [(Window::default(), 100), (Window::new(3, 2), 40)] {
            let mut rate = Rate::new(window);
            assert!((0..at_once).all(|_| rate.record(5_000, 1.0, 10.0) == 0));
            assert_eq!([(); 2].map(|()| rate.record(5_000, 1.0, 10.0)), [100, 200]);
            assert!(!rate.is_idle(4_999 + window.whole_ms()) && rate.is_idle(5_000 + window.whole_ms()));
        }
    }

    #[test]
    fn steady_rate_below_the_limit_is_never_throttled() {
        let mut rate = Rate::new(Window::default());
        assert!((0..2_000).all(|at| rate.record(at * 120, 1.0, 10.0) == 0));
    }

    #[test]
    fn extreme_window_sizes_do_not_overflow() {
        assert_eq!(Rate::new(Window::new(1, 1)).record(0, 20.0, 10.0), 1999);
        assert_eq!(Rate::new(Window::new(i32::MAX, i32::MAX)).record(u64::MAX, 20.0, 10.0), 0);
    }
}
