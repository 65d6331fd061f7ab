//! Operating system specifics: this process's resource limits and usage.
//!
//! Both backends have the same items. The `portable` feature selects the portable backend on Linux, so that
//! it can be tested there.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
mod portable;

pub(crate) mod others;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use self::linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub(crate) use self::portable::*;
