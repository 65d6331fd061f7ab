//! One consumer group of KIP-848: the state machine behind ConsumerGroupHeartbeat.
//!
//! The coordinator assigns the partitions. Three epochs track the progress of a rebalance:
//!
//! ```text
//!   group epoch ────────► assignment epoch ────────► member epoch
//!   rises when members    the group epoch for which  the assignment that the member
//!   or topics change      partitions were assigned   has reached, with its own heartbeats
//! ```
//!
//! The code is pure. An event does not modify the group, but returns a [`Change`] with the records to write.
//! Once they are written, the caller passes them to [`ConsumerGroup::apply`], just as it does when replaying
//! the log. A new coordinator therefore arrives at the same state as the old one.
//!
//! Invariants:
//! - A partition has at most one owner at any time.
//! - Epochs never decrease, and member epoch <= assignment epoch <= group epoch.
//! - A heartbeat that changes nothing writes no record, and does not iterate over the group's partitions.

mod assignor;
mod classic_members;
mod convert;
mod follow;
mod heartbeat;
mod leave;
mod member;
mod partitions;
mod pattern;
mod reconcile;
mod records;
mod subscriptions;
mod target;
#[cfg(test)]
mod tests;
mod view;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use protocol::internal_topics::offsets::OffsetsRecord;
use uuid::Uuid;

use super::classic::ClassicGroup;
use super::modern::{Applied, ModernGroup, STATIC_LEAVE_EPOCH, TimerUpdate};
use super::name_counts::NameCounts;

pub use self::assignor::Assignor;
pub(crate) use self::convert::Upgrade;
use self::member::{Current, Member, MemberMetadata};
pub use self::partitions::Partitions;
pub(crate) use self::pattern::{Matches, look_up};
use self::subscriptions::Subscriptions;
pub(crate) use self::subscriptions::hash_of_topics;

/// A consumer group.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ConsumerGroup {
    id: Arc<str>,
    epoch: i32,
    /// The hash of the subscribed topics' metadata when the group reached `epoch`.
    metadata_hash: i64,
    assignment_epoch: i32,
    members: BTreeMap<Arc<str>, Member>,
    /// The member id for each instance id.
    static_members: HashMap<Arc<str>, Arc<str>>,
    /// The target assignment of each member.
    targets: HashMap<Arc<str>, Partitions>,
    /// The current owner of each partition, including partitions that are pending revocation.
    owners: HashMap<(Uuid, i32), Arc<str>>,
    /// The number of members that subscribe to each topic by name.
    topics: NameCounts,
    /// The number of members with each pattern.
    patterns: NameCounts,
    /// The topics that each pattern has resolved to.
    matches: BTreeMap<Arc<str>, Matches>,
    /// Whether the log still has a ConsumerGroupPartitionMetadata record for this group. Only Kafka before
    /// 4.1 needs that record, so the group deletes it the next time it checks its topics.
    has_old_metadata: bool,
    soft: SoftState,
}

/// State that is kept only in memory. A new coordinator rebuilds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SoftState {
    /// When this coordinator last computed a target assignment.
    assigned_ms: Option<i64>,
    /// The metadata offset at which the group last checked whether its subscribed topics had changed.
    checked_at: Option<i64>,
    /// Whether the patterns are being resolved in the background.
    is_looking_up: bool,
}

pub(crate) type View<'a> = super::modern::View<'a, Settings>;

/// The settings of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The shortest time between two assignments (KIP-1263).
    pub assignment_interval_ms: i32,
    /// `group.consumer.max.size`.
    pub max_size: usize,
    /// The default assignor, which is the first of `group.consumer.assignors`. Members may ask for another
    /// one.
    pub assignor: Assignor,
    /// `consumer.session.timeout.ms` of the group, or that of the broker.
    pub session_timeout_ms: i32,
    /// `consumer.heartbeat.interval.ms` of the group, or that of the broker.
    pub heartbeat_interval_ms: i32,
    /// `group.consumer.regex.refresh.interval.ms`.
    pub pattern_refresh_ms: i32,
    /// Whether a classic group with members may become a consumer group (`group.consumer.migration.policy`).
    pub may_upgrade: bool,
    /// Whether a consumer group may become a classic group again.
    pub may_downgrade: bool,
    /// `group.max.size`.
    pub classic_max_size: usize,
}

/// The result of an event. The shard writes and applies the records before it acts on the other fields.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Change<T> {
    pub(crate) records: Vec<OffsetsRecord>,
    pub(crate) timer_updates: Vec<TimerUpdate>,
    pub(crate) soft: SoftState,
    /// The subscription patterns that the caller must resolve to topics. It passes the result to
    /// [`ConsumerGroup::patterns_resolved`].
    pub(crate) look_up: BTreeSet<Arc<str>>,
    /// The classic group that replaces this one in a downgrade.
    pub(crate) classic: Option<Box<ClassicGroup>>,
    pub(crate) response: T,
}

impl<T> Change<T> {
    /// Replaces the response.
    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Change<U> {
        let Self { records, timer_updates, soft, look_up, classic, response: before } = self;
        Change { records, timer_updates, soft, look_up, classic, response: convert(before) }
    }
}

impl ModernGroup for ConsumerGroup {
    type SoftState = SoftState;

    fn new(id: Arc<str>) -> Self {
        Self { id, ..Self::default() }
    }

    fn id_in(record: &OffsetsRecord) -> Option<&str> {
        Some(match record {
            OffsetsRecord::ConsumerGroup(key, _) => &key.group_id,
            OffsetsRecord::ConsumerGroupPartitions(key, _) => &key.group_id,
            OffsetsRecord::ConsumerGroupMember(key, _) => &key.group_id,
            OffsetsRecord::ConsumerGroupTarget(key, _) => &key.group_id,
            OffsetsRecord::ConsumerGroupTargetMember(key, _) => &key.group_id,
            OffsetsRecord::ConsumerGroupCurrentMember(key, _) => &key.group_id,
            OffsetsRecord::ConsumerGroupRegularExpression(key, _) => &key.group_id,
            _ => return None,
        })
    }

    fn clients(&self) -> impl Iterator<Item = (Arc<str>, Arc<str>)> {
        let present = self.members.iter().filter(|(_, member)| member.current.epoch != STATIC_LEAVE_EPOCH);
        present.map(|(id, member)| (id.clone(), member.metadata.client_id.clone()))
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
            OffsetsRecord::ConsumerGroup(_, Some(value)) => {
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
            }
            OffsetsRecord::ConsumerGroup(_, None) => return Applied::IsGone,
            OffsetsRecord::ConsumerGroupPartitions(_, value) => self.has_old_metadata = value.is_some(),
            OffsetsRecord::ConsumerGroupMember(key, Some(value)) => {
                self.set_metadata(&key.member_id, MemberMetadata::from_record(value));
            }
            OffsetsRecord::ConsumerGroupMember(key, None) => self.remove_member(&key.member_id),
            OffsetsRecord::ConsumerGroupTarget(_, value) => {
                self.assignment_epoch = value.map_or(0, |value| value.assignment_epoch);
            }
            OffsetsRecord::ConsumerGroupTargetMember(key, Some(value)) => {
                self.targets.insert(key.member_id.into(), Partitions::from_record(&value.topic_partitions));
            }
            OffsetsRecord::ConsumerGroupTargetMember(key, None) => drop(self.targets.remove(&*key.member_id)),
            OffsetsRecord::ConsumerGroupCurrentMember(key, Some(value)) => {
                self.set_current(&key.member_id, Current::from_record(&value));
            }
            OffsetsRecord::ConsumerGroupCurrentMember(key, None)
                if self.members.contains_key(&*key.member_id) =>
            {
                self.set_current(&key.member_id, Current::left());
            }
            OffsetsRecord::ConsumerGroupRegularExpression(key, Some(value)) => {
                self.matches.insert(key.regular_expression.into(), Matches::from_record(value));
            }
            OffsetsRecord::ConsumerGroupRegularExpression(key, None) => {
                self.matches.remove(&*key.regular_expression);
            }
            _ => {}
        }
        Applied::Exists
    }

    fn record(&mut self, soft: SoftState) -> bool {
        self.soft = soft;
        false
    }

    fn depends_on(&self, topics: &[Arc<str>]) -> bool {
        topics.iter().any(|topic| self.is_subscribed_to(topic))
    }

    fn tombstones(&self) -> Vec<OffsetsRecord> {
        self.tombstone_records()
    }
}

impl ConsumerGroup {
    /// A change that only returns `response`, without records or timers.
    fn unchanged<T>(&self, response: T) -> Change<T> {
        Change {
            records: Vec::new(),
            timer_updates: Vec::new(),
            soft: self.soft,
            look_up: BTreeSet::new(),
            classic: None,
            response,
        }
    }

    /// The member id as stored in `members`, so that all copies of the id share one allocation. Allocates if
    /// the member is new.
    fn key_of(&self, member_id: &str) -> Arc<str> {
        self.members.get_key_value(member_id).map_or_else(|| member_id.into(), |(id, _)| id.clone())
    }

    fn set_metadata(&mut self, member_id: &str, metadata: MemberMetadata) {
        let id = self.key_of(member_id);
        let instance = metadata.instance_id.clone();
        self.topics.add(&metadata.topics);
        self.patterns.add(metadata.pattern());

        let before = std::mem::replace(&mut self.members.entry(id.clone()).or_default().metadata, metadata);
        self.forget_metadata(member_id, &before);
        self.static_members.extend(instance.map(|instance| (instance, id)));
    }

    fn forget_metadata(&mut self, member_id: &str, metadata: &MemberMetadata) {
        self.topics.remove(&metadata.topics);
        self.patterns.remove(metadata.pattern());

        // Remove the instance id only if it still maps to this member. After a static member has restarted,
        // it maps to the new member id.
        if let Some(instance) = &metadata.instance_id
            && self.static_members.get(instance).is_some_and(|id| **id == *member_id)
        {
            self.static_members.remove(instance);
        }
    }

    fn set_current(&mut self, member_id: &str, current: Current) {
        let id = self.key_of(member_id);
        // Make this member the owner of its partitions, even if another owner is still recorded. That can be
        // the old member id of a restarted static member, for example.
        let held: Vec<_> = current.held().map(|partition| (partition, id.clone())).collect();
        let before = std::mem::replace(&mut self.members.entry(id.clone()).or_default().current, current);
        self.release(&id, &before);
        self.owners.extend(held);
    }

    /// Frees the partitions in `before` that this member still owns.
    fn release(&mut self, member_id: &str, before: &Current) {
        for partition in before.held() {
            if self.owners.get(&partition).is_some_and(|holder| **holder == *member_id) {
                self.owners.remove(&partition);
            }
        }
    }

    fn remove_member(&mut self, member_id: &str) {
        // Compaction can remove the target's tombstone before the member's.
        self.targets.remove(member_id);
        let Some(member) = self.members.remove(member_id) else { return };
        self.release(member_id, &member.current);
        self.forget_metadata(member_id, &member.metadata);
    }
}
