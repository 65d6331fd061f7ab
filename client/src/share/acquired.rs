//! Extracts the acquired records from a ShareFetch response, and generates acknowledgements for the acquired
//! offsets that have no readable record. This module does no I/O.
//!
//! Invariant: the running time depends on the size of the response, not on the width of its offset ranges.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use protocol::batch::batches;
use protocol::messages::share_groups::share_fetch::AcquiredRecords;

use super::acknowledgements::{Acknowledge, Acknowledgements};
use crate::error::Error;
use crate::partition::TopicPartition;
use crate::records::{Chunk, Reading, Received, RecordError};

/// A decoded record, or a range of unreadable offsets.
enum Found {
    Record(Received),
    /// The first and last unreadable offsets, and how to acknowledge them.
    Damaged(i64, i64, Acknowledge),
}

impl Found {
    fn offsets(&self) -> (i64, i64) {
        match self {
            Found::Record(record) => (record.offset, record.offset),
            Found::Damaged(first, last, _) => (*first, *last),
        }
    }
}

/// Returns the acquired records with their delivery counts, and an error for each batch whose records cannot
/// be decoded. Adds acknowledgements for gaps and unreadable offsets to `done`.
pub(super) fn read(
    partition: &Arc<TopicPartition>,
    records: &Bytes,
    acquired: &[AcquiredRecords],
    reading: Reading,
    done: &mut Acknowledgements,
) -> (Vec<(Received, i16)>, Vec<Error>) {
    let Some(first) = acquired.first() else { return (Vec::new(), Vec::new()) };
    let (found, failures) = decode_batches(partition, records, first.first_offset, reading);

    let (mut found, mut delivered) = (found.into_iter().peekable(), Vec::new());
    for range in acquired {
        let mut next = range.first_offset;
        while next <= range.last_offset {
            while found.next_if(|found| found.offsets().1 < next).is_some() {}
            let (first, last) = found.peek().map_or((i64::MAX, i64::MAX), Found::offsets);
            let mut end = last.min(range.last_offset);
            match found.peek() {
                Some(Found::Record(record)) if first == next => {
                    delivered.push((record.clone(), range.delivery_count))
                }
                Some(Found::Damaged(.., how)) if first <= next => done.add_all(next, end, Some(*how)),
                // A gap: these offsets were compacted away, or are transaction markers.
                _ => {
                    end = first.saturating_sub(1).clamp(next, range.last_offset);
                    done.add_all(next, end, None);
                }
            }

            let Some(after) = end.checked_add(1) else { break };
            next = after;
        }
    }

    (delivered, failures)
}

/// Decodes each batch separately, so that damaged records in one batch do not affect the other batches. Stops
/// at a batch that is truncated or has an invalid header.
fn decode_batches(
    partition: &Arc<TopicPartition>,
    records: &Bytes,
    from: i64,
    reading: Reading,
) -> (Vec<Found>, Vec<Error>) {
    let topic: Arc<str> = partition.topic.as_str().into();
    let unreadable =
        |offset, source: RecordError| Error::Unreadable { partition: (**partition).clone(), offset, source };

    let (mut found, mut failures, mut next) = (Vec::new(), Vec::new(), from);
    for batch in batches(records) {
        let (bytes, header) = match batch.and_then(|batch| Ok((batch.bytes, batch.header()?))) {
            Ok(batch) => batch,
            // The batch is truncated or its header is invalid, so the next batch cannot be located.
            Err(_) => {
                found.push(Found::Damaged(next, i64::MAX, Acknowledge::Release));
                break;
            }
        };

        let (bytes, aborted) = (records.slice_ref(bytes), BTreeSet::new());
        let mut chunk = Chunk::new(partition.clone(), topic.clone(), next, bytes, aborted, reading);
        while let Some(read) = chunk.next().transpose() {
            found.push(read.map(Found::Record).unwrap_or_else(|source| {
                let first = chunk.position().max(header.base_offset);
                failures.push(unreadable(first, source));
                Found::Damaged(first, header.last_offset(), Acknowledge::Reject)
            }));
        }
        next = next.max(header.next_offset());
    }

    (found, failures)
}

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;

    use super::*;

    /// The first and the last offset, and the kinds of acknowledgement.
    type Acknowledged = (i64, i64, Vec<i8>);

    /// Reads batches of one record each. Returns the offsets that the caller gets, the errors, and the
    /// acknowledgements.
    fn outcome(offsets: &[i64], damaged: i64, last_offset: i64) -> (Vec<i64>, usize, Vec<Acknowledged>) {
        let bytes = offsets.iter().flat_map(|offset| {
            let mut batch = BatchBuilder::new(*offset);
            batch.push_pair(7, None, Some(b"v"));
            let mut bytes = batch.build().to_vec();
            *bytes.last_mut().unwrap() ^= u8::from(*offset == damaged);
            bytes
        });
        let (partition, mut done) = (Arc::new(TopicPartition::new("jobs", 0)), Acknowledgements::default());
        let acquired = [AcquiredRecords { first_offset: 0, last_offset, delivery_count: 1 }];
        let (records, failures) =
            read(&partition, &bytes.collect(), &acquired, Reading { check_crcs: true }, &mut done);
        let acknowledged =
            done.batches().into_iter().map(|b| (b.first_offset, b.last_offset, b.acknowledge_types));
        (records.iter().map(|(record, _)| record.offset).collect(), failures.len(), acknowledged.collect())
    }

    #[test]
    fn corrupt_batch_is_reported_and_rejected_without_affecting_others() {
        assert_eq!(outcome(&[0, 1, 2, 3], 1, 3), (vec![0, 2, 3], 1, vec![(1, 1, vec![3])]));
    }

    #[test]
    fn offset_gap_of_any_size_is_acknowledged_as_one_range() {
        let gaps = vec![(1, 4, vec![0]), (6, i64::MAX - 1, vec![0]), (i64::MAX, i64::MAX, vec![0])];
        assert_eq!(outcome(&[0, 5], -1, i64::MAX), (vec![0, 5], 0, gaps));
    }
}
