//! Delivers records to an application that marks each one as processed, and decides what it may commit.
//!
//! Each assigned partition has its own buffer and [`Window`], so a slow partition holds up no other. Records
//! are taken under the state's lock, one at a time, so the state always knows which ones are in progress.
//!
//! Invariants:
//! - A partition is handed back to the group only when none of its records is in progress, unless it is lost
//!   anyway, or that has taken `max.poll.interval.ms`.
//! - The unprocessed records of all partitions together have a limit. Beyond it, a partition delivers only
//!   up to its own share of that limit, so that one that hangs cannot stop the others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Effect, Job};
use crate::config::Config;
use crate::consumer::buffer::Buffered;
use crate::consumer::positions::{OffsetAndEpoch, Positions};
use crate::consumer::window::{Attempt, Load, Window};
use crate::error::Error;
use crate::partition::TopicPartition;
use crate::records::Received;

/// How the application receives its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::consumer) enum Delivery {
    /// From all partitions through one call.
    Merged,
    /// The same, but each partition has at most one record in progress.
    Ordered,
    ByPartition,
}

/// One assignment of a partition. It becomes void when the partition is revoked or lost.
#[derive(Debug)]
pub(in crate::consumer) struct Lease {
    pub(in crate::consumer) partition: TopicPartition,
    pub(in crate::consumer) ended: CancellationToken,
}

/// Identifies a delivered record.
#[derive(Debug)]
pub(in crate::consumer) struct Ticket {
    pub(in crate::consumer) lease: Arc<Lease>,
    pub(in crate::consumer) attempt: Attempt,
}

/// The partition of a stream has been revoked or lost, or the consumer has ended.
#[derive(Debug)]
pub(in crate::consumer) struct Ended;

/// What a partition can deliver next.
pub(super) enum Next {
    Nothing,
    /// A record that the application has dropped.
    Again(Ticket, Received),
    /// The next record of this chunk. The rest goes to [`Tracking::put_back`].
    From(Buffered),
}

#[derive(Debug)]
pub(super) struct Tracking {
    pub(super) delivery: Delivery,
    partitions: BTreeMap<TopicPartition, Tracked>,
    /// The partitions that may have something for the application: a record, or else a new stream.
    ready: VecDeque<Arc<Lease>>,
    /// The sum over all windows, and its limit.
    load: Load,
    limit: Load,
    /// The partitions that the limit has stopped.
    waiting: VecDeque<Arc<Lease>>,
    /// When the earliest backoff of a window ends.
    pub(super) retry_at: Option<Instant>,
}

#[derive(Debug)]
struct Tracked {
    lease: Arc<Lease>,
    _ends_lease: DropGuard,
    chunks: VecDeque<Buffered>,
    window: Window,
    /// Whether it is in [`Tracking::ready`].
    is_ready: bool,
    /// Whether it is in [`Tracking::waiting`].
    is_waiting: bool,
    /// Wakes the partition's stream, while the application has one.
    stream: Option<Arc<Notify>>,
    /// Set when the partition is about to be given up. No further record is delivered.
    drain: Option<Drain>,
}

/// The wait for a partition's records in progress. With cooperative rebalancing, the group itself sets no
/// limit for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Drain {
    Begun,
    Since(Instant),
    Overdue,
}

impl Tracked {
    fn new(partition: &TopicPartition) -> Self {
        let ended = CancellationToken::new();
        Self {
            _ends_lease: ended.clone().drop_guard(),
            lease: Arc::new(Lease { partition: partition.clone(), ended }),
            chunks: VecDeque::new(),
            window: Window::default(),
            is_ready: false,
            is_waiting: false,
            stream: None,
            drain: None,
        }
    }

    /// Lets the application look at this partition again.
    fn signal(&mut self, ready: &mut VecDeque<Arc<Lease>>, effects: &mut Vec<Effect>) {
        if let Some(stream) = &self.stream {
            effects.push(Effect::WakeStream(stream.clone()));
        } else if !std::mem::replace(&mut self.is_ready, true) {
            ready.push_back(self.lease.clone());
            effects.push(Effect::Wake);
        }
    }

    /// Changes the window, and keeps the `total` load up to date.
    fn change_window<T>(&mut self, total: &mut Load, change: impl FnOnce(&mut Window) -> T) -> T {
        total.subtract(self.window.load());
        let result = change(&mut self.window);
        total.add(self.window.load());
        result
    }
}

/// The partition of a lease that is not void.
fn leased<'a>(
    partitions: &'a mut BTreeMap<TopicPartition, Tracked>,
    lease: &Arc<Lease>,
) -> Option<&'a mut Tracked> {
    partitions.get_mut(&lease.partition).filter(|tracked| Arc::ptr_eq(&tracked.lease, lease))
}

/// The assignment.
impl Tracking {
    pub(super) fn new(delivery: Delivery, config: &Config) -> Self {
        let bytes = usize::try_from(config.fetch_max_bytes).unwrap_or_default();
        Self {
            delivery,
            partitions: BTreeMap::new(),
            ready: VecDeque::new(),
            load: Load::default(),
            limit: Load { records: config.max_poll_records.max(1), bytes },
            waiting: VecDeque::new(),
            retry_at: None,
        }
    }

    pub(super) fn window(&self, partition: &TopicPartition) -> Option<&Window> {
        self.partitions.get(partition).map(|tracked| &tracked.window)
    }

    /// Follows a change of the assignment, and ends the streams of the partitions that are gone.
    pub(super) fn assign(&mut self, assignment: &BTreeSet<&TopicPartition>, effects: &mut Vec<Effect>) {
        for (_, gone) in self.partitions.extract_if(.., |partition, _| !assignment.contains(partition)) {
            self.load.subtract(gone.window.load());
            effects.extend(gone.stream.map(Effect::WakeStream));
        }

        for &partition in assignment {
            let tracked = self.partitions.entry(partition.clone()).or_insert_with(|| Tracked::new(partition));
            tracked.signal(&mut self.ready, effects);
        }
    }

    /// Tells the application to stop all work, because other members may own the partitions by now.
    pub(super) fn end_leases(&self) {
        self.partitions.values().for_each(|tracked| tracked.lease.ended.cancel());
    }

    /// Stops delivering the records of these partitions. Returns how many of them are worth waiting for.
    pub(super) fn drain<'a>(
        &mut self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        effects: &mut Vec<Effect>,
    ) -> usize {
        let mut in_progress = 0;
        for partition in partitions {
            let Some(tracked) = self.partitions.get_mut(partition) else { continue };
            if tracked.drain.is_none() {
                tracked.drain = Some(Drain::Begun);
                effects.extend(tracked.stream.clone().map(Effect::WakeStream));
            }
            if tracked.drain != Some(Drain::Overdue) {
                in_progress += tracked.window.in_progress();
            }
        }
        in_progress
    }

    /// Lets the application look at a partition again, for example after it was resumed.
    pub(super) fn signal(&mut self, partition: &TopicPartition, effects: &mut Vec<Effect>) {
        if let Some(tracked) = self.partitions.get_mut(partition) {
            tracked.signal(&mut self.ready, effects);
        }
    }

    /// Forgets the delivered records of a partition whose position has moved.
    pub(super) fn moved(&mut self, partition: &TopicPartition, effects: &mut Vec<Effect>) {
        if let Some(tracked) = self.partitions.get_mut(partition) {
            tracked.change_window(&mut self.load, Window::clear);
            tracked.signal(&mut self.ready, effects);
            self.signal_waiting(effects);
        }
    }
}

/// Deliveries.
impl Tracking {
    pub(super) fn push(&mut self, buffered: Buffered, effects: &mut Vec<Effect>) {
        if let Some(tracked) = self.partitions.get_mut(&*buffered.requested.partition) {
            // After a seek, the earlier chunks are stale. They must not pile up while nothing is taken.
            let version = buffered.requested.position_version;
            tracked.chunks.retain(|earlier| earlier.requested.position_version == version);
            tracked.chunks.push_back(buffered);
            tracked.signal(&mut self.ready, effects);
        }
    }

    pub(super) fn into_chunks(self) -> impl Iterator<Item = Buffered> {
        self.partitions.into_values().flat_map(|tracked| tracked.chunks)
    }

    /// Takes the partition whose turn it is. It gets another turn through [`Tracking::signal`].
    pub(super) fn next_ready(&mut self) -> Option<Arc<Lease>> {
        loop {
            let lease = self.ready.pop_front()?;
            if let Some(tracked) = leased(&mut self.partitions, &lease) {
                tracked.is_ready = false;
                return Some(lease);
            }
        }
    }

    /// The next partition that needs a stream, and what wakes that stream.
    pub(super) fn open_stream(&mut self) -> Option<(Arc<Lease>, Arc<Notify>)> {
        loop {
            let lease = self.next_ready()?;
            let tracked = leased(&mut self.partitions, &lease)?;
            if tracked.drain.is_none() && tracked.window.not_before.is_none() {
                return Some((lease, tracked.stream.insert(Arc::default()).clone()));
            }
        }
    }

    /// Records that the application has dropped a stream. If the partition is still assigned, it gets a new
    /// one at `retry_at`.
    pub(super) fn stream_dropped(
        &mut self,
        lease: &Arc<Lease>,
        retry_at: Instant,
        effects: &mut Vec<Effect>,
    ) {
        let Some(tracked) = leased(&mut self.partitions, lease) else { return };
        tracked.stream = None;
        tracked.window.not_before = tracked.window.not_before.max(Some(retry_at));
        self.back_off_until(retry_at, effects);
    }

    pub(super) fn next(&mut self, lease: &Arc<Lease>, is_paused: bool) -> Result<Next, Ended> {
        let share = self.limit.divided(self.partitions.len());
        let tracked = leased(&mut self.partitions, lease).filter(|tracked| tracked.drain.is_none());
        let tracked = tracked.ok_or(Ended)?;
        let window = &mut tracked.window;

        let is_busy = self.delivery == Delivery::Ordered && window.in_progress() > 0;
        if is_paused || is_busy || window.not_before.is_some() {
            return Ok(Next::Nothing);
        }

        // Dropped records come before new ones, which keeps the order for a worker that takes one at a time.
        if let Some((attempt, record)) = window.redeliver() {
            return Ok(Next::Again(Ticket { lease: lease.clone(), attempt }, record));
        }
        if window.len() >= self.limit.records {
            return Ok(Next::Nothing);
        }

        if !self.load.is_below(self.limit) && !window.load().is_below(share) {
            if !std::mem::replace(&mut tracked.is_waiting, true) {
                self.waiting.push_back(lease.clone());
            }
            return Ok(Next::Nothing);
        }
        Ok(tracked.chunks.pop_front().map_or(Next::Nothing, Next::From))
    }

    /// Records the first delivery of a record. `before` is the partition's position before it.
    pub(super) fn deliver(
        &mut self,
        lease: &Arc<Lease>,
        before: OffsetAndEpoch,
        record: &Received,
        now: Instant,
    ) -> Option<Ticket> {
        let tracked = leased(&mut self.partitions, lease)?;
        let attempt = tracked.change_window(&mut self.load, |window| window.deliver(before, record, now));
        Some(Ticket { lease: lease.clone(), attempt })
    }

    pub(super) fn put_back(&mut self, buffered: Buffered) {
        if let Some(tracked) = self.partitions.get_mut(&*buffered.requested.partition) {
            tracked.chunks.push_front(buffered);
        }
    }

    pub(super) fn processed(&mut self, ticket: &Ticket, effects: &mut Vec<Effect>) {
        let Some(tracked) = leased(&mut self.partitions, &ticket.lease) else { return };
        tracked.change_window(&mut self.load, |window| window.processed(ticket.attempt.number));

        match tracked.drain {
            Some(_) => effects.push(Effect::Wake),
            None => tracked.signal(&mut self.ready, effects),
        }
        self.signal_waiting(effects);
    }

    /// Records that the application has dropped a record without processing it.
    pub(super) fn dropped(
        &mut self,
        ticket: &Ticket,
        record: Received,
        retry_at: Instant,
        effects: &mut Vec<Effect>,
    ) {
        let Some(tracked) = leased(&mut self.partitions, &ticket.lease) else { return };
        let Ticket { lease, attempt } = ticket;
        let offset = record.offset;
        let is_news = tracked.window.not_before.is_none() && !lease.ended.is_cancelled();

        let is_kept = tracked.window.dropped(attempt.number, record, retry_at);
        if tracked.drain.is_some() {
            return effects.push(Effect::Wake);
        }
        if !is_kept {
            return tracked.signal(&mut self.ready, effects);
        }

        if is_news {
            tracing::warn!(
                "{}: offset {offset} was not marked as processed in attempt {}, and will be delivered again",
                lease.partition,
                attempt.count
            );
        }
        self.back_off_until(retry_at, effects);
    }

    /// Gives the room that has become free to the partition that has waited longest. It may not need it, so
    /// all get a turn once half of the room is free.
    fn signal_waiting(&mut self, effects: &mut Vec<Effect>) {
        let half = self.limit.divided(2);
        let turns = if self.load.is_below(half) { self.waiting.len() } else { self.waiting.len().min(1) };

        for lease in self.waiting.drain(..turns) {
            if let Some(tracked) = leased(&mut self.partitions, &lease) {
                tracked.is_waiting = false;
                tracked.signal(&mut self.ready, effects);
            }
        }
    }
}

/// Timers.
impl Tracking {
    fn back_off_until(&mut self, at: Instant, effects: &mut Vec<Effect>) {
        if self.retry_at.is_none_or(|earliest| at < earliest) {
            self.retry_at = Some(at);
            effects.push(Effect::Run(Job::Reschedule));
        }
    }

    /// Ends the backoffs that have elapsed.
    pub(super) fn tick(&mut self, now: Instant, effects: &mut Vec<Effect>) {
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

    /// Ends the drains that have taken `limit`, and returns an error for each record that has.
    pub(super) fn overdue(
        &mut self,
        positions: &Positions,
        limit: Duration,
        now: Instant,
        effects: &mut Vec<Effect>,
    ) -> Vec<Error> {
        let mut errors = Vec::new();
        for (partition, tracked) in &mut self.partitions {
            match tracked.drain {
                Some(Drain::Begun) => tracked.drain = Some(Drain::Since(now)),
                Some(Drain::Since(since)) if now.duration_since(since) >= limit => {
                    tracing::warn!("{partition}: its records in progress no longer delay its revocation");
                    tracked.drain = Some(Drain::Overdue);
                    effects.push(Effect::Wake);
                }
                _ => {}
            }

            let stuck = tracked.window.stuck(limit, positions.is_held(partition), now);
            errors.extend(stuck.map(|offset| Error::Stuck { partition: partition.clone(), offset, limit }));
        }
        errors
    }
}
