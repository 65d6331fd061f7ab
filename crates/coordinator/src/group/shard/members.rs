//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup. This module
//! finds or creates the group, and passes the request to it.

use std::sync::Arc;

use protocol::ErrorCode;

use crate::runtime::write_error;

use super::super::classic::{
    ClassicGroup, JoinRequest, JoinResponse, LeaveRequest, LeaveResult, SyncRequest, SyncResponse, Token,
};
use super::super::records;
use super::{Cx, Shard, ShardResponse, Wait};
use crate::group::modern::MemberTimer;

impl Shard {
    /// JoinGroup. The response to `token` comes through `cx`, now or later.
    pub(in crate::group) fn join(
        &mut self,
        group_id: &str,
        request: JoinRequest,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        if self.is_consumer_group(group_id) {
            return self.join_consumers(group_id, request, token, cx);
        }

        if !self.groups.contains_key(group_id)
            && let Err(error) = self.create(group_id, &request, cx)
        {
            return cx
                .responses
                .push((token, ShardResponse::Join(JoinResponse::error(request.member_id, error))));
        }

        self.with_group(group_id, cx, |group, now, settings, out| {
            group.join(request, token, now, settings, out)
        });
    }

    /// Creates an empty classic group, and writes its record at once. A new member is given an id and then
    /// joins again with it, so the group must still exist if the coordinator fails over in between.
    fn create(&mut self, group_id: &str, request: &JoinRequest, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let is_running = self.streams.get(group_id).is_some_and(|entry| !entry.group.is_empty());
        if is_running || self.shares.contains_key(group_id) {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        if !request.member_id.is_empty() {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        if !ClassicGroup::accepts_first(&request.protocol_type, &request.protocols) {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }

        let group = ClassicGroup::new(cx.now);

        // The new group replaces an empty consumer group or streams group with the same id.
        let mut entries = self.consumers.tombstones(group_id)?;
        entries.append(&mut self.streams.tombstones(group_id)?);
        entries.push(records::group(group_id, group.stored())?);
        self.append(&entries, cx).map_err(write_error)?;

        self.consumers.remove(group_id);
        self.streams.remove(group_id);
        self.groups.insert(group_id.into(), group);
        self.arm_retention(cx.now);
        Ok(())
    }

    /// SyncGroup. The response to `token` comes through `cx`, now or later.
    pub(in crate::group) fn sync(
        &mut self,
        group_id: &str,
        request: SyncRequest,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        if self.is_consumer_group(group_id) {
            return self.sync_consumers(group_id, &request, token, cx);
        }
        if self.with_group(group_id, cx, |group, now, _, out| group.sync(request, token, now, out)).is_none()
        {
            cx.responses
                .push((token, ShardResponse::Sync(SyncResponse::error(ErrorCode::UNKNOWN_MEMBER_ID))));
        }
    }

    /// Heartbeat.
    pub(in crate::group) fn heartbeat(
        &mut self,
        group_id: &str,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
        cx: &mut Cx<'_>,
    ) -> ErrorCode {
        if self.is_consumer_group(group_id) {
            return self.heartbeat_consumers(group_id, member_id, instance_id, generation, cx);
        }
        let error = self.with_group(group_id, cx, |group, now, _, out| {
            group.heartbeat(member_id, instance_id, generation, now, out)
        });
        error.unwrap_or(ErrorCode::UNKNOWN_MEMBER_ID)
    }

    /// Removes members from a group of any type, as if their sessions had expired.
    pub(in crate::group) fn end_sessions(
        &mut self,
        group_id: &str,
        member_ids: &[String],
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Wait {
        for member_id in member_ids.iter().map(|id| Arc::from(id.as_str())) {
            // Check the group's type for each member, because removing one member can downgrade a consumer
            // group to a classic group.
            if self.is_modern(group_id) {
                self.member_expired(&group_id.into(), &member_id, MemberTimer::Session, cx);
            } else {
                // Remove the member as if it had sent LeaveGroup. Firing its session timer would have no
                // effect while its request is parked.
                self.leave(group_id, vec![LeaveRequest { member_id, instance_id: None }], cx);
            }
        }

        self.wait_committed(token, cx)
    }

    /// Removes members, with one result each.
    pub(in crate::group) fn leave(
        &mut self,
        group_id: &str,
        requests: Vec<LeaveRequest>,
        cx: &mut Cx<'_>,
    ) -> Vec<LeaveResult> {
        if self.is_consumer_group(group_id) {
            return self.leave_consumers(group_id, requests, cx);
        }
        if !self.groups.contains_key(group_id) {
            let error = ErrorCode::UNKNOWN_MEMBER_ID;
            let unknown =
                |LeaveRequest { member_id, instance_id }| LeaveResult { member_id, instance_id, error };
            return requests.into_iter().map(unknown).collect();
        }
        self.with_group(group_id, cx, |group, now, settings, out| group.leave(requests, now, settings, out))
            .unwrap_or_default()
    }
}
