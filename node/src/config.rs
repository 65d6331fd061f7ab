//! Reads a node's file, chooses default addresses, reloads certificates, and warns about misspelled properties.

pub(crate) mod certificate_watcher;
#[cfg(test)]
mod effect_tests;
pub(crate) mod listening;
pub(crate) mod node_file;
pub(crate) mod renewal;
pub(crate) mod typos;
