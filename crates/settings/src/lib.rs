//! Reads a node's properties from files, the environment, `--override` and config providers. `metadata`
//! validates them.

pub mod data_dirs;
pub mod properties;
pub mod providers;
