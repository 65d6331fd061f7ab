//! Reads a node's properties from files, the environment, `--override` and config providers. `metadata`
//! validates them.

pub mod own_keys;
pub mod properties;
pub mod providers;
