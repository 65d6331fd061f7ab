//! Share groups: the shard writes the records that their state machine returns, and then applies them.

use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::ShareGroupHeartbeatRequest;
use protocol::messages::share_group_describe_response::DescribedGroup;

use crate::runtime::{Now, Token};

use super::super::cluster_view::EventContext;
use super::super::share::{Change, Heartbeat, Settings, ShareGroup, View};
use super::super::{ClientContext, Partitions};
use super::memory::RecordSizes;
use super::modern::SHARE;
use super::{Cx, Shard, Wait};
use crate::group::modern::{ModernGroup, Rejected};

impl Shard {
    /// ShareGroupHeartbeat.
    pub(in crate::group) fn share_heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        client: ClientContext<'_>,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<(Heartbeat, Wait), Rejected> {
        let context = self.share_context(&request.group_id, cx.now);
        let (id, change) = match self.shares.get_key_value(request.group_id.as_str()) {
            Some((id, entry)) => (id.clone(), entry.group.heartbeat(request, client, &context.view())?),
            None => {
                // Create the group only if the sender is joining, and no group of another type has this id.
                let id: Arc<str> = request.group_id.as_str().into();
                if self.is_known(&id) || request.member_epoch != 0 {
                    return Err(self.no_group(&id, SHARE));
                }
                let change = ShareGroup::new(id.clone()).heartbeat(request, client, &context.view())?;
                (id, change)
            }
        };

        let member = request.member_id.as_str();
        let sizes = RecordSizes::of(&change.records);
        let beat = self.charged((&id, member, client), sizes, cx.now, |shard| {
            shard.write_change(|shard| &mut shard.shares, &id, change, cx)
        })?;
        Ok((beat, self.wait_for_write(self.shares.end_offset(&id), token, cx.now)))
    }

    /// Creates a share group without members, unless a group of any kind has the id.
    pub(in crate::group) fn create_share_group(
        &mut self,
        group_id: &str,
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        if !self.is_known(group_id)
            && let Some(end_offset) = self.write(vec![ShareGroup::new(group_id.into()).first_record()], cx)?
        {
            self.shares.written(group_id, end_offset);
        }
        Ok(())
    }

    /// Writes a change to a share group that does not come from a heartbeat. The response waits until the
    /// change is committed.
    pub(in crate::group) fn change_share_group<T>(
        &mut self,
        group_id: &str,
        change: impl FnOnce(&ShareGroup, &View<'_>) -> Result<Change<T>, ErrorCode>,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<(T, Wait), ErrorCode> {
        let context = self.share_context(group_id, cx.now);
        let (id, entry) = self.shares.get_key_value(group_id).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        let id = id.clone();
        let change = change(&entry.group, &context.view())?;

        let response = self.write_change(|shard| &mut shard.shares, &id, change, cx)?;
        Ok((response, self.wait_for_write(self.shares.end_offset(&id), token, cx.now)))
    }

    pub(super) fn share_context(&mut self, group_id: &str, now: Now) -> EventContext<Settings> {
        let seen = self.shares.snapshot(group_id, &self.cluster);
        EventContext { settings: seen.share_settings(group_id, self.config.share), seen, now }
    }
}

/// Read-only queries.
impl Shard {
    /// The group for ShareGroupDescribe. `None` if no share group has this id.
    pub(in crate::group) fn describe_share(&self, group_id: &str) -> Option<DescribedGroup> {
        Some(self.shares.get(group_id)?.group.describe(&self.cluster.snapshot().metadata.topics))
    }

    /// The partitions that a share group reads. Empty if no share group has this id.
    pub(in crate::group) fn share_partitions(&self, group_id: &str) -> Partitions {
        let group = self.shares.get(group_id).map(|entry| &entry.group);
        group.map(|group| group.states().initialized().clone()).unwrap_or_default()
    }
}
