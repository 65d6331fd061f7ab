//! Blocking work for async tasks.

pub(crate) mod disk_wait;

pub(crate) use net::tasks::{aside, blocking, lock};

/// The number of threads that serve clients. Half of them are spare. They serve clients
/// while a disk hangs and blocks the threads that write to it.
pub fn serving_threads() -> usize {
    2 * net::process::processors()
}
