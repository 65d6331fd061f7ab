//! Snappy: xerial framing (`SnappyOutputStream` of snappy-java), or one raw block.
//!
//! A xerial frame has a magic, a version and the oldest compatible version (both a big-endian 1), then blocks
//! with their lengths. If the length of a block is the start of the magic, another frame begins there.

use bytes::{BufMut, BytesMut};

use super::decompressor::Decompressor;
use super::{Codec, DecompressError};
use crate::memory::Claim;

const MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
const HEADER: usize = 16;
/// Size of a written block before compression: the default of snappy-java.
const BLOCK: usize = 32 * 1024;
/// The format cannot expand one byte to more than 64 / 3 bytes.
const MAX_RATIO: usize = 22;

fn corrupt(reason: &'static str) -> DecompressError {
    DecompressError::Corrupt { codec: Codec::Snappy, reason }
}

#[derive(Debug, Default)]
pub(super) struct Reader {
    framed: Option<bool>,
}

impl Reader {
    /// Writes the next block into the buffer and returns its size; 0 at the end. Refuses a block
    /// of more than `limit` bytes.
    pub(super) fn fill(
        &mut self,
        input: &mut &[u8],
        tools: &mut Decompressor,
        limit: usize,
        claim: &mut Claim,
    ) -> Result<usize, DecompressError> {
        let framed = match self.framed {
            Some(framed) => framed,
            None => {
                let framed = input.len() >= HEADER && input.starts_with(&MAGIC);
                if framed {
                    skip_header(input)?;
                }
                *self.framed.insert(framed)
            }
        };
        if !framed {
            let block = std::mem::take(input);
            return if block.is_empty() { Ok(0) } else { unpack(block, tools, limit, claim) };
        }
        while let Some((len, rest)) = input.split_first_chunk::<4>() {
            if *len == MAGIC[..4] {
                skip_header(input)?;
                continue;
            }
            let len =
                usize::try_from(i32::from_be_bytes(*len)).map_err(|_| corrupt("negative block length"))?;
            let (block, rest) =
                rest.split_at_checked(len).ok_or(DecompressError::Truncated(Codec::Snappy))?;
            *input = rest;
            let filled = unpack(block, tools, limit, claim)?;
            if filled > 0 {
                return Ok(filled);
            }
        }
        Ok(0)
    }
}

fn skip_header(input: &mut &[u8]) -> Result<(), DecompressError> {
    let (header, rest) =
        input.split_first_chunk::<HEADER>().ok_or(DecompressError::Truncated(Codec::Snappy))?;
    if header[..8] != MAGIC || header[8..12] < [0, 0, 0, 1][..] {
        return Err(corrupt("incompatible frame"));
    }
    *input = rest;
    Ok(())
}

fn unpack(
    block: &[u8],
    tools: &mut Decompressor,
    limit: usize,
    claim: &mut Claim,
) -> Result<usize, DecompressError> {
    let len = snap::raw::decompress_len(block).map_err(|_| corrupt("invalid block length"))?;
    if len / MAX_RATIO > block.len() {
        return Err(corrupt("impossible block length"));
    }
    if len > limit {
        return Err(DecompressError::TooLarge(limit));
    }

    let room = claim.allocate(len, || tools.room(len))?;
    snap::raw::Decoder::new().decompress(block, room).map_err(|_| corrupt("invalid block"))
}

/// Appends a frame.
pub(super) fn compress(input: &[u8], out: &mut BytesMut) {
    put_header(out);
    put_blocks(input, out);
}

pub(super) fn put_header(out: &mut BytesMut) {
    out.extend_from_slice(&MAGIC);
    out.put_i32(1);
    out.put_i32(1);
}

pub(super) fn put_blocks(input: &[u8], out: &mut BytesMut) {
    let mut encoder = snap::raw::Encoder::new();
    let mut block = vec![0; snap::raw::max_compress_len(input.len().min(BLOCK))];
    for chunk in input.chunks(BLOCK) {
        let len = encoder.compress(chunk, &mut block).expect("the block has room for any chunk");
        out.put_u32(len as u32);
        out.extend_from_slice(&block[..len]);
    }
}
