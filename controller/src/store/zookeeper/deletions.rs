//! Tracks deleted topics in ZooKeeper mode until all their replicas are gone.
//!
//! ```text
//!   the controller deletes a topic ─▶ /admin/delete_topics/T is durable ─▶ StopReplica to every broker with a replica
//!        ─▶ all have responded ─▶ the topic's znodes are deleted
//! ```
//!
//! If a broker is down, the deletion waits until it comes back. Until then, the topic name cannot be reused,
//! because that broker would mistake its old log for a replica of the new topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata::image::TopicImage;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use uuid::Uuid;

/// The ongoing deletions by topic name. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct Deletions {
    topics: Arc<Mutex<BTreeMap<String, Deletion>>>,
    /// The topics whose znodes somebody else has removed or replaced. That is no deletion.
    vanished: Arc<Mutex<BTreeSet<Uuid>>>,
    /// Receives the name of each topic whose replicas are all gone.
    done: mpsc::UnboundedSender<String>,
}

#[derive(Debug)]
struct Deletion {
    topic: Arc<TopicImage>,
    /// The brokers that still have a replica.
    waits_for: BTreeSet<i32>,
    /// Whether the deletion marker under `/admin/delete_topics` is written. Replicas may be deleted only
    /// after that, because without the marker a new controller would still see the topic as live.
    is_durable: bool,
}

impl Deletions {
    /// Starts without deletions. The receiver gets the names of topics whose znodes can be deleted.
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<String>) {
        let (done, finished) = mpsc::unbounded_channel();
        (Self { topics: Arc::default(), vanished: Arc::default(), done }, finished)
    }

    /// Starts tracking the deletion of a topic whose deletion marker is being written.
    ///
    /// The deletion waits for every broker with a replica. Partitions with a negative partition epoch are
    /// skipped: they have no state znode yet, so no broker has created a log for them.
    pub(crate) fn begin(&self, topic: &Arc<TopicImage>) {
        let begun = topic.partitions.values().filter(|partition| partition.partition_epoch >= 0);
        let waits_for = begun.flat_map(|partition| partition.replicas.iter().copied()).collect();
        let deletion = Deletion { topic: Arc::clone(topic), waits_for, is_durable: false };
        self.topics.lock().insert(topic.name.to_string(), deletion);
        self.vanished.lock().remove(&topic.id);
    }

    /// Records that a topic leaves the image although it was not deleted.
    pub(crate) fn record_vanished(&self, topic_id: Uuid) {
        self.vanished.lock().insert(topic_id);
    }

    /// Whether a topic has left the image although it was not deleted.
    pub(crate) fn has_vanished(&self, topic_id: Uuid) -> bool {
        self.vanished.lock().contains(&topic_id)
    }

    /// Records that the topic's deletion marker is durable. From now on, brokers are told to delete their
    /// replicas.
    pub(crate) fn mark_durable(&self, name: &str) {
        let mut topics = self.topics.lock();
        let Some(deletion) = topics.get_mut(name) else { return };
        deletion.is_durable = true;
        if deletion.waits_for.is_empty() {
            self.finish(name);
        }
    }

    /// The topics whose replicas `broker` must delete.
    pub(crate) fn of(&self, broker: i32) -> Vec<Arc<TopicImage>> {
        let topics = self.topics.lock();
        let waiting =
            topics.values().filter(|deletion| deletion.is_durable && deletion.waits_for.contains(&broker));
        waiting.map(|deletion| Arc::clone(&deletion.topic)).collect()
    }

    /// All topics whose deletion marker has been written to ZooKeeper.
    pub(crate) fn all(&self) -> Vec<Arc<TopicImage>> {
        let topics = self.topics.lock();
        let durable = topics.values().filter(|deletion| deletion.is_durable);
        durable.map(|deletion| Arc::clone(&deletion.topic)).collect()
    }

    /// Records that `broker` has deleted its replicas of the topic.
    pub(crate) fn confirm(&self, topic: &TopicImage, broker: i32) {
        let mut topics = self.topics.lock();
        let Some(deletion) = topics.get_mut(topic.name.as_str()).filter(|known| known.topic.id == topic.id)
        else {
            return;
        };

        if deletion.waits_for.remove(&broker) && deletion.waits_for.is_empty() {
            self.finish(&topic.name);
        }
    }

    fn finish(&self, name: &str) {
        // Sending fails only if the store is gone because the controller has ended, which is harmless.
        let _ = self.done.send(name.to_owned());
    }

    /// Whether a topic of this name is being deleted.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.topics.lock().contains_key(name)
    }

    /// The id of the topic of this name that is being deleted.
    pub(crate) fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topics.lock().get(name).map(|deletion| deletion.topic.id)
    }

    /// The names of all topics that are being deleted.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        self.topics.lock().keys().cloned().collect()
    }

    /// Ends a deletion, and returns the topic.
    pub(crate) fn end(&self, name: &str) -> Option<Arc<TopicImage>> {
        self.topics.lock().remove(name).map(|deletion| deletion.topic)
    }

    /// Forgets all deletions when this node steps down. The vanished topics stay: a sender that has not
    /// stopped yet would otherwise announce them as deleted.
    pub(crate) fn clear(&self) {
        self.topics.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use metadata::partition::PartitionRegistration;

    use super::*;

    fn topic(replicas: &[i32], partition_epoch: i32) -> Arc<TopicImage> {
        let partition =
            PartitionRegistration { replicas: replicas.to_vec(), partition_epoch, ..Default::default() };
        let partitions = [(0, Arc::new(partition))].into_iter().collect();
        Arc::new(TopicImage { id: Uuid::from_u128(1), name: "t".into(), partitions })
    }

    #[test]
    fn topic_deletion_finishes_when_every_broker_has_deleted_its_replicas() {
        let (deletions, mut finished) = Deletions::new();
        let topic = topic(&[1, 2], 0);
        deletions.begin(&topic);
        assert!(deletions.of(1).is_empty(), "it is not durable");
        deletions.mark_durable("t");
        assert_eq!(deletions.of(2), [Arc::clone(&topic)]);
        deletions.confirm(&topic, 2);
        assert!(deletions.of(2).is_empty() && finished.try_recv().is_err());
        deletions.confirm(&topic, 1);
        assert_eq!(finished.try_recv().unwrap(), "t");
        assert!(deletions.has("t"), "until its znodes are gone");
        assert_eq!(deletions.end("t"), Some(topic));
    }

    #[test]
    fn deletion_of_a_topic_whose_replicas_were_never_created_waits_for_no_broker() {
        let (deletions, mut finished) = Deletions::new();
        deletions.begin(&topic(&[1], -1));
        deletions.mark_durable("t");
        assert_eq!(finished.try_recv().unwrap(), "t");
    }
}
