//! Reads the headers of the batches in a part of a segment file.

use std::io;

use storage::LogSlice;
use storage::txn_index::AbortedTxn;

use crate::share::{AcquiredRange, FetchedBatch};

/// A batch in a segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FoundBatch {
    pub(super) offsets: FetchedBatch,
    position: u64,
    len: usize,
}

/// Lists the batches of a slice, until they cover `max_records` offsets starting at `from`. Control batches
/// and the batches of `aborted` transactions are marked with `is_skipped`, because they must not be
/// delivered.
pub(super) fn batches(
    slice: &LogSlice,
    from: i64,
    max_records: i64,
    aborted: Option<&[AbortedTxn]>,
) -> io::Result<Vec<FoundBatch>> {
    let mut found: Vec<FoundBatch> = Vec::new();
    let end = slice.position + slice.len as u64;
    let mut position = slice.position;

    // The slice may end in the middle of a batch, which ends the scan. The log has already validated the
    // complete batches.
    while position < end
        && let Some(header) = slice.segment.header_at(position, end)?
    {
        // Share consumers do not filter aborted records themselves, so the broker must recognize them.
        let is_aborted = |transaction: &AbortedTxn| {
            transaction.producer_id == header.producer_id
                && (transaction.first_offset..=transaction.last_offset).contains(&header.base_offset)
        };
        let is_void = header.is_control()
            || header.is_transactional() && aborted.is_some_and(|aborted| aborted.iter().any(is_aborted));

        let offsets =
            FetchedBatch { first: header.base_offset, last: header.last_offset(), is_skipped: is_void };
        found.push(FoundBatch { offsets, position, len: header.size() });
        position += header.size() as u64;
        if header.next_offset() - from >= max_records {
            break;
        }
    }
    Ok(found)
}

/// Narrows a slice to the batches from the first acquired record to the last.
pub(super) fn narrow(slice: LogSlice, batches: &[FoundBatch], acquired: &[AcquiredRange]) -> LogSlice {
    let (Some(first), Some(last)) = (acquired.first(), acquired.last()) else { return slice };
    let needed = |batch: &&FoundBatch| batch.offsets.last >= first.first && batch.offsets.first <= last.last;
    let mut needed = batches.iter().filter(needed);
    let Some(begin) = needed.next() else { return slice };
    let end = needed.next_back().unwrap_or(begin);
    let len = end.position + end.len as u64 - begin.position;
    LogSlice { position: begin.position, len: usize::try_from(len).unwrap_or(slice.len), ..slice }
}
