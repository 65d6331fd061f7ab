//! Validation errors, and the individual records that caused them.

use protocol::ErrorCode;
use protocol::batch::{BatchError, OpenRecordsError, RecordFormatError, RecordStreamError};
use protocol::compress::DecompressError;

use crate::names::TopicPartition;

/// The maximum number of records that an error message lists.
const NAMED_RECORDS: usize = 3;
/// The maximum number of records that a response lists. Each entry is many times larger than a small record.
const LISTED_RECORDS: usize = 100;

/// Why an append was rejected. None of its records are appended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValidateError {
    /// The bytes are not a batch, or the CRC does not match (CORRUPT_MESSAGE).
    #[error(transparent)]
    Batch(BatchError),
    /// The batch as a whole is invalid (INVALID_RECORD).
    #[error("{0}")]
    Invalid(String),
    /// The records are malformed, or their number differs from the count in the header (INVALID_RECORD).
    #[error(transparent)]
    Format(#[from] RecordFormatError),
    /// Individual records are invalid (INVALID_TIMESTAMP if any timestamp is wrong, otherwise
    /// INVALID_RECORD).
    #[error("{message}")]
    Records {
        /// The error code.
        code: ErrorCode,
        /// For `error_message` in the response.
        message: String,
        /// For `record_errors` in the response (Produce 8 and later).
        errors: Vec<RecordError>,
    },
    /// A batch is larger than `max.message.bytes` (MESSAGE_TOO_LARGE).
    #[error(
        "The record batch size in the append is {size} bytes which exceeds the maximum configured value of {limit}."
    )]
    TooLarge {
        /// Bytes of the batch.
        size: usize,
        /// `max.message.bytes`.
        limit: usize,
    },
    /// Zstandard in a Produce request before version 7 (UNSUPPORTED_COMPRESSION_TYPE).
    #[error("Produce requests with version {0} are not allowed to use ZStandard compression")]
    UnsupportedCompression(i16),
    /// The records cannot be decompressed. Kafka has no specific error code for this, so it is reported as
    /// UNKNOWN_SERVER_ERROR. If the decompressed size exceeds the limit, it is reported as MESSAGE_TOO_LARGE
    /// instead, which makes the producer split the batch.
    #[error("Failed to decompress record stream: {0}")]
    Decompress(#[from] DecompressError),
}

impl ValidateError {
    /// The error code for the Produce response.
    pub fn code(&self) -> ErrorCode {
        match self {
            ValidateError::Batch(_) => ErrorCode::CORRUPT_MESSAGE,
            ValidateError::Invalid(_) | ValidateError::Format(_) => ErrorCode::INVALID_RECORD,
            ValidateError::Records { code, .. } => *code,
            ValidateError::TooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
            ValidateError::UnsupportedCompression(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            ValidateError::Decompress(DecompressError::TooLarge(_) | DecompressError::NoMemory(_)) => {
                ErrorCode::MESSAGE_TOO_LARGE
            }
            ValidateError::Decompress(_) => ErrorCode::UNKNOWN_SERVER_ERROR,
        }
    }

    /// The first rejected records, with their indexes in the batch.
    pub fn record_errors(&self) -> &[RecordError] {
        match self {
            ValidateError::Records { errors, .. } => errors,
            _ => &[],
        }
    }
}

impl From<BatchError> for ValidateError {
    fn from(error: BatchError) -> Self {
        match error {
            BatchError::Legacy(magic) => invalid(format!("Batch magic {magic} is not supported")),
            error => ValidateError::Batch(error),
        }
    }
}

impl From<RecordStreamError> for ValidateError {
    fn from(error: RecordStreamError) -> Self {
        match error {
            RecordStreamError::Record(error) => error.into(),
            RecordStreamError::Decompress(error) => error.into(),
        }
    }
}

impl From<OpenRecordsError> for ValidateError {
    fn from(error: OpenRecordsError) -> Self {
        match error {
            OpenRecordsError::Batch(error) => error.into(),
            OpenRecordsError::Decompress(error) => error.into(),
        }
    }
}

pub(super) fn invalid(message: String) -> ValidateError {
    ValidateError::Invalid(message)
}

/// A rejected record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordError {
    /// Its index in the batch.
    pub batch_index: i32,
    /// Why it was rejected.
    pub problem: RecordProblem,
}

/// Why a record was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordProblem {
    /// The record has no key, but the topic is compacted.
    NoKey,
    /// The record has this offset delta, which is not its index in the batch.
    OffsetDelta(i32),
    /// The timestamp is outside of the range that the topic allows (all in ms).
    Timestamp {
        /// Timestamp of the record.
        timestamp: i64,
        /// Offset of the record as the client sent it.
        offset: i64,
        /// The smallest allowed timestamp.
        earliest: i64,
        /// The largest allowed timestamp.
        latest: i64,
    },
    /// The producer set the timestamp type to LogAppendTime.
    TimestampType {
        /// Offset of the record as the client sent it.
        offset: i64,
    },
}

impl RecordError {
    /// For `batch_index_error_message` in the response.
    pub fn message(&self, topic_partition: &TopicPartition) -> String {
        match self.problem {
            RecordProblem::NoKey => format!(
                "Compacted topic cannot accept message without key in topic partition {topic_partition}"
            ),
            RecordProblem::OffsetDelta(delta) => format!(
                "The offset delta of a record for {topic_partition} is {delta}, but must be its index {}",
                self.batch_index
            ),
            RecordProblem::Timestamp { timestamp, offset, earliest, latest } => format!(
                "Timestamp {timestamp} of message with offset {offset} is out of range. \
                 The timestamp should be within [{earliest}, {latest}]"
            ),
            RecordProblem::TimestampType { offset } => format!(
                "Invalid timestamp type in message with offset {offset}. \
                 Producer should not set timestamp type to LogAppendTime."
            ),
        }
    }
}

/// Collects the rejected records of a batch.
#[derive(Debug, Default)]
pub(super) struct Problems {
    listed: Vec<RecordError>,
    count: usize,
    has_wrong_timestamp: bool,
}

impl Problems {
    #[cold]
    pub(super) fn push(&mut self, batch_index: i32, problem: RecordProblem) {
        self.count += 1;
        self.has_wrong_timestamp |=
            matches!(problem, RecordProblem::Timestamp { .. } | RecordProblem::TimestampType { .. });
        if self.listed.len() < LISTED_RECORDS {
            self.listed.push(RecordError { batch_index, problem });
        }
    }

    pub(super) fn into_result(self, topic_partition: &TopicPartition) -> Result<(), ValidateError> {
        let Problems { listed: errors, count, has_wrong_timestamp } = self;
        if errors.is_empty() {
            return Ok(());
        }

        // A timestamp problem takes precedence, because it has its own error code.
        if has_wrong_timestamp {
            let message = "One or more records have been rejected due to invalid timestamp".into();
            return Err(ValidateError::Records { code: ErrorCode::INVALID_TIMESTAMP, message, errors });
        }

        let named: Vec<_> = errors
            .iter()
            .take(NAMED_RECORDS)
            .map(|error| {
                let message = error.message(topic_partition);
                format!("RecordError(batchIndex={}, message='{message}')", error.batch_index)
            })
            .collect();
        let message = format!(
            "One or more records have been rejected due to {count} record errors in total, \
             and only showing the first three errors at most: [{}]",
            named.join(", ")
        );
        Err(ValidateError::Records { code: ErrorCode::INVALID_RECORD, message, errors })
    }
}
