//! The codecs of record batches, in the framing that Apache Kafka uses.
//!
//! | codec | written | read |
//! |---|---|---|
//! | gzip | one member | several members; what follows the last one is ignored |
//! | snappy | xerial blocks of 32 KiB | xerial, also concatenated, and one raw block (librdkafka) |
//! | lz4 | one frame, independent blocks of 64 KiB, no checksums | one frame, block checksums are checked; linked blocks are refused, as in Kafka; what follows is ignored |
//! | zstd | one frame, with its size unless it is written piece by piece | several frames, windows to 2^27 |
//!
//! Invariants: the output is never larger than the caller allows. Other memory is bounded by the codec: at
//! most 4 MiB for an lz4 block, the window of a zstd frame, 22 times the input for a raw snappy block. No
//! number in the input decides it, and it is [claimed](crate::memory) first. Contexts and buffers are reused ([`with_decompressor`]). Source: Kafka's
//! `org.apache.kafka.common.compress`.

mod compressor;
mod decompressor;
mod gzip;
mod lz4;
mod pieces;
mod snappy;
mod spares;
#[cfg(feature = "zstd")]
mod zstandard;

use bytes::BytesMut;

pub(crate) use compressor::Compressor;
pub use decompressor::Decompressor;
pub(crate) use lz4::{set_old_lz4_checksum, with_right_lz4_checksum};
pub use pieces::Pieces;
use spares::Spares;

use crate::memory::{Claim, Shortage};

/// The default of `compression.zstd.level`.
const ZSTD_DEFAULT_LEVEL: i32 = 3;

/// Every batch may decompress to this many bytes, however small it is.
pub const ALWAYS_ALLOWED: usize = 16 * 1024 * 1024;
/// No batch may decompress to more bytes than this, however large it is. Apache Kafka has no such limit.
pub const MAX_DECOMPRESSED: usize = 256 * 1024 * 1024;
/// A client's batch may decompress to this many times its size, if that is above 16 MiB. If the broker
/// refuses a batch as too large, a Java producer splits it.
pub const CLIENT_RATIO: usize = 64;
/// A batch in the log may decompress to this many times its size. This is more than [`CLIENT_RATIO`], because
/// another program may have accepted the batch.
pub const LOG_RATIO: usize = 1024;

/// The limit for the decompressed size of `compressed` bytes: `ratio` times as much, but at least
/// 16 MiB and at most 256 MiB.
pub fn max_decompressed(compressed: usize, ratio: usize) -> usize {
    compressed.saturating_mul(ratio).clamp(ALWAYS_ALLOWED, MAX_DECOMPRESSED)
}

/// How the records of a batch are compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Codec {
    /// The records are not compressed.
    #[default]
    None,
    /// gzip (RFC 1952).
    Gzip,
    /// Snappy, with xerial framing.
    Snappy,
    /// LZ4 frames.
    Lz4,
    /// Zstandard. Clients may use it from Produce version 7 on.
    Zstd,
}

impl Codec {
    /// All codecs, in the order of their ids.
    pub const ALL: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

    /// The codec's number in the attributes of a batch.
    pub const fn id(self) -> u8 {
        match self {
            Codec::None => 0,
            Codec::Gzip => 1,
            Codec::Snappy => 2,
            Codec::Lz4 => 3,
            Codec::Zstd => 4,
        }
    }

    /// Whether the codec can be used. `lz4` and `zstd` are cargo features.
    pub const fn is_available(self) -> bool {
        match self {
            Codec::None | Codec::Gzip | Codec::Snappy => true,
            Codec::Lz4 => cfg!(feature = "lz4"),
            Codec::Zstd => cfg!(feature = "zstd"),
        }
    }

    /// The codec with this number.
    pub fn from_id(id: u8) -> Option<Codec> {
        Codec::ALL.get(usize::from(id)).copied()
    }

    /// The codec's name in configurations.
    pub const fn name(self) -> &'static str {
        match self {
            Codec::None => "none",
            Codec::Gzip => "gzip",
            Codec::Snappy => "snappy",
            Codec::Lz4 => "lz4",
            Codec::Zstd => "zstd",
        }
    }

    /// The codec with this name. `uncompressed`, a value of `compression.type`, is [`Codec::None`] too.
    pub fn from_name(name: &str) -> Option<Codec> {
        if name == "uncompressed" {
            return Some(Codec::None);
        }
        Codec::ALL.into_iter().find(|codec| codec.name() == name)
    }
}

/// Why compressed bytes cannot be decompressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecompressError {
    /// The bytes end before the compressed data does.
    #[error("the {} data is truncated", .0.name())]
    Truncated(Codec),
    /// The bytes are not valid for the codec.
    #[error("the {} data is corrupt: {reason}", codec.name())]
    Corrupt {
        /// The codec.
        codec: Codec,
        /// What is wrong.
        reason: &'static str,
    },
    /// The decompressed data is larger than the limit.
    #[error("the decompressed data exceeds the limit of {0} bytes")]
    TooLarge(usize),
    /// The memory for the decompressed data is not free.
    #[error("cannot decompress the data: {0}")]
    NoMemory(#[from] Shortage),
    /// There is no codec with this number, or it is not [available](Codec::is_available).
    #[error("{}", unsupported(*.0))]
    Unsupported(i16),
}

impl DecompressError {
    /// The shortage of memory, if that is the cause. The data may then be valid.
    pub fn shortage(self) -> Option<Shortage> {
        if let Self::NoMemory(shortage) = self { Some(shortage) } else { None }
    }
}

fn unsupported(id: i16) -> String {
    match u8::try_from(id).ok().and_then(Codec::from_id).filter(|codec| !codec.is_available()) {
        Some(codec) => format!("reading {0} needs the cargo feature `{0}` of minikafka-client", codec.name()),
        None => format!("unknown compression type id {id}"),
    }
}

static DECOMPRESSORS: Spares<Decompressor> = Spares::new();

/// Calls `f` with a decompressor that nobody else is using.
pub fn with_decompressor<R>(f: impl FnOnce(&mut Decompressor) -> R) -> R {
    let mut decompressor = DECOMPRESSORS.take().unwrap_or_default();
    let result = f(&mut decompressor);
    DECOMPRESSORS.put(decompressor);
    result
}

/// Decompresses `input` into a new buffer of at most `limit` bytes.
pub fn decompress(codec: Codec, input: &[u8], limit: usize) -> Result<Vec<u8>, DecompressError> {
    let mut out = Vec::new();
    decompress_into(codec, input, limit, &mut out)?;
    Ok(out)
}

/// Decompresses `input` and appends the result to `out`, at most `limit` bytes. After an error
/// `out` may have a part of it.
pub fn decompress_into(
    codec: Codec,
    input: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), DecompressError> {
    with_decompressor(|decompressor| {
        let mut pieces = decompressor.pieces(codec, input, limit);
        let (start, mut claim) = (out.len(), Claim::new());
        loop {
            let piece = pieces.peek()?;
            let len = piece.len();
            if len == 0 {
                return Ok(());
            }
            claim.cover(out.len() - start + len)?;
            out.extend_from_slice(piece);
            pieces.consume(len);
        }
    })
}

/// Compresses `input` into a new buffer. `level` has the meaning of Kafka's configurations, and `None` is the
/// codec's default. A level out of range is moved to the nearest valid one. Snappy has no levels.
pub fn compress(codec: Codec, level: Option<i32>, input: &[u8]) -> BytesMut {
    let mut out = BytesMut::new();
    compress_into(codec, level, input, &mut out);
    out
}

/// Whether compressing at this level is slower than at Kafka's default. It can be a hundred times slower.
pub fn is_slow_level(codec: Codec, level: i32) -> bool {
    match codec {
        Codec::None | Codec::Snappy => false,
        Codec::Gzip => level > gzip::DEFAULT_LEVEL,
        Codec::Lz4 => level != lz4::DEFAULT_LEVEL,
        Codec::Zstd => level > ZSTD_DEFAULT_LEVEL,
    }
}

/// An upper bound for the tables that compressing this many bytes needs, if they can be large.
pub(crate) fn table_bytes(codec: Codec, level: Option<i32>, input_bytes: usize) -> usize {
    let is_large = codec == Codec::Zstd && level.is_some_and(|level| is_slow_level(codec, level));
    if is_large { input_bytes.saturating_mul(20).min(40 << 20) } else { 0 }
}

/// Compresses `input` and appends the result to `out`. See [`compress`].
pub fn compress_into(codec: Codec, level: Option<i32>, input: &[u8], out: &mut BytesMut) {
    match codec {
        Codec::None => out.extend_from_slice(input),
        Codec::Gzip => gzip::compress(level, input, out),
        Codec::Snappy => snappy::compress(input, out),
        Codec::Lz4 => lz4::compress(level, input, out),
        #[cfg(feature = "zstd")]
        Codec::Zstd => zstandard::compress(level, input, out),
        #[cfg(not(feature = "zstd"))]
        Codec::Zstd => unreachable!("a producer checks that its codec is available"),
    }
}

#[cfg(test)]
mod tests;
