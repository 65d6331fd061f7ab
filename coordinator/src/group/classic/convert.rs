//! A classic group that was a consumer group of KIP-848 before.

use std::sync::Arc;

use bytes::Bytes;

use super::{CONSUMER_PROTOCOL_TYPE, ClassicGroup, Member, Now, Protocol, State, StoredGroup};

/// A member that stays in the group.
pub(in crate::group) struct Converted {
    pub(in crate::group) member_id: Arc<str>,
    pub(in crate::group) instance_id: Option<Arc<str>>,
    pub(in crate::group) client_id: Arc<str>,
    pub(in crate::group) client_host: Arc<str>,
    pub(in crate::group) rebalance_timeout_ms: i32,
    pub(in crate::group) session_timeout_ms: i32,
    pub(in crate::group) protocols: Vec<Protocol>,
}

impl ClassicGroup {
    /// Creates a stable group. `assignment` gets the id of a member and its metadata for the chosen protocol. Without a
    /// `leader`, the group rebalances when it is loaded.
    pub(in crate::group) fn converted(
        generation: i32,
        leader: Option<&Arc<str>>,
        members: Vec<Converted>,
        assignment: impl Fn(&str, &Bytes) -> Bytes,
        now: Now,
    ) -> Self {
        let mut group = Self::new(now);
        group.state = State::Stable;
        group.generation = generation;
        group.protocol_type = Some(CONSUMER_PROTOCOL_TYPE.into());
        for member in members {
            let converted = Member {
                instance_id: member.instance_id,
                client_id: member.client_id,
                client_host: member.client_host,
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout_ms,
                protocols: member.protocols,
                assignment: Bytes::new(),
                joining: None,
                syncing: None,
                is_new: false,
            };
            group.add(member.member_id, converted);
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
    pub(in crate::group) fn stored_converted(&self) -> StoredGroup {
        StoredGroup { leader: None, ..self.stored() }
    }
}
