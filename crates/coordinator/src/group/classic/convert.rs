//! A classic group that was a consumer group of KIP-848 before.

use std::sync::Arc;

use bytes::Bytes;
use protocol::internal_topics::offsets::GroupMetadataValue;

use super::{CONSUMER_PROTOCOL_TYPE, ClassicGroup, Member, Now, State};

impl ClassicGroup {
    /// Creates a stable group. `assignment` gets the id of a member and its metadata for the chosen protocol. Without a
    /// `leader`, the group rebalances when it is loaded.
    pub(in crate::group) fn converted(
        generation: i32,
        leader: Option<&Arc<str>>,
        members: Vec<(Arc<str>, Member)>,
        assignment: impl Fn(&str, &Bytes) -> Bytes,
        now: Now,
    ) -> Self {
        let mut group = Self::new(now);
        group.state = State::Stable;
        group.generation = generation;
        group.protocol_type = Some(CONSUMER_PROTOCOL_TYPE.into());
        for (id, member) in members {
            group.add(id, member);
        }
        group.must_rebalance = leader.is_none();
        group.leader = leader.cloned().or(group.leader);
        group.protocol = group.select_protocol();
        group.subscribed = group.subscribed_topics();
        for (id, member) in &mut group.members {
            member.assignment = assignment(id, &member.metadata(group.protocol.as_ref()));
        }
        group
    }

    /// The record of a converted group. The partitions of the members that have left belong to nobody until the next
    /// rebalance ends. So the record has no leader, and a new coordinator starts that rebalance again.
    pub(in crate::group) fn stored_converted(&self) -> GroupMetadataValue {
        GroupMetadataValue { leader: None, ..self.stored() }
    }
}
