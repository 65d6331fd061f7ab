//! Streams groups in a shard: they keep the offsets of a classic group, lose silent members, and can be
//! deleted.

use protocol::internal_topics::offsets::Subtopology;
use protocol::messages::streams_group_heartbeat::Topology;
use protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::*;
use crate::group::modern::Rejected;
use crate::group::{ClientContext, IfMissing};

fn heartbeat(member_id: &str, member_epoch: i32) -> StreamsGroupHeartbeatRequest {
    let part = Subtopology { source_topics: vec!["t".into()], ..Default::default() };
    let topology = Topology { epoch: 0, subtopologies: vec![part] };
    StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        member_epoch,
        rebalance_timeout_ms: 1_000,
        topology: (member_epoch == 0).then_some(topology),
        ..Default::default()
    }
}

impl World {
    fn stream(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<StreamsGroupHeartbeatResponse, Rejected> {
        let token = self.token();
        let client = ClientContext::local("c");
        let beat =
            self.run(|shard, cx| shard.streams_heartbeat((request, client), IfMissing::GoOn, token, cx));
        beat.map(|(beat, _)| beat.response)
    }

    fn kinds(&self) -> Vec<(&'static str, &'static str)> {
        self.shard.list().iter().map(|group| (group.group_type, group.state)).collect()
    }
}

#[test]
fn empty_group_can_switch_between_the_classic_and_streams_types() {
    let mut world = World::new();
    world.commit("g", "t", 7).unwrap();
    assert_eq!(world.kinds(), [("classic", "Empty")]);
    assert_eq!(world.stream(&heartbeat("a", 3)).unwrap_err().error, ErrorCode::GROUP_ID_NOT_FOUND);
    world.stream(&heartbeat("a", 0)).unwrap();
    assert_eq!(world.kinds(), [("streams", "NotReady")], "the topic does not exist");
    assert_eq!(world.shard.offsets.partitions("g").len(), 1);
    let token = world.token();
    let rejected = world.run(|shard, cx| shard.delete_group("g", token, cx));
    assert_eq!(rejected, Err(ErrorCode::NON_EMPTY_GROUP));

    world.pass(45_000);
    assert_eq!(world.kinds(), [("streams", "Empty")], "the member was silent");
    let mut loaded = World::new();
    loaded.shard = world.replayed();
    assert_eq!((loaded.kinds(), loaded.shard.offsets.partitions("g").len()), (world.kinds(), 1));

    let token = loaded.token();
    loaded.run(|shard, cx| shard.join("g", join_of("", "m"), token, cx));
    assert_eq!(loaded.kinds()[0].0, "classic");
    let token = world.token();
    world.run(|shard, cx| shard.delete_group("g", token, cx)).unwrap();
    assert!(world.kinds().is_empty() && world.shard.offsets.is_empty());
}

#[test]
fn group_replaces_one_of_another_type_whose_tombstones_are_gone() {
    let mut world = World::new();
    let kinds_without_tombstones = |world: &World| {
        let mut loaded = World::new();
        loaded
            .log
            .records
            .borrow_mut()
            .extend(world.log.records.borrow().iter().filter(|e| e.value.is_some()).cloned());
        loaded.shard = loaded.replayed();
        loaded.kinds().into_iter().map(|(kind, _)| kind).collect::<Vec<_>>()
    };
    world.beat(&consumers::heartbeat("c", 0)).unwrap();
    world.beat(&consumers::heartbeat("c", -1)).unwrap();
    let token = world.token();
    world.run(|shard, cx| shard.delete_group("g", token, cx)).unwrap();

    world.stream(&heartbeat("a", 0)).unwrap();
    assert_eq!(kinds_without_tombstones(&world), ["streams"]);

    world.pass(45_000);
    let token = world.token();
    world.run(|shard, cx| shard.join("g", join_of("", "m"), token, cx));
    assert_eq!(kinds_without_tombstones(&world), ["classic"]);
}
