//! Computes the target assignment, and the records for the members whose target has changed.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use metadata::image::TopicsImage;
use protocol::internal_topics::offsets::OffsetsRecord;
use uuid::Uuid;

use super::assignor::{self, Candidate, PartitionCounts, SubscriptionType};
use super::member::MemberMetadata;
use super::{Assignor, ConsumerGroup, Partitions, View};

/// A member with its new metadata, which the group has not applied yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct UpdatedMember<'a> {
    pub(super) id: &'a Arc<str>,
    pub(super) metadata: &'a MemberMetadata,
    /// The previous member id of a static member that has restarted.
    pub(super) replaces: Option<&'a Arc<str>>,
}

impl ConsumerGroup {
    /// All members as they will be once the update is applied.
    pub(super) fn members_with<'a>(
        &'a self,
        updated: UpdatedMember<'a>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a MemberMetadata)> {
        let others =
            self.members.iter().filter(move |(id, _)| *id != updated.id && Some(*id) != updated.replaces);
        others.map(|(id, member)| (id, &member.metadata)).chain([(updated.id, updated.metadata)])
    }

    /// A member's target assignment. For a restarted static member, it is still stored under the old member
    /// id, `replaces`.
    pub(super) fn target_of(&self, id: &str, replaces: Option<&Arc<str>>) -> Option<&Partitions> {
        self.targets.get(replaces.map_or(id, |old| old))
    }

    /// Whether the update changes the group's preferred assignor.
    pub(super) fn changes_assignor(&self, updated: UpdatedMember<'_>, view: &View<'_>) -> bool {
        let before = preferred_assignor(self.members.values().map(|member| &member.metadata));
        let after = preferred_assignor(self.members_with(updated).map(|(_, member)| member));
        before.unwrap_or(view.settings.assignor) != after.unwrap_or(view.settings.assignor)
    }

    /// Computes the target assignment for `epoch` and adds its records. Returns the updated member's target.
    pub(super) fn assign(
        &self,
        epoch: i32,
        updated: UpdatedMember<'_>,
        subscribed: SubscriptionType,
        view: &View<'_>,
        records: &mut Vec<OffsetsRecord>,
    ) -> Partitions {
        // Collect the assignor's input. In a homogeneous group, all members share one list of topics.
        let empty = Partitions::default();
        let mut shared: Option<Rc<[Uuid]>> = None;
        let mut candidates: Vec<Candidate<'_>> = Vec::with_capacity(self.members.len() + 1);
        for (id, metadata) in self.members_with(updated) {
            let topics = match (&shared, subscribed) {
                (Some(topics), SubscriptionType::Homogeneous) => topics.clone(),
                _ => self.topics_of(metadata, &view.metadata.topics),
            };
            shared.get_or_insert_with(|| topics.clone());
            let replaces = updated.replaces.filter(|_| id == updated.id);
            let before = self.target_of(id, replaces).unwrap_or(&empty);
            candidates.push(Candidate { id, instance_id: metadata.instance_id.as_deref(), topics, before });
        }

        let counts = partition_counts(&candidates, &view.metadata.topics);
        let preferred = preferred_assignor(self.members_with(updated).map(|(_, member)| member));
        let assignor = preferred.unwrap_or(view.settings.assignor);
        let assigned = assignor::assign(assignor, subscribed, &mut candidates, &counts);

        // Write only the targets that have changed.
        let mut own_target = Partitions::default();
        for (candidate, partitions) in candidates.iter().zip(assigned) {
            if self.targets.get(candidate.id) != Some(&partitions) {
                records.push(self.target_record(candidate.id, Some(&partitions)));
            }
            if *candidate.id == **updated.id {
                own_target = partitions;
            }
        }
        records.push(self.assignment_record(epoch));
        own_target
    }

    /// The existing topics that a member subscribes to.
    pub(super) fn topics_of(&self, member: &MemberMetadata, topics: &TopicsImage) -> Rc<[Uuid]> {
        let matched = member.pattern().and_then(|pattern| self.matches.get(pattern));
        let names: BTreeSet<&Arc<str>> =
            member.topics.iter().chain(matched.into_iter().flat_map(|matches| &matches.topics)).collect();
        names.into_iter().filter_map(|name| topics.by_name(name)).map(|topic| topic.id).collect()
    }
}

/// The assignor that most members prefer.
pub(super) fn preferred_assignor<'a>(members: impl Iterator<Item = &'a MemberMetadata>) -> Option<Assignor> {
    let mut votes: HashMap<&str, usize> = HashMap::new();
    for name in members.filter_map(|member| member.assignor.as_deref()) {
        *votes.entry(name).or_default() += 1;
    }

    // `max_by_key` returns the last maximum, so reversing makes the first assignor win a tie.
    let known = Assignor::ALL.into_iter().rev().filter(|assignor| votes.contains_key(assignor.name()));
    known.max_by_key(|assignor| votes.get(assignor.name()))
}

fn partition_counts(candidates: &[Candidate<'_>], topics: &TopicsImage) -> PartitionCounts {
    let mut counts = PartitionCounts::new();
    // Neighbouring members often share the same list of topics, which needs to be visited only once.
    let lists = candidates.chunk_by(|a, b| Rc::ptr_eq(&a.topics, &b.topics));
    for id in lists.flat_map(|alike| alike[0].topics.iter()) {
        counts.entry(*id).or_insert_with(|| {
            topics.by_id(*id).and_then(|topic| i32::try_from(topic.partitions.len()).ok()).unwrap_or(0)
        });
    }
    counts
}
