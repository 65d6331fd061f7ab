//! Makes a server's heap shrink again when its load drops. A program that embeds a cluster keeps its own
//! allocator settings.
//!
//! By default, glibc spreads the threads over eight arenas per host processor. A trim, which returns free
//! memory to the system, shrinks only the first arena, so the others retain their peak size. minikafka
//! therefore uses a single arena. Threads rarely wait for that arena's lock, because small allocations come
//! from per-thread caches, and request buffers are reused.

use std::sync::Once;
use std::thread;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::process::platform::{trim_heap, tune_heap};

/// The minimum interval between two trims, which return free memory to the system.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);
/// The interval between trims is at least this multiple of the last trim's CPU time. This limits the CPU
/// share of trimming if the heap is large.
const INTERVAL_PER_COST: u32 = 200;

/// Configures the allocator, and starts the thread that returns free memory. Call it before other threads
/// start.
pub(crate) fn manage() {
    // This function can be called twice, because one command can run another in the same process.
    static ONCE: Once = Once::new();
    ONCE.call_once(start);
}

fn start() {
    if tune_heap() {
        // If the thread cannot be spawned, free memory is still reused, but not trimmed.
        let _ = thread::Builder::new().name("minikafka-heap".into()).spawn(trim_periodically);
    }
}

fn trim_periodically() {
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();

    let mut cost = Duration::ZERO;
    loop {
        thread::sleep(TRIM_INTERVAL.max(cost * INTERVAL_PER_COST));

        let began = cpu_time();
        trim_heap();
        cost = cpu_time().saturating_sub(began);
    }
}
