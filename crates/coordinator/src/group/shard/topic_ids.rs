//! Adds the topic id to committed offsets whose records lack it, by writing them again.
//!
//! If the topic is later deleted and recreated, the id shows that these offsets belong to the old topic. That
//! works even for a coordinator that saw neither the deletion nor the creation.
//!
//! Invariant: a rewrite changes nothing that a client can see, either now or after a load.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;

use super::super::records;
use super::{Cx, Shard};

/// The largest number of offsets in one batch.
const OFFSETS_PER_BATCH: usize = 500;

/// The partitions of each group whose offsets have a topic id in memory, but not in their records.
pub(super) type WithoutId = BTreeMap<Arc<str>, Vec<(Arc<str>, i32)>>;

impl Shard {
    /// Rewrites the offsets in `without_id`. After an error, the remaining ones stay there for a retry.
    pub(super) fn write_topic_ids(&mut self, cx: &Cx<'_>) -> Result<(), ErrorCode> {
        while let Some((group, mut partitions)) = self.without_id.pop_first() {
            if let Err(error) = self.rewrite_offsets(&group, &mut partitions, cx) {
                self.without_id.insert(group, partitions);
                return Err(error);
            }
        }
        Ok(())
    }

    fn rewrite_offsets(
        &mut self,
        group: &str,
        partitions: &mut Vec<(Arc<str>, i32)>,
        cx: &Cx<'_>,
    ) -> Result<(), ErrorCode> {
        // Skip the partitions for which an open transaction has an offset. The later record in the log wins,
        // so the rewritten offset would override the transaction's.
        partitions.retain(|(topic, partition)| !self.offsets.has_pending(group, topic, *partition));

        let version = self.cluster.rules.offset_version();
        let mut batch_size = OFFSETS_PER_BATCH;
        while !partitions.is_empty() {
            let first = partitions.len().saturating_sub(batch_size);
            let mut entries = Vec::new();
            for (topic, partition) in &partitions[first..] {
                if let Some(offset) = self.offsets.get(group, topic, *partition) {
                    records::offset((group, topic, *partition), offset, version, &mut entries)?;
                }
            }

            let appended = if entries.is_empty() { Ok(()) } else { self.append(&entries, cx).map(drop) };
            match appended {
                Err(ErrorCode::MESSAGE_TOO_LARGE) if batch_size > 1 => batch_size /= 2,
                // An offset that is too large for any batch keeps its old record.
                Ok(()) | Err(ErrorCode::MESSAGE_TOO_LARGE) => partitions.truncate(first),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
