//! The clock advances that tests request through the control API.
//!
//! An advance does not change any timestamp. Instead, data that existed before the advance is treated as
//! older than its timestamps say.

use std::sync::Arc;

/// What makes the data of `dev` older or younger than its timestamps say. All values are milliseconds.
#[derive(Clone, Debug, Default)]
pub struct Advances {
    /// The times at which a test has advanced the clock, oldest first. Each comes with how far the clock has been
    /// advanced since then, including that advance.
    pub steps: Arc<[(i64, i64)]>,
    /// When the data was saved to a snapshot file, and how long it lay there.
    pub pauses: Arc<[(i64, i64)]>,
}

impl Advances {
    /// How much older something from `since_ms` is than the wall clock says. Pauses can make this negative.
    pub fn older_by(&self, since_ms: i64) -> i64 {
        let step = self.steps.get(self.steps.partition_point(|(at_ms, _)| *at_ms < since_ms));
        let pauses = self.pauses.iter().filter(|(at_ms, _)| since_ms <= *at_ms);
        pauses.fold(step.map_or(0, |(_, by_ms)| *by_ms), |ms, (_, paused_ms)| ms.saturating_sub(*paused_ms))
    }

    /// How far the clock has been advanced.
    pub fn total_ms(&self) -> i64 {
        self.steps.first().map_or(0, |(_, by_ms)| *by_ms)
    }
}
