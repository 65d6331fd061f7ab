//! Applies retention to the replicas, without marking idle ones as active. The rules are in the `storage`
//! crate.

use parking_lot::MutexGuard;
use storage::{PendingDeletion, StorageError};

use crate::clock;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{Locked, Partition};

/// Removes old segments of every log.
pub(crate) fn apply_to_all(replicas: &ReplicaManager) {
    replicas.all().iter().for_each(|partition| apply_to(replicas, partition));
}

/// Removes the old segments of a log, unless it is being compacted. Also closes the files and drops the
/// indexes that earlier reads have loaded.
pub(crate) fn apply_to(replicas: &ReplicaManager, partition: &Partition) {
    if partition.is_offline() {
        return;
    }

    let files = partition.files.try_lock();
    if let Some(state) = partition.lock_unless_stalled() {
        apply_locked(replicas, partition, files, state);
    }
}

/// Like [`apply_to`], but the caller has taken the locks. If `files` is `None`, no segments are removed.
/// Returns the number of removed segments.
pub(crate) fn apply_locked(
    replicas: &ReplicaManager,
    partition: &Partition,
    files: Option<MutexGuard<'_, ()>>,
    mut state: Locked<'_>,
) -> usize {
    if partition.is_offline() || partition.is_deleted() {
        return 0;
    }

    let delay_ms = state.settings.log.file_delete_delay_ms;
    let mut deleted = PendingDeletion::default();
    let mut result = state.without_activating().log.release_idle();
    if result.is_ok() && files.is_some() {
        result = expire(replicas, partition, &mut state)
            .and_then(|()| delete_expired(replicas, partition, state, &mut deleted));
    } else {
        drop(state);
    }
    drop(files);

    if let Err(error) = result {
        replicas.storage_failed(partition, &error);
    }

    // Schedule the removal of the files. Each segment has exactly one `.log.deleted` file.
    let names = deleted.paths.iter().map(|path| path.as_os_str().as_encoded_bytes());
    let segments = names.filter(|name| name.ends_with(b".log.deleted")).count();
    deleted.paths.into_iter().for_each(|path| replicas.remove_later(path, delay_ms));
    segments
}

/// Advances the log start offset past the expired segments.
fn expire(
    replicas: &ReplicaManager,
    partition: &Partition,
    state: &mut Locked<'_>,
) -> Result<(), StorageError> {
    // Retention may roll the active segment.
    state.expect_syncs();
    let is_idle = state.is_idle();
    let log = &mut state.without_activating().log;
    let log_start = log.log_start_offset();

    // When the disk has only its reserved space left, appends are rejected, so no append will roll the active
    // segment. If all records are below the log start offset, roll the segment here, so that it can be
    // deleted.
    if replicas.reserve_of(partition).is_reached() && log_start == log.log_end_offset() {
        log.roll(clock::now_ms())?;
    }
    log.expire(clock::now_ms())?;

    // The check may have loaded the indexes, so release them again.
    if is_idle {
        log.release()?;
    }

    // Wake the delayed requests, so that they see the new log start offset.
    if log.log_start_offset() != log_start {
        state.mark_active();
        partition.waiters.wake_all();
    }
    Ok(())
}

/// Deletes the segments below the log start offset. The partition is unlocked during each sync.
fn delete_expired<'a>(
    replicas: &ReplicaManager,
    partition: &'a Partition,
    mut state: Locked<'a>,
    deleted: &mut PendingDeletion,
) -> Result<(), StorageError> {
    while let Some(expired) = state.log.next_expired() {
        drop(state);
        let work = replicas.stall_detector().work(partition.log_dir());
        expired.sync()?;
        drop(work);

        let Ok(locked) = partition.lock_unless_offline() else { break };
        state = locked;
        if partition.is_offline() || partition.is_deleted() {
            break;
        }
        state.log.delete_expired(&expired, deleted)?;

        // The start of the oldest leader epoch has moved. If none of its remaining records are synced, the
        // log may need a sync.
        partition.request_sync(&mut state);
    }
    Ok(())
}
