//! Polls for a condition that no event announces. A wait that times out panics with a description of the condition,
//! and with the last value if it has one.
//!
//! The functions wait for [`WAIT_TIMEOUT`]. [`within`] sets another limit.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use protocol::ErrorCode;

use crate::node::WAIT_TIMEOUT;

const INTERVAL: Duration = Duration::from_millis(5);

/// Calls `ask` until it returns a value.
pub fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    until_ok(what, || ask().ok_or_else(String::new))
}

/// Waits until the condition holds. Returns how long that took.
pub fn wait_for(what: &str, is_so: impl FnMut() -> bool) -> Duration {
    within(WAIT_TIMEOUT).wait_for(what, is_so)
}

/// Calls `ask` until it succeeds. A timeout prints the last error.
pub fn until_ok<T>(what: &str, ask: impl FnMut() -> Result<T, String>) -> T {
    within(WAIT_TIMEOUT).until_ok(what, ask)
}

/// Calls `ask` until `is_reached` accepts its value, and returns that value. A timeout prints the last value.
pub fn until_value<T: Debug>(what: &str, ask: impl FnMut() -> T, is_reached: impl Fn(&T) -> bool) -> T {
    within(WAIT_TIMEOUT).until_value(what, ask, is_reached)
}

/// The async form of [`until_value`]. A timeout interrupts `ask`.
pub async fn until_async<T: Debug>(
    what: &str,
    ask: impl AsyncFnMut() -> T,
    is_reached: impl Fn(&T) -> bool,
) -> T {
    within(WAIT_TIMEOUT).until_async(what, ask, is_reached).await
}

/// Repeats a request until it has no error, as a client does. An error that is not retriable fails the test at once.
pub fn until_accepted<T>(what: &str, mut request: impl FnMut() -> (ErrorCode, T)) -> T {
    until_ok(what, || match request() {
        (ErrorCode::NONE, value) => Ok(value),
        (error, _) if error.is_retriable() => Err(format!("{error:?}")),
        (error, _) => panic!("{what}: {error:?}"),
    })
}

/// Awaits a future that has no timeout of its own.
pub async fn in_time<T>(what: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(WAIT_TIMEOUT, future).await;
    result.unwrap_or_else(|_| panic!("{what}: not in {WAIT_TIMEOUT:?}"))
}

/// A wait with its own limit, for slow work or for a test in which the limit is the assertion.
pub fn within(limit: Duration) -> Wait {
    Wait { limit, interval: INTERVAL }
}

/// How long and how often to poll.
#[derive(Clone, Copy)]
#[must_use]
pub struct Wait {
    limit: Duration,
    interval: Duration,
}

impl Wait {
    /// Sets the pause between two polls.
    pub fn every(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// See [`wait_for`].
    pub fn wait_for(self, what: &str, mut is_so: impl FnMut() -> bool) -> Duration {
        let began = Instant::now();
        self.until_ok(what, || is_so().then(|| began.elapsed()).ok_or_else(String::new))
    }

    /// See [`until_ok`].
    pub fn until_ok<T>(self, what: &str, mut ask: impl FnMut() -> Result<T, String>) -> T {
        let deadline = Instant::now() + self.limit;
        loop {
            match ask() {
                Ok(value) => return value,
                Err(last) => assert!(Instant::now() < deadline, "{what}: not in {:?}\n{last}", self.limit),
            }
            std::thread::sleep(self.interval);
        }
    }

    /// See [`until_value`].
    pub fn until_value<T: Debug>(
        self,
        what: &str,
        mut ask: impl FnMut() -> T,
        is_reached: impl Fn(&T) -> bool,
    ) -> T {
        self.until_ok(what, || {
            let value = ask();
            if is_reached(&value) { Ok(value) } else { Err(format!("last value {value:?}")) }
        })
    }

    /// See [`until_async`].
    pub async fn until_async<T: Debug>(
        self,
        what: &str,
        mut ask: impl AsyncFnMut() -> T,
        is_reached: impl Fn(&T) -> bool,
    ) -> T {
        let mut last = None;
        let reached = tokio::time::timeout(self.limit, async {
            loop {
                let value = ask().await;
                if is_reached(&value) {
                    return value;
                }
                last = Some(value);
                // Even a sleep of zero lasts until the timer's next tick.
                if self.interval.is_zero() {
                    tokio::task::yield_now().await;
                } else {
                    tokio::time::sleep(self.interval).await;
                }
            }
        })
        .await;
        reached.unwrap_or_else(|_| panic!("{what}: not in {:?}\nlast value {last:?}", self.limit))
    }
}
