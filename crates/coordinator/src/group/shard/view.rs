//! Groups as administrators see them: ListGroups, DescribeGroups and ConsumerGroupDescribe.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::super::classic::{CONSUMER_PROTOCOL_TYPE, State};
use super::super::offset_metrics::Selection;
use super::super::subscription;
use super::{CLASSIC, CONSUMER, SHARE, STREAMS, Shard, ShareGroup, StreamsGroup};

/// The number of groups by type and state name. Zero counts are omitted.
pub type GroupCounts = BTreeMap<(&'static str, &'static str), u64>;

/// One group in the response to ListGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    /// Group id.
    pub group_id: Arc<str>,
    /// `consumer`, `connect`, ... Empty for a group that has only offsets.
    pub protocol_type: Arc<str>,
    /// The name of the state.
    pub state: &'static str,
    /// `classic`, `consumer`, `share` or `streams`.
    pub group_type: &'static str,
}

/// A classic group in the response to DescribeGroups.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedGroup {
    /// The name of the state.
    pub state: &'static str,
    /// `consumer`, `connect`, ... Empty for a group that has only offsets.
    pub protocol_type: Arc<str>,
    /// The selected protocol. Empty unless the group is Stable.
    pub protocol: Arc<str>,
    /// The members.
    pub members: Vec<DescribedMember>,
}

/// A member in the response to DescribeGroups.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedMember {
    /// Member id.
    pub member_id: Arc<str>,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// Client id.
    pub client_id: Arc<str>,
    /// The client's host, for example `/10.0.0.1`.
    pub client_host: Arc<str>,
    /// The member's metadata for the selected protocol. Empty unless the group is Stable.
    pub metadata: Bytes,
    /// The member's assignment. Empty unless the group is Stable, because the member may have revoked it.
    pub assignment: Bytes,
}

impl Shard {
    /// All groups, in any order.
    pub(crate) fn list(&self) -> Vec<ListedGroup> {
        let classic = self.groups.iter().map(|(id, group)| ListedGroup {
            group_id: id.clone(),
            protocol_type: group.protocol_type.clone().unwrap_or_default(),
            state: group.state().name(),
            group_type: CLASSIC,
        });

        let newer = |id: &Arc<str>, kind: &'static str, state| ListedGroup {
            group_id: id.clone(),
            protocol_type: kind.into(),
            state,
            group_type: kind,
        };
        let consumers = self.consumers.iter();
        let consumers = consumers.map(|(id, entry)| newer(id, CONSUMER, entry.group.state().name()));
        let shares = self.shares.iter().map(|(id, entry)| newer(id, SHARE, entry.group.state()));
        let streams = self.streams.iter().map(|(id, entry)| newer(id, STREAMS, entry.group.state()));

        classic.chain(consumers).chain(shares).chain(streams).collect()
    }

    /// Adds the groups of this shard to `counts`.
    pub(in crate::group) fn count(&mut self, counts: &mut GroupCounts) {
        let kinds = [
            (CLASSIC, self.groups.counts().to_vec()),
            (CONSUMER, self.consumers.counts(|group| group.state().name())),
            (SHARE, self.shares.counts(ShareGroup::state)),
            (STREAMS, self.streams.counts(StreamsGroup::state)),
        ];

        for (kind, states) in kinds {
            for (state, count) in states.into_iter().filter(|(_, count)| *count > 0) {
                *counts.entry((kind, state)).or_default() += count;
            }
        }
    }

    /// Offers the committed offsets of this shard to `selection`.
    pub(in crate::group) fn select_offsets(&self, selection: &mut Selection) {
        selection.add(&self.offsets);
    }

    /// A classic group. `None` if no classic group has this id.
    pub(in crate::group) fn describe(&self, group_id: &str) -> Option<DescribedGroup> {
        let group = self.groups.get(group_id)?;
        let stable = group.state() == State::Stable;
        let member = |(id, member): (&Arc<str>, &super::super::classic::Member)| DescribedMember {
            member_id: id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: if stable { member.metadata(group.protocol.as_ref()) } else { Bytes::new() },
            assignment: if stable { member.assignment.clone() } else { Bytes::new() },
        };

        Some(DescribedGroup {
            state: group.state().name(),
            protocol_type: group.protocol_type.clone().unwrap_or_default(),
            protocol: group.protocol.clone().filter(|_| stable).unwrap_or_default(),
            members: group.members.iter().map(member).collect(),
        })
    }

    /// The type of a group. `None` if no group has this id.
    pub(crate) fn kind_of(&self, group_id: &str) -> Option<&'static str> {
        let kinds = [
            (CLASSIC, self.groups.contains_key(group_id)),
            (CONSUMER, self.consumers.contains_key(group_id)),
            (SHARE, self.shares.contains_key(group_id)),
            (STREAMS, self.streams.contains_key(group_id)),
        ];
        kinds.into_iter().find_map(|(kind, is_it)| is_it.then_some(kind))
    }

    /// The topics that the members of a classic group or a consumer group subscribe to, also during a
    /// rebalance.
    pub(crate) fn subscribed_topics(&self, group_id: &str) -> Vec<String> {
        if let Some(entry) = self.consumers.get(group_id) {
            let metadata = self.cluster.topics.metadata();
            let names = metadata.topics.iter().map(|topic| topic.name.as_str());
            return names.filter(|name| entry.group.is_subscribed_to(name)).map(str::to_owned).collect();
        }

        let group = self.groups.get(group_id);
        let group = group.filter(|group| group.protocol_type.as_deref() == Some(CONSUMER_PROTOCOL_TYPE));
        let members = group.into_iter().flat_map(|group| group.members.values());
        let topics = members.filter_map(|member| subscription::topics(&member.protocols.first()?.1));
        topics.flatten().map(|topic| topic.to_string()).collect()
    }

    /// Whether any group has this id.
    pub(in crate::group) fn is_known(&self, group_id: &str) -> bool {
        self.groups.contains_key(group_id) || self.is_modern(group_id)
    }

    /// Whether a consumer, share or streams group has this id.
    pub(in crate::group) fn is_modern(&self, group_id: &str) -> bool {
        self.consumers.contains_key(group_id)
            || self.shares.contains_key(group_id)
            || self.streams.contains_key(group_id)
    }
}
