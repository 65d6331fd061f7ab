//! gzip: one or more members, read like Java's `GZIPInputStream` does.

use std::io::Write;

use bytes::{BufMut, BytesMut};
use flate2::write::GzEncoder;
use flate2::{Compression, Crc, Decompress, FlushDecompress, Status};

use super::decompressor::{Decompressor, PIECE};
use super::{Codec, DecompressError};

/// What level -1, Kafka's default, stands for.
pub(super) const DEFAULT_LEVEL: i32 = 6;
const FHCRC: u8 = 2;
const FEXTRA: u8 = 4;
const FNAME: u8 = 8;
const FCOMMENT: u8 = 16;
const TRUNCATED: DecompressError = DecompressError::Truncated(Codec::Gzip);

fn corrupt(reason: &'static str) -> DecompressError {
    DecompressError::Corrupt { codec: Codec::Gzip, reason }
}

#[derive(Debug, Default)]
pub(super) struct Reader {
    state: State,
    crc: Crc,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    FirstHeader,
    Body,
    Done,
}

impl Reader {
    /// Writes the next piece into the buffer and returns its size; 0 at the end.
    pub(super) fn fill(
        &mut self,
        input: &mut &[u8],
        tools: &mut Decompressor,
    ) -> Result<usize, DecompressError> {
        if self.state == State::FirstHeader {
            self.begin(input, tools)?;
        }
        while self.state == State::Body {
            tools.room(PIECE);
            let Decompressor { buffer, inflate, .. } = tools;
            let inflate = inflate.get_or_insert_with(|| Box::new(Decompress::new(false)));
            let (in_before, out_before) = (inflate.total_in(), inflate.total_out());
            let status = inflate
                .decompress(input, &mut buffer[..PIECE], FlushDecompress::None)
                .map_err(|_| corrupt("invalid deflate stream"))?;
            *input = &input[(inflate.total_in() - in_before) as usize..];
            let filled = (inflate.total_out() - out_before) as usize;
            self.crc.update(&buffer[..filled]);
            if status == Status::StreamEnd {
                self.end(input, tools)?;
            } else if filled == 0 && input.is_empty() {
                return Err(TRUNCATED);
            } else if filled == 0 && inflate.total_in() == in_before {
                return Err(corrupt("no progress"));
            }
            if filled > 0 {
                return Ok(filled);
            }
        }
        Ok(0)
    }

    fn begin(&mut self, input: &mut &[u8], tools: &mut Decompressor) -> Result<(), DecompressError> {
        *input = &input[header_len(input)?..];
        if let Some(inflate) = &mut tools.inflate {
            inflate.reset(false);
        }
        self.crc = Crc::new();
        self.state = State::Body;
        Ok(())
    }

    /// Checks the trailer of a member. Continues if another member follows, and ignores all other bytes after
    /// it.
    fn end(&mut self, input: &mut &[u8], tools: &mut Decompressor) -> Result<(), DecompressError> {
        let (trailer, rest) = input.split_first_chunk::<8>().ok_or(TRUNCATED)?;
        let [a, b, c, d, e, f, g, h] = *trailer;
        if u32::from_le_bytes([a, b, c, d]) != self.crc.sum()
            || u32::from_le_bytes([e, f, g, h]) != self.crc.amount()
        {
            return Err(corrupt("wrong trailer"));
        }
        *input = rest;
        if rest.is_empty() || self.begin(input, tools).is_err() {
            self.state = State::Done;
        }
        Ok(())
    }
}

/// Length of the member header at the front of `input`.
fn header_len(input: &[u8]) -> Result<usize, DecompressError> {
    let (fixed, rest) = input.split_first_chunk::<10>().ok_or(TRUNCATED)?;
    if fixed[..2] != [0x1f, 0x8b] {
        return Err(corrupt("not in GZIP format"));
    }
    if fixed[2] != 8 {
        return Err(corrupt("unsupported compression method"));
    }
    let (flags, mut left) = (fixed[3], rest);
    if flags & FEXTRA != 0 {
        let (len, after) = left.split_first_chunk::<2>().ok_or(TRUNCATED)?;
        left = after.get(usize::from(u16::from_le_bytes(*len))..).ok_or(TRUNCATED)?;
    }
    for flag in [FNAME, FCOMMENT] {
        if flags & flag != 0 {
            let end = left.iter().position(|&byte| byte == 0).ok_or(TRUNCATED)?;
            left = &left[end + 1..];
        }
    }
    if flags & FHCRC != 0 {
        let mut crc = Crc::new();
        crc.update(&input[..input.len() - left.len()]);
        let (stored, after) = left.split_first_chunk::<2>().ok_or(TRUNCATED)?;
        if u16::from_le_bytes(*stored) != crc.sum() as u16 {
            return Err(corrupt("header checksum mismatch"));
        }
        left = after;
    }
    Ok(input.len() - left.len())
}

/// An encoder for one member. Kafka's levels are 1 to 9, and -1 for the default.
pub(super) fn encoder<W: Write>(level: Option<i32>, out: W) -> GzEncoder<W> {
    let level = match level {
        None | Some(-1) => Compression::default(),
        Some(level) => Compression::new(level.clamp(1, 9).cast_unsigned()),
    };
    GzEncoder::new(out, level)
}

/// Appends one member.
pub(super) fn compress(level: Option<i32>, input: &[u8], out: &mut BytesMut) {
    let mut encoder = encoder(level, out.writer());
    encoder
        .write_all(input)
        .and_then(|()| encoder.finish().map(drop))
        .expect("writing to memory cannot fail");
}
