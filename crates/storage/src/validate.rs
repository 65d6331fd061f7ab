//! Validates the batches that a leader is about to append, and converts them if necessary.
//!
//! ```text
//! check_request   the rules of the Produce request's version
//! validate        size, magic and CRC of every batch, then the records of each:
//!                   uncompressed                 checked in place
//!                   in the topic's codec         checked while streaming through the decompressor
//!                   otherwise                    checked and rewritten while streaming
//! ```
//!
//! Offsets and the leader epoch are assigned later by the append, so all of this runs without the log's lock.
//! A batch that is not rewritten changes only in its attributes, max timestamp and CRC.
//!
//! Invariants: the checks have the same order and error codes as in Kafka. Unchanged records are not copied,
//! and nothing is allocated for them. The caller limits the size of decompressed data.
//!
//! Source: Kafka's `ProduceRequest.validateRecords`, `UnifiedLog.analyzeAndValidateRecords`, `LogValidator`.

mod error;
mod rewrite;

use bytes::BytesMut;
use protocol::batch::{
    self, BatchError, BatchHeader, HEADER_SIZE, NO_TIMESTAMP, RecordStream, Records, TimestampType,
};
use protocol::compress::{self, Codec, DecompressError, with_decompressor};

use crate::names::TopicPartition;
use crate::producer_state::AppendOrigin;

pub use error::{RecordError, RecordProblem, ValidateError};

use error::{Problems, invalid};

/// The default limit for the decompressed size of one batch.
pub const DEFAULT_MAX_DECOMPRESSED_BYTES: usize = compress::MAX_DECOMPRESSED;

/// The topic setting `compression.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CompressionType {
    /// `producer`: batches keep the codec of the producer.
    #[default]
    Producer,
    /// A codec, or `uncompressed` ([`Codec::None`]). Batches with another codec are rewritten.
    Codec {
        /// The codec.
        codec: Codec,
        /// Compression level, such as `compression.gzip.level`; `None` for Kafka's default.
        level: Option<i32>,
    },
}

impl CompressionType {
    fn target(self, source: Codec) -> (Codec, Option<i32>) {
        match self {
            CompressionType::Producer => (source, None),
            CompressionType::Codec { codec, level } => (codec, level),
        }
    }
}

/// The settings that apply to an append.
#[derive(Debug, Clone, Copy)]
pub struct ValidateArgs<'a> {
    /// The partition, for error messages.
    pub topic_partition: &'a TopicPartition,
    /// Where the batches come from. A client may append only one batch.
    pub origin: AppendOrigin,
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// `max.message.bytes`: limit for a batch, both as it was sent and as it is stored.
    pub max_message_bytes: u32,
    /// `compression.type`, with the level for its codec.
    pub compression: CompressionType,
    /// `cleanup.policy` contains `compact`: records must have keys.
    pub compacted: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max_ms: i64,
    /// Limit for the decompressed size of one batch; see [`DEFAULT_MAX_DECOMPRESSED_BYTES`].
    pub max_decompressed_bytes: usize,
    /// `max.decompressed.message.bytes`: limit for one record of a compressed batch.
    pub max_decompressed_record_bytes: usize,
}

/// The result of a validation: what is to be appended.
#[derive(Debug)]
pub struct Validated {
    /// Total size of the complete batches. Any bytes after them are a partial batch, which must not be
    /// appended.
    pub len: usize,
    /// The rewritten batches, if any batch had to be rewritten. The caller then appends these instead of the
    /// original bytes.
    pub rewritten: Option<BytesMut>,
    /// The header of the first batch as the client sent it.
    pub first: BatchHeader,
    /// Number of records.
    pub records: i64,
    /// The largest timestamp of the records (ms), or -1 if they have none. With LogAppendTime, the time of
    /// the append.
    pub max_timestamp: i64,
    /// For the response: the current time if the topic has LogAppendTime, else -1.
    pub log_append_time: i64,
    /// Bytes of records that were decompressed or rewritten.
    pub opened_bytes: usize,
}

/// Checks the rules that a Produce request of this `version` imposes on its batches. The caller runs this
/// before [`validate()`]. Versions below 3 have no such rules.
pub fn check_request(version: i16, records: &[u8]) -> Result<(), ValidateError> {
    if version < 3 {
        return Ok(());
    }

    let only = |rule: &str| invalid(format!("Produce requests with version {version} {rule}"));
    let mut batches = batch::batches(records);
    let Some(first) = batches.next().transpose()? else {
        return Err(only("must have at least one record batch per partition"));
    };

    if first.magic() != batch::MAGIC {
        return Err(only("are only allowed to contain record batches with magic version 2"));
    }
    if version < 7 && first.header()?.codec() == Some(Codec::Zstd) {
        return Err(ValidateError::UnsupportedCompression(version));
    }

    match batches.next().transpose()? {
        None => Ok(()),
        Some(_) => Err(only("are only allowed to contain exactly one record batch per partition")),
    }
}

/// Validates the batches that a leader is about to append, and updates them in place or rewrites them.
pub fn validate(records: &mut [u8], args: &ValidateArgs<'_>) -> Result<Validated, ValidateError> {
    let (len, first) = check_batches(records, args)?;
    let append_time = args.timestamp_type == TimestampType::LogAppendTime;
    let mut done = Validated {
        len,
        rewritten: None,
        first,
        records: 0,
        max_timestamp: NO_TIMESTAMP,
        log_append_time: if append_time { args.now_ms } else { NO_TIMESTAMP },
        opened_bytes: 0,
    };

    let mut at = 0;
    while at < len {
        let header = BatchHeader::parse(&records[at..])?;
        let end = at + header.size();
        let batch = &mut records[at..end];
        let outcome = validate_batch(batch, &header, args)?;
        done.records += i64::from(outcome.records);
        done.max_timestamp = done.max_timestamp.max(outcome.max_timestamp);
        done.opened_bytes += outcome.opened_bytes;

        // Nothing is copied until a batch has to be rewritten. From then on, all batches go into the new
        // buffer.
        match (&mut done.rewritten, outcome.rewritten) {
            (None, None) => {}
            (Some(out), None) => out.extend_from_slice(batch),
            (rewritten, Some(bytes)) => {
                rewritten.get_or_insert_with(|| BytesMut::from(&records[..at])).unsplit(bytes);
            }
        }
        at = end;
    }
    Ok(done)
}

/// Checks everything except the records: size, magic, CRC, and the rules for the origin. Returns the total
/// size of the complete batches, and the first header. A partial batch at the end is ignored.
fn check_batches(records: &[u8], args: &ValidateArgs<'_>) -> Result<(usize, BatchHeader), ValidateError> {
    let tp = args.topic_partition;
    let mut first = None;
    let mut batches = batch::batches(records);
    let mut count = 0;
    while let Some(batch) = batches.next().transpose()? {
        let header = match BatchHeader::parse_current(batch.bytes) {
            Err(BatchError::Legacy(magic)) => {
                return Err(invalid(format!("Batch magic {magic} is not supported in topic partition {tp}")));
            }
            header => header?,
        };
        if args.origin == AppendOrigin::Client && header.base_offset != 0 {
            return Err(invalid(format!(
                "The baseOffset of the record batch in the append to {tp} should be 0, but it is {}",
                header.base_offset
            )));
        }

        let size = batch.bytes.len();
        let limit = args.max_message_bytes as usize;
        if size > limit {
            return Err(ValidateError::TooLarge { size, limit });
        }
        batch::verify_crc(batch.bytes)?;

        first.get_or_insert(header);
        count += 1;
    }

    let Some(header) = first else {
        return Err(invalid("Record batch has no batches at all".into()));
    };
    if args.origin == AppendOrigin::Client && count > 1 {
        return Err(invalid("Compressed outer record has more than one batch".into()));
    }
    Ok((batches.position(), header))
}

/// The result for one batch.
struct ValidatedBatch {
    records: i32,
    max_timestamp: i64,
    opened_bytes: usize,
    rewritten: Option<BytesMut>,
}

fn validate_batch(
    batch: &mut [u8],
    header: &BatchHeader,
    args: &ValidateArgs<'_>,
) -> Result<ValidatedBatch, ValidateError> {
    let Some(source) = header.codec() else {
        return Err(DecompressError::Unsupported(header.attributes & 7).into());
    };
    let (target, level) = args.compression.target(source);
    check_header(header, args)?;

    // Avoid a rewrite if the codec stays the same. An uncompressed control batch stays uncompressed, whatever
    // the topic's codec.
    let keeps_codec = source == target || (source == Codec::None && header.is_control());
    if keeps_codec && source == Codec::None {
        return validate_uncompressed(batch, header, args);
    }
    if keeps_codec && let Some(outcome) = validate_compressed(batch, header, source, args)? {
        return Ok(outcome);
    }

    rewrite::rewrite(batch, header, source, (target, level), args)
}

/// Checks the header of a client's batch.
fn check_header(header: &BatchHeader, args: &ValidateArgs<'_>) -> Result<(), ValidateError> {
    if args.origin != AppendOrigin::Client {
        return Ok(());
    }

    // The offset range must match the number of records.
    let tp = args.topic_partition;
    let first = header.base_offset;
    let last = header.last_offset();
    let count = header.records_count;
    let offsets = i64::from(header.last_offset_delta) + 1;
    if offsets <= 0 {
        return Err(invalid(format!(
            "Batch has an invalid offset range: [{first}, {last}] in topic partition {tp}"
        )));
    }
    if count <= 0 {
        return Err(invalid(format!(
            "Invalid reported count for record batch: {count} in topic partition {tp}"
        )));
    }
    if offsets != i64::from(count) {
        return Err(invalid(format!(
            "Inconsistent batch offset range [{first}, {last}] and count of records {count} in topic partition {tp}"
        )));
    }

    if header.is_control() {
        return Err(invalid(format!(
            "Clients are not allowed to write control records in topic partition {tp}"
        )));
    }
    if header.has_producer_id() && header.base_sequence < 0 {
        return Err(invalid(format!(
            "Invalid sequence number {} in record batch with producerId {} in topic partition {tp}",
            header.base_sequence, header.producer_id
        )));
    }
    Ok(())
}

/// Validates the records of an uncompressed batch in place. Allocates nothing unless a record is rejected.
fn validate_uncompressed(
    batch: &mut [u8],
    header: &BatchHeader,
    args: &ValidateArgs<'_>,
) -> Result<ValidatedBatch, ValidateError> {
    let mut check = RecordCheck::new(header, args);
    Records::new(header.records_count, &batch[HEADER_SIZE..])
        .skim(|record| check.record(record.timestamp_delta, record.offset_delta, record.has_key))?;
    check.finish().map(|max_timestamp| stamp(batch, header, max_timestamp, args))
}

/// Validates the records of a compressed batch while streaming through the decompressor. Returns `None` if
/// the batch must be rewritten because its offset deltas do not count up from 0, as with some old clients.
fn validate_compressed(
    batch: &mut [u8],
    header: &BatchHeader,
    codec: Codec,
    args: &ValidateArgs<'_>,
) -> Result<Option<ValidatedBatch>, ValidateError> {
    let mut check = RecordCheck::new(header, args);
    let mut in_order = true;
    let mut opened_bytes = 0;
    stream(batch, header, codec, args, |records, index| {
        let record = records.next_record()?;
        in_order &= record.offset_delta == index;
        opened_bytes += check_decompressed(record.size, args)?;
        check.record(record.timestamp_delta, index, record.has_key);
        Ok(())
    })?;

    let max_timestamp = check.finish()?;
    Ok(in_order.then(|| ValidatedBatch { opened_bytes, ..stamp(batch, header, max_timestamp, args) }))
}

/// Decompresses a batch piece by piece, and calls `read` with the index of each record, which `read` must
/// consume.
fn stream(
    batch: &[u8],
    header: &BatchHeader,
    codec: Codec,
    args: &ValidateArgs<'_>,
    mut read: impl FnMut(&mut RecordStream<'_, '_>, i32) -> Result<(), ValidateError>,
) -> Result<(), ValidateError> {
    let body = &batch[HEADER_SIZE..];
    let limit = if codec == Codec::None { body.len() } else { max_decompressed(body.len(), args) };

    with_decompressor(|decompressor| {
        let mut pieces = decompressor.pieces(codec, body, limit);
        let mut records = RecordStream::new(&mut pieces);
        (0..header.records_count).try_for_each(|index| read(&mut records, index))?;
        Ok(records.finish(header.records_count)?)
    })
}

/// Returns the size of a decompressed record, if the topic allows it.
fn check_decompressed(size: usize, args: &ValidateArgs<'_>) -> Result<usize, ValidateError> {
    #[cold]
    fn too_large(size: usize, limit: usize) -> ValidateError {
        invalid(format!(
            "A record of {size} bytes after decompression exceeds max.decompressed.message.bytes ({limit})"
        ))
    }
    let limit = args.max_decompressed_record_bytes;
    if size <= limit { Ok(size) } else { Err(too_large(size, limit)) }
}

/// The limit for the decompressed size of a client's batch of `compressed` bytes.
fn max_decompressed(compressed: usize, args: &ValidateArgs<'_>) -> usize {
    compress::max_decompressed(compressed, compress::CLIENT_RATIO).min(args.max_decompressed_bytes)
}

/// Sets the timestamp type and the max timestamp of a batch that is not rewritten. Updates
/// the CRC if they have changed.
fn stamp(
    batch: &mut [u8],
    header: &BatchHeader,
    max_timestamp: i64,
    args: &ValidateArgs<'_>,
) -> ValidatedBatch {
    let max_timestamp = match args.timestamp_type {
        TimestampType::CreateTime => max_timestamp,
        TimestampType::LogAppendTime => args.now_ms,
    };
    batch::patch_max_timestamp(batch, args.timestamp_type, max_timestamp);
    ValidatedBatch { records: header.records_count, max_timestamp, opened_bytes: 0, rewritten: None }
}

/// Checks the records of a batch one by one, and collects the results.
struct RecordCheck<'a> {
    header: &'a BatchHeader,
    args: &'a ValidateArgs<'a>,
    index: i32,
    max_timestamp: i64,
    /// The timestamp delta of the last valid record, and whether that record had a key. The checks depend
    /// only on these two values, so a later record with the same values can skip them.
    accepted: Option<(i64, bool)>,
    problems: Problems,
}

impl<'a> RecordCheck<'a> {
    fn new(header: &'a BatchHeader, args: &'a ValidateArgs<'a>) -> Self {
        RecordCheck {
            header,
            args,
            index: 0,
            max_timestamp: NO_TIMESTAMP,
            accepted: None,
            problems: Problems::default(),
        }
    }

    /// Checks the next record.
    #[inline(always)]
    fn record(&mut self, timestamp_delta: i64, offset_delta: i32, has_key: bool) {
        if offset_delta != self.index {
            // Consumers and compaction rely on offsets that increase, and stay within their batch.
            self.problems.push(self.index, RecordProblem::OffsetDelta(offset_delta));
        } else if self.accepted != Some((timestamp_delta, has_key)) {
            // Adjacent records usually have the same timestamp, so most of them skip these checks.
            let timestamp = self.header.timestamp_of_delta(timestamp_delta);
            self.max_timestamp = self.max_timestamp.max(timestamp);
            match self.problem(timestamp, offset_delta, has_key) {
                Some(problem) => self.problems.push(self.index, problem),
                None => self.accepted = Some((timestamp_delta, has_key)),
            }
        }
        self.index += 1;
    }

    #[inline]
    fn problem(&self, timestamp: i64, offset_delta: i32, has_key: bool) -> Option<RecordProblem> {
        let args = self.args;
        if args.compacted && !has_key {
            return Some(RecordProblem::NoKey);
        }

        // With CreateTime, the timestamp must be close enough to the broker's clock.
        let offset = || self.header.base_offset.wrapping_add(i64::from(offset_delta));
        if args.timestamp_type == TimestampType::CreateTime && timestamp != NO_TIMESTAMP {
            let age = args.now_ms.wrapping_sub(timestamp);
            let is_out_of_range =
                age > args.timestamp_before_max_ms || age.wrapping_neg() > args.timestamp_after_max_ms;
            if !is_out_of_range {
                return None;
            }
            return Some(RecordProblem::Timestamp {
                timestamp,
                offset: offset(),
                earliest: args.now_ms.wrapping_sub(args.timestamp_before_max_ms),
                latest: args.now_ms.wrapping_add(args.timestamp_after_max_ms),
            });
        }

        // Only the broker may set LogAppendTime.
        if self.header.timestamp_type() == TimestampType::LogAppendTime {
            return Some(RecordProblem::TimestampType { offset: offset() });
        }
        None
    }

    /// Returns the largest timestamp, or an error if any record was rejected.
    fn finish(self) -> Result<i64, ValidateError> {
        self.problems.into_result(self.args.topic_partition)?;
        Ok(self.max_timestamp)
    }
}

#[cfg(test)]
mod tests;
