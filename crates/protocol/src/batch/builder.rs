//! Builds a batch record by record.

mod copier;

use bytes::{BufMut, BytesMut};

pub use self::copier::{BatchCopier, CopyError};
use super::record::{RecordData, RecordRef, put_record, put_record_ref};
use super::{
    CONTROL, DELETE_HORIZON, HEADER_SIZE, LENGTH_OVERHEAD, LOG_APPEND_TIME, MAGIC, NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP, TRANSACTIONAL, patch_crc,
};
use crate::compress::{Codec, LOG_RATIO, compress_into, max_decompressed};

/// Builds one batch. The base timestamp is that of the first record, unless a delete horizon is set.
///
/// The builder does not check that offsets increase, or that the records fit into 2^31-1 bytes.
#[derive(Debug, Clone)]
pub struct BatchBuilder {
    base_offset: i64,
    leader_epoch: i32,
    codec: Codec,
    level: Option<i32>,
    flags: i16,
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    append_time: Option<i64>,
    base_timestamp: Option<i64>,
    max_timestamp: i64,
    last_offset_delta: Option<i32>,
    next_offset_delta: i32,
    count: i32,
    /// Space for the header, then the records before compression.
    bytes: BytesMut,
}

impl Default for BatchBuilder {
    fn default() -> Self {
        BatchBuilder::new(0)
    }
}

impl BatchBuilder {
    /// Begins an uncompressed batch with this base offset, without a producer and without a leader epoch.
    pub fn new(base_offset: i64) -> Self {
        Self::with_capacity(base_offset, 256)
    }

    /// Like [`BatchBuilder::new`], with memory for a batch of this many bytes.
    pub fn with_capacity(base_offset: i64, bytes: usize) -> Self {
        let mut bytes = BytesMut::with_capacity(bytes.max(HEADER_SIZE));
        bytes.put_bytes(0, HEADER_SIZE);
        BatchBuilder {
            base_offset,
            leader_epoch: NO_LEADER_EPOCH,
            codec: Codec::None,
            level: None,
            flags: 0,
            producer_id: NO_PRODUCER_ID,
            producer_epoch: NO_PRODUCER_EPOCH,
            base_sequence: NO_SEQUENCE,
            append_time: None,
            base_timestamp: None,
            max_timestamp: NO_TIMESTAMP,
            last_offset_delta: None,
            next_offset_delta: 0,
            count: 0,
            bytes,
        }
    }

    /// Sets the leader epoch.
    pub fn leader_epoch(mut self, leader_epoch: i32) -> Self {
        self.leader_epoch = leader_epoch;
        self
    }

    /// Sets the compression codec and level. A level of `None` selects Kafka's default.
    pub fn codec(mut self, codec: Codec, level: Option<i32>) -> Self {
        (self.codec, self.level) = (codec, level);
        self
    }

    /// Sets the producer id, the producer epoch and the base sequence.
    pub fn producer(mut self, producer_id: i64, producer_epoch: i16, base_sequence: i32) -> Self {
        (self.producer_id, self.producer_epoch, self.base_sequence) =
            (producer_id, producer_epoch, base_sequence);
        self
    }

    /// Sets whether the batch belongs to a transaction.
    pub fn transactional(mut self, transactional: bool) -> Self {
        self.flags = if transactional { self.flags | TRANSACTIONAL } else { self.flags & !TRANSACTIONAL };
        self
    }

    /// Marks the batch as a control batch.
    pub fn control(mut self) -> Self {
        self.flags |= CONTROL;
        self
    }

    /// Sets the timestamp type to LogAppendTime, so that `now_ms` overrides the timestamps of all records.
    pub fn append_time(mut self, now_ms: i64) -> Self {
        self.flags |= LOG_APPEND_TIME;
        self.append_time = Some(now_ms);
        self
    }

    /// Sets the delete horizon (ms), which becomes the base timestamp. Must be called
    /// before the first record is added.
    pub fn delete_horizon(mut self, horizon_ms: i64) -> Self {
        self.flags |= DELETE_HORIZON;
        self.base_timestamp = Some(horizon_ms);
        self
    }

    /// Sets the last offset of a batch whose last records were removed by compaction.
    pub fn last_offset(mut self, last_offset: i64) -> Self {
        self.last_offset_delta = Some((last_offset - self.base_offset) as i32);
        self
    }

    /// Sets the batch's maximum timestamp, to account for records that compaction removed. Records that are
    /// added later can raise it.
    pub fn max_timestamp(mut self, timestamp: i64) -> Self {
        self.max_timestamp = timestamp;
        self
    }

    /// Appends a record at the next offset.
    pub fn push(&mut self, timestamp: i64, record: &RecordData<'_>) -> &mut Self {
        let delta = self.track_record(self.next_offset_delta, timestamp);
        put_record(self.next_offset_delta - 1, delta, record, &mut self.bytes);
        self
    }

    /// Appends a record with a key and a value, but without headers, at the next offset.
    pub fn push_pair(&mut self, timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> &mut Self {
        self.push(timestamp, &RecordData { key, value, headers: &[] })
    }

    /// Appends a record at `offset`, which must be above the offset of the previous record.
    pub fn push_at(&mut self, offset: i64, timestamp: i64, record: &RecordData<'_>) -> &mut Self {
        let offset_delta = (offset - self.base_offset) as i32;
        let delta = self.track_record(offset_delta, timestamp);
        put_record(offset_delta, delta, record, &mut self.bytes);
        self
    }

    /// Appends a copy of a record at the next offset, with a new timestamp.
    pub fn push_copy(&mut self, timestamp: i64, record: &RecordRef<'_>) -> &mut Self {
        let delta = self.track_record(self.next_offset_delta, timestamp);
        put_record_ref(self.next_offset_delta - 1, delta, record, &mut self.bytes);
        self
    }

    /// Appends a copy of a record at `offset`, with a new timestamp. `offset` must be above
    /// the previous record's offset.
    pub fn push_copy_at(&mut self, offset: i64, timestamp: i64, record: &RecordRef<'_>) -> &mut Self {
        let offset_delta = (offset - self.base_offset) as i32;
        let delta = self.track_record(offset_delta, timestamp);
        put_record_ref(offset_delta, delta, record, &mut self.bytes);
        self
    }

    /// Returns the number of records so far.
    pub fn count(&self) -> i32 {
        self.count
    }

    /// Returns the current size of the batch in bytes, before compression.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Returns whether there are no records yet.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Completes the batch and returns its bytes.
    pub fn build(mut self) -> BytesMut {
        if self.codec != Codec::None {
            let mut compressed = self.compressed();
            if looks_like_a_bomb(self.bytes.len(), &compressed) && Codec::Lz4.is_available() {
                (self.codec, self.level) = (Codec::Lz4, None);
                compressed = self.compressed();
            }
            self.bytes = compressed;
        }
        self.seal()
    }

    /// Completes a batch whose records are in their final form.
    fn seal(mut self) -> BytesMut {
        self.put_header();
        patch_crc(&mut self.bytes);
        self.bytes
    }

    /// Compresses the records into a new buffer, leaving space for the header at the front.
    fn compressed(&self) -> BytesMut {
        let mut compressed = BytesMut::with_capacity(HEADER_SIZE + self.bytes.len() / 2);
        compressed.put_bytes(0, HEADER_SIZE);
        compress_into(self.codec, self.level, &self.bytes[HEADER_SIZE..], &mut compressed);
        compressed
    }

    /// Updates the header fields for a new record, and returns its timestamp delta.
    fn track_record(&mut self, offset_delta: i32, timestamp: i64) -> i64 {
        let base = *self.base_timestamp.get_or_insert(timestamp);
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.next_offset_delta = offset_delta.saturating_add(1);
        self.count += 1;
        timestamp.wrapping_sub(base)
    }

    fn put_header(&mut self) {
        let length = i32::try_from(self.bytes.len() - LENGTH_OVERHEAD).unwrap_or(i32::MAX);
        let last_offset_delta = self.last_offset_delta.unwrap_or(self.next_offset_delta - 1);

        let mut header = &mut self.bytes[..HEADER_SIZE];
        header.put_i64(self.base_offset);
        header.put_i32(length);
        header.put_i32(self.leader_epoch);
        header.put_i8(MAGIC);
        header.put_u32(0);
        header.put_i16(self.flags | i16::from(self.codec.id()));
        header.put_i32(last_offset_delta);
        header.put_i64(self.base_timestamp.unwrap_or(NO_TIMESTAMP));
        header.put_i64(self.append_time.unwrap_or(self.max_timestamp));
        header.put_i64(self.producer_id);
        header.put_i16(self.producer_epoch);
        header.put_i32(self.base_sequence);
        header.put_i32(self.count);
    }
}

/// Whether readers would reject a batch for its compression ratio. Such a batch gets LZ4 instead, which never
/// reaches that ratio.
fn looks_like_a_bomb(uncompressed_bytes: usize, batch: &[u8]) -> bool {
    uncompressed_bytes > max_decompressed(batch.len() - HEADER_SIZE, LOG_RATIO)
}
