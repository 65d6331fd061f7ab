//! Reads the records of a batch for the cleaner. A large batch is decompressed piece by piece, each time that
//! it is read, so not even one of its records has to fit in memory.

use std::borrow::Borrow;

use bytes::BytesMut;
use protocol::batch::{
    BatchBuilder, BatchCopier, BatchHeader, HEADER_SIZE, MAGIC, OpenRecordsError, RawBatch, RecordStream,
    RecordStreamError,
};
use protocol::compress::{
    Codec, DecompressError, LOG_RATIO, decompress_into, max_decompressed, with_decompressor,
};
use protocol::memory::SMALL_BYTES;

use super::offset_map::{KeyHash, OffsetMap};

/// The number of records whose keys are looked up together.
const READ_AHEAD: usize = 64;

/// Why a batch cannot be cleaned.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    /// It needs more memory than is free, or looks like a decompression bomb.
    TooLarge,
    /// It is malformed for this reason.
    Corrupt(String),
}

impl From<DecompressError> for Unreadable {
    fn from(error: DecompressError) -> Self {
        match error {
            DecompressError::TooLarge(_) | DecompressError::NoMemory(_) => Self::TooLarge,
            other => Self::Corrupt(other.to_string()),
        }
    }
}

impl From<RecordStreamError> for Unreadable {
    fn from(error: RecordStreamError) -> Self {
        match error {
            RecordStreamError::Decompress(error) => error.into(),
            RecordStreamError::Record(error) => Self::Corrupt(error.to_string()),
        }
    }
}

impl From<OpenRecordsError> for Unreadable {
    fn from(error: OpenRecordsError) -> Self {
        match error {
            OpenRecordsError::Decompress(error) => error.into(),
            OpenRecordsError::Batch(error) => Self::Corrupt(error.to_string()),
        }
    }
}

/// What the cleaner needs to know about a record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    /// The offset by which the record is compared with other records, and with the end of a cleaning.
    pub(super) offset: i64,
    pub(super) key: Option<KeyHash>,
    pub(super) has_value: bool,
}

/// A set of the records of one batch, with one bit for each.
#[derive(Debug, Default)]
pub(super) struct Selection {
    bits: Vec<u64>,
    len: usize,
}

impl Selection {
    /// Says whether the next record is in the set.
    pub(super) fn push(&mut self, is_selected: bool) {
        self.bits.resize(self.len / 64 + 1, 0);
        self.bits[self.len / 64] |= u64::from(is_selected) << (self.len % 64);
        self.len += 1;
    }

    pub(super) fn has_all(&self) -> bool {
        self.bits.iter().map(|bits| bits.count_ones() as usize).sum::<usize>() == self.len
    }

    fn iter(&self) -> impl Iterator<Item = bool> {
        (0..self.len).map(|index| self.bits[index / 64] >> (index % 64) & 1 == 1)
    }
}

/// The records of a batch, which can be read several times.
pub(super) struct BatchRecords<'a> {
    header: &'a BatchHeader,
    count: i32,
    /// The codec of `bytes`, which may have been decompressed already.
    codec: Codec,
    bytes: &'a [u8],
}

impl<'a> BatchRecords<'a> {
    pub(super) fn open(
        header: &'a BatchHeader,
        batch: &RawBatch<'a>,
        scratch: &'a mut Vec<u8>,
    ) -> Result<Self, Unreadable> {
        scratch.clear();
        scratch.shrink_to(SMALL_BYTES);

        let (mut count, mut codec) = (header.records_count, Codec::None);
        let bytes = if header.magic < MAGIC {
            count = batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), scratch)?.left();
            &scratch[..]
        } else {
            let body = &batch.bytes[HEADER_SIZE..];
            codec = header.codec().ok_or(DecompressError::Unsupported(header.codec_id()))?;
            // A small batch is decompressed only once.
            if codec != Codec::None && decompress_into(codec, body, SMALL_BYTES, scratch).is_ok() {
                codec = Codec::None;
                &scratch[..]
            } else {
                body
            }
        };

        Ok(Self { header, count, codec, bytes })
    }

    /// Passes `map` and each record to `visit`, until it returns false. Returns whether all were visited.
    pub(super) fn visit<M: Borrow<OffsetMap>>(
        &self,
        map: &mut M,
        mut visit: impl FnMut(&mut M, Entry) -> bool,
    ) -> Result<bool, Unreadable> {
        self.stream(|records| {
            let (mut left, mut next) = (self.count, Vec::new());
            while left > 0 {
                while left > 0 && next.len() < READ_AHEAD {
                    let mut hasher = (*map).borrow().key_hasher();
                    let record = records.next_into(&mut hasher)?;
                    let key = record.has_key.then(|| hasher.finish());
                    next.push(Entry {
                        offset: self.offset_of(record.offset_delta),
                        key,
                        has_value: record.has_value,
                    });
                    left -= 1;
                }

                (*map).borrow().prefetch(next.iter().filter_map(|entry| entry.key));
                if !next.drain(..).all(|entry| visit(map, entry)) {
                    return Ok(false);
                }
            }
            records.finish(self.count).map(|()| true)
        })
    }

    /// Completes the batch of `builder` with the selected records.
    pub(super) fn copy(&self, selection: &Selection, builder: BatchBuilder) -> Result<BytesMut, Unreadable> {
        let header = self.header;
        let offset_and_timestamp = |offset_delta, timestamp_delta| {
            (header.base_offset + i64::from(offset_delta), header.timestamp_of_delta(timestamp_delta))
        };

        let mut copier = BatchCopier::new(builder, usize::MAX);
        self.stream(|records| {
            selection.iter().try_for_each(|is_selected| {
                if is_selected { copier.copy(records, offset_and_timestamp) } else { records.next_record() }
                    .map(drop)
            })
        })?;
        copier.build().map_err(|_| Unreadable::TooLarge)
    }

    /// The size of the records, if they are not compressed and few. Otherwise a size to begin with.
    pub(super) fn size_hint(&self) -> usize {
        self.bytes.len().min(SMALL_BYTES)
    }

    /// As in Kafka, a producer's offset deltas in an uncompressed batch are not validated. Limiting them to
    /// the batch keeps such a record from standing in for the offsets of other batches.
    fn offset_of(&self, offset_delta: i32) -> i64 {
        // The deltas in a wrapper message of format 0 or 1 count back from its last record.
        let lowest = if self.header.is_wrapper() { i32::MIN } else { 0 };
        self.header.base_offset + i64::from(offset_delta.max(lowest).min(self.header.last_offset_delta))
    }

    fn stream<T>(
        &self,
        read: impl FnOnce(&mut RecordStream<'_, '_>) -> Result<T, RecordStreamError>,
    ) -> Result<T, Unreadable> {
        let limit = match self.codec {
            Codec::None => self.bytes.len(),
            _ => max_decompressed(HEADER_SIZE + self.bytes.len(), LOG_RATIO),
        };
        with_decompressor(|decompressor| {
            let mut pieces = decompressor.pieces(self.codec, self.bytes, limit);
            Ok(read(&mut RecordStream::new(&mut pieces))?)
        })
    }
}
