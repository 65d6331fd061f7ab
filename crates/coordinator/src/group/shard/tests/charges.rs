//! Member memory limits for each type of group: one group leaves room for others, and all charges are
//! released.

use protocol::internal_topics::offsets::{KeyValue, Subtopology};
use protocol::messages::streams_group_heartbeat::Topology;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, GroupId, ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest,
    TopicName,
};

use super::*;
use crate::group::{ClientContext, IfMissing};

#[derive(Clone, Copy, Debug)]
enum Kind {
    Classic,
    /// A classic member that gets its id, and never uses it.
    Pending,
    Consumer,
    Share,
    Streams,
}

fn world() -> World {
    let mut world = World::new();
    world.shard.charges = Charges::new(MemberMemory::new(1 << 20));
    world
}

/// The same client id on another connection.
fn client(port: u16) -> ClientContext<'static> {
    ClientContext { peer: ([127, 0, 0, 1], port).into(), ..ClientContext::local("c") }
}

fn consumer(group: &str, member: &str, topic: String) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(group.to_owned().into()))
        .with_member_id(member.to_owned().into())
        .with_rebalance_timeout_ms(1_000)
        .with_subscribed_topic_names(Some(vec![TopicName(topic.into())]))
}

impl World {
    /// Whether a new member of this size is admitted.
    fn admits(&mut self, kind: Kind, (group, port): (&str, u16), bytes: usize) -> bool {
        let (member, text, token) = (port.to_string(), "x".repeat(bytes), self.token());
        let error = self.run(|shard, cx| match kind {
            Kind::Classic | Kind::Pending => {
                let protocols = vec![("range".into(), text.into())];
                let requires_member_id = matches!(kind, Kind::Pending);
                let request = JoinRequest { protocols, requires_member_id, ..join_of("", &member) };
                shard.charge_and_join((group, client(port)), request, token, cx);
                None
            }
            Kind::Consumer => {
                shard.consumer_heartbeat(&consumer(group, &member, text), client(port), token, cx).err()
            }
            Kind::Share => {
                let request = ShareGroupHeartbeatRequest::default()
                    .with_group_id(GroupId(group.to_owned().into()))
                    .with_member_id(member.into())
                    .with_rack_id(Some(text.into()));
                shard.share_heartbeat(&request, client(port), token, cx).err()
            }
            Kind::Streams => {
                let part = Subtopology { source_topics: vec!["t".into()], ..Default::default() };
                let request = StreamsGroupHeartbeatRequest {
                    group_id: group.into(),
                    member_id: member,
                    topology: Some(Topology { epoch: 0, subtopologies: vec![part] }),
                    client_tags: Some(vec![KeyValue { key: "k".into(), value: text }]),
                    ..Default::default()
                };
                shard.streams_heartbeat((&request, client(port)), IfMissing::GoOn, token, cx).err()
            }
        });
        let error = match self.responses.get(&token) {
            Some(ShardResponse::Join(reply)) => Some(reply.error),
            _ => error.map(|rejection| rejection.error),
        };
        assert!(
            matches!(
                error,
                None | Some(ErrorCode::MEMBER_ID_REQUIRED | ErrorCode::COORDINATOR_NOT_AVAILABLE)
            ),
            "{error:?}"
        );
        error != Some(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }
}

/// This holds for every group type. The memory is freed when the members expire.
#[test]
fn large_group_leaves_memory_for_other_groups() {
    for kind in [Kind::Classic, Kind::Pending, Kind::Consumer, Kind::Share, Kind::Streams] {
        let mut world = world();
        let members = (0..50).filter(|port| world.admits(kind, ("big", *port), 30_000)).count();
        assert!((20..25).contains(&members), "{kind:?}: {members}");
        assert!(world.admits(kind, ("other", 100), 30_000), "{kind:?}");
        world.pass(3 * 3_600_000);
        assert!(world.shard.charges.is_empty(), "{kind:?}");
    }
}

#[test]
fn group_at_its_memory_limit_can_still_rebalance() {
    let mut world = world();
    let members = (0..50).filter(|port| world.admits(Kind::Classic, ("g", *port), 30_000)).count();
    world.pass(9_000);
    let sync = |world: &mut World, bytes: usize| {
        let assignments = HashMap::from([("0".into(), vec![0; bytes].into())]);
        let (request, token) = (SyncRequest { assignments, ..sync_of("0", 1) }, world.token());
        world.run(|shard, cx| shard.charge_and_sync(("g", client(0)), request, token, cx));
        matches!(&world.responses[&token], ShardResponse::Sync(reply) if reply.error == ErrorCode::NONE)
    };
    assert!(!sync(&mut world, 500_000) && sync(&mut world, 5_000));
    for port in 0..members as u16 {
        let protocols = vec![("range".into(), vec![1; 30_000].into())];
        let (request, token) = (JoinRequest { protocols, ..join_of(&port.to_string(), "") }, world.token());
        world.run(|shard, cx| shard.charge_and_join(("g", client(port)), request, token, cx));
    }
    let group = &world.shard.groups["g"];
    assert_eq!((group.generation, group.members.len()), (2, members));
}

/// The memory is freed when the member leaves.
#[test]
fn member_metadata_counts_against_the_memory_limit_across_heartbeats() {
    let mut world = world();
    let beat = |world: &mut World, request: &ConsumerGroupHeartbeatRequest| {
        let token = world.token();
        world.run(|shard, cx| shard.consumer_heartbeat(request, client(0), token, cx)).is_ok()
    };
    let large = "x".repeat(400_000);
    let first = consumer("g", "m", "t".into()).with_rack_id(Some(large.clone().into()));
    assert!(beat(&mut world, &first));
    assert!(!beat(&mut world, &consumer("g", "m", large).with_member_epoch(2)));
    assert!(beat(&mut world, &first.with_member_epoch(-1)));
    assert!(world.shard.charges.is_empty());
}

#[test]
fn group_at_its_memory_limit_can_still_store_its_assignment() {
    let mut world = world();
    assert!((0..50).filter(|port| world.admits(Kind::Classic, ("g", *port), 30_000)).count() < 50);
    world.pass(9_000);
    // As large as a member that was refused.
    let assignments = HashMap::from([("0".into(), vec![0; 40_000].into())]);
    let (request, token) = (SyncRequest { assignments, ..sync_of("0", 1) }, world.token());
    world.run(|shard, cx| shard.charge_and_sync(("g", client(0)), request, token, cx));
    let response = &world.responses[&token];
    assert!(matches!(response, ShardResponse::Sync(reply) if reply.error == ErrorCode::NONE), "{response:?}");
}

#[test]
fn replaced_static_member_releases_its_memory_at_once() {
    let mut world = world();
    // The group has room for a few of these members, and no session ends meanwhile.
    for life in 0..30 {
        let join = consumer("g", &format!("m{life}"), "x".repeat(100_000)).with_instance_id(Some("i".into()));
        for request in [join.clone(), join.with_member_epoch(-2)] {
            let token = world.token();
            let beat = world.run(|shard, cx| shard.consumer_heartbeat(&request, client(0), token, cx));
            assert_eq!(beat.err().map(|rejection| rejection.error), None, "life {life}");
        }
    }
}

#[test]
fn abandoned_joins_release_their_memory_after_the_session_timeout() {
    let mut world = world();
    let parked = (0..50).filter(|port| world.admits(Kind::Classic, ("g", *port), 30_000)).count();
    assert_eq!(world.responses.len(), 50 - parked, "only the refused joins have a response");
    world.pass(9_000);
    assert_eq!((world.responses.len(), world.shard.charges.is_empty()), (50, false));
    world.pass(10_000);
    assert!(world.shard.charges.is_empty() && world.shard.groups["g"].members.is_empty());
}
