//! Stray directories: logs that the metadata does not assign to this broker. They are renamed, and never
//! deleted.
//!
//! The metadata may have been wrong, for example after a startup without the metadata log. So if the
//! partition is assigned to this broker again with the same topic id, its stray directory becomes the
//! replica's log again. The stray is not restored if the replica has a newer log with records, or if the
//! partition returns to this broker through a reassignment.

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use metadata::MetadataImage;
use metadata::local::LocalPartition;
use storage::dirs::{LogDir, remove_dir, remove_partition_metadata};
use storage::{Log, OpenArgs, StorageError, TopicPartition};

use super::load::loss_of_new_log;
use super::stray_folders::Stray;
use super::{ReplicaError, ReplicaManager, STRAY, random_uuid};
use crate::clock;
use crate::config::TopicSettings;
use crate::replica::loss::Loss;
use crate::replica::partition::FoundLog;

impl ReplicaManager {
    /// The paths of the strays in this log directory that contain records and could be restored.
    pub(crate) fn stray_paths(&self, log_dir: usize) -> Vec<std::path::PathBuf> {
        self.strays.lock().paths_in(log_dir)
    }

    /// Marks the logs that no replica has claimed as strays.
    pub(crate) fn mark_strays(&self) {
        self.remove_stray_copies();
        let found: Vec<_> = self.unclaimed_logs.lock().drain().collect();
        for (name, logs) in found {
            logs.iter().for_each(|log| self.mark_stray(&name, log.log_dir, log.log.dir()));
        }
        self.unavailable.lock().retry_name_clashes();
    }

    /// Like [`Self::mark_strays`], but only for partitions that `image` assigns to other brokers. This is for
    /// ZooKeeper mode, where the image may lack topics, and the controller sends the replicas' roles later.
    pub(crate) fn mark_moved_as_strays(&self, image: &MetadataImage) {
        let has_moved = |name: &TopicPartition, log: &FoundLog| {
            let state = log.topic_id.and_then(|id| image.topics.partition(id, name.partition));
            state.is_some_and(|state| !state.replicas.contains(&self.node_id))
        };
        let moved: Vec<_> = self
            .unclaimed_logs
            .lock()
            .extract_if(|name, logs| logs.iter().all(|log| has_moved(name, log)))
            .collect();
        for (name, logs) in moved {
            logs.iter().for_each(|log| self.mark_stray(&name, log.log_dir, log.log.dir()));
        }
    }

    pub(super) fn mark_stray(&self, name: &TopicPartition, log_dir: usize, path: &Path) {
        tracing::warn!(
            "Found stray log dir {}: the topic is gone, has another id, or is on other brokers or in another directory",
            path.display()
        );

        let dir = &self.dirs[log_dir].dir;
        match dir.save_log_start(path, name).and_then(|()| dir.mark_dir(path, name, random_uuid(), STRAY)) {
            Ok(renamed) => {
                if let Some(stray) = Stray::read(log_dir, renamed, name.partition) {
                    self.strays.lock().add(stray);
                }
            }
            Err(error) => _ = self.io_failed(log_dir, &error),
        }
    }

    /// Chooses the log for a new replica. Returns the partition's stray log if that can be restored.
    /// Otherwise returns `current`, the regular log that was found on disk, if any.
    pub(super) fn current_or_stray(
        &self,
        local: &LocalPartition,
        settings: &TopicSettings,
        current: Option<FoundLog>,
    ) -> Result<Option<FoundLog>, ReplicaError> {
        let has_records = current.as_ref().is_some_and(|current| current.log.log_end_offset() > 0);
        let chosen = if has_records { None } else { self.choose_stray(local, settings) };
        let Some(stray) = chosen else {
            self.make_strays_unrestorable(local);
            return Ok(current);
        };

        // If the replica has an empty log, remove it first, so that the replica does not end up with two
        // logs.
        match current {
            Some(empty) => {
                remove_dir(empty.log.dir())?;
                self.dirs[empty.log_dir].dir.sync()?;
            }
            // Fail if the replica's assigned directory is offline or missing, because it may contain a newer
            // log than the stray.
            None => _ = self.assigned_dir(local, settings)?,
        }
        self.restore_stray(&stray, local, settings).map(Some)
    }

    /// Makes the stray directories of a partition impossible to restore, by removing their topic ids. The
    /// replica is about to use another log, so the strays will miss later tombstones. Restoring a stray would
    /// then bring deleted keys back.
    fn make_strays_unrestorable(&self, local: &LocalPartition) {
        let strays = self.strays.lock().of(local);
        self.strays.lock().remove(local);
        for stray in strays.iter().filter(|stray| !self.dirs[stray.log_dir].is_offline()) {
            tracing::warn!("{} will not be used again. Delete it to free its space", stray.path.display());
            if let Err(error) = remove_partition_metadata(&stray.path) {
                tracing::warn!("{error}");
            }
        }
    }

    fn choose_stray(&self, local: &LocalPartition, settings: &TopicSettings) -> Option<Stray> {
        // Restore nothing if there are several candidates, because it is unknown which of them is the right
        // one.
        let mut strays = self.strays.lock().of(local);
        strays.retain(|stray| !self.dirs[stray.log_dir].is_offline() && stray.path.exists());
        if strays.len() > 1 {
            tracing::warn!(
                "{}-{}: several stray folders have records of this partition, so none is taken back",
                local.topic,
                local.partition
            );
            return None;
        }
        let stray = strays.pop()?;

        // Do not restore the stray if a reassignment is adding this replica. The stray may have missed
        // tombstones and transaction markers for good, because a leader keeps those only until the assigned
        // replicas have them. This applies even if the topic is not compacted now, because `cleanup.policy`
        // may have changed.
        let state = &local.state;
        if state.adding_replicas.contains(&self.node_id) {
            return None;
        }

        // The partition is assigned to this broker again without a reassignment, so the metadata was wrong
        // when this log became a stray. If another broker leads by now, restore the log only if it is sure to
        // catch up as an ordinary follower. That requires that the topic is not compacted, and that the log
        // has no leader epoch above the current one.
        let others_lead =
            !state.isr.is_empty() && !state.isr.contains(&self.node_id) && !self.is_metadata_restored;
        let can_catch_up = !settings.log.cleanup_compact && stray.latest_epoch <= Some(state.leader_epoch);
        (!others_lead || can_catch_up).then_some(stray)
    }

    fn restore_stray(
        &self,
        stray: &Stray,
        local: &LocalPartition,
        settings: &TopicSettings,
    ) -> Result<FoundLog, ReplicaError> {
        let name = TopicPartition::new(&local.topic, local.partition);
        tracing::warn!(
            "{name}: taking back {}, because it is assigned to this broker again",
            stray.path.display()
        );

        // Give the stray its regular name back. Remove stale checkpoint entries first, so that it does not
        // inherit their offsets.
        let dir = &self.dirs[stray.log_dir].dir;
        let path = dir.partition_path(&name);
        self.checkpoints.forget(stray.log_dir, dir, &HashSet::from([&name]))?;
        fs::rename(&stray.path, &path).map_err(StorageError::of("rename", &stray.path))?;
        dir.sync()?;

        // Open the log as after a crash, so that all its records are checked. The checkpoints have no offsets
        // for it.
        let args = OpenArgs { clean_shutdown: false, ..OpenArgs::new_log(clock::now_ms()) };
        let (mut log, report) = Log::open(&path, settings.log.clone(), args).inspect_err(|_| {
            // Rename the partition directory back, so that the next attempt finds the stray again instead of
            // creating an empty log.
            let _ = fs::rename(&path, &stray.path);
        })?;
        self.strays.lock().remove(local);

        // Restore the log start offset that `mark_stray` has saved, so that deleted records do not come back.
        // The high watermark must be raised first, because the log start offset cannot pass it.
        if let Some(log_start) = LogDir::take_log_start(&path, &name)? {
            log.set_high_watermark(log_start);
            log.advance_log_start(log_start);
        }

        // The restored log lacks the records that the partition has received since the log became a stray. So
        // assume the same loss as for a new, empty log.
        let (lost_tail, must_remember) = loss_of_new_log(&local.state, self.node_id);
        if must_remember {
            log.remember_lost_tail()?;
        }
        let loss = report.missing_from.map_or(lost_tail, |offset| Loss::at(offset, log.log_end_offset()));
        Ok(FoundLog { topic_id: Some(local.topic_id), log_dir: stray.log_dir, log, high_watermark: 0, loss })
    }
}
