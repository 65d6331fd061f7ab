//! Decides whether work that has met a [`Shortage`](super::Shortage) tries again.
//!
//! Work waits only for claims whose owners do not wait for memory themselves. So claimants cannot wait for each
//! other: once all of them wait, the next one that fails gives up, and its memory goes to the others.

use std::time::Duration;

const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// Long-running work, such as compaction, can hold its claim for longer than a client waits for a response.
const MAX_TOTAL_PAUSE: Duration = Duration::from_secs(20);

/// The failed attempts of one request.
#[derive(Debug, Default)]
pub struct Retry {
    paused: Duration,
    /// Whether there was nobody to wait for after the previous attempt.
    was_alone: bool,
}

impl Retry {
    /// Returns the pause before the next attempt, or `None` if the request must be refused. The caller must drop
    /// its claims before the pause, or mark them with [`Claim::set_waiting`](super::Claim::set_waiting).
    pub fn next_pause(&mut self) -> Option<Duration> {
        self.pause_beside(super::working_claims())
    }

    fn pause_beside(&mut self, working_claims: usize) -> Option<Duration> {
        // A single look is no proof, because a claim may have ended just after the attempt.
        let is_alone = working_claims == 0;
        let was_alone = std::mem::replace(&mut self.was_alone, is_alone);
        if (is_alone && was_alone) || self.paused >= MAX_TOTAL_PAUSE {
            return None;
        }

        let pause = (self.paused / 4).clamp(MIN_PAUSE, MAX_PAUSE);
        self.paused += pause;
        Some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_gives_up_after_two_attempts_in_a_row_with_nobody_to_wait_for() {
        let mut retry = Retry::default();
        let goes_on = [1, 0, 2, 0, 0].map(|working_claims| retry.pause_beside(working_claims).is_some());
        assert_eq!(goes_on, [true, true, true, true, false]);
    }

    #[test]
    fn wait_for_a_lasting_claim_ends_before_the_request_timeout() {
        let mut retry = Retry::default();
        let total: Duration = std::iter::from_fn(|| retry.pause_beside(1)).sum();
        assert_eq!(total.as_secs(), 20);
    }
}
