//! The bytes of a connection that were read but not handled yet.
//!
//! `data[..start]` has been handled. `data[start..end]` holds the *unread* bytes, which have been received
//! but not handled yet. `data[end..]` is free space for the next read from the socket.
//!
//! Invariants: `start <= end <= data.len()`. The buffer grows with the bytes that have arrived, never with
//! the size that a frame claims. A connection without unread bytes holds no memory. A connection with the
//! beginning of a frame holds little more than those bytes.

use std::io;

use protocol::frame::{BadSize, RecordCutter, frame_size};
use protocol::memory::Claim;
use protocol::versions::ApiKey;

use crate::budget::OWN_BYTES;
use crate::pool::{self, BUFFER_BYTES};

/// The content at the front of the buffer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Front {
    /// A whole frame of this many bytes after its size field.
    Frame(usize),
    /// More bytes are needed.
    Partial,
    /// The size field is negative or above the limit.
    BadSize(i32),
}

#[derive(Default)]
pub(crate) struct ReadBuffer {
    data: Vec<u8>,
    claim: Claim,
    start: usize,
    end: usize,
    /// Present while the records of the first frame are being discarded.
    cutter: Option<Box<RecordCutter>>,
}

impl ReadBuffer {
    /// Creates a buffer that holds bytes already read from the socket.
    pub(crate) fn of(unread: Vec<u8>) -> Self {
        Self { start: 0, end: unread.len(), data: unread, claim: Claim::new(), cutter: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Returns the number of unread bytes.
    pub(crate) fn len(&self) -> usize {
        self.end - self.start
    }

    /// Looks at the next frame, but does not take it. `limit` is `socket.request.max.bytes`.
    pub(crate) fn front(&self, limit: usize) -> Front {
        let unread = &self.data[self.start..self.end];
        match frame_size(unread, limit) {
            Ok(Some(size)) if unread.len() - 4 >= size && self.cutter.is_none() => Front::Frame(size),
            Ok(_) => Front::Partial,
            Err(BadSize(size)) => Front::BadSize(size),
        }
    }

    pub(crate) fn memory(&self) -> usize {
        self.data.len()
    }

    /// Tells other claimants whether the first frame waits for memory, so that they do not wait for this buffer.
    pub(crate) fn set_waiting(&mut self, is_waiting: bool) {
        self.claim.set_waiting(is_waiting);
    }

    /// Returns whether the first frame is a Produce request.
    pub(crate) fn starts_with_produce(&self) -> bool {
        self.data[self.start..self.end].get(4..6) == Some(&ApiKey::PRODUCE.to_be_bytes())
    }

    /// Returns the declared size of the first frame, including its size field, or 0 if that field is
    /// incomplete or negative.
    pub(crate) fn first_frame_bytes(&self) -> usize {
        let size = self.data[self.start..self.end].first_chunk().map_or(-1, |size| i32::from_be_bytes(*size));
        usize::try_from(size).map_or(0, |size| size.saturating_add(4))
    }

    /// Takes the frame that [`ReadBuffer::front`] has found. The caller may change its bytes.
    pub(crate) fn take_frame(&mut self, size: usize) -> &mut [u8] {
        let at = self.start + 4;
        self.start = at + size;
        assert!(self.start <= self.end, "frame of {size} bytes is not in the buffer");
        &mut self.data[at..at + size]
    }

    /// Returns a copy of all unread bytes.
    pub(crate) fn unread(&self) -> Vec<u8> {
        self.data[self.start..self.end].to_vec()
    }

    /// Puts back the last frame that was taken.
    pub(crate) fn put_back(&mut self, size: usize) {
        self.start -= 4 + size;
    }

    /// Returns the free space to read into. If there is none, the unread bytes move to the front first.
    pub(crate) fn room(&mut self) -> &mut [u8] {
        if self.start > 0 && (self.is_empty() || self.end == self.data.len()) {
            self.data.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        &mut self.data[self.end..]
    }

    /// Replaces the current, smaller buffer with one from the pool, preserving its contents.
    pub(crate) fn take_pooled(&mut self) {
        let small = std::mem::replace(&mut self.data, pool::take());
        self.data[..self.end].copy_from_slice(&small[..self.end]);
    }

    /// Grows a full buffer to `new_size` bytes. If that would be much more than doubling, the buffer is only
    /// doubled, counting its current size as at least [`BUFFER_BYTES`].
    pub(crate) fn grow(&mut self, new_size: usize) -> io::Result<()> {
        let (len, step) = (self.data.len(), self.data.len().max(BUFFER_BYTES));
        let grown = if new_size <= 2 * step + step / 4 { new_size.max(len + 1) } else { 2 * step };
        self.claim.allocate(grown, || {
            self.data.try_reserve_exact(grown - len)?;
            self.data.resize(grown, 0);
            Ok(())
        })?
    }

    /// Records the number of bytes that were read into [`ReadBuffer::room`].
    pub(crate) fn filled(&mut self, bytes: usize) {
        self.end += bytes;
        assert!(self.end <= self.data.len(), "more bytes filled than there was room");
        if self.cutter.is_some() {
            self.cut();
        }
    }

    /// Discards the batches of the first frame beyond `max_record_bytes`, now and as they arrive. Returns
    /// false unless it is a Produce request. See [`RecordCutter::of`].
    pub(crate) fn discard_records(&mut self, max_record_bytes: usize, later_bytes: usize) -> bool {
        let Some(cutter) = RecordCutter::of(&self.data[self.start..self.end], max_record_bytes, later_bytes)
        else {
            return false;
        };

        self.cutter = Some(Box::new(cutter));
        self.cut();
        self.shrink();
        true
    }

    /// Whether bytes of the first frame are still to be discarded, so that the buffer does not have all that
    /// was received.
    pub(crate) fn is_discarding(&self) -> bool {
        self.cutter.is_some()
    }

    #[cold]
    fn cut(&mut self) {
        if let Some(cutter) = &mut self.cutter {
            self.end = self.start + cutter.cut(&mut self.data[self.start..self.end]);
        }
        self.cutter.take_if(|cutter| cutter.is_finished());
    }

    /// Frees spare capacity, keeping the unread bytes. With at most [`OWN_BYTES`] unread, the buffer shrinks
    /// to fit them exactly. With more, the target size is at least [`BUFFER_BYTES`], and the buffer shrinks
    /// only if it is at least eight times that target.
    pub(crate) fn shrink(&mut self) {
        let (unread, held) = (self.end - self.start, self.data.len());
        let small = unread <= OWN_BYTES && held > unread;
        // The buffer is still large from an earlier frame.
        let oversized = held / 8 >= unread.max(BUFFER_BYTES);
        if !small && !oversized {
            return;
        }

        let mut retained = self.data[self.start..self.end].to_vec();
        if !small {
            retained.resize(unread.max(BUFFER_BYTES), 0);
        }
        (self.start, self.end) = (0, unread);
        pool::put(std::mem::replace(&mut self.data, retained));
        self.claim = Claim::new();
    }
}

impl Drop for ReadBuffer {
    fn drop(&mut self) {
        pool::put(std::mem::take(&mut self.data));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(buffer: &mut ReadBuffer, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if buffer.room().is_empty() {
                match buffer.memory() < BUFFER_BYTES {
                    true => buffer.take_pooled(),
                    false => buffer.grow(buffer.first_frame_bytes()).unwrap(),
                }
            }
            let room = buffer.room();
            let n = room.len().min(bytes.len());
            room[..n].copy_from_slice(&bytes[..n]);
            buffer.filled(n);
            bytes = &bytes[n..];
        }
    }

    #[test]
    fn frames_are_reassembled_from_partial_reads() {
        let mut buffer = ReadBuffer::default();
        let mut sent = Vec::new();
        for size in [0usize, 1, 100, 70_000, 300_000, 3] {
            sent.extend((size as i32).to_be_bytes());
            sent.extend((0..size).map(|i| i as u8));
        }
        let mut sizes = Vec::new();
        for piece in sent.chunks(1000) {
            fill(&mut buffer, piece);
            while let Front::Frame(size) = buffer.front(1 << 20) {
                let frame = buffer.take_frame(size);
                assert!(frame.iter().enumerate().all(|(i, b)| *b == i as u8));
                sizes.push(size);
            }
        }
        assert_eq!(sizes, [0, 1, 100, 70_000, 300_000, 3]);
        assert!(buffer.is_empty());
        buffer.shrink();
        assert!(buffer.data.is_empty());
    }

    #[test]
    fn invalid_frame_sizes_are_rejected_before_allocating() {
        for size in [-1i32, i32::MIN, 1025, i32::MAX] {
            let mut buffer = ReadBuffer::default();
            fill(&mut buffer, &size.to_be_bytes());
            assert_eq!(buffer.front(1024), Front::BadSize(size));
        }
    }

    #[test]
    fn partial_frame_does_not_retain_a_large_buffer() {
        let mut buffer = ReadBuffer::default();
        fill(&mut buffer, &[&100_000_000i32.to_be_bytes()[..], b"abcd"].concat());
        assert!(buffer.memory() >= BUFFER_BYTES);
        buffer.shrink();
        assert_eq!(buffer.memory(), 8);
        fill(&mut buffer, b"efgh");
        assert_eq!(&buffer.data[4..12], b"abcdefgh");
    }

    #[test]
    fn buffer_grows_with_the_received_bytes_up_to_the_frame_size() {
        let mut buffer = ReadBuffer::default();
        let size = 3_000_000usize;
        fill(&mut buffer, &(size as i32).to_be_bytes());
        for sent in (0..size).step_by(50_000) {
            fill(&mut buffer, &[1; 50_000]);
            let most = (sent + 50_000) * 9 / 4 + 4 * BUFFER_BYTES;
            assert!(buffer.memory() <= most, "{} for {sent}", buffer.memory());
        }
        assert_eq!(buffer.front(size), Front::Frame(size));
        assert_eq!(buffer.memory(), size + 4);
    }
}
