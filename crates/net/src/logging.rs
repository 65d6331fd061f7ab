//! Logging helpers: dynamic log levels and rate limiting.

#[cfg(feature = "server")]
pub mod levels;
pub(crate) mod pause;
