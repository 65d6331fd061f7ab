//! The delivery state of the in-flight records of a share partition. This module does no I/O, and takes the
//! current time as an argument.
//!
//! A record is *available* until a member acquires it, and then *locked* by that member, which can renew the
//! lock. Any other acknowledgement makes the record *persisting* while the share coordinator writes the new
//! state ([`Write`]). That state takes effect in [`InFlight::complete_write`]:
//!
//! | Acknowledgement | New state |
//! |---|---|
//! | accept | accepted |
//! | release | available, or archived if the record has reached the delivery limit |
//! | reject, gap | archived |
//!
//! If the write fails, the member's lock is restored. When a lock expires, the record is released at once,
//! without waiting for the write. If the group has a dead-letter queue, a record that is rejected or reaches
//! the delivery limit is *archiving* until it is written to that queue.
//!
//! Invariants:
//! - A record is locked by one member at a time.
//! - A record that was accepted or archived never becomes available again.
//! - If the delivery limit is above two, a record's final delivery attempt is made alone: the response has no
//!   other record of that partition. So a poison record does not use up the attempts of its neighbours.
//! - All records before the start offset are *finished*, which means accepted or archived. If no state is
//!   tracked for a later offset, that record has never been delivered.

use std::sync::Arc;

use coordinator::share::{PartitionState, Ranges};
use protocol::ErrorCode;
use protocol::internal_topics::share_state::StateBatch;

#[cfg(test)]
mod tests;

/// The persisted delivery state of a record that is waiting to be written to the dead-letter queue.
pub(super) const ARCHIVING: i8 = 3;

/// The limits of a share partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The maximum number of records in flight (`share.partition.max.record.locks`).
    pub(crate) records: i64,
    /// The maximum number of delivery attempts for a record (`share.delivery.count.limit`).
    pub(crate) deliveries: i16,
    pub(crate) has_dead_letter_queue: bool,
}

impl Limits {
    /// Returns whether attempt number `delivery` is a record's last, so that the record must be delivered
    /// alone. As in Apache Kafka 4.2, this rule applies only if the delivery limit is above two.
    fn is_alone(self, delivery: i16) -> bool {
        self.deliveries > 2 && delivery >= self.deliveries
    }

    /// Returns the maximum number of records that a fetch may acquire if it starts at this record, or `None`
    /// if the record is not throttled.
    ///
    /// Throttling delivers a record that keeps failing in ever smaller ranges, so that it uses up the
    /// delivery attempts of fewer other records. It begins when the record's delivery count is at least two
    /// and at least half the delivery limit. The first maximum is half the number of records in the range in
    /// which the record was first delivered. Each further attempt halves the maximum again.
    fn portion_of(self, delivery: &Delivery) -> Option<i64> {
        let halvings =
            u32::try_from(delivery.count.saturating_sub((self.deliveries.saturating_add(1) / 2).max(2)))
                .ok()?
                + 1;
        let halved = delivery.companions.checked_shr(halvings).unwrap_or(0).max(1);
        delivery.is_available().then_some(if delivery.is_last_chance(self) { 1 } else { halved })
    }
}

/// A batch that was read from the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FetchedBatch {
    pub(crate) first: i64,
    pub(crate) last: i64,
    /// The batch is a control batch or belongs to an aborted transaction, and must not be delivered.
    pub(crate) is_skipped: bool,
}

/// How many records a member acquires in one fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AcquireLimit {
    /// The number of records to acquire.
    pub(crate) records: i64,
    /// Whether `records` is a strict limit (KIP-1206). Otherwise the member gets whole batches.
    pub(crate) is_exact: bool,
    /// The number of records per [`AcquiredRange`]. Once a range has this many, a new range begins. Where
    /// possible, the member acknowledges each range with a single acknowledgement batch.
    pub(crate) range: i64,
}

/// Records that a member has acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AcquiredRange {
    pub(crate) first: i64,
    pub(crate) last: i64,
    /// The delivery count of the records, including this delivery.
    pub(crate) deliveries: i16,
}

/// Records that are due for the dead-letter queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DeadLetters {
    pub(super) first: i64,
    pub(super) last: i64,
    pub(super) deliveries: i16,
    /// Whether a member rejected the records. If false, they reached the delivery limit.
    pub(super) is_rejected: bool,
}

/// A member's acknowledgement of a range of records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Acknowledgement {
    pub(crate) first: i64,
    pub(crate) last: i64,
    /// Either a single outcome that applies to the whole range, or one outcome for each offset.
    pub(crate) outcomes: Vec<Outcome>,
}

/// The acknowledgement error that a response reports for one partition. The default is no error.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AcknowledgeError {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<&'static str>,
}

impl From<ErrorCode> for AcknowledgeError {
    fn from(code: ErrorCode) -> Self {
        Self { code, message: code.is_error().then(|| code.message()) }
    }
}

/// The acknowledgement type of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Accepted,
    /// The record should be delivered again.
    Released,
    /// The record cannot be processed, and must not be delivered again.
    Rejected,
    /// The member is still processing the record, and renews its acquisition lock (KIP-1222).
    Renewed,
    /// There is no record at this offset.
    Gap,
}

/// An acquisition lock: its owner and its expiry time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub(super) member: Arc<str>,
    pub(super) until_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Delivery {
    /// The delivery count of the record.
    count: i16,
    /// The number of records in the range in which this record was first delivered.
    companions: i64,
    phase: Phase,
}

impl Delivery {
    fn with(&self, phase: Phase) -> Option<Self> {
        Some(Self { phase, ..*self })
    }

    fn is_available(&self) -> bool {
        self.phase == Phase::Stable(Stable::Available)
    }

    /// Returns whether the record is available and must be delivered alone, as its final attempt.
    fn is_last_chance(&self, limits: Limits) -> bool {
        self.is_available() && limits.is_alone(self.count.saturating_add(1))
    }

    /// Returns whether the record is accepted or archived, or will be once a pending write is committed.
    fn is_finished(&self) -> bool {
        let (Phase::Stable(next) | Phase::Persisting { next, .. }) = &self.phase else { return false };
        matches!(next, Stable::Accepted | Stable::Archived)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    Locked(Lock),
    /// The next state is being written to the share coordinator. If the write fails, the lock is restored.
    Persisting {
        write: u64,
        next: Stable,
        lock: Lock,
    },
    Stable(Stable),
}

/// The states that the share coordinator persists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stable {
    Available,
    Accepted,
    /// The record is waiting for the dead-letter queue, because it was rejected (`is_rejected`) or reached
    /// the delivery limit.
    Archiving {
        is_rejected: bool,
    },
    Archived,
}

impl Stable {
    fn code(self) -> i8 {
        match self {
            Self::Available => 0,
            Self::Accepted => 2,
            Self::Archiving { .. } => ARCHIVING,
            Self::Archived => 4,
        }
    }

    /// Decodes a persisted state. The reason for archiving is not stored, so a record below the delivery
    /// limit is assumed to have been rejected.
    fn from_record(batch: &StateBatch, limits: Limits) -> Self {
        match batch.delivery_state {
            2 => Self::Accepted,
            ARCHIVING => Self::Archiving { is_rejected: batch.delivery_count < limits.deliveries },
            4 => Self::Archived,
            _ => Self::Available,
        }
    }
}

/// A state change for the share coordinator to persist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Write {
    number: u64,
    pub(super) start_offset: i64,
    /// The number of accepted or archived records at or after the start offset
    /// ([`PartitionState::finished`]).
    pub(super) finished: i32,
    pub(super) batches: Vec<StateBatch>,
}

/// The delivery state of a share partition's records, from its start offset onwards.
#[derive(Clone, Debug)]
pub(super) struct InFlight {
    limits: Limits,
    start: i64,
    records: Ranges<Delivery>,
    next_write: u64,
    /// No lock expires before this time.
    next_expiry_ms: Option<i64>,
}

impl InFlight {
    /// Restores the state that the share coordinator has persisted. The start offset is passed separately in
    /// `start`, because the persisted state may not have one yet.
    pub(super) fn new(state: &PartitionState, start: i64, limits: Limits) -> Self {
        let mut records = Ranges::default();
        for batch in &state.batches {
            let phase = Phase::Stable(Stable::from_record(batch, limits));
            let delivery = Delivery {
                count: batch.delivery_count,
                companions: batch.last_offset.saturating_sub(batch.first_offset).saturating_add(1),
                phase,
            };
            records.update(batch.first_offset, batch.last_offset, |_, _| Some(delivery.clone()));
        }
        records.remove_below(start);
        let mut new = Self { limits, start, records, next_write: 0, next_expiry_ms: None };
        new.advance();
        new
    }

    /// Returns the next offset that can be acquired, or `None` if no record is available within the in-flight
    /// limit.
    pub(super) fn next_offset(&self) -> Option<i64> {
        let mut next = self.start;
        for (first, last, delivery) in self.records.iter() {
            if first > next || delivery.is_available() {
                return Some(next);
            }
            next = last + 1;
        }
        (next - self.start < self.limits.records).then_some(next)
    }

    /// Returns the number of records from the start offset to the last tracked one, and the number of ranges
    /// that hold them.
    pub(super) fn size(&self) -> (i64, usize) {
        let end = self.records.last().map_or(self.start, |last| last + 1);
        (end - self.start, self.records.iter().count())
    }

    /// Acquires available records for a member. `batches` were read from the log, starting at offset `from`.
    pub(super) fn acquire(
        &mut self,
        from: i64,
        batches: &[FetchedBatch],
        lock: &Lock,
        portion: AcquireLimit,
    ) -> Vec<AcquiredRange> {
        let mut acquired: Vec<AcquiredRange> = Vec::new();
        let mut taken = 0;
        let Some(first) = batches.first() else { return acquired };

        // Archive the offsets before the first batch, which no longer exist in the log.
        self.archive(from.max(self.start), first.first - 1);
        let mut next = first.first.max(from);

        // Acquire fewer records if the first one has already been delivered several times.
        let limits = self.limits;
        let is_alone = self.records.all(next, next, |delivery| delivery.is_last_chance(limits));
        let throttled = self.records.iter().find(|(first, last, _)| (*first..=*last).contains(&next));
        let throttled = throttled.and_then(|(_, _, delivery)| limits.portion_of(delivery));
        let portion = match throttled {
            Some(records) => {
                AcquireLimit { records: records.min(portion.records), is_exact: true, ..portion }
            }
            None => portion,
        };

        for batch in batches {
            // Once the in-flight limit is reached, only records that are already in flight may be acquired.
            // So `until`, the last offset to acquire, may be in the middle of the batch.
            let is_full = next - self.start >= self.limits.records;
            let until = if is_full { batch.last.min(self.records.last().unwrap_or(-1)) } else { batch.last };
            if taken >= portion.records || is_full && until < next {
                break;
            }

            next = next.max(self.start);
            if batch.first - next >= self.limits.records {
                // Compaction has left a long gap. The Java client needs memory for each acquired offset, even
                // one that has no record, so stop here. The next fetch begins at the gap, and skips it.
                break;
            }

            if batch.is_skipped {
                self.archive(next, until);
            } else {
                let end = if portion.is_exact {
                    self.end_of(next, until.min(self.last_within_limit()), portion.records - taken)
                } else {
                    until
                };
                self.records.update(next, end, |(first, last), old| {
                    // A record that keeps failing is throttled or on its last attempt, and must be delivered
                    // with few or no other records. So skip it, unless this fetch starts at such a record and
                    // is already limited. A later fetch will start at the skipped record.
                    let before = match old {
                        None => 0,
                        Some(delivery) if delivery.is_last_chance(limits) && !is_alone => {
                            return old.cloned();
                        }
                        Some(delivery) if throttled.is_none() && limits.portion_of(delivery).is_some() => {
                            return old.cloned();
                        }
                        Some(delivery) if delivery.is_available() => delivery.count,
                        other => return other.cloned(),
                    };

                    // Extend the previous range if it is adjacent, has the same delivery count, and is not
                    // full.
                    let deliveries = before.saturating_add(1);
                    taken += last - first + 1;
                    let is_joined = |before: &&mut AcquiredRange| {
                        before.last + 1 == first
                            && before.deliveries == deliveries
                            && first - before.first < portion.range
                    };
                    match acquired.last_mut().filter(is_joined) {
                        Some(before) => before.last = last,
                        None => acquired.push(AcquiredRange { first, last, deliveries }),
                    }

                    let companions = old.map_or(0, |old| old.companions);
                    Some(Delivery { count: deliveries, companions, phase: Phase::Locked(lock.clone()) })
                });
            }
            next = batch.last + 1;
        }

        self.record_acquired(&acquired, lock);
        acquired
    }

    /// Returns the last offset that members can acquire without raising the number of records in flight above
    /// the limit.
    fn last_within_limit(&self) -> i64 {
        self.start.saturating_add(self.limits.records - 1).max(self.records.last().unwrap_or(-1))
    }

    /// Completes an acquisition. For records that are delivered for the first time, stores the size of their
    /// range, which [`Limits::portion_of`] needs to throttle redeliveries. Also tracks when the lock expires.
    fn record_acquired(&mut self, acquired: &[AcquiredRange], lock: &Lock) {
        for range in acquired.iter().filter(|range| range.deliveries == 1) {
            let companions = range.last - range.first + 1;
            self.records
                .update(range.first, range.last, |_, old| Some(Delivery { companions, ..old?.clone() }));
        }
        if !acquired.is_empty() {
            self.expect_expiry(lock.until_ms);
        }
        self.advance();
    }

    /// Returns the offset of the `count`-th available record in `first..=last`, or `last` if there are fewer.
    fn end_of(&mut self, first: i64, last: i64, count: i64) -> i64 {
        let (mut end, mut left) = (last, count);
        self.records.update(first, last, |(first, last), old| {
            if left > 0 && old.is_none_or(Delivery::is_available) {
                left -= last - first + 1;
                if left <= 0 {
                    end = last + left;
                }
            }
            old.cloned()
        });
        end
    }

    /// Validates a member's acknowledgements, and marks the records as persisting. The caller persists the
    /// returned write, and then calls [`InFlight::complete_write`]. Renewed records stay locked until `lock`
    /// expires.
    pub(super) fn acknowledge(&mut self, lock: &Lock, acks: &[Acknowledgement]) -> Result<Write, ErrorCode> {
        let end = self.records.last().unwrap_or(self.start - 1);
        let is_own =
            |delivery: &Delivery| matches!(&delivery.phase, Phase::Locked(own) if own.member == lock.member);
        // Ignore records before the start offset: they were deleted from the log after being acquired.
        let current = || acks.iter().filter(|ack| ack.last >= self.start);
        if current().any(|ack| ack.last > end) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if !current().all(|ack| self.records.all(ack.first.max(self.start), ack.last, is_own)) {
            return Err(ErrorCode::INVALID_RECORD_STATE);
        }

        // Apply each run of equal outcomes as one range.
        let mut write = self.begin_write();
        for ack in acks {
            let mut first = ack.first;
            let runs = ack.outcomes.chunk_by(|a, b| a == b);
            for run in runs {
                let last = match ack.outcomes.len() {
                    1 => ack.last,
                    _ => first + run.len() as i64 - 1,
                };
                let next = match run[0] {
                    Outcome::Accepted => Some(Stable::Accepted),
                    Outcome::Released => Some(Stable::Available),
                    Outcome::Rejected => Some(self.discarded_state(true)),
                    Outcome::Gap => Some(Stable::Archived),
                    Outcome::Renewed => None,
                };
                match next {
                    Some(next) => self.finish(first.max(self.start), last, &mut write, next),
                    None => self.renew(first.max(self.start), last, lock),
                }
                first = last + 1;
            }
        }

        write.finished = self.finished();
        Ok(write)
    }

    /// Extends the locks of these records.
    fn renew(&mut self, first: i64, last: i64, lock: &Lock) {
        self.records.update(first, last, |_, old| match old {
            Some(old @ Delivery { phase: Phase::Locked(_), .. }) => old.with(Phase::Locked(lock.clone())),
            other => other.cloned(),
        });
        self.expect_expiry(lock.until_ms);
    }

    /// Releases the records of a member whose session has ended. The delivery still counts as an attempt,
    /// because one of the records may have crashed the member or made it close the session.
    pub(super) fn release(&mut self, member: &str) -> Write {
        let mut write = self.begin_write();
        let own = self.records.iter().filter(
            |(_, _, delivery)| matches!(&delivery.phase, Phase::Locked(lock) if *lock.member == *member),
        );
        let own: Vec<(i64, i64)> = own.map(|(first, last, _)| (first, last)).collect();
        for (first, last) in own {
            self.finish(first, last, &mut write, Stable::Available);
        }
        write.finished = self.finished();
        write
    }

    /// Creates a write with only the start offset and the number of finished records, to persist progress
    /// that was made without an acknowledgement.
    pub(super) fn progress(&mut self) -> Write {
        let mut write = self.begin_write();
        write.finished = self.finished();
        write
    }

    /// Returns the share partition start offset. All records before it are finished.
    pub(super) fn start(&self) -> i64 {
        self.start
    }

    fn finished(&self) -> i32 {
        let finished = self.records.iter().filter(|(_, _, delivery)| delivery.is_finished());
        i32::try_from(finished.map(|(first, last, _)| last - first + 1).sum::<i64>()).unwrap_or(i32::MAX)
    }

    /// Marks the locked records in `first..=last` as persisting, and adds their new state to `write`. That
    /// state is `next`, except that a record at the delivery limit does not become available again.
    fn finish(&mut self, first: i64, last: i64, write: &mut Write, next: Stable) {
        let (number, limit, discarded) = (write.number, self.limits.deliveries, self.discarded_state(false));
        self.records.update(first, last, |(first, last), old| {
            let Some(old @ Delivery { count, phase: Phase::Locked(lock), .. }) = old else {
                return old.cloned();
            };
            let next = if next == Stable::Available && *count >= limit { discarded } else { next };
            write.batches.push(state_batch(first, last, next, *count));
            old.with(Phase::Persisting { write: number, next, lock: lock.clone() })
        });
    }

    /// Applies a write if the share coordinator committed it, and otherwise restores the locks. Returns
    /// whether more records may be available now.
    pub(super) fn complete_write(&mut self, write: &Write, is_committed: bool) -> bool {
        let (start, mut has_released) = (self.start, false);
        let mut expiry: Option<i64> = None;
        for batch in &write.batches {
            self.records.update(batch.first_offset.max(start), batch.last_offset, |_, old| match old {
                Some(old @ Delivery { phase: Phase::Persisting { write: number, next, lock }, .. })
                    if *number == write.number =>
                {
                    if is_committed {
                        has_released |= *next == Stable::Available;
                        return old.with(Phase::Stable(*next));
                    }
                    expiry = Some(expiry.map_or(lock.until_ms, |at| at.min(lock.until_ms)));
                    old.with(Phase::Locked(lock.clone()))
                }
                other => other.cloned(),
            });
        }

        // If the write failed and locks were restored, schedule their expiry again. `expire` has ignored
        // these records while they were in the persisting state.
        if let Some(expiry) = expiry {
            self.expect_expiry(expiry);
        }
        self.advance();
        has_released || self.start > start
    }

    /// Releases the records whose locks have expired. This takes effect at once, and the caller persists the
    /// returned write.
    pub(super) fn expire(&mut self, now_ms: i64) -> Option<Write> {
        self.next_expiry_ms.filter(|at| *at <= now_ms)?;

        // Collect the expired locks, and find the earliest expiry among the others.
        let mut write = self.begin_write();
        let mut expired = Vec::new();
        self.next_expiry_ms = None;
        for (first, last, delivery) in self.records.iter() {
            match &delivery.phase {
                Phase::Locked(lock) if lock.until_ms <= now_ms => expired.push((first, last)),
                Phase::Locked(lock) => {
                    self.next_expiry_ms =
                        Some(self.next_expiry_ms.map_or(lock.until_ms, |at| at.min(lock.until_ms)));
                }
                _ => {}
            }
        }

        // Release the records in memory before the change is persisted, so that they do not stay locked while
        // the share coordinator is unavailable.
        for (first, last) in expired {
            self.finish(first, last, &mut write, Stable::Available);
        }
        self.complete_write(&write, true);

        (write.start_offset, write.finished) = (self.start, self.finished());
        (!write.batches.is_empty()).then_some(write)
    }

    /// Applies changes to the group's configuration.
    pub(super) fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Returns the next state of a record that is rejected or has reached the delivery limit.
    fn discarded_state(&self, is_rejected: bool) -> Stable {
        if self.limits.has_dead_letter_queue { Stable::Archiving { is_rejected } } else { Stable::Archived }
    }

    /// Returns the first range of records that waits for the dead-letter queue.
    pub(super) fn dead_letters(&self) -> Option<DeadLetters> {
        self.records.iter().find_map(|(first, last, delivery)| match delivery.phase {
            Phase::Stable(Stable::Archiving { is_rejected }) => {
                Some(DeadLetters { first, last, deliveries: delivery.count, is_rejected })
            }
            _ => None,
        })
    }

    /// Archives records whose dead-letter write is done. This takes effect at once, and the caller persists
    /// the returned write.
    pub(super) fn archived(&mut self, first: i64, last: i64) -> Write {
        let mut write = self.begin_write();
        self.records.update(first.max(self.start), last, |(first, last), old| match old {
            Some(old @ Delivery { phase: Phase::Stable(Stable::Archiving { .. }), .. }) => {
                write.batches.push(state_batch(first, last, Stable::Archived, old.count));
                old.with(Phase::Stable(Stable::Archived))
            }
            other => other.cloned(),
        });
        self.advance();
        (write.start_offset, write.finished) = (self.start, self.finished());
        write
    }

    /// Returns a lower bound for the time at which the next acquisition lock expires.
    pub(super) fn next_expiry_ms(&self) -> Option<i64> {
        self.next_expiry_ms
    }

    /// Drops the records below a new log start offset.
    pub(super) fn log_starts_at(&mut self, offset: i64) {
        if offset > self.start {
            self.start = offset;
            self.records.remove_below(offset);
            self.advance();
        }
    }

    fn begin_write(&mut self) -> Write {
        self.next_write += 1;
        Write { number: self.next_write, start_offset: self.start, finished: 0, batches: Vec::new() }
    }

    fn expect_expiry(&mut self, at_ms: i64) {
        self.next_expiry_ms = Some(self.next_expiry_ms.map_or(at_ms, |next| next.min(at_ms)));
    }

    /// Archives the offsets in this range that are available or were never delivered.
    fn archive(&mut self, first: i64, last: i64) {
        self.records.update(first, last, |_, old| match old {
            None => Some(Delivery { count: 0, companions: 0, phase: Phase::Stable(Stable::Archived) }),
            Some(delivery) if delivery.is_available() => delivery.with(Phase::Stable(Stable::Archived)),
            other => other.cloned(),
        });
    }

    /// Advances the start offset past the finished records.
    fn advance(&mut self) {
        let mut start = self.start;
        for (first, last, delivery) in self.records.iter() {
            let is_done = matches!(delivery.phase, Phase::Stable(Stable::Accepted | Stable::Archived));
            if first > start || !is_done {
                break;
            }
            start = last + 1;
        }
        if start > self.start {
            self.start = start;
            self.records.remove_below(start);
        }
    }
}

fn state_batch(first: i64, last: i64, state: Stable, count: i16) -> StateBatch {
    StateBatch { first_offset: first, last_offset: last, delivery_state: state.code(), delivery_count: count }
}
