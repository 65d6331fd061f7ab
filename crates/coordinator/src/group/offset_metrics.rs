//! Selects the committed offsets that get a time series.
//!
//! Clients decide how many groups there are, and how long their ids are. So the selection is bounded in both.
//! It consists of the first groups by id, so that it does not change from one scrape to the next.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::offsets::Offsets;

/// A group with a longer id is omitted.
const GROUP_ID_MAX_BYTES: usize = 255;

/// Some of a broker's committed offsets.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct SelectedOffsets {
    /// The offsets by group, topic and partition.
    pub offsets: BTreeMap<(Arc<str>, Arc<str>, i32), i64>,
    /// The number of groups that are missing from `offsets`, entirely or in part.
    pub omitted_groups: usize,
}

/// Collects the offsets of several shards.
pub(super) struct Selection {
    limit: usize,
    offsets: BTreeMap<(Arc<str>, Arc<str>, i32), i64>,
    groups: usize,
    /// The first group from which an offset had to be dropped.
    cut_at: Option<Arc<str>>,
}

impl Selection {
    /// A selection of at most `limit` offsets.
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, offsets: BTreeMap::new(), groups: 0, cut_at: None }
    }

    pub(super) fn add(&mut self, shard: &Offsets) {
        for (group, topics) in shard.groups() {
            let offsets = topics.iter().flat_map(|(topic, partitions)| {
                partitions.iter().map(move |(partition, committed)| (topic, *partition, committed.offset))
            });
            self.add_group(group, offsets);
        }
    }

    /// `offsets` are sorted by topic and partition.
    fn add_group<'a>(&mut self, group: &Arc<str>, offsets: impl Iterator<Item = (&'a Arc<str>, i32, i64)>) {
        self.groups += 1;
        if group.len() > GROUP_ID_MAX_BYTES {
            return;
        }

        for (topic, partition, offset) in offsets {
            if self.cut_at.as_ref().is_some_and(|cut_at| group >= cut_at) {
                return;
            }
            self.offsets.insert((Arc::clone(group), Arc::clone(topic), partition), offset);
            if self.offsets.len() > self.limit {
                self.cut_at = self.offsets.pop_last().map(|((group, ..), _)| group);
            }
        }
    }

    pub(super) fn finish(self) -> SelectedOffsets {
        let mut complete: Vec<_> = self.offsets.keys().map(|(group, ..)| group).collect();
        complete.dedup();
        complete.retain(|group| self.cut_at.as_ref() != Some(*group));
        SelectedOffsets { omitted_groups: self.groups - complete.len(), offsets: self.offsets }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_groups_by_id_are_selected_in_any_order_of_arrival() {
        let (topic, long) = (Arc::from("t"), "0".repeat(GROUP_ID_MAX_BYTES + 1));
        for order in [["a", "b", "c", &long], [&long, "c", "b", "a"], ["b", &long, "c", "a"]] {
            let mut selection = Selection::new(3);
            for group in order {
                selection.add_group(&group.into(), (0..2).map(|partition| (&topic, partition, 7)));
            }

            let selected = selection.finish();
            let keys = selected.offsets.keys().map(|(group, _, partition)| format!("{group}{partition}"));
            assert_eq!(Vec::from_iter(keys), ["a0", "a1", "b0"]);
            assert_eq!(selected.omitted_groups, 3);
        }
    }
}
