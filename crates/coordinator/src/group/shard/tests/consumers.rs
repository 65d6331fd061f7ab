//! Consumer groups in a shard: their writes, their waits for the high watermark, and online upgrades and
//! downgrades.

use metadata::delta::MetadataDelta;
use metadata::image::resource_type;
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, GroupId, TopicName};
use protocol::records::{ConfigRecord, PartitionRecord, Record, TopicRecord};
use uuid::Uuid;

use super::*;
use crate::group::ClientContext;
use crate::group::classic::{JoinResponse, SyncResponse};
use crate::group::consumer::look_up;
use crate::group::modern::Rejected;

/// The id of the topic `t`.
pub(super) const TOPIC: Uuid = Uuid::from_u128(7);

/// A world with the topic `t`, which has two partitions.
fn world() -> World {
    world_with(2)
}

/// A world with the topic `t`.
pub(super) fn world_with(partitions: i32) -> World {
    let mut delta = MetadataDelta::new(MetadataImage::empty());
    let topic = Record::Topic(TopicRecord { name: "t".into(), topic_id: TOPIC });
    delta.replay(&topic).unwrap();
    for partition_id in 0..partitions {
        let ids = vec![1];
        let partition = PartitionRecord {
            partition_id,
            topic_id: TOPIC,
            replicas: ids.clone(),
            isr: ids,
            leader: 1,
            ..PartitionRecord::default()
        };
        delta.replay(&Record::Partition(partition)).unwrap();
    }
    let mut world = World::new();
    let topics = Topics(Arc::new(delta.after().clone()));
    world.shard.cluster = Arc::new(ClusterView::new(Arc::new(topics)));
    world
}

pub(super) fn heartbeat(member_id: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId("g".into()))
        .with_member_id(member_id.to_owned().into())
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(-1)
        .with_subscribed_topic_names(None)
        .with_topic_partitions(None);
    if epoch != 0 {
        return request;
    }
    request
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![TopicName("t".into())]))
        .with_topic_partitions(Some(Vec::new()))
}

fn has(partitions: &[i32]) -> Option<Vec<TopicPartitions>> {
    Some(vec![TopicPartitions::default().with_topic_id(TOPIC).with_partitions(partitions.to_vec())])
}

impl World {
    pub(super) fn beat(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<(ConsumerGroupHeartbeatResponse, Wait), Rejected> {
        let token = self.token();
        let client = ClientContext::local("c");
        let beat = self.run(|shard, cx| shard.consumer_heartbeat(request, client, token, cx));
        beat.map(|(beat, wait)| (beat.response, wait))
    }

    /// The member epoch, and the partitions if there are new ones.
    fn epoch_and_assignment(&mut self, request: &ConsumerGroupHeartbeatRequest) -> (i32, Option<Vec<i32>>) {
        let (response, _) = self.beat(request).unwrap();
        let partitions = |topics: Vec<
            protocol::messages::consumer_group_heartbeat_response::TopicPartitions,
        >| { topics.into_iter().flat_map(|topic| topic.partitions).collect() };
        (response.member_epoch, response.assignment.map(|assignment| partitions(assignment.topic_partitions)))
    }

    /// Sends a heartbeat, resolves any patterns that it asks for, and returns whether there were any.
    fn looks_up(&mut self, request: &ConsumerGroupHeartbeatRequest) -> bool {
        let token = self.token();
        let client = ClientContext::local("c");
        let (beat, _) = self.run(|shard, cx| shard.consumer_heartbeat(request, client, token, cx)).unwrap();
        let found = look_up(&beat.look_up, &self.shard.cluster.snapshot().metadata, |_| true);
        self.run(|shard, cx| shard.patterns_resolved("g", found, cx));
        !beat.look_up.is_empty()
    }

    fn kind(&self) -> (&'static str, &'static str) {
        let listed = self.shard.list();
        let listed = listed.iter().find(|group| &*group.group_id == "g").unwrap();
        (listed.group_type, listed.state)
    }

    /// A classic consumer joins. `owned` is what it reads.
    fn join(&mut self, member_id: &str, owned: &[i32]) -> JoinResponse {
        self.join_as(member_id, None, owned)
    }

    fn join_as(&mut self, member_id: &str, instance_id: Option<&str>, owned: &[i32]) -> JoinResponse {
        let mut metadata = vec![0, 1, 0, 0, 0, 1, 0, 1, b't', 255, 255, 255, 255, 0, 0, 0, 1, 0, 1, b't'];
        metadata.extend(i32::try_from(owned.len()).unwrap().to_be_bytes());
        metadata.extend(owned.iter().flat_map(|partition| partition.to_be_bytes()));
        let protocols = vec![("range".into(), Bytes::from(metadata))];
        let request =
            JoinRequest { protocols, instance_id: instance_id.map(Arc::from), ..join_of(member_id, "m") };
        let token = self.token();
        self.run(|shard, cx| shard.join("g", request, token, cx));
        if !self.responses.contains_key(&token) {
            self.pass(3_000);
        }
        match self.responses.remove(&token) {
            Some(ShardResponse::Join(reply)) => reply,
            Some(ShardResponse::Done(Err(error))) => JoinResponse::error(member_id.into(), error),
            other => panic!("{other:?}"),
        }
    }

    fn sync(&mut self, generation: i32, assignment: &Bytes) -> SyncResponse {
        let assignments = HashMap::from([("m".into(), assignment.clone())]);
        let request = SyncRequest { assignments, ..sync_of("m", generation) };
        let token = self.token();
        self.run(|shard, cx| shard.sync("g", request, token, cx));
        match self.responses.remove(&token) {
            Some(ShardResponse::Sync(reply)) => reply,
            other => panic!("{other:?}"),
        }
    }

    fn classic_beat(&mut self, generation: i32) -> ErrorCode {
        self.run(|shard, cx| shard.heartbeat("g", "m", None, generation, cx))
    }
}

/// The assignment of partitions of `t`, as a classic consumer reads it.
fn assignment(version: u8, partitions: &[i32]) -> Bytes {
    let mut bytes = vec![0, version, 0, 0, 0, 1, 0, 1, b't'];
    bytes.extend(i32::try_from(partitions.len()).unwrap().to_be_bytes());
    bytes.extend(partitions.iter().flat_map(|partition| partition.to_be_bytes()));
    bytes.extend([255; 4]);
    bytes.into()
}

#[test]
fn heartbeat_waits_only_for_the_records_of_its_own_group() {
    let mut world = world();
    world.log.held_at.replace(Some(0));
    assert_eq!(world.beat(&heartbeat("c", 0)).unwrap().1, Wait::Yes);
    world.log.held_at.replace(Some(7));
    world.run(|_, _| ());
    world.commit("other", "t", 5).unwrap();
    assert_eq!(world.beat(&heartbeat("c", 2)).unwrap().1, Wait::No);
    world.log.fail.replace(Some(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(world.beat(&heartbeat("d", 0)).unwrap_err().error, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(world.beat(&heartbeat("c", 2)).unwrap().0.member_epoch, 2);
    // The session ends, but the member cannot be removed yet.
    world.pass(45_000);
    assert_eq!(world.kind(), ("consumer", "Stable"));
    world.log.fail.replace(None);
    world.pass(500);
    assert_eq!(world.kind(), ("consumer", "Empty"));
}

#[test]
fn group_with_members_is_upgraded_and_downgraded_online() {
    let mut world = world();
    assert_eq!(world.join("", &[]).generation, 1);
    world.sync(1, &assignment(0, &[0, 1]));
    assert_eq!(world.kind(), ("classic", "Stable"));

    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 0)), (2, Some(vec![])));
    assert_eq!(world.kind(), ("consumer", "Reconciling"));
    assert_eq!(world.classic_beat(1), ErrorCode::REBALANCE_IN_PROGRESS);
    // The classic member gives up a partition in one round, and reaches the new epoch in the next one.
    assert_eq!(world.join("m", &[0, 1]).generation, 1);
    assert_eq!(world.sync(1, &Bytes::new()).assignment, assignment(1, &[0]));
    assert_eq!(world.classic_beat(1), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(world.join("m", &[0]).generation, 2);
    assert_eq!(world.sync(2, &Bytes::new()).assignment, assignment(1, &[0]));
    assert_eq!(world.classic_beat(2), ErrorCode::NONE);
    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 2)), (2, Some(vec![1])));
    assert_eq!(world.kind(), ("consumer", "Stable"));
    assert_eq!(world.replayed().list(), world.shard.list());

    let leaves = heartbeat("c", -1).with_topic_partitions(has(&[1]));
    assert_eq!(world.epoch_and_assignment(&leaves), (-1, None));
    assert_eq!(world.kind(), ("classic", "PreparingRebalance"));
    assert_eq!(world.replayed().list()[0].group_type, "classic");
    assert_eq!(world.classic_beat(2), ErrorCode::REBALANCE_IN_PROGRESS);
    let joined = world.join("m", &[0]);
    assert_eq!((joined.generation, &*joined.leader), (3, "m"));
    world.sync(3, &assignment(0, &[0, 1]));
    assert_eq!(world.kind(), ("classic", "Stable"));
}

#[test]
fn new_coordinator_does_not_answer_heartbeats_from_uncommitted_records() {
    let mut world = world();
    let (epoch, _) = world.epoch_and_assignment(&heartbeat("c", 0));
    let (end, cluster) = (world.log.high_watermark(), world.shard.cluster.clone());

    for (high_watermark, expected) in [(end - 1, Wait::Yes), (end, Wait::No)] {
        let mut shard = world.replayed();
        shard.cluster = cluster.clone();
        let token = world.token();
        let (_, wait) = world.run(|_, cx| {
            shard.loaded(end, high_watermark, cx);
            shard.consumer_heartbeat(&heartbeat("c", epoch), ClientContext::local("c"), token, cx).unwrap()
        });
        assert_eq!(wait, expected);
    }
}

#[test]
fn new_coordinator_restarts_the_rebalance_after_a_downgrade() {
    let mut world = world();
    world.join("", &[]);
    world.sync(1, &assignment(0, &[0, 1]));
    world.epoch_and_assignment(&heartbeat("c", 0));
    world.join("m", &[0, 1]);
    world.join("m", &[0]);
    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 2)), (2, Some(vec![1])));
    world.epoch_and_assignment(&heartbeat("c", -1));
    // The coordinator fails before the classic member has heard of the rebalance.
    world.shard = world.replayed();
    let end = world.log.high_watermark();
    world.run(|shard, cx| shard.loaded(end, end, cx));
    assert_eq!(world.classic_beat(2), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(world.join("m", &[0]).generation, 3);
    world.sync(3, &assignment(0, &[0, 1]));
    // From now on, the assignment survives.
    world.shard = world.replayed();
    let end = world.log.high_watermark();
    world.run(|shard, cx| shard.loaded(end, end, cx));
    assert_eq!(world.classic_beat(3), ErrorCode::NONE);
}

#[test]
fn classic_member_keeps_its_partitions_across_a_downgrade_and_an_upgrade() {
    let mut world = world();
    world.join("", &[]);
    world.sync(1, &assignment(0, &[0, 1]));
    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 0)), (2, Some(vec![])));
    world.epoch_and_assignment(&heartbeat("c", -1));
    assert_eq!(world.kind(), ("classic", "PreparingRebalance"));
    // The classic member has not heard of anything, and reads both partitions.
    assert_eq!(world.epoch_and_assignment(&heartbeat("d", 0)), (3, Some(vec![])));
    assert_eq!(world.epoch_and_assignment(&heartbeat("d", 3)), (3, None));
    assert_eq!(world.classic_beat(1), ErrorCode::ILLEGAL_GENERATION);
    world.join("m", &[]);
    assert_eq!(world.epoch_and_assignment(&heartbeat("d", 3)), (3, Some(vec![1])));
}

/// A cooperative member keeps reading while the group waits for its assignment.
#[test]
fn upgrade_during_a_rebalance_preserves_owned_partitions() {
    let mut world = world();
    world.join("", &[]);
    world.sync(1, &assignment(0, &[0, 1]));
    assert_eq!(world.join("m", &[0, 1]).generation, 2);
    // Another rebalance begins before the assignment arrives, so the group clears the previous one.
    assert_eq!(world.join("m", &[1, 0]).generation, 3);
    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 0)), (4, Some(vec![])));
    assert_eq!(world.join("m", &[0, 1]).generation, 3);
    assert_eq!(world.sync(3, &Bytes::new()).assignment, assignment(1, &[0]));
    assert_eq!(
        world.epoch_and_assignment(&heartbeat("c", 4)),
        (4, None),
        "the member has not given up the partition"
    );
    assert_eq!(world.join("m", &[0]).generation, 4);
    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 4)), (4, Some(vec![1])));
}

#[test]
fn migration_policy_can_forbid_an_upgrade() {
    let mut world = world();
    let mut config = GroupConfig::clone(&world.shard.config);
    config.consumer.may_upgrade = false;
    world.shard.config = Arc::new(config);
    world.join("", &[]);
    assert_eq!(world.beat(&heartbeat("c", 0)).unwrap_err().error, ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(world.kind().0, "classic");
}

#[test]
fn empty_group_keeps_its_offsets_when_it_changes_type() {
    let mut world = world();
    world.commit("g", "t", 5).unwrap();
    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 0)), (2, Some(vec![0, 1])));
    assert_eq!(world.commit("g", "t", 6), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    let token = world.token();
    let commit = CommitRequest { generation: 2, member_id: "c", ..commit_of("t", 6) };
    let commit = CommitRequest { unknown_group: ErrorCode::GROUP_ID_NOT_FOUND, ..commit };
    assert_eq!(world.run(|shard, cx| shard.commit("g", commit, token, cx)), Ok(Wait::No));
    assert_eq!(world.run(|shard, cx| shard.delete_group("g", token, cx)), Err(ErrorCode::NON_EMPTY_GROUP));
    world.epoch_and_assignment(&heartbeat("c", -1));
    assert_eq!((world.kind(), world.offset("g", "t")), (("consumer", "Empty"), 6));
    assert_eq!(world.join("", &[]).error, ErrorCode::NONE);
    assert_eq!((world.kind().0, world.offset("g", "t")), ("classic", 6));
}

#[test]
fn empty_consumer_group_without_offsets_expires() {
    let mut world = world();
    world.epoch_and_assignment(&heartbeat("c", 0));
    world.epoch_and_assignment(&heartbeat("c", -1));
    world.pass(600_000);
    assert!(world.shard.list().is_empty() && world.replayed().list().is_empty());
}

#[test]
fn classic_join_leaves_pattern_resolution_to_the_next_consumer_heartbeat() {
    let mut world = world();
    assert!(world.looks_up(&heartbeat("c", 0).with_subscribed_topic_regex(Some("a".into()))));
    // The next look-up must wait, and is due when the classic member joins.
    let other = heartbeat("d", 0).with_subscribed_topic_regex(Some("b".into()));
    assert!(!world.looks_up(&other));
    world.pass(10_001);
    assert_eq!(world.join("", &[]).error, ErrorCode::NONE);
    assert!(world.looks_up(&heartbeat("d", 3)));
}

/// The first heartbeat of the static member `i`.
fn static_join() -> ConsumerGroupHeartbeatRequest {
    heartbeat("c", 0).with_instance_id(Some("i".into()))
}

#[test]
fn classic_static_member_replaced_by_a_consumer_protocol_member_cannot_rejoin() {
    let mut world = world();
    world.join_as("", Some("i"), &[]);
    world.sync(1, &assignment(0, &[0, 1]));
    assert_eq!(world.epoch_and_assignment(&static_join()), (1, Some(vec![0, 1])));
    assert_eq!(world.join_as("m", Some("i"), &[]).error, ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(world.join_as("m", Some("i"), &[0, 1]).error, ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 1)), (1, None));
}

#[test]
fn a_static_member_that_returns_to_the_classic_protocol_keeps_its_partitions() {
    let mut world = world();
    let (epoch, _) = world.epoch_and_assignment(&static_join());
    let joined = world.join_as("", Some("i"), &[]);
    assert_eq!((joined.error, joined.generation), (ErrorCode::NONE, epoch));
    assert_eq!((&*joined.leader, joined.skip_assignment), ("m", true), "it looks for new partitions");
    assert_eq!(world.kind(), ("classic", "Stable"));
    assert_eq!(world.sync(epoch, &Bytes::new()).assignment, assignment(1, &[0, 1]));
}

/// The upgrade is triggered by a static member that restarts with the consumer protocol.
#[test]
fn group_upgrade_assigns_partitions_that_the_classic_leader_missed() {
    // The leader has not assigned yet, has not heard of a new partition, or knows an older topic of this
    // name.
    for assigned in [None, Some(vec![0]), Some(vec![2, 3])] {
        let mut world = world();
        world.join_as("", Some("i"), &[]);
        if let Some(assigned) = &assigned {
            world.sync(1, &assignment(0, assigned));
        }
        assert_eq!(world.epoch_and_assignment(&static_join()), (2, Some(vec![0, 1])), "{assigned:?}");
    }
}

#[test]
fn whitespace_around_a_group_config_value_is_ignored() {
    let setting = ConfigRecord {
        resource_type: resource_type::GROUP,
        resource_name: "g".into(),
        name: "consumer.heartbeat.interval.ms".into(),
        value: Some("7000 ".into()),
    };
    let mut delta = MetadataDelta::new(MetadataImage::empty());
    delta.replay(&Record::Config(setting)).unwrap();
    let mut world = World::new();
    world.shard.cluster = Arc::new(ClusterView::new(Arc::new(Topics(Arc::new(delta.after().clone())))));
    assert_eq!(world.beat(&heartbeat("c", 0)).unwrap().0.heartbeat_interval_ms, 7_000);
}

#[test]
fn members_that_expire_together_are_removed_one_at_a_time() {
    let mut world = world();
    for member in ["a", "b", "c"] {
        world.beat(&heartbeat(member, 0)).unwrap();
    }
    world.now += 45_000;
    for left in [2, 1, 0] {
        assert!(world.shard.next_timer_ms().is_some_and(|at| at <= world.now));
        world.run(|_, _| ());
        assert_eq!(world.shard.describe_consumer("g").unwrap().members.len(), left);
        assert_eq!(world.shard.uses("g", "t"), left > 0);
    }
}

/// A JoinGroup that offers these protocols, and subscribes to `t`.
fn offering(member_id: &str, new_member_id: &str, names: &[&str]) -> JoinRequest {
    let subscription = Bytes::from_static(&[0, 0, 0, 0, 0, 1, 0, 1, b't', 255, 255, 255, 255]);
    let protocols = names.iter().map(|name| (Arc::from(*name), subscription.clone())).collect();
    JoinRequest { protocols, ..join_of(member_id, new_member_id) }
}

impl World {
    fn send_join(&mut self, request: JoinRequest) -> Token {
        let token = self.token();
        self.run(|shard, cx| shard.join("g", request, token, cx));
        token
    }

    fn joined(&mut self, token: Token) -> JoinResponse {
        match self.responses.remove(&token) {
            Some(ShardResponse::Join(reply)) => reply,
            other => panic!("{other:?}"),
        }
    }

    /// Sends the SyncGroup that follows a JoinGroup response, and returns its error.
    fn sync_after(&mut self, joined: &JoinResponse) -> ErrorCode {
        let request = SyncRequest {
            protocol: joined.protocol.clone(),
            ..sync_of(&joined.member_id, joined.generation)
        };
        let token = self.token();
        self.run(|shard, cx| shard.sync("g", request, token, cx));
        match self.responses.remove(&token) {
            Some(ShardResponse::Sync(reply)) => reply.error,
            Some(ShardResponse::Done(Err(error))) => error,
            other => panic!("{other:?}"),
        }
    }

    fn fail_over(&mut self) {
        let end = self.log.high_watermark();
        self.shard = self.replayed();
        self.run(|shard, cx| shard.loaded(end, end, cx));
    }
}

#[test]
fn member_may_sync_with_the_protocol_that_the_group_selected_before_its_upgrade() {
    let mut world = world();
    let first = world.send_join(offering("", "m", &["range", "sticky"]));
    world.send_join(offering("", "n", &["sticky"]));
    world.pass(6_000);
    let joined = world.joined(first);
    assert_eq!(joined.protocol.as_deref(), Some("sticky"));

    world.beat(&heartbeat("c", 0)).unwrap();
    assert_eq!(world.sync_after(&joined), ErrorCode::REBALANCE_IN_PROGRESS);
    let wrong = JoinResponse { protocol: Some("other".into()), ..joined };
    assert_eq!(world.sync_after(&wrong), ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
}

#[test]
fn group_is_upgraded_while_a_joining_member_lacks_the_selected_protocol() {
    let mut world = world();
    world.send_join(offering("", "m", &["range", "sticky"]));
    world.pass(3_000);
    world.sync(1, &assignment(0, &[0, 1]));
    let parked = world.send_join(offering("", "n", &["sticky"]));

    assert_eq!(world.epoch_and_assignment(&heartbeat("c", 0)), (2, Some(vec![])));
    assert_eq!(world.joined(parked).error, ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(world.shard.describe_consumer("g").unwrap().members.len(), 3);
}

/// A consumer group with the static member `c`, and two classic members that prefer different protocols.
/// Returns the last JoinGroup response to `m`, which names a protocol that a downgrade does not select.
fn mixed_group() -> (World, JoinResponse) {
    let mut world = world_with(1);
    world.beat(&static_join()).unwrap();
    world.send_join(offering("", "m", &["range", "sticky"]));
    world.send_join(offering("", "n", &["sticky"]));
    world.beat(&heartbeat("c", 2)).unwrap();

    let again = world.send_join(offering("m", "", &["range", "sticky"]));
    let joined = world.joined(again);
    assert_eq!((joined.protocol.as_deref(), world.kind()), (Some("range"), ("consumer", "Stable")));
    (world, joined)
}

#[test]
fn member_that_joined_before_a_downgrade_is_told_to_join_again() {
    let (mut world, joined) = mixed_group();
    world.send_join(JoinRequest { instance_id: Some("i".into()), ..offering("", "s", &["sticky"]) });
    assert_eq!(world.kind(), ("classic", "Stable"));
    assert_eq!(world.sync_after(&joined), ErrorCode::REBALANCE_IN_PROGRESS);

    let again = world.send_join(offering("m", "", &["range", "sticky"]));
    let joined = world.joined(again);
    assert_eq!((joined.protocol.as_deref(), world.sync_after(&joined)), (Some("sticky"), ErrorCode::NONE));
}

#[test]
fn member_that_joined_before_the_last_consumer_left_is_told_to_join_again() {
    let (mut world, joined) = mixed_group();
    world.beat(&heartbeat("c", -1)).unwrap();
    assert_eq!(world.kind(), ("classic", "PreparingRebalance"));
    assert_eq!(world.sync_after(&joined), ErrorCode::REBALANCE_IN_PROGRESS);

    // A new coordinator knows only the selected protocol of each member.
    world.fail_over();
    assert_eq!(world.sync_after(&joined), ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn upgrade_takes_a_partition_from_its_second_owner() {
    let mut world = world();
    world.send_join(JoinRequest { instance_id: Some("i".into()), ..offering("", "m", &["range"]) });
    world.send_join(offering("", "n", &["range"]));
    world.pass(6_000);
    let assignments =
        HashMap::from([("m".into(), assignment(0, &[0])), ("n".into(), assignment(0, &[0, 1]))]);
    let token = world.token();
    world.run(|shard, cx| shard.sync("g", SyncRequest { assignments, ..sync_of("m", 1) }, token, cx));

    assert_eq!(world.epoch_and_assignment(&static_join()), (2, Some(vec![0])));
    let told = world.run(|shard, cx| shard.heartbeat("g", "n", None, 1, cx));
    assert_eq!(told, ErrorCode::REBALANCE_IN_PROGRESS);
}

/// A consumer group that may not be downgraded, whose only member `m` is classic. Returns its generation.
fn only_a_classic_member() -> (World, i32) {
    let mut world = world();
    let mut config = GroupConfig::clone(&world.shard.config);
    config.consumer.may_downgrade = false;
    world.shard.config = Arc::new(config);

    world.beat(&heartbeat("c", 0)).unwrap();
    world.join("", &[]);
    world.beat(&heartbeat("c", -1)).unwrap();
    let generation = world.join("m", &[]).generation;
    assert_eq!(world.sync(generation, &Bytes::new()).assignment, assignment(1, &[0, 1]));
    (world, generation)
}

#[test]
fn consumer_group_with_only_classic_members_notices_new_partitions() {
    let (mut world, generation) = only_a_classic_member();
    world.fail_over();
    assert_eq!([(); 2].map(|()| world.classic_beat(generation)), [ErrorCode::NONE; 2]);

    world.shard.cluster = world_with(3).shard.cluster;
    world.fail_over();
    world.classic_beat(generation);
    assert_eq!(world.classic_beat(generation), ErrorCode::REBALANCE_IN_PROGRESS);
    let generation = world.join("m", &[0, 1]).generation;
    assert_eq!(world.sync(generation, &Bytes::new()).assignment, assignment(1, &[0, 1, 2]));
}

#[test]
fn classic_member_of_a_consumer_group_keeps_its_session_timeout_after_a_failover() {
    let (mut world, _) = only_a_classic_member();
    world.fail_over();

    world.pass(9_999);
    assert_eq!(world.kind(), ("consumer", "Stable"));
    world.pass(1);
    assert_eq!(world.kind(), ("consumer", "Empty"));
}

#[test]
fn rebalancing_classic_group_is_described_without_assignments() {
    let mut world = world();
    let described = |world: &World| world.shard.describe("g").unwrap().members[0].assignment.clone();
    world.join("", &[]);
    world.sync(1, &assignment(0, &[0, 1]));
    assert_eq!(described(&world), assignment(0, &[0, 1]));

    world.send_join(offering("", "n", &["range"]));
    assert_eq!((world.kind().1, described(&world)), ("PreparingRebalance", Bytes::new()));
    world.join("m", &[]);
    assert_eq!((world.kind().1, described(&world)), ("CompletingRebalance", Bytes::new()));
}

#[test]
fn commit_that_does_not_fit_into_a_batch_gets_invalid_commit_offset_size() {
    let mut world = world();
    for error in [ErrorCode::MESSAGE_TOO_LARGE, ErrorCode::RECORD_LIST_TOO_LARGE] {
        world.log.fail.replace(Some(error));
        assert_eq!(world.commit("g", "t", 5), Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE));
    }
}

#[test]
fn static_member_that_restarts_without_a_rack_loses_its_old_one() {
    let mut world = world();
    let rack = |world: &World| world.shard.describe_consumer("g").unwrap().members[0].rack_id.clone();
    world.beat(&static_join().with_rack_id(Some("r".into()))).unwrap();
    world.beat(&heartbeat("c", 2)).unwrap();
    assert_eq!(rack(&world).as_deref(), Some("r"));

    world.beat(&heartbeat("c", -2).with_instance_id(Some("i".into()))).unwrap();
    world.beat(&static_join().with_member_id("d".into())).unwrap();
    assert_eq!(rack(&world), None);
}
