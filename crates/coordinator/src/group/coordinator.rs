//! The group coordinator's interface for the API handlers. The logic is in the [`shard`](super::shard), which
//! runs on the shared [`crate::runtime`].

mod shares;
#[cfg(test)]
mod tests;
mod topics;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use metadata::authorizer::{Access, Resource};
use net::tasks::blocking;
use protocol::ErrorCode;
use protocol::acl::Operation;
use protocol::messages::consumer_group_describe_response::DescribedGroup as DescribedConsumerGroup;
use protocol::messages::streams_group_describe::DescribedGroup as DescribedStreamsGroup;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, StreamsGroupHeartbeatRequest,
};

use crate::runtime::marker::TransactionMarker;
use crate::runtime::{Coordinator, ResponseFuture, Token, TopicLog, write_error};

use super::classic::{JoinRequest, JoinResponse, LeaveRequest, LeaveResult, SyncRequest, SyncResponse};
use super::cluster_view::ClusterView;
use super::consumer::look_up;
use super::member_memory::MemberMemory;
use super::modern::Rejected;
use super::observer::ChangeCause;
use super::offset_metrics::{SelectedOffsets, Selection};
use super::shard::{
    CLASSIC, CONSUMER, CommitRequest, Cx, DescribedGroup, FetchRequest, FetchedTopics, GroupCounts,
    ListedGroup, STREAMS, Shard, ShardResponse, Wait,
};
use super::{ClientContext, GroupConfig, Groups, IfMissing, StreamsHeartbeat, TopicLookup};

/// The delay before retrying a shard whose lock was unavailable.
const BUSY_RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// The coordinator of every group whose partition of `__consumer_offsets` this broker leads.
pub type GroupCoordinator = Coordinator<Shard>;

impl GroupCoordinator {
    /// Creates a coordinator that leads no partition yet. Its timers need the task [`Coordinator::run`].
    pub fn new(config: GroupConfig, log: Arc<dyn TopicLog>, topics: Arc<dyn TopicLookup>) -> Arc<Self> {
        let partitions = config.offsets_partitions;
        let codec = config.offsets_codec;
        let member_memory = MemberMemory::new(config.member_bytes);
        let cluster = Arc::new(ClusterView::new(topics));
        Self::start(Groups { config: Arc::new(config), member_memory, cluster }, log, partitions, codec)
    }

    /// The settings.
    pub fn config(&self) -> &GroupConfig {
        &self.shared.config
    }

    /// The topics that exist.
    pub fn topics(&self) -> &dyn TopicLookup {
        &*self.shared.cluster.topics
    }
}

/// Methods for the API handlers.
impl GroupCoordinator {
    /// JoinGroup. The caller has checked the group id and the session timeout.
    pub fn join(
        &self,
        group_id: &str,
        client: ClientContext<'_>,
        request: JoinRequest,
        reason: Option<&str>,
    ) -> ResponseFuture<JoinResponse> {
        let member_id = request.member_id.clone();
        let parked = self.parked(group_id, |shard, token, cx| {
            shard.observed(group_id, ChangeCause::Join(reason), |shard| {
                shard.charge_and_join((group_id, client), request, token, cx)
            })
        });
        parked.map(move |response| match response {
            ShardResponse::Join(reply) => reply,
            other => JoinResponse::error(member_id, other.error()),
        })
    }

    /// SyncGroup.
    pub fn sync(
        &self,
        group_id: &str,
        client: ClientContext<'_>,
        request: SyncRequest,
    ) -> ResponseFuture<SyncResponse> {
        let parked = self.parked(group_id, |shard, token, cx| {
            shard.observed(group_id, ChangeCause::AssignmentWrite, |shard| {
                shard.charge_and_sync((group_id, client), request, token, cx)
            })
        });
        parked.map(|response| match response {
            ShardResponse::Sync(reply) => reply,
            // The Java consumer does not retry this error in SyncGroup. As in Kafka 3.9, make it join again.
            ShardResponse::Done(Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)) => {
                SyncResponse::error(ErrorCode::REBALANCE_IN_PROGRESS)
            }
            other => SyncResponse::error(other.error()),
        })
    }

    /// Handles a Heartbeat. As in Apache Kafka, it succeeds while the group's partition of
    /// `__consumer_offsets` is still loading.
    pub fn heartbeat(
        &self,
        group_id: &str,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> ErrorCode {
        match self
            .with_id(group_id, |shard, cx| shard.heartbeat(group_id, member_id, instance_id, generation, cx))
        {
            Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS) => ErrorCode::NONE,
            Ok(error) | Err(error) => error,
        }
    }

    /// LeaveGroup, with one result per member.
    pub fn leave(
        &self,
        group_id: &str,
        members: Vec<LeaveRequest>,
        reason: Option<&str>,
    ) -> Result<Vec<LeaveResult>, ErrorCode> {
        self.with_id(group_id, |shard, cx| {
            shard.observed(group_id, ChangeCause::Leave(reason), |shard| shard.leave(group_id, members, cx))
        })
    }

    /// Expires the sessions of members, and responds once their removal is committed.
    pub fn end_sessions(
        &self,
        group_id: &str,
        member_ids: &[String],
    ) -> ResponseFuture<Result<(), ErrorCode>> {
        self.written(self.partition_for(group_id), |shard, token, cx| {
            let end = |shard: &mut Shard| shard.end_sessions(group_id, member_ids, token, cx);
            Ok(((), shard.observed(group_id, ChangeCause::ControlApi, end)))
        })
    }

    /// Starts a rebalance for the control API.
    pub fn rebalance(&self, group_id: &str) -> ResponseFuture<Result<(), ErrorCode>> {
        self.written(self.partition_for(group_id), |shard, token, cx| {
            let start = |shard: &mut Shard| shard.rebalance(group_id, token, cx);
            Ok(((), shard.observed(group_id, ChangeCause::ControlApi, start)?))
        })
    }

    /// ConsumerGroupHeartbeat. The caller has validated the request. A pattern matches only the topics that
    /// the client may describe.
    pub fn consumer_heartbeat(
        self: &Arc<Self>,
        (client, access): (ClientContext<'_>, &Access),
        request: &ConsumerGroupHeartbeatRequest,
    ) -> ResponseFuture<Result<ConsumerGroupHeartbeatResponse, Rejected>> {
        let this = self.clone();
        let id = request.group_id.clone();
        let access = access.clone();
        self.member_heartbeat(&request.group_id, request.member_epoch, |shard, token, cx| {
            let (beat, wait) = shard.consumer_heartbeat(request, client, token, cx)?;
            if !beat.look_up.is_empty() {
                this.look_up(&id, beat.look_up, access);
            }
            Ok((beat.response, wait))
        })
    }

    /// Handles a StreamsGroupHeartbeat that the caller has validated. If internal topics are missing and
    /// `if_missing` is [`IfMissing::Wait`], the result only lists those topics, and the group does not
    /// change.
    pub fn streams_heartbeat(
        &self,
        client: ClientContext<'_>,
        request: &StreamsGroupHeartbeatRequest,
        if_missing: IfMissing,
    ) -> ResponseFuture<Result<StreamsHeartbeat, Rejected>> {
        self.member_heartbeat(&request.group_id, request.member_epoch, |shard, token, cx| {
            shard.streams_heartbeat((request, client), if_missing, token, cx)
        })
    }

    /// Resolves a group's subscription patterns in the background, because that is slow with many topics.
    fn look_up(self: &Arc<Self>, group_id: &str, patterns: BTreeSet<Arc<str>>, access: Access) {
        let this = self.clone();
        let id = group_id.to_owned();
        let metadata = self.shared.cluster.topics.metadata();
        net::tasks::spawn(async move {
            let may_describe =
                move |topic: &str| access.may_also(Operation::Describe, Resource::topic(topic));
            let found = blocking(move || look_up(&patterns, &metadata, may_describe)).await;

            // Retry for as long as the shard's lock is unavailable, because the group starts no other
            // resolution until it has this result. If the shard has moved to another broker, give up: the new
            // coordinator resolves the patterns itself.
            let deliver = |shard: &mut Shard, cx: &mut Cx<'_>| {
                shard.observed(&id, ChangeCause::Subscription, |shard| {
                    shard.patterns_resolved(&id, found.clone(), cx)
                });
            };
            while this.with_id(&id, deliver).err() == Some(ErrorCode::COORDINATOR_NOT_AVAILABLE) {
                tokio::time::sleep(BUSY_RETRY_BACKOFF).await;
            }
        });
    }

    /// Checks whether this member may fetch the group's offsets. OffsetFetch carries a member id only for the
    /// protocols that have member epochs (KIP-848).
    pub fn check_fetch(&self, group_id: &str, member_id: &str, epoch: i32) -> Result<(), ErrorCode> {
        self.with_id(group_id, |shard, _| shard.check_fetch(group_id, Some(member_id), epoch))?
    }

    /// Handles an OffsetCommit atomically: all its offsets are stored, or none. The response is sent once
    /// their records are committed.
    pub fn commit(
        &self,
        group_id: &str,
        request: CommitRequest<'_>,
    ) -> ResponseFuture<Result<(), ErrorCode>> {
        self.written(self.partition_for(group_id), |shard, token, cx| {
            Ok(((), shard.commit(group_id, request, token, cx)?))
        })
    }

    /// Writes a transaction marker to a partition of `__consumer_offsets`. The response is sent once the
    /// marker is replicated. If it is a commit marker, the transaction's offsets are visible from then on.
    pub fn end_transaction(
        &self,
        partition: i32,
        marker: TransactionMarker,
    ) -> ResponseFuture<Result<(), ErrorCode>> {
        self.written(partition, |shard, token, cx| Ok(((), shard.end_transaction(marker, token, cx)?)))
    }

    /// OffsetFetch of one group. With `topics` `None`, it returns all committed offsets of the group.
    ///
    /// Only offsets below the high watermark are returned. With `require_stable`, the fetch first waits until
    /// the group's pending writes are committed or have timed out.
    pub fn fetch(
        &self,
        group_id: &str,
        topics: Option<&[(&str, &[i32])]>,
        require_stable: bool,
    ) -> ResponseFuture<Result<FetchedTopics, ErrorCode>> {
        let token = self.token();
        let called = self.with_parking(self.partition_for(group_id), |shard, cx| {
            let fetch_request = FetchRequest { group_id, topics, is_stable: require_stable };
            let (fetched, wait) = shard.fetch(fetch_request, token, cx.now);
            (fetched, (wait == Wait::Yes).then_some(token))
        });

        let (fetched, parked) = match called {
            Err(error) => return ResponseFuture::ready(Err(error)),
            Ok((fetched, None)) => return ResponseFuture::ready(Ok(fetched.in_time)),
            Ok((fetched, Some(parked))) => (fetched, parked),
        };

        // If the pending writes time out, respond with the offsets from before those writes. Right after a
        // load, even these may be uncommitted, so the client must retry.
        parked.map(move |response| match response {
            ShardResponse::Done(Ok(())) => Ok(fetched.in_time),
            ShardResponse::Done(Err(ErrorCode::REQUEST_TIMED_OUT)) => {
                fetched.late.ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
            }
            other => Err(other.error()),
        })
    }

    /// OffsetDelete, with one error code per partition.
    pub fn delete_offsets(
        &self,
        group_id: &str,
        partitions: &[(&str, i32)],
    ) -> ResponseFuture<Result<Vec<ErrorCode>, ErrorCode>> {
        self.written(self.partition_for(group_id), |shard, token, cx| {
            shard.delete_offsets(group_id, partitions, token, cx)
        })
    }

    /// DeleteGroups, for one group.
    pub fn delete_group(&self, group_id: &str) -> ResponseFuture<Result<(), ErrorCode>> {
        self.written(self.partition_for(group_id), |shard, token, cx| {
            Ok(((), shard.delete_group(group_id, token, cx)?))
        })
    }

    /// DescribeGroups, for one group. If no classic group has this
    /// id, it returns GROUP_ID_NOT_FOUND with Kafka's message.
    pub fn describe(&self, group_id: &str) -> Result<DescribedGroup, (ErrorCode, Option<String>)> {
        self.describe_kind(group_id, CLASSIC, |shard| shard.describe(group_id))
    }

    /// ConsumerGroupDescribe, for one group. If no consumer group has
    /// this id, it returns GROUP_ID_NOT_FOUND with Kafka's message.
    pub fn describe_consumer(
        &self,
        group_id: &str,
    ) -> Result<DescribedConsumerGroup, (ErrorCode, Option<String>)> {
        self.describe_kind(group_id, CONSUMER, |shard| shard.describe_consumer(group_id))
    }

    /// StreamsGroupDescribe, for one group. If no streams group has
    /// this id, it returns GROUP_ID_NOT_FOUND with Kafka's message.
    pub fn describe_streams(
        &self,
        group_id: &str,
    ) -> Result<DescribedStreamsGroup, (ErrorCode, Option<String>)> {
        self.describe_kind(group_id, STREAMS, |shard| shard.describe_streams(group_id))
    }

    /// The number of groups in the shards that are loaded, for the metrics.
    pub fn counts(&self) -> GroupCounts {
        let mut counts = GroupCounts::new();
        for partition in self.known_partitions() {
            // Skip a shard that is not available.
            let _ = self.with(partition, |shard, _| shard.count(&mut counts));
        }
        counts
    }

    /// At most `limit` committed offsets from the shards that are loaded, for the metrics.
    pub fn committed_offsets(&self, limit: usize) -> SelectedOffsets {
        let mut selection = Selection::new(limit);
        for partition in self.known_partitions() {
            // Skip a shard that is not available.
            let _ = self.with(partition, |shard, _| shard.select_offsets(&mut selection));
        }
        selection.finish()
    }

    /// All groups of this broker. Returns COORDINATOR_LOAD_IN_PROGRESS while a partition is being loaded.
    pub fn list(&self) -> Result<Vec<ListedGroup>, ErrorCode> {
        let mut groups = self.list_all(|shard| Ok(shard.list()))?;
        groups.sort_unstable_by(|a, b| a.group_id.cmp(&b.group_id));
        Ok(groups)
    }
}

impl GroupCoordinator {
    /// A heartbeat of a consumer, share or streams group. The response waits until the group's records are
    /// committed.
    fn member_heartbeat<T: Send + 'static>(
        &self,
        group_id: &str,
        member_epoch: i32,
        beat: impl FnOnce(&mut Shard, Token, &mut Cx<'_>) -> Result<(T, Wait), Rejected>,
    ) -> ResponseFuture<Result<T, Rejected>> {
        let cause = ChangeCause::of_heartbeat(member_epoch);
        self.after_commit(self.partition_for(group_id), |shard, token, cx| {
            shard.observed(group_id, cause, |shard| beat(shard, token, cx))
        })
    }

    /// Describes a group of this kind. If there is none, it returns GROUP_ID_NOT_FOUND with Kafka's message.
    fn describe_kind<T>(
        &self,
        group_id: &str,
        kind: &str,
        describe: impl FnOnce(&Shard) -> Option<T>,
    ) -> Result<T, (ErrorCode, Option<String>)> {
        self.with_id(group_id, |shard, _| describe(shard).ok_or_else(|| shard.why_missing(group_id, kind)))
            .map_err(|error| (error, None))?
            .map_err(|message| (ErrorCode::GROUP_ID_NOT_FOUND, Some(message)))
    }

    /// Like [`Self::after_commit`], but also converts errors from `call` into the codes for clients, with
    /// [`write_error`].
    fn written<T: Send + 'static>(
        &self,
        partition: i32,
        call: impl FnOnce(&mut Shard, Token, &mut Cx<'_>) -> Result<(T, Wait), ErrorCode>,
    ) -> ResponseFuture<Result<T, ErrorCode>> {
        self.after_commit(partition, |shard, token, cx| call(shard, token, cx).map_err(write_error))
    }

    /// Runs `call` on a shard. If it returns [`Wait::Yes`], its result is held back until the write is
    /// committed.
    fn after_commit<T: Send + 'static, E: From<ErrorCode> + Send + 'static>(
        &self,
        partition: i32,
        call: impl FnOnce(&mut Shard, Token, &mut Cx<'_>) -> Result<(T, Wait), E>,
    ) -> ResponseFuture<Result<T, E>> {
        let token = self.token();
        let called = self.with_parking(partition, |shard, cx| match call(shard, token, cx) {
            Ok((value, wait)) => (Ok(value), (wait == Wait::Yes).then_some(token)),
            Err(error) => (Err(error), None),
        });

        match called {
            Err(error) => ResponseFuture::ready(Err(error.into())),
            Ok((result, None)) => ResponseFuture::ready(result),
            Ok((result, Some(parked))) => parked.map(move |response| match response {
                ShardResponse::Done(Ok(())) => result,
                other => Err(other.error().into()),
            }),
        }
    }
}

impl ShardResponse {
    /// The error code for the client, or UNKNOWN_SERVER_ERROR if this response has no error.
    fn error(&self) -> ErrorCode {
        match self {
            ShardResponse::Done(Err(error)) => write_error(*error),
            ShardResponse::Done(Ok(())) | ShardResponse::Join(_) | ShardResponse::Sync(_) => {
                ErrorCode::UNKNOWN_SERVER_ERROR
            }
        }
    }
}
