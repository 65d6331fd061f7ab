//! The records that a consumer group writes.
//!
//! Tombstones must be written in this order, or Apache Kafka cannot load the log: first a member's
//! assignments, then the member, and finally the group.

use std::sync::Arc;

use protocol::internal_topics::offsets::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupMemberMetadataKey, ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadataKey, ConsumerGroupRegularExpressionKey,
    ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue, OffsetsRecord,
};

use super::member::{Current, MemberMetadata};
use super::{ConsumerGroup, Matches, Partitions};

impl ConsumerGroup {
    /// The record for a group epoch, with the hash of the subscribed topics.
    pub(super) fn epoch_record(&self, epoch: i32, metadata_hash: i64) -> OffsetsRecord {
        let value = ConsumerGroupMetadataValue { epoch, metadata_hash };
        OffsetsRecord::ConsumerGroup(ConsumerGroupMetadataKey { group_id: self.id.to_string() }, Some(value))
    }

    /// The record for the epoch of the target assignment.
    pub(super) fn assignment_record(&self, assignment_epoch: i32) -> OffsetsRecord {
        let key = ConsumerGroupTargetAssignmentMetadataKey { group_id: self.id.to_string() };
        let value = ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch };
        OffsetsRecord::ConsumerGroupTarget(key, Some(value))
    }

    pub(super) fn member_record(&self, member_id: &str, metadata: Option<&MemberMetadata>) -> OffsetsRecord {
        let key =
            ConsumerGroupMemberMetadataKey { group_id: self.id.to_string(), member_id: member_id.to_owned() };
        OffsetsRecord::ConsumerGroupMember(key, metadata.map(MemberMetadata::to_record))
    }

    pub(super) fn target_record(&self, member_id: &str, partitions: Option<&Partitions>) -> OffsetsRecord {
        let key = ConsumerGroupTargetAssignmentMemberKey {
            group_id: self.id.to_string(),
            member_id: member_id.to_owned(),
        };
        let value = partitions.map(|partitions| ConsumerGroupTargetAssignmentMemberValue {
            topic_partitions: partitions.to_record(),
        });
        OffsetsRecord::ConsumerGroupTargetMember(key, value)
    }

    pub(super) fn current_record(&self, member_id: &str, current: Option<&Current>) -> OffsetsRecord {
        let key = ConsumerGroupCurrentMemberAssignmentKey {
            group_id: self.id.to_string(),
            member_id: member_id.to_owned(),
        };
        OffsetsRecord::ConsumerGroupCurrentMember(key, current.map(Current::to_record))
    }

    pub(super) fn pattern_record(&self, pattern: &str, matches: Option<&Matches>) -> OffsetsRecord {
        let key = ConsumerGroupRegularExpressionKey {
            group_id: self.id.to_string(),
            regular_expression: pattern.to_owned(),
        };
        OffsetsRecord::ConsumerGroupRegularExpression(key, matches.map(Matches::to_record))
    }

    /// Deletes the partition metadata record, which only Kafka before 4.1 needs.
    pub(super) fn old_metadata_tombstone(&self) -> OffsetsRecord {
        let key = ConsumerGroupPartitionMetadataKey { group_id: self.id.to_string() };
        OffsetsRecord::ConsumerGroupPartitions(key, None)
    }

    /// The records that remove a member.
    pub(super) fn removal(&self, member_id: &str) -> [OffsetsRecord; 3] {
        [
            self.current_record(member_id, None),
            self.target_record(member_id, None),
            self.member_record(member_id, None),
        ]
    }

    /// The records that delete the group.
    pub(super) fn tombstone_records(&self) -> Vec<OffsetsRecord> {
        let ids = || self.members.keys().map(Arc::as_ref);
        let mut records: Vec<OffsetsRecord> = ids().map(|id| self.current_record(id, None)).collect();
        records.extend(ids().map(|id| self.target_record(id, None)));
        let key = ConsumerGroupTargetAssignmentMetadataKey { group_id: self.id.to_string() };
        records.push(OffsetsRecord::ConsumerGroupTarget(key, None));

        records.extend(ids().map(|id| self.member_record(id, None)));
        records.extend(self.matches.keys().map(|pattern| self.pattern_record(pattern, None)));

        records.push(self.old_metadata_tombstone());
        let key = ConsumerGroupMetadataKey { group_id: self.id.to_string() };
        records.push(OffsetsRecord::ConsumerGroup(key, None));
        records
    }
}
