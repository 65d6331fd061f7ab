//! Unclaimed logs: logs that were found on disk, and have not been matched to a replica in the metadata yet.
//!
//! In KRaft mode, each of them becomes a replica or a stray before the broker serves clients. In ZooKeeper
//! mode, a log stays unclaimed until the controller sends LeaderAndIsr or StopReplica for its partition.
//! Meanwhile its offsets stay in the checkpoints, and a clean shutdown closes it.

use metadata::zookeeper::migration::is_derived_topic_id;
use storage::dirs::Checkpoint;
use storage::{StorageError, TopicPartition};
use uuid::Uuid;

use crate::metadata_source::zookeeper::LogState;
use crate::replica::manager::ReplicaManager;
use crate::replica::manager::checkpoints::offset_of;
use crate::replica::manager::deletions::PendingRename;
use crate::replica::partition::recovery_point;

/// An unclaimed log, as DescribeLogDirs shows it.
pub(crate) struct UnclaimedLog {
    pub(crate) name: TopicPartition,
    pub(crate) log_dir: usize,
    pub(crate) size: u64,
}

impl ReplicaManager {
    /// The unclaimed logs in all directories.
    pub(crate) fn unclaimed(&self) -> Vec<UnclaimedLog> {
        let found = self.unclaimed_logs.lock();
        let logs = found.iter().flat_map(|(name, logs)| logs.iter().map(move |log| (name, log)));
        logs.map(|(name, found)| UnclaimedLog {
            name: name.clone(),
            log_dir: found.log_dir,
            size: found.log.size(),
        })
        .collect()
    }

    /// The state of a replica's log on this broker.
    pub(crate) fn log_state(&self, topic_id: Uuid, name: &TopicPartition) -> LogState {
        if is_derived_topic_id(&name.topic, topic_id)
            && self.by_name.get(&*name.topic).is_some_and(|topic| topic.id != topic_id)
        {
            return LogState::OpenWithLostId;
        }

        if let Some(partition) = self.hosted_as(name) {
            return if partition.is_offline() { LogState::Offline } else { LogState::Usable };
        }
        if self.unavailable.lock().contains(topic_id, name.partition) {
            return LogState::Unavailable;
        }

        if self.has_offline_dir() && !self.unclaimed_logs.lock().contains_key(name) {
            return LogState::PerhapsOffline;
        }
        LogState::Usable
    }

    /// Queues the unclaimed logs of a replica for deletion. A nil topic id matches any topic with this name.
    pub(super) fn delete_unclaimed(&self, topic_id: Uuid, name: &TopicPartition) {
        let matches_topic = |id: Option<Uuid>| topic_id.is_nil() || id.is_none_or(|id| id == topic_id);
        let delete =
            |log_dir, path| self.deletions.lock().add(log_dir, PendingRename::Unclaimed(name.clone(), path));

        let found = self.unclaimed_logs.lock().remove(name).unwrap_or_default();
        let (to_delete, others): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|log| matches_topic(log.topic_id));
        to_delete.into_iter().for_each(|log| delete(log.log_dir, log.log.dir().to_owned()));
        if !others.is_empty() {
            self.unclaimed_logs.lock().insert(name.clone(), others);
        }

        if topic_id.is_nil() {
            let copy = self.future_logs.lock().remove(name);
            copy.into_iter().for_each(|log| delete(log.log_dir, log.path));
        }
    }

    /// The offsets of the unclaimed logs in a directory, for its checkpoint.
    pub(super) fn unclaimed_offsets(&self, at: usize, kind: Checkpoint) -> Vec<(TopicPartition, i64)> {
        let found = self.unclaimed_logs.lock();
        let here = found.iter().flat_map(|(name, logs)| logs.iter().map(move |log| (name, log)));
        let offsets = here.filter(|(_, log)| log.log_dir == at).filter_map(|(name, found)| {
            let offset = match kind {
                Checkpoint::HighWatermark => Some(found.high_watermark),
                // This log has not been matched to the metadata yet, so assume that the controller could
                // elect its replica.
                Checkpoint::RecoveryPoint => Some(recovery_point(&found.log, found.loss, true)),
                Checkpoint::LogStart | Checkpoint::Cleaner => offset_of(&found.log, kind),
            };
            Some((name.clone(), offset?))
        });
        offsets.collect()
    }

    /// Syncs and closes the unclaimed logs in a directory.
    ///
    /// # Errors
    /// The disk failed.
    pub(crate) fn close_unclaimed(&self, at: usize) -> Result<(), StorageError> {
        let mut found = self.unclaimed_logs.lock();
        let mut here = found.values_mut().flatten().filter(|log| log.log_dir == at);
        here.try_for_each(|found| found.log.close())
    }
}
