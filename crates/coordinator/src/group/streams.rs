//! One streams group (KIP-1071): the state machine behind StreamsGroupHeartbeat.
//!
//! The members run a Kafka Streams application. It has a topology of subtopologies, and each subtopology has
//! a task for each partition that it reads. The coordinator creates the topics that the topology needs, and
//! assigns the tasks. Epochs work as in consumer groups ([`super::consumer`]).
//!
//! The code is pure. An event does not modify the group, but returns a [`Change`] with the records to write.
//! Once they are written, the caller passes them to [`StreamsGroup::apply`], just as it does when replaying
//! the log.
//!
//! Invariants:
//! - At any time, at most one member runs a task. A process has each task at most once, as active or as
//!   standby task.
//! - No task is assigned until all topics of the topology exist with the right partition counts.
//! - Epochs never decrease, and the assignment epoch never exceeds the group epoch.
//! - A heartbeat that changes nothing writes no record.

mod assignor;
mod commit;
mod heartbeat;
mod leave;
mod member;
mod reconcile;
mod records;
mod task_offsets;
mod tasks;
#[cfg(test)]
mod tests;
mod topology;
mod view;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use protocol::internal_topics::offsets::{OffsetsRecord, StreamsGroupTopologyValue};

pub(crate) use self::commit::Committer;
pub use self::heartbeat::Heartbeat;
use self::member::{Current, Member};
use self::task_offsets::TaskOffsets;
use self::tasks::{Role, TaskId, Tasks};
use self::topology::Configured;

use super::modern::{Applied, ModernGroup, STATIC_LEAVE_EPOCH};
/// The key under which the group's record stores the number of standby replicas used for the assignment.
const STANDBY_REPLICAS: &str = "num.standby.replicas";

/// A streams group.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StreamsGroup {
    id: Arc<str>,
    epoch: i32,
    inputs: AssignmentInputs,
    assignment_epoch: i32,
    topology: Option<Arc<StreamsGroupTopologyValue>>,
    members: BTreeMap<Arc<str>, Member>,
    /// The target assignment of each member.
    targets: HashMap<Arc<str>, Tasks>,
    soft: SoftState,
}

/// The inputs of an assignment other than the members. Any change bumps the group epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AssignmentInputs {
    /// The hash of the topics of the topology.
    metadata_hash: i64,
    /// The topology's epoch, if all topics of the topology exist with the right partition counts. Otherwise
    /// -1.
    validated_epoch: i32,
    /// The number of standby replicas per stateful task. `None` if Kafka before 4.2 wrote the record.
    standby_replicas: Option<i32>,
}

/// State that is kept only in memory. A new coordinator rebuilds it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SoftState {
    /// When this coordinator last computed a target assignment.
    assigned_ms: Option<i64>,
    /// The metadata offset at which the group last checked the topics of its topology.
    checked_at: i64,
    configured: Option<Arc<Configured>>,
    /// The version of the endpoint information for interactive queries. It is bumped when a member's endpoint
    /// changes, or when a member with an endpoint gets different tasks.
    endpoint_epoch: i32,
    /// The member that has requested a shutdown of the application.
    shutdown_by: Option<Arc<str>>,
    /// The end of the initial rebalance delay, during which the group waits for more members and assigns no
    /// tasks.
    initial_delay_end_ms: i64,
    /// The task offsets from the current heartbeat, with the id of the member that sent them. They are held
    /// here only until [`StreamsGroup::record`] stores them in the member.
    reported: Option<(Arc<str>, TaskOffsets)>,
}

impl Default for SoftState {
    fn default() -> Self {
        Self {
            assigned_ms: None,
            checked_at: -1,
            configured: None,
            endpoint_epoch: 0,
            shutdown_by: None,
            initial_delay_end_ms: i64::MIN,
            reported: None,
        }
    }
}

pub(crate) type View<'a> = super::modern::View<'a, Settings>;
pub(crate) type Change<T> = super::modern::Change<T, SoftState>;

/// The settings of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The shortest time between two assignments (KIP-1263).
    pub assignment_interval_ms: i32,
    /// `group.streams.max.size`.
    pub max_size: usize,
    /// `streams.session.timeout.ms` of the group, or that of the broker.
    pub session_timeout_ms: i32,
    /// `streams.heartbeat.interval.ms` of the group, or that of the broker.
    pub heartbeat_interval_ms: i32,
    /// `streams.num.standby.replicas` of the group, or that of the broker.
    pub standby_replicas: i32,
    /// `streams.initial.rebalance.delay.ms` of the group, or that of the broker.
    pub initial_delay_ms: i32,
    /// `streams.task.offset.interval.ms` of the group: how often members report their task offsets.
    pub task_offset_interval_ms: i32,
}

/// What a heartbeat does if topics of the application are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfMissing {
    /// Write nothing, so that the caller can create the topics first.
    Wait,
    /// Process the heartbeat. The members get no tasks yet.
    GoOn,
}

impl StreamsGroup {
    fn member_mut(&mut self, id: &str) -> &mut Member {
        self.members.entry(id.into()).or_default()
    }
}

impl ModernGroup for StreamsGroup {
    type SoftState = SoftState;

    fn new(id: Arc<str>) -> Self {
        Self {
            id,
            epoch: 0,
            inputs: AssignmentInputs { metadata_hash: 0, validated_epoch: -1, standby_replicas: None },
            assignment_epoch: 0,
            topology: None,
            members: BTreeMap::new(),
            targets: HashMap::new(),
            soft: SoftState::default(),
        }
    }

    fn id_in(record: &OffsetsRecord) -> Option<&str> {
        Some(match record {
            OffsetsRecord::StreamsGroup(key, _) => &key.group_id,
            OffsetsRecord::StreamsGroupMember(key, _) => &key.group_id,
            OffsetsRecord::StreamsGroupTarget(key, _) => &key.group_id,
            OffsetsRecord::StreamsGroupTargetMember(key, _) => &key.group_id,
            OffsetsRecord::StreamsGroupCurrentMember(key, _) => &key.group_id,
            OffsetsRecord::StreamsGroupTopology(key, _) => &key.group_id,
            _ => return None,
        })
    }

    fn clients(&self) -> impl Iterator<Item = (Arc<str>, Arc<str>)> {
        let present = self.members.iter().filter(|(_, member)| member.current.epoch != STATIC_LEAVE_EPOCH);
        present.map(|(id, member)| (id.clone(), member.metadata.client_id.as_str().into()))
    }

    fn epoch(&self) -> i32 {
        self.epoch
    }

    fn next_epoch_record(&self) -> OffsetsRecord {
        self.epoch_record(self.epoch + 1, self.inputs)
    }

    fn has_member(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id)
    }

    fn apply(&mut self, record: OffsetsRecord) -> Applied {
        match record {
            OffsetsRecord::StreamsGroup(_, Some(value)) => {
                self.epoch = value.epoch;
                self.inputs = AssignmentInputs::from_record(&value);
            }
            OffsetsRecord::StreamsGroup(_, None) => return Applied::IsGone,
            OffsetsRecord::StreamsGroupMember(key, Some(value)) => {
                self.member_mut(&key.member_id).metadata = Arc::new(value);
            }
            OffsetsRecord::StreamsGroupMember(key, None) => {
                self.targets.remove(&*key.member_id);
                self.members.remove(&*key.member_id);
            }
            OffsetsRecord::StreamsGroupTarget(_, value) => {
                self.assignment_epoch = value.map_or(0, |value| value.assignment_epoch);
            }
            OffsetsRecord::StreamsGroupTargetMember(key, Some(value)) => {
                self.targets.insert(key.member_id.into(), Tasks::from_target(&value));
            }
            OffsetsRecord::StreamsGroupTargetMember(key, None) => drop(self.targets.remove(&*key.member_id)),
            OffsetsRecord::StreamsGroupCurrentMember(key, Some(value)) => {
                self.member_mut(&key.member_id).current = Current::from_record(&value);
            }
            OffsetsRecord::StreamsGroupTopology(_, value) => {
                self.topology = value.map(topology::sorted).map(Arc::new);
                self.soft.configured = None;
            }
            // The tombstone of a current assignment needs no action, because the member's own tombstone
            // follows it.
            _ => {}
        }
        Applied::Exists
    }

    fn record(&mut self, soft: SoftState) -> bool {
        let configured = |soft: &SoftState| soft.configured.as_ref().map(Arc::as_ptr);
        let has_rechecked_topics = configured(&self.soft) != configured(&soft);
        self.soft = soft;

        if let Some((id, offsets)) = self.soft.reported.take()
            && let Some(member) = self.members.get_mut(&id)
        {
            member.offsets = offsets;
        }

        // A shutdown request ends when the last member has left.
        if self.members.is_empty() {
            self.soft.shutdown_by = None;
        }
        has_rechecked_topics
    }

    fn depends_on(&self, topics: &[Arc<str>]) -> bool {
        let required = self.topology.as_deref().map(topology::required_topics).unwrap_or_default();
        topics.iter().any(|topic| required.contains(&**topic))
    }

    fn tombstones(&self) -> Vec<OffsetsRecord> {
        self.tombstone_records()
    }
}
