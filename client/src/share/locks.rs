//! Tracks the records that one broker has locked for this member, and the acknowledgements that have not been
//! sent yet. This module does no I/O.
//!
//! A broker rejects all of a request's acknowledgements for a partition if the member has lost the
//! acquisition lock on any of the records. Records from the same ShareFetch response lose their locks
//! together, so for each partition a request acknowledges records from only one response.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::Partition;
use super::acknowledgements::{Acknowledge, Acknowledgements};

/// The time by which the acquisition locks from one ShareFetch response have certainly expired. `None` marks
/// a late or repeated acknowledgement, for a record that the member no longer holds.
type Expiry = Option<Instant>;

/// The acknowledgements of one request.
pub(super) type Outgoing = BTreeMap<Partition, (Expiry, Acknowledgements)>;

/// How long a record may wait for the application before it is offered to the other members.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Stands for one delivery of a record. Its lock is renewed for as long as the record has this.
pub(super) type Token = Arc<()>;

/// The acquisition locks from one response.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lock {
    pub(super) acquired_at: Instant,
    pub(super) expiry: Instant,
    /// False if the broker or the group does not support renewals, or the record no longer needs them.
    pub(super) is_renewable: bool,
    pub(super) duration: Duration,
}

#[derive(Debug)]
struct Held {
    lock: Lock,
    token: Weak<()>,
    /// When the application has received the record.
    started_at: Option<Instant>,
    /// A release uses up one of a record's few deliveries, so only its first one is given up unused.
    may_release: bool,
}

impl Held {
    fn release_at(&self) -> Option<Instant> {
        (self.may_release && self.started_at.is_none()).then(|| self.lock.acquired_at + MAX_WAIT)
    }

    fn renew_at(&self) -> Option<Instant> {
        self.lock.is_renewable.then(|| self.lock.expiry - self.lock.duration / 2)
    }
}

#[derive(Debug, Default)]
pub(super) struct Locks {
    /// The records that the application has yet to acknowledge, by partition and offset.
    held: BTreeMap<(Partition, i64), Held>,
    /// The acknowledgements waiting to be sent, grouped by partition and lock expiry. No entry is empty.
    unsent: BTreeMap<(Partition, Expiry), Acknowledgements>,
}

impl Locks {
    /// Tracks the lock on a newly acquired record, and discards any unsent acknowledgement of the record's
    /// previous delivery.
    pub(super) fn acquired(
        &mut self,
        partition: Partition,
        offset: i64,
        lock: Lock,
        may_release: bool,
    ) -> Token {
        let token = Token::default();
        self.take_unsent(partition, offset);
        self.held.insert(
            (partition, offset),
            Held { lock, token: Arc::downgrade(&token), started_at: None, may_release },
        );
        token
    }

    /// Returns whether the application may have this delivery, because its lock holds.
    pub(super) fn start(&mut self, partition: Partition, offset: i64, token: &Token, now: Instant) -> bool {
        let Some(held) = self.held.get_mut(&(partition, offset)) else { return false };

        // The broker's lock began before its response arrived, so it ends somewhat earlier.
        let holds = now + held.lock.duration / 10 < held.lock.expiry;
        let may_start = holds && held.token.ptr_eq(&Arc::downgrade(token));
        held.started_at = held.started_at.or(may_start.then_some(now));
        may_start
    }

    /// When the next renewal or release is due.
    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.held.values().flat_map(|held| [held.renew_at(), held.release_at()]).flatten().min()
    }

    /// Releases the records that the application has not started in time.
    pub(super) fn release_waiting(&mut self, now: Instant) {
        let waiting = self.held.iter().filter(|(_, held)| held.release_at().is_some_and(|at| at <= now));
        for (partition, offset) in Vec::from_iter(waiting.map(|(record, _)| *record)) {
            self.acknowledge(partition, offset, Acknowledge::Release);
        }
    }

    /// Ends the renewals of the records that were dropped, or have been held for `limit`. Returns those that
    /// the application is still working on.
    pub(super) fn stop_renewing(&mut self, limit: Duration, now: Instant) -> Vec<(Partition, i64)> {
        let mut stuck = Vec::new();
        for (record, held) in
            self.held.iter_mut().filter(|(_, held)| held.renew_at().is_some_and(|at| at <= now))
        {
            let is_alive = held.token.strong_count() > 0;
            let is_overdue = now.duration_since(held.started_at.unwrap_or(held.lock.acquired_at)) >= limit;
            held.lock.is_renewable = is_alive && !is_overdue;
            stuck.extend((is_alive && is_overdue && held.started_at.is_some()).then_some(*record));
        }
        stuck
    }

    /// The renewals for the next request: for each partition, the locks from one response that are due.
    pub(super) fn due_renewals(&self, now: Instant) -> Outgoing {
        let mut due = Outgoing::new();
        for ((partition, offset), held) in &self.held {
            if held.renew_at().is_some_and(|at| at <= now) {
                let own = Some(held.lock.expiry);
                let (expiry, renewals) = due.entry(*partition).or_insert((own, Acknowledgements::default()));
                if *expiry == own {
                    renewals.add_renewal(*offset);
                }
            }
        }
        due
    }

    /// Applies the result of a partition's renewals. A lock that was refused may still last until its expiry.
    pub(super) fn renewed(
        &mut self,
        partition: Partition,
        sent: &Acknowledgements,
        is_renewed: bool,
        now: Instant,
    ) {
        for offset in sent.0.keys() {
            match self.held.get_mut(&(partition, *offset)) {
                Some(Held { lock, .. }) if is_renewed => lock.expiry = now + lock.duration,
                Some(Held { lock, .. }) => lock.is_renewable = false,
                None => {}
            }
        }
    }

    /// Records that the broker has released the locks of these partitions.
    pub(super) fn lose(&mut self, is_lost: impl Fn(&Partition) -> bool) {
        self.held.retain(|(partition, _), _| !is_lost(partition));
    }

    /// Queues an acknowledgement, replacing any unsent acknowledgement of the same record.
    pub(super) fn acknowledge(&mut self, partition: Partition, offset: i64, how: Acknowledge) {
        let held = self.held.remove(&(partition, offset));
        let expiry = held.map(|held| held.lock.expiry).or_else(|| self.take_unsent(partition, offset));
        self.unsent.entry((partition, expiry)).or_default().add_all(offset, offset, Some(how));
    }

    fn take_unsent(&mut self, partition: Partition, offset: i64) -> Expiry {
        let mut unsent = self.unsent.range_mut((partition, None)..).take_while(|(key, _)| key.0 == partition);
        let (&key, acknowledgements) = unsent.find(|(_, found)| found.0.contains_key(&offset))?;
        acknowledgements.0.remove(&offset);
        if acknowledgements.0.is_empty() {
            self.unsent.remove(&key);
        }
        key.1
    }

    /// Queues acknowledgements that must be retried, or that the consumer generated for gaps and unreadable
    /// records.
    pub(super) fn queue(
        &mut self,
        partition: Partition,
        expiry: Instant,
        acknowledgements: Acknowledgements,
    ) {
        if !acknowledgements.0.is_empty() {
            self.unsent.entry((partition, Some(expiry))).or_default().0.extend(acknowledgements.0);
        }
    }

    /// Takes the acknowledgements for the next request: for each partition, those whose locks expire first.
    pub(super) fn take(&mut self) -> Outgoing {
        let mut previous = None;
        let first =
            self.unsent.extract_if(.., |(partition, _), _| previous.replace(*partition) != Some(*partition));
        first.map(|((partition, expiry), acknowledgements)| (partition, (expiry, acknowledgements))).collect()
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Removes the expired locks, and returns whether any unacknowledged record is still locked.
    pub(super) fn holds_any(&mut self, now: Instant) -> bool {
        self.held.retain(|_, held| now < held.lock.expiry);
        !self.held.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOBS: Partition = (uuid::Uuid::nil(), 0);
    const LOCK: Duration = Duration::from_secs(30);

    fn acquire(locks: &mut Locks, offset: i64, now: Instant) -> Token {
        locks.acquired(
            JOBS,
            offset,
            Lock { acquired_at: now, expiry: now + LOCK, is_renewable: true, duration: LOCK },
            offset > 1,
        )
    }

    #[test]
    fn record_is_not_started_if_its_lock_has_expired_or_belongs_to_a_later_delivery() {
        let now = Instant::now();
        let mut locks = Locks::default();
        let earlier = acquire(&mut locks, 0, now);
        let token = acquire(&mut locks, 0, now);

        assert!(!locks.start(JOBS, 0, &earlier, now));
        assert!(!locks.start(JOBS, 0, &token, now + LOCK));
        assert!(locks.start(JOBS, 0, &token, now));
    }

    #[test]
    fn record_that_is_not_started_in_time_is_released_if_it_may_be() {
        let start = Instant::now();
        let mut locks = Locks::default();
        let tokens = [1, 2, 3].map(|offset| acquire(&mut locks, offset, start));
        locks.start(JOBS, 2, &tokens[1], start);

        assert_eq!(locks.next_timer(), Some(start + MAX_WAIT));
        locks.release_waiting(start + MAX_WAIT);
        assert_eq!(Vec::from_iter(locks.take()[&JOBS].1.0.keys()), [&3]);
        assert!(!locks.start(JOBS, 3, &tokens[2], start + MAX_WAIT));
    }

    #[test]
    fn lock_is_renewed_until_its_record_is_dropped_or_stuck() {
        let start = Instant::now();
        let mut locks = Locks::default();
        let token = acquire(&mut locks, 0, start);
        drop(acquire(&mut locks, 1, start));
        locks.start(JOBS, 0, &token, start);

        let now = locks.next_timer().unwrap();
        assert_eq!(locks.stop_renewing(LOCK, now), []);
        let (_, renewals) = &locks.due_renewals(now)[&JOBS];
        assert_eq!(Vec::from_iter(renewals.0.keys()), [&0]);

        locks.renewed(JOBS, renewals, true, now);
        assert_eq!(locks.next_timer(), Some(start + LOCK));
        assert_eq!(locks.stop_renewing(LOCK, start + LOCK), [(JOBS, 0)]);
        assert_eq!(locks.next_timer(), None);
    }
}
