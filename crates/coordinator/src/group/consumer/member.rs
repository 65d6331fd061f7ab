//! A member of a consumer group: its metadata and its current assignment, which have one record each.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;
use std::sync::Arc;

use protocol::internal_topics::offsets::{
    ClassicMemberMetadata, ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
};
use uuid::Uuid;

use super::Settings;
use super::partitions::Partitions;
use crate::group::modern::{LEAVE_EPOCH, Reconciliation};

/// A member of a consumer group.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Member {
    pub(crate) metadata: MemberMetadata,
    pub(crate) current: Current,
}

/// The metadata that a member has sent.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct MemberMetadata {
    pub(crate) instance_id: Option<Arc<str>>,
    pub(crate) rack_id: Option<Arc<str>>,
    pub(crate) client_id: Arc<str>,
    pub(crate) client_host: Arc<str>,
    /// The topics that the member subscribes to by name.
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// The regular expression with which the member subscribes to further topics. Empty if there is none.
    pub(crate) pattern: Arc<str>,
    /// How long the member may take to revoke partitions.
    pub(crate) rebalance_timeout_ms: i32,
    /// The server-side assignor that the member prefers.
    pub(crate) assignor: Option<Arc<str>>,
    /// Set if the member uses the classic protocol.
    pub(crate) classic: Option<ClassicMemberMetadata>,
}

/// A member's current assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Current {
    /// The member epoch.
    pub(crate) epoch: i32,
    /// The previous member epoch, which the member still sends if it missed the last response.
    pub(super) previous_epoch: i32,
    pub(crate) state: Reconciliation,
    /// The partitions that the member may read.
    pub(crate) assigned: Partitions,
    /// The partitions pending revocation. No other member may get them yet.
    pub(super) revoking: Partitions,
    /// For each partition in `assigned` or `revoking`, the member epoch in which it was assigned.
    pub(super) assigned_since: BTreeMap<(Uuid, i32), i32>,
}

impl Default for MemberMetadata {
    fn default() -> Self {
        Self {
            instance_id: None,
            rack_id: None,
            client_id: "".into(),
            client_host: "".into(),
            topics: BTreeSet::new(),
            pattern: "".into(),
            rebalance_timeout_ms: -1,
            assignor: None,
            classic: None,
        }
    }
}

impl MemberMetadata {
    /// The pattern, if the member has one.
    pub(super) fn pattern(&self) -> Option<&Arc<str>> {
        Some(&self.pattern).filter(|pattern| !pattern.is_empty())
    }

    /// The member's session timeout. A classic member chooses its own.
    pub(super) fn session_timeout_ms(&self, settings: &Settings) -> i32 {
        self.classic.as_ref().map_or(settings.session_timeout_ms, |classic| classic.session_timeout_ms)
    }

    pub(super) fn from_record(value: ConsumerGroupMemberMetadataValue) -> Self {
        Self {
            instance_id: value.instance_id.map(Arc::from),
            rack_id: value.rack_id.map(Arc::from),
            client_id: value.client_id.into(),
            client_host: value.client_host.into(),
            topics: value.subscribed_topic_names.into_iter().map(Arc::from).collect(),
            pattern: value.subscribed_topic_regex.unwrap_or_default().into(),
            rebalance_timeout_ms: value.rebalance_timeout_ms,
            assignor: value.server_assignor.map(Arc::from),
            classic: value.classic_member_metadata,
        }
    }

    pub(super) fn to_record(&self) -> ConsumerGroupMemberMetadataValue {
        ConsumerGroupMemberMetadataValue {
            instance_id: self.instance_id.as_deref().map(str::to_owned),
            rack_id: self.rack_id.as_deref().map(str::to_owned),
            client_id: self.client_id.to_string(),
            client_host: self.client_host.to_string(),
            subscribed_topic_names: self.topics.iter().map(|name| name.to_string()).collect(),
            subscribed_topic_regex: Some(self.pattern.to_string()),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            server_assignor: self.assignor.as_deref().map(str::to_owned),
            classic_member_metadata: self.classic.clone(),
        }
    }
}

impl Default for Current {
    fn default() -> Self {
        Self {
            epoch: 0,
            previous_epoch: -1,
            state: Reconciliation::Stable,
            assigned: Partitions::default(),
            revoking: Partitions::default(),
            assigned_since: BTreeMap::new(),
        }
    }
}

impl Current {
    /// A member that has left. It has no partitions.
    pub(super) fn left() -> Self {
        Self { epoch: LEAVE_EPOCH, previous_epoch: LEAVE_EPOCH, ..Self::default() }
    }

    /// The partitions that the member owns, including those pending revocation.
    pub(super) fn held(&self) -> impl Iterator<Item = (Uuid, i32)> {
        self.assigned.iter().chain(self.revoking.iter())
    }

    /// Fills in `assigned_since`. A partition that the member already owned in `before` keeps its epoch from
    /// there. A newly assigned partition gets `epoch`.
    pub(super) fn with_assignment_epochs(self, before: &Self, epoch: i32) -> Self {
        let with_epoch =
            |partition| (partition, before.assigned_since.get(&partition).copied().unwrap_or(epoch));
        Self { assigned_since: self.held().map(with_epoch).collect(), ..self }
    }

    /// Whether the member has fully reconciled with the assignment of `epoch`.
    pub(super) fn has_reached(&self, epoch: i32) -> bool {
        self.state == Reconciliation::Stable && self.epoch == epoch
    }

    pub(super) fn from_record(value: &ConsumerGroupCurrentMemberAssignmentValue) -> Self {
        let assigned_since =
            value.assigned_partitions.iter().chain(&value.partitions_pending_revocation).flat_map(|topic| {
                // Apache Kafka 4.2 and older do not store an epoch for each partition, so fall back to the
                // member epoch.
                let epochs = topic
                    .assignment_epochs
                    .iter()
                    .flatten()
                    .copied()
                    .chain(repeat(value.member_epoch.max(0)));
                topic.partitions.iter().map(|partition| (topic.topic_id, *partition)).zip(epochs)
            });
        Self {
            assigned_since: assigned_since.collect(),
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            state: Reconciliation::from_code(value.state, 0),
            assigned: Partitions::from_record(&value.assigned_partitions),
            revoking: Partitions::from_record(&value.partitions_pending_revocation),
        }
    }

    pub(super) fn to_record(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        let with_epochs = |partitions: &Partitions| {
            let mut topics = partitions.to_record();
            for topic in &mut topics {
                let assigned_since =
                    |partition: &i32| self.assigned_since.get(&(topic.topic_id, *partition)).copied();
                topic.assignment_epochs = topic.partitions.iter().map(assigned_since).collect();
            }
            topics
        };
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state.code(0),
            assigned_partitions: with_epochs(&self.assigned),
            partitions_pending_revocation: with_epochs(&self.revoking),
        }
    }
}
