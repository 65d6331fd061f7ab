//! Remembers over a crash that the log lacks records, which other replicas may have.
//!
//! A start removes damage from the log. After that, nothing in the log shows that records are missing, and the node can
//! die again before it has asked the other replicas. So an empty file `<first missing offset>.missing` stays in the folder
//! until the loss is settled. It is there before the damage is removed. Apache Kafka ignores it.

use std::fs::File;
use std::path::Path;

use super::Log;
use super::inventory::{list, remove};
use crate::durable;
use crate::error::StorageError;
use crate::names::{missing_file, missing_offset};

/// Creates the file. The caller syncs the folder.
pub(super) fn remember(dir: &Path, first_offset: i64) -> Result<(), StorageError> {
    let path = dir.join(missing_file(first_offset));
    File::create(&path).map(drop).map_err(StorageError::of("create", path))
}

impl Log {
    /// Remembers that the records from `first_offset` on are missing, until [`Log::forget_missing`].
    pub fn remember_missing(&mut self, first_offset: i64) -> Result<(), StorageError> {
        remember(&self.dir, first_offset)?;
        self.lacks_records = true;
        durable::sync_dir(&self.dir)
    }

    /// The loss of records is settled: the log has them again, or no replica has them.
    pub fn forget_missing(&mut self) -> Result<(), StorageError> {
        self.fill_holes()?;
        if !self.lacks_records {
            return Ok(());
        }
        for name in list(&self.dir)?.iter().filter(|name| missing_offset(name).is_some()) {
            remove(&self.dir.join(name))?;
        }
        self.lacks_records = false;
        Ok(())
    }
}
