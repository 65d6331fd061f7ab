//! Runs a replica's syncs. The partition's lock is free while the disk works, so appends and reads go on.

use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::ErrorCode;
use storage::{FlushJob, Log, StorageError};

use super::{Partition, PartitionState};
use crate::replica::rules::{Input, NextSync};

/// A request to sync a segment after the log has rolled.
pub(crate) struct FlushRequest {
    pub(crate) partition: Arc<Partition>,
    pub(crate) up_to: i64,
}

/// Decides whether a failed sync takes its log directory offline.
pub(crate) trait SyncFailures {
    /// Returns the error for the writes that were waiting.
    fn sync_failed(&self, log_dir: usize, partition: &Partition, error: &StorageError) -> ErrorCode;
}

impl Partition {
    /// After crash recovery, syncs the log right away if it needs a sync. The high watermark cannot pass
    /// records that are waiting for a sync. So without this call, a partition's only replica would start to
    /// lead with some of its records still unreadable.
    pub(crate) fn sync_recovered(&mut self) -> Result<(), StorageError> {
        let state = self.state.get_mut();
        if !state.needs_sync() {
            return Ok(());
        }

        let _work = self.shared.stall_detector.work(*self.log_dir.get_mut());
        state.log.flush(i64::MAX)
    }

    /// Runs the sync that the rules have requested, and completes the writes that share it.
    pub(crate) fn sync_requested(&self, failures: &impl SyncFailures) -> Result<NextSync, ErrorCode> {
        let mut state = self.lock_unless_offline()?;
        self.step(&mut state, Input::SyncBegan);
        let needs_sync = state.needs_sync();
        drop(state);

        let began = Instant::now();
        if needs_sync {
            self.sync_records(failures, i64::MAX)
                .inspect_err(|error| self.notify(Input::SyncFailed(*error)))?;
        }

        // Acknowledge nothing if the directory went offline during the sync. Another replica may be the
        // leader by now and lack these records.
        let mut state = self.lock_unless_offline()?;
        if self.is_offline() {
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }
        Ok(self.step(&mut state, Input::Synced(began.elapsed())).next_sync)
    }

    /// Blocks until the appends that the next sync expects have arrived, or until the timeout.
    pub(crate) fn linger(&self, timeout: Duration) {
        let Some(mut state) = self.state.try_lock_for(timeout) else { return };
        self.enough_appends.wait_while_for(&mut state, |state| state.is_lingering(), timeout);
    }

    /// If an append has rolled the log, syncs the finished segment in the background.
    pub(super) fn flush_rolled(&self, rolled_at: Option<i64>) {
        if let Some(up_to) = rolled_at {
            self.send(|tasks, partition| drop(tasks.flushes.try_send(FlushRequest { partition, up_to })));
        }
    }

    /// Requests a flush if any finished segment still needs one, as after a request that found the queue full.
    pub(crate) fn flush_unsealed(&self) {
        if let Some(state) = self.lock_unless_stalled().filter(|state| state.log.unsealed_segments() > 0) {
            self.flush_rolled(Some(state.log.active_segment_base_offset()));
        }
    }

    /// Moves the recovery point towards `up_to`, by a few segments at most. Returns whether another call can move
    /// it further. Does nothing if the log directory is stalled.
    pub(crate) fn flush(&self, failures: &impl SyncFailures, up_to: i64) -> bool {
        if self.is_stalled() || self.sync_records(failures, up_to).is_err() {
            return false;
        }

        let only_seal = self.sealing.lock();
        let sealed = self.run_job(failures, |state| state.log.prepare_seal());
        drop(only_seal);

        let is_behind = |log: &Log| log.recovery_point() < up_to.min(log.log_end_offset());
        sealed.is_ok() && self.lock_unless_stalled().is_some_and(|state| is_behind(&state.log))
    }

    fn sync_records(&self, failures: &impl SyncFailures, up_to: i64) -> Result<(), ErrorCode> {
        let _only_sync = self.syncing.lock();
        let began = Instant::now();
        let has_synced = self.run_job(failures, |state| {
            state.flushed_at_ms = net::monotonic_ms();
            state.log.prepare_sync(up_to)
        })?;

        if has_synced {
            self.traffic.flushed(began);
        }
        Ok(())
    }

    /// Prepares a job under the partition's lock, and runs it without. Returns whether there was one. An IO error
    /// may take the directory offline.
    fn run_job(
        &self,
        failures: &impl SyncFailures,
        prepare: impl FnOnce(&mut PartitionState) -> Result<Option<FlushJob>, StorageError>,
    ) -> Result<bool, ErrorCode> {
        if self.is_offline() {
            // If an earlier sync has failed, a new one would report success, although writes were lost.
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }

        let mut state = self.lock_unless_offline()?;
        let log_dir = self.log_dir();
        let syncs_always = state.settings.log.flush_messages == 1;
        let job = prepare(&mut state);
        drop(state);
        let failed = |error| failures.sync_failed(log_dir, self, &error);
        let Some(job) = job.map_err(failed)? else { return Ok(false) };

        // If the log syncs only now and then, the kernel has probably written most of these bytes already.
        let dirty_bytes = if syncs_always { job.bytes() } else { 0 };
        let work = self.shared.stall_detector.work_of_size(log_dir, dirty_bytes);
        let result = job.run_with_progress(|| work.record_progress());
        drop(work);

        // Record the result. It has no effect if the replica has moved to another directory in the meantime.
        let completed = self.lock_unless_offline()?.log.complete_flush(job, result);
        completed.map(|()| true).map_err(failed)
    }
}
