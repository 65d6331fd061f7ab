//! The producer state of a partition: each producer's last batches, for idempotence, and the open
//! transactions.
//!
//! A leader appends in four steps:
//! 1. The log assigns offsets.
//! 2. [`ProducerStates::prepare`] validates the batches, or detects a duplicate.
//! 3. The log writes the bytes.
//! 4. [`ProducerStates::commit`] applies the change.
//!
//! Followers and recovery call [`ProducerStates::replay`] for each batch, which accepts whatever a leader has
//! accepted.
//!
//! Invariants:
//!
//! - The last 5 batches of each producer's current epoch are retained.
//! - A transaction is in `Transactions::ongoing` if and only if its producer's entry lists it as open.
//! - A transaction is unstable while it is open, and until its marker is below the high watermark. The first
//!   unstable offset is the lowest first offset of all unstable transactions.
//!
//! This module does no IO. A snapshot is just a byte buffer here, and the log reads and writes the files.
//!
//! Source: Kafka's `ProducerStateManager`, `ProducerAppendInfo`, `ProducerStateEntry`; KIP-98, KIP-890.

mod append;
pub(crate) mod marker;
mod snapshot;

use std::collections::{BTreeMap, HashMap};

use protocol::ErrorCode;
use protocol::batch::{
    self, BatchError, BatchHeader, NO_PRODUCER_EPOCH, NO_SEQUENCE, NO_TIMESTAMP, RawBatch, decrement_sequence,
};

use self::append::AppendState;
use crate::txn_index::AbortedTxn;

pub use self::append::ProducerUpdate;
pub use self::snapshot::SnapshotError;

/// How many of the producers that look expired survive the replay of a log.
const MAX_EXPIRED_IN_REPLAY: usize = 1_000;

/// How many of a producer's last batches are retained to detect duplicates. An idempotent producer may have
/// at most this many batches in flight.
pub const BATCHES_TO_RETAIN: usize = 5;

/// Where an append comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A Produce request.
    Client,
    /// The group or transaction coordinator of this broker.
    Coordinator,
    /// A transaction coordinator that bumps the producer epoch in the marker (transaction version 2).
    MarkerV2,
}

/// A batch that was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BatchMetadata {
    /// Sequence number of its last record.
    pub last_sequence: i32,
    /// Offset of its last record.
    pub last_offset: i64,
    /// The batch's last offset minus its first offset.
    pub offset_delta: i32,
    /// The max timestamp in the batch's header (ms). A batch loaded from a snapshot may have the producer's
    /// last append time here instead.
    pub timestamp: i64,
}

impl BatchMetadata {
    /// Sequence number of its first record.
    pub fn first_sequence(&self) -> i32 {
        decrement_sequence(self.last_sequence, self.offset_delta)
    }

    /// Offset of its first record.
    pub fn first_offset(&self) -> i64 {
        self.last_offset - i64::from(self.offset_delta)
    }
}

/// The state of one producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerEntry {
    /// Its epoch, -1 if unknown.
    pub producer_epoch: i16,
    /// Epoch of the coordinator that wrote its last marker, -1 if there is none.
    pub coordinator_epoch: i32,
    /// Timestamp of its last batch or marker (ms).
    pub last_timestamp: i64,
    /// The broker's time (ms) at the producer's last append. Expiration is measured from this time instead of
    /// `last_timestamp`, since a producer can set any timestamp in a batch. Only the leader knows it; see
    /// [`ProducerStates::replay`].
    pub appended_ms: i64,
    /// First offset of its open transaction.
    pub current_txn_first_offset: Option<i64>,
    /// Only the first `retained` entries are in use, oldest first.
    batches: [BatchMetadata; BATCHES_TO_RETAIN],
    retained: usize,
}

impl ProducerEntry {
    fn empty() -> Self {
        ProducerEntry {
            producer_epoch: NO_PRODUCER_EPOCH,
            coordinator_epoch: -1,
            last_timestamp: NO_TIMESTAMP,
            appended_ms: NO_TIMESTAMP,
            current_txn_first_offset: None,
            batches: [BatchMetadata::default(); BATCHES_TO_RETAIN],
            retained: 0,
        }
    }

    /// The producer's retained batches, oldest first.
    pub fn batches(&self) -> &[BatchMetadata] {
        &self.batches[..self.retained]
    }

    /// The sequence number of the producer's last record, or -1 if none is known.
    pub fn last_sequence(&self) -> i32 {
        self.batches().last().map_or(NO_SEQUENCE, |last| last.last_sequence)
    }

    fn set_epoch(&mut self, producer_epoch: i16) {
        if self.producer_epoch != producer_epoch {
            self.producer_epoch = producer_epoch;
            self.retained = 0;
        }
    }

    fn push(&mut self, batch: BatchMetadata) {
        if self.retained == BATCHES_TO_RETAIN {
            self.batches.rotate_left(1);
            self.retained -= 1;
        }
        self.batches[self.retained] = batch;
        self.retained += 1;
    }

    /// Updates this producer's state from `next`, which holds the changes made by one append.
    fn update(&mut self, next: &ProducerEntry) {
        self.set_epoch(next.producer_epoch);
        for batch in next.batches() {
            self.push(*batch);
        }
        self.coordinator_epoch = next.coordinator_epoch;
        self.current_txn_first_offset = next.current_txn_first_offset;
        self.last_timestamp = next.last_timestamp;
    }

    /// Returns the retained batch that has the same producer epoch and sequence numbers as `header`. If there
    /// is one, `header` belongs to a retry of that batch.
    fn duplicate_of(&self, header: &BatchHeader) -> Option<BatchMetadata> {
        if header.producer_epoch != self.producer_epoch {
            return None;
        }

        let first = header.base_sequence;
        let last = header.last_sequence();
        self.batches().iter().find(|b| b.first_sequence() == first && b.last_sequence == last).copied()
    }
}

/// Why an append was rejected. The producer state is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// The epoch is older than the known epoch of the producer (INVALID_PRODUCER_EPOCH).
    #[error(
        "Epoch of producer {producer_id} at offset {offset} is {epoch}, \
         which is smaller than the last seen epoch {current}"
    )]
    Epoch {
        /// The producer.
        producer_id: i64,
        /// The offset that the batch would have been assigned.
        offset: i64,
        /// The batch's epoch.
        epoch: i16,
        /// The producer's current epoch in this partition.
        current: i16,
    },
    /// The sequence number is not the expected one (OUT_OF_ORDER_SEQUENCE_NUMBER).
    #[error(
        "Out of order sequence number for producer {producer_id} at offset {offset}: \
         {sequence} (incoming seq. number), {expected_after} ({meaning})"
    )]
    Sequence {
        /// The producer.
        producer_id: i64,
        /// The offset that the batch would have been assigned.
        offset: i64,
        /// The batch's first sequence number.
        sequence: i32,
        /// The sequence number that `sequence` was checked against, usually the last one of the producer's
        /// previous batch.
        expected_after: i32,
        /// Describes `expected_after`, for the error message.
        meaning: &'static str,
    },
    /// The marker is a late retry from the producer's previous transaction (INVALID_PRODUCER_EPOCH,
    /// KIP-1228). This is detected from its producer epoch, which equals that of the open transaction. A
    /// marker for the open transaction would have a higher epoch.
    #[error(
        "The marker of producer {producer_id} at offset {offset} is late: its epoch {epoch} has an open transaction"
    )]
    LateMarker {
        /// The producer.
        producer_id: i64,
        /// The offset that the marker would have been assigned.
        offset: i64,
        /// The epoch of the marker and of the open transaction.
        epoch: i16,
    },
    /// A non-transactional batch arrived during an open transaction, or a transactional batch does not belong
    /// to a verified transaction (INVALID_TXN_STATE).
    #[error("{reason} (producer {producer_id} at offset {offset})")]
    TxnState {
        /// The producer.
        producer_id: i64,
        /// The offset that the batch would have been assigned.
        offset: i64,
        /// What is wrong.
        reason: &'static str,
    },
    /// The marker comes from a coordinator that was replaced (TRANSACTION_COORDINATOR_FENCED).
    #[error(
        "Invalid coordinator epoch for producerId {producer_id} at offset {offset}: \
         {epoch} (zombie), {current} (current)"
    )]
    CoordinatorFenced {
        /// The producer.
        producer_id: i64,
        /// The offset that the marker would have been assigned.
        offset: i64,
        /// The coordinator epoch in the marker.
        epoch: i32,
        /// The coordinator epoch of the producer's last accepted marker.
        current: i32,
    },
    /// A control batch with a producer id is not a transaction marker (INVALID_RECORD).
    #[error("not a transaction marker: {0}")]
    Marker(&'static str),
    /// The bytes are not whole batches of the current format (CORRUPT_MESSAGE).
    #[error(transparent)]
    Batch(#[from] BatchError),
}

impl ProducerError {
    /// The error code for the Produce response.
    pub fn code(&self) -> ErrorCode {
        match self {
            ProducerError::Epoch { .. } | ProducerError::LateMarker { .. } => {
                ErrorCode::INVALID_PRODUCER_EPOCH
            }
            ProducerError::Sequence { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            ProducerError::TxnState { .. } => ErrorCode::INVALID_TXN_STATE,
            ProducerError::CoordinatorFenced { .. } => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
            ProducerError::Marker(_) => ErrorCode::INVALID_RECORD,
            ProducerError::Batch(_) => ErrorCode::CORRUPT_MESSAGE,
        }
    }
}

/// A token for one verification, in which the broker asks the transaction coordinator whether this partition
/// is part of the producer's transaction (KIP-890). The first append of a transaction is only accepted with
/// the guard that the partition most recently issued for that producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationGuard(u64);

impl VerificationGuard {
    /// The guard for an append that needs no verification, because its transaction is already open in this
    /// partition.
    pub const NONE: VerificationGuard = VerificationGuard(0);
}

#[derive(Debug, Clone, Copy)]
struct Verification {
    guard: VerificationGuard,
    started_ms: i64,
    lowest_sequence: i32,
    epoch: i16,
    supports_epoch_bump: bool,
}

/// The origin of an append, and the proof that its transaction was verified.
#[derive(Debug, Clone, Copy)]
pub struct ProducerArgs {
    /// Where the batches come from.
    pub origin: AppendOrigin,
    /// The guard that [`ProducerStates::start_verification`] returned for this request. `None` skips the
    /// check, for example if `transaction.partition.verification.enable` is false.
    pub guard: Option<VerificationGuard>,
}

impl From<AppendOrigin> for ProducerArgs {
    /// An append that needs no transaction verification.
    fn from(origin: AppendOrigin) -> Self {
        ProducerArgs { origin, guard: None }
    }
}

/// The result of [`ProducerStates::prepare`].
#[derive(Debug)]
pub enum Prepared {
    /// The batches are accepted. The caller commits the update after it has written them.
    Update(ProducerUpdate),
    /// The batch is a duplicate. The caller writes nothing, and responds with the offset and timestamp of the
    /// original.
    Duplicate(BatchMetadata),
}

/// The producers of one partition.
#[derive(Debug)]
pub struct ProducerStates {
    /// The producers by id. This is a tree because a hash table that grows would rehash all its entries at
    /// once, possibly a million of them, while the log is locked.
    entries: BTreeMap<i64, Box<ProducerEntry>>,
    /// `None` until the first transaction.
    transactions: Option<Box<Transactions>>,
    map_end_offset: i64,
    snapshot_offset: i64,
    expiration_ms: i64,
    /// The number of producers at which a replay next looks for expired ones.
    replay_limit: usize,
    /// The high watermark that the leader last sent to this follower.
    leader_high_watermark: i64,
}

/// State that only a log with transactions needs.
#[derive(Debug, Default)]
struct Transactions {
    verifications: HashMap<i64, Verification>,
    last_guard: u64,
    /// Open transactions: first offset → producer id.
    ongoing: BTreeMap<i64, i64>,
    /// Completed transactions whose marker is not yet below the high watermark: first offset → offset of the
    /// marker.
    unreplicated: BTreeMap<i64, i64>,
}

impl ProducerStates {
    /// The state for a log that starts at `log_start_offset`. A producer that is idle for `expiration_ms`
    /// (`producer.id.expiration.ms`) is forgotten.
    pub fn new(log_start_offset: i64, expiration_ms: i64) -> Self {
        ProducerStates {
            entries: BTreeMap::new(),
            transactions: None,
            map_end_offset: log_start_offset,
            snapshot_offset: log_start_offset,
            expiration_ms,
            replay_limit: 0,
            leader_high_watermark: i64::MAX,
        }
    }

    /// Validates a leader's batches, which have their offsets but are not written yet.
    ///
    /// If a client's batch is a duplicate, that is reported immediately, without checking its sequence
    /// number. Nothing is allocated unless a batch has a producer id.
    pub fn prepare(&self, records: &[u8], args: ProducerArgs) -> Result<Prepared, ProducerError> {
        let mut update = ProducerUpdate::default();
        for batch in batch::batches(records) {
            let batch = batch?;
            let header = batch.header()?;
            if !header.has_producer_id() {
                continue;
            }

            let entry = self.get(header.producer_id);
            if args.origin == AppendOrigin::Client
                && let Some(duplicate) = entry.and_then(|entry| entry.duplicate_of(&header))
            {
                return Ok(Prepared::Duplicate(duplicate));
            }

            self.check_verified(&header, entry, args.guard)?;
            self.collect(&mut update, &header, &batch, Some(args.origin))?;
        }
        Ok(Prepared::Update(update))
    }

    /// Applies `update` after its batches have been written. `now_ms` is the time of the write, and
    /// `next_offset` is the new log end offset. Returns the transactions that the batches aborted, which the
    /// caller adds to the transaction index.
    pub fn commit(&mut self, update: ProducerUpdate, next_offset: i64, now_ms: i64) -> Vec<AbortedTxn> {
        for append in &update.appends {
            // Remove the producer's pending verification. It is not needed once the transaction is open, and
            // must not be reused after a marker has ended the transaction.
            if append.transactional {
                self.transactions.get_or_insert_default().verifications.remove(&append.producer_id);
            }

            let entry = self
                .entries
                .entry(append.producer_id)
                .or_insert_with(|| Box::new(ProducerEntry { retained: 0, ..append.entry }));
            entry.update(&append.entry);
            entry.appended_ms = now_ms;
            for &first_offset in &append.started {
                self.transactions.get_or_insert_default().ongoing.insert(first_offset, append.producer_id);
            }
        }

        // A completed transaction holds back the last stable offset until its marker is below the high
        // watermark.
        let mut aborted = Vec::new();
        for txn in update.completed {
            if txn.aborted {
                aborted.push(AbortedTxn {
                    producer_id: txn.producer_id,
                    first_offset: txn.first_offset,
                    last_offset: txn.last_offset,
                    last_stable_offset: self.stable_offset_after(txn.producer_id, txn.last_offset),
                });
            }
            let transactions = self.transactions.get_or_insert_default();
            transactions.ongoing.remove(&txn.first_offset);
            transactions.unreplicated.insert(txn.first_offset, txn.last_offset);
        }

        self.map_end_offset = next_offset;
        aborted
    }

    /// Batches from this offset on were appended just now, whatever their timestamps say. Their producers may
    /// still retry.
    pub fn set_leader_high_watermark(&mut self, offset: i64) {
        self.leader_high_watermark = offset;
    }

    /// Applies a batch that is already in the log, on a follower or during recovery. If it is an abort
    /// marker, returns the aborted transaction. The time of its append is not stored, so for a committed
    /// batch its own timestamp is used, as in Kafka.
    ///
    /// Fails only if the batch or its transaction marker cannot be read. Batches of message formats 0 and 1
    /// have no producer id, so they change no producer's state.
    pub fn replay(&mut self, batch: &RawBatch<'_>, now_ms: i64) -> Result<Option<AbortedTxn>, ProducerError> {
        let header = batch.header()?;
        if self.entries.len() >= self.replay_limit.max(2 * MAX_EXPIRED_IN_REPLAY) {
            self.forget_oldest_expired(now_ms);
        }

        let mut update = ProducerUpdate::default();
        if header.has_producer_id() {
            self.collect(&mut update, &header, batch, None)?;
        }

        let is_new = header.last_offset() >= self.leader_high_watermark;
        let appended_ms =
            if is_new || header.max_timestamp < 0 { now_ms } else { header.max_timestamp.min(now_ms) };
        Ok(self.commit(update, header.next_offset(), appended_ms).pop())
    }

    /// Keeps the replay of a long log from collecting every producer that it ever had. The last writers stay
    /// until the next regular expiration: they may only be sending old timestamps, and may be about to retry.
    fn forget_oldest_expired(&mut self, now_ms: i64) {
        let last_offset = |entry: &ProducerEntry| entry.batches().last().map(|batch| batch.last_offset);
        let expired = self.entries.iter().filter(|(_, entry)| self.has_expired(entry, now_ms));
        let mut expired: Vec<_> = expired.map(|(id, entry)| (last_offset(entry), *id)).collect();
        expired.sort_unstable();
        expired.iter().rev().skip(MAX_EXPIRED_IN_REPLAY).for_each(|(_, id)| self.forget(*id));

        self.replay_limit = 2 * self.entries.len();
    }

    /// Validates a batch, and records its effect on its producer in `update`. `origin` is `None` if the batch
    /// is being replayed from the log.
    fn collect(
        &self,
        update: &mut ProducerUpdate,
        header: &BatchHeader,
        batch: &RawBatch<'_>,
        origin: Option<AppendOrigin>,
    ) -> Result<(), ProducerError> {
        let at = update.appends.iter().position(|append| append.producer_id == header.producer_id);
        let at = at.unwrap_or_else(|| {
            let current = self.get(header.producer_id);
            let verification = self.verification(header.producer_id).copied();
            update.appends.push(AppendState::new(header.producer_id, current, verification, origin));
            update.appends.len() - 1
        });

        let completed = update.appends[at].append(header, batch)?;
        update.completed.extend(completed);
        Ok(())
    }

    /// Checks that a transactional batch either continues an open transaction in this partition, or carries
    /// the guard of the current verification.
    fn check_verified(
        &self,
        header: &BatchHeader,
        entry: Option<&ProducerEntry>,
        guard: Option<VerificationGuard>,
    ) -> Result<(), ProducerError> {
        let Some(guard) = guard else { return Ok(()) };
        if !header.is_transactional() || header.is_control() {
            return Ok(());
        }

        let BatchHeader { producer_id, producer_epoch: epoch, base_offset: offset, .. } = *header;
        if self.has_ongoing_transaction(producer_id, epoch) {
            return Ok(());
        }
        if guard != VerificationGuard::NONE
            && self.verification(producer_id).is_some_and(|known| known.guard == guard)
        {
            return Ok(());
        }

        // The append is rejected, because its transaction was not verified. If its producer epoch is also
        // stale, report the epoch error instead. A producer can recover from INVALID_PRODUCER_EPOCH, but not
        // from INVALID_TXN_STATE.
        match entry {
            Some(entry) if epoch < entry.producer_epoch => {
                Err(ProducerError::Epoch { producer_id, offset, epoch, current: entry.producer_epoch })
            }
            _ => {
                let reason = "Record was not part of an ongoing transaction";
                Err(ProducerError::TxnState { producer_id, offset, reason })
            }
        }
    }

    /// Whether the producer has an open transaction with this epoch in this partition.
    pub fn has_ongoing_transaction(&self, producer_id: i64, producer_epoch: i16) -> bool {
        let entry = self.entries.get(&producer_id);
        entry.is_some_and(|e| e.current_txn_first_offset.is_some() && e.producer_epoch == producer_epoch)
    }

    /// Starts verifying a transaction before its first append. Returns [`VerificationGuard::NONE`] if the
    /// transaction is already open in this partition.
    ///
    /// `supports_epoch_bump` means that the producer increases its epoch with each transaction
    /// (KIP-890 part 2, Produce 12).
    pub fn start_verification(
        &mut self,
        producer_id: i64,
        sequence: i32,
        epoch: i16,
        supports_epoch_bump: bool,
        now_ms: i64,
    ) -> VerificationGuard {
        if self.has_ongoing_transaction(producer_id, epoch) {
            return VerificationGuard::NONE;
        }

        // Concurrent requests of one producer share a guard.
        let Transactions { verifications, last_guard, .. } = &mut **self.transactions.get_or_insert_default();
        let entry = verifications.entry(producer_id).or_insert_with(|| {
            *last_guard += 1;
            Verification {
                guard: VerificationGuard(*last_guard),
                started_ms: now_ms,
                lowest_sequence: sequence,
                epoch,
                supports_epoch_bump,
            }
        });

        // Track the lowest sequence number that was seen in the latest epoch. The transaction's first append
        // must have that sequence number, so a later batch cannot overtake an earlier one that is still being
        // verified.
        if epoch > entry.epoch {
            entry.epoch = epoch;
            entry.lowest_sequence = sequence;
        } else if epoch == entry.epoch {
            entry.lowest_sequence = entry.lowest_sequence.min(sequence);
        }
        entry.guard
    }

    /// The state of one producer.
    pub fn get(&self, producer_id: i64) -> Option<&ProducerEntry> {
        self.entries.get(&producer_id).map(Box::as_ref)
    }

    /// All producers, in the order of their ids.
    pub fn producers(&self) -> Vec<(i64, ProducerEntry)> {
        self.entries.iter().map(|(id, entry)| (*id, **entry)).collect()
    }

    /// Number of producers.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no producer, and no transaction that holds back the last stable offset.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
            && self.transactions.as_ref().is_none_or(|known| known.unreplicated.is_empty())
    }

    /// The offset up to which the log is reflected in this state.
    pub fn map_end_offset(&self) -> i64 {
        self.map_end_offset
    }

    /// Records that the log ends at `offset`. The log calls this after it appends batches without a producer
    /// id, because those batches are not passed to the producer state.
    pub fn set_map_end_offset(&mut self, offset: i64) {
        self.map_end_offset = offset;
    }

    /// The first offset of the earliest unstable transaction. A transaction is unstable while it is open, and
    /// until its marker is below the high watermark.
    pub fn first_unstable_offset(&self) -> Option<i64> {
        let transactions = self.transactions.as_ref()?;
        let ongoing = transactions.ongoing.first_key_value().map(|(first, _)| *first);
        let unreplicated = transactions.unreplicated.first_key_value().map(|(first, _)| *first);
        [ongoing, unreplicated].into_iter().flatten().min()
    }

    /// The first offset of the earliest open transaction. Compaction stops at this offset.
    pub fn first_undecided_offset(&self) -> Option<i64> {
        self.transactions.as_ref()?.ongoing.first_key_value().map(|(first, _)| *first)
    }

    /// Last timestamp (ms) of the producer with the oldest open transaction. Used to find hanging
    /// transactions.
    pub fn oldest_txn_timestamp(&self) -> Option<i64> {
        let (_, producer_id) = self.transactions.as_ref()?.ongoing.first_key_value()?;
        self.entries.get(producer_id).map(|entry| entry.last_timestamp)
    }

    /// Forgets transactions whose marker is below `high_watermark`.
    pub fn on_high_watermark(&mut self, high_watermark: i64) {
        if let Some(transactions) = &mut self.transactions
            && !transactions.unreplicated.is_empty()
        {
            transactions.unreplicated.retain(|_, marker| *marker >= high_watermark);
        }
    }

    /// Updates the state for a new log start offset. `latest_snapshot` is the offset of the newest remaining
    /// snapshot file.
    pub fn on_log_start_offset(&mut self, log_start_offset: i64, latest_snapshot: Option<i64>) {
        self.on_high_watermark(log_start_offset);
        self.map_end_offset = self.map_end_offset.max(log_start_offset);
        self.snapshot_offset = latest_snapshot.unwrap_or(log_start_offset);
    }

    /// Removes the producers that have been idle for the expiration time and have no open transaction. Also
    /// removes the verifications that were started at least that long ago.
    pub fn remove_expired(&mut self, now_ms: i64) {
        let expiration_ms = self.expiration_ms;
        self.entries.retain(|_, entry| !is_expired(entry, now_ms, expiration_ms));
        if let Some(transactions) = &mut self.transactions {
            transactions
                .verifications
                .retain(|_, entry| now_ms.saturating_sub(entry.started_ms) < expiration_ms);
        }
    }

    /// Whether [`ProducerStates::remove_expired`] would forget a producer at this time.
    pub(crate) fn has_expired(&self, entry: &ProducerEntry, now_ms: i64) -> bool {
        is_expired(entry, now_ms, self.expiration_ms)
    }

    /// Forgets a producer that has no open transaction.
    pub(crate) fn forget(&mut self, producer_id: i64) {
        self.entries.remove(&producer_id);
    }

    /// Changes `producer.id.expiration.ms`.
    pub fn set_expiration_ms(&mut self, expiration_ms: i64) {
        self.expiration_ms = expiration_ms;
    }

    /// Resets the state to that of an empty log at `offset`.
    pub fn clear(&mut self, offset: i64) {
        self.entries.clear();
        if let Some(transactions) = &mut self.transactions {
            transactions.ongoing.clear();
            transactions.unreplicated.clear();
        }
        self.map_end_offset = offset;
        self.snapshot_offset = offset;
    }

    /// The last stable offset once this producer's transaction has ended with a marker at `last_offset`.
    fn stable_offset_after(&self, producer_id: i64, last_offset: i64) -> i64 {
        let mut ongoing = self.transactions.iter().flat_map(|known| &known.ongoing);
        let next = ongoing.find(|(_, other)| **other != producer_id);
        next.map_or(last_offset + 1, |(first, _)| *first)
    }

    fn verification(&self, producer_id: i64) -> Option<&Verification> {
        self.transactions.as_ref()?.verifications.get(&producer_id)
    }
}

fn is_expired(entry: &ProducerEntry, now_ms: i64, expiration_ms: i64) -> bool {
    entry.current_txn_first_offset.is_none() && now_ms.saturating_sub(entry.appended_ms) >= expiration_ms
}

#[cfg(test)]
mod tests;
