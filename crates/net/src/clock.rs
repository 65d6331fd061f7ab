//! The source of the current time, passed on as a value: either the system clock, or a simulation that sets the time.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// The source of the current time, in milliseconds.
#[derive(Clone, Debug)]
pub enum Clock {
    /// The function returns the time of the system.
    System(fn() -> i64),
    /// The simulation stores the time here.
    Set(Arc<AtomicI64>),
}

impl Clock {
    /// The current time in milliseconds.
    pub fn now_ms(&self) -> i64 {
        match self {
            Self::System(now_ms) => now_ms(),
            Self::Set(now_ms) => now_ms.load(Ordering::Relaxed),
        }
    }
}

/// Milliseconds since 1970 by the system clock.
pub fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Milliseconds since 1970 by a clock that never jumps: the first call takes the time of day, later calls add
/// the time that has passed.
pub fn steady_ms() -> i64 {
    static START: OnceLock<(Instant, i64)> = OnceLock::new();
    let (start, start_ms) = START.get_or_init(|| (Instant::now(), wall_ms()));
    start_ms + i64::try_from(start.elapsed().as_millis()).unwrap_or(i64::MAX - start_ms)
}
