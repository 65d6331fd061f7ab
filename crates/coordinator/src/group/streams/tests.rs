//! Streams groups with their log: what members get, and what is written.

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use protocol::ErrorCode;
use protocol::internal_topics::offsets::{StreamsTopicInfo, Subtopology, TaskIds, UserEndpoint};
use protocol::messages::StreamsGroupHeartbeatRequest;
use protocol::messages::streams_group_heartbeat::Topology;
use protocol::records::{PartitionRecord, Record, TopicRecord};
use uuid::Uuid;

use super::*;
use crate::group::modern::Rejected;
use crate::group::{ClientContext, Now};

mod histories;

const SETTINGS: Settings = Settings {
    assignment_interval_ms: 0,
    max_size: 3,
    session_timeout_ms: 45_000,
    heartbeat_interval_ms: 5_000,
    standby_replicas: 0,
    initial_delay_ms: 0,
    task_offset_interval_ms: 60_000,
};
const CLIENT: ClientContext<'_> = ClientContext::local("c");
const CHANGELOG: &str = "app-store-changelog";
const REPARTITION: &str = "app-store-repartition";

/// A group that counts the words of the topic `words`.
struct World {
    group: StreamsGroup,
    log: Vec<OffsetsRecord>,
    image: MetadataImage,
    settings: Settings,
    now_ms: i64,
    /// The tasks that each member has.
    owned: HashMap<&'static str, [Vec<TaskIds>; 3]>,
}

impl World {
    fn new() -> Self {
        let (group, log) = (StreamsGroup::new("g".into()), Vec::new());
        let (image, settings) = (MetadataImage::empty(), SETTINGS);
        Self { group, log, image, settings, now_ms: 0, owned: HashMap::new() }
    }

    /// A group whose topics exist, with `partitions` partitions each.
    fn ready(partitions: i32) -> Self {
        let mut world = Self::new();
        ["words", CHANGELOG, REPARTITION].into_iter().for_each(|topic| world.create(topic, partitions));
        world
    }

    fn create(&mut self, topic: &str, partitions: i32) {
        let topic_id = Uuid::from_u128(topic.len() as u128);
        let mut delta = MetadataDelta::new(self.image.clone());
        delta.replay(&Record::Topic(TopicRecord { name: topic.into(), topic_id })).unwrap();
        for partition_id in 0..partitions {
            let (replicas, isr) = (vec![1], vec![1]);
            let partition =
                PartitionRecord { partition_id, topic_id, replicas, isr, leader: 1, ..Default::default() };
            delta.replay(&Record::Partition(partition)).unwrap();
        }
        self.image = delta.after().clone();
        self.image.provenance.last_offset += 1;
    }

    fn beat(&mut self, member: &'static str, epoch: i32) -> Result<Heartbeat, Rejected> {
        self.send(member, StreamsGroupHeartbeatRequest { member_epoch: epoch, ..Default::default() })
    }

    /// Sends a heartbeat with the usual fields filled in, and applies its records.
    fn send(
        &mut self,
        member: &'static str,
        request: StreamsGroupHeartbeatRequest,
    ) -> Result<Heartbeat, Rejected> {
        let joins = request.member_epoch == 0;
        let owned =
            if joins { Default::default() } else { self.owned.get(member).cloned().unwrap_or_default() };
        let [active, standby, warmup] = owned.map(Some);
        let request = StreamsGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: member.into(),
            rebalance_timeout_ms: if joins { 1_000 } else { -1 },
            topology: joins.then(|| request.topology.clone().unwrap_or_else(topology)),
            active_tasks: active,
            standby_tasks: standby,
            warmup_tasks: warmup,
            process_id: joins
                .then(|| request.process_id.clone().unwrap_or_else(|| format!("process-{member}"))),
            ..request
        };
        let now = Now { monotonic_ms: self.now_ms, wall_ms: self.now_ms };
        let topics_changed = self.image.provenance.last_offset;
        let metadata = &self.image;
        let view = View { now, metadata, topics_changed, topics_created: 0, settings: &self.settings };
        let Change { records, soft, response: outcome, .. } =
            self.group.heartbeat(&request, CLIENT, &view)?;
        self.apply(records);
        self.group.record(soft);
        let response = &outcome.response;
        if let (Some(active), Some(standby)) = (&response.active_tasks, &response.standby_tasks) {
            self.owned.insert(member, [active.clone(), standby.clone(), Vec::new()]);
        }
        Ok(outcome)
    }

    fn apply(&mut self, records: Vec<OffsetsRecord>) {
        for record in records {
            // Every record must survive encoding and decoding.
            let mut bytes = [bytes::BytesMut::new(), bytes::BytesMut::new()];
            record.encode_key(&mut bytes[0]).unwrap();
            record.encode_value(record.value_version(), &mut bytes[1]).unwrap();
            let value = (!record.is_tombstone()).then_some(&bytes[1][..]);
            assert_eq!(OffsetsRecord::decode(&bytes[0], value).unwrap(), record);
            self.log.push(record.clone());
            self.group.apply(record);
        }
    }

    /// Sends heartbeats from all members until the group is stable.
    fn stabilize(&mut self, members: &[&'static str]) {
        for _ in 0..5 {
            for member in members {
                let epoch = self.group.members[*member].current.epoch;
                self.beat(member, epoch).unwrap();
                self.nobody_shares_a_task();
            }
        }
        assert_eq!(self.group.state(), "Stable");
    }

    fn nobody_shares_a_task(&self) {
        let mut seen = std::collections::BTreeSet::new();
        let active = self.owned.values().flat_map(|tasks| &tasks[0]);
        for (task, partition) in
            active.flat_map(|ids| ids.partitions.iter().map(|p| (&ids.subtopology_id, *p)))
        {
            assert!(seen.insert((task, partition)), "two members run {task}_{partition}");
        }
    }

    fn count(&self, member: &str, role: Role) -> usize {
        self.group.members[member].current.assigned.of(role).len()
    }
}

/// Reads `words`, writes them by word into another topic, and counts them.
fn topology() -> Topology {
    let topic = |name: &str| StreamsTopicInfo { name: name.into(), ..Default::default() };
    let read = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["words".into()],
        repartition_sink_topics: vec![REPARTITION.into()],
        ..Default::default()
    };
    let count = Subtopology {
        subtopology_id: "1".into(),
        repartition_source_topics: vec![topic(REPARTITION)],
        state_changelog_topics: vec![topic(CHANGELOG)],
        ..Default::default()
    };
    Topology { epoch: 0, subtopologies: vec![count, read] }
}

fn statuses(beat: &Heartbeat) -> Vec<i8> {
    beat.response.status.iter().flatten().map(|status| status.status_code).collect()
}

#[test]
fn no_task_is_assigned_until_all_topics_exist() {
    let mut world = World::new();
    let first = world.beat("a", 0).unwrap();
    assert_eq!((statuses(&first), first.response.member_epoch), (vec![1], 2), "`words` is missing");
    assert!(first.missing.is_empty());

    world.create("words", 4);
    let second = world.beat("a", 2).unwrap();
    assert_eq!(statuses(&second), [3]);
    let missing: Vec<_> =
        second.missing.iter().map(|topic| (topic.name.as_str(), topic.partitions)).collect();
    assert_eq!(missing, [(CHANGELOG, 4), (REPARTITION, 4)]);
    assert_eq!((world.count("a", Role::Active), world.group.state()), (0, "NotReady"));

    world.create(REPARTITION, 4);
    world.create(CHANGELOG, 4);
    let third = world.beat("a", second.response.member_epoch).unwrap();
    assert_eq!((statuses(&third), world.count("a", Role::Active)), (vec![], 8));
    let records = world.log.len();
    world.beat("a", third.response.member_epoch).unwrap();
    assert_eq!(world.log.len(), records, "there is nothing new");
}

#[test]
fn internal_topic_with_a_wrong_partition_count_is_reported() {
    let mut world = World::new();
    world.create("words", 3);
    world.create(REPARTITION, 5);
    assert_eq!(statuses(&world.beat("a", 0).unwrap()), [2]);
}

#[test]
fn tasks_are_rebalanced_when_members_join_and_leave() {
    let mut world = World::ready(3);
    world.beat("a", 0).unwrap();
    assert_eq!(world.count("a", Role::Active), 6);
    let joined = world.beat("b", 0).unwrap();
    assert_eq!(joined.response.active_tasks, Some(Vec::new()), "`a` has them all");
    world.stabilize(&["a", "b"]);
    assert_eq!((world.count("a", Role::Active), world.count("b", Role::Active)), (3, 3));
    world.beat("c", 0).unwrap();
    world.stabilize(&["b", "c", "a"]);
    assert_eq!(world.beat("d", 0).unwrap_err().error, ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(world.beat("a", 99).unwrap_err().error, ErrorCode::FENCED_MEMBER_EPOCH);
    assert!(world.beat("a", 0).unwrap().response.active_tasks.is_some(), "it joins again");

    world.beat("b", -1).unwrap();
    world.owned.remove("b");
    assert_eq!(world.beat("b", 3).unwrap_err().error, ErrorCode::UNKNOWN_MEMBER_ID);
    let change = world.group.expired("c").unwrap();
    world.apply(change.records);
    world.owned.remove("c");
    world.stabilize(&["a"]);
    assert_eq!(world.count("a", Role::Active), 6);
    assert!(world.group.expired("c").is_none());
}

#[test]
fn standby_tasks_are_placed_in_other_processes() {
    let mut world = World::ready(2);
    for (member, process) in [("a", "one"), ("b", "one"), ("c", "two")] {
        let process_id = Some(process.to_owned());
        world.send(member, StreamsGroupHeartbeatRequest { process_id, ..Default::default() }).unwrap();
    }
    world.stabilize(&["a", "b", "c"]);
    assert!(["a", "b", "c"].iter().all(|member| world.count(member, Role::Standby) == 0));
    world.settings.standby_replicas = 1;
    world.stabilize(&["a", "b", "c"]);
    let copies: usize = ["a", "b", "c"].iter().map(|member| world.count(member, Role::Standby)).sum();
    assert_eq!(copies, 2, "only the counts have a state");
    for task in world.group.members["c"].current.assigned.of(Role::Standby) {
        assert!(!world.group.members["c"].current.assigned.of(Role::Active).contains(task));
    }
}

/// The commit is rejected if it includes a task that was assigned after that epoch.
#[test]
fn member_can_commit_with_an_old_epoch_for_tasks_it_already_owned() {
    let mut world = World::ready(2);
    world.beat("a", 0).unwrap();
    world.beat("b", 0).unwrap();
    world.stabilize(&["a", "b"]);
    let epoch = world.group.members["a"].current.epoch;
    let has = |partition| {
        world.group.members["a"].current.assigned.of(Role::Active).contains(&("0".into(), partition))
    };
    let (own, other) = if has(0) { (0, 1) } else { (1, 0) };
    let commit = |epoch, partition| {
        let by = Committer { member_id: "a", epoch, knows_epochs: true };
        world.group.check_commit(by, [("words", partition)].into_iter())
    };
    assert_eq!(commit(epoch, other), Ok(()), "as in Kafka, the epoch is enough");
    assert_eq!((commit(2, own), commit(2, other)), (Ok(()), Err(ErrorCode::STALE_MEMBER_EPOCH)));
    assert_eq!(commit(epoch + 1, own), Err(ErrorCode::STALE_MEMBER_EPOCH));
    assert_eq!(commit(1, own), Err(ErrorCode::STALE_MEMBER_EPOCH), "nobody had it");
    assert!(world.group.is_subscribed_to("words") && !world.group.is_subscribed_to("others"));
}

#[test]
fn shutdown_request_reaches_all_members_until_the_group_is_empty() {
    let mut world = World::ready(1);
    world.beat("a", 0).unwrap();
    world.beat("b", 0).unwrap();
    let stop =
        StreamsGroupHeartbeatRequest { member_epoch: -1, shutdown_application: true, ..Default::default() };
    world.send("b", stop).unwrap();
    let epoch = world.group.members["a"].current.epoch;
    assert_eq!(statuses(&world.beat("a", epoch).unwrap()), [4]);
    world.beat("a", -1).unwrap();
    assert_eq!(statuses(&world.beat("a", 0).unwrap()), [0; 0], "the group was empty");
}

#[test]
fn changed_or_invalid_topologies_are_rejected() {
    let mut world = World::ready(1);
    world.beat("a", 0).unwrap();
    let mut other = topology();
    other.subtopologies[0].subtopology_id = "2".into();
    let mut send = |topology: Topology| {
        let topology = Some(topology);
        world
            .send("b", StreamsGroupHeartbeatRequest { topology, ..Default::default() })
            .err()
            .map(|e| e.error)
    };
    assert_eq!(send(Topology { epoch: 1, ..other.clone() }), Some(ErrorCode::INVALID_REQUEST));
    assert_eq!(send(other), Some(ErrorCode::STREAMS_INVALID_TOPOLOGY_EPOCH));
    let mut endless = topology();
    endless.subtopologies[0].repartition_source_topics[0].name = "nobody-writes-this".into();
    let mut first = World::ready(1);
    let request = StreamsGroupHeartbeatRequest { topology: Some(endless), ..Default::default() };
    assert_eq!(first.send("a", request).unwrap_err().error, ErrorCode::STREAMS_INVALID_TOPOLOGY);
}

/// This takes minutes if each round looks at all subtopologies.
#[test]
fn partition_count_propagates_through_a_long_repartition_chain() {
    const LINKS: usize = 9_000;
    let link = |at: usize| Subtopology {
        subtopology_id: format!("{:04}", LINKS - at),
        source_topics: (at == 0).then(|| "words".to_owned()).into_iter().collect(),
        repartition_source_topics: (at > 0)
            .then(|| StreamsTopicInfo { name: format!("link-{at}"), ..Default::default() })
            .into_iter()
            .collect(),
        repartition_sink_topics: vec![format!("link-{}", at + 1)],
        ..Default::default()
    };
    let topology = Some(Topology { epoch: 0, subtopologies: (0..LINKS).map(link).collect() });
    let request = StreamsGroupHeartbeatRequest { topology, ..Default::default() };
    let missing = World::ready(3).send("a", request).unwrap().missing;
    assert!(missing.len() == LINKS - 1 && missing.iter().all(|topic| topic.partitions == 3));
}

#[test]
fn topologies_above_the_size_limits_are_rejected() {
    for (parts, id_length, partitions) in [(2_000, 4, 100), (10_001, 5, 1), (1, 256, 1)] {
        let part = |at: usize| Subtopology {
            subtopology_id: format!("{at:0id_length$}"),
            source_topics: vec!["words".into()],
            ..Default::default()
        };
        let topology = Some(Topology { epoch: 0, subtopologies: (0..parts).map(part).collect() });
        let request = StreamsGroupHeartbeatRequest { topology, ..Default::default() };
        let rejected = World::ready(partitions).send("a", request).err().map(|rejected| rejected.error);
        assert_eq!(rejected, Some(ErrorCode::STREAMS_INVALID_TOPOLOGY));
    }
}

#[test]
fn endpoint_information_is_sent_only_to_members_with_an_outdated_endpoint_epoch() {
    let mut world = World::ready(2);
    let endpoint = UserEndpoint { host: "here".into(), port: 80 };
    let request = StreamsGroupHeartbeatRequest {
        user_endpoint: Some(endpoint.clone()),
        endpoint_information_epoch: -1,
        ..Default::default()
    };
    let first = world.send("a", request).unwrap().response;
    let endpoints = first.partitions_by_user_endpoint.unwrap();
    assert_eq!((endpoints.len(), &endpoints[0].user_endpoint), (1, &endpoint));
    let topics: Vec<_> =
        endpoints[0].active_partitions.iter().map(|p| (p.topic.as_str(), p.partitions.len())).collect();
    assert_eq!(topics, [("words", 2), (REPARTITION, 2)]);
    let again = StreamsGroupHeartbeatRequest {
        member_epoch: first.member_epoch,
        endpoint_information_epoch: first.endpoint_information_epoch,
        ..Default::default()
    };
    assert_eq!(world.send("a", again).unwrap().response.partitions_by_user_endpoint, None);
}

#[test]
fn static_member_keeps_its_tasks_under_a_new_member_id() {
    let mut world = World::ready(2);
    let send = |world: &mut World, member, member_epoch| {
        let instance_id = Some("i".to_owned());
        // The process keeps its id in the directory of its state.
        let process_id = Some("process-a".to_owned());
        let request =
            StreamsGroupHeartbeatRequest { instance_id, member_epoch, process_id, ..Default::default() };
        world.send(member, request).map(|beat| beat.response.member_epoch).map_err(|rejected| rejected.error)
    };
    let epoch = send(&mut world, "a", 0).unwrap();
    world.beat("b", 0).unwrap();
    assert_eq!(send(&mut world, "c", 0), Err(ErrorCode::UNRELEASED_INSTANCE_ID));
    assert_eq!(send(&mut world, "a", epoch), Ok(epoch));
    assert_eq!(send(&mut world, "a", -2), Ok(-2));
    world.owned.remove("a");
    let others = world.group.members["b"].current.epoch;
    world.beat("b", others).unwrap();
    assert_eq!(world.count("b", Role::Active), 2, "the other two wait");
    send(&mut world, "c", 0).unwrap();
    assert_eq!(send(&mut world, "a", epoch), Err(ErrorCode::FENCED_INSTANCE_ID));
    world.stabilize(&["b", "c"]);
    assert_eq!((world.count("b", Role::Active), world.count("c", Role::Active)), (2, 2));
}

#[test]
fn replaying_the_log_restores_the_group() {
    let mut world = World::ready(3);
    world.settings.standby_replicas = 1;
    world.beat("a", 0).unwrap();
    world.beat("b", 0).unwrap();
    world.stabilize(&["a", "b"]);
    let mut loaded = StreamsGroup::new("g".into());
    for record in &world.log {
        assert_eq!(loaded.apply(record.clone()), Applied::Exists);
    }
    loaded.record(world.group.soft.clone());
    assert_eq!(loaded, world.group);
    loaded.record(SoftState::default());
    assert_eq!(loaded.state(), "Stable", "before the first heartbeat");
    world.group = loaded;
    let records = world.log.len();
    world.stabilize(&["a", "b"]);
    assert_eq!(world.log.len(), records, "nothing moves");
    let last = world.group.tombstones().into_iter().map(|record| world.group.apply(record)).last();
    assert_eq!(last, Some(Applied::IsGone));
}

#[test]
fn new_group_assigns_no_tasks_during_the_initial_rebalance_delay() {
    let mut world = World::ready(4);
    world.settings.initial_delay_ms = 3_000;
    let codes = |beat: &Heartbeat| -> Vec<i8> {
        beat.response.status.iter().flatten().map(|status| status.status_code).collect()
    };
    let tasks =
        |world: &World, member| world.owned[member][0].iter().map(|ids| ids.partitions.len()).sum::<usize>();
    let first = world.beat("a", 0).unwrap();
    assert_eq!((first.response.member_epoch, codes(&first)), (1, vec![5]));
    world.now_ms = 2_999;
    assert_eq!(world.beat("b", 0).unwrap().response.member_epoch, 1);
    assert_eq!((world.group.state(), tasks(&world, "a"), tasks(&world, "b")), ("Assigning", 0, 0));
    world.now_ms = 3_000;
    let next = world.beat("a", 1).unwrap();
    assert!(next.response.member_epoch > 1 && codes(&next).is_empty());
    world.stabilize(&["a", "b"]);
    assert_eq!(tasks(&world, "a"), tasks(&world, "b"), "nobody had to give up a task");
    // A later member does not wait.
    assert!(codes(&world.beat("c", 0).unwrap()).is_empty());
}

#[test]
fn order_within_copartition_groups_does_not_change_a_topology() {
    let mut world = World::ready(1);
    for (member, indexes) in [("a", [0, 1]), ("b", [1, 0])] {
        let mut topology = topology();
        let read = &mut topology.subtopologies[1];
        read.source_topics.push("more-words".into());
        read.copartition_groups.resize_with(1, Default::default);
        read.copartition_groups[0].source_topics = indexes.into();

        let request = StreamsGroupHeartbeatRequest { topology: Some(topology), ..Default::default() };
        assert_eq!(world.send(member, request).err(), None);
    }
}

#[test]
fn member_that_joins_without_a_rack_loses_its_old_one() {
    let mut world = World::ready(1);
    world
        .send("a", StreamsGroupHeartbeatRequest { rack_id: Some("r".into()), ..Default::default() })
        .unwrap();
    world.beat("a", 2).unwrap();
    assert_eq!(world.group.members["a"].metadata.rack_id.as_deref(), Some("r"));

    world.beat("a", 0).unwrap();
    assert_eq!(world.group.members["a"].metadata.rack_id, None);
}

#[test]
fn member_is_described_with_the_tasks_that_it_has_yet_to_revoke() {
    let mut world = World::ready(2);
    world.beat("a", 0).unwrap();
    world.beat("b", 0).unwrap();
    world.beat("a", 2).unwrap();
    assert_eq!(world.count("a", Role::Active), 2);

    let described = world.group.describe();
    let tasks = described.members[0].assignment.active_tasks.iter();
    assert_eq!(tasks.map(|ids| ids.partitions.len()).sum::<usize>(), 4);
}
