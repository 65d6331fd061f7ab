//! Parses, validates, patches and builds record batches in format version 2.
//!
//! ```text
//!   0 base offset      8 length      12 leader epoch   16 magic   17 CRC-32C of everything from 21 on
//!  21 attributes      23 last offset delta             27 base timestamp         35 max timestamp
//!  43 producer id     51 producer epoch                53 base sequence          57 record count
//!  61 records, compressed as one blob if the attributes name a codec
//! ```
//!
//! The CRC does not cover the base offset or the leader epoch, so a leader can set both without recomputing
//! it.
//!
//! Invariants: nothing here copies or allocates, except the builders and the methods of [`RawBatch`] that
//! open compressed or old records. No length or count is trusted before the bytes are there. Messages of the
//! formats 0 and 1 are read like batches, but never written to a log (KIP-724). [`message_set`] converts them
//! for old clients.
//! Source: Kafka's `DefaultRecordBatch`, `ByteBufferLogInputStream`.

mod builder;
mod checksum;
pub mod control;
mod legacy;
pub mod message_set;
mod record;
mod stream;
mod varint;

pub use builder::{BatchBuilder, BatchCopier, CopyError};
pub use checksum::Checksum;
pub use record::{
    HeaderRef, Headers, RecordData, RecordFormatError, RecordRef, RecordSkim, Records, put_record,
    record_size, take_record,
};
pub use stream::{RecordSink, RecordStream, RecordStreamError};
pub use varint::{put_varint, put_varlong, varint_size, varlong_size};

use crate::compress::{self, Codec, DecompressError, LOG_RATIO, max_decompressed};
use crate::memory;

/// Bytes before the records.
pub const HEADER_SIZE: usize = 61;
/// Bytes that the length field does not count: the length field itself and the base offset.
pub const LENGTH_OVERHEAD: usize = 12;
/// Bytes from which the size and the magic of a batch of any format can be read.
pub const PREFIX_SIZE: usize = 17;
/// Bytes of the smallest batch of any format.
pub const MIN_SIZE: usize = LENGTH_OVERHEAD + MIN_LENGTH as usize;
/// Smallest valid value of the length field, in any format.
const MIN_LENGTH: i32 = 14;
/// The format that this crate writes.
pub const MAGIC: i8 = 2;

/// No producer id.
pub const NO_PRODUCER_ID: i64 = -1;
/// No producer epoch.
pub const NO_PRODUCER_EPOCH: i16 = -1;
/// No sequence number.
pub const NO_SEQUENCE: i32 = -1;
/// No timestamp.
pub const NO_TIMESTAMP: i64 = -1;
/// No leader epoch.
pub const NO_LEADER_EPOCH: i32 = -1;

const AT_LENGTH: usize = 8;
const AT_LEADER_EPOCH: usize = 12;
const AT_MAGIC: usize = 16;
const AT_CRC: usize = 17;
const AT_ATTRIBUTES: usize = 21;
const AT_MAX_TIMESTAMP: usize = 35;
const AT_PRODUCER_ID: usize = 43;
const AT_PRODUCER_EPOCH: usize = 51;
const AT_BASE_SEQUENCE: usize = 53;

const CODEC_MASK: i16 = 0x07;
const LOG_APPEND_TIME: i16 = 0x08;
const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;
const DELETE_HORIZON: i16 = 0x40;

/// What is wrong with the bytes of a batch. The error code is CORRUPT_MESSAGE, except for `Legacy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// There are fewer bytes than a header has.
    #[error("record batch is corrupt: {0} bytes are fewer than its header")]
    TooShort(usize),
    /// The length field is too small for any batch, or for this format.
    #[error("record batch is corrupt: its size field says {0}")]
    Size(i32),
    /// The format does not exist.
    #[error("record batch is corrupt: its magic is {0}")]
    Magic(i8),
    /// A batch of format 0 or 1, in a place where only format 2 is allowed.
    #[error("record batch has the old format {0}")]
    Legacy(i8),
    /// The checksum does not match the data.
    #[error("record is corrupt (stored crc = {stored}, computed crc = {computed})")]
    Crc {
        /// The stored checksum.
        stored: u32,
        /// The checksum of the bytes.
        computed: u32,
    },
}

/// Which clock the timestamps of a batch come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TimestampType {
    /// The clock of the producer.
    #[default]
    CreateTime,
    /// The clock of the leader. The whole batch has one timestamp, its max timestamp.
    LogAppendTime,
}

/// The header of a batch. A message of format 0 or 1 is presented as a batch of one record, without a leader
/// epoch or a producer. For compressed messages, see [`BatchHeader::is_wrapper`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Bytes of the batch after this field.
    pub batch_length: i32,
    /// Epoch of the leader that appended the batch, -1 if unknown.
    pub partition_leader_epoch: i32,
    /// The format: 0, 1 or 2.
    pub magic: i8,
    /// CRC-32C of the bytes from the attributes on. The old formats have a CRC-32.
    pub crc: u32,
    /// The codec and the flags.
    pub attributes: i16,
    /// Last offset minus base offset. Compaction does not change it.
    pub last_offset_delta: i32,
    /// The base for the timestamp deltas of the records (ms). If the batch has a delete horizon, this is the
    /// horizon.
    pub base_timestamp: i64,
    /// Largest timestamp, or the time of the append (ms).
    pub max_timestamp: i64,
    /// The producer, -1 if it is neither idempotent nor transactional.
    pub producer_id: i64,
    /// The producer's epoch, -1 if there is no producer id.
    pub producer_epoch: i16,
    /// Sequence number of the first record, -1 if there is none.
    pub base_sequence: i32,
    /// Number of records.
    pub records_count: i32,
}

impl BatchHeader {
    /// Reads the header at the front of `bytes`, in any format. The records need not be there:
    /// [`HEADER_SIZE`] bytes are enough, or the whole batch if it is shorter.
    #[inline]
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        match Self::parse_current(bytes) {
            Err(BatchError::Legacy(magic)) => legacy::header(bytes, magic),
            parsed => parsed,
        }
    }

    /// Like [`BatchHeader::parse`], but the old formats are an error.
    #[inline]
    pub fn parse_current(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        if bytes.len() < HEADER_SIZE {
            if bytes.len() >= PREFIX_SIZE {
                let (_, magic) = prefix(bytes)?;
                if magic != MAGIC {
                    return Err(BatchError::Legacy(magic));
                }
            }
            return Err(BatchError::TooShort(bytes.len()));
        }

        let (size, magic) = prefix(bytes)?;
        if magic != MAGIC {
            return Err(BatchError::Legacy(magic));
        }
        let batch_length = i32_at(bytes, AT_LENGTH);
        if size < HEADER_SIZE {
            return Err(BatchError::Size(batch_length));
        }

        Ok(BatchHeader {
            base_offset: i64_at(bytes, 0),
            batch_length,
            partition_leader_epoch: i32_at(bytes, AT_LEADER_EPOCH),
            magic,
            crc: i32_at(bytes, AT_CRC).cast_unsigned(),
            attributes: i16_at(bytes, AT_ATTRIBUTES),
            last_offset_delta: i32_at(bytes, 23),
            base_timestamp: i64_at(bytes, 27),
            max_timestamp: i64_at(bytes, AT_MAX_TIMESTAMP),
            producer_id: i64_at(bytes, AT_PRODUCER_ID),
            producer_epoch: i16_at(bytes, AT_PRODUCER_EPOCH),
            base_sequence: i32_at(bytes, AT_BASE_SEQUENCE),
            records_count: i32_at(bytes, 57),
        })
    }

    /// Bytes of the whole batch.
    pub fn size(&self) -> usize {
        LENGTH_OVERHEAD + self.batch_length.max(0).cast_unsigned() as usize
    }

    /// Offset of the last record.
    pub fn last_offset(&self) -> i64 {
        self.base_offset.wrapping_add(i64::from(self.last_offset_delta))
    }

    /// Offset after the last record.
    pub fn next_offset(&self) -> i64 {
        self.last_offset().wrapping_add(1)
    }

    /// How the records are compressed; `None` if the codec's number is unknown.
    pub fn codec(&self) -> Option<Codec> {
        Codec::from_id(self.codec_id() as u8)
    }

    /// The number of the codec.
    pub fn codec_id(&self) -> i16 {
        self.attributes & CODEC_MASK
    }

    /// Whether this is a compressed message of format 0 or 1. Its header has only its last offset, which
    /// stands in for the base offset. [`RawBatch::exact_header`] finds the real one, and the number of
    /// records.
    pub fn is_wrapper(&self) -> bool {
        self.magic < MAGIC && self.codec_id() != 0
    }

    /// The type of the records' timestamps.
    pub fn timestamp_type(&self) -> TimestampType {
        if self.attributes & LOG_APPEND_TIME == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Whether the batch belongs to a transaction. Transaction markers do too.
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL != 0
    }

    /// Whether the batch holds control records.
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// The time (ms) from which compaction may remove the tombstones and markers in the batch (KIP-534).
    pub fn delete_horizon_ms(&self) -> Option<i64> {
        (self.attributes & DELETE_HORIZON != 0).then_some(self.base_timestamp)
    }

    /// Whether an idempotent or transactional producer sent the batch.
    pub fn has_producer_id(&self) -> bool {
        self.producer_id > NO_PRODUCER_ID
    }

    /// Sequence number of the last record, -1 if there is none.
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence == NO_SEQUENCE {
            NO_SEQUENCE
        } else {
            increment_sequence(self.base_sequence, self.last_offset_delta)
        }
    }

    /// The timestamp of a record in this batch (ms).
    pub fn timestamp_of(&self, record: &RecordRef<'_>) -> i64 {
        self.timestamp_of_delta(record.timestamp_delta)
    }

    /// The timestamp of a record with this timestamp delta (ms).
    pub fn timestamp_of_delta(&self, timestamp_delta: i64) -> i64 {
        match self.timestamp_type() {
            TimestampType::CreateTime => self.base_timestamp.wrapping_add(timestamp_delta),
            TimestampType::LogAppendTime => self.max_timestamp,
        }
    }
}

/// Adds to a sequence number, wrapping around to 0 after 2^31-1.
pub fn increment_sequence(sequence: i32, increment: i32) -> i32 {
    if sequence > i32::MAX.wrapping_sub(increment) {
        increment.wrapping_sub(i32::MAX.wrapping_sub(sequence)).wrapping_sub(1)
    } else {
        sequence.wrapping_add(increment)
    }
}

/// Subtracts from a sequence number. The inverse of [`increment_sequence`].
pub fn decrement_sequence(sequence: i32, decrement: i32) -> i32 {
    if sequence < decrement {
        i32::MAX.wrapping_sub(decrement.wrapping_sub(sequence)).wrapping_add(1)
    } else {
        sequence.wrapping_sub(decrement)
    }
}

/// A whole batch of any format. It refers to the bytes and does not copy them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RawBatch<'a> {
    /// Position of the batch in the buffer passed to [`batches`].
    pub position: usize,
    /// The bytes of the batch.
    pub bytes: &'a [u8],
}

impl<'a> RawBatch<'a> {
    /// The format: 0, 1 or 2.
    pub fn magic(&self) -> i8 {
        self.bytes[AT_MAGIC].cast_signed()
    }

    /// Reads the header.
    #[inline]
    pub fn header(&self) -> Result<BatchHeader, BatchError> {
        BatchHeader::parse(self.bytes)
    }

    /// Like [`RawBatch::header`], but a wrapper is decompressed to find its base offset and the number of its
    /// records. If that fails, its header stays as it is: a broker can still store and serve it.
    pub fn exact_header(&self) -> Result<BatchHeader, BatchError> {
        let header = self.header()?;
        if !header.is_wrapper() {
            return Ok(header);
        }

        let (mut first_delta, mut records_count) = (0, 0);
        let limit = max_decompressed(self.bytes.len(), LOG_RATIO);
        let count = |offset_delta: i32, _, _: &RecordData<'_>| {
            first_delta = offset_delta.min(first_delta);
            records_count += 1;
        };
        // A log's offsets must not depend on how much memory is free.
        let opened = memory::essential(|| legacy::each_record(&header, self.bytes, limit, count));

        let base_offset = header.base_offset.wrapping_add(first_delta.into());
        let exact = BatchHeader { base_offset, last_offset_delta: -first_delta, records_count, ..header };
        Ok(if opened.is_ok() { exact } else { header })
    }

    /// The records of an uncompressed batch; `None` if it is compressed or of an old format.
    pub fn records(&self) -> Option<Records<'a>> {
        let header = BatchHeader::parse_current(self.bytes).ok()?;
        (header.codec() == Some(Codec::None))
            .then(|| Records::new(header.records_count, &self.bytes[HEADER_SIZE..]))
    }

    /// The records of any batch, with deltas relative to [`RawBatch::header`]. Compressed records are
    /// decompressed into
    /// `scratch`, at most `limit` bytes. Records of the old formats are converted into `scratch`.
    pub fn open_records<'s>(
        &self,
        limit: usize,
        scratch: &'s mut Vec<u8>,
    ) -> Result<Records<'s>, OpenRecordsError>
    where
        'a: 's,
    {
        let header = self.header()?;
        if header.magic < MAGIC {
            scratch.clear();
            let count = legacy::convert(&header, self.bytes, limit, scratch)?;
            return Ok(Records::new(count, scratch));
        }

        let body = &self.bytes[HEADER_SIZE..];
        let codec = header.codec().ok_or(DecompressError::Unsupported(header.codec_id()))?;
        if codec == Codec::None {
            return Ok(Records::new(header.records_count, body));
        }

        scratch.clear();
        compress::decompress_into(codec, body, limit, scratch)?;
        Ok(Records::new(header.records_count, scratch))
    }
}

/// Why the records of a batch cannot be listed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenRecordsError {
    /// The header is wrong.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The records cannot be decompressed.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
}

/// Iterates over the whole batches in `bytes`. An incomplete batch at the end is left out, see
/// [`Batches::trailing`]. Checks sizes and magic, but not the CRCs. Ends after an error.
pub fn batches(bytes: &[u8]) -> Batches<'_> {
    Batches { bytes, position: 0, failed: false }
}

/// See [`batches`].
#[derive(Debug, Clone)]
pub struct Batches<'a> {
    bytes: &'a [u8],
    position: usize,
    failed: bool,
}

impl Batches<'_> {
    /// Where the next batch begins.
    pub fn position(&self) -> usize {
        self.position
    }

    /// Number of bytes that were not returned yet. After the last batch these are the bytes of an incomplete
    /// one.
    pub fn trailing(&self) -> usize {
        self.bytes.len() - self.position
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<RawBatch<'a>, BatchError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let rest = &self.bytes[self.position..];
        match batch_size(rest) {
            Ok(Some(size)) if size <= rest.len() => {
                let batch = RawBatch { position: self.position, bytes: &rest[..size] };
                self.position += size;
                Some(Ok(batch))
            }
            Ok(_) => None,
            Err(error) => {
                self.failed = true;
                Some(Err(error))
            }
        }
    }
}

/// The size of the batch at the front of `bytes`; `None` if there are fewer than [`PREFIX_SIZE`] bytes.
#[inline]
pub fn batch_size(bytes: &[u8]) -> Result<Option<usize>, BatchError> {
    if bytes.len() >= LENGTH_OVERHEAD {
        let length = i32_at(bytes, AT_LENGTH);
        if length < MIN_LENGTH {
            return Err(BatchError::Size(length));
        }
    }
    if bytes.len() < PREFIX_SIZE {
        return Ok(None);
    }
    prefix(bytes).map(|(size, _)| Some(size))
}

/// Reads size and magic. `bytes` must have at least [`PREFIX_SIZE`] bytes.
#[inline]
fn prefix(bytes: &[u8]) -> Result<(usize, i8), BatchError> {
    let length = i32_at(bytes, AT_LENGTH);
    if length < MIN_LENGTH {
        return Err(BatchError::Size(length));
    }
    let magic = bytes[AT_MAGIC].cast_signed();
    if !(0..=MAGIC).contains(&magic) {
        return Err(BatchError::Magic(magic));
    }
    Ok((LENGTH_OVERHEAD + length.cast_unsigned() as usize, magic))
}

/// Checks the CRC of a batch. `batch` must be exactly one whole batch.
pub fn verify_crc(batch: &[u8]) -> Result<(), BatchError> {
    let header = BatchHeader::parse(batch)?;
    if header.size() != batch.len() {
        return Err(BatchError::Size(header.batch_length));
    }
    let computed = if header.magic == MAGIC { compute_crc(batch) } else { legacy::compute_crc(batch) };
    if computed == header.crc { Ok(()) } else { Err(BatchError::Crc { stored: header.crc, computed }) }
}

/// Computes the CRC-32C that a batch should have.
///
/// Panics if `batch` is shorter than a header.
pub fn compute_crc(batch: &[u8]) -> u32 {
    crc32c::crc32c(&batch[AT_ATTRIBUTES..])
}

/// Sets the base offset. The CRC stays valid.
///
/// Panics if `batch` is shorter than a header. The other `patch` functions do so too.
pub fn patch_base_offset(batch: &mut [u8], base_offset: i64) {
    batch[..8].copy_from_slice(&base_offset.to_be_bytes());
}

/// Sets the leader epoch. The CRC stays valid.
pub fn patch_leader_epoch(batch: &mut [u8], leader_epoch: i32) {
    batch[AT_LEADER_EPOCH..AT_LEADER_EPOCH + 4].copy_from_slice(&leader_epoch.to_be_bytes());
}

/// Sets the producer id, its epoch and the first sequence number, and updates the CRC.
pub fn patch_producer(batch: &mut [u8], producer_id: i64, producer_epoch: i16, base_sequence: i32) {
    batch[AT_PRODUCER_ID..AT_PRODUCER_ID + 8].copy_from_slice(&producer_id.to_be_bytes());
    batch[AT_PRODUCER_EPOCH..AT_PRODUCER_EPOCH + 2].copy_from_slice(&producer_epoch.to_be_bytes());
    batch[AT_BASE_SEQUENCE..AT_BASE_SEQUENCE + 4].copy_from_slice(&base_sequence.to_be_bytes());
    patch_crc(batch);
}

/// Sets the timestamp type and the max timestamp. If that changes anything, it updates the CRC and returns
/// true.
pub fn patch_max_timestamp(batch: &mut [u8], timestamp_type: TimestampType, max_timestamp: i64) -> bool {
    let old = i16_at(batch, AT_ATTRIBUTES);
    let new = match timestamp_type {
        TimestampType::CreateTime => old & !LOG_APPEND_TIME,
        TimestampType::LogAppendTime => old | LOG_APPEND_TIME,
    };
    if old == new && i64_at(batch, AT_MAX_TIMESTAMP) == max_timestamp {
        return false;
    }

    // Unknown bits are cleared. Kafka does the same, because it writes only the attributes that it knows.
    let new = new & (CODEC_MASK | LOG_APPEND_TIME | TRANSACTIONAL | CONTROL | DELETE_HORIZON);
    batch[AT_ATTRIBUTES..AT_ATTRIBUTES + 2].copy_from_slice(&new.to_be_bytes());
    batch[AT_MAX_TIMESTAMP..AT_MAX_TIMESTAMP + 8].copy_from_slice(&max_timestamp.to_be_bytes());
    patch_crc(batch);
    true
}

/// Removes the delete horizon of a batch of `size` bytes. The base timestamp stays, because the records refer
/// to it.
///
/// `header` need not be followed by the records. The CRC is adjusted rather than computed, so a damaged batch
/// stays damaged.
pub fn clear_delete_horizon(header: &mut [u8; HEADER_SIZE], size: usize) {
    let before = compute_crc(header);
    let attributes = i16_at(header, AT_ATTRIBUTES) & !DELETE_HORIZON;
    header[AT_ATTRIBUTES..AT_ATTRIBUTES + 2].copy_from_slice(&attributes.to_be_bytes());

    // A CRC is linear, so the effect of a change does not depend on the bytes that follow, only on their
    // number.
    let change = crc32c::crc32c_combine(before ^ compute_crc(header), 0, size - HEADER_SIZE);
    let crc = i32_at(header, AT_CRC).cast_unsigned() ^ change;
    header[AT_CRC..AT_CRC + 4].copy_from_slice(&crc.to_be_bytes());
}

/// Computes and sets the CRC.
pub fn patch_crc(batch: &mut [u8]) {
    let crc = compute_crc(batch);
    batch[AT_CRC..AT_CRC + 4].copy_from_slice(&crc.to_be_bytes());
}

#[inline]
fn i16_at(bytes: &[u8], at: usize) -> i16 {
    i16::from_be_bytes([bytes[at], bytes[at + 1]])
}

#[inline]
fn i32_at(bytes: &[u8], at: usize) -> i32 {
    i32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

#[inline]
fn i64_at(bytes: &[u8], at: usize) -> i64 {
    let mut field = [0; 8];
    field.copy_from_slice(&bytes[at..at + 8]);
    i64::from_be_bytes(field)
}

#[cfg(test)]
mod tests;
