//! What the groups of the newer protocols have in common: consumer groups (KIP-848), share groups (KIP-932) and streams
//! groups (KIP-1071).
//!
//! The state machine of each is pure. It returns records, and applies them when they are in the log.

use std::sync::Arc;

use metadata::image::MetadataImage;
use protocol::internal_topics::offsets::OffsetsRecord;

use super::Now;

/// A group whose members get their assignment from the coordinator.
pub(in crate::group) trait ModernGroup {
    /// What a group remembers without a record.
    type Noted;

    /// Creates a group without members. It exists once it has a record.
    fn new(id: Arc<str>) -> Self;

    /// The id of the group of this kind that has the record. `None` if it is another record.
    fn id_in(record: &OffsetsRecord) -> Option<&str>;

    /// Whether the group has this member.
    fn has_member(&self, member_id: &str) -> bool;

    /// The member id and the client id of each member, except static members that have left temporarily.
    fn clients(&self) -> impl Iterator<Item = (Arc<str>, Arc<str>)>;

    /// The group epoch.
    fn epoch(&self) -> i32;

    /// The record that bumps the group epoch, so that the assignment is computed again.
    fn next_epoch_record(&self) -> OffsetsRecord;

    /// Applies a record of this group that is in the log.
    fn apply(&mut self, record: OffsetsRecord) -> Applied;

    /// Keeps what a change has found out. The records of the change are written and applied. Returns whether this may change
    /// the state that administrators see.
    fn note(&mut self, noted: Self::Noted) -> bool;

    /// Whether the assignment depends on any of these topics.
    fn depends_on(&self, topics: &[Arc<str>]) -> bool;

    /// The records that delete the group.
    fn tombstones(&self) -> Vec<OffsetsRecord>;
}

/// Whether a group exists after a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Applied {
    Exists,
    IsGone,
}

/// What a group sees of the world when something happens.
#[derive(Clone, Copy)]
pub(crate) struct View<'a, Settings> {
    pub(crate) now: Now,
    pub(crate) metadata: &'a MetadataImage,
    /// The offset of the last metadata that may have changed a topic of the group.
    pub(crate) topics_changed: i64,
    /// The offset of the last metadata that created a topic.
    pub(crate) topics_created: i64,
    pub(crate) settings: &'a Settings,
}

impl<Settings> View<'_, Settings> {
    /// Whether a group may assign now, if it has last done so at `assigned_ms`. Until then, its members keep their targets.
    pub(super) fn may_assign(&self, assigned_ms: Option<i64>, interval_ms: i32) -> bool {
        assigned_ms.is_none_or(|at| self.now.ticks_ms - at >= i64::from(interval_ms))
    }
}
