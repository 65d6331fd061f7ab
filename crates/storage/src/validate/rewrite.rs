//! Rewrites a batch, to change its codec or because its offset deltas do not count up from 0.

use protocol::batch::{BatchBuilder, BatchCopier, BatchHeader, CopyError, TimestampType};
use protocol::compress::{Codec, DecompressError};

use super::{RecordCheck, ValidateArgs, ValidateError, ValidatedBatch};

/// The most memory that is reserved before the size of the records is known.
const FIRST_CAPACITY: usize = 1024 * 1024;

/// Checks the records, and builds a new batch with the given codec and level. Its base offset is 0.
pub(super) fn rewrite(
    batch: &[u8],
    header: &BatchHeader,
    source: Codec,
    (codec, level): (Codec, Option<i32>),
    args: &ValidateArgs<'_>,
) -> Result<ValidatedBatch, ValidateError> {
    let mut builder = BatchBuilder::with_capacity(0, batch.len().min(FIRST_CAPACITY))
        .codec(codec, level)
        .producer(header.producer_id, header.producer_epoch, header.base_sequence)
        .transactional(header.is_transactional());
    if args.timestamp_type == TimestampType::LogAppendTime {
        builder = builder.append_time(args.now_ms);
    }
    let limit = args.max_message_bytes as usize;
    let mut copier = BatchCopier::new(builder, limit);

    // Validate each record, and copy it to the next offset of the new batch.
    let mut check = RecordCheck::new(header, args);
    let mut opened_bytes = 0;
    super::stream(batch, header, source, args, |records, index| {
        let record = copier.copy(records, |_, delta| (index.into(), header.timestamp_of_delta(delta)))?;
        check.record(record.timestamp_delta, index, record.has_key);
        opened_bytes += match source {
            Codec::None => record.size,
            _ => super::check_decompressed(record.size, args)?,
        };
        Ok(())
    })?;

    let max_timestamp = match args.timestamp_type {
        TimestampType::CreateTime => check.finish()?,
        TimestampType::LogAppendTime => check.finish().map(|_| args.now_ms)?,
    };

    // The new codec may have made the batch too large.
    let rewritten = copier.build().map_err(|error| match error {
        CopyError::TooLarge(size) => ValidateError::TooLarge { size, limit },
        CopyError::NoMemory(shortage) => DecompressError::NoMemory(shortage).into(),
    })?;
    Ok(ValidatedBatch {
        records: header.records_count,
        max_timestamp,
        opened_bytes,
        rewritten: Some(rewritten),
    })
}
