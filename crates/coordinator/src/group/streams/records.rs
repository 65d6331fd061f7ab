//! The records that a streams group writes.
//!
//! Tombstones must be written in this order, or Apache Kafka cannot load the log: first a member's
//! assignments, then the member, and finally the group.

use protocol::internal_topics::offsets::{
    KeyValue, OffsetsRecord, StreamsGroupCurrentMemberAssignmentKey, StreamsGroupMemberMetadataKey,
    StreamsGroupMemberMetadataValue, StreamsGroupMetadataKey, StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyKey, StreamsGroupTopologyValue,
};

use super::{AssignmentInputs, Current, Role, STANDBY_REPLICAS, StreamsGroup, Tasks};

impl AssignmentInputs {
    pub(super) fn from_record(value: &StreamsGroupMetadataValue) -> Self {
        let mut configs = value.last_assignment_configs.iter().flatten();
        let standby = configs.find(|config| config.key == STANDBY_REPLICAS);
        Self {
            metadata_hash: value.metadata_hash,
            validated_epoch: value.validated_topology_epoch,
            standby_replicas: standby.and_then(|config| config.value.parse().ok()),
        }
    }
}

impl StreamsGroup {
    /// The record for a group epoch, with the inputs of its assignment.
    pub(super) fn epoch_record(&self, epoch: i32, inputs: AssignmentInputs) -> OffsetsRecord {
        let standby =
            |replicas: i32| vec![KeyValue { key: STANDBY_REPLICAS.to_owned(), value: replicas.to_string() }];
        let value = StreamsGroupMetadataValue {
            epoch,
            metadata_hash: inputs.metadata_hash,
            validated_topology_epoch: inputs.validated_epoch,
            last_assignment_configs: inputs.standby_replicas.map(standby),
        };
        OffsetsRecord::StreamsGroup(StreamsGroupMetadataKey { group_id: self.id.to_string() }, Some(value))
    }

    /// The record for the epoch of the target assignment.
    pub(super) fn assignment_record(&self, assignment_epoch: i32) -> OffsetsRecord {
        let key = StreamsGroupTargetAssignmentMetadataKey { group_id: self.id.to_string() };
        let value = StreamsGroupTargetAssignmentMetadataValue { assignment_epoch };
        OffsetsRecord::StreamsGroupTarget(key, Some(value))
    }

    pub(super) fn topology_record(&self, topology: &StreamsGroupTopologyValue) -> OffsetsRecord {
        let key = StreamsGroupTopologyKey { group_id: self.id.to_string() };
        OffsetsRecord::StreamsGroupTopology(key, Some(topology.clone()))
    }

    pub(super) fn member_record(
        &self,
        member_id: &str,
        metadata: Option<&StreamsGroupMemberMetadataValue>,
    ) -> OffsetsRecord {
        let key =
            StreamsGroupMemberMetadataKey { group_id: self.id.to_string(), member_id: member_id.to_owned() };
        OffsetsRecord::StreamsGroupMember(key, metadata.cloned())
    }

    pub(super) fn target_record(&self, member_id: &str, tasks: Option<&Tasks>) -> OffsetsRecord {
        let key = StreamsGroupTargetAssignmentMemberKey {
            group_id: self.id.to_string(),
            member_id: member_id.to_owned(),
        };
        let value = tasks.map(|tasks| StreamsGroupTargetAssignmentMemberValue {
            active_tasks: tasks.to_ids(Role::Active),
            standby_tasks: tasks.to_ids(Role::Standby),
            warmup_tasks: tasks.to_ids(Role::Warmup),
        });
        OffsetsRecord::StreamsGroupTargetMember(key, value)
    }

    pub(super) fn current_record(&self, member_id: &str, current: Option<&Current>) -> OffsetsRecord {
        let key = StreamsGroupCurrentMemberAssignmentKey {
            group_id: self.id.to_string(),
            member_id: member_id.to_owned(),
        };
        OffsetsRecord::StreamsGroupCurrentMember(key, current.map(Current::to_record))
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
        let group_id = self.id.to_string();
        let mut records: Vec<_> = self.members.keys().flat_map(|id| self.removal(id)).collect();
        let key = StreamsGroupTargetAssignmentMetadataKey { group_id: group_id.clone() };
        records.push(OffsetsRecord::StreamsGroupTarget(key, None));
        records.push(OffsetsRecord::StreamsGroupTopology(
            StreamsGroupTopologyKey { group_id: group_id.clone() },
            None,
        ));
        records.push(OffsetsRecord::StreamsGroup(StreamsGroupMetadataKey { group_id }, None));
        records
    }
}
