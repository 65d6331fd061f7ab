//! Logging helpers: dynamic log levels and rate limiting.

pub mod levels;
pub(crate) mod pause;
