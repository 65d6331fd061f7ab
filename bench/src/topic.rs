//! Topics for the rounds: creates them, waits until every partition is ready, and deletes them with their files.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use minikafka_tests::cluster::{create_assigned, text};
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use protocol::messages::delete_topics_request::DeleteTopicState;
use protocol::messages::fetch_request::FetchPartition;
use protocol::messages::{BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};

use crate::frames::{FETCH_VERSION, fetch_request};
use crate::server::{Server, Side};

/// The longest wait for a server to create or delete a topic.
const TOPIC_TIMEOUT: Duration = Duration::from_secs(300);
/// The most partitions that one request creates. A controller limits the records of a request.
const IN_REQUEST: usize = 5000;
/// Pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The topics of one server or cluster.
pub struct Topics<'a> {
    side: Side,
    /// A connection to each node. With `n` nodes, node `p % n` leads partition `p`, and all nodes have a replica.
    wires: Vec<Wire>,
    data: Vec<PathBuf>,
    made: &'a std::cell::Cell<u32>,
}

impl<'a> Topics<'a> {
    /// Opens connections to the server.
    pub fn of(server: &'a Server) -> io::Result<Topics<'a>> {
        let mut wires = Vec::new();
        for address in server.addresses() {
            let mut wire = Wire::connect(&address.to_string())?;
            wire.set_limit(TOPIC_TIMEOUT)?;
            wires.push(wire);
        }
        Ok(Topics { side: server.side, wires, data: server.data(), made: &server.topics })
    }

    /// Creates a topic and waits until every partition can be read. Returns the topic's name.
    pub fn create(&mut self, partitions: usize) -> io::Result<String> {
        let topic = self.new_name();
        let nodes = self.wires.len();
        let first = if self.side == Side::Floor { partitions } else { partitions.min(IN_REQUEST) };
        let error = if nodes == 1 {
            self.wires[0].create_topic(&topic, first as i32)?
        } else {
            let ids: Vec<usize> = (0..first + nodes).map(|i| i % nodes + 1).collect();
            let replicas: Vec<&[usize]> = (0..first).map(|p| &ids[p..p + nodes]).collect();
            create_assigned(&mut self.wires[0], &topic, &replicas)?
        };
        // After a timeout of the request, the server may still create the topic.
        if !matches!(error, ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT) {
            return Err(io::Error::other(format!("CreateTopics {topic}: {error:?}")));
        }
        for made in (first..partitions).step_by(IN_REQUEST) {
            self.grow(&topic, made..partitions.min(made + IN_REQUEST))?;
        }
        // The floor creates a topic when a request first names it.
        if self.side != Side::Floor {
            for (first, wire) in self.wires.iter_mut().enumerate() {
                wait_served(wire, &topic, (first..partitions).step_by(nodes))?;
            }
        }
        Ok(topic)
    }

    /// Like [`Topics::create`], but with these configurations, and with a single replica on the first node.
    pub fn create_on_first_node(
        &mut self,
        partitions: usize,
        configs: &[(&str, &str)],
    ) -> io::Result<String> {
        let topic = self.new_name();
        let config = |&(key, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        };
        let replica = |index| {
            CreatableReplicaAssignment::default()
                .with_partition_index(index)
                .with_broker_ids(vec![BrokerId(1)])
        };
        let created = CreatableTopic::default()
            .with_name(name(&topic))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments((0..partitions as i32).map(replica).collect())
            .with_configs(configs.iter().chain(&[("min.insync.replicas", "1")]).map(config).collect());

        let request = CreateTopicsRequest::default().with_topics(vec![created]);
        let error = ErrorCode(self.wires[0].call(7, &request)?.topics[0].error_code);
        if error != ErrorCode::NONE {
            return Err(io::Error::other(format!("CreateTopics {topic}: {error:?}")));
        }

        if self.side != Side::Floor {
            wait_served(&mut self.wires[0], &topic, 0..partitions)?;
        }
        Ok(topic)
    }

    fn new_name(&self) -> String {
        self.made.set(self.made.get() + 1);
        format!("bench-{}", self.made.get())
    }

    fn grow(&mut self, topic: &str, partitions: std::ops::Range<usize>) -> io::Result<()> {
        let nodes = self.wires.len();
        let replicas = |p| {
            let ids = (p..p + nodes).map(|i| BrokerId((i % nodes + 1) as i32));
            CreatePartitionsAssignment::default().with_broker_ids(ids.collect())
        };
        let grown = CreatePartitionsTopic::default()
            .with_name(name(topic))
            .with_count(partitions.end as i32)
            .with_assignments(Some(partitions.map(replicas).collect()));
        let request = CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(30_000);
        match ErrorCode(self.wires[0].call(3, &request)?.results[0].error_code) {
            ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT => Ok(()),
            error => Err(io::Error::other(format!("CreatePartitions {topic}: {error:?}"))),
        }
    }

    /// Deletes a topic and waits until its files are gone, so that the next round does not pay for the deletion.
    pub fn delete(&mut self, topic: &str) -> io::Result<()> {
        let request = DeleteTopicsRequest::default()
            .with_topics(vec![DeleteTopicState::default().with_name(Some(name(topic)))])
            .with_timeout_ms(30_000);
        // The nodes of the floor share no metadata.
        let asked = if self.side == Side::Floor { self.wires.len() } else { 1 };
        for wire in &mut self.wires[..asked] {
            let answer = wire.call(6, &request)?;
            let error = ErrorCode(answer.responses.first().map_or(0, |r| r.error_code));
            if !matches!(error, ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT) {
                return Err(io::Error::other(format!("DeleteTopics {topic}: {error:?}")));
            }
        }
        let deadline = Instant::now() + TOPIC_TIMEOUT;
        let prefix = format!("{topic}-");
        let there = |entry: std::fs::DirEntry| entry.file_name().to_string_lossy().starts_with(&prefix);
        for data in &self.data {
            while std::fs::read_dir(data)?.flatten().any(there) {
                if Instant::now() > deadline {
                    return Err(io::Error::other(format!("the files of {topic} stay")));
                }
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        Ok(())
    }
}

/// Waits until each of these partitions of a topic answers a fetch without an error.
pub fn wait_served(wire: &mut Wire, topic: &str, partitions: impl Iterator<Item = usize>) -> io::Result<()> {
    let mut request = fetch_request(topic, 0, 0, 1, 0);
    request.topics[0].partitions = partitions
        .map(|index| FetchPartition::default().with_partition(index as i32).with_partition_max_bytes(1))
        .collect();
    let wanted = request.topics[0].partitions.len();
    let deadline = Instant::now() + TOPIC_TIMEOUT;
    loop {
        let answer = wire.call(FETCH_VERSION, &request)?;
        let served = answer.responses.iter().flat_map(|t| &t.partitions).filter(|p| p.error_code == 0);
        if served.count() == wanted {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(io::Error::other(format!("not all partitions of {topic} are served")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
