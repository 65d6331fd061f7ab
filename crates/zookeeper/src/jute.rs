//! Jute, the encoding of ZooKeeper's requests, responses and files: big-endian numbers, and a length before
//! strings, buffers and lists. The length -1 stands for null, which is not the same as empty.

use bytes::{Buf, Bytes, BytesMut};

/// The bytes end too early, or a length is impossible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the record is truncated or has an invalid length")]
pub(crate) struct Malformed;

/// Reads a record from the front of some bytes. Bytes after the record are ignored, as in ZooKeeper.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    rest: Bytes,
}

impl Reader {
    /// Reads from the start of `bytes`.
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { rest: bytes }
    }

    /// The bytes that were not read yet.
    pub(crate) fn rest(&self) -> &Bytes {
        &self.rest
    }

    fn take(&mut self, length: usize) -> Result<Bytes, Malformed> {
        if length > self.rest.len() {
            return Err(Malformed);
        }
        Ok(self.rest.split_to(length))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let array = *self.rest.first_chunk::<N>().ok_or(Malformed)?;
        self.rest = self.rest.slice(N..);
        Ok(array)
    }

    /// Reads a number of 32 bits.
    pub(crate) fn int(&mut self) -> Result<i32, Malformed> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads a number of 64 bits.
    pub(crate) fn long(&mut self) -> Result<i64, Malformed> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads one byte. Every value but 0 means true.
    pub(crate) fn boolean(&mut self) -> Result<bool, Malformed> {
        self.array().map(|[byte]| byte != 0)
    }

    /// Reads a length. `None` stands for null.
    fn length(&mut self) -> Result<Option<usize>, Malformed> {
        match self.int()? {
            -1 => Ok(None),
            length => usize::try_from(length).map(Some).map_err(|_| Malformed),
        }
    }

    /// Reads bytes. They share the memory of the frame.
    pub(crate) fn buffer(&mut self) -> Result<Option<Bytes>, Malformed> {
        self.length()?.map(|length| self.take(length)).transpose()
    }

    /// Reads a text. Invalid UTF-8 becomes U+FFFD, as in Java.
    pub(crate) fn string(&mut self) -> Result<Option<String>, Malformed> {
        Ok(self.buffer()?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Reads a list. Its memory grows with the elements that are really there, not with the count.
    pub(crate) fn vector<T, E: From<Malformed>>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, E>,
    ) -> Result<Option<Vec<T>>, E> {
        let Some(count) = self.length()? else { return Ok(None) };
        let mut elements = Vec::new();
        for _ in 0..count {
            elements.push(element(self)?);
        }
        Ok(Some(elements))
    }
}

/// Writes records one after the other.
#[derive(Debug, Clone, Default)]
pub(crate) struct Writer {
    bytes: Vec<u8>,
}

impl Writer {
    /// An empty record.
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// The bytes that were written.
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// The bytes so far.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Appends bytes as they are, without a length.
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.bytes.extend_from_slice(bytes);
        self
    }

    /// Writes a number of 32 bits.
    pub(crate) fn int(&mut self, value: i32) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }

    /// Writes a number of 64 bits.
    pub(crate) fn long(&mut self, value: i64) -> &mut Self {
        self.raw(&value.to_be_bytes())
    }

    /// Writes one byte.
    pub(crate) fn boolean(&mut self, value: bool) -> &mut Self {
        self.raw(&[u8::from(value)])
    }

    /// Writes the length of a list. Its elements follow.
    pub(crate) fn count(&mut self, count: usize) -> &mut Self {
        // A request or a tree with 2^31 elements does not fit into the limits of a frame.
        self.int(i32::try_from(count).unwrap_or(i32::MAX))
    }

    /// Writes bytes with their length.
    pub(crate) fn buffer(&mut self, value: Option<&[u8]>) -> &mut Self {
        match value {
            None => self.int(-1),
            Some(value) => self.count(value.len()).raw(value),
        }
    }

    /// Writes a text with its length.
    pub(crate) fn string(&mut self, value: &str) -> &mut Self {
        self.buffer(Some(value.as_bytes()))
    }
}

/// Takes the next frame out of the received bytes, without its length, if it is complete.
pub(crate) fn take_frame(received: &mut BytesMut, max_length: usize) -> Result<Option<Bytes>, Malformed> {
    let Some(start) = received.first_chunk::<4>() else { return Ok(None) };
    let length = usize::try_from(i32::from_be_bytes(*start)).ok().filter(|length| *length <= max_length);
    let length = length.ok_or(Malformed)?;
    if received.len() < 4 + length {
        return Ok(None);
    }
    received.advance(4);
    Ok(Some(received.split_to(length).freeze()))
}

/// Adler-32, the checksum of ZooKeeper's files.
pub(crate) fn adler32(bytes: &[u8]) -> i64 {
    const BASE: u32 = 65_521;
    // The sums of this many bytes fit into 32 bits.
    const CHUNK: usize = 5552;
    let mut low = 1_u32;
    let mut high = 0_u32;
    for chunk in bytes.chunks(CHUNK) {
        for byte in chunk {
            low += u32::from(*byte);
            high += low;
        }
        (low, high) = (low % BASE, high % BASE);
    }
    i64::from(high << 16 | low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_and_empty_buffers_stay_distinct_in_a_round_trip() {
        let mut writer = Writer::new();
        writer.buffer(None).buffer(Some(b"")).string("é").count(1).long(-7).int(-1);
        let mut reader = Reader::new(writer.into_bytes().into());
        assert_eq!(reader.buffer(), Ok(None));
        assert_eq!(reader.buffer(), Ok(Some(Bytes::new())));
        assert_eq!(reader.string(), Ok(Some("é".to_owned())));
        assert_eq!(reader.vector(Reader::long), Ok(Some(vec![-7])));
        assert_eq!(reader.vector(Reader::long), Ok(None));
        assert_eq!(reader.int(), Err(Malformed));
    }

    #[test]
    fn invalid_buffer_and_vector_lengths_are_rejected() {
        for length in [-2, 5, i32::MAX] {
            let mut writer = Writer::new();
            writer.int(length).int(0);
            let reader = Reader::new(writer.into_bytes().into());
            assert_eq!(reader.clone().buffer(), Err(Malformed));
            assert_eq!(reader.clone().vector(Reader::int), Err(Malformed));
        }
    }

    #[test]
    fn adler32_matches_known_values() {
        assert_eq!(adler32(b"Wikipedia"), 0x11E6_0398);
        assert_eq!(adler32(&[0xff; 1 << 20]), 0x8e88_ef11);
    }
}
