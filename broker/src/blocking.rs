//! Blocking work for async tasks.

pub(crate) mod disk_wait;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::{iter, panic, thread};

pub(crate) use net::tasks::{blocking, lock, run_blocking};

/// The number of threads that serve clients: two per processor. The second half keeps the processors busy
/// while other threads are blocked on a hung disk.
pub fn serving_threads() -> usize {
    2 * net::dev::process::processors()
}

/// Calls `work` for each item, on at most `threads` threads, of which the caller's is one. A thread stops at its
/// first error.
pub(crate) fn on_threads<T: Sync, E: Send>(
    items: &[T],
    threads: usize,
    work: impl Fn(&T) -> Result<(), E> + Sync,
) -> Result<(), E> {
    let next = AtomicUsize::new(0);
    let take_items = || iter::from_fn(|| items.get(next.fetch_add(1, Ordering::Relaxed))).try_for_each(&work);

    thread::scope(|scope| {
        // If a thread cannot be started, the others do its work.
        let spawn = |_| thread::Builder::new().spawn_scoped(scope, take_items).ok();
        let others: Vec<_> = (1..threads.min(items.len())).filter_map(spawn).collect();
        take_items()?;
        others.into_iter().try_for_each(|other| other.join().unwrap_or_else(|e| panic::resume_unwind(e)))
    })
}
