//! Counts the memory that the members of a shard's groups use against the limits in
//! [`member_memory`](super::super::member_memory). The amount counted for a member is called its charge.
//!
//! A member is charged before its request changes the group. The charge never shrinks, and is released when
//! the member leaves. The shard checks for that whenever a session timer fires or is cancelled, since every
//! member has such a timer.

use std::collections::HashMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{OffsetsRecord, StreamsGroupTopologyValue};
use protocol::messages::StreamsGroupHeartbeatRequest;

use crate::runtime::{Now, Token, shrink};

use super::super::classic::{JoinRequest, JoinResponse, SyncRequest, SyncResponse};
use super::super::member_memory::{Charge, MemberMemory};
use super::super::{ClientContext, subscription};
use super::{Cx, Shard, ShardResponse};
use crate::group::modern::ModernGroup;

/// A placeholder member id, under which the memory for the group as a whole is counted. That is the
/// assignment of a classic group, or the topology of a streams group.
const WHOLE_GROUP: &str = "";
/// The estimated memory for one member, not counting its strings.
const MEMBER_BYTES: usize = 512;
/// The estimated memory for one string, not counting its contents.
const TEXT_BYTES: usize = 48;
/// The minimum time between two warnings that a shard has rejected a member for lack of memory.
const WARNING_INTERVAL_MS: i64 = 60_000;

/// The memory that the members of one shard's groups are charged for.
pub(super) struct Charges {
    memory: Arc<MemberMemory>,
    /// The charges, by group id and member id.
    held: HashMap<Arc<str>, HashMap<Arc<str>, Charge>>,
    warned_ms: Option<i64>,
}

impl Charges {
    pub(super) fn new(memory: Arc<MemberMemory>) -> Self {
        Self { memory, held: HashMap::new(), warned_ms: None }
    }

    /// Shrinks the map after groups were removed.
    pub(super) fn shrink(&mut self) {
        shrink(&mut self.held);
    }

    /// Whether nothing is charged.
    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }
}

impl Shard {
    /// Reserves memory for the member, and then handles its JoinGroup. The request fails if the memory limit
    /// is reached.
    pub(in crate::group) fn charge_and_join(
        &mut self,
        (group_id, client): (&str, ClientContext<'_>),
        request: JoinRequest,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        let member =
            if request.member_id.is_empty() { &request.new_member_id } else { &request.member_id }.clone();
        let ids = [group_id, &member, &request.client_id, &request.protocol_type];
        let protocols =
            request.protocols.iter().map(|(name, metadata)| name.len() + metadata.len() + 2 * TEXT_BYTES);
        let bytes = MEMBER_BYTES
            + string_bytes(ids.into_iter().chain(request.instance_id.as_deref()))
            + protocols.sum::<usize>();

        // A consumer group also stores the name of each subscribed topic.
        let offer = request.protocols.first().filter(|_| self.is_consumer_group(group_id));
        let topics = offer.and_then(|(_, metadata)| subscription::topics(metadata)).map_or(0, string_bytes);

        match self.charge((group_id, &member), bytes + topics, client, cx.now) {
            Ok(()) => self.join(group_id, request, token, cx),
            Err(error) => {
                cx.responses.push((token, ShardResponse::Join(JoinResponse::error(request.member_id, error))))
            }
        }

        // Release the charge again if the join was rejected.
        self.release(group_id, &member);
        self.record_connection(group_id, &member, Some(client.peer));
    }

    /// Reserves memory for the leader's assignment, and then handles the SyncGroup. The request fails if the
    /// memory limit is reached.
    pub(in crate::group) fn charge_and_sync(
        &mut self,
        (group_id, client): (&str, ClientContext<'_>),
        request: SyncRequest,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        self.record_connection(group_id, &request.member_id, Some(client.peer));

        // Reserve memory only for the leader's request, because the group stores no assignments from other
        // members.
        let is_stored =
            self.groups.get(group_id).is_some_and(|group| group.expects_assignments_from(&request));
        let bytes = request.assignments.values().map(|assignment| assignment.len()).sum();
        if is_stored && let Err(error) = self.charge((group_id, WHOLE_GROUP), bytes, client, cx.now) {
            return cx.responses.push((token, ShardResponse::Sync(SyncResponse::error(error))));
        }
        self.sync(group_id, request, token, cx);
    }

    /// Reserves memory for the records of a heartbeat in a consumer, share or streams group, and then calls
    /// `write` to write them.
    pub(super) fn charged<T>(
        &mut self,
        (group_id, member_id, client): (&str, &str, ClientContext<'_>),
        sizes: RecordSizes,
        now: Now,
        write: impl FnOnce(&mut Self) -> Result<T, ErrorCode>,
    ) -> Result<T, ErrorCode> {
        // Most heartbeats store nothing new.
        if sizes == RecordSizes::default() {
            self.record_connection(group_id, member_id, Some(client.peer));
            return write(self);
        }

        let written = self
            .charge((group_id, member_id), sizes.member, client, now)
            .and_then(|()| self.charge((group_id, WHOLE_GROUP), sizes.topology, client, now))
            .and_then(|()| write(self));

        // Release the charge again if the sender did not become a member.
        self.release(group_id, member_id);
        self.record_connection(group_id, member_id, Some(client.peer));
        written
    }

    /// Raises the memory reserved for a member to `bytes`. If that exceeds a limit, this fails with
    /// COORDINATOR_NOT_AVAILABLE, so that the client retries.
    fn charge(
        &mut self,
        (group, member): (&str, &str),
        bytes: usize,
        client: ClientContext<'_>,
        now: Now,
    ) -> Result<(), ErrorCode> {
        if bytes == 0 {
            return Ok(());
        }
        let Charges { memory, held, warned_ms } = &mut self.charges;
        let charge =
            held.entry(group.into()).or_default().entry(member.into()).or_insert_with(|| memory.nothing());
        let raise = if member == WHOLE_GROUP { Charge::raise_for_whole_group } else { Charge::raise };
        if raise(charge, bytes, group, client) {
            return Ok(());
        }

        if warned_ms.is_none_or(|at| now.monotonic_ms - at >= WARNING_INTERVAL_MS) {
            *warned_ms = Some(now.monotonic_ms);
            let ClientContext { client_id, peer, principal } = client;
            tracing::warn!(
                target: "minikafka_broker::group::shard::memory",
                group, client_id, %peer, principal, bytes,
                "rejected a member: its group or client has used up its share of the memory for group \
                 members. The total is limited to a quarter of queued.max.request.bytes"
            );
        }
        Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }

    /// Whether a group of any type has this member, or has handed out this member id.
    pub(super) fn knows_member(&self, group_id: &str, member_id: &str) -> bool {
        self.groups.get(group_id).is_some_and(|group| group.knows(member_id))
            || self.consumers.get(group_id).is_some_and(|entry| entry.group.has_member(member_id))
            || self.shares.get(group_id).is_some_and(|entry| entry.group.has_member(member_id))
            || self.streams.get(group_id).is_some_and(|entry| entry.group.has_member(member_id))
    }

    /// Releases the memory reserved for a member, unless it is still in the group. Also releases the memory
    /// for the group's assignment or topology, if the group has none any more.
    pub(super) fn release(&mut self, group_id: &str, member_id: &str) {
        let is_member = self.knows_member(group_id, member_id);
        if !is_member {
            self.record_connection(group_id, member_id, None);
        }

        let Some(held) = self.charges.held.get_mut(group_id) else { return };
        let classic = self.groups.get(group_id);
        let streams = self.streams.get(group_id);
        if !is_member && member_id != WHOLE_GROUP {
            held.remove(member_id);
        }
        if streams.is_none() && classic.is_none_or(|group| group.members.is_empty()) {
            held.remove(WHOLE_GROUP);
        }

        if held.is_empty() {
            self.charges.held.remove(group_id);
        }
    }

    /// Releases the charge of an empty group that was deleted or has changed its type.
    pub(super) fn release_group(&mut self, group_id: &str) {
        self.release(group_id, WHOLE_GROUP);
    }
}

/// The memory needed to store a heartbeat, for the member's metadata and for the topology. A field is 0 if
/// the heartbeat does not change that part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RecordSizes {
    member: usize,
    topology: usize,
}

impl RecordSizes {
    /// Measures the records that a request has produced. A member's record holds all its metadata, so the
    /// result includes what earlier requests have sent.
    pub(super) fn of(records: &[OffsetsRecord]) -> Self {
        let mut sizes = Self::default();
        for record in records {
            let bytes = match record {
                OffsetsRecord::ConsumerGroupMember(key, Some(value)) => {
                    let optional = [
                        &value.instance_id,
                        &value.rack_id,
                        &value.subscribed_topic_regex,
                        &value.server_assignor,
                    ];
                    let classic =
                        value.classic_member_metadata.iter().flat_map(|classic| &classic.supported_protocols);
                    string_bytes([&key.group_id, &key.member_id, &value.client_id])
                        + string_bytes(optional.into_iter().flatten().chain(&value.subscribed_topic_names))
                        + classic
                            .map(|own| own.name.len() + own.metadata.len() + 2 * TEXT_BYTES)
                            .sum::<usize>()
                }
                OffsetsRecord::ShareGroupMember(key, Some(value)) => {
                    string_bytes([&key.group_id, &key.member_id, &value.client_id])
                        + string_bytes(value.rack_id.iter().chain(&value.subscribed_topic_names))
                }
                OffsetsRecord::StreamsGroupMember(key, Some(value)) => {
                    string_bytes([&key.group_id, &key.member_id, &value.client_id, &value.process_id])
                        + string_bytes([&value.instance_id, &value.rack_id].into_iter().flatten())
                        + string_bytes(value.user_endpoint.iter().map(|endpoint| &endpoint.host))
                        + string_bytes(value.client_tags.iter().flat_map(|tag| [&tag.key, &tag.value]))
                }
                OffsetsRecord::StreamsGroupTopology(_, Some(value)) => {
                    sizes.topology = topology_bytes(value);
                    continue;
                }
                _ => continue,
            };
            sizes.member = MEMBER_BYTES + bytes;
        }
        sizes
    }

    /// Adds the memory for the task offsets in a heartbeat. They are kept only in memory, so no record
    /// accounts for them.
    pub(super) fn with_task_offsets(self, request: &StreamsGroupHeartbeatRequest) -> Self {
        let offsets = request.task_offsets.iter().chain(&request.task_end_offsets).flatten();
        let bytes: usize = offsets.map(|task| task.subtopology_id.len() + 2 * TEXT_BYTES).sum();
        Self { member: self.member + bytes, ..self }
    }
}

fn topology_bytes(topology: &StreamsGroupTopologyValue) -> usize {
    let parts = topology.subtopologies.iter().map(|part| {
        let internal = part.state_changelog_topics.iter().chain(&part.repartition_source_topics);
        let internal = internal.flat_map(|topic| {
            let configs = topic.topic_configs.iter().flat_map(|config| [&config.key, &config.value]);
            configs.chain([&topic.name])
        });
        let named = [&part.source_topics, &part.source_topic_regex, &part.repartition_sink_topics];
        let copartitioned = part.copartition_groups.iter().flat_map(|group| {
            [&group.source_topics, &group.source_topic_regex, &group.repartition_source_topics]
        });
        string_bytes(internal.chain(named.into_iter().flatten()).chain([&part.subtopology_id]))
            + copartitioned.map(|indexes| size_of_val(&indexes[..]) + TEXT_BYTES).sum::<usize>()
    });
    parts.sum()
}

/// The memory that these strings take, including their overhead.
fn string_bytes(strings: impl IntoIterator<Item = impl AsRef<str>>) -> usize {
    strings.into_iter().map(|text| text.as_ref().len() + TEXT_BYTES).sum()
}
