//! Responses that wait to be sent: bytes, and ranges of files that the kernel sends directly.
//!
//! Pieces keep their order. Neighbouring bytes share one buffer. A file range keeps its file open, so that a
//! response stays complete even if the segment is deleted.

use std::fs::File;
use std::io;
use std::sync::Arc;

use protocol::memory;
use smallvec::SmallVec;
use tokio::net::TcpStream;

use crate::platform;
use crate::transport::{TlsStream, Transport};

/// File ranges of this size and above are sent with `sendfile`. Smaller ones are read into the buffer.
///
/// In measurements with a single range, the extra system call cost more than the copy below 4 to 8 KiB. While
/// the outbox is small, the caller may also copy larger ranges into it.
pub const SENDFILE_MIN_BYTES: usize = 8 * 1024;
/// Bytes per `sendfile` call. The limit keeps one response from blocking the other tasks of a worker.
const SENDFILE_STEP_BYTES: usize = 1024 * 1024;
/// Bytes that a connection sends before it yields to others.
const TURN_BYTES: usize = 4 * 1024 * 1024;
/// A node with less memory copies its responses. Pages that `sendfile` has put into the socket of a peer on the same
/// host stay in this node's container until the peer reads them, and one socket can hold 32 MiB.
const SENDFILE_MEMORY_BYTES: usize = 1 << 30;
/// Bytes of a file that are copied at once.
const COPY_BYTES: usize = 64 * 1024;
/// Bytes of a file that are encrypted at once. This is the size of one TLS record.
const RECORD_BYTES: usize = 16 * 1024;
/// A buffer larger than this is freed after use.
const KEEP_BYTES: usize = 256 * 1024;
/// The size of a new buffer. Most responses fit into it, so it rarely has to grow.
const FIRST_BYTES: usize = 256;

/// A file that is the source of a response.
pub trait FileSource: Send + Sync {
    /// Calls `read` with the open file. Reads are positional, so many responses can share the file.
    fn with_file(&self, read: &mut dyn FnMut(&File) -> io::Result<usize>) -> io::Result<usize>;

    /// Reports that the kernel could not read the file, which is a disk failure rather than a network
    /// failure. The connection is closed afterwards.
    fn failed(&self, error: &io::Error);
}

/// A plain file, whose read failures need not be reported.
impl FileSource for File {
    fn with_file(&self, read: &mut dyn FnMut(&File) -> io::Result<usize>) -> io::Result<usize> {
        read(self)
    }

    fn failed(&self, _error: &io::Error) {}
}

/// A range of a file.
#[derive(Clone)]
pub struct FileRange {
    /// The file.
    pub file: Arc<dyn FileSource>,
    /// Position of the first byte.
    pub position: u64,
    /// Number of bytes.
    pub len: usize,
}

impl FileRange {
    fn read_onto(&self, bytes: &mut Vec<u8>) -> io::Result<()> {
        let (start, mut done) = (bytes.len(), 0);
        bytes.resize(start + self.len, 0);

        while done < self.len {
            let end = self.len.min(done + memory::READ_BYTES);
            let (piece, position) = (&mut bytes[start..][done..end], self.position + done as u64);
            match self.file.with_file(&mut |file| platform::read_at(file, piece, position))? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => done += read,
            }
        }
        Ok(())
    }
}

enum Piece {
    /// The bytes in the buffer up to this position.
    Bytes {
        end: usize,
    },
    File(FileRange),
}

/// The result of one call of [`Outbox::try_send`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sent {
    /// Everything is sent, and the outbox is empty.
    All,
    /// The socket can accept more, but the connection has sent [`TURN_BYTES`] and must yield.
    Step,
    /// The socket's send buffer is full.
    Blocked,
}

/// Responses that wait to be sent, in their order.
#[derive(Default)]
pub struct Outbox {
    buffer: Vec<u8>,
    /// The completed pieces, in sending order. The bytes in `buffer` after the last `Bytes` piece form a
    /// final piece that can still grow.
    pieces: SmallVec<Piece, 1>,
    /// The position in `buffer` at which the last `Bytes` piece ends.
    closed: usize,
    /// Bytes of all file pieces.
    file_bytes: usize,
    /// The first piece that has not been sent completely, and the position in `buffer` up to which bytes have
    /// been sent.
    next_piece: usize,
    sent: usize,
    /// Number of bytes sent so far, including files.
    sent_bytes: usize,
    /// Labels of the responses for which the service wants to know when they were sent.
    labels: Vec<i16>,
}

impl Outbox {
    /// Creates an empty outbox, which allocates nothing until it is written to.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty() && self.pieces.is_empty()
    }

    /// Returns the number of bytes in the outbox, including files.
    pub fn len(&self) -> usize {
        self.buffer.len() + self.file_bytes
    }

    /// Returns the memory that the outbox's buffer occupies, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.buffer.capacity()
    }

    /// Returns the buffer for responses. The caller may only append to it, or change bytes that it has
    /// appended since the last call.
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Appends a range of a file.
    pub fn push_file(&mut self, range: FileRange) {
        if range.len == 0 {
            return;
        }
        self.close_bytes();
        self.file_bytes += range.len;
        self.pieces.push(Piece::File(range));
    }

    /// Copies the contents into a vector, reading the file ranges. Must be called before any bytes are sent.
    pub fn to_vec(&self) -> io::Result<Vec<u8>> {
        let (mut bytes, mut from) = (Vec::with_capacity(self.len()), 0);
        for piece in &self.pieces {
            match piece {
                Piece::Bytes { end } => {
                    bytes.extend_from_slice(&self.buffer[from..*end]);
                    from = *end;
                }
                Piece::File(range) => range.read_onto(&mut bytes)?,
            }
        }
        bytes.extend_from_slice(&self.buffer[from..]);
        Ok(bytes)
    }

    /// Labels the last response. The label is passed to [`Service::sent`](crate::Service::sent) once the
    /// response has been sent.
    pub fn label(&mut self, label: i16) {
        self.labels.push(label);
    }

    /// Returns the labels added with [`Outbox::label`]. The caller clears them after sending.
    pub(crate) fn labels(&mut self) -> &mut Vec<i16> {
        &mut self.labels
    }

    /// Begins a frame: reserves its size field, and returns a mark for [`Outbox::end_frame`].
    pub fn begin_frame(&mut self) -> FrameMark {
        let at = self.buffer.len();
        if at == 0 {
            self.buffer.reserve(FIRST_BYTES);
        }
        self.buffer.extend_from_slice(&[0; 4]);
        FrameMark { at, len: self.len() }
    }

    /// Writes the size field of a frame.
    ///
    /// Panics if the frame is too large for a size field.
    pub fn end_frame(&mut self, mark: FrameMark) {
        let size = i32::try_from(self.len() - mark.len).expect("an answer is smaller than 2 GiB");
        self.buffer[mark.at..mark.at + 4].copy_from_slice(&size.to_be_bytes());
    }

    /// Removes everything since `mark`, as if the frame had not been begun.
    pub fn cancel_frame(&mut self, mark: FrameMark) {
        assert!(
            self.closed <= mark.at,
            "a frame that holds files cannot be taken back: closed {} mark {}",
            self.closed,
            mark.at
        );
        self.buffer.truncate(mark.at);
    }

    /// Moves all pieces of `other` to the end of this outbox.
    pub fn append(&mut self, mut other: Outbox) {
        if self.is_empty() {
            *self = other;
            return;
        }

        other.close_bytes();
        self.labels.append(&mut other.labels);
        let mut from = 0;
        for piece in other.pieces {
            match piece {
                Piece::Bytes { end } => {
                    self.buffer.extend_from_slice(&other.buffer[from..end]);
                    from = end;
                }
                Piece::File(range) => self.push_file(range),
            }
        }
    }

    fn close_bytes(&mut self) {
        if self.closed < self.buffer.len() {
            self.closed = self.buffer.len();
            self.pieces.push(Piece::Bytes { end: self.closed });
        }
    }

    /// Returns the number of bytes that are not sent yet.
    pub(crate) fn unsent(&self) -> usize {
        self.len() - self.sent_bytes
    }

    /// Sends as many bytes as the connection accepts, up to the limit for one turn.
    pub(crate) fn try_send(&mut self, transport: &mut Transport) -> io::Result<Sent> {
        match transport {
            Transport::Plain(socket) => self.try_send_plain(socket),
            Transport::Tls(stream) => self.try_send_encrypted(stream),
        }
    }

    fn try_send_plain(&mut self, socket: &TcpStream) -> io::Result<Sent> {
        self.close_bytes();
        let before = self.sent_bytes;
        let copies = memory::limit_bytes() < SENDFILE_MEMORY_BYTES;

        while self.next_piece < self.pieces.len() {
            if self.sent_bytes - before >= TURN_BYTES {
                return Ok(Sent::Step);
            }

            let more = self.next_piece + 1 < self.pieces.len();
            let progress = match &mut self.pieces[self.next_piece] {
                Piece::Bytes { end } => {
                    let rest = &self.buffer[self.sent..*end];
                    platform::try_send(socket, rest, more).map(|n| {
                        self.sent += n;
                        (n, self.sent == *end)
                    })
                }
                Piece::File(range) if copies => {
                    copy_file::<COPY_BYTES>(range, |bytes| platform::try_send(socket, bytes, false))
                        .map(|n| (n, range.len == 0))
                }
                Piece::File(range) => try_send_file(socket, range).map(|n| (n, range.len == 0)),
            };

            match progress {
                Ok((n, is_done)) => {
                    self.sent_bytes += n;
                    self.next_piece += usize::from(is_done);
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(Sent::Blocked),
                Err(e) => return Err(e),
            }
        }

        self.reset();
        Ok(Sent::All)
    }

    /// Alternately fills the TLS buffer and flushes it. The outbox becomes empty only once everything is
    /// written to the socket.
    fn try_send_encrypted(&mut self, stream: &mut TlsStream) -> io::Result<Sent> {
        self.close_bytes();
        let before = self.sent_bytes;

        loop {
            while self.next_piece < self.pieces.len() {
                let (n, is_done) = match &mut self.pieces[self.next_piece] {
                    Piece::Bytes { end } => {
                        let n = stream.encrypt(&self.buffer[self.sent..*end])?;
                        self.sent += n;
                        (n, self.sent == *end)
                    }
                    Piece::File(range) => {
                        (copy_file::<RECORD_BYTES>(range, |bytes| stream.encrypt(bytes))?, range.len == 0)
                    }
                };
                self.sent_bytes += n;
                self.next_piece += usize::from(is_done);
                if n == 0 {
                    break;
                }
            }

            if !stream.try_flush()? {
                return Ok(Sent::Blocked);
            }
            if self.next_piece == self.pieces.len() {
                self.reset();
                return Ok(Sent::All);
            }
            if self.sent_bytes - before >= TURN_BYTES {
                return Ok(Sent::Step);
            }
        }
    }

    fn reset(&mut self) {
        if self.buffer.capacity() > KEEP_BYTES {
            self.buffer = Vec::new();
        }
        self.buffer.clear();
        self.pieces.clear();
        self.closed = 0;
        self.file_bytes = 0;
        self.next_piece = 0;
        self.sent = 0;
        self.sent_bytes = 0;
    }

    /// Frees the outbox's buffers. Panics if the outbox is not empty.
    pub(crate) fn release(&mut self) {
        assert!(self.is_empty(), "released with unsent bytes");
        *self = Self::default();
    }
}

/// The beginning of a frame; see [`Outbox::begin_frame`].
#[must_use]
pub struct FrameMark {
    at: usize,
    len: usize,
}

fn try_send_file(socket: &TcpStream, range: &mut FileRange) -> io::Result<usize> {
    let (len, failed) = (range.len.min(SENDFILE_STEP_BYTES), |error: &io::Error| range.file.failed(error));
    let sent = range
        .file
        .with_file(&mut |file| platform::try_send_file(socket, file, range.position, len, failed))?;
    if sent == 0 {
        // The size field has already been sent, and the response cannot be completed, so the connection must
        // be closed.
        return Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "a segment file ended in the middle of a response",
        ));
    }

    range.position += sent as u64;
    range.len -= sent;
    Ok(sent)
}

/// Reads the next bytes of a file range, and passes them to `take`, which returns how many it has taken.
fn copy_file<const BYTES: usize>(
    range: &mut FileRange,
    take: impl FnOnce(&[u8]) -> io::Result<usize>,
) -> io::Result<usize> {
    let mut bytes = [0; BYTES];
    let read_len = range.len.min(BYTES);
    let read = range.file.with_file(&mut |file| {
        platform::read_at(file, &mut bytes[..read_len], range.position)
            .inspect_err(|error| range.file.failed(error))
    })?;
    if read == 0 {
        return Err(io::Error::new(
            io::ErrorKind::UnexpectedEof,
            "a segment file ended in the middle of a response",
        ));
    }

    let taken = take(&bytes[..read])?;
    range.position += taken as u64;
    range.len -= taken;
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_size_includes_file_ranges_and_bytes() {
        let mut outbox = Outbox::new();
        let mark = outbox.begin_frame();
        outbox.buffer().extend_from_slice(b"head");
        let file = Arc::new(tempfile::tempfile().unwrap());
        outbox.push_file(FileRange { file, position: 0, len: 10 });
        outbox.buffer().extend_from_slice(b"tail");
        outbox.end_frame(mark);
        assert_eq!(&outbox.buffer()[..4], 18i32.to_be_bytes());
        assert_eq!(outbox.len(), 22);
    }

    #[test]
    fn appending_an_outbox_keeps_bytes_and_file_ranges_in_order() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let mut first = Outbox::new();
        first.buffer().extend_from_slice(b"a");
        let mut second = Outbox::new();
        second.buffer().extend_from_slice(b"b");
        second.push_file(FileRange { file, position: 0, len: 3 });
        second.buffer().extend_from_slice(b"c");
        first.append(second);
        first.close_bytes();
        assert_eq!(first.len(), 6);
        let shape: Vec<_> = first
            .pieces
            .iter()
            .map(|p| match p {
                Piece::Bytes { end } => *end as i64,
                Piece::File(r) => -(r.len as i64),
            })
            .collect();
        assert_eq!(shape, [2, -3, 3]);
    }
}
