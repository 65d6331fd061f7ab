//! The records that a share group writes.
//!
//! Tombstones must be written in this order, or Apache Kafka cannot load the log: first a member's
//! assignments, then the member, and finally the group.

use std::sync::Arc;

use protocol::internal_topics::offsets::{
    OffsetsRecord, ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue, ShareGroupMetadataKey,
    ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey, ShareGroupTargetAssignmentMemberKey,
    ShareGroupTargetAssignmentMemberValue, ShareGroupTargetAssignmentMetadataKey,
    ShareGroupTargetAssignmentMetadataValue,
};

use super::{MemberMetadata, Partitions, ShareGroup, StatePartitions, View};

/// The only member state in a share group, since there is no reconciliation.
const STABLE: i8 = 0;

impl MemberMetadata {
    pub(super) fn from_record(value: ShareGroupMemberMetadataValue) -> Self {
        Self {
            rack_id: value.rack_id.map(Arc::from),
            client_id: value.client_id.into(),
            client_host: value.client_host.into(),
            topics: value.subscribed_topic_names.into_iter().map(Arc::from).collect(),
        }
    }

    fn to_record(&self) -> ShareGroupMemberMetadataValue {
        ShareGroupMemberMetadataValue {
            rack_id: self.rack_id.as_deref().map(str::to_owned),
            client_id: self.client_id.to_string(),
            client_host: self.client_host.to_string(),
            subscribed_topic_names: self.topics.iter().map(|name| name.to_string()).collect(),
        }
    }
}

impl ShareGroup {
    /// The record for a group epoch, with the hash of the subscribed topics.
    pub(super) fn epoch_record(&self, epoch: i32, metadata_hash: i64) -> OffsetsRecord {
        let value = ShareGroupMetadataValue { epoch, metadata_hash };
        OffsetsRecord::ShareGroup(ShareGroupMetadataKey { group_id: self.id.to_string() }, Some(value))
    }

    /// The record that creates a group before it has members.
    pub(crate) fn first_record(&self) -> OffsetsRecord {
        self.epoch_record(self.epoch, self.metadata_hash)
    }

    /// The record for the epoch of the target assignment.
    pub(super) fn assignment_record(&self, assignment_epoch: i32) -> OffsetsRecord {
        let key = ShareGroupTargetAssignmentMetadataKey { group_id: self.id.to_string() };
        OffsetsRecord::ShareGroupTarget(
            key,
            Some(ShareGroupTargetAssignmentMetadataValue { assignment_epoch }),
        )
    }

    pub(super) fn member_record(&self, member_id: &str, metadata: Option<&MemberMetadata>) -> OffsetsRecord {
        let key =
            ShareGroupMemberMetadataKey { group_id: self.id.to_string(), member_id: member_id.to_owned() };
        OffsetsRecord::ShareGroupMember(key, metadata.map(MemberMetadata::to_record))
    }

    pub(super) fn target_record(&self, member_id: &str, partitions: Option<&Partitions>) -> OffsetsRecord {
        let key = ShareGroupTargetAssignmentMemberKey {
            group_id: self.id.to_string(),
            member_id: member_id.to_owned(),
        };
        let value = partitions.map(|partitions| ShareGroupTargetAssignmentMemberValue {
            topic_partitions: partitions.to_record(),
        });
        OffsetsRecord::ShareGroupTargetMember(key, value)
    }

    /// The record for a member's current assignment.
    pub(super) fn current_record(
        &self,
        member_id: &str,
        (member_epoch, previous_member_epoch): (i32, i32),
        assigned: &Partitions,
    ) -> OffsetsRecord {
        let value = ShareGroupCurrentMemberAssignmentValue {
            member_epoch,
            previous_member_epoch,
            state: STABLE,
            assigned_partitions: assigned.to_record(),
        };
        OffsetsRecord::ShareGroupCurrentMember(self.current_key(member_id), Some(value))
    }

    fn current_key(&self, member_id: &str) -> ShareGroupCurrentMemberAssignmentKey {
        ShareGroupCurrentMemberAssignmentKey {
            group_id: self.id.to_string(),
            member_id: member_id.to_owned(),
        }
    }

    pub(super) fn states_record(&self, states: &StatePartitions, view: &View<'_>) -> OffsetsRecord {
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.id.to_string() };
        OffsetsRecord::ShareGroupStatePartitions(key, Some(states.to_record(view)))
    }

    /// The records that remove a member.
    pub(super) fn removal(&self, member_id: &str) -> [OffsetsRecord; 3] {
        [
            OffsetsRecord::ShareGroupCurrentMember(self.current_key(member_id), None),
            self.target_record(member_id, None),
            self.member_record(member_id, None),
        ]
    }

    /// The records that delete the group.
    pub(super) fn tombstone_records(&self) -> Vec<OffsetsRecord> {
        let group_id = self.id.to_string();
        let mut records: Vec<_> = self.members.keys().flat_map(|id| self.removal(id)).collect();
        let key = ShareGroupTargetAssignmentMetadataKey { group_id: group_id.clone() };
        records.push(OffsetsRecord::ShareGroupTarget(key, None));
        let key = ShareGroupStatePartitionMetadataKey { group_id: group_id.clone() };
        records.push(OffsetsRecord::ShareGroupStatePartitions(key, None));
        records.push(OffsetsRecord::ShareGroup(ShareGroupMetadataKey { group_id }, None));
        records
    }
}
