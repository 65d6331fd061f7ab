//! The `file.delete.delay.ms` of a deleted replica, in an [own file](crate::own_file) in the replica's
//! directory. After a restart, the metadata does not have the deleted topic's configuration.

use std::fs;
use std::path::Path;

use crate::error::StorageError;
use crate::{durable, own_file};

const FILE: &str = "minikafka-delete-delay";

/// Stores the delay in the directory of a deleted replica.
pub fn write_delete_delay(dir: &Path, delay_ms: i64) -> Result<(), StorageError> {
    durable::replace(&dir.join(FILE), own_file::encode(&format!("{delay_ms}\n")).as_bytes())
}

/// The delay that is stored in the directory of a deleted replica. `None` if it is missing or damaged.
pub fn read_delete_delay(dir: &Path) -> Option<i64> {
    own_file::decode(&fs::read_to_string(dir.join(FILE)).ok()?)?.trim_end().parse().ok()
}
