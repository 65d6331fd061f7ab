//! Clock advances from the control API, which make data older than its timestamps say.

use std::sync::Arc;

/// The clock advances so far, oldest first. Each entry has the time of the advance, and the sum of its duration and
/// those of all later advances. Both are in ms.
#[derive(Clone, Debug, Default)]
pub struct Advances(pub Arc<[(i64, i64)]>);

impl Advances {
    /// How far the clock has been advanced since `since_ms`, in total.
    pub fn older_by(&self, since_ms: i64) -> i64 {
        self.0.get(self.0.partition_point(|(at_ms, _)| *at_ms < since_ms)).map_or(0, |(_, by_ms)| *by_ms)
    }
}
