//! What the groups of the newer protocols have in common: consumer groups (KIP-848), share groups (KIP-932)
//! and streams groups (KIP-1071).
//!
//! Each type of group is a pure state machine. An event returns the records to write, and the group changes
//! only when the caller applies those records after appending them to the log.

use std::sync::Arc;

use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::internal_topics::offsets::OffsetsRecord;

use super::Now;

/// The member epoch of a member that leaves.
pub(super) const LEAVE_EPOCH: i32 = -1;
/// The member epoch of a static member that leaves temporarily.
pub(super) const STATIC_LEAVE_EPOCH: i32 = -2;

/// A group whose members get their assignment from the coordinator.
pub(in crate::group) trait ModernGroup {
    /// State that is kept only in memory.
    type SoftState;

    /// Creates a group without members. The group is stored only once its first record has been written.
    fn new(id: Arc<str>) -> Self;

    /// The group id in a record. `None` if the record does not belong to this type of group.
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

    /// Stores the in-memory state that results from a change, after the change's records have been applied.
    /// Returns whether this may have changed the group state that ListGroups reports.
    fn record(&mut self, soft: Self::SoftState) -> bool;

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

/// The context of an event in a group: the time, the metadata and the settings.
#[derive(Clone, Copy)]
pub(crate) struct View<'a, Settings> {
    pub(crate) now: Now,
    pub(crate) metadata: &'a MetadataImage,
    /// The metadata offset of the last change that may have affected one of the group's topics.
    pub(crate) topics_changed: i64,
    /// The metadata offset of the last topic creation.
    pub(crate) topics_created: i64,
    pub(crate) settings: &'a Settings,
}

impl<Settings> View<'_, Settings> {
    /// Whether a new assignment may be computed: `interval_ms` must have passed since the previous one, which
    /// was computed at `assigned_ms`. Until then, members keep their target assignments.
    ///
    /// An assignment visits every member. So a large group waits at least as long as in Apache Kafka, or starting
    /// all its members would take quadratic time.
    pub(super) fn may_assign(&self, assigned_ms: Option<i64>, interval_ms: i32, members: usize) -> bool {
        const LARGE_GROUP: usize = 100;
        const KAFKA_INTERVAL_MS: i32 = 1000;

        let interval_ms =
            if members >= LARGE_GROUP { interval_ms.max(KAFKA_INTERVAL_MS) } else { interval_ms };
        assigned_ms.is_none_or(|at| self.now.monotonic_ms - at >= i64::from(interval_ms))
    }
}

/// The result of an event in a share group or streams group. The shard writes the records before it acts on
/// the other fields.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Change<T, SoftState> {
    pub(crate) records: Vec<OffsetsRecord>,
    pub(crate) timer_updates: Vec<TimerUpdate>,
    pub(crate) soft: SoftState,
    pub(crate) response: T,
}

/// A member's progress towards its target assignment of partitions or tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reconciliation {
    /// The member has the whole assignment of its epoch.
    #[default]
    Stable,
    /// The member must revoke partitions or tasks before it can advance to the next epoch.
    Unrevoked,
    /// The member waits for partitions or tasks that other members have yet to revoke.
    Unreleased,
    /// A newer broker wrote a state that this one does not know.
    Unknown,
}

impl Reconciliation {
    /// The code of this state in a record. Codes start at `first`: 0 in consumer groups, and 1 in streams
    /// groups.
    pub(super) fn code(self, first: i8) -> i8 {
        if self == Self::Unknown { i8::MAX } else { first + self as i8 }
    }

    pub(super) fn from_code(code: i8, first: i8) -> Self {
        let known = [Self::Stable, Self::Unrevoked, Self::Unreleased];
        known.into_iter().find(|state| state.code(first) == code).unwrap_or(Self::Unknown)
    }
}

/// An instruction to set or stop one of a member's timers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimerUpdate {
    pub(crate) member: Arc<str>,
    pub(crate) timer: MemberTimer,
    pub(crate) when: When,
}

/// When a timer fires, in ms from now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    In(i32),
    /// Like `In`, but a running timer keeps its deadline.
    InUnlessSet(i32),
    Never,
}

/// A timer of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum MemberTimer {
    /// The session timeout.
    Session,
    /// The time limit for revoking partitions.
    Rebalance,
    /// The time limit for a classic member to rejoin.
    Join,
    /// The time limit for a classic member to send SyncGroup.
    Sync,
}

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected {
    /// The error code.
    pub error: ErrorCode,
    /// The error message. Empty if the code needs no explanation.
    pub message: String,
}

impl From<ErrorCode> for Rejected {
    fn from(error: ErrorCode) -> Self {
        Self { error, message: String::new() }
    }
}

impl Rejected {
    pub(crate) fn new(error: ErrorCode, message: impl Into<String>) -> Self {
        Self { error, message: message.into() }
    }

    pub(super) fn unknown_member(member_id: &str, group_id: &str) -> Self {
        let message = format!("Member {member_id} is not a member of group {group_id}.");
        Self::new(ErrorCode::UNKNOWN_MEMBER_ID, message)
    }

    pub(super) fn unreleased_instance(member_id: &str, instance_id: Option<&str>) -> Self {
        let message =
            format!("Member {member_id} still has the instance id {}.", instance_id.unwrap_or_default());
        Self::new(ErrorCode::UNRELEASED_INSTANCE_ID, message)
    }

    pub(super) fn fenced_epoch(sent: i32, current: i32) -> Self {
        let message = format!(
            "The member sent the epoch {sent}, but it has the epoch {current}. It must give up its partitions and join again."
        );
        Self::new(ErrorCode::FENCED_MEMBER_EPOCH, message)
    }
}
