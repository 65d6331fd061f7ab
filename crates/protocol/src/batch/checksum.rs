//! Computes the CRC of a batch piece by piece, so that the batch need not be in memory.

use super::{AT_ATTRIBUTES, AT_MAGIC, MAGIC};

/// The CRC of the bytes so far.
#[derive(Debug)]
pub enum Checksum {
    /// The CRC-32C of format 2.
    Batch(u32),
    /// The CRC-32 of the formats 0 and 1.
    Message(flate2::Crc),
}

impl Checksum {
    /// Returns the checksum for a batch of this format, and the position in the batch at which it begins.
    pub fn begin(magic: i8) -> (Self, usize) {
        match magic {
            MAGIC => (Self::Batch(0), AT_ATTRIBUTES),
            _ => (Self::Message(flate2::Crc::new()), AT_MAGIC),
        }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Batch(crc) => *crc = crc32c::crc32c_append(*crc, bytes),
            Self::Message(crc) => crc.update(bytes),
        }
    }

    /// The value to compare with [`BatchHeader::crc`](super::BatchHeader::crc).
    pub fn sum(&self) -> u32 {
        match self {
            Self::Batch(crc) => *crc,
            Self::Message(crc) => crc.sum(),
        }
    }
}
