//! The current time in milliseconds, from the system clock or from a monotonic clock.

use std::sync::OnceLock;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Returns the milliseconds since the Unix epoch, according to the system clock.
pub fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Returns the milliseconds since the Unix epoch, according to a monotonic clock. The first call reads the
/// system clock, and later calls add the elapsed time.
pub fn monotonic_ms() -> i64 {
    static START: OnceLock<(Instant, i64)> = OnceLock::new();
    let (start, start_ms) = START.get_or_init(|| (Instant::now(), wall_ms()));
    start_ms + i64::try_from(start.elapsed().as_millis()).unwrap_or(i64::MAX - start_ms)
}
