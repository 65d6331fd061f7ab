//! Consumer groups (KIP-848): the shard writes the records that their state machine returns, and then applies
//! them.
//!
//! A classic group is upgraded when the first member with the consumer protocol joins, and downgraded when
//! the last one leaves. Each conversion is a single batch, so the log always holds the group as exactly one
//! of the two types.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{GroupMetadataKey, OffsetsRecord};
use protocol::messages::consumer_group_describe_response::DescribedGroup;
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use crate::runtime::{Now, Token, write_error};

use super::super::classic::{JoinRequest, JoinResponse, LeaveRequest, LeaveResult, SyncRequest, Timer};
use super::super::cluster_view::EventContext;
use super::super::consumer::{Change, ConsumerGroup, Matches, Settings, Upgrade, View};
use super::super::{ClientContext, classic, records};
use super::memory::RecordSizes;
use super::modern::CONSUMER;
use super::{Cx, Deferred, Shard, ShardResponse, ShardTimer, Wait};
use crate::group::modern::Rejected;

/// The response to a heartbeat, and the subscription patterns that must be resolved.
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
    ) -> Result<(HeartbeatResult, Wait), Rejected> {
        let context = self.consumer_context(&request.group_id, cx.now);
        let view = context.view();
        let (id, creation_records, mut change) = match self.consumers.get_key_value(request.group_id.as_str())
        {
            Some((id, entry)) => (id.clone(), Vec::new(), entry.group.heartbeat(request, client, &view)?),
            None => {
                let id: Arc<str> = request.group_id.as_str().into();
                let Upgrade { group, records, timer_updates } =
                    self.create_or_upgrade(&id, request.member_epoch == 0, &view)?;
                let mut change = group.heartbeat(request, client, &view)?;
                change.timer_updates.splice(0..0, timer_updates);
                (id, records, change)
            }
        };

        // Measure the sender's own records first. The records that create or upgrade the group are added
        // afterwards, because they do not count against the sender's memory limit.
        let look_up = change.look_up.clone();
        let sender = (&*id, request.member_id.as_str(), client);
        let sizes = RecordSizes::of(&change.records);
        change.records.splice(0..0, creation_records);

        let response =
            self.charged(sender, sizes, cx.now, |shard| shard.write_consumer_change(&id, change, cx))?;
        let wait = self.wait_for_write(self.consumers.end_offset(&id), token, cx.now);
        Ok((HeartbeatResult { response, look_up }, wait))
    }

    /// Creates a consumer group for a joining member, or upgrades the classic group with this id.
    fn create_or_upgrade(&self, id: &Arc<str>, joins: bool, view: &View<'_>) -> Result<Upgrade, Rejected> {
        if !joins || self.is_modern(id) {
            return Err(self.no_group(id, CONSUMER));
        }

        let classic = self.groups.get(id);
        let mut upgrade = match classic.filter(|classic| !classic.members.is_empty()) {
            Some(classic) => ConsumerGroup::from_classic(id.clone(), classic, view)?,
            None => ConsumerGroup::empty(id.clone()),
        };

        // Delete the classic group in the same batch that creates the consumer group.
        if classic.is_some() {
            let tombstone = OffsetsRecord::Group(GroupMetadataKey { group: id.to_string() }, None);
            upgrade.records.insert(0, tombstone);
        }
        Ok(upgrade)
    }

    /// Records the topics that match a group's subscription patterns.
    pub(in crate::group) fn patterns_resolved(
        &mut self,
        group_id: &str,
        found: BTreeMap<Arc<str>, Matches>,
        cx: &mut Cx<'_>,
    ) {
        let context = self.consumer_context(group_id, cx.now);
        let Some((id, entry)) = self.consumers.get_key_value(group_id) else { return };
        let id = id.clone();
        let change = entry.group.patterns_resolved(found, &context.view());

        let soft = change.soft;
        if let Err(error) = self.write_consumer_change(&id, change, cx) {
            tracing::warn!(
                target: "minikafka_broker::group::shard::consumers",
                group = group_id,
                error = error.name(),
                "cannot write the topics that match a subscription pattern"
            );
            // Store the in-memory state although the write failed. It marks the resolution as finished, so
            // that a later heartbeat resolves the patterns again.
            self.consumers.record(&id, soft);
        }
    }

    /// Writes and applies the records of a change, then updates the timers. If the write fails, nothing
    /// changes.
    pub(super) fn write_consumer_change<T>(
        &mut self,
        id: &Arc<str>,
        change: Change<T>,
        cx: &mut Cx<'_>,
    ) -> Result<T, ErrorCode> {
        let Change { records, timer_updates, soft, look_up: _, classic, response } = change;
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

        self.consumers.record(id, soft);
        // In a downgrade, insert the classic group before stopping the consumer group's timers. Stopping a
        // session timer releases the member's memory charge, unless the member is still found in a group.
        let is_classic = classic.is_some();
        if let Some(classic) = classic {
            self.groups.insert(id.clone(), *classic);
        }
        self.update_timers(id, timer_updates, cx.now);
        if is_classic {
            self.with_group(id, cx, |group, now, settings, out| group.loaded(now, settings, out));
        }
        Ok(response)
    }

    /// Removes a classic group that is being upgraded. Its parked requests get REBALANCE_IN_PROGRESS, so its
    /// members rejoin.
    fn end_classic(&mut self, id: &Arc<str>, cx: &mut Cx<'_>) {
        let Some(mut group) = self.groups.remove(id) else { return };
        let mut effects = Vec::new();
        group.unload(ErrorCode::REBALANCE_IN_PROGRESS, &mut effects);
        self.run_effects(id, effects, cx);

        let sessions = group.members.keys().cloned().map(Timer::Session);
        for timer in sessions.chain([Timer::Join, Timer::Sync]) {
            self.timers.cancel(&ShardTimer::Group(id.clone(), timer));
        }
    }

    pub(super) fn consumer_context(&mut self, group_id: &str, now: Now) -> EventContext<Settings> {
        let seen = self.consumers.snapshot(group_id, &self.cluster);
        EventContext { settings: seen.settings(group_id, self.config.consumer), seen, now }
    }
}

/// Requests of the classic protocol to a consumer group.
impl Shard {
    /// Whether a consumer group with members has this id.
    pub(super) fn is_consumer_group(&self, group_id: &str) -> bool {
        self.consumers.get(group_id).is_some_and(|entry| !entry.group.is_empty())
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
        let Some((id, entry)) = self.consumers.get_key_value(group_id) else { return };
        let id = id.clone();
        let group = &entry.group;

        // The group is downgraded if its last member with the consumer protocol restarts as a classic member.
        if context.settings.may_downgrade && group.is_last_replaced_by(&request) {
            match self.downgrade(&id, &request, &context.view(), cx) {
                // The group is too large for a classic group, so it was not downgraded.
                Ok(()) if self.is_consumer_group(group_id) => self.join(group_id, request, token, cx),
                Ok(()) => {
                    // The restarted member takes its own place in the group, so bypass the size limit.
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
                    cx.responses.push((token, ShardResponse::Join(JoinResponse::error("".into(), error))))
                }
            }
            return;
        }

        match group.classic_join(&request, &context.view()) {
            Ok(change) => self.respond_after_commit(&id, Ok(change.map(ShardResponse::Join)), token, cx),
            // As in Apache Kafka, an error response has no member id.
            Err(rejection) => cx
                .responses
                .push((token, ShardResponse::Join(JoinResponse::error("".into(), rejection.error)))),
        }
    }

    /// Downgrades a group whose last member with the consumer protocol has restarted as a classic static
    /// member.
    ///
    /// First, the member joins the consumer group under a temporary member id, which replaces its old id.
    /// Then the group is converted. Finally, the caller lets the member join the classic group like any
    /// restarted static member.
    ///
    /// The response to that last join tells the member that it is the leader. This matters because only the
    /// leader watches for new partitions. After such a downgrade in Apache Kafka, no member knows that it is
    /// the leader.
    fn downgrade(
        &mut self,
        id: &Arc<str>,
        request: &JoinRequest,
        view: &View<'_>,
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let interim =
            JoinRequest { new_member_id: format!("{}-0", request.new_member_id).into(), ..request.clone() };
        let Some(entry) = self.consumers.get(id) else { return Ok(()) };
        let joined = entry.group.classic_join(&interim, view).map_err(|rejection| rejection.error)?;
        self.write_consumer_change(id, joined, cx)?;

        let change =
            self.consumers.get(id).and_then(|entry| entry.group.led_by(&interim.new_member_id, view));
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
        let Some((id, entry)) = self.consumers.get_key_value(group_id) else { return };
        let id = id.clone();
        let synced = entry.group.classic_sync(request, &context.view());
        self.respond_after_commit(&id, synced.map(|change| change.map(ShardResponse::Sync)), token, cx);
    }

    /// Writes a change, and sends its response once the group's records are committed.
    fn respond_after_commit(
        &mut self,
        id: &Arc<str>,
        change: Result<Change<ShardResponse>, Rejected>,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        let done = change
            .map_err(|rejection| rejection.error)
            .and_then(|change| self.write_consumer_change(id, change, cx));

        let end_offset = self.consumers.end_offset(id).unwrap_or(0);
        match done {
            Ok(response) if end_offset > self.high_watermark => {
                let written = super::Written { end_offset, ..self.written(cx.now) };
                self.defer(Deferred::Response(token, Box::new(response)), written);
            }
            Ok(response) => cx.responses.push((token, response)),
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
        let context = self.consumer_context(group_id, cx.now);
        let Some((id, entry)) = self.consumers.get_key_value(group_id) else {
            return ErrorCode::UNKNOWN_MEMBER_ID;
        };
        let id = id.clone();
        let beat = entry
            .group
            .classic_heartbeat(member_id, instance_id, generation, &context.view())
            .map_err(|rejection| rejection.error);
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
        let Some((id, entry)) = self.consumers.get_key_value(group_id) else { return Vec::new() };
        let id = id.clone();
        let change = entry.group.classic_leave(requests, &context.view());

        // If the write fails, every member gets that error.
        let results = change.response.clone();
        self.write_consumer_change(&id, change, cx).unwrap_or_else(|error| {
            results.into_iter().map(|result| LeaveResult { error, ..result }).collect()
        })
    }
}

/// Read-only queries.
impl Shard {
    /// The group for ConsumerGroupDescribe. `None` if no consumer group has this id.
    pub(in crate::group) fn describe_consumer(&self, group_id: &str) -> Option<DescribedGroup> {
        let entry = self.consumers.get(group_id)?;
        Some(entry.group.describe(self.config.consumer.assignor, &self.cluster.snapshot().metadata.topics))
    }

    /// Whether this sender may read the offsets of a group.
    pub(in crate::group) fn check_fetch(
        &self,
        group_id: &str,
        member_id: Option<&str>,
        epoch: i32,
    ) -> Result<(), ErrorCode> {
        if let Some(entry) = self.streams.get(group_id) {
            return entry.group.check_fetch(member_id, epoch);
        }
        self.consumers.get(group_id).map_or(Ok(()), |entry| entry.group.check_fetch(member_id, epoch))
    }
}
