//! Runs a replica's syncs. The partition's lock is free while the disk works, so appends and reads go on.

use std::time::{Duration, Instant};

use protocol::ErrorCode;
use storage::StorageError;

use super::Partition;
use crate::replica::manager::{FlushRequest, ReplicaManager};
use crate::replica::rules::{Input, NextSync};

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
    pub(crate) fn sync_requested(&self, replicas: &ReplicaManager) -> Result<NextSync, ErrorCode> {
        let mut state = self.lock_unless_offline()?;
        self.step(&mut state, Input::SyncBegan);
        let needs_sync = state.needs_sync();
        drop(state);

        let began = Instant::now();
        if needs_sync {
            self.sync_log(replicas, i64::MAX).inspect_err(|error| self.notify(Input::SyncFailed(*error)))?;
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

    /// Syncs the log below `up_to`. An IO error may take the directory offline.
    pub(crate) fn sync_log(&self, replicas: &ReplicaManager, up_to: i64) -> Result<(), ErrorCode> {
        let _only_sync = self.syncing.lock();
        if self.is_offline() {
            // Do not sync an offline log. If an earlier sync has failed, a new one would report success, although
            // writes were lost.
            return Err(ErrorCode::KAFKA_STORAGE_ERROR);
        }

        // Prepare the job under the partition's lock.
        let (log_dir, syncs_always, job) = {
            let mut state = self.lock_unless_offline()?;
            state.flushed_at_ms = net::monotonic_ms();
            (self.log_dir(), state.settings.log.flush_messages == 1, state.log.prepare_flush(up_to))
        };
        let failed = |error| replicas.storage_failed_in(log_dir, self, &error);
        let Some(job) = job.map_err(failed)? else { return Ok(()) };

        // If the log syncs only now and then, the kernel has probably written most of these bytes already.
        let dirty_bytes = if syncs_always { job.bytes() } else { 0 };

        let began = Instant::now();
        let work = replicas.stall_detector().work_of_size(log_dir, dirty_bytes);
        let result = job.run_with_progress(|| work.record_progress());
        drop(work);
        self.traffic.flushed(began);

        // Record the result. It has no effect if the replica has moved to another directory in the meantime.
        let completed = self.lock_unless_offline()?.log.complete_flush(job, result);
        completed.map_err(failed)
    }
}
