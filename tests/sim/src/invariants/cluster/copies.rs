//! A record is acknowledged and served only once enough replicas have it. Otherwise only luck keeps it from being lost.

use std::collections::{BTreeMap, BTreeSet};

use super::batches;
use super::records::RecordId;
use super::refetch::segment_of;

#[derive(Default)]
pub(crate) struct Copies {
    /// The brokers that have written each record to a segment, and the leader epoch of its latest copy.
    records: BTreeMap<RecordId, (BTreeSet<i32>, i32)>,
    /// The highest log end offset that each broker has had in each partition.
    ends: BTreeMap<(i32, String), i64>,
    /// The unsynced records in each file of each broker, with the number of the change that has written them.
    unsynced: BTreeMap<(i32, String), Vec<(usize, RecordId)>>,
    /// The brokers that have synced each record.
    synced: BTreeMap<RecordId, BTreeSet<i32>>,
}

impl Copies {
    /// `change` is the number of this write among the broker's changes.
    pub(crate) fn note_write(&mut self, broker: i32, change: usize, path: &str, bytes: &[u8]) {
        let Some((folder, base_offset)) = segment_of(path).filter(|(folder, _)| !folder.starts_with("__"))
        else {
            return;
        };
        let end = self.ends.entry((broker, folder.to_owned())).or_default();
        *end = base_offset.max(*end);

        for batch in batches::split(bytes).map_while(batches::decode) {
            *end = batch.next_offset.max(*end);
            for id in batch.records.iter().filter_map(|record| record.id) {
                let (brokers, latest) = self.records.entry(id).or_default();
                brokers.insert(broker);
                *latest = batch.leader_epoch.max(*latest);
                self.unsynced.entry((broker, path.to_owned())).or_default().push((change, id));
            }
        }
    }

    /// Notes a sync that has begun after `covered` changes. The path `/` stands for a whole file system.
    pub(crate) fn note_sync(&mut self, broker: i32, covered: usize, path: &str) {
        let files =
            self.unsynced.iter_mut().filter(|((id, file), _)| *id == broker && (path == "/" || file == path));
        for (_, id) in files.flat_map(|(_, records)| records.extract_if(.., |(change, _)| *change < covered))
        {
            self.synced.entry(id).or_default().insert(broker);
        }
    }

    /// Checks a record that `leader` has acknowledged with `acks=1`.
    pub(crate) fn check_on_leaders_disk(&self, id: RecordId, partition: &str, leader: i32) {
        assert!(
            self.synced.get(&id).is_some_and(|brokers| brokers.contains(&leader)),
            "broker {leader} has acknowledged record {id} of {partition} before its sync"
        );
    }

    /// Checks a committed record in a cluster that syncs every write.
    pub(crate) fn check_synced(&self, id: RecordId, partition: &str, min_isr: usize) {
        let brokers = self.synced.get(&id).cloned().unwrap_or_default();
        assert!(
            brokers.len() >= min_isr,
            "record {id} of {partition} counts as committed, but only the brokers {brokers:?} have synced it"
        );
    }

    /// Any member of the ISR can be elected, so it must have what earlier leaders have committed.
    pub(crate) fn check_in_sync(&self, broker: i32, partition: &str, committed_end: i64) {
        let end = self.ends.get(&(broker, partition.to_owned())).copied().unwrap_or(0);
        assert!(
            end >= committed_end,
            "broker {broker} is in the ISR of {partition}, but it ends at offset {end}, and not at {committed_end}"
        );
    }

    pub(crate) fn leader_epoch(&self, id: RecordId) -> Option<i32> {
        self.records.get(&id).map(|(_, leader_epoch)| *leader_epoch)
    }

    /// Checks a record that a producer or a consumer has been told of.
    pub(crate) fn check_committed(&self, id: RecordId, partition: &str, min_isr: usize) {
        let (brokers, _) = self.records.get(&id).cloned().unwrap_or_default();
        assert!(
            brokers.len() >= min_isr,
            "record {id} of {partition} counts as committed, but only the brokers {brokers:?} have written it"
        );
    }
}
