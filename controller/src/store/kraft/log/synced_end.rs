//! A checkpoint file with the "synced end": the offset up to which the metadata log is synced. At startup, an
//! invalid batch below that offset is corruption, whereas an invalid batch above it is a torn write.
//!
//! The log alone cannot distinguish an acknowledged record that was lost from one that was never written
//! completely. The file has the name and format of Kafka's `recovery-point-offset-checkpoint`, which Kafka
//! ignores in this directory.
//!
//! The stored offset may be too low, but must never be too high. The file is overwritten in place:
//!
//! - Raising the offset is not synced. After a power loss, the offset may therefore be too low, so
//!   [`super::repair`] does not rely on it alone.
//! - Creating the file is synced. Lowering the offset, which happens before the log is truncated, is synced
//!   too.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use storage::{StorageError, durable};

/// Kafka's name for the file (`LogManager.RECOVERY_POINT_CHECKPOINT_FILE`).
const FILE_NAME: &str = "recovery-point-offset-checkpoint";
const PREFIX: &str = "0\n1\n__cluster_metadata 0 ";

/// The content of the file. Its length is constant, so it can be overwritten in place.
fn text(offset: i64) -> String {
    format!("{PREFIX}{offset:020}\n")
}

/// The open checkpoint file.
#[derive(Debug)]
pub(crate) struct SyncedEnd {
    file: File,
    offset: i64,
}

impl SyncedEnd {
    /// The offset in the file; `None` if the file is missing or cannot be parsed.
    pub(crate) fn read(dir: &Path) -> io::Result<Option<i64>> {
        let text = match fs::read(dir.join(FILE_NAME)) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e),
        };

        let offset = text.strip_prefix(PREFIX).and_then(|rest| rest.trim_end().parse().ok());
        if offset.is_none() {
            tracing::warn!(path = %dir.join(FILE_NAME).display(), "The end of the metadata log cannot be checked");
        }
        Ok(offset)
    }

    /// Opens the file for writing, and creates it if necessary. `stored` is the result of
    /// [`SyncedEnd::read`]. If that offset is above `log_end`, it is lowered to `log_end`.
    pub(super) fn open(dir: &Path, stored: Option<i64>, log_end: i64) -> Result<SyncedEnd, StorageError> {
        let path = dir.join(FILE_NAME);
        let offset = stored.unwrap_or(0).min(log_end);
        let content = text(offset);

        let open = || OpenOptions::new().write(true).open(&path);
        if fs::read(&path).is_ok_and(|found| found == content.as_bytes())
            && let Ok(file) = open()
        {
            return Ok(SyncedEnd { file, offset });
        }

        // The file is missing, has other content, or cannot be opened for writing. Replace it, which works
        // even if another user owns it.
        durable::replace(&path, content.as_bytes())?;
        Ok(SyncedEnd { file: open().map_err(StorageError::of("open", &path))?, offset })
    }

    /// Records that everything below `offset` is synced.
    pub(super) fn set(&mut self, offset: i64) -> io::Result<()> {
        self.offset = offset;
        self.file.write_all_at(text(offset).as_bytes(), 0)
    }

    /// Lowers the offset durably, before the log is truncated to `offset`.
    pub(super) fn lower(&mut self, offset: i64) -> io::Result<()> {
        if offset >= self.offset {
            return Ok(());
        }
        self.set(offset)?;
        self.file.sync_data()
    }
}
