//! Scripted scenarios for a consumer group. The expected results were observed on Apache Kafka, or follow
//! from its source.

mod simulation;
mod world;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::{
    ConsumerGroupCurrentMemberAssignmentValue, TopicPartitions as StoredPartitions,
};
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::{ConsumerGroupHeartbeatRequest, TopicName};

use super::*;
use world::{World, topic_id};

fn heartbeat(member_id: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_member_id(member_id.to_owned().into())
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(-1)
        .with_topic_partitions(None)
        .with_subscribed_topic_names(None)
}

fn join(member_id: &str, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
    let names = topics.iter().map(|name| TopicName((*name).to_owned().into())).collect();
    heartbeat(member_id, 0)
        .with_rebalance_timeout_ms(300_000)
        .with_subscribed_topic_names(Some(names))
        .with_topic_partitions(Some(Vec::new()))
}

fn owned(topic: &str, partitions: &[i32]) -> Option<Vec<TopicPartitions>> {
    let topic =
        TopicPartitions::default().with_topic_id(topic_id(topic)).with_partitions(partitions.to_vec());
    Some(if partitions.is_empty() { Vec::new() } else { vec![topic] })
}

/// The partitions in a response. `None` if the member keeps what it has.
fn assigned_partitions(response: &protocol::messages::ConsumerGroupHeartbeatResponse) -> Option<Vec<i32>> {
    let topics = &response.assignment.as_ref()?.topic_partitions;
    Some(topics.iter().flat_map(|topic| topic.partitions.clone()).collect())
}

/// The key types of the records that the last event wrote.
fn kinds(world: &World) -> Vec<i16> {
    world.last_records().iter().map(OffsetsRecord::kind).collect()
}

#[test]
fn first_member_gets_all_partitions() {
    let mut world = World::new(&[("a", 3)]);
    let response = world.heartbeat(&join("m1", &["a"])).unwrap();
    assert_eq!((response.member_epoch, response.heartbeat_interval_ms), (1, 5_000));
    assert_eq!(assigned_partitions(&response), Some(vec![0, 1, 2]));
    assert_eq!(kinds(&world), [5, 3, 7, 6, 8]);
    assert_eq!(world.group().state(), view::State::Stable);
    let again = world.heartbeat(&heartbeat("m1", 1)).unwrap();
    assert_eq!((again.member_epoch, assigned_partitions(&again)), (1, None));
    assert!(kinds(&world).is_empty());
}

#[test]
fn partition_is_reassigned_only_after_its_revocation_is_confirmed() {
    let mut world = World::new(&[("a", 2)]);
    world.heartbeat(&join("m1", &["a"])).unwrap();
    let second = world.heartbeat(&join("m2", &["a"])).unwrap();
    assert_eq!((second.member_epoch, assigned_partitions(&second)), (2, Some(vec![])));
    let first = world.heartbeat(&heartbeat("m1", 1)).unwrap();
    let retained = assigned_partitions(&first).unwrap();
    assert_eq!((first.member_epoch, retained.len()), (1, 1));
    // The first member has not confirmed the revocation yet.
    assert_eq!(assigned_partitions(&world.heartbeat(&heartbeat("m2", 2)).unwrap()), None);
    let done = heartbeat("m1", 1).with_topic_partitions(owned("a", &retained));
    assert_eq!(world.heartbeat(&done).unwrap().member_epoch, 2);
    assert_eq!(
        assigned_partitions(&world.heartbeat(&heartbeat("m2", 2)).unwrap()),
        Some(vec![1 - retained[0]])
    );
    assert_eq!(world.group().state(), view::State::Stable);
}

/// The commit is rejected if it includes a partition that was assigned after that epoch.
#[test]
fn member_can_commit_with_an_old_epoch_for_partitions_it_already_owned() {
    let mut world = World::new(&[("a", 1)]);
    world.heartbeat(&join("m1", &["a"])).unwrap();
    world.set_topic("a", 2);
    assert_eq!(world.heartbeat(&heartbeat("m1", 1)).unwrap().member_epoch, 2);
    let commit = |epoch, partitions: &[i32]| {
        world.group().check_commit("m1", epoch, true, partitions.iter().map(|at| (topic_id("a"), *at)))
    };
    assert_eq!((commit(1, &[0]), commit(2, &[0, 1])), (Ok(()), Ok(())));
    let stale = Err(ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!((commit(1, &[0, 1]), commit(0, &[0]), commit(3, &[0])), (stale, stale, stale));
}

#[test]
fn new_assignment_is_delayed_until_the_assignment_interval_has_passed() {
    let mut world = World::new(&[("a", 2)]);
    world.settings.assignment_interval_ms = 1_000;
    assert_eq!(assigned_partitions(&world.heartbeat(&join("m1", &["a"])).unwrap()), Some(vec![0, 1]));
    world.wait(999);
    world.heartbeat(&join("m2", &["a"])).unwrap();
    assert_eq!(assigned_partitions(&world.heartbeat(&heartbeat("m1", 1)).unwrap()), None);
    assert_eq!(world.group().state(), view::State::Assigning);
    world.wait(1);
    assert_eq!(assigned_partitions(&world.heartbeat(&heartbeat("m1", 1)).unwrap()).unwrap().len(), 1);
}

#[test]
fn member_that_does_not_revoke_in_time_is_removed() {
    let mut world = World::new(&[("a", 2)]);
    world.heartbeat(&join("m1", &["a"]).with_rebalance_timeout_ms(20_000)).unwrap();
    world.heartbeat(&join("m2", &["a"])).unwrap();
    world.heartbeat(&heartbeat("m1", 1)).unwrap();
    world.wait(15_000);
    world.heartbeat(&heartbeat("m1", 1)).unwrap();
    world.heartbeat(&heartbeat("m2", 2)).unwrap();
    world.wait(5_000);
    assert_eq!(world.heartbeat(&heartbeat("m1", 1)).unwrap_err().error, ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(assigned_partitions(&world.heartbeat(&heartbeat("m2", 2)).unwrap()), Some(vec![0, 1]));
}

#[test]
fn member_is_removed_when_its_session_expires() {
    let mut world = World::new(&[("a", 1)]);
    world.heartbeat(&join("m1", &["a"])).unwrap();
    world.wait(44_999);
    world.heartbeat(&heartbeat("m1", 1)).unwrap();
    world.wait(44_999);
    assert!(!world.group().is_empty());
    world.wait(1);
    assert!(world.group().is_empty());
    assert_eq!(kinds(&world), [8, 7, 5, 3, 6]);
}

#[test]
fn fenced_member_can_rejoin_with_epoch_zero() {
    for instance_id in [None, Some("i".into())] {
        let mut world = World::new(&[("a", 1), ("b", 1)]);
        let first = join("m", &["a"]).with_instance_id(instance_id);
        world.heartbeat(&first).unwrap();
        let stale = heartbeat("m", 1).with_topic_partitions(owned("a", &[0]));
        // The member gets neither response.
        for other in ["x", "y"] {
            world.heartbeat(&join(other, &["b"])).unwrap();
            world.heartbeat(&stale).unwrap();
        }
        assert_eq!(world.heartbeat(&stale).unwrap_err().error, ErrorCode::FENCED_MEMBER_EPOCH);
        let again = world.heartbeat(&first).unwrap();
        assert_eq!((again.member_epoch, assigned_partitions(&again)), (3, Some(vec![0])));
    }
}

#[test]
fn requests_with_a_wrong_member_epoch_are_rejected() {
    let mut world = World::new(&[("a", 1)]);
    world.heartbeat(&join("m1", &["a"])).unwrap();
    let error = |world: &mut World, request| world.heartbeat(&request).unwrap_err().error;
    assert_eq!(error(&mut world, heartbeat("m1", 2)), ErrorCode::FENCED_MEMBER_EPOCH);
    assert_eq!(error(&mut world, heartbeat("m2", 1)), ErrorCode::UNKNOWN_MEMBER_ID);
    // The response to the first request was lost.
    assert_eq!(world.heartbeat(&join("m1", &["a"])).unwrap().member_epoch, 1);
    let add = heartbeat("m1", 1).with_subscribed_topic_names(Some(vec![]));
    assert_eq!(world.heartbeat(&add).unwrap().member_epoch, 1);
    let group = world.group();
    assert_eq!(
        group.check_commit("m1", 0, true, [(topic_id("a"), 0)].into_iter()),
        Err(ErrorCode::STALE_MEMBER_EPOCH)
    );
    assert_eq!(
        group.check_commit("m1", 1, false, [(topic_id("a"), 0)].into_iter()),
        Err(ErrorCode::UNSUPPORTED_VERSION)
    );
    assert_eq!(group.check_commit("m1", 1, true, [(topic_id("a"), 0)].into_iter()), Ok(()));
    assert_eq!(
        group.check_commit("", -1, true, [(topic_id("a"), 0)].into_iter()),
        Err(ErrorCode::UNKNOWN_MEMBER_ID)
    );
    assert_eq!((group.check_fetch(None, -1), group.check_fetch(Some("m1"), 1)), (Ok(()), Ok(())));
}

#[test]
fn static_member_keeps_its_partitions_under_a_new_member_id() {
    let mut world = World::new(&[("a", 2)]);
    let join_as = |id: &str| join(id, &["a"]).with_instance_id(Some("i".into()));
    world.heartbeat(&join_as("m1")).unwrap();
    world.heartbeat(&join("m2", &["a"])).unwrap();
    let retained = assigned_partitions(
        &world.heartbeat(&heartbeat("m1", 1).with_instance_id(Some("i".into()))).unwrap(),
    )
    .unwrap();
    let done =
        heartbeat("m1", 1).with_instance_id(Some("i".into())).with_topic_partitions(owned("a", &retained));
    world.heartbeat(&done).unwrap();
    assert_eq!(world.heartbeat(&join_as("m3")).unwrap_err().error, ErrorCode::UNRELEASED_INSTANCE_ID);
    let away = world.heartbeat(&heartbeat("m1", -2).with_instance_id(Some("i".into()))).unwrap();
    assert_eq!((away.member_epoch, kinds(&world)), (-2, vec![8]));
    let back = world.heartbeat(&join_as("m3")).unwrap();
    assert_eq!((back.member_epoch, assigned_partitions(&back)), (2, Some(retained)));
    assert_eq!(world.group().epoch, 2);
    let old = heartbeat("m1", 2).with_instance_id(Some("i".into()));
    assert_eq!(world.heartbeat(&old).unwrap_err().error, ErrorCode::FENCED_INSTANCE_ID);
}

#[test]
fn new_partitions_of_subscribed_topics_are_assigned() {
    let mut world = World::new(&[("a", 1)]);
    world.heartbeat(&join("m1", &["a", "later"])).unwrap();
    world.set_topic("a", 3);
    assert_eq!(assigned_partitions(&world.heartbeat(&heartbeat("m1", 1)).unwrap()), Some(vec![0, 1, 2]));
    world.set_topic("later", 1);
    let response = world.heartbeat(&heartbeat("m1", 2)).unwrap();
    assert_eq!((response.member_epoch, assigned_partitions(&response).unwrap().len()), (3, 4));
    world.set_topic("other", 1);
    world.heartbeat(&heartbeat("m1", 3)).unwrap();
    assert!(kinds(&world).is_empty());
}

/// The expected records are those of the group `g-848-regex` in Apache Kafka's test data.
#[test]
fn pattern_subscription_is_assigned_once_it_is_resolved() {
    let mut world = World::new(&[("plain", 1), ("codecs", 4)]);
    let request =
        join("m1", &[]).with_subscribed_topic_names(None).with_subscribed_topic_regex(Some("^pla.*".into()));
    let response = world.heartbeat(&request).unwrap();
    assert_eq!((response.member_epoch, assigned_partitions(&response)), (1, Some(vec![])));
    assert_eq!(kinds(&world), [5, 3, 7, 6, 8]);
    assert!(world.look_up());
    assert_eq!(kinds(&world), [16, 3]);
    let response = world.heartbeat(&heartbeat("m1", 1)).unwrap();
    assert_eq!((response.member_epoch, assigned_partitions(&response)), (2, Some(vec![0])));
    assert_eq!(kinds(&world), [7, 6, 8]);
    world.set_topic("plastic", 1);
    world.heartbeat(&heartbeat("m1", 2)).unwrap();
    assert!(!world.look_up());
    world.wait(10_001);
    world.heartbeat(&heartbeat("m1", 2)).unwrap();
    assert!(world.look_up());
    assert_eq!(assigned_partitions(&world.heartbeat(&heartbeat("m1", 2)).unwrap()), Some(vec![0, 0]));
    let invalid = heartbeat("m1", 3).with_subscribed_topic_regex(Some("[".into()));
    assert_eq!(world.heartbeat(&invalid).unwrap_err().error, ErrorCode::INVALID_REGULAR_EXPRESSION);
    let none = heartbeat("m1", 3).with_subscribed_topic_regex(Some("".into()));
    assert_eq!(assigned_partitions(&world.heartbeat(&none).unwrap()), Some(vec![]));
    assert_eq!(kinds(&world), [5, 16, 3, 7, 6, 8]);
}

#[test]
fn patterns_are_resolved_again_after_the_refresh_interval() {
    let mut world = World::new(&[("a", 1)]);
    world.settings.pattern_refresh_ms = 20_000;
    let request = join("m1", &[]).with_subscribed_topic_regex(Some("a".into()));
    for (wait_ms, is_due) in [(0, true), (20_000, false), (1, true)] {
        world.wait(wait_ms);
        world.heartbeat(&request).unwrap();
        assert_eq!(world.look_up(), is_due);
    }
}

#[test]
fn switching_to_a_pattern_without_matches_releases_the_members_partitions() {
    let mut world = World::new(&[("a", 2)]);
    world.heartbeat(&join("m1", &[]).with_subscribed_topic_regex(Some("a".into()))).unwrap();
    assert!(world.look_up());
    world.heartbeat(&join("m2", &[]).with_subscribed_topic_regex(Some("a".into()))).unwrap();
    world.wait(10_001);
    let other = heartbeat("m2", 3).with_subscribed_topic_regex(Some("none".into()));
    assert_eq!(
        assigned_partitions(&world.heartbeat(&other.with_topic_partitions(owned("a", &[]))).unwrap()),
        Some(vec![])
    );
    assert!(world.look_up());
    assert_eq!(assigned_partitions(&world.heartbeat(&heartbeat("m1", 1)).unwrap()), Some(vec![0, 1]));
}

/// The hashes of `g-848` and `g-848-regex` in the golden data of Apache Kafka 4.1.2.
#[test]
fn metadata_hash_matches_apache_kafka() {
    let world = World::golden();
    let hash = |topics: &[&str]| {
        let topics = topics.iter().map(|name| Arc::from(*name)).collect();
        let member = MemberMetadata { topics, ..MemberMetadata::default() };
        Subscriptions::new([&member], &BTreeMap::new()).hash(world.image())
    };
    assert_eq!(hash(&["codecs", "plain"]), 2_498_148_611_795_369_135);
    assert_eq!(hash(&["plain", "none"]), -98_297_497_835_575_815);
    assert_eq!(hash(&["none"]), 0);
}

/// Compaction may remove the record in which a member released a partition while the log is being loaded.
#[test]
fn replay_tolerates_a_missing_revocation_record() {
    let mut group = ConsumerGroup::new("g".into());
    let partition = (topic_id("a"), 0);
    let holds = Current { assigned: [partition].into_iter().collect(), ..Current::default() };
    for (member, current) in [("m1", &holds), ("m2", &holds), ("m1", &Current::default())] {
        group.apply(group.current_record(member, Some(current)));
    }
    assert_eq!(&*group.owners[&partition], "m2");
}

#[test]
fn group_is_deleted_only_by_the_last_of_its_tombstones() {
    let mut world = World::new(&[("a", 1)]);
    world.heartbeat(&join("m1", &["a"])).unwrap();
    let tombstones = world.group().tombstones();
    let mut group = world.group().clone();
    let (last, others) = tombstones.split_last().unwrap();
    for record in others {
        assert_eq!(group.apply(record.clone()), Applied::Exists);
    }
    assert!(group.is_empty() && group.owners.is_empty() && group.targets.is_empty());
    assert_eq!(group.apply(last.clone()), Applied::IsGone);
}

#[test]
fn member_with_an_unknown_stored_state_is_fenced() {
    let mut world = World::new(&[("a", 1)]);
    world.heartbeat(&join("m1", &["a"])).unwrap();
    let value = ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: 1,
        previous_member_epoch: 0,
        state: 9,
        assigned_partitions: vec![StoredPartitions {
            topic_id: topic_id("a"),
            partitions: vec![0],
            assignment_epochs: None,
        }],
        partitions_pending_revocation: Vec::new(),
    };
    world.write(vec![world.group().current_record("m1", Some(&Current::from_record(&value)))]);
    assert_eq!(world.heartbeat(&heartbeat("m1", 1)).unwrap_err().error, ErrorCode::FENCED_MEMBER_EPOCH);
}
