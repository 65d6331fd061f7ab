//! How many records a share consumer asks for: as many as its application will start soon. No IO.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A fetch asks for twice the records that were started in this time.
const PERIOD: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Pace {
    /// When the latest records were started.
    starts: VecDeque<Instant>,
    /// `max.poll.records`.
    limit: usize,
}

impl Pace {
    pub(super) fn new(limit: usize) -> Self {
        Self { starts: VecDeque::new(), limit: limit.max(1) }
    }

    pub(super) fn started(&mut self, now: Instant) {
        if self.starts.len() == self.limit {
            self.starts.pop_front();
        }
        self.starts.push_back(now);
    }

    /// The size of the next fetch, if the application can start `room` records at once.
    pub(super) fn wanted(&self, room: usize, now: Instant) -> usize {
        let recent = self.starts.len() - self.starts.partition_point(|start| *start + PERIOD <= now);
        (2 * recent).max(room).min(self.limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetches_grow_for_a_fast_application_and_shrink_as_soon_as_it_is_slow() {
        let now = Instant::now();
        let mut pace = Pace::new(20);
        let sizes = [(); 5].map(|()| {
            let wanted = pace.wanted(1, now);
            (0..wanted).for_each(|_| pace.started(now));
            wanted
        });

        assert_eq!(sizes, [1, 2, 6, 18, 20]);
        assert_eq!([1, 4].map(|room| pace.wanted(room, now + PERIOD)), [1, 4]);
    }
}
