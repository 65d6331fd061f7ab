//! Record batches of the metadata log: magic 2, uncompressed, without a producer, all timestamps equal.
//!
//! A batch is atomic. Every batch that this module returns has a verified CRC, and a follower appends only
//! such batches.

use bytes::{Bytes, BytesMut};
use protocol::batch::{self, BatchBuilder, BatchHeader, RawBatch};

/// Size of the largest batch in the metadata log.
pub const MAX_BATCH_BYTES: usize = 8 * 1024 * 1024;

/// Why bytes are not a valid part of a metadata log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The bytes are not a batch, or are corrupted.
    #[error(transparent)]
    Batch(#[from] batch::BatchError),
    /// A batch does not begin at the offset where the previous one ended.
    #[error("batch at offset {found} where {expected} was expected")]
    Gap {
        /// The offset that should come next.
        expected: i64,
        /// The base offset of the batch.
        found: i64,
    },
    /// The epoch of a batch is above the current epoch, or below that of the previous batch.
    #[error("batch at offset {base_offset} is of epoch {epoch}")]
    Epoch {
        /// Base offset of the batch.
        base_offset: i64,
        /// The epoch of the batch.
        epoch: i32,
    },
    /// The records of a control batch cannot be read.
    #[error("malformed control record in the batch at offset {base_offset}")]
    ControlRecord {
        /// Base offset of the batch.
        base_offset: i64,
    },
}

/// The key and the value of a record that is written.
pub type KeyValue = (Option<Bytes>, Bytes);

/// The key and the value of a record that was read. Null is an empty slice.
pub type KeyValueRef<'a> = (&'a [u8], &'a [u8]);

/// Encodes `records` as one batch that starts at `base_offset`.
pub fn encode(
    base_offset: i64,
    epoch: i32,
    timestamp_ms: i64,
    control: bool,
    records: &[KeyValue],
) -> BytesMut {
    let mut builder = BatchBuilder::new(base_offset).leader_epoch(epoch);
    if control {
        builder = builder.control();
    }
    for (key, value) in records {
        builder.push_pair(timestamp_ms, key.as_deref(), Some(value));
    }
    builder.build()
}

/// A complete batch within a larger buffer.
#[derive(Debug, Clone, Copy)]
pub struct Batch<'a> {
    raw: RawBatch<'a>,
    header: BatchHeader,
}

impl<'a> Batch<'a> {
    /// The offset of the first record.
    pub fn base_offset(&self) -> i64 {
        self.header.base_offset
    }

    /// The offset after the last record.
    pub fn next_offset(&self) -> i64 {
        self.header.next_offset()
    }

    /// The epoch of the leader that wrote the batch.
    pub fn epoch(&self) -> i32 {
        self.header.partition_leader_epoch
    }

    /// The time at which the batch was appended, in ms.
    pub fn max_timestamp_ms(&self) -> i64 {
        self.header.max_timestamp
    }

    /// Whether the batch has control records.
    pub fn is_control(&self) -> bool {
        self.header.is_control()
    }

    /// The whole batch.
    pub fn bytes(&self) -> &'a [u8] {
        self.raw.bytes
    }

    /// The keys and values, in order. Batches of the metadata log are never compressed.
    pub fn records(&self) -> Result<Vec<KeyValueRef<'a>>, BatchError> {
        let error = BatchError::ControlRecord { base_offset: self.base_offset() };
        let pair =
            |record: batch::RecordRef<'a>| (record.key.unwrap_or_default(), record.value.unwrap_or_default());
        let records = self.raw.records().ok_or(error)?;
        records.map(|record| record.map(pair).map_err(|_| error)).collect()
    }
}

/// Iterates over the complete batches in `input`, verifying each CRC. A partial batch at the end is ignored,
/// since a Fetch response may end with one.
pub fn batches(input: &[u8]) -> impl Iterator<Item = Result<Batch<'_>, BatchError>> {
    batch::batches(input).map(|raw| {
        let raw = raw?;
        batch::verify_crc(raw.bytes)?;
        Ok(Batch { raw, header: BatchHeader::parse_current(raw.bytes)? })
    })
}
