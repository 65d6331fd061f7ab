//! Reloads certificates, and warns about misspelled properties.

pub(crate) mod certificate_watcher;
#[cfg(test)]
mod effect_tests;
pub(crate) mod renewal;
pub(crate) mod typos;
