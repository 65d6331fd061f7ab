//! The methods of the group coordinator for share groups.

use std::collections::BTreeSet;

use protocol::ErrorCode;
use protocol::messages::ShareGroupHeartbeatRequest;
use protocol::messages::share_group_describe_response::DescribedGroup;
use uuid::Uuid;

use crate::runtime::ResponseFuture;

use super::super::shard::SHARE;
use super::super::share::{Change, Heartbeat, ShareGroup, View};
use super::super::{ClientContext, Partitions};
use super::GroupCoordinator;
use crate::group::modern::Rejected;

impl GroupCoordinator {
    /// ShareGroupHeartbeat. The caller has validated the request.
    pub fn share_heartbeat(
        &self,
        client: ClientContext<'_>,
        request: &ShareGroupHeartbeatRequest,
    ) -> ResponseFuture<Result<Heartbeat, Rejected>> {
        self.member_heartbeat(&request.group_id, request.member_epoch, |shard, token, cx| {
            shard.share_heartbeat(request, client, token, cx)
        })
    }

    /// Records the result of asking the share coordinator to initialize the state of these partitions.
    /// `is_done` is true if it succeeded.
    pub fn share_states_begun(
        &self,
        group_id: &str,
        partitions: &Partitions,
        is_done: bool,
    ) -> ResponseFuture<Result<(), ErrorCode>> {
        self.change_share_group(group_id, |group, view| Ok(group.initialized(partitions, is_done, view)))
    }

    /// Records that the start offsets of an empty share group are about to be altered, and returns the new
    /// group epoch. As in Apache Kafka 4.2, the group is created if it does not exist.
    pub fn alter_share_offsets(
        &self,
        group_id: &str,
        partitions: &Partitions,
    ) -> ResponseFuture<Result<i32, ErrorCode>> {
        let alter = |group: &ShareGroup, view: &View<'_>| {
            check_empty(group)?;
            Ok(group.alter_offsets(partitions, view))
        };
        self.written(self.partition_for(group_id), |shard, token, cx| {
            shard.create_share_group(group_id, cx)?;
            shard.change_share_group(group_id, alter, token, cx)
        })
    }

    /// Records that the share state of an empty group is about to be deleted, for `topics` or, with `None`,
    /// for all topics. Returns the partitions whose state the share coordinator must delete.
    pub fn delete_share_states(
        &self,
        group_id: &str,
        topics: Option<&BTreeSet<Uuid>>,
    ) -> ResponseFuture<Result<Partitions, ErrorCode>> {
        self.change_share_group(group_id, |group, view| {
            check_empty(group)?;
            Ok(group.delete_states(topics, view))
        })
    }

    /// Records that the share state of these topics has been deleted.
    pub fn share_states_deleted(
        &self,
        group_id: &str,
        topics: &BTreeSet<Uuid>,
    ) -> ResponseFuture<Result<(), ErrorCode>> {
        self.change_share_group(group_id, |group, view| Ok(group.states_deleted(topics, view)))
    }

    fn change_share_group<T: Send + 'static>(
        &self,
        group_id: &str,
        change: impl FnOnce(&ShareGroup, &View<'_>) -> Result<Change<T>, ErrorCode>,
    ) -> ResponseFuture<Result<T, ErrorCode>> {
        self.written(self.partition_for(group_id), |shard, token, cx| {
            shard.change_share_group(group_id, change, token, cx)
        })
    }

    /// ShareGroupDescribe, for one group. If no share group has
    /// this id, it returns GROUP_ID_NOT_FOUND with Kafka's message.
    pub fn describe_share(&self, group_id: &str) -> Result<DescribedGroup, (ErrorCode, Option<String>)> {
        self.describe_kind(group_id, SHARE, |shard| shard.describe_share(group_id))
    }

    /// Whether a share group has this id.
    pub fn is_share_group(&self, group_id: &str) -> bool {
        self.with_id(group_id, |shard, _| shard.kind_of(group_id)) == Ok(Some(SHARE))
    }

    /// The partitions that a share group reads. Empty if no share group has this id.
    pub fn share_partitions(&self, group_id: &str) -> Result<Partitions, ErrorCode> {
        self.with_id(group_id, |shard, _| shard.share_partitions(group_id))
    }
}

fn check_empty(group: &ShareGroup) -> Result<(), ErrorCode> {
    if group.is_empty() { Ok(()) } else { Err(ErrorCode::NON_EMPTY_GROUP) }
}
