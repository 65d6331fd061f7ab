//! Measures the memory of the process, for the budget of [`protocol::memory`].

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::platform;

/// What the kernel charges to the container for an accepted socket. It is not part of the process's own
/// memory.
const SOCKET_BYTES: usize = 4 << 10;

/// The number of [`CountedSocket`]s.
static SOCKETS: AtomicUsize = AtomicUsize::new(0);

/// The bytes that the kernel cannot reclaim from this process, or `None` if the system does not tell.
pub fn memory_in_use() -> Option<usize> {
    Some(platform::anonymous_memory()? + SOCKETS.load(Ordering::Relaxed) * SOCKET_BYTES)
}

/// `memory_bytes`, or half of `ulimit -d` or `ulimit -v` if that is less. Those also count memory that is
/// reserved but unused, and can change at any time.
pub fn allocatable_bytes(memory_bytes: usize) -> usize {
    platform::address_space_limit().map_or(memory_bytes, |limit| memory_bytes.min(limit / 2))
}

/// Counts the kernel's memory for a socket until it is dropped.
pub(crate) struct CountedSocket(());

impl CountedSocket {
    pub(crate) fn new() -> Self {
        SOCKETS.fetch_add(1, Ordering::Relaxed);
        Self(())
    }
}

impl Drop for CountedSocket {
    fn drop(&mut self) {
        SOCKETS.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(all(test, target_os = "linux", not(feature = "portable")))]
mod tests {
    #[test]
    fn written_memory_is_measured_as_in_use() {
        let written = std::hint::black_box(vec![1_u8; 64 << 20]);
        assert!(super::memory_in_use().unwrap() > written.len());
    }
}
