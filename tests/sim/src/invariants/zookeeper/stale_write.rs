//! Only the newest controller writes partition states.
//!
//! Source: `KafkaZkClient`, which checks the version of `/controller_epoch` with every write.

use metadata::zookeeper::znode::{ControllerEpochZnode, PartitionStateZnode};
use metadata::zookeeper::{Op, Tree};

/// Checks a multi request, an atomic list of operations, that ZooKeeper has applied.
pub(crate) fn check(tree: &Tree, multi: &[Op]) {
    for op in multi {
        let (Op::Create { path, data } | Op::Set { path, data, .. }) = op else { continue };
        if !path.ends_with("/state") {
            continue;
        }

        let state = PartitionStateZnode::decode(data).expect("the state of a partition");
        let newest =
            tree.get(ControllerEpochZnode::PATH).map(|znode| ControllerEpochZnode::decode(&znode.data));
        let newest = newest.and_then(Result::ok).map_or(0, |ControllerEpochZnode(epoch)| epoch);
        assert_eq!(state.controller_epoch, newest, "{path}: an old controller writes {state:?}");
    }
}
