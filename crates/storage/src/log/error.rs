//! Why a log cannot be opened, and why nothing is appended.

use std::path::PathBuf;

use protocol::ErrorCode;

use crate::error::StorageError;
use crate::producer_state::ProducerError;

/// Why a log could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// IO error: take the directory offline.
    #[error(transparent)]
    Io(#[from] StorageError),
    /// Bytes that were on the disk are missing, in a log that must not lose anything
    /// ([`crate::OpenArgs::durable_end`]). Nothing was changed.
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
    /// The folder has an entry that cannot be part of a replica log.
    #[error("{path}: {reason}")]
    NotALog {
        /// The folder or file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

/// Why nothing was appended.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// IO error: nothing was acknowledged. The caller takes the directory offline (KAFKA_STORAGE_ERROR).
    #[error(transparent)]
    Io(#[from] StorageError),
    /// An earlier sync failed. Only a restart helps, since it reads the bytes that are really on the
    /// disk (KAFKA_STORAGE_ERROR).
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
    /// In an append as follower, offsets do not increase or begin below the log end (UNKNOWN_SERVER_ERROR).
    #[error("offset {found} where at least {expected} was expected")]
    OffsetOrder {
        /// Smallest offset that is allowed here.
        expected: i64,
        /// Offset of the batch.
        found: i64,
    },
    /// The bytes are not whole batches (CORRUPT_MESSAGE).
    #[error("malformed batch: {0}")]
    Malformed(String),
    /// A producer's epoch, sequence or transaction does not fit.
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
