//! A request made of several buffers: newly encoded fields, and existing bytes such as record batches.
//! Existing bytes are sent without being copied.
//!
//! Invariant: the first buffer contains the size field and the whole request header.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use protocol::request::RequestHeader;

/// Position of the correlation id in a frame: after size, key and version.
const CORRELATION_ID_AT: usize = 8;
/// Most requests fit into a buffer of this size.
const INITIAL_BUFFER_BYTES: usize = 256;

/// An encoded request, held as a sequence of buffers.
#[derive(Debug)]
pub struct Outgoing {
    pub(super) key: i16,
    pub(super) version: i16,
    done: VecDeque<Bytes>,
    done_bytes: usize,
    /// The last buffer, to which newly encoded fields are appended.
    open: BytesMut,
    first: Option<BytesMut>,
}

impl Outgoing {
    /// Begins a request with its header.
    pub(super) fn new(key: i16, version: i16, client_id: &str) -> Self {
        let mut open = BytesMut::with_capacity(INITIAL_BUFFER_BYTES);
        open.put_i32(0);
        RequestHeader::put(key, version, 0, Some(client_id), &mut open);
        Self { key, version, done: VecDeque::new(), done_bytes: 0, open, first: None }
    }

    /// Returns the buffer to append the next bytes of the body to.
    pub fn out(&mut self) -> &mut BytesMut {
        &mut self.open
    }

    /// Appends bytes without a copy.
    pub fn push(&mut self, bytes: Bytes) {
        let open = self.open.split();
        self.done_bytes += open.len() + bytes.len();
        if self.first.is_none() {
            self.first = Some(open);
        } else {
            self.done.push_back(open.freeze());
        }
        self.done.push_back(bytes);
    }

    /// Completes the frame by filling in its size field. Returns `None` if the request is larger than the
    /// protocol allows.
    pub(super) fn finish(mut self) -> Option<Frame> {
        let size = i32::try_from(self.done_bytes + self.open.len() - 4).ok()?;
        let mut first = match self.first.take() {
            None => self.open,
            Some(first) => {
                self.done.push_back(self.open.freeze());
                first
            }
        };
        first[..4].copy_from_slice(&size.to_be_bytes());
        Some(Frame { first, rest: Pieces(self.done) })
    }
}

/// A complete request frame that only lacks its correlation id.
#[derive(Debug)]
pub(super) struct Frame {
    first: BytesMut,
    rest: Pieces,
}

impl Frame {
    /// Sets the correlation id, and returns the bytes.
    pub(super) fn numbered(mut self, correlation_id: i32) -> Pieces {
        self.first[CORRELATION_ID_AT..][..4].copy_from_slice(&correlation_id.to_be_bytes());
        self.rest.0.push_front(self.first.freeze());
        self.rest
    }
}

/// Buffers that are sent in order. Empty ones are skipped.
#[derive(Debug)]
pub(super) struct Pieces(VecDeque<Bytes>);

impl Buf for Pieces {
    fn remaining(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    fn chunk(&self) -> &[u8] {
        self.0.iter().find(|piece| !piece.is_empty()).map_or(&[], |piece| piece)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let pieces = self.0.iter().filter(|piece| !piece.is_empty());
        slices.iter_mut().zip(pieces).map(|(slice, piece)| *slice = IoSlice::new(piece)).count()
    }

    fn advance(&mut self, mut bytes: usize) {
        while let Some(piece) = self.0.front_mut() {
            if bytes < piece.len() {
                piece.advance(bytes);
                return;
            }
            bytes -= piece.len();
            self.0.pop_front();
        }
        assert_eq!(bytes, 0, "nobody advances over the end");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_of_a_request_are_sent_in_the_order_they_were_added() {
        let mut request = Outgoing::new(0, 9, "me");
        request.out().put_slice(b"before");
        request.push(Bytes::from_static(b"records"));
        request.push(Bytes::from_static(b"more"));
        request.out().put_slice(b"after");
        let mut frame = request.finish().unwrap().numbered(7);
        let mut sent = Vec::new();
        while frame.has_remaining() {
            let mut slices = [IoSlice::new(&[]); 2];
            let filled = frame.chunks_vectored(&mut slices);
            assert!(filled > 0 && slices[..filled].iter().all(|slice| !slice.is_empty()));
            let step = frame.chunk().len().min(3);
            sent.extend_from_slice(&frame.chunk()[..step]);
            frame.advance(step);
        }
        assert!(sent.ends_with(b"beforerecordsmoreafter"));
        assert_eq!(sent[..4], (sent.len() as i32 - 4).to_be_bytes());
        assert_eq!(sent[CORRELATION_ID_AT..][..4], 7i32.to_be_bytes());
    }
}
