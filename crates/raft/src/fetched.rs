//! Checks the records in the response to a Fetch before they are appended.

use std::ops::RangeInclusive;

use crate::batch::{BatchError, batches};
use crate::control;

/// Checks the batches: they begin at `expected` and have no gap, their epochs are in `epochs` and never go down, and
/// their control records can be read. Returns the length of the whole batches in bytes.
pub fn check_fetched(
    input: &[u8],
    mut expected: i64,
    epochs: RangeInclusive<i32>,
) -> Result<usize, BatchError> {
    let mut least = *epochs.start();
    let mut length = 0;
    for batch in batches(input) {
        let batch = batch?;
        let (base_offset, epoch) = (batch.base_offset(), batch.epoch());
        if base_offset != expected || batch.next_offset() <= expected {
            return Err(BatchError::Gap { expected, found: base_offset });
        }
        if epoch < least || epoch > *epochs.end() {
            return Err(BatchError::Epoch { base_offset, epoch });
        }
        least = epoch;
        if batch.is_control() {
            control::decode_batch(&batch)?;
        }
        expected = batch.next_offset();
        length += batch.bytes().len();
    }
    Ok(length)
}
