//! Creates the logs of new replicas.
//!
//! Each new log needs two fsyncs, one for `partition.metadata` and one for its partition directory. Logs are
//! created in parallel, so that the file system can commit many of these fsyncs with one journal write. If
//! hundreds of logs are created at once, two syncs of the whole file system replace the individual fsyncs.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use metadata::directory::{LOST, is_reserved};
use metadata::local::LocalPartition;
use metadata::partition::NO_LEADER;
use parking_lot::Mutex;
use storage::dirs::{LogDir, remove_dir, write_partition_metadata};
use storage::{Log, LogConfig, OpenArgs, OpenError, StorageError, TopicPartition};

use crate::clock;
use crate::config::TopicSettings;
use crate::replica::loss::Loss;
use crate::replica::manager::load::{loss_of_new_log, may_get_new_log};
use crate::replica::manager::replaceable::is_awaited;
use crate::replica::manager::stall_probe::FileOperationGuard;
use crate::replica::manager::{
    ApplyAttempt, ReplicaError, ReplicaManager, STRAY, SettingsOfTopics, random_uuid,
};
use crate::replica::partition::FoundLog;

/// The number of threads that create logs.
const CREATE_THREADS: usize = 16;
/// If at least this many logs are created at once, the whole file system is synced instead of each log. That
/// is not worthwhile for fewer logs, because it also waits for the unsynced data of all other logs.
const SYNC_TOGETHER: usize = 500;

/// A log that must be created.
struct NewLog<'a> {
    local: &'a LocalPartition,
    name: TopicPartition,
    config: Arc<LogConfig>,
}

impl ReplicaManager {
    /// Creates the logs of new replicas in parallel, and stores them in `unclaimed_logs`, where `new_replica`
    /// finds them. Errors are ignored here: if a log is missing, `new_replica` tries again to create it, and
    /// returns the error.
    pub(super) fn make_logs(
        &self,
        new: &[&LocalPartition],
        settings: &mut SettingsOfTopics,
        attempt: &ApplyAttempt<'_>,
    ) {
        // This function has two benefits: it creates logs in parallel, and it detects a hung directory on a
        // node with several. With a single log and a single directory, neither applies, so leave the creation
        // to `new_replica`.
        if self.dirs.len() < 2 && new.len() < 2 {
            return;
        }

        // Choose a directory for each replica that has no log yet.
        let mut replica_counts: Vec<usize> = self.dirs.iter().map(|dir| dir.replicas()).collect();
        let mut new_logs: Vec<Vec<NewLog<'_>>> = self.dirs.iter().map(|_| Vec::new()).collect();
        for local in new {
            let name = TopicPartition::new(&local.topic, local.partition);
            let has_stray = !self.strays.lock().of(local).is_empty();
            if has_stray || self.is_reserved(&name) || self.unclaimed_logs.lock().contains_key(&name) {
                continue;
            }
            let settings = settings.of(&local.topic);
            let Ok(log_dir) = self.dir_for(local, &settings, &replica_counts) else { continue };
            replica_counts[log_dir] += 1;
            new_logs[log_dir].push(NewLog { local, name, config: settings.log.clone() });
        }

        for (log_dir, new_logs) in new_logs.iter().enumerate() {
            if !new_logs.is_empty() && !attempt.is_superseded() {
                self.make_logs_in(log_dir, new_logs, attempt);
            }
        }
    }

    fn make_logs_in(&self, log_dir: usize, new_logs: &[NewLog<'_>], attempt: &ApplyAttempt<'_>) {
        let names: HashSet<_> = new_logs.iter().map(|new_log| &new_log.name).collect();
        let operation = self.begin_file_operation(log_dir, names.iter().copied(), attempt);
        if self.forget_checkpoints(log_dir, &names).is_err() {
            // `create_log` tries again for each log, and handles the error.
            return;
        }
        drop(names);

        // Sync the whole file system only on a node with a single directory. Such a sync can take long, and
        // would delay metadata changes for the other directories.
        let syncs_file_system =
            new_logs.len() >= SYNC_TOGETHER && self.dirs.len() == 1 && LogDir::SYNCS_IN_ONE_CALL;
        let next = AtomicUsize::new(0);
        let make = || {
            while let Some(new_log) =
                new_logs.get(next.fetch_add(1, Ordering::Relaxed)).filter(|_| !attempt.is_superseded())
            {
                let NewLog { local, name, config } = new_log;
                match self.make_log(log_dir, local, name, config, !syncs_file_system) {
                    // The directory has gone offline meanwhile, so remove the new log. The replica may have
                    // got a log in another directory by now, and the next startup must not find two.
                    Ok(made) if self.dirs[log_dir].is_offline() => drop(remove_dir(made.log.dir())),
                    Ok(made) => self
                        .unclaimed_logs
                        .lock()
                        .entry(name.clone())
                        .or_insert_with(|| Vec::with_capacity(1))
                        .push(made),
                    Err(_) => {}
                }
                operation.iter().for_each(FileOperationGuard::record_progress);
            }
        };

        thread::scope(|scope| {
            // If the logs are synced together instead of one by one, use only two threads. More would just
            // contend for the kernel's lock on the directory.
            let threads = if syncs_file_system { 2 } else { CREATE_THREADS.min(new_logs.len()) };
            for _ in 1..threads {
                // If no more threads can be started, the existing ones do all the work.
                if thread::Builder::new().spawn_scoped(scope, make).is_err() {
                    break;
                }
            }
            make();
        });

        if syncs_file_system {
            self.write_topic_ids(new_logs);
        }
    }

    /// Writes the topic ids of the new logs to their `partition.metadata` files. If that fails, each file is
    /// written again when its replica is added.
    fn write_topic_ids(&self, new_logs: &[NewLog<'_>]) {
        let dir = &self.dirs[0].dir;
        let made: Vec<_> = new_logs
            .iter()
            .filter(|new_log| self.unclaimed_logs.lock().contains_key(&new_log.name))
            .collect();
        let topic_ids: Vec<_> =
            made.iter().map(|new_log| (dir.partition_path(&new_log.name), new_log.local.topic_id)).collect();

        // Do not register this with the stall detector. It syncs the whole file system, which can take long
        // even on a healthy disk.
        if let Err(error) = dir.write_topic_ids(&topic_ids) {
            self.io_failed(0, &error);
            return;
        }

        let mut found = self.unclaimed_logs.lock();
        for new_log in made {
            for log in found.get_mut(&new_log.name).into_iter().flatten() {
                log.topic_id = Some(new_log.local.topic_id);
            }
        }
    }

    /// Creates a new log in the best online directory. If that directory fails, it tries the next.
    pub(super) fn create_log(
        &self,
        local: &LocalPartition,
        name: &TopicPartition,
        settings: &TopicSettings,
    ) -> Result<FoundLog, ReplicaError> {
        loop {
            let replica_counts: Vec<usize> = self.dirs.iter().map(|dir| dir.replicas()).collect();
            let log_dir = self.dir_for(local, settings, &replica_counts)?;
            let forgotten = self.forget_checkpoints(log_dir, &HashSet::from([name]));
            match forgotten.and_then(|()| self.make_log(log_dir, local, name, &settings.log, true)) {
                Ok(log) => return Ok(log),
                Err(error @ (ReplicaError::Open(OpenError::NotALog { .. }) | ReplicaError::NameClash(_))) => {
                    return Err(error);
                }
                Err(error) if self.io_failed(log_dir, &error) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Applies `cordoned.log.dirs` to all directories. Returns whether any has changed.
    pub(crate) fn cordon(&self, cordoned: &[String]) -> bool {
        self.dirs.iter().filter(|dir| dir.cordon(cordoned)).count() > 0
    }

    /// The ids of the cordoned directories, sorted.
    pub(crate) fn cordoned_dirs(&self) -> Vec<uuid::Uuid> {
        let mut ids: Vec<_> = self.dirs.iter().filter(|dir| dir.is_cordoned()).map(|dir| dir.id).collect();
        ids.sort();
        ids
    }

    /// For a replica that has no log yet, returns the online directory that the metadata assigns to it.
    /// Returns `None` if the log may be created in any directory.
    ///
    /// # Errors
    /// The replica must not get a new log, because its old log is in a directory that is offline or missing.
    pub(super) fn assigned_dir(
        &self,
        local: &LocalPartition,
        settings: &TopicSettings,
    ) -> Result<Option<usize>, ReplicaError> {
        let name = TopicPartition::new(&local.topic, local.partition);
        let is_replaceable = self.is_replaceable(&local.state, settings.min_insync_replicas());
        let may_get_new_log = may_get_new_log(&local.state, self.node_id) || is_replaceable;
        if let Some(copy) = self.future_logs.lock().get(&name)
            && !may_get_new_log
        {
            // Only the future log of an interrupted move was found. The directory with the original log is
            // missing, and the future log cannot replace it, because it may lack committed records.
            return Err(ReplicaError::DirectoryMissing(format!("beside {}", copy.path.display())));
        }

        // Use the directory that the metadata assigns, if it is online. If it is offline or missing, a new
        // log elsewhere may not be allowed, because that directory may hold the only complete log.
        let Some(assigned) = local.state.directory(self.node_id) else { return Ok(None) };
        if let Some(at) = self.dirs.iter().position(|dir| dir.id == assigned && !dir.is_offline()) {
            return Ok(Some(at));
        }

        // Without a leader, there is nothing to copy yet. A new log would only hide the missing directory from
        // a replica that counts the surviving ones ([`super::replaceable`]).
        let has_source = is_replaceable || (may_get_new_log && local.state.leader != NO_LEADER);
        if !is_reserved(assigned) && !has_source {
            return Err(ReplicaError::DirectoryMissing(protocol::base64_id(assigned)));
        }
        // As in Kafka, do not recreate the replicas of a failed disk on the other disks, which may have no
        // room for them.
        if (!is_reserved(assigned) || assigned == LOST) && self.has_offline_dir() {
            return Err(ReplicaError::DirectoryOffline);
        }
        Ok(None)
    }

    /// Chooses the directory for a new log. The first choice is the directory that the metadata assigns, and
    /// the second is the one requested with AlterReplicaLogDirs. Otherwise it is the online directory with
    /// the fewest replicas, where cordoned, nearly full and stalled directories are used only as a last
    /// resort.
    fn dir_for(
        &self,
        local: &LocalPartition,
        settings: &TopicSettings,
        replica_counts: &[usize],
    ) -> Result<usize, ReplicaError> {
        let assigned = self.assigned_dir(local, settings)?;
        let name = TopicPartition::new(&local.topic, local.partition);
        let preferred = self.preferred_dirs.lock().get(&name).copied();
        let preferred = preferred.filter(|at| !self.dirs[*at].is_offline() && !self.dirs[*at].is_cordoned());

        let online = (0..self.dirs.len()).filter(|at| !self.dirs[*at].is_offline());
        let rank = |&at: &usize| {
            let dir = &self.dirs[at];
            (
                dir.is_cordoned(),
                dir.reserve.is_reached(),
                self.is_skipped(at),
                self.stall_detector().is_stalled(at),
                replica_counts[at],
            )
        };
        let chosen = assigned.or(preferred).or_else(|| online.min_by_key(rank));
        let at = chosen.ok_or(ReplicaError::NoDirectory)?;
        if self.is_skipped(at) { Err(ReplicaError::DirectoryStalled) } else { Ok(at) }
    }

    /// Removes the checkpoint entries of earlier logs with these names, so that new logs do not inherit them.
    fn forget_checkpoints(
        &self,
        log_dir: usize,
        names: &HashSet<&TopicPartition>,
    ) -> Result<(), ReplicaError> {
        let _work = self.stall_detector().work(log_dir);
        Ok(self.checkpoints.forget(log_dir, &self.dirs[log_dir].dir, names)?)
    }

    /// Creates a log. The caller has called [`Self::forget_checkpoints`] for it.
    fn make_log(
        &self,
        log_dir: usize,
        local: &LocalPartition,
        name: &TopicPartition,
        config: &Arc<LogConfig>,
        writes_topic_id: bool,
    ) -> Result<FoundLog, ReplicaError> {
        let _work = self.stall_detector().work(log_dir);
        if let Some(faults) = self.stall_detector().faults.get() {
            faults.before_write().map_err(StorageError::of("create", name.to_string()))?;
        }

        // On a case-insensitive file system, hold the lock from the check until the partition directory
        // exists, so that no other thread takes the name in between.
        let naming = self.dirs[log_dir].naming.as_ref().map(Mutex::lock);
        if let Some(clash) = self.dirs[log_dir].name_clash(name)? {
            return Err(ReplicaError::NameClash(clash));
        }

        let dir = &self.dirs[log_dir].dir;
        let path = dir.partition_path(name);
        if path.exists() {
            // A partition directory with this name exists already. It is left from an older topic whose
            // deletion was interrupted, so rename it as a stray.
            dir.mark_dir(&path, name, random_uuid(), STRAY)?;
        }

        let (mut log, _) =
            Log::open(&path, config.clone(), OpenArgs::new_log(clock::now_ms())).inspect_err(|_| {
                // Remove the partition directory if it is empty. If it has files, the next attempt to create
                // this log turns it into a stray.
                let _ = std::fs::remove_dir(&path);
            })?;
        drop(naming);

        let topic_id = writes_topic_id.then_some(local.topic_id);
        if let Some(id) = topic_id {
            write_partition_metadata(&path, id)?;
        }
        self.preferred_dirs.lock().remove(name);

        // Determine whether this empty log replaces one that had records. It cannot if the partition was
        // created while this broker was running (`is_created`). `loss_of_new_log` alone would miss some of
        // these new partitions: it looks for partition epoch 0, but the epoch rises as soon as, for example,
        // another replica reports its log directory.
        let (loss, must_remember) =
            if local.is_created { (Loss::None, false) } else { loss_of_new_log(&local.state, self.node_id) };
        if loss != Loss::None && is_awaited(&local.state, self.node_id) {
            tracing::warn!(
                "{name}: this replica was the last leader, and its log is gone: another replica must lead"
            );
        }
        if must_remember {
            log.remember_lost_tail()?;
        }
        Ok(FoundLog { topic_id, log_dir, log, high_watermark: 0, loss })
    }
}
