//! Decides which records of a batch to retain, and whether to retain the batch itself. This module does no
//! IO.
//!
//! A record is retained unless a later record has the same key. Records of aborted transactions and records
//! without a key are removed immediately.
//!
//! Tombstones and transaction markers are retained until the delete horizon of their batch, which is the time
//! after which they may be removed (KIP-534). A batch with tombstones is given its delete horizon when it is
//! first cleaned. A marker is given one once all records of its transaction have been removed. Even after the
//! delete horizon, tombstones and markers are retained until every replica has fetched them.
//!
//! When some records are removed from a batch, the batch keeps its base offset, last offset, producer,
//! sequence and codec. When all its records are removed, the batch is normally dropped. It is kept as an
//! empty header in two cases:
//!
//! - It is the last batch of an active producer, so its sequence number and epoch are still needed.
//! - It is the last batch of the cleaned range, so its last offset is still needed.
//!
//! A batch that is too large to be cleaned is *skipped*, which means that it is kept whole. It may hold older
//! records for later tombstones, and its own tombstones may be missing from the offset map. So from this
//! batch on, tombstones do not expire, and lose their delete horizon. A later cleaning that can read the
//! batch finds them without one although they are not dirty. It makes them dirty again, so that they get into
//! the offset map before they get a new delete horizon.
//!
//! A message of format 0 or 1 is left alone until it has to change. It is then converted to format 2, as in
//! Kafka 4.
//!
//! Source: Kafka's `Cleaner`, `MemoryRecords.filterTo`.

use std::collections::HashMap;
use std::ops::Range;

use bytes::BytesMut;
use protocol::batch::{BatchBuilder, BatchHeader, HEADER_SIZE, RawBatch, TimestampType};

use super::offset_map::OffsetMap;
use super::records::{BatchRecords, Entry, Selection, Unreadable};
use super::transactions::{Marker, Transactions};
use crate::advances::Advances;
use crate::producer_state::marker::EndTxn;
use crate::txn_index::AbortedTxn;

/// The last batch of an active producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastOfProducer {
    /// The last offset of the producer's last data batch. `None` if the producer state retains no data batch,
    /// for example because a marker has bumped the producer epoch.
    pub(crate) last_data_offset: Option<i64>,
    pub(crate) producer_epoch: i16,
}

/// The inputs from which one cleaning decides what to retain.
pub(crate) struct Rules<'a> {
    pub(crate) map: &'a OffsetMap,
    pub(crate) producers: &'a HashMap<i64, LastOfProducer>,
    /// The offsets from the log start to the first dirty one.
    pub(crate) cleaned_before: Range<i64>,
    /// Batches from this offset on are not cleaned.
    pub(crate) upper_bound: i64,
    /// Every assigned replica has the records below this offset ([`super::CleanArgs::replicated_offset`]).
    pub(crate) replicated_offset: i64,
    pub(crate) now_ms: i64,
    pub(crate) advances: &'a Advances,
    /// `delete.retention.ms`.
    pub(crate) delete_retention_ms: i64,
}

/// What a cleaning carries from one batch to the next.
#[derive(Debug)]
pub(crate) struct Progress {
    pub(crate) transactions: Transactions,
    /// The last offset of the first skipped batch.
    pub(crate) skipped_offset: Option<i64>,
    /// The first tombstone that must become dirty again.
    pub(crate) unmapped_offset: Option<i64>,
    /// The buffer for a decompressed batch.
    pub(crate) scratch: Vec<u8>,
}

impl Progress {
    pub(crate) fn skip(&mut self, header: &BatchHeader) {
        if !self.has_skipped(header) {
            self.skipped_offset = Some(header.last_offset());
        }
    }

    /// Whether this batch or an earlier one has been skipped.
    fn has_skipped(&self, header: &BatchHeader) -> bool {
        self.skipped_offset.is_some_and(|skipped| skipped <= header.last_offset())
    }
}

/// What a cleaning does with a batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CleanedBatch {
    /// The batch stays as it is.
    Keep,
    /// The batch stays as it is, but loses its delete horizon.
    ClearHorizon,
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
    /// Whether the batch is a marker whose transaction has no records left in the log. Such a marker is kept
    /// only until its delete horizon.
    idle_marker: bool,
}

impl Rules<'_> {
    /// Decides what happens to the next batch of the log. `batch` is `None` if its bytes do not fit in
    /// memory.
    ///
    /// If the batch is an abort marker whose entry in the transaction index must be kept, that entry is
    /// returned too. If the batch is malformed, the error says why.
    pub(crate) fn batch(
        &self,
        header: &BatchHeader,
        batch: Option<&RawBatch<'_>>,
        progress: &mut Progress,
    ) -> Result<(CleanedBatch, Option<AbortedTxn>), String> {
        let Some(batch) = batch else {
            progress.transactions.on_data(header);
            return Ok((skip(header, progress), None));
        };

        let (retention, txn) = self.batch_retention(header, batch, &mut progress.transactions);
        let outcome = match retention.discard {
            true => Ok(None),
            false => self.records(header, batch, retention.idle_marker, progress),
        };
        match outcome {
            Ok(Some(outcome)) => Ok((outcome, txn)),
            Ok(None) if retention.keep_empty => Ok((empty(header, batch), txn)),
            Ok(None) => Ok((CleanedBatch::Drop, txn)),
            Err(Unreadable::TooLarge) => Ok((skip(header, progress), txn)),
            Err(Unreadable::Corrupt(reason)) => Err(reason),
        }
    }

    /// Decides about each record of a batch. Returns `None` if no record stays.
    fn records(
        &self,
        header: &BatchHeader,
        batch: &RawBatch<'_>,
        is_idle_marker: bool,
        progress: &mut Progress,
    ) -> Result<Option<CleanedBatch>, Unreadable> {
        let may_expire = header.is_control() || !progress.has_skipped(header);
        let is_expired = may_expire && self.is_expired(header);
        let records = BatchRecords::open(header, batch, &mut progress.scratch)?;

        // Select the records to keep.
        let (mut retained, mut first_offset) = (Selection::default(), None);
        let (mut has_tombstones, mut old_tombstone) = (false, None);
        records.visit(&mut { self.map }, |_, record| {
            let keeps = header.is_control() || self.keeps(record, is_expired);
            retained.push(keeps);
            first_offset = first_offset.or(keeps.then_some(record.offset));
            if keeps && !record.has_value {
                has_tombstones = true;
                old_tombstone =
                    old_tombstone.or(Some(record.offset).filter(|at| self.cleaned_before.contains(at)));
            }
            true
        })?;
        let Some(first_offset) = first_offset else { return Ok(None) };

        // The batch must be rewritten if it has lost records, or needs a delete horizon for the first time.
        let horizon = header.delete_horizon_ms().filter(|_| may_expire);
        let is_horizon_new = may_expire && horizon.is_none() && (has_tombstones || is_idle_marker);
        if retained.has_all() && !is_horizon_new {
            return Ok(Some(if may_expire { CleanedBatch::Keep } else { without_horizon(header) }));
        }

        // The header of a compressed wrapper message of format 0 or 1 holds the offset of its last record.
        let base_offset = if header.is_wrapper() { first_offset } else { header.base_offset };
        let rebuild = |horizon: Option<i64>| {
            let builder = builder(header, base_offset, records.size_hint())
                .codec(header.codec().unwrap_or_default(), None);
            records.copy(&retained, horizon.into_iter().fold(builder, BatchBuilder::delete_horizon))
        };

        // A tombstone that an earlier cleaning has left without a delete horizon must get into the offset map
        // first. The batch is rebuilt all the same, because it would become dirty again and again if that
        // does not fit in memory.
        let unmapped = old_tombstone.filter(|_| is_horizon_new && !header.is_control());
        let new_horizon = (is_horizon_new && unmapped.is_none())
            .then(|| self.now_ms.saturating_add(self.delete_retention_ms));
        let rebuilt = rebuild(horizon.or(new_horizon))?;
        progress.unmapped_offset = progress.unmapped_offset.or(unmapped);
        Ok(Some(CleanedBatch::Rewrite(rebuilt)))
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

        // The records of an aborted transaction are discarded immediately. A marker is discarded once its
        // transaction has no records left and the marker has expired.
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

    /// Whether this is the last batch of an active producer. Normally that is the producer's last data batch.
    /// If no data batch is known for the producer, a marker with the producer's current epoch counts instead.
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

    /// `is_expired` says whether the tombstones of the record's batch may be removed.
    fn keeps(&self, record: Entry, is_expired: bool) -> bool {
        // Records beyond the end of the offset map are left for the next cleaning.
        if record.offset > self.map.latest_offset() {
            return true;
        }

        let Some(key) = record.key else { return false };
        let is_latest = self.map.get(key).is_none_or(|latest| record.offset >= latest);
        is_latest && (record.has_value || !is_expired)
    }

    /// Whether the tombstones or the marker in this batch may be removed. The batch's delete horizon must
    /// have passed, and every replica must have fetched the batch.
    pub(super) fn is_expired(&self, header: &BatchHeader) -> bool {
        // If a test has advanced the clock since the delete horizon was set, the horizon is reached that much
        // earlier.
        let older_by =
            |horizon_ms: i64| self.advances.older_by(horizon_ms.saturating_sub(self.delete_retention_ms));
        header.delete_horizon_ms().is_some_and(|at| at.saturating_sub(older_by(at)) <= self.now_ms)
            && header.last_offset() < self.replicated_offset
    }
}

/// Keeps a batch that is too large to be cleaned.
fn skip(header: &BatchHeader, progress: &mut Progress) -> CleanedBatch {
    progress.skip(header);
    without_horizon(header)
}

fn without_horizon(header: &BatchHeader) -> CleanedBatch {
    if header.delete_horizon_ms().is_some() { CleanedBatch::ClearHorizon } else { CleanedBatch::Keep }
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

/// Keeps only the header of the batch.
fn empty(header: &BatchHeader, batch: &RawBatch<'_>) -> CleanedBatch {
    let bytes = builder(header, header.base_offset, 0).max_timestamp(header.max_timestamp).build();
    if bytes == batch.bytes { CleanedBatch::Keep } else { CleanedBatch::Rewrite(bytes) }
}
