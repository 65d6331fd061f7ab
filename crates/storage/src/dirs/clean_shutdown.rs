//! `.kafka_cleanshutdown`, the marker of a clean shutdown. It is removed before the next run modifies any
//! log.

use std::fs;
use std::io;
use std::path::Path;

use super::DirError;
use crate::durable;
use crate::error::StorageError;

/// The content of the clean shutdown marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanShutdown {
    /// The broker's last epoch, reported at its next registration (KIP-966); -1 if unknown.
    pub broker_epoch: i64,
}

impl CleanShutdown {
    /// The marker's file name in a log directory.
    pub const FILE_NAME: &str = ".kafka_cleanshutdown";
}

pub(super) fn read(dir: &Path) -> Result<Option<CleanShutdown>, DirError> {
    let path = dir.join(CleanShutdown::FILE_NAME);
    let text = match fs::read(&path) {
        Ok(text) => text,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(StorageError::of("read", &path)(e).into()),
    };

    // Kafka before 3.7 left an empty file. As in Kafka, a file that cannot be parsed still marks a clean
    // shutdown.
    let broker_epoch = serde_json::from_slice::<serde_json::Value>(&text)
        .ok()
        .and_then(|value| value.get("brokerEpoch")?.as_i64())
        .unwrap_or(-1);
    Ok(Some(CleanShutdown { broker_epoch }))
}

pub(super) fn remove(dir: &Path) -> Result<(), DirError> {
    let path = dir.join(CleanShutdown::FILE_NAME);
    match fs::remove_file(&path) {
        Ok(()) => Ok(durable::sync_dir(dir)?),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(StorageError::of("remove", &path)(e).into()),
    }
}

pub(super) fn write(dir: &Path, broker_epoch: i64) -> Result<(), DirError> {
    let text = format!("{{\"version\":0,\"brokerEpoch\":{broker_epoch}}}");
    Ok(durable::replace(&dir.join(CleanShutdown::FILE_NAME), text.as_bytes())?)
}
