//! Decides which records of a batch to retain, and whether to retain the batch itself. This module does no IO.
//!
//! A record is retained unless a later record has the same key. A tombstone is retained until its batch's delete
//! horizon, which is set when the batch is first cleaned (KIP-534). A transaction marker gets a delete horizon once all
//! data of its transaction is gone. Both are also retained until every replica has them. Aborted data and records
//! without a key are removed immediately.
//!
//! A batch that loses records keeps its base offset, last offset, producer, sequence and codec. A batch that loses all
//! its records is kept as an empty header in two cases: it is an active producer's last batch, whose sequence and epoch
//! are still needed, or it is the last batch of the cleaned range, whose offset is still needed.
//!
//! A message of format 0 or 1 is left alone until it has to change. It is then converted to format 2, as in Kafka 4.
//!
//! Source: Kafka's `Cleaner`, `MemoryRecords.filterTo`.

use std::collections::HashMap;

use bytes::BytesMut;
use protocol::batch::{BatchBuilder, BatchHeader, RawBatch, RecordRef, TimestampType};
use protocol::compress::{LOG_RATIO, max_decompressed};

use super::offset_map::OffsetMap;
use super::transactions::{Marker, Transactions};
use crate::advances::Advances;
use crate::producer_state::marker::EndTxn;
use crate::txn_index::AbortedTxn;

/// The last batch of an active producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastOfProducer {
    /// Last offset of its last batch; `None` if a marker came later.
    pub(crate) last_data_offset: Option<i64>,
    pub(crate) producer_epoch: i16,
}

/// The rules of one cleaning.
#[derive(Debug)]
pub(crate) struct Rules<'a> {
    pub(crate) map: &'a OffsetMap,
    pub(crate) producers: &'a HashMap<i64, LastOfProducer>,
    /// Batches from this offset on are not cleaned.
    pub(crate) upper_bound: i64,
    /// See [`super::CleanArgs::replicated_offset`].
    pub(crate) replicated_offset: i64,
    pub(crate) now_ms: i64,
    pub(crate) advances: &'a Advances,
    /// `delete.retention.ms`.
    pub(crate) delete_retention_ms: i64,
}

/// What a cleaning does with a batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CleanedBatch {
    /// The batch stays as it is.
    Keep,
    /// The batch is replaced by these bytes.
    Rewrite(BytesMut),
    /// The batch is removed.
    Drop,
}

/// What can be decided about a batch without looking at its keys.
#[derive(Debug, Clone, Copy)]
struct BatchRetention {
    /// All records are removed.
    discard: bool,
    /// The batch header is kept even if no records remain.
    keep_empty: bool,
    /// The batch is a marker whose transaction has no data left. It is kept until its delete horizon.
    idle_marker: bool,
}

impl Rules<'_> {
    /// Filters the next batch of the log. Also returns an aborted transaction whose index entry must be kept. Fails
    /// with the reason if the batch cannot be read.
    pub(crate) fn batch(
        &self,
        header: &BatchHeader,
        batch: &RawBatch<'_>,
        transactions: &mut Transactions,
        scratch: &mut Vec<u8>,
    ) -> Result<(CleanedBatch, Option<AbortedTxn>), String> {
        let (retention, txn) = self.batch_retention(header, batch, transactions);

        // Select the records to keep.
        let mut kept = Vec::new();
        let mut keeps_all = true;
        let mut has_tombstones = false;
        if retention.discard {
            keeps_all = false;
        } else {
            let records = batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), scratch);
            for record in records.map_err(|e| e.to_string())? {
                let record = record.map_err(|e| e.to_string())?;
                if header.is_control() || self.keeps(header, &record) {
                    has_tombstones |= record.value.is_none();
                    kept.push(record);
                } else {
                    keeps_all = false;
                }
            }
        }

        if kept.is_empty() {
            let outcome = if retention.keep_empty { empty(header, batch) } else { CleanedBatch::Drop };
            return Ok((outcome, txn));
        }

        // The batch must be rewritten if it has lost records, or needs a delete horizon for the first time.
        let new_horizon = (has_tombstones || retention.idle_marker) && header.delete_horizon_ms().is_none();
        if keeps_all && !new_horizon {
            return Ok((CleanedBatch::Keep, txn));
        }
        let horizon = if new_horizon {
            Some(self.now_ms.saturating_add(self.delete_retention_ms))
        } else {
            header.delete_horizon_ms()
        };
        Ok((CleanedBatch::Rewrite(rebuild(header, horizon, &kept)), txn))
    }

    fn batch_retention(
        &self,
        header: &BatchHeader,
        batch: &RawBatch<'_>,
        transactions: &mut Transactions,
    ) -> (BatchRetention, Option<AbortedTxn>) {
        let mut txn = None;
        let mut discard = false;
        let mut idle_marker = false;

        // Aborted data is discarded immediately, and a marker once it is both unneeded and expired.
        if header.is_control() {
            let marker = match EndTxn::of(header, batch) {
                Ok(marker) => transactions.on_marker(header, marker.map(|marker| marker.aborted)),
                // A control record that is not a transaction marker.
                Err(_) => Marker::Needed,
            };
            if let Marker::NeededAborted(aborted) = marker {
                txn = Some(aborted);
            }
            idle_marker = marker == Marker::Idle;
            discard = idle_marker && self.is_expired(header);
        } else if transactions.on_data(header) {
            discard = true;
        }

        let keep_empty = self.is_last_of_producer(header) || header.next_offset() == self.upper_bound;
        (BatchRetention { discard, keep_empty, idle_marker }, txn)
    }

    /// Whether this is the last batch of an active producer: its last data batch, or a marker of its current epoch if
    /// it has none.
    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        if !header.has_producer_id() {
            return false;
        }

        let Some(last) = self.producers.get(&header.producer_id) else { return false };
        match last.last_data_offset {
            Some(offset) => header.last_offset() == offset,
            None => header.is_control() && header.producer_epoch == last.producer_epoch,
        }
    }

    fn keeps(&self, header: &BatchHeader, record: &RecordRef<'_>) -> bool {
        // Records beyond the end of the offset map are left for the next cleaning.
        let offset = header.base_offset + i64::from(record.offset_delta);
        if offset > self.map.latest_offset() {
            return true;
        }

        let Some(key) = record.key else { return false };
        let is_latest = self.map.get(key).is_none_or(|latest| offset >= latest);
        is_latest && (record.value.is_some() || !self.is_expired(header))
    }

    /// Whether a batch's tombstones or marker may be removed, because its delete horizon has passed and all replicas
    /// have it.
    fn is_expired(&self, header: &BatchHeader) -> bool {
        // Take into account any clock advances since the horizon was set.
        let older_by =
            |horizon_ms: i64| self.advances.older_by(horizon_ms.saturating_sub(self.delete_retention_ms));
        header.delete_horizon_ms().is_some_and(|at| at.saturating_sub(older_by(at)) <= self.now_ms)
            && header.last_offset() < self.replicated_offset
    }
}

/// A builder for a batch with the same producer, leader epoch, last offset and flags as `header`.
fn builder(header: &BatchHeader, base_offset: i64) -> BatchBuilder {
    let builder = BatchBuilder::new(base_offset)
        .last_offset(header.last_offset())
        .leader_epoch(header.partition_leader_epoch)
        .producer(header.producer_id, header.producer_epoch, header.base_sequence)
        .transactional(header.is_transactional());
    let builder = if header.is_control() { builder.control() } else { builder };
    match header.timestamp_type() {
        TimestampType::CreateTime => builder,
        TimestampType::LogAppendTime => builder.append_time(header.max_timestamp),
    }
}

fn rebuild(header: &BatchHeader, horizon_ms: Option<i64>, records: &[RecordRef<'_>]) -> BytesMut {
    // An old-format wrapper has its last offset in the header, so the first record's negative delta gives the base
    // offset.
    let below = records.first().filter(|_| header.is_wrapper()).map_or(0, |first| first.offset_delta);
    let mut builder = builder(header, header.base_offset + i64::from(below));
    if let Some(codec) = header.codec() {
        builder = builder.codec(codec, None);
    }
    if let Some(horizon_ms) = horizon_ms {
        builder = builder.delete_horizon(horizon_ms);
    }

    for record in records {
        let offset = header.base_offset + i64::from(record.offset_delta);
        builder.push_copy_at(offset, header.timestamp_of(record), record);
    }
    builder.build()
}

/// Keeps only the header of the batch.
fn empty(header: &BatchHeader, batch: &RawBatch<'_>) -> CleanedBatch {
    let bytes = builder(header, header.base_offset).max_timestamp(header.max_timestamp).build();
    if bytes == batch.bytes { CleanedBatch::Keep } else { CleanedBatch::Rewrite(bytes) }
}
