//! The two ways in which a record becomes processed, and the switch between them.

use std::sync::Arc;
use std::time::Instant;

use tokio::sync::Notify;

use super::progress::Progress;
use super::tracking::{Delivery, Ended, Lease, Next, Ticket, Tracking};
use super::{Effect, State};
use crate::consumer::buffer::{Buffer, Buffered};
use crate::consumer::positions::{OffsetAndEpoch, Positions, SeekTarget};
use crate::partition::TopicPartition;
use crate::records::Received;
use crate::retry::backoff;

/// Where fetched records wait for the application, and how far it has processed them.
#[derive(Debug)]
pub(super) enum Processing {
    /// A record is processed when the application asks for another.
    InOrder { buffer: Buffer, progress: Progress },
    /// A record is processed when the application marks it.
    Marked(Tracking),
}

impl Processing {
    pub(super) fn in_order() -> Self {
        Self::InOrder { buffer: Buffer::default(), progress: Progress::default() }
    }

    /// The position before the oldest delivered record that is not processed, if there is one.
    pub(super) fn first_unprocessed(&self, partition: &TopicPartition) -> Option<OffsetAndEpoch> {
        match self {
            Self::InOrder { progress, .. } => progress.processed(partition),
            Self::Marked(tracking) => tracking.window(partition)?.start(),
        }
    }

    /// Stores a fetched chunk until the application reads it.
    pub(super) fn push(&mut self, buffered: Buffered, positions: &Positions, effects: &mut Vec<Effect>) {
        match self {
            Self::InOrder { buffer, .. } => {
                buffer.push(buffered, positions);
                effects.push(Effect::Wake);
            }
            Self::Marked(tracking) => tracking.push(buffered, effects),
        }
    }

    /// Takes back the rest of a chunk that is being read.
    pub(super) fn put_back(&mut self, buffered: Buffered, positions: &Positions) {
        match self {
            Self::InOrder { buffer, .. } => buffer.put_back(buffered, positions),
            Self::Marked(tracking) => tracking.put_back(buffered),
        }
    }

    /// Forgets the delivered records of a partition, because a seek has replaced its position.
    pub(super) fn moved(&mut self, partition: &TopicPartition, effects: &mut Vec<Effect>) {
        match self {
            Self::InOrder { progress, .. } => progress.retain(|other| other != partition),
            Self::Marked(tracking) => tracking.moved(partition, effects),
        }
    }
}

impl State {
    /// From now on, a record counts as processed only when the application marks it. The switch is a request
    /// for more records, so the earlier ones are processed.
    pub(in crate::consumer) fn require_marks(&mut self, delivery: Delivery) {
        let buffer = match &mut self.processing {
            Processing::InOrder { buffer, .. } => buffer,
            Processing::Marked(tracking) => return tracking.delivery = delivery,
        };
        let chunks = buffer.take_all();

        self.processing = Processing::Marked(Tracking::new(delivery, self.client.config()));
        self.positions.fetch_independently(true);
        self.follow_assignment();
        chunks.for_each(|buffered| self.processing.push(buffered, &self.positions, &mut self.effects));
    }

    /// Undoes [`State::require_marks`]. Each partition goes on at its oldest record that is not marked.
    pub(in crate::consumer) fn process_in_order(&mut self) {
        let starts =
            self.assignment().filter_map(|p| Some((p.clone(), self.processing.first_unprocessed(p)?)));
        for (partition, start) in Vec::from_iter(starts) {
            self.move_to(&partition, SeekTarget::Earlier(start));
        }

        if let Processing::Marked(tracking) = std::mem::replace(&mut self.processing, Processing::in_order())
        {
            for buffered in tracking.into_chunks().filter(|it| self.positions.is_current(&it.requested)) {
                self.processing.push(buffered, &self.positions, &mut self.effects);
            }
        }
        self.positions.fetch_independently(false);
        self.needs_plan = true;
    }

    /// Forgets the partitions that are no longer assigned, and prepares the new ones.
    pub(super) fn follow_assignment(&mut self) {
        match &mut self.processing {
            Processing::InOrder { progress, .. } => progress.retain(|p| self.positions.is_assigned(p)),
            Processing::Marked(tracking) => {
                let assignment = self.positions.assignment().filter(|_| !self.member.has_ended);
                tracking.assign(&assignment.collect(), &mut self.effects);
            }
        }
    }

    /// The next record of any partition. The partitions take turns.
    pub(in crate::consumer) fn take_any(&mut self, now: Instant) -> Option<(Ticket, Received)> {
        loop {
            let lease = self.tracking()?.next_ready()?;
            if let Ok(Some(taken)) = self.take(&lease, now) {
                // The application is awake, so it needs no effect.
                self.tracking()?.signal(&lease.partition, &mut Vec::new());
                return Some(taken);
            }
        }
    }

    /// The next record of one partition, if one may be delivered now.
    pub(in crate::consumer) fn take(
        &mut self,
        lease: &Arc<Lease>,
        now: Instant,
    ) -> Result<Option<(Ticket, Received)>, Ended> {
        if self.is_expelled() {
            return Err(Ended);
        }

        let is_paused = self.positions.is_held(&lease.partition);
        loop {
            let mut buffered = match self.tracking().ok_or(Ended)?.next(lease, is_paused)? {
                Next::Nothing => return Ok(None),
                Next::Again(ticket, record) => return Ok(Some((ticket, record))),
                Next::From(buffered) => buffered,
            };

            // Skip the chunks that a seek or a truncation has made stale.
            let before = self.positions.position_and_epoch(&lease.partition);
            let Some(before) = before.filter(|_| self.is_current(&buffered)) else { continue };

            let record = buffered.next();
            self.put_back(buffered);
            if let Some(record) = record {
                let ticket = self.tracking().and_then(|all| all.deliver(lease, before, &record, now));
                return Ok(Some((ticket.ok_or(Ended)?, record)));
            }
        }
    }

    /// The next partition that needs a stream, and what wakes that stream.
    pub(in crate::consumer) fn open_stream(&mut self) -> Option<(Arc<Lease>, Arc<Notify>)> {
        self.tracking()?.open_stream()
    }

    pub(in crate::consumer) fn stream_dropped(&mut self, lease: &Arc<Lease>, now: Instant) {
        let retry_at = now + self.client.config().retry_backoff;
        if let Processing::Marked(tracking) = &mut self.processing {
            tracking.stream_dropped(lease, retry_at, &mut self.effects);
        }
    }

    pub(in crate::consumer) fn processed(&mut self, ticket: &Ticket) {
        if let Processing::Marked(tracking) = &mut self.processing {
            tracking.processed(ticket, &mut self.effects);
        }
    }

    /// Records that the application has dropped a record without processing it.
    pub(in crate::consumer) fn dropped(&mut self, ticket: &Ticket, record: Received, now: Instant) {
        let retry_at = now + backoff(self.client.config(), ticket.attempt.count);
        if let Processing::Marked(tracking) = &mut self.processing {
            tracking.dropped(ticket, record, retry_at, &mut self.effects);
        }
    }

    /// Stops all deliveries, before the consumer closes. Returns the number of records in progress.
    pub(in crate::consumer) fn drain_all(&mut self) -> usize {
        match &mut self.processing {
            Processing::InOrder { .. } => 0,
            Processing::Marked(tracking) => tracking.drain(self.positions.assignment(), &mut self.effects),
        }
    }

    /// The tracking of an application that marks its records.
    fn tracking(&mut self) -> Option<&mut Tracking> {
        match &mut self.processing {
            Processing::InOrder { .. } => None,
            Processing::Marked(tracking) => Some(tracking),
        }
    }

    /// The progress of an application that does not mark its records.
    pub(super) fn progress(&mut self) -> Option<&mut Progress> {
        match &mut self.processing {
            Processing::InOrder { progress, .. } => Some(progress),
            Processing::Marked(_) => None,
        }
    }
}
