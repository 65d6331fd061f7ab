//! Read-only queries of a consumer group: its state, ConsumerGroupDescribe, and the checks for OffsetCommit
//! and OffsetFetch.

use metadata::image::TopicsImage;
use protocol::ErrorCode;
use protocol::messages::TopicName;
use protocol::messages::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};
use uuid::Uuid;

use super::member::{Current, Member};
use super::{Assignor, ConsumerGroup, Partitions};
use crate::group::wire_text;

/// The state of a consumer group, as clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The group has no members.
    Empty,
    /// The group epoch is ahead of the assignment epoch. A later heartbeat computes the new assignment.
    Assigning,
    /// Some members have not reached their target assignment.
    Reconciling,
    /// Every member has its partitions.
    Stable,
}

impl State {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

impl ConsumerGroup {
    pub(crate) fn state(&self) -> State {
        if self.members.is_empty() {
            State::Empty
        } else if self.epoch > self.assignment_epoch {
            State::Assigning
        } else if self.members.values().any(|member| !member.current.has_reached(self.assignment_epoch)) {
            State::Reconciling
        } else {
            State::Stable
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether any member subscribes to the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.topics.contains_key(topic) || self.matches.values().any(|matches| matches.topics.contains(topic))
    }

    /// Checks whether this sender may commit offsets. `epoch` is negative for a sender outside of the group.
    ///
    /// An outdated member epoch is accepted if every partition in the commit was assigned to the member in
    /// that epoch or earlier (KIP-1251).
    pub(crate) fn check_commit(
        &self,
        member_id: &str,
        epoch: i32,
        has_member_epochs: bool,
        mut partitions: impl Iterator<Item = (Uuid, i32)>,
    ) -> Result<(), ErrorCode> {
        if epoch < 0 && self.members.is_empty() {
            return Ok(());
        }

        let member = self.members.get(member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.metadata.classic.is_none() && !has_member_epochs {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }

        let Current { assigned_since, epoch: current_epoch, .. } = &member.current;
        let was_owned_at_epoch =
            |partition| assigned_since.get(&partition).is_some_and(|from| *from <= epoch);
        if epoch < *current_epoch && partitions.all(was_owned_at_epoch) {
            return Ok(());
        }
        member.check_epoch(epoch)
    }

    /// Checks whether this sender may fetch committed offsets. A client outside the group always may.
    pub(crate) fn check_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        match member_id {
            None if epoch < 0 => Ok(()),
            id => {
                let member = id.and_then(|id| self.members.get(id)).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
                member.check_epoch(epoch)
            }
        }
    }

    /// The group for ConsumerGroupDescribe. `default` is the assignor if no member asks for one.
    pub(crate) fn describe(&self, default: Assignor, topics: &TopicsImage) -> DescribedGroup {
        let members =
            self.members.iter().map(|(id, member)| member.describe(id, self.targets.get(id), topics));
        let preferred =
            super::target::preferred_assignor(self.members.values().map(|member| &member.metadata));
        DescribedGroup::default()
            .with_group_state(self.state().name().into())
            .with_group_epoch(self.epoch)
            .with_assignment_epoch(self.assignment_epoch)
            .with_assignor_name(preferred.unwrap_or(default).name().into())
            .with_members(members.collect())
    }
}

impl Member {
    fn check_epoch(&self, epoch: i32) -> Result<(), ErrorCode> {
        match &self.metadata.classic {
            _ if epoch == self.current.epoch => Ok(()),
            None => Err(ErrorCode::STALE_MEMBER_EPOCH),
            Some(_) => Err(ErrorCode::ILLEGAL_GENERATION),
        }
    }

    fn describe(&self, id: &str, target: Option<&Partitions>, topics: &TopicsImage) -> DescribedMember {
        let metadata = &self.metadata;
        DescribedMember::default()
            .with_member_id(wire_text(id))
            .with_instance_id(metadata.instance_id.as_deref().map(wire_text))
            .with_rack_id(metadata.rack_id.as_deref().map(wire_text))
            .with_member_epoch(self.current.epoch)
            .with_client_id(wire_text(&metadata.client_id))
            .with_client_host(wire_text(&metadata.client_host))
            .with_subscribed_topic_names(
                metadata.topics.iter().map(|name| TopicName(wire_text(name))).collect(),
            )
            .with_subscribed_topic_regex(Some(wire_text(&metadata.pattern)))
            .with_assignment(assignment(&self.current.held().collect(), topics))
            .with_target_assignment(target.map(|target| assignment(target, topics)).unwrap_or_default())
            .with_member_type(i8::from(metadata.classic.is_none()))
    }
}

fn assignment(partitions: &Partitions, topics: &TopicsImage) -> Assignment {
    let topics = partitions.topics().filter_map(|(id, partitions)| {
        let name = topics.by_id(id)?.name.clone();
        let partitions = partitions.iter().copied().collect();
        Some(
            TopicPartitions::default()
                .with_topic_id(id)
                .with_topic_name(TopicName(name))
                .with_partitions(partitions),
        )
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
