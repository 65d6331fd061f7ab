//! Clock advances from the control API, which make data older than its timestamps say.

use std::sync::Arc;

/// The advances of a clock, oldest first: when each was made, and the sum of it and all later ones. Both are in ms.
#[derive(Clone, Debug, Default)]
pub struct Advances(pub Arc<[(i64, i64)]>);

impl Advances {
    /// How much older than it seems something is that has existed since `since_ms`.
    pub fn older_by(&self, since_ms: i64) -> i64 {
        self.0.get(self.0.partition_point(|(at_ms, _)| *at_ms < since_ms)).map_or(0, |(_, by_ms)| *by_ms)
    }
}
