//! The reasons for which a node may exit, and what the operator does about them.

use super::history;
use crate::invariants::cluster::batches;
use crate::os::{self, FileCall, Machine, MachineId};

/// A node may exit because of its disks, because it cannot join ZooKeeper, or after an interrupted move between its log
/// directories. Any other reason is a violation.
pub(super) fn handle(machine: MachineId, reason: &str) {
    let is_allowed = os::with_machine(machine, |machine| {
        finish_interrupted_move(machine, reason)
            || machine.has_misbehaved_disk()
            || reason.contains("ZooKeeper")
    });
    assert!(is_allowed, "the node exits although its disks work: {reason}");
    history::note(format_args!("exits: {reason}"));
}

/// A move ends with two renames, and a failure between them leaves the log in both directories. In ZooKeeper mode, a broker then
/// refuses to start until the operator deletes one, as in Apache Kafka. Returns whether that was the reason.
fn finish_interrupted_move(machine: &mut Machine, reason: &str) -> bool {
    let Some(details) = reason.strip_prefix("Duplicate log directories") else { return false };
    let folders: Vec<&str> = details
        .split(' ')
        .filter(|word| word.starts_with('/'))
        .map(|word| word.trim_end_matches('.'))
        .collect();

    // Only a move renames a folder to the name of a partition.
    let mut renames = machine.changes.iter().filter(|change| change.call == FileCall::Rename);
    let Some(swap) = renames.rfind(|change| folders.contains(&&*change.path)) else { return false };
    let source = *folders.iter().find(|folder| **folder != &*swap.path).unwrap();

    // The source has more records if the broker has run without the other directory since.
    let copy = *folders.iter().find(|folder| **folder != source).unwrap();
    let shorter = if log_end(machine, copy) < log_end(machine, source) { copy } else { source };

    let (mount, disk) = machine.disks.iter_mut().find(|(mount, _)| shorter.starts_with(mount)).unwrap();
    disk.remove_folder(&shorter[mount.len()..]);
    disk.write_back();
    true
}

/// The offset after the last intact batch in a partition's folder.
fn log_end(machine: &Machine, folder: &str) -> i64 {
    let (mount, disk) = machine.disks.iter().find(|(mount, _)| folder.starts_with(mount)).unwrap();
    let files = disk.list(disk.find(&folder[mount.len()..]).unwrap());

    let ends = files.iter().filter_map(|(name, inode)| {
        let base_offset = name.strip_suffix(".log")?.parse().ok()?;
        let last = batches::split(disk.bytes(*inode)).map_while(batches::decode).last();
        Some(last.map_or(base_offset, |batch| batch.next_offset))
    });
    ends.max().unwrap_or(0)
}
