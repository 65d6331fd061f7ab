//! The least work that a compressed batch needs: one call of the fastest library for each block, into a buffer that is reused.
//!
//! This reads only the framing that [`protocol::batch::BatchBuilder`] writes.

use std::io;

use lz4::block;
use protocol::batch::{BatchHeader, HEADER_SIZE, LENGTH_OVERHEAD, patch_crc};
use protocol::compress::Codec;
use zstd::bulk;

/// The records of a batch must fit into this many bytes.
const RECORD_BYTES: usize = 2 << 20;
/// The start of a frame with independent blocks of [`LZ4_BLOCK`] bytes.
const LZ4_HEADER: [u8; 7] = [0x04, 0x22, 0x4D, 0x18, 0x60, 0x40, 0x82];
const LZ4_BLOCK: usize = 64 * 1024;
const SNAPPY_HEADER: usize = 16;
/// This bit in the length of an LZ4 block means that it is not compressed.
const LZ4_STORED: u32 = 1 << 31;
/// The position of the byte of a batch's attributes that holds the codec.
pub(super) const AT_CODEC: usize = 22;

/// The state of all decompressors.
pub(super) struct Decompressor {
    gzip: libdeflater::Decompressor,
    zstd: bulk::Decompressor<'static>,
    records: Vec<u8>,
}

impl Default for Decompressor {
    fn default() -> Self {
        Self { gzip: Default::default(), zstd: Default::default(), records: vec![0; RECORD_BYTES] }
    }
}

impl Decompressor {
    /// The records of a batch.
    pub(super) fn open<'a>(&'a mut self, batch: &'a [u8]) -> io::Result<&'a [u8]> {
        let codec = BatchHeader::parse(batch).map_err(io::Error::other)?.codec();
        let (body, out) = (&batch[HEADER_SIZE..], &mut self.records[..]);

        let size = match codec.ok_or(io::ErrorKind::InvalidData)? {
            Codec::None => return Ok(body),
            Codec::Gzip => self.gzip.gzip_decompress(body, out).map_err(io::Error::other)?,
            Codec::Snappy => snappy_blocks(&body[SNAPPY_HEADER..], out)?,
            Codec::Lz4 => lz4_blocks(&body[LZ4_HEADER.len()..], out)?,
            Codec::Zstd => self.zstd.decompress_to_buffer(body, out)?,
        };
        Ok(&out[..size])
    }
}

fn snappy_blocks(mut blocks: &[u8], out: &mut [u8]) -> io::Result<usize> {
    let mut size = 0;
    while let Some((length, rest)) = blocks.split_first_chunk() {
        let (block, rest) = rest.split_at(u32::from_be_bytes(*length) as usize);
        size += snap::raw::Decoder::new().decompress(block, &mut out[size..])?;
        blocks = rest;
    }
    Ok(size)
}

fn lz4_blocks(mut blocks: &[u8], out: &mut [u8]) -> io::Result<usize> {
    let mut size = 0;
    while let Some((length, rest @ [_, ..])) = blocks.split_first_chunk() {
        let length = u32::from_le_bytes(*length);
        let (block, rest) = rest.split_at((length & !LZ4_STORED) as usize);
        if length & LZ4_STORED == 0 {
            size += block::decompress_to_buffer(block, Some((out.len() - size) as i32), &mut out[size..])?;
        } else {
            out[size..][..block.len()].copy_from_slice(block);
            size += block.len();
        }
        blocks = rest;
    }
    Ok(size)
}

/// The state of the compressors.
#[derive(Default)]
pub(super) struct Compressor {
    zstd: bulk::Compressor<'static>,
    batch: Vec<u8>,
}

impl Compressor {
    /// A batch with the header of `original` and these records, at Kafka's default level of lz4 or zstd.
    pub(super) fn batch(&mut self, original: &[u8], records: &[u8], codec: Codec) -> io::Result<&mut [u8]> {
        self.batch.resize(RECORD_BYTES, 0);
        let (header, body) = self.batch.split_at_mut(HEADER_SIZE);
        let size = match codec {
            Codec::Zstd => self.zstd.compress_to_buffer(records, body)?,
            Codec::Lz4 => lz4_frame(records, body)?,
            _ => return Err(io::Error::other(format!("the floor cannot write {}", codec.name()))),
        };

        header.copy_from_slice(&original[..HEADER_SIZE]);
        header[AT_CODEC] = header[AT_CODEC] & !7 | codec.id();
        let length = (HEADER_SIZE + size - LENGTH_OVERHEAD) as i32;
        header[8..LENGTH_OVERHEAD].copy_from_slice(&length.to_be_bytes());

        let batch = &mut self.batch[..HEADER_SIZE + size];
        patch_crc(batch);
        Ok(batch)
    }
}

fn lz4_frame(records: &[u8], out: &mut [u8]) -> io::Result<usize> {
    let mut size = LZ4_HEADER.len();
    out[..size].copy_from_slice(&LZ4_HEADER);

    for chunk in records.chunks(LZ4_BLOCK) {
        let length = block::compress_to_buffer(chunk, None, false, &mut out[size + 4..])?;
        out[size..][..4].copy_from_slice(&(length as u32).to_le_bytes());
        size += 4 + length;
    }

    out[size..][..4].fill(0);
    Ok(size + 4)
}
