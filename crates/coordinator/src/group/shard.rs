//! The groups and offsets of one partition of `__consumer_offsets`.
//!
//! Apart from appending to the log, the code is pure: time is an argument, a [`Token`] identifies a parked
//! request (one that is waiting for its response), and responses are returned through [`Cx`].
//!
//! Invariants:
//! - The state in memory matches the log's records up to `end_offset`.
//! - A response that depends on a record is sent only once `high_watermark` has passed the record. If the
//!   commit timeout expires first, the request fails.
//! - A read of one group never waits for the writes of another group.
//! - Every group that has offsets exists.

mod classic_groups;
mod clock_advances;
mod commits;
mod consumers;
mod expiry;
mod members;
mod memory;
mod modern;
mod observed;
mod shares;
mod streams;
#[cfg(test)]
pub(super) mod tests;
mod topic_ids;
mod transactions;
mod view;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::OffsetsRecord;
use protocol::wire::DecodeError;

use classic_groups::ClassicGroups;
pub(super) use commits::FetchRequest;
pub use commits::{CommitRequest, FetchedOffset, FetchedTopics, PartitionCommit};
use memory::Charges;
use modern::ModernGroups;
pub(super) use modern::{CLASSIC, CONSUMER, SHARE, STREAMS};
use observed::AssignedAt;
pub use view::{DescribedGroup, DescribedMember, GroupCounts, ListedGroup};

use crate::runtime::timers::Timers;
use crate::runtime::{
    self, Appended, DeletedTopics, Entry, Now, StoredRecord, Token, TransactionalBatch, write_error,
};

use super::classic::{AfterWrite, ClassicGroup, Effect, JoinResponse, Settings, SyncResponse, Timer};
use super::cluster_view::ClusterView;
use super::consumer::ConsumerGroup;
use super::member_memory::MemberMemory;
use super::modern::{MemberTimer, ModernGroup};
use super::observer::ChangeCause;
use super::offsets::Offsets;
use super::share::ShareGroup;
use super::streams::StreamsGroup;
use super::uncommitted::{Uncommitted, Written};
use super::{GroupConfig, Groups, records};
use topic_ids::WithoutId;
use transactions::PendingMarker;

/// The response to a parked request.
#[derive(Clone, Debug, PartialEq)]
pub enum ShardResponse {
    Join(JoinResponse),
    Sync(SyncResponse),
    /// The outcome of waiting for a write: the records are committed, or the write failed or timed out. An
    /// error has not yet been converted into the code for clients by [`write_error`].
    Done(Result<(), ErrorCode>),
}

impl From<ErrorCode> for ShardResponse {
    fn from(error: ErrorCode) -> Self {
        Self::Done(Err(error))
    }
}

/// The context of one call to a shard.
pub(super) type Cx<'a> = runtime::Cx<'a, ShardResponse>;

/// Whether the request was parked, so that the caller must wait for its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    No,
    Yes,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ShardTimer {
    Group(Arc<str>, Timer),
    /// A member's timer in a consumer, share or streams group: the group id and the member id.
    Member(Arc<str>, Arc<str>, MemberTimer),
    /// The commit timeout of a [`Deferred`].
    Deferred(DeferredId),
    /// The next check for expired offsets.
    Retention,
}

/// The high watermark to wait for, and a unique number.
type DeferredId = (i64, u64);

/// Work that waits for the high watermark.
#[derive(Debug)]
enum Deferred {
    /// Report the outcome of a write to a classic group.
    Group(Arc<str>, AfterWrite),
    /// Send [`ShardResponse::Done`].
    Done(Token),
    /// Send this response, or an error if the write times out.
    Response(Token, Box<ShardResponse>),
}

/// The groups and offsets of one partition. See the module's documentation.
pub struct Shard {
    config: Arc<GroupConfig>,
    cluster: Arc<ClusterView>,
    groups: ClassicGroups,
    consumers: ModernGroups<ConsumerGroup>,
    shares: ModernGroups<ShareGroup>,
    streams: ModernGroups<StreamsGroup>,
    charges: Charges,
    presence: clock_advances::Presence,
    assigned_at: AssignedAt,
    offsets: Offsets,
    /// The topics whose offsets must be checked, because the topic may have been deleted since they were
    /// committed. `None` means all topics, which is the case after a load.
    topics_to_check: Option<BTreeSet<Arc<str>>>,
    without_id: WithoutId,
    /// The changes to `offsets` that are not below the high watermark yet, and so can still be lost.
    uncommitted: Uncommitted,
    /// The transaction markers that are written but not committed yet.
    pending_markers: VecDeque<PendingMarker>,
    timers: Timers<ShardTimer>,
    deferred: BTreeMap<DeferredId, Deferred>,
    next_deferred: u64,
    end_offset: i64,
    high_watermark: i64,
    /// The log end offset at the time of the load. Until the high watermark reaches it, the shard does not
    /// know which of the loaded records are committed.
    loaded_end: i64,
}

impl runtime::Shard for Shard {
    type Shared = Groups;
    type Response = ShardResponse;
    const BASE_SEQUENCE: i32 = 0;

    fn new(shared: &Groups) -> Self {
        Self::with_config(shared.config.clone(), shared.cluster.clone(), shared.member_memory.clone())
    }

    fn replay(&mut self, record: StoredRecord<'_>) -> Result<(), DecodeError> {
        let StoredRecord { key, value, offset: record_offset, producer_id } = record;
        match OffsetsRecord::decode(key, value)? {
            OffsetsRecord::OffsetCommit(key, Some(value)) => {
                let group_id = self.get_or_create_simple_group(&key.group);
                let before = self.offsets.get(&group_id, &key.topic, key.partition);
                let offset = records::read_offset(value, record_offset, before);
                match producer_id {
                    None => drop(self.offsets.commit(&group_id, &key.topic, key.partition, offset)),
                    Some(id) => self.offsets.commit_pending(id, &group_id, &key.topic, key.partition, offset),
                }
            }
            OffsetsRecord::OffsetCommit(key, None) => {
                self.offsets.remove(&key.group, &key.topic, key.partition);
            }
            OffsetsRecord::Group(key, Some(value)) => {
                let mut group = ClassicGroup::from_stored(value);
                group.loaded_end = record_offset + 1;
                self.remove_other_types(&key.group, CLASSIC);
                self.groups.insert(key.group.into(), group);
            }
            other => self.apply(other),
        }
        Ok(())
    }

    fn replay_marker(&mut self, producer_id: i64, commit: bool) {
        self.offsets.end_transaction(producer_id, commit, i64::MAX);
    }

    fn loaded(&mut self, end_offset: i64, high_watermark: i64, cx: &mut Cx<'_>) {
        self.end_offset = end_offset;
        self.loaded_end = end_offset;
        self.high_watermark = high_watermark;

        // The previous leader's last records can still be truncated, so heartbeats must wait for them too.
        self.consumers.loaded(end_offset);
        self.shares.loaded(end_offset);
        self.streams.loaded(end_offset);

        // Restart the session timers of all members, so that they have time to find this coordinator.
        let ids: Vec<Arc<str>> = self.groups.keys().cloned().collect();
        for id in ids {
            self.with_group(&id, cx, |group, now, settings, out| group.loaded(now, settings, out));
        }
        self.start_sessions(cx.now);

        self.assignments_loaded();
        self.expire_aged_soon(cx);
        self.arm_retention(cx.now);
    }

    fn record_deleted(&mut self, topics: &DeletedTopics) {
        if let Some(topics_to_check) = &mut self.topics_to_check {
            topics_to_check.extend(topics.names.iter().filter(|name| self.offsets.has_topic(name)).cloned());
        }
    }

    fn drop_deleted_topics(&mut self, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        self.drop_stale_offsets(cx)?;
        self.write_topic_ids(cx)
    }

    fn shrink(&mut self) {
        self.timers.shrink();
        self.charges.shrink();
        self.groups.shrink();
        self.consumers.shrink();
        self.shares.shrink();
        self.streams.shrink();
        self.offsets.shrink();
    }

    fn unload(self, error: ErrorCode, responses: &mut Vec<(Token, ShardResponse)>) {
        for mut group in self.groups.into_groups() {
            let mut out = Vec::new();
            group.unload(error, &mut out);
            for effect in out {
                match effect {
                    Effect::Join(token, reply) => responses.push((token, ShardResponse::Join(reply))),
                    Effect::Sync(token, reply) => responses.push((token, ShardResponse::Sync(reply))),
                    Effect::Write(..) | Effect::SetTimer(..) | Effect::CancelTimer(_) => {}
                }
            }
        }

        for deferred in self.deferred.into_values() {
            if let Deferred::Done(token) | Deferred::Response(token, _) = deferred {
                responses.push((token, ShardResponse::Done(Err(error))));
            }
        }
    }

    fn next_timer_ms(&mut self) -> Option<i64> {
        self.timers.next_ms()
    }

    fn advance_to(&mut self, high_watermark: i64, cx: &mut Cx<'_>) {
        self.high_watermark = self.high_watermark.max(high_watermark);

        // Fire at most one member timer per call. Removing a member from a large group is slow, and many
        // sessions may expire together. The runtime calls again for the remaining timers, and requests get
        // the lock in between.
        let mut has_removed = false;
        loop {
            self.uncommitted.forget_below(self.high_watermark);
            self.apply_committed_markers();

            // Complete the committed writes before firing timers, so that a write that has committed is not
            // reported as timed out.
            if let Some(first) = self.deferred.first_entry()
                && first.key().0 <= self.high_watermark
            {
                let (id, deferred) = first.remove_entry();
                self.timers.cancel(&ShardTimer::Deferred(id));
                self.complete(deferred, Ok(()), cx);
            } else if !has_removed && let Some(timer) = self.timers.pop_due(cx.now.monotonic_ms) {
                // Postpone the timer if the control API has asked to keep members past their timeouts.
                if let Some(spared_ms) = self.spared_ms(&timer) {
                    self.timers.set(timer, cx.now.monotonic_ms + spared_ms);
                    continue;
                }
                has_removed = matches!(timer, ShardTimer::Member(..));
                self.fire(timer, cx);
            } else {
                return;
            }
        }
    }
}

impl Shard {
    pub(super) fn with_config(
        config: Arc<GroupConfig>,
        cluster: Arc<ClusterView>,
        memory: Arc<MemberMemory>,
    ) -> Self {
        Self {
            config,
            presence: clock_advances::Presence::new(&cluster),
            cluster,
            groups: ClassicGroups::default(),
            consumers: ModernGroups::default(),
            shares: ModernGroups::default(),
            streams: ModernGroups::default(),
            charges: Charges::new(memory),
            assigned_at: AssignedAt::default(),
            offsets: Offsets::default(),
            topics_to_check: None,
            without_id: WithoutId::new(),
            uncommitted: Uncommitted::default(),
            pending_markers: VecDeque::new(),
            timers: Timers::default(),
            deferred: BTreeMap::new(),
            next_deferred: 0,
            end_offset: 0,
            high_watermark: 0,
            loaded_end: 0,
        }
    }

    /// Applies a record in the log that changes a consumer, share or streams group, or deletes a classic
    /// group.
    fn apply(&mut self, record: OffsetsRecord) {
        match record {
            OffsetsRecord::Group(key, None) => drop(self.groups.remove(key.group.as_str())),
            other => {
                let (kind, created) = if ShareGroup::id_in(&other).is_some() {
                    (SHARE, self.shares.apply(other))
                } else if StreamsGroup::id_in(&other).is_some() {
                    (STREAMS, self.streams.apply(other))
                } else {
                    (CONSUMER, self.consumers.apply(other))
                };
                if let Some(id) = created {
                    self.remove_other_types(&id, kind);
                }
            }
        }
    }

    /// Removes the group that a new one of this type replaces. That is a classic group which was created only
    /// to hold offsets, or a deleted group whose tombstone was compacted away during the load.
    fn remove_other_types(&mut self, id: &str, kind: &str) {
        if kind != CLASSIC {
            self.groups.remove(id);
        }
        if kind != CONSUMER {
            self.consumers.remove(id);
        }
        if kind != SHARE {
            self.shares.remove(id);
        }
        if kind != STREAMS {
            self.streams.remove(id);
        }
    }

    fn fire(&mut self, timer: ShardTimer, cx: &mut Cx<'_>) {
        match timer {
            ShardTimer::Group(id, timer) => {
                let cause = match timer {
                    Timer::Session(_) => ChangeCause::SessionTimeout,
                    Timer::Join | Timer::Sync => ChangeCause::RebalanceTimeout,
                };
                self.observed(&id, cause, |shard| {
                    shard.with_group(&id, cx, |group, now, settings, out| {
                        group.expired(timer.clone(), now, settings, out)
                    })
                });
                if let Timer::Session(member) = timer {
                    self.release(&id, &member);
                }
            }
            ShardTimer::Member(id, member, timer) => {
                let cause = match timer {
                    MemberTimer::Session => ChangeCause::SessionTimeout,
                    _ => ChangeCause::RebalanceTimeout,
                };
                self.observed(&id, cause, |shard| shard.member_expired(&id, &member, timer, cx));
            }
            ShardTimer::Deferred(id) => {
                if let Some(deferred) = self.deferred.remove(&id) {
                    self.complete(deferred, Err(ErrorCode::REQUEST_TIMED_OUT), cx);
                }
            }
            ShardTimer::Retention => {
                self.expire(cx);
                self.arm_retention(cx.now);
            }
        }
    }

    /// Finishes deferred work once its write has committed or timed out.
    fn complete(&mut self, deferred: Deferred, outcome: Result<(), ErrorCode>, cx: &mut Cx<'_>) {
        match deferred {
            Deferred::Done(token) => cx.responses.push((token, ShardResponse::Done(outcome))),
            Deferred::Response(token, response) => {
                let response = outcome.map_or_else(ShardResponse::from, |()| *response);
                cx.responses.push((token, response));
            }
            Deferred::Group(id, after) => {
                let outcome = outcome.map_err(write_error);
                self.observed(&id, ChangeCause::AssignmentWrite, |shard| {
                    shard.with_group(&id, cx, |group, now, settings, out| {
                        group.written(after, outcome, now, settings, out);
                    })
                });
            }
        }
    }

    /// Passes an event to a classic group and runs its effects. `None` if the group does not exist.
    fn with_group<R>(
        &mut self,
        id: &str,
        cx: &mut Cx<'_>,
        event: impl FnOnce(&mut ClassicGroup, Now, &Settings, &mut Vec<Effect>) -> R,
    ) -> Option<R> {
        let id = &self.groups.get_key_value(id)?.0.clone();

        let settings = self.settings();
        let mut effects = Vec::new();
        let (before, result) =
            self.groups.change(id, |group| (group.state(), event(group, cx.now, &settings, &mut effects)))?;

        if !effects.is_empty() {
            self.run_effects(id, effects, cx);
        }

        if let Some(group) = self.groups.get(id).filter(|group| group.state() != before) {
            let from = before.name();
            let to = group.state().name();
            tracing::debug!(
                target: "minikafka_broker::group::shard",
                group = &**id,
                from,
                to,
                generation = group.generation,
                members = group.members.len()
            );
        }
        Some(result)
    }

    /// Runs the effects of a classic group in order, including any that they cause in turn.
    fn run_effects(&mut self, id: &Arc<str>, effects: Vec<Effect>, cx: &mut Cx<'_>) {
        let mut queue = VecDeque::from(effects);
        while let Some(effect) = queue.pop_front() {
            match effect {
                Effect::Join(token, reply) => cx.responses.push((token, ShardResponse::Join(reply))),
                Effect::Sync(token, reply) => self.respond_to_sync(id, token, reply, cx),
                Effect::SetTimer(timer, at) => self.timers.set(ShardTimer::Group(id.clone(), timer), at),
                Effect::CancelTimer(timer) => {
                    if let Timer::Session(member) = &timer {
                        self.release(id, member);
                    }
                    self.timers.cancel(&ShardTimer::Group(id.clone(), timer));
                }
                Effect::Write(stored, after) => {
                    let appended = records::group(id, stored).and_then(|entry| self.append(&[entry], cx));
                    let outcome = match appended {
                        Ok(appended) if appended.end_offset > self.high_watermark => {
                            let written = self.written(cx.now);
                            self.defer(Deferred::Group(id.clone(), after), written);
                            continue;
                        }
                        Ok(_) => Ok(()),
                        Err(error) => Err(write_error(error)),
                    };

                    // The write has already committed or failed, so the group gets the outcome at once.
                    let settings = self.settings();
                    let mut more = Vec::new();
                    self.groups
                        .change(id, |group| group.written(after, outcome, cx.now, &settings, &mut more));
                    queue.extend(more);
                }
            }
        }
    }

    /// Sends a classic group's SyncGroup response, but holds back a loaded assignment until it is committed.
    fn respond_to_sync(&mut self, id: &str, token: Token, reply: SyncResponse, cx: &mut Cx<'_>) {
        let end_offset = self.groups.get(id).map_or(0, |group| group.loaded_end);
        if reply.error == ErrorCode::NONE && end_offset > self.high_watermark {
            let written = Written { end_offset, ..self.written(cx.now) };
            self.defer(Deferred::Response(token, Box::new(ShardResponse::Sync(reply))), written);
        } else {
            cx.responses.push((token, ShardResponse::Sync(reply)));
        }
    }

    fn append(&mut self, entries: &[Entry], cx: &Cx<'_>) -> Result<Appended, ErrorCode> {
        let appended = cx.append(entries)?;
        self.record_append(appended);
        Ok(appended)
    }

    fn append_transactional(
        &mut self,
        batch: TransactionalBatch<'_>,
        cx: &Cx<'_>,
    ) -> Result<Appended, ErrorCode> {
        let appended = cx.log.append_transactional(cx.leader_epoch, batch, cx.now)?;
        self.record_append(appended);
        Ok(appended)
    }

    fn record_append(&mut self, appended: Appended) {
        self.end_offset = appended.end_offset;
        self.high_watermark = self.high_watermark.max(appended.high_watermark);
    }

    /// Defers `what` until the write is committed or its deadline passes.
    fn defer(&mut self, what: Deferred, written: Written) {
        let id = (written.end_offset, self.next_deferred);
        self.next_deferred += 1;
        self.timers.set(ShardTimer::Deferred(id), written.deadline_ms);
        self.deferred.insert(id, what);
    }

    /// The log end offset after the latest write, and the commit deadline for a write made at `now`.
    fn written(&self, now: Now) -> Written {
        Written { end_offset: self.end_offset, deadline_ms: now.monotonic_ms + self.config.commit_timeout_ms }
    }

    /// Parks a request until the latest write is committed, then sends it [`ShardResponse::Done`]. Returns
    /// `Wait::No` if the write is already committed.
    fn wait_committed(&mut self, token: Token, cx: &Cx<'_>) -> Wait {
        self.wait_for_write(None, token, cx.now)
    }

    fn settings(&self) -> Settings {
        Settings {
            initial_rebalance_delay_ms: i64::from(self.config.initial_rebalance_delay_ms),
            max_size: self.config.max_size,
        }
    }

    /// Returns the stored copy of a group's id, so that all copies share one allocation. If the group does
    /// not exist, creates a simple group: a classic group without members, which only holds offsets.
    fn get_or_create_simple_group(&mut self, group_id: &str) -> Arc<str> {
        if let Some((id, _)) = self.groups.get_key_value(group_id) {
            return id.clone();
        }
        if let Some((id, _)) = self.consumers.get_key_value(group_id) {
            return id.clone();
        }
        if let Some((id, _)) = self.shares.get_key_value(group_id) {
            return id.clone();
        }
        if let Some((id, _)) = self.streams.get_key_value(group_id) {
            return id.clone();
        }

        let id: Arc<str> = group_id.into();
        self.groups.insert(id.clone(), ClassicGroup::new(Now::default()));
        id
    }

    /// Starts the timer for the next check for expired offsets, unless it is already running. A shard with
    /// nothing to expire needs no timer.
    fn arm_retention(&mut self, now: Now) {
        let idle = self.groups.is_empty()
            && self.consumers.is_empty()
            && self.streams.is_empty()
            && self.offsets.is_empty();
        if !idle && !self.timers.is_set(&ShardTimer::Retention) {
            self.timers
                .set(ShardTimer::Retention, now.monotonic_ms + self.config.retention_check_interval_ms);
        }
    }
}
