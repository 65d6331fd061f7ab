//! The list of all log directories that a broker has last started with, in an [own file](crate::own_file) in
//! each of them. ZooKeeper mode has no directory ids, so only this list shows that a directory is gone.
//!
//! A broker with one configured directory has no such file.

use std::fs;
use std::io;
use std::path::Path;

use super::LogDir;
use crate::error::StorageError;
use crate::{durable, own_file};

const FILE: &str = "minikafka-log-dirs";

impl LogDir {
    /// Whether [`LogDir::write_dir_list`] was last called with `list`. False if the file cannot be read.
    pub fn has_dir_list(&self, list: Option<&[&Path]>) -> bool {
        match fs::read_to_string(self.path.join(FILE)) {
            Ok(stored) => list.is_some_and(|list| stored == encode(list)),
            Err(e) => e.kind() == io::ErrorKind::NotFound && list.is_none(),
        }
    }

    /// Replaces the list. `None` removes the file.
    pub fn write_dir_list(&self, list: Option<&[&Path]>) -> Result<(), StorageError> {
        let path = self.path.join(FILE);
        match list {
            Some(list) => durable::replace(&path, encode(list).as_bytes()),
            None => {
                fs::remove_file(&path).map_err(StorageError::of("remove", &path))?;
                durable::sync_dir(&self.path)
            }
        }
    }
}

fn encode(list: &[&Path]) -> String {
    own_file::encode(&list.iter().map(|path| format!("{}\n", path.display())).collect::<String>())
}
