//! The leaders of a topic, as a client knows them. The client asks any broker, and never goes back
//! to an earlier leader epoch.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::time::Duration;

use protocol::messages::FindCoordinatorRequest;

use crate::cluster::{metadata, text};
use crate::random::Random;
use crate::wire::Wire;

/// The longest time to connect. All nodes are on this machine.
const CONNECT: Duration = Duration::from_millis(250);
/// The longest time until an answer for which the broker need not wait.
const ANSWER: Duration = Duration::from_millis(700);

/// Id and address of each node.
pub type Addresses = Vec<(usize, String)>;

/// The leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    /// Id of the broker.
    pub node: usize,
    /// The leader epoch.
    pub epoch: i32,
}

/// What one client knows about a topic, and its connections.
pub struct Directory {
    brokers: Addresses,
    topic: String,
    leaders: BTreeMap<i32, Leader>,
    links: HashMap<usize, Wire>,
    random: Random,
}

impl Directory {
    /// Starts without knowledge about the topic.
    pub fn new(brokers: &Addresses, topic: &str, random: Random) -> Directory {
        let (leaders, links) = (BTreeMap::new(), HashMap::new());
        Directory { brokers: brokers.clone(), topic: topic.to_owned(), leaders, links, random }
    }

    /// The leader, if it is known.
    pub fn leader(&self, partition: i32) -> Option<Leader> {
        self.leaders.get(&partition).copied()
    }

    /// The id of a random broker.
    pub fn any(&mut self) -> usize {
        self.brokers[self.random.between(0, self.brokers.len() as u64) as usize].0
    }

    /// The broker that takes the requests of an administrator, as a random broker says.
    pub fn administrator(&mut self) -> usize {
        let broker = self.any();
        let topic = self.topic.clone();
        let answer = self.with(broker, |wire| metadata(wire, &topic));
        answer.ok().and_then(|answer| usize::try_from(answer.controller_id.0).ok()).unwrap_or(broker)
    }

    /// The coordinator of a group, as a random broker says.
    pub fn coordinator(&mut self, group: &str) -> Option<usize> {
        let (broker, request) = (self.any(), FindCoordinatorRequest::default().with_key(text(group)));
        let answer = self.with(broker, |wire| wire.call(3, &request)).ok()?;
        usize::try_from(answer.node_id.0).ok().filter(|_| answer.error_code == 0)
    }

    /// Asks one broker for the leaders. An answer with an older epoch than the known one is ignored.
    pub fn refresh(&mut self) {
        let broker = self.any();
        let topic = self.topic.clone();
        let Ok(answer) = self.with(broker, |wire| metadata(wire, &topic)) else { return };
        for partition in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            let Ok(node) = usize::try_from(partition.leader_id.0) else { continue };
            let said = Leader { node, epoch: partition.leader_epoch };
            let known = self.leaders.entry(partition.partition_index).or_insert(said);
            if said.epoch >= known.epoch {
                *known = said;
            }
        }
    }

    /// Calls a broker on its connection. After an error the connection is opened anew.
    pub fn with<T>(&mut self, node: usize, call: impl FnOnce(&mut Wire) -> io::Result<T>) -> io::Result<T> {
        let mut wire = match self.links.remove(&node) {
            Some(wire) => wire,
            None => self.connect(node, ANSWER)?,
        };
        let result = call(&mut wire);
        if result.is_ok() {
            self.links.insert(node, wire);
        }
        result
    }

    /// Opens a separate connection to a node.
    pub fn connect(&self, node: usize, answer: Duration) -> io::Result<Wire> {
        let found = self.brokers.iter().find(|(id, _)| *id == node);
        let (_, address) = found.ok_or_else(|| io::Error::other("a leader that is no broker"))?;
        Wire::connect_within(address, CONNECT, answer)
    }
}
