//! The reasons for which a node may exit.

use super::history;
use crate::os::{self, MachineId};

/// A node may exit because of its disks, or because it cannot join ZooKeeper. Any other reason is a violation.
pub(super) fn handle(machine: MachineId, reason: &str) {
    let is_allowed =
        os::with_machine(machine, |machine| machine.has_misbehaved_disk() || reason.contains("ZooKeeper"));
    assert!(is_allowed, "the node exits although its disks work: {reason}");
    history::note(format_args!("exits: {reason}"));
}
