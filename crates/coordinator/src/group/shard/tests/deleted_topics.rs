//! The offsets of deleted topics, in KRaft mode and ZooKeeper mode, with and without a coordinator running
//! during the deletion.

use arc_swap::ArcSwap;
use metadata::delta::MetadataDelta;
use metadata::loader::Loader;
use protocol::records::{Record, RemoveTopicRecord, TopicRecord};
use storage::TopicPartition;
use uuid::Uuid;

use super::*;
use crate::group::OFFSETS_TOPIC;
use crate::runtime::marker::TransactionMarker;
use crate::runtime::{ResponseFuture, TransactionWriter};
use crate::source_rules::{Absence, LogRules, SourceRules};

/// The rules of ZooKeeper mode: images may lack topics, and offset records have no topic id.
struct ZooKeeperRules;

impl SourceRules for ZooKeeperRules {
    fn offset_version(&self) -> i16 {
        3
    }

    fn absence(&self) -> Absence {
        Absence::Unconfirmed
    }

    fn confirms_isr(&self, _: &TopicPartition, _: Vec<i32>) -> ResponseFuture<bool> {
        unreachable!("a shard does not wait")
    }
}

/// Metadata in which topics can be created and deleted.
struct Changing {
    image: ArcSwap<MetadataImage>,
    is_zookeeper_mode: bool,
}

impl TopicLookup for Changing {
    fn partition_count(&self, _: &str) -> Option<i32> {
        None
    }

    fn metadata(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    fn rules(&self) -> Arc<dyn SourceRules> {
        if self.is_zookeeper_mode { Arc::new(ZooKeeperRules) } else { Arc::new(LogRules) }
    }
}

/// A shard and its cluster.
struct Broker {
    world: World,
    topics: Arc<Changing>,
    /// How far the controller's clock is ahead.
    skew_ms: i64,
    /// The deleted topics that have not been reported to the shard.
    unreported: Vec<Arc<str>>,
}

impl Broker {
    /// A broker with the topics `t` and `u`.
    fn new(is_zookeeper_mode: bool, skew_ms: i64) -> Self {
        let topics = Arc::new(Changing { image: ArcSwap::default(), is_zookeeper_mode });
        let mut world = World::new();
        world.shard.cluster = Arc::new(ClusterView::new(topics.clone()));
        let mut broker = Self { world, topics, skew_ms, unreported: Vec::new() };
        [OFFSETS_TOPIC, "t", "u"].into_iter().for_each(|name| broker.create(name));
        broker.load();
        broker
    }

    fn wall_ms(&self) -> i64 {
        1_000_000_000 + self.world.now
    }

    /// Changes the metadata, and does not tell the shard.
    fn change(&mut self, record: &Record) {
        self.world.now += 10;
        let mut loader = Loader::new(MetadataImage::clone(&self.topics.metadata()));
        loader.replay(self.world.now, 0, self.wall_ms() + self.skew_ms, record).unwrap();
        self.follow(&loader.publish()[0]);
    }

    fn follow(&mut self, delta: &MetadataDelta) {
        let image = Arc::new(delta.after().clone());
        self.world.shard.cluster.known.write().follow(image.clone());
        self.topics.image.store(image);
    }

    /// Restarts the broker in KRaft mode, with all metadata in one delta. The shard is not loaded yet.
    fn restart(&mut self) {
        let image = MetadataImage::clone(&self.topics.metadata());
        self.topics = Arc::new(Changing { image: ArcSwap::default(), is_zookeeper_mode: false });
        self.world.shard.cluster = Arc::new(ClusterView::new(self.topics.clone()));
        self.follow(&MetadataDelta::between(MetadataImage::empty(), image));
    }

    fn commit_for_a_minute(&mut self, offset: i64) {
        let request = CommitRequest { retention_ms: Some(60_000), ..commit_of("t", offset) };
        self.world.run(|shard, cx| shard.commit("g", request, Token(0), cx)).unwrap();
    }

    fn versions(&self) -> Vec<u8> {
        self.world.log.records.borrow().iter().filter_map(|entry| Some(entry.value.as_ref()?[1])).collect()
    }

    fn create(&mut self, name: &'static str) {
        let topic_id = Uuid::from_u128(100 + self.world.now as u128);
        self.change(&Record::Topic(TopicRecord { name: name.into(), topic_id }));
    }

    fn delete(&mut self, name: &str) {
        let topic_id = self.topics.metadata().topics.by_name(name).unwrap().id;
        self.change(&Record::RemoveTopic(RemoveTopicRecord { topic_id }));
        self.unreported.push(name.into());
    }

    fn report_deletions(&mut self) -> Result<(), ErrorCode> {
        self.world
            .shard
            .record_deleted(&DeletedTopics { names: std::mem::take(&mut self.unreported), ids: Vec::new() });
        self.world.run(|shard, cx| shard.drop_deleted_topics(cx))
    }

    /// A new coordinator reads the log.
    fn load(&mut self) {
        self.world.shard = self.world.replayed();
        self.report_deletions().unwrap();
    }

    /// What OffsetFetch shows of `t` and `u`, by name and among all offsets.
    fn shown(&mut self) -> [i64; 2] {
        let mut fetch = |topics| {
            let fetch_request = FetchRequest { group_id: "g", topics, is_stable: false };
            self.world.run(|shard, cx| shard.fetch(fetch_request, Token(0), cx.now)).0.in_time
        };
        let (named, all) = (fetch(Some(&[("t", &[0][..]), ("u", &[0])][..])), fetch(None));
        assert!(all.iter().eq(named.iter().filter(|(_, partitions)| partitions[0].offset >= 0)));
        [named[0].1[0].offset, named[1].1[0].offset]
    }

    /// What the log has for `t` and `u`.
    fn stored(&self) -> [i64; 2] {
        let shard = self.world.replayed();
        ["t", "u"].map(|topic| shard.offsets.get("g", topic, 0).map_or(-1, |committed| committed.offset))
    }

    fn with_offsets(mut self) -> Self {
        self.world.commit("g", "t", 5).unwrap();
        self.world.commit("g", "u", 6).unwrap();
        self
    }
}

fn both_modes() -> [Broker; 2] {
    [false, true].map(|is_zookeeper_mode| Broker::new(is_zookeeper_mode, 0).with_offsets())
}

#[test]
fn offset_records_store_the_topic_id_in_kraft_mode_but_not_in_zookeeper_mode() {
    for (broker, version) in both_modes().into_iter().zip([4, 3]) {
        let Entry { key, value } = broker.world.log.records.borrow()[0].clone();
        assert_eq!(value.as_ref().unwrap()[..2], [0, version]);
        let record = OffsetsRecord::decode(&key, value.as_deref()).unwrap();
        let OffsetsRecord::OffsetCommit(_, Some(value)) = record else { panic!("{record:?}") };
        let id = broker.topics.metadata().topics.by_name("t").unwrap().id;
        assert_eq!(value.topic_id, if version == 4 { id } else { Uuid::nil() });
    }
}

#[test]
fn offsets_of_a_deleted_topic_are_hidden_before_their_tombstones_are_written() {
    for mut broker in both_modes() {
        broker.world.log.fail.replace(Some(ErrorCode::NOT_ENOUGH_REPLICAS));
        broker.delete("t");
        assert_eq!(broker.shown(), [-1, 6]);
        assert!(broker.report_deletions().is_err());
        broker.create("t");
        assert_eq!((broker.shown(), broker.stored()), ([-1, 6], [5, 6]));
        broker.world.log.fail.replace(None);
        broker.world.log.held_at.replace(Some(2));
        broker.report_deletions().unwrap();
        assert_eq!((broker.shown(), broker.stored()), ([-1, 6], [-1, 6]));
    }
}

/// It drops the offsets of the old topic. Offset records in ZooKeeper mode have no topic id, so those are
/// kept.
#[test]
fn new_coordinator_detects_a_recreated_topic_by_the_stored_topic_id() {
    for is_zookeeper_mode in [false, true] {
        // With a retention time of its own, an offset has the oldest format in both modes.
        for retention_ms in [None, Some(60_000)] {
            let mut broker = Broker::new(is_zookeeper_mode, 0).with_offsets();
            let request = CommitRequest { retention_ms, ..commit_of("t", 7) };
            broker.world.run(|shard, cx| shard.commit("g", request, Token(0), cx)).unwrap();
            broker.load();
            assert_eq!(broker.shown(), [7, 6]);
            broker.delete("t");
            broker.create("t");
            broker.load();
            let left = [if is_zookeeper_mode { 7 } else { -1 }, 6];
            assert_eq!((broker.shown(), broker.stored()), (left, left));
            broker.world.commit("g", "t", 1).unwrap();
            broker.load();
            assert_eq!(broker.shown(), [1, 6]);
        }
    }
}

#[test]
fn new_coordinator_keeps_the_offsets_of_a_missing_topic_in_zookeeper_mode() {
    let [mut kraft, mut zookeeper] = both_modes();
    kraft.delete("t");
    kraft.load();
    assert_eq!(kraft.stored(), [-1, 6]);

    zookeeper.delete("t");
    zookeeper.load();
    assert_eq!((zookeeper.shown(), zookeeper.stored()), ([5, 6], [5, 6]));
}

#[test]
fn offsets_of_a_vanished_topic_are_kept_even_if_it_returns_with_another_id() {
    let mut broker = Broker::new(true, 0).with_offsets();
    broker.delete("t");
    let mut vanished = MetadataDelta::new((*broker.topics.metadata()).clone());
    vanished.set_vanished("t", true);
    broker.follow(&vanished);
    broker.report_deletions().unwrap();

    broker.create("t");
    broker.report_deletions().unwrap();
    assert_eq!((broker.shown(), broker.stored()), ([5, 6], [5, 6]));
}

#[test]
fn clock_skew_does_not_delete_valid_offsets() {
    for (is_zookeeper_mode, skew_ms) in [(true, 60_000), (true, -60_000), (false, 60_000)] {
        let mut broker = Broker::new(is_zookeeper_mode, skew_ms).with_offsets();
        broker.load();
        assert_eq!(broker.shown(), [5, 6]);
        broker.delete("t");
        broker.create("t");
        broker.report_deletions().unwrap();
        assert_eq!(broker.stored(), [-1, 6], "a coordinator that has known the topic needs no clock");
    }
}

#[test]
fn commit_for_a_deleted_topic_is_dropped() {
    for mut broker in both_modes() {
        broker.delete("t");
        broker.report_deletions().unwrap();
        broker.world.commit("g", "t", 9).unwrap();
        broker.create("t");
        assert_eq!((broker.shown(), broker.stored()), ([-1, 6], [-1, 6]));
    }
}

/// An offset that the same transaction commits for the new topic is kept.
#[test]
fn topic_recreation_drops_pending_transactional_offsets_of_the_old_topic() {
    for (is_for_new, shown) in [(false, -1), (true, 8)] {
        for mut broker in both_modes() {
            let commit = |broker: &mut Broker| {
                let writer = TransactionWriter { producer_id: 1, producer_epoch: 0, guard: None };
                let request = CommitRequest { transaction: Some(writer), ..commit_of("t", 8) };
                broker.world.run(|shard, cx| shard.commit("g", request, Token(0), cx)).unwrap();
            };
            commit(&mut broker);
            broker.delete("t");
            broker.create("t");
            if is_for_new {
                commit(&mut broker);
            }
            broker.report_deletions().unwrap();
            let marker = TransactionMarker {
                producer_id: 1,
                producer_epoch: 0,
                coordinator_epoch: 0,
                is_commit: true,
                has_own_epoch: false,
            };
            broker.world.run(|shard, cx| shard.end_transaction(marker, Token(0), cx)).unwrap();
            assert_eq!((broker.shown(), broker.stored()), ([shown, 6], [shown, 6]));
        }
    }
}

/// Offsets in records without a topic id, as an earlier release has left them.
fn with_old_records() -> Broker {
    Broker::new(true, 0).with_offsets()
}

/// The topic is deleted and recreated while no coordinator is running.
#[test]
fn offset_without_a_topic_id_survives_an_unnoticed_topic_recreation() {
    let mut broker = with_old_records();
    broker.world.now += 86_400_000;
    broker.delete("t");
    broker.create("t");
    broker.restart();
    broker.load();
    assert_eq!((broker.shown(), broker.stored()), ([5, 6], [5, 6]));
}

#[test]
fn missing_topic_id_is_added_to_offset_records_by_a_single_rewrite() {
    let mut broker = with_old_records();
    broker.restart();
    broker.world.shard = broker.world.replayed();
    broker.world.log.fail.replace(Some(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert!(broker.report_deletions().is_err());
    broker.world.log.fail.replace(None);
    broker.report_deletions().unwrap();
    assert_eq!(broker.versions(), [3, 3, 4, 4]);
    broker.load();
    assert_eq!((broker.shown(), broker.versions().len()), ([5, 6], 4));
    broker.delete("t");
    broker.create("t");
    broker.restart();
    broker.load();
    assert_eq!((broker.shown(), broker.stored()), ([-1, 6], [-1, 6]));
}

#[test]
fn offset_without_a_topic_id_is_kept_if_it_is_newer_than_the_recreated_topic() {
    let mut broker = with_old_records();
    broker.delete("t");
    broker.create("t");
    broker.world.commit("g", "t", 1).unwrap();
    broker.restart();
    broker.load();
    assert_eq!(broker.shown(), [1, 6]);
}

#[test]
fn offset_with_a_retention_time_keeps_its_expiry_and_topic_id() {
    for is_compacted in [false, true] {
        let mut broker = Broker::new(false, 0);
        broker.commit_for_a_minute(7);
        let expire_ms = Some(broker.wall_ms() + 60_000);
        if is_compacted {
            broker.world.log.records.borrow_mut().remove(0);
        }
        broker.restart();
        broker.load();
        assert_eq!(broker.versions(), if is_compacted { &[1, 4, 1][..] } else { &[4, 1] });
        assert_eq!(broker.world.replayed().offsets.get("g", "t", 0).unwrap().expire_ms, expire_ms);
        broker.delete("t");
        broker.create("t");
        broker.restart();
        broker.load();
        assert_eq!((broker.shown(), broker.stored()), ([-1, -1], [-1, -1]));
    }
    let mut broker = Broker::new(true, 0).with_offsets();
    broker.commit_for_a_minute(7);
    broker.load();
    assert_eq!(broker.versions(), [3, 3, 1], "a format without ids gets no further record");
}

#[test]
fn adding_topic_ids_preserves_pending_transactional_offsets() {
    let mut broker = with_old_records();
    let writer = TransactionWriter { producer_id: 1, producer_epoch: 0, guard: None };
    let request = CommitRequest { transaction: Some(writer), ..commit_of("t", 8) };
    broker.world.run(|shard, cx| shard.commit("g", request, Token(0), cx)).unwrap();
    broker.restart();
    broker.load();
    let mut shard = broker.world.replayed();
    shard.replay_marker(1, true);
    assert_eq!(shard.offsets.get("g", "t", 0).unwrap().offset, 8);
}

#[test]
fn topic_deletion_does_not_scan_the_offsets_of_other_topics() {
    for mut broker in both_modes() {
        // This deletion is not reported, so the offset of `u` is removed only if the shard visits it.
        broker.delete("u");
        broker.unreported.clear();
        broker.delete("t");
        broker.report_deletions().unwrap();
        assert_eq!((broker.stored(), &broker.world.shard.topics_to_check), ([-1, 6], &Some(BTreeSet::new())));
    }
}

#[test]
fn offsets_adopt_the_topic_id_when_a_missing_topic_reappears() {
    let mut broker = Broker::new(true, 0).with_offsets();
    let image = broker.topics.metadata();
    broker.delete("t");
    broker.load();
    assert_eq!(broker.world.shard.topics_to_check, Some(BTreeSet::from(["t".into()])));
    // The topic was only temporarily missing from the image.
    broker.follow(&MetadataDelta::between((*broker.topics.metadata()).clone(), (*image).clone()));
    broker.report_deletions().unwrap();
    let id = broker.world.shard.offsets.get("g", "t", 0).map(|offset| offset.topic_id);
    assert_eq!(id, image.topics.by_name("t").map(|topic| topic.id));
    assert_eq!(broker.world.shard.topics_to_check, Some(BTreeSet::new()));
}

#[test]
fn offsets_that_lack_a_topic_id_survive_controller_clock_skew() {
    let mut broker = Broker::new(false, 86_400_000);
    broker.delete("t");
    broker.create("t");
    broker.report_deletions().unwrap();
    broker.commit_for_a_minute(42);
    // Compaction removes the record with the topic id.
    broker.world.log.records.borrow_mut().remove(0);
    assert_eq!(broker.versions(), [1]);
    broker.world.now += 10_000;
    broker.restart();
    broker.load();
    assert_eq!(broker.shown()[0], 42);
}
