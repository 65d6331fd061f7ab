//! Decides which records of a batch to retain, and whether to retain the batch itself. This module does no IO.
//!
//! A record is retained unless a later record has the same key. Records of aborted transactions and records without a
//! key are removed immediately.
//!
//! Tombstones and transaction markers are retained until the delete horizon of their batch, which is the time after
//! which they may be removed (KIP-534). A batch with tombstones is given its delete horizon when it is first cleaned. A
//! marker is given one once all records of its transaction have been removed. Even after the delete horizon, tombstones
//! and markers are retained until every replica has fetched them.
//!
//! When some records are removed from a batch, the batch keeps its base offset, last offset, producer, sequence and
//! codec. When all its records are removed, the batch is normally dropped. It is kept as an empty header in two cases:
//!
//! - It is the last batch of an active producer, so its sequence number and epoch are still needed.
//! - It is the last batch of the cleaned range, so its last offset is still needed.
//!
//! A message of format 0 or 1 is left alone until it has to change. It is then converted to format 2, as in Kafka 4.
//!
//! Source: Kafka's `Cleaner`, `MemoryRecords.filterTo`.

use std::collections::HashMap;

use bytes::BytesMut;
use protocol::batch::{BatchBuilder, BatchHeader, HEADER_SIZE, RawBatch, RecordRef, Records, TimestampType};
use protocol::compress::{LOG_RATIO, max_decompressed};

use super::offset_map::{KeyHash, OffsetMap};
use super::transactions::{Marker, Transactions};
use crate::advances::Advances;
use crate::producer_state::marker::EndTxn;
use crate::txn_index::AbortedTxn;

/// The last batch of an active producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastOfProducer {
    /// The last offset of the producer's last data batch. `None` if the producer state retains no data batch, for
    /// example because a marker has bumped the producer epoch.
    pub(crate) last_data_offset: Option<i64>,
    pub(crate) producer_epoch: i16,
}

/// The inputs from which one cleaning decides what to retain.
#[derive(Debug)]
pub(crate) struct Rules<'a> {
    pub(crate) map: &'a OffsetMap,
    pub(crate) producers: &'a HashMap<i64, LastOfProducer>,
    /// Batches from this offset on are not cleaned.
    pub(crate) upper_bound: i64,
    /// Every assigned replica has the records below this offset ([`super::CleanArgs::replicated_offset`]).
    pub(crate) replicated_offset: i64,
    pub(crate) now_ms: i64,
    pub(crate) advances: &'a Advances,
    /// `delete.retention.ms`.
    pub(crate) delete_retention_ms: i64,
}

/// The buffer for a decompressed batch.
pub(crate) struct Scratch {
    bytes: Vec<u8>,
    limit: usize,
}

impl Scratch {
    pub(crate) fn new(limit: usize) -> Self {
        Self { bytes: Vec::new(), limit }
    }

    pub(crate) fn open<'a>(&'a mut self, batch: &RawBatch<'a>) -> Result<Records<'a>, String> {
        let limit = max_decompressed(batch.bytes.len(), LOG_RATIO).min(self.limit);
        batch.open_records(limit, &mut self.bytes).map_err(|e| e.to_string())
    }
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
    /// Whether all records of the batch are removed.
    discard: bool,
    /// Whether the batch header is kept even if no records remain.
    keep_empty: bool,
    /// Whether the batch is a marker whose transaction has no records left in the log. Such a marker is kept only until
    /// its delete horizon.
    idle_marker: bool,
}

impl Rules<'_> {
    /// Decides what happens to the next batch of the log.
    ///
    /// If the batch is an abort marker whose entry in the transaction index must be kept, that entry is returned too.
    /// If the batch cannot be read, the error says why.
    pub(crate) fn batch(
        &self,
        header: &BatchHeader,
        batch: &RawBatch<'_>,
        transactions: &mut Transactions,
        scratch: &mut Scratch,
    ) -> Result<(CleanedBatch, Option<AbortedTxn>), String> {
        let (retention, txn) = self.batch_retention(header, batch, transactions);

        // Select the records to keep.
        let mut kept = Vec::new();
        let mut keeps_all = true;
        let mut has_tombstones = false;
        if retention.discard {
            keeps_all = false;
        } else {
            let (mut records, mut next) = (scratch.open(batch)?, Vec::new());
            while self.map.read_ahead(&mut records, &mut next).map_err(|e| e.to_string())? {
                for (record, key) in &next {
                    if header.is_control() || self.keeps(header, record, *key) {
                        has_tombstones |= record.value.is_none();
                        kept.push(*record);
                    } else {
                        keeps_all = false;
                    }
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

        // The records of an aborted transaction are discarded immediately. A marker is discarded once its transaction
        // has no records left and the marker has expired.
        if header.is_control() {
            let marker = match EndTxn::of(header, batch) {
                Ok(marker) => transactions.on_marker(header, marker.map(|marker| marker.aborted)),
                // Keep a control record that is not a transaction marker.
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

    /// Whether this is the last batch of an active producer. Normally that is the producer's last data batch. If no
    /// data batch is known for the producer, a marker with the producer's current epoch counts instead.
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

    fn keeps(&self, header: &BatchHeader, record: &RecordRef<'_>, key: Option<KeyHash>) -> bool {
        // Records beyond the end of the offset map are left for the next cleaning.
        let offset = offset_in_batch(header, record);
        if offset > self.map.latest_offset() {
            return true;
        }

        let Some(key) = key else { return false };
        let is_latest = self.map.get(key).is_none_or(|latest| offset >= latest);
        is_latest && (record.value.is_some() || !self.is_expired(header))
    }

    /// Whether the tombstones or the marker in this batch may be removed. The batch's delete horizon must have passed,
    /// and every replica must have fetched the batch.
    fn is_expired(&self, header: &BatchHeader) -> bool {
        // If a test has advanced the clock since the delete horizon was set, the horizon is reached that much earlier.
        let older_by =
            |horizon_ms: i64| self.advances.older_by(horizon_ms.saturating_sub(self.delete_retention_ms));
        header.delete_horizon_ms().is_some_and(|at| at.saturating_sub(older_by(at)) <= self.now_ms)
            && header.last_offset() < self.replicated_offset
    }
}

/// The offset by which a record is compared with other records, and with the end of a cleaning.
///
/// As in Kafka, a producer's offset deltas in an uncompressed batch are not validated. Limiting them to the batch keeps such a
/// record from standing in for the offsets of other batches.
pub(super) fn offset_in_batch(header: &BatchHeader, record: &RecordRef<'_>) -> i64 {
    // The deltas in a wrapper message of format 0 or 1 count back from its last record.
    let lowest = if header.is_wrapper() { i32::MIN } else { 0 };
    header.base_offset + i64::from(record.offset_delta.max(lowest).min(header.last_offset_delta))
}

/// A builder for a batch with the same producer, leader epoch, last offset and flags as `header`.
fn builder(header: &BatchHeader, base_offset: i64, record_bytes: usize) -> BatchBuilder {
    let builder = BatchBuilder::with_capacity(base_offset, HEADER_SIZE + record_bytes)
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
    // Find the base offset. For a compressed wrapper message of format 0 or 1, the header holds the offset of the last
    // record, and the offset deltas count back from it. Adding the first record's delta, which is negative, gives the
    // base offset.
    let below = records.first().filter(|_| header.is_wrapper()).map_or(0, |first| first.offset_delta);
    let record_bytes = records.iter().map(|record| record.size).sum();
    let mut builder = builder(header, header.base_offset + i64::from(below), record_bytes);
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
    let bytes = builder(header, header.base_offset, 0).max_timestamp(header.max_timestamp).build();
    if bytes == batch.bytes { CleanedBatch::Keep } else { CleanedBatch::Rewrite(bytes) }
}
