//! The task offsets that a member reports: which tasks have state on its disk, and how far that state is
//! restored.
//!
//! They change constantly, so they are kept only in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::StreamsGroupHeartbeatRequest;
use protocol::messages::streams_group_heartbeat::TaskOffset;

use super::TaskId;
use crate::group::modern::Rejected;

/// For each task, the sum of the offsets in its changelogs.
pub(super) type OffsetSums = BTreeMap<TaskId, i64>;

/// The latest report of one member.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct TaskOffsets {
    pub(super) restored: Arc<OffsetSums>,
    pub(super) end: Arc<OffsetSums>,
}

impl TaskOffsets {
    /// Merges a heartbeat into the reported offsets. A list that is null in the request keeps its previous
    /// value.
    pub(super) fn updated(&self, request: &StreamsGroupHeartbeatRequest) -> Result<Self, Rejected> {
        Ok(Self {
            restored: request.task_offsets.as_deref().map_or_else(|| Ok(self.restored.clone()), from_list)?,
            end: request.task_end_offsets.as_deref().map_or_else(|| Ok(self.end.clone()), from_list)?,
        })
    }
}

fn from_list(list: &[TaskOffset]) -> Result<Arc<OffsetSums>, Rejected> {
    let mut sums = OffsetSums::new();
    for TaskOffset { subtopology_id, partition, offset } in list {
        if sums.insert((subtopology_id.as_str().into(), *partition), *offset).is_some() {
            let message = format!("The task offsets list task {subtopology_id}_{partition} twice.");
            return Err(Rejected::new(ErrorCode::INVALID_REQUEST, message));
        }
    }
    Ok(Arc::new(sums))
}

pub(super) fn to_list(sums: &OffsetSums) -> Vec<TaskOffset> {
    let list = sums.iter().map(|((subtopology, partition), offset)| TaskOffset {
        subtopology_id: subtopology.to_string(),
        partition: *partition,
        offset: *offset,
    });
    list.collect()
}
