//! Logs that are newer than the metadata, because ZooKeeper or the controllers were restored from a backup.
//!
//! A replica whose log has a later leader epoch than the metadata takes no role: as a leader it would write epochs that go
//! backwards, and as a follower it would truncate. It reports its epoch with AlterPartition. The controller elects it in a
//! higher epoch, and it compares its log with the others before it serves ([`crate::replica::recovery`]).
//!
//! A restart raises epochs too, and an ISR can shrink within an epoch, so the epochs do not reveal every restore. The
//! administrator therefore announces it with [`SIGNAL_FILE`], which makes all replicas compare their logs.
//!
//! The logs also have producer ids that the controller would grant again ([`crate::cluster::producer_ids`]).

use std::collections::BTreeSet;
use std::sync::Arc;

use metadata::partition::PartitionRegistration;
use storage::Log;
use tokio::sync::watch;

use super::{DirState, ReplicaManager};
use crate::replica::log::Loss;
use crate::replica::partition::{FoundLog, IsrProposal, Partition};

/// The number of producer ids in a block of the controller.
const BLOCK: i64 = 1_000;

/// The administrator creates this file in a log directory. The next complete start removes it.
const SIGNAL_FILE: &str = "metadata-restored";

/// Whether the administrator has announced a restore.
pub(super) fn is_announced(dirs: &[DirState]) -> bool {
    dirs.iter().any(|dir| !dir.is_offline() && dir.dir.path().join(SIGNAL_FILE).exists())
}

/// The last leader epoch of the log, if the metadata has not reached it.
fn later_epoch(log: &Log, state: &PartitionRegistration) -> Option<i32> {
    log.latest_epoch().filter(|epoch| *epoch > state.leader_epoch)
}

/// The same for a replica that has had no role yet.
pub(super) fn awaited_epoch(partition: &Partition, state: &PartitionRegistration) -> Option<i32> {
    later_epoch(&partition.enter().ok().filter(|own| own.leader_epoch < 0)?.log, state)
}

impl ReplicaManager {
    /// Asks the controller for a leader epoch above that of the log.
    pub(super) fn report_epoch(&self, partition: Arc<Partition>, leader_epoch: i32) {
        tracing::warn!(
            "{}: the log has leader epoch {leader_epoch}, so the metadata is older than the log. This replica keeps its \
             records, and waits until the controller has raised the epoch",
            partition.name
        );
        self.raise_epoch_above(partition, leader_epoch);
    }

    /// Reports a leader epoch that the partition has had. The controller acts only if its own is lower.
    pub(crate) fn raise_epoch_above(&self, partition: Arc<Partition>, leader_epoch: i32) {
        self.propose_isr(IsrProposal {
            partition,
            leader_epoch,
            partition_epoch: -1,
            isr: vec![(self.node_id, -1)],
        });
    }

    /// Removes the [`SIGNAL_FILE`], so that the next start trusts the metadata again. This blocks.
    pub(crate) fn end_restore(&self) {
        tracing::warn!("Found the file {SIGNAL_FILE}: replicas compare their logs before one of them leads");
        for path in
            self.dirs.iter().filter(|dir| !dir.is_offline()).map(|dir| dir.dir.path().join(SIGNAL_FILE))
        {
            if let Err(error) = std::fs::remove_file(&path)
                && path.exists()
            {
                tracing::warn!("Cannot remove {}: {error}", path.display());
            }
        }
    }

    /// Notes the producers of a log that was found on the disk, and whether the metadata may be older than the log.
    pub(super) fn compare_with_metadata(&self, found: &mut FoundLog, state: &PartitionRegistration) {
        // A log without epochs may belong to a topic that was created after the restore.
        let is_announced =
            self.is_metadata_restored && (found.log.latest_epoch().is_some() || state.partition_epoch > 0);
        if (is_announced || later_epoch(&found.log, state).is_some())
            && matches!(found.loss, Loss::None | Loss::Possible)
        {
            // Nobody knows whether this replica was in sync.
            found.loss = Loss::Suspected(found.log.log_end_offset());
        }
        for (id, _) in found.log.producers().producers() {
            self.note_producer_id(id);
        }
    }

    /// Notes a producer id that must not be granted again.
    pub(crate) fn note_producer_id(&self, id: i64) {
        let last_of_block = (id - id % BLOCK).saturating_add(BLOCK - 1);
        self.used_producer_ids.send_if_modified(|used| used.insert(last_of_block));
    }

    /// The last id of each block of producer ids that the logs used before this start. It grows while logs are opened.
    pub(crate) fn used_producer_ids(&self) -> watch::Receiver<BTreeSet<i64>> {
        self.used_producer_ids.subscribe()
    }
}
