//! Errors from opening a log and from appending to it.

use std::path::PathBuf;

use protocol::ErrorCode;

use crate::error::StorageError;
use crate::producer_state::ProducerError;

/// Why a log could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// IO error. The caller takes the log directory offline.
    #[error(transparent)]
    Io(#[from] StorageError),
    /// Synced data is missing or damaged in a log that must not lose records
    /// ([`crate::OpenArgs::durable_end`]). No file was changed.
    #[error(
        "{path} is damaged or truncated at byte {position}: offset {first_offset} cannot be read; nothing was changed"
    )]
    Damaged {
        /// The segment.
        path: PathBuf,
        /// First bad byte.
        position: u64,
        /// First offset that is missing.
        first_offset: i64,
    },
    /// The directory contains an entry that cannot be part of a replica's log.
    #[error("{path}: {reason}")]
    NotALog {
        /// The directory or file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

/// Why an append failed.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// IO error: nothing was acknowledged. The caller takes the directory offline (KAFKA_STORAGE_ERROR).
    #[error(transparent)]
    Io(#[from] StorageError),
    /// An earlier sync failed (KAFKA_STORAGE_ERROR). The log rejects appends until a restart, when recovery
    /// finds out which records really reached the disk.
    #[error("the log rejects writes after a failed fsync: {0}")]
    Poisoned(String),
    /// All batches together are larger than `segment.bytes` (RECORD_LIST_TOO_LARGE).
    #[error("message batch size is {size} bytes, more than the segment size of {limit}")]
    TooLarge {
        /// Bytes of the batches.
        size: usize,
        /// `segment.bytes`.
        limit: u32,
    },
    /// The offsets of a follower's append do not increase, or start below the log end offset
    /// (UNKNOWN_SERVER_ERROR).
    #[error("offset {found} where at least {expected} was expected")]
    OffsetOrder {
        /// Smallest offset that is allowed here.
        expected: i64,
        /// Offset of the batch.
        found: i64,
    },
    /// The bytes are not a sequence of complete batches (CORRUPT_MESSAGE).
    #[error("malformed batch: {0}")]
    Malformed(String),
    /// The producer's epoch, sequence number or transaction state is invalid.
    #[error(transparent)]
    Producer(#[from] ProducerError),
}

impl AppendError {
    /// The error code for the Produce response.
    pub fn code(&self) -> ErrorCode {
        match self {
            AppendError::Io(_) | AppendError::Poisoned(_) => ErrorCode::KAFKA_STORAGE_ERROR,
            AppendError::TooLarge { .. } => ErrorCode::RECORD_LIST_TOO_LARGE,
            AppendError::OffsetOrder { .. } => ErrorCode::UNKNOWN_SERVER_ERROR,
            AppendError::Malformed(_) => ErrorCode::CORRUPT_MESSAGE,
            AppendError::Producer(error) => error.code(),
        }
    }
}
