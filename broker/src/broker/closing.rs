//! Closes the logs at shutdown, and keeps the clean shutdown markers of the log directories.

use std::sync::Arc;
use std::time::Duration;

use storage::dirs::{DirError, LogDir};

use crate::blocking::disk_wait::DiskWait;
use crate::blocking::on_threads;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;

/// At shutdown, up to this many segments are synced individually. Syncing the whole file system is faster for
/// more, but also flushes the data of other programs.
const MAX_SINGLE_SYNCS: usize = 16;
/// At shutdown, this many threads seal the logs of a directory. A log that has rolled syncs its manifest then, and
/// a disk completes concurrent syncs together.
const SEALING_THREADS: usize = 32;
/// A directory that stays stalled for this long during shutdown is taken offline.
const DIR_STALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Flushes and closes every log, and then writes the clean shutdown marker to every online directory.
pub(super) fn close_logs(replicas: &ReplicaManager, broker_epoch: i64) {
    // If a log directory is still stalled, take it offline. It may never respond again, and must not get a
    // clean shutdown marker.
    for dir_index in 0..replicas.dirs().len() {
        if replicas.stall_detector().hangs(dir_index, DIR_STALL_TIMEOUT) {
            replicas.dir_failed(dir_index, &"it does not respond");
        }
    }

    // Nothing may open a log or append to one after the flush, not even a request that is still running.
    replicas.stop_opening();
    let partitions = replicas.all();
    partitions.iter().for_each(|partition| partition.resign());

    // Sync and close the logs. Then do the same for the future logs, which are the partial copies of replicas
    // that are moving to another directory. If that fails, the directory goes offline and gets no clean
    // shutdown marker.
    for (dir_index, dir) in replicas.dirs().iter().enumerate() {
        let dir_partitions: Vec<_> =
            partitions.iter().filter(|p| p.log_dir() == dir_index && !p.is_offline()).collect();
        let closed =
            close_dir(&dir.dir, &dir_partitions).and_then(|()| Ok(replicas.close_unclaimed(dir_index)?));
        if let Err(error) = closed {
            replicas.dir_failed(dir_index, &error);
        }
    }
    for copy in replicas.moves() {
        if let Err(error) = copy.close() {
            replicas.dir_failed(copy.to, &error);
        }
    }

    // Write the clean shutdown marker last, because it tells the next startup that the logs and the
    // checkpoints are complete.
    replicas.write_last_checkpoints();
    in_each_dir(replicas, |dir| dir.write_clean_shutdown(broker_epoch));
}

/// Removes the clean shutdown markers, before any log is modified.
pub(super) fn remove_shutdown_markers(replicas: &ReplicaManager) {
    in_each_dir(replicas, LogDir::remove_clean_shutdown);
    if replicas.has_lost_records {
        // Some logs have lost records, so they now end below the recovery points in the checkpoint file.
        // Rewrite the checkpoints now. Otherwise, new records would be appended below the old recovery
        // points, and recovery after a crash would wrongly assume that they had been synced.
        replicas.write_checkpoints();
    }
}

/// Writes `broker_epoch` to each existing clean shutdown marker. A directory without a marker does not get
/// one.
pub(super) fn update_shutdown_markers(replicas: &ReplicaManager, broker_epoch: i64) {
    in_each_dir(replicas, |dir| match dir.clean_shutdown()? {
        Some(_) => dir.write_clean_shutdown(broker_epoch),
        None => Ok(()),
    });
}

/// Calls `work` for every online directory, and takes the directory offline if it fails.
fn in_each_dir(replicas: &ReplicaManager, work: impl Fn(&LogDir) -> Result<(), DirError>) {
    for (dir_index, dir) in replicas.dirs().iter().enumerate().filter(|(_, dir)| !dir.is_offline()) {
        let _wait = DiskWait::at(dir.dir.path());
        if let Err(error) = work(&dir.dir) {
            replicas.dir_failed(dir_index, &error);
        }
    }
}

/// Syncs a few segments one by one, or many with a single sync of their file system.
fn close_dir(dir: &LogDir, partitions: &[&Arc<Partition>]) -> Result<(), DirError> {
    let unsynced_segments = |partition: &&Arc<Partition>| {
        let log = &partition.lock().log;
        usize::from(log.has_unsynced_files()) + log.unsealed_segments()
    };
    if partitions.iter().map(unsynced_segments).sum::<usize>() <= MAX_SINGLE_SYNCS {
        return partitions.iter().try_for_each(|p| Ok(p.lock().log.close()?));
    }

    let seal = |partition: &&Arc<Partition>| {
        let log = &mut partition.lock().log;
        // The sync below would miss a partition directory that is a link to another file system.
        if log.has_unsynced_files() && log.dir().is_symlink() { log.close() } else { log.seal() }
    };
    on_threads(partitions, SEALING_THREADS, seal)?;

    dir.sync_filesystem()?;
    partitions.iter().for_each(|p| p.lock().log.set_flushed());
    Ok(())
}
