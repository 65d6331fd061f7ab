//! Thousands of rebalances with faults: responses are lost, clients die or pause, members change
//! their subscriptions, topics grow, and the coordinator moves to another broker.
//!
//! Invariants, checked after every event:
//! - What a client reads is held by its member and by nobody else.
//! - No epoch goes back.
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
    /// What it reads.
    reads: Partitions,
    /// It has not told the coordinator yet what it reads.
    has_news: bool,
    is_cut_off: bool,
}

impl Client {
    fn new(number: usize, dice: &mut Rng) -> Self {
        let is_static = dice.index(3) == 0;
        Self {
            id: format!("m{number}"),
            instance_id: is_static.then(|| format!("i{number}")),
            epoch: 0,
            topics: some_topics(dice),
            assignor: [None, None, Some("uniform"), Some("range")][dice.index(4)],
            reads: Partitions::default(),
            has_news: true,
            is_cut_off: false,
        }
    }

    fn request(&self) -> ConsumerGroupHeartbeatRequest {
        let request =
            heartbeat(&self.id, self.epoch).with_instance_id(self.instance_id.clone().map(Into::into));
        if !self.has_news && self.epoch != 0 {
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
            self.has_news = true;
            return;
        }
        match response {
            Ok(response) => {
                self.epoch = response.member_epoch;
                self.has_news = false;
                if let Some(assignment) = response.assignment {
                    let topics = assignment.topic_partitions.iter();
                    let told = topics.flat_map(|topic| topic.partitions.iter().map(|p| (topic.topic_id, *p)));
                    let told: Partitions = told.collect();
                    self.has_news = told != self.reads;
                    self.reads = told;
                }
            }
            Err(refused) => {
                let expected = [
                    ErrorCode::FENCED_MEMBER_EPOCH,
                    ErrorCode::UNKNOWN_MEMBER_ID,
                    ErrorCode::UNRELEASED_INSTANCE_ID,
                    ErrorCode::FENCED_INSTANCE_ID,
                ];
                assert!(expected.contains(&refused.error), "{refused:?}");
                (self.epoch, self.reads, self.has_news) = (0, Partitions::default(), true);
            }
        }
    }
}

fn some_topics(dice: &mut Rng) -> Vec<&'static str> {
    match dice.index(3) {
        0 => TOPICS.into_iter().filter(|_| dice.index(2) == 0).collect(),
        _ => TOPICS.to_vec(),
    }
}

struct Run {
    dice: Rng,
    world: World,
    clients: Vec<Client>,
    partitions: [i32; 3],
    next_client: usize,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut dice = Rng::new(seed);
        let partitions: [i32; 3] = std::array::from_fn(|_| 1 + i32::try_from(dice.index(6)).unwrap());
        let topics: Vec<(&str, i32)> = TOPICS.into_iter().zip(partitions).collect();
        Self { dice, world: World::new(&topics), clients: Vec::new(), partitions, next_client: 0 }
    }

    fn event(&mut self) {
        let epochs = (self.world.group().epoch, self.world.group().assignment_epoch);
        let client = (!self.clients.is_empty()).then(|| self.dice.index(self.clients.len()));
        match (self.dice.index(30), client) {
            (0..=1, _) | (_, None) => {
                self.clients.push(Client::new(self.next_client, &mut self.dice));
                self.next_client += 1;
            }
            (2, Some(client)) => self.leave(client),
            (3, Some(client)) => drop(self.clients.swap_remove(client)),
            (4, Some(client)) => {
                self.clients[client].topics = some_topics(&mut self.dice);
                self.clients[client].has_news = true;
            }
            (5, _) => {
                let topic = self.dice.index(3);
                self.partitions[topic] += 1;
                self.world.set_topic(TOPICS[topic], self.partitions[topic]);
            }
            (6, _) => self.world.fail_over(),
            (7, Some(client)) => self.clients[client].is_cut_off ^= true,
            (8..=10, _) => self.world.wait(1_000 * i64::try_from(self.dice.index(15)).unwrap()),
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
        client.has_news = false;
        client.epoch = if client.instance_id.is_some() { -2 } else { -1 };
        let _ = self.world.heartbeat(&client.request());
        if client.instance_id.is_some() {
            client.id = format!("m{}", self.next_client);
            self.next_client += 1;
            (client.epoch, client.reads, client.has_news) = (0, Partitions::default(), true);
            self.clients.push(client);
        }
    }

    /// A client that is still a member reads only what its member holds.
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

    /// The faults end. Every partition gets its reader.
    fn come_to_rest(&mut self) {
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
            let is_wanted = self.clients.iter().any(subscribes);
            for partition in 0..count {
                let reads = |client: &&Client| client.reads.contains(topic_id(topic), partition);
                let readers: Vec<&Client> = self.clients.iter().filter(reads).collect();
                assert_eq!(readers.len(), usize::from(is_wanted), "{topic}-{partition}");
                assert!(readers.into_iter().all(subscribes));
            }
        }
    }
}

#[test]
fn ten_thousand_rebalances() {
    let (mut rebalances, mut seeds) = (0, 0..);
    while rebalances < 10_000 {
        let mut run = Run::new(seeds.next().unwrap());
        for _ in 0..250 {
            run.event();
        }
        run.come_to_rest();
        rebalances += run.world.group().assignment_epoch;
    }
}
