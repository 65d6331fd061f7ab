//! All that a consumer knows: its assignment, positions, buffered records and commits. No IO.
//!
//! The application, the consumer's task and the fetchers change it under one lock, and it responds with
//! [`Effect`]s.
//!
//! # From fetch to commit
//!
//! 1. [`Positions`] orders a fetch. The response becomes a chunk, which waits in [`Processing`].
//! 2. The application receives a record. The position passes it, and [`Uncommitted`] notes which assignment it
//!    came from, in case a transaction commits or aborts it.
//! 3. The record becomes processed: in [`progress`] when the application asks for another, or in a window of
//!    [`tracking`] when it is marked.
//! 4. [`Commits`] sends the offset before the oldest unprocessed record, unless the coordinator has it already.
//!
//! # A revocation
//!
//! 1. The membership queues a [`GroupEvent`], and the application is woken.
//! 2. In [`State::between_records`], the partition's records are processed, or are waited for if they are marked.
//! 3. The partition leaves [`Positions`], which makes its chunks and requests stale.
//! 4. The task commits its offset and calls the listener. Only then does the membership give it to the group.
//!
//! Invariant: the group takes partitions away only in [`State::between_records`].

mod checks;
mod commits;
mod processing;
mod progress;
mod rebalances;
mod resets;
mod responses;
mod sources;
#[cfg(test)]
mod tests;
mod tracking;
mod transactions;

use std::any::Any;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::{Notify, oneshot};

use self::checks::Checks;
pub(super) use self::commits::Commit;
use self::commits::Commits;
use self::processing::Processing;
use self::rebalances::Member;
pub(super) use self::rebalances::{Callback, GroupEvent, RebalanceEvent};
use self::resets::Gaps;
pub(super) use self::tracking::{Delivery, Ended, Lease, Ticket};
use super::buffer::Buffered;
use super::positions::{FetchTarget, Positions, RequestedPartition, Requests, Reset, SeekTarget, Source};
use super::subscription::Subscription;
use super::uncommitted::Uncommitted;
use crate::admin::OffsetAt;
use crate::client::{Absent, Client};
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;

/// What the shell must do after a change.
#[derive(Debug)]
pub(super) enum Effect {
    /// The application has something to receive, or must come [between two records](State::between_records).
    Wake,
    /// The stream of one partition has something to receive, or has ended.
    WakeStream(Arc<Notify>),
    Fetch(Arc<Node>, Vec<FetchTarget>),
    Commit(Commit),
    SendCommand(Command),
    Run(Job),
}

/// A message from the state to the membership.
#[derive(Debug)]
pub(super) enum Command {
    Subscribe(Subscription),
    Released,
    /// A topic was created or deleted, so partition counts may have changed.
    Recount,
}

/// Work for the consumer's task.
#[derive(Debug)]
pub(super) enum Job {
    FetchCommitted(Vec<RequestedPartition>),
    ListOffsets(Vec<(RequestedPartition, OffsetAt)>),
    /// Waits for the commit of these new positions.
    AwaitStarts(Vec<(RequestedPartition, i64)>, oneshot::Receiver<Result<()>>),
    /// Looks up high watermarks, for the lag.
    FindEnds(Vec<TopicPartition>),
    /// Looks up the high watermarks of partitions that are read from followers.
    CompareFollowers(Vec<TopicPartition>),
    FindLeaders(Vec<String>, Absent),
    CreateTopics(BTreeSet<String>),
    Rebalance(Callback),
    /// [`State::next_timer`] has changed.
    Reschedule,
}

#[derive(Debug)]
pub(super) struct State {
    client: Client,
    positions: Positions,
    processing: Processing,
    pub(super) checks: Checks,
    uncommitted: Uncommitted,
    commits: Commits,
    member: Member,
    /// `None` if the partitions are assigned by hand.
    subscription: Option<Subscription>,
    /// Newly subscribed topics for which auto-creation has not been requested yet.
    to_create: BTreeSet<String>,
    /// Where the leader's log ends before a fetch offset: the offset and its epoch.
    truncations: Vec<(RequestedPartition, i64, i32)>,
    /// Errors for the application. One about a position is dropped if the application has moved that
    /// position.
    failures: VecDeque<(Option<RequestedPartition>, Error)>,
    gaps: Gaps,
    /// A panic of the listener, for the application to resume.
    panic: Option<Box<dyn Any + Send>>,
    /// False from an `assign` or a seek until the application receives, because further seeks may follow.
    is_reading: bool,
    needs_plan: bool,
    is_refreshing_metadata: bool,
    /// When the earliest retry backoff ends.
    retry_at: Option<Instant>,
    /// Changes whenever the assignment does.
    pub(super) assignment_version: u64,
    /// Whether the application uses transactions. Asking for a record then says nothing about the earlier ones.
    pub(super) is_transactional: bool,
    effects: Vec<Effect>,
}

impl State {
    pub(super) fn new(client: Client, now: Instant) -> Self {
        Self {
            positions: Positions::default(),
            processing: Processing::in_order(),
            checks: Checks::new(now),
            uncommitted: Uncommitted::default(),
            commits: Commits::new(client.config(), now),
            member: Member::default(),
            subscription: None,
            to_create: BTreeSet::new(),
            truncations: Vec::new(),
            failures: VecDeque::new(),
            gaps: Gaps::default(),
            panic: None,
            is_reading: false,
            needs_plan: false,
            is_refreshing_metadata: false,
            retry_at: None,
            assignment_version: 0,
            is_transactional: !client.config().transactional_id.is_empty(),
            effects: Vec::new(),
            client,
        }
    }

    /// Takes the effects of all changes so far, including the requests that have become due.
    pub(super) fn effects(&mut self, now: impl Fn() -> Instant) -> impl Iterator<Item = Effect> {
        if self.is_reading && std::mem::take(&mut self.needs_plan) {
            self.plan(now());
        }
        self.effects.drain(..)
    }

    pub(super) fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.positions.assignment()
    }

    pub(super) fn position(&self, partition: &TopicPartition) -> Option<i64> {
        self.positions.position(partition)
    }

    /// Whether a chunk is still valid. Another task may have moved its partition's position.
    pub(super) fn is_current(&self, buffered: &Buffered) -> bool {
        self.positions.is_current(&buffered.requested)
    }

    /// Makes the application look at the state before it takes another record.
    pub(super) fn wake(&mut self) {
        self.effects.push(Effect::Wake);
    }

    pub(super) fn seek(&mut self, partition: TopicPartition, mut target: SeekTarget) -> Result<()> {
        if let (true, SeekTarget::Offset(offset)) = (self.is_transactional, target) {
            match self.uncommitted.rewind(&partition, offset, self.positions.needs_committed(&partition)) {
                Some(offset) => target = SeekTarget::Offset(offset),
                None => return Ok(()),
            }
        }

        if !self.positions.is_assigned(&partition) {
            return Err(Error::NotAssigned(partition));
        }
        self.move_to(&partition, target);
        Ok(())
    }

    fn move_to(&mut self, partition: &TopicPartition, target: SeekTarget) {
        self.positions.seek(partition, target);
        self.uncommitted.moved(partition, self.positions.position(partition));
        self.processing.moved(partition, &mut self.effects);
        self.is_reading = false;
    }

    pub(super) fn pause(&mut self, partition: TopicPartition, is_paused: bool) -> Result<()> {
        let version = self.positions.version();
        if !self.positions.pause(&partition, is_paused) {
            return Err(Error::NotAssigned(partition));
        }

        if !is_paused && version != self.positions.version() {
            self.needs_plan = true;
            if let Processing::Marked(tracking) = &mut self.processing {
                tracking.signal(&partition, &mut self.effects);
            }
        }
        Ok(())
    }

    /// Takes back the chunk that the application has been reading.
    pub(super) fn put_back(&mut self, buffered: Buffered) {
        if let Some(progress) = self.progress() {
            progress.take_back();
        }

        if self.is_current(&buffered)
            && let Some(rest) = self.advance(buffered)
        {
            self.processing.put_back(rest, &self.positions);
        }
    }

    /// Advances a partition's position to that of its chunk. Returns the chunk unless it has ended.
    fn advance(&mut self, mut buffered: Buffered) -> Option<Buffered> {
        let Buffered { requested, chunk, returned, end } = &mut buffered;
        self.needs_plan |= self.positions.passed(requested, chunk.reached(), end.is_some());
        if let Some(returned) = returned.take() {
            self.uncommitted.returned(&requested.partition, returned);
        }

        match end.take() {
            None => return Some(buffered),
            Some(Ok(())) => {}
            Some(Err(source)) => {
                // Stay at the unreadable record, so that only the application can decide to skip it.
                let partition = (*requested.partition).clone();
                let offset = chunk.position();
                self.positions.seek(&partition, SeekTarget::Offset(offset));
                self.is_reading = false;
                self.report(None, Error::Unreadable { partition, offset, source });
            }
        }
        None
    }

    /// Called when the application asks for a record, and so has processed all earlier ones. Applies what has
    /// waited for that, and returns the next error or chunk.
    pub(super) fn between_records(&mut self) -> Result<Option<Buffered>> {
        self.resume_panic();
        self.uncommitted.receives();
        self.all_processed();
        for (requested, offset, epoch) in std::mem::take(&mut self.truncations) {
            self.positions.truncate(&requested, offset, epoch);
            self.uncommitted.moved(&requested.partition, self.positions.position(&requested.partition));
            self.needs_plan = true;
        }
        self.apply_group_events();
        self.commit_if_due();

        if self.gaps.is_due() {
            self.take_gaps()?;
        }
        while let Some((requested, error)) = self.failures.pop_front() {
            if requested.is_none_or(|requested| self.positions.is_current(&requested)) {
                return Err(error);
            }
        }
        if self.member.has_ended {
            return Err(Error::Closed);
        }

        self.needs_plan |= !std::mem::replace(&mut self.is_reading, true);
        Ok(self.next_chunk())
    }

    /// The next chunk, unless something more urgent is waiting for the application.
    pub(super) fn next_chunk(&mut self) -> Option<Buffered> {
        let has_errors = self.gaps.is_due() || !self.failures.is_empty();
        let is_blocked = has_errors || !self.truncations.is_empty() || self.is_expelled();
        let Processing::InOrder { buffer, progress } = &mut self.processing else { return None };

        let buffered = if is_blocked { None } else { buffer.pop(&self.positions) }?;
        let position = self.positions.position_and_epoch(&buffered.requested.partition);
        progress.lend(&buffered.requested, position);
        Some(buffered)
    }

    /// Queues an error for the application, unless the same one is already waiting.
    pub(super) fn report(&mut self, requested: Option<&RequestedPartition>, error: Error) {
        self.failures.retain(|(requested, _)| {
            requested.as_ref().is_none_or(|requested| self.positions.is_current(requested))
        });
        let text = error.to_string();
        if self.failures.iter().all(|(_, queued)| queued.to_string() != text) {
            self.failures.push_back((requested.cloned(), error));
            self.effects.push(Effect::Wake);
        }
    }

    pub(super) fn listener_panicked(&mut self, panic: Box<dyn Any + Send>) {
        self.panic = Some(panic);
        self.end();
    }

    /// Passes a panic of the listener on to the application.
    pub(super) fn resume_panic(&mut self) {
        if let Some(panic) = self.panic.take() {
            std::panic::resume_unwind(panic);
        }
    }

    /// When to call [`State::tick`].
    pub(super) fn next_timer(&self) -> Instant {
        let redeliver_at = match &self.processing {
            Processing::InOrder { .. } => None,
            Processing::Marked(tracking) => tracking.retry_at,
        };
        let timers = [self.retry_at, self.commits.next_at, redeliver_at];
        timers.into_iter().flatten().fold(self.checks.next_at, Instant::min)
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.needs_plan |= self.retry_at.take_if(|at| *at <= now).is_some();
        if let Processing::Marked(tracking) = &mut self.processing {
            tracking.tick(now, &mut self.effects);
        }
        self.check_if_due(now);
        if self.commits.becomes_due(self.client.config(), now) {
            self.effects.push(Effect::Wake);
        }
    }

    /// Starts all offset lookups, fetches and metadata requests that are due.
    fn plan(&mut self, now: Instant) {
        if self.member.has_ended {
            return;
        }

        let metadata = self.client.metadata();
        let max_bytes = usize::try_from(self.client.config().fetch_max_bytes).unwrap_or_default();
        let requests = self.positions.due_requests(now, max_bytes, |partition, preferred_replica| {
            let (topic, is_stale) = metadata.last_known(&partition.topic, now)?;
            let known = topic.partition(partition.partition)?;
            let leader = metadata.node(known.leader?)?;
            let follower = preferred_replica.filter(|id| *id != leader.id).and_then(|id| metadata.node(id));
            let is_follower = follower.is_some();
            let node = follower.unwrap_or(leader);
            Some(Source { node, is_follower, epoch: known.leader_epoch, topic: topic.id, is_stale })
        });
        drop(metadata);
        let Requests { committed, list_offsets, starts, records, lost, replaced } = requests;

        self.effects.extend(records.into_values().map(|(node, targets)| Effect::Fetch(node, targets)));
        if !committed.is_empty() {
            self.effects.push(Effect::Run(Job::FetchCommitted(committed)));
        }
        if !list_offsets.is_empty() {
            self.effects.push(Effect::Run(Job::ListOffsets(list_offsets)));
        }
        if !starts.is_empty() {
            self.commit_starts(starts);
        }
        if !lost.is_empty() && !std::mem::replace(&mut self.is_refreshing_metadata, true) {
            self.effects.push(Effect::Run(Job::FindLeaders(Vec::from_iter(lost), self.absent())));
        }
        if !self.to_create.is_empty() {
            self.effects.push(Effect::Run(Job::CreateTopics(std::mem::take(&mut self.to_create))));
        }

        // The offsets of a deleted topic mean nothing in a new one with the same name.
        for requested in &replaced {
            self.commits.forget(&requested.partition);
            self.reset(requested, Reset::Recreated, now);
        }
        if !replaced.is_empty() {
            self.recount();
            return self.plan(now);
        }

        let retry_at = self.positions.next_retry_at();
        if std::mem::replace(&mut self.retry_at, retry_at) != retry_at {
            self.effects.push(Effect::Run(Job::Reschedule));
        }
    }

    /// Whether metadata requests should auto-create missing topics.
    fn absent(&self) -> Absent {
        let has_pattern = matches!(self.subscription, Some(Subscription::Pattern(_)));
        if self.client.config().allow_auto_create_topics && !has_pattern {
            Absent::IsCreated
        } else {
            Absent::Stays
        }
    }

    /// Tells the membership that a topic's partition count may have changed.
    pub(super) fn recount(&mut self) {
        if self.subscription.is_some() {
            self.effects.push(Effect::SendCommand(Command::Recount));
        }
    }

    /// Invalidates the topic's metadata, so that a new position gets the current topic id. With the old id of
    /// a recreated topic, the next refresh would reset the position again.
    fn invalidate_topic(&self, partition: &TopicPartition) {
        self.client.metadata().invalidate(&partition.topic);
    }
}
