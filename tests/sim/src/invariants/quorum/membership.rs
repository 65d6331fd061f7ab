//! A node uses the latest voter set in its log. If the log has no voter set, the node uses the one in its
//! snapshot. If that has none either, it uses the configured voters.

use protocol::batch::control::ControlRecord;

use raft::memory_log::MemoryLog;
use raft::voters::VoterSet;
use raft::{Log, Node, batch, control};

pub(crate) fn check(id: i32, node: &Node<MemoryLog>, configured: &VoterSet) {
    // Skip the check after a failed write. The log may then have a voter set that the node has not applied,
    // and the node is about to exit.
    if !node.log().is_blown() {
        let written = last_written(node.log()).unwrap_or_else(|| configured.clone());
        assert_eq!(node.voters(), &written, "node {id}: the current voters are not those of the log");
    }
}

fn last_written(log: &MemoryLog) -> Option<VoterSet> {
    let snapshot = log.snapshots().last().map(|snapshot| log.read_snapshot(snapshot.id, 0, usize::MAX));
    let snapshot = snapshot.map(|chunk| chunk.unwrap().unwrap().bytes).unwrap_or_default();
    let records = log.read(log.log_start_offset(), usize::MAX).unwrap();

    let mut last = None;
    for batch in batch::batches(&snapshot).chain(batch::batches(&records)).map(Result::unwrap) {
        if batch.is_control() {
            for (_, record) in control::decode_batch(&batch).unwrap() {
                if let ControlRecord::KRaftVoters(record) = record {
                    last = Some(control::voter_set(&record));
                }
            }
        }
    }
    last
}
