//! Consumer groups of KIP-848: the shard writes the records that their state machine returns, and then applies them.
//!
//! A classic group becomes a consumer group when the first member of the newer protocol joins, and changes back when
//! the last one leaves. The records of such a change are one batch, so the group is never of both kinds, or of none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{GroupMetadataKey, OffsetsRecord};
use protocol::messages::consumer_group_describe_response::DescribedGroup;
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use crate::runtime::{Now, Token, write_error};

use super::super::classic::{JoinReply, JoinRequest, LeaveRequest, LeaveResult, SyncRequest, Timer};
use super::super::cluster_view::EventContext;
use super::super::consumer::{Change, ConsumerGroup, Matches, Settings, Upgrade, View};
use super::super::{ClientContext, classic, records};
use super::memory::RecordSizes;
use super::modern::CONSUMER;
use super::{Cx, Deferred, Shard, ShardResponse, ShardTimer, Wait};
use crate::group::modern::Refused;

/// The response to a heartbeat, and the patterns whose topics must be looked up.
pub(in crate::group) struct HeartbeatResult {
    pub(in crate::group) response: ConsumerGroupHeartbeatResponse,
    pub(in crate::group) look_up: BTreeSet<Arc<str>>,
}

impl Shard {
    /// ConsumerGroupHeartbeat.
    pub(in crate::group) fn consumer_heartbeat(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
        client: ClientContext<'_>,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<(HeartbeatResult, Wait), Refused> {
        let context = self.consumer_context(&request.group_id, cx.now);
        let view = context.view();
        let (id, first, mut change) = match self.consumers.get_key_value(request.group_id.as_str()) {
            Some((id, served)) => (id.clone(), Vec::new(), served.group.heartbeat(request, client, &view)?),
            None => {
                let id: Arc<str> = request.group_id.as_str().into();
                let Upgrade { group, records, alarms } = self.begin(&id, request.member_epoch == 0, &view)?;
                let mut change = group.heartbeat(request, client, &view)?;
                change.alarms.splice(0..0, alarms);
                (id, records, change)
            }
        };
        let look_up = change.look_up.clone();
        let (sender, sizes) = ((&*id, request.member_id.as_str(), client), RecordSizes::of(&change.records));
        change.records.splice(0..0, first);
        let response =
            self.charged(sender, sizes, cx.now, |shard| shard.write_consumer_change(&id, change, cx))?;
        let wait = self.wait_for_write(self.consumers.end_offset(&id), token, cx.now);
        Ok((HeartbeatResult { response, look_up }, wait))
    }

    /// The group for a member that joins: a new one, or one that was a classic group before.
    fn begin(&self, id: &Arc<str>, joins: bool, view: &View<'_>) -> Result<Upgrade, Refused> {
        if !joins || self.is_modern(id) {
            return Err(self.no_group(id, CONSUMER));
        }
        let classic = self.groups.get(id);
        let mut begun = match classic.filter(|classic| !classic.members.is_empty()) {
            Some(classic) => ConsumerGroup::from_classic(id.clone(), classic, view)?,
            None => ConsumerGroup::empty(id.clone()),
        };
        if classic.is_some() {
            let tombstone = OffsetsRecord::Group(GroupMetadataKey { group: id.to_string() }, None);
            begun.records.insert(0, tombstone);
        }
        Ok(begun)
    }

    /// The topics for the patterns of a group are known.
    pub(in crate::group) fn looked_up(
        &mut self,
        group_id: &str,
        found: BTreeMap<Arc<str>, Matches>,
        cx: &mut Cx<'_>,
    ) {
        let context = self.consumer_context(group_id, cx.now);
        let Some((id, served)) = self.consumers.get_key_value(group_id) else { return };
        let (id, change) = (id.clone(), served.group.looked_up(found, &context.view()));
        let soft = change.soft;
        if let Err(error) = self.write_consumer_change(&id, change, cx) {
            tracing::warn!(
                target: "minikafka_broker::group::shard::consumers",
                group = group_id,
                error = error.name(),
                "cannot write the topics that match a subscription pattern"
            );
            // The next heartbeat looks them up again.
            self.consumers.note(&id, soft);
        }
    }

    /// Writes the records of a change, applies them, and does what else follows. If the write fails, nothing changes.
    pub(super) fn write_consumer_change<T>(
        &mut self,
        id: &Arc<str>,
        change: Change<T>,
        cx: &mut Cx<'_>,
    ) -> Result<T, ErrorCode> {
        let Change { records, alarms, soft, look_up: _, classic, answer } = change;
        if !records.is_empty() {
            let entries: Result<Vec<_>, _> = records.iter().map(records::entry).collect();
            let mut entries = entries?;
            if let Some(classic) = &classic {
                entries.push(records::group(id, classic.stored_converted())?);
            }
            self.append(&entries, cx).map_err(write_error)?;
            self.end_classic(id, cx);
            records.into_iter().for_each(|record| self.apply(record));
            self.arm_retention(cx.now);
            self.consumers.written(id, self.end_offset);
        }
        self.consumers.note(id, soft);
        // The members of a group that changes its kind keep their memory: they are in the classic group before their timers stop.
        let is_classic = classic.map(|classic| self.groups.insert(id.clone(), *classic)).is_some();
        self.set_alarms(id, alarms, cx.now);
        if is_classic {
            self.with_group(id, cx, |group, now, settings, out| group.loaded(now, settings, out));
        }
        Ok(answer)
    }

    /// A classic group becomes a consumer group. Its members join again.
    fn end_classic(&mut self, id: &Arc<str>, cx: &mut Cx<'_>) {
        let Some(mut group) = self.groups.remove(id) else { return };
        let mut effects = Vec::new();
        group.unload(ErrorCode::REBALANCE_IN_PROGRESS, &mut effects);
        self.run(id, effects, cx);
        let sessions = group.members.keys().cloned().map(Timer::Session);
        for timer in sessions.chain([Timer::Join, Timer::Sync]) {
            self.timers.cancel(&ShardTimer::Group(id.clone(), timer));
        }
    }

    pub(super) fn consumer_context(&mut self, group_id: &str, now: Now) -> EventContext<Settings> {
        let seen = self.consumers.look(group_id, &self.cluster);
        EventContext { settings: seen.settings(group_id, self.config.consumer), seen, now }
    }
}

/// Requests of the classic protocol to a consumer group.
impl Shard {
    /// Whether a consumer group with members has this id.
    pub(super) fn is_consumer_group(&self, group_id: &str) -> bool {
        self.consumers.get(group_id).is_some_and(|served| !served.group.is_empty())
    }

    /// JoinGroup.
    pub(super) fn join_consumers(
        &mut self,
        group_id: &str,
        request: JoinRequest,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        let context = self.consumer_context(group_id, cx.now);
        let Some((id, served)) = self.consumers.get_key_value(group_id) else { return };
        let (id, group) = (id.clone(), &served.group);
        if context.settings.may_downgrade && group.is_last_replaced_by(&request) {
            match self.downgrade(&id, &request, &context.view(), cx) {
                Ok(()) if self.is_consumer_group(group_id) => self.join(group_id, request, token, cx),
                Ok(()) => {
                    // The member is already counted, so it also fits into a group that is full.
                    self.with_group(&id, cx, |group, now, settings, out| {
                        group.join(
                            request,
                            token,
                            now,
                            &classic::Settings { max_size: usize::MAX, ..*settings },
                            out,
                        );
                    });
                }
                Err(error) => {
                    cx.responses.push((token, ShardResponse::Join(JoinReply::error("".into(), error))))
                }
            }
            return;
        }
        match group.classic_join(&request, &context.view()) {
            Ok(change) => self.respond_after_commit(&id, Ok(change.map(ShardResponse::Join)), token, cx),
            // As in Apache Kafka, a refusal has no member id.
            Err(refused) => {
                cx.responses.push((token, ShardResponse::Join(JoinReply::error("".into(), refused.error))))
            }
        }
    }

    /// The last member of the newer protocol comes back as a classic one. It takes its own place under a passing id, and the
    /// group becomes a classic one. There it joins like any static member that has restarted, and so learns that it leads: only
    /// a leader looks for new partitions. In Apache Kafka, no member of such a group knows that it leads.
    fn downgrade(
        &mut self,
        id: &Arc<str>,
        request: &JoinRequest,
        view: &View<'_>,
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let passing =
            JoinRequest { new_member_id: format!("{}-0", request.new_member_id).into(), ..request.clone() };
        let Some(served) = self.consumers.get(id) else { return Ok(()) };
        let joined = served.group.classic_join(&passing, view).map_err(|refused| refused.error)?;
        self.write_consumer_change(id, joined, cx)?;
        let change =
            self.consumers.get(id).and_then(|served| served.group.led_by(&passing.new_member_id, view));
        change.map_or(Ok(()), |change| self.write_consumer_change(id, change, cx))
    }

    /// SyncGroup.
    pub(super) fn sync_consumers(
        &mut self,
        group_id: &str,
        request: &SyncRequest,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        let context = self.consumer_context(group_id, cx.now);
        let Some((id, served)) = self.consumers.get_key_value(group_id) else { return };
        let (id, synced) = (id.clone(), served.group.classic_sync(request, &context.view()));
        self.respond_after_commit(&id, synced.map(|change| change.map(ShardResponse::Sync)), token, cx);
    }

    /// Carries out a change. The response leaves when the records of the group are committed.
    fn respond_after_commit(
        &mut self,
        id: &Arc<str>,
        change: Result<Change<ShardResponse>, Refused>,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        let done = change
            .map_err(|refused| refused.error)
            .and_then(|change| self.write_consumer_change(id, change, cx));
        let end_offset = self.consumers.end_offset(id).unwrap_or(0);
        match done {
            Ok(answer) if end_offset > self.high_watermark => {
                let written = super::Written { end_offset, ..self.written(cx.now) };
                self.defer(Deferred::Response(token, Box::new(answer)), written);
            }
            Ok(answer) => cx.responses.push((token, answer)),
            Err(error) => cx.responses.push((token, ShardResponse::Done(Err(error)))),
        }
    }

    /// Heartbeat.
    pub(super) fn heartbeat_consumers(
        &mut self,
        group_id: &str,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
        cx: &mut Cx<'_>,
    ) -> ErrorCode {
        let Some((id, served)) = self.consumers.get_key_value(group_id) else {
            return ErrorCode::UNKNOWN_MEMBER_ID;
        };
        let (id, beat) = (id.clone(), served.group.classic_heartbeat(member_id, instance_id, generation));
        let beat = beat.map_err(|refused| refused.error);
        beat.and_then(|change| self.write_consumer_change(&id, change, cx)).unwrap_or_else(|error| error)
    }

    /// LeaveGroup, with one result for each member.
    pub(super) fn leave_consumers(
        &mut self,
        group_id: &str,
        requests: Vec<LeaveRequest>,
        cx: &mut Cx<'_>,
    ) -> Vec<LeaveResult> {
        let context = self.consumer_context(group_id, cx.now);
        let Some((id, served)) = self.consumers.get_key_value(group_id) else { return Vec::new() };
        let (id, change) = (id.clone(), served.group.classic_leave(requests, &context.view()));
        let results = change.answer.clone();
        self.write_consumer_change(&id, change, cx).unwrap_or_else(|error| {
            results.into_iter().map(|result| LeaveResult { error, ..result }).collect()
        })
    }
}

/// What administrators and consumers ask.
impl Shard {
    /// The group for ConsumerGroupDescribe. `None` if no consumer group has this id.
    pub(in crate::group) fn describe_consumer(&self, group_id: &str) -> Option<DescribedGroup> {
        let served = self.consumers.get(group_id)?;
        Some(served.group.describe(self.config.consumer.assignor, &self.cluster.look().metadata.topics))
    }

    /// Whether this sender may read the offsets of a group.
    pub(in crate::group) fn check_fetch(
        &self,
        group_id: &str,
        member_id: Option<&str>,
        epoch: i32,
    ) -> Result<(), ErrorCode> {
        if let Some(served) = self.streams.get(group_id) {
            return served.group.check_fetch(member_id, epoch);
        }
        self.consumers.get(group_id).map_or(Ok(()), |served| served.group.check_fetch(member_id, epoch))
    }
}
