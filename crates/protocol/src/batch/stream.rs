//! Reads the records of a compressed batch while decompressing it. Their contents are skipped, or passed on
//! in parts.
//!
//! Only one chunk (a *piece*) of decompressed bytes is in memory at a time, however large the records are.
//! The checks are the same as in [`super::Records`].

use super::record::{RecordFormatError, RecordRef, RecordSkim, take_record, take_skim};
use super::varint::{MAX_VARINT, MAX_VARLONG, take_varint, unzigzag, unzigzag32};
use crate::compress::{DecompressError, Pieces};

/// What is wrong with compressed records.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordStreamError {
    /// A record is malformed.
    #[error(transparent)]
    Record(#[from] RecordFormatError),
    /// The compressed data is malformed.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
}

/// Receives the content of a record from [`RecordStream::next_into`], either whole or in parts.
pub trait RecordSink {
    /// Receives a record that lies within one piece.
    fn whole(&mut self, record: &RecordRef<'_>);

    /// Begins any other record. `rest_bytes` is the size that it claims for everything after its offset
    /// delta.
    fn begin(&mut self, timestamp_delta: i64, offset_delta: i32, rest_bytes: usize);

    /// Receives the next of those bytes. `is_key` says whether they belong to the key, not counting its
    /// length.
    fn part(&mut self, bytes: &[u8], is_key: bool);
}

/// Discards the content.
impl RecordSink for () {
    fn whole(&mut self, _: &RecordRef<'_>) {}

    fn begin(&mut self, _: i64, _: i32, _: usize) {}

    fn part(&mut self, _: &[u8], _: bool) {}
}

/// Reads records one by one. The caller must count the records, and call [`RecordStream::finish`] after
/// the last one.
#[derive(Debug)]
pub struct RecordStream<'p, 'd> {
    pieces: &'p mut Pieces<'d>,
    /// The bytes that were read of a record that spans several pieces.
    taken: u64,
    /// Bytes of the current record that are not read yet.
    body_left: u64,
}

impl<'p, 'd> RecordStream<'p, 'd> {
    /// Creates a reader for the records in the decompressed bytes of `pieces`.
    pub fn new(pieces: &'p mut Pieces<'d>) -> Self {
        RecordStream { pieces, taken: 0, body_left: 0 }
    }

    /// Returns whether all bytes were read.
    pub fn at_end(&mut self) -> Result<bool, DecompressError> {
        Ok(self.pieces.peek()?.is_empty())
    }

    /// Checks that the batch ends after the `count` records that its header announces.
    pub fn finish(&mut self, count: i32) -> Result<(), RecordStreamError> {
        if count < 0 {
            return Err(RecordFormatError::Count(count).into());
        }
        if self.at_end()? { Ok(()) } else { Err(RecordFormatError::TooMany.into()) }
    }

    /// Reads the next record, and skips its content.
    pub fn next_record(&mut self) -> Result<RecordSkim, RecordStreamError> {
        let mut piece = self.pieces.peek()?;
        if !has_whole_record(piece) {
            return self.next_across_pieces(&mut ());
        }

        let skim = take_skim(&mut piece)?;
        self.pieces.consume(skim.size);
        Ok(skim)
    }

    /// Reads the next record, and passes its content to `sink`.
    pub fn next_into(&mut self, sink: &mut impl RecordSink) -> Result<RecordSkim, RecordStreamError> {
        let mut piece = self.pieces.peek()?;
        if !has_whole_record(piece) {
            return self.next_across_pieces(sink);
        }

        let record = take_record(&mut piece)?;
        sink.whole(&record);
        let skim = record.skim();
        self.pieces.consume(skim.size);
        Ok(skim)
    }

    /// Reads the next record field by field, because it may span several pieces.
    fn next_across_pieces(&mut self, sink: &mut impl RecordSink) -> Result<RecordSkim, RecordStreamError> {
        // The record's size is not known yet, so allow just enough bytes to read the size field.
        (self.taken, self.body_left) = (0, u64::from(MAX_VARINT));
        let size = unzigzag32(self.varint(MAX_VARINT, &mut ())?);
        self.body_left = u64::try_from(size).map_err(|_| RecordFormatError::Size { size, left: 0 })?;

        let attributes = self.byte()?.cast_signed();
        let timestamp_delta = unzigzag(self.varint(MAX_VARLONG, &mut ())?);
        let offset_delta = unzigzag32(self.varint(MAX_VARINT, &mut ())?);
        sink.begin(timestamp_delta, offset_delta, self.body_left as usize);

        let has_key = self.field(sink, true)?;
        let has_value = self.field(sink, false)?;

        let count = unzigzag32(self.varint(MAX_VARINT, sink)?);
        if u64::try_from(count).map_or(true, |n| n > self.body_left) {
            return Err(RecordFormatError::HeaderCount(count).into());
        }
        for _ in 0..count {
            let key_size = unzigzag32(self.varint(MAX_VARINT, sink)?);
            let key_size = u64::try_from(key_size).map_err(|_| RecordFormatError::HeaderKey(key_size))?;
            self.pass_on(key_size, sink, false)?;
            self.field(sink, false)?;
        }

        if self.body_left != 0 {
            return Err(RecordFormatError::Structure.into());
        }
        Ok(RecordSkim {
            attributes,
            timestamp_delta,
            offset_delta,
            has_key,
            has_value,
            size: self.taken as usize,
        })
    }

    /// Reads a nullable field. Returns false if the field is null.
    fn field(&mut self, sink: &mut impl RecordSink, is_key: bool) -> Result<bool, RecordStreamError> {
        match u64::try_from(unzigzag32(self.varint(MAX_VARINT, sink)?)) {
            Ok(len) => self.pass_on(len, sink, is_key).map(|()| true),
            Err(_) => Ok(false),
        }
    }

    fn varint(&mut self, max: u32, sink: &mut impl RecordSink) -> Result<u64, RecordStreamError> {
        let mut value = 0u64;
        for i in 0..max {
            let byte = self.byte()?;
            sink.part(&[byte], false);
            value |= u64::from(byte & 0x7f).wrapping_shl(7 * i);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(RecordFormatError::Structure.into())
    }

    #[inline]
    fn byte(&mut self) -> Result<u8, RecordStreamError> {
        self.body_left = self.body_left.checked_sub(1).ok_or(RecordFormatError::Structure)?;
        let byte = *self.pieces.peek()?.first().ok_or(RecordFormatError::TooFew)?;
        self.pieces.consume(1);
        self.taken += 1;
        Ok(byte)
    }

    /// Passes the next `len` bytes to `sink`.
    fn pass_on(
        &mut self,
        len: u64,
        sink: &mut impl RecordSink,
        is_key: bool,
    ) -> Result<(), RecordStreamError> {
        self.body_left = self.body_left.checked_sub(len).ok_or(RecordFormatError::Structure)?;
        self.taken += len;

        let mut left = len;
        while left > 0 {
            let piece = self.pieces.peek()?;
            if piece.is_empty() {
                return Err(RecordFormatError::TooFew.into());
            }
            let step = left.min(piece.len() as u64) as usize;
            sink.part(&piece[..step], is_key);
            self.pieces.consume(step);
            left -= step as u64;
        }
        Ok(())
    }
}

#[inline(always)]
fn has_whole_record(mut piece: &[u8]) -> bool {
    let size = take_varint(&mut piece).and_then(|size| usize::try_from(size).ok());
    size.is_some_and(|size| size <= piece.len())
}
