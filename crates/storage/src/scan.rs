//! Scans the batches of a `.log` file, either reading only their headers or validating every byte.
//!
//! A scan reads with `pread` through a single buffer, which never grows beyond the size of the file. A large
//! batch passes through it in pieces, unless the caller needs its bytes.

mod intact;
mod search;
#[cfg(test)]
mod tests;
mod unknown;
mod walk;

use std::io;

use protocol::batch::{self, BatchHeader, Checksum, RawBatch};
use protocol::memory::{self, Claim, SMALL_BYTES};

pub(crate) use self::intact::{Expected, verify};
pub(crate) use self::search::{Bounds, Search, good_at};
pub use self::unknown::is_unknown_format;
pub(crate) use self::unknown::{Unknown, is_unknown_magic};
pub(crate) use self::walk::{Plausible, Walk};
use crate::names::MAX_END_OFFSET;
use crate::segment_file::SegmentFile;

/// Read size for a scan of headers. It matches the default index interval.
const HEADER_CHUNK: usize = 4096;
/// Read size for a scan of whole batches.
const BATCH_CHUNK: usize = 256 * 1024;

/// A disk writes sectors of at least this size, in any order. A power loss can therefore tear even a single
/// page.
pub(crate) const SECTOR_BYTES: u64 = 512;

/// The [`Step::Bad`] reason for a complete but invalid message of format 0 or 1. The bytes may also be a
/// format 2 batch whose magic byte is corrupted.
pub(crate) const OLD_FORMAT: &str = "damaged message of format 0 or 1";

/// The [`Step::Bad`] reason for a batch that extends beyond the end of the file.
pub(crate) const CUT_OFF: &str = "truncated within a batch";

/// The [`Step::Bad`] reason for a batch whose bytes have changed.
const WRONG_CHECKSUM: &str = "checksum does not match";

/// How much of each batch is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Only the header. For a compressed wrapper message of format 0 or 1 ([`BatchHeader::is_wrapper`]), the
    /// header does not give the real base offset.
    Header,
    /// Like [`Depth::Header`], and the CRC is verified. The records are not interpreted.
    Checksum,
    /// All bytes. The CRC is verified, and the header has the real base offset even for a wrapper message. If
    /// a batch is intact but this version cannot read it, the step fails with an error (see
    /// [`is_unknown_format`]).
    Checked,
    /// Like [`Depth::Checked`], and the batch is in [`BatchScan::batch_bytes`] if the memory for it is free.
    Loaded,
}

/// What [`BatchScan::step`] found at the current position.
#[derive(Debug)]
pub(crate) enum Step {
    /// A whole batch.
    Batch(BatchHeader),
    /// The end of the file, right after a batch.
    End,
    /// There is no valid batch here. The scan can only continue after a [`BatchScan::seek`].
    Bad(&'static str),
}

/// A sequential scan over the batches of a file.
#[derive(Debug)]
pub(crate) struct BatchScan<'a> {
    file: &'a SegmentFile,
    depth: Depth,
    end: u64,
    /// Position where the next step begins.
    next: u64,
    /// Position where the last step began.
    position: u64,
    /// Size of the last batch.
    last_size: usize,
    buffer: Vec<u8>,
    claim: Claim,
    /// File position of the first byte in the buffer, and the number of bytes in use.
    buffer_at: u64,
    filled: usize,
}

impl<'a> BatchScan<'a> {
    /// Begins at `position`. Bytes from `end` on are ignored.
    pub(crate) fn new(file: &'a SegmentFile, position: u64, end: u64, depth: Depth) -> Self {
        BatchScan {
            file,
            depth,
            end,
            next: position,
            position,
            last_size: 0,
            buffer: Vec::new(),
            claim: Claim::new(),
            buffer_at: position,
            filled: 0,
        }
    }

    /// The file position of the batch that [`BatchScan::step`] last read.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// The file position just after the batch that [`BatchScan::step`] last read.
    pub(crate) fn next_position(&self) -> u64 {
        self.next
    }

    /// The bytes of the batch that [`BatchScan::step`] last read. Empty if the scan has not loaded them.
    pub(crate) fn batch_bytes(&self) -> &[u8] {
        let start = self.position.saturating_sub(self.buffer_at) as usize;
        let end = self.next.saturating_sub(self.buffer_at) as usize;
        self.buffer[..self.filled].get(start..end).unwrap_or_default()
    }

    /// Continues at another position.
    pub(crate) fn seek(&mut self, position: u64) {
        self.next = position;
    }

    /// Reads the batch that begins where the last one ended.
    #[inline]
    pub(crate) fn step(&mut self) -> io::Result<Step> {
        self.position = self.next;
        let left = self.end.saturating_sub(self.position);
        if left == 0 {
            return Ok(Step::End);
        }

        // Parse the header. A message of an old format may be shorter than a batch header.
        if !self.fill(left.min(batch::HEADER_SIZE as u64) as usize)? {
            return Ok(Step::Bad(CUT_OFF));
        }
        let header = match BatchHeader::parse(self.buffered()) {
            Ok(header) if has_offsets(&header) => header,
            _ => return self.classify_invalid(left, "no batch header"),
        };
        let size = header.size();
        if size as u64 > left {
            return Ok(Step::Bad(CUT_OFF));
        }

        let step = match self.depth {
            Depth::Header => Step::Batch(header),
            Depth::Checksum => self.check_crc(header)?,
            Depth::Checked | Depth::Loaded => self.check(header, left)?,
        };
        if matches!(step, Step::Batch(_)) {
            self.last_size = size;
            self.next = self.position + size as u64;
        }
        Ok(step)
    }

    fn check_crc(&mut self, header: BatchHeader) -> io::Result<Step> {
        let size = header.size();
        let is_valid = if size > BATCH_CHUNK {
            self.has_valid_crc(&header)?
        } else {
            self.fill(size)? && batch::verify_crc(&self.buffered()[..size]).is_ok()
        };
        Ok(if is_valid { Step::Batch(header) } else { Step::Bad(WRONG_CHECKSUM) })
    }

    /// Verifies the CRC of the batch at the current position, and makes sure that this version understands it.
    fn check(&mut self, header: BatchHeader, left: u64) -> io::Result<Step> {
        let size = header.size();
        let wants_bytes = self.depth == Depth::Loaded && self.grow(size).is_ok();
        if size > SMALL_BYTES && !wants_bytes {
            // A damaged length can claim the whole file, so nothing is allocated before the CRC has matched.
            if !self.has_valid_crc(&header)? {
                return self.classify_invalid(left, WRONG_CHECKSUM);
            }
            if header.codec().is_none() {
                return Err(Unknown::Codec(header.codec_id()).at(self.position));
            }
            if !header.is_wrapper() && !header.is_control() {
                return Ok(Step::Batch(header));
            }
            memory::essential(|| self.grow(size))?;
        }

        if !self.fill(size)? {
            return Ok(Step::Bad(CUT_OFF));
        }
        let batch = RawBatch { position: 0, bytes: &self.buffered()[..size] };
        let header = match batch::verify_crc(batch.bytes).and_then(|()| batch.exact_header()) {
            Ok(header) if has_offsets(&header) => header,
            _ => return self.classify_invalid(left, WRONG_CHECKSUM),
        };
        match Unknown::within(&header, &batch) {
            Some(unknown) => Err(unknown.at(self.position)),
            None => Ok(Step::Batch(header)),
        }
    }

    /// Reads the batch at the current position in pieces, and compares its CRC with that of `header`.
    fn has_valid_crc(&self, header: &BatchHeader) -> io::Result<bool> {
        let (mut checksum, start) = Checksum::begin(header.magic);
        let mut chunk = vec![0; BATCH_CHUNK.min(header.size())];

        for at in (start..header.size()).step_by(BATCH_CHUNK) {
            let piece = &mut chunk[..BATCH_CHUNK.min(header.size() - at)];
            if self.file.read_at(piece, self.position + at as u64)? < piece.len() {
                return Ok(false);
            }
            checksum.update(piece);
        }
        Ok(checksum.sum() == header.crc)
    }

    /// Makes the buffer large enough for `len` bytes.
    fn grow(&mut self, len: usize) -> Result<(), memory::Shortage> {
        let len = len.max(self.buffer.len());
        self.claim.allocate(len, || self.buffer.resize(len, 0))
    }

    /// Determines why the bytes at the current position are not a valid batch of a known format. `left` is
    /// the number of bytes from there to the end of the scan.
    #[cold]
    fn classify_invalid(&self, left: u64, reason: &'static str) -> io::Result<Step> {
        let bytes = self.buffered();

        // If the bytes look like a batch of a newer message format, return an error, so that they are not
        // removed as damage. The exception is a format 2 batch that merely has one flipped bit in its magic
        // byte.
        if matches!(self.depth, Depth::Checked | Depth::Loaded)
            && let Some(unknown) = Unknown::magic(bytes, self.file.base_offset(), left)
            && !unknown::with_unflipped_magic(bytes)
                .map_or(Ok(false), |header| self.has_valid_crc(&header))?
        {
            return Err(unknown.at(self.position));
        }

        let is_whole = matches!(batch::batch_size(bytes), Ok(Some(size)) if size as u64 <= left);
        let is_old = is_whole && RawBatch { position: 0, bytes }.magic() < batch::MAGIC;
        Ok(Step::Bad(if is_old { OLD_FORMAT } else { reason }))
    }

    /// Rereads the batch that [`BatchScan::step`] last read, this time in full and with a CRC check
    /// ([`Depth::Checked`]).
    pub(crate) fn check_last(&self) -> io::Result<Step> {
        // If the last step returned `Step::Bad`, the end of its batch is unknown, so allow reading up to the
        // end of the scan.
        let end = if self.next > self.position { self.next } else { self.end };
        BatchScan::new(self.file, self.position, end, Depth::Checked).step()
    }

    /// The bytes in the buffer from the current position on.
    fn buffered(&self) -> &[u8] {
        &self.buffer[(self.position - self.buffer_at) as usize..self.filled]
    }

    /// Makes sure that the buffer has `len` bytes from the current position on. Returns false if the file is
    /// too short.
    #[inline]
    fn fill(&mut self, len: usize) -> io::Result<bool> {
        let available = (self.buffer_at + self.filled as u64).saturating_sub(self.position);
        if self.position >= self.buffer_at && available >= len as u64 {
            Ok(true)
        } else {
            self.read_chunk(len)
        }
    }

    fn read_chunk(&mut self, len: usize) -> io::Result<bool> {
        let chunk = match self.depth {
            // A batch that is larger than a chunk is read in pieces, and the next batch is probably as large.
            Depth::Checksum if self.last_size > BATCH_CHUNK => len,
            Depth::Checksum | Depth::Checked | Depth::Loaded => BATCH_CHUNK,
            // The last batch was larger than a chunk, and the next batch probably is too. A whole chunk would
            // then contain only one header, so read just that header.
            Depth::Header if self.last_size > HEADER_CHUNK => len,
            Depth::Header => HEADER_CHUNK,
        };
        let read_len = (chunk.max(len) as u64).min(self.end - self.position) as usize;
        if self.buffer.len() > SMALL_BYTES.max(2 * read_len) {
            (self.buffer, self.claim) = (Vec::new(), Claim::new());
        }
        memory::essential(|| self.grow(read_len))?;

        self.buffer_at = self.position;
        self.filled = self.file.read_at(&mut self.buffer[..read_len], self.position)?;
        Ok(self.filled >= len)
    }
}

impl SegmentFile {
    /// Reads the header of the batch at `position`. Returns `None` if there is no complete batch before
    /// `end`.
    ///
    /// A compressed wrapper message of format 0 or 1 ([`BatchHeader::is_wrapper`]) is read in full, to find
    /// its real base offset.
    pub fn header_at(&self, position: u64, end: u64) -> io::Result<Option<BatchHeader>> {
        let mut bytes = [0; batch::HEADER_SIZE];
        let filled = self.read_at(&mut bytes, position)?;

        let fits = |header: &BatchHeader| position + header.size() as u64 <= end;
        match BatchHeader::parse(&bytes[..filled]).ok().filter(fits) {
            Some(header) if header.is_wrapper() => {
                let bytes = memory::essential(|| self.read_bytes(position, header.size()))?;
                Ok(RawBatch { position: 0, bytes: &bytes }.exact_header().ok())
            }
            header => Ok(header),
        }
    }
}

/// Whether the batch has valid offsets that cannot overflow.
pub(crate) fn has_offsets(header: &BatchHeader) -> bool {
    let delta = i64::from(header.last_offset_delta);
    header.base_offset >= 0 && delta >= 0 && header.base_offset < MAX_END_OFFSET - delta
}
