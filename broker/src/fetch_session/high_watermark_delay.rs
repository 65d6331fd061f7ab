//! Decides when to send a new high watermark to a follower that serves consumers (KIP-392).
//!
//! Apache Kafka tells it with the next records, or at the end of the long poll. A response of its own costs a round trip. So it
//! is sent at once, unless records follow each other so closely that the next ones will bring the high watermark with them.
//!
//! The code is pure.
//!
//! This applies only with a `replica.selector.class`, because otherwise followers serve no consumers.

use std::time::Duration;

use tokio::time::Instant;

/// How long a new high watermark waits for records.
const LINGER: Duration = Duration::from_millis(1);
/// After a wait in vain, so many high watermarks are sent at once. The producer may wait until its record was consumed.
const AT_ONCE: u8 = 16;

/// The pace of the responses in one session.
#[derive(Default)]
pub(crate) struct HighWatermarkDelay {
    last_records: Option<Instant>,
    /// Whether the last two responses with records were less than [`LINGER`] apart.
    is_busy: bool,
    at_once: u8,
}

impl HighWatermarkDelay {
    /// How long a response with only a new high watermark waits.
    pub(crate) fn linger(&self) -> Duration {
        if self.is_busy && self.at_once == 0 { LINGER } else { Duration::ZERO }
    }

    /// A response with news has left.
    pub(crate) fn answered(&mut self, has_records: bool, now: Instant) {
        if has_records {
            self.is_busy = self.last_records.replace(now).is_some_and(|before| now - before < LINGER);
        } else if self.linger().is_zero() {
            self.at_once = self.at_once.saturating_sub(1);
        } else {
            self.at_once = AT_ONCE;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_high_watermark_is_delayed_only_during_a_steady_flow_of_records() {
        let (mut pace, mut now) = (HighWatermarkDelay::default(), Instant::now());
        let mut records_after = |pace: &mut HighWatermarkDelay, us| {
            now += Duration::from_micros(us);
            pace.answered(true, now);
            pace.linger()
        };
        assert_eq!(
            [0, 5_000, 200, 200].map(|us| records_after(&mut pace, us) == LINGER),
            [false, false, true, true]
        );
        // The producer waits for its consumer.
        let lingers = (0..2 * (AT_ONCE + 1)).filter(|_| {
            pace.answered(false, Instant::now());
            records_after(&mut pace, 300) == LINGER
        });
        assert_eq!(lingers.count(), 2);
    }
}
