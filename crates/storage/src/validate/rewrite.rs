//! Rewrites a batch, to change its codec or because its offset deltas do not count up from 0.

use protocol::batch::{BatchBuilder, BatchHeader, HEADER_SIZE, RawBatch, TimestampType};
use protocol::compress::{Codec, Spares};

use super::{RecordCheck, ValidateArgs, ValidateError, ValidatedBatch};

/// A buffer larger than this is freed after use.
const MAX_KEPT_BYTES: usize = 4 * 1024 * 1024;

static SCRATCH: Spares<Vec<u8>> = Spares::new();

/// Checks the records and builds a new batch with the codec and level of `target`. Its base offset is 0.
pub(super) fn rewrite(
    batch: &[u8],
    header: &BatchHeader,
    target: (Codec, Option<i32>),
    args: &ValidateArgs<'_>,
) -> Result<ValidatedBatch, ValidateError> {
    // Reuse a decompression buffer, unless it has grown too large to keep.
    let mut scratch = SCRATCH.take().unwrap_or_default();
    let result = rewrite_through(&mut scratch, batch, header, target, args);
    if scratch.len() <= MAX_KEPT_BYTES {
        SCRATCH.put(scratch);
    }
    result
}

fn rewrite_through(
    scratch: &mut Vec<u8>,
    batch: &[u8],
    header: &BatchHeader,
    (codec, level): (Codec, Option<i32>),
    args: &ValidateArgs<'_>,
) -> Result<ValidatedBatch, ValidateError> {
    let raw = RawBatch { position: 0, bytes: batch };
    let records = raw.open_records(super::max_decompressed(batch.len(), args), scratch)?;

    let mut builder = BatchBuilder::with_capacity(0, HEADER_SIZE + records.bytes_left())
        .codec(codec, level)
        .producer(header.producer_id, header.producer_epoch, header.base_sequence)
        .transactional(header.is_transactional());
    if args.timestamp_type == TimestampType::LogAppendTime {
        builder = builder.append_time(args.now_ms);
    }

    // Validate each record and copy it to the new batch, which assigns consecutive offsets.
    let mut check = RecordCheck::new(header, args);
    let mut opened_bytes = 0;
    for record in records {
        let record = record?;
        check.record(record.timestamp_delta, record.offset_delta, record.key.is_some());
        opened_bytes += match header.codec() {
            Some(Codec::None) => record.size,
            _ => super::check_decompressed(record.size, args)?,
        };
        builder.push_copy(header.timestamp_of(&record), &record);
    }

    let max_timestamp = match args.timestamp_type {
        TimestampType::CreateTime => check.finish()?,
        TimestampType::LogAppendTime => {
            check.finish()?;
            args.now_ms
        }
    };
    Ok(ValidatedBatch {
        records: builder.count(),
        max_timestamp,
        opened_bytes,
        rewritten: Some(builder.build()),
    })
}
