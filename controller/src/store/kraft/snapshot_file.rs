//! Snapshot files: `%020d-%010d.checkpoint` and `bootstrap.checkpoint` (KIP-630).
//!
//! A file has a control batch with the header, the data batches, and a control batch with the
//! footer. Its offsets start at 0.

use std::borrow::Borrow;

use bytes::{Bytes, BytesMut};
use protocol::batch::control::ControlRecord;
use protocol::records::Record;
use raft::batch::{self, KeyValue};
use raft::{VoterSet, control};

/// The most records of one data batch.
const RECORDS_PER_BATCH: usize = 1_024;

/// The first batch of a snapshot: its header, `kraft.version` and the voters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Header<'a> {
    /// Epoch of the last record that the snapshot contains.
    pub(crate) epoch: i32,
    /// Append time of the batches.
    pub(crate) timestamp_ms: i64,
    /// Append time of the last record that the snapshot contains.
    pub(crate) last_contained_log_timestamp_ms: i64,
    /// Finalized `kraft.version`.
    pub(crate) kraft_version: i16,
    /// The voters, which snapshots include since `kraft.version` 1.
    pub(crate) voters: Option<&'a VoterSet>,
}

/// Why the bytes of a snapshot cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file cannot be read.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The bytes are not batches.
    #[error(transparent)]
    Batch(#[from] raft::batch::BatchError),
    /// A record is of an unknown type or version.
    #[error("unknown record, which a newer release may have written: {0}")]
    Record(#[from] protocol::records::RecordError),
    /// A record contradicts those before it.
    #[error(transparent)]
    Replay(#[from] metadata::replay::ReplayError),
    /// The header or the footer is missing.
    #[error("the snapshot has no {0}")]
    Incomplete(&'static str),
}

/// The version in which the controller writes `record`. As in Kafka, a BrokerRegistrationChangeRecord uses
/// the lowest version that has all of its changed fields. For all other records, `metadata_version`
/// determines the version.
pub(crate) fn record_version(record: &Record, metadata_version: i16) -> i16 {
    match record {
        Record::BrokerRegistrationChange(change) if change.cordoned_log_dirs.is_some() => 3,
        Record::BrokerRegistrationChange(change) if !change.log_dirs.is_empty() => 2,
        Record::BrokerRegistrationChange(change) => i16::from(change.in_controlled_shutdown != 0),
        other => other.version_for(metadata_version),
    }
}

/// Encodes each record as the value of a record in the metadata log. The returned values are slices of one
/// buffer.
pub(crate) fn encode_records(
    records: impl IntoIterator<Item = impl Borrow<Record>>,
    metadata_version: i16,
) -> Result<Vec<Bytes>, protocol::wire::EncodeError> {
    let mut all = BytesMut::new();
    let mut ranges = Vec::new();
    for record in records {
        let record = record.borrow();
        let start = all.len();
        record.encode(record_version(record, metadata_version), &mut all)?;
        ranges.push(start..all.len());
    }

    let all = all.freeze();
    Ok(ranges.into_iter().map(|range| all.slice(range)).collect())
}

/// Decodes a value of the metadata log or of a snapshot.
pub(crate) fn decode_record(value: &[u8]) -> Result<Record, SnapshotError> {
    Ok(Record::decode(value)?.0)
}

/// Encodes a complete snapshot.
pub(crate) fn encode(
    header: Header<'_>,
    records: impl IntoIterator<Item = impl Borrow<Record>>,
    metadata_version: i16,
) -> Result<Vec<u8>, protocol::wire::EncodeError> {
    let Header { epoch, timestamp_ms, last_contained_log_timestamp_ms, kraft_version, voters } = header;
    let first = control::snapshot_header_batch(
        epoch,
        timestamp_ms,
        last_contained_log_timestamp_ms,
        kraft_version,
        voters,
    );
    let mut offset = batch::batches(&first).flatten().map(|batch| batch.next_offset()).last().unwrap_or(1);
    let mut out = first.to_vec();

    let mut records = records.into_iter().peekable();
    while records.peek().is_some() {
        let values = encode_records(records.by_ref().take(RECORDS_PER_BATCH), metadata_version)?;
        let values: Vec<KeyValue> = values.into_iter().map(|value| (None, value)).collect();
        out.extend_from_slice(&batch::encode(offset, epoch, timestamp_ms, false, &values));
        offset += values.len() as i64;
    }

    out.extend_from_slice(&control::snapshot_footer_batch(offset, epoch, timestamp_ms));
    Ok(out)
}

/// The records of a complete snapshot, and `LastContainedLogTimestamp` of its header.
pub(crate) fn decode(bytes: &[u8]) -> Result<(Vec<Record>, i64), SnapshotError> {
    let mut all = Vec::new();
    let last_timestamp_ms = decode_each(bytes, |records| {
        all.extend(records);
        Ok(())
    })?;
    Ok((all, last_timestamp_ms))
}

/// Like [`decode`], but passes the records to `take` one batch at a time. If this returns an error, the
/// caller must discard the records that it has already received.
pub(crate) fn decode_each(
    bytes: &[u8],
    mut take: impl FnMut(Vec<Record>) -> Result<(), SnapshotError>,
) -> Result<i64, SnapshotError> {
    let mut header = None;
    let mut complete = false;
    for batch in batch::batches(bytes) {
        let batch = batch?;
        if batch.is_control() {
            for (_, control) in control::decode_batch(&batch)? {
                match control {
                    ControlRecord::SnapshotHeader(found) => {
                        header = Some(found.last_contained_log_timestamp);
                    }
                    ControlRecord::SnapshotFooter(_) => complete = true,
                    _ => {}
                }
            }
        } else if header.is_some() {
            let records = batch.records()?.into_iter().map(|(_, value)| decode_record(value));
            take(records.collect::<Result<_, _>>()?)?;
        }

        // The header must be in the first batch.
        if header.is_none() {
            return Err(SnapshotError::Incomplete("header"));
        }
    }

    let header = header.ok_or(SnapshotError::Incomplete("header"))?;
    if complete { Ok(header) } else { Err(SnapshotError::Incomplete("footer")) }
}
