//! Applies retention to the replicas, without marking idle ones as active. The rules are in the `storage`
//! crate.

use parking_lot::MutexGuard;
use storage::{ExpiredSegments, PendingDeletion, StorageError};

use crate::clock;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::{Locked, Partition};
use crate::replica::rules::Input;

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
    let released = state.without_activating().log.release_idle();
    let expired = released.and_then(|()| match files {
        Some(_) => find_expired(replicas, partition, &mut state),
        None => Ok(None),
    });
    drop(state);

    let mut deleted = PendingDeletion::default();
    let result = expired.and_then(|expired| match expired {
        Some(expired) => delete(replicas, partition, &expired, &mut deleted),
        None => Ok(()),
    });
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

fn find_expired(
    replicas: &ReplicaManager,
    partition: &Partition,
    state: &mut Locked<'_>,
) -> Result<Option<ExpiredSegments>, StorageError> {
    // Retention may roll the active segment.
    state.expect_syncs();
    let is_idle = state.is_idle();
    let log = &mut state.without_activating().log;

    // When the disk has only its reserved space left, appends are rejected, so no append will roll the active
    // segment. If all records are below the log start offset, roll the segment here, so that it can be
    // deleted.
    if replicas.reserve_of(partition).is_reached() && log.log_start_offset() == log.log_end_offset() {
        log.roll(clock::now_ms())?;
    }
    let expired = log.find_expired(clock::now_ms())?;

    // The check may have loaded the indexes, so release them again.
    if is_idle {
        log.release()?;
    }
    Ok(expired)
}

/// Deletes the segments. The partition is unlocked during each sync.
fn delete(
    replicas: &ReplicaManager,
    partition: &Partition,
    expired: &ExpiredSegments,
    deleted: &mut PendingDeletion,
) -> Result<(), StorageError> {
    loop {
        let work = replicas.stall_detector().work(partition.log_dir());
        expired.sync()?;
        drop(work);

        let Ok(mut state) = partition.lock_unless_offline() else { return Ok(()) };
        if partition.is_offline() || partition.is_deleted() {
            return Ok(());
        }
        let has_more = state.log.delete_expired(expired, deleted)?;

        // Wake the delayed requests, so that they see the new log start offset. The start of the oldest
        // leader epoch has moved too. If none of its remaining records are synced, the log may need a sync.
        partition.waiters.wake_all();
        partition.step(&mut state, Input::Changed);
        if !has_more {
            return Ok(());
        }
    }
}
