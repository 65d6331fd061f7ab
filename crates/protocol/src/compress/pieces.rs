//! Decompresses piece by piece through one buffer.

use super::decompressor::Decompressor;
#[cfg(feature = "zstd")]
use super::zstandard;
use super::{Codec, DecompressError, gzip, lz4, snappy};
use crate::memory::Claim;

/// A buffer larger than this is freed after use.
const KEEP: usize = 4 * 1024 * 1024;

impl Decompressor {
    /// Begins to decompress `input`. All pieces together may have at most `limit` bytes.
    pub fn pieces<'d>(&'d mut self, codec: Codec, input: &'d [u8], limit: usize) -> Pieces<'d> {
        let format = match codec {
            Codec::None => Format::Plain,
            Codec::Gzip => Format::Gzip(gzip::Reader::default()),
            Codec::Snappy => Format::Snappy(snappy::Reader::default()),
            Codec::Lz4 => Format::Lz4(lz4::Reader::default()),
            #[cfg(feature = "zstd")]
            Codec::Zstd => Format::Zstd(zstandard::Reader::default()),
            #[cfg(not(feature = "zstd"))]
            Codec::Zstd => Format::Unavailable(codec),
        };
        Pieces { tools: self, format, input, limit, left: limit, claim: Claim::new(), start: 0, end: 0 }
    }
}

/// Decompressed bytes, piece by piece.
#[derive(Debug)]
pub struct Pieces<'d> {
    tools: &'d mut Decompressor,
    format: Format,
    /// The input that was not read yet.
    input: &'d [u8],
    limit: usize,
    left: usize,
    /// For a snappy block or a zstd window. Nothing else can be large.
    claim: Claim,
    /// The part of the buffer that was not consumed yet.
    start: usize,
    end: usize,
}

#[derive(Debug)]
enum Format {
    Plain,
    Gzip(gzip::Reader),
    Snappy(snappy::Reader),
    Lz4(lz4::Reader),
    #[cfg(feature = "zstd")]
    Zstd(zstandard::Reader),
    #[cfg(not(feature = "zstd"))]
    Unavailable(Codec),
}

impl Pieces<'_> {
    /// Returns bytes that were not consumed yet. The result is empty only at the end.
    #[inline]
    pub fn peek(&mut self) -> Result<&[u8], DecompressError> {
        if self.start < self.end {
            return Ok(&self.tools.buffer[self.start..self.end]);
        }
        self.refill()
    }

    /// Marks the first `len` bytes as consumed. `len` must not be larger than the result of [`Pieces::peek`].
    #[inline]
    pub fn consume(&mut self, len: usize) {
        if matches!(self.format, Format::Plain) {
            self.input = &self.input[len..];
        } else {
            self.start = (self.start + len).min(self.end);
        }
    }

    #[cold]
    fn refill(&mut self) -> Result<&[u8], DecompressError> {
        let Pieces { tools, input, .. } = self;
        let filled = match &mut self.format {
            Format::Plain => {
                return if input.len() > self.limit {
                    Err(DecompressError::TooLarge(self.limit))
                } else {
                    Ok(input)
                };
            }
            Format::Gzip(reader) => reader.fill(input, tools)?,
            Format::Snappy(reader) => match reader.fill(input, tools, self.left, &mut self.claim) {
                Err(DecompressError::TooLarge(_)) => return Err(DecompressError::TooLarge(self.limit)),
                result => result?,
            },
            Format::Lz4(reader) => reader.fill(input, tools)?,
            #[cfg(feature = "zstd")]
            Format::Zstd(reader) => {
                // A window takes memory only as far as it has been filled.
                let filled = reader.fill(input, tools)?;
                let window_bytes = tools.zstd.as_ref().map_or(0, |context| context.sizeof());
                self.claim.cover(window_bytes.min(self.limit - self.left + filled))?;
                filled
            }
            #[cfg(not(feature = "zstd"))]
            Format::Unavailable(codec) => return Err(DecompressError::Unsupported(codec.id().into())),
        };

        self.left = self.left.checked_sub(filled).ok_or(DecompressError::TooLarge(self.limit))?;
        (self.start, self.end) = (0, filled);
        Ok(&self.tools.buffer[..filled])
    }
}

impl Drop for Pieces<'_> {
    fn drop(&mut self) {
        if self.tools.buffer.len() > KEEP {
            self.tools.buffer = Vec::new();
        }
        #[cfg(feature = "zstd")]
        if self.tools.zstd.as_ref().is_some_and(|context| context.sizeof() > 2 * KEEP) {
            self.tools.zstd = None;
        }
    }
}
