//! Helpers for the log of the process.

pub mod levels;
pub(crate) mod pause;
