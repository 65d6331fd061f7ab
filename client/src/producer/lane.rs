//! The batch queue of one partition, with the sequence numbers for idempotence.
//!
//! Several batches may be in flight. After a failure, nothing more is sent until all of them have a response. The failed ones
//! then return to the front of the queue in their original order.
//!
//! Invariants:
//! - A batch is never written after a later one of the same partition.
//! - A batch keeps its sequence number while it may have been written. So the broker drops a copy.
//! - A batch that is too large for the broker is cut in two. The halves have the numbers of their records, so nothing
//!   behind them changes.
//! - If there is a gap in the numbers, because a batch was given up, the broker refuses those after it. They get a new
//!   epoch, which begins with number 0. No number is used twice in an epoch, so the broker never takes one batch for
//!   another.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use protocol::ErrorCode;
use protocol::batch::{BatchBuilder, batches, increment_sequence, patch_producer};
use protocol::compress::{Codec, LOG_RATIO, max_decompressed};
use tokio::sync::oneshot;

use super::delivery::{Outcome, Receiver, Written, outcome};
use crate::error::{Error, Result};

/// The least memory that a new batch gets beside its first record.
const MIN_CAPACITY: usize = 256;

/// The id and the epoch of an idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: i64,
    pub(super) epoch: i16,
}

/// The place of a batch in its partition: its number, and for a part of a batch the index of the first record there.
type Order = (u64, i32);

/// Records that are sent together.
#[derive(Debug)]
pub(super) struct Batch {
    content: Content,
    /// The number of records.
    pub(super) count: i32,
    /// Bytes of `buffer.memory` that the batch holds.
    pub(super) reserved: usize,
    /// When it got its first record.
    pub(super) created: Instant,
    order: Order,
    sequence: Option<(Identity, i32)>,
    /// Why the last attempt failed.
    pub(super) last_error: Option<Error>,
    /// Attempts that failed, not counting those that only came after another batch that failed.
    failures: u32,
    /// An earlier attempt has no response.
    may_be_written: bool,
    reply: oneshot::Sender<Outcome>,
    pub(super) outcome: Receiver,
}

#[derive(Debug)]
enum Content {
    Open(BatchBuilder),
    Sealed { bytes: Bytes, sequence: Option<(Identity, i32)> },
}

impl Batch {
    fn new(order: Order, capacity: usize, now: Instant) -> Self {
        let (reply, outcome) = outcome();
        Self {
            content: Content::Open(BatchBuilder::with_capacity(0, capacity)),
            count: 0,
            reserved: 0,
            created: now,
            order,
            sequence: None,
            last_error: None,
            failures: 0,
            may_be_written: false,
            reply,
            outcome,
        }
    }

    /// The builder, while the batch takes records.
    pub(super) fn builder(&mut self) -> Option<&mut BatchBuilder> {
        match &mut self.content {
            // A part of a batch takes no others: its records have their numbers.
            Content::Open(builder) if self.last_error.is_none() => Some(builder),
            _ => None,
        }
    }

    /// Bytes of the batch, before compression if it still takes records.
    pub(super) fn size(&self) -> usize {
        match &self.content {
            Content::Open(builder) => builder.size(),
            Content::Sealed { bytes, .. } => bytes.len(),
        }
    }

    /// The bytes to send. Compresses the records the first time.
    pub(super) fn seal(&mut self, codec: Codec, level: Option<i32>, is_transactional: bool) -> Bytes {
        let numbers = self.sequence.map_or((-1, -1, -1), |(who, first)| (who.id, who.epoch, first));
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

    /// Whether its halves can be sent instead. If it may have been written, the halves would be copies.
    fn can_split(&self) -> bool {
        self.count > 1 && !self.may_be_written
    }

    /// Replaces the batch by the parts that [`Batch::cut`] has made, and tells those who wait.
    fn split(self, parts: [BatchBuilder; 2], error: &Error) -> [Batch; 2] {
        let at = parts[0].count();
        let mut halves =
            [0, at].map(|first| Batch::new((self.order.0, self.order.1 + first), 0, self.created));
        for ((half, part), first) in halves.iter_mut().zip(parts).zip([0, at]) {
            half.count = part.count();
            half.content = Content::Open(part);
            half.failures = self.failures;
            half.last_error = Some(error.clone());
            half.sequence = self.sequence.map(|(who, number)| (who, increment_sequence(number, first)));
        }
        halves[0].reserved = self.reserved / 2;
        halves[1].reserved = self.reserved - halves[0].reserved;
        self.finish(Outcome::Split {
            at,
            halves: Arc::new([0, 1].map(|half: usize| halves[half].outcome.clone())),
        });
        halves
    }

    /// Copies the first half of the records, and the second.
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

    /// Tells everybody who waits that the time is over. The batch keeps its place until its request has ended.
    pub(super) fn give_up(&mut self, error: Error) {
        let (reply, end) = outcome();
        // Nobody may be waiting.
        let _ = std::mem::replace(&mut self.reply, reply).send(Outcome::Late { error, end: Arc::new(end) });
    }

    /// Tells everybody who waits for these records.
    pub(super) fn finish(self, outcome: Outcome) {
        // Nobody may be waiting.
        let _ = self.reply.send(outcome);
    }
}

/// What became of a batch that was sent.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The broker has written it.
    Written(super::delivery::Written),
    /// It may be sent again. Perhaps it was written.
    Again(Error),
    /// The broker takes only smaller batches.
    TooLarge(Error),
    /// The broker expects another sequence number or epoch, and has not written it.
    OutOfOrder(Error),
    /// The broker refuses it for good.
    Refused(Error),
}

/// The batches of one partition.
#[derive(Debug, Default)]
pub(super) struct Lane {
    queue: VecDeque<Batch>,
    /// Batches that were sent and have no response.
    in_flight: usize,
    /// Those of them that were sent before. All other batches wait for them: the broker recognizes only the last five, and
    /// would forget one that it has written already.
    repeated: usize,
    /// Batches that failed and will be sent again.
    returned: Vec<Batch>,
    /// The results of all batches without one, by their order.
    outcomes: VecDeque<(Order, Receiver)>,
    next_order: u64,
    /// The size of the halves of a batch that was too large. Later batches stay below it.
    limit: Option<usize>,
    /// The size of the last batch that was sent. The next one gets memory for as much.
    usual_size: usize,
    /// The identity of this partition's batches. Its epoch may be ahead of that of other partitions.
    identity: Option<Identity>,
    /// The number of the next new batch.
    next_sequence: i32,
    /// The broker has written a batch of this producer. Before that, it takes any number for the first one. So only one
    /// batch is on its way until then.
    is_known: bool,
    /// There is a gap in the numbers before the batch with this order. So that one needs a new epoch.
    gap: Option<Order>,
    /// The next batch without a number begins a new epoch. All older batches need their results first.
    is_new_epoch: bool,
    /// One of the batches that failed needs a pause before the next attempt.
    needs_pause: bool,
    /// Nothing is sent before this time.
    not_before: Option<Instant>,
}

/// What decides when a batch is sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// The size of a full batch.
    pub(super) batch_size: usize,
    /// How long a batch waits for more records.
    pub(super) linger: Duration,
    /// Batches of one partition that may be on their way.
    pub(super) in_flight: usize,
    /// The pause after the first failure of a batch. It doubles with each further one.
    pub(super) backoff: Duration,
    /// The longest pause.
    pub(super) backoff_max: Duration,
    /// How often a batch is sent again after a failure.
    pub(super) retries: u32,
}

impl Pace {
    fn pause_after(&self, failures: u32) -> Duration {
        let doubled = self.backoff.saturating_mul(1 << failures.saturating_sub(1).min(16));
        doubled.min(self.backoff_max.max(self.backoff))
    }
}

impl Lane {
    /// The size of a full batch.
    pub(super) fn full_size(&self, pace: &Pace) -> usize {
        self.limit.map_or(pace.batch_size, |limit| limit.min(pace.batch_size))
    }

    /// The batch for the next record of this size, and whether it is a new one.
    pub(super) fn open(&mut self, size: usize, pace: &Pace, now: Instant) -> (&mut Batch, bool) {
        let full_size = self.full_size(pace);
        let has_room = |batch: &mut Batch| {
            batch.builder().is_some_and(|builder| builder.is_empty() || builder.size() + size <= full_size)
        };
        let is_new = !self.queue.back_mut().is_some_and(has_room);
        if is_new {
            let capacity = self.usual_size.clamp(size + MIN_CAPACITY, full_size.max(size + MIN_CAPACITY));
            let batch = Batch::new((self.next_order, 0), capacity, now);
            self.outcomes.push_back((batch.order, batch.outcome.clone()));
            self.queue.push_back(batch);
            self.next_order += 1;
        }
        let last = self.queue.len() - 1;
        (&mut self.queue[last], is_new)
    }

    /// Whether there are no batches, neither here nor on their way.
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.in_flight == 0
    }

    /// The results that are still to come.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = Receiver> {
        self.outcomes.iter().map(|(_, outcome)| outcome.clone())
    }

    /// When the next batch got its first record.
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
        let limit = if self.is_known { pace.in_flight } else { 1 };
        if self.in_flight >= limit || !self.returned.is_empty() || self.gap.is_some() {
            return None;
        }
        let is_repeated = batch.last_error.is_some();
        if (self.is_new_epoch && batch.sequence.is_none() && self.in_flight > 0) || self.repeated > 0 {
            return None;
        }
        let is_full = self.queue.len() > 1 || batch.size() >= self.full_size(pace) || is_repeated;
        let at = if skip_linger || is_full { batch.created } else { batch.created + pace.linger };
        Some(self.not_before.map_or(at, |not_before| at.max(not_before)))
    }

    /// Whether the next batch needs the identity of the producer: it is the first one, or all epochs were used.
    pub(super) fn needs_identity(&self) -> bool {
        self.identity.is_none()
    }

    /// Takes the next batch to send it. Its number follows that of the batch before. `identity` is that of the
    /// producer, if it is idempotent.
    pub(super) fn take(&mut self, identity: Option<Identity>) -> Option<Batch> {
        let mut batch = self.queue.pop_front()?;
        self.usual_size = batch.size();
        self.identity = self.identity.or(identity);
        if let (None, Some(identity)) = (batch.sequence, self.identity) {
            self.is_new_epoch = false;
            batch.sequence = Some((identity, self.next_sequence));
            self.next_sequence = increment_sequence(self.next_sequence, batch.count);
        }
        self.in_flight += 1;
        self.repeated += usize::from(batch.last_error.is_some());
        Some(batch)
    }

    /// Removes the batches that were begun at this time or earlier.
    pub(super) fn expire(&mut self, older_than: Instant) -> Vec<Batch> {
        let mut expired = Vec::new();
        while self.queue.front().is_some_and(|batch| batch.created <= older_than) {
            // It may have been written. So the next one keeps its number, as after a refusal.
            expired.extend(self.queue.pop_front());
        }
        expired.iter().for_each(|batch| self.forget(batch.order));
        expired
    }

    /// Removes all batches that are not on their way.
    pub(super) fn abandon(&mut self) -> Vec<Batch> {
        let abandoned: Vec<_> = self.queue.drain(..).chain(self.returned.drain(..)).collect();
        abandoned.iter().for_each(|batch| self.forget(batch.order));
        abandoned
    }

    /// The producer has a new identity. There are no batches.
    pub(super) fn renew(&mut self) {
        (self.identity, self.next_sequence, self.is_known) = (None, 0, false);
        (self.gap, self.is_new_epoch) = (None, false);
    }

    fn forget(&mut self, order: Order) {
        self.outcomes.retain(|(open, _)| *open != order);
    }

    /// Corrects what the response alone says about a batch. A batch is out of order if one before it comes again. One that
    /// cannot be split, or that has had all its attempts, is refused for good.
    pub(super) fn explain(&self, batch: &Batch, verdict: Verdict, pace: &Pace) -> Verdict {
        match verdict {
            Verdict::Again(error) if batch.failures >= pace.retries => Verdict::Refused(error),
            Verdict::OutOfOrder(error) if !self.returned.is_empty() => Verdict::Again(error),
            Verdict::TooLarge(error) if !batch.can_split() => Verdict::Refused(error),
            verdict => verdict,
        }
    }

    /// Notes what became of a batch. Returns it if it is finished.
    pub(super) fn settle(
        &mut self,
        mut batch: Batch,
        verdict: Verdict,
        pace: &Pace,
        now: Instant,
    ) -> Option<(Batch, Result<Written>)> {
        self.in_flight -= 1;
        self.repeated -= usize::from(batch.last_error.is_some());
        let finished = match verdict {
            Verdict::Written(written) => {
                self.is_known = true;
                Some((batch, Ok(written)))
            }
            // It may have been written by an earlier attempt. So the next one keeps its number, and the broker decides.
            Verdict::Refused(error) => Some((batch, Err(error))),
            Verdict::Again(error) => {
                let is_behind = error.code() == Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
                self.needs_pause |= !is_behind;
                batch.failures += u32::from(!is_behind);
                batch.may_be_written |= !is_behind && !is_surely_lost(&error);
                batch.last_error = Some(error);
                self.returned.push(batch);
                None
            }
            Verdict::TooLarge(error) => match batch.cut() {
                Some(parts) => {
                    let halves = batch.split(parts, &error);
                    self.replace(&halves);
                    self.returned.extend(halves);
                    None
                }
                None => Some((batch, Err(error))),
            },
            Verdict::OutOfOrder(error) => {
                // If an earlier batch comes again, the numbers fit afterwards.
                if self.returned.is_empty() {
                    self.gap.get_or_insert(batch.order);
                    self.needs_pause = true;
                }
                batch.last_error = Some(error);
                self.returned.push(batch);
                None
            }
        };
        if let Some((batch, _)) = &finished {
            self.forget(batch.order);
        }
        if self.in_flight == 0 {
            self.resume(pace, now);
        }
        finished
    }

    /// Two halves are there instead of a batch.
    fn replace(&mut self, halves: &[Batch; 2]) {
        let size = halves.iter().map(Batch::size).max().unwrap_or_default();
        self.limit = Some(self.limit.map_or(size, |limit| limit.min(size)));
        let outcomes = halves.iter().map(|half| (half.order, half.outcome.clone()));
        self.outcomes.retain(|(open, _)| *open != halves[0].order);
        self.outcomes.extend(outcomes);
    }

    /// Puts the batches that failed back to the front.
    fn resume(&mut self, pace: &Pace, now: Instant) {
        if !self.returned.is_empty() {
            let failures = self.returned.iter().map(|batch| batch.failures).max().unwrap_or_default();
            self.not_before = std::mem::take(&mut self.needs_pause).then(|| now + pace.pause_after(failures));
            self.returned.sort_unstable_by_key(|batch| std::cmp::Reverse(batch.order));
            self.returned.drain(..).for_each(|batch| self.queue.push_front(batch));
        }
        if let Some(gap) = self.gap.take() {
            let behind = self.queue.iter_mut().filter(|batch| batch.order >= gap);
            behind.for_each(|batch| batch.sequence = None);
            (self.next_sequence, self.is_new_epoch) = (0, true);
            // After the last epoch, the producer needs a new id.
            self.identity = self
                .identity
                .and_then(|Identity { id, epoch }| Some(Identity { id, epoch: epoch.checked_add(1)? }));
        }
    }
}

/// Whether the broker has said that it has not written a batch.
fn is_surely_lost(error: &Error) -> bool {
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
