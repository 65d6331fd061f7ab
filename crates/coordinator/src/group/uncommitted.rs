//! An undo log for the offset changes that are not below the high watermark yet.
//!
//! The offsets in memory include everything that was written. OffsetFetch must not return changes that can
//! still be lost, so it works on a copy of the offsets in which those changes are undone.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use super::offsets::{CommittedOffset, GroupOffsets, Replaced};

/// A change of the offset of one partition.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    /// The committed offset before the change.
    pub(super) before: Option<CommittedOffset>,
    pub(super) written: Written,
}

/// A write that is not committed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Written {
    /// The high watermark that commits the write.
    pub(super) end_offset: i64,
    /// When the client is told that the write timed out. The write may still be committed later.
    pub(super) deadline_ms: i64,
}

/// Changes by group, in the order of the log.
#[derive(Debug, Default)]
pub(super) struct Uncommitted {
    changes: HashMap<Arc<str>, VecDeque<Change>>,
    /// The end offset and the group of each change.
    order: VecDeque<(i64, Arc<str>)>,
}

impl Uncommitted {
    /// Adds a change that was just written.
    pub(super) fn record(&mut self, group: &Arc<str>, change: Change) {
        self.order.push_back((change.written.end_offset, group.clone()));
        self.changes.entry(group.clone()).or_default().push_back(change);
    }

    /// Removes the changes that are now committed.
    pub(super) fn forget_below(&mut self, high_watermark: i64) {
        while let Some((_, group)) = self.order.pop_front_if(|(end_offset, _)| *end_offset <= high_watermark)
        {
            let Some(changes) = self.changes.get_mut(&group) else { continue };
            changes.pop_front();
            if changes.is_empty() {
                self.changes.remove(&group);
            }
        }
    }

    /// Inserts a transactional offset into the undo log, as the value from before the partition's uncommitted
    /// changes.
    ///
    /// The offset's record precedes those changes in the log, but its transaction has only just committed.
    /// From now on, undoing the changes must yield this offset.
    pub(super) fn insert_earlier_write(&mut self, earlier: Replaced) {
        let changes = self.changes.get_mut(&earlier.group).into_iter().flatten();
        let mut changes =
            changes.filter(|change| change.topic == earlier.topic && change.partition == earlier.partition);
        if let Some(Change { before, .. }) = changes.next()
            && before.as_ref().is_none_or(|known| known.record_offset < earlier.offset.record_offset)
        {
            *before = Some(earlier.offset);
        }
    }

    /// The last uncommitted write that changed offsets of a group.
    pub(super) fn last_of(&self, group: &str) -> Option<Written> {
        Some(self.changes.get(group)?.back()?.written)
    }

    /// A copy of a group's offsets with all uncommitted changes undone. `latest` holds the offsets with those
    /// changes applied.
    pub(super) fn rolled_back(&self, group: &str, latest: Option<&GroupOffsets>) -> GroupOffsets {
        let mut offsets = latest.cloned().unwrap_or_default();
        for change in self.changes.get(group).into_iter().flatten().rev() {
            let partitions = offsets.entry(change.topic.clone()).or_default();
            match &change.before {
                Some(before) => partitions.insert(change.partition, before.clone()),
                None => partitions.remove(&change.partition),
            };
        }
        offsets.retain(|_, partitions| !partitions.is_empty());
        offsets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset(offset: i64) -> CommittedOffset {
        CommittedOffset {
            offset,
            leader_epoch: -1,
            metadata: "".into(),
            commit_ms: 0,
            expire_ms: None,
            record_offset: 0,
            topic_id: uuid::Uuid::nil(),
        }
    }

    #[test]
    fn offset_changes_are_hidden_until_they_are_below_the_high_watermark() {
        let (mut uncommitted, group, topic) = (Uncommitted::default(), Arc::from("g"), Arc::<str>::from("t"));
        let change = |before: Option<i64>, end_offset| Change {
            topic: topic.clone(),
            partition: 0,
            before: before.map(offset),
            written: Written { end_offset, deadline_ms: 0 },
        };
        uncommitted.record(&group, change(None, 1));
        uncommitted.record(&group, change(Some(5), 2));
        uncommitted.record(&group, change(Some(6), 3));
        let latest = GroupOffsets::from([(topic.clone(), [(0, offset(7))].into())]);
        let seen = |uncommitted: &Uncommitted| {
            let offsets = uncommitted.rolled_back("g", Some(&latest));
            offsets.get("t").map(|partitions| partitions[&0].offset)
        };
        assert_eq!(seen(&uncommitted), None);
        uncommitted.forget_below(1);
        assert_eq!(seen(&uncommitted), Some(5));
        uncommitted.forget_below(2);
        assert_eq!(seen(&uncommitted), Some(6));
        assert_eq!(uncommitted.last_of("g").map(|written| written.end_offset), Some(3));
        uncommitted.forget_below(3);
        assert_eq!((seen(&uncommitted), uncommitted.last_of("g")), (Some(7), None));
        assert!(uncommitted.changes.is_empty() && uncommitted.order.is_empty());
    }
}
