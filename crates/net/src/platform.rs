//! The operations that differ between operating systems: sending bytes and files, binding ports, and
//! measuring memory.
//!
//! Both backends have the same items. The feature `portable` selects the portable backend on Linux, so that
//! tests run it there.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use self::linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub(crate) use self::portable::*;
