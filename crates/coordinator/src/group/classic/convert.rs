//! Creates the classic group that results from downgrading a KIP-848 consumer group.

use std::sync::Arc;

use bytes::Bytes;
use protocol::internal_topics::offsets::GroupMetadataValue;

use super::{CONSUMER_PROTOCOL_TYPE, ClassicGroup, Member, Now, State};

impl ClassicGroup {
    /// Creates a Stable classic group from the members of a consumer group.
    ///
    /// `assignment` is called with each member's id and its metadata for the selected protocol, and returns
    /// that member's assignment. If `leader` is `None`, the group starts a rebalance in
    /// [`ClassicGroup::loaded`].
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

    /// The record for a group that was just downgraded.
    ///
    /// The partitions of the members that have left stay unassigned until the next rebalance completes. The
    /// record therefore names no leader. A new coordinator that loads such a record restarts the rebalance.
    pub(in crate::group) fn stored_converted(&self) -> GroupMetadataValue {
        GroupMetadataValue { leader: None, ..self.stored() }
    }
}
