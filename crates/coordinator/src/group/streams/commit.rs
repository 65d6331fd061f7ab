//! The member and epoch checks of a streams group for OffsetCommit and OffsetFetch.

use protocol::ErrorCode;

use super::topology::sources;
use super::{Member, StreamsGroup, TaskId};

/// The member id and epoch that an offset commit carries.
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
    /// An outdated member epoch is accepted if the task for every partition was assigned to the member in
    /// that epoch or earlier.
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

        if by.epoch == member.current.epoch {
            return Ok(());
        }
        if by.epoch < member.current.epoch
            && partitions.all(|partition| self.has_owned_since(member, by.epoch, partition))
        {
            return Ok(());
        }
        Err(ErrorCode::STALE_MEMBER_EPOCH)
    }

    /// Whether a member has owned the task for a partition since `epoch` or earlier.
    fn has_owned_since(&self, member: &Member, epoch: i32, (topic, partition): (&str, i32)) -> bool {
        let parts = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        let mut reading = parts.filter(|part| sources(part).any(|source| source == topic));
        reading.any(|part| {
            let task: TaskId = (part.subtopology_id.as_str().into(), partition);
            member.current.assigned_since.get(&task).is_some_and(|from| *from <= epoch)
        })
    }

    /// Checks whether the sender may read the offsets of the group.
    pub(crate) fn check_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        // A client outside the group may always fetch.
        let Some(member_id) = member_id.filter(|id| epoch >= 0 || !id.is_empty()) else { return Ok(()) };
        let member = self.members.get(member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.current.epoch == epoch { Ok(()) } else { Err(ErrorCode::STALE_MEMBER_EPOCH) }
    }

    /// Whether the members read this topic. That is true even while the group cannot run because another
    /// topic is missing, so that the committed offsets do not expire in the meantime.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let mut parts = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        !self.is_empty() && parts.any(|part| sources(part).any(|source| source == topic))
    }
}
