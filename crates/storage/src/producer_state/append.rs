//! Validates the batches of one producer within one append (Kafka's `ProducerAppendInfo`).

use protocol::batch::{BatchHeader, NO_PRODUCER_EPOCH, NO_SEQUENCE, RawBatch};

use super::marker::EndTxn;
use super::{BatchMetadata, ProducerEntry, ProducerError, Verification};
use crate::producer_state::AppendOrigin;

/// A change that has been validated but not applied yet; see [`super::ProducerStates::commit`].
#[derive(Debug, Default)]
#[must_use = "the append is not known before it is committed"]
pub struct ProducerUpdate {
    pub(super) appends: Vec<AppendState>,
    pub(super) completed: Vec<CompletedTxn>,
}

/// A transaction that a marker ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct CompletedTxn {
    pub(super) producer_id: i64,
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    pub(super) aborted: bool,
}

/// The pending changes of one append to one producer.
#[derive(Debug)]
pub(super) struct AppendState {
    pub(super) producer_id: i64,
    /// The producer's new state, with only the batches of this append.
    pub(super) entry: ProducerEntry,
    /// First offsets of the transactions that begin in this append.
    pub(super) started: Vec<i64>,
    /// Whether one of the batches belongs to a transaction or ends one.
    pub(super) transactional: bool,
    /// The producer's epoch before the append.
    known_epoch: i16,
    known_last_sequence: i32,
    verification: Option<Verification>,
    /// Where the batches come from. `None` if they are being replayed from the log, in which case they are
    /// not checked.
    origin: Option<AppendOrigin>,
}

impl AppendState {
    pub(super) fn new(
        producer_id: i64,
        current: Option<&ProducerEntry>,
        verification: Option<Verification>,
        origin: Option<AppendOrigin>,
    ) -> Self {
        let current = current.copied().unwrap_or_else(ProducerEntry::empty);
        AppendState {
            producer_id,
            entry: ProducerEntry { retained: 0, ..current },
            started: Vec::new(),
            transactional: false,
            known_epoch: current.producer_epoch,
            known_last_sequence: current.last_sequence(),
            verification,
            origin,
        }
    }

    /// Validates and adds a batch. If it is a marker, returns the transaction that it completes.
    pub(super) fn append(
        &mut self,
        header: &BatchHeader,
        batch: &RawBatch<'_>,
    ) -> Result<Option<CompletedTxn>, ProducerError> {
        self.transactional |= header.is_transactional();
        if header.is_control() {
            // A control batch has no records if its whole transaction was compacted away.
            return match EndTxn::of(header, batch)? {
                Some(marker) => self.append_marker(header, &marker),
                None => Ok(None),
            };
        }

        self.append_data(header)?;
        Ok(None)
    }

    fn append_data(&mut self, header: &BatchHeader) -> Result<(), ProducerError> {
        self.check_epoch(header)?;
        if self.origin == Some(AppendOrigin::Client) {
            self.check_sequence(header)?;
        }

        // The first transactional batch opens a transaction, and no other batches are allowed until it ends.
        let offset = header.base_offset;
        match self.entry.current_txn_first_offset {
            Some(_) if !header.is_transactional() && self.origin.is_some() => {
                let reason = "Expected transactional write";
                return Err(ProducerError::TxnState { producer_id: self.producer_id, offset, reason });
            }
            None if header.is_transactional() => {
                self.entry.current_txn_first_offset = Some(offset);
                self.started.push(offset);
            }
            _ => {}
        }

        self.entry.set_epoch(header.producer_epoch);
        self.entry.push(BatchMetadata {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset(),
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        });
        self.entry.last_timestamp = header.max_timestamp;
        Ok(())
    }

    fn append_marker(
        &mut self,
        header: &BatchHeader,
        marker: &EndTxn,
    ) -> Result<Option<CompletedTxn>, ProducerError> {
        self.check_epoch(header)?;
        let producer_id = self.producer_id;
        let offset = header.base_offset;
        let epoch = header.producer_epoch;

        // Reject a late marker from the previous transaction. In transaction version 2, the marker that ends
        // a transaction has a higher producer epoch than the transaction itself. So a marker with the same
        // epoch as the open transaction cannot belong to it. The exception is the maximum epoch, which cannot
        // be bumped.
        let is_of_open_transaction =
            epoch == self.entry.producer_epoch && self.entry.current_txn_first_offset.is_some();
        if self.origin == Some(AppendOrigin::MarkerV2) && is_of_open_transaction && epoch < i16::MAX {
            return Err(ProducerError::LateMarker { producer_id, offset, epoch });
        }

        // Fence a coordinator that has been replaced.
        let current = self.entry.coordinator_epoch;
        if marker.coordinator_epoch < current && self.origin.is_some() {
            let epoch = marker.coordinator_epoch;
            return Err(ProducerError::CoordinatorFenced { producer_id, offset, epoch, current });
        }

        // If the transaction has no data in this partition, its marker does not affect the last stable
        // offset.
        let completed = self.entry.current_txn_first_offset.map(|first_offset| CompletedTxn {
            producer_id,
            first_offset,
            last_offset: offset,
            aborted: marker.aborted,
        });

        self.entry.set_epoch(header.producer_epoch);
        self.entry.coordinator_epoch = marker.coordinator_epoch;
        self.entry.current_txn_first_offset = None;
        self.entry.last_timestamp = marker.timestamp;
        Ok(completed)
    }

    fn check_epoch(&self, header: &BatchHeader) -> Result<(), ProducerError> {
        let epoch = header.producer_epoch;
        let current = self.entry.producer_epoch;
        if epoch < current && self.origin.is_some() {
            return Err(ProducerError::Epoch {
                producer_id: self.producer_id,
                offset: header.base_offset,
                epoch,
                current,
            });
        }
        Ok(())
    }

    fn check_sequence(&self, header: &BatchHeader) -> Result<(), ProducerError> {
        let sequence = header.base_sequence;
        let out_of_order = |expected_after, meaning| {
            Err(ProducerError::Sequence {
                producer_id: self.producer_id,
                offset: header.base_offset,
                sequence,
                expected_after,
                meaning,
            })
        };

        // While the transaction is being verified, several of its batches may be waiting. Accept only the
        // earliest one, so that they are appended in order.
        if let Some(verification) = self.verification {
            let unknown = self.known_last_sequence == NO_SEQUENCE;
            if verification.supports_epoch_bump && sequence != 0 && unknown {
                return out_of_order(NO_SEQUENCE, "expected 0 for a new transactional producer");
            }
            if sequence > verification.lowest_sequence {
                return out_of_order(verification.lowest_sequence, "earliest seen sequence");
            }
        }

        // A new epoch starts at sequence 0. An unknown producer may start anywhere, because its earlier
        // records may have been deleted.
        if header.producer_epoch != self.entry.producer_epoch {
            if sequence != 0 && self.entry.producer_epoch != NO_PRODUCER_EPOCH {
                return out_of_order(NO_SEQUENCE, "expected 0 for a new epoch");
            }
            return Ok(());
        }

        // Within an epoch, the sequence must continue from the last batch. It wraps around to 0 after
        // `i32::MAX`.
        let last = if self.entry.retained > 0 {
            self.entry.last_sequence()
        } else if header.producer_epoch == self.known_epoch {
            self.known_last_sequence
        } else {
            NO_SEQUENCE
        };
        let follows = i64::from(sequence) == i64::from(last) + 1 || (sequence == 0 && last == i32::MAX);
        if self.known_epoch == NO_PRODUCER_EPOCH || follows {
            Ok(())
        } else {
            out_of_order(last, "current end sequence number")
        }
    }
}
