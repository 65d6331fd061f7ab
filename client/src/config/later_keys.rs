//! The settings that have no field in `Config`.
//!
//! All fields of `Config` are public, so adding one would break programs that use a struct literal. Newer
//! settings are therefore stored inside `Config::security`, the only field with private contents. Assigning
//! that field replaces them, while `Config::set_security` preserves them.

use crate::config::java_keys::DeferredErrors;
use crate::partitioner::KeyHash;

/// The values of the newer properties. The table in `config.rs` describes each of them.
#[derive(Clone, Debug)]
pub(crate) struct LaterKeys {
    pub(crate) retries: u32,
    pub(crate) partitioner_ignore_keys: bool,
    pub(crate) allow_auto_create_topics: bool,
    pub(crate) exclude_internal_topics: bool,
    pub(crate) key_hash: KeyHash,
    /// The errors that `Config::set_all` deferred.
    pub(crate) deferred_errors: DeferredErrors,
}

impl Default for LaterKeys {
    fn default() -> Self {
        Self {
            retries: i32::MAX as u32,
            partitioner_ignore_keys: false,
            allow_auto_create_topics: false,
            exclude_internal_topics: true,
            key_hash: KeyHash::default(),
            deferred_errors: DeferredErrors::default(),
        }
    }
}
