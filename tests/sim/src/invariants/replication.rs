//! The invariants of replicas, controllers and the responses to clients.
//!
//! Their names come from the TLA+ models of Kafka 3.5's replication protocol and of KIP-966. The numbered
//! client-side properties, such as P1, are those of `tests/src/verify/history/`.

mod acknowledged;
mod agreement;
mod candidate_completeness;
mod committed;
mod consistent_read;
mod eligible_replicas;
mod fenced_members;
mod high_watermark;
mod leader_completeness;
mod log_matching;
mod metadata_log;
mod one_leader;
mod producers;
mod quorum_superset;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use broker::simulation::ReplicaState;
use metadata::MetadataImage;
use metadata::partition::{LeaderRecoveryState, PartitionRegistration};
use protocol::batch::BatchHeader;

use super::quorum;
use crate::cluster::{Key, Records, World, id_at, incarnation};

/// A record in a log: its leader epoch, and the unique id that the client gave it.
pub(crate) type Held = (i32, u64);

/// A placeholder for a committed offset that has no record. Such a gap arises if all replicas crash, and the
/// new leader removes corrupt records that were not committed yet. It then commits the records after them.
const REMOVED: Held = (-1, u64::MAX);

/// The state of a replica at the last check.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    high_watermark: i64,
    leader_epoch: i32,
    leads: bool,
    /// Number of replicas in the ISR.
    in_sync: usize,
}

/// What the checks remember from earlier events.
#[derive(Default)]
pub(crate) struct Observed {
    /// The nodes that have changed since the last check.
    pub(crate) touched: BTreeSet<i32>,
    min_isr: usize,
    quorum: quorum::Observed,
    /// The newest committed metadata that any node has.
    image: Arc<MetadataImage>,
    topic: Option<&'static str>,
    /// All records that were ever committed, by offset.
    committed: BTreeMap<Key, Vec<Held>>,
    /// The state of each replica at the last check.
    seen: BTreeMap<(i32, Key), Seen>,
    leaders: BTreeMap<(Key, i32), i32>,
    /// Every batch that any log has ever held, by partition, base offset and leader epoch.
    written: HashMap<(Key, i64, i32), log_matching::Written>,
    /// The highest log start of each partition.
    deleted: BTreeMap<Key, i64>,
    /// The high watermark of each node's metadata log.
    metadata_marks: BTreeMap<i32, i64>,
}

impl Observed {
    pub(crate) fn new(min_isr: usize) -> Observed {
        Observed { min_isr, ..Observed::default() }
    }

    /// Forgets a node's in-memory state when its process restarts.
    pub(crate) fn started(&mut self, id: i32) {
        self.quorum.started(id);
        self.metadata_marks.remove(&id);
        self.seen.retain(|(node, _), _| *node != id);
        self.touched.insert(id);
    }

    /// Runs the checks. Call this after every event.
    pub(crate) fn check(&mut self, world: &mut World) {
        let touched = std::mem::take(&mut self.touched);
        let mut has_changed = false;

        // Check the metadata first, because the replicas are compared with the newest image.
        for id in &touched {
            for state in world.written_states(*id) {
                self.quorum.persisted(*id, &state);
            }
            metadata_log::check(self, world, *id);
            has_changed |= self.learn_image(world, *id);
        }
        if !touched.is_empty() {
            self.quorum.check(&world.quorum_views());
        }

        for id in &touched {
            has_changed |= self.check_logs(world, *id);
            for (key, state) in world.passed_replicas(*id).into_iter().chain(world.replicas(*id)) {
                has_changed |= self.check_replica(world, *id, key, &state);
            }
        }

        // Checking every partition is expensive, so do it only if the metadata, a log or the committed records have
        // changed.
        if has_changed {
            self.check_registrations(world);
        }
    }

    /// Adopts a node's image if it is the newest so far. Returns whether it was.
    fn learn_image(&mut self, world: &World, id: i32) -> bool {
        let Some(image) = world.image(id) else { return false };
        if image.provenance.last_offset <= self.image.provenance.last_offset {
            return false;
        }

        let before = std::mem::replace(&mut self.image, image);
        for (key, now) in self.registrations() {
            let was = before.topics.by_id(key.0).and_then(|topic| topic.partition(key.1));
            if was != Some(now) {
                world.note(|| format!("{} is {now:?}", key.1));
            }
        }
        true
    }

    /// Checks what has changed in a node's logs since the last check. Returns whether any log has changed.
    fn check_logs(&mut self, world: &mut World, id: i32) -> bool {
        let is_known = |key: &Key| self.committed.contains_key(key) || self.registration(*key).is_some();
        let changed = world.changed_logs(id, is_known);
        for (key, from) in &changed {
            log_matching::check(self, world, id, *key, *from);
        }
        !changed.is_empty()
    }

    /// Checks one replica. Returns whether more records are committed than before.
    fn check_replica(&mut self, world: &World, id: i32, key: Key, state: &ReplicaState) -> bool {
        if state.leads {
            one_leader::note(&mut self.leaders, key, state.leader_epoch, id);
        }

        let now = Seen {
            high_watermark: state.high_watermark,
            leader_epoch: state.leader_epoch,
            leads: state.leads,
            in_sync: state.isr.len(),
        };
        let before = self.seen.insert((id, key), now);
        let deleted = self.deleted.entry(key).or_default();
        *deleted = state.log_start.max(*deleted);

        high_watermark::check(id, state, before);

        // These invariants apply only to the current leader. A deposed leader may not know yet that it was replaced.
        let registration = self.registration(key).cloned();
        if let Some(registration) = registration.filter(|r| r.leader == id && state.leads)
            && registration.leader_epoch == state.leader_epoch
        {
            let committed = self.committed.get(&key).map_or(&[][..], Vec::as_slice);
            if before.is_none_or(|before| before.leader_epoch != state.leader_epoch) {
                leader_completeness::check(world, id, key, committed);
            }
            quorum_superset::check(id, key, state, &registration);
        }

        let before = before.unwrap_or_default();
        before.high_watermark < state.high_watermark && committed::extend(self, world, id, key, before, state)
    }

    /// Checks the state of each partition in the newest metadata.
    fn check_registrations(&self, world: &World) {
        for (key, registration) in self.registrations() {
            let committed = self.committed.get(&key).map_or(&[][..], Vec::as_slice);
            candidate_completeness::check(world, &self.image, key, registration, committed);
            eligible_replicas::check(key, registration, self.min_isr);
            // In ZooKeeper mode, a broker's registration can disappear before the controller removes it from the ISR.
            if !world.is_in_zookeeper() {
                fenced_members::check(&self.image, key, registration);
            }
        }
    }

    fn registrations(&self) -> impl Iterator<Item = (Key, &PartitionRegistration)> {
        self.image.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|(index, partition)| ((topic.id, *index), &**partition))
        })
    }

    fn registration(&self, key: Key) -> Option<&PartitionRegistration> {
        self.image.topics.by_id(key.0)?.partition(key.1)
    }

    /// The newest committed metadata.
    pub(crate) fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Checks a produce response that acknowledges `records` at `offset`.
    pub(crate) fn acknowledged(&self, key: Key, offset: i64, records: &Records) {
        for at in 0..i64::from(records.count) {
            acknowledged::check(self.committed.get(&key), key, offset + at, id_at(records.first, at));
        }
    }

    /// Checks that an out-of-order sequence error for `records` was justified. The producer's previous
    /// records were acknowledged up to offset `acked_to`, and `records` have the next sequence numbers.
    ///
    /// The check is skipped if the error came from a leader that has since been replaced. Such a leader may
    /// return the error wrongly, as it may in Apache Kafka.
    pub(crate) fn refused(&self, key: Key, leader_epoch: i32, records: &Records, acked_to: Option<i64>) {
        if self.registration(key).is_none_or(|newest| newest.leader_epoch > leader_epoch) {
            return;
        }
        producers::check(self.deleted_to(key), key, records, acked_to);
    }

    /// Checks a batch that a consumer got when it fetched from `offset`. Returns the next offset to fetch.
    pub(crate) fn consumed(&self, key: Key, offset: i64, header: &BatchHeader, first: u64) -> i64 {
        let next = header.next_offset();

        // The batch must contain `offset`. If the leader has removed corrupt records at that offset, the
        // batch must contain the first offset after them instead.
        let removed = self.committed.get(&key).into_iter().flatten().skip(offset as usize);
        let first_kept = offset + removed.take_while(|held| **held == REMOVED).count() as i64;
        assert!(
            (header.base_offset..next).contains(&first_kept),
            "{key:?}: a consumer that reads from {offset} on got {} to {next}",
            header.base_offset
        );

        for at in first_kept..next {
            let held = (header.partition_leader_epoch, id_at(first, at - header.base_offset));
            consistent_read::check(self.committed.get(&key), key, at, held);
        }
        next
    }

    /// Records below this offset were deleted.
    pub(crate) fn deleted_to(&self, key: Key) -> i64 {
        self.deleted.get(&key).copied().unwrap_or(0)
    }

    /// Checks a successful response to CreateTopics.
    pub(crate) fn topic_created(&mut self, topic: &'static str) {
        self.topic = Some(topic);
        assert!(
            self.image.topics.by_name(topic).is_some(),
            "the topic was acknowledged, but it is not committed"
        );
    }

    /// The brokers that are unfenced and in the ISR of all their partitions.
    pub(crate) fn brokers_in_sync(&self) -> BTreeSet<i32> {
        let has_all = |r: &PartitionRegistration, id: &i32| {
            r.isr.contains(id) && r.leader_recovery_state == LeaderRecoveryState::Recovered
        };
        let in_sync = |id: &i32| {
            self.registrations().all(|(_, r)| !r.replicas.contains(id) || has_all(r, id))
                && self.image.cluster.broker(*id).is_some_and(|broker| broker.is_active())
        };
        self.image.cluster.brokers.keys().copied().filter(in_sync).collect()
    }

    /// Whether the metadata has the registration that broker `id` made after one particular start. `life` is
    /// the number of that start.
    pub(crate) fn is_registered(&self, id: i32, life: u64) -> bool {
        let registered = self.image.cluster.broker(id).map(|broker| broker.incarnation_id);
        registered == Some(incarnation(id, life))
    }

    /// Whether every partition has a leader and all its replicas in sync.
    pub(crate) fn all_in_sync(&self, topic: &str) -> bool {
        let Some(topic) = self.image.topics.by_name(topic) else { return false };
        topic.partitions.values().all(|partition| {
            let is_moving = !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty();
            partition.leader >= 0 && partition.isr.len() == partition.replicas.len() && !is_moving
        })
    }

    /// The partitions in the newest metadata, as text.
    pub(crate) fn describe(&self, topic: &str) -> String {
        format!("{:?}", self.image.topics.by_name(topic).map(|topic| &topic.partitions))
    }

    /// Describes the first node whose metadata differs, or the first replica that does not have exactly the committed
    /// records.
    pub(crate) fn difference(&self, world: &World) -> Option<String> {
        let committed = |key| self.committed.get(&key).map_or(&[][..], Vec::as_slice);
        agreement::difference(world, &self.image, self.registrations(), committed)
    }

    /// Runs the checks for the end of a run.
    pub(crate) fn check_at_end(&self, world: &World) {
        self.quorum.check_seldom(&world.quorum_views());
        agreement::check_images(world, &self.image);
        agreement::check_once(&self.committed, &self.deleted);
        let topic = self.topic.and_then(|topic| self.image.topics.by_name(topic));
        assert!(topic.is_some(), "an acknowledged topic is missing");
    }
}
