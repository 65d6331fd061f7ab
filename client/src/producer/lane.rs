//! The batch queue of one partition, with the sequence numbers for idempotence.
//!
//! Several batches may be in flight. After a failure, nothing more is sent until all of them have a response.
//! The failed ones then return to the front of the queue in their original order.
//!
//! Invariants:
//! - A batch is never written after a later one of the same partition.
//! - A batch keeps its sequence number as long as it may have been written, so the broker can discard a
//!   duplicate.
//! - A batch that is too large for the broker is split in two. Its records keep their sequence numbers, so
//!   later batches are unaffected.
//! - If a failed batch leaves a gap in the sequence, the broker rejects the later batches. They are resent
//!   with a new epoch, starting at sequence 0. No sequence number is reused within an epoch, so the broker
//!   never mistakes a new batch for a duplicate.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches, increment_sequence, patch_producer};
use protocol::compress::{Codec, LOG_RATIO, max_decompressed};
use tokio::sync::oneshot;

use super::delivery::{Outcome, Receiver, Written, outcome};
use super::failures::Failures;
use crate::error::{Error, Result};

/// The minimum spare capacity of a new batch after its first record, in bytes.
const MIN_CAPACITY: usize = 256;

/// The id and the epoch of an idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: i64,
    pub(super) epoch: i16,
}

/// A batch's sort key within its partition: a serial number and, after a split, the index of its first record
/// in the original batch.
type SortKey = (u64, i32);

/// Records that are sent together.
#[derive(Debug)]
pub(super) struct Batch {
    content: Content,
    /// The number of records.
    pub(super) count: i32,
    /// Bytes of `buffer.memory` that the batch holds.
    pub(super) reserved: usize,
    /// When the first record was appended.
    pub(super) created: Instant,
    sort_key: SortKey,
    sequence: Option<(Identity, i32)>,
    /// Why the last attempt failed.
    pub(super) last_error: Option<Error>,
    /// The number of failed attempts, excluding those caused only by the failure of an earlier batch.
    failures: u32,
    /// Whether an earlier attempt may have been written despite failing.
    may_be_written: bool,
    /// Whether its deliveries have been told of a timeout.
    is_given_up: bool,
    reply: oneshot::Sender<Outcome>,
    pub(super) outcome: Receiver,
}

#[derive(Debug)]
enum Content {
    Open(BatchBuilder),
    Sealed { bytes: Bytes, sequence: Option<(Identity, i32)> },
}

impl Batch {
    fn new(sort_key: SortKey, capacity: usize, now: Instant) -> Self {
        let (reply, outcome) = outcome();
        Self {
            content: Content::Open(BatchBuilder::with_capacity(0, capacity)),
            count: 0,
            reserved: 0,
            created: now,
            sort_key,
            sequence: None,
            last_error: None,
            failures: 0,
            may_be_written: false,
            is_given_up: false,
            reply,
            outcome,
        }
    }

    /// Returns the builder if records can still be appended.
    pub(super) fn builder(&mut self) -> Option<&mut BatchBuilder> {
        match &mut self.content {
            // The halves of a split batch have a `last_error`. They must not grow, because their sequence
            // numbers are already assigned.
            Content::Open(builder) if self.last_error.is_none() => Some(builder),
            _ => None,
        }
    }

    /// The size in bytes, which is the uncompressed size until the batch is sealed.
    pub(super) fn size(&self) -> usize {
        match &self.content {
            Content::Open(builder) => builder.size(),
            Content::Sealed { bytes, .. } => bytes.len(),
        }
    }

    /// Returns the bytes to send. The first call compresses the records. Later calls only patch the header,
    /// if the producer id, epoch or sequence has changed.
    pub(super) fn seal(&mut self, codec: Codec, level: Option<i32>, is_transactional: bool) -> Bytes {
        let numbers =
            self.sequence.map_or((-1, -1, -1), |(producer, first)| (producer.id, producer.epoch, first));
        let content =
            std::mem::replace(&mut self.content, Content::Sealed { bytes: Bytes::new(), sequence: None });
        let bytes = match content {
            Content::Open(builder) => {
                let builder =
                    builder.producer(numbers.0, numbers.1, numbers.2).transactional(is_transactional);
                builder.codec(codec, level).build().freeze()
            }
            Content::Sealed { bytes, sequence } if sequence == self.sequence => bytes,
            Content::Sealed { bytes, .. } => {
                let mut bytes = bytes.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&*shared));
                patch_producer(&mut bytes, numbers.0, numbers.1, numbers.2);
                bytes.freeze()
            }
        };

        self.content = Content::Sealed { bytes: bytes.clone(), sequence: self.sequence };
        bytes
    }

    /// Returns whether the batch can be split and resent. A batch that may already have been written cannot
    /// be split, because its halves could be written as duplicates.
    fn can_split(&self) -> bool {
        self.count > 1 && !self.may_be_written
    }

    /// Replaces the batch with the halves from [`Batch::cut`], and redirects its deliveries to them.
    fn split(self, parts: [BatchBuilder; 2], error: &Error) -> [Batch; 2] {
        let at = parts[0].count();
        let mut halves =
            [0, at].map(|first| Batch::new((self.sort_key.0, self.sort_key.1 + first), 0, self.created));
        for ((half, part), first) in halves.iter_mut().zip(parts).zip([0, at]) {
            half.count = part.count();
            half.content = Content::Open(part);
            half.failures = self.failures;
            half.last_error = Some(error.clone());
            half.sequence =
                self.sequence.map(|(producer, number)| (producer, increment_sequence(number, first)));
        }

        halves[0].reserved = self.reserved / 2;
        halves[1].reserved = self.reserved - halves[0].reserved;
        let _ = self.reply.send(Outcome::Split {
            at,
            halves: Arc::new([0, 1].map(|half: usize| halves[half].outcome.clone())),
        });
        halves
    }

    /// Copies the records of a sealed batch into two halves.
    fn cut(&self) -> Option<[BatchBuilder; 2]> {
        let Content::Sealed { bytes, .. } = &self.content else { return None };
        let batch = batches(bytes).next()?.ok()?;
        let (header, mut scratch) = (batch.header().ok()?, Vec::new());
        let records = batch.open_records(max_decompressed(bytes.len(), LOG_RATIO), &mut scratch).ok()?;

        let mut parts = [(); 2].map(|()| BatchBuilder::with_capacity(0, bytes.len() / 2 + MIN_CAPACITY));
        for (index, record) in (0..).zip(records) {
            let record = record.ok()?;
            parts[usize::from(index >= self.count / 2)].push_copy(header.timestamp_of(&record), &record);
        }
        Some(parts)
    }

    /// Reports a timeout to the deliveries of an in-flight batch. The lane still tracks the batch.
    pub(super) fn give_up(&mut self, error: Error, failures: &Failures) {
        let failure = failures.add(error, self.count);
        self.is_given_up = true;

        // Sending fails only if all receivers were dropped.
        let (reply, end) = outcome();
        let _ = std::mem::replace(&mut self.reply, reply).send(Outcome::Late { failure, end: Arc::new(end) });
    }

    /// Reports the result to the batch's deliveries.
    pub(super) fn finish(self, result: Result<Written>, failures: &Failures) {
        let unreported = if self.is_given_up { 0 } else { self.count };
        // Sending fails only if all receivers were dropped.
        let _ = self.reply.send(Outcome::Done(result.map_err(|error| failures.add(error, unreported))));
    }
}

/// The result of one attempt to send a batch.
#[derive(Debug)]
pub(super) enum BatchResult {
    /// The broker wrote the batch.
    Written(super::delivery::Written),
    /// A retriable error. The batch may have been written.
    Again(Error),
    /// The batch exceeds the broker's size limit.
    TooLarge(Error),
    /// The broker rejected the batch because it expects a different sequence number or producer epoch.
    OutOfOrder(Error),
    /// A permanent failure.
    Rejected(Error),
}

/// The batches of one partition.
#[derive(Debug, Default)]
pub(super) struct PartitionQueue {
    queue: VecDeque<Batch>,
    /// The number of batches awaiting a response.
    in_flight: usize,
    /// The number of in-flight batches that are retries. No other batch is sent until the retries complete.
    /// The broker remembers only a producer's last five batches, so it could otherwise fail to detect a retry
    /// as a duplicate.
    retries_in_flight: usize,
    /// Batches that failed and will be sent again.
    to_retry: Vec<Batch>,
    /// The result receivers of all incomplete batches.
    outcomes: BTreeMap<SortKey, Receiver>,
    next_serial: u64,
    /// A reduced batch size after a split: the size of the larger half.
    limit: Option<usize>,
    /// The size of the last batch sent, used as the initial capacity of the next.
    last_batch_size: usize,
    /// The producer id and epoch for this partition. The epoch may be ahead of that of other partitions.
    identity: Option<Identity>,
    /// The base sequence of the next new batch.
    next_sequence: i32,
    /// Whether the broker has written a batch from this producer. Until then it accepts any sequence number
    /// and cannot detect reordering, so only one batch may be in flight.
    is_known_to_broker: bool,
    /// The first batch after a gap in the sequence. It and all later batches need a new epoch.
    gap: Option<SortKey>,
    /// Whether the next batch without a sequence number starts a new producer epoch. That batch must wait
    /// until all older batches have completed.
    is_new_epoch: bool,
    /// Whether a failed batch requires a backoff before the retry.
    needs_backoff: bool,
    /// Nothing is sent before this time.
    not_before: Option<Instant>,
}

/// The settings for batching and retries.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// The size of a full batch.
    pub(super) batch_size: usize,
    /// How long a batch waits for more records.
    pub(super) linger: Duration,
    /// The maximum number of in-flight batches per partition.
    pub(super) in_flight: usize,
    /// The backoff after a batch's first failure. It doubles with each further failure.
    pub(super) backoff: Duration,
    /// The maximum backoff.
    pub(super) backoff_max: Duration,
    /// The maximum number of retries per batch.
    pub(super) retries: u32,
}

impl Pace {
    fn backoff_after(&self, failures: u32) -> Duration {
        crate::retry::doubled(self.backoff, self.backoff_max, failures)
    }
}

impl PartitionQueue {
    /// The size of a full batch.
    pub(super) fn full_size(&self, pace: &Pace) -> usize {
        self.limit.map_or(pace.batch_size, |limit| limit.min(pace.batch_size))
    }

    /// Returns a batch with room for a record of this size, and whether it was just created.
    pub(super) fn open(&mut self, size: usize, pace: &Pace, now: Instant) -> (&mut Batch, bool) {
        let full_size = self.full_size(pace);
        let has_room = |batch: &mut Batch| {
            batch.builder().is_some_and(|builder| builder.is_empty() || builder.size() + size <= full_size)
        };
        let is_new = !self.queue.back_mut().is_some_and(has_room);
        if is_new {
            let capacity =
                self.last_batch_size.clamp(size + MIN_CAPACITY, full_size.max(size + MIN_CAPACITY));
            let batch = Batch::new((self.next_serial, 0), capacity, now);
            self.outcomes.insert(batch.sort_key, batch.outcome.clone());
            self.queue.push_back(batch);
            self.next_serial += 1;
        }

        let last = self.queue.len() - 1;
        (&mut self.queue[last], is_new)
    }

    /// Whether no batch is queued or in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.in_flight == 0
    }

    /// Returns a receiver for the result of each incomplete batch.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = Receiver> {
        self.outcomes.values().cloned()
    }

    /// Returns the creation time of the oldest queued batch.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.queue.front().map(|batch| batch.created)
    }

    /// The size of the next batch.
    pub(super) fn next_size(&self) -> usize {
        self.queue.front().map_or(0, Batch::size)
    }

    /// When the next batch can be sent, or `None` if there is none or a response must arrive first.
    pub(super) fn ready_at(&self, pace: &Pace, skip_linger: bool) -> Option<Instant> {
        let batch = self.queue.front()?;
        let limit = if self.is_known_to_broker { pace.in_flight } else { 1 };
        if self.in_flight >= limit || !self.to_retry.is_empty() || self.gap.is_some() {
            return None;
        }

        let is_retry = batch.last_error.is_some();
        if (self.is_new_epoch && batch.sequence.is_none() && self.in_flight > 0) || self.retries_in_flight > 0
        {
            return None;
        }

        let is_full = self.queue.len() > 1 || batch.size() >= self.full_size(pace) || is_retry;
        let at = if skip_linger || is_full { batch.created } else { batch.created + pace.linger };
        Some(self.not_before.map_or(at, |not_before| at.max(not_before)))
    }

    /// Whether the lane needs a producer id, because it has none yet or has exhausted its epochs.
    pub(super) fn needs_identity(&self) -> bool {
        self.identity.is_none()
    }

    /// Takes the next batch to send, and assigns its sequence number if it has none. `identity` is `None`
    /// without idempotence.
    pub(super) fn take(&mut self, identity: Option<Identity>) -> Option<Batch> {
        let mut batch = self.queue.pop_front()?;
        self.last_batch_size = batch.size();
        self.identity = self.identity.or(identity);
        if let (None, Some(identity)) = (batch.sequence, self.identity) {
            self.is_new_epoch = false;
            batch.sequence = Some((identity, self.next_sequence));
            self.next_sequence = increment_sequence(self.next_sequence, batch.count);
        }
        self.in_flight += 1;
        self.retries_in_flight += usize::from(batch.last_error.is_some());
        Some(batch)
    }

    /// Removes the queued batches created at or before `older_than`.
    pub(super) fn expire(&mut self, older_than: Instant) -> Vec<Batch> {
        let mut expired = Vec::new();
        while self.queue.front().is_some_and(|batch| batch.created <= older_than) {
            // The batch may have been written, so later batches keep their sequence numbers.
            expired.extend(self.queue.pop_front());
        }
        expired.iter().for_each(|batch| self.forget(batch.sort_key));
        expired
    }

    /// Removes all batches that are not in flight.
    pub(super) fn abandon(&mut self) -> Vec<Batch> {
        let abandoned: Vec<_> = self.queue.drain(..).chain(self.to_retry.drain(..)).collect();
        abandoned.iter().for_each(|batch| self.forget(batch.sort_key));
        abandoned
    }

    /// Resets the sequence state for a new producer id or epoch. No batches may be pending.
    pub(super) fn renew(&mut self) {
        (self.identity, self.next_sequence, self.is_known_to_broker) = (None, 0, false);
        (self.gap, self.is_new_epoch) = (None, false);
    }

    fn forget(&mut self, sort_key: SortKey) {
        self.outcomes.remove(&sort_key);
    }

    /// Adjusts a verdict for the state of the lane. An out-of-order error is retriable if an earlier batch is
    /// awaiting a retry. A batch fails permanently if it has no retries left, or is too large and cannot be
    /// split.
    pub(super) fn explain(&self, batch: &Batch, batch_result: BatchResult, pace: &Pace) -> BatchResult {
        match batch_result {
            BatchResult::Again(error) if batch.failures >= pace.retries => BatchResult::Rejected(error),
            BatchResult::OutOfOrder(error) if !self.to_retry.is_empty() => BatchResult::Again(error),
            BatchResult::TooLarge(error) if !batch.can_split() => BatchResult::Rejected(error),
            batch_result => batch_result,
        }
    }

    /// Applies the verdict on an in-flight batch. Returns the batch and its result, unless it will be
    /// retried.
    pub(super) fn complete_batch(
        &mut self,
        mut batch: Batch,
        batch_result: BatchResult,
        pace: &Pace,
        now: Instant,
    ) -> Option<(Batch, Result<Written>)> {
        self.in_flight -= 1;
        self.retries_in_flight -= usize::from(batch.last_error.is_some());

        let finished = match batch_result {
            BatchResult::Written(written) => {
                self.is_known_to_broker = true;
                Some((batch, Ok(written)))
            }
            // An earlier attempt may have been written, so later batches keep their sequence numbers. The
            // broker rejects them if there is a gap.
            BatchResult::Rejected(error) => Some((batch, Err(error))),
            BatchResult::Again(error) => {
                let follows_failed_batch = error.code() == Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
                self.needs_backoff |= !follows_failed_batch;
                batch.failures += u32::from(!follows_failed_batch);
                batch.may_be_written |= !follows_failed_batch && !is_definitely_unwritten(&error);
                batch.last_error = Some(error);
                self.to_retry.push(batch);
                None
            }
            BatchResult::TooLarge(error) => match batch.cut() {
                Some(parts) => {
                    let halves = batch.split(parts, &error);
                    self.replace(&halves);
                    self.to_retry.extend(halves);
                    None
                }
                None => Some((batch, Err(error))),
            },
            BatchResult::OutOfOrder(error) => {
                // If an earlier batch is awaiting a retry, that retry will fill the gap.
                if self.to_retry.is_empty() {
                    self.gap.get_or_insert(batch.sort_key);
                    self.needs_backoff = true;
                }
                batch.last_error = Some(error);
                self.to_retry.push(batch);
                None
            }
        };

        if let Some((batch, _)) = &finished {
            self.forget(batch.sort_key);
        }
        if self.in_flight == 0 {
            self.requeue_retries(pace, now);
        }
        finished
    }

    /// Tracks two halves in place of the batch that was split, and limits later batches to their size.
    fn replace(&mut self, halves: &[Batch; 2]) {
        let size = halves.iter().map(Batch::size).max().unwrap_or_default();
        self.limit = Some(self.limit.map_or(size, |limit| limit.min(size)));

        // The first half has the key of the whole batch.
        self.outcomes.extend(halves.iter().map(|half| (half.sort_key, half.outcome.clone())));
    }

    /// Moves the failed batches to the front of the queue, and bumps the epoch if the sequence has a gap.
    fn requeue_retries(&mut self, pace: &Pace, now: Instant) {
        if !self.to_retry.is_empty() {
            let failures = self.to_retry.iter().map(|batch| batch.failures).max().unwrap_or_default();
            self.not_before =
                std::mem::take(&mut self.needs_backoff).then(|| now + pace.backoff_after(failures));
            self.to_retry.sort_unstable_by_key(|batch| std::cmp::Reverse(batch.sort_key));
            self.to_retry.drain(..).for_each(|batch| self.queue.push_front(batch));
        }

        if let Some(gap) = self.gap.take() {
            let behind = self.queue.iter_mut().filter(|batch| batch.sort_key >= gap);
            behind.for_each(|batch| batch.sequence = None);
            (self.next_sequence, self.is_new_epoch) = (0, true);
            // If the producer epoch overflows, a new producer id is needed.
            self.identity = self
                .identity
                .and_then(|Identity { id, epoch }| Some(Identity { id, epoch: epoch.checked_add(1)? }));
        }
    }
}

/// Returns whether the producer takes this error to mean that the broker did not write the batch.
fn is_definitely_unwritten(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::NOT_LEADER_OR_FOLLOWER
                | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                | ErrorCode::LEADER_NOT_AVAILABLE
                | ErrorCode::NOT_ENOUGH_REPLICAS
        )
    )
}
