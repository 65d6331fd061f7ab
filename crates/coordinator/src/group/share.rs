//! One share group (KIP-932): the state machine behind ShareGroupHeartbeat.
//!
//! The members of a share group consume partitions together, so a member takes a new assignment at once,
//! without any revocation. The partition leader decides which member gets which record (`broker::share`).
//!
//! The code is pure. An event does not modify the group, but returns a [`Change`] with the records to write.
//! Once they are written, the caller passes them to [`ShareGroup::apply`], just as it does when replaying the
//! log.
//!
//! Invariants:
//! - Members get only partitions whose state the share coordinator has initialized ([`StatePartitions`]).
//! - Epochs never decrease, and the assignment epoch never exceeds the group epoch.
//! - A heartbeat that changes nothing writes no record.

mod assignor;
mod heartbeat;
mod records;
mod states;
#[cfg(test)]
mod tests;
mod view;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use protocol::internal_topics::offsets::OffsetsRecord;

use super::consumer::Partitions;
use super::modern::{Applied, ModernGroup};
use super::name_counts::NameCounts;

pub use self::heartbeat::Heartbeat;
pub(crate) use self::states::StatePartitions;

/// A share group.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ShareGroup {
    id: Arc<str>,
    epoch: i32,
    /// The hash of the subscribed topics' metadata when the group reached `epoch`.
    metadata_hash: i64,
    assignment_epoch: i32,
    members: BTreeMap<Arc<str>, Member>,
    /// The target assignment of each member.
    targets: HashMap<Arc<str>, Partitions>,
    /// The number of members that subscribe to each topic.
    topics: NameCounts,
    states: StatePartitions,
    soft: SoftState,
}

/// State that is kept only in memory. A new coordinator rebuilds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SoftState {
    /// When this coordinator last computed a target assignment.
    assigned_ms: Option<i64>,
    /// The metadata offset at which the group last checked whether its subscribed topics had changed.
    checked_at: Option<i64>,
    /// When the share coordinator was last asked to initialize partitions.
    init_requested_ms: Option<i64>,
}

/// A member of a share group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Member {
    metadata: MemberMetadata,
    /// The member epoch.
    epoch: i32,
    /// The previous member epoch, which the member still sends if it missed the last response.
    previous_epoch: i32,
    assigned: Partitions,
}

/// The metadata that a member has sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MemberMetadata {
    rack_id: Option<Arc<str>>,
    client_id: Arc<str>,
    client_host: Arc<str>,
    /// The topics that the member subscribes to.
    topics: BTreeSet<Arc<str>>,
}

pub(crate) type View<'a> = super::modern::View<'a, Settings>;
pub(crate) type Change<T> = super::modern::Change<T, SoftState>;

/// The settings of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The shortest time between two assignments (KIP-1263).
    pub assignment_interval_ms: i32,
    /// `group.share.max.size`.
    pub max_size: usize,
    /// `share.session.timeout.ms` of the group, or that of the broker.
    pub session_timeout_ms: i32,
    /// `share.heartbeat.interval.ms` of the group, or that of the broker.
    pub heartbeat_interval_ms: i32,
}

impl ModernGroup for ShareGroup {
    type SoftState = SoftState;

    fn new(id: Arc<str>) -> Self {
        // Start at epoch 1, so that the first member gets epoch 2 as in Apache Kafka.
        Self { id, epoch: 1, ..Self::default() }
    }

    fn id_in(record: &OffsetsRecord) -> Option<&str> {
        Some(match record {
            OffsetsRecord::ShareGroup(key, _) => &key.group_id,
            OffsetsRecord::ShareGroupMember(key, _) => &key.group_id,
            OffsetsRecord::ShareGroupTarget(key, _) => &key.group_id,
            OffsetsRecord::ShareGroupTargetMember(key, _) => &key.group_id,
            OffsetsRecord::ShareGroupCurrentMember(key, _) => &key.group_id,
            OffsetsRecord::ShareGroupStatePartitions(key, _) => &key.group_id,
            _ => return None,
        })
    }

    fn clients(&self) -> impl Iterator<Item = (Arc<str>, Arc<str>)> {
        self.members.iter().map(|(id, member)| (id.clone(), member.metadata.client_id.clone()))
    }

    fn epoch(&self) -> i32 {
        self.epoch
    }

    fn next_epoch_record(&self) -> OffsetsRecord {
        self.epoch_record(self.epoch + 1, self.metadata_hash)
    }

    fn has_member(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id)
    }

    fn apply(&mut self, record: OffsetsRecord) -> Applied {
        match record {
            OffsetsRecord::ShareGroup(_, Some(value)) => {
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
            }
            OffsetsRecord::ShareGroup(_, None) => return Applied::IsGone,
            OffsetsRecord::ShareGroupMember(key, Some(value)) => {
                let metadata = MemberMetadata::from_record(value);
                self.topics.add(&metadata.topics);
                let before = std::mem::replace(&mut self.member_mut(&key.member_id).metadata, metadata);
                self.topics.remove(&before.topics);
            }
            OffsetsRecord::ShareGroupMember(key, None) => {
                self.targets.remove(&*key.member_id);
                if let Some(member) = self.members.remove(&*key.member_id) {
                    self.topics.remove(&member.metadata.topics);
                }
            }
            OffsetsRecord::ShareGroupTarget(_, value) => {
                self.assignment_epoch = value.map_or(0, |value| value.assignment_epoch);
            }
            OffsetsRecord::ShareGroupTargetMember(key, Some(value)) => {
                self.targets.insert(key.member_id.into(), Partitions::from_record(&value.topic_partitions));
            }
            OffsetsRecord::ShareGroupTargetMember(key, None) => drop(self.targets.remove(&*key.member_id)),
            OffsetsRecord::ShareGroupCurrentMember(key, Some(value)) => {
                let member = self.member_mut(&key.member_id);
                member.epoch = value.member_epoch;
                member.previous_epoch = value.previous_member_epoch;
                member.assigned = Partitions::from_record(&value.assigned_partitions);
            }
            OffsetsRecord::ShareGroupStatePartitions(_, value) => {
                self.states = value.map(StatePartitions::from_record).unwrap_or_default();
            }
            // The tombstone of a current assignment needs no action, because the member's own tombstone
            // follows it.
            _ => {}
        }
        Applied::Exists
    }

    fn record(&mut self, soft: SoftState) -> bool {
        self.soft = soft;
        false
    }

    fn depends_on(&self, topics: &[Arc<str>]) -> bool {
        topics.iter().any(|topic| self.topics.contains_key(topic))
    }

    fn tombstones(&self) -> Vec<OffsetsRecord> {
        self.tombstone_records()
    }
}

impl ShareGroup {
    fn member_mut(&mut self, id: &str) -> &mut Member {
        self.members.entry(id.into()).or_default()
    }
}
