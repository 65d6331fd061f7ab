//! The work for an event depends only on what it affects, and removed state frees its memory.

use metadata::delta::MetadataDelta;
use protocol::messages::{GroupId, TopicName};
use protocol::records::{PartitionRecord, Record, RemoveTopicRecord, TopicRecord};
use uuid::Uuid;

use super::consumers::{TOPIC, heartbeat, world_with};
use super::*;

/// The hash in the last record of the consumer group's epoch.
fn last_hash(world: &World) -> i64 {
    let records = world.log.records.borrow();
    let hash = |entry: &Entry| match OffsetsRecord::decode(&entry.key, entry.value.as_deref()) {
        Ok(OffsetsRecord::ConsumerGroup(_, Some(value))) => Some(value.metadata_hash),
        _ => None,
    };
    records.iter().rev().find_map(hash).unwrap()
}

/// Reports a metadata change to the groups without applying it to the image.
fn record(world: &World, offset: i64, records: &[Record]) {
    let mut image = MetadataImage::clone(&world.shard.cluster.snapshot().metadata);
    image.provenance.last_offset = offset;
    let mut delta = MetadataDelta::new(image);
    records.iter().for_each(|record| delta.replay(record).unwrap());
    world.shard.cluster.record(&delta);
}

#[test]
fn counting_groups_by_state_recomputes_only_the_groups_that_changed() {
    let mut world = world_with(1);
    for group in 0..50 {
        world.beat(&heartbeat("m", 0).with_group_id(GroupId(format!("g{group}").into()))).unwrap();
    }
    let mut responses = Vec::new();
    let mut cx = Cx { now: Now::default(), leader_epoch: 0, log: &world.log, responses: &mut responses };
    for (group, epoch) in [("g1", 2), ("g2", -1)] {
        let request = heartbeat("m", epoch).with_group_id(GroupId(group.into()));
        let client = crate::group::ClientContext::local("c");
        world.shard.consumer_heartbeat(&request, client, Token(0), &mut cx).unwrap();
    }
    let mut visited = 0;
    let counts = world.shard.consumers.counts(|group| {
        visited += 1;
        group.state().name()
    });
    assert_eq!((counts, visited), (vec![("Empty", 1), ("Stable", 49)], 1));
}

#[test]
fn group_ignores_metadata_changes_to_topics_it_does_not_subscribe_to() {
    let mut world = world_with(1);
    world.beat(&heartbeat("m", 0)).unwrap();
    let topics_changed_at =
        |world: &mut World| world.shard.consumers.snapshot("g", &world.shard.cluster).topics_changed;
    assert_eq!(topics_changed_at(&mut world), -1);
    let (topic_id, ids) = (Uuid::from_u128(8), vec![1]);
    let partition =
        PartitionRecord { topic_id, replicas: ids.clone(), isr: ids, leader: 1, ..Default::default() };
    let topic = TopicRecord { name: "other".into(), topic_id };
    record(&world, 5, &[Record::Topic(topic), Record::Partition(partition.clone())]);
    assert_eq!(topics_changed_at(&mut world), -1);
    record(
        &world,
        6,
        &[Record::Partition(PartitionRecord { topic_id: TOPIC, partition_id: 1, ..partition })],
    );
    assert_eq!(topics_changed_at(&mut world), 6);
    record(&world, 7, &[Record::RemoveTopic(RemoveTopicRecord { topic_id: TOPIC })]);
    assert_eq!(topics_changed_at(&mut world), 7);
}

/// It is not recomputed when any other member leaves.
#[test]
fn metadata_hash_is_recomputed_when_the_last_subscriber_of_a_topic_leaves() {
    let mut world = world_with(1);
    for (member, topic) in [("a", "t"), ("b", "t"), ("c", "none"), ("d", "nothing")] {
        let topics = Some(vec![TopicName(topic.into())]);
        world.beat(&heartbeat(member, 0).with_subscribed_topic_names(topics)).unwrap();
    }
    let hash = last_hash(&world);
    // Add a partition without reporting the change, so that only a recomputed hash reveals it.
    world.shard.cluster = world_with(2).shard.cluster;
    for (member, expected) in [("a", hash), ("c", hash), ("b", 0)] {
        world.beat(&heartbeat(member, -1)).unwrap();
        assert_eq!(last_hash(&world), expected, "{member}");
    }
}

#[test]
fn shard_frees_the_capacity_of_its_maps_after_groups_expire() {
    let mut world = World::new();
    for group in 0..200 {
        world.commit(&format!("g{group}"), "t", 1).unwrap();
    }
    assert!(world.shard.groups.capacity() > 0);
    world.pass(2 * 3_600_000);
    world.shard.shrink();
    assert_eq!((world.shard.groups.capacity(), &world.shard.offsets), (0, &Offsets::default()));
}
