//! Charges the members of a shard's groups, of all types, to [`member_memory`](super::super::member_memory).
//!
//! A member is charged before its group changes, and keeps its highest charge until it leaves. Every member
//! has a session timer, so the shard releases charges when that timer fires or is cancelled.

use std::collections::HashMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{OffsetsRecord, StreamsGroupTopologyValue};
use protocol::messages::StreamsGroupHeartbeatRequest;

use crate::runtime::{Now, Token, shrink};

use super::super::classic::{JoinReply, JoinRequest, SyncReply, SyncRequest};
use super::super::member_memory::{Charge, MemberMemory};
use super::super::{ClientContext, subscription};
use super::{Cx, Shard, ShardResponse};
use crate::group::modern::ModernGroup;

/// The member id under which a group's own data is charged: the assignment of a classic group, or a topology.
const WHOLE_GROUP: &str = "";
/// The overhead of a member, besides its strings.
const MEMBER_BYTES: usize = 512;
/// The overhead of a string, besides its bytes.
const TEXT_BYTES: usize = 48;
/// The shortest time between two warnings of a shard.
const WARNING_INTERVAL_MS: i64 = 60_000;

/// The charges of one shard.
pub(super) struct Charges {
    memory: Arc<MemberMemory>,
    /// By group and member.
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
    /// JoinGroup, if there is memory for the member.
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
                cx.responses.push((token, ShardResponse::Join(JoinReply::error(request.member_id, error))))
            }
        }

        // Release the charge again if the join was rejected.
        self.release(group_id, &member);
        self.note_connection(group_id, &member, Some(client.peer));
    }

    /// SyncGroup, if there is memory for the assignment.
    pub(in crate::group) fn charge_and_sync(
        &mut self,
        (group_id, client): (&str, ClientContext<'_>),
        request: SyncRequest,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        self.note_connection(group_id, &request.member_id, Some(client.peer));

        // Only the leader's assignment is stored, so nothing else is charged.
        let is_kept = self.groups.get(group_id).is_some_and(|group| group.expects_assignments_from(&request));
        let bytes = request.assignments.values().map(|assignment| assignment.len()).sum();
        if is_kept && let Err(error) = self.charge((group_id, WHOLE_GROUP), bytes, client, cx.now) {
            return cx.responses.push((token, ShardResponse::Sync(SyncReply::error(error))));
        }
        self.sync(group_id, request, token, cx);
    }

    /// Charges a member of a consumer, share or streams group for its records, then calls `write` to write
    /// them.
    pub(super) fn charged<T>(
        &mut self,
        (group_id, member_id, client): (&str, &str, ClientContext<'_>),
        sizes: RecordSizes,
        now: Now,
        write: impl FnOnce(&mut Self) -> Result<T, ErrorCode>,
    ) -> Result<T, ErrorCode> {
        // Most heartbeats store nothing new.
        if sizes == RecordSizes::default() {
            self.note_connection(group_id, member_id, Some(client.peer));
            return write(self);
        }

        let written = self
            .charge((group_id, member_id), sizes.member, client, now)
            .and_then(|()| self.charge((group_id, WHOLE_GROUP), sizes.topology, client, now))
            .and_then(|()| write(self));

        // Release the charge again if the sender did not become a member.
        self.release(group_id, member_id);
        self.note_connection(group_id, member_id, Some(client.peer));
        written
    }

    /// Raises a charge to `bytes`. Fails with COORDINATOR_NOT_AVAILABLE, which clients retry, if that exceeds
    /// a limit.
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

        if warned_ms.is_none_or(|at| now.ticks_ms - at >= WARNING_INTERVAL_MS) {
            *warned_ms = Some(now.ticks_ms);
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

    /// Releases the charge of a member that has left, and the group's own charge if it holds no assignment or
    /// topology.
    pub(super) fn release(&mut self, group_id: &str, member_id: &str) {
        let is_member = self.knows_member(group_id, member_id);
        if !is_member {
            self.note_connection(group_id, member_id, None);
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

/// The memory needed for the records of a heartbeat. A field is 0 if the records do not change that part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RecordSizes {
    member: usize,
    topology: usize,
}

impl RecordSizes {
    /// Measures the records of a request. A record has the member's full state, including what earlier requests sent.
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

    /// Adds the task offsets of a heartbeat, which the group keeps without a record.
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
