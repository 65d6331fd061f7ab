//! Logs that are newer than the metadata, because ZooKeeper or the controllers were restored from a backup.
//!
//! The administrator announces a restore by creating [`SIGNAL_FILE`]. The broker also detects a restore if a
//! log has a later leader epoch than the metadata.
//!
//! Each restore has a number, and each number has its own range of leader epochs ([`metadata::restore`]).
//! After a restore, a replica neither leads nor follows until the partition's leader epoch is in that range.
//! The replica requests such an epoch with AlterPartition. The controller elects the first replica that does
//! so, and that replica compares its log with the others before it serves ([`crate::replica::recovery`]).
//!
//! Invariant: records written after the restore have higher leader epochs than all older records. So a
//! replica that comes back late needs no special handling. It truncates its log where it diverges from the
//! leader's, like any follower, and keeps a copy of the truncated records.
//!
//! The logs may also contain producer ids that the controller would assign again
//! ([`crate::cluster::producer_ids`]).

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use metadata::partition::PartitionRegistration;
use metadata::restore::Restore;
use storage::Log;
use tokio::sync::watch;

use super::load::Loaded;
use super::{DirState, ReplicaManager};
use crate::replica::loss::Loss;
use crate::replica::partition::{FoundLog, IsrProposal, Partition};
use crate::replica::rules::IsrChange;

/// The number of producer ids in each block that the controller allocates.
const PRODUCER_ID_BLOCK_SIZE: i64 = 1_000;

/// The file that the administrator creates in a log directory after restoring the metadata from a backup. It
/// contains the number of the restore.
const SIGNAL_FILE: &str = "metadata-restored";

/// A restore of the metadata from a backup, which the administrator has announced by creating
/// [`SIGNAL_FILE`].
pub(super) struct Announcement {
    restore: Restore,
    /// The restore number that determines the range from which new producer ids are assigned. This is
    /// normally the announced number, `restore`. But if the leader epochs in the logs show that an earlier
    /// restore already used that number, it is the first number whose range of leader epochs is above all of
    /// them.
    of_producer_ids: Restore,
    /// Whether the startup has finished, but the signal file has not been removed yet.
    is_ending: AtomicBool,
}

impl Announcement {
    pub(super) fn read(dirs: &[DirState], loaded: &Loaded) -> Option<Self> {
        let read = |path: PathBuf| {
            std::fs::read_to_string(&path).ok().and_then(|text| Restore::parse(&text)).unwrap_or_else(|| {
                tracing::error!("Cannot read a number from 1 to 1000 from {}: assuming 1", path.display());
                Restore::FIRST
            })
        };
        let restore = signal_files(dirs).map(read).max()?;
        tracing::warn!("Found the file {SIGNAL_FILE}: replicas compare their logs before one of them leads");

        let epochs = loaded.logs.values().flatten().filter_map(|found| found.log.latest_epoch());
        // For each log, find the first restore number whose range of leader epochs lies above the log's
        // latest epoch. If the log's epoch is too high for any range, it must be corrupt, so ignore it.
        let later = epochs.map(Restore::after_epoch).filter(|later| later.first_epoch() < i32::MAX);
        Some(Self {
            restore,
            of_producer_ids: later.fold(restore, Restore::max),
            is_ending: AtomicBool::new(false),
        })
    }
}

fn signal_files(dirs: &[DirState]) -> impl Iterator<Item = PathBuf> {
    let online = dirs.iter().filter(|dir| !dir.is_offline());
    online.map(|dir| dir.dir.path().join(SIGNAL_FILE)).filter(|path| path.exists())
}

impl ReplicaManager {
    /// If the metadata has been restored from a backup since this log was written, returns the number of that
    /// restore.
    fn restore_since(&self, log: &Log, state: &PartitionRegistration) -> Option<Restore> {
        // Ignore the administrator's announcement of a restore if this replica is empty and a reassignment is
        // adding it. Otherwise the replica would request a higher leader epoch, and the controller would
        // elect this empty replica if its request arrived first.
        let is_added = log.latest_epoch().is_none() && state.adding_replicas.contains(&self.node_id);
        let announced = self.announcement.as_ref().filter(|_| !is_added);

        let old_epoch = log.latest_epoch().filter(|epoch| announced.is_some() || *epoch > state.leader_epoch);
        old_epoch.map(Restore::after_epoch).max(announced.map(|announced| announced.restore))
    }

    /// After a restore of the metadata, returns the leader epoch that the partition must reach before this
    /// replica may lead or follow. Returns `None` if the replica need not wait.
    pub(super) fn awaited_epoch(&self, partition: &Partition, state: &PartitionRegistration) -> Option<i32> {
        // A replica that has already been a leader or a follower since startup does not wait.
        let own = partition.lock_unless_offline().ok()?;
        if own.leader_epoch >= 0 {
            return None;
        }

        let epoch = self.restore_since(&own.log, state)?.first_epoch();
        (epoch > state.leader_epoch).then_some(epoch)
    }

    /// Requests a leader epoch above `leader_epoch` from the controller, and logs that the replica is waiting
    /// because the metadata is older than its log.
    pub(super) fn report_epoch(&self, partition: Arc<Partition>, leader_epoch: i32) {
        tracing::warn!(
            "{}: the metadata is older than the log. This replica keeps its records, and waits until a minikafka \
             controller has raised the leader epoch above {leader_epoch}",
            partition.name
        );
        self.raise_epoch_above(partition, leader_epoch);
    }

    /// Sends an AlterPartition request that makes the controller raise the partition's leader epoch above
    /// `leader_epoch`. This is needed if `leader_epoch` may already have been used, but the metadata has a
    /// lower epoch.
    pub(crate) fn raise_epoch_above(&self, partition: Arc<Partition>, leader_epoch: i32) {
        let change = IsrChange { leader_epoch, partition_epoch: -1, isr: vec![(self.node_id, -1)] };
        // The receiver is dropped only at shutdown.
        let _ = self.task_senders.of_replicas.isr_proposals.send(IsrProposal { partition, change });
    }

    /// Allows the signal file of a restore to be removed. Called when the startup has finished, and the
    /// broker knows all its replicas. This blocks.
    pub(crate) fn end_restore(&self) {
        if let Some(announced) = &self.announcement {
            announced.is_ending.store(true, Ordering::SeqCst);
        }
        self.remove_signal_file();
    }

    /// Removes the [`SIGNAL_FILE`], so that the next startup trusts the metadata again. Does nothing until
    /// the startup has finished and no replica is still waiting for a higher leader epoch.
    pub(super) fn remove_signal_file(&self) {
        let Some(Announcement { is_ending, .. }) = &self.announcement else { return };
        let waits = |partition: &Arc<Partition>| {
            partition.lock_unless_offline().is_ok_and(|own| own.leader_epoch < 0)
        };
        if !is_ending.load(Ordering::SeqCst) || self.all().iter().any(waits) {
            return;
        }

        is_ending.store(false, Ordering::SeqCst);
        for path in signal_files(&self.dirs) {
            if let Err(error) = std::fs::remove_file(&path)
                && path.exists()
            {
                tracing::warn!("Cannot remove {}: {error}", path.display());
            }
        }
    }

    /// Checks a log that was found on disk against the metadata. If the metadata may have been restored since
    /// the log was written, the log is marked as possibly lacking its last records.
    ///
    /// Also records the log's producer ids, so that they are not assigned again.
    pub(super) fn compare_with_metadata(&self, found: &mut FoundLog, state: &PartitionRegistration) {
        // An empty log of a partition that has never changed may have been created after the metadata was
        // restored. In that case it has lost nothing.
        let is_new = found.log.latest_epoch().is_none() && state.partition_epoch == 0;
        let restore = self.restore_since(&found.log, state);
        if restore.is_some_and(|restore| !is_new || state.leader_epoch < restore.first_epoch())
            && !found.loss.is_known()
        {
            // The restored metadata does not show whether this replica was in sync, so assume that its log
            // lacks the latest records.
            found.loss = Loss::Tail;
        }

        for (id, _) in found.log.producers().producers() {
            self.record_producer_id(id);
        }
    }

    /// Records a producer id that must not be assigned again.
    pub(crate) fn record_producer_id(&self, id: i64) {
        let last_of_block = (id - id % PRODUCER_ID_BLOCK_SIZE).saturating_add(PRODUCER_ID_BLOCK_SIZE - 1);
        self.used_producer_ids.send_if_modified(|used| used.insert(last_of_block));
    }

    /// Returns the announced restore, if any, and the blocks of producer ids that the logs used before this
    /// startup. Each block is represented by its last id. More blocks are added as logs are opened.
    pub(crate) fn used_producer_ids(&self) -> (Option<Restore>, watch::Receiver<BTreeSet<i64>>) {
        (
            self.announcement.as_ref().map(|announced| announced.of_producer_ids),
            self.used_producer_ids.subscribe(),
        )
    }
}
