//! The broker's wall clock, in milliseconds as in Kafka's records.

pub(crate) mod advances;

use std::time::Duration;

pub(crate) use net::wall_ms as now_ms;

/// Converts a period from the configuration. The result is at least 1 ms.
pub(crate) fn millis(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(1).max(1))
}
