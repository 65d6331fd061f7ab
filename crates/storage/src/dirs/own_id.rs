//! The id of a log directory in ZooKeeper mode, in an [own file](crate::own_file).
//!
//! It is not in `meta.properties`, where a `directory.id` means that the directory is ready for KRaft mode.

use std::fs;

use super::LogDir;
use crate::error::StorageError;
use crate::{durable, own_file};

const FILE: &str = "minikafka-directory-id";

impl LogDir {
    /// The id that [`LogDir::write_own_id`] has stored. `None` if the file is missing or damaged.
    pub fn own_id(&self) -> Option<String> {
        let text = fs::read_to_string(self.path.join(FILE)).ok()?;
        Some(own_file::decode(&text)?.trim_end().to_owned())
    }

    /// Stores the id.
    pub fn write_own_id(&self, id: &str) -> Result<(), StorageError> {
        durable::replace(&self.path.join(FILE), own_file::encode(&format!("{id}\n")).as_bytes())
    }
}
