//! The clock advances that tests request through the control API.
//!
//! An advance does not change any timestamp. Instead, data that existed before the advance is treated as
//! older than its timestamps say.

use std::sync::Arc;

/// The times at which a test has advanced the clock, oldest first.
///
/// Each entry is a pair of values in milliseconds. The first is the time of the advance. The second is how
/// far the clock has been advanced since then, including that advance.
#[derive(Clone, Debug, Default)]
pub struct Advances(pub Arc<[(i64, i64)]>);

impl Advances {
    /// How far the clock has been advanced since `since_ms`, in total.
    pub fn older_by(&self, since_ms: i64) -> i64 {
        self.0.get(self.0.partition_point(|(at_ms, _)| *at_ms < since_ms)).map_or(0, |(_, by_ms)| *by_ms)
    }
}
