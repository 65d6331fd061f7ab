//! Acquires locks whose holder may be writing to a disk, and may therefore hang.
//!
//! Only a few threads serve clients, so a thread hands its other connections to another thread before a long
//! wait for a lock. The wait is abandoned if the disk becomes unresponsive.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

/// The number of attempts to acquire a contended lock before the thread sleeps. Together they take about 50
/// us.
const SPIN_ATTEMPTS: usize = 100;
/// The number of spins between two tries.
const SPINS_PER_ATTEMPT: usize = 16;
/// How long a thread sleeps for the lock before it hands its connections to another thread. When all
/// processors are busy, the holder may be preempted for some milliseconds, and one more thread would only
/// make that worse.
const HAND_OVER_AFTER: Duration = Duration::from_millis(20);
/// The time between two calls of `may_wait`.
const LOCK_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(20);

/// Tries to acquire the lock, first by spinning and then by waiting for up to 20 ms.
///
/// Most holders release the lock after one `pwrite`, and spinning is cheapest for such a short wait. Sleeping
/// costs two context switches, and yielding gives up the time slice.
pub fn soon<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
    for _ in 0..SPIN_ATTEMPTS {
        if let Some(guard) = mutex.try_lock() {
            return Some(guard);
        }
        for _ in 0..SPINS_PER_ATTEMPT {
            std::hint::spin_loop();
        }
    }
    mutex.try_lock_for(HAND_OVER_AFTER)
}

/// Waits for the lock as long as `may_wait` returns true. Call this function in
/// [`tokio::task::block_in_place`].
pub fn late<T>(mutex: &Mutex<T>, may_wait: impl Fn() -> bool) -> Option<MutexGuard<'_, T>> {
    let mut guard = None;
    while guard.is_none() && may_wait() {
        guard = mutex.try_lock_for(LOCK_ATTEMPT_TIMEOUT);
    }
    guard
}
