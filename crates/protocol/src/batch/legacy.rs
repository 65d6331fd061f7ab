//! Reads the message formats 0 and 1, which Kafka wrote before 0.11, as if they were batches.
//!
//! | Byte position | Field |
//! |---|---|
//! | 0 | offset |
//! | 8 | length |
//! | 12 | CRC-32 of everything from byte 16 on |
//! | 16 | magic |
//! | 17 | attributes |
//! | 18 | timestamp (only in format 1) |
//! | 18 in format 0, 26 in format 1 | key, then value, each prefixed with its length (-1 for null) |
//!
//! An uncompressed message is read as a batch of one record. A message whose attributes specify a codec is a
//! *wrapper*: its value holds the compressed inner messages, and its offset is that of the last inner
//! message. Inner offsets are absolute in format 0, and relative in format 1.
//!
//! Source: Kafka's `LegacyRecord`, `AbstractLegacyRecordBatch`; KIP-31, KIP-32, KIP-57.

use super::record::{RecordData, put_record};
use super::{
    AT_LEADER_EPOCH, AT_LENGTH, AT_MAGIC, BatchError, BatchHeader, CODEC_MASK, LOG_APPEND_TIME,
    NO_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP, OpenRecordsError, batches,
    i32_at, i64_at,
};
use crate::compress::{self, Codec, DecompressError};
use crate::memory::Claim;

/// The position of the CRC, which is where format 2 has the partition leader epoch.
const AT_CRC: usize = AT_LEADER_EPOCH;
const AT_ATTRIBUTES: usize = 17;
const AT_TIMESTAMP: usize = 18;
/// The size of the length prefix of a key or a value.
const FIELD_LENGTH: usize = 4;

fn at_key(magic: i8) -> usize {
    if magic == 0 { AT_TIMESTAMP } else { AT_TIMESTAMP + 8 }
}

/// Reads the header of the message at the front of `bytes`. The caller has validated its length and `magic`.
pub(super) fn header(bytes: &[u8], magic: i8) -> Result<BatchHeader, BatchError> {
    if bytes.len() < at_key(magic) + FIELD_LENGTH {
        return Err(BatchError::TooShort(bytes.len()));
    }

    let attribute_mask = if magic == 0 { CODEC_MASK } else { CODEC_MASK | LOG_APPEND_TIME };
    let timestamp = if magic == 0 { NO_TIMESTAMP } else { i64_at(bytes, AT_TIMESTAMP) };
    let header = BatchHeader {
        base_offset: i64_at(bytes, 0),
        batch_length: i32_at(bytes, AT_LENGTH),
        partition_leader_epoch: NO_LEADER_EPOCH,
        magic,
        crc: i32_at(bytes, AT_CRC).cast_unsigned(),
        attributes: i16::from(bytes[AT_ATTRIBUTES]) & attribute_mask,
        last_offset_delta: 0,
        base_timestamp: timestamp,
        max_timestamp: timestamp,
        producer_id: NO_PRODUCER_ID,
        producer_epoch: NO_PRODUCER_EPOCH,
        base_sequence: NO_SEQUENCE,
        records_count: 1,
    };

    // The CRC of format 2 does not cover the magic, so this could be a format 2 batch with a corrupt magic
    // byte. In a real legacy message, the value ends exactly where the message ends.
    let at_value = field_end(bytes, at_key(magic)).filter(|at| at + FIELD_LENGTH <= header.size());
    let adds_up = |at: usize| at + FIELD_LENGTH > bytes.len() || field_end(bytes, at) == Some(header.size());
    if at_value.is_some_and(adds_up) { Ok(header) } else { Err(BatchError::Size(header.batch_length)) }
}

/// Returns the end of the key or value whose length field is at `at`, or `None` if the length is invalid.
fn field_end(bytes: &[u8], at: usize) -> Option<usize> {
    match i32_at(bytes, at) {
        -1 => Some(at + FIELD_LENGTH),
        len => (at + FIELD_LENGTH).checked_add(usize::try_from(len).ok()?),
    }
}

/// Computes the CRC-32 of a complete message.
pub(super) fn compute_crc(message: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(&message[AT_MAGIC..]);
    crc.sum()
}

/// Returns the key and the value of a message.
pub(super) fn content<'a>(header: &BatchHeader, message: &'a [u8]) -> Result<RecordData<'a>, BatchError> {
    let mut rest = message.get(at_key(header.magic)..).unwrap_or_default();
    let mut field = || {
        let (len, after) = rest.split_first_chunk::<FIELD_LENGTH>()?;
        let len = usize::try_from(i32::from_be_bytes(*len)).ok();
        let (field, after) = after.split_at_checked(len.unwrap_or(0))?;
        rest = after;
        Some(len.map(|_| field))
    };
    let (key, value) = field().zip(field()).ok_or(BatchError::Size(header.batch_length))?;
    Ok(RecordData { key, value, headers: &[] })
}

/// Decompresses the value of a wrapper. Fails if the result would exceed `limit` bytes.
pub(super) fn unpack(
    header: &BatchHeader,
    codec: Codec,
    compressed: &[u8],
    limit: usize,
) -> Result<Vec<u8>, DecompressError> {
    match codec {
        Codec::Lz4 if header.magic == 0 => {
            let mut claim = Claim::new();
            let corrected =
                claim.allocate(compressed.len(), || compress::with_right_lz4_checksum(compressed))?;
            compress::decompress(codec, &corrected, limit)
        }
        _ => compress::decompress(codec, compressed, limit),
    }
}

/// Calls `visit` with the offset delta, the timestamp delta and the content of each record of a message. The
/// deltas are relative to `header`, so in a wrapper all offset deltas but the last are negative.
pub(super) fn each_record(
    header: &BatchHeader,
    message: &[u8],
    limit: usize,
    mut visit: impl FnMut(i32, i64, &RecordData<'_>),
) -> Result<(), OpenRecordsError> {
    let outer = content(header, message)?;
    let compressed = outer.value.unwrap_or_default();
    let codec = header.codec().ok_or(DecompressError::Unsupported(header.codec_id()))?;
    if codec == Codec::None {
        visit(0, 0, &outer);
        return Ok(());
    }

    let inner = unpack(header, codec, compressed, limit)?;
    let corrupt = |reason| DecompressError::Corrupt { codec, reason };
    let mut messages = batches(&inner);
    let last = messages.by_ref().last().ok_or(corrupt("it has no message"))??.header()?.base_offset;
    if messages.trailing() > 0 {
        return Err(corrupt("its last message is truncated").into());
    }

    // Inner offsets are absolute in format 0. In format 1, the last one corresponds to the wrapper's offset.
    let last = if header.magic == 0 { header.base_offset } else { last };
    let mut previous = i32::MIN;
    for message in batches(&inner) {
        let message = message?;
        let inner_header = message.header()?;
        let is_plain = inner_header.magic == header.magic && inner_header.codec() == Some(Codec::None);
        let delta = inner_header.base_offset.checked_sub(last).and_then(|delta| i32::try_from(delta).ok());
        let delta = delta.filter(|delta| is_plain && previous < *delta && *delta <= 0);
        previous = delta.ok_or(corrupt("a message has the wrong format, codec or offset"))?;

        let timestamp_delta = inner_header.max_timestamp.wrapping_sub(header.base_timestamp);
        visit(previous, timestamp_delta, &content(&inner_header, message.bytes)?);
    }
    Ok(())
}

/// Appends the records of a message to `out`, in format 2. Returns the number of records.
pub(super) fn convert(
    header: &BatchHeader,
    message: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<i32, OpenRecordsError> {
    let (mut count, mut claim, mut claimed) = (0, Claim::new(), Ok(()));
    each_record(header, message, limit, |offset_delta, timestamp_delta, record| {
        let total = out.len() + super::record_size(offset_delta, timestamp_delta, record);
        claimed = claimed.and_then(|()| claim.cover(total));
        if claimed.is_ok() {
            put_record(offset_delta, timestamp_delta, record, out);
            count += 1;
        }
    })?;
    claimed.map_err(DecompressError::from)?;
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::super::{RawBatch, verify_crc};
    use super::*;

    /// Written by Apache Kafka 3.9.2: five records each in format 0 and 1, plain and with gzip, snappy and
    /// lz4. Then a wrapper with the time of its append, gaps and a tombstone, and one more plain message.
    const LOG: &[u8] = include_bytes!("../../testdata/old-formats.log");
    const START: i64 = 1_500_000_000_000;

    fn all() -> impl Iterator<Item = RawBatch<'static>> {
        batches(LOG).map(Result::unwrap)
    }

    #[test]
    fn legacy_records_are_read_as_in_apache_kafka() {
        let (mut offsets, mut scratch) = (Vec::new(), Vec::new());
        for batch in all() {
            verify_crc(batch.bytes).unwrap();
            let (header, before) = (batch.header().unwrap(), offsets.len());
            for record in batch.open_records(1 << 20, &mut scratch).unwrap().map(Result::unwrap) {
                let offset = header.base_offset + i64::from(record.offset_delta);
                let timestamp = match offset {
                    20..40 => START + offset * 1000,
                    40..45 => START + 50_000,
                    _ => NO_TIMESTAMP,
                };
                let (key, value) = (format!("k{}", offset % 7), format!("v{offset}"));
                assert_eq!(header.timestamp_of(&record), timestamp);
                assert_eq!(record.key, Some(key.as_bytes()));
                assert_eq!(record.value, (offset != 42).then_some(value.as_bytes()));
                offsets.push(offset);
            }
            let exact = batch.exact_header().unwrap();
            assert_eq!(exact.base_offset, offsets[before]);
            assert_eq!(exact.records_count as usize, offsets.len() - before);
            assert_eq!([exact.last_offset(), header.last_offset()], [offsets[offsets.len() - 1]; 2]);
        }
        assert_eq!(offsets, (0..40).chain([40, 42, 44, 45]).collect::<Vec<_>>());
    }

    #[test]
    fn crc_check_detects_a_change_to_any_byte_after_the_offset() {
        for batch in all() {
            for at in 0..batch.bytes.len() {
                for bits in [1, 2, 0x80, 0xff] {
                    let mut bytes = batch.bytes.to_vec();
                    bytes[at] ^= bits;
                    assert_eq!(verify_crc(&bytes).is_ok(), at < AT_LENGTH);
                    // A reader that does not check the CRC gets an error or records, but no panic.
                    let changed = RawBatch { position: 0, bytes: &bytes };
                    let _ = changed.open_records(1 << 20, &mut Vec::new()).map(Iterator::count);
                    let _ = changed.exact_header();
                }
                assert!(verify_crc(&batch.bytes[..at]).is_err());
            }
        }
    }

    #[test]
    fn wrapper_message_is_decompressed_only_up_to_the_limit() {
        let wrapper = all().find(|batch| batch.header().unwrap().is_wrapper()).unwrap();
        let error = wrapper.open_records(50, &mut Vec::new()).unwrap_err();
        assert_eq!(error, DecompressError::TooLarge(50).into());
    }
}
