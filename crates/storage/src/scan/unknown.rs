//! Distinguishes a batch that this version cannot read from a damaged one.
//!
//! Recovery removes damaged bytes from a log. A batch that a newer version may have written must not be
//! removed, so opening the log fails instead.
//!
//! There is one exception. After a crash, an unknown magic byte above the recovery point is treated as a torn
//! write. The CRC of an unknown format cannot be verified, so nothing shows that such a batch is intact.

use std::error::Error;
use std::io;
use std::ops::RangeInclusive;

use protocol::batch::control::ControlRecord;
use protocol::batch::{BatchHeader, HEADER_SIZE, LENGTH_OVERHEAD, MAGIC, PREFIX_SIZE, RawBatch};

/// Magic values that future versions of Kafka may use. Any other unknown magic is damage.
const LATER_MAGICS: RangeInclusive<u8> = 3..=15;

/// Returns the header of a batch with an unknown magic byte, if it may be a format 2 batch with one flipped bit
/// in that byte. The CRC does not cover the magic byte, so such a batch still has a valid format 2 CRC.
///
/// A magic of 3 is never treated as a flipped bit, because the next message format may well use the same CRC.
pub(super) fn with_unflipped_magic(bytes: &[u8]) -> Option<BatchHeader> {
    let mut header = *bytes.first_chunk::<HEADER_SIZE>()?;
    let found = std::mem::replace(&mut header[PREFIX_SIZE - 1], MAGIC.cast_unsigned());

    let is_flipped = found != *LATER_MAGICS.start() && (found ^ MAGIC.cast_unsigned()).is_power_of_two();
    BatchHeader::parse(&header).ok().filter(|_| is_flipped)
}

/// The part of an intact batch that this version does not understand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unknown {
    #[error("message format {0} (magic {0})")]
    Magic(u8),
    #[error("compression codec {0}")]
    Codec(i16),
    #[error("a control record of type {0}")]
    Control(i16),
}

/// An intact batch in a segment that this version cannot read.
#[derive(Debug, thiserror::Error)]
#[error(
    "the batch at byte {position} has {what}, which this version of minikafka does not know. The segment \
     was not changed. Run the version of minikafka or Apache Kafka that wrote it. A damaged byte can look \
     the same: if other replicas have the partition, move its directory out of the log directory"
)]
struct UnknownFormat {
    position: u64,
    what: Unknown,
}

impl Unknown {
    /// If `bytes` seems to start with a batch of a newer message format, returns that format.
    ///
    /// The CRC of an unknown format cannot be verified. The batch is considered intact if its base offset is
    /// possible in this segment, and its length fits into the remaining `left` bytes.
    pub(super) fn magic(bytes: &[u8], segment_base_offset: i64, left: u64) -> Option<Unknown> {
        let (offset, rest) = bytes.split_first_chunk()?;
        let (length, _) = rest.split_first_chunk()?;
        let magic = *bytes.get(PREFIX_SIZE - 1)?;

        let relative = i64::from_be_bytes(*offset).checked_sub(segment_base_offset)?;
        let size = LENGTH_OVERHEAD as u64 + u64::from(u32::from_be_bytes(*length));
        let is_whole =
            (0..=i64::from(i32::MAX)).contains(&relative) && (PREFIX_SIZE as u64..=left).contains(&size);
        (is_whole && LATER_MAGICS.contains(&magic)).then_some(Unknown::Magic(magic))
    }

    /// Looks for an unknown codec or control record type in a batch with a valid CRC.
    pub(crate) fn within(header: &BatchHeader, batch: &RawBatch<'_>) -> Option<Unknown> {
        if header.codec().is_none() {
            return Some(Unknown::Codec(header.codec_id()));
        }
        if !header.is_control() {
            return None;
        }

        batch.records()?.flatten().find_map(|record| {
            match ControlRecord::decode(record.key?, record.value.unwrap_or_default()) {
                Ok(ControlRecord::Unknown(kind)) => Some(Unknown::Control(kind)),
                _ => None,
            }
        })
    }

    /// The error for a batch at this position of a segment.
    pub(super) fn at(self, position: u64) -> io::Error {
        io::Error::new(io::ErrorKind::Unsupported, UnknownFormat { position, what: self })
    }
}

/// Whether an error was caused by an intact batch that this version cannot read, and not by a disk failure.
pub fn is_unknown_format(error: &(dyn Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    let mut inner = causes.filter_map(|error| error.downcast_ref::<io::Error>()?.get_ref());
    inner.any(|error| error.is::<UnknownFormat>())
}

/// Whether a scan failed at a batch with a newer message format.
pub(crate) fn is_unknown_magic(error: &io::Error) -> bool {
    let unknown = error.get_ref().and_then(|error| error.downcast_ref::<UnknownFormat>());
    unknown.is_some_and(|unknown| matches!(unknown.what, Unknown::Magic(_)))
}
