//! What differs between operating systems: syncs of many files, and the page cache.
//!
//! There is a Linux backend and a portable backend, with the same interface. The Cargo feature `portable`
//! selects the portable backend on Linux, so that it can be tested there.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use self::linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub(crate) use self::portable::*;
