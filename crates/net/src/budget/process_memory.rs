//! The memory of the whole process, for decisions about the few things that can take much of it.
//!
//! What is in use is measured, not estimated, so work is delayed or refused only if it really does not fit.
//! Where it cannot be measured, only the limit counts.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::platform;

/// A buffer is large if it exceeds both this size and [`LARGE_PART`] of the limit. Smaller ones are never
/// measured.
const LARGE_BYTES: usize = 8 << 20;
const LARGE_PART: usize = 32;
/// This part of the limit, up to [`MAX_MARGIN_BYTES`], is left for the program's code, the kernel and
/// ordinary requests.
const MARGIN_PART: usize = 8;
const MAX_MARGIN_BYTES: usize = 16 << 20;
/// What the kernel charges to the container for an accepted socket. It is not part of the process's own
/// memory.
const SOCKET_BYTES: usize = 2 << 10;

/// The bytes of all [`MemoryClaim`]s.
static CLAIMED: AtomicUsize = AtomicUsize::new(0);
/// The number of [`CountedSocket`]s.
static SOCKETS: AtomicUsize = AtomicUsize::new(0);

/// Held from a measurement until the memory has been taken, so that two buffers do not count on the same
/// bytes.
static TAKING: Mutex<()> = Mutex::new(());

/// The memory that this process may use. By default, it is unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessMemory {
    limit_bytes: usize,
    margin_bytes: usize,
}

impl Default for ProcessMemory {
    fn default() -> Self {
        Self::new(usize::MAX)
    }
}

impl ProcessMemory {
    /// `limit_bytes` is the memory of the container or the machine.
    pub fn new(limit_bytes: usize) -> Self {
        Self { limit_bytes, margin_bytes: (limit_bytes / MARGIN_PART).min(MAX_MARGIN_BYTES) }
    }

    /// The same memory with a smaller margin, so that a follower can copy any batch that an equal leader has
    /// accepted.
    #[must_use]
    pub fn for_replication(self) -> Self {
        Self { margin_bytes: self.margin_bytes / 4, ..self }
    }

    /// The memory of the container or the machine.
    pub fn limit_bytes(self) -> usize {
        self.limit_bytes
    }

    /// The limit, or half of `ulimit -d` or `ulimit -v` if that is less. Those also count memory that is
    /// reserved but unused, and can change at any time.
    pub fn allocatable_bytes(self) -> usize {
        platform::address_space_limit().map_or(self.limit_bytes, |limit| self.limit_bytes.min(limit / 2))
    }

    /// The bytes that can be taken now. Measuring them takes a few microseconds.
    pub fn free_bytes(self) -> usize {
        if self.limit_bytes == usize::MAX {
            return usize::MAX;
        }

        // Sockets may use up half of the margin.
        let sockets = (SOCKETS.load(Ordering::Relaxed) * SOCKET_BYTES).saturating_sub(self.margin_bytes / 2);
        let in_use = platform::anonymous_memory().unwrap_or(0) + sockets + CLAIMED.load(Ordering::Relaxed);
        self.usable_bytes().saturating_sub(in_use)
    }

    /// Returns the free bytes, and claims up to `bytes` of them. This is for work that allocates gradually.
    pub fn claim(self, bytes: usize) -> (usize, MemoryClaim) {
        let _taking = TAKING.lock();
        let free = self.free_bytes();
        let claimed = if self.limit_bytes == usize::MAX { 0 } else { bytes.min(free) };
        CLAIMED.fetch_add(claimed, Ordering::Relaxed);
        (free, MemoryClaim(claimed))
    }

    /// The bytes that would be free if nothing were in use.
    pub(crate) fn usable_bytes(self) -> usize {
        self.limit_bytes - self.margin_bytes
    }

    /// Whether a buffer of this size must be allocated with [`ProcessMemory::take`].
    pub(crate) fn is_large(self, bytes: usize) -> bool {
        bytes > LARGE_BYTES && bytes > self.limit_bytes / LARGE_PART || bytes > self.usable_bytes()
    }

    /// Calls `allocate` if this many bytes are free. It must write to what it allocates, or that is not
    /// measured as in use.
    pub(crate) fn take<T>(self, bytes: usize, allocate: impl FnOnce() -> T) -> Option<T> {
        let _taking = TAKING.lock();
        (bytes <= self.free_bytes()).then(allocate)
    }
}

/// Memory that counts as in use until this is dropped.
#[derive(Debug, Default)]
pub struct MemoryClaim(usize);

impl Drop for MemoryClaim {
    fn drop(&mut self) {
        CLAIMED.fetch_sub(self.0, Ordering::Relaxed);
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_default_request_is_usable_in_128_mib() {
        let memory = ProcessMemory::new(128 << 20);
        assert_eq!((memory.usable_bytes() >> 20, memory.for_replication().usable_bytes() >> 20), (112, 124));
        assert!(memory.is_large(9 << 20) && !memory.is_large(8 << 20));
        assert!(!ProcessMemory::new(16 << 30).is_large(100 << 20));
    }

    #[test]
    fn claimed_memory_is_not_free() {
        let memory = ProcessMemory::new(1 << 40);
        let (free, claim) = memory.claim(1 << 20);
        assert!(free > 1 << 39 && CLAIMED.load(Ordering::Relaxed) == 1 << 20);
        drop(claim);
        assert_eq!(CLAIMED.load(Ordering::Relaxed), 0);
    }

    #[cfg(all(target_os = "linux", not(feature = "portable")))]
    #[test]
    fn memory_that_is_in_use_cannot_be_taken() {
        let memory = ProcessMemory::new(1 << 30);
        let in_use = std::hint::black_box(vec![1_u8; 64 << 20]);
        assert_eq!(memory.take(memory.usable_bytes() - in_use.len(), || ()), None);
        assert_eq!(memory.take(1 << 20, || ()), Some(()));
    }
}
