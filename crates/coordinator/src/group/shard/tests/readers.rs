//! Thousands of rebalances of groups whose members speak the classic protocol, the newer one, or both.
//! Responses are lost, clients die, pause and come back, and the coordinator moves to another broker.
//!
//! Classic members have either an eager assignor or a cooperative one. The leader's assignment is that of a
//! simple sticky assignor.
//!
//! Invariant, checked after every event: a partition has at most one reader among the members of the group.
//!
//! When the faults end, every partition has exactly one reader.

use protocol::guard::{self, Embedded};
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment, ConsumerProtocolSubscription, GroupId,
    TopicName,
};
use raft::rng::Rng;

use super::consumers::{TOPIC, world_with};
use super::*;
use crate::group::ClientContext;
use crate::group::classic::{JoinMember, JoinResponse, SyncResponse};

const PARTITIONS: i32 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Classic: gives up everything before it joins.
    Eager,
    /// Classic: goes on reading, and gives up only what it must.
    Cooperative,
    /// KIP-848.
    Newer,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Idle,
    Joining(Token),
    Syncing(Token),
}

#[derive(Clone, Debug)]
struct Client {
    kind: Kind,
    /// Empty until a classic member has an id.
    id: Arc<str>,
    /// The generation or the member epoch. -1 without one.
    epoch: i32,
    reads: BTreeSet<i32>,
    phase: Phase,
    /// A classic member must rejoin. A KIP-848 member must report its owned partitions.
    needs_update: bool,
    is_cut_off: bool,
}

impl Client {
    fn new(kind: Kind, number: usize) -> Self {
        let id = if kind == Kind::Newer { format!("new-{number}").into() } else { "".into() };
        let (epoch, reads, phase) = (-1, BTreeSet::new(), Phase::Idle);
        Self { kind, id, epoch, reads, phase, needs_update: true, is_cut_off: false }
    }

    /// The client takes its next step. If the response does not arrive, it does the same again later.
    fn step(&mut self, world: &mut World, arrives: bool) {
        if self.kind == Kind::Newer {
            return self.beat(world, arrives);
        }
        match self.phase {
            Phase::Idle if self.needs_update => self.join(world),
            Phase::Idle => {
                let (id, epoch) = (self.id.clone(), self.epoch);
                let error = world.run(|shard, cx| shard.heartbeat("g", &id, None, epoch, cx));
                if arrives {
                    self.failed(error);
                }
            }
            Phase::Joining(token) | Phase::Syncing(token) => {
                let Some(response) = world.responses.remove(&token) else { return };
                self.phase = Phase::Idle;
                match response {
                    _ if !arrives => self.needs_update = true,
                    ShardResponse::Join(reply) => self.joined(world, &reply),
                    ShardResponse::Sync(reply) => self.synced(&reply),
                    ShardResponse::Done(Err(error)) => self.failed(error),
                    other => panic!("{other:?}"),
                }
            }
        }
    }

    fn join(&mut self, world: &mut World) {
        if self.kind == Kind::Eager {
            self.reads.clear();
        }
        let token = world.token();
        let name = if self.kind == Kind::Eager { "range" } else { "cooperative-sticky" };
        let request = JoinRequest {
            protocols: vec![(name.into(), subscription(&self.reads, self.epoch))],
            requires_member_id: true,
            ..join_of(&self.id, &format!("old-{}", token.0))
        };
        self.phase = Phase::Joining(token);
        world.run(|shard, cx| shard.join("g", request, token, cx));
    }

    fn joined(&mut self, world: &mut World, reply: &JoinResponse) {
        match reply.error {
            ErrorCode::MEMBER_ID_REQUIRED => self.id = reply.member_id.clone(),
            ErrorCode::NONE => {
                (self.id, self.epoch) = (reply.member_id.clone(), reply.generation);
                let is_leader = reply.leader == reply.member_id;
                let assignments = if is_leader { assign(&reply.members) } else { HashMap::new() };
                let request = SyncRequest { assignments, ..sync_of(&self.id, self.epoch) };
                let token = world.token();
                self.phase = Phase::Syncing(token);
                world.run(|shard, cx| shard.sync("g", request, token, cx));
            }
            error => self.failed(error),
        }
    }

    fn synced(&mut self, reply: &SyncResponse) {
        if reply.error != ErrorCode::NONE {
            return self.failed(reply.error);
        }
        let assigned = if reply.assignment.is_empty() {
            BTreeSet::new()
        } else {
            let assignment: ConsumerProtocolAssignment =
                guard::decode_embedded(Embedded::ConsumerAssignment, reply.assignment.clone()).unwrap();
            assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
        };
        // A member that has given up partitions joins again, so that others get them.
        self.needs_update = !self.reads.is_subset(&assigned);
        self.reads = assigned;
    }

    fn failed(&mut self, error: ErrorCode) {
        match error {
            ErrorCode::NONE => return,
            ErrorCode::UNKNOWN_MEMBER_ID => (self.id, self.epoch) = ("".into(), -1),
            ErrorCode::ILLEGAL_GENERATION => self.epoch = -1,
            ErrorCode::REBALANCE_IN_PROGRESS => {}
            error => panic!("{error:?}"),
        }
        self.needs_update = true;
        if self.epoch == -1 {
            self.reads.clear();
        }
    }

    /// ConsumerGroupHeartbeat.
    fn beat(&mut self, world: &mut World, arrives: bool) {
        let epoch = self.epoch.max(0);
        let mut request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId("g".into()))
            .with_member_id((*self.id).to_owned().into())
            .with_member_epoch(epoch)
            .with_rebalance_timeout_ms(-1)
            .with_subscribed_topic_names(None)
            .with_topic_partitions(None);
        if self.needs_update || epoch == 0 {
            let owned = TopicPartitions::default()
                .with_topic_id(TOPIC)
                .with_partitions(self.reads.iter().copied().collect());
            request = request
                .with_rebalance_timeout_ms(30_000)
                .with_subscribed_topic_names(Some(vec![TopicName("t".into())]))
                .with_topic_partitions(Some(if self.reads.is_empty() { Vec::new() } else { vec![owned] }));
        }
        let token = world.token();
        let client = ClientContext::local("c");
        let beat = world.run(|shard, cx| shard.consumer_heartbeat(&request, client, token, cx));
        if !arrives {
            self.needs_update = true;
            return;
        }
        match beat.map(|(beat, _)| beat.response) {
            Ok(response) => {
                self.epoch = response.member_epoch;
                self.needs_update = false;
                if let Some(assignment) = response.assignment {
                    let assigned = assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions);
                    let assigned: BTreeSet<i32> = assigned.collect();
                    self.needs_update = assigned != self.reads;
                    self.reads = assigned;
                }
            }
            Err(rejection) => {
                let expected = [ErrorCode::FENCED_MEMBER_EPOCH, ErrorCode::UNKNOWN_MEMBER_ID];
                // The group is a classic one again.
                let has_moved = rejection.error == ErrorCode::GROUP_ID_NOT_FOUND;
                assert!(has_moved || expected.contains(&rejection.error), "{rejection:?}");
                (self.epoch, self.needs_update) = (-1, true);
                self.reads.clear();
            }
        }
    }

    /// The client leaves the group cleanly.
    fn leave(&self, world: &mut World) {
        if self.kind == Kind::Newer {
            let request = ConsumerGroupHeartbeatRequest::default()
                .with_group_id(GroupId("g".into()))
                .with_member_id((*self.id).to_owned().into())
                .with_member_epoch(-1);
            let token = world.token();
            let client = ClientContext::local("c");
            // It may have been removed already.
            let _ = world.run(|shard, cx| shard.consumer_heartbeat(&request, client, token, cx));
        } else {
            let leave = vec![LeaveRequest { member_id: self.id.clone(), instance_id: None }];
            world.run(|shard, cx| shard.leave("g", leave, cx));
        }
    }
}

/// A classic consumer's subscription, in version 2.
fn subscription(owned: &BTreeSet<i32>, generation: i32) -> Bytes {
    let mut bytes = vec![0, 2, 0, 0, 0, 1, 0, 1, b't', 255, 255, 255, 255, 0, 0, 0, 1, 0, 1, b't'];
    bytes.extend(i32::try_from(owned.len()).unwrap().to_be_bytes());
    bytes.extend(owned.iter().flat_map(|partition| partition.to_be_bytes()));
    bytes.extend(generation.to_be_bytes());
    bytes.into()
}

/// The leader's assignor. No member gets a partition that another still owns.
fn assign(members: &[JoinMember]) -> HashMap<Arc<str>, Bytes> {
    let mut claims: Vec<(i32, usize, i32)> = Vec::new();
    for (at, member) in members.iter().enumerate() {
        let subscription: ConsumerProtocolSubscription =
            guard::decode_embedded(Embedded::ConsumerSubscription, member.metadata.clone()).unwrap();
        let owned = subscription.owned_partitions.iter().flat_map(|topic| &topic.partitions);
        claims.extend(owned.map(|partition| (subscription.generation_id, at, *partition)));
    }
    claims.sort_unstable();
    let most = usize::try_from(PARTITIONS).unwrap().div_ceil(members.len());
    let mut shares: Vec<BTreeSet<i32>> = vec![BTreeSet::new(); members.len()];
    let mut free: BTreeSet<i32> = (0..PARTITIONS).collect();
    for (_, member, partition) in claims.iter().rev() {
        if shares[*member].len() < most && free.remove(partition) {
            shares[*member].insert(*partition);
        }
    }
    for partition in free {
        let smallest = (0..members.len()).min_by_key(|at| shares[*at].len()).unwrap();
        shares[smallest].insert(partition);
    }
    let encoded = members.iter().zip(shares).enumerate().map(|(at, (member, mut share))| {
        share.retain(|partition| claims.iter().all(|(_, owner, owned)| owner == &at || owned != partition));
        let mut bytes = vec![0, 1, 0, 0, 0, 1, 0, 1, b't'];
        bytes.extend(i32::try_from(share.len()).unwrap().to_be_bytes());
        bytes.extend(share.iter().flat_map(|partition| partition.to_be_bytes()));
        bytes.extend([255; 4]);
        (member.member_id.clone(), bytes.into())
    });
    encoded.collect()
}

/// One event of a history, and the client that it affected.
#[derive(Debug)]
#[expect(dead_code, reason = "a failed check prints it")]
struct Event {
    choice: usize,
    now: i64,
    client: Option<Client>,
}

struct Run {
    rng: Rng,
    world: World,
    clients: Vec<Client>,
    kinds: Vec<Kind>,
    next_client: usize,
    /// What has happened, to explain a failure.
    history: Vec<Event>,
}

impl Run {
    fn new(seed: u64, kinds: &[Kind]) -> Self {
        let (world, clients) = (world_with(PARTITIONS), Vec::new());
        Self {
            rng: Rng::new(seed),
            world,
            clients,
            kinds: kinds.to_vec(),
            next_client: 0,
            history: Vec::new(),
        }
    }

    fn event(&mut self) {
        let client = (!self.clients.is_empty()).then(|| self.rng.index(self.clients.len()));
        let choice = self.rng.index(40);
        match (choice, client) {
            (0, _) | (_, None) if self.clients.len() < 6 => {
                let kind = self.kinds[self.rng.index(self.kinds.len())];
                self.clients.push(Client::new(kind, self.next_client));
                self.next_client += 1;
            }
            (1, Some(client)) => {
                let gone = self.clients.swap_remove(client);
                gone.leave(&mut self.world);
            }
            (2, Some(client)) => drop(self.clients.swap_remove(client)),
            (3, _) => self.fail_over(),
            (4, Some(client)) => self.clients[client].is_cut_off ^= true,
            (5..=7, _) => self.world.pass(500 * i64::try_from(self.rng.index(12)).unwrap()),
            (8..=10, Some(client)) => self.clients[client].step(&mut self.world, false),
            (_, Some(client)) if self.clients[client].is_cut_off => {}
            (_, Some(client)) => self.clients[client].step(&mut self.world, true),
            (_, None) => {}
        }
        let who = client.and_then(|client| self.clients.get(client));
        self.history.push(Event { choice, now: self.world.now, client: who.cloned() });
        self.check_readers();
    }

    /// Another broker takes over. Requests that wait get no response.
    fn fail_over(&mut self) {
        self.world.shard = self.world.replayed();
        self.world.responses.clear();
        let end = self.world.log.high_watermark();
        self.world.run(|shard, cx| shard.loaded(end, end, cx));
        for client in &mut self.clients {
            client.needs_update |= !matches!(client.phase, Phase::Idle);
            client.phase = Phase::Idle;
        }
    }

    fn members(&self) -> BTreeSet<Arc<str>> {
        let shard = &self.world.shard;
        let classic = shard.groups.get("g").into_iter().flat_map(|group| group.members.keys().cloned());
        let image = shard.cluster.snapshot().metadata;
        let newer =
            shard.consumers.get("g").into_iter().flat_map(|entry| {
                entry.group.describe(crate::group::Assignor::Uniform, &image.topics).members
            });
        classic.chain(newer.map(|member| member.member_id.as_str().into())).collect()
    }

    fn readers(&self, partition: i32, members: &BTreeSet<Arc<str>>) -> Vec<&Client> {
        let reads = |client: &&Client| client.reads.contains(&partition) && members.contains(&client.id);
        self.clients.iter().filter(reads).collect()
    }

    fn check_readers(&self) {
        let claims = |partition| self.clients.iter().filter(move |client| client.reads.contains(&partition));
        let doubtful: Vec<i32> =
            (0..PARTITIONS).filter(|partition| claims(*partition).nth(1).is_some()).collect();
        if doubtful.is_empty() {
            return;
        }
        // A client that is not a member any more does not count. It hears of that with its next request.
        let members = self.members();
        for partition in doubtful {
            let readers = self.readers(partition, &members);
            let before = self.history.iter().rev().take(60).rev().map(|event| format!("{event:?}\n"));
            assert!(
                readers.len() <= 1,
                "{}{partition} has several readers: {readers:?}",
                before.collect::<String>()
            );
        }
    }

    /// Runs without faults, and checks that every partition ends up with one reader.
    fn converge(&mut self) {
        for _ in 0..200 {
            self.world.pass(1_000);
            for client in &mut self.clients {
                client.step(&mut self.world, true);
            }
            self.check_readers();
        }
        let members = self.members();
        assert_eq!(members.len(), self.clients.len());
        for partition in 0..PARTITIONS {
            let readers = self.readers(partition, &members).len();
            assert_eq!(readers, usize::from(!self.clients.is_empty()), "{partition}: {:#?}", self.clients);
        }
    }
}

/// Runs one history, and returns the number of rebalances.
fn run_history(seed: u64, kinds: &[Kind]) -> std::thread::Result<i32> {
    std::panic::catch_unwind(|| {
        let mut run = Run::new(seed, kinds);
        (0..300).for_each(|_| run.event());
        run.converge();
        run.clients.iter().map(|client| client.epoch).max().unwrap_or(0)
    })
}

/// Runs histories with members of these kinds until there have been `times` rebalances.
fn rebalance(kinds: &[Kind], times: i32) {
    let (mut rebalances, mut seed) = (0, 0);
    while rebalances < times {
        rebalances += run_history(seed, kinds).unwrap_or_else(|_| panic!("seed {seed} of {kinds:?}"));
        seed += 1;
    }
}

const KINDS: [&[Kind]; 4] =
    [&[Kind::Eager], &[Kind::Cooperative], &[Kind::Eager, Kind::Newer], &[Kind::Cooperative, Kind::Newer]];

#[test]
fn partition_is_never_consumed_by_two_members_during_random_rebalances() {
    KINDS.iter().for_each(|kinds| rebalance(kinds, 300));
}

#[test]
#[ignore = "takes minutes"]
fn partition_is_never_consumed_by_two_members_in_ten_thousand_rebalances_per_protocol_mix() {
    KINDS.iter().for_each(|kinds| rebalance(kinds, 10_000));
}
