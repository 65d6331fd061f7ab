//! A restarted replica fetches only what it has missed: it never appends a committed batch that it had at its start.
//!
//! A replica that copies its log again needs time and disk space, and has no records to offer meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use super::batches;
use super::records::Ledger;
use crate::os::Files;

/// The base offsets and leader epochs of the intact batches of each partition.
type Logs = BTreeMap<String, BTreeSet<(i64, i32)>>;

/// What one node must not fetch again.
#[derive(Default)]
pub(crate) struct Refetch {
    at_start: Logs,
    /// The first offset of each partition that a power loss has taken. A log must not keep what comes after it.
    lost_from: BTreeMap<String, i64>,
    /// For each partition, the offset below which the operator has removed its segments.
    removed_below: BTreeMap<String, i64>,
    is_damaged: bool,
    /// The partitions that have been reassigned to other brokers.
    excused: BTreeSet<String>,
}

/// The folder and the base offset, if `path` is that of a segment.
pub(crate) fn segment_of(path: &str) -> Option<(&str, i64)> {
    let mut names = path.strip_suffix(".log")?.rsplit('/');
    let base_offset = names.next()?.parse().ok()?;
    Some((names.next()?, base_offset))
}

fn logs(files: &Files) -> Logs {
    let mut logs = Logs::new();
    for (path, bytes) in files {
        if let Some((folder, _)) = segment_of(path).filter(|(folder, _)| !folder.starts_with("__")) {
            let intact = batches::split(bytes).map_while(batches::decode);
            logs.entry(folder.to_owned())
                .or_default()
                .extend(intact.map(|batch| (batch.base_offset, batch.leader_epoch)));
        }
    }
    logs
}

impl Refetch {
    /// The node starts with these files. If it has lost power, it had the files `before`.
    pub(crate) fn restart(&mut self, before: Option<&Files>, files: &Files, ledger: &Ledger) {
        self.at_start = logs(files);
        for (partition, batches) in before.map(logs).unwrap_or_default() {
            let lost = batches
                .into_iter()
                .find(|batch| !self.at_start.get(&partition).is_some_and(|had| had.contains(batch)));
            let lost_from = self.lost_from.entry(partition).or_insert(i64::MAX);
            *lost_from = lost.map_or(i64::MAX, |(offset, _)| offset).min(*lost_from);
        }

        for (partition, had) in &mut self.at_start {
            let end = ledger
                .committed_end(partition)
                .min(self.lost_from.get(partition).copied().unwrap_or(i64::MAX));
            had.retain(|(offset, _)| *offset < end);

            // The operator's removals are not synced. If a power loss undoes only some of them, the log has a hole.
            let removed_below = self.removed_below.get(partition).copied().unwrap_or_default();
            if had.first().is_some_and(|(offset, _)| *offset < removed_below) {
                had.clear();
            }
        }
        if self.is_damaged || !ledger.is_lossless() {
            self.at_start.clear();
        }
    }

    /// The node's files are damaged. It may write anything again, until the cluster has recovered.
    pub(crate) fn excuse_all(&mut self) {
        self.is_damaged = true;
        self.at_start.clear();
    }

    pub(crate) fn note_removal(&mut self, partition: &str, below: i64) {
        let known = self.removed_below.entry(partition.to_owned()).or_default();
        *known = below.max(*known);
    }

    pub(crate) fn excuse(&mut self, partition: &str) {
        self.excused.insert(partition.to_owned());
    }

    /// All replicas are in sync again.
    pub(crate) fn recovered(&mut self) {
        self.is_damaged = false;
        self.lost_from.clear();
    }

    pub(crate) fn check_write(&self, node: i32, path: &str, bytes: &[u8]) {
        let Some((partition, _)) = segment_of(path).filter(|(folder, _)| !self.excused.contains(*folder))
        else {
            return;
        };
        let Some(had) = self.at_start.get(partition) else { return };
        for batch in batches::split(bytes).map_while(batches::decode) {
            let offset = batch.base_offset;
            assert!(
                !had.contains(&(offset, batch.leader_epoch)),
                "broker {node} has fetched offset {offset} of {partition} again after a restart"
            );
        }
    }
}
