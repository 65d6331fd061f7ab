//! Blocking work for async tasks.

pub(crate) mod disk_wait;

pub(crate) use net::tasks::{blocking, lock, run_blocking};

/// The number of threads that serve clients. Half of them are spares, which take over while other threads are
/// blocked on a hung disk.
pub fn serving_threads() -> usize {
    2 * net::process::processors()
}
