//! Thousands of rebalances with faults: responses are lost, clients die or pause, members change
//! their subscriptions, topics grow, and the coordinator moves to another broker.
//!
//! Invariants, checked after every event:
//! - Every partition that a client reads is owned by its member alone.
//! - No epoch decreases.
//!
//! When the faults end, every partition has exactly one reader, who subscribes to its topic.

use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::{ConsumerGroupHeartbeatRequest, TopicName};
use raft::rng::Rng;

use super::world::{World, topic_id};
use super::*;

const TOPICS: [&str; 3] = ["a", "b", "c"];

/// A consumer that follows the protocol.
#[derive(Debug)]
struct Client {
    id: String,
    instance_id: Option<String>,
    epoch: i32,
    topics: Vec<&'static str>,
    assignor: Option<&'static str>,
    /// The partitions that it reads.
    reads: Partitions,
    /// Its next heartbeat must include its subscription and owned partitions.
    needs_full_request: bool,
    is_cut_off: bool,
}

impl Client {
    fn new(number: usize, rng: &mut Rng) -> Self {
        let is_static = rng.index(3) == 0;
        Self {
            id: format!("m{number}"),
            instance_id: is_static.then(|| format!("i{number}")),
            epoch: 0,
            topics: some_topics(rng),
            assignor: [None, None, Some("uniform"), Some("range")][rng.index(4)],
            reads: Partitions::default(),
            needs_full_request: true,
            is_cut_off: false,
        }
    }

    fn request(&self) -> ConsumerGroupHeartbeatRequest {
        let request =
            heartbeat(&self.id, self.epoch).with_instance_id(self.instance_id.clone().map(Into::into));
        if !self.needs_full_request && self.epoch != 0 {
            return request;
        }
        let owned = self.reads.topics().map(|(id, partitions)| {
            TopicPartitions::default().with_topic_id(id).with_partitions(partitions.iter().copied().collect())
        });
        let names = self.topics.iter().map(|name| TopicName((*name).into())).collect();
        request
            .with_rebalance_timeout_ms(30_000)
            .with_subscribed_topic_names(Some(names))
            .with_server_assignor(self.assignor.map(Into::into))
            .with_topic_partitions(Some(owned.collect()))
    }

    /// Sends a heartbeat. The response may not arrive.
    fn beat(&mut self, world: &mut World, arrives: bool) {
        let response = world.heartbeat(&self.request());
        if !arrives {
            self.needs_full_request = true;
            return;
        }
        match response {
            Ok(response) => {
                self.epoch = response.member_epoch;
                self.needs_full_request = false;
                if let Some(assignment) = response.assignment {
                    let topics = assignment.topic_partitions.iter();
                    let assigned =
                        topics.flat_map(|topic| topic.partitions.iter().map(|p| (topic.topic_id, *p)));
                    let assigned: Partitions = assigned.collect();
                    self.needs_full_request = assigned != self.reads;
                    self.reads = assigned;
                }
            }
            Err(rejection) => {
                let expected = [
                    ErrorCode::FENCED_MEMBER_EPOCH,
                    ErrorCode::UNKNOWN_MEMBER_ID,
                    ErrorCode::UNRELEASED_INSTANCE_ID,
                    ErrorCode::FENCED_INSTANCE_ID,
                ];
                assert!(expected.contains(&rejection.error), "{rejection:?}");
                (self.epoch, self.reads, self.needs_full_request) = (0, Partitions::default(), true);
            }
        }
    }
}

fn some_topics(rng: &mut Rng) -> Vec<&'static str> {
    match rng.index(3) {
        0 => TOPICS.into_iter().filter(|_| rng.index(2) == 0).collect(),
        _ => TOPICS.to_vec(),
    }
}

struct Run {
    rng: Rng,
    world: World,
    clients: Vec<Client>,
    partitions: [i32; 3],
    next_client: usize,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let partitions: [i32; 3] = std::array::from_fn(|_| 1 + i32::try_from(rng.index(6)).unwrap());
        let topics: Vec<(&str, i32)> = TOPICS.into_iter().zip(partitions).collect();
        Self { rng, world: World::new(&topics), clients: Vec::new(), partitions, next_client: 0 }
    }

    fn event(&mut self) {
        let epochs = (self.world.group().epoch, self.world.group().assignment_epoch);
        let client = (!self.clients.is_empty()).then(|| self.rng.index(self.clients.len()));
        match (self.rng.index(30), client) {
            (0..=1, _) | (_, None) => {
                self.clients.push(Client::new(self.next_client, &mut self.rng));
                self.next_client += 1;
            }
            (2, Some(client)) => self.leave(client),
            (3, Some(client)) => drop(self.clients.swap_remove(client)),
            (4, Some(client)) => {
                self.clients[client].topics = some_topics(&mut self.rng);
                self.clients[client].needs_full_request = true;
            }
            (5, _) => {
                let topic = self.rng.index(3);
                self.partitions[topic] += 1;
                self.world.set_topic(TOPICS[topic], self.partitions[topic]);
            }
            (6, _) => self.world.fail_over(),
            (7, Some(client)) => self.clients[client].is_cut_off ^= true,
            (8..=10, _) => self.world.wait(1_000 * i64::try_from(self.rng.index(15)).unwrap()),
            (11..=13, Some(client)) => self.clients[client].beat(&mut self.world, false),
            (_, Some(client)) if self.clients[client].is_cut_off => {}
            (_, Some(client)) => self.clients[client].beat(&mut self.world, true),
        }
        let group = self.world.group();
        assert!(group.epoch >= epochs.0 && group.assignment_epoch >= epochs.1, "an epoch went back");
        assert!(group.assignment_epoch <= group.epoch);
        self.check_readers();
    }

    /// A client leaves. If it is a static member, it comes back under a new id.
    fn leave(&mut self, client: usize) {
        let mut client = self.clients.swap_remove(client);
        client.needs_full_request = false;
        client.epoch = if client.instance_id.is_some() { -2 } else { -1 };
        let _ = self.world.heartbeat(&client.request());
        if client.instance_id.is_some() {
            client.id = format!("m{}", self.next_client);
            self.next_client += 1;
            (client.epoch, client.reads, client.needs_full_request) = (0, Partitions::default(), true);
            self.clients.push(client);
        }
    }

    /// Checks that a client that is still a member reads only partitions that it owns.
    fn check_readers(&self) {
        let group = self.world.group();
        for client in &self.clients {
            let Some(member) = group.members.get(&*client.id) else { continue };
            assert!(member.current.epoch <= group.assignment_epoch);
            if client.epoch > 0 {
                for partition in client.reads.iter() {
                    assert_eq!(group.owners.get(&partition).map(|id| &**id), Some(&*client.id), "{client:?}");
                }
            }
        }
    }

    /// Runs without faults, and checks that every subscribed partition ends up with one reader.
    fn converge(&mut self) {
        for _ in 0..40 {
            self.world.wait(3_000);
            for client in &mut self.clients {
                client.beat(&mut self.world, true);
            }
        }
        let group = self.world.group();
        assert_eq!(group.members.len(), self.clients.len());
        assert!(self.clients.is_empty() || group.state() == view::State::Stable, "{group:?}");
        for (topic, count) in TOPICS.into_iter().zip(self.partitions) {
            let subscribes = |client: &Client| client.topics.contains(&topic);
            let is_subscribed = self.clients.iter().any(subscribes);
            for partition in 0..count {
                let reads = |client: &&Client| client.reads.contains(topic_id(topic), partition);
                let readers: Vec<&Client> = self.clients.iter().filter(reads).collect();
                assert_eq!(readers.len(), usize::from(is_subscribed), "{topic}-{partition}");
                assert!(readers.into_iter().all(subscribes));
            }
        }
    }
}

#[test]
fn partition_is_never_consumed_by_two_members_during_random_rebalances() {
    let (mut rebalances, mut seeds) = (0, 0..);
    while rebalances < 10_000 {
        let mut run = Run::new(seeds.next().unwrap());
        for _ in 0..250 {
            run.event();
        }
        run.converge();
        rebalances += run.world.group().assignment_epoch;
    }
}
