//! Classifies message format conversions for old clients as light or heavy.
//!
//! A conversion takes one of the decompression slots ([`crate::limits::decompression`]), which even a small
//! request can occupy for seconds. While all those slots are taken, light conversions use a separate set of
//! slots, so that one client cannot block all old clients. This module decompresses the records an extra time
//! to determine their size, so it is used only while the decompression slots are all taken.
//!
//! Only Produce v0-2 and Fetch v0-3 need a conversion, because appends always use message format 2.
//! Conversions run outside the threads that serve connections. Each of the two sets has up to eight slots.
//! The memory for a converted response is reserved from the client's share before the conversion starts.

use protocol::batch::{OpenRecordsError, RawBatch, batches};
use protocol::compress::DecompressError;

/// A conversion is light if its records fit in this many bytes, both before and after decompression.
pub(crate) const LIGHT_BYTES: usize = 2 * 1024 * 1024;

/// Whether the message sets of a request are small enough for a light conversion. Each message may expand by
/// a factor of at most [`LIGHT_BYTES`] / `request_bytes`, which keeps the whole request within
/// [`LIGHT_BYTES`].
pub(crate) fn are_light<'a>(sets: impl Iterator<Item = &'a [u8]>, request_bytes: usize) -> bool {
    let ratio = LIGHT_BYTES / request_bytes.max(1);
    let mut messages = sets.flat_map(|set| batches(set).map_while(Result::ok));
    ratio > 0 && messages.all(|message| decompressed_size(message, ratio * message.bytes.len()).is_some())
}

/// Returns the leading batches of `log` that together fit in [`LIGHT_BYTES`].
pub(crate) fn light_part(log: &[u8]) -> &[u8] {
    let (mut len, mut left) = (0, LIGHT_BYTES);
    for batch in batches(log).map_while(Result::ok) {
        let Some(rest) = decompressed_size(batch, left).and_then(|bytes| left.checked_sub(bytes)) else {
            break;
        };
        (len, left) = (len + batch.bytes.len(), rest);
    }
    &log[..len]
}

/// Returns the decompressed size of the records in bytes, or `None` if it exceeds `limit`.
///
/// If the records cannot be parsed, this returns `limit` and leaves it to the conversion to judge them. They
/// may be valid, because old producers can give their messages arbitrary offsets.
fn decompressed_size(batch: RawBatch<'_>, limit: usize) -> Option<usize> {
    let mut scratch = Vec::new();
    match batch.open_records(limit, &mut scratch).map(drop) {
        Ok(()) => Some(scratch.len().max(batch.bytes.len())),
        Err(OpenRecordsError::Decompress(DecompressError::TooLarge(_))) => None,
        Err(_) => Some(limit),
    }
}
