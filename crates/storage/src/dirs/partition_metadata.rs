//! `partition.metadata`, the file in a replica's directory that holds its topic id.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use uuid::Uuid;

use super::DirError;
use super::meta_properties::{id_text, protocol_id};
use crate::durable;
use crate::error::StorageError;

const FILE: &str = "partition.metadata";

/// Reads the topic id of the replica in `dir`; `None` if the file does not exist, or a power loss has left it
/// empty or zero-filled.
pub fn read_partition_metadata(dir: &Path) -> Result<Option<Uuid>, DirError> {
    let path = dir.join(FILE);
    let text = match fs::read_to_string(&path) {
        Ok(text) if text.bytes().all(|byte| byte == 0) => return Ok(None),
        Ok(text) => text,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(StorageError::of("read", &path)(e).into()),
    };

    let id = || {
        let mut lines = text.lines();
        lines.next().filter(|line| line.trim_end() == "version: 0")?;
        protocol_id(lines.next()?.strip_prefix("topic_id: ")?.trim_end())
    };
    match id() {
        Some(id) => Ok(Some(id)),
        None => Err(DirError::Malformed { path, reason: "expected a version and a topic id".into() }),
    }
}

/// Writes the file durably. The caller does this before it writes the first record.
pub fn write_partition_metadata(dir: &Path, topic_id: Uuid) -> Result<(), DirError> {
    Ok(durable::replace(&dir.join(FILE), text(topic_id).as_bytes())?)
}

/// Writes `partition.metadata` for many replicas. Instead of syncing each file and directory, it calls
/// `sync_all` twice: after writing the temporary files, and after renaming them.
pub(super) fn write_many(
    dirs: &[(PathBuf, Uuid)],
    sync_all: impl Fn() -> Result<(), DirError>,
) -> Result<(), DirError> {
    let temporary = |dir: &Path| dir.join(FILE).with_added_extension("tmp");
    for (dir, topic_id) in dirs {
        let path = temporary(dir);
        fs::write(&path, text(*topic_id)).map_err(StorageError::of("write", &path))?;
    }
    sync_all()?;

    // The contents are durable now, so the files can get their final names.
    for (dir, _) in dirs {
        let path = temporary(dir);
        fs::rename(&path, dir.join(FILE)).map_err(StorageError::of("rename", &path))?;
    }
    sync_all()
}

fn text(topic_id: Uuid) -> String {
    format!("version: 0\ntopic_id: {}", id_text(topic_id))
}

/// Durably removes the file, and succeeds if it does not exist.
pub fn remove_partition_metadata(dir: &Path) -> Result<(), DirError> {
    let path = dir.join(FILE);
    match fs::remove_file(&path) {
        Ok(()) => Ok(durable::sync_dir(dir)?),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(StorageError::of("remove", &path)(e).into()),
    }
}
