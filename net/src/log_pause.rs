//! Keeps a peer that comes back at once from filling the log.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The shortest time between two lines of one kind.
const PAUSE: Duration = Duration::from_secs(10);

/// Knows when the log last had a line of one kind.
#[derive(Debug, Default)]
pub(crate) struct LogPause(Mutex<Option<Instant>>);

impl LogPause {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Whether a line may be written now. If so, the next pause begins.
    pub(crate) fn is_over(&self) -> bool {
        let mut last = self.0.lock();
        let is_over = last.is_none_or(|last| last.elapsed() >= PAUSE);
        if is_over {
            *last = Some(Instant::now());
        }
        is_over
    }
}
