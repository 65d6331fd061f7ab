//! Zstandard frames.

use std::io::{self, Write};

use bytes::buf::Writer;
use bytes::{BufMut, BytesMut};
use zstd::zstd_safe::{self, CCtx, CParameter, DCtx, InBuffer, OutBuffer};

use super::decompressor::{Decompressor, PIECE};
use super::{Codec, DecompressError, Spares, ZSTD_DEFAULT_LEVEL};

/// A larger compression context is freed after use. The default level needs 1.3 MB.
const MAX_CACHED_BYTES: usize = 4 * 1024 * 1024;
/// Without a known input size, the levels above this one would allocate tables of up to 650 MB.
const HIGHEST_FRUGAL_LEVEL: i32 = 10;
/// For those levels, the window and each table are limited to 2^22 entries, which take 36 MiB together.
const TABLE_LOG: u32 = 22;

/// A frame without a content size begins with its magic number, its descriptor and its window size (RFC
/// 8878).
const SHORT_HEADER_BYTES: usize = 6;
const DESCRIPTOR_AT: usize = 4;
/// The descriptor's bits for a content size of [`CONTENT_SIZE_BYTES`].
const HAS_LONG_CONTENT_SIZE: u8 = 0xc0;
const CONTENT_SIZE_BYTES: usize = 8;

/// For a small batch, a new context would cost a quarter as much as the compression.
static COMPRESSORS: Spares<CCtx<'static>> = Spares::new();

#[derive(Debug, Default)]
pub(super) struct Reader {
    state: State,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Start,
    /// Within a frame, or some output did not fit into the last piece.
    Inside,
    Between,
}

impl Reader {
    /// Writes the next piece into the buffer and returns its size; 0 at the end.
    pub(super) fn fill(
        &mut self,
        input: &mut &[u8],
        tools: &mut Decompressor,
    ) -> Result<usize, DecompressError> {
        tools.room(PIECE);
        let Decompressor { buffer, zstd, .. } = tools;
        let context = zstd.get_or_insert_with(DCtx::create);
        if self.state == State::Start {
            context.init().map_err(error)?;
            self.state = State::Inside;
        }
        while !(self.state == State::Between && input.is_empty()) {
            let mut source = InBuffer::around(input);
            let mut target = OutBuffer::around(&mut buffer[..PIECE]);
            let hint = context.decompress_stream(&mut target, &mut source).map_err(error)?;
            let (taken, filled) = (source.pos(), target.pos());
            *input = &input[taken..];
            self.state = if hint == 0 { State::Between } else { State::Inside };
            if filled > 0 {
                return Ok(filled);
            }
            if hint != 0 && input.is_empty() {
                return Err(DecompressError::Truncated(Codec::Zstd));
            }
        }
        Ok(0)
    }
}

fn error(code: zstd_safe::ErrorCode) -> DecompressError {
    DecompressError::Corrupt { codec: Codec::Zstd, reason: zstd_safe::get_error_name(code) }
}

/// Kafka's levels are -131072 to 22.
fn valid_level(level: Option<i32>) -> i32 {
    level.unwrap_or(ZSTD_DEFAULT_LEVEL).clamp(zstd_safe::min_c_level(), zstd_safe::max_c_level())
}

/// Writes one frame piece by piece, and puts the content size into its header at the end. Some clients cannot
/// decompress a large frame without it.
pub(crate) struct StreamEncoder {
    encoder: zstd::Encoder<'static, Writer<BytesMut>>,
    /// Where the frame begins. The library writes it [`CONTENT_SIZE_BYTES`] further on.
    start: usize,
    content_size: u64,
}

impl StreamEncoder {
    pub(super) fn new(level: Option<i32>, mut out: BytesMut) -> Self {
        let (level, start) = (valid_level(level), out.len());
        out.put_bytes(0, CONTENT_SIZE_BYTES);
        let mut encoder = zstd::Encoder::new(out.writer(), level).expect("the level is in range");
        encoder.include_contentsize(false).expect("no input was written yet");

        if level > HIGHEST_FRUGAL_LEVEL {
            for parameter in [CParameter::WindowLog, CParameter::HashLog, CParameter::ChainLog] {
                encoder.set_parameter(parameter(TABLE_LOG)).expect("the size is in range");
            }
        }
        Self { encoder, start, content_size: 0 }
    }

    pub(super) fn write(&mut self, input: &[u8]) -> io::Result<()> {
        self.content_size += input.len() as u64;
        self.encoder.write_all(input)
    }

    pub(super) fn size(&self) -> usize {
        self.encoder.get_ref().get_ref().len()
    }

    pub(super) fn finish(self) -> io::Result<BytesMut> {
        let mut out = self.encoder.finish()?.into_inner();

        let header = &mut out[self.start..][..SHORT_HEADER_BYTES + CONTENT_SIZE_BYTES];
        header.rotate_left(CONTENT_SIZE_BYTES);
        header[DESCRIPTOR_AT] |= HAS_LONG_CONTENT_SIZE;
        header[SHORT_HEADER_BYTES..].copy_from_slice(&self.content_size.to_le_bytes());
        Ok(out)
    }
}

/// Appends a frame.
pub(super) fn compress(level: Option<i32>, input: &[u8], out: &mut BytesMut) {
    let level = valid_level(level);
    let mut context = COMPRESSORS.take().unwrap_or_else(CCtx::create);

    let start = out.len();
    out.resize(start + zstd_safe::compress_bound(input.len()), 0);
    let len = context
        .compress(&mut out[start..], input, level)
        .expect("the level is in range and the output has room for any input");
    out.truncate(start + len);

    if context.sizeof() <= MAX_CACHED_BYTES {
        COMPRESSORS.put(context);
    }
}
