//! The methods of the group coordinator for streams groups.

use protocol::ErrorCode;
use protocol::messages::StreamsGroupHeartbeatRequest;
use protocol::messages::streams_group_describe_v1::DescribedGroup;

use crate::runtime::Reply;

use super::super::ClientContext;
use super::super::consumer::Refused;
use super::super::shard::STREAMS;
use super::super::streams::{Beat, IfMissing};
use super::GroupCoordinator;

impl GroupCoordinator {
    /// StreamsGroupHeartbeat. The caller has checked the form of the request. If it waits, the response names missing topics.
    pub fn streams_heartbeat(
        &self,
        client: ClientContext<'_>,
        request: &StreamsGroupHeartbeatRequest,
        if_missing: IfMissing,
    ) -> Reply<Result<Beat, Refused>> {
        self.member_heartbeat(&request.group_id, request.member_epoch, |shard, token, cx| {
            shard.streams_heartbeat((request, client), if_missing, token, cx)
        })
    }

    /// StreamsGroupDescribe, for one group. If no streams group has
    /// this id, it returns GROUP_ID_NOT_FOUND with Kafka's message.
    pub fn describe_streams(&self, group_id: &str) -> Result<DescribedGroup, (ErrorCode, Option<String>)> {
        self.describe_kind(group_id, STREAMS, |shard| shard.describe_streams(group_id))
    }
}
