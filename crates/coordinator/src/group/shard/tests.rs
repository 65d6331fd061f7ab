//! Tests of a shard with a log in memory: the rules for commits, deletion and expiry, and random histories.

mod charges;
mod consumers;
mod costs;
mod deleted_topics;
mod readers;
mod streams;
mod transactions;

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use protocol::ErrorCode;

use crate::runtime::{Shard as _, ShardLog};

use metadata::image::MetadataImage;

use super::super::TopicLookup;
use super::super::classic::{JoinRequest, LeaveRequest, State, SyncRequest, Token};
use super::*;

/// A log that keeps all records. It can fail or delay the high watermark.
#[derive(Default)]
pub(in crate::group) struct FakeLog {
    records: RefCell<Vec<Entry>>,
    /// The producer of each transactional record, and whether a marker commits. By offset.
    transactional: RefCell<HashMap<i64, (i64, Option<bool>)>>,
    fail: RefCell<Option<ErrorCode>>,
    /// The high watermark. `None` means the end of the log.
    held_at: RefCell<Option<i64>>,
}

impl FakeLog {
    fn high_watermark(&self) -> i64 {
        self.held_at.borrow().unwrap_or(self.records.borrow().len() as i64)
    }
}

impl ShardLog for FakeLog {
    fn append(&self, _leader_epoch: i32, entries: &[Entry], _now: Now) -> Result<Appended, ErrorCode> {
        if let Some(error) = *self.fail.borrow() {
            return Err(error);
        }
        let base_offset = self.records.borrow().len() as i64;
        self.records.borrow_mut().extend_from_slice(entries);
        let end_offset = self.records.borrow().len() as i64;
        Ok(Appended { base_offset, end_offset, high_watermark: self.high_watermark() })
    }

    fn append_transactional(
        &self,
        leader_epoch: i32,
        batch: TransactionalBatch<'_>,
        now: Now,
    ) -> Result<Appended, ErrorCode> {
        let nothing = [Entry { key: Bytes::new(), value: None }];
        let (entries, by) = match batch {
            TransactionalBatch::Records(writer, entries) => (entries, (writer.producer_id, None)),
            TransactionalBatch::Marker(marker) => {
                (&nothing[..], (marker.producer_id, Some(marker.is_commit)))
            }
        };
        let appended = self.append(leader_epoch, entries, now)?;
        let offsets = appended.base_offset..appended.end_offset;
        self.transactional.borrow_mut().extend(offsets.map(|offset| (offset, by)));
        Ok(appended)
    }
}

fn stored<'a>(key: &'a [u8], value: Option<&'a [u8]>, offset: i64) -> StoredRecord<'a> {
    StoredRecord { key, value, offset, producer_id: None }
}

/// A cluster that does not change.
struct Topics(Arc<MetadataImage>);

impl TopicLookup for Topics {
    fn partition_count(&self, _: &str) -> Option<i32> {
        None
    }

    fn metadata(&self) -> Arc<MetadataImage> {
        self.0.clone()
    }
}

/// A shard with its log, its clock and the responses.
struct World {
    shard: Shard,
    log: FakeLog,
    now: i64,
    responses: HashMap<Token, ShardResponse>,
    next: u64,
}

impl World {
    fn new() -> Self {
        let config = GroupConfig { offsets_retention_ms: 3_600_000, ..GroupConfig::default() };
        let topics = Topics(Arc::new(MetadataImage::empty()));
        Self {
            shard: Shard::with_config(
                Arc::new(config),
                Arc::new(ClusterView::new(Arc::new(topics))),
                MemberMemory::new(usize::MAX),
            ),
            log: FakeLog::default(),
            now: 0,
            responses: HashMap::new(),
            next: 0,
        }
    }

    fn token(&mut self) -> Token {
        self.next += 1;
        Token(self.next)
    }

    fn run<R>(&mut self, event: impl FnOnce(&mut Shard, &mut Cx<'_>) -> R) -> R {
        let mut responses = Vec::new();
        let now = Now { monotonic_ms: self.now, wall_ms: 1_000_000_000 + self.now };
        let mut cx = Cx { now, leader_epoch: 0, log: &self.log, responses: &mut responses };
        let result = event(&mut self.shard, &mut cx);
        self.shard.advance_to(self.log.high_watermark(), &mut cx);
        for (token, response) in responses {
            assert!(self.responses.insert(token, response).is_none(), "{token:?} is answered twice");
        }
        for group in self.shard.groups.values() {
            group.check();
        }
        let (mut counted, mut listed) = (GroupCounts::new(), GroupCounts::new());
        self.shard.count(&mut counted);
        for group in self.shard.list() {
            *listed.entry((group.group_type, group.state)).or_default() += 1;
        }
        assert_eq!(counted, listed);
        result
    }

    fn pass(&mut self, ms: i64) {
        let end = self.now + ms;
        while let Some(at) = self.shard.next_timer_ms().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.run(|_, _| ());
        }
        self.now = end;
    }

    fn commit(&mut self, group: &str, topic: &str, offset: i64) -> Result<Wait, ErrorCode> {
        let token = self.token();
        self.run(|shard, cx| shard.commit(group, commit_of(topic, offset), token, cx))
    }

    fn offset(&self, group: &str, topic: &str) -> i64 {
        self.shard.offsets.get(group, topic, 0).map_or(-1, |committed| committed.offset)
    }

    /// A new shard that has read the records of the log.
    fn replayed(&self) -> Shard {
        let mut shard = Shard::with_config(
            self.shard.config.clone(),
            self.shard.cluster.clone(),
            MemberMemory::new(usize::MAX),
        );
        for (entry, offset) in self.log.records.borrow().iter().zip(0..) {
            let by = self.log.transactional.borrow().get(&offset).copied();
            let record = stored(&entry.key, entry.value.as_deref(), offset);
            match by {
                Some((producer_id, Some(commits))) => shard.replay_marker(producer_id, commits),
                by => {
                    let producer_id = by.map(|(id, _)| id);
                    shard.replay(StoredRecord { producer_id, ..record }).unwrap();
                }
            }
        }
        shard
    }

    fn reload_with_last_record_uncommitted(&mut self) {
        let end = self.log.high_watermark();
        self.shard = self.replayed();
        self.log.held_at.replace(Some(end - 1));
        self.run(|shard, cx| shard.loaded(end, end - 1, cx));
    }
}

fn commit_of(topic: &str, offset: i64) -> CommitRequest<'_> {
    CommitRequest {
        member_id: "",
        instance_id: None,
        generation: -1,
        unknown_group: ErrorCode::ILLEGAL_GENERATION,
        retention_ms: None,
        transaction: None,
        offsets: vec![PartitionCommit { topic, partition: 0, offset, leader_epoch: -1, metadata: "" }],
    }
}

fn join_of(member_id: &str, new_member_id: &str) -> JoinRequest {
    JoinRequest {
        member_id: member_id.into(),
        new_member_id: new_member_id.into(),
        instance_id: None,
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 20_000,
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), Bytes::from_static(&[0, 0, 0, 0, 0, 1, 0, 1, b't']))],
        requires_member_id: false,
        can_skip_assignment: true,
    }
}

fn sync_of(member_id: &str, generation: i32) -> SyncRequest {
    SyncRequest {
        member_id: member_id.into(),
        instance_id: None,
        generation,
        protocol_type: None,
        protocol: None,
        assignments: HashMap::from([(member_id.into(), Bytes::from_static(b"mine"))]),
    }
}

/// Makes `m` the only member of `g`. The group is stable, and `m` subscribes to `t`.
fn with_member() -> World {
    let mut world = World::new();
    let token = world.token();
    world.run(|shard, cx| shard.join("g", join_of("", "m"), token, cx));
    world.pass(3_000);
    world.run(|shard, cx| shard.sync("g", sync_of("m", 1), Token(99), cx));
    assert_eq!(world.shard.groups["g"].state(), State::Stable);
    world
}

#[test]
fn offset_commit_without_a_member_id_creates_an_empty_classic_group() {
    let mut world = World::new();
    assert_eq!(world.commit("g", "t", 5), Ok(Wait::No));
    assert_eq!(world.offset("g", "t"), 5);
    let listed = world.shard.list();
    assert_eq!((&*listed[0].protocol_type, listed[0].state, listed[0].group_type), ("", "Empty", "classic"));
    let member = CommitRequest { generation: 3, member_id: "m", ..commit_of("t", 6) };
    let rejected = world.run(|shard, cx| shard.commit("other", member, Token(50), cx));
    assert_eq!(rejected, Err(ErrorCode::ILLEGAL_GENERATION));
}

#[test]
fn commit_waits_for_the_high_watermark_until_its_timeout() {
    let mut world = World::new();
    world.log.held_at.replace(Some(0));
    assert_eq!(world.commit("g", "t", 5), Ok(Wait::Yes));
    assert_eq!(world.commit("g", "t", 6), Ok(Wait::Yes));
    assert_eq!(world.responses.len(), 0);
    world.log.held_at.replace(Some(1));
    world.run(|_, _| ());
    assert_eq!(world.responses[&Token(1)], ShardResponse::Done(Ok(())));
    assert!(!world.responses.contains_key(&Token(2)));
    world.pass(5_000);
    assert_eq!(world.responses[&Token(2)], ShardResponse::Done(Err(ErrorCode::REQUEST_TIMED_OUT)));
}

#[test]
fn a_failed_append_changes_nothing() {
    let mut world = World::new();
    world.log.fail.replace(Some(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(world.commit("g", "t", 5), Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    let token = world.token();
    world.run(|shard, cx| shard.join("g", join_of("", "m"), token, cx));
    let rejected = JoinResponse::error("".into(), ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(world.responses[&token], ShardResponse::Join(rejected));
    assert!(world.shard.list().is_empty() && world.shard.next_timer_ms().is_none());
}

#[test]
fn failed_assignment_write_fails_sync_group_and_starts_a_rebalance() {
    let mut world = World::new();
    world.run(|shard, cx| shard.join("g", join_of("", "m"), Token(50), cx));
    world.pass(3_000);
    world.log.fail.replace(Some(ErrorCode::KAFKA_STORAGE_ERROR));
    world.run(|shard, cx| shard.sync("g", sync_of("m", 1), Token(51), cx));
    assert_eq!(
        world.responses[&Token(51)],
        ShardResponse::Sync(SyncResponse::error(ErrorCode::NOT_COORDINATOR))
    );
    assert_eq!(world.shard.groups["g"].state(), State::PreparingRebalance);
}

#[test]
fn new_coordinator_returns_a_loaded_assignment_only_after_it_is_committed() {
    let mut world = with_member();
    world.reload_with_last_record_uncommitted();

    world.run(|shard, cx| shard.sync("g", sync_of("m", 1), Token(51), cx));
    assert!(!world.responses.contains_key(&Token(51)));

    world.log.held_at.replace(None);
    world.run(|_, _| ());
    assert_eq!(world.responses[&Token(51)], world.responses[&Token(99)]);
}

#[test]
fn new_coordinator_does_not_hold_back_a_sync_group_error() {
    let mut world = with_member();
    world.reload_with_last_record_uncommitted();

    world.run(|shard, cx| shard.sync("g", sync_of("m", 9), Token(51), cx));
    let rejected = SyncResponse::error(ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(world.responses[&Token(51)], ShardResponse::Sync(rejected));
}

#[test]
fn committed_assignment_does_not_wait_for_the_loaded_records_of_another_group() {
    let mut world = with_member();
    world.commit("other", "t", 5).unwrap();
    world.reload_with_last_record_uncommitted();

    world.run(|shard, cx| shard.sync("g", sync_of("m", 1), Token(51), cx));
    assert_eq!(world.responses[&Token(51)], world.responses[&Token(99)]);
}

#[test]
fn only_empty_groups_can_be_deleted() {
    let mut world = with_member();
    let delete = |world: &mut World, id: &str| world.run(|shard, cx| shard.delete_group(id, Token(77), cx));
    assert_eq!(delete(&mut world, "none"), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    assert_eq!(delete(&mut world, "g"), Err(ErrorCode::NON_EMPTY_GROUP));
    let leave = vec![LeaveRequest { member_id: "m".into(), instance_id: None }];
    world.run(|shard, cx| shard.leave("g", leave, cx));
    world.commit("g", "t", 5).unwrap();
    assert_eq!(delete(&mut world, "g"), Ok(Wait::No));
    assert!(world.shard.list().is_empty() && world.shard.offsets.is_empty());
    assert!(world.replayed().list().is_empty());
}

#[test]
fn offsets_of_subscribed_topics_cannot_be_deleted() {
    let mut world = with_member();
    let commit = CommitRequest { generation: 1, member_id: "m", ..commit_of("u", 5) };
    world.run(|shard, cx| shard.commit("g", commit, Token(50), cx)).unwrap();
    let partitions = [("t", 0), ("u", 0), ("v", 0)];
    let (codes, _) = world.run(|shard, cx| shard.delete_offsets("g", &partitions, Token(51), cx)).unwrap();
    assert_eq!(codes, [ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode::NONE, ErrorCode::NONE]);
    assert_eq!(world.offset("g", "u"), -1);
    let unknown = world.run(|shard, cx| shard.delete_offsets("none", &partitions, Token(52), cx));
    assert_eq!(unknown, Err(ErrorCode::GROUP_ID_NOT_FOUND));
}

#[test]
fn offsets_expire_unless_their_topic_is_subscribed() {
    let mut world = with_member();
    for topic in ["t", "u"] {
        let commit = CommitRequest { generation: 1, member_id: "m", ..commit_of(topic, 5) };
        world.run(|shard, cx| shard.commit("g", commit, Token(50), cx)).unwrap();
    }
    world.commit("simple", "t", 7).unwrap();
    let short = CommitRequest { retention_ms: Some(60_000), ..commit_of("v", 8) };
    world.run(|shard, cx| shard.commit("simple", short, Token(51), cx)).unwrap();
    let beat = |world: &mut World| {
        world.run(|shard, cx| shard.heartbeat("g", "m", None, 1, cx));
        world.pass(5_000);
    };
    (0..130).for_each(|_| beat(&mut world));
    assert_eq!((world.offset("simple", "v"), world.offset("simple", "t")), (-1, 7));
    (0..720).for_each(|_| beat(&mut world));
    // The topic that the member subscribes to keeps its offset. The other offset and the simple group expire.
    assert_eq!((world.offset("g", "t"), world.offset("g", "u")), (5, -1));
    assert_eq!(world.shard.list().len(), 1);
    // The member's session expires, which starts the retention time of its offset.
    world.pass(3_000_000);
    assert_eq!((world.offset("g", "t"), world.shard.list()[0].state), (5, "Empty"));
    world.pass(1_800_000);
    assert!(world.shard.list().is_empty() && world.shard.offsets.is_empty());
    assert_eq!(world.shard.next_timer_ms(), None, "an empty shard costs nothing");
}

/// A random step: the action, the client, and a value for the action.
type Step = (u8, u8, u8);

/// The group, the member id, the instance id and the generation.
type Known = (&'static str, Arc<str>, Option<Arc<str>>, i32);

/// Clients that remember the responses they got.
struct Clients {
    world: World,
    known: Vec<Known>,
    asked: BTreeSet<Token>,
    joins: HashMap<Token, (&'static str, Option<Arc<str>>)>,
    topic_offset: i64,
}

impl Clients {
    fn new() -> Self {
        let (known, asked, joins) = (Vec::new(), BTreeSet::new(), HashMap::new());
        Self { world: World::new(), known, asked, joins, topic_offset: 0 }
    }

    fn ask(&mut self) -> Token {
        let token = self.world.token();
        self.asked.insert(token);
        token
    }

    fn step(&mut self, (what, who, much): Step) {
        let group = ["g", "h"][usize::from(who % 2)];
        let chosen =
            (!self.known.is_empty()).then(|| self.known[usize::from(who) % self.known.len()].clone());
        match (what, chosen) {
            (0..=2, _) => {
                let token = self.ask();
                let instance = (what == 2).then(|| Arc::from(["A", "B"][usize::from(much % 2)]));
                let id = format!("m{}", token.0);
                let request = JoinRequest {
                    instance_id: instance.clone(),
                    requires_member_id: what == 0,
                    can_skip_assignment: much % 3 == 0,
                    ..join_of("", &id)
                };
                self.joins.insert(token, (group, instance));
                self.world.run(|shard, cx| shard.join(group, request, token, cx));
            }
            (3 | 4, Some((group, id, instance, _))) => {
                let token = self.ask();
                let mut request = JoinRequest { instance_id: instance.clone(), ..join_of(&id, "") };
                if much % 4 == 0 {
                    request.protocols.push(("other".into(), Bytes::new()));
                }
                self.joins.insert(token, (group, instance));
                self.world.run(|shard, cx| shard.join(group, request, token, cx));
            }
            (5 | 6, Some((group, id, instance, generation))) => {
                let token = self.ask();
                let request = SyncRequest { instance_id: instance, ..sync_of(&id, generation) };
                self.world.run(|shard, cx| shard.sync(group, request, token, cx));
            }
            (7, Some((group, id, instance, generation))) => {
                let beat = |shard: &mut Shard, cx: &mut Cx<'_>| {
                    shard.heartbeat(group, &id, instance.as_deref(), generation, cx)
                };
                self.world.run(beat);
            }
            (8, Some((group, id, instance, _))) => {
                let leave = vec![LeaveRequest { member_id: id, instance_id: instance }];
                self.world.run(|shard, cx| shard.leave(group, leave, cx));
            }
            (9, Some((group, id, instance, generation))) => {
                self.topic_offset += 1;
                let instance_id = instance.as_deref();
                let request = CommitRequest {
                    member_id: &id,
                    instance_id,
                    generation,
                    ..commit_of("t", self.topic_offset)
                };
                let token = self.world.token();
                let result = self.world.run(|shard, cx| shard.commit(group, request, token, cx));
                if result == Ok(Wait::Yes) {
                    self.asked.insert(token);
                }
            }
            (14, Some((group, ..))) => {
                for (_, id, instance, generation) in self.of_group(group) {
                    let token = self.ask();
                    let request = SyncRequest { instance_id: instance, ..sync_of(&id, generation) };
                    self.world.run(|shard, cx| shard.sync(group, request, token, cx));
                }
            }
            (15, Some((group, ..))) => {
                for (_, id, instance, _) in self.of_group(group) {
                    let token = self.ask();
                    let request = JoinRequest { instance_id: instance.clone(), ..join_of(&id, "") };
                    self.joins.insert(token, (group, instance));
                    self.world.run(|shard, cx| shard.join(group, request, token, cx));
                }
            }
            (10 | 11, _) => self.administer(what, group, much),
            (12 | 13, _) => {
                self.world.pass([100, 3_000, 3_000, 10_000, 20_000, 600_000][usize::from(much % 6)])
            }
            _ => {}
        }
        self.learn();
    }

    fn of_group(&self, group: &str) -> Vec<Known> {
        self.known.iter().filter(|known| known.0 == group).cloned().collect()
    }

    fn administer(&mut self, what: u8, group: &str, much: u8) {
        let token = self.world.token();
        let topic = ["t", "u"][usize::from(much % 2)];
        let wait = match much % 3 {
            0 => {
                self.topic_offset += 1;
                let request = commit_of(topic, self.topic_offset);
                self.world.run(|shard, cx| shard.commit(group, request, token, cx))
            }
            1 if what == 10 => self.world.run(|shard, cx| shard.delete_group(group, token, cx)),
            1 => {
                let gone = [(topic.into(), 0)];
                self.world.run(|shard, cx| shard.tombstone_offsets(group, &gone, cx)).map(|()| Wait::No)
            }
            _ => {
                let partitions = [(topic, 0)];
                self.world
                    .run(|shard, cx| shard.delete_offsets(group, &partitions, token, cx))
                    .map(|(_, wait)| wait)
            }
        };
        if wait == Ok(Wait::Yes) {
            self.asked.insert(token);
        }
    }

    fn learn(&mut self) {
        let mut responses: Vec<_> = std::mem::take(&mut self.world.responses).into_iter().collect();
        responses.sort_unstable_by_key(|(token, _)| *token);
        for (token, response) in responses {
            assert!(self.asked.remove(&token), "{token:?} was not asked, or is answered again");
            let ShardResponse::Join(reply) = response else { continue };
            let Some((group, instance)) = self.joins.remove(&token) else { continue };
            if reply.error != ErrorCode::NONE && reply.error != ErrorCode::MEMBER_ID_REQUIRED {
                continue;
            }
            if reply.error == ErrorCode::NONE && !reply.members.is_empty() {
                assert!(reply.members.iter().any(|member| member.member_id == reply.member_id));
            }
            self.known.retain(|(_, id, _, _)| *id != reply.member_id);
            self.known.push((group, reply.member_id, instance, reply.generation));
        }
    }
}

/// After it has read the log, the new shard has the same state as the shard that wrote the log.
fn compare(replayed: &Shard, shard: &Shard) {
    assert_eq!(replayed.offsets, shard.offsets);
    let ids = |shard: &Shard| shard.groups.keys().cloned().collect::<BTreeSet<_>>();
    assert_eq!(ids(replayed), ids(shard));
    for (id, group) in shard.groups.iter() {
        let (mut is, mut was) = (group.stored(), replayed.groups[id].stored());
        (is.current_state_timestamp, was.current_state_timestamp) = (0, 0);
        match group.state() {
            State::Stable | State::Empty => assert_eq!(is, was),
            State::PreparingRebalance | State::CompletingRebalance => {}
        }
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    // Joins, syncs and short pauses are frequent, so that groups also become stable.
    let what = prop_oneof![4 => 0u8..16, 1 => 0u8..3, 2 => Just(14), 1 => Just(15), 2 => Just(12)];
    prop::collection::vec((what, any::<u8>(), any::<u8>()), 0..120)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    /// Runs without log failures, and replays the log after every step.
    #[test]
    fn replaying_the_log_restores_the_state(steps in steps()) {
        let mut clients = Clients::new();
        for step in steps {
            clients.step(step);
            compare(&clients.world.replayed(), &clients.world.shard);
        }
    }

    /// The log fails and lags. Every request gets one response, and the offsets still match the log.
    #[test]
    fn every_request_gets_exactly_one_response_when_the_log_fails_or_lags(steps in steps(), faults in prop::collection::vec((0usize..120, 0u8..4), 0..20)) {
        let mut clients = Clients::new();
        for (at, step) in steps.into_iter().enumerate() {
            for (_, fault) in faults.iter().filter(|(when, _)| *when == at) {
                let log = &clients.world.log;
                match fault {
                    0 => drop(log.fail.replace(Some(ErrorCode::NOT_ENOUGH_REPLICAS))),
                    1 => drop(log.fail.replace(None)),
                    2 => drop(log.held_at.replace(Some(log.records.borrow().len() as i64))),
                    _ => drop(log.held_at.replace(None)),
                }
            }
            clients.step(step);
        }
        prop_assert_eq!(&clients.world.replayed().offsets, &clients.world.shard.offsets);
        let Clients { world, mut asked, .. } = clients;
        let mut responses = Vec::new();
        world.shard.unload(ErrorCode::NOT_COORDINATOR, &mut responses);
        for (token, _) in responses {
            prop_assert!(asked.remove(&token));
        }
        prop_assert!(asked.is_empty(), "never answered: {:?}", asked);
    }
}
