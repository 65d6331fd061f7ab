//! Compresses piece by piece, so that the whole input is never in memory.

use std::io::Write;

use bytes::buf::Writer;
use bytes::{BufMut, BytesMut};
use flate2::write::GzEncoder;

#[cfg(feature = "zstd")]
use super::zstandard;
use super::{Codec, gzip, lz4, snappy};

const IN_MEMORY: &str = "writing to memory cannot fail";

/// A compression in progress. It appends one gzip member, or one frame, to its buffer.
#[allow(clippy::large_enum_variant, reason = "there is one for each copy of a batch, on the stack")]
pub(crate) enum Compressor {
    Plain(BytesMut),
    Gzip(GzEncoder<Writer<BytesMut>>),
    Snappy(BytesMut),
    Lz4(BytesMut, Option<i32>),
    #[cfg(feature = "zstd")]
    Zstd(zstandard::StreamEncoder),
}

impl Compressor {
    /// `level` has the same meaning as for [`super::compress`].
    pub(crate) fn new(codec: Codec, level: Option<i32>, mut out: BytesMut) -> Self {
        match codec {
            Codec::None => Self::Plain(out),
            Codec::Gzip => Self::Gzip(gzip::encoder(level, out.writer())),
            Codec::Snappy => {
                snappy::put_header(&mut out);
                Self::Snappy(out)
            }
            Codec::Lz4 => {
                lz4::put_header(&mut out);
                Self::Lz4(out, level)
            }
            #[cfg(feature = "zstd")]
            Codec::Zstd => Self::Zstd(zstandard::StreamEncoder::new(level, out)),
            #[cfg(not(feature = "zstd"))]
            Codec::Zstd => unreachable!("a producer checks that its codec is available"),
        }
    }

    pub(crate) fn write(&mut self, input: &[u8]) {
        match self {
            Self::Plain(out) => out.extend_from_slice(input),
            Self::Gzip(encoder) => encoder.write_all(input).expect(IN_MEMORY),
            Self::Snappy(out) => snappy::put_blocks(input, out),
            Self::Lz4(out, level) => lz4::put_blocks(*level, input, out),
            #[cfg(feature = "zstd")]
            Self::Zstd(encoder) => encoder.write(input).expect(IN_MEMORY),
        }
    }

    /// The size of the buffer so far. The codec may still hold back the output for the last block.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Plain(out) | Self::Snappy(out) | Self::Lz4(out, _) => out.len(),
            Self::Gzip(encoder) => encoder.get_ref().get_ref().len(),
            #[cfg(feature = "zstd")]
            Self::Zstd(encoder) => encoder.size(),
        }
    }

    pub(crate) fn finish(self) -> BytesMut {
        match self {
            Self::Plain(out) | Self::Snappy(out) => out,
            Self::Gzip(encoder) => encoder.finish().expect(IN_MEMORY).into_inner(),
            Self::Lz4(mut out, _) => {
                lz4::put_end(&mut out);
                out
            }
            #[cfg(feature = "zstd")]
            Self::Zstd(encoder) => encoder.finish().expect(IN_MEMORY),
        }
    }
}
