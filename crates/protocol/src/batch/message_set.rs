//! Converts between record batches and the message sets (formats 0 and 1, see [`super::legacy`]) that old
//! clients use.
//!
//! Invariants:
//! - Every checksum is verified before a new one replaces it, and the codec is preserved.
//! - Up-conversion decompresses no more than the caller's limit.
//! - Down-conversion exceeds the caller's size limit by at most one batch, and stops converting a batch once
//!   that batch has produced `CHUNK_BYTES` of messages.
//!
//! Source: Kafka's `LogValidator` and `RecordsUtil.downConvert` in 3.9.

use bytes::{BufMut, BytesMut};

use super::{
    AT_LEADER_EPOCH, AT_LENGTH, BatchBuilder, BatchError, BatchHeader, LENGTH_OVERHEAD, LOG_APPEND_TIME,
    MAGIC, OpenRecordsError, RawBatch, RecordFormatError, TimestampType, batches, legacy, verify_crc,
};
use crate::ErrorCode;
use crate::compress::{self, Codec, DecompressError, LOG_RATIO, max_decompressed};
use crate::memory::{Claim, Shortage};

/// Down-conversion of a batch stops after producing this many bytes of uncompressed messages. The client
/// fetches the rest with its next request.
const CHUNK_BYTES: usize = 4 * 1024 * 1024;

/// Why records cannot be converted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConvertError {
    /// A size or a checksum is wrong.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The records cannot be decompressed.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// A record is malformed.
    #[error(transparent)]
    Record(#[from] RecordFormatError),
    /// A message breaks a rule of its format.
    #[error("{0}")]
    Invalid(&'static str),
    /// The message formats 0 and 1 do not support Zstandard.
    #[error("the message formats 0 and 1 cannot be compressed with zstd")]
    Zstd,
}

impl From<OpenRecordsError> for ConvertError {
    fn from(error: OpenRecordsError) -> Self {
        match error {
            OpenRecordsError::Batch(error) => error.into(),
            OpenRecordsError::Decompress(error) => error.into(),
        }
    }
}

impl From<Shortage> for ConvertError {
    fn from(shortage: Shortage) -> Self {
        Self::Decompress(shortage.into())
    }
}

impl ConvertError {
    /// Whether the conversion may succeed when more memory is free.
    pub fn is_shortage(&self) -> bool {
        matches!(self, Self::Decompress(DecompressError::NoMemory(_)))
    }

    /// Returns the error code for the partition.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Decompress(DecompressError::TooLarge(_) | DecompressError::NoMemory(_)) => {
                ErrorCode::MESSAGE_TOO_LARGE
            }
            Self::Batch(_) | Self::Decompress(_) | Self::Record(_) => ErrorCode::CORRUPT_MESSAGE,
            Self::Invalid(_) => ErrorCode::INVALID_RECORD,
            Self::Zstd => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        }
    }
}

/// Up-converts a producer's message set to one batch. Returns `None` if `set` is already in format 2.
///
/// Message offsets are ignored, because producers send arbitrary values. `limit` bounds the total
/// decompressed size of all wrapper messages. An incomplete message at the end is ignored, as in Kafka.
pub fn to_batch(set: &[u8], mut limit: usize) -> Result<Option<BytesMut>, ConvertError> {
    let first = batches(set).next().ok_or(ConvertError::Invalid("the message set is empty"))??.header()?;
    if first.magic == MAGIC {
        return Ok(None);
    }

    let mut builder = BatchBuilder::with_capacity(0, set.len());
    let (mut claim, mut is_compressed) = (Claim::new(), false);
    for message in batches(set) {
        let message = message?;
        let header = verified_header(message, first.magic)?;
        if header.timestamp_type() == TimestampType::LogAppendTime {
            // Only brokers may set LogAppendTime. Preserve the flag so that batch validation sees it.
            builder = builder.append_time(header.max_timestamp);
        }

        let content = legacy::content(&header, message.bytes)?;
        let codec = old_codec(&header)?;
        if codec == Codec::None {
            claim.cover(builder.size() + message.bytes.len())?;
            builder.push(header.max_timestamp, &content);
            continue;
        }

        (builder, is_compressed) = (builder.codec(codec, None), true);
        let inner = legacy::unpack(&header, codec, content.value.unwrap_or_default(), limit)?;
        limit = limit.saturating_sub(inner.len());
        claim.cover(builder.size() + inner.len())?;
        push_inner(&inner, header.magic, &mut builder)?;
    }

    // The same records compress to about the same size again.
    let compressed_bytes = if is_compressed { set.len() } else { 0 };
    Ok(Some(claim.allocate(builder.size() + compressed_bytes, || builder.build())?))
}

/// Appends the decompressed inner messages of a wrapper message to the batch.
fn push_inner(inner: &[u8], magic: i8, builder: &mut BatchBuilder) -> Result<(), ConvertError> {
    let mut messages = batches(inner);
    for message in messages.by_ref() {
        let message = message?;
        let header = verified_header(message, magic)?;
        if header.is_wrapper() {
            return Err(ConvertError::Invalid("a compressed message is nested in another one"));
        }
        builder.push(header.max_timestamp, &legacy::content(&header, message.bytes)?);
    }
    if inner.is_empty() || messages.trailing() > 0 {
        return Err(ConvertError::Invalid("a compressed message is empty or truncated"));
    }
    Ok(())
}

fn verified_header(message: RawBatch<'_>, magic: i8) -> Result<BatchHeader, ConvertError> {
    verify_crc(message.bytes)?;
    if message.magic() != magic {
        return Err(ConvertError::Invalid("the messages of a set have different formats"));
    }
    Ok(message.header()?)
}

fn old_codec(header: &BatchHeader) -> Result<Codec, ConvertError> {
    match header.codec() {
        Some(Codec::Zstd) => Err(ConvertError::Zstd),
        codec => Ok(codec.ok_or(DecompressError::Unsupported(header.codec_id()))?),
    }
}

/// A down-converted message set for a consumer.
#[derive(Debug)]
pub struct MessageSet {
    /// The messages. Headers and control records are left out.
    pub bytes: BytesMut,
    /// The offset at which to resume reading if the set is empty.
    pub next_offset: i64,
    /// The total uncompressed size of the records that were scanned, in bytes.
    pub opened_bytes: usize,
    claim: Claim,
}

/// Down-converts the batches of a log to the format `magic`, starting at `offset`. The result is limited to
/// `room` bytes, except that the first batch with records may exceed the limit. Conversion also stops after a
/// batch that was cut short at `CHUNK_BYTES`, or once the scanned records total `max(room, CHUNK_BYTES)`
/// bytes.
///
/// If a batch fails after some messages have been converted, those messages are returned. The consumer gets
/// the error when its fetch starts at the failing batch.
pub fn to_messages(log: &[u8], magic: i8, offset: i64, room: usize) -> Result<MessageSet, ConvertError> {
    let mut set =
        MessageSet { bytes: BytesMut::new(), next_offset: offset, opened_bytes: 0, claim: Claim::new() };
    let mut scratch = Vec::new();
    for batch in batches(log) {
        let before = set.bytes.len();
        match batch.map_err(ConvertError::from).and_then(|batch| set.push(batch, magic, &mut scratch)) {
            Err(error) if before == 0 => return Err(error),
            Ok(is_whole) if before == 0 || set.bytes.len() <= room => {
                if !is_whole || set.opened_bytes >= room.max(CHUNK_BYTES) {
                    break;
                }
            }
            _ => {
                set.bytes.truncate(before);
                break;
            }
        }
    }
    Ok(set)
}

impl MessageSet {
    /// Appends the records of a batch as messages. Returns false if conversion stopped early at
    /// [`CHUNK_BYTES`].
    fn push(&mut self, batch: RawBatch<'_>, magic: i8, scratch: &mut Vec<u8>) -> Result<bool, ConvertError> {
        let header = batch.header()?;
        let from = self.next_offset;
        self.next_offset = from.max(header.next_offset());
        verify_crc(batch.bytes)?;

        if header.is_control() || header.records_count == 0 {
            return Ok(true);
        }
        if header.magic <= magic {
            self.claim
                .allocate(self.bytes.len() + batch.bytes.len(), || self.bytes.put_slice(batch.bytes))?;
            return Ok(true);
        }

        let codec = old_codec(&header)?;
        let attributes = if magic == 0 { 0 } else { (header.attributes & LOG_APPEND_TIME) as u8 };
        let (mut messages, mut claim, mut is_whole) = (BytesMut::new(), Claim::new(), true);
        let mut wrapper = Message { magic, attributes, offset: 0, timestamp: -1, key: None, value: None };
        // In a wrapper of format 1, offsets are relative to the first message.
        let mut base = (codec == Codec::None || magic == 0).then_some(0);

        for record in batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), scratch)? {
            let record = record?;
            self.opened_bytes += record.size;
            let offset = header.base_offset.wrapping_add(record.offset_delta.into());
            if offset < from {
                continue;
            }
            if messages.len() >= CHUNK_BYTES {
                is_whole = false;
                break;
            }

            let timestamp = header.timestamp_of(&record);
            (wrapper.offset, wrapper.timestamp) = (offset, wrapper.timestamp.max(timestamp));
            let offset = offset.wrapping_sub(*base.get_or_insert(offset));
            let message = Message { offset, timestamp, key: record.key, value: record.value, ..wrapper };
            claim.allocate(messages.len() + record.size, || message.put(&mut messages))?;
        }

        if codec == Codec::None || messages.is_empty() {
            // Moving the first messages saves a copy of a large record.
            match self.bytes.is_empty() {
                true => (self.bytes, self.claim) = (messages, claim),
                false => self
                    .claim
                    .allocate(self.bytes.len() + messages.len(), || self.bytes.put_slice(&messages))?,
            }
            return Ok(is_whole);
        }

        // The same records compress to about the same size again.
        let expected_bytes = batch.bytes.len().min(messages.len());
        let mut compressed =
            claim.allocate(messages.len() + expected_bytes, || compress::compress(codec, None, &messages))?;
        drop(messages);
        if codec == Codec::Lz4 && magic == 0 {
            compress::set_old_lz4_checksum(&mut compressed);
        }

        let wrapper = Message { attributes: attributes | codec.id(), value: Some(&compressed), ..wrapper };
        self.claim.allocate(self.bytes.len() + compressed.len(), || wrapper.put(&mut self.bytes))?;
        Ok(is_whole)
    }
}

#[derive(Clone, Copy)]
struct Message<'a> {
    magic: i8,
    attributes: u8,
    offset: i64,
    timestamp: i64,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

impl Message<'_> {
    fn put(&self, out: &mut BytesMut) {
        let start = out.len();
        out.put_i64(self.offset);
        // A placeholder for the length and the checksum, which are filled in below.
        out.put_u64(0);
        out.put_i8(self.magic);
        out.put_u8(self.attributes);
        if self.magic > 0 {
            out.put_i64(self.timestamp);
        }

        for field in [self.key, self.value] {
            out.put_i32(field.map_or(-1, |bytes| bytes.len() as i32));
            out.put_slice(field.unwrap_or_default());
        }

        let message = &mut out[start..];
        let (length, crc) = ((message.len() - LENGTH_OVERHEAD) as i32, legacy::compute_crc(message));
        message[AT_LENGTH..][..4].copy_from_slice(&length.to_be_bytes());
        // The old formats store the CRC where format 2 has the leader epoch.
        message[AT_LEADER_EPOCH..][..4].copy_from_slice(&crc.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by Apache Kafka 3.9.2, in both formats and with each codec.
    const LOG: &[u8] = include_bytes!("../../testdata/old-formats.log");

    /// The offset, the timestamp and the value of each record.
    fn records(bytes: &[u8]) -> Vec<(i64, i64, Option<Vec<u8>>)> {
        let (mut all, mut scratch) = (Vec::new(), Vec::new());
        for batch in batches(bytes).map(Result::unwrap) {
            verify_crc(batch.bytes).unwrap();
            let header = batch.header().unwrap();
            for record in batch.open_records(1 << 30, &mut scratch).unwrap().map(Result::unwrap) {
                let offset = header.base_offset + i64::from(record.offset_delta);
                all.push((offset, header.timestamp_of(&record), record.value.map(<[u8]>::to_vec)));
            }
        }
        all
    }

    fn batch(offset: i64, codec: Codec, count: i64, value: &[u8]) -> BytesMut {
        let mut builder = BatchBuilder::new(offset).codec(codec, None);
        for at in 0..count {
            builder.push_pair(1000 + at, None, Some(value));
        }
        builder.build()
    }

    #[test]
    fn kafkas_messages_survive_up_and_down_conversion() {
        for message in batches(LOG).map(Result::unwrap).take(16) {
            let header = message.exact_header().unwrap();
            let mut up = to_batch(message.bytes, 1 << 20).unwrap().unwrap();
            assert_eq!(BatchHeader::parse_current(&up).unwrap().codec(), header.codec());
            super::super::patch_base_offset(&mut up, header.base_offset);
            assert_eq!(records(&up), records(message.bytes));
            let down = to_messages(&up, header.magic, 0, 0).unwrap().bytes;
            assert_eq!(records(&down), records(message.bytes));
            match header.codec().unwrap() {
                Codec::None => assert_eq!(down, message.bytes),
                Codec::Lz4 => {
                    let frame = |bytes| legacy::content(&header, bytes).unwrap().value.unwrap();
                    assert_eq!(
                        frame(&down)[..7],
                        frame(message.bytes)[..7],
                        "the checksum of the descriptor"
                    );
                }
                _ => {}
            }
        }
    }

    #[test]
    fn large_conversion_fails_without_free_memory() {
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4] {
            let log = batch(0, codec, 1, &vec![7; 3 << 20]);
            let set = to_messages(&log, 1, 0, 0).unwrap().bytes;

            crate::memory::with_free_bytes(1 << 20, || {
                assert!(to_messages(&log, 1, 0, 0).unwrap_err().is_shortage(), "{codec:?}");
                assert!(to_batch(&set, usize::MAX).unwrap_err().is_shortage(), "{codec:?}");
            });
        }
    }

    #[test]
    fn conversion_rejects_corrupt_input() {
        let mut damaged = batch(3, Codec::None, 1, b"value");
        *damaged.last_mut().unwrap() ^= 1;
        assert_eq!(to_messages(&damaged, 1, 3, 999).unwrap_err().code(), ErrorCode::CORRUPT_MESSAGE);
        let log = [batch(0, Codec::None, 3, b"value"), damaged].concat();
        let mut set = to_messages(&log, 1, 1, 999).unwrap().bytes;
        assert_eq!(records(&set).iter().map(|record| record.0).collect::<Vec<_>>(), [1, 2]);
        *set.last_mut().unwrap() ^= 1;
        assert_eq!(to_batch(&set, 999).unwrap_err().code(), ErrorCode::CORRUPT_MESSAGE);
    }

    #[test]
    fn up_and_down_conversion_limit_their_output_size() {
        let large = batch(0, Codec::Lz4, 6, &vec![0; CHUNK_BYTES / 4]);
        let log = [large, batch(6, Codec::None, 1, b"next")].concat();
        let set = to_messages(&log, 1, 0, usize::MAX).unwrap().bytes;
        assert_eq!(records(&set).len(), 4, "the rest of the batch must not be skipped");
        let twice = [&set[..], &set[..]].concat();
        assert_eq!(to_batch(&twice, CHUNK_BYTES * 3 / 2).unwrap_err().code(), ErrorCode::MESSAGE_TOO_LARGE);
        let small = [batch(0, Codec::None, 2, b"a"), batch(2, Codec::None, 2, b"b")].concat();
        assert_eq!(records(&to_messages(&small, 0, 0, 1).unwrap().bytes).len(), 2);
    }
}
