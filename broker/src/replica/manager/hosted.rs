//! The table of the replicas on this node, by topic name and by topic id.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use metadata::local::LocalPartition;
use parking_lot::RwLock;
use protocol::ErrorCode;
use storage::TopicPartition;
use uuid::Uuid;

use super::{DirState, ReplicaManager};
use crate::replica::partition::Partition;
use crate::wire::TopicKey;

/// The replicas of one topic on this node, by partition number. `None` for a partition without a replica on
/// this node.
pub(super) struct HostedTopic {
    pub(super) id: Uuid,
    /// The topic's name. All replicas of the topic share this allocation.
    pub(super) name: Arc<str>,
    pub(super) partitions: RwLock<Vec<Option<Arc<Partition>>>>,
    /// The number of replicas. It changes only while `partitions` is locked.
    count: AtomicUsize,
}

impl HostedTopic {
    pub(super) fn partition(&self, index: i32) -> Option<Arc<Partition>> {
        self.partitions.read().get(usize::try_from(index).ok()?)?.clone()
    }
}

impl ReplicaManager {
    /// The replicas that were used recently or have work pending. Most periodic tasks process only these.
    pub(crate) fn active(&self) -> Vec<Arc<Partition>> {
        let mut active = self.active.members();
        active.retain(|partition| !partition.is_deleted());
        active
    }

    /// Marks a replica as idle if it has not been used since the previous call and has no work pending.
    /// Periodic tasks skip idle replicas.
    pub(crate) fn find_idle(&self) {
        for partition in self.active().iter().filter(|partition| !partition.is_offline()) {
            if let Some(Err(error)) =
                self.checkpoints.if_may_become_idle(partition, |state| partition.become_idle(state))
            {
                self.storage_failed(partition, &error);
            }
        }
    }

    /// The number of replicas on this node, whether their logs are open or not.
    pub(crate) fn count(&self) -> usize {
        self.unopened.len() + self.dirs.iter().map(DirState::replicas).sum::<usize>()
    }

    /// All replicas of this node whose logs are open.
    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        let mut all = Vec::new();
        for topic in &self.by_id {
            all.extend(topic.partitions.read().iter().flatten().cloned());
        }
        all
    }

    /// The replica of a partition. If this node does not have it, returns Kafka's error code for the reason.
    pub(crate) fn by_name(&self, topic: &str, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(replica) = self.by_name.get(topic).and_then(|hosted| hosted.partition(partition)) {
            return Ok(replica);
        }

        match self.shared.metadata.image().topics.by_name(topic) {
            Some(t) if t.partition(partition).is_some() => self.first_use(t, partition),
            _ => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        }
    }

    /// Like [`ReplicaManager::by_name`], but looks the topic up by its id.
    pub(crate) fn by_id(&self, topic: Uuid, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(replica) = self.by_id.get(&topic).and_then(|hosted| hosted.partition(partition)) {
            return Ok(replica);
        }

        match self.shared.metadata.image().topics.by_id(topic) {
            Some(t) if t.partition(partition).is_some() => self.first_use(t, partition),
            Some(_) => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            None => Err(ErrorCode::UNKNOWN_TOPIC_ID),
        }
    }

    /// The error code for an existing partition without a usable replica on this node.
    pub(super) fn why_not_hosted(&self, topic: Uuid, partition: i32) -> ErrorCode {
        if self.unavailable.lock().contains(topic, partition) {
            ErrorCode::KAFKA_STORAGE_ERROR
        } else {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
    }

    /// The replica of a partition in a fetch request, by topic name or id.
    pub(crate) fn find(&self, topic: &TopicKey, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        match topic {
            TopicKey::Name(name) => self.by_name(name, partition),
            TopicKey::Id(id) => self.by_id(*id, partition),
        }
    }

    pub(super) fn hosted(&self, local: &LocalPartition) -> Option<Arc<Partition>> {
        self.by_id.get(&local.topic_id).and_then(|topic| topic.partition(local.partition))
    }

    pub(super) fn hosted_as(&self, name: &TopicPartition) -> Option<Arc<Partition>> {
        self.by_name.get(&*name.topic).and_then(|topic| topic.partition(name.partition))
    }

    /// Updates a replica's membership in the sets for compaction and `flush.ms`. A deleted replica leaves
    /// both.
    pub(super) fn update_sets(&self, partition: &Arc<Partition>) {
        let replica = Arc::downgrade(partition);
        let settings = partition.settings();
        let is_here = !partition.is_deleted();
        self.compacted.set(&replica, is_here && settings.log.cleanup_compact);
        self.flushed_by_time.set(&replica, is_here && settings.log.flush_ms < i64::MAX);
    }

    /// Makes retention and compaction treat records as older after a test has advanced the clock of a `dev`
    /// cluster. An advance ages only the records that existed at the time, so this first records where the
    /// log ends now. It then passes the resulting ages to the log.
    pub(crate) fn record_ages(&self, partition: &Partition) {
        let Some(ages) = self.ages.get() else { return };
        let Ok(mut state) = partition.lock_unless_offline() else { return };
        let log = &mut state.without_activating().log;
        let end = (log.size() > 0).then(|| (log.latest_epoch().unwrap_or(-1), log.log_end_offset()));
        if let Some(ages) = ages.of_log((partition.topic_id, partition.name.partition), self.node_id, end) {
            log.set_ages(ages);
        }
    }

    /// Makes a replica visible to requests and background tasks.
    pub(super) fn host(&self, mut partition: Partition) -> Arc<Partition> {
        if let Err(error) = partition.sync_recovered() {
            self.storage_failed(&partition, &error);
        }

        let partition = Arc::new(partition);
        partition.attach(&self.active, &self.task_senders.of_replicas);
        self.update_sets(&partition);

        self.record_ages(&partition);
        self.insert(&partition);
        // Call `record_ages` again. A test may have advanced the clock since the first call, when this
        // replica was not in the lookup tables yet and so was not updated.
        self.record_ages(&partition);

        if self.dirs[partition.log_dir()].is_offline() {
            // The directory failed after the log was opened, and before the replica was inserted.
            partition.set_offline();
        }
        self.resume_move(&partition);
        partition
    }

    fn insert(&self, partition: &Arc<Partition>) {
        let id = partition.topic_id;
        let name = partition.name.topic.clone();
        let new =
            || Arc::new(HostedTopic { id, name, partitions: RwLock::default(), count: AtomicUsize::new(0) });
        let topic = self.by_id.entry(partition.topic_id).or_insert_with(new).value().clone();

        let at = usize::try_from(partition.name.partition).expect("partition numbers are not negative");
        let mut partitions = topic.partitions.write();
        if partitions.len() <= at {
            partitions.resize(at + 1, None);
        }
        if partitions[at].replace(partition.clone()).is_none() {
            topic.count.fetch_add(1, Ordering::Relaxed);
        }
        drop(partitions);

        self.dirs[partition.log_dir()].add_replica();
        self.by_name.insert(partition.name.topic.clone(), topic);
    }

    pub(super) fn remove(&self, topic_id: Uuid, name: &TopicPartition) -> Option<Arc<Partition>> {
        let topic = self.by_id.get(&topic_id).map(|entry| entry.value().clone())?;
        let mut partitions = topic.partitions.write();
        let partition = partitions.get_mut(usize::try_from(name.partition).ok()?)?.take()?;
        let is_empty = topic.count.fetch_sub(1, Ordering::Relaxed) == 1;
        drop(partitions);

        self.update_sets(&partition);
        self.checkpoints.invalidate();
        if is_empty {
            self.by_id.remove(&topic_id);
            // Compare the id, because a new topic with the same name may have replaced the entry already.
            self.by_name.remove_if(&*name.topic, |_, hosted| hosted.id == topic_id);
        }
        Some(partition)
    }
}
