//! The offsets of all groups of one shard: committed offsets, and offsets in open transactions.
//!
//! Invariants:
//! - The maps have no empty entries for a group, a topic or a producer.
//! - `readers` lists a group under a topic if and only if the group has a committed or pending offset for it.
//! - The offsets of a transaction are invisible until its marker.
//! - If a transaction and a plain commit both wrote an offset for a partition, the offset whose record is
//!   later in the log wins. The position of the transaction's marker does not matter. This matches
//!   compaction, which also keeps the later record.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use uuid::Uuid;

use crate::runtime::shrink;

/// The committed offset of a group for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CommittedOffset {
    /// The offset of the next record to read.
    pub(super) offset: i64,
    /// The leader epoch of the last record that was read. -1 if unknown.
    pub(super) leader_epoch: i32,
    /// Free text from the client.
    pub(super) metadata: Box<str>,
    /// The time of the commit, in milliseconds since 1970.
    pub(super) commit_ms: i64,
    /// The time when the offset expires, if the commit request sets it (OffsetCommit 2 to 4).
    pub(super) expire_ms: Option<i64>,
    /// The position of this commit's record in `__consumer_offsets`.
    pub(super) record_offset: i64,
    /// The id of the topic. If the record has no topic id, this is nil until the shard looks it up in the
    /// metadata.
    pub(super) topic_id: Uuid,
}

/// Offsets by topic and partition.
pub(super) type GroupOffsets = BTreeMap<Arc<str>, BTreeMap<i32, CommittedOffset>>;

type ByGroup = HashMap<Arc<str>, GroupOffsets>;

/// An offset from a committed transaction that was superseded by a later record.
#[derive(Debug, PartialEq)]
pub(super) struct Replaced {
    pub(super) group: Arc<str>,
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) offset: CommittedOffset,
}

/// The offsets of many groups.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Offsets {
    committed: ByGroup,
    /// Offsets in open transactions, by producer id.
    pending: BTreeMap<i64, ByGroup>,
    /// Producers with pending offsets, by group.
    open: HashMap<Arc<str>, BTreeSet<i64>>,
    /// Groups with offsets, by topic.
    readers: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
}

impl Offsets {
    /// The committed offset of a partition.
    pub(super) fn get(&self, group: &str, topic: &str, partition: i32) -> Option<&CommittedOffset> {
        self.committed.get(group)?.get(topic)?.get(&partition)
    }

    /// All committed offsets of a group.
    pub(super) fn group(&self, group: &str) -> Option<&GroupOffsets> {
        self.committed.get(group)
    }

    /// The groups that have committed offsets, in any order.
    pub(super) fn groups(&self) -> impl Iterator<Item = (&Arc<str>, &GroupOffsets)> {
        self.committed.iter()
    }

    /// Whether there are no offsets, neither committed nor pending.
    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.pending.is_empty()
    }

    /// Whether an open transaction has an offset for the partition.
    pub(super) fn has_pending(&self, group: &str, topic: &str, partition: i32) -> bool {
        self.pending_of(group).any(|offsets| contains(offsets, topic, partition))
    }

    /// Whether an open transaction has any offset of the group.
    pub(super) fn has_open_transactions(&self, group: &str) -> bool {
        self.open.contains_key(group)
    }

    /// Every partition of a group with a committed or pending offset.
    pub(super) fn partitions(&self, group: &str) -> BTreeSet<(Arc<str>, i32)> {
        let all = self.committed.get(group).into_iter().chain(self.pending_of(group));
        all.flat_map(|topics| topics.iter())
            .flat_map(|(topic, partitions)| partitions.keys().map(|partition| (topic.clone(), *partition)))
            .collect()
    }

    /// The topics that have offsets.
    pub(super) fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.readers.keys()
    }

    /// Whether any group has an offset for the topic.
    pub(super) fn has_topic(&self, topic: &str) -> bool {
        self.readers.contains_key(topic)
    }

    /// Calls `visit` with the group and the partition of each committed and pending offset of a topic.
    pub(super) fn visit_topic(
        &mut self,
        topic: &str,
        mut visit: impl FnMut(&Arc<str>, i32, &mut CommittedOffset),
    ) {
        for group in self.readers.get(topic).into_iter().flatten() {
            let mut visit_in = |groups: &mut ByGroup| {
                let offsets = groups.get_mut(group).and_then(|topics| topics.get_mut(topic));
                offsets
                    .into_iter()
                    .flatten()
                    .for_each(|(partition, offset)| visit(group, *partition, offset));
            };
            visit_in(&mut self.committed);

            // Then visit the group's offsets in each open transaction.
            for producer in self.open.get(group).into_iter().flatten() {
                self.pending.get_mut(producer).into_iter().for_each(&mut visit_in);
            }
        }
    }

    /// Shrinks the maps if most groups have been removed.
    pub(super) fn shrink(&mut self) {
        shrink(&mut self.open);
        shrink(&mut self.committed);
    }

    /// The committed offset and the pending offsets of a partition.
    pub(super) fn all_of<'a>(
        &'a self,
        group: &'a str,
        topic: &'a str,
        partition: i32,
    ) -> impl Iterator<Item = &'a CommittedOffset> {
        let all = self.committed.get(group).into_iter().chain(self.pending_of(group));
        all.filter_map(move |topics| topics.get(topic)?.get(&partition))
    }

    /// Stores an offset from a commit outside of a transaction. Returns the previous committed offset.
    pub(super) fn commit(
        &mut self,
        group: &Arc<str>,
        topic: &str,
        partition: i32,
        offset: CommittedOffset,
    ) -> Option<CommittedOffset> {
        let before = put(&mut self.committed, group, topic, partition, offset);
        if before.is_none() {
            self.add_reader(group, topic);
        }
        before
    }

    /// Stores an offset from a commit in the open transaction of a producer.
    pub(super) fn commit_pending(
        &mut self,
        producer_id: i64,
        group: &Arc<str>,
        topic: &str,
        partition: i32,
        offset: CommittedOffset,
    ) {
        put(self.pending.entry(producer_id).or_default(), group, topic, partition, offset);
        self.open.entry(group.clone()).or_default().insert(producer_id);
        self.add_reader(group, topic);
    }

    /// Removes the committed and the pending offset of a partition. Returns the committed one.
    pub(super) fn remove(&mut self, group: &str, topic: &str, partition: i32) -> Option<CommittedOffset> {
        let before = take(&mut self.committed, group, topic, partition);
        self.remove_pending(group, topic, partition);
        self.remove_reader_if_unused(group, topic);
        before
    }

    fn remove_pending(&mut self, group: &str, topic: &str, partition: i32) {
        let Some(producers) = self.open.get_mut(group) else { return };
        producers.retain(|producer| {
            let Some(groups) = self.pending.get_mut(producer) else { return false };
            take(groups, group, topic, partition);
            let still_open = groups.contains_key(group);
            if groups.is_empty() {
                self.pending.remove(producer);
            }
            still_open
        });

        if producers.is_empty() {
            self.open.remove(group);
        }
    }

    /// Applies a transaction marker: the pending offsets become visible or are dropped. Returns the offsets
    /// of a committed transaction that do not take effect, because a later commit has superseded them.
    ///
    /// Pending offsets whose records are at or after `end_offset` stay pending. They follow the marker in the
    /// log, so they belong to the producer's next transaction. That happens when a marker is written twice,
    /// and the next transaction begins before the duplicate is committed.
    pub(super) fn end_transaction(
        &mut self,
        producer_id: i64,
        commit: bool,
        end_offset: i64,
    ) -> Vec<Replaced> {
        let mut replaced = Vec::new();
        let Some(groups) = self.pending.remove(&producer_id) else { return replaced };
        for (group, topics) in groups {
            if let Some(producers) = self.open.get_mut(&group) {
                producers.remove(&producer_id);
                if producers.is_empty() {
                    self.open.remove(&group);
                }
            }

            for (topic, partitions) in topics {
                for (partition, offset) in partitions {
                    // This offset belongs to the producer's next transaction, so it stays pending.
                    if offset.record_offset >= end_offset {
                        self.commit_pending(producer_id, &group, &topic, partition, offset);
                        continue;
                    }
                    if !commit {
                        continue;
                    }

                    // The later record in the log wins.
                    let before = self.get(&group, &topic, partition);
                    if before.is_none_or(|before| before.record_offset < offset.record_offset) {
                        put(&mut self.committed, &group, &topic, partition, offset);
                    } else {
                        replaced.push(Replaced {
                            group: group.clone(),
                            topic: topic.clone(),
                            partition,
                            offset,
                        });
                    }
                }
                self.remove_reader_if_unused(&group, &topic);
            }
        }
        replaced
    }

    fn add_reader(&mut self, group: &Arc<str>, topic: &str) {
        match self.readers.get_mut(topic) {
            Some(groups) => drop(groups.insert(group.clone())),
            None => drop(self.readers.insert(topic.into(), BTreeSet::from([group.clone()]))),
        }
    }

    /// Removes a group from a topic's entry in `readers`, if the group has no committed or pending offset for
    /// that topic.
    fn remove_reader_if_unused(&mut self, group: &str, topic: &str) {
        let has_offsets = |topics: &GroupOffsets| topics.contains_key(topic);
        if self.committed.get(group).is_some_and(has_offsets) || self.pending_of(group).any(has_offsets) {
            return;
        }
        if let Some(groups) = self.readers.get_mut(topic)
            && groups.remove(group)
            && groups.is_empty()
        {
            self.readers.remove(topic);
        }
    }

    fn pending_of<'a>(&'a self, group: &'a str) -> impl Iterator<Item = &'a GroupOffsets> {
        let producers = self.open.get(group).into_iter().flatten();
        producers.filter_map(move |producer| self.pending.get(producer)?.get(group))
    }
}

fn contains(offsets: &GroupOffsets, topic: &str, partition: i32) -> bool {
    offsets.get(topic).is_some_and(|partitions| partitions.contains_key(&partition))
}

fn put(
    groups: &mut ByGroup,
    group: &Arc<str>,
    topic: &str,
    partition: i32,
    offset: CommittedOffset,
) -> Option<CommittedOffset> {
    // Look up by reference first, so that the keys are cloned or allocated only for a new entry.
    let topics = match groups.get_mut(group) {
        Some(topics) => topics,
        None => groups.entry(group.clone()).or_default(),
    };
    match topics.get_mut(topic) {
        Some(partitions) => partitions.insert(partition, offset),
        None => {
            topics.insert(topic.into(), BTreeMap::from([(partition, offset)]));
            None
        }
    }
}

fn take(groups: &mut ByGroup, group: &str, topic: &str, partition: i32) -> Option<CommittedOffset> {
    let topics = groups.get_mut(group)?;
    let partitions = topics.get_mut(topic)?;
    let before = partitions.remove(&partition);

    if partitions.is_empty() {
        topics.remove(topic);
    }
    if topics.is_empty() {
        groups.remove(group);
    }
    before
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset(offset: i64, record_offset: i64) -> CommittedOffset {
        CommittedOffset {
            offset,
            leader_epoch: -1,
            metadata: "".into(),
            commit_ms: 0,
            expire_ms: None,
            record_offset,
            topic_id: Uuid::nil(),
        }
    }

    #[test]
    fn transactional_offsets_become_visible_only_on_commit() {
        let (mut offsets, group) = (Offsets::default(), Arc::from("g"));
        offsets.commit_pending(7, &group, "t", 0, offset(5, 10));
        assert!(offsets.has_pending("g", "t", 0) && !offsets.has_pending("g", "t", 1));
        assert_eq!(offsets.get("g", "t", 0), None);
        offsets.end_transaction(7, true, 20);
        assert_eq!(offsets.get("g", "t", 0), Some(&offset(5, 10)));
        assert!(!offsets.has_open_transactions("g"));

        offsets.commit_pending(7, &group, "t", 0, offset(6, 11));
        offsets.end_transaction(7, false, 20);
        assert_eq!(offsets.get("g", "t", 0), Some(&offset(5, 10)));
    }

    /// The plain commit wins even though the transaction's commit marker is written after it.
    #[test]
    fn later_plain_commit_overrides_a_pending_transactional_offset() {
        let (mut offsets, group) = (Offsets::default(), Arc::from("g"));
        offsets.commit_pending(7, &group, "t", 0, offset(5, 10));
        offsets.commit(&group, "t", 0, offset(9, 11));
        offsets.end_transaction(7, true, 20);
        assert_eq!(offsets.get("g", "t", 0), Some(&offset(9, 11)));
    }

    #[test]
    fn removing_all_offsets_leaves_no_empty_entries() {
        let (mut offsets, group) = (Offsets::default(), Arc::from("g"));
        offsets.commit(&group, "t", 0, offset(1, 1));
        offsets.commit_pending(7, &group, "t", 0, offset(5, 10));
        offsets.commit_pending(8, &group, "t", 1, offset(5, 12));
        assert_eq!(offsets.partitions("g").len(), 2);
        offsets.commit_pending(9, &group, "aborted", 0, offset(5, 13));
        let mut visited = Vec::new();
        offsets.visit_topic("t", |_, _, offset| visited.push(offset.record_offset));
        assert_eq!(visited, [1, 10, 12]);
        offsets.end_transaction(9, false, 20);
        offsets.remove("g", "t", 0);
        assert!(offsets.has_open_transactions("g"));
        offsets.remove("g", "t", 1);
        assert_eq!(offsets, Offsets::default());
    }
}
