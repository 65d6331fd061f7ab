//! The member and epoch checks of a streams group for OffsetCommit and OffsetFetch.

use protocol::ErrorCode;

use super::topology::sources;
use super::{Member, StreamsGroup, TaskId};

/// The sender of offsets, as it describes itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Committer<'a> {
    /// Empty for a client outside of the group.
    pub(crate) member_id: &'a str,
    /// Negative for a client outside of the group.
    pub(crate) epoch: i32,
    /// Whether the request is new enough to have member epochs.
    pub(crate) knows_epochs: bool,
}

impl StreamsGroup {
    /// Checks whether the sender may commit offsets for these partitions.
    ///
    /// A member commits with the epoch that it knows. It may be an older one, as long as the member has had the task since then.
    pub(crate) fn check_commit<'a>(
        &self,
        by: Committer<'_>,
        mut partitions: impl Iterator<Item = (&'a str, i32)>,
    ) -> Result<(), ErrorCode> {
        if by.epoch < 0 && self.members.is_empty() {
            return Ok(());
        }
        let member = self.members.get(by.member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if !by.knows_epochs {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        let may = by.epoch == member.current.epoch
            || by.epoch < member.current.epoch
                && partitions.all(|partition| self.had_since(member, by.epoch, partition));
        if may { Ok(()) } else { Err(ErrorCode::STALE_MEMBER_EPOCH) }
    }

    /// Whether a member has had the task of a partition since `epoch` or longer.
    fn had_since(&self, member: &Member, epoch: i32, (topic, partition): (&str, i32)) -> bool {
        let parts = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        let mut reading = parts.filter(|part| sources(part).any(|source| source == topic));
        reading.any(|part| {
            let task: TaskId = (part.subtopology_id.as_str().into(), partition);
            member.current.since.get(&task).is_some_and(|since| *since <= epoch)
        })
    }

    /// Checks whether the sender may read the offsets of the group.
    pub(crate) fn check_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        let Some(member_id) = member_id.filter(|id| epoch >= 0 || !id.is_empty()) else { return Ok(()) };
        let member = self.members.get(member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.current.epoch == epoch { Ok(()) } else { Err(ErrorCode::STALE_MEMBER_EPOCH) }
    }

    /// Whether the members read this topic. Its offsets must also be kept while the group waits for another topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let mut parts = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        !self.is_empty() && parts.any(|part| sources(part).any(|source| source == topic))
    }
}
