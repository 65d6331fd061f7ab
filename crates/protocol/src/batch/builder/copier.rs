//! Builds a batch from the records of another one, without ever holding all of them uncompressed.
//!
//! Invariant: besides the batch that it builds, a copier holds at most [`BUFFER_BYTES`] twice, however large
//! a record is.

use bytes::{BufMut, BytesMut};

use super::{BatchBuilder, looks_like_a_bomb};
use crate::batch::record::saturate;
use crate::batch::{
    HEADER_SIZE, RecordRef, RecordSink, RecordSkim, RecordStream, RecordStreamError, put_varint, put_varlong,
    varint_size, varlong_size,
};
use crate::compress::{Codec, Compressor, table_bytes, with_decompressor};
use crate::memory::{self, Claim, Shortage};

/// Records are compressed once this many bytes are waiting. Most batches are smaller, and are compressed in
/// one step.
const BUFFER_BYTES: usize = 2 * 1024 * 1024;

/// A [`BatchBuilder`] that takes its records from a [`RecordStream`], and compresses them as they arrive.
pub struct BatchCopier {
    /// Holds the header fields, and the bytes that have not been compressed yet.
    builder: BatchBuilder,
    compressor: Option<Compressor>,
    /// The bytes that have been passed to the compressor.
    flushed_bytes: usize,
    limit: usize,
    /// For the compressor and its output. After a shortage, the copier discards what it gets.
    claim: Result<Claim, Shortage>,
}

/// Why a [`BatchCopier`] has no batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyError {
    /// The batch exceeds the limit. This is the size that it had reached when the copier gave up.
    TooLarge(usize),
    /// The batch does not fit in the free memory.
    NoMemory(Shortage),
}

/// The copy of one record.
struct RecordCopy<'c, F> {
    copier: &'c mut BatchCopier,
    offset_and_timestamp: F,
}

impl BatchCopier {
    /// Continues the batch of `builder`. The finished batch may have at most `limit` bytes.
    pub fn new(builder: BatchBuilder, limit: usize) -> Self {
        Self { builder, compressor: None, flushed_bytes: 0, limit, claim: Ok(Claim::new()) }
    }

    /// Copies the next record. `offset_and_timestamp` gets its offset delta and timestamp delta, and returns
    /// the copy's offset and timestamp.
    pub fn copy(
        &mut self,
        records: &mut RecordStream<'_, '_>,
        offset_and_timestamp: impl Fn(i32, i64) -> (i64, i64),
    ) -> Result<RecordSkim, RecordStreamError> {
        records.next_into(&mut RecordCopy { copier: self, offset_and_timestamp })
    }

    /// Completes the batch.
    pub fn build(mut self) -> Result<BytesMut, CopyError> {
        self.claim_for_waiting_bytes();
        let _claim = self.claim.map_err(CopyError::NoMemory)?;

        let batch = match self.compressor.take() {
            None => self.builder.build(),
            Some(compressor) if compressor.size() > self.limit => {
                return Err(CopyError::TooLarge(compressor.size()));
            }
            Some(mut compressor) => {
                compressor.write(&self.builder.bytes[HEADER_SIZE..]);
                let uncompressed_bytes = self.flushed_bytes + self.builder.size();

                self.builder.bytes = compressor.finish();
                if self.builder.codec != Codec::None
                    && looks_like_a_bomb(uncompressed_bytes, &self.builder.bytes)
                {
                    // At such a ratio, the result is small.
                    let compressed = &self.builder.bytes[HEADER_SIZE..];
                    self.builder.bytes = memory::essential(|| to_lz4(self.builder.codec, compressed));
                    self.builder.codec = Codec::Lz4;
                }
                self.builder.seal()
            }
        };
        if batch.len() > self.limit { Err(CopyError::TooLarge(batch.len())) } else { Ok(batch) }
    }

    /// Compresses the waiting bytes if there are enough of them. Once the batch is too large, it discards
    /// them instead.
    fn flush_if_full(&mut self) {
        if self.builder.bytes.len() < BUFFER_BYTES {
            return;
        }
        self.claim_for_waiting_bytes();

        let BatchBuilder { codec, level, bytes, .. } = &mut self.builder;
        let compressor =
            self.compressor.get_or_insert_with(|| Compressor::new(*codec, *level, header_space()));
        if self.claim.is_ok() && compressor.size() <= self.limit {
            compressor.write(&bytes[HEADER_SIZE..]);
        }
        self.flushed_bytes += bytes.len() - HEADER_SIZE;
        bytes.truncate(HEADER_SIZE);
    }

    /// The output for the waiting bytes is small, so it is claimed only with the next ones.
    fn claim_for_waiting_bytes(&mut self) {
        let tables = table_bytes(self.builder.codec, self.builder.level, self.builder.size());
        let total = tables + self.compressor.as_ref().map_or(0, Compressor::size);
        if let Ok(Err(shortage)) = self.claim.as_mut().map(|claim| claim.cover(total)) {
            self.claim = Err(shortage);
        }
    }

    fn put(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(BUFFER_BYTES) {
            self.builder.bytes.extend_from_slice(chunk);
            self.flush_if_full();
        }
    }
}

impl<F: Fn(i32, i64) -> (i64, i64)> RecordSink for RecordCopy<'_, F> {
    fn whole(&mut self, record: &RecordRef<'_>) {
        if record.size > BUFFER_BYTES {
            return self.large(record);
        }

        let (offset, timestamp) = (self.offset_and_timestamp)(record.offset_delta, record.timestamp_delta);
        self.copier.builder.push_copy_at(offset, timestamp, record);
        self.copier.flush_if_full();
    }

    fn begin(&mut self, timestamp_delta: i64, offset_delta: i32, rest_bytes: usize) {
        let builder = &mut self.copier.builder;
        let (offset, timestamp) = (self.offset_and_timestamp)(offset_delta, timestamp_delta);
        let offset_delta = (offset - builder.base_offset) as i32;
        let timestamp_delta = builder.track_record(offset_delta, timestamp);

        let size = 1 + varlong_size(timestamp_delta) + varint_size(offset_delta) + rest_bytes;
        put_varint(saturate(size), &mut builder.bytes);
        builder.bytes.put_i8(0);
        put_varlong(timestamp_delta, &mut builder.bytes);
        put_varint(offset_delta, &mut builder.bytes);
    }

    fn part(&mut self, bytes: &[u8], _is_key: bool) {
        self.copier.put(bytes);
    }
}

impl<F: Fn(i32, i64) -> (i64, i64)> RecordCopy<'_, F> {
    /// Copies a record in parts although it is in memory, so that it is not there twice.
    #[cold]
    fn large(&mut self, record: &RecordRef<'_>) {
        let length = |field: Option<&[u8]>| field.map_or(-1, |field| saturate(field.len()));
        let fields = [
            (length(record.key), record.key.unwrap_or_default()),
            (length(record.value), record.value.unwrap_or_default()),
            (saturate(record.headers.len()), record.headers.as_bytes()),
        ];

        let rest_bytes = fields.iter().map(|(prefix, bytes)| varint_size(*prefix) + bytes.len()).sum();
        self.begin(record.timestamp_delta, record.offset_delta, rest_bytes);
        for (prefix, bytes) in fields {
            put_varint(prefix, &mut self.copier.builder.bytes);
            self.copier.put(bytes);
        }
    }
}

fn header_space() -> BytesMut {
    BytesMut::zeroed(HEADER_SIZE)
}

/// Compresses the records again with LZ4, after space for the header.
fn to_lz4(codec: Codec, compressed: &[u8]) -> BytesMut {
    let mut lz4 = Compressor::new(Codec::Lz4, None, header_space());
    with_decompressor(|decompressor| {
        let mut pieces = decompressor.pieces(codec, compressed, usize::MAX);
        while let piece @ [_, ..] = pieces.peek().expect("the compressor's output is valid") {
            lz4.write(piece);
            let len = piece.len();
            pieces.consume(len);
        }
    });
    lz4.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{RawBatch, RecordData, verify_crc};

    /// Records that span pieces, that exceed the buffer, and that have null fields.
    fn source(codec: Codec) -> BytesMut {
        let text: Vec<u8> = (0..1_500_000_u32).flat_map(|n| (n / 50).to_le_bytes()).collect();
        let headers: &[(&[u8], _)] = &[(b"long", Some(&text[..100_000])), (b"null", None)];
        let mut builder = BatchBuilder::new(7).codec(codec, None);
        builder.push_pair(1000, Some(b"small"), Some(b"value"));
        builder.push(900, &RecordData { key: Some(&text[..200_000]), value: None, headers });
        builder.push(1 << 40, &RecordData { key: None, value: Some(&text), headers });
        builder.push_pair(1001, Some(b""), None);
        builder.build()
    }

    fn copy(batch: &[u8], codec: Codec, limit: usize) -> Result<BytesMut, CopyError> {
        let header = RawBatch { position: 0, bytes: batch }.header().unwrap();
        let offset_and_timestamp = |offset, time| (7 + i64::from(offset), header.timestamp_of_delta(time));
        let mut copier = BatchCopier::new(BatchBuilder::new(7).codec(codec, None), limit);
        with_decompressor(|decompressor| {
            let mut pieces = decompressor.pieces(header.codec().unwrap(), &batch[HEADER_SIZE..], usize::MAX);
            let mut records = RecordStream::new(&mut pieces);
            for _ in 0..header.records_count {
                copier.copy(&mut records, offset_and_timestamp).unwrap();
                assert!(copier.builder.size() < BUFFER_BYTES + 100);
            }
        });
        copier.build()
    }

    #[test]
    fn large_records_survive_a_copy_to_each_codec_and_back() {
        let plain = source(Codec::None);
        for codec in Codec::ALL {
            let compressed = copy(&plain, codec, usize::MAX).unwrap();
            verify_crc(&compressed).unwrap();
            assert!(copy(&compressed, Codec::None, usize::MAX).unwrap() == plain, "{codec:?}");
        }
    }

    #[test]
    fn large_zstd_copy_states_its_content_size() {
        let plain = source(Codec::None);
        let compressed = copy(&plain, Codec::Zstd, usize::MAX).unwrap();
        let stated = zstd::zstd_safe::get_frame_content_size(&compressed[HEADER_SIZE..]).ok().flatten();
        assert_eq!(stated, Some((plain.len() - HEADER_SIZE) as u64));
    }

    #[test]
    fn copier_stops_collecting_once_the_batch_exceeds_its_limit() {
        let (plain, compressed) = (source(Codec::None), source(Codec::Lz4));
        assert!(copy(&compressed, Codec::None, plain.len()).is_ok());
        assert_eq!(copy(&compressed, Codec::None, plain.len() - 1), Err(CopyError::TooLarge(plain.len())));
        let stopped = copy(&compressed, Codec::None, 1000);
        assert!(matches!(stopped, Err(CopyError::TooLarge(size)) if size < 2 * BUFFER_BYTES));
    }

    #[test]
    fn copy_that_readers_would_take_for_a_bomb_gets_lz4() {
        let mut builder = BatchBuilder::new(7);
        builder.push_pair(0, None, Some(&vec![0; 17 << 20]));
        let plain = builder.build();

        let compressed = copy(&plain, Codec::Zstd, usize::MAX).unwrap();
        assert_eq!(RawBatch { position: 0, bytes: &compressed }.header().unwrap().codec(), Some(Codec::Lz4));
        assert!(copy(&compressed, Codec::None, usize::MAX).unwrap() == plain);
    }
}
