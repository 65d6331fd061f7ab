//! Delivers records to an application that marks each one as processed, and decides what it may commit.
//!
//! Each assigned partition has its own buffer and [`Window`], so a slow partition holds up no other. Records
//! are taken under the state's lock, one at a time, so the state always knows which ones are in progress.
//!
//! Invariant: a partition is handed back to the group only when none of its records is in progress, unless
//! it is lost anyway, or that has taken `max.poll.interval.ms`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::Notify;

use super::{Effect, Job, State};
use crate::consumer::buffer::Buffered;
use crate::consumer::window::Window;
use crate::partition::TopicPartition;
use crate::records::Received;

/// How the application receives its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::consumer) enum Delivery {
    /// From all partitions through one call.
    Merged,
    ByPartition,
}

/// One assignment of a partition. It becomes void when the partition is revoked or lost.
#[derive(Debug, Clone)]
pub(in crate::consumer) struct Lease {
    pub(in crate::consumer) partition: Arc<TopicPartition>,
    id: u64,
}

/// Identifies a delivered record.
#[derive(Debug)]
pub(in crate::consumer) struct Ticket {
    lease: Lease,
    number: u64,
}

/// The partition of a stream has been revoked or lost, or the consumer has ended.
#[derive(Debug)]
pub(in crate::consumer) struct Ended;

#[derive(Debug)]
pub(super) struct Tracking {
    delivery: Delivery,
    partitions: BTreeMap<TopicPartition, Tracked>,
    /// The partitions that may have something for the application: a record, or else a new stream.
    ready: VecDeque<Lease>,
    next_id: u64,
    /// When the earliest backoff of a window ends.
    retry_at: Option<Instant>,
    revocation: Revocation,
}

/// The wait of a revocation for the records in progress. With cooperative rebalancing, the group itself sets
/// no limit for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Revocation {
    None,
    /// It has just begun, and has no deadline yet.
    Begun,
    Until(Instant),
    Overdue,
}

#[derive(Debug)]
struct Tracked {
    lease: Lease,
    chunks: VecDeque<Buffered>,
    window: Window,
    /// Whether it is in [`Tracking::ready`].
    is_ready: bool,
    /// Wakes the partition's stream, while the application has one.
    stream: Option<Arc<Notify>>,
    /// Set when the partition is about to be revoked. No further record is delivered.
    is_draining: bool,
}

impl Tracked {
    /// Lets the application look at this partition again.
    fn signal(&mut self, ready: &mut VecDeque<Lease>, effects: &mut Vec<Effect>) {
        if let Some(stream) = &self.stream {
            effects.push(Effect::WakeStream(stream.clone()));
        } else if !std::mem::replace(&mut self.is_ready, true) {
            ready.push_back(self.lease.clone());
            effects.push(Effect::Wake);
        }
    }
}

impl Tracking {
    fn get(&mut self, lease: &Lease) -> Option<&mut Tracked> {
        self.partitions.get_mut(&*lease.partition).filter(|tracked| tracked.lease.id == lease.id)
    }

    pub(super) fn window(&self, partition: &TopicPartition) -> Option<&Window> {
        self.partitions.get(partition).map(|tracked| &tracked.window)
    }

    /// Lets the application look at a partition again, for example after it was resumed.
    pub(super) fn signal(&mut self, partition: &TopicPartition, effects: &mut Vec<Effect>) {
        if let Some(tracked) = self.partitions.get_mut(partition) {
            tracked.signal(&mut self.ready, effects);
        }
    }

    pub(super) fn push(&mut self, buffered: Buffered, effects: &mut Vec<Effect>) {
        if let Some(tracked) = self.partitions.get_mut(&*buffered.requested.partition) {
            // After a seek, the earlier chunks are stale. They must not pile up while nothing is taken.
            tracked
                .chunks
                .retain(|earlier| earlier.requested.position_version == buffered.requested.position_version);
            tracked.chunks.push_back(buffered);
            tracked.signal(&mut self.ready, effects);
        }
    }

    /// Stops delivering the records of these partitions. Returns whether none of them is in progress.
    fn drain(&mut self, partitions: &BTreeSet<TopicPartition>, effects: &mut Vec<Effect>) -> bool {
        let mut is_idle = true;
        for partition in partitions {
            let Some(tracked) = self.partitions.get_mut(partition) else { continue };
            if !std::mem::replace(&mut tracked.is_draining, true) {
                effects.extend(tracked.stream.clone().map(Effect::WakeStream));
            }
            is_idle &= tracked.window.in_progress() == 0;
        }
        is_idle
    }

    /// Stops delivering the records of these partitions. Returns whether they can be revoked now.
    pub(super) fn may_revoke(
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let is_idle = self.drain(partitions, effects);
        if !is_idle && self.revocation == Revocation::None {
            self.revocation = Revocation::Begun;
        }
        is_idle || self.revocation == Revocation::Overdue
    }

    /// Sets the deadline of a revocation that has just begun.
    pub(super) fn limit_revocation(
        &mut self,
        deadline: impl FnOnce() -> Option<Instant>,
        effects: &mut Vec<Effect>,
    ) {
        if self.revocation == Revocation::Begun
            && let Some(deadline) = deadline()
        {
            self.revocation = Revocation::Until(deadline);
            effects.push(Effect::Run(Job::Reschedule));
        }
    }

    /// When to call [`Tracking::tick`].
    pub(super) fn next_timer(&self) -> Option<Instant> {
        match self.revocation {
            Revocation::Until(deadline) => Some(self.retry_at.map_or(deadline, |at| at.min(deadline))),
            _ => self.retry_at,
        }
    }

    /// Ends the waits and backoffs that have elapsed.
    pub(super) fn tick(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if matches!(self.revocation, Revocation::Until(deadline) if deadline <= now) {
            tracing::warn!(
                "revoking partitions whose records are still in progress after max.poll.interval.ms"
            );
            self.revocation = Revocation::Overdue;
            effects.push(Effect::Wake);
        }
        if self.retry_at.is_none_or(|at| now < at) {
            return;
        }

        for tracked in self.partitions.values_mut() {
            if tracked.window.not_before.take_if(|at| *at <= now).is_some() {
                tracked.signal(&mut self.ready, effects);
            }
        }
        self.retry_at = self.partitions.values().filter_map(|tracked| tracked.window.not_before).min();
    }

    fn back_off_until(&mut self, at: Instant, effects: &mut Vec<Effect>) {
        if self.retry_at.is_none_or(|earliest| at < earliest) {
            self.retry_at = Some(at);
            effects.push(Effect::Run(Job::Reschedule));
        }
    }
}

impl State {
    /// From now on, a record counts as processed only when the application says so.
    pub(in crate::consumer) fn track(&mut self, delivery: Delivery) {
        let (partitions, ready) = (BTreeMap::new(), VecDeque::new());
        self.tracking = Some(Tracking {
            delivery,
            partitions,
            ready,
            next_id: 0,
            retry_at: None,
            revocation: Revocation::None,
        });
        self.progress.all_processed();
        self.positions.fetch_independently();
        self.track_assignment();

        for buffered in self.buffer.take_all() {
            self.buffer_chunk(buffered);
        }
    }

    /// Follows a change of the assignment, and ends the streams of the partitions that are gone.
    pub(super) fn track_assignment(&mut self) {
        let Some(tracking) = &mut self.tracking else { return };
        let is_assigned = |partition: &_| self.positions.is_assigned(partition) && !self.member.has_ended;

        if tracking
            .partitions
            .iter()
            .all(|(partition, tracked)| !tracked.is_draining || !is_assigned(partition))
        {
            tracking.revocation = Revocation::None;
        }

        let gone = tracking.partitions.extract_if(.., |partition, _| !is_assigned(partition));
        self.effects.extend(gone.filter_map(|(_, tracked)| tracked.stream).map(Effect::WakeStream));

        for partition in self.positions.assignment().filter(|partition| is_assigned(partition)) {
            tracking.next_id += 1;
            let new = || Tracked {
                lease: Lease { partition: Arc::new(partition.clone()), id: tracking.next_id },
                chunks: VecDeque::new(),
                window: Window::default(),
                is_ready: false,
                stream: None,
                is_draining: false,
            };
            let tracked = tracking.partitions.entry(partition.clone()).or_insert_with(new);
            tracked.signal(&mut tracking.ready, &mut self.effects);
        }
    }

    /// The next record of any partition. The partitions take turns.
    pub(in crate::consumer) fn take_any(&mut self) -> Option<(Ticket, Received)> {
        loop {
            let lease = self.tracking.as_mut()?.ready.pop_front()?;
            let taken = self.take(&lease).ok().flatten();

            let tracking = self.tracking.as_mut()?;
            if taken.is_some() {
                tracking.ready.push_back(lease);
                return taken;
            }
            if let Some(tracked) = tracking.get(&lease) {
                tracked.is_ready = false;
            }
        }
    }

    /// The next partition that needs a stream, and what wakes that stream.
    pub(in crate::consumer) fn open_stream(&mut self) -> Option<(Lease, Arc<Notify>)> {
        let tracking =
            self.tracking.as_mut().filter(|tracking| tracking.delivery == Delivery::ByPartition)?;
        loop {
            let lease = tracking.ready.pop_front()?;
            let Some(tracked) = tracking.get(&lease) else { continue };
            tracked.is_ready = false;
            if !tracked.is_draining && tracked.window.not_before.is_none() {
                return Some((lease, tracked.stream.insert(Arc::default()).clone()));
            }
        }
    }

    /// Records that the application has dropped a stream. If the partition is still assigned, it gets a new
    /// one after a backoff.
    pub(in crate::consumer) fn stream_dropped(&mut self, lease: &Lease, now: Instant) {
        let retry_at = now + self.client.config().retry_backoff;
        let Some(tracking) = &mut self.tracking else { return };
        let Some(tracked) = tracking.get(lease) else { return };

        (tracked.stream, tracked.window.not_before) = (None, Some(retry_at));
        tracking.back_off_until(retry_at, &mut self.effects);
    }

    /// The next record of one partition, if one may be delivered now.
    pub(in crate::consumer) fn take(&mut self, lease: &Lease) -> Result<Option<(Ticket, Received)>, Ended> {
        let (is_expelled, limit) = (self.is_expelled(), self.client.config().max_poll_records.max(1));
        let ticket = |number| Ticket { lease: lease.clone(), number };

        loop {
            let tracked = self.tracking.as_mut().and_then(|tracking| tracking.get(lease)).ok_or(Ended)?;
            if tracked.is_draining || is_expelled {
                return Err(Ended);
            }
            if tracked.window.not_before.is_some() || self.positions.is_held(&lease.partition) {
                return Ok(None);
            }

            // Dropped records come before new ones, which keeps the order for a worker that takes one at a
            // time.
            if let Some((number, record)) = tracked.window.redeliver() {
                return Ok(Some((ticket(number), record)));
            }
            if tracked.window.len() >= limit {
                return Ok(None);
            }

            // Skip the chunks that a seek or a truncation has made stale.
            let Some(mut buffered) = tracked.chunks.pop_front() else { return Ok(None) };
            let before = self.positions.position_and_epoch(&lease.partition);
            let Some(before) = before.filter(|_| self.positions.is_current(&buffered.requested)) else {
                continue;
            };

            let taken = buffered.next().map(|record| (ticket(tracked.window.deliver(before)), record));
            if let Some(buffered) = self.advance(buffered)
                && let Some(tracked) = self.tracking.as_mut().and_then(|tracking| tracking.get(lease))
            {
                tracked.chunks.push_front(buffered);
            }
            if taken.is_some() {
                return Ok(taken);
            }
        }
    }

    pub(in crate::consumer) fn processed(&mut self, ticket: &Ticket) {
        let limit = self.client.config().max_poll_records.max(1);
        let Some(tracking) = &mut self.tracking else { return };
        let Some(tracked) = tracking.get(&ticket.lease) else { return };

        let was_full = tracked.window.len() >= limit;
        tracked.window.processed(ticket.number);

        if tracked.is_draining && tracked.window.in_progress() == 0 {
            self.effects.push(Effect::Wake);
        } else if was_full && tracked.window.len() < limit {
            tracking.signal(&ticket.lease.partition, &mut self.effects);
        }
    }

    /// Records that the application has dropped a record without processing it.
    pub(in crate::consumer) fn dropped(&mut self, ticket: &Ticket, record: Received, now: Instant) {
        let retry_at = now + self.client.config().retry_backoff;
        let Some(tracking) = &mut self.tracking else { return };
        let Some(tracked) = tracking.get(&ticket.lease) else { return };

        if tracked.is_draining {
            self.effects.push(Effect::Wake);
        } else if tracked.window.not_before.is_none() {
            let (partition, offset) = (&ticket.lease.partition, record.offset);
            tracing::warn!(
                "{partition}: offset {offset} was not marked as processed, and will be delivered again"
            );
        }
        tracked.window.dropped(ticket.number, record, retry_at);
        tracking.back_off_until(retry_at, &mut self.effects);
    }

    /// Stops all deliveries, before the consumer closes. Returns whether no record is in progress.
    pub(in crate::consumer) fn drain_all(&mut self) -> bool {
        let all = self.assignment().cloned().collect();
        self.tracking.as_mut().is_none_or(|tracking| tracking.drain(&all, &mut self.effects))
    }
}
