//! Read-only queries of a share group, for ShareGroupDescribe, ListGroups and offset changes.

use std::sync::Arc;

use metadata::image::TopicsImage;
use protocol::messages::TopicName;
use protocol::messages::share_group_describe_response::{
    Assignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};

use super::{Member, Partitions, Settings, ShareGroup, StatePartitions};
use crate::group::modern::{MemberTimer, TimerUpdate, When};
use crate::group::wire_text;

/// The name of the only assignor.
const ASSIGNOR: &str = "simple";

impl ShareGroup {
    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The name of the state.
    pub(crate) fn state(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
    }

    /// The partitions for which the share coordinator keeps a state.
    pub(crate) fn states(&self) -> &StatePartitions {
        &self.states
    }

    /// The timers to start after the group is loaded from the log. Each member has one session timeout to
    /// send a heartbeat.
    pub(crate) fn loaded(&self, settings: &Settings) -> Vec<TimerUpdate> {
        let when = When::In(settings.session_timeout_ms);
        let session =
            |member: &Arc<str>| TimerUpdate { member: member.clone(), timer: MemberTimer::Session, when };
        self.members.keys().map(session).collect()
    }

    /// The group for ShareGroupDescribe.
    pub(crate) fn describe(&self, topics: &TopicsImage) -> DescribedGroup {
        let members = self.members.iter().map(|(id, member)| member.describe(id, topics));
        DescribedGroup::default()
            .with_group_state(self.state().into())
            .with_group_epoch(self.epoch)
            .with_assignment_epoch(self.assignment_epoch)
            .with_assignor_name(ASSIGNOR.into())
            .with_members(members.collect())
    }
}

impl Member {
    fn describe(&self, id: &str, topics: &TopicsImage) -> DescribedMember {
        let metadata = &self.metadata;
        DescribedMember::default()
            .with_member_id(wire_text(id))
            .with_rack_id(metadata.rack_id.as_deref().map(wire_text))
            .with_member_epoch(self.epoch)
            .with_client_id(wire_text(&metadata.client_id))
            .with_client_host(wire_text(&metadata.client_host))
            .with_subscribed_topic_names(
                metadata.topics.iter().map(|name| TopicName(wire_text(name))).collect(),
            )
            .with_assignment(assignment(&self.assigned, topics))
    }
}

fn assignment(partitions: &Partitions, topics: &TopicsImage) -> Assignment {
    let topics = partitions.topics().filter_map(|(id, partitions)| {
        let partitions = partitions.iter().copied().collect();
        let topic = TopicPartitions::default().with_topic_id(id).with_partitions(partitions);
        Some(topic.with_topic_name(TopicName(topics.by_id(id)?.name.clone())))
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
