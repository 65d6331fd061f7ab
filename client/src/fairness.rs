//! Lets other tasks run while an application works through buffered records, which needs no waiting.
//!
//! On a single thread, heartbeats would otherwise stop. Tokio's own budget counts calls, and so is too slow
//! for an application that computes for long on each record.

use std::time::{Duration, Instant};

const TIME_SLICE: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(crate) struct Fairness {
    /// When the present time slice began. `None` if the previous call has yielded.
    since: Option<Instant>,
}

impl Fairness {
    pub(crate) fn new(now: Instant) -> Self {
        Self { since: Some(now) }
    }

    /// Whether this call should yield. It never says so twice in a row, because the caller may drop every
    /// call that is not ready at once.
    pub(crate) fn must_yield(&mut self, now: Instant) -> bool {
        let is_over = now >= *self.since.get_or_insert(now) + TIME_SLICE;
        self.since.take_if(|_| is_over).is_some()
    }

    /// Records that the task has waited, and so has let the others run.
    pub(crate) fn waited(&mut self) {
        self.since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_caller_yields_after_each_time_slice_but_never_twice_in_a_row() {
        let start = Instant::now();
        let mut fairness = Fairness::new(start);
        let yields =
            [1, 4, 5, 100, 104, 200].map(|ms| fairness.must_yield(start + Duration::from_millis(ms)));
        assert_eq!(yields, [false, false, true, false, false, true]);
    }
}
