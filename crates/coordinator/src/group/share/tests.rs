//! Share groups with their log: what members get, and what is written.

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::messages::{GroupId, ShareGroupHeartbeatRequest, TopicName};
use protocol::records::{PartitionRecord, Record, TopicRecord};
use uuid::Uuid;

use super::*;
use crate::group::modern::Rejected;
use crate::group::{ClientContext, Now};

mod histories;

const TOPIC: Uuid = Uuid::from_u128(7);
const SETTINGS: Settings = Settings {
    assignment_interval_ms: 0,
    max_size: 3,
    session_timeout_ms: 45_000,
    heartbeat_interval_ms: 5_000,
};
const CLIENT: ClientContext<'_> = ClientContext::local("c");

/// A group that reads the topic `t`.
struct World {
    group: ShareGroup,
    log: Vec<OffsetsRecord>,
    image: MetadataImage,
    now_ms: i64,
}

impl World {
    fn new(partitions: i32) -> Self {
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        delta.replay(&Record::Topic(TopicRecord { name: "t".into(), topic_id: TOPIC })).unwrap();
        for partition_id in 0..partitions {
            let (topic_id, replicas, isr) = (TOPIC, vec![1], vec![1]);
            let partition = PartitionRecord {
                partition_id,
                topic_id,
                replicas,
                isr,
                leader: 1,
                ..PartitionRecord::default()
            };
            delta.replay(&Record::Partition(partition)).unwrap();
        }
        Self { group: ShareGroup::new("g".into()), log: Vec::new(), image: delta.after().clone(), now_ms: 0 }
    }

    /// Runs an event and applies its records. Returns the response and the key types of the records.
    fn event<T>(
        &mut self,
        event: impl FnOnce(&ShareGroup, &View<'_>) -> Result<Change<T>, Rejected>,
    ) -> Result<(T, Vec<i16>), Rejected> {
        let now = Now { monotonic_ms: self.now_ms, wall_ms: self.now_ms };
        let view =
            View { now, metadata: &self.image, topics_changed: 0, topics_created: 0, settings: &SETTINGS };
        let Change { records, soft, response, .. } = event(&self.group, &view)?;
        let kinds = records.iter().map(OffsetsRecord::kind).collect();
        for record in records {
            self.log.push(record.clone());
            self.group.apply(record);
        }
        self.group.record(soft);
        Ok((response, kinds))
    }

    fn beat(&mut self, member: &str, epoch: i32) -> Result<(Heartbeat, Vec<i16>), Rejected> {
        self.beat_with(member, epoch, epoch == 0)
    }

    fn beat_with(
        &mut self,
        member: &str,
        epoch: i32,
        is_full_request: bool,
    ) -> Result<(Heartbeat, Vec<i16>), Rejected> {
        let topics = is_full_request.then(|| vec![TopicName("t".into())]);
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId("g".into()))
            .with_member_id(member.to_owned().into())
            .with_member_epoch(epoch)
            .with_subscribed_topic_names(topics);
        self.event(|group, view| group.heartbeat(&request, CLIENT, view))
    }

    fn begun(&mut self, partitions: &Partitions, is_done: bool) {
        self.event(|group, view| Ok(group.initialized(partitions, is_done, view))).unwrap();
    }
}

fn partitions(beat: &Heartbeat) -> Option<Vec<i32>> {
    let assignment = beat.response.assignment.as_ref()?;
    Some(assignment.topic_partitions.iter().flat_map(|topic| topic.partitions.clone()).collect())
}

#[test]
fn partitions_are_assigned_only_after_their_state_is_initialized() {
    let mut world = World::new(2);
    let (first, records) = world.beat("a", 0).unwrap();
    assert_eq!((first.response.member_epoch, partitions(&first)), (2, Some(Vec::new())));
    assert_eq!(records, [10, 11, 13, 12, 14, 15]);
    assert_eq!(first.initialize.iter().count(), 2);

    let (again, records) = world.beat("a", 2).unwrap();
    assert!(records.is_empty() && again.initialize.is_empty() && again.response.assignment.is_none());

    world.begun(&first.initialize, true);
    let (second, _) = world.beat("a", 2).unwrap();
    assert_eq!((second.response.member_epoch, partitions(&second)), (3, Some(vec![0, 1])));
    assert_eq!(world.beat("a", 3).unwrap().1, [0; 0]);
    assert!(world.beat("a", 2).is_ok(), "the last response may have been lost");
    assert_eq!(world.beat("a", 7).unwrap_err().error, ErrorCode::FENCED_MEMBER_EPOCH);
}

#[test]
fn share_state_initialization_is_retried_after_a_failure_or_timeout() {
    let mut world = World::new(1);
    let to_initialize = world.beat("a", 0).unwrap().0.initialize;
    world.begun(&to_initialize, false);
    assert_eq!(world.beat("a", 2).unwrap().0.initialize, to_initialize, "it has failed");
    assert!(world.beat("a", 2).unwrap().0.initialize.is_empty());
    world.now_ms += 10_000;
    assert_eq!(world.beat("a", 2).unwrap().0.initialize, to_initialize, "it has not answered");
}

#[test]
fn partitions_are_reassigned_when_a_member_leaves() {
    let mut world = World::new(4);
    let to_initialize = world.beat("a", 0).unwrap().0.initialize;
    world.begun(&to_initialize, true);
    let (joined, _) = world.beat("b", 0).unwrap();
    assert_eq!(partitions(&joined).unwrap().len(), 2);
    let epoch = joined.response.member_epoch;
    let (first, _) = world.beat("a", 2).unwrap();
    assert_eq!((first.response.member_epoch, partitions(&first).unwrap().len()), (epoch, 2));

    assert_eq!(world.beat("b", -1).unwrap().1, [14, 13, 10, 11]);
    assert_eq!(world.beat("b", epoch).unwrap_err().error, ErrorCode::UNKNOWN_MEMBER_ID);
    let (alone, _) = world.beat("a", epoch).unwrap();
    assert_eq!(partitions(&alone).unwrap(), [0, 1, 2, 3]);
    for member in ["c", "d"] {
        world.beat(member, 0).unwrap();
    }
    assert_eq!(world.beat("e", 0).unwrap_err().error, ErrorCode::GROUP_MAX_SIZE_REACHED);
}

#[test]
fn replaying_the_log_restores_the_group() {
    let mut world = World::new(3);
    let to_initialize = world.beat("a", 0).unwrap().0.initialize;
    world.begun(&to_initialize, true);
    world.beat("b", 0).unwrap();
    world.beat("a", 2).unwrap();
    world.event(|group, view| Ok(group.expired("b", view).unwrap())).unwrap();
    let mut loaded = ShareGroup::new("g".into());
    for record in &world.log {
        assert_eq!(loaded.apply(record.clone()), Applied::Exists);
    }
    loaded.record(world.group.soft);
    assert_eq!(loaded, world.group);

    let (gone, _) = world.event(|group, view| Ok(group.delete_states(None, view))).unwrap();
    assert_eq!(gone, to_initialize);
    assert!(world.group.states().initialized().is_empty());
    let tombstones = world.group.tombstones();
    let last = tombstones.into_iter().map(|record| world.group.apply(record)).last();
    assert_eq!(last, Some(Applied::IsGone));
}

#[test]
fn each_alteration_of_offsets_has_a_new_epoch() {
    let mut world = World::new(1);
    let partitions = Partitions::from_iter([(TOPIC, 0)]);
    let epochs =
        [(); 2].map(|()| world.event(|group, view| Ok(group.alter_offsets(&partitions, view))).unwrap().0);
    assert_eq!((epochs, world.group.epoch), ([2, 3], 3));
}
