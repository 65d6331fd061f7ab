//! Validates the records of a Fetch response before they are appended.

use std::ops::RangeInclusive;

use crate::batch::{BatchError, batches};
use crate::control;

/// Checks that the batches are contiguous from offset `expected`, that their epochs lie within `epochs` and
/// never decrease, and that their control records can be decoded. Returns the total size of the complete
/// batches.
pub fn check_fetched(
    input: &[u8],
    mut expected: i64,
    epochs: RangeInclusive<i32>,
) -> Result<usize, BatchError> {
    let mut min_epoch = *epochs.start();
    let mut length = 0;
    for batch in batches(input) {
        let batch = batch?;
        let base_offset = batch.base_offset();
        let epoch = batch.epoch();

        if base_offset != expected || batch.next_offset() <= expected {
            return Err(BatchError::Gap { expected, found: base_offset });
        }
        if epoch < min_epoch || epoch > *epochs.end() {
            return Err(BatchError::Epoch { base_offset, epoch });
        }
        min_epoch = epoch;

        // Once in the log, an undecodable control record would stop the node at every startup.
        if batch.is_control() {
            control::decode_batch(&batch)?;
        }

        expected = batch.next_offset();
        length += batch.bytes().len();
    }
    Ok(length)
}
