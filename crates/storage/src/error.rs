//! Errors of file operations and of reads.

use std::error::Error;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use protocol::ErrorCode;
use protocol::memory::Shortage;
use rustix::io::Errno;

use crate::names::FileKind;

/// An IO error, with the operation and the path that caused it. The caller takes the log directory offline,
/// unless [`is_shortage`] returns true for the error.
#[derive(Debug, thiserror::Error)]
#[error("cannot {operation} {path}: {source}")]
pub struct StorageError {
    /// The operation that failed, as a verb ("write", "open", "sync").
    pub operation: &'static str,
    /// File or directory.
    pub path: PathBuf,
    /// The error of the operating system.
    #[source]
    pub source: io::Error,
}

impl StorageError {
    /// Makes a function that wraps an IO error, for `map_err(StorageError::of("write", path))`.
    pub fn of(operation: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> StorageError {
        move |source| StorageError { operation, path: path.into(), source }
    }

    /// Converts the error so that [`is_shortage`] returns false for it, which tells the caller not to retry.
    /// Use this when an operation failed halfway and has already changed the log.
    pub(crate) fn lasting(self) -> StorageError {
        let source = if is_shortage(&self) { io::Error::other(self.source.to_string()) } else { self.source };
        StorageError { source, ..self }
    }

    /// If this error says that a segment's `.log` file does not exist, returns the base offset of that
    /// segment.
    pub fn missing_segment(&self) -> Option<i64> {
        let (kind, base_offset) = FileKind::parse(self.path.file_name()?.to_str()?)?;
        (kind == FileKind::Log && self.source.kind() == io::ErrorKind::NotFound).then_some(base_offset)
    }

    /// Whether the disk is full, or a quota or file size limit was hit.
    pub fn is_disk_full(&self) -> bool {
        matches!(
            self.source.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge
        )
    }
}

/// The open file cache closed a file, which was then deleted before it could be reopened.
#[derive(Debug, thiserror::Error)]
#[error("the file was deleted while it was closed to stay within the open file limit")]
pub(crate) struct Closed;

/// Whether an operation failed because the process ran out of file descriptors or memory. The disk is fine,
/// the log is unchanged, and a retry may succeed.
pub fn is_shortage(error: &(dyn Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.filter_map(|error| error.downcast_ref::<io::Error>()).any(|error| {
        matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM))
            || error.get_ref().is_some_and(|inner| inner.is::<Closed>() || inner.is::<Shortage>())
    })
}

/// Whether the shortage is that of a [claim](protocol::memory::Claim), which is usual on a small node.
pub fn is_memory_shortage(error: &(dyn Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    causes
        .filter_map(|error| error.downcast_ref::<io::Error>()?.get_ref())
        .any(|inner| inner.is::<Shortage>())
}

/// Why a read returns no data.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// IO error: take the directory offline (KAFKA_STORAGE_ERROR).
    #[error(transparent)]
    Io(#[from] StorageError),
    /// The offset is below the log start or above the log end (OFFSET_OUT_OF_RANGE).
    #[error("offset {offset} is outside of {log_start_offset} to {log_end_offset}")]
    OutOfRange {
        /// The offset of the request.
        offset: i64,
        /// The first offset of the log.
        log_start_offset: i64,
        /// The offset that the next record gets.
        log_end_offset: i64,
    },
    /// The stored bytes of these offsets have changed (CORRUPT_MESSAGE).
    #[error("the records at offsets {} to {} are damaged", .0.start, .0.end - 1)]
    Damaged(Range<i64>),
    /// A segment cannot be interpreted, because it is damaged or has invalid records (CORRUPT_MESSAGE).
    #[error("segment {base_offset} is corrupt at position {position}")]
    Corrupt {
        /// The base offset of the segment.
        base_offset: i64,
        /// The byte position of the damage in the segment's `.log` file.
        position: u64,
    },
}

impl ReadError {
    /// The error code for the response.
    pub fn code(&self) -> ErrorCode {
        match self {
            ReadError::Io(_) => ErrorCode::KAFKA_STORAGE_ERROR,
            ReadError::OutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
            ReadError::Damaged(_) | ReadError::Corrupt { .. } => ErrorCode::CORRUPT_MESSAGE,
        }
    }
}
