//! Removes replicas permanently, and renames their partition directories. The new name marks a directory
//! either as deleted, or as a stray, which stays on disk in case an administrator needs its records.
//!
//! A replica is removed from the lookup tables at once. The rename may hang ([`super::stall_probe`]), so it
//! is added to a queue of its log directory. Each entry of the queue is processed by only one thread.
//!
//! Invariant: while a log directory has queued renames, no replica's log is created in it, and no move to it
//! is finished, because either could need a name that is still in use. A move may still start, because its
//! copy (the future log) has a unique name.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use metadata::MetadataImage;
use metadata::config::{NoOverrides, TopicConfig};
use metadata::local::{DroppedReplica, LocalChanges, LocalPartition};
use storage::TopicPartition;
use storage::dirs::{read_delete_delay, write_delete_delay};
use uuid::Uuid;

use super::{ApplyAttempt, DELETE, LeadershipChange, ReplicaManager, random_uuid};
use crate::replica::followed_leader::FollowRequest;
use crate::replica::partition::Partition;
use crate::replica::rules::Input;

/// A partition directory that must be renamed.
pub(super) enum PendingRename {
    /// The partition directory of a deleted replica.
    Deleted(Arc<Partition>),
    /// The partition directory of a replica that becomes a stray. Either its topic has been replaced by a new
    /// topic with the same name, or the replica has moved to another broker without a StopReplica request.
    Displaced(Arc<Partition>),
    /// The directory of a deleted partition whose log was found on disk, but never became an open replica.
    Unclaimed(TopicPartition, PathBuf),
}

/// The deletions that are not finished.
pub(super) struct Deletions {
    /// The partition directories that are waiting to be renamed, in one queue for each log directory.
    queues: Vec<VecDeque<PendingRename>>,
    /// Deleted replicas whose logs a hung thread may still be creating, each with its topic id. Their logs
    /// are deleted once that thread has returned.
    awaited: HashSet<(Uuid, TopicPartition)>,
    /// The log directories that have not been synced since a rename in them.
    unsynced: BTreeSet<usize>,
}

impl Deletions {
    pub(super) fn new(dirs: usize) -> Self {
        let queues = std::iter::repeat_with(VecDeque::new).take(dirs).collect();
        Self { queues, awaited: HashSet::new(), unsynced: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, log_dir: usize, entry: PendingRename) {
        self.queues[log_dir].push_back(entry);
    }

    pub(super) fn has_work(&self) -> bool {
        !(self.queues.iter().all(VecDeque::is_empty) && self.awaited.is_empty() && self.unsynced.is_empty())
    }

    /// Whether a rename in this directory is still queued, or not synced yet.
    pub(super) fn has_work_in(&self, log_dir: usize) -> bool {
        !self.queues[log_dir].is_empty() || self.unsynced.contains(&log_dir)
    }

    fn take(&mut self, log_dir: usize) -> Option<PendingRename> {
        let Some(entry) = self.queues[log_dir].pop_front() else {
            self.queues[log_dir].shrink_to_fit();
            return None;
        };
        self.unsynced.insert(log_dir);
        Some(entry)
    }
}

impl ReplicaManager {
    /// Schedules the removal of the deleted replicas that the last run has left. As in Kafka, their delay starts
    /// again. Call this once the dynamic configuration is known.
    pub(crate) fn resume_deletions(&self, image: &MetadataImage) {
        let default_ms = self.default_delete_delay_ms(image);
        for path in std::mem::take(&mut *self.deleted_dirs.lock()) {
            let delay_ms = read_delete_delay(&path).unwrap_or(default_ms);
            self.remove_later(path, delay_ms);
        }
    }

    fn default_delete_delay_ms(&self, image: &MetadataImage) -> i64 {
        self.settings.with_layers(image, |layers| TopicConfig::of(&NoOverrides, layers)).file_delete_delay_ms
    }

    /// Renames a partition directory to mark it as deleted, and schedules its removal.
    pub(super) fn mark_dir_deleted(
        &self,
        name: &TopicPartition,
        log_dir: usize,
        path: PathBuf,
        delay_ms: i64,
    ) {
        let dir = &self.dirs[log_dir];
        if dir.is_offline() {
            return;
        }
        let path = match dir.dir.mark_dir(&path, name, random_uuid(), DELETE) {
            Ok(path) => path,
            Err(error) => {
                self.io_failed(log_dir, &error);
                return;
            }
        };

        // A topic's own delay must survive a restart. A full disk must not keep the topic from being deleted.
        if delay_ms > 0
            && delay_ms != self.default_delete_delay_ms(&self.shared.metadata.image())
            && let Err(error) = write_delete_delay(&path, delay_ms)
        {
            tracing::warn!("{name}: after a restart, its files have the broker's default delay: {error}");
        }
        self.remove_later(path, delay_ms);
    }

    /// Takes deleted replicas out of service, and queues their partition directories for renaming. The caller
    /// must call [`ReplicaManager::rename_queued_dirs`] afterwards.
    pub(super) fn drop_replicas(&self, dropped: &[DroppedReplica]) {
        let mut unclaimed = std::mem::take(&mut self.deletions.lock().awaited);
        for dropped in dropped {
            let name = TopicPartition::new(&dropped.topic, dropped.partition);
            self.unavailable.lock().remove(dropped.topic_id, dropped.partition);
            self.stall_probe.lock().remove_replica(dropped.topic_id, dropped.partition);
            if !self.retire(dropped.topic_id, &name, PendingRename::Deleted) {
                unclaimed.insert((dropped.topic_id, name));
            }
        }

        // The remaining partitions have no open replica, but may have a log on disk. Delete that log, unless
        // a hung thread may still be creating it.
        for (topic_id, name) in unclaimed {
            if self.is_reserved(&name) {
                self.deletions.lock().awaited.insert((topic_id, name));
            } else {
                self.delete_unclaimed(topic_id, &name);
            }
        }
    }

    /// If this broker has replicas of an earlier topic with the same name as `local`, turns them into strays.
    /// That happens if the broker has missed the deletion of the earlier topic.
    pub(super) fn displace(&self, local: &LocalPartition) {
        let earlier = self.by_name.get(&*local.topic).map(|topic| topic.value().clone());
        let Some(earlier) = earlier.filter(|topic| topic.id != local.topic_id) else { return };
        let partitions = earlier.partitions.read().clone();
        for old in partitions.into_iter().flatten() {
            self.retire(old.topic_id, &old.name, PendingRename::Displaced);
        }
    }

    /// Finds the partitions whose replica list does not include this broker, removes them from
    /// `local_changes`, and turns their local replicas into strays.
    pub(super) fn mark_moved_replicas_as_strays(&self, local_changes: &mut LocalChanges) {
        for moved in local_changes.follows.extract_if(.., |role| !role.state.replicas.contains(&self.node_id))
        {
            self.unavailable.lock().remove(moved.topic_id, moved.partition);
            self.stall_probe.lock().remove_replica(moved.topic_id, moved.partition);
            self.retire(
                moved.topic_id,
                &TopicPartition::new(&moved.topic, moved.partition),
                PendingRename::Displaced,
            );
        }
    }

    /// Takes a replica out of service permanently, without waiting for any disk. Returns false if it is not
    /// on this node.
    fn retire(
        &self,
        topic_id: Uuid,
        name: &TopicPartition,
        to_entry: fn(Arc<Partition>) -> PendingRename,
    ) -> bool {
        let ongoing = self.moves.lock().get(&(topic_id, name.partition)).cloned();
        if let Some(ongoing) = ongoing {
            // Only unregister the move between directories. The task that runs the move deletes the future
            // log, because deleting it here could block this thread on a hung target directory.
            self.forget_move(&ongoing);
        }

        let Some(partition) = self.by_id.get(&topic_id).and_then(|topic| topic.partition(name.partition))
        else {
            return false;
        };

        partition.mark_deleted();
        self.remove(topic_id, name);

        // Notify the coordinators and the fetchers.
        self.changes.lock().push(LeadershipChange {
            partition: partition.clone(),
            leads: false,
            is_deleted: true,
        });
        let stop_fetching = FollowRequest { partition: partition.clone(), leader: None };
        // The receiver is dropped only at shutdown.
        let _ = self.task_senders.follow_requests.send(stop_fetching);
        self.elsewhere.take_over(partition.traffic.counts());

        self.deletions.lock().add(partition.log_dir(), to_entry(partition));
        true
    }

    /// Renames the queued partition directories in all log directories that are not stalled, and syncs those
    /// log directories. This blocks.
    pub(super) fn rename_queued_dirs(&self, attempt: &ApplyAttempt<'_>) {
        for at in (0..self.dirs.len()).filter(|at| !self.must_wait_for(*at)) {
            while !attempt.is_superseded() {
                let Some(entry) = self.deletions.lock().take(at) else { break };
                self.rename(at, entry, attempt);
                self.unavailable.lock().retry_name_clashes();
            }

            // One sync covers all the renames.
            if !attempt.is_superseded()
                && self.deletions.lock().unsynced.remove(&at)
                && !self.dirs[at].is_offline()
            {
                let _operation = self.begin_file_operation(at, [], attempt);
                let _work = self.stall_detector().work(at);
                if let Err(error) = self.dirs[at].dir.sync() {
                    self.io_failed(at, &error);
                }
            }
        }
    }

    fn rename(&self, queued_in: usize, entry: PendingRename, attempt: &ApplyAttempt<'_>) {
        // An unclaimed log has no replica to shut down, so it can be renamed right away.
        let partition = match &entry {
            PendingRename::Deleted(partition) | PendingRename::Displaced(partition) => partition,
            PendingRename::Unclaimed(name, path) => {
                let _operation = self.begin_file_operation(queued_in, [name], attempt);
                let _work = self.stall_detector().work(queued_in);
                let delay_ms = self.settings.default_topic().log.file_delete_delay_ms;
                return self.mark_dir_deleted(name, queued_in, path.clone(), delay_ms);
            }
        };

        let name = &partition.name;
        let written_dir = partition.written_dir();
        let has_failed = || [written_dir, partition.log_dir()].iter().any(|at| self.dirs[*at].is_offline());
        if has_failed() {
            // Mark the replica as offline here. `dir_failed` has missed it, because it had already been
            // removed from the lookup tables.
            partition.set_offline();
        }

        // Remove the replica's role and detach its log. After that, nothing can append to the log or move it
        // to another directory.
        let _operation = self.begin_file_operation(written_dir, [name], attempt);
        partition.notify(Input::Resign);
        if let Ok(mut state) = partition.lock_unless_offline() {
            state.log.detach();
        }

        let at = partition.log_dir();
        self.dirs[at].remove_replica();

        // Do not rename the partition directory if it now belongs to a new replica with the same name. This
        // can happen if the deleted replica finished a move into the log directory of the new one. In that
        // case, creating the new log has already renamed the deleted replica's log as a stray.
        let is_replaced = self.hosted_as(name).is_some_and(|new| new.log_dir() == at);
        if partition.is_offline() || has_failed() || is_replaced {
            return;
        }

        let _work = self.stall_detector().work(at);
        let path = self.dirs[at].dir.partition_path(name);
        match entry {
            PendingRename::Displaced(_) => self.mark_stray(name, at, &path),
            _ => self.mark_dir_deleted(name, at, path, partition.settings().log.file_delete_delay_ms),
        }
        self.deletions.lock().unsynced.insert(at);
    }
}
