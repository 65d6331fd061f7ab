//! Polls for a condition that no event announces. A wait that times out panics with a description of the condition.

use std::time::{Duration, Instant};

use crate::node::WAIT_TIMEOUT;

/// Calls `ask` until it returns a value.
pub fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(value) = ask() {
            return value;
        }
        assert!(Instant::now() < deadline, "{what}: not in {WAIT_TIMEOUT:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Waits until the condition holds. Returns how long that took.
pub fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) -> Duration {
    let began = Instant::now();
    until(what, || is_so().then(|| began.elapsed()))
}
