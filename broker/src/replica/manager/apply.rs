//! Applies the metadata to the replicas: their roles and their topic configurations.

use std::sync::Arc;

use metadata::delta::MetadataDelta;
use metadata::directory;
use metadata::image::resource_type;
use metadata::local::LocalPartition;
use metadata::partition::{NO_LEADER, PartitionRegistration};
use metadata::zookeeper::migration::is_derived_topic_id;
use storage::dirs::write_partition_metadata;
use storage::{TopicPartition, is_shortage};

use super::replaceable::is_awaited;
use super::settings::SettingsOfTopics;
use super::{ApplyAttempt, LeadershipChange, ReplicaError, ReplicaManager};
use crate::config::TopicSettings;
use crate::replica::followed_leader::FollowRequest;
use crate::replica::partition::DirAssignment;
use crate::replica::partition::{FoundLog, Partition};
use crate::replica::rules::{Applied, Input};

impl ReplicaManager {
    /// Updates the replicas to match the metadata. This blocks on file operations.
    ///
    /// Returns all leadership changes that have not been reported yet. They include the changes made by an
    /// earlier applier thread that hung and was replaced. It is safe to call this again with the same delta.
    pub(crate) fn apply(&self, delta: &MetadataDelta, attempt: &ApplyAttempt<'_>) -> Vec<LeadershipChange> {
        // Find the changes that concern this broker. Leave out the replicas that have moved to other brokers,
        // and those whose logs will be opened lazily. Then test whether the affected log directories respond.
        let mut local_changes = delta.local_changes(self.node_id);
        self.mark_moved_replicas_as_strays(&mut local_changes);
        self.leave_out_unopened(&mut local_changes, delta);
        self.probe_dirs(&local_changes);

        // Deletions come first, because a new topic may need the directory name of a deleted one.
        self.drop_replicas(&local_changes.deletes);
        let mut settings = SettingsOfTopics::new(&self.settings, delta.after());
        let is_new = |local: &&LocalPartition| self.hosted(local).is_none();
        let new: Vec<_> = local_changes.leads.iter().chain(&local_changes.follows).filter(is_new).collect();
        new.iter().for_each(|local| self.displace(local));
        self.rename_queued_dirs(attempt);

        // Create the new logs in parallel, which is much faster than one at a time in the loop below.
        if !attempt.is_superseded() {
            self.make_logs(&new, &mut settings, attempt);
        }

        // Give each replica its role. A failure affects only that replica.
        for local in local_changes.leads.iter().chain(&local_changes.follows) {
            if attempt.is_superseded() {
                return Vec::new();
            }

            self.stall_probe.lock().remove_replica(local.topic_id, local.partition);
            let _operation = self
                .hosted(local)
                .and_then(|partition| self.begin_file_operation(partition.log_dir(), [], attempt));
            match self.apply_partition(local, &mut settings) {
                Err(ReplicaError::DirectoryStalled) => {
                    // The directory is stalled, so try this replica again later.
                    self.stall_probe.lock().add_replica(local.topic_id, local.partition)
                }
                Ok(change) => {
                    self.unavailable.lock().remove(local.topic_id, local.partition);
                    // Skip the change if the replica is deleted. This thread may have hung on a disk, and the
                    // thread that replaced it may have deleted the replica meanwhile.
                    let mut changes = self.changes.lock();
                    changes.extend(change.filter(|change| !change.partition.is_deleted()));
                }
                Err(error) => {
                    // Disk failures and shortages of file descriptors or memory have been logged already.
                    if !matches!(error, ReplicaError::Storage(_)) && !is_shortage(&error) {
                        tracing::error!("{}-{}: {error}", local.topic, local.partition);
                    }
                    self.unavailable.lock().insert(local.topic_id, local.partition, &error);
                }
            }
        }
        if attempt.is_superseded() {
            return Vec::new();
        }

        // Pass configuration changes on to the logs. After a restore of the metadata from a backup, also
        // remove the file that announced the restore, once no replica is waiting for a higher leader epoch.
        if !delta.changes.configs.is_empty() {
            self.reconfigure(delta);
        }
        self.remove_signal_file();
        std::mem::take(&mut *self.changes.lock())
    }

    /// Passes the new settings to every log whose settings may have changed.
    fn reconfigure(&self, delta: &MetadataDelta) {
        let changed = &delta.changes.configs;
        let all = changed.iter().any(|resource| resource.kind == resource_type::BROKER);
        let topics: Vec<_> = if all {
            self.by_id.iter().map(|topic| topic.value().clone()).collect()
        } else {
            let named = changed.iter().filter(|resource| resource.kind == resource_type::TOPIC);
            named.filter_map(|resource| Some(self.by_name.get(&*resource.name)?.value().clone())).collect()
        };

        let mut settings = SettingsOfTopics::new(&self.settings, delta.after());
        for topic in topics {
            let partitions = topic.partitions.read().clone();
            for partition in partitions.iter().flatten() {
                partition.set_settings(&settings.of(&topic.name));
                self.update_sets(partition);
            }
        }
    }

    pub(super) fn apply_partition(
        &self,
        local: &LocalPartition,
        settings: &mut SettingsOfTopics,
    ) -> Result<Option<LeadershipChange>, ReplicaError> {
        // In ZooKeeper mode, a replica's topic can be missing from the metadata. The partition then has
        // neither a leader nor a leader epoch.
        let is_missing = local.state.leader_epoch < 0 && local.state.leader == NO_LEADER;
        let partition = match self.hosted(local) {
            Some(partition) => partition,
            None if is_missing => return Ok(None),
            None => self.host(self.new_replica(local, settings.of(&local.topic))?),
        };
        self.report_dir(local, &partition);

        // Do not access a stalled directory. If it is still online, return an error so that this replica is
        // retried later.
        if self.is_skipped(partition.log_dir()) {
            if !partition.is_offline() {
                return Err(ReplicaError::DirectoryStalled);
            }
            // An offline replica gives up its role, even if the metadata names this broker as the leader.
            partition.resign();
            return Ok(Some(LeadershipChange { partition, leads: false, is_deleted: false }));
        }

        if is_missing {
            partition.notify(Input::Unregistered);
            self.follow(&partition, Applied::Resigned, &local.state);
            return Ok(Some(LeadershipChange { partition, leads: false, is_deleted: false }));
        }

        // If the metadata was restored from a backup and is older than the log, request a higher leader epoch
        // from the controller. The replica neither leads nor follows until the epoch has been raised.
        if let Some(epoch) = self.awaited_epoch(&partition, &local.state) {
            partition.notify(Input::MetadataRestored);
            self.report_epoch(partition, epoch);
            return Ok(None);
        }

        // Change the replica's role, and notify the fetchers.
        let applied = match partition.apply(&local.state) {
            Ok(applied) => applied,
            Err(error) => {
                self.storage_failed(&partition, &error);
                return Err(error.into());
            }
        };
        self.follow(&partition, applied, &local.state);

        // If this follower has lost records but could still be elected, report it as lost, so that the
        // controller stops considering it.
        if partition.is_electable_despite_loss(&local.state) {
            partition.report_lost();
        }

        // A recovering leader does not serve yet, so its coordinator must not load its state.
        Ok(match applied {
            Applied::Unchanged | Applied::Follows => None,
            Applied::Leads => Some(LeadershipChange { partition, leads: true, is_deleted: false }),
            Applied::Resigned => Some(LeadershipChange { partition, leads: false, is_deleted: false }),
            Applied::Recovers => {
                // The receiver is dropped only at shutdown.
                let _ = self.task_senders.recoveries.send(partition.clone());
                Some(LeadershipChange { partition, leads: false, is_deleted: false })
            }
        })
    }

    /// Notifies the fetchers that the replica must follow a new leader, or stop fetching.
    fn follow(&self, partition: &Arc<Partition>, applied: Applied, state: &PartitionRegistration) {
        let Some(leader) = applied.leader_to_follow(state) else { return };
        // The receiver is dropped only at shutdown.
        let _ =
            self.task_senders.follow_requests.send(FollowRequest { partition: partition.clone(), leader });
    }

    /// Reports the replica's directory to the controller, if the metadata names a different one (KIP-858).
    fn report_dir(&self, local: &LocalPartition, partition: &Partition) {
        // During a move, the task that moves the replica reports the new directory.
        if self.move_of(partition).is_some() || self.is_locked_out(partition) {
            return;
        }
        let dir = self.dirs[partition.log_dir()].id;
        let state = &local.state;
        let Some(assigned) = state.directory(self.node_id).filter(|assigned| *assigned != dir) else {
            return;
        };

        // A log that replaces one on a missing disk is reported only once it has caught up. Otherwise it would
        // count as a surviving copy if its leader failed first ([`super::replaceable`]).
        let is_missing = !directory::is_reserved(assigned) && self.dirs.iter().all(|dir| dir.id != assigned);
        if is_missing && !state.may_elect(self.node_id) && !is_awaited(state, self.node_id) {
            return;
        }

        let assignment = DirAssignment { topic_id: local.topic_id, partition: local.partition, dir };
        // The receiver is dropped only at shutdown, and the next startup reports the directory.
        let _ = self.task_senders.of_replicas.assignments.send(assignment);
    }

    /// Whether the replica is offline although its own directory is online. This happens if the replica was
    /// moving to another directory, which hung or failed while the move held the replica's lock.
    fn is_locked_out(&self, partition: &Partition) -> bool {
        partition.is_offline() && !self.dirs[partition.log_dir()].is_offline()
    }

    /// Creates a replica from the log that was found on disk, or with a new log.
    pub(super) fn new_replica(
        &self,
        local: &LocalPartition,
        settings: Arc<TopicSettings>,
    ) -> Result<Partition, ReplicaError> {
        let topic =
            self.by_id.get(&local.topic_id).map_or_else(|| (*local.topic).into(), |topic| topic.name.clone());
        let name = TopicPartition { topic, partition: local.partition };

        // Avoid creating a second log. Retry later if a stalled directory may hold this replica's log, or if
        // a hung thread may still create one.
        let strays = self.strays.lock().of(local);
        let is_skipped = |log: &FoundLog| self.must_wait_for(log.log_dir);
        if self.is_reserved(&name)
            || self.unclaimed_logs.lock().get(&name).is_some_and(|logs| logs.iter().any(is_skipped))
            || strays
                .iter()
                .any(|stray| self.is_skipped(stray.log_dir) && !self.dirs[stray.log_dir].is_offline())
        {
            return Err(ReplicaError::DirectoryStalled);
        }

        // Use the log that was found at startup, or restore a stray (a log that was set aside because the
        // metadata did not assign it to this broker). Create a log only if there is neither.
        let current = self.claim(local, &name);
        let found = match self.current_or_stray(local, &settings, current)? {
            Some(mut found) => {
                found.log.set_config(settings.log.clone());
                found.check_epochs(local.state.leader_epoch, self.is_metadata_restored)?;
                if found.topic_id != Some(local.topic_id) {
                    write_partition_metadata(found.log.dir(), local.topic_id)?;
                }
                self.compare_with_metadata(&mut found, &local.state);
                found
            }
            None => self.create_log(local, &name, &settings)?,
        };
        Ok(Partition::new(name, local.topic_id, found, self.shared.clone(), settings))
    }

    /// Takes the replica's log out of the logs that were found at startup. If several directories have one,
    /// the log in the assigned directory is preferred, and the others are marked as strays.
    fn claim(&self, local: &LocalPartition, name: &TopicPartition) -> Option<FoundLog> {
        let mut found = self.unclaimed_logs.lock().remove(name)?;

        // Prefer the assigned directory, and then a log that has a topic id.
        let assigned = local.state.directory(self.node_id);
        found.sort_by_key(|log| (assigned != Some(self.dirs[log.log_dir].id), log.topic_id.is_none()));
        let at = found.iter().position(|log| log.topic_id.is_none_or(|id| id == local.topic_id));

        // If no log has the topic's id, the reason may be that the metadata has lost the original id. In that
        // case, use the first log anyway, if `keeps_log_with_other_id` allows it.
        let at = at.or_else(|| {
            let log = found.first().filter(|_| self.keeps_log_with_other_id(local))?;
            tracing::warn!(
                "Giving {} a new topic id, because the metadata has lost the old one",
                log.log.dir().display()
            );
            Some(0)
        });
        let claimed = at.map(|at| found.remove(at));

        // Keep the remaining logs as strays, so that an administrator can still recover their records.
        for other in found {
            if let Some(claimed) = claimed.as_ref().filter(|claimed| claimed.topic_id == other.topic_id) {
                tracing::error!(
                    "{name} is in two log directories, as after a crash during a move. New records go to {}, so do not \
                     delete that folder. To move a replica, use kafka-reassign-partitions",
                    claimed.log.dir().display()
                );
            }
            self.mark_stray(name, other.log_dir, other.log.dir());
        }
        claimed
    }

    /// Whether the replica may keep a log whose topic id differs from the id in the metadata.
    ///
    /// In ZooKeeper mode, a topic whose znode has no id gets an id derived from its name. A log with another
    /// id may then still belong to this topic, so the log is kept. The exception is a replica that a
    /// reassignment is adding and that is not in the ISR yet, whose log may be left over from a deleted
    /// topic.
    fn keeps_log_with_other_id(&self, local: &LocalPartition) -> bool {
        is_derived_topic_id(&local.topic, local.topic_id)
            && (local.state.isr.contains(&self.node_id)
                || !local.state.adding_replicas.contains(&self.node_id))
    }

    /// Whether the metadata should be applied again although it has not changed. The reasons are:
    ///
    /// - Changes or deletions are waiting for a stalled directory.
    /// - A log could not be created for lack of file descriptors or memory, which may be available now.
    /// - A partition directory whose name clashed with that of a new log may be gone.
    /// - Enough other brokers are alive for a replica whose directory is missing to get a new log.
    pub(crate) fn needs_retry(&self) -> bool {
        let is_worth_a_retry = self.unavailable.lock().is_worth_a_retry();
        let is_behind = self.stall_probe.lock().has_work();
        let is_deleting = self.deletions.lock().has_work();
        is_worth_a_retry || is_behind || is_deleting || self.has_replaceable()
    }
}
