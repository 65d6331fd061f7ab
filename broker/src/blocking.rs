//! Blocking work for async tasks.

pub(crate) mod disk_wait;

pub(crate) use net::tasks::{blocking, lock, run_blocking};

/// The number of threads that serve clients: two per processor. The second half keeps the processors busy
/// while other threads are blocked on a hung disk.
pub fn serving_threads() -> usize {
    2 * net::dev::process::processors()
}
