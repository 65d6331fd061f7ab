//! LZ4 frames, in the form that Kafka's `Lz4BlockInputStream` and `Lz4BlockOutputStream` use (KIP-57).
//!
//! Blocks are decoded by liblz4, as in the Java client and librdkafka. Other decoders accept blocks that
//! those consumers reject.

use bytes::{BufMut, BytesMut};
use twox_hash::XxHash32;

use super::decompressor::Decompressor;
use super::{Codec, DecompressError};

const MAGIC: u32 = 0x184D_2204;
/// This bit in a block's length means that the block is not compressed.
const STORED: u32 = 1 << 31;
const CONTENT_CHECKSUM: u8 = 1 << 2;
const CONTENT_SIZE: u8 = 1 << 3;
const BLOCK_CHECKSUM: u8 = 1 << 4;
const INDEPENDENT: u8 = 1 << 5;
const VERSION: u8 = 1 << 6;
/// Descriptor of the frames that are written here: independent blocks of 64 KiB.
const WRITTEN: [u8; 2] = [VERSION | INDEPENDENT, 4 << 4];
const BLOCK: usize = 64 * 1024;
/// Kafka's default level. It selects the fast compressor, and every other level the high-compression one.
pub(super) const DEFAULT_LEVEL: i32 = 9;
/// The format cannot expand one byte to more than this.
const MAX_RATIO: usize = 255;
const TRUNCATED: DecompressError = DecompressError::Truncated(Codec::Lz4);

fn corrupt(reason: &'static str) -> DecompressError {
    DecompressError::Corrupt { codec: Codec::Lz4, reason }
}

#[derive(Debug, Default)]
pub(super) struct Reader {
    frame: Option<Frame>,
    done: bool,
}

#[derive(Debug, Clone, Copy)]
struct Frame {
    max_block: usize,
    block_checksum: bool,
    content_checksum: bool,
}

impl Reader {
    /// Writes the next block into the buffer and returns its size; 0 at the end.
    pub(super) fn fill(
        &mut self,
        input: &mut &[u8],
        tools: &mut Decompressor,
    ) -> Result<usize, DecompressError> {
        while !self.done {
            let frame = match self.frame {
                Some(frame) => frame,
                None => *self.frame.insert(take_header(input)?),
            };
            let word = take_u32(input)?;
            if word & !STORED == 0 {
                // As in Kafka, the content checksum must be there but is not verified. The CRC of the batch
                // covers the bytes.
                if frame.content_checksum {
                    take_u32(input)?;
                }
                self.done = true;
                break;
            }
            let filled = take_block(frame, word, input, tools)?;
            if filled > 0 {
                return Ok(filled);
            }
        }
        Ok(0)
    }
}

fn take_u32(input: &mut &[u8]) -> Result<u32, DecompressError> {
    let (word, rest) = input.split_first_chunk::<4>().ok_or(TRUNCATED)?;
    *input = rest;
    Ok(u32::from_le_bytes(*word))
}

fn take_header(input: &mut &[u8]) -> Result<Frame, DecompressError> {
    if take_u32(input)? != MAGIC {
        return Err(corrupt("not a frame"));
    }
    let [flags, sizes, ..] = **input else { return Err(TRUNCATED) };
    if flags & 0xC3 != VERSION {
        return Err(corrupt("unsupported version or reserved bits"));
    }
    if flags & INDEPENDENT == 0 {
        return Err(corrupt("dependent block stream is unsupported"));
    }
    let id = sizes >> 4;
    if sizes & 0x8F != 0 || id < 4 {
        return Err(corrupt("unsupported block size"));
    }
    let (descriptor, rest) = input.split_at_checked(descriptor_size(flags)).ok_or(TRUNCATED)?;
    let (&checksum, rest) = rest.split_first().ok_or(TRUNCATED)?;
    if checksum != descriptor_checksum(descriptor) {
        return Err(corrupt("descriptor checksum mismatch"));
    }
    *input = rest;
    Ok(Frame {
        max_block: 1 << (2 * id + 8),
        block_checksum: flags & BLOCK_CHECKSUM != 0,
        content_checksum: flags & CONTENT_CHECKSUM != 0,
    })
}

fn take_block(
    frame: Frame,
    word: u32,
    input: &mut &[u8],
    tools: &mut Decompressor,
) -> Result<usize, DecompressError> {
    let len = (word & !STORED) as usize;
    if len > frame.max_block {
        return Err(corrupt("block size exceeds the maximum"));
    }
    let (block, rest) = input.split_at_checked(len).ok_or(TRUNCATED)?;
    *input = rest;
    if frame.block_checksum && take_u32(input)? != XxHash32::oneshot(0, block) {
        return Err(corrupt("block checksum mismatch"));
    }
    if word & STORED != 0 {
        tools.room(len).copy_from_slice(block);
        return Ok(len);
    }
    let room = tools.room(frame.max_block.min(len * MAX_RATIO + 64));
    blocks::decompress(block, room)
}

fn descriptor_checksum(descriptor: &[u8]) -> u8 {
    (XxHash32::oneshot(0, descriptor) >> 8) as u8
}

fn descriptor_size(flags: u8) -> usize {
    if flags & CONTENT_SIZE == 0 { 2 } else { 10 }
}

/// A copy of a frame whose descriptor has the right checksum. In message format 0, Kafka wrote a wrong one,
/// and reads any.
pub(crate) fn with_right_lz4_checksum(frame: &[u8]) -> Vec<u8> {
    let mut frame = frame.to_vec();
    if let Some(rest) = frame.get_mut(size_of_val(&MAGIC)..)
        && let Some(&flags) = rest.first()
        && let Some((descriptor, [checksum, ..])) = rest.split_at_mut_checked(descriptor_size(flags))
    {
        *checksum = descriptor_checksum(descriptor);
    }
    frame
}

/// Gives a frame of [`compress`] the checksum that readers of message format 0 expect. It covers the magic
/// too.
pub(crate) fn set_old_lz4_checksum(frame: &mut [u8]) {
    if let Some((covered, [checksum, ..])) = frame.split_at_mut_checked(size_of_val(&MAGIC) + WRITTEN.len()) {
        *checksum = descriptor_checksum(covered);
    }
}

/// Appends a frame. Kafka's levels are 1 to 17.
pub(super) fn compress(level: Option<i32>, input: &[u8], out: &mut BytesMut) {
    put_header(out);
    put_blocks(level, input, out);
    put_end(out);
}

pub(super) fn put_header(out: &mut BytesMut) {
    out.put_u32_le(MAGIC);
    out.extend_from_slice(&WRITTEN);
    out.put_u8(descriptor_checksum(&WRITTEN));
}

pub(super) fn put_blocks(level: Option<i32>, input: &[u8], out: &mut BytesMut) {
    let level = level.filter(|level| *level != DEFAULT_LEVEL);
    let mut packed = Vec::new();
    for chunk in input.chunks(BLOCK) {
        match blocks::compress(level, chunk, &mut packed) {
            Some(len) if len < chunk.len() => {
                out.put_u32_le(len as u32);
                out.extend_from_slice(&packed[..len]);
            }
            _ => {
                out.put_u32_le(chunk.len() as u32 | STORED);
                out.extend_from_slice(chunk);
            }
        }
    }
}

pub(super) fn put_end(out: &mut BytesMut) {
    out.put_u32_le(0);
}

/// The compression of a single block, which is the only part that needs the C library.
#[cfg(feature = "lz4")]
mod blocks {
    use lz4::block::{self, CompressionMode};

    use super::{DecompressError, corrupt};

    /// Compresses into `packed`, which grows as needed. Returns the compressed size.
    pub(super) fn compress(level: Option<i32>, input: &[u8], packed: &mut Vec<u8>) -> Option<usize> {
        let mode = level.map(|level| CompressionMode::HIGHCOMPRESSION(level.clamp(1, 17)));
        packed.resize(block::compress_bound(input.len()).ok()?.max(packed.len()), 0);
        block::compress_to_buffer(input, mode, false, packed).ok()
    }

    pub(super) fn decompress(block: &[u8], room: &mut [u8]) -> Result<usize, DecompressError> {
        block::decompress_to_buffer(block, Some(room.len() as i32), room)
            .map_err(|_| corrupt("invalid block"))
    }
}

/// Without the library, blocks are stored uncompressed, which is a valid frame too.
#[cfg(not(feature = "lz4"))]
mod blocks {
    use super::{Codec, DecompressError};

    pub(super) fn compress(_: Option<i32>, _: &[u8], _: &mut Vec<u8>) -> Option<usize> {
        None
    }

    pub(super) fn decompress(_: &[u8], _: &mut [u8]) -> Result<usize, DecompressError> {
        Err(DecompressError::Unsupported(Codec::Lz4.id().into()))
    }
}

const _: () = assert!(WRITTEN[0] & (CONTENT_CHECKSUM | CONTENT_SIZE | BLOCK_CHECKSUM) == 0);
