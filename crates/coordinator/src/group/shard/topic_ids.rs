//! Writes offsets again whose records lack the id of their topic. With the id, every later coordinator can tell them from
//! the offsets of another topic with that name, even if it has seen neither the deletion nor the creation.
//!
//! Invariant: such a write changes nothing that a client can see, neither now nor after a load.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;

use super::super::records;
use super::{Cx, Shard};

/// The largest number of offsets in one batch.
const OFFSETS_PER_BATCH: usize = 500;

/// By group: the partitions whose offsets have the id of their topic only in memory.
pub(super) type WithoutId = BTreeMap<Arc<str>, Vec<(Arc<str>, i32)>>;

impl Shard {
    /// Writes the offsets in `without_id`. After an error, the rest stays there.
    pub(super) fn write_topic_ids(&mut self, cx: &Cx<'_>) -> Result<(), ErrorCode> {
        while let Some((group, mut partitions)) = self.without_id.pop_first() {
            if let Err(error) = self.write_again(&group, &mut partitions, cx) {
                self.without_id.insert(group, partitions);
                return Err(error);
            }
        }
        Ok(())
    }

    fn write_again(
        &mut self,
        group: &str,
        partitions: &mut Vec<(Arc<str>, i32)>,
        cx: &Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let (version, mut most) = (self.cluster.rules.offset_version(), OFFSETS_PER_BATCH);
        // The later record wins. So a new record would undo what an open transaction has committed.
        partitions.retain(|(topic, partition)| !self.offsets.has_pending(group, topic, *partition));
        while !partitions.is_empty() {
            let first = partitions.len().saturating_sub(most);
            let mut entries = Vec::new();
            for (topic, partition) in &partitions[first..] {
                if let Some(offset) = self.offsets.get(group, topic, *partition) {
                    records::offset((group, topic, *partition), offset, version, &mut entries)?;
                }
            }
            match (!entries.is_empty()).then(|| self.append(&entries, cx)) {
                Some(Err(ErrorCode::MESSAGE_TOO_LARGE)) if most > 1 => most /= 2,
                // An offset that fits in no batch keeps its old record.
                None | Some(Ok(_) | Err(ErrorCode::MESSAGE_TOO_LARGE)) => partitions.truncate(first),
                Some(Err(error)) => return Err(error),
            }
        }
        Ok(())
    }
}
